//! Gathers the input for the plan: the facts of a node and the variables of its host.

use formation::guests::local_config::{self, References, Settings};
use formation::guests::{ClusterResources, GuestImport, Scope, staging};
use formats::excerpts::PublicFacts;
use formats::facts::{ClusterState, NodeFacts};
use formats::finding::Finding;
use host::Node;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::fields::{Failure, Fields, share};
use super::plan::{Key, Variables};
use super::probe::{self, ProbeData};
use super::spec::Output;
use super::step::Step;
use super::{admit, check, lock};

/// The data that a host shares for planning.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Inspection {
    pub facts: NodeFacts,
    /// The variables as the controller sent them. They are parsed during planning, so that the errors of all hosts are
    /// reported together.
    pub variables: Fields,
    /// Whether Ansible runs on this node itself.
    pub is_local: bool,
    /// Whether the `node_prepare` role has already been run separately.
    pub is_prepared: bool,
    pub is_script_due: bool,
    /// The node's settings in /etc/pve. For a member, this is limited to the settings that a new node can also have.
    pub settings: Settings,
    /// The ACME and firewall objects referenced by the files that the node keeps when it joins.
    pub references: References,
    /// What the node would import along with its guests. Set only if the node is standalone and some node joins with
    /// guests.
    pub import: Option<GuestImport>,
    /// The resources with which the guests of other nodes could conflict. Set only if some node joins with guests.
    pub resources: Option<ClusterResources>,
    /// Whether the node is a member whose guests have not all been imported into the cluster yet.
    pub has_pending_guest_import: bool,
    /// The checks that did not pass. This field and the following ones are only set once the nodes are locked.
    pub unmet_checks: Vec<Finding>,
    pub probe_data: Option<ProbeData>,
    pub key: Option<Key>,
}

/// Inspects the node before it is locked.
pub(crate) fn inspect_node(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    let facts = step.facts();
    complete(node, step, facts, Inspection::default())
}

/// Inspects the node again while it is locked. Also collects what the link responder received, repeats the checks that
/// did not pass, and generates a key if the node is joining.
pub(crate) fn inspect_again(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    let host_plan = step.host_plan()?;
    // The responder must stop first, because it occupies the corosync ports that the checks test.
    let probe_data = probe::stop(step)?;
    let facts = step.facts();
    let unmet_checks = check::recheck(step, host_plan, &facts, probe_data.is_outdated)?;
    let key = admit::generate_key(step, host_plan)?;
    lock::renew(step);
    complete(
        node,
        step,
        facts,
        Inspection { unmet_checks, probe_data: Some(probe_data), key, ..Inspection::default() },
    )
}

fn complete(
    node: &Node,
    step: &mut Step<'_>,
    facts: NodeFacts,
    partial: Inspection,
) -> Result<Output, Failure> {
    let args = step.args;
    step.add_message(&health::modules::pve_cluster_info::summary(&facts));
    // The facts are returned for later plays.
    let mut info = json!(PublicFacts::from(facts.clone()));
    info["state"] = json!(facts.state);
    let variables = args.variables.clone().unwrap_or_default();
    let any_joins_with_guests = Variables::read(&variables)
        .is_ok_and(|parsed| parsed.cluster.is_some_and(|role_vars| !role_vars.with_guests().is_empty()));
    let has_guests =
        any_joins_with_guests && facts.state == ClusterState::Standalone && !facts.guests.is_empty();
    let key = args.key.clone().unwrap_or_default();
    let (scope, is_standalone) =
        (Scope::Shared(&key), facts.state == ClusterState::Standalone && facts.pmxcfs.mounted);
    let shared = share(Inspection {
        import: has_guests.then(|| GuestImport::read(node, &facts.node, scope)).transpose()?,
        resources: (any_joins_with_guests && facts.pmxcfs.mounted)
            .then(|| ClusterResources::read(node, scope))
            .transpose()?,
        references: if is_standalone { local_config::references(node)? } else { References::new() },
        has_pending_guest_import: facts.state == ClusterState::Member && staging::is_pending(node),
        settings: match facts.state {
            _ if is_standalone => local_config::settings(node)?,
            ClusterState::Member => local_config::common_settings(node)?,
            _ => Settings::new(),
        },
        facts,
        variables,
        is_local: args.is_local,
        is_prepared: args.is_prepared,
        is_script_due: args.script_marker.as_ref().is_some_and(|marker| !node.exists(marker)),
        ..partial
    });
    Ok(Output { info: Some(info), ..shared })
}
