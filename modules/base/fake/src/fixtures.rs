//! Fixtures for testing modules that run operations: nodes to build clusters from, a simulated kill of the process, and
//! snapshots of a node's files that exclude operation records.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once};

use ansible_module::{Invocation, ModuleResult, Returns};
use formats::base64;
use formats::corosync_conf::{ConfNode, CorosyncConf};
use host::Node;
use serde_json::{Map, Value};

use crate::harness::{fields, read_tree};
use crate::{Fake, golden};

const KILLED: &str = "killed before";

/// The controller's SSH key, which is authorised on the joining node but not in the cluster.
pub const CONTROLLER_KEY: &str = "ssh-ed25519 AAAAC3NzaC1controller controller";

/// Creates a freshly installed node with root's SSH files as Proxmox VE sets them up.
pub fn fresh_node(name: &str, address: &str) -> Fake {
    let fake = Fake::standalone(name, address);
    fake.write("/etc/pve/priv/authorized_keys", format!("{CONTROLLER_KEY}\n"));
    fake.write("/etc/ssh/sshd_config", "PermitRootLogin yes\n");
    fake.write("/root/.ssh/id_rsa.pub", format!("ssh-rsa AAAA{name} root@{name}\n"));
    let (keys, link) = ("/etc/pve/priv/authorized_keys", fake.path("/root/.ssh/authorized_keys"));
    std::os::unix::fs::symlink(keys, link).expect("the fake root should be writable");
    fake
}

/// Returns the corosync.conf of pve1's single-node cluster `oracle` after pve2 has been admitted.
pub fn conf_with_second_node() -> String {
    let mut conf = CorosyncConf::parse(&golden::file_in("05-single-node/files/corosync-conf-pve"))
        .expect("the recorded corosync.conf should be valid");
    conf.upsert_node(&ConfNode {
        name: "pve2".into(),
        nodeid: 2,
        votes: 1,
        links: BTreeMap::from([(0, "10.88.0.12".to_owned())]),
    });
    conf.increment_version();
    conf.render()
}

/// Creates a freshly installed pve2, together with the files that /etc/pve will contain once it has joined.
pub fn joiner() -> Fake {
    let fake = fresh_node("pve2", "10.88.0.12");
    let files = [
        ("/etc/pve/corosync.conf", conf_with_second_node()),
        ("/etc/pve/nodes/pve1/pve-ssl.pem", "of pve1".to_owned()),
        ("/etc/pve/nodes/pve1/ssh_known_hosts", "of pve1".to_owned()),
        ("/etc/pve/priv/authorized_keys", "ssh-ed25519 AAAAcluster cluster\n".to_owned()),
        (
            "/etc/pve/pve-root-ca.pem",
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", base64::encode(b"ca")),
        ),
    ];
    fake.machine().cluster_files =
        files.into_iter().map(|(path, text)| (path.to_owned(), text.into_bytes())).collect();
    fake
}

/// Returns the node's files, excluding operation records and Proxmox VE's own backups.
pub fn state(fake: &Fake) -> BTreeMap<PathBuf, String> {
    let excluded = ["/var/lib/sddc-pve", "/run/sddc-pve", "/var/log", "/.pmxcfs", "/etc/pve/.members"];
    let excluded = [&excluded[..], &["/var/lib/pve-cluster/backup"]].concat();
    let excluded: Vec<PathBuf> = excluded.into_iter().map(|path| fake.path(path)).collect();
    let mut files = read_tree(&fake.path("/"));
    files.retain(|path, _| !excluded.iter().any(|prefix| path.starts_with(prefix)));
    files.into_iter().map(|(path, bytes)| (path, String::from_utf8_lossy(&bytes).into_owned())).collect()
}

/// Asserts that the node's files match `before`, and lists the differences if they do not.
pub fn assert_unchanged(fake: &Fake, before: &BTreeMap<PathBuf, String>) {
    let after = state(fake);
    let paths = before.keys().chain(after.keys());
    let differing: Vec<_> = paths
        .filter(|path| before.get(*path) != after.get(*path))
        .map(|path| (path, before.get(path), after.get(path)))
        .collect();
    assert!(differing.is_empty(), "{differing:#?}");
}

/// Returns all operation records and logs as one string.
pub fn records(fake: &Fake) -> String {
    let trees =
        ["/var/lib/sddc-pve/operations", "/run/sddc-pve", "/var/log"].map(|path| read_tree(&fake.path(path)));
    trees.iter().flat_map(|files| files.values()).map(|bytes| String::from_utf8_lossy(bytes)).collect()
}

/// Runs a module and kills it just before its `number`th command, not counting read-only ones. Returns `None` if the
/// module was killed, or its result if it finished first.
pub fn killed_at<R: Returns>(
    fake: &Fake,
    number: usize,
    run: impl FnOnce(&Node) -> ModuleResult<R>,
) -> Option<Map<String, Value>> {
    static SILENCE_KILL_PANICS: Once = Once::new();
    SILENCE_KILL_PANICS.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let is_kill =
                info.payload().downcast_ref::<String>().is_some_and(|text| text.starts_with(KILLED));
            if !is_kill {
                previous_hook(info);
            }
        }));
    });
    let remaining = Arc::new(AtomicUsize::new(number));
    let count = remaining.clone();
    fake.on(move |_, cmd| {
        // Read-only commands change nothing, so only the other commands are useful kill points.
        let read_only_programs =
            ["corosync-quorumtool", "corosync-cfgtool", "corosync-cmapctl", "getent", "ip", "journalctl"];
        let is_read_only = read_only_programs.contains(&cmd.program.as_str())
            || cmd.args.first().is_some_and(|subcommand| subcommand == "show" || subcommand == "is-active");
        if !is_read_only && count.load(Ordering::SeqCst) > 0 && count.fetch_sub(1, Ordering::SeqCst) == 1 {
            panic!("{KILLED} {}", cmd.line());
        }
        None
    });
    let node = fake.node();
    let result = catch_unwind(AssertUnwindSafe(|| fields(run(&node))));
    remaining.store(0, Ordering::SeqCst);
    result.ok()
}

/// Sets the invocation's check mode and enables diff mode.
pub fn with_check_mode(mut call: Invocation, check_mode: bool) -> Invocation {
    call.check_mode = check_mode;
    call.diff_mode = true;
    call
}

/// Two different CA certificates with the same public key, as before and after a renewal.
pub const RENEWED_CA: [&str; 2] = [
    include_str!("../samples/certificates/authority.pem"),
    include_str!("../samples/certificates/renewed-authority.pem"),
];
