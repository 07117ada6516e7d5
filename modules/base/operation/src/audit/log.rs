//! Reads and verifies a node's complete audit log, including rotated files. It checks that no line was altered, that
//! each line contains the hash of the previous one, and that the log was not truncated. The systemd journal keeps a
//! copy of each line, which reveals lines removed from the end of the file.

use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Node};
use result_docs::Documented;
use serde::Serialize;
use serde_json::Value;

use super::{INITIAL_HASH, LOG, hash};

const DIR: &str = "/var/log";
const TIMEOUT: Duration = Duration::from_secs(20);

/// The content of an audit log and the result of verifying it.
#[derive(Clone, Debug, Default, Serialize, Documented, PartialEq)]
pub struct AuditLog {
    /// Whether the log is intact: no line was modified or removed, and each line chains to the previous one.
    pub ok: bool,
    /// The audit log files, oldest first.
    pub files: Vec<String>,
    /// The total number of lines in all files.
    pub lines: usize,
    /// Whether the log goes back to the first operation. If not, older lines were rotated out.
    pub is_complete: bool,
    /// The problems that were found, each with its file and line.
    pub findings: Vec<String>,
    /// The most recent entries, in chronological order.
    #[result(like = Vec<super::Line>)]
    pub entries: Vec<Value>,
}

/// Reads and verifies the audit log.
pub fn read(node: &Node) -> anyhow::Result<AuditLog> {
    let mut log = AuditLog::default();
    let mut expected: Option<String> = None;
    for (name, is_compressed) in files(node)? {
        let text = content(node, &name, is_compressed)?;
        for (index, line) in text.lines().enumerate() {
            let location = format!("{name} line {}", index + 1);
            log.lines += 1;
            let entry: Option<Value> = serde_json::from_str(line).ok();
            match (entry.as_ref().and_then(previous_hash), &expected) {
                (None, _) => log.findings.push(format!("{location} is not a valid entry")),
                (Some(recorded_hash), None) => log.is_complete = recorded_hash == INITIAL_HASH,
                (Some(recorded), Some(hash)) if recorded != hash => log.findings.push(format!(
                    "{location} does not follow the previous line: one of the two was modified, or lines between them \
                     were removed"
                )),
                _ => {}
            }
            log.entries.extend(entry);
            expected = Some(hash(line));
        }
        log.files.push(name);
    }
    let missing = count_missing(&log, &journal_entries(node));
    if missing > 0 {
        log.findings.push(format!(
            "the journal has entries that are missing from the log files ({missing} in total): lines were \
                 removed"
        ));
    }
    log.ok = log.findings.is_empty();
    Ok(log)
}

/// Returns the last line of the most recently rotated file.
pub(super) fn last_rotated_line(node: &Node) -> anyhow::Result<Option<String>> {
    let Some((name, is_compressed)) = files(node)?.into_iter().rev().find(|(name, _)| name != LOG) else {
        return Ok(None);
    };
    Ok(content(node, &name, is_compressed)?.lines().next_back().map(str::to_owned))
}

/// Returns the paths of the log files, oldest first, and whether each is compressed. logrotate gives the newest file
/// the lowest number.
fn files(node: &Node) -> anyhow::Result<Vec<(String, bool)>> {
    let base = LOG.rsplit('/').next().unwrap_or(LOG);
    let mut log_files: Vec<(u32, String, bool)> = Vec::new();
    for name in node.list(DIR)? {
        let Some(rest) = name.strip_prefix(base) else { continue };
        let (number, is_compressed) = match rest.strip_suffix(".gz") {
            Some(number) => (number, true),
            None => (rest, false),
        };
        let number = if number.is_empty() {
            Some(0)
        } else {
            number.strip_prefix('.').and_then(|digits| digits.parse().ok())
        };
        log_files.extend(number.map(|number| (number, format!("{DIR}/{name}"), is_compressed)));
    }
    log_files.sort_by_key(|(number, ..)| std::cmp::Reverse(*number));
    Ok(log_files.into_iter().map(|(_, name, is_compressed)| (name, is_compressed)).collect())
}

fn content(node: &Node, name: &str, is_compressed: bool) -> anyhow::Result<String> {
    if is_compressed {
        return Ok(node.run_ok(&Cmd::new("gzip", ["-dc", name], TIMEOUT))?.stdout);
    }
    Ok(node.read(name).with_context(|| format!("cannot read audit log {name:?}"))?.unwrap_or_default())
}

/// Counts the entries of the systemd journal that the log should contain but does not. A complete log should contain
/// all of them. Otherwise older ones may have been rotated out, so counting starts at the first entry that the log
/// contains or, if it contains none, at the newest entry.
fn count_missing(log: &AuditLog, journal: &[Value]) -> usize {
    let start = if log.is_complete {
        0
    } else {
        let first_logged = journal.iter().position(|entry| log.entries.contains(entry));
        first_logged.unwrap_or(journal.len().saturating_sub(1))
    };
    journal[start..].iter().filter(|entry| !log.entries.contains(entry)).count()
}

/// Returns the newest audit entries in the systemd journal, oldest first. Only entries logged by root count, because
/// any user can log under any tag. The list is empty if there is no journal or if its entries have expired. Entries
/// that could not be written to a file have no hash and are skipped.
fn journal_entries(node: &Node) -> Vec<Value> {
    let args = ["_UID=0", "-t", "sddc-pve", "-n", "500", "-o", "cat", "--no-pager", "-q"];
    let stdout =
        node.run(&Cmd::new("journalctl", args, TIMEOUT)).map(|output| output.stdout).unwrap_or_default();
    let entries = stdout.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    entries.filter(|entry| previous_hash(entry).is_some()).collect()
}

/// Returns the hash of the previous line, as recorded in an entry.
fn previous_hash(entry: &Value) -> Option<&str> {
    entry.get("previous")?.as_str()
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use host::Output;

    use super::super::{Entry, append};
    use super::*;

    fn node_with_entries(results: &[&str]) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        write(&fake, results);
        fake
    }

    fn write(fake: &Fake, results: &[&str]) {
        for result in results {
            append(&fake.node(), Entry { result: (*result).into(), ..Entry::default() }).unwrap();
        }
    }

    fn rotate(fake: &Fake, destination: &str) {
        std::fs::rename(fake.path(LOG), fake.path(destination)).unwrap();
    }

    #[test]
    fn the_chain_survives_rotation_and_compression() {
        let fake = node_with_entries(&["failed", "succeeded"]);
        rotate(&fake, "/var/log/pve-cluster-audit.jsonl.2.gz");
        fake.on(|machine, cmd| {
            let path = cmd.line().strip_prefix("gzip -dc ")?.to_owned();
            Some(Ok(Output { code: Some(0), stdout: machine.read(&path), stderr: String::new() }))
        });
        write(&fake, &["succeeded", "rolled_back"]);
        rotate(&fake, "/var/log/pve-cluster-audit.jsonl.1");
        // logrotate creates a new, empty file.
        fake.write(LOG, "");
        write(&fake, &["succeeded"]);
        let log = read(&fake.node()).unwrap();
        assert_eq!((log.ok, log.lines, log.is_complete), (true, 5, true), "{log:?}");
        std::fs::remove_file(fake.path("/var/log/pve-cluster-audit.jsonl.2.gz")).unwrap();
        let log = read(&fake.node()).unwrap();
        assert_eq!((log.ok, log.lines, log.is_complete), (true, 3, false), "{log:?}");
        std::fs::remove_file(fake.path("/var/log/pve-cluster-audit.jsonl.1")).unwrap();
        write(&fake, &["succeeded"]);
        assert!(read(&fake.node()).unwrap().ok);
    }

    #[test]
    fn modified_removed_and_truncated_lines_are_reported() {
        let findings = |edit: &dyn Fn(Vec<&str>) -> Vec<String>| {
            let fake = node_with_entries(&["failed", "succeeded", "refused"]);
            let text = fake.machine().read(LOG);
            fake.answer("journalctl _UID=0 -t sddc-pve -n 500 -o cat --no-pager -q", 0, &text);
            fake.write(
                LOG,
                edit(text.lines().collect()).iter().map(|line| format!("{line}\n")).collect::<String>(),
            );
            read(&fake.node()).unwrap().findings
        };
        let to_owned = |lines: Vec<&str>| lines.into_iter().map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(findings(&|lines| to_owned(lines)), Vec::<String>::new());
        let changed =
            findings(&|lines| to_owned(lines).iter().map(|line| line.replace("failed", "good")).collect());
        assert!(
            changed[0].starts_with("/var/log/pve-cluster-audit.jsonl line 2 does not follow"),
            "{changed:?}"
        );
        let removed = findings(&|lines| vec![lines[0].to_owned(), lines[2].to_owned()]);
        assert!(removed[0].contains("line 2 does not follow"), "{removed:?}");
        let shortened = findings(&|lines| to_owned(lines[..2].to_vec()));
        assert_eq!(
            shortened,
            ["the journal has entries that are missing from the log files (1 in total): lines were removed"]
        );
        // A removal is also detected after further lines were appended that chain correctly to the remaining ones.
        let forged = findings(&|lines| {
            let first_line = lines[0].to_owned();
            let mut later: Value = serde_json::from_str(lines[2]).unwrap();
            later["previous"] = Value::from(hash(&first_line));
            vec![first_line, later.to_string()]
        });
        assert!(forged[0].contains("lines were removed"), "{forged:?}");
        let emptied = findings(&|_| Vec::new());
        assert_eq!(
            emptied,
            ["the journal has entries that are missing from the log files (1 in total): lines were removed"]
        );
        let truncated = findings(&|lines| vec![lines[0].to_owned(), lines[1][..20].to_owned()]);
        assert!(truncated[0].contains("line 2 is not a valid entry"), "{truncated:?}");
    }

    #[test]
    fn a_log_that_does_not_exist_yet_is_valid() {
        let log = read(&Fake::standalone("pve1", "10.88.0.11").node()).unwrap();
        assert_eq!((log.ok, log.lines), (true, 0));
    }

    #[test]
    fn a_log_that_cannot_be_written_is_reported_before_anything_is_done() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        super::super::ensure_writable(&fake.node()).unwrap();
        assert_eq!(fake.node().list("/var/log").unwrap(), ["pve-cluster-audit.jsonl"]);
        std::fs::remove_file(fake.path(LOG)).unwrap();
        std::fs::create_dir_all(fake.path(LOG)).unwrap();
        let error = super::super::ensure_writable(&fake.node()).unwrap_err().to_string();
        assert!(error.contains("nothing was done") && error.contains("audit=best_effort"), "{error}");
    }
}
