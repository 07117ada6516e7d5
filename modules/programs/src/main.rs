//! The multi-call binary `pve`. Depending on its arguments, it runs a module, runs an operation, responder or service
//! independently of the module that started it, or handles a request that was made with a join token's key.

use std::io::{Read, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use datacenter::address;
use ha::disarm;
use health::modules::pve_audit_info;
use health::monitor;
use host::{Cmd, Node};
use machines::{debian, network};
use membership::answer;
use membership::answer::pvecm::{self, Response};
use membership::credential::{password, protocol};
use membership::modules::pve_cluster_join::{self, token_file};
use preparation::link_probe;
use preparation::prepare::firewall::trial;
use servicing::outage::{member, shutdown, start};

fn main() -> ExitCode {
    let argv: Vec<String> = std::env::args().take(32).collect();
    match argv.as_slice() {
        [_, command, id] if command == operation::COMMAND => exit_code(
            operation::run_unit(&Node::real_with_sigterm_handler(), id).context(format!("operation {id}")),
        ),
        [_, command] if command == link_probe::unit::COMMAND => {
            exit_code(link_probe::unit::run(&Node::real()).context("link probe"))
        }
        [_, command, ignore @ ..] if command == monitor::COMMAND => {
            exit_code(monitor::write(&Node::real(), &ignore.join(",")).context("metrics"))
        }
        // A unit installed by an earlier release still calls this command.
        [_, command] if command == "__provision" => {
            let cmd = Cmd::new(&operation::installer_path(), [command.as_str()], Duration::MAX);
            eprintln!("{}: run sddc.pve.provision again", Node::real().exec(&cmd));
            ExitCode::FAILURE
        }
        [_, command] if command == password::COMMAND => {
            print_result(password::restore_as_unit(&Node::real()))
        }
        [_, command] if command == disarm::COMMAND => print_result(disarm::arm_as_unit(&Node::real())),
        [_, command] if command == start::COMMAND => print_result(start::at_boot(&Node::real())),
        [_, command, step_args @ ..] if command == member::COMMAND => {
            print_result(member::run_step(&Node::real(), step_args))
        }
        [_, command, seconds @ ..] if command == shutdown::COMMAND && seconds.len() < 2 => {
            // Ignore write errors, because the reader of the output may run in one of the guests that are shut down.
            let print_line = |line: String| _ = writeln!(std::io::stdout(), "{line}");
            exit_code(shutdown::run_on_battery(
                &Node::real(),
                seconds.first().map(String::as_str),
                print_line,
            ))
        }
        [_, command] if command == trial::COMMAND => print_result(trial::roll_back(&Node::real())),
        [_, command] if command == network::trial::COMMAND => {
            print_result(network::trial::run_rollback_unit(&Node::real()))
        }
        [_, command] if command == debian::boot::COMMAND => {
            print_result(debian::boot::run_rollback_unit(&Node::real()))
        }
        [_, command, cluster] if command == address::ALIVE_COMMAND => {
            exit_code(address::ensure_eligible(&Node::real(), cluster))
        }
        [_, command, cluster] if command == address::RENEW_COMMAND => {
            exit_code(address::renew(&Node::real(), cluster))
        }
        [_, command, id] if command == protocol::COMMAND => match pvecm::serve(&Node::real(), id) {
            None => send_reply(&answer::respond_to_token_request(&Node::real(), id, &read_request())),
            Some(response) => serve(response),
        },
        [_, command] if command == answer::ADMIT => {
            send_reply(&answer::respond_to_admin_request(&Node::real(), &read_request()))
        }
        [_, command, verb] if command == "audit" && verb == "verify" => {
            match pve_audit_info::verify(&Node::real()) {
                Ok(is_intact) => ExitCode::from(u8::from(!is_intact)),
                Err(error) => {
                    eprintln!("{error:#}");
                    ExitCode::from(2)
                }
            }
        }
        argv => match token_file::arguments(&Node::real(), argv) {
            Some(args) => ansible_module::main_with(&pve_cluster_join::MODULE, args),
            None => ansible_module::main(&programs::modules()),
        },
    }
}

fn exit_code(outcome: anyhow::Result<()>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    eprintln!("{error:#}");
    ExitCode::FAILURE
}

fn print_result(outcome: anyhow::Result<impl std::fmt::Display>) -> ExitCode {
    exit_code(outcome.map(|text| println!("{text}")))
}

fn read_request() -> String {
    let mut request = String::new();
    let result = std::io::stdin().lock().take(answer::MAX_REQUEST_SIZE).read_to_string(&mut request);
    result.map(|_| request).unwrap_or_default()
}

fn send_reply(reply: &protocol::Reply) -> ExitCode {
    println!("{}", serde_json::json!(reply));
    ExitCode::from(u8::from(!reply.ok))
}

/// Prints the output that pvecm requested, or executes rsync to deliver it.
fn serve(response: Result<Response, impl std::fmt::Display>) -> ExitCode {
    let error = match response {
        Ok(Response::Output(text)) => {
            print!("{text}");
            return ExitCode::SUCCESS;
        }
        Ok(Response::Exec(cmd)) => Node::real().exec(&cmd).to_string(),
        Err(error) => format!("{error:#}"),
    };
    eprintln!("{error}");
    ExitCode::FAILURE
}
