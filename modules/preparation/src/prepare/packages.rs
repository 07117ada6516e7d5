//! Packages that every node must have: seen in dpkg's status, installed by apt-get without a question.

use anyhow::{Context, ensure};
use formats::package::Wanted;
use host::{Deadline, Node, Output};
use tools::apt_get;
use tools::packages::missing;

/// Installs them from the lists at hand, else from fresh ones.
pub fn install(node: &Node, names: &[String], deadline: Deadline) -> anyhow::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let install: Vec<&str> = ["install", "--yes", "--no-install-recommends", "--"]
        .into_iter()
        .chain(names.iter().map(|text| Wanted::for_apt(text)))
        .collect();
    // What apt-get says by its exit status is not taken for an answer: dpkg's status is.
    apt(node, &install, deadline)?;
    if missing(node, names)?.is_empty() {
        return Ok(());
    }
    apt(node, &["update"], deadline)?;
    let output = apt(node, &install, deadline)?;
    let left = missing(node, names)?;
    ensure!(
        left.is_empty(),
        "apt-get could not install {}: {output}: run \"apt-get update\" on the node and see which package source fails",
        left.join(", ")
    );
    Ok(())
}

/// Has apt read its new sources. Packages that are there can be installed without: what fails is reported.
pub(super) fn refresh(node: &Node, deadline: Deadline) -> anyhow::Result<Option<String>> {
    // Without this a source that can't be reached is no error.
    let output = run(node, &["update", "--error-on=any"], deadline)?;
    Ok((!output.is_success()).then(|| {
        format!("apt can't read the new package sources yet: {}", output.tail().replace('\n', " | "))
    }))
}

/// The end of what it said.
fn apt(node: &Node, args: &[&str], deadline: Deadline) -> anyhow::Result<String> {
    Ok(run(node, args, deadline)?.tail().replace('\n', " | "))
}

fn run(node: &Node, args: &[&str], deadline: Deadline) -> anyhow::Result<Output> {
    apt_get::run(node, args, deadline.left(node))
        .with_context(|| format!("apt-get {} did not finish", args[0]))
}
