//! `pveceph init`, which creates what every later step relies on: the configuration, the admin keyring and the links to
//! both in /etc/ceph. Also `pveceph purge`, which removes them.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::Value;

use super::conf::{self, CephConf};
use super::rados;
use crate::api::schema::{self, Kind, Param, optional};
use crate::api::{ApiError, ApiResult, Params, Request, with_cluster_lock};
use crate::host::Host;

pub const INIT_SCHEMA: [Param; 6] = [
    optional("network", Kind::Network),
    optional("cluster-network", Kind::Network),
    optional("size", Kind::Range(1, 7)),
    optional("min_size", Kind::Range(1, 7)),
    optional("pg_bits", Kind::Range(6, 14)),
    optional("disable_cephx", Kind::Boolean),
];

pub const LOCK: &str = "file-ceph_conf";
const DIRECTORY: &str = "/etc/pve/ceph";
pub const ADMIN_KEYRING: &str = "/etc/pve/priv/ceph.client.admin.keyring";
pub const MON_KEYRING: &str = "/etc/pve/priv/ceph.mon.keyring";
pub const CRASH_KEYRING: &str = "/etc/pve/ceph/ceph.client.crash.keyring";
const BOOTSTRAP_KEYRING: &str = "/var/lib/ceph/bootstrap-osd/ceph.keyring";
const NO_SUCH_FILE: u8 = 2;

/// Fails if the Ceph program `name` is not installed.
pub fn check_installed(host: &Host, name: &str) -> Result<(), ApiError> {
    let program = format!("/usr/bin/{name}");
    if host.exists(&program) {
        return Ok(());
    }
    Err(ApiError::errno(format!("binary not installed: {program}\n"), NO_SUCH_FILE))
}

/// Fails if `pveceph init` has not been run.
pub fn check_initialised(host: &Host) -> Result<(), ApiError> {
    check_installed(host, "ceph-mon")?;
    let missing: Vec<String> = [conf::PATH, DIRECTORY]
        .iter()
        .filter(|path| !host.exists(path))
        .map(|path| format!("missing '{path}'"))
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    let message = format!("pveceph configuration not initialized - {}\n", missing.join(", "));
    Err(ApiError::errno(message, NO_SUCH_FILE))
}

/// Links the configuration into /etc/ceph, where Ceph's own tools look for it.
pub fn link_config(host: &Host) -> std::io::Result<()> {
    let link = host.path("/etc/ceph/ceph.conf");
    if fs::read_link(&link).is_ok_and(|target| target.as_os_str() == conf::PATH) {
        return Ok(());
    }
    host.create_dir("/etc/ceph", 0o755)?;
    host.remove("/etc/ceph/ceph.conf")?;
    symlink(conf::PATH, &link)
}

/// `POST /nodes/X/ceph/init`. A repeated call changes only the settings that it is given, including the networks of a
/// running cluster.
pub fn init(request: &Request<'_>) -> ApiResult {
    let (host, params) = (request.host, &request.params);
    schema::verify(&INIT_SCHEMA, params)?;
    if params.contains_key("cluster-network") && !params.contains_key("network") {
        let problem = "missing property - 'cluster-network' requires this property";
        return Err(ApiError::parameters([("network".to_owned(), problem.to_owned())].into()));
    }
    with_cluster_lock(host, LOCK, || {
        let conf = configure(CephConf::load(host), params, &new_uuid(host));
        conf.save(host)?;
        host.create_dir(DIRECTORY, 0o755)?;
        if conf.get("global", "auth_client_required") == Some("cephx") && !host.exists(ADMIN_KEYRING) {
            create_admin_keyring(host)?;
        }
        link_config(host)?;
        host.run(&["chown", "ceph:ceph", "/etc/ceph"]);
        Ok(Value::Null.into())
    })
}

/// Generates a random UUID.
pub fn new_uuid(host: &Host) -> String {
    host.read_text("/proc/sys/kernel/random/uuid").unwrap_or_default().trim().to_owned()
}

fn configure(mut conf: CephConf, params: &Params, fsid: &str) -> CephConf {
    let param = |name: &str| params.get(name).map(String::as_str);
    if !conf.has_section("global") {
        let uses_cephx = param("disable_cephx").and_then(schema::parse_boolean) != Some(true);
        let auth = if uses_cephx { "cephx" } else { "none" };
        for (key, value) in [
            ("fsid", fsid),
            ("auth_cluster_required", auth),
            ("auth_service_required", auth),
            ("auth_client_required", auth),
            ("osd_pool_default_size", param("size").unwrap_or("3")),
            ("osd_pool_default_min_size", param("min_size").unwrap_or("2")),
            ("mon_allow_pool_delete", "true"),
        ] {
            conf.set("global", key, value);
        }
        if uses_cephx {
            conf.set("client", "keyring", "/etc/pve/priv/$cluster.$name.keyring");
        }
    }
    if let Some(bits) = param("pg_bits") {
        conf.set("global", "osd_pg_bits", bits);
        conf.set("global", "osd_pgp_bits", bits);
    }
    if let Some(network) = param("network") {
        conf.set("global", "public_network", network);
        conf.set("global", "cluster_network", param("cluster-network").unwrap_or(network));
    }
    conf
}

fn create_admin_keyring(host: &Host) -> Result<(), ApiError> {
    let local_keyring = "/etc/ceph/ceph.client.admin.keyring";
    host.create_dir("/etc/ceph", 0o755)?;
    let create = ["ceph-authtool", "--create-keyring", local_keyring, "--gen-key", "--name", "client.admin"];
    let capabilities = [
        "--cap", "mon", "allow *", "--cap", "osd", "allow *", "--cap", "mds", "allow *", "--cap", "mgr",
        "allow *",
    ];
    let output = host.run(&[&create[..], &capabilities[..]].concat());
    if !output.succeeded() {
        return Err(ApiError::die(format!("unable to generate admin key: {}\n", output.stderr.trim())));
    }
    println!("creating {ADMIN_KEYRING}");
    host.write(ADMIN_KEYRING, &host.read(local_keyring)?, 0o600)?;
    host.run(&["chown", "ceph:ceph", local_keyring]);
    Ok(())
}

fn has_daemons(host: &Host, kind: &str) -> bool {
    let directory = fs::read_dir(host.path(&format!("/var/lib/ceph/{kind}")));
    directory.into_iter().flatten().flatten().count() > 0
}

/// Lists what must be removed before `pveceph purge` can run (PVE/CLI/pveceph.pm). Proxmox VE finds monitors and
/// metadata servers by their directories, but asks Ceph for the OSDs.
fn purge_obstacles(host: &Host, has_other_monitors: bool) -> Result<Vec<String>, ApiError> {
    let local_name = host.nodename();
    let mut reasons = Vec::new();
    if rados::query(host, "osd pool ls")? != Value::Array(Vec::new()) {
        reasons.push("- remove pools, this will !!DESTROY DATA!!".to_owned());
    }
    let osds = rados::query(host, "osd metadata")?;
    if osds.as_array().into_iter().flatten().any(|osd| osd["hostname"] == local_name.as_str()) {
        reasons.push(format!("- remove active OSD on {local_name}"));
    }
    if has_daemons(host, "mds") {
        reasons.push(format!("- remove active MDS on {local_name}"));
    }
    if has_daemons(host, "mon") && has_other_monitors {
        reasons.push(format!("- remove other MONs, {local_name} is not the last MON"));
    }
    Ok(reasons)
}

/// `pveceph purge`: removes Ceph from this node, or fails if pools or local daemons must be removed first. If Ceph does
/// not answer, it only warns and removes the daemons' data anyway.
pub fn purge(host: &Host, params: &Params) -> Result<(), ApiError> {
    let is_enabled = |name: &str| params.get(name).and_then(|text| schema::parse_boolean(text)) == Some(true);
    let has_other_monitors = CephConf::load(host).daemons("mon").iter().any(|id| *id != host.nodename());
    let reasons = purge_obstacles(host, has_other_monitors).unwrap_or_else(|error| {
        eprint!("Error gathering ceph info, already purged? Message: {}", error.message);
        Vec::new()
    });
    if !reasons.is_empty() {
        return Err(ApiError::die(format!(
            "Unable to purge Ceph!\n\nTo continue:\n{}\n",
            reasons.join("\n")
        )));
    }
    host.run(&["systemctl", "stop", "ceph.target"]);
    if has_daemons(host, "mon") {
        host.write(super::monitor::PURGED_MARKER, b"", 0o644)?;
    }
    for kind in ["mon", "mgr", "mds"] {
        for entry in fs::read_dir(host.path(&format!("/var/lib/ceph/{kind}"))).into_iter().flatten().flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            let unit = format!("ceph-{kind}@{}.service", name.trim_start_matches("ceph-"));
            host.run(&["systemctl", "disable", "--now", &unit]);
            fs::remove_dir_all(entry.path())?;
        }
    }
    if is_enabled("logs") {
        println!("Removing Ceph logs");
        host.run(&["sh", "-c", "rm -rf /var/log/ceph/*"]);
    }
    if is_enabled("crash") {
        println!("Removing Ceph crash logs");
        host.run(&["sh", "-c", "rm -rf /var/lib/ceph/crash/*"]);
    }
    if has_other_monitors {
        println!("Foreign MON address in ceph.conf. Keeping config & keyrings");
        return Ok(());
    }
    println!("Removing config & keyring files");
    // The copy of the admin keyring in /etc/ceph remains, as on Proxmox VE.
    host.remove("/etc/ceph/ceph.conf")?;
    for file in [conf::PATH, ADMIN_KEYRING, MON_KEYRING, CRASH_KEYRING, BOOTSTRAP_KEYRING] {
        host.remove(file)?;
    }
    let _ = fs::remove_dir(host.path(DIRECTORY));
    Ok(())
}

/// Fetches the key with which new OSDs register with the cluster.
pub fn fetch_bootstrap_keyring(host: &Host) -> Result<(), ApiError> {
    if host.exists(BOOTSTRAP_KEYRING) {
        return Ok(());
    }
    let command =
        serde_json::json!({"prefix": "auth get", "entity": "client.bootstrap-osd", "format": "plain"});
    let key = rados::send(host, &command)?.output;
    host.create_dir("/var/lib/ceph/bootstrap-osd", 0o755)?;
    host.write(BOOTSTRAP_KEYRING, key.as_bytes(), 0o600)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn params(list: &[(&str, &str)]) -> Params {
        list.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_second_init_changes_only_the_networks() {
        let first = params(&[("network", "10.88.0.0/24"), ("cluster-network", "10.89.0.0/24")]);
        let first = configure(CephConf::default(), &first, "one");
        assert_eq!(first.get("global", "cluster_network"), Some("10.89.0.0/24"));
        let second = configure(first.clone(), &params(&[("network", "10.89.0.0/24"), ("size", "2")]), "two");
        assert_eq!(second.get("global", "fsid"), Some("one"));
        assert_eq!(second.get("global", "osd_pool_default_size"), Some("3"));
        assert_eq!(second.get("global", "public_network"), Some("10.89.0.0/24"));
        assert_eq!(configure(first.clone(), &Params::new(), "two"), first);
    }
}
