//! `pve_backup_info`: opens an archive, and says what is in it.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::steps::Steps;

use crate::archive::Archive;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = steps.attempt(node, "open the archive", || {
        let (archive, of_password) = Archive::open_encoded(&args.content, &args.password)?;
        let warnings = of_password.into_iter().chain(archive.gaps());
        Ok(warnings
            .fold(Outcome::unchanged(archive.describe()?), Outcome::warn)
            .with("cluster", &archive.manifest.cluster)
            .with("created", &archive.manifest.created)
            .with("pve_manager", &archive.manifest.pve_manager)
            .with("members", Vec::from_iter(archive.conf()?.nodes().into_iter().map(|member| member.name)))
            .with("guests", Vec::from_iter(archive.guests().into_keys())))
    });
    steps.finish(node, ended)
}
