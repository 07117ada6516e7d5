//! Tests update.yml and maintenance.yml. Three nodes are rebooted one after another while a watcher samples quorum and
//! guests. Other cases cover a node that does not come back and a killed dpkg. The packages are real and come from a
//! local repository on each node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::play::Run;
use crate::lab::Node;
use crate::{stop_at_step, wait};

/// Publishes version `$1` of a package in the node's local repository. Updating the package takes a few seconds and
/// requests a reboot.
pub(crate) const PUBLISH_SCRIPT: &str = r#"
    set -e
    package=/root/package; rm -rf "$package"; mkdir -p "$package/DEBIAN" /srv/repository
    printf 'Package: lab-sample\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDescription: asks for a reboot\n' "$1" >"$package/DEBIAN/control"
    printf '#!/bin/sh\n[ -z "$2" ] || { sleep 4; touch /run/reboot-required; echo lab-sample >>/run/reboot-required.pkgs; }\n' >"$package/DEBIAN/postinst"
    chmod 755 "$package/DEBIAN/postinst"
    file="/srv/repository/lab-sample_$1.deb"; dpkg-deb --build "$package" "$file" >/dev/null
    { cat "$package/DEBIAN/control"; echo "Filename: ./${file##*/}"; echo "Size: $(stat -c %s "$file")"; echo "SHA256: $(sha256sum "$file" | cut -d' ' -f1)"; } \
        >/srv/repository/Packages
    rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*.sources
    echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list.d/lab.list
    dpkg -s lab-sample >/dev/null 2>&1 || dpkg --install "$file" >/dev/null
"#;
const PRINT_BOOT_TIME: &str = "systemctl show --property=UserspaceTimestamp";
const PRINT_VERSION: &str = "dpkg-query --showformat='${Version}' --show lab-sample";
const DEFINE_STORAGES: &str = "printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg";

/// One observation of the cluster from outside.
#[derive(Debug)]
struct Sample {
    elapsed: Duration,
    quorate_nodes: usize,
    guests_running: Vec<bool>,
}

/// Runs rolling updates on one cluster, first without guests and then with them.
pub fn rolling(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    without_guests(ctx, &nodes)?;
    with_guests(ctx, &nodes)?;
    ctx.lab.down(false)
}

/// Updates pve2, which runs a VM, with `pve_update_evacuate=reboot` and with `pve_update_reboot=always`.
pub fn options(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let node = nodes[1];
    start_guests(ctx, &nodes)?;
    publish(ctx, &nodes, "1")?;
    publish(ctx, &[node], "2")?;
    let preview = ctx.play("update.yml", "preview").args(["--check"]).succeed()?.output;
    ensure!(
        preview.contains("No reboot is expected on pve2") && preview.contains("pve_update_evacuate=reboot"),
        "{preview}"
    );
    // Returns whether the VM has migrated, and whether its node has rebooted.
    let effects = |label: &str, reboot: &str| -> Result<[bool; 2]> {
        let observe = || {
            ["stat -c %y /var/lib/pve-lab/shared/running/pve2/100", PRINT_BOOT_TIME]
                .map(|command| ctx.sh(node, command))
        };
        let reboot = format!(
            r#"{{"pve_update_reboot": "{{{{ '{reboot}' if inventory_hostname == '{node}' else 'auto' }}}}"}}"#
        );
        let [started, booted] = observe();
        ctx.play("update.yml", label)
            .args(QUICK_ARGS)
            .args(["-e", "pve_update_evacuate=reboot", "-e", &reboot])
            .succeed()?;
        ctx.sh(node, "qm status 100 | grep -q running")?;
        let [started_after, booted_after] = observe();
        Ok([started? != started_after?, booted? != booted_after?])
    };
    ensure_eq("effects without a reboot", &[false, false], &effects("in-service", "never")?)?;
    ensure_version(ctx, &[node], "2")?;
    // The package requests its reboot only while it is being installed.
    ctx.sh(node, "rm /run/reboot-required*")?;
    publish(ctx, &[node], "3")?;
    ensure_eq("effects of an unexpected reboot", &[true, true], &effects("unexpected", "auto")?)?;
    ensure_eq("effects of a requested reboot", &[true, true], &effects("always", "always")?)?;
    ctx.lab.down(false)
}

pub(crate) fn publish(ctx: &ScenarioContext<'_>, nodes: &[Node], version: &str) -> Result<()> {
    for node in nodes {
        ctx.lab.write(*node, "/root/publish.sh", PUBLISH_SCRIPT)?;
        ctx.sh(*node, &format!("sh /root/publish.sh {version}"))?;
    }
    Ok(())
}

fn ensure_version(ctx: &ScenarioContext<'_>, nodes: &[Node], version: &str) -> Result<()> {
    nodes.iter().try_for_each(|node| {
        ensure_eq(&format!("version on {node}"), &version.to_owned(), &ctx.sh(*node, PRINT_VERSION)?)
    })
}

/// Tests a cluster without HA or guests. A node that does not come back stops the update, as does a killed dpkg, and
/// the next run completes it in both cases.
fn without_guests(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    publish(ctx, nodes, "1")?;
    publish(ctx, nodes, "2")?;
    let before = ctx.baseline(nodes)?;
    let preview = ctx.play("update.yml", "check").args(["--check"]).succeed()?;
    ensure!(
        preview.output.contains("1 package (lab-sample)"),
        "the packages are not reported:\n{}",
        preview.output
    );
    ctx.ensure_unchanged_except(&before, &["/etc/pve"])?;

    ctx.lab.set_stays_off(nodes[1], true)?;
    let args = ["-e", "pve_update_boot_timeout=60"];
    let run = ctx.play("update.yml", "stays-off").args(args).run()?;
    ensure_failed(&run, &["pve2 did not come back"])?;
    let state = ["finished nodes: pve1", "pve2 is not finished", "not started: pve3"];
    ensure!(state.iter().all(|line| run.output.contains(line)), "the state is not reported:\n{}", run.output);
    ctx.lab.set_stays_off(nodes[1], false)?;
    for node in [nodes[0], nodes[2]] {
        let quorum = ctx.sh(node, "corosync-quorumtool -s | grep Quorate:")?;
        ensure!(quorum.contains("Yes"), "{node} is not quorate while pve2 is off: {quorum}");
    }
    ensure_eq("version on pve3", &"1".to_owned(), &ctx.sh(nodes[2], PRINT_VERSION)?)?;
    let run = ctx.play("update.yml", "still-off").run()?;
    ensure!(!run.is_success, "the update continued while pve2 was off");
    ensure_eq("version on pve3", &"1".to_owned(), &ctx.sh(nodes[2], PRINT_VERSION)?)?;
    ctx.lab.start(nodes[1])?;
    ctx.await_healthy(nodes)?;

    let run = kill_during_dpkg(ctx, nodes[2])?;
    ensure!(!run.is_success, "the update succeeded although dpkg was killed");
    ctx.play("update.yml", "resumed").succeed()?;
    ensure_version(ctx, nodes, "2")?;
    let second_run = ctx.play("update.yml", "again").succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

/// Runs the update and kills the node's operation, including dpkg, while a package is being configured.
fn kill_during_dpkg(ctx: &ScenarioContext<'_>, node: Node) -> Result<Run> {
    let is_configuring = "pgrep -f '[l]ab-sample.postinst' >/dev/null";
    let kill = format!("systemctl kill --signal=KILL {}", stop_at_step::UNIT);
    thread::scope(|threads| {
        let play = threads.spawn(|| ctx.play("update.yml", "killed").run());
        wait::run_when(&ctx.lab, node, is_configuring, &kill)?;
        play.join().map_err(|_| anyhow!("the playbook thread panicked"))?
    })
}

/// Starts a VM that can be migrated on pve2, and an HA-managed container on pve3.
pub(crate) fn start_guests(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.sh(nodes[0], DEFINE_STORAGES)?;
    let create_vm = "printf 'memory: 64\\nname: web\\nscsi0: shared:100/a.qcow2\\n' >/etc/pve/nodes/pve2/qemu-server/100.conf; qm start 100";
    ctx.sh(nodes[1], create_vm)?;
    let create_container = "printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/nodes/pve3/lxc/101.conf; pct start 101; \
              ha-manager add ct:101 --state started";
    ctx.sh(nodes[2], create_container)?;
    ctx.wait_until(nodes[0], "ha-manager status | grep -q 'ct:101 (pve3, started)'")
}

fn with_guests(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    start_guests(ctx, nodes)?;
    publish(ctx, nodes, "3")?;
    let boot_times: Vec<String> =
        nodes.iter().map(|node| ctx.sh(*node, PRINT_BOOT_TIME)).collect::<Result<_>>()?;

    let run = ensure_available_during(ctx, nodes, || ctx.play("update.yml", "rolling").succeed())?;
    println!("  three nodes updated in {:.0} s", run.elapsed.as_secs_f64());
    // The nodes are queried once at the start, once for the forecast in the summary, and three times for each node:
    // before its guests leave, before its reboot, and before the guests return.
    let queries = run.output.matches("inventory : Gather each node's capacity for guests").count();
    ensure_eq("number of capacity queries", &11, &queries)?;
    ensure_version(ctx, nodes, "3")?;
    for (node, before) in nodes.iter().zip(&boot_times) {
        ensure!(ctx.sh(*node, PRINT_BOOT_TIME)? != *before, "{node} was not rebooted");
    }
    ctx.sh(nodes[1], "qm list | grep -q 'web.*running'")?;
    ctx.sh(nodes[2], "pct list | grep -q '101 *running'")?;
    ctx.await_healthy(nodes)
}

/// Runs `work`, which reboots nodes. Quorum must hold and the VM must run throughout; the container may be stopped only
/// while it moves.
pub(crate) fn ensure_available_during<T: Send>(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let (result, samples) = sample_during(ctx, nodes, work)?;
    let lost: Vec<&Sample> = samples.iter().filter(|sample| sample.quorate_nodes < 2).collect();
    ensure!(lost.is_empty(), "quorum was lost: {lost:?}");
    ensure!(samples.iter().any(|sample| sample.quorate_nodes == 2), "no sample shows a node as offline");
    ensure_eq("longest downtime of the VM", &Duration::ZERO, &longest_downtime(&samples, 0))?;
    let downtime = longest_downtime(&samples, 1);
    // A container is stopped while it moves. If it stays stopped until a node returns, it was not moved.
    let was_down_until_node_returned = |pair: &[Sample]| {
        pair[0].quorate_nodes < pair[1].quorate_nodes && pair.iter().all(|sample| !sample.guests_running[1])
    };
    ensure!(
        !samples.windows(2).any(was_down_until_node_returned),
        "the container remained stopped until a node returned: {samples:?}"
    );
    println!("  {} samples; the container was stopped for at most {downtime:.1?}", samples.len());
    Ok(result)
}

/// Verifies that a guest that cannot be moved blocks maintenance without any change, unless shutting it down is
/// allowed, and that an update does not end the maintenance.
pub fn maintenance(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    start_guests(ctx, &nodes)?;
    let create_passthrough_vm = "printf 'hostpci0: 0000:01:00.0\\nmemory: 64\\n' >/etc/pve/nodes/pve3/qemu-server/102.conf; qm start 102";
    ctx.sh(nodes[2], create_passthrough_vm)?;
    let before = ctx.baseline(&nodes)?;
    let play = |label: &str, args: &[&str]| {
        let node_args = ["-e", "pve_maintenance=pve3"];
        ctx.play("maintenance.yml", label).args(node_args).args(args.iter().copied()).run()
    };
    let run = play("cannot-migrate", &[])?;
    ensure_refused(&run, &["[guest-stays]", "VM 102", "hostpci0"])?;
    ctx.ensure_unchanged_except(&before, &["/etc/pve"])?;
    let run = play("shut-down", &["-e", "pve_maintenance_shutdown=102"])?;
    ensure!(run.is_success, "{}", run.messages());
    let guest_list = ctx.sh(nodes[2], "qm list; pct list")?;
    ensure!(!guest_list.contains("running"), "guests are still running on pve3: {guest_list}");
    publish(ctx, &nodes[2..], "1")?;
    publish(ctx, &nodes[2..], "2")?;
    publish(ctx, &nodes[..2], "2")?;
    ctx.play("update.yml", "update-in-maintenance").succeed()?;
    ensure_version(ctx, &nodes, "2")?;
    ctx.sh(
        nodes[2],
        "ha-manager status | grep -q 'lrm pve3 (maintenance' && ! (qm list; pct list) | grep -q running",
    )?;
    let run = play("back", &["-e", "pve_maintenance_state=absent"])?;
    ensure!(run.is_success, "{}", run.messages());
    ctx.sh(nodes[2], "qm list | grep -q '102.*running' && pct list | grep -q '101 *running'")?;
    ensure_eq(
        "leftover maintenance records",
        &String::new(),
        &ctx.sh(nodes[0], "ls /etc/pve/priv/sddc-pve/maintenance")?,
    )?;
    ctx.lab.down(false)
}

/// Runs `work` while sampling the cluster from outside once a second. Each sample records how many nodes are quorate
/// and whether the guests are running.
fn sample_during<T: Send>(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<(T, Vec<Sample>)> {
    let is_finished = AtomicBool::new(false);
    thread::scope(|threads| {
        let watcher = threads.spawn(|| {
            let (start_time, mut samples) = (Instant::now(), Vec::new());
            while !is_finished.load(Ordering::Relaxed) {
                samples.push(take_sample(ctx, nodes, start_time));
                thread::sleep(Duration::from_secs(1));
            }
            samples
        });
        let result = work();
        is_finished.store(true, Ordering::Relaxed);
        let samples = watcher.join().map_err(|_| anyhow!("the watcher thread panicked"))?;
        result.map(|result| (result, samples))
    })
}

fn take_sample(ctx: &ScenarioContext<'_>, nodes: &[Node], start_time: Instant) -> Sample {
    let command = "corosync-quorumtool -s | grep -q 'Quorate: *Yes' && echo quorate; ls /var/lib/pve-lab/shared/running/$(hostname)";
    let outputs: Vec<String> = nodes
        .iter()
        .filter_map(|node| ctx.lab.exec(*node, &["sh", "-c", command]).ok())
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .collect();
    let is_running = |id: &str| outputs.iter().any(|text| text.lines().any(|line| line == id));
    Sample {
        elapsed: start_time.elapsed(),
        quorate_nodes: outputs.iter().filter(|text| text.starts_with("quorate")).count(),
        guests_running: vec![is_running("100"), is_running("101")],
    }
}

fn longest_downtime(samples: &[Sample], guest_index: usize) -> Duration {
    let (mut down_since, mut longest) = (None, Duration::ZERO);
    for sample in samples {
        if sample.guests_running[guest_index] {
            down_since = None;
            continue;
        }
        let downtime_start = *down_since.get_or_insert(sample.elapsed);
        // The nodes are queried one after another, so a single sample can miss a moving guest. That counts as no
        // downtime.
        longest = longest.max(sample.elapsed.saturating_sub(downtime_start));
    }
    longest
}
