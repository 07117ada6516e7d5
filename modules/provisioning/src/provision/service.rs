//! The request handlers of the provisioning service: answer files for the installer, installation reports, iPXE scripts
//! for machines that boot from the network, and the status of all nodes. The jobs are its only state, so the service
//! can be restarted at any time.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::host_key::HostKey;
use host::Node;
use host::https::{Exchange, Purpose};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::{Value, json};
use subtle::ConstantTimeEq;

use super::job::{self, InstallJob, Phase};
use super::{machine, sender};
use crate::web::{HttpRequest, Response};

/// Port of a node's API.
const API_PORT: u16 = 8006;
/// Kernel arguments that Proxmox VE's own iPXE script uses for an automatic installation (`prepare-iso --pxe-loader
/// ipxe`).
const KERNEL_ARGS: &str = "ramdisk_size=16777216 rw quiet splash=silent proxmox-start-auto-installer";

/// Number of requests with a wrong serial number after which the job is cancelled. This prevents guessing the serial
/// number.
const MAX_WRONG_SERIALS: u32 = 20;

/// Settings that the service reads at startup.
pub struct ServiceConfig {
    /// URL of the installer ISO. `vmlinuz` and `initrd.img` are in the same directory.
    pub medium: Option<String>,
    /// Token that the installer must present. `None` for an installer that does not support tokens.
    pub token: Option<SecretString>,
}

/// What the installer reports about its machine (proxmox-installer-types, `answer::fetch`).
#[derive(Deserialize)]
struct Machine {
    #[serde(default)]
    dmi: Dmi,
    #[serde(default)]
    network_interfaces: Vec<Nic>,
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
struct Nic {
    #[serde(default)]
    mac: String,
}

/// Handles a request, and logs the peer and the outcome to the systemd journal.
pub fn handle_request(node: &Node, config: &ServiceConfig, request: &HttpRequest) -> Response {
    let response = route(node, config, request).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        Response::text(500, "the service cannot read or write its installation jobs: see its systemd journal")
    });
    // Only the first path segment is logged, because a token may follow it.
    let endpoint = request.path.split('/').nth(1).unwrap_or_default();
    if endpoint != "api" {
        let reason = if response.status < 400 { "" } else { response.body.expose_secret().trim_end() };
        let endpoint: String =
            endpoint.chars().filter(|character| character.is_ascii_alphanumeric()).take(16).collect();
        eprintln!("{}: {endpoint}: {} {reason}", request.peer, response.status);
    }
    response
}

fn route(node: &Node, config: &ServiceConfig, request: &HttpRequest) -> anyhow::Result<Response> {
    let segments: Vec<&str> = request.path.trim_matches('/').split('/').collect();
    let (method, requires_tls) = match segments.as_slice() {
        ["answer"] | ["installed", _] | ["installed", _, _] => ("POST", true),
        ["boot", _] | ["api", "status"] => ("GET", false),
        _ => {
            return Ok(Response::text(
                404,
                "not found: the valid paths are /answer, /installed, /boot/MAC and /api/status",
            ));
        }
    };
    if request.method != method {
        return Ok(Response::text(405, format!("this path only accepts {method}")));
    }
    if requires_tls && !request.is_tls {
        return Ok(Response::text(403, "this path is only served over HTTPS"));
    }
    match segments.as_slice() {
        ["answer"] => serve_answer(node, config, request),
        ["installed", name, rest @ ..] => receive_report(node, name, rest.first().copied(), request),
        ["boot", mac] => serve_boot_script(node, config, mac, request.peer),
        _ => serve_status(node),
    }
}

fn serve_answer(node: &Node, config: &ServiceConfig, request: &HttpRequest) -> anyhow::Result<Response> {
    let Ok(machine) = serde_json::from_slice::<Machine>(&request.body) else {
        return Ok(Response::text(
            400,
            "the request is not in the format of the Proxmox VE installer: expected JSON with dmi and \
             network_interfaces",
        ));
    };
    let macs: Vec<String> =
        machine.network_interfaces.iter().filter_map(|nic| machine::normalise_mac(&nic.mac)).collect();
    let System { serial, uuid } = &machine.dmi.system;
    let serials: Vec<String> =
        [serial, uuid].into_iter().filter_map(|text| machine::normalise_serial(text)).collect();
    if macs.is_empty() && serials.is_empty() {
        return Ok(Response::text(400, "the request has neither a MAC address nor a serial number"));
    }
    let has_valid_token = config.token.as_ref().is_none_or(|token| {
        request
            .bearer
            .as_ref()
            .is_some_and(|presented_token| token_matches(token, presented_token.expose_secret()))
    });
    let _lock = job::lock(node)?;
    let now = job::now(node);
    let (matching, other_jobs): (Vec<InstallJob>, Vec<InstallJob>) =
        job::load_all(node)?.into_iter().partition(|job| job.matches_machine(&macs, &serials));
    let Some(node_name) = matching.first().map(|job| job.name.clone()) else {
        let has_same_mac = |job: &InstallJob| {
            job.phase(now) == Phase::Waiting && job.mac.as_ref().is_some_and(|mac| macs.contains(mac))
        };
        if let Some(job) = other_jobs.into_iter().find(has_same_mac).filter(|_| has_valid_token) {
            return handle_wrong_serial(node, job, now, request.peer);
        }
        return Ok(Response::text(
            404,
            format!("no node is configured for a machine with {}", macs.join(", ")),
        ));
    };
    let installed = matching.iter().find(|job| job.reported_at.is_some()).cloned();
    let is_in_progress = |job: &&InstallJob| job.phase(now) == Phase::Installing && job.reported_at.is_none();
    let in_progress = matching.iter().find(is_in_progress).cloned();
    let mut armed: Vec<InstallJob> =
        matching.into_iter().filter(|job| job.phase(now) == Phase::Waiting).collect();
    let Some(mut job) = armed.pop() else {
        let is_trusted = |job: &InstallJob| {
            sender::rejection_reason(node, job, request.peer).is_ok_and(|reason| reason.is_none())
        };
        if let Some(mut interrupted) = in_progress.filter(|job| has_valid_token && is_trusted(job)) {
            // Failing the job lets the next run arm the node again. If the machine still sends its report, it counts as
            // installed.
            interrupted.timeouts.install = 0;
            interrupted.record_event(
                now,
                &format!(
                    "{} requested the answer file again, so its installation was interrupted",
                    request.peer
                ),
            );
            interrupted.save(node)?;
        }
        if let Some(installed) = installed {
            return handle_repeated_boot(node, installed, now, has_valid_token, request.peer);
        }
        return Ok(Response::text(
            403,
            format!(
                "{node_name} is not armed for installation: list it in pve_reinstall and run sddc.pve.provision"
            ),
        ));
    };
    if let Some(other) = armed.pop() {
        return Ok(Response::text(
            409,
            format!("this machine matches two armed nodes, {} and {}", other.name, job.name),
        ));
    }
    if !has_valid_token {
        job.record_refusal(
            now,
            format!(
                "{} sent a request without the correct token: prepare its installation medium again",
                request.peer
            ),
        );
        job.save(node)?;
        return Ok(Response::text(
            401,
            "the installer sent no token or a wrong one: prepare the installation medium with the command that \
             sddc.pve.provision prints, or set pve_install_token to false for an installer older than 9.2",
        ));
    }
    if let Some(reason) = sender::rejection_reason(node, &job, request.peer)? {
        let response = Response::text(403, format!("the answer file for {} is withheld: {reason}", job.name));
        job.record_refusal(now, reason);
        job.save(node)?;
        return Ok(response);
    }
    if job.uses_dhcp && job.address.parse() != Ok(request.peer) {
        // The installer would configure this address permanently.
        let reason = format!(
            "DHCP assigned {} to the machine, but the inventory has {}: reserve the inventory address in your DHCP \
             server, or set pve_install_network, pve_install_gateway and pve_install_dns. Then run sddc.pve.provision \
             again and restart the machine",
            request.peer, job.address
        );
        let response = Response::text(403, format!("the answer file for {} is withheld: {reason}", job.name));
        job.record_refusal(now, reason);
        job.save(node)?;
        return Ok(response);
    }
    let Some(text) = job.answer.take() else {
        return Ok(Response::text(
            403,
            format!("the answer file for {} is no longer available: arm the node again", job.name),
        ));
    };
    job.fetched_at = Some(now);
    job.record_event(now, &format!("{} fetched the answer file", request.peer));
    // The job is saved before the response is sent, so that the answer file is never served twice, whatever happens to
    // the connection.
    job.save(node)?;
    Ok(Response { status: 200, content_type: "application/toml", body: text })
}

/// Handles an installed machine that has booted the installer again. It gets no answer file, so the installer stops and
/// no data is lost.
fn handle_repeated_boot(
    node: &Node,
    mut job: InstallJob,
    now: u64,
    has_valid_token: bool,
    peer: IpAddr,
) -> anyhow::Result<Response> {
    let remedy =
        "remove the installation medium or set the machine to boot from its disk first, then restart it";
    if has_valid_token && job.ready_at.is_none() {
        job.obstacle = Some(format!("the machine booted the installation medium again: {remedy}"));
        job.record_event(now, &format!("{peer} requested an answer file again"));
        job.save(node)?;
    }
    Ok(Response::text(403, format!("{} is already installed: {remedy}", job.name)))
}

/// Handles a request that has the MAC address of a job's machine but a different serial number.
fn handle_wrong_serial(node: &Node, mut job: InstallJob, now: u64, peer: IpAddr) -> anyhow::Result<Response> {
    job.wrong_serial_count += 1;
    job.record_refusal(
        now,
        format!(
            "{peer} sent the node's MAC address with a different serial number: correct pve_install_serial"
        ),
    );
    if job.wrong_serial_count >= MAX_WRONG_SERIALS {
        (job.answer, job.token, job.armed_at, job.timeouts.start) = (None, None, 0, 0);
        job.record_refusal(
            now,
            format!(
                "{peer} tried {MAX_WRONG_SERIALS} wrong serial numbers, so the answer file was discarded"
            ),
        );
    }
    job.save(node)?;
    Ok(Response::text(
        404,
        format!(
            "{} has this MAC address but a different serial number: correct pve_install_serial",
            job.name
        ),
    ))
}

fn receive_report(
    node: &Node,
    name: &str,
    presented_token: Option<&str>,
    request: &HttpRequest,
) -> anyhow::Result<Response> {
    let Ok(report) = serde_json::from_slice::<Value>(&request.body) else {
        return Ok(Response::text(400, "the report is not valid JSON"));
    };
    let presented_token = presented_token.or(report["token"].as_str()).unwrap_or_default();
    let _lock = job::lock(node)?;
    let now = job::now(node);
    let job = job::load_all(node)?.into_iter().find(|job| job.name == name);
    let Some((mut job, true)) = job.map(|job| {
        let has_valid_token = job.token.as_ref().is_some_and(|token| token_matches(token, presented_token));
        (job, has_valid_token)
    }) else {
        return Ok(Response::text(
            403,
            "the report does not contain the token of a node that is being installed",
        ));
    };
    if job.fetched_at.is_none() || job.reported_at.is_some() {
        return Ok(Response::text(409, format!("no report is expected from {name}")));
    }
    let keys = report["ssh-public-host-keys"].as_object().into_iter().flatten();
    let keys: Vec<HostKey> = keys.filter_map(|(_, key)| HostKey::parse(key.as_str()?)).collect();
    job.host_keys = keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect();
    if job.host_keys.is_empty() {
        return Ok(Response::text(400, "the report contains no SSH host key"));
    }
    job.reported_at = Some(now);
    job.token = None;
    if report["reboot-mode"] == "power-off" {
        job.obstacle = Some(
            "the machine powered itself off: remove the installation medium and power the machine on"
                .to_owned(),
        );
    }
    let fingerprints: Vec<&str> = keys.iter().map(|key| key.fingerprint.as_str()).collect();
    job.record_event(
        now,
        &format!(
            "{} reported a finished installation, with host key {}",
            request.peer,
            fingerprints.join(", ")
        ),
    );
    job.save(node)?;
    Ok(Response::text(200, "report received"))
}

fn token_matches(token: &SecretString, presented_token: &str) -> bool {
    token.expose_secret().as_bytes().ct_eq(presented_token.as_bytes()).into()
}

fn serve_boot_script(
    node: &Node,
    config: &ServiceConfig,
    mac: &str,
    peer: IpAddr,
) -> anyhow::Result<Response> {
    let Some(mac) = machine::normalise_mac(mac) else {
        return Ok(Response::text(400, "this is not a MAC address: request /boot/${net0/mac}"));
    };
    let _lock = job::lock(node)?;
    let now = job::now(node);
    let is_armed_for_mac =
        |job: &InstallJob| job.mac.as_ref() == Some(&mac) && job.phase(now) == Phase::Waiting;
    let script = match (job::load_all(node)?.into_iter().find(is_armed_for_mac), &config.medium) {
        (Some(mut job), Some(medium)) => {
            job.record_event(now, &format!("{peer} fetched the installer's boot script"));
            job.save(node)?;
            let (directory, _) = medium.rsplit_once('/').unwrap_or_default();
            format!(
                "echo Installing {}\nkernel {directory}/vmlinuz {KERNEL_ARGS} initrd=initrd.img\ninitrd {directory}/initrd.img\n\
                 initrd {medium} proxmox.iso\nboot",
                job.name
            )
        }
        // UEFI firmware continues with its next boot entry, but a BIOS may not.
        _ => "iseq ${platform} efi && exit || sanboot --no-describe --drive 0x80 || exit".to_owned(),
    };
    Ok(Response::text(200, format!("#!ipxe\n{script}")))
}

fn serve_status(node: &Node) -> anyhow::Result<Response> {
    let now = job::now(node);
    let nodes =
        job::load_all(node)?.into_iter().map(|job| json!({"name": job.name, "status": job.phase(now)}));
    let body = json!({"nodes": nodes.collect::<Vec<_>>()}).to_string() + "\n";
    Ok(Response { status: 200, content_type: "application/json", body: body.into() })
}

/// Records that a client rejected the service's certificate. An installer does this if its medium was prepared for an
/// earlier certificate.
pub fn record_certificate_rejection(node: &Node, peer: IpAddr) -> anyhow::Result<()> {
    eprintln!(
        "{peer}: rejected this service's certificate: if it is an installer, prepare its installation medium again"
    );
    let Some(mac) = sender::peer_mac(node, peer)? else { return Ok(()) };
    let _lock = job::lock(node)?;
    let now = job::now(node);
    let is_armed_for_mac =
        |job: &InstallJob| job.phase(now) == Phase::Waiting && job.mac.as_ref() == Some(&mac);
    if let Some(mut job) = job::load_all(node)?.into_iter().find(is_armed_for_mac) {
        job.record_refusal(
            now,
            "the installation medium was prepared for a different certificate: prepare it again with the command \
             that sddc.pve.provision prints".to_owned(),
        );
        job.save(node)?;
    }
    Ok(())
}

/// Probes the API of each installed node, and marks the nodes that respond as ready.
pub fn probe_installed_nodes(node: &Node) -> anyhow::Result<()> {
    // This includes nodes that have exceeded their boot timeout.
    for pending in
        job::load_all(node)?.iter().filter(|job| job.reported_at.is_some() && job.ready_at.is_none())
    {
        let Ok(address) = pending.address.parse::<IpAddr>() else { continue };
        let exchange = Exchange {
            address: SocketAddr::new(address, API_PORT),
            purpose: Purpose::Date,
            timeout: Duration::from_secs(2),
        };
        if node.https(&exchange).is_err() {
            continue;
        }
        let _lock = job::lock(node)?;
        // The node may have been armed again in the meantime.
        let current = job::load_all(node)?
            .into_iter()
            .find(|job| job.name == pending.name && job.reported_at == pending.reported_at);
        if let Some(mut job) = current {
            job.ready_at = Some(job::now(node));
            job.obstacle = None;
            job.record_event(job::now(node), "the node's API responded");
            job.save(node)?;
            eprintln!("{}: ready", job.name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
