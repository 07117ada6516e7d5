//! Exposes a loopback-only port on the node's address to a list of allowed clients. A systemd socket enforces the list
//! (systemd.resource-control(5)) and systemd-socket-proxyd(8) forwards the connections. This is independent of the
//! service behind the port.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use host::{Deadline, FileMode, Node, Progress};
use ipnet::IpNet;
use tools::services::{self, systemctl};

const UNIT: &str = "sddc-pve-ceph-metrics";
const UNIT_TYPES: [&str; 2] = ["socket", "service"];
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the previous listener to release the port.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(40);

/// The proxy's listen address and its allowed clients.
pub struct Proxy<'a> {
    /// The node address to listen on.
    pub address: IpAddr,
    /// The port, which is the same on the node's address and on the loopback address.
    pub port: u16,
    /// The networks that may connect. If the list is empty, everyone may.
    pub clients: &'a [IpNet],
}

impl Proxy<'_> {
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

    /// Returns whether the proxy is installed with this configuration, and its socket is active and enabled.
    pub fn is_set_up(&self, node: &Node) -> anyhow::Result<bool> {
        for (kind, text) in self.units() {
            if node.read(&unit_path(kind))?.as_deref() != Some(text.as_str()) {
                return Ok(false);
            }
        }
        let socket = services::query(node, &[&format!("{UNIT}.socket")], COMMAND_TIMEOUT)?;
        Ok(socket.values().all(|socket| socket.is_active() && socket.is_enabled()))
    }

    /// Installs and starts the proxy, replacing any previous configuration.
    pub fn set_up(&self, node: &Node) -> anyhow::Result<()> {
        for (kind, text) in self.units() {
            node.write(&unit_path(kind), text.as_bytes(), FileMode::Public)?;
        }
        systemctl(node, &["daemon-reload"], COMMAND_TIMEOUT)?;
        systemctl(node, &["enable", &format!("{UNIT}.socket")], COMMAND_TIMEOUT)?;
        // A socket cannot be reconfigured while its service is running.
        systemctl(node, &["stop", &format!("{UNIT}.service"), &format!("{UNIT}.socket")], COMMAND_TIMEOUT)?;
        let condition = format!("TCP port {} to be free", self.port);
        Deadline::after(node, PORT_RELEASE_TIMEOUT).wait(node, &condition, Duration::from_millis(500), || {
            Ok(match systemctl(node, &["start", &format!("{UNIT}.socket")], COMMAND_TIMEOUT) {
                Ok(()) => Progress::Done(()),
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        })
    }
}

fn unit_path(kind: &str) -> String {
    format!("/etc/systemd/system/{UNIT}.{kind}")
}

/// Returns the paths of the proxy's unit files.
pub fn files() -> Vec<String> {
    UNIT_TYPES.into_iter().map(unit_path).collect()
}

/// Returns whether any of the proxy's unit files exists.
pub fn is_present(node: &Node) -> bool {
    UNIT_TYPES.iter().any(|kind| node.exists(&unit_path(kind)))
}

/// Stops the proxy and removes its unit files.
pub fn remove(node: &Node) -> anyhow::Result<()> {
    if node.exists(&unit_path("socket")) {
        systemctl(node, &["disable", "--now", &format!("{UNIT}.socket")], COMMAND_TIMEOUT)?;
    }
    if node.exists(&unit_path("service")) {
        systemctl(node, &["stop", &format!("{UNIT}.service")], COMMAND_TIMEOUT)?;
    }
    for kind in UNIT_TYPES {
        node.remove(&unit_path(kind))?;
    }
    systemctl(node, &["daemon-reload"], COMMAND_TIMEOUT)
}
