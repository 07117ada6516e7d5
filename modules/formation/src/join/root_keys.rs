//! Preserves root's SSH access on a node that has become a member.
//!
//! After the join, sshd reads the cluster's authorised keys before the node's own and uses the first line that matches
//! a key. Only the lines with which cloud-init blocks root logins are removed from the cluster's file. Other forced
//! commands were configured deliberately, so they are only reported.

use formats::root_keys::SHARED;
use operation::Run;

use crate::credential::authorized_keys;

/// Removes the cloud-init lines that block keys which worked before the join. Does nothing if there are none.
pub(super) fn unblock(run: &mut Run<'_>) -> anyhow::Result<()> {
    let shadows = authorized_keys::shadowing_lines(run.node)?.into_iter();
    let blocked: Vec<String> =
        shadows.filter(|shadow| shadow.is_cloud_init_block).map(|shadow| shadow.key).collect();
    if blocked.is_empty() {
        return Ok(());
    }
    run.step("let root's own keys in", |run| {
        authorized_keys::remove_cloud_init_blocks_in(run, &blocked)?;
        let message = format!(
            "{SHARED} had a cloud-init line (\"Please login as the user …\") that blocked a key authorised for \
             root on this node: the line was removed"
        );
        run.warn(message.clone());
        Ok(((), message))
    })
}

/// Warns about keys that allowed root to log in before the join and are restricted to a forced command after it.
pub(super) fn report_forced_commands(run: &mut Run<'_>) -> anyhow::Result<()> {
    for shadow in authorized_keys::shadowing_lines(run.node)? {
        run.warn(format!(
            "a key authorised for root on this node is now restricted to the forced command in {SHARED} line {}: \
             remove that line, or log in with another key",
            shadow.line
        ));
    }
    Ok(())
}
