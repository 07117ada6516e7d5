//! Joins by a credential that are cut off: the join's own process is killed, or its controller, or the member that it joins.
//! One more run makes the node a full member (or names what a person must do where the member is alone without quorum), and
//! nothing of the credential is left. The join's unit tests kill it at every program; here real signals hit selected steps.

use std::fs;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use super::Scenario;
use super::credentials::{issue, join, links, must, nothing_left};
use super::passwords::{LEFT, shadow};
use super::play::Run;
use super::scene::{Scene, same};
use crate::lab::{LINKS, Node};
use crate::stop_at_step::{self, UNIT};
use crate::wait;

pub const SCENARIOS: &[Scenario] = &[Scenario {
    name: "credential-killed",
    what: "a join by token or temporary password whose process, controller or member is killed ends well, or says what helps",
    run: all,
}];

/// The credential, who is killed, and how the name of the step begins. The joiner only notices a dead member when it next needs
/// it, so the member dies once before it lists the joiner, once before they have quorum, and once afterwards.
const STRIKES: [(Way, Victim, &str); 8] = [
    (with_token, Victim::Operation, "start corosync"),
    (with_token, Victim::Member, "ask a member with the token"),
    (with_token, Victim::Member, "start corosync"),
    (with_token, Victim::Member, "pvecm updatecerts"),
    (with_auto, Victim::Operation, "pvecm add"),
    (with_auto, Victim::Controller, "pvecm add"),
    (with_auto, Victim::Member, "pvecm add"),
    (with_auto, Victim::Member, "wait for quorum"),
];

const CLUSTER: &str = "sddc-cluster";
/// Seconds that a join may take.
const SHORT: u64 = 60;
const LONG: u64 = 240;
/// Of ssh on a busy machine: a node without power is known to be gone all the same.
const PATIENT: [&str; 2] = ["-e", "ansible_ssh_timeout=30"];
/// The joiner as it was before it ever joined, beside itself: what a join can leave is below these, and /etc/pve is
/// another file system. It is kept as an archive, since the check against docs/security.md would report loose copies.
const KEEP: &str = "systemctl stop pvedaemon pveproxy pve-cluster; mkdir -p /var/tmp/before/var/lib; \
    cp -ax /etc /root /var/tmp/before; rm -rf /var/tmp/before/root/.ansible; \
    cp -ax /var/lib/pve-cluster /var/lib/corosync /var/tmp/before/var/lib; \
    tar -C /var/tmp -cf /var/tmp/before.tar before; rm -rf /var/tmp/before; systemctl start pve-cluster pvedaemon pveproxy";
/// Brings it back. What is no state of the node stays: the tools that the controller left, and logs.
const BRING_BACK: &str = "set -e; systemctl stop pvedaemon pveproxy corosync pve-cluster; \
    tar -C /var/tmp -xpf /var/tmp/before.tar; cd /var/tmp/before; \
    rm -rf /var/lib/sddc-pve /run/sddc-pve; rsync -ax --delete --exclude=/pve etc/ /etc; \
    rsync -ax --delete --exclude=/.ansible root/ /root; \
    for of in pve-cluster corosync; do rsync -ax --delete var/lib/$of/ /var/lib/$of; done; cd /; rm -rf /var/tmp/before; \
    systemctl daemon-reload; systemctl reset-failed; systemctl start pve-cluster pvedaemon pveproxy; systemctl reload ssh; \
    ls /etc/pve/local/pve-ssl.key >/dev/null; test ! -e /etc/pve/corosync.conf";
/// Who is cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    /// The process of the join.
    Operation,
    /// The play and its connections.
    Controller,
    /// The member that is joined, by its power.
    Member,
}

/// A join with more arguments for its play.
type Join<'s> = Box<dyn Fn(&str, &[&str]) -> Result<Run> + Sync + 's>;
/// Makes the credential where the join itself does not, and the join that uses it.
type Way = for<'s> fn(&'s Scene<'_>, &[Node], u64) -> Result<Join<'s>>;

/// One member, and a node that never was one.
fn create(scene: &Scene<'_>) -> Result<Vec<Node>> {
    let nodes = scene.fresh(2)?;
    // Once, rather than at each step.
    let prepare =
        json!([{ "hosts": "proxmox_nodes", "gather_facts": false, "roles": ["sddc.pve.node_prepare"] }]);
    let prepared = scene.tasks("prepare", prepare, &[])?;
    ensure!(prepared.is_success, "prepare failed: {}", prepared.messages());
    let create = json!({ "cluster_name": CLUSTER, "links": links(nodes[0]) });
    must(scene, "create", nodes[0], "pve_cluster_create", &create)?;
    scene.sh(nodes[1], KEEP)?;
    Ok(nodes)
}

/// The same again: the joiner is what it was, and the member forgets it.
fn renew(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let (member, joiner) = (nodes[0], nodes[1]);
    scene.sh(joiner, BRING_BACK)?;
    delist(scene, member, joiner)?;
    scene.sh(member, &format!("rm -rf /etc/pve/nodes/{joiner}"))?;
    scene.until(member, "corosync-quorumtool -s | grep 'Expected votes: *1$' && corosync-quorumtool -s | grep 'Quorate: *Yes'")
}

/// What a person does where one member is left without quorum: again until corosync has noticed that the other one is
/// gone, and pmxcfs the new votes.
fn delist(scene: &Scene<'_>, member: Node, joiner: Node) -> Result<()> {
    let is_listed = format!("grep -q 'name: {joiner}$' /etc/pve/corosync.conf");
    scene.until(member, &format!("! {is_listed} || {{ pvecm expected 1 && pvecm delnode {joiner}; }}"))
}

fn with_token<'s>(scene: &'s Scene<'_>, nodes: &[Node], timeout: u64) -> Result<Join<'s>> {
    let (member, joiner) = (nodes[0], nodes[1]);
    let text = issue(scene, member, "token", json!({ "node": joiner.name(), "ttl": 900 }))?;
    let mut args = join(&text, joiner);
    args["timeout"] = json!(timeout);
    Ok(Box::new(move |label, more| {
        scene.task(label, joiner, "pve_cluster_join", &args, &[&PATIENT[..], more].concat())
    }))
}

fn with_auto<'s>(scene: &'s Scene<'_>, _: &[Node], timeout: u64) -> Result<Join<'s>> {
    Ok(Box::new(move |label, more| {
        // Where nothing was cut off the links are as they were at the step before.
        let timeout = format!("pve_join_timeout={timeout}");
        let args = ["-e", "pve_join_method=auto", "-e", &timeout, "-e", "pve_probe=false"];
        scene.play("site.yml", label).args(args.iter().chain(&PATIENT).chain(more).copied()).run()
    }))
}

fn all(scene: &Scene<'_>) -> Result<()> {
    let nodes = create(scene)?;
    for (number, (way, victim, step)) in STRIKES.into_iter().enumerate() {
        if number > 0 {
            renew(scene, &nodes)?;
        }
        let before = shadow(scene, nodes[0])?;
        // The join waits this long for a member without power; otherwise a busy machine has its time.
        let timeout = if victim == Victim::Member { SHORT } else { LONG };
        let join = way(scene, &nodes, timeout)?;
        let what = format!("strike {number}: {victim:?} killed at {step:?}");
        strike(scene, number, step, &nodes, &*join, victim)
            .and_then(|()| whole_again(scene, &nodes, number, &*join, victim))
            .and_then(|()| no_password(scene, nodes[0], &before))
            .with_context(|| what.clone())?;
        println!("  {what}");
    }
    Ok(())
}

/// Begins the join and strikes at a step.
fn strike(
    scene: &Scene<'_>,
    number: usize,
    step: &str,
    nodes: &[Node],
    join: &(dyn Fn(&str, &[&str]) -> Result<Run> + Sync),
    victim: Victim,
) -> Result<()> {
    let joiner = nodes[1];
    let ahead = stop_at_step::ahead(joiner, "join", step)?;
    // Distinguished from what else runs on this machine.
    let mark = format!("controller={}", scene.dir().display());
    // A cluster that lists a node which did not join is not waited for: it does not become well by itself.
    let more = ["-e", &mark, "-e", "pve_validate_timeout=20"];
    thread::scope(|threads| {
        let first = threads.spawn(|| join(&format!("{number}-first"), &more));
        let struck = ahead.struck();
        if let Ok(Some(_)) = &struck {
            cut_off(scene, nodes, victim, &mark)?;
        }
        let run = first.join().map_err(|_| anyhow!("the join's thread panicked"))??;
        struck?.with_context(|| format!("the join ended before that step: {}", run.messages()))?;
        if victim == Victim::Operation && run.is_success {
            // site.yml settles the join at once. The module, by itself, leaves that to the next run.
            scene.healthy(nodes).context("the join succeeded though its process was killed")?;
        }
        stop_at_step::await_ended(&scene.lab, joiner)
    })
}

/// The operation stands still meanwhile.
pub(super) fn cut_off(scene: &Scene<'_>, nodes: &[Node], victim: Victim, mark: &str) -> Result<()> {
    let joiner = nodes[1];
    match victim {
        Victim::Operation => {
            return scene.sh(joiner, &format!("systemctl kill --signal=KILL {UNIT}")).map(drop);
        }
        Victim::Controller => kill_controller(nodes, mark)?,
        Victim::Member => scene.lab.kill(nodes[0])?,
    }
    scene.sh(joiner, &format!("systemctl kill --signal=CONT {UNIT}")).map(drop)
}

/// The play whose arguments have the mark, and its connections.
pub(super) fn kill_controller(nodes: &[Node], mark: &str) -> Result<()> {
    let addresses: Vec<String> = nodes.iter().map(|node| node.address(LINKS[0])).collect();
    kill_those(|words| {
        words.contains(&mark)
            || (words[0].starts_with("ssh")
                && words.iter().any(|word| addresses.iter().any(|one| one == word)))
    })
}

/// Kills every process of this machine whose command line is of those.
fn kill_those(is_one: impl Fn(&[&str]) -> bool) -> Result<()> {
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // One that has ended meanwhile has no command line any more.
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line);
        if is_one(&line.split(['\0', ' ', '@']).collect::<Vec<_>>()) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
    }
    Ok(())
}

/// One run more joins, and nothing of a token is left.
fn whole_again(
    scene: &Scene<'_>,
    nodes: &[Node],
    number: usize,
    join: &(dyn Fn(&str, &[&str]) -> Result<Run> + Sync),
    victim: Victim,
) -> Result<()> {
    if victim == Victim::Member {
        scene.lab.start(nodes[0])?;
        // Members find each other within seconds; one that lists a node which is no member yet stays without quorum.
        let is_quorate = "corosync-quorumtool -s | grep -q 'Quorate: *Yes'";
        wait::at_most(&scene.lab, nodes[0], is_quorate, Duration::from_secs(20))?;
    }
    let again = join(&format!("{number}-again"), &[])?;
    if victim == Victim::Member && !again.is_success {
        remedied(scene, nodes, number, &again, join)?;
    } else {
        ensure!(again.is_success, "one run more does not join: {}", again.messages());
    }
    scene.healthy(nodes)?;
    nothing_left(scene, nodes)?;
    let running = "cat /var/lib/sddc-pve/operations/*.json | grep -c '\"state\":\"running\"' || true";
    let output = scene.sh(nodes[1], running)?;
    ensure!(output.trim() == "0", "an operation is left unended: {output}");
    Ok(())
}

/// A member that lost its power after it had listed the joiner is alone without quorum: what is said then is what helps.
fn remedied(
    scene: &Scene<'_>,
    nodes: &[Node],
    number: usize,
    refused: &Run,
    join: &(dyn Fn(&str, &[&str]) -> Result<Run> + Sync),
) -> Result<()> {
    let output = refused.messages();
    let expected = "pvecm expected 1";
    let delnode = format!("pvecm delnode {}", nodes[1]);
    ensure!(output.contains(expected) && output.contains(&delnode), "the remedy is not named: {output}");
    delist(scene, nodes[0], nodes[1])?;
    println!("    a person had to say {expected:?} and {delnode:?}");
    let again = join(&format!("{number}-remedied"), &[])?;
    ensure!(again.is_success, "the remedy does not help: {}", again.messages());
    Ok(())
}

/// Root's password on the member is the one of before, at once or when its time is up. Its timer must be set, and is not
/// waited for: `auto` does that.
fn no_password(scene: &Scene<'_>, member: Node, before: &str) -> Result<()> {
    let restore = "sddc-pve-restore-password";
    let timer = scene.sh(member, &format!("systemctl is-active {restore}.timer || true"))?;
    if timer.trim() == "active" {
        let left = scene.sh(
            member,
            &format!("date +%s; date +%s -d \"$(systemctl show -P NextElapseUSecRealtime {restore}.timer)\""),
        )?;
        let times: Vec<i64> = left.lines().map(str::parse).collect::<Result<_, _>>()?;
        ensure!(times[1] - times[0] <= LONG as i64 + 60, "the timer comes too late: {left}");
        scene.sh(member, &format!("systemctl start {restore}.service"))?;
    }
    wait::until_ok("the end of the join or its timer restores the password", || {
        same("root's entry in /etc/shadow", &before.to_owned(), &shadow(scene, member)?)?;
        same("what is left of a temporary password", &String::new(), &scene.sh(member, LEFT)?)
    })
}
