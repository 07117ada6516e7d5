//! Asks members, one after the other, over the node's own ssh: under pinned host keys, with a key that lies in a file
//! below /run for as long as it is asked, or with one that is there already.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use operation::audit::utc;
use secrecy::SecretString;
use tools::ssh_keys;
use zeroize::Zeroizing;

use super::token::{Member, Token};
use super::{host_key, seconds};
use crate::credential::question::{Question, Reply};

/// Refused by ssh itself, rather than by what it ran (ssh(1)).
const SSH_FAILED: i32 = 255;
/// The shell did not find the program.
const NOT_THERE: i32 = 127;
/// How far clocks of two nodes may differ before the members are not even asked.
const CLOCK_LEEWAY: u64 = 300;
/// sshd drops connections at random while ten others have not logged in yet (sshd_config(5), `MaxStartups`), as when many
/// nodes ask at once.
const DROPPED: &str = "kex_exchange_identification";
const DROPS: u32 = 8;
const LOOK: Duration = Duration::from_secs(2);

/// A way to ask members.
pub struct Door {
    /// Account there.
    pub account: String,
    /// The members, the best first, with the host keys that they may show.
    pub members: Vec<Member>,
    /// The key.
    pub key: Key,
    /// What is asked to be run there; a key that may do one thing only does that whatever is asked.
    pub command: String,
}

/// A private key.
pub enum Key {
    /// The text of it.
    Text(SecretString),
    /// A file of this node.
    File(String),
}

impl Door {
    /// With a token, at the members that it names.
    pub fn of(token: &Token) -> Self {
        Self {
            account: "root".to_owned(),
            members: token.context.members.clone(),
            key: Key::Text(token.private_key()),
            command: "join".to_owned(),
        }
    }
}

/// What prevents a token before anybody is asked.
pub fn faults(node: &Node, token: &Token, cluster_name: &str, name: &str) -> Vec<String> {
    let context = &token.context;
    let mut faults = Vec::new();
    if context.cluster != cluster_name {
        faults.push(format!("the token is for cluster {:?}, not {cluster_name:?}", context.cluster));
    }
    if context.node.as_ref().is_some_and(|bound| !bound.eq_ignore_ascii_case(name)) {
        faults.push(format!(
            "the token is for node {:?} only, and this is {name:?}",
            context.node.as_deref().unwrap_or_default()
        ));
    }
    if seconds(node) > context.expires + CLOCK_LEEWAY {
        faults.push(format!("the token expired at {}: issue another", utc(context.expires)));
    }
    faults
}

/// No member lets this node in.
#[derive(Debug, thiserror::Error)]
#[error("no member lets this node in: {reasons}")]
pub struct Refused {
    reasons: String,
    /// The links of a member that has said so itself.
    pub links: BTreeMap<u8, String>,
}

/// Asks until a member answers; the error has each member's reason.
pub fn ask(node: &Node, door: &Door, question: &Question, deadline: Deadline) -> anyhow::Result<Reply> {
    let mut asking = Asking::begin(node, door, question)?;
    deadline.wait(node, "a member to answer", LOOK, || asking.round(deadline))
}

/// One question, for as long as it is asked.
pub struct Asking<'a> {
    node: &'a Node,
    door: &'a Door,
    files: Files<'a>,
    text: String,
    /// Rounds in a row in which a connection was dropped and nobody answered.
    drops: u32,
    /// What the members were last busy with.
    busy: String,
}

impl<'a> Asking<'a> {
    /// Writes what ssh needs.
    pub fn begin(node: &'a Node, door: &'a Door, question: &Question) -> anyhow::Result<Self> {
        let text = serde_json::to_string(question).context("a question can't be written")?;
        let busy = "the members' sshd drops connections".to_owned();
        Ok(Self { node, door, files: Files::write(node, "token", door)?, text, drops: 0, busy })
    }

    /// Asks each member once, until one agrees. Pending says what the first busy one is busy with.
    pub fn round(&mut self, deadline: Deadline) -> anyhow::Result<Progress<Reply>> {
        let (mut reasons, mut links, mut busy) = (Vec::new(), BTreeMap::new(), None);
        for member in &self.door.members {
            // What keeps this one from it, such as a full disk, may be its own trouble: the next is asked.
            let reason = match ask_one(self.node, &mut self.files, self.door, member, &self.text, deadline) {
                Ok(reply) if reply.ok => return Ok(Progress::Done(reply)),
                Ok(reply) => {
                    links.extend(links.is_empty().then_some(reply.links).into_iter().flatten());
                    busy = busy.or(reply.error.clone().filter(|_| reply.is_busy));
                    reply.error.unwrap_or_default()
                }
                Err(reason) => format!("{reason:#}"),
            };
            reasons.push(format!("{}: {reason}", member.address));
        }
        let reasons = reasons.join("; ");
        match busy {
            Some(busy) => (self.busy, self.drops) = (busy, 0),
            None if reasons.contains(DROPPED) && self.drops < DROPS => self.drops += 1,
            None => return Err(Refused { reasons, links }.into()),
        }
        Ok(Progress::Pending(self.busy.clone()))
    }
}

fn ask_one(
    node: &Node,
    files: &mut Files<'_>,
    door: &Door,
    member: &Member,
    question: &str,
    deadline: Deadline,
) -> anyhow::Result<Reply> {
    files.know(member)?;
    let mut args = vec!["-F".to_owned(), "none".to_owned(), "-T".to_owned()];
    args.extend(member.port.into_iter().flat_map(|port| ["-p".to_owned(), port.to_string()]));
    args.extend(files.options().into_iter().flat_map(|option| ["-o".to_owned(), option]));
    args.extend(["--".to_owned(), format!("{}@{}", door.account, member.address), door.command.clone()]);
    let limit = deadline.left(node).max(Duration::from_secs(1));
    let output = node.run(&Cmd::new("ssh", args, limit).stdin(question.to_owned().into()))?;
    if let Some(reply) = output.stdout.lines().find_map(|line| serde_json::from_str(line).ok()) {
        return Ok(reply);
    }
    let message = output.tail().replace('\n', " | ");
    match output.code {
        Some(SSH_FAILED) if message.contains("Permission denied") => {
            bail!(
                "its sshd refuses the key: it expired, was used up or revoked, or belongs to another cluster"
            )
        }
        Some(SSH_FAILED) if message.contains("Host key verification failed") => {
            bail!("it shows another host key than the pinned one, so nothing was sent to it: {message}")
        }
        Some(NOT_THERE) => {
            bail!("it has never had this program: name a member first that has")
        }
        _ => bail!("{message}"),
    }
}

/// The key and the host keys that members may show, as ssh takes them; gone when dropped.
pub struct Files<'a> {
    node: &'a Node,
    key: String,
    hosts: String,
    is_key_ours: bool,
    known: Vec<String>,
}

impl<'a> Files<'a> {
    /// Writes them under a name. No member is known yet.
    pub fn write(node: &'a Node, name: &str, door: &Door) -> anyhow::Result<Self> {
        use secrecy::ExposeSecret;
        node.create_private_dir(RUNTIME_DIR)?;
        let path = |what: &str| format!("{RUNTIME_DIR}/{name}-{}.{what}", std::process::id());
        let (key, text) = match &door.key {
            Key::Text(text) => (path("key"), Some(Zeroizing::new(text.expose_secret().to_owned()))),
            Key::File(file) => match ssh_keys::repaired_private_key(node, file)? {
                Some(text) => (path("key"), Some(text)),
                None => (file.clone(), None),
            },
        };
        let files = Self { node, key, hosts: path("hosts"), is_key_ours: text.is_some(), known: Vec::new() };
        node.write(&files.hosts, b"", FileMode::Private)?;
        if let Some(text) = text {
            node.write(&files.key, text.as_bytes(), FileMode::Private)?;
        }
        Ok(files)
    }

    /// Lets ssh know the host keys that a member may show. Asks the member for its key where only the fingerprint is pinned.
    pub fn know(&mut self, member: &Member) -> anyhow::Result<()> {
        let host = match member.port {
            Some(port) => format!("[{}]:{port} ", member.address),
            None => format!("{} ", member.address),
        };
        if self.known.iter().any(|line| line.starts_with(&host)) {
            return Ok(());
        }
        let keys = host_key::known(self.node, member)?;
        self.known.extend(keys.iter().map(|key| format!("{host}{key}\n")));
        self.node.write(&self.hosts, self.known.concat().as_bytes(), FileMode::Private).map(drop)
    }

    /// Options of ssh(1), as the command line and ssh_config(5) take them.
    pub fn options(&self) -> Vec<String> {
        let files = [format!("IdentityFile={}", self.key), format!("UserKnownHostsFile={}", self.hosts)];
        let fixed = [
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
        files.into_iter().chain(fixed.map(str::to_owned)).collect()
    }
}

impl Drop for Files<'_> {
    fn drop(&mut self) {
        // Below /run, which the next boot empties.
        let _ = self.node.remove(&self.hosts);
        if self.is_key_ours {
            let _ = self.node.remove(&self.key);
        }
    }
}
