//! SSH access from the lab host to the nodes: the lab's own key, the nodes' host keys and the inventory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};

use super::layout::{CLUSTER, LINKS, Node};
use super::{engine, privileges};
use command::Cmd;

/// The first line of the inventory, which identifies it as written by the lab.
pub const INVENTORY_HEADER: &str = "# The nodes of the lab of sddc.pve. Written whenever it starts.\n";
/// The comment of the lab's SSH key, which identifies a directory as the lab's.
const KEY_COMMENT: &str = "sddc-pve-lab";

/// The files on the lab host that give access to the nodes.
pub struct Access {
    dir: PathBuf,
    inventory: PathBuf,
}

impl Access {
    /// Refers to the files in `dir` without creating anything.
    pub fn at(dir: &Path) -> Access {
        Access { dir: dir.to_owned(), inventory: dir.join("inventory.ini") }
    }

    /// Returns the path of the inventory that lists all nodes.
    pub fn inventory(&self) -> &Path {
        &self.inventory
    }

    /// Fails if the directory contains files that do not belong to the lab, because the lab overwrites and removes
    /// files with very common names.
    pub fn check_ownership(&self) -> Result<()> {
        let key = fs::read_to_string(self.key().with_extension("pub")).unwrap_or_default();
        let mut entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let is_unused = entries.all(|entry| entry.file_name() == super::lock::FILE);
        let is_lab_dir = key.split_whitespace().nth(2) == Some(KEY_COMMENT)
            && (!self.inventory.exists()
                || fs::read_to_string(&self.inventory)?.starts_with(INVENTORY_HEADER));
        ensure!(
            is_unused || is_lab_dir,
            "{} contains files that the lab did not create: set \"directory\" to a new or empty directory",
            self.dir.display()
        );
        Ok(())
    }

    /// Creates the directory and the lab's SSH key if they do not exist.
    pub fn prepare(dir: &Path) -> Result<Access> {
        let access = Access::at(dir);
        fs::create_dir_all(&access.dir).with_context(|| format!("can't create {}", access.dir.display()))?;
        privileges::require_program("ssh", "openssh-client")?;
        let key = access.key();
        if !key.exists() {
            let mut keygen =
                Cmd::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-C", KEY_COMMENT]);
            keygen = keygen.arg("-f").arg(&key);
            keygen.read()?;
        }
        let authorized = access.authorized_keys();
        fs::copy(key.with_extension("pub"), &authorized)?;
        fs::set_permissions(&authorized, fs::Permissions::from_mode(0o600))?;
        Ok(access)
    }

    /// Returns the path of the private key.
    pub fn key(&self) -> PathBuf {
        self.dir.join("id_ed25519")
    }

    /// Returns the path of the file that is installed as root's `authorized_keys` on each node.
    pub fn authorized_keys(&self) -> PathBuf {
        self.dir.join("authorized_keys")
    }

    /// Returns the public key data, which distinguishes this checkout's lab from that of another checkout.
    pub fn public_key(&self) -> Result<String> {
        let text = fs::read_to_string(self.authorized_keys())?;
        text.split_whitespace().nth(1).map(str::to_owned).context("the lab's public key is corrupt")
    }

    fn known_hosts(&self) -> PathBuf {
        self.dir.join("known_hosts")
    }

    /// Returns the directory for Ansible's SSH control sockets to a node. Each node has its own, so that its
    /// connections can be closed separately.
    fn socket_dir(&self, node: Node) -> PathBuf {
        self.dir.join("cp").join(node.name())
    }

    /// Returns `ssh` options that use only the lab's key and trust only the host keys that were read from the nodes.
    pub fn ssh_options(&self) -> Vec<String> {
        vec![
            format!("-oIdentityFile={}", self.key().display()),
            format!("-oUserKnownHostsFile={}", self.known_hosts().display()),
            "-oGlobalKnownHostsFile=/dev/null".to_owned(),
            "-oIdentitiesOnly=yes".to_owned(),
            "-oStrictHostKeyChecking=yes".to_owned(),
            "-oConnectTimeout=5".to_owned(),
            // Detects a node that has lost power or network after 15 s, instead of after the TCP timeout of 15 minutes.
            "-oServerAliveInterval=5".to_owned(),
            "-oServerAliveCountMax=3".to_owned(),
        ]
    }

    /// Returns an `ssh` command that connects to a node as root.
    pub fn ssh(&self, node: Node) -> Cmd {
        Cmd::new("ssh").args(self.ssh_options()).arg(format!("root@{}", node.address(LINKS[0])))
    }

    /// Reads the host keys of `nodes`, and writes `known_hosts` and the inventory. A node that is not running keeps the
    /// keys that were last read from it.
    pub fn write(&self, nodes: &[Node]) -> Result<()> {
        // Several nodes may be recreated concurrently, while logins to other nodes are in progress.
        static WRITING: Mutex<()> = Mutex::new(());
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let previous_entries = fs::read_to_string(self.known_hosts()).unwrap_or_default();
        let mut entries = String::new();
        for node in nodes {
            let hosts = format!("{},{node}", node.address(LINKS[0]));
            let script = "cat /etc/ssh/ssh_host_*_key.pub";
            let keys = engine::exec(&node.container(), &["sh", "-c", script], 10)?;
            if keys.status.success() {
                entries.push_str(&host_lines(&hosts, &String::from_utf8_lossy(&keys.stdout)))
            } else {
                entries.extend(
                    previous_entries
                        .lines()
                        .filter(|line| line.starts_with(&hosts))
                        .map(|line| format!("{line}\n")),
                )
            }
        }
        replace(&self.known_hosts(), &entries)?;
        replace(&self.inventory, &self.inventory_text(nodes))
    }

    fn inventory_text(&self, nodes: &[Node]) -> String {
        let mut text = format!("{INVENTORY_HEADER}[proxmox_nodes]\n");
        for node in nodes {
            text.push_str(&format!("{node} ansible_host={}", node.address(LINKS[0])));
            for link in LINKS {
                text.push_str(&format!(" pve_link{}={}", link.0, node.address(link)));
            }
            text.push_str(&format!(" ansible_control_path_dir={}\n", self.socket_dir(*node).display()));
        }
        text.push_str(&format!(
            "\n[proxmox_nodes:vars]\n\
             ansible_user=root\n\
             ansible_python_interpreter=/usr/bin/python3\n\
             ansible_ssh_common_args=\"{}\"\n\
             cluster_name={CLUSTER}\n",
            self.ssh_options().join(" "),
        ));
        text
    }

    /// Closes the SSH connections that Ansible keeps open to a node. They would hang once the node is gone.
    pub fn close_connections(&self, node: Node) -> Result<()> {
        // The directory does not exist if Ansible has never connected.
        for socket in fs::read_dir(self.socket_dir(node)).into_iter().flatten() {
            let socket = socket?.path();
            // This fails if no process listens on the socket any more. In that case, removing the socket is enough.
            Cmd::new("timeout").args(["5", "ssh", "-O", "exit", "-S"]).arg(&socket).arg("lab").succeeds();
            let _ = fs::remove_file(&socket);
        }
        Ok(())
    }

    /// Closes the connections to the nodes, and removes `known_hosts` and the inventory. The key is kept, so that a
    /// later lab accepts the same clients.
    pub fn clean_up(&self, nodes: &[Node]) -> Result<()> {
        for node in nodes {
            self.close_connections(*node)?;
        }
        for file in [self.known_hosts(), self.inventory.clone()] {
            if file.exists() {
                fs::remove_file(file)?;
            }
        }
        Ok(())
    }
}

/// Replaces a file atomically, because another process may be reading it.
pub fn replace(path: &Path, text: &str) -> Result<()> {
    let temporary = path.with_extension(format!("{}~", std::process::id()));
    fs::write(&temporary, text)
        .and_then(|()| fs::rename(&temporary, path))
        .with_context(|| format!("can't write {}", path.display()))
}

fn host_lines(hosts: &str, keys: &str) -> String {
    let line = |key: &str| {
        let mut fields = key.split_whitespace();
        Some(format!("{hosts} {} {}\n", fields.next()?, fields.next()?))
    };
    keys.lines().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_hosts_line_has_the_address_and_name_but_no_comment() {
        let keys = "ssh-ed25519 AAAA root@pve1\nssh-rsa BBBB root@pve1\n";
        assert_eq!(
            host_lines("10.88.0.11,pve1", keys),
            "10.88.0.11,pve1 ssh-ed25519 AAAA\n10.88.0.11,pve1 ssh-rsa BBBB\n"
        );
    }

    #[test]
    fn only_an_empty_directory_or_one_with_the_lab_key_is_accepted() {
        let lab_key = ("id_ed25519.pub", "ssh-ed25519 AAAA sddc-pve-lab\n");
        for (files, is_accepted) in [
            (&[][..], true),
            (&[("lock", "")], true),
            (&[lab_key, ("inventory.ini", INVENTORY_HEADER)], true),
            (&[lab_key, ("inventory.ini", "[proxmox_nodes]")], false),
            (&[("id_ed25519.pub", "ssh-ed25519 AAAA jane@work\n"), ("authorized_keys", "")], false),
            (&[("disks", "")], false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
            assert_eq!(Access::at(dir.path()).check_ownership().is_ok(), is_accepted, "{files:?}");
        }
        assert!(Access::at(Path::new("/no/such/lab")).check_ownership().is_ok());
    }

    #[test]
    fn the_inventory_lists_every_node_with_its_links() {
        let access = Access::at(Path::new("/lab"));
        let text = access.inventory_text(&Node::first(2));
        assert!(text.contains("pve2 ansible_host=10.88.0.12 pve_link0=10.88.0.12 pve_link1=10.89.0.12 "));
        assert!(text.contains("-oStrictHostKeyChecking=yes"));
    }
}
