//! Publishes a node's cluster metrics through its node exporter. A timer periodically runs the `pve` binary, which
//! writes a file that the exporter reads. This requires no user account, secret or additional port.

pub mod ceph;
mod metrics;
mod proxy;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::facts::{ClusterState, NodeFacts};
use ha::forecast::{self, Cluster, Obstacle, Scope};
use host::{Cmd, FileMode, Node};
use observe::gather::add_latencies;
use operation::maintenance_record;
use tools::{services, time_sync, zpool};

use crate::validate::{self, Expected};

/// The subcommand that writes the metrics file.
pub const COMMAND: &str = "__metrics";
/// The directory from which Debian's prometheus-node-exporter reads metrics files.
const TEXTFILE_DIR: &str = "/var/lib/prometheus/node-exporter";
/// The path of the metrics file.
pub const METRICS_FILE: &str = "/var/lib/prometheus/node-exporter/sddc_pve.prom";
const UNIT: &str = "sddc-pve-metrics";
const UNIT_DIR: &str = "/etc/systemd/system";
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Checks that are skipped because they query every other node or need the other members' views.
const CROSS_NODE_CHECKS: [&str; 4] = ["clocks-agree", "replicated", "views-complete", "views-agree"];

/// Inspects the node and writes the metrics file. `ignore` lists the accepted findings, separated by commas.
pub fn write(node: &Node, ignore: &str) -> anyhow::Result<()> {
    let started = node.monotonic();
    let conf = observe::shared_conf_if_mounted(node)?;
    let expected = Expected {
        cluster_name: conf.as_ref().and_then(|conf| conf.cluster_name()).unwrap_or_default().to_owned(),
        // Ceph's own exporter reports on Ceph in more detail.
        skip: validate::checks()
            .iter()
            .map(|check| check.id.to_owned())
            .filter(|id| CROSS_NODE_CHECKS.contains(&id.as_str()) || id.starts_with("ceph-"))
            .collect(),
        // Passing an empty list of views prevents a nonce from being written to /etc/pve every minute.
        views: Some(Vec::new()),
        ignore: ignore.split_terminator(',').map(str::to_owned).collect(),
        ..Expected::default()
    };
    let (storages, mut inspection) = node.join(
        || validate::test_storages(node, &expected),
        || validate::inspect(node, &expected, COMMAND_TIMEOUT),
    );
    if let Some(states) = storages {
        validate::add_storages(node, &expected, &mut inspection, states);
    }
    validate::add_replication(node, &expected, &mut inspection);
    inspection.accept_findings(&expected);
    add_latencies(node, &mut inspection.facts, COMMAND_TIMEOUT);
    let offset = time_sync::query(node, COMMAND_TIMEOUT).ok().flatten().and_then(|sync| sync.offset);
    // If the maintenance state is unavailable, all nodes count as in service. An unnecessary alert is better than a
    // missed one.
    let out_of_service =
        if inspection.facts.pmxcfs.mounted { nodes_out_of_service(node) } else { Ok(BTreeSet::new()) };
    let out_of_service = out_of_service.unwrap_or_else(|error| {
        eprintln!("{error:#}");
        BTreeSet::new()
    });
    let obstacles = own_obstacles(node, &inspection.facts).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        Vec::new()
    });
    let duration = node.monotonic().saturating_sub(started);
    let metrics = metrics::render(&inspection, &out_of_service, offset, duration, node.now())
        + &metrics::render_obstacles(&inspection.facts.node, &obstacles, &expected.ignore)
        + &metrics::render_accepted_absences(&inspection.facts, &expected.ignore)
        + &metrics::render_suspended_pools(zpool::suspended(node)?);
    node.write(METRICS_FILE, metrics.as_bytes(), FileMode::Public).map(drop)
}

/// Returns the nodes for which alerts are silenced. A new node that only waits for disks is not among them.
pub(crate) fn nodes_out_of_service(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    Ok(&maintenance_record::out_of_service(node)? - &ha::awaiting_disks::in_service(node)?)
}

/// Returns the reasons why a cluster with HA would not survive the loss of this node.
fn own_obstacles(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<Obstacle>> {
    if facts.state != ClusterState::Member || facts.ha.resources.is_empty() {
        return Ok(Vec::new());
    }
    let cluster = Cluster::read(node, facts, BTreeMap::new(), Scope::OwnNode)?;
    Ok(forecast::without_node(&cluster, &facts.node).obstacles)
}

fn unit_path(kind: &str) -> String {
    format!("{UNIT_DIR}/{UNIT}.{kind}")
}

/// Returns the type and desired content of each unit file.
fn units(program: &str, interval: u64, ignore: &[String]) -> [(&'static str, String); 2] {
    let argument = if ignore.is_empty() { String::new() } else { format!(" {}", ignore.join(",")) };
    let service = format!(
        "[Unit]\nDescription=Write the cluster's metrics (sddc.pve)\n\n[Service]\nType=oneshot\nExecStart={program} \
         {COMMAND}{argument}\n\
         Nice=10\nTimeoutStartSec=50\n"
    );
    let timer = format!(
        "[Unit]\nDescription=Write the cluster's metrics regularly (sddc.pve)\n\n[Timer]\nOnBootSec=30\n\
         OnUnitActiveSec={interval}\nAccuracySec=1\n\n[Install]\nWantedBy=timers.target\n"
    );
    [("service", service), ("timer", timer)]
}

/// Returns whether the timer is active and runs this version of the `pve` binary with the given settings.
pub fn is_set_up(node: &Node, interval: u64, ignore: &[String]) -> anyhow::Result<bool> {
    for (kind, text) in units(&operation::program_path(), interval, ignore) {
        if node.read(&unit_path(kind))?.as_deref() != Some(text.as_str()) {
            return Ok(false);
        }
    }
    let timer = services::query(node, &[&format!("{UNIT}.timer")], COMMAND_TIMEOUT)?;
    Ok(timer.values().all(|timer| timer.is_active() && timer.is_enabled())
        && node.exists(METRICS_FILE)
        && operation::is_installed(node)?)
}

/// Returns the paths of the unit files and the metrics file.
pub fn files() -> Vec<String> {
    vec![unit_path("service"), unit_path("timer"), METRICS_FILE.to_owned()]
}

/// Returns whether any of the unit files or the metrics file exists.
pub fn is_present(node: &Node) -> bool {
    files().iter().any(|path| node.exists(path))
}

/// Installs and starts the timer, and writes the metrics once.
pub fn set_up(node: &Node, interval: u64, ignore: &[String]) -> anyhow::Result<()> {
    ensure!(
        node.exists(TEXTFILE_DIR),
        "{TEXTFILE_DIR}, from which prometheus-node-exporter reads metrics, does not exist: install that Debian package"
    );
    let program = operation::install(node)?;
    for (kind, text) in units(&program, interval, ignore) {
        node.write(&unit_path(kind), text.as_bytes(), FileMode::Public)?;
    }
    services::systemctl(node, &["daemon-reload"], COMMAND_TIMEOUT)?;
    services::systemctl(node, &["enable", &format!("{UNIT}.timer")], COMMAND_TIMEOUT)?;
    // The timer may already be running with a different interval.
    services::systemctl(node, &["restart", &format!("{UNIT}.timer")], COMMAND_TIMEOUT)?;
    // The timer first fires half a minute after boot, so write the file right away.
    let output =
        node.run(&Cmd::new("systemctl", ["start", &format!("{UNIT}.service")], Duration::from_secs(60)))?;
    ensure!(
        output.is_success() && node.exists(METRICS_FILE),
        "{UNIT}.service did not write {METRICS_FILE}: {}",
        output.tail()
    );
    Ok(())
}

/// Removes the timer, the service and the metrics file.
pub fn remove(node: &Node) -> anyhow::Result<()> {
    if node.exists(&unit_path("timer")) {
        services::systemctl(node, &["disable", "--now", &format!("{UNIT}.timer")], COMMAND_TIMEOUT)?;
    }
    for kind in ["service", "timer"] {
        node.remove(&unit_path(kind))?;
    }
    services::systemctl(node, &["daemon-reload"], COMMAND_TIMEOUT)?;
    node.remove(METRICS_FILE).map(drop)
}
