//! Read-only queries for the Ceph upgrade: which releases are installed, running and required, and related facts.

use std::collections::BTreeSet;

use ::ceph::release;
use anyhow::Context;
use formats::inventory::node_name;
use formats::package_version;
use host::Node;
use serde_json::Value;
use tools::{ceph, packages};

use super::{COMMAND_TIMEOUT, DAEMONS, PACKAGE};
use crate::upgrade::sources;

/// The module that Ceph enables by default (`mgr_initial_modules`). It does not serve any client until it has a
/// certificate.
const DEFAULT_MODULE: &str = "restful";

/// An enabled manager module.
pub(super) struct Module {
    pub(super) name: &'static str,
    /// Whether the module has been set up for use.
    pub(super) is_used: bool,
}

/// Returns whether this node has a Ceph daemon.
pub fn has_daemons(node: &Node) -> anyhow::Result<bool> {
    Ok(!ceph::local_daemons(node)?.is_empty())
}

/// Returns whether this node has Ceph packages and a release-specific Ceph package source. A client may have both
/// without running a daemon.
pub fn has_source(node: &Node) -> anyhow::Result<bool> {
    Ok(sources::newest_ceph(&sources::read(node)?).is_some() && unpacked_release(node)?.is_some())
}

/// Returns the release of this node's Ceph packages.
pub fn installed_release(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(packages::versions(node, &[PACKAGE])?.get(PACKAGE).and_then(|version| package_version::major(version)))
}

/// Returns the release of this node's Ceph packages, even if they are only half-installed.
pub fn unpacked_release(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(packages::unpacked_version(node, PACKAGE)?.and_then(|version| package_version::major(&version)))
}

/// Returns the oldest release that is running, installed on this node or still accepted by the cluster. Returns `None`
/// if this node has no daemon.
pub fn oldest_release(node: &Node) -> anyhow::Result<Option<u32>> {
    if !has_daemons(node)? {
        return Ok(None);
    }
    Ok(running_releases(node)?
        .into_iter()
        .chain([required_osd_release(node)?])
        .chain(installed_release(node)?)
        .min())
}

/// Returns the newest release that a daemon is running, or that a daemon on this node would start with. Returns `None`
/// if this node has no daemon.
pub fn newest_release(node: &Node) -> anyhow::Result<Option<u32>> {
    if !has_daemons(node)? {
        return Ok(None);
    }
    Ok(running_releases(node)?.into_iter().chain(unpacked_release(node)?).max())
}

fn running_releases(node: &Node) -> anyhow::Result<Vec<u32>> {
    let versions = query_json(node, &["versions"])?;
    Ok(DAEMONS.iter().flat_map(|(_, kind)| releases_of(&versions, kind)).collect())
}

/// Returns the names of all hosts that have a daemon.
pub(super) fn daemon_hosts(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let node_list = query_json(node, &["node", "ls"])?;
    let hosts =
        DAEMONS.iter().filter_map(|(_, kind)| node_list[kind].as_object()).flat_map(|hosts| hosts.keys());
    Ok(hosts.map(|host| node_name(host).to_owned()).collect())
}

/// Returns the enabled manager modules among `names`.
pub(super) fn enabled_modules(node: &Node, names: &[&'static str]) -> anyhow::Result<Vec<Module>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let map = query_json(node, &["mgr", "dump"])?;
    let is_enabled = |name: &&&str| {
        map["modules"].as_array().is_some_and(|enabled| enabled.iter().any(|entry| entry == **name))
    };
    let to_module = |name: &&'static str| Module {
        name,
        is_used: *name != DEFAULT_MODULE || map["services"].get(name).is_some(),
    };
    Ok(names.iter().filter(is_enabled).map(to_module).collect())
}

/// Returns whether a manager is active and has started its modules.
pub(super) fn has_manager(node: &Node) -> anyhow::Result<bool> {
    Ok(query_json(node, &["mgr", "stat"])?["available"] == true)
}

/// Returns the number of OSDs that use FileStore.
pub(super) fn filestore_count(node: &Node) -> anyhow::Result<u64> {
    Ok(query_json(node, &["osd", "count-metadata", "osd_objectstore"])?["filestore"].as_u64().unwrap_or(0))
}

/// Returns the MDS map of each CephFS.
pub(super) fn filesystems(node: &Node) -> anyhow::Result<Vec<Value>> {
    let dump = query_json(node, &["fs", "dump"])?;
    Ok(dump["filesystems"].as_array().into_iter().flatten().map(|entry| entry["mdsmap"].clone()).collect())
}

/// Returns the oldest release whose OSDs may join the cluster.
pub(super) fn required_osd_release(node: &Node) -> anyhow::Result<u32> {
    let name = &query_json(node, &["osd", "dump"])?["require_osd_release"];
    name.as_str().and_then(release::number).with_context(|| {
        format!("Ceph accepts OSDs of release {name}, which this collection does not recognise: finish that Ceph upgrade \
             first")
    })
}

/// Returns the release with which a daemon was last started.
pub(super) fn release_of(node: &Node, kind: &str, id: &str) -> anyhow::Result<u32> {
    let metadata = query_json(node, &[kind, "metadata", id])?;
    metadata["ceph_version"]
        .as_str()
        .and_then(parse_release)
        .with_context(|| format!("{kind}.{id} does not report a version"))
}

/// Returns the oldest release among the running daemons of one type.
pub(super) fn oldest_of(versions: &Value, kind: &str) -> Option<u32> {
    releases_of(versions, kind).min()
}

/// Returns the releases of the running daemons of one type. `ceph versions` counts them like this: `{"mon": {"ceph
/// version 18.2.7 (…) reef (stable)": 3}}`.
fn releases_of(versions: &Value, kind: &str) -> impl Iterator<Item = u32> {
    versions[kind].as_object().into_iter().flatten().filter_map(|(text, _)| parse_release(text))
}

fn parse_release(text: &str) -> Option<u32> {
    package_version::major(text.split_whitespace().nth(2)?)
}

/// Runs a `ceph` command and parses its JSON output.
pub(super) fn query_json(node: &Node, args: &[&str]) -> anyhow::Result<Value> {
    let cmd = ceph::command(&[args, &["--format", "json"]].concat(), COMMAND_TIMEOUT);
    let output = node.run_ok(&cmd)?;
    serde_json::from_str(output.stdout.trim())
        .with_context(|| format!("{:?} did not print valid JSON", cmd.line()))
}
