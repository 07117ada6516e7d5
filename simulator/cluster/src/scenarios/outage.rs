//! Scenarios that shut a cluster down, start it again, or restore it from an archive.

use std::collections::BTreeSet;

use host::FileKind;
use serde_json::json;

use super::{Scenario, after_three, cluster_goal};
use crate::case;
use crate::node::corosync::AUTHKEY;
use crate::node::pmxcfs::{SHARED_CONF, guest_of};
use crate::node::systemd::{self, GUESTS, SCHEDULER};
use crate::node::{guests::Guest, power};
use crate::scheduler::Simulation;
use crate::world::World;

const MEMBERS: &[usize] = &[0, 1, 2];
const PASSWORD: &str = "password of the archive";
const ARCHIVE: &str = "sddc-cluster-20260101T000000Z.tar.gz.age";
const JOBS: &str = "/etc/pve/jobs.cfg";
/// The guests that are running before the outage. On no node are they the same as those with `onboot`.
const RUNNING: [[u32; 2]; 3] = [[111, 112], [121, 122], [131, 132]];
const FILES: [(&str, &str); 13] = [
    ("nodes/pve1/qemu-server/111.conf", "name: db\nonboot: 1\nscsi0: nas:111/a.raw\nstartup: order=1,up=5\n"),
    ("nodes/pve1/lxc/112.conf", "hostname: test\nrootfs: nas:112/a.raw\n"),
    ("nodes/pve2/qemu-server/121.conf", "name: app\nscsi0: nas:121/a.raw\nstartup: order=2\n"),
    ("nodes/pve2/qemu-server/122.conf", "name: mail\nonboot: 1\nscsi0: nas:122/a.raw\n"),
    ("nodes/pve2/qemu-server/123.conf", "name: retired\nonboot: 1\nscsi0: nas:123/a.raw\n"),
    ("nodes/pve3/lxc/131.conf", "hostname: web\nonboot: 1\nrootfs: nas:131/a.raw\nstartup: order=2\n"),
    ("nodes/pve3/qemu-server/132.conf", "name: dns\nscsi0: nas:132/a.raw\nstartup: order=1\n"),
    ("nodes/pve3/lxc/133.conf", "hostname: spare\nonboot: 1\nrootfs: nas:133/a.raw\n"),
    ("nodes/pve3/qemu-server/134.conf", "name: image\nonboot: 1\nscsi0: nas:134/a.raw\ntemplate: 1\n"),
    ("jobs.cfg", "vzdump: nightly\n\tschedule 02:00\n\tall 1\n\tstorage nas\n"),
    ("priv/token.cfg", "ops@pve!deploy 00000000-0000-4000-8000-000000000000\n"),
    (
        "storage.cfg",
        "nfs: nas\n\texport /pve\n\tpath /mnt/pve/nas\n\tserver 10.88.0.2\n\tcontent images,rootdir\n",
    ),
    ("user.cfg", "user:ops@pve:1:0::::::\ntoken:ops@pve!deploy:0:1::\n"),
];

pub fn scenarios() -> Vec<Scenario> {
    let shutdown = |name, description| Scenario {
        prepare: add_workload,
        playbook: "shutdown",
        goal: shutdown_goal,
        sequel: Some("start"),
        ..after_three(name, description, MEMBERS)
    };
    vec![
        shutdown("shutdown", "`shutdown` powers the cluster off, and `start` follows"),
        Scenario {
            is_repeated: false,
            ..shutdown("cancelled-shutdown", "`start` follows `shutdown`, even if that was interrupted")
        },
        Scenario {
            after: Some("shutdown"),
            begin: power::power_on,
            playbook: "start",
            goal: start_goal,
            ..after_three("start", "`start` runs while the nodes boot after a shutdown", MEMBERS)
        },
        Scenario {
            prepare: back_up_and_reinstall,
            playbook: "restore",
            variables: json!({"pve_archive": ARCHIVE, "pve_archive_password": PASSWORD}),
            goal: restore_goal,
            sequel: Some("start-restored"),
            ..after_three("restore", "`restore` rebuilds the cluster, and `start` follows", MEMBERS)
        },
        Scenario {
            after: Some("restore"),
            playbook: "start",
            goal: release_goal,
            ..after_three("start-restored", "`start` releases a restored cluster", MEMBERS)
        },
    ]
}

fn add_workload(simulation: &Simulation) {
    let mut world = simulation.world();
    FILES.iter().for_each(|(name, text)| world.put(0, &format!("/etc/pve/{name}"), FileKind::File, text));
    for (node, ids) in RUNNING.into_iter().enumerate() {
        ids.into_iter().for_each(|id| world.run_guest(node, id));
    }
}

fn back_up_and_reinstall(simulation: &Simulation) {
    add_workload(simulation);
    let play = original().play_with("backup", json!({"pve_archive_password": PASSWORD}));
    let outcome = case::run_playbook(simulation, &play);
    let mut world = simulation.world();
    let has_archive = outcome.files.keys().any(|path| path.ends_with(ARCHIVE));
    assert!(has_archive && world.violations.is_empty(), "{}", world.trace.join("\n"));
    for (_, file) in world.controller_files.iter_mut().filter(|(path, _)| path.ends_with(ARCHIVE)) {
        *file = with_low_work_factor(file).expect("the archive should open with its password");
    }
    MEMBERS.iter().for_each(|node| world.lose_power(*node, false));
    world.nodes.clear();
    world.events.clear();
    MEMBERS.iter().for_each(|_| _ = world.install_node());
    drop(world);
    MEMBERS.iter().for_each(|node| systemd::boot(simulation, *node));
}

/// Encrypts an archive again. With its own work factor, deriving the key would take most of a case's processor time.
fn with_low_work_factor(archive: &[u8]) -> anyhow::Result<Vec<u8>> {
    let content = age::decrypt(&age::scrypt::Identity::new(PASSWORD.into()), archive)?;
    let mut recipient = age::scrypt::Recipient::new(PASSWORD.into());
    recipient.set_work_factor(1);
    Ok(age::encrypt_and_armor(&recipient, &content)?.into_bytes())
}

/// Returns the scenario whose starting state is the cluster before the outage.
fn original() -> &'static Scenario {
    Scenario::named("shutdown").expect("the scenario should be registered")
}

/// Every node has powered itself off. It is a violation if a guest was still running at that moment.
fn shutdown_goal(_: &Scenario, world: &World) -> Option<String> {
    let machine = world.nodes.iter().find(|machine| !machine.is_shut_down)?;
    Some(format!("{} has not powered off", machine.name))
}

/// The same guests run as before the shutdown.
fn start_goal(scenario: &Scenario, world: &World) -> Option<String> {
    cluster_goal(scenario, world).or_else(|| service_problem(world)).or_else(|| {
        MEMBERS.iter().find_map(|&node| {
            let (before, running) = (BTreeSet::from(RUNNING[node]), world.running_guests(node));
            // A node that could not finish its record also starts the guests with `onboot`, as at any other boot.
            let on_boot = on_boot(world, node);
            let (forgotten, missing) = (&world.nodes[node].guests.forgotten, &before - &running);
            let is_excused = if missing.is_empty() {
                forgotten.is_superset(&before) && running == &on_boot | &before
            } else {
                forgotten.is_superset(&missing) && (running == on_boot || needs_reboot(world, node))
            };
            guest_problem(world, node, &before).filter(|_| !is_excused)
        })
    })
}

/// The cluster has its files back, but runs no guests and no jobs.
fn restore_goal(scenario: &Scenario, world: &World) -> Option<String> {
    cluster_goal(scenario, world)
        .or_else(|| difference(world, |path| path != JOBS))
        .or_else(|| world.text(0, JOBS).map(|_| "the scheduled jobs are active".to_owned()))
        .or_else(|| MEMBERS.iter().find_map(|node| guest_problem(world, *node, &BTreeSet::new())))
}

/// The restored cluster has all of its files back, and runs the guests with `onboot`.
fn release_goal(scenario: &Scenario, world: &World) -> Option<String> {
    cluster_goal(scenario, world)
        .or_else(|| difference(world, |_| true))
        .or_else(|| service_problem(world))
        .or_else(|| MEMBERS.iter().find_map(|node| guest_problem(world, *node, &on_boot(world, *node))))
}

fn on_boot(world: &World, node: usize) -> BTreeSet<u32> {
    world.local_guests(node).into_iter().filter(Guest::starts_on_boot).map(|guest| guest.id).collect()
}

fn guest_problem(world: &World, node: usize, expected: &BTreeSet<u32>) -> Option<String> {
    let (name, running) = (&world.nodes[node].name, world.running_guests(node));
    (running != *expected).then(|| format!("{name} runs the guests {running:?} instead of {expected:?}"))
}

/// Returns why a node does not run scheduled jobs, or would not start its guests as usual at the next boot.
fn service_problem(world: &World) -> Option<String> {
    let mut units = MEMBERS.iter().flat_map(|node| [(*node, GUESTS), (*node, SCHEDULER)]);
    units.find_map(|(node, unit)| {
        let (name, state) = (&world.nodes[node].name, world.unit_state(node, unit));
        let is_held = world.is_skipped(node, unit) || world.is_replaced(node, unit);
        let state = if is_held { "held back" } else { state };
        let is_excused = state == "failed" && unit == GUESTS && needs_reboot(world, node);
        (state != "active" && !is_excused).then(|| format!("{unit} is {state} on {name}"))
    })
}

/// Whether the last playbook has warned that the node's pve-guests.service has failed. Only a reboot starts it again.
fn needs_reboot(world: &World, node: usize) -> bool {
    let warning = format!("on {}, pve-guests has failed", world.nodes[node].name);
    let last_run = world.trace.iter().rev().skip_while(|line| !line.starts_with("PLAYBOOK ")).skip(1);
    last_run.take_while(|line| !line.starts_with("PLAYBOOK ")).any(|line| line.contains(&warning))
}

/// Returns how the restored cluster differs from the archived one, as far as the selected files are concerned.
fn difference(world: &World, is_selected: fn(&str) -> bool) -> Option<String> {
    let archived = original().starting_state();
    let guests = archived.pmxcfs(0).into_iter().flat_map(|pmxcfs| pmxcfs.database.tree.keys());
    let mut paths: Vec<_> =
        guests.filter(|path| guest_of(path).is_some()).map(|path| path.to_string()).collect();
    paths.extend(FILES.map(|(name, _)| format!("/etc/pve/{name}")));
    paths.extend([AUTHKEY, "/etc/pve/pve-root-ca.pem"].map(str::to_owned));
    let content = |world: &World, path: &str| world.lookup(0, path, true).ok().map(|entry| entry.data);
    if let Some(path) =
        paths.iter().find(|path| is_selected(path) && content(world, path) != content(&archived, path))
    {
        return Some(format!("{path} differs from the archived file"));
    }
    let entry = |world: &World, node| world.corosync(node).map(|corosync| corosync.own.clone());
    MEMBERS.iter().find_map(|&node| {
        let name = &world.nodes[node].name;
        if entry(world, node) != entry(&archived, node) {
            return Some(format!("{name} has another entry in {SHARED_CONF} than before"));
        }
        let mut old_keys = MEMBERS.iter().filter_map(|old| archived.text(*old, "/root/.ssh/id_rsa.pub"));
        old_keys.any(|key| world.accepts_key(node, &key)).then(|| format!("{name} accepts an old root key"))
    })
}
