//! Makes this node a member of a cluster, wholly or not at all: a snapshot first, then one of the methods, then
//! what makes a member complete, and the way back when any of it fails. Which nodes may join, and when, is
//! decided before (`join::check`).

mod after_crash;
mod api;
pub mod backup;
mod brokered;
pub mod check;
mod expect;
mod finish;
mod logins;
mod rollback;
mod ssh;
mod token;
mod turn;
mod watch;
mod withdraw;

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{LOCAL_CONF, LinkAddress};
use host::Node;
use host::https::Fingerprint;
use operation::RemoteRollback;
use operation::audit::Entry;
use operation::snapshot::{self, Snapshot};
use operation::{Journal, Operation, Run};
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::sshd;

use crate::credential::seal;
use crate::guests::{restart, staging};
use crate::leave::reset;
use crate::{admission, belongings, effects};
use finish::Api;
pub use finish::is_complete;
pub use ssh::{SshJoin, user_faults};
pub use token::{TokenJoin, question};

/// What is left of a join from the moment that a member is asked.
const MAY_BE_LISTED: &str = "the cluster may still list it: run this again, or remove it on a member with pve_cluster_member state=absent";

/// pmxcfs' database, with what SQLite keeps beside it.
const DATABASE: [&str; 3] = [
    "/var/lib/pve-cluster/config.db",
    "/var/lib/pve-cluster/config.db-wal",
    "/var/lib/pve-cluster/config.db-shm",
];
const COROSYNC_FILES: [&str; 2] = ["/etc/corosync", "/var/lib/corosync"];
/// What a join changes for corosync and PVE's services, outside /etc/pve (`PVE/Cluster/Setup.pm`).
const SYSTEM_FILES: [&str; 5] = [
    COROSYNC_FILES[0],
    COROSYNC_FILES[1],
    "/etc/ssh/ssh_known_hosts",
    "/etc/cron.d/vzdump",
    "/root/etc_cron_vzdump.org",
];
/// What lets root in: brought back last, when everything else is as it was.
const ACCESS_FILES: [&str; 3] = ["/etc/ssh/sshd_config", sshd::DROP_IN, "/root/.ssh"];
/// PVE moves root's keys here before it even logs in to the other side.
const PVE_KEYS: &str = "/etc/pve/priv/authorized_keys";

/// The membership that is wanted.
#[derive(Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub node: String,
    /// Its links.
    pub links: Vec<LinkAddress>,
    /// Nodes the cluster had before.
    pub nodes_before: usize,
    /// Whether the join ends only when the API serves the new certificate.
    pub wait_for_api: bool,
    /// Whether its guests come along.
    #[serde(default)]
    pub with_guests: bool,
    /// The way in.
    pub how: How,
}

/// Ways into a cluster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum How {
    /// With material that a member sealed to this node's key.
    Brokered {
        /// The sealed text.
        material: String,
    },
    /// With a token, which a member takes over ssh.
    Token(TokenJoin),
    /// Over ssh.
    Ssh(SshJoin),
    /// With root's password or a ticket, proved before, over a member's API.
    Api {
        /// Which of them.
        secret: ApiSecret,
        /// The member.
        peer: IpAddr,
        /// Its certificate.
        fingerprint: Fingerprint,
        /// Id of the credential that the password or ticket came as.
        credential: Option<String>,
        /// Root's password there, or a ticket in its place.
        #[serde(serialize_with = "expose")]
        password: SecretString,
        /// Node id; the lowest free one when none is given.
        nodeid: Option<u32>,
        /// Votes; 1 when none are given.
        votes: Option<u32>,
    },
    /// It is a member already, and what makes a member complete is missing.
    Finish,
}

/// What proves root to a member's API.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum ApiSecret {
    /// Root's password.
    Password,
    /// A ticket.
    Ticket,
    /// Root's password, typed at a terminal where it is asked for.
    Dialogue,
}

impl How {
    /// What a join over the API has beside its password or ticket, and that.
    fn api(&self) -> Option<(api::Options, &SecretString)> {
        let Self::Api { secret, peer, fingerprint, ref password, nodeid, votes, .. } = *self else {
            return None;
        };
        Some((api::Options { secret, peer, fingerprint, nodeid, votes }, password))
    }
}

impl Request {
    /// Name of the credential, for the records.
    pub fn credential(&self) -> Option<String> {
        match &self.how {
            How::Token(how) => crate::credential::token::Token::parse(&how.token).ok().map(|token| token.id),
            How::Ssh(how) => how.credential(),
            How::Api { credential, .. } => credential.clone(),
            _ => None,
        }
    }

    /// The method's word.
    pub fn method(&self) -> &'static str {
        match self.how {
            How::Brokered { .. } => "brokered",
            How::Token(_) => "token",
            How::Ssh(_) => "ssh",
            How::Api { secret: ApiSecret::Password, .. } => "api",
            How::Api { secret: ApiSecret::Ticket, .. } => "ticket",
            How::Api { secret: ApiSecret::Dialogue, .. } => "expect",
            How::Finish => "finish",
        }
    }
}

/// What a join of a node into a cluster is called.
pub fn target(node: &str, cluster_name: &str) -> String {
    format!("{node} into {cluster_name:?}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "join";
    const MAY_WAIT: bool = true;

    /// What the operation is about: the same for every method, since it is the same join.
    fn target(&self) -> String {
        target(&self.node, &self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        let entry = Entry::about(&self.cluster_name, vec![self.node.clone()]);
        Entry { method: Some(self.method().to_owned()), credential: self.credential(), ..entry }
    }

    fn stop_conflicting(node: &Node) -> anyhow::Result<()> {
        preparation::link_probe::unit::release_ports(node)
    }

    fn remote_rollback(&self) -> Option<RemoteRollback> {
        let withdrawal = withdraw::Withdrawal::of(self)?;
        Some(Box::new(move |run| withdrawal.run(run)))
    }

    fn ensure_recoverable(node: &Node, journal: &Journal, kind: &str, target: &str) -> anyhow::Result<()> {
        let cluster = journal.marks.get("cluster_name").map(String::as_str).unwrap_or_default();
        let is_to_leave =
            kind == reset::Request::KIND && target == reset::target(&tools::names::own_name(node)?, cluster);
        after_crash::may_settle(node, journal, is_to_leave)
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        if matches!(self.how, How::Brokered { .. }) {
            run.set_remote_leftovers(Some(withdraw::IS_LISTED));
        }
        run.mark("nodes_before", &self.nodes_before.to_string())?;
        run.mark("cluster_name", &self.cluster_name)?;
        if self.with_guests {
            run.mark("with_guests", "yes")?;
        }
        let api = if self.wait_for_api { Api::Awaited } else { Api::Begun };
        if !matches!(self.how, How::Finish) {
            run.step("take a snapshot", |run| {
                let id = run.id().to_owned();
                // Known before it is there, so that it goes whenever this is cut off.
                run.mark("snapshot", &id)?;
                // Of a node that has been reset since.
                staging::discard(run.node)?;
                let mut snapshot = Snapshot::begin(run.node, &id)?;
                snapshot.take(&ACCESS_FILES)?;
                snapshot.take(&SYSTEM_FILES)?;
                snapshot.take(&[PVE_KEYS])?;
                snapshot.take(&belongings::own_files(&self.node).each_ref().map(String::as_str))?;
                Ok(((), "corosync's, sshd's and root's files".to_owned()))
            })?;
            run.step("keep root's keys on this node", |run| {
                run.mark("access", "kept")?;
                Ok(((), sshd::keep_own_keys(run.node)?))
            })?;
        }
        match &self.how {
            How::Brokered { material } => brokered::run(run, &self, material, api)?,
            How::Token(how) => token::run(run, &self, how, api)?,
            How::Ssh(how) => ssh::run(run, &self, how, api)?,
            how @ How::Api { .. } => {
                let (options, password) = how.api().context("the join is not over the API")?;
                api::run(run, &self, &options, password, api)?;
            }
            How::Finish => {
                finish::wait_for_membership(run, &self.cluster_name, &self.node)?;
                finish::complete(run, &self.node, api)?;
            }
        }
        conclude(run, &self.cluster_name, &self.node)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        after_crash::finish(run)
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let is_undone = rollback::undo(run)?;
        restart::after_reboot(run);
        Ok(is_undone)
    }
}

/// Looks once more, and clears away what only the join needed.
fn conclude(run: &mut Run<'_>, cluster_name: &str, name: &str) -> anyhow::Result<Value> {
    // PVE writes the shared keys again for each node that joins, and may have brought back what was taken out.
    logins::let_in(run)?;
    logins::report_commands(run)?;
    effects::keep_root_login(run)?;
    if let Err(error) = admission::join_lock::release(run.node, name, run.deadline) {
        run.warn(format!("other nodes may wait until this node's turn is obsolete: {error:#}"));
    }
    let result = run.step("look from this side", |run| {
        let view = observe::wait_until_quorate(run.node, cluster_name, &[], run.deadline)?;
        ensure!(
            view.members.iter().any(|member| member == name),
            "pmxcfs shows {} online and not this node",
            view.members.join(", ")
        );
        let fingerprint = observe::own_certificate(run.node)?;
        let detail = format!("{} online, config version {}", view.members.join(", "), view.config_version);
        let result = json!({
            "node": name,
            "cluster": view.cluster,
            "config_version": view.config_version,
            "members": view.members,
            "fingerprint": fingerprint,
        });
        Ok((result, detail))
    })?;
    // The key has served its one join, and the snapshot holds keys of a node that is no more.
    seal::remove_keys(run.node)?;
    ssh::forget(run.node)?;
    ssh::forget_files(run.node)?;
    snapshot::discard(run.node, run.id())?;
    // The node is a member either way, and the check `sdn-loaded` repeats the warning.
    if let Err(error) = tools::sdn::load(run.node) {
        run.warn(format!("{error:#}"));
    }
    // Last, so that the guests start on a complete node.
    restart::after_reboot(run);
    Ok(result)
}

/// A node that has waited for its turn may have got guests since it was checked.
fn ensure_no_guests(node: &Node, name: &str) -> anyhow::Result<()> {
    let guests = observe::guests(node, name)?;
    ensure!(
        guests.is_empty(),
        "this node has guests by now ({guests:?}): move them away, or back them up and remove them"
    );
    Ok(())
}

/// The address of a peer that is given as an address or a name.
pub fn peer_address(node: &Node, peer: &str) -> anyhow::Result<IpAddr> {
    if let Ok(address) = peer.parse() {
        return Ok(address);
    }
    let addresses = tools::names::resolve(node, peer, Duration::from_secs(10))?;
    let address = addresses.iter().find_map(|text| text.parse().ok());
    address.with_context(|| {
        format!("peer {peer:?} does not resolve: give its address, or put it into /etc/hosts")
    })
}

/// What this node shows after a join that failed, so that a member may take it off its list.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct StoppedProof {
    /// Node name.
    pub node: String,
    /// corosync does not run.
    pub is_corosync_stopped: bool,
    /// Neither corosync.conf nor authkey are there.
    pub is_configuration_gone: bool,
}

/// Looks whether corosync of this node is stopped and has nothing to start with.
pub fn stopped_proof(node: &Node, name: &str) -> anyhow::Result<StoppedProof> {
    let status = tools::quorumtool::query(node, Duration::from_secs(10))?;
    let files = [LOCAL_CONF, formats::corosync_conf::AUTHKEY];
    Ok(StoppedProof {
        node: name.to_owned(),
        is_corosync_stopped: status.is_none(),
        is_configuration_gone: !files.iter().any(|path| node.exists(path)),
    })
}

/// Number of nodes that the cluster had before the join that has just failed here, by its journal.
pub fn nodes_before(node: &Node, name: &str) -> Option<usize> {
    let last = Journal::all(node).ok()?.pop()?;
    let is_it = last.kind == Request::KIND && last.target.starts_with(&format!("{name} into "));
    last.marks.get("nodes_before").filter(|_| is_it)?.parse().ok().filter(|count| *count > 0)
}

/// Into the file that only root reads and that the unit removes at once, and nowhere else.
fn expose<S: serde::Serializer>(secret: &SecretString, serializer: S) -> Result<S::Ok, S::Error> {
    use secrecy::ExposeSecret;
    serializer.serialize_str(secret.expose_secret())
}

#[cfg(test)]
mod tests;
