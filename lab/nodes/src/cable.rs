//! Unplugs and plugs in the nodes' virtual network cables. This is done at the lab host's end, so that only the carrier
//! changes inside the node and no state outlives the container.

use std::fs;

use anyhow::{Result, bail};

use super::engine::{self, client};
use super::layout::{Link, Node};
use super::privileges;
use command::Cmd;

/// Plugs in or unplugs one link of a running node. Returns whether the state changed.
pub fn set(node: Node, link: Link, is_plugged: bool) -> Result<bool> {
    let device = device(node, link)?;
    if is_up(&device)? == is_plugged {
        return Ok(false);
    }
    let state = if is_plugged { "up" } else { "down" };
    ip(node)?.args(["link", "set", "dev", &device, state]).read()?;
    Ok(true)
}

/// Limits the packet size that a cable carries to `mtu` bytes, while the node's own interface keeps sending larger
/// packets.
pub fn limit_mtu(node: Node, link: Link, mtu: u32) -> Result<()> {
    let device = device(node, link)?;
    ip(node)?.args(["link", "set", "dev", &device, "mtu", &mtu.to_string()]).read().map(drop)
}

/// Returns whether a link of a running node is plugged in.
pub fn is_plugged(node: Node, link: Link) -> Result<bool> {
    is_up(&device(node, link)?)
}

/// Returns an ip(8) command for the lab host's network. Without root privileges, the engine runs `ip` from the node's
/// image.
fn ip(node: Node) -> Result<Cmd> {
    if privileges::is_root() && which::which("ip").is_ok() {
        return Ok(Cmd::new("ip"));
    }
    let image = client(["inspect", "--format", "{{.Image}}", &node.container()]).read()?;
    Ok(engine::container("run").args(["--rm", "--network=host", "--cap-add=NET_ADMIN", image.trim(), "ip"]))
}

/// Returns the name of the device at the lab host's end of the virtual cable.
fn device(node: Node, link: Link) -> Result<String> {
    let file = format!("/sys/class/net/{}/iflink", link.nic());
    let output = engine::exec(&node.container(), &["cat", &file], 60)?;
    let index = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if !output.status.success() || index.is_empty() {
        bail!(
            "{node} has no NIC {}; start the node first: {}",
            link.nic(),
            String::from_utf8_lossy(&output.stderr).trim()
        );
    }
    for entry in fs::read_dir("/sys/class/net")? {
        let entry = entry?;
        // Errors are ignored because /sys/class/net also contains plain files (bonding_masters), and devices can
        // disappear while it is being read.
        let ifindex = fs::read_to_string(entry.path().join("ifindex")).unwrap_or_default();
        if ifindex.trim() == index {
            return Ok(entry.file_name().to_string_lossy().into_owned());
        }
    }
    bail!(
        "the peer device of {node}'s {} is not on this host: run this on the host that runs the containers",
        link.nic()
    )
}

fn is_up(device: &str) -> Result<bool> {
    const IFF_UP: u32 = 1;
    let flags = fs::read_to_string(format!("/sys/class/net/{device}/flags"))?;
    let flags = u32::from_str_radix(flags.trim().trim_start_matches("0x"), 16)?;
    Ok(flags & IFF_UP != 0)
}
