//! Tests the token registry under failure: a member that was interrupted while spending a token, a member that is down,
//! and clock skew. With clock skew, sshd and the forced command must each reject the token independently.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::credentials::{
    assert_join_refused, assert_no_credentials, issue_token, join_args, links, run_task,
};
use crate::lab::Node;

const CLUSTER: &str = "sddc-cluster";
const KEYS: &str = "/etc/pve/priv/authorized_keys";

/// Runs the scenario with two members and one joining node.
pub fn survives_faults(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let (first, second, joiner) = (nodes[0], nodes[1], nodes[2]);
    let create = json!({ "cluster_name": CLUSTER, "links": links(first) });
    run_task(ctx, "create", first, "pve_cluster_create", &create)?;
    let token = issue_token(ctx, first, "second", json!({ "node": second.name() }))?;
    run_task(ctx, "join", second, "pve_cluster_join", &join_args(&token, second))?;
    ctx.await_healthy(&nodes[..2])?;

    // Simulate a kill after the directory that marks the token as spent was created, but before the file that records
    // the node was written. No node can use the token any more.
    let token = issue_token(ctx, first, "half", json!({}))?;
    ctx.sh(second, &format!("mkdir {}/spent", token_dir(&token)))?;
    assert_join_refused(ctx, "half-spent", joiner, &token, &["interrupted", "issue another"])?;
    ensure_not_in_node_list(ctx, first, joiner)?;
    let half_spent = token_id(&token).to_owned();
    let token = issue_token(ctx, first, "instead", json!({ "replaces": [half_spent] }))?;
    ensure!(
        !ctx.sh(second, "ls /etc/pve/priv/sddc-pve/tokens")?.contains(&half_spent),
        "the replaced token was not revoked"
    );

    clock_skew(ctx, second, joiner, &token)?;

    // With the other member powered off there is no quorum, and the failed attempt must not spend the token.
    ctx.lab.kill(second)?;
    ctx.wait_until(first, "corosync-quorumtool -s | grep 'Quorate:.*No'")?;
    assert_join_refused(ctx, "no-quorum", joiner, &token, &["quor"])?;
    ensure_eq(
        "contents of the token directory",
        &"token.json\n".to_owned(),
        &ctx.sh(first, &format!("ls {}", token_dir(&token)))?,
    )?;
    ctx.lab.start(second)?;
    ctx.await_healthy(&nodes[..2])?;

    // The first member listed in the token does not respond, so the next one must be used.
    ctx.sh(first, "systemctl stop ssh.socket ssh.service 2>/dev/null; ! systemctl is-active --quiet ssh")?;
    let run = ctx.task("one-answers", joiner, "pve_cluster_join", &join_args(&token, joiner), &[]);
    ctx.sh(first, "systemctl start ssh")?;
    let run = run?;
    ensure!(run.is_success, "the join did not fall back to the other member: {}", run.messages());
    ctx.await_healthy(&nodes)?;
    assert_no_credentials(ctx, &nodes)
}

/// Simulates clock skew by changing the token's expiry time, because a container's clock cannot be changed. First only
/// the forced command sees an expired token, as on a member whose clock is ahead of the one that accepted the key. Then
/// only sshd does.
fn clock_skew(ctx: &ScenarioContext<'_>, member: Node, joiner: Node, token: &str) -> Result<()> {
    let (file, id) = (format!("{}/token.json", token_dir(token)), token_id(token));
    let before = ctx.sh(member, &format!("cat {file}"))?;
    ctx.sh(member, &format!("cp {file} /root/token.json; sed -i \"s/\\\"expires\\\":[0-9]*/\\\"expires\\\":$(($(date +%s) - 600))/\" {file}"))?;
    ensure!(
        ctx.sh(member, &format!("cat {file}"))? != before,
        "the expiry time in the registry was not changed"
    );
    assert_join_refused(ctx, "ahead-command", joiner, token, &["expired", id])?;
    ctx.sh(member, &format!("tee {file} </root/token.json"))?;

    ctx.sh(member, &format!("cp {KEYS} /root/keys; sed -i \"/{id}/s/expiry-time=.[0-9]*Z/expiry-time=\\\"$(date -u -d '-10 min' +%Y%m%d%H%M%SZ)/\" {KEYS}"))?;
    ensure!(
        ctx.sh(member, &format!("diff -q {KEYS} /root/keys || echo other"))?.contains("other"),
        "the expiry time in authorized_keys was not changed"
    );
    assert_join_refused(ctx, "ahead-sshd", joiner, token, &["refuses the key"])?;
    ctx.sh(member, &format!("tee {KEYS} </root/keys")).map(drop)
}

fn ensure_not_in_node_list(ctx: &ScenarioContext<'_>, member: Node, joiner: Node) -> Result<()> {
    let conf = ctx.sh(member, "cat /etc/pve/corosync.conf")?;
    ensure!(!conf.contains(&joiner.name()), "{joiner} is in the node list: {conf}");
    Ok(())
}

fn token_id(token: &str) -> &str {
    token.split('.').nth(1).unwrap_or_default()
}

fn token_dir(token: &str) -> String {
    format!("/etc/pve/priv/sddc-pve/tokens/{}", token_id(token))
}
