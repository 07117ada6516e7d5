//! `pve_access`: makes, rotates and revokes logins for tools that use the cluster's API. Returns no secret.

pub mod spec;
pub mod usage;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use anyhow::Context;
use host::Node;
use module_support::comma_list;
use module_support::settings::{self, SettingsUpdate};
use module_support::steps::Steps;
use observe::gather::gather;
use tools::{keepalived, names};

use crate::access::{self, Config, Wanted};
use crate::address::certificate;
use spec::Args;
use usage::Place;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = look_and_apply(node, is_check, &args, &mut steps);
    steps.finish(node, ended)
}

fn look_and_apply(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    settings::ensure_member(node, &args.cluster_name)?;
    let revoked = comma_list::split(&args.revoke);
    let kept: Vec<_> = args.logins.iter().filter(|one| !revoked.contains(&one.login.name)).collect();
    let version = gather(node, Duration::from_secs(10)).version;
    let before = Config::read(node)?;
    let wanted = Wanted {
        logins: kept.iter().map(|one| one.login.or_as_in(&before)).collect(),
        rotated: comma_list::split(&args.rotate),
        revoked,
        version: version.context("the version of Proxmox VE can't be read")?.major,
    };
    wanted.check(&before)?;
    steps.warnings.extend(access::warnings(&before, &wanted));
    let host = match (&args.api_host, keepalived::address(node)?) {
        (Some(host), _) => host.clone(),
        (None, Some(address)) => address.to_string(),
        (None, None) => names::own_address(node)?.to_string(),
    };
    let has_own_certificate = certificate::is_foreign(node)?;
    if has_own_certificate && args.api_host.is_none() && !kept.is_empty() {
        let text = "the API has a certificate of your own: set pve_access_host to a name in that certificate";
        steps.warnings.push(text.to_owned());
    }
    if !has_own_certificate && !kept.is_empty() {
        steps.warnings.extend(older_authority(node));
    }

    let work = SettingsUpdate {
        operation: "access",
        cluster_name: &args.cluster_name,
        audit: args.audit,
        timeout: args.timeout,
        is_check,
    };
    let lines = work.apply(node, steps, || Ok(access::plan(&Config::read(node)?, &before, &wanted)))?;
    let place = Place { host: &host, directory: &args.directory, is_vault: args.vault, has_own_certificate };
    let usage: Vec<String> = kept.iter().map(|one| usage::of(one, &place)).collect();
    let names: Vec<&str> = wanted.logins.iter().map(|login| login.name.as_str()).collect();
    let outcome = work.outcome(&lines, "the logins are as configured");
    let outcome =
        outcome.with("names", names).with("revoked", &wanted.revoked).with("usage", usage.join("\n"));
    Ok(if lines.is_empty() { outcome } else { outcome.diff(diff(&before, &wanted)) })
}

/// Before pve-cluster 9.1.2 an authority had no key usage, and none is ever made anew (PVE/Cluster/Setup.pm, `gen_pveca_cert`). One that
/// can't be read is a finding of the check `certificates`.
fn older_authority(node: &Node) -> Option<String> {
    let pem = node.read("/etc/pve/pve-root-ca.pem").ok()??;
    formats::certificate::lacks_key_usage(&pem).ok()?.then(|| {
        "Python 3.13 and later refuse this cluster's CA certificate, which has no key usage. For community.proxmox, use Python 3.12, or \
         give the nodes certificates of your own, for example by ACME, and set pve_access_host. OpenTofu and Packer accept it"
            .to_owned()
    })
}

/// What each login that is named may do, a privilege a line.
fn diff(before: &Config, wanted: &Wanted) -> Diff {
    let add = |text: &mut String, name: &str, may: &BTreeSet<String>| {
        for privilege in may {
            let _ = writeln!(text, "{}: {privilege}", access::user(name));
        }
    };
    let (mut was, mut is) = (String::new(), String::new());
    for name in wanted.logins.iter().map(|login| &login.name).chain(&wanted.revoked) {
        if let Some(may) = before.users.roles.get(&access::role(name)) {
            add(&mut was, name, may);
        }
    }
    for login in &wanted.logins {
        add(&mut is, &login.name, &login.may(wanted.version));
    }
    Diff::text(access::USERS, was, is)
}

#[cfg(test)]
mod tests;
