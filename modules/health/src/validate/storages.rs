//! Checks that this node can use each storage that is enabled for it. `pvesm status` is unsuitable: it omits a storage
//! whose plugin is missing, and one mount that hangs keeps it from reporting any storage.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{bail, ensure};
use formats::capacity::StorageSpace;
use formats::check::Check;
use formats::finding::Finding;
use formats::storages::LocalCeph;
use host::{Cmd, Node, RunError};

/// The ID, description and remedy of the storage check.
pub(super) const CHECK: Check = Check::error(
    "storages-usable",
    "Each storage that is enabled for this node can be activated, and reports its status within 20 seconds. Runs \
     only for alerts and with the option C(check_storages), which C(sddc.pve.check) and C(sddc.pve.site) set. A failure is \
     an error in a report, and a warning otherwise.",
    "Repair the storage or install its plugin. If the node should not have the storage, restrict it to the other \
     nodes. See [A storage is not usable](troubleshooting.md#a-storage-is-not-usable).",
    (),
);

const SCRIPT: &str = include_str!("storages.pl");
/// How long a storage may take to respond. Proxmox VE itself gives up on an NFS or SMB server after 10 seconds.
const RESPONSE_SECS: u64 = 20;
/// The timeout for the script, which first has to load the storage plugins.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(2 * RESPONSE_SECS);
/// The latest status that pvestatd has published for each node, guest and active storage.
const PUBLISHED_STATUS: &str = "/etc/pve/.rrd";
/// The age up to which a published status counts. pvestatd renews it every 10 seconds, and pmxcfs keeps that of a
/// failed storage for 5 minutes.
const MAX_STATUS_AGE_SECS: u64 = 20;

/// The state of the storages that were tested.
#[derive(Debug, Default)]
pub struct StorageStates {
    /// The usable storages.
    pub(super) active: BTreeMap<String, StorageSpace>,
    /// The other storages, each with the reason.
    unusable: BTreeMap<String, String>,
    /// The storages on the cluster's own Ceph.
    on_ceph: Vec<String>,
    /// The storages on local ZFS pools.
    on_zfs: Vec<String>,
    /// Those of them whose pool is suspended.
    on_suspended_pool: Vec<String>,
}

impl StorageStates {
    /// Tests the storages that are enabled for this node. Unless `tests_all` is set, it leaves out those that pvestatd
    /// has just found active, and `local`, which is a directory of the node itself. A healthy node then runs no program.
    pub(super) fn query(node: &Node, tests_all: bool) -> anyhow::Result<Self> {
        let own_name = tools::names::own_name(node)?;
        let config = observe::storage_list(node)?;
        let mut ids: Vec<_> = config.used_by(&own_name).map(|storage| storage.id.clone()).collect();
        if !tests_all {
            let published = node.pmxcfs().read(PUBLISHED_STATUS)?.unwrap_or_default();
            let now = node.now().duration_since(UNIX_EPOCH)?.as_secs();
            ids.retain(|id| id != "local" && !was_just_active(&published, &own_name, id, now));
        }
        let mut states = Self { on_ceph: LocalCeph { monitors: &[] }.storages(&config), ..Self::default() };
        for (id, dataset) in config.iter().filter_map(|storage| Some((&storage.id, storage.zfs_pool()?))) {
            states.on_zfs.push(id.clone());
            // A test would leave a process behind that cannot be killed.
            if let Err(error) = tools::zpool::ensure_not_suspended(node, [dataset]) {
                states.on_suspended_pool.push(id.clone());
                states
                    .unusable
                    .extend(ids.extract_if(.., |other| other == id).map(|id| (id, error.to_string())));
            }
        }
        let output = if ids.is_empty() { String::new() } else { run_script(node, &ids)? };
        for id in ids {
            match parse_status(&output, &id) {
                Ok(space) => _ = states.active.insert(id, space),
                Err(reason) => _ = states.unusable.insert(id, reason),
            }
        }
        Ok(states)
    }

    /// Returns the finding. If Ceph or ZFS is down, which its own checks report, its storages are left out.
    pub(super) fn evaluate(
        &self,
        location: &str,
        is_ceph_down: bool,
        is_zfs_down: bool,
    ) -> anyhow::Result<Finding> {
        let is_reported = |id| {
            is_ceph_down && self.on_ceph.contains(id) || is_zfs_down && self.on_suspended_pool.contains(id)
        };
        let unusable = self.unusable.iter().filter(|(id, _)| !is_reported(id));
        let problems: Vec<_> =
            unusable.map(|(id, reason)| format!("storage {id} is not usable: {reason}")).collect();
        if problems.is_empty() {
            return match self.unusable.is_empty() {
                true => Finding::passed("all enabled storages are active"),
                false if is_ceph_down => Finding::skipped("Ceph is not available"),
                false => Finding::skipped("a ZFS pool is suspended"),
            };
        }
        let repair = match self.unusable.values().all(|reason| reason.starts_with("unsupported type")) {
            true => {
                "install the storage plugin, then run \"systemctl restart pvedaemon pveproxy pvestatd pvescheduler\""
            }
            false if self.unusable.keys().any(|id| self.on_zfs.contains(id)) => {
                "repair the storage, or import its ZFS pool on the node (\"zpool import\" lists the pools that it can import)"
            }
            false => "repair the storage or its connection",
        };
        Finding::failed(
            format!("{location}{}", problems.join("; ")),
            format!(
                "{repair}. If only some nodes should have the storage, run \"pvesm set STORAGE --nodes NODES\" on one \
                 of them"
            ),
        )
    }
}

/// Returns whether there is a recent line such as `pve-storage-9.0/NODE/ID:TIME:TOTAL:USED`. Before Proxmox VE 9, the
/// line starts with `pve2-storage` (PVE/Service/pvestatd.pm, `update_storage_status`).
fn was_just_active(published: &str, node: &str, id: &str, now: u64) -> bool {
    let time_of = |line: &str| {
        let (kind, rest) = line.split_once('/')?;
        let values = rest.strip_prefix(&format!("{node}/{id}:")).filter(|_| kind.contains("-storage"))?;
        values.split(':').next()?.parse::<u64>().ok()
    };
    published.lines().filter_map(time_of).any(|time| time.abs_diff(now) <= MAX_STATUS_AGE_SECS)
}

fn run_script(node: &Node, ids: &[String]) -> anyhow::Result<String> {
    let args = ["-MPVE::Storage", "-e", SCRIPT, "--", &RESPONSE_SECS.to_string()].map(str::to_owned);
    let output = match node.run(&Cmd::new("perl", args.iter().chain(ids), SCRIPT_TIMEOUT)) {
        // This error would quote the whole script.
        Err(RunError::TimedOut { .. }) => {
            bail!(
                "the storage plugins did not load within {} s: see \"pvesm status\"",
                SCRIPT_TIMEOUT.as_secs()
            )
        }
        result => result?,
    };
    ensure!(output.is_success(), "cannot load the storage plugins: {}", output.tail());
    Ok(output.stdout)
}

/// Returns a storage's size from the script's output, or the reason why the storage is unusable.
fn parse_status(output: &str, id: &str) -> Result<StorageSpace, String> {
    let status = output.lines().find_map(|line| line.strip_prefix(id)?.strip_prefix(' '));
    let status = status.ok_or_else(|| format!("no response within {RESPONSE_SECS} s"))?;
    let space = status.strip_prefix("active ").and_then(|sizes| {
        let mebibytes = |bytes: &str| Some(bytes.parse::<u64>().ok()? >> 20);
        let (total, free) = sizes.split_once(' ')?;
        Some(StorageSpace { total: mebibytes(total)?, free: mebibytes(free)? })
    });
    space.ok_or_else(|| status.trim_start_matches("inactive ").to_owned())
}
