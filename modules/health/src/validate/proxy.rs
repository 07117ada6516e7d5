//! Checks that this member can forward API requests to the others. pveproxy connects to the address that pmxcfs announces
//! for a node, and accepts only the certificate that /etc/pve has for it (pve-http-server, `proxy_request`).

use std::net::IpAddr;
use std::time::Duration;

use formats::check::Check;
use formats::finding::Finding;
use host::https::Fingerprint;
use host::{Deadline, Node, Progress};
use tools::{api, pmxcfs, pveproxy};

pub(super) const CHECK: Check = Check::error(
    "api-reachable",
    "The API of every other online member answers at the address that pmxcfs announces for it, with the certificate \
     that C(/etc/pve) has for it. Without O(report_only), a failure is only a warning.",
    "Open TCP port 8006 between the members, and allow them in `/etc/default/pveproxy`. If the certificate is wrong, \
     run `trust`.",
    (),
);

/// How long to keep retrying. An API is unavailable for a few seconds after a join or a new certificate.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_CONNECTIONS: usize = 32;

/// Another member that is online.
struct Peer {
    name: String,
    address: IpAddr,
    certificate: Fingerprint,
}

/// Why requests cannot be forwarded to a member.
struct Failure {
    name: String,
    reason: String,
    hint: String,
}

/// Runs the check against all other online members.
pub(super) fn run(node: &Node, own_name: &str, deadline: Deadline) -> anyhow::Result<Finding> {
    let mut failures = Vec::<Failure>::new();
    let mut reached = Vec::<String>::new();
    let result = deadline.within(node, RETRY_TIMEOUT).wait(node, "the members' APIs", RETRY_INTERVAL, || {
        // The list is read on every attempt, because a member's address or certificate may be changing.
        let mut pending = peers(node, own_name)?;
        pending.retain(|peer| !reached.contains(&peer.name));
        let results = node.parallel_map(&pending, MAX_CONNECTIONS, |peer| connect(node, peer));
        failures.clear();
        for (peer, failure) in pending.into_iter().zip(results) {
            match failure {
                Some(failure) => failures.push(failure),
                None => reached.push(peer.name),
            }
        }
        // Another attempt after the deadline would only add the time that a connection takes to time out.
        let is_done = failures.is_empty() || deadline.is_expired(node);
        Ok(if is_done { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    let Some(first) = failures.first() else {
        result?;
        return Finding::passed(format!(
            "the APIs of {} other members answer with their certificates",
            reached.len()
        ));
    };
    let names: Vec<String> = failures.iter().map(|failure| failure.name.clone()).collect();
    let finding = format!("API requests cannot be forwarded to {}: {}", names.join(", "), first.reason);
    Finding::failed_due_to(finding, first.hint.clone(), names)
}

/// Lists the other online members. One without a readable certificate is omitted, because the check `certificates`
/// reports it.
fn peers(node: &Node, own_name: &str) -> anyhow::Result<Vec<Peer>> {
    let members = pmxcfs::members(node)?.nodelist.into_iter();
    let online = members.filter(|(name, member)| name != own_name && member.online == 1);
    Ok(online
        .filter_map(|(name, member)| {
            let address = member.ip?.parse().ok()?;
            let certificate = observe::api_certificate(node, &name).ok()??;
            Some(Peer { name, address, certificate })
        })
        .collect())
}

fn connect(node: &Node, peer: &Peer) -> Option<Failure> {
    let Peer { name, address, certificate } = peer;
    let (reason, hint) = match api::served_certificate(node, *address, CONNECTION_TIMEOUT) {
        Ok(served) if served == *certificate => return None,
        Ok(_) => (
            format!("{address} serves a certificate that is not the one of {name}"),
            format!("run sddc.pve.trust; if it finds nothing to repair, another host is using {address}"),
        ),
        Err(error) => (
            error.to_string(),
            format!(
                "on {name}, open TCP port {} to the members, in the firewall and in {}; if its address has \
                 changed, set its pve_address and run sddc.pve.site",
                api::PORT,
                pveproxy::FILE
            ),
        ),
    };
    Some(Failure { name: name.clone(), reason, hint })
}
