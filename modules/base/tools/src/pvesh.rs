//! `pvesh`, Proxmox VE's API at a shell: for changes to the cluster's settings, and for what no file says. A call takes one or two
//! seconds.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Deadline, Node, Output};
use secrecy::{ExposeSecret, SecretString};
use serde::de::DeserializeOwned;

/// What a call may take: it waits up to 14 s for a lock that it does not get.
const LIMIT: Duration = Duration::from_secs(60);

/// Without a locale it would not read letters beyond ASCII (PVE/JSONSchema.pm, `get_options`).
const LOCALE: &str = "LC_ALL=C.UTF-8";

/// All that /usr/bin/pvesh does, with further arguments from standard input: it has no other way to take a secret unseen.
const FED: &str = r"push @ARGV, split(/\0/, do { local $/; <STDIN> }); require PVE::CLI::pvesh; PVE::CLI::pvesh->run_cli_handler()";

/// What Proxmox VE says now and then of a correct number, before it has changed anything: whether its Rust library takes one for a
/// text depends on the order of a Perl hash (perlmod's `RSPL_type_flags`). Such a call is repeated so many times.
const NUMBER_AS_TEXT: &str = "invalid type: string";
const REPEATS: usize = 8;

/// One call that changes something.
#[derive(Clone, Debug)]
pub struct Change {
    /// What it does, for people: `make the user ansible@pve`.
    pub line: String,
    words: Vec<String>,
    secret: Option<(&'static str, SecretString)>,
}

impl Change {
    /// `verb` is `create`, `set` or `delete`.
    pub fn new(line: impl Into<String>, verb: &str, path: impl Into<String>) -> Self {
        Self { line: line.into(), words: vec![verb.to_owned(), path.into()], secret: None }
    }

    /// With a parameter; a list is one parameter several times.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<String>) -> Self {
        self.words.extend([format!("--{key}"), value.into()]);
        self
    }

    /// With a parameter that stays out of the command line.
    #[must_use]
    pub fn with_secret(self, key: &'static str, value: SecretString) -> Self {
        Self { secret: Some((key, value)), ..self }
    }

    /// Runs it. Its output may have a secret, and its exit code proves nothing.
    pub fn run(&self, node: &Node) -> anyhow::Result<Output> {
        let words = self.words.iter().map(String::as_str);
        let cmd = match &self.secret {
            None => Cmd::new("env", [LOCALE, "pvesh"].into_iter().chain(words), LIMIT),
            Some((key, value)) => {
                Cmd::new("env", [LOCALE, "perl", "-e", FED, "--"].into_iter().chain(words), LIMIT)
                    .stdin(format!("--{key}\0{}", value.expose_secret()).into())
            }
        };
        let mut output = node.run(&cmd)?;
        for _ in 0..REPEATS {
            if !output.stderr.contains(NUMBER_AS_TEXT) {
                break;
            }
            output = node.run(&cmd)?;
        }
        Ok(output)
    }
}

/// Makes the changes that `plan` finds, each of which counts when `plan` no longer finds it. Each is whole in itself, so a run that is
/// cut off is finished by the next.
pub fn apply(
    node: &Node,
    deadline: Deadline,
    plan: impl Fn() -> anyhow::Result<Vec<Change>>,
) -> anyhow::Result<()> {
    for change in plan()? {
        let line = &change.line;
        ensure!(!deadline.is_expired(node), "there was no time left to {line}: run this again to continue");
        let output = change.run(node)?;
        let is_left = plan()?.iter().any(|left| left.line == *line);
        ensure!(!is_left, "Proxmox VE failed to {line}: {}", reason(&output));
    }
    if let Some(left) = plan()?.first() {
        bail!("somebody else is changing the same settings: it remains to {}: run this again", left.line);
    }
    Ok(())
}

/// Asks the API; `parameters` are words, as in `["--content", "backup"]`.
pub fn get<T: DeserializeOwned>(node: &Node, path: &str, parameters: &[&str]) -> anyhow::Result<T> {
    let words = [&["get", path], parameters, &["--output-format", "json"]].concat();
    let output = node.run(&Cmd::new("pvesh", words, LIMIT))?;
    ensure!(output.is_success(), "{}", reason(&output));
    // A storage's plugin may print before the answer.
    let answer = output.stdout.lines().last().unwrap_or_default();
    serde_json::from_str(answer)
        .with_context(|| format!("the answer of the API for {path} is not as expected"))
}

/// Why a call failed, without the usage that follows a wrong parameter.
pub fn reason(output: &Output) -> String {
    let lines = output.stderr.lines().map(str::trim).take_while(|line| !line.starts_with("pvesh "));
    let lines: Vec<&str> =
        lines.filter(|line| !line.is_empty() && !line.starts_with("400 Parameter verification")).collect();
    if lines.is_empty() { "it gave no reason".to_owned() } else { lines.join(" | ") }
}
