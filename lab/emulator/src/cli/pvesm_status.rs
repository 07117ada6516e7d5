//! `pvesm status`: what each storage holds, in KiB.

use serde_json::Value;

use super::output;
use crate::host::Host;
use crate::{ceph, migration};

/// Total, used and free bytes; None for a storage that does not answer.
type Room = Option<[u64; 3]>;

pub fn run(host: &Host) -> super::Status {
    host.delays.take(crate::delays::Step::ToolStart);
    if let Some(exit) = super::pmxcfs_refusal(host) {
        return exit;
    }
    let storages = ceph::storages(host);
    let width = storages.iter().map(|storage| storage.name.len()).max().unwrap_or(0) + 1;
    let mut text =
        line(width, ["Name", "Type", "Status", "Total (KiB)", "Used (KiB)", "Available (KiB)", "%"]);
    for storage in &storages {
        if !migration::is_on(storage, &host.nodename())
            || storage.setting("disable").is_some_and(|word| word != "0")
        {
            text.push_str(&line(width, [&storage.name, &storage.kind, "disabled", "0", "0", "0", "N/A"]));
            continue;
        }
        let path = storage.setting("path").unwrap_or("/");
        let needs_mount = storage.setting("is_mountpoint").is_some_and(|word| !["0", "no"].contains(&word));
        let room = match storage.kind.as_str() {
            "rbd" => storage.setting("pool").and_then(|pool| pool_room(host, pool)),
            _ if needs_mount && !host.run(&["mountpoint", "-q", path]).succeeded() => None,
            // PVE makes a folder that is missing. Other kinds are not there in the lab, and have the room of the root disk.
            _ => directory(host, path).or_else(|| directory(host, "/")),
        };
        let [total, used, free] = room.unwrap_or_default().map(|bytes| (bytes / 1024).to_string());
        let share =
            room.filter(|[total, ..]| *total > 0).map_or(0.0, |[total, used, _]| percent(used, total));
        let status = if room.is_some() { "active" } else { "inactive" };
        text.push_str(&line(
            width,
            [&storage.name, &storage.kind, status, &total, &used, &free, &format!("{share:.2}%")],
        ));
    }
    output::print(&text);
    0
}

fn line(width: usize, cells: [&str; 7]) -> String {
    let [name, kind, status, total, used, free, share] = cells;
    format!("{name:<width$} {kind:>10} {status:>10} {total:>15} {used:>15} {free:>15} {share:>8}\n")
}

fn percent(used: u64, total: u64) -> f64 {
    used as f64 * 100.0 / total as f64
}

fn directory(host: &Host, path: &str) -> Room {
    let printed = host.run(&["df", "--block-size=1", "--output=size,used,avail", path]).stdout;
    let numbers: Vec<u64> =
        printed.lines().nth(1)?.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    numbers.try_into().ok()
}

fn pool_room(host: &Host, pool: &str) -> Room {
    let printed: Value =
        serde_json::from_str(&host.run(&["timeout", "10", "ceph", "df", "-f", "json"]).stdout).ok()?;
    let found = printed["pools"].as_array()?.iter().find(|one| one["name"] == pool)?;
    let (stored, free) = (found["stats"]["stored"].as_u64()?, found["stats"]["max_avail"].as_u64()?);
    Some([stored + free, stored, free])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_stand_as_pve_has_them() {
        let recorded = "Name         Type     Status     Total (KiB)      Used (KiB) Available (KiB)        %\n\
                        local         dir     active       264212084        23553160        71732728    8.91%\n";
        let heading = ["Name", "Type", "Status", "Total (KiB)", "Used (KiB)", "Available (KiB)", "%"];
        let row = ["local", "dir", "active", "264212084", "23553160", "71732728", "8.91%"];
        assert_eq!(line(6, heading) + &line(6, row), recorded);
    }
}
