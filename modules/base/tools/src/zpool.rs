//! `zpool`: the health of this node's ZFS pools, and the pools that it could import. The text output is parsed, because
//! the ZFS of Proxmox VE 8 cannot print JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Node};

/// The kernel's directory with the state of each imported pool. Reading it takes no lock, whereas `zfs` and `zpool` can
/// block on a suspended pool, and cannot be killed then.
const KERNEL_STATES: &str = "/proc/spl/kstat/zfs";
const SUSPENDED: &str = "SUSPENDED";
const TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for reading the labels of all disks, and for an import, which replays the pool's log.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(300);
/// The usage in per cent from which a pool counts as full.
pub const FULL_PERCENT: u64 = 95;

/// A pool as `zpool status` or `zpool import` describes it.
#[derive(Clone, Debug, Default)]
pub struct Pool {
    /// The pool's name.
    pub name: String,
    /// The pool's state, such as `ONLINE` or `DEGRADED`.
    pub state: String,
    /// The rows of the pool's configuration: the pool itself, its groups such as `mirror-0`, and its disks.
    pub devices: Vec<Device>,
    /// The share of the pool that is used or reserved, in per cent. Only [`health`] determines it.
    pub used_percent: Option<u64>,
    /// The other fields by their label, such as `scan`, each joined into one line.
    fields: BTreeMap<String, String>,
}

/// A row of a pool's configuration.
#[derive(Clone, Debug, Default)]
pub struct Device {
    /// The name. That of a disk in an imported pool is its path.
    pub name: String,
    state: String,
    /// The numbers of read, write and checksum errors.
    errors: Vec<String>,
    has_children: bool,
}

impl Pool {
    fn field(&self, label: &str) -> &str {
        self.fields.get(label).map_or("", String::as_str)
    }

    /// Returns the disks, including spares and those for the cache and the log.
    pub fn disks(&self) -> impl Iterator<Item = &Device> {
        self.devices.iter().filter(|device| !device.has_children)
    }

    /// Returns whether the pool has stopped all reads and writes, because too many of its disks have failed.
    pub fn is_suspended(&self) -> bool {
        self.state == SUSPENDED
    }

    /// Returns whether an importable pool was not exported by the installation that used it last.
    pub fn is_foreign(&self) -> bool {
        self.field("status").contains("another system") || self.field("action").contains("'-f'")
    }

    /// Describes the pool's state and its failed disks, unless everything is online.
    pub fn state_problem(&self) -> Option<String> {
        let failed = self.disks().filter(|disk| !["ONLINE", "AVAIL", "INUSE"].contains(&disk.state.as_str()));
        let failed = Vec::from_iter(failed.map(|disk| format!("{} is {}", disk.name, disk.state))).join(", ");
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

    /// Describes the errors of the disks that are still online, if there are any.
    pub fn disk_errors(&self) -> Option<String> {
        let texts = self.disks().filter_map(|disk| match &disk.errors[..] {
            [read, write, checksum]
                if disk.state == "ONLINE" && disk.errors.iter().any(|count| count != "0") =>
            {
                Some(format!("{} had {read} read, {write} write and {checksum} checksum errors", disk.name))
            }
            _ => None,
        });
        let text = Vec::from_iter(texts).join(", ");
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
        let done = scan.split(", ").find(|part| part.contains("% done"));
        let done = done.map(|done| format!(" ({done})")).unwrap_or_default();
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

fn kernel_states(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let mut pools = Vec::new();
    // A name that starts with `$` belongs to a pool that `zpool import` is examining.
    for name in node.list(KERNEL_STATES)?.into_iter().filter(|name| !name.starts_with('$')) {
        let path = format!("{KERNEL_STATES}/{name}/state");
        // The directory also holds files with statistics.
        if node.exists(&path)
            && let Some(state) = node.read(&path)?
        {
            pools.push(Pool { name, state: state.trim().to_owned(), ..Pool::default() });
        }
    }
    Ok(pools)
}

/// Returns the names of the suspended pools.
pub fn suspended(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(kernel_states(node)?.into_iter().filter(Pool::is_suspended).map(|pool| pool.name).collect())
}

/// Fails if a pool is suspended. Call this before running `zfs` or `zpool`.
pub fn ensure_none_suspended(node: &Node) -> anyhow::Result<()> {
    let Some(name) = suspended(node)?.into_iter().next() else { return Ok(()) };
    anyhow::bail!("ZFS pool {name} is suspended: reconnect its disks and run \"zpool clear {name}\"")
}

/// Returns the pool of a dataset or a snapshot.
pub fn pool_of(dataset: &str) -> &str {
    dataset.split(['/', '@']).next().unwrap_or(dataset)
}

/// Fails if the pool of one of these datasets is suspended. Call this before a command that names only these datasets.
/// Such a command does not wait for another pool, unless somebody is trying to export or reconfigure that pool, which
/// holds the lock on the list of pools (OpenZFS `spa.c`, `spa_namespace_lock`).
pub fn ensure_not_suspended<'d>(
    node: &Node,
    datasets: impl IntoIterator<Item = &'d str>,
) -> anyhow::Result<()> {
    let suspended = suspended(node)?;
    match datasets.into_iter().map(pool_of).find(|pool| suspended.iter().any(|name| name == pool)) {
        Some(name) => {
            bail!("ZFS pool {name} is suspended: reconnect its disks and run \"zpool clear {name}\"")
        }
        None => Ok(()),
    }
}

/// Returns the start of a shell command that does the job of [`ensure_not_suspended`] on another member. It fails, and
/// prints the path of the pool's state, instead of running the words that follow.
pub fn unless_suspended<'d>(datasets: impl IntoIterator<Item = &'d str>) -> Vec<String> {
    let pools: BTreeSet<&str> = datasets.into_iter().map(pool_of).collect();
    let files = pools.into_iter().map(|pool| format!("'{KERNEL_STATES}/{}/state'", pool.replace('\'', "")));
    let mut words = ["!", "grep", "-Hs", SUSPENDED, "/dev/null"].map(str::to_owned).to_vec();
    words.extend(files);
    // The exit code of the first grep does not show a match if another pool is not imported.
    words.extend(["|", "grep", ".", "&&"].map(str::to_owned));
    words
}

/// Returns the health of the imported pools. No program runs on a node without pools. The same is true while a pool is
/// suspended, and only the states are known then.
pub fn health(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let pools = kernel_states(node)?;
    if pools.is_empty() || pools.iter().any(Pool::is_suspended) {
        return Ok(pools);
    }
    let mut pools = imported(node)?;
    // Unlike the capacity in `zpool list`, these numbers include reservations, and show when writes begin to fail.
    let args = ["list", "-H", "-p", "-d", "0", "-o", "name,used,available"];
    let sizes = node.run_ok(&Cmd::new("zfs", args, TIMEOUT))?.stdout;
    for pool in &mut pools {
        pool.used_percent = sizes.lines().find_map(|line| {
            let (used, free) = line.strip_prefix(&pool.name)?.strip_prefix('\t')?.split_once('\t')?;
            let (used, free) = (used.parse::<u64>().ok()?, free.parse::<u64>().ok()?);
            (used >> 10).checked_mul(100)?.checked_div((used >> 10) + (free >> 10))
        });
        ensure!(
            pool.used_percent.is_some() || pool.state != "ONLINE",
            "ZFS reports no size for pool {}",
            pool.name
        );
    }
    Ok(pools)
}

/// Returns the [risk](Pool::risk) of each pool that has one, by the pool's name.
pub fn risks(node: &Node) -> anyhow::Result<BTreeMap<String, String>> {
    Ok(health(node)?.into_iter().filter_map(|pool| Some((pool.name.clone(), pool.risk()?))).collect())
}

/// Describes the [risks], or why they are unknown.
pub fn problems(node: &Node) -> Vec<String> {
    match risks(node) {
        Ok(risks) => risks.into_values().collect(),
        Err(error) => vec![format!("the state of its ZFS pools is unknown ({error:#})")],
    }
}

/// Returns the imported pools.
pub fn imported(node: &Node) -> anyhow::Result<Vec<Pool>> {
    parse(&node.run_ok(&Cmd::new("zpool", ["status", "-P"], TIMEOUT))?.stdout)
}

/// Returns the pools that are on this node's disks, but are not imported.
pub fn importable(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let output = node.run(&Cmd::new("zpool", ["import"], IMPORT_TIMEOUT))?;
    let is_valid = output.is_success() || output.stderr.contains("no pools available");
    ensure!(is_valid, "cannot search the disks for ZFS pools: {}", output.tail());
    parse(&output.stdout)
}

/// Returns the name of the host that used a pool last, according to the label on one of its disks.
pub fn last_host(node: &Node, device: &str) -> anyhow::Result<Option<String>> {
    // The exit code is also set if only one of the four copies of the label is damaged.
    let label = node.run(&Cmd::new("zdb", ["-l", device], TIMEOUT))?.stdout;
    let name = label.lines().find_map(|line| line.trim().strip_prefix("hostname: "));
    Ok(name.map(|name| name.trim_matches('\'').to_owned()))
}

/// Imports a pool, even if it is foreign. The caller must know that no other host is using it.
pub fn import(node: &Node, pool: &Pool) -> anyhow::Result<()> {
    let args = ["import"].into_iter().chain(pool.is_foreign().then_some("-f")).chain([pool.field("id")]);
    node.run_ok(&Cmd::new("zpool", args, IMPORT_TIMEOUT)).map(drop)
}

/// Parses the output. A field starts with its label, its further lines are indented with a tab, and the rows of the
/// field `config` are indented further for each level.
fn parse(text: &str) -> anyhow::Result<Vec<Pool>> {
    let (mut pools, mut label, mut last_indent) = (Vec::<Pool>::new(), "", usize::MAX);
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with("no pools available"))
    {
        let mut value = line.trim();
        if let Some((new_label, rest)) = value.split_once(':').filter(|_| !line.starts_with('\t')) {
            (label, value) = (new_label, rest.trim());
            pools.extend((label == "pool").then(|| Pool { name: value.to_owned(), ..Pool::default() }));
        }
        let pool = pools.last_mut().with_context(|| format!("ZFS printed the unexpected line {line:?}"))?;
        match (label, &Vec::from_iter(value.split_whitespace())[..]) {
            ("state", _) => value.clone_into(&mut pool.state),
            ("config", [] | ["NAME", ..]) => {}
            ("config", [name, columns @ ..]) => {
                let indent = line.len() - line.trim_start().len();
                if let Some(parent) = pool.devices.last_mut() {
                    parent.has_children = indent > last_indent;
                }
                last_indent = indent;
                pool.devices.push(Device {
                    name: (*name).to_owned(),
                    state: columns.first().copied().unwrap_or_default().to_owned(),
                    errors: columns.iter().skip(1).take(3).map(|count| (*count).to_owned()).collect(),
                    has_children: false,
                });
            }
            _ => {
                let field = pool.fields.entry(label.to_owned()).or_default();
                *field = format!("{field} {value}").trim().to_owned();
            }
        }
    }
    Ok(pools)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_node_without_pools_or_with_a_suspended_pool_runs_no_program() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(health(&fake.node()).unwrap().is_empty());
        fake::zfs::replay(&fake, "suspended");
        assert_eq!(health(&fake.node()).unwrap()[0].risk().unwrap(), "ZFS pool tank is SUSPENDED");
        assert!(ensure_none_suspended(&fake.node()).is_err());
        assert_eq!(fake.calls(), [""; 0]);
    }

    #[test]
    fn only_the_pools_of_the_named_datasets_must_not_be_suspended() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake::zfs::replay(&fake, "suspended");
        for (datasets, is_allowed) in
            [(&["rpool/data"][..], true), (&[], true), (&["absent", "tank/a"], false)]
        {
            assert_eq!(ensure_not_suspended(&fake.node(), datasets.iter().copied()).is_ok(), is_allowed);
            let guard = unless_suspended(datasets.iter().copied()).join(" ");
            let guard = guard.replace(KERNEL_STATES, fake.path(KERNEL_STATES).to_str().unwrap());
            let output = std::process::Command::new("sh").args(["-c", &format!("{guard} true")]).output();
            assert_eq!(output.unwrap().status.success(), is_allowed, "{guard}");
        }
    }

    #[test]
    fn spares_and_the_headings_of_special_disks_are_not_failures() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake::zfs::replay(&fake, "special-disks");
        let pools = health(&fake.node()).unwrap();
        assert_eq!((pools[0].risk(), pools[0].disk_errors(), pools[0].disks().count()), (None, None, 5));
    }

    #[test]
    fn output_without_a_pool_is_an_error() {
        assert!(parse("no pools available\n").unwrap().is_empty());
        assert!(parse("The ZFS modules are not loaded.\n").is_err());
    }
}
