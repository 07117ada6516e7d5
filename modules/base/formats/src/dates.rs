//! Formats and parses the timestamps used in the audit log, tokens and certificates.

use time::OffsetDateTime;
use time::format_description::parse_borrowed;
use time::format_description::well_known::Rfc3339;

/// Formats a Unix time in the form `2026-11-22T15:08:12Z`.
pub fn format_utc(seconds: u64) -> String {
    // Clamp to 9999-12-31T23:59:59Z, because a forged token can contain any number.
    let seconds = seconds.min(253_402_300_799);
    let time =
        i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    time.and_then(|time| time.format(&Rfc3339).ok()).expect("the year has at most four digits")
}

/// Parses a timestamp such as `2026-11-22T15:08:12Z` into a Unix time.
pub fn parse_utc(text: &str) -> Option<u64> {
    u64::try_from(OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp()).ok()
}

/// Formats a Unix time the way OpenSSL prints a certificate's expiry date: `Dec 20 03:25:36 2028 GMT`.
pub fn format_openssl(seconds: u64) -> Option<String> {
    let description = "[month repr:short] [day padding:space] [hour]:[minute]:[second] [year] GMT";
    let description = parse_borrowed::<2>(description).expect("the format description is valid");
    OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).ok()?).ok()?.format(&description).ok()
}

/// Formats a duration in whole minutes, hours or days, rounded up.
pub fn format_duration(seconds: u64) -> String {
    match seconds {
        0..=60 => "1 minute".to_owned(),
        61..=7_200 => format!("{} minutes", seconds.div_ceil(60)),
        7_201..=172_800 => format!("{} hours", seconds.div_ceil(3600)),
        _ => format!("{} days", seconds.div_ceil(86_400)),
    }
}
