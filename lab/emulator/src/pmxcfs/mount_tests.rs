//! Tests the mounted file system against the behaviour measured on a real pmxcfs (see the golden transcripts in
//! 40-pmxcfs). Like all lab tests, these need root and /dev/fuse.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use fuser::BackgroundSession;
use nix::errno::Errno;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use super::cfs::Cfs;
use super::cluster_info::{ClusterInfo, QuorumView};
use super::daemon::mount;
use crate::host::Host;
use crate::system::RealSystem;

/// One node's file system, mounted in a temporary directory.
struct MountedFs {
    cfs: Arc<Cfs>,
    _session: BackgroundSession,
    root: PathBuf,
    directory: tempfile::TempDir,
}

impl MountedFs {
    fn standalone() -> MountedFs {
        MountedFs::new(tempfile::tempdir().unwrap(), "10.0.0.1")
    }

    fn new(directory: tempfile::TempDir, address: &str) -> MountedFs {
        for dir in ["etc/pve", "etc/corosync", "var/lib/pve-cluster", "var/lib/pve-lab"] {
            fs::create_dir_all(directory.path().join(dir)).unwrap();
        }
        fs::write(directory.path().join("var/lib/pve-lab/delays"), "off").unwrap();
        let host = Host::new(directory.path(), Arc::new(RealSystem));
        let cfs = Arc::new(Cfs::start(host, address, false).unwrap());
        let root = directory.path().join("etc/pve");
        let session = mount(&cfs, &root).unwrap();
        MountedFs { cfs, _session: session, root, directory }
    }

    /// Mounts a member of the cluster whose store is `shared`. corosync sees this node as the only member.
    fn member(shared: &Path) -> MountedFs {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir_all(directory.path().join("etc/corosync")).unwrap();
        fs::create_dir_all(directory.path().join("var/lib/pve-lab")).unwrap();
        fs::create_dir_all(directory.path().join("var/lib/pve-cluster")).unwrap();
        symlink(shared, directory.path().join("var/lib/pve-lab/shared")).unwrap();
        fs::write(directory.path().join("etc/corosync/authkey"), "key").unwrap();
        fs::write(directory.path().join("etc/corosync/corosync.conf"), "totem {\n  config_version: 1\n}\n")
            .unwrap();
        MountedFs::new(directory, "10.0.0.1")
    }

    fn set_quorum(&self, is_quorate: bool) {
        let nodes = [(self.cfs.nodename.clone(), 1)].into();
        self.cfs.update_cluster_info(ClusterInfo { name: "c".to_owned(), version: 1, nodes });
        self.cfs.update_quorum(QuorumView { is_quorate, members: [1].into() });
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path)
    }
}

fn errno<T: std::fmt::Debug>(result: std::io::Result<T>) -> Errno {
    Errno::from_raw(result.unwrap_err().raw_os_error().unwrap())
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn a_directory_that_changes_while_it_is_read_lists_no_entry_twice() {
    let mounted = MountedFs::standalone();
    fs::create_dir(mounted.path("directory")).unwrap();
    fs::write(mounted.path("directory/b"), "").unwrap();
    let mut entries = fs::read_dir(mounted.path("directory")).unwrap();
    assert_eq!(entries.next().unwrap().unwrap().file_name(), "b");
    fs::write(mounted.path("directory/a"), "").unwrap();
    assert_eq!(entries.count(), 0);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn a_file_that_is_being_replaced_never_appears_to_be_missing() {
    let mounted = MountedFs::standalone();
    let (path, temporary) = (mounted.path("status"), mounted.path("status.tmp"));
    fs::write(&path, "old").unwrap();
    let file = fs::File::open(&path).unwrap();
    fs::write(&temporary, "new").unwrap();
    fs::rename(&temporary, &path).unwrap();
    assert_eq!(file.metadata().unwrap().len(), 3);
    assert_eq!(std::io::read_to_string(file).unwrap(), "old");
    assert_eq!(fs::read_to_string(&path).unwrap(), "new");
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn mode_and_owner_are_fixed() {
    let pve = MountedFs::standalone();
    let file = pve.path("f");
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file).unwrap().write_all(b"x").unwrap();
    let meta = fs::metadata(&file).unwrap();
    assert_eq!((meta.mode(), meta.uid(), meta.gid()), (0o100_640, 0, 33));
    let chmod = |mode| fs::set_permissions(&file, fs::Permissions::from_mode(mode));
    assert_eq!(chmod(0o640).unwrap(), ());
    assert_eq!(errno(chmod(0o600)), Errno::EPERM);
    assert_eq!(chown(&file, Some(0), Some(33)).unwrap(), ());
    assert_eq!(errno(chown(&file, Some(0), Some(0))), Errno::EPERM);
    fs::create_dir(pve.path("priv")).unwrap();
    assert_eq!(fs::metadata(pve.path("priv")).unwrap().mode(), 0o40_700);
    fs::write(pve.path("priv/key"), "k").unwrap();
    assert_eq!(fs::metadata(pve.path("priv/key")).unwrap().mode(), 0o100_600);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn links_and_pipes_are_refused() {
    let pve = MountedFs::standalone();
    fs::write(pve.path("f"), "x").unwrap();
    assert_eq!(errno(symlink("f", pve.path("s"))), Errno::ENOSYS);
    assert_eq!(errno(fs::hard_link(pve.path("f"), pve.path("h"))), Errno::EPERM);
    assert_eq!(mkfifo(&pve.path("p"), Mode::S_IRUSR), Err(Errno::ENOSYS));
    assert_eq!(errno(fs::remove_file(pve.path("local"))), Errno::EACCES);
    let node = &pve.cfs.nodename;
    assert_eq!(fs::read_link(pve.path("lxc")).unwrap(), Path::new(&format!("nodes/{node}/lxc")));
    assert_eq!(errno(fs::write(pve.path(".members"), "x")), Errno::EIO);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn files_are_limited_to_one_mebibyte() {
    let pve = MountedFs::standalone();
    fs::write(pve.path("f"), vec![0; 1024 * 1024]).unwrap();
    let mut file = OpenOptions::new().append(true).open(pve.path("f")).unwrap();
    assert_eq!(errno(file.write_all(b"x")), Errno::EFBIG);
    assert_eq!(fs::metadata(pve.path("f")).unwrap().len(), 1024 * 1024);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn tree_survives_a_remount() {
    let pve = MountedFs::standalone();
    fs::write(pve.path("f"), "kept").unwrap();
    let MountedFs { cfs, _session, directory, .. } = pve;
    drop((cfs, _session));
    let remounted = MountedFs::new(directory, "10.0.0.1");
    assert_eq!(fs::read_to_string(remounted.path("f")).unwrap(), "kept");
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn failed_database_write_blocks_all_changes_until_restart() {
    let pve = MountedFs::standalone();
    fs::write(pve.path("f"), "kept").unwrap();
    let dir = pve.directory.path().join("var/lib/pve-cluster");
    fs::rename(&dir, dir.with_extension("full")).unwrap();
    assert_eq!(errno(fs::create_dir(pve.path("d"))), Errno::EIO);
    fs::rename(dir.with_extension("full"), &dir).unwrap();
    assert_eq!(errno(fs::remove_file(pve.path("f"))), Errno::EIO);
    assert_eq!(fs::read_to_string(pve.path("f")).unwrap(), "kept");
    let MountedFs { cfs, _session, directory, .. } = pve;
    drop((cfs, _session));
    fs::remove_file(MountedFs::new(directory, "10.0.0.1").path("f")).unwrap();
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn full_disk_counts_as_a_failed_database_write() {
    let pve = MountedFs::standalone();
    let full_disk_marker = pve.directory.path().join("run/pve-lab/full/-");
    fs::create_dir_all(&full_disk_marker).unwrap();
    assert_eq!(errno(fs::create_dir(pve.path("d"))), Errno::EIO);
    fs::remove_dir(full_disk_marker).unwrap();
    assert_eq!(errno(fs::create_dir(pve.path("d"))), Errno::EIO);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn without_quorum_writes_are_refused_and_old_content_stays_readable() {
    let shared = tempfile::tempdir().unwrap();
    let pve = MountedFs::member(shared.path());
    assert_eq!(errno(fs::write(pve.path("f"), "x")), Errno::EACCES);
    pve.set_quorum(true);
    fs::write(pve.path("f"), "x").unwrap();
    pve.set_quorum(false);
    assert_eq!(fs::read_to_string(pve.path("f")).unwrap(), "x");
    assert_eq!(fs::metadata(pve.path("f")).unwrap().mode(), 0o100_440);
    assert_eq!(errno(fs::create_dir(pve.path("d"))), Errno::EACCES);
    assert_eq!(errno(fs::rename(pve.path("f"), pve.path("g"))), Errno::EACCES);
    assert_eq!(errno(fs::remove_file(pve.path("f"))), Errno::EACCES);
    let mut file = OpenOptions::new().append(true).open(pve.path("f")).unwrap();
    assert_eq!(errno(file.write_all(b"y")), Errno::EACCES);
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn the_local_link_stays_read_only_for_a_second_after_quorum_returns() {
    let shared = tempfile::tempdir().unwrap();
    let pve = MountedFs::member(shared.path());
    let mode = || fs::symlink_metadata(pve.path("local")).unwrap().mode();
    let start = Instant::now();
    assert_eq!(mode(), 0o120_555);
    pve.set_quorum(true);
    while mode() != 0o120_755 {
        assert!(start.elapsed() < Duration::from_secs(60), "the link stays read-only");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(start.elapsed() > Duration::from_millis(900));
}

#[test]
#[ignore = "mounts a file system: cargo xtask test runs it as root"]
fn completed_write_is_visible_on_all_quorate_members() {
    let shared = tempfile::tempdir().unwrap();
    let (first, second) = (MountedFs::member(shared.path()), MountedFs::member(shared.path()));
    first.set_quorum(true);
    second.set_quorum(true);
    for round in 0..20 {
        let text = format!("round {round}");
        fs::write(first.path("f"), &text).unwrap();
        assert_eq!(fs::read_to_string(second.path("f")).unwrap(), text);
    }
    fs::create_dir(first.path("lock")).unwrap();
    assert_eq!(fs::create_dir(second.path("lock")).unwrap_err().kind(), ErrorKind::AlreadyExists);
    second.set_quorum(false);
    fs::write(first.path("f"), "unseen").unwrap();
    assert_eq!(fs::read_to_string(second.path("f")).unwrap(), "round 19");
    second.set_quorum(true);
    assert_eq!(fs::read_to_string(second.path("f")).unwrap(), "unseen");
}
