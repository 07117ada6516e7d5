//! Scenario for ha.yml: a configuration that would not work is refused before anything changes, the requested
//! configuration is applied idempotently, and the guests of a node that loses power are restarted on another node.

pub(crate) mod disarm;
pub(crate) mod survival;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::preparation::recommended_commands::typed;
use crate::lab::Node;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS, disarm::SCENARIOS, survival::SCENARIOS];

/// Shell command that defines a local and a shared storage.
pub(crate) const DEFINE_STORAGES: &str = "printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg";
const CREATE_VM: &str = "printf 'memory: 64\\nname: web\\nscsi0: shared:100/a.qcow2\\n' >/etc/pve/nodes/pve2/qemu-server/100.conf";
pub(crate) const CREATE_CONTAINER: &str =
    "printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/nodes/pve1/lxc/101.conf";
const CREATE_LOCAL_VM: &str =
    "printf 'memory: 64\\nscsi0: local:102/a.qcow2\\n' >/etc/pve/nodes/pve1/qemu-server/102.conf";
/// Shell command that installs a stub sendmail, because the lab's Debian has no mail program.
pub(crate) const INSTALL_SENDMAIL_STUB: &str =
    "printf '#!/bin/sh\\n' >/usr/sbin/sendmail; chmod 755 /usr/sbin/sendmail";

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ha",
    description: "ha.yml refuses every setup that would not work and is idempotent, and the guests of a killed node restart \
         on another node",
    run: set_up,
}];

/// A problem that would prevent HA from working.
struct Fault {
    id: &'static str,
    expected_text: &'static str,
    /// An additional resource to request, if the request itself is the problem.
    resource: Option<&'static str>,
    args: &'static [&'static str],
    inject: fn(&ScenarioContext<'_>, Node) -> Result<()>,
    repair: fn(&ScenarioContext<'_>, Node) -> Result<()>,
}

const NO_FAULT: Fault = Fault {
    id: "",
    expected_text: "",
    resource: None,
    args: &[],
    inject: |_, _| Ok(()),
    repair: |_, _| Ok(()),
};
const FAULTS: [Fault; 6] = [
    Fault { id: "ha-guests", expected_text: "scsi0 on local", resource: Some("vm:102"), ..NO_FAULT },
    Fault {
        id: "ha-rules",
        expected_text: "guest vm:777 does not exist",
        resource: Some("vm:777"),
        ..NO_FAULT
    },
    Fault {
        id: "ha-nodes",
        expected_text: "pve3 could not be checked",
        args: &["--limit", "pve1,pve2"],
        ..NO_FAULT
    },
    Fault {
        id: "ha-services",
        expected_text: "pve-ha-crm is not running (state: inactive)",
        inject: |ctx, node| ctx.sh(node, "systemctl stop pve-ha-crm").map(drop),
        repair: |ctx, node| ctx.sh(node, "systemctl start pve-ha-crm").map(drop),
        ..NO_FAULT
    },
    Fault {
        id: "ha-mail",
        expected_text: "does not respond",
        inject: |ctx, node| ctx.sh(node, "echo 'exec sleep 600' >>/usr/sbin/sendmail").map(drop),
        repair: |ctx, node| ctx.sh(node, INSTALL_SENDMAIL_STUB).map(drop),
        ..NO_FAULT
    },
    Fault {
        id: "ha-links",
        expected_text: "link 1",
        inject: |ctx, node| {
            ctx.lab.unplug(node, Some("1".parse()?))?;
            ctx.wait_until(node, "corosync-cfgtool -s | grep -q disconnected")
        },
        repair: |ctx, node| ctx.lab.plug_in(node, Some("1".parse()?)),
        ..NO_FAULT
    },
];

fn ha_variables(extra_resource: Option<&str>) -> String {
    let mut resources = vec![json!("vm:100"), json!({"name": "ct:101", "comment": "Müllers – DNS: 100 %"})];
    resources.extend(extra_resource.map(Value::from));
    let separation_rule = json!({"name": "apart", "resources": ["vm:100", "ct:101"], "affinity": "negative"});
    json!({"pve_ha_resources": resources, "pve_ha_rules": [separation_rule], "pve_ha_shutdown_policy": "migrate"})
        .to_string()
}

fn await_ha(ctx: &ScenarioContext<'_>, node: Node, condition: &str) -> Result<()> {
    ctx.wait_until(node, &format!("{condition} || {{ ha-manager status; false; }}"))
}

fn set_up(ctx: &ScenarioContext<'_>) -> Result<()> {
    let first_two = ctx.formed(2)?;
    for command in [DEFINE_STORAGES, CREATE_VM, CREATE_CONTAINER, CREATE_LOCAL_VM] {
        ctx.sh(first_two[0], command)?;
    }
    first_two.iter().try_for_each(|node| ctx.sh(*node, INSTALL_SENDMAIL_STUB).map(drop))?;
    let play = |label: &str, extra_resource: Option<&str>, args: &[&str]| {
        ctx.play("ha.yml", label).args(["-e", &ha_variables(extra_resource)]).args(args.iter().copied())
    };
    let before = ctx.baseline(&first_two)?;
    ensure_refused(&play("two-votes", None, &[]).run()?, &["[ERROR ha-votes]", "quorum device"])?;
    // Every health check of a cluster writes to this path.
    ctx.ensure_unchanged_except(&before, &["/etc/pve/priv/sddc-pve-seen"])?;

    let nodes = Node::first(3);
    ctx.lab.add(&nodes[2..])?;
    ctx.site("third", &QUICK_ARGS)?;
    ctx.sh(nodes[2], INSTALL_SENDMAIL_STUB)?;
    ctx.await_healthy(&nodes)?;
    for fault in &FAULTS {
        let before =
            ctx.sh(nodes[0], "find /etc/pve/ha /etc/pve/datacenter.cfg -type f -exec sha256sum {} +")?;
        (fault.inject)(ctx, nodes[2])?;
        let run = play(fault.id, fault.resource, fault.args).run();
        (fault.repair)(ctx, nodes[2])?;
        ensure_refused(&run?, &[&format!("[ERROR {}]", fault.id), fault.expected_text])?;
        let after =
            ctx.sh(nodes[0], "find /etc/pve/ha /etc/pve/datacenter.cfg -type f -exec sha256sum {} +")?;
        ensure_eq(&format!("configuration after {}", fault.id), &before, &after)?;
        println!("  refused: {}", fault.id);
    }
    ctx.await_healthy(&nodes)?;

    let preview = play("check", None, &["--check", "--diff"]).succeed()?;
    ensure!(preview.output.contains("/etc/pve/ha/rules.cfg"), "no diff is shown:\n{}", preview.output);
    let first_run = play("set-up", None, &[]).succeed()?;
    println!("  set up in {:.1} s", first_run.elapsed.as_secs_f64());
    ctx.sh(nodes[1], "grep -q 'affinity negative' /etc/pve/ha/rules.cfg && grep -q shutdown_policy=migrate /etc/pve/datacenter.cfg")?;
    await_ha(ctx, nodes[0], "ha-manager status | grep -q 'ct:101 (pve1, started)'")?;
    let second_run = play("again", None, &[]).succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ctx.play("check.yml", "healthy").succeed()?;
    node_lost(ctx, &nodes)?;

    ctx.sh(nodes[0], "ha-manager crm-command disarm-ha freeze")?;
    await_ha(ctx, nodes[0], "ha-manager status | grep -q 'fencing disarmed'")?;
    let run = ctx.play("check.yml", "disarmed").run()?;
    ensure!(
        !run.is_success && run.output.contains("[ha-manager"),
        "check.yml does not report that HA is disarmed:\n{}",
        run.output
    );
    ctx.sh(nodes[0], "ha-manager crm-command arm-ha")?;
    // The resources are shown as frozen, and then as starting, until their LRM is active again.
    await_ha(
        ctx,
        nodes[0],
        "ha-manager status >/tmp/ha && grep -q 'fencing armed' /tmp/ha && test $(grep -c ', started)' /tmp/ha) = 2",
    )?;
    typed(ctx, nodes[0], &["ha", "node", "cluster"])?;
    ctx.lab.down(false)
}

/// The node with the virtual machine loses power. The VM must restart on pve3, because the negative affinity rule keeps
/// it away from the container on pve1.
fn node_lost(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.lab.kill(nodes[1])?;
    await_ha(ctx, nodes[0], "ha-manager status | grep -q 'vm:100 (pve3, started)'")?;
    ctx.sh(nodes[2], "qm list | grep -q 'web.*running'")?;
    let run = ctx.play("check.yml", "node-off").run()?;
    ensure!(
        !run.is_success && run.output.contains("[node-off") && run.output.contains("ha-links"),
        "check.yml does not report the offline node and its links:\n{}",
        run.output
    );
    ctx.lab.start(nodes[1])?;
    ctx.await_healthy(nodes)?;
    let resets = ctx.sh(nodes[0], "cat /var/lib/pve-lab/resets 2>/dev/null || true")?;
    ensure_eq("resets of pve1, which kept quorum", &String::new(), &resets)
}
