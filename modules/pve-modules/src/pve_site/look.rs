//! What the plan is made of: the facts of a node, and the variables of its host.

use ansible_module::Failure;
use pve::Node;
use pve::cluster::belongings::{self, Settings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::check::{self, Checked};
use super::claim;
use super::join::{self, Key};
use super::plan::Job;
use super::probe::{self, Measured};
use super::step::{Fields, Step, sharing};
use crate::pve_cluster_info;

/// The facts that every node gets of every other.
const PUBLIC_FACTS: [&str; 5] = ["node", "hostname", "addresses", "name_addresses", "host_keys"];

/// What a host shares for the plan.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Look {
    /// As `pve_cluster_info` returns them.
    pub facts: Value,
    pub variables: Value,
    /// Ansible runs on this node itself.
    pub is_local: bool,
    /// The role `node_prepare` has run before, on its own.
    pub is_prepared: bool,
    pub is_script_due: bool,
    /// What it has in /etc/pve: of a member, only what a new node may have too.
    #[serde(default)]
    pub settings: Settings,
    /// The rest is known under the claim only.
    pub checked: Option<Checked>,
    pub measured: Option<Measured>,
    pub key: Option<Key>,
}

/// The first look.
pub(super) fn look(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    gather(node, step, Look::default())
}

/// The look under the claim: what was heard on the links, the checks that had not passed, and a key where the node joins.
pub(super) fn look_again(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // The responder has corosync's ports, which are checked.
    let measured = probe::stop(step)?;
    let job = if measured.is_outdated { Job::CheckAll } else { Job::CheckRest };
    let checked = check::run(step, part, job)?;
    let key = join::make_key(step, part);
    claim::renew(step, part);
    gather(node, step, Look { checked, measured: Some(measured), key, ..Look::default() })
}

fn gather(node: &Node, step: &mut Step<'_>, found: Look) -> Result<Fields, Failure> {
    let (args, gathered) = (step.args, step.call(&pve_cluster_info::MODULE, json!({}))?);
    let facts = step.adopt(gathered).remove("info").unwrap_or_default();
    let look = Look {
        settings: match facts["state"].as_str() {
            Some("standalone") if facts["pmxcfs"]["mounted"] == true => belongings::settings(node)?,
            Some("member") => belongings::common_settings(node)?,
            _ => Settings::new(),
        },
        facts,
        variables: json!(args.variables),
        is_local: args.is_local,
        is_prepared: args.is_prepared,
        is_script_due: args.script_mark.as_ref().is_some_and(|mark| !node.exists(mark)),
        ..found
    };
    // For the plays that follow.
    let mut info = public(&look.facts);
    info["state"] = look.facts["state"].clone();
    let mut result = sharing(look);
    result.insert("info".to_owned(), info);
    Ok(result)
}

/// Those of a node's facts that every node gets.
pub(super) fn public(facts: &Value) -> Value {
    PUBLIC_FACTS.into_iter().filter_map(|name| Some((name, facts.get(name)?.clone()))).collect()
}
