//! What a machine is used for already: services that listen, and places with data. All of it stays.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use host::{Cmd, Node};

/// Programs of any Debian.
const USUAL: &str =
    "sshd systemd-resolve systemd-network NetworkManager dhclient dhcpcd rpcbind rpc.statd avahi-daemon";
/// These too, as long as only the machine itself reaches them.
const USUAL_ON_LOOPBACK: [&str; 6] = ["chronyd", "ntpd", "exim4", "master", "systemd", KERNEL];
/// Sockets without a program, as those of WireGuard and of an NFS server.
const KERNEL: &str = "the kernel";
/// systemd listens there for sshd and rpcbind.
const USUAL_PORTS: [u16; 2] = [22, 111];
const PLACES: [&str; 9] = [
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

/// The use of a machine.
#[derive(Debug, Default)]
pub struct Usage {
    /// Ports of each program that is not one of any Debian.
    pub(super) ports: BTreeMap<String, BTreeSet<u16>>,
    /// Folders with data.
    pub data: Vec<String>,
}

impl Usage {
    /// Looks at the machine.
    pub fn look(node: &Node) -> anyhow::Result<Self> {
        let args = ["--no-header", "--listening", "--numeric", "--processes", "--tcp", "--udp"];
        let listed = node.run_ok(&Cmd::new("ss", args, Duration::from_secs(30)))?.stdout;
        let mut usage = Self::default();
        // `tcp LISTEN 0 511 0.0.0.0:80 0.0.0.0:* users:(("nginx",pid=7,fd=5))`
        for line in listed.lines() {
            let local = line.split_whitespace().nth(4).and_then(|local| local.rsplit_once(':'));
            let Some((address, Ok(port))) = local.map(|(address, port)| (address, port.parse())) else {
                continue;
            };
            let program = line.split('"').nth(1).unwrap_or(KERNEL);
            let is_loopback = address.starts_with("127.") || address.starts_with("[::1]");
            let is_usual = USUAL.split(' ').any(|usual| usual == program)
                || (is_loopback && USUAL_ON_LOOPBACK.contains(&program))
                || (program == "systemd" && USUAL_PORTS.contains(&port));
            if !is_usual {
                usage.ports.entry(program.to_owned()).or_default().insert(port);
            }
        }
        for place in PLACES {
            usage.data.extend(has_data(node, place)?.then(|| place.to_owned()));
        }
        Ok(usage)
    }

    /// As in `nginx (80, 443)`.
    pub fn services(&self) -> Vec<String> {
        let line = |(program, ports): (&String, &BTreeSet<u16>)| {
            format!("{program} ({})", ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", "))
        };
        self.ports.iter().map(line).collect()
    }
}

/// A new account has only hidden files, as has the one that a hoster's image comes with.
fn has_data(node: &Node, place: &str) -> anyhow::Result<bool> {
    for name in node.list(place)?.iter().filter(|name| *name != "lost+found") {
        if place != "/home"
            || node.list(&format!("{place}/{name}"))?.iter().any(|name| !name.starts_with('.'))
        {
            return Ok(true);
        }
    }
    Ok(false)
}
