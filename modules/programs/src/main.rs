//! The multi-call binary `pve`. Depending on its arguments, it runs a module or one of the subcommands in
//! `programs::commands`.

use std::io;
use std::process::ExitCode;

use formation::modules::pve_cluster_join::{self, token_file};
use host::{Node, pmxcfs_group};
use programs::commands::{self, Streams};

fn main() -> ExitCode {
    let argv: Vec<String> = std::env::args().take(32).collect();
    let args = argv.get(1..).unwrap_or_default();
    let node = match args {
        [command, _] if command == operation::COMMAND => Node::real_with_sigterm_handler(),
        _ => Node::real(),
    };
    let streams = Streams { input: &mut io::stdin(), output: &mut io::stdout(), errors: &mut io::stderr() };
    if let Some(code) = commands::run(&node, args, streams) {
        return ExitCode::from(code);
    }
    let is_module_call = args.last().is_some_and(|arg| arg == "-" || arg.starts_with('/'));
    if is_module_call && pmxcfs_group::has_stopped(&node) {
        ansible_module::main_with(&pve_cluster_join::MODULE, &node, Err(pmxcfs_group::PROBLEM.to_owned()));
    }
    match token_file::arguments(&node, &argv) {
        Some(args) => ansible_module::main_with(&pve_cluster_join::MODULE, &node, args),
        None => ansible_module::main(&programs::modules(), &node),
    }
}
