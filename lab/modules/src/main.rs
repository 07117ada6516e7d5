//! The `pve-lab-host` binary, which runs on the lab host. It copies itself into the node image, where it acts as the
//! emulator.

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    match std::env::current_exe() {
        Ok(path) if path == Path::new(lab_nodes::image::EMULATOR) => pve_lab::main(),
        _ => ansible_module::main(lab_modules::MODULES, &()),
    }
}
