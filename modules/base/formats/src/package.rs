//! A package as apt-get(8) takes it from people: a name, also one that other packages provide, with an architecture, a version or a
//! release. Pure.

/// An installed package, by dpkg's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Installed<'t> {
    /// Its name.
    pub name: &'t str,
    /// Its version.
    pub version: &'t str,
    /// Its architecture, or `all`.
    pub architecture: &'t str,
    /// Other names by which it is known.
    pub provides: Vec<&'t str>,
}

/// A package that is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted<'t> {
    name: &'t str,
    architecture: Option<&'t str>,
    demand: Demand<'t>,
}

/// Which of its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Demand<'t> {
    Any,
    /// This one, or one that begins like this before an asterisk.
    Version(&'t str),
    /// This one or a later one, as Ansible's own module for apt has it.
    Least(&'t str),
    /// The one of a release, which only apt knows.
    Release,
}

/// Whether a package is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing<'t> {
    /// It is.
    There,
    /// It is not.
    Missing,
    /// If this version is not older than that one.
    IfLeast(&'t str, &'t str),
    /// apt has to be asked.
    Unknown,
}

impl<'t> Wanted<'t> {
    /// Reads `NAME[:ARCHITECTURE][=VERSION|>=VERSION|/RELEASE]`.
    pub fn read(text: &'t str) -> Self {
        let (package, demand) = if let Some((package, version)) = text.split_once(">=") {
            (package, Demand::Least(version.trim()))
        } else if let Some((package, version)) = text.split_once('=') {
            (package, Demand::Version(version.trim()))
        } else if let Some((package, _)) = text.split_once('/') {
            (package, Demand::Release)
        } else {
            (text, Demand::Any)
        };
        let (name, architecture) = match package.trim().split_once(':') {
            Some((name, architecture)) => (name, Some(architecture)),
            None => (package.trim(), None),
        };
        Self { name, architecture, demand }
    }

    /// Looks for it among what is installed.
    pub fn among(&self, installed: &[Installed<'t>]) -> Standing<'t> {
        // A pattern is apt's to expand.
        if self.demand == Demand::Release || self.name.contains(['*', '?', '^', '$']) {
            return Standing::Unknown;
        }
        let own = installed.iter().find(|found| found.name == self.name && self.is_for(found.architecture));
        match (self.demand, own) {
            (Demand::Any | Demand::Release, Some(_)) => Standing::There,
            (Demand::Any | Demand::Release, None) => {
                let is_it = |found: &&Installed<'_>| found.provides.contains(&self.name);
                installed.iter().find(is_it).map_or(Standing::Missing, |_| Standing::There)
            }
            (Demand::Version(wanted), Some(found)) => {
                let is_it = match wanted.strip_suffix('*') {
                    Some(begin) => found.version.starts_with(begin),
                    None => found.version == wanted,
                };
                if is_it { Standing::There } else { Standing::Missing }
            }
            (Demand::Least(wanted), Some(found)) => Standing::IfLeast(found.version, wanted),
            (Demand::Version(_) | Demand::Least(_), None) => Standing::Missing,
        }
    }

    /// The same for apt-get, which knows no least version.
    pub fn for_apt(text: &str) -> &str {
        text.split_once(">=").map_or(text, |(package, _)| package.trim())
    }

    fn is_for(&self, architecture: &str) -> bool {
        self.architecture
            .is_none_or(|wanted| ["any", "native", architecture].contains(&wanted) || architecture == "all")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_is_there_by_whatever_apt_calls_it() {
        let chrony = Installed {
            name: "chrony",
            version: "4.6.1-3",
            architecture: "amd64",
            provides: vec!["time-daemon"],
        };
        let installed = [chrony, Installed { name: "tzdata", architecture: "all", ..Installed::default() }];
        let standing = |text| Wanted::read(text).among(&installed);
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
            assert_eq!(standing(text), Standing::There, "{text}");
        }
        for text in
            ["ntp", "chron", "chrony:i386", "chrony=4.5*", "chrony=4.6.1", "time-daemon=4.6*", "ntp>=1"]
        {
            assert_eq!(standing(text), Standing::Missing, "{text}");
        }
        for text in ["chrony/trixie-backports", "chron*"] {
            assert_eq!(standing(text), Standing::Unknown, "{text}");
        }
        assert_eq!(standing("chrony>=4.5"), Standing::IfLeast("4.6.1-3", "4.5"));
        assert_eq!(
            (Wanted::for_apt("chrony>=4.5"), Wanted::for_apt("chrony=4.6*")),
            ("chrony", "chrony=4.6*")
        );
    }
}
