//! The stops that form a cluster of two, work on it with the third node as a host outside of it, and take it apart.

use anyhow::Result;
use serde_json::json;

use super::super::play::Play;
use super::super::scene::same;
use super::super::{ha, qdevice, update, worst_day};
use super::{AT_ONCE, Visit, has};
use crate::lab::{CLUSTER, LINKS};

/// It forms the cluster, and goes on to the one part that the inventory asks for.
pub(super) fn deploy(visit: &Visit<'_>) -> Result<()> {
    let network = LINKS[0].subnet();
    play(visit, "others")?
        .args(AT_ONCE)
        .args(["-e", &format!("pve_migration_network={network}")])
        .succeed()?;
    visit.scene.healthy(&visit.nodes[..2])?;
    visit.prints(visit.nodes[1], "cat /etc/pve/datacenter.cfg", &format!("network={network}"))
}

/// Only the plan: Ceph needs disks and an image of its own.
pub(super) fn ceph(visit: &Visit<'_>) -> Result<()> {
    let before = visit.scene.untouched(&visit.nodes[..2])?;
    let plan = play(visit, "others")?.args(["--check"]).succeed()?.output;
    has(&plan, "pve1 gets Ceph's packages, a monitor, a manager")?;
    has(&plan, "pve2 gets Ceph's packages")?;
    visit.scene.still(&before)
}

/// One node has a package to update, from a repository on its own disk. It is not rebooted.
pub(super) fn update(visit: &Visit<'_>) -> Result<()> {
    let node = visit.nodes[1];
    update::publish(visit.scene, &visit.nodes[..2], "1")?;
    update::publish(visit.scene, &[node], "2")?;
    play(visit, "others")?.args(AT_ONCE).args(["-e", "pve_update_reboot=never"]).succeed()?;
    visit.prints(node, "dpkg-query --show lab-sample", "lab-sample\t2")
}

/// Only the plan, and for a Prometheus that is there already: the nodes reach no mirror that has its packages.
pub(super) fn monitoring(visit: &Visit<'_>) -> Result<()> {
    let before = visit.scene.untouched(&visit.nodes[..2])?;
    let prometheus = visit.nodes[2].address(LINKS[0]);
    let wanted = json!({"pve_monitoring_from": [prometheus]}).to_string();
    let plan = play(visit, "others")?.args(["--check", "--diff", "-e", &wanted]).succeed()?.output;
    has(&plan, &format!("+IPAddressAllow=localhost {prometheus}"))?;
    visit.scene.still(&before)
}

/// The first step, which installs nothing: the service for the installers runs, and awaits no machine.
pub(super) fn provision(visit: &Visit<'_>) -> Result<()> {
    let host = visit.nodes[2];
    let wanted = json!({
        "pve_install_mac": "52:54:00:12:00:0{{ inventory_hostname[3:] }}",
        "pve_install_disks": "ID_SERIAL_SHORT=S4XX01",
        "pve_install_domain": "example.com",
        "pve_install_mail": "admin@example.com",
        "pve_install_password": "Secret123!",
        "pve_known_hosts": visit.home().join("known_hosts"),
    });
    let run = play(visit, "provisioner")?.args(["-e", &wanted.to_string()]).succeed()?;
    has(&run.output, "proxmox-auto-install-assistant prepare-iso")?;
    let status = format!("curl --silent --fail http://{}:8080/api/status", host.address(LINKS[0]));
    visit.prints(visit.nodes[0], &status, r#"{"nodes":[]}"#)
}

pub(super) fn cluster_admin(visit: &Visit<'_>) -> Result<()> {
    play(visit, "others")?.succeed()?;
    visit.prints(
        visit.nodes[1],
        "sudo --list --other-user clusteradmin",
        "NOPASSWD: /usr/local/lib/sddc-pve/admin/pve admit",
    )
}

pub(super) fn shutdown(visit: &Visit<'_>) -> Result<()> {
    visit.start_container(visit.nodes[0])?;
    play(visit, "others")?.succeed()?;
    worst_day::await_off(&visit.nodes[..2])
}

/// The container that ran before `shutdown` runs again, though it has no `onboot`.
pub(super) fn start(visit: &Visit<'_>) -> Result<()> {
    let members = &visit.nodes[..2];
    members.iter().try_for_each(|node| visit.scene.lab.start(*node))?;
    play(visit, "others")?.succeed()?;
    let status = |node| visit.scene.sh(node, "pct status 101 2>&1; true");
    has(&(status(members[0])? + &status(members[1])?), "status: running")
}

pub(super) fn network(visit: &Visit<'_>) -> Result<()> {
    let members = &visit.nodes[..2];
    // As at a boot, ifupdown2 takes over what the engine has set up.
    for node in members {
        visit.scene.sh(*node, "sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a")?;
    }
    let bridge = json!({"name": "vmbr2", "ports": [], "address": "192.0.2.{{ inventory_hostname[3:] }}/24"});
    play(visit, "others")?.args(["-e", &json!({"pve_networks": [bridge]}).to_string()]).succeed()?;
    visit.prints(members[1], "ip -brief address show vmbr2", "192.0.2.2/24")
}

pub(super) fn qdevice(visit: &Visit<'_>) -> Result<()> {
    play(visit, "qnetd")?.succeed()?;
    qdevice::voting(visit.scene, &visit.nodes[..2])
}

/// Nothing to do: the nodes have the release that it leads to.
pub(super) fn upgrade(visit: &Visit<'_>) -> Result<()> {
    let run = play(visit, "others")?.args(AT_ONCE).succeed()?;
    for node in &visit.nodes[..2] {
        has(&run.output, &format!("{node}: has Proxmox VE 9"))?;
    }
    same("changes", &Vec::new(), &run.changed)
}

/// For the container that `start` has started.
pub(super) fn ha(visit: &Visit<'_>) -> Result<()> {
    let members = &visit.nodes[..2];
    members.iter().try_for_each(|node| visit.scene.sh(*node, ha::MAIL).map(drop))?;
    play(visit, "qnetd")?.args(["-e", r#"{"pve_ha_resources": ["ct:101"]}"#]).succeed()?;
    visit.prints(members[1], "ha-manager status", "service ct:101")
}

pub(super) fn reset(visit: &Visit<'_>) -> Result<()> {
    let wanted = json!({"pve_reset_confirm": CLUSTER, "pve_reset_guests": [101], "pve_ha_disarm": true});
    play(visit, "qnetd")?.args(["-e", &wanted.to_string()]).succeed()?;
    visit.nodes[..2].iter().try_for_each(|node| visit.finds_standalone(*node))
}

/// The playbook over the two members, with the third node in a group of that name.
fn play<'a>(visit: &Visit<'a>, group: &str) -> Result<Play<'a>> {
    let inventory =
        qdevice::inventory(visit.scene, visit.playbook, group, &visit.nodes[..2], visit.nodes[2])?;
    Ok(visit.play().inventory(inventory))
}
