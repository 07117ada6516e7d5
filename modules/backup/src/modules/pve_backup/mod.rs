//! `pve_backup`: creates an archive of the cluster and returns it encrypted.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::ensure;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::archive::Archive;
use crate::{capture, password};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| back_up(node, &args, check_mode, steps))
}

fn back_up(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    password::ensure_usable(&args.password)?;
    let cluster = &args.cluster_name;
    if check_mode {
        capture::ensure_quorate(node, cluster)?;
        return Ok(Outcome::unchanged(format!(
            "an archive of cluster {cluster:?} would be created, without guest disks"
        )));
    }
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let (archive, warnings) = steps.attempt(node, "read the cluster configuration", || {
        capture::create_archive(node, cluster, deadline)
    })?;
    steps.warnings.extend(warnings);
    let content = steps.attempt(node, "encrypt and verify the archive", || {
        let content = archive.to_encrypted(&args.password)?;
        ensure!(
            Archive::open(content.as_bytes(), &args.password)? == archive,
            "verification of the archive failed: its decrypted content differs from what was packed"
        );
        Ok(content)
    })?;
    // The backup is recorded in the audit log, because all of the cluster's keys leave the node.
    let entry = Entry {
        operation: "backup".to_owned(),
        duration: steps.elapsed(node),
        ..Entry::for_cluster(cluster, Vec::new())
    };
    args.audit.record_result(node, entry, Ok(()), &mut steps.warnings)?;
    let name = format!("{cluster}-{}.tar.gz.age", archive.manifest.created.replace(['-', ':'], ""));
    Ok(Outcome::unchanged(archive.describe()?).returning(Output { content, name }))
}
