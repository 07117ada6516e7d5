//! Files with one `key: value` on each line: `datacenter.cfg`, a node's `config` and `vzdump.conf` (PVE/JSONSchema.pm,
//! `parse_config`).

use std::collections::BTreeMap;

use crate::setting_line::{self, Line, is_space};

/// Returns the settings. If a key is repeated, its last value applies.
pub fn settings(text: &str) -> BTreeMap<&str, &str> {
    text.split('\n').filter_map(setting).collect()
}

/// Returns the value of a setting.
pub fn value<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    settings(text).remove(key)
}

/// Replaces the value of a setting with the result of `change`, and keeps all other text. `None` removes the setting.
pub fn edit(text: &str, key: &str, change: impl FnMut(&str) -> Option<String>) -> String {
    let mut lines: Vec<_> = text.split_inclusive('\n').map(|line| Line::parse(line, setting)).collect();
    setting_line::edit(&mut lines, key, change);
    lines.into_iter().map(|line| line.text).collect()
}

/// Splits a line into its key and value. Returns `None` if it is not a setting.
pub fn setting(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.trim_matches(is_space).split_once(':')?;
    let is_key = !key.is_empty() && !key.starts_with('#') && !key.contains(is_space);
    is_key.then(|| (key, value.trim_start_matches(is_space)))
}
