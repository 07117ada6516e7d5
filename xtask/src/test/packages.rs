//! Tests the wheel and the tarball as a user would: without Rust, outside the checkout, and with the commands from the
//! README. The checks after installation are the same for both. Forming a cluster is covered by `acceptance`.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::newcomer::{Newcomer, readme_commands, section};
use crate::package;
use crate::project::Project;

/// For each package format, the prefixes of the README commands that install and remove it.
const FORMATS: [(&str, &str, &str); 2] = [
    ("wheel", "pip install ./", "pip uninstall"),
    ("tarball", "ansible-galaxy collection install ./", "rm -r "),
];

/// One command for each way in which ansible-core can run a module, with localhost as the node.
const TASKS: [&str; 4] = [
    "ansible localhost -M roles/mine/library -m pve_cluster_info",
    "ansible localhost -m sddc.pve.pve_cluster_info",
    "ansible localhost -m sddc.pve.pve_cluster_info -B 60 -P 1",
    "ANSIBLE_KEEP_REMOTE_FILES=1 ansible localhost -m sddc.pve.pve_cluster_info",
];

/// The `wheel` layer: installs, uses and removes each package.
pub fn packages(project: &Project) -> Result<()> {
    super::collection::prepare(project)?;
    let packages = package::package(project, &project.target().join("wheel-packages"))?;
    for (name, install, uninstall) in FORMATS {
        let mut user = Newcomer::new(name, false)?;
        for file in [&packages.wheel, &packages.tarball] {
            std::fs::copy(file, user.home().join(file.file_name().unwrap_or_default()))?;
        }
        // The wheel installs ansible-core as a dependency, but the tarball does not.
        if name == "tarball" {
            user.run("pip install 'ansible-core>=2.19'")?;
            check_source_build_is_refused(project, &user)?;
            check_requirements_file(project, &user, &packages.tarball)?;
        }
        for line in readme_commands(project, install)? {
            user.run(&line)?;
        }
        user.run("rm sddc?pve-*")?;
        // Only the wheel selects the versions of ansible-core's dependencies.
        if name == "wheel" {
            let output = user.run("ansible-playbook --version")?;
            ensure!(!output.contains("Warning"), "Ansible starts with a warning: {output}");
        }
        check_installation(project, &mut user)
            .with_context(|| format!("after installing from the {name}"))?;
        readme_commands(project, uninstall)?.iter().try_for_each(|line| user.run(line).map(drop))?;
        let leftovers = user.leftover_files()?;
        ensure!(leftovers.is_empty(), "{uninstall:?} left these files behind: {leftovers:?}");
        println!("{name}: installed, used and removed");
    }
    Ok(())
}

/// Checks that the README's `requirements.yml` installs the collection, and removes it again.
fn check_requirements_file(project: &Project, user: &Newcomer, tarball: &Path) -> Result<()> {
    let readme = std::fs::read_to_string(project.path("README.md")).context("README.md")?;
    let section = section(&readme, "Install with requirements.yml")?;
    let blocks: Vec<&str> = section.split("```").skip(1).step_by(2).collect();
    let [file, command] = blocks[..] else {
        bail!("the README does not show a requirements.yml and its command")
    };
    let name = file
        .split_whitespace()
        .find(|word| word.ends_with(".tar.gz"))
        .context("requirements.yml names no tarball")?;
    let dir = user.home().join("project");
    std::fs::create_dir(&dir)?;
    std::fs::copy(tarball, dir.join(name))?;
    std::fs::write(dir.join("requirements.yml"), file.trim_start_matches("yaml\n"))?;
    user.run_in(&dir, command.trim_start_matches("sh\n"))?;
    // This fails unless the collection was installed.
    user.run("rm -r project .ansible/collections/ansible_collections/sddc*").map(drop)
}

/// Checks that pip stops before it compiles anything on a controller whose binaries the nodes could not run.
fn check_source_build_is_refused(project: &Project, user: &Newcomer) -> Result<()> {
    let output = user.run(&format!("! setarch i686 pip install '{}'", project.root().display()))?;
    ensure!(output.contains("this host is Linux i686"), "unexpected output from pip: {output}");
    Ok(())
}

/// Checks that the installed collection is listed and documented, generates an inventory, and runs on a node.
fn check_installation(project: &Project, user: &mut Newcomer) -> Result<()> {
    let listing = user.run("ansible-galaxy collection list sddc.pve")?;
    ensure!(
        listing.contains(&format!("sddc.pve   {}", env!("CARGO_PKG_VERSION"))),
        "unexpected collection list: {listing}"
    );
    let doc_output = user.run("ansible-doc sddc.pve.pve_cluster_join")?;
    ensure!(doc_output.contains("OPTIONS"), "unexpected output from ansible-doc: {doc_output}");
    for line in readme_commands(project, "ansible-playbook sddc.pve.inventory")? {
        user.run(&line)?;
    }
    let hosts = user.run("ansible -i hosts.ini proxmox_nodes --list-hosts")?;
    ensure!(hosts.contains("hosts (3)"), "unexpected hosts in hosts.ini: {hosts}");
    user.run("ansible-playbook -i hosts.ini sddc.pve.site --syntax-check")?;
    let node_dir = user.home().join("node");
    user.set_env("ANSIBLE_REMOTE_TMP", node_dir.display().to_string());
    user.set_env("ANSIBLE_ASYNC_DIR", node_dir.display().to_string());
    let library = readme_commands(project, "ansible-playbook sddc.pve.library")?.join("; ");
    user.run(&library)?;
    ensure!(user.run(&library)?.contains("changed=0"), "{library} reported changes on its second run");
    check_direct_calls(project, user)?;
    for task in TASKS {
        let output = user.run(task)?;
        ensure!(output.contains("\"state\": "), "unexpected output from {task}: {output}");
    }
    check_unsupported_hosts(user)?;
    let former_name_output =
        user.run("ansible localhost -m sddc.pve.pve_inventory -a 'cluster_name=a'; true")?;
    ensure!(
        former_name_output.contains("missing required arguments: hosts"),
        "unexpected output for a former module name: {former_name_output}"
    );
    let licences = user.run("find . -name THIRD-PARTY-LICENSES.txt -exec grep -h '^serde ' {} +")?;
    ensure!(licences.contains("MIT"), "the package does not include the licences of the crates");
    user.run("rm -r node roles")?;
    Ok(())
}

/// Checks that the `library` playbook accepts former module names and reports an unknown one, and that the copied
/// modules respond as docs/modules.md shows.
fn check_direct_calls(project: &Project, user: &Newcomer) -> Result<()> {
    let library = |names: &str| {
        format!("ansible-playbook sddc.pve.library -e pve_modules={names} -e pve_library=roles/mine/library")
    };
    user.run(&library("pve_cluster_info,pve_preflight_info,pve_inventory"))?;
    let error_output = user.run(&format!("! {}", library("pve_preflight,pve_preflite")))?;
    ensure!(
        error_output.contains("unknown module pve_preflite."),
        "unexpected output for an unknown module name: {error_output}"
    );
    let page = std::fs::read_to_string(project.path("docs/modules.md")).context("docs/modules.md")?;
    let (_, section) = page
        .split_once("## Call a module by hand")
        .context("docs/modules.md has no section on calling a module directly")?;
    let blocks: Vec<&str> = section.split("```").skip(1).step_by(2).collect();
    let [documented_call, expected, ..] = blocks[..] else {
        bail!("docs/modules.md does not show a call and its result")
    };
    let expected: Value = serde_json::from_str(expected.trim_start_matches("json"))
        .context("can't parse the result shown in docs/modules.md")?;
    for name in ["pve_preflight", "pve_preflight_info"] {
        let output =
            user.run(&format!("cd roles/mine/library{}", documented_call.replace("pve_preflight", name)))?;
        let result: Value = serde_json::from_str(&output)
            .with_context(|| format!("unexpected output from {name}: {output}"))?;
        for field in ["changed", "ok", "is_member", "checks"] {
            ensure!(
                result[field] == expected[field],
                "{name} returned {output}, but docs/modules.md shows {expected}"
            );
        }
    }
    let help = user.run("roles/mine/library/pve_inventory --help")?;
    ensure!(
        help.contains("pve_inventory") && help.contains("cluster_name"),
        "unexpected output from --help: {help}"
    );
    Ok(())
}

/// Checks that modules refuse a host with a different architecture and a host without Proxmox VE.
fn check_unsupported_hosts(user: &Newcomer) -> Result<()> {
    for (task, reason) in [
        (format!("setarch i686 {}", TASKS[0]), "needs Linux x86_64, and this host is Linux i686"),
        (
            "ansible localhost -m sddc.pve.pve_update_info -a cluster_name=a".to_owned(),
            "needs Proxmox VE 7 to 9",
        ),
    ] {
        let output = user.run(&format!("! {task}"))?;
        ensure!(output.contains(reason), "unexpected output from {task}: {output}");
    }
    Ok(())
}
