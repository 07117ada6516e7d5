//! The project's build tool. This file only dispatches `cargo xtask COMMAND`. Each command has its own file, and code
//! that other tools also need is in the library.

mod check;
mod proof;
mod release;
mod test;
mod tidy;
mod website;

use std::process::ExitCode;

use anyhow::{Result, bail};
use xtask::{
    build, cannot_run, command, duration, lab_number, newcomer, package, project, reference, report, stage,
    tool, tree, venv,
};

use command::Cmd;
use project::Project;

const HELP: &str = "\
cargo xtask COMMAND

  demo                      form a three-node cluster on this host with playbooks/site.yml
  check                     check formatting and invariants, and run the unit tests of changed crates
  test                      run the unit and plugin tests, then form and check a three-node cluster in the lab
  test --ci                 run .ci/run: the same tests, then linters, type checks and all other playbooks
  test NAME…                run these tests; xtask/long-tests.txt lists the long ones and records their results
  test --area AREA…         run the long tests of these areas
  test --stale MINUTES      run the long tests that passed least recently, on two labs for about that long
  test --full               run all tests, except long tests that have already passed with this version
  layer NAME                run one test with its output on the terminal
  acceptance [SCENARIO…]    run the acceptance scenarios, which verify the documented behaviour in the lab
  disposable root@ADDRESS…  run the scenarios for real Proxmox VE nodes on three spare nodes, which it destroys
  exposure HOST…            compare what these hosts expose with docs/security.md
  lab COMMAND               manage the lab's nodes: up, down, status, ssh, … (`cargo xtask lab help`)

  build [--target TRIPLE]   build the static binary `pve`, and check its size and linkage
  docs                      generate the references in docs/, and the roles' READMEs
  website [--serve]         build the manual as a website in target/website, or serve it while you edit
  stage [--target TRIPLE…]  assemble the collection in target/collections, as it is shipped
  stage --quick | --pip     assemble it with the binaries that the tests use, or those that pip builds
  package                   build the wheel and the Galaxy tarball in target/packages
  release                   build the packages, but only if every long test has passed with this version
  venv                      install ansible-core, Molecule and the linters in target/venv
  tidy                      check the invariants that can be verified from the sources alone
  simulate ARGS…            run fault cases on a simulated cluster, or replay one (docs/contributing/simulator.md)
  bench [--write [ROUNDS]]  measure the cost of a task for each way of delivering a module (BENCHMARKS.md)
  soak [--rounds N]         form, add, rejoin, remove and reset 50 times to find leaks; resumable
  large [--write]           measure the controller's load for site.yml with up to 50 simulated nodes (BENCHMARKS.md)
";

const DEMO_NOTICE: &str = "\
The demo installs these Debian packages if they are missing: debian-archive-keyring, docker.io, gcc, libc6-dev, mmdebstrap,
openssh-client, python3 and python3-venv. It installs Ansible into target/venv.
Most of the first run is spent compiling. The cluster itself takes about a minute.
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    cannot_run::exit(run(&args))
}

fn run(args: &[String]) -> Result<()> {
    let (name, rest) = match args.split_first() {
        Some((name, rest)) => (name.as_str(), rest),
        None => ("help", args),
    };
    let project = Project::locate()?;
    match name {
        "build" => build::run(&project, rest),
        "docs" => reference::run(&project, rest),
        "website" => website::run(&project, rest),
        "stage" => stage::run(&project, rest),
        "package" => package::run(&project, rest),
        "venv" => venv::run(&project, rest),
        "test" => test::run(&project, rest),
        "layer" => test::run_one(&project, rest),
        "check" => check::run(&project, rest),
        "release" => release::run(&project, rest),
        "demo" => {
            println!("{DEMO_NOTICE}");
            tool::require_lab_tools().and_then(|()| proof::exec(&project, args))
        }
        "simulate" => Cmd::cargo()
            .args(["run", "--locked", "--quiet", "--profile", "quick", "--package", "simulator", "--"])
            .args(rest)
            .dir(project.root())
            .run(),
        "tidy" => tidy::run(&project, rest),
        "acceptance" | "bench" | "disposable" | "exposure" | "lab" | "large" | "soak" => {
            proof::exec(&project, args)
        }
        "help" | "--help" | "-h" => {
            print!("{HELP}");
            Ok(())
        }
        _ => bail!("unknown command {name:?}\n\n{HELP}"),
    }
}
