//! `pve_join_credential_info`: lists a cluster's join credentials, without their secrets.

pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};
use host::Node;
use module_support::steps::Steps;
use tools::names;

use crate::credential::{issue, password};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module. It changes nothing, so check mode makes no difference.
pub fn run(node: &Node, _args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let steps = Steps::start(node);
    names::ensure_root(node)?;
    let tokens = issue::list(node)?;
    let password = password::current(node)?;
    let msg = format!("{} token(s) in the registry", tokens.len());
    Ok(Outcome::unchanged(msg).returning(Output {
        tokens,
        temporary_password: password,
        elapsed: steps.elapsed(node),
    }))
}
