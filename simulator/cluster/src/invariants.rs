//! What must be true of a simulated world. Nothing here uses the product's code or believes its results.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::node::corosync::{AUTHKEY, Config, LOCAL_CONF};
use crate::node::install::CONTROLLER_KEY;
use crate::node::pmxcfs::{DATABASE, SHARED_CONF, guest_of};
use crate::node::systemd::{COROSYNC, PMXCFS};
use crate::programs::certificates;
use crate::world::World;

/// The configuration files of guests, by guest ID.
pub type Guests = BTreeMap<u32, Arc<[u8]>>;

impl World {
    /// The controller's key opens a running node at any moment.
    pub fn check_root_login(&mut self, node: usize) {
        if self.nodes[node].has_booted && !self.accepts_key(node, CONTROLLER_KEY) {
            self.violate(format!("root cannot log in on {}", self.nodes[node].name));
        }
    }

    /// A cluster never has two quorate parts. A ring that has not noticed a loss yet delivers no messages.
    pub fn check_single_quorum(&mut self) {
        let is_active = |node: &usize| {
            self.corosync(*node).is_some() && self.is_quorate(*node) && !self.is_ring_stalled(*node)
        };
        let quorate: Vec<_> = (0..self.nodes.len()).filter(is_active).collect();
        let key = |node: usize| self.corosync(node).map(|corosync| &corosync.key);
        if quorate.iter().any(|a| quorate.iter().any(|b| key(*a) == key(*b) && !self.ring(*a).contains(b))) {
            self.violate("two parts of the cluster are quorate".to_owned());
        }
    }

    /// Returns the guests in the pmxcfs of any node, or on the disk of a node that has been shut down.
    pub fn guests(&self) -> Guests {
        let databases: Vec<_> = (0..self.nodes.len())
            .filter_map(|node| {
                if self.nodes[node].is_shut_down {
                    self.database_in(&self.text(node, DATABASE)?)
                } else {
                    Some(self.pmxcfs(node)?.database.clone())
                }
            })
            .collect();
        let files = databases.iter().flat_map(|database| &database.tree);
        files.filter_map(|(path, entry)| Some((guest_of(path)?.2, entry.data.clone()))).collect()
    }

    /// Every guest's configuration is in a file on some disk, or in a database that such a file holds.
    pub fn check_guests_survive(&mut self, guests: &Guests) {
        for (id, config) in guests {
            let holds = |text: String| {
                let database = self.database_in(&text);
                database.is_some_and(|database| database.tree.values().any(|entry| entry.data == *config))
                    || text.as_bytes() == &**config
            };
            if !self
                .nodes
                .iter()
                .flat_map(|machine| machine.disk.tree.values())
                .any(|entry| holds(entry.text()))
            {
                self.violate(format!("the configuration of guest {id} exists nowhere"));
            }
        }
    }

    /// Returns why a node is not a healthy standalone node.
    pub fn standalone_problem(&self, node: usize) -> Option<String> {
        let remnant =
            [LOCAL_CONF, SHARED_CONF, AUTHKEY].into_iter().find(|path| self.text(node, path).is_some());
        let problem = match remnant {
            Some(path) => Some(format!("{path} exists")),
            None if self.corosync(node).is_some() => Some("corosync is running".to_owned()),
            None => self.node_problem(node),
        };
        problem
            .map(|problem| format!("{} is not a healthy standalone node: {problem}", self.nodes[node].name))
    }

    /// Returns why these nodes are not a healthy cluster with exactly these links.
    pub fn cluster_problem(&self, members: &[usize], links: &[u8]) -> Option<String> {
        members.iter().find_map(|&node| {
            let problem = self.node_problem(node).or_else(|| self.member_problem(node, members, links))?;
            Some(format!("{} is not a healthy member: {problem}", self.nodes[node].name))
        })
    }

    fn node_problem(&self, node: usize) -> Option<String> {
        let text = |path: &str| self.text(node, path).unwrap_or_default();
        let certificate = text("/etc/pve/local/pve-ssl.pem");
        first_unmet([
            (
                self.unit_state(node, PMXCFS) == "active" && !text(DATABASE).is_empty(),
                "pve-cluster is not running",
            ),
            (
                self.is_pmxcfs_quorate(node) && self.pmxcfs(node).is_some_and(|pmxcfs| !pmxcfs.is_broken),
                "/etc/pve is not writable",
            ),
            (
                certificates::is_signed_by(&certificate, &text("/etc/pve/pve-root-ca.pem")),
                "its certificate is not from its CA",
            ),
            (
                self.nodes[node].served_certificate == Some(certificate),
                "its API does not serve its certificate",
            ),
            (self.accepts_key(node, CONTROLLER_KEY), "root cannot log in"),
        ])
    }

    fn member_problem(&self, node: usize, members: &[usize], links: &[u8]) -> Option<String> {
        let shared = self.text(node, SHARED_CONF);
        let (Some(corosync), Some(config)) = (self.corosync(node), shared.as_deref().and_then(Config::parse))
        else {
            return Some("it is not in a cluster".to_owned());
        };
        let own_key = self.text(node, "/root/.ssh/id_rsa.pub").unwrap_or_default();
        let is_linked = |other: &usize| links.iter().all(|link| self.is_link_up(node, *other, *link));
        let stored_key = self.lookup(node, AUTHKEY, true).ok().map(|entry| entry.data);
        first_unmet([
            (
                self.unit_state(node, COROSYNC) == "active" && self.pmxcfs_group(node) == members,
                "not all members are online",
            ),
            (config.members.len() == members.len(), "corosync.conf lists other nodes"),
            (corosync.config.version == config.version, "corosync has loaded another configuration"),
            (
                self.text(node, LOCAL_CONF) == shared && stored_key.as_ref() == Some(&corosync.key),
                "/etc/corosync is outdated",
            ),
            (
                corosync.own.links.keys().eq(links) && members.iter().all(is_linked),
                "its links are not the requested ones",
            ),
            (
                members.iter().all(|other| self.accepts_key(*other, &own_key)),
                "it cannot log in on every member",
            ),
        ])
    }
}

fn first_unmet<const COUNT: usize>(conditions: [(bool, &str); COUNT]) -> Option<String> {
    conditions.into_iter().find(|(holds, _)| !holds).map(|(_, problem)| problem.to_owned())
}
