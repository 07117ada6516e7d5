//! Common mistakes in inventories. Each one modifies a valid inventory and specifies what the refusal must mention.

use super::builder::InventoryBuilder;
use crate::lab::layout::Link;
use crate::lab::{LINKS, Node};

/// A mistake in an inventory.
pub struct Fault {
    /// A short description of the mistake, usable as a file name.
    pub name: &'static str,
    /// Introduces the mistake. The first index selects the host to modify, and the second selects the host from which a
    /// wrong value is copied.
    pub inject: fn(&mut InventoryBuilder, usize, usize),
    /// The texts that the refusal must contain. `HOST` and `OTHER` stand for the inventory names of the two hosts, and
    /// `|` separates alternatives.
    pub expected_texts: &'static [&'static str],
}

/// Returns the fourth node, which belongs to a separate cluster named `other`.
pub fn foreign_node() -> Node {
    Node::first(4)[3]
}

const fn fault(
    name: &'static str,
    inject: fn(&mut InventoryBuilder, usize, usize),
    expected_texts: &'static [&'static str],
) -> Fault {
    Fault { name, inject, expected_texts }
}

/// All mistakes that are tested.
pub const ALL: &[Fault] = &[
    fault("addresses-swapped", swap_addresses, &["HOST", "OTHER", "addresses of the two|ansible_host"]),
    fault(
        "address-duplicated",
        |builder, host_index, other_index| {
            builder.set(host_index, "ansible_host", builder.get(other_index, "ansible_host"))
        },
        &["HOST", "OTHER", "address"],
    ),
    fault(
        "host-missing",
        |builder, host_index, _| {
            builder.args = vec!["--limit".to_owned(), format!("!{}", builder.hosts[host_index].0)]
        },
        &["HOST", "--limit"],
    ),
    fault(
        "cluster-name-underscore",
        |builder, _, _| builder.set_for_all("cluster_name", "home_lab"),
        &["cluster_name|cluster name", "home_lab", "letters, digits or hyphens"],
    ),
    fault(
        "member-of-another-cluster",
        add_foreign_node,
        &["pve4", "other", "sddc.pve.reset|sddc.pve.remove|pve_cluster_reset"],
    ),
    fault(
        "link-of-one-host-only",
        |builder, host_index, _| builder.set(host_index, "pve_link1", address(host_index, LINKS[1])),
        &["HOST", "pve_link1|link 1|links"],
    ),
    fault(
        "cluster-name-misspelt",
        |builder, _, _| {
            builder.vars.retain(|(name, _)| name != "cluster_name");
            builder.set_for_all("clustername", "homelab");
        },
        &["clustername", "did you mean cluster_name?", "pve_spelling_ignore=clustername"],
    ),
    fault(
        "password-wrong",
        |builder, _, _| {
            builder.set_for_all("pve_join_method", "api");
            builder.set_for_all("pve_join_password", "Wrong-Pass-77");
        },
        &["cannot log in to pve1 with pve_join_password", "nothing was changed"],
    ),
    fault(
        "host-twice",
        |builder, _, other_index| {
            let host = (
                format!("{}.home.example", builder.hosts[other_index].0),
                builder.hosts[other_index].1.clone(),
            );
            builder.hosts.push(host);
        },
        &["OTHER", "OTHER.home.example"],
    ),
    fault(
        "host-twice-by-alias",
        |builder, _, other_index| {
            let host = ("spare".to_owned(), builder.hosts[other_index].1.clone());
            builder.hosts.push(host);
        },
        &["OTHER", "spare"],
    ),
    fault(
        "host-misspelt",
        |builder, host_index, _| {
            builder.hosts[host_index] = (builder.hosts[host_index].0.replace("pve", "pvee"), Vec::new())
        },
        &["HOST", "make every host reachable|is unreachable|are unreachable"],
    ),
    fault(
        "address-misspelt",
        |builder, host_index, _| builder.set(host_index, "ansible_host", foreign_node().address(LINKS[0])),
        &["HOST", "pve4", "correct the name in the inventory|ansible_host"],
    ),
    fault(
        "address-truncated",
        |builder, host_index, _| {
            let truncated = address(host_index, LINKS[0])
                .rsplit_once('.')
                .map(|(prefix, _)| prefix.to_owned())
                .unwrap_or_default();
            builder.set(host_index, "ansible_host", truncated);
        },
        &["HOST", "make every host reachable|is unreachable|are unreachable"],
    ),
    fault(
        "port-misspelt",
        |builder, host_index, _| builder.set(host_index, "ansible_port", "2200"),
        &["HOST", "make every host reachable|is unreachable|are unreachable"],
    ),
    fault(
        "link-of-another-host",
        |builder, host_index, other_index| {
            builder.set(host_index, "pve_link0", address(other_index, LINKS[0]))
        },
        &["HOST", "OTHER", "pve_link0|link 0"],
    ),
    fault(
        "link-of-foreign-node",
        |builder, host_index, _| {
            set_links(builder);
            builder.set(host_index, "pve_link1", foreign_node().address(LINKS[1]));
        },
        &["HOST", "pve_link1|link 1"],
    ),
    fault(
        "links-the-same",
        |builder, host_index, _| {
            set_links(builder);
            builder.set(host_index, "pve_link1", address(host_index, LINKS[0]));
        },
        &["HOST", "pve_link1|link 1"],
    ),
    fault(
        "links-swapped",
        |builder, host_index, _| {
            set_links(builder);
            builder.set(host_index, "pve_link0", address(host_index, LINKS[1]));
            builder.set(host_index, "pve_link1", address(host_index, LINKS[0]));
        },
        &["HOST", "pve_link0|link 0"],
    ),
    fault(
        "link-no-address",
        |builder, host_index, _| {
            set_links(builder);
            builder.set(host_index, "pve_link1", "10.93.0.300");
        },
        &["HOST", "10.93.0.300", "pve_link1|link 1"],
    ),
    fault(
        "link-priority-misspelt",
        |builder, host_index, _| {
            set_links(builder);
            builder.set(host_index, "pve_link1", format!("\"{},prio=20\"", address(host_index, LINKS[1])));
        },
        &["HOST", "prio=20", "pve_link1|link 1"],
    ),
    fault(
        "links-in-no-network",
        |builder, _, _| builder.set_for_all("pve_links", "{\"0\": \"198.51.100.0/24\"}"),
        &["pve1", "198.51.100.0/24", "correct the network|pve_links"],
    ),
    fault(
        "address-of-another-host",
        |builder, host_index, other_index| {
            builder.set(host_index, "pve_address", address(other_index, LINKS[0]))
        },
        &["HOST", "OTHER", "pve_address"],
    ),
    fault(
        "cluster-name-long",
        |builder, _, _| builder.set_for_all("cluster_name", "the-cluster-at-home"),
        &["cluster_name|cluster name", "the-cluster-at-home", "15"],
    ),
    fault(
        "cluster-name-empty",
        |builder, _, _| builder.set_for_all("cluster_name", ""),
        &["cluster_name|cluster name", "1 to 15"],
    ),
    fault(
        "nodeid-duplicated",
        |builder, host_index, other_index| {
            builder.set(host_index, "pve_nodeid", "7");
            builder.set(other_index, "pve_nodeid", "7");
        },
        &["HOST", "OTHER", "pve_nodeid|node ID"],
    ),
    fault(
        "nodeid-0",
        |builder, host_index, _| builder.set(host_index, "pve_nodeid", "0"),
        &["HOST", "pve_nodeid|node ID"],
    ),
    fault(
        "nodeid-not-numeric",
        |builder, host_index, _| builder.set(host_index, "pve_nodeid", "first"),
        &["HOST", "pve_nodeid|node ID", "first"],
    ),
    fault(
        "node-name-unknown",
        |builder, host_index, _| builder.set(host_index, "pve_node_name", "pve9"),
        &["HOST", "pve9", "pve_node_name"],
    ),
    fault(
        "node-name-of-another",
        |builder, host_index, other_index| {
            builder.set(host_index, "pve_node_name", builder.hosts[other_index].0.clone())
        },
        &["HOST", "OTHER", "pve_node_name"],
    ),
    fault(
        "primary-unknown",
        |builder, _, _| builder.set_for_all("pve_primary", "pve9"),
        &["pve_primary", "pve9", "pve1"],
    ),
    fault("group-misspelt", |builder, _, _| builder.group = "proxmox_node".to_owned(), &["pve_group"]),
    fault("group-empty", |builder, _, _| builder.hosts.clear(), &["read no hosts", "hosts.ini"]),
    fault(
        "group-unknown",
        |builder, _, _| builder.args = vec!["-e".to_owned(), "pve_group=hypervisors".to_owned()],
        &["pve_group", "hypervisors"],
    ),
    fault(
        "votes-negative",
        |builder, host_index, _| builder.set(host_index, "pve_votes", "-1"),
        &["HOST", "pve_votes|votes"],
    ),
    fault(
        "votes-not-numeric",
        |builder, host_index, _| builder.set(host_index, "pve_votes", "two"),
        &["HOST", "pve_votes|votes", "two"],
    ),
    fault(
        "join-method-misspelt",
        |builder, _, _| builder.set_for_all("pve_join_method", "brokred"),
        &["pve_join_method", "brokred", "brokered"],
    ),
];

fn address(host_index: usize, link: Link) -> String {
    Node::first(4)[host_index].address(link)
}

fn swap_addresses(inventory: &mut InventoryBuilder, host_index: usize, other_index: usize) {
    let (own_address, other_address) =
        (inventory.get(host_index, "ansible_host"), inventory.get(other_index, "ansible_host"));
    inventory.set(host_index, "ansible_host", other_address);
    inventory.set(other_index, "ansible_host", own_address);
}

fn add_foreign_node(inventory: &mut InventoryBuilder, _: usize, _: usize) {
    inventory
        .hosts
        .push((foreign_node().name(), vec![("ansible_host".to_owned(), foreign_node().address(LINKS[0]))]));
}

/// Sets the correct addresses of both links on every host.
fn set_links(inventory: &mut InventoryBuilder) {
    for host_index in 0..inventory.hosts.len() {
        for link in LINKS {
            inventory.set(host_index, &format!("pve_link{}", link.0), address(host_index, link));
        }
    }
}
