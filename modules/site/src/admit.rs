//! The steps before a batch of joins. The joining nodes generate keys, the member admits them or issues their
//! credentials, and each node receives the arguments for its `pve_cluster_join` task.

use std::collections::BTreeMap;

use ansible_module::Returns;
use formation::conf_change::conf_guard;
use formation::credential::Kind;
use formation::modules::pve_cluster_join::spec::{Args as JoinArgs, Method as JoinMethod};
use formation::modules::{pve_cluster_join, pve_join_credential};
use host::Node;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::fields::{Failure, Fields, fields, share};
use super::plan::{HostPlan, Key, Method};
use super::spec::Output;
use super::step::{Step, output_of};
use super::{lock, resume};

/// The result of admitting one node on the member.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Admission {
    /// The ID of the credential that was issued.
    pub credential: Option<String>,
    pub failure: Option<String>,
    /// Whether the member refused the admission before it added any node to the node list. If the node is in the list
    /// anyway, another controller added it.
    pub is_refused: bool,
}

/// The result of the admission step, as the role reads it.
#[derive(Default, Returns)]
pub struct Admitted {
    /// For each host that joins in this batch, the arguments of M(sddc.pve.pve_cluster_join) that the plan determines.
    join_args: BTreeMap<String, Fields>,
    /// The hosts whose admission failed. Their join is not started.
    failed_admissions: Vec<String>,
}

/// The admissions of one batch, by inventory host name.
struct Batch {
    /// The arguments of a join for which the plan determines nothing.
    defaults: JoinArgs,
    admitted: Admitted,
    admissions: BTreeMap<String, Admission>,
}

impl Batch {
    fn add(&mut self, host_plan: &HostPlan, join_args: JoinArgs, admission: Admission) {
        // If the admission was refused, another controller may have made the node a member in the meantime.
        if admission.failure.is_some() && !admission.is_refused {
            self.admitted.failed_admissions.push(host_plan.host.clone());
        } else if host_plan.join.as_ref().is_some_and(|join| join.is_attempted) {
            // The next batch only requires these nodes to be members. The validation waits for all APIs concurrently.
            let wait_for_api = !matches!(join_args.method(), JoinMethod::Brokered);
            let mut join_args =
                fields(JoinArgs { wait_for_api, with_guests: host_plan.with_guests, ..join_args });
            // The role's task sets the other options.
            let defaults = fields(&self.defaults);
            join_args.retain(|name, value| defaults.get(name) != Some(value));
            self.admitted.join_args.insert(host_plan.host.clone(), join_args);
        }
        self.admissions.insert(host_plan.host.clone(), admission);
    }
}

/// Generates the key of a joining node. An existing key is kept if it is recent enough.
pub(crate) fn generate_key(step: &mut Step<'_>, host_plan: &HostPlan) -> Result<Option<Key>, Failure> {
    if !host_plan.join.as_ref().is_some_and(|join| join.needs_key) {
        return Ok(None);
    }
    let requested = step.query(pve_cluster_join::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state: pve_cluster_join::spec::State::Requested,
        audit: host_plan.variables()?.pve_audit,
        ..step.defaults()?
    });
    let key = requested.and_then(output_of).and_then(|output| {
        let request = output.join_request.ok_or_else(|| Failure::new("the node has returned no key"))?;
        Ok(request.public_key)
    });
    Ok(Some(key.map_err(|failure| failure.msg)))
}

/// Renews the node's lock and key, which would otherwise expire in a run with many batches. Runs on every node before
/// each batch except the first.
pub(crate) fn renew(step: &mut Step<'_>) -> Result<Output, Failure> {
    let host_plan = step.host_plan()?;
    lock::renew(step);
    Ok(share(generate_key(step, host_plan)?))
}

/// Admits the current batch. Runs on the member. An error that concerns one node fails that node's join, and the node
/// then verifies that its corosync is stopped.
pub(crate) fn admit(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    lock::confirm_on_member(step)?;
    resume::disarm(step)?;
    let mut batch =
        Batch { defaults: step.defaults()?, admitted: Admitted::default(), admissions: BTreeMap::new() };
    let mut new_nodes = Vec::new();
    for host_plan in current_batch(step)? {
        let Some(join) = &host_plan.join else { continue };
        let method = host_plan.variables()?.pve_join_method;
        // With `pvecm add`, the member only adds the node to the node list, so obsolete quorum options must be removed
        // first. A brokered admission removes them automatically.
        if join.has_member && step.plan()?.has_incompatible_options && method.uses_api() {
            step.apply(member_args(
                step,
                host_plan,
                pve_cluster_member::spec::State::Prepared,
                vec![requested_node(host_plan)],
            )?)?;
        }
        let prepared = match step.shared(&host_plan.host)?.or_else(|| join.key.clone()).transpose() {
            Err(reason) => Err(Failure::new(reason)),
            Ok(public_key @ Some(_)) if method == Method::Brokered && join.has_member => {
                new_nodes.push((host_plan, NodeArgs { public_key, ..requested_node(host_plan) }));
                continue;
            }
            // With the other methods, the member's own admission checks this.
            Ok(public_key) if method.uses_api() && !step.check_mode => conf_guard::query(node, &[])
                .and_then(|refusals| conf_guard::ensure_none(&refusals))
                .map_err(Failure::from)
                .and_then(|()| prepare_join(step, host_plan, public_key)),
            Ok(public_key) => prepare_join(step, host_plan, public_key),
        };
        match prepared {
            Ok((join_args, credential)) => {
                batch.add(host_plan, join_args, Admission { credential, ..Admission::default() })
            }
            Err(failure) => batch.add(
                host_plan,
                brokered_args(step, host_plan)?,
                Admission { failure: Some(failure.msg), ..Admission::default() },
            ),
        }
    }
    add_to_node_list(step, new_nodes, &mut batch)?;
    Ok(Output {
        admitted: Some(batch.admitted),
        shared_data: Some(json!(batch.admissions)),
        ..Output::default()
    })
}

/// Adds all nodes to the node list in one change, so that they all receive the same, complete corosync.conf.
fn add_to_node_list(
    step: &mut Step<'_>,
    new_nodes: Vec<(&HostPlan, NodeArgs)>,
    batch: &mut Batch,
) -> Result<(), Failure> {
    let (host_plans, nodes): (Vec<&HostPlan>, Vec<NodeArgs>) = new_nodes.into_iter().unzip();
    let Some(first) = host_plans.first() else { return Ok(()) };
    let args = member_args(step, first, pve_cluster_member::spec::State::Present, nodes)?;
    let (join_data, admission) = match step.try_apply(args) {
        Ok(outcome) => {
            let admission = outcome.output.and_then(|output| output.admission);
            (admission.unwrap_or_default().join_data, Admission::default())
        }
        Err(failure) => {
            let is_refused = failure.shared.is_none_or(|shared| shared.operation.is_none());
            (Fields::new(), Admission { failure: Some(failure.msg), is_refused, credential: None })
        }
    };
    for host_plan in host_plans {
        let join_data = join_data.get(&host_plan.node.name).and_then(Value::as_str).map(str::to_owned);
        let join_args = JoinArgs { join_data, ..brokered_args(step, host_plan)? };
        batch.add(host_plan, join_args, admission.clone());
    }
    Ok(())
}

/// Prepares the join of a node that contacts the member itself. Returns the join arguments, which include the member's
/// identity and the node's credential, together with the ID of that credential. If the user has not specified the
/// member's fingerprint or host keys, the member supplies its own.
fn prepare_join(
    step: &mut Step<'_>,
    host_plan: &HostPlan,
    public_key: Option<String>,
) -> Result<(JoinArgs, Option<String>), Failure> {
    let (plan, variables) = (step.plan()?, host_plan.variables()?);
    let peer = plan.primary().map(|primary| primary.node.address.clone());
    let brokered = brokered_args(step, host_plan)?;
    let node_args = JoinArgs {
        nodeid: host_plan.node.nodeid,
        votes: host_plan.node.votes,
        are_links_checked: true,
        ..brokered.clone()
    };
    let api_args = |method: JoinMethod, step: &mut Step<'_>| JoinArgs {
        method: method.into(),
        peer: peer.clone(),
        fingerprint: variables.pve_join_fingerprint.clone().or_else(|| step.facts().fingerprint),
        ..node_args.clone()
    };
    let join_args = match variables.pve_join_method {
        Method::Brokered => brokered,
        Method::Token => JoinArgs { method: JoinMethod::Token.into(), ..node_args },
        Method::Ticket => api_args(JoinMethod::Ticket, step),
        Method::Api => api_args(JoinMethod::Api, step),
        Method::Expect | Method::Auto => api_args(JoinMethod::Expect, step),
        Method::Ssh => {
            let member_host_keys = || {
                step.facts().host_keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect()
            };
            let host_keys = Some(variables.pve_join_host_keys.clone().unwrap_or_else(member_host_keys));
            let ssh_key = (variables.pve_join_ssh_user != "root").then(|| variables.pve_join_ssh_key.clone());
            JoinArgs { method: JoinMethod::Ssh.into(), peer, host_keys, ssh_key, ..node_args }
        }
    };
    let Some(kind) =
        variables.credential().filter(|_| host_plan.join.as_ref().is_some_and(|join| join.has_member))
    else {
        return Ok((join_args, None));
    };
    // The credential is valid for the maximum duration of the join and of a rollback over SSH. It expires automatically
    // if it is never revoked.
    let ttl = |margin: u64| Some((variables.pve_join_timeout + margin).clamp(60, 3600));
    // The node may connect from any of its addresses.
    let addresses =
        [host_plan.node.address.clone()].into_iter().chain(host_plan.node.addresses().into_values());
    let issued = step.apply(pve_join_credential::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        r#type: kind,
        node: Some(host_plan.node.name.clone()),
        public_key,
        ttl: match kind {
            Kind::Ticket => None,
            Kind::Token => Some(variables.pve_join_token_ttl),
            Kind::TemporaryPassword => ttl(60),
            Kind::SshKey => ttl(240),
        },
        from: addresses.filter(|_| kind == Kind::SshKey).collect(),
        audit: variables.pve_audit,
        ..step.defaults()?
    })?;
    let pve_join_credential::spec::Output { credential, id, .. } = issued.output.unwrap_or_default();
    Ok((JoinArgs { credential, ..join_args }, id))
}

fn brokered_args(step: &Step<'_>, host_plan: &HostPlan) -> Result<JoinArgs, Failure> {
    Ok(JoinArgs { method: JoinMethod::Brokered.into(), links: Some(host_plan.links()), ..step.defaults()? })
}

/// Builds the `pve_cluster_member` arguments for a set of nodes, using the variables in `host_plan`, which is the plan
/// of the first node.
pub(crate) fn member_args(
    step: &Step<'_>,
    host_plan: &HostPlan,
    state: pve_cluster_member::spec::State,
    nodes: Vec<NodeArgs>,
) -> Result<pve_cluster_member::spec::Args, Failure> {
    let variables = host_plan.variables()?;
    Ok(pve_cluster_member::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state,
        nodes,
        // The preflight has evaluated the links of all nodes. A refusal now could leave a node that rejoins outside.
        ignore: vec![formation::preflight::link_networks::CHECK_ID.to_owned()],
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
        ..step.defaults()?
    })
}

fn requested_node(host_plan: &HostPlan) -> NodeArgs {
    let node = &host_plan.node;
    let (address, links) = (Some(node.address.clone()), Some(host_plan.links()));
    NodeArgs {
        name: node.name.clone(),
        address,
        links,
        nodeid: node.nodeid,
        votes: node.votes,
        ..NodeArgs::default()
    }
}

/// Returns the nodes of the current batch.
pub(crate) fn current_batch<'a>(step: &Step<'a>) -> Result<Vec<&'a HostPlan>, Failure> {
    let host_plans = &step.plan()?.host_plans;
    let find = |name: &String| {
        let host_plan = host_plans.iter().find(|host_plan| host_plan.node.name == *name);
        host_plan.ok_or_else(|| Failure::new(format!("the plan does not contain node {name:?}")))
    };
    step.args.batch.iter().flatten().map(find).collect()
}
