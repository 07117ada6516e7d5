//! Compares two snapshots of a cluster, and finds the differences that a preview did not announce. It performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use regex::Regex;

/// The entries of `announcements.txt` that apply to one playbook: a pattern for the preview, and a pattern for the
/// differences that it announces.
pub struct Announcements(Vec<(Regex, Regex)>);

impl Announcements {
    pub fn parse(text: &str, playbook: &str) -> Result<Announcements> {
        let (mut entries, mut applies) = (Vec::new(), false);
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some(names) = line.strip_circumfix('[', ']') {
                applies = names.split(' ').any(|name| name == "all" || name == playbook);
            } else if applies {
                let (words, difference) =
                    line.split_once("=> ").with_context(|| format!("no => in {line:?}"))?;
                entries.push((Regex::new(words.trim())?, Regex::new(&format!("^(?:{difference})"))?));
            }
        }
        Ok(Announcements(entries))
    }

    /// Returns the differences that `preview` does not announce.
    ///
    /// A file that the preview names may gain lines, but may only lose those that the preview shows as removed.
    pub fn missing<'d>(&self, preview: &str, differences: &'d [String]) -> Vec<&'d str> {
        // Headings are printed whether or not a task changes anything, and the search lists files that stay as they are.
        let is_promise =
            |line: &&str| !["TASK [", "PLAY [", "yours to "].iter().any(|text| line.contains(text));
        let lines: Vec<&str> = preview.lines().filter(is_promise).collect();
        let removed: BTreeSet<&str> =
            lines.iter().filter_map(|line| line.strip_prefix('-')).map(str::trim).collect();
        let text = lines.iter().flat_map(|line| line.split_whitespace()).collect::<Vec<_>>().join(" ");
        let paths: BTreeSet<&str> = text
            .split([' ', ',', ':', ';', '(', ')', '+', '"'])
            .map(|word| word.trim_end_matches('.'))
            .collect();
        let patterns: Vec<&Regex> =
            self.0.iter().filter(|(words, _)| words.is_match(&text)).map(|(_, pattern)| pattern).collect();
        let is_shown = |difference: &str| match difference.splitn(4, ' ').collect::<Vec<_>>()[..] {
            [_, "+line", ..] => true,
            [_, "-line", _, line] => removed.contains(line),
            // A file also announces the directories that are created for it, and a unit the link that enables it.
            [_, "+file", path, rest] if rest.starts_with('d') => {
                paths.iter().any(|named| format!("{named}/").starts_with(&format!("{path}/")))
            }
            [_, "+file" | "-file", path, rest] => {
                paths.contains(path)
                    || rest.split_once("-> ").is_some_and(|(_, target)| paths.contains(target))
            }
            _ => false,
        };
        let is_announced =
            |line: &&str| is_shown(line) || patterns.iter().any(|pattern| pattern.is_match(line));
        differences.iter().map(String::as_str).filter(|line| !is_announced(line)).collect()
    }
}

/// Returns the facts that the nodes have lost or gained, as `POSITION -FACT` and `POSITION +FACT`. A fact that occurs
/// more or less often than before is a difference too.
///
/// `replacements` holds pairs of an old and a new name or address. A path or a line that only follows them is not a
/// difference, but the changed content of a file still is.
pub fn differences(before: &[String], after: &[String], replacements: &[(String, String)]) -> Vec<String> {
    let mut result = Vec::new();
    for (position, (before, after)) in (1..).zip(before.iter().zip(after)) {
        let mut counts: BTreeMap<String, i32> = BTreeMap::new();
        for (snapshot, step) in [(before, -1), (after, 1)] {
            for fact in snapshot.lines() {
                let applicable =
                    replacements.iter().filter(|_| fact.starts_with("line ") || fact.starts_with("file "));
                let fact = applicable.fold(fact.to_owned(), |fact, (old, new)| fact.replace(new, old));
                *counts.entry(fact).or_default() += step;
            }
        }
        let changed = counts.iter().filter(|(_, count)| **count != 0);
        result.extend(
            changed.map(|(fact, count)| format!("{position} {}{fact}", if *count < 0 { '-' } else { '+' })),
        );
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRIES: &str = "[all]\n=> . .file /etc/clock\n[update]\nreboot => 1 .start\n[ha]\n=> .";
    const HOSTS: &str =
        "file /etc/hosts - 0:0 aa\nline /etc/hosts 10.0.0.1 pve\nline /etc/hosts 10.0.0.9 nas\n";

    fn missing(preview: &str, before: &str, after: &str) -> Vec<String> {
        let replacements = [("10.0.0.1".to_owned(), "10.0.0.101".to_owned())];
        let found = differences(&[before.to_owned()], &[after.to_owned()], &replacements);
        let announcements = Announcements::parse(ENTRIES, "update").unwrap();
        announcements.missing(preview, &found).into_iter().map(str::to_owned).collect()
    }

    #[test]
    fn changed_file_must_be_named_as_one_that_changes() {
        let after = HOSTS.replace("aa", "bb").replace(".1 ", ".101 ");
        assert_eq!(missing("will be changed  /etc/hosts, line 1", HOSTS, &after), [""; 0]);
        for preview in
            ["", "/etc/", "/etc/hosts.allow", "TASK [Edit /etc/hosts ]", "yours to check  /etc/hosts"]
        {
            assert_eq!(
                missing(preview, HOSTS, &after),
                ["1 -file /etc/hosts - 0:0 aa", "1 +file /etc/hosts - 0:0 bb"]
            );
        }
    }

    #[test]
    fn named_file_may_only_lose_the_lines_that_the_preview_shows() {
        let after = "file /etc/hosts - 0:0 bb\nline /etc/hosts 10.0.0.1 pve\n";
        assert_eq!(missing("--- /etc/hosts", HOSTS, after), ["1 -line /etc/hosts 10.0.0.9 nas"]);
        assert_eq!(missing("--- /etc/hosts\n-10.0.0.9 nas", HOSTS, after), [""; 0]);
    }

    #[test]
    fn repeated_rule_and_new_server_id_are_differences() {
        let after = "iptables nat SNAT\niptables nat SNAT\nserver-id b\n";
        assert_eq!(
            missing("/etc/ssh/ssh_host_rsa_key.pub", "iptables nat SNAT\nserver-id a\n", after),
            ["1 +iptables nat SNAT", "1 -server-id a", "1 +server-id b"]
        );
    }

    #[test]
    fn entry_applies_only_if_the_preview_has_its_words() {
        let after = "start cron.service 2\nfile /etc/clock - 0:0 aa\n";
        assert_eq!(missing("would reboot", "", after), [""; 0]);
        assert_eq!(missing("would update", "", after), ["1 +start cron.service 2"]);
    }

    #[test]
    fn every_entry_of_the_project_is_valid() {
        for step in super::super::STEPS {
            Announcements::parse(include_str!("../../../../used/announcements.txt"), step).unwrap();
        }
    }
}
