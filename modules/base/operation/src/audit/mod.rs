//! The audit log, which records who did what to the cluster. Each operation adds one JSON line, containing the hash of
//! the previous line, to a file that only root can read and to the systemd journal. An entry has no field that could
//! hold a secret. The hash chain continues across log rotation: the first line of a new file contains the hash of the
//! last line of the old one.

pub mod log;

use std::io::SeekFrom;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
pub use formats::dates::format_utc;
use host::{Access, Cmd, Deadline, File, Node};
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The path of the audit log.
pub const LOG: &str = "/var/log/pve-cluster-audit.jsonl";
const LOCK: &str = "/run/sddc-pve/audit.lock";
/// The path and content of a test file that shows whether the disk accepts writes. It is larger than any log line.
const PROBE: (&str, [u8; 8192]) = ("/var/log/.pve-cluster-audit.probe", [b' '; 8192]);
/// The value that the very first line contains in place of the previous line's hash.
const INITIAL_HASH: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The audit record of one finished operation.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq)]
pub struct Entry {
    /// The node on which the operation ran.
    pub node: String,
    /// The cluster name.
    pub cluster: String,
    /// The kind of operation, such as V(join) or V(issue_token).
    pub operation: String,
    /// The method that was used, such as V(brokered).
    pub method: Option<String>,
    /// The ID of the credential that was used, never the credential itself.
    pub credential: Option<String>,
    /// The nodes affected by the operation.
    pub subjects: Vec<String>,
    /// The user, the sudo user and the controller's address.
    #[serde(rename = "who")]
    pub caller: Origin,
    /// V(succeeded), V(failed), V(rolled_back) or V(refused).
    pub result: String,
    /// The duration in seconds.
    pub duration: f64,
    /// The ID of the operation's journal.
    pub id: Option<String>,
}

impl Entry {
    /// Creates an entry for the given cluster and subjects.
    pub fn for_cluster(cluster: &str, subjects: Vec<String>) -> Self {
        Self { cluster: cluster.to_owned(), subjects, ..Self::default() }
    }
}

/// The identity of the caller who requested an operation, as far as this process can determine it.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Documented)]
pub struct Origin {
    /// The user that the program runs as.
    pub user: Option<String>,
    /// The user who invoked sudo.
    pub sudo_user: Option<String>,
    /// The source address of the SSH connection.
    pub controller: Option<String>,
}

#[derive(Serialize, Documented)]
struct Line {
    /// The time at which the operation finished, in UTC.
    time: String,
    #[serde(flatten)]
    entry: Entry,
    /// The hash of the previous line.
    previous: String,
}

impl Origin {
    /// Determines the caller from the environment of this process.
    pub fn detect(node: &Node) -> Self {
        Self {
            user: node.env_var("USER").or_else(|| node.env_var("LOGNAME")),
            sudo_user: node.env_var("SUDO_USER"),
            controller: ssh_connection(node).and_then(|text| text.split(' ').next().map(str::to_owned)),
        }
    }
}

/// Returns the SSH connection that started this process, as reported by sshd (ssh(1), SSH_CONNECTION): the client's
/// address and port, followed by the server's.
pub fn ssh_connection(node: &Node) -> Option<String> {
    let from_env = node.env_var("SSH_CONNECTION").or_else(|| node.env_var("SSH_CLIENT"));
    from_env.or_else(|| ssh_connection_of_parents(node))
}

/// Looks for `SSH_CONNECTION` in the ancestor processes. sudo removes it from the environment, but the process that
/// sshd started still has it. The outermost ancestor is used, because its value is the hardest for the caller to alter.
fn ssh_connection_of_parents(node: &Node) -> Option<String> {
    let mut outermost = None;
    let mut process = "self".to_owned();
    while let Ok(Some(status)) = node.read(&format!("/proc/{process}/status")) {
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")).map_or("0", str::trim);
        if parent == "0" || parent == process {
            break;
        }
        parent.clone_into(&mut process);
        let environment = node.read(&format!("/proc/{process}/environ")).ok().flatten().unwrap_or_default();
        let connection =
            environment.split('\0').find_map(|variable| variable.strip_prefix("SSH_CONNECTION="));
        outermost = connection.map(str::to_owned).or(outermost);
    }
    outermost
}

/// Returns the message for a change that was made but could not be appended to the audit log.
pub fn not_audited_message(error: &anyhow::Error) -> String {
    format!(
        "not audited, except for the line that \"journalctl -t sddc-pve\" shows: {error:#}; check that {LOG} is \
         writable"
    )
}

/// Appends an entry to the log file and the systemd journal. A failure to write to the journal is ignored, because the
/// file is the authoritative record.
pub fn append(node: &Node, entry: Entry) -> anyhow::Result<()> {
    let unchained = serde_json::to_string(&entry).unwrap_or_default();
    let appended = append_chained(node, entry);
    // If the file cannot be written, still record the entry in the journal, outside the hash chain.
    let text = appended.as_deref().unwrap_or(&unchained);
    let args = ["-t", "sddc-pve", "-p", "authpriv.notice"];
    let _ = node.run(&Cmd::new("logger", args, Duration::from_secs(2)).stdin(text.to_owned().into()));
    appended.map(drop)
}

/// Appends the entry to the file, linked to the previous line, and returns the new line.
fn append_chained(node: &Node, entry: Entry) -> anyhow::Result<String> {
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    node.create_private_dir("/var/log")?;
    let lock = node.lock(LOCK, Deadline::after(node, Duration::from_secs(5)))?;
    let mut file = open(node)?;
    let previous = last_line(&mut *file).with_context(|| format!("cannot read audit log {LOG:?}"))?;
    let previous = match previous {
        None => log::last_rotated_line(node)?,
        line => line,
    };
    let now = node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let line = Line {
        time: format_utc(now),
        entry,
        previous: previous.map_or(INITIAL_HASH.to_owned(), |previous_line| hash(&previous_line)),
    };
    let mut text = serde_json::to_string(&line).context("cannot serialise the audit entry as JSON")?;
    text.push('\n');
    append_line(&mut *file, &text).with_context(|| format!("cannot append to audit log {LOG:?}"))?;
    drop(lock);
    Ok(text)
}

/// Appends a line completely or not at all. It starts on a new line even if a power failure truncated the previous one.
fn append_line(file: &mut dyn File, line: &str) -> std::io::Result<()> {
    let length = file.seek(SeekFrom::End(0))?;
    let mut last_byte = *b"\n";
    if length > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last_byte)?;
    }
    let text = if last_byte == *b"\n" { line.to_owned() } else { format!("\n{line}") };
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync());
    if written.is_err() {
        file.set_len(length)?;
    }
    written
}

/// Fails if the audit log is not writable at the moment. Call this before making any change.
pub fn ensure_writable(node: &Node) -> anyhow::Result<()> {
    ensure_writable_or(node, "set audit=best_effort to continue without auditing")
}

/// Like [`ensure_writable`], but the error suggests `alternative` in addition to making the log writable.
pub fn ensure_writable_or(node: &Node, alternative: &str) -> anyhow::Result<()> {
    let remedy = "free up disk space, or find out why the file is not writable";
    let probe = || -> anyhow::Result<()> {
        node.create_private_dir("/var/log")?;
        open(node)?;
        let (path, content) = PROBE;
        let written = node.write(path, &content, host::FileMode::Private);
        node.remove(path)?;
        written.map(|_| ())
    };
    probe().map_err(|error| {
        anyhow::anyhow!(
            "the audit log cannot be written, so nothing was done: {error:#}; {remedy}; {alternative}"
        )
    })
}

fn open(node: &Node) -> anyhow::Result<Box<dyn File>> {
    node.files().open(LOG, Access::Append).with_context(|| format!("cannot open audit log {LOG:?}"))
}

fn hash(line: &str) -> String {
    Sha256::digest(line.trim_end_matches('\n')).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the last line. Only the end of the file is read, since a line is only a few hundred bytes long.
fn last_line(file: &mut dyn File) -> std::io::Result<Option<String>> {
    let length = file.seek(SeekFrom::End(0))?;
    file.seek(SeekFrom::Start(length.saturating_sub(64 << 10)))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail)?;
    let tail = String::from_utf8_lossy(&tail);
    Ok(tail.lines().next_back().map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use fake::Fake;

    use super::*;

    fn entry(result: &str) -> Entry {
        Entry {
            node: "pve1".into(),
            cluster: "oracle".into(),
            operation: "create".into(),
            result: result.into(),
            ..Entry::default()
        }
    }

    #[test]
    fn the_ssh_client_of_a_sudo_caller_is_found_in_the_parent_processes() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert_eq!(ssh_connection_of_parents(&fake.node()), None);
        for (process, parent, environment) in [
            ("self", "7", ""),
            ("7", "6", "SUDO_USER=ops\0"),
            ("6", "5", "SSH_CONNECTION=1.2.3.4 5 6 7\0"),
            ("5", "1", "HOME=/home/ops\0SSH_CONNECTION=10.88.0.1 50 10.88.0.11 22\0"),
            ("1", "0", "PATH=/bin\0"),
        ] {
            fake.write(&format!("/proc/{process}/status"), format!("Name:\tx\nPPid:\t{parent}\n"));
            fake.write(&format!("/proc/{process}/environ"), environment);
        }
        let origin = Origin::detect(&fake.node());
        assert_eq!(origin.controller.as_deref(), Some("10.88.0.1"));
    }

    #[test]
    fn an_entry_goes_to_the_journal_unchained_if_the_file_is_unwritable() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::create_dir_all(fake.path(LOG)).unwrap();
        let logged = std::sync::Arc::new(std::sync::Mutex::new(String::new()));
        let captured = logged.clone();
        fake.on(move |_, cmd| {
            (cmd.program == "logger").then(|| {
                captured.lock().unwrap().push_str(cmd.input());
                Ok(host::Output { code: Some(0), ..host::Output::default() })
            })
        });
        append(&fake.node(), entry("succeeded")).unwrap_err();
        let logged_entry: serde_json::Value = serde_json::from_str(&logged.lock().unwrap()).unwrap();
        assert_eq!(
            (logged_entry["result"].as_str(), logged_entry.get("previous")),
            (Some("succeeded"), None),
            "{logged_entry}"
        );
    }

    #[test]
    fn lines_are_chained_and_readable_only_by_root() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        for result in ["failed", "succeeded", "succeeded"] {
            append(&node, entry(result)).unwrap();
        }
        let text = node.read(LOG).unwrap().unwrap();
        let audit_log = log::read(&node).unwrap();
        assert_eq!((audit_log.ok, audit_log.lines, audit_log.is_complete), (true, 3, true), "{audit_log:?}");
        assert!(text.starts_with("{\"time\":\"2026-11-22T"), "{text}");
        assert_eq!(std::fs::metadata(fake.path(LOG)).unwrap().permissions().mode() & 0o7777, 0o600);
    }

    #[test]
    fn a_line_truncated_by_a_power_failure_does_not_corrupt_the_next_one() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        append(&node, entry("failed")).unwrap();
        let text = node.read(LOG).unwrap().unwrap();
        fake.write(LOG, format!("{text}{{\"time\":\"2026"));
        append(&node, entry("succeeded")).unwrap();
        let audit_log = log::read(&node).unwrap();
        assert_eq!((audit_log.lines, audit_log.entries.len()), (3, 2), "{audit_log:?}");
        assert_eq!(audit_log.findings, ["/var/log/pve-cluster-audit.jsonl line 2 is not a valid entry"]);
    }

    #[test]
    fn utc_dates_handle_leap_years() {
        for (seconds, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_795_359_600, "2026-11-22T15:00:00Z"),
            (u64::MAX, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(format_utc(seconds), expected);
        }
    }
}
