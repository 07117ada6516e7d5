//! Finds the storage of a joining node that the cluster already has under another ID, and tells how to merge the two.
//! Performs no I/O.
//!
//! Proxmox VE expects each volume to have only one volume ID (pvesm(1), "Storage Configuration").

use std::collections::BTreeMap;

use formats::list;
use formats::storages::{CONTAINER_VOLUME, Storage, Storages, VM_DISK, VM_STATE};

use super::import::RequiredStorage;
use super::properties::{self, Properties};
use super::{CRON, ClusterResources, GuestImport, JOBS, jobs, secrets, storages};

/// For each storage type: the properties that identify the data, and the property that names its server. A server has
/// many names and addresses, so different values do not prove that the servers differ. All properties are compared for
/// any other type.
const LOCATIONS: [(&str, &[&str], &str); 16] = [
    ("btrfs", &["path", "content-dirs"], ""),
    ("cephfs", &["fs-name", "subdir", "content-dirs"], "monhost"),
    ("cifs", &["share", "subdir", "content-dirs"], "server"),
    ("dir", &["path", "content-dirs"], ""),
    ("esxi", &["server"], ""),
    ("glusterfs", &["volume"], "server"),
    ("iscsi", &["target"], ""),
    ("iscsidirect", &["target"], ""),
    ("lvm", &["vgname"], ""),
    ("lvmthin", &["vgname", "thinpool"], ""),
    ("nfs", &["export", "content-dirs"], "server"),
    ("nvmeof", &["subsysnqn"], ""),
    ("pbs", &["datastore", "namespace"], "server"),
    ("rbd", &["pool", "namespace"], "monhost"),
    ("zfs", &["pool"], "portal"),
    ("zfspool", &["pool"], ""),
];

/// Returns a warning if a storage that is new to the cluster is one of the cluster's storages under another ID.
pub(super) fn warning(
    cluster: &ClusterResources,
    import: &GuestImport,
    own: &Storage,
    required: &RequiredStorage,
) -> Option<String> {
    let cluster_storages = Storages::parse(&cluster.storages);
    let candidates = cluster_storages.iter().filter(|other| {
        // The same path or pool on another node is a different storage, unless it is shared.
        let is_on_node = other.nodes().is_none_or(|nodes| nodes.into_iter().any(|name| name == import.node));
        let is_reachable = other.is_shared() || own.is_shared() || is_on_node;
        let needs_own_id =
            own.kind == "pbs" && credentials(own, &import.secrets) != credentials(other, &cluster.secrets);
        is_reachable && !needs_own_id && other.is_enabled() && !import.storages.contains_key(&other.id)
    });
    let (other, doubt) = candidates
        .filter_map(|other| Some((other, same_location(own, other, import)?)))
        .min_by_key(|(_, doubt)| doubt.is_some())?;

    let id = &own.id;
    let other_id = &other.id;
    let has_disks =
        [VM_DISK, VM_STATE, CONTAINER_VOLUME].iter().any(|content| required.contents.contains(*content));
    let risk = if has_disks {
        "Its disks will appear under both IDs, the second time as unused: do not delete them"
    } else {
        "Its files will appear under both IDs: do not delete them as duplicates"
    };
    let (verb, condition) = match doubt {
        Some(servers) => ("may be", format!("If {servers} are the same server, merge")),
        None => ("is", "Merge".to_owned()),
    };
    let steps = merge_steps(import, own, other, required).into_iter().zip(1..);
    Some(format!(
        "its storage {id} {verb} the cluster's storage {other_id} under another ID. {risk}. {condition} the two on {} after \
         the join:{}",
        import.node,
        steps.map(|(step, number)| format!("\n  {number}. {step}")).collect::<String>()
    ))
}

/// Returns `None` if the storages hold different data. Otherwise returns the names of their servers if these differ.
fn same_location(own: &Storage, other: &Storage, import: &GuestImport) -> Option<Option<String>> {
    let [own_values, other_values] = [own, other].map(|storage| storages::canonical(storage, import));
    let is_equal = |key: &str| match (key, own_values.get(key).zip(other_values.get(key))) {
        ("share", Some((own_share, other_share))) => own_share.eq_ignore_ascii_case(other_share),
        _ => own_values.get(key) == other_values.get(key),
    };
    if own.kind != other.kind {
        // A directory storage can point to the place where Proxmox VE mounts another storage.
        let is_same_directory = directory(own).is_some_and(|path| Some(path) == directory(other));
        let has_directory_storage = own.kind == "dir" || other.kind == "dir";
        return (has_directory_storage && is_same_directory && is_equal("content-dirs")).then_some(None);
    }
    let Some((_, keys, server)) = LOCATIONS.iter().find(|(kind, ..)| *kind == own.kind) else {
        let differences = properties::differences(&own_values, &other_values);
        return differences.iter().all(|difference| storages::is_policy(difference.key)).then_some(None);
    };
    let [own_server, other_server] = [&own_values, &other_values]
        .map(|values| values.get(*server).map_or("the cluster's Ceph", String::as_str));
    let has_common_server =
        list::items(own_server).any(|name| list::items(other_server).any(|other| other == name));
    keys.iter()
        .all(|key| is_equal(key))
        .then(|| (!has_common_server).then(|| format!("{own_server} and {other_server}")))
}

/// Returns the steps that make everything use the cluster's ID.
fn merge_steps(
    import: &GuestImport,
    own: &Storage,
    other: &Storage,
    required: &RequiredStorage,
) -> Vec<String> {
    let id = &own.id;
    let other_id = &other.id;
    let mut steps = Vec::new();
    let extended = storages::extended(other, own, &import.node, &required.contents);
    let changed_option = |key: &str| {
        let value = extended.value(key).filter(|value| Some(*value) != other.value(key))?;
        Some(format!(" --{key} {}", list::items(value).collect::<Vec<_>>().join(",")))
    };
    let options: String = ["nodes", "content"].into_iter().filter_map(changed_option).collect();
    steps.extend((!options.is_empty()).then(|| format!("run \"pvesm set {other_id}{options}\"")));
    let [own_retention, other_retention] =
        [own, other].map(|storage| jobs::retention(&[&storages::settings(storage), &import.vzdump_defaults]));
    if required.contents.contains("backup") && own_retention != other_retention {
        steps.push(format!(
            "give each backup job that uses {id} a retention of its own, because {other_id} has {other_retention} \
             instead of {own_retention}"
        ));
    }
    // A running guest keeps its old volume IDs, so a later snapshot or migration would not find its disks.
    steps.push(format!("shut down the guests that use {id}"));
    if required.has_other_users {
        let path = directory(own).filter(|path| Some(path) != directory(other).as_ref());
        let path = path.map(|path| format!(" or to a path in {path}")).unwrap_or_default();
        steps.push(format!(
            "switch the mount points, mappings and storages that refer to {id}{path} to {other_id}"
        ));
    }
    steps.push(format!("run \"{}\"", replace_command(id, other_id)));
    steps.push(format!("run \"pvesm remove {id}\", which deletes no data, and start the guests"));
    steps
}

/// Returns the command that replaces a storage ID in volume IDs, in `vmstatestorage`, and in the settings of backups.
pub(super) fn replace_command(id: &str, new_id: &str) -> String {
    let files = format!(
        "/etc/pve/nodes/*/qemu-server/*.conf /etc/pve/nodes/*/lxc/*.conf {JOBS} {CRON} {}",
        jobs::DEFAULTS
    );
    let pattern = id.replace('.', "[.]");
    let script = format!(
        r"/^\s*(#|comment)/b; s/(: |=){pattern}:/\1{new_id}:/g; s/(storage[ :=] *){pattern}([ ,]|$)/\1{new_id}\2/g"
    );
    format!("grep -lsFw {id} {files} | xargs -r sed -Ei '{script}'")
}

/// Returns the directory in which a storage keeps its files, if it has one.
fn directory(storage: &Storage) -> Option<String> {
    storage.path().map(|path| path.trim_end_matches('/').to_owned())
}

/// Returns the user name, and the digests of the password and keys by file extension. A second ID is the only way to use
/// a backup server with other credentials.
fn credentials(storage: &Storage, digests: &BTreeMap<String, String>) -> Properties {
    let files = digests.iter().filter(|(path, _)| secrets::belongs_to(path, storage));
    let files = files.map(|(path, digest)| (path.rsplit('.').next().unwrap_or_default(), digest.as_str()));
    let values = files.chain(storage.value("username").map(|name| ("username", name)));
    values.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
