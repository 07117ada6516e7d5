//! A diagnosed problem, and the one step that resolves it or leads to the next diagnosis.

use std::fmt;

use serde::Serialize;

/// A problem of the cluster or of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The stable ID, which is described in [`super::DIAGNOSES`].
    pub id: &'static str,
    /// The affected node, or empty for the cluster as a whole.
    pub node: String,
    /// What is wrong.
    pub finding: String,
    /// What to do about it, without the command.
    pub hint: String,
    /// How the remedy is applied.
    pub action: Action,
    /// The command for the next step. There is none if the step is physical, needs an edit or belongs to another
    /// problem.
    pub command: Option<Command>,
}

/// The action that applies a remedy.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// There is no automatic remedy, so the administrator must decide.
    #[serde(rename = "person")]
    Manual,
    /// Resume or roll back the operation recorded in the node's journal.
    #[serde(rename = "settle")]
    RecoverOperation,
    /// Copy the cluster's corosync.conf to the node and restart corosync.
    #[serde(rename = "adopt")]
    SyncConfig,
    /// Copy the corosync.conf that all members are running with to /etc/pve.
    ShareConfig,
    /// Reload corosync.conf on all nodes.
    Reload,
    /// Start services on the node.
    Start,
    /// Restart pmxcfs on the node, so that it resolves the node's address again.
    Restart,
    /// Restart corosync on the node, so that it uses the addresses in corosync.conf.
    RestartCorosync,
    /// Repair the node's certificate and keys, as `pve_cluster_trust` does.
    #[serde(rename = "mend")]
    Repair,
    /// Remove the node from the node list if it never came online, as `pve_cluster_member` does on a member.
    Withdraw,
}

/// A command that the administrator can paste.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A playbook with its options, to be run on the controller.
    Playbook(String),
    /// A shell command to be run as root on a node.
    Shell {
        /// The name of the node.
        node: String,
        /// The command line.
        line: String,
    },
}

impl Problem {
    /// Makes a playbook the next step.
    pub(super) fn run_playbook(&mut self, playbook: impl Into<String>) {
        self.command = Some(Command::Playbook(playbook.into()));
    }

    /// Makes a shell command on `node` the next step.
    pub(super) fn run_on(&mut self, node: &str, line: impl Into<String>) {
        self.command = Some(Command::Shell { node: node.to_owned(), line: line.into() });
    }

    /// Returns the hint and the command as one text.
    pub fn remedy(&self) -> String {
        match &self.command {
            None => self.hint.clone(),
            Some(Command::Playbook(playbook)) => format!("{}: run {playbook}", self.hint),
            Some(Command::Shell { node, line }) => format!("{}: on {node}, run: {line}", self.hint),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = if self.node.is_empty() { "cluster" } else { &self.node };
        write!(f, "{node} [{}] {}", self.id, self.finding)
    }
}
