//! The check of the cluster's certificates. This node's own is read by [`node_certificate`].

use std::time::Duration;

use formats::finding::Finding;
use observe::node_certificate;
use tools::{api, names, pveproxy};

use super::Subject;

pub(super) fn certificates(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(Some(view)) = subject.view else { anyhow::bail!("the certificates could not be read") };
    let hint = "pvecm updatecerts --force on the node, then systemctl reload-or-restart pveproxy pvedaemon";
    let without: Vec<&str> = view
        .fingerprints
        .iter()
        .filter(|(_, found)| found.is_none())
        .map(|(name, _)| name.as_str())
        .collect();
    if view.ca_fingerprint.is_none() {
        return Finding::failed("there is no /etc/pve/pve-root-ca.pem", hint);
    }
    if !without.is_empty() {
        return Finding::failed(format!("no certificate of {}", without.join(", ")), hint);
    }
    let inspected = node_certificate::check(subject.node, &subject.facts.node, subject.timeout)?;
    if inspected.is_fatal() {
        return Ok(inspected);
    }
    let own = observe::own_certificate(subject.node)?;
    let address = names::own_address(subject.node)?;
    let limit = subject.timeout.min(Duration::from_secs(5));
    // An API that is closed to its own node can't be looked at from here.
    if pveproxy::access(subject.node)?.allows_local_connection(address) {
        match api::served_certificate(subject.node, address, limit) {
            Ok(shown) if Some(shown) == own => {}
            Ok(shown) => {
                let text = format!("the API on {address} shows {shown}, which is not the node's certificate");
                return Finding::failed(text, hint);
            }
            Err(error) => return Finding::failed(format!("{error}"), "systemctl status pveproxy"),
        }
    }
    if inspected.is_unmet() {
        return Ok(inspected);
    }
    Finding::passed(format!("{} certificates, the API on {address} shows its own", view.fingerprints.len()))
}
