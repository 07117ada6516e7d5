//! Manages a member's certificate database with the tool that ships with corosync-qdevice. The contents are queried
//! with NSS's `certutil`, because the tool leaves an incomplete database if it is interrupted.

use std::time::Duration;

use anyhow::Context;
use formats::{base64, certificate};
use host::paths::RUNTIME_DIR;
use host::{Cmd, FileMode, Node, RunError};

const DB: &str = "/etc/corosync/qdevice/net/nssdb";
const TOOL: &str = "corosync-qdevice-net-certutil";
/// Timeout for a certificate tool, which may have to generate RSA keys.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the fingerprint of a CA certificate in PEM format.
pub(super) fn fingerprint(pem: &str) -> anyhow::Result<String> {
    certificate::fingerprint_of_pem(pem)
        .context("option \"ca\" is not a valid certificate: pass the value that state=serving returned")
}

/// Returns the `certutil` listing of a certificate, or an empty string if the database has no certificate of that name.
pub(super) fn list_certificate(
    node: &Node,
    db: &str,
    name: &str,
    extra_args: &[&str],
) -> anyhow::Result<String> {
    if !node.exists(db) {
        return Ok(String::new());
    }
    let args = [&["-L", "-d", db, "-n", name], extra_args].concat();
    match node.run(&Cmd::new("certutil", args, TIMEOUT)) {
        Ok(output) => Ok(output.stdout),
        Err(RunError::NotFound { .. }) => Ok(String::new()),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn ca_fingerprint(node: &Node) -> anyhow::Result<Option<String>> {
    Ok(certificate::fingerprint_of_pem(&list_certificate(node, DB, "QNet CA", &["-a"])?).ok())
}

/// Returns whether the database has a certificate for `cluster` and its key. `certutil` marks a certificate with a key
/// as "User".
pub(super) fn has_certificate(node: &Node, cluster: &str) -> anyhow::Result<bool> {
    let listing = list_certificate(node, DB, "Cluster Cert", &[])?;
    Ok(listing.contains(&format!("\"CN={cluster}\"")) && listing.contains("User"))
}

/// Creates the database and a new key, and returns the signing request as base64-encoded DER.
pub(super) fn create(node: &Node, ca: &str, cluster: &str) -> anyhow::Result<String> {
    with_temp_file(node, ca.as_bytes(), |path| run_tool(node, TOOL, &["-i", "-c", path]))?;
    run_tool(node, TOOL, &["-r", "-n", cluster])?;
    let path = format!("{DB}/qdevice-net-node.crq");
    let request = node.read_bytes(&path)?.with_context(|| format!("{TOOL} did not create {path:?}"))?;
    Ok(base64::encode(&request))
}

/// Imports the signed certificate. Deletes the key export that the tool creates for other members, because it is not
/// needed.
pub(super) fn import(node: &Node, certificate: &str) -> anyhow::Result<()> {
    let der = base64::decode(certificate).context("option \"certificate\" is not valid base64")?;
    with_temp_file(node, &der, |path| run_tool(node, TOOL, &["-M", "-c", path]))?;
    for extension in ["p12", "crq"] {
        node.remove(&format!("{DB}/qdevice-net-node.{extension}"))?;
    }
    Ok(())
}

/// Runs a certificate tool. The exit codes of these tools are reliable.
pub(super) fn run_tool(node: &Node, program: &str, args: &[&str]) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new(program, args.iter().copied(), TIMEOUT)).map(drop)
}

/// Calls `action` with the path of a temporary file containing `content`, because the tools only read from files.
pub(super) fn with_temp_file(
    node: &Node,
    content: &[u8],
    action: impl FnOnce(&str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    const PATH: &str = "/run/sddc-pve/qdevice";
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(PATH, content, FileMode::Private)?;
    let outcome = action(PATH);
    node.remove(PATH)?;
    outcome
}
