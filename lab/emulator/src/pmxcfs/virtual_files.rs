//! The generated files of /etc/pve, which are not stored in the tree: `.members`, `.version`, `.vmlist`, `.clusterlog`,
//! `.rrd`, `.debug` and the symlinks to the node's own directory. Their format follows the golden transcripts.

use std::collections::BTreeMap;

use super::cfs::{Cfs, State};
use super::listings;
use super::tree::Tree;

/// Names and modes of the virtual files.
pub const FILES: [(&str, u16); 6] = [
    (".members", 0o440),
    (".version", 0o440),
    (".vmlist", 0o440),
    (".clusterlog", 0o440),
    (".rrd", 0o440),
    (".debug", 0o640),
];

/// The names of the symlinks and their targets, relative to the node's directory.
const LINKS: [(&str, &str); 4] =
    [("local", ""), ("lxc", "/lxc"), ("openvz", "/openvz"), ("qemu-server", "/qemu-server")];

/// The files for which `.version` has a change counter, in the order in which it lists them.
const OBSERVED_FILES: [&str; 43] = [
    "corosync.conf",
    "corosync.conf.new",
    "storage.cfg",
    "user.cfg",
    "domains.cfg",
    "notifications.cfg",
    "priv/notifications.cfg",
    "priv/shadow.cfg",
    "priv/acme/plugins.cfg",
    "priv/tfa.cfg",
    "priv/token.cfg",
    "priv/wg-keys.cfg",
    "datacenter.cfg",
    "vzdump.cron",
    "vzdump.conf",
    "jobs.cfg",
    "ha/crm_commands",
    "ha/manager_status",
    "ha/resources.cfg",
    "ha/rules.cfg",
    "ha/groups.cfg",
    "ha/fence.cfg",
    "status.cfg",
    "replication.cfg",
    "ceph.conf",
    "sdn/vnets.cfg",
    "sdn/zones.cfg",
    "sdn/controllers.cfg",
    "sdn/subnets.cfg",
    "sdn/ipams.cfg",
    "sdn/mac-cache.json",
    "sdn/pve-ipam-state.json",
    "sdn/dns.cfg",
    "sdn/fabrics.cfg",
    "sdn/route-maps.cfg",
    "sdn/prefix-lists.cfg",
    "sdn/.running-config",
    "virtual-guest/cpu-models.conf",
    "virtual-guest/profiles.cfg",
    "firewall/cluster.fw",
    "mapping/directory.cfg",
    "mapping/pci.cfg",
    "mapping/usb.cfg",
];

/// Returns the target if `name` is one of the symlinks.
pub fn link_target(name: &str, nodename: &str) -> Option<String> {
    let (_, suffix) = LINKS.iter().find(|(link, _)| *link == name)?;
    Some(format!("nodes/{nodename}{suffix}"))
}

pub fn link_names() -> impl Iterator<Item = &'static str> {
    LINKS.iter().map(|(name, _)| *name)
}

/// The change counters in `.version` and `.vmlist`, which are reset whenever pmxcfs restarts.
#[derive(Default)]
pub struct Counters {
    files: BTreeMap<&'static str, (u64, u64)>,
    guests: Vec<(u32, u64)>,
    guest_list: u64,
}

impl Counters {
    fn update(&mut self, tree: &Tree) {
        for path in OBSERVED_FILES {
            let version = tree.lookup(path).map_or(0, |entry| entry.version);
            let counter = self.files.entry(path).or_insert((version, 1));
            if counter.0 != version {
                *counter = (version, counter.1 + 1);
            }
        }
        let guests: Vec<_> = tree.guests().map(|guest| (guest.id, guest.version)).collect();
        if guests != self.guests {
            self.guests = guests;
            self.guest_list += 1;
        }
    }
}

/// Returns the content of a virtual file.
pub fn content(name: &str, cfs: &Cfs, state: &State, counters: &mut Counters) -> Option<String> {
    counters.update(&state.tree);
    Some(match name {
        ".members" => members(cfs, state),
        ".vmlist" => guest_list(&state.tree, counters),
        ".version" => versions(cfs, state, counters),
        ".clusterlog" => format!("{{\n\"data\": [\n{}\n]\n}}\n", state.log.join(",\n")),
        ".rrd" => {
            format!("pve-storage-9.0/{}/local:{}:270553174016:22581895168\n", cfs.nodename, cfs.started)
        }
        ".debug" => format!("{}\n", u8::from(state.debug)),
        _ => return None,
    })
}

fn members(cfs: &Cfs, state: &State) -> String {
    let cluster =
        state.info.as_ref().filter(|_| cfs.in_cluster).map(|info| (info.name.as_str(), info.version));
    listings::members(&cfs.nodename, state.members_version, cluster, state.is_quorate, &state.members)
}

fn guest_list(tree: &Tree, counters: &Counters) -> String {
    let guests: Vec<_> = tree.guests().collect();
    let rows = guests.iter().map(|guest| ((guest.node.as_str(), guest.kind, guest.id), guest.version));
    listings::guests(counters.guest_list, rows)
}

fn versions(cfs: &Cfs, state: &State, counters: &Counters) -> String {
    let mut out = format!(
        "{{\n\"starttime\": {},\n\"clinfo\": {},\n\"vmlist\": {},\n",
        cfs.started, state.members_version, counters.guest_list
    );
    for path in OBSERVED_FILES {
        let count = counters.files.get(path).map_or(1, |(_, count)| *count);
        out.push_str(&format!("\"{path}\": {count},\n"));
    }
    let mut nodes: Vec<&str> = state
        .members
        .iter()
        .filter(|(_, member)| member.address.is_some())
        .map(|(name, _)| name.as_str())
        .collect();
    if nodes.is_empty() {
        nodes.push(&cfs.nodename);
    }
    let node_entry = |name: &str| {
        format!("\"{name}\": {{\n\"tasklist\": 1,\n\"kv/network\": 1,\n\"kv/version-info\": 0}}")
    };
    let stores: Vec<String> = nodes.into_iter().map(node_entry).collect();
    out.push_str(&format!("\"kvstore\": {{\n{}\n}}\n}}\n", stores.join("\n,\n")));
    out
}
