//! What a node has in /etc/pve before it joins. Proxmox VE replaces all of that by the cluster's: this names what is lost, and
//! which files are the node's own and come back.

use std::collections::BTreeMap;

use formats::{certificate, ha_config};
use host::Node;

/// Where the database is copied to before it is replaced.
pub const COPIES: &str = "/var/lib/pve-cluster/backup";
/// Files of a node's folder that concern no other node.
const OWN: [&str; 4] = ["pveproxy-ssl.key", "pveproxy-ssl.pem", "host.fw", "config"];
/// Files with several settings.
const LISTS: [&str; 4] = ["storage.cfg", "jobs.cfg", "user.cfg", "datacenter.cfg"];
/// How the paths begin of what Proxmox VE makes by itself, what follows from user.cfg, and what checks of their own look at.
const MADE: [&str; 16] = [
    ".",
    "nodes",
    "authkey.pub",
    "pve-root-ca.pem",
    "pve-www.key",
    "ha/manager_status",
    "ha/crm_commands",
    "priv/authkey.key",
    "priv/authorized_keys",
    "priv/known_hosts",
    "priv/lock",
    "priv/pve-root-ca.",
    "priv/sddc-pve",
    "priv/shadow.cfg",
    "priv/token.cfg",
    "vzdump.cron",
];
/// What the installer sets.
const INSTALLED: [&str; 6] = [
    "storage local",
    "storage local-lvm",
    "storage local-zfs",
    "storage local-btrfs",
    "setting root's mail address",
    "setting keyboard",
];
/// So many of a kind are named.
const NAMED: usize = 8;

/// Settings, as in `storage tank`, each with a digest. Files may hold secrets, and have none.
pub type Settings = BTreeMap<String, Option<String>>;

/// The files that a node keeps.
pub fn own_files(name: &str) -> [String; 4] {
    OWN.map(|file| format!("/etc/pve/nodes/{name}/{file}"))
}

/// All settings in /etc/pve, apart from those of nodes and guests.
pub fn settings(node: &Node) -> anyhow::Result<Settings> {
    let mut found = listed(node)?;
    files(node, "", &mut found)?;
    Ok(found)
}

/// Those of a cluster's settings that a new node is likely to have, too. All of them may be thousands.
pub fn common_settings(node: &Node) -> anyhow::Result<Settings> {
    let mut found = listed(node)?;
    found.retain(|name, _| name.starts_with("storage ") || INSTALLED.contains(&name.as_str()));
    Ok(found)
}

/// What the cluster lacks or has otherwise, in a sentence's words; where the cluster is not known, what the installer has not made.
pub fn lost(own: &Settings, cluster: Option<&Settings>) -> Option<String> {
    let is_kept = |name: &String, digest: &Option<String>| match cluster {
        // Proxmox VE has it also where the file does not (PVE/Storage/Plugin.pm, `parse_config`).
        Some(cluster) if name == INSTALLED[0] && !cluster.contains_key(name) => true,
        Some(cluster) => digest.is_some() && cluster.get(name) == Some(digest),
        None => INSTALLED.contains(&name.as_str()),
    };
    let mut kinds: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, _) in own.iter().filter(|(name, digest)| !is_kept(name, digest)) {
        let (kind, name) = name.split_once(' ').unwrap_or_default();
        kinds.entry(kind).or_default().push(name);
    }
    let words = |(kind, names): (&&str, &Vec<&str>)| match names.split_at_checked(NAMED) {
        // A file may be the firewall.
        Some((first, rest @ [_, ..])) if *kind != "file" => {
            format!("{kind} {} and {} more", first.join(", "), rest.len())
        }
        _ => format!("{kind} {}", names.join(", ")),
    };
    (!kinds.is_empty()).then(|| Vec::from_iter(kinds.iter().map(words)).join("; "))
}

/// What is to be done about storages after a join: a node gets the cluster's list, in which each is for all nodes unless it says otherwise
/// (pvecm(1), "Adding Nodes to the Cluster").
pub fn storage_advice(name: &str, own: &Settings, cluster: &Settings) -> Vec<String> {
    let only_in = |one: &Settings, other: &Settings| {
        let names = one.keys().filter(|key| *key != INSTALLED[0] && !other.contains_key(*key));
        Vec::from_iter(names.filter_map(|key| key.strip_prefix("storage "))).join(", ")
    };
    let (lost, new) = (only_in(own, cluster), only_in(cluster, own));
    let lost = (!lost.is_empty()).then(|| {
        format!("The data on {lost} stays. Add each again under Datacenter, Storage, restricted to {name}.")
    });
    let new = (!new.is_empty()).then(|| {
        format!(
            "{name} gets the cluster's storages {new}. If it lacks the disks for one, restrict that to the nodes that have them: \
             \"pvesm set STORAGE --nodes NODES\"."
        )
    });
    lost.into_iter().chain(new).collect()
}

fn listed(node: &Node) -> anyhow::Result<Settings> {
    let read =
        |file: &str| anyhow::Ok(node.pmxcfs().read_bytes(&format!("/etc/pve/{file}"))?.unwrap_or_default());
    let mut found = Settings::new();
    let mut add = |kind: &str, name: &str, text: &str| {
        found.insert(format!("{kind} {name}"), Some(certificate::digest(text.as_bytes())));
    };
    for (kind, file) in [("storage", LISTS[0]), ("job", LISTS[1])] {
        for mut section in ha_config::parse(&read(file)?) {
            // Proxmox VE writes a list in any order.
            for value in section.values.values_mut() {
                let mut parts: Vec<&str> = value.split(',').collect();
                parts.sort_unstable();
                *value = parts.join(",");
            }
            add(kind, &section.id, &format!("{section:?}"));
        }
    }
    for line in String::from_utf8_lossy(&read(LISTS[2])?).lines().map(str::trim) {
        match line.split(':').collect::<Vec<_>>()[..] {
            // Every cluster has that user.
            ["user", "root@pam", _, _, _, _, mail, ..] if !mail.is_empty() => {
                add("setting", "root's mail address", mail)
            }
            ["user", "root@pam", ..] => {}
            ["acl", _, path, who, ..] => add("permission", &format!("{path} for {who}"), line),
            [kind @ ("user" | "token" | "group" | "pool" | "role"), name, ..] => add(kind, name, line),
            _ => {}
        }
    }
    for line in String::from_utf8_lossy(&read(LISTS[3])?).lines().filter(|line| !line.starts_with('#')) {
        line.split_once(':').into_iter().for_each(|(key, value)| add("setting", key.trim(), value.trim()));
    }
    // Jobs of Proxmox VE 6 and before.
    let cron = read("vzdump.cron")?;
    for line in String::from_utf8_lossy(&cron)
        .lines()
        .filter(|line| !line.starts_with('#') && line.contains("vzdump"))
    {
        add("job", "of vzdump.cron", line);
    }
    Ok(found)
}

fn files(node: &Node, folder: &str, found: &mut Settings) -> anyhow::Result<()> {
    for name in node.pmxcfs().list(&format!("/etc/pve/{folder}"))? {
        let below = format!("{folder}{name}");
        if LISTS.contains(&below.as_str()) || MADE.iter().any(|start| below.starts_with(start)) {
            continue;
        }
        let path = format!("/etc/pve/{below}");
        match std::fs::symlink_metadata(node.path(&path)) {
            Ok(meta) if meta.is_dir() => files(node, &format!("{below}/"), found)?,
            Ok(meta) if meta.is_file() && meta.len() > 0 => _ = found.insert(format!("file {path}"), None),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    fn node(files: &[(&str, &str)]) -> Fake {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        fake.write("/etc/pve/storage.cfg", "dir: local\n\tcontent iso,backup\n");
        fake.write("/etc/pve/user.cfg", "user:root@pam:1:0:::a@example.org:::\n");
        files.iter().for_each(|(file, text)| fake.write(&format!("/etc/pve/{file}"), text));
        fake
    }

    #[test]
    fn storages_that_only_one_side_has_get_their_remedy() {
        let with = |ids: [&str; 2]| Settings::from(ids.map(|id| (format!("storage {id}"), None)));
        let advice = storage_advice("pve3", &with(["local", "fast"]), &with(["nas", "tank"]));
        assert!(
            advice[0].starts_with("The data on fast stays.") && advice[0].ends_with("restricted to pve3.")
        );
        assert!(advice[1].starts_with("pve3 gets the cluster's storages nas, tank."), "{advice:?}");
        assert!(storage_advice("pve3", &with(["local", "nas"]), &with(["local", "nas"])).is_empty());
    }

    #[test]
    fn a_fresh_node_loses_nothing() {
        let own =
            settings(&node(&[("nodes/pve2/host.fw", "[OPTIONS]\n"), ("sdn/zones.cfg", "")]).node()).unwrap();
        let member = node(&[("storage.cfg", "dir: local\n\tcontent backup,iso\n")]);
        assert_eq!(lost(&own, Some(&common_settings(&member.node()).unwrap())), None);
        assert_eq!(lost(&own, None), None);
        let header = ("vzdump.cron", "# cluster wide vzdump cron schedule\n");
        let written = settings(&node(&[header, ("user.cfg", "user:root@pam:1:0::::::\n")]).node()).unwrap();
        assert_eq!(lost(&written, Some(&Settings::new())), None);
    }

    #[test]
    fn what_the_cluster_lacks_or_has_otherwise_is_named() {
        let groups: String = (0..10).map(|number| format!("group:g{number}:::\n")).collect();
        let own = node(&[
            ("storage.cfg", "dir: local\n\tcontent iso\n\nlvmthin: local-lvm\n\tvgname pve\n"),
            (
                "user.cfg",
                &format!(
                    "user:jane@pve:1:0::::::\ntoken:jane@pve!ci:0:1::\nacl:1:/vms:jane@pve:PVEAdmin:\n{groups}"
                ),
            ),
            ("jobs.cfg", "vzdump: nightly\n\tall 1\n"),
            ("datacenter.cfg", "# a note: none\nmigration: secure\n"),
            ("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n"),
            ("priv/tfa.cfg", "{}"),
            ("vzdump.cron", "0 2 * * 6           root vzdump --all 1\n"),
        ]);
        assert_eq!(
            lost(&settings(&own.node()).unwrap(), Some(&settings(&node(&[]).node()).unwrap())).unwrap(),
            "file /etc/pve/firewall/cluster.fw, /etc/pve/priv/tfa.cfg; group g0, g1, g2, g3, g4, g5, g6, g7 and 2 more; job nightly, of vzdump.cron; \
             permission /vms for jane@pve; setting migration; storage local, local-lvm; token jane@pve!ci; user jane@pve"
        );
    }
}
