//! `ha-manager`: the command line for the API under `/cluster/ha`, and for commands to the HA manager.

use serde_json::Value;

use super::options::{self, Command};
use super::output::{self, Column, print, print_error};
use super::{Status, pmxcfs_failure};
use crate::api::high_availability::{RESOURCE_SCHEMA, RULE_SCHEMA, UPDATE_PARAMS};
use crate::api::schema::{Kind, Param, optional, required};
use crate::api::{self, ApiError, Caller, Params};
use crate::delays::Step;
use crate::host::Host;
use crate::{corosync, ha};

const HELP: &str = include_str!("help_ha_manager.txt");
const REMOVE_SCHEMA: [Param; 2] = [required("sid", Kind::Text), optional("purge", Kind::Boolean)];
const RULE_NAME_SCHEMA: [Param; 1] = [required("rule", Kind::Text)];
const GROUP_SCHEMA: [Param; 6] = [
    required("group", Kind::Text),
    required("nodes", Kind::Text),
    optional("comment", Kind::Text),
    optional("nofailback", Kind::Boolean),
    optional("restricted", Kind::Boolean),
    optional("type", Kind::Text),
];
const RULE_LIST_SCHEMA: [Param; 3] =
    [optional("resource", Kind::Text), optional("type", Kind::Text), optional("output-format", Kind::Text)];
const MIGRATE_SCHEMA: [Param; 2] = [required("sid", Kind::Text), required("node", Kind::Text)];

pub fn run(host: &Host, args: &[String]) -> Status {
    host.delays.sleep(Step::HaManagerStart);
    let argv: Vec<&str> = args.iter().map(String::as_str).collect();
    if let ["help", rest @ ..] = argv.as_slice() {
        return help(rest);
    }
    if let Some(exit_code) = pmxcfs_failure(host) {
        return exit_code;
    }
    match run_subcommand(host, &argv) {
        Ok(text) => {
            print(&text);
            0
        }
        Err(CommandError::Usage(text)) => {
            eprint!("{text}");
            255
        }
        Err(CommandError::Api(error)) => print_error(&error, ""),
    }
}

/// The reason why a command was rejected.
enum CommandError {
    /// The command line is invalid.
    Usage(String),
    /// The API returned an error.
    Api(ApiError),
}

impl From<ApiError> for CommandError {
    fn from(error: ApiError) -> CommandError {
        CommandError::Api(error)
    }
}

/// Runs a subcommand and returns the text to print.
fn run_subcommand(host: &Host, argv: &[&str]) -> Result<String, CommandError> {
    let parse = |rest: &[&str], positional: &'static [&'static str], schema: Vec<Param>| {
        let args: Vec<String> = rest.iter().map(|arg| (*arg).to_owned()).collect();
        let schema: &'static [Param] = schema.leak();
        let command = Command { positional, schema, usage: "ha-manager <COMMAND> [ARGS] [OPTIONS]" };
        options::parse(&command, &args).map_err(CommandError::Usage)
    };
    let call = |method: &str, path: String, params: Params| {
        let path = format!("/cluster/ha/{path}");
        api::call(&api::Request { host, method, path: &path, params, caller: Caller::shell() })
    };
    let send_command = |line: String| ha::queue_command(host, &line);
    match argv {
        ["status", rest @ ..] => {
            let verbose = parse(rest, &[], vec![optional("verbose", Kind::Boolean)])?.contains_key("verbose");
            let full_state = if verbose {
                format!("full cluster state:\n{}\n", output::json_pretty(&ha::status::full_status(host), 0))
            } else {
                String::new()
            };
            return Ok(ha::status::text(host) + &full_state);
        }
        ["config", rest @ ..] => {
            let params = parse(rest, &[], vec![optional("type", Kind::Text)])?;
            return Ok(config(&call("GET", "resources".into(), params)?.data));
        }
        ["add", rest @ ..] => {
            call("POST", "resources".into(), parse(rest, &["sid"], RESOURCE_SCHEMA.to_vec())?)?
        }
        ["set", rest @ ..] => {
            let mut params = parse(rest, &["sid"], [&RESOURCE_SCHEMA[..], &UPDATE_PARAMS[..]].concat())?;
            let sid = params.remove("sid").unwrap_or_default();
            call("PUT", format!("resources/{sid}"), params)?
        }
        ["remove", rest @ ..] => {
            let mut params = parse(rest, &["sid"], REMOVE_SCHEMA.to_vec())?;
            let sid = params.remove("sid").unwrap_or_default();
            call("DELETE", format!("resources/{sid}"), params)?
        }
        ["groupconfig", ..] => call("GET", "groups".into(), Params::new())?,
        ["groupadd", rest @ ..] => {
            call("POST", "groups".into(), parse(rest, &["group"], GROUP_SCHEMA.to_vec())?)?
        }
        ["rules", "add", rest @ ..] => {
            call("POST", "rules".into(), parse(rest, &["type", "rule"], RULE_SCHEMA.to_vec())?)?
        }
        ["rules", "set", rest @ ..] => {
            let mut params =
                parse(rest, &["type", "rule"], [&RULE_SCHEMA[..], &UPDATE_PARAMS[..1]].concat())?;
            let name = params.remove("rule").unwrap_or_default();
            call("PUT", format!("rules/{name}"), params)?
        }
        ["rules", "remove", rest @ ..] => {
            let name = parse(rest, &["rule"], RULE_NAME_SCHEMA.to_vec())?["rule"].clone();
            call("DELETE", format!("rules/{name}"), Params::new())?
        }
        ["rules", verb @ ("list" | "config"), rest @ ..] => {
            let mut params = parse(rest, &[], RULE_LIST_SCHEMA.to_vec())?;
            params.remove("output-format");
            return Ok(rules(&call("GET", "rules".into(), params)?.data, *verb == "config"));
        }
        ["crm-command", "node-maintenance", verb @ ("enable" | "disable"), node] => {
            let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
            if !members.iter().any(|member| member.name == *node) {
                let message =
                    format!("400 Parameter verification failed.\nnode: no such cluster node '{node}'\n");
                return Err(CommandError::Usage(message));
            }
            send_command(format!("{verb}-node-maintenance {node}"))?;
            return Ok(String::new());
        }
        ["crm-command", "disarm-ha", mode] => {
            let params = Params::from([("resource-mode".to_owned(), (*mode).to_owned())]);
            call("POST", "status/disarm-ha".into(), params)?
        }
        ["crm-command", "arm-ha"] => call("POST", "status/arm-ha".into(), Params::new())?,
        ["crm-command", verb @ ("migrate" | "relocate"), rest @ ..]
        | [verb @ ("migrate" | "relocate"), rest @ ..] => {
            let params = parse(rest, &["sid", "node"], MIGRATE_SCHEMA.to_vec())?;
            send_command(format!("{verb} {} {}", params["sid"], params["node"]))?;
            return Ok(String::new());
        }
        _ => {
            return Err(CommandError::Usage(format!(
                "ERROR: unknown command 'ha-manager {}'\n",
                argv.join(" ")
            )));
        }
    };
    Ok(String::new())
}

/// Formats resources as `ha-manager config` lists them.
fn config(resources: &Value) -> String {
    let mut text = String::new();
    for resource in resources.as_array().into_iter().flatten() {
        text.push_str(&format!("{}\n", resource["sid"].as_str().unwrap_or_default()));
        let mut settings: Vec<_> = resource.as_object().into_iter().flatten().collect();
        settings.sort_by_key(|(key, _)| (*key).clone());
        for (key, value) in
            settings.into_iter().filter(|(key, _)| !["digest", "sid", "type"].contains(&key.as_str()))
        {
            text.push_str(&format!("\t{key} {}\n", plain_text(value)));
        }
        text.push('\n');
    }
    text
}

fn plain_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| if value.is_null() { String::new() } else { value.to_string() }, str::to_owned)
}

fn rules(rules: &Value, is_full: bool) -> String {
    let rules = rules.as_array().cloned().unwrap_or_default();
    if rules.is_empty() {
        return String::new();
    }
    let names: &[&str] =
        if is_full { &["enabled", "state", "rule", "type", "resources", "comment"] } else { &["rule"] };
    let columns: Vec<Column> =
        names.iter().map(|name| Column { name: (*name).to_owned(), is_right_aligned: false }).collect();
    let cell = |rule: &Value, name: &str| match name {
        "enabled" => if rule["disable"] == 1 { "0" } else { "1" }.to_owned(),
        "state" => if rule["errors"].is_null() { "in use" } else { "ignored (conflicts)" }.to_owned(),
        _ => plain_text(&rule[name]),
    };
    let rows: Vec<Vec<String>> =
        rules.iter().map(|rule| names.iter().map(|name| cell(rule, name)).collect()).collect();
    output::table(&columns, &rows)
}

/// Prints the help for all commands, or for those that start with `argv`.
fn help(argv: &[&str]) -> Status {
    let heading = format!("USAGE: ha-manager {}", argv.join(" "));
    let mut is_matching = false;
    let mut text = String::new();
    for line in HELP.split_inclusive('\n') {
        if line.starts_with("USAGE: ") {
            is_matching = line.starts_with(heading.trim_end());
        }
        if is_matching {
            text.push_str(line);
        }
    }
    print(&format!("{text}\n"));
    0
}
