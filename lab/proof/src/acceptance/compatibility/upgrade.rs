//! Tests compatibility with earlier releases. Each simulated user has a cluster formed by an earlier release, replaces
//! that release with the current collection, and keeps using their existing files, which are stored in
//! `lab/proof/users`. This file defines the releases and the order of the steps.

mod b4dcb61;
mod c968fe2;
mod existing_setup;
mod interrupted;
mod production;
mod release_1_1;
mod release_1_2;
mod release_1_3;
mod user_home;

use anyhow::{Result, bail};

use crate::acceptance::Scenario;
use crate::acceptance::context::ScenarioContext;
use crate::lab::Node;
use user_home::Home;

/// The scenarios for upgrading from earlier releases.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "upgrade",
        description: "files written by users of c968fe2 still work on a cluster formed by that release",
        run: |ctx| run_use_cases(ctx, "c968fe2", c968fe2::USE_CASES),
    },
    Scenario {
        name: "upgrade-b4dcb61",
        description: "files written by users of b4dcb61 still work on a cluster formed by that release",
        run: |ctx| run_use_cases(ctx, "b4dcb61", b4dcb61::USE_CASES),
    },
    Scenario {
        name: "upgrade-1-0",
        description: "the cluster, settings, tokens, journals and plays of a user of 1.0.0 keep working",
        run: |ctx| production::run(ctx, "34efaf8b"),
    },
    Scenario {
        name: "upgrade-1-1",
        description: "the cluster, settings, tokens, journals and plays of a user of 1.1.0 keep working",
        run: |ctx| production::run(ctx, release_1_1::COMMIT),
    },
    Scenario {
        name: "upgrade-1-1-unfinished",
        description: "a link change, a join with guests, a shutdown and a restore that 1.1.0 began are finished",
        run: release_1_1::unfinished,
    },
    Scenario {
        name: "upgrade-1-2",
        description: "the cluster, settings, tokens, journals and plays of a user of 1.2.0 keep working",
        run: |ctx| production::run(ctx, release_1_2::COMMIT),
    },
    Scenario {
        name: "upgrade-1-2-unfinished",
        description: "a name change and an address change that 1.2.0 began are finished",
        run: release_1_2::unfinished,
    },
    Scenario {
        name: "upgrade-1-3",
        description: "the cluster, settings, tokens, journals and plays of a user of 1.3.0 keep working",
        run: |ctx| production::run(ctx, release_1_3::COMMIT),
    },
    Scenario {
        name: "upgrade-1-3-play",
        description: "the play of four tasks for 1.3.0 keeps working, and an encrypted token of that release admits its node",
        run: release_1_3::four_tasks,
    },
    Scenario {
        name: "upgrade-cut-off",
        description: "interrupted joins, admissions and removals started by b4dcb61 are resumed",
        run: |ctx| interrupted::run_all(ctx, "b4dcb61"),
    },
    Scenario {
        name: "upgrade-qdevice",
        description: "a quorum device set up by an earlier release keeps voting, and its removal leaves nothing behind",
        run: |ctx| RELEASES.iter().try_for_each(|release| existing_setup::device(ctx, release)),
    },
    Scenario {
        name: "upgrade-admin",
        description: "a node joins through the dedicated user that an earlier release created, and the user can be removed",
        run: |ctx| RELEASES.iter().try_for_each(|release| existing_setup::dedicated_user(ctx, release)),
    },
];

const RELEASES: [&str; 2] = ["c968fe2", "b4dcb61"];

/// A use case of someone who wrote inventories or playbooks for an earlier release.
struct UseCase {
    name: &'static str,
    /// The behaviour that the user relies on.
    description: &'static str,
    run: fn(&Home<'_, '_>, &[Node]) -> Result<()>,
}

/// Forms a two-node cluster with the release, upgrades the collection, and runs every use case, even if an earlier one
/// fails. Two more nodes are initially standalone.
fn run_use_cases(ctx: &ScenarioContext<'_>, release: &str, use_cases: &[UseCase]) -> Result<()> {
    let home = Home::new(ctx, release)?;
    let nodes = ctx.fresh(4)?;
    home.succeed("form", "hosts.ini", "sddc.pve.site", &[])?;
    ctx.await_healthy(&nodes[..2])?;
    home.upgrade()?;
    let mut failed = Vec::new();
    for use_case in use_cases {
        let start = std::time::Instant::now();
        let outcome = (use_case.run)(&home, &nodes);
        let elapsed = start.elapsed().as_secs_f64();
        match outcome {
            Ok(()) => println!("  {:20} ok     {elapsed:5.1} s  {}", use_case.name, use_case.description),
            Err(error) => {
                println!(
                    "  {:20} BROKEN {elapsed:5.1} s  {}: {error:#}",
                    use_case.name, use_case.description
                );
                failed.push(use_case.name);
            }
        }
    }
    // After a failed case the set of members is unpredictable, so skip the final health check.
    if !failed.is_empty() {
        bail!("broken for users of {release}: {}", failed.join(", "));
    }
    ctx.await_healthy(&nodes[..3])
}
