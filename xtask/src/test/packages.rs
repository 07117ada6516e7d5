//! Wheel and tarball as users have them: without Rust, outside of the checkout, and typed as the README says. What comes
//! after the installation is the same for both, but for forming a cluster, which is `acceptance`'s to prove.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::newcomer::{Newcomer, readme_commands};
use crate::package;
use crate::project::Project;

/// How the README's lines that install and remove each begin.
const WAYS: [(&str, &str, &str); 2] = [
    ("wheel", "pip install ./", "pip uninstall"),
    ("tarball", "ansible-galaxy collection install ./", "rm -r "),
];

/// A module by each way in which core can run one; localhost is the node.
const TASKS: [&str; 4] = [
    "ansible localhost -M roles/mine/library -m pve_cluster_info",
    "ansible localhost -m sddc.pve.pve_cluster_info",
    "ansible localhost -m sddc.pve.pve_cluster_info -B 60 -P 1",
    "ANSIBLE_KEEP_REMOTE_FILES=1 ansible localhost -m sddc.pve.pve_cluster_info",
];

/// The layer.
pub fn packages(project: &Project) -> Result<()> {
    super::collection::prepare(project)?;
    let packages = package::package(project, &project.target().join("wheel-packages"))?;
    for (name, install, uninstall) in WAYS {
        let mut user = Newcomer::new(name, false)?;
        for file in [&packages.wheel, &packages.tarball] {
            std::fs::copy(file, user.home().join(file.file_name().unwrap_or_default()))?;
        }
        // The wheel brings it along.
        if name == "tarball" {
            user.types("pip install 'ansible-core>=2.19'")?;
        }
        for line in readme_commands(project, install)? {
            user.types(&line)?;
        }
        user.types("rm sddc?pve-*")?;
        serves(project, &mut user).with_context(|| format!("installed from the {name}"))?;
        readme_commands(project, uninstall)?.iter().try_for_each(|line| user.types(line).map(drop))?;
        let left = user.left()?;
        ensure!(left.is_empty(), "{uninstall:?} leaves {left:?}");
        println!("{name}: installed, used and removed");
    }
    Ok(())
}

/// The collection is found and shown, writes an inventory, and runs on a node.
fn serves(project: &Project, user: &mut Newcomer) -> Result<()> {
    let listed = user.types("ansible-galaxy collection list sddc.pve")?;
    ensure!(
        listed.contains(&format!("sddc.pve   {}", env!("CARGO_PKG_VERSION"))),
        "it is listed as {listed}"
    );
    let shown = user.types("ansible-doc sddc.pve.pve_cluster_join")?;
    ensure!(shown.contains("OPTIONS"), "ansible-doc shows {shown}");
    for line in readme_commands(project, "ansible-playbook sddc.pve.inventory")? {
        user.types(&line)?;
    }
    let hosts = user.types("ansible -i hosts.ini proxmox_nodes --list-hosts")?;
    ensure!(hosts.contains("hosts (3)"), "hosts.ini has {hosts}");
    user.types("ansible-playbook -i hosts.ini sddc.pve.site --syntax-check")?;
    let node = user.home().join("node");
    user.set("ANSIBLE_REMOTE_TMP", node.display().to_string());
    user.set("ANSIBLE_ASYNC_DIR", node.display().to_string());
    let library = readme_commands(project, "ansible-playbook sddc.pve.library")?.join("; ");
    user.types(&library)?;
    ensure!(user.types(&library)?.contains("changed=0"), "{library} changes something again");
    by_hand(project, user)?;
    for task in TASKS {
        let printed = user.types(task)?;
        ensure!(printed.contains("\"state\": "), "{task} says {printed}");
    }
    refuses_other_hosts(user)?;
    let former = user.types("ansible localhost -m sddc.pve.pve_inventory -a 'cluster_name=a'; true")?;
    ensure!(former.contains("missing required arguments: hosts"), "a former name says {former}");
    let licences = user.types("find . -name THIRD-PARTY-LICENSES.txt -exec grep -h '^serde ' {} +")?;
    ensure!(licences.contains("MIT"), "the package has no licences of crates");
    user.types("rm -r node roles")?;
    Ok(())
}

/// `library` takes former names and names the one that is wrong; what it writes answers as the page on modules shows.
fn by_hand(project: &Project, user: &Newcomer) -> Result<()> {
    let library = |names: &str| {
        format!("ansible-playbook sddc.pve.library -e pve_modules={names} -e pve_library=roles/mine/library")
    };
    user.types(&library("pve_cluster_info,pve_preflight_info,pve_inventory"))?;
    let refused = user.types(&format!("! {}", library("pve_preflight,pve_preflite")))?;
    ensure!(refused.contains("there is no module pve_preflite."), "a wrong name gets {refused}");
    let page = std::fs::read_to_string(project.path("docs/modules.md")).context("docs/modules.md")?;
    let (_, part) = page.split_once("## Call a module by hand").context("no direct call on the page")?;
    let blocks: Vec<&str> = part.split("```").skip(1).step_by(2).collect();
    let [typed, shown, ..] = blocks[..] else { bail!("the page shows no call and answer") };
    let shown: Value = serde_json::from_str(shown.trim_start_matches("json")).context("the page's answer")?;
    for name in ["pve_preflight", "pve_preflight_info"] {
        let printed =
            user.types(&format!("cd roles/mine/library{}", typed.replace("pve_preflight", name)))?;
        let answer: Value =
            serde_json::from_str(&printed).with_context(|| format!("{name} says {printed}"))?;
        for field in ["changed", "ok", "is_member", "checks"] {
            ensure!(answer[field] == shown[field], "{name} says {printed}, the page {shown}");
        }
    }
    let help = user.types("roles/mine/library/pve_inventory --help")?;
    ensure!(help.contains("pve_inventory") && help.contains("cluster_name"), "--help says {help}");
    Ok(())
}

/// A host says that it has another processor, and has no Proxmox VE.
fn refuses_other_hosts(user: &Newcomer) -> Result<()> {
    for (task, reason) in [
        (format!("setarch i686 {}", TASKS[0]), "needs Linux x86_64, and this host is Linux i686"),
        (
            "ansible localhost -m sddc.pve.pve_update_info -a cluster_name=a".to_owned(),
            "needs Proxmox VE 7 to 9",
        ),
    ] {
        let printed = user.types(&format!("! {task}"))?;
        ensure!(printed.contains(reason), "{task} says {printed}");
    }
    Ok(())
}
