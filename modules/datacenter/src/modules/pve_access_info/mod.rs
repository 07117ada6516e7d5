//! `pve_access_info`: what a tool needs to use its login: the secret of its token, and the cluster's authority.

pub mod spec;

use ansible_module::{Failure, Invocation, Module, Outcome};
use anyhow::Context;
use host::{ExposeSecret, Node};
use module_support::settings;
use serde_json::Map;

use crate::access::{AUTHORITY, Config};
use spec::Args;

/// The module.
pub static MODULE: Module = Module {
    spec: &spec::SPEC,
    run: |call| ensure_hidden(call).and_then(|()| module_support::requirements::on_proxmox(call, run)),
};

/// Refuses to return secrets to a task that would show them.
pub(crate) fn ensure_hidden(call: &Invocation) -> Result<(), Failure> {
    match call.no_log || call.args::<Args>()?.secrets_of.is_empty() {
        true => Ok(()),
        false => Err(Failure::new("the result would have secrets: give the task no_log: true")),
    }
}

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    settings::ensure_member(node, &args.cluster_name)?;
    let config = Config::read(node)?;
    let mut secrets = Map::new();
    for name in args.secrets_of {
        let secret = config.secret(&name)?.expose_secret().into();
        secrets.insert(name, secret);
    }
    let authority = node.read(AUTHORITY)?.with_context(|| format!("there is no {AUTHORITY}"))?;
    let names: Vec<&str> = config.names().collect();
    let outcome = Outcome::unchanged(format!("logins of tools: {}", names.len()));
    Ok(outcome.with("names", names).with("secrets", secrets).with("authority", authority))
}
