//! Runs `cargo xtask demo` and `cargo xtask lab`.

fn main() -> std::process::ExitCode {
    proof::dispatch(&[("demo", proof::demo::run), ("lab", proof::lab::run)])
}
