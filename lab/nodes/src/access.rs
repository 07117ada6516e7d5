//! How this machine reaches the nodes: the lab's own ssh key, the nodes' host keys, the inventory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};

use super::layout::{CLUSTER, LINKS, Node};
use super::{engine, rights};
use command::Cmd;

/// How the inventory begins.
pub const HEADING: &str = "# The nodes of the lab of sddc.pve. Written whenever it starts.\n";
/// The comment of the lab's key, by which its directory is known.
const COMMENT: &str = "sddc-pve-lab";

/// The lab's state on this machine.
pub struct Access {
    dir: PathBuf,
    inventory: PathBuf,
}

impl Access {
    /// As it is in a folder.
    pub fn at(dir: &Path) -> Access {
        Access { dir: dir.to_owned(), inventory: dir.join("inventory.ini") }
    }

    /// The inventory of all nodes.
    pub fn inventory(&self) -> &Path {
        &self.inventory
    }

    /// Refuses a folder that has files of somebody else: the lab overwrites and removes some of the commonest names.
    pub fn check_ours(&self) -> Result<()> {
        let key = fs::read_to_string(self.key().with_extension("pub")).unwrap_or_default();
        let mut entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let is_unused = entries.all(|entry| entry.file_name() == super::lock::FILE);
        let is_of_lab = key.split_whitespace().nth(2) == Some(COMMENT)
            && (!self.inventory.exists() || fs::read_to_string(&self.inventory)?.starts_with(HEADING));
        ensure!(
            is_unused || is_of_lab,
            "{} has files that the lab did not make: set \"directory\" to one that is new or empty",
            self.dir.display()
        );
        Ok(())
    }

    /// Makes the lab's key unless it is there.
    pub fn prepare(dir: &Path) -> Result<Access> {
        let access = Access::at(dir);
        fs::create_dir_all(&access.dir).with_context(|| format!("can't make {}", access.dir.display()))?;
        rights::need("ssh", "openssh-client")?;
        let key = access.key();
        if !key.exists() {
            let mut making = Cmd::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-C", COMMENT]);
            making = making.arg("-f").arg(&key);
            making.read()?;
        }
        let authorized = access.authorized_keys();
        fs::copy(key.with_extension("pub"), &authorized)?;
        fs::set_permissions(&authorized, fs::Permissions::from_mode(0o600))?;
        Ok(access)
    }

    /// The private key.
    pub fn key(&self) -> PathBuf {
        self.dir.join("id_ed25519")
    }

    /// What a node's root is given as authorized_keys.
    pub fn authorized_keys(&self) -> PathBuf {
        self.dir.join("authorized_keys")
    }

    /// The public key itself, to distinguish this checkout's lab from another's.
    pub fn public_key(&self) -> Result<String> {
        let text = fs::read_to_string(self.authorized_keys())?;
        text.split_whitespace().nth(1).map(str::to_owned).context("the lab's public key is damaged")
    }

    fn known_hosts(&self) -> PathBuf {
        self.dir.join("known_hosts")
    }

    /// Where Ansible keeps its open connections to a node: apart from the others', to end them alone.
    fn sockets(&self, node: Node) -> PathBuf {
        self.dir.join("cp").join(node.name())
    }

    /// Options of ssh: the lab's key and no other, the nodes' keys as read from the nodes and no other.
    pub fn ssh_options(&self) -> Vec<String> {
        vec![
            format!("-oIdentityFile={}", self.key().display()),
            format!("-oUserKnownHostsFile={}", self.known_hosts().display()),
            "-oGlobalKnownHostsFile=/dev/null".to_owned(),
            "-oIdentitiesOnly=yes".to_owned(),
            "-oStrictHostKeyChecking=yes".to_owned(),
            "-oConnectTimeout=5".to_owned(),
            // A node that lost power or network is noticed after 15 s, not after TCP's quarter of an hour.
            "-oServerAliveInterval=5".to_owned(),
            "-oServerAliveCountMax=3".to_owned(),
        ]
    }

    /// ssh to a node, as root.
    pub fn ssh(&self, node: Node) -> Cmd {
        Cmd::new("ssh").args(self.ssh_options()).arg(format!("root@{}", node.address(LINKS[0])))
    }

    /// Reads the host keys of these nodes and writes known_hosts and the inventory.
    /// A node that does not run keeps the keys that were read while it did.
    pub fn write(&self, nodes: &[Node]) -> Result<()> {
        // Nodes may be recreated side by side, while others are logged in to.
        static WRITING: Mutex<()> = Mutex::new(());
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let before = fs::read_to_string(self.known_hosts()).unwrap_or_default();
        let mut known = String::new();
        for node in nodes {
            let hosts = format!("{},{node}", node.address(LINKS[0]));
            let script = "cat /etc/ssh/ssh_host_*_key.pub";
            let keys = engine::exec(&node.container(), &["sh", "-c", script], 10)?;
            match keys.status.success() {
                true => known.push_str(&host_lines(&hosts, &String::from_utf8_lossy(&keys.stdout))),
                false => known.extend(
                    before.lines().filter(|line| line.starts_with(&hosts)).map(|line| format!("{line}\n")),
                ),
            }
        }
        replace(&self.known_hosts(), &known)?;
        replace(&self.inventory, &self.inventory_text(nodes))
    }

    fn inventory_text(&self, nodes: &[Node]) -> String {
        let mut text = format!("{HEADING}[proxmox_nodes]\n");
        for node in nodes {
            text.push_str(&format!("{node} ansible_host={}", node.address(LINKS[0])));
            for link in LINKS {
                text.push_str(&format!(" pve_link{}={}", link.0, node.address(link)));
            }
            text.push_str(&format!(" ansible_control_path_dir={}\n", self.sockets(*node).display()));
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

    /// Ends the ssh connections to a node that Ansible keeps open: to a node that is gone they would hang.
    pub fn close_connections(&self, node: Node) -> Result<()> {
        // No directory: Ansible never connected.
        for socket in fs::read_dir(self.sockets(node)).into_iter().flatten() {
            let socket = socket?.path();
            // A socket that nobody listens on any more refuses: it only has to go.
            Cmd::new("timeout").args(["5", "ssh", "-O", "exit", "-S"]).arg(&socket).arg("lab").succeeds();
            let _ = fs::remove_file(&socket);
        }
        Ok(())
    }

    /// Forgets the nodes; the key stays, so that a later lab lets in who was let in before.
    pub fn forget(&self, nodes: &[Node]) -> Result<()> {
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

/// Writes a file as a whole: somebody may be reading it.
pub fn replace(path: &Path, text: &str) -> Result<()> {
    let aside = path.with_extension(format!("{}~", std::process::id()));
    fs::write(&aside, text)
        .and_then(|()| fs::rename(&aside, path))
        .with_context(|| format!("can't write {}", path.display()))
}

fn host_lines(hosts: &str, keys: &str) -> String {
    let line = |key: &str| {
        let mut words = key.split_whitespace();
        Some(format!("{hosts} {} {}\n", words.next()?, words.next()?))
    };
    keys.lines().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_host_is_address_and_name_without_the_comment() {
        let keys = "ssh-ed25519 AAAA root@pve1\nssh-rsa BBBB root@pve1\n";
        assert_eq!(
            host_lines("10.88.0.11,pve1", keys),
            "10.88.0.11,pve1 ssh-ed25519 AAAA\n10.88.0.11,pve1 ssh-rsa BBBB\n"
        );
    }

    #[test]
    fn only_an_empty_folder_or_one_with_the_labs_key_is_taken() {
        let own = ("id_ed25519.pub", "ssh-ed25519 AAAA sddc-pve-lab\n");
        for (files, is_taken) in [
            (&[][..], true),
            (&[("lock", "")], true),
            (&[own, ("inventory.ini", HEADING)], true),
            (&[own, ("inventory.ini", "[proxmox_nodes]")], false),
            (&[("id_ed25519.pub", "ssh-ed25519 AAAA jane@work\n"), ("authorized_keys", "")], false),
            (&[("disks", "")], false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
            assert_eq!(Access::at(dir.path()).check_ours().is_ok(), is_taken, "{files:?}");
        }
        assert!(Access::at(Path::new("/no/such/lab")).check_ours().is_ok());
    }

    #[test]
    fn the_inventory_names_every_node_with_its_links() {
        let access = Access::at(Path::new("/lab"));
        let text = access.inventory_text(&Node::first(2));
        assert!(text.contains("pve2 ansible_host=10.88.0.12 pve_link0=10.88.0.12 pve_link1=10.89.0.12 "));
        assert!(text.contains("-oStrictHostKeyChecking=yes"));
    }
}
