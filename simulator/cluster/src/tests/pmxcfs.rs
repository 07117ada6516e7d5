//! File operations in /etc/pve.

use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use host::{Access, FileSystem, Host, pmxcfs_group};

use super::cluster::{Cluster, THREE_NODES, THREE_NODES_LATER};
use super::replay::{compare_error, errno};
use super::transcript::Transcript;
use crate::node::corosync::{AUTHKEY, LOCAL_CONF};
use crate::node::pmxcfs::SHARED_CONF;

#[test]
fn file_operations_with_quorum() {
    let cluster = Cluster::formed_like(THREE_NODES);
    let recorded = Transcript::load("40-pmxcfs/posix-semantics").outcome().stdout;
    let row = |label: &str| {
        recorded.lines().find_map(|line| line.strip_prefix(&format!("{label:<58} "))).expect(label)
    };
    let check = |label: &str, result: io::Result<()>| {
        let simulated =
            result.map_or_else(|error| format!("ERR {:?} ", errno(&error)), |()| "OK ".to_owned());
        assert!(row(label).starts_with(&simulated), "{label}: {simulated}instead of {}", row(label));
    };
    let (shell, file, directory) = (cluster.shell(0), "/etc/pve/file", "/etc/pve/directory");
    check("create+write", shell.write_in_place(file, "x"));
    for (label, mode) in [("0600", 0o600), ("0640 (the mode it already has)", 0o640), ("0644", 0o644)] {
        check(&format!("chmod {label}"), shell.set_mode(file, mode));
    }
    shell.create_dir("/etc/pve/empty").unwrap();
    check("chmod dir 0755", shell.set_mode("/etc/pve/empty", 0o755));
    check("chown root:www-data (already)", shell.set_owner(file, 0, 33));
    check("chown root:root", shell.set_owner(file, 0, 0));
    check("symlink", shell.symlink("file".as_ref(), "/etc/pve/link"));
    check("utime to 1000", shell.set_modified(file, SystemTime::UNIX_EPOCH + Duration::from_secs(1000)));
    check("tempfile + rename in same dir (atomic write)", shell.write_like_pve(file, "y"));
    for size in [1_048_576, 1_048_577] {
        check(&format!("write file of {size} bytes"), shell.write_in_place(file, vec![0; size]));
    }
    check("rename dir", shell.rename("/etc/pve/empty", directory));
    check("rename file into dir", shell.rename(file, "/etc/pve/directory/file"));
    check("rename non-empty dir", shell.rename(directory, "/etc/pve/other"));
    check("write to .members", shell.write_in_place("/etc/pve/.members", "x"));
    check("unlink symlink local", shell.remove_file("/etc/pve/local"));
    check("rmdir nodes/<self>", shell.remove_dir("/etc/pve/nodes/pve1"));
    let [first, second] = [1, 2].map(|number| format!("/etc/pve/nodes/pve{number}/qemu-server/100.conf"));
    shell.write_in_place(&first, "memory: 512\n").unwrap();
    check("rename across nodes dir: qemu-server conf of unknown node", shell.rename(&first, &second));
    check("vmid duplicate: same vmid on another node dir", shell.write_in_place(&first, "memory: 512\n"));
    let lock = "/etc/pve/priv/lock/x";
    check("mkdir priv/lock/x", shell.create_dir(lock));
    check("mkdir priv/lock/x again", shell.create_dir(lock));
    compare_error_of_other_node(&cluster, lock);
    check("utime(0,0) on lock = unlock request", shell.set_modified(lock, SystemTime::UNIX_EPOCH));
    check("utime now on lock = renew", shell.set_modified(lock, shell.now()));
    check("rmdir lock", shell.remove_dir(lock));
}

fn compare_error_of_other_node(cluster: &Cluster, lock: &str) {
    let description = errno(&cluster.shell(1).create_dir(lock).unwrap_err()).desc();
    assert!(
        Transcript::load("40-pmxcfs/lock-mkdir-race").outcome().stdout.contains(description),
        "{description}"
    );
}

#[test]
fn file_operations_without_quorum() {
    let (cluster, file) = (Cluster::formed_like(THREE_NODES_LATER), "/etc/pve/storage.cfg");
    let shell = cluster.shell(0);
    (1..3).for_each(|node| cluster.power_off(node));
    cluster.compare_listing("15-no-quorum/pvefs-modes", "/etc/pve:\n", "/etc/pve");
    cluster.compare_listing("15-no-quorum/pvefs-modes", "/etc/pve/priv:\n", "/etc/pve/priv");
    cluster.boot(1);
    shell.write_in_place(file, "dir: local\n").unwrap();
    cluster.power_off(1);
    let mut opened = shell.open(file, Access::Append).unwrap();
    for (name, result) in [
        ("append", opened.write_all(b"# x\n")),
        ("chmod", shell.set_mode(file, 0o600)),
        ("mkdir", shell.create_dir("/etc/pve/newdir")),
        ("mv", shell.rename(file, "/etc/pve/storage2.cfg")),
        ("rm", shell.remove_file(file)),
        ("touch-existing", shell.set_modified(file, shell.now())),
        ("write-lock-dir", shell.create_dir("/etc/pve/priv/lock/test")),
        ("write-new", shell.write_in_place("/etc/pve/newfile", "x\n")),
    ] {
        compare_error(&format!("15-no-quorum/{name}"), result);
    }
}

#[test]
fn a_guest_appears_in_the_list() {
    let cluster = Cluster::standalone(3);
    cluster.shell(2).write_in_place("/etc/pve/qemu-server/100.conf", "memory: 512\n").unwrap();
    cluster.replay_part("07-add-errors/prep-guest", "cat /etc/pve/.vmlist");
}

#[test]
fn an_invalid_corosync_conf_is_not_copied() {
    let cluster = Cluster::formed_like(THREE_NODES);
    cluster.shell(0).write_like_pve(SHARED_CONF, "garbage\n").unwrap();
    cluster.settle();
    let local = cluster.world().text(0, LOCAL_CONF).unwrap();
    let head: String = local.split_inclusive('\n').take(3).collect();
    let recorded = Transcript::load("40-pmxcfs/bad-corosync-conf-write").outcome().stdout;
    assert!(recorded.starts_with(&format!("rc=0\n{head}")), "{head}");
}

#[test]
fn separating_a_node_in_local_mode() {
    let cluster = Cluster::formed_like(THREE_NODES_LATER);
    cluster.power_off(2);
    cluster.run_ok(0, "pvecm delnode pve3");
    cluster.boot(2);
    for command in ["systemctl stop pve-cluster", "systemctl stop corosync", "pmxcfs -l"] {
        cluster.run_ok(2, command);
    }
    for path in [SHARED_CONF, LOCAL_CONF, AUTHKEY] {
        cluster.shell(2).remove_file(path).unwrap();
    }
    cluster.run_ok(2, "killall pmxcfs");
    cluster.run_ok(2, "systemctl start pve-cluster");
    cluster.settle();
    let path = "18-separate-node/6-state";
    cluster.replay_part(path, "cat /etc/pve/.members");
    cluster.compare_units(path, "corosync pve-cluster pvedaemon pveproxy");
    cluster.compare_listing(path, "/etc/pve:\n", "/etc/pve");
}

/// There is no transcript of this. status.c never discards the node list.
#[test]
fn the_member_list_outlives_corosync() {
    let cluster = Cluster::formed_like(THREE_NODES);
    let before = cluster.run(0, "cat /etc/pve/.members").stdout;
    cluster.run_ok(0, "systemctl stop corosync");
    let after = cluster.run(0, "cat /etc/pve/.members").stdout;
    assert_eq!(after, before.replace("\"quorate\": 1", "\"quorate\": 0"));
}

/// There is no transcript of this. It was observed on pve-cluster 9.1.6.
#[test]
fn after_a_full_disk_a_member_looks_healthy_but_changes_block_until_a_restart() {
    let cluster = Cluster::formed_like(THREE_NODES);
    let members = cluster.run(1, "cat /etc/pve/.members").stdout;
    cluster.world().nodes[1].disk.is_full = true;
    cluster.shell(0).write_in_place("/etc/pve/note", "new").unwrap();
    cluster.world().nodes[1].disk.is_full = false;
    let stopped = || [0, 1].map(|node| pmxcfs_group::has_stopped(&cluster.shell(node).as_node()));
    assert_eq!(stopped(), [false, true]);
    assert_eq!(cluster.run(1, "cat /etc/pve/.members").stdout, members);
    assert_eq!(cluster.shell(1).text("/etc/pve/note"), None);
    let blocked = cluster.shell(1).create_dir("/etc/pve/directory").unwrap_err();
    assert_eq!(blocked.kind(), io::ErrorKind::TimedOut);
    cluster.run_ok(1, "systemctl restart pve-cluster");
    cluster.settle();
    assert_eq!(stopped(), [false, false]);
    assert_eq!(cluster.shell(1).text("/etc/pve/note").as_deref(), Some("new"));
}
