//! Scenario for IPv6 links: the link probe measures them and reports problems, and a cluster forms and grows over them.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq};
use crate::acceptance::preparation::link_probe::{ensure_outcome, plays};
use crate::lab::{LINKS, NetworkImpairments, Node};

/// Probes fresh nodes with and without injected faults, and forms a cluster. The last node then joins again through the
/// API's IPv6 address.
pub fn cluster(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    for node in &nodes {
        ctx.lab.add_ipv6(*node)?;
    }
    let inventory = inventory(ctx, &nodes)?;
    probe_links(ctx, &nodes, &inventory)?;

    let play = |playbook: &str, label: &str| ctx.play(playbook, label).inventory(inventory.clone());
    let preview = play("site.yml", "check").args(["--check", "--diff"]).succeed()?;
    ensure!(
        preview.output.contains(&nodes[2].address_v6(LINKS[1])),
        "the plan does not show the IPv6 address"
    );
    play("site.yml", "form").succeed()?;
    assert_uses_ipv6(ctx, &nodes)?;
    let second_run = play("site.yml", "again").succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    play("check.yml", "check-yml").succeed()?;
    let recover_run = play("recover.yml", "recover").succeed()?;
    ensure!(
        !recover_run.output.contains("manual fix"),
        "recover.yml reports a problem on a healthy cluster: {}",
        recover_run.output
    );

    // Remove the last node, and join it again with a method that connects to the member's API over IPv6.
    let secrets = ctx.dir().join("secrets.yml");
    fs::write(&secrets, format!("pve_join_password: \"{PASSWORD}\"\n"))?;
    play("remove.yml", "remove").args(["-e", "pve_remove=pve3"]).succeed()?;
    ctx.await_healthy(&nodes[..2])?;
    let secrets_arg = format!("@{}", secrets.display());
    play("site.yml", "join-api").args(["-e", "pve_join_method=api", "-e", &secrets_arg]).succeed()?;
    assert_uses_ipv6(ctx, &nodes)
}

/// Writes a copy of the lab's inventory that uses IPv6 addresses for the links and the API.
fn inventory(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<PathBuf> {
    let source = ctx.project.lab_inventory();
    let mut text =
        fs::read_to_string(&source).with_context(|| format!("cannot read {}", source.display()))?;
    for node in nodes {
        for link in LINKS {
            let link_variable = |address: String| format!(" pve_link{}={address}", link.0);
            text = text.replace(
                &format!("{} ", link_variable(node.address(link))),
                &format!("{} ", link_variable(node.address_v6(link))),
            );
        }
        let host = format!("{node} ansible_host=");
        text =
            text.replace(&host, &format!("{node} pve_address={} ansible_host=", node.address_v6(LINKS[0])));
    }
    let path = ctx.dir().join("ipv6.ini");
    fs::write(&path, text)?;
    Ok(path)
}

fn probe_links(ctx: &ScenarioContext<'_>, nodes: &[Node], inventory: &std::path::Path) -> Result<()> {
    let args = ["-i".to_owned(), inventory.display().to_string()];
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let probe = |label: &str| ctx.tasks(label, plays(nodes, 60), &args);
    let healthy_run = probe("good")?;
    ensure_outcome(&healthy_run, false, &["12 paths between 3 nodes are fit for corosync", "2/2", "1500"])?;
    let impairments = NetworkImpairments::new(&ctx.lab)?;
    let [from, to] = [nodes[1], nodes[2]].map(|node| node.address_v6(LINKS[1]));
    impairments.drop_matching(&format!("ip6 saddr {from} ip6 daddr {to} udp dport 5406"))?;
    let run = probe("one-way")?;
    drop(impairments);
    let fragment =
        format!("no packets from pve2 reach pve3 ({to}, UDP 5406), although the opposite direction works");
    ensure_outcome(&run, true, &["[ERROR links-pass] link 1: ", &fragment])?;
    println!("  one-way block: {fragment}");

    let mut impairments = NetworkImpairments::new(&ctx.lab)?;
    impairments.limit_mtu(nodes[2], LINKS[1], 1400)?;
    let run = probe("mtu")?;
    drop(impairments);
    ensure_outcome(
        &run,
        true,
        &["[ERROR path-mtu] link 1: ", "on the way to pve3", "sending interface is 1500"],
    )?;
    println!("  MTU 1400: reported");
    Ok(())
}

/// Verifies that the cluster is healthy and that corosync uses only IPv6 addresses.
fn assert_uses_ipv6(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.await_healthy(nodes)?;
    for node in nodes {
        let output = ctx.sh(*node, "corosync-cfgtool -n | grep LINK:")?;
        let (own_address, link_count) = (node.address_v6(LINKS[0]), output.lines().count());
        ensure!(
            output.contains(&format!("({own_address}%")),
            "{node} does not use the address {own_address}: {output}"
        );
        ensure_eq(
            "links over IPv6",
            &(2 * (nodes.len() - 1)),
            &output.lines().filter(|line| line.contains("fd00:")).count(),
        )?;
        ensure_eq("links", &(2 * (nodes.len() - 1)), &link_count)?;
    }
    Ok(())
}
