//! Selects the SSH keys to revoke when a node is removed, and finds the files on this member that authorise them.
//! Read-only.

use std::collections::BTreeSet;
use std::net::IpAddr;

use host::Node;
use repair::trust::member_keys;
use repair::trust::revoked_keys::{self, RECORD_PATH};
use tools::root_access::{self, Entry};

use super::{Edit, Request};

/// A node's SSH keys that are authorised on this member, and the edits needed to revoke them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeKeys {
    /// The keys to revoke, in base64.
    pub to_revoke: Vec<String>,
    /// The keys to add to the record of revoked keys: `to_revoke`, plus the keys that must stay authorised because a
    /// remaining member also uses them.
    pub to_record: Vec<String>,
    /// The files that authorise a key that the node shares with a remaining member.
    pub files_with_shared_keys: Vec<String>,
    /// The edits to the files that authorise the revoked keys.
    pub file_edits: Vec<Edit>,
    /// The edit to the cluster's record of revoked keys, or `None` if the record is already complete.
    pub record_edit: Option<Edit>,
    /// Warnings about access that the node may retain.
    pub warnings: Vec<String>,
}

/// Returns the IP addresses for which sshd's `Match` blocks are evaluated. Links that are configured with a host name
/// are skipped.
pub(super) fn source_addresses(addresses: &[String]) -> Vec<String> {
    addresses.iter().filter(|address| address.parse::<IpAddr>().is_ok()).cloned().collect()
}

pub(super) fn find(node: &Node, request: &Request, addresses: &[String]) -> anyhow::Result<NodeKeys> {
    let name = request.name.as_str();
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    let files = root_access::key_files(node, &source_addresses(addresses))?;
    let (entries, record) = (files.entries(node)?, revoked_keys::read(node)?);
    let has_fingerprint_in = |entry: &Entry, fingerprints: &[String]| {
        entry.fingerprint().is_some_and(|fingerprint| fingerprints.contains(&fingerprint))
    };
    let keys_where = |predicate: &dyn Fn(&Entry) -> bool| {
        entries
            .iter()
            .filter(|entry| predicate(entry))
            .map(|entry| entry.key.clone())
            .collect::<BTreeSet<_>>()
    };

    let recorded: Vec<_> = revoked_keys::parse_record(&record)
        .filter(|(_, owner)| *owner == name)
        .map(|(key, _)| key.to_owned())
        .collect();
    let member_record = member_keys::Record::read(node)?;
    let fingerprints = [request.root_keys.clone(), recorded.clone(), member_record.keys_of(name)].concat();
    let node_keys =
        keys_where(&|entry| entry.host() == Some(name) || has_fingerprint_in(entry, &fingerprints));
    let retained = keys_where(&|entry| request.rejoins && has_fingerprint_in(entry, &request.root_keys));
    // Nodes that were cloned from one image have the same key.
    let mut fingerprints_in_use =
        [root_access::own_fingerprints(node, &request.own_name)?, request.member_keys.clone()].concat();
    let other_members = conf.nodes().into_iter().filter(|member| member.name != name);
    fingerprints_in_use.extend(other_members.filter_map(|member| member_record.current_key_of(&member.name)));
    let is_other_member = |host: &str| host != name && conf.node(host).is_some();
    // The other member may have been given a new key since an earlier run. In that case only the members' actual keys
    // count, not the key comments.
    let is_retry = |entry: &Entry| !request.member_keys.is_empty() && has_fingerprint_in(entry, &recorded);
    let other_members_keys = keys_where(&|entry| {
        entry.host().is_some_and(is_other_member) && !is_retry(entry)
            || has_fingerprint_in(entry, &fingerprints_in_use)
    });

    let obsolete_keys = &node_keys - &retained;
    let mut keys =
        NodeKeys { to_revoke: Vec::from_iter(&obsolete_keys - &other_members_keys), ..NodeKeys::default() };
    for (path, before) in files.contents(node)? {
        let after = root_access::without_keys(&before, &keys.to_revoke);
        keys.file_edits.extend((after != before).then_some(Edit { path, before, after }));
    }
    keys.to_record = if request.rejoins {
        keys.to_revoke.clone()
    } else {
        obsolete_keys.iter().cloned().collect::<Vec<_>>()
    };
    let updated_record = revoked_keys::with_keys(&record, name, &keys.to_record);
    keys.record_edit = (updated_record != record).then(|| Edit {
        path: RECORD_PATH.to_owned(),
        before: record.into(),
        after: updated_record.into(),
    });

    if request.rejoins {
        return Ok(keys);
    }
    if !obsolete_keys.is_disjoint(&other_members_keys) {
        keys.files_with_shared_keys =
            files.authorising(node, &Vec::from_iter(&obsolete_keys & &other_members_keys))?;
        keys.warnings.push(format!(
            "{name:?} can still log in as root, because a remaining member has the same SSH key: give that member a \
             new key, and run this again"
        ));
    }
    let was_member = conf.node(name).is_some() || node.pmxcfs().exists(&format!("/etc/pve/nodes/{name}"))?;
    if node_keys.is_empty() && fingerprints.is_empty() && was_member {
        keys.warnings.push(format!(
            "no SSH key of {name:?} was identified, so none was revoked: if /etc/pve/priv/authorized_keys contains \
             its key with a comment other than root@{name}, delete that line"
        ));
    }
    let own_name = &request.own_name;
    keys.warnings.extend(
        files
            .unverified
            .iter()
            .map(|reason| format!("{own_name} may still accept a key of {name:?}: {reason}")),
    );
    Ok(keys)
}
