//! Fakes of the corosync tools, based on the fabric. Their output is compared with the golden transcripts of the real
//! tools.

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::thread::sleep;
use std::time::Duration;

use super::corosync::own_name;
use super::corosync_conf::{id, links, votes};
use super::fabric::{self, Peer, connected, members};

/// Quorum as one corosync sees it.
struct Quorum {
    members: Vec<Peer>,
    expected: u32,
    total: u32,
    needed: u32,
}

impl Quorum {
    fn seen_by(local_peer: &Peer) -> Quorum {
        let members = members(local_peer);
        let configured_votes = local_peer.conf.nodes.iter().map(votes).sum();
        let expected = fabric::expected(&local_peer.name).unwrap_or(configured_votes);
        let total = members.iter().map(|member| member.votes).sum();
        Quorum { members, expected, total, needed: expected / 2 + 1 }
    }

    fn is_quorate(&self) -> bool {
        self.total >= self.needed
    }
}

pub fn quorumtool(args: &[&str]) -> i32 {
    let node = own_name();
    let Some(local_peer) = fabric::peer(&node) else {
        eprintln!("Cannot initialize CMAP service");
        return 1;
    };
    let flags: String = args.iter().filter_map(|arg| arg.strip_prefix('-')).collect();
    if let (true, Some(requested)) = (flags.contains('e'), args.last().and_then(|votes| votes.parse().ok())) {
        return set_expected(&local_peer, requested);
    }
    if flags.contains('m') {
        return monitor(&node);
    }
    let as_address = flags.contains('i');
    let quorum = Quorum::seen_by(&local_peer);
    if flags.contains('l') {
        print!("{}", membership(&local_peer, &quorum, as_address, flags.contains('H')));
        return 0;
    }
    print!("{}", status(&local_peer, &quorum, as_address, flags.contains('H')));
    if quorum.is_quorate() { 0 } else { 2 }
}

fn set_expected(local_peer: &Peer, requested: u32) -> i32 {
    let quorum = Quorum::seen_by(local_peer);
    if requested < quorum.total || requested / 2 + 1 > quorum.total {
        eprintln!("Unable to set expected votes: CS_ERR_INVALID_PARAM");
        return 1;
    }
    let results =
        quorum.members.iter().map(|member| fabric::notify(&member.name, "expected", &requested.to_string()));
    i32::from(results.filter(Result::is_err).count() > 0)
}

/// Implements `-m`: prints the status, and prints it again whenever it changes.
fn monitor(node: &str) -> i32 {
    let mut last_state = String::new();
    while let Some(local_peer) = fabric::peer(node) {
        let quorum = Quorum::seen_by(&local_peer);
        let report = status(&local_peer, &quorum, false, false);
        // The first lines contain the date, which must not count as a change.
        let state = report.split_once("Quorum provider").map_or(report.clone(), |(_, rest)| rest.to_owned());
        if state != last_state {
            print!("{report}");
            if std::io::stdout().flush().is_err() {
                return 0;
            }
            last_state = state;
        }
        sleep(Duration::from_millis(10));
    }
    1
}

fn status(local_peer: &Peer, quorum: &Quorum, as_address: bool, as_hex: bool) -> String {
    let lowest = quorum.members.first().map_or(local_peer.id, |member| member.id);
    let local_id = if as_hex { format!("{:#010x}", local_peer.id) } else { local_peer.id.to_string() };
    let (blocked, flags) = if quorum.is_quorate() { ("", "Quorate ") } else { ("Activity blocked", "") };
    format!(
        "Quorum information\n------------------\nDate:             {}\nQuorum provider:  corosync_votequorum\n\
         Nodes:            {}\nNode ID:          {local_id}\nRing ID:          {lowest:x}.5\nQuorate:          {}\n\n\
         Votequorum information\n----------------------\nExpected votes:   {}\nHighest expected: {}\n\
         Total votes:      {}\nQuorum:           {} {blocked} \nFlags:            {flags}\n{}",
        date(),
        quorum.members.len(),
        if quorum.is_quorate() { "Yes" } else { "No" },
        quorum.expected,
        quorum.expected,
        quorum.total,
        quorum.needed,
        membership(local_peer, quorum, as_address, as_hex)
    )
    .replace("Activity blocked ", "Activity blocked")
}

fn membership(local_peer: &Peer, quorum: &Quorum, as_address: bool, as_hex: bool) -> String {
    let mut out = "\nMembership information\n----------------------\n    Nodeid      Votes Name\n".to_owned();
    for member in &quorum.members {
        let id = if as_hex { format!("{:#010x}", member.id) } else { format!("{:>10}", member.id) };
        let first_address = member.links.values().next().cloned().unwrap_or_default();
        let name = if as_address { &first_address } else { &member.name };
        let local = if member.name == local_peer.name { " (local)" } else { "" };
        out.push_str(&format!("{id} {:>10} {name}{local}\n", member.votes));
    }
    out
}

fn date() -> String {
    let output = std::process::Command::new("/usr/bin/date").arg("+%a %b %e %H:%M:%S %Y").output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default()
}

pub fn cfgtool(args: &[&str]) -> i32 {
    let node = own_name();
    let Some(local_peer) = fabric::peer(&node) else {
        eprintln!("Could not initialize corosync configuration API error 2");
        return 1;
    };
    match args {
        ["-R"] => {
            println!("Reloading corosync.conf...");
            let results =
                members(&local_peer).into_iter().map(|member| fabric::notify(&member.name, "reload", ""));
            let failed = results.filter(Result::is_err).count();
            println!("Done");
            i32::from(failed > 0)
        }
        ["-k", id] => kill(&local_peer, id),
        ["-n"] => {
            print!("{}", neighbours(&local_peer));
            0
        }
        _ => {
            print!("{}", link_states(&local_peer));
            0
        }
    }
}

fn kill(local_peer: &Peer, requested: &str) -> i32 {
    println!("Killing node {requested}");
    let target = members(local_peer).into_iter().find(|member| member.id.to_string() == requested);
    match target.map(|member| fabric::notify(&member.name, "kill", "")) {
        Some(Ok(())) => 0,
        _ => {
            eprintln!("Could not kill node (error = CS_ERR_NOT_EXIST)");
            1
        }
    }
}

fn link_states(local_peer: &Peer) -> String {
    let mut out = format!("Local node ID {}, transport knet\n", local_peer.id);
    // A single node has no peer on its other links, so corosync shows only the first.
    let link_count = if local_peer.conf.nodes.len() == 1 { 1 } else { local_peer.links.len() };
    for (link, address) in local_peer.links.iter().take(link_count) {
        out.push_str(&format!("LINK ID {link} udp\n\taddr\t= {address}\n\tstatus:\n"));
        for other in &local_peer.conf.nodes {
            let peer = other.get("name").and_then(|name| fabric::peer(name));
            let state = match peer {
                _ if id(other) == local_peer.id => "localhost",
                Some(peer) if connected(local_peer, &peer, *link) => "connected",
                _ => "disconnected",
            };
            out.push_str(&format!("\t\tnodeid: {:>10}:\t{state}\n", id(other)));
        }
    }
    out
}

fn neighbours(local_peer: &Peer) -> String {
    let mut out = format!("Local node ID {}, transport knet\n", local_peer.id);
    for other in members(local_peer).iter().filter(|member| member.id != local_peer.id) {
        out.push_str(&format!("nodeid: {} reachable\n", other.id));
        for (link, address) in &local_peer.links {
            let state = if connected(local_peer, other, *link) { "enabled connected" } else { "enabled" };
            let remote = other.links.get(link).cloned().unwrap_or_default();
            out.push_str(&format!("   LINK: {link} udp ({address}->{remote}) {state} mtu: 1397\n"));
        }
        out.push('\n');
    }
    out
}

pub fn cmapctl(args: &[&str]) -> i32 {
    let Some(local_peer) = fabric::peer(&own_name()) else {
        eprintln!("Failed to initialize the cmap API. Error CS_ERR_LIBRARY");
        return 1;
    };
    let requested = args.last().copied().unwrap_or_default();
    let entries = [nodelist(&local_peer), member_keys(&local_peer), totem(&local_peer)].concat();
    for (key, value) in entries.iter().filter(|(key, _)| key.starts_with(requested)) {
        println!("{key} {value}");
    }
    0
}

fn nodelist(local_peer: &Peer) -> Vec<(String, String)> {
    let position = local_peer.conf.nodes.iter().position(|node| id(node) == local_peer.id).unwrap_or(0);
    let mut keys = vec![("nodelist.local_node_pos".to_owned(), format!("(u32) = {position}"))];
    for (position, node) in local_peer.conf.nodes.iter().enumerate() {
        let mut add =
            |name: &str, value: String| keys.push((format!("nodelist.node.{position}.{name}"), value));
        add("name", format!("(str) = {}", node.get("name").map_or("", String::as_str)));
        add("nodeid", format!("(u32) = {}", id(node)));
        add("quorum_votes", format!("(u32) = {}", votes(node)));
        for (link, address) in links(node) {
            add(&format!("ring{link}_addr"), format!("(str) = {address}"));
        }
    }
    keys
}

fn member_keys(local_peer: &Peer) -> Vec<(String, String)> {
    let keys_of = |member: &Peer| {
        let key = |name: &str| format!("runtime.members.{}.{name}", member.id);
        let rings: String =
            member.links.iter().map(|(link, address)| format!("r({link}) ip({address}) ")).collect();
        [
            (key("config_version"), format!("(u64) = {}", member.conf.version())),
            (key("ip"), format!("(str) = {rings}")),
            (key("join_count"), "(u32) = 1".to_owned()),
            (key("status"), "(str) = joined".to_owned()),
        ]
    };
    members(local_peer).iter().flat_map(keys_of).collect()
}

fn totem(local_peer: &Peer) -> Vec<(String, String)> {
    let kind = |key: &str| match key {
        "config_version" => "u64",
        "token_coefficient" | "version" => "u32",
        _ => "str",
    };
    let totem_keys = local_peer
        .conf
        .totem
        .iter()
        .map(|(key, value)| (format!("totem.{key}"), format!("({}) = {value}", kind(key))));
    let priorities = local_peer.conf.interfaces.iter().filter_map(|interface| {
        let key = format!("totem.interface.{}.knet_link_priority", interface.get("linknumber")?);
        Some((key, format!("(u8) = {}", interface.get("knet_link_priority")?)))
    });
    let mut keys: Vec<(String, String)> = totem_keys.chain(priorities).collect();
    keys.sort();
    keys
}

pub fn keygen(args: &[&str]) -> i32 {
    let path = args.iter().find(|arg| arg.starts_with('/')).copied().unwrap_or("/etc/corosync/authkey");
    println!(
        "Corosync Cluster Engine Authentication key generator.\nGathering 2048 bits for key from /dev/urandom."
    );
    let result = fs::File::open("/dev/urandom").and_then(|mut random| {
        let mut key = [0; 256];
        std::io::Read::read_exact(&mut random, &mut key)?;
        println!("Writing corosync key to {path}.");
        fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o400).open(path)?.write_all(&key)
    });
    i32::from(result.is_err())
}
