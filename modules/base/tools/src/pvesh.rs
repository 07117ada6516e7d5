//! `pvesh`, the command-line client of the Proxmox VE API. It is used to change cluster settings and to query
//! information that no file provides. A call takes one to two seconds.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Deadline, Node, Output};
use secrecy::{ExposeSecret, SecretString};
use serde::de::DeserializeOwned;

/// Timeout for one call. pvesh may wait up to 14 s for a lock before it gives up.
const TIMEOUT: Duration = Duration::from_secs(60);

/// pvesh needs a UTF-8 locale to read non-ASCII arguments (PVE/JSONSchema.pm, `get_options`).
const LOCALE: &str = "LC_ALL=C.UTF-8";

/// The equivalent of /usr/bin/pvesh, but with additional arguments read from standard input. There is no other way to
/// pass a secret without exposing it.
const PVESH_WITH_STDIN: &str = r"push @ARGV, split(/\0/, do { local $/; <STDIN> }); require PVE::CLI::pvesh; PVE::CLI::pvesh->run_cli_handler()";

/// An error that Proxmox VE sporadically reports for a valid number, before it has changed anything. Whether its Rust
/// library treats the number as a string depends on the order of a Perl hash (perlmod's `RSPL_type_flags`). Such a call
/// is retried up to [`MAX_RETRIES`] times.
const NUMBER_AS_STRING_ERROR: &str = "invalid type: string";
const MAX_RETRIES: usize = 8;

/// A function that changes the setting with the given ID without the API.
pub type DirectEdit = fn(&Node, &str) -> anyhow::Result<()>;

/// An API call that changes a setting.
#[derive(Clone, Debug)]
pub struct Change {
    /// A description of the change for messages, such as `create the user ansible@pve`.
    pub description: String,
    args: Vec<String>,
    secret: Option<(&'static str, SecretString)>,
    direct_edit: Option<(DirectEdit, String)>,
}

impl Change {
    /// Creates a change without parameters. `verb` is `create`, `set` or `delete`.
    pub fn new(description: impl Into<String>, verb: &str, path: impl Into<String>) -> Self {
        let args = vec![verb.to_owned(), path.into()];
        Self { description: description.into(), args, secret: None, direct_edit: None }
    }

    /// Creates a change for which the installed version of Proxmox VE has no API call. It calls `edit` with `id`.
    pub fn without_api(description: String, edit: DirectEdit, id: String) -> Self {
        Self { description, args: Vec::new(), secret: None, direct_edit: Some((edit, id)) }
    }

    /// Adds a parameter. To pass a list, add the same parameter several times.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<String>) -> Self {
        self.args.extend([format!("--{key}"), value.into()]);
        self
    }

    /// Adds a parameter that must not appear on the command line.
    #[must_use]
    pub fn with_secret(self, key: &'static str, value: SecretString) -> Self {
        Self { secret: Some((key, value)), ..self }
    }

    /// Runs the call. Its output may contain a secret, and its exit code does not prove success.
    pub fn run(&self, node: &Node) -> anyhow::Result<Output> {
        self.run_within(node, TIMEOUT)
    }

    /// Like [`Self::run`], for a call that may take longer than most.
    pub fn run_within(&self, node: &Node, timeout: Duration) -> anyhow::Result<Output> {
        if let Some((edit, id)) = &self.direct_edit {
            edit(node, id).with_context(|| format!("cannot {}", self.description))?;
            return Ok(Output { code: Some(0), ..Output::default() });
        }
        let args = self.args.iter().map(String::as_str);
        let cmd = match &self.secret {
            None => Cmd::new("env", [LOCALE, "pvesh"].into_iter().chain(args), timeout),
            Some((key, value)) => Cmd::new(
                "env",
                [LOCALE, "perl", "-e", PVESH_WITH_STDIN, "--"].into_iter().chain(args),
                timeout,
            )
            .stdin(format!("--{key}\0{}", value.expose_secret()).into()),
        };
        let mut output = node.run(&cmd)?;
        for _ in 0..MAX_RETRIES {
            if !output.stderr.contains(NUMBER_AS_STRING_ERROR) {
                break;
            }
            output = node.run(&cmd)?;
        }
        Ok(output)
    }
}

/// Applies the changes that `plan` returns. A change has succeeded once `plan` no longer returns it. Each change is
/// self-contained, so if a run is interrupted, the next run applies the remaining changes.
pub fn apply(
    node: &Node,
    deadline: Deadline,
    plan: impl Fn() -> anyhow::Result<Vec<Change>>,
) -> anyhow::Result<()> {
    for change in plan()? {
        let description = &change.description;
        ensure!(
            !deadline.is_expired(node),
            "timed out before the step to {description}: run this again to continue"
        );
        let output = change.run(node)?;
        let is_pending = plan()?.iter().any(|pending| pending.description == *description);
        ensure!(!is_pending, "Proxmox VE failed to {description}: {}", reason(&output));
    }
    if let Some(pending) = plan()?.first() {
        bail!(
            "another user or process is changing the same settings, and the step to {} is still pending: run this again",
            pending.description
        );
    }
    Ok(())
}

/// Queries the API. `parameters` are command-line arguments, such as `["--content", "backup"]`.
pub fn get<T: DeserializeOwned>(node: &Node, path: &str, parameters: &[&str]) -> anyhow::Result<T> {
    let args = [&["get", path], parameters, &["--output-format", "json"]].concat();
    let output = node.run(&Cmd::new("pvesh", args, TIMEOUT))?;
    ensure!(output.is_success(), "{}", reason(&output));
    // A storage plugin may print other lines before the response.
    let response = output.stdout.lines().last().unwrap_or_default();
    serde_json::from_str(response).with_context(|| format!("cannot parse the API response for {path}"))
}

/// Returns the error message of a failed call, without the usage text that follows an invalid parameter.
pub fn reason(output: &Output) -> String {
    let lines = output.stderr.lines().map(str::trim).take_while(|line| !line.starts_with("pvesh "));
    let lines: Vec<&str> =
        lines.filter(|line| !line.is_empty() && !line.starts_with("400 Parameter verification")).collect();
    if lines.is_empty() { "no reason was given".to_owned() } else { lines.join(" | ") }
}
