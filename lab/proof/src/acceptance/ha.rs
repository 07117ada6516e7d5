//! ha.yml: what would not work is refused before anything changes, what is wanted is set up once, and the guests of a node that loses its
//! power are started elsewhere.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::commands::typed;
use super::scene::{AT_ONCE, Scene, refused, same};
use crate::lab::Node;

/// A storage of each node's own, and one that all of them have.
pub(super) const STORAGE: &str = "printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg";
const VM: &str = "printf 'memory: 64\\nname: web\\nscsi0: shared:100/a.qcow2\\n' >/etc/pve/nodes/pve2/qemu-server/100.conf";
pub(super) const CT: &str =
    "printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/nodes/pve1/lxc/101.conf";
const LOCAL: &str =
    "printf 'memory: 64\\nscsi0: local:102/a.qcow2\\n' >/etc/pve/nodes/pve1/qemu-server/102.conf";
/// A mail program that answers: the lab's Debian has none.
pub(super) const MAIL: &str = "printf '#!/bin/sh\\n' >/usr/sbin/sendmail; chmod 755 /usr/sbin/sendmail";

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ha",
    what: "ha.yml refuses all that would not work, sets up the rest once, and a node that is killed has its guests started elsewhere",
    run: set_up,
}];

/// A way in which high availability would not work.
struct Fault {
    id: &'static str,
    word: &'static str,
    /// What is wanted, where that is the fault.
    resource: Option<&'static str>,
    args: &'static [&'static str],
    make: fn(&Scene<'_>, Node) -> Result<()>,
    repair: fn(&Scene<'_>, Node) -> Result<()>,
}

const PLAIN: Fault =
    Fault { id: "", word: "", resource: None, args: &[], make: |_, _| Ok(()), repair: |_, _| Ok(()) };
const FAULTS: [Fault; 6] = [
    Fault { id: "ha-guests", word: "scsi0 on local", resource: Some("vm:102"), ..PLAIN },
    Fault { id: "ha-rules", word: "no guest vm:777", resource: Some("vm:777"), ..PLAIN },
    Fault { id: "ha-nodes", word: "pve3 could not be checked", args: &["--limit", "pve1,pve2"], ..PLAIN },
    Fault {
        id: "ha-services",
        word: "pve-ha-crm is inactive",
        make: |scene, node| scene.sh(node, "systemctl stop pve-ha-crm").map(drop),
        repair: |scene, node| scene.sh(node, "systemctl start pve-ha-crm").map(drop),
        ..PLAIN
    },
    Fault {
        id: "ha-mail",
        word: "does not answer",
        make: |scene, node| scene.sh(node, "echo 'exec sleep 600' >>/usr/sbin/sendmail").map(drop),
        repair: |scene, node| scene.sh(node, MAIL).map(drop),
        ..PLAIN
    },
    Fault {
        id: "ha-links",
        word: "link 1",
        make: |scene, node| {
            scene.lab.unplug(node, Some("1".parse()?))?;
            scene.until(node, "corosync-cfgtool -s | grep -q disconnected")
        },
        repair: |scene, node| scene.lab.plug_in(node, Some("1".parse()?)),
        ..PLAIN
    },
];

fn wanted(more: Option<&str>) -> String {
    let mut resources = vec![json!("vm:100"), json!({"name": "ct:101", "comment": "Müllers – DNS: 100 %"})];
    resources.extend(more.map(Value::from));
    let apart = json!({"name": "apart", "resources": ["vm:100", "ct:101"], "affinity": "negative"});
    json!({"pve_ha_resources": resources, "pve_ha_rules": [apart], "pve_ha_shutdown_policy": "migrate"})
        .to_string()
}

fn awaited(scene: &Scene<'_>, node: Node, condition: &str) -> Result<()> {
    scene.until(node, &format!("{condition} || {{ ha-manager status; false; }}"))
}

fn set_up(scene: &Scene<'_>) -> Result<()> {
    let two = scene.formed(2)?;
    for line in [STORAGE, VM, CT, LOCAL] {
        scene.sh(two[0], line)?;
    }
    two.iter().try_for_each(|node| scene.sh(*node, MAIL).map(drop))?;
    let play = |label: &str, more: Option<&str>, args: &[&str]| {
        scene.play("ha.yml", label).args(["-e", &wanted(more)]).args(args.iter().copied())
    };
    let before = scene.untouched(&two)?;
    refused(&play("two-votes", None, &[]).run()?, &["[ERROR ha-votes]", "quorum device"])?;
    // Which every look at a cluster's health writes.
    scene.still_but(&before, &["/etc/pve/priv/sddc-pve-seen"])?;

    let nodes = Node::first(3);
    scene.lab.add(&nodes[2..])?;
    scene.site("third", &AT_ONCE)?;
    scene.sh(nodes[2], MAIL)?;
    scene.healthy(&nodes)?;
    for fault in &FAULTS {
        let before =
            scene.sh(nodes[0], "find /etc/pve/ha /etc/pve/datacenter.cfg -type f -exec sha256sum {} +")?;
        (fault.make)(scene, nodes[2])?;
        let run = play(fault.id, fault.resource, fault.args).run();
        (fault.repair)(scene, nodes[2])?;
        refused(&run?, &[&format!("[ERROR {}]", fault.id), fault.word])?;
        let after =
            scene.sh(nodes[0], "find /etc/pve/ha /etc/pve/datacenter.cfg -type f -exec sha256sum {} +")?;
        same(&format!("configuration after {}", fault.id), &before, &after)?;
        println!("  refused: {}", fault.id);
    }
    scene.healthy(&nodes)?;

    let predicted = play("check", None, &["--check", "--diff"]).succeed()?;
    ensure!(predicted.output.contains("/etc/pve/ha/rules.cfg"), "no diff is shown:\n{}", predicted.output);
    let done = play("set-up", None, &[]).succeed()?;
    println!("  set up in {:.1} s", done.elapsed.as_secs_f64());
    scene.sh(nodes[1], "grep -q 'affinity negative' /etc/pve/ha/rules.cfg && grep -q shutdown_policy=migrate /etc/pve/datacenter.cfg")?;
    awaited(scene, nodes[0], "ha-manager status | grep -q 'ct:101 (pve1, started)'")?;
    let again = play("again", None, &[]).succeed()?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)?;
    scene.play("check.yml", "healthy").succeed()?;
    node_lost(scene, &nodes)?;

    scene.sh(nodes[0], "ha-manager crm-command disarm-ha freeze")?;
    awaited(scene, nodes[0], "ha-manager status | grep -q 'fencing disarmed'")?;
    let run = scene.play("check.yml", "disarmed").run()?;
    ensure!(!run.is_success && run.output.contains("[ha-manager"), "check.yml says nothing:\n{}", run.output);
    scene.sh(nodes[0], "ha-manager crm-command arm-ha")?;
    awaited(scene, nodes[0], "ha-manager status | grep -q 'fencing armed'")?;
    typed(scene, nodes[0], &["ha", "node", "cluster"])?;
    scene.lab.down(false)
}

/// The one with the virtual machine loses its power: the other guest is on pve1, and must be alone there.
fn node_lost(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    scene.lab.kill(nodes[1])?;
    awaited(scene, nodes[0], "ha-manager status | grep -q 'vm:100 (pve3, started)'")?;
    scene.sh(nodes[2], "qm list | grep -q 'web.*running'")?;
    let run = scene.play("check.yml", "node-off").run()?;
    ensure!(
        !run.is_success && run.output.contains("[node-off") && run.output.contains("ha-links"),
        "check.yml says nothing:\n{}",
        run.output
    );
    scene.lab.start(nodes[1])?;
    scene.healthy(nodes)?;
    let resets = scene.sh(nodes[0], "cat /var/lib/pve-lab/resets 2>/dev/null || true")?;
    same("resets of pve1, which kept quorum", &String::new(), &resets)
}
