//! A typical user's controller: the node names are defined only in its SSH configuration, and it runs playbooks with
//! the user's own inventory. Names other than those of the lab's nodes do not resolve, so a playbook cannot connect to
//! anything outside the lab.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::ScenarioContext;
use crate::acceptance::play::{Play, Run};
use crate::lab::{LINKS, Node};
use xtask::command::Cmd;
use xtask::venv;

/// The domain of the nodes in the inventories of these scenarios.
pub const DOMAIN: &str = "home.example";

/// The height of a typical terminal in lines, and its width in characters.
const SCREEN_HEIGHT: usize = 25;
const SCREEN_WIDTH: usize = 120;

/// A controller that runs playbooks with its own inventory and SSH configuration.
pub struct Controller<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    nodes: Vec<Node>,
    /// The directory that contains its inventory and SSH configuration.
    dir: PathBuf,
}

impl<'s, 'a> Controller<'s, 'a> {
    /// Creates a controller for the given nodes, with its own subdirectory in the scenario's directory.
    pub fn new(ctx: &'s ScenarioContext<'a>, nodes: &[Node], name: &str) -> Result<Controller<'s, 'a>> {
        let controller = Controller { ctx, nodes: nodes.to_vec(), dir: ctx.dir().join(name) };
        controller.write("ssh_config", &ssh_config(nodes, &ctx.project.lab()))?;
        Ok(controller)
    }

    /// Returns the path of a file in the controller's directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Writes a file in the controller's directory.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.path(name);
        let dir = path.parent().context("the path has no parent directory")?;
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }

    /// Prepares a run of one of the project's playbooks with one of the controller's inventories.
    pub fn play(&self, playbook: &str, label: &str, inventory: &str) -> Play<'a> {
        let log = self.path(&format!("{label}.log"));
        let play = Play::new(self.ctx.project, format!("playbooks/{playbook}"), log);
        let play = play.inventory(self.path(inventory));
        self.environment().into_iter().fold(play, |play, (name, value)| play.env(name, &value))
    }

    /// Runs a playbook, which must succeed.
    pub fn succeed(&self, playbook: &str, label: &str, inventory: &str, args: &[&str]) -> Result<Run> {
        let run = self.play(playbook, label, inventory).args(args.iter().copied()).run()?;
        ensure!(run.is_success, "{label}: {playbook} failed:\n{}", output_tail(&run));
        Ok(run)
    }

    /// Verifies that every host accepts a new connection with the settings in the inventory.
    pub fn assert_all_reachable(&self, inventory: &str, args: &[&str]) -> Result<()> {
        let cmd = venv::program(self.ctx.project, "ansible").args([
            "all",
            "-m",
            "ansible.builtin.raw",
            "-a",
            "true",
        ]);
        let cmd = self.environment().into_iter().fold(cmd, |cmd, (name, value)| cmd.env(name, value));
        let cmd = cmd.env("ANSIBLE_SSH_ARGS", "-o ControlMaster=no -o ControlPath=none");
        cmd.arg("-i").arg(self.path(inventory)).args(args).dir(self.ctx.project.root()).read().map(drop)
    }

    fn environment(&self) -> [(&'static str, String); 2] {
        // Keep all control sockets in the lab's directory for the first node, so that they are closed when that node is
        // recreated.
        let sockets = self.ctx.project.lab().join("cp").join(self.nodes[0].name());
        [
            ("ANSIBLE_SSH_COMMON_ARGS", format!("-F {}", self.path("ssh_config").display())),
            ("ANSIBLE_SSH_CONTROL_PATH_DIR", sockets.display().to_string()),
        ]
    }
}

/// Returns the equivalent of a user's ~/.ssh/config. The key and the known hosts are in `key_dir`.
pub fn ssh_config(nodes: &[Node], key_dir: &Path) -> String {
    let mut text = String::new();
    for node in nodes {
        let (name, address) = (node.name(), node.address(LINKS[0]));
        let upper_case_name = name.to_uppercase();
        // With the alias, the same host key is accepted on every port.
        let _ = write!(
            text,
            "Host {name} {name}.{DOMAIN} {upper_case_name} {address}\n  HostName {address}\n  HostKeyAlias {name}\n  ProxyCommand none\n"
        );
    }
    let key_dir = key_dir.display();
    let _ = write!(
        text,
        "Host *\n  User root\n  IdentityFile {key_dir}/id_ed25519\n  UserKnownHostsFile {key_dir}/known_hosts\n  \
         GlobalKnownHostsFile /dev/null\n  IdentitiesOnly yes\n  StrictHostKeyChecking yes\n  ConnectTimeout 5\n  \
         ProxyCommand sh -c 'echo \"ssh: Could not resolve hostname %h: Name or service not known\" >&2; exit 255'\n"
    );
    text
}

/// Returns what a user sees of a run without scrolling: the last lines before the play recap.
pub fn output_tail(run: &Run) -> String {
    let text = run.output.split("\nPLAY RECAP").next().unwrap_or_default().trim_end();
    let mut rows = 0;
    let fits = |line: &&str| {
        rows += line.chars().count().div_ceil(SCREEN_WIDTH).max(1);
        rows <= SCREEN_HEIGHT
    };
    let mut lines: Vec<&str> = text.lines().rev().take_while(fits).collect();
    lines.reverse();
    lines.join("\n")
}

/// Copies files of the project or the lab into a directory on a node.
pub fn copy(
    ctx: &ScenarioContext<'_>,
    node: Node,
    source_dir: &Path,
    paths: &[&str],
    target_dir: &str,
) -> Result<()> {
    let script = "set -e; from=$1 node=$2 to=$3; shift 3; docker exec \"$node\" mkdir -p \"$to\"; \
                  tar -C \"$from\" -c \"$@\" | docker exec -i \"$node\" tar -C \"$to\" --no-same-owner -x";
    let cmd =
        Cmd::new("sh").args(["-c", script, "copy"]).arg(source_dir).arg(node.container()).arg(target_dir);
    cmd.args(paths).dir(ctx.project.root()).read().map(drop)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn output_tail_is_limited_to_the_terminal_size() {
        let screen = |output: String| output_tail(&Run::parse(output, false, Duration::ZERO));
        assert_eq!(
            screen("TASK [x]\nfatal: [a]\n\nPLAY RECAP ***\na : ok=1\n".to_owned()),
            "TASK [x]\nfatal: [a]"
        );
        assert_eq!(screen("x\n".repeat(30)).lines().count(), SCREEN_HEIGHT);
        assert_eq!(screen(format!("{}\nlast", "x".repeat(SCREEN_HEIGHT * SCREEN_WIDTH))), "last");
    }

    #[test]
    fn names_outside_the_lab_do_not_resolve() {
        let text = ssh_config(&Node::first(1), Path::new("/lab"));
        let (nodes, fallback) = text.split_once("Host *\n").unwrap();
        assert_eq!(
            nodes,
            "Host pve1 pve1.home.example PVE1 10.88.0.11\n  HostName 10.88.0.11\n  HostKeyAlias pve1\n  ProxyCommand none\n"
        );
        assert!(fallback.contains("  ProxyCommand sh -c 'echo \"ssh: Could not resolve hostname %h"));
    }
}
