//! Reads fingerprints, expiry dates and keys from certificates. SHA-256 fingerprints are formatted as in Proxmox VE and
//! `openssl x509 -fingerprint`.

use std::net::IpAddr;

use sha2::{Digest, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::base64;
use crate::dates::format_utc;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// Returns the fingerprint of the first certificate in a PEM file. In a chain, this is the server's own certificate.
pub fn fingerprint_of_pem(pem: &str) -> anyhow::Result<String> {
    Ok(fingerprint_of_der(&first_der_in_pem(pem)?))
}

/// Returns the first certificate in a PEM file, in DER encoding.
pub fn first_der_in_pem(pem: &str) -> anyhow::Result<Vec<u8>> {
    let body = pem.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END)).map(|(body, _)| body);
    let der = body.and_then(base64::decode).filter(|der| !der.is_empty());
    der.ok_or_else(|| anyhow::anyhow!("no PEM certificate found"))
}

/// Returns the fingerprint of a DER certificate in the form `AA:BB:…`.
pub fn fingerprint_of_der(der: &[u8]) -> String {
    Sha256::digest(der).iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}

/// Returns the expiry date of a DER certificate in the form `2028-11-22T15:00:00Z`, or `None` if the input is not a
/// certificate.
pub fn expiry_of_der(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok().map(format_utc)
}

/// Returns whether a certificate lacks the key usage extension. Strict clients reject a CA without it.
pub fn lacks_key_usage(pem: &str) -> anyhow::Result<bool> {
    let der = first_der_in_pem(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der)?;
    Ok(certificate.key_usage()?.is_none())
}

/// Returns whether a certificate's alternative names include an address, or `None` if the certificate cannot be read.
pub fn has_address(pem: &str, address: IpAddr) -> Option<bool> {
    let octets = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let der = first_der_in_pem(pem).ok()?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let Some(names) = certificate.subject_alternative_name().ok()? else { return Some(false) };
    let is_listed = names
        .value
        .general_names
        .iter()
        .any(|name| matches!(name, GeneralName::IPAddress(bytes) if *bytes == octets.as_slice()));
    Some(is_listed)
}

/// Returns whether two PEM certificates have the same public key, as is the case before and after a renewal.
pub fn have_same_key(first: &str, second: &str) -> anyhow::Result<bool> {
    Ok(key_digest(&first_der_in_pem(first)?) == key_digest(&first_der_in_pem(second)?))
}

/// Returns the SHA-256 digest of a DER certificate's public key. A certificate that cannot be parsed is digested as a
/// whole, so that it equals only itself.
pub fn key_digest(der: &[u8]) -> String {
    X509Certificate::from_der(der).map_or_else(|_| digest(der), |(_, parsed)| digest(parsed.public_key().raw))
}

/// Returns the SHA-256 digest of arbitrary bytes in hexadecimal.
pub fn digest(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_of_a_chain_matches_openssl_for_the_first_certificate() {
        let pem =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.pem"));
        let expected =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.sha256"))
                .trim();
        assert_eq!(fingerprint_of_pem(pem).unwrap(), expected);
    }

    #[test]
    fn expiry_date_matches_openssl() {
        let expiry = |der: &[u8]| expiry_of_der(der).unwrap();
        assert_eq!(
            expiry(include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/cert.der"))),
            "2126-10-29T17:33:54Z"
        );
        assert_eq!(
            expiry(include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/ec-cert.der"))),
            "2020-01-02T00:00:00Z"
        );
        let pem =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.pem"));
        assert_eq!(expiry(&first_der_in_pem(pem).unwrap()), "2036-11-19T17:33:20Z");
    }

    #[test]
    fn truncated_certificate_has_no_expiry_date() {
        let der = include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/cert.der"));
        assert!((0..der.len()).all(|length| expiry_of_der(&der[..length]).is_none()));
        assert_eq!(expiry_of_der(&[0x30, 0xff, 1, 2, 3]), None);
    }

    #[test]
    fn private_key_or_empty_file_is_an_error() {
        for text in ["", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", BEGIN] {
            assert_eq!(fingerprint_of_pem(text).unwrap_err().to_string(), "no PEM certificate found");
        }
    }

    #[test]
    fn digest_matches_sha256sum() {
        assert_eq!(digest(b"abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }
}
