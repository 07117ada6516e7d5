//! The one multi-call binary: runs the module that is named, an operation, a responder or a service apart from the module
//! that began it, or the answer to the key of a join token.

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
use membership::credential::{password, question};
use membership::modules::pve_cluster_join::{self, token_file};
use preparation::link_probe;
use preparation::prepare::firewall::trial;
use servicing::outage::{member, shutdown, start};

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().take(32).collect();
    match words.as_slice() {
        [_, command, id] if command == operation::COMMAND => {
            ended(operation::run_unit(&Node::real_with_sigterm_handler(), id).context(format!("operation {id}")))
        }
        [_, command] if command == link_probe::unit::COMMAND => {
            ended(link_probe::unit::run(&Node::real()).context("link probe"))
        }
        [_, command] if command == monitor::COMMAND => {
            ended(monitor::write(&Node::real()).context("metrics"))
        }
        // A unit of an earlier release.
        [_, command] if command == "__provision" => {
            let cmd = Cmd::new(&operation::installer_path(), [command.as_str()], Duration::MAX);
            eprintln!("{}: run sddc.pve.provision again", Node::real().exec(&cmd));
            ExitCode::FAILURE
        }
        [_, command] if command == password::COMMAND => printed(password::restore_as_unit(&Node::real())),
        [_, command] if command == disarm::COMMAND => printed(disarm::arm_as_unit(&Node::real())),
        [_, command] if command == start::COMMAND => printed(start::at_boot(&Node::real())),
        [_, command, part @ ..] if command == member::COMMAND => printed(member::run_step(&Node::real(), part)),
        [_, command, seconds @ ..] if command == shutdown::COMMAND && seconds.len() < 2 => {
            // Whoever reads the lines may be among the guests.
            let say = |line: String| _ = writeln!(std::io::stdout(), "{line}");
            ended(shutdown::on_battery(&Node::real(), seconds.first().map(String::as_str), say))
        }
        [_, command] if command == trial::COMMAND => printed(trial::roll_back(&Node::real())),
        [_, command] if command == network::trial::COMMAND => {
            printed(network::trial::run_rollback_unit(&Node::real()))
        }
        [_, command] if command == debian::boot::COMMAND => {
            printed(debian::boot::run_rollback_unit(&Node::real()))
        }
        [_, command, cluster] if command == address::ALIVE_COMMAND => {
            ended(address::ensure_alive(&Node::real(), cluster))
        }
        [_, command, cluster] if command == address::RENEW_COMMAND => ended(address::renew(&Node::real(), cluster)),
        [_, command, id] if command == question::COMMAND => match pvecm::serve(&Node::real(), id) {
            None => replied(&answer::answer(&Node::real(), id, &question())),
            Some(served) => serve(served),
        },
        [_, command] if command == answer::ADMIT => {
            replied(&answer::answer_admin(&Node::real(), &question()))
        }
        [_, command, verb] if command == "audit" && verb == "verify" => {
            match pve_audit_info::verify(&Node::real()) {
                Ok(is_good) => ExitCode::from(u8::from(!is_good)),
                Err(error) => {
                    eprintln!("{error:#}");
                    ExitCode::from(2)
                }
            }
        }
        words => match token_file::arguments(&Node::real(), words) {
            Some(args) => ansible_module::main_with(&pve_cluster_join::MODULE, args),
            None => ansible_module::main(&programs::modules()),
        },
    }
}

fn ended(outcome: anyhow::Result<()>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    eprintln!("{error:#}");
    ExitCode::FAILURE
}

fn printed(outcome: anyhow::Result<impl std::fmt::Display>) -> ExitCode {
    ended(outcome.map(|text| println!("{text}")))
}

fn question() -> String {
    let mut question = String::new();
    let read = std::io::stdin().lock().take(answer::MAX_REQUEST_SIZE).read_to_string(&mut question);
    read.map(|_| question).unwrap_or_default()
}

fn replied(reply: &question::Reply) -> ExitCode {
    println!("{}", serde_json::json!(reply));
    ExitCode::from(u8::from(!reply.ok))
}

/// Gives pvecm what it asked for, or lets rsync do so.
fn serve(served: Result<Response, impl std::fmt::Display>) -> ExitCode {
    let error = match served {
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
