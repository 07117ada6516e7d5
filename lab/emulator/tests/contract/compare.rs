//! Replays the command of a transcript on a node, so that its result can be compared with the recording. Values that
//! were specific to the recorded nodes (tickets, fingerprints, task IDs) are replaced with those of the current nodes.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use regex::Regex;

use crate::containers::Containers;
use crate::terminal;
use crate::transcript::{Outcome, Transcript, Transport};

/// Timeout for a command on a terminal. No recorded command took longer.
const TERMINAL_TIMEOUT: Duration = Duration::from_secs(180);

/// Values that the nodes have issued so far. They replace the recorded values in later requests.
#[derive(Default)]
pub struct IssuedValues {
    /// Cookies and CSRF tokens by address and user.
    tickets: BTreeMap<(String, String), (String, String)>,
    /// API token secrets by token name.
    tokens: BTreeMap<String, String>,
    /// The latest task of each type.
    tasks: BTreeMap<String, String>,
}

/// Runs the transcript's command.
pub fn run(lab: &Containers, issued: &mut IssuedValues, transcript: &Transcript) -> Outcome {
    let outcome = match transcript.transport() {
        Transport::Shell(input) => {
            let command = substitute(lab, issued, transcript.command());
            // Loop device numbers depend on the host. Each recorded node had exactly one disk.
            let disk = format!("/dev/disk/by-id/virtio-{}-disk1", transcript.node());
            let loop_device_pattern = Regex::new(r"/dev/loop[012]\b").expect("valid regex");
            shell(lab, transcript.node(), &loop_device_pattern.replace_all(&command, disk), &input)
        }
        Transport::Terminal(answers) => {
            let command = substitute(lab, issued, transcript.command());
            // rexpect opens a terminal without echo, whereas the recorded terminals had it enabled.
            let command = format!("stty echo; {command}");
            let command = lab.command(transcript.node(), &["bash", "-c", &command], true);
            let (exit, stdout) = terminal::run(command, &answers, TERMINAL_TIMEOUT);
            let stdout = lab.to_recorded_addresses(&stdout);
            Outcome { exit, stdout, stderr: String::new() }
        }
        Transport::Https(request) => https(lab, issued, transcript, &request),
        Transport::Other => {
            panic!(
                "{}: this recording is not a single command and cannot be replayed: list it in not_modelled.txt",
                transcript.path
            )
        }
    };
    issued.remember(&outcome);
    outcome
}

/// Runs a shell command on a node.
pub fn shell(lab: &Containers, node: &str, command: &str, input: &str) -> Outcome {
    let output = run_with_input(lab.command(node, &["bash", "-c", command], false), input.as_bytes());
    let text = |bytes: &[u8]| lab.to_recorded_addresses(&String::from_utf8_lossy(bytes));
    Outcome {
        exit: output.status.code().map_or("signal".to_owned(), |code| code.to_string()),
        stdout: text(&output.stdout),
        stderr: text(&output.stderr),
    }
}

/// Runs a scenario's own shell command and returns its standard output. Panics with the output if the command fails.
pub fn run_ok(lab: &Containers, node: &str, command: &str) -> String {
    let outcome = shell(lab, node, command, "");
    assert_eq!(outcome.exit, "0", "{node}: {command}: {}{}", outcome.stdout, outcome.stderr);
    outcome.stdout
}

/// Waits until a shell condition holds on a node.
pub fn wait_until(lab: &Containers, node: &str, condition: &str, timeout: Duration) {
    let start = Instant::now();
    loop {
        let outcome = shell(lab, node, condition, "");
        if outcome.exit == "0" {
            return;
        }
        assert!(
            start.elapsed() < timeout,
            "{node}: {condition}: still false after {timeout:?}: {}{}",
            outcome.stdout,
            outcome.stderr
        );
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn run_with_input(mut command: Command, input: &[u8]) -> Output {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.stdin(if input.is_empty() { Stdio::null() } else { Stdio::piped() });
    let mut child = command.spawn().expect("the command starts");
    if let Some(mut pipe) = child.stdin.take() {
        // A command that does not read its input closes the pipe early.
        let _ = pipe.write_all(input);
    }
    child.wait_with_output().expect("the command exits")
}

/// Sends a raw request. The status line and headers are returned in `stdout`, and the body in `stderr`.
fn exchange(lab: &Containers, address: &str, request: &str) -> Outcome {
    let output = run_with_input(lab.https(address), lab.to_actual_addresses(request).as_bytes());
    let response = lab.to_recorded_addresses(&String::from_utf8_lossy(&output.stdout));
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let Some((head, body)) = response.split_once("\r\n\r\n") else {
        return Outcome { exit: "no response".to_owned(), stdout: response, stderr };
    };
    let status = head.split(' ').nth(1).unwrap_or_default();
    Outcome { exit: format!("HTTP {status}"), stdout: head.replace('\r', ""), stderr: body.to_owned() }
}

fn https(lab: &Containers, issued: &mut IssuedValues, transcript: &Transcript, request: &str) -> Outcome {
    let host_pattern = Regex::new(r"(?m)^Host: (.+)$").expect("valid regex");
    let host = host_pattern
        .captures(request)
        .map(|captures| captures[1].to_owned())
        .expect("every request has a Host header");
    let (head, body) = request.split_once("\n\n").unwrap_or((request.trim_end_matches('\n'), ""));
    let mut head = substitute(lab, issued, head);
    let body = substitute(lab, issued, body);
    let user_pattern = Regex::new(r"PVEAuthCookie=PVE%3A(.+?)%3A[0-9A-F]{8}").expect("valid regex");
    if let Some(user) = user_pattern.captures(&head).map(|captures| captures[1].replace("%40", "@")) {
        let (cookie, csrf) = ticket(lab, issued, &host, &user);
        let header_pattern = Regex::new(r"(?m)(PVEAuthCookie=).*$").expect("valid regex");
        head = header_pattern.replace(&head, format!("${{1}}{cookie}")).into_owned();
        let header_pattern = Regex::new(r"(?m)(CSRFPreventionToken: ).*$").expect("valid regex");
        head = header_pattern.replace(&head, format!("${{1}}{csrf}")).into_owned();
    }
    let length_pattern = Regex::new(r"(?m)^Content-Length: \d+$").expect("valid regex");
    head = length_pattern.replace(&head, format!("Content-Length: {}", body.len())).into_owned();
    let request = format!("{}\r\n\r\n{body}", head.replace('\n', "\r\n"));
    let outcome = exchange(lab, &host, &request);
    if outcome.exit == "no response" {
        panic!("{}: {host} did not respond: {}{}", transcript.path, outcome.stdout, outcome.stderr);
    }
    outcome
}

/// Returns a ticket for this user. It is valid on the node that issued it and in that node's cluster.
fn ticket(lab: &Containers, issued: &mut IssuedValues, host: &str, user: &str) -> (String, String) {
    let key = (host.to_owned(), user.to_owned());
    if let Some(ticket) = issued.tickets.get(&key) {
        return ticket.clone();
    }
    let body = format!("username={}&password=Secret123%21", user.replace('@', "%40"));
    let request = format!(
        "POST /api2/json/access/ticket HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let outcome = exchange(lab, host, &request);
    let value: serde_json::Value = serde_json::from_str(&outcome.stderr)
        .unwrap_or_else(|_| panic!("{user} cannot log in to {host}: {} {}", outcome.exit, outcome.stdout));
    let text = |name: &str| value["data"][name].as_str().unwrap_or_default().to_owned();
    let encoded = text("ticket").replace('%', "%25").replace('+', "%2B").replace('/', "%2F");
    let encoded = encoded.replace('=', "%3D").replace(':', "%3A").replace('@', "%40");
    let ticket = (encoded, text("CSRFPreventionToken"));
    issued.tickets.insert(key, ticket.clone());
    ticket
}

/// Returns the fingerprint of the certificate that a host currently serves, or `None` if it does not respond.
pub fn fingerprint(lab: &Containers, host: &str) -> Option<String> {
    let mut command = lab.https(&format!("{host}:8006"));
    command.arg("--fingerprint");
    let output = run_with_input(command, b"");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Substitutes the current fingerprints, token secrets and task IDs into a recorded command or request.
fn substitute(lab: &Containers, issued: &IssuedValues, text: &str) -> String {
    let fingerprint_pattern =
        Regex::new(r"(?i)(?:[0-9a-f]{2}(?::|%3A)){31}[0-9a-f]{2}").expect("valid regex");
    let target_pattern = Regex::new(r"(?:pvecm add |hostname[= ])(\S+?)(?:[& ]|$)").expect("valid regex");
    let mut text = text.to_owned();
    if let (Some(matched), Some(host)) = (fingerprint_pattern.find(&text), target_pattern.captures(&text)) {
        let recorded = matched.as_str().to_owned();
        // Keep the recorded fingerprint if it is deliberately bogus or if the host does not exist.
        let is_bogus = recorded.replace("%3A", ":").starts_with("AA:AA:");
        if let Some(mut current) = fingerprint(lab, &host[1]).filter(|_| !is_bogus) {
            if recorded.contains("%3A") {
                current = current.replace(':', "%3A");
            } else if recorded == recorded.to_lowercase() {
                current = current.to_lowercase();
            }
            text = text.replace(&recorded, &current);
        }
    }
    let token_pattern = Regex::new(r"(PVEAPIToken=(\S+?)=)[0-9a-f]{8}-[0-9a-f-]{27}").expect("valid regex");
    if let Some(matched) = token_pattern.captures(&text)
        && let Some(secret) = issued.tokens.get(&matched[2]).filter(|_| !matched[0].contains("00000000-"))
    {
        text = token_pattern.replace(&text, format!("${{1}}{secret}")).into_owned();
    }
    let task_pattern = Regex::new(r"UPID%3A(\w+)%3A\w+%3A\w+%3A\w+%3A(\w+)%3A").expect("valid regex");
    let replaced = task_pattern.replace_all(&text, |matched: &regex::Captures<'_>| {
        issued
            .tasks
            .get(&format!("{} {}", &matched[1], &matched[2]))
            .cloned()
            .unwrap_or_else(|| matched[0].to_owned())
    });
    replaced.into_owned()
}

impl IssuedValues {
    /// Discards the cached tickets. A node that has joined a cluster or been recreated no longer accepts them.
    pub fn forget_tickets(&mut self) {
        self.tickets.clear();
    }

    fn remember(&mut self, outcome: &Outcome) {
        let task_pattern = Regex::new(r"UPID:(\w+):\w+:\w+:\w+:(\w+):").expect("valid regex");
        for text in [&outcome.stdout, &outcome.stderr] {
            for captures in task_pattern.captures_iter(text) {
                self.tasks
                    .insert(format!("{} {}", &captures[1], &captures[2]), captures[0].replace(':', "%3A"));
            }
        }
        if let Ok(value) = serde_json::from_str::<serde_json::Value>(&outcome.stdout)
            && let (Some(name), Some(secret)) = (value["full-tokenid"].as_str(), value["value"].as_str())
        {
            self.tokens.insert(name.to_owned(), secret.to_owned());
        }
    }
}
