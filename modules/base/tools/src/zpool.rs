//! `zpool`: the health of this node's ZFS pools.

pub mod boot;
pub mod identity;
pub mod import;
pub mod replace;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Node, Output};

pub use status::{Device, Pool};

/// The kernel's directory with the state of each imported pool. Reading it takes no lock, whereas `zfs` and `zpool` can
/// block on a suspended pool, and cannot be killed then.
const KERNEL_STATES: &str = "/proc/spl/kstat/zfs";
const SUSPENDED: &str = "SUSPENDED";
const TIMEOUT: Duration = Duration::from_secs(20);
/// The usage in per cent from which a pool counts as full.
pub const FULL_PERCENT: u64 = 95;

fn kernel_states(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let mut pools = Vec::new();
    // A name that starts with `$` belongs to a pool that `zpool import` is examining.
    for name in node.list(KERNEL_STATES)?.into_iter().filter(|name| !name.starts_with('$')) {
        let path = format!("{KERNEL_STATES}/{name}/state");
        // The directory also holds files with statistics.
        if node.exists(&path)
            && let Some(state) = node.read(&path)?
        {
            pools.push(Pool::with_state(name, state.trim()));
        }
    }
    Ok(pools)
}

/// Returns the names of the suspended pools.
pub fn suspended(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(kernel_states(node)?.into_iter().filter(Pool::is_suspended).map(|pool| pool.name).collect())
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
    inspect(node)
}

/// Like [`health`], for a node with a ZFS storage. If the kernel does not report on ZFS at all, that is no proof that there is
/// no pool, so the programs are asked.
pub fn health_in_use(node: &Node) -> anyhow::Result<Vec<Pool>> {
    if node.exists(KERNEL_STATES) {
        return health(node);
    }
    inspect(node).with_context(|| format!("the node has a ZFS storage, but {KERNEL_STATES} is missing"))
}

fn inspect(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let mut pools = status::parse(&node.run_ok(&Cmd::new("zpool", ["status", "-P"], TIMEOUT))?.stdout)?;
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

/// Returns an imported pool, without accessing any other.
pub fn imported(node: &Node, name: &str) -> anyhow::Result<Option<Pool>> {
    ensure_not_suspended(node, [name])?;
    let output = node.run(&Cmd::new("zpool", ["status", "-P", name], TIMEOUT))?;
    let is_valid = output.is_success() || output.stderr.contains("no such pool");
    ensure!(is_valid, "cannot read the state of ZFS pool {name}: {}", cause(&output));
    Ok(status::parse(&output.stdout)?.pop())
}

/// Describes why a program has failed, even if it has printed nothing.
fn cause(output: &Output) -> String {
    match (output.tail().replace('\n', " | "), output.code) {
        (text, _) if !text.is_empty() => text,
        (_, Some(code)) => format!("exit code {code}, without any output"),
        (_, None) => "killed by a signal".to_owned(),
    }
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
        assert!(imported(&fake.node(), "tank").is_err());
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
        assert!(status::parse("no pools available\n").unwrap().is_empty());
        assert!(status::parse("The ZFS modules are not loaded.\n").is_err());
    }
}
