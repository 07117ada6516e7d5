//! What a change of the network must not take from a node, and whether it may cut the way to it.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, STAGED};
use host::Node;
use observe::gather::is_ha_active;
use operation::audit;
use tools::links::{self, Link};
use tools::{cfgtool, names, packages};

use super::{Change, files};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Refuses what would undo the change, or what it would break.
pub(super) fn ensure_harmless(node: &Node, change: &Change, links: &[Link]) -> anyhow::Result<()> {
    ensure!(
        !node.exists(STAGED),
        "changes to the network are pending in {STAGED}, and would replace these at the next boot: apply or revert them \
         first, in Proxmox VE's interface (the node's System, Network)"
    );
    ensure!(
        !packages::versions(node, &["ifupdown2"])?.is_empty(),
        "Proxmox VE changes a running network only with the package ifupdown2: install it first"
    );
    for (path, file) in files::sourced(node, &change.before)? {
        let is_configured =
            |name: &&String| file.all.get(*name).is_some_and(|one| *one != Interface::default());
        if let Some(name) = change.touched.iter().find(is_configured) {
            bail!(
                "{name} is configured in {path}, which Proxmox VE does not read: move it to the main file first"
            );
        }
    }
    for name in change.touched.iter().filter(|name| !change.after.all.contains_key(*name)) {
        let is_guest = |link: &&Link| {
            link.master.as_ref() == Some(name) && !change.before.below(name).contains(&&*link.name)
        };
        if let Some(guest) = links.iter().find(is_guest) {
            bail!("{name} has a guest's port, {}: move that guest to another bridge first", guest.name);
        }
    }
    keeps_addresses(node, change)
}

fn keeps_addresses(node: &Node, change: &Change) -> anyhow::Result<()> {
    let own = names::own_name(node)?;
    let of_corosync =
        cfgtool::query(node, TIMEOUT)?.unwrap_or_default().links.into_iter().map(|link| link.address);
    let of_corosync: Vec<String> = of_corosync.collect();
    let ceph = node.read("/etc/pve/ceph.conf")?.unwrap_or_default();
    let of_ceph = ceph.lines().filter_map(|line| line.trim().strip_prefix("public_addr")?.split('=').nth(1));
    let needed = [
        ("this connection uses", ends(node).map(|(_, near)| near.to_string()).into_iter().collect()),
        ("the node's name stands for", names::resolve(node, &own, TIMEOUT)?),
        ("corosync uses", of_corosync.clone()),
        ("a monitor of Ceph uses", of_ceph.map(|address| address.trim().to_owned()).collect()),
    ];
    for (why, addresses) in needed {
        for address in addresses.iter().filter_map(|text| text.parse::<IpAddr>().ok()) {
            let Some(owner) = change.before.owner(address) else { continue };
            ensure!(
                change.after.owner(address).is_some(),
                "{owner} would lose {address}, which {why}: keep that address, on this interface or another one"
            );
        }
    }
    let owners = of_corosync.iter().filter_map(|text| change.before.owner(text.parse().ok()?));
    let mut carrying = owners.flat_map(|owner| change.before.below(owner).into_iter().chain([owner]));
    if let Some(name) = carrying.find(|name| change.touched.iter().any(|touched| touched == name)) {
        ensure!(
            !is_ha_active(node, &own)?,
            "{name} carries corosync, and high availability resets {own} if that fails: disarm high availability \
             with the module pve_ha_disarm first"
        );
    }
    Ok(())
}

/// The far and the near address of the ssh connection that asks for the change.
fn ends(node: &Node) -> Option<(IpAddr, IpAddr)> {
    let connection = audit::connection(node)?;
    let mut addresses = connection.split(' ').step_by(2).map(|word| word.split('%').next()?.parse().ok());
    addresses.next()?.zip(addresses.next()?)
}

/// Only what is added beside the way is known to be harmless.
pub(super) fn may_cut_the_way(node: &Node, change: &Change) -> anyhow::Result<bool> {
    let Some((far, _)) = ends(node) else { return Ok(false) };
    let Some((link, hop)) = links::way_to(node, far)? else { return Ok(true) };
    let is_risky = |name: &String| {
        let (old, Some(new)) = (change.before.all.get(name), change.after.all.get(name)) else { return true };
        let was_used =
            old.is_some_and(|old| *old != Interface::default()) || change.before.holder(name).is_some();
        let routes = new.routes.iter().flatten().map(|route| &route.to);
        let mut networks = new.addresses.iter().flatten().chain(routes);
        was_used
            || *name == link
            || change
                .after
                .below(name)
                .iter()
                .any(|lower| change.before.holder(lower).is_some() || *lower == link)
            || new.gateways.iter().any(Option::is_some)
            || networks.any(|network| network.contains(&far) || hop.is_some_and(|hop| network.contains(&hop)))
    };
    Ok(change.touched.iter().any(is_risky))
}
