//! A line of a Proxmox VE configuration file, whose value can be replaced without changing the text around it. The
//! parsers of section files, guest configurations and option files are built on it.

use std::ops::Range;

/// A line, including its line end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub text: String,
    /// The positions of the key and the value, if the line is a setting.
    spans: Option<(Range<usize>, Range<usize>)>,
}

impl Line {
    /// Parses a line. If it is a setting, `split` returns its key and value as slices of its argument.
    pub fn parse(text: &str, split: impl Fn(&str) -> Option<(&str, &str)>) -> Self {
        let span = |part: &str| {
            let start = part.as_ptr().addr() - text.as_ptr().addr();
            start..start + part.len()
        };
        let spans = split(without_end(text)).map(|(key, value)| (span(key), span(value)));
        Self { text: text.to_owned(), spans }
    }

    /// Returns the key and the value, if the line is a setting.
    pub fn setting(&self) -> Option<(&str, &str)> {
        self.spans.clone().map(|(key, value)| (&self.text[key], &self.text[value]))
    }

    /// Returns the value, if the line sets `key`.
    pub fn value_of(&self, key: &str) -> Option<&str> {
        self.setting().filter(|(name, _)| *name == key).map(|(_, value)| value)
    }

    pub fn set_value(&mut self, value: &str) {
        let Some((key, span)) = &mut self.spans else { return };
        if span.start == key.end && !value.is_empty() {
            self.text.insert(key.end, ' ');
            *span = key.end + 1..key.end + 1;
        }
        self.text.replace_range(span.clone(), value);
        span.end = span.start + value.len();
    }

    /// Adds the line end that the last line of a file may lack.
    pub fn terminate(&mut self) {
        if !self.text.ends_with('\n') {
            self.text.push('\n');
        }
    }
}

/// Replaces the value of each line that sets `key` with the result of `change`. `None` removes the line.
pub(crate) fn edit(lines: &mut Vec<Line>, key: &str, mut change: impl FnMut(&str) -> Option<String>) {
    lines.retain_mut(|line| match line.value_of(key).map(&mut change) {
        Some(Some(value)) => {
            line.set_value(&value);
            true
        }
        Some(None) => false,
        None => true,
    });
}

/// Inserts a line after the last setting, or at the end if there is none.
pub(crate) fn append(lines: &mut Vec<Line>, line: Line) {
    let position = lines.iter().rposition(|line| line.spans.is_some()).map_or(lines.len(), |last| last + 1);
    lines[..position].last_mut().into_iter().for_each(Line::terminate);
    lines.insert(position, line);
}

/// Returns whether Perl's `\s` matches the character in a file.
pub(crate) fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t'..='\r')
}

/// Removes the final line feed. A carriage return before it is ordinary whitespace to Proxmox VE.
pub(crate) fn without_end(line: &str) -> &str {
    line.trim_suffix('\n')
}

/// Returns whether Proxmox VE accepts the name of a snapshot, rule or mapping (PVE/JSONSchema.pm, `$CONFIGID_RE`).
pub(crate) fn is_config_id(id: &str) -> bool {
    is_name(id, "-_")
}

/// Returns whether the text is a letter, followed by at least one letter, digit or character of `punctuation`.
pub(crate) fn is_name(text: &str, punctuation: &str) -> bool {
    text.len() > 1
        && text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}
