//! The backup jobs in `jobs.cfg` (PVE/VZDump/JobBase.pm).

use crate::section_file::{Dialect, Section, SectionFile};

/// The file that defines all scheduled jobs of the cluster.
pub const PATH: &str = "/etc/pve/jobs.cfg";
/// The section type of a backup job.
pub const BACKUP: &str = "vzdump";

/// A scheduled backup job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupJob {
    /// The job ID.
    pub id: String,
    /// Whether the scheduler runs the job.
    pub is_enabled: bool,
    /// The schedule, as a calendar event.
    pub schedule: Option<String>,
    /// Whether a run that the scheduler has missed is repeated.
    pub repeats_missed: bool,
    /// The node that the job is restricted to.
    pub node: Option<String>,
    /// The ID of the target storage.
    pub storage: Option<String>,
    /// The job's own retention policy.
    pub retention: Option<String>,
    /// The guests to back up.
    pub selection: Selection,
}

/// The guests that a job selects (PVE/VZDump.pm, `get_included_guests`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The members of this pool.
    Pool(String),
    /// The guests with these IDs.
    Guests(Vec<u32>),
    /// All guests but those with these IDs.
    AllExcept(Vec<u32>),
}

/// Parses the backup jobs.
pub fn backup_jobs(bytes: &[u8]) -> Vec<BackupJob> {
    let file = SectionFile::from_bytes(Dialect::Plain, bytes);
    file.sections().filter(|section| section.kind == BACKUP).map(backup_job).collect()
}

fn backup_job(section: &Section) -> BackupJob {
    let value = |key| section.value(key).map(str::to_owned);
    let ids = |key| section.list(key).into_iter().filter_map(|id| id.parse().ok()).collect();
    let selection = match value("pool") {
        Some(pool) => Selection::Pool(pool),
        None if value("vmid").is_none() && section.is_on("all") => Selection::AllExcept(ids("exclude")),
        None => Selection::Guests(ids("vmid")),
    };
    BackupJob {
        id: section.id.clone(),
        is_enabled: section.flag("enabled") != Some(false),
        schedule: value("schedule"),
        repeats_missed: section.is_on("repeat-missed"),
        node: value("node"),
        storage: value("storage"),
        retention: value("prune-backups"),
        selection,
    }
}
