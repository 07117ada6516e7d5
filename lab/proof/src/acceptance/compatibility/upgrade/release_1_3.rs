//! Tests the current collection against what 1.3.0 introduced: the play of four tasks, and its encrypted tokens.

use anyhow::{Result, ensure};

use super::user_home::Home;
use crate::acceptance::context::{ScenarioContext, ensure_eq};

/// The commit of release 1.3.0.
pub const COMMIT: &str = crate::earlier_release::RELEASE_1_3;
const ALL_HOSTS: &str = "hosts-four.ini";

/// Lets 1.3.0 form a cluster and issue a token for a fourth node, which joins with the current collection.
pub fn four_tasks(ctx: &ScenarioContext<'_>) -> Result<()> {
    let home = Home::new(ctx, COMMIT)?;
    let nodes = ctx.fresh(4)?;
    home.succeed("old-form", "hosts.ini", "four-modules.yml", &[])?;
    home.succeed("old-issue", ALL_HOSTS, "issue-tokens.yml", &[])?;
    ensure!(home.text("join-tokens.json")?.contains("pve4"), "the fourth node got no token");

    home.upgrade()?;
    let joined = home.succeed("join", ALL_HOSTS, "join-later.yml", &["-e", "@join-tokens.json"])?;
    ensure_eq("changes by the join", &vec!["pve4: Join the new nodes".to_owned()], &joined.changed)?;
    let again = home.succeed("again", ALL_HOSTS, "four-modules.yml", &[])?;
    ensure_eq("changes by the play", &Vec::<String>::new(), &again.changed)?;
    let votes = ctx.sh(nodes[3], "corosync-quorumtool -s | awk '/^Total votes/ { print $3 }'")?;
    ensure_eq("votes", &"4", &votes.trim())?;
    ctx.lab.down(false)
}
