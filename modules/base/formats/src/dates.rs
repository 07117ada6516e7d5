//! Moments as the audit trail, tokens and certificates write them.

use time::OffsetDateTime;
use time::format_description::parse_borrowed;
use time::format_description::well_known::Rfc3339;

/// `2026-11-22T15:08:12Z`, of seconds since 1970.
pub fn utc(seconds: u64) -> String {
    // 9999-12-31T23:59:59Z: a token that somebody made up may name any number.
    let seconds = seconds.min(253_402_300_799);
    let time =
        i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    time.and_then(|time| time.format(&Rfc3339).ok()).expect("four digits hold the year")
}

/// Seconds since 1970 of `2026-11-22T15:08:12Z`.
pub fn seconds(text: &str) -> Option<u64> {
    u64::try_from(OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp()).ok()
}

/// `Dec 20 03:25:36 2028 GMT`, as openssl writes the end of a certificate.
pub fn as_openssl(seconds: u64) -> Option<String> {
    let form = "[month repr:short] [day padding:space] [hour]:[minute]:[second] [year] GMT";
    let form = parse_borrowed::<2>(form).expect("the form is one of the crate's");
    OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).ok()?).ok()?.format(&form).ok()
}
