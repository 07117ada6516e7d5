//! Validation: a cluster that is broken in one way is found broken in that way, and found whole once it is repaired.

use anyhow::{Context, Result, ensure};

use super::form::await_members;
use super::play::Run;
use super::scene::Scene;
use crate::lab::Node;
use crate::wait;

/// A way to break a cluster.
struct Fault {
    what: &'static str,
    /// The one finding that must name it.
    id: &'static str,
    /// Whether the node itself says so and no other one; else all nodes that answer say it.
    is_own: bool,
    break_it: fn(&Scene<'_>, Node) -> Result<()>,
    repair_it: fn(&Scene<'_>, Node) -> Result<()>,
}

const CERTIFICATE: &str = "cd /etc/pve/nodes/$(hostname) && cp pve-ssl.pem /root/kept.pem && openssl req -x509 -newkey \
                           rsa:2048 -nodes -keyout /dev/null -subj /CN=$(hostname) -days 7 -out /root/other.pem 2>/dev/null \
                           && cp /root/other.pem pve-ssl.pem";

const FAULTS: &[Fault] = &[
    Fault {
        what: "a node is switched off",
        id: "node-off",
        is_own: false,
        break_it: |scene, node| scene.lab.kill(node),
        repair_it: |scene, node| scene.lab.start(node),
    },
    Fault {
        what: "one link is cut",
        id: "links-connected",
        is_own: false,
        break_it: |scene, node| scene.lab.unplug(node, Some("1".parse()?)),
        repair_it: |scene, node| scene.lab.plug_in(node, Some("1".parse()?)),
    },
    Fault {
        what: "chrony is frozen",
        id: "time-synchronised",
        is_own: true,
        break_it: |scene, node| scene.sh(node, "systemctl kill --signal=STOP chrony").map(drop),
        repair_it: |scene, node| scene.sh(node, "systemctl kill --signal=CONT chrony").map(drop),
    },
    Fault {
        what: "a certificate is replaced",
        id: "certificates",
        is_own: true,
        break_it: |scene, node| scene.sh(node, CERTIFICATE).map(drop),
        repair_it: |scene, node| {
            scene.sh(node, "cp /root/kept.pem /etc/pve/nodes/$(hostname)/pve-ssl.pem").map(drop)
        },
    },
    Fault {
        what: "corosync.conf of one node is another",
        id: "config-current",
        is_own: true,
        break_it: |scene, node| {
            let line = "cp /etc/corosync/corosync.conf /root/kept.conf && sed -i s/token/tokem/ /etc/corosync/corosync.conf";
            scene.sh(node, line).map(drop)
        },
        repair_it: |scene, node| scene.sh(node, "cp /root/kept.conf /etc/corosync/corosync.conf").map(drop),
    },
];

/// Shell lines that break the last node and repair it, the one finding, and words of it.
const UNUSABLE: [(&str, &str, &str, &str); 10] = [
    (
        "echo \"migration: secure,network=$(ip route show dev nic1 | cut -d' ' -f1)\" >>/etc/pve/datacenter.cfg; \
         harden \"ListenAddress $(ip route show dev vmbr0 proto kernel | grep -o 'src [0-9.]*' | cut -c5-)\"",
        "harden",
        "migration-login",
        "in the migration network",
    ),
    ("harden 'HostKey /etc/ssh/ssh_host_ed25519_key'", "harden", "migration-login", "ssh_host_rsa_key"),
    ("harden 'AllowTcpForwarding no'", "harden", "migration-login", "AllowTcpForwarding no"),
    ("sed -i '1i echo Welcome' /root/.bashrc", "sed -i 1d /root/.bashrc", "migration-login", ".bashrc"),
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
const HARDEN: &str =
    "harden() { echo \"$1\" >/etc/ssh/sshd_config.d/00-hardened.conf; systemctl reload ssh; }";

/// What check.yml may print on a terminal, all lines of Ansible among them.
const MOST_LINES: usize = 25;

/// A run of check.yml failed for one cause, reported once and in few lines.
pub(super) fn one_cause(run: &Run, id: &str, words: &[&str]) -> Result<()> {
    ensure!(!run.is_success, "check.yml finds nothing wrong: {id} is missing");
    let causes = run.output.lines().filter(|line| line.starts_with("ERROR ")).count();
    let text = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_named =
        causes == 1 && text.contains(&format!("[{id}")) && words.iter().all(|word| text.contains(word));
    ensure!(is_named, "not {id} alone is reported, with {words:?}:\n{}", run.output);
    let count = run.output.lines().count();
    ensure!(count <= MOST_LINES, "check.yml prints {count} lines:\n{}", run.output);
    Ok(())
}

/// check.yml names each fault once and fails, and says in one line that all is well once it is repaired.
pub fn faults_are_named(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    let patient = nodes[2];
    let whole = |label: &str| -> Result<()> {
        let output = wait::until(&format!("{label}: the cluster is found healthy"), || {
            let run = scene.play("check.yml", label).run()?;
            Ok(if run.is_success { Ok(run.output) } else { Err(run.output) })
        })?;
        let is_reported = output.lines().any(|line| line.ends_with("is healthy: 3 nodes, 3 of 3 votes"));
        ensure!(is_reported, "it is not said that the cluster is healthy:\n{output}");
        Ok(())
    };
    whole("healthy")?;
    for fault in FAULTS {
        (fault.break_it)(scene, patient)?;
        match fault.id {
            "node-off" => await_members(scene, nodes[0], 2)?,
            "links-connected" => scene.until(nodes[0], "corosync-cfgtool -s | grep -q disconnected")?,
            _ => {}
        }
        let run = scene.play("check.yml", fault.id).env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "1").run();
        (fault.repair_it)(scene, patient)?;
        let run = run?;
        // What all nodes that answer see is shown without their names.
        let seen_by = if fault.is_own { format!(", seen by {patient}") } else { String::new() };
        one_cause(&run, fault.id, &[&patient.name(), &format!("[{}{seen_by}]", fault.id)])?;
        // A chrony that is frozen can't be asked.
        let is_found = fault.id == "time-synchronised" || !run.output.contains("could not check");
        ensure!(is_found, "{} has failed without finding the fault:\n{}", fault.id, run.output);
        println!("  {}: {}", fault.what, fault.id);
        whole(&format!("repaired-{}", fault.id))?;
    }
    for (number, (break_it, repair_it, id, words)) in UNUSABLE.into_iter().enumerate() {
        scene.sh(patient, &format!("{HARDEN}; {break_it}"))?;
        let run = scene.play("check.yml", &format!("unusable-{number}")).run();
        scene.sh(patient, &format!("{HARDEN}; {repair_it}"))?;
        one_cause(&run?, id, &[&patient.name(), words]).with_context(|| break_it)?;
        scene.healthy(&nodes)?;
    }
    whole("usable")
}
