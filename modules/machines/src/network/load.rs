//! Applies an interfaces file and compares the resulting kernel state with it. The exit codes of ifreload and the API
//! do not show whether the file was applied.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use formats::interfaces::{FILE, Interface, Interfaces, Kind, STAGED, without_alias};
use host::{Cmd, Deadline, Node, Progress};
use tools::links::{self, Link, Route};
use tools::{pvesh, services};

use super::{Change, unmanaged};

const RELOAD_TIMEOUT: Duration = Duration::from_secs(120);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const SYSTEMD_TIMEOUT: Duration = Duration::from_secs(30);
const DOWN: &str = "did not come up";
const NO_ADDRESS: &str = "did not get the address";

/// Applies the staged file through the API. Then waits until the changed interfaces match the file and the other
/// interfaces have no mismatches beyond `known_mismatches`.
pub(super) fn apply_staged(
    node: &Node,
    path: &str,
    change: &Change,
    known_mismatches: &[String],
) -> anyhow::Result<()> {
    let output = pvesh::Change::new("apply the network", "set", path).run_within(node, RELOAD_TIMEOUT)?;
    anyhow::ensure!(!node.exists(STAGED), "Proxmox VE did not apply the staged file: {}", output.tail());
    let after = Interfaces::parse(&change.edited)?;
    remove_obsolete(node, &Interfaces::parse(&change.text)?, &after)?;
    let is_relevant = |mismatch: &Mismatch| {
        change.changed_names.contains(&mismatch.name) || !known_mismatches.contains(&mismatch.text)
    };
    // An unchanged interface that was down before may come up only partially, so its mismatches are ignored.
    let was_up = |mismatch: &Mismatch| {
        change.changed_names.contains(&mismatch.name)
            || !known_mismatches.contains(&format!("{} {DOWN}", mismatch.name))
    };
    let pending = || -> anyhow::Result<Vec<String>> {
        let found = mismatches(node, &after)?.into_iter().filter(is_relevant).filter(was_up);
        Ok(found.map(|mismatch| mismatch.text).collect())
    };
    // Unless `promote_secondaries` is set, the kernel removes all addresses of a network with the first one. ifupdown2 may
    // still have such an address in its cache, and then does not add it again (lib/nlcache.py, `addr_add`). The wait
    // below shows whether the second attempt has worked.
    if pending()?.iter().any(|text| text.contains(NO_ADDRESS)) {
        node.run(&Cmd::new("ifreload", ["-a"], RELOAD_TIMEOUT))?;
    }
    let wait_result = Deadline::after(node, SETTLE_TIMEOUT).wait(
        node,
        "the network configuration to take effect",
        Duration::from_millis(200),
        || {
            let pending = pending()?;
            Ok(if pending.is_empty() { Progress::Done(()) } else { Progress::Pending(pending.join("; ")) })
        },
    );
    let errors = output.stdout.lines().chain(output.stderr.lines()).map(str::trim);
    let errors: Vec<&str> = errors.filter(|line| line.contains("error")).take(2).collect();
    if errors.is_empty() {
        wait_result
    } else {
        wait_result.with_context(|| format!("ifupdown2 reports {:?}", errors.join(" | ")))
    }
}

/// Restores a previous file without using the API, because a rollback cannot rely on the services that the API needs.
/// Returns the remaining mismatches, other than `known_mismatches`.
pub(super) fn restore(
    node: &Node,
    text: &str,
    new_text: &str,
    known_mismatches: &[String],
) -> anyhow::Result<Vec<String>> {
    node.remove(STAGED)?;
    // Release 1.0.0 recorded the new file only after staging it.
    if node.read(FILE)?.as_deref() == Some(text) && new_text.is_empty() {
        return Ok(Vec::new());
    }
    node.rewrite(FILE, text.as_bytes())?;
    // During a boot, the NICs may not exist yet, and the service is about to load the file anyway. If systemd does not
    // respond, the file is loaded here.
    if services::is_start_queued(node, "networking.service", SYSTEMD_TIMEOUT).unwrap_or(false) {
        return Ok(Vec::new());
    }
    let (file, new_file) = (Interfaces::parse(text)?, Interfaces::parse(new_text)?);
    let mut remaining = Vec::new();
    // Several attempts are needed because a NIC that leaves a bond goes down after ifreload has configured it, and
    // loses its routes.
    for _ in 0..3 {
        node.run(&Cmd::new("ifreload", ["-a"], RELOAD_TIMEOUT))?;
        remove_obsolete(node, &new_file, &file)?;
        remaining = mismatches(node, &file)?
            .into_iter()
            .map(|mismatch| mismatch.text)
            .filter(|text| !known_mismatches.contains(text))
            .collect();
        if remaining.is_empty() {
            break;
        }
    }
    Ok(remaining)
}

/// Removes addresses and routes that are no longer configured. ifupdown2 does not track what `post-up` lines have
/// added.
fn remove_obsolete(node: &Node, old: &Interfaces, new: &Interfaces) -> anyhow::Result<()> {
    let (links, routes, empty) = (links::links(node)?, links::routes(node)?, Interface::default());
    let (link_of, mut routes_of) = (links::by_name(&links), routes_by_link(&routes));
    let delete = |kind: &str, object: String, link: &Link| {
        node.run_ok(&Cmd::new("ip", [kind, "delete", &object, "dev", &link.name], SETTLE_TIMEOUT)).map(drop)
    };
    let mut existing = Vec::new();
    for (name, old_iface) in &old.by_name {
        let Some(&link) = link_of.get(name.as_str()) else { continue };
        existing.push((name, old_iface, new.by_name.get(name).unwrap_or(&empty), link));
    }
    // All routes are deleted first, because the kernel drops routes together with an address.
    for &(name, old_iface, new_iface, link) in &existing {
        let Some(live) = routes_of.get_mut(link.name.as_str()) else { continue };
        let [old_routes, new_routes] =
            [old_iface, new_iface].map(|iface| [iface.routes.concat(), iface.custom_routes(name)].concat());
        for destination in old_routes.iter().map(|route| route.destination) {
            let is_kept = destination.prefix_len() == 0
                || new_routes.iter().any(|route| route.destination == destination);
            if !is_kept && let Some(index) = live.iter().position(|route| route.destination == destination) {
                live.remove(index);
                delete("route", destination.to_string(), link)?;
            }
        }
    }
    for (name, old_iface, new_iface, link) in existing {
        // Addresses are removed in reverse order, because removing the first address of a network also removes the
        // others.
        for address in link.addresses.iter().rev() {
            let has_address =
                |iface: &Interface| iface.addresses.iter().flatten().any(|configured| configured == address);
            let is_kept =
                has_address(new_iface) || new.extra_addresses(without_alias(name)).contains(address);
            if (has_address(old_iface) || old.extra_addresses(name).contains(address)) && !is_kept {
                delete("address", address.to_string(), link)?;
            }
        }
    }
    Ok(())
}

fn routes_by_link(routes: &[Route]) -> BTreeMap<&str, Vec<&Route>> {
    let mut map: BTreeMap<&str, Vec<&Route>> = BTreeMap::new();
    for route in routes {
        map.entry(route.link.as_str()).or_default().push(route);
    }
    map
}

/// A difference between the kernel state and the interfaces file.
pub(super) struct Mismatch {
    name: String,
    pub(super) text: String,
}

/// Compares the kernel state with `file` and returns all mismatches.
pub(super) fn mismatches(node: &Node, file: &Interfaces) -> anyhow::Result<Vec<Mismatch>> {
    let (links, routes) = (links::links(node)?, links::routes(node)?);
    let (link_of, routes_of) = (links::by_name(&links), routes_by_link(&routes));
    let auto_interfaces =
        file.by_name.iter().filter(|(name, iface)| iface.is_auto && iface.kind(name) != Kind::Loopback);
    let mismatches_of = |(name, iface): (&String, &Interface)| {
        let name = name.clone();
        let texts = differences(without_alias(&name), iface, &link_of, &routes_of);
        texts.into_iter().map(move |text| Mismatch { name: name.clone(), text: format!("{name} {text}") })
    };
    Ok(auto_interfaces.flat_map(mismatches_of).collect())
}

fn differences(
    name: &str,
    iface: &Interface,
    link_of: &BTreeMap<&str, &Link>,
    routes_of: &BTreeMap<&str, Vec<&Route>>,
) -> Vec<String> {
    let find = |name: &str| link_of.get(name).copied();
    let Some(link) = find(name).filter(|link| link.is_up) else { return vec![DOWN.to_owned()] };
    let mut found = Vec::new();
    let is_attached = |member: &&str| {
        find(member)
            .is_some_and(|member_link| member_link.is_up && member_link.master.as_ref() == Some(&link.name))
    };
    let has_explicit_members =
        ["bond", "bridge"].contains(&link.kind.as_str()) && !unmanaged::has_pattern(iface);
    found.extend(
        iface
            .members()
            .into_iter()
            .filter(|port| has_explicit_members && !is_attached(port))
            .map(|port| format!("did not get {port}")),
    );
    let missing = iface.addresses.iter().flatten().filter(|address| !link.addresses.contains(address));
    found.extend(missing.map(|address| format!("{NO_ADDRESS} {address}")));
    found.extend(iface.mtu().filter(|mtu| *mtu != link.mtu).map(|mtu| format!("did not get the MTU {mtu}")));
    let mode = iface.settings.get("bond-mode").filter(|mode| link.details["mode"] != mode.as_str());
    found.extend(mode.map(|mode| format!("did not get the mode {mode}")));
    let link_routes = || routes_of.get(link.name.as_str()).into_iter().flatten();
    for gateway in iface.gateways.iter().flatten() {
        if !link_routes().any(|route| route.destination.prefix_len() == 0 && route.via == Some(*gateway)) {
            found.push(format!("did not get the gateway {gateway}"));
        }
    }
    for desired in iface.routes.iter().flatten() {
        if !link_routes().any(|route| (route.destination, route.via) == (desired.destination, desired.via)) {
            found.push(format!("did not get the route to {}", desired.destination));
        }
    }
    found
}
