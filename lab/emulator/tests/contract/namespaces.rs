//! The backend whose nodes are namespaces on this host. Each node has its own root directory, network, processes and
//! host name. It runs the real emulator with its FUSE mount and TLS, and fakes for corosync and systemd. Requires root
//! or user namespaces.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tempfile::TempDir;

use crate::backend::{Backend, ENVIRONMENT};
use crate::{disk, fakes};

/// The script that sets up the isolated test network, with one bridge per link and one network namespace per node. It
/// first unmounts the other namespaces that are mounted on this host. Otherwise a container that is removed during the
/// test would keep its network, and respond at the address of its replacement.
const NETWORK_SCRIPT: &str = "\
set -e
mount --make-rprivate /
while read -r _ _ _ _ place rest; do
  case $rest in *' nsfs '*) umount --lazy \"$place\" ;; esac
done </proc/self/mountinfo
mount -t tmpfs tmpfs /run
ip link set lo up
for link in 0 1; do
  ip link add br$link type bridge
  ip address add 10.$((88 + link)).0.1/24 dev br$link
  ip link set br$link up
done
for number in 1 2 3 4; do
  ip netns add pve$number
  ip -n pve$number link set lo up
  ip link add p${number}l0 type veth peer name vmbr0 netns pve$number
  ip link add p${number}l1 type veth peer name nic1 netns pve$number
  for link in 0 1; do
    ip link set p${number}l$link master br$link
    ip link set p${number}l$link up
  done
  ip -n pve$number address add 10.88.0.1$number/24 dev vmbr0
  ip -n pve$number address add 10.89.0.1$number/24 dev nic1
  ip -n pve$number link set vmbr0 up
  ip -n pve$number link set nic1 up
done
echo ready
exec cat
";

/// The script that turns a namespace into a node. $1 is the backend's directory and $2 the node name.
const NODE_SCRIPT: &str = "\
set -e
mount --make-rprivate /
root=$1/$2
hostname $2
mount --bind $1/usr $root/usr
mount --bind /usr $root/host/usr
mount --bind $1/bin/fake $root/usr/lib/contract/fake
mount --bind $1/bin/pve-lab $root/usr/lib/pve-lab/pve-lab
mount --rbind /dev $root/dev
mount --rbind /sys $root/sys
mount -t proc proc $root/proc
mount -t tmpfs tmpfs $root/run
mkdir -m 1777 $root/run/lock
mount --bind $1/shared $root/var/lib/pve-lab/shared
mount --bind $1/fabric $root/var/lib/fabric
exec chroot $root /usr/lib/contract/init
";

/// A cache of the disks of nodes that have booted once. Generating keys and certificates takes seconds, while copying
/// them is fast.
#[derive(Default)]
pub struct DiskCache(Mutex<BTreeMap<String, TempDir>>);

/// All nodes of one scenario.
pub struct Namespaces<'a> {
    disks: &'a DiskCache,
    directory: TempDir,
    network: Child,
    nodes: BTreeMap<String, Node>,
}

struct Node {
    child: Child,
    /// The node shuts down when this pipe is closed.
    _stdin: Option<ChildStdin>,
    /// The PID of the node's init process, as seen from the host.
    pid: u32,
}

impl<'a> Namespaces<'a> {
    pub fn new(disks: &'a DiskCache) -> Namespaces<'a> {
        let directory =
            tempfile::Builder::new().prefix("pve-contract").tempdir().expect("writable temporary directory");
        for name in ["shared", "fabric", "bin"] {
            fs::create_dir(directory.path().join(name)).expect("writable temporary directory");
        }
        let bin = directory.path().join("bin");
        // Use copies, so that a concurrent build cannot replace the programs while the nodes are using them.
        for (program, name) in [("/proc/self/exe", "fake"), (env!("CARGO_BIN_EXE_pve-lab"), "pve-lab")] {
            fs::copy(program, bin.join(name)).expect("writable temporary directory");
        }
        symlink("fake", bin.join("https-request")).expect("writable temporary directory");
        build_usr(&directory.path().join("usr"));
        let mut network = Command::new("unshare")
            .args(["--mount", "--net", "sh", "-c", NETWORK_SCRIPT])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare (util-linux) is installed");
        let mut output = String::new();
        let mut lines = BufReader::new(network.stdout.take().expect("piped"));
        lines.read_line(&mut output).expect("the output of the network script is readable");
        assert_eq!(output, "ready\n", "cannot create the namespaces for the test network: run as root");
        Namespaces { disks, directory, network, nodes: BTreeMap::new() }
    }

    fn root(&self, node: &str) -> PathBuf {
        self.directory.path().join(node)
    }

    fn in_network(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.network.id().to_string(), "--mount", "--net", "--"]);
        command
    }
}

impl Backend for Namespaces<'_> {
    fn install(&mut self, node: &str, with_new_keys: bool) {
        if self.nodes.contains_key(node) {
            self.kill(node);
        }
        let root = self.root(node);
        if root.exists() {
            fs::remove_dir_all(&root).expect("the node is powered off and has no mounts");
        }
        match self.disks.lock().get(node).filter(|_| !with_new_keys) {
            Some(disk) => copy(&disk.path().join(node), self.directory.path()),
            None => disk::install(&root, node),
        }
        self.boot(node);
    }

    fn mark_ready(&mut self, node: &str) {
        let mut disks = self.disks.lock();
        if !disks.contains_key(node) {
            let disk = tempfile::Builder::new()
                .prefix("pve-contract-disk")
                .tempdir()
                .expect("writable temporary directory");
            copy(&self.root(node), disk.path());
            disks.insert(node.to_owned(), disk);
        }
    }

    fn kill(&mut self, node: &str) {
        let mut node = self.nodes.remove(node).expect("the node is running");
        let pid = nix::unistd::Pid::from_raw(i32::try_from(node.pid).expect("a valid PID"));
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGKILL).expect("the node is running");
        node.child.wait().expect("the node is a child of this test");
    }

    fn boot(&mut self, node: &str) {
        let mut command = self.in_network();
        command
            .args(["nsenter", &format!("--net=/run/netns/{node}"), "unshare"])
            .args(["--mount", "--uts", "--pid", "--fork", "--kill-child", "sh", "-c", NODE_SCRIPT, "node"])
            .arg(self.directory.path())
            .arg(node);
        // Standard error goes to a log that is shown only if the boot fails, because a normal shutdown also prints
        // messages.
        let log = self.directory.path().join(format!("{node}.log"));
        let file = fs::File::create(&log).expect("writable temporary directory");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(file);
        let mut child = command.spawn().expect("nsenter is installed");
        let stdin = child.stdin.take();
        let mut output = String::new();
        let mut lines = BufReader::new(child.stdout.take().expect("piped"));
        lines.read_line(&mut output).expect("the output of the node is readable");
        let log = fs::read_to_string(log).unwrap_or_default();
        assert_eq!(output, "booted\n", "{node} failed to boot: {log}");
        let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", child.id()));
        let pid = children.ok().and_then(|pids| pids.trim().parse().ok()).expect("unshare has one child");
        self.nodes.insert(node.to_owned(), Node { child, _stdin: stdin, pid });
    }

    fn set_link(&mut self, node: &str, link: u8, is_plugged: bool) {
        let port = format!("p{}l{link}", &node[3..]);
        let state = if is_plugged { "up" } else { "down" };
        let result = self.in_network().args(["ip", "link", "set", &port, state]).status();
        assert!(result.is_ok_and(|status| status.success()), "cannot set {port} {state}");
        let unplugged_file = self.directory.path().join("fabric").join(fakes::DISCONNECTED_LINKS_FILE);
        let line = format!("{node} {link}\n");
        let mut text = fs::read_to_string(&unplugged_file).unwrap_or_default().replace(&line, "");
        if !is_plugged {
            text.push_str(&line);
        }
        fs::write(unplugged_file, text).expect("the fabric is writable");
    }

    fn command(&self, node: &str, argv: &[&str], on_terminal: bool) -> Command {
        let pid = self.nodes.get(node).unwrap_or_else(|| panic!("{node} is powered off")).pid;
        let mut command = Command::new("nsenter");
        command.args([
            "--target",
            &pid.to_string(),
            "--mount",
            "--uts",
            "--net",
            "--pid",
            "--root",
            "--wd=/root",
        ]);
        command.args(["--", "/usr/bin/env", "-i", "-C", "/root"]).args(ENVIRONMENT);
        if on_terminal {
            command.args(["setsid", "--ctty", "--wait"]);
        }
        command.args(argv);
        command
    }

    fn https(&self, address: &str) -> Command {
        let mut command = self.in_network();
        command.arg(self.directory.path().join("bin/https-request")).arg(address);
        command
    }

    fn uses_real_programs(&self) -> bool {
        false
    }
}

impl Drop for Namespaces<'_> {
    fn drop(&mut self) {
        for name in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.kill(&name);
        }
        // `cat` exits when its input is closed.
        drop(self.network.stdin.take());
        let _ = self.network.wait();
    }
}

impl DiskCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, TempDir>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Copies a disk into a directory. The node's own mounts are not visible from this namespace.
fn copy(disk: &Path, destination: &Path) {
    let copy_status = Command::new("cp").arg("-a").arg(disk).arg(destination).status();
    assert!(copy_status.is_ok_and(|status| status.success()), "cannot copy {}", disk.display());
}

/// Builds the /usr that all nodes share: this host's programs, overridden by the emulator's symlinks and the fakes.
fn build_usr(usr: &Path) {
    for directory in ["bin", "sbin", "lib"] {
        let destination = usr.join(directory);
        fs::create_dir_all(&destination).expect("writable temporary directory");
        for entry in fs::read_dir(format!("/usr/{directory}")).expect("the host's /usr is readable") {
            let name = entry.expect("the directory is readable").file_name();
            symlink(Path::new("/host/usr").join(directory).join(&name), destination.join(&name))
                .expect("writable temporary directory");
        }
    }
    for name in ["share", "lib64", "libexec"] {
        symlink(Path::new("/host/usr").join(name), usr.join(name)).expect("writable temporary directory");
    }
    for (directory, file) in [("contract", "fake"), ("pve-lab", "pve-lab")] {
        fs::create_dir(usr.join("lib").join(directory)).expect("writable temporary directory");
        fs::write(usr.join("lib").join(directory).join(file), "").expect("writable temporary directory");
    }
    let links = fs::read_to_string(image().join("links.txt")).expect("the image's links.txt is readable");
    for link in links.lines().filter(|line| line.starts_with('/')) {
        install_link(usr, link, "/usr/lib/pve-lab/pve-lab");
    }
    for (directory, name) in fakes::NAMES {
        install_link(usr, &format!("{directory}/{name}"), fakes::PROGRAM);
    }
}

fn install_link(usr: &Path, path: &str, target: &str) {
    let link_path = usr.join(path.strip_prefix("/usr/").expect("programs are installed under /usr"));
    fs::create_dir_all(link_path.parent().expect("a link has a directory"))
        .expect("writable temporary directory");
    let _ = fs::remove_file(&link_path);
    symlink(target, link_path).expect("writable temporary directory");
}

/// Returns the directory with the sources of the lab's node image.
fn image() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../image")
}
