//! Makes what is missing. Every step is looked for before it is taken, so one that was cut off is taken again, and what is there
//! stays as it is.

use std::time::Duration;

use anyhow::ensure;
use formats::ceph::{Disk, Status, DesiredOsd, DesiredPool};
use formats::storages::LocalCeph;
use host::{Cmd, Node, Progress, SecretString};
use operation::Run;
use serde_json::Value;
use tools::{apt, apt_get, ceph, disks, pvesm, services};

use super::did::Did;
use super::look::{conf, installed, status};
use super::missing::{LISTS, STAGES, Step, has, pools};
use super::place::{self, Place};
use super::{
    Request, Service, attempt, ceph_json, firewall, last_lines, plan, pveceph, release, run_ceph, succession,
};

/// A daemon is up within seconds; a monitor that has to fetch a large store needs longer.
const UP: Duration = Duration::from_secs(180);
/// Each `ceph` starts Python, and takes the processor from the daemon that is awaited.
const LOOK: Duration = Duration::from_secs(1);
/// Managers report every two seconds.
const REPORTED: Duration = Duration::from_secs(15);

/// Makes it.
pub(super) fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let mut did = Did::default();
    for stage in STAGES {
        for step in stage(run.node, request)? {
            did.step(run, step.line(), |run| carry_out(run, request, &step))?;
            match &step {
                Step::Pool(DesiredPool { name, storage: true, .. }) | Step::Storage(name) => {
                    try_storage(run, name)
                }
                _ => {}
            }
        }
    }
    Ok(did.into_result())
}

/// An older pve-storage takes the storage, and then can't read the key of a current Ceph.
fn try_storage(run: &mut Run<'_>, name: &str) {
    // A new pool has no figures until a manager has reported them.
    let seen = run.deadline.within(run.node, REPORTED).wait(run.node, "it to be active", LOOK, || {
        Ok(match pvesm::active(run.node, LISTS)?.contains_key(name) {
            true => Progress::Done(()),
            false => Progress::Pending("inactive".to_owned()),
        })
    });
    if let Err(error) = seen {
        run.warn(format!(
            "the new storage {name} may not work ({error:#}): \"pvesm status\" says why. Where Proxmox VE is older than its Ceph, \
             run sddc.pve.update"
        ));
    }
}

fn carry_out(run: &mut Run<'_>, request: &Request, step: &Step) -> anyhow::Result<String> {
    let own = &request.own;
    match step {
        Step::Firewall(networks) => firewall::open(run, networks).map(|()| String::new()),
        Step::Install => install(run, request),
        Step::Init => {
            let network = request.network.as_deref().unwrap_or_default();
            let beside = request.cluster_network.as_deref().unwrap_or(network);
            let output = pveceph(run, &["init", "--network", network, "--cluster-network", beside])?;
            let there = conf(run.node)?.map(|conf| conf.public_network).unwrap_or_default();
            ensure!(
                there == network,
                "ceph.conf has {there:?} as its public network: {}",
                last_lines(&output)
            );
            Ok(format!("network {network}"))
        }
        Step::Former(daemon) => super::former::bring_back(run, daemon, own).map(|()| String::new()),
        Step::Service(service) => {
            let kind = service.word();
            let output = match ceph::daemon_id(&ceph::local_daemons(run.node)?, kind, own) {
                // Made by a run that was cut off, or stopped since.
                Some(id) => {
                    let unit = format!("ceph-{kind}@{id}.service");
                    let output = services::systemctl(run.node, &["enable", "--now", &unit], UP);
                    output.err().map(|error| error.to_string())
                }
                // PVE/API2/Ceph/MDS.pm, `createmds`: such an id can't begin with a digit.
                None if *service == Service::Mds
                    && own.starts_with(|letter: char| letter.is_ascii_digit()) =>
                {
                    Some(last_lines(&pveceph(run, &[kind, "create", "--name", &format!("mds-{own}")])?))
                }
                None => Some(create(run, kind)?),
            };
            let what = format!("the {} of {own} ({})", service.title(), output.unwrap_or_default());
            wait(run, &what, |status| has(status, *service, own))?;
            Ok(String::new())
        }
        Step::Osd(osd, disk) => make_osd(run, request, osd, disk),
        Step::Pool(pool) => make_pool(run, request, pool),
        Step::Settings(name, changes) => {
            let options: Vec<String> =
                changes.iter().flat_map(|(key, value)| [format!("--{key}"), value.clone()]).collect();
            let args: Vec<&str> =
                ["pool", "set", name].into_iter().chain(options.iter().map(String::as_str)).collect();
            let output = pveceph(run, &args)?;
            let left = pools(run.node, request)?;
            let is_left = left.iter().any(|one| matches!(one, Step::Settings(pool, _) if pool == name));
            let remedy = match changes.contains(&("size", "1".to_owned())) {
                true => format!(
                    ". One failed disk loses such a pool. If you mean it: \"ceph config set mon mon_allow_pool_size_one true\", \
                     \"ceph osd pool set {name} size 1 {}\"",
                    place::REALLY
                ),
                false => String::new(),
            };
            ensure!(!is_left, "Ceph refused it: {}{remedy}", last_lines(&output));
            Ok(String::new())
        }
        Step::Storage(name) => {
            let args = ["add", "rbd", name, "--pool", name, "--content", "images,rootdir", "--krbd", "0"];
            let output = run.node.run(&Cmd::new("pvesm", args, LISTS))?;
            let text = run.node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
            let own = LocalCeph { monitors: &ceph::monitors(run.node)? };
            ensure!(own.has_pool(&text, name), "pvesm added no storage: {}", last_lines(&output));
            Ok(String::new())
        }
        Step::Filesystem(name) => {
            let output =
                pveceph(run, &["fs", "create", "--name", name, "--pg_num", "32", "--add-storage", "1"])?;
            let left = pools(run.node, request)?;
            ensure!(!left.contains(step), "Ceph has no file system {name}: {}", last_lines(&output));
            match left.iter().find(|step| matches!(step, Step::FilesStorage(_))) {
                Some(step) => carry_out(run, request, step),
                None => Ok(String::new()),
            }
        }
        Step::FilesStorage(name) => {
            run.deadline.within(run.node, UP).wait(
                run.node,
                "a metadata server to be active",
                LOOK,
                || {
                    Ok(match ceph_json(run.node, &["mds", "stat"])?.to_string().contains("up:active") {
                        true => Progress::Done(()),
                        false => Progress::Pending("none is".to_owned()),
                    })
                },
            )?;
            let args = ["add", "cephfs", name, "--fs-name", name, "--content", "backup,iso,vztmpl"];
            let output = run.node.run(&Cmd::new("pvesm", args, LISTS))?;
            let text = run.node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
            let own = LocalCeph { monitors: &ceph::monitors(run.node)? };
            ensure!(own.has_filesystem(&text, name), "pvesm added no storage: {}", last_lines(&output));
            Ok(String::new())
        }
    }
}

/// Has `pveceph` make a daemon, and returns what it said. Proxmox VE believes in the monitor of a Ceph that was purged until that node's
/// pvestatd has seen the new ceph.conf (PVE/Service/pvestatd.pm, `update_ceph_metadata`), and makes no first one meanwhile.
fn create(run: &Run<'_>, kind: &str) -> anyhow::Result<String> {
    let what = "Proxmox VE to forget the monitors of the former Ceph (all nodes must be on)";
    run.deadline.within(run.node, UP).wait(run.node, what, LOOK, || {
        let message = last_lines(&pveceph(run, &[kind, "create"])?);
        let is_stale = message.contains("despite configured monitors") && !ceph::is_used(run.node)?;
        Ok(if is_stale { Progress::Pending(message) } else { Progress::Done(message) })
    })
}

fn install(run: &mut Run<'_>, request: &Request) -> anyhow::Result<String> {
    let chosen = request.repository.as_deref().unwrap_or_default();
    let repository = match chosen {
        "auto" if apt::has_subscription(run.node)? => "enterprise",
        "auto" => "no-subscription",
        other => other,
    };
    let mut args = vec!["DEBIAN_FRONTEND=noninteractive", "pveceph", "install", "--repository", repository];
    args.extend(request.version.iter().flat_map(|version| ["--version", version.as_str()]));
    // Before pve-manager 9.1.13 it calls Tentacle experimental, and asks. Who names a release has chosen it.
    args.extend(request.version.iter().flat_map(|_| ["--allow-experimental", "1"]));
    // dpkg is not stopped for a deadline that has just passed.
    let limit = run.deadline.remaining(run.node) + Duration::from_secs(120);
    apt_get::configure_pending(run.node, limit)?;
    // apt-get is called without --yes.
    let output = apt_get::retry_while_locked(run.node, limit, |left| {
        Ok(run.node.run(&Cmd::new("env", args.iter().copied(), left).stdin(SecretString::from("y\n")))?)
    })?;
    let (version, missing) = installed(run.node)?;
    ensure!(
        missing.is_empty(),
        "{} are still missing: {}: check that apt can read the repository {repository}, or choose another with pve_ceph_repository",
        missing.join(", "),
        last_lines(&output)
    );
    let version = version.unwrap_or_default();
    // Another source on the node may offer a newer one, which apt takes whatever pveceph was asked for.
    if let Some(wanted) = request.version.as_deref().and_then(release::number) {
        ensure!(
            release::major(&version) == Some(wanted),
            "apt has installed Ceph {version}, not release {wanted} as asked: see with \"apt-cache policy ceph-osd\" \
             which package source offers it, and remove that before any daemon of Ceph is created on this node"
        );
    }
    Ok(version)
}

fn make_osd(run: &mut Run<'_>, request: &Request, osd: &DesiredOsd, disk: &Disk) -> anyhow::Result<String> {
    let own = &request.own;
    // Time has passed since the look, and what comes now overwrites the disk.
    if let Some(fault) = disks::current_problem(run.node, own, disk)? {
        anyhow::bail!("{} is not empty any more: {fault}", osd.device);
    }
    for id in &request.replaces {
        succession::note(run.node, *id)?;
    }
    let heir =
        DesiredOsd { class: osd.class.clone().or(inherited(run.node, &request.replaces)?), ..osd.clone() };
    let osd = &heir;
    let count = osd.osds.unwrap_or(1);
    // More than one have no common number.
    let place = if count == 1 { place::take(run, own) } else { Ok(None) };
    let made = place.and_then(|place| create_osd(run, own, osd, disk, place.as_ref()));
    // A place that nobody took is kept for the next run.
    place::restore(run)?;
    made
}

/// The class of the OSDs whose data a new one takes over, where a pool uses that class alone: its data has no place on another, and what Ceph
/// finds by itself may be one, as where somebody has set the old one's by hand.
fn inherited(node: &Node, replaces: &[u32]) -> anyhow::Result<Option<String>> {
    if replaces.is_empty() {
        return Ok(None);
    }
    let all = super::osds::list(node)?;
    let mut classes: Vec<String> =
        all.into_iter().filter(|osd| replaces.contains(&osd.id)).map(|osd| osd.class).collect();
    classes.dedup();
    let Some(class) = classes.pop().filter(|_| classes.is_empty()) else { return Ok(None) };
    let is_needed = super::osds::pools(node)?.iter().any(|pool| pool.class.as_ref() == Some(&class));
    Ok(is_needed.then_some(class))
}

fn create_osd(
    run: &Run<'_>,
    own: &str,
    osd: &DesiredOsd,
    disk: &Disk,
    place: Option<&Place>,
) -> anyhow::Result<String> {
    let before = status(run.node)?.osds.get(own).cloned().unwrap_or_default();
    let mut args = vec!["osd".to_owned(), "create".to_owned(), disk.device.clone()];
    let mut add = |key: &str, value: String| args.extend([format!("--{key}"), value]);
    let class = osd.class.as_ref().or(place.map(|place| &place.class).filter(|class| !class.is_empty()));
    if let Some(class) = class {
        add("crush-device-class", class.clone());
    }
    if let Some(name) = &osd.db_device {
        let all = disks::list(run.node, own, LISTS)?;
        add("db_dev", plan::database(&all, name, true)?.device.clone());
    }
    if let Some(size) = osd.db_size {
        add("db_dev_size", size.to_string());
    }
    if osd.encrypted {
        add("encrypted", "1".to_owned());
    }
    let count = osd.osds.unwrap_or(1);
    if count > 1 {
        add("osds-per-device", count.to_string());
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let output = pveceph(run, &args)?;
    if !output.is_success() {
        let left = attempt::undo(run.node, own, &disk.path).err();
        let left = left.map(|error| format!("; {} could not be emptied again: {error:#}", osd.device));
        anyhow::bail!("pveceph osd create fails: {}{}", attempt::cause(&output), left.unwrap_or_default());
    }
    let what = format!("{count} more OSD on {own} ({})", last_lines(&output));
    let is_new = |id: &&u32| !before.contains(id);
    wait(run, &what, |status| {
        status.osds.get(own).is_some_and(|ids| ids.iter().filter(is_new).count() >= count as usize)
    })?;
    // Its place was kept "out", and Ceph puts no data on an OSD that stays so.
    if let Some(place) = place
        && super::osds::list(run.node)?.iter().any(|osd| osd.id == place.id && !osd.is_in)
    {
        run_ceph(run.node, &["osd", "in", &place.id.to_string()])?;
    }
    let there = status(run.node)?.osds.remove(own).unwrap_or_default();
    let new: Vec<String> = there.iter().filter(is_new).map(|id| format!("osd.{id}")).collect();
    Ok(new.join(", "))
}

fn make_pool(run: &mut Run<'_>, request: &Request, pool: &DesiredPool) -> anyhow::Result<String> {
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
    // It ends with 0 when it failed.
    let left = pools(run.node, request)?;
    let is_left = left.iter().any(|one| matches!(one, Step::Pool(other) if other.name == pool.name));
    ensure!(!is_left, "Ceph has no pool {}: {}", pool.name, last_lines(&output));
    // Also when Ceph has refused one of its settings.
    match left.iter().find(|one| matches!(one, Step::Settings(name, _) if *name == pool.name)) {
        Some(step) => carry_out(run, request, step),
        None => Ok(String::new()),
    }
}

pub(super) fn wait(run: &Run<'_>, what: &str, is_so: impl Fn(&Status) -> bool) -> anyhow::Result<()> {
    run.deadline.within(run.node, UP).wait(run.node, what, LOOK, || {
        Ok(match status(run.node) {
            Ok(status) if is_so(&status) => Progress::Done(()),
            Ok(status) => Progress::Pending(format!("monitors in quorum: {}", status.quorum.join(", "))),
            Err(error) => Progress::Pending(format!("{error:#}")),
        })
    })
}
