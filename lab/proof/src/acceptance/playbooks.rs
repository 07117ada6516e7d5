//! Runs each playbook at least once in every run of CI. The README's test command has the first scenario, and two labs share the
//! others. This file owns the order of the stops. A stop runs one playbook once and verifies its effect; reruns, refusals and faults
//! are long tests.

mod controller;
mod pair;
mod three;

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::play::Play;
use super::scene::{AT_ONCE, Scene, same};
use super::{Scenario, ha};
use crate::lab::Node;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "playbooks",
        what: "site.yml forms a cluster of three nodes, and check.yml finds it healthy",
        run: |scene| tour(scene, &scene.fresh(3)?, CORE),
    },
    Scenario {
        name: "playbooks-three",
        what: "the playbooks that maintain a cluster, on three nodes",
        run: |scene| tour(scene, &scene.formed(3)?, THREE_NODES),
    },
    Scenario {
        name: "playbooks-pair",
        what: "the other playbooks, on two nodes and a host outside of their cluster",
        run: |scene| tour(scene, &scene.fresh(3)?, TWO_NODES),
    },
];

/// A playbook's name, and the function that runs and judges it.
type Stop = (&'static str, fn(&Visit<'_>) -> Result<()>);

/// Each stop finds the nodes as the one before left them.
const CORE: &[Stop] = &[("site", three::site), ("check", three::check)];

/// These begin with a formed cluster.
const THREE_NODES: &[Stop] = &[
    ("report", three::report),
    ("token", three::token),
    ("audit", three::audit),
    ("access", three::access),
    ("datacenter", three::datacenter),
    ("trust", three::trust),
    ("recover", three::recover),
    ("links", three::links),
    ("rejoin", three::rejoin),
    ("maintenance", three::maintenance),
    ("backup", three::backup),
    ("restore", three::restore),
    ("reinstate", three::reinstate),
    ("remove", three::remove),
    ("cluster_admin", pair::cluster_admin),
    ("inventory", controller::inventory),
    ("scenario", controller::scenario),
    ("library", controller::library),
];

/// Here pve3 is the host outside of the cluster that some playbooks need.
const TWO_NODES: &[Stop] = &[
    ("deploy", pair::deploy),
    ("ceph", pair::ceph),
    ("upgrade", pair::upgrade),
    ("update", pair::update),
    ("monitoring", pair::monitoring),
    ("provision", pair::provision),
    ("shutdown", pair::shutdown),
    ("start", pair::start),
    ("network", pair::network),
    ("qdevice", pair::qdevice),
    // Late, since no node leaves or joins while high availability is active.
    ("ha", pair::ha),
    ("reset", pair::reset),
    ("lab", controller::lab),
];

/// What a stop works with. It can play no other playbook than its own.
struct Visit<'a> {
    scene: &'a Scene<'a>,
    playbook: &'static str,
    nodes: [Node; 3],
}

impl<'a> Visit<'a> {
    /// The playbook over all three nodes.
    fn play(&self) -> Play<'a> {
        self.scene.play(&format!("{}.yml", self.playbook), self.playbook)
    }

    /// Where the user stands, and has their home.
    fn home(&self) -> PathBuf {
        self.scene.dir().join("home")
    }

    /// A shell line succeeds on the node, and prints this.
    fn prints(&self, node: Node, line: &str, wanted: &str) -> Result<()> {
        has(&self.scene.sh(node, line)?, wanted).with_context(|| format!("{line:?} on {node}"))
    }

    /// Creates container 101 on shared storage, and starts it on the node.
    fn start_container(&self, node: Node) -> Result<()> {
        self.scene.sh(node, ha::STORAGE)?;
        let create = ha::CT.replace("/pve1/", &format!("/{node}/"));
        self.scene.sh(node, &format!("{create} && pct start 101")).map(drop)
    }

    /// The node has no corosync, and an /etc/pve that knows no other node.
    fn finds_standalone(&self, node: Node) -> Result<()> {
        let line = "ls /etc/pve/nodes; find /etc/pve /etc/corosync -maxdepth 1 -name corosync.conf; pgrep -lx corosync; true";
        same(&format!("what {node} has of a cluster"), &format!("{node}\n"), &self.scene.sh(node, line)?)
    }
}

fn tour(scene: &Scene<'_>, nodes: &[Node], stops: &[Stop]) -> Result<()> {
    for &(playbook, judge) in stops {
        let (start, visit) =
            (Instant::now(), Visit { scene, playbook, nodes: [nodes[0], nodes[1], nodes[2]] });
        fs::create_dir_all(visit.home())?;
        judge(&visit).with_context(|| format!("playbook {playbook:?}"))?;
        println!("  {playbook:14} {:3.0} s", start.elapsed().as_secs_f64());
    }
    Ok(())
}

fn has(text: &str, wanted: &str) -> Result<()> {
    ensure!(text.contains(wanted), "no {wanted:?} in:\n{text}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    /// It does nothing for a user by itself.
    const IMPORTED: &str = "nodes";

    #[test]
    fn each_playbook_is_a_stop_or_imported_by_one() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../playbooks");
        let files =
            fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let playbooks: BTreeSet<String> =
            files.filter_map(|file| file.strip_suffix(".yml").map(str::to_owned)).collect();
        let mut played: BTreeSet<String> =
            CORE.iter().chain(THREE_NODES).chain(TWO_NODES).map(|(name, _)| (*name).to_owned()).collect();
        let import = format!("import_playbook: {IMPORTED}.yml");
        if played
            .iter()
            .any(|name| fs::read_to_string(dir.join(format!("{name}.yml"))).unwrap().contains(&import))
        {
            played.insert(IMPORTED.to_owned());
        }
        let missing = Vec::from_iter(playbooks.difference(&played));
        assert!(missing.is_empty(), "no stop runs {missing:?}: add one in {}", file!());
    }
}
