//! The program of the host that has machines installed: its modules, and the service that answers installers.

use std::process::ExitCode;

use host::Node;
use machines::provision::unit;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().take(2).collect();
    match words.as_slice() {
        [_, command] if command == unit::COMMAND => match unit::run(Node::real()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error:#}");
                ExitCode::FAILURE
            }
        },
        _ => ansible_module::main(machines::modules::ON_INSTALLERS),
    }
}
