//! `pve_backup_info`: opens an archive and reports its contents.

pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};
use host::Node;
use module_support::steps::Steps;

use crate::archive::Archive;
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let result = steps.attempt(node, "open the archive", || {
        let (archive, password_warning) = Archive::open_encoded(&args.content, &args.password)?;
        let warnings = password_warning.into_iter().chain(archive.missing_files_warnings());
        Ok(warnings.fold(Outcome::unchanged(archive.describe()?), Outcome::warn).returning(Output {
            cluster: archive.manifest.cluster.clone(),
            created: archive.manifest.created.clone(),
            pve_manager: archive.manifest.pve_manager.clone(),
            members: archive.conf()?.nodes().into_iter().map(|member| member.name).collect(),
            guests: archive.guests().into_keys().collect(),
        }))
    });
    steps.finish(node, result)
}
