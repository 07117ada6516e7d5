//! upgrade.yml: three nodes with guests, high availability and Ceph go from Proxmox VE 8.4 and Reef to 9 and Squid, and are killed on
//! the way. `lab/proof/releases` makes the nodes 8.4 with stand-in packages; apt, dpkg, ucf, corosync and Ceph's daemons are real.

use std::thread;

use anyhow::{Result, anyhow, ensure};

use super::Scenario;
use super::ceph::{await_ceph_healthy, form_with_disk_count, objects, osd_variables};
use super::play::Run;
use super::scene::{Scene, same};
use super::update::{guests, undisturbed};
use crate::lab::Node;
use crate::stop_at_step;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "major",
    what: "8.4 becomes 9 without a loss of quorum, a guest or an object, though it is killed at each step; mixed releases work",
    run: whole,
}];

const FILES: [(&str, &str); 4] = [
    ("packages.sh", include_str!("../../releases/packages.sh")),
    ("pve8.sh", include_str!("../../releases/pve8.sh")),
    ("pve8to9", include_str!("../../releases/pve8to9")),
    ("ceph", include_str!("../../releases/ceph")),
];
const VERSION: &str = "dpkg-query --showformat='${Version}' --show pve-manager";
const SOURCES: &str = "cat /etc/apt/sources.list /etc/apt/sources.list.d/*";

/// A cluster of 8.4 with guests and objects, and the hash of the objects.
fn old_cluster<'a>(scene: &Scene<'a>) -> Result<(Scene<'a>, Vec<Node>, String)> {
    let (scene, nodes) = form_with_disk_count(scene, 3, 1)?;
    guests(&scene, &nodes)?;
    scene
        .play("ceph.yml", "ceph")
        .args(["-e", "pve_ceph_filesystem=files", "-e", &osd_variables(&nodes)])
        .succeed()?;
    scene.sh(nodes[0], "ceph fs set files allow_standby_replay true")?;
    let written = objects(&scene, nodes[0], "write")?;
    for node in &nodes {
        for (name, text) in FILES {
            scene.lab.write(*node, &format!("/root/{name}"), text)?;
        }
        scene.sh(*node, "bash /root/pve8.sh")?;
    }
    Ok((scene, nodes, written))
}

fn upgrade(scene: &Scene<'_>, label: &str, args: &[&str]) -> Result<Run> {
    scene
        .play("upgrade.yml", label)
        .args(["-e", "pve_upgrade_accept=sysctl-conf"])
        .args(args.iter().copied())
        .run()
}

pub(super) fn says(run: &Run, is_success: bool, words: &[&str]) -> Result<()> {
    ensure!(run.is_success == is_success, "success is {}:\n{}", run.is_success, run.output);
    // Ansible wraps long lines.
    let output = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    words.iter().try_for_each(|word| {
        ensure!(output.contains(word), "{word:?} is not reported:\n{}", run.output);
        Ok(())
    })
}

fn whole(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes, written) = old_cluster(scene)?;
    all_findings_at_once(&scene, &nodes)?;
    undisturbed(&scene, &nodes, || {
        // A run first finishes what the one before left, and is struck at the next step.
        for step in CEPH_STEPS {
            killed_in_ceph(&scene, &nodes, step, &[])?;
        }
        for step in NODE_STEPS {
            killed(&scene, nodes[0], "upgrade", step, &[])?;
        }
        let first = upgrade(&scene, "first", &["-e", "pve_upgrade_nodes=pve1"])?;
        says(&first, true, &["pve2: waits for a later run", "Compare /etc/lab-edited.conf.dpkg-dist"])?;
        mixed(&scene, &nodes)?;
        dpkg_is_killed_and_fails(&scene, nodes[1])?;
        let words = ["there is no way back", "Deprecated config", "Reload the web interface"];
        says(&upgrade(&scene, "rest", &[])?, true, &words)
    })?;
    arrived(&scene, &nodes, &written)?;
    let again = scene.play("upgrade.yml", "again").succeed()?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)?;
    scene.lab.down(false)
}

/// Each node has something else in the way.
fn all_findings_at_once(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let vendor =
        "echo 'deb [trusted=yes] file:/srv/mirror/vendor bookworm main' >/etc/apt/sources.list.d/vendor.list";
    scene.sh(nodes[0], &format!("{vendor}; apt-mark hold lab-base"))?;
    scene.sh(
        nodes[1],
        "echo net.ipv4.ip_forward=1 >/etc/sysctl.conf; echo auto x >/etc/network/interfaces.new",
    )?;
    scene.sh(
        nodes[2],
        "printf 'hostpci0: 0000:01:00.0\\nmemory: 64\\n' >/etc/pve/local/qemu-server/102.conf; qm start 102",
    )?;
    let before = scene.untouched(nodes)?;
    let found = [
        "pve1: [ERROR held-packages] lab-base is held",
        "pve1: [ERROR third-party-sources] file:/srv/mirror/vendor",
        "pve1: [ERROR new-packages] apt fails with the sources of trixie",
        "pve2: [ERROR network-at-boot]",
        "pve2: [ERROR sysctl-conf]",
        "pve3: [ERROR guests] [guest-stays] VM 102",
        "pve_upgrade_accept=held-packages,network-at-boot,sysctl-conf,third-party-sources",
    ];
    says(&scene.play("upgrade.yml", "findings").run()?, false, &found)?;
    scene.still_but(&before, &["/etc/pve"])?;
    scene.sh(nodes[0], "rm /etc/apt/sources.list.d/vendor.list; apt-mark unhold lab-base")?;
    scene.sh(nodes[1], "rm /etc/network/interfaces.new")?;
    scene.sh(nodes[2], "qm stop 102; rm /etc/pve/local/qemu-server/102.conf")?;
    let sources = scene.sh(nodes[0], SOURCES)?;
    let predicted = upgrade(scene, "check", &["--check"])?;
    says(
        &predicted,
        true,
        &["Ceph: from release 18 to 19", "pve2: gets Proxmox VE 9", "VM 100 (web) migrates"],
    )?;
    same("sources after --check", &sources, &scene.sh(nodes[0], SOURCES)?)
}

/// pve1 has 9, the others 8.
fn mixed(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    same("version on pve2", &"8.4.14".to_owned(), &scene.sh(nodes[1], VERSION)?)?;
    // High availability might move the container to pve1.
    let waits = ["nothing was changed", "container 101", "between two releases", "release-forecast"];
    says(&scene.play("update.yml", "mixed-update").run()?, false, &waits)?;
    let site = scene.site("mixed-site", &[])?;
    same("changes of site.yml", &Vec::<String>::new(), &site.changed)?;
    let run =
        scene.play("maintenance.yml", "mixed-maintenance").args(["-e", "pve_maintenance=pve3"]).run()?;
    says(&run, false, &waits)
}

fn arrived(scene: &Scene<'_>, nodes: &[Node], written: &str) -> Result<()> {
    for node in nodes {
        same(&format!("version on {node}"), &"9.1.10".to_owned(), &scene.sh(*node, VERSION)?)?;
        for line in [
            "apt-get update --error-on=any && apt-get check",
            "test ! -e /var/lib/sddc-pve/upgrade.json && test ! -e /run/sddc-pve/upgraded",
            "grep -qx Name=nic0 /etc/systemd/network/50-sddc-pve-nic0.link",
            "grep -q 'mine = 1' /etc/lab-edited.conf",
            "grep -q 'of trixie' /etc/lvm/lvm.conf && lvmconfig devices/global_filter | grep -q rbd",
            "grep -q 'of trixie' /etc/ssh/sshd_config && sshd -T | grep -qx 'permitrootlogin yes'",
        ] {
            scene.sh(*node, line)?;
        }
    }
    scene.lab.verify_root_login(nodes, "after upgrade.yml")?;
    scene.sh(nodes[1], "qm list | grep -q 'web.*running'")?;
    scene.sh(nodes[2], "pct list | grep -q '101 *running'")?;
    scene.healthy(nodes)?;
    // Also: no noout is left.
    await_ceph_healthy(scene, nodes[0])?;
    scene.sh(nodes[0], "ceph fs get files | grep -q allow_standby_replay")?;
    let order =
        "grep -v ' 18' /var/lib/pve-lab/shared/ceph/log | sed '/^required/q' | cut -c1-3 | uniq | xargs";
    same("order of Ceph's restarts", &"mon mgr osd mds req", &scene.sh(nodes[0], order)?.trim())?;
    same("objects", &written, &objects(scene, nodes[2], "read")?.as_str())
}

const CEPH_STEPS: [&str; 12] = [
    "switch the source of Ceph",
    "install the packages of Ceph",
    "check the order",
    "restart mon",
    "wait until Ceph has recovered",
    "make Ceph wait",
    "restart osd",
    "stop Ceph from waiting",
    "leave each file system",
    "restart mds",
    "put the settings",
    "admit no older OSD",
];
const NODE_STEPS: [&str; 7] = [
    "switch the package sources",
    "fetch the packages",
    "pass the point of no return",
    "pin the names",
    "install the packages",
    "take the maintainers",
    "check that the node can boot",
];

/// A run whose operation is killed once `await_it` returns.
fn struck(
    scene: &Scene<'_>,
    node: Node,
    label: &str,
    args: &[&str],
    await_it: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let run = thread::scope(|threads| {
        let play = threads.spawn(|| upgrade(scene, &label.replace(' ', "-"), args));
        await_it()?;
        stop_at_step::kill(&scene.lab, node)?;
        play.join().map_err(|_| anyhow!("the play panicked"))?
    })?;
    println!("  killed on {node} after {:.0?} at: {label}", run.elapsed);
    says(&run, false, &["killed"])
}

/// A run that is killed at a step of Ceph's upgrade, on the first node that has it.
pub(super) fn killed_in_ceph(scene: &Scene<'_>, nodes: &[Node], step: &str, args: &[&str]) -> Result<()> {
    // The standby restarts by itself when it may no longer replay.
    let is_active = |node: &&Node| scene.sh(**node, "ceph mds stat | grep -q =$(hostname)=up:active").is_ok();
    let serving = if step == "restart mds" { nodes.iter().find(is_active) } else { None };
    killed(scene, *serving.unwrap_or(&nodes[0]), "ceph_upgrade", step, args)
}

fn killed(scene: &Scene<'_>, node: Node, kind: &str, step: &str, args: &[&str]) -> Result<()> {
    let ahead = stop_at_step::ahead(node, kind, step)?;
    struck(scene, node, step, args, || {
        ahead.struck()?.map(drop).ok_or_else(|| anyhow!("the operation ended before {step:?}"))
    })
}

/// Killed while a package is half unpacked, where `dpkg --configure -a` is not enough; then a package's script fails.
fn dpkg_is_killed_and_fails(scene: &Scene<'_>, node: Node) -> Result<()> {
    scene.sh(node, "mkfifo /root/unpacking")?;
    struck(scene, node, "dpkg", &[], || {
        // Opening returns when pve-manager's preinst reads; that waits as long as the pipe is open.
        let hold = "exec 3>/root/unpacking; rm /root/unpacking; sleep 60 >/dev/null 2>&1 &";
        ensure!(
            scene
                .lab
                .exec_within(node, &["sh", "-c", hold], lab_nodes::ready::HANG_TIMEOUT.as_secs())?
                .status
                .success(),
            "dpkg did not begin"
        );
        Ok(())
    })?;
    scene.sh(node, "touch /root/postinst-fails")?;
    says(&upgrade(scene, "postinst", &[])?, false, &["do not reboot", "a storage plugin does not load"])?;
    let back = ["-e", "pve_maintenance=pve2", "-e", "pve_maintenance_state=absent"];
    says(&scene.play("maintenance.yml", "half").args(back).run()?, false, &["is not finished"])?;
    scene.sh(node, "rm /root/postinst-fails").map(drop)
}
