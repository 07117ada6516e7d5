//! Verifies the cluster state that every valid inventory must produce.

use anyhow::Result;

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::independent_check;
use crate::lab::{LINKS, Node};

/// Verifies that the nodes form one cluster, that each has its own name and address, and that each resolves the names
/// of all members.
pub fn assert_members(ctx: &ScenarioContext<'_>, nodes: &[Node], links: u8) -> Result<()> {
    independent_check::await_healthy(&ctx.lab, nodes, links)?;
    let addresses: Vec<String> = nodes.iter().map(|node| node.address(LINKS[0])).collect();
    let expected: Vec<String> =
        nodes.iter().zip(&addresses).map(|(node, address)| format!("{node} {address}")).collect();
    for node in nodes {
        let list_members = "awk '$1 == \"name:\" {name = $2} $1 == \"ring0_addr:\" {at = $2} $1 == \"}\" && name {print name, at; name = \"\"}' \
                      /etc/pve/corosync.conf | sort";
        ensure_eq("members in corosync.conf", &expected, &lines(&ctx.sh(*node, list_members)?))?;
        ensure_eq("host name", &node.name(), &ctx.sh(*node, "hostname")?.trim().to_owned())?;
        let names: Vec<String> = nodes.iter().map(|node| node.name()).collect();
        let resolve_names = format!(
            "for name in {}; do getent ahostsv4 $name | awk '{{print $1; exit}}'; done",
            names.join(" ")
        );
        ensure_eq(
            &format!("addresses that the node names resolve to on {node}"),
            &addresses,
            &lines(&ctx.sh(*node, &resolve_names)?),
        )?;
        let find_invalid_lines = "awk 'NF && $1 !~ /^#/ && $1 !~ /^[0-9a-fA-F:.]+$/' /etc/hosts";
        ensure_eq(
            &format!("lines without an address in /etc/hosts on {node}"),
            &String::new(),
            &ctx.sh(*node, find_invalid_lines)?,
        )?;
    }
    Ok(())
}

fn lines(text: &str) -> Vec<String> {
    text.lines().map(str::to_owned).collect()
}
