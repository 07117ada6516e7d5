//! The subcommands of `pve` that are not modules. They run an operation, responder or service independently of the
//! module that started it, or handle a request from a joining node.

use std::fmt::Display;
use std::io::{Read, Write};
use std::time::Duration;

use anyhow::Context;
use datacenter::address;
use formation::answer;
use formation::answer::pvecm::{self, Response};
use formation::credential::{password, protocol};
use ha::disarm;
use health::modules::pve_audit_info;
use health::monitor;
use host::{Cmd, Node};
use machines::{debian, network};
use preparation::link_probe;
use preparation::prepare::firewall::trial;
use servicing::outage::{member, shutdown, start};

/// The standard streams of a process. Write errors are ignored, because the reader may be gone: for example, it may run
/// in a guest that is being shut down.
pub struct Streams<'a> {
    /// Standard input.
    pub input: &'a mut dyn Read,
    /// Standard output.
    pub output: &'a mut dyn Write,
    /// Standard error.
    pub errors: &'a mut dyn Write,
}

/// Runs the subcommand in `args` and returns its exit code. Returns `None` if `args` name no subcommand.
pub fn run(node: &Node, args: &[String], mut streams: Streams<'_>) -> Option<u8> {
    let streams = &mut streams;
    Some(match args {
        [command, id] if command == operation::COMMAND => {
            streams.exit_code(operation::run_unit(node, id).context(format!("operation {id}")))
        }
        [command] if command == link_probe::unit::COMMAND => {
            streams.exit_code(link_probe::unit::run(node).context("link probe"))
        }
        [command, ignore @ ..] if command == monitor::COMMAND => {
            streams.exit_code(monitor::write(node, &ignore.join(",")).context("metrics"))
        }
        // A unit installed by an earlier release still calls this command.
        [command] if command == "__provision" => {
            let cmd = Cmd::new(&operation::installer_path(), [command.as_str()], Duration::MAX);
            streams.fail(format!("{}: run sddc.pve.provision again", node.exec(&cmd)))
        }
        [command] if command == password::COMMAND => streams.print_result(password::restore_as_unit(node)),
        [command] if command == disarm::COMMAND => streams.print_result(disarm::arm_as_unit(node)),
        [command] if command == start::COMMAND => streams.print_result(start::at_boot(node)),
        [command, step_args @ ..] if command == member::COMMAND => {
            streams.print_result(member::run_step(node, step_args))
        }
        [command, seconds @ ..] if command == shutdown::COMMAND && seconds.len() < 2 => {
            let print_line = |line: String| _ = writeln!(streams.output, "{line}");
            let result = shutdown::run_on_battery(node, seconds.first().map(String::as_str), print_line);
            streams.exit_code(result)
        }
        [command] if command == trial::COMMAND => streams.print_result(trial::roll_back(node)),
        [command] if command == network::trial::COMMAND => {
            streams.print_result(network::trial::run_rollback_unit(node))
        }
        [command] if command == debian::boot::COMMAND => {
            streams.print_result(debian::boot::run_rollback_unit(node))
        }
        [command, cluster] if command == address::ALIVE_COMMAND => {
            streams.exit_code(address::ensure_eligible(node, cluster))
        }
        [command, cluster] if command == address::RENEW_COMMAND => {
            streams.exit_code(address::renew(node, cluster))
        }
        [command, id] if command == protocol::COMMAND => match pvecm::serve(node, id) {
            None => streams.reply(|request| answer::respond_to_token_request(node, id, request)),
            Some(Ok(Response::Output(text))) => {
                let _ = write!(streams.output, "{text}");
                0
            }
            // rsync delivers the files that pvecm requested.
            Some(Ok(Response::Exec(cmd))) => streams.fail(node.exec(&cmd)),
            Some(Err(error)) => streams.fail(error),
        },
        [command] if command == answer::ADMIT => {
            streams.reply(|request| answer::respond_to_admin_request(node, request))
        }
        [command, verb] if command == "audit" && verb == "verify" => match pve_audit_info::verify(node) {
            Ok(is_intact) => u8::from(!is_intact),
            Err(error) => {
                streams.fail(error);
                2
            }
        },
        _ => return None,
    })
}

impl Streams<'_> {
    fn fail(&mut self, error: impl Display) -> u8 {
        let _ = writeln!(self.errors, "{error:#}");
        1
    }

    fn exit_code(&mut self, result: anyhow::Result<()>) -> u8 {
        result.map_or_else(|error| self.fail(error), |()| 0)
    }

    fn print_result(&mut self, result: anyhow::Result<impl Display>) -> u8 {
        let printed = result.map(|text| _ = writeln!(self.output, "{text}"));
        self.exit_code(printed)
    }

    /// Reads a request, and prints the reply to it.
    fn reply(&mut self, respond: impl FnOnce(&str) -> protocol::Reply) -> u8 {
        let mut request = String::new();
        let result = self.input.take(answer::MAX_REQUEST_SIZE).read_to_string(&mut request);
        let reply = respond(result.map_or("", |_| &request));
        let _ = writeln!(self.output, "{}", serde_json::json!(reply));
        u8::from(!reply.ok)
    }
}
