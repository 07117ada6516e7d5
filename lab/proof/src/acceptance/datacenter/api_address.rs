//! Scenario for the cluster's shared API address, which Debian's keepalived provides: the address moves to a working
//! node, and the nodes keep their own addresses and routes.

use std::fs;

use anyhow::{Context, Result};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::preparation::firewall::PVE_FIREWALL;
use crate::lab::{LINKS, Node};
use crate::wait;
use xtask::command::Cmd;

/// Shell script that prints the name of the node that responds at the address. It succeeds only if that node is not
/// `$3` and its certificate is valid for the address.
const PRINT_ADDRESS_OWNER: &str = r#"name=$(timeout 3 openssl s_client -connect "$1:8006" -CAfile "$2" -verify_ip "$1" -verify_return_error </dev/null 2>/dev/null |
    sed -n 's/^subject=.*CN *= *//p')
[ -n "$name" ] && [ "$name" != "$3" ] && echo "$name""#;

const CLUSTER_FW: &str = "/etc/pve/firewall/cluster.fw";

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "api-address",
    description: "the API address moves away from a node that loses its API, quorum or power; an address in use is refused; \
         the value `absent` removes everything",
    run: address_fails_over,
}];

fn address_fails_over(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    ctx.lab.provide_packages(&nodes, &["keepalived"])?;
    let address = LINKS[0].subnet().replace(".0/24", ".200");
    let play = |label: &str, address: &str| {
        ctx.play("datacenter.yml", label).args(["-e", &format!("pve_api_address={address}")])
    };
    let networks = || -> Result<Vec<String>> {
        nodes.iter().map(|node| ctx.sh(*node, "ip -4 address | grep inet; ip -4 route")).collect()
    };
    let (initial_networks, before) = (networks()?, ctx.baseline(&nodes)?);
    ensure_refused(
        &play("taken", &LINKS[0].gateway()).run()?,
        &["[ERROR address-free]", "is already in use"],
    )?;
    ctx.ensure_unchanged(&before)?;

    let edit_vrrp_block = |flag: &str| {
        let command = format!("iptables {flag} INPUT -p 112 -j DROP");
        nodes.iter().try_for_each(|node| ctx.sh(*node, &command).map(drop))
    };
    edit_vrrp_block("-I")?;
    ensure_failed(&play("vrrp-blocked", &address).run()?, &["do not receive each other's VRRP packets"])?;
    ensure_eq(
        "nodes that hold the address",
        &1,
        &networks()?.concat().matches(&format!("{address}/")).count(),
    )?;
    let print_state = "systemctl show --value -p ActiveState -p UnitFileState sddc-pve-api-address | xargs";
    let states: Vec<String> = nodes.iter().map(|node| ctx.sh(*node, print_state)).collect::<Result<_>>()?;
    ensure_eq(
        "keepalived",
        &"active enabled\ninactive disabled\ninactive disabled",
        &states.concat().trim(),
    )?;
    edit_vrrp_block("-D")?;

    enable_firewall(ctx, &nodes)?;
    play("set-up", &address).succeed()?;
    for node in &nodes {
        let rules = ctx.sh(*node, "iptables -w -S PVEFW-HOST-IN | grep -cE -- '-p (112|vrrp) '")?;
        ensure_eq("number of VRRP rules", &"3", &rules.trim())?;
    }
    ensure_eq(
        "changes in the second run",
        &Vec::<String>::new(),
        &play("again", &address).succeed()?.changed,
    )?;
    disable_firewall(ctx, &nodes)?;
    ensure_eq("changes made by site.yml", &Vec::<String>::new(), &ctx.site("site", &[])?.changed)?;
    let ca_file = ctx.dir().join("ca.pem");
    fs::write(&ca_file, ctx.sh(nodes[0], "cat /etc/pve/pve-root-ca.pem")?)?;
    let await_owner = |excluded: &str| -> Result<Node> {
        let query = || {
            Cmd::new("sh")
                .args(["-c", PRINT_ADDRESS_OWNER, "ask", &address])
                .arg(&ca_file)
                .arg(excluded)
                .read()
        };
        let name = wait::until_ok(&format!("a node responds at {address}"), query)?;
        nodes
            .iter()
            .copied()
            .find(|node| node.name() == name.trim())
            .with_context(|| format!("an unknown node responds: {name}"))
    };
    let mut current = await_owner("")?;
    for unit in ["pveproxy", "corosync"] {
        ctx.sh(current, &format!("systemctl stop {unit}"))?;
        let next = await_owner(&current.name())?;
        ctx.sh(current, &format!("! ip address | grep -F {address}/ && systemctl start {unit}"))?;
        ctx.await_healthy(&nodes)?;
        current = next;
    }
    ctx.lab.kill(current)?;
    await_owner(&current.name())?;
    ctx.lab.start(current)?;
    ctx.await_healthy(&nodes)?;

    // Simulate Proxmox VE renewing the node's certificate.
    let print_serial = "openssl x509 -in /etc/pve/local/pveproxy-ssl.pem -noout -serial";
    let renew = "pvecm updatecerts --force && systemctl start sddc-pve-api-certificate";
    ctx.sh(nodes[0], &format!("was=$({print_serial}) && {renew} && [ \"$was\" != \"$({print_serial})\" ]"))?;
    ctx.play("check.yml", "check").succeed()?;

    play("absent", "absent").succeed()?;
    ensure_eq("addresses and routes", &initial_networks, &networks()?)?;
    ctx.sh(nodes[0], &format!("! grep sddc {CLUSTER_FW}"))?;
    for node in &nodes {
        ensure_eq(
            "leftover files",
            &"",
            &ctx.sh(*node, "find /etc -name '*sddc-pve-api*' -o -name 'pveproxy-ssl.*'")?.trim(),
        )?;
    }
    ctx.lab.down(false)
}

/// Enables the Proxmox VE firewall on the nodes, with management access for the whole lab network.
fn enable_firewall(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.sh(
        nodes[0],
        &format!("mkdir -p /etc/pve/firewall; printf '[OPTIONS]\\n\\nenable: 1\\n' >{CLUSTER_FW}"),
    )?;
    let load_rules = format!("sh /root/pve-firewall iptables {CLUSTER_FW} '' {}", LINKS[0].subnet());
    for node in nodes {
        ctx.lab.write(*node, "/root/pve-firewall", PVE_FIREWALL)?;
        ctx.sh(
            *node,
            &format!(
                "systemd-run --quiet --unit=run-pve-firewall sh -c \"while :; do {load_rules}; sleep 5; done\""
            ),
        )?;
        ctx.wait_until(*node, "iptables -w -S | grep -q PVEFW-HOST-IN")?;
    }
    Ok(())
}

/// Disables the firewall, but leaves its rules in the file.
fn disable_firewall(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.sh(
        nodes[0],
        &format!("text=$(sed 's/^enable: 1/enable: 0/' {CLUSTER_FW}) && echo \"$text\" >{CLUSTER_FW}"),
    )?;
    let unload_rules = "systemctl stop run-pve-firewall && iptables -w -D INPUT -j PVEFW-INPUT";
    nodes.iter().try_for_each(|node| ctx.sh(*node, unload_rules).map(drop))
}
