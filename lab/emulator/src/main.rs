//! The emulator's multi-call binary. The name under which it is invoked selects the program (`pmxcfs`, `pvecm`,
//! `pvesh`, …).
fn main() -> std::process::ExitCode {
    pve_lab::main()
}
