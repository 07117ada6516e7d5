//! What the action plugins do to a module's arguments and results: `_binary.py`, `pve_site.py`, `pve_cluster_join.py` and
//! `pve_network.py`. What they add in a user's play is in `formation.rs`.

use anyhow::Context;
use minijinja::{Error, Value};
use serde_json::{Value as Json, json};

use crate::filters::is_yes;
use crate::load::{Task, list, role_directory, yaml};
use crate::template::{evaluate, get, is_omit, items, render, to_json};
use crate::{Fields, Reply, Stop, fields, is_set, unsupported};

const SITE: &str = "sddc.pve.pve_site";
pub const JOIN: &str = "sddc.pve.pve_cluster_join";
pub const PING: &str = "ansible.legacy.ping";
/// The plugin tries once a second, for the default duration of the trial and a margin.
const NETWORK_ATTEMPTS: u64 = 135;
const DEFERRED: &str = "the join failed and will be rolled back: the reason is reported after the rollback";

/// A module that is being run on a host.
#[derive(Default)]
pub struct Action {
    pub host: String,
    pub args: Fields,
    /// The seconds to wait before the next call.
    pub delay: u64,
    pub retries: u64,
    pings_left: u64,
    /// While `pve_site` reconnects: its first result, and the message for a failed connection.
    reconnection: Option<(Fields, String)>,
    /// While a network change is on trial: the first result, and the number of remaining attempts to connect.
    trial: Option<(Fields, u64)>,
}

pub enum Progress {
    /// The module must be called again, over a new connection.
    Reconnect,
    Returned(Fields),
    /// The plugin raised an exception, which bypasses `failed_when` and `until`.
    Raised(Fields),
}

impl Action {
    pub fn new(
        task: &Task,
        mut args: Fields,
        host: String,
        scope: &Value,
        run: &Fields,
    ) -> Result<Self, Stop> {
        if task.action == "ansible.builtin.wait_for_connection" {
            let pings_left = args.get("timeout").and_then(Json::as_u64).context("no timeout")?;
            return Ok(Self {
                host,
                args: fields(json!({"_ansible_module_name": PING})),
                pings_left,
                ..Self::default()
            });
        }
        if ["debian", "maintenance", "retire"].contains(&task.action.trim_start_matches("sddc.pve.pve_")) {
            return unsupported(format!("the action plugin {}", task.action));
        }
        if task.action == SITE {
            args.extend(run.clone());
            add_site_arguments(&mut args, scope)?;
        }
        let planned = get(scope, "__pve_join_args");
        if task.action == JOIN && planned.is_true() {
            args.extend(fields(to_json(&planned)?));
        }
        for name in ["check_mode", "no_log", "diff"] {
            let value = task.keyword(name).map(|source| render(source, scope)).transpose()?;
            args.insert(format!("_ansible_{name}"), value.is_some_and(|value| value.is_true()).into());
        }
        args.insert("_ansible_module_name".into(), task.action.into());
        args.insert("_ansible_verbosity".into(), 0.into());
        Ok(Self { host, args, ..Self::default() })
    }

    pub fn is_ping(&self) -> bool {
        self.args["_ansible_module_name"] == PING
    }

    pub fn confirms_network_change(&self, task: &Task) -> bool {
        task.action == "sddc.pve.pve_network" && !is_set(&self.args, "_ansible_check_mode")
    }

    /// Calls `pve_network` again over new connections, until the change is confirmed or rolled back.
    fn receive_network_reply(&mut self, reply: Reply) -> Progress {
        let (mut result, is_settled) = match reply {
            Reply::Result(result) => {
                let is_settled = result.get("on_trial").is_none_or(|seconds| seconds == 0);
                (result, is_settled)
            }
            Reply::Unreachable(_) => (fields(json!({"changed": true})), false),
        };
        result.shift_remove("invocation");
        match self.trial.take() {
            Some((first, _)) if is_settled && !is_set(&result, "failed") => {
                result.extend(first.into_iter().chain(fields(json!({"changed": true, "on_trial": 0}))));
                Progress::Returned(result)
            }
            _ if is_settled => Progress::Returned(result),
            Some((_, 0)) => Progress::Returned(fields(json!({"failed": true, "msg": "could not reconnect"}))),
            trial => {
                self.delay = u64::from(trial.is_some());
                self.trial =
                    Some(trial.map_or((result, NETWORK_ATTEMPTS), |(first, left)| (first, left - 1)));
                Progress::Reconnect
            }
        }
    }

    pub fn receive(&mut self, reply: Reply, task: &Task, scope: &Value) -> Progress {
        if self.confirms_network_change(task) {
            return self.receive_network_reply(reply);
        }
        let reconnection = self.reconnection.take();
        let mut result = match (reply, &reconnection) {
            (Reply::Result(_), _) if self.is_ping() => Fields::new(),
            (Reply::Result(result), _) => result,
            (Reply::Unreachable(_), _) if self.pings_left > 1 => {
                self.pings_left -= 1;
                self.delay = 1;
                return Progress::Reconnect;
            }
            (Reply::Unreachable(msg), _) if self.is_ping() => fields(json!({"failed": true, "msg": msg})),
            (Reply::Unreachable(error), Some((_, failure))) => {
                fields(json!({"failed": true, "msg": format!("{failure}\n  {error}")}))
            }
            (Reply::Unreachable(msg), None) => {
                let flag =
                    if get(scope, "__pve_skips_unreachable").is_true() { "skipped" } else { "unreachable" };
                let msg = if flag == "skipped" { msg } else { format!("Task failed: {msg}") };
                return Progress::Raised(fields(json!({flag: true, "changed": false, "msg": msg})));
            }
        };
        result.shift_remove("invocation");
        if task.action == SITE {
            let first = reconnection.map(|(first, _)| first);
            if let Some(Json::String(failure)) = result.shift_remove("reconnect_failure_msg") {
                let count = self.args.get("reconnect_count").and_then(Json::as_u64).unwrap_or(0);
                self.args.insert("reconnect_count".into(), (count + 1).into());
                self.reconnection = Some((first.unwrap_or(result), failure));
                return Progress::Reconnect;
            }
            if let Some(first) = first.filter(|_| !is_set(&result, "failed")) {
                result = first;
            }
        }
        if !is_set(&result, "failed") {
            return Progress::Returned(result);
        }
        if task.action == JOIN && get(scope, "__pve_batch").is_true() {
            let cause = result.insert("msg".into(), DEFERRED.into());
            result.entry("cause").or_insert(cause.into());
        }
        if task.source.get("failed_when").is_none()
            && result.shift_remove("shown").is_some_and(|shown| shown != "")
        {
            result.entry("changed").or_insert(false.into());
            return Progress::Raised(result);
        }
        Progress::Returned(result)
    }
}

fn add_site_arguments(args: &mut Fields, scope: &Value) -> Result<(), Stop> {
    let host = get(scope, "inventory_hostname");
    args.insert("host".into(), host.to_string().into());
    if let Some(roles) = args.get("roles") {
        args.insert("variables".into(), role_variables(roles, scope)?);
    }
    if let Some(names) = args.get("results_from").cloned() {
        let hosts = match args.get("step").and_then(Json::as_str) {
            _ if is_set(args, "only_this_host") => vec![host],
            Some("summarise_run") => items(&get(scope, "ansible_play_hosts_all"))?,
            _ => items(&get(scope, "ansible_play_hosts"))?,
        };
        add_results(args, list(&names), &hosts, scope)?;
    }
    if is_set(args, "test_login") {
        args.insert("password".into(), to_json(&evaluate("pve_join_password", scope)?)?);
    }
    args.insert("_ansible_defaults_of_modules".into(), json!({}));
    args.insert("_ansible_inject_invocation".into(), false.into());
    Ok(())
}

fn add_results(args: &mut Fields, names: &[Json], hosts: &[Value], scope: &Value) -> Result<(), Stop> {
    let active = items(&get(scope, "ansible_play_hosts"))?;
    let (mut results, mut common) = (Fields::new(), None::<Fields>);
    for host in hosts {
        let (variables, mut found) = (get(scope, "hostvars").get_item(host)?, Fields::new());
        let registered: Vec<_> =
            names.iter().filter_map(Json::as_str).map(|name| get(&variables, name)).collect();
        let has_failed = |result: &Value| get(result, "failed").is_true();
        let has_failure = registered.iter().any(has_failed);
        for result in registered.into_iter().filter(|result| has_failed(result) == has_failure) {
            for key in ["shared_data", "failed", "msg", "cause", "checks", "view", "looks"] {
                if !get(&result, key).is_undefined() {
                    found.insert(key.into(), to_json(&get(&result, key))?);
                }
            }
        }
        if let Some(view) =
            found.get_mut("view").and_then(Json::as_object_mut).filter(|view| !view.is_empty())
        {
            let common = common.get_or_insert_with(|| view.clone());
            view.retain(|key, value| common.get(key) != Some(value));
            found.shift_remove("checks");
        }
        if !active.contains(host) {
            found.insert("has_left_play".into(), true.into());
        }
        results.insert(host.to_string(), Json::Object(found).to_string().into());
    }
    args.insert("results".into(), results.into());
    args.insert("common_view".into(), common.map(|view| Json::Object(view).to_string()).into());
    Ok(())
}

/// Returns the variables of the roles, converted to their declared types. Invalid values are not supported.
fn role_variables(roles: &Json, scope: &Value) -> Result<Json, Stop> {
    let (mut found, mut is_name_unset) = (Fields::new(), false);
    for role in list(roles).iter().filter_map(Json::as_str) {
        let mut values = Fields::new();
        for (name, option) in options_of(role)?.as_object().context("no options")? {
            let option = match option["declared_in"].as_str() {
                Some(other) => &options_of(other)?[name],
                None => option,
            };
            let given = Some(scope.get_attr(name).map_err(|error: Error| anyhow::anyhow!(error))?);
            let given = given.filter(|value| !value.is_undefined() && !is_omit(value));
            is_name_unset |= name == "cluster_name" && given.is_none();
            let value = given.map_or(Ok(option["default"].clone()), |value| to_json(&value))?;
            let value =
                convert(value, &option["type"], option).with_context(|| format!("{name} is invalid"))?;
            values.insert(
                name.clone(),
                if option["no_log"] == true { (!value.is_null()).into() } else { value },
            );
        }
        if role == "cluster" {
            values.insert("ignored_in_validation".into(), json!([]));
        }
        found.insert(role.into(), values.into());
    }
    found.extend(fields(json!({"misspelt": {}, "is_name_unset": is_name_unset})));
    Ok(found.into())
}

fn options_of(role: &str) -> anyhow::Result<&'static Json> {
    Ok(&yaml(&role_directory(role).join("meta/argument_specs.yml"))?["argument_specs"]["main"]["options"])
}

fn convert(value: Json, kind: &Json, option: &Json) -> Option<Json> {
    let converted = match (kind.as_str().unwrap_or("raw"), value) {
        (_, Json::Null) => return Some(Json::Null),
        ("list", value) => {
            let elements = value
                .as_str()
                .map_or(list(&value).to_vec(), |text| text.split(',').map(Json::from).collect());
            return elements
                .into_iter()
                .map(|element| convert(element, &option["elements"], option))
                .collect();
        }
        ("str", Json::Number(number)) => number.to_string().into(),
        ("int", Json::String(text)) => text.parse::<i64>().ok()?.into(),
        ("bool", Json::String(text)) => is_yes(&text.into()).into(),
        ("str" | "path", value @ Json::String(_))
        | ("int", value @ Json::Number(_))
        | ("bool", value @ Json::Bool(_))
        | ("dict", value @ Json::Object(_))
        | ("raw", value) => value,
        _ => return None,
    };
    option.get("choices").is_none_or(|choices| list(choices).contains(&converted)).then_some(converted)
}
