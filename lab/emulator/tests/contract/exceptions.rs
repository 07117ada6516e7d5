//! Reads `not_modelled.txt`, the single list of transcripts that need special handling, each with its reason.

use crate::transcript::{all, glob_matches};

/// The reason why a transcript is listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An emulated node cannot reproduce the transcript, or does not need to.
    OutOfScope,
    /// The transcript is replayed, but the result is known to differ.
    KnownToDiffer,
}

struct Line {
    pattern: String,
    kind: Kind,
    reason: String,
}

/// The parsed content of `not_modelled.txt`.
pub struct Exceptions(Vec<Line>);

impl Exceptions {
    pub fn load() -> Exceptions {
        let text = include_str!("not_modelled.txt");
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        Exceptions(
            lines
                .map(|line| {
                    Line::parse(line).unwrap_or_else(|| panic!("not_modelled.txt: invalid line {line:?}"))
                })
                .collect(),
        )
    }

    /// Returns how a transcript is listed, if at all.
    pub fn kind(&self, path: &str) -> Option<Kind> {
        self.0.iter().find(|line| glob_matches(&line.pattern, path)).map(|line| line.kind)
    }

    /// Returns the problems in the list: lines that match no transcript, lines without a reason, and transcripts that
    /// match several lines.
    pub fn findings(&self) -> Vec<String> {
        let transcripts = all();
        let mut findings = Vec::new();
        for line in &self.0 {
            if !transcripts.iter().any(|path| glob_matches(&line.pattern, path)) {
                findings.push(format!("not_modelled.txt lists {}, which does not exist", line.pattern));
            }
            if line.reason.is_empty() {
                findings.push(format!("not_modelled.txt gives no reason for {}", line.pattern));
            }
        }
        for path in &transcripts {
            let count = self.0.iter().filter(|line| glob_matches(&line.pattern, path)).count();
            if count > 1 {
                findings.push(format!("not_modelled.txt lists {path} {count} times"));
            }
        }
        findings
    }
}

impl Line {
    fn parse(line: &str) -> Option<Line> {
        let mut parts = line.splitn(3, '|').map(str::trim);
        let (pattern, kind, reason) = (parts.next()?, parts.next()?, parts.next()?);
        let kind = match kind {
            "outside" => Kind::OutOfScope,
            "deviates" => Kind::KnownToDiffer,
            _ => return None,
        };
        Some(Line { pattern: pattern.to_owned(), kind, reason: reason.to_owned() })
    }
}
