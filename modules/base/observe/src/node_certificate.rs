//! Whether a node's own certificate in /etc/pve is good: its name, its key, its authority, its end. What is not beyond doubt
//! is read by openssl, the one that PVE makes it with.

use std::time::{Duration, UNIX_EPOCH};

use formats::finding::Finding;
use formats::sound_certificate;
use host::{Cmd, Node, Output, RunError, SecretString};

/// The certificate of the cluster's authority.
pub const AUTHORITY: &str = "/etc/pve/pve-root-ca.pem";
/// Ahead of its end.
const SOON_DAYS: u32 = 30;

/// Id of the finding that the certificate is of no use.
pub const INVALID: &str = "certificate-invalid";
/// Id of the finding that its key is of no use. PVE goes on with a key that is there.
pub const BAD_KEY: &str = "certificate-key";
/// Id of the finding that it expires soon.
pub const EXPIRING: &str = "certificate-expiring";

/// What a look at the certificate found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// When it ends, as openssl writes it; empty where it can't be read.
    pub end: String,
    /// What is wrong with it.
    pub fault: Option<Finding>,
}

/// Looks at the certificate of the node of this name, for a verdict.
pub fn inspect(node: &Node, own: &str, timeout: Duration) -> anyhow::Result<Finding> {
    let hint = "pvecm updatecerts --force, then systemctl reload-or-restart pveproxy pvedaemon";
    let state = look(node, own, SOON_DAYS, timeout)?;
    match state.fault {
        None => Finding::passed(format!("valid until {}", state.end)),
        Some(fault) if fault.id == EXPIRING => Finding::warned(fault.finding, hint),
        Some(fault) => Finding::failed(fault.finding, hint),
    }
}

/// Looks at the certificate of the node of this name, which ends soon when it does within so many days.
pub fn look(node: &Node, own: &str, soon_days: u32, timeout: Duration) -> anyhow::Result<State> {
    let path = format!("/etc/pve/nodes/{own}/pve-ssl.pem");
    if let Some(end) = end_of_sound(node, own, &path, soon_days)? {
        return Ok(State { end, fault: None });
    }
    let mut end = String::new();
    let fault = find_fault(node, own, &path, &mut end, soon_days, timeout)?;
    Ok(State { end, fault })
}

/// Spares a healthy node the start of four programs.
fn end_of_sound(node: &Node, own: &str, path: &str, soon_days: u32) -> anyhow::Result<Option<String>> {
    let key = node.read(&format!("/etc/pve/nodes/{own}/pve-ssl.key"))?.map(zeroize::Zeroizing::new);
    let (Some(pem), Some(key), Some(authority)) = (node.read(path)?, key, node.read(AUTHORITY)?) else {
        return Ok(None);
    };
    let now = node.now().duration_since(UNIX_EPOCH)?.as_secs();
    let until = now + u64::from(soon_days) * 86400;
    Ok(sound_certificate::end_of_sound(&pem, &key, &authority, own, now, until))
}

fn find_fault(
    node: &Node,
    own: &str,
    path: &str,
    end: &mut String,
    soon_days: u32,
    timeout: Duration,
) -> anyhow::Result<Option<Finding>> {
    let bad = |text: String| Ok(Some(Finding::error(INVALID, text)));
    let look = |args: &[&str], input: &str| openssl(node, args, input, timeout);
    // A key of no use comes first: with it no certificate that is made again is good.
    let public = match node.read(&format!("/etc/pve/nodes/{own}/pve-ssl.key"))?.map(zeroize::Zeroizing::new) {
        None => None,
        Some(key) => {
            let public = look(&["pkey", "-pubout"], &key)?;
            if !public.is_success() {
                let text = "openssl can't read the certificate's key, pve-ssl.key".to_owned();
                return Ok(Some(Finding::error(BAD_KEY, text)));
            }
            Some(public.stdout)
        }
    };
    let Some(pem) = node.read(path)? else {
        return bad(format!("{path} is missing"));
    };
    let output = look(&["x509", "-noout", "-enddate", "-checkhost", own, "-pubkey"], &pem)?;
    let Some(until) = output.stdout.lines().find_map(|line| line.strip_prefix("notAfter=")) else {
        return bad(format!("openssl can't read {path}: {}", output.tail().replace('\n', " | ")));
    };
    until.clone_into(end);
    let soon = (u64::from(soon_days) * 86400).to_string();
    let ends_soon = !look(&["x509", "-noout", "-checkend", &soon], &pem)?.is_success();
    if ends_soon && !look(&["x509", "-noout", "-checkend", "0"], &pem)?.is_success() {
        return bad(format!("the certificate expired on {end}"));
    }
    if output.stdout.contains("does NOT match") {
        return bad(format!("the certificate does not name {own:?}"));
    }
    let authority = node.path(AUTHORITY);
    let verified = look(&["verify", "-CAfile", &authority.to_string_lossy()], &pem)?;
    if !verified.is_success() {
        let message = verified.stderr.lines().find(|line| line.contains("error")).unwrap_or("").trim();
        return bad(format!("the certificate is not signed by this cluster's authority: {message}"));
    }
    let Some(public) = public else {
        return bad("the certificate's key, pve-ssl.key, is missing".to_owned());
    };
    if !output.stdout.contains(public.trim()) {
        return bad("the certificate does not match the key pve-ssl.key".to_owned());
    }
    if ends_soon {
        return Ok(Some(Finding::error(EXPIRING, format!("the certificate expires on {end}"))));
    }
    Ok(None)
}

/// Why PVE can make no certificate of the cluster's authority, or none that lasts so many days; `None` when it can.
pub fn authority_fault(node: &Node, days: u32, timeout: Duration) -> anyhow::Result<Option<String>> {
    let Some(pem) = node.read(AUTHORITY)? else {
        return Ok(Some(format!("the certificate of the cluster's authority, {AUTHORITY}, is missing")));
    };
    if !node.exists("/etc/pve/priv/pve-root-ca.key") {
        return Ok(Some(
            "the key of the cluster's authority, /etc/pve/priv/pve-root-ca.key, is missing".to_owned(),
        ));
    }
    // A certificate ends two days before its authority, which signs none in its last two weeks (PVE/Cluster/Setup.pm,
    // `gen_pve_ssl_cert`).
    let seconds = (u64::from(days + 3).max(14) * 86400).to_string();
    let output = openssl(node, &["x509", "-noout", "-enddate", "-checkend", &seconds], &pem, timeout)?;
    let Some(until) = output.stdout.lines().find_map(|line| line.strip_prefix("notAfter=")) else {
        return Ok(Some(format!("openssl can't read {AUTHORITY}")));
    };
    Ok((!output.is_success()).then(|| {
        format!(
            "the cluster's authority, {AUTHORITY}, expires on {until}, and PVE makes no certificate that \
                 outlives it"
        )
    }))
}

/// What is read goes to standard input: a key never stands in an argument or a file of ours.
fn openssl(node: &Node, args: &[&str], input: &str, timeout: Duration) -> Result<Output, RunError> {
    node.run(&Cmd::new("openssl", args.iter().copied(), timeout).stdin(SecretString::from(input)))
}
