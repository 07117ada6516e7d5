//! Parses corosync.conf the way corosync does: line by line, as `name {`, `}` or `key: value`.
//!
//! Proxmox VE instead splits the file at whitespace (PVE/Corosync.pm, `parse_conf`), so its tools fail on some lines
//! that corosync accepts. The parser records those lines.

use super::{CorosyncConf, Entry, Section};

/// A syntax error in corosync.conf.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("corosync.conf, line {line}: {message}")]
pub struct ConfError {
    /// The line number, starting at 1.
    pub line: usize,
    /// A description of the error.
    pub message: String,
}

/// The sections that may occur more than once. Proxmox VE rejects any other repeated section.
const REPEATABLE_SECTIONS: [&str; 3] = ["node", "interface", "logger_subsys"];

/// The maximum nesting depth of sections, which prevents a stack overflow. corosync's own keys need three levels.
const MAX_DEPTH: usize = 16;

/// Parses the document and also returns a message for each line that Proxmox VE cannot parse.
pub(super) fn document(text: &str) -> Result<(Section, Vec<String>), ConfError> {
    let mut pve_syntax_errors = Vec::new();
    let mut stack: Vec<(String, Section)> = vec![(String::new(), Section::default())];
    let mut line_number = 0;
    for (index, line) in text.lines().enumerate() {
        line_number = index + 1;
        let error = |message: String| ConfError { line: index + 1, message };
        // Proxmox VE drops everything after a #, whereas corosync only drops lines that start with one. No value
        // written by Proxmox VE contains a #.
        let line = line.split('#').next().unwrap_or_default().trim();
        if let Some(remedy) = pve_syntax_fix(line) {
            pve_syntax_errors.push(pve_syntax_error(line_number, line, &remedy));
        }
        if line.is_empty() {
        } else if let Some(name) = line.strip_suffix('{') {
            if stack.len() > MAX_DEPTH {
                return Err(error(format!("sections are nested more than {MAX_DEPTH} levels deep")));
            }
            stack.push((name.trim().to_owned(), Section::default()));
        } else if line == "}" {
            let (name, section) = stack.pop().ok_or_else(|| error("unexpected '}'".to_owned()))?;
            let Some((_, parent)) = stack.last_mut() else {
                return Err(error("'}' has no matching '{'".to_owned()));
            };
            if name == "logger_subsys" && !parent.sections(&name).is_empty() {
                pve_syntax_errors.push(pve_syntax_error(
                    line_number,
                    &name,
                    "only one section with that name",
                ));
            }
            add_section(parent, name, section).map_err(error)?;
        } else if let Some((key, value)) = line.split_once(':') {
            let (key, value) = (key.trim(), value.trim());
            if key.is_empty() || value.is_empty() {
                return Err(error(format!("no value for {key:?}")));
            }
            if let Some((_, section)) = stack.last_mut() {
                section.set(key, value);
            }
        } else {
            return Err(error(format!("missing ':' after key {line:?}")));
        }
    }
    match (stack.pop(), stack.is_empty()) {
        (Some((_, root)), true) => Ok((root, pve_syntax_errors)),
        (unclosed, _) => {
            let name = unclosed.map(|(name, _)| name).unwrap_or_default();
            Err(ConfError { line: line_number, message: format!("section {name:?} is not closed") })
        }
    }
}

fn pve_syntax_error(number: usize, line: &str, remedy: &str) -> String {
    format!(
        "line {number}, \"{line}\": corosync accepts this, but the Proxmox VE tools cannot parse it: write {remedy} \
         instead"
    )
}

/// Returns what to write instead of a line that Proxmox VE cannot parse, or `None` if it can parse the line.
fn pve_syntax_fix(line: &str) -> Option<String> {
    if let Some(name) = line.strip_suffix('{') {
        let corrected = format!("{} {{", name.trim().replace(char::is_whitespace, "_"));
        return (name.trim().contains(char::is_whitespace) || !name.ends_with(char::is_whitespace))
            .then(|| format!("{corrected:?}"));
    }
    let (key, value) = line.split_once(':')?;
    let is_single_token = !value.trim().contains(char::is_whitespace);
    if !is_single_token {
        return Some("a value without spaces".to_owned());
    }
    (key.ends_with(char::is_whitespace) || !value.starts_with(char::is_whitespace))
        .then(|| format!("\"{}: {}\"", key.trim(), value.trim()))
}

fn add_section(parent: &mut Section, name: String, section: Section) -> Result<(), String> {
    match parent.entries.get(&name) {
        Some(Entry::Sections(_)) if !REPEATABLE_SECTIONS.contains(&name.as_str()) => {
            Err(format!("section {name:?} is defined twice"))
        }
        Some(Entry::Value(_)) => Err(format!("{name:?} is used as both a value and a section")),
        _ => {
            parent.sections_mut(&name).push(section);
            Ok(())
        }
    }
}

impl std::str::FromStr for CorosyncConf {
    type Err = ConfError;

    fn from_str(text: &str) -> Result<Self, ConfError> {
        Self::parse(text)
    }
}
