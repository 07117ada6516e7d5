//! Accounts for everything in a node's /etc/pve before it joins. Proxmox VE replaces all of it with the cluster's, so each file is
//! kept (`own_files`), carried over with the guests, regenerated (`REGENERATED`), identical in the cluster, or listed as lost.

use std::collections::{BTreeMap, BTreeSet};

use formats::{certificate, ha_config};
use host::Node;

use crate::guests::firewall;

/// Where the database is copied to before it is replaced.
pub const COPIES: &str = "/var/lib/pve-cluster/backup";
/// Files of a node's folder that concern no other node.
const OWN: [&str; 4] = ["pveproxy-ssl.key", "pveproxy-ssl.pem", "host.fw", "config"];
/// Files whose entries are listed one by one.
const LISTS: [&str; 5] = ["storage.cfg", "jobs.cfg", "user.cfg", "datacenter.cfg", "vzdump.cron"];
/// Files and folders that hold nothing of the user's. docs/joining.md has the same list.
const REGENERATED: [&str; 21] = [
    // pmxcfs generates these on each read.
    ".clusterlog",
    ".debug",
    ".members",
    ".rrd",
    ".version",
    ".vmlist",
    // The cluster has its own CA and ticket keys.
    "authkey.pub",
    "authkey.pub.old",
    "pve-root-ca.pem",
    "pve-www.key",
    "priv/authkey.key",
    "priv/authkey.key.old",
    "priv/pve-root-ca.key",
    "priv/pve-root-ca.srl",
    // The join keeps these keys in /root/.ssh/authorized_keys2.
    "priv/authorized_keys",
    // Run-time state of Proxmox VE and of this collection.
    "ha/crm_commands",
    "ha/manager_status",
    "priv/lock",
    "priv/sddc-pve",
    "priv/sddc-pve-seen",
    "sdn/.lock",
];
/// The same within a node's folder.
const REGENERATED_PER_NODE: [&str; 4] = ["pve-ssl.key", "pve-ssl.pem", "ssh_known_hosts", "lrm_status"];
/// How the lines begin that Proxmox VE writes into every `vzdump.cron`.
const CRON_HEADER: [&str; 4] =
    ["# cluster wide vzdump cron schedule", "# Automatically generated", "# Atomatically generated", "PATH="];
/// What the installer sets.
const INSTALLED: [&str; 6] = [
    "storage local",
    "storage local-lvm",
    "storage local-zfs",
    "storage local-btrfs",
    "setting root's mail address",
    "setting keyboard",
];
/// So many of a kind are named. Files are always named.
const NAMED: usize = 8;
const ACME: &str = "/etc/pve/priv/acme";

/// Settings, as in `storage tank` or `file /etc/pve/domains.cfg`, each with a digest if it may be compared.
pub type Settings = BTreeMap<String, Option<String>>;

/// What the files that a node keeps refer to, by the path of the file that defines it.
pub type References = BTreeMap<String, BTreeSet<String>>;

/// The files that a node keeps.
pub fn own_files(name: &str) -> [String; 4] {
    OWN.map(|file| format!("/etc/pve/nodes/{name}/{file}"))
}

/// All settings in /etc/pve, for a plan. Files may hold secrets, so they have no digest, and always count as different.
pub fn settings(node: &Node) -> anyhow::Result<Settings> {
    let mut found = settings_with_digests(node)?;
    found.iter_mut().filter(|(name, _)| name.starts_with("file ")).for_each(|(_, digest)| *digest = None);
    Ok(found)
}

/// The same with digests of the files. They must not leave the node.
pub fn settings_with_digests(node: &Node) -> anyhow::Result<Settings> {
    let mut found = listed(node)?;
    files(node, "", &own_files(&tools::names::own_name(node)?), &mut found)?;
    Ok(found)
}

/// Those of a cluster's settings that a new node is likely to have, too. All of them may be thousands.
pub fn common_settings(node: &Node) -> anyhow::Result<Settings> {
    let mut found = listed(node)?;
    found.retain(|name, _| name.starts_with("storage ") || INSTALLED.contains(&name.as_str()));
    Ok(found)
}

/// The ACME account and plugins that the node's `config` names (PVE/NodeConfig.pm, `get_acme_conf`), and the datacenter's firewall
/// objects in its `host.fw`.
pub fn references(node: &Node) -> anyhow::Result<References> {
    let [_, _, rules, config] = own_files(&tools::names::own_name(node)?);
    let mut found = References::new();
    let mut add = |path: &str, what: String| _ = found.entry(path.to_owned()).or_default().insert(what);
    for object in firewall::references(&text_of(node, &rules)?) {
        add(tools::pve_firewall::PATH, object);
    }
    let config = text_of(node, &config)?;
    let acme = Vec::from_iter(config.lines().filter(|line| line.starts_with("acme")));
    let values = |option: &'static str| {
        let parts = acme.iter().flat_map(|line| line.split([':', ',']));
        parts.filter_map(move |part| part.trim().strip_prefix(option))
    };
    if acme.iter().any(|line| line.starts_with("acmedomain") || line.contains("domains=")) {
        let account = values("account=").next().unwrap_or("default");
        add(&format!("{ACME}/{account}"), format!("the ACME account {account}"));
    }
    for plugin in values("plugin=").filter(|plugin| *plugin != "standalone") {
        add(&format!("{ACME}/plugins.cfg"), format!("the ACME plugin {plugin}"));
    }
    Ok(found)
}

/// A summary of what the cluster lacks or defines differently. Without the cluster's settings: of all that the installer has not made.
pub fn lost(own: &Settings, cluster: Option<&Settings>) -> Option<String> {
    let mut kinds: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for name in lost_names(own, cluster) {
        let (kind, name) = name.split_once(' ').unwrap_or_default();
        kinds.entry(kind).or_default().push(name);
    }
    let words = |(kind, names): (&&str, &Vec<&str>)| match names.split_at_checked(NAMED) {
        Some((first, rest @ [_, ..])) if *kind != "file" => {
            format!("{kind} {} and {} more", first.join(", "), rest.len())
        }
        _ => format!("{kind} {}", names.join(", ")),
    };
    (!kinds.is_empty()).then(|| Vec::from_iter(kinds.iter().map(words)).join("; "))
}

/// What stops working because files are lost, where their names don't show it.
pub fn consequences(own: &Settings, cluster: Option<&Settings>, references: &References) -> Vec<String> {
    let (mut found, mut acme) = (Vec::new(), Vec::new());
    for path in lost_names(own, cluster).filter_map(|name| name.strip_prefix("file ")) {
        let used = Vec::from_iter(references.get(path).into_iter().flatten().map(String::as_str));
        if path.starts_with(ACME) {
            acme.extend(used);
        } else if !used.is_empty() {
            found.push(format!(
                "its host firewall rules refer to {}, and will use the cluster's definitions: make sure that they exist there \
                 and allow the same traffic",
                used.join(", ")
            ));
        } else if path.starts_with("/etc/pve/priv/storage/") && path.ends_with(".enc") {
            found.push(format!(
                "backups encrypted with {path} can't be restored without that key: keep a copy of it"
            ));
        }
    }
    found.extend((!acme.is_empty()).then(|| {
        format!(
            "it keeps its ACME settings but not {}, so certificate renewal will fail unless the cluster has them under these \
             names: add them under Datacenter, ACME",
            acme.join(" and ")
        )
    }));
    found
}

/// The warnings after a join, for a node that had the settings `own`.
pub fn report(node: &Node, name: &str, own: &Settings, references: &References) -> Vec<String> {
    // The node is a member, whether or not the cluster's settings can be read at this moment.
    let cluster = listed(node).ok().map(|mut cluster| {
        for path in own.keys().filter_map(|name| name.strip_prefix("file ")) {
            let content = node.read_bytes(path).ok().flatten();
            cluster.insert(format!("file {path}"), content.map(|content| certificate::digest(&content)));
        }
        cluster
    });
    let lost = lost(own, cluster.as_ref());
    let lost = lost.map(|lost| format!("{name} has lost by joining: {lost}. A copy is in {COPIES} on it"));
    let consequences = consequences(own, cluster.as_ref(), references).into_iter();
    lost.into_iter().chain(consequences.map(|consequence| format!("{name}: {consequence}"))).collect()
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

/// The name among the settings of the job in this line of `vzdump.cron`.
pub(crate) fn cron_job(line_number: usize) -> String {
    format!("job vzdump.cron:{line_number}")
}

fn lost_names<'s>(own: &'s Settings, cluster: Option<&'s Settings>) -> impl Iterator<Item = &'s String> {
    let is_kept = move |name: &String, digest: &Option<String>| match cluster {
        // Proxmox VE has it also where the file does not (PVE/Storage/Plugin.pm, `parse_config`).
        Some(cluster) if name == INSTALLED[0] && !cluster.contains_key(name) => true,
        Some(cluster) => digest.is_some() && cluster.get(name) == Some(digest),
        None => INSTALLED.contains(&name.as_str()),
    };
    own.iter().filter(move |(name, digest)| !is_kept(name, digest)).map(|(name, _)| name)
}

/// The entries of [`LISTS`]. Comments and lines that are not understood count as the entry `text in PATH`.
fn listed(node: &Node) -> anyhow::Result<Settings> {
    let mut texts = BTreeMap::<String, String>::new();
    // The digest of a storage with a password among its properties would allow guessing it.
    let mut secret = BTreeSet::new();
    let mut add = |name: String, text: &str| texts.entry(name).or_default().push_str(text);
    for file in LISTS {
        let path = format!("/etc/pve/{file}");
        let (text, other) = (text_of(node, &path)?, format!("text in {path}"));
        let mut is_in_section = false;
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            let is_comment = line.trim_start().starts_with('#');
            match (file, &Vec::from_iter(line.trim().split(':'))[..]) {
                ("vzdump.cron", _) if CRON_HEADER.iter().any(|start| line.starts_with(start)) => {}
                ("datacenter.cfg", _) if is_comment => add("setting notes".to_owned(), line),
                _ if is_comment => add(other.clone(), line),
                ("vzdump.cron", _) if line.contains("vzdump") => add(cron_job(index + 1), line),
                ("datacenter.cfg", [key, value @ ..]) if !value.is_empty() => {
                    add(format!("setting {}", key.trim()), value.join(":").trim());
                }
                // Every cluster has that user.
                ("user.cfg", ["user", "root@pam", _, _, first, last, mail, rest @ ..]) => {
                    let details = [*first, *last, &rest.concat()].concat();
                    let parts = [("setting root's mail address", *mail), ("user root@pam", &details)];
                    for (name, text) in parts.into_iter().filter(|(_, text)| !text.is_empty()) {
                        add(name.to_owned(), text);
                    }
                }
                ("user.cfg", ["acl", _, path, who, ..]) => add(format!("permission {path} for {who}"), line),
                ("user.cfg", [kind @ ("user" | "token" | "group" | "pool" | "role"), name, ..]) => {
                    add(format!("{kind} {name}"), line);
                }
                ("storage.cfg" | "jobs.cfg", _) if is_in_section && line.starts_with([' ', '\t']) => {}
                ("storage.cfg" | "jobs.cfg", [_, _, ..]) if !line.starts_with([' ', '\t']) => {
                    is_in_section = true
                }
                _ => add(other.clone(), line),
            }
        }
        let kind = match file {
            "storage.cfg" => "storage",
            "jobs.cfg" => "job",
            _ => continue,
        };
        for mut section in ha_config::parse_with_lists(text.as_bytes()) {
            if kind == "storage"
                && !section.values.iter().all(|(key, value)| crate::guests::is_public(key, value))
            {
                secret.insert(format!("{kind} {}", section.id));
            }
            // Proxmox VE writes a list in any order.
            for value in section.values.values_mut() {
                let mut parts: Vec<&str> = value.split(',').collect();
                parts.sort_unstable();
                *value = parts.join(",");
            }
            add(format!("{kind} {}", section.id), &format!("{section:?}"));
        }
    }
    let digest =
        |name: &String, text: String| (!secret.contains(name)).then(|| certificate::digest(text.as_bytes()));
    Ok(texts.into_iter().map(|(name, text)| (name.clone(), digest(&name, text))).collect())
}

fn files(node: &Node, folder: &str, own: &[String], found: &mut Settings) -> anyhow::Result<()> {
    for name in node.pmxcfs().list(&format!("/etc/pve/{folder}"))? {
        let (below, path) = (format!("{folder}{name}"), format!("/etc/pve/{folder}{name}"));
        if LISTS.contains(&below.as_str()) || own.contains(&path) || is_regenerated(&below) {
            continue;
        }
        // The only links are those that pmxcfs generates.
        match std::fs::symlink_metadata(node.path(&path)) {
            Ok(meta) if meta.is_dir() => files(node, &format!("{below}/"), own, found)?,
            Ok(meta) if meta.is_symlink() => {}
            _ => {
                let content = node.pmxcfs().read_bytes(&path)?.filter(|content| !is_blank(&below, content));
                found.extend(
                    content.map(|content| (format!("file {path}"), Some(certificate::digest(&content)))),
                );
            }
        }
    }
    Ok(())
}

fn is_regenerated(file: &str) -> bool {
    match Vec::from_iter(file.split('/'))[..] {
        // The HA services replace their status every few seconds, through a temporary file.
        ["nodes", _, name] => REGENERATED_PER_NODE.contains(&name) || name.starts_with("lrm_status.tmp."),
        _ => REGENERATED.contains(&file),
    }
}

/// Whether a file of Proxmox VE is the same as none.
fn is_blank(file: &str, content: &[u8]) -> bool {
    let text = String::from_utf8_lossy(content);
    match file {
        "sdn/pve-ipam-state.json" | "sdn/mac-cache.json" => ["", "{}"].contains(&text.trim()),
        // Older releases put the node's own host key there, under its name and its address.
        "priv/known_hosts" => {
            let keys = text.lines().filter(|line| !line.trim().is_empty()).map(|line| line.split(' ').nth(2));
            BTreeSet::from_iter(keys).len() <= 1
        }
        _ => file.ends_with(".cfg") && text.trim().is_empty(),
    }
}

fn text_of(node: &Node, path: &str) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(&node.pmxcfs().read_bytes(path)?.unwrap_or_default()).into_owned())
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
            "file /etc/pve/firewall/cluster.fw, /etc/pve/priv/tfa.cfg; group g0, g1, g2, g3, g4, g5, g6, g7 and 2 more; job nightly, vzdump.cron:1; \
             permission /vms for jane@pve; setting migration, notes; storage local, local-lvm; token jane@pve!ci; user jane@pve"
        );
    }
}
