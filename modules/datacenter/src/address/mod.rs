//! One address for the cluster's API, which keepalived adds to a member that has quorum and whose API answers. Every node's API serves
//! the whole cluster. Nothing here changes a node's own addresses or routes.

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

/// The program's word for whether this node may have the address.
pub const ALIVE: &str = "__api-alive";
/// The one for renewing the certificate.
pub const RENEW: &str = "__api-certificate";
const SERVICE: &str = "sddc-pve-api-address";
const RENEWAL: &str = "sddc-pve-api-certificate";
const LIMIT: Duration = Duration::from_secs(30);
/// For one look at an API.
const LOOK: Duration = Duration::from_secs(3);
/// Nodes that start at the same moment all take the address, until they hear each other: keepalived speaks once a second.
const STEADY: Duration = Duration::from_secs(5);

/// Where they are.
pub fn paths() -> [String; 4] {
    let unit = |name: &str, kind: &str| format!("/etc/systemd/system/{name}.{kind}");
    [unit(SERVICE, "service"), unit(RENEWAL, "service"), unit(RENEWAL, "timer"), CONF.to_owned()]
}

/// The files of a node, each with its text.
pub fn files(cluster: &str, instance: &Instance) -> Vec<(String, String)> {
    let program = operation::program_path();
    let texts = [
        format!(
            "[Unit]\nDescription=One address for the cluster's API (sddc.pve)\nWants=network-online.target\n\
             After=network-online.target pveproxy.service\n\n[Service]\nExecStart=/usr/sbin/keepalived --dont-fork --vrrp --use-file {CONF} \
             --pid /run/{SERVICE}.pid --vrrp_pid /run/{SERVICE}-vrrp.pid\nExecStopPost=-ip -4 address flush label {}\n\
             KillMode=mixed\nRestart=always\nRestartSec=5\n\n[Install]\nWantedBy=multi-user.target\n",
            keepalived::LABEL
        ),
        format!(
            "[Unit]\nDescription=Renew the API's certificate for the cluster's address (sddc.pve)\nAfter=pve-cluster.service\n\n\
             [Service]\nType=oneshot\nExecStart={program} {RENEW} {cluster}\n"
        ),
        "[Unit]\nDescription=Keep the API's certificate for the cluster's address current (sddc.pve)\n\n[Timer]\nOnCalendar=hourly\n\n\
         [Install]\nWantedBy=timers.target\n"
            .to_owned(),
        instance.conf(&format!("{program} {ALIVE} {cluster}")),
    ];
    paths().into_iter().zip(texts).collect()
}

/// Whether this node takes part as it should.
pub fn is_set_up(node: &Node, cluster: &str, instance: &Instance) -> anyhow::Result<bool> {
    for (path, text) in files(cluster, instance) {
        if node.read(&path)? != Some(text) {
            return Ok(false);
        }
    }
    let units = services::query(node, &[SERVICE, &format!("{RENEWAL}.timer")], LIMIT)?;
    Ok(units.values().all(|unit| unit.is_active() && unit.is_enabled())
        && certificate::is_current(node, Some(instance.address))?)
}

/// Lets this node take part.
pub fn set_up(node: &Node, cluster: &str, instance: &Instance, deadline: Deadline) -> anyhow::Result<()> {
    // First, so that a run that is cut off never leaves it running with another configuration than that of its file.
    stop(node)?;
    operation::install(node)?;
    for (path, text) in files(cluster, instance) {
        node.write(&path, text.as_bytes(), FileMode::Public)?;
    }
    certificate::update(node, Some(instance.address), deadline)?;
    systemctl(node, &["daemon-reload"], LIMIT)?;
    systemctl(node, &["enable", "--now", &format!("{RENEWAL}.timer"), SERVICE], LIMIT)
}

/// Whether anything of it is on this node.
pub fn is_there(node: &Node) -> bool {
    paths().iter().any(|path| node.exists(path))
}

/// Removes all of it but the package.
pub fn remove(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    stop(node)?;
    certificate::update(node, None, deadline)?;
    for path in paths() {
        node.remove(&path)?;
    }
    systemctl(node, &["daemon-reload"], LIMIT)
}

fn stop(node: &Node) -> anyhow::Result<()> {
    // A run that was cut off may have left units that systemd has not read.
    systemctl(node, &["daemon-reload"], LIMIT)?;
    let [service, _, timer, _] = paths();
    for path in [service, timer].iter().filter(|path| node.exists(path)) {
        systemctl(node, &["disable", "--now", path.rsplit('/').next().unwrap_or_default()], LIMIT)?;
    }
    Ok(())
}

/// Fails unless this node may have the address. An API without quorum still answers, so that is asked by itself.
pub fn ensure_alive(node: &Node, cluster: &str) -> anyhow::Result<()> {
    ensure!(quorum_in(node, cluster)? == Some(true), "this node has no quorum in cluster {cluster:?}");
    ensure!(runs(node, "pvedaemon")?, "pvedaemon does not run");
    ensure!(node.exists(certificate::SERVED), "the API has no certificate for the address");
    api::served_certificate(node, names::own_address(node)?, LOOK)?;
    Ok(())
}

/// Follows Proxmox VE's renewal of the node's certificate. A node that has left the cluster shows its own again.
pub fn renew(node: &Node, cluster: &str) -> anyhow::Result<()> {
    let address = match quorum_in(node, cluster)? {
        Some(true) => keepalived::address(node)?,
        Some(false) => return Ok(()),
        None => None,
    };
    // An API that somebody has stopped stays so.
    if !runs(node, "pveproxy")? || certificate::is_current(node, address)? {
        return Ok(());
    }
    certificate::update(node, address, Deadline::after(node, LIMIT))
}

fn runs(node: &Node, unit: &str) -> anyhow::Result<bool> {
    Ok(services::query(node, &[unit], LOOK)?.values().all(|unit| unit.is_active() || unit.is_reloading()))
}

/// Whether this node has quorum; `None` where it is not in this cluster.
fn quorum_in(node: &Node, cluster: &str) -> anyhow::Result<Option<bool>> {
    let Some(members) = tools::pmxcfs::members_if_mounted(node)? else { return Ok(Some(false)) };
    let conf = observe::shared_conf(node)?;
    let is_member = conf.as_ref().and_then(|conf| conf.cluster_name()) == Some(cluster);
    Ok(is_member.then_some(members.is_quorate() == Some(true)))
}

/// The member whose API answers this node at the address. A node that has the address always gets its own answer.
fn holder(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let shown = api::served_certificate(node, IpAddr::V4(address), LOOK)?;
    let mut found = Vec::new();
    for name in node.list("/etc/pve/nodes")? {
        let pem = node.read(&format!("/etc/pve/nodes/{name}/pveproxy-ssl.pem"))?;
        if pem.map(|pem| fingerprint_of_pem(&pem)).transpose()? == Some(shown.to_string()) {
            found.push(name);
        }
    }
    ensure!(!found.is_empty(), "what answers at {address} is not the API of a member");
    // Nodes may share a certificate of the administrator's.
    Ok(found.join(" or "))
}

/// Waits until one member has answered at the address for some seconds; returns its name.
pub fn wait_for_holder(node: &Node, address: Ipv4Addr, deadline: Deadline) -> anyhow::Result<String> {
    let mut last: Option<(String, Duration)> = None;
    deadline.wait(node, &format!("a member's API at {address}"), Duration::from_secs(1), || {
        let name = match holder(node, address) {
            Ok(name) => name,
            Err(error) => {
                last = None;
                return Ok(Progress::Pending(format!("{error:#}")));
            }
        };
        let since =
            last.take().filter(|(former, _)| *former == name).map_or(node.monotonic(), |(_, since)| since);
        last = Some((name.clone(), since));
        let is_steady = node.monotonic().saturating_sub(since) >= STEADY;
        Ok(if is_steady {
            Progress::Done(name)
        } else {
            Progress::Pending(format!("it has just moved to {name}"))
        })
    })
}
