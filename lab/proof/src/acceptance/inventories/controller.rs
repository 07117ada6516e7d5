//! A controller as people have it: names of the nodes that only its ssh configuration knows, and plays over an inventory
//! of their own. Whatever is no node of the lab has no address here, so no play leaves the lab.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::acceptance::play::{Play, Run};
use crate::acceptance::scene::Scene;
use crate::lab::{LINKS, Node};
use xtask::command::Cmd;
use xtask::venv;

/// The domain that inventories of these scenarios give to the nodes.
pub const DOMAIN: &str = "home.example";

/// Lines of a usual terminal, and characters of a line.
const SCREEN: usize = 25;
const WIDTH: usize = 120;

/// Who plays.
pub struct Controller<'s, 'a> {
    scene: &'s Scene<'a>,
    nodes: Vec<Node>,
    /// Where its inventory and its ssh configuration are.
    dir: PathBuf,
}

impl<'s, 'a> Controller<'s, 'a> {
    /// One that knows these nodes, with files of its own below the scenario's.
    pub fn new(scene: &'s Scene<'a>, nodes: &[Node], name: &str) -> Result<Controller<'s, 'a>> {
        let controller = Controller { scene, nodes: nodes.to_vec(), dir: scene.dir().join(name) };
        controller.write("ssh_config", &ssh_config(nodes, &scene.project.lab()))?;
        Ok(controller)
    }

    /// A file of the controller's.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Writes a file of the controller's.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.path(name);
        let dir = path.parent().context("a file without a folder")?;
        fs::create_dir_all(dir).with_context(|| format!("can't make {}", dir.display()))?;
        fs::write(&path, text).with_context(|| format!("can't write {}", path.display()))?;
        Ok(path)
    }

    /// A playbook of the project over one of its inventories.
    pub fn play(&self, playbook: &str, label: &str, inventory: &str) -> Play<'a> {
        let log = self.path(&format!("{label}.log"));
        let play = Play::new(self.scene.project, format!("playbooks/{playbook}"), log);
        let play = play.inventory(self.path(inventory));
        self.environment().into_iter().fold(play, |play, (name, value)| play.env(name, &value))
    }

    /// The same, which must succeed.
    pub fn succeed(&self, playbook: &str, label: &str, inventory: &str, args: &[&str]) -> Result<Run> {
        let run = self.play(playbook, label, inventory).args(args.iter().copied()).run()?;
        ensure!(run.is_success, "{label}: {playbook} failed:\n{}", shown(&run));
        Ok(run)
    }

    /// Every host of the inventory answers a new connection by the way that the inventory describes.
    pub fn reaches_all(&self, inventory: &str, args: &[&str]) -> Result<()> {
        let cmd = venv::program(self.scene.project, "ansible").args([
            "all",
            "-m",
            "ansible.builtin.raw",
            "-a",
            "true",
        ]);
        let cmd = self.environment().into_iter().fold(cmd, |cmd, (name, value)| cmd.env(name, value));
        let cmd = cmd.env("ANSIBLE_SSH_ARGS", "-o ControlMaster=no -o ControlPath=none");
        cmd.arg("-i").arg(self.path(inventory)).args(args).dir(self.scene.project.root()).read().map(drop)
    }

    fn environment(&self) -> [(&'static str, String); 2] {
        // All connections are kept where the lab looks for those of the first node: a node that is recreated ends them.
        let sockets = self.scene.project.lab().join("cp").join(self.nodes[0].name());
        [
            ("ANSIBLE_SSH_COMMON_ARGS", format!("-F {}", self.path("ssh_config").display())),
            ("ANSIBLE_SSH_CONTROL_PATH_DIR", sockets.display().to_string()),
        ]
    }
}

/// What a person's ~/.ssh/config says; key and known hosts are in `files`.
pub fn ssh_config(nodes: &[Node], files: &Path) -> String {
    let mut text = String::new();
    for node in nodes {
        let (name, address) = (node.name(), node.address(LINKS[0]));
        let upper = name.to_uppercase();
        // The alias makes a key known on every port.
        let _ = write!(
            text,
            "Host {name} {name}.{DOMAIN} {upper} {address}\n  HostName {address}\n  HostKeyAlias {name}\n  ProxyCommand none\n"
        );
    }
    let files = files.display();
    let _ = write!(
        text,
        "Host *\n  User root\n  IdentityFile {files}/id_ed25519\n  UserKnownHostsFile {files}/known_hosts\n  \
         GlobalKnownHostsFile /dev/null\n  IdentitiesOnly yes\n  StrictHostKeyChecking yes\n  ConnectTimeout 5\n  \
         ProxyCommand sh -c 'echo \"ssh: Could not resolve hostname %h: Name or service not known\" >&2; exit 255'\n"
    );
    text
}

/// What a user sees of a play that failed without scrolling: the last lines before the recapitulation of the hosts.
pub fn shown(run: &Run) -> String {
    let text = run.output.split("\nPLAY RECAP").next().unwrap_or_default().trim_end();
    let mut rows = 0;
    let fits = |line: &&str| {
        rows += line.chars().count().div_ceil(WIDTH).max(1);
        rows <= SCREEN
    };
    let mut lines: Vec<&str> = text.lines().rev().take_while(fits).collect();
    lines.reverse();
    lines.join("\n")
}

/// A file of the project or of the lab onto a node, below a folder there.
pub fn copy(scene: &Scene<'_>, node: Node, from: &Path, what: &[&str], to: &str) -> Result<()> {
    let script = "set -e; from=$1 node=$2 to=$3; shift 3; docker exec \"$node\" mkdir -p \"$to\"; \
                  tar -C \"$from\" -c \"$@\" | docker exec -i \"$node\" tar -C \"$to\" --no-same-owner -x";
    let script = Cmd::new("sh").args(["-c", script, "copy"]).arg(from).arg(node.container()).arg(to);
    script.args(what).dir(scene.project.root()).read().map(drop)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn what_is_shown_fits_on_a_screen() {
        let shown = |output: String| shown(&Run::read(output, false, Duration::ZERO));
        assert_eq!(
            shown("TASK [x]\nfatal: [a]\n\nPLAY RECAP ***\na : ok=1\n".to_owned()),
            "TASK [x]\nfatal: [a]"
        );
        assert_eq!(shown("x\n".repeat(30)).lines().count(), SCREEN);
        assert_eq!(shown(format!("{}\nlast", "x".repeat(SCREEN * WIDTH))), "last");
    }

    #[test]
    fn a_name_that_is_no_node_has_no_way_out_of_the_lab() {
        let text = ssh_config(&Node::first(1), Path::new("/lab"));
        let (nodes, others) = text.split_once("Host *\n").unwrap();
        assert_eq!(
            nodes,
            "Host pve1 pve1.home.example PVE1 10.88.0.11\n  HostName 10.88.0.11\n  HostKeyAlias pve1\n  ProxyCommand none\n"
        );
        assert!(others.contains("  ProxyCommand sh -c 'echo \"ssh: Could not resolve hostname %h"));
    }
}
