//! Parses a golden transcript into its header, its sections and the information needed to replay it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the directory that holds the transcripts. The path is also valid for the simulator, which shares this file.
pub fn golden_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lab/emulator/tests/golden")
}

/// One recorded command.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    /// The path relative to the golden directory, without `.txt`.
    pub path: String,
    header: BTreeMap<String, String>,
    sections: Vec<(String, String)>,
}

/// How a command was sent to its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Through a shell without a terminal, with this standard input.
    Shell(String),
    /// Through a terminal, with these answers to its prompts.
    Terminal(Vec<Answer>),
    /// As a raw request over TLS.
    Https(String),
    /// Not a single command: the recording covers several events over time, or was made by hand.
    Other,
}

/// The input that was typed at a prompt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// A regular expression that matches the end of the screen output.
    pub prompt: String,
    /// The typed text, or `None` for the interrupt key.
    pub input: Option<String>,
}

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The exit status or HTTP status, such as `0`, `255` or `HTTP 200`.
    pub exit: String,
    /// Standard output, the screen output, or the status line and headers of the response.
    pub stdout: String,
    /// Standard error, or the body of the response.
    pub stderr: String,
}

impl Transcript {
    pub fn load(path: &str) -> Transcript {
        let file = golden_dir().join(format!("{path}.txt"));
        let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        Transcript { path: path.to_owned(), ..Transcript::parse(&text) }
    }

    fn parse(text: &str) -> Transcript {
        let mut transcript = Transcript::default();
        let mut key = String::new();
        for line in text.split_inclusive('\n') {
            if let Some(name) = line.strip_circumfix("===== ", " =====\n") {
                transcript.sections.push((name.to_owned(), String::new()));
            } else if let Some((_, section)) = transcript.sections.last_mut() {
                match line.strip_prefix("\\ no newline at end") {
                    Some(_) => section.truncate(section.len().saturating_sub(1)),
                    None => section.push_str(line),
                }
            } else if let Some((name, value)) = line.strip_prefix("# ").and_then(|line| line.split_once(": "))
            {
                key = name.to_owned();
                transcript.header.insert(key.clone(), value.trim_end_matches('\n').to_owned());
            } else if let Some(value) = transcript.header.get_mut(&key) {
                value.push('\n');
                value.push_str(line.trim_end_matches('\n'));
            }
        }
        transcript
    }

    pub fn get(&self, key: &str) -> &str {
        self.header.get(key).map_or("", String::as_str)
    }

    pub fn node(&self) -> &str {
        self.get("node")
    }

    pub fn command(&self) -> &str {
        self.get("command")
    }

    pub fn section(&self, name: &str) -> Option<&str> {
        self.sections
            .iter()
            .find(|(section_name, _)| section_name.starts_with(name))
            .map(|(_, text)| text.as_str())
    }

    pub fn transport(&self) -> Transport {
        let via = self.get("via");
        if let Some(request) = self.section("request") {
            return Transport::Https(request.to_owned());
        }
        if via.contains("pty)") {
            return Transport::Terminal(
                self.section("answers").unwrap_or_default().lines().filter_map(parse_answer).collect(),
            );
        }
        if let (true, Some(input)) = (self.section("stdout").is_some(), standard_input(via)) {
            return Transport::Shell(input);
        }
        Transport::Other
    }

    /// Returns the recorded result in the same form as the result of a replay.
    pub fn outcome(&self) -> Outcome {
        let text = |name: &str| self.section(name).unwrap_or_default().to_owned();
        let (stdout, stderr) = match self.transport() {
            Transport::Https(_) => (text("response head"), text("response body")),
            Transport::Terminal(_) => (text("terminal"), String::new()),
            _ => (text("stdout"), text("stderr")),
        };
        Outcome { exit: self.get("exit").to_owned(), stdout, stderr }
    }
}

fn standard_input(via: &str) -> Option<String> {
    if let Some((_, rest)) = via.split_once("stdin b'") {
        return Some(rest.strip_suffix('\'')?.replace("\\n", "\n"));
    }
    (via.contains("no pty") || via.starts_with("nsenter")).then(String::new)
}

/// Parses a line such as `0.94s prompt /password for '[^']*': / -> sent 'wrong'`.
fn parse_answer(line: &str) -> Option<Answer> {
    let (prompt, input) = line.split_once(" prompt /")?.1.rsplit_once("/ -> sent ")?;
    let input = input.strip_circumfix('\'', '\'').map(str::to_owned);
    Some(Answer { prompt: prompt.to_owned(), input })
}

/// Returns the paths of all transcripts.
pub fn all() -> Vec<String> {
    let mut paths = Vec::new();
    collect(&golden_dir(), "", &mut paths);
    paths.sort();
    paths
}

fn collect(directory: &Path, prefix: &str, paths: &mut Vec<String>) {
    for entry in fs::read_dir(directory).expect("the golden directory is readable") {
        let entry = entry.expect("the golden directory is readable");
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = if prefix.is_empty() { name.clone() } else { format!("{prefix}/{name}") };
        if entry.path().is_dir() {
            collect(&entry.path(), &path, paths);
        } else if let Some(transcript_path) = path.strip_suffix(".txt") {
            paths.push(transcript_path.to_owned());
        }
    }
}

/// Whether a path matches a pattern in which `*` stands for any sequence of characters.
pub fn glob_matches(pattern: &str, path: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == path,
        Some((prefix, rest)) => path.strip_prefix(prefix).is_some_and(|remainder| {
            (0..=remainder.len())
                .filter(|index| remainder.is_char_boundary(*index))
                .any(|index| glob_matches(rest, &remainder[index..]))
        }),
    }
}

/// Tests the parser behaviour on which the suite depends. Called before anything else.
pub fn check_parser() {
    let wrong_password = Transcript::load("07-add-errors/wrong-password");
    let expected = Answer { prompt: "password for '[^']*': ".into(), input: Some("wrong".into()) };
    match wrong_password.transport() {
        Transport::Terminal(answers) => assert_eq!((answers.len(), &answers[0]), (2, &expected)),
        other => panic!("expected wrong-password to use a terminal, but got {other:?}"),
    }
    assert!(wrong_password.outcome().stdout.ends_with("\n401 authentication failure\n"));
    let piped = Transcript::load("07-add-errors/no-pty-wrong-password-on-stdin");
    assert_eq!(piped.transport(), Transport::Shell("wrong\n".into()));
    let response = Transcript::load("02-http-standalone/ticket-GET-config-nodes").outcome();
    assert_eq!((response.exit.as_str(), response.stderr.as_str()), ("HTTP 200", "{\"data\":[]}"));
    let multi_line = Transcript::load("40-pmxcfs/replication-visibility");
    assert!(multi_line.command().ends_with("\nX"), "a command can span several lines");
    assert!(glob_matches("1*/a*c", "12/abc") && !glob_matches("1*/a*c", "12/abd"));
}
