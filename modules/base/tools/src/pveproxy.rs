//! Evaluates the API's access control in `/etc/default/pveproxy`, as pveproxy(8) describes it. Reading that file is the
//! only I/O.
//!
//! pveproxy closes a denied connection before it presents a certificate, even if the connection comes from another
//! member or from the node itself.

use std::net::IpAddr;

use formats::network::Network;
use host::Node;

/// The file that pveproxy reads at startup (pve-http-server, `read_proxy_config`).
pub const FILE: &str = "/etc/default/pveproxy";

/// The settings that determine which clients may connect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The entries of `ALLOW_FROM`, as written in the file.
    pub allow: Vec<String>,
    /// The entries of `DENY_FROM`, as written in the file.
    pub deny: Vec<String>,
    /// Whether `POLICY` is `deny`. The policy applies to an address that matches both lists or neither.
    pub is_default_deny: bool,
    /// The value of `LISTEN_IP`, unless pveproxy listens on all addresses.
    pub listen: Option<IpAddr>,
}

/// Reads the node's access settings.
pub fn access(node: &Node) -> anyhow::Result<Access> {
    Ok(parse(&node.read(FILE)?.unwrap_or_default()))
}

/// Parses the file. It is a shell script, but in practice contains only assignments.
pub fn parse(text: &str) -> Access {
    let mut access = Access::default();
    for line in text.lines() {
        let line = line.trim_start();
        let Some((name, value)) = line.trim_prefix("export ").split_once('=') else {
            continue;
        };
        let value = match value.chars().next() {
            Some(quote @ ('"' | '\'')) => value[1..].split(quote).next(),
            _ => value.split([' ', '\t', ';', '#']).next(),
        };
        let value = value.unwrap_or_default().trim();
        let entries =
            || value.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(str::to_owned).collect();
        match name {
            "ALLOW_FROM" => access.allow = entries(),
            "DENY_FROM" => access.deny = entries(),
            "POLICY" => access.is_default_deny = value == "deny",
            "LISTEN_IP" => {
                access.listen = value.parse().ok().filter(|address: &IpAddr| !address.is_unspecified())
            }
            _ => {}
        }
    }
    access
}

impl Access {
    /// Whether a connection from this address is accepted.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_matched = |entries: &[String]| entries.iter().any(|entry| entry_matches(entry, address));
        match (is_matched(&self.allow), is_matched(&self.deny)) {
            (is_allowed, is_denied) if is_allowed == is_denied => !self.is_default_deny,
            (is_allowed, _) => is_allowed,
        }
    }

    /// Whether this address matches `DENY_FROM`.
    pub fn denies(&self, address: IpAddr) -> bool {
        self.deny.iter().any(|entry| entry_matches(entry, address.to_canonical()))
    }

    /// Whether a node can connect to its own API at this address.
    pub fn allows_local_connection(&self, address: IpAddr) -> bool {
        self.allows(address) && self.listen.is_none_or(|listen| listen == address)
    }
}

/// Whether an entry matches an address. An entry is an address, a network or a range in the syntax of Net::IP; anything
/// else matches nothing.
fn entry_matches(entry: &str, address: IpAddr) -> bool {
    let ip = |text: &str| text.trim().parse::<IpAddr>().ok().map(|address| address.to_canonical());
    if entry == "all" {
        return true;
    }
    if let Some((first, last)) = entry.split_once('-') {
        let (first, last) = (ip(first), ip(last));
        let is_same_family = first.is_some_and(|first| first.is_ipv4() == address.is_ipv4());
        return is_same_family && first <= Some(address) && Some(address) <= last;
    }
    let Some((base, prefix)) = entry.split_once('/') else { return ip(entry) == Some(address) };
    // Trailing zeros may be omitted: 10.88/16 means 10.88.0.0/16.
    let missing_octets =
        if base.contains(':') { 0 } else { 3usize.saturating_sub(base.matches('.').count()) };
    let network = format!("{base}{}/{prefix}", ".0".repeat(missing_octets)).parse::<Network>();
    network.is_ok_and(|network| network.contains(&address.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(text: &str, address: &str) -> bool {
        parse(text).allows(address.parse().unwrap())
    }

    /// The cases are from the table in pveproxy(8), "Host based Access Control".
    #[test]
    fn policy_decides_when_both_lists_or_neither_match() {
        for (address, with_deny_policy, with_allow_policy) in [
            ("10.0.0.1", true, true),
            ("10.0.0.2", false, false),
            ("10.0.0.3", false, true),
            ("10.0.0.4", false, true),
        ] {
            let lists = "ALLOW_FROM=\"10.0.0.1,10.0.0.4\"\nDENY_FROM=\"10.0.0.2,10.0.0.4\"\n";
            assert_eq!(allows(&format!("{lists}POLICY=\"deny\"\n"), address), with_deny_policy, "{address}");
            assert_eq!(
                allows(&format!("{lists}POLICY=\"allow\"\n"), address),
                with_allow_policy,
                "{address}"
            );
            assert_eq!(allows(lists, address), with_allow_policy, "{address}");
        }
        assert!(allows("", "10.0.0.1"));
    }

    #[test]
    fn entries_match_in_every_address_notation() {
        let is_matched =
            |entry: &str, address: &str| allows(&format!("ALLOW_FROM={entry}\nDENY_FROM=all"), address);
        for (entry, address) in [
            ("\"10.0.0.1-10.0.0.5,192.168.0.0/22\"", "192.168.3.7"),
            ("'10.0.0.1-10.0.0.5' # the office", "10.0.0.5"),
            ("10.88/16", "10.88.7.7"),
            ("10.0.0.7", "::ffff:10.0.0.7"),
            ("\"fd00::/64\"", "fd00::12"),
            ("all", "fd00::12"),
        ] {
            assert!(is_matched(entry, address), "{entry} {address}");
        }
        for (entry, address) in [
            ("\"10.0.0.1-10.0.0.5\"", "10.0.0.6"),
            ("\"10.0.0.1-10.0.0.5\"", "fd00::1"),
            ("10.0.0.7#,10.0.0.8", "10.0.0.8"),
            ("somebody", "10.0.0.1"),
        ] {
            assert!(!is_matched(entry, address), "{entry} {address}");
        }
        assert!(allows("# DENY_FROM=all\n", "10.0.0.1"));
    }

    #[test]
    fn node_cannot_reach_its_api_when_denied_or_listening_elsewhere() {
        let is_reachable = |text: &str| parse(text).allows_local_connection("10.0.0.1".parse().unwrap());
        assert!(is_reachable("LISTEN_IP=\"0.0.0.0\"\n") && is_reachable("LISTEN_IP=10.0.0.1\n"));
        assert!(!is_reachable("LISTEN_IP=192.0.2.1\n") && !is_reachable("DENY_FROM=10.0.0.0/24\n"));
    }
}
