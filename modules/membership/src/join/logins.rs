//! Root's way in on a node that has become a member: sshd reads the cluster's keys before the node's own now, and takes the first
//! line of a key. Taken out of the cluster's are only refusals of cloud-init; other commands are somebody's decision, and reported.

use formats::root_keys::SHARED;
use operation::Run;

use crate::credential::authorized_keys;

/// Lets the keys in again that did before; does nothing where they do.
pub(super) fn let_in(run: &mut Run<'_>) -> anyhow::Result<()> {
    let shadows = authorized_keys::shadows(run.node)?.into_iter();
    let refused: Vec<String> = shadows.filter(|shadow| shadow.is_refusal).map(|shadow| shadow.key).collect();
    if refused.is_empty() {
        return Ok(());
    }
    run.step("let root's own keys in", |run| {
        authorized_keys::drop_refusals_in(run, &refused)?;
        let message = format!(
            "{SHARED} had cloud-init's refusal of root (\"Please login as the user …\") for a key that lets root in on this node: \
             the line was taken out"
        );
        run.warn(message.clone());
        Ok(((), message))
    })
}

/// Reports keys that let root in before and only run a command now.
pub(super) fn report_commands(run: &mut Run<'_>) -> anyhow::Result<()> {
    for shadow in authorized_keys::shadows(run.node)? {
        run.warn(format!(
            "a key that let root in on this node now only runs the command of {SHARED} line {}: remove that line, or log in \
             with another key",
            shadow.line
        ));
    }
    Ok(())
}
