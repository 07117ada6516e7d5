//! Runs provision.yml on two virtual machines, which have real bonds and VLANs. The results are read from the kernel
//! and from corosync.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::network::interfaces::PRINT_NETWORK;
use crate::lab::{LINKS, Node, Rack};

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "machines",
    description: "bonds keep corosync connected while each cable fails in turn; a wrong VLAN on the management bridge is \
         rolled back",
    run: two_machines,
}];

/// A command whose output changes whenever the membership changes.
const PRINT_MEMBERSHIP: &str = "corosync-quorumtool -s | grep 'Ring ID\\|Quorate'";
const ALL_LINKS_ARE_UP: &str =
    "corosync-quorumtool -s | grep -q Quorate:.*Yes && ! corosync-cfgtool -s | grep -q disconnected";

fn two_machines(ctx: &ScenarioContext<'_>) -> Result<()> {
    ctx.lab.down(false)?;
    let rack = Rack::boot(ctx.project, ctx.dir().join("rack"))?;
    let (inventory, nodes) = (rack.inventory()?, Rack::nodes());
    let first = nodes[0];
    let variables = json!({
        // Emulated CPUs are slow.
        "pve_network_undo_after": 180,
        "pve_networks": [
            {"name": "bond0", "slaves": ["ens3", "ens4"], "primary": "ens3"},
            {"name": "vmbr0", "ports": ["bond0"], "vlan_aware": true},
            {"name": "bond1", "slaves": ["ens5", "ens6"], "mode": "lacp", "hash_policy": "layer3+4"},
            {"name": "bond1.40", "address": "{{ pve_link1 }}/24", "mtu": 9000},
        ],
    });
    let play = |playbook: &str, label: &str, extra_vars: &Value| {
        let play = ctx.play(playbook, label).inventory(inventory.clone());
        play.args(["-e", &variables.to_string(), "-e", &extra_vars.to_string()])
    };
    play("provision.yml", "provision", &json!({})).succeed()?;
    for node in &nodes {
        let bond = rack.sh(*node, "cat /proc/net/bonding/bond1")?;
        ensure!(bond.contains("LACP rate: fast") && bond.contains("Number of ports: 2"), "{bond}");
    }
    start_corosync(&rack)?;
    cables_fail_in_turn(&rack)?;

    let state = rack.sh(first, PRINT_NETWORK)?;
    let wrong_vlan = json!({"pve_network_undo_after": 60, "pve_networks": [{"name": "vmbr0.20", "address": "{{ ansible_host }}/24"}]});
    let run = play("network.yml", "wrong-vlan", &wrong_vlan).run()?;
    ensure_failed(&run, &["previous network configuration was restored", "no new connection was made"])?;
    ensure_eq("network state after the rollback", &state, &rack.sh(first, PRINT_NETWORK)?)
}

/// Starts corosync with one link on each bond and the default timeouts of Proxmox VE.
fn start_corosync(rack: &Rack) -> Result<()> {
    let nodes = Rack::nodes();
    let entry = |node: &Node| {
        let [link0_address, link1_address] = LINKS.map(|link| node.address(link));
        format!(
            "node {{\nname: {node}\nnodeid: {}\nring0_addr: {link0_address}\nring1_addr: {link1_address}\n}}\n",
            node.number()
        )
    };
    let conf = format!(
        "totem {{\nversion: 2\ncluster_name: bonds\n}}\nquorum {{\nprovider: corosync_votequorum\n}}\nnodelist {{\n{}}}",
        nodes.iter().map(entry).collect::<String>()
    );
    for node in &nodes {
        rack.sh(*node, &format!("echo '{conf}' >/etc/corosync/corosync.conf; systemctl restart corosync"))?;
    }
    rack.wait_until(nodes[0], ALL_LINKS_ARE_UP)
}

/// Unplugs each cable in turn and verifies that both links work without it, and that the membership stays the same. A
/// direct cable loses its carrier at both ends.
fn cables_fail_in_turn(rack: &Rack) -> Result<()> {
    let nodes = Rack::nodes();
    let (first, second) = (nodes[0], nodes[1]);
    let before = rack.sh(first, PRINT_MEMBERSHIP)?;
    for (nic, link, cable_ends) in
        [("ens3", 0, &nodes[..1]), ("ens4", 0, &nodes[..1]), ("ens5", 1, &nodes[..]), ("ens6", 1, &nodes[..])]
    {
        for (is_plugged, status) in [(false, "down"), (true, "up")] {
            cable_ends.iter().try_for_each(|node| rack.set_plugged(*node, nic, is_plugged))?;
            rack.wait_until(
                first,
                &format!("grep -qx {status} /sys/class/net/{nic}/bonding_slave/mii_status"),
            )?;
            // This takes longer than corosync's token timeout.
            rack.sh(first, &format!("ping -q -c 8 {}", second.address(LINKS[link])))?;
            // corosync may take the link down for a moment if heartbeats are lost while the bond fails over.
            rack.wait_until(first, ALL_LINKS_ARE_UP)?;
            ensure_eq(
                &format!("corosync state after {nic} went {status}"),
                &before,
                &rack.sh(first, PRINT_MEMBERSHIP)?,
            )?;
        }
    }
    // Show that this test can fail: with both of its cables unplugged, the link does go down.
    ["ens5", "ens6"].iter().try_for_each(|nic| rack.set_plugged(first, nic, false))?;
    rack.wait_until(first, "corosync-cfgtool -s | grep -q disconnected")?;
    ["ens5", "ens6"].iter().try_for_each(|nic| rack.set_plugged(first, nic, true))?;
    rack.wait_until(first, ALL_LINKS_ARE_UP)
}
