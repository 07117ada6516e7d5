//! `pve_backup_info`: opens an archive and reports its contents.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::steps::Steps;

use crate::archive::Archive;
use spec::Args;

/// The module's specification and entry point.
pub static MODULE: Module<Node> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let result = steps.attempt(node, "open the archive", || {
        let (archive, password_warning) = Archive::open_encoded(&args.content, &args.password)?;
        let warnings = password_warning.into_iter().chain(archive.missing_files_warnings());
        Ok(warnings
            .fold(Outcome::unchanged(archive.describe()?), Outcome::warn)
            .with("cluster", &archive.manifest.cluster)
            .with("created", &archive.manifest.created)
            .with("pve_manager", &archive.manifest.pve_manager)
            .with("members", Vec::from_iter(archive.conf()?.nodes().into_iter().map(|member| member.name)))
            .with("guests", Vec::from_iter(archive.guests().into_keys())))
    });
    steps.finish(node, result)
}
