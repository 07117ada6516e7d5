//! Lists the Proxmox VE tasks that are running on this node, from its file of active tasks (PVE/INotify.pm,
//! `write_active_workers`; PVE/UPID.pm).

use std::fmt;
use std::io::{Read, Seek, SeekFrom};

use host::Node;

const DIR: &str = "/var/log/pve/tasks";
/// The number of bytes to read from the end of a log, which is enough to include its last line.
const TAIL_SIZE: u64 = 1024;

const BACKUP: &str = "backup";
const MIGRATION: &str = "migration";
const START_OR_STOP: &str = "start or stop";
/// The task types that can be ended at any time: consoles, and the refresh of the package lists. Any other task may write
/// to `/etc/pve` or to a disk, whether or not it has locked a guest.
const HARMLESS: [&str; 6] = ["vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell", "aptupdate"];
/// What messages call the common task types. The others are called by their type.
const KINDS: [(&str, &str); 10] = [
    (BACKUP, "vzdump"),
    ("restore", "qmrestore vzrestore"),
    (MIGRATION, "qmigrate vzmigrate hamigrate"),
    ("creation", "qmcreate vzcreate qmtemplate vztemplate"),
    ("clone", "qmclone vzclone"),
    ("disk move", "qmmove move_volume"),
    ("snapshot", "qmsnapshot vzsnapshot qmdelsnapshot vzdelsnapshot"),
    ("rollback", "qmrollback vzrollback"),
    ("file transfer", "imgcopy download"),
    (
        START_OR_STOP,
        "qmstart vzstart hastart startall qmshutdown vzshutdown qmstop vzstop hastop stopall qmreboot vzreboot",
    ),
];
/// Proxmox VE reserves the lower IDs. A task with such a subject is about something else, such as an OSD.
const FIRST_GUEST_ID: u32 = 100;

/// A running task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// The kind of task, as it is called in messages.
    pub kind: String,
    /// The ID of the task's guest; `None` if it has several guests or none.
    pub vmid: Option<u32>,
    log: String,
}

impl Task {
    /// Whether the task is a backup.
    pub fn is_backup(&self) -> bool {
        self.kind == BACKUP
    }

    /// Whether the task migrates a guest to another node.
    pub fn is_migration(&self) -> bool {
        self.kind == MIGRATION
    }

    /// Whether the task only starts or stops guests.
    pub fn is_power_change(&self) -> bool {
        self.kind == START_OR_STOP
    }

    /// Whether the task may be the one that has locked this guest.
    pub fn may_hold_lock(&self, vmid: u32) -> bool {
        self.vmid.map_or(self.is_backup(), |task_vmid| task_vmid == vmid)
    }

    /// Returns the last line of the task's log, which shows its progress, or `None` if the log cannot be read.
    pub fn last_line(&self, node: &Node) -> Option<String> {
        let mut file = node.files().open(&self.log, host::Access::Read).ok()?;
        file.seek(SeekFrom::Start(file.metadata().ok()?.len.saturating_sub(TAIL_SIZE))).ok()?;
        let mut bytes = Vec::new();
        file.take(TAIL_SIZE).read_to_end(&mut bytes).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let line = text.split(['\n', '\r']).rfind(|line| !line.trim().is_empty())?;
        Some(line.trim().replace(char::is_control, " "))
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vmid {
            Some(vmid) => write!(f, "the {} of guest {vmid}", self.kind),
            None => write!(f, "a {}", self.kind),
        }
    }
}

/// Lists the running tasks, except for the harmless ones. Each process is checked, because the file still lists the tasks
/// that were active when the node lost power.
pub fn running(node: &Node) -> anyhow::Result<Vec<Task>> {
    let list = node.read_bytes(&format!("{DIR}/active"))?.unwrap_or_default();
    let parse_task = |line: &str| {
        // The line of a finished task has more fields.
        let [upid, _] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let ["UPID", _, pid, ticks, start_time, task_type, id, ..] = upid.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let known =
            KINDS.iter().find(|(_, task_types)| task_types.split(' ').any(|known| known == task_type));
        let kind = known.map_or_else(|| format!("{task_type:?} task"), |(kind, _)| (*kind).to_owned());
        let (pid, ticks) = (u32::from_str_radix(pid, 16).ok()?, u64::from_str_radix(ticks, 16).ok()?);
        let log = format!("{DIR}/{}/{upid}", start_time.chars().last()?);
        let vmid =
            id.split('-').next().and_then(|number| number.parse().ok()).filter(|id| *id >= FIRST_GUEST_ID);
        (!HARMLESS.contains(&task_type) && is_alive(node, pid, ticks)).then_some(Task { kind, vmid, log })
    };
    Ok(String::from_utf8_lossy(&list).lines().filter_map(parse_task).collect())
}

/// Whether a process with this PID and start time, in ticks since boot, is running (PVE/ProcFSTools.pm,
/// `check_process_running`).
pub fn is_alive(node: &Node, pid: u32, ticks: u64) -> bool {
    // The process may exit while the file is being read.
    let stat = node.read(&format!("/proc/{pid}/stat")).ok().flatten().unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit_once(") ").unwrap_or_default().1.split(' ').collect();
    fields[0] != "Z" && fields.get(19).and_then(|start_time| start_time.parse().ok()) == Some(ticks)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_relevant_tasks_with_a_live_process_are_listed() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let log = fake.machine().begin_task(7, "vzdump", "100");
        fake.write(&log, "INFO: starting\n 40% of 8 GiB\r 41% of 8 GiB\r");
        fake.machine().begin_task(8, "vncproxy", "100");
        fake.machine().begin_task(9, "qmrestore", "101");
        fake.machine().end_task(9);
        let tasks = running(&fake.node()).unwrap();
        assert_eq!(tasks.iter().map(Task::to_string).collect::<Vec<_>>(), ["the backup of guest 100"]);
        assert_eq!(tasks[0].last_line(&fake.node()).unwrap(), "41% of 8 GiB");
        assert!(tasks[0].may_hold_lock(100) && !tasks[0].may_hold_lock(101));
    }

    #[test]
    fn every_task_but_a_console_is_listed_even_if_its_type_is_unknown() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let types = [("qmshutdown", "100"), ("qmtunnel", "101"), ("cephdestroyosd", "3"), ("termproxy", "")];
        for (pid, (task_type, id)) in (7..).zip(types) {
            fake.machine().begin_task(pid, task_type, id);
        }
        let mut tasks: Vec<_> = running(&fake.node()).unwrap().iter().map(Task::to_string).collect();
        tasks.sort();
        assert_eq!(
            tasks,
            [
                "a \"cephdestroyosd\" task",
                "the \"qmtunnel\" task of guest 101",
                "the start or stop of guest 100"
            ]
        );
    }
}
