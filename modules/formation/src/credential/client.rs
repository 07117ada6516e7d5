//! The joining node's SSH client, which sends a request to each member in turn.
//!
//! Host keys are pinned. The private key is either an existing file, or is written to a file under /run for the
//! duration of the request.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use operation::audit::format_utc;
use secrecy::SecretString;
use tools::ssh_keys;
use zeroize::Zeroizing;

use super::token::{Member, Token};
use super::{host_key, unix_time};
use crate::credential::protocol::{PeerRequest, Reply};

/// Exit code for a failure of `ssh` itself, as opposed to the remote command (ssh(1)).
const SSH_FAILED: i32 = 255;
/// Exit code of a shell that cannot find the command.
const COMMAND_NOT_FOUND: i32 = 127;
/// Tolerated clock skew, in seconds. A token that expired longer ago than this is rejected without contacting a member.
const CLOCK_LEEWAY: u64 = 300;
/// Appears in the error output of `ssh` when sshd drops the connection. sshd does so at random while ten other
/// connections are still unauthenticated (sshd_config(5), `MaxStartups`), which happens when many nodes connect
/// concurrently.
const CONNECTION_DROPPED: &str = "kex_exchange_identification";
const MAX_DROPPED_ROUNDS: u32 = 8;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Everything that is needed to send a request to the members over SSH.
pub struct SshAccess {
    /// The user to log in as.
    pub account: String,
    /// The members in order of preference, with their pinned host keys.
    pub members: Vec<Member>,
    /// The private key to authenticate with.
    pub key: Key,
    /// The remote command. sshd ignores it if the key has a forced command.
    pub command: String,
}

/// The source of an SSH private key.
pub enum Key {
    /// The key itself, in OpenSSH format.
    Text(SecretString),
    /// The path of a key file on this node.
    File(String),
}

impl SshAccess {
    /// Returns the settings for logging in as root with the token's key, on the members that the token lists.
    pub fn from_token(token: &Token) -> Self {
        Self {
            account: "root".to_owned(),
            members: token.context.members.clone(),
            key: Key::Text(token.private_key()),
            command: "join".to_owned(),
        }
    }
}

/// Returns the problems with a token that can be detected without contacting a member.
pub fn problems(node: &Node, token: &Token, cluster_name: &str, name: &str) -> Vec<String> {
    let context = &token.context;
    let mut problems = Vec::new();
    if context.cluster != cluster_name {
        problems.push(format!("the token is for cluster {:?}, not {cluster_name:?}", context.cluster));
    }
    if context.node.as_ref().is_some_and(|bound_node| !bound_node.eq_ignore_ascii_case(name)) {
        problems.push(format!(
            "the token is for node {:?} only, but this is {name:?}",
            context.node.as_deref().unwrap_or_default()
        ));
    }
    if unix_time(node) > context.expires + CLOCK_LEEWAY {
        problems.push(format!("the token expired at {}: issue a new one", format_utc(context.expires)));
    }
    problems
}

/// The error returned when every member has refused the request or is unreachable.
#[derive(Debug, thiserror::Error)]
#[error("no member admitted this node: {reasons}")]
pub struct Refused {
    reasons: String,
    /// The corosync links of the first member that included its links in a refusal.
    pub links: BTreeMap<u8, String>,
}

/// Sends a request until a member accepts it. If all members refuse, the error lists the reason for each.
pub fn send(
    node: &Node,
    access: &SshAccess,
    peer_request: &PeerRequest,
    deadline: Deadline,
) -> anyhow::Result<Reply> {
    let mut pending = PendingRequest::begin(node, access, peer_request)?;
    deadline.wait(node, "a member to respond", RETRY_INTERVAL, || pending.try_members(deadline))
}

/// A request in progress, with the state that is kept between attempts.
pub struct PendingRequest<'a> {
    node: &'a Node,
    access: &'a SshAccess,
    files: SshFiles<'a>,
    request: PeerRequest,
    /// The number of consecutive rounds in which a connection was dropped and no member accepted the request or
    /// reported being busy.
    dropped_rounds: u32,
    /// The most recent reason for retrying.
    retry_reason: String,
}

impl<'a> PendingRequest<'a> {
    /// Prepares the request and writes the files that `ssh` needs.
    pub fn begin(node: &'a Node, access: &'a SshAccess, peer_request: &PeerRequest) -> anyhow::Result<Self> {
        let retry_reason = "sshd on the members is dropping connections".to_owned();
        Ok(Self {
            node,
            access,
            files: SshFiles::write(node, "token", access)?,
            request: peer_request.clone(),
            dropped_rounds: 0,
            retry_reason,
        })
    }

    /// Lets the first member wait up to this many seconds for other joins.
    pub fn set_max_wait(&mut self, seconds: u64) {
        self.request.max_wait = seconds;
    }

    /// Tries each member once, stopping at the first that accepts the request. A pending result carries the reason
    /// given by the first busy member.
    pub fn try_members(&mut self, deadline: Deadline) -> anyhow::Result<Progress<Reply>> {
        let mut reasons = Vec::new();
        let mut links = BTreeMap::new();
        let mut busy_reason = None;
        for member in &self.access.members {
            let request_json =
                serde_json::to_string(&self.request).context("cannot serialise the request")?;
            self.request.max_wait = 0;
            // A failure, such as a full disk, may affect only this member, so the next one is still tried.
            let reason = match send_to_member(
                self.node,
                &mut self.files,
                self.access,
                member,
                &request_json,
                deadline,
            ) {
                Ok(reply) if reply.ok => return Ok(Progress::Done(reply)),
                Ok(reply) => {
                    links.extend(links.is_empty().then_some(reply.links).into_iter().flatten());
                    busy_reason = busy_reason.or(reply.error.clone().filter(|_| reply.is_busy));
                    reply.error.unwrap_or_default()
                }
                Err(error) => format!("{error:#}"),
            };
            reasons.push(format!("{}: {reason}", member.address));
        }
        let reasons = reasons.join("; ");
        match busy_reason {
            Some(busy_reason) => (self.retry_reason, self.dropped_rounds) = (busy_reason, 0),
            None if reasons.contains(CONNECTION_DROPPED) && self.dropped_rounds < MAX_DROPPED_ROUNDS => {
                self.dropped_rounds += 1
            }
            None => return Err(Refused { reasons, links }.into()),
        }
        Ok(Progress::Pending(self.retry_reason.clone()))
    }
}

fn send_to_member(
    node: &Node,
    files: &mut SshFiles<'_>,
    access: &SshAccess,
    member: &Member,
    request_json: &str,
    deadline: Deadline,
) -> anyhow::Result<Reply> {
    files.trust_member(member)?;
    let mut args = vec!["-F".to_owned(), "none".to_owned(), "-T".to_owned()];
    args.extend(member.port.into_iter().flat_map(|port| ["-p".to_owned(), port.to_string()]));
    args.extend(files.options().into_iter().flat_map(|option| ["-o".to_owned(), option]));
    args.extend(["--".to_owned(), format!("{}@{}", access.account, member.address), access.command.clone()]);
    let timeout = deadline.remaining(node).max(Duration::from_secs(1));
    let output = node.run(&Cmd::new("ssh", args, timeout).stdin(request_json.to_owned().into()))?;
    if let Some(reply) = output.stdout.lines().find_map(|line| serde_json::from_str(line).ok()) {
        return Ok(reply);
    }
    let message = output.tail().replace('\n', " | ");
    match output.code {
        Some(SSH_FAILED) if message.contains("Permission denied") => {
            bail!(
                "its sshd refuses the key without giving a reason: see whether sddc.pve.token still lists the token, and \
                 read \"journalctl -u ssh\" on that member"
            )
        }
        Some(SSH_FAILED) if message.contains("Host key verification failed") => {
            bail!(
                "it presented a different host key from the pinned one, so nothing was sent to it: {message}"
            )
        }
        Some(COMMAND_NOT_FOUND) => {
            bail!(
                "the pve binary is not installed on it: put a member that has the binary at the start of the list"
            )
        }
        _ => bail!("{message}"),
    }
}

/// The identity file and known-hosts file for `ssh`. Temporary files are removed on drop.
pub struct SshFiles<'a> {
    node: &'a Node,
    key_path: String,
    known_hosts_path: String,
    is_key_temporary: bool,
    known_host_lines: Vec<String>,
}

impl<'a> SshFiles<'a> {
    /// Writes the files, with `name` as the prefix of their names. The known-hosts file starts out empty.
    pub fn write(node: &'a Node, name: &str, access: &SshAccess) -> anyhow::Result<Self> {
        use secrecy::ExposeSecret;
        node.create_private_dir(RUNTIME_DIR)?;
        let path = |extension: &str| format!("{RUNTIME_DIR}/{name}-{}.{extension}", node.process_id());
        let (key_path, text) = match &access.key {
            Key::Text(text) => (path("key"), Some(Zeroizing::new(text.expose_secret().to_owned()))),
            Key::File(file) => match ssh_keys::repaired_private_key(node, file)? {
                Some(text) => (path("key"), Some(text)),
                None => (file.clone(), None),
            },
        };
        let files = Self {
            node,
            key_path,
            known_hosts_path: path("hosts"),
            is_key_temporary: text.is_some(),
            known_host_lines: Vec::new(),
        };
        node.write(&files.known_hosts_path, b"", FileMode::Private)?;
        if let Some(text) = text {
            node.write(&files.key_path, text.as_bytes(), FileMode::Private)?;
        }
        Ok(files)
    }

    /// Adds a member's host keys to the known-hosts file. If only fingerprints are pinned, the key is first fetched
    /// from the member.
    pub fn trust_member(&mut self, member: &Member) -> anyhow::Result<()> {
        let host = match member.port {
            Some(port) => format!("[{}]:{port} ", member.address),
            None => format!("{} ", member.address),
        };
        if self.known_host_lines.iter().any(|line| line.starts_with(&host)) {
            return Ok(());
        }
        let keys = host_key::pinned_keys(self.node, member)?;
        self.known_host_lines.extend(keys.iter().map(|key| format!("{host}{key}\n")));
        self.node
            .write(&self.known_hosts_path, self.known_host_lines.concat().as_bytes(), FileMode::Private)
            .map(drop)
    }

    /// Returns the options for ssh(1), in a form that is valid both on the command line and in ssh_config(5).
    pub fn options(&self) -> Vec<String> {
        let files = [
            format!("IdentityFile={}", self.key_path),
            format!("UserKnownHostsFile={}", self.known_hosts_path),
        ];
        let fixed_options = [
            "GlobalKnownHostsFile=/dev/null",
            "StrictHostKeyChecking=yes",
            "UpdateHostKeys=no",
            "IdentitiesOnly=yes",
            "IdentityAgent=none",
            "PreferredAuthentications=publickey",
            "BatchMode=yes",
            "ConnectTimeout=10",
            "ServerAliveInterval=15",
        ];
        files.into_iter().chain(fixed_options.map(str::to_owned)).collect()
    }
}

impl Drop for SshFiles<'_> {
    fn drop(&mut self) {
        // Errors can be ignored because the files are under /run, which is cleared at the next boot.
        let _ = self.node.remove(&self.known_hosts_path);
        if self.is_key_temporary {
            let _ = self.node.remove(&self.key_path);
        }
    }
}
