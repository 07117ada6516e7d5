//! What the service answers: the installer's question for its answer, the report of a machine that is installed, what a
//! machine that boots from the network is to start, and how far all are. Orders are all that it knows, so it may be started
//! again at any time.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::host_key::HostKey;
use host::Node;
use host::https::{Purpose, Exchange};
use host::web::{HttpRequest, Response};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::{Value, json};
use subtle::ConstantTimeEq;

use super::order::{self, Order, Phase};
use super::{machine, sender};

/// The API of a node.
const API: u16 = 8006;
/// What Proxmox VE's own script for iPXE gives the kernel for an automatic installation (`prepare-iso --pxe-loader ipxe`).
const KERNEL: &str = "ramdisk_size=16777216 rw quiet splash=silent proxmox-start-auto-installer";

/// So often may somebody ask with a wrong serial number before the order is closed: else it could be found by trying.
const MOST_MISSES: u32 = 20;

/// The service's settings when it starts.
pub struct Terms {
    /// URL of the installer's ISO, with `vmlinuz` and `initrd.img` beside it.
    pub medium: Option<String>,
    /// What the installer must show; nothing for one that knows no tokens.
    pub token: Option<SecretString>,
}

/// What the installer reports about its machine (proxmox-installer-types, `answer::fetch`).
#[derive(Deserialize)]
struct Machine {
    #[serde(default)]
    dmi: Dmi,
    #[serde(default)]
    network_interfaces: Vec<Card>,
}

#[derive(Default, Deserialize)]
struct Dmi {
    #[serde(default)]
    system: System,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct System {
    serial: String,
    uuid: String,
}

#[derive(Deserialize)]
struct Card {
    #[serde(default)]
    mac: String,
}

/// Answers a request; says in the journal who got or was refused what.
pub fn answer(node: &Node, terms: &Terms, call: &HttpRequest) -> Response {
    let response = route(node, terms, call).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        Response::text(500, "the service can't read or write its orders: see its journal")
    });
    // Of the path no more than its first word: a token may follow.
    let what = call.path.split('/').nth(1).unwrap_or_default();
    if what != "api" {
        let reason = if response.status < 400 { "" } else { response.body.expose_secret().trim_end() };
        let what: String = what.chars().filter(|letter| letter.is_ascii_alphanumeric()).take(16).collect();
        eprintln!("{}: {what}: {} {reason}", call.peer, response.status);
    }
    response
}

fn route(node: &Node, terms: &Terms, call: &HttpRequest) -> anyhow::Result<Response> {
    let words: Vec<&str> = call.path.trim_matches('/').split('/').collect();
    let (method, is_secret) = match words.as_slice() {
        ["answer"] | ["installed", _] | ["installed", _, _] => ("POST", true),
        ["boot", _] | ["api", "status"] => ("GET", false),
        _ => {
            return Ok(Response::text(
                404,
                "there is no such page: there are /answer, /installed, /boot/MAC and /api/status",
            ));
        }
    };
    if call.method != method {
        return Ok(Response::text(405, format!("this page takes {method} only")));
    }
    if is_secret && !call.is_tls {
        return Ok(Response::text(403, "this page is served over HTTPS only"));
    }
    match words.as_slice() {
        ["answer"] => give_answer(node, terms, call),
        ["installed", name, rest @ ..] => take_report(node, name, rest.first().copied(), call),
        ["boot", mac] => boot(node, terms, mac, call.peer),
        _ => status(node),
    }
}

fn give_answer(node: &Node, terms: &Terms, call: &HttpRequest) -> anyhow::Result<Response> {
    let Ok(machine) = serde_json::from_slice::<Machine>(&call.body) else {
        return Ok(Response::text(
            400,
            "the request is not what Proxmox VE's installer sends: JSON with dmi and network_interfaces",
        ));
    };
    let macs: Vec<String> =
        machine.network_interfaces.iter().filter_map(|card| machine::mac(&card.mac)).collect();
    let System { serial, uuid } = &machine.dmi.system;
    let serials: Vec<String> = [serial, uuid].into_iter().filter_map(|text| machine::serial(text)).collect();
    if macs.is_empty() && serials.is_empty() {
        return Ok(Response::text(400, "the request has neither a MAC address nor a serial number"));
    }
    let is_right = terms
        .token
        .as_ref()
        .is_none_or(|token| call.bearer.as_ref().is_some_and(|shown| is_same(token, shown.expose_secret())));
    let _held = order::hold(node)?;
    let now = order::now(node);
    let (found, others): (Vec<Order>, Vec<Order>) =
        order::all(node)?.into_iter().partition(|order| order.is_for(&macs, &serials));
    let Some(known) = found.first().map(|order| order.name.clone()) else {
        let is_near = |order: &Order| {
            order.phase(now) == Phase::Waiting && order.mac.as_ref().is_some_and(|mac| macs.contains(mac))
        };
        if let Some(order) = others.into_iter().find(is_near).filter(|_| is_right) {
            return miss(node, order, now, call.peer);
        }
        return Ok(Response::text(
            404,
            format!("no node is to be installed on a machine with {}", macs.join(", ")),
        ));
    };
    let installed = found.iter().find(|order| order.reported.is_some()).cloned();
    let is_begun = |order: &&Order| order.phase(now) == Phase::Installing && order.reported.is_none();
    let begun = found.iter().find(is_begun).cloned();
    let mut armed: Vec<Order> =
        found.into_iter().filter(|order| order.phase(now) == Phase::Waiting).collect();
    let Some(mut order) = armed.pop() else {
        let is_known =
            |order: &Order| sender::doubt(node, order, call.peer).is_ok_and(|doubt| doubt.is_none());
        if let Some(mut cut_off) = begun.filter(|order| is_right && is_known(order)) {
            // The next run can arm it. Should it report after all, it is taken for installed.
            cut_off.limits.install = 0;
            cut_off.note(now, &format!("{} asked again, so its installation was interrupted", call.peer));
            cut_off.save(node)?;
        }
        if let Some(installed) = installed {
            return boots_again(node, installed, now, is_right, call.peer);
        }
        return Ok(Response::text(
            403,
            format!("{known} is not to be installed: name it in pve_reinstall and run sddc.pve.provision"),
        ));
    };
    if let Some(other) = armed.pop() {
        return Ok(Response::text(
            409,
            format!("{} and {} are to be installed on this machine", other.name, order.name),
        ));
    }
    if !is_right {
        order.refuse(now, format!("{} asked without the right token: prepare its medium again", call.peer));
        order.save(node)?;
        return Ok(Response::text(
            401,
            "the installer shows no token, or another one: prepare its medium as sddc.pve.provision says, or set pve_install_token to \
             false for an installer before 9.2",
        ));
    }
    if let Some(doubt) = sender::doubt(node, &order, call.peer)? {
        let response = Response::text(403, format!("{} is not given its answer: {doubt}", order.name));
        order.refuse(now, doubt);
        order.save(node)?;
        return Ok(response);
    }
    if order.is_by_dhcp && order.address.parse() != Ok(call.peer) {
        // The installer would write this address down for good.
        let doubt = format!(
            "DHCP gave its machine {}, and the inventory has {}: reserve that address for it in your DHCP server, or set \
             pve_install_network, pve_install_gateway and pve_install_dns; then run sddc.pve.provision again, and start the \
             machine again",
            call.peer, order.address
        );
        let response = Response::text(403, format!("{} is not given its answer: {doubt}", order.name));
        order.refuse(now, doubt);
        order.save(node)?;
        return Ok(response);
    }
    let Some(text) = order.answer.take() else {
        return Ok(Response::text(403, format!("{} has no answer any more: arm it again", order.name)));
    };
    order.taken = Some(now);
    order.note(now, &format!("{} took the answer", call.peer));
    // First of all: whatever becomes of the connection, nobody gets it twice.
    order.save(node)?;
    Ok(Response { status: 200, content_type: "application/toml", body: text })
}

/// A machine that is installed starts the installer once more, and stays there: nothing of it is lost.
fn boots_again(
    node: &Node,
    mut order: Order,
    now: u64,
    is_right: bool,
    peer: IpAddr,
) -> anyhow::Result<Response> {
    let remedy = "take the medium out, or set the machine to boot from its disk first, and start it again";
    if is_right && order.up.is_none() {
        order.obstacle = Some(format!("its machine boots the installer's medium again: {remedy}"));
        order.note(now, &format!("{peer} asked for an answer once more"));
        order.save(node)?;
    }
    Ok(Response::text(403, format!("{} is installed: {remedy}", order.name)))
}

/// Somebody has the MAC address of a machine, and not its serial number.
fn miss(node: &Node, mut order: Order, now: u64, peer: IpAddr) -> anyhow::Result<Response> {
    order.misses += 1;
    order.refuse(
        now,
        format!("{peer} asked with its MAC address and another serial number: correct pve_install_serial"),
    );
    if order.misses >= MOST_MISSES {
        (order.answer, order.token, order.armed, order.limits.start) = (None, None, 0, 0);
        order.refuse(now, format!("{peer} tried {MOST_MISSES} serial numbers, so nobody gets its answer"));
    }
    order.save(node)?;
    Ok(Response::text(
        404,
        format!("{} has this MAC address and another serial number: correct pve_install_serial", order.name),
    ))
}

fn take_report(node: &Node, name: &str, shown: Option<&str>, call: &HttpRequest) -> anyhow::Result<Response> {
    let Ok(report) = serde_json::from_slice::<Value>(&call.body) else {
        return Ok(Response::text(400, "the report is not valid JSON"));
    };
    let shown = shown.or(report["token"].as_str()).unwrap_or_default();
    let _held = order::hold(node)?;
    let now = order::now(node);
    let order = order::all(node)?.into_iter().find(|order| order.name == name);
    let Some((mut order, true)) = order.map(|order| {
        let is_right = order.token.as_ref().is_some_and(|token| is_same(token, shown));
        (order, is_right)
    }) else {
        return Ok(Response::text(
            403,
            "the report does not show the token of a node that is being installed",
        ));
    };
    if order.taken.is_none() || order.reported.is_some() {
        return Ok(Response::text(409, format!("no report of {name} is awaited")));
    }
    let keys = report["ssh-public-host-keys"].as_object().into_iter().flatten();
    let keys: Vec<HostKey> = keys.filter_map(|(_, key)| HostKey::parse(key.as_str()?)).collect();
    order.host_keys = keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect();
    if order.host_keys.is_empty() {
        return Ok(Response::text(400, "the report has no ssh host key"));
    }
    order.reported = Some(now);
    order.token = None;
    if report["reboot-mode"] == "power-off" {
        order.obstacle =
            Some("its machine has switched itself off: take the medium out, and start it".to_owned());
    }
    let shown: Vec<&str> = keys.iter().map(|key| key.fingerprint.as_str()).collect();
    order.note(
        now,
        &format!("{} reported that it is installed, with host key {}", call.peer, shown.join(", ")),
    );
    order.save(node)?;
    Ok(Response::text(200, "thank you"))
}

fn is_same(token: &SecretString, shown: &str) -> bool {
    token.expose_secret().as_bytes().ct_eq(shown.as_bytes()).into()
}

fn boot(node: &Node, terms: &Terms, mac: &str, peer: IpAddr) -> anyhow::Result<Response> {
    let Some(mac) = machine::mac(mac) else {
        return Ok(Response::text(400, "this is not a MAC address: ask for /boot/${net0/mac}"));
    };
    let _held = order::hold(node)?;
    let now = order::now(node);
    let is_meant = |order: &Order| order.mac.as_ref() == Some(&mac) && order.phase(now) == Phase::Waiting;
    let script = match (order::all(node)?.into_iter().find(is_meant), &terms.medium) {
        (Some(mut order), Some(medium)) => {
            order.note(now, &format!("{peer} got the boot script of the installer"));
            order.save(node)?;
            let (folder, _) = medium.rsplit_once('/').unwrap_or_default();
            format!(
                "echo Installing {}\nkernel {folder}/vmlinuz {KERNEL} initrd=initrd.img\ninitrd {folder}/initrd.img\n\
                 initrd {medium} proxmox.iso\nboot",
                order.name
            )
        }
        // Firmware with UEFI goes on to its next entry; a BIOS may not.
        _ => "iseq ${platform} efi && exit || sanboot --no-describe --drive 0x80 || exit".to_owned(),
    };
    Ok(Response::text(200, format!("#!ipxe\n{script}")))
}

fn status(node: &Node) -> anyhow::Result<Response> {
    let now = order::now(node);
    let nodes =
        order::all(node)?.into_iter().map(|order| json!({"name": order.name, "status": order.phase(now)}));
    let body = json!({"nodes": nodes.collect::<Vec<_>>()}).to_string() + "\n";
    Ok(Response { status: 200, content_type: "application/json", body: body.into() })
}

/// Notes that somebody did not trust the service's certificate: the installer does so whose medium was prepared for an earlier one.
pub fn note_distrust(node: &Node, peer: IpAddr) -> anyhow::Result<()> {
    eprintln!(
        "{peer}: does not trust this service's certificate: where it is an installer, prepare its medium again"
    );
    let Some(card) = sender::card(node, peer)? else { return Ok(()) };
    let _held = order::hold(node)?;
    let now = order::now(node);
    let is_its = |order: &Order| order.phase(now) == Phase::Waiting && order.mac.as_ref() == Some(&card);
    if let Some(mut order) = order::all(node)?.into_iter().find(is_its) {
        order.refuse(
            now,
            "its medium was prepared for another certificate: prepare it again, by the command that sddc.pve.provision prints".to_owned(),
        );
        order.save(node)?;
    }
    Ok(())
}

/// Looks which of the installed nodes have come up.
pub fn look_for_nodes(node: &Node) -> anyhow::Result<()> {
    // Also one that needed longer to boot than it was given.
    for awaited in order::all(node)?.iter().filter(|order| order.reported.is_some() && order.up.is_none()) {
        let Ok(address) = awaited.address.parse::<IpAddr>() else { continue };
        let exchange = Exchange {
            address: SocketAddr::new(address, API),
            purpose: Purpose::Date,
            timeout: Duration::from_secs(2),
        };
        if node.https(&exchange).is_err() {
            continue;
        }
        let _held = order::hold(node)?;
        // It may have been armed again meanwhile.
        let found = order::all(node)?
            .into_iter()
            .find(|order| order.name == awaited.name && order.reported == awaited.reported);
        if let Some(mut order) = found {
            order.up = Some(order::now(node));
            order.obstacle = None;
            order.note(order::now(node), "its API answers");
            order.save(node)?;
            eprintln!("{}: ready", order.name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
