//! `pve_provision`: has machines installed as nodes. Runs on a host beside them, whose service gives each its answer.

mod address;
pub mod spec;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use anyhow::ensure;
use host::Node;
use host::https::Fingerprint;
use host::threads::NETWORK_CONCURRENCY;
use host::web::Identity;
use module_support::audit::Entry;
use module_support::steps::Steps;
use tools::names;

use crate::provision::Places;
use crate::provision::order::{self, Limits, Order, Phase, known_by};
use crate::provision::plan::{Plan, plan};
use crate::provision::unit::{self, Settings, random};
use crate::provision::wanted::{Report, Wanted};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// Of a machine that runs: ssh and the API.
const PORTS: [u16; 2] = [22, 8006];

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = names::ensure_root(node).map_err(Failure::from).and_then(|()| match args.state {
        State::Present => arm(node, is_check, &args, &mut steps),
        State::Absent => remove(node, is_check, &args, &mut steps),
    });
    steps.finish(node, ended)
}

fn remove(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> Result<Outcome, Failure> {
    let is_there = unit::is_there(node);
    let orders = unit::orders(node)?;
    let now = order::now(node);
    let is_given_up = |order: &&Order| args.reinstall.contains(&order.name);
    let mut running = orders.iter().filter(|order| order.phase(now) == Phase::Installing);
    if let Some(order) = running.find(|order| !is_given_up(order)) {
        return Err(Failure::new(format!(
            "{name} is being installed, and nothing has changed: wait until it finishes, at most {} min. If its machine is \
             dead, cancel it with -e pve_reinstall={name}",
            order.rest(now).div_ceil(60),
            name = order.name
        )));
    }
    if is_there && !is_check {
        args.audit.ensure_writable(node)?;
        let done = steps.attempt(node, "remove the service", || unit::remove(node));
        let entry = entry(node, args, "provision_end", Vec::new(), steps);
        args.audit.record_result(node, entry, done, &mut steps.warnings)?;
    }
    Ok(Outcome::new(is_there, if is_there { "the service is removed" } else { "there is no such service" }))
}

fn entry(node: &Node, args: &Args, operation: &str, subjects: Vec<String>, steps: &Steps) -> Entry {
    let (cluster, operation) = (args.cluster_name.clone(), operation.to_owned());
    Entry { cluster, operation, subjects, duration: steps.elapsed(node), ..Entry::default() }
}

fn arm(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> Result<Outcome, Failure> {
    let before = steps.attempt(node, "read the current state", || unit::settings(node))?;
    let running = steps.run(node, "check which machines are running", || machines_that_run(node, args));
    let decide = |orders: &[Order]| {
        let answers = |wanted: &Wanted| running.get(&wanted.name).cloned();
        plan(&args.nodes, &args.reinstall, orders, args.again, order::now(node), answers)
    };
    let decided = decide(&unit::orders(node)?);
    let server = steps.attempt(node, "find the address of this host", || address::server(node, args))?;
    let identity = before.map(|settings| settings.identity);
    let is_new = identity.is_none();
    let identity = identity.map_or_else(|| Identity::generate(&server), Ok)?;
    let fingerprint = identity.fingerprint()?;
    let reports = |_: &Wanted| Report {
        server: server.clone(),
        fingerprint,
        token: random(32),
        is_token_known: args.installer_token,
        is_open: is_open(args),
    };
    let made = steps.attempt(node, "check the answers", || orders(node, args, &decided, reports))?;
    let orders = made.orders;
    let remarks = made.remarks.into_iter().map(|(remark, names)| format!("{}: {remark}", names.join(", ")));
    steps.warnings.extend(remarks);
    let settings = Settings {
        version: 1,
        address: steps
            .attempt(node, "find the address to listen on", || address::listening(node, &server))?,
        http_port: args.http_port,
        https_port: args.https_port,
        medium: args.medium.clone(),
        is_token_needed: args.installer_token,
        identity,
        program: String::new(),
    };
    let mut decided = decided;
    let mut disarmed = unnamed(args, &unit::orders(node)?, order::now(node));
    let mut is_changed = is_new || !decided.arm.is_empty() || !disarmed.is_empty();
    if !is_check {
        args.audit.ensure_writable(node)?;
        is_changed = steps.attempt(node, "start the service", || unit::ensure_running(node, settings))?;
        let held = order::hold(node)?;
        // A machine may have asked for its answer meanwhile: that installation goes on.
        let there = unit::orders(node)?;
        (decided, disarmed) = (decide(&there), unnamed(args, &there, order::now(node)));
        let mut armed = orders.iter().filter(|order| decided.arm.contains(&order.name));
        let done = steps.attempt(node, "arm the nodes", || {
            for name in &disarmed {
                order::disarm(node, name)?;
            }
            for name in &decided.running {
                order::await_again(node, name)?;
            }
            armed.try_for_each(|order| order.save(node))
        });
        drop(held);
        is_changed |= !decided.arm.is_empty() || !disarmed.is_empty();
        if is_changed {
            let entry = entry(node, args, "provision", decided.arm.clone(), steps);
            args.audit.record_result(node, entry, done, &mut steps.warnings)?;
        } else {
            done?;
        }
    }
    let msg = match (decided.arm.as_slice(), is_check) {
        ([], _) => "no further node is to be installed".to_owned(),
        (armed, true) => {
            format!("it would reinstall {}, and wipe the named disks", armed.join(", "))
        }
        (armed, false) => format!("{} is given its answer as soon as its machine asks", armed.join(", ")),
    };
    let outcome = Outcome::new(is_changed, msg);
    let outcome = outcome
        .with("armed", &decided.arm)
        .with("running", &decided.running)
        .with("installed", &decided.done)
        .with("disarmed", &disarmed);
    // A certificate that only check mode has made is nobody's.
    let outcome = match is_new && is_check {
        true => outcome,
        false => outcome.with("prepare", prepare(args, &server, fingerprint)),
    };
    let host = server.rsplit_once(':').map_or(server.as_str(), |(host, _)| host);
    Ok(outcome.with("url", format!("http://{host}:{}", args.http_port)))
}

/// Nodes that wait for the installer since an earlier run, and that nobody names any more: no disk is wiped without its node's name.
fn unnamed(args: &Args, orders: &[Order], now: u64) -> Vec<String> {
    let is_left = |order: &&Order| {
        // Those of other inventories are not ours to judge.
        let Some(wanted) = args.nodes.iter().find(|wanted| wanted.name == order.name) else { return false };
        let is_named =
            args.reinstall.iter().any(|name| *name == order.name || Some(name) == wanted.host.as_ref());
        order.phase(now) == Phase::Waiting && !is_named
    };
    let left = orders.iter().filter(is_left);
    left.map(|order| order.name.clone()).collect()
}

/// Machines that nobody could look at, and a port that answers there.
fn machines_that_run(node: &Node, args: &Args) -> BTreeMap<String, String> {
    let is_named = |wanted: &Wanted| {
        args.reinstall.iter().any(|name| *name == wanted.name || Some(name) == wanted.host.as_ref())
    };
    let unseen = args.nodes.iter().filter(|wanted| wanted.info.is_none() && is_named(wanted));
    let unseen = unseen.filter_map(|wanted| Some((wanted, wanted.address.parse::<IpAddr>().ok()?)));
    let ports = Vec::from_iter(
        unseen.flat_map(|(wanted, address)| PORTS.map(|port| (wanted, SocketAddr::new(address, port)))),
    );
    let looks = node.parallel_map(&ports, NETWORK_CONCURRENCY, |(wanted, address)| {
        let answers = node.connect(*address, Duration::from_secs(2)).is_ok();
        answers.then(|| (wanted.name.clone(), format!("port {}", address.port())))
    });
    looks.into_iter().flatten().collect()
}

/// Whether others than the machines can read the medium, or none is needed to ask.
fn is_open(args: &Args) -> bool {
    args.medium.is_some() || !args.installer_token
}

/// What the nodes that are armed get.
#[derive(Default)]
struct Made {
    orders: Vec<Order>,
    /// What is to be known, with the nodes that it is true of.
    remarks: BTreeMap<String, Vec<String>>,
}

/// The orders of all nodes that are armed; an error with everything that prevents any of them.
fn orders(
    node: &Node,
    args: &Args,
    decided: &Plan,
    report: impl Fn(&Wanted) -> Report,
) -> anyhow::Result<Made> {
    let mut refusals = decided.refusals.clone();
    if args.medium.as_ref().is_some_and(|url| !is_url(url)) {
        refusals.push(
            "pve_install_medium is not the URL of an ISO, as in http://10.10.1.10/pve/proxmox-ve.iso"
                .to_owned(),
        );
    }
    let wanted: Vec<&Wanted> =
        args.nodes.iter().filter(|wanted| decided.arm.contains(&wanted.name)).collect();
    let places = if wanted.is_empty() { Places::parse("") } else { Places::read(node)? };
    let now = order::now(node);
    let mut all = Made::default();
    for wanted in wanted {
        let report = report(wanted);
        let (mac, serial) = known_by(wanted.mac.as_deref(), wanted.serial.as_deref());
        let is_same = |a: &Option<String>, b: &Option<String>| a.is_some() && a == b;
        // Also one that is not installed: its machine would be.
        let is_twin = |other: &&Wanted| {
            let (of_mac, of_serial) = known_by(other.mac.as_deref(), other.serial.as_deref());
            other.name != wanted.name && (is_same(&of_mac, &mac) || is_same(&of_serial, &serial))
        };
        if args.medium.is_some() && mac.is_none() {
            refusals.push(format!(
                "{}: a machine that boots from the network is identified by its MAC address: set pve_install_mac",
                wanted.name
            ));
        }
        if let Some(other) = args.nodes.iter().find(is_twin) {
            refusals.push(format!(
                "{}: {} has the same machine, by its MAC address or serial number",
                wanted.name, other.name
            ));
        }
        let answer = match wanted.answer(&report, &places) {
            Ok(made) => {
                for remark in &made.remarks {
                    all.remarks.entry(remark.clone()).or_default().push(wanted.name.clone());
                }
                Some(made)
            }
            Err(faults) => {
                refusals.extend(faults.into_iter().map(|fault| format!("{}: {fault}", wanted.name)));
                None
            }
        };
        let others = args.nodes.iter().filter(|other| other.name != wanted.name);
        let others = others.filter_map(|other| known_by(other.mac.as_deref(), None).0).collect();
        let mut order = Order {
            version: 1,
            name: wanted.name.clone(),
            address: wanted.address.clone(),
            mac,
            serial,
            others,
            is_by_dhcp: answer.as_ref().is_some_and(|made| made.is_by_dhcp),
            answer: answer.map(|made| made.text),
            token: Some(report.token),
            is_open: is_open(args),
            limits: Limits {
                start: args.start_timeout,
                install: args.install_timeout,
                boot: args.boot_timeout,
            },
            armed: now,
            ..Order::default()
        };
        order.note(now, "it was armed");
        all.orders.push(order);
    }
    ensure!(refusals.is_empty(), "nothing was changed:\n{}", refusals.join("\n"));
    Ok(all)
}

/// What stands in a script of iPXE as it is.
fn is_url(text: &str) -> bool {
    let rest = text.strip_prefix("http://").or(text.strip_prefix("https://"));
    let is_plain = |letter: u8| letter.is_ascii_graphic() && !b"$|&#\"'\\".contains(&letter);
    rest.is_some_and(|rest| rest.contains('/') && !rest.ends_with('/') && rest.bytes().all(is_plain))
}

/// The command that makes the installer ask this host. The token stays in its file.
fn prepare(args: &Args, server: &str, fingerprint: Fingerprint) -> String {
    let token = if args.installer_token {
        format!(" --answer-auth-token \"$(cat {})\"", unit::TOKEN)
    } else {
        String::new()
    };
    let script = if args.nodes.iter().any(Wanted::needs_script) { " --on-first-boot SCRIPT" } else { "" };
    let pxe = if args.medium.is_some() { " --pxe --output DIRECTORY" } else { "" };
    format!(
        "proxmox-auto-install-assistant prepare-iso proxmox-ve.iso --fetch-from http --url https://{server}/answer \
         --cert-fingerprint {fingerprint}{token}{script}{pxe}"
    )
}

#[cfg(test)]
mod tests;
