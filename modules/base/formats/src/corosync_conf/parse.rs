//! Reading corosync.conf the way corosync itself does: line by line, `name {`, `}` and `key: value`. PVE goes by the words
//! between blanks (`PVE::Corosync`, `parse_conf`), so some of what corosync reads stops its tools; that is noted.

use super::{CorosyncConf, Entry, Section};

/// The text is no corosync.conf.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("corosync.conf, line {line}: {what}")]
pub struct ConfError {
    /// Line, counted from 1.
    pub line: usize,
    /// What is wrong with it.
    pub what: String,
}

/// Sections of which there may be several under one name; PVE refuses any other repetition.
const REPEATED: [&str; 3] = ["node", "interface", "logger_subsys"];

/// Sections inside of sections; corosync's own keys need three. What is nested without end would take the stack.
const DEPTH: usize = 16;

/// The document, and a sentence for each line that PVE does not read.
pub(super) fn document(text: &str) -> Result<(Section, Vec<String>), ConfError> {
    let mut unread = Vec::new();
    let mut open: Vec<(String, Section)> = vec![(String::new(), Section::default())];
    let mut last = 0;
    for (index, line) in text.lines().enumerate() {
        last = index + 1;
        let error = |what: String| ConfError { line: index + 1, what };
        // PVE drops everything behind a #, corosync only lines that start with it; no value of PVE's has one.
        let line = line.split('#').next().unwrap_or_default().trim();
        if let Some(remedy) = unread_by_pve(line) {
            unread.push(unread_line(last, line, &remedy));
        }
        if line.is_empty() {
        } else if let Some(name) = line.strip_suffix('{') {
            if open.len() > DEPTH {
                return Err(error(format!("sections are nested deeper than {DEPTH}")));
            }
            open.push((name.trim().to_owned(), Section::default()));
        } else if line == "}" {
            let (name, section) = open.pop().ok_or_else(|| error("unexpected '}'".to_owned()))?;
            let Some((_, parent)) = open.last_mut() else {
                return Err(error("'}' closes nothing".to_owned()));
            };
            if name == "logger_subsys" && !parent.sections(&name).is_empty() {
                unread.push(unread_line(last, &name, "one section of that name only"));
            }
            add(parent, name, section).map_err(error)?;
        } else if let Some((key, value)) = line.split_once(':') {
            let (key, value) = (key.trim(), value.trim());
            if key.is_empty() || value.is_empty() {
                return Err(error(format!("no value for {key:?}")));
            }
            if let Some((_, section)) = open.last_mut() {
                section.set(key, value);
            }
        } else {
            return Err(error(format!("missing ':' after key {line:?}")));
        }
    }
    match (open.pop(), open.is_empty()) {
        (Some((_, root)), true) => Ok((root, unread)),
        (unclosed, _) => {
            let name = unclosed.map(|(name, _)| name).unwrap_or_default();
            Err(ConfError { line: last, what: format!("section {name:?} is not closed") })
        }
    }
}

fn unread_line(number: usize, line: &str, remedy: &str) -> String {
    format!("line {number}, \"{line}\": corosync reads it, and PVE's own tools stop there: write {remedy}")
}

/// What to write in place of a line that PVE does not read.
fn unread_by_pve(line: &str) -> Option<String> {
    if let Some(name) = line.strip_suffix('{') {
        let written = format!("{} {{", name.trim().replace(char::is_whitespace, "_"));
        return (name.trim().contains(char::is_whitespace) || !name.ends_with(char::is_whitespace))
            .then(|| format!("{written:?}"));
    }
    let (key, value) = line.split_once(':')?;
    let is_one_word = !value.trim().contains(char::is_whitespace);
    if !is_one_word {
        return Some("a value without blanks".to_owned());
    }
    (key.ends_with(char::is_whitespace) || !value.starts_with(char::is_whitespace))
        .then(|| format!("\"{}: {}\"", key.trim(), value.trim()))
}

fn add(parent: &mut Section, name: String, section: Section) -> Result<(), String> {
    match parent.entries.get(&name) {
        Some(Entry::Sections(_)) if !REPEATED.contains(&name.as_str()) => {
            Err(format!("section {name:?} is there twice"))
        }
        Some(Entry::Value(_)) => Err(format!("{name:?} is a value and a section")),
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
