//! Operations on a single lab node: running programs with or without SSH, and writing and copying files.

use std::path::PathBuf;
use std::process::{Command, ExitStatus, Output, Stdio};

use anyhow::{Context, Result, bail};

use super::Lab;
use crate::engine::{self, client};
use crate::layout::{LINKS, Node};
use crate::snapshot;

impl Lab<'_> {
    /// Runs a program on a node without SSH. The caller must check the exit status.
    pub fn exec(&self, node: Node, argv: &[&str]) -> Result<Output> {
        self.exec_within(node, argv, 600)
    }

    /// Like [`Lab::exec`], with a custom timeout. The exit status is 124 if the program ran for longer than `seconds`.
    pub fn exec_within(&self, node: Node, argv: &[&str], seconds: u64) -> Result<Output> {
        engine::exec(&node.container(), argv, seconds)
    }

    /// Copies a program from the lab host to a node.
    pub fn install(&self, node: Node, program: &std::path::Path, destination: &str) -> Result<()> {
        self.copy_in(node, program.to_owned(), destination)
    }

    /// Returns an `ssh` command that connects to a node as root with the lab's key. Append the remote command as the
    /// next argument.
    pub fn ssh(&self, node: Node) -> Command {
        let mut command = Command::new("ssh");
        // The first occurrence of an option wins, so this detects a dead node sooner than the lab's general options do.
        command.args(["-oServerAliveInterval=4", "-oBatchMode=yes", "-oLogLevel=ERROR"]);
        // Reusing an open connection, which the user's SSH configuration may enable, would not verify the login.
        command.args(["-oControlMaster=no", "-oControlPath=none"]);
        command.args(self.access.ssh_options()).arg(format!("root@{}", node.address(LINKS[0])));
        command
    }

    /// Runs a program on a node and returns its standard output. Fails on a non-zero exit status.
    pub fn exec_checked(&self, node: Node, argv: &[&str]) -> Result<String> {
        let output = self.exec(node, argv)?;
        if !output.status.success() {
            let combined = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
            let combined = String::from_utf8_lossy(&combined);
            bail!("{} on {node}: {}: {}", argv.join(" "), output.status, combined.trim());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Writes a file on a node, as root and with the default mode.
    pub fn write(&self, node: Node, path: &str, text: &str) -> Result<()> {
        self.exec_checked(node, &["sh", "-c", "printf '%s\\n' \"$2\" >\"$1\"", "write", path, text]).map(drop)
    }

    /// Returns the public key that the nodes accept.
    pub fn public_key(&self) -> Result<String> {
        self.access.public_key()
    }

    /// Returns a listing of a node's files with mode, owner and content hash, for later comparison.
    pub fn snapshot(&self, node: Node) -> Result<String> {
        snapshot::take(node)
    }

    /// Runs a program on a node, attached to the caller's terminal.
    pub fn attach(&self, node: Node, argv: &[&str]) -> Result<ExitStatus> {
        use std::io::IsTerminal;
        let client_argv = engine::client_argv();
        let mut command = Command::new(client_argv[0]);
        command.args(&client_argv[1..]).args(["exec", "--interactive"]);
        if std::io::stdin().is_terminal() {
            command.arg("--tty");
        }
        command
            .arg(node.container())
            .args(argv)
            .stdin(Stdio::inherit())
            .status()
            .context("can't start the container engine's client")
    }

    /// Logs in to a node or runs a command over SSH, attached to the caller's terminal.
    pub fn log_in(&self, node: Node, argv: &[&str]) -> Result<ExitStatus> {
        let mut command = std::process::Command::new("ssh");
        command.args(self.access.ssh_options()).arg(format!("root@{}", node.address(LINKS[0]))).args(argv);
        command.status().context("can't start ssh")
    }

    pub(crate) fn copy_in(&self, node: Node, file: PathBuf, destination: &str) -> Result<()> {
        client(["cp"]).arg(file).arg(format!("{}:{destination}", node.container())).read().map(drop)
    }
}
