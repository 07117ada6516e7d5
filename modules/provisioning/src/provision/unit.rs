//! Runs the provisioning service as a systemd unit. The unit is enabled at boot, because network-booted machines query
//! the service every time they start.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use host::{Deadline, FileMode, Node, Progress, WriteOutcome};
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tools::services::{query, systemctl};

use super::job::{self, DIR};
use super::service::{self, ServiceConfig};
use crate::web::{self, Identity, RejectionHandler, RequestHandler};

/// Name of the systemd unit.
pub const NAME: &str = "sddc-pve-provision";
/// Subcommand that runs the binary as the service.
pub const COMMAND: &str = "__provision";
const UNIT: &str = "/etc/systemd/system/sddc-pve-provision.service";
const SETTINGS: &str = "/var/lib/sddc-pve/provision/service.json";
/// File that stores the installer token. The command that prepares the medium reads this file, so that the token is
/// never displayed.
pub const TOKEN: &str = "/var/lib/sddc-pve/provision/token";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Interval at which the service checks whether installed nodes have come up.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Persistent settings of the service.
#[derive(Deserialize, Serialize)]
pub struct Settings {
    /// Version of the file format.
    pub version: u32,
    /// Address to listen on. If `None`, the service listens on all addresses.
    #[serde(default)]
    pub address: Option<IpAddr>,
    /// HTTP port.
    pub http_port: u16,
    /// HTTPS port.
    pub https_port: u16,
    /// URL of the installer ISO.
    pub medium: Option<String>,
    /// Whether the installer must present the token.
    pub is_token_needed: bool,
    /// TLS identity of the service.
    pub identity: Identity,
    /// SHA-256 of the binary, so that the service is restarted when the binary changes.
    #[serde(default)]
    #[serde(rename = "program")]
    pub program_sha256: String,
}

/// Loads the settings that an earlier run saved, if any.
pub fn load_settings(node: &Node) -> anyhow::Result<Option<Settings>> {
    let Some(text) = node.read(SETTINGS)?.map(zeroize::Zeroizing::new) else { return Ok(None) };
    let settings = serde_json::from_str(&text).ok();
    settings.map(Some).with_context(|| {
        format!("{SETTINGS:?} is corrupt: remove it and prepare the installation medium again")
    })
}

/// Returns the installer token, creating it on first use. The token must not change while a prepared medium is in use.
/// Its format is `NAME:SECRET`, as `prepare-iso` requires.
fn token(node: &Node) -> anyhow::Result<SecretString> {
    if let Some(token) = node.read(TOKEN)? {
        return Ok(token.trim().to_owned().into());
    }
    let token = format!("provision:{}", node.random().text(32));
    node.write(TOKEN, token.as_bytes(), FileMode::Private)?;
    Ok(token.into())
}

/// Ensures that the service is running with these settings. Returns whether anything changed.
pub fn ensure_running(node: &Node, mut settings: Settings) -> anyhow::Result<bool> {
    let program = operation::install_as(node, operation::INSTALLER)?;
    let bytes = node.read_bytes(&program)?.unwrap_or_default();
    settings.program_sha256 = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    node.create_private_dir(DIR)?;
    token(node)?;
    let text = zeroize::Zeroizing::new(
        serde_json::to_vec(&settings).context("cannot serialise the service settings")?,
    );
    let unit = format!(
        "# Written by sddc.pve.provision.\n[Unit]\nDescription=Answers for machines that install Proxmox VE (sddc.pve)\n\
         Wants=network-online.target\nAfter=network-online.target\nStartLimitIntervalSec=0\n\n[Service]\nExecStart={program} {COMMAND}\nRestart=always\n\
         RestartSec=2\nUMask=0077\nLimitCORE=0\nMemoryMax=256M\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\nNoNewPrivileges=yes\nProtectSystem=strict\n\
         ReadWritePaths={DIR}\nProtectHome=yes\nPrivateTmp=yes\nRestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX\n\n[Install]\n\
         WantedBy=multi-user.target\n"
    );
    let settings_changed = node.write(SETTINGS, &text, FileMode::Private)? == WriteOutcome::Changed;
    let unit_changed = node.write(UNIT, unit.as_bytes(), FileMode::Public)? == WriteOutcome::Changed;
    let unit_states = query(node, &[NAME], TIMEOUT)?;
    let is_running = unit_states.get(NAME).is_some_and(|unit| unit.is_active() && unit.is_enabled());
    if is_running && !settings_changed && !unit_changed {
        return Ok(false);
    }
    systemctl(node, &["daemon-reload"], TIMEOUT)?;
    systemctl(node, &["enable", "--quiet", &format!("{NAME}.service")], TIMEOUT)?;
    systemctl(node, &["restart", &format!("{NAME}.service")], TIMEOUT)?;
    let local_address = settings.address.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let socket_address = |port: u16| SocketAddr::new(local_address, port);
    Deadline::after(node, TIMEOUT).wait(node, "the service to listen", Duration::from_millis(50), || {
        let is_listening = |port| node.connect(socket_address(port), Duration::from_secs(1)).is_ok();
        let are_ports_open = is_listening(settings.http_port) && is_listening(settings.https_port);
        let is_active = query(node, &[NAME], TIMEOUT)?.get(NAME).is_some_and(|unit| unit.is_active());
        if are_ports_open && is_active {
            return Ok(Progress::Done(()));
        }
        Ok(Progress::Pending(format!(
            "it is not listening: see \"journalctl -u {NAME}\". If another program uses one of its ports, set \
             pve_provision_http_port or pve_provision_https_port"
        )))
    })?;
    Ok(true)
}

/// Removes the service and all of its state. Returns whether it existed.
pub fn remove(node: &Node) -> anyhow::Result<bool> {
    let existed = exists(node);
    if node.exists(UNIT) {
        systemctl(node, &["disable", "--quiet", "--now", &format!("{NAME}.service")], TIMEOUT)?;
        node.remove(UNIT)?;
        systemctl(node, &["daemon-reload"], TIMEOUT)?;
    }
    node.remove_tree(DIR).with_context(|| format!("cannot remove {DIR:?}"))?;
    Ok(existed)
}

/// Returns whether the unit or its state directory exists.
pub fn exists(node: &Node) -> bool {
    node.exists(UNIT) || node.exists(DIR)
}

/// Entry point of the unit. Serves requests until it is stopped.
pub fn run(node: Node) -> anyhow::Result<()> {
    let settings = load_settings(&node)?.with_context(|| format!("{SETTINGS:?} is missing"))?;
    let token = settings.is_token_needed.then(|| token(&node)).transpose()?;
    ensure!(settings.http_port != settings.https_port, "HTTP and HTTPS cannot use the same port");
    let bind = |port| web::bind(settings.address, port);
    let (http_listener, https_listener) = (bind(settings.http_port)?, bind(settings.https_port)?);
    let config = ServiceConfig { medium: settings.medium, token };
    let node = Arc::new(node);
    let (polling_node, rejection_node) = (node.clone(), node.clone());
    let handler: RequestHandler = Arc::new(move |request| service::handle_request(&node, &config, request));
    let on_rejection: RejectionHandler = Arc::new(move |peer| {
        if let Err(error) = service::record_certificate_rejection(&rejection_node, peer) {
            eprintln!("{error:#}");
        }
    });
    web::serve(
        http_listener,
        https_listener,
        &settings.identity,
        &handler,
        &on_rejection,
        POLL_INTERVAL,
        move || {
            let result =
                job::drop_expired(&polling_node).and_then(|()| service::probe_installed_nodes(&polling_node));
            if let Err(error) = result {
                eprintln!("{error:#}");
            }
        },
    )
}

/// Returns the installation jobs of all nodes.
pub fn jobs(node: &Node) -> anyhow::Result<Vec<job::InstallJob>> {
    job::load_all(node)
}
