//! Parses and edits the backup jobs in `vzdump.cron`, which were created before Proxmox VE 7.1 (PVE/VZDump/Common.pm,
//! `parse_vzdump_cron_config`). cron also runs the lines that Proxmox VE does not list, so these count as jobs too.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::setting_line::is_space;

/// The path of the file.
pub const PATH: &str = "/etc/pve/vzdump.cron";
/// The key of the arguments that belong to no option.
const GUESTS: &str = "vmid";
/// Prefixes of the lines that Proxmox VE writes into every file.
const HEADER: [&str; 4] =
    ["# cluster wide vzdump cron schedule", "# Automatically generated", "# Atomatically generated", "PATH="];
/// The options whose value may be omitted.
const FLAGS: &str = "all protected quiet remove stdexcludes stop";
/// The options that may be repeated.
const LISTS: &str = "exclude exclude-path mailto";
const OTHER_OPTIONS: &str = "bwlimit compress dumpdir fleecing ionice lockwait mailnotification mode node notes-template \
                             notification-mode pbs-change-detection-mode performance pigz pool prune-backups script \
                             stopwait storage tmpdir zstd";

/// A line that runs vzdump, such as `0 2 * * 6 root vzdump 100 101 --node pve1`.
#[derive(Clone, Debug)]
pub struct CronJob<'t> {
    line: &'t str,
    /// Whether the name of the program is not commented out.
    pub is_enabled: bool,
    /// The position after the name of the program.
    start: usize,
    arguments: Vec<Argument>,
}

/// An option with its value, or a guest ID.
#[derive(Clone, Debug)]
struct Argument {
    key: String,
    value: String,
    /// The position of the value in the line, including any quotes.
    span: Range<usize>,
}

/// Returns whether a line is blank, or one that Proxmox VE writes into every file.
pub fn is_boilerplate(line: &str) -> bool {
    line.trim().is_empty() || HEADER.iter().any(|prefix| line.starts_with(prefix))
}

impl<'t> CronJob<'t> {
    /// Parses a line. Returns `None` if it is not a job.
    pub fn parse(line: &'t str) -> Option<Self> {
        if line.trim_start().starts_with('#') {
            return None;
        }
        let is_program = |word: &&str| matches!(word.rsplit('/').next(), Some("vzdump" | "#vzdump"));
        let program = line.split(is_space).find(is_program)?;
        let start = program.as_ptr().addr() - line.as_ptr().addr() + program.len();
        let mut words = shell_words(line, start).into_iter().peekable();
        let mut arguments = Vec::new();
        while let Some((word, span)) = words.next() {
            let Some(option) = word.strip_prefix("--").or(word.strip_prefix('-')) else {
                arguments.push(Argument { key: GUESTS.to_owned(), value: word, span });
                continue;
            };
            let key = full_name(option.split('=').next().unwrap_or_default());
            let (value, span) = match (option.split_once('='), line[span.clone()].find('=')) {
                (Some((_, value)), Some(offset)) => (value.to_owned(), span.start + offset + 1..span.end),
                _ => words
                    .next_if(|(next, _)| !next.starts_with('-') || !is_among(FLAGS, &key))
                    .unwrap_or(("1".to_owned(), span.end..span.end)),
            };
            arguments.push(Argument { key, value, span });
        }
        Some(Self { line, is_enabled: !program.contains('#'), start, arguments })
    }

    /// Returns the options by their full name, and the guest IDs as `vmid`.
    pub fn options(&self) -> BTreeMap<String, String> {
        let mut options = BTreeMap::<String, String>::new();
        for Argument { key, value, .. } in &self.arguments {
            match options.get_mut(key) {
                Some(list) if key == GUESTS || is_among(LISTS, key) => list.extend([",", value]),
                _ => drop(options.insert(key.clone(), value.clone())),
            }
        }
        options
    }

    /// Returns the line with each value replaced by the result of `change`, which receives its key too.
    pub fn edit(&self, mut change: impl FnMut(&str, &str) -> String) -> String {
        let (mut edited, mut position) = (String::new(), 0);
        for Argument { key, span, .. } in self.arguments.iter().filter(|argument| !argument.span.is_empty()) {
            let value = self.line[span.clone()].trim_start_matches(['\'', '"']);
            let start = span.end - value.len();
            let value = value.trim_end_matches(['\'', '"']);
            edited.extend([&self.line[position..start], &change(key, value)]);
            position = start + value.len();
        }
        edited + &self.line[position..]
    }

    /// Returns the line with the option `--node` added.
    pub fn with_node(&self, node: &str) -> String {
        let (command, rest) =
            self.line.split_at(self.arguments.last().map_or(self.start, |last| last.span.end));
        format!("{command} --node {node}{rest}")
    }

    /// Returns the line with these guest IDs in place of the option `--pool`. vzdump has no option `--vmid`.
    pub fn with_pool_replaced(&self, guests: &[&str]) -> String {
        let mut edited = format!("{} {}", &self.line[..self.start], guests.join(" "));
        let mut position = self.start;
        for Argument { key, span, .. } in &self.arguments {
            if key != "pool" {
                edited += &self.line[position..span.end];
            }
            position = span.end;
        }
        edited + &self.line[position..]
    }
}

/// Returns the name of an option, which may be in upper case or abbreviated (Getopt::Long).
fn full_name(name: &str) -> String {
    let name = name.to_lowercase();
    let known = [FLAGS, LISTS, OTHER_OPTIONS].into_iter().flat_map(str::split_whitespace);
    match known.filter(|known| known.starts_with(&name)).collect::<Vec<_>>()[..] {
        [only] => only.to_owned(),
        _ => name,
    }
}

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

/// Splits a line from `start` on as a shell does, into the unquoted words and their positions. Stops at a comment, a
/// redirection or the next command.
fn shell_words(line: &str, start: usize) -> Vec<(String, Range<usize>)> {
    let mut words = Vec::new();
    let mut word: Option<(String, usize)> = None;
    let mut quote = None;
    let mut characters =
        line.char_indices().skip_while(|(index, _)| *index < start).chain([(line.len(), ' ')]);
    while let Some((index, character)) = characters.next() {
        if quote.is_none() {
            let is_descriptor = word
                .as_ref()
                .is_some_and(|(text, _)| character == '>' && text.len() == 1 && text.parse::<u8>().is_ok());
            if is_descriptor || character == '#' && word.is_none() {
                break;
            }
            if is_space(character) || ";&|<>".contains(character) {
                words.extend(word.take().map(|(text, start)| (text, start..index)));
                if is_space(character) {
                    continue;
                }
                break;
            }
        }
        let (text, _) = word.get_or_insert((String::new(), index));
        match (quote, character) {
            (None, '\'' | '"') => quote = Some(character),
            (Some(opening), _) if opening == character => quote = None,
            (None | Some('"'), '\\') => text.extend(characters.next().map(|(_, escaped)| escaped)),
            _ => text.push(character),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_that_only_cron_accepts_is_a_job() {
        for line in
            ["@daily root vzdump 100", "*/30 * * * * root nice /usr/bin/vzdump 100 2>&1 | logger -t x"]
        {
            let options = CronJob::parse(line).unwrap().options();
            assert_eq!(options, BTreeMap::from([("vmid".to_owned(), "100".to_owned())]), "{line}");
        }
        for line in [" # 0 2 * * 6 root vzdump 100", "0 2 * * 6 root /root/vzdump-hook"] {
            assert!(CronJob::parse(line).is_none(), "{line}");
        }
    }

    #[test]
    fn edits_keep_the_rest_of_the_line() {
        let job = CronJob::parse("0 2 * * 6  root vzdump --quiet --pool='web' -mode  stop >/dev/null # ours")
            .unwrap();
        assert_eq!(
            job.with_pool_replaced(&["100", "101"]),
            "0 2 * * 6  root vzdump 100 101 --quiet -mode  stop >/dev/null # ours"
        );
        assert_eq!(
            job.with_node("pve2"),
            "0 2 * * 6  root vzdump --quiet --pool='web' -mode  stop --node pve2 >/dev/null # ours"
        );
    }
}
