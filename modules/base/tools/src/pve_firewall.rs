//! The configuration of Proxmox VE's firewall: whether it filters this node, and rules of ours in it, known by the comment at their end. What
//! else the file has is kept byte by byte.

use std::time::{Duration, UNIX_EPOCH};

use host::{Cmd, FileMode, Node, RunError};

/// The rules for all nodes.
pub const PATH: &str = "/etc/pve/firewall/cluster.fw";
/// The options and rules of this node alone.
pub const HOST_PATH: &str = "/etc/pve/local/host.fw";
/// Under which PVE's tools change the file (`PVE/Cluster.pm`, `cfs_lock_firewall`).
pub const LOCK: &str = "firewall-cluster";
/// pve-firewall reads its configuration every 10 s, and needs some seconds for many guests.
pub const LOADED_WITHIN: Duration = Duration::from_secs(45);
/// The chain for what comes to the node itself.
pub const HOST_IN: &str = "PVEFW-HOST-IN";
/// The one for what it sends.
pub const HOST_OUT: &str = "PVEFW-HOST-OUT";
const LISTS: Duration = Duration::from_secs(20);

/// Whether pve-firewall filters what comes to this node.
pub fn is_on(node: &Node) -> anyhow::Result<bool> {
    let read = |path: &str| node.read(path).map(Option::unwrap_or_default);
    let number = |text: &str| option(text, "enable").and_then(|value| value.parse::<u64>().ok());
    let is_on = match number(&read(PATH)?) {
        None | Some(0) => false,
        Some(1) => true,
        // A time: on trial, for a minute.
        Some(since) => {
            let now = node.now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
            now.saturating_sub(since) <= 60
        }
    };
    Ok(is_on && number(&read(HOST_PATH)?) != Some(0))
}

/// The rules of a chain that are in force, as iptables lists them. Where there is no such chain, pve-firewall filters by nftables, or does
/// not run.
pub fn loaded(node: &Node, is_ipv6: bool, chain: &str) -> anyhow::Result<Option<String>> {
    let program = if is_ipv6 { "ip6tables" } else { "iptables" };
    match node.run(&Cmd::new(program, ["-w", "-S", chain], LISTS)) {
        Ok(output) if output.is_success() => Ok(Some(output.stdout)),
        Ok(_) | Err(RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// An option of a firewall file; the last one counts.
pub fn option<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    let mut is_options = false;
    let mut found = None;
    for line in text.lines().map(str::trim) {
        if line.starts_with('[') {
            is_options = line.eq_ignore_ascii_case("[options]");
        } else if let Some((name, value)) = line.split_once(':')
            && is_options
            && name.eq_ignore_ascii_case(key)
        {
            found = Some(value.trim());
        }
    }
    found
}

/// Changes the rules for all nodes. Who holds [`LOCK`] takes no edit in the web UI away.
pub fn edit(node: &Node, change: impl Fn(&str) -> String) -> anyhow::Result<()> {
    let before = node.pmxcfs().read(PATH)?.unwrap_or_default();
    let after = change(&before);
    if before != after {
        node.write(PATH, after.as_bytes(), FileMode::Public)?;
    }
    Ok(())
}

/// The file with these rules in place of those that end with the mark: where they are, or else behind all others.
pub fn with(text: &str, mark: &str, wanted: &[String]) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let (own, _) = places(&lines, mark);
    let there = own.iter().map(|at| switched_on(lines[*at]));
    match there.eq(wanted.iter().map(String::as_str)) {
        true => text.to_owned(),
        false => with_own_lines(&lines, mark, &own, wanted),
    }
}

/// The file with these rules beside those that end with the mark.
pub fn with_further(text: &str, mark: &str, wanted: Vec<String>) -> String {
    let is_new = |rule: &String| !text.lines().any(|line| switched_on(line) == rule);
    let new: Vec<String> = wanted.into_iter().filter(is_new).collect();
    if new.is_empty() {
        return text.to_owned();
    }
    with_own_lines(&text.split_inclusive('\n').collect::<Vec<_>>(), mark, &[], &new)
}

/// Rules that end with the mark, also those that are switched off.
pub fn marked<'t>(text: &'t str, mark: &str) -> Vec<&'t str> {
    let lines: Vec<&str> = text.lines().collect();
    places(&lines, mark).0.into_iter().map(|at| switched_on(lines[at])).collect()
}

/// One that the administrator has switched off begins with "|", and stays so.
fn switched_on(line: &str) -> &str {
    line.trim().trim_start_matches('|')
}

/// The file with these lines in place of those that are ours.
fn with_own_lines(lines: &[&str], mark: &str, own: &[usize], wanted: &[String]) -> String {
    let (_, end) = places(lines, mark);
    let at = own.first().copied().or(end).unwrap_or(lines.len());
    let mut changed = String::new();
    for (number, line) in lines.iter().enumerate().take(at) {
        changed.push_str(if own.contains(&number) { "" } else { line });
    }
    if !wanted.is_empty() {
        if !changed.is_empty() && !changed.ends_with('\n') {
            changed.push('\n');
        }
        match end {
            None => changed.push_str("\n[RULES]\n\n"),
            Some(end) if own.is_empty() && lines[end - 1].trim().starts_with('[') => changed.push('\n'),
            Some(_) => {}
        }
        wanted.iter().for_each(|line| changed.extend([line, "\n"]));
    }
    for (number, line) in lines.iter().enumerate().skip(at) {
        changed.push_str(if own.contains(&number) { "" } else { line });
    }
    changed
}

/// The lines that are our rules, and the one behind the last rule; no such line without a section of rules.
fn places(lines: &[&str], mark: &str) -> (Vec<usize>, Option<usize>) {
    let (mut own, mut end, mut is_rules) = (Vec::new(), None, false);
    for (number, line) in lines.iter().map(|line| line.trim()).enumerate() {
        if line.starts_with('[') {
            is_rules = line.eq_ignore_ascii_case("[rules]");
        }
        // A comment may be about what follows.
        if is_rules && !line.is_empty() && !line.starts_with('#') {
            end = Some(number + 1);
            if line.ends_with(mark) {
                own.push(number);
            }
        }
    }
    (own, end)
}
