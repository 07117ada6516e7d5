//! What a node gets before the cluster changes: what the variables of the role `node_prepare` ask for.

use ansible_module::Failure;
use preparation::modules::pve_node_prepare::spec::{Args, TimeService};
use serde::Deserialize;

use super::fields::{Fields, read};
use super::plan::Preparation;
use super::step::Step;

/// New connections that are tried. One that gets in only once the node has gone back to its former rules puts the new ones on trial
/// again.
const CONNECTIONS: u32 = 2;

/// Supplies what the node lacks. New firewall rules hold only once a new connection got in: the step asks the controller for one.
pub(crate) fn prepare(step: &mut Step<'_>) -> Result<Fields, Failure> {
    #[derive(Deserialize)]
    struct Prepared {
        #[serde(default)]
        on_trial: String,
    }

    let (part, connection) = (step.part()?, step.args.connection);
    let Some(preparation) = &part.preparation else { return Ok(Fields::new()) };
    let args = if connection == 0 { everything(step, preparation)? } else { only_ports(step, preparation)? };
    let mut result = step.apply(args)?;
    let Prepared { on_trial } = read(&result)?;
    if on_trial.is_empty() {
        return Ok(result);
    }
    let blocked = format!(
        "{} lets no new connection in since its ports were changed, and loads its former rules again within two minutes. Its \
         other rules drop {on_trial}: allow that there (see \"iptables -S\" or the datacenter firewall), and run this again",
        part.host
    );
    if connection >= CONNECTIONS {
        return Err(Failure::new(format!("{blocked}\n  the connection is still the old one")));
    }
    result.insert("unless_reconnected".to_owned(), blocked.into());
    Ok(result)
}

/// A node without a subscription refuses the enterprise repository, and then no node changes.
pub(crate) fn try_sources(step: &mut Step<'_>) -> Result<(), Failure> {
    match step.part()?.preparation.as_ref().filter(|preparation| preparation.changes_sources()) {
        Some(preparation) => step.preview(everything(step, preparation)?).map(drop),
        None => Ok(()),
    }
}

fn everything(step: &Step<'_>, preparation: &Preparation) -> Result<Args, Failure> {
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
        trial: preparation.is_on_trial,
        ..only_ports(step, preparation)?
    })
}

fn only_ports(step: &Step<'_>, preparation: &Preparation) -> Result<Args, Failure> {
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
