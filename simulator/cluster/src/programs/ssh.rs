//! SSH between nodes, and the key files that decide who may log in as root.

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::{Cmd, Output};

use super::{Ran, fail};
use crate::network;
use crate::process::Process;
use crate::random::Random;
use crate::world::World;

const KEY_FILES: [&str; 2] = ["/root/.ssh/authorized_keys", "/root/.ssh/authorized_keys2"];

/// Returns a line for a well-formed RSA public key.
pub fn public_key(random: &mut Random, host: &str) -> String {
    let blob =
        [b"\0\0\0\x07ssh-rsa\0\0\0\x03\x01\0\x01\0\0\x01\x01\0\xc1".as_slice(), &random.bytes(255)].concat();
    format!("ssh-rsa {} root@{host}\n", STANDARD.encode(blob))
}

impl World {
    /// Whether a node gives root a shell for the public key in this line.
    pub fn accepts_key(&self, node: usize, key_line: &str) -> bool {
        let Some(key) = key_line.split_whitespace().nth(1) else { return false };
        let mut files = KEY_FILES.iter().filter_map(|path| self.text(node, path));
        files.any(|text| text.lines().any(|line| line.starts_with("ssh-") && line.contains(key)))
    }
}

/// Runs a command on another member, with the options that Proxmox VE uses.
pub fn run(process: &Process, cmd: &Cmd, args: &[&str]) -> Ran {
    let Some(login) = args.iter().position(|arg| arg.starts_with("root@")) else { return Ok(None) };
    let Ok(address) = args[login]["root@".len()..].parse() else { return Ok(None) };
    let target = match network::connect(process, SocketAddr::new(address, 22), cmd.timeout) {
        Ok(target) => target,
        Err(error) => return fail(255, &format!("ssh: connect to host {address} port 22: {error}\n")),
    };
    let known_hosts = args
        .iter()
        .find_map(|arg| arg.strip_prefix("UserKnownHostsFile="))
        .unwrap_or("/etc/ssh/ssh_known_hosts");
    let (known_keys, own_key) = (process.text(known_hosts), process.text("/root/.ssh/id_rsa.pub"));
    let mut world = process.enter()?;
    let host_key = world.text(target, "/etc/ssh/ssh_host_rsa_key.pub").unwrap_or_default();
    if !known_keys.zip(host_key.split(' ').nth(1)).is_some_and(|(known, key)| known.contains(key)) {
        return fail(255, "Host key verification failed.\n");
    }
    if !own_key.is_some_and(|key| world.accepts_key(target, &key)) {
        return fail(255, &format!("root@{address}: Permission denied (publickey,password).\n"));
    }
    let (script, input, timeout) = (args[login + 1..].join(" "), cmd.input().to_owned(), cmd.timeout);
    world.log(target, &format!("runs {script} for another node"));
    drop(world);
    let (sender, receiver) = std::sync::mpsc::channel();
    let pid = Process::spawn(&process.simulation, target, "sshd", move |session| {
        _ = sender.send(run_script(session, &script, &input, timeout))
    });
    if !process.wait_for(cmd.timeout, move |world| !world.processes.contains_key(&pid))? {
        return Err(std::io::ErrorKind::TimedOut.into());
    }
    match receiver.try_recv() {
        Ok(output) => Ok(Some(output)),
        Err(_) => fail(255, &format!("Connection to {address} closed by remote host.\n")),
    }
}

/// Runs commands that are separated by semicolons, as the remote shell would.
fn run_script(session: &Process, script: &str, input: &str, timeout: Duration) -> Output {
    let mut result = Output::default();
    for command in script.split(';') {
        let mut words = command.split_whitespace();
        let program = words.next().unwrap_or_default().trim_start_matches("/usr/sbin/");
        let output = super::run(session, &Cmd::new(program, words, timeout).stdin(input.into()));
        let output = output.unwrap_or_else(|error| super::output(127, "", &error.to_string()));
        result = Output {
            code: output.code,
            stdout: result.stdout + &output.stdout,
            stderr: result.stderr + &output.stderr,
        };
    }
    result
}
