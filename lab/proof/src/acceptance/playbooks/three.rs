//! The stages that form a three-node cluster, operate on it, and remove its third node.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::{QUICK_ARGS, StageContext, ensure_contains};
use crate::acceptance::backup::disaster_recovery;
use crate::acceptance::context::ensure_eq;
use crate::acceptance::credentials::admin_playbooks;
use crate::lab::{CLUSTER, LINKS};
use xtask::command::Cmd;

pub(super) fn site(context: &StageContext<'_>) -> Result<()> {
    context.play().succeed()?;
    context.ctx.await_healthy(&context.nodes)
}

/// Verifies that each member writes its marker file, which the other members use to confirm that /etc/pve is
/// replicated.
pub(super) fn check(context: &StageContext<'_>) -> Result<()> {
    let probe_dir = "/etc/pve/priv/sddc-pve-seen";
    context.ctx.sh(context.nodes[0], &format!("rm -rf {probe_dir}"))?;
    ensure_contains(&context.play().succeed()?.output, "is healthy")?;
    context.ensure_prints(context.nodes[0], &format!("ls {probe_dir}"), "pve1\npve2\npve3\n")
}

pub(super) fn report(context: &StageContext<'_>) -> Result<()> {
    let file = context.home().join("report.html");
    context.play().args(["-e", &serde_json::json!({"pve_report_file": file}).to_string()]).succeed()?;
    let page = fs::read_to_string(&file).context("no report was written")?;
    ensure_contains(&page, "<strong>Healthy</strong>")?;
    ensure_contains(&page, &format!("pve3<small>{}</small><small>member", context.nodes[2].address(LINKS[0])))
}

pub(super) fn token(context: &StageContext<'_>) -> Result<()> {
    let run = context.play().args(["-e", "pve_token=issue"]).succeed()?;
    let id = admin_playbooks::issued_token_id(&run)?;
    context.ensure_summary_of_changes(&run, &format!("issued token {id}"))?;
    context.ensure_prints(
        context.nodes[1],
        "cat /etc/pve/priv/authorized_keys",
        &format!("sddc-pve-token-{id}"),
    )
}

/// Verifies that the table lists the operations of the `site` and `token` stages.
pub(super) fn audit(context: &StageContext<'_>) -> Result<()> {
    let table = context.play().succeed()?.output;
    for expected in [["pve1", "create"], ["pve3", "join"], ["pve1", "issue_token"]] {
        let is_shown = table.lines().any(|row| row.split_whitespace().skip(1).take(2).eq(expected));
        ensure!(is_shown, "no row contains {expected:?}:\n{table}");
    }
    Ok(())
}

/// Verifies that the API can be called with the token secret and the CA certificate that were saved on the controller.
pub(super) fn access(context: &StageContext<'_>) -> Result<()> {
    let home = context.home();
    let run = context.play().env("HOME", &home.display().to_string()).succeed()?;
    context.ensure_summary_of_changes(&run, "the secrets are in")?;
    let config_dir = home.join(".config/sddc-pve").join(CLUSTER);
    let secret =
        fs::read_to_string(config_dir.join("ansible.token")).context("no token secret was written")?;
    let request = Cmd::new("curl")
        .args(["--silent", "--show-error", "--fail", "--noproxy", "*"])
        .args(["--header", &format!("Authorization: PVEAPIToken=ansible@pve!api={secret}"), "--cacert"])
        .arg(config_dir.join("authority.pem"))
        .arg(format!("https://{}:8006/api2/json/cluster/status", context.nodes[1].address(LINKS[0])));
    ensure_contains(&request.read()?, CLUSTER)
}

pub(super) fn datacenter(context: &StageContext<'_>) -> Result<()> {
    let network = LINKS[1].subnet();
    let run = context.play().args(["-e", &format!("pve_migration_network={network}")]).succeed()?;
    context.ensure_summary_of_changes(&run, "Changes: done: ")?;
    context.ensure_prints(context.nodes[1], "cat /etc/pve/datacenter.cfg", &format!("network={network}"))
}

pub(super) fn trust(context: &StageContext<'_>) -> Result<()> {
    let certificate = "/etc/pve/nodes/pve2/pve-ssl.pem";
    context.ctx.sh(context.nodes[1], &format!("rm {certificate}"))?;
    let run = context.play().succeed()?;
    context.ensure_summary_of_changes(&run, "repaired: ")?;
    context.ensure_prints(
        context.nodes[1],
        &format!("openssl verify -CAfile /etc/pve/pve-root-ca.pem {certificate}"),
        "OK",
    )
}

pub(super) fn recover(context: &StageContext<'_>) -> Result<()> {
    context.ctx.sh(context.nodes[1], "systemctl stop pveproxy")?;
    let run = context.play().args(["-e", "pve_recover=apply"]).succeed()?;
    context.ensure_summary_of_changes(&run, "Changes: ")?;
    context.ctx.sh(context.nodes[1], "systemctl is-active pveproxy").map(drop)
}

pub(super) fn links(context: &StageContext<'_>) -> Result<()> {
    let link_with_priority = format!(
        "pve_link0={},priority=9",
        LINKS[0].subnet().replace(".0/24", ".1{{ inventory_hostname[3:] }}")
    );
    let run = context.play().args(["-e", &link_with_priority]).succeed()?;
    context.ensure_summary_of_changes(&run, "members, all online")?;
    context.ensure_prints(context.nodes[2], "corosync-cmapctl totem.interface.0.knet_link_priority", "= 9")
}

/// Verifies that corosync.conf changed twice: once when the node left and once when it joined.
pub(super) fn rejoin(context: &StageContext<'_>) -> Result<()> {
    let (ctx, node) = (context.ctx, context.nodes[2]);
    let version = ctx.config_version(node)?;
    let run = context.play().args(QUICK_ARGS).args(["-e", &format!("pve_rejoin={node}")]).succeed()?;
    context.ensure_summary_of_changes(&run, "pve3 was removed from cluster")?;
    ctx.await_healthy(&context.nodes)?;
    ensure_eq("config_version", &(version + 2), &ctx.config_version(node)?)
}

/// Verifies that a container on the node is moved to another node and runs there.
pub(super) fn maintenance(context: &StageContext<'_>) -> Result<()> {
    let [first, second, third] = context.nodes;
    context.start_container(third)?;
    // The second ID belongs to another playbook, and the module would refuse it.
    let ignore = format!("pve_ignore_checks=tasks-running:{third},bridge-up");
    let run = context.play().args(["-e", &format!("pve_maintenance={third}"), "-e", &ignore]).succeed()?;
    context.ensure_summary_of_changes(&run, "pve3 is out of service")?;
    let status = |node| context.ctx.sh(node, "pct status 101 2>&1; true");
    ensure_contains(&(status(first)? + &status(second)?), "status: running")
}

pub(super) fn backup(context: &StageContext<'_>) -> Result<()> {
    let directory = serde_json::json!({"pve_archive_dir": context.ctx.dir()}).to_string();
    let run =
        context.play().args(["-e", disaster_recovery::ARCHIVE_PASSWORD_ARG, "-e", &directory]).succeed()?;
    context.ensure_summary_of_changes(&run, ".tar.gz.age")?;
    let archive = fs::read_to_string(disaster_recovery::latest_archive(context.ctx)?)?;
    ensure_contains(&archive, "BEGIN AGE ENCRYPTED FILE")
}

/// Restores a single file into the running cluster.
pub(super) fn restore(context: &StageContext<'_>) -> Result<()> {
    context.ctx.sh(context.nodes[0], "rm /etc/pve/datacenter.cfg")?;
    let variables = serde_json::json!({"pve_archive": disaster_recovery::latest_archive(context.ctx)?, "pve_restore_only": "datacenter.cfg"});
    let run = context
        .play()
        .args(["-e", disaster_recovery::ARCHIVE_PASSWORD_ARG, "-e", &variables.to_string()])
        .succeed()?;
    context.ensure_summary_of_changes(&run, "datacenter.cfg: restored from the archive")?;
    context.ensure_prints(
        context.nodes[1],
        "cat /etc/pve/datacenter.cfg",
        &format!("network={}", LINKS[1].subnet()),
    )
}

/// Reinstates a member that has already rejoined through `site`, but whose old key is still authorised.
pub(super) fn reinstate(context: &StageContext<'_>) -> Result<()> {
    let keys = "/etc/pve/priv/authorized_keys";
    let old_key =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPnwWTvpRCDIDyFcOq9XbuaFbX3Pt4PTWdDVYKbBk7uQ root@pve3";
    context.ctx.sh(context.nodes[0], &format!("echo {old_key} >>{keys}"))?;
    let run = context.play().args(QUICK_ARGS).args(["-e", "pve_reinstate=pve3"]).succeed()?;
    context.ensure_summary_of_changes(&run, "Changes: ")?;
    ensure_eq(
        "keys of pve3",
        &"1\n",
        &context.ctx.sh(context.nodes[1], &format!("grep -c root@pve3 {keys}"))?.as_str(),
    )
}

pub(super) fn remove(context: &StageContext<'_>) -> Result<()> {
    let third = context.nodes[2];
    let run = context.play().args(["-e", &format!("pve_remove={third}")]).succeed()?;
    context.ensure_summary_of_changes(&run, "Remove pve3 from the inventory")?;
    context.ctx.await_healthy(&context.nodes[..2])?;
    context.ensure_standalone(third)
}
