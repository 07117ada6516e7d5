//! Prepares a node before the cluster changes, as specified by the variables of the `node_prepare` role.

use preparation::modules::pve_node_prepare::spec::{Args, TimeService};

use super::fields::{Failure, forward};
use super::plan::Preparation;
use super::spec::Output;
use super::step::Step;

/// The maximum number of reconnection attempts. If a connection only succeeds after the node has reverted
/// to its previous firewall rules, the new rules are applied provisionally again.
const MAX_RECONNECTS: u32 = 2;

/// Makes any preparatory changes that the node still needs. New firewall rules only become permanent once a new
/// connection has succeeded, so the step asks the controller to reconnect.
pub(crate) fn prepare(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (host_plan, reconnect_count) = (step.host_plan()?, step.args.reconnect_count);
    let Some(preparation) = &host_plan.preparation else { return Ok(Output::default()) };
    let args =
        if reconnect_count == 0 { full_args(step, preparation)? } else { firewall_args(step, preparation)? };
    let outcome = step.apply(args)?;
    let blocked_traffic = outcome.output.as_ref().map(|output| output.on_trial.clone()).unwrap_or_default();
    let result = forward(outcome);
    if blocked_traffic.is_empty() {
        return Ok(result);
    }
    let blocked_message = format!(
        "{} has not accepted new connections since its firewall rules were changed, and will reload its previous \
         rules within two minutes. Its other rules drop {blocked_traffic}: allow this traffic in those rules (see \"iptables \
         -S\" or the datacenter firewall), then run this again",
        host_plan.host
    );
    if reconnect_count >= MAX_RECONNECTS {
        return Err(Failure::new(format!("{blocked_message}\n  the old connection is still in use")));
    }
    Ok(Output { reconnect_failure_msg: Some(blocked_message), ..result })
}

/// Tests new package sources in check mode. A node without a subscription refuses the enterprise repository, and in
/// that case no node is changed.
pub(crate) fn test_sources(step: &mut Step<'_>) -> Result<(), Failure> {
    match step.host_plan()?.preparation.as_ref().filter(|preparation| preparation.variables.changes_sources())
    {
        Some(preparation) => step.preview(full_args(step, preparation)?).map(drop),
        None => Ok(()),
    }
}

fn full_args(step: &Step<'_>, preparation: &Preparation) -> Result<Args, Failure> {
    let variables = &preparation.variables;
    Ok(Args {
        repository: variables.pve_repository,
        packages: variables.pve_packages.clone(),
        hosts: variables.pve_hosts_manage,
        time_service: variables.pve_time_service,
        time_wait: variables.pve_time_wait,
        firewall: variables.pve_firewall_manage,
        host_keys: preparation.writes_host_keys,
        audit_rotate: variables.pve_audit_rotate,
        audit_keep: variables.pve_audit_keep,
        trial: preparation.uses_firewall_trial,
        ..firewall_args(step, preparation)?
    })
}

fn firewall_args(step: &Step<'_>, preparation: &Preparation) -> Result<Args, Failure> {
    let (plan, variables) = (step.plan()?, &preparation.variables);
    Ok(Args {
        cluster_name: plan.cluster_name.clone(),
        nodes: step.nodes()?,
        tcp_ports: variables.pve_firewall_tcp_ports.clone(),
        udp_ports: variables.pve_firewall_udp_ports.clone(),
        corosync_ports: variables.pve_firewall_corosync_ports.clone(),
        networks: preparation.networks.clone(),
        hosts: false,
        time_service: TimeService::None,
        host_keys: false,
        audit_rotate: false,
        trial: true,
        ..step.defaults()?
    })
}
