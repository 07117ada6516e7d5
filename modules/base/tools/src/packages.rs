//! Queries the installed packages by reading dpkg's status file. apt-get is run only for information that is not
//! in the file.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::facts::PveVersion;
use formats::package::{InstallState, Package, PackageSpec};
use formats::package_version::{is_at_least, major};
use host::{Cmd, Node};

/// The supported major versions of Proxmox VE. Version 9 is tested; 7 and 8 are supported on a best-effort basis.
pub const SUPPORTED_MAJORS: std::ops::RangeInclusive<u32> = 7..=9;
/// The newest release of Proxmox VE whose changes this collection takes into account, as its major and minor number.
pub const NEWEST_KNOWN_RELEASE: [u32; 2] = [9, 3];
const DPKG_STATUS: &str = "/var/lib/dpkg/status";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the version of each of the given packages that is installed.
pub fn versions(node: &Node, names: &[&str]) -> anyhow::Result<BTreeMap<String, String>> {
    let status = read_status(node)?;
    let wanted = installed(&status).filter(|package| names.contains(&package.name));
    Ok(wanted.map(|package| (package.name.to_owned(), package.version.to_owned())).collect())
}

/// Returns the names of all installed packages.
pub fn installed_names(node: &Node) -> anyhow::Result<Vec<String>> {
    names_where(node, |package| package.is_installed())
}

/// Returns the requested packages that are not installed. They are specified in apt-get's syntax.
pub fn missing(node: &Node, requested: &[String]) -> anyhow::Result<Vec<String>> {
    let status = read_status(node)?;
    let installed: Vec<_> = installed(&status).collect();
    let mut missing = Vec::new();
    for spec in requested {
        let is_present = match PackageSpec::parse(spec).install_state(&installed) {
            InstallState::Installed => true,
            InstallState::Missing => false,
            InstallState::Unknown => is_satisfied(node, spec)?,
        };
        if !is_present {
            missing.push(spec.clone());
        }
    }
    Ok(missing)
}

/// Whether apt-get would install nothing for this request. A simulation prints a line starting with "Inst" for each
/// package that it would install.
fn is_satisfied(node: &Node, spec: &str) -> anyhow::Result<bool> {
    let args = ["--simulate", "install", "--no-install-recommends", "--", spec];
    let output = node.run(&Cmd::new("apt-get", args, TIMEOUT))?;
    Ok(output.is_success() && !output.stdout.lines().any(|line| line.starts_with("Inst ")))
}

/// Returns the installed Proxmox VE versions, or `None` if pve-manager is not installed.
pub fn pve_version(node: &Node) -> anyhow::Result<Option<PveVersion>> {
    let mut packages = versions(node, &["pve-manager", "pve-cluster", "corosync"])?;
    let Some(manager) = packages.remove("pve-manager") else { return Ok(None) };
    let major = major(&manager).unwrap_or(0);
    let (pve_cluster, corosync) = (packages.remove("pve-cluster"), packages.remove("corosync"));
    Ok(Some(PveVersion { manager, major, pve_cluster, corosync }))
}

/// Like [`pve_version`], but also accepts half-installed packages, because a node remains a member while pve-manager is
/// being upgraded.
pub fn pve_version_of_member(node: &Node) -> anyhow::Result<Option<PveVersion>> {
    let Some(manager) = unpacked_version(node, "pve-manager")? else { return Ok(None) };
    let (pve_cluster, corosync) =
        (unpacked_version(node, "pve-cluster")?, unpacked_version(node, "corosync")?);
    Ok(Some(PveVersion { major: major(&manager).unwrap_or(0), manager, pve_cluster, corosync }))
}

/// Returns the version of a package in any state that an upgrade may leave it in. Returns `None` if the package is
/// absent or only its configuration files remain.
pub fn unpacked_version(node: &Node, name: &str) -> anyhow::Result<Option<String>> {
    let status = read_status(node)?;
    let is_unpacked = |package: &Package<'_>| !["", "config-files", "not-installed"].contains(&package.state);
    let package = Package::parse_all(&status).into_iter().find(|package| package.name == name);
    Ok(package.filter(is_unpacked).map(|package| package.version.to_owned()))
}

/// Lists the packages that an interrupted installation or upgrade has left unpacked, half-installed or half-configured.
pub fn unfinished(node: &Node) -> anyhow::Result<Vec<String>> {
    names_where(node, |package| ["unpacked", "half-configured", "half-installed"].contains(&package.state))
}

/// Lists the packages that are on hold, which apt does not update.
pub fn held(node: &Node) -> anyhow::Result<Vec<String>> {
    names_where(node, |package| package.is_held && package.is_installed())
}

/// Whether a package has been removed and only its configuration files remain.
pub fn is_removed(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(!names_where(node, |package| package.name == name && package.state == "config-files")?.is_empty())
}

/// Returns the `token_coefficient` that `pvecm create` writes by default: 125 since pve-cluster 9.1.0, and none before
/// that.
pub fn token_coefficient(version: Option<&PveVersion>) -> Option<u32> {
    let cluster_version = version.and_then(|version| version.pve_cluster.as_deref());
    cluster_version.is_none_or(|version| is_at_least(version, "9.1.0")).then_some(125)
}

fn read_status(node: &Node) -> anyhow::Result<String> {
    Ok(node.read(DPKG_STATUS)?.unwrap_or_default())
}

fn installed(status: &str) -> impl Iterator<Item = Package<'_>> {
    Package::parse_all(status).into_iter().filter(Package::is_installed)
}

fn names_where(node: &Node, is_wanted: impl Fn(&Package<'_>) -> bool) -> anyhow::Result<Vec<String>> {
    let status = read_status(node)?;
    Ok(Package::parse_all(&status)
        .into_iter()
        .filter(is_wanted)
        .map(|package| package.name.to_owned())
        .collect())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn installed_package_has_a_version_even_if_it_is_on_hold() {
        let status = "Package: pve-manager\nStatus: deinstall ok config-files\nVersion: 8.4.1\n\n\
                      Package: corosync\nStatus: hold ok installed\nPriority: optional\nVersion: 3.1.10-pve3\n\
                      Description: of\n Version: 9\n";
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(DPKG_STATUS, status);
        let packages = versions(&fake.node(), &["pve-manager", "corosync"]).unwrap();
        assert_eq!(packages, BTreeMap::from([("corosync".to_owned(), "3.1.10-pve3".to_owned())]));
    }

    #[test]
    fn reads_the_proxmox_ve_version() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let version = pve_version(&fake.node()).unwrap().unwrap();
        assert_eq!((version.manager.as_str(), version.major), ("9.1.10", 9));
        assert_eq!(version.corosync.as_deref(), Some("3.1.10-pve3"));
        fake.write("/var/lib/dpkg/status", "");
        assert_eq!(pve_version(&fake.node()).unwrap(), None);
    }

    #[test]
    fn only_newer_versions_write_a_token_coefficient() {
        let coefficient_for = |version: &str| {
            let pve_cluster = Some(version.to_owned());
            token_coefficient(Some(&PveVersion { pve_cluster, ..PveVersion::default() }))
        };
        assert_eq!(
            ["9.1.6", "9.1.0", "10.0.1", "9.0.7", "8.1.2"].map(coefficient_for),
            [Some(125), Some(125), Some(125), None, None]
        );
        assert_eq!(token_coefficient(None), Some(125));
    }
}
