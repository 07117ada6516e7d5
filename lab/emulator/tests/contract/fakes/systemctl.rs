//! A fake systemctl for the few relevant units. It starts and stops their programs in the same way as the units in the
//! lab's image. It supports only the units in `UNITS`, and handles them in the order given.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::notify::{Listener, VARIABLE};

const STATE_DIR: &str = "/run/units";
const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// How a unit's program signals that it has started.
enum Kind {
    /// It daemonises and writes its PID to this file.
    Forking(&'static str),
    /// It sends a notification over the socket.
    Notify,
    /// The unit has no process, only a state.
    State,
}

struct Unit {
    name: &'static str,
    kind: Kind,
    argv: &'static [&'static str],
    start_pre: &'static [&'static str],
    /// The unit is skipped if this file does not exist.
    condition: Option<&'static str>,
    wants: &'static [&'static str],
}

const DEFAULT_UNIT: Unit =
    Unit { name: "", kind: Kind::State, argv: &[], start_pre: &[], condition: None, wants: &[] };

const UNITS: [Unit; 14] = [
    Unit {
        name: "pve-cluster",
        kind: Kind::Forking("/run/pve-cluster.pid"),
        argv: &["/usr/bin/pmxcfs"],
        wants: &["corosync"],
        ..DEFAULT_UNIT
    },
    Unit {
        name: "corosync",
        kind: Kind::Notify,
        argv: &["/usr/sbin/corosync"],
        condition: Some("/etc/corosync/corosync.conf"),
        ..DEFAULT_UNIT
    },
    Unit { name: "pvedaemon", kind: Kind::Notify, argv: &["/usr/bin/pvedaemon", "start"], ..DEFAULT_UNIT },
    Unit {
        name: "pveproxy",
        kind: Kind::Notify,
        argv: &["/usr/bin/pveproxy", "start"],
        start_pre: &["/usr/bin/pvecm", "updatecerts", "--silent"],
        wants: &["pvedaemon"],
        ..DEFAULT_UNIT
    },
    Unit { name: "pvestatd", ..DEFAULT_UNIT },
    Unit { name: "pvescheduler", ..DEFAULT_UNIT },
    Unit { name: "pve-ha-lrm", ..DEFAULT_UNIT },
    Unit { name: "pve-ha-crm", ..DEFAULT_UNIT },
    Unit { name: "watchdog-mux", ..DEFAULT_UNIT },
    Unit { name: "spiceproxy", ..DEFAULT_UNIT },
    Unit { name: "pve-firewall", ..DEFAULT_UNIT },
    Unit { name: "pve-guests", ..DEFAULT_UNIT },
    Unit { name: "chrony", ..DEFAULT_UNIT },
    Unit { name: "ssh", ..DEFAULT_UNIT },
];

/// Starts all units in order, as at boot.
pub fn boot() {
    for unit in &UNITS {
        start(unit);
    }
}

pub fn run(args: &[&str]) -> i32 {
    let positional: Vec<&str> = args.iter().copied().filter(|arg| !arg.starts_with('-')).collect();
    let is_quiet = args.iter().any(|arg| matches!(*arg, "-q" | "--quiet"));
    let Some((verb, names)) = positional.split_first() else { return 1 };
    let mut exit_code = 0;
    let mut any_active = false;
    for name in names {
        let name = name.trim_end_matches(".service");
        let Some(unit) = UNITS.iter().find(|unit| unit.name == name) else {
            let verb = if *verb == "stop" { "stop" } else { "start" };
            eprintln!("Failed to {verb} {name}.service: Unit {name}.service not found.");
            exit_code = 5;
            continue;
        };
        let status = match *verb {
            "start" => i32::from(!start(unit)),
            "stop" => i32::from(!stop(unit)),
            "restart" | "try-restart" => i32::from(!(stop(unit) && start(unit))),
            "reload" | "reload-or-restart" | "try-reload-or-restart" => i32::from(!reload(unit)),
            "is-active" => {
                let state = state(unit);
                any_active |= state == "active";
                if !is_quiet {
                    println!("{state}");
                }
                0
            }
            "is-enabled" => {
                println!("enabled");
                0
            }
            "kill" => i32::from(!signal(unit, Signal::SIGTERM)),
            _ => 0,
        };
        exit_code = exit_code.max(status);
    }
    if *verb == "is-active" && !any_active { 3 } else { exit_code }
}

fn file(unit: &Unit, extension: &str) -> PathBuf {
    Path::new(STATE_DIR).join(format!("{}.{extension}", unit.name))
}

fn pid(unit: &Unit) -> Option<i32> {
    let path = match unit.kind {
        Kind::Forking(path) => PathBuf::from(path),
        _ => file(unit, "pid"),
    };
    let pid: i32 = fs::read_to_string(path).ok()?.trim().parse().ok()?;
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // A zombie has already exited, but its parent has not reaped it yet.
    (!stat.rsplit_once(')')?.1.trim_start().starts_with('Z')).then_some(pid)
}

fn state(unit: &Unit) -> &'static str {
    let is_up = match unit.kind {
        Kind::State => file(unit, "up").exists(),
        _ => pid(unit).is_some(),
    };
    // A unit has failed if it was started and not stopped, but its process is gone.
    match (is_up, file(unit, "failed").exists() || file(unit, "up").exists()) {
        (true, _) => "active",
        (false, true) => "failed",
        (false, false) => "inactive",
    }
}

fn start(unit: &Unit) -> bool {
    let started = launch(unit);
    if !started {
        let name = unit.name;
        eprintln!(
            "Job for {name}.service failed because the control process exited with error code.\n\
             See \"systemctl status {name}.service\" and \"journalctl -xeu {name}.service\" for details."
        );
    }
    started
}

fn launch(unit: &Unit) -> bool {
    if state(unit) == "active" {
        return true;
    }
    let _ = fs::create_dir_all(STATE_DIR);
    let _ = fs::remove_file(file(unit, "failed"));
    if unit.condition.is_some_and(|path| !Path::new(path).exists()) {
        return true;
    }
    let _ = fs::write(file(unit, "up"), "");
    if let Some((program, args)) = unit.start_pre.split_first() {
        // As with `ExecStartPre=-`, the exit status is ignored.
        let _ = Command::new(program).args(args).stdin(Stdio::null()).output();
    }
    let started = match unit.kind {
        Kind::State => true,
        Kind::Forking(_) => start_forking(unit),
        Kind::Notify => start_notifying(unit),
    };
    if !started {
        let _ = fs::remove_file(file(unit, "up"));
        let _ = fs::write(file(unit, "failed"), "");
        return false;
    }
    for wanted_unit in UNITS.iter().filter(|other| unit.wants.contains(&other.name)) {
        // The unit is wanted but not required, so a failure is not reported.
        launch(wanted_unit);
    }
    true
}

fn command(unit: &Unit) -> Command {
    let log = || {
        let file = File::options().create(true).append(true).open(format!("/var/log/{}.log", unit.name));
        file.map_or_else(|_| Stdio::null(), Stdio::from)
    };
    let mut command = Command::new(unit.argv[0]);
    command.args(&unit.argv[1..]).current_dir("/").stdin(Stdio::null()).stdout(log()).stderr(log());
    command.process_group(0);
    command
}

fn start_forking(unit: &Unit) -> bool {
    let exit_status = command(unit).status();
    exit_status.is_ok_and(|status| status.success()) && pid(unit).is_some()
}

fn start_notifying(unit: &Unit) -> bool {
    let Ok(listener) = Listener::at(&format!("{STATE_DIR}/{}.notify", unit.name)) else { return false };
    let Ok(mut child) = command(unit).env(VARIABLE, &listener.path).spawn() else { return false };
    let _ = fs::write(file(unit, "pid"), child.id().to_string());
    let exit_status = |child: &mut Child| child.try_wait().ok().flatten();
    matches!(listener.wait(START_TIMEOUT, || exit_status(&mut child)), Some(Ok(())))
}

fn signal(unit: &Unit, signal: Signal) -> bool {
    pid(unit).is_none_or(|pid| kill(Pid::from_raw(pid), signal).is_ok())
}

fn stop(unit: &Unit) -> bool {
    let _ = fs::remove_file(file(unit, "up"));
    let _ = fs::remove_file(file(unit, "failed"));
    if matches!(unit.kind, Kind::State) {
        return true;
    }
    for stop_signal in [Signal::SIGTERM, Signal::SIGKILL] {
        signal(unit, stop_signal);
        let started_at = Instant::now();
        while started_at.elapsed() < STOP_TIMEOUT {
            if pid(unit).is_none() {
                return true;
            }
            sleep(Duration::from_millis(10));
        }
    }
    false
}

/// Reloads a running unit, or starts a stopped one.
fn reload(unit: &Unit) -> bool {
    match unit.kind {
        Kind::Notify if pid(unit).is_some() => signal(unit, Signal::SIGHUP),
        _ => start(unit),
    }
}
