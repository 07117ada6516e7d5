//! `cargo xtask acceptance [SCENARIO…]`: what users are promised, proven on the lab one scenario at a time with
//! other tools than our own modules. This file owns the list and its running.

mod access;
mod announced;
mod api_address;
mod boots;
mod broken;
mod ceph;
mod ceph_filesystem;
mod ceph_killed;
mod ceph_leave;
mod ceph_next;
mod ceph_volumes;
mod commands;
mod concurrent;
mod container;
mod controllers;
mod credentials;
mod day_after;
mod debian;
mod delivery;
mod deploy;
mod documented;
mod examples;
mod firewall;
mod form;
mod guests;
mod ha;
mod ha_disarm;
mod health;
mod interfaces;
mod inventories;
mod ipv6;
mod killed;
mod leave;
mod link_probe;
mod links;
mod machines;
mod major;
mod middle;
mod monitoring;
mod networks;
mod operator;
mod own_role;
mod packages;
mod passwords;
pub mod play;
mod playbooks;
mod power;
mod provision;
mod qdevice;
mod recover;
mod refusals;
mod registry;
mod report;
mod rivals;
mod scene;
mod secrets;
mod simulated;
mod ssh;
mod stuck;
mod together;
mod trail;
mod trust;
mod tutorial;
mod undone;
mod update;
mod upgrade;
mod votes;
mod waves;
mod with_guests;
mod worst_day;

use std::time::Instant;

use anyhow::{Result, bail};

use scene::Scene;
use xtask::duration::format_duration;
use xtask::project::Project;
use xtask::cannot_run::CannotRun;
use xtask::{stage, venv};

/// A promise and its proof.
pub struct Scenario {
    name: &'static str,
    what: &'static str,
    run: fn(&Scene<'_>) -> Result<()>,
}

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "delivery",
        what: "the same result by every way a module can come, with and without pipelining",
        run: delivery::every_method,
    },
    Scenario {
        name: "delivery-cache",
        what: "the same result from every state of the kept binary",
        run: delivery::every_cache_state,
    },
    Scenario {
        name: "fresh",
        what: "--check --diff shows the plan and touches nothing, fresh nodes become one cluster, the second run changes nothing",
        run: form::fresh,
    },
    Scenario {
        name: "firewall",
        what: "who reached a node before it was prepared reaches it afterwards, whoever filters it, and after a boot",
        run: firewall::access_is_preserved,
    },
    Scenario {
        name: "firewall-undone",
        what: "a node that lets no new connection in since its ports were changed undoes that",
        run: firewall::lockout_is_rolled_back,
    },
    Scenario {
        name: "fourth",
        what: "a node added to the inventory joins, nobody else changes",
        run: form::fourth,
    },
    Scenario {
        name: "waves",
        what: "nine nodes in waves cost quorum at the second only, a wave that fails is undone",
        run: waves::nine_nodes,
    },
    Scenario {
        name: "first-wave",
        what: "the first node keeps quorum when all that were to join it fail, and the next run joins them",
        run: waves::first_batch_fails,
    },
    Scenario {
        name: "links-by-network",
        what: "each node takes its one address in the network of a link",
        run: networks::links_by_network,
    },
    Scenario {
        name: "health",
        what: "check.yml names a stopped node, a cut link, a frozen clock, a stopped service, a login that no migration passes",
        run: health::faults_are_reported,
    },
    Scenario {
        name: "report",
        what: "report.yml writes the truth of a healthy, a sick and a hostile cluster, and one without quorum",
        run: report::every_cluster_state,
    },
    Scenario {
        name: "link-probe",
        what: "delay, jitter, loss, blocks and a short MTU are named before any change, a corosync that runs is left alone",
        run: link_probe::all,
    },
    Scenario {
        name: "never-two",
        what: "no second cluster with --limit or a host down",
        run: form::no_second_cluster,
    },
    Scenario {
        name: "refused",
        what: "what must be refused is, brokered and over the API",
        run: refusals::all,
    },
    Scenario {
        name: "keys-survive",
        what: "the joiner's own ssh keys work throughout, and only there",
        run: access::keys_survive,
    },
    Scenario {
        name: "controller-dies",
        what: "a join outlives its controller, the next run attaches",
        run: access::controller_dies,
    },
    Scenario {
        name: "join-killed",
        what: "a join that is asked to end undoes, and after kill -9 the next run ends well",
        run: access::join_is_killed,
    },
    Scenario {
        name: "join-power-lost",
        what: "a joiner that loses its power is named, and one more run joins it",
        run: power::lost_during_join,
    },
    Scenario {
        name: "ticket",
        what: "tickets join where root has a second factor and no password",
        run: credentials::ticket,
    },
    Scenario { name: "auto", what: "temporary passwords join, and go by themselves", run: passwords::auto },
    Scenario {
        name: "odd-passwords",
        what: "a password may hold anything, at a terminal too",
        run: passwords::special_characters,
    },
    Scenario {
        name: "token",
        what: "tokens join, also without a controller, and leave nothing",
        run: credentials::token,
    },
    Scenario {
        name: "token-attacks",
        what: "a token serves one node, once, in time, for a join only",
        run: credentials::token_attacks,
    },
    Scenario {
        name: "ssh",
        what: "pvecm add --use_ssh joins under host pins, its key serves that only",
        run: ssh::method,
    },
    Scenario {
        name: "ssh-user",
        what: "a user whose sudo rule admits nodes, and nothing else",
        run: ssh::user,
    },
    Scenario {
        name: "token-registry",
        what: "a token holds when a member is cut off, is down, has another time",
        run: registry::survives_faults,
    },
    Scenario {
        name: "man-in-the-middle",
        what: "who is not the member gets no secret; tickets that are over let nobody in",
        run: middle::leaks_no_secret,
    },
    Scenario {
        name: "audit-trail",
        what: "the trail holds over logrotate, and no trail is no join",
        run: trail::stays_verifiable,
    },
    Scenario {
        name: "operator",
        what: "token.yml and audit.yml do what they say, and say why they don't",
        run: operator::playbooks,
    },
    Scenario {
        name: "terminated",
        what: "a module that is asked to end says so, its operation goes on",
        run: access::module_is_terminated,
    },
    Scenario {
        name: "reset",
        what: "a cluster taken apart leaves nodes that form one again",
        run: form::reset,
    },
    Scenario {
        name: "remove",
        what: "a node without power is removed, nothing of it is left, and every reason against it is seen",
        run: leave::remove,
    },
    Scenario {
        name: "rejoin",
        what: "a node leaves and joins again under its name, the others stay quorate",
        run: leave::rejoin,
    },
    Scenario {
        name: "qdevice",
        what: "a quorum device votes for two nodes, is missed when it does not, and goes without a trace",
        run: qdevice::all,
    },
    Scenario {
        name: "qdevice-grows",
        what: "two nodes with a quorum device become four, three and two again, each in one run",
        run: qdevice::grows,
    },
    Scenario {
        name: "links",
        what: "a cluster is written down, and its links are removed, moved and added without a new membership",
        run: links::change,
    },
    Scenario {
        name: "links-undone",
        what: "a link that does not connect is refused, or undone without the controller",
        run: links::rolled_back,
    },
    Scenario {
        name: "with-guests",
        what: "nodes join with their running guests, once nothing collides",
        run: with_guests::join,
    },
    Scenario {
        name: "two-node",
        what: "two nodes with two_node get a device or a third node, and no part of the cluster goes on beside another",
        run: votes::two_node,
    },
    Scenario {
        name: "member-absent",
        what: "a node joins while a member is off, which comes back by site.yml or recover.yml",
        run: votes::member_offline,
    },
    Scenario {
        name: "update",
        what: "three nodes are updated and rebooted without a loss of quorum or a guest, a node that stays off stops it, it goes on",
        run: update::rolling,
    },
    Scenario {
        name: "maintenance",
        what: "a guest that can't move keeps a node in service, one that may is shut down, and comes back with the node",
        run: update::maintenance,
    },
    Scenario {
        name: "guests",
        what: "snippets, replicas and storages are asked of each node, a backup is waited for, and a copied disk comes back",
        run: guests::all,
    },
    Scenario {
        name: "recover",
        what: "each stuck state is named, what is safe is brought back, nothing else is touched",
        run: recover::all,
    },
    Scenario {
        name: "trust",
        what: "wrong host keys, bad certificates and root's keys are repaired, nobody else's are touched",
        run: trust::all,
    },
    Scenario {
        name: "full-disk",
        what: "a join that finds no room is undone, the next run joins",
        run: access::disk_is_full,
    },
    Scenario {
        name: "secrets",
        what: "brokered joins and joins by password leave no secret in output, journal, processes or files",
        run: secrets::never_leak,
    },
    Scenario {
        name: "examples",
        what: "every example runs the same by the collection and from a role's library/",
        run: examples::all,
    },
    Scenario {
        name: "packages",
        what: "wheel, tarball, git URL and checkout each form a cluster by the README's lines, replace b4dcb61, and go without a trace",
        run: packages::every_method,
    },
    Scenario {
        name: "runner",
        what: "site.yml runs by ansible-runner: transmit, worker, process",
        run: controllers::runner,
    },
    Scenario {
        name: "newer-cores",
        what: "newer versions of ansible-core, Debian 13 as controller",
        run: controllers::newer_cores,
    },
];

/// Some files list their own.
const LISTS: &[&[Scenario]] = &[
    playbooks::SCENARIOS,
    SCENARIOS,
    commands::SCENARIOS,
    documented::SCENARIOS,
    tutorial::SCENARIOS,
    killed::SCENARIOS,
    concurrent::SCENARIOS,
    together::SCENARIOS,
    broken::SCENARIOS,
    inventories::SCENARIOS,
    simulated::SCENARIOS,
    upgrade::SCENARIOS,
    ceph::SCENARIOS,
    ceph_killed::SCENARIOS,
    ceph_leave::SCENARIOS,
    ceph_filesystem::SCENARIOS,
    ceph_volumes::SCENARIOS,
    ceph_next::SCENARIOS,
    major::SCENARIOS,
    ha::SCENARIOS,
    ha_disarm::SCENARIOS,
    monitoring::SCENARIOS,
    provision::SCENARIOS,
    debian::SCENARIOS,
    interfaces::SCENARIOS,
    machines::SCENARIOS,
    boots::SCENARIOS,
    day_after::SCENARIOS,
    announced::SCENARIOS,
    api_address::SCENARIOS,
    deploy::SCENARIOS,
    own_role::SCENARIOS,
    worst_day::SCENARIOS,
];

fn scenarios() -> impl Iterator<Item = &'static Scenario> {
    LISTS.iter().copied().flatten()
}

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let chosen = choose(args)?;
    stage::for_tests(project)?;
    venv::ensure(project)?;
    let logs = project.target().join("acceptance");
    let play = |scenario: &Scenario| {
        let scene = Scene::open(project, scenario.name)?;
        let outcome = (scenario.run)(&scene);
        // Benchmarks and the demo expect the delays. This fails if a node is off, which is not a failure of the scenario.
        if scene.lab.set_delays(true).is_err() {
            eprintln!(
                "the emulator's delays may still be off: run `cargo xtask lab delays on` before a benchmark"
            );
        }
        outcome
    };
    if let [scenario] = chosen[..] {
        return match play(scenario) {
            Err(error) if !error.is::<CannotRun>() => {
                Err(error.context(format!("see {}", logs.join(scenario.name).display())))
            }
            outcome => outcome.inspect(|()| println!("{}", scenario.what)),
        };
    }
    let mut failed = Vec::new();
    for scenario in chosen {
        let start = Instant::now();
        let (word, reason) = match play(scenario) {
            Ok(()) => ("ok", String::new()),
            Err(error) if error.is::<CannotRun>() => ("not run", format!("\n{error:#}")),
            Err(error) => {
                failed.push(scenario.name);
                ("FAILED", format!("\n{error:#}"))
            }
        };
        println!("{:24} {word:7} {:>8}  {}{reason}", scenario.name, format_duration(start.elapsed()), scenario.what);
    }
    if !failed.is_empty() {
        bail!("failed: {}; logs in {}", failed.join(", "), logs.display());
    }
    Ok(())
}

fn choose(args: &[String]) -> Result<Vec<&'static Scenario>> {
    if args.is_empty() {
        return Ok(scenarios().collect());
    }
    let find = |name: &String| match scenarios().find(|scenario| scenario.name == name) {
        Some(scenario) => Ok(scenario),
        None => {
            let names: Vec<&str> = scenarios().map(|scenario| scenario.name).collect();
            bail!("no scenario {name:?}: there are {}", names.join(", "))
        }
    };
    args.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_is_a_long_test_unless_ci_runs_it() {
        let long = xtask::long_tests::read(&Project::locate().unwrap()).unwrap();
        let missing = scenarios()
            .map(|scenario| scenario.name)
            .filter(|name| long.iter().all(|test| test.name != *name));
        assert_eq!(
            Vec::from_iter(missing),
            Vec::from_iter(playbooks::SCENARIOS.iter().map(|scenario| scenario.name))
        );
    }
}
