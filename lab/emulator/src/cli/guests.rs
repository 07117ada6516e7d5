//! `qm` and `pct`, as far as the lab needs them: list, status, start, shutdown, stop, migrate, and the features of a container.

use super::{Status, pmxcfs_refusal};
use crate::api::Params;
use crate::delays::Step;
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::migration::{self, Options};
use crate::{corosync, ha};

pub fn run(host: &Host, program: &str, args: &[String]) -> Status {
    host.delays.take(Step::ToolStart);
    if let Some(exit) = pmxcfs_refusal(host) {
        return exit;
    }
    let is_container = program == "pct";
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let (verb, id, rest) = match words.as_slice() {
        ["list", ..] => {
            return list(host, is_container);
        }
        [verb @ ("status" | "start" | "shutdown" | "stop" | "migrate"), id, rest @ ..] => (*verb, *id, rest),
        ["set", id, rest @ ..] if is_container && matches!(rest, ["--features", _]) => ("set", *id, rest),
        _ => {
            eprintln!("ERROR: unknown command '{program} {}'", args.join(" "));
            return 255;
        }
    };
    let all = guests::of_node(host, is_container);
    let Some(guest) = all.iter().find(|guest| id.parse() == Ok(guest.id)) else {
        let file = host.node_file(if is_container { "lxc" } else { "qemu-server" });
        eprintln!("Configuration file '{}/{id}.conf' does not exist", file.trim_start_matches("/etc/pve/"));
        return 2;
    };
    let done = match verb {
        "status" => {
            println!("status: {}", status(host, guest.id));
            if rest.contains(&"--verbose") && !is_container && guests::is_running(host, guest.id) {
                println!("running-machine: {}", guest.value("machine").unwrap_or("pc-i440fx-10.2+pve0"));
            }
            Ok(())
        }
        "migrate" => migrate(host, guest, rest),
        "set" => set_features(host, guest, rest[1]),
        _ => switch(host, guest, verb),
    };
    match done {
        Ok(()) => 0,
        Err(why) => {
            eprintln!("{}", why.trim_end());
            255
        }
    }
}

fn status(host: &Host, id: u32) -> &'static str {
    if guests::is_running(host, id) { "running" } else { "stopped" }
}

fn list(host: &Host, is_container: bool) -> Status {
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
        let (id, status) = (guest.id, status(host, guest.id));
        if is_container {
            let (lock, name) =
                (guest.value("lock").unwrap_or_default(), guest.value("hostname").unwrap_or_default());
            println!("{id:<10} {status:<10} {lock:<12} {name:<20}");
        } else {
            let name = guest.value("name").map_or_else(|| format!("VM {id}"), str::to_owned);
            let pid = if status == "running" { 1000 + id } else { 0 };
            println!(
                "{id:>10} {name:<20} {status:<10} {:<10} {:>12} {pid:<10}",
                guest.value("memory").unwrap_or_default(),
                "0.00"
            );
        }
    }
    0
}

/// What high availability manages is asked of it.
fn switch(host: &Host, guest: &Guest, verb: &str) -> Result<(), String> {
    let title = title(guest);
    if ha::is_managed(host, &guest.sid()) {
        let (word, state) = if verb == "start" { ("start", "started") } else { ("stop", "stopped") };
        println!("Requesting HA {word} for {title}");
        let params = Params::from([("state".to_owned(), state.to_owned())]);
        return ha::config::set(host, &guest.sid(), &params).map_err(|error| error.message);
    }
    match (verb, guests::is_running(host, guest.id)) {
        ("start", true) => Err(format!("{title} already running")),
        ("start", false) => guests::start(host, guest.id).map_err(|error| error.to_string()),
        ("shutdown", false) => Err(format!("{title} not running")),
        _ => {
            host.delays.take(Step::GuestShutdown);
            guests::stop(host, guest.id);
            Ok(())
        }
    }
}

/// At once: on PVE, a container that runs has them pending until its next start.
fn set_features(host: &Host, guest: &Guest, features: &str) -> Result<(), String> {
    let former = guest.value("features").map(|former| format!("features: {former}\n")).unwrap_or_default();
    let config = format!("features: {features}\n{}", guest.config.replacen(&former, "", 1));
    let path = host.node_file(&format!("lxc/{}.conf", guest.id));
    host.write(&path, config.as_bytes(), 0o640).map_err(|error| error.to_string())
}

fn title(guest: &Guest) -> String {
    format!("{} {}", if guest.is_container { "CT" } else { "VM" }, guest.id)
}

fn migrate(host: &Host, guest: &Guest, words: &[&str]) -> Result<(), String> {
    let target = words.iter().find(|word| !word.starts_with('-')).copied().unwrap_or_default();
    let has = |option: &str| words.contains(&option);
    let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
    let Some(member) = members.iter().find(|member| member.name == target) else {
        return Err(format!("400 Parameter verification failed.\ntarget: no such cluster node '{target}'"));
    };
    if target == host.nodename() {
        return Err("400 Parameter verification failed.\ntarget: target is local node.".to_owned());
    }
    let is_running = guests::is_running(host, guest.id);
    if is_running && guest.is_container && !has("--restart") && !has("--online") {
        return Err("can't migrate running container without --online or --restart".to_owned());
    }
    if is_running && !guest.is_container && !has("--online") {
        return Err("can't migrate running VM without --online".to_owned());
    }
    if ha::is_managed(host, &guest.sid()) {
        println!("Requesting HA migration for {} to node {target}", title(guest));
        return ha::command(host, &format!("migrate {} {target}", guest.sid()))
            .map_err(|error| error.message);
    }
    if !member.is_online {
        return Err(format!("migration aborted: node '{target}' is offline"));
    }
    let options = Options { with_local_disks: has("--with-local-disks"), force: has("--force") };
    migration::migrate(host, guest, target, options)
}
