//! Scenarios with two concurrent controllers: both run on the same fresh nodes, both create a cluster of the same name,
//! or one joins a node while the other removes a node or resets the cluster.
//!
//! One controller wins, and the other attaches or reports the conflict. There is never a second cluster, and no member
//! loses quorum.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::concurrent_runs::{
    ConcurrentRun, await_single_cluster, ensure_converges, inventory, run_concurrently,
};
use super::scene::{QUICK_ARGS, Scene, ensure_eq};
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
fn site_twice(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    for offset in OFFSETS {
        let nodes = scene.fresh(3)?;
        start(&scene.lab, &nodes, FAST_INTERVAL)?;
        let (first_label, second_label) = (format!("first-{offset}"), format!("second-{offset}"));
        let runs = run_concurrently(
            scene,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").delay(offset),
            ],
        )?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        await_single_cluster(scene, &nodes)?;
        ensure_converges(scene, &format!("{offset}"), &nodes)?;
        stop_and_verify(&scene.lab, &nodes)?;
        let created =
            runs.iter().flat_map(|run| &run.changed).filter(|line| line.ends_with("Create the cluster"));
        ensure!(created.count() >= 1, "neither controller created the cluster");
    }
    Ok(())
}

/// Uses two inventories that list different halves of the nodes first, so that each controller chooses a different node
/// to create the cluster.
fn competing_creators(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    for offset in OFFSETS {
        let nodes = scene.fresh(4)?;
        let rotated: Vec<Node> = nodes[2..].iter().chain(&nodes[..2]).copied().collect();
        let rotated_inventory = inventory(scene, "rotated", &rotated)?;
        start(&scene.lab, &nodes, FAST_INTERVAL)?;
        let (first_label, second_label) = (format!("first-{offset}"), format!("second-{offset}"));
        let runs = run_concurrently(
            scene,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").with_inventory(rotated_inventory).delay(offset),
            ],
        )?;
        await_single_cluster(scene, &nodes)?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        ensure_converges(scene, &format!("{offset}"), &nodes)?;
        stop_and_verify(&scene.lab, &nodes)?;
    }
    Ok(())
}

/// Runs the same creation twice, the same join twice, a join during a removal, and a join during a reset.
fn overlapping_changes(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    created_twice(scene)?;
    joined_twice(scene)?;
    joined_and_removed(scene)?;
    joined_and_reset(scene)
}

fn created_twice(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.fresh(2)?;
    let links: Vec<Value> =
        LINKS.iter().map(|link| json!({ "number": link.0, "address": nodes[0].address(*link) })).collect();
    let args = json!({ "cluster_name": CLUSTER, "links": links, "audit": "best_effort" });
    let create = |label| ConcurrentRun::task(scene, label, nodes[0], "pve_cluster_create", &args);
    let runs = run_concurrently(scene, &[create("create-first")?, create("create-second")?])?;
    ensure!(runs.iter().any(|run| run.is_success), "neither controller created the cluster");
    ensure_eq("members", &nodes[..1].to_vec(), &await_single_cluster(scene, &nodes)?)?;
    ensure_eq("cluster creations in the node's audit log", &1, &count_successful(scene, nodes[0], "create")?)
}

/// Two controllers join the same node to a single-node cluster.
fn joined_twice(scene: &Scene<'_>) -> Result<()> {
    for offset in [0.0, 4.0] {
        let nodes = scene.fresh(2)?;
        let links: Vec<Value> = LINKS
            .iter()
            .map(|link| json!({ "number": link.0, "address": nodes[0].address(*link) }))
            .collect();
        let args = json!({ "cluster_name": CLUSTER, "links": links, "audit": "best_effort" });
        let label = format!("create-{offset}");
        let created = scene.task(&label, nodes[0], "pve_cluster_create", &args, &[])?;
        ensure!(created.is_success, "cannot create the cluster: {}", created.messages());
        let (first_label, second_label) = (format!("join-first-{offset}"), format!("join-second-{offset}"));
        let runs = run_concurrently(
            scene,
            &[
                ConcurrentRun::new(&first_label, "site.yml"),
                ConcurrentRun::new(&second_label, "site.yml").delay(offset),
            ],
        )?;
        ensure!(runs.iter().any(|run| run.is_success), "neither controller succeeded");
        await_single_cluster(scene, &nodes)?;
        ensure_converges(scene, &format!("join-{offset}"), &nodes)?;
        ensure_eq("joins in the node's audit log", &1, &count_successful(scene, nodes[1], "join")?)?;
    }
    Ok(())
}

/// pve4 joins while pve3 is being removed. Each operation starts slightly ahead of the other once.
fn joined_and_removed(scene: &Scene<'_>) -> Result<()> {
    for (join_delay, removal_delay) in [(0.0, 3.0), (4.0, 0.0)] {
        let nodes = scene.fresh(4)?;
        let three_node_inventory = inventory(scene, "three", &nodes[..3])?;
        let play = scene.play("site.yml", "form").inventory(three_node_inventory).args(QUICK_ARGS);
        play.succeed()?;
        start(&scene.lab, &nodes, FAST_INTERVAL)?;
        let label = format!("{join_delay}-{removal_delay}");
        let (first_label, second_label) = (format!("join-{label}"), format!("remove-{label}"));
        run_concurrently(
            scene,
            &[
                ConcurrentRun::new(&first_label, "site.yml").delay(join_delay),
                ConcurrentRun::new(&second_label, "remove.yml").var("pve_remove=pve3").delay(removal_delay),
            ],
        )?;
        await_single_cluster(scene, &nodes)?;
        stop_and_verify(&scene.lab, &nodes[..2])?;
        ensure_converges(scene, &format!("removed-{label}"), &nodes)?;
    }
    Ok(())
}

/// pve4 joins while the cluster is being reset.
fn joined_and_reset(scene: &Scene<'_>) -> Result<()> {
    for (join_delay, reset_delay) in [(0.0, 4.0), (2.0, 0.0)] {
        let nodes = scene.fresh(4)?;
        let three_node_inventory = inventory(scene, "three", &nodes[..3])?;
        scene.play("site.yml", "form").inventory(three_node_inventory).args(QUICK_ARGS).succeed()?;
        let label = format!("{join_delay}-{reset_delay}");
        let (first_label, second_label) = (format!("join-{label}"), format!("reset-{label}"));
        run_concurrently(
            scene,
            &[
                ConcurrentRun::new(&first_label, "site.yml").delay(join_delay),
                ConcurrentRun::new(&second_label, "reset.yml")
                    .var("pve_reset_confirm=sddc-cluster")
                    .delay(reset_delay),
            ],
        )?;
        await_single_cluster(scene, &nodes)?;
        ensure_converges(scene, &format!("reset-{label}"), &nodes)?;
    }
    Ok(())
}

/// Counts the successful operations of the given kind in the node's audit log.
fn count_successful(scene: &Scene<'_>, node: Node, operation: &str) -> Result<usize> {
    let audit_log = scene.sh(node, "cat /var/log/pve-cluster-audit.jsonl")?;
    let field = format!("\"operation\":\"{operation}\"");
    Ok(audit_log.lines().filter(|line| line.contains(&field) && line.contains("\"succeeded\"")).count())
}
