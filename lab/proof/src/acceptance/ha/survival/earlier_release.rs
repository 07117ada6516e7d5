//! Sets the pair up with 1.3.0, as the ZFS guide of that release says, and hands it over to the current collection.

use anyhow::Result;

use super::{CREATE_REAL_GUESTS, FIRST, SECOND, Story};
use crate::acceptance::context::ensure_eq;
use crate::acceptance::play::Play;
use crate::earlier_release::RELEASE_1_3;

/// Prints what protects the guests: the storage, the jobs, the HA configuration and the identity of each replica.
const SNAPSHOT: &str =
    "cd /etc/pve && cat storage.cfg replication.cfg ha/*.cfg && zfs list -Ho name,creation";

impl Story<'_> {
    pub(super) fn set_up_with_earlier_release(&mut self) -> Result<()> {
        let ctx = self.cluster.ctx;
        self.members = vec![FIRST, SECOND];
        for playbook in ["site", "qdevice", "zfs", "ha"] {
            if playbook == "ha" {
                self.cluster.sh(FIRST, CREATE_REAL_GUESTS)?;
            }
            Play::of_release(ctx, RELEASE_1_3, playbook)?.inventory(self.inventory()?).succeed()?;
        }
        self.await_guests()?;
        let before = self.cluster.sh(SECOND, SNAPSHOT)?;
        for playbook in ["zfs", "ha"] {
            let run = self.play(playbook, playbook, &[])?.succeed()?;
            ensure_eq(&format!("changes by {playbook}"), &Vec::new(), &run.changed)?;
        }
        self.deploy("deploy", &[])?.succeed()?;
        self.play("check", "check", &[])?.succeed()?;
        ensure_eq("the storage, the jobs, HA and the replicas", &before, &self.cluster.sh(SECOND, SNAPSHOT)?)
    }
}
