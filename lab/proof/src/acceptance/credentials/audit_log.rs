//! Tests the audit log. It must remain verifiable after log rotation and reveal every alteration. If an entry cannot be
//! written, the operation must not run unless the user has allowed that.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::credentials::{assert_join_refused, issue_token, join_args, links, run_task};
use crate::lab::Node;

const CLUSTER: &str = "sddc-cluster";
const LOG: &str = "/var/log/pve-cluster-audit.jsonl";
const MAKE_READ_ONLY: &str = "touch LOG; chmod 0600 LOG; mount --bind LOG LOG; mount -o remount,bind,ro LOG";
const VERIFY: &str = "$(ls -t /usr/local/lib/sddc-pve/*/pve | head -1) audit verify 2>&1; echo status $?";

/// Tests unwritable logs on the joining node and on the member, then three rotations and several alterations.
pub fn stays_verifiable(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    let (member, joiner) = (nodes[0], nodes[1]);
    run_task(
        ctx,
        "create",
        member,
        "pve_cluster_create",
        &json!({ "cluster_name": CLUSTER, "links": links(member) }),
    )?;
    let token = issue_token(ctx, member, "token", json!({ "node": joiner.name() }))?;
    let make_read_only = MAKE_READ_ONLY.replace("LOG", LOG);
    let make_writable = format!("umount {LOG}");
    for (label, node, break_log, repair) in [
        ("read-only", joiner, make_read_only.as_str(), make_writable.as_str()),
        ("full", joiner, "mount -t tmpfs -o size=4k,mode=755 tmpfs /var/log", "umount /var/log"),
        ("member-read-only", member, &make_read_only, &make_writable),
    ] {
        ctx.sh(node, break_log)?;
        let before = ctx.baseline(&[member])?;
        let join_outcome = assert_join_refused(
            ctx,
            label,
            joiner,
            &token,
            &["audit log cannot be written", "nothing was done"],
        );
        ctx.sh(node, repair)?;
        join_outcome?;
        ctx.ensure_unchanged(&before)?;
    }
    let registry_files = ctx.sh(member, "cd /etc/pve/priv/sddc-pve/tokens && ls *")?;
    ensure_eq("registry files of the unused token", &"token.json\n".to_owned(), &registry_files)?;

    ctx.sh(joiner, &make_read_only)?;
    let mut args = join_args(&token, joiner);
    args["audit"] = json!("best_effort");
    let run = ctx.task("best-effort", joiner, "pve_cluster_join", &args, &[])?;
    ctx.sh(joiner, &make_writable)?;
    ensure!(run.is_success, "the join with best_effort failed: {}", run.messages());
    ctx.await_healthy(&nodes)?;

    // node_prepare installs the logrotate configuration.
    ctx.site("prepare", &[])?;
    for round in 0..3 {
        issue_token(ctx, member, "line", json!({}))?;
        let listing = ctx.sh(member, &format!("logrotate -f /etc/logrotate.d/sddc-pve; ls {LOG}*"))?;
        ensure!(listing.contains(".jsonl.1\n"), "round {round}: logrotate did not rotate the log: {listing}");
        issue_token(ctx, member, "line", json!({}))?;
        ensure_verdict(ctx, member, true)?;
    }
    let files = ctx.sh(member, &format!("ls {LOG}* | tr '\\n' ' '; stat -c '%a %U' {LOG}"))?;
    ensure_eq("audit log files", &format!("{LOG} {LOG}.1 {LOG}.2.gz {LOG}.3.gz 600 root\n"), &files)?;
    for (description, alteration) in [
        (
            "an operation name changed in the current file",
            format!("sed -i '1s/issue_token/revoke_token/' {LOG}"),
        ),
        (
            "an operation name changed in a rotated file",
            format!("sed -i '1s/issue_token/revoke_token/' {LOG}.1"),
        ),
        (
            "a compressed file changed",
            format!("gzip -dc {LOG}.2.gz | sed '1s/_token/_thing/' | gzip >/root/x; cat /root/x >{LOG}.2.gz"),
        ),
        ("a compressed file removed", format!("rm {LOG}.2.gz")),
        ("the last line removed", format!("sed -i '$d' {LOG}")),
    ] {
        ctx.sh(
            member,
            &format!("rm -rf /root/kept; mkdir /root/kept; cp -p {LOG}* /root/kept/; {alteration}"),
        )?;
        let outcome = ensure_verdict(ctx, member, false);
        ctx.sh(member, &format!("rm {LOG}*; cp -p /root/kept/* /var/log/"))?;
        outcome.map_err(|error| error.context(description))?;
        ensure_verdict(ctx, member, true)?;
    }
    Ok(())
}

fn ensure_verdict(ctx: &ScenarioContext<'_>, node: Node, is_intact: bool) -> Result<()> {
    let output = ctx.sh(node, VERIFY)?;
    let expected = if is_intact { "status 0" } else { "status 1" };
    ensure!(output.trim_end().ends_with(expected), "pve audit verify: expected {expected}, got {output}");
    Ok(())
}
