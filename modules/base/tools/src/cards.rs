//! Names of network cards. Another kernel and another systemd may choose other ones, and the node would boot without its network: so
//! each card is pinned to the name that it has.

use std::collections::BTreeMap;

use host::{FileMode, Node};

use super::links::{self, Link};

/// systemd's own file, which derives a name from what the kernel says of the card.
const DEFAULT: &str = "99-default.link";
/// Of files with one name, the first counts (systemd.link(5)).
const FOLDERS: [&str; 4] = [
    "/etc/systemd/network",
    "/run/systemd/network",
    "/usr/local/lib/systemd/network",
    "/usr/lib/systemd/network",
];

/// The cards whose names no file of a person keeps.
#[derive(Debug, Default)]
pub struct Cards {
    /// Those that can be pinned.
    pub loose: Vec<Link>,
    /// Those that can't, each with the reason.
    pub doubtful: Vec<String>,
}

/// Looks at each card, and at the file that udev applied to it.
pub fn look(node: &Node) -> anyhow::Result<Cards> {
    let all: Vec<Link> = links::links(node)?.into_iter().filter(Link::is_card).collect();
    let mut cards = Cards::default();
    for card in &all {
        let name = &card.name;
        if let Some(file) = link_file(node, name)? {
            // The file may match other cards too, so a drop-in with a name is not safe.
            if card.is_up && !gives_name(node, &file, name)? {
                cards
                    .doubtful
                    .push(format!("{name} has the file {file}, which needs Name={name} and no NamePolicy"));
            }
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
pub fn pin(node: &Node) -> anyhow::Result<Vec<String>> {
    let cards = look(node)?.loose;
    node.create_public_dir("/etc/systemd/network")?;
    for card in &cards {
        let (path, text) = card.pin();
        node.remove_temp_files(&path)?;
        node.write(&path, text.as_bytes(), FileMode::Public)?;
    }
    Ok(cards.into_iter().map(|card| card.name).collect())
}

fn attribute(node: &Node, name: &str, leaf: &str) -> anyhow::Result<String> {
    Ok(node.read(&format!("/sys/class/net/{name}/{leaf}"))?.unwrap_or_default().trim().to_owned())
}

/// The file that udev applied to a card, unless it is the default or gone. Only one applies: ours must not hide the settings of another.
fn link_file(node: &Node, name: &str) -> anyhow::Result<Option<String>> {
    let entry =
        node.read(&format!("/run/udev/data/n{}", attribute(node, name, "ifindex")?))?.unwrap_or_default();
    let applied = entry.lines().find_map(|line| line.strip_prefix("E:ID_NET_LINK_FILE="));
    // The initramfs has all files in one folder.
    let leaf = applied.and_then(|path| path.rsplit('/').next()).filter(|leaf| *leaf != DEFAULT);
    Ok(leaf.and_then(|leaf| {
        FOLDERS.iter().map(|folder| format!("{folder}/{leaf}")).find(|path| node.exists(path))
    }))
}

/// Whether a file with its drop-ins gives this name under any kernel. A policy goes before `Name=`, and only `mac` is stable.
fn gives_name(node: &Node, file: &str, name: &str) -> anyhow::Result<bool> {
    let leaf = file.rsplit('/').next().unwrap_or(file);
    let mut drop_ins = BTreeMap::new();
    for folder in FOLDERS.map(|folder| format!("{folder}/{leaf}.d")) {
        for own in node.list(&folder)?.into_iter().filter(|own| own.ends_with(".conf")) {
            let path = format!("{folder}/{own}");
            drop_ins.entry(own).or_insert(path);
        }
    }
    let mut text = String::new();
    for path in [file].into_iter().chain(drop_ins.values().map(String::as_str)) {
        text.extend([&node.read(path)?.unwrap_or_default(), "\n"]);
    }
    let last = |key: &str| {
        let mut settings = text.lines().rev().filter_map(|line| line.split_once('='));
        settings.find(|(own, _)| own.trim() == key).map_or("", |(_, value)| value.trim())
    };
    Ok(match last("NamePolicy").split_whitespace().next() {
        Some(policy) => policy == "mac",
        None => last("Name") == name,
    })
}
