//! `systemctl` and `systemd-run`.

use std::io::ErrorKind;

use host::{Cmd, FileKind, FileSystem};

use super::{Ran, fail, output, print};
use crate::node::power;
use crate::node::systemd::{self, Job, UNIT_DIRECTORY, is_packaged, wants_link};
use crate::node::tree::parent;
use crate::process::Process;

pub fn run(process: &Process, cmd: &Cmd, args: &[&str]) -> Ran {
    let mut words = args.iter().filter(|arg| !arg.starts_with('-'));
    let verb = words.next().copied().unwrap_or_default();
    let units: Vec<_> = words
        .map(|unit| if unit.contains('.') { (*unit).to_owned() } else { format!("{unit}.service") })
        .collect();
    let node = process.node;
    let job = match verb {
        "show" => return print(&units.iter().map(|unit| show(process, unit)).collect::<Vec<_>>().join("\n")),
        "is-active" => {
            let world = process.enter()?;
            let states: Vec<_> = units.iter().map(|unit| world.unit_state(node, unit)).collect();
            return Ok(Some(output(
                if states.contains(&"active") { 0 } else { 3 },
                &(states.join("\n") + "\n"),
                "",
            )));
        }
        "is-system-running" => return print("running\n"),
        "daemon-reload" => return print(""),
        "poweroff" => {
            drop(process.effect(cmd.line())?);
            systemd::spawn_job(&process.simulation, node, power::power_off);
            return print("");
        }
        "kill" if args.contains(&"--signal=KILL") => {
            let mut world = process.effect(cmd.line())?;
            for unit in &units {
                world.unit(node, unit).main_pid.into_iter().for_each(|pid| world.end_process(pid));
            }
            return print("");
        }
        // The services that are suspended and continued have no behaviour in the model.
        "kill" if args.contains(&"--signal=STOP") || args.contains(&"--signal=CONT") => return print(""),
        "reset-failed" => {
            let mut world = process.enter()?;
            for unit in &units {
                if world.unit_state(node, unit) == "failed" {
                    world.set_unit_state(node, unit, "inactive");
                }
            }
            return print("");
        }
        "enable" | "disable" => {
            for unit in units.iter().filter(|unit| !is_packaged(unit)) {
                let (link, file) = (wants_link(unit), format!("{UNIT_DIRECTORY}/{unit}"));
                match (verb, process.is_link(&link)) {
                    ("enable", _) if !process.exists(&file) => {
                        return fail(1, &format!("Unit {unit} does not exist"));
                    }
                    ("enable", false) => {
                        process.create_dir_all(parent(&link), 0o755)?;
                        process.symlink(file.as_ref(), &link)?;
                    }
                    ("disable", true) => process.remove_file(&link)?,
                    _ => {}
                }
            }
            match (verb, args.contains(&"--now")) {
                (_, false) => return print(""),
                ("enable", true) => Job::Start,
                _ => Job::Stop,
            }
        }
        "start" => Job::Start,
        "stop" => Job::Stop,
        "restart" => Job::Restart,
        "reload-or-restart" | "try-reload-or-restart" => Job::Reload,
        "kill" if args.contains(&"--signal=HUP") => Job::Reload,
        _ => return Ok(None),
    };
    drop(process.effect(cmd.line())?);
    let pid = systemd::enqueue(process, job, units.clone());
    if verb == "kill" || args.contains(&"--no-block") {
        return print("");
    }
    if !process.wait_for(cmd.timeout, move |world| !world.processes.contains_key(&pid))? {
        return Err(ErrorKind::TimedOut.into());
    }
    let world = process.enter()?;
    match units.iter().find(|unit| job != Job::Stop && world.unit_state(node, unit) == "failed") {
        Some(unit) => {
            fail(1, &format!("Job for {unit} failed because the control process exited with error code.\n"))
        }
        None => print(""),
    }
}

fn show(process: &Process, name: &str) -> String {
    let enabled = match name {
        _ if is_packaged(name) || process.is_link(&wants_link(name)) => "enabled",
        _ if process.exists(&format!("{UNIT_DIRECTORY}/{name}")) => "disabled",
        _ => "",
    };
    let world = process.simulation.world();
    let unit = world.nodes[process.node].units.get(name).cloned().unwrap_or_default();
    let job = if world.has_job(process.node, name) { "1" } else { "" };
    format!(
        "Id={name}\nActiveState={}\nUnitFileState={enabled}\nJob={job}\nExecMainStartTimestampMonotonic={}\n",
        unit.state,
        unit.started_at.as_micros()
    )
}

pub fn run_transient(process: &Process, args: &[&str]) -> Ran {
    let (Some(name), Some(separator)) =
        (args.iter().find_map(|arg| arg.strip_prefix("--unit=")), args.iter().position(|arg| *arg == "--"))
    else {
        return Ok(None);
    };
    let (node, file) = (process.node, format!("/run/systemd/transient/{name}"));
    if process.effect(format!("systemd-run {name}"))?.text(node, &file).is_some() {
        return fail(1, &format!("Failed to start transient service unit: Unit {name} was already loaded\n"));
    }
    if !systemd::run_product(
        process,
        name,
        args[separator + 1..].iter().map(|arg| (*arg).to_owned()).collect(),
        false,
    )? {
        return fail(1, "Failed to find executable\n");
    }
    let mut world = process.enter()?;
    world.put(node, &file, FileKind::File, "");
    world.unit(node, name).is_transient = true;
    world.set_unit_state(node, name, "active");
    print("")
}
