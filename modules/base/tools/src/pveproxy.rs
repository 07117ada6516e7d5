//! Whom the API lets in: `/etc/default/pveproxy`, with pveproxy(8)'s meaning of it. Pure, but for reading that file.
//!
//! pveproxy closes the connection of everybody else before it shows a certificate, be it another node or its own.

use std::net::IpAddr;

use formats::network::Network;
use host::Node;

/// What pveproxy reads when it starts (pve-http-server, `read_proxy_config`).
pub const FILE: &str = "/etc/default/pveproxy";

/// Who may come in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// `ALLOW_FROM`, as it stands there.
    pub allow: Vec<String>,
    /// `DENY_FROM`.
    pub deny: Vec<String>,
    /// `POLICY` is `deny`: what counts for an address that both or neither of them name.
    pub is_closed: bool,
    /// `LISTEN_IP`.
    pub listen: Option<IpAddr>,
}

/// What the node's file says.
pub fn access(node: &Node) -> anyhow::Result<Access> {
    Ok(parse(&node.read(FILE)?.unwrap_or_default()))
}

/// Reads the file. It is a shell script; assignments are what people write there.
pub fn parse(text: &str) -> Access {
    let mut access = Access::default();
    for line in text.lines() {
        let line = line.trim_start();
        let Some((name, value)) = line.strip_prefix("export ").unwrap_or(line).split_once('=') else {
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
            "POLICY" => access.is_closed = value == "deny",
            "LISTEN_IP" => {
                access.listen = value.parse().ok().filter(|address: &IpAddr| !address.is_unspecified())
            }
            _ => {}
        }
    }
    access
}

impl Access {
    /// Whether a connection from this address is let in.
    pub fn lets_in(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_in = |entries: &[String]| entries.iter().any(|entry| holds(entry, address));
        match (is_in(&self.allow), is_in(&self.deny)) {
            (is_allowed, is_denied) if is_allowed == is_denied => !self.is_closed,
            (is_allowed, _) => is_allowed,
        }
    }

    /// Whether `DENY_FROM` names this address.
    pub fn denies(&self, address: IpAddr) -> bool {
        self.deny.iter().any(|entry| holds(entry, address.to_canonical()))
    }

    /// Whether a node can speak to its own API at this address.
    pub fn serves_itself(&self, address: IpAddr) -> bool {
        self.lets_in(address) && self.listen.is_none_or(|listen| listen == address)
    }
}

/// An address, a network or a range, as Net::IP takes them; what is none of these holds nobody.
fn holds(entry: &str, address: IpAddr) -> bool {
    let ip = |text: &str| text.trim().parse::<IpAddr>().ok().map(|address| address.to_canonical());
    if entry == "all" {
        return true;
    }
    if let Some((first, last)) = entry.split_once('-') {
        let (first, last) = (ip(first), ip(last));
        let is_same_kind = first.is_some_and(|first| first.is_ipv4() == address.is_ipv4());
        return is_same_kind && first <= Some(address) && Some(address) <= last;
    }
    let Some((base, prefix)) = entry.split_once('/') else { return ip(entry) == Some(address) };
    // 10.88/16 is 10.88.0.0/16.
    let missing = if base.contains(':') { 0 } else { 3usize.saturating_sub(base.matches('.').count()) };
    let network = format!("{base}{}/{prefix}", ".0".repeat(missing)).parse::<Network>();
    network.is_ok_and(|network| network.contains(&address.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lets_in(text: &str, address: &str) -> bool {
        parse(text).lets_in(address.parse().unwrap())
    }

    /// The table of pveproxy(8), "Host based Access Control".
    #[test]
    fn allow_and_deny_and_the_policy_for_the_rest() {
        for (address, by_deny, by_allow) in [
            ("10.0.0.1", true, true),
            ("10.0.0.2", false, false),
            ("10.0.0.3", false, true),
            ("10.0.0.4", false, true),
        ] {
            let lists = "ALLOW_FROM=\"10.0.0.1,10.0.0.4\"\nDENY_FROM=\"10.0.0.2,10.0.0.4\"\n";
            assert_eq!(lets_in(&format!("{lists}POLICY=\"deny\"\n"), address), by_deny, "{address}");
            assert_eq!(lets_in(&format!("{lists}POLICY=\"allow\"\n"), address), by_allow, "{address}");
            assert_eq!(lets_in(lists, address), by_allow, "{address}");
        }
        assert!(lets_in("", "10.0.0.1"));
    }

    #[test]
    fn addresses_are_written_in_many_ways() {
        let is_in =
            |entry: &str, address: &str| lets_in(&format!("ALLOW_FROM={entry}\nDENY_FROM=all"), address);
        for (entry, address) in [
            ("\"10.0.0.1-10.0.0.5,192.168.0.0/22\"", "192.168.3.7"),
            ("'10.0.0.1-10.0.0.5' # the office", "10.0.0.5"),
            ("10.88/16", "10.88.7.7"),
            ("10.0.0.7", "::ffff:10.0.0.7"),
            ("\"fd00::/64\"", "fd00::12"),
            ("all", "fd00::12"),
        ] {
            assert!(is_in(entry, address), "{entry} {address}");
        }
        for (entry, address) in [
            ("\"10.0.0.1-10.0.0.5\"", "10.0.0.6"),
            ("\"10.0.0.1-10.0.0.5\"", "fd00::1"),
            ("10.0.0.7#,10.0.0.8", "10.0.0.8"),
            ("somebody", "10.0.0.1"),
        ] {
            assert!(!is_in(entry, address), "{entry} {address}");
        }
        assert!(lets_in("# DENY_FROM=all\n", "10.0.0.1"));
    }

    #[test]
    fn an_api_on_another_address_does_not_answer_its_node() {
        let serves = |text: &str| parse(text).serves_itself("10.0.0.1".parse().unwrap());
        assert!(serves("LISTEN_IP=\"0.0.0.0\"\n") && serves("LISTEN_IP=10.0.0.1\n"));
        assert!(!serves("LISTEN_IP=192.0.2.1\n") && !serves("DENY_FROM=10.0.0.0/24\n"));
    }
}
