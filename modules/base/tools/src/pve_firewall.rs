//! The Proxmox VE firewall configuration: checks whether the firewall is enabled on this node, and edits our rules.
//! These are identified by a marker comment at the end of the line. All other content is preserved byte for byte.

use std::time::{Duration, UNIX_EPOCH};

use host::{Cmd, FileMode, Node, RunError};

/// The file with the cluster-wide options and rules.
pub const PATH: &str = "/etc/pve/firewall/cluster.fw";
/// The file with the options and rules of this node only.
pub const HOST_PATH: &str = "/etc/pve/local/host.fw";
/// The cluster lock that Proxmox VE's tools hold while they change the file (`PVE/Cluster.pm`, `cfs_lock_firewall`).
pub const LOCK: &str = "firewall-cluster";
/// How long it may take until changed rules are in effect. pve-firewall reads its configuration every 10 s, and needs
/// several seconds if there are many guests.
pub const LOAD_TIMEOUT: Duration = Duration::from_secs(45);
/// The chain for incoming traffic to the node itself.
pub const HOST_IN: &str = "PVEFW-HOST-IN";
/// The chain for outgoing traffic from the node itself.
pub const HOST_OUT: &str = "PVEFW-HOST-OUT";
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether pve-firewall filters incoming traffic on this node.
pub fn is_enabled(node: &Node) -> anyhow::Result<bool> {
    let read = |path: &str| node.read(path).map(Option::unwrap_or_default);
    let enable_value = |text: &str| option(text, "enable").and_then(|value| value.parse::<u64>().ok());
    let is_enabled_in_cluster = match enable_value(&read(PATH)?) {
        None | Some(0) => false,
        Some(1) => true,
        // A larger value is a timestamp, which enables the firewall temporarily, for one minute.
        Some(enabled_at) => {
            let now = node.now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
            now.saturating_sub(enabled_at) <= 60
        }
    };
    Ok(is_enabled_in_cluster && enable_value(&read(HOST_PATH)?) != Some(0))
}

/// Returns the active rules of a chain, as iptables lists them. Returns `None` if the chain does not exist, which means
/// that pve-firewall uses nftables or is not running.
pub fn loaded_rules(node: &Node, is_ipv6: bool, chain: &str) -> anyhow::Result<Option<String>> {
    let program = if is_ipv6 { "ip6tables" } else { "iptables" };
    match node.run(&Cmd::new(program, ["-w", "-S", chain], LIST_TIMEOUT)) {
        Ok(output) if output.is_success() => Ok(Some(output.stdout)),
        Ok(_) | Err(RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the value of an option in a firewall file. The last occurrence wins.
pub fn option<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    let mut is_in_options = false;
    let mut last_value = None;
    for line in text.lines().map(str::trim) {
        if line.starts_with('[') {
            is_in_options = line.eq_ignore_ascii_case("[options]");
        } else if let Some((name, value)) = line.split_once(':')
            && is_in_options
            && name.eq_ignore_ascii_case(key)
        {
            last_value = Some(value.trim());
        }
    }
    last_value
}

/// Edits the cluster-wide rules. The caller should hold [`LOCK`], so that a concurrent edit in the web UI is not lost.
pub fn edit(node: &Node, change: impl Fn(&str) -> String) -> anyhow::Result<()> {
    let before = node.pmxcfs().read(PATH)?.unwrap_or_default();
    let after = change(&before);
    if before != after {
        node.write(PATH, after.as_bytes(), FileMode::Public)?;
    }
    Ok(())
}

/// Returns the file with `desired` in place of the rules that end with `marker`. If there are no such rules, the new
/// ones are added after all other rules.
pub fn with_rules_replaced(text: &str, marker: &str, desired: &[String]) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let (marked_indices, _) = locate_rules(&lines, marker);
    let current = marked_indices.iter().map(|index| without_disable_prefix(lines[*index]));
    if current.eq(desired.iter().map(String::as_str)) {
        text.to_owned()
    } else {
        replace_lines(&lines, marker, &marked_indices, desired)
    }
}

/// Returns the file with the missing rules from `desired` added. Existing rules that end with `marker` are kept.
pub fn with_rules_added(text: &str, marker: &str, desired: Vec<String>) -> String {
    let is_new = |rule: &String| !text.lines().any(|line| without_disable_prefix(line) == rule);
    let new_rules: Vec<String> = desired.into_iter().filter(is_new).collect();
    if new_rules.is_empty() {
        return text.to_owned();
    }
    replace_lines(&text.split_inclusive('\n').collect::<Vec<_>>(), marker, &[], &new_rules)
}

/// Lists the rules that end with `marker`, including disabled ones.
pub fn marked_rules<'t>(text: &'t str, marker: &str) -> Vec<&'t str> {
    let lines: Vec<&str> = text.lines().collect();
    locate_rules(&lines, marker).0.into_iter().map(|index| without_disable_prefix(lines[index])).collect()
}

/// Strips the "|" that marks a disabled rule, so that a rule that the administrator has disabled is recognised and
/// stays disabled.
fn without_disable_prefix(line: &str) -> &str {
    line.trim().trim_start_matches('|')
}

/// Returns the file with `desired` in place of the lines at `marked_indices`.
fn replace_lines(lines: &[&str], marker: &str, marked_indices: &[usize], desired: &[String]) -> String {
    let (_, rules_end) = locate_rules(lines, marker);
    let insert_at = marked_indices.first().copied().or(rules_end).unwrap_or(lines.len());
    let mut edited = String::new();
    for (line_index, line) in lines.iter().enumerate().take(insert_at) {
        edited.push_str(if marked_indices.contains(&line_index) { "" } else { line });
    }
    if !desired.is_empty() {
        if !edited.is_empty() && !edited.ends_with('\n') {
            edited.push('\n');
        }
        match rules_end {
            None => edited.push_str("\n[RULES]\n\n"),
            Some(rules_end) if marked_indices.is_empty() && lines[rules_end - 1].trim().starts_with('[') => {
                edited.push('\n')
            }
            Some(_) => {}
        }
        desired.iter().for_each(|line| edited.extend([line, "\n"]));
    }
    for (line_index, line) in lines.iter().enumerate().skip(insert_at) {
        edited.push_str(if marked_indices.contains(&line_index) { "" } else { line });
    }
    edited
}

/// Returns the indices of our rules, and the index of the line after the last rule. The latter is `None` if the file
/// has no rules section.
fn locate_rules(lines: &[&str], marker: &str) -> (Vec<usize>, Option<usize>) {
    let (mut marked_indices, mut rules_end, mut is_in_rules) = (Vec::new(), None, false);
    for (line_index, line) in lines.iter().map(|line| line.trim()).enumerate() {
        if line.starts_with('[') {
            is_in_rules = line.eq_ignore_ascii_case("[rules]");
        }
        // A comment line does not count as the last rule, because it may refer to what follows it.
        if is_in_rules && !line.is_empty() && !line.starts_with('#') {
            rules_end = Some(line_index + 1);
            if line.ends_with(marker) {
                marked_indices.push(line_index);
            }
        }
    }
    (marked_indices, rules_end)
}
