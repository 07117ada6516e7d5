//! Whether a certificate is beyond doubt: signed by its authority, of this name and key, and good for long enough. Says
//! nothing of what is wrong with any other, and knows only the algorithms of `ring`: openssl knows more.

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::certificate::first_of_pem;
use super::dates::as_openssl;

/// When the certificate ends, written as openssl does (`Dec 20 03:25:36 2028 GMT`); `None` where there is any doubt.
/// `now` and `until` are seconds since 1970: the certificate and its authority must be good at both.
pub fn end_of_sound(
    pem: &str,
    key: &str,
    authority: &str,
    name: &str,
    now: u64,
    until: u64,
) -> Option<String> {
    let (der, authority) = (first_of_pem(pem).ok()?, first_of_pem(authority).ok()?);
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let (_, authority) = X509Certificate::from_der(&authority).ok()?;
    let (now, until) = (i64::try_from(now).ok()?, i64::try_from(until).ok()?);
    let is_good = |one: &X509Certificate<'_>| {
        one.validity().not_before.timestamp() <= now && until < one.validity().not_after.timestamp()
    };
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
    let key = any_supported_type(&key).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let is_sound = is_good(&certificate)
        && is_good(&authority)
        && authority.is_ca()
        && certificate.issuer().as_raw() == authority.subject().as_raw()
        && certificate.verify_signature(Some(authority.public_key())).is_ok()
        && certificate.public_key().raw == key.public_key()?.as_ref()
        && names
            .value
            .general_names
            .iter()
            .any(|one| matches!(one, GeneralName::DNSName(dns) if *dns == name));
    let end = u64::try_from(certificate.validity().not_after.timestamp()).ok()?;
    if is_sound { as_openssl(end) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made as PVE makes them (PVE/Cluster/Setup.pm, `gen_pve_ssl_cert`), and what openssl says of them.
    macro_rules! file {
        ($name:literal) => {
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/certificates/", $name))
        };
    }
    const NODE: &str = file!("node.pem");
    const KEY: &str = file!("node.key");
    const AUTHORITY: &str = file!("authority.pem");
    /// In the year after they were made.
    const NOW: u64 = 1_800_000_000;

    #[test]
    fn a_certificate_as_pve_makes_it_is_sound_and_its_end_reads_as_openssl_says() {
        let end = end_of_sound(NODE, KEY, AUTHORITY, "pve1", NOW, NOW + 30 * 86400);
        assert_eq!(end.as_deref(), Some(file!("node.end").trim()));
    }

    #[test]
    fn any_doubt_is_reported() {
        let (other, later) = (file!("other.key"), 4_000_000_000);
        let not_sound = [
            ("of another name", end_of_sound(NODE, KEY, AUTHORITY, "pve2", NOW, NOW)),
            ("of another key", end_of_sound(NODE, other, AUTHORITY, "pve1", NOW, NOW)),
            ("of another authority", end_of_sound(NODE, KEY, file!("other-authority.pem"), "pve1", NOW, NOW)),
            ("an authority that is none", end_of_sound(NODE, KEY, NODE, "pve1", NOW, NOW)),
            ("ends too soon", end_of_sound(NODE, KEY, AUTHORITY, "pve1", NOW, later)),
            ("not good yet", end_of_sound(NODE, KEY, AUTHORITY, "pve1", 1_000_000_000, NOW)),
            ("no certificate", end_of_sound("", KEY, AUTHORITY, "pve1", NOW, NOW)),
            ("no key", end_of_sound(NODE, "", AUTHORITY, "pve1", NOW, NOW)),
            ("no authority", end_of_sound(NODE, KEY, "garbage", "pve1", NOW, NOW)),
        ];
        for (what, end) in not_sound {
            assert_eq!(end, None, "{what}");
        }
    }
}
