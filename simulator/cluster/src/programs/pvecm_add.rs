//! `pvecm add`, through the API or over SSH. It makes its changes in the same order as pve-cluster 9.1 does
//! (PVE/CLI/pvecm.pm, and `join` and `finish_join` in PVE/Cluster/Setup.pm), and like that it syncs nothing.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use host::https::{Exchange, Fingerprint, Purpose, Request, percent_encode};
use host::{Cmd, ExposeSecret, FileSystem, Host, Output, PromptAction, PromptResponder};
use serde_json::{Value, json};

use super::{option, output, pvecm};
use crate::node::corosync::{AUTHKEY, LOCAL_CONF};
use crate::node::pmxcfs::{DATABASE, SHARED_CONF};
use crate::process::Process;

const BACKUP_DIRECTORY: &str = "/var/lib/pve-cluster/backup";
/// The timeout of PVE/APIClient/LWP.pm.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A running `pvecm add`.
struct Join<'a> {
    process: &'a Process,
    cmd: &'a Cmd,
    peer: &'a str,
    options: &'a [&'a str],
    deadline: Duration,
}

/// Runs the command with its input from `cmd`.
pub fn run(process: &Process, cmd: &Cmd) -> io::Result<Output> {
    let mut lines = cmd.input().lines();
    run_on_terminal(process, cmd, &mut |_, _| PromptAction::Answer(lines.next().unwrap_or_default().into()))
}

/// Runs the command, and lets `responder` answer its prompts.
pub fn run_on_terminal(
    process: &Process,
    cmd: &Cmd,
    responder: &mut PromptResponder<'_>,
) -> io::Result<Output> {
    let args: Vec<_> = cmd.args.iter().map(String::as_str).collect();
    let ["add", peer, options @ ..] = args.as_slice() else {
        return Ok(output(255, "", "400 not enough arguments"));
    };
    let join =
        Join { process, cmd, peer, options, deadline: process.monotonic().saturating_add(cmd.timeout) };
    process.pause(pvecm::PERL_START_TIME)?;
    let files = if options.contains(&"--use_ssh") { join.ask_over_ssh() } else { join.ask_api(responder) };
    match files.and_then(|files| join.finish(&files)) {
        Ok(()) => {
            Ok(output(0, &format!("successfully added node '{}' to cluster.\n", process.node_name()), ""))
        }
        Err(error) if error.kind() == ErrorKind::TimedOut => Err(error),
        Err(error) if error.kind() == ErrorKind::Interrupted => {
            Ok(Output { code: None, ..Output::default() })
        }
        // A failure inside a worker task does not affect the exit code.
        Err(error) => Ok(output(0, "", &error.to_string())),
    }
}

/// Returns the files that a member sends to a joining node. As in the API, each byte of the key is one character.
pub fn cluster_files(member: &Process) -> io::Result<Value> {
    let key: String = member.files().read(AUTHKEY)?.into_iter().map(char::from).collect();
    let conf = String::from_utf8_lossy(&member.files().read(SHARED_CONF)?).into_owned();
    Ok(json!({"corosync_authkey": key, "corosync_conf": conf}))
}

/// Shows a prompt. The caller kills the program if it does not answer.
fn prompt(responder: &mut PromptResponder<'_>, text: &str) -> io::Result<String> {
    let answer = [false, true].into_iter().find_map(|is_silent| match responder(text, is_silent) {
        PromptAction::Answer(answer) => Some(Ok(answer.expose_secret().to_owned())),
        PromptAction::Kill => Some(Err(ErrorKind::Interrupted.into())),
        PromptAction::Wait => None,
    });
    answer.unwrap_or(Err(ErrorKind::TimedOut.into()))
}

impl Join<'_> {
    /// Returns the time until the caller kills the program.
    fn remaining(&self) -> io::Result<Duration> {
        let is_cancelled = self.cmd.cancel.as_ref().is_some_and(|flag| flag.load(Ordering::SeqCst));
        let remaining = self.deadline.saturating_sub(self.process.monotonic());
        if is_cancelled || remaining.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(remaining) }
    }

    /// Runs another program, and returns its output if it succeeds.
    fn run(&self, line: &str) -> io::Result<String> {
        let (program, args) = line.split_once(' ').unwrap_or_default();
        let result = super::run(self.process, &Cmd::new(program, args.split(' '), self.remaining()?));
        self.remaining()?;
        match result.map_err(io::Error::other)? {
            output if output.is_success() => Ok(output.stdout),
            output => Err(io::Error::other(format!("command '{line}' failed: {}", output.stderr))),
        }
    }

    /// Returns the options that the member needs to add the node, without their dashes.
    fn node_options(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs =
            self.options.as_chunks().0.iter().map(|[name, value]| (name.trim_start_matches('-'), *value));
        pairs.filter(|(name, _)| !["fingerprint", "use_ssh"].contains(name))
    }

    /// Checks that the node may join, and sets up root's keys.
    fn prepare(&self) -> io::Result<()> {
        let process = self.process;
        let has_guests = process.text("/etc/pve/.vmlist").is_some_and(|list| list.contains("ids"));
        let is_corosync_running = process.enter()?.corosync(process.node).is_some();
        if process.exists(AUTHKEY) || process.exists(SHARED_CONF) || has_guests || is_corosync_running {
            return Err(io::Error::other("Check if node may join a cluster failed!"));
        }
        pvecm::create_root_key(process)?;
        pvecm::link_root_keys(process)
    }

    fn ask_api(&self, responder: &mut PromptResponder<'_>) -> io::Result<Value> {
        let password =
            prompt(responder, &format!("Please enter superuser (root) password for '{}': ", self.peer))?;
        self.prepare()?;
        let pin = match option(self.options, "--fingerprint") {
            Some(text) => text.parse().map_err(io::Error::other)?,
            None => self.confirm_certificate(responder)?,
        };
        let form = format!("username=root%40pam&password={}", percent_encode(&password));
        let session = self.request(pin, &Value::Null, "/access/ticket", Some(form))?;
        self.request(pin, &session, "/cluster/config/apiversion", None)?;
        let fields = self.node_options().map(|(name, value)| format!("{name}={}", percent_encode(value)));
        let path = format!("/cluster/config/nodes/{}", self.process.node_name());
        self.request(pin, &session, &path, Some(fields.collect::<Vec<_>>().join("&")))
    }

    fn confirm_certificate(&self, responder: &mut PromptResponder<'_>) -> io::Result<Fingerprint> {
        let fingerprint = self.exchange(Purpose::Certificate)?.certificate;
        let question = format!(
            "The authenticity of host '{}' can't be established.\nX509 SHA256 key fingerprint is {fingerprint}.\n\
             Are you sure you want to continue connecting (yes/no)? ",
            self.peer
        );
        match prompt(responder, &question)?.as_str() {
            "yes" => Ok(fingerprint),
            _ => Err(io::Error::other("500 certificate verify failed")),
        }
    }

    fn exchange(&self, purpose: Purpose) -> io::Result<host::https::Reply> {
        let address = SocketAddr::new(self.peer.parse().map_err(io::Error::other)?, 8006);
        let reply = self.process.https(&Exchange {
            address,
            purpose,
            timeout: self.remaining()?.min(REQUEST_TIMEOUT),
        });
        self.remaining().and(reply.map_err(io::Error::other))
    }

    /// Sends a POST request if there is a form, and otherwise a GET request.
    fn request(
        &self,
        pin: Fingerprint,
        session: &Value,
        path: &str,
        form: Option<String>,
    ) -> io::Result<Value> {
        let request = Request {
            method: if form.is_some() { "POST" } else { "GET" },
            path: format!("/api2/json{path}"),
            ticket: session["ticket"].as_str().map(|ticket| percent_encode(ticket).into()),
            csrf: session["CSRFPreventionToken"].as_str().map(Into::into),
            form: form.map(Into::into),
        };
        let reply = self.exchange(Purpose::Request { pin, request })?;
        match reply.status.unwrap_or_default() {
            (200, _) => Ok(serde_json::from_str::<Value>(&reply.body)?["data"].take()),
            (code, reason) => Err(io::Error::other(format!("{code} {reason}"))),
        }
    }

    fn ask_over_ssh(&self) -> io::Result<Value> {
        self.prepare()?;
        let ssh = |command: &str| self.run(&format!("ssh root@{} {command}", self.peer));
        // ssh-copy-id copies nothing if it can already log in.
        ssh("exit")?;
        ssh("pvecm apiver")?;
        let options: String = self.node_options().map(|(name, value)| format!(" --{name} {value}")).collect();
        ssh(&format!("pvecm addnode {} --force 1{options}", self.process.node_name()))?;
        let files = ssh(&format!("rsync --server --sender -logpqe.LsfxCIvu . {AUTHKEY} {SHARED_CONF}"))?;
        Ok(serde_json::from_str(&files)?)
    }

    fn finish(&self, files: &Value) -> io::Result<()> {
        let process = self.process;
        let [key, conf] =
            ["corosync_authkey", "corosync_conf"].map(|name| files[name].as_str().unwrap_or_default());
        process.write_like_pve(AUTHKEY, key.chars().map(|byte| byte as u8).collect::<Vec<_>>())?;
        process.write_like_pve(LOCAL_CONF, conf)?;
        self.run("systemctl stop pve-cluster")?;
        let time = process.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        match self.back_up_database(time) {
            Ok(()) => process.remove_file(DATABASE)?,
            Err(_) => process.rename(DATABASE, &format!("{DATABASE}.{time}.bak"))?,
        }
        self.run("systemctl start corosync pve-cluster")?;
        while !process.enter()?.is_pmxcfs_quorate(process.node) {
            process.pause(self.remaining()?.min(Duration::from_secs(1)))?;
        }
        pvecm::update_certificates(process, true)?;
        self.run("systemctl reload-or-restart pvedaemon pveproxy").map(drop)
    }

    fn back_up_database(&self, time: u64) -> io::Result<()> {
        self.process.create_dir_all(BACKUP_DIRECTORY, 0o700)?;
        let dump = self.run(&format!("sqlite3 {DATABASE} .dump"))?;
        self.process.write_in_place(&format!("{BACKUP_DIRECTORY}/config-{time}.sql.gz"), dump)
    }
}
