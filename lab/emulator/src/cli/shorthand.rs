//! The `pveum`, `pvesm` and `qm` commands that map to a single API call.

use super::output::{self, print_error};
use super::{Status, pmxcfs_failure, pvesh};
use crate::api::{self, Caller};
use crate::delays::Step;
use crate::host::Host;

/// Each command with its positional parameters, and the method and path that it calls.
const COMMANDS: &[(&str, &str, &str)] = &[
    ("pveum user token add <userid> <tokenid>", "POST", "/access/users/<userid>/token/<tokenid>"),
    ("pveum user token modify <userid> <tokenid>", "PUT", "/access/users/<userid>/token/<tokenid>"),
    ("pveum user token remove <userid> <tokenid>", "DELETE", "/access/users/<userid>/token/<tokenid>"),
    ("pveum user token delete <userid> <tokenid>", "DELETE", "/access/users/<userid>/token/<tokenid>"),
    ("pveum user token list <userid>", "GET", "/access/users/<userid>/token"),
    ("pveum user add <userid>", "POST", "/access/users"),
    ("pveum user modify <userid>", "PUT", "/access/users/<userid>"),
    ("pveum user delete <userid>", "DELETE", "/access/users/<userid>"),
    ("pveum user list", "GET", "/access/users"),
    ("pveum group add <groupid>", "POST", "/access/groups"),
    ("pveum group modify <groupid>", "PUT", "/access/groups/<groupid>"),
    ("pveum group delete <groupid>", "DELETE", "/access/groups/<groupid>"),
    ("pveum group list", "GET", "/access/groups"),
    ("pveum role add <roleid>", "POST", "/access/roles"),
    ("pveum role modify <roleid>", "PUT", "/access/roles/<roleid>"),
    ("pveum role delete <roleid>", "DELETE", "/access/roles/<roleid>"),
    ("pveum role list", "GET", "/access/roles"),
    ("pveum pool add <poolid>", "POST", "/pools"),
    ("pveum pool modify <poolid>", "PUT", "/pools"),
    ("pveum pool delete <poolid>", "DELETE", "/pools"),
    ("pveum pool list", "GET", "/pools"),
    ("pveum acl modify <path>", "PUT", "/access/acl"),
    ("pveum aclmod <path>", "PUT", "/access/acl"),
    (ACL_DELETE, "PUT", "/access/acl"),
    ("pveum acl list", "GET", "/access/acl"),
    ("pvesm add <type> <storage>", "POST", "/storage"),
    ("pvesm set <storage>", "PUT", "/storage/<storage>"),
    ("pvesm remove <storage>", "DELETE", "/storage/<storage>"),
    ("qm create <vmid>", "POST", "/nodes/localhost/qemu"),
    ("qm set <vmid>", "PUT", "/nodes/localhost/qemu/<vmid>/config"),
    ("qm destroy <vmid>", "DELETE", "/nodes/localhost/qemu/<vmid>"),
];
const ACL_DELETE: &str = "pveum acl delete <path>";
/// Abbreviated option names that manuals and users commonly write, with their full forms.
const OPTION_ALIASES: [(&str, &str); 4] =
    [("user", "users"), ("group", "groups"), ("role", "roles"), ("token", "tokens")];

/// Runs the command if it is one of `COMMANDS`, and returns `None` otherwise.
pub fn run(host: &Host, program: &str, args: &[String]) -> Option<Status> {
    let argv: Vec<String> = [program.to_owned()].into_iter().chain(args.iter().cloned()).collect();
    let is_match = |usage: &str| {
        let keywords = usage.split(' ').take_while(|keyword| !keyword.starts_with('<'));
        keywords.enumerate().all(|(index, keyword)| argv.get(index).is_some_and(|actual| actual == keyword))
    };
    let (usage, method, path) = COMMANDS.iter().find(|(usage, ..)| is_match(usage))?;
    host.delays.sleep(Step::ToolStart);
    Some(pmxcfs_failure(host).unwrap_or_else(|| call(host, usage, method, path, &argv)))
}

fn call(host: &Host, usage: &str, method: &str, path: &str, argv: &[String]) -> Status {
    let count = argv.iter().take_while(|arg| !arg.starts_with('-')).count();
    let arity = count.cmp(&usage.split(' ').count());
    let Some(mut params) = pvesh::options(&argv[count..]).filter(|_| arity.is_eq()) else {
        eprintln!(
            "400 {} arguments\n{usage} [OPTIONS]",
            if arity.is_lt() { "not enough" } else { "too many" }
        );
        return 255;
    };
    for (short, long) in OPTION_ALIASES.into_iter().filter(|_| usage.starts_with("pveum")) {
        params.remove(short).into_iter().for_each(|value| drop(params.insert(long.to_owned(), value)));
    }
    params.extend((usage == ACL_DELETE).then(|| ("delete".to_owned(), "1".to_owned())));
    let mut path = path.to_owned();
    for (name, arg) in usage.split(' ').zip(argv).filter(|(name, _)| name.starts_with('<')) {
        if path.contains(name) {
            path = path.replace(name, arg)
        } else {
            params.insert(name.trim_matches(['<', '>']).to_owned(), arg.clone());
        }
    }
    let result = pvesh::take_format(host, &mut params).and_then(|format| {
        api::call(&api::Request { host, method, path: &path, params, caller: Caller::shell() })
            .map(|reply| (reply, format))
    });
    match result {
        Ok((reply, format)) => {
            output::print(&reply.stdout);
            if usage.starts_with("pveum") && !reply.data.is_null() {
                output::print(&pvesh::render(&reply.data, &format, ""));
            }
            0
        }
        Err(error) => print_error(&error, &format!("{usage} [OPTIONS]")),
    }
}
