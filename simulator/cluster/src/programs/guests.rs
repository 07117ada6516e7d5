//! `qm`, `pct` and `pvesm`.

use std::time::Duration;

use super::{Ran, fail, print};
use crate::node::guests::{self, Guest};
use crate::process::Process;

const PERL_START_TIME: Duration = Duration::from_millis(500);

pub fn run(process: &Process, program: &str, args: &[&str]) -> Ran {
    process.pause(PERL_START_TIME)?;
    let (node, world) = (process.node, process.enter()?);
    if world.pmxcfs(node).is_none() {
        return fail(255, "ipcc_send_rec[1] failed: Connection refused\n");
    }
    let (mut local, running) = (world.local_guests(node), world.running_guests(node));
    drop(world);
    local.retain(|guest| guest.is_container == (program == "pct"));
    let id = args.get(1).and_then(|id| local.iter().find(|guest| guest.id.to_string() == *id));
    match (program, args, id.map(|guest| guest.id)) {
        ("pvesm", ["status"], _) => print(&storage_status(process)),
        ("pvesm", ..) => Ok(None),
        (_, ["list"], _) | ("qm", ["list", "--full"], _) => {
            print(&list(&local, |guest| if running.contains(&guest.id) { "running" } else { "stopped" }))
        }
        (_, ["start", _], Some(id)) => {
            guests::start(process, id)?.map_or_else(|reason| fail(255, &reason), |()| print(""))
        }
        ("pct", ["shutdown" | "stop", ..], Some(id)) if !running.contains(&id) => {
            fail(255, &format!("CT {id} not running\n"))
        }
        (_, ["shutdown", _, "--timeout", seconds], Some(id)) => {
            let Ok(timeout) = seconds.parse().map(Duration::from_secs) else { return Ok(None) };
            if guests::shut_down(process, id, timeout)? { print("") } else { fail(255, "got timeout\n") }
        }
        (_, ["stop", _], Some(id)) => {
            process.effect(format!("stop guest {id}"))?.kill_guest(node, id);
            print("")
        }
        _ => Ok(None),
    }
}

/// Lists guests of one type. Without any, there is no heading either.
fn list(guests: &[Guest], state_of: impl Fn(&Guest) -> &'static str) -> String {
    let heading = guests.first().map_or("", |guest| {
        if guest.is_container {
            "VMID       Status     Lock         Name\n"
        } else {
            "      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID\n"
        }
    });
    let rows = guests.iter().map(|guest| {
        let (id, state) = (guest.id, state_of(guest));
        let name = guest.setting("name").or(guest.setting("hostname")).unwrap_or_default();
        if guest.is_container {
            format!("{id:<10} {state:<10} {:<12} {name}\n", "")
        } else {
            format!("{id:>10} {name:<20} {state:<10} 512                8.00 0\n")
        }
    });
    heading.to_owned() + &rows.collect::<String>()
}

/// Lists the configured storages, which are always active.
fn storage_status(process: &Process) -> String {
    let config = process.text("/etc/pve/storage.cfg").unwrap_or_default();
    let sections =
        config.lines().filter(|line| !line.starts_with('\t')).filter_map(|line| line.split_once(": "));
    let rows = sections.map(|(kind, id)| format!("{id} {kind} active 100000000 10000000 90000000 10.00%\n"));
    "Name Type Status Total (KiB) Used (KiB) Available (KiB) %\n".to_owned() + &rows.collect::<String>()
}
