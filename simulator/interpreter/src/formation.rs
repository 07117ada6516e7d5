//! What the action plugins of the four modules add in a user's play, and the records of `_formation.py` that they share.
//!
//! The plugins' warnings are omitted, because no task reads them.

use std::collections::BTreeMap;

use minijinja::Value;
use serde_json::{Value as Json, json};

use crate::load::{Task, list};
use crate::plugins::{Action, JOIN};
use crate::template::{get, items, render};
use crate::{Fields, Reply, Stop, is_set};

const PREFLIGHT: &str = "sddc.pve.pve_preflight";
const CREATE: &str = "sddc.pve.pve_cluster_create";
const VALIDATE: &str = "sddc.pve.pve_cluster_validate";

/// What the hosts have found out about the clusters that they form.
#[derive(Default)]
pub struct Formation {
    /// The only host that may create each cluster in the current play.
    founders: BTreeMap<String, String>,
    /// The record of each host's latest preflight in the current play.
    preflights: BTreeMap<String, Json>,
    /// The name that each host's node has reported.
    node_names: BTreeMap<String, String>,
}

impl Formation {
    pub fn begin_play(&mut self) {
        self.founders.clear();
        self.preflights.clear();
    }

    pub fn add_arguments(&mut self, action: &mut Action, task: &Task, scope: &Value) -> Result<(), Stop> {
        match task.action {
            JOIN => keep_token_for_retries(&mut action.args, task),
            CREATE if task.is_users() => self.add_creation_arguments(action, task, scope)?,
            VALIDATE if task.is_users() => self.add_hosts(&mut action.args, scope)?,
            _ => {}
        }
        Ok(())
    }

    /// Records what `pve_preflight` reports, or adds the host's name to its connection error.
    pub fn receive(&mut self, reply: &mut Reply, action: &Action, task: &Task) {
        if task.action != PREFLIGHT || !task.is_users() {
            return;
        }
        let host = &action.host;
        match reply {
            Reply::Unreachable(message) => {
                self.preflights.insert(host.clone(), json!({"ok": false, "links": [], "error": message}));
                *message = format!("{host}: {message}");
            }
            Reply::Result(result) => {
                let is_ok = result.get("ok").map_or(!is_set(result, "failed"), |ok| ok == true);
                let links = result.get("links").cloned().unwrap_or_else(|| json!([]));
                let mut summary = json!({"ok": is_ok, "links": links});
                if let Some(name) = result.get("node").and_then(Json::as_str) {
                    self.node_names.insert(host.clone(), name.to_owned());
                    let is_member = is_set(result, "is_member");
                    summary["member_of"] =
                        action.args.get("cluster_name").filter(|_| is_member).cloned().into();
                    let cluster = cluster_name(&action.args);
                    if !is_member && self.founders.get(&cluster) == Some(host) {
                        self.founders.remove(&cluster);
                    }
                }
                self.preflights.insert(host.clone(), summary);
            }
        }
    }

    /// Every host of a simulated play runs the preflight in one batch, and no join specifies links. A host whose preflight
    /// has failed without examining it counts as standalone.
    fn add_creation_arguments(
        &mut self,
        action: &mut Action,
        task: &Task,
        scope: &Value,
    ) -> Result<(), Stop> {
        if action.args.contains_key("claim") {
            return Ok(());
        }
        if let Some(preflight) = self.preflights.get(&action.host) {
            action.args.insert("own_preflight".into(), preflight.clone());
        }
        action.args.insert("are_links_final".into(), true.into());
        let others = || self.preflights.iter().filter(|(host, _)| **host != action.host);
        let name = action.args.get("cluster_name");
        if let Some((member, _)) = others().find(|(_, preflight)| preflight.get("member_of") == name) {
            action.args.insert("other_founder".into(), member.as_str().into());
            return Ok(());
        }
        let results = action.args.get("preflight_results").map(list).unwrap_or_default();
        let module_chooses = results.len() > 1 && runs_on_every_host(task, scope)?;
        let candidate =
            if module_chooses { results[0]["node"].as_str().unwrap_or("None") } else { &action.host };
        let founder = self.founders.entry(cluster_name(&action.args)).or_insert_with(|| candidate.to_owned());
        if founder != candidate {
            action.args.insert("other_founder".into(), founder.as_str().into());
            return Ok(());
        }
        if !module_chooses {
            action.args.insert("is_only_founder".into(), true.into());
        }
        if let Some((host, error)) =
            others().find_map(|(host, preflight)| Some((host, preflight.get("error")?)))
        {
            action.args.insert("other_hosts".into(), json!({host: {"error": error}}));
        }
        Ok(())
    }

    /// Adds the node behind each inventory name, and the hosts that have dropped out of the play.
    fn add_hosts(&self, args: &mut Fields, scope: &Value) -> Result<(), Stop> {
        let all_hosts = items(&get(scope, "ansible_play_hosts_all"))?;
        let active_hosts = items(&get(scope, "ansible_play_hosts"))?;
        let names =
            ["nodes", "offline_nodes"].into_iter().filter_map(|option| args.get(option)).flat_map(list);
        let mut aliases = Fields::new();
        let mut failed_hosts = Vec::new();
        for host in names.filter_map(Json::as_str).filter(|name| all_hosts.contains(&Value::from(*name))) {
            let node = self.node_of(host, scope);
            if node != host {
                aliases.insert(host.to_owned(), node.into());
            }
            if !active_hosts.contains(&Value::from(host)) {
                failed_hosts.push(host.to_owned());
            }
        }
        if !aliases.is_empty() {
            args.insert("host_aliases".into(), aliases.into());
        }
        if !failed_hosts.is_empty() {
            args.insert("failed_hosts".into(), failed_hosts.into());
        }
        Ok(())
    }

    fn node_of(&self, host: &str, scope: &Value) -> String {
        let variables = get(&get(scope, "hostvars"), host);
        let in_inventory = ["pve_node_name", "ansible_host"]
            .into_iter()
            .map(|name| get(&variables, name))
            .find(Value::is_true);
        let reported = self.node_names.get(host).cloned();
        reported.or(in_inventory.map(|name| name.to_string())).unwrap_or_else(|| host.to_owned())
    }
}

fn keep_token_for_retries(args: &mut Fields, task: &Task) {
    let has_tokens =
        args.get("join_tokens").and_then(Json::as_object).is_some_and(|tokens| !tokens.is_empty());
    let has_retries = task.source.get("until").or(task.source.get("retries")).is_some();
    if has_tokens && (has_retries || task.context.has_rescue) {
        args.entry("keep_token").or_insert(true.into());
    }
}

fn cluster_name(args: &Fields) -> String {
    args.get("cluster_name").map(Json::to_string).unwrap_or_default()
}

fn runs_on_every_host(task: &Task, scope: &Value) -> Result<bool, Stop> {
    let run_once = task.keyword("run_once").map(|source| render(source, scope)).transpose()?;
    let chooses_host = run_once.is_some_and(|value| value.is_true())
        || task.keyword("delegate_to").is_some()
        || !task.context.when.is_empty();
    Ok(items(&get(scope, "ansible_play_hosts_all"))?.len() > 1 && !chooses_host)
}
