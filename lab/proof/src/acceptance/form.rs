//! Forming and growing a cluster with site.yml: fresh, again, in check mode, by one node more, by part of the
//! inventory.

use anyhow::{Context, Result, ensure};

use super::scene::{AT_ONCE, Scene, same};
use crate::lab::{LINKS, Node};
use crate::{quorum_watch, second_opinion};

/// What a first run over three nodes may print.
const MOST_TASKS: usize = 23;

/// Fresh nodes become one cluster; the second run changes nothing, and check mode finds nothing to do.
pub fn fresh(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.fresh(3)?;
    check_mode(scene, &nodes)?;
    // As with Ansible's defaults, which print the tasks that are skipped too.
    let first = scene.play("site.yml", "first").env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "true").succeed()?;
    let tasks = first.output.matches("\nTASK [").count();
    ensure!(tasks <= MOST_TASKS, "a first run prints {tasks} tasks, more than {MOST_TASKS}");
    scene.healthy(&nodes)?;
    let versions: Vec<u64> = nodes.iter().map(|node| scene.config_version(*node)).collect::<Result<_>>()?;
    same("config_version on each node", &vec![2; 3], &versions)?;
    let formed = |task: &str| first.changed.iter().filter(|line| line.ends_with(task)).count();
    same("creations", &1, &formed("Create the cluster"))?;
    same("admissions", &1, &formed("Admit the nodes to the cluster"))?;
    same("joins", &2, &formed("Join the cluster"))?;

    let again = scene.site("again", &[])?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)?;
    println!("  fresh {:.1} s, again {:.1} s", first.elapsed.as_secs_f64(), again.elapsed.as_secs_f64());

    let before = scene.untouched(&nodes)?;
    let run = scene.site("check-formed", &["--check", "--diff"])?;
    same("changes predicted on a formed cluster", &Vec::<String>::new(), &run.changed)?;
    scene.still(&before)
}

/// Check mode on fresh nodes shows what would be and touches nothing.
fn check_mode(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let before = scene.untouched(nodes)?;
    let traces = |node: &Node| {
        scene.sh(
            *node,
            "find /var/lib/sddc-pve /run/sddc-pve /usr/local/lib/sddc-pve -type f 2>/dev/null; true",
        )
    };
    let left_before: Vec<String> = nodes.iter().map(traces).collect::<Result<_>>()?;
    let run = scene.site("check", &["--check", "--diff"])?;
    scene.still(&before)?;
    let left_after: Vec<String> = nodes.iter().map(traces).collect::<Result<_>>()?;
    same("files of ours", &left_before, &left_after)?;
    let ring0 = format!("ring0_addr: {}", nodes[1].address(LINKS[0]));
    let ring1 = format!("ring1_addr: {}", nodes[2].address(LINKS[1]));
    let waves = ["wave 1: pve2, pve3 ", "of 3 votes, quorum 2, survives 1 failure"];
    for word in [["create", "join", "config_version", &ring0, &ring1].as_slice(), &waves].concat() {
        ensure!(run.output.contains(word), "the check run does not show {word:?}");
    }
    same("diffs of the host keys", &1, &run.output.matches("+++ after: /etc/ssh/ssh_known_hosts2").count())?;
    let would = |task: &str| run.changed.iter().filter(|line| line.ends_with(task)).count();
    same("creations predicted", &1, &would("Create the cluster"))?;
    same("joins predicted", &2, &would("Join the cluster"))?;
    Ok(())
}

/// A node that is added to the inventory joins; nobody else changes, and quorum is never lost.
pub fn fourth(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let members = scene.formed(3)?;
    let version = scene.config_version(members[0])?;
    scene.lab.up(4)?;
    let all = Node::first(4);
    let before = scene.untouched(&all)?;
    let predicted = scene.site("fourth-check", &["--check", "--diff"])?;
    scene.still(&before)?;
    let joins = predicted.changed.iter().filter(|line| line.ends_with("Join the cluster")).count();
    same("joins predicted", &1, &joins)?;
    quorum_watch::start(&scene.lab, &members, quorum_watch::OFTEN)?;
    let run = scene.site("fourth", &[])?;
    scene.healthy(&all)?;
    same("config_version", &(version + 1), &scene.config_version(members[0])?)?;
    quorum_watch::proven(&scene.lab, &members).context("while pve4 joined")?;
    // Every node learns the new one's name and host keys, and lets its corosync in: node_prepare, not the cluster.
    let joining = |line: &&String| !line.starts_with("pve4:") && !line.contains("node_prepare");
    let strangers: Vec<&str> = run.changed.iter().filter(joining).map(String::as_str).collect();
    let admission = "pve1: sddc.pve.cluster : Admit the nodes to the cluster";
    same("changes of nodes that were members", &vec![admission], &strangers)?;
    let again = scene.site("fourth-again", &[])?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)
}

/// A cluster is taken apart whole or not at all, and its nodes form one again at once.
pub fn reset(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    let before = scene.untouched(&nodes)?;
    let play = |label: &str, args: &[&str]| scene.play("reset.yml", label).args(args.iter().copied()).run();
    let confirm = ["-e", "pve_reset_confirm=sddc-cluster"];
    let guest = "/etc/pve/nodes/pve2/qemu-server/107.conf";
    let refusals: [(&str, &[&str], &str); 3] = [
        ("no-confirm", &[], "pve_reset_confirm"),
        ("other-name", &["-e", "pve_reset_confirm=prod"], "confirm is"),
        (
            "limit-other-name",
            &["-e", "pve_reset_confirm=prod", "--limit", "pve3"],
            "pve_reset_confirm is prod",
        ),
    ];
    for (label, args, word) in refusals {
        let run = play(label, args)?;
        ensure!(!run.is_success && run.output.contains(word), "{label}: not refused with {word:?}");
        scene.still(&before)?;
    }
    let limited = [confirm[0], confirm[1], "--limit", "pve3"];
    play("limit-check", &[&limited[..], &["--check", "--diff"]].concat())?;
    scene.still(&before)?;
    let run = play("limit", &limited)?;
    ensure!(run.is_success, "the reset of pve3 failed: {}", run.messages());
    scene.healthy(&nodes[..2])?;
    for node in &nodes[..2] {
        let left = scene.sh(
            *node,
            "grep -lw pve3 /etc/pve/corosync.conf /etc/pve/priv/authorized_keys; ls /etc/pve/nodes",
        )?;
        ensure!(!left.contains("pve3") && !left.contains('/'), "{node} knows pve3 still: {left}");
    }
    ensure!(scene.sh(nodes[2], second_opinion::OF_A_CLUSTER)?.is_empty(), "pve3 has something of a cluster");
    let again = play("limit-again", &limited)?;
    same("changes of the second limited reset", &Vec::<String>::new(), &again.changed)?;
    scene.site("joins-again", &AT_ONCE)?;
    scene.healthy(&nodes)?;
    let before = scene.untouched(&nodes)?;

    scene.sh(nodes[1], &format!("echo 'memory: 512' >{guest}"))?;
    let run = play("guest", &confirm)?;
    ensure!(!run.is_success && run.output.contains("107"), "a node with a guest was not refused");
    scene.sh(nodes[1], &format!("rm {guest}"))?;
    play("check", &[confirm[0], confirm[1], "--check", "--diff"])?;
    scene.still(&before)?;

    let run = play("reset", &confirm)?;
    ensure!(run.is_success, "the reset failed: {}", run.messages());
    for node in &nodes {
        let left = scene.sh(
            *node,
            &format!(
                "{}; ls /etc/pve/nodes; systemctl is-active corosync; \
                 grep -o 'root@pve.*' /etc/pve/priv/authorized_keys",
                second_opinion::OF_A_CLUSTER
            ),
        );
        let left: Vec<String> = left?
            .lines()
            .map(str::to_owned)
            .filter(|line| line.starts_with('/') || line.contains("pve"))
            .collect();
        same("what is left", &vec![node.name(), format!("root@{node}")], &left)?;
        let output = scene.lab.exec(*node, &["pvecm", "status"])?;
        same("exit status of pvecm status", &Some(2), &output.status.code())?;
    }
    let again = play("reset-again", &confirm)?;
    same("changes of the second reset", &Vec::<String>::new(), &again.changed)?;
    scene.site("form-again", &[])?;
    scene.healthy(&nodes)
}

/// Part of the inventory, or a host that is down, never leads to a cluster of its own.
pub fn never_two(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.fresh(3)?;
    let none = |when: &str| -> Result<()> {
        for node in Lab(&nodes).running(scene)? {
            let found =
                scene.sh(node, "ls /etc/pve/corosync.conf /etc/corosync/corosync.conf 2>/dev/null; true")?;
            ensure!(found.is_empty(), "{node} has {found} after {when}");
        }
        Ok(())
    };
    for limit in ["pve1", "pve2", "pve1,pve2"] {
        let run = scene.play("site.yml", &format!("limit-{limit}")).args(["--limit", limit]).run()?;
        ensure!(!run.is_success, "--limit {limit} on fresh nodes succeeded");
        ensure!(run.output.contains("pve3"), "--limit {limit} does not name the host that was left out");
        none(&format!("--limit {limit}"))?;
    }
    scene.lab.kill(nodes[2])?;
    let run = scene.play("site.yml", "unreachable").run()?;
    ensure!(!run.is_success, "the run without pve3 succeeded");
    none("a run without pve3")?;
    scene.lab.start(nodes[2])?;

    // The cluster is there, one member is down, a fourth wants in: no second cluster, no admission.
    scene.form(&nodes)?;
    scene.lab.up(4)?;
    scene.lab.kill(nodes[2])?;
    await_members(scene, nodes[0], 2)?;
    let version = scene.config_version(nodes[0])?;
    let run = scene.play("site.yml", "member-down").run()?;
    ensure!(!run.is_success, "pve4 joined while pve3 was down");
    same("config_version", &version, &scene.config_version(nodes[0])?)?;
    let found = scene.sh(Node::first(4)[3], "ls /etc/corosync/corosync.conf 2>/dev/null; true")?;
    ensure!(found.is_empty(), "pve4 has {found}");
    scene.lab.start(nodes[2])?;
    scene.healthy(&nodes)
}

struct Lab<'n>(&'n [Node]);

impl Lab<'_> {
    fn running(&self, scene: &Scene<'_>) -> Result<Vec<Node>> {
        let runs =
            |node: &&Node| scene.lab.exec(**node, &["true"]).is_ok_and(|output| output.status.success());
        Ok(self.0.iter().filter(runs).copied().collect())
    }
}

/// Waits until corosync of a node sees so many members.
pub fn await_members(scene: &Scene<'_>, node: Node, count: usize) -> Result<()> {
    let look = format!(
        "said=$(corosync-quorumtool -s); echo \"$said\"; echo \"$said\" | grep -q '^Nodes: *{count}$'"
    );
    scene.until(node, &look)?;
    // pmxcfs hears of it a moment later, and shows by the modes in /etc/pve whether there is quorum.
    let modes = "corosync-quorumtool -s | grep -q '^Quorate: *Yes' && mode=755 || mode=555; \
                 ! pgrep -x pmxcfs || [ $(stat -c %a /etc/pve/nodes) = $mode ]";
    scene.until(node, modes)
}
