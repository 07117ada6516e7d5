//! The table of the files in /etc/pve. It follows the files that pmxcfs observes (pve-cluster `PVE/Cluster.pm`), the
//! schemas of their parsers, and the files that Proxmox VE writes directly.

use super::Kind::*;
use super::Place::{Column, IdAfter, IdBefore, List, Property};
use super::Subject::{Address, BoundNode, Guest, Host, Node, Storage};
use super::Syntax::{AppliedSdn, Commands, Cron, Firewall, KeyValues, Records, Sections};
use super::{Field, Kind, Row, Syntax};

const HA: &str = "domain-ha";
const SDN: &str = "domain-sdn";
const NODES: Field = ("nodes", List, Node);
/// The options of vzdump (pve-guest-common `PVE/VZDump/Common.pm`).
const BACKUP: &[Field] = &[
    ("node", List, Node),
    ("vmid", List, Guest),
    ("exclude", List, Guest),
    ("storage", List, Storage),
    ("fleecing", Property("storage"), Storage),
];

/// The first row that matches a path applies.
pub(super) static ROWS: &[Row] = &[
    files(Generated, &[".clusterlog", ".debug", ".members", ".rrd", ".version", ".vmlist"]),
    files(Generated, &["local", "lxc", "openvz", "qemu-server"]),
    files(Lock, &["priv/lock", "priv/lock/**", "sdn/.lock"]),
    files(Status, &["ha/manager_status", "ha/manager_status.tmp.{number}"]),
    files(Status, &["ha/crm_commands", "ha/crm_commands.tmp.{number}"]),
    files(Status, &["nodes/{node}/lrm_status", "nodes/{node}/lrm_status.tmp.{number}"]),
    files(Status, &["priv/sddc-pve-seen", "priv/sddc-pve-seen/**"]),
    files(Collection, &["priv/sddc-pve", "priv/sddc-pve/**"]),
    // The cluster.
    files(Identity, &["cluster-id", "pve-root-ca.pem", "priv/pve-root-ca.key", "priv/pve-root-ca.srl"]),
    files(Identity, &["authkey.pub", "authkey.pub.old", "priv/authkey.key", "priv/authkey.key.old"]),
    files(Identity, &["pve-www.key"]),
    // These have names and addresses, which `corosync_conf`, `known_hosts` and `root_keys` read and change.
    files(Membership, &["corosync.conf", "corosync.conf.new", "priv/known_hosts", "priv/authorized_keys"]),
    files(Settings, &["datacenter.cfg"]).with(
        KeyValues,
        &[("migration", Property("network"), Address), ("replication", Property("network"), Address)],
    ),
    files(Settings, &["status.cfg"]).with(Sections, &[("server", List, Host)]),
    files(Settings, &["priv/metricserver/*.pw"]),
    files(Settings, &["notifications.cfg"]).with(Sections, &[("server", List, Host)]),
    files(Settings, &["priv/notifications.cfg", "notification-templates/**"]),
    files(Settings, &["priv/acme/plugins.cfg"]).with(Sections, &[NODES]),
    files(Settings, &["priv/acme/*"]),
    // Nodes and guests. The guests' configurations have storage IDs, which `guest_config` reads.
    files(Certificate, &["nodes/{node}/pve-ssl.pem", "nodes/{node}/pve-ssl.key"]),
    files(HostKey, &["nodes/{node}/ssh_known_hosts"]),
    files(NodeSettings, &["nodes/{node}/pveproxy-ssl.key", "nodes/{node}/pveproxy-ssl.pem"]),
    files(NodeSettings, &["nodes/{node}/host.fw"]).with(Firewall, &[]).locked("firewall-host-{node}"),
    files(NodeSettings, &["nodes/{node}/config"]),
    files(GuestConfig, &["nodes/{node}/qemu-server/{guest}.conf", "nodes/{node}/lxc/{guest}.conf"]),
    files(GuestConfig, &["nodes/{node}/openvz/{guest}.conf"]),
    files(Settings, &["virtual-guest/cpu-models.conf", "virtual-guest/profiles.cfg"]),
    files(Settings, &["virtual-guest/used-guest-ids"]),
    files(Settings, &["mapping/directory.cfg", "mapping/pci.cfg", "mapping/usb.cfg"])
        .with(Sections, &[("map", Property("node"), Node)]),
    // Users and permissions.
    files(Settings, &["user.cfg"]).with(
        Records,
        &[
            ("acl", Column(2, "/nodes/"), Node),
            ("acl", Column(2, "/vms/"), Guest),
            ("acl", Column(2, "/storage/"), Storage),
            ("pool", Column(3, ""), Guest),
            ("pool", Column(4, ""), Storage),
        ],
    ),
    files(Settings, &["domains.cfg"]).with(Sections, &[("server1", List, Host), ("server2", List, Host)]),
    files(Settings, &["priv/shadow.cfg", "priv/tfa.cfg", "priv/token.cfg"]),
    files(Settings, &["priv/realm/*.pw", "priv/ldap/*.pw", "priv/jobs/realm-sync-*.json"]),
    // Storages. A plugin may use any extension, and the keys in `priv/zfs` are named after a portal.
    files(Settings, &["storage.cfg"]).with(
        Sections,
        &[
            NODES,
            ("base", List, Storage),
            ("server", List, Host),
            ("portal", List, Host),
            ("portals", List, Host),
            ("monhost", List, Host),
        ],
    ),
    files(Settings, &["multipath.cfg"]).with(Sections, &[NODES]),
    files(Settings, &["multipath-overrides.conf"]),
    files(StorageSecret, &["priv/storage/{storage}.master.pem", "priv/storage/{storage}.*"]),
    files(StorageSecret, &["priv/ceph/{storage}.*", "priv/{storage}.cred", "priv/zfs/*"]),
    // ceph.conf has the names and addresses of the nodes with daemons, which only Ceph's own tools may change.
    files(Ceph, &["ceph.conf", "ceph/ceph.client.crash.keyring"]),
    files(Ceph, &["priv/ceph.client.admin.keyring", "priv/ceph.mon.keyring"]),
    files(Settings, &["ceph/*.keyring", "priv/*.keyring", "priv/cephx-key-migration.json"]),
    // Jobs.
    files(Settings, &["jobs.cfg"]).with(Sections, BACKUP),
    files(Settings, &["vzdump.cron"]).with(Cron, BACKUP),
    files(Settings, &["vzdump.conf"]).with(KeyValues, BACKUP),
    files(Settings, &["replication.cfg"])
        .with(Sections, &[("", IdBefore('-'), Guest), ("source", List, Node), ("target", List, Node)]),
    // HA.
    files(Settings, &["ha/resources.cfg"]).with(Sections, &[("", IdBefore('-'), Guest)]).locked(HA),
    files(Placement, &["ha/rules.cfg"]).with(Sections, &[NODES, ("resources", List, Guest)]).locked(HA),
    files(Placement, &["ha/groups.cfg"]).with(Sections, &[NODES]).locked(HA),
    files(Settings, &["ha/fence.cfg"]).with(Commands, &[("node", List, Node)]).locked(HA),
    // The firewall.
    files(Settings, &["firewall/cluster.fw"]).with(Firewall, &[]).locked("firewall-cluster"),
    files(Settings, &["firewall/{guest}.fw"]).with(Firewall, &[]).locked("firewall-vm-{guest}"),
    files(Settings, &["sdn/firewall/{vnet}.fw"]).with(Firewall, &[]).locked("firewall-vnet-{vnet}"),
    // SDN.
    files(Settings, &["sdn/zones.cfg"])
        .with(
            Sections,
            &[NODES, ("exitnodes", List, Node), ("exitnodes-primary", List, Node), ("peers", List, Address)],
        )
        .locked(SDN),
    files(Settings, &["sdn/controllers.cfg"])
        .with(Sections, &[NODES, ("node", List, Node), ("peers", List, Host)])
        .locked(SDN),
    files(Settings, &["sdn/fabrics.cfg"])
        .with(Sections, &[("", IdAfter('_'), BoundNode), ("ip", List, Host), ("ip6", List, Host)])
        .locked(SDN),
    files(Settings, &["sdn/.running-config"]).with(AppliedSdn, &[]).locked(SDN),
    files(Settings, &["sdn/vnets.cfg", "sdn/subnets.cfg", "sdn/ipams.cfg", "sdn/dns.cfg"]).locked(SDN),
    files(Settings, &["sdn/route-maps.cfg", "sdn/prefix-lists.cfg", "priv/wg-keys.cfg"]).locked(SDN),
    // The leases have guest IDs, but only record who has an address. Until Proxmox VE 8.3, they were in `priv`.
    files(Settings, &["sdn/pve-ipam-state.json", "sdn/mac-cache.json", "priv/ipam.db", "priv/macs.db"]),
    // Proxmox VE and this collection replace a file through a temporary one.
    files(Temporary, &["**.tmp.{number}", ".*.sddc.*", "**/.*.sddc.*"]),
];

const fn files(kind: Kind, patterns: &'static [&'static str]) -> Row {
    Row { patterns, kind, syntax: Syntax::Other, fields: &[], lock: None }
}

impl Row {
    const fn with(self, syntax: Syntax, fields: &'static [Field]) -> Self {
        Self { syntax, fields, ..self }
    }

    const fn locked(self, name: &'static str) -> Self {
        Self { lock: Some(name), ..self }
    }
}
