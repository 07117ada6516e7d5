//! Parameter schemas and their validation, with the same error messages as PVE's JSON schema check.

use std::collections::BTreeMap;

use super::{ApiError, Params};
use crate::corosync_conf::Link;

/// The type and constraints of a parameter.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Text,
    /// Text that is validated by a function, which returns the error message for an invalid value.
    Format(fn(&str) -> Option<String>),
    Password,
    /// Text with the given maximum number of characters.
    MaxLength(usize),
    Boolean,
    /// An integer with the given minimum and no maximum.
    Integer(i64),
    /// An integer with the given minimum and maximum.
    Range(i64, i64),
    /// An integer or decimal number with the given minimum.
    Number(i32),
    OneOf(&'static [&'static str]),
    /// An address with a prefix length (CIDR notation).
    Network,
    NodeName,
    /// A node name of at most 15 characters.
    ClusterName,
    Fingerprint,
    /// `link0` … `link7`.
    Links,
    /// A value taken from the path or from the positional arguments of the command line, and otherwise treated as text.
    Address,
}

/// The definition of one parameter.
#[derive(Clone, Copy, Debug)]
pub struct Param {
    pub name: &'static str,
    pub kind: Kind,
    pub is_required: bool,
}

pub const fn required(name: &'static str, kind: Kind) -> Param {
    Param { name, kind, is_required: true }
}

pub const fn optional(name: &'static str, kind: Kind) -> Param {
    Param { name, kind, is_required: false }
}

const UNKNOWN_PROPERTY_ERROR: &str =
    "property is not defined in schema and the schema does not allow additional properties";
const MISSING_PROPERTY_ERROR: &str = "property is missing and it is not optional";

pub fn link_number(name: &str) -> Option<u8> {
    name.strip_prefix("link")?.parse().ok().filter(|number| *number < 8)
}

pub fn is_node_name(text: &str) -> bool {
    let is_alphanumeric = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    is_alphanumeric(text.chars().next())
        && is_alphanumeric(text.chars().last())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

pub fn is_network(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let max = match address.parse::<std::net::IpAddr>() {
        Ok(std::net::IpAddr::V4(_)) => 32,
        Ok(std::net::IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    length.parse::<u8>().is_ok_and(|length| (8..=max).contains(&length))
}

fn is_fingerprint(text: &str) -> bool {
    let parts: Vec<&str> = text.split(':').collect();
    parts.len() == 32
        && parts.iter().all(|part| part.len() == 2 && part.bytes().all(|b| b.is_ascii_hexdigit()))
}

pub fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "on" | "yes" | "true" => Some(true),
        "0" | "off" | "no" | "false" => Some(false),
        _ => None,
    }
}

/// Returns whether a boolean parameter is present and true.
pub fn is_set(params: &Params, name: &str) -> bool {
    params.get(name).and_then(|text| parse_boolean(text)) == Some(true)
}

/// Returns whether `text` is a valid ID for a group, role or pool.
pub fn is_id(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
}

/// Validates all parameters. The error lists every invalid one.
pub fn verify(schema: &[Param], params: &Params) -> Result<(), ApiError> {
    let mut errors = BTreeMap::new();
    for param in schema {
        if param.is_required && !params.contains_key(param.name) {
            errors.insert(param.name.to_owned(), MISSING_PROPERTY_ERROR.to_owned());
        }
    }
    for (name, value) in params {
        let definition = schema.iter().find(|param| match param.kind {
            Kind::Links => link_number(name).is_some(),
            _ => param.name == name,
        });
        let problem = match definition {
            None => Some(UNKNOWN_PROPERTY_ERROR.to_owned()),
            Some(param) => value_error(name, param.kind, value),
        };
        if let Some(problem) = problem {
            errors.insert(name.clone(), problem);
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(ApiError::parameters(errors)) }
}

fn value_error(name: &str, kind: Kind, value: &str) -> Option<String> {
    match kind {
        Kind::Text | Kind::Address => None,
        Kind::Format(validate) => validate(value).map(|reason| format!("invalid format - {reason}\n")),
        Kind::Password => (value.len() < 8).then(|| "value must be at least 8 characters long".to_owned()),
        Kind::MaxLength(max) if value.chars().count() > max => {
            Some(format!("value may only be {max} characters long"))
        }
        Kind::MaxLength(_) => None,
        Kind::Boolean => {
            parse_boolean(value).is_none().then(|| format!("type check ('boolean') failed - got '{value}'"))
        }
        Kind::Integer(min) => match value.parse::<i64>() {
            Err(_) => Some(format!("type check ('integer') failed - got '{value}'")),
            Ok(number) if number < min => Some(format!("value must have a minimum value of {min}")),
            Ok(_) => None,
        },
        Kind::Range(min, max) => match value.parse::<i64>() {
            Ok(number) if number > max => Some(format!("value must have a maximum value of {max}")),
            _ => value_error(name, Kind::Integer(min), value),
        },
        Kind::Number(min) => match value.parse::<f64>() {
            Err(_) => Some(format!("type check ('number') failed - got '{value}'")),
            Ok(number) if number < f64::from(min) => {
                Some(format!("value must have a minimum value of {min}"))
            }
            Ok(_) => None,
        },
        Kind::OneOf(choices) if !choices.contains(&value) => {
            Some(format!("value '{value}' does not have a value in the enumeration '{}'", choices.join(", ")))
        }
        Kind::OneOf(_) => None,
        Kind::Network if !is_network(value) => {
            Some("invalid format - value does not look like a valid CIDR network\n".to_owned())
        }
        Kind::Network => None,
        Kind::NodeName | Kind::ClusterName if !is_node_name(value) => {
            Some("invalid format - value does not look like a valid node name\n".to_owned())
        }
        Kind::ClusterName if value.len() > 15 => Some("value may only be 15 characters long".to_owned()),
        Kind::NodeName | Kind::ClusterName => None,
        Kind::Fingerprint => {
            (!is_fingerprint(value)).then(|| "value does not match the regex pattern".to_owned())
        }
        Kind::Links => parse_link(value).err().map(|problems| {
            let list: String =
                problems.iter().map(|(key, problem)| format!("{name}.{key}: {problem}\n")).collect();
            format!("invalid format - format error\n{list}")
        }),
    }
}

/// Parses `[address=]<IP>[,priority=<0-255>]`.
pub fn parse_link(text: &str) -> Result<Link, BTreeMap<String, String>> {
    let mut link = Link { address: String::new(), priority: None };
    let mut problems = BTreeMap::new();
    for part in text.split(',') {
        match part.split_once('=') {
            None => link.address = part.to_owned(),
            Some(("address", address)) => link.address = address.to_owned(),
            Some(("priority", priority)) => match priority.parse::<i64>() {
                Err(_) => {
                    problems.insert(
                        "priority".to_owned(),
                        format!("type check ('integer') failed - got '{priority}'"),
                    );
                }
                Ok(number) if number < 0 => {
                    problems.insert("priority".to_owned(), "value must have a minimum value of 0".to_owned());
                }
                Ok(number) => match u8::try_from(number) {
                    Ok(number) => link.priority = Some(number),
                    Err(_) => {
                        problems.insert(
                            "priority".to_owned(),
                            "value must have a maximum value of 255".to_owned(),
                        );
                    }
                },
            },
            Some((key, _)) => {
                problems.insert(key.to_owned(), UNKNOWN_PROPERTY_ERROR.to_owned());
            }
        }
    }
    if link.address.is_empty() && problems.is_empty() {
        problems.insert("address".to_owned(), MISSING_PROPERTY_ERROR.to_owned());
    }
    if problems.is_empty() { Ok(link) } else { Err(problems) }
}

/// Extracts the links from parameters that have been validated.
pub fn links(params: &Params) -> BTreeMap<u8, Link> {
    params.iter().filter_map(|(name, value)| Some((link_number(name)?, parse_link(value).ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_names_consist_of_letters_digits_and_inner_hyphens() {
        for valid in ["a", "pve1", "a-b", "9x"] {
            assert!(is_node_name(valid), "{valid}");
        }
        for invalid in ["", "-a", "a-", "a.b", "a_b", "a b", "ä"] {
            assert!(!is_node_name(invalid), "{invalid}");
        }
    }

    #[test]
    fn parsing_a_link_reports_every_problem() {
        assert_eq!(
            parse_link("10.0.0.1,priority=20"),
            Ok(Link { address: "10.0.0.1".to_owned(), priority: Some(20) })
        );
        let problems = parse_link("10.0.0.1,prio=1,priority=999").unwrap_err();
        assert_eq!(problems["prio"], UNKNOWN_PROPERTY_ERROR);
        assert_eq!(problems["priority"], "value must have a maximum value of 255");
    }
}
