//! Accounts for every file in a node's /etc/pve before the node joins a cluster. Proxmox VE replaces the whole
//! directory with the cluster's, so each file is either kept (`own_files`), imported with the guests, regenerated
//! (`is_regenerated`), identical in the cluster, or reported as lost.

use std::collections::{BTreeMap, BTreeSet};

use formats::etc_pve::{self, Kind};
use formats::firewall_file::{FirewallFile, Scope};
use formats::section_file::{Dialect, Section, SectionFile};
use formats::vzdump_cron::{self, CronJob};
use formats::{certificate, options_file, property_string, root_keys, user_config};
use host::Node;

use crate::guests::firewall;

/// Directory to which the pmxcfs database is copied before a join replaces it.
pub const BACKUP_DIR: &str = "/var/lib/pve-cluster/backup";
/// Files whose entries are compared and reported individually.
const ITEMISED_FILES: [&str; 5] = ["storage.cfg", "jobs.cfg", "user.cfg", "datacenter.cfg", "vzdump.cron"];
/// The settings that the installer creates.
const INSTALLER_SETTINGS: [&str; 6] = [
    "storage local",
    "storage local-lvm",
    "storage local-zfs",
    "storage local-btrfs",
    "setting root's mail address",
    "setting keyboard",
];
/// Maximum number of settings of one kind that a summary lists by name. Files are exempt from this limit.
const MAX_LISTED: usize = 8;
const ACME: &str = "/etc/pve/priv/acme";

/// Maps the name of a setting, such as `storage tank` or `file /etc/pve/domains.cfg`, to its digest. A setting that
/// must not be compared has no digest.
pub type Settings = BTreeMap<String, Option<String>>;

/// The objects to which a node's own files refer, keyed by the path of the file that defines them.
pub type References = BTreeMap<String, BTreeSet<String>>;

/// Returns the paths of the files that the node `name` keeps when it joins.
pub fn own_files(name: &str) -> Vec<String> {
    etc_pve::node_files(name, Kind::NodeSettings)
}

/// Returns all settings in /etc/pve, for use in a plan. Files may contain secrets, so they have no digest and always
/// count as different.
pub fn settings(node: &Node) -> anyhow::Result<Settings> {
    let mut settings = settings_with_digests(node)?;
    for (_, digest) in settings.iter_mut().filter(|(name, _)| name.starts_with("file ")) {
        *digest = None;
    }
    Ok(settings)
}

/// Like [`settings`], but includes the digests of files. These digests must not leave the node.
pub fn settings_with_digests(node: &Node) -> anyhow::Result<Settings> {
    let mut settings = itemised_settings(node)?;
    let kept_files = own_files(&tools::names::own_name(node)?);
    for path in observe::etc_pve::files(node)? {
        let file = path.trim_start_matches("/etc/pve/");
        if ITEMISED_FILES.contains(&file) || kept_files.contains(&path) || is_regenerated(&path) {
            continue;
        }
        let content = node.pmxcfs().read_bytes(&path)?.filter(|content| !is_blank(file, content));
        settings.extend(content.map(|content| (format!("file {path}"), Some(certificate::digest(&content)))));
    }
    Ok(settings)
}

/// Returns the cluster settings that a new node is likely to have as well. The full set can run to thousands of
/// entries.
pub fn common_settings(node: &Node) -> anyhow::Result<Settings> {
    let mut settings = itemised_settings(node)?;
    settings.retain(|name, _| name.starts_with("storage ") || INSTALLER_SETTINGS.contains(&name.as_str()));
    Ok(settings)
}

/// Returns the ACME account and plugins that the node's `config` uses (PVE/NodeConfig.pm, `get_acme_conf`), and the
/// datacenter firewall objects that its `host.fw` uses.
pub fn references(node: &Node) -> anyhow::Result<References> {
    let name = tools::names::own_name(node)?;
    let [firewall_path, config_path] =
        ["host.fw", "config"].map(|file| format!("/etc/pve/nodes/{name}/{file}"));
    let mut references = References::new();
    let mut add = |path: &str, object_name: String| {
        _ = references.entry(path.to_owned()).or_default().insert(object_name)
    };
    for object in firewall::references(&FirewallFile::parse(Scope::Host, &read_text(node, &firewall_path)?)) {
        add(tools::pve_firewall::PATH, object);
    }
    let config = read_text(node, &config_path)?;
    let settings = options_file::settings(&config);
    let acme = |property| property_string::get(settings.get("acme")?, property);
    let domains: Vec<_> = settings.iter().filter(|(key, _)| key.starts_with("acmedomain")).collect();
    if !domains.is_empty() || acme("domains").is_some() {
        let account = acme("account").unwrap_or("default");
        add(&format!("{ACME}/{account}"), format!("the ACME account {account}"));
    }
    let plugins = domains.iter().filter_map(|(_, domain)| property_string::get(domain, "plugin"));
    for plugin in plugins.filter(|plugin| *plugin != "standalone") {
        add(&format!("{ACME}/plugins.cfg"), format!("the ACME plugin {plugin}"));
    }
    Ok(references)
}

/// Summarises the node's settings that the cluster lacks or defines differently. If the cluster's settings are unknown,
/// the summary covers everything that the installer did not create.
pub fn summarise_lost(local_settings: &Settings, cluster: Option<&Settings>) -> Option<String> {
    let mut names_by_kind: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for name in lost_names(local_settings, cluster) {
        let (kind, name) = name.split_once(' ').unwrap_or_default();
        names_by_kind.entry(kind).or_default().push(name);
    }
    let describe = |(kind, names): (&&str, &Vec<&str>)| match names.split_at_checked(MAX_LISTED) {
        Some((first, rest @ [_, ..])) if *kind != "file" => {
            format!("{kind} {} and {} more", first.join(", "), rest.len())
        }
        _ => format!("{kind} {}", names.join(", ")),
    };
    (!names_by_kind.is_empty()).then(|| names_by_kind.iter().map(describe).collect::<Vec<_>>().join("; "))
}

/// Describes what stops working because of lost files, in the cases where the file names do not make that obvious.
pub fn describe_consequences(
    local_settings: &Settings,
    cluster: Option<&Settings>,
    references: &References,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut acme_objects = Vec::new();
    for path in lost_names(local_settings, cluster).filter_map(|name| name.strip_prefix("file ")) {
        let used_objects: Vec<_> = references.get(path).into_iter().flatten().map(String::as_str).collect();
        if path.starts_with(ACME) {
            acme_objects.extend(used_objects);
        } else if !used_objects.is_empty() {
            warnings.push(format!(
                "its host firewall rules refer to {}, and will use the cluster's definitions: make sure that they exist there \
                 and allow the same traffic",
                used_objects.join(", ")
            ));
        } else if path.starts_with("/etc/pve/priv/storage/") && path.ends_with(".enc") {
            warnings.push(format!(
                "backups encrypted with {path} cannot be restored without that key: keep a copy of it"
            ));
        }
    }
    warnings.extend((!acme_objects.is_empty()).then(|| {
        format!(
            "it keeps its ACME settings but not {}, so certificate renewal will fail unless the cluster defines the \
             same names: add what is missing under Datacenter, ACME",
            acme_objects.join(" and ")
        )
    }));
    warnings
}

/// Returns the warnings to show after a join. `local_settings` holds the settings that the node had before it joined.
pub fn post_join_warnings(
    node: &Node,
    name: &str,
    local_settings: &Settings,
    references: &References,
) -> Vec<String> {
    // The join has succeeded even if the cluster's settings cannot be read right now.
    let cluster = itemised_settings(node).ok().map(|mut cluster| {
        for path in local_settings.keys().filter_map(|name| name.strip_prefix("file ")) {
            let content = node.read_bytes(path).ok().flatten();
            cluster.insert(format!("file {path}"), content.map(|content| certificate::digest(&content)));
        }
        cluster
    });
    let lost = summarise_lost(local_settings, cluster.as_ref());
    let lost = lost.map(|lost| {
        format!(
            "{name} lost these settings when it joined: {lost}. A copy is kept in {BACKUP_DIR} on that node"
        )
    });
    let consequences = describe_consequences(local_settings, cluster.as_ref(), references).into_iter();
    lost.into_iter().chain(consequences.map(|consequence| format!("{name}: {consequence}"))).collect()
}

/// Returns advice on storages for a joining node. The node adopts the cluster's storage list, in which a storage
/// applies to all nodes unless it is restricted (pvecm(1), "Adding Nodes to the Cluster").
pub fn storage_advice(name: &str, local_settings: &Settings, cluster: &Settings) -> Vec<String> {
    let only_in = |first: &Settings, second: &Settings| {
        let names = first.keys().filter(|key| *key != INSTALLER_SETTINGS[0] && !second.contains_key(*key));
        names.filter_map(|key| key.strip_prefix("storage ")).collect::<Vec<_>>().join(", ")
    };
    let lost = only_in(local_settings, cluster);
    let new = only_in(cluster, local_settings);
    let lost = (!lost.is_empty()).then(|| {
        format!("The data on {lost} is preserved. Unless the cluster has a storage under another ID, add it again under \
             Datacenter, Storage, restricted to {name}.")
    });
    let new = (!new.is_empty()).then(|| {
        format!(
            "{name} inherits the cluster's storages {new}. If it lacks the disks for one that is enabled for it, restrict that storage \
             to the nodes that have the disks: \"pvesm set STORAGE --nodes NODES\"."
        )
    });
    lost.into_iter().chain(new).collect()
}

/// Returns the setting name for the job on the given line of `vzdump.cron`.
pub(crate) fn cron_job(line_number: usize) -> String {
    format!("job vzdump.cron:{line_number}")
}

fn lost_names<'s>(
    local_settings: &'s Settings,
    cluster: Option<&'s Settings>,
) -> impl Iterator<Item = &'s String> {
    let is_kept = move |name: &String, digest: &Option<String>| match cluster {
        // Proxmox VE defines the storage `local` even if storage.cfg does not (PVE/Storage/Plugin.pm, `parse_config`).
        Some(cluster) if name == INSTALLER_SETTINGS[0] && !cluster.contains_key(name) => true,
        Some(cluster) => digest.is_some() && cluster.get(name) == Some(digest),
        None => INSTALLER_SETTINGS.contains(&name.as_str()),
    };
    local_settings.iter().filter(move |(name, digest)| !is_kept(name, digest)).map(|(name, _)| name)
}

/// Reads the entries of [`ITEMISED_FILES`]. Comments and unrecognised lines are collected in the entry `text in PATH`.
fn itemised_settings(node: &Node) -> anyhow::Result<Settings> {
    let mut texts = BTreeMap::<String, String>::new();
    // A storage with a password among its properties gets no digest, because the digest would allow guessing the
    // password.
    let mut secret_storages = BTreeSet::new();
    let mut add = |name: String, text: &str| texts.entry(name).or_default().push_str(text);
    for file in ITEMISED_FILES {
        let path = format!("/etc/pve/{file}");
        let text = read_text(node, &path)?;
        let unrecognised_key = format!("text in {path}");
        if let Some(kind) = [("storage.cfg", "storage"), ("jobs.cfg", "job")]
            .iter()
            .find_map(|(name, kind)| (*name == file).then_some(kind))
        {
            let sections = SectionFile::parse(Dialect::of(file), &text);
            for line in sections.ignored_lines() {
                add(unrecognised_key.clone(), line);
            }
            for section in sections.sections() {
                let name = format!("{kind} {}", section.id);
                if *kind == "storage"
                    && !section.settings().all(|(key, value)| crate::guests::is_public(key, value))
                {
                    secret_storages.insert(name.clone());
                }
                add(name, &canonical_text(section));
            }
            continue;
        }
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            let is_comment = line.trim_start().starts_with('#');
            match (file, &user_config::fields(line)[..]) {
                ("vzdump.cron", _) if vzdump_cron::is_boilerplate(line) => {}
                ("datacenter.cfg", _) if is_comment => add("setting notes".to_owned(), line),
                _ if is_comment => add(unrecognised_key.clone(), line),
                ("vzdump.cron", _) if CronJob::parse(line).is_some() => add(cron_job(index + 1), line),
                ("datacenter.cfg", _) => match options_file::setting(line) {
                    Some((key, value)) => add(format!("setting {key}"), value),
                    None => add(unrecognised_key.clone(), line),
                },
                // This user exists in every cluster, so only its details can be lost.
                ("user.cfg", ["user", "root@pam", _, _, first_name, last_name, mail, rest @ ..]) => {
                    let details = [*first_name, *last_name, &rest.concat()].concat();
                    let parts = [("setting root's mail address", *mail), ("user root@pam", &details)];
                    for (name, text) in parts.into_iter().filter(|(_, text)| !text.is_empty()) {
                        add(name.to_owned(), text);
                    }
                }
                ("user.cfg", ["acl", _, path, principal, ..]) => {
                    add(format!("permission {path} for {principal}"), line)
                }
                ("user.cfg", [kind @ ("user" | "token" | "group" | "pool" | "role"), name, ..]) => {
                    add(format!("{kind} {name}"), line);
                }
                _ => add(unrecognised_key.clone(), line),
            }
        }
    }
    let digest = |name: &String, text: String| {
        (!secret_storages.contains(name)).then(|| certificate::digest(text.as_bytes()))
    };
    Ok(texts.into_iter().map(|(name, text)| (name.clone(), digest(&name, text))).collect())
}

/// Returns the text from which a section's digest is computed. An interrupted join of an earlier release has stored such
/// digests, so the form must not change.
fn canonical_text(section: &Section) -> String {
    let mut values = section.to_map();
    // Proxmox VE writes list values in arbitrary order.
    for value in values.values_mut() {
        let mut parts: Vec<&str> = value.split(',').collect();
        parts.sort_unstable();
        *value = parts.join(",");
    }
    format!("Section {{ kind: {:?}, id: {:?}, values: {values:?} }}", section.kind, section.id)
}

/// Whether a file has no user data, because the cluster has its own or generates it. docs/form-cluster.md lists these files.
fn is_regenerated(path: &str) -> bool {
    // The join keeps root's keys in /root/.ssh/authorized_keys2.
    path == root_keys::SHARED
        || matches!(
            etc_pve::kind(path),
            Some(Kind::Status | Kind::Collection | Kind::Identity | Kind::Certificate | Kind::HostKey)
        )
}

/// Whether a Proxmox VE file with this content is equivalent to a missing file.
fn is_blank(file: &str, content: &[u8]) -> bool {
    let text = String::from_utf8_lossy(content);
    match file {
        "sdn/pve-ipam-state.json" | "sdn/mac-cache.json" => ["", "{}"].contains(&text.trim()),
        // Older releases store the node's own host key in this file, under both its name and its address.
        "priv/known_hosts" => {
            let keys = text.lines().filter(|line| !line.trim().is_empty()).map(|line| line.split(' ').nth(2));
            keys.collect::<BTreeSet<_>>().len() <= 1
        }
        _ => file.ends_with(".cfg") && text.trim().is_empty(),
    }
}

fn read_text(node: &Node, path: &str) -> anyhow::Result<String> {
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
    fn advice_is_given_for_storages_that_exist_on_only_one_side() {
        let storage_settings = |ids: [&str; 2]| Settings::from(ids.map(|id| (format!("storage {id}"), None)));
        let advice =
            storage_advice("pve3", &storage_settings(["local", "fast"]), &storage_settings(["nas", "tank"]));
        assert!(
            advice[0].starts_with("The data on fast is preserved.")
                && advice[0].ends_with("restricted to pve3.")
        );
        assert!(advice[1].starts_with("pve3 inherits the cluster's storages nas, tank."), "{advice:?}");
        assert!(
            storage_advice("pve3", &storage_settings(["local", "nas"]), &storage_settings(["local", "nas"]))
                .is_empty()
        );
    }

    #[test]
    fn a_fresh_node_loses_nothing() {
        let local_settings =
            settings(&node(&[("nodes/pve2/host.fw", "[OPTIONS]\n"), ("sdn/zones.cfg", "")]).node()).unwrap();
        let member = node(&[("storage.cfg", "dir: local\n\tcontent backup,iso\n")]);
        assert_eq!(summarise_lost(&local_settings, Some(&common_settings(&member.node()).unwrap())), None);
        assert_eq!(summarise_lost(&local_settings, None), None);
        let header = ("vzdump.cron", "# cluster wide vzdump cron schedule\n");
        let rewritten_settings =
            settings(&node(&[header, ("user.cfg", "user:root@pam:1:0::::::\n")]).node()).unwrap();
        assert_eq!(summarise_lost(&rewritten_settings, Some(&Settings::new())), None);
    }

    #[test]
    fn settings_that_the_cluster_lacks_or_defines_differently_are_listed() {
        let groups: String = (0..10).map(|number| format!("group:g{number}:::\n")).collect();
        let local_node = node(&[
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
            summarise_lost(
                &settings(&local_node.node()).unwrap(),
                Some(&settings(&node(&[]).node()).unwrap())
            )
            .unwrap(),
            "file /etc/pve/firewall/cluster.fw, /etc/pve/priv/tfa.cfg; group g0, g1, g2, g3, g4, g5, g6, g7 and 2 more; job nightly, vzdump.cron:1; \
             permission /vms for jane@pve; setting migration, notes; storage local, local-lvm; token jane@pve!ci; user jane@pve"
        );
    }
}
