//! The stops that form the cluster of three, work on it, and take its third node away.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::super::scene::same;
use super::super::{operator, worst_day};
use super::{AT_ONCE, Visit, has};
use crate::lab::{CLUSTER, LINKS};
use xtask::command::Cmd;

pub(super) fn site(visit: &Visit<'_>) -> Result<()> {
    visit.play().succeed()?;
    visit.scene.healthy(&visit.nodes)
}

/// Each member has written the file by which the others see that /etc/pve replicates.
pub(super) fn check(visit: &Visit<'_>) -> Result<()> {
    let seen = "/etc/pve/priv/sddc-pve-seen";
    visit.scene.sh(visit.nodes[0], &format!("rm -rf {seen}"))?;
    has(&visit.play().succeed()?.output, "is healthy")?;
    visit.prints(visit.nodes[0], &format!("ls {seen}"), "pve1\npve2\npve3\n")
}

pub(super) fn report(visit: &Visit<'_>) -> Result<()> {
    let file = visit.home().join("report.html");
    visit.play().args(["-e", &serde_json::json!({"pve_report_file": file}).to_string()]).succeed()?;
    let page = fs::read_to_string(&file).context("no report is written")?;
    has(&page, "<strong>Healthy</strong>")?;
    has(&page, &format!("pve3<small>{}</small><small>member", visit.nodes[2].address(LINKS[0])))
}

pub(super) fn token(visit: &Visit<'_>) -> Result<()> {
    let id = operator::issued(&visit.play().args(["-e", "pve_token=issue"]).succeed()?)?;
    visit.prints(visit.nodes[1], "cat /etc/pve/priv/authorized_keys", &format!("sddc-pve-token-{id}"))
}

/// The table has what `site` and `token` did.
pub(super) fn audit(visit: &Visit<'_>) -> Result<()> {
    let table = visit.play().succeed()?.output;
    for wanted in [["pve1", "create"], ["pve3", "join"], ["pve1", "issue_token"]] {
        let is_shown = table.lines().any(|row| row.split_whitespace().skip(1).take(2).eq(wanted));
        ensure!(is_shown, "no row has {wanted:?}:\n{table}");
    }
    Ok(())
}

/// The API takes the secret, and shows a certificate of the authority, that were written to the controller.
pub(super) fn access(visit: &Visit<'_>) -> Result<()> {
    let home = visit.home();
    visit.play().env("HOME", &home.display().to_string()).succeed()?;
    let files = home.join(".config/sddc-pve").join(CLUSTER);
    let secret = fs::read_to_string(files.join("ansible.token")).context("no secret is written")?;
    let status = Cmd::new("curl")
        .args(["--silent", "--show-error", "--fail", "--noproxy", "*"])
        .args(["--header", &format!("Authorization: PVEAPIToken=ansible@pve!api={secret}"), "--cacert"])
        .arg(files.join("authority.pem"))
        .arg(format!("https://{}:8006/api2/json/cluster/status", visit.nodes[1].address(LINKS[0])));
    has(&status.read()?, CLUSTER)
}

pub(super) fn datacenter(visit: &Visit<'_>) -> Result<()> {
    let network = LINKS[1].subnet();
    visit.play().args(["-e", &format!("pve_migration_network={network}")]).succeed()?;
    visit.prints(visit.nodes[1], "cat /etc/pve/datacenter.cfg", &format!("network={network}"))
}

pub(super) fn trust(visit: &Visit<'_>) -> Result<()> {
    let certificate = "/etc/pve/nodes/pve2/pve-ssl.pem";
    visit.scene.sh(visit.nodes[1], &format!("rm {certificate}"))?;
    visit.play().succeed()?;
    visit.prints(
        visit.nodes[1],
        &format!("openssl verify -CAfile /etc/pve/pve-root-ca.pem {certificate}"),
        "OK",
    )
}

pub(super) fn recover(visit: &Visit<'_>) -> Result<()> {
    visit.scene.sh(visit.nodes[1], "systemctl stop pveproxy")?;
    visit.play().args(["-e", "pve_recover=apply"]).succeed()?;
    visit.scene.sh(visit.nodes[1], "systemctl is-active pveproxy").map(drop)
}

pub(super) fn links(visit: &Visit<'_>) -> Result<()> {
    let ranked = format!(
        "pve_link0={},priority=9",
        LINKS[0].subnet().replace(".0/24", ".1{{ inventory_hostname[3:] }}")
    );
    visit.play().args(["-e", &ranked]).succeed()?;
    visit.prints(visit.nodes[2], "corosync-cmapctl totem.interface.0.knet_link_priority", "= 9")
}

/// corosync.conf has changed twice: for the node that left, and for the node that joined.
pub(super) fn rejoin(visit: &Visit<'_>) -> Result<()> {
    let (scene, node) = (visit.scene, visit.nodes[2]);
    let version = scene.config_version(node)?;
    visit.play().args(AT_ONCE).args(["-e", &format!("pve_rejoin={node}")]).succeed()?;
    scene.healthy(&visit.nodes)?;
    same("config_version", &(version + 2), &scene.config_version(node)?)
}

/// The container that runs on the node runs on another afterwards.
pub(super) fn maintenance(visit: &Visit<'_>) -> Result<()> {
    let [first, second, leaver] = visit.nodes;
    visit.start_container(leaver)?;
    visit.play().args(["-e", &format!("pve_maintenance={leaver}")]).succeed()?;
    let status = |node| visit.scene.sh(node, "pct status 101 2>&1; true");
    has(&(status(first)? + &status(second)?), "status: running")
}

pub(super) fn backup(visit: &Visit<'_>) -> Result<()> {
    has(&fs::read_to_string(worst_day::back_up(visit.scene, visit.play())?)?, "BEGIN AGE ENCRYPTED FILE")
}

/// One file, into the cluster that runs.
pub(super) fn restore(visit: &Visit<'_>) -> Result<()> {
    visit.scene.sh(visit.nodes[0], "rm /etc/pve/datacenter.cfg")?;
    let wanted = serde_json::json!({"pve_archive": worst_day::archive(visit.scene)?, "pve_restore_only": "datacenter.cfg"});
    visit.play().args(["-e", worst_day::PASSWORD, "-e", &wanted.to_string()]).succeed()?;
    visit.prints(visit.nodes[1], "cat /etc/pve/datacenter.cfg", &format!("network={}", LINKS[1].subnet()))
}

/// Of a member that has joined again by `site`, and whose former key is still there.
pub(super) fn reinstate(visit: &Visit<'_>) -> Result<()> {
    let keys = "/etc/pve/priv/authorized_keys";
    let former = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPnwWTvpRCDIDyFcOq9XbuaFbX3Pt4PTWdDVYKbBk7uQ root@pve3";
    visit.scene.sh(visit.nodes[0], &format!("echo {former} >>{keys}"))?;
    visit.play().args(AT_ONCE).args(["-e", "pve_reinstate=pve3"]).succeed()?;
    same(
        "keys of pve3",
        &"1\n",
        &visit.scene.sh(visit.nodes[1], &format!("grep -c root@pve3 {keys}"))?.as_str(),
    )
}

pub(super) fn remove(visit: &Visit<'_>) -> Result<()> {
    let leaver = visit.nodes[2];
    visit.play().args(["-e", &format!("pve_remove={leaver}")]).succeed()?;
    visit.scene.healthy(&visit.nodes[..2])?;
    visit.finds_standalone(leaver)
}
