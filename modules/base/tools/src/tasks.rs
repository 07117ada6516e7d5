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
/// The tasks that a reboot would break or that lock a guest, as pairs of description and task types. Consoles and
/// similar tasks are excluded.
const KINDS: [(&str, &str); 9] = [
    (BACKUP, "vzdump"),
    ("restore", "qmrestore vzrestore"),
    (MIGRATION, "qmigrate vzmigrate"),
    ("creation", "qmcreate vzcreate qmtemplate vztemplate"),
    ("clone", "qmclone vzclone"),
    ("disk move", "qmmove move_volume"),
    ("snapshot", "qmsnapshot vzsnapshot qmdelsnapshot vzdelsnapshot"),
    ("rollback", "qmrollback vzrollback"),
    ("file transfer", "imgcopy download"),
];

/// A running task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// The kind of task, as it is called in messages.
    pub kind: &'static str,
    /// The ID of the task's guest; `None` for a backup of several guests.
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

/// Lists the running tasks. Each process is checked, because the file still lists the tasks that were active when the
/// node lost power.
pub fn running(node: &Node) -> anyhow::Result<Vec<Task>> {
    let list = node.read_bytes(&format!("{DIR}/active"))?.unwrap_or_default();
    let parse_task = |line: &str| {
        // The line of a finished task has more fields.
        let [upid, _] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let ["UPID", _, pid, ticks, start_time, task_type, id, ..] = upid.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let (kind, _) = KINDS
            .iter()
            .find(|(_, task_types)| task_types.split(' ').any(|known_type| known_type == task_type))?;
        let (pid, ticks) = (u32::from_str_radix(pid, 16).ok()?, u64::from_str_radix(ticks, 16).ok()?);
        let log = format!("{DIR}/{}/{upid}", start_time.chars().last()?);
        let vmid = id.split('-').next().and_then(|number| number.parse().ok());
        is_alive(node, pid, ticks).then_some(Task { kind, vmid, log })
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
        assert_eq!(Vec::from_iter(tasks.iter().map(Task::to_string)), ["the backup of guest 100"]);
        assert_eq!(tasks[0].last_line(&fake.node()).unwrap(), "41% of 8 GiB");
        assert!(tasks[0].may_hold_lock(100) && !tasks[0].may_hold_lock(101));
    }
}
