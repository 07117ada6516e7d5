//! The certificate by which a node's API is also known at the cluster's address: the node's own with that address added, signed by the
//! cluster's authority, and valid for just as long. A certificate of the administrator's is never touched.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use formats::certificate::{digest, first_der_in_pem};
use host::{Cmd, Deadline, FileMode, Node};
use observe::node_certificate::CA_CERTIFICATE;
use tools::{names, services};

use super::LIMIT;

/// What the API shows in place of the node's own, where its key is there too (PVE/Service/pveproxy.pm).
pub const SERVED: &str = "/etc/pve/local/pveproxy-ssl.pem";
pub(super) const SERVED_KEY: &str = "/etc/pve/local/pveproxy-ssl.key";
const OWN: &str = "/etc/pve/local/pve-ssl.pem";
const OWN_KEY: &str = "/etc/pve/local/pve-ssl.key";
const AUTHORITY_KEY: &str = "/etc/pve/priv/pve-root-ca.key";
const RELOAD: Duration = Duration::from_secs(15);
/// Begins the unit in the subject of ours. What it was made from follows.
const MARK: &str = "sddc.pve API address";

/// Whether the API shows a certificate of the administrator's, which the cluster's authority has not signed.
pub fn is_foreign(node: &Node) -> anyhow::Result<bool> {
    Ok(node.exists(SERVED) && !has(node, MARK)?)
}

/// Whether the administrator has put a key there whose certificate is yet to come.
pub(super) fn has_lone_key(node: &Node) -> anyhow::Result<bool> {
    let read = |path| node.read(path).map(zeroize::Zeroizing::new);
    Ok(!node.exists(SERVED) && node.exists(SERVED_KEY) && read(SERVED_KEY)? != read(OWN_KEY)?)
}

/// Whether the API shows what it should: one for this address, or without an address none of ours.
pub(super) fn is_current(node: &Node, address: Option<Ipv4Addr>) -> anyhow::Result<bool> {
    let Some(address) = address else { return Ok(!has(node, MARK)?) };
    // For some seconds after a reload, workers from before it answer now and then.
    let is_served = || {
        anyhow::Ok(
            observe::wait_for_api(node, names::own_address(node)?, Deadline::after(node, RELOAD)).is_ok(),
        )
    };
    Ok(is_foreign(node)? || (has(node, &unit(node, address)?)? && is_served()?))
}

/// Makes it so.
pub(super) fn update(node: &Node, address: Option<Ipv4Addr>, deadline: Deadline) -> anyhow::Result<()> {
    if is_foreign(node)? {
        return Ok(());
    }
    match address {
        Some(address) if has(node, &unit(node, address)?)? => {}
        Some(address) => {
            let pem = signed(node, address)?;
            let key = zeroize::Zeroizing::new(
                node.read(OWN_KEY)?.with_context(|| format!("there is no {OWN_KEY}"))?,
            );
            // pmxcfs gives them their mode, by which pveproxy reads them.
            node.write(SERVED_KEY, key.as_bytes(), FileMode::Private)?;
            node.write(SERVED, pem.as_bytes(), FileMode::Private)?;
        }
        None => {
            if node.remove(SERVED)? {
                node.remove(SERVED_KEY)?;
            }
        }
    }
    // A reload keeps open consoles.
    services::systemctl(node, &["reload-or-restart", "pveproxy"], LIMIT)?;
    observe::wait_for_api(node, names::own_address(node)?, deadline).map(drop)
}

fn has(node: &Node, text: &str) -> anyhow::Result<bool> {
    let Some(pem) = node.read(SERVED)? else { return Ok(false) };
    Ok(first_der_in_pem(&pem).context(SERVED)?.windows(text.len()).any(|part| part == text.as_bytes()))
}

fn unit(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let own = node.read(OWN)?.with_context(|| format!("there is no {OWN}"))?;
    Ok(format!("{MARK} {}", &digest(format!("{own}{address}").as_bytes())[..16]))
}

fn signed(node: &Node, address: Ipv4Addr) -> anyhow::Result<String> {
    let [own, authority, key] =
        [OWN, CA_CERTIFICATE, AUTHORITY_KEY].map(|path| node.path(path).to_string_lossy().into_owned());
    let listed = node
        .run_ok(&Cmd::new("openssl", ["x509", "-in", &own, "-noout", "-ext", "subjectAltName"], LIMIT))?
        .stdout;
    let known = listed
        .lines()
        .nth(1)
        .with_context(|| format!("{OWN} has no names"))?
        .trim()
        .replace("IP Address:", "IP:");
    let extensions = format!(
        "basicConstraints=CA:FALSE\nextendedKeyUsage=serverAuth\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n\
         subjectAltName={known}, IP:{address}\n"
    );
    let unit = unit(node, address)?;
    let subject = format!("/OU={unit}/O=Proxmox Virtual Environment/CN={}", names::own_name(node)?);
    // Not the next of the authority's own numbers, which nodes would take at the same moment.
    let serial = format!("0x{}", &unit[MARK.len() + 1..]);
    let args = [
        "x509",
        "-in",
        &own,
        "-CA",
        &authority,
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
    Ok(node.run_ok(&Cmd::new("openssl", args, LIMIT).stdin(extensions.into()))?.stdout)
}
