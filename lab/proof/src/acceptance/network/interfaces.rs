//! Scenario for network.yml on the members of a cluster, with the real ifupdown2. The results are verified with `ip`
//! and corosync. Bonds and VLANs need kernel support that a container may lack, so the `machines` scenario tests them.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "network",
    description: "bridges, addresses and routes are added and removed; a change that breaks the connection or a corosync link \
         is rolled back",
    run: on_members,
}];

/// Shell command that brings the interfaces up as a boot would, because ifupdown2 only removes what it has configured.
pub(crate) const BRING_UP: &str = "sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a";
const PRINT_INTERFACES: &str = "cat /etc/network/interfaces";
/// Shell command that prints the kernel's addresses and routes.
pub(crate) const PRINT_NETWORK: &str = "ip -brief address show scope global | awk 'NF > 2 { sub(/@.*/, \"\", $1); $2 = \"\"; print }' | sort; ip route | cut -d' ' -f1-5";

fn on_members(ctx: &ScenarioContext<'_>) -> Result<()> {
    ctx.lab.down(false)?;
    let nodes = ctx.formed(2)?;
    nodes.iter().try_for_each(|node| ctx.sh(*node, BRING_UP).map(drop))?;
    let member = nodes[0];
    let play = |label: &str, networks: &Value, args: &[&str]| {
        let seconds = if label == "cut-off" { 20 } else { 90 };
        let variables = json!({"pve_networks": networks, "pve_network_undo_after": seconds}).to_string();
        ctx.play("network.yml", label).args(["-e", &variables]).args(args.iter().copied()).run()
    };
    let initial_state = ctx.sh(member, PRINT_NETWORK)?;

    let next_hop = LINKS[1].gateway();
    let bridge = json!([{"name": "vmbr1", "ports": ["nic1"], "routes": [{"to": "198.51.100.0/24", "via": next_hop}]}, {
        "name": "vmbr2", "ports": [], "mtu": 9000,
        "addresses": ["192.0.2.{{ inventory_hostname[3:] }}/25", "192.0.2.13{{ inventory_hostname[3:] }}/25", "fd00:42::{{ inventory_hostname[3:] }}/64"],
    }]);
    let before = ctx.baseline(&nodes)?;
    let preview = succeeded(play("check", &bridge, &["--check", "--diff"])?)?;
    ensure!(
        preview.output.contains("+\tbridge-ports nic1"),
        "the preview does not show the changes to the file:\n{}",
        preview.output
    );
    ctx.ensure_unchanged(&before)?;
    succeeded(play("add", &bridge, &[])?)?;
    let state = ctx.sh(member, PRINT_NETWORK)?;
    for line in [
        format!("vmbr1  {}/24", member.address(LINKS[1])),
        "vmbr2  192.0.2.1/25 192.0.2.131/25 fd00:42::1/64".to_owned(),
        format!("198.51.100.0/24 via {next_hop} dev vmbr1"),
    ] {
        ensure!(state.contains(&line), "{line:?} is missing from the network state:\n{state}");
    }
    ctx.await_healthy(&nodes)?;
    ensure_eq(
        "changes in the second run",
        &Vec::<String>::new(),
        &succeeded(play("again", &bridge, &[])?)?.changed,
    )?;

    let moved_address = json!([{"name": "vmbr0", "address": "192.0.2.200/32"}]);
    ensure_refused(&play("own-address", &moved_address, &[])?, &["would lose", "this connection uses"])?;
    let (file_content, state) = (ctx.sh(member, PRINT_INTERFACES)?, ctx.sh(member, PRINT_NETWORK)?);
    for (label, bridge, reason) in [
        ("cut-off", "vmbr0", "no new connection was made"),
        ("link-lost", "vmbr1", "link 1 to node 2 is down"),
    ] {
        let run = play(label, &json!([{"name": bridge, "ports": []}]), &[])?;
        ensure_failed(&run, &["previous network configuration was restored", reason])?;
        ensure_eq(
            "nodes on which the change was attempted",
            &vec!["pve1"],
            &run.failed.keys().map(String::as_str).collect(),
        )?;
        ensure_eq("content of /etc/network/interfaces", &file_content, &ctx.sh(member, PRINT_INTERFACES)?)?;
        ensure_eq("network state", &state, &ctx.sh(member, PRINT_NETWORK)?)?;
        ctx.await_healthy(&nodes)?;
    }

    let own_address = format!("{}{{{{ inventory_hostname[3:] }}}}/24", LINKS[1].address(1));
    let without_bridges = json!([{"name": "vmbr1", "state": "absent"}, {"name": "vmbr2", "state": "absent"},
        {"name": "nic1", "address": own_address, "routes": []}]);
    succeeded(play("remove", &without_bridges, &[])?)?;
    ensure_eq("network state", &initial_state, &ctx.sh(member, PRINT_NETWORK)?)?;
    assert_no_trial(ctx, &nodes)?;
    ctx.await_healthy(&nodes)?;
    hand_written_file(ctx, member, &|label, networks| {
        succeeded(play(label, networks, &["--limit", &member.name()])?)
    })?;
    ctx.lab.down(false)
}

/// Verifies that a hand-written configuration is preserved. It has two uplinks, a routed bridge that reuses the address
/// of a NIC, and custom lines.
fn hand_written_file(
    ctx: &ScenarioContext<'_>,
    node: Node,
    play: &dyn Fn(&str, &Value) -> Result<Run>,
) -> Result<()> {
    let ([first_address, second_address], [gateway, next_hop]) =
        ([0, 1].map(|link| node.address(LINKS[link])), [0, 1].map(|link| LINKS[link].gateway()));
    let file_content = format!(
        "# by hand\nauto lo\niface lo inet loopback\n\niface nic0 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n  address \
         {first_address}/24\n  gateway {gateway}\n  bridge-ports nic0\n  bridge-stp off\n  bridge-fd 0\n\nauto nic1\niface nic1 inet \
         static\n  address {second_address}/24\n  gateway {next_hop}\n  metric 100\n  post-up ip route replace 198.51.100.0/24 via {next_hop} dev \
         nic1\n\n  # off for now\n  post-up true\n\n# routed guests\nauto vmbr1\niface vmbr1 inet static\n  address {second_address}/32\n  \
         bridge-ports none"
    );
    ctx.lab.write(node, "/etc/network/interfaces", &file_content)?;
    ctx.sh(node, "ifreload -a")?;
    let (file_content, state) = (ctx.sh(node, PRINT_INTERFACES)?, ctx.sh(node, PRINT_NETWORK)?);
    let networks = json!([
        {"name": "vmbr0", "ports": ["nic0"], "address": format!("{first_address}/24"), "gateway": gateway},
        {"name": "vmbr1", "ports": [], "address": format!("{second_address}/32")},
        {"name": "nic1", "routes": [{"to": "203.0.113.0/24", "via": next_hop}]},
    ]);
    play("by-hand", &networks)?;
    for (description, before, command) in [
        ("content of /etc/network/interfaces", &file_content, PRINT_INTERFACES),
        ("network state", &state, PRINT_NETWORK),
    ] {
        let current = ctx.sh(node, command)?;
        let (added, rest): (Vec<&str>, Vec<&str>) =
            current.lines().partition(|line| line.contains("203.0.113.0/24"));
        ensure_eq(description, &(1, before.lines().collect()), &(added.len(), rest))?;
    }
    ensure_eq(
        "backup of the previous file",
        &file_content,
        &ctx.sh(node, "cat /etc/network/interfaces.before-sddc-pve")?,
    )
}

fn succeeded(run: Run) -> Result<Run> {
    ensure!(run.is_success, "the playbook failed: {}", run.messages());
    Ok(run)
}

pub(crate) fn assert_no_trial(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let find_leftovers = "find /etc/systemd/system /etc/network /etc/default /var/lib/sddc-pve -name '*sddc-pve-undo*' -o -name '*.new' \
                -o -name 'zz-sddc*' -o -name '*-trial.json'";
    nodes.iter().try_for_each(|node| {
        ensure_eq("leftovers from network trials", &String::new(), &ctx.sh(*node, find_leftovers)?)
    })
}
