//! Finds and replaces whole addresses and names in text. Performs no I/O.

use std::net::IpAddr;

use ipnet::IpNet;

/// Replaces each longest run of characters that satisfy `is_part`. `replace` receives the text before the run, the run
/// itself and the text after it.
fn replace_runs(
    text: &str,
    is_part: impl Fn(char) -> bool,
    mut replace: impl FnMut(&str, &str, &str) -> Option<String>,
) -> String {
    let (mut result, mut position) = (String::with_capacity(text.len()), 0);
    while let Some(offset) = text[position..].find(&is_part) {
        let start = position + offset;
        let end =
            text[start..].find(|character| !is_part(character)).map_or(text.len(), |length| start + length);
        let run = &text[start..end];
        result += &text[position..start];
        result += replace(&text[..start], run, &text[end..]).as_deref().unwrap_or(run);
        position = end;
    }
    result + &text[position..]
}

/// Replaces each IP address. `replace` also receives the prefix length, if one follows the address.
pub fn replace_addresses(
    text: &str,
    mut replace: impl FnMut(IpAddr, Option<u8>) -> Option<IpAddr>,
) -> String {
    let mut replace_run = |_: &str, run: &str, after: &str| {
        // The address may be at the end of a sentence.
        let address = run.trim_end_matches('.');
        let digits =
            after.strip_prefix('/').and_then(|rest| rest.split(|c: char| !c.is_ascii_digit()).next());
        let new = replace(address.parse().ok()?, digits.and_then(|digits| digits.parse().ok()))?;
        Some(format!("{new}{}", &run[address.len()..]))
    };
    let text =
        replace_runs(text, |character| character.is_ascii_digit() || character == '.', &mut replace_run);
    replace_runs(&text, |character| character.is_ascii_hexdigit() || character == ':', &mut replace_run)
}

/// Returns the addresses in a text. An address without a prefix length gets the longest one.
pub fn addresses(text: &str) -> Vec<IpNet> {
    let mut found = Vec::new();
    replace_addresses(text, |address, prefix| {
        found.push(prefix.and_then(|prefix| IpNet::new(address, prefix).ok()).unwrap_or(address.into()));
        None
    });
    found
}

/// Replaces a host name, also as the first label of a fully qualified name. Case is ignored.
pub fn replace_name(text: &str, old: &str, new: &str) -> String {
    replace_runs(text, is_name_character, |before, run, _| {
        // The installer's default host name is "pve".
        let is_other_word = before.ends_with('.') || before.ends_with("/etc/");
        (run.eq_ignore_ascii_case(old) && !is_other_word).then(|| new.to_owned())
    })
}

/// Whether a text contains a host name, in the sense of [`replace_name`].
pub fn has_name(text: &str, name: &str) -> bool {
    replace_name(text, name, "") != text
}

/// Whether a line may refer to the node of this name. A node can be named after one of Proxmox VE's own words, as the
/// installer proposes, so the places where that word means something else do not count.
pub fn may_mean_node(line: &str, name: &str) -> bool {
    /// The settings whose value is a volume group, a pool, a realm or the like.
    const OTHER_NAMES: [&str; 10] = [
        "vgname",
        "thinpool",
        "pool",
        "datastore",
        "storage",
        "ipam",
        "realm",
        "cluster_name:",
        "Origin:",
        "Components:",
    ];
    if !has_name(line, name) || line.split_whitespace().next().is_some_and(|key| OTHER_NAMES.contains(&key)) {
        return false;
    }
    let mut is_meant = !["pve", "proxmox"].contains(&name.to_ascii_lowercase().as_str());
    replace_runs(line, is_name_character, |before, run, after| {
        let has_domain = after.strip_prefix('.').is_some_and(|rest| rest.starts_with(is_name_character));
        let is_realm = before.ends_with('@') && !before.ends_with("root@") && !has_domain;
        let is_path = before.ends_with('/') || after.starts_with('/');
        let is_host_in_path = before.ends_with("//") || before.ends_with("/nodes/");
        let is_identifier = before.ends_with(['_', '.']) || after.starts_with('_') || after.starts_with("::");
        // domains.cfg and ipams.cfg have a section `pve: pve`.
        let is_section = line.trim().split_once(": ") == Some((run, run));
        let is_product = after.starts_with(".proxmox.com") || after.starts_with(".com");
        let is_other = is_realm || is_path && !is_host_in_path || is_identifier || is_section || is_product;
        is_meant |= run == name && !is_other;
        None
    });
    is_meant
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '-'
}

/// Replaces the lines for which `replace` returns a new text. It receives each line without its line ending.
pub fn replace_lines(text: &str, mut replace: impl FnMut(&str) -> Option<String>) -> String {
    let replace_line = |line: &str| {
        let content = line.trim_end_matches(['\r', '\n']);
        replace(content).map_or_else(|| line.to_owned(), |new| new + &line[content.len()..])
    };
    text.split_inclusive('\n').map(replace_line).collect()
}

/// Adds the translation of each line after that line, unless the text already has it. Both the old and the new address
/// or name then work.
pub fn add_translations(text: &str, translate: impl Fn(&str) -> String) -> String {
    let existing: std::collections::BTreeSet<&str> = text.lines().collect();
    replace_lines(text, |line| {
        Some(translate(line))
            .filter(|new| !existing.contains(new.as_str()))
            .map(|new| format!("{line}\n{new}"))
    })
}

/// Reverts [`add_translations`].
pub fn remove_translations(text: &str, translate: impl Fn(&str) -> String) -> String {
    let mut expected = None;
    let is_original = |line: &&str| {
        let content = line.trim_end_matches(['\r', '\n']);
        let is_translation = expected.as_deref() == Some(content);
        expected = Some(translate(content)).filter(|new| new != content);
        !is_translation
    };
    text.split_inclusive('\n').filter(is_original).collect()
}

/// Replaces each line with its translation, or removes it if the text already has that.
pub fn keep_only_translations(text: &str, translate: impl Fn(&str) -> String) -> String {
    let existing: std::collections::BTreeSet<&str> = text.lines().collect();
    let is_kept = |line: &&str| {
        let content = line.trim_end_matches(['\r', '\n']);
        let new = translate(content);
        new == content || !existing.contains(new.as_str())
    };
    replace_lines(&text.split_inclusive('\n').filter(is_kept).collect::<String>(), |line| {
        Some(translate(line))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn swap(text: &str, old: &str, new: &str) -> String {
        replace_addresses(text, |address, _| {
            (address == old.parse::<IpAddr>().unwrap()).then(|| new.parse().unwrap())
        })
    }

    #[test]
    fn only_whole_addresses_are_replaced() {
        assert_eq!(
            swap(
                "10.0.0.1 10.0.0.11 110.0.0.1 10.0.0.1.5 a=10.0.0.1/24,10.0.0.1:22 é 10.0.0.1.",
                "10.0.0.1",
                "10.9.0.1"
            ),
            "10.9.0.1 10.0.0.11 110.0.0.1 10.0.0.1.5 a=10.9.0.1/24,10.9.0.1:22 é 10.9.0.1."
        );
        assert_eq!(
            swap("[fd00::1]:22 FD00:0::1/64 fd00::11 fd00::1:1", "fd00::1", "fd01::1"),
            "[fd01::1]:22 fd01::1/64 fd00::11 fd00::1:1"
        );
    }

    #[test]
    fn addresses_keep_their_prefix_length() {
        let found: Vec<_> =
            addresses("10.0.0.0/8 x 10.0.0.1/ fd00::/64 1.2.3").iter().map(IpNet::to_string).collect();
        assert_eq!(found, ["10.0.0.0/8", "10.0.0.1/32", "fd00::/64"]);
    }

    #[test]
    fn only_whole_names_are_replaced() {
        assert_eq!(
            replace_name(
                "pve PVE.pve.example pve1 pve-root root@pve /etc/pve/nodes/pve/config",
                "pve",
                "new"
            ),
            "new new.pve.example pve1 pve-root root@new /etc/pve/nodes/new/config"
        );
    }

    #[test]
    fn words_of_proxmox_ve_do_not_mean_a_node_named_pve() {
        for line in [
            "\tvgname pve",
            "user:ops@pve:1:0::::::",
            "\tpath /mnt/pve/iso",
            "URIs: http://download.proxmox.com/debian/pve",
            "/dev/pve/root / ext4 defaults 0 1",
            "/var/log/pve/tasks/*.log {",
            "pve: pve",
            "use PVE::Tools; # see pve.proxmox.com and pve_network",
        ] {
            assert!(!may_mean_node(line, "pve"), "{line}");
        }
        for line in [
            "\tserver pve",
            "ssh root@pve",
            "https://pve:8006/",
            "mail ops@pve.example.org",
            "/etc/pve/nodes/pve/x",
        ] {
            assert!(may_mean_node(line, "pve"), "{line}");
        }
        assert!(may_mean_node("rsync /etc /mnt/backup/PVE3/", "pve3"));
    }

    #[test]
    fn translations_are_added_once_and_either_version_can_be_removed() {
        let (text, translate) = ("a old\nb\nc old", |line: &str| line.replace("old", "new"));
        let both = add_translations(text, translate);
        assert_eq!(both, "a old\na new\nb\nc old\nc new");
        assert_eq!(add_translations(&both, translate), both);
        assert_eq!(remove_translations(&both, translate), "a old\nb\nc old\n");
        for start in [text, &both] {
            assert_eq!(keep_only_translations(start, translate), "a new\nb\nc new");
        }
    }
}
