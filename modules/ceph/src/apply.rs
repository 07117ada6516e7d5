//! Creates the missing Ceph components. Each step is derived from the current state just before it runs, so an
//! interrupted step is repeated and existing components are left unchanged.

use std::time::Duration;

use anyhow::ensure;
use formats::apt_sources;
use formats::ceph::{DesiredOsd, DesiredPool};
use formats::disk::Disk;
use formats::package_version;
use formats::storages::LocalCeph;
use host::{Cmd, Node, Progress, SecretString};
use operation::Run;
use tools::{apt, apt_get, ceph, disks, pvesm, services};

use super::daemon_state::{POLL_INTERVAL, START_TIMEOUT, has_daemon, wait_for_status};
use super::facts::{conf, installed, status};
use super::missing::{LIST_TIMEOUT, STAGES, Step, pools};
use super::reservation::{self, Reservation};
use super::step_log::StepLog;
use super::{
    Request, Service, ceph_json, config_keys, failed_osd, firewall, last_lines, plan, pveceph, release,
    run_ceph,
};

/// Timeout for a new storage to become active. Managers report their statistics every two seconds.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the pending steps of each stage in order.
pub(super) fn execute(run: &mut Run<'_>, request: &Request) -> anyhow::Result<StepLog> {
    let mut log = StepLog::default();
    for stage in STAGES {
        for step in stage(run.node, request)? {
            log.step(run, step.name(), |run| apply_step(run, request, &step))?;
            match &step {
                Step::Pool(DesiredPool { name, storage: true, .. }) | Step::Storage(name) => {
                    warn_if_storage_inactive(run, name)
                }
                _ => {}
            }
        }
    }
    Ok(log)
}

/// Warns if a new storage does not become active. Older versions of pve-storage accept the storage but cannot read the
/// keys of current Ceph releases.
fn warn_if_storage_inactive(run: &mut Run<'_>, name: &str) {
    // A new pool has no statistics until a manager has reported them.
    let activation = run.deadline.within(run.node, STORAGE_TIMEOUT).wait(
        run.node,
        "the storage to become active",
        POLL_INTERVAL,
        || {
            Ok(if pvesm::active(run.node, LIST_TIMEOUT)?.contains_key(name) {
                Progress::Done(())
            } else {
                Progress::Pending("inactive".to_owned())
            })
        },
    );
    if let Err(error) = activation {
        run.warn(format!(
            "the new storage {name} may not work ({error:#}): \"pvesm status\" shows the cause. If Proxmox VE is \
             older than its Ceph release, run sddc.pve.update"
        ));
    }
}

fn apply_step(run: &mut Run<'_>, request: &Request, step: &Step) -> anyhow::Result<String> {
    let own_name = &request.own;
    match step {
        Step::Firewall(networks) => firewall::open(run, networks).map(|()| String::new()),
        Step::Install => install(run, request),
        Step::Init => {
            let network = request.network.as_deref().unwrap_or_default();
            let cluster_network = request.cluster_network.as_deref().unwrap_or(network);
            let output = pveceph(run, &["init", "--network", network, "--cluster-network", cluster_network])?;
            let actual_network = conf(run.node)?.map(|conf| conf.public_network).unwrap_or_default();
            ensure!(
                actual_network == network,
                "the public network in ceph.conf is {actual_network:?} instead of the requested one: {}",
                last_lines(&output)
            );
            Ok(format!("network {network}"))
        }
        Step::Restore(daemon) => {
            super::reinstall::restore_daemon(run, daemon, own_name).map(|()| String::new())
        }
        Step::Service(service) => {
            let kind = service.short_name();
            let daemons = ceph::local_daemons(run.node)?;
            let existing_id = ceph::daemon_id(&daemons, kind, own_name);
            // The ID of a metadata server cannot start with a digit (PVE/API2/Ceph/MDS.pm, `createmds`).
            let needs_prefix =
                *service == Service::Mds && own_name.starts_with(|first: char| first.is_ascii_digit());
            let new_id = if needs_prefix { format!("mds-{own_name}") } else { own_name.to_owned() };
            let unit = format!("ceph-{kind}@{}.service", existing_id.unwrap_or(&new_id));
            let output = match existing_id {
                // The daemon was created by an interrupted run, or has been stopped since.
                Some(_) => services::systemctl(run.node, &["enable", "--now", &unit], START_TIMEOUT)
                    .err()
                    .map_or_else(String::new, |error| error.to_string()),
                None => create_daemon(run, kind, needs_prefix.then_some(&new_id))?,
            };
            let hint = if output.is_empty() { format!("see journalctl -u {unit}") } else { output };
            let description = format!("the {} on {own_name} to start ({hint})", service.display_name());
            wait_for_status(run, &description, |status| has_daemon(status, *service, own_name))?;
            Ok(String::new())
        }
        Step::Osd(osd, disk) => add_osd(run, request, osd, disk),
        Step::Pool(pool) => create_pool(run, request, pool),
        Step::Settings(name, changes) => {
            // `pveceph` cannot give the confirmation that Ceph requires (PVE/Ceph/Tools.pm, `set_pool`).
            if changes.contains(&("size", "1".to_owned())) {
                run_ceph(run.node, &["osd", "pool", "set", name, "size", "1", reservation::CONFIRM_FLAG])?;
            }
            let options: Vec<String> =
                changes.iter().flat_map(|(key, value)| [format!("--{key}"), value.clone()]).collect();
            let args: Vec<&str> =
                ["pool", "set", name].into_iter().chain(options.iter().map(String::as_str)).collect();
            let output = pveceph(run, &args)?;
            let pending_steps = pools(run.node, request)?;
            let is_pending = pending_steps
                .iter()
                .any(|pending_step| matches!(pending_step, Step::Settings(pool, _) if pool == name));
            ensure!(!is_pending, "Ceph rejected the pool settings: {}", last_lines(&output));
            Ok(String::new())
        }
        Step::Storage(name) => {
            let args = ["add", "rbd", name, "--pool", name, "--content", "images,rootdir", "--krbd", "0"];
            let output = run.node.run(&Cmd::new("pvesm", args, LIST_TIMEOUT))?;
            let storage_config = observe::storage_list(run.node)?;
            let local_ceph = LocalCeph { monitors: &ceph::monitors(run.node)? };
            ensure!(
                local_ceph.has_pool(&storage_config, name),
                "pvesm did not add the storage: {}",
                last_lines(&output)
            );
            Ok(String::new())
        }
        Step::Filesystem(name) => {
            let output =
                pveceph(run, &["fs", "create", "--name", name, "--pg_num", "32", "--add-storage", "1"])?;
            let pending_steps = pools(run.node, request)?;
            ensure!(
                !pending_steps.contains(step),
                "the file system {name} was not created: {}",
                last_lines(&output)
            );
            match pending_steps.iter().find(|step| matches!(step, Step::FilesystemStorage(_))) {
                Some(step) => apply_step(run, request, step),
                None => Ok(String::new()),
            }
        }
        Step::FilesystemStorage(name) => {
            run.deadline.within(run.node, START_TIMEOUT).wait(
                run.node,
                "a metadata server to become active",
                POLL_INTERVAL,
                || {
                    Ok(if ceph_json(run.node, &["mds", "stat"])?.to_string().contains("up:active") {
                        Progress::Done(())
                    } else {
                        Progress::Pending("no metadata server is active".to_owned())
                    })
                },
            )?;
            let args = ["add", "cephfs", name, "--fs-name", name, "--content", "backup,iso,vztmpl"];
            let output = run.node.run(&Cmd::new("pvesm", args, LIST_TIMEOUT))?;
            let storage_config = observe::storage_list(run.node)?;
            let local_ceph = LocalCeph { monitors: &ceph::monitors(run.node)? };
            ensure!(
                local_ceph.has_filesystem(&storage_config, name),
                "pvesm did not add the storage: {}",
                last_lines(&output)
            );
            Ok(String::new())
        }
    }
}

/// Creates a daemon with `pveceph` and returns the last lines of its output. Fails if there is no daemon to wait for.
///
/// After a purge, Proxmox VE keeps listing a monitor of the old Ceph cluster until pvestatd on that monitor's node has
/// read the new ceph.conf (PVE/Service/pvestatd.pm, `update_ceph_metadata`). Until then, `pveceph` refuses to create
/// the first monitor, so the command is retried.
fn create_daemon(run: &Run<'_>, kind: &str, name: Option<&str>) -> anyhow::Result<String> {
    let mut args = vec![kind, "create"];
    args.extend(name.into_iter().flat_map(|name| ["--name", name]));
    let description =
        "Proxmox VE to discard the monitors of the previous Ceph cluster (all nodes must be online)";
    let deadline = run.deadline.within(run.node, START_TIMEOUT);
    let output = deadline.wait(run.node, description, POLL_INTERVAL, || {
        let output = pveceph(run, &args)?;
        let message = last_lines(&output);
        let is_stale = message.contains("despite configured monitors") && !ceph::is_used(run.node)?;
        Ok(if is_stale { Progress::Pending(message) } else { Progress::Done(output) })
    })?;
    // The command can also fail after it has created the daemon, for example when it adds the first manager.
    let prefix = format!("{kind}.");
    ensure!(
        output.is_success()
            || ceph::local_daemons(run.node)?.iter().any(|daemon| daemon.starts_with(&prefix)),
        "pveceph {kind} create failed: {}",
        last_lines(&output)
    );
    Ok(last_lines(&output))
}

fn install(run: &mut Run<'_>, request: &Request) -> anyhow::Result<String> {
    let requested_repository = request.repository.as_deref().unwrap_or_default();
    let repository = match requested_repository {
        "auto" if has_own_source(run.node)? => "manual",
        "auto" if apt::has_subscription(run.node)? => "enterprise",
        "auto" => "no-subscription",
        other => other,
    };
    let mut args = vec!["DEBIAN_FRONTEND=noninteractive", "pveceph", "install", "--repository", repository];
    args.extend(request.version.iter().flat_map(|version| ["--version", version.as_str()]));
    // Before pve-manager 9.1.13, `pveceph` treats Tentacle as experimental and asks for confirmation. Specifying a
    // release explicitly counts as that confirmation.
    args.extend(request.version.iter().flat_map(|_| ["--allow-experimental", "1"]));
    // Allow extra time so that dpkg is not killed when the deadline has only just passed.
    let timeout = run.deadline.remaining(run.node) + Duration::from_secs(120);
    apt_get::configure_pending(run.node, timeout)?;
    // `pveceph` calls apt-get without --yes, so the confirmation is sent on standard input.
    let output = apt_get::retry_while_locked(run.node, timeout, |remaining_time| {
        Ok(run
            .node
            .run(&Cmd::new("env", args.iter().copied(), remaining_time).stdin(SecretString::from("y\n")))?)
    })?;
    let (version, missing) = installed(run.node)?;
    ensure!(
        missing.is_empty(),
        "packages are still missing after the installation ({}): {}: check that apt can read the {repository} \
         repository, or choose another one with pve_ceph_repository",
        missing.join(", "),
        last_lines(&output)
    );
    let version = version.unwrap_or_default();
    // If another package source on the node offers a newer release, apt installs that release regardless of the one
    // passed to `pveceph`.
    if let Some(requested) = request.version.as_deref().and_then(release::number) {
        ensure!(
            package_version::major(&version) == Some(requested),
            "apt has installed Ceph {version} instead of the requested release {requested}: find the package source \
             that provides it with \"apt-cache policy ceph-osd\", and remove that source before any Ceph daemon is \
             created on this node"
        );
    }
    Ok(version)
}

/// Returns whether the administrator has entered a mirror in the file that `pveceph install` replaces, unless its
/// repository is `manual` (PVE/CLI/pveceph.pm).
fn has_own_source(node: &Node) -> anyhow::Result<bool> {
    let is_mirror = |uri: &String| !apt_sources::host_of(uri).ends_with(".proxmox.com");
    for path in ["/etc/apt/sources.list.d/ceph.sources", "/etc/apt/sources.list.d/ceph.list"] {
        let sources = apt_sources::parse(path, &node.read(path)?.unwrap_or_default());
        if sources.iter().any(|source| source.is_enabled && source.uris.iter().any(is_mirror)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn add_osd(run: &mut Run<'_>, request: &Request, osd: &DesiredOsd, disk: &Disk) -> anyhow::Result<String> {
    let own_name = &request.own;
    // Check the disk again, because it may have changed since it was inspected and the next step overwrites it.
    if let Some(problem) = disks::current_problem(run.node, own_name, disk)? {
        anyhow::bail!("{} is no longer empty: {problem}", osd.device);
    }
    for id in &request.replaces {
        config_keys::mark_replaced(run.node, *id)?;
    }
    let with_class = DesiredOsd {
        class: osd.class.clone().or(inherited_class(run.node, &request.replaces)?),
        ..osd.clone()
    };
    let osd = &with_class;
    let count = osd.osds.unwrap_or(1);
    // Several OSDs on one disk cannot share a single reserved ID.
    let reserved = if count == 1 { reservation::take(run, own_name) } else { Ok(None) };
    let created = reserved.and_then(|reserved| create_osd(run, own_name, osd, disk, reserved.as_ref()));
    // If the reserved ID was not used, keep it for the next run.
    reservation::restore(run)?;
    created
}

/// Returns the device class of the OSDs being replaced, if a pool is restricted to that class.
///
/// Such a pool cannot store data on an OSD of another class. Ceph may detect a different class for the new OSD, for
/// example if the class of the old one was set manually.
fn inherited_class(node: &Node, replaces: &[u32]) -> anyhow::Result<Option<String>> {
    if replaces.is_empty() {
        return Ok(None);
    }
    let all_osds = super::osds::list(node)?;
    let mut classes: Vec<String> =
        all_osds.into_iter().filter(|osd| replaces.contains(&osd.id)).map(|osd| osd.class).collect();
    classes.dedup();
    let Some(class) = classes.pop().filter(|_| classes.is_empty()) else { return Ok(None) };
    let is_needed = super::osds::pools(node)?.iter().any(|pool| pool.class.as_ref() == Some(&class));
    Ok(is_needed.then_some(class))
}

fn create_osd(
    run: &Run<'_>,
    own_name: &str,
    osd: &DesiredOsd,
    disk: &Disk,
    reserved: Option<&Reservation>,
) -> anyhow::Result<String> {
    let ids_before = status(run.node)?.osds.get(own_name).cloned().unwrap_or_default();
    let mut args = vec!["osd".to_owned(), "create".to_owned(), disk.device.clone()];
    let mut add_option = |key: &str, value: String| args.extend([format!("--{key}"), value]);
    let class =
        osd.class.as_ref().or(reserved.map(|reserved| &reserved.class).filter(|class| !class.is_empty()));
    if let Some(class) = class {
        add_option("crush-device-class", class.clone());
    }
    if let Some(name) = &osd.db_device {
        let all_disks = disks::list(run.node, own_name, LIST_TIMEOUT)?;
        add_option("db_dev", plan::database(&all_disks, name, true)?.device.clone());
    }
    if let Some(size) = osd.db_size {
        add_option("db_dev_size", size.to_string());
    }
    if osd.encrypted {
        add_option("encrypted", "1".to_owned());
    }
    let count = osd.osds.unwrap_or(1);
    if count > 1 {
        add_option("osds-per-device", count.to_string());
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let output = pveceph(run, &args)?;
    if !output.is_success() {
        let wipe_error = failed_osd::roll_back(run.node, own_name, &disk.path).err();
        let wipe_note =
            wipe_error.map(|error| format!("; wiping {} afterwards also failed: {error:#}", osd.device));
        anyhow::bail!(
            "pveceph osd create failed: {}{}; see /var/log/ceph/ceph-volume.log",
            failed_osd::cause(&output),
            wipe_note.unwrap_or_default()
        );
    }
    let description = format!("{count} new OSD(s) on {own_name} ({})", last_lines(&output));
    let is_new = |id: &&u32| !ids_before.contains(id);
    wait_for_status(run, &description, |status| {
        status.osds.get(own_name).is_some_and(|ids| ids.iter().filter(is_new).count() >= count as usize)
    })?;
    // The reserved ID was marked "out", and Ceph stores no data on an OSD in that state.
    if let Some(reserved) = reserved
        && super::osds::list(run.node)?.iter().any(|osd| osd.id == reserved.id && !osd.is_in)
    {
        run_ceph(run.node, &["osd", "in", &reserved.id.to_string()])?;
    }
    let ids_after = status(run.node)?.osds.remove(own_name).unwrap_or_default();
    let new_osds: Vec<String> = ids_after.iter().filter(is_new).map(|id| format!("osd.{id}")).collect();
    Ok(new_osds.join(", "))
}

fn create_pool(run: &mut Run<'_>, request: &Request, pool: &DesiredPool) -> anyhow::Result<String> {
    let (size, min_size) = (pool.initial_size().to_string(), pool.initial_min_size().to_string());
    let (pg_num, autoscale) =
        (pool.pg_num.unwrap_or(32).to_string(), pool.autoscale.as_deref().unwrap_or("on"));
    let ratio = pool.target_ratio.map(|ratio| ratio.to_string());
    let mut args =
        vec!["pool", "create", &pool.name, "--size", &size, "--min_size", &min_size, "--pg_num", &pg_num];
    args.extend(["--pg_autoscale_mode", autoscale, "--application", "rbd"]);
    args.extend(pool.rule.iter().flat_map(|rule| ["--crush_rule", rule.as_str()]));
    args.extend(ratio.iter().flat_map(|ratio| ["--target_size_ratio", ratio.as_str()]));
    args.extend(["--add_storages", if pool.storage { "1" } else { "0" }]);
    let output = pveceph(run, &args)?;
    // `pveceph pool create` exits with 0 even when it fails.
    let pending_steps = pools(run.node, request)?;
    let is_pending = pending_steps
        .iter()
        .any(|pending_step| matches!(pending_step, Step::Pool(other) if other.name == pool.name));
    ensure!(!is_pending, "the pool {} was not created: {}", pool.name, last_lines(&output));
    // The command also exits with 0 when Ceph rejects one of the pool's settings, and does not add the storage then.
    for step in &pending_steps {
        if matches!(step, Step::Settings(name, _) | Step::Storage(name) if *name == pool.name) {
            apply_step(run, request, step)?;
        }
    }
    Ok(String::new())
}
