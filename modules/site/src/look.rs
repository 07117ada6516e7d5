//! What the plan is made of: the facts of a node, and the variables of its host.

use ansible_module::Failure;
use formats::excerpts::PublicFacts;
use formats::facts::{ClusterState, NodeFacts};
use formats::finding::Finding;
use host::Node;
use membership::local_config::{self, References, Settings};
use membership::guests::{ClusterResources, GuestImport, Scope, staging};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::fields::{Fields, sharing};
use super::plan::{Key, Variables};
use super::probe::{self, Measured};
use super::step::Step;
use super::{admit, check, claim};

/// What a host shares for the plan.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Look {
    pub facts: NodeFacts,
    /// As the controller has sent them: the plan names the mistakes of all hosts at once.
    pub variables: Fields,
    /// Ansible runs on this node itself.
    pub is_local: bool,
    /// The role `node_prepare` has run before, on its own.
    pub is_prepared: bool,
    pub is_script_due: bool,
    /// What it has in /etc/pve: of a member, only what a new node may have too.
    pub settings: Settings,
    /// What the files that it keeps in a join refer to.
    pub references: References,
    /// What it would carry over with its guests, if it is in no cluster and any node joins with guests.
    pub import: Option<GuestImport>,
    /// What the guests of others could conflict with, if any node joins with guests.
    pub resources: Option<ClusterResources>,
    /// It is a member whose guests are not all in the cluster yet.
    pub has_guests_to_bring: bool,
    /// The checks that have not passed. This and the rest are known under the claim only.
    pub unmet: Vec<Finding>,
    pub measured: Option<Measured>,
    pub key: Option<Key>,
}

/// The first look.
pub(crate) fn look(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    gather(node, step, Look::default())
}

/// The look under the claim: what was heard on the links, the checks that had not passed, and a key where the node joins.
pub(crate) fn look_again(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // The responder has corosync's ports, which are checked.
    let measured = probe::stop(step)?;
    let unmet = check::again(step, part, measured.is_outdated)?;
    let key = admit::make_key(step, part)?;
    claim::renew(step, part);
    gather(node, step, Look { unmet, measured: Some(measured), key, ..Look::default() })
}

fn gather(node: &Node, step: &mut Step<'_>, found: Look) -> Result<Fields, Failure> {
    let (args, facts) = (step.args, step.facts());
    step.say(&health::modules::pve_cluster_info::summary(&facts));
    // For the plays that follow.
    let mut info = json!(PublicFacts::from(facts.clone()));
    info["state"] = json!(facts.state);
    let variables = args.variables.clone().unwrap_or_default();
    let is_asked =
        Variables::read(&variables).is_ok_and(|of| of.cluster.is_some_and(|of| !of.with_guests().is_empty()));
    let has_guests = is_asked && facts.state == ClusterState::Standalone && !facts.guests.is_empty();
    let key = args.key.clone().unwrap_or_default();
    let (scope, is_standalone) =
        (Scope::Shared(&key), facts.state == ClusterState::Standalone && facts.pmxcfs.mounted);
    let mut result = sharing(Look {
        import: has_guests.then(|| GuestImport::read(node, &facts.node, scope)).transpose()?,
        resources: (is_asked && facts.pmxcfs.mounted)
            .then(|| ClusterResources::read(node, scope))
            .transpose()?,
        references: if is_standalone { local_config::references(node)? } else { References::new() },
        has_guests_to_bring: facts.state == ClusterState::Member && staging::is_pending(node),
        settings: match facts.state {
            _ if is_standalone => local_config::settings(node)?,
            ClusterState::Member => local_config::common_settings(node)?,
            _ => Settings::new(),
        },
        facts,
        variables,
        is_local: args.is_local,
        is_prepared: args.is_prepared,
        is_script_due: args.script_mark.as_ref().is_some_and(|mark| !node.exists(mark)),
        ..found
    });
    result.insert("info".to_owned(), info);
    Ok(result)
}
