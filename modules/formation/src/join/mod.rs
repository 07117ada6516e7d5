//! The join operation, which makes this node a member of a cluster either completely or not at all.
//!
//! It takes a snapshot, runs one of the join methods and then completes the membership. If any step fails, it rolls
//! back. Whether and when a node may join is decided beforehand, in `join::check`.

mod after_crash;
mod api;
pub mod backup;
mod brokered;
pub mod check;
mod database;
mod expect;
mod finish;
mod lock;
mod rollback;
mod root_keys;
mod ssh;
mod token;
mod watch;
mod withdraw;

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{LOCAL_CONF, LinkAddress};
use ha::awaiting_disks;
use host::Node;
use host::https::Fingerprint;
use observe::NewMember;
use operation::RemoteRollback;
use operation::audit::Entry;
use operation::snapshot::{self, Snapshot};
use operation::{Journal, Operation, Run};
use result_docs::Documented;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use tools::sshd;

use crate::credential::seal;
use crate::guests::{local_config, restart, staging};
use crate::{admission, separation, side_effects};
use finish::ApiRestart;
pub use finish::is_complete;
pub use ssh::{SshJoin, check_user_key};
pub use token::{TokenJoin, peer_request};

/// Describes what a failed join may leave in the cluster once the admission has been requested from a member.
const LEFTOVER_ENTRY_HINT: &str = "the cluster may still list this node: run the join again, or remove the node by running pve_cluster_member \
     state=absent on a member";

const COROSYNC_FILES: [&str; 2] = ["/etc/corosync", "/var/lib/corosync"];
/// The files outside /etc/pve that a join changes for corosync and the PVE services (`PVE/Cluster/Setup.pm`).
const SYSTEM_FILES: [&str; 5] = [
    COROSYNC_FILES[0],
    COROSYNC_FILES[1],
    "/etc/ssh/ssh_known_hosts",
    "/etc/cron.d/vzdump",
    "/root/etc_cron_vzdump.org",
];
/// The files that control root's SSH access. A rollback restores them last, when everything else is back in place.
const ACCESS_FILES: [&str; 3] = ["/etc/ssh/sshd_config", sshd::DROP_IN, "/root/.ssh"];
/// PVE moves root's authorised keys to this file even before it logs in to the peer.
const PVE_KEYS: &str = "/etc/pve/priv/authorized_keys";

/// A request to join this node to a cluster.
#[derive(Debug, Deserialize, Serialize)]
pub struct Request {
    /// Name of the cluster to join.
    pub cluster_name: String,
    /// Name of this node.
    pub node: String,
    /// The corosync links of this node.
    pub links: Vec<LinkAddress>,
    /// Number of nodes in the cluster before the join.
    pub nodes_before: usize,
    /// Whether the join waits until the API serves the new certificate.
    pub wait_for_api: bool,
    /// Whether the node's guests are imported into the cluster.
    #[serde(default)]
    pub with_guests: bool,
    /// The join method and its parameters.
    #[serde(rename = "how")]
    pub method: JoinMethod,
}

/// The methods by which a node can join a cluster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinMethod {
    /// Joins with join data that a member has encrypted for this node's public key.
    Brokered {
        /// The encrypted join data.
        material: String,
    },
    /// Joins with a token, which is presented to a member over SSH.
    Token(TokenJoin),
    /// Joins over SSH, as root or as the dedicated user.
    Ssh(SshJoin),
    /// Joins through a member's API, with root's password or a ticket that has already been verified.
    Api {
        /// The kind of secret in `password`.
        secret: ApiSecret,
        /// Address of the member.
        peer: IpAddr,
        /// Pinned fingerprint of the member's certificate.
        fingerprint: Fingerprint,
        /// ID of the credential that contained the password or ticket, if any.
        credential: Option<String>,
        /// Root's password on the member, or a ticket in its place.
        #[serde(serialize_with = "expose")]
        password: SecretString,
        /// Node ID. Defaults to the lowest free ID.
        nodeid: Option<u32>,
        /// Number of votes. Defaults to 1.
        votes: Option<u32>,
    },
    /// Completes the join of a node that is already a member but still lacks its certificate, keys or guests.
    Finish,
}

/// How root authenticates to a member's API.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum ApiSecret {
    /// Root's password, passed on standard input.
    Password,
    /// A ticket, passed in place of the password.
    Ticket,
    /// Root's password, typed at the prompt on a terminal.
    #[serde(rename = "dialogue")]
    InteractivePassword,
}

impl JoinMethod {
    /// Returns the options and the password or ticket of a join through the API, or `None` for other methods.
    fn api_options(&self) -> Option<(api::Options, &SecretString)> {
        let Self::Api { secret, peer, fingerprint, ref password, nodeid, votes, .. } = *self else {
            return None;
        };
        Some((api::Options { secret, peer, fingerprint, nodeid, votes }, password))
    }
}

impl Request {
    /// Returns the ID of the credential that this join uses, for the audit log.
    pub fn credential(&self) -> Option<String> {
        match &self.method {
            JoinMethod::Token(join_method) => {
                crate::credential::token::Token::parse(&join_method.token).ok().map(|token| token.id)
            }
            JoinMethod::Ssh(join_method) => join_method.credential(),
            JoinMethod::Api { credential, .. } => credential.clone(),
            _ => None,
        }
    }

    /// Returns the name of the join method, as recorded in the audit log.
    pub fn method_name(&self) -> &'static str {
        match self.method {
            JoinMethod::Brokered { .. } => "brokered",
            JoinMethod::Token(_) => "token",
            JoinMethod::Ssh(_) => "ssh",
            JoinMethod::Api { secret: ApiSecret::Password, .. } => "api",
            JoinMethod::Api { secret: ApiSecret::Ticket, .. } => "ticket",
            JoinMethod::Api { secret: ApiSecret::InteractivePassword, .. } => "expect",
            JoinMethod::Finish => "finish",
        }
    }
}

/// Returns the operation target that identifies the join of a node to a cluster.
pub fn target(node: &str, cluster_name: &str) -> String {
    format!("{node} into {cluster_name:?}")
}

operation::register!(Request);

impl Operation for Request {
    type Output = NewMember;

    const KIND: &'static str = "join";
    const MAY_WAIT: bool = true;

    /// The target does not depend on the method, because all methods perform the same join.
    fn target(&self) -> String {
        target(&self.node, &self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        let entry = Entry::for_cluster(&self.cluster_name, vec![self.node.clone()]);
        Entry { method: Some(self.method_name().to_owned()), credential: self.credential(), ..entry }
    }

    fn before_start(&self, node: &Node) -> anyhow::Result<()> {
        if !matches!(self.method, JoinMethod::Finish) {
            crate::create::ensure_still_standalone(node)?;
        }
        preparation::link_probe::unit::release_ports(node)
    }

    fn remote_rollback(&self) -> Option<RemoteRollback> {
        let withdrawal = withdraw::Withdrawal::for_request(self)?;
        Some(Box::new(move |run| withdrawal.run(run)))
    }

    fn obstacle_to_rollback(run: &Run<'_>) -> Option<String> {
        after_crash::obstacle_to_rollback(run)
    }

    fn ensure_recoverable(node: &Node, journal: &Journal, kind: &str, target: &str) -> anyhow::Result<()> {
        let cluster = journal.marks.get("cluster_name").map(String::as_str).unwrap_or_default();
        let is_leaving = kind == separation::RESET
            && target == separation::reset_target(&tools::names::own_name(node)?, cluster);
        after_crash::ensure_recoverable(node, journal, is_leaving)
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<NewMember> {
        if matches!(self.method, JoinMethod::Brokered { .. }) {
            run.set_remote_leftovers(Some(withdraw::STILL_LISTED_HINT));
        }
        run.mark("nodes_before", &self.nodes_before.to_string())?;
        run.mark("cluster_name", &self.cluster_name)?;
        if self.with_guests {
            run.mark("with_guests", "yes")?;
        }
        let api_restart = if self.wait_for_api { ApiRestart::Awaited } else { ApiRestart::Triggered };
        if !matches!(self.method, JoinMethod::Finish) {
            run.step("take a snapshot", |run| {
                let id = run.id().to_owned();
                // The snapshot is recorded before it exists, so that it is removed no matter when the join is
                // interrupted.
                run.mark("snapshot", &id)?;
                // Staged guests may be left over from an earlier join, if the node has been reset since.
                staging::discard(run.node)?;
                let mut snapshot = Snapshot::begin(run.node, &id)?;
                snapshot.take(&ACCESS_FILES)?;
                snapshot.take(&SYSTEM_FILES)?;
                snapshot.take(&[PVE_KEYS])?;
                snapshot.take(
                    &local_config::own_files(&self.node).iter().map(String::as_str).collect::<Vec<_>>(),
                )?;
                Ok(((), "corosync, sshd and root SSH files".to_owned()))
            })?;
            run.step("keep root's keys on this node", |run| {
                run.mark("access", "kept")?;
                Ok(((), sshd::keep_own_keys(run.node)?))
            })?;
        }
        match &self.method {
            JoinMethod::Brokered { material } => brokered::run(run, &self, material, api_restart)?,
            JoinMethod::Token(join_method) => token::run(run, &self, join_method, api_restart)?,
            JoinMethod::Ssh(join_method) => ssh::run(run, &self, join_method, api_restart)?,
            join_method @ JoinMethod::Api { .. } => {
                let (options, password) =
                    join_method.api_options().context("this join does not use the API")?;
                api::run(run, &self, &options, password, api_restart)?;
            }
            JoinMethod::Finish => {
                finish::wait_for_membership(run, &self.cluster_name, &self.node)?;
                finish::complete(run, &self.node, api_restart)?;
            }
        }
        conclude(run, &self.cluster_name, &self.node)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<NewMember>> {
        after_crash::finish(run)
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let is_rolled_back = rollback::roll_back(run)?;
        restart::after_reboot(run);
        Ok(is_rolled_back)
    }
}

/// Verifies the membership one last time, and removes what was only needed for the join.
fn conclude(run: &mut Run<'_>, cluster_name: &str, name: &str) -> anyhow::Result<NewMember> {
    // PVE rewrites the shared keys for every joining node, and may have restored lines that were removed.
    root_keys::unblock(run)?;
    root_keys::report_forced_commands(run)?;
    side_effects::restore_root_login_setting(run)?;
    side_effects::sync_corosync_files(run.node)?;
    if let Err(error) = admission::join_lock::release(run.node, name, run.deadline) {
        run.warn(format!(
            "cannot release the join lock, so other nodes may have to wait until it expires: {error:#}"
        ));
    }
    token::revoke_unneeded(run);
    let result = run.step("look from this side", |run| {
        let view = observe::wait_until_quorate(run.node, cluster_name, &[], run.deadline)?;
        ensure!(
            view.members.iter().any(|member| member == name),
            "pmxcfs does not report this node as online, only {}",
            view.members.join(", ")
        );
        let fingerprint = observe::own_certificate(run.node)?;
        let detail = format!("{} online, config version {}", view.members.join(", "), view.config_version);
        Ok((NewMember { node: name.to_owned(), view, fingerprint }, detail))
    })?;
    // The key was valid for this join only, and the snapshot contains the keys of the former standalone node.
    seal::remove_keys(run.node)?;
    ssh::remove_config_section(run.node)?;
    ssh::remove_key_files(run.node)?;
    snapshot::discard(run.node, run.id())?;
    // The node is a member even if this fails, and the `sdn-loaded` check repeats the warning.
    if let Err(error) = tools::sdn::load(run.node) {
        run.warn(format!("{error:#}"));
    }
    match awaiting_disks::after_join(run.node, name) {
        Ok(None) => {}
        Ok(Some(notice)) => run.warn(notice),
        Err(error) => run.warn(awaiting_disks::describe_failure(name, &error)),
    }
    // This comes last, so that the guests start on a fully joined node.
    restart::after_reboot(run);
    Ok(result)
}

/// Fails if the node has guests. They may have been created after the pre-checks, while the node waited for the join
/// lock.
fn ensure_no_guests(node: &Node, name: &str) -> anyhow::Result<()> {
    let guests = observe::guests(node, name)?;
    ensure!(
        guests.is_empty(),
        "this node has guests that were created after the pre-checks ({guests:?}): move them to another node, or \
         back them up and remove them"
    );
    Ok(())
}

/// Returns the IP address of a peer that is specified by address or by host name.
pub fn peer_address(node: &Node, peer: &str) -> anyhow::Result<IpAddr> {
    if let Ok(address) = peer.parse() {
        return Ok(address);
    }
    let addresses = tools::names::resolve(node, peer, Duration::from_secs(10))?;
    let address = addresses.iter().find_map(|text| text.parse().ok());
    address.with_context(|| {
        format!("cannot resolve peer {peer:?}: specify its IP address, or add it to /etc/hosts")
    })
}

/// Evidence from this node that its corosync is down after a failed join, so that a member may remove it from the node
/// list.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct StoppedEvidence {
    /// Name of the node whose join failed.
    pub node: String,
    /// Whether corosync is stopped.
    pub is_corosync_stopped: bool,
    /// Whether both corosync.conf and the authkey are absent.
    pub is_configuration_gone: bool,
}

/// Checks whether corosync is stopped on this node and has no configuration to start with.
pub fn teardown_status(node: &Node, name: &str) -> anyhow::Result<StoppedEvidence> {
    let status = tools::quorumtool::query(node, Duration::from_secs(10))?;
    let files = [LOCAL_CONF, formats::corosync_conf::AUTHKEY];
    Ok(StoppedEvidence {
        node: name.to_owned(),
        is_corosync_stopped: status.is_none(),
        is_configuration_gone: !files.iter().any(|path| node.exists(path)),
    })
}

/// Returns the number of nodes that the cluster had before the join that has just failed on this node, according to its
/// journal.
pub fn nodes_before(node: &Node, name: &str) -> Option<usize> {
    let last_journal = Journal::all(node).ok()?.pop()?;
    let is_this_join =
        last_journal.kind == Request::KIND && last_journal.target.starts_with(&format!("{name} into "));
    last_journal.marks.get("nodes_before").filter(|_| is_this_join)?.parse().ok().filter(|count| *count > 0)
}

/// Serialises a secret in clear text. The secret is only written to a file that is readable by root alone, and the
/// operation's systemd unit removes that file immediately.
fn expose<S: serde::Serializer>(secret: &SecretString, serializer: S) -> Result<S::Ok, S::Error> {
    use secrecy::ExposeSecret;
    serializer.serialize_str(secret.expose_secret())
}

#[cfg(test)]
mod tests;
