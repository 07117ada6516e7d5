//! update.yml and maintenance.yml: three nodes are rebooted one after the other while somebody looks whether quorum and guests are
//! there; a node does not come back; dpkg is killed. Packages are real ones, of a repository that lies on each node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use super::play::Run;
use super::scene::{Scene, failed, refused, same};
use crate::lab::Node;
use crate::{stop_at_step, wait};

/// Puts version `$1` of a package into the node's own repository. Updated, it asks for a reboot, and takes some seconds.
const PUBLISH: &str = r#"
    set -e
    package=/root/package; rm -rf "$package"; mkdir -p "$package/DEBIAN" /srv/repository
    printf 'Package: lab-sample\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDescription: asks for a reboot\n' "$1" >"$package/DEBIAN/control"
    printf '#!/bin/sh\n[ -z "$2" ] || { sleep 4; touch /run/reboot-required; echo lab-sample >>/run/reboot-required.pkgs; }\n' >"$package/DEBIAN/postinst"
    chmod 755 "$package/DEBIAN/postinst"
    file="/srv/repository/lab-sample_$1.deb"; dpkg-deb --build "$package" "$file" >/dev/null
    { cat "$package/DEBIAN/control"; echo "Filename: ./${file##*/}"; echo "Size: $(stat -c %s "$file")"; echo "SHA256: $(sha256sum "$file" | cut -d' ' -f1)"; } \
        >/srv/repository/Packages
    rm -f /etc/apt/sources.list.d/*.sources
    echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list.d/lab.list
    dpkg -s lab-sample >/dev/null 2>&1 || dpkg --install "$file" >/dev/null
"#;
const STARTED: &str = "systemctl show --property=UserspaceTimestamp";
const VERSION: &str = "dpkg-query --showformat='${Version}' --show lab-sample";
const STORAGE: &str = "printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg";

/// What was seen from outside at one moment.
#[derive(Debug)]
struct View {
    at: Duration,
    quorate: usize,
    running: Vec<bool>,
}

/// One cluster through all of it.
pub fn rolling(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    without_guests(scene, &nodes)?;
    with_guests(scene, &nodes)?;
    scene.lab.down(false)
}

pub(super) fn publish(scene: &Scene<'_>, nodes: &[Node], version: &str) -> Result<()> {
    for node in nodes {
        scene.lab.write(*node, "/root/publish.sh", PUBLISH)?;
        scene.sh(*node, &format!("sh /root/publish.sh {version}"))?;
    }
    Ok(())
}

fn all_have(scene: &Scene<'_>, nodes: &[Node], version: &str) -> Result<()> {
    nodes.iter().try_for_each(|node| {
        same(&format!("version on {node}"), &version.to_owned(), &scene.sh(*node, VERSION)?)
    })
}

/// No high availability, no guests: a node that does not come back stops the update, dpkg that is killed too, and the next run ends
/// both.
fn without_guests(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    publish(scene, nodes, "1")?;
    publish(scene, nodes, "2")?;
    let before = scene.untouched(nodes)?;
    let predicted = scene.play("update.yml", "check").args(["--check"]).succeed()?;
    ensure!(
        predicted.output.contains("1 package (lab-sample)"),
        "the packages are not reported:\n{}",
        predicted.output
    );
    scene.still_but(&before, &["/etc/pve"])?;

    scene.lab.set_stays_off(nodes[1], true)?;
    let args = ["-e", "pve_update_boot_timeout=60"];
    let run = scene.play("update.yml", "stays-off").args(args).run()?;
    failed(&run, &["pve2 did not come back"])?;
    scene.lab.set_stays_off(nodes[1], false)?;
    for node in [nodes[0], nodes[2]] {
        let quorum = scene.sh(node, "corosync-quorumtool -s | grep Quorate:")?;
        ensure!(quorum.contains("Yes"), "{node} is not quorate while pve2 is off: {quorum}");
    }
    same("version on pve3", &"1".to_owned(), &scene.sh(nodes[2], VERSION)?)?;
    let run = scene.play("update.yml", "still-off").run()?;
    ensure!(!run.is_success, "it goes on while pve2 is off");
    same("version on pve3", &"1".to_owned(), &scene.sh(nodes[2], VERSION)?)?;
    scene.lab.start(nodes[1])?;
    scene.healthy(nodes)?;

    let run = struck(scene, nodes[2])?;
    ensure!(!run.is_success, "it succeeds though dpkg was killed");
    scene.play("update.yml", "goes-on").succeed()?;
    all_have(scene, nodes, "2")?;
    let again = scene.play("update.yml", "again").succeed()?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)
}

/// Kills the operation of a node, dpkg with it, while it updates.
fn struck(scene: &Scene<'_>, node: Node) -> Result<Run> {
    let is_configuring = "pgrep -f '[l]ab-sample.postinst' >/dev/null";
    let kill = format!("systemctl kill --signal=KILL {}", stop_at_step::UNIT);
    thread::scope(|threads| {
        let play = threads.spawn(|| scene.play("update.yml", "struck").run());
        wait::catch(&scene.lab, node, is_configuring, &kill)?;
        play.join().map_err(|_| anyhow!("the play's thread panicked"))?
    })
}

/// A virtual machine that migrates and a container of high availability, each with its home.
pub(super) fn guests(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    scene.sh(nodes[0], STORAGE)?;
    let vm = "printf 'memory: 64\\nname: web\\nscsi0: shared:100/a.qcow2\\n' >/etc/pve/nodes/pve2/qemu-server/100.conf; qm start 100";
    scene.sh(nodes[1], vm)?;
    let ct = "printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/nodes/pve3/lxc/101.conf; pct start 101; \
              ha-manager add ct:101 --state started";
    scene.sh(nodes[2], ct)?;
    scene.until(nodes[0], "ha-manager status | grep -q 'ct:101 (pve3, started)'")
}

fn with_guests(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    guests(scene, nodes)?;
    publish(scene, nodes, "3")?;
    let started: Vec<String> = nodes.iter().map(|node| scene.sh(*node, STARTED)).collect::<Result<_>>()?;

    let run = undisturbed(scene, nodes, || scene.play("update.yml", "rolling").succeed())?;
    println!("  three nodes in {:.0} s", run.elapsed.as_secs_f64());
    // Before the first turn; and in each before guests leave, before the reboot, and before they return.
    let asked = run.output.matches("inventory : Ask the nodes what they have for guests").count();
    same("how often the nodes were asked for their room", &10, &asked)?;
    all_have(scene, nodes, "3")?;
    for (node, before) in nodes.iter().zip(&started) {
        ensure!(scene.sh(*node, STARTED)? != *before, "{node} was not rebooted");
    }
    scene.sh(nodes[1], "qm list | grep -q 'web.*running'")?;
    scene.sh(nodes[2], "pct list | grep -q '101 *running'")?;
    scene.healthy(nodes)
}

/// Does work that reboots nodes. Quorum and the VM must be there throughout, and the container off only while it moves.
pub(super) fn undisturbed<T: Send>(
    scene: &Scene<'_>,
    nodes: &[Node],
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let (done, seen) = watched(scene, nodes, work)?;
    let lost: Vec<&View> = seen.iter().filter(|view| view.quorate < 2).collect();
    ensure!(lost.is_empty(), "quorum was lost: {lost:?}");
    ensure!(seen.iter().any(|view| view.quorate == 2), "nobody saw a node away");
    same("longest time that the VM was off", &Duration::ZERO, &longest_off(&seen, 0))?;
    let off = longest_off(&seen, 1);
    // A container is off while it moves. One that stays off until a node is back has not moved.
    let has_waited =
        |pair: &[View]| pair[0].quorate < pair[1].quorate && pair.iter().all(|view| !view.running[1]);
    ensure!(!seen.windows(2).any(has_waited), "the container was off until a node was back: {seen:?}");
    println!("  {} looks; the container was off for at most {off:.1?}", seen.len());
    Ok(done)
}

/// A guest that can't move stops it, and everything is as it was.
pub fn maintenance(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    guests(scene, &nodes)?;
    let device = "printf 'hostpci0: 0000:01:00.0\\nmemory: 64\\n' >/etc/pve/nodes/pve3/qemu-server/102.conf; qm start 102";
    scene.sh(nodes[2], device)?;
    let before = scene.untouched(&nodes)?;
    let play = |label: &str, args: &[&str]| {
        let own = ["-e", "pve_maintenance=pve3"];
        scene.play("maintenance.yml", label).args(own).args(args.iter().copied()).run()
    };
    let run = play("can-t-move", &[])?;
    refused(&run, &["[guest-stays]", "VM 102", "hostpci0"])?;
    scene.still_but(&before, &["/etc/pve"])?;
    let run = play("shut-down", &["-e", "pve_maintenance_shutdown=102"])?;
    ensure!(run.is_success, "{}", run.messages());
    let left = scene.sh(nodes[2], "qm list; pct list")?;
    ensure!(!left.contains("running"), "guests are left on pve3: {left}");
    let run = play("back", &["-e", "pve_maintenance_state=absent"])?;
    ensure!(run.is_success, "{}", run.messages());
    scene.sh(nodes[2], "qm list | grep -q '102.*running' && pct list | grep -q '101 *running'")?;
    same(
        "what is kept of it",
        &String::new(),
        &scene.sh(nodes[0], "ls /etc/pve/priv/sddc-pve/maintenance")?,
    )?;
    scene.lab.down(false)
}

/// Looks every second from outside who is quorate and whether the guests run, while something is done.
fn watched<T: Send>(
    scene: &Scene<'_>,
    nodes: &[Node],
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<(T, Vec<View>)> {
    let is_over = AtomicBool::new(false);
    thread::scope(|threads| {
        let watcher = threads.spawn(|| {
            let (begin, mut seen) = (Instant::now(), Vec::new());
            while !is_over.load(Ordering::Relaxed) {
                seen.push(view(scene, nodes, begin));
                thread::sleep(Duration::from_secs(1));
            }
            seen
        });
        let done = work();
        is_over.store(true, Ordering::Relaxed);
        let seen = watcher.join().map_err(|_| anyhow!("the watcher panicked"))?;
        done.map(|done| (done, seen))
    })
}

fn view(scene: &Scene<'_>, nodes: &[Node], begin: Instant) -> View {
    let look = "corosync-quorumtool -s | grep -q 'Quorate: *Yes' && echo quorate; ls /var/lib/pve-lab/shared/running/$(hostname)";
    let printed: Vec<String> = nodes
        .iter()
        .filter_map(|node| scene.lab.exec(*node, &["sh", "-c", look]).ok())
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .collect();
    let runs = |id: &str| printed.iter().any(|text| text.lines().any(|line| line == id));
    View {
        at: begin.elapsed(),
        quorate: printed.iter().filter(|text| text.starts_with("quorate")).count(),
        running: vec![runs("100"), runs("101")],
    }
}

fn longest_off(seen: &[View], guest: usize) -> Duration {
    let (mut since, mut longest) = (None, Duration::ZERO);
    for view in seen {
        if view.running[guest] {
            since = None;
            continue;
        }
        let begun = *since.get_or_insert(view.at);
        // One look that found it between two nodes, which are asked one after the other, does not count.
        longest = longest.max(view.at.saturating_sub(begun));
    }
    longest
}
