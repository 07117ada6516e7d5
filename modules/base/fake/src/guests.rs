//! Simulates `qm`, `pct` and `ha-manager` on a fake node. Guests start, migrate and shut down instantly. The HA manager
//! acts on a request only after its status has been polled.

use std::collections::BTreeMap;

use host::{Cmd, Output};
use serde_json::{Value, json};

use super::Machine;
use super::success;

/// The cluster's guests and HA state, as seen by the programs on this node.
#[derive(Clone, Debug, Default)]
pub struct Guests {
    /// The guests that are running on this node.
    pub running: Vec<u32>,
    /// The guests whose migration is aborted.
    pub stuck: Vec<u32>,
    /// The guests that fail to start on any other node.
    pub unstartable_elsewhere: Vec<u32>,
    /// The virtual machines that are paused, on any node.
    pub paused: Vec<u32>,
    /// The HA resources, each with the node that it is on.
    pub managed: BTreeMap<String, String>,
    /// The nodes that are in maintenance mode.
    pub maintenance: Vec<String>,
    /// The number of status queries until the HA resources have left a node in maintenance mode.
    pub polls_until_evacuated: u32,
}

const TASKS: &str = "/var/log/pve/tasks/active";
const VMLIST: &str = "/etc/pve/.vmlist";

impl Machine {
    /// Creates a guest on the given node. If that is this node, the guest is also started.
    pub fn put_guest(&mut self, vmid: u32, kind: &str, node: &str, config: &str) {
        let directory = if kind == "lxc" { "lxc" } else { "qemu-server" };
        self.write(&format!("/etc/pve/nodes/{node}/{directory}/{vmid}.conf"), config);
        self.update_vmlist(vmid, kind, node);
        if node == self.hostname {
            self.guests.running.push(vmid);
        }
    }

    /// Simulates a running Proxmox VE task and returns the path of its log.
    pub fn begin_task(&mut self, pid: u32, kind: &str, id: &str) -> String {
        let upid = format!("UPID:{}:{pid:08X}:0000002A:6944A3C5:{kind}:{id}:root@pam:", self.hostname);
        self.write(TASKS, format!("{upid} 0\n{}", self.read(TASKS)));
        self.begin_process(pid);
        format!("/var/log/pve/tasks/5/{upid}")
    }

    /// Simulates a running process that started 42 ticks after boot.
    pub fn begin_process(&mut self, pid: u32) {
        self.write(&format!("/proc/{pid}/stat"), format!("{pid} (task (a) b) S {}42 0\n", "0 ".repeat(18)));
    }

    /// Simulates the exit of a task's process.
    pub fn end_task(&mut self, pid: u32) {
        self.write(&format!("/proc/{pid}/stat"), "");
    }

    fn update_vmlist(&mut self, vmid: u32, kind: &str, node: &str) {
        let mut list: Value = serde_json::from_str(&self.read(VMLIST)).unwrap_or_default();
        list["ids"][vmid.to_string()] = json!({"node": node, "type": kind, "version": 1});
        self.write(VMLIST, list.to_string());
    }
}

pub(super) fn run(machine: &mut Machine, cmd: &Cmd) -> Option<Output> {
    let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
    match (cmd.program.as_str(), args.as_slice()) {
        ("ha-manager", ["status"]) => Some(success(ha_status(machine))),
        ("ha-manager", ["crm-command", "node-maintenance", verb, node]) => {
            machine.guests.maintenance.retain(|name| name != node);
            if *verb == "enable" {
                machine.guests.maintenance.push((*node).to_owned());
            }
            Some(success(String::new()))
        }
        ("qm" | "pct", [verb, rest @ ..]) => Some(guest_command(machine, cmd.program == "pct", verb, rest)),
        ("lxc-stop", ["-n", vmid, "--nokill", ..]) => {
            machine.guests.running.retain(|running| running.to_string() != *vmid);
            Some(success(String::new()))
        }
        ("ssh", [.., "qm" | "pct", "status", vmid]) => {
            let is_stopped = machine.guests.unstartable_elsewhere.iter().any(|id| id.to_string() == *vmid);
            let is_paused = machine.guests.paused.contains(&vmid.parse().ok()?);
            let state = if is_paused { "paused" } else { "running" };
            Some(success(format!("status: {}\n", if is_stopped { "stopped" } else { state })))
        }
        ("ssh", [.., "qm", "resume", vmid]) => {
            machine.guests.paused.retain(|id| id.to_string() != *vmid);
            Some(success(String::new()))
        }
        ("ssh", [.., program @ ("qm" | "pct"), "migrate", vmid, target]) => {
            machine.update_vmlist(vmid.parse().ok()?, if *program == "pct" { "lxc" } else { "qemu" }, target);
            Some(success(String::new()))
        }
        _ => None,
    }
}

fn ha_status(machine: &mut Machine) -> String {
    let mut text =
        "quorum OK\nmaster pve2 (active, Thu Dec 17 18:55:02 2026)\nfencing armed (CRM watchdog active)\n"
            .to_owned();
    for node in ["pve1", "pve2", "pve3"] {
        let mode = if machine.guests.maintenance.iter().any(|name| name == node) {
            "maintenance mode"
        } else {
            "active"
        };
        text.push_str(&format!("lrm {node} ({mode}, watchdog active, Thu Dec 17 18:55:02 2026)\n"));
    }
    let guests = &mut machine.guests;
    let is_evacuating = !guests.maintenance.is_empty();
    guests.polls_until_evacuated = if is_evacuating {
        guests.polls_until_evacuated.saturating_sub(1)
    } else {
        guests.polls_until_evacuated
    };
    for (sid, node) in &mut guests.managed {
        let vmid = sid.split(':').next_back().and_then(|id| id.parse::<u32>().ok());
        if *node == machine.hostname && !guests.running.iter().any(|running| Some(*running) == vmid) {
            text.push_str(&format!("service {sid} ({node}, stopped)\n"));
            continue;
        }
        let must_migrate = guests.maintenance.contains(node);
        text.push_str(&format!(
            "service {sid} ({node}, {})\n",
            if must_migrate { "migrate" } else { "started" }
        ));
        if must_migrate && guests.polls_until_evacuated == 0 {
            *node = "pve1".to_owned();
            guests.running.retain(|running| Some(*running) != vmid);
        }
    }
    text
}

fn guest_command(machine: &mut Machine, is_container: bool, verb: &str, args: &[&str]) -> Output {
    let vmid: u32 = args.first().and_then(|id| id.parse().ok()).unwrap_or_default();
    let is_running = machine.guests.running.contains(&vmid);
    let failure = |text: &str| Output { code: Some(255), stdout: String::new(), stderr: text.to_owned() };
    let directory = if is_container { "lxc" } else { "qemu-server" };
    let file = format!("/etc/pve/nodes/{}/{directory}/{vmid}.conf", machine.hostname);
    let config = machine.read(&file);
    let mut settings = config.lines().take_while(|line| !line.starts_with('['));
    let lock =
        settings.find_map(|line| line.strip_prefix("lock: ")).filter(|_| !args.contains(&"--skiplock"));
    match verb {
        "unlock" => {
            machine.write(&file, config.replacen(&format!("lock: {}\n", lock.unwrap_or_default()), "", 1));
            success(String::new())
        }
        // A backup starts a stopped VM in a paused state, and starting the VM then resumes it (PVE/QemuServer.pm,
        // `vm_start`).
        "start" | "resume" if is_running && (verb == "resume" || lock == Some("backup")) => {
            machine.guests.paused.retain(|paused| *paused != vmid);
            success(String::new())
        }
        "start" | "shutdown" | "stop" if lock.is_some_and(|lock| lock != "suspended") => failure(&format!(
            "{} is locked ({})\n",
            if is_container { "CT" } else { "VM" },
            lock.unwrap_or_default()
        )),
        "list" => {
            let row = |vmid: &u32| match is_container {
                true => format!("{vmid}        running                 ct{vmid}\n"),
                false if args == ["--full"] && machine.guests.paused.contains(vmid) => {
                    format!(
                        "       {vmid} vm                   paused     512                0.00 77        \n"
                    )
                }
                false => format!(
                    "       {vmid} vm                   running    512                0.00 77        \n"
                ),
            };
            let kind = if is_container { "lxc" } else { "qemu" };
            let list: Value = serde_json::from_str(&machine.read(VMLIST)).unwrap_or_default();
            let matching =
                machine.guests.running.iter().filter(|vmid| list["ids"][vmid.to_string()]["type"] == kind);
            success(matching.map(row).collect())
        }
        "migrate" if machine.guests.stuck.contains(&vmid) => failure("migration aborted\n"),
        "migrate" => {
            let target = args.get(1).copied().unwrap_or_default();
            machine.update_vmlist(vmid, if is_container { "lxc" } else { "qemu" }, target);
            machine.guests.running.retain(|running| *running != vmid);
            if machine.guests.unstartable_elsewhere.contains(&vmid) {
                failure("start container on target node\nmigration problems\n")
            } else {
                success(String::new())
            }
        }
        "shutdown" if machine.guests.paused.contains(&vmid) => failure("VM is paused - cannot shutdown\n"),
        "shutdown" | "stop" => {
            machine.guests.running.retain(|running| *running != vmid);
            success(String::new())
        }
        "start" if !is_running => {
            machine.guests.running.push(vmid);
            success(String::new())
        }
        _ => failure("invalid command for this guest\n"),
    }
}
