//! Does what a failed playbook tells the user to do.

use std::time::Duration;

use serde_json::json;

use crate::case::{is_success, run_playbook, settle};
use crate::node::corosync::LOCAL_CONF;
use crate::node::install::CONTROLLER_KEY;
use crate::node::pmxcfs::SHARED_CONF;
use crate::node::systemd;
use crate::process::Process;
use crate::programs::shell;
use crate::scenarios::Scenario;
use crate::scheduler::Simulation;
use crate::world::World;

/// How long a cluster lock takes to expire.
const LOCK_EXPIRY: Duration = Duration::from_secs(121);
/// How long a user waits for an operation to finish, or for a temporary password to expire.
const MAX_WAIT: Duration = Duration::from_hours(1);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(100);

type NodeTest = fn(&World, usize) -> bool;

/// The commands that a message can advise. A message names the node in its own words, so each command has a test for the
/// nodes that it is meant for.
const COMMANDS: [(&str, NodeTest); 4] = [
    ("systemctl restart pve-cluster", |world, node| {
        world.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_broken)
    }),
    ("systemctl start pve-cluster", |world, node| world.pmxcfs(node).is_none()),
    ("pvecm updatecerts --force", |world, node| {
        world.text(node, "/etc/pve/local/pve-ssl.pem").is_none_or(|pem| pem.is_empty())
    }),
    ("cp /etc/pve/corosync.conf /etc/corosync/corosync.conf && systemctl restart corosync", |world, node| {
        world.text(node, LOCAL_CONF) != world.text(node, SHARED_CONF)
    }),
];

/// Follows the advice in a text. Returns false if it names nothing that can be done.
pub fn follow(simulation: &Simulation, scenario: &Scenario, text: &str) -> bool {
    if text.contains("move those files out of /etc/pve") {
        // The disk's own /etc/pve is the mount point, and is empty on all other nodes.
        for machine in &mut simulation.world().nodes {
            machine.disk.tree.retain(|path, _| !path.starts_with("/etc/pve/"));
        }
    }
    let has_followed =
        reboot_unreachable(simulation, text) | wait(simulation, text) | run_commands(simulation, text)
            || run_playbooks(simulation, scenario, text);
    settle(simulation);
    has_followed
}

/// Reboots the nodes that refuse the controller's key. Proxmox VE keeps root's keys in pmxcfs, which does not start
/// with a full disk. If a playbook had locked root out, that would have broken an invariant.
fn reboot_unreachable(simulation: &Simulation, text: &str) -> bool {
    let mut world = simulation.world();
    let is_refusing = |node: &usize| {
        text.contains("Permission denied (publickey") && !world.accepts_key(*node, CONTROLLER_KEY)
    };
    let nodes: Vec<_> = (0..world.nodes.len()).filter(is_refusing).collect();
    for &node in &nodes {
        world.log(node, "ADVICE reboot");
        world.lose_power(node, true);
    }
    drop(world);
    nodes.iter().for_each(|node| systemd::boot(simulation, *node));
    !nodes.is_empty()
}

fn wait(simulation: &Simulation, text: &str) -> bool {
    let has_lock = text.contains("again after the lock expires") || text.contains("its lock expires in");
    if has_lock {
        simulation.wait_for(LOCK_EXPIRY, |_| false);
    }
    // The timer that ends a temporary password is a process too.
    let has_process =
        text.contains("only one can be set at a time: wait") || text.contains("wait for it to finish");
    has_process && simulation.wait_for(MAX_WAIT, |world| world.processes.is_empty()) || has_lock
}

fn run_commands(simulation: &Simulation, text: &str) -> bool {
    let (node_count, mut has_run) = (simulation.world().nodes.len(), false);
    for (command, is_needed) in COMMANDS.into_iter().filter(|(command, _)| text.contains(command)) {
        for node in (0..node_count).filter(|node| is_needed(&simulation.world(), *node)) {
            simulation.world().log(node, &format!("ADVICE {command}"));
            Process::spawn(simulation, node, "user", move |process| {
                _ = command
                    .split(" && ")
                    .all(|part| shell::run(process, part, "", COMMAND_TIMEOUT).is_success());
            });
            has_run = true;
        }
    }
    has_run
}

fn run_playbooks(simulation: &Simulation, scenario: &Scenario, text: &str) -> bool {
    let run = |playbook, variables| run_playbook(simulation, &scenario.play_with(playbook, variables));
    // A user would only remove a node that has already left the cluster.
    let former_member = scenario.members.iter().find_map(|&node| {
        let world = simulation.world();
        let name = world.nodes[node].name.clone();
        let is_advised = text.contains(&format!("sddc.pve.remove -e pve_remove={name}"));
        (is_advised && world.standalone_problem(node).is_none()).then_some(name)
    });
    let mut names =
        simulation.world().nodes.iter().map(|machine| machine.name.clone()).collect::<Vec<_>>().into_iter();
    let to_rejoin = names.find(|name| text.contains(&format!(": run sddc.pve.rejoin -e pve_rejoin={name}")));
    if let Some(name) = former_member {
        run("remove", json!({"pve_remove": name}));
    } else if let Some(name) = to_rejoin {
        run("rejoin", json!({"pve_rejoin": name}));
    } else if text.contains("pve_shutdown_force=true") {
        run("shutdown", json!({"pve_shutdown_force": true}));
    } else if text.contains("sddc.pve.recover") {
        if !is_success(&run("recover", json!({"pve_recover": "apply"}))) {
            let next_steps = simulation.world().last_shown.clone();
            run_commands(simulation, &next_steps);
        }
    } else {
        // The rollback of `site` has already done what this message asks for.
        let is_done = text.contains("then run the join again (rollback: ")
            && text.contains(" was removed from cluster");
        // This run has itself waited for an operation of the previous run, or has finished another node's join.
        let is_outdated = ["its process was killed before it finished", "finish that join (sddc.pve.site)"];
        return is_done || is_outdated.iter().any(|message| text.contains(message));
    }
    true
}
