//! Common mistakes in inventories. Each one modifies a valid inventory and specifies what the refusal must mention.

use super::builder::InventoryBuilder;
use crate::lab::layout::Link;
use crate::lab::{LINKS, Node};

/// A mistake in an inventory.
pub struct Fault {
    /// A short description of the mistake, usable as a file name.
    pub name: &'static str,
    /// Introduces the mistake at the host with the first index. The second index is the host that a wrong value is
    /// taken from.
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
        "address-doubled",
        |b, at, other| b.set(at, "ansible_host", b.get(other, "ansible_host")),
        &["HOST", "OTHER", "address"],
    ),
    fault(
        "host-missing",
        |b, at, _| b.args = vec!["--limit".to_owned(), format!("!{}", b.hosts[at].0)],
        &["HOST", "--limit"],
    ),
    fault(
        "cluster-name-underscore",
        |b, _, _| b.set_for_all("cluster_name", "home_lab"),
        &["cluster_name|cluster name", "home_lab", "letters, digits or hyphens"],
    ),
    fault(
        "member-of-another-cluster",
        add_foreign_node,
        &["pve4", "other", "sddc.pve.reset|sddc.pve.remove|pve_cluster_reset"],
    ),
    fault(
        "link-of-one-host-only",
        |b, at, _| b.set(at, "pve_link1", address(at, LINKS[1])),
        &["HOST", "pve_link1|link 1|links"],
    ),
    fault(
        "cluster-name-misspelt",
        |b, _, _| {
            b.vars.retain(|(name, _)| name != "cluster_name");
            b.set_for_all("clustername", "homelab");
        },
        &["clustername", "did you mean cluster_name?", "pve_spelling_ignore=clustername"],
    ),
    fault(
        "password-wrong",
        |b, _, _| {
            b.set_for_all("pve_join_method", "api");
            b.set_for_all("pve_join_password", "Wrong-Pass-77");
        },
        &["can't log in to pve1 with pve_join_password", "nothing was changed"],
    ),
    fault(
        "host-twice",
        |b, _, other| {
            let host = (format!("{}.home.example", b.hosts[other].0), b.hosts[other].1.clone());
            b.hosts.push(host);
        },
        &["OTHER", "OTHER.home.example"],
    ),
    fault(
        "host-twice-by-alias",
        |b, _, other| {
            let host = ("spare".to_owned(), b.hosts[other].1.clone());
            b.hosts.push(host);
        },
        &["OTHER", "spare"],
    ),
    fault(
        "host-misspelt",
        |b, at, _| b.hosts[at] = (b.hosts[at].0.replace("pve", "pvee"), Vec::new()),
        &["HOST", "make them reachable|can't be reached"],
    ),
    fault(
        "address-misspelt",
        |b, at, _| b.set(at, "ansible_host", foreign_node().address(LINKS[0])),
        &["HOST", "pve4", "correct either|ansible_host"],
    ),
    fault(
        "address-cut-short",
        |b, at, _| {
            let short =
                address(at, LINKS[0]).rsplit_once('.').map(|(front, _)| front.to_owned()).unwrap_or_default();
            b.set(at, "ansible_host", short);
        },
        &["HOST", "make them reachable|can't be reached"],
    ),
    fault(
        "port-misspelt",
        |b, at, _| b.set(at, "ansible_port", "2200"),
        &["HOST", "make them reachable|can't be reached"],
    ),
    fault(
        "link-of-another-host",
        |b, at, other| b.set(at, "pve_link0", address(other, LINKS[0])),
        &["HOST", "OTHER", "pve_link0|link 0"],
    ),
    fault(
        "link-of-a-stranger",
        |b, at, _| {
            set_links(b);
            b.set(at, "pve_link1", foreign_node().address(LINKS[1]));
        },
        &["HOST", "pve_link1|link 1"],
    ),
    fault(
        "links-the-same",
        |b, at, _| {
            set_links(b);
            b.set(at, "pve_link1", address(at, LINKS[0]));
        },
        &["HOST", "pve_link1|link 1"],
    ),
    fault(
        "links-swapped",
        |b, at, _| {
            set_links(b);
            b.set(at, "pve_link0", address(at, LINKS[1]));
            b.set(at, "pve_link1", address(at, LINKS[0]));
        },
        &["HOST", "pve_link0|link 0"],
    ),
    fault(
        "link-no-address",
        |b, at, _| {
            set_links(b);
            b.set(at, "pve_link1", "10.93.0.300");
        },
        &["HOST", "10.93.0.300", "pve_link1|link 1"],
    ),
    fault(
        "link-priority-misspelt",
        |b, at, _| {
            set_links(b);
            b.set(at, "pve_link1", format!("\"{},prio=20\"", address(at, LINKS[1])));
        },
        &["HOST", "prio=20", "pve_link1|link 1"],
    ),
    fault(
        "links-in-no-network",
        |b, _, _| b.set_for_all("pve_links", "{\"0\": \"198.51.100.0/24\"}"),
        &["pve1", "198.51.100.0/24", "correct the network|pve_links"],
    ),
    fault(
        "address-of-another-host",
        |b, at, other| b.set(at, "pve_address", address(other, LINKS[0])),
        &["HOST", "OTHER", "pve_address"],
    ),
    fault(
        "cluster-name-long",
        |b, _, _| b.set_for_all("cluster_name", "the-cluster-at-home"),
        &["cluster_name|cluster name", "the-cluster-at-home", "15"],
    ),
    fault(
        "cluster-name-empty",
        |b, _, _| b.set_for_all("cluster_name", ""),
        &["cluster_name|cluster name", "1 to 15"],
    ),
    fault(
        "nodeid-doubled",
        |b, at, other| {
            b.set(at, "pve_nodeid", "7");
            b.set(other, "pve_nodeid", "7");
        },
        &["HOST", "OTHER", "pve_nodeid|node id"],
    ),
    fault("nodeid-0", |b, at, _| b.set(at, "pve_nodeid", "0"), &["HOST", "pve_nodeid|node id"]),
    fault(
        "nodeid-a-word",
        |b, at, _| b.set(at, "pve_nodeid", "first"),
        &["HOST", "pve_nodeid|node id", "first"],
    ),
    fault(
        "node-name-of-nobody",
        |b, at, _| b.set(at, "pve_node_name", "pve9"),
        &["HOST", "pve9", "pve_node_name"],
    ),
    fault(
        "node-name-of-another",
        |b, at, other| b.set(at, "pve_node_name", b.hosts[other].0.clone()),
        &["HOST", "OTHER", "pve_node_name"],
    ),
    fault(
        "primary-unknown",
        |b, _, _| b.set_for_all("pve_primary", "pve9"),
        &["pve_primary", "pve9", "pve1"],
    ),
    fault("group-misspelt", |b, _, _| b.group = "proxmox_node".to_owned(), &["pve_group"]),
    fault("group-empty", |b, _, _| b.hosts.clear(), &["pve_group"]),
    fault(
        "group-unknown",
        |b, _, _| b.args = vec!["-e".to_owned(), "pve_group=hypervisors".to_owned()],
        &["pve_group", "hypervisors"],
    ),
    fault("votes-0", |b, at, _| b.set(at, "pve_votes", "0"), &["HOST", "pve_votes|votes"]),
    fault("votes-a-word", |b, at, _| b.set(at, "pve_votes", "two"), &["HOST", "pve_votes|votes", "two"]),
    fault(
        "join-method-misspelt",
        |b, _, _| b.set_for_all("pve_join_method", "brokred"),
        &["pve_join_method", "brokred", "brokered"],
    ),
];

fn address(at: usize, link: Link) -> String {
    Node::first(4)[at].address(link)
}

fn swap_addresses(inventory: &mut InventoryBuilder, at: usize, other: usize) {
    let (own, foreign) = (inventory.get(at, "ansible_host"), inventory.get(other, "ansible_host"));
    inventory.set(at, "ansible_host", foreign);
    inventory.set(other, "ansible_host", own);
}

fn add_foreign_node(inventory: &mut InventoryBuilder, _: usize, _: usize) {
    inventory.hosts.push((foreign_node().name(), vec![("ansible_host".to_owned(), foreign_node().address(LINKS[0]))]));
}

/// Sets the correct addresses of both links on every host.
fn set_links(inventory: &mut InventoryBuilder) {
    for at in 0..inventory.hosts.len() {
        for link in LINKS {
            inventory.set(at, &format!("pve_link{}", link.0), address(at, link));
        }
    }
}
