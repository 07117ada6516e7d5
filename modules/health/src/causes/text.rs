//! Problems as a person reads them on a terminal: what is wrong and where, what to do, and what follows from it.

use std::collections::BTreeSet;

use formats::finding::Severity;

use super::Problem;

const WIDTH: usize = 100;
const INDENT: &str = "  ";

/// A few lines for each, of a cluster of which so many nodes answered. Beside errors, warnings are only named: whoever repairs a
/// cluster reads them later.
pub fn lines(problems: &[Problem], answered: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let (errors, others): (Vec<_>, Vec<_>) =
        problems.iter().partition(|problem| problem.severity == Severity::Error);
    let (shown, named) = if errors.is_empty() { (others, Vec::new()) } else { (errors, others) };
    for problem in shown {
        let word = match problem.severity {
            Severity::Error => "ERROR",
            Severity::Warning => "WARNING",
            Severity::Info => "INFO",
        };
        let seen_by = match problem.seen_by.len() {
            count if count == 0 || count == answered => String::new(),
            _ => format!(", seen by {}", problem.seen_by.join(", ")),
        };
        wrap(&mut lines, "", &format!("{word} {} [{}{seen_by}]", problem.finding, problem.id));
        if !problem.hint.is_empty() {
            wrap(&mut lines, INDENT, &format!("To do: {}", problem.hint));
        }
        let follows: BTreeSet<&str> = problem.follows.iter().map(|effect| effect.id.as_str()).collect();
        if !follows.is_empty() {
            lines.push(folded(&Vec::from_iter(follows)));
        }
    }
    if !named.is_empty() {
        let named: BTreeSet<&str> = named.iter().map(|problem| problem.id.as_str()).collect();
        let named: Vec<&str> = named.into_iter().collect();
        wrap(&mut lines, "", &format!("Warnings, shown once no error is left: {}", named.join(", ")));
    }
    lines
}

/// Breaks a text between words; lines after the first are indented once more.
fn wrap(lines: &mut Vec<String>, indent: &str, text: &str) {
    let mut line = indent.to_owned();
    for word in text.split_whitespace() {
        if line.trim().is_empty() {
            line.push_str(word);
        } else if line.chars().count() + 1 + word.chars().count() <= WIDTH {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(std::mem::replace(&mut line, format!("{indent}{INDENT}{word}")));
        }
    }
    lines.push(line);
}

/// The ids that fit into one line, and how many more there are: the report has them all.
fn folded(follows: &[&str]) -> String {
    let line = |count: usize| {
        let more = match follows.len() - count {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        format!("{INDENT}Follows from it: {}{more}", follows[..count].join(", "))
    };
    (2..=follows.len()).rev().map(line).find(|line| line.len() <= WIDTH).unwrap_or_else(|| line(1))
}
