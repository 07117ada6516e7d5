//! The packages in dpkg's status file, and package specifications as accepted by apt-get(8): a real or virtual package
//! name with an optional architecture, version or release.

use crate::package_version;

/// A package in dpkg's status file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Package<'t> {
    /// The package name.
    pub name: &'t str,
    /// The version.
    pub version: &'t str,
    /// The state, such as `installed`, `unpacked` or `config-files` (dpkg(1), "Package states").
    pub state: &'t str,
    /// Whether the package is on hold, so that apt does not update it.
    pub is_held: bool,
    architecture: &'t str,
    /// The virtual packages, as in `time-daemon (= 1), ntp-client`.
    provides: &'t str,
}

impl<'t> Package<'t> {
    /// Parses dpkg's status file, in which a removed package keeps its paragraph.
    pub fn parse_all(status: &'t str) -> Vec<Self> {
        let mut packages: Vec<Self> = Vec::new();
        // The file is about a megabyte in size, so lines are filtered by their first byte.
        let lines = status.lines().filter(|line| line.starts_with(['P', 'S', 'V', 'A']));
        for (key, value) in lines.filter_map(|line| line.split_once(':')) {
            let value = value.trim();
            match (key, packages.last_mut()) {
                ("Package", _) => packages.push(Self { name: value, ..Self::default() }),
                ("Version", Some(package)) => package.version = value,
                ("Architecture", Some(package)) => package.architecture = value,
                ("Provides", Some(package)) => package.provides = value,
                ("Status", Some(package)) => {
                    package.is_held = value.starts_with("hold ");
                    package.state = value.rsplit(' ').next().unwrap_or_default();
                }
                _ => {}
            }
        }
        packages
    }

    /// Returns whether the package is unpacked and configured.
    pub fn is_installed(&self) -> bool {
        self.state == "installed"
    }

    fn provides(&self, name: &str) -> bool {
        self.provides.split(',').any(|entry| entry.trim().split([' ', ':']).next() == Some(name))
    }
}

/// The specification of a requested package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackageSpec<'t> {
    name: &'t str,
    architecture: Option<&'t str>,
    constraint: VersionConstraint<'t>,
}

/// The versions that satisfy a specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VersionConstraint<'t> {
    Any,
    /// Exactly this version or, if it ends with an asterisk, any version with this prefix.
    Version(&'t str),
    /// This version or a later one, as in Ansible's own apt module.
    AtLeast(&'t str),
    /// The version in a particular release, which only apt can determine.
    Release,
}

/// Whether a requested package is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstallState {
    /// A matching package is installed.
    Installed,
    /// No matching package is installed.
    Missing,
    /// Only apt can determine whether the package is installed.
    Unknown,
}

impl<'t> PackageSpec<'t> {
    /// Parses `NAME[:ARCHITECTURE][=VERSION|>=VERSION|/RELEASE]`.
    pub fn parse(text: &'t str) -> Self {
        let (package, constraint) = if let Some((package, version)) = text.split_once(">=") {
            (package, VersionConstraint::AtLeast(version.trim()))
        } else if let Some((package, version)) = text.split_once('=') {
            (package, VersionConstraint::Version(version.trim()))
        } else if let Some((package, _)) = text.split_once('/') {
            (package, VersionConstraint::Release)
        } else {
            (text, VersionConstraint::Any)
        };
        let (name, architecture) = match package.trim().split_once(':') {
            Some((name, architecture)) => (name, Some(architecture)),
            None => (package.trim(), None),
        };
        Self { name, architecture, constraint }
    }

    /// Determines whether one of the installed packages satisfies the specification.
    pub fn install_state(&self, installed: &[Package<'_>]) -> InstallState {
        // Only apt can expand a pattern.
        if self.constraint == VersionConstraint::Release || self.name.contains(['*', '?', '^', '$']) {
            return InstallState::Unknown;
        }
        let package = installed.iter().find(|candidate| {
            candidate.name == self.name && self.matches_architecture(candidate.architecture)
        });
        let is_match = match (self.constraint, package) {
            (VersionConstraint::Any | VersionConstraint::Release, _) => {
                package.is_some() || installed.iter().any(|candidate| candidate.provides(self.name))
            }
            (VersionConstraint::Version(requested), Some(candidate)) => match requested.strip_suffix('*') {
                Some(prefix) => candidate.version.starts_with(prefix),
                None => candidate.version == requested,
            },
            (VersionConstraint::AtLeast(minimum), Some(candidate)) => {
                package_version::is_at_least(candidate.version, minimum)
            }
            (VersionConstraint::Version(_) | VersionConstraint::AtLeast(_), None) => false,
        };
        if is_match { InstallState::Installed } else { InstallState::Missing }
    }

    /// Strips any minimum version from a specification, because apt-get does not accept one.
    pub fn for_apt(text: &str) -> &str {
        text.split_once(">=").map_or(text, |(package, _)| package.trim())
    }

    fn matches_architecture(&self, architecture: &str) -> bool {
        self.architecture.is_none_or(|requested| {
            ["any", "native", architecture].contains(&requested) || architecture == "all"
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installed_package_matches_every_notation_that_apt_accepts() {
        let installed = Package::parse_all(
            "Package: chrony\nStatus: hold ok installed\nArchitecture: amd64\nVersion: 4.6.1-3\nProvides: ntp-client, \
             time-daemon (= 1)\nDescription: of\n Version: 9\n\nPackage: tzdata\nArchitecture: all\n",
        );
        let state = |text| PackageSpec::parse(text).install_state(&installed);
        for text in [
            "chrony",
            "time-daemon",
            "chrony:amd64",
            "chrony:native",
            "tzdata:amd64",
            "chrony=4.6*",
            "chrony=4.6.1-3",
            "chrony:amd64=4.6*",
            "chrony>=4.5",
        ] {
            assert_eq!(state(text), InstallState::Installed, "{text}");
        }
        for text in [
            "ntp",
            "chron",
            "chrony:i386",
            "chrony=4.5*",
            "chrony=4.6.1",
            "time-daemon=4.6*",
            "ntp>=1",
            "chrony>=4.10",
        ] {
            assert_eq!(state(text), InstallState::Missing, "{text}");
        }
        for text in ["chrony/trixie-backports", "chron*"] {
            assert_eq!(state(text), InstallState::Unknown, "{text}");
        }
        assert_eq!(
            (PackageSpec::for_apt("chrony>=4.5"), PackageSpec::for_apt("chrony=4.6*")),
            ("chrony", "chrony=4.6*")
        );
    }
}
