//! The record of this node's upgrade progress. It outlives the operation, which is followed by a reboot and the return
//! of the guests.

use std::collections::BTreeMap;

use anyhow::Context;
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};

/// The stage that a node's upgrade has reached.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The package sources have been switched but no package has changed, so the upgrade can be rolled back.
    #[default]
    Fetching,
    /// dpkg has started, so the upgrade can no longer be rolled back.
    Installing,
    /// All packages are installed, but the old system is still running.
    Installed,
    /// The new system is running, but the node has not yet returned to service.
    Rebooted,
}

/// The state of an upgrade in progress.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Record {
    /// Version of the file format.
    pub(super) version: u32,
    /// The target major release.
    pub(super) to: u32,
    pub(super) stage: Stage,
    /// IDs of the findings that the administrator has accepted.
    pub(super) accepted: Vec<String>,
    /// The original content of every package source file, by path.
    pub(super) sources: BTreeMap<String, String>,
}

fn path() -> String {
    format!("{STATE_DIR}/upgrade.json")
}

/// Returns the path of a marker file that disappears when the node reboots.
fn reboot_marker() -> String {
    format!("{RUNTIME_DIR}/upgraded")
}

impl Record {
    pub(super) fn load(node: &Node) -> anyhow::Result<Option<Self>> {
        let parse =
            |text: String| serde_json::from_str(&text).with_context(|| format!("{:?} is corrupt", path()));
        node.read(&path())?.map(parse).transpose()
    }

    pub(super) fn save(&mut self, node: &Node, stage: Stage) -> anyhow::Result<()> {
        if stage == Stage::Installed {
            node.create_private_dir(RUNTIME_DIR)?;
            node.write(&reboot_marker(), b"", FileMode::Private)?;
        }
        (self.version, self.stage) = (1, stage);
        node.create_private_dir(STATE_DIR)?;
        node.write(&path(), &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }

    pub(super) fn remove(node: &Node) -> anyhow::Result<bool> {
        node.remove(&path())
    }
}

/// Returns the stage of this node's upgrade, or `None` if no upgrade is in progress.
pub fn stage(node: &Node) -> anyhow::Result<Option<Stage>> {
    Ok(Record::load(node)?.map(|record| match record.stage {
        Stage::Installed if !node.exists(&reboot_marker()) => Stage::Rebooted,
        stage => stage,
    }))
}
