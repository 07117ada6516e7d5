//! What a change of the network must not take from a node, and whether it may cut the way to it.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::interfaces::{self, Interface, Interfaces, STAGED};
use host::Node;
use ipnet::IpNet;
use observe::gather::is_ha_active;
use operation::audit;
use tools::links::{self, Link};
use tools::{cfgtool, guests, names, packages};

use super::numbers::is_without_ports;
use super::{Change, files, load, needs, plan};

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
    for (path, file) in files::sourced(node, &Interfaces::parse(&change.text)?)? {
        let is_configured =
            |name: &&String| file.all.get(*name).is_some_and(|one| *one != Interface::default());
        if let Some(name) = change.touched.iter().find(is_configured) {
            bail!(
                "{name} is configured in {path}, which Proxmox VE does not read: move it to the main file first"
            );
        }
    }
    let own = names::own_name(node)?;
    for name in change.touched.iter().filter(|name| !change.after.all.contains_key(*name)) {
        let is_guest = |link: &&Link| {
            link.master.as_ref() == Some(name) && !change.before.all_lower(name).contains(&&*link.name)
        };
        if let Some(guest) = links.iter().find(is_guest) {
            bail!("{name} has a guest's port, {}: move that guest to another bridge first", guest.name);
        }
        if let Some(guest) = guest_on(node, &own, name)? {
            bail!(
                "{guest} has a network card on {name}, and would not start: move it to another bridge first"
            );
        }
    }
    for name in &change.touched {
        for member in plan::new_members(&change.after, &change.before, name) {
            let master =
                links.iter().find(|link| link.is_named(&member)).and_then(|link| link.master.as_ref());
            if let Some(master) =
                master.filter(|master| *master != name && change.before.master(&member).is_none())
            {
                bail!(
                    "{member} belongs to {master}, though the file does not name it there: name another card for {name}"
                );
            }
        }
    }
    keeps_addresses(node, &own, change)?;
    keeps_default_routes(node, change)?;
    keeps_networks(node, change)
}

/// ifupdown2 replaces a default route of the same metric, also one that is from DHCP or from a line of a person's.
fn keeps_default_routes(node: &Node, change: &Change) -> anyhow::Result<()> {
    let Change { before, after, touched, .. } = change;
    // The kernel's metric where none is given.
    for (family, usual) in [(0, 0), (1, 1024)] {
        let has_gateway = |file: &Interfaces, name: &str| {
            file.all.get(name).is_some_and(|one| one.gateways[family].is_some())
        };
        let count = |file: &Interfaces| file.all.keys().filter(|name| has_gateway(file, name)).count();
        let stays = |link: &String| {
            !touched.contains(link)
                || after
                    .all
                    .get(link)
                    .is_some_and(|one| one.methods[family].is_some() || !one.addresses[family].is_empty())
        };
        for name in touched.iter().filter(|name| has_gateway(after, name) && count(after) > count(before)) {
            let (new, metric) = (&after.all[name], u64::from(needs::metric(&after.all[name])));
            let is_replaced = |route: &links::Route| {
                route.to.prefix_len() == 0
                    && interfaces::family(route.to.addr()) == family
                    && route.metric == if metric == 0 { usual } else { metric }
                    && route.link != *name
                    && !has_gateway(before, &route.link)
                    && stays(&route.link)
            };
            if let Some(route) =
                links::routes(node)?.into_iter().find(is_replaced).filter(|_| new.option("vrf").is_none())
            {
                bail!(
                    "the gateway of {name} would replace the default route over {}: give {name} routes instead",
                    route.link
                );
            }
        }
    }
    Ok(())
}

/// A guest of this node that has the bridge, running or not.
fn guest_on(node: &Node, own: &str, bridge: &str) -> anyhow::Result<Option<String>> {
    for kind in [guests::Kind::Qemu, guests::Kind::Lxc] {
        let files = node.pmxcfs().list(&format!("/etc/pve/nodes/{own}/{}", kind.directory()))?;
        for vmid in files.iter().filter_map(|file| file.strip_suffix(".conf")?.parse().ok()) {
            if guests::config(node, own, kind, vmid)?.bridges.iter().any(|used| used == bridge) {
                return Ok(Some(format!("{} {vmid}", kind.label())));
            }
        }
    }
    Ok(None)
}

/// Networks in which the node needs some address.
fn keeps_networks(node: &Node, change: &Change) -> anyhow::Result<()> {
    let networks = |path: &str, keys: &[&str]| {
        let text = node.pmxcfs().read(path)?.unwrap_or_default();
        let lines =
            text.lines().filter(|line| keys.iter().any(|key| line.trim().replace(' ', "_").starts_with(key)));
        let words = lines.flat_map(|line| line.split([' ', '\t', ',', '=']));
        anyhow::Ok(words.filter_map(|word| word.parse().ok()).collect::<Vec<IpNet>>())
    };
    let addresses = |file: &Interfaces| {
        let all =
            file.all.iter().flat_map(|(name, one)| [one.addresses.concat(), file.extra_addresses(name)].concat());
        all.collect::<Vec<IpNet>>()
    };
    let (had, has) = (addresses(&change.before), addresses(&change.after));
    let mut needed =
        vec![("guests migrate over", networks("/etc/pve/datacenter.cfg", &["migration:", "replication:"])?)];
    if !node.list("/var/lib/ceph/osd")?.is_empty() {
        needed
            .push(("its OSDs use", networks("/etc/pve/ceph.conf", &["public_network", "cluster_network"])?));
    }
    for (why, networks) in needed {
        for network in networks {
            let is_in = |all: &[IpNet]| all.iter().any(|own| network.contains(&own.addr()));
            ensure!(
                !is_in(&had) || is_in(&has),
                "the node would have no address in {network}, which {why}: keep one, on any interface"
            );
        }
    }
    let mounts = node.read("/proc/mounts")?.unwrap_or_default();
    let routes =
        change.after.all.iter().flat_map(|(name, one)| [one.routes.concat(), one.custom_routes(name)].concat());
    let reached: Vec<IpNet> = routes.map(|route| route.to).chain(has).collect();
    for mount in mounts.lines() {
        let server =
            mount.split([' ', ',']).find_map(|word| word.strip_prefix("addr=")?.parse::<IpAddr>().ok());
        let Some(server) = server else { continue };
        let reaches = |all: &[IpNet]| all.iter().any(|network| network.contains(&server));
        ensure!(
            !reaches(&had) || reaches(&reached),
            "the node would leave the network of {server}, from which {} is mounted: keep an address there, or give it a route",
            mount.split(' ').nth(1).unwrap_or_default()
        );
    }
    Ok(())
}

fn keeps_addresses(node: &Node, own: &str, change: &Change) -> anyhow::Result<()> {
    let of_corosync =
        cfgtool::query(node, TIMEOUT)?.unwrap_or_default().links.into_iter().map(|link| link.address);
    let of_corosync: Vec<String> = of_corosync.collect();
    let ceph = node.pmxcfs().read("/etc/pve/ceph.conf")?.unwrap_or_default();
    let of_ceph = ceph.lines().filter_map(|line| line.trim().strip_prefix("public_addr")?.split('=').nth(1));
    let needed = [
        ("this connection uses", ends(node).map(|(_, near)| near.to_string()).into_iter().collect()),
        ("the node's name stands for", names::resolve(node, own, TIMEOUT)?),
        ("corosync uses", of_corosync.clone()),
        ("a monitor of Ceph uses", of_ceph.map(|address| address.trim().to_owned()).collect()),
    ];
    for (why, addresses) in needed {
        for address in addresses.iter().filter_map(|text| text.parse::<IpAddr>().ok()) {
            // A bridge without ports that repeats the address of a card does not stand in for it.
            let [had, has] = [&change.before, &change.after].map(|file| {
                file.owners(address).into_iter().map(|name| (!is_without_ports(file, name), name)).max()
            });
            let Some((had_cable, owner)) = had else { continue };
            ensure!(
                has.is_some_and(|(has_cable, _)| has_cable || !had_cable)
                    || change.after.owners(address).contains(&owner),
                "{owner} would lose {address}, which {why}: keep that address, on this interface or another one"
            );
        }
    }
    let owners =
        of_corosync.iter().filter_map(|text| text.parse().ok()).flat_map(|one| change.before.owners(one));
    let mut carrying = owners.flat_map(|owner| change.before.all_lower(owner).into_iter().chain([owner]));
    if let Some(name) = carrying.find(|name| change.touched.iter().any(|touched| touched == name)) {
        ensure!(
            !is_ha_active(node, own)?,
            "{name} carries corosync, and high availability resets {own} if that fails: disarm high availability \
             with the module pve_ha_disarm first"
        );
    }
    Ok(())
}

/// The far and the near address of the ssh connection that asks for the change.
fn ends(node: &Node) -> Option<(IpAddr, IpAddr)> {
    let connection = audit::ssh_connection(node)?;
    let mut addresses = connection.split(' ').step_by(2).map(|word| word.split('%').next()?.parse().ok());
    addresses.next()?.zip(addresses.next()?)
}

/// Only what is added beside the way is known to be harmless.
pub(super) fn may_cut_the_way(node: &Node, change: &Change) -> anyhow::Result<bool> {
    let Some((far, _)) = ends(node) else { return Ok(false) };
    let Some((link, hop)) = links::next_hop_to(node, far)? else { return Ok(true) };
    // Loading the file also loads what somebody has written into it, and never loaded.
    if !load::faults(node, &Interfaces::parse(&change.text)?)?.is_empty() {
        return Ok(true);
    }
    let is_risky = |name: &String| {
        let (old, Some(new)) = (change.before.all.get(name), change.after.all.get(name)) else { return true };
        let was_used =
            old.is_some_and(|old| *old != Interface::default()) || change.before.master(name).is_some();
        let routes = new.routes.iter().flatten().map(|route| &route.to);
        let mut networks = new.addresses.iter().flatten().chain(routes);
        was_used
            || *name == link
            || change
                .after
                .all_lower(name)
                .iter()
                .any(|lower| change.before.master(lower).is_some() || *lower == link)
            || new.gateways.iter().any(Option::is_some)
            || networks.any(|network| network.contains(&far) || hop.is_some_and(|hop| network.contains(&hop)))
    };
    Ok(change.touched.iter().any(is_risky))
}
