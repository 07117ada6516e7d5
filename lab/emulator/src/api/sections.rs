//! Section configuration files, in which the API creates, updates and deletes one section at a time
//! (PVE/SectionConfig.pm).

use std::collections::BTreeMap;

use serde_json::Value;

use super::{ApiError, ApiResult, Params};
use crate::host::Host;

/// Separates the values of a list parameter. Each value is written on its own line.
pub const LIST_SEPARATOR: char = '\0';

/// Returns the settings of each section, keyed by its header, such as `vzdump: nightly`.
pub fn read(host: &Host, path: &str) -> BTreeMap<String, Params> {
    let text = host.read_text(path).unwrap_or_default();
    let parse_section = |block: &str| {
        let mut lines = block.lines().filter(|line| !line.is_empty());
        let (header, mut settings) = (lines.next()?.to_owned(), Params::new());
        for (key, value) in lines.filter_map(|line| line.trim().split_once(' ')) {
            let list = settings.remove(key).map(|list| format!("{list}{LIST_SEPARATOR}"));
            settings.insert(key.to_owned(), list.unwrap_or_default() + value);
        }
        Some((header, settings))
    };
    text.split("\n\n").filter_map(parse_section).collect()
}

/// Applies a request to one section. Returns `existence_error` if the section to create already exists, or if the
/// section to update or delete does not exist.
pub fn change(
    host: &Host,
    path: &str,
    header: &str,
    method: &str,
    mut params: Params,
    existence_error: ApiError,
) -> ApiResult {
    let mut sections = read(host, path);
    let existing = sections.remove(header);
    if existing.is_some() == (method == "POST") {
        return Err(existence_error);
    }
    let mut settings = existing.unwrap_or_default();
    for key in params.remove("delete").unwrap_or_default().split([LIST_SEPARATOR, ',']) {
        settings.remove(key);
    }
    settings.extend(params.into_iter().filter(|(key, _)| key != "id" && key != "name"));
    if method != "DELETE" {
        sections.insert(header.to_owned(), settings);
    }
    let render_section = |(header, settings): (&String, &Params)| {
        let lines = settings.iter().flat_map(|(key, list)| {
            list.split(LIST_SEPARATOR).map(move |value| format!("\t{key} {value}\n"))
        });
        format!("{header}\n{}\n", lines.collect::<String>())
    };
    let mode = if path.contains("/priv/") { 0o600 } else { 0o640 };
    host.write(path, sections.iter().map(render_section).collect::<String>().as_bytes(), mode)?;
    Ok(Value::Null.into())
}
