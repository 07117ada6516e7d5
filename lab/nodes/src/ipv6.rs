//! IPv6 in the lab. The Docker networks have no IPv6 and disable it in the nodes, but their bridges still carry it.

use anyhow::{Context, Result};

use super::engine::{self, client};
use super::layout::{Link, Node};
use command::Cmd;

/// Adds an IPv6 address to a link of a running node, alongside its existing address. The new address is lost when the
/// node is powered off.
pub fn add(node: Node, link: Link) -> Result<String> {
    // /proc/sys is read-only inside the container, so change the settings from outside, in its network namespace.
    let pid = client(["inspect", "--format", "{{.State.Pid}}", &node.container()]).read()?;
    let settings = ["all", "default"].map(|scope| format!("net.ipv6.conf.{scope}.disable_ipv6=0"));
    Cmd::new("nsenter")
        .args(["--target", pid.trim(), "--net", "sysctl", "--quiet", "--write"])
        .args(settings)
        .read()?;
    let address = node.address_v6(link);
    let script = format!(
        "nic=$(ip -o -4 address show to {} | cut -d' ' -f2); ip -6 address replace {address}/64 dev $nic nodad",
        node.address(link)
    );
    let output = engine::exec(&node.container(), &["sh", "-ec", &script], 10)?;
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    output
        .status
        .success()
        .then_some(address)
        .with_context(|| format!("can't add an IPv6 address to {node}: {stderr}"))
}
