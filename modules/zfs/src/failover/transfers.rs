//! Finds the volumes that a member is still receiving. If the sender loses power, the receiver waits for hours, and then
//! rolls the volume back to its last snapshot, even if a guest is using it (PVE/Storage/ZFSPoolPlugin.pm, `volume_import`).

use anyhow::ensure;
use formats::guest_config::volume_name;
use host::Node;
use tools::member_ssh;

use super::TOOL_TIMEOUT;

/// A `pvesm import` that has not ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    /// The last component of the dataset's name.
    pub(super) volume: String,
    /// The IDs of the processes to end: the sender's SSH session and `zfs recv`, or else the import itself.
    pub(super) pids: Vec<String>,
}

pub(super) fn on_member(node: &Node, member: &str) -> anyhow::Result<Vec<Transfer>> {
    let output = member_ssh::run_on(node, member, &["ps", "-eww", "-o", "pid=,ppid=,args="], TOOL_TIMEOUT)?;
    ensure!(output.is_success(), "cannot list the processes on {member}: {}", output.tail());
    Ok(parse(&output.stdout))
}

struct Process<'a> {
    pid: &'a str,
    parent: &'a str,
    args: Vec<&'a str>,
}

impl<'a> Process<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut words = line.split_whitespace();
        Some(Self { pid: words.next()?, parent: words.next()?, args: words.collect() })
    }

    /// Returns the arguments after the subcommand, if the process runs it, directly or through an interpreter.
    fn arguments_of(&self, program: &str, subcommand: &str) -> Option<&[&'a str]> {
        let is_call = |pair: &[&str]| pair[0].rsplit('/').next() == Some(program) && pair[1] == subcommand;
        let position = self.args.windows(2).take(2).position(is_call)?;
        Some(&self.args[position + 2..])
    }
}

fn parse(text: &str) -> Vec<Transfer> {
    let processes: Vec<Process<'_>> = text.lines().filter_map(Process::parse).collect();
    let transfer = |import: &Process<'_>| {
        let volume = volume_name(import.arguments_of("pvesm", "import")?.first()?);
        let keeps_it_waiting = |other: &&Process<'_>| {
            let is_sshd = other.args.first().is_some_and(|program| program.starts_with("sshd"));
            (other.pid == import.parent && is_sshd)
                || (other.parent == import.pid && other.arguments_of("zfs", "recv").is_some())
        };
        let mut pids: Vec<String> =
            processes.iter().filter(keeps_it_waiting).map(|other| other.pid.to_owned()).collect();
        if pids.is_empty() {
            pids.push(import.pid.to_owned());
        }
        Some(Transfer { volume: volume.to_owned(), pids })
    };
    processes.iter().filter_map(transfer).collect()
}
