//! A pool as `zpool status` and `zpool import` print it, and what its state means. The text output is parsed, because the ZFS
//! of Proxmox VE 8 cannot print JSON. Performs no I/O.

use std::collections::BTreeMap;

use anyhow::Context;

use super::{FULL_PERCENT, SUSPENDED};

/// A pool as `zpool status` or `zpool import` describes it.
#[derive(Clone, Debug, Default)]
pub struct Pool {
    /// The pool's name.
    pub name: String,
    /// The pool's state, such as `ONLINE` or `DEGRADED`.
    pub state: String,
    /// The rows of the pool's configuration: the pool itself, its groups such as `mirror-0`, and its disks.
    pub devices: Vec<Device>,
    /// The share of the pool that is used or reserved, in per cent. Only [`health`](super::health) determines it.
    pub used_percent: Option<u64>,
    /// The other fields by their label, such as `scan`, each joined into one line.
    fields: BTreeMap<String, String>,
    /// Whether the labels show that the pool has further devices, of which nothing is known.
    has_unknown_devices: bool,
}

/// A row of a pool's configuration.
#[derive(Clone, Debug, Default)]
pub struct Device {
    /// The name. That of a disk in an imported pool is its path, or its ID if the disk was missing at the import.
    pub name: String,
    /// The number that identifies the device, whatever its path. Only [`with_ids`](super::replace::with_ids) determines it.
    pub id: String,
    /// The state, which `zpool import` omits for spares and cache disks.
    state: String,
    /// The path that a missing disk had.
    former_path: Option<String>,
    /// The rows that contain this one, beginning with the pool or with a heading such as `logs`.
    parents: Vec<String>,
    /// The numbers of read, write and checksum errors.
    errors: Vec<String>,
    has_children: bool,
}

impl Device {
    fn has_failed(&self) -> bool {
        !["ONLINE", "AVAIL", "INUSE", ""].contains(&self.state.as_str())
    }

    /// Returns the name under which the administrator knows the disk.
    pub fn path(&self) -> &str {
        self.former_path.as_deref().unwrap_or(&self.name)
    }

    /// Returns whether ZFS still reads and writes the disk. That includes one with too many errors, if the pool needs it.
    pub fn is_working(&self) -> bool {
        ["ONLINE", "DEGRADED"].contains(&self.state.as_str())
    }

    /// Returns whether the disk is online and needs no attention.
    pub fn is_online(&self) -> bool {
        self.state == "ONLINE"
    }

    /// Returns the shortest name by which the administrator can refer to the disk.
    pub fn short_name(&self) -> &str {
        let name = self.name.strip_prefix("/dev/disk/by-id/");
        name.map_or(&self.name, super::identity::without_partition)
    }

    /// Returns the mirror or RAID-Z that the disk belongs to, such as `mirror-0`.
    pub fn group(&self) -> Option<&str> {
        let group = self.parents.get(1).map(String::as_str);
        group.filter(|group| group.starts_with("mirror-") || group.starts_with("raidz"))
    }

    /// Returns whether the disk is being replaced, or is replacing another.
    pub fn is_in_replacement(&self) -> bool {
        self.is_in_group("replacing-")
    }

    /// Returns whether the disk shares its place in the group with a spare, or is that spare.
    pub fn has_spare(&self) -> bool {
        self.is_in_group("spare-")
    }

    fn is_in_group(&self, prefix: &str) -> bool {
        self.parents.iter().skip(1).any(|parent| parent.starts_with(prefix))
    }

    fn is_directly_below(&self, headings: &[&str]) -> bool {
        matches!(&self.parents[..], [parent] if headings.contains(&parent.as_str()))
    }

    /// Describes the disk's state, beginning with its path.
    pub fn describe_state(&self) -> String {
        let id = self.former_path.as_ref().map(|_| format!(" (ID {})", self.name)).unwrap_or_default();
        format!("{}{id} is {}", self.path(), self.state)
    }
}

impl Pool {
    pub(super) fn with_state(name: String, state: &str) -> Self {
        Self { name, state: state.to_owned(), ..Self::default() }
    }

    fn field(&self, label: &str) -> &str {
        self.fields.get(label).map_or("", String::as_str)
    }

    /// Returns the disks, including spares and those for the cache and the log.
    pub fn disks(&self) -> impl Iterator<Item = &Device> {
        self.devices.iter().filter(|device| !device.has_children)
    }

    /// Returns the disks of the mirror or RAID-Z that `disk` belongs to, including itself and the spares in use.
    pub fn group_of<'p>(&'p self, disk: &'p Device) -> impl Iterator<Item = &'p Device> {
        self.disks().filter(move |other| other.group().is_some() && other.group() == disk.group())
    }

    /// Returns the number of disks that this group has when none is being replaced.
    pub(super) fn width_of_group(&self, disk: &Device) -> usize {
        self.devices.iter().filter(|row| row.parents.len() == 2 && row.group() == disk.group()).count()
    }

    /// Returns the other disks that have the place of `disk` in its group: its spares, and its successor or predecessor.
    pub fn stand_ins<'p>(&'p self, disk: &'p Device) -> impl Iterator<Item = &'p Device> {
        let shares_place =
            move |other: &&Device| disk.parents.len() > 2 && other.parents.get(..3) == disk.parents.get(..3);
        self.disks().filter(shares_place).filter(move |other| other.name != disk.name)
    }

    /// Returns whether the disk is one of the pool's spares.
    pub fn is_spare(&self, disk: &Device) -> bool {
        self.disks().any(|spare| spare.is_directly_below(&["spares"]) && spare.name == disk.name)
    }

    /// Returns whether the disk is in the pool's main section, and is not a spare that stands in there.
    pub fn is_data_disk(&self, disk: &Device) -> bool {
        disk.parents.first() == Some(&self.name) && !self.is_spare(disk)
    }

    /// Returns whether the pool has stopped all reads and writes, because too many of its disks have failed.
    pub fn is_suspended(&self) -> bool {
        self.state == SUSPENDED
    }

    /// Returns the number that identifies a pool that is not imported.
    pub fn id(&self) -> &str {
        self.field("id")
    }

    /// Returns whether the pool lacks its log, and nothing else that it cannot do without. Versions of ZFS before 2.2 may be
    /// unable to tell what is missing, which counts too.
    pub fn may_lack_only_log(&self) -> bool {
        let is_lost = |row: &&Device| row.parents.len() == 1 && row.has_failed() && row.state != "DEGRADED";
        let mut lost = self.devices.iter().filter(is_lost);
        (self.has_unknown_devices || lost.clone().any(|row| row.is_directly_below(&["logs"])))
            && lost.all(|row| row.is_directly_below(&["logs", "cache", "spares"]))
    }

    fn failed_disks(&self) -> impl Iterator<Item = &Device> {
        self.disks().filter(|disk| disk.has_failed())
    }

    fn active_spares(&self) -> impl Iterator<Item = &Device> {
        self.disks().filter(|disk| disk.state == "INUSE")
    }

    /// Describes the spares that stand in for a disk, if there are any.
    pub fn spares_in_use(&self) -> Option<String> {
        let names: Vec<&str> = self.active_spares().map(Device::path).collect();
        (!names.is_empty())
            .then(|| format!("ZFS pool {} is using the spare {}", self.name, names.join(" and ")))
    }

    /// Says what to do about the pool's [state](Self::state_problem) and about its [spares](Self::spares_in_use).
    /// `replacement` gives the advice for a disk of a mirror or a RAID-Z.
    pub fn remedies(&self, replacement: impl Fn(&Device) -> String) -> Vec<String> {
        const REPLACE: &str = "reconnect or replace the disk: \"zpool status\" shows the details";
        let (name, is_resilvering) = (&self.name, self.resilver().is_some());
        if self.is_suspended() {
            return vec![format!("reconnect its disks and run \"zpool clear {name}\", or reset the node")];
        }
        let for_disk = |disk: &Device| {
            let (id, has_spare) = (&disk.name, disk.has_spare());
            if is_resilvering && (has_spare || disk.is_in_replacement()) {
                "wait until the resilver has finished: \"zpool status\" shows the progress".to_owned()
            } else if has_spare {
                format!(
                    "{}, or let the spare take its place with \"zpool detach {name} {id}\"",
                    replacement(disk)
                )
            } else if disk.is_directly_below(&["logs", "cache", "spares"]) {
                format!("replace the disk, or do without it by running \"zpool remove {name} {id}\"")
            } else if disk.group().is_some() {
                format!("reconnect or {}", replacement(disk))
            } else {
                REPLACE.to_owned()
            }
        };
        let mut remedies: Vec<String> = self.failed_disks().map(for_disk).collect();
        if remedies.is_empty() {
            let release = |spare: &Device| {
                format!(
                    "if the disk works again, release the spare with \"zpool detach {name} {}\"",
                    spare.name
                )
            };
            remedies.extend(self.active_spares().map(release));
            remedies.extend(self.state_problem().map(|_| REPLACE.to_owned()));
        }
        remedies
    }

    /// Describes the pool's state and its failed disks, unless everything is online.
    pub fn state_problem(&self) -> Option<String> {
        let failed = self.failed_disks().map(Device::describe_state).collect::<Vec<_>>().join(", ");
        let (name, state) = (&self.name, &self.state);
        match (state == "ONLINE", failed.is_empty()) {
            (true, true) => None,
            (true, false) => Some(format!("in ZFS pool {name}, {failed}")),
            (false, true) => Some(format!("ZFS pool {name} is {state}")),
            (false, false) => Some(format!("ZFS pool {name} is {state}: {failed}")),
        }
    }

    /// Describes the data that ZFS could not repair, if there is any.
    pub fn data_errors(&self) -> Option<String> {
        let text = self.fields.get("errors").filter(|text| *text != "No known data errors")?;
        Some(format!("ZFS pool {} reports {}", self.name, text.trim_end_matches(", use '-v' for a list")))
    }

    /// Returns the disks that have had errors, but are still online.
    pub fn disks_with_errors(&self) -> impl Iterator<Item = &Device> {
        self.disks().filter(|disk| disk.is_online() && disk.errors.iter().any(|count| count != "0"))
    }

    /// Describes the errors of the disks that are still online, if there are any.
    pub fn disk_errors(&self) -> Option<String> {
        let texts = self.disks_with_errors().filter_map(|disk| match &disk.errors[..] {
            [read, write, checksum] => {
                Some(format!("{} had {read} read, {write} write and {checksum} checksum errors", disk.name))
            }
            _ => None,
        });
        let text = texts.collect::<Vec<_>>().join(", ");
        (!text.is_empty()).then(|| format!("in ZFS pool {}, {text}", self.name))
    }

    /// Describes the progress of a resilver, if one is running.
    pub fn resilver(&self) -> Option<String> {
        let scan = self.field("scan");
        let is_running = scan.split("resilver").skip(1).any(|rest| {
            // A sequential resilver names its group first, as in `resilver (mirror-0) in progress`.
            rest.trim_start_matches(|character| character != ')').starts_with(") in progress")
                || rest.starts_with(" in progress")
        });
        // The line ends with the time, as in `12.50% done, 01:10:05 to go`.
        let parts = scan.split(", ").filter(|part| part.contains("% done") || part.ends_with(" to go"));
        let done = parts.collect::<Vec<_>>().join(", ");
        let done = if done.is_empty() { done } else { format!(" ({done})") };
        is_running.then(|| format!("ZFS pool {} is resilvering{done}", self.name))
    }

    /// Describes the pool's usage if it is at least `percent`.
    pub fn usage_from(&self, percent: u64) -> Option<String> {
        let used = self.used_percent.filter(|used| *used >= percent)?;
        Some(format!("ZFS pool {} is {used}% full", self.name))
    }

    /// Returns the most serious reason not to rely on the pool, if there is one.
    pub fn risk(&self) -> Option<String> {
        let risk = self.state_problem().or_else(|| self.data_errors()).or_else(|| self.resilver());
        risk.or_else(|| self.usage_from(FULL_PERCENT))
    }
}

/// Parses the output. A field starts with its label, its further lines are indented with a tab, and the rows of the
/// field `config` are indented further for each level.
pub(super) fn parse(text: &str) -> anyhow::Result<Vec<Pool>> {
    let mut pools = Vec::<Pool>::new();
    let mut label = "";
    // The latest row of each level, with its indentation.
    let mut levels = Vec::<(usize, &str)>::new();
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with("no pools available"))
    {
        let mut value = line.trim();
        if let Some((new_label, rest)) = value.split_once(':').filter(|_| !line.starts_with('\t')) {
            (label, value) = (new_label, rest.trim());
            pools.extend((label == "pool").then(|| Pool { name: value.to_owned(), ..Pool::default() }));
        }
        let pool = pools.last_mut().with_context(|| format!("ZFS printed the unexpected line {line:?}"))?;
        match (label, &value.split_whitespace().collect::<Vec<_>>()[..]) {
            ("state", _) => value.clone_into(&mut pool.state),
            ("config", [] | ["NAME", ..]) => {}
            ("config", ["Additional", "devices", ..] | ["exact", "configuration", ..]) => {
                pool.has_unknown_devices = true;
            }
            ("config", [name, columns @ ..]) => {
                let indent = line.len() - line.trim_start().len();
                if let Some(previous) = pool.devices.last_mut() {
                    previous.has_children = levels.last().is_some_and(|(last, _)| indent > *last);
                }
                levels.retain(|(outer, _)| *outer < indent);
                pool.devices.push(Device {
                    name: (*name).to_owned(),
                    id: String::new(),
                    state: columns.first().copied().unwrap_or_default().to_owned(),
                    former_path: columns
                        .windows(2)
                        .find(|pair| pair[0] == "was")
                        .map(|pair| pair[1].to_owned()),
                    parents: levels.iter().map(|(_, parent)| (*parent).to_owned()).collect(),
                    errors: columns.iter().skip(1).take(3).map(|count| (*count).to_owned()).collect(),
                    has_children: false,
                });
                levels.push((indent, name));
            }
            _ => {
                let field = pool.fields.entry(label.to_owned()).or_default();
                *field = format!("{field} {value}").trim().to_owned();
            }
        }
    }
    Ok(pools)
}
