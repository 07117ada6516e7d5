//! `cargo xtask build`: builds and checks the static binaries that are copied to other hosts. These are the multi-call
//! binary `pve` for nodes, `pve-provision` for the host that serves installers, and `pve-lab-host` for the lab. The
//! command fails if `pve` exceeds its size limit, but the binary can still be staged and tested.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};
use elf::endian::AnyEndian;
use elf::{ElfBytes, abi};

use crate::command::Cmd;
use crate::project::Project;
use crate::tool;

/// The name of the binary that is copied to the nodes.
pub const NODE_PROGRAM: &str = "pve";

/// The environment variable that names a checkout whose collection has just been staged. Running cargo again would
/// block on any compilation in progress.
pub const STAGED_VARIABLE: &str = "SDDC_PVE_STAGED";

/// The names of all binaries in the collection.
pub const PROGRAMS: [&str; 3] = [NODE_PROGRAM, "pve-provision", LAB_PROGRAM];
/// The name of the binary that contains the lab modules and the emulator.
pub const LAB_PROGRAM: &str = "pve-lab-host";
/// The name of the binary that renders the documentation of the modules. It is not part of the collection.
pub const DOCS_PROGRAM: &str = "module-docs";
/// The names of the binaries that run the tests on nodes.
const SCENARIO_PROGRAMS: [&str; 2] = ["lab", "proof"];
/// Maximum size of the `pve` binary in bytes. The binary is copied to each node once.
const MAX_SIZE: usize = 16_000_000;
const STATIC_FLAG: &str = "-Ctarget-feature=+crt-static";
/// The optimised binaries abort on a panic, so they do not need the tables for unwinding the stack.
const NO_UNWINDING_FLAG: &str = "-Cforce-unwind-tables=no";

/// A built and checked binary.
pub struct Binary {
    /// The name of the binary.
    pub program: &'static str,
    /// The path of the built file.
    pub path: PathBuf,
    /// The architecture that it runs on, as printed by `uname -m`.
    pub architecture: &'static str,
    /// The file size in bytes.
    pub size: usize,
}

/// Runs the command `build [--target TRIPLE]`.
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
        binary.architecture,
        binary.size,
        binary.size as f64 / 1e6,
        MAX_SIZE as f64 / 1e6,
    );
    check_size(binary.size)
}

/// Builds and checks the `pve` binary for a target, or for this host if `target` is `None`.
pub fn build(project: &Project, target: Option<&str>) -> Result<Binary> {
    build_program(project, NODE_PROGRAM, target)
}

/// Builds and checks any of the collection's binaries.
pub fn build_program(project: &Project, program: &'static str, target: Option<&str>) -> Result<Binary> {
    let binary = compile(project, program, target)?;
    let bytes = fs::read(&binary.path)?;
    if program == NODE_PROGRAM && contains_bytes(&bytes, WEB_SERVER_MARKER) {
        bail!("{} contains the provisioning web server, which the nodes do not need", binary.path.display());
    }
    // The emulator is exempt, because it resolves names as Proxmox VE does. It runs only in the lab image, where glibc
    // can do that without loading a shared library.
    if program != LAB_PROGRAM && contains_bytes(&bytes, NSS_MARKER) {
        bail!("{} contains glibc's name resolution, which fails in a static binary", binary.path.display());
    }
    Ok(binary)
}

/// Returns a cargo command for the development build, which is unoptimised and static. It enables the features of
/// the whole workspace, whichever targets it builds, so that no crate is compiled twice.
pub fn dev_cargo(project: &Project, command: &str) -> Result<Cmd> {
    tool::require_linker()?;
    // Procedural macros cannot be static, and cargo withholds the flag from them only if a target is specified.
    Ok(Cmd::cargo()
        .args([command, "--locked", "--workspace", "--target", &host_triple()?])
        .env("CARGO_ENCODED_RUSTFLAGS", STATIC_FLAG)
        .env("CARGO_TARGET_DIR", project.cargo_target())
        .dir(project.root()))
}

/// Returns the path of a binary, or of `examples/NAME`, in the development build.
pub fn dev_binary(project: &Project, name: &str) -> Result<PathBuf> {
    Ok(project.cargo_target().join(host_triple()?).join("debug").join(name))
}

/// Builds the binaries that the collection needs, once per process.
pub fn ensure_dev_build(project: &Project) -> Result<()> {
    static IS_BUILT: Mutex<bool> = Mutex::new(false);
    let mut is_built = IS_BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if !*is_built && !was_just_built(project) {
        build_for_staging(project)?.run()?;
        *is_built = true;
    }
    Ok(())
}

/// Builds the binaries of the collection, and those that run the tests on nodes, in a single run of cargo.
pub fn with_scenarios(project: &Project) -> Result<()> {
    build_for_staging(project)?.args(SCENARIO_PROGRAMS.map(|program| format!("--bin={program}"))).run()
}

fn build_for_staging(project: &Project) -> Result<Cmd> {
    let programs = PROGRAMS.into_iter().chain([DOCS_PROGRAM]).map(|program| format!("--bin={program}"));
    Ok(dev_cargo(project, "build")?.args(programs))
}

/// Builds the collection's binaries for the tests. They are large and slow, and unused code is not removed.
pub fn for_tests(project: &Project) -> Result<Vec<Binary>> {
    ensure_dev_build(project)?;
    PROGRAMS.into_iter().map(|program| inspect_binary(program, dev_binary(project, program)?)).collect()
}

/// Builds the collection's binaries and [`DOCS_PROGRAM`] for an installation from source. The user is waiting, so this
/// is a single build that optimises each crate separately.
pub fn for_source_install(project: &Project) -> Result<(Vec<Binary>, PathBuf)> {
    build_for_staging(project)?
        .arg("--profile=pip")
        .env("CARGO_ENCODED_RUSTFLAGS", rustflags(project))
        .run()?;
    let output_dir = project.cargo_target().join(host_triple()?).join("pip");
    let binaries = PROGRAMS.into_iter().map(|program| inspect_binary(program, output_dir.join(program)));
    Ok((binaries.collect::<Result<_>>()?, output_dir.join(DOCS_PROGRAM)))
}

/// Builds only the `pve` binary in a checkout of an earlier release, and the program that generates its module
/// documentation, if it has one. Returns the binary and the path of that program.
pub fn for_earlier_release(project: &Project) -> Result<(Binary, PathBuf)> {
    let program = NODE_PROGRAM;
    let settings = ["profile.dev.strip=true", "profile.dev.debug=false", "profile.dev.incremental=false"];
    let settings = settings.into_iter().flat_map(|setting| ["--config", setting]);
    // Up to 1.2.0, that program was an example.
    let (docs_target, docs_program) = if project.path("modules/programs/docs").exists() {
        (["--bin", DOCS_PROGRAM], DOCS_PROGRAM)
    } else {
        (["--example", "docs"], "examples/docs")
    };
    let mut build = dev_cargo(project, "build")?.args(["--bin", program]).args(settings);
    if !project.path("collection/plugins/modules").exists() {
        build = build.args(docs_target);
    }
    build.run()?;
    Ok((inspect_binary(program, dev_binary(project, program)?)?, dev_binary(project, docs_program)?))
}

/// Builds one of the workspace's examples, and returns its path.
pub fn example(project: &Project, name: &str) -> Result<PathBuf> {
    dev_cargo(project, "build")?.args(["--example", name]).run()?;
    dev_binary(project, &format!("examples/{name}"))
}

/// Builds one of the workspace's binaries, and returns its path.
pub fn binary(project: &Project, name: &str) -> Result<PathBuf> {
    let is_in_build_layer = name == DOCS_PROGRAM || SCENARIO_PROGRAMS.contains(&name);
    if !(is_in_build_layer && was_just_built(project)) {
        dev_cargo(project, "build")?.args(["--bin", name]).run()?;
    }
    dev_binary(project, name)
}

/// Returns the name of the crate that contains a binary.
pub(crate) fn package(program: &str) -> &'static str {
    if program == LAB_PROGRAM { "lab-modules" } else { "programs" }
}

fn compile(project: &Project, program: &'static str, target: Option<&str>) -> Result<Binary> {
    tool::require_linker()?;
    let target = match target {
        Some(triple) => triple.to_owned(),
        None => host_triple()?,
    };
    let lib_dir = Cmd::new("rustc").args(["--print", "target-libdir", "--target", &target]).read()?;
    if !PathBuf::from(lib_dir.trim()).is_dir() {
        bail!("the Rust standard library for {target} is not installed: run `rustup target add {target}`");
    }
    Cmd::cargo()
        .args(["rustc", "--locked", "--package", package(program), "--bin", program, "--release"])
        .args(["--target", &target])
        .env("CARGO_ENCODED_RUSTFLAGS", rustflags(project))
        .env("CARGO_TARGET_DIR", project.cargo_target())
        .dir(project.root())
        .run()?;
    inspect_binary(program, project.cargo_target().join(&target).join("release").join(program))
}

fn inspect_binary(program: &'static str, path: PathBuf) -> Result<Binary> {
    let bytes = fs::read(&path).with_context(|| format!("can't read {}", path.display()))?;
    let architecture = static_binary_arch(&bytes).with_context(|| path.display().to_string())?;
    Ok(Binary { program, path, architecture, size: bytes.len() })
}

/// Returns a binary's architecture as printed by `uname -m`. Fails if the binary requires a dynamic loader or a shared
/// library.
fn static_binary_arch(bytes: &[u8]) -> Result<&'static str> {
    let file = ElfBytes::<AnyEndian>::minimal_parse(bytes)?;
    let has_loader = file.segments().into_iter().flatten().any(|segment| segment.p_type == abi::PT_INTERP);
    if has_loader || file.dynamic()?.into_iter().flatten().any(|entry| entry.d_tag == abi::DT_NEEDED) {
        bail!("the binary is not statically linked");
    }
    match file.ehdr.e_machine {
        abi::EM_X86_64 => Ok("x86_64"),
        abi::EM_AARCH64 => Ok("aarch64"),
        other => bail!("unknown ELF machine type {other}"),
    }
}

/// Returns the flags for the optimised binaries. They are static, and reproducible regardless of the location of the
/// checkout and of cargo's home directory.
fn rustflags(project: &Project) -> String {
    let home = std::env::var("CARGO_HOME").or_else(|_| std::env::var("HOME").map(|home| home + "/.cargo"));
    let mut flags = vec![STATIC_FLAG.to_owned(), NO_UNWINDING_FLAG.to_owned()];
    flags.push(format!("--remap-path-prefix={}=.", project.root().display()));
    flags.extend(home.map(|home| format!("--remap-path-prefix={home}=cargo")));
    flags.join("\u{1f}")
}

/// A C string that is linked in with `getaddrinfo`, `getpwnam` and similar functions: the path of the name service
/// configuration.
const NSS_MARKER: &[u8] = b"/etc/nsswitch.conf\0";
/// A string that identifies the provisioning web server, which tells hosts what to boot.
const WEB_SERVER_MARKER: &[u8] = b"sanboot --no-describe";

fn contains_bytes(binary: &[u8], needle: &[u8]) -> bool {
    binary.windows(needle.len()).any(|window| window == needle)
}

fn check_size(size: usize) -> Result<()> {
    if size > MAX_SIZE {
        bail!(
            "the binary is {size} bytes, which exceeds the limit of {MAX_SIZE}: run `cargo bloat` to see what has \
             grown"
        );
    }
    Ok(())
}

pub(crate) fn host_triple() -> Result<String> {
    let version = Cmd::new("rustc").arg("-vV").read()?;
    let host = version.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).context("rustc -vV does not report a host triple")
}

/// Returns whether the test command has just built this checkout.
pub fn was_just_built(project: &Project) -> bool {
    std::env::var_os(STAGED_VARIABLE).is_some_and(|root| root == project.root())
}

/// Returns the name of the binary that contains a module.
pub fn binary_for_module(module: &str) -> &'static str {
    match module {
        _ if module.starts_with("pve_provision") => "pve-provision",
        _ if module.starts_with("pve_lab") => LAB_PROGRAM,
        _ => NODE_PROGRAM,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dynamic_binary_or_a_script_is_refused() {
        let error = static_binary_arch(&fs::read("/bin/ls").unwrap()).unwrap_err();
        assert_eq!(error.to_string(), "the binary is not statically linked");
        assert!(static_binary_arch(b"#!/bin/sh\n").is_err());
    }

    #[test]
    fn glibc_name_resolution_is_detected() {
        assert!(contains_bytes(b"\0/etc/nsswitch.conf\0", NSS_MARKER));
        assert!(!contains_bytes(b"\0/etc/passwd\0 read /etc/nsswitch.conf by itself", NSS_MARKER));
    }

    #[test]
    fn a_binary_over_the_size_limit_is_refused() {
        assert!(check_size(16_000_000).is_ok());
        assert!(check_size(16_000_001).is_err());
    }
}
