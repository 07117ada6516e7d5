//! Which releases of Ceph are installed, run and are admitted, and what else its upgrade asks of it. Reads only.

use std::collections::BTreeSet;

use ::ceph::release;
use anyhow::Context;
use formats::inventory::node_name;
use host::Node;
use serde_json::Value;
use tools::{ceph, packages};

use super::{ASK, DAEMONS, PACKAGE};
use crate::upgrade::sources;

/// Ceph switches it on by itself (`mgr_initial_modules`), and it serves nobody until it has a certificate.
const ON_AT_FIRST: &str = "restful";

/// A module of the managers that is switched on.
pub(super) struct Module {
    pub(super) name: &'static str,
    /// Whether somebody has set it up.
    pub(super) is_used: bool,
}

/// Whether this node has a daemon.
pub fn is_here(node: &Node) -> anyhow::Result<bool> {
    Ok(!ceph::local_daemons(node)?.is_empty())
}

/// Whether this node has Ceph's packages from a source of one release, as clients may without any daemon.
pub fn has_source(node: &Node) -> anyhow::Result<bool> {
    Ok(sources::of_ceph(&sources::read(node)?).is_some() && unpacked(node)?.is_some())
}

/// The release of this node's packages.
pub fn installed(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(packages::versions(node, &[PACKAGE])?.get(PACKAGE).and_then(|version| packages::major(version)))
}

/// The same, also while they are half installed.
pub fn unpacked(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(packages::unpacked_version(node, PACKAGE)?.and_then(|version| packages::major(&version)))
}

/// The oldest release that a daemon runs or that the cluster admits; `None` where no daemon is here.
pub fn oldest(node: &Node) -> anyhow::Result<Option<u32>> {
    if !is_here(node)? {
        return Ok(None);
    }
    Ok(running(node)?.into_iter().chain([required(node)?]).chain(installed(node)?).min())
}

/// The newest release that a daemon runs, or that one of this node would start with; `None` where no daemon is here.
pub fn newest(node: &Node) -> anyhow::Result<Option<u32>> {
    if !is_here(node)? {
        return Ok(None);
    }
    Ok(running(node)?.into_iter().chain(unpacked(node)?).max())
}

fn running(node: &Node) -> anyhow::Result<Vec<u32>> {
    let versions = json_of(node, &["versions"])?;
    Ok(DAEMONS.iter().flat_map(|(_, kind)| releases_of(&versions, kind)).collect())
}

/// Names of all hosts with a daemon.
pub(super) fn hosts(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let listed = json_of(node, &["node", "ls"])?;
    let hosts =
        DAEMONS.iter().filter_map(|(_, kind)| listed[kind].as_object()).flat_map(|hosts| hosts.keys());
    Ok(hosts.map(|host| node_name(host).to_owned()).collect())
}

/// Those of the modules that are switched on.
pub(super) fn modules(node: &Node, names: &[&'static str]) -> anyhow::Result<Vec<Module>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let map = json_of(node, &["mgr", "dump"])?;
    let is_on = |name: &&&str| map["modules"].as_array().is_some_and(|on| on.iter().any(|one| one == **name));
    let module = |name: &&'static str| Module {
        name,
        is_used: *name != ON_AT_FIRST || map["services"].get(name).is_some(),
    };
    Ok(names.iter().filter(is_on).map(module).collect())
}

/// Whether a manager is active, and has started its modules.
pub(super) fn has_manager(node: &Node) -> anyhow::Result<bool> {
    Ok(json_of(node, &["mgr", "stat"])?["available"] == true)
}

/// How many OSDs keep their data in FileStore.
pub(super) fn filestores(node: &Node) -> anyhow::Result<u64> {
    Ok(json_of(node, &["osd", "count-metadata", "osd_objectstore"])?["filestore"].as_u64().unwrap_or(0))
}

/// The map of each CephFS.
pub(super) fn filesystems(node: &Node) -> anyhow::Result<Vec<Value>> {
    let dump = json_of(node, &["fs", "dump"])?;
    Ok(dump["filesystems"].as_array().into_iter().flatten().map(|one| one["mdsmap"].clone()).collect())
}

/// The oldest release of which an OSD may join.
pub(super) fn required(node: &Node) -> anyhow::Result<u32> {
    let name = &json_of(node, &["osd", "dump"])?["require_osd_release"];
    name.as_str().and_then(release::number).with_context(|| {
        format!("Ceph admits OSDs of the release {name}, which this collection does not know: finish that upgrade of Ceph first")
    })
}

/// The release with which a daemon has started last.
pub(super) fn release_of(node: &Node, kind: &str, id: &str) -> anyhow::Result<u32> {
    let known = json_of(node, &[kind, "metadata", id])?;
    known["ceph_version"].as_str().and_then(number).with_context(|| format!("{kind}.{id} reports no version"))
}

/// The oldest release among the daemons of a kind that are up.
pub(super) fn oldest_of(versions: &Value, kind: &str) -> Option<u32> {
    releases_of(versions, kind).min()
}

/// `ceph versions` counts the daemons that are up: `{"mon": {"ceph version 18.2.7 (…) reef (stable)": 3}}`.
fn releases_of(versions: &Value, kind: &str) -> impl Iterator<Item = u32> {
    versions[kind].as_object().into_iter().flatten().filter_map(|(text, _)| number(text))
}

fn number(text: &str) -> Option<u32> {
    packages::major(text.split_whitespace().nth(2)?)
}

/// What Ceph answers.
pub(super) fn json_of(node: &Node, words: &[&str]) -> anyhow::Result<Value> {
    let cmd = ceph::command(&[words, &["--format", "json"]].concat(), ASK);
    let output = node.run_ok(&cmd)?;
    serde_json::from_str(output.stdout.trim()).with_context(|| format!("{:?} prints no JSON", cmd.line()))
}
