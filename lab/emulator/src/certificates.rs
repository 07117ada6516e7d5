//! Keys and certificates of a node and its cluster. They are generated with the `openssl` program, as on PVE.

use std::io;

use base64::Engine as _;
use ring::digest;

use crate::delays::Step;
use crate::host::Host;
use crate::system::Output;

const CA_KEY: &str = "/etc/pve/priv/pve-root-ca.key";
const CA_CERTIFICATE: &str = "/etc/pve/pve-root-ca.pem";
const CA_SERIAL: &str = "/etc/pve/priv/pve-root-ca.srl";
pub const AUTH_KEY: &str = "/etc/pve/priv/authkey.key";
const AUTH_PUBLIC: &str = "/etc/pve/authkey.pub";
pub const WWW_KEY: &str = "/etc/pve/pve-www.key";

fn stdout_or_error(output: Output, context: &str) -> io::Result<String> {
    if output.succeeded() {
        return Ok(output.stdout);
    }
    Err(io::Error::other(format!("{context}: {}", output.stderr.trim())))
}

fn new_key(host: &Host, bits: &str) -> io::Result<String> {
    // Generating a key from four short primes is ten times faster than from two long ones. The `ring` crate rejects
    // such keys, but the CA key is only used by openssl.
    let primes = if bits == "4096" { "4" } else { "2" };
    stdout_or_error(host.run(&["openssl", "genrsa", "-primes", primes, bits]), "openssl genrsa")
}

fn ensure_key(host: &Host, path: &str, bits: &str, mode: u32) -> io::Result<()> {
    if host.exists(path) {
        return Ok(());
    }
    host.write(path, new_key(host, bits)?.as_bytes(), mode)
}

/// Creates whichever of these are missing: the authentication key, the CSRF key, the CA and the node certificate. With
/// `force`, the node certificate is always reissued. Returns true if the node has a new certificate.
pub fn ensure_all(host: &Host, force: bool) -> io::Result<bool> {
    ensure_auth_key(host)?;
    ensure_key(host, WWW_KEY, "2048", 0o640)?;
    let node_key = host.node_file("pve-ssl.key");
    ensure_key(host, &node_key, "2048", 0o640)?;
    // A new CA causes this node's certificate to be reissued, but not those of the other nodes.
    let force = ensure_ca(host)? || force;
    let certificate = host.node_file("pve-ssl.pem");
    if host.exists(&certificate) && !force {
        return Ok(false);
    }
    host.delays.sleep(Step::Certificate);
    sign(host, &node_key, &certificate)?;
    Ok(true)
}

fn ensure_auth_key(host: &Host) -> io::Result<()> {
    if host.exists(AUTH_KEY) && host.exists(AUTH_PUBLIC) {
        return Ok(());
    }
    let key = new_key(host, "2048")?;
    let public_key = host.system.run(&["openssl", "rsa", "-pubout"], Some(key.as_bytes()));
    host.write(AUTH_KEY, key.as_bytes(), 0o600)?;
    host.write(AUTH_PUBLIC, stdout_or_error(public_key, "openssl rsa")?.as_bytes(), 0o640)
}

/// Creates the CA if it is missing. Returns true if a new CA certificate was created.
fn ensure_ca(host: &Host) -> io::Result<bool> {
    if host.exists(CA_KEY) && host.exists(CA_CERTIFICATE) {
        return Ok(false);
    }
    ensure_key(host, CA_KEY, "4096", 0o600)?;
    let uuid = host.read_text("/proc/sys/kernel/random/uuid").unwrap_or_default();
    let subject = format!("/CN=Proxmox Virtual Environment/OU={}/O=PVE Cluster Manager CA", uuid.trim());
    let key_file = host.path(CA_KEY).to_string_lossy().into_owned();
    let output = host.run(&[
        "openssl",
        "req",
        "-batch",
        "-new",
        "-x509",
        "-days",
        "3650",
        "-nodes",
        "-sha256",
        "-key",
        &key_file,
        "-subj",
        &subject,
        "-addext",
        "keyUsage=critical,keyCertSign,cRLSign",
    ]);
    host.write(CA_CERTIFICATE, stdout_or_error(output, "openssl req")?.as_bytes(), 0o640)?;
    Ok(true)
}

/// Returns the number of days until the CA certificate expires.
fn ca_days_left(host: &Host) -> io::Result<i64> {
    let file = host.path(CA_CERTIFICATE).to_string_lossy().into_owned();
    let expiry =
        stdout_or_error(host.run(&["openssl", "x509", "-noout", "-enddate", "-in", &file]), "openssl x509")?;
    let expiry = expiry.trim().trim_start_matches("notAfter=");
    let expiry = stdout_or_error(host.run(&["date", "-d", expiry, "+%s"]), "date")?;
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    Ok((expiry.trim().parse::<i64>().map_err(io::Error::other)? - now) / 86400)
}

/// Issues the node certificate for the node's names and address. It is signed by the cluster CA and valid for at most
/// two years.
fn sign(host: &Host, key: &str, certificate: &str) -> io::Result<()> {
    let node = host.nodename();
    let fqdn = host.run(&["hostname", "-f"]).stdout.trim().to_owned();
    let fqdn = if fqdn.is_empty() { node.clone() } else { fqdn };
    let address = host.own_address().map_or(String::new(), |address| format!(",IP:{address}"));
    let fqdn_name = if fqdn == node { String::new() } else { format!(",DNS:{fqdn}") };
    let names = format!("IP:127.0.0.1,IP:::1,DNS:localhost{address},DNS:{node}{fqdn_name}");
    let subject = format!("/OU=PVE Cluster Node/O=Proxmox Virtual Environment/CN={fqdn}");
    let path = |file: &str| host.path(file).to_string_lossy().into_owned();
    let request = stdout_or_error(
        host.run(&["openssl", "req", "-batch", "-new", "-key", &path(key), "-subj", &subject]),
        "unable to generate pve certificate request:\nopenssl req",
    )?;
    let days_left = ca_days_left(host)?;
    if days_left < 14 {
        return Err(io::Error::other("CA expires in less than 2 weeks, unable to generate certificate."));
    }
    let days = (days_left - 2).min(730).to_string();
    let extensions = format!(
        "basicConstraints=CA:FALSE\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid,issuer\nextendedKeyUsage=serverAuth,clientAuth\nsubjectAltName={names}\n"
    );
    let extension_file = format!("/tmp/pve-ssl.{}.cnf", std::process::id());
    host.write(&extension_file, extensions.as_bytes(), 0o600)?;
    let last_serial = host.read_text(CA_SERIAL).unwrap_or_default();
    let serial = u64::from_str_radix(last_serial.trim(), 16).unwrap_or(0) + 1;
    host.write(CA_SERIAL, format!("{serial:02X}\n").as_bytes(), 0o600)?;
    let output = host.system.run(
        &[
            "openssl",
            "x509",
            "-req",
            "-sha256",
            "-days",
            &days,
            "-CA",
            &path(CA_CERTIFICATE),
            "-CAkey",
            &path(CA_KEY),
            "-set_serial",
            &serial.to_string(),
            "-extfile",
            &path(&extension_file),
        ],
        Some(request.as_bytes()),
    );
    host.remove(&extension_file)?;
    host.write(certificate, stdout_or_error(output, "openssl x509")?.as_bytes(), 0o640)
}

/// Decodes the first PEM block.
pub fn pem_bytes(pem: &str) -> Option<Vec<u8>> {
    let body: String = pem
        .lines()
        .skip_while(|line| !line.starts_with("-----BEGIN"))
        .skip(1)
        .take_while(|line| !line.starts_with("-----END"))
        .collect();
    base64::engine::general_purpose::STANDARD.decode(body.trim()).ok().filter(|bytes| !bytes.is_empty())
}

/// Returns the SHA-256 fingerprint of a certificate, formatted as PVE prints it.
pub fn fingerprint(certificate: &[u8]) -> String {
    let hash = digest::digest(&digest::SHA256, certificate);
    hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}

/// Returns the paths of the certificate and key that a node's pveproxy serves: the custom pair if there is one,
/// otherwise the pair issued by the cluster CA.
pub fn served_files(host: &Host, node: &str) -> (String, String) {
    let file = |name: &str| format!("/etc/pve/nodes/{node}/{name}");
    if host.exists(&file("pveproxy-ssl.pem")) && host.exists(&file("pveproxy-ssl.key")) {
        return (file("pveproxy-ssl.pem"), file("pveproxy-ssl.key"));
    }
    (file("pve-ssl.pem"), file("pve-ssl.key"))
}

/// Returns the fingerprint that the API reports for a node. Errors use PVE's wording.
pub fn node_fingerprint(host: &Host, node: &str) -> Result<String, String> {
    let (certificate, _) = served_files(host, node);
    let pem = host.read_text(&certificate).map_err(|_| format!("'{certificate}' does not exist!\n"))?;
    pem_bytes(&pem)
        .map(|bytes| fingerprint(&bytes))
        .ok_or_else(|| format!("unable to read certificate '{certificate}'\n"))
}
