//! `pveceph`: Proxmox VE's command line for Ceph. Commands for monitors, managers, metadata servers and OSDs exit with
//! 255 if their task fails. Commands for pools and file systems exit with 0 regardless.

use serde_json::Value;

use super::options::{self, Command};
use super::output::{self, Column, print_error};
use super::{Status, pmxcfs_failure, pvesh};
use crate::api::schema::{Kind, Param, optional, required};
use crate::api::{self, Caller, Params};
use crate::ceph::{self, filesystem, init, mgr, monitor, osd, pool};
use crate::delays::Step;
use crate::host::Host;
use crate::tasks::{self, Upid};

const FAILED: Status = 255;

/// One subcommand in PVE's command table: its method, its path and the parameter that completes the path, and whether
/// its exit code reflects the task's result.
struct Subcommand {
    method: &'static str,
    path: &'static str,
    /// The parameter whose value is appended to the path, and its default value.
    name: Option<(&'static str, DefaultName)>,
    reports_task_failure: bool,
    command: Command,
}

#[derive(Clone, Copy)]
enum DefaultName {
    LocalNode,
    Fixed(&'static str),
}

const fn command(
    positional: &'static [&'static str],
    schema: &'static [Param],
    usage: &'static str,
) -> Command {
    Command { positional, schema, usage }
}

const DESTROY_SCHEMA: [Param; 2] = [required("id", Kind::Text), optional("cleanup", Kind::Boolean)];
const OUTPUT_FORMAT_SCHEMA: [Param; 2] =
    [required("name", Kind::Text), optional("output-format", Kind::Text)];

const SUBCOMMANDS: &[(&str, &str, Subcommand)] = &[
    (
        "mon",
        "create",
        Subcommand {
            method: "POST",
            path: "mon",
            name: Some(("monid", DefaultName::LocalNode)),
            reports_task_failure: true,
            command: command(&[], &monitor::CREATE_SCHEMA, "pveceph mon create  [OPTIONS]"),
        },
    ),
    ("mon", "destroy", destroy("mon", "pveceph mon destroy <monid>")),
    (
        "mgr",
        "create",
        Subcommand {
            method: "POST",
            path: "mgr",
            name: Some(("id", DefaultName::LocalNode)),
            reports_task_failure: true,
            command: command(&[], &mgr::CREATE_SCHEMA, "pveceph mgr create  [OPTIONS]"),
        },
    ),
    ("mgr", "destroy", destroy("mgr", "pveceph mgr destroy <id>")),
    (
        "mds",
        "create",
        Subcommand {
            method: "POST",
            path: "mds",
            name: Some(("name", DefaultName::LocalNode)),
            reports_task_failure: true,
            command: command(&[], &filesystem::CREATE_SERVER_SCHEMA, "pveceph mds create  [OPTIONS]"),
        },
    ),
    ("mds", "destroy", destroy("mds", "pveceph mds destroy <name>")),
    (
        "osd",
        "create",
        Subcommand {
            method: "POST",
            path: "osd",
            name: None,
            reports_task_failure: true,
            command: command(&["dev"], &osd::CREATE_SCHEMA, "pveceph osd create <dev> [OPTIONS]"),
        },
    ),
    ("osd", "destroy", destroy("osd", "pveceph osd destroy <osdid> [OPTIONS]")),
    (
        "pool",
        "create",
        Subcommand {
            method: "POST",
            path: "pool",
            name: None,
            reports_task_failure: false,
            command: command(&["name"], &pool::CREATE_SCHEMA, "pveceph pool create <name> [OPTIONS]"),
        },
    ),
    (
        "pool",
        "set",
        Subcommand {
            method: "PUT",
            path: "pool",
            name: Some(("name", DefaultName::LocalNode)),
            reports_task_failure: false,
            command: command(&["name"], &pool::SET_SCHEMA, "pveceph pool set <name> [OPTIONS]"),
        },
    ),
    (
        "pool",
        "destroy",
        Subcommand {
            method: "DELETE",
            path: "pool",
            name: Some(("name", DefaultName::LocalNode)),
            reports_task_failure: false,
            command: command(&["name"], &pool::DESTROY_SCHEMA, "pveceph pool destroy <name> [OPTIONS]"),
        },
    ),
    (
        "fs",
        "create",
        Subcommand {
            method: "POST",
            path: "fs",
            name: Some(("name", DefaultName::Fixed("cephfs"))),
            reports_task_failure: false,
            command: command(&[], &filesystem::CREATE_SCHEMA, "pveceph fs create  [OPTIONS]"),
        },
    ),
    (
        "fs",
        "destroy",
        Subcommand {
            method: "DELETE",
            path: "fs",
            name: Some(("name", DefaultName::LocalNode)),
            reports_task_failure: false,
            command: command(&["name"], &filesystem::DESTROY_SCHEMA, "pveceph fs destroy <name> [OPTIONS]"),
        },
    ),
];

const fn destroy(path: &'static str, usage: &'static str) -> Subcommand {
    let command = command(&["id"], &DESTROY_SCHEMA, usage);
    Subcommand {
        method: "DELETE",
        path,
        name: Some(("id", DefaultName::LocalNode)),
        reports_task_failure: true,
        command,
    }
}

/// Legacy single-word command names, with their two-word equivalents.
const LEGACY_NAMES: [(&str, [&str; 2]); 9] = [
    ("createmon", ["mon", "create"]),
    ("destroymon", ["mon", "destroy"]),
    ("createmgr", ["mgr", "create"]),
    ("destroymgr", ["mgr", "destroy"]),
    ("createosd", ["osd", "create"]),
    ("destroyosd", ["osd", "destroy"]),
    ("createpool", ["pool", "create"]),
    ("destroypool", ["pool", "destroy"]),
    ("lspools", ["pool", "ls"]),
];

/// Runs `pveceph <command> …`.
pub fn run(host: &Host, args: &[String]) -> Status {
    host.delays.sleep(Step::PvecephStart);
    if let Some(exit_code) = pmxcfs_failure(host) {
        return exit_code;
    }
    let legacy = args.first().and_then(|arg| LEGACY_NAMES.iter().find(|(name, _)| name == arg));
    let args: Vec<String> = match legacy {
        Some((_, argv)) => {
            argv.iter().map(|arg| (*arg).to_owned()).chain(args[1..].iter().cloned()).collect()
        }
        None => args.to_vec(),
    };
    let argv: Vec<&str> = args.iter().map(String::as_str).collect();
    match argv.as_slice() {
        ["init", ..] => with_parsed_args(
            &command(&[], &init::INIT_SCHEMA, "pveceph init  [OPTIONS]"),
            &args[1..],
            |params, usage| call(host, "POST", "ceph/init", params, usage, false),
        ),
        ["install", ..] => super::pveceph_install::run(host, &args[1..]),
        ["status"] => exit_status(ceph::print_status(host)),
        [verb @ ("start" | "stop"), ..] => {
            const SERVICE: [Param; 1] = [optional("service", Kind::Text)];
            with_parsed_args(&command(&[], &SERVICE, "pveceph start  [OPTIONS]"), &args[1..], |params, _| {
                exit_status(ceph::start_or_stop(host, verb, params.get("service").map(String::as_str)))
            })
        }
        ["purge", ..] => {
            const PURGE: [Param; 2] = [optional("logs", Kind::Boolean), optional("crash", Kind::Boolean)];
            with_parsed_args(&command(&[], &PURGE, "pveceph purge  [OPTIONS]"), &args[1..], |params, _| {
                exit_status(init::purge(host, &params))
            })
        }
        ["pool", "ls", ..] => with_parsed_args(
            &command(&[], &OUTPUT_FORMAT_SCHEMA, "pveceph pool ls"),
            &args[2..],
            |params, usage| show(host, "ceph/pool", &params, usage, pool_table),
        ),
        ["pool", "get", ..] => with_parsed_args(
            &command(&["name"], &OUTPUT_FORMAT_SCHEMA, "pveceph pool get <name>"),
            &args[2..],
            |params, usage| {
                let path = format!("ceph/pool/{}/status", params["name"]);
                show(host, &path, &params, usage, |data| pvesh::render(data, "text", ""))
            },
        ),
        [subject, verb, ..] => match SUBCOMMANDS
            .iter()
            .find(|(entry_subject, entry_verb, _)| entry_subject == subject && entry_verb == verb)
        {
            Some((_, _, subcommand)) => with_parsed_args(&subcommand.command, &args[2..], |params, usage| {
                run_subcommand(host, subcommand, params, usage)
            }),
            None => unknown_command(&args),
        },
        [] => {
            eprintln!("ERROR: no command specified");
            FAILED
        }
        _ => unknown_command(&args),
    }
}

fn unknown_command(args: &[String]) -> Status {
    eprintln!("ERROR: unknown command 'pveceph {}'", args.join(" "));
    FAILED
}

fn exit_status(result: Result<(), api::ApiError>) -> Status {
    match result {
        Ok(()) => 0,
        Err(error) => print_error(&error, ""),
    }
}

fn with_parsed_args(command: &Command, args: &[String], work: impl FnOnce(Params, &str) -> Status) -> Status {
    match options::parse(command, args) {
        Ok(params) => work(params, command.usage),
        Err(text) => {
            eprint!("{text}");
            FAILED
        }
    }
}

fn run_subcommand(host: &Host, subcommand: &Subcommand, mut params: Params, usage: &str) -> Status {
    let path = match subcommand.name {
        None => format!("ceph/{}", subcommand.path),
        Some((parameter, default_name)) => {
            let default_name = || match default_name {
                DefaultName::LocalNode => host.nodename(),
                DefaultName::Fixed(name) => name.to_owned(),
            };
            format!("ceph/{}/{}", subcommand.path, params.remove(parameter).unwrap_or_else(default_name))
        }
    };
    call(host, subcommand.method, &path, params, usage, subcommand.reports_task_failure)
}

fn request<'a>(host: &'a Host, method: &'a str, path: &'a str, params: Params) -> api::Request<'a> {
    api::Request { host, method, path, params, caller: Caller::shell() }
}

/// Calls the API. If the call starts a task and `reports_task_failure` is set, the exit code reflects the task's
/// result.
fn call(
    host: &Host,
    method: &str,
    path: &str,
    params: Params,
    usage: &str,
    reports_task_failure: bool,
) -> Status {
    let path = format!("/nodes/{}/{path}", host.nodename());
    match api::call(&request(host, method, &path, params)) {
        Ok(reply) => {
            let upid = reply.data.as_str().and_then(Upid::parse);
            let has_failed = upid.is_some_and(|upid| tasks::status(host, &upid)["exitstatus"] != "OK");
            if reports_task_failure && has_failed { FAILED } else { 0 }
        }
        Err(error) => print_error(&error, usage),
    }
}

fn show(
    host: &Host,
    path: &str,
    params: &Params,
    usage: &str,
    render_text: impl Fn(&Value) -> String,
) -> Status {
    let path = format!("/nodes/{}/{path}", host.nodename());
    match api::call(&request(host, "GET", &path, Params::new())) {
        Ok(reply) => {
            let format = params.get("output-format").map_or("text", String::as_str);
            output::print(&match format {
                "text" => render_text(&reply.data),
                other => pvesh::render(&reply.data, other, ""),
            });
            0
        }
        Err(error) => print_error(&error, usage),
    }
}

/// Formats the table that `pveceph pool ls` prints.
fn pool_table(data: &Value) -> String {
    let columns = [
        ("Name", "pool_name"),
        ("Size", "size"),
        ("Min Size", "min_size"),
        ("PG Num", "pg_num"),
        ("min. PG Num", "pg_num_min"),
        ("Optimal PG Num", "pg_num_final"),
        ("PG Autoscale Mode", "pg_autoscale_mode"),
        ("PG Autoscale Target Size", "target_size"),
        ("PG Autoscale Target Ratio", "target_size_ratio"),
        ("Crush Rule Name", "crush_rule_name"),
        ("%-Used", "percent_used"),
        ("Used", "bytes_used"),
    ];
    let cell = |value: &Value, key: &str| match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Number(bytes) if key == "bytes_used" => format_size(bytes.as_f64().unwrap_or(0.0)),
        Value::Number(number) => number.as_f64().map_or(String::new(), format_number),
        other => other.to_string(),
    };
    let mut rows: Vec<Vec<String>> = data
        .as_array()
        .into_iter()
        .flatten()
        .map(|pool| columns.iter().map(|(_, key)| cell(&pool[*key], key)).collect())
        .collect();
    rows.sort();
    // In this table, the headings of numeric columns are right-aligned too.
    let column = |(index, (name, key)): (usize, (&str, &str))| {
        let is_right_aligned = !["pool_name", "pg_autoscale_mode", "crush_rule_name"].contains(&key);
        let width = rows.iter().map(|row| row[index].chars().count()).max().unwrap_or(0);
        Column {
            name: if is_right_aligned { format!("{name:>width$}") } else { name.to_owned() },
            is_right_aligned,
        }
    };
    let columns: Vec<Column> = columns.into_iter().enumerate().map(column).collect();
    output::table(&columns, &rows)
}

/// Formats a number as Perl does: fifteen significant digits, with a two-digit exponent for values below 0.0001.
fn format_number(number: f64) -> String {
    let digits = format!("{number:.14e}");
    let (digits, exponent) = digits.split_once('e').unwrap_or((&digits, "0"));
    match exponent.parse::<i32>() {
        Ok(power) if power < -4 => {
            format!("{}e-{:02}", digits.trim_end_matches('0').trim_end_matches('.'), -power)
        }
        _ => format!("{digits}e{exponent}").parse::<f64>().unwrap_or(number).to_string(),
    }
}

fn format_size(mut bytes: f64) -> String {
    let mut units = ["B", "KiB", "MiB", "GiB", "TiB"].into_iter();
    let mut unit = units.next().unwrap_or_default();
    while bytes >= 1024.0 {
        let Some(next) = units.next() else { break };
        (bytes, unit) = (bytes / 1024.0, next);
    }
    format!("{bytes:.2} {unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_as_in_perl() {
        assert_eq!(format_number(3.0), "3");
        assert_eq!(format_number(0.328_588_485_717_773_4), "0.328588485717773");
        assert_eq!(format_number(6.000_723_442_411_98e-5), "6.00072344241198e-05");
        assert_eq!(format_number(0.0), "0");
    }

    #[test]
    fn sizes_are_formatted_as_on_pve() {
        assert_eq!(format_size(0.0), "0.00 B");
        assert_eq!(format_size(1_388_544.0), "1.32 MiB");
    }
}
