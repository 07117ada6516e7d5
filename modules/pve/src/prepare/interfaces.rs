//! Further networks and bridges of a node, in `/etc/network/interfaces` as Proxmox VE writes them (`PVE::INotify`), so that its
//! interface shows and changes them. What is configured already stays: the way to the node may lead over it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use ipnet::IpNet;
use serde::Deserialize;

use crate::host::FileMode;
use crate::tools::network::{self, InterfaceState};
use crate::{Cmd, Node};

/// The file.
pub const FILE: &str = "/etc/network/interfaces";
/// Changes of Proxmox VE's interface that nobody has applied: they take the file's place at the next boot.
const PENDING: &str = "/etc/network/interfaces.new";
/// Options that name the cards of an interface.
const CARDS: [&str; 4] = ["bridge-ports", "bond-slaves", "ovs-ports", "slaves"];
const TIMEOUT: Duration = Duration::from_secs(60);
/// Words that begin a part of the file (interfaces(5)).
const WORDS: [&str; 6] = ["iface", "auto", "mapping", "source", "source-directory", "rename"];

/// An interface that a node is to have.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Wanted {
    /// Its name.
    pub name: String,
    /// Cards of a bridge; nothing for a card itself.
    pub ports: Option<Vec<String>>,
    /// Address with its prefix length.
    pub address: Option<String>,
    /// Longest packet.
    pub mtu: Option<u32>,
    /// Whether the bridge passes on VLANs.
    pub vlan_aware: bool,
}

impl Wanted {
    /// What makes no sense.
    fn check(&self) -> anyhow::Result<()> {
        let names = std::iter::once(&self.name).chain(self.ports.iter().flatten());
        for name in names {
            let is_good = |letter: u8| letter.is_ascii_alphanumeric() || b"_.-".contains(&letter);
            if !(2..=15).contains(&name.len())
                || !name.bytes().all(is_good)
                || !name.as_bytes()[0].is_ascii_alphabetic()
            {
                bail!("{name:?} is not the name of an interface");
            }
        }
        if let Some(address) = &self.address {
            let address: Option<IpNet> = address.parse().ok();
            address.with_context(|| {
                format!(
                    "address {:?} of {} has no network: write it as in \"10.10.2.21/24\"",
                    self.address, self.name
                )
            })?;
        }
        Ok(())
    }

    /// Its lines below `iface`, by their first word.
    fn options(&self) -> BTreeMap<String, String> {
        let mut options = BTreeMap::new();
        let mut option = |name: &str, value: String| options.insert(name.to_owned(), value);
        if let Some(address) = &self.address {
            option("address", address.clone());
        }
        if let Some(ports) = &self.ports {
            option("bridge-ports", if ports.is_empty() { "none".to_owned() } else { ports.join(" ") });
            option("bridge-stp", "off".to_owned());
            option("bridge-fd", "0".to_owned());
        }
        if self.vlan_aware {
            option("bridge-vlan-aware", "yes".to_owned());
            option("bridge-vids", "2-4094".to_owned());
        }
        if let Some(mtu) = self.mtu {
            option("mtu", mtu.to_string());
        }
        options
    }

    fn family(&self) -> &'static str {
        let is_six = self.address.as_ref().is_some_and(|address| address.contains(':'));
        if is_six { "inet6" } else { "inet" }
    }

    fn text(&self) -> String {
        let method = if self.address.is_some() { "static" } else { "manual" };
        let options: String =
            self.options().iter().map(|(name, value)| format!("\t{name} {value}\n")).collect();
        format!("auto {0}\niface {0} {1} {method}\n{options}\n", self.name, self.family())
    }
}

/// A part of the file: an `iface` with its options, or what else there is.
struct Part<'a> {
    lines: Vec<&'a str>,
}

impl Part<'_> {
    fn words(&self) -> Vec<&str> {
        self.lines.first().map(|line| line.split_whitespace().collect()).unwrap_or_default()
    }

    /// Where an interface ends: what follows a blank line is about the next one.
    fn end(&self) -> usize {
        self.lines.iter().position(|line| line.trim().is_empty()).unwrap_or(self.lines.len())
    }

    fn is_of(&self, name: &str) -> bool {
        matches!(self.words().as_slice(), ["iface", own, ..] if *own == name)
    }

    fn options(&self) -> BTreeMap<String, String> {
        let lines = self.lines[1..].iter().filter(|line| !line.trim_start().starts_with('#'));
        let options = lines.filter_map(|line| line.trim().split_once(char::is_whitespace));
        // Older versions write `bridge_ports`.
        options
            .map(|(name, value)| {
                (name.replace('_', "-"), value.split_whitespace().collect::<Vec<_>>().join(" "))
            })
            .collect()
    }
}

fn parts(text: &str) -> Vec<Part<'_>> {
    let mut parts: Vec<Part<'_>> = vec![Part { lines: Vec::new() }];
    for line in text.lines() {
        let word = line.split_whitespace().next().unwrap_or_default();
        if WORDS.contains(&word) || word.starts_with("allow-") {
            parts.push(Part { lines: Vec::new() });
        }
        if let Some(part) = parts.last_mut() {
            part.lines.push(line);
        }
    }
    parts
}

/// The file with all that is wanted, and the names of what it lacked.
pub fn plan(text: &str, wanted: &[Wanted]) -> anyhow::Result<(String, Vec<String>)> {
    let (mut text, mut missing) = (text.to_owned(), Vec::new());
    for wanted in wanted {
        wanted.check()?;
        let parts = parts(&text);
        let own: Vec<&Part<'_>> = parts.iter().filter(|part| part.is_of(&wanted.name)).collect();
        let is_there = own
            .iter()
            .any(|part| part.options() == wanted.options() && part.words().get(2) == Some(&wanted.family()));
        if is_there {
            continue;
        }
        if own.iter().any(|part| !part.options().is_empty() || part.words().get(3) != Some(&"manual")) {
            bail!(
                "{} has a different configuration on this node: change it by hand, since your connection may use it",
                wanted.name
            );
        }
        let cards = wanted.ports.iter().flatten().chain([&wanted.name]);
        if let Some((card, holder)) =
            cards.filter_map(|card| Some((card, holder(&parts, wanted, card)?))).next()
        {
            bail!("{card} belongs to {holder} on this node: name another card for {}", wanted.name);
        }
        let is_own =
            |part: &Part<'_>| part.is_of(&wanted.name) || part.words() == ["auto", wanted.name.as_str()];
        let (mut before, mut sources, mut notes) = (String::new(), String::new(), String::new());
        for part in &parts {
            let is_source = part.words().first().is_some_and(|word| word.starts_with("source"));
            let (own, rest) =
                if is_own(part) { part.lines.split_at(part.end()) } else { (&[][..], &part.lines[..]) };
            // What a person wrote about the interface stands below it.
            own.iter().filter(|line| line.starts_with('#')).for_each(|line| notes.extend([line, "\n"]));
            let to = if is_source { &mut sources } else { &mut before };
            let rest = rest.iter().skip_while(|line| is_own(part) && line.trim().is_empty());
            rest.for_each(|line| to.extend([line, "\n"]));
        }
        let gap = if before.is_empty() || before.ends_with("\n\n") { "" } else { "\n" };
        let own = wanted.text();
        text = format!("{before}{gap}{}\n{notes}\n{sources}", own.trim_end());
        missing.push(wanted.name.clone());
    }
    Ok((text, missing))
}

/// Refuses while changes wait that would undo ours.
pub fn ensure_settled(node: &Node) -> anyhow::Result<()> {
    if node.exists(PENDING) {
        bail!(
            "changes to the network are pending in {PENDING}, and would replace these at the next boot: apply or revert them \
             first, in Proxmox VE's interface (the node's System, Network)"
        );
    }
    Ok(())
}

/// The interface that has a card already.
fn holder<'p>(parts: &'p [Part<'_>], wanted: &Wanted, card: &str) -> Option<&'p str> {
    let others =
        parts.iter().filter(|part| part.words().first() == Some(&"iface") && !part.is_of(&wanted.name));
    let mut holders = others.filter(|part| {
        part.options()
            .iter()
            .any(|(name, value)| CARDS.contains(&name.as_str()) && value.split(' ').any(|word| word == card))
    });
    holders.next().and_then(|part| part.words().get(1).copied())
}

/// Has the node use the new file. One with which an interface does not come up is undone.
pub fn apply(node: &Node, before: &str, after: &str, wanted: &[Wanted]) -> anyhow::Result<()> {
    let reload = |text: &str| {
        node.write(FILE, text.as_bytes(), FileMode::Public)?;
        node.run_ok(&Cmd::new("ifreload", ["-a"], TIMEOUT)).map(drop)
    };
    let done = reload(after).and_then(|()| wanted.iter().try_for_each(|wanted| is_up(node, wanted)));
    if let Err(error) = done {
        reload(before)
            .context("the network's former configuration is back in its file, and could not be loaded")?;
        return Err(error.context("the previous network configuration was restored"));
    }
    Ok(())
}

fn is_up(node: &Node, wanted: &Wanted) -> anyhow::Result<()> {
    let state = network::interface(node, &wanted.name)?;
    if matches!(state, InterfaceState::Absent | InterfaceState::Down) {
        bail!(
            "{} did not come up: check that its ports {:?} exist",
            wanted.name,
            wanted.ports.as_deref().unwrap_or_default()
        );
    }
    let Some(address) = wanted.address.as_ref().and_then(|address| address.parse::<IpNet>().ok()) else {
        return Ok(());
    };
    let all = network::addresses(node, TIMEOUT)?;
    let has = all
        .iter()
        .any(|own| own.interface == wanted.name && own.address.parse().ok() == Some(address.addr()));
    if !has {
        bail!("{} did not get the address {address}", wanted.name);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As the installer of Proxmox VE 9 leaves it.
    const INSTALLED: &str = "auto lo\niface lo inet loopback\n\niface eno1 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n\taddress \
                             10.10.1.21/24\n\tgateway 10.10.1.1\n\tbridge-ports eno1\n\tbridge-stp off\n\tbridge-fd 0\n\niface eno2 inet \
                             manual\n\n\nsource /etc/network/interfaces.d/*\n";

    fn bridge() -> Wanted {
        let (name, ports) = ("vmbr1".to_owned(), Some(vec!["eno2".to_owned()]));
        Wanted { name, ports, address: Some("10.10.2.21/24".into()), vlan_aware: true, ..Wanted::default() }
    }

    #[test]
    fn a_bridge_is_added_once_and_the_rest_stays() {
        let (text, missing) = plan(INSTALLED, &[bridge()]).unwrap();
        assert_eq!(missing, ["vmbr1"]);
        let (kept, source) = INSTALLED.split_at(INSTALLED.find("source").unwrap());
        let added = "auto vmbr1\niface vmbr1 inet static\n\taddress 10.10.2.21/24\n\tbridge-fd 0\n\tbridge-ports eno2\n\tbridge-stp \
                     off\n\tbridge-vids 2-4094\n\tbridge-vlan-aware yes\n\n";
        assert_eq!(text, format!("{kept}{added}{source}"));
        assert_eq!(plan(&text, &[bridge()]).unwrap(), (text.clone(), Vec::new()));
    }

    #[test]
    fn a_card_that_does_nothing_yet_gets_an_address() {
        let card = Wanted { name: "eno2".into(), address: Some("fd00:2::21/64".into()), ..Wanted::default() };
        let (text, _) = plan(INSTALLED, &[card]).unwrap();
        assert!(text.contains("auto eno2\niface eno2 inet6 static\n\taddress fd00:2::21/64\n"), "{text}");
        assert_eq!(text.matches("iface eno2").count(), 1);
    }

    #[test]
    fn a_card_in_use_is_refused_and_comments_stay_where_they_belong() {
        let of = |card: &str| Wanted { ports: Some(vec![card.into()]), ..bridge() };
        let message = plan(INSTALLED, &[of("eno1")]).unwrap_err().to_string();
        assert!(message.starts_with("eno1 belongs to vmbr0"), "{message}");
        let text = "auto lo\niface lo inet loopback\n\niface eno2 inet manual\n#to the storage\n\n# the guests\nauto vmbr0\niface vmbr0 \
                    inet static\n\taddress 10.10.1.21/24\n\tbridge-ports eno1\n";
        let card = Wanted { name: "eno2".into(), address: Some("10.10.3.21/24".into()), ..Wanted::default() };
        assert_eq!(
            plan(text, &[card]).unwrap().0,
            "auto lo\niface lo inet loopback\n\n# the guests\nauto vmbr0\niface vmbr0 inet static\n\taddress 10.10.1.21/24\n\tbridge-ports \
             eno1\n\nauto eno2\niface eno2 inet static\n\taddress 10.10.3.21/24\n#to the storage\n\n"
        );
    }

    #[test]
    fn what_is_configured_otherwise_or_makes_no_sense_is_refused() {
        let named = |name: &str| Wanted { name: name.into(), ..bridge() };
        assert!(plan(INSTALLED, &[named("vmbr0")]).unwrap_err().to_string().contains("by hand"));
        for name in ["", "a b", "vmbr1\niface", "1x", "much-too-long-name"] {
            assert!(plan(INSTALLED, &[named(name)]).is_err(), "{name:?}");
        }
        let bare = Wanted { address: Some("10.10.2.21".into()), ..bridge() };
        assert!(plan(INSTALLED, &[bare]).unwrap_err().to_string().contains("write it as in"));
    }
}
