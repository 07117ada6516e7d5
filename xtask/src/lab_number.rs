//! Selects the lab that a command works on. Each lab on a host has its own networks, nodes, images and files.

use std::sync::OnceLock;

/// The environment variable that selects one of several labs on the same host.
pub const VARIABLE: &str = "SDDC_PVE_LAB";

/// Returns the number of the selected lab, which defaults to 0.
pub fn number() -> u8 {
    static LAB: OnceLock<u8> = OnceLock::new();
    *LAB.get_or_init(|| match std::env::var(VARIABLE) {
        Ok(value) if value.is_empty() => 0,
        Ok(value) => match value.parse() {
            Ok(number @ 0..=9) => number,
            _ => panic!("{VARIABLE} is {value:?}, but labs are numbered 0 to 9"),
        },
        Err(_) => 0,
    })
}

/// Returns the lab number as a name suffix, which is empty for lab 0.
pub fn suffix() -> String {
    match number() {
        0 => String::new(),
        other => other.to_string(),
    }
}

/// Returns the number of a second lab to use alongside this one.
pub fn second_lab() -> String {
    ((number() + 9) % 10).to_string()
}
