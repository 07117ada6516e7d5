//! Whoever reached a node before node_prepare reaches it afterwards: by a new connection, with whatever firewall, and after a boot.
//! The nodes have the legacy iptables selected, as pve-firewall.service does at each start.

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use super::play::Run;
use super::scene::{Scene, same};
use crate::lab::{LINKS, Node};

const UNIT: &str = "/etc/systemd/system/sddc-pve-firewall.service";
const TRIAL: &str = "/var/lib/sddc-pve/firewall-trial.json";
/// As an earlier release wrote it: ssh, the web UI and rpcbind are open to everybody.
const OPEN_TO_ALL: &str =
    include_str!("../../../../modules/preparation/src/prepare/firewall/tests/open-to-all.service");
/// A firewall of the user's own, loaded at every boot. What lets open connections in stays, so that the kernel knows them.
const OWN: &str = "\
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
/// What pve-firewall does every ten seconds, on a node whose management network is elsewhere.
pub(super) const PVE_FIREWALL: &str =
    include_str!("../../../../modules/preparation/src/prepare/firewall/tests/pve-firewall.sh");
const MANAGEMENT: &str = "PVEFW-0-management-v4";

/// The role by itself, on one node.
fn prepare(scene: &Scene<'_>, label: &str, args: &[&str]) -> Result<Run> {
    let play: Value = json!([{ "hosts": "pve1", "gather_facts": false, "roles": ["sddc.pve.node_prepare"] }]);
    scene.tasks(label, play, args)
}

/// It succeeds, changes nothing when run again, and lets new connections in.
fn prepared(scene: &Scene<'_>, node: Node, label: &str) -> Result<()> {
    let run = prepare(scene, label, &[])?;
    ensure!(run.is_success, "{label}: the role failed: {}", run.messages());
    ensure!(!run.changed.is_empty(), "{label}: there was nothing to do");
    gets_in(scene, node, label)?;
    let again = prepare(scene, &format!("{label}-again"), &[])?;
    ensure!(again.is_success, "{label}: the second run failed: {}", again.messages());
    same("changes of the second run", &Vec::<String>::new(), &again.changed)
}

/// Check mode predicts a change and makes none.
fn predicted(scene: &Scene<'_>, node: Node) -> Result<()> {
    let rules = || scene.sh(node, "iptables -w -S; ip6tables -w -S");
    let before = (scene.untouched(&[node])?, rules()?);
    let run = prepare(scene, "check", &["--check", "--diff"])?;
    ensure!(run.is_success && !run.changed.is_empty(), "nothing was predicted: {}", run.messages());
    scene.still(&before.0)?;
    same("rules after check mode", &before.1, &rules()?)
}

fn gets_in(scene: &Scene<'_>, node: Node, when: &str) -> Result<()> {
    scene.lab.verify_root_login(&[node], when)
}

/// A node as it is installed, one with a firewall of the user's own, one that Proxmox VE's firewall filters.
pub fn lets_in_who_got_in(scene: &Scene<'_>) -> Result<()> {
    let node = scene.fresh(1)?[0];
    let selected = scene.sh(node, "readlink -f $(command -v iptables)")?;
    ensure!(selected.contains("legacy"), "a genuine node has the legacy iptables, this one {selected}");
    prepared(scene, node, "plain")?;

    // An administrator's firewall that counts on what an earlier release opened.
    scene.sh(node, "systemctl disable --now sddc-pve-firewall")?;
    scene.lab.write(node, UNIT, OPEN_TO_ALL)?;
    scene.lab.write(node, "/etc/systemd/system/own-firewall.service", OWN)?;
    scene.sh(
        node,
        "systemctl daemon-reload; systemctl enable --now sddc-pve-firewall; systemctl enable --now own-firewall",
    )?;
    gets_in(scene, node, "before")?;
    predicted(scene, node)?;
    prepared(scene, node, "own")?;
    scene.lab.kill(node)?;
    scene.lab.start(node)?;
    gets_in(scene, node, "after a boot")?;

    // Without that chain, the controller alone got in, by a connection that is open.
    scene.sh(
        node,
        &format!("systemctl disable --now sddc-pve-firewall; rm {UNIT}; systemctl daemon-reload"),
    )?;
    scene.sh(node, "systemctl stop own-firewall")?;
    prepared(scene, node, "open")?;
    scene.sh(node, "systemctl disable --now sddc-pve-firewall; systemctl start own-firewall")?;
    prepared(scene, node, "established")?;
    scene.sh(node, "systemctl disable --now own-firewall")?;

    // Proxmox VE's firewall takes over.
    scene.lab.write(node, UNIT, OPEN_TO_ALL)?;
    filtered(scene, node, "")?;
    prepared(scene, node, "pve-firewall")?;
    let rules = scene.sh(node, "iptables -w -S")?;
    ensure!(!rules.contains("SDDC-PVE"), "the chain is still there: {rules}");
    Ok(())
}

/// A package whose installation lasts until the test ends it.
const SLOW: &str = "\
mkdir -p /srv/slow/slow/DEBIAN; cd /srv/slow
printf 'Package: slow\\nVersion: 1\\nArchitecture: all\\nMaintainer: lab <lab@example.com>\\nDescription: slow\\n' >slow/DEBIAN/control
printf '#!/bin/sh\\nuntil [ -e /srv/slow/done ]; do sleep 0.2; done\\n' >slow/DEBIAN/postinst; chmod 755 slow/DEBIAN/postinst
dpkg-deb -b slow slow.deb
{ cat slow/DEBIAN/control; echo Filename: ./slow.deb; echo Size: $(stat -c %s slow.deb)
  echo SHA256: $(sha256sum slow.deb | cut -d' ' -f1); } >Packages
echo 'deb [trusted=yes] file:/srv/slow ./' >/etc/apt/sources.list.d/slow.list";

/// A node ends its trial at once, and does not wait for one that takes longer than the trial lasts.
fn waits_for_no_other(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let node = nodes[0];
    scene.lab.write(node, UNIT, OPEN_TO_ALL)?;
    scene.sh(node, "systemctl daemon-reload; systemctl enable --now sddc-pve-firewall")?;
    let former = scene.sh(node, &format!("cp {UNIT} /root/former; cat {UNIT}"))?;
    scene.sh(nodes[1], SLOW)?;
    let packages = "{{ ['chrony', 'iptables'] + (['slow'] if inventory_hostname == 'pve2' else []) }}";
    let play = json!([{ "hosts": "pve1,pve2", "gather_facts": false, "vars": { "pve_packages": packages },
        "roles": ["sddc.pve.node_prepare"] }]);
    let run = std::thread::scope(|threads| {
        let run = threads.spawn(|| scene.tasks("slow", play, &[]));
        // A trial that is not ended brings the former rules back, and then this never holds.
        let kept = scene.until(node, &format!("! cmp -s {UNIT} /root/former && [ ! -e {TRIAL} ]"));
        scene.sh(nodes[1], "touch /srv/slow/done")?;
        kept.map_err(|error| {
            anyhow!("{node} stays on trial while another node installs a package: {error:#}")
        })?;
        run.join().map_err(|_| anyhow!("the play panicked"))?
    })?;
    ensure!(run.is_success, "the role failed: {}", run.messages());
    let unit = scene.sh(node, &format!("cat {UNIT}; ! [ -e {TRIAL} ]"))?;
    ensure!(unit != former, "the former rules are still there");
    Ok(())
}

/// Proxmox VE's firewall drops the controller, which a chain had let in: the node takes the change back.
pub fn undoes_it(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.fresh(2)?;
    waits_for_no_other(scene, &nodes)?;
    let node = nodes[0];
    scene.lab.write(node, UNIT, OPEN_TO_ALL)?;
    filtered(
        scene,
        node,
        &format!("\n[RULES]\n\nIN DROP -source {} -p tcp -dport 22\n", LINKS[0].gateway()),
    )?;
    gets_in(scene, node, "before")?;
    let run = prepare(scene, "shut-out", &[])?;
    ensure!(!run.is_success, "the role did not notice that nobody gets in");
    for word in ["loads its former rules again within two minutes", "TCP port 22 from"] {
        ensure!(run.messages().contains(word), "the failure does not say {word:?}: {}", run.messages());
    }
    let left = scene.due_in(node, "sddc-pve-undo-firewall")?;
    ensure!(left <= 120, "the former rules come back in {left} s, not within two minutes");
    scene.until(node, &format!("[ ! -e {TRIAL} ]"))?;
    gets_in(scene, node, "after it was undone")
}

/// Has Proxmox VE's firewall filter the node, beside the unit that is there.
fn filtered(scene: &Scene<'_>, node: Node, rules: &str) -> Result<()> {
    scene.sh(
        node,
        "mkdir -p /etc/pve/firewall; systemctl daemon-reload; systemctl enable sddc-pve-firewall; \
         systemctl restart sddc-pve-firewall",
    )?;
    scene.lab.write(node, "/etc/pve/firewall/cluster.fw", &format!("[OPTIONS]\n\nenable: 1\n{rules}"))?;
    scene.lab.write(node, "/root/pve-firewall", PVE_FIREWALL)?;
    let filter = format!(
        "sh /root/pve-firewall iptables /etc/pve/firewall/cluster.fw '-m set --match-set {MANAGEMENT} src' {}",
        LINKS[0].address(12)
    );
    scene.sh(
        node,
        &format!(
            "ipset create {MANAGEMENT} hash:net; ipset add {MANAGEMENT} 10.99.0.0/16; \
             systemd-run --quiet --unit=run-pve-firewall sh -c \"while sleep 1; do {filter}; done\""
        ),
    )?;
    scene.until(node, "iptables -w -S | grep -q PVEFW-HOST-IN")
}
