//! Checks the cluster's certificates. This node's own certificate is inspected by [`node_certificate`].

use std::time::Duration;

use formats::finding::Finding;
use observe::node_certificate;
use tools::{api, names, pveproxy};

use super::Subject;

pub(super) fn certificates(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(Some(view)) = subject.view else { anyhow::bail!("the certificates could not be read") };
    let hint = "on the affected node, run pvecm updatecerts --force, then systemctl reload-or-restart pveproxy pvedaemon";
    let missing: Vec<&str> = view
        .fingerprints
        .iter()
        .filter(|(_, fingerprint)| fingerprint.is_none())
        .map(|(name, _)| name.as_str())
        .collect();
    if view.ca_fingerprint.is_none() {
        return Finding::failed("/etc/pve/pve-root-ca.pem does not exist", hint);
    }
    if !missing.is_empty() {
        let nodes = missing.iter().map(|name| (*name).to_owned()).collect();
        let finding = format!("no certificate exists for {}", missing.join(", "));
        return Finding::failed_due_to(finding, "run sddc.pve.recover -e pve_recover=apply", nodes);
    }
    let local_finding = node_certificate::check(subject.node, &subject.facts.node, subject.timeout)?;
    if local_finding.is_fatal() {
        return Ok(local_finding);
    }
    let own_fingerprint = observe::own_certificate(subject.node)?;
    let address = names::own_address(subject.node)?;
    let timeout = subject.timeout.min(Duration::from_secs(5));
    // The API cannot be checked from here if its access rules deny connections from this node.
    if pveproxy::access(subject.node)?.allows_local_connection(address) {
        match api::served_certificate(subject.node, address, timeout) {
            Ok(served) if Some(served) == own_fingerprint => {}
            Ok(served) => {
                let text =
                    format!("the API on {address} serves {served}, which is not the node's certificate");
                return Finding::failed(text, hint);
            }
            Err(error) => {
                return Finding::failed(format!("{error}"), "check the output of systemctl status pveproxy");
            }
        }
    }
    if local_finding.is_unmet() {
        return Ok(local_finding);
    }
    Finding::passed(format!(
        "{} certificates; the API on {address} serves the node's certificate",
        view.fingerprints.len()
    ))
}
