//! Checks that the fake node behaves like the real tools and matches their recorded output.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::time::Duration;

use super::*;

const CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

fn run(fake: &Fake, line: &str) -> Output {
    let mut words = line.split(' ');
    let program = words.next().unwrap();
    fake.node().run(&Cmd::new(program, words, Duration::from_secs(1))).unwrap()
}

#[test]
fn corosync_starts_only_with_a_configuration() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    run(&fake, "systemctl start corosync");
    assert_eq!(run(&fake, "systemctl is-active corosync").stdout, "inactive\n");
    assert_eq!(run(&fake, "corosync-quorumtool -s").stderr, golden::stderr("01-standalone/quorumtool-s"));
    fake.write("/etc/corosync/corosync.conf", golden::file_in(CONF));
    run(&fake, "systemctl start corosync");
    assert!(run(&fake, "corosync-quorumtool -s").stdout.contains("Quorate:          Yes"));
}

#[test]
fn member_output_matches_the_recorded_output() {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in(CONF));
    let recorded = |case: &str| {
        let text = golden::stdout(case);
        text.lines()
            .filter(|line| !line.starts_with("Date:"))
            .map(str::trim_end)
            .collect::<Vec<_>>()
            .join("\n")
    };
    let simulated = run(&fake, "corosync-quorumtool -s").stdout;
    let simulated: Vec<&str> =
        simulated.lines().filter(|line| !line.starts_with("Date:")).map(str::trim_end).collect();
    assert_eq!(simulated.join("\n"), recorded("12-three-nodes/pve1/quorumtool-s"));
    assert_eq!(run(&fake, "corosync-cfgtool -s").stdout, golden::stdout("12-three-nodes/pve1/cfgtool-s"));
}

#[test]
fn quorum_is_lost_without_peers_and_regained_after_the_discovery_delay() {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in(CONF));
    fake.machine().online = Some(Default::default());
    assert!(run(&fake, "corosync-quorumtool -s").stdout.contains("Quorate:          No"));
    fake.machine().online = None;
    fake.machine().discovery_delay = Duration::from_secs(3);
    run(&fake, "systemctl restart corosync");
    assert!(fake.machine().read("/etc/pve/.members").contains("\"quorate\": 0"));
    fake.node().sleep(Duration::from_secs(3));
    assert!(fake.machine().read("/etc/pve/.members").contains("\"quorate\": 1"));
}

#[test]
fn removed_database_is_replaced_by_the_clusters_files() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    run(&fake, "systemctl stop pve-cluster");
    assert!(!fake.path("/etc/pve/.members").exists());
    fs::remove_file(fake.path("/var/lib/pve-cluster/config.db")).unwrap();
    let conf = golden::file_in(CONF);
    fake.write("/etc/corosync/corosync.conf", &conf);
    fake.machine().cluster_files.insert("/etc/pve/corosync.conf".into(), conf.into_bytes());
    run(&fake, "systemctl start corosync pve-cluster");
    assert!(fake.machine().read("/etc/pve/.members").contains("\"nodes\": 3"));
    assert!(!fake.path("/etc/pve/pve-root-ca.pem").exists());
}

/// The open handle simulates a reader that was preempted after opening the file but before reading it.
#[test]
fn open_members_file_is_not_affected_by_an_update() {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in(CONF));
    let before = fake.machine().read("/etc/pve/.members");
    let reader = File::open(fake.path("/etc/pve/.members")).unwrap();
    fake.machine().online = Some(Default::default());
    run(&fake, "corosync-quorumtool -s");
    assert_ne!(fake.machine().read("/etc/pve/.members"), before);
    assert_eq!(io::read_to_string(reader).unwrap(), before);
}

#[test]
fn read_only_command_writes_no_files() {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in(CONF));
    let files = ["/etc/pve/.members", "/etc/corosync/corosync.conf"].map(|path| fake.path(path));
    files.iter().for_each(|path| File::open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap());
    run(&fake, "corosync-quorumtool -s");
    fake.node().sleep(Duration::from_secs(1));
    assert_eq!(files.map(|path| fs::metadata(path).unwrap().mtime()), [0, 0]);
}

#[test]
fn replaced_file_keeps_its_mode_and_symlinks() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/root/key", "old");
    fs::set_permissions(fake.path("/root/key"), fs::Permissions::from_mode(0o400)).unwrap();
    symlink("key", fake.path("/root/link")).unwrap();
    fake.write("/root/link", "new");
    assert_eq!(fake.machine().read("/root/key"), "new");
    assert_eq!(fs::metadata(fake.path("/root/key")).unwrap().mode() & 0o777, 0o400);
}

#[test]
fn parallel_work_runs_sequentially_on_the_calling_thread() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let threads = fake.node().parallel_map(&["a", "b", "c"], 3, |message| {
        run(&fake, &format!("logger {message}"));
        std::thread::current().id()
    });
    assert_eq!(threads, [std::thread::current().id(); 3]);
    assert_eq!(fake.calls(), ["logger a", "logger b", "logger c"]);
}

#[test]
fn exclusive_lock_waits_for_every_shared_lock() {
    let (fake, path) = (Fake::standalone("pve1", "10.88.0.11"), "/lock");
    let node = fake.node();
    let now = || host::Deadline::after(&node, Duration::ZERO);
    let mut shared = vec![node.lock_shared(path, now()).unwrap(), node.lock_shared(path, now()).unwrap()];
    while !shared.is_empty() {
        assert!(node.lock(path, now()).is_err());
        shared.pop();
    }
    let _exclusive = node.lock(path, now()).unwrap();
    assert!(node.lock_shared(path, now()).is_err());
}
