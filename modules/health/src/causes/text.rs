//! Formats problems for the terminal: what is wrong and where, the remedy, and the consequences.

use std::collections::BTreeSet;

use formats::finding::Severity;

use super::Problem;
use crate::forecast::{self, Forecast};
use crate::validate::GUESTS_AVAILABLE;

const WIDTH: usize = 100;
const INDENT: &str = "  ";

/// Formats each problem as a few lines. `responding` is the number of nodes that responded. If there are errors,
/// warnings are listed by ID only, because they can wait until the cluster is repaired. Guests that are down cannot.
pub fn lines(problems: &[Problem], responding: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let has_errors = problems.iter().any(|problem| problem.severity == Severity::Error);
    let (shown, deferred): (Vec<_>, Vec<_>) = problems.iter().partition(|problem| {
        !has_errors || problem.severity == Severity::Error || problem.id == GUESTS_AVAILABLE
    });
    for problem in shown {
        let label = match problem.severity {
            Severity::Error => "ERROR",
            Severity::Warning => "WARNING",
            Severity::Info => "INFO",
        };
        let seen_by = match problem.seen_by.len() {
            count if count == 0 || count == responding => String::new(),
            _ => format!(", seen by {}", problem.seen_by.join(", ")),
        };
        wrap(&mut lines, "", &format!("{label} {} [{}{seen_by}]", problem.finding, problem.id));
        if !problem.hint.is_empty() {
            wrap(&mut lines, INDENT, &format!("Remedy: {}", problem.hint));
        }
        let consequences: BTreeSet<&str> =
            problem.consequences.iter().map(|effect| effect.id.as_str()).collect();
        if !consequences.is_empty() {
            lines.push(consequences_line(&Vec::from_iter(consequences)));
        }
    }
    if !deferred.is_empty() {
        let deferred: BTreeSet<&str> = deferred.iter().map(|problem| problem.id.as_str()).collect();
        let deferred: Vec<&str> = deferred.into_iter().collect();
        wrap(
            &mut lines,
            "",
            &format!("Warnings (details are shown once all errors are fixed): {}", deferred.join(", ")),
        );
    }
    lines
}

/// Formats the forecast. The remedies of errors come first, so with errors it only says if HA guests are unprotected.
pub fn forecast_lines(forecast: &anyhow::Result<Forecast>, has_errors: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if !has_errors || forecast.as_ref().is_ok_and(|forecast| forecast.remedy().is_some()) {
        wrap(&mut lines, "", &format!("Survives: {}", forecast::summary(forecast)));
    }
    for detail in forecast.iter().filter(|_| !has_errors).flat_map(Forecast::details) {
        wrap(&mut lines, INDENT, &detail);
    }
    lines
}

/// Splits `text` where a line may break. Quoted text, and a playbook with its options, each count as one word, so
/// that commands can be pasted.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut end = 0;
    let is_separator = move |character: char| {
        end += character.len_utf8();
        is_quoted ^= character == '"';
        let (before, after) = text.split_at(end);
        let is_beside = |option: &str| after.starts_with(option.trim_start()) || before.ends_with(option);
        let is_command = is_quoted || is_beside(" -e ") || is_beside(" --limit ");
        character.is_whitespace() && !(is_command && character == ' ')
    };
    text.split(is_separator).filter(|word| !word.is_empty())
}

/// Wraps `text` at spaces and appends it to `lines`. Continuation lines are indented by one more level.
fn wrap(lines: &mut Vec<String>, indent: &str, text: &str) {
    let mut line = indent.to_owned();
    for word in words(text) {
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

/// Formats as many check IDs as fit on one line, followed by a count of the rest. The full report lists them all.
fn consequences_line(consequences: &[&str]) -> String {
    let line = |count: usize| {
        let suffix = match consequences.len() - count {
            0 => String::new(),
            remaining => format!(" and {remaining} more"),
        };
        format!("{INDENT}Consequences: {}{suffix}", consequences[..count].join(", "))
    };
    (2..=consequences.len()).rev().map(line).find(|line| line.len() <= WIDTH).unwrap_or_else(|| line(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_command_stays_on_one_line() {
        assert_on_one_line("\"ceph osd purge-new ID --yes-i-really-mean-it\".");
    }

    #[test]
    fn playbook_stays_on_one_line_with_its_variables() {
        assert_on_one_line("sddc.pve.remove -e pve_remove=zürich -e pve_remove_force=true");
        assert_on_one_line("sddc.pve.reset --limit pve2,pve3 -e pve_reset_confirm=prod");
    }

    fn assert_on_one_line(command: &str) {
        for count in 0..WIDTH {
            let mut lines = Vec::new();
            wrap(&mut lines, INDENT, &format!("{0}{command} {0}", "a ".repeat(count)));
            assert!(lines.iter().any(|line| line.contains(command)), "{lines:?}");
            assert!(lines.iter().all(|line| line.len() <= WIDTH), "{lines:?}");
        }
    }
}
