//! `pve_readdress`: the steps of the role `readdress`.

pub mod spec;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use formation::modules::pve_inventory_info;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::{Steps, WorkResult};
use tools::{names, pve_firewall};

use super::{Pending, Target, Verdict, changes, diff, refusal, requested};
use crate::address::{Move, Record, firewall, inspect, plan, steps as move_steps};
use crate::edit;
use crate::members::Members;
use crate::record::{self, ADDRESS_CHANGES, NAME_CHANGES};
use spec::{Args, Moves, Output, Step};

/// Allows for a cluster lock that a killed process has left, which expires after 120 s.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| run_step(node, &args, check_mode, steps))
}

fn run_step(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let (own_name, begun) = (names::own_name(node)?, record::read::<Record>(node, ADDRESS_CHANGES)?);
    let recorded = begun.moves.as_slice();
    let parse_gateway = |text: &String| {
        let problem = || refusal(&[format!("{own_name} has pve_new_gateway={text}: specify an IP address")]);
        text.trim().parse::<IpAddr>().map_err(|_| problem())
    };
    let gateway = args.gateway.as_ref().map(parse_gateway).transpose()?;
    let deadline = Deadline::after(node, TIMEOUT);
    let mut change = |method: &str, moves: &[Move], work: &dyn Fn() -> anyhow::Result<Vec<String>>| {
        args.audit.ensure_writable(node)?;
        let result = steps.attempt(node, method, work);
        let entry = Entry {
            operation: "readdress".to_owned(),
            method: Some(method.to_owned()),
            duration: steps.elapsed(node),
            ..Entry::for_cluster(&args.cluster_name, moves.iter().map(|change| change.node.clone()).collect())
        };
        Ok(changes(&args.audit.record_result(node, entry, result, &mut steps.warnings)?))
    };
    match args.step {
        Step::Inspect => inspect_node(node, &own_name, args, &begun, gateway, check_mode),
        _ if check_mode => Ok(Outcome::unchanged("this step does nothing in check mode")),
        Step::Begin => {
            let members = Members::find(
                &pve_inventory_info::hosts(args.hosts.clone())?,
                &args.cluster_name,
                &own_name,
            )?;
            let moves = plan::moves(&members, &requested(args.addresses.as_ref()), recorded)
                .map_err(|it| refusal(&it))?;
            let record = Record { moves, links: plan::original_links(&members, &begun)? };
            change("begin", &record.moves, &|| move_steps::begin(node, &record, deadline))
        }
        Step::Describe => Ok(Outcome::unchanged(move_steps::describe_progress(node, &own_name, recorded)?)),
        _ if recorded.is_empty() => anyhow::bail!("no address change has begun: run sddc.pve.readdress"),
        Step::Verify => {
            move_steps::verify(node, &own_name, recorded, gateway)?;
            Ok(Outcome::unchanged("the new addresses work")
                .returning(Output { is_verified: Some(true), ..Output::default() }))
        }
        Step::Switch => change("switch", recorded, &|| {
            move_steps::switch(node, &args.cluster_name, &own_name, recorded, deadline)
        }),
        Step::Redirect => Ok(changes(&move_steps::redirect_tunnels(node, &own_name, recorded)?)),
        Step::Finish => change("finish", recorded, &|| move_steps::end(node, recorded, false, deadline)),
        Step::Cancel => change("cancel", recorded, &|| move_steps::end(node, recorded, true, deadline)),
    }
}

fn inspect_node(
    node: &Node,
    own_name: &str,
    args: &Args,
    begun: &Record,
    gateway: Option<IpAddr>,
    check_mode: bool,
) -> WorkResult<Output> {
    let (requested, recorded) = (requested(args.addresses.as_ref()), begun.moves.as_slice());
    let members =
        Members::find(&pve_inventory_info::hosts(args.hosts.clone())?, &args.cluster_name, own_name)
            .map_err(|error| refusal(&[format!("{error:#}")]))?;
    if node.pmxcfs().exists(NAME_CHANGES)? {
        return Err(refusal(&[
            "a member's name is being changed: run sddc.pve.rename to finish that".to_owned()
        ]));
    }
    if requested.is_empty() && recorded.is_empty() {
        return Err(refusal(&["no host has pve_new_address: set it for each host that moves".to_owned()]));
    }
    let moves = plan::moves(&members, &requested, recorded).map_err(|problems| refusal(&problems))?;
    let mut advice = advice(&members, &requested, &moves);
    let rules = edit::read(node, pve_firewall::PATH)?.unwrap_or_default();
    if rules.contains(firewall::MARKER)
        || moves.iter().any(Move::changes_network) && pve_firewall::is_enabled(node)?
    {
        advice.push(
            "Once no client uses the old network, remove it from the firewall's IP set management."
                .to_owned(),
        );
    }
    if moves.is_empty() {
        let output = Output { verdict: Some(Verdict { is_due: false, advice }), ..Output::default() };
        return Ok(Outcome::unchanged("all members have their requested addresses").returning(output));
    }
    let inspection = inspect::inspect(node, own_name, &members, &moves, gateway)?;
    if !inspection.problems.is_empty() {
        return Err(refusal(&inspection.problems));
    }
    let own_move = moves.iter().find(|change| change.node == own_name);
    let msg = own_move.map_or(format!("{own_name} keeps its address"), |Move { from, to, .. }| {
        let gateway = gateway.map(|gateway| format!(", with the gateway {gateway}")).unwrap_or_default();
        format!("{own_name} moves from {} to {} on {}{gateway}", from.cidr(), to.cidr(), to.interface)
    });
    let shown = [vec![format!("{msg}. The old addresses are mentioned here:")], inspection.mentions].concat();
    let local_address =
        operation::audit::ssh_connection(node).and_then(|text| text.split(' ').nth(2)?.parse().ok());
    let nodes = plan::nodes_after(&members, &plan::original_links(&members, begun)?, &moves);
    let as_target = |ip: IpAddr| if ip.is_ipv6() { format!("\"[{ip}]:") } else { format!("\"{ip}:") };
    let previews = if check_mode { inspection.previews.as_slice() } else { &[] };
    let target = |it: &Move| Target { old: as_target(it.from.ip), new: as_target(it.to.ip) };
    let moves = Moves {
        pending: Pending {
            is_resuming: !recorded.is_empty(),
            targets: moves.iter().map(target).collect(),
            shown: shown.join("\n"),
        },
        change: own_move.map(|change| format!("the address {} for {own_name}", change.to.cidr())),
        is_cancellable: plan::is_cancellable(&members, &moves),
        is_connected_to_old_address: own_move.is_some_and(|change| Some(change.from.ip) == local_address),
        interfaces: inspection.stages,
        has_tunnels: inspection.has_tunnels,
        link_hosts: nodes
            .iter()
            .map(|node| spec::LinkHost { host: node.name.clone(), links: node.links.clone() })
            .collect(),
        nodes,
        old_addresses: moves.iter().map(|change| change.from.ip).collect(),
        current_nodes: plan::nodes_after(&members, &plan::current_links(&members)?, &[]),
    };
    let output =
        Output { verdict: Some(Verdict { is_due: true, advice }), moves: Some(moves), is_verified: None };
    Ok(previews.iter().map(diff).fold(Outcome::new(check_mode, msg).returning(output), Outcome::diff))
}

/// Returns what the administrator has to change once the members have moved.
fn advice(members: &Members, requested: &BTreeMap<String, String>, moves: &[Move]) -> Vec<String> {
    let (mut lines, mut known_hosts) = (vec!["Change the inventory as follows:".to_owned()], Vec::new());
    for member in &members.list {
        let Some((address, _)) = requested.get(&member.host).and_then(|text| plan::parse(text)) else {
            continue;
        };
        let change = moves.iter().find(|change| change.node == member.facts.node);
        let old = change.map_or("its old address".to_owned(), |change| change.from.ip.to_string());
        lines.push(format!(
            "  {}: replace {old} with {address}, and remove pve_new_address and pve_new_gateway",
            member.host
        ));
        let keys = &member.facts.host_keys;
        let key = keys.iter().find(|key| key.algorithm == "ssh-ed25519").or(keys.first());
        known_hosts.extend(key.map(|key| format!("  {address} {} {}", key.algorithm, key.key)));
    }
    lines.extend([
        "  Look at ansible_host, pve_address and pve_link0 to pve_link7,".to_owned(),
        "  and at pve_networks, pve_links and pve_migration_network.".to_owned(),
        "Update DNS, and add these lines to known_hosts on the controller:".to_owned(),
    ]);
    [lines, known_hosts].concat()
}
