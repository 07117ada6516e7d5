//! `pve_rename`: the steps of the role `rename`.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formation::modules::pve_inventory_info;
use formats::inventory::is_node_name;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::session::Session;
use module_support::steps::{Steps, WorkResult};
use operation::Operation;
use tools::names;

use super::{Pending, Target, Verdict, changes, diff, refusal, requested};
use crate::members::{self, Members};
use crate::name::{Rename, Request, TIMEOUT, follow, inspect, plan, running_services};
use crate::record::{self, ADDRESS_CHANGES, NAME_CHANGES};
use spec::{Args, Output, Step};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    names::ensure_root(node)?;
    let result = match args.step {
        Step::Inspect => inspect_node(node, &args, check_mode),
        _ if check_mode => Ok(Outcome::unchanged("this step does nothing in check mode")),
        Step::Rename => return rename_node(node, &args),
        Step::Follow => follow_renames(node, &args, &mut steps),
        Step::Finish => finish(node),
    };
    steps.finish(node, result)
}

fn inspect_node(node: &Node, args: &Args, check_mode: bool) -> WorkResult<Output> {
    let (own_name, requested) = (names::own_name(node)?, requested(args.names.as_ref()));
    let members =
        Members::find(&pve_inventory_info::hosts(args.hosts.clone())?, &args.cluster_name, &own_name)
            .map_err(|error| refusal(&[format!("{error:#}")]))?;
    if node.pmxcfs().exists(ADDRESS_CHANGES)? {
        return Err(refusal(&[
            "a member's address is being changed: run sddc.pve.readdress to finish that".to_owned()
        ]));
    }
    let recorded: Vec<Rename> = record::read(node, NAME_CHANGES)?;
    if requested.is_empty() && recorded.is_empty() {
        return Err(refusal(&["no host has pve_new_name: set it for each host that is renamed".to_owned()]));
    }
    let renames = plan::renames(&members, &requested, &recorded).map_err(|problems| refusal(&problems))?;
    let mut advice = vec!["Change the inventory as follows:".to_owned()];
    advice.extend(requested.iter().map(|(host, name)| {
        format!("  {host}: call the host {name} or set pve_node_name={name}, and remove pve_new_name")
    }));
    advice.extend([
        "  Variables such as pve_ha_rules and pve_ignore_checks may have the old name too.".to_owned(),
        "Update DNS, and the clients that use the old name.".to_owned(),
    ]);
    let (mut problems, mut previews, mut shown) = (Vec::new(), Vec::new(), Vec::new());
    for rename in &renames {
        let (changes, rows) = inspect::preview(node, &own_name, members.is_first(&own_name), rename)?;
        if !recorded.contains(rename) {
            problems.extend(inspect::problems(node, &own_name, &members, rename)?);
            problems.extend(members::sdn_lock_problem(node, &changes));
        }
        previews.extend(changes.into_iter().filter(|_| check_mode));
        shown.push(format!(
            "{} becomes {}. On {own_name}, the old name is mentioned here:",
            rename.from, rename.to
        ));
        shown.extend(rows);
    }
    problems.dedup();
    if !problems.is_empty() {
        return Err(refusal(&problems));
    }
    let msg = match renames
        .iter()
        .map(|it| format!("{} becomes {}", it.from, it.to))
        .collect::<Vec<_>>()
        .join(", ")
    {
        described if described.is_empty() => "all members have their requested names".to_owned(),
        described => described,
    };
    let as_label = |name: &str| format!("\"node\": \"{name}\"");
    let own_rename = renames.iter().find(|rename| [&rename.from, &rename.to].contains(&&own_name));
    let is_busy = members.list.iter().any(|member| member.facts.operation.is_some());
    let target = |it: &Rename| Target { old: as_label(&it.from), new: as_label(&it.to) };
    let outcome = Outcome::new(check_mode && !renames.is_empty(), msg).returning(Output {
        verdict: Verdict { is_due: !renames.is_empty(), advice },
        pending: Pending {
            is_resuming: !recorded.is_empty() || is_busy,
            targets: renames.iter().map(target).collect(),
            shown: shown.join("\n"),
        },
        new_name: own_rename.map(|rename| rename.to.clone()),
        change: own_rename.map(|rename| format!("the name {} for {}", rename.to, rename.from)),
    });
    Ok(previews.iter().map(diff).fold(outcome, Outcome::diff))
}

fn rename_node(node: &Node, args: &Args) -> ModuleResult<Output> {
    let name = args.name.as_ref().filter(|name| is_node_name(name));
    let to = name.ok_or_else(|| Failure::new("this step requires a node name in the option \"name\""))?;
    let mut session = Session::begin(node, TIMEOUT, false, Request::KIND, |_| Request::target_for(to))?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name.clone(), to.clone()]);
    let (rename, services) = session.inspect("read the record", |node| {
        let recorded =
            record::read::<Vec<Rename>>(node, NAME_CHANGES)?.into_iter().find(|begun| begun.to == *to);
        if let Some(rename) = recorded {
            return Ok((rename, None));
        }
        anyhow::ensure!(own_name != *to, "this node is already named {to}");
        // Other nodes may have been renamed since the inspection.
        let due = inspect::due_jobs(node, &own_name)?;
        anyhow::ensure!(due.is_empty(), "{}", due.join("; "));
        let rename = Rename {
            from: own_name,
            to: to.clone(),
            arms_ha: ha::disarm::is_needed(node)?,
            is_applied: false,
        };
        Ok((rename, Some(running_services(node)?)))
    })?;
    let (msg, is_due) = (format!("{} was renamed to {to}", rename.from), !rename.is_applied);
    if is_due {
        session.perform(Request { cluster_name: args.cluster_name.clone(), rename, services })?;
    }
    Ok(session.outcome(is_due || session.attached.is_some(), msg))
}

/// Returns the recorded changes. Fails if a node does not have its new name yet.
fn applied_renames(node: &Node) -> anyhow::Result<Vec<Rename>> {
    let renames: Vec<Rename> = record::read(node, NAME_CHANGES)?;
    match renames.iter().find(|rename| !rename.is_applied) {
        Some(Rename { from, .. }) => {
            anyhow::bail!("{from} has not been renamed yet: run sddc.pve.rename again")
        }
        None => Ok(renames),
    }
}

fn follow_renames(node: &Node, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    args.audit.ensure_writable(node)?;
    let (deadline, mut changed) = (Deadline::after(node, Duration::from_secs(60)), Vec::new());
    for rename in applied_renames(node)? {
        let result = follow::follow(node, &rename, deadline, &mut steps.warnings);
        let entry = Entry {
            operation: Request::KIND.to_owned(),
            method: Some("follow".to_owned()),
            duration: steps.elapsed(node),
            ..Entry::for_cluster(&args.cluster_name, vec![rename.from, rename.to])
        };
        changed.extend(args.audit.record_result(node, entry, result, &mut steps.warnings)?);
    }
    Ok(changes(&changed))
}

fn finish(node: &Node) -> WorkResult<Output> {
    applied_renames(node)?;
    let is_removed = record::write(node, NAME_CHANGES, &Vec::<Rename>::new())?;
    Ok(changes(is_removed.then(|| NAME_CHANGES.to_owned()).as_slice()))
}
