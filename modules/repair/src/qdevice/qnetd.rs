//! Manages the QNetd host: its CA, its service and the certificates that it issues to cluster members. The host can
//! serve many clusters and does not need Proxmox VE.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use formats::finding::Finding;
use host::{Deadline, Node, Progress};
use serde_json::{Map, Value};
use tools::services;

use super::database::{list_certificate, run_tool, with_temp_file};
use super::{POLL_INTERVAL, PORT, TOOL_TIMEOUT};

const UNIT: &str = "corosync-qnetd";
const TOOL: &str = "corosync-qnetd-certutil";
const DB: &str = "/etc/corosync/qnetd/nssdb";
/// The CA certificate, as a text description followed by the PEM block.
const CA_CERTIFICATE: &str = "/etc/corosync/qnetd/nssdb/qnetd-cacert.crt";

/// The result of setting up the QNetd host.
#[derive(Debug, Default)]
pub struct SetupResult {
    /// The CA certificate in PEM format. `None` in check mode if the CA does not exist yet.
    pub ca: Option<String>,
    /// The signed certificates as base64-encoded DER, keyed by the name of the request.
    pub certificates: Map<String, Value>,
    /// The actions that were taken, or would be taken in check mode.
    pub actions: Vec<String>,
}

/// Describes the setup of a host that does not have the package yet.
pub fn would_install() -> String {
    format!("{UNIT} would be installed, with a new CA")
}

/// Sets up and starts QNetd, and signs the certificate requests of a cluster's members.
pub fn serve(
    node: &Node,
    cluster: &str,
    requests: &Map<String, Value>,
    check_mode: bool,
    deadline: Deadline,
) -> anyhow::Result<SetupResult> {
    let mut result = SetupResult::default();
    let unit = services::query(node, &[UNIT], TOOL_TIMEOUT)?.get(UNIT).cloned().unwrap_or_default();
    let text = format!("{UNIT} is not installed on this host: run \"apt-get install {UNIT}\"");
    ensure!(unit.is_installed(), Finding::error("not-installed", text));
    // The server certificate is created last, so the database is complete if it exists.
    let is_new = list_certificate(node, DB, "QNetd Cert", &[])?.is_empty();
    if is_new {
        result.actions.push("CA and server certificate created".to_owned());
        if !check_mode {
            create_database(node)?;
        }
    }
    if is_new || !unit.is_active() || !unit.is_enabled() {
        result.actions.push(format!("{UNIT} enabled and started"));
        if !check_mode {
            services::systemctl(node, &["enable", UNIT], deadline.remaining(node))?;
            services::systemctl(
                node,
                &[if is_new { "restart" } else { "start" }, UNIT],
                deadline.remaining(node),
            )?;
        }
    }
    result.ca = node.read(CA_CERTIFICATE)?.and_then(|text| extract_pem(&text));
    if !check_mode {
        wait_until_listening(node, deadline)?;
    }
    for (name, request) in requests {
        result.actions.push(format!("certificate signed for {name}"));
        if !check_mode {
            let request = request.as_str().unwrap_or_default();
            let signed = sign(node, cluster, request)
                .with_context(|| format!("cannot sign the certificate request of {name}"))?;
            result.certificates.insert(name.clone(), signed.into());
        }
    }
    Ok(result)
}

/// Removes the cluster's certificate from this host. Returns whether it existed.
pub fn remove_certificate(node: &Node, cluster: &str, check_mode: bool) -> anyhow::Result<bool> {
    let path = certificate_path(cluster);
    if check_mode { Ok(node.exists(&path)) } else { node.remove(&path) }
}

/// Creates the database from scratch. An existing database without a server certificate is left over from an
/// interrupted run and was never in use, so it is deleted.
fn create_database(node: &Node) -> anyhow::Result<()> {
    if node.exists(DB) {
        node.files().remove_dir_all(DB).with_context(|| format!("cannot remove {DB:?}"))?;
    }
    // `-G` denies write access to the group, as the Debian package does.
    run_tool(node, TOOL, &["-i", "-G"])
}

fn sign(node: &Node, cluster: &str, request: &str) -> anyhow::Result<String> {
    let der = base64::decode(request).context("the request is not valid base64")?;
    let path = certificate_path(cluster);
    // Remove any earlier certificate, so that the file read below is the one signed by this run.
    node.remove(&path)?;
    with_temp_file(node, &der, |file| run_tool(node, TOOL, &["-s", "-c", file, "-n", cluster]))?;
    let signed = node.read_bytes(&path)?.with_context(|| format!("{TOOL} did not create {path:?}"))?;
    Ok(base64::encode(&signed))
}

fn certificate_path(cluster: &str) -> String {
    format!("{DB}/cluster-{cluster}.crt")
}

fn extract_pem(text: &str) -> Option<String> {
    Some(text[text.find("-----BEGIN CERTIFICATE-----")?..].to_owned())
}

fn wait_until_listening(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let loopback_addresses = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
    let condition = format!("QNetd to accept connections on {PORT}/tcp (see \"journalctl -u {UNIT}\")");
    deadline.wait(node, &condition, POLL_INTERVAL, || {
        let is_listening =
            |address: IpAddr| node.connect(SocketAddr::new(address, PORT), Duration::from_secs(2)).is_ok();
        Ok(if loopback_addresses.into_iter().any(is_listening) {
            Progress::Done(())
        } else {
            Progress::Pending("cannot connect to the port".to_owned())
        })
    })
}
