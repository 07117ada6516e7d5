//! Scenario for validation: when a cluster has a single fault, check.yml reports exactly that problem, and it reports
//! a healthy cluster after the repair.

pub(crate) mod report;

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::ScenarioContext;
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::play::Run;
use crate::lab::Node;
use crate::wait;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "health",
        description: "check.yml reports a stopped node, a cut link, a frozen clock, a stopped service, and a login that \
             breaks migration",
        run: faults_are_reported,
    },
    Scenario {
        name: "report",
        description: "report.yml describes a cluster accurately when it is healthy, is unhealthy, contains hostile text or \
             has no quorum",
        run: report::every_cluster_state,
    },
];

/// A way to break a cluster, and its repair.
struct Fault {
    description: &'static str,
    /// The ID of the only finding that must report the fault.
    id: &'static str,
    /// Whether only the affected node reports the fault, rather than every reachable node.
    is_local: bool,
    inject: fn(&ScenarioContext<'_>, Node) -> Result<()>,
    repair: fn(&ScenarioContext<'_>, Node) -> Result<()>,
}

const REPLACE_CERTIFICATE: &str = "cd /etc/pve/nodes/$(hostname) && cp pve-ssl.pem /root/kept.pem && openssl req -x509 -newkey \
                           rsa:2048 -nodes -keyout /dev/null -subj /CN=$(hostname) -days 7 -out /root/other.pem 2>/dev/null \
                           && cp /root/other.pem pve-ssl.pem";

const FAULTS: &[Fault] = &[
    Fault {
        description: "a node is powered off",
        id: "node-off",
        is_local: false,
        inject: |ctx, node| ctx.lab.kill(node),
        repair: |ctx, node| ctx.lab.start(node),
    },
    Fault {
        description: "one link is cut",
        id: "links-connected",
        is_local: false,
        inject: |ctx, node| ctx.lab.unplug(node, Some("1".parse()?)),
        repair: |ctx, node| ctx.lab.plug_in(node, Some("1".parse()?)),
    },
    Fault {
        description: "chrony is frozen",
        id: "time-synchronised",
        is_local: true,
        inject: |ctx, node| ctx.sh(node, "systemctl kill --signal=STOP chrony").map(drop),
        repair: |ctx, node| ctx.sh(node, "systemctl kill --signal=CONT chrony").map(drop),
    },
    Fault {
        description: "a certificate is replaced",
        id: "certificates",
        is_local: true,
        inject: |ctx, node| ctx.sh(node, REPLACE_CERTIFICATE).map(drop),
        repair: |ctx, node| {
            ctx.sh(node, "cp /root/kept.pem /etc/pve/nodes/$(hostname)/pve-ssl.pem").map(drop)
        },
    },
    Fault {
        description: "one node has a different corosync.conf",
        id: "config-current",
        is_local: true,
        inject: |ctx, node| {
            let command = "cp /etc/corosync/corosync.conf /root/kept.conf && sed -i s/token/tokem/ /etc/corosync/corosync.conf";
            ctx.sh(node, command).map(drop)
        },
        repair: |ctx, node| ctx.sh(node, "cp /root/kept.conf /etc/corosync/corosync.conf").map(drop),
    },
];

/// Faults that make the last node unusable: the shell commands that break and repair it, the ID of the only expected
/// finding, and a fragment of its message.
const UNUSABLE_NODE_FAULTS: [(&str, &str, &str, &str); 13] = [
    (
        "echo \"migration: secure,network=$(ip route show dev nic1 | cut -d' ' -f1)\" >>/etc/pve/datacenter.cfg; \
         harden \"ListenAddress $(ip route show dev vmbr0 proto kernel | grep -o 'src [0-9.]*' | cut -c5-)\"",
        "harden",
        "migration-login",
        "in the migration network",
    ),
    ("harden 'HostKey /etc/ssh/ssh_host_ed25519_key'", "harden", "migration-login", "ssh_host_rsa_key"),
    ("harden 'AllowTcpForwarding no'", "harden", "migration-login", "AllowTcpForwarding no"),
    // sshd is not reloaded, so it still accepts logins.
    (
        "echo 'NoSuchOption yes' >/etc/ssh/sshd_config.d/00-hardened.conf",
        "harden",
        "migration-login",
        "correct sshd_config",
    ),
    (
        "echo 'Port 2222' >/etc/ssh/ssh_config.d/00-port.conf",
        "rm /etc/ssh/ssh_config.d/00-port.conf",
        "migration-login",
        "SSH client configuration",
    ),
    ("sed -i '1i echo Welcome' /root/.bashrc", "sed -i 1d /root/.bashrc", "migration-login", ".bashrc"),
    (
        "iptables -w -I INPUT ! -i lo -p tcp --dport 8006 -j REJECT",
        "iptables -w -D INPUT ! -i lo -p tcp --dport 8006 -j REJECT",
        "api-reachable",
        "open TCP port 8006",
    ),
    ("systemctl stop pve-cluster", "systemctl start pve-cluster", "services-enabled", "sddc.pve.recover"),
    (
        "systemctl stop pve-cluster; touch /etc/pve/restored.cfg",
        "rm /etc/pve/restored.cfg; systemctl start pve-cluster",
        "services-enabled",
        "move restored.cfg out",
    ),
    ("systemctl stop pveproxy", "systemctl start pveproxy", "services-enabled", "--now pveproxy"),
    ("systemctl stop pvedaemon", "systemctl start pvedaemon", "services-enabled", "--now pvedaemon"),
    ("systemctl stop pvestatd", "systemctl start pvestatd", "services-enabled", "--now pvestatd"),
    ("systemctl stop corosync", "systemctl start corosync", "services-enabled", "--now corosync"),
];
const HARDEN_FUNCTION: &str =
    "harden() { echo \"$1\" >/etc/ssh/sshd_config.d/00-hardened.conf; systemctl reload ssh; }";

/// The maximum number of lines that check.yml may print, including Ansible's own.
const MAX_LINES: usize = 25;

/// Verifies that a run of check.yml failed with a single cause, and reported it once and briefly.
pub(crate) fn assert_single_cause(run: &Run, id: &str, fragments: &[&str]) -> Result<()> {
    ensure!(!run.is_success, "check.yml succeeded instead of reporting {id}");
    let causes = run.output.lines().filter(|line| line.starts_with("ERROR ")).count();
    let text = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_reported = causes == 1
        && text.contains(&format!("[{id}"))
        && fragments.iter().all(|fragment| text.contains(fragment));
    ensure!(is_reported, "expected {id} as the only cause, with {fragments:?}:\n{}", run.output);
    let count = run.output.lines().count();
    ensure!(count <= MAX_LINES, "check.yml prints too many lines ({count}):\n{}", run.output);
    Ok(())
}

/// check.yml fails and reports each fault once. After the repair, it reports that the cluster is healthy.
pub fn faults_are_reported(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let target = nodes[2];
    let await_healthy = |label: &str| -> Result<()> {
        let output = wait::until(&format!("{label}: check.yml reports a healthy cluster"), || {
            let run = ctx.play("check.yml", label).run()?;
            Ok(if run.is_success { Ok(run.output) } else { Err(run.output) })
        })?;
        let is_reported = output.lines().any(|line| line.ends_with("is healthy: 3 nodes, 3 of 3 votes"));
        ensure!(is_reported, "the output does not report that the cluster is healthy:\n{output}");
        ensure!(output.contains("Survives: the failure of any 1 node"), "the forecast is missing:\n{output}");
        Ok(())
    };
    await_healthy("healthy")?;
    for fault in FAULTS {
        (fault.inject)(ctx, target)?;
        match fault.id {
            "node-off" => await_members(ctx, nodes[0], 2)?,
            "links-connected" => ctx.wait_until(nodes[0], "corosync-cfgtool -s | grep -q disconnected")?,
            _ => {}
        }
        let run = ctx.play("check.yml", fault.id).env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "1").run();
        (fault.repair)(ctx, target)?;
        let run = run?;
        // A finding that all reachable nodes share is shown without their names.
        let seen_by = if fault.is_local { format!(", seen by {target}") } else { String::new() };
        assert_single_cause(&run, fault.id, &[&target.name(), &format!("[{}{seen_by}]", fault.id)])?;
        // A frozen chrony cannot be queried.
        let was_evaluated = fault.id == "time-synchronised" || !run.output.contains("could not check");
        ensure!(
            was_evaluated,
            "{} could not be evaluated, so it did not detect the fault:\n{}",
            fault.id,
            run.output
        );
        println!("  {}: {}", fault.description, fault.id);
        await_healthy(&format!("repaired-{}", fault.id))?;
    }
    for (number, (inject, repair, id, fragment)) in UNUSABLE_NODE_FAULTS.into_iter().enumerate() {
        ctx.sh(target, &format!("{HARDEN_FUNCTION}; {inject}"))?;
        let run = ctx.play("check.yml", &format!("unusable-{number}")).run();
        ctx.sh(target, &format!("{HARDEN_FUNCTION}; {repair}"))?;
        assert_single_cause(&run?, id, &[&target.name(), fragment]).with_context(|| inject)?;
        ctx.await_healthy(&nodes)?;
    }
    await_healthy("usable")?;
    only_the_accepted_node_may_be_off(ctx, &nodes)?;
    await_healthy("all-on")
}

/// Accepting the absence of the last node lets check.yml succeed without it, but not without a second node.
fn only_the_accepted_node_may_be_off(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, second, spare) = (nodes[0], nodes[1], nodes[2]);
    let ignore = format!("pve_ignore_checks=node-off:{spare}");
    let check = |label: &str| ctx.play("check.yml", label).args(["-e", &ignore]).run();
    ctx.lab.kill(spare)?;
    await_members(ctx, first, 2)?;
    let one_off = check("accepted-off");
    ctx.lab.kill(second)?;
    await_members(ctx, first, 1)?;
    let two_off = check("two-off");
    ctx.lab.start(second)?;
    ctx.lab.start(spare)?;

    let (one_off, summary) = (one_off?, format!("is healthy, but {spare} is off: 3 nodes, 2 of 3 votes"));
    ensure!(
        one_off.is_success && one_off.output.contains(&summary),
        "expected {summary:?}:\n{}",
        one_off.output
    );
    let two_off = two_off?;
    let is_reported =
        !two_off.is_success && two_off.output.contains(&format!("ERROR {second} is powered off"));
    ensure!(is_reported, "{second} is off too, but was not reported:\n{}", two_off.output);
    Ok(())
}
