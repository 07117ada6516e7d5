//! Scenarios with two concurrent controllers: both run on the same fresh nodes, both create a cluster of the same name,
//! or one joins a node while the other removes a node or resets the cluster.
//!
//! One controller wins, and the other attaches to the running operation or reports the conflict. There is never a
//! second cluster, and no member loses quorum.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::concurrent_runs::{
    ConcurrentRun, await_single_cluster, ensure_converges, inventory, run_concurrently,
};
use crate::lab::{LINKS, Node};
use crate::quorum_watch::{FAST_INTERVAL, start, stop_and_verify};

/// The scenarios with two concurrent controllers.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "concurrent",
        description: "two concurrent controllers on the same fresh nodes form one cluster, and a further run changes nothing",
        run: site_twice,
    },
    Scenario {
        name: "concurrent-creators",
        description: "two controllers each choose a different node to create the cluster, and only one cluster is created",
        run: competing_creators,
    },
    Scenario {
        name: "concurrent-changes",
        description: "quorum is never lost when a creation or a join runs twice concurrently, or when a join overlaps a \
             removal or a reset",
        run: overlapping_changes,
    },
];

const CLUSTER: &str = "sddc-cluster";
/// Start delays of the second controller, in seconds.
const OFFSETS: [f64; 2] = [0.0, 5.0];

/// Runs site.yml twice concurrently on fresh nodes.
fn site_twice(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    for offset in OFFSETS {
        let nodes = ctx.fresh(3)?;
        start(&ctx.lab, &nodes, FAST_INTERVAL)?;
        let (first_label, second_label) = (format!("first-{offset}"), format!("second-{offset}"));
        let runs = run_concurrently(
            ctx,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").delay(offset),
            ],
        )?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        await_single_cluster(ctx, &nodes)?;
        ensure_converges(ctx, &format!("{offset}"), &nodes)?;
        stop_and_verify(&ctx.lab, &nodes)?;
        let created =
            runs.iter().flat_map(|run| &run.changed).filter(|line| line.ends_with("Create the cluster"));
        ensure!(created.count() >= 1, "neither controller created the cluster");
    }
    Ok(())
}

/// Uses two inventories that list different halves of the nodes first, so that each controller chooses a different node
/// to create the cluster.
fn competing_creators(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    for offset in OFFSETS {
        let nodes = ctx.fresh(4)?;
        let rotated: Vec<Node> = nodes[2..].iter().chain(&nodes[..2]).copied().collect();
        let rotated_inventory = inventory(ctx, "rotated", &rotated)?;
        start(&ctx.lab, &nodes, FAST_INTERVAL)?;
        let (first_label, second_label) = (format!("first-{offset}"), format!("second-{offset}"));
        let runs = run_concurrently(
            ctx,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").with_inventory(rotated_inventory).delay(offset),
            ],
        )?;
        await_single_cluster(ctx, &nodes)?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        ensure_converges(ctx, &format!("{offset}"), &nodes)?;
        stop_and_verify(&ctx.lab, &nodes)?;
    }
    Ok(())
}

/// Runs the same creation twice, the same join twice, a join during a removal, and a join during a reset.
fn overlapping_changes(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    removal_respects_lock(ctx)?;
    joined_and_removed(ctx)?;
    joined_and_reset(ctx)?;
    created_twice(ctx)?;
    joined_twice(ctx)
}

/// A removal changes nothing while another controller has locked a member, and leaves none of its own locks behind.
fn removal_respects_lock(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let args = json!({ "cluster_name": CLUSTER, "state": "locked", "claim": "other", "lifetime": 3600 });
    let locked = ctx.task("lock", nodes[1], "pve_cluster_create", &args, &[])?;
    ensure!(locked.is_success, "cannot lock the node: {}", locked.messages());
    let before = ctx.baseline(&nodes)?;
    let removal = ctx.play("remove.yml", "locked").args(["-e", "pve_remove=pve3"]).run()?;
    ensure_refused(&removal, &["another controller has locked this node"])?;
    ctx.sh(nodes[0], "test ! -e /run/sddc-pve/claim")?;
    ctx.sh(nodes[1], "grep other /run/sddc-pve/claim")?;
    ctx.ensure_unchanged(&before)
}

fn created_twice(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    let links: Vec<Value> =
        LINKS.iter().map(|link| json!({ "number": link.0, "address": nodes[0].address(*link) })).collect();
    let args = json!({ "cluster_name": CLUSTER, "links": links, "audit": "best_effort" });
    let create = |label| ConcurrentRun::task(ctx, label, nodes[0], "pve_cluster_create", &args);
    let runs = run_concurrently(ctx, &[create("create-first")?, create("create-second")?])?;
    ensure!(runs.iter().any(|run| run.is_success), "neither controller created the cluster");
    ensure_eq("members", &nodes[..1].to_vec(), &await_single_cluster(ctx, &nodes)?)?;
    ensure_eq("cluster creations in the node's audit log", &1, &count_successful(ctx, nodes[0], "create")?)
}

/// Two controllers join the same node to a single-node cluster.
fn joined_twice(ctx: &ScenarioContext<'_>) -> Result<()> {
    for offset in [0.0, 4.0] {
        let nodes = ctx.fresh(2)?;
        let links: Vec<Value> = LINKS
            .iter()
            .map(|link| json!({ "number": link.0, "address": nodes[0].address(*link) }))
            .collect();
        let args = json!({ "cluster_name": CLUSTER, "links": links, "audit": "best_effort" });
        let label = format!("create-{offset}");
        let created = ctx.task(&label, nodes[0], "pve_cluster_create", &args, &[])?;
        ensure!(created.is_success, "cannot create the cluster: {}", created.messages());
        let (first_label, second_label) = (format!("join-first-{offset}"), format!("join-second-{offset}"));
        let runs = run_concurrently(
            ctx,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").delay(offset),
            ],
        )?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        await_single_cluster(ctx, &nodes)?;
        ensure_converges(ctx, &format!("join-{offset}"), &nodes)?;
        ensure_eq("joins in the node's audit log", &1, &count_successful(ctx, nodes[1], "join")?)?;
    }
    Ok(())
}

/// pve4 joins while pve3 is being removed. Both start orders are tested.
fn joined_and_removed(ctx: &ScenarioContext<'_>) -> Result<()> {
    for (join_delay, removal_delay) in [(0.0, 3.0), (4.0, 0.0)] {
        let nodes = ctx.fresh(4)?;
        let three_node_inventory = inventory(ctx, "three", &nodes[..3])?;
        let play = ctx.play("site.yml", "form").inventory(three_node_inventory).args(QUICK_ARGS);
        play.succeed()?;
        start(&ctx.lab, &nodes, FAST_INTERVAL)?;
        let label = format!("{join_delay}-{removal_delay}");
        let (first_label, second_label) = (format!("join-{label}"), format!("remove-{label}"));
        run_concurrently(
            ctx,
            &[
                ConcurrentRun::new(&first_label, "site.yml").delay(join_delay),
                ConcurrentRun::new(&second_label, "remove.yml").var("pve_remove=pve3").delay(removal_delay),
            ],
        )?;
        await_single_cluster(ctx, &nodes)?;
        stop_and_verify(&ctx.lab, &nodes[..2])?;
        ensure_converges(ctx, &format!("removed-{label}"), &nodes)?;
    }
    Ok(())
}

/// pve4 joins while the cluster is being reset.
fn joined_and_reset(ctx: &ScenarioContext<'_>) -> Result<()> {
    for (join_delay, reset_delay) in [(0.0, 4.0), (2.0, 0.0)] {
        let nodes = ctx.fresh(4)?;
        let three_node_inventory = inventory(ctx, "three", &nodes[..3])?;
        ctx.play("site.yml", "form").inventory(three_node_inventory).args(QUICK_ARGS).succeed()?;
        let label = format!("{join_delay}-{reset_delay}");
        let (first_label, second_label) = (format!("join-{label}"), format!("reset-{label}"));
        run_concurrently(
            ctx,
            &[
                ConcurrentRun::new(&first_label, "site.yml").delay(join_delay),
                ConcurrentRun::new(&second_label, "reset.yml")
                    .var("pve_reset_confirm=sddc-cluster")
                    .delay(reset_delay),
            ],
        )?;
        await_single_cluster(ctx, &nodes)?;
        ensure_converges(ctx, &format!("reset-{label}"), &nodes)?;
    }
    Ok(())
}

/// Counts the successful operations of the given kind in the node's audit log.
fn count_successful(ctx: &ScenarioContext<'_>, node: Node, operation: &str) -> Result<usize> {
    let audit_log = ctx.sh(node, "cat /var/log/pve-cluster-audit.jsonl")?;
    let field = format!("\"operation\":\"{operation}\"");
    Ok(audit_log.lines().filter(|line| line.contains(&field) && line.contains("\"succeeded\"")).count())
}
