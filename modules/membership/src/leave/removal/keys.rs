//! Selects the SSH keys to revoke when a node is removed, and finds the files on this member that authorise them.
//! Read-only.

use std::collections::BTreeSet;
use std::net::IpAddr;

use host::Node;
use tools::root_access::{self, Entry};

use super::{Edit, Request};
use crate::revoked_keys::{self, RECORD};

/// The keys of a node that this member accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// The keys to revoke, in base64.
    pub revoked: Vec<String>,
    /// The keys to revoke, plus those that must be kept because a remaining member also uses them.
    pub unwanted: Vec<String>,
    /// The files that authorise the keys that must be kept.
    pub still_authorising: Vec<String>,
    /// The edits to the files that authorise the revoked keys.
    pub files: Vec<Edit>,
    /// The edit to the cluster's record of revoked keys, or `None` if the record is already complete.
    pub record: Option<Edit>,
    /// Warnings about access that the node may retain.
    pub notes: Vec<String>,
}

/// Returns the IP addresses for which sshd's `Match` blocks are evaluated. Links that are configured with a host name
/// are skipped.
pub(super) fn sources(addresses: &[String]) -> Vec<String> {
    addresses.iter().filter(|address| address.parse::<IpAddr>().is_ok()).cloned().collect()
}

pub(super) fn find(node: &Node, request: &Request, addresses: &[String]) -> anyhow::Result<Keys> {
    let name = request.name.as_str();
    let members = observe::shared_conf(node)?.unwrap_or_default();
    let files = root_access::key_files(node, &sources(addresses))?;
    let (entries, record) = (files.entries(node)?, revoked_keys::read(node)?);
    let is_among =
        |entry: &Entry, known: &[String]| entry.fingerprint().is_some_and(|own| known.contains(&own));
    let keys_where = |is_wanted: &dyn Fn(&Entry) -> bool| {
        BTreeSet::from_iter(entries.iter().filter(|entry| is_wanted(entry)).map(|entry| entry.key.clone()))
    };

    let recorded = Vec::from_iter(
        revoked_keys::lines(&record).filter(|(_, owner)| *owner == name).map(|(key, _)| key.to_owned()),
    );
    let known = [&request.root_keys[..], &recorded].concat();
    let node_keys = keys_where(&|entry| entry.host() == Some(name) || is_among(entry, &known));
    let retained = keys_where(&|entry| request.rejoins && is_among(entry, &request.root_keys));
    // Nodes that were cloned from one image have the same key.
    let in_use =
        [root_access::own_fingerprints(node, &request.own_name)?, request.member_keys.clone()].concat();
    let is_other_member = |host: &str| host != name && members.node(host).is_some();
    // The other member may have been given a new key since an earlier run. In that case only the members' actual keys
    // count, not the key comments.
    let is_retry = |entry: &Entry| !request.member_keys.is_empty() && is_among(entry, &recorded);
    let members_keys = keys_where(&|entry| {
        entry.host().is_some_and(is_other_member) && !is_retry(entry) || is_among(entry, &in_use)
    });

    let unwanted = &node_keys - &retained;
    let mut keys = Keys { revoked: Vec::from_iter(&unwanted - &members_keys), ..Keys::default() };
    for (path, before) in files.contents(node)? {
        let after = root_access::without_keys(&before, &keys.revoked);
        keys.files.extend((after != before).then_some(Edit { path, before, after }));
    }
    keys.unwanted =
        if request.rejoins { keys.revoked.clone() } else { Vec::from_iter(unwanted.iter().cloned()) };
    let extended = revoked_keys::with_keys(&record, name, &keys.unwanted);
    keys.record = (extended != record).then(|| Edit {
        path: RECORD.to_owned(),
        before: record.into(),
        after: extended.into(),
    });

    if request.rejoins {
        return Ok(keys);
    }
    if !unwanted.is_disjoint(&members_keys) {
        keys.still_authorising = files.authorising(node, &Vec::from_iter(&unwanted & &members_keys))?;
        keys.notes.push(format!(
            "{name:?} can still log in as root, because a remaining member has the same SSH key: give that member a \
             new key, and run this again"
        ));
    }
    let was_member =
        members.node(name).is_some() || node.pmxcfs().exists(&format!("/etc/pve/nodes/{name}"))?;
    if node_keys.is_empty() && known.is_empty() && was_member {
        keys.notes.push(format!(
            "no SSH key of {name:?} was identified, so none was revoked: if /etc/pve/priv/authorized_keys contains \
             its key with a comment other than root@{name}, delete that line"
        ));
    }
    let own = &request.own_name;
    keys.notes.extend(
        files.unverified.iter().map(|why| format!("{own} may still accept a key of {name:?}: {why}")),
    );
    Ok(keys)
}
