//! Computes round-trip time and packet loss statistics.

use std::time::Duration;

use super::RoundTrip;

/// Computes the statistics from round-trip times given in sending order. Returns `None` if there are none.
pub(super) fn round_trip(times: &[Duration]) -> Option<RoundTrip> {
    let total_difference = times.windows(2).map(|pair| pair[0].abs_diff(pair[1])).sum::<Duration>();
    let mut sorted = times.to_vec();
    sorted.sort();
    // Nearest-rank method: with 20 samples, p99 is the slowest one, so a single slow reply is visible.
    let percentile = |percent: usize| sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1).copied();
    Some(RoundTrip {
        fastest: millis(percentile(0)?),
        median: millis(percentile(50)?),
        p99: millis(percentile(99)?),
        jitter: millis(total_difference / u32::try_from(times.len().max(2) - 1).unwrap_or(u32::MAX)),
    })
}

/// Converts to milliseconds, truncated to whole microseconds.
fn millis(time: Duration) -> f64 {
    f64::from(u32::try_from(time.as_micros()).unwrap_or(u32::MAX)) / 1000.0
}

/// Returns the packet loss in percent, rounded to one decimal place.
pub(super) fn loss(sent: u32, received: u32) -> f64 {
    match sent {
        0 => 0.0,
        _ => (f64::from(sent.saturating_sub(received)) * 1000.0 / f64::from(sent)).round() / 10.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_millis(millis: &[u64]) -> Option<RoundTrip> {
        round_trip(&millis.iter().map(|millis| Duration::from_millis(*millis)).collect::<Vec<_>>())
    }

    #[test]
    fn round_trip_statistics_are_computed_from_samples() {
        assert_eq!(from_millis(&[]), None);
        assert_eq!(from_millis(&[3]), Some(RoundTrip { fastest: 3.0, median: 3.0, p99: 3.0, jitter: 0.0 }));
        assert_eq!(
            from_millis(&[4, 1, 9, 2]),
            Some(RoundTrip { fastest: 1.0, median: 2.0, p99: 9.0, jitter: 6.0 })
        );
        let samples: Vec<u64> = (1..=200).collect();
        assert_eq!(
            from_millis(&samples),
            Some(RoundTrip { fastest: 1.0, median: 100.0, p99: 198.0, jitter: 1.0 })
        );
    }

    #[test]
    fn loss_is_a_percentage_of_the_packets_sent() {
        assert_eq!(
            (loss(0, 0), loss(20, 20), loss(20, 19), loss(3, 2), loss(4, 5)),
            (0.0, 0.0, 5.0, 33.3, 0.0)
        );
    }
}
