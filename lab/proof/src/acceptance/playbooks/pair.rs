//! The stages that form a two-node cluster, operate on it with the third node as an external host, and dissolve it.

use std::fs;

use anyhow::Result;
use serde_json::json;

use super::{QUICK_ARGS, StageContext, ensure_contains};
use crate::acceptance::backup::disaster_recovery;
use crate::acceptance::context::ensure_eq;
use crate::acceptance::ha;
use crate::acceptance::maintenance::update;
use crate::acceptance::play::Play;
use crate::acceptance::quorum::qdevice;
use crate::lab::LINKS;

/// The name of the cluster. Only `deploy` is given it, so the other playbooks must take it from the nodes.
const CLUSTER: &str = "pair";
/// The outcome in the summary of a preview that found something to change.
const PREDICTED: &str = "nothing was changed, but a real run would make changes.";

/// Verifies that the playbook forms the cluster and then applies the one optional part that the inventory requests.
pub(super) fn deploy(context: &StageContext<'_>) -> Result<()> {
    let network = LINKS[0].subnet();
    let run = play(context, "others")?
        .args(QUICK_ARGS)
        .args(["-e", &format!("cluster_name={CLUSTER}"), "-e", &format!("pve_migration_network={network}")])
        .succeed()?;
    context.ensure_summary_of_changes(&run, "sddc.pve.site, sddc.pve.datacenter")?;
    context.ctx.await_healthy(&context.nodes[..2])?;
    context.ensure_prints(context.nodes[1], "cat /etc/pve/datacenter.cfg", &format!("network={network}"))
}

/// Tests only the plan, because Ceph needs disks and a separate image.
pub(super) fn ceph(context: &StageContext<'_>) -> Result<()> {
    let before = context.ctx.baseline(&context.nodes[..2])?;
    let ignore = "pve_ignore_checks=ceph-memory:pve2,node-off:pve2,bridge-up";
    let run = play(context, "others")?.args(["--check", "-e", ignore]).succeed()?;
    context.ensure_summary(&run, PREDICTED, "pve_ceph_osds")?;
    let plan = run.output;
    ensure_contains(&plan, "pve1: add the Ceph packages, a monitor, a manager")?;
    ensure_contains(&plan, "pve2: add the Ceph packages")?;
    context.ctx.ensure_unchanged(&before)
}

/// Tests only the preview, because ZFS needs a virtual machine.
pub(super) fn zfs(context: &StageContext<'_>) -> Result<()> {
    let before = context.ctx.baseline(&context.nodes[..2])?;
    let run = play(context, "others")?.args(["--check"]).succeed()?;
    context.ensure_summary(&run, "nothing was changed", "no node has pool tank")?;
    ensure_contains(&run.output, "pve_zfs_disks:")?;
    context.ctx.ensure_unchanged(&before)
}

/// Updates a package on one node from a local repository, without a reboot.
pub(super) fn update(context: &StageContext<'_>) -> Result<()> {
    let node = context.nodes[1];
    update::publish(context.ctx, &context.nodes[..2], "1")?;
    update::publish(context.ctx, &[node], "2")?;
    let run = play(context, "others")?.args(QUICK_ARGS).args(["-e", "pve_update_reboot=never"]).succeed()?;
    context.ensure_summary_of_changes(&run, "updated in this order: ")?;
    context.ensure_prints(node, "dpkg-query --show lab-sample", "lab-sample\t2")
}

/// Only previews the setup for an existing Prometheus server, because the nodes cannot reach a mirror with the required
/// packages.
pub(super) fn monitoring(context: &StageContext<'_>) -> Result<()> {
    let before = context.ctx.baseline(&context.nodes[..2])?;
    let prometheus = context.nodes[2].address(LINKS[0]);
    let variables = json!({"pve_monitoring_from": [prometheus]}).to_string();
    let run = play(context, "others")?.args(["--check", "--diff", "-e", &variables]).succeed()?;
    context.ensure_summary(&run, PREDICTED, "the metrics export would be set up")?;
    ensure_contains(&run.output, &format!("+IPAddressAllow=localhost {prometheus}"))?;
    context.ctx.ensure_unchanged(&before)
}

/// Tests only the first step, which does not install any host. Afterwards the provisioning service must be running,
/// with no pending installations.
pub(super) fn provision(context: &StageContext<'_>) -> Result<()> {
    let host = context.nodes[2];
    let variables = json!({
        "pve_install_mac": "52:54:00:12:00:0{{ inventory_hostname[3:] }}",
        "pve_install_disks": "ID_SERIAL_SHORT=S4XX01",
        "pve_install_domain": "example.com",
        "pve_install_mail": "admin@example.com",
        "pve_install_password": "Secret123!",
        "pve_known_hosts": context.home().join("known_hosts"),
    });
    let run = play(context, "provisioner")?.args(["-e", &variables.to_string()]).succeed()?;
    context.ensure_summary_of_changes(&run, "the answer service")?;
    ensure_contains(&run.output, "proxmox-auto-install-assistant prepare-iso")?;
    let status_command = format!("curl --silent --fail http://{}:8080/api/status", host.address(LINKS[0]));
    context.ensure_prints(context.nodes[0], &status_command, r#"{"nodes":[]}"#)
}

pub(super) fn cluster_admin(context: &StageContext<'_>) -> Result<()> {
    let run = play(context, "others")?.succeed()?;
    context.ensure_summary_of_changes(&run, "the user clusteradmin exists")?;
    context.ensure_prints(
        context.nodes[1],
        "sudo --list --other-user clusteradmin",
        "NOPASSWD: /usr/local/lib/sddc-pve/admin/pve admit",
    )
}

pub(super) fn shutdown(context: &StageContext<'_>) -> Result<()> {
    context.start_container(context.nodes[0])?;
    let run = play(context, "others")?.succeed()?;
    context.ensure_summary_of_changes(&run, "are powering off")?;
    disaster_recovery::await_off(&context.nodes[..2])
}

/// Verifies that the container that was running before `shutdown` runs again, although it does not have `onboot` set.
pub(super) fn start(context: &StageContext<'_>) -> Result<()> {
    let members = &context.nodes[..2];
    members.iter().try_for_each(|node| context.ctx.lab.start(*node))?;
    // The nodes may already have started the guest by themselves.
    context.ensure_summary(&play(context, "others")?.succeed()?, "", "members, all online")?;
    let status = |node| context.ctx.sh(node, "pct status 101 2>&1; true");
    ensure_contains(&(status(members[0])? + &status(members[1])?), "status: running")
}

pub(super) fn network(context: &StageContext<'_>) -> Result<()> {
    let members = &context.nodes[..2];
    // Let ifupdown2 take over the interfaces that the container engine set up, as it would at boot.
    for node in members {
        context.ctx.sh(*node, "sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a")?;
    }
    let bridge = json!({"name": "vmbr2", "ports": [], "address": "192.0.2.{{ inventory_hostname[3:] }}/24"});
    let run =
        play(context, "others")?.args(["-e", &json!({"pve_networks": [bridge]}).to_string()]).succeed()?;
    context.ensure_summary_of_changes(&run, "configured vmbr2")?;
    context.ensure_prints(members[1], "ip -brief address show vmbr2", "192.0.2.2/24")
}

/// Only previews the change, because the later stages need the node at its address. The simulator tests the change.
pub(super) fn readdress(context: &StageContext<'_>) -> Result<()> {
    let address = LINKS[0].subnet().replace(".0/24", ".202");
    let output = preview_for_second_node(context, "pve_new_address", &address)?;
    ensure_contains(&output, &format!("ring0_addr: {address}"))
}

/// Only previews the change, because the later stages need the node's name. The simulator tests the change.
pub(super) fn rename(context: &StageContext<'_>) -> Result<()> {
    ensure_contains(&preview_for_second_node(context, "pve_new_name", "pve9")?, "name: pve9")
}

/// Runs the playbook in check mode with a variable that only pve2 has, and returns the output.
fn preview_for_second_node(context: &StageContext<'_>, variable: &str, value: &str) -> Result<String> {
    let before = context.ctx.baseline(&context.nodes[..2])?;
    let host_variables = context.home().join("second-node.ini");
    fs::write(&host_variables, format!("[proxmox_nodes]\npve2 {variable}={value}\n"))?;
    let arguments = ["--check", "--diff", "-i", &host_variables.display().to_string()].map(str::to_owned);
    let run = play(context, "others")?.args(arguments).succeed()?;
    context.ensure_summary(&run, PREDICTED, "for pve2")?;
    ensure_contains(&run.output, "will be changed  /etc/hosts")?;
    context.ctx.ensure_unchanged(&before)?;
    Ok(run.output)
}

pub(super) fn qdevice(context: &StageContext<'_>) -> Result<()> {
    let run = play(context, "qnetd")?.succeed()?;
    context.ensure_summary_of_changes(&run, "members, all online")?;
    qdevice::await_voting(context.ctx, &context.nodes[..2])
}

/// Verifies that nothing changes, because the nodes already run the target release.
pub(super) fn upgrade(context: &StageContext<'_>) -> Result<()> {
    let run = play(context, "others")?.args(QUICK_ARGS).succeed()?;
    for node in &context.nodes[..2] {
        ensure_contains(&run.output, &format!("{node}: already runs Proxmox VE 9"))?;
    }
    context.ensure_summary(&run, "nothing was changed.", "members, all online")?;
    ensure_eq("changes", &Vec::new(), &run.changed)
}

/// Puts the container from the `start` stage under HA management.
pub(super) fn ha(context: &StageContext<'_>) -> Result<()> {
    let members = &context.nodes[..2];
    members.iter().try_for_each(|node| context.ctx.sh(*node, ha::INSTALL_SENDMAIL_STUB).map(drop))?;
    let run = play(context, "qnetd")?.args(["-e", r#"{"pve_ha_resources": ["ct:101"]}"#]).succeed()?;
    context.ensure_summary_of_changes(&run, "ct:101")?;
    context.ensure_prints(members[1], "ha-manager status", "service ct:101")
}

pub(super) fn reset(context: &StageContext<'_>) -> Result<()> {
    let variables = json!({"pve_reset_confirm": CLUSTER, "pve_reset_guests": [101], "pve_ha_disarm": true});
    let run = play(context, "qnetd")?.args(["-e", &variables.to_string()]).succeed()?;
    context.ensure_summary_of_changes(&run, "left cluster")?;
    context.nodes[..2].iter().try_for_each(|node| context.ensure_standalone(*node))
}

/// Prepares a run of the playbook against the two members, with the third node in the given group. The inventory does
/// not name the cluster.
fn play<'a>(context: &StageContext<'a>, group: &str) -> Result<Play<'a>> {
    let inventory =
        qdevice::inventory(context.ctx, context.playbook, group, &context.nodes[..2], context.nodes[2])?;
    let text = fs::read_to_string(&inventory)?;
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("cluster_name=")).collect();
    fs::write(&inventory, lines.join("\n") + "\n")?;
    Ok(context.play().inventory(inventory))
}
