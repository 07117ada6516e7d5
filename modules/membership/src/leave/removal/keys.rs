//! Selects the ssh keys that are revoked with a node, and finds the files of this member that authorise them. Reads only.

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
    /// Those, and the ones that stay because a remaining member has them too.
    pub unwanted: Vec<String>,
    /// The files that authorise the ones that stay.
    pub still_open: Vec<String>,
    /// The files that authorise the revoked ones.
    pub files: Vec<Edit>,
    /// The change of the cluster's record of revoked keys, unless it has all of them.
    pub record: Option<Edit>,
    /// Access that may remain.
    pub notes: Vec<String>,
}

/// The addresses for which sshd's `Match` blocks are evaluated. A link may have a host name instead.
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
    let of_node = keys_where(&|entry| entry.host() == Some(name) || is_among(entry, &known));
    let retained = keys_where(&|entry| request.rejoins && is_among(entry, &request.root_keys));
    // Nodes that were cloned from one image have the same key.
    let in_use =
        [root_access::own_fingerprints(node, &request.own_name)?, request.member_keys.clone()].concat();
    let is_other_member = |host: &str| host != name && members.node(host).is_some();
    // After an earlier run, that member may have a new key. Then only the members' real keys count.
    let is_retry = |entry: &Entry| !request.member_keys.is_empty() && is_among(entry, &recorded);
    let of_members = keys_where(&|entry| {
        entry.host().is_some_and(is_other_member) && !is_retry(entry) || is_among(entry, &in_use)
    });

    let unwanted = &of_node - &retained;
    let mut keys = Keys { revoked: Vec::from_iter(&unwanted - &of_members), ..Keys::default() };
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
    if !unwanted.is_disjoint(&of_members) {
        keys.still_open = files.authorising(node, &Vec::from_iter(&unwanted & &of_members))?;
        keys.notes.push(format!(
            "{name:?} can still log in as root, because a remaining member has the same ssh key: give that member a new key, and \
             run this again"
        ));
    }
    let was_member =
        members.node(name).is_some() || node.pmxcfs().exists(&format!("/etc/pve/nodes/{name}"))?;
    if of_node.is_empty() && known.is_empty() && was_member {
        keys.notes.push(format!(
            "no ssh key of {name:?} was identified, so none is revoked: if /etc/pve/priv/authorized_keys has its key with a \
             comment other than root@{name}, delete that line"
        ));
    }
    let own = &request.own_name;
    keys.notes.extend(
        files.unverified.iter().map(|why| format!("{own} may still accept a key of {name:?}: {why}")),
    );
    Ok(keys)
}
