//! Scenarios for the firewall: a client that could reach a node before node_prepare can still open a new connection
//! afterwards, with any firewall and after a reboot. The nodes use legacy iptables, which pve-firewall.service selects
//! at every start.

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};

const UNIT: &str = "/etc/systemd/system/sddc-pve-firewall.service";
const TRIAL_FILE: &str = "/var/lib/sddc-pve/firewall-trial.json";
/// The unit as an earlier release wrote it, which opens SSH, the web UI and rpcbind to all addresses.
const OPEN_TO_ALL_UNIT: &str =
    include_str!("../../../../../modules/preparation/src/prepare/firewall/tests/open-to-all.service");
/// A unit for the administrator's own firewall, loaded at every boot. The rule for established connections remains when
/// the unit stops, so that the kernel keeps tracking them.
const CUSTOM_FIREWALL: &str = "\
[Unit]
Before=sddc-pve-firewall.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'iptables -w -A INPUT -i lo -j ACCEPT; \
iptables -w -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; iptables -w -P INPUT DROP'
ExecStop=iptables -w -P INPUT ACCEPT
[Install]
WantedBy=multi-user.target
";
/// Script that imitates what pve-firewall does every ten seconds, on a node whose management network is not the lab
/// network.
pub(crate) const PVE_FIREWALL: &str =
    include_str!("../../../../../modules/preparation/src/prepare/firewall/tests/pve-firewall.sh");
const MANAGEMENT_IPSET: &str = "PVEFW-0-management-v4";

/// Runs only the node_prepare role, on the first node.
fn prepare(ctx: &ScenarioContext<'_>, label: &str, args: &[&str]) -> Result<Run> {
    let play: Value = json!([{ "hosts": "pve1", "gather_facts": false, "roles": ["sddc.pve.node_prepare"] }]);
    ctx.tasks(label, play, args)
}

/// Verifies that the role succeeds, allows new connections, and changes nothing in a second run.
fn assert_prepares(ctx: &ScenarioContext<'_>, node: Node, label: &str) -> Result<()> {
    let run = prepare(ctx, label, &[])?;
    ensure!(run.is_success, "{label}: the role failed: {}", run.messages());
    ensure!(!run.changed.is_empty(), "{label}: the role did not change anything");
    assert_reachable(ctx, node, label)?;
    let second_run = prepare(ctx, &format!("{label}-again"), &[])?;
    ensure!(second_run.is_success, "{label}: the second run failed: {}", second_run.messages());
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

/// Verifies that check mode predicts a change without making one.
fn assert_check_mode(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let rules = || ctx.sh(node, "iptables -w -S; ip6tables -w -S");
    let before = (ctx.baseline(&[node])?, rules()?);
    let run = prepare(ctx, "check", &["--check", "--diff"])?;
    ensure!(
        run.is_success && !run.changed.is_empty(),
        "check mode failed or did not predict a change: {}",
        run.messages()
    );
    ctx.ensure_unchanged(&before.0)?;
    ensure_eq("rules after check mode", &before.1, &rules()?)
}

fn assert_reachable(ctx: &ScenarioContext<'_>, node: Node, phase: &str) -> Result<()> {
    ctx.lab.verify_root_login(&[node], phase)
}

/// Verifies access to a freshly installed node, to a node with the administrator's own firewall, and to a node with the
/// Proxmox VE firewall.
pub fn access_is_preserved(ctx: &ScenarioContext<'_>) -> Result<()> {
    let node = ctx.fresh(1)?[0];
    let iptables_path = ctx.sh(node, "readlink -f $(command -v iptables)")?;
    ensure!(
        iptables_path.contains("legacy"),
        "a real node uses legacy iptables, but this one uses {iptables_path}"
    );
    assert_prepares(ctx, node, "plain")?;

    // The administrator's firewall relies on the ports that an earlier release opened.
    ctx.sh(node, "systemctl disable --now sddc-pve-firewall")?;
    ctx.lab.write(node, UNIT, OPEN_TO_ALL_UNIT)?;
    ctx.lab.write(node, "/etc/systemd/system/own-firewall.service", CUSTOM_FIREWALL)?;
    ctx.sh(
        node,
        "systemctl daemon-reload; systemctl enable --now sddc-pve-firewall; systemctl enable --now own-firewall",
    )?;
    assert_reachable(ctx, node, "before")?;
    assert_check_mode(ctx, node)?;
    assert_prepares(ctx, node, "own")?;
    ctx.lab.kill(node)?;
    ctx.lab.start(node)?;
    assert_reachable(ctx, node, "after a reboot")?;

    // Without our chain, only the controller has access, through a connection that is already established.
    ctx.sh(node, &format!("systemctl disable --now sddc-pve-firewall; rm {UNIT}; systemctl daemon-reload"))?;
    ctx.sh(node, "systemctl stop own-firewall")?;
    assert_prepares(ctx, node, "open")?;
    ctx.sh(node, "systemctl disable --now sddc-pve-firewall; systemctl start own-firewall")?;
    assert_prepares(ctx, node, "established")?;
    ctx.sh(node, "systemctl disable --now own-firewall")?;

    // The Proxmox VE firewall takes over.
    ctx.lab.write(node, UNIT, OPEN_TO_ALL_UNIT)?;
    enable_pve_firewall(ctx, node, "")?;
    assert_prepares(ctx, node, "pve-firewall")?;
    let rules = ctx.sh(node, "iptables -w -S")?;
    ensure!(!rules.contains("SDDC-PVE"), "our chain still exists: {rules}");
    Ok(())
}

/// Shell script that provides a package whose installation blocks until the test releases it.
const OFFER_SLOW_PACKAGE: &str = "\
mkdir -p /srv/slow/slow/DEBIAN; cd /srv/slow
printf 'Package: slow\\nVersion: 1\\nArchitecture: all\\nMaintainer: lab <lab@example.com>\\nDescription: slow\\n' >slow/DEBIAN/control
printf '#!/bin/sh\\nuntil [ -e /srv/slow/done ]; do sleep 0.2; done\\n' >slow/DEBIAN/postinst; chmod 755 slow/DEBIAN/postinst
dpkg-deb -b slow slow.deb
{ cat slow/DEBIAN/control; echo Filename: ./slow.deb; echo Size: $(stat -c %s slow.deb)
  echo SHA256: $(sha256sum slow.deb | cut -d' ' -f1); } >Packages
echo 'deb [trusted=yes] file:/srv/slow ./' >/etc/apt/sources.list.d/slow.list";

/// Verifies that a node confirms its new rules immediately, without waiting for another node that takes longer than the
/// trial period.
fn trial_ignores_slow_node(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let node = nodes[0];
    ctx.lab.write(node, UNIT, OPEN_TO_ALL_UNIT)?;
    ctx.sh(node, "systemctl daemon-reload; systemctl enable --now sddc-pve-firewall")?;
    let previous = ctx.sh(node, &format!("cp {UNIT} /root/former; cat {UNIT}"))?;
    ctx.sh(nodes[1], OFFER_SLOW_PACKAGE)?;
    let packages = "{{ ['chrony', 'iptables'] + (['slow'] if inventory_hostname == 'pve2' else []) }}";
    let play = json!([{ "hosts": "pve1,pve2", "gather_facts": false, "vars": { "pve_packages": packages },
        "roles": ["sddc.pve.node_prepare"] }]);
    let run = std::thread::scope(|threads| {
        let run = threads.spawn(|| ctx.tasks("slow", play, &[]));
        // If the trial is not confirmed, the previous rules are restored and this condition never holds.
        let confirmed =
            ctx.wait_until(node, &format!("! cmp -s {UNIT} /root/former && [ ! -e {TRIAL_FILE} ]"));
        ctx.sh(nodes[1], "touch /srv/slow/done")?;
        confirmed.map_err(|error| {
            anyhow!("{node} does not confirm its rules while another node is installing a package: {error:#}")
        })?;
        run.join().map_err(|_| anyhow!("the playbook thread panicked"))?
    })?;
    ensure!(run.is_success, "the role failed: {}", run.messages());
    let unit = ctx.sh(node, &format!("cat {UNIT}; ! [ -e {TRIAL_FILE} ]"))?;
    ensure!(unit != previous, "the previous rules are still in place");
    Ok(())
}

/// The Proxmox VE firewall blocks the controller, which only our chain had allowed, so the node rolls back the change.
pub fn lockout_is_rolled_back(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    trial_ignores_slow_node(ctx, &nodes)?;
    let node = nodes[0];
    ctx.lab.write(node, UNIT, OPEN_TO_ALL_UNIT)?;
    enable_pve_firewall(
        ctx,
        node,
        &format!("\n[RULES]\n\nIN DROP -source {} -p tcp -dport 22\n", LINKS[0].gateway()),
    )?;
    assert_reachable(ctx, node, "before")?;
    let run = prepare(ctx, "lockout", &[])?;
    ensure!(!run.is_success, "the role succeeded although the node refuses new connections");
    for fragment in ["will reload its previous rules within two minutes", "TCP port 22 from"] {
        ensure!(
            run.messages().contains(fragment),
            "the error does not contain {fragment:?}: {}",
            run.messages()
        );
    }
    let remaining = ctx.seconds_until_due(node, "sddc-pve-undo-firewall")?;
    ensure!(
        remaining <= 120,
        "the previous rules will be restored in {remaining} s, but the limit is two minutes"
    );
    ctx.wait_until(node, &format!("[ ! -e {TRIAL_FILE} ]"))?;
    assert_reachable(ctx, node, "after the rollback")
}

/// Enables the Proxmox VE firewall on the node, in addition to the existing unit.
fn enable_pve_firewall(ctx: &ScenarioContext<'_>, node: Node, rules: &str) -> Result<()> {
    ctx.sh(
        node,
        "mkdir -p /etc/pve/firewall; systemctl daemon-reload; systemctl enable sddc-pve-firewall; \
         systemctl restart sddc-pve-firewall",
    )?;
    ctx.lab.write(node, "/etc/pve/firewall/cluster.fw", &format!("[OPTIONS]\n\nenable: 1\n{rules}"))?;
    ctx.lab.write(node, "/root/pve-firewall", PVE_FIREWALL)?;
    let load_rules = format!(
        "sh /root/pve-firewall iptables /etc/pve/firewall/cluster.fw '-m set --match-set {MANAGEMENT_IPSET} src' {}",
        LINKS[0].address(12)
    );
    ctx.sh(
        node,
        &format!(
            "ipset create {MANAGEMENT_IPSET} hash:net; ipset add {MANAGEMENT_IPSET} 10.99.0.0/16; \
             systemd-run --quiet --unit=run-pve-firewall sh -c \"while sleep 1; do {load_rules}; done\""
        ),
    )?;
    ctx.wait_until(node, "iptables -w -S | grep -q PVEFW-HOST-IN")
}
