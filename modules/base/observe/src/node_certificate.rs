//! Checks a node's certificate in /etc/pve: its name, address, key, CA and expiry date. If a quick built-in check cannot
//! confirm that the certificate is valid, it is examined with openssl, the tool that Proxmox VE uses to create it.

use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use formats::finding::Finding;
use formats::{certificate, certificate_validation};
use host::{Cmd, Node, Output, RunError, SecretString};
use tools::pmxcfs;

/// The path of the cluster CA certificate.
pub const CA_CERTIFICATE: &str = "/etc/pve/pve-root-ca.pem";
/// How many days before the certificate expires a warning is issued.
const EXPIRY_WARNING_DAYS: u32 = 30;

/// The finding ID for an unusable certificate.
pub const INVALID: &str = "certificate-invalid";
/// The finding ID for an unusable key. Proxmox VE reuses an existing key when it recreates the certificate.
pub const BAD_KEY: &str = "certificate-key";
/// The finding ID for a certificate that expires soon.
pub const EXPIRING: &str = "certificate-expiring";
/// The finding ID for a certificate that lacks the node's address. The members still accept it, because they compare
/// fingerprints, but clients that verify the address do not.
pub const WRONG_ADDRESS: &str = "certificate-address";

/// The result of inspecting the certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateState {
    /// The expiry date in openssl's format, or an empty string if it cannot be read.
    pub expires: String,
    /// The problem with the certificate, if any.
    pub problem: Option<Finding>,
}

/// Checks the certificate of the node named `own_name`, and returns the result as a finding.
pub fn check(node: &Node, own_name: &str, timeout: Duration) -> anyhow::Result<Finding> {
    let hint = "run pvecm updatecerts --force, then systemctl reload-or-restart pveproxy pvedaemon";
    let state = inspect(node, own_name, EXPIRY_WARNING_DAYS, timeout)?;
    match state.problem {
        None => Finding::passed(format!("valid until {}", state.expires)),
        Some(problem) if problem.id == EXPIRING => Finding::warned(problem.finding, hint),
        // `pvecm updatecerts` never replaces an existing key.
        Some(problem) if problem.id == BAD_KEY => {
            Finding::failed(problem.finding, format!("remove /etc/pve/local/pve-ssl.key, {hint}"))
        }
        Some(problem) if problem.id == WRONG_ADDRESS => {
            Finding::warned(problem.finding, "run sddc.pve.trust")
        }
        Some(problem) => Finding::failed(problem.finding, hint),
    }
}

/// Inspects the certificate of the node named `own_name`. The certificate counts as expiring if it expires within
/// `warning_days` days.
pub fn inspect(
    node: &Node,
    own_name: &str,
    warning_days: u32,
    timeout: Duration,
) -> anyhow::Result<CertificateState> {
    let path = format!("/etc/pve/nodes/{own_name}/pve-ssl.pem");
    if let Some(expires) = expiry_if_clearly_valid(node, own_name, &path, warning_days)? {
        return Ok(CertificateState { expires, problem: address_problem(node, own_name, &path)? });
    }
    let mut expires = String::new();
    let problem = match find_problem(node, own_name, &path, &mut expires, warning_days, timeout)? {
        None => address_problem(node, own_name, &path)?,
        problem => problem,
    };
    Ok(CertificateState { expires, problem })
}

/// Returns a problem if the API serves this certificate, and it lacks the address that pmxcfs announces. That is the
/// address for which Proxmox VE would issue a new one (PVE/Cluster/Setup.pm, `updatecerts_and_ssh`).
fn address_problem(node: &Node, own_name: &str, path: &str) -> anyhow::Result<Option<Finding>> {
    if node.exists(&format!("/etc/pve/nodes/{own_name}/pveproxy-ssl.pem")) {
        return Ok(None);
    }
    // Other checks report a member list that cannot be read.
    let announced = pmxcfs::members_if_mounted(node)
        .ok()
        .flatten()
        .and_then(|mut members| members.nodelist.remove(own_name)?.ip?.parse::<IpAddr>().ok());
    let (Some(address), Some(pem)) = (announced, node.read(path)?) else { return Ok(None) };
    let text = format!("the certificate was not issued for the node's address {address}");
    Ok((certificate::has_address(&pem, address) == Some(false)).then(|| Finding::error(WRONG_ADDRESS, text)))
}

/// Returns the expiry date if the built-in check confirms that the certificate is valid. This avoids running four
/// programs on a healthy node.
fn expiry_if_clearly_valid(
    node: &Node,
    own_name: &str,
    path: &str,
    warning_days: u32,
) -> anyhow::Result<Option<String>> {
    let key = node.read(&format!("/etc/pve/nodes/{own_name}/pve-ssl.key"))?.map(zeroize::Zeroizing::new);
    let (Some(pem), Some(key), Some(ca)) = (node.read(path)?, key, node.read(CA_CERTIFICATE)?) else {
        return Ok(None);
    };
    let now_secs = node.now().duration_since(UNIX_EPOCH)?.as_secs();
    let valid_until = now_secs + u64::from(warning_days) * 86400;
    Ok(certificate_validation::expiry_if_valid(&pem, &key, &ca, own_name, now_secs, valid_until))
}

fn find_problem(
    node: &Node,
    own_name: &str,
    path: &str,
    expires: &mut String,
    warning_days: u32,
    timeout: Duration,
) -> anyhow::Result<Option<Finding>> {
    let invalid = |text: String| Ok(Some(Finding::error(INVALID, text)));
    let run_openssl = |args: &[&str], input: &str| openssl(node, args, input, timeout);
    // Check the key first, because a certificate recreated with an unusable key would be invalid too.
    let public_key =
        match node.read(&format!("/etc/pve/nodes/{own_name}/pve-ssl.key"))?.map(zeroize::Zeroizing::new) {
            None => None,
            Some(key) => {
                let output = run_openssl(&["pkey", "-pubout"], &key)?;
                if !output.is_success() {
                    let text = "openssl cannot read the certificate's key, pve-ssl.key".to_owned();
                    return Ok(Some(Finding::error(BAD_KEY, text)));
                }
                Some(output.stdout)
            }
        };
    let Some(pem) = node.read(path)? else {
        return invalid(format!("{path} is missing"));
    };
    let output = run_openssl(&["x509", "-noout", "-enddate", "-checkhost", own_name, "-pubkey"], &pem)?;
    let Some(valid_until) = output.stdout.lines().find_map(|line| line.strip_prefix("notAfter=")) else {
        return invalid(format!("openssl cannot read {path}: {}", output.tail().replace('\n', " | ")));
    };
    valid_until.clone_into(expires);
    let warning_secs = (u64::from(warning_days) * 86400).to_string();
    let expires_soon = !run_openssl(&["x509", "-noout", "-checkend", &warning_secs], &pem)?.is_success();
    if expires_soon && !run_openssl(&["x509", "-noout", "-checkend", "0"], &pem)?.is_success() {
        return invalid(format!("the certificate expired on {expires}"));
    }
    if output.stdout.contains("does NOT match") {
        return invalid(format!("the certificate was not issued for {own_name:?}"));
    }
    let ca = node.path(CA_CERTIFICATE);
    let verified = run_openssl(&["verify", "-CAfile", &ca.to_string_lossy()], &pem)?;
    if !verified.is_success() {
        let message = verified.stderr.lines().find(|line| line.contains("error")).unwrap_or("").trim();
        return invalid(format!("the certificate is not signed by this cluster's CA: {message}"));
    }
    let Some(public_key) = public_key else {
        return invalid("the certificate's key, pve-ssl.key, is missing".to_owned());
    };
    if !output.stdout.contains(public_key.trim()) {
        return invalid("the certificate does not match the key pve-ssl.key".to_owned());
    }
    if expires_soon {
        return Ok(Some(Finding::error(EXPIRING, format!("the certificate expires on {expires}"))));
    }
    Ok(None)
}

/// Returns why the cluster CA cannot issue a certificate that is valid for `days` days, or `None` if it can.
pub fn ca_problem(node: &Node, days: u32, timeout: Duration) -> anyhow::Result<Option<String>> {
    let Some(pem) = node.read(CA_CERTIFICATE)? else {
        return Ok(Some(format!("the cluster CA certificate, {CA_CERTIFICATE}, is missing")));
    };
    if !node.exists("/etc/pve/priv/pve-root-ca.key") {
        return Ok(Some("the cluster CA key, /etc/pve/priv/pve-root-ca.key, is missing".to_owned()));
    }
    // A certificate must expire at least two days before its CA, and the CA signs nothing during its last two weeks
    // (PVE/Cluster/Setup.pm, `gen_pve_ssl_cert`).
    let seconds = (u64::from(days + 3).max(14) * 86400).to_string();
    let output = openssl(node, &["x509", "-noout", "-enddate", "-checkend", &seconds], &pem, timeout)?;
    let Some(valid_until) = output.stdout.lines().find_map(|line| line.strip_prefix("notAfter=")) else {
        return Ok(Some(format!("openssl cannot read {CA_CERTIFICATE}")));
    };
    Ok((!output.is_success()).then(|| {
        format!(
            "the cluster CA, {CA_CERTIFICATE}, expires on {valid_until}, and Proxmox VE does not issue certificates that \
             outlive it"
        )
    }))
}

/// Runs openssl with `input` on standard input, so that a key never appears in an argument or a temporary file.
fn openssl(node: &Node, args: &[&str], input: &str, timeout: Duration) -> Result<Output, RunError> {
    node.run(&Cmd::new("openssl", args.iter().copied(), timeout).stdin(SecretString::from(input)))
}

/// The remedy for an unusable cluster CA. Replacing the CA affects every node, so it is never done automatically.
pub const CA_REMEDY: &str = "a new CA invalidates every node's certificate, so it is not created automatically: restore the CA from a backup \
     of /etc/pve, or remove its certificate and key and run \"pvecm updatecerts --force\" on every node";

/// Fails unless the cluster CA can issue a certificate for a joining node. If one of its files is missing, Proxmox VE
/// on that node would create a new CA and so invalidate every member's certificate (PVE/Cluster/Setup.pm,
/// `gen_pveca_cert`).
pub fn ensure_ca_usable(node: &Node) -> anyhow::Result<()> {
    // This fails if /etc/pve is not mounted, which must not be mistaken for a missing CA.
    node.pmxcfs().exists(CA_CERTIFICATE)?;
    match ca_problem(node, 0, Duration::from_secs(10))? {
        Some(problem) => anyhow::bail!("{problem}: {CA_REMEDY}"),
        None => Ok(()),
    }
}
