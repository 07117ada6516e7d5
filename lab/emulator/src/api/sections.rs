//! Files of sections that the API makes, changes and removes one by one (PVE/SectionConfig.pm).

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Answer, ApiError, Params};
use crate::host::Host;

/// Between the values of a parameter that is a list, each of which gets a line.
pub const NEXT: char = '\0';

/// The settings of each section, by its head, as in `vzdump: nightly`.
pub fn read(host: &Host, path: &str) -> BTreeMap<String, Params> {
    let text = host.read_text(path).unwrap_or_default();
    let section = |part: &str| {
        let mut lines = part.lines().filter(|line| !line.is_empty());
        let (head, mut settings) = (lines.next()?.to_owned(), Params::new());
        for (key, value) in lines.filter_map(|line| line.trim().split_once(' ')) {
            let list = settings.remove(key).map(|list| format!("{list}{NEXT}"));
            settings.insert(key.to_owned(), list.unwrap_or_default() + value);
        }
        Some((head, settings))
    };
    text.split("\n\n").filter_map(section).collect()
}

/// Applies a request to one section; `refusal` is what is said where it exists and must not, or the other way round.
pub fn change(
    host: &Host,
    path: &str,
    head: &str,
    method: &str,
    mut params: Params,
    refusal: ApiError,
) -> Answer {
    let mut all = read(host, path);
    let there = all.remove(head);
    if there.is_some() == (method == "POST") {
        return Err(refusal);
    }
    let mut settings = there.unwrap_or_default();
    for key in params.remove("delete").unwrap_or_default().split([NEXT, ',']) {
        settings.remove(key);
    }
    settings.extend(params.into_iter().filter(|(key, _)| key != "id" && key != "name"));
    if method != "DELETE" {
        all.insert(head.to_owned(), settings);
    }
    let section = |(head, settings): (&String, &Params)| {
        let lines = settings
            .iter()
            .flat_map(|(key, list)| list.split(NEXT).map(move |value| format!("\t{key} {value}\n")));
        format!("{head}\n{}\n", lines.collect::<String>())
    };
    let mode = if path.contains("/priv/") { 0o600 } else { 0o640 };
    host.write(path, all.iter().map(section).collect::<String>().as_bytes(), mode)?;
    Ok(Value::Null.into())
}
