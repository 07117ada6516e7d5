//! Has the kernel take a file, and compares what it then has. Neither ifreload's exit code nor the API's says whether it did.

use std::time::Duration;

use anyhow::Context;
use formats::interfaces::{FILE, Interface, Interfaces, Kind, STAGED, without_alias};
use host::{Cmd, Deadline, Node, Progress};
use tools::links::{self, Link, Route};
use tools::pvesh;

use super::{Change, foreign};

const RELOAD: Duration = Duration::from_secs(120);
const SETTLE: Duration = Duration::from_secs(5);
const DOWN: &str = "did not come up";

/// Applies the staged file, and waits until the interfaces that change are as it says, and no other has a fault but those it `had`.
pub(super) fn by_api(node: &Node, path: &str, change: &Change, had: &[String]) -> anyhow::Result<()> {
    let output = pvesh::Change::new("apply the network", "set", path).run(node)?;
    anyhow::ensure!(!node.exists(STAGED), "Proxmox VE did not apply the staged file: {}", output.tail());
    let after = Interfaces::parse(&change.edited)?;
    retire(node, &Interfaces::parse(&change.text)?, &after)?;
    let counts = |fault: &Fault| change.touched.contains(&fault.name) || !had.contains(&fault.text);
    // One that was down may come up by half.
    let was_up = |fault: &Fault| {
        change.touched.contains(&fault.name) || !had.contains(&format!("{} {DOWN}", fault.name))
    };
    let settled = Deadline::after(node, SETTLE).wait(node, "the network", Duration::from_millis(200), || {
        let faults = faults(node, &after)?.into_iter().filter(counts).filter(was_up);
        let faults: Vec<String> = faults.map(|one| one.text).collect();
        Ok(if faults.is_empty() { Progress::Done(()) } else { Progress::Pending(faults.join("; ")) })
    });
    let complaints = output.stdout.lines().chain(output.stderr.lines()).map(str::trim);
    let complaints: Vec<&str> = complaints.filter(|line| line.contains("error")).take(2).collect();
    match complaints.is_empty() {
        true => settled,
        false => settled.with_context(|| format!("ifupdown2 reports {:?}", complaints.join(" | "))),
    }
}

/// Loads a former file without the API, which needs more of the node than the way back may rely on. Returns what is still not as the
/// file says, but for the faults that it `had` before.
pub(super) fn former(node: &Node, text: &str, tried: &str, had: &[String]) -> anyhow::Result<Vec<String>> {
    node.remove(STAGED)?;
    // 1.0.0 noted the new file only once it was staged.
    if node.read(FILE)?.as_deref() == Some(text) && tried.is_empty() {
        return Ok(Vec::new());
    }
    node.rewrite(FILE, text.as_bytes())?;
    let (file, tried) = (Interfaces::parse(text)?, Interfaces::parse(tried)?);
    let mut left = Vec::new();
    // A card that leaves a bond goes down after ifreload has set it up, and loses its routes.
    for _ in 0..3 {
        node.run(&Cmd::new("ifreload", ["-a"], RELOAD))?;
        retire(node, &tried, &file)?;
        left =
            faults(node, &file)?.into_iter().map(|one| one.text).filter(|text| !had.contains(text)).collect();
        if left.is_empty() {
            break;
        }
    }
    Ok(left)
}

/// Removes addresses and routes that are no longer wanted: ifupdown2 does not know what `post-up` lines have added.
fn retire(node: &Node, old: &Interfaces, new: &Interfaces) -> anyhow::Result<()> {
    let (links, none) = (links::links(node)?, Interface::default());
    for (name, was) in &old.all {
        let is = new.all.get(name).unwrap_or(&none);
        let Some(link) = links.iter().find(|link| link.is_named(name)) else { continue };
        let ip = |kind: &str, what: String| {
            node.run_ok(&Cmd::new("ip", [kind, "delete", &what, "dev", &link.name], SETTLE)).map(drop)
        };
        let routes = |one: &Interface| [one.routes.concat(), one.custom_routes(name)].concat();
        for route in routes(was).into_iter().filter(|route| route.to.prefix_len() > 0) {
            let is_wanted = routes(is).iter().any(|kept| kept.to == route.to);
            if !is_wanted
                && links::routes(node)?.iter().any(|live| live.to == route.to && live.link == link.name)
            {
                ip("route", route.to.to_string())?;
            }
        }
        // The last first: the kernel removes the further addresses of a network with its first one.
        for address in link.addresses.iter().rev() {
            let has = |one: &Interface| one.addresses.iter().flatten().any(|own| own == address);
            let is_kept = has(is) || new.extra_addresses(without_alias(name)).contains(address);
            if (has(was) || old.extra_addresses(name).contains(address)) && !is_kept {
                ip("address", address.to_string())?;
            }
        }
    }
    Ok(())
}

/// Something in which the kernel differs from the file.
pub(super) struct Fault {
    name: String,
    pub(super) text: String,
}

/// All of them.
pub(super) fn faults(node: &Node, file: &Interfaces) -> anyhow::Result<Vec<Fault>> {
    let (links, routes) = (links::links(node)?, links::routes(node)?);
    let started = file.all.iter().filter(|(name, one)| one.is_auto && one.kind(name) != Kind::Loopback);
    let of_one = |(name, one): (&String, &Interface)| {
        let name = name.clone();
        let texts = differences(without_alias(&name), one, &links, &routes);
        texts.into_iter().map(move |text| Fault { name: name.clone(), text: format!("{name} {text}") })
    };
    Ok(started.flat_map(of_one).collect())
}

fn differences(name: &str, one: &Interface, links: &[Link], routes: &[Route]) -> Vec<String> {
    let find = |name: &str| links.iter().find(|link| link.is_named(name));
    let Some(link) = find(name).filter(|link| link.is_up) else { return vec![DOWN.to_owned()] };
    let mut found = Vec::new();
    let is_held =
        |member: &&str| find(member).is_some_and(|own| own.is_up && own.master.as_ref() == Some(&link.name));
    let is_of_linux = ["bond", "bridge"].contains(&link.kind.as_str()) && !foreign::has_pattern(one);
    found.extend(
        one.members().into_iter().filter(|m| is_of_linux && !is_held(m)).map(|m| format!("did not get {m}")),
    );
    let lacking = one.addresses.iter().flatten().filter(|address| !link.addresses.contains(address));
    found.extend(lacking.map(|address| format!("did not get the address {address}")));
    found.extend(one.mtu().filter(|mtu| *mtu != link.mtu).map(|mtu| format!("did not get the MTU {mtu}")));
    let mode = one.settings.get("bond-mode").filter(|mode| link.details["mode"] != mode.as_str());
    found.extend(mode.map(|mode| format!("did not get the mode {mode}")));
    let own = || routes.iter().filter(|route| route.link == link.name);
    for gateway in one.gateways.iter().flatten() {
        if !own().any(|route| route.to.prefix_len() == 0 && route.via == Some(*gateway)) {
            found.push(format!("did not get the gateway {gateway}"));
        }
    }
    for wanted in one.routes.iter().flatten() {
        if !own().any(|route| (route.to, route.via) == (wanted.to, wanted.via)) {
            found.push(format!("did not get the route to {}", wanted.to));
        }
    }
    found
}
