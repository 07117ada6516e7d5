//! Scenarios for other controllers that users may have: newer versions of ansible-core, and ansible-runner. The same
//! playbooks must give the same results.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::container::{Container, PYTHON};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::delivery;
use xtask::command::Cmd;
use xtask::tree::{self, Tree};
use xtask::venv;

/// Uses Debian 13 as the controller, with each of the newer versions of ansible-core.
///
/// All other scenarios use the version in `target/venv`, which is the newest for Python 3.11 and the oldest that is
/// still maintained. Newer versions need a newer Python, which the Debian release of the node image provides.
pub fn newer_cores(ctx: &ScenarioContext<'_>) -> Result<()> {
    for version in &venv::TESTED_VERSIONS[1..] {
        let in_container = ctx.in_container(Container::with_core(ctx.project, version)?)?;
        let nodes = in_container.fresh(3)?;
        delivery::with_pipelining(&in_container).with_context(|| format!("ansible-core {version}"))?;
        in_container
            .site(&format!("site-{version}"), &[])
            .with_context(|| format!("ansible-core {version}"))?;
        in_container.await_healthy(&nodes)?;
        let second_run = in_container.site(&format!("again-{version}"), &[])?;
        ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
        token_can_be_copied(&in_container, version).with_context(|| format!("ansible-core {version}"))?;
        println!("  ansible-core {version} on Debian 13, Python {PYTHON}");
    }
    Ok(())
}

/// Issues a token while the vault password equals the token's prefix. Since 2.22, ansible-core masks that prefix, so
/// the token must also be in a file.
fn token_can_be_copied(ctx: &ScenarioContext<'_>, version: &str) -> Result<()> {
    let home = ctx.dir().join(format!("home-{version}"));
    fs::create_dir_all(&home)?;
    fs::write(home.join("password"), "proxmox")?;
    let run = ctx
        .play("token.yml", &format!("token-{version}"))
        .args([
            "-e",
            "pve_token=issue",
            "--vault-password-file",
            &home.join("password").display().to_string(),
        ])
        .env("HOME", &home.display().to_string())
        .succeed()?;
    let mut copies = vec![run.output];
    for file in tree::list(&home)?.iter().filter(|path| path.extension().is_some_and(|end| end == "token")) {
        copies.push(fs::read_to_string(file)?);
    }
    ensure!(
        copies.iter().any(|text| text.contains("proxmox.")),
        "neither the output nor a file has the token"
    );
    Ok(())
}

/// Runs site.yml through ansible-runner as large sites do: the job is transmitted to a worker, and its events are
/// processed by the sender. AWX builds a job's output from these events.
pub fn runner(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let (sender, worker, results) =
        (ctx.dir().join("home"), ctx.dir().join("worker"), ctx.dir().join("back"));
    let mut tree = Tree::default();
    tree.put_directory(Path::new("project"), &ctx.project.path("playbooks"))?;
    // The transmitted job contains the collection, and therefore the binary.
    let collection = "project/collections/ansible_collections/sddc/pve";
    tree.put_directory(Path::new(collection), &ctx.project.staged())?;
    tree.put_file("inventory/hosts.ini", &ctx.project.lab_inventory())?;
    tree.install(&sender)?;
    fs::create_dir_all(sender.join("env"))?;
    let variables = json!({ "ANSIBLE_COLLECTIONS_PATH": "/nonexistent" });
    fs::write(sender.join("env/envvars"), variables.to_string())?;
    // The first causes a warning on the controller, and the second a warning from a module.
    let extra_variables =
        json!({ "pve_probe_cuont": 5, "pve_bridges": ["vmbr9"], "pve_ignore_checks": ["bridge-up"] });
    fs::write(sender.join("env/extravars"), extra_variables.to_string())?;
    for directory in [&worker, &results] {
        fs::create_dir_all(directory)?;
    }
    let path = std::env::var("PATH").unwrap_or_default();
    let script = "set -e; ansible-runner transmit \"$1\" -p site.yml >\"$4\"/sent; \
                  ansible-runner worker --private-data-dir \"$2\" <\"$4\"/sent >\"$4\"/done; \
                  ansible-runner process \"$3\" <\"$4\"/done";
    let output = Cmd::new("sh")
        .args(["-c", script, "runner"])
        .args([&sender, &worker, &results, &ctx.dir()])
        .env("PATH", format!("{}:{path}", ctx.project.venv().join("bin").display()))
        .output()?;
    let log = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    fs::write(ctx.dir().join("runner.log"), &log)?;
    ensure!(output.status.success(), "ansible-runner: {}\n{}", output.status, xtask::command::tail(&log));
    let artifacts = results.join("artifacts");
    let files = tree::list(&artifacts)?;
    let read = |name: &str| {
        let file = files.iter().find(|path| path.file_name().is_some_and(|file| file == name));
        fs::read_to_string(
            file.with_context(|| format!("there is no file {name} below {}", artifacts.display()))?,
        )
        .with_context(|| name.to_owned())
    };
    ensure_eq("status of the run", &"successful", &read("status")?.trim())?;
    ensure_eq("exit code of the run", &"0", &read("rc")?.trim())?;
    let (mut our_tasks, mut event_output) = (0, String::new());
    for event in files.iter().filter(|path| path.parent().is_some_and(|dir| dir.ends_with("job_events"))) {
        let event: Value = serde_json::from_str(&fs::read_to_string(event)?)?;
        event_output.push_str(event["stdout"].as_str().unwrap_or_default());
        if event["event"] == "runner_on_ok"
            && event["event_data"]["task_action"].as_str().is_some_and(is_our_module)
        {
            our_tasks += 1;
        }
    }
    for (source, text) in [("output", read("stdout")?), ("events", event_output)] {
        for (part, fragment) in [
            ("plan", "pve3  joins"),
            ("warning from the controller", "does not use the variable pve_probe_cuont"),
            ("warning from a module", "bridge-up]"),
            ("summary", " is healthy."),
        ] {
            ensure!(text.contains(fragment), "the {part} is missing from the job's {source}");
        }
    }
    ensure!(our_tasks >= nodes.len(), "the events contain only {our_tasks} tasks that use our modules");
    ctx.await_healthy(&nodes)
}

fn is_our_module(action: &str) -> bool {
    action.starts_with("sddc.pve.")
}
