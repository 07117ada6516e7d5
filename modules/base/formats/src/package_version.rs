//! Parses and compares the versions of Debian packages, which have the form `[EPOCH:]UPSTREAM[-REVISION]`
//! (deb-version(7)).

use std::cmp::Ordering;

/// Compares two versions as dpkg does. An empty version is older than any other.
pub fn compare(first: &str, second: &str) -> Ordering {
    let order = (!first.is_empty()).cmp(&!second.is_empty());
    parts(first)
        .into_iter()
        .zip(parts(second))
        .fold(order, |order, (first, second)| order.then_with(|| compare_part(first, second)))
}

/// Returns whether `version` is the same as `minimum`, or newer.
pub fn is_at_least(version: &str, minimum: &str) -> bool {
    compare(version, minimum).is_ge()
}

/// Returns the version without its epoch, its revision and any suffix of the packager, such as `+ds`.
pub fn release(version: &str) -> &str {
    let [_, upstream, _] = parts(version);
    upstream.split('+').next().unwrap_or_default()
}

/// Returns the first number after the epoch.
pub fn major(version: &str) -> Option<u32> {
    number(version, 0)
}

/// Returns the second number after the epoch.
pub fn minor(version: &str) -> Option<u32> {
    number(version, 1)
}

fn number(version: &str, index: usize) -> Option<u32> {
    release(version).split(['.', '-', '~']).nth(index)?.parse().ok()
}

/// Returns the epoch, the upstream version and the revision.
fn parts(version: &str) -> [&str; 3] {
    let (epoch, rest) = version.split_once(':').unwrap_or(("", version));
    let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, ""));
    [epoch, upstream, revision]
}

/// Compares alternating runs of text and digits.
fn compare_part(mut first: &str, mut second: &str) -> Ordering {
    let mut order = Ordering::Equal;
    while order.is_eq() && !(first.is_empty() && second.is_empty()) {
        order = take_run(&mut first).cmp(&take_run(&mut second));
    }
    order
}

/// Removes the leading text and the number after it, and returns a key by which they sort.
fn take_run<'t>(part: &mut &'t str) -> (Vec<i32>, usize, &'t str) {
    let is_digit = |character: char| character.is_ascii_digit();
    let (text, rest) = part.split_at(part.find(is_digit).unwrap_or(part.len()));
    *part = rest.trim_start_matches(is_digit);
    let number = rest[..rest.len() - part.len()].trim_start_matches('0');
    // A tilde sorts before the end of the text, and letters before all other characters.
    let weight = |byte: u8| match byte {
        b'~' => -1,
        _ if byte.is_ascii_alphabetic() => i32::from(byte),
        _ => i32::from(byte) + 256,
    };
    (text.bytes().map(weight).chain([0]).collect(), number.len(), number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_follow_the_epoch() {
        assert_eq!(["9.1.10", "1:8.2-1", "10~rc1", "x"].map(major), [Some(9), Some(8), Some(10), None]);
        assert_eq!(["9.1.10", "7.4-3", "9"].map(minor), [Some(1), Some(4), None]);
        assert_eq!(["19.2.3-pve1", "2:18.2.7+ds-1"].map(release), ["19.2.3", "18.2.7"]);
    }
}
