//! Finds the volumes that a member is still receiving. If the sender loses power, the receiver waits for hours, and then
//! rolls the volume back to its last snapshot, even if a guest is using it (PVE/Storage/ZFSPoolPlugin.pm, `volume_import`).

use std::time::Duration;

use anyhow::ensure;
use formats::guest_config::volume_name;
use host::Node;

use crate::member_ssh;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A `pvesm import` that has not ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The last component of the dataset's name.
    pub volume: String,
    /// The guest whose replication job has started the transfer, if a job has.
    replicated_guest: Option<u32>,
    pid: String,
    /// The processes for which the import waits: the sender's SSH session and `zfs recv`.
    awaited_pids: Vec<String>,
}

impl Transfer {
    /// Returns the IDs of the processes to end, so that the import rolls the volume back now, and exits.
    pub fn pids(&self) -> String {
        if self.awaited_pids.is_empty() { self.pid.clone() } else { self.awaited_pids.join(" ") }
    }
}

/// Lists the transfers to a member.
pub fn on_member(node: &Node, member: &str) -> anyhow::Result<Vec<Transfer>> {
    let output = member_ssh::run_on(node, member, &["ps", "-eww", "-o", "pid=,ppid=,args="], TIMEOUT)?;
    ensure!(output.is_success(), "cannot list the processes on {member}: {}", output.tail());
    Ok(parse(&output.stdout))
}

/// Describes the replication runs that a member is still receiving for these guests of its own, each with the remedy. HA
/// recovers a guest without regard to them. The import must die first, and without a chance to clean up.
pub fn threats_to(node: &Node, member: &str, guests: &[u32]) -> anyhow::Result<Vec<String>> {
    let describe = |Transfer { volume, replicated_guest, pid, awaited_pids }: Transfer| {
        let vmid = replicated_guest.filter(|vmid| guests.contains(vmid))?;
        let pids = [vec![pid], awaited_pids].concat().join(" ");
        Some(format!(
            "guest {vmid} is on {member}, where an interrupted replication run is still receiving {volume}, and would later \
             roll that disk back: run \"kill -9 {pids}\" on {member} now"
        ))
    };
    Ok(on_member(node, member)?.into_iter().filter_map(describe).collect())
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
        let arguments = import.arguments_of("pvesm", "import")?;
        let job = arguments
            .windows(2)
            .find(|pair| pair[0] == "-snapshot")
            .and_then(|pair| pair[1].strip_prefix("__replicate_"));
        let keeps_it_waiting = |other: &&Process<'_>| {
            let is_sshd = other.args.first().is_some_and(|program| program.starts_with("sshd"));
            (other.pid == import.parent && is_sshd)
                || (other.parent == import.pid && other.arguments_of("zfs", "recv").is_some())
        };
        // Since pve-storage 9.1.15, the volume ID follows the options, none of which contains a colon.
        let volume_id = arguments.iter().find(|argument| argument.contains(':'))?;
        Some(Transfer {
            volume: volume_name(volume_id).to_owned(),
            replicated_guest: job.and_then(|job| job.split('-').next()?.parse().ok()),
            pid: import.pid.to_owned(),
            awaited_pids: processes
                .iter()
                .filter(keeps_it_waiting)
                .map(|other| other.pid.to_owned())
                .collect(),
        })
    };
    processes.iter().filter_map(transfer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_is_found_before_and_after_the_options() {
        let options =
            "-with-snapshots 1 -snapshot __replicate_100-0_17__ -allow-rename 0 -base __replicate_100-0_9__";
        for arguments in [
            format!("tank:vm-100-disk-0 zfs - {options}"),
            format!("{options} -- tank:vm-100-disk-0 zfs -"),
            format!("{options} -- tank:vm-100-disk-0 zfs tcp://10.0.0.0/24"),
        ] {
            let [transfer] = &parse(&format!("71 70 perl /usr/sbin/pvesm import {arguments}\n"))[..] else {
                panic!("no transfer in {arguments}");
            };
            assert_eq!((&*transfer.volume, transfer.replicated_guest), ("vm-100-disk-0", Some(100)));
        }
    }
}
