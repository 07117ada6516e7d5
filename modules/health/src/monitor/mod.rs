//! Has a node report its metrics, again and again, to whoever asks its node exporter: a timer runs this program, which writes a file that the
//! exporter reads. No user, no secret, no port of its own.

pub mod ceph;
mod gate;
mod metrics;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use host::{Cmd, FileMode, Node};
use observe::gather::add_latencies;
use servicing::maintenance;
use tools::{services, time_sync};

use crate::validate::{self, Expected};

/// The program's word for writing the file.
pub const COMMAND: &str = "__metrics";
/// Where Debian's prometheus-node-exporter looks for such files.
const DIR: &str = "/var/lib/prometheus/node-exporter";
/// The file with the metrics.
pub const FILE: &str = "/var/lib/prometheus/node-exporter/sddc_pve.prom";
const UNIT: &str = "sddc-pve-metrics";
const UNIT_DIR: &str = "/etc/systemd/system";
const LIMIT: Duration = Duration::from_secs(10);
/// They ask every other node, or need what others have seen.
const OF_OTHERS: [&str; 4] = ["clocks-agree", "replicated", "views-complete", "views-agree"];

/// Looks at the node, and writes what it found.
pub fn write(node: &Node) -> anyhow::Result<()> {
    let began = node.monotonic();
    let conf = observe::shared_conf_if_mounted(node)?;
    let expected = Expected {
        cluster_name: conf.as_ref().and_then(|conf| conf.cluster_name()).unwrap_or_default().to_owned(),
        // Ceph's own exporter reports more about Ceph.
        skip: validate::checks()
            .iter()
            .map(|check| check.id.to_owned())
            .filter(|id| OF_OTHERS.contains(&id.as_str()) || id.starts_with("ceph-"))
            .collect(),
        // A nonce in /etc/pve every minute would be too much.
        views: Some(Vec::new()),
        ..Expected::default()
    };
    let mut look = validate::look(node, &expected, LIMIT);
    validate::add_replication(node, &expected, &mut look);
    add_latencies(node, &mut look.facts, LIMIT);
    let offset = time_sync::query(node, LIMIT).ok().flatten().and_then(|sync| sync.offset);
    // Without it all nodes count as in service: an alert too many, and none too few.
    let serviced =
        if look.facts.pmxcfs.mounted { maintenance::out_of_service(node) } else { Ok(BTreeSet::new()) };
    let serviced = serviced.unwrap_or_else(|error| {
        eprintln!("{error:#}");
        BTreeSet::new()
    });
    let took = node.monotonic().saturating_sub(began);
    let metrics = metrics::render(&look, &serviced, offset, took, node.now());
    node.write(FILE, metrics.as_bytes(), FileMode::Public).map(drop)
}

fn unit(kind: &str) -> String {
    format!("{UNIT_DIR}/{UNIT}.{kind}")
}

/// The units as they should be.
fn units(program: &str, interval: u64) -> [(&'static str, String); 2] {
    let service = format!(
        "[Unit]\nDescription=Write the cluster's metrics (sddc.pve)\n\n[Service]\nType=oneshot\nExecStart={program} \
         {COMMAND}\n\
         Nice=10\nTimeoutStartSec=50\n"
    );
    let timer = format!(
        "[Unit]\nDescription=Write the cluster's metrics regularly (sddc.pve)\n\n[Timer]\nOnBootSec=30\n\
         OnUnitActiveSec={interval}\nAccuracySec=1\n\n[Install]\nWantedBy=timers.target\n"
    );
    [("service", service), ("timer", timer)]
}

/// Whether the node does it, by this version of the program.
pub fn is_set_up(node: &Node, interval: u64) -> anyhow::Result<bool> {
    for (kind, text) in units(&operation::program_path(), interval) {
        if node.read(&unit(kind))?.as_deref() != Some(text.as_str()) {
            return Ok(false);
        }
    }
    let timer = services::query(node, &[&format!("{UNIT}.timer")], LIMIT)?;
    Ok(timer.values().all(|timer| timer.is_active() && timer.is_enabled()) && node.exists(FILE))
}

/// Whether anything of it is there.
pub fn is_there(node: &Node) -> bool {
    ["service", "timer"].iter().any(|kind| node.exists(&unit(kind))) || node.exists(FILE)
}

/// Has the node do it, and does it once.
pub fn set_up(node: &Node, interval: u64) -> anyhow::Result<()> {
    ensure!(
        node.exists(DIR),
        "there is no {DIR}, where prometheus-node-exporter looks for files: install that Debian package"
    );
    let program = operation::install(node)?;
    for (kind, text) in units(&program, interval) {
        node.write(&unit(kind), text.as_bytes(), FileMode::Public)?;
    }
    services::systemctl(node, &["daemon-reload"], LIMIT)?;
    services::systemctl(node, &["enable", &format!("{UNIT}.timer")], LIMIT)?;
    // It may run with another interval.
    services::systemctl(node, &["restart", &format!("{UNIT}.timer")], LIMIT)?;
    // Its first turn is half a minute after a boot.
    let ran =
        node.run(&Cmd::new("systemctl", ["start", &format!("{UNIT}.service")], Duration::from_secs(60)))?;
    ensure!(ran.is_success() && node.exists(FILE), "{UNIT}.service wrote no {FILE}: {}", ran.tail());
    Ok(())
}

/// Takes all of it away.
pub fn remove(node: &Node) -> anyhow::Result<()> {
    if node.exists(&unit("timer")) {
        services::systemctl(node, &["disable", "--now", &format!("{UNIT}.timer")], LIMIT)?;
    }
    for kind in ["service", "timer"] {
        node.remove(&unit(kind))?;
    }
    services::systemctl(node, &["daemon-reload"], LIMIT)?;
    node.remove(FILE).map(drop)
}
