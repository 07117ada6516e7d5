//! Uses the first node as the controller, with `ansible_connection=local` for itself and SSH for the other nodes.

use std::fs::{self, File};
use std::time::Instant;

use anyhow::{Result, ensure};

use super::controller::{copy, output_tail, ssh_config};
use super::members::assert_members;
use crate::acceptance::container::Container;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::Node;
use xtask::command::Cmd;
use xtask::venv;

/// The location of the checkout on that node.
const CHECKOUT_DIR: &str = "/opt/sddc-pve";
const INVENTORY: &str = "\
[proxmox_nodes]
pve1 ansible_connection=local
pve2
pve3

[proxmox_nodes:vars]
ansible_user=root
cluster_name=homelab
";

/// Forms a three-node cluster by running site.yml on the first node.
pub fn local_first_node(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let first = nodes[0];
    let container =
        Container::with_core(ctx.project, venv::TESTED_VERSIONS[venv::TESTED_VERSIONS.len() - 1])?;
    copy(ctx, first, ctx.project.root(), &["ansible.cfg", "playbooks", "target/collections"], CHECKOUT_DIR)?;
    copy(ctx, first, &container.packages, &["."], &format!("{CHECKOUT_DIR}/packages"))?;
    copy(ctx, first, &ctx.project.lab(), &["id_ed25519", "known_hosts"], CHECKOUT_DIR)?;
    ctx.lab.write(
        first,
        &format!("{CHECKOUT_DIR}/ssh_config"),
        &ssh_config(&nodes, CHECKOUT_DIR.as_ref()),
    )?;
    ctx.lab.write(first, &format!("{CHECKOUT_DIR}/hosts.ini"), INVENTORY)?;
    let run = play(ctx, first, "first")?;
    ensure!(run.is_success, "site.yml failed:\n{}", output_tail(&run));
    assert_members(ctx, &nodes, 1)?;
    let second_run = play(ctx, first, "again")?;
    ensure!(second_run.is_success, "the second run failed:\n{}", output_tail(&second_run));
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

fn play(ctx: &ScenarioContext<'_>, node: Node, label: &str) -> Result<Run> {
    let dir = ctx.dir().join("local-first-node");
    fs::create_dir_all(&dir)?;
    let log = dir.join(format!("{label}.log"));
    let mut cmd = Cmd::new("docker").args(["exec", "--workdir", CHECKOUT_DIR]);
    for variable in [
        &format!("PYTHONPATH={CHECKOUT_DIR}/packages"),
        "PYTHONDONTWRITEBYTECODE=1",
        "LC_ALL=C.UTF-8",
        "HOME=/root",
        "ANSIBLE_NOCOLOR=1",
        "ANSIBLE_CALLBACK_RESULT_FORMAT=json",
        &format!("ANSIBLE_SSH_COMMON_ARGS=-F {CHECKOUT_DIR}/ssh_config"),
    ] {
        cmd = cmd.args(["--env", variable]);
    }
    let start = Instant::now();
    let cmd = cmd.arg(node.container()).args([
        "python3",
        "-m",
        "ansible",
        "playbook",
        "-i",
        "hosts.ini",
        "playbooks/site.yml",
    ]);
    let status = cmd.log(&File::create(&log)?)?;
    Ok(Run::parse(String::from_utf8_lossy(&fs::read(&log)?).into_owned(), status.success(), start.elapsed()))
}
