//! `qm` and `pct`: list, config, status, start, shutdown, stop, suspend, resume, unlock, migrate, and the features of a container.
//! Also `lxc-stop`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::output::{print, print_error};
use super::{Status, pmxcfs_refusal};
use crate::api::{ApiError, Params, resources};
use crate::delays::Step;
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::migration::{self, Options};

pub fn run(host: &Host, program: &str, args: &[String]) -> Status {
    host.delays.take(Step::ToolStart);
    if let Some(exit) = pmxcfs_refusal(host) {
        return exit;
    }
    let is_container = program == "pct";
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let done = match words.as_slice() {
        ["list", options @ ..] => return list(host, is_container, options == ["--full"]),
        [verb, id, rest @ ..] => {
            guests::find(host, is_container, id).and_then(|guest| act(host, &guest, verb, rest))
        }
        _ => Err(ApiError::status(400, "not enough arguments\n")),
    };
    match done {
        Ok(text) => {
            print(&text);
            0
        }
        Err(error) => print_error(&error, &format!("{program} {} <vmid> [OPTIONS]", words[0])),
    }
}

/// `lxc-stop -n ID`, which knows nothing of Proxmox VE's locks. It exits with 2 if the container does not run (lxc-stop(1)).
pub fn lxc_stop(host: &Host, args: &[String]) -> Status {
    let id = args.iter().skip_while(|word| *word != "-n").nth(1).and_then(|id| id.parse().ok());
    let Some(id) = id.filter(|id| guests::is_running(host, *id)) else { return 2 };
    host.delays.take(Step::GuestShutdown);
    guests::stop(host, id);
    0
}

/// Returns what is printed.
fn act(host: &Host, guest: &Guest, verb: &str, words: &[&str]) -> Result<String, ApiError> {
    // An option is true unless a 0 follows it.
    let has = |option: &str| {
        let at = words
            .iter()
            .position(|word| [option, &format!("{option}=1")].contains(&word.trim_start_matches('-')));
        at.is_some_and(|at| words.get(at + 1) != Some(&"0"))
    };
    match (verb, words) {
        ("status", _) if has("verbose") => Ok(verbose_status(host, guest)),
        ("status", _) => Ok(format!("status: {}\n", guests::qemu_state(host, guest.id))),
        ("config", _) => {
            let own = guest
                .config
                .lines()
                .take_while(|line| !line.starts_with('['))
                .filter(|line| !line.is_empty());
            let shown = |line: &str| {
                line.strip_prefix('#')
                    .map_or_else(|| format!("{line}\n"), |text| format!("description: {text}\n"))
            };
            Ok(std::collections::BTreeSet::from_iter(own.map(shown)).into_iter().collect())
        }
        ("migrate", _) => {
            let target = words.iter().find(|word| !word.starts_with('-')).copied().unwrap_or_default();
            migration::check(host, guest, target, has("online") || guest.is_container && has("restart"))?;
            migration::order(
                host,
                guest,
                target,
                Options { with_local_disks: has("with-local-disks"), force: has("force") },
                &print,
            )
            .map(|()| String::new())
        }
        ("unlock", _) => Ok(guests::unlock(host, &mut guest.clone()).map(|()| String::new())?),
        ("set", [_, features]) => set_features(host, guest, features).map(|()| String::new()),
        ("set", _) => Err(ApiError::die("no options specified\n")),
        _ => {
            let after = words
                .iter()
                .flat_map(|word| word.split('='))
                .skip_while(|word| word.trim_start_matches('-') != "timeout");
            let mut params: Params =
                after.skip(1).take(1).map(|seconds| ("timeout".to_owned(), seconds.to_owned())).collect();
            params.extend(has("skiplock").then(|| ("skiplock".to_owned(), "1".to_owned())));
            guests::switch(host, guest, verb, &params)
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

/// PVE/CLI/qm.pm, `status`, which leaves the load out.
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

/// QEMU is asked for its own state only for a full list.
fn list(host: &Host, is_container: bool, is_full: bool) -> Status {
    let all = guests::of_node(host, is_container);
    if all.is_empty() {
        return 0;
    }
    if is_container && all.iter().any(|guest| guests::is_starting(host, guest.id)) {
        // PVE/LXC/Command.pm: one container that does not answer has it fail for all.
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
    for guest in all {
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

/// At once: on PVE, a container that runs has them pending until its next start.
fn set_features(host: &Host, guest: &Guest, features: &str) -> Result<(), ApiError> {
    let former = guest.value("features").map(|former| format!("features: {former}\n")).unwrap_or_default();
    let config = format!("features: {features}\n{}", guest.config.replacen(&former, "", 1));
    let path = host.node_file(&format!("lxc/{}.conf", guest.id));
    Ok(host.write(&path, config.as_bytes(), 0o640)?)
}
