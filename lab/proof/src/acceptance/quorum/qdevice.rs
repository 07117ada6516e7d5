//! Tests a quorum device for two nodes with Debian's corosync-qnetd and corosync-qdevice. The scenarios cover its
//! setup, the loss of a node, the loss of the QNetd host, its temporary removal while nodes join or leave, and its
//! complete removal. The results are verified with the corosync and NSS tools.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};
use crate::quorum_watch::{FAST_INTERVAL, start, stop_and_verify};
use crate::wait;

const ABSENT: [&str; 2] = ["-e", "pve_qdevice_state=absent"];
/// Lists any leftovers from a quorum device on a member.
const LIST_LEFTOVERS: &str = "ls -d /etc/corosync/qdevice /run/sddc-pve/qdevice 2>/dev/null; grep -n device /etc/corosync/corosync.conf; \
                      systemctl is-enabled corosync-qdevice | grep -v disabled; systemctl is-active corosync-qdevice | grep -v \
                      inactive; corosync-quorumtool -s | grep -i qdevice; true";
/// Lists exported copies of a key, which must never leave its NSS database.
const LIST_EXPORTED_KEYS: &str =
    "find /etc /run /root /tmp /var/tmp /var/lib -xdev -name '*.p12' 2>/dev/null; true";

/// A function that runs a playbook against the two nodes, given its name, a label and arguments.
type PlaybookRunner<'p> = dyn Fn(&str, &str, &[&str]) -> Result<Run> + 'p;

/// Takes one cluster through the whole life cycle of a quorum device.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(4)?;
    let (pair, host) = (&nodes[..2], nodes[2]);
    let pair_inventory = inventory(ctx, "two", "qnetd", pair, host)?;
    let play = |playbook: &str, label: &str, args: &[&str]| -> Result<Run> {
        ctx.play(playbook, label).inventory(pair_inventory.clone()).args(args.iter().copied()).run()
    };
    let succeed = |playbook: &str, label: &str, args: &[&str]| -> Result<Run> {
        let run = play(playbook, label, args)?;
        ensure!(run.is_success, "{label}: {}", run.messages());
        Ok(run)
    };
    let formation = succeed("site.yml", "form", &[])?;
    ensure!(
        formation.output.contains("sddc.pve.qdevice"),
        "the plan for two nodes does not mention the qdevice playbook"
    );
    ctx.await_healthy(pair)?;

    let before = ctx.baseline(&nodes[..3])?;
    let unused_address = host.address(LINKS[0]).replace(".13", ".250");
    let member_address = pair[1].address(LINKS[0]);
    for (label, address, id) in [
        ("unreachable", unused_address, "[qnetd-unreachable]"),
        ("member", member_address, "[host-is-member]"),
    ] {
        let run = play("qdevice.yml", label, &["-e", &format!("pve_qdevice_address={address}")])?;
        ensure_refused(&run, &[id])?;
    }
    let preview = succeed("qdevice.yml", "check", &["--check", "--diff"])?;
    ensure!(
        preview.output.contains("algorithm: ffsplit"),
        "check mode does not show the change to corosync.conf"
    );
    ensure!(!preview.changed.is_empty(), "check mode predicts no changes");
    ctx.ensure_unchanged(&before)?;

    start(&ctx.lab, pair, FAST_INTERVAL)?;
    let version = ctx.config_version(pair[0])?;
    let run = succeed("qdevice.yml", "set-up", &[])?;
    println!("  set up in {:.1} s", run.elapsed.as_secs_f64());
    stop_and_verify(&ctx.lab, pair)?;
    await_voting(ctx, pair)?;
    ensure_certificates(ctx, pair, host)?;
    ensure_eq("config_version", &(version + 1), &ctx.config_version(pair[1])?)?;
    let host_arg = format!("pve_qdevice_host={host}");
    let second_run = succeed("qdevice.yml", "again", &["-e", "pve_qdevice_group=none", "-e", &host_arg])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    let site = succeed("site.yml", "site-again", &[])?;
    ensure_eq("changes made by site.yml", &Vec::<String>::new(), &site.changed)?;

    node_loss(ctx, pair, &play)?;
    qnetd_host_loss(ctx, pair, host, &play)?;

    let three_nodes = [pair[0], pair[1], nodes[3]];
    let full_inventory = inventory(ctx, "three", "qnetd", &three_nodes, host)?;

    start(&ctx.lab, pair, FAST_INTERVAL)?;
    let run = succeed("qdevice.yml", "remove", &ABSENT)?;
    println!("  removed in {:.1} s", run.elapsed.as_secs_f64());
    stop_and_verify(&ctx.lab, pair)?;
    ensure_removed(ctx, pair, host)?;
    let second_run = succeed("qdevice.yml", "remove-again", &ABSENT)?;
    ensure_eq("changes in the second removal", &Vec::<String>::new(), &second_run.changed)?;

    ctx.play("site.yml", "join").inventory(full_inventory.clone()).succeed()?;
    ctx.await_healthy(&three_nodes)?;
    let run = ctx.play("qdevice.yml", "odd").inventory(full_inventory).run()?;
    ensure_refused(&run, &["[odd-votes]", "3 nodes"])?;
    ensure_removed(ctx, pair, host)
}

/// Grows and shrinks a cluster that has a quorum device. The first two nodes must never lose quorum.
pub fn grows(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(5)?;
    let (pair, host) = (&nodes[..2], nodes[4]);
    let play = |playbook: &str, label: &str, count: usize, args: &[&str]| -> Result<Run> {
        let hosts = inventory(ctx, label, "qnetd", &nodes[..count], host)?;
        ctx.play(playbook, label)
            .inventory(hosts)
            .args(["-e", "pve_validate_stable_for=0"])
            .args(args.iter().copied())
            .succeed()
    };
    play("site.yml", "two", 2, &[])?;
    play("qdevice.yml", "device", 2, &[])?;
    let before = ctx.baseline(&nodes)?;
    let preview = play("site.yml", "check", 3, &["--check", "--diff"])?;
    ensure!(
        preview.output.contains("algorithm: ffsplit"),
        "the preview does not show the removal of the device"
    );
    ctx.ensure_unchanged(&before)?;

    start(&ctx.lab, pair, FAST_INTERVAL)?;
    let without_qnetd_group = inventory(ctx, "unnamed", "others", &nodes[..4], host)?;
    ensure_refused(
        &ctx.play("site.yml", "unnamed").inventory(without_qnetd_group).run()?,
        &["the QNetd host is not in the inventory"],
    )?;
    await_voting(ctx, pair)?;
    play("site.yml", "four", 4, &[])?;
    await_voting(ctx, &nodes[..4])?;
    play("remove.yml", "two-left", 4, &["-e", "pve_remove=pve3,pve4"])?;
    await_voting(ctx, pair)?;

    // Reproduce the state left by a run that is interrupted before the first admission.
    let paused = serde_json::json!({"cluster_name": crate::lab::CLUSTER, "state": "paused"});
    for node in pair {
        ensure!(
            ctx.task("paused", *node, "pve_qdevice", &paused, &[])?.is_success,
            "the device was not paused"
        );
    }
    play("site.yml", "resumed", 2, &[])?;
    await_voting(ctx, pair)?;
    play("site.yml", "three", 3, &[])?;
    ctx.await_healthy(&nodes[..3])?;
    ensure_removed(ctx, &nodes[..3], host)?;
    ctx.sh(pair[0], "test ! -e /etc/pve/priv/sddc-pve/qdevice-paused")?;
    stop_and_verify(&ctx.lab, pair).map(drop)
}

/// Verifies that the surviving node stays quorate, that removing the device is refused in this state, and that the lost
/// node comes back as a member.
fn node_loss(ctx: &ScenarioContext<'_>, pair: &[Node], play: &PlaybookRunner<'_>) -> Result<()> {
    start(&ctx.lab, &pair[..1], FAST_INTERVAL)?;
    ctx.lab.kill(pair[1])?;
    await_members(ctx, pair[0], 1)?;
    let text = await_quorum_status(ctx, pair[0], |text| value(text, "Total votes:") == Some("2"))?;
    ensure!(value(&text, "Quorate:") == Some("Yes"), "{} is not quorate on its own: {text}", pair[0]);
    ctx.sh(pair[0], "touch /etc/pve/written && rm /etc/pve/written")?;
    stop_and_verify(&ctx.lab, &pair[..1])?;
    let run = play("qdevice.yml", "remove-alone", &[ABSENT[0], ABSENT[1]])?;
    ensure_refused(&run, &["[quorum-forecast]", pair[1].name().as_str()])?;
    ctx.lab.start(pair[1])?;
    ctx.await_healthy(pair)?;
    await_voting(ctx, pair)
}

/// Verifies that validation reports the loss of the QNetd host, that only its vote is lost, and that the vote returns
/// with the host.
fn qnetd_host_loss(
    ctx: &ScenarioContext<'_>,
    pair: &[Node],
    host: Node,
    play: &PlaybookRunner<'_>,
) -> Result<()> {
    ctx.sh(host, "systemctl stop corosync-qnetd")?;
    await_quorum_status(ctx, pair[0], |text| value(text, "Total votes:") == Some("2"))?;
    let run = play("check.yml", "host-down", &[])?;
    ensure!(!run.is_success, "check.yml reports no problem although the QNetd host is down");
    ensure!(run.output.contains("[qdevice-votes]"), "qdevice-votes is not reported:\n{}", run.output);
    // The playbook restarts the service that it set up.
    let run = play("qdevice.yml", "host-back", &[])?;
    ensure!(run.is_success, "{}", run.messages());
    await_voting(ctx, pair)?;
    let run = play("check.yml", "healthy", &[])?;
    ensure!(run.is_success, "check.yml: {}", run.messages());
    Ok(())
}

/// Waits until the device votes for every member and all members report that vote.
pub fn await_voting(ctx: &ScenarioContext<'_>, members: &[Node]) -> Result<()> {
    for node in members {
        await_quorum_status(ctx, *node, |text| {
            let rows = text.lines().filter(|line| line.contains("A,V,NMW")).count();
            let votes = ["Expected votes:", "Total votes:"].map(|key| value(text, key));
            rows == members.len()
                && votes == [Some((members.len() + 1).to_string().as_str()); 2]
                && text.contains("Qdevice")
        })?;
    }
    Ok(())
}

/// Verifies that each member presented its own certificate to the QNetd host, and that no key was exported from its NSS
/// database.
fn ensure_certificates(ctx: &ScenarioContext<'_>, pair: &[Node], host: Node) -> Result<()> {
    let clients = ctx.sh(host, "corosync-qnetd-tool -lv")?;
    let verified = clients.matches("client certificate verified").count();
    ensure_eq("clients verified by QNetd", &pair.len(), &verified)?;
    let mut keys = Vec::new();
    for node in pair {
        let list_keys = "certutil -K -d /etc/corosync/qdevice/net/nssdb -f /etc/corosync/qdevice/net/nssdb/pwdfile.txt 2>/dev/null";
        keys.push(ctx.sh(*node, list_keys)?);
        ensure_eq("copies of the key", &String::new(), &ctx.sh(*node, LIST_EXPORTED_KEYS)?)?;
    }
    ensure!(keys[0] != keys[1] && keys[0].contains("rsa"), "the members share a key: {keys:?}");
    ensure_eq("copies of the key on the QNetd host", &String::new(), &ctx.sh(host, LIST_EXPORTED_KEYS)?)?;
    let audit = ctx.sh(pair[0], "grep '\"operation\":\"qdevice\"' /var/log/pve-cluster-audit.jsonl")?;
    ensure!(
        audit.contains("\"refused\"") || audit.contains("\"succeeded\""),
        "the audit log does not record the operation: {audit}"
    );
    Ok(())
}

pub fn ensure_removed(ctx: &ScenarioContext<'_>, members: &[Node], host: Node) -> Result<()> {
    for node in members {
        ensure_eq("leftovers from the device", &String::new(), &ctx.sh(*node, LIST_LEFTOVERS)?)?;
        let text = ctx.sh(*node, "corosync-quorumtool -s || true")?;
        let node_count = value(&text, "Nodes:").map(str::to_owned);
        ensure_eq("expected votes", &node_count, &value(&text, "Expected votes:").map(str::to_owned))?;
    }
    let leftovers = ctx.sh(host, "ls /etc/corosync/qnetd/nssdb | grep cluster-; corosync-qnetd-tool -l")?;
    ensure_eq("leftovers on the QNetd host", &String::new(), &leftovers)
}

/// Waits until the output of corosync-quorumtool satisfies the condition, and returns that output.
fn await_quorum_status(
    ctx: &ScenarioContext<'_>,
    node: Node,
    condition: impl Fn(&str) -> bool,
) -> Result<String> {
    wait::until(&format!("the votes of {node} are as expected"), || {
        let output = ctx.lab.exec(node, &["corosync-quorumtool", "-s"])?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        Ok(if condition(&text) { Ok(text) } else { Err(text) })
    })
}

fn value<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim)
}

/// Writes a copy of the lab's inventory with only `members` as cluster nodes and with `host` in `group`, and returns
/// its path.
pub fn inventory(
    ctx: &ScenarioContext<'_>,
    name: &str,
    group: &str,
    members: &[Node],
    host: Node,
) -> Result<PathBuf> {
    let lab_inventory =
        fs::read_to_string(ctx.project.lab_inventory()).context("cannot read the lab's inventory")?;
    let is_line_of = |line: &str, node: &Node| line.split(' ').next() == Some(node.name().as_str());
    let is_node = |line: &&str| Node::first(9).iter().any(|node| is_line_of(line, node));
    let line_of = |node: &Node| {
        lab_inventory.lines().find(|line| is_line_of(line, node)).unwrap_or_default().to_owned()
    };
    let mut text = format!("[{group}]\n") + &line_of(&host) + "\n";
    for line in lab_inventory.lines().filter(|line| !is_node(line)) {
        text += &line.replace("[proxmox_nodes:vars]", "[all:vars]");
        text += "\n";
        if line == "[proxmox_nodes]" {
            for node in members {
                text += &(line_of(node) + "\n");
            }
        }
    }
    let path = ctx.dir().join(format!("{name}.ini"));
    fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}
