//! Determines whether the node's clock is synchronised. It queries chrony (`chronyc -c tracking`) and falls back to
//! systemd (`timedatectl show`), which covers timesyncd and any other service that informs the kernel.

use std::time::Duration;

use host::{Cmd, Node, RunError};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

/// Timeout for chronyc, which responds within milliseconds, or within seconds on a very busy host.
const CHRONYC_TIMEOUT: Duration = Duration::from_secs(5);

/// The synchronisation state of the clock.
#[derive(Clone, Debug, PartialEq)]
pub struct TimeSync {
    /// The origin of this information: `chrony`, or `systemd` if chrony does not respond.
    pub source: &'static str,
    /// Whether the clock is synchronised to a reference.
    pub is_synchronised: bool,
    /// Whether the reference is the node's own clock (chrony's `local stratum`).
    pub is_local_reference: bool,
    /// The offset from the reference in seconds, if chrony reports it.
    pub offset: Option<f64>,
}

/// Queries chrony, then systemd. Returns `None` if neither responds.
pub fn query(node: &Node, timeout: Duration) -> anyhow::Result<Option<TimeSync>> {
    // chronyc blocks if chrony is suspended or hangs. A timeout is returned as an error, so that this case is not
    // mistaken for a node without chrony.
    let chrony = match node.run(&Cmd::new("chronyc", ["-c", "tracking"], timeout.min(CHRONYC_TIMEOUT))) {
        Ok(output) if output.is_success() => parse_tracking(&output.stdout),
        Ok(_) | Err(RunError::NotFound { .. }) => None,
        Err(error) => return Err(error.into()),
    };
    if chrony.as_ref().is_some_and(|chrony| chrony.is_synchronised) {
        return Ok(chrony);
    }
    let systemd = match node.run(&Cmd::new("timedatectl", ["show"], timeout)) {
        Ok(output) if output.is_success() => parse_timedatectl(&output.stdout),
        Ok(_) | Err(RunError::NotFound { .. }) => None,
        Err(error) => return Err(error.into()),
    };
    // A running chrony takes precedence even if it is not synchronised, because it controls the clock.
    Ok(chrony.or(systemd))
}

/// A chrony time source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The host name or address of the source.
    pub name: String,
    /// Whether chrony currently synchronises to this source.
    pub is_selected: bool,
    /// Whether the source has responded recently.
    pub is_reachable: bool,
}

/// Lists chrony's sources. Returns `None` if chrony does not respond.
pub fn sources(node: &Node, timeout: Duration) -> anyhow::Result<Option<Vec<Source>>> {
    match node.run(&Cmd::new("chronyc", ["-c", "sources"], timeout.min(CHRONYC_TIMEOUT))) {
        Ok(output) if output.is_success() => Ok(Some(parse_sources(&output.stdout))),
        Ok(_) | Err(RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Parses the output of `chronyc -c sources`. The first fields are mode, state, name, stratum, poll and reach (an octal
/// register of recent responses).
pub fn parse_sources(text: &str) -> Vec<Source> {
    let lines = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
    lines
        .filter(|fields| fields.len() >= 6)
        .map(|fields| Source {
            name: fields[2].to_owned(),
            is_selected: fields[1] == "*",
            is_reachable: fields[5] != "0",
        })
        .collect()
}

/// Parses an HTTP date such as `Sun, 22 Nov 2026 15:07:12 GMT` (RFC 9110) into seconds since the Unix epoch.
pub fn parse_http_date(text: &str) -> Option<i64> {
    Some(OffsetDateTime::parse(text, &Rfc2822).ok()?.unix_timestamp())
}

/// Parses the output of `chronyc -c tracking`. Of its 14 fields, the fifth is the offset and the last is the leap
/// status.
pub fn parse_tracking(text: &str) -> Option<TimeSync> {
    let fields: Vec<&str> = text.trim().split(',').collect();
    let (reference, leap) = (*fields.first()?, *fields.get(13)?);
    Some(TimeSync {
        source: "chrony",
        is_synchronised: leap != "Not synchronised",
        // This is 127.127.1.1, the reference ID of the local clock.
        is_local_reference: reference == "7F7F0101",
        offset: fields.get(4)?.parse().ok(),
    })
}

/// Parses the output of `timedatectl show`.
pub fn parse_timedatectl(text: &str) -> Option<TimeSync> {
    let value = text.lines().find_map(|line| line.strip_prefix("NTPSynchronized="))?;
    Some(TimeSync {
        source: "systemd",
        is_synchronised: value.trim() == "yes",
        is_local_reference: false,
        offset: None,
    })
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    fn query_fake(fake: &Fake) -> Option<TimeSync> {
        query(&fake.node(), Duration::from_secs(1)).unwrap()
    }

    #[test]
    fn chrony_is_queried_first() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let sync = query_fake(&fake).unwrap();
        assert_eq!((sync.source, sync.is_synchronised, sync.offset), ("chrony", true, Some(0.000012)));
        assert_eq!(fake.calls(), ["chronyc -c tracking"]);
    }

    #[test]
    fn systemd_is_queried_when_chrony_is_not_running() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.answer("chronyc -c tracking", 1, "506 Cannot talk to daemon\n");
        assert_eq!(query_fake(&fake).unwrap().source, "systemd");
        fake.machine().synchronised = Some(false);
        assert!(!query_fake(&fake).unwrap().is_synchronised);
        fake.machine().synchronised = None;
        assert_eq!(query_fake(&fake), None);
    }

    #[test]
    fn unsynchronised_chrony_takes_precedence_over_systemd() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().synchronised = Some(false);
        fake.answer("timedatectl show", 0, "NTPSynchronized=yes\n");
        let sync = query_fake(&fake).unwrap();
        assert_eq!((sync.source, sync.is_synchronised), ("chrony", false));
    }

    #[test]
    fn sources_are_parsed_with_their_state() {
        // The output of chrony 4.6.
        let text = "^,*,10.88.0.1,3,6,377,21,0.000012,0.000012,0.0003\n^,?,ntp.example.org,0,6,0,4294967295,0.0,0.0,0.0\n";
        let source =
            |name: &str, is_selected, is_reachable| Source { name: name.into(), is_selected, is_reachable };
        assert_eq!(
            parse_sources(text),
            [source("10.88.0.1", true, true), source("ntp.example.org", false, false)]
        );
    }

    #[test]
    fn http_dates_are_parsed_into_seconds() {
        assert_eq!(parse_http_date("Thu, 01 Jan 1970 00:00:00 GMT"), Some(0));
        assert_eq!(parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT"), Some(784_111_777));
        assert_eq!(parse_http_date("Thu, 29 Feb 2024 12:00:00 GMT"), Some(1_709_208_000));
        assert_eq!(parse_http_date("Sunday, 06-Nov-94 08:49:37 GMT"), None);
    }

    #[test]
    fn local_reference_is_detected() {
        let local = parse_tracking("7F7F0101,,8,1.0,0.0,0.0,0.0,0.0,0.0,0.0,0.0,0.0,0.0,Normal\n").unwrap();
        assert!(local.is_synchronised && local.is_local_reference);
        // Captured from systemd 257 on a real node whose chrony was not synchronised.
        let golden = parse_timedatectl(&golden::stdout("01-standalone/timedatectl")).unwrap();
        assert!(!golden.is_synchronised);
    }
}
