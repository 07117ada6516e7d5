//! Replays generated histories on real OpenZFS, and compares it with the model by which the modules are judged. The model
//! decides which commands Proxmox VE would issue, so this verifies only its ZFS. Each node is a dataset in one pool.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use lab_nodes::image::Kind as Image;
use replication_model::zfs::{Command, Dataset, Place, Zfs};
use replication_model::{Cluster, History, Kind, NODES};

use crate::acceptance::Scenario;
use crate::acceptance::context::ScenarioContext;
use crate::lab::Machine;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "zfs-histories",
    description: "the model of ZFS and OpenZFS agree on generated histories of writes, snapshots and transfers",
    run: replay,
}];

const HISTORIES: usize = 36;
/// The shell functions that the replay uses.
const FUNCTIONS: &str = include_str!("../../../zfs/histories.sh");

/// What a receive can do besides adding snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Fails,
    DiscardsWrites,
    DestroysSnapshotBeforeBase,
    DestroysSnapshotAfterBase,
    ReplacesSnapshotOfSameName,
    SkipsSnapshot,
}

fn replay(ctx: &ScenarioContext<'_>) -> Result<()> {
    let situation = |cluster: &Cluster| Some((cluster.guest.kind, effects(cluster)));
    let mut histories = History::sample(1, 3000, 1, situation);
    histories.sort_by_key(|history| history.play().zfs.log.len());
    histories.truncate(HISTORIES);
    let covered: BTreeSet<Effect> = histories.iter().flat_map(|history| effects(&history.play())).collect();
    ensure!(histories.len() == HISTORIES && covered.len() == 6, "the histories show only {covered:?}");

    let machine = Machine::boot(ctx.project, ctx.dir().join("machine"), Image::ZfsVirtualMachine, 0)?;
    let run = |script: &str| machine.sh(&format!("bash <<'SCRIPT'\n{FUNCTIONS}{script}\nSCRIPT"));
    run("create_pool")?;
    for history in histories {
        let steps = steps(&history);
        let script: String = steps.iter().map(|(command, _)| format!("{command}\necho ---\n")).collect();
        let output = run(&format!("begin {} {}\n{script}", history.seed, NODES.join(" ")))?;
        let (mut outputs, mut model_guids, mut real_guids) = (output.split("---"), Vec::new(), Vec::new());
        for (index, (command, expected)) in steps.iter().enumerate() {
            let expected = numbered(expected, &mut model_guids);
            let actual = numbered(outputs.next().unwrap_or_default(), &mut real_guids);
            if expected != actual {
                let errors = run("cat $errors")?;
                bail!(
                    "{history:?}\nstep {index}: {command}\nthe model: {expected:#?}\nOpenZFS: {actual:#?}\n{errors}"
                );
            }
        }
    }
    run("destroy_pool").map(drop)
}

fn effects(cluster: &Cluster) -> BTreeSet<Effect> {
    let (mut zfs, mut effects) = (Zfs::default(), BTreeSet::new());
    for ((node, name), command) in &cluster.zfs.log {
        let before = zfs.get(node, name).cloned();
        let is_success = zfs.run(node, name, command.clone());
        let (Command::Receive { base: Some(base), .. }, Some(before), Some(after)) =
            (command, before, zfs.get(node, name))
        else {
            continue;
        };
        effects.extend((!is_success).then_some(Effect::Fails));
        effects.extend((!before.data.is_subset(&after.data)).then_some(Effect::DiscardsWrites));
        let mut is_after_base = false;
        for snapshot in &before.snapshots {
            effects.extend(match after.snapshot(&snapshot.name) {
                Some(same) if same == snapshot => is_after_base.then_some(Effect::SkipsSnapshot),
                Some(_) => Some(Effect::ReplacesSnapshotOfSameName),
                None if is_after_base => Some(Effect::DestroysSnapshotAfterBase),
                None => Some(Effect::DestroysSnapshotBeforeBase),
            });
            is_after_base |= snapshot.name == *base;
        }
    }
    effects
}

/// Returns the shell commands of a history, each with the output that the model predicts.
fn steps(history: &History) -> Vec<(String, String)> {
    let (mut zfs, mut steps) = (Zfs::default(), Vec::new());
    for (place @ (node, name), command) in &history.play().zfs.log {
        let result = if zfs.run(node, name, command.clone()) { "succeeded" } else { "failed" };
        steps.push((format!("try {}", shell_command(history.kind, place, command)), result.to_owned()));
        if let (Command::Receive { .. }, Some(dataset)) = (command, zfs.get(node, name)) {
            steps.push((format!("show {node}/{name}"), shown(dataset)));
        }
    }
    for ((node, name), dataset) in &zfs.datasets {
        steps.push((format!("show {node}/{name}"), shown(dataset)));
        // ZFS sometimes counts metadata as written in a snapshot without new data, so those are left out.
        let (written, path) = (dataset.written(), format!("{node}/{name}"));
        let snapshots = dataset.snapshots.iter().zip(&written).filter(|(_, count)| **count > 0);
        let mut paths: Vec<String> =
            snapshots.map(|(snapshot, _)| format!("{path}@{}", snapshot.name)).collect();
        let head = if written.last() == Some(&0) { "unchanged" } else { "written" };
        let expected = "written\n".repeat(paths.len()) + head;
        paths.push(path);
        steps.push((format!("show_written {}", paths.join(" ")), expected));
    }
    steps
}

fn shell_command(kind: Kind, (node, name): &Place, command: &Command) -> String {
    let dataset = format!("$root/{node}/{name}");
    match command {
        Command::Create if kind == Kind::Vm => format!("zfs create -s -V 1M {dataset}"),
        Command::Create => format!("zfs create -o acltype=posixacl -o xattr=sa -o refquota=1G {dataset}"),
        Command::Write(number) => format!("write {dataset} {number}"),
        Command::Snapshot(snapshot) => format!("zfs snapshot {dataset}@{snapshot}"),
        Command::DestroySnapshot(snapshot) => format!("zfs destroy {dataset}@{snapshot}"),
        Command::Destroy => format!("destroy {dataset}"),
        Command::Rollback(snapshot) => format!("roll_back {dataset} {snapshot}"),
        Command::Rename(new_name) => format!("zfs rename {dataset} $root/{node}/{new_name}"),
        Command::Receive { from, base, snapshot, is_forced } => {
            let base = base.as_ref().map(|base| format!("-I {base}")).unwrap_or_default();
            let force = if *is_forced { "-F" } else { "" };
            format!("transfer '{base}' $root/{from}/{name}@{snapshot} '{force}' {dataset}")
        }
    }
}

fn shown(dataset: &Dataset) -> String {
    let snapshots =
        dataset.snapshots.iter().map(|snapshot| format!("{}\t{}\n", snapshot.name, snapshot.guid));
    snapshots.chain(dataset.data.iter().map(|number| format!("{number}\n"))).collect()
}

/// Returns the lines of an output, with each GUID replaced by its position among the GUIDs seen so far.
fn numbered(output: &str, guids: &mut Vec<String>) -> Vec<String> {
    let mut number = |line: &str| {
        let Some((name, guid)) = line.split_once('\t') else { return line.to_owned() };
        let position = guids.iter().position(|seen| seen == guid).unwrap_or(guids.len());
        guids.extend((position == guids.len()).then(|| guid.to_owned()));
        format!("{name} #{position}")
    };
    output.trim().lines().map(&mut number).collect()
}
