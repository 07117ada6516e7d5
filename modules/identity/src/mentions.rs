//! Searches a node's files for an old address or name, and reports which of the lines will be changed and which the
//! administrator should check. The report has line numbers only, because the lines may contain secrets.

use std::collections::BTreeSet;

use formats::etc_pve;
use host::{FileKind, Node};

use crate::edit::{self, Preview};
use crate::{admin_user, record};

/// The places on a node in which administrators and packages keep settings and scripts.
const LOCAL_PLACES: [&str; 8] = [
    "/etc",
    "/root/.ssh",
    "/usr/local/bin",
    "/usr/local/sbin",
    "/var/lib/pve-manager",
    "/var/lib/vz/snippets",
    "/var/spool/cron/crontabs",
    admin_user::SSH_DIRECTORY,
];
/// Paths that hold history or the current state, or that never refer to a node.
const SKIPPED: [&str; 11] = [
    "/etc/.git",
    "/etc/logrotate.d/sddc-pve",
    "/etc/lvm/archive",
    "/etc/lvm/backup",
    "/etc/pve",
    "/var/lib/pve-manager/apl-info",
    "/var/lib/pve-manager/pkgupdates",
    host::paths::HA_DISARMED,
    machines::network::files::BACKUP,
    record::ADDRESS_CHANGES,
    record::NAME_CHANGES,
];
const MAX_FILE_SIZE: u64 = 4 << 20;
const MAX_LISTED_LINES: usize = 8;
const CHANGED: &str = "will be changed";
const NOT_CHANGED: &str = "yours to check ";
/// The host keys' comments mean nothing, and a subscription can be bound to them.
const HOST_KEYS: &str = "/etc/ssh/ssh_host_";

/// What to search for, and what the run does about it.
pub struct Search<'a> {
    /// Whether a line mentions the old address or name.
    pub is_mention: &'a dyn Fn(&str) -> bool,
    /// The edits that the run makes.
    pub previews: &'a [Preview],
    /// The files that are brought up to date in another way.
    pub regenerated: &'a [String],
    /// Whether to search /etc/pve too, which needs to be done on one member only.
    pub includes_shared: bool,
}

/// Returns a row of the report for a change of something that is not a line of text.
pub fn changed(what: &str) -> String {
    format!("  {CHANGED}  {what}")
}

/// Returns the row of the report for the services that the run restarts on a node if they are running.
pub fn restarted(services: &[&str]) -> String {
    format!("  will restart     {}", services.join(", "))
}

/// Returns a row of the report for something that is not a line of text, and is left to the administrator.
pub fn left_to_administrator(what: &str) -> String {
    format!("  {NOT_CHANGED}  {what}")
}

impl Search<'_> {
    /// Returns the rows of the report. Those that are left to the administrator come last.
    pub fn rows(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let mut rows = Vec::new();
        for place in LOCAL_PLACES.into_iter().filter(|place| node.exists(place)) {
            self.search(node, &entries(node, place)?, &mut rows)?;
        }
        if self.includes_shared {
            let files = observe::etc_pve::files(node)?;
            self.search(node, &files, &mut rows)?;
            rows.extend(etc_pve::list_unknown(&files).map(|list| format!("  not known        {list}")));
        }
        rows.sort_by_key(|row| !row.trim_start().starts_with(CHANGED));
        Ok(rows)
    }

    fn search(&self, node: &Node, paths: &[String], rows: &mut Vec<String>) -> anyhow::Result<()> {
        for path in paths {
            if SKIPPED.contains(&path.as_str()) || path.starts_with(HOST_KEYS) {
                continue;
            }
            let metadata = match node.files().symlink_metadata(path) {
                Ok(metadata) => metadata,
                // Another program has replaced a temporary file.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                Err(error) => anyhow::bail!("cannot search {path:?}: {error}"),
            };
            match metadata.kind {
                FileKind::Directory => self.search(node, &entries(node, path)?, rows)?,
                FileKind::File if metadata.len > MAX_FILE_SIZE => {
                    rows.push(format!("  not searched     {}, which is too large", path.escape_debug()));
                }
                FileKind::File => {
                    rows.extend(self.rows_of(path, &edit::read(node, path)?.unwrap_or_default()))
                }
                FileKind::Symlink | FileKind::Other => {}
            }
        }
        Ok(())
    }

    fn rows_of(&self, path: &str, text: &str) -> Vec<String> {
        let after = match self.previews.iter().find(|preview| preview.path == path) {
            Some(preview) => preview.after.as_str(),
            None if self.regenerated.iter().any(|other| other == path) => "",
            None => text,
        };
        let [present, kept] = [text, after].map(|text| text.lines().collect::<BTreeSet<_>>());
        let mentions = |text| str::lines(text).zip(1..).filter(|(line, _)| (self.is_mention)(line));
        let changed: Vec<(&str, usize)> = mentions(text).filter(|(line, _)| !kept.contains(line)).collect();
        let mut remaining: Vec<_> =
            mentions(text).filter(|(line, _)| kept.contains(line)).map(|(_, number)| number).collect();
        // A line may still have a mention after it has been edited.
        for (edited, _) in mentions(after).filter(|(line, _)| !present.contains(line)) {
            let original = changed.iter().max_by_key(|(line, _)| similarity(line, edited));
            remaining.extend(original.map(|(_, number)| number));
        }
        remaining.sort_unstable();
        remaining.dedup();
        let afterwards: Vec<_> = mentions(after).map(|(_, number)| number).collect();
        let row = |label: &str, numbers: &[usize]| {
            format!("  {label}  {}, {}", path.escape_debug(), describe_lines(numbers))
        };
        let mut rows = Vec::new();
        if !changed.is_empty() {
            rows.push(row(CHANGED, &changed.iter().map(|(_, number)| *number).collect::<Vec<_>>()));
        }
        match (remaining.is_empty(), remaining == afterwards) {
            (true, _) => {}
            (false, true) => rows.push(row(NOT_CHANGED, &remaining)),
            (false, false) => rows.push(format!(
                "{} (after the run, {})",
                row(NOT_CHANGED, &remaining),
                describe_lines(&afterwards)
            )),
        }
        rows
    }
}

fn entries(node: &Node, directory: &str) -> anyhow::Result<Vec<String>> {
    Ok(node.list(directory)?.iter().map(|name| format!("{directory}/{name}")).collect())
}

/// Returns the number of words that two lines share.
fn similarity(line: &str, other: &str) -> usize {
    let [words, other_words] =
        [line, other].map(|line| line.split([' ', '\t', ',', ':']).collect::<BTreeSet<_>>());
    words.intersection(&other_words).count()
}

fn describe_lines(numbers: &[usize]) -> String {
    let listed = numbers.iter().take(MAX_LISTED_LINES).map(usize::to_string).collect::<Vec<_>>().join(", ");
    match numbers.len() {
        1 => format!("line {listed}"),
        count if count <= MAX_LISTED_LINES => format!("lines {listed}"),
        count => format!("lines {listed} and {} more", count - MAX_LISTED_LINES),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::edit::Edit;

    #[test]
    fn every_mention_is_listed_without_its_text() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/edited", "key oldhost\nsecret oldhost\nkey oldhost oldhost\n");
        fake.write("/etc/shortened", "obsolete oldhost\nsecret oldhost\n");
        fake.write("/etc/ssh/ssh_host_rsa_key.pub", "ssh-rsa AAAA root@oldhost\n");
        fake.write("/etc/generated", "oldhost\n");
        fake.write(
            "/etc/deep/down/unknown",
            b"\xff\n".iter().chain(&b"oldhost\n".repeat(10)).copied().collect::<Vec<_>>(),
        );
        fake.write("/etc/pve/priv/unknown.cfg", "oldhost");
        fake.write("/etc/lvm/archive/history", "oldhost");
        fake.write("/etc/logrotate.d/sddc-pve", "oldhost");
        fake.write("/usr/local/bin/large", vec![0; MAX_FILE_SIZE as usize + 1]);
        let edits = [
            Edit::new("/etc/edited", |text| text.replace("key oldhost", "key newhost")),
            Edit::new("/etc/shortened", |text| text.replace("obsolete oldhost\n", "")),
        ];
        let search = Search {
            is_mention: &|line| line.contains("oldhost"),
            previews: &edit::preview_all(&fake.node(), &edits).unwrap(),
            regenerated: &["/etc/generated".to_owned()],
            includes_shared: true,
        };
        let expected = [
            "  will be changed  /etc/edited, lines 1, 3",
            "  will be changed  /etc/generated, line 1",
            "  will be changed  /etc/shortened, line 1",
            "  yours to check   /etc/deep/down/unknown, lines 2, 3, 4, 5, 6, 7, 8, 9 and 2 more",
            "  yours to check   /etc/edited, lines 2, 3",
            "  yours to check   /etc/shortened, line 2 (after the run, line 1)",
            "  not searched     /usr/local/bin/large, which is too large",
            "  yours to check   /etc/pve/priv/unknown.cfg, line 1",
            "  not known        /etc/pve/priv/unknown.cfg",
        ];
        assert_eq!(search.rows(&fake.node()).unwrap(), expected);
        assert_eq!(Search { includes_shared: false, ..search }.rows(&fake.node()).unwrap(), expected[..7]);
    }
}
