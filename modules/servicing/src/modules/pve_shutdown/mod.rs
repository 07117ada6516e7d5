//! `pve_shutdown`: prepares a node for a cluster shutdown, or coordinates the shutdown.

pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::ensure;
use host::Node;
use module_support::session::Session;
use module_support::steps::{Steps, WorkResult};
use operation::Operation;
use tools::names;

use crate::maintenance::{pending_network, running_guests};
use crate::outage::member;
use crate::outage::shutdown::{self, Request};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

const FORCE_HINT: &str = "to continue anyway, set the option \"force\" (pve_shutdown_force=true)";

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    ensure_cluster(node, &args.cluster_name)?;
    match args.state {
        State::Ready => Steps::start(node).finish(node, prepare(node, &args, check_mode)),
        State::Off => shut_down_cluster(node, args, check_mode),
    }
}

fn ensure_cluster(node: &Node, expected: &str) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    ensure!(
        conf.cluster_name() == Some(expected),
        "this node is not in cluster {expected:?}, so nothing was shut down"
    );
    Ok(())
}

fn prepare(node: &Node, args: &Args, check_mode: bool) -> WorkResult<Output> {
    let own_name = names::own_name(node)?;
    let obstacles = if args.force { Vec::new() } else { member::obstacles(node)? };
    ensure!(
        obstacles.is_empty(),
        "{own_name} is busy because {}: wait until that has finished; {FORCE_HINT}",
        obstacles.join(" and ")
    );
    // A forced shutdown continues even if the guests cannot be read.
    let mut warnings = member::warnings(node, &own_name)
        .or_else(|error| if args.force { Ok(Vec::new()) } else { Err(error) })?;
    // A forced shutdown has no time for the API.
    if !args.force {
        warnings.extend(pending_network::describe(node, &own_name)?);
    }
    let outcome = |msg: String| warnings.iter().fold(Outcome::unchanged(msg), Outcome::warn);
    if check_mode {
        let guests: Vec<_> =
            running_guests(node, &own_name)?.iter().map(|(vmid, _)| vmid.to_string()).collect();
        let guests = if guests.is_empty() { "none".to_owned() } else { guests.join(", ") };
        return Ok(outcome(format!("running guests on {own_name}: {guests}")));
    }
    // Every operation installs the same copy of the binary, so this does not count as a change.
    let program = operation::install(node)?;
    Ok(outcome(format!(
        "{own_name} is ready; to shut the cluster down, run \"{program} {}\"",
        shutdown::COMMAND
    )))
}

fn shut_down_cluster(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let cluster = args.cluster_name;
    // The node must stay on until the module has reported its result.
    let _lock = (!check_mode).then(|| member::delay_power_off(node));
    let mut session =
        Session::begin(node, args.timeout, check_mode, Request::KIND, |_| shutdown::target(&cluster))?;
    session.audit = args.audit;
    session.describe_attempt(&cluster, None, Vec::new());
    let is_forced = args.force || shutdown::has_begun(node);
    // Only a shutdown that was still running counts. An interrupted operation that has just been finished powers nothing
    // off, whatever its kind.
    let running_shutdown = match &session.attached {
        Some(report) if report.attached => report.result_of::<Request>()?,
        _ => None,
    };
    if !is_forced && running_shutdown.is_none() {
        let problems = session.inspect("check the cluster", shutdown::find_problems)?;
        if !problems.is_empty() {
            return Err(session.refusal(&format!("nothing was shut down; {FORCE_HINT}"), &problems));
        }
    }
    if check_mode {
        let members = session.facts.pmxcfs.online.join(", ");
        return Ok(session
            .outcome(true, format!("the guests would be shut down and {members} would be powered off")));
    }
    let result = match running_shutdown {
        Some(result) => result,
        None => session.perform(Request { cluster_name: cluster.clone(), is_forced })?,
    };
    let msg = format!(
        "the nodes of {cluster:?} are powering off. They will start the same guests at their next boot"
    );
    Ok(session.outcome(true, msg).returning(Output { members: result.members }))
}
