//! The scenarios. Each one recreates the state in which some transcripts were recorded, and replays them.

mod api;
mod ceph;
mod create;
mod filesystem;
mod high_availability;
mod join;
mod members;
mod removal;
mod standalone;
mod two_links;
mod vms;

use crate::session::Session;

/// A scenario's name and function.
pub type Scenario = (&'static str, fn(&mut Session<'_>));

/// All scenarios.
pub const ALL: &[Scenario] = &[
    ("ceph", ceph::cluster),
    ("vm-recovery", vms::recovery),
    ("without-quorum", members::without_quorum),
    ("join-refusals", join::refusals),
    ("removal", removal::removal),
    ("removal-online", removal::online_node),
    ("separation", removal::separation),
    ("same-name", removal::same_name),
    ("same-name-no-quorum", removal::same_name_without_quorum),
    ("three-nodes", members::three_nodes),
    ("power-loss", high_availability::power_loss),
    ("maintenance", high_availability::maintenance),
    ("disarming", high_availability::disarming),
    ("vm-commands", vms::commands),
    ("join", join::success),
    ("join-ssh", join::over_ssh),
    ("two-links", two_links::two_links),
    ("two-links-errors", two_links::errors),
    ("two-links-unlucky", two_links::failing_joins),
    ("api-join", api::join),
    ("api-create", api::create),
    ("admission", members::admission),
    ("ha-standalone", high_availability::standalone),
    ("standalone", standalone::commands),
    ("standalone-api", standalone::api),
    ("settings", standalone::settings),
    ("more", standalone::additional_commands),
    ("network", standalone::network),
    ("ceph-refusals", ceph::refusals),
    ("create-refusals", create::refusals),
    ("create-unusable", create::unusable_links),
    ("create", create::success),
    ("filesystem", filesystem::filesystem),
];
