//! Detects whether a host is already in use, by looking for listening services and directories with data. The
//! installation keeps both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use host::{Cmd, Node};

/// Programs that have listening sockets on a standard Debian system.
const STANDARD_PROGRAMS: &str =
    "sshd systemd-resolve systemd-network NetworkManager dhclient dhcpcd rpcbind rpc.statd avahi-daemon";
/// Programs that count as standard only if they listen on a loopback address.
const STANDARD_ON_LOOPBACK: [&str; 6] = ["chronyd", "ntpd", "exim4", "master", "systemd", KERNEL];
/// The label for sockets that have no process, such as those of WireGuard or an NFS server.
const KERNEL: &str = "the kernel";
/// Ports on which systemd listens on behalf of sshd and rpcbind.
const STANDARD_PORTS: [u16; 2] = [22, 111];
const DATA_DIRECTORIES: [&str; 9] = [
    "/home",
    "/opt",
    "/srv",
    "/var/www",
    "/var/lib/docker",
    "/var/lib/libvirt/images",
    "/var/lib/lxc",
    "/var/lib/mysql",
    "/var/lib/postgresql",
];

/// The services and data found on a host.
#[derive(Debug, Default)]
pub struct Usage {
    /// The listening ports of each program that is not part of a standard Debian system.
    pub(super) ports: BTreeMap<String, BTreeSet<u16>>,
    /// Directories that contain data.
    pub data: Vec<String>,
}

impl Usage {
    /// Inspects the host's listening sockets and data directories.
    pub fn inspect(node: &Node) -> anyhow::Result<Self> {
        let args = ["--no-header", "--listening", "--numeric", "--processes", "--tcp", "--udp"];
        let stdout = node.run_ok(&Cmd::new("ss", args, Duration::from_secs(30)))?.stdout;
        let mut usage = Self::default();
        // Example line: `tcp LISTEN 0 511 0.0.0.0:80 0.0.0.0:* users:(("nginx",pid=7,fd=5))`
        for line in stdout.lines() {
            let local = line.split_whitespace().nth(4).and_then(|local| local.rsplit_once(':'));
            let Some((address, Ok(port))) = local.map(|(address, port)| (address, port.parse())) else {
                continue;
            };
            let program = line.split('"').nth(1).unwrap_or(KERNEL);
            let is_loopback = address.starts_with("127.") || address.starts_with("[::1]");
            let is_standard = STANDARD_PROGRAMS.split(' ').any(|standard| standard == program)
                || (is_loopback && STANDARD_ON_LOOPBACK.contains(&program))
                || (program == "systemd" && STANDARD_PORTS.contains(&port));
            if !is_standard {
                usage.ports.entry(program.to_owned()).or_default().insert(port);
            }
        }
        for directory in DATA_DIRECTORIES {
            usage.data.extend(has_data(node, directory)?.then(|| directory.to_owned()));
        }
        Ok(usage)
    }

    /// Returns each service with its ports, for example `nginx (80, 443)`.
    pub fn services(&self) -> Vec<String> {
        let describe_service = |(program, ports): (&String, &BTreeSet<u16>)| {
            format!("{program} ({})", ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", "))
        };
        self.ports.iter().map(describe_service).collect()
    }
}

/// Returns whether a directory contains data. Hidden files in home directories are ignored, because they exist in any
/// new account, including the default account of a hosting provider's image.
fn has_data(node: &Node, directory: &str) -> anyhow::Result<bool> {
    for name in node.list(directory)?.iter().filter(|name| *name != "lost+found") {
        if directory != "/home"
            || node.list(&format!("{directory}/{name}"))?.iter().any(|name| !name.starts_with('.'))
        {
            return Ok(true);
        }
    }
    Ok(false)
}
