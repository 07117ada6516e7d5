//! `qm`, `pct` and `ha-manager` on a fake node: guests that run, migrate and shut down at once, and a manager that takes up a wish
//! when somebody looks the next time but one.

use std::collections::BTreeMap;

use host::{Cmd, Output};
use serde_json::{Value, json};

use super::Machine;
use super::printed;

/// Guests and high availability of the cluster, as this node's programs see them.
#[derive(Clone, Debug, Default)]
pub struct Guests {
    /// Guests of this node that run.
    pub running: Vec<u32>,
    /// Guests whose migration is aborted.
    pub stuck: Vec<u32>,
    /// Guests that start on no other node.
    pub homebound: Vec<u32>,
    /// Virtual machines that are paused, wherever they are.
    pub paused: Vec<u32>,
    /// Resources of high availability, with their nodes.
    pub managed: BTreeMap<String, String>,
    /// Nodes in maintenance mode.
    pub maintenance: Vec<String>,
    /// How many looks it takes until the guests of such a node have left.
    pub looks: u32,
}

const TASKS: &str = "/var/log/pve/tasks/active";
const VMLIST: &str = "/etc/pve/.vmlist";

impl Machine {
    /// Puts a guest on a node; here it runs.
    pub fn put_guest(&mut self, vmid: u32, kind: &str, node: &str, config: &str) {
        let directory = if kind == "lxc" { "lxc" } else { "qemu-server" };
        self.write(&format!("/etc/pve/nodes/{node}/{directory}/{vmid}.conf"), config);
        self.place(vmid, kind, node);
        if node == self.hostname {
            self.guests.running.push(vmid);
        }
    }

    /// Has a task of Proxmox VE run, and returns the path of its log.
    pub fn begin_task(&mut self, pid: u32, kind: &str, id: &str) -> String {
        let upid = format!("UPID:{}:{pid:08X}:0000002A:6944A3C5:{kind}:{id}:root@pam:", self.hostname);
        self.write(TASKS, format!("{upid} 0\n{}", self.read(TASKS)));
        self.begin_process(pid);
        format!("/var/log/pve/tasks/5/{upid}")
    }

    /// Has a process run that began 42 ticks after the boot.
    pub fn begin_process(&mut self, pid: u32) {
        self.write(&format!("/proc/{pid}/stat"), format!("{pid} (task (a) b) S {}42 0\n", "0 ".repeat(18)));
    }

    /// Ends the process of a task.
    pub fn end_task(&mut self, pid: u32) {
        self.write(&format!("/proc/{pid}/stat"), "");
    }

    fn place(&mut self, vmid: u32, kind: &str, node: &str) {
        let mut list: Value = serde_json::from_str(&self.read(VMLIST)).unwrap_or_default();
        list["ids"][vmid.to_string()] = json!({"node": node, "type": kind, "version": 1});
        self.write(VMLIST, list.to_string());
    }
}

pub(super) fn run(machine: &mut Machine, cmd: &Cmd) -> Option<Output> {
    let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
    match (cmd.program.as_str(), args.as_slice()) {
        ("ha-manager", ["status"]) => Some(printed(ha_status(machine))),
        ("ha-manager", ["crm-command", "node-maintenance", verb, node]) => {
            machine.guests.maintenance.retain(|name| name != node);
            if *verb == "enable" {
                machine.guests.maintenance.push((*node).to_owned());
            }
            Some(printed(String::new()))
        }
        ("qm" | "pct", [verb, rest @ ..]) => Some(guest(machine, cmd.program == "pct", verb, rest)),
        ("lxc-stop", ["-n", vmid, "--nokill", ..]) => {
            machine.guests.running.retain(|running| running.to_string() != *vmid);
            Some(printed(String::new()))
        }
        ("ssh", [.., "qm" | "pct", "status", vmid]) => {
            let is_off = machine.guests.homebound.iter().any(|one| one.to_string() == *vmid);
            let is_paused = machine.guests.paused.contains(&vmid.parse().ok()?);
            let state = if is_paused { "paused" } else { "running" };
            Some(printed(format!("status: {}\n", if is_off { "stopped" } else { state })))
        }
        ("ssh", [.., "qm", "resume", vmid]) => {
            machine.guests.paused.retain(|one| one.to_string() != *vmid);
            Some(printed(String::new()))
        }
        ("ssh", [.., program @ ("qm" | "pct"), "migrate", vmid, to]) => {
            machine.place(vmid.parse().ok()?, if *program == "pct" { "lxc" } else { "qemu" }, to);
            Some(printed(String::new()))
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
    let is_leaving = !guests.maintenance.is_empty();
    guests.looks = if is_leaving { guests.looks.saturating_sub(1) } else { guests.looks };
    for (sid, node) in &mut guests.managed {
        let vmid = sid.split(':').next_back().and_then(|id| id.parse::<u32>().ok());
        if *node == machine.hostname && !guests.running.iter().any(|running| Some(*running) == vmid) {
            text.push_str(&format!("service {sid} ({node}, stopped)\n"));
            continue;
        }
        let must_go = guests.maintenance.contains(node);
        text.push_str(&format!("service {sid} ({node}, {})\n", if must_go { "migrate" } else { "started" }));
        if must_go && guests.looks == 0 {
            *node = "pve1".to_owned();
            guests.running.retain(|running| Some(*running) != vmid);
        }
    }
    text
}

fn guest(machine: &mut Machine, is_container: bool, verb: &str, words: &[&str]) -> Output {
    let vmid: u32 = words.first().and_then(|id| id.parse().ok()).unwrap_or_default();
    let is_running = machine.guests.running.contains(&vmid);
    let refused = |text: &str| Output { code: Some(255), stdout: String::new(), stderr: text.to_owned() };
    let directory = if is_container { "lxc" } else { "qemu-server" };
    let file = format!("/etc/pve/nodes/{}/{directory}/{vmid}.conf", machine.hostname);
    let config = machine.read(&file);
    let mut settings = config.lines().take_while(|line| !line.starts_with('['));
    let lock =
        settings.find_map(|line| line.strip_prefix("lock: ")).filter(|_| !words.contains(&"--skiplock"));
    match verb {
        "unlock" => {
            machine.write(&file, config.replacen(&format!("lock: {}\n", lock.unwrap_or_default()), "", 1));
            printed(String::new())
        }
        // A backup runs a stopped VM in a paused state, and a start resumes it (PVE/QemuServer.pm, `vm_start`).
        "start" | "resume" if is_running && (verb == "resume" || lock == Some("backup")) => {
            machine.guests.paused.retain(|paused| *paused != vmid);
            printed(String::new())
        }
        "start" | "shutdown" | "stop" if lock.is_some_and(|lock| lock != "suspended") => refused(&format!(
            "{} is locked ({})\n",
            if is_container { "CT" } else { "VM" },
            lock.unwrap_or_default()
        )),
        "list" => {
            let row = |vmid: &u32| match is_container {
                true => format!("{vmid}        running                 ct{vmid}\n"),
                false if words == ["--full"] && machine.guests.paused.contains(vmid) => {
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
            let own =
                machine.guests.running.iter().filter(|vmid| list["ids"][vmid.to_string()]["type"] == kind);
            printed(own.map(row).collect())
        }
        "migrate" if machine.guests.stuck.contains(&vmid) => refused("migration aborted\n"),
        "migrate" => {
            let target = words.get(1).copied().unwrap_or_default();
            machine.place(vmid, if is_container { "lxc" } else { "qemu" }, target);
            machine.guests.running.retain(|running| *running != vmid);
            match machine.guests.homebound.contains(&vmid) {
                true => refused("start container on target node\nmigration problems\n"),
                false => printed(String::new()),
            }
        }
        "shutdown" if machine.guests.paused.contains(&vmid) => refused("VM is paused - cannot shutdown\n"),
        "shutdown" | "stop" => {
            machine.guests.running.retain(|running| *running != vmid);
            printed(String::new())
        }
        "start" if !is_running => {
            machine.guests.running.push(vmid);
            printed(String::new())
        }
        _ => refused("it can't be\n"),
    }
}
