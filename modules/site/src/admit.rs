//! The steps before a batch of joins. The joining nodes generate keys, the member admits them or issues their
//! credentials, and each node receives the arguments for its `pve_cluster_join` task.

use std::collections::BTreeMap;

use ansible_module::Failure;
use formats::corosync_conf::LinkAddress;
use host::Node;
use membership::conf_guard;
use membership::credential::Kind;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use membership::modules::{pve_cluster_join, pve_join_credential};
use serde::{Deserialize, Serialize};

use super::fields::{Fields, fields, read, share};
use super::plan::{HostPlan, Key, Method};
use super::step::Step;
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

/// The join arguments that do not come directly from a role variable.
#[derive(Default, Serialize)]
struct JoinArgs {
    method: Method,
    links: Vec<LinkAddress>,
    nodeid: Option<u32>,
    votes: Option<u32>,
    material: Option<String>,
    peer: Option<String>,
    fingerprint: Option<String>,
    host_keys: Option<Vec<String>>,
    credential: Option<String>,
    ssh_key: Option<String>,
    with_guests: bool,
    wait_for_api: bool,
}

/// The result of the admission step, as the role reads it. All fields identify nodes by their inventory host name.
#[derive(Default, Serialize)]
struct AdmissionResult {
    /// The hosts that join in this batch, with their join arguments.
    join_args: BTreeMap<String, Fields>,
    /// The hosts whose admission failed. Their join is not started.
    failed_admissions: Vec<String>,
    shared_data: BTreeMap<String, Admission>,
}

impl AdmissionResult {
    fn add(&mut self, host_plan: &HostPlan, join_args: JoinArgs, admission: Admission) {
        // If the admission was refused, another controller may have made the node a member in the meantime.
        if admission.failure.is_some() && !admission.is_refused {
            self.failed_admissions.push(host_plan.host.clone());
        } else if host_plan.join.as_ref().is_some_and(|join| join.is_attempted) {
            // The next batch only requires these nodes to be members. The validation waits for all APIs concurrently.
            let wait_for_api = join_args.method != Method::Brokered;
            let join_args = JoinArgs { wait_for_api, with_guests: host_plan.with_guests, ..join_args };
            self.join_args.insert(host_plan.host.clone(), fields(join_args));
        }
        self.shared_data.insert(host_plan.host.clone(), admission);
    }
}

/// Generates the key of a joining node. An existing key is kept if it is recent enough.
pub(crate) fn generate_key(step: &mut Step<'_>, host_plan: &HostPlan) -> Result<Option<Key>, Failure> {
    #[derive(Deserialize)]
    struct RequestResult {
        join_request: JoinRequest,
    }
    #[derive(Deserialize)]
    struct JoinRequest {
        public_key: String,
    }

    if !host_plan.join.as_ref().is_some_and(|join| join.needs_key) {
        return Ok(None);
    }
    let requested = step.query(pve_cluster_join::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state: pve_cluster_join::spec::State::Requested,
        audit: host_plan.variables()?.pve_audit,
        ..step.defaults()?
    });
    let key = requested.and_then(|outcome| Ok(read::<RequestResult>(&outcome.data)?.join_request.public_key));
    Ok(Some(key.map_err(|failure| failure.msg)))
}

/// Renews the node's lock and key, which would otherwise expire in a run with many batches. Runs on every node before
/// each batch except the first.
pub(crate) fn renew(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let host_plan = step.host_plan()?;
    lock::renew(step, host_plan);
    Ok(share(generate_key(step, host_plan)?))
}

/// Admits the current batch. Runs on the member. An error that concerns one node fails that node's join, and the node
/// then verifies that its corosync is stopped.
pub(crate) fn admit(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    lock::confirm_on_member(step)?;
    resume::disarm(step)?;
    let (mut admitted, mut new_nodes) = (AdmissionResult::default(), Vec::new());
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
                admitted.add(host_plan, join_args, Admission { credential, ..Admission::default() })
            }
            Err(failure) => admitted.add(
                host_plan,
                JoinArgs::default(),
                Admission { failure: Some(failure.msg), ..Admission::default() },
            ),
        }
    }
    add_to_node_list(step, new_nodes, &mut admitted)?;
    Ok(fields(admitted))
}

/// Adds all nodes to the node list in one change, so that they all receive the same, complete corosync.conf.
fn add_to_node_list(
    step: &mut Step<'_>,
    new_nodes: Vec<(&HostPlan, NodeArgs)>,
    admitted: &mut AdmissionResult,
) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct MemberResult {
        #[serde(default)]
        join_material: BTreeMap<String, String>,
    }

    let (host_plans, nodes): (Vec<&HostPlan>, Vec<NodeArgs>) = new_nodes.into_iter().unzip();
    let Some(first) = host_plans.first() else { return Ok(()) };
    let (mut material, admission) =
        match step.apply(member_args(step, first, pve_cluster_member::spec::State::Present, nodes)?) {
            Ok(result) => (read::<MemberResult>(&result)?.join_material, Admission::default()),
            Err(failure) => {
                let is_refused = !failure.data.contains_key("operation");
                (BTreeMap::new(), Admission { failure: Some(failure.msg), is_refused, credential: None })
            }
        };
    for host_plan in host_plans {
        let join_args = JoinArgs {
            links: host_plan.links(),
            material: material.remove(&host_plan.node.name),
            ..JoinArgs::default()
        };
        admitted.add(host_plan, join_args, admission.clone());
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
    #[derive(Default, Deserialize)]
    struct CredentialResult {
        credential: Option<String>,
        id: Option<String>,
    }

    let (plan, variables) = (step.plan()?, host_plan.variables()?);
    let peer = plan.primary().map(|primary| primary.node.address.clone());
    let node_args = JoinArgs {
        links: host_plan.links(),
        nodeid: host_plan.node.nodeid,
        votes: host_plan.node.votes,
        ..JoinArgs::default()
    };
    let join_args = match variables.pve_join_method {
        Method::Brokered => JoinArgs { links: host_plan.links(), ..JoinArgs::default() },
        Method::Token => JoinArgs { method: Method::Token, ..node_args },
        Method::Ssh => {
            let member_host_keys = || {
                step.facts().host_keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect()
            };
            let host_keys = Some(variables.pve_join_host_keys.clone().unwrap_or_else(member_host_keys));
            let ssh_key = (variables.pve_join_ssh_user != "root").then(|| variables.pve_join_ssh_key.clone());
            JoinArgs { method: Method::Ssh, peer, host_keys, ssh_key, ..node_args }
        }
        method => {
            let fingerprint = variables.pve_join_fingerprint.clone().or_else(|| step.facts().fingerprint);
            JoinArgs {
                method: if method == Method::Auto { Method::Expect } else { method },
                peer,
                fingerprint,
                ..node_args
            }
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
    let CredentialResult { credential, id } = read(&issued)?;
    Ok((JoinArgs { credential, ..join_args }, id))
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
