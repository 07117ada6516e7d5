//! `cargo xtask build`: the programs that travel to other machines, static and checked: the multi-call binary `pve` for nodes, and
//! `pve-provision` for the host that answers installers, `pve-lab-host` for the lab. A `pve` over its budget is reported by the command; it can still be staged and tried.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};
use elf::endian::AnyEndian;
use elf::{ElfBytes, abi};

use crate::command::Cmd;
use crate::project::Project;
use crate::tool;

/// The program that travels to the nodes.
pub const NODES: &str = "pve";

/// The variable that names a checkout whose collection was staged just now: asking cargo again would wait for whatever it compiles.
pub const STAGED: &str = "SDDC_PVE_STAGED";

/// All programs of the collection.
pub const PROGRAMS: [&str; 3] = [NODES, "pve-provision", LAB];
/// The one that has the lab and the emulator.
pub const LAB: &str = "pve-lab-host";
/// What the binary may weigh: each node receives it once.
const BUDGET: usize = 12_000_000;
const STATIC: &str = "-Ctarget-feature=+crt-static";

/// A built and checked binary.
pub struct Binary {
    /// Its name.
    pub program: &'static str,
    /// Where it is.
    pub path: PathBuf,
    /// `uname -m` of the machines it runs on.
    pub machine: &'static str,
    /// Its size in bytes.
    pub size: usize,
}

/// The command: `build [--target TRIPLE]`.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let target = match args {
        [] => None,
        [flag, triple] if flag == "--target" => Some(triple.as_str()),
        _ => bail!("usage: cargo xtask build [--target TRIPLE]"),
    };
    let binary = build(project, target)?;
    println!(
        "{}: static, {}, {} bytes ({:.2} of {:.1} MB)",
        binary.path.display(),
        binary.machine,
        binary.size,
        binary.size as f64 / 1e6,
        BUDGET as f64 / 1e6,
    );
    check_size(binary.size)
}

/// Builds the program of the nodes for a target, or for this machine, and checks what came out.
pub fn build(project: &Project, target: Option<&str>) -> Result<Binary> {
    build_program(project, NODES, target)
}

/// The same for any program.
pub fn build_program(project: &Project, program: &'static str, target: Option<&str>) -> Result<Binary> {
    let binary = compile(project, program, target)?;
    let bytes = fs::read(&binary.path)?;
    if program == NODES && has(&bytes, WEB_SERVER) {
        bail!(
            "{} has the web server of installations in it, which nodes need not carry",
            binary.path.display()
        );
    }
    // The emulator looks names up as Proxmox VE does, and only in the lab's image: there glibc needs no library for it.
    if program != LAB && has(&bytes, NAMES) {
        bail!(
            "{} has glibc's look-up of names in it, which fails in a static program",
            binary.path.display()
        );
    }
    Ok(binary)
}

/// Cargo in the development build: unoptimised, static and of the whole workspace. Unit tests, the programs that tests stage, the
/// emulator and the lab's tools all come from it, so that no crate is compiled twice.
pub fn development(project: &Project, command: &str) -> Result<Cmd> {
    tool::linker()?;
    // Only with a target does cargo keep the flag from procedural macros, which can't be static.
    Ok(Cmd::cargo()
        .args([command, "--locked", "--workspace", "--target", &host()?])
        .env("CARGO_ENCODED_RUSTFLAGS", STATIC)
        .env("CARGO_TARGET_DIR", project.cargo_target())
        .dir(project.root()))
}

/// Where the development build has a program, or `examples/NAME`.
pub fn developed(project: &Project, name: &str) -> Result<PathBuf> {
    Ok(project.cargo_target().join(host()?).join("debug").join(name))
}

/// Builds all programs and examples for tests, once. With examples, crates have the features that unit tests need.
pub fn develop(project: &Project) -> Result<()> {
    static IS_BUILT: Mutex<bool> = Mutex::new(false);
    let mut is_built = IS_BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if !*is_built && !is_fresh(project) {
        development(project, "build")?.args(["--bins", "--examples"]).run()?;
        *is_built = true;
    }
    Ok(())
}

/// The collection's programs as tests have them: large and slow, and what is never called stays in them.
pub fn for_tests(project: &Project) -> Result<Vec<Binary>> {
    develop(project)?;
    PROGRAMS.into_iter().map(|program| checked(program, developed(project, program)?)).collect()
}

/// The collection's programs and the example that documents them, for somebody who installs from the sources and waits for it: one
/// build, optimised crate by crate.
pub fn for_installing(project: &Project) -> Result<(Vec<Binary>, PathBuf)> {
    let programs = PROGRAMS.into_iter().flat_map(|program| ["--bin", program]);
    development(project, "build")?.args(["--profile", "pip", "--example", "docs"]).args(programs).run()?;
    let place = project.cargo_target().join(host()?).join("pip");
    let binaries = PROGRAMS.into_iter().map(|program| checked(program, place.join(program)));
    Ok((binaries.collect::<Result<_>>()?, place.join("examples/docs")))
}

/// Only the program of the nodes, for a checkout of an earlier release.
pub fn of_release(project: &Project) -> Result<Binary> {
    let program = NODES;
    let settings = ["profile.dev.strip=true", "profile.dev.debug=false", "profile.dev.incremental=false"];
    let settings = settings.into_iter().flat_map(|setting| ["--config", setting]);
    development(project, "build")?.args(["--bin", program]).args(settings).run()?;
    checked(program, developed(project, program)?)
}

/// Builds an example of the workspace, and returns its path.
pub fn example(project: &Project, name: &str) -> Result<PathBuf> {
    if !is_fresh(project) {
        development(project, "build")?.args(["--example", name]).run()?;
    }
    developed(project, &format!("examples/{name}"))
}

/// The crate of a program.
pub(crate) fn package(program: &str) -> &'static str {
    if program == LAB { "lab-modules" } else { "programs" }
}

fn compile(project: &Project, program: &'static str, target: Option<&str>) -> Result<Binary> {
    tool::linker()?;
    let target = match target {
        Some(triple) => triple.to_owned(),
        None => host()?,
    };
    let libraries = Cmd::new("rustc").args(["--print", "target-libdir", "--target", &target]).read()?;
    if !PathBuf::from(libraries.trim()).is_dir() {
        bail!("rust's library for {target} is not installed: run `rustup target add {target}`");
    }
    Cmd::cargo()
        .args(["rustc", "--locked", "--package", package(program), "--bin", program, "--release"])
        .args(["--target", &target])
        .env("CARGO_ENCODED_RUSTFLAGS", rustflags(project))
        .env("CARGO_TARGET_DIR", project.cargo_target())
        .dir(project.root())
        .run()?;
    checked(program, project.cargo_target().join(&target).join("release").join(program))
}

fn checked(program: &'static str, path: PathBuf) -> Result<Binary> {
    let bytes = fs::read(&path).with_context(|| format!("can't read {}", path.display()))?;
    let machine = machine_of_static(&bytes).with_context(|| path.display().to_string())?;
    Ok(Binary { program, path, machine, size: bytes.len() })
}

/// `uname -m` of the machines that a program runs on; it must ask them for no loader and no library.
fn machine_of_static(bytes: &[u8]) -> Result<&'static str> {
    let file = ElfBytes::<AnyEndian>::minimal_parse(bytes)?;
    let has_loader = file.segments().into_iter().flatten().any(|segment| segment.p_type == abi::PT_INTERP);
    if has_loader || file.dynamic()?.into_iter().flatten().any(|entry| entry.d_tag == abi::DT_NEEDED) {
        bail!("the program is not static");
    }
    match file.ehdr.e_machine {
        abi::EM_X86_64 => Ok("x86_64"),
        abi::EM_AARCH64 => Ok("aarch64"),
        other => bail!("machine type {other} is not known"),
    }
}

/// Static, and the same bytes wherever the checkout and cargo's home are.
fn rustflags(project: &Project) -> String {
    let home = std::env::var("CARGO_HOME").or_else(|_| std::env::var("HOME").map(|home| home + "/.cargo"));
    let mut flags = vec![STATIC.to_owned()];
    flags.push(format!("--remap-path-prefix={}=.", project.root().display()));
    flags.extend(home.map(|home| format!("--remap-path-prefix={home}=cargo")));
    flags.join("\u{1f}")
}

/// Comes with `getaddrinfo`, `getpwnam` and others of their kind: the file that says where to look, as C writes a text.
const NAMES: &[u8] = b"/etc/nsswitch.conf\0";
/// Where machines ask the service what to boot.
const WEB_SERVER: &[u8] = b"sanboot --no-describe";

fn has(binary: &[u8], text: &[u8]) -> bool {
    binary.windows(text.len()).any(|window| window == text)
}

fn check_size(size: usize) -> Result<()> {
    if size > BUDGET {
        bail!(
            "the binary weighs {size} bytes, over the budget of {BUDGET}: see what grew with `cargo bloat`"
        );
    }
    Ok(())
}

pub(crate) fn host() -> Result<String> {
    let version = Cmd::new("rustc").arg("-vV").read()?;
    let host = version.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).context("rustc -vV names no host")
}

/// Whether the test command has just built this checkout.
pub fn is_fresh(project: &Project) -> bool {
    std::env::var_os(STAGED).is_some_and(|root| root == project.root())
}

/// The program that has a module.
pub fn program_of(module: &str) -> &'static str {
    match module {
        _ if module.starts_with("pve_provision") => "pve-provision",
        _ if module.starts_with("pve_lab") => LAB,
        _ => NODES,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dynamic_program_or_a_script_is_refused() {
        let refusal = machine_of_static(&fs::read("/bin/ls").unwrap()).unwrap_err();
        assert_eq!(refusal.to_string(), "the program is not static");
        assert!(machine_of_static(b"#!/bin/sh\n").is_err());
    }

    #[test]
    fn a_look_up_of_names_is_seen() {
        assert!(has(b"\0/etc/nsswitch.conf\0", NAMES));
        assert!(!has(b"\0/etc/passwd\0 read /etc/nsswitch.conf by itself", NAMES));
    }

    #[test]
    fn a_binary_over_the_budget_is_refused() {
        assert!(check_size(12_000_000).is_ok());
        assert!(check_size(12_000_001).is_err());
    }
}
