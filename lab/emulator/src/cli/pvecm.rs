//! `pvecm`: the cluster manager's command line, with the same exit codes as on PVE, including the misleading ones.

use super::options::{self, Command};
use super::output::{print, print_error};
use super::{Status, pmxcfs_failure, pvecm_add};
use crate::api::schema::{Kind, Param, optional, required};
use crate::api::{self, ApiError, Caller, Params, updatecerts};
use crate::corosync::{self, CLUSTER_CONF};
use crate::delays::Step;
use crate::host::Host;
use crate::ssh_keys;

const HELP: &str = include_str!("help_pvecm.txt");

const NODE_SCHEMA: [Param; 7] = [
    required("node", Kind::NodeName),
    optional("apiversion", Kind::Text),
    optional("force", Kind::Boolean),
    optional("link[n]", Kind::Links),
    optional("new_node_ip", Kind::Address),
    optional("nodeid", Kind::Integer(1)),
    optional("votes", Kind::Integer(0)),
];

const CREATE: Command = Command {
    positional: &["clustername"],
    schema: &[
        required("clustername", Kind::ClusterName),
        optional("link[n]", Kind::Links),
        optional("nodeid", Kind::Integer(1)),
        optional("token-coefficient", Kind::Integer(0)),
        optional("votes", Kind::Integer(1)),
    ],
    usage: "pvecm create <clustername> [OPTIONS]",
};
const ADDNODE: Command =
    Command { positional: &["node"], schema: &NODE_SCHEMA, usage: "pvecm addnode <node> [OPTIONS]" };
const DELNODE: Command = Command {
    positional: &["node"],
    schema: &[required("node", Kind::NodeName)],
    usage: "pvecm delnode <node>",
};
const EXPECTED: Command = Command {
    positional: &["expected"],
    schema: &[required("expected", Kind::Integer(1))],
    usage: "pvecm expected <expected>",
};
const UPDATECERTS: Command = Command {
    positional: &[],
    schema: &[
        optional("force", Kind::Boolean),
        optional("silent", Kind::Boolean),
        optional("unmerge-known-hosts", Kind::Boolean),
    ],
    usage: "pvecm updatecerts  [OPTIONS]",
};
const NO_ARGUMENTS: Command = Command { positional: &[], schema: &[], usage: "pvecm <COMMAND>" };

pub fn run(host: &Host, args: &[String]) -> Status {
    host.delays.sleep(Step::PvecmStart);
    let Some((name, rest)) = args.split_first() else { return 255 };
    match name.as_str() {
        "help" => help(rest),
        "updatecerts" => with_parsed_args(&UPDATECERTS, rest, |params| update_certificates(host, params)),
        _ => {
            if let Some(exit_code) = pmxcfs_failure(host) {
                return exit_code;
            }
            cluster_command(host, name, rest)
        }
    }
}

fn with_parsed_args(command: &Command, args: &[String], work: impl FnOnce(&Params) -> Status) -> Status {
    match options::parse(command, args) {
        Ok(params) => work(&params),
        Err(text) => {
            eprint!("{text}");
            255
        }
    }
}

fn cluster_command(host: &Host, name: &str, rest: &[String]) -> Status {
    match name {
        "add" => with_parsed_args(&pvecm_add::COMMAND, rest, |params| pvecm_add::run(host, params)),
        "create" => with_parsed_args(&CREATE, rest, |params| {
            api_call(host, "POST", "/cluster/config", params.clone(), CREATE.usage)
        }),
        "addnode" => with_parsed_args(&ADDNODE, rest, |params| {
            let mut params = params.clone();
            let path = format!("/cluster/config/nodes/{}", params.remove("node").unwrap_or_default());
            api_call(host, "POST", &path, params, ADDNODE.usage)
        }),
        "delnode" if is_quorum_loss_cached(host) => {
            print_error(&ApiError::die("cluster not ready - no quorum?\n"), DELNODE.usage)
        }
        "delnode" => with_parsed_args(&DELNODE, rest, |params| {
            let path = format!("/cluster/config/nodes/{}", params["node"]);
            api_call(host, "DELETE", &path, Params::new(), DELNODE.usage)
        }),
        "apiver" => {
            print("1\n");
            0
        }
        _ if !host.exists(CLUSTER_CONF) => {
            eprintln!(
                "Error: Corosync config '{CLUSTER_CONF}' does not exist - is this node part of a cluster?"
            );
            2
        }
        "status" => with_parsed_args(&NO_ARGUMENTS, rest, |_| status(host)),
        "nodes" => with_parsed_args(&NO_ARGUMENTS, rest, |_| nodes(host)),
        "expected" => with_parsed_args(&EXPECTED, rest, |params| {
            if !corosync::has_quorum(host)
                && let Err(error) = host.write(NO_QUORUM_MARKER, b"", 0o644)
            {
                eprintln!("{NO_QUORUM_MARKER}: {error}");
            }
            forward_output(&corosync::quorumtool(host, &["-e", &params["expected"]]))
        }),
        _ => {
            eprintln!("No QDevice configured!");
            255
        }
    }
}

/// A marker file that is written whenever `pvecm expected` finds the cluster without quorum.
const NO_QUORUM_MARKER: &str = "/run/pve-lab-no-quorum";

/// Returns whether a recent lack of quorum is still cached. PVE derives quorum from the mode of /etc/pve/local, which
/// the kernel caches briefly.
fn is_quorum_loss_cached(host: &Host) -> bool {
    let modified = std::fs::metadata(host.path(NO_QUORUM_MARKER)).and_then(|file| file.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < host.delays.duration(Step::CachedMode)))
}

/// Calls the API tree and prints the call's progress output, but not its result.
fn api_call(host: &Host, method: &str, path: &str, params: Params, usage: &str) -> Status {
    let request = api::Request { host, method, path, params, caller: Caller::shell() };
    match api::call(&request) {
        Ok(reply) => {
            print(&reply.stdout);
            0
        }
        Err(error) => print_error(&error, usage),
    }
}

fn forward_output(output: &crate::system::Output) -> Status {
    print(&output.stdout);
    eprint!("{}", output.stderr);
    Status::try_from(output.status).unwrap_or(255)
}

fn status(host: &Host) -> Status {
    let conf = match corosync::config(host) {
        Ok(conf) if conf.totem().is_some() => conf,
        Ok(_) => {
            eprintln!(
                "Can't use an undefined value as a HASH reference at /usr/share/perl5/PVE/CLI/pvecm.pm line 550, <DATA> line 960."
            );
            return 255;
        }
        Err(error) => {
            eprintln!("{error}");
            eprintln!(
                "Can't use an undefined value as a HASH reference at /usr/share/perl5/PVE/CLI/pvecm.pm line 550, <DATA> line 960."
            );
            return 255;
        }
    };
    let totem = |key: &str, default: &str| {
        conf.totem().and_then(|totem| totem.get(key)).unwrap_or(default).to_owned()
    };
    print(&format!(
        "Cluster information\n-------------------\nName:             {}\nConfig Version:   {}\nTransport:        {}\nSecure auth:      {}\n\n",
        totem("cluster_name", "UNKNOWN"),
        totem("config_version", "-1"),
        totem("transport", "knet"),
        totem("secauth", "off")
    ));
    forward_output(&corosync::quorumtool(host, &["-siH"]))
}

/// `pvecm nodes`: exits with 0 even without quorum, whereas `corosync-quorumtool -l` has its own exit code for that
/// case.
fn nodes(host: &Host) -> Status {
    let output = corosync::quorumtool(host, &["-l"]);
    let exit_code = forward_output(&output);
    if output.stdout.is_empty() { exit_code } else { 0 }
}

fn update_certificates(host: &Host, params: &Params) -> Status {
    let flag = |name: &str| params.get(name).is_some_and(|text| text == "1");
    let (force, silent) = (flag("force"), flag("silent"));
    if !updatecerts::wait_for_quorum(host) {
        if silent {
            return 0;
        }
        eprintln!(
            "got timeout when trying to ensure cluster certificates and base file hierarchy is set up - no quorum (yet) or hung pmxcfs?"
        );
        return 4;
    }
    let report = |line: &str| {
        if force && !silent {
            print(&format!("{line}\n"));
        }
    };
    let unmerge = || if flag("unmerge-known-hosts") { ssh_keys::unmerge_known_hosts(host) } else { Ok(()) };
    match updatecerts::run(host, force, &report)
        .and_then(|_| unmerge())
        .and_then(|()| updatecerts::finish(host))
    {
        Ok(()) => 0,
        Err(_) if silent => 0,
        Err(error) => {
            eprintln!("{error}");
            255
        }
    }
}

/// `pvecm help [<command>] [-v]`: prints the matching sections of the captured help text.
fn help(args: &[String]) -> Status {
    let requested: Vec<&str> = args.iter().filter(|arg| !arg.starts_with('-')).map(String::as_str).collect();
    if requested.is_empty() {
        print(HELP);
        return 0;
    }
    let prefix = format!("USAGE: pvecm {} ", requested.join(" "));
    let sections = HELP
        .split("\nUSAGE: ")
        .map(|section| format!("USAGE: {}\n", section.trim_start_matches("USAGE: ").trim_end_matches('\n')));
    for section in sections {
        if section.starts_with(&prefix) {
            print(&format!("{section}\n\n"));
            return 0;
        }
    }
    eprintln!("ERROR: unknown command 'pvecm {}'", requested.join(" "));
    255
}
