//! Scenarios in which a node leaves the cluster. They cover every refusal, a powered-off node, a removal that is
//! killed, a removed node that boots again, and a node that leaves and rejoins. The search for leftovers uses grep and
//! ls.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::lab::{LINKS, Node};
use crate::{quorum_watch, stop_at_step};

const CLUSTER: &str = "sddc-cluster";
const LOCAL_KEYS: &str = "/root/.ssh/authorized_keys2";
const RULES: &str = "node-affinity: near\n\tresources vm:100\n\tnodes pve1:2,pve4\n";

/// Removes one node from a cluster of four.
pub fn remove(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(4)?;
    let (first, leaving_node, remaining) = (nodes[0], nodes[3], &nodes[..3]);
    ctx.sh(first, &format!("mkdir -p /etc/pve/ha; printf '{RULES}' >/etc/pve/ha/rules.cfg"))?;
    refusals_while_online(ctx, &nodes)?;
    ctx.lab.kill(leaving_node)?;
    await_members(ctx, first, 3)?;
    refusals_while_offline(ctx, &nodes)?;

    ensure!(
        !leftovers(ctx, first, leaving_node)?.is_empty(),
        "the search finds no reference to the node even before its removal"
    );
    // Add a second entry for the node's key to a local file on one member.
    let copy_key = format!(
        "sed -n 's/^\\(.*\\) root@{leaving_node}$/no-pty \\1 sync/p' /etc/pve/priv/authorized_keys >>{LOCAL_KEYS}"
    );
    ctx.sh(nodes[1], &format!("{copy_key}; grep -q ' sync$' {LOCAL_KEYS}"))?;
    quorum_watch::start(&ctx.lab, remaining, quorum_watch::FAST_INTERVAL)?;
    kill_removal(ctx, first)?;
    let version = ctx.config_version(first)?;
    let run = ctx.play("remove.yml", "remove").args(["-e", "pve_remove=pve4"]).run()?;
    // The run waits 30 s for the lock, and a lock only counts as abandoned after 120 s. Success therefore shows that
    // the lock of the killed operation was released.
    ensure!(run.is_success, "the removal failed: {}", run.messages());
    println!("  removed after kill -9 in {:.1} s, config version was {version}", run.elapsed.as_secs_f64());
    ensure_removed(ctx, remaining, leaving_node)?;
    quorum_watch::stop_and_verify(&ctx.lab, remaining)?;
    ctx.sh(nodes[1], &format!("! grep ' sync$' {LOCAL_KEYS}"))?;
    ensure_archived(ctx, first)?;
    let second_run = ctx.play("remove.yml", "again").args(["-e", "pve_remove=pve4"]).succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;

    // With its old configuration the node finds no peers. The playbook then connects to it directly and resets it so
    // that it can join again.
    ctx.lab.start(leaving_node)?;
    await_members(ctx, first, 3)?;
    let run = ctx.play("remove.yml", "booted-again").args(["-e", "pve_remove=pve4"]).succeed()?;
    ensure_eq(
        "changed tasks",
        &vec!["pve4: sddc.pve.leave : Separate the node over its own connection".to_owned()],
        &run.changed,
    )?;
    ctx.site("join-again", &[])?;
    ctx.await_healthy(&nodes)
}

/// A node leaves and rejoins with the same name and addresses, while the other members stay quorate.
pub fn rejoin(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    let (first, leaving_node) = (nodes[0], nodes[2]);
    let before = ctx.baseline(&nodes)?;
    let play = |label: &str, args: &[&str]| {
        ctx.play("rejoin.yml", label).args(["-e", "pve_rejoin=pve3"]).args(args.iter().copied()).run()
    };
    let preview = play("check", &["--check", "--diff"])?;
    ensure!(preview.is_success, "the run in check mode failed: {}", preview.messages());
    ensure!(
        preview.changed.iter().any(|line| line.starts_with("pve3") && line.ends_with("its own connection")),
        "check mode does not predict the separation of pve3: {:?}",
        preview.changed
    );
    ctx.ensure_unchanged(&before)?;
    let guest_config = "/etc/pve/nodes/pve3/qemu-server/103.conf";
    ctx.sh(leaving_node, &format!("echo 'memory: 512' >{guest_config}"))?;
    ensure_refused(&play("guest", &[])?, &["[guests]", "103"])?;
    ctx.sh(leaving_node, &format!("rm {guest_config}"))?;

    let ca_checksum = |node: Node| ctx.sh(node, "sha256sum </etc/pve/pve-root-ca.pem");
    let (original_checksum, version) = (ca_checksum(first)?, ctx.config_version(first)?);
    quorum_watch::start(&ctx.lab, &nodes[..2], quorum_watch::FAST_INTERVAL)?;
    let run = play("rejoin", &[])?;
    ensure!(run.is_success, "the node did not rejoin: {}", run.messages());
    println!("  left and rejoined in {:.1} s", run.elapsed.as_secs_f64());
    ctx.await_healthy(&nodes)?;
    quorum_watch::stop_and_verify(&ctx.lab, &nodes[..2])?;
    ensure_eq("CA certificate on the rejoined node", &original_checksum, &ca_checksum(leaving_node)?)?;
    ensure_eq("config_version", &(version + 2), &ctx.config_version(leaving_node)?)?;
    let second_run = ctx.site("again", &[])?;
    ensure_eq("changes made by site.yml", &Vec::<String>::new(), &second_run.changed)
}

fn remove_member(
    ctx: &ScenarioContext<'_>,
    label: &str,
    member: Node,
    extra_args: Value,
) -> Result<crate::acceptance::play::Run> {
    let mut args = json!({ "cluster_name": CLUSTER, "state": "absent", "nodes": [{ "name": "pve4" }] });
    if let (Some(args), Value::Object(extra_args)) = (args.as_object_mut(), extra_args) {
        args.extend(extra_args);
    }
    ctx.task(label, member, "pve_cluster_member", &args, &[])
}

/// Tests the refusals that apply while the node is running.
fn refusals_while_online(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let first = nodes[0];
    let before = ctx.baseline(nodes)?;
    ensure_refused(&remove_member(ctx, "online", first, json!({}))?, &["[node-online]"])?;
    ensure_refused(&remove_member(ctx, "own-node", nodes[3], json!({}))?, &["[own-node]"])?;
    ctx.ensure_unchanged(&before)?;
    // With one member down, quorum depends on the node that is to be removed. With two down, there is no quorum.
    ctx.lab.kill(nodes[2])?;
    await_members(ctx, first, 3)?;
    let run = ctx.play("remove.yml", "forecast").args(["-e", "pve_remove=pve4"]).run()?;
    ensure_refused(&run, &["[quorum-forecast]"])?;
    ctx.lab.kill(nodes[3])?;
    await_members(ctx, first, 2)?;
    ensure_refused(&remove_member(ctx, "no-quorum", first, json!({}))?, &["[no-quorum]", "-e pve_gone="])?;
    for node in &nodes[2..] {
        ctx.lab.start(*node)?;
    }
    ctx.await_healthy(nodes)?;
    ctx.sh(nodes[3], "systemctl stop corosync pve-cluster")?;
    await_members(ctx, first, 3)?;
    ensure_refused(&remove_member(ctx, "answers", first, json!({}))?, &["[node-answers]", "port 22"])?;
    ctx.sh(nodes[3], "systemctl start corosync pve-cluster")?;
    ctx.await_healthy(nodes)
}

/// Tests the refusals that apply even though the node is powered off.
fn refusals_while_offline(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let first = nodes[0];
    let manager_status =
        r#"{"node_status":{"pve4":"unknown"},"service_status":{"vm:100":{"node":"pve4","state":"fence"}}}"#;
    let link0_address = nodes[3].address(LINKS[0]).replace(".14", ".15");
    let link1_address = nodes[3].address(LINKS[1]).replace(".14", ".15");
    let admit_pve5 = format!(
        "pvesh create /cluster/config/nodes/pve5 --link0 {link0_address} --link1 {link1_address} --apiversion 1"
    );
    let cases: [(&str, &str, &str, String, String); 5] = [
        (
            "guests",
            "104",
            "{}",
            "echo memory: 512 >/etc/pve/nodes/pve4/qemu-server/104.conf".into(),
            "rm /etc/pve/nodes/pve4/qemu-server/104.conf".into(),
        ),
        (
            "ha-active",
            "active",
            "{}",
            "cd /etc/pve/nodes/pve4; cp lrm_status /root/lrm; echo '{\"state\":\"active\"}' >lrm_status"
                .into(),
            "cp /root/lrm /etc/pve/nodes/pve4/lrm_status".into(),
        ),
        (
            "ha-resources",
            "vm:100",
            "{}",
            format!("echo '{manager_status}' >/etc/pve/ha/manager_status"),
            "rm /etc/pve/ha/manager_status".into(),
        ),
        (
            "replication",
            "100-0",
            "{}",
            "printf 'local: 100-0\\n\\ttarget pve4\\n' >/etc/pve/replication.cfg".into(),
            "rm /etc/pve/replication.cfg".into(),
        ),
        (
            "pending-admission",
            "pve5",
            "{}",
            admit_pve5,
            "pvecm delnode pve5; rm -r /etc/pve/nodes/pve5".into(),
        ),
    ];
    // The HA manager would correct the state that is faked here.
    let control_ha_managers = |action: &str| {
        nodes[..3]
            .iter()
            .try_for_each(|node| ctx.sh(*node, &format!("systemctl {action} pve-ha-crm")).map(drop))
    };
    control_ha_managers("stop")?;
    for (id, fragment, args, set_up, clean_up) in cases {
        ctx.sh(first, &set_up).context(id)?;
        let run = remove_member(ctx, id, first, serde_json::from_str(args)?)?;
        ensure_refused(&run, &[&format!("[{id}]"), fragment])?;
        if id == "replication" {
            let run = ctx.task(
                "replication-ignored",
                first,
                "pve_cluster_member",
                &json!({ "cluster_name": CLUSTER, "state": "absent", "nodes": [{ "name": "pve4" }], "ignore": [id] }),
                &["--check", "--diff"],
            )?;
            ensure!(run.is_success, "the replication check cannot be ignored: {}", run.messages());
        }
        ctx.sh(first, &clean_up).context(id)?;
    }
    control_ha_managers("start")
}

/// Kills the removal while pvecm is running.
fn kill_removal(ctx: &ScenarioContext<'_>, member: Node) -> Result<()> {
    thread::scope(|threads| {
        let play = threads.spawn(|| ctx.play("remove.yml", "killed").args(["-e", "pve_remove=pve4"]).run());
        stop_at_step::kill_at(&ctx.lab, member, "remove pve4 from the cluster")?;
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        ensure!(!run.is_success, "the removal succeeded although its process was killed");
        let locks = ctx.sh(member, "ls /etc/pve/priv/lock")?;
        ensure!(
            locks.contains("sddc-pve-nodelist"),
            "the killed operation did not leave its lock behind: {locks}"
        );
        Ok(())
    })
}

/// Lists the files that mention a node or one of its addresses. Excludes pmxcfs's own files, the record of revoked
/// keys, the host names that node_prepare maintains, and logs.
fn leftovers(ctx: &ScenarioContext<'_>, member: Node, removed: Node) -> Result<String> {
    let patterns: String = [LINKS[0], LINKS[1]]
        .iter()
        .map(|link| format!(" -e {}", removed.address(*link).replace('.', "\\.")))
        .collect();
    ctx.sh(
        member,
        &format!(
            "ls -d /etc/pve/nodes/{removed} 2>/dev/null; grep -rlsw -e {removed}{patterns} /etc/pve /etc/corosync /root/.ssh /etc/ssh \
             | grep -v -e '/etc/pve/\\.' -e /revoked-keys || true"
        ),
    )
}

/// Verifies that no member has leftovers from the removed node, and that the members form one cluster.
fn ensure_removed(ctx: &ScenarioContext<'_>, remaining: &[Node], leaving_node: Node) -> Result<()> {
    ctx.await_healthy(remaining)?;
    let versions: Vec<u64> = remaining.iter().map(|node| ctx.config_version(*node)).collect::<Result<_>>()?;
    ensure!(versions.iter().all(|version| *version == versions[0]), "config versions differ: {versions:?}");
    for node in remaining {
        let files = leftovers(ctx, *node, leaving_node)?;
        ensure!(files.is_empty(), "{node} still has these leftovers:\n{files}");
        let keys = ctx.sh(*node, "cat /root/.ssh/authorized_keys")?;
        for other in remaining {
            ensure!(keys.contains(&format!("root@{other}")), "the key of {other} is missing on {node}");
        }
        let unfinished = ctx
            .sh(*node, "cat /var/lib/sddc-pve/operations/*.json | grep -c '\"state\":\"running\"' || true")?;
        ensure!(unfinished.trim() == "0", "an unfinished operation remains on {node}");
        let votes = ctx.sh(*node, "corosync-quorumtool -s | grep 'Expected votes'")?;
        ensure!(votes.trim().ends_with('3'), "{node}: {votes}");
    }
    let rules = ctx.sh(remaining[0], "cat /etc/pve/ha/rules.cfg")?;
    ensure_eq("HA rules", &RULES.replace("pve1:2,pve4", "pve1:2"), &rules)
}

/// Verifies that the removed files were archived, readable by root only, and that the audit log records both refused
/// and successful attempts.
fn ensure_archived(ctx: &ScenarioContext<'_>, member: Node) -> Result<()> {
    let archives =
        ctx.sh(member, "cd /var/lib/sddc-pve/removed && stat -c '%a %U %n' *.tar.gz && tar tzf *.tar.gz")?;
    ensure!(archives.starts_with("600 root "), "the archive is not restricted to root: {archives}");
    for file in ["etc/pve/nodes/pve4/pve-ssl.key", "etc/pve/nodes/pve4/pve-ssl.pem"] {
        ensure!(archives.contains(file), "{file} is missing from the archive: {archives}");
    }
    let audit = ctx.sh(member, "grep '\"operation\":\"remove\"' /var/log/pve-cluster-audit.jsonl")?;
    ensure!(
        audit.contains("\"refused\"") && audit.contains("\"succeeded\""),
        "the audit log lacks a refused or a successful removal: {audit}"
    );
    Ok(())
}
