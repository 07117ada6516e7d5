//! The Ansible modules of this crate, each in its own directory, and the parts of their results that they share.

use std::collections::BTreeMap;

use ansible_module::{Diff, Failure, Kind, Module, Outcome, Ret};
use serde_json::Value;

use crate::edit::Preview;

pub mod pve_readdress;
pub mod pve_rename;

/// The modules that this crate contributes to the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&Module<host::Node>] = &[&pve_readdress::MODULE, &pve_rename::MODULE];

const IS_DUE: Ret = Ret::new("is_due", Kind::Bool, &["Whether any member has yet to be changed."])
    .returned("with O(step=inspect)");
const IS_RESUMING: Ret = Ret::new("is_resuming", Kind::Bool, &["Whether an earlier run began the change."])
    .returned("with O(step=inspect)");
const CHANGE: Ret = Ret::new("change", Kind::Str, &["What happens to this node, for the summary."])
    .returned("with O(step=inspect), if this node is changed");
const TARGETS: Ret = Ret::new(
    "targets",
    Kind::List,
    &["The texts to replace in the configuration of Prometheus, each with C(old) and C(new)."],
)
.elements(Kind::Dict)
.returned("with O(step=inspect)");
const ADVICE: Ret =
    Ret::new("advice", Kind::List, &["What to change in the inventory and elsewhere afterwards."])
        .elements(Kind::Str)
        .returned("with O(step=inspect)");

/// Converts the hosts' variables to text. The inventory may have parsed a value as a number.
fn requested(values: Option<&BTreeMap<String, Value>>) -> BTreeMap<String, String> {
    let as_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    values.into_iter().flatten().map(|(host, value)| (host.clone(), as_text(value))).collect()
}

fn refusal(problems: &[String]) -> Failure {
    Failure::new(match problems {
        [problem] => format!("nothing was changed: {problem}"),
        _ => format!("nothing was changed:\n- {}", problems.join("\n- ")),
    })
}

/// Adds the diffs, which only check mode shows, and the lines for the screen.
fn with_preview(outcome: Outcome, previews: &[Preview], shown: &[String]) -> Outcome {
    let diff = |preview: &Preview| {
        let [before, after] = preview.changed_lines();
        Diff::text(&preview.path, before, after)
    };
    previews.iter().map(diff).fold(outcome, Outcome::diff).with("shown", shown.join("\n"))
}

fn changes(changed: &[String]) -> Outcome {
    match changed.is_empty() {
        true => Outcome::unchanged("nothing is left to change on this node"),
        false => Outcome::changed(format!("changed {}", changed.join(", "))),
    }
}

#[cfg(test)]
mod tests;
