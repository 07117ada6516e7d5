//! Operations that a release began and that were cut off, with their controller: today's collection takes them up. One cluster sees
//! a node come and go, by the release until the strike and by today's collection from then on.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use super::home::Home;
use crate::acceptance::killed::kill_controller;
use crate::acceptance::scene::{Scene, same};
use crate::lab::Node;
use crate::stop_at_step;

/// A strike at an operation.
struct Strike {
    /// Of the first member, else of the node that comes or goes.
    is_members: bool,
    kind: &'static str,
    /// How the name of the step begins.
    step: &'static str,
    /// What is run, and by the next run again.
    playbook: &'static str,
    args: &'static [&'static str],
    /// Members in the end.
    members: usize,
}

const SITE: &str = "sddc.pve.site";
const REMOVE: &str = "sddc.pve.remove";
const LEAVER: &[&str] = &["-e", "pve_remove=pve3"];
const STRIKES: &[Strike] = &[
    Strike { is_members: true, kind: "admit", step: "admit pve3", playbook: SITE, args: &[], members: 3 },
    Strike {
        is_members: true,
        kind: "remove",
        step: "take pve3",
        playbook: REMOVE,
        args: LEAVER,
        members: 2,
    },
    Strike {
        is_members: false,
        kind: "join",
        step: "start pve-cluster",
        playbook: SITE,
        args: &[],
        members: 3,
    },
    Strike { is_members: false, kind: "reset", step: "separate", playbook: REMOVE, args: LEAVER, members: 2 },
    Strike {
        is_members: false,
        kind: "join",
        step: "pvecm updatecerts",
        playbook: SITE,
        args: &[],
        members: 3,
    },
];

/// Two members, and a third node that comes and goes.
pub fn all(scene: &Scene<'_>, release: &str) -> Result<()> {
    let scene = &scene.with_delays()?;
    let home = Home::new(scene, release)?;
    let nodes = scene.fresh(3)?;
    home.succeed("form", "hosts.ini", SITE, &[])?;
    scene.healthy(&nodes[..2])?;
    for (number, strike) in STRIKES.iter().enumerate() {
        let what = format!("{release}: {} at {:?}", strike.kind, strike.step);
        struck(&home, &nodes, number, strike).with_context(|| what.clone())?;
        println!("  {what}: taken up");
    }
    let again = home.succeed("again", "hosts-three.ini", SITE, &[])?;
    same("changes of the last run", &Vec::<String>::new(), &again.changed)
}

fn struck(home: &Home<'_, '_>, nodes: &[Node], number: usize, strike: &Strike) -> Result<()> {
    let lab = &home.scene.lab;
    let on = if strike.is_members { nodes[0] } else { nodes[2] };
    // Distinguished from what else runs on this machine.
    let mark = format!("controller={}", home.scene.dir().display());
    let args = [strike.args, &["-e", &mark]].concat();
    home.go_back()?;
    let ahead = stop_at_step::ahead(on, strike.kind, strike.step)?;
    thread::scope(|threads| {
        let label = format!("{number}-{}", strike.kind);
        let play = threads.spawn(move || home.play(&label, "hosts-three.ini", strike.playbook, &args));
        ahead.struck()?.context("the operation was over before it could be killed")?;
        kill_controller(nodes, &mark)?;
        stop_at_step::kill(lab, on)?;
        let run = play.join().map_err(|_| anyhow!("the play panicked"))??;
        ensure!(!run.is_success, "the play ended well though it was killed");
        Ok(())
    })?;
    home.upgrade()?;
    home.succeed(&format!("{number}-taken-up"), "hosts-three.ini", strike.playbook, strike.args)?;
    home.scene.healthy(&nodes[..strike.members])
}
