//! `pvesh`: the command line for the API.

use serde_json::Value;

use super::output::{self, Column, print_error};
use super::{Status, pmxcfs_failure};
use crate::api::{self, ApiError, Caller, Params};
use crate::delays::Step;
use crate::host::Host;
use crate::http::proxy;
use crate::modelled;

/// Runs `pvesh <get|create|set|delete|ls> <path> [--option value …]`.
pub fn run(host: &Host, args: &[String]) -> Status {
    host.delays.sleep(Step::PveshStart);
    if let Some(exit_code) = pmxcfs_failure(host) {
        return exit_code;
    }
    let [verb, path, rest @ ..] = args else {
        eprintln!("ERROR: no command specified");
        return 255;
    };
    let method = match verb.as_str() {
        "get" => "GET",
        "create" => "POST",
        "set" => "PUT",
        "delete" => "DELETE",
        _ => return list(path),
    };
    let usage = format!("pvesh {verb} <api_path> [OPTIONS] [FORMAT_OPTIONS]");
    let Some(mut params) = options(rest) else {
        eprintln!("400 too many arguments\n{usage}");
        return 255;
    };
    let is_local = params.remove("noproxy").is_some();
    if let Some(node) = api::remote_node(host, path).filter(|_| !is_local) {
        return forward_to_node(host, &node, args);
    }
    let format = match take_format(host, &mut params) {
        Ok(format) => format,
        Err(error) => return print_error(&error, &usage),
    };
    let request = api::Request { host, method, path, params, caller: Caller::shell() };
    match api::call(&request) {
        Ok(reply) => {
            output::print(&reply.stdout);
            if method == "GET" || !reply.data.is_null() {
                output::print(&render(&reply.data, &format, path));
            }
            0
        }
        Err(error) => print_error(&error, &usage),
    }
}

/// Forwards the command to another node over SSH, as PVE does.
fn forward_to_node(host: &Host, node: &str, args: &[String]) -> Status {
    let address = match proxy::address_of(host, node) {
        Ok(address) => address,
        Err(error) => return print_error(&error, ""),
    };
    let quoted_args: String = args.iter().map(|arg| format!(" '{}'", arg.replace('\'', "'\\''"))).collect();
    let output = host.run(&[
        "ssh",
        "-oBatchMode=yes",
        &format!("-oHostKeyAlias={node}"),
        &format!("-oUserKnownHostsFile=/etc/pve/nodes/{node}/ssh_known_hosts"),
        &format!("root@{address}"),
        &format!("pvesh{quoted_args} --noproxy"),
    ]);
    output::print(&output.stdout);
    eprint!("{}", output.stderr);
    u8::try_from(output.status).unwrap_or(255)
}

/// Removes the output format from the parameters and returns it.
pub fn take_format(host: &Host, params: &mut Params) -> Result<String, ApiError> {
    match params.remove("output-format").unwrap_or_else(|| "text".to_owned()) {
        format if ["text", "json", "json-pretty"].contains(&format.as_str()) => Ok(format),
        other => Err(modelled::not_modelled_error(host, &format!("--output-format {other}"))),
    }
}

/// Parses `--name value` and `--name=value`. A name without a value means true. Returns `None` if an argument is not an
/// option.
pub fn options(args: &[String]) -> Option<Params> {
    let mut params = Params::new();
    let mut rest = args.iter().peekable();
    while let Some(arg) = rest.next() {
        let name = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-'))?;
        // A password may look like an option.
        let is_value = |next: &&String| name == "password" || !next.starts_with("--");
        let (name, value) = name
            .split_once('=')
            .unwrap_or_else(|| (name, rest.next_if(is_value).map_or("1", String::as_str)));
        // A list is passed by repeating the option.
        let list = params.remove(name).map(|list| format!("{list}{}", api::sections::LIST_SEPARATOR));
        params.insert(name.to_owned(), list.unwrap_or_default() + value);
    }
    Some(params)
}

/// Renders the result in the requested format.
pub fn render(data: &Value, format: &str, path: &str) -> String {
    match format {
        "json" => format!("{}\n", output::json(data)),
        "json-pretty" => format!("{}\n", output::json_pretty(data, 0)),
        _ => text(data, path),
    }
}

fn text(data: &Value, path: &str) -> String {
    match data {
        Value::Null => String::new(),
        Value::Array(list) if list.is_empty() => String::new(),
        Value::Array(list) if list.iter().all(Value::is_object) => rows(list, path),
        Value::Object(map) => {
            let mut keys: Vec<_> = map.keys().cloned().collect();
            keys.sort();
            let cells = keys.into_iter().map(|key| {
                let cell = cell(&map[&key]);
                vec![key, cell]
            });
            let column = |name: &str| Column { name: name.to_owned(), is_right_aligned: false };
            output::table(&[column("key"), column("value")], &cells.collect::<Vec<_>>())
        }
        Value::String(text) => format!("{text}\n"),
        other => format!("{}\n", output::json(other)),
    }
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => output::json(other),
    }
}

/// Returns the columns that the API's return schema defines for a path. Columns that have priority in the schema come
/// first, followed by the rest in alphabetical order.
fn columns(path: &str) -> Option<&'static [(&'static str, bool)]> {
    match path.trim_matches('/') {
        "cluster/config/nodes" => Some(&[("node", false)]),
        "cluster/status" => Some(&[
            ("id", false),
            ("name", false),
            ("type", false),
            ("ip", false),
            ("level", false),
            ("local", false),
            ("nodeid", true),
            ("nodes", true),
            ("online", false),
            ("quorate", false),
            ("version", true),
        ]),
        _ => None,
    }
}

fn rows(list: &[Value], path: &str) -> String {
    let columns: Vec<Column> = match columns(path) {
        Some(schema_columns) => schema_columns
            .iter()
            .map(|&(name, is_right_aligned)| Column { name: name.to_owned(), is_right_aligned })
            .collect(),
        None => {
            let mut names: Vec<String> =
                list.iter().filter_map(Value::as_object).flat_map(|map| map.keys().cloned()).collect();
            names.sort();
            names.dedup();
            names.into_iter().map(|name| Column { name, is_right_aligned: false }).collect()
        }
    };
    let mut cells: Vec<Vec<String>> =
        list.iter().map(|item| columns.iter().map(|column| cell(&item[&column.name])).collect()).collect();
    cells.sort();
    output::table(&columns, &cells)
}

/// `pvesh ls`: prints one line per entry, with the operations that it supports.
fn list(path: &str) -> Status {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let Some(children) = api::children(&parts) else {
        eprintln!("resource '{path}' does not define child links");
        return 255;
    };
    for (name, is_directory, can_create) in children {
        let directory = if is_directory { 'D' } else { '-' };
        let create = if can_create { 'c' } else { '-' };
        output::print(&format!("{directory}r-{create}-        {name}\n"));
    }
    0
}
