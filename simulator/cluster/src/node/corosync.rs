//! corosync: which nodes form a ring, and whether the ring has quorum (votequorum(5)). Quorum devices and the special
//! options of votequorum are not modelled.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use pve_lab::corosync_conf::{CorosyncConf, node_name};

use super::systemd::COROSYNC;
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

    /// Whether all nodes have the same links (totemconfig.c, `totem_volatile_config_validate`).
    fn has_uniform_links(&self) -> bool {
        self.members.windows(2).all(|pair| pair[0].links.keys().eq(pair[1].links.keys()))
    }

    /// Only a starting corosync checks this (totemconfig.c, `check_for_duplicate_nodeids`).
    fn has_unique_ids(&self) -> bool {
        self.members.iter().map(|member| member.id).collect::<BTreeSet<_>>().len() == self.members.len()
    }

    /// Whether an existing link has another address, which a reload refuses (totemconfig.c,
    /// `check_things_have_not_changed`).
    fn changes_address_of(&self, loaded: &Self) -> bool {
        loaded.members.iter().any(|old| {
            let mut links = self.members.iter().filter(|new| new.id == old.id).flat_map(|new| &new.links);
            links.any(|(number, new)| old.links.get(number).is_some_and(|old| old != new))
        })
    }
}

/// What a corosync last heard from a node.
#[derive(Clone)]
pub struct Peer {
    pub member: Member,
    pub config_version: u64,
    pub join_count: u32,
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
    /// Every node that has been in the ring. A node that has failed keeps its vote until a new ring forms.
    pub peers: BTreeMap<usize, Peer>,
    has_met_others: bool,
}

/// The votes in a ring.
#[derive(Default)]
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
        let Some(corosync) = self.corosync(node) else { return Votes::default() };
        let total = corosync.ring.iter().map(|member| corosync.peers[member].member.votes).sum();
        Votes { total, expected: corosync.expected_votes }
    }

    pub fn is_quorate(&self, node: usize) -> bool {
        let votes = self.votes(node);
        votes.total >= votes.quorum()
    }

    /// Reads a node's corosync.conf and key, and returns a corosync that is in no ring yet.
    fn load_corosync(&self, node: usize) -> Option<Corosync> {
        let key =
            self.lookup(node, AUTHKEY, true).ok().map(|entry| entry.data).filter(|key| key.len() >= 128)?;
        let config = Config::parse(&self.text(node, LOCAL_CONF)?).filter(Config::has_uniform_links)?;
        // If no entry has the host name, corosync looks for a name that resolves to a local address (totemconfig.c,
        // `find_local_node`).
        let is_local = |member: &&Member| {
            let address = self.address_of(node, &member.name).and_then(|text| text.parse().ok());
            address.is_some_and(|address| self.nodes[node].addresses.contains(&address))
        };
        Some(Corosync {
            own: config
                .member(&self.nodes[node].name)
                .or_else(|| config.members.iter().find(is_local))?
                .clone(),
            expected_votes: config.votes(),
            config: Arc::new(config),
            key,
            ring: Vec::new(),
            ring_number: 0,
            peers: BTreeMap::new(),
            has_met_others: false,
        })
    }

    /// Starts corosync. Returns false if its configuration or key is unusable.
    pub fn start_corosync(&mut self, node: usize) -> bool {
        let Some(corosync) = self.load_corosync(node).filter(|loaded| loaded.config.has_unique_ids()) else {
            return false;
        };
        self.nodes[node].corosync = Some(corosync);
        self.form_ring(&[node]);
        self.update_rings();
        true
    }

    /// Returns the members of a node's ring that receive its messages.
    fn listeners(&self, node: usize) -> Vec<usize> {
        self.ring(node).into_iter().filter(|member| self.is_listening(node, *member)).collect::<Vec<_>>()
    }

    fn is_listening(&self, node: usize, member: usize) -> bool {
        self.is_connected(node, member)
            && self.corosync(member).is_some_and(|other| other.ring.contains(&node))
    }

    /// Stops corosync. A node that leaves in an orderly way tells the others, so they need not wait for it.
    pub fn stop_corosync(&mut self, node: usize, is_orderly: bool) {
        let told = if is_orderly { self.listeners(node) } else { Vec::new() };
        self.nodes[node].corosync = None;
        self.disconnect_pmxcfs(node);
        for other in told {
            self.nodes[other]
                .corosync
                .iter_mut()
                .for_each(|corosync| corosync.ring.retain(|member| *member != node));
            self.update_member_list(other);
        }
        self.update_rings();
    }

    /// Makes every member of a node's ring read its own corosync.conf and key again (cfg.c,
    /// `message_handler_req_exec_cfg_reload_config`). Returns whether that succeeded on this node.
    pub fn reload_corosync(&mut self, node: usize) -> bool {
        let (members, mut has_reloaded, mut announced_votes) = (self.listeners(node), false, None);
        let was_quorate = self.is_quorate(node);
        for &member in &members {
            let loaded = self.load_corosync(member);
            let (Some(corosync), Some(new)) = (&mut self.nodes[member].corosync, loaded) else { continue };
            if new.config.changes_address_of(&corosync.config) {
                continue;
            }
            // A node whose expected votes change imposes them on the ring (votequorum.c, `votequorum_refresh_config`).
            if new.expected_votes != corosync.expected_votes {
                announced_votes = Some(new.expected_votes);
            }
            let text = format!("corosync loads config version {}", new.config.version);
            (corosync.config, corosync.own, corosync.key) = (new.config, new.own, new.key);
            has_reloaded |= member == node;
            self.log(member, &text);
            self.update_member_list(member);
        }
        self.exchange_states(&members);
        self.expect_votes(&members, announced_votes);
        let has_lost_quorum = was_quorate && !self.is_quorate(node);
        if let Some(duration) = self.dropout.take_if(|_| has_lost_quorum) {
            self.drop_out(node, duration);
        }
        self.update_rings();
        has_reloaded
    }

    /// Sets the expected votes of a node's ring. That is refused if they are fewer than the present votes, or if the
    /// ring would lose quorum (votequorum.c, `message_handler_req_lib_votequorum_setexpected`).
    pub fn set_expected_votes(&mut self, node: usize, expected: u32) -> bool {
        let votes = Votes { expected, ..self.votes(node) };
        if expected < votes.total || self.is_quorate(node) && votes.total < votes.quorum() {
            return false;
        }
        self.expect_votes(&self.listeners(node), Some(expected));
        self.update_rings();
        true
    }

    /// Gives the nodes new expected votes, if there are any. They never stay below the votes that are present
    /// (votequorum.c, `recalculate_quorum`).
    fn expect_votes(&mut self, nodes: &[usize], new: Option<u32>) {
        for &node in nodes {
            let Votes { total, expected } = self.votes(node);
            if let Some(corosync) = &mut self.nodes[node].corosync {
                corosync.expected_votes = new.unwrap_or(expected).max(total);
            }
        }
    }

    /// Tells each of the nodes the votes and the config version of all of them.
    fn exchange_states(&mut self, nodes: &[usize]) {
        for &sender in nodes {
            let Some(Corosync { own, config, .. }) = self.corosync(sender) else { continue };
            let (member, config_version) = (own.clone(), config.version);
            for &node in nodes {
                let Some(corosync) = &mut self.nodes[node].corosync else { continue };
                let earlier_joins = corosync.peers.get(&sender).map_or(0, |peer| peer.join_count);
                let join_count = earlier_joins + u32::from(!corosync.ring.contains(&sender));
                corosync.peers.insert(sender, Peer { member: member.clone(), config_version, join_count });
            }
        }
    }

    /// Whether knet connects two nodes over this link.
    pub fn is_link_up(&self, first: usize, second: usize, link: u8) -> bool {
        let (Some(a), Some(b)) = (self.corosync(first), self.corosync(second)) else { return false };
        let knows = |from: &Corosync, to: &Corosync, owner: usize| {
            let entry = from.config.members.iter().find(|member| member.id == to.own.id);
            let address =
                to.own.links.get(&link).filter(|address| self.nodes[owner].addresses.contains(address));
            address.is_some() && entry.and_then(|entry| entry.links.get(&link)) == address
        };
        self.can_reach(first, second) && a.key == b.key && knows(a, b, second) && knows(b, a, first)
    }

    fn is_connected(&self, first: usize, second: usize) -> bool {
        first == second || (0..8).any(|link| self.is_link_up(first, second, link))
    }

    /// Whether a ring has a member that no longer responds. No message is delivered until a new ring has formed.
    pub fn is_ring_stalled(&self, node: usize) -> bool {
        self.ring(node).into_iter().any(|member| !self.is_listening(node, member))
    }

    /// Returns the rings that the nodes would form now. Every member of a ring must reach every other member, and a
    /// node that has just started does not displace an established member.
    fn possible_rings(&self) -> Vec<Vec<usize>> {
        let mut rings: Vec<Vec<usize>> = Vec::new();
        let mut nodes: Vec<_> = (0..self.nodes.len()).filter(|node| self.corosync(*node).is_some()).collect();
        nodes.sort_by_key(|node| self.corosync(*node).is_some_and(|corosync| !corosync.has_met_others));
        for node in nodes {
            match rings.iter_mut().find(|ring| ring.iter().all(|member| self.is_connected(node, *member))) {
                Some(ring) => ring.push(node),
                None => rings.push(vec![node]),
            }
        }
        rings.iter_mut().for_each(|ring| ring.sort_unstable());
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
        // A node exits with status 0 if the first ring that it shares with others has a newer configuration (cmap.c,
        // `cmap_sync_activate`).
        for ring in self.possible_rings().into_iter().filter(|ring| ring.len() > 1) {
            let newest = ring.iter().filter_map(|node| Some(self.corosync(*node)?.config.version)).max();
            for node in ring {
                let Some(own) = &mut self.nodes[node].corosync else { continue };
                if !std::mem::replace(&mut own.has_met_others, true) && Some(own.config.version) < newest {
                    self.log(node, "corosync exits, because the others have a newer config version");
                    self.nodes[node].corosync = None;
                    self.disconnect_pmxcfs(node);
                    self.set_unit_state(node, COROSYNC, "inactive");
                }
            }
        }
        for ring in self.possible_rings() {
            if ring.iter().all(|node| self.ring(*node) == ring) {
                continue;
            }
            self.form_ring(&ring);
            let names = ring.iter().map(|node| self.nodes[*node].name.as_str()).collect::<Vec<_>>().join(" ");
            self.log(ring[0], &format!("new ring: {names}; quorate: {}", self.is_quorate(ring[0])));
            self.synchronise_pmxcfs(ring[0]);
        }
        self.check_single_quorum();
    }

    fn form_ring(&mut self, ring: &[usize]) {
        let number =
            ring.iter().filter_map(|node| Some(self.corosync(*node)?.ring_number)).max().unwrap_or(0) + 1;
        // Only the expected votes of a quorate node count for the others, even if they are lower than their own
        // (votequorum.c, `message_handler_req_exec_votequorum_nodeinfo`).
        let quorate = ring.iter().filter(|node| self.is_quorate(**node));
        let expected = quorate.map(|node| self.votes(*node).expected).max();
        self.exchange_states(ring);
        for &node in ring {
            if let Some(corosync) = &mut self.nodes[node].corosync {
                (corosync.ring, corosync.ring_number) = (ring.to_vec(), number);
            }
        }
        self.expect_votes(ring, expected);
    }
}
