//! The service as a systemd unit, which comes back after a boot: machines that start from the network ask it each time.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use crypto_box::aead::OsRng;
use crypto_box::aead::rand_core::RngCore;
use host::web::{self, RequestHandler, RejectionHandler, Identity};
use host::{Deadline, FileMode, Node, Progress, WriteOutcome};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tools::services::{query, systemctl};

use super::order::{self, DIR};
use super::service::{self, Terms};

/// Name of the unit.
pub const NAME: &str = "sddc-pve-provision";
/// The program's word for being the service.
pub const COMMAND: &str = "__provision";
const UNIT: &str = "/etc/systemd/system/sddc-pve-provision.service";
const SETTINGS: &str = "/var/lib/sddc-pve/provision/service.json";
/// For the command that prepares the medium, so that the token need not be shown.
pub const TOKEN: &str = "/var/lib/sddc-pve/provision/token";
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often it looks whether installed nodes have come up.
const INTERVAL: Duration = Duration::from_secs(3);

/// What the service needs to know beside the orders.
#[derive(Deserialize, Serialize)]
pub struct Settings {
    /// Format.
    pub version: u32,
    /// Where it listens; on all addresses where none is given.
    #[serde(default)]
    pub address: Option<IpAddr>,
    /// Port of HTTP.
    pub http_port: u16,
    /// Port of HTTPS.
    pub https_port: u16,
    /// URL of the installer's ISO.
    pub medium: Option<String>,
    /// Whether the installer must show the token.
    pub is_token_needed: bool,
    /// Its certificate.
    pub identity: Identity,
    /// SHA-256 of the program: another one is started again.
    #[serde(default)]
    pub program: String,
}

/// What there is of an earlier run.
pub fn settings(node: &Node) -> anyhow::Result<Option<Settings>> {
    let Some(text) = node.read(SETTINGS)?.map(zeroize::Zeroizing::new) else { return Ok(None) };
    let settings = serde_json::from_str(&text).ok();
    settings
        .map(Some)
        .with_context(|| format!("{SETTINGS:?} is damaged: remove it, and prepare the medium again"))
}

/// So many random letters and digits.
pub fn random(length: usize) -> SecretString {
    const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
    let mut bytes = zeroize::Zeroizing::new(vec![0; length]);
    OsRng.fill_bytes(&mut bytes);
    bytes.iter().map(|byte| char::from(LETTERS[usize::from(byte & 31)])).collect::<String>().into()
}

/// The installer's token, which stays the same as long as the medium is to be good: `NAME:SECRET`, as `prepare-iso` wants it.
fn token(node: &Node) -> anyhow::Result<SecretString> {
    if let Some(token) = node.read(TOKEN)? {
        return Ok(token.trim().to_owned().into());
    }
    let token = format!("provision:{}", random(32).expose_secret());
    node.write(TOKEN, token.as_bytes(), FileMode::Private)?;
    Ok(token.into())
}

/// Has the service run with these settings; returns whether anything of it was changed.
pub fn ensure_running(node: &Node, mut settings: Settings) -> anyhow::Result<bool> {
    let program = operation::install_as(node, operation::INSTALLER)?;
    let bytes = node.read_bytes(&program)?.unwrap_or_default();
    settings.program = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    node.create_private_dir(DIR)?;
    token(node)?;
    let text = zeroize::Zeroizing::new(serde_json::to_vec(&settings).context("the settings can't be saved")?);
    let unit = format!(
        "# Written by sddc.pve.provision.\n[Unit]\nDescription=Answers for machines that install Proxmox VE (sddc.pve)\n\
         Wants=network-online.target\nAfter=network-online.target\nStartLimitIntervalSec=0\n\n[Service]\nExecStart={program} {COMMAND}\nRestart=always\n\
         RestartSec=2\nUMask=0077\nLimitCORE=0\nMemoryMax=256M\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\nNoNewPrivileges=yes\nProtectSystem=strict\n\
         ReadWritePaths={DIR}\nProtectHome=yes\nPrivateTmp=yes\nRestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX\n\n[Install]\n\
         WantedBy=multi-user.target\n"
    );
    let is_new = node.write(SETTINGS, &text, FileMode::Private)? == WriteOutcome::Changed;
    let is_other = node.write(UNIT, unit.as_bytes(), FileMode::Public)? == WriteOutcome::Changed;
    let before = query(node, &[NAME], TIMEOUT)?;
    let is_running = before.get(NAME).is_some_and(|unit| unit.is_active() && unit.is_enabled());
    if is_running && !is_new && !is_other {
        return Ok(false);
    }
    systemctl(node, &["daemon-reload"], TIMEOUT)?;
    systemctl(node, &["enable", "--quiet", &format!("{NAME}.service")], TIMEOUT)?;
    systemctl(node, &["restart", &format!("{NAME}.service")], TIMEOUT)?;
    let own = settings.address.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let local = |port: u16| SocketAddr::new(own, port);
    Deadline::after(node, TIMEOUT).wait(node, "the service to listen", Duration::from_millis(50), || {
        let answers = |port| node.connect(local(port), Duration::from_secs(1)).is_ok();
        let is_up = answers(settings.http_port) && answers(settings.https_port);
        let is_active = query(node, &[NAME], TIMEOUT)?.get(NAME).is_some_and(|unit| unit.is_active());
        Ok(match is_up && is_active {
            true => Progress::Done(()),
            false => Progress::Pending(format!(
                "it does not, see \"journalctl -u {NAME}\"; where another program has its port, set pve_provision_http_port or \
                 pve_provision_https_port"
            )),
        })
    })?;
    Ok(true)
}

/// Takes the service away with all that it knows; returns whether there was one.
pub fn remove(node: &Node) -> anyhow::Result<bool> {
    let was_there = is_there(node);
    if node.exists(UNIT) {
        systemctl(node, &["disable", "--quiet", "--now", &format!("{NAME}.service")], TIMEOUT)?;
        node.remove(UNIT)?;
        systemctl(node, &["daemon-reload"], TIMEOUT)?;
    }
    node.remove_tree(DIR).with_context(|| format!("cannot remove {DIR:?}"))?;
    Ok(was_there)
}

/// Whether `remove` would take anything away.
pub fn is_there(node: &Node) -> bool {
    node.exists(UNIT) || node.exists(DIR)
}

/// The entry of the unit: serves until it is stopped.
pub fn run(node: Node) -> anyhow::Result<()> {
    let settings = settings(&node)?.with_context(|| format!("there is no {SETTINGS:?}"))?;
    let token = settings.is_token_needed.then(|| token(&node)).transpose()?;
    ensure!(settings.http_port != settings.https_port, "HTTP and HTTPS can't have the same port");
    let bind = |port| web::bind(settings.address, port);
    let (plain, private) = (bind(settings.http_port)?, bind(settings.https_port)?);
    let terms = Terms { medium: settings.medium, token };
    let node = Arc::new(node);
    let (of_chore, of_distrust) = (node.clone(), node.clone());
    let answer: RequestHandler = Arc::new(move |call| service::answer(&node, &terms, call));
    let distrust: RejectionHandler = Arc::new(move |peer| {
        if let Err(error) = service::note_distrust(&of_distrust, peer) {
            eprintln!("{error:#}");
        }
    });
    web::serve(plain, private, &settings.identity, &answer, &distrust, INTERVAL, move || {
        let done = order::drop_expired(&of_chore).and_then(|()| service::look_for_nodes(&of_chore));
        if let Err(error) = done {
            eprintln!("{error:#}");
        }
    })
}

/// How far the nodes are, for who waits.
pub fn orders(node: &Node) -> anyhow::Result<Vec<order::Order>> {
    order::all(node)
}
