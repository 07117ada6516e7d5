//! The text of `.members` and `.vmlist`, and which files are guests. The simulator uses these too.

use std::collections::BTreeMap;

/// A member as listed in `.members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node ID.
    pub id: u32,
    /// Whether its pmxcfs is connected.
    pub is_online: bool,
    /// Its address, if it has ever been online.
    pub address: Option<String>,
}

/// Returns `.members`. `cluster` is the cluster's name and config version, once corosync has reported them.
pub fn members(
    nodename: &str,
    version: u64,
    cluster: Option<(&str, u64)>,
    is_quorate: bool,
    members: &BTreeMap<String, Member>,
) -> String {
    let Some((cluster_name, config_version)) = cluster else {
        return format!("{{\n\"nodename\": \"{nodename}\",\n\"version\": 0\n}}\n");
    };
    let lines: Vec<_> = members
        .iter()
        .map(|(name, Member { id, is_online, address })| {
            let address =
                address.as_ref().map_or(String::new(), |address| format!(", \"ip\": \"{address}\""));
            format!("  \"{name}\": {{ \"id\": {id}, \"online\": {}{address}}}", u8::from(*is_online))
        })
        .collect();
    format!(
        "{{\n\"nodename\": \"{nodename}\",\n\"version\": {version},\n\"cluster\": {{ \"name\": \"{cluster_name}\", \
         \"version\": {config_version}, \"nodes\": {}, \"quorate\": {} }},\n\"nodelist\": {{\n{}\n  }}\n}}\n",
        members.len(),
        u8::from(is_quorate),
        lines.join(",\n")
    )
}

/// Returns `.vmlist` for these guests, each with the version of its file.
pub fn guests<'a>(version: u64, guests: impl Iterator<Item = ((&'a str, &'a str, u32), u64)>) -> String {
    let lines: Vec<_> = guests
        .map(|((node, kind, id), version)| {
            format!("\"{id}\": {{ \"node\": \"{node}\", \"type\": \"{kind}\", \"version\": {version} }}")
        })
        .collect();
    let ids =
        if lines.is_empty() { String::new() } else { format!(",\n\"ids\": {{\n{}}}", lines.join(",\n")) };
    format!("{{\n\"version\": {version}{ids}\n\n}}\n")
}

/// Returns the node, type and ID of the guest whose configuration file has this path, relative to /etc/pve.
pub fn guest_at(path: &str) -> Option<(&str, &'static str, u32)> {
    let (node, rest) = path.strip_prefix("nodes/")?.split_once('/')?;
    let (directory, file) = rest.split_once('/')?;
    let kind = [("qemu-server", "qemu"), ("lxc", "lxc")].into_iter().find(|(name, _)| *name == directory)?.1;
    Some((node, kind, file.strip_suffix(".conf")?.parse().ok()?))
}

/// A node whose pmxcfs is connected to corosync.
pub struct GroupMember {
    /// The node ID.
    pub id: u64,
    /// The address of its first link.
    pub address: String,
    /// Whether pmxcfs has left the group that replicates the database, as it does after a database error.
    pub has_stopped: bool,
}

/// Returns the output of `corosync-cpgtool`. pmxcfs has one group for the database and one for the nodes' status.
pub fn process_groups(members: &[GroupMember]) -> String {
    let mut text = "Group Name\t       PID\t   Node ID\n".to_owned();
    for (name, keeps_stopped) in [("pve_dcdb_v1", false), ("pve_kvstore_v1", true)] {
        text += &format!("{name}\\x00\n");
        for GroupMember { id, address, .. } in
            members.iter().filter(|member| keeps_stopped || !member.has_stopped)
        {
            text += &format!("\t\t{:>10}\t{id:>10} ({address})\n", 1365);
        }
    }
    text
}
