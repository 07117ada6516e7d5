//! The client through which a joining node calls a member's API: it logs in, reads the cluster's state and node list,
//! and manages the join locks. This file defines the API paths and response formats; the transport is in `host`.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail};
use formats::corosync_conf::ConfNode;
use formats::join_lock::JoinLock;
use host::https::{Exchange, Fingerprint, HttpsError, Purpose, Reply, Request, percent_encode};
use host::{Deadline, Node, Progress};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::Value;

use crate::lrm;

/// The TCP port on which pveproxy listens.
pub const PORT: u16 = 8006;
/// Timeout for one request. pveproxy delays a rejected login by 3 s, and takes even longer when it is busy.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a GET request is retried after connection errors, once the login has succeeded.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of attempts per request. A member may fail a request while another node is joining the cluster, so only a
/// repeated failure is final.
const MAX_ATTEMPTS: u32 = 3;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// An authenticated session with a member's API. The member's certificate is pinned.
pub struct Peer<'a> {
    node: &'a Node,
    address: SocketAddr,
    pin: Fingerprint,
    ticket: SecretString,
    csrf: SecretString,
    /// The time of the login, on the member's clock and on this node's monotonic clock.
    login_time: (Duration, Duration),
}

/// The state of the cluster, as a member's API reports it.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerCluster {
    /// The name of the cluster.
    pub name: String,
    /// Whether the member has quorum.
    pub is_quorate: bool,
    /// The `config_version` of corosync.conf.
    pub config_version: u64,
    /// The nodes in corosync.conf.
    pub nodes: Vec<ConfNode>,
    /// The names of the nodes that are online.
    pub online: Vec<String>,
    /// Whether a configured node has never been a member, because its join has not finished.
    pub has_pending_node: bool,
    /// The name of a node that has no certificate yet, if the member reports one.
    pub node_without_certificate: Option<String>,
    /// Whether the member uses a quorum device.
    pub has_qdevice: bool,
    /// Whether HA would fence a node if quorum were lost for a minute.
    pub is_ha_active: bool,
    /// The join locks of nodes that are joining or have joined.
    pub join_locks: Vec<JoinLock>,
    /// The member's current time, in seconds since the Unix epoch.
    pub now: u64,
}

impl PeerCluster {
    /// Whether corosync.conf contains a node with this name.
    pub fn has_node(&self, name: &str) -> bool {
        self.nodes.iter().any(|node| node.name == name)
    }
}

impl<'a> Peer<'a> {
    /// Logs in to the member as root@pam and keeps the ticket that it issues. `password` is either root's password or a
    /// ticket; `credential_kind` says which, for error messages.
    pub fn login(
        node: &'a Node,
        address: IpAddr,
        pin: Fingerprint,
        password: &SecretString,
        credential_kind: &str,
    ) -> anyhow::Result<Self> {
        let address = SocketAddr::new(address, PORT);
        let encoded = zeroize::Zeroizing::new(percent_encode(password.expose_secret()));
        let form = SecretString::from(format!("username=root%40pam&password={}", encoded.as_str()));
        let request = Request {
            method: "POST",
            path: "/api2/json/access/ticket".to_owned(),
            form: Some(form),
            ..Request::default()
        };
        let exchange =
            Exchange { address, purpose: Purpose::Request { pin, request }, timeout: REQUEST_TIMEOUT };
        let reply = retry(
            node,
            || node.https(&exchange),
            |reply| match reply {
                Ok(reply) => is_server_error(reply),
                Err(error) => matches!(error, HttpsError::Tls { .. } | HttpsError::Protocol { .. }),
            },
        );
        let reply = reply.map_err(|error| with_remedy(error, address))?;
        let (code, reason) = reply.status.clone().unwrap_or_default();
        if code == 401 {
            bail!(
                "{address} rejected the {credential_kind} of root@pam ({reason}), so nothing was changed: correct the {credential_kind}, \
                 or use method=brokered, which needs no credential and works even if root@pam is disabled"
            );
        }
        let data = response_data(&reply, "/access/ticket", address)?;
        if data.get("NeedTFA").is_some_and(|flag| flag != 0 && flag != false) {
            bail!(
                "root@pam at {address} requires a second factor, so a {credential_kind} is not enough to join: use \
                 method=ticket or method=brokered, which need no password"
            );
        }
        let ticket = data.get("ticket").and_then(Value::as_str).unwrap_or_default();
        if ticket.is_empty() || ticket.contains("!tfa!") {
            bail!(
                "{address} did not issue a full ticket for root@pam, because a second factor is required: use \
                 method=ticket or method=brokered"
            );
        }
        // The token is sent in an HTTP header, so it must contain only printable characters.
        let csrf = text(&data, "CSRFPreventionToken")
            .filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic()));
        // A ticket has the form `PVE:root@pam:TIME::SIGNATURE`, with the time in hexadecimal (PVE/Ticket.pm,
        // `assemble_rsa_ticket`).
        let issued_at = ticket.split(':').nth(2).and_then(|time| u64::from_str_radix(time, 16).ok());
        let local_time = || node.now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let login_time = (issued_at.map_or_else(local_time, Duration::from_secs), node.monotonic());
        let (ticket, csrf) = (percent_encode(ticket).into(), csrf.unwrap_or_default().into());
        Ok(Self { node, address, pin, ticket, csrf, login_time })
    }

    /// The member's IP address.
    pub fn address(&self) -> IpAddr {
        self.address.ip()
    }

    /// The member's current time, in seconds since the Unix epoch, extrapolated from the login.
    pub fn now(&self) -> u64 {
        let (peer_time, monotonic_time) = self.login_time;
        peer_time.saturating_add(self.node.monotonic().saturating_sub(monotonic_time)).as_secs()
    }

    /// Reads the state of the member's cluster. Returns `None` if the peer is a standalone node.
    pub fn cluster(&self) -> anyhow::Result<Option<PeerCluster>> {
        // This takes several requests. If a join finishes between them, the cluster appears to have lost quorum, so an
        // unhealthy result is read again if the status has changed.
        let read_cluster = || {
            let status = self.get("/cluster/status")?;
            let cluster = self.cluster_from_status(&status)?;
            let is_healthy =
                |cluster: &PeerCluster| cluster.is_quorate && cluster.online.len() == cluster.nodes.len();
            let has_changed =
                !cluster.as_ref().is_none_or(is_healthy) && self.get("/cluster/status")? != status;
            anyhow::Ok((cluster, has_changed))
        };
        Ok(retry(self.node, read_cluster, |result| matches!(result, Ok((_, true))))?.0)
    }

    fn cluster_from_status(&self, status: &Value) -> anyhow::Result<Option<PeerCluster>> {
        let entries = status.as_array().cloned().unwrap_or_default();
        let is_kind = |entry: &&Value, kind: &str| entry.get("type").and_then(Value::as_str) == Some(kind);
        let Some(cluster) = entries.iter().find(|entry| is_kind(entry, "cluster")) else { return Ok(None) };
        let online: Vec<String> = entries
            .iter()
            .filter(|entry| is_kind(entry, "node") && number(entry, "online") == Some(1))
            .filter_map(|entry| text(entry, "name"))
            .collect();
        let nodes: Vec<Value> = serde_json::from_str(&self.get("/cluster/config/nodes")?.to_string())
            .context("the peer returned a node list that is not a JSON array")?;
        // This endpoint reports the nodes' certificates, and fails while one is missing (PVE/API2/ClusterConfig.pm,
        // `join_info`).
        let path = "/cluster/config/join";
        let join_info_error = if online.len() < nodes.len() {
            response_data(&self.get_reply(path)?, path, self.address).err()
        } else {
            None
        };
        let device = self.get("/cluster/config/qdevice")?;
        // Only a single-node cluster loses quorum when it admits a node.
        let is_ha_active = nodes.len() == 1 && self.is_ha_active()?;
        Ok(Some(PeerCluster {
            name: text(cluster, "name").unwrap_or_default(),
            is_quorate: number(cluster, "quorate") == Some(1),
            config_version: number(cluster, "version").unwrap_or(0),
            nodes: nodes.iter().map(conf_node).collect(),
            online,
            has_pending_node: join_info_error.is_some(),
            node_without_certificate: join_info_error
                .and_then(|error| parse_node_without_certificate(&error.to_string())),
            has_qdevice: device.as_object().is_some_and(|device| !device.is_empty()),
            is_ha_active,
            // The locks are read last, so that a join that changed any of the values above still holds its lock.
            join_locks: self.join_locks()?,
            now: self.now(),
        }))
    }

    /// Lists the join locks of nodes that are joining or have joined.
    pub fn join_locks(&self) -> anyhow::Result<Vec<JoinLock>> {
        let groups = self.get("/access/groups")?;
        let lock = |group: &Value| JoinLock::parse(group["groupid"].as_str()?, group["comment"].as_str()?);
        Ok(groups.as_array().into_iter().flatten().filter_map(lock).collect())
    }

    /// Creates the user group that represents a join lock. Fails if the group already exists.
    pub fn add_join_lock(&self, lock: &JoinLock) -> anyhow::Result<()> {
        let form = format!("groupid={}&comment={}", lock.group(), percent_encode(&lock.comment()));
        self.send_change("POST", "/access/groups", Some(form))
    }

    /// Deletes the user group that represents a join lock.
    pub fn remove_join_lock(&self, lock: &JoinLock) -> anyhow::Result<()> {
        self.send_change("DELETE", &format!("/access/groups/{}", lock.group()), None)
    }

    /// Removes a node from corosync.conf, like `pvecm delnode`.
    pub fn remove_node(&self, name: &str) -> anyhow::Result<()> {
        self.send_change("DELETE", &format!("/cluster/config/nodes/{}", percent_encode(name)), None)
    }

    fn is_ha_active(&self) -> anyhow::Result<bool> {
        Ok(is_armed(self.get("/cluster/ha/status/current")?.as_array().map_or(&[], Vec::as_slice)))
    }

    fn get(&self, path: &str) -> anyhow::Result<Value> {
        let reply =
            retry(self.node, || self.get_reply(path), |reply| reply.as_ref().is_ok_and(is_server_error))?;
        response_data(&reply, path, self.address)
    }

    /// Sends a GET request and retries it on connection errors. A member may drop connections while its cluster is
    /// changing.
    fn get_reply(&self, path: &str) -> anyhow::Result<Reply> {
        let deadline = Deadline::after(self.node, RETRY_TIMEOUT);
        let reply = deadline.wait(self.node, "the peer to respond", RETRY_INTERVAL, || {
            match self.send("GET", path, None) {
                Ok(reply) => Ok(Progress::Done(reply)),
                Err(error @ HttpsError::CertificateMismatch { .. }) => Err(with_remedy(error, self.address)),
                Err(error) => Ok(Progress::Pending(with_remedy(error, self.address).to_string())),
            }
        });
        // The error is flattened so that it is not mistaken for a timeout of the join, whose message would quote
        // corosync's log.
        reply.map_err(|error| anyhow::anyhow!("{error:#}"))
    }

    fn send_change(&self, method: &'static str, path: &str, form: Option<String>) -> anyhow::Result<()> {
        let reply = self.send(method, path, form).map_err(|error| with_remedy(error, self.address))?;
        response_data(&reply, path, self.address).map(drop)
    }

    fn send(&self, method: &'static str, path: &str, form: Option<String>) -> Result<Reply, HttpsError> {
        let request = Request {
            method,
            path: format!("/api2/json{path}"),
            ticket: Some(self.ticket.clone()),
            csrf: (method != "GET").then(|| self.csrf.clone()),
            form: form.map(SecretString::from),
        };
        let purpose = Purpose::Request { pin: self.pin, request };
        self.node.https(&Exchange { address: self.address, purpose, timeout: REQUEST_TIMEOUT })
    }
}

/// Calls `attempt` up to [`MAX_ATTEMPTS`] times, retrying while `is_transient` is true for its result.
fn retry<T>(node: &Node, mut attempt: impl FnMut() -> T, is_transient: impl Fn(&T) -> bool) -> T {
    for _ in 1..MAX_ATTEMPTS {
        match attempt() {
            result if is_transient(&result) => node.sleep(RETRY_INTERVAL),
            result => return result,
        }
    }
    attempt()
}

fn is_server_error(reply: &Reply) -> bool {
    reply.status.as_ref().is_some_and(|(code, _)| *code >= 500)
}

/// Extracts the node name from the error `'/etc/pve/nodes/NODE/pve-ssl.pem' does not exist!`.
fn parse_node_without_certificate(message: &str) -> Option<String> {
    let (_, rest) = message.split_once("/etc/pve/nodes/")?;
    Some(rest.split_once("/pve-ssl.pem")?.0.to_owned())
}

/// Returns the fingerprint of the certificate that the API at `address` currently serves.
pub fn served_certificate(
    node: &Node,
    address: IpAddr,
    timeout: Duration,
) -> Result<Fingerprint, HttpsError> {
    let address = SocketAddr::new(address, PORT);
    node.https(&Exchange { address, purpose: Purpose::Certificate, timeout }).map(|reply| reply.certificate)
}

/// Whether any local resource manager (LRM) holds its watchdog. The API reports an LRM as `NODE (STATE, WATCHDOG,
/// TIME)`, or as `NODE (STATE, TIME)` before pve-ha-manager 5.1.3 (PVE/API2/HA/Status.pm).
fn is_armed(entries: &[Value]) -> bool {
    let of_kind = |kind: &'static str| entries.iter().filter(move |entry| entry["type"] == kind);
    // In maintenance mode, an LRM releases its watchdog once the last resource has left. The status text does not show
    // this.
    let is_busy = |node: &Value| {
        of_kind("service").any(|service| {
            service["node"] == *node && text(service, "crm_state").is_some_and(|state| lrm::is_active(&state))
        })
    };
    of_kind("lrm").any(|entry| {
        let status = text(entry, "status").unwrap_or_default();
        let status_contains = |fragment: &str| status.contains(fragment);
        if status_contains("(maintenance mode,") && !status_contains("watchdog standby") {
            is_busy(&entry["node"])
        } else {
            status_contains("watchdog active")
                || status_contains("(active,")
                || status_contains("(lost_agent_lock,")
        }
    })
}

fn response_data(reply: &Reply, path: &str, address: SocketAddr) -> anyhow::Result<Value> {
    #[derive(Deserialize)]
    struct Envelope {
        #[serde(default)]
        data: Value,
    }
    let (code, reason) = reply.status.clone().unwrap_or_default();
    if code != 200 {
        bail!(
            "{address} returned {code} {reason:?} for {path}: see the pveproxy and pvedaemon journals on that node"
        );
    }
    let envelope: Envelope = serde_json::from_str(&reply.body)
        .map_err(|_| anyhow::anyhow!("{address} returned invalid JSON for {path}"))?;
    Ok(envelope.data)
}

fn with_remedy(error: HttpsError, address: SocketAddr) -> anyhow::Error {
    let remedy = match &error {
        HttpsError::CertificateMismatch { .. } => {
            "run \"pvenode cert info\" on the peer and correct the fingerprint, or find out which host is responding \
             at its address"
        }
        HttpsError::Unreachable { .. } => {
            "check that the peer is up and that no firewall blocks TCP port 8006"
        }
        _ => "check that pveproxy is running on the peer and has an RSA, P-256, P-384 or Ed25519 key",
    };
    anyhow::anyhow!("cannot use the API of peer {address}: {error}; {remedy}")
}

/// Reads a numeric field. The API encodes numbers as strings in some responses and as JSON numbers in others.
fn number(entry: &Value, key: &str) -> Option<u64> {
    match entry.get(key)? {
        Value::String(text) => text.parse().ok(),
        value => value.as_u64(),
    }
}

fn text(entry: &Value, key: &str) -> Option<String> {
    entry.get(key).and_then(Value::as_str).map(str::to_owned)
}

fn conf_node(entry: &Value) -> ConfNode {
    let links = (0..=formats::corosync_conf::MAX_LINK)
        .filter_map(|link| Some((link, text(entry, &format!("ring{link}_addr"))?)))
        .collect();
    let number_u32 = |key: &str| number(entry, key).and_then(|value| u32::try_from(value).ok());
    ConfNode {
        name: text(entry, "name").or_else(|| text(entry, "node")).unwrap_or_default(),
        nodeid: number_u32("nodeid").unwrap_or(0),
        votes: number_u32("quorum_votes").unwrap_or(1),
        links,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn held_watchdog_is_detected_from_the_lrm_status() {
        let service = json!({"type": "service", "sid": "ct:100", "node": "pve1", "crm_state": "started",
                             "status": "ct:100 (pve1, started)"});
        let cases = [
            ("pve1 (active, watchdog active, Thu Dec 17 18:55:02 2026)", true),
            ("pve1 (maintenance mode, watchdog active, Thu Dec 17 18:55:05 2026)", true),
            ("pve1 (restart mode, watchdog active, Thu Dec 17 18:55:05 2026)", true),
            ("pve1 (lost_agent_lock, watchdog standby, Thu Dec 17 18:55:05 2026)", true),
            ("pve1 (active, Thu Dec 17 18:55:02 2026)", true),
            ("pve1 (maintenance mode, Thu Dec 17 18:55:02 2026)", true),
            ("pve1 (idle, watchdog standby, Thu Dec 17 18:55:06 2026)", false),
            ("pve1 (disarm mode, watchdog released, Thu Dec 17 20:10:40 2026)", false),
            ("pve1 (old timestamp - dead?, watchdog standby, Thu Dec 17 19:04:35 2026)", false),
        ];
        for (status, is_held) in cases {
            let lrm = json!({"type": "lrm", "id": "lrm:pve1", "node": "pve1", "status": status});
            assert_eq!(is_armed(&[lrm, service.clone()]), is_held, "{status}");
        }
    }

    #[test]
    fn node_in_maintenance_without_resources_holds_no_watchdog() {
        let lrm = json!({"type": "lrm", "node": "pve1",
                         "status": "pve1 (maintenance mode, watchdog active, Thu Dec 17 18:55:05 2026)"});
        let remote_service = json!({"type": "service", "node": "pve2", "crm_state": "started"});
        assert!(!is_armed(&[lrm, remote_service]));
        // The HA manager's own watchdog does not fence the node.
        assert!(!is_armed(&[
            json!({"type": "fencing", "node": "pve1", "status": "armed (CRM watchdog active)"})
        ]));
    }
}
