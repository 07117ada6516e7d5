//! What each file in /etc/pve is, and where it can have a node's name or address, a guest's ID or a storage's ID. To add
//! a file, add a row to `table.rs`. All paths are absolute.

mod mentions;
mod table;

pub use mentions::{Mention, mentions, replace};

/// The mount point of the cluster file system.
pub const ROOT: &str = "/etc/pve";
/// The maximum number of unknown files that a message lists.
const MAX_LISTED: usize = 8;

/// What a file is for. This decides whether it is archived, restored, kept in a join, or removed by a reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// pmxcfs generates it on each read, and does not store it.
    Generated,
    /// A lock.
    Lock,
    /// The state of running services, which they write again.
    Status,
    /// A record of this collection.
    Collection,
    /// The cluster's ID, CA or ticket keys, which `pvecm updatecerts` generates if they are missing.
    Identity,
    /// A list of the members or their SSH keys.
    Membership,
    /// The certificate that the cluster's CA has issued to a node, or its key.
    Certificate,
    /// The SSH host key that a node publishes.
    HostKey,
    /// Settings that concern only one node.
    NodeSettings,
    /// The configuration of a guest.
    GuestConfig,
    /// The password, key or client settings of a storage.
    StorageSecret,
    /// The configuration or a key of the cluster's own Ceph.
    Ceph,
    /// The nodes on which HA may run a guest.
    Placement,
    /// Any other settings of the cluster.
    Settings,
    /// The next version of a file, while it is being written.
    Temporary,
}

/// What a value or a part of a path stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The name of a node.
    Node,
    /// The name of a node in a place where it cannot be replaced.
    BoundNode,
    /// The address or network of a node, which follows when the node moves.
    Address,
    /// The name or address of any host. Only the administrator knows whether it should follow a node.
    Host,
    /// The ID of a guest.
    Guest,
    /// The ID of a storage.
    Storage,
}

/// How a file is structured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// A section file.
    Sections,
    /// One `key: value` on each line.
    KeyValues,
    /// One record on each line, with columns that are separated by colons. The first column is the key.
    Records,
    /// One command on each line, with options such as `key=value`.
    Commands,
    /// cron jobs that run vzdump.
    Cron,
    /// The section files of SDN as one JSON document. Its fields are those of the section files.
    AppliedSdn,
    /// Firewall rules, aliases and IP sets, any of which can have a node's address.
    Firewall,
    /// A file without fields.
    Other,
}

/// Where in a setting or a section the subject is.
#[derive(Clone, Copy)]
enum Place {
    /// The value, or each item of it.
    List,
    /// This property of a property string.
    Property(&'static str),
    /// Each item of this column that has this prefix.
    Column(usize, &'static str),
    /// The section's ID, up to this character.
    IdBefore(char),
    /// The section's ID, after this character.
    IdAfter(char),
}

/// A key, and where its setting has which subject. The key is empty for a section's ID.
type Field = (&'static str, Place, Subject);

/// A row of the table.
struct Row {
    /// The paths below [`ROOT`]. `*` and `{name}` stand for text without a slash, `{guest}` and `{number}` for digits, and
    /// `**` for any text.
    patterns: &'static [&'static str],
    kind: Kind,
    syntax: Syntax,
    fields: &'static [Field],
    /// The lock that Proxmox VE holds while it changes the file, unless that is named after the file.
    lock: Option<&'static str>,
}

/// Returns what a file is for, or `None` if the table does not know it.
pub fn kind(path: &str) -> Option<Kind> {
    row(path).map(|row| row.kind)
}

/// Returns how a file is structured.
pub fn syntax(path: &str) -> Syntax {
    row(path).map_or(Syntax::Other, |row| row.syntax)
}

/// Returns the keys of the settings that can have this subject.
pub fn keys(path: &str, subject: Subject) -> impl Iterator<Item = &'static str> {
    let fields = row(path).into_iter().flat_map(|row| row.fields);
    fields.filter(move |field| field.2 == subject).map(|(key, ..)| *key)
}

/// Returns whether the content of a file can have one of these subjects.
pub fn can_mention(path: &str, subjects: &[Subject]) -> bool {
    syntax(path) == Syntax::AppliedSdn || subjects.iter().any(|subject| keys(path, *subject).next().is_some())
}

/// Returns the node, guest or storage to which a file belongs.
pub fn owner(path: &str, subject: Subject) -> Option<&str> {
    match subject {
        Subject::Node => find(path, "{node}")?.1,
        Subject::Guest => find(path, "{guest}")?.1,
        Subject::Storage => find(path, "{storage}")?.1,
        Subject::BoundNode | Subject::Address | Subject::Host => None,
    }
}

/// Returns the paths of a node's files of one kind, whether or not they exist.
pub fn node_files(name: &str, kind: Kind) -> Vec<String> {
    let patterns = table::ROWS.iter().filter(|row| row.kind == kind).flat_map(|row| row.patterns);
    let files = patterns.filter_map(|pattern| pattern.strip_prefix("nodes/{node}/"));
    files
        .filter(|file| !file.contains(['*', '{']))
        .map(|file| format!("{ROOT}/nodes/{name}/{file}"))
        .collect()
}

/// Returns the cluster lock under which a file is changed, if there is one (PVE/Cluster.pm, `cfs_lock_file`).
pub fn lock(path: &str) -> Option<String> {
    let row = row(path)?;
    let Some(name) = row.lock else {
        let file = relative(path).filter(|_| row.kind == Kind::Settings)?;
        return Some(format!("file-{}", file.replace(['.', '/'], "_")));
    };
    match name.find('{').map(|start| name.split_at(start)) {
        Some((prefix, placeholder)) => Some(format!("{prefix}{}", find(path, placeholder)?.1?)),
        None => Some(name.to_owned()),
    }
}

/// Lists those of the files that the table does not know, for a message. Returns `None` if it knows all of them.
pub fn list_unknown<'p>(paths: impl IntoIterator<Item = &'p String>) -> Option<String> {
    let unknown = paths.into_iter().filter(|path| row(path).is_none());
    let mut names: Vec<_> = unknown.map(|path| path.escape_debug().to_string()).collect();
    let omitted = names.drain(MAX_LISTED.min(names.len())..).count();
    let more = if omitted > 0 { format!(" and {omitted} more") } else { String::new() };
    (!names.is_empty()).then(|| names.join(", ") + &more)
}

fn relative(path: &str) -> Option<&str> {
    path.strip_prefix(ROOT)?.strip_prefix('/')
}

fn row(path: &str) -> Option<&'static Row> {
    find(path, "").map(|(row, _)| row)
}

/// Returns the row of a file, and the part of its path for which `placeholder` stands.
fn find<'p>(path: &'p str, placeholder: &str) -> Option<(&'static Row, Option<&'p str>)> {
    let file = relative(path)?;
    table::ROWS.iter().find_map(|row| {
        row.patterns.iter().find_map(|pattern| matches(pattern, file, placeholder)).map(|part| (row, part))
    })
}

/// Returns `None` unless the text matches. Each wildcard takes as many characters as it can, and at least one.
fn matches<'t>(pattern: &str, text: &'t str, placeholder: &str) -> Option<Option<&'t str>> {
    let Some(start) = pattern.find(['*', '{']) else { return (pattern == text).then_some(None) };
    let (text, pattern) = (text.strip_prefix(&pattern[..start])?, &pattern[start..]);
    let length = if pattern.starts_with('{') {
        pattern.find('}')? + 1
    } else {
        pattern.len() - pattern.trim_start_matches('*').len()
    };
    let (wildcard, rest) = pattern.split_at(length);
    let is_end = |character: char| match wildcard {
        "**" => false,
        "{guest}" | "{number}" => !character.is_ascii_digit(),
        _ => character == '/',
    };
    (1..=text.find(is_end).unwrap_or(text.len())).rev().find_map(|end| {
        let (part, after) = text.split_at_checked(end)?;
        Some(matches(rest, after, placeholder)?.or((wildcard == placeholder).then_some(part)))
    })
}

#[cfg(test)]
mod tests;
