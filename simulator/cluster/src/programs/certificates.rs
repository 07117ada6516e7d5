//! Real X.509 certificates, and the `openssl` commands that examine them. Their keys are Ed25519, because those
//! signatures are deterministic.

use std::net::IpAddr;
use std::time::UNIX_EPOCH;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::Host;
use host::https::Fingerprint;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PublicKeyData};
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::{Ran, fail, option, output, print};
use crate::process::Process;
use crate::random::Random;

/// The PKCS #8 encoding of an Ed25519 key, up to its seed (RFC 8410).
const KEY_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

fn to_pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

fn from_pem(pem: &str) -> Option<Vec<u8>> {
    STANDARD.decode(pem.lines().nth(1)?).ok()
}

fn key_pair(pem: &str) -> Option<KeyPair> {
    KeyPair::try_from(from_pem(pem)?).ok()
}

pub fn new_key(random: &mut Random) -> String {
    to_pem("PRIVATE KEY", &[KEY_PREFIX, &random.bytes(32)].concat())
}

fn parameters(common_name: &str, names: Vec<String>, serial: u64) -> Option<CertificateParams> {
    let mut parameters = CertificateParams::new(names).ok()?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    (parameters.not_before, parameters.not_after) =
        (rcgen::date_time_ymd(2026, 1, 1), rcgen::date_time_ymd(2036, 1, 1));
    parameters.serial_number = Some(serial.into());
    Some(parameters)
}

fn authority_parameters() -> Option<CertificateParams> {
    let mut parameters = parameters("Proxmox Virtual Environment", Vec::new(), 1)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Some(parameters)
}

pub fn new_authority(key: &str) -> Option<String> {
    Some(to_pem("CERTIFICATE", authority_parameters()?.self_signed(&key_pair(key)?).ok()?.der()))
}

pub fn issue(name: &str, address: IpAddr, key: &str, authority_key: &str, serial: u64) -> Option<String> {
    let issuer = Issuer::new(authority_parameters()?, key_pair(authority_key)?);
    let parameters = parameters(name, vec![name.to_owned(), address.to_string()], serial)?;
    Some(to_pem("CERTIFICATE", parameters.signed_by(&key_pair(key)?, &issuer).ok()?.der()))
}

pub fn fingerprint(pem: &str) -> Option<Fingerprint> {
    Some(Fingerprint(Sha256::digest(from_pem(pem)?).into()))
}

fn with_certificate<T>(pem: &str, read: impl FnOnce(&X509Certificate<'_>) -> T) -> Option<T> {
    Some(read(&X509Certificate::from_der(&from_pem(pem)?).ok()?.1))
}

pub fn matches_key(pem: &str, key: &str) -> bool {
    let public_key = key_pair(key).map(|key| key.subject_public_key_info());
    public_key.is_some()
        && with_certificate(pem, |certificate| certificate.public_key().raw.to_vec()) == public_key
}

pub fn is_signed_by(pem: &str, authority: &str) -> bool {
    let verify = |authority: &X509Certificate<'_>| {
        with_certificate(pem, |certificate| {
            certificate.verify_signature(Some(authority.public_key())).is_ok()
        })
    };
    with_certificate(authority, verify) == Some(Some(true))
}

pub fn openssl(process: &Process, args: &[&str], input: &str) -> Ran {
    match args {
        ["pkey", "-pubout"] => match key_pair(input) {
            Some(key) => print(&to_pem("PUBLIC KEY", &key.subject_public_key_info())),
            None => fail(1, "Could not find private key of key from <stdin>\n"),
        },
        ["verify", "-CAfile", path] if is_signed_by(input, &process.text(path).unwrap_or_default()) => {
            print("stdin: OK\n")
        }
        ["verify", "-CAfile", _] => fail(2, "error 7 at 0 depth lookup: certificate signature failure\n"),
        ["x509", "-noout", options @ ..] => {
            let now = process.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64;
            let described = with_certificate(input, |certificate| describe(certificate, options, now));
            described.map_or_else(
                || fail(1, "Could not find certificate from <stdin>\n"),
                |result| Ok(Some(result)),
            )
        }
        _ => Ok(None),
    }
}

/// Returns the names and addresses that a certificate is valid for.
pub fn names(pem: &str) -> Vec<String> {
    with_certificate(pem, alternative_names).unwrap_or_default()
}

fn alternative_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    extension
        .iter()
        .flat_map(|names| &names.value.general_names)
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            GeneralName::IPAddress(bytes) => {
                Some(IpAddr::from(<[u8; 4]>::try_from(*bytes).ok()?).to_string())
            }
            _ => None,
        })
        .collect::<Vec<_>>()
}

fn describe(certificate: &X509Certificate<'_>, options: &[&str], now: i64) -> host::Output {
    let names = alternative_names(certificate);
    let mut text = "notAfter=Jan  1 00:00:00 2036 GMT\n".to_owned();
    for name in ["-checkhost", "-checkip"].iter().filter_map(|flag| option(options, flag)) {
        let verb = if names.iter().any(|known| known == name) { "does" } else { "does NOT" };
        text += &format!("{name} {verb} match certificate\n");
    }
    text += &to_pem("PUBLIC KEY", certificate.public_key().raw);
    let seconds: i64 = option(options, "-checkend").and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
    output(i32::from(certificate.validity().not_after.timestamp() < now + seconds), &text, "")
}
