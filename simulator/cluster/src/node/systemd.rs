//! systemd: the state of units, the jobs that start and stop them, and booting. A job runs in its own process, so it
//! continues if its caller is killed.

use std::io;
use std::sync::mpsc;
use std::time::Duration;

use host::FileSystem;

use super::corosync::LOCAL_CONF;
use super::guests;
use super::install::is_program;
use super::tree::descendants;
use crate::process::Process;
use crate::programs::{self, pvecm};
use crate::scheduler::Simulation;
use crate::world::World;

pub const PMXCFS: &str = "pve-cluster.service";
pub const COROSYNC: &str = "corosync.service";
pub const GUESTS: &str = "pve-guests.service";
pub const SCHEDULER: &str = "pvescheduler.service";
pub const UNIT_DIRECTORY: &str = "/etc/systemd/system";
/// The name of the processes that run jobs. They are never killed.
pub const JOB_PROCESS: &str = "systemd";
const PROXY: &str = "pveproxy.service";
/// The installed services that have no behaviour other than being active or not.
const PLAIN_SERVICES: [&str; 8] =
    ["ssh", "chrony", "pvedaemon", "pvestatd", "pve-firewall", "pve-ha-lrm", "pve-ha-crm", "watchdog-mux"];
pub const FOREVER: Duration = Duration::from_secs(100_000);
const RESTART_DELAY: Duration = Duration::from_secs(10);

/// A loaded unit.
#[derive(Clone)]
pub struct Unit {
    pub state: &'static str,
    pub is_transient: bool,
    /// The process of the unit, if it runs the product.
    pub main_pid: Option<u32>,
    pub started_at: Duration,
    job_pid: Option<u32>,
    /// How often a stop has been requested. This is only counted for corosync.
    stop_requests: u32,
    /// If the unit restarts after a failure, the main process only supervises this one.
    supervised_pid: Option<u32>,
}

impl Default for Unit {
    fn default() -> Self {
        Self {
            state: "inactive",
            is_transient: false,
            main_pid: None,
            started_at: Duration::ZERO,
            job_pid: None,
            stop_requests: 0,
            supervised_pid: None,
        }
    }
}

/// What a job does to a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Job {
    Start,
    Stop,
    Restart,
    Reload,
}

pub fn is_packaged(unit: &str) -> bool {
    [PMXCFS, COROSYNC, PROXY, GUESTS, SCHEDULER].contains(&unit)
        || PLAIN_SERVICES.contains(&unit.trim_end_matches(".service"))
}

pub fn wants_link(unit: &str) -> String {
    let target = if unit.ends_with(".timer") { "timers" } else { "multi-user" };
    format!("{UNIT_DIRECTORY}/{target}.target.wants/{unit}")
}

impl World {
    pub fn unit_state(&self, node: usize, unit: &str) -> &'static str {
        self.nodes[node].units.get(unit).map_or("inactive", |unit| unit.state)
    }

    pub fn unit(&mut self, node: usize, unit: &str) -> &mut Unit {
        self.changes += 1;
        self.nodes[node].units.entry(unit.to_owned()).or_default()
    }

    pub fn set_unit_state(&mut self, node: usize, unit: &str, state: &'static str) {
        self.unit(node, unit).state = state;
        self.log(node, &format!("{unit} is {state}"));
    }

    pub fn has_job(&self, node: usize, unit: &str) -> bool {
        self.nodes[node].units.get(unit).is_some_and(|unit| unit.job_pid.is_some())
    }

    pub fn unit_setting(&self, node: usize, unit: &str, key: &str) -> Option<String> {
        let text = self.text(node, &format!("{UNIT_DIRECTORY}/{unit}"))?;
        text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).map(str::to_owned)
    }

    fn drop_in_setting(&self, node: usize, unit: &str, key: &str) -> Option<String> {
        let files = descendants(&self.nodes[node].disk.tree, &format!("{UNIT_DIRECTORY}/{unit}.d"));
        let text: String =
            files.filter(|(path, _)| path.ends_with(".conf")).map(|(_, file)| file.text()).collect();
        text.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).map(str::to_owned)
    }

    /// Whether a drop-in has a condition that prevents a unit from starting.
    pub fn is_skipped(&self, node: usize, unit: &str) -> bool {
        self.drop_in_setting(node, unit, "ConditionPathExists").is_some_and(|condition| {
            self.lookup(node, condition.trim_start_matches('!'), true).is_ok() == condition.starts_with('!')
        })
    }

    /// Whether a drop-in has replaced a unit's command with one that does nothing.
    pub fn is_replaced(&self, node: usize, unit: &str) -> bool {
        self.drop_in_setting(node, unit, "ExecStart").is_some_and(|command| command == "/bin/true")
    }

    /// Updates the units that a process belonged to. A transient unit is unloaded.
    pub fn process_ended(&mut self, node: usize, pid: u32) {
        let owned_pmxcfs = self.nodes[node].local_pmxcfs_owner.take_if(|owner| *owner == pid).is_some();
        if owned_pmxcfs && self.unit_state(node, PMXCFS) != "active" {
            self.nodes[node].pmxcfs = None;
        }
        let machine = &mut self.nodes[node];
        machine.units.retain(|name, unit| {
            unit.job_pid.take_if(|job_pid| *job_pid == pid);
            if unit.main_pid.take_if(|main_pid| *main_pid == pid).is_none() {
                return true;
            }
            unit.state = "inactive";
            machine.disk.tree.remove(format!("/run/systemd/transient/{name}").as_str());
            !unit.is_transient
        });
    }
}

/// Powers a node on. Its services start in the background.
pub fn boot(simulation: &Simulation, node: usize) {
    let mut world = simulation.world();
    (world.nodes[node].is_on, world.nodes[node].booted_at) = (true, world.now);
    world.log(node, "boots");
    world.create_boot_files(node);
    drop(world);
    spawn_job(simulation, node, |process| {
        run_job(process, Job::Start, PMXCFS)?;
        run_job(process, Job::Start, COROSYNC)?;
        for service in PLAIN_SERVICES {
            process.enter()?.unit(process.node, &format!("{service}.service")).state = "active";
        }
        process.enter()?.nodes[process.node].has_booted = true;
        let enabled = ["multi-user", "timers"]
            .map(|target| process.read_dir(&format!("{UNIT_DIRECTORY}/{target}.target.wants")));
        for unit in enabled.into_iter().flatten().flatten() {
            enqueue(process, Job::Start, vec![unit]);
        }
        [PROXY, GUESTS, SCHEDULER].into_iter().try_for_each(|unit| run_job(process, Job::Start, unit))
    });
}

pub fn spawn_job(
    simulation: &Simulation,
    node: usize,
    work: impl FnOnce(&Process) -> io::Result<()> + Send + 'static,
) -> u32 {
    Process::spawn(simulation, node, JOB_PROCESS, |process| {
        if let Err(error) = work(process) {
            process.simulation.world().log(process.node, &format!("a job failed: {error}"));
        }
    })
}

/// Starts a job for these units, and returns the process that runs it. pve-cluster is ordered before corosync, and
/// wants it (debian/pve-cluster.service). A later request to stop corosync replaces that pending start (systemctl(1),
/// `--job-mode=replace`).
pub fn enqueue(caller: &Process, job: Job, mut units: Vec<String>) -> u32 {
    units.sort_by_key(|unit| unit != PMXCFS);
    let mut world = caller.simulation.world();
    let corosync = world.unit(caller.node, COROSYNC);
    corosync.stop_requests += u32::from(job == Job::Stop && units.iter().any(|unit| unit == COROSYNC));
    let stop_requests = corosync.stop_requests;
    drop(world);
    spawn_job(&caller.simulation, caller.node, move |process| {
        if matches!(job, Job::Stop | Job::Restart) {
            units.iter().rev().try_for_each(|unit| run_job(process, Job::Stop, unit))?;
        }
        if job == Job::Stop {
            return Ok(());
        }
        units.iter().try_for_each(|unit| run_job(process, job, unit))?;
        let is_replaced = process.enter()?.unit(process.node, COROSYNC).stop_requests != stop_requests;
        if !is_replaced && units.iter().any(|unit| unit == PMXCFS) {
            enqueue(process, Job::Start, vec![COROSYNC.to_owned()]);
        }
        Ok(())
    })
}

/// Runs a job as soon as no other job is running for the unit.
pub fn run_job(process: &Process, job: Job, unit: &str) -> io::Result<()> {
    let (node, name) = (process.node, unit.to_owned());
    process.wait_for(FOREVER, move |world| !world.has_job(node, &name))?;
    let state = process.enter()?.unit_state(node, unit);
    process.enter()?.unit(node, unit).job_pid = Some(process.pid);
    let new_state = match (job, state) {
        (Job::Stop, "active") => stop(process, unit)?,
        (Job::Reload, "active") if unit == PROXY => load_certificate(process)?,
        (Job::Stop, _) | (_, "active") => state,
        _ => start(process, unit)?,
    };
    let mut world = process.enter()?;
    if let Some(loaded) = world.nodes[node].units.get_mut(unit) {
        loaded.job_pid = None;
        world.set_unit_state(node, unit, new_state);
    }
    Ok(())
}

fn start(process: &Process, unit: &str) -> io::Result<&'static str> {
    let (node, state_for) = (process.node, |has_started: bool| if has_started { "active" } else { "failed" });
    if unit == COROSYNC && !process.exists(LOCAL_CONF) || process.enter()?.is_skipped(node, unit) {
        return Ok("inactive");
    }
    let mut world = process.enter()?;
    let now = world.now;
    (world.unit(node, unit).state, world.unit(node, unit).started_at) = ("activating", now);
    let [command, timer] = ["ExecStart", "OnActiveSec"].map(|key| world.unit_setting(node, unit, key));
    let is_replaced = world.is_replaced(node, unit);
    drop(world);
    match (unit, command, timer.and_then(|seconds| seconds.parse().ok())) {
        (PMXCFS, ..) => {
            process.pause(Duration::from_millis(100))?;
            let has_started = process.effect("start pmxcfs".to_owned())?.start_pmxcfs(node, false);
            process.pause(Duration::from_secs(1)).map(|()| state_for(has_started))
        }
        (COROSYNC, ..) => {
            process.pause(Duration::from_millis(400))?;
            Ok(state_for(process.effect("start corosync".to_owned())?.start_corosync(node)))
        }
        (PROXY, ..) => {
            // This is the unit's `ExecStartPre`, whose result is ignored.
            let _ = pvecm::update_certificates(process, false);
            load_certificate(process)
        }
        (GUESTS, ..) => Ok(state_for(is_replaced || guests::start_all(process)?)),
        (_, Some(command), _) => {
            let restarts = process.enter()?.unit_setting(node, unit, "Restart").is_some();
            Ok(state_for(run_product(
                process,
                unit,
                command.split(' ').map(str::to_owned).collect(),
                restarts,
            )?))
        }
        (_, _, Some(seconds)) => {
            let service = unit.replace(".timer", ".service");
            let pid = spawn_job(&process.simulation, node, move |timer| {
                timer.pause(Duration::from_secs(seconds))?;
                enqueue(timer, Job::Start, vec![service]);
                Ok(())
            });
            process.enter()?.unit(node, unit).main_pid = Some(pid);
            Ok("active")
        }
        _ => Ok(state_for(is_packaged(unit))),
    }
}

fn load_certificate(process: &Process) -> io::Result<&'static str> {
    process.pause(Duration::from_secs(1))?;
    let [certificate, key] =
        ["pem", "key"].map(|suffix| process.text(&format!("/etc/pve/local/pve-ssl.{suffix}")));
    let is_usable =
        |certificate: &String| key.is_some_and(|key| programs::certificates::matches_key(certificate, &key));
    process.enter()?.nodes[process.node].served_certificate = certificate.filter(is_usable);
    Ok("active")
}

/// Runs a subcommand of the product as the main process of a unit. Returns false if the program is not installed.
pub fn run_product(caller: &Process, unit: &str, argv: Vec<String>, restarts: bool) -> io::Result<bool> {
    if !argv.first().is_some_and(|path| is_program(caller.text(path))) {
        return Ok(false);
    }
    let pid = if restarts {
        let unit = unit.to_owned();
        spawn_job(&caller.simulation, caller.node, move |process| supervise(process, &unit, &argv[1..]))
    } else {
        Process::spawn(&caller.simulation, caller.node, unit, move |process| {
            programs::run_subcommand(process, &argv[1..], "");
        })
    };
    caller.enter()?.unit(caller.node, unit).main_pid = Some(pid);
    Ok(true)
}

/// `Restart=on-failure`: runs a subcommand until it has neither failed nor been killed.
fn supervise(supervisor: &Process, unit: &str, args: &[String]) -> io::Result<()> {
    loop {
        let (args, (sender, code)) = (args.to_vec(), mpsc::channel());
        let pid = Process::spawn(&supervisor.simulation, supervisor.node, unit, move |process| {
            _ = sender.send(programs::run_subcommand(process, &args, "").code);
        });
        supervisor.enter()?.unit(supervisor.node, unit).supervised_pid = Some(pid);
        supervisor.wait_for(FOREVER, move |world| !world.processes.contains_key(&pid))?;
        if code.try_recv() == Ok(Some(0)) {
            return Ok(());
        }
        supervisor.pause(RESTART_DELAY)?;
    }
}

fn stop(process: &Process, unit: &str) -> io::Result<&'static str> {
    let node = process.node;
    process.enter()?.set_unit_state(node, unit, "deactivating");
    match unit {
        PMXCFS => {
            process.effect("stop pmxcfs".to_owned())?.stop_pmxcfs(node);
            process.pause(Duration::from_millis(1500))?;
        }
        COROSYNC => process.effect("stop corosync".to_owned())?.stop_corosync(node, true),
        GUESTS => guests::stop_all(process)?,
        PROXY => process.enter()?.nodes[node].served_certificate = None,
        _ => {
            let mut world = process.enter()?;
            let Unit { main_pid, supervised_pid, .. } = *world.unit(node, unit);
            main_pid.into_iter().chain(supervised_pid).for_each(|pid| world.end_process(pid));
        }
    }
    Ok("inactive")
}
