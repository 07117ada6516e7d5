//! Scenarios that form and grow a cluster with site.yml: on fresh nodes, in a second run, in check mode, with an
//! additional node, and with only part of the inventory.

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::lab::{LINKS, Node};
use crate::{independent_check, quorum_watch};

/// The maximum number of tasks that a first run on three nodes may print. Includes and skipped tasks count too.
const MAX_TASKS: usize = 33;

/// Fresh nodes form one cluster. A second run changes nothing, and check mode then predicts no changes.
pub fn fresh(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    check_mode(ctx, &nodes)?;
    // Use Ansible's default, which also prints skipped tasks.
    let first_run = ctx.play("site.yml", "first").env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "true").succeed()?;
    let tasks = first_run.output.matches("\nTASK [").count();
    ensure!(tasks <= MAX_TASKS, "the first run prints {tasks} tasks, but the limit is {MAX_TASKS}");
    ctx.await_healthy(&nodes)?;
    let versions: Vec<u64> = nodes.iter().map(|node| ctx.config_version(*node)).collect::<Result<_>>()?;
    ensure_eq("config_version on each node", &vec![2; 3], &versions)?;
    let count_changed = |task: &str| first_run.changed.iter().filter(|line| line.ends_with(task)).count();
    ensure_eq("creations", &1, &count_changed("Create the cluster"))?;
    ensure_eq("admissions", &1, &count_changed("Admit the nodes to the cluster"))?;
    ensure_eq("joins", &2, &count_changed("Join the cluster"))?;

    let second_run = ctx.site("again", &[])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    println!(
        "  first run {:.1} s, second run {:.1} s",
        first_run.elapsed.as_secs_f64(),
        second_run.elapsed.as_secs_f64()
    );

    let before = ctx.baseline(&nodes)?;
    let run = ctx.site("check-formed", &["--check", "--diff"])?;
    ensure_eq("changes predicted on a formed cluster", &Vec::<String>::new(), &run.changed)?;
    // The lab cannot reach the Proxmox package sources, so this variable is only tested in check mode.
    let preview = ctx.site("sources", &["--check", "--diff", "-e", "pve_repository=no-subscription"])?.output;
    ensure!(
        preview.contains("+Components: pve-no-subscription"),
        "the preview adds no package source:\n{preview}"
    );
    ctx.ensure_unchanged(&before)
}

/// Check mode on fresh nodes shows the plan and changes nothing.
fn check_mode(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let before = ctx.baseline(nodes)?;
    let our_files = |node: &Node| {
        ctx.sh(
            *node,
            "find /var/lib/sddc-pve /run/sddc-pve /usr/local/lib/sddc-pve -type f 2>/dev/null; true",
        )
    };
    let files_before: Vec<String> = nodes.iter().map(our_files).collect::<Result<_>>()?;
    let run = ctx.site("check", &["--check", "--diff"])?;
    ctx.ensure_unchanged(&before)?;
    let files_after: Vec<String> = nodes.iter().map(our_files).collect::<Result<_>>()?;
    ensure_eq("files in our directories", &files_before, &files_after)?;
    let ring0 = format!("ring0_addr: {}", nodes[1].address(LINKS[0]));
    let ring1 = format!("ring1_addr: {}", nodes[2].address(LINKS[1]));
    let batch_fragments = ["batch 1: pve2, pve3 ", "of 3 votes, quorum 2, survives 1 failure"];
    for fragment in
        [["create", "join", "config_version", &ring0, &ring1].as_slice(), &batch_fragments].concat()
    {
        ensure!(run.output.contains(fragment), "the output of check mode does not contain {fragment:?}");
    }
    ensure_eq(
        "diffs of the host keys",
        &1,
        &run.output.matches("+++ after: /etc/ssh/ssh_known_hosts2").count(),
    )?;
    let count_predicted = |task: &str| run.changed.iter().filter(|line| line.ends_with(task)).count();
    ensure_eq("predicted creations", &1, &count_predicted("Create the cluster"))?;
    ensure_eq("predicted joins", &2, &count_predicted("Join the cluster"))?;
    Ok(())
}

/// A node that is added to the inventory joins. The existing members do not change, and quorum is never lost.
pub fn add_fourth_node(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let members = ctx.formed(3)?;
    let version = ctx.config_version(members[0])?;
    ctx.lab.up(4)?;
    let all_nodes = Node::first(4);
    let before = ctx.baseline(&all_nodes)?;
    let preview = ctx.site("fourth-check", &["--check", "--diff"])?;
    ctx.ensure_unchanged(&before)?;
    let joins = preview.changed.iter().filter(|line| line.ends_with("Join the cluster")).count();
    ensure_eq("predicted joins", &1, &joins)?;
    quorum_watch::start(&ctx.lab, &members, quorum_watch::FAST_INTERVAL)?;
    let run = ctx.site("fourth", &[])?;
    ctx.await_healthy(&all_nodes)?;
    ensure_eq("config_version", &(version + 1), &ctx.config_version(members[0])?)?;
    quorum_watch::stop_and_verify(&ctx.lab, &members).context("while pve4 was joining")?;
    // On every node, node_prepare adds the new node's name and host keys and allows its corosync traffic. These are not
    // changes to the cluster.
    let is_member_change = |line: &&String| !line.starts_with("pve4:") && !line.contains("node_prepare");
    let member_changes: Vec<&str> = run.changed.iter().filter(is_member_change).map(String::as_str).collect();
    let admission = "pve1: sddc.pve.cluster : Admit the nodes to the cluster";
    ensure_eq("changes on the existing members", &vec![admission], &member_changes)?;
    let second_run = ctx.site("fourth-again", &[])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

/// A reset either completes or changes nothing, and the nodes can form a new cluster immediately afterwards.
pub fn reset(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let before = ctx.baseline(&nodes)?;
    let play = |label: &str, args: &[&str]| ctx.play("reset.yml", label).args(args.iter().copied()).run();
    let confirm = ["-e", "pve_reset_confirm=sddc-cluster"];
    let guest_config = "/etc/pve/nodes/pve2/qemu-server/107.conf";
    let refusals: [(&str, &[&str], &str); 3] = [
        ("no-confirm", &[], "pve_reset_confirm"),
        ("other-name", &["-e", "pve_reset_confirm=prod"], "set pve_reset_confirm"),
        (
            "limit-other-name",
            &["-e", "pve_reset_confirm=prod", "--limit", "pve3"],
            "pve_reset_confirm is prod",
        ),
    ];
    for (label, args, fragment) in refusals {
        let run = play(label, args)?;
        ensure!(
            !run.is_success && run.output.contains(fragment),
            "{label}: the run was not refused with {fragment:?}"
        );
        ctx.ensure_unchanged(&before)?;
    }
    let limited = [confirm[0], confirm[1], "--limit", "pve3"];
    play("limit-check", &[&limited[..], &["--check", "--diff"]].concat())?;
    ctx.ensure_unchanged(&before)?;
    let run = play("limit", &limited)?;
    ensure!(run.is_success, "the reset of pve3 failed: {}", run.messages());
    ctx.await_healthy(&nodes[..2])?;
    for node in &nodes[..2] {
        let leftovers = ctx.sh(
            *node,
            "grep -lw pve3 /etc/pve/corosync.conf /etc/pve/priv/authorized_keys; ls /etc/pve/nodes",
        )?;
        ensure!(
            !leftovers.contains("pve3") && !leftovers.contains('/'),
            "{node} still has references to pve3: {leftovers}"
        );
    }
    ensure!(
        ctx.sh(nodes[2], independent_check::LIST_CLUSTER_FILES)?.is_empty(),
        "pve3 still has cluster files"
    );
    let second_run = play("limit-again", &limited)?;
    ensure_eq("changes in the second limited reset", &Vec::<String>::new(), &second_run.changed)?;
    ctx.site("joins-again", &QUICK_ARGS)?;
    ctx.await_healthy(&nodes)?;
    let before = ctx.baseline(&nodes)?;

    ctx.sh(nodes[1], &format!("echo 'memory: 512' >{guest_config}"))?;
    let run = play("guest", &confirm)?;
    ensure!(
        !run.is_success && run.output.contains("107"),
        "the reset of a node with a guest was not refused"
    );
    ctx.sh(nodes[1], &format!("rm {guest_config}"))?;
    play("check", &[confirm[0], confirm[1], "--check", "--diff"])?;
    ctx.ensure_unchanged(&before)?;

    let run = play("reset", &confirm)?;
    ensure!(run.is_success, "the reset failed: {}", run.messages());
    for node in &nodes {
        let leftovers = ctx.sh(
            *node,
            &format!(
                "{}; ls /etc/pve/nodes; systemctl is-active corosync; \
                 grep -o 'root@pve.*' /etc/pve/priv/authorized_keys",
                independent_check::LIST_CLUSTER_FILES
            ),
        );
        let leftovers: Vec<String> = leftovers?
            .lines()
            .map(str::to_owned)
            .filter(|line| line.starts_with('/') || line.contains("pve"))
            .collect();
        ensure_eq("leftovers after the reset", &vec![node.name(), format!("root@{node}")], &leftovers)?;
        let output = ctx.lab.exec(*node, &["pvecm", "status"])?;
        ensure_eq("exit status of pvecm status", &Some(2), &output.status.code())?;
    }
    let second_run = play("reset-again", &confirm)?;
    ensure_eq("changes in the second reset", &Vec::<String>::new(), &second_run.changed)?;
    ctx.site("form-again", &[])?;
    ctx.await_healthy(&nodes)
}

/// A run on part of the inventory, or with a host down, never creates a separate cluster.
pub fn no_second_cluster(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let assert_no_cluster = |phase: &str| -> Result<()> {
        for node in NodeSet(&nodes).running(ctx)? {
            let conf_files =
                ctx.sh(node, "ls /etc/pve/corosync.conf /etc/corosync/corosync.conf 2>/dev/null; true")?;
            ensure!(conf_files.is_empty(), "{node} has {conf_files} after {phase}");
        }
        Ok(())
    };
    for limit in ["pve1", "pve2", "pve1,pve2"] {
        let run = ctx.play("site.yml", &format!("limit-{limit}")).args(["--limit", limit]).run()?;
        ensure!(!run.is_success, "--limit {limit} on fresh nodes succeeded");
        ensure!(
            run.output.contains("pve3"),
            "the run with --limit {limit} does not mention the excluded host"
        );
        assert_no_cluster(&format!("--limit {limit}"))?;
    }
    ctx.lab.kill(nodes[2])?;
    let run = ctx.play("site.yml", "unreachable").run()?;
    ensure!(!run.is_success, "the run without pve3 succeeded");
    assert_no_cluster("a run without pve3")?;
    ctx.lab.start(nodes[2])?;

    // The cluster exists, one member is down, and a fourth node is about to join. It must neither be admitted nor
    // create a second cluster.
    ctx.form(&nodes)?;
    ctx.lab.up(4)?;
    ctx.lab.kill(nodes[2])?;
    await_members(ctx, nodes[0], 2)?;
    let version = ctx.config_version(nodes[0])?;
    let run = ctx.play("site.yml", "member-down").run()?;
    ensure!(!run.is_success, "pve4 joined while pve3 was down");
    ensure_eq("config_version", &version, &ctx.config_version(nodes[0])?)?;
    let conf_files = ctx.sh(Node::first(4)[3], "ls /etc/corosync/corosync.conf 2>/dev/null; true")?;
    ensure!(conf_files.is_empty(), "pve4 has {conf_files}");
    ctx.lab.start(nodes[2])?;
    ctx.await_healthy(&nodes)
}

struct NodeSet<'n>(&'n [Node]);

impl NodeSet<'_> {
    fn running(&self, ctx: &ScenarioContext<'_>) -> Result<Vec<Node>> {
        let is_running =
            |node: &&Node| ctx.lab.exec(**node, &["true"]).is_ok_and(|output| output.status.success());
        Ok(self.0.iter().filter(is_running).copied().collect())
    }
}

/// Waits until corosync on the node reports `count` members.
pub fn await_members(ctx: &ScenarioContext<'_>, node: Node, count: usize) -> Result<()> {
    let condition =
        format!("out=$(corosync-quorumtool -s); echo \"$out\"; echo \"$out\" | grep -q '^Nodes: *{count}$'");
    ctx.wait_until(node, &condition)?;
    // pmxcfs is notified a moment later. The file modes in /etc/pve then show whether there is quorum.
    let modes_match_quorum = "corosync-quorumtool -s | grep -q '^Quorate: *Yes' && mode=755 || mode=555; \
                 ! pgrep -x pmxcfs || [ $(stat -c %a /etc/pve/nodes) = $mode ]";
    ctx.wait_until(node, modes_match_quorum)
}
