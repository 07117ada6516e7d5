//! Manages the member side of a quorum device: `quorum.device` in corosync.conf, the certificate with which the member
//! authenticates to the QNetd host, and the `corosync-qdevice` daemon, which requests the vote from that host. See
//! `qnetd` for the host side.
//!
//! No journalled operation is needed. Each step is self-contained and none raises the number of votes needed for
//! quorum, so the next run completes an interrupted one.

mod database;
pub mod qnetd;
mod refusals;

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::{ConfNode, CorosyncConf, LOCAL_CONF};
use formats::facts::Service;
use formats::votequorum::votes;
use host::paths::QDEVICE_PAUSED;
use host::{Deadline, FileMode, Node, Progress};
use observe::gather;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock, NODELIST_LOCK};
use tools::quorumtool::{self, QuorumStatus};
use tools::{names, services};

pub use refusals::{REFUSALS, offline_nodes, removal_refusals, setup_refusals};

/// The TCP port of QNetd (corosync-qnetd(8)).
pub const PORT: u16 = 5403;
/// The systemd unit of the daemon that runs on each member.
pub const UNIT: &str = "corosync-qdevice";
/// The directory with a member's quorum device files. `pvecm qdevice remove` also deletes it.
pub(crate) const CONFIG_DIR: &str = "/etc/corosync/qdevice";
/// The `device` section of a paused device, which may have settings of the administrator.
pub const PAUSED_SECTION: &str = "/etc/pve/priv/sddc-pve/qdevice-paused-section";
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The desired quorum device.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The name of the cluster.
    pub cluster_name: String,
    /// The address at which members reach the QNetd host. Empty if the device is to be removed.
    pub host: String,
    /// The CA certificate of the QNetd host in PEM format, once the host is set up.
    pub ca: Option<String>,
    /// The certificate that the QNetd host issued to this member, as base64-encoded DER.
    pub certificate: Option<String>,
    /// The `device` section from before a pause. It replaces the default section if it has the same host.
    pub paused_section: Option<String>,
}

/// The state of the quorum device on a member.
pub struct Facts {
    /// The name of this node.
    pub node_name: String,
    /// The contents of /etc/pve/corosync.conf.
    pub conf: CorosyncConf,
    /// The quorum status that corosync reports.
    pub status: QuorumStatus,
    /// Whether losing quorum would fence this node.
    pub is_ha_active: bool,
    /// The state of the `corosync-qdevice` service.
    pub daemon: Service,
    /// The fingerprint of the QNetd CA that this member trusts.
    pub ca_fingerprint: Option<String>,
    /// Whether this member has a certificate for this cluster and the matching key.
    pub has_certificate: bool,
}

impl Facts {
    /// Returns whether no part of a quorum device is present on this member.
    pub fn is_absent(&self, node: &Node) -> bool {
        self.conf.qdevice_votes() == 0
            && !self.is_running()
            && !self.daemon.is_enabled()
            && !node.exists(CONFIG_DIR)
    }

    fn is_running(&self) -> bool {
        !matches!(self.daemon.active.as_str(), "inactive" | "")
    }

    /// Returns whether this member can authenticate to the QNetd host whose CA is given in the request.
    pub fn can_authenticate(&self, request: &Request) -> bool {
        let requested_ca = request.ca.as_deref().and_then(|pem| database::fingerprint(pem).ok());
        self.has_certificate && (requested_ca.is_none() || requested_ca == self.ca_fingerprint)
    }

    /// Returns whether the requested device is completely set up on this member.
    pub fn is_set_up(&self, request: &Request) -> bool {
        self.conf.qdevice_host() == Some(&request.host)
            && self.can_authenticate(request)
            && self.daemon.is_active()
            && self.daemon.is_enabled()
    }

    /// Returns corosync.conf with the request applied.
    pub fn desired_conf(&self, request: &Request) -> CorosyncConf {
        let mut conf = self.conf.clone();
        if apply_request(&mut conf, request, &[]).is_some() {
            conf.increment_version();
        }
        conf
    }
}

/// Returns whether a cluster of these nodes benefits from a quorum device (pvecm(1), "QDevice").
pub fn is_useful(nodes: &[ConfNode]) -> bool {
    nodes.len().is_multiple_of(2) && votes(nodes).is_multiple_of(2)
}

/// Records for all members that the device is only paused and must be set up again. Call this before removing any part
/// of it.
pub fn record_pause(node: &Node, host: &str, conf: &CorosyncConf) -> anyhow::Result<()> {
    node.create_private_dir("/etc/pve/priv/sddc-pve")?;
    node.write(
        PAUSED_SECTION,
        device_section(&conf.render()).unwrap_or_default().as_bytes(),
        FileMode::Private,
    )?;
    node.write(QDEVICE_PAUSED, format!("{host}\n").as_bytes(), FileMode::Private).map(drop)
}

/// Returns the `device` section of a rendered corosync.conf.
fn device_section(text: &str) -> Option<&str> {
    const END: &str = "\n  }\n";
    let section = &text[text.find("\n  device {\n")?..];
    Some(&section[..section.find(END)? + END.len()])
}

/// Returns `conf` with another `device` section.
fn with_device_section(conf: &CorosyncConf, section: &str) -> Option<CorosyncConf> {
    let text = conf.render();
    CorosyncConf::parse(&text.replacen(device_section(&text)?, section, 1)).ok()
}

/// Gathers the state of the quorum device on this member.
pub fn inspect(node: &Node, request: &Request) -> anyhow::Result<Facts> {
    let own_name = names::own_name(node)?;
    let conf = shared_conf(node, request)?;
    Ok(Facts {
        conf,
        status: quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default(),
        is_ha_active: gather::is_ha_active(node, &own_name)?,
        daemon: services::query(node, &[UNIT], TOOL_TIMEOUT)?.get(UNIT).cloned().unwrap_or_default(),
        ca_fingerprint: database::ca_fingerprint(node)?,
        has_certificate: database::has_certificate(node, &request.cluster_name)?,
        node_name: own_name,
    })
}

/// Recreates the certificate database and returns a signing request for the QNetd host, as base64-encoded DER.
///
/// The private key never leaves the database. Each member has its own key, whereas `pvecm` copies one key to all
/// members.
pub fn request_certificate(
    node: &Node,
    request: &Request,
    facts: &Facts,
    deadline: Deadline,
) -> anyhow::Result<String> {
    let ca = request
        .ca
        .as_deref()
        .context("option \"ca\" is required: pass the value that state=serving returned")?;
    // Validate the CA certificate before anything is removed.
    database::fingerprint(ca)?;
    // A running daemon would keep using the certificate that it has already loaded.
    if facts.is_running() {
        services::systemctl(node, &["stop", UNIT], deadline.remaining(node))?;
    }
    remove_dir(node)?;
    database::create(node, ca, &request.cluster_name)
}

/// Imports the certificate, adds the device, starts the daemon and waits until this member casts the device's vote. If
/// that fails and this run added the device, it is removed again. Returns the actions taken.
pub fn set_up(
    node: &Node,
    request: &Request,
    facts: &Facts,
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let mut actions = Vec::new();
    if !facts.can_authenticate(request) {
        let certificate = request.certificate.as_deref();
        let certificate = certificate
            .context("this node has no certificate for the QNetd host: request one with state=requested")?;
        database::import(node, certificate)?;
        ensure!(
            inspect(node, request)?.can_authenticate(request),
            "the certificate does not match this node's signing request: start again with state=requested"
        );
        actions.push("certificate imported".to_owned());
    }
    let added = update_conf(node, request, &[], deadline)?;
    if let Some(removed_lines) = &added {
        actions.push(format!("device at {} added to corosync.conf", request.host));
        actions.extend(removed_lines.iter().map(|line| format!("\"{line}\" removed from corosync.conf")));
    }
    let start_result = start_daemon(node, facts, deadline).and_then(|action| {
        actions.extend(action);
        wait(node, deadline, DEVICE_VOTING)
    });
    match (start_result, added) {
        (Ok(()), _) => Ok(actions),
        (Err(error), Some(removed_lines)) => {
            let rollback_deadline = Deadline::after(node, Duration::from_secs(60));
            let rollback = match remove_and_restore(node, request, &removed_lines, rollback_deadline) {
                Ok(steps) => format!("the change was rolled back: {}", steps.join(", ")),
                Err(rollback_error) => {
                    format!("the rollback also failed: {rollback_error:#}: run this module with state=absent")
                }
            };
            bail!("{error:#}; {rollback}")
        }
        (Err(error), None) => Err(error),
    }
}

/// Enables and starts the daemon. First waits for corosync to load the new configuration, because corosync must know
/// about the device before the daemon uses it.
fn start_daemon(node: &Node, facts: &Facts, deadline: Deadline) -> anyhow::Result<Option<String>> {
    wait(node, deadline, CONF_LOADED)?;
    if facts.daemon.is_active() && facts.daemon.is_enabled() {
        return Ok(None);
    }
    // After repeated failures, systemd refuses to start the unit until it is reset.
    let _ = services::systemctl(node, &["reset-failed", UNIT], TOOL_TIMEOUT);
    services::systemctl(node, &["enable", UNIT], deadline.remaining(node))?;
    // The daemon only reports readiness once it has a vote, which may never happen.
    services::systemctl(node, &["--no-block", "start", UNIT], TOOL_TIMEOUT)?;
    Ok(Some(format!("{UNIT} enabled and started")))
}

const CONF_LOADED: &str = "corosync to load the new corosync.conf";
const DEVICE_VOTING: &str =
    "the quorum device to vote (see \"corosync-quorumtool -s\" and \"journalctl -u corosync-qdevice\")";

/// Waits until the local corosync counts votes according to the cluster's corosync.conf. With `DEVICE_VOTING`, also
/// waits until this member casts the device's vote.
fn wait(node: &Node, deadline: Deadline, condition: &str) -> anyhow::Result<()> {
    deadline.wait(node, condition, POLL_INTERVAL, || {
        let conf = observe::shared_conf(node)?.unwrap_or_default();
        let local_conf =
            node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok()).unwrap_or_default();
        let status = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default();
        ensure!(
            condition == CONF_LOADED || conf.qdevice_votes() > 0,
            "another member has removed the quorum device from corosync.conf in the meantime"
        );
        let is_loaded = local_conf.config_version() == conf.config_version()
            && status.quorum.expected_votes == conf.expected_votes() + conf.qdevice_votes();
        Ok(match device_problem(&conf, &status) {
            None => Progress::Done(()),
            _ if is_loaded && condition == CONF_LOADED => Progress::Done(()),
            Some(reason) => Progress::Pending(reason),
        })
    })
}

/// Returns the problem with the quorum device that corosync reports on this member, if there is one.
pub fn device_problem(conf: &CorosyncConf, status: &QuorumStatus) -> Option<String> {
    let own_flags = status.qdevices.iter().find(|(nodeid, _)| *nodeid == status.nodeid);
    let own_flags = own_flags.map_or("NR", |(_, flags)| flags);
    let (votes, expected) = (conf.qdevice_votes(), conf.expected_votes() + conf.qdevice_votes());
    let cast_votes = status.qdevice_votes.unwrap_or(0);
    // In the partition without the device's vote, the device's row shows 0 and the flag is NV (votequorum(5),
    // corosync-quorumtool(8)).
    if !own_flags.starts_with("A,V") {
        let relation = if own_flags.starts_with('A') { "gets no vote from" } else { "is not connected to" };
        return Some(format!("this node {relation} the quorum device (pvecm status shows {own_flags})"));
    }
    if cast_votes != votes {
        return Some(format!("the quorum device provides {cast_votes} votes instead of {votes}"));
    }
    let running_expected = status.quorum.expected_votes;
    (running_expected != expected)
        .then(|| format!("corosync expects {running_expected} votes, but the nodes and the quorum device have {expected} in total"))
}

/// Stops the daemon and deletes this member's quorum device files. The last member to do so also removes the device
/// from corosync.conf.
///
/// If a daemon were still running at that point, systemd would restart it repeatedly, and corosync would keep counting
/// it as registered.
pub fn remove(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    remove_and_restore(node, request, &[], deadline)
}

/// Like [`remove`], but also puts `restored_lines` back into the `quorum { }` section.
fn remove_and_restore(
    node: &Node,
    request: &Request,
    restored_lines: &[String],
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let mut actions = Vec::new();
    let facts = inspect(node, request)?;
    if facts.is_running() || facts.daemon.is_enabled() {
        services::systemctl(node, &["disable", "--now", UNIT], deadline.remaining(node))?;
        let _ = services::systemctl(node, &["reset-failed", UNIT], TOOL_TIMEOUT);
        actions.push(format!("{UNIT} stopped and disabled"));
    }
    if node.exists(CONFIG_DIR) {
        remove_dir(node)?;
        actions.push("certificates removed".to_owned());
    }
    let status = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default();
    let is_connected_peer =
        |(nodeid, flags): &&(u32, String)| *nodeid != status.nodeid && flags.starts_with("A,");
    match status.qdevices.iter().find(is_connected_peer) {
        Some((nodeid, _)) => {
            let nodes = facts.conf.nodes();
            let peer_name = nodes.iter().find(|node| node.nodeid == *nodeid).map_or("", |node| &node.name);
            actions.push(format!("device kept in corosync.conf until {UNIT} is also stopped on {peer_name}"));
        }
        None if update_conf(node, &removal_request(request), restored_lines, deadline)?.is_some() => {
            wait(node, deadline, CONF_LOADED)?;
            actions.push("device removed from corosync.conf".to_owned());
        }
        None => {}
    }
    Ok(actions)
}

/// Returns a request to remove the device from the same cluster.
fn removal_request(request: &Request) -> Request {
    Request { cluster_name: request.cluster_name.clone(), ..Request::default() }
}

/// Calls [`apply_request`] on corosync.conf while holding this collection's lock and the Proxmox VE lock, and returns
/// its result.
fn update_conf(
    node: &Node,
    request: &Request,
    restored_lines: &[String],
    deadline: Deadline,
) -> anyhow::Result<Option<Vec<String>>> {
    let _locks = [
        ClusterLock::acquire(node, NODELIST_LOCK, deadline)?,
        ClusterLock::acquire(node, COROSYNC_CONF_LOCK, deadline)?,
    ];
    let mut conf = shared_conf(node, request)?;
    let Some(removed_lines) = apply_request(&mut conf, request, restored_lines) else { return Ok(None) };
    formation::conf_change::reload::write_next_version(node, conf, &[])?;
    Ok(Some(removed_lines))
}

/// Adds the device and removes the `quorum { }` options that would prevent corosync from starting with it. If the
/// request has no host, removes the device and puts `restored_lines` back instead.
///
/// Returns the removed lines, or `None` if there is nothing to change.
fn apply_request(
    conf: &mut CorosyncConf,
    request: &Request,
    restored_lines: &[String],
) -> Option<Vec<String>> {
    if request.host.is_empty() {
        let was_present = conf.remove_qdevice();
        conf.restore_quorum_options(restored_lines);
        return was_present.then(Vec::new);
    }
    if conf.has_qdevice() {
        return None;
    }
    conf.set_qdevice(&request.host);
    let restored = request.paused_section.as_deref().and_then(|section| with_device_section(conf, section));
    if let Some(restored) = restored.filter(|restored| restored.qdevice_host() == Some(&request.host)) {
        *conf = restored;
    }
    Some(conf.remove_incompatible_options())
}

fn shared_conf(node: &Node, request: &Request) -> anyhow::Result<CorosyncConf> {
    let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
    let name = conf.cluster_name().unwrap_or_default();
    ensure!(name == request.cluster_name, "this node is in cluster {name:?}, not {:?}", request.cluster_name);
    Ok(conf)
}

fn remove_dir(node: &Node) -> anyhow::Result<()> {
    node.remove_tree(CONFIG_DIR).map(drop).with_context(|| format!("cannot remove {CONFIG_DIR:?}"))
}

/// Parses the IP address of the QNetd host. corosync-qdevice can resolve names, but a cluster must not depend on a name
/// server.
fn qnetd_address(request: &Request) -> anyhow::Result<IpAddr> {
    request
        .host
        .parse()
        .with_context(|| format!("option \"host\" is {:?}, which is not an IP address", request.host))
}
