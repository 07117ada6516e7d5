//! Checks for leftovers from former members (their directories and root keys), and for the authorized_keys link.
//! Without that link, a member keeps accepting revoked keys.

use std::collections::BTreeSet;

use formats::finding::Finding;
use formats::root_keys::SHARED;
use repair::trust::revoked_keys::{self, RECORD_PATH};
use tools::sshd::AUTHORIZED_KEYS;

use super::Subject;

pub(super) fn no_former_members(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if !subject.facts.pmxcfs.mounted {
        return Finding::skipped("/etc/pve is not mounted");
    }
    let member_names: BTreeSet<&str> = subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect();
    let mut leftovers = Vec::new();
    let mut stranded_guests = Vec::new();
    let guests = observe::all_guests(subject.node)?;
    for name in
        subject.node.list("/etc/pve/nodes")?.iter().filter(|name| !member_names.contains(name.as_str()))
    {
        leftovers.push(format!("/etc/pve/nodes/{name}"));
        for guest in guests.get(name).into_iter().flatten() {
            stranded_guests.push(format!("{} in /etc/pve/nodes/{name}", guest.vmid));
        }
    }
    let keys = revoked_keys::still_authorised(subject.node, &member_names)?;
    leftovers.extend(keys.iter().map(|key| format!("a key for root@{} in {}", key.node, key.entry.path)));
    leftovers.dedup();
    if leftovers.is_empty() {
        return Finding::passed("there are no leftovers from former members");
    }
    // Do not suggest removing the node: that would remove the current member of the same name.
    if keys.iter().any(|key| member_names.contains(key.node.as_str())) {
        return Finding::failed(
            format!("leftovers from former members or earlier installations: {}", leftovers.join(", ")),
            format!(
                "delete the keys whose fingerprints are listed in {RECORD_PATH}: anyone who holds such a key can log in \
                 as root"
            ),
        );
    }
    let finding = format!("leftovers from nodes that are no longer in the cluster: {}", leftovers.join(", "));
    if !stranded_guests.is_empty() {
        let remedy = format!(
            "first move the guest configurations ({}) to the node that has their disks: mv \
             /etc/pve/nodes/OLD/qemu-server/ID.conf /etc/pve/nodes/NODE/qemu-server/ (for containers, use lxc); then \
             remove the other leftovers",
            stranded_guests.join(", ")
        );
        return Finding::failed(finding, remedy);
    }
    Finding::failed(
        finding,
        "run sddc.pve.remove -e pve_remove=NAME for each node: as long as its key remains, that host can log in as \
         root",
    )
}

pub(super) fn root_keys_linked(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let node = subject.node;
    let state = match node.files().read_link(AUTHORIZED_KEYS) {
        Ok(target)
            if target.as_os_str() == SHARED
                || node.canonicalize(AUTHORIZED_KEYS).as_deref() == Some(SHARED) =>
        {
            return Finding::passed(format!("a link to {SHARED}"));
        }
        Ok(target) => {
            return Finding::failed(
                format!("{AUTHORIZED_KEYS} is a link to {}, not to {SHARED}", target.display()),
                "replace the link with a copy of that file, then run sddc.pve.trust",
            );
        }
        Err(_) if node.exists(AUTHORIZED_KEYS) => "a regular file",
        Err(_) => "missing",
    };
    Finding::failed(
        format!(
            "{AUTHORIZED_KEYS} is {state}, but should be a link to {SHARED}: keys that the cluster adds or revokes \
             have no effect on this node"
        ),
        "run sddc.pve.trust, which restores the link and keeps this node's own keys",
    )
}
