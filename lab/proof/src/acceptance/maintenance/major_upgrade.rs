//! Tests upgrade.yml. Three nodes with guests, HA and Ceph are upgraded from Proxmox VE 8.4 and Reef to Proxmox VE 9
//! and Squid, and the upgrade is killed along the way. The scripts in `lab/proof/releases` simulate 8.4 with
//! stand-in packages; apt, dpkg, ucf, corosync and the Ceph daemons are real.

use std::thread;

use anyhow::{Result, anyhow, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::{await_ceph_healthy, form_with_disk_count, hash_objects, osd_variables};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::maintenance::update::{ensure_available_during, start_guests};
use crate::acceptance::play::Run;
use crate::lab::Node;
use crate::stop_at_step;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "major",
    description: "8.4 is upgraded to 9 without losing quorum, guests or Ceph objects, even when it is killed; mixed \
         releases work",
    run: full_upgrade,
}];

const FILES: [(&str, &str); 4] = [
    ("packages.sh", include_str!("../../../releases/packages.sh")),
    ("pve8.sh", include_str!("../../../releases/pve8.sh")),
    ("pve8to9", include_str!("../../../releases/pve8to9")),
    ("ceph", include_str!("../../../releases/ceph")),
];
const PRINT_VERSION: &str = "dpkg-query --showformat='${Version}' --show pve-manager";
const PRINT_SOURCES: &str = "cat /etc/apt/sources.list /etc/apt/sources.list.d/*";

/// Builds an 8.4 cluster with guests and Ceph objects. Also returns the hash of the objects.
fn old_cluster<'a>(ctx: &ScenarioContext<'a>) -> Result<(ScenarioContext<'a>, Vec<Node>, String)> {
    let (ctx, nodes) = form_with_disk_count(ctx, 3, 1)?;
    start_guests(&ctx, &nodes)?;
    ctx.play("ceph.yml", "ceph")
        .args(["-e", "pve_ceph_filesystem=files", "-e", &osd_variables(&nodes)])
        .succeed()?;
    ctx.sh(nodes[0], "ceph fs set files allow_standby_replay true")?;
    let objects_hash = hash_objects(&ctx, nodes[0], "write")?;
    for node in &nodes {
        for (name, text) in FILES {
            ctx.lab.write(*node, &format!("/root/{name}"), text)?;
        }
        ctx.sh(*node, "bash /root/pve8.sh")?;
    }
    Ok((ctx, nodes, objects_hash))
}

fn upgrade(ctx: &ScenarioContext<'_>, label: &str, args: &[&str]) -> Result<Run> {
    ctx.play("upgrade.yml", label)
        .args(["-e", "pve_ignore_checks=sysctl-conf"])
        .args(args.iter().copied())
        .run()
}

pub(crate) fn ensure_outcome(run: &Run, is_success: bool, fragments: &[&str]) -> Result<()> {
    ensure!(
        run.is_success == is_success,
        "unexpected outcome (success: {}):\n{}",
        run.is_success,
        run.output
    );
    // Ansible wraps long lines.
    let output = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    fragments.iter().try_for_each(|fragment| {
        ensure!(output.contains(fragment), "the output does not contain {fragment:?}:\n{}", run.output);
        Ok(())
    })
}

fn full_upgrade(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes, objects_hash) = old_cluster(ctx)?;
    all_findings_in_one_run(&ctx, &nodes)?;
    ensure_available_during(&ctx, &nodes, || {
        // Before these steps, the settings of CephFS and the package sources have been changed. The unit tests kill both
        // operations at every command.
        kill_at_step(&ctx, nodes[0], "ceph_upgrade", "put the settings", &[])?;
        kill_at_step(&ctx, nodes[0], "upgrade", "fetch the packages", &[])?;
        let first_run = upgrade(&ctx, "first", &["-e", "pve_upgrade_nodes=pve1"])?;
        ensure_outcome(
            &first_run,
            true,
            &["pve2: is left for a later run", "Compare /etc/lab-edited.conf.dpkg-dist"],
        )?;
        mixed_releases(&ctx, &nodes)?;
        dpkg_is_killed_and_fails(&ctx, nodes[1])?;
        let fragments = [
            "the only way to roll back is to reinstall the node",
            "Deprecated config",
            "Force a reload of the web interface",
            "interrupted upgrade finished on pve2; nodes upgraded in this order: pve3",
        ];
        ensure_outcome(&upgrade(&ctx, "rest", &[])?, true, &fragments)
    })?;
    ensure_upgraded(&ctx, &nodes, &objects_hash)?;
    let second_run = ctx.play("upgrade.yml", "again").succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ctx.lab.down(false)
}

/// Creates different upgrade blockers on each node, and verifies that one run reports all of them.
fn all_findings_in_one_run(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let add_vendor_source =
        "echo 'deb [trusted=yes] file:/srv/mirror/vendor bookworm main' >/etc/apt/sources.list.d/vendor.list";
    ctx.sh(nodes[0], &format!("{add_vendor_source}; apt-mark hold lab-base"))?;
    ctx.sh(
        nodes[1],
        "echo net.ipv4.ip_forward=1 >/etc/sysctl.conf; echo auto x >/etc/network/interfaces.new",
    )?;
    ctx.sh(
        nodes[2],
        "printf 'hostpci0: 0000:01:00.0\\nmemory: 64\\n' >/etc/pve/local/qemu-server/102.conf; qm start 102",
    )?;
    let before = ctx.baseline(nodes)?;
    let expected_findings = [
        "pve1: [ERROR held-packages] lab-base is on hold",
        "pve1: [ERROR third-party-sources] file:/srv/mirror/vendor",
        "pve1: [ERROR new-packages] APT fails with the package sources for trixie",
        "pve2: [ERROR network-at-boot]",
        "pve2: [ERROR sysctl-conf]",
        "pve3: [ERROR guests] [guest-stays] VM 102",
        "pve_ignore_checks=held-packages,network-at-boot,sysctl-conf,third-party-sources",
    ];
    ensure_outcome(&ctx.play("upgrade.yml", "findings").run()?, false, &expected_findings)?;
    ctx.ensure_unchanged_except(&before, &["/etc/pve"])?;
    ctx.sh(nodes[0], "rm /etc/apt/sources.list.d/vendor.list; apt-mark unhold lab-base")?;
    ctx.sh(nodes[1], "rm /etc/network/interfaces.new")?;
    ctx.sh(nodes[2], "qm stop 102; rm /etc/pve/local/qemu-server/102.conf")?;
    let sources = ctx.sh(nodes[0], PRINT_SOURCES)?;
    let preview = upgrade(ctx, "check", &["--check"])?;
    ensure_outcome(
        &preview,
        true,
        &["Ceph: from release 18 to 19", "pve2: will be upgraded to Proxmox VE 9", "VM 100 (web) migrates"],
    )?;
    ensure_eq("package sources after --check", &sources, &ctx.sh(nodes[0], PRINT_SOURCES)?)
}

/// Tests the other playbooks while pve1 runs release 9 and the other nodes run release 8.
fn mixed_releases(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ensure_eq("version on pve2", &"8.4.14".to_owned(), &ctx.sh(nodes[1], PRINT_VERSION)?)?;
    // HA might move the container to pve1.
    let refusal =
        ["nothing was changed", "container 101", "runs a different major release", "release-forecast"];
    ensure_outcome(&ctx.play("update.yml", "mixed-update").run()?, false, &refusal)?;
    let site = ctx.site("mixed-site", &[])?;
    ensure_eq("changes made by site.yml", &Vec::<String>::new(), &site.changed)?;
    let run = ctx.play("maintenance.yml", "mixed-maintenance").args(["-e", "pve_maintenance=pve3"]).run()?;
    ensure_outcome(&run, false, &refusal)
}

fn ensure_upgraded(ctx: &ScenarioContext<'_>, nodes: &[Node], objects_hash: &str) -> Result<()> {
    for node in nodes {
        ensure_eq(&format!("version on {node}"), &"9.1.10".to_owned(), &ctx.sh(*node, PRINT_VERSION)?)?;
        for command in [
            "apt-get update --error-on=any && apt-get check",
            "test ! -e /var/lib/sddc-pve/upgrade.json && test ! -e /run/sddc-pve/upgraded",
            "grep -qx Name=nic0 /etc/systemd/network/50-sddc-pve-nic0.link",
            "grep -q 'mine = 1' /etc/lab-edited.conf",
            "grep -q 'of trixie' /etc/lvm/lvm.conf && lvmconfig devices/global_filter | grep -q rbd",
            "grep -q 'of trixie' /etc/ssh/sshd_config && sshd -T | grep -qx 'permitrootlogin yes'",
        ] {
            ctx.sh(*node, command)?;
        }
    }
    ctx.lab.verify_root_login(nodes, "after upgrade.yml")?;
    ctx.sh(nodes[1], "qm list | grep -q 'web.*running'")?;
    ctx.sh(nodes[2], "pct list | grep -q '101 *running'")?;
    ctx.await_healthy(nodes)?;
    // This also shows that the noout flag is no longer set.
    await_ceph_healthy(ctx, nodes[0])?;
    ctx.sh(nodes[0], "ceph fs get files | grep -q allow_standby_replay")?;
    let print_restart_order =
        "grep -v ' 18' /var/lib/pve-lab/shared/ceph/log | sed '/^required/q' | cut -c1-3 | uniq | xargs";
    ensure_eq(
        "restart order of the Ceph daemons",
        &"mon mgr osd mds req",
        &ctx.sh(nodes[0], print_restart_order)?.trim(),
    )?;
    ensure_eq("objects", &objects_hash, &hash_objects(ctx, nodes[2], "read")?.as_str())
}

/// Runs the upgrade and kills its operation as soon as `await_kill_point` returns.
fn kill_upgrade_when(
    ctx: &ScenarioContext<'_>,
    node: Node,
    label: &str,
    args: &[&str],
    await_kill_point: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let run = thread::scope(|threads| {
        let play = threads.spawn(|| upgrade(ctx, &label.replace(' ', "-"), args));
        await_kill_point()?;
        stop_at_step::kill(&ctx.lab, node)?;
        play.join().map_err(|_| anyhow!("the playbook thread panicked"))?
    })?;
    println!("  killed on {node} after {:.0?} at: {label}", run.elapsed);
    ensure_outcome(&run, false, &["killed"])
}

/// Runs the upgrade and kills its operation on the node at the given step.
pub(crate) fn kill_at_step(
    ctx: &ScenarioContext<'_>,
    node: Node,
    kind: &str,
    step: &str,
    args: &[&str],
) -> Result<()> {
    let watcher = stop_at_step::watch(node, kind, step)?;
    kill_upgrade_when(ctx, node, step, args, || {
        watcher
            .await_paused()?
            .map(drop)
            .ok_or_else(|| anyhow!("the operation finished before step {step:?}"))
    })
}

/// Kills dpkg while a package is half unpacked, a state that `dpkg --configure -a` cannot repair. Then makes a package
/// script fail.
fn dpkg_is_killed_and_fails(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(node, "mkfifo /root/unpacking")?;
    kill_upgrade_when(ctx, node, "dpkg", &[], || {
        // Opening the pipe returns once the preinst script of pve-manager reads from it. The script then blocks for as
        // long as the pipe is open.
        let hold_pipe_open = "exec 3>/root/unpacking; rm /root/unpacking; sleep 60 >/dev/null 2>&1 &";
        ensure!(
            ctx.lab
                .exec_within(node, &["sh", "-c", hold_pipe_open], lab_nodes::ready::HANG_TIMEOUT.as_secs())?
                .status
                .success(),
            "dpkg did not start"
        );
        Ok(())
    })?;
    ctx.sh(node, "touch /root/postinst-fails")?;
    ensure_outcome(
        &upgrade(ctx, "postinst", &[])?,
        false,
        &["do not reboot", "a storage plugin does not load"],
    )?;
    let end_maintenance = ["-e", "pve_maintenance=pve2", "-e", "pve_maintenance_state=absent"];
    ensure_outcome(
        &ctx.play("maintenance.yml", "half").args(end_maintenance).run()?,
        false,
        &["is not finished"],
    )?;
    ctx.sh(node, "rm /root/postinst-fails").map(drop)
}
