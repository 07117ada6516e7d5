//! Proxmox VE's tasks that run on this node, from its list of them (PVE/INotify.pm, `write_active_workers`; PVE/UPID.pm).

use std::fmt;
use std::io::{Read, Seek, SeekFrom};

use host::Node;

const DIR: &str = "/var/log/pve/tasks";
/// More than the last line of a log has.
const TAIL: u64 = 1024;

const BACKUP: &str = "backup";
const MIGRATION: &str = "migration";
/// The kinds of tasks that a reboot would spoil, or that hold a guest. Consoles and the like are left out.
const KINDS: [(&str, &str); 9] = [
    (BACKUP, "vzdump"),
    ("restore", "qmrestore vzrestore"),
    (MIGRATION, "qmigrate vzmigrate"),
    ("creation", "qmcreate vzcreate qmtemplate vztemplate"),
    ("clone", "qmclone vzclone"),
    ("move of a disk", "qmmove move_volume"),
    ("snapshot", "qmsnapshot vzsnapshot qmdelsnapshot vzdelsnapshot"),
    ("rollback", "qmrollback vzrollback"),
    ("copy of an image", "imgcopy download"),
];

/// A task that runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// What it is, as a person says.
    pub kind: &'static str,
    /// Its guest; none for a backup of several.
    pub vmid: Option<u32>,
    log: String,
}

impl Task {
    /// Whether it makes backups.
    pub fn is_backup(&self) -> bool {
        self.kind == BACKUP
    }

    /// Whether it takes a guest to another node.
    pub fn is_migration(&self) -> bool {
        self.kind == MIGRATION
    }

    /// Whether the lock of this guest may be its own.
    pub fn may_hold(&self, vmid: u32) -> bool {
        self.vmid.map_or(self.is_backup(), |own| own == vmid)
    }

    /// The last line of its log, which says how far it is; nothing where that can't be read.
    pub fn last_line(&self, node: &Node) -> Option<String> {
        let mut file = std::fs::File::open(node.path(&self.log)).ok()?;
        file.seek(SeekFrom::Start(file.metadata().ok()?.len().saturating_sub(TAIL))).ok()?;
        let mut bytes = Vec::new();
        file.take(TAIL).read_to_end(&mut bytes).ok()?;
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

/// All that run. The list still has those whose node lost its power.
pub fn running(node: &Node) -> anyhow::Result<Vec<Task>> {
    let list = node.read_bytes(&format!("{DIR}/active"))?.unwrap_or_default();
    let task = |line: &str| {
        // One that has ended has more words.
        let [upid, _] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let ["UPID", _, pid, ticks, began, word, id, ..] = upid.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let (kind, _) = KINDS.iter().find(|(_, words)| words.split(' ').any(|one| one == word))?;
        let (pid, ticks) = (u32::from_str_radix(pid, 16).ok()?, u64::from_str_radix(ticks, 16).ok()?);
        let log = format!("{DIR}/{}/{upid}", began.chars().last()?);
        let vmid = id.split('-').next().and_then(|number| number.parse().ok());
        is_alive(node, pid, ticks).then_some(Task { kind, vmid, log })
    };
    Ok(String::from_utf8_lossy(&list).lines().filter_map(task).collect())
}

/// Whether the process runs that began so many ticks after the boot (PVE/ProcFSTools.pm, `check_process_running`).
pub fn is_alive(node: &Node, pid: u32, ticks: u64) -> bool {
    // It may end while it is read.
    let stat = node.read(&format!("/proc/{pid}/stat")).ok().flatten().unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit_once(") ").unwrap_or_default().1.split(' ').collect();
    fields[0] != "Z" && fields.get(19).and_then(|began| began.parse().ok()) == Some(ticks)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_work_whose_process_lives_counts() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let log = fake.machine().begin_task(7, "vzdump", "100");
        fake.write(&log, "INFO: starting\n 40% of 8 GiB\r 41% of 8 GiB\r");
        fake.machine().begin_task(8, "vncproxy", "100");
        fake.machine().begin_task(9, "qmrestore", "101");
        fake.machine().end_task(9);
        let tasks = running(&fake.node()).unwrap();
        assert_eq!(Vec::from_iter(tasks.iter().map(Task::to_string)), ["the backup of guest 100"]);
        assert_eq!(tasks[0].last_line(&fake.node()).unwrap(), "41% of 8 GiB");
        assert!(tasks[0].may_hold(100) && !tasks[0].may_hold(101));
    }
}
