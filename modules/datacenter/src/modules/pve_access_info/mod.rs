//! `pve_access_info`: returns what a tool needs to use its login, namely the secret of its API token and the cluster's
//! CA certificate.

pub mod spec;

use ansible_module::{Failure, Invocation, Module, ModuleResult, Outcome};
use anyhow::Context;
use host::{ExposeSecret, Node};
use module_support::settings;
use serde_json::Map;

use crate::access::{CA_CERTIFICATE, Config};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> = Module {
    spec: &spec::SPEC,
    run: |node, call| {
        ensure_no_log(call).and_then(|()| module_support::requirements::on_proxmox(node, call, run))
    },
};

/// Refuses to return secrets unless the task sets `no_log`.
pub(crate) fn ensure_no_log(call: &Invocation) -> Result<(), Failure<Output>> {
    if call.no_log || call.args::<Args>()?.secrets_of.is_empty() {
        Ok(())
    } else {
        Err(Failure::new("the result would contain secrets: set no_log: true on the task"))
    }
}

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    settings::ensure_member(node, &args.cluster_name)?;
    let config = Config::read(node)?;
    let mut secrets = Map::new();
    for name in args.secrets_of {
        let secret = config.secret(&name)?.expose_secret().into();
        secrets.insert(name, secret);
    }
    let ca_certificate =
        node.read(CA_CERTIFICATE)?.with_context(|| format!("{CA_CERTIFICATE} does not exist"))?;
    let names: Vec<String> = config.names().map(str::to_owned).collect();
    let outcome = Outcome::unchanged(format!("number of tool logins: {}", names.len()));
    Ok(outcome.returning(Output { names, secrets, authority: ca_certificate }))
}
