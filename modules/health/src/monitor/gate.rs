//! A port that answers to its own host only, opened at the node's address to those who may ask: a socket of systemd, which has a list
//! of them (systemd.resource-control(5)), and systemd's proxy behind it (systemd-socket-proxyd(8)). Knows nothing of what answers.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use host::{Deadline, FileMode, Node, Progress};
use ipnet::IpNet;
use tools::services::{self, systemctl};

const UNIT: &str = "sddc-pve-ceph-metrics";
const KINDS: [&str; 2] = ["socket", "service"];
const LIMIT: Duration = Duration::from_secs(10);
/// What had the port before may need a moment to let it go.
const FREE_WITHIN: Duration = Duration::from_secs(40);

/// Who may ask, and where.
pub struct Gate<'a> {
    /// The node's address.
    pub address: IpAddr,
    /// The same port on both sides.
    pub port: u16,
    /// Nobody else gets an answer; empty for everybody.
    pub clients: &'a [IpNet],
}

impl Gate<'_> {
    fn units(&self) -> [(&'static str, String); 2] {
        let mut socket = format!(
            "[Unit]\nDescription=Metrics of Ceph for the monitoring hosts (sddc.pve)\n\n[Socket]\nListenStream={}\nFreeBind=yes\n",
            SocketAddr::new(self.address, self.port)
        );
        if !self.clients.is_empty() {
            socket += "IPAddressDeny=any\nIPAddressAllow=localhost";
            for client in self.clients {
                let _ = write!(socket, " {client}");
            }
            socket.push('\n');
        }
        socket += "\n[Install]\nWantedBy=sockets.target\n";
        let service = format!(
            "[Unit]\nDescription=Metrics of Ceph for the monitoring hosts (sddc.pve)\n\n[Service]\n\
             ExecStart=/usr/lib/systemd/systemd-socket-proxyd --exit-idle-time=5min 127.0.0.1:{}\nDynamicUser=yes\n",
            self.port
        );
        [("socket", socket), ("service", service)]
    }

    /// Whether it is there, with this list.
    pub fn is_open(&self, node: &Node) -> anyhow::Result<bool> {
        for (kind, text) in self.units() {
            if node.read(&path(kind))?.as_deref() != Some(text.as_str()) {
                return Ok(false);
            }
        }
        let socket = services::query(node, &[&format!("{UNIT}.socket")], LIMIT)?;
        Ok(socket.values().all(|socket| socket.is_active() && socket.is_enabled()))
    }

    /// Opens it, in place of one with another list.
    pub fn open(&self, node: &Node) -> anyhow::Result<()> {
        for (kind, text) in self.units() {
            node.write(&path(kind), text.as_bytes(), FileMode::Public)?;
        }
        systemctl(node, &["daemon-reload"], LIMIT)?;
        systemctl(node, &["enable", &format!("{UNIT}.socket")], LIMIT)?;
        // A socket can't be changed while its service runs.
        systemctl(node, &["stop", &format!("{UNIT}.service"), &format!("{UNIT}.socket")], LIMIT)?;
        let what = format!("TCP port {} to be free", self.port);
        Deadline::after(node, FREE_WITHIN).wait(node, &what, Duration::from_millis(500), || {
            Ok(match systemctl(node, &["start", &format!("{UNIT}.socket")], LIMIT) {
                Ok(()) => Progress::Done(()),
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        })
    }
}

fn path(kind: &str) -> String {
    format!("/etc/systemd/system/{UNIT}.{kind}")
}

/// Whether anything of it is there.
pub fn is_there(node: &Node) -> bool {
    KINDS.iter().any(|kind| node.exists(&path(kind)))
}

/// Takes it away.
pub fn remove(node: &Node) -> anyhow::Result<()> {
    if node.exists(&path("socket")) {
        systemctl(node, &["disable", "--now", &format!("{UNIT}.socket")], LIMIT)?;
    }
    if node.exists(&path("service")) {
        systemctl(node, &["stop", &format!("{UNIT}.service")], LIMIT)?;
    }
    for kind in KINDS {
        node.remove(&path(kind))?;
    }
    systemctl(node, &["daemon-reload"], LIMIT)
}
