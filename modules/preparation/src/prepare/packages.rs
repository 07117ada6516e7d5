//! Installs required packages non-interactively with apt-get, and verifies the result in the dpkg status file.

use anyhow::{Context, ensure};
use formats::package::PackageSpec;
use host::{Deadline, Node, Output};
use tools::apt_get;
use tools::packages::missing;

/// Installs the packages. If that fails with the current package lists, updates the lists and tries again.
pub fn install(node: &Node, names: &[String], deadline: Deadline) -> anyhow::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let install_args: Vec<&str> = ["install", "--yes", "--no-install-recommends", "--"]
        .into_iter()
        .chain(names.iter().map(|spec| PackageSpec::for_apt(spec)))
        .collect();
    // Success is determined from the dpkg status file, not from the exit status of apt-get.
    apt(node, &install_args, deadline)?;
    if missing(node, names)?.is_empty() {
        return Ok(());
    }
    apt(node, &["update"], deadline)?;
    let output = apt(node, &install_args, deadline)?;
    let still_missing = missing(node, names)?;
    ensure!(
        still_missing.is_empty(),
        "apt-get could not install {}: {output}: run \"apt-get update\" on the node to find out which package source \
         fails",
        still_missing.join(", ")
    );
    Ok(())
}

/// Updates the package lists after the sources have changed. A failure is only returned as a warning, because packages
/// that are already available can still be installed.
pub(super) fn refresh(node: &Node, deadline: Deadline) -> anyhow::Result<Option<String>> {
    // Without this option, apt-get does not treat an unreachable source as an error.
    let output = run(node, &["update", "--error-on=any"], deadline)?;
    Ok((!output.is_success()).then(|| {
        format!("apt cannot read the new package sources yet: {}", output.tail().replace('\n', " | "))
    }))
}

/// Runs apt-get and returns the end of its output as a single line.
fn apt(node: &Node, args: &[&str], deadline: Deadline) -> anyhow::Result<String> {
    Ok(run(node, args, deadline)?.tail().replace('\n', " | "))
}

fn run(node: &Node, args: &[&str], deadline: Deadline) -> anyhow::Result<Output> {
    apt_get::run(node, args, deadline.remaining(node))
        .with_context(|| format!("apt-get {} did not finish", args[0]))
}
