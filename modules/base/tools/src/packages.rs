//! Queries the installed packages by reading dpkg's status file. dpkg or apt-get is run only for information that is
//! not in the file.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::facts::PveVersion;
use formats::package::{InstallState, InstalledPackage, PackageSpec};
use host::{Cmd, Node};

/// The supported major versions of Proxmox VE. Version 9 is tested; 7 and 8 are supported on a best-effort basis.
pub const SUPPORTED_MAJORS: std::ops::RangeInclusive<u32> = 7..=9;
/// The newest release of Proxmox VE whose changes this collection takes into account, as its major and minor number.
pub const NEWEST_KNOWN_RELEASE: [u32; 2] = [9, 3];
const DPKG_STATUS: &str = "/var/lib/dpkg/status";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the version of each of the given packages that is installed.
pub fn versions(node: &Node, names: &[&str]) -> anyhow::Result<BTreeMap<String, String>> {
    Ok(parse(&node.read(DPKG_STATUS)?.unwrap_or_default(), names))
}

/// Returns the names of all installed packages.
pub fn installed_names(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(installed(&node.read(DPKG_STATUS)?.unwrap_or_default())
        .iter()
        .map(|package| package.name.to_owned())
        .collect())
}

/// Returns the requested packages that are not installed. They are specified in apt-get's syntax.
pub fn missing(node: &Node, requested: &[String]) -> anyhow::Result<Vec<String>> {
    let status = node.read(DPKG_STATUS)?.unwrap_or_default();
    let installed = installed(&status);
    let mut missing = Vec::new();
    for spec in requested {
        let is_present = match PackageSpec::parse(spec).install_state(&installed) {
            InstallState::Installed => true,
            InstallState::Missing => false,
            InstallState::InstalledIfAtLeast(version, minimum) => is_at_least(node, version, minimum)?,
            InstallState::Unknown => is_satisfied(node, spec)?,
        };
        if !is_present {
            missing.push(spec.clone());
        }
    }
    Ok(missing)
}

/// Whether `version` is the same as or newer than `minimum`, by dpkg's rules.
pub fn is_at_least(node: &Node, version: &str, minimum: &str) -> anyhow::Result<bool> {
    Ok(node.run(&Cmd::new("dpkg", ["--compare-versions", version, "ge", minimum], TIMEOUT))?.is_success())
}

/// Whether apt-get would install nothing for this request. A simulation prints a line starting with "Inst" for each
/// package that it would install.
fn is_satisfied(node: &Node, spec: &str) -> anyhow::Result<bool> {
    let args = ["--simulate", "install", "--no-install-recommends", "--", spec];
    let output = node.run(&Cmd::new("apt-get", args, TIMEOUT))?;
    Ok(output.is_success() && !output.stdout.lines().any(|line| line.starts_with("Inst ")))
}

/// Parses all installed packages from dpkg's status file.
fn installed(status: &str) -> Vec<InstalledPackage<'_>> {
    let mut packages = Vec::new();
    for paragraph in status.split("\n\n") {
        let (mut package, mut is_installed) = (InstalledPackage::default(), false);
        for line in paragraph.lines() {
            let Some((key, value)) = line.split_once(": ") else { continue };
            let value = value.trim();
            match key {
                "Package" => package.name = value,
                "Version" => package.version = value,
                "Architecture" => package.architecture = value,
                "Status" => is_installed = value.ends_with(" ok installed"),
                // Each entry may have a version, as in `time-daemon (= 1)`.
                "Provides" => {
                    let names = value.split(',').filter_map(|name| name.split_whitespace().next());
                    package.provides = names.map(|name| name.split(':').next().unwrap_or(name)).collect();
                }
                _ => {}
            }
        }
        if is_installed {
            packages.push(package);
        }
    }
    packages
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
    let status = node.read(DPKG_STATUS)?.unwrap_or_default();
    let is_match =
        |paragraph: &&str| paragraph.lines().any(|line| line.strip_prefix("Package: ") == Some(name));
    let paragraph = status.split("\n\n").find(is_match);
    let field = |key: &str| paragraph?.lines().find_map(|line| line.strip_prefix(key));
    let is_absent = |status: &&str| status.ends_with("config-files") || status.ends_with("not-installed");
    Ok(field("Status: ").filter(|status| !is_absent(status)).and(field("Version: ")).map(str::to_owned))
}

/// Lists the packages that an interrupted installation or upgrade has left unpacked, half-installed or half-configured.
pub fn unfinished(node: &Node) -> anyhow::Result<Vec<String>> {
    let status = node.read(DPKG_STATUS)?.unwrap_or_default();
    let mut packages = Vec::new();
    let mut package = "";
    for line in status.lines() {
        if let Some(name) = line.strip_prefix("Package: ") {
            package = name.trim();
        } else if let Some(status_fields) = line.strip_prefix("Status: ") {
            let state = status_fields.split_whitespace().nth(2).unwrap_or_default();
            if ["unpacked", "half-configured", "half-installed"].contains(&state) {
                packages.push(package.to_owned());
            }
        }
    }
    Ok(packages)
}

/// Lists the packages that are on hold, which apt does not update.
pub fn held(node: &Node) -> anyhow::Result<Vec<String>> {
    let status = node.read(DPKG_STATUS)?.unwrap_or_default();
    let held = status.split("\n\n").filter(|paragraph| paragraph.contains("\nStatus: hold ok installed"));
    let names =
        held.filter_map(|paragraph| paragraph.lines().find_map(|line| line.strip_prefix("Package: ")));
    Ok(names.map(str::to_owned).collect())
}

/// Whether a package has been removed and only its configuration files remain.
pub fn is_removed(node: &Node, name: &str) -> anyhow::Result<bool> {
    let status = node.read(DPKG_STATUS)?.unwrap_or_default();
    let heading = format!("Package: {name}");
    let mut lines = status.lines().skip_while(|line| *line != heading).take_while(|line| !line.is_empty());
    Ok(lines.any(|line| line.starts_with("Status: ") && line.ends_with(" config-files")))
}

/// Returns the major number of a version, ignoring any epoch.
pub fn major(version: &str) -> Option<u32> {
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    version.split(['.', '-', '~', '+']).next()?.parse().ok()
}

/// Returns the `token_coefficient` that `pvecm create` writes by default: 125 since pve-cluster 9.1.0, and none before
/// that.
pub fn token_coefficient(version: Option<&PveVersion>) -> Option<u32> {
    let cluster_version = version.and_then(|version| version.pve_cluster.as_deref()).unwrap_or("9.1.0");
    let mut numbers =
        cluster_version.split(['.', '-', '~', '+']).map(|component| component.parse().unwrap_or(0));
    let version: (u32, u32) = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    (version >= (9, 1)).then_some(125)
}

/// Parses the versions of the given packages from dpkg's status file. Only `install ok installed` counts, because a
/// removed package keeps its paragraph.
fn parse(status: &str, names: &[&str]) -> BTreeMap<String, String> {
    let mut packages = BTreeMap::new();
    let (mut package, mut is_installed) = ("", false);
    for line in status.lines() {
        // The file is about a megabyte in size, so lines are filtered by their first byte.
        match line.as_bytes().first() {
            Some(b'P') => {
                if let Some(name) = line.strip_prefix("Package: ") {
                    (package, is_installed) = (name.trim(), false);
                }
            }
            Some(b'S') => is_installed |= line.trim_end() == "Status: install ok installed",
            Some(b'V') if is_installed && names.contains(&package) => {
                if let Some(version) = line.strip_prefix("Version: ") {
                    packages.insert(package.to_owned(), version.trim().to_owned());
                }
            }
            _ => {}
        }
    }
    packages
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_installed_packages_have_a_version() {
        let status = "Package: pve-manager\nStatus: deinstall ok config-files\nVersion: 8.4.1\n\n\
                      Package: corosync\nStatus: install ok installed\nPriority: optional\nVersion: 3.1.10-pve3\n\
                      Description: of\n Version: 9\n";
        let packages = parse(status, &["pve-manager", "corosync"]);
        assert_eq!(packages, BTreeMap::from([("corosync".to_owned(), "3.1.10-pve3".to_owned())]));
    }

    #[test]
    fn installed_package_lists_what_it_provides() {
        let status = "Package: ntp\nStatus: deinstall ok config-files\nProvides: time-daemon\n\nPackage: chrony\nStatus: hold ok \
                      installed\nArchitecture: amd64\nVersion: 4.6.1-3\nProvides: time-daemon (= 1), ntp-client\nDescription: of\n a \
                      Package: x\n";
        let chrony = InstalledPackage {
            name: "chrony",
            version: "4.6.1-3",
            architecture: "amd64",
            provides: vec!["time-daemon", "ntp-client"],
        };
        assert_eq!(installed(status), [chrony]);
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
    fn major_version_is_the_first_number_after_the_epoch() {
        assert_eq!(
            (major("9.1.10"), major("1:8.2-1"), major("10~rc1"), major("x")),
            (Some(9), Some(8), Some(10), None)
        );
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
