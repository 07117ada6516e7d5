//! Scenario for reinstate.yml and remove.yml after the loss of a node with a replicated guest. Containers have no ZFS, so
//! `zfs list` replays the recordings of the scenario `zfs`.

use std::fs;

use anyhow::{Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::docs::procedure::{self, DEAD_NODE, Step};
use crate::lab::Node;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "failover",
    description: "reinstate.yml and remove.yml name the newest replica of a lost guest, and start it on request",
    run: failover,
}];

const NEWEST_REPLICA: &str = "container 101 has its newest replica on pve1 from ";
/// The time of the recorded replication run, which is before the guest and its job were created.
const RECORDED_RUN: &str = "1700000000";
const IS_RUNNING: &str = "pct status 101 | grep -q running";

/// Makes the node list a recorded state. The shell expands `run_time` to the time of the replication run.
fn replay_datasets(ctx: &ScenarioContext<'_>, node: Node, state: &str, run_time: &str) -> Result<()> {
    let recording = fs::read_to_string(ctx.project.path(&format!("modules/base/fake/zfs/{state}.txt")))?;
    let script = format!(
        "#!/bin/sh\nsed -n '/volume,snapshot/,$p' <<'END' | sed \"1d; s/_{RECORDED_RUN}_/_{run_time}_/\"\n{recording}END\n"
    );
    ctx.lab.write(node, "/usr/local/sbin/zfs", &script)?;
    ctx.sh(node, "chmod +x /usr/local/sbin/zfs").map(drop)
}

/// Puts container 101 on the third node, with a replica on the first, and cuts the third node's power.
pub(crate) fn lose_replicated_guest(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    replay_datasets(ctx, nodes[0], "replica", "$(date +%s)")?;
    ctx.sh(
        nodes[0],
        "printf 'zfspool: tank\\n\\tpool tank\\n' >/etc/pve/storage.cfg; \
         printf 'local: 101-0\\n\\ttarget pve1\\n\\tsource pve3\\n' >/etc/pve/replication.cfg; \
         printf 'memory: 64\\nrootfs: tank:subvol-101-disk-0\\n' >/etc/pve/nodes/pve3/lxc/101.conf",
    )?;
    ctx.lab.kill(nodes[2])?;
    ctx.wait_until(nodes[0], "corosync-quorumtool -s | grep -q '^Total votes: *2'")
}

fn failover(ctx: &ScenarioContext<'_>) -> Result<()> {
    let [check, reinstate, remove_and_start] = procedure::steps(ctx.project.root(), DEAD_NODE)?;
    let follow = |step: &Step, label| {
        ctx.play(&format!("{}.yml", step.playbook()), label).args(step.args("node3", "pve3"))
    };
    let nodes = ctx.formed(3)?;
    lose_replicated_guest(ctx, &nodes)?;
    ensure_failed(&follow(&check, "check").run()?, &["[node-off]"])?;
    ctx.lab.reinstall(nodes[2])?;
    replay_datasets(ctx, nodes[2], "healthy", RECORDED_RUN)?;
    let reinstate =
        |label| ctx.play("reinstate.yml", label).args(QUICK_ARGS).args(reinstate.args("node3", "pve3"));
    let advice = reinstate("reinstate").succeed()?.output;
    ensure!(advice.contains(NEWEST_REPLICA) && advice.contains("-e pve_failover_guests=101"), "{advice}");
    reinstate("reinstate-start").args(["-e", "pve_failover_guests=101"]).succeed()?;
    ctx.sh(nodes[0], &format!("{IS_RUNNING} && pct stop 101 && rm /etc/pve/lxc/101.conf"))?;

    lose_replicated_guest(ctx, &nodes)?;
    let remove = |label| ctx.play("remove.yml", label).args(["-e", "pve_remove=pve3"]);
    let before = ctx.baseline(&nodes[..2])?;
    ensure_failed(&remove("refused").run()?, &[NEWEST_REPLICA, "pve_failover_guests"])?;
    follow(&remove_and_start, "preview").args(["--check"]).succeed()?;
    ctx.ensure_unchanged(&before)?;
    replay_datasets(ctx, nodes[0], "replica", RECORDED_RUN)?;
    let doubtful = follow(&remove_and_start, "doubtful").run()?;
    ensure_failed(&doubtful, &["may belong to an earlier guest", "101@pve1"])?;
    remove("remove").args(["-e", "pve_failover_guests=101@pve1"]).succeed()?;
    let leftovers =
        ctx.sh(nodes[0], &format!("{IS_RUNNING} && cat /etc/pve/replication.cfg && ls /etc/pve/nodes"))?;
    ensure_eq("jobs and nodes", &"pve1\npve2\n", &leftovers.as_str())?;
    ctx.lab.down(false)
}
