//! SHA-256 fingerprints of PEM certificates, written as PVE and `openssl x509 -fingerprint` write them, and when they end.

use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::base64;
use crate::dates::utc;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The fingerprint of the first certificate of a PEM text, which in a chain is the one that is served.
pub fn fingerprint_of_pem(pem: &str) -> anyhow::Result<String> {
    Ok(fingerprint_of_der(&first_of_pem(pem)?))
}

/// The first certificate of a PEM text.
pub fn first_of_pem(pem: &str) -> anyhow::Result<Vec<u8>> {
    let body = pem.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END)).map(|(body, _)| body);
    let der = body.and_then(base64::decode).filter(|der| !der.is_empty());
    der.ok_or_else(|| anyhow::anyhow!("no PEM certificate in it"))
}

/// The fingerprint of a certificate: `AA:BB:…`.
pub fn fingerprint_of_der(der: &[u8]) -> String {
    Sha256::digest(der).iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}

/// When a certificate ends, as `2028-11-22T15:00:00Z`; `None` for what is no certificate.
pub fn end_of_der(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok().map(utc)
}

/// Whether a certificate does not say what its key is for. Strict clients refuse such an authority.
pub fn lacks_key_usage(pem: &str) -> anyhow::Result<bool> {
    let der = first_of_pem(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der)?;
    Ok(certificate.key_usage()?.is_none())
}

/// Whether two PEM certificates are for the same public key, as those before and after a renewal are.
pub fn have_same_key(one: &str, other: &str) -> anyhow::Result<bool> {
    let key = |der: &[u8]| Some(X509Certificate::from_der(der).ok()?.1.public_key().raw.to_vec());
    let (one, other) = (first_of_pem(one)?, first_of_pem(other)?);
    Ok(one == other || key(&one).is_some_and(|found| key(&other) == Some(found)))
}

/// SHA-256 of any bytes, in hexadecimal.
pub fn digest(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_certificate_of_a_chain_counts_and_reads_as_openssl_says() {
        let pem =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.pem"));
        let expected =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.sha256"))
                .trim();
        assert_eq!(fingerprint_of_pem(pem).unwrap(), expected);
    }

    #[test]
    fn the_end_reads_as_openssl_says() {
        let end = |der: &[u8]| end_of_der(der).unwrap();
        assert_eq!(
            end(include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/cert.der"))),
            "2126-10-29T17:33:54Z"
        );
        assert_eq!(
            end(include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/ec-cert.der"))),
            "2020-01-02T00:00:00Z"
        );
        let pem =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/chain.pem"));
        assert_eq!(end(&first_of_pem(pem).unwrap()), "2036-11-19T17:33:20Z");
    }

    #[test]
    fn what_is_cut_anywhere_has_no_end() {
        let whole = include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/cert.der"));
        assert!((0..whole.len()).all(|length| end_of_der(&whole[..length]).is_none()));
        assert_eq!(end_of_der(&[0x30, 0xff, 1, 2, 3]), None);
    }

    #[test]
    fn a_key_or_an_empty_file_is_an_error() {
        for text in ["", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", BEGIN] {
            assert_eq!(fingerprint_of_pem(text).unwrap_err().to_string(), "no PEM certificate in it");
        }
    }

    #[test]
    fn a_digest_is_that_of_sha256sum() {
        assert_eq!(digest(b"abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }
}
