//! `qm` and `pct`: list, config, status, start, shutdown, stop, suspend, resume, unlock, migrate, and setting a
//! container's features. Also `lxc-stop`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::output::{print, print_error};
use super::{Status, pmxcfs_failure};
use crate::api::{ApiError, Params, resources};
use crate::delays::Step;
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::migration::{self, Options};

pub fn run(host: &Host, program: &str, args: &[String]) -> Status {
    host.delays.sleep(Step::ToolStart);
    if let Some(exit_code) = pmxcfs_failure(host) {
        return exit_code;
    }
    let is_container = program == "pct";
    let arguments: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match arguments.as_slice() {
        ["list", options @ ..] => return list(host, is_container, options == ["--full"]),
        [verb, id, rest @ ..] => {
            guests::find(host, is_container, id).and_then(|guest| run_subcommand(host, &guest, verb, rest))
        }
        _ => Err(ApiError::status(400, "not enough arguments\n")),
    };
    match result {
        Ok(text) => {
            print(&text);
            0
        }
        Err(error) => print_error(&error, &format!("{program} {} <vmid> [OPTIONS]", arguments[0])),
    }
}

/// `lxc-stop -n ID`, which ignores Proxmox VE's locks. It exits with 2 if the container is not running (lxc-stop(1)).
pub fn lxc_stop(host: &Host, args: &[String]) -> Status {
    let id = args.iter().skip_while(|argument| *argument != "-n").nth(1).and_then(|id| id.parse().ok());
    let Some(id) = id.filter(|id| guests::is_running(host, *id)) else { return 2 };
    host.delays.sleep(Step::GuestShutdown);
    guests::stop(host, id);
    0
}

/// Runs a subcommand on a guest and returns the text to print.
fn run_subcommand(host: &Host, guest: &Guest, verb: &str, arguments: &[&str]) -> Result<String, ApiError> {
    // An option is true unless it is followed by 0.
    let has_flag = |option: &str| {
        let index = arguments.iter().position(|argument| {
            [option, &format!("{option}=1")].contains(&argument.trim_start_matches('-'))
        });
        index.is_some_and(|index| arguments.get(index + 1) != Some(&"0"))
    };
    match (verb, arguments) {
        ("status", _) if has_flag("verbose") => Ok(verbose_status(host, guest)),
        ("status", _) => Ok(format!("status: {}\n", guests::qemu_state(host, guest.id))),
        ("config", _) => {
            let current_lines = guest
                .config
                .lines()
                .take_while(|line| !line.starts_with('['))
                .filter(|line| !line.is_empty());
            let format_line = |line: &str| {
                line.strip_prefix('#')
                    .map_or_else(|| format!("{line}\n"), |text| format!("description: {text}\n"))
            };
            Ok(current_lines
                .map(format_line)
                .collect::<std::collections::BTreeSet<_>>()
                .into_iter()
                .collect())
        }
        ("migrate", _) => {
            let target =
                arguments.iter().find(|argument| !argument.starts_with('-')).copied().unwrap_or_default();
            migration::check(
                host,
                guest,
                target,
                has_flag("online") || guest.is_container && has_flag("restart"),
            )?;
            migration::request(
                host,
                guest,
                target,
                Options { with_local_disks: has_flag("with-local-disks"), force: has_flag("force") },
                &print,
            )
            .map(|()| String::new())
        }
        ("unlock", _) => Ok(guests::unlock(host, &mut guest.clone()).map(|()| String::new())?),
        ("set", [_, features]) => set_features(host, guest, features).map(|()| String::new()),
        ("set", _) => Err(ApiError::die("no options specified\n")),
        _ => {
            let timeout_args = arguments
                .iter()
                .flat_map(|argument| argument.split('='))
                .skip_while(|argument| argument.trim_start_matches('-') != "timeout");
            let mut params: Params = timeout_args
                .skip(1)
                .take(1)
                .map(|seconds| ("timeout".to_owned(), seconds.to_owned()))
                .collect();
            params.extend(has_flag("skiplock").then(|| ("skiplock".to_owned(), "1".to_owned())));
            guests::change_power_state(host, guest, verb, &params)
        }
    }
}

fn verbose_status(host: &Host, guest: &Guest) -> String {
    let is_running = guests::is_running(host, guest.id);
    let mut state = resources::state(guest, is_running);
    state["qmpstatus"] = guests::qemu_state(host, guest.id).into();
    if is_running {
        state["running-machine"] = guest.value("machine").unwrap_or("pc-i440fx-10.2+pve0").into();
        for kind in ["cpufull", "cpusome", "iofull", "iosome", "memoryfull", "memorysome"] {
            state[format!("pressure{kind}")] = 0.into();
        }
        for (number, _) in guest.numbered("net") {
            state["nics"][format!("tap{}i{number}", guest.id)] = json!({"netin": 0, "netout": 0});
        }
    }
    indented(&state, "")
}

/// Formats the status as `status` in PVE/CLI/qm.pm does, which omits the CPU load.
fn indented(object: &Value, tabs: &str) -> String {
    let sorted: BTreeMap<_, _> =
        object.as_object().into_iter().flatten().filter(|(key, _)| *key != "cpu").collect();
    let line = |(key, value): (&String, &Value)| match value {
        Value::Object(_) => format!("{tabs}{key}:\n{}", indented(value, &format!("{tabs}\t"))),
        Value::String(text) => format!("{tabs}{key}: {text}\n"),
        number => format!("{tabs}{key}: {number}\n"),
    };
    sorted.into_iter().map(line).collect()
}

/// Lists the guests. Only a full listing queries QEMU for the state of each VM.
fn list(host: &Host, is_container: bool, is_full: bool) -> Status {
    let node_guests = guests::local_guests(host, is_container);
    if node_guests.is_empty() {
        return 0;
    }
    if is_container && node_guests.iter().any(|guest| guests::is_starting(host, guest.id)) {
        // A single unresponsive container makes the whole listing fail (PVE/LXC/Command.pm).
        eprintln!("short read on command socket (16 != 0)");
        return 255;
    }
    println!(
        "{}",
        if is_container {
            "VMID       Status     Lock         Name                "
        } else {
            "      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID       "
        }
    );
    for guest in node_guests {
        let (id, status) = (guest.id, if guests::is_running(host, guest.id) { "running" } else { "stopped" });
        if is_container {
            let (lock, name) =
                (guest.value("lock").unwrap_or_default(), guest.value("hostname").unwrap_or_default());
            println!("{id:<10} {status:<10} {lock:<12} {name:<20}");
        } else {
            let name = guest.value("name").map_or_else(|| format!("VM {id}"), str::to_owned);
            let pid = resources::state(&guest, status == "running")["pid"].as_u64().unwrap_or(0);
            let status = if is_full { guests::qemu_state(host, id) } else { status };
            println!(
                "{id:>10} {name:<20} {status:<10} {:<10} {:>12.2} {pid:<10}",
                guest.value("memory").unwrap_or_default(),
                guest.boot_disk_size() as f64 / f64::from(1 << 30)
            );
        }
    }
    0
}

/// Sets a container's features immediately. On PVE, they stay pending for a running container until its next start.
fn set_features(host: &Host, guest: &Guest, features: &str) -> Result<(), ApiError> {
    let previous = guest.value("features").map(|value| format!("features: {value}\n")).unwrap_or_default();
    let config = format!("features: {features}\n{}", guest.config.replacen(&previous, "", 1));
    let path = host.node_file(&format!("lxc/{}.conf", guest.id));
    Ok(host.write(&path, config.as_bytes(), 0o640)?)
}
