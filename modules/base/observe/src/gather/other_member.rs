//! Asks a member for the resources that given guests need, for a module that has not received the member's facts.

use std::time::Duration;

use anyhow::ensure;
use formats::capacity::NodeCapacity;
use formats::guest_config::GuestConfig;
use host::Node;
use tools::member_ssh;

use super::capacity;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the member's interfaces, CPUs and snippets, as far as any of the guests depends on them.
pub fn capacity_for(node: &Node, member: &str, guests: &[GuestConfig]) -> anyhow::Result<NodeCapacity> {
    let read = |command: &[&str]| {
        let output = member_ssh::run_on(node, member, command, TIMEOUT)?;
        ensure!(output.is_success(), "{:?} failed on {member}: {}", command.join(" "), output.tail());
        Ok(output.stdout)
    };
    let mut found = NodeCapacity::default();
    if guests.iter().any(|guest| !guest.bridges.is_empty()) {
        found.interfaces = Some(read(&["ls", "/sys/class/net"])?.lines().map(str::to_owned).collect());
    }
    if guests.iter().any(|guest| guest.cpus > 1 || !guest.cpu_type.is_empty()) {
        let cpuinfo = read(&["cat", "/proc/cpuinfo"])?;
        found.processor = capacity::parse_processor(&cpuinfo);
        found.cpus = capacity::count_cpus(&cpuinfo);
    }
    if guests.iter().any(|guest| guest.hook_script.is_some() || !guest.snippets.is_empty()) {
        let mut snippets = Vec::new();
        for (id, directory) in crate::storage_list(node)?.local_snippet_dirs(member) {
            let is_plain = directory.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.@".contains(c));
            ensure!(is_plain, "the path {directory:?} of storage {id} has unexpected characters");
            // The directory does not exist unless the storage has been used for snippets.
            let output = member_ssh::run_on(node, member, &["ls", "-A", &directory], TIMEOUT)?;
            let is_valid = output.is_success() || output.stderr.contains("No such file");
            ensure!(is_valid, "cannot list {directory} on {member}: {}", output.tail());
            snippets.extend(output.stdout.lines().map(|file| format!("{id}:snippets/{file}")));
        }
        found.snippets = Some(snippets);
    }
    Ok(found)
}
