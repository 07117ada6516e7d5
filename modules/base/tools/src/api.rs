//! What a joining node asks of a member's API: is the password right, what is the cluster, who is in it, whose turn is
//! it to join. Knows the paths and the shape of the answers, not how they are transported.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail};
use formats::corosync_conf::ConfNode;
use formats::join_lock::JoinLock;
use host::https::{Purpose, Exchange, Fingerprint, HttpsError, Reply, Request, percent_encode};
use host::{Deadline, Node, Progress};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::Value;

use crate::lrm;

/// Port of pveproxy.
pub const PORT: u16 = 8006;
/// A refused login answers after 3 s, a busy pveproxy later still.
const TIMEOUT: Duration = Duration::from_secs(15);
/// For an answer of a member that has answered before.
const PATIENCE: Duration = Duration::from_secs(20);
/// A member may fail a request while another node joins it; what it fails so often is its answer.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// A member's API under its pinned certificate.
pub struct Peer<'a> {
    node: &'a Node,
    address: SocketAddr,
    pin: Fingerprint,
    ticket: SecretString,
    csrf: SecretString,
    /// The member's clock at the login, and this node's monotonic one.
    logged_in: (Duration, Duration),
}

/// The cluster as the API shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerCluster {
    /// Cluster name.
    pub name: String,
    /// Whether the member has quorum.
    pub is_quorate: bool,
    /// Config version.
    pub config_version: u64,
    /// Its nodes.
    pub nodes: Vec<ConfNode>,
    /// Names of those that are online.
    pub online: Vec<String>,
    /// Whether one of them has never been a member: its join has not ended.
    pub has_pending: bool,
    /// One that has no certificate, where the member names it.
    pub uncertified: Option<String>,
    /// Whether the member asks a quorum device.
    pub has_qdevice: bool,
    /// Whether losing quorum for a minute would fence one of them.
    pub is_ha_active: bool,
    /// Turns of nodes that join, or did.
    pub turns: Vec<JoinLock>,
    /// The member's clock, in seconds since 1970.
    pub now: u64,
}

impl PeerCluster {
    /// Whether a node of this name is in its corosync.conf.
    pub fn lists(&self, name: &str) -> bool {
        self.nodes.iter().any(|node| node.name == name)
    }
}

impl<'a> Peer<'a> {
    /// Proves root's password, or a ticket in its place (`what`), to the member and keeps the ticket it gives.
    pub fn login(
        node: &'a Node,
        address: IpAddr,
        pin: Fingerprint,
        password: &SecretString,
        what: &str,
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
        let exchange = Exchange { address, purpose: Purpose::Request { pin, request }, timeout: TIMEOUT };
        let reply = insist(
            node,
            || node.https(&exchange),
            |reply| match reply {
                Ok(reply) => has_failed(reply),
                Err(error) => matches!(error, HttpsError::Tls { .. } | HttpsError::Protocol { .. }),
            },
        );
        let reply = reply.map_err(|error| explain(error, address))?;
        let (code, reason) = reply.status.clone().unwrap_or_default();
        if code == 401 {
            bail!(
                "{address} refuses root@pam's {what} ({reason}): nothing was changed; correct the {what}, or use method \
                 brokered, which needs none and also works if root@pam is disabled"
            );
        }
        let data = data_of(&reply, "/access/ticket", address)?;
        if data.get("NeedTFA").is_some_and(|need| need != 0 && need != false) {
            bail!(
                "root@pam at {address} has a second factor, so a {what} alone can't join: use method ticket or \
                 brokered, which need no password"
            );
        }
        let ticket = data.get("ticket").and_then(Value::as_str).unwrap_or_default();
        if ticket.is_empty() || ticket.contains("!tfa!") {
            bail!(
                "root@pam at {address} got no full ticket (a second factor is asked for): use method ticket or brokered"
            );
        }
        // It becomes part of a header.
        let csrf = text(&data, "CSRFPreventionToken")
            .filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic()));
        // `PVE:root@pam:TIME::SIGNATURE`, with the time in hexadecimal (PVE/Ticket.pm, `assemble_rsa_ticket`).
        let issued = ticket.split(':').nth(2).and_then(|time| u64::from_str_radix(time, 16).ok());
        let own_time = || node.now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let logged_in = (issued.map_or_else(own_time, Duration::from_secs), node.monotonic());
        let (ticket, csrf) = (percent_encode(ticket).into(), csrf.unwrap_or_default().into());
        Ok(Self { node, address, pin, ticket, csrf, logged_in })
    }

    /// Its address.
    pub fn address(&self) -> IpAddr {
        self.address.ip()
    }

    /// Its clock, in seconds since 1970.
    pub fn now(&self) -> u64 {
        let (its, own) = self.logged_in;
        its.saturating_add(self.node.monotonic().saturating_sub(own)).as_secs()
    }

    /// The cluster the member is in; `None` when it is in none.
    pub fn cluster(&self) -> anyhow::Result<Option<PeerCluster>> {
        // It takes several requests: a join that ends between them would look like a cluster that has lost its quorum.
        let look = || {
            let status = self.get("/cluster/status")?;
            let cluster = self.cluster_with(&status)?;
            let is_whole =
                |cluster: &PeerCluster| cluster.is_quorate && cluster.online.len() == cluster.nodes.len();
            let has_changed =
                !cluster.as_ref().is_none_or(is_whole) && self.get("/cluster/status")? != status;
            anyhow::Ok((cluster, has_changed))
        };
        Ok(insist(self.node, look, |seen| matches!(seen, Ok((_, true))))?.0)
    }

    fn cluster_with(&self, status: &Value) -> anyhow::Result<Option<PeerCluster>> {
        let entries = status.as_array().cloned().unwrap_or_default();
        let is_kind = |entry: &&Value, kind: &str| entry.get("type").and_then(Value::as_str) == Some(kind);
        let Some(cluster) = entries.iter().find(|entry| is_kind(entry, "cluster")) else { return Ok(None) };
        let online: Vec<String> = entries
            .iter()
            .filter(|entry| is_kind(entry, "node") && number(entry, "online") == Some(1))
            .filter_map(|entry| text(entry, "name"))
            .collect();
        let nodes: Vec<Value> = serde_json::from_str(&self.get("/cluster/config/nodes")?.to_string())
            .context("the node list is not a list")?;
        // It reports certificates, and nothing while one is missing (PVE/API2/ClusterConfig.pm, join_info).
        let path = "/cluster/config/join";
        let refusal = match online.len() < nodes.len() {
            true => data_of(&self.read(path)?, path, self.address).err(),
            false => None,
        };
        let device = self.get("/cluster/config/qdevice")?;
        // Only a cluster of one loses quorum by an admission.
        let is_ha_active = nodes.len() == 1 && self.is_ha_active()?;
        Ok(Some(PeerCluster {
            name: text(cluster, "name").unwrap_or_default(),
            is_quorate: number(cluster, "quorate") == Some(1),
            config_version: number(cluster, "version").unwrap_or(0),
            nodes: nodes.iter().map(conf_node).collect(),
            online,
            has_pending: refusal.is_some(),
            uncertified: refusal.and_then(|refusal| uncertified(&refusal.to_string())),
            has_qdevice: device.as_object().is_some_and(|device| !device.is_empty()),
            is_ha_active,
            // Read last: a join that has changed any of the above has its turn still.
            turns: self.turns()?,
            now: self.now(),
        }))
    }

    /// The turns of nodes that join, or did.
    pub fn turns(&self) -> anyhow::Result<Vec<JoinLock>> {
        let groups = self.get("/access/groups")?;
        let turn = |group: &Value| JoinLock::parse(group["groupid"].as_str()?, group["comment"].as_str()?);
        Ok(groups.as_array().into_iter().flatten().filter_map(turn).collect())
    }

    /// Creates the group of a turn; fails where it exists.
    pub fn add_turn(&self, turn: &JoinLock) -> anyhow::Result<()> {
        let form = format!("groupid={}&comment={}", turn.group(), percent_encode(&turn.comment()));
        self.change("POST", "/access/groups", Some(form))
    }

    /// Deletes the group of a turn.
    pub fn remove_turn(&self, turn: &JoinLock) -> anyhow::Result<()> {
        self.change("DELETE", &format!("/access/groups/{}", turn.group()), None)
    }

    /// Takes a node off the cluster's list, as `pvecm delnode` does.
    pub fn remove_node(&self, name: &str) -> anyhow::Result<()> {
        self.change("DELETE", &format!("/cluster/config/nodes/{}", percent_encode(name)), None)
    }

    fn is_ha_active(&self) -> anyhow::Result<bool> {
        Ok(is_armed(self.get("/cluster/ha/status/current")?.as_array().map_or(&[], Vec::as_slice)))
    }

    fn get(&self, path: &str) -> anyhow::Result<Value> {
        let reply = insist(self.node, || self.read(path), |reply| reply.as_ref().is_ok_and(has_failed))?;
        data_of(&reply, path, self.address)
    }

    /// A member whose cluster is changing may drop a connection: what only reads is asked again.
    fn read(&self, path: &str) -> anyhow::Result<Reply> {
        let soon = Deadline::after(self.node, PATIENCE);
        let reply =
            soon.wait(self.node, "the peer to answer", PAUSE, || match self.send("GET", path, None) {
                Ok(reply) => Ok(Progress::Done(reply)),
                Err(error @ HttpsError::CertificateMismatch { .. }) => Err(explain(error, self.address)),
                Err(error) => Ok(Progress::Pending(explain(error, self.address).to_string())),
            });
        // No time-out of the join, whose error would quote corosync's log.
        reply.map_err(|error| anyhow::anyhow!("{error:#}"))
    }

    fn change(&self, method: &'static str, path: &str, form: Option<String>) -> anyhow::Result<()> {
        let reply = self.send(method, path, form).map_err(|error| explain(error, self.address))?;
        data_of(&reply, path, self.address).map(drop)
    }

    fn send(&self, method: &'static str, path: &str, form: Option<String>) -> Result<Reply, HttpsError> {
        let request = Request {
            method,
            path: format!("/api2/json{path}"),
            ticket: Some(self.ticket.clone()),
            csrf: (method != "GET").then(|| self.csrf.clone()),
            form: form.map(SecretString::from),
        };
        let ask = Purpose::Request { pin: self.pin, request };
        self.node.https(&Exchange { address: self.address, purpose: ask, timeout: TIMEOUT })
    }
}

/// Asks again, a few times, while the answer may be one of the moment.
fn insist<T>(node: &Node, mut ask: impl FnMut() -> T, may_pass: impl Fn(&T) -> bool) -> T {
    for _ in 1..TRIES {
        match ask() {
            answer if may_pass(&answer) => node.sleep(PAUSE),
            answer => return answer,
        }
    }
    ask()
}

fn has_failed(reply: &Reply) -> bool {
    reply.status.as_ref().is_some_and(|(code, _)| *code >= 500)
}

/// The node in `'/etc/pve/nodes/NODE/pve-ssl.pem' does not exist!`.
fn uncertified(refusal: &str) -> Option<String> {
    let (_, rest) = refusal.split_once("/etc/pve/nodes/")?;
    Some(rest.split_once("/pve-ssl.pem")?.0.to_owned())
}

/// The certificate that an API serves at this moment.
pub fn served_certificate(
    node: &Node,
    address: IpAddr,
    timeout: Duration,
) -> Result<Fingerprint, HttpsError> {
    let address = SocketAddr::new(address, PORT);
    node.https(&Exchange { address, purpose: Purpose::Certificate, timeout }).map(|reply| reply.certificate)
}

/// Whether a local resource manager holds its watchdog: `NODE (STATE, WATCHDOG, TIME)` in the API, before pve-ha-manager 5.1.3
/// `NODE (STATE, TIME)` (PVE/API2/HA/Status.pm).
fn is_armed(entries: &[Value]) -> bool {
    let of_kind = |kind: &'static str| entries.iter().filter(move |entry| entry["type"] == kind);
    // In maintenance it lets go when the last resource has left, which the text does not show.
    let is_busy = |node: &Value| {
        of_kind("service").any(|service| {
            service["node"] == *node && text(service, "crm_state").is_some_and(|state| lrm::is_active(&state))
        })
    };
    of_kind("lrm").any(|entry| {
        let status = text(entry, "status").unwrap_or_default();
        let says = |words: &str| status.contains(words);
        match says("(maintenance mode,") && !says("watchdog standby") {
            true => is_busy(&entry["node"]),
            false => says("watchdog active") || says("(active,") || says("(lost_agent_lock,"),
        }
    })
}

fn data_of(reply: &Reply, path: &str, address: SocketAddr) -> anyhow::Result<Value> {
    #[derive(Deserialize)]
    struct Envelope {
        #[serde(default)]
        data: Value,
    }
    let (code, reason) = reply.status.clone().unwrap_or_default();
    if code != 200 {
        bail!("{address} answers {code} {reason:?} to {path}: see its pveproxy and pvedaemon journals");
    }
    let envelope: Envelope = serde_json::from_str(&reply.body)
        .map_err(|_| anyhow::anyhow!("{address} answers {path} with something that is not JSON"))?;
    Ok(envelope.data)
}

fn explain(error: HttpsError, address: SocketAddr) -> anyhow::Error {
    let remedy = match &error {
        HttpsError::CertificateMismatch { .. } => {
            "compare with \"pvenode cert info\" on the peer and correct the fingerprint, or find out who \
             answers in its place"
        }
        HttpsError::Unreachable { .. } => {
            "check that the peer is up and that no firewall keeps TCP 8006 closed"
        }
        _ => "check that pveproxy runs on the peer and has an RSA, P-256, P-384 or Ed25519 key",
    };
    anyhow::anyhow!("the API of peer {address} can't be used: {error}; {remedy}")
}

/// The API gives numbers as text in some places and as numbers in others.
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
    let small = |key: &str| number(entry, key).and_then(|value| u32::try_from(value).ok());
    ConfNode {
        name: text(entry, "name").or_else(|| text(entry, "node")).unwrap_or_default(),
        nodeid: small("nodeid").unwrap_or(0),
        votes: small("quorum_votes").unwrap_or(1),
        links,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_watchdog_is_seen_in_what_the_api_reports_an_lrm() {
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
    fn a_node_in_maintenance_that_its_resources_have_left_holds_none() {
        let lrm = json!({"type": "lrm", "node": "pve1",
                         "status": "pve1 (maintenance mode, watchdog active, Thu Dec 17 18:55:05 2026)"});
        let elsewhere = json!({"type": "service", "node": "pve2", "crm_state": "started"});
        assert!(!is_armed(&[lrm, elsewhere]));
        // The HA manager's own watchdog does not fence.
        assert!(!is_armed(&[
            json!({"type": "fencing", "node": "pve1", "status": "armed (CRM watchdog active)"})
        ]));
    }
}
