//! The `pve-provision` binary for the host that installs other hosts. It runs the provisioning modules and the service
//! that responds to installers.

use std::process::ExitCode;

use host::Node;
use provisioning::provision::unit;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().take(2).collect();
    match args.as_slice() {
        [_, command] if command == unit::COMMAND => match unit::run(Node::real()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error:#}");
                ExitCode::FAILURE
            }
        },
        _ => ansible_module::main(provisioning::modules::ON_INSTALLERS, &Node::real()),
    }
}
