//! Simulates the membership information that the corosync tools and pmxcfs report on a fake node.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::rc::Rc;

use formats::corosync_conf::ConfNode;
use formats::facts::Quorum;

use super::Machine;
use super::conf_cache::ParsedConf;

impl Machine {
    /// Returns the quorum state, or `None` if corosync is not running.
    pub(super) fn quorum(&self) -> Option<Quorum> {
        self.quorum_with(&*self.local_conf()?)
    }

    /// Like `quorum`, but takes a local configuration that is already parsed.
    pub(super) fn quorum_with(&self, local: &ParsedConf) -> Option<Quorum> {
        let started_at = self.corosync_started.filter(|_| self.is_active("corosync.service"))?;
        let has_found_peers = self.clock >= started_at + self.discovery_delay;
        let is_present =
            |node: &&ConfNode| node.name == self.hostname || (has_found_peers && self.is_online(&node.name));
        let present: Vec<&ConfNode> = local.nodes.iter().filter(is_present).collect();
        let expected = self.expected_votes.unwrap_or(local.votes);
        let device_votes = if self.is_device_voting() { local.conf.qdevice_votes() } else { 0 };
        let total = present.iter().map(|node| node.votes).sum::<u32>() + device_votes;
        let quorum = expected / 2 + 1;
        Some(Quorum {
            quorate: total >= quorum,
            expected_votes: expected,
            total_votes: total,
            quorum,
            members: present.iter().map(|node| node.nodeid).collect(),
        })
    }

    fn running_corosync(&self) -> Option<(Quorum, Rc<ParsedConf>)> {
        let local = self.local_conf()?;
        Some((self.quorum_with(&local)?, local))
    }

    fn is_online(&self, name: &str) -> bool {
        self.online.as_ref().is_none_or(|online| online.contains(name))
    }

    /// Returns the output of `corosync-quorumtool -s`, or its error message if corosync is not running.
    pub(super) fn quorumtool(&self) -> Result<String, &'static str> {
        let Some((quorum, parsed)) = self.running_corosync() else {
            return Err("Cannot initialize CMAP service\n");
        };
        let local_node = parsed.node(&self.hostname);
        let (quorate_text, blocked, flags) =
            if quorum.quorate { ("Yes", " ", "Quorate ") } else { ("No", "Activity blocked", "") };
        let mut text = format!(
            "Quorum information\n------------------\nDate:             Sun Nov 22 15:07:12 2026\nQuorum provider:  \
             corosync_votequorum\nNodes:            {}\nNode ID:          {}\nRing ID:          1.d\nQuorate:          \
             {quorate_text}\n\nVotequorum information\n----------------------\nExpected votes:   {}\nHighest expected: \
             {}\nTotal votes:      {}\nQuorum:           {} {blocked}\nFlags:            {flags}\n\nMembership \
             information\n----------------------\n    Nodeid      Votes Name\n",
            quorum.members.len(),
            local_node.nodeid,
            quorum.expected_votes,
            quorum.expected_votes,
            quorum.total_votes,
            quorum.quorum,
        );
        let flags_of = self.device_flags(&parsed.conf);
        for node in parsed.nodes.iter().filter(|node| quorum.members.contains(&node.nodeid)) {
            let local_marker = if node.name == self.hostname { " (local)" } else { "" };
            let device = flags_of
                .as_ref()
                .map(|flags_of| format!("{:>10} ", flags_of(&node.name)))
                .unwrap_or_default();
            let _ =
                writeln!(text, "{:>10} {:>10} {device}{}{local_marker}", node.nodeid, node.votes, node.name);
        }
        if flags_of.is_some() {
            let device_votes = if self.is_device_voting() { parsed.conf.qdevice_votes() } else { 0 };
            let _ = writeln!(text, "{:>10} {device_votes:>10}            Qdevice", 0);
        }
        Ok(text)
    }

    /// Returns the output of `corosync-cmapctl runtime.members nodelist.node`.
    pub(super) fn cmapctl(&self) -> Result<String, &'static str> {
        let Some((quorum, parsed)) = self.running_corosync() else {
            return Err("Failed to initialize the cmap API. Error CS_ERR_LIBRARY\n");
        };
        let mut text = String::new();
        for id in quorum.members {
            let version = self.stale_config_versions.get(&id).copied().or(parsed.version).unwrap_or_default();
            let _ = writeln!(
                text,
                "runtime.members.{id}.config_version (u64) = {version}\nruntime.members.{id}.status (str) = joined"
            );
        }
        for (position, node) in parsed.nodes.iter().enumerate() {
            let _ = writeln!(text, "nodelist.node.{position}.name (str) = {}", node.name);
            for (number, address) in &node.links {
                let address = self.stale_addresses.get(address).unwrap_or(address);
                let _ = writeln!(text, "nodelist.node.{position}.ring{number}_addr (str) = {address}");
            }
        }
        Ok(text)
    }

    /// Returns the output of `corosync-cfgtool -s` on the given member.
    pub(super) fn cfgtool(&self, name: &str) -> Result<String, &'static str> {
        let Some((quorum, parsed)) = self.running_corosync() else {
            return Err("Could not initialize corosync configuration API error 2\n");
        };
        let local_node = parsed.node(name);
        let mut text = format!("Local node ID {}, transport knet\n", local_node.nodeid);
        for (number, address) in &local_node.links {
            let _ = writeln!(text, "LINK ID {number} udp\n\taddr\t= {address}\n\tstatus:");
            for node in &parsed.nodes {
                let is_up = quorum.members.contains(&node.nodeid)
                    && !self.down_links.contains(&(*number, node.nodeid));
                let state = match (node.nodeid == local_node.nodeid, is_up) {
                    (true, _) => "localhost",
                    (false, true) => "connected",
                    (false, false) => "disconnected",
                };
                let _ = writeln!(text, "\t\tnodeid: {:>10}:\t{state}", node.nodeid);
            }
        }
        Ok(text)
    }

    /// Returns the content of `/etc/pve/.members`.
    pub(super) fn members_text(&self, shared: Option<&ParsedConf>, quorum: Option<&Quorum>) -> String {
        let Some(shared) = shared else {
            return format!("{{\n\"nodename\": {:?},\n\"version\": 0\n}}\n", self.hostname);
        };
        let present: BTreeSet<u32> =
            quorum.map(|quorum| quorum.members.iter().copied().collect()).unwrap_or_default();
        let quorate = u8::from(quorum.is_some_and(|quorum| quorum.quorate));
        let nodes: Vec<String> = shared
            .nodes
            .iter()
            .map(|node| {
                let online =
                    u8::from(present.contains(&node.nodeid) && !self.without_pmxcfs.contains(&node.name));
                let link = node.links.values().next().cloned().unwrap_or_default();
                // pmxcfs announces the management address, even if corosync has a network of its own.
                let is_dedicated = self.addresses.iter().skip(1).any(|own| own.address == link);
                let ip = if is_dedicated { &self.addresses[0].address } else { &link };
                format!(
                    "  {:?}: {{ \"id\": {}, \"online\": {online}, \"ip\": {ip:?}}}",
                    node.name, node.nodeid
                )
            })
            .collect();
        format!(
            "{{\n\"nodename\": {:?},\n\"version\": 3,\n\"cluster\": {{ \"name\": {:?}, \"version\": {}, \"nodes\": {}, \
             \"quorate\": {quorate} }},\n\"nodelist\": {{\n{}\n  }}\n}}\n",
            self.hostname,
            shared.conf.cluster_name().unwrap_or_default(),
            shared.version.unwrap_or_default(),
            nodes.len(),
            nodes.join(",\n"),
        )
    }
}
