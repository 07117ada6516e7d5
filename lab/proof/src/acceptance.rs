//! `cargo xtask acceptance [SCENARIO…]`: verifies the collection's documented behaviour in the lab, one scenario at
//! a time, using tools other than our own modules. This file lists the scenarios and runs them.

mod admin_playbooks;
mod advice;
mod api_address;
mod arm_controller;
mod audit_log;
mod batches;
mod bonds;
mod broken_states;
mod ceph;
mod ceph_filesystem;
mod ceph_killed;
mod ceph_removal;
mod ceph_upgrade;
mod ceph_volumes;
mod cluster_formation;
mod concurrent_controllers;
mod concurrent_joins;
mod concurrent_runs;
mod container;
mod context;
mod controller_loss;
mod controllers;
mod credentials;
mod cross_check;
mod debian;
mod delivery;
mod deploy;
mod disaster_recovery;
mod documented;
mod examples;
mod failover;
mod firewall;
mod guests;
mod ha;
mod ha_disarm;
mod health;
mod initial_setup;
mod interfaces;
mod inventories;
mod ipv6;
mod join_access;
mod leave;
mod link_networks;
mod link_probe;
mod links;
mod major_upgrade;
mod man_in_the_middle;
mod monitoring;
mod packages;
mod passwords;
mod plain_plays;
pub mod play;
mod playbooks;
mod previews;
mod provision;
mod qdevice;
mod recommended_commands;
mod recover;
mod refusals;
mod report;
mod retire;
mod rollback;
mod runbooks;
mod secrets;
mod separate_clusters;
mod shapes;
mod simulated;
mod ssh;
mod stuck_states;
mod survival;
mod token_registry;
mod trust;
mod tutorial;
mod update;
mod upgrade;
mod used_cluster;
mod user_lab;
mod vm_boot;
mod votes;
mod with_guests;
mod zfs;
mod zfs_histories;

use std::time::Instant;

use anyhow::{Result, bail};

use context::ScenarioContext;
use xtask::cannot_run::CannotRun;
use xtask::duration::format_duration;
use xtask::project::Project;
use xtask::{stage, venv};

/// A documented behaviour and the function that verifies it.
pub struct Scenario {
    name: &'static str,
    description: &'static str,
    run: fn(&ScenarioContext<'_>) -> Result<()>,
}

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "delivery",
        description: "every way of delivering a module gives the same result, with and without pipelining",
        run: delivery::every_method,
    },
    Scenario {
        name: "delivery-cache",
        description: "every state of the cached binary gives the same result",
        run: delivery::every_cache_state,
    },
    Scenario {
        name: "fresh",
        description: "--check --diff shows the plan without changing anything, fresh nodes form one cluster, and a second run \
             changes nothing",
        run: cluster_formation::fresh,
    },
    Scenario {
        name: "firewall",
        description: "clients keep their access to a node after it is prepared and after a reboot, whichever firewall it uses",
        run: firewall::access_is_preserved,
    },
    Scenario {
        name: "firewall-undone",
        description: "a firewall change that blocks new connections to the node is rolled back",
        run: firewall::lockout_is_rolled_back,
    },
    Scenario {
        name: "fourth",
        description: "a node added to the inventory joins, and the existing members do not change",
        run: cluster_formation::add_fourth_node,
    },
    Scenario {
        name: "waves",
        description: "nine nodes join in batches and lose quorum only while the second node joins, and a failed batch is \
             rolled back",
        run: batches::nine_nodes,
    },
    Scenario {
        name: "first-wave",
        description: "the first node keeps quorum when all joining nodes fail, and they join in the next run",
        run: batches::first_batch_fails,
    },
    Scenario {
        name: "links-by-network",
        description: "each node selects its only address in a link's network",
        run: link_networks::links_by_network,
    },
    Scenario {
        name: "health",
        description: "check.yml reports a stopped node, a cut link, a frozen clock, a stopped service, and a login that \
             breaks migration",
        run: health::faults_are_reported,
    },
    Scenario {
        name: "report",
        description: "report.yml describes a cluster accurately when it is healthy, is unhealthy, contains hostile text or \
             has no quorum",
        run: report::every_cluster_state,
    },
    Scenario {
        name: "link-probe",
        description: "delay, jitter, packet loss, blocked traffic and a small MTU are reported before any change, and a \
             running corosync is left alone",
        run: link_probe::run_all,
    },
    Scenario {
        name: "never-two",
        description: "neither --limit nor a host that is down leads to a second cluster",
        run: cluster_formation::no_second_cluster,
    },
    Scenario {
        name: "refused",
        description: "invalid joins are refused, whether they are brokered or use the API",
        run: refusals::run_all,
    },
    Scenario {
        name: "keys-survive",
        description: "the joining node's own SSH keys work throughout the join, and only on that node",
        run: join_access::keys_survive,
    },
    Scenario {
        name: "join-killed",
        description: "a terminated join rolls back, and the next run succeeds after kill -9",
        run: join_access::join_is_killed,
    },
    Scenario {
        name: "ticket",
        description: "nodes join with tickets when root has a second factor and no password",
        run: credentials::ticket,
    },
    Scenario {
        name: "auto",
        description: "nodes join with temporary passwords, which are removed automatically",
        run: passwords::auto,
    },
    Scenario {
        name: "odd-passwords",
        description: "a password may contain any character, even when it is entered at a terminal",
        run: passwords::special_characters,
    },
    Scenario {
        name: "token",
        description: "nodes join with tokens, even without a controller, and nothing is left behind",
        run: credentials::token,
    },
    Scenario {
        name: "token-attacks",
        description: "a token allows a single join by one node within a limited time, and nothing else",
        run: credentials::token_attacks,
    },
    Scenario {
        name: "ssh",
        description: "pvecm add --use_ssh joins with pinned host keys, and its key allows nothing else",
        run: ssh::method,
    },
    Scenario {
        name: "ssh-user",
        description: "a user's sudo rule allows admitting nodes and nothing else",
        run: ssh::user,
    },
    Scenario {
        name: "token-registry",
        description: "a token's guarantees hold when a member is isolated, is down or has a skewed clock",
        run: token_registry::survives_faults,
    },
    Scenario {
        name: "man-in-the-middle",
        description: "a host that impersonates the member receives no secret, and expired tickets grant no access",
        run: man_in_the_middle::leaks_no_secret,
    },
    Scenario {
        name: "audit-trail",
        description: "the audit log survives logrotate, and a join is refused if it cannot be logged",
        run: audit_log::stays_verifiable,
    },
    Scenario {
        name: "operator",
        description: "token.yml and audit.yml work as documented, and explain their failures",
        run: admin_playbooks::playbooks,
    },
    Scenario {
        name: "terminated",
        description: "a terminated module reports its termination, and its operation continues",
        run: join_access::module_is_terminated,
    },
    Scenario {
        name: "reset",
        description: "the nodes of a dissolved cluster can form a cluster again",
        run: cluster_formation::reset,
    },
    Scenario {
        name: "remove",
        description: "a powered-off node is removed without leftovers, and every reason to refuse a removal is detected",
        run: leave::remove,
    },
    Scenario {
        name: "rejoin",
        description: "a node leaves and rejoins under the same name while the other members stay quorate",
        run: leave::rejoin,
    },
    Scenario {
        name: "qdevice",
        description: "a quorum device adds a vote to a two-node cluster, is reported when it stops voting, and is removed \
             without leftovers",
        run: qdevice::run_all,
    },
    Scenario {
        name: "qdevice-grows",
        description: "a cluster with a quorum device changes from two nodes to four, three and two again, each in one run",
        run: qdevice::grows,
    },
    Scenario {
        name: "links",
        description: "a cluster's inventory is exported, and links are removed, moved and added without a membership change",
        run: links::change,
    },
    Scenario {
        name: "links-undone",
        description: "a link that does not connect is refused, or is rolled back without the controller",
        run: links::rolled_back,
    },
    Scenario {
        name: "with-guests",
        description: "nodes join with their running guests once all conflicts are resolved",
        run: with_guests::join,
    },
    Scenario {
        name: "two-node",
        description: "a two_node cluster gains a quorum device or a third node without a split brain",
        run: votes::two_node,
    },
    Scenario {
        name: "member-absent",
        description: "a node joins while a member is offline, and site.yml or recover.yml brings that member back",
        run: votes::member_offline,
    },
    Scenario {
        name: "update",
        description: "three nodes are updated and rebooted without losing quorum or a guest; a node that stays offline stops \
             the update, which then resumes",
        run: update::rolling,
    },
    Scenario {
        name: "update-options",
        description: "update.yml migrates guests only for a reboot if asked to, and reboots a node that is up to date",
        run: update::options,
    },
    Scenario {
        name: "maintenance",
        description: "a guest that cannot migrate keeps its node in service; a guest that may be shut down is restarted with \
             the node",
        run: update::maintenance,
    },
    Scenario {
        name: "guests",
        description: "snippets, replicas and storages are checked on each node, the run waits for a backup in progress, and a \
             copied disk is moved back",
        run: guests::run_all,
    },
    Scenario {
        name: "recover",
        description: "each stuck state is diagnosed, the safe repairs are applied, and nothing else is changed",
        run: recover::run_all,
    },
    Scenario {
        name: "separate-clusters",
        description: "recover, check and site agree on which of two clusters with one name to keep, and their advice works",
        run: separate_clusters::run,
    },
    Scenario {
        name: "trust",
        description: "wrong host keys, bad certificates and root's keys are repaired, and other keys are left alone",
        run: trust::run_all,
    },
    Scenario {
        name: "full-disk",
        description: "a join that runs out of disk space is rolled back, and the node joins in the next run",
        run: join_access::disk_is_full,
    },
    Scenario {
        name: "secrets",
        description: "brokered joins and password joins leave no secret in output, journal, processes or files",
        run: secrets::never_leak,
    },
    Scenario {
        name: "plain-plays",
        description: "plays without the roles join a node with its guest, add a link, back up, restore, shut down and start",
        run: plain_plays::run_all,
    },
    Scenario {
        name: "packages",
        description: "wheel, tarball, git URL and checkout each work with the README's commands, replace an \
             installation of b4dcb61, and uninstall cleanly",
        run: packages::every_method,
    },
    Scenario {
        name: "runner",
        description: "site.yml runs under ansible-runner: transmit, worker, process",
        run: controllers::runner,
    },
    Scenario {
        name: "newer-cores",
        description: "the collection works with newer ansible-core versions and with Debian 13 as the controller",
        run: controllers::newer_cores,
    },
    Scenario {
        name: "arm-controller",
        description: "the wheel and the tarball each form a cluster from Debian 13 on arm64, under qemu-user",
        run: arm_controller::run,
    },
];

/// All scenario lists: the one above, and those that submodules define themselves.
const LISTS: &[&[Scenario]] = &[
    playbooks::SCENARIOS,
    SCENARIOS,
    examples::SCENARIOS,
    recommended_commands::SCENARIOS,
    documented::SCENARIOS,
    runbooks::SCENARIOS,
    tutorial::SCENARIOS,
    cross_check::SCENARIOS,
    concurrent_controllers::SCENARIOS,
    concurrent_joins::SCENARIOS,
    shapes::SCENARIOS,
    broken_states::SCENARIOS,
    advice::SCENARIOS,
    inventories::SCENARIOS,
    simulated::SCENARIOS,
    upgrade::SCENARIOS,
    ceph::SCENARIOS,
    ceph_killed::SCENARIOS,
    ceph_removal::SCENARIOS,
    ceph_filesystem::SCENARIOS,
    ceph_volumes::SCENARIOS,
    zfs::SCENARIOS,
    failover::SCENARIOS,
    retire::SCENARIOS,
    ceph_upgrade::SCENARIOS,
    major_upgrade::SCENARIOS,
    ha::SCENARIOS,
    ha_disarm::SCENARIOS,
    monitoring::SCENARIOS,
    provision::SCENARIOS,
    debian::SCENARIOS,
    interfaces::SCENARIOS,
    bonds::SCENARIOS,
    vm_boot::SCENARIOS,
    initial_setup::SCENARIOS,
    previews::SCENARIOS,
    used_cluster::SCENARIOS,
    survival::SCENARIOS,
    api_address::SCENARIOS,
    deploy::SCENARIOS,
    user_lab::SCENARIOS,
    disaster_recovery::SCENARIOS,
];

fn scenarios() -> impl Iterator<Item = &'static Scenario> {
    LISTS.iter().copied().flatten()
}

/// Runs the scenarios given in `args`, or all scenarios if there are none.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let selected = select(args)?;
    stage::for_tests(project)?;
    // The test command has already installed the packages that the scenario needs.
    if !xtask::build::was_just_built(project) {
        venv::ensure(project)?;
    }
    let logs = project.target().join("acceptance");
    let run_scenario = |scenario: &Scenario| {
        let ctx = ScenarioContext::open(project, scenario.name)?;
        let outcome = (scenario.run)(&ctx);
        // The benchmarks and the demo expect the delays to be on. Enabling them fails if a node is powered off, which
        // must not fail the scenario.
        if ctx.lab.set_delays(true).is_err() {
            eprintln!(
                "the emulator's delays may still be off: run `cargo xtask lab delays on` before a benchmark"
            );
        }
        outcome
    };
    if let [scenario] = selected[..] {
        return match run_scenario(scenario) {
            Err(error) if !error.is::<CannotRun>() => {
                Err(error.context(format!("see {}", logs.join(scenario.name).display())))
            }
            outcome => outcome.inspect(|()| println!("{}", scenario.description)),
        };
    }
    let mut failed = Vec::new();
    for scenario in selected {
        let start = Instant::now();
        let (status, reason) = match run_scenario(scenario) {
            Ok(()) => ("ok", String::new()),
            Err(error) if error.is::<CannotRun>() => ("not run", format!("\n{error:#}")),
            Err(error) => {
                failed.push(scenario.name);
                ("FAILED", format!("\n{error:#}"))
            }
        };
        println!(
            "{:24} {status:7} {:>8}  {}{reason}",
            scenario.name,
            format_duration(start.elapsed()),
            scenario.description
        );
    }
    if !failed.is_empty() {
        bail!("failed: {}; logs in {}", failed.join(", "), logs.display());
    }
    Ok(())
}

fn select(args: &[String]) -> Result<Vec<&'static Scenario>> {
    if args.is_empty() {
        return Ok(scenarios().collect());
    }
    let find = |name: &String| match scenarios().find(|scenario| scenario.name == name) {
        Some(scenario) => Ok(scenario),
        None => {
            let names: Vec<&str> = scenarios().map(|scenario| scenario.name).collect();
            bail!("unknown scenario {name:?}: choose one of {}", names.join(", "))
        }
    };
    args.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_is_a_long_test_unless_ci_runs_it() {
        let long_tests = xtask::long_tests::read(&Project::locate().unwrap()).unwrap();
        let missing = scenarios()
            .map(|scenario| scenario.name)
            .filter(|name| long_tests.iter().all(|test| test.name != *name));
        assert_eq!(
            missing.collect::<Vec<_>>(),
            playbooks::SCENARIOS.iter().map(|scenario| scenario.name).collect::<Vec<_>>()
        );
    }
}
