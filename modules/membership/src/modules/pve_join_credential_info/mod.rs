//! `pve_join_credential_info`: lists the credentials of a cluster, without secrets.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::steps::Steps;
use tools::names;

use crate::credential::{issue, password};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::needs::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, _args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    let steps = Steps::start(node);
    names::is_root(node)?;
    let tokens = issue::list(node)?;
    let password = password::listed(node)?;
    let msg = format!("{} token(s) in the register", tokens.len());
    Ok(Outcome::unchanged(msg)
        .with("tokens", tokens)
        .with("temporary_password", password)
        .with("elapsed", steps.elapsed(node)))
}
