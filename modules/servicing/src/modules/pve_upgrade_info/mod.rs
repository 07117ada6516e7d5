//! `pve_upgrade_info`: reports the progress of this node's major upgrade, and what prevents the upgrade.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use host::Node;
use module_support::steps::{Steps, WorkResult};
use module_support::{comma_list, settings};
use tools::names;

use crate::maintenance::{self, RELEASE_PRECHECK};
use crate::modules::pve_update::spec::ServiceState;
use crate::upgrade::checks::{self, Parameters};
use crate::upgrade::{self, Stage, ceph, releases};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| inspect(node, args, steps))
}

fn inspect(node: &Node, args: Args, steps: &mut Steps) -> WorkResult<Output> {
    let release = releases::find(args.to)?;
    let only_ceph =
        args.ceph.as_deref().map(ceph::releases::find_by_name).transpose()?.map(|release| release.number);
    let mut accepted = comma_list::split(&args.accept);
    checks::ensure_known(release, &accepted)?;
    settings::ensure_member(node, &args.cluster_name)?;
    let (own_name, stage) = (names::own_name(node)?, upgrade::stage(node)?);
    let has_begun = stage.is_some_and(|stage| stage != Stage::Fetching);
    let (is_due, oldest) = match only_ceph {
        Some(to) => {
            let client_release = if ceph::has_source(node)? { ceph::unpacked_release(node)? } else { None };
            let oldest = ceph::oldest_release(node)?.or(client_release);
            (oldest.is_some_and(|oldest| oldest < to), oldest)
        }
        None if !has_begun && upgrade::installed(node)? < args.to => (true, ceph::oldest_release(node)?),
        None => (false, None),
    };
    if args.ignore.iter().any(|id| id == "ceph-forecast") {
        accepted.extend(ceph::checks::PAUSE_IDS.map(str::to_owned));
    }
    // The release pre-check does not apply, because guests are migrated back only after the node has been upgraded.
    // Nodes in maintenance are not powered off, because every member is validated before each reboot.
    let ignore = [args.ignore, vec![RELEASE_PRECHECK.to_owned(), "maintenance-forecast".to_owned()]].concat();
    let maintenance_request = maintenance::Request {
        own: own_name.clone(),
        shut_down: args.shutdown,
        local_disks: args.local_disks,
        migrates_back: args.migrate_back,
        ignore,
        ..maintenance::Request::default()
    };
    let timeout = Duration::from_secs(args.timeout);
    let parameters = Parameters {
        release,
        only_ceph,
        accepted: &accepted,
        nodes: &args.nodes,
        maintenance: &maintenance_request,
        timeout,
    };
    let findings = if is_due {
        steps.attempt(node, "check", || checks::evaluate(node, parameters))?
    } else {
        Vec::new()
    };
    let target = only_ceph.map_or_else(
        || format!("Proxmox VE {}", args.to),
        |to| format!("Ceph {}", ceph::releases::display_name(to)),
    );
    let msg = match (is_due, has_begun) {
        (true, _) => format!("{own_name} needs an upgrade to {target}"),
        (_, true) => format!("the upgrade of {own_name} is not finished"),
        _ if only_ceph.is_some() && oldest.is_none() => format!("{own_name} does not use Ceph"),
        _ => format!("{own_name} already has {target}"),
    };
    Ok(Outcome::unchanged(msg).returning(Output {
        is_due,
        stage,
        service: ServiceState {
            is_in_maintenance: maintenance::out_of_service(node)?.contains(&own_name),
            is_interrupted: maintenance::is_interrupted(node, &own_name)?,
            stays_in_maintenance: maintenance::stays_in_maintenance(node, &own_name)?,
        },
        ceph_daemons: tools::ceph::local_daemons(node)?,
        ceph_release: oldest,
        ceph_newest: if oldest.is_some() { ceph::newest_release(node)? } else { None },
        checks: findings,
    }))
}
