//! Verifies that a certificate is signed by its CA, matches the given name and key, and does not expire too soon.
//!
//! A failure carries no reason and does not prove that the certificate is invalid, because `ring` supports fewer
//! algorithms than OpenSSL.

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::certificate::first_der_in_pem;
use super::dates::format_openssl;

/// Returns the certificate's expiry date in OpenSSL's format (`Dec 20 03:25:36 2028 GMT`), or `None` if there is any
/// doubt about its validity. Both the certificate and its CA must be valid at the Unix times `now` and `until`.
pub fn expiry_if_valid(pem: &str, key: &str, ca: &str, name: &str, now: u64, until: u64) -> Option<String> {
    let (der, ca) = (first_der_in_pem(pem).ok()?, first_der_in_pem(ca).ok()?);
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let (_, ca) = X509Certificate::from_der(&ca).ok()?;
    let (now, until) = (i64::try_from(now).ok()?, i64::try_from(until).ok()?);
    let is_within_validity = |candidate: &X509Certificate<'_>| {
        candidate.validity().not_before.timestamp() <= now
            && until < candidate.validity().not_after.timestamp()
    };
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
    let key = any_supported_type(&key).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let is_valid = is_within_validity(&certificate)
        && is_within_validity(&ca)
        && ca.is_ca()
        && certificate.issuer().as_raw() == ca.subject().as_raw()
        && certificate.verify_signature(Some(ca.public_key())).is_ok()
        && certificate.public_key().raw == key.public_key()?.as_ref()
        && names
            .value
            .general_names
            .iter()
            .any(|alt_name| matches!(alt_name, GeneralName::DNSName(dns) if *dns == name));
    let expiry = u64::try_from(certificate.validity().not_after.timestamp()).ok()?;
    if is_valid { format_openssl(expiry) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Includes a sample file: a certificate generated as in Proxmox VE (PVE/Cluster/Setup.pm, `gen_pve_ssl_cert`), or
    /// OpenSSL's output for it.
    macro_rules! file {
        ($name:literal) => {
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/", $name))
        };
    }
    const NODE: &str = file!("node.pem");
    const KEY: &str = file!("node.key");
    const CA: &str = file!("authority.pem");
    /// A time in the year after the sample certificates were generated.
    const NOW: u64 = 1_800_000_000;

    #[test]
    fn proxmox_ve_certificate_is_valid_and_its_expiry_matches_openssl() {
        let expiry = expiry_if_valid(NODE, KEY, CA, "pve1", NOW, NOW + 30 * 86400);
        assert_eq!(expiry.as_deref(), Some(file!("node.end").trim()));
    }

    #[test]
    fn certificate_that_fails_any_check_is_not_reported_as_valid() {
        let (other_key, far_future) = (file!("other.key"), 4_000_000_000);
        let invalid = [
            ("wrong name", expiry_if_valid(NODE, KEY, CA, "pve2", NOW, NOW)),
            ("wrong key", expiry_if_valid(NODE, other_key, CA, "pve1", NOW, NOW)),
            ("wrong CA", expiry_if_valid(NODE, KEY, file!("other-authority.pem"), "pve1", NOW, NOW)),
            ("issuer is not a CA", expiry_if_valid(NODE, KEY, NODE, "pve1", NOW, NOW)),
            ("expires too soon", expiry_if_valid(NODE, KEY, CA, "pve1", NOW, far_future)),
            ("not yet valid", expiry_if_valid(NODE, KEY, CA, "pve1", 1_000_000_000, NOW)),
            ("no certificate", expiry_if_valid("", KEY, CA, "pve1", NOW, NOW)),
            ("no key", expiry_if_valid(NODE, "", CA, "pve1", NOW, NOW)),
            ("no CA", expiry_if_valid(NODE, KEY, "garbage", "pve1", NOW, NOW)),
        ];
        for (case, expiry) in invalid {
            assert_eq!(expiry, None, "{case}");
        }
    }
}
