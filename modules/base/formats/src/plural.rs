//! Numbers with their nouns, for messages.

use std::fmt::Display;

/// Returns a number and a noun with a regular plural, such as `1 node` or `3 nodes`.
pub fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 11].map(|number| count(number, "node")), ["0 nodes", "1 node", "11 nodes"]);
    }
}
