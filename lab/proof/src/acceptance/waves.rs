//! Waves of joins: nodes that are admitted and started together, while every node writes down all the time what
//! corosync says of its quorum.

use anyhow::{Result, ensure};

use super::scene::{Scene, same};
use crate::lab::Node;
use crate::quorum_watch::{OFTEN, proven, start};

/// Nine nodes join in three runs: two, then a wave of two that fails as a whole; the two again; four more in one wave.
pub fn nine(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.fresh(5)?;
    let (members, joiners) = (&nodes[..3], &nodes[3..]);
    for node in joiners {
        scene.sh(*node, "chmod 0644 /usr/sbin/corosync")?;
    }
    start(&scene.lab, &nodes, OFTEN)?;
    let run = scene.play("site.yml", "wave-fails").run()?;
    ensure!(!run.is_success, "two nodes joined without corosync");
    for node in joiners {
        let output = run.failed.get(&node.name()).map(|reported| reported.join("\n")).unwrap_or_default();
        ensure!(
            output.contains("did not join") && output.contains("were removed from cluster"),
            "{node} says: {output}"
        );
        scene.sh(*node, "chmod 0755 /usr/sbin/corosync")?;
    }
    scene.healthy(members)?;
    // Created, a wave admitted, another admitted, its two nodes taken off one by one.
    same("config_version after the failed wave", &5, &scene.config_version(nodes[0])?)?;

    one_wave(scene, "wave", &nodes, 6)?;

    scene.lab.up(9)?;
    let nodes = Node::first(9);
    start(&scene.lab, &nodes[5..], OFTEN)?;
    one_wave(scene, "next-wave", &nodes, 7)?;
    proven(&scene.lab, &nodes)?;
    let again = scene.site("again", &[])?;
    same("changes of the next run", &Vec::<String>::new(), &again.changed)
}

/// Both nodes of the first wave fail: the one that created the cluster goes on alone, with quorum, and the next run joins them.
pub fn first_fails(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.fresh(3)?;
    for node in &nodes[1..] {
        scene.sh(*node, "chmod 0644 /usr/sbin/corosync")?;
    }
    let run = scene.play("site.yml", "both-fail").run()?;
    ensure!(!run.is_success, "two nodes joined without corosync");
    ensure!(
        run.output.contains("is not complete: pve2, pve3 did not join."),
        "the run ends without its summary"
    );
    scene.sh(nodes[0], "touch /etc/pve/writable && rm /etc/pve/writable")?;
    let listed = scene.sh(nodes[0], "grep -c 'name: pve' /etc/pve/corosync.conf; ls /etc/pve/nodes")?;
    same("what is listed", &"1\npve1\n", &listed.as_str())?;
    for node in &nodes[1..] {
        scene.sh(*node, "chmod 0755 /usr/sbin/corosync")?;
    }
    scene.site("joined", &[])?;
    scene.healthy(&nodes)
}

/// All that are missing join in one wave.
fn one_wave(scene: &Scene<'_>, label: &str, nodes: &[Node], config_version: u64) -> Result<()> {
    let run = scene.site(label, &[])?;
    scene.healthy(nodes)?;
    same("config_version", &config_version, &scene.config_version(nodes[0])?)?;
    let admissions = run.changed.iter().filter(|line| line.ends_with("Admit the nodes to the cluster"));
    same(&format!("admissions of {label}"), &1, &admissions.count())
}
