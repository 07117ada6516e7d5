//! Controllers that users have: other versions of ansible-core, and ansible-runner. The playbooks are the same, and so is what they do.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::container::{Container, PYTHON};
use super::delivery;
use super::scene::{Scene, same};
use xtask::command::Cmd;
use xtask::tree::{self, Tree};
use xtask::venv;

/// Debian 13 as controller, with the newest ansible-core and the one before. All other scenarios are run by the
/// version of `target/venv`, which is the newest for Python 3.11 and the oldest that is still maintained; newer ones
/// need a newer Python: that of the nodes' own Debian.
pub fn newer_cores(scene: &Scene<'_>) -> Result<()> {
    for version in &venv::TESTED[1..] {
        let there = scene.by(Container::with_core(scene.project, version)?)?;
        let nodes = there.fresh(3)?;
        delivery::both_ways(&there).with_context(|| format!("ansible-core {version}"))?;
        there.site(&format!("site-{version}"), &[]).with_context(|| format!("ansible-core {version}"))?;
        there.healthy(&nodes)?;
        let again = there.site(&format!("again-{version}"), &[])?;
        same("changes of the second run", &Vec::<String>::new(), &again.changed)?;
        println!("  ansible-core {version} on Debian 13, Python {PYTHON}");
    }
    Ok(())
}

/// site.yml by ansible-runner, as large sites run it: transmitted to a worker, its events processed at home.
pub fn runner(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    let (home, worker, back) =
        (scene.dir().join("home"), scene.dir().join("worker"), scene.dir().join("back"));
    let mut tree = Tree::default();
    tree.put_directory(Path::new("project"), &scene.project.path("playbooks"))?;
    // What is transmitted carries the collection, and with it the binary.
    let collection = "project/collections/ansible_collections/sddc/pve";
    tree.put_directory(Path::new(collection), &scene.project.staged())?;
    tree.put_file("inventory/hosts.ini", &scene.project.lab_inventory())?;
    tree.install(&home)?;
    fs::create_dir_all(home.join("env"))?;
    let variables = json!({ "ANSIBLE_COLLECTIONS_PATH": "/nonexistent" });
    fs::write(home.join("env/envvars"), variables.to_string())?;
    for folder in [&worker, &back] {
        fs::create_dir_all(folder)?;
    }
    let path = std::env::var("PATH").unwrap_or_default();
    let script = "set -e; ansible-runner transmit \"$1\" -p site.yml >\"$4\"/sent; \
                  ansible-runner worker --private-data-dir \"$2\" <\"$4\"/sent >\"$4\"/done; \
                  ansible-runner process \"$3\" <\"$4\"/done";
    let output = Cmd::new("sh")
        .args(["-c", script, "runner"])
        .args([&home, &worker, &back, &scene.dir()])
        .env("PATH", format!("{}:{path}", scene.project.venv().join("bin").display()))
        .output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    fs::write(scene.dir().join("runner.log"), &printed)?;
    ensure!(output.status.success(), "ansible-runner: {}\n{}", output.status, xtask::command::tail(&printed));
    let artifacts = back.join("artifacts");
    let files = tree::list(&artifacts)?;
    let read = |name: &str| {
        let file = files.iter().find(|path| path.file_name().is_some_and(|file| file == name));
        fs::read_to_string(file.with_context(|| format!("no {name} below {}", artifacts.display()))?)
            .with_context(|| name.to_owned())
    };
    same("status of the run", &"successful", &read("status")?.trim())?;
    same("its exit code", &"0", &read("rc")?.trim())?;
    ensure!(read("stdout")?.contains(" is healthy."), "the job's output has no summary");
    let mut ours = 0;
    for event in files.iter().filter(|path| path.parent().is_some_and(|dir| dir.ends_with("job_events"))) {
        let event: Value = serde_json::from_str(&fs::read_to_string(event)?)?;
        if event["event"] == "runner_on_ok"
            && event["event_data"]["task_action"].as_str().is_some_and(is_ours)
        {
            ours += 1;
        }
    }
    ensure!(ours >= nodes.len(), "only {ours} tasks of our modules among the events");
    scene.healthy(&nodes)
}

fn is_ours(action: &str) -> bool {
    action.starts_with("sddc.pve.")
}
