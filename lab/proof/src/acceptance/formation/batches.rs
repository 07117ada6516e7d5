//! Tests joins in batches, in which several nodes are admitted and started together. Every node continuously records
//! the quorum state that corosync reports.

use anyhow::{Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::lab::Node;
use crate::quorum_watch::{FAST_INTERVAL, start, stop_and_verify};

/// Builds a nine-node cluster in three runs. In the first, two nodes join and then a batch of two fails completely. The
/// second run joins those two, and the third joins four more in one batch.
pub fn nine_nodes(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(5)?;
    let (members, joiners) = (&nodes[..3], &nodes[3..]);
    for node in joiners {
        ctx.sh(*node, "chmod 0644 /usr/sbin/corosync")?;
    }
    start(&ctx.lab, &nodes, FAST_INTERVAL)?;
    let run = ctx.play("site.yml", "wave-fails").run()?;
    ensure!(!run.is_success, "two nodes joined without corosync");
    for node in joiners {
        let output = run.failed.get(&node.name()).map(|messages| messages.join("\n")).unwrap_or_default();
        ensure!(
            output.contains("did not join") && output.contains("were removed from cluster"),
            "unexpected failure message for {node}: {output}"
        );
        ctx.sh(*node, "chmod 0755 /usr/sbin/corosync")?;
    }
    ctx.await_healthy(members)?;
    // The five versions are the creation, the admission of two batches, and the removal of the two failed nodes one at
    // a time.
    ensure_eq("config_version after the failed batch", &5, &ctx.config_version(nodes[0])?)?;

    join_in_one_batch(ctx, "wave", &nodes, 6)?;

    ctx.lab.up(9)?;
    let nodes = Node::first(9);
    start(&ctx.lab, &nodes[5..], FAST_INTERVAL)?;
    join_in_one_batch(ctx, "next-wave", &nodes, 7)?;
    stop_and_verify(&ctx.lab, &nodes)?;
    let next_run = ctx.site("again", &[])?;
    ensure_eq("changes in the next run", &Vec::<String>::new(), &next_run.changed)
}

/// Makes both nodes of the first batch fail. The node that created the cluster must stay quorate on its own, and the
/// next run must join them.
pub fn first_batch_fails(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    for node in &nodes[1..] {
        ctx.sh(*node, "chmod 0644 /usr/sbin/corosync")?;
    }
    let run = ctx.play("site.yml", "both-fail").run()?;
    ensure!(!run.is_success, "two nodes joined without corosync");
    ensure!(
        run.output.contains("is not complete: pve2, pve3 did not join."),
        "the run finished without its summary"
    );
    ctx.sh(nodes[0], "touch /etc/pve/writable && rm /etc/pve/writable")?;
    let output = ctx.sh(nodes[0], "grep -c 'name: pve' /etc/pve/corosync.conf; ls /etc/pve/nodes")?;
    ensure_eq("node count and node directories", &"1\npve1\n", &output.as_str())?;
    ctx.sh(nodes[0], "test ! -e /etc/pve/priv/lock/file-corosync_conf")?;
    for node in &nodes[1..] {
        ctx.sh(*node, "chmod 0755 /usr/sbin/corosync")?;
    }
    ctx.site("joined", &[])?;
    ctx.await_healthy(&nodes)
}

/// Verifies that all remaining nodes join in a single batch.
fn join_in_one_batch(
    ctx: &ScenarioContext<'_>,
    label: &str,
    nodes: &[Node],
    config_version: u64,
) -> Result<()> {
    let run = ctx.site(label, &[])?;
    ctx.await_healthy(nodes)?;
    ensure_eq("config_version", &config_version, &ctx.config_version(nodes[0])?)?;
    let admissions = run.changed.iter().filter(|line| line.ends_with("Admit the nodes to the cluster"));
    ensure_eq(&format!("admissions in run {label}"), &1, &admissions.count())
}
