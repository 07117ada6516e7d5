//! `pve_provision`: installs Proxmox VE on bare-metal machines. It runs on a separate host, where it sets up the service that
//! gives each machine its answer file.

mod address;
pub mod spec;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use anyhow::ensure;
use host::Node;
use host::https::Fingerprint;
use host::threads::NETWORK_CONCURRENCY;
use module_support::audit::Entry;
use module_support::steps::Steps;
use tools::names;

use crate::provision::Locales;
use crate::provision::desired::{DesiredNode, ReportTarget};
use crate::provision::job::{self, InstallJob, Phase, Timeouts, normalise_identifiers};
use crate::provision::plan::{Plan, plan};
use crate::provision::unit::{self, Settings};
use crate::web::Identity;
use spec::{Args, Output, State};

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// The ports that are probed to detect a running machine: SSH and the API.
const PROBED_PORTS: [u16; 2] = [22, 8006];

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| {
        names::ensure_root(node).map_err(Failure::from).and_then(|()| match args.state {
            State::Present => arm(node, check_mode, &args, steps),
            State::Absent => remove(node, check_mode, &args, steps),
        })
    })
}

fn remove(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> ModuleResult<Output> {
    let exists = unit::exists(node);
    let jobs = unit::jobs(node)?;
    let now = job::now(node);
    let is_cancelled = |job: &&InstallJob| args.reinstall.contains(&job.name);
    let mut running = jobs.iter().filter(|job| job.phase(now) == Phase::Installing);
    if let Some(job) = running.find(|job| !is_cancelled(job)) {
        return Err(Failure::new(format!(
            "{name} is being installed, so nothing was changed: wait for the installation to finish, which takes at \
             most {} min. If the machine has failed, cancel the installation with -e pve_reinstall={name}",
            job.remaining_seconds(now).div_ceil(60),
            name = job.name
        )));
    }
    if exists && !check_mode {
        args.audit.ensure_writable(node)?;
        let result = steps.attempt(node, "remove the service", || unit::remove(node));
        let entry = audit_entry(node, args, "provision_end", Vec::new(), steps);
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    Ok(Outcome::new(
        exists,
        if exists {
            "the provisioning service is removed"
        } else {
            "the provisioning service is not installed"
        },
    ))
}

fn audit_entry(node: &Node, args: &Args, operation: &str, subjects: Vec<String>, steps: &Steps) -> Entry {
    let (cluster, operation) = (args.cluster_name.clone(), operation.to_owned());
    Entry { cluster, operation, subjects, duration: steps.elapsed(node), ..Entry::default() }
}

fn arm(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> ModuleResult<Output> {
    let saved_settings = steps.attempt(node, "read the current state", || unit::load_settings(node))?;
    let running = steps.run(node, "check which machines are running", || running_machines(node, args));
    let make_plan = |jobs: &[InstallJob]| {
        let open_port = |desired: &DesiredNode| running.get(&desired.name).cloned();
        plan(&args.nodes, &args.reinstall, jobs, args.again, job::now(node), open_port)
    };
    let planned = make_plan(&unit::jobs(node)?);
    let server = steps.attempt(node, "find the address of this host", || address::server(node, args))?;
    let identity = saved_settings.map(|settings| settings.identity);
    let is_new = identity.is_none();
    let identity = identity.map_or_else(|| Identity::generate(&server), Ok)?;
    let fingerprint = identity.fingerprint()?;
    let report_target = |_: &DesiredNode| ReportTarget {
        server: server.clone(),
        fingerprint,
        token: node.random().text(32).into(),
        supports_token: args.installer_token,
        is_medium_public: is_medium_public(args),
    };
    let prepared = steps
        .attempt(node, "validate the answer files", || build_jobs(node, args, &planned, report_target))?;
    let jobs = prepared.jobs;
    let warnings =
        prepared.warnings.into_iter().map(|(warning, names)| format!("{}: {warning}", names.join(", ")));
    steps.warnings.extend(warnings);
    let settings = Settings {
        version: 1,
        address: steps
            .attempt(node, "find the address to listen on", || address::listen_address(node, &server))?,
        http_port: args.http_port,
        https_port: args.https_port,
        medium: args.medium.clone(),
        is_token_needed: args.installer_token,
        identity,
        program_sha256: String::new(),
    };
    let mut planned = planned;
    let mut disarmed = no_longer_requested(args, &unit::jobs(node)?, job::now(node));
    let mut is_changed = is_new || !planned.to_arm.is_empty() || !disarmed.is_empty();
    if !check_mode {
        args.audit.ensure_writable(node)?;
        is_changed = steps.attempt(node, "start the service", || unit::ensure_running(node, settings))?;
        let lock = job::lock(node)?;
        // Plan again under the lock. A machine may have fetched its answer file in the meantime, and its installation
        // must continue.
        let current = unit::jobs(node)?;
        (planned, disarmed) = (make_plan(&current), no_longer_requested(args, &current, job::now(node)));
        let mut armed = jobs.iter().filter(|job| planned.to_arm.contains(&job.name));
        let result = steps.attempt(node, "arm the nodes", || {
            for name in &disarmed {
                job::disarm(node, name)?;
            }
            for name in &planned.running {
                job::restart_boot_timeout(node, name)?;
            }
            armed.try_for_each(|job| job.save(node))
        });
        drop(lock);
        is_changed |= !planned.to_arm.is_empty() || !disarmed.is_empty();
        if is_changed {
            let entry = audit_entry(node, args, "provision", planned.to_arm.clone(), steps);
            args.audit.record_result(node, entry, result, &mut steps.warnings)?;
        } else {
            result?;
        }
    }
    let msg = match (planned.to_arm.as_slice(), check_mode) {
        ([], _) => "no further nodes need to be installed".to_owned(),
        (armed, true) => {
            format!("would reinstall {} and wipe the specified disks", armed.join(", "))
        }
        (armed, false) => format!(
            "armed {}: each machine receives its answer file as soon as it requests it",
            armed.join(", ")
        ),
    };
    let host = server.rsplit_once(':').map_or(server.as_str(), |(host, _)| host);
    Ok(Outcome::new(is_changed, msg).returning(Output {
        armed: planned.to_arm,
        running: planned.running,
        installed: planned.installed,
        disarmed,
        // A certificate generated in check mode is discarded, so it must not be used to prepare a medium.
        prepare: (!(is_new && check_mode)).then(|| prepare_command(args, &server, fingerprint)),
        url: format!("http://{host}:{}", args.http_port),
    }))
}

/// Returns the nodes that an earlier run armed and that are no longer listed in `reinstall`. They are disarmed, because
/// a disk is only wiped while its node is explicitly listed.
fn no_longer_requested(args: &Args, jobs: &[InstallJob], now: u64) -> Vec<String> {
    let is_abandoned = |job: &&InstallJob| {
        // Jobs from other inventories are left alone.
        let Some(desired) = args.nodes.iter().find(|desired| desired.name == job.name) else { return false };
        let is_requested =
            args.reinstall.iter().any(|name| *name == job.name || Some(name) == desired.host.as_ref());
        job.phase(now) == Phase::Waiting && !is_requested
    };
    let abandoned = jobs.iter().filter(is_abandoned);
    abandoned.map(|job| job.name.clone()).collect()
}

/// Returns the requested nodes that could not be inspected but are running, each with a port that responds.
fn running_machines(node: &Node, args: &Args) -> BTreeMap<String, String> {
    let is_requested = |desired: &DesiredNode| {
        args.reinstall.iter().any(|name| *name == desired.name || Some(name) == desired.host.as_ref())
    };
    let uninspected = args.nodes.iter().filter(|desired| desired.info.is_none() && is_requested(desired));
    let uninspected =
        uninspected.filter_map(|desired| Some((desired, desired.address.parse::<IpAddr>().ok()?)));
    let ports: Vec<_> = uninspected
        .flat_map(|(desired, address)| PROBED_PORTS.map(|port| (desired, SocketAddr::new(address, port))))
        .collect();
    let probes = node.parallel_map(&ports, NETWORK_CONCURRENCY, |(desired, address)| {
        let is_reachable = node.connect(*address, Duration::from_secs(2)).is_ok();
        is_reachable.then(|| (desired.name.clone(), format!("port {}", address.port())))
    });
    probes.into_iter().flatten().collect()
}

/// Returns whether someone other than the machines could request an answer file, because the medium is on a web server
/// or no token is required.
fn is_medium_public(args: &Args) -> bool {
    args.medium.is_some() || !args.installer_token
}

/// The jobs for the nodes to arm.
#[derive(Default)]
struct PreparedJobs {
    jobs: Vec<InstallJob>,
    /// Warnings, each with the nodes that it applies to.
    warnings: BTreeMap<String, Vec<String>>,
}

/// Builds the jobs for all nodes to arm. Fails with every problem that affects any of them.
fn build_jobs(
    node: &Node,
    args: &Args,
    planned: &Plan,
    report_target: impl Fn(&DesiredNode) -> ReportTarget,
) -> anyhow::Result<PreparedJobs> {
    let mut refusals = planned.refusal_reasons.clone();
    if args.medium.as_ref().is_some_and(|url| !is_url(url)) {
        refusals.push(
            "pve_install_medium must be the URL of an ISO, such as http://10.10.1.10/pve/proxmox-ve.iso"
                .to_owned(),
        );
    }
    let desired_nodes: Vec<&DesiredNode> =
        args.nodes.iter().filter(|desired| planned.to_arm.contains(&desired.name)).collect();
    let locales = if desired_nodes.is_empty() { Locales::parse("") } else { Locales::read(node)? };
    let now = job::now(node);
    let mut prepared = PreparedJobs::default();
    for desired in desired_nodes {
        let target = report_target(desired);
        let (mac, serial) = normalise_identifiers(desired.mac.as_deref(), desired.serial.as_deref());
        let is_same = |a: &Option<String>, b: &Option<String>| a.is_some() && a == b;
        // Nodes that are not being installed are compared too, because a match would wipe that node's machine.
        let is_same_machine = |other: &&DesiredNode| {
            let (other_mac, other_serial) =
                normalise_identifiers(other.mac.as_deref(), other.serial.as_deref());
            other.name != desired.name && (is_same(&other_mac, &mac) || is_same(&other_serial, &serial))
        };
        if args.medium.is_some() && mac.is_none() {
            refusals.push(format!(
                "{}: a machine that boots from the network is identified by its MAC address: set pve_install_mac",
                desired.name
            ));
        }
        if let Some(other) = args.nodes.iter().find(is_same_machine) {
            refusals.push(format!(
                "{}: {} has the same MAC address or serial number, so both refer to the same machine",
                desired.name, other.name
            ));
        }
        let answer = match desired.answer(node, &target, &locales) {
            Ok(file) => {
                for warning in &file.warnings {
                    prepared.warnings.entry(warning.clone()).or_default().push(desired.name.clone());
                }
                Some(file)
            }
            Err(problems) => {
                refusals.extend(problems.into_iter().map(|problem| format!("{}: {problem}", desired.name)));
                None
            }
        };
        let other_macs = args.nodes.iter().filter(|other| other.name != desired.name);
        let other_macs =
            other_macs.filter_map(|other| normalise_identifiers(other.mac.as_deref(), None).0).collect();
        let mut job = InstallJob {
            version: 1,
            name: desired.name.clone(),
            address: desired.address.clone(),
            mac,
            serial,
            other_macs,
            uses_dhcp: answer.as_ref().is_some_and(|file| file.uses_dhcp),
            answer: answer.map(|file| file.text),
            token: Some(target.token),
            is_medium_public: is_medium_public(args),
            timeouts: Timeouts {
                start: args.start_timeout,
                install: args.install_timeout,
                boot: args.boot_timeout,
            },
            armed_at: now,
            ..InstallJob::default()
        };
        job.record_event(now, "the node was armed");
        prepared.jobs.push(job);
    }
    ensure!(refusals.is_empty(), "nothing was changed:\n{}", refusals.join("\n"));
    Ok(prepared)
}

/// Returns whether the text is a URL that can be inserted into an iPXE script without escaping.
fn is_url(text: &str) -> bool {
    let rest = text.strip_prefix("http://").or(text.strip_prefix("https://"));
    let is_safe = |byte: u8| byte.is_ascii_graphic() && !b"$|&#\"'\\".contains(&byte);
    rest.is_some_and(|rest| rest.contains('/') && !rest.ends_with('/') && rest.bytes().all(is_safe))
}

/// Returns the command that prepares an installation medium for this host. The command reads the token from its file,
/// so the token is not displayed.
fn prepare_command(args: &Args, server: &str, fingerprint: Fingerprint) -> String {
    let token = if args.installer_token {
        format!(" --answer-auth-token \"$(cat {})\"", unit::TOKEN)
    } else {
        String::new()
    };
    let script =
        if args.nodes.iter().any(DesiredNode::needs_script) { " --on-first-boot SCRIPT" } else { "" };
    let pxe = if args.medium.is_some() { " --pxe --output DIRECTORY" } else { "" };
    format!(
        "proxmox-auto-install-assistant prepare-iso proxmox-ve.iso --fetch-from http --url https://{server}/answer \
         --cert-fingerprint {fingerprint}{token}{script}{pxe}"
    )
}

#[cfg(test)]
mod tests;
