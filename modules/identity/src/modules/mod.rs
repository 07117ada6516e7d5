//! The Ansible modules of this crate, each in its own directory, and the parts of their results that they share.

use std::collections::BTreeMap;

use ansible_module::{AnyModule, Diff, Outcome, Returns};
use result_docs::Documented;
use serde::Serialize;
use serde_json::Value;

use crate::edit::Preview;

pub mod pve_readdress;
pub mod pve_rename;

/// The modules that this crate contributes to the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[&pve_readdress::MODULE, &pve_rename::MODULE];

/// The result fields that the step `inspect` always returns.
#[derive(Returns)]
pub struct Verdict {
    /// Whether any member has yet to be changed.
    pub is_due: bool,
    /// What to change in the inventory and elsewhere afterwards.
    pub advice: Vec<String>,
}

/// The result fields that describe the changes that are due.
#[derive(Returns)]
pub struct Pending {
    /// Whether an earlier run began the change.
    pub is_resuming: bool,
    /// The texts to replace in the configuration of Prometheus.
    pub targets: Vec<Target>,
    /// The text that is displayed on the screen.
    pub shown: String,
}

/// A text to replace in the configuration of Prometheus.
#[derive(Serialize, Documented)]
pub struct Target {
    /// The present text.
    old: String,
    /// The text that replaces it.
    new: String,
}

/// Converts the hosts' variables to text. The inventory may have parsed a value as a number.
fn requested(values: Option<&BTreeMap<String, Value>>) -> BTreeMap<String, String> {
    let as_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    values.into_iter().flatten().map(|(host, value)| (host.clone(), as_text(value))).collect()
}

fn refusal(problems: &[String]) -> anyhow::Error {
    anyhow::Error::msg(match problems {
        [problem] => format!("nothing was changed: {problem}"),
        _ => format!("nothing was changed:\n- {}", problems.join("\n- ")),
    })
}

fn diff(preview: &Preview) -> Diff {
    let [before, after] = preview.changed_lines();
    Diff::text(&preview.path, before, after)
}

fn changes<R: Returns>(changed: &[String]) -> Outcome<R> {
    if changed.is_empty() {
        Outcome::unchanged("nothing is left to change on this node")
    } else {
        Outcome::changed(format!("changed {}", changed.join(", ")))
    }
}

#[cfg(test)]
mod tests;
