//! `pvesm status`: the capacity and usage of each storage, in KiB.

use super::output;
use crate::host::Host;
use crate::{ceph, migration};

/// Total, used and free bytes, or `None` if the storage does not respond.
type Capacity = Option<[u64; 3]>;

pub fn run(host: &Host) -> super::Status {
    host.delays.sleep(crate::delays::Step::ToolStart);
    if let Some(exit_code) = super::pmxcfs_failure(host) {
        return exit_code;
    }
    let storages = ceph::storages(host);
    let width = storages.iter().map(|storage| storage.name.len()).max().unwrap_or(0) + 1;
    let mut text =
        line(width, ["Name", "Type", "Status", "Total (KiB)", "Used (KiB)", "Available (KiB)", "%"]);
    for storage in &storages {
        if !migration::is_available_on(storage, &host.nodename())
            || storage.setting("disable").is_some_and(|value| value != "0")
        {
            text.push_str(&line(width, [&storage.name, &storage.kind, "disabled", "0", "0", "0", "N/A"]));
            continue;
        }
        let path = storage.setting("path").unwrap_or("/");
        let needs_mount = storage.setting("is_mountpoint").is_some_and(|value| !["0", "no"].contains(&value));
        let capacity = match storage.kind.as_str() {
            "rbd" => storage.setting("pool").and_then(|pool| pool_capacity(host, pool)),
            _ if needs_mount && !host.run(&["mountpoint", "-q", path]).succeeded() => None,
            // PVE creates a missing directory. Other storage types do not exist in the lab, so they report the capacity
            // of the root disk.
            _ => directory_capacity(host, path).or_else(|| directory_capacity(host, "/")),
        };
        let [total, used, free] = capacity.unwrap_or_default().map(|bytes| (bytes / 1024).to_string());
        let percentage =
            capacity.filter(|[total, ..]| *total > 0).map_or(0.0, |[total, used, _]| percent(used, total));
        let status = if capacity.is_some() { "active" } else { "inactive" };
        text.push_str(&line(
            width,
            [&storage.name, &storage.kind, status, &total, &used, &free, &format!("{percentage:.2}%")],
        ));
    }
    output::print(&text);
    0
}

fn line(width: usize, cells: [&str; 7]) -> String {
    let [name, kind, status, total, used, free, percentage] = cells;
    format!("{name:<width$} {kind:>10} {status:>10} {total:>15} {used:>15} {free:>15} {percentage:>8}\n")
}

fn percent(used: u64, total: u64) -> f64 {
    used as f64 * 100.0 / total as f64
}

fn directory_capacity(host: &Host, path: &str) -> Capacity {
    let df_output = host.run(&["df", "--block-size=1", "--output=size,used,avail", path]).stdout;
    let numbers: Vec<u64> =
        df_output.lines().nth(1)?.split_whitespace().filter_map(|value| value.parse().ok()).collect();
    numbers.try_into().ok()
}

/// Asks the monitors through librados, as `PVE::Storage::RBDPlugin` does. On a busy host, the program `ceph` needs several
/// seconds just to start.
fn pool_capacity(host: &Host, pool: &str) -> Capacity {
    let df_output = ceph::query(host, "df").inspect_err(|error| eprint!("{}", error.message)).ok()?;
    let pool_entry = df_output["pools"].as_array()?.iter().find(|entry| entry["name"] == pool)?;
    let (stored, free) =
        (pool_entry["stats"]["stored"].as_u64()?, pool_entry["stats"]["max_avail"].as_u64()?);
    Some([stored + free, stored, free])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_as_on_pve() {
        let recorded = "Name         Type     Status     Total (KiB)      Used (KiB) Available (KiB)        %\n\
                        local         dir     active       264212084        23553160        71732728    8.91%\n";
        let heading = ["Name", "Type", "Status", "Total (KiB)", "Used (KiB)", "Available (KiB)", "%"];
        let row = ["local", "dir", "active", "264212084", "23553160", "71732728", "8.91%"];
        assert_eq!(line(6, heading) + &line(6, row), recorded);
    }
}
