//! Scenarios for access and connections: which keys can log in during and after a join, and what happens to a join when
//! its process is stopped or its disk is full.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::independent_check;
use crate::lab::{LINKS, Node};
use crate::wait;
use xtask::command::Cmd;

const UNIT: &str = "sddc-pve-operation.service";
const CLUSTER: &str = "sddc-cluster";

/// A key that only the joining node authorises works before, during and after both a successful and a failed join, and
/// gives access to no other node.
pub fn keys_survive(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let (member, joiner) = (nodes[0], nodes[1]);
    let key = ctx.dir().join("joiner-only");
    Cmd::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-C", "joiner-only", "-f"])
        .arg(&key)
        .read()?;
    let public_key = fs::read_to_string(key.with_extension("pub"))?;
    let authorise = format!("echo '{}' >>/root/.ssh/authorized_keys", public_key.trim());
    ctx.sh(joiner, &authorise)?;
    ensure!(can_log_in(ctx, &key, joiner), "the key does not work before the join");

    let (run, denied) =
        with_login_attempts(ctx, &key, joiner, || ctx.site("join", &["--limit", "pve1,pve2,pve3"]))?;
    run?;
    ctx.await_healthy(&nodes)?;
    ensure_eq("logins refused while pve2 was joining", &Vec::<String>::new(), &denied)?;
    ensure!(can_log_in(ctx, &key, joiner), "the key does not work after the join");
    assert_key_is_local(ctx, &key, &public_key, &nodes, joiner)?;

    // Make the join fail on the joining node by preventing corosync from starting there.
    let nodes = ctx.fresh(3)?;
    ctx.sh(joiner, &authorise)?;
    let before = ctx.baseline(&[joiner])?;
    ctx.sh(joiner, "chmod 0644 /usr/sbin/corosync")?;
    let (run, denied) = with_login_attempts(ctx, &key, joiner, || ctx.play("site.yml", "join-fails").run())?;
    let run = run?;
    ensure!(!run.is_success, "the join succeeded although corosync cannot start");
    ensure!(run.messages().contains("corosync"), "the error does not mention corosync: {}", run.messages());
    ensure_eq("logins refused during the failing join", &Vec::<String>::new(), &denied)?;
    ctx.sh(joiner, "chmod 0755 /usr/sbin/corosync")?;
    ensure!(can_log_in(ctx, &key, joiner), "the key does not work after the failed join");
    let quorum = ctx.sh(member, "corosync-quorumtool -s | grep Quorate:")?;
    ensure!(quorum.contains("Yes"), "the cluster lost quorum because of a failed join: {quorum}");
    // The changes that node_prepare made on the joining node are not part of the join, and the logrotate configuration
    // is kept along with the audit log.
    let expected_changes = [
        "/etc/logrotate.d/sddc-pve",
        "/etc/hosts",
        "/etc/ssh/ssh_known_hosts",
        "/etc/systemd",
        "/etc/sddc-pve",
        "/root/.ssh/authorized_keys2",
    ];
    ctx.ensure_unchanged_except(&before, &expected_changes)?;

    let rerun = ctx.site("join-after-failure", &[])?;
    ensure!(rerun.is_success, "the join still fails after the cause was removed");
    ctx.await_healthy(&nodes)
}

/// A join process that receives SIGTERM rolls back. If it is killed instead, the next run completes the join or rolls
/// it back. Either way, the cluster ends up healthy.
pub fn join_is_killed(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let joiner = nodes[1];
    let interrupt = |label: &str, command: &str| -> Result<Run> {
        ctx.lab.set_delay_factor(joiner, Some("3"))?;
        let run = thread::scope(|threads| {
            let play = threads.spawn(|| ctx.play("site.yml", label).run());
            let started = await_operation(ctx, joiner, "join", || play.is_finished());
            let signalled = ctx.sh(joiner, command);
            let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
            started.and(signalled).map(|_| run)
        })?;
        ensure!(!run.is_success, "the playbook succeeded although its join was interrupted ({label})");
        ctx.lab.set_delay_factor(joiner, None)?;
        Ok(run)
    };
    let run = interrupt("sigterm", &format!("systemctl stop {UNIT}"))?;
    ensure!(
        run.output.contains("it was stopped (SIGTERM)"),
        "the error does not report the cause: {}",
        run.messages()
    );
    let leftovers = ctx.sh(joiner, independent_check::LIST_CLUSTER_FILES)?;
    ensure!(leftovers.is_empty(), "the join that received SIGTERM left files behind: {leftovers}");
    // Remove the journal of the finished operation, so that it is not mistaken for the next join.
    ctx.sh(joiner, "rm /var/lib/sddc-pve/operations/*.json")?;
    interrupt("killed", &format!("systemctl kill --signal=KILL {UNIT}"))?;
    ctx.site("after-kill", &[])?;
    ctx.await_healthy(&nodes)
}

/// The module itself receives a termination signal while its operation is running. It reports this in a single JSON
/// object, the operation continues, and the next run attaches to it.
pub fn module_is_terminated(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let node = ctx.fresh(2)?[0];
    let no_args = serde_json::json!({});
    ctx.task("keep-the-binary", node, "pve_cluster_info", &no_args, &[])?;
    for (signal, name) in [("TERM", "SIGTERM"), ("HUP", "SIGHUP")] {
        ctx.lab.set_delay_factor(node, Some("3"))?;
        ctx.sh(node, &SIGNAL_MODULE_SCRIPT.replace("SIGNAL", signal))?;
        let output = ctx.sh(node, "cat /root/said; test ! -s /root/errors")?;
        let result: serde_json::Value = serde_json::from_str(&output)
            .map_err(|error| anyhow!("the output is not a single JSON object: {error}: {output:?}"))?;
        ensure!(result["failed"] == true, "the interrupted module does not report a failure: {output}");
        let msg = result["msg"].as_str().unwrap_or_default();
        ensure!(msg.contains(name), "the error does not mention {name}: {msg}");
        let state = ctx.sh(node, &format!("systemctl is-active {UNIT} || true"))?;
        ensure!(state.trim().starts_with("activ"), "the operation stopped when its module exited: {state}");
        ctx.lab.set_delay_factor(node, None)?;
        let create = serde_json::json!({ "cluster_name": CLUSTER });
        let rerun = ctx.task("create-again", node, "pve_cluster_create", &create, &[])?;
        ensure!(rerun.is_success, "the next run failed: {}", rerun.messages());
        let quorum = ctx.sh(node, "corosync-quorumtool -s | grep Quorate:")?;
        ensure!(quorum.contains("Yes"), "the cluster is not quorate: {quorum}");
        ensure_eq("config_version", &1, &ctx.config_version(node)?)?;
        ctx.lab.reset(&[node])?;
        ctx.task("keep-the-binary", node, "pve_cluster_info", &no_args, &[])?;
    }
    Ok(())
}

/// Shell script that starts the cached binary, waits until its operation is running, and sends a signal to the module
/// only.
const SIGNAL_MODULE_SCRIPT: &str = r#"
    program=$(echo /root/.ansible/tmp/sddc.pve-*/pve)
    echo '{"cluster_name": "sddc-cluster", "_ansible_module_name": "pve_cluster_create"}' |
        "$program" - >/root/said 2>/root/errors & module=$!
    until systemctl is-active --quiet sddc-pve-operation.service; do kill -0 $module || break; sleep 0.1; done
    kill -SIGNAL $module
    ! wait $module"#;

/// The joining node has no free space for corosync's files. The node is left unchanged, the cluster removes it from the
/// node list again, and the next run joins it.
pub fn disk_is_full(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let (member, joiner) = (nodes[0], nodes[2]);
    ctx.sh(joiner, "mount -t tmpfs -o size=4k,mode=755 tmpfs /etc/corosync")?;
    let run = ctx.play("site.yml", "full").run()?;
    ensure!(!run.is_success, "the join succeeded although there is no space for its files");
    let mentions = run.messages().matches("No space left").count();
    ensure!(
        mentions == 1,
        "the error reports the cause {mentions} times instead of once: {}",
        run.messages()
    );
    let leftovers =
        ctx.sh(joiner, "find /etc/corosync -type f; systemctl is-active corosync pve-cluster || true")?;
    ensure_eq("files and unit states after the failed join", &"inactive\nactive\n".to_owned(), &leftovers)?;
    ctx.await_healthy(&nodes[..2])?;
    let conf = ctx.sh(member, "cat /etc/pve/corosync.conf")?;
    ensure!(!conf.contains("pve3"), "pve3 is still in corosync.conf: {conf}");
    ctx.sh(joiner, "umount /etc/corosync")?;
    ctx.site("space-freed", &[])?;
    ctx.await_healthy(&nodes)
}

/// Waits until an operation of the given kind is running on the node. Fails if `is_finished` reports that the playbook
/// finished first.
fn await_operation(
    ctx: &ScenarioContext<'_>,
    node: Node,
    kind: &str,
    is_finished: impl Fn() -> bool,
) -> Result<()> {
    let query = format!("systemctl is-active {UNIT}; grep -ls '{kind}' /var/lib/sddc-pve/operations/*.json");
    wait::until(&format!("a {kind} operation is running on {node}"), || {
        let was_finished = is_finished();
        let output = ctx.lab.exec(node, &["sh", "-c", &query])?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if text.starts_with("active") && text.contains("/operations/") {
            return Ok(Ok(()));
        }
        ensure!(!was_finished, "the playbook finished before a {kind} operation was seen on {node}: {text}");
        Ok(Err(text))
    })
}

/// Runs `action` while repeatedly trying to log in to the node with the key. Returns the result of `action` and the
/// times of the refused attempts.
fn with_login_attempts<T>(
    ctx: &ScenarioContext<'_>,
    key: &Path,
    node: Node,
    action: impl FnOnce() -> T,
) -> Result<(T, Vec<String>)> {
    let is_finished = Arc::new(AtomicBool::new(false));
    thread::scope(|threads| {
        let stop = Arc::clone(&is_finished);
        let login_thread = threads.spawn(move || {
            let start = Instant::now();
            let (mut denied, mut attempts) = (Vec::new(), 0);
            while !stop.load(Ordering::Relaxed) {
                attempts += 1;
                if !can_log_in(ctx, key, node) {
                    denied.push(format!("{:.1} s", start.elapsed().as_secs_f64()));
                }
                thread::sleep(Duration::from_millis(500));
            }
            (denied, attempts)
        });
        let result = action();
        is_finished.store(true, Ordering::Relaxed);
        let (denied, attempts) = login_thread.join().map_err(|_| anyhow!("the login thread panicked"))?;
        ensure!(attempts > 5, "the key was tried only {attempts} times");
        Ok((result, denied))
    })
}

/// Returns whether root can log in to the node with the key.
fn can_log_in(ctx: &ScenarioContext<'_>, key: &Path, node: Node) -> bool {
    Cmd::new("ssh")
        .arg(format!("-oIdentityFile={}", key.display()))
        .args([
            "-oIdentitiesOnly=yes",
            "-oBatchMode=yes",
            "-oStrictHostKeyChecking=yes",
            "-oConnectTimeout=5",
        ])
        .arg(format!("-oUserKnownHostsFile={}", ctx.project.lab().join("known_hosts").display()))
        .args([format!("root@{}", node.address(LINKS[0])), "true".to_owned()])
        .succeeds()
}

/// Verifies that the key gives access to no node other than `key_owner`, and that it is not in the cluster's
/// authorized_keys.
fn assert_key_is_local(
    ctx: &ScenarioContext<'_>,
    key: &Path,
    public_key: &str,
    nodes: &[Node],
    key_owner: Node,
) -> Result<()> {
    let key_data = public_key.split_whitespace().nth(1).unwrap_or(public_key);
    for node in nodes {
        let count = ctx.sh(*node, &format!("grep -c '{key_data}' /etc/pve/priv/authorized_keys || true"))?;
        ensure_eq(
            "occurrences of the joining node's key in the cluster's authorized_keys",
            &"0",
            &count.trim(),
        )?;
        ensure!(
            *node == key_owner || !can_log_in(ctx, key, *node),
            "the joining node's key gives root access to {node}"
        );
    }
    Ok(())
}
