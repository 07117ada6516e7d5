//! Runs commands on another member over SSH, with the same options that Proxmox VE uses for a migration
//! (PVE/SSHInfo.pm).

use std::time::Duration;

use anyhow::Context;
use host::pmxcfs::MEMBERS;
use host::{Cmd, Node, Output};

/// How long a member may take to accept a connection, however long the command itself may run.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the address that a member announces through pmxcfs.
pub fn address(node: &Node, name: &str) -> anyhow::Result<String> {
    let mut members = super::pmxcfs::members(node)?;
    let address = members.nodelist.remove(name).and_then(|member| member.ip);
    address.with_context(|| format!("{MEMBERS} has no address for {name}"))
}

/// Runs a command in root's shell on a member.
pub fn run(node: &Node, name: &str, command: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    run_at(node, name, &address(node, name)?, command, timeout)
}

/// Runs a command on this node if it is the member `name`, and otherwise over SSH. The arguments must be plain words.
pub fn run_on(node: &Node, name: &str, command: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    match command.split_first() {
        Some((program, args)) if name == super::names::own_name(node)? => {
            Ok(node.run(&Cmd::new(program, args.iter().copied(), timeout))?)
        }
        _ => run(node, name, command, timeout),
    }
}

/// Like [`run`], but connects to the given address of that member.
pub fn run_at(
    node: &Node,
    name: &str,
    address: &str,
    command: &[&str],
    timeout: Duration,
) -> anyhow::Result<Output> {
    run_with_options(node, name, address, &[], command, timeout)
}

/// Like [`run_at`], but ignores this node's SSH client configuration. Proxmox VE does not, so this is only for finding
/// out why a login fails.
pub fn run_without_config(
    node: &Node,
    name: &str,
    address: &str,
    command: &[&str],
    timeout: Duration,
) -> anyhow::Result<Output> {
    run_with_options(node, name, address, &["-F", "/dev/null"], command, timeout)
}

fn run_with_options(
    node: &Node,
    name: &str,
    address: &str,
    options: &[&str],
    command: &[&str],
    timeout: Duration,
) -> anyhow::Result<Output> {
    let (login, alias) = (format!("root@{address}"), format!("HostKeyAlias={name}"));
    let known_hosts = format!("/etc/pve/nodes/{name}/ssh_known_hosts");
    let (has_known_hosts, known_hosts_option) =
        (node.exists(&known_hosts), format!("UserKnownHostsFile={known_hosts}"));
    let mut args = vec!["-e", "none", "-o", "BatchMode=yes", "-o", &alias];
    if has_known_hosts {
        args.extend(["-o", &known_hosts_option, "-o", "GlobalKnownHostsFile=none"]);
    }
    let connect_option = format!("ConnectTimeout={}", CONNECT_TIMEOUT.as_secs());
    if timeout > CONNECT_TIMEOUT {
        args.extend(["-o", &connect_option]);
    }
    args.extend(options);
    args.push(&login);
    args.extend(command);
    Ok(node.run(&Cmd::new("ssh", args, timeout))?)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_long_command_does_not_wait_as_long_for_its_connection() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.on(|_, cmd| Some(Ok(Output { code: Some(0), stdout: cmd.line(), stderr: String::new() })));
        let output = run_at(&fake.node(), "pve2", "10.88.0.12", &["true"], Duration::from_hours(1)).unwrap();
        assert!(output.stdout.ends_with("-o ConnectTimeout=60 root@10.88.0.12 true"), "{}", output.stdout);
    }
}
