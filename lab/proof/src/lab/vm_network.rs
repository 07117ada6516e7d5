//! Connects virtual machines to the bridge of the lab's first network, and provides SSH access to them.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use lab_nodes::layout::{CLUSTER, LINKS, Node, prefix};
use lab_nodes::{nodes, ready};
use xtask::command::Cmd;

/// SSH access to the VMs whose files are stored in one directory.
pub struct VmNetwork {
    pub(super) dir: PathBuf,
    pub(super) key: PathBuf,
}

impl VmNetwork {
    /// Waits until a VM accepts a root login and has started all its units.
    pub fn wait_until_booted(&self, node: Node) -> Result<()> {
        ready::listening(node, 22, ready::HANG_TIMEOUT)?;
        self.wait_until(node, "true")?;
        self.sh(node, "systemctl is-system-running --wait || { systemctl --failed >&2; exit 1; }").map(drop)
    }

    /// Waits until a shell command succeeds on a VM.
    pub fn wait_until(&self, node: Node, condition: &str) -> Result<()> {
        crate::wait::until_ok(&format!("a condition on {node}"), || self.sh(node, condition).map(drop))
    }

    /// Runs a shell command on a VM and returns its standard output.
    pub fn sh(&self, node: Node, command: &str) -> Result<String> {
        let login = format!("root@{}", node.address(LINKS[0]));
        Cmd::new("ssh").args(self.ssh_options()).args(["-oBatchMode=yes", &login, command]).read()
    }

    /// Writes an inventory of these VMs with the given number of links, and returns its path.
    pub fn inventory(&self, nodes: &[Node], links: usize) -> Result<PathBuf> {
        let host_line = |node: &Node| {
            let extra_links =
                LINKS[1..links].iter().map(|link| format!(" pve_link{}={}", link.0, node.address(*link)));
            format!("{node} ansible_host={}{}\n", node.address(LINKS[0]), extra_links.collect::<String>())
        };
        let text = format!(
            "[proxmox_nodes]\n{}\n[proxmox_nodes:vars]\nansible_user=root\nansible_python_interpreter=/usr/bin/python3\n\
             ansible_ssh_timeout=30\nansible_ssh_common_args=\"{}\"\ncluster_name={CLUSTER}\n",
            nodes.iter().map(host_line).collect::<String>(),
            self.ssh_options().join(" "),
        );
        let path = self.dir.join("inventory.ini");
        fs::write(&path, text)?;
        Ok(path)
    }

    fn ssh_options(&self) -> Vec<String> {
        let files =
            [("IdentityFile", self.key.clone()), ("UserKnownHostsFile", self.dir.join("known_hosts"))];
        let file_options = files.map(|(option, file)| format!("-o{option}={}", file.display()));
        // The VMs have new host keys, and only this host can reach them.
        let other_options = [
            "-oIdentitiesOnly=yes",
            "-oStrictHostKeyChecking=accept-new",
            "-oLogLevel=ERROR",
            "-oConnectTimeout=30",
        ];
        file_options.into_iter().chain(other_options.map(str::to_owned)).collect()
    }
}

/// Creates a TAP device that connects a VM's slot to the bridge. Returns the value for QEMU's `-netdev` option.
pub(super) fn create_tap(node: Node, slot: u8) -> Result<String> {
    nodes::ensure_network(LINKS[0])?;
    // A killed run may have left the device behind.
    remove_tap(node, slot);
    let tap = tap_name(node, slot);
    Cmd::new("ip").args(["tuntap", "add", &tap, "mode", "tap"]).read()?;
    Cmd::new("ip").args(["link", "set", &tap, "master", &LINKS[0].bridge(), "up"]).read()?;
    Ok(format!("tap,ifname={tap},script=no,downscript=no"))
}

/// Removes the TAP device if it exists.
pub(super) fn remove_tap(node: Node, slot: u8) {
    Cmd::new("ip").args(["link", "delete", &tap_name(node, slot)]).succeeds();
}

fn tap_name(node: Node, slot: u8) -> String {
    format!("{}t{}{slot}", prefix(), node.number())
}
