//! Runs APT to upgrade the packages to another major version of Proxmox VE or Ceph.

use std::time::Duration;

use anyhow::ensure;
use formats::package_version;
use host::Node;
use operation::Run;
use tools::apt::{self, Change};
use tools::{apt_get, packages};

/// Extra time beyond the deadline, so that dpkg is not killed just after the deadline has passed.
const GRACE_PERIOD: Duration = Duration::from_secs(120);

/// Returns a message if the package would not have this major version after the changes.
pub(super) fn version_mismatch(
    node: &Node,
    name: &str,
    major: u32,
    changes: &[Change],
) -> anyhow::Result<Option<String>> {
    let resulting_version = match changes.iter().find(|change| change.name == name) {
        Some(change) => change.to.clone(),
        // A package whose maintainer script failed counts as present. APT will report why it is not configured.
        None => packages::unpacked_version(node, name)?,
    };
    Ok(match resulting_version {
        Some(version) if package_version::major(&version) == Some(major) => None,
        Some(version) => {
            Some(format!("{name} would have version {version} instead of major version {major}"))
        }
        None => Some(format!("{name} would be missing")),
    })
}

/// Installs all remaining packages, unless `find_problems` reports a problem with the planned changes. `fix_sources` is
/// called after every run of dpkg, even a failed one, because APT must be able to read its sources to repair the
/// failure.
pub(super) fn install_remaining(
    run: &Run<'_>,
    fix_sources: impl Fn(&Node) -> anyhow::Result<()>,
    find_problems: impl Fn(&Node, &[Change]) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<((), String)> {
    let timeout = || run.deadline.remaining(run.node) + GRACE_PERIOD;
    // This fails for packages whose dependencies have not been unpacked yet. APT then installs those, or fails itself.
    let configure_error =
        apt_get::configure_pending(run.node, timeout()).err().map(|error| format!("{error:#}"));
    fix_sources(run.node)?;
    let problems = find_problems(run.node, &apt::remaining_changes(run.node, timeout())?)?;
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    let install_result = apt::complete_upgrade(run.node, timeout());
    let fix_result = fix_sources(run.node);
    install_result.and(fix_result).map(|()| ((), configure_error.unwrap_or_default()))
}
