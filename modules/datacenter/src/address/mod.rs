//! Manages a virtual IP address for the cluster's API. keepalived assigns the address to a member that has quorum and
//! whose API responds. Any member is suitable, because each node's API serves the whole cluster. A node's own addresses
//! and routes are never changed.

pub mod certificate;
pub mod checks;
pub mod firewall;

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use anyhow::ensure;
use formats::certificate::fingerprint_of_pem;
use host::{Deadline, FileMode, Node, Progress};
use tools::keepalived::{self, CONF, Instance};
use tools::services::{self, systemctl};
use tools::{api, names};

/// The `pve` subcommand that checks whether this node is eligible to hold the address.
pub const ALIVE_COMMAND: &str = "__api-alive";
/// The `pve` subcommand that renews the certificate.
pub const RENEW_COMMAND: &str = "__api-certificate";
const SERVICE: &str = "sddc-pve-api-address";
const RENEWAL_UNIT: &str = "sddc-pve-api-certificate";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a single query, such as one request to an API.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the same node must respond at the address before it counts as the holder. Nodes that start simultaneously
/// all claim the address until they receive each other's advertisements, which keepalived sends once a second.
const STABLE_PERIOD: Duration = Duration::from_secs(5);

/// Returns the paths of the managed files: the systemd units and the keepalived configuration.
pub fn paths() -> [String; 4] {
    let unit = |name: &str, kind: &str| format!("/etc/systemd/system/{name}.{kind}");
    [unit(SERVICE, "service"), unit(RENEWAL_UNIT, "service"), unit(RENEWAL_UNIT, "timer"), CONF.to_owned()]
}

/// Returns the path and the content of each managed file.
pub fn files(cluster: &str, instance: &Instance) -> Vec<(String, String)> {
    let program = operation::program_path();
    let contents = [
        format!(
            "[Unit]\nDescription=One address for the cluster's API (sddc.pve)\nWants=network-online.target\n\
             After=network-online.target pveproxy.service\n\n[Service]\nExecStart=/usr/sbin/keepalived --dont-fork --vrrp --use-file {CONF} \
             --pid /run/{SERVICE}.pid --vrrp_pid /run/{SERVICE}-vrrp.pid\nExecStopPost=-ip -4 address flush label {}\n\
             KillMode=mixed\nRestart=always\nRestartSec=5\n\n[Install]\nWantedBy=multi-user.target\n",
            keepalived::LABEL
        ),
        format!(
            "[Unit]\nDescription=Renew the API's certificate for the cluster's address (sddc.pve)\nAfter=pve-cluster.service\n\n\
             [Service]\nType=oneshot\nExecStart={program} {RENEW_COMMAND} {cluster}\n"
        ),
        "[Unit]\nDescription=Keep the API's certificate for the cluster's address current (sddc.pve)\n\n[Timer]\nOnCalendar=hourly\n\n\
         [Install]\nWantedBy=timers.target\n"
            .to_owned(),
        instance.conf(&format!("{program} {ALIVE_COMMAND} {cluster}")),
    ];
    paths().into_iter().zip(contents).collect()
}

/// Returns whether the files, the units and the certificate on this node are in the desired state.
pub fn is_set_up(node: &Node, cluster: &str, instance: &Instance) -> anyhow::Result<bool> {
    for (path, text) in files(cluster, instance) {
        if node.read(&path)? != Some(text) {
            return Ok(false);
        }
    }
    let units = services::query(node, &[SERVICE, &format!("{RENEWAL_UNIT}.timer")], TIMEOUT)?;
    Ok(units.values().all(|unit| unit.is_active() && unit.is_enabled())
        && certificate::is_current(node, Some(instance.address))?)
}

/// Writes the files, issues the certificate, and starts keepalived and the renewal timer on this node.
pub fn set_up(node: &Node, cluster: &str, instance: &Instance, deadline: Deadline) -> anyhow::Result<()> {
    // Stop keepalived first, so that an interrupted run never leaves it running with a configuration that differs from
    // the file.
    stop(node)?;
    operation::install(node)?;
    for (path, text) in files(cluster, instance) {
        node.write(&path, text.as_bytes(), FileMode::Public)?;
    }
    certificate::update(node, Some(instance.address), deadline)?;
    systemctl(node, &["daemon-reload"], TIMEOUT)?;
    systemctl(node, &["enable", "--now", &format!("{RENEWAL_UNIT}.timer"), SERVICE], TIMEOUT)
}

/// Returns whether any of the managed files exists on this node.
pub fn is_installed(node: &Node) -> bool {
    paths().iter().any(|path| node.exists(path))
}

/// Stops the units and removes the certificate and the managed files. The keepalived package remains installed.
pub fn remove(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    stop(node)?;
    certificate::update(node, None, deadline)?;
    for path in paths() {
        node.remove(&path)?;
    }
    systemctl(node, &["daemon-reload"], TIMEOUT)
}

fn stop(node: &Node) -> anyhow::Result<()> {
    // An interrupted run may have left unit files that systemd has not loaded yet.
    systemctl(node, &["daemon-reload"], TIMEOUT)?;
    let [service, _, timer, _] = paths();
    for path in [service, timer].iter().filter(|path| node.exists(path)) {
        systemctl(node, &["disable", "--now", path.rsplit('/').next().unwrap_or_default()], TIMEOUT)?;
    }
    Ok(())
}

/// Fails unless this node is eligible to hold the address. Quorum is checked separately, because the API responds even
/// without quorum.
pub fn ensure_eligible(node: &Node, cluster: &str) -> anyhow::Result<()> {
    ensure!(quorum_in(node, cluster)? == Some(true), "this node has no quorum in cluster {cluster:?}");
    ensure!(is_running(node, "pvedaemon")?, "pvedaemon is not running");
    ensure!(
        node.exists(certificate::SERVED_CERTIFICATE),
        "the API has no certificate for the cluster address"
    );
    api::served_certificate(node, names::own_address(node)?, QUERY_TIMEOUT)?;
    Ok(())
}

/// Reissues the certificate after Proxmox VE has renewed the node's certificate. A node that has left the cluster
/// reverts to its own certificate.
pub fn renew(node: &Node, cluster: &str) -> anyhow::Result<()> {
    let address = match quorum_in(node, cluster)? {
        Some(true) => keepalived::address(node)?,
        Some(false) => return Ok(()),
        None => None,
    };
    // Do not start an API that an administrator has stopped.
    if !is_running(node, "pveproxy")? || certificate::is_current(node, address)? {
        return Ok(());
    }
    certificate::update(node, address, Deadline::after(node, TIMEOUT))
}

fn is_running(node: &Node, unit: &str) -> anyhow::Result<bool> {
    Ok(services::query(node, &[unit], QUERY_TIMEOUT)?
        .values()
        .all(|unit| unit.is_active() || unit.is_reloading()))
}

/// Returns whether this node has quorum, or `None` if it is not a member of this cluster.
fn quorum_in(node: &Node, cluster: &str) -> anyhow::Result<Option<bool>> {
    let Some(members) = tools::pmxcfs::members_if_mounted(node)? else { return Ok(Some(false)) };
    let conf = observe::shared_conf(node)?;
    let is_member = conf.as_ref().and_then(|conf| conf.cluster_name()) == Some(cluster);
    Ok(is_member.then_some(members.is_quorate() == Some(true)))
}

/// Returns the member whose API responds when this node connects to the address. A node that holds the address always
/// reaches itself.
fn holder(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let served = api::served_certificate(node, IpAddr::V4(address), QUERY_TIMEOUT)?;
    let mut matching_nodes = Vec::new();
    for name in node.list("/etc/pve/nodes")? {
        let pem = node.read(&format!("/etc/pve/nodes/{name}/pveproxy-ssl.pem"))?;
        if pem.map(|pem| fingerprint_of_pem(&pem)).transpose()? == Some(served.to_string()) {
            matching_nodes.push(name);
        }
    }
    ensure!(
        !matching_nodes.is_empty(),
        "the server that responds at {address} is not the API of a cluster member"
    );
    // Several nodes may share one custom certificate.
    Ok(matching_nodes.join(" or "))
}

/// Waits until the same member has responded at the address for several seconds, and returns its name.
pub fn wait_for_holder(node: &Node, address: Ipv4Addr, deadline: Deadline) -> anyhow::Result<String> {
    let mut last_seen: Option<(String, Duration)> = None;
    deadline.wait(node, &format!("a member's API at {address}"), Duration::from_secs(1), || {
        let name = match holder(node, address) {
            Ok(name) => name,
            Err(error) => {
                last_seen = None;
                return Ok(Progress::Pending(format!("{error:#}")));
            }
        };
        let since = last_seen
            .take()
            .filter(|(previous_name, _)| *previous_name == name)
            .map_or(node.monotonic(), |(_, since)| since);
        last_seen = Some((name.clone(), since));
        let is_stable = node.monotonic().saturating_sub(since) >= STABLE_PERIOD;
        Ok(if is_stable {
            Progress::Done(name)
        } else {
            Progress::Pending(format!("the address has just moved to {name}"))
        })
    })
}
