//! The hosts on the command line, and what `prerequisites.sh` finds on them.

use std::fs;
use std::path::{Path, PathBuf};
use std::slice::SliceIndex;

use anyhow::{Result, ensure};
use xtask::command::Cmd;

/// The number of Proxmox VE nodes. A further host provides the quorum device.
pub const NODE_COUNT: usize = 3;
const USAGE: &str = "usage: cargo xtask disposable [-oSSH_OPTION…] root@ADDRESS root@ADDRESS root@ADDRESS [root@QNETD_ADDRESS]";

pub struct Hosts {
    destinations: Vec<String>,
    options: Vec<String>,
    known_hosts: PathBuf,
}

impl Hosts {
    pub fn parse(args: &[String], dir: &Path) -> Result<Self> {
        let (options, destinations): (Vec<String>, Vec<String>) =
            args.iter().cloned().partition(|arg| arg.starts_with("-o"));
        let is_address = |destination: &String| {
            destination.strip_prefix("root@").is_some_and(|text| text.parse::<std::net::Ipv4Addr>().is_ok())
        };
        let is_unique = |(index, destination): (usize, &String)| !destinations[..index].contains(destination);
        ensure!(
            [NODE_COUNT, NODE_COUNT + 1].contains(&destinations.len())
                && destinations.iter().all(is_address)
                && destinations.iter().enumerate().all(is_unique)
                && !options.iter().any(|option| option.contains(char::is_whitespace)),
            "{USAGE}\nEach host needs its own IPv4 address, and an option must not contain spaces."
        );
        Ok(Self { destinations, options, known_hosts: dir.join("known_hosts") })
    }

    /// Returns the arguments for `ssh` with which a scenario reaches some of the hosts.
    pub fn ssh_args(&self, range: impl SliceIndex<[String], Output = [String]>) -> String {
        [&self.ssh_options()[..], &self.destinations[range]].concat().join(" ")
    }

    /// Forgets the host keys, which a reinstallation has changed.
    pub fn forget_keys(&self) -> Result<()> {
        Ok(fs::write(&self.known_hosts, "")?)
    }

    pub fn inspect(&self) -> Vec<Host> {
        let script = include_str!("prerequisites.sh").replace('\'', r"'\''");
        let needs_pool = u8::from(self.destinations.len() > NODE_COUNT);
        let inspect = |(index, destination): (usize, &String)| {
            let address = destination.trim_start_matches("root@");
            let number = index + 1;
            let command =
                format!("NUMBER={number} ADDRESS={address} NEEDS_POOL={needs_pool} bash -c '{script}'");
            let ssh = Cmd::new("ssh").args(self.ssh_options()).args([destination, &command]);
            Host::new(destination, ssh.shown_as("ssh").read())
        };
        self.destinations.iter().enumerate().map(inspect).collect()
    }

    fn ssh_options(&self) -> Vec<String> {
        let own = ["-oStrictHostKeyChecking=accept-new", "-oBatchMode=yes", "-oConnectTimeout=20"];
        let mut options = vec![format!("-oUserKnownHostsFile={}", self.known_hosts.display())];
        options.extend(own.map(str::to_owned));
        options.extend(self.options.iter().cloned());
        options
    }
}

/// What was found on one host.
pub struct Host {
    pub destination: String,
    /// Lines of the form `key: value`.
    facts: String,
}

impl Host {
    pub fn new(destination: &str, output: Result<String>) -> Self {
        let facts = output.unwrap_or_else(|error| {
            format!(
                "missing: let root log in with your SSH key ({})",
                format!("{error:#}").replace('\n', " ")
            )
        });
        Self { destination: destination.to_owned(), facts }
    }

    pub fn name(&self) -> &str {
        self.values("name").next().unwrap_or(&self.destination)
    }

    /// Returns a remedy for each missing prerequisite.
    pub fn missing(&self) -> impl Iterator<Item = String> {
        self.values("missing").map(|remedy| format!("{}: {remedy}", self.destination))
    }

    /// Describes the software and the hardware.
    pub fn system(&self) -> String {
        self.values("system").collect::<Vec<_>>().join(", ")
    }

    fn values(&self, key: &str) -> impl Iterator<Item = &str> {
        self.facts.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(": "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Hosts> {
        Hosts::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>(), Path::new("/x"))
    }

    #[test]
    fn three_or_four_different_addresses_are_accepted() {
        let two = "root@192.0.2.1 root@192.0.2.2";
        let hosts = parse(&format!("{two} -oPort=2222 root@192.0.2.3")).unwrap();
        assert!(hosts.ssh_args(2..3).ends_with(" -oPort=2222 root@192.0.2.3"));
        assert!(parse(&format!("{two} root@192.0.2.3 root@192.0.2.4")).is_ok());
        for third in ["-oPort=22", "root@192.0.2.1", "root@pve3", "admin@192.0.2.3", "root@192.0.2.3;id"] {
            assert!(parse(&format!("{two} {third}")).is_err(), "{third}");
        }
    }
}
