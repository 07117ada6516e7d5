//! The SSH client, with which one node runs a command on another.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::Cmd;

use super::{Ran, fail, option, sshd};
use crate::network;
use crate::process::Process;
use crate::random::Random;

/// How many keep-alive messages may go unanswered (ssh_config(5), `ServerAliveCountMax`).
const KEEP_ALIVE_COUNT: u32 = 3;

/// Returns a line for a well-formed RSA public key.
pub fn public_key(random: &mut Random, host: &str) -> String {
    let blob =
        [b"\0\0\0\x07ssh-rsa\0\0\0\x03\x01\0\x01\0\0\x01\x01\0\xc1".as_slice(), &random.bytes(255)].concat();
    format!("ssh-rsa {} root@{host}\n", STANDARD.encode(blob))
}

/// Runs a command on another node.
pub fn run(process: &Process, cmd: &Cmd, args: &[&str]) -> Ran {
    if args == ["-V"] {
        return fail(0, "OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025\n");
    }
    let Some(login) = args.iter().position(|arg| arg.contains('@')) else { return Ok(None) };
    let (user, host) = args[login].split_once('@').unwrap_or_default();
    let Ok(address) = host.parse() else { return Ok(None) };
    let settings = settings(process, &args[..login], host);
    let setting = |name: &str| settings.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let seconds = |name: &str| setting(name).and_then(|text| text.parse().ok()).map(Duration::from_secs);
    let connect_timeout = seconds("ConnectTimeout").map_or(cmd.timeout, |timeout| timeout.min(cmd.timeout));
    let target = match network::connect(process, SocketAddr::new(address, 22), connect_timeout) {
        Ok(target) => target,
        Err(error) => return fail(255, &format!("ssh: connect to host {address} port 22: {error}\n")),
    };
    let known_keys = process.text(setting("UserKnownHostsFile").unwrap_or("/etc/ssh/ssh_known_hosts"));
    let identity = option(&args[..login], "-i").or(setting("IdentityFile")).unwrap_or("/root/.ssh/id_rsa");
    let own_key = public_half(process, identity).unwrap_or_default();
    let world = process.enter()?;
    let host_key = world.text(target, "/etc/ssh/ssh_host_rsa_key.pub").unwrap_or_default();
    if !known_keys.zip(host_key.split(' ').nth(1)).is_some_and(|(known, key)| known.contains(key)) {
        return fail(255, "Host key verification failed.\n");
    }
    let Some(key) = world.authorise(target, user, &own_key, world.nodes[process.node].addresses[0]) else {
        return fail(255, &format!("{user}@{address}: Permission denied (publickey,password).\n"));
    };
    drop(world);
    let (script, input, timeout) = (args[login + 1..].join(" "), cmd.input().to_owned(), cmd.timeout);
    let session = move |session: &Process| sshd::run_session(session, &key, &script, &input, timeout);
    let patience = seconds("ServerAliveInterval").map_or(timeout, |interval| interval * KEEP_ALIVE_COUNT);
    match network::serve(process, target, sshd::SESSION_PROCESS, timeout, patience, session) {
        Err(error) if error.kind() != ErrorKind::TimedOut => {
            fail(255, &format!("Connection to {address} closed by remote host.\n"))
        }
        result => result.map(Some),
    }
}

/// Returns the `NAME=VALUE` settings for a host, from the command line and then from root's configuration.
fn settings(process: &Process, options: &[&str], host: &str) -> Vec<String> {
    let mut settings: Vec<_> = options.iter().map(|option| (*option).to_owned()).collect();
    let config = process.text(option(options, "-F").unwrap_or("/root/.ssh/config")).unwrap_or_default();
    let mut is_matching = true;
    for line in config.lines() {
        match line.strip_prefix("Host ") {
            Some(pattern) => is_matching = pattern == host || pattern == "*",
            None if is_matching => settings.push(line.to_owned()),
            None => {}
        }
    }
    settings
}

/// Returns the public key of an identity file. The private keys that the model itself creates are only placeholders.
fn public_half(process: &Process, path: &str) -> Option<String> {
    match process.text(path).map(ssh_key::PrivateKey::from_openssh) {
        Some(Ok(key)) => key.public_key().to_openssh().ok(),
        _ => process.text(&format!("{path}.pub")),
    }
}
