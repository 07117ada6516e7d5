//! The files of a freshly installed Proxmox VE 9 node, and those that the kernel provides at each boot.

use std::net::IpAddr;

use host::FileKind::{Directory, File, Symlink};

use super::Machine;
use super::identity::{INTERFACES_FILE, interfaces_file};
use crate::programs::ssh;
use crate::world::World;

/// The path of the program that the controller has uploaded.
pub const RUNNING_PROGRAM: &str = "/proc/self/exe";
/// The key with which the controller logs in.
pub const CONTROLLER_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPnwWTvpRCDIDyFcOq9XbuaFbX3Pt4PTWdDVYKbBk7uQ controller";
const PROGRAM: &str = "\x7fELF simulated pve";
const PACKAGES: [(&str, &str); 7] = [
    ("chrony", "4.6.1-3"),
    ("corosync", "3.1.10-pve3"),
    ("ifupdown2", "3.3.0-1+pmx12"),
    ("iptables", "1.8.11-2"),
    ("logrotate", "3.22.0-1"),
    ("pve-cluster", "9.1.6"),
    ("pve-manager", "9.1.10"),
];
const DIRECTORIES: [&str; 10] = [
    "/etc/corosync",
    "/etc/cron.d",
    "/etc/logrotate.d",
    "/etc/pve",
    "/etc/ssh/sshd_config.d",
    "/etc/systemd/system",
    "/var/lib/corosync",
    "/var/lib/pve-cluster",
    "/var/log",
    "/tmp",
];

/// Whether a file holds a complete copy of the product's program.
pub fn is_program(content: Option<String>) -> bool {
    content.as_deref() == Some(PROGRAM)
}

impl World {
    /// Adds a node that has been installed but not booted. It is named `pve1`, `pve2` and so on.
    pub fn install_node(&mut self) -> usize {
        let (node, number) = (self.nodes.len(), self.nodes.len() + 1);
        let addresses = Vec::from([88, 89].map(|network| IpAddr::from([10, network, 0, 10 + number as u8])));
        let (name, address) = (format!("pve{number}"), addresses[0]);
        let interfaces = interfaces_file(&addresses);
        self.nodes.push(Machine { name: name.clone(), addresses, ..Machine::default() });
        DIRECTORIES.into_iter().for_each(|path| self.put(node, path, Directory, ""));
        let packages = PACKAGES.map(|(package, version)| {
            format!("Package: {package}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n\n")
        });
        let sources = "Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-no-subscription\n";
        let files = [
            ("/etc/apt/sources.list.d/pve.sources", sources.to_owned()),
            ("/etc/hostname", format!("{name}\n")),
            (
                "/etc/hosts",
                format!("127.0.0.1 localhost.localdomain localhost\n{address} {name}.example.com {name}\n"),
            ),
            ("/etc/machine-id", format!("{}\n", self.random.text(32))),
            (INTERFACES_FILE, interfaces),
            ("/etc/os-release", "ID=debian\nVERSION_CODENAME=trixie\n".to_owned()),
            ("/etc/ssh/ssh_host_rsa_key", format!("private host key of {name}\n")),
            ("/etc/ssh/ssh_host_rsa_key.pub", ssh::public_key(&mut self.random, &name)),
            (
                "/etc/ssh/sshd_config",
                "Include /etc/ssh/sshd_config.d/*.conf\nPermitRootLogin yes\n".to_owned(),
            ),
            ("/proc/self/mounts", "/dev/mapper/pve-root / ext4 rw,relatime 0 0\n".to_owned()),
            ("/proc/self/status", "Name:\tpve\nUid:\t0\t0\t0\t0\n".to_owned()),
            ("/root/.ssh/authorized_keys", format!("{CONTROLLER_KEY}\n")),
            ("/sys/class/net/vmbr0/flags", "0x1003\n".to_owned()),
            ("/sys/class/net/vmbr0/operstate", "up\n".to_owned()),
            ("/var/lib/dpkg/status", packages.concat()),
            (RUNNING_PROGRAM, PROGRAM.to_owned()),
        ];
        files.iter().for_each(|(path, text)| self.put(node, path, File, text));
        self.put(node, "/var/lock", Symlink, "/run/lock");
        node
    }

    pub fn create_boot_files(&mut self, node: usize) {
        let boot_id = format!("{}\n", self.random.text(32));
        let seconds = self.wall_clock().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_secs();
        self.put(node, "/proc/sys/kernel/random/boot_id", File, &boot_id);
        self.put(node, "/proc/stat", File, &format!("btime {seconds}\n"));
        self.put(node, "/run/lock", Directory, "");
        self.set_host_name(node, self.text(node, "/etc/hostname").unwrap_or_default().trim());
        self.load_interfaces(node);
        self.put(node, "/run/systemd/transient", Directory, "");
        self.nodes[node].disk.sync("/");
    }
}
