//! `pvecm updatecerts`: creates the directories, keys and certificates that every node needs.

use std::io;

use crate::certificates;
use crate::corosync;
use crate::delays::Step;
use crate::host::Host;
use crate::ssh_keys;

const VZDUMP_CRON: &str = "# cluster wide vzdump cron schedule\n# Automatically generated file - do not edit\n\nPATH=\"/usr/sbin:/usr/bin:/sbin:/bin\"\n";

/// Creates the node's directories and files. Returns true if the node received a new certificate.
pub fn ensure_node_files(host: &Host, force: bool) -> io::Result<bool> {
    let node = host.nodename();
    host.create_dir("/etc/pve/priv", 0o700)?;
    host.create_dir("/etc/pve/nodes", 0o755)?;
    host.create_dir(&format!("/etc/pve/nodes/{node}"), 0o755)?;
    for name in ["lxc", "qemu-server", "openvz", "priv"] {
        host.create_dir(&host.node_file(name), 0o755)?;
    }
    host.create_dir("/etc/pve/priv/lock", 0o700)?;
    let renewed = certificates::ensure_all(host, force)?;
    Ok(renewed)
}

fn ensure_cluster_files(host: &Host) -> io::Result<()> {
    ssh_keys::publish_host_key(host)?;
    // On PVE, the HA local resource manager writes this file a few seconds after it starts. It does not run here, so
    // the status stays idle.
    let status = host.node_file("lrm_status");
    if !host.exists(&status) {
        let since_epoch =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        let text = format!(
            "{{\"mode\":\"active\",\"results\":{{}},\"state\":\"wait_for_agent_lock\",\"timestamp\":{}}}",
            since_epoch.as_secs()
        );
        host.write(&status, text.as_bytes(), 0o640)?;
    }
    if !host.exists("/etc/pve/vzdump.cron") {
        host.write("/etc/pve/vzdump.cron", VZDUMP_CRON.as_bytes(), 0o640)?;
    }
    for (name, mode) in [
        ("firewall", 0o755),
        ("ha", 0o755),
        ("mapping", 0o755),
        ("priv/acme", 0o700),
        ("sdn", 0o755),
        ("virtual-guest", 0o755),
    ] {
        host.create_dir(&format!("/etc/pve/{name}"), mode)?;
    }
    Ok(())
}

/// Sets up root's SSH key and the node's files, and passes progress messages to `report`. Returns true if the node
/// received a new certificate.
pub fn run(host: &Host, force: bool, report: &dyn Fn(&str)) -> io::Result<bool> {
    ssh_keys::ensure_root_key(host)?;
    host.create_dir("/etc/pve/priv", 0o700)?;
    // The link is created first, so it remains even if the certificate cannot be generated.
    ssh_keys::link_authorized_keys(host)?;
    report("(re)generate node files");
    if force {
        report("generate new node certificate");
    }
    ensure_node_files(host, force)
}

/// Runs the final steps: merges root's key into the cluster's authorised keys and creates the files that all nodes
/// have.
pub fn finish(host: &Host) -> io::Result<()> {
    ssh_keys::merge_authorized_keys(host)?;
    ensure_cluster_files(host)
}

/// Waits until the cluster file system is quorate and writable, with the same timeout as `updatecerts`. Returns false
/// on timeout.
pub fn wait_for_quorum(host: &Host) -> bool {
    let deadline = std::time::Instant::now() + host.delays.duration(Step::UpdatecertsWait);
    while !corosync::has_quorum(host) {
        if std::time::Instant::now() > deadline {
            return false;
        }
        host.delays.sleep(Step::LockAttempt);
    }
    true
}
