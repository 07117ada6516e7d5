//! Tests links that are specified by network: the inventory lists networks, and each node uses the one address that it
//! has in each network.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};

/// Forms a cluster on the lab's networks from an inventory that contains no link addresses.
pub fn links_by_network(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let inventory = without_links(ctx)?;
    // The networks are in the opposite order from the lab's own inventory.
    let networks =
        format!("{{\"pve_links\": {{\"0\": \"{}\", \"1\": \"{}\"}}}}", LINKS[1].subnet(), LINKS[0].subnet());
    let play = |label: &str, playbook: &str, networks: &str| -> Result<Run> {
        ctx.play(playbook, label).inventory(inventory.clone()).args(["-e", networks]).run()
    };

    let foreign_networks = networks.replace(&LINKS[1].subnet(), "192.0.2.0/24");
    let run = play("no-address", "site.yml", &foreign_networks)?;
    ensure_refused(&run, &["pve1: it has no address in 192.0.2.0/24, the network of link 0"])?;
    for node in &nodes {
        let files = ctx.sh(*node, "find /etc/corosync /etc/pve -name corosync.conf")?;
        ensure_eq("corosync.conf files after the refusal", &String::new(), &files)?;
    }

    let run = play("networks", "site.yml", &networks)?;
    ensure!(run.is_success, "site.yml failed: {}", run.messages());
    ctx.await_healthy(&nodes)?;
    for (number, network) in [(0, LINKS[1]), (1, LINKS[0])] {
        let expected: Vec<String> = nodes.iter().map(|node| node.address(network)).collect();
        for node in &nodes {
            ensure_eq("ring addresses", &expected, &ring_addresses(ctx, *node, number)?)?;
        }
    }
    let second_run = play("again", "site.yml", &networks)?;
    ensure!(second_run.is_success, "the second run failed: {}", second_run.messages());
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    let check = play("check", "check.yml", &networks)?;
    ensure!(check.is_success, "check.yml reports problems: {}", check.messages());
    Ok(())
}

/// Returns the addresses of a link in the running corosync configuration.
fn ring_addresses(ctx: &ScenarioContext<'_>, node: Node, link: u8) -> Result<Vec<String>> {
    let output = ctx.sh(node, &format!("corosync-cmapctl nodelist. | grep ring{link}_addr"))?;
    output
        .lines()
        .map(|line| line.rsplit(' ').next().map(str::to_owned).context("the line contains no address"))
        .collect()
}

/// Writes a copy of the lab's inventory without any link variables, and returns its path.
pub(crate) fn without_links(ctx: &ScenarioContext<'_>) -> Result<PathBuf> {
    let source = ctx.project.lab_inventory();
    let text = fs::read_to_string(&source).with_context(|| format!("cannot read {}", source.display()))?;
    let strip_links = |line: &str| {
        line.split(' ').filter(|field| !field.starts_with("pve_link")).collect::<Vec<_>>().join(" ")
    };
    let path = ctx.dir().join("inventory");
    fs::write(&path, text.lines().map(|line| strip_links(line) + "\n").collect::<String>())?;
    Ok(path)
}
