//! Names of network cards. Another kernel and another systemd may choose other ones, and the node would boot without its network: so
//! each card is pinned to the name that it has.

use host::{FileMode, Node};
use tools::links::{self, Link};

/// systemd's own file, which derives a name from what the kernel says of the card.
const DEFAULT: &str = "/99-default.link";

/// The cards whose names no file of a person keeps.
#[derive(Debug, Default)]
pub(super) struct Cards {
    /// Those that can be pinned.
    pub(super) loose: Vec<Link>,
    /// Those that can't, each with the reason.
    pub(super) doubtful: Vec<String>,
}

pub(super) fn look(node: &Node) -> anyhow::Result<Cards> {
    let all: Vec<Link> = links::links(node)?.into_iter().filter(Link::is_card).collect();
    let mut cards = Cards::default();
    for card in &all {
        let name = &card.name;
        if link_file(node, name)?.is_some_and(|file| !file.ends_with(DEFAULT)) {
            continue;
        }
        let is_of_kernel = name.strip_prefix("eth").is_some_and(|rest| rest.parse::<u32>().is_ok());
        // sysfs-class-net: 1 is an address that is drawn at each boot.
        let is_random = attribute(node, name, "addr_assign_type")? == "1";
        let why = match () {
            // systemd.link(5): the kernel may have given that name to another card by then.
            () if is_of_kernel && all.len() > 1 => {
                "is named by the kernel, in the order in which it finds cards"
            }
            () if is_random => "has another MAC address after each boot",
            () if all.iter().any(|other| other.name != *name && other.own_mac == card.own_mac) => {
                "shares its MAC address with another card"
            }
            () => {
                cards.loose.push(card.clone());
                continue;
            }
        };
        if card.is_up {
            cards.doubtful.push(format!("{name} {why}"));
        }
    }
    Ok(cards)
}

/// Pins all that can be pinned, and returns their names. A new kernel's initramfs takes the files along.
pub(super) fn pin(node: &Node) -> anyhow::Result<Vec<String>> {
    let cards = look(node)?.loose;
    node.create_public_dir("/etc/systemd/network")?;
    for card in &cards {
        let (path, text) = card.pin();
        node.remove_drafts(&path)?;
        node.write(&path, text.as_bytes(), FileMode::Public)?;
    }
    Ok(cards.into_iter().map(|card| card.name).collect())
}

fn attribute(node: &Node, name: &str, leaf: &str) -> anyhow::Result<String> {
    Ok(node.read(&format!("/sys/class/net/{name}/{leaf}"))?.unwrap_or_default().trim().to_owned())
}

/// The file that udev applied to a card. Only one applies: ours must not hide the settings of another.
fn link_file(node: &Node, name: &str) -> anyhow::Result<Option<String>> {
    let entry = node.read(&format!("/run/udev/data/n{}", attribute(node, name, "ifindex")?))?;
    Ok(entry.and_then(|text| {
        text.lines().find_map(|line| line.strip_prefix("E:ID_NET_LINK_FILE=")).map(str::to_owned)
    }))
}
