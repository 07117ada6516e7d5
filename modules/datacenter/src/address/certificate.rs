//! Manages the certificate that makes a node's API valid at the cluster address. The managed certificate is a copy of
//! the node's certificate with that address added. It is signed by the cluster CA and has the same validity period as
//! the original. A custom certificate is never changed.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use formats::certificate::{digest, first_der_in_pem};
use host::{Cmd, Deadline, FileMode, Node};
use observe::node_certificate::CA_CERTIFICATE;
use tools::{names, services};

use super::TIMEOUT;

/// The certificate that the API serves instead of the node's own, provided that its key also exists
/// (PVE/Service/pveproxy.pm).
pub const SERVED_CERTIFICATE: &str = "/etc/pve/local/pveproxy-ssl.pem";
pub(super) const SERVED_KEY: &str = "/etc/pve/local/pveproxy-ssl.key";
const NODE_CERTIFICATE: &str = "/etc/pve/local/pve-ssl.pem";
const NODE_KEY: &str = "/etc/pve/local/pve-ssl.key";
const CA_KEY: &str = "/etc/pve/priv/pve-root-ca.key";
const RELOAD_TIMEOUT: Duration = Duration::from_secs(15);
/// The prefix of the organisational unit in the subject of a managed certificate. It is followed by a digest of the
/// node's certificate and the address.
const MARKER: &str = "sddc.pve API address";

/// Returns whether the API serves a custom certificate, that is, one installed by the administrator rather than signed
/// by the cluster CA.
pub fn is_custom(node: &Node) -> anyhow::Result<bool> {
    Ok(node.exists(SERVED_CERTIFICATE) && !served_contains(node, MARKER)?)
}

/// Returns whether the administrator has installed a custom key but not yet its certificate.
pub(super) fn has_key_without_certificate(node: &Node) -> anyhow::Result<bool> {
    let read = |path| node.read(path).map(zeroize::Zeroizing::new);
    Ok(!node.exists(SERVED_CERTIFICATE) && node.exists(SERVED_KEY) && read(SERVED_KEY)? != read(NODE_KEY)?)
}

/// Returns whether the API serves the right certificate: one for `address`, or no managed certificate if `address` is
/// `None`. A custom certificate always counts as current.
pub(super) fn is_current(node: &Node, address: Option<Ipv4Addr>) -> anyhow::Result<bool> {
    let Some(address) = address else { return Ok(!served_contains(node, MARKER)?) };
    // For a few seconds after a reload, old workers may still respond with the previous certificate.
    let is_served = || {
        anyhow::Ok(
            observe::wait_for_api(node, names::own_address(node)?, Deadline::after(node, RELOAD_TIMEOUT))
                .is_ok(),
        )
    };
    Ok(is_custom(node)? || (served_contains(node, &organisational_unit(node, address)?)? && is_served()?))
}

/// Issues the certificate for `address`, or removes it if `address` is `None`, and reloads pveproxy. Does nothing if a
/// custom certificate is installed.
pub(super) fn update(node: &Node, address: Option<Ipv4Addr>, deadline: Deadline) -> anyhow::Result<()> {
    if is_custom(node)? {
        return Ok(());
    }
    match address {
        Some(address) if served_contains(node, &organisational_unit(node, address)?)? => {}
        Some(address) => {
            let pem = issue(node, address)?;
            let key = zeroize::Zeroizing::new(
                node.read(NODE_KEY)?.with_context(|| format!("{NODE_KEY} does not exist"))?,
            );
            // pmxcfs sets the mode of these files itself, so pveproxy can read them.
            node.write(SERVED_KEY, key.as_bytes(), FileMode::Private)?;
            node.write(SERVED_CERTIFICATE, pem.as_bytes(), FileMode::Private)?;
        }
        None => {
            if node.remove(SERVED_CERTIFICATE)? {
                node.remove(SERVED_KEY)?;
            }
        }
    }
    // A reload does not interrupt open consoles.
    services::systemctl(node, &["reload-or-restart", "pveproxy"], TIMEOUT)?;
    observe::wait_for_api(node, names::own_address(node)?, deadline).map(drop)
}

fn served_contains(node: &Node, text: &str) -> anyhow::Result<bool> {
    let Some(pem) = node.read(SERVED_CERTIFICATE)? else { return Ok(false) };
    Ok(first_der_in_pem(&pem)
        .context(SERVED_CERTIFICATE)?
        .windows(text.len())
        .any(|window| window == text.as_bytes()))
}

fn organisational_unit(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let node_certificate =
        node.read(NODE_CERTIFICATE)?.with_context(|| format!("{NODE_CERTIFICATE} does not exist"))?;
    Ok(format!("{MARKER} {}", &digest(format!("{node_certificate}{address}").as_bytes())[..16]))
}

fn issue(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let [node_certificate, ca, key] =
        [NODE_CERTIFICATE, CA_CERTIFICATE, CA_KEY].map(|path| node.path(path).to_string_lossy().into_owned());
    let san_output = node
        .run_ok(&Cmd::new(
            "openssl",
            ["x509", "-in", &node_certificate, "-noout", "-ext", "subjectAltName"],
            TIMEOUT,
        ))?
        .stdout;
    let alt_names = san_output
        .lines()
        .nth(1)
        .with_context(|| format!("{NODE_CERTIFICATE} has no subject alternative names"))?
        .trim()
        .replace("IP Address:", "IP:");
    let extensions = format!(
        "basicConstraints=CA:FALSE\nextendedKeyUsage=serverAuth\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n\
         subjectAltName={alt_names}, IP:{address}\n"
    );
    let unit = organisational_unit(node, address)?;
    let subject = format!("/OU={unit}/O=Proxmox Virtual Environment/CN={}", names::own_name(node)?);
    // The CA's serial counter is not used, because nodes that sign simultaneously would get the same number.
    let serial = format!("0x{}", &unit[MARKER.len() + 1..]);
    let args = [
        "x509",
        "-in",
        &node_certificate,
        "-CA",
        &ca,
        "-CAkey",
        &key,
        "-preserve_dates",
        "-subj",
        &subject,
        "-set_serial",
        &serial,
        "-clrext",
        "-extfile",
        "/dev/stdin",
    ];
    Ok(node.run_ok(&Cmd::new("openssl", args, TIMEOUT).stdin(extensions.into()))?.stdout)
}
