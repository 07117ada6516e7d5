//! Property strings such as `local:vm-100-disk-0,size=8G`: comma-separated pairs of key and value, of which one may omit
//! its key (PVE/JSONSchema.pm, `parse_property_string`).

use std::collections::BTreeSet;

use crate::setting_line::is_space;
use crate::{boolean, list};

/// Returns the keys and values, even if the string is not [valid](is_valid). A value without a key has an empty key.
pub fn parts(text: &str) -> impl Iterator<Item = (&str, &str)> {
    raw_parts(text).map(split)
}

/// Returns whether the syntax is valid. Proxmox VE rejects the whole string otherwise, even for a space after a comma.
pub fn is_valid(text: &str) -> bool {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    let mut keys = BTreeSet::new();
    raw_parts(text).all(|part| {
        let (key, value) = split(part);
        !part.starts_with('=') && !value.is_empty() && key.chars().all(is_allowed) && keys.insert(key)
    })
}

/// Returns the value of a property.
pub fn get<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    parts(text).find(|(name, _)| *name == key).map(|(_, value)| value).filter(|_| is_valid(text))
}

/// Returns the value of the one property whose key may be omitted.
pub fn get_default<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    get(text, key).xor(get(text, ""))
}

/// Returns the value of a boolean property.
pub fn flag(text: &str, key: &str) -> Option<bool> {
    boolean::parse(get(text, key)?)
}

/// Replaces the value of a property with the result of `change`, and keeps all other text. `None` removes the property.
pub fn edit(text: &str, key: &str, mut change: impl FnMut(&str) -> Option<String>) -> String {
    let edit_part = |part: &str| match split(part) {
        (name, value) if name == key && !part.chars().all(is_space) => {
            Some(format!("{}{}", &part[..part.len() - value.len()], change(value)?))
        }
        _ => Some(part.to_owned()),
    };
    list::edit_separated(text, |character| character == ',', edit_part)
}

fn raw_parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter(|part| !part.chars().all(is_space))
}

fn split(part: &str) -> (&str, &str) {
    part.split_once('=').unwrap_or(("", part))
}
