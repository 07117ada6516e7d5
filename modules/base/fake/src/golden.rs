//! Reads transcripts recorded on a real PVE 9.1 cluster, which the emulator is also based on. A transcript consists of
//! header lines followed by sections.

use std::path::PathBuf;

/// Returns the standard output of a case, such as `12-three-nodes/pve1/quorumtool-s`.
pub fn stdout(case: &str) -> String {
    section(case, "stdout")
}

/// Returns the standard error of a case.
pub fn stderr(case: &str) -> String {
    section(case, "stderr")
}

/// Returns the exit code of a case.
pub fn exit(case: &str) -> i32 {
    let text = text(case);
    let line = text.lines().find_map(|line| line.strip_prefix("# exit: "));
    line.and_then(|code| code.trim().parse().ok()).unwrap_or_else(|| panic!("{case} has no exit code"))
}

/// Returns the file that a case printed with `cat`, without any output that follows it.
pub fn file_in(case: &str) -> String {
    let text = stdout(case);
    // corosync.conf ends with a closing brace and an empty line, and that sequence never occurs in the output after it.
    match text.rfind("}\n\n") {
        Some(position) => text[..position + 3].to_owned(),
        None => text,
    }
}

fn section(case: &str, name: &str) -> String {
    let text = text(case);
    let heading = format!("===== {name} =====\n");
    let start = text.find(&heading).unwrap_or_else(|| panic!("{case} has no {name} section")) + heading.len();
    let rest = &text[start..];
    let body = &rest[..rest.find("\n===== ").map_or(rest.len(), |position| position + 1)];
    let body = if rest.starts_with("===== ") { "" } else { body };
    body.trim_suffix("\n\\ no newline at end\n").to_owned()
}

fn text(case: &str) -> String {
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../lab/emulator/tests/golden");
    let path = PathBuf::from(golden).join(format!("{case}.txt"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
