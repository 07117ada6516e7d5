//! Package specifications as accepted by apt-get(8): a real or virtual package name with an optional architecture,
//! version or release.

/// An installed package according to the dpkg status file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstalledPackage<'t> {
    /// The package name.
    pub name: &'t str,
    /// The installed version.
    pub version: &'t str,
    /// The architecture, or `all`.
    pub architecture: &'t str,
    /// The virtual packages that this package provides.
    pub provides: Vec<&'t str>,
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
pub enum InstallState<'t> {
    /// A matching package is installed.
    Installed,
    /// No matching package is installed.
    Missing,
    /// The package matches if the installed version (first) is not older than the required version (second).
    InstalledIfAtLeast(&'t str, &'t str),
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
    pub fn install_state(&self, installed: &[InstalledPackage<'t>]) -> InstallState<'t> {
        // Only apt can expand a pattern.
        if self.constraint == VersionConstraint::Release || self.name.contains(['*', '?', '^', '$']) {
            return InstallState::Unknown;
        }
        let package = installed.iter().find(|candidate| {
            candidate.name == self.name && self.matches_architecture(candidate.architecture)
        });
        match (self.constraint, package) {
            (VersionConstraint::Any | VersionConstraint::Release, Some(_)) => InstallState::Installed,
            (VersionConstraint::Any | VersionConstraint::Release, None) => {
                let is_provider = |candidate: &&InstalledPackage<'_>| candidate.provides.contains(&self.name);
                installed.iter().find(is_provider).map_or(InstallState::Missing, |_| InstallState::Installed)
            }
            (VersionConstraint::Version(requested), Some(candidate)) => {
                let is_match = match requested.strip_suffix('*') {
                    Some(prefix) => candidate.version.starts_with(prefix),
                    None => candidate.version == requested,
                };
                if is_match { InstallState::Installed } else { InstallState::Missing }
            }
            (VersionConstraint::AtLeast(requested), Some(candidate)) => {
                InstallState::InstalledIfAtLeast(candidate.version, requested)
            }
            (VersionConstraint::Version(_) | VersionConstraint::AtLeast(_), None) => InstallState::Missing,
        }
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
        let chrony = InstalledPackage {
            name: "chrony",
            version: "4.6.1-3",
            architecture: "amd64",
            provides: vec!["time-daemon"],
        };
        let installed =
            [chrony, InstalledPackage { name: "tzdata", architecture: "all", ..InstalledPackage::default() }];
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
        ] {
            assert_eq!(state(text), InstallState::Installed, "{text}");
        }
        for text in
            ["ntp", "chron", "chrony:i386", "chrony=4.5*", "chrony=4.6.1", "time-daemon=4.6*", "ntp>=1"]
        {
            assert_eq!(state(text), InstallState::Missing, "{text}");
        }
        for text in ["chrony/trixie-backports", "chron*"] {
            assert_eq!(state(text), InstallState::Unknown, "{text}");
        }
        assert_eq!(state("chrony>=4.5"), InstallState::InstalledIfAtLeast("4.6.1-3", "4.5"));
        assert_eq!(
            (PackageSpec::for_apt("chrony>=4.5"), PackageSpec::for_apt("chrony=4.6*")),
            ("chrony", "chrony=4.6*")
        );
    }
}
