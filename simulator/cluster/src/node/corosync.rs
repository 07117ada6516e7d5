//! corosync: which nodes form a ring, and whether the ring has quorum (votequorum(5)). Quorum devices and the special
//! options of votequorum are not modelled.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use pve_lab::corosync_conf::{CorosyncConf, node_name};

use crate::world::{Event, World};

pub const LOCAL_CONF: &str = "/etc/corosync/corosync.conf";
pub const AUTHKEY: &str = "/etc/corosync/authkey";
/// How long knet needs to find a node.
const JOIN_DELAY: Duration = Duration::from_secs(2);
/// How long a ring needs to give up on a node that has stopped responding.
const LOSS_DELAY: Duration = Duration::from_secs(5);

/// An entry of the node list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub name: String,
    pub id: u32,
    pub votes: u32,
    pub links: BTreeMap<u8, IpAddr>,
}

/// The parts of corosync.conf that determine membership.
#[derive(Debug)]
pub struct Config {
    pub cluster_name: String,
    pub version: u64,
    pub members: Vec<Member>,
}

impl Config {
    /// Parses a corosync.conf with the emulator's parser, which is independent of the product's.
    pub fn parse(text: &str) -> Option<Self> {
        let conf = CorosyncConf::parse(text).ok()?;
        let member = |section: &pve_lab::corosync_conf::Section| {
            let link = |number: u8| Some((number, section.get(&format!("ring{number}_addr"))?.parse().ok()?));
            Some(Member {
                name: node_name(section).to_owned(),
                id: section.get("nodeid")?.parse().ok()?,
                votes: section.get("quorum_votes").unwrap_or("1").parse().ok()?,
                links: (0..8).filter_map(link).collect(),
            })
        };
        let members = conf.nodes().iter().map(member).collect::<Option<_>>()?;
        Some(Self {
            cluster_name: conf.totem()?.get("cluster_name")?.to_owned(),
            version: conf.version()?,
            members,
        })
    }

    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    fn votes(&self) -> u32 {
        self.members.iter().map(|member| member.votes).sum()
    }
}

/// A running corosync.
#[derive(Clone)]
pub struct Corosync {
    pub config: Arc<Config>,
    pub own: Member,
    pub key: Arc<[u8]>,
    pub expected_votes: u32,
    /// The nodes in this node's ring, including itself.
    pub ring: Vec<usize>,
    pub ring_number: u64,
    has_met_others: bool,
}

/// The votes in a ring.
pub struct Votes {
    pub total: u32,
    pub expected: u32,
}

impl Votes {
    pub fn quorum(&self) -> u32 {
        self.expected / 2 + 1
    }
}

impl World {
    pub fn corosync(&self, node: usize) -> Option<&Corosync> {
        self.nodes[node].corosync.as_ref()
    }

    pub fn ring(&self, node: usize) -> Vec<usize> {
        self.corosync(node).map(|corosync| corosync.ring.clone()).unwrap_or_default()
    }

    pub fn votes(&self, node: usize) -> Votes {
        let members = || self.ring(node).into_iter().filter_map(|member| self.corosync(member));
        let total = members().map(|member| member.own.votes).sum();
        Votes { total, expected: members().map(|member| member.expected_votes).fold(total, u32::max) }
    }

    pub fn is_quorate(&self, node: usize) -> bool {
        let votes = self.votes(node);
        votes.total >= votes.quorum()
    }

    fn local_config(&self, node: usize) -> Option<(Arc<Config>, Member)> {
        let config = Config::parse(&self.text(node, LOCAL_CONF)?)?;
        let own = config.member(&self.nodes[node].name)?.clone();
        Some((Arc::new(config), own))
    }

    /// Starts corosync. Returns false if its configuration or key is unusable.
    pub fn start_corosync(&mut self, node: usize) -> bool {
        let key =
            self.lookup(node, AUTHKEY, true).ok().map(|entry| entry.data).filter(|key| key.len() >= 128);
        let (Some((config, own)), Some(key)) = (self.local_config(node), key) else { return false };
        let expected_votes = config.votes();
        self.nodes[node].corosync = Some(Corosync {
            config,
            own,
            key,
            expected_votes,
            ring: vec![node],
            ring_number: 1,
            has_met_others: false,
        });
        self.update_rings();
        true
    }

    /// Stops corosync. A node that leaves in an orderly way tells the others, so they need not wait for it.
    pub fn stop_corosync(&mut self, node: usize, is_orderly: bool) {
        let told = Vec::from_iter(
            self.ring(node).into_iter().filter(|other| is_orderly && self.can_reach(node, *other)),
        );
        self.nodes[node].corosync = None;
        for other in told {
            self.nodes[other]
                .corosync
                .iter_mut()
                .for_each(|corosync| corosync.ring.retain(|member| *member != node));
        }
        self.disconnect_pmxcfs(node);
        self.update_rings();
    }

    /// Makes every member of a node's ring read its own corosync.conf again.
    pub fn reload_corosync(&mut self, node: usize) -> bool {
        let members =
            Vec::from_iter(self.ring(node).into_iter().filter(|member| self.can_reach(node, *member)));
        for &member in &members {
            let loaded = self.local_config(member);
            let (Some(corosync), Some((config, own))) = (&mut self.nodes[member].corosync, loaded) else {
                continue;
            };
            // The address of an existing link cannot be changed by a reload (totemconfig.c, `check_things_have_not_changed`).
            let changes_address = corosync.config.members.iter().any(|old| {
                let new = config.members.iter().find(|new| new.id == old.id);
                new.is_some_and(|new| {
                    old.links
                        .iter()
                        .any(|(number, address)| new.links.get(number).is_some_and(|other| other != address))
                })
            });
            if !changes_address {
                let text = format!("corosync loads config version {}", config.version);
                (corosync.expected_votes, corosync.config, corosync.own) = (config.votes(), config, own);
                self.log(member, &text);
            }
        }
        self.update_rings();
        !members.is_empty()
    }

    /// Whether knet connects two nodes over this link.
    pub fn is_link_up(&self, first: usize, second: usize, link: u8) -> bool {
        let (Some(a), Some(b)) = (self.corosync(first), self.corosync(second)) else { return false };
        let knows = |from: &Corosync, to: &Corosync| {
            let entry = from.config.members.iter().find(|member| member.id == to.own.id);
            to.own
                .links
                .get(&link)
                .is_some_and(|address| entry.and_then(|entry| entry.links.get(&link)) == Some(address))
        };
        self.can_reach(first, second) && a.key == b.key && knows(a, b) && knows(b, a)
    }

    fn is_connected(&self, first: usize, second: usize) -> bool {
        first == second || (0..8).any(|link| self.is_link_up(first, second, link))
    }

    /// Whether a ring has a member that no longer responds. No message is delivered until a new ring has formed.
    pub fn is_ring_stalled(&self, node: usize) -> bool {
        self.ring(node).into_iter().any(|member| !self.is_connected(node, member))
    }

    /// Returns the rings that the nodes would form now. Every member of a ring must reach every other member.
    fn possible_rings(&self) -> Vec<Vec<usize>> {
        let mut rings: Vec<Vec<usize>> = Vec::new();
        for node in (0..self.nodes.len()).filter(|node| self.corosync(*node).is_some()) {
            match rings.iter_mut().find(|ring| ring.iter().all(|member| self.is_connected(node, *member))) {
                Some(ring) => ring.push(node),
                None => rings.push(vec![node]),
            }
        }
        rings
    }

    /// Schedules a change of membership if one is due.
    pub fn update_rings(&mut self) {
        self.changes += 1;
        let is_due =
            self.possible_rings().iter().any(|ring| ring.iter().any(|node| self.ring(*node) != *ring));
        if is_due && !self.events.iter().any(|(_, event)| *event == Event::FormRings) {
            let has_loss = (0..self.nodes.len()).any(|node| self.is_ring_stalled(node));
            self.schedule(if has_loss { LOSS_DELAY } else { JOIN_DELAY }, Event::FormRings);
        }
        self.check_single_quorum();
    }

    pub fn form_rings(&mut self) {
        // A node exits if the first ring that it shares with others has a newer configuration (cmap.c,
        // `cmap_sync_activate`).
        for ring in self.possible_rings() {
            let newest = ring.iter().filter_map(|node| Some(self.corosync(*node)?.config.version)).max();
            for node in ring {
                if self
                    .corosync(node)
                    .is_some_and(|own| !own.has_met_others && Some(own.config.version) < newest)
                {
                    self.log(node, "corosync exits, because the others have a newer config version");
                    self.nodes[node].corosync = None;
                    self.disconnect_pmxcfs(node);
                    self.set_unit_state(node, "corosync.service", "failed");
                }
            }
        }
        for ring in self.possible_rings() {
            let number =
                ring.iter().filter_map(|node| Some(self.corosync(*node)?.ring_number)).max().unwrap_or(0) + 1;
            if ring.iter().all(|node| self.ring(*node) == ring) {
                continue;
            }
            for &node in &ring {
                if let Some(corosync) = &mut self.nodes[node].corosync {
                    (corosync.ring, corosync.ring_number) = (ring.clone(), number);
                    corosync.has_met_others |= ring.len() > 1;
                }
            }
            let names = Vec::from_iter(ring.iter().map(|node| self.nodes[*node].name.as_str())).join(" ");
            self.log(ring[0], &format!("new ring: {names}; quorate: {}", self.is_quorate(ring[0])));
            self.synchronise_pmxcfs(ring[0]);
        }
        self.check_single_quorum();
    }
}
