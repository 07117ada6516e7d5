//! `pve_access`: creates, rotates and revokes logins for tools that use the cluster's API. It never returns a secret.

pub mod spec;
pub mod usage;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use ansible_module::{Diff, Module, ModuleResult};
use anyhow::Context;
use formats::{package_version, user_config};
use host::Node;
use module_support::comma_list;
use module_support::settings::{self, SettingsUpdate};
use module_support::steps::{Steps, WorkResult};
use observe::gather::gather;
use operation::journal::unix_seconds;
use tools::{keepalived, names};

use crate::access::{self, Config, DesiredLogins};
use crate::address::certificate;
use spec::{Args, Output};
use usage::SnippetContext;

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| plan_and_apply(node, check_mode, &args, steps))
}

fn plan_and_apply(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    settings::ensure_member(node, &args.cluster_name)?;
    let revoked = comma_list::split(&args.revoke);
    let active_logins: Vec<_> =
        args.logins.iter().filter(|tool_login| !revoked.contains(&tool_login.login.name)).collect();
    let version =
        gather(node, Duration::from_secs(10)).version.context("cannot determine the Proxmox VE version")?;
    let before = Config::read(node)?;
    let desired = DesiredLogins {
        logins: active_logins
            .iter()
            .map(|tool_login| tool_login.login.or_existing_privileges(&before))
            .collect(),
        rotated: comma_list::split(&args.rotate),
        revoked,
        version: version.major,
        // pve-manager 9.2 depends on a libpve-access-control that has the parameter `regenerate`.
        can_regenerate: package_version::is_at_least(&version.manager, "9.2.0"),
        now: unix_seconds(node),
    };
    desired.validate(&before)?;
    steps.warnings.extend(access::warnings(&before, &desired));
    let host = match (&args.api_host, keepalived::address(node)?) {
        (Some(host), _) => host.clone(),
        (None, Some(address)) => address.to_string(),
        (None, None) => names::own_address(node)?.to_string(),
    };
    let has_custom_certificate = certificate::is_custom(node)?;
    if has_custom_certificate && args.api_host.is_none() && !active_logins.is_empty() {
        let warning =
            "the API uses a custom certificate: set pve_access_host to a name that this certificate contains";
        steps.warnings.push(warning.to_owned());
    }
    if !has_custom_certificate && !active_logins.is_empty() {
        steps.warnings.extend(legacy_ca_warning(node));
    }

    let update = SettingsUpdate {
        operation: "access",
        cluster_name: &args.cluster_name,
        audit: args.audit,
        timeout: args.timeout,
        check_mode,
    };
    let changes = update.apply(node, steps, || Ok(access::plan(&Config::read(node)?, &before, &desired)))?;
    let context = SnippetContext {
        host: &host,
        directory: &args.directory,
        uses_vault: args.vault,
        has_custom_certificate,
    };
    let usage: Vec<String> =
        active_logins.iter().map(|tool_login| usage::snippet(tool_login, &context)).collect();
    let outcome = update.outcome(&changes, "the logins are up to date").returning(Output {
        did: changes,
        names: desired.logins.iter().map(|login| login.name.clone()).collect(),
        revoked: desired.revoked.clone(),
        usage: usage.join("\n"),
    });
    Ok(if outcome.changed { outcome.diff(diff(&before, &desired)) } else { outcome })
}

/// Returns a warning if the CA certificate has no key usage extension. A CA created before pve-cluster 9.1.2 lacks this
/// extension until pve-cluster 9.1.8 or later renews its certificate. An unreadable certificate is reported by the
/// `certificates` check instead.
fn legacy_ca_warning(node: &Node) -> Option<String> {
    let pem = node.read("/etc/pve/pve-root-ca.pem").ok()??;
    formats::certificate::lacks_key_usage(&pem).ok()?.then(|| {
        "community.proxmox on Python 3.13 or later rejects this cluster's CA certificate, which has no key usage \
         extension: update the nodes to pve-cluster 9.1.8 or later, which renews it, and run this again. On Proxmox VE \
         8, install custom certificates and set pve_access_host"
            .to_owned()
    })
}

/// Returns a diff of the privileges of the specified logins, with one privilege per line.
fn diff(before: &Config, desired: &DesiredLogins) -> Diff {
    let append_privileges = |text: &mut String, name: &str, privileges: &BTreeSet<String>| {
        for privilege in privileges {
            let _ = writeln!(text, "{}: {privilege}", access::user(name));
        }
    };
    let (mut old, mut new) = (String::new(), String::new());
    for name in desired.logins.iter().map(|login| &login.name).chain(&desired.revoked) {
        if let Some(privileges) = before.users.roles.get(&access::role(name)) {
            append_privileges(&mut old, name, privileges);
        }
    }
    for login in &desired.logins {
        append_privileges(&mut new, &login.name, &login.effective_privileges(desired.version));
    }
    Diff::text(user_config::PATH, old, new)
}

#[cfg(test)]
mod tests;
