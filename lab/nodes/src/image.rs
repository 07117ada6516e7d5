//! The node image: units, configuration and the emulator over a `base`. It is tagged with the hash of what went in. Nodes with
//! disks have an image of their own, whose Debian has Ceph's packages too.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};

use crate::base::short;
use crate::engine::{self, client};
use crate::{base, layout, say};

/// Where a node has the emulator.
pub const EMULATOR: &str = "/usr/lib/pve-lab/pve-lab";
/// Path, mode and text of each file of `lab/image`.
const FILES: &[(&str, u32, &str)] = include!(concat!(env!("OUT_DIR"), "/recipe.rs"));

/// What goes into an image beside `lab/image`.
pub struct Recipe<'a> {
    /// Finds or builds the emulator.
    pub emulator: Box<dyn Fn() -> Result<PathBuf> + Send + Sync + 'a>,
    /// Further packages of Debian.
    pub packages: Vec<String>,
    /// A folder that keeps the base layer for engines that begin empty.
    pub cache: Option<PathBuf>,
    /// The image of Debian in which the base layer is made.
    pub debian: Option<String>,
}

impl<'a> Recipe<'a> {
    /// With nothing but an emulator.
    pub fn new(emulator: impl Fn() -> Result<PathBuf> + Send + Sync + 'a) -> Recipe<'a> {
        Recipe { emulator: Box::new(emulator), packages: Vec::new(), cache: None, debian: None }
    }

    /// Refuses a package whose name Debian does not allow (Debian Policy 5.6.7).
    pub fn check(&self) -> Result<()> {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "+-.".contains(c);
        for name in &self.packages {
            let is_name = name.starts_with(char::is_alphanumeric) && name.chars().all(is_allowed);
            ensure!(
                is_name,
                "{name:?} is not the name of a Debian package: give each name as an item of its own"
            );
        }
        Ok(())
    }
}

/// What a node is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A node that uses no storage of its own.
    Plain,
    /// A node with Ceph's packages.
    Ceph,
    /// The same with a kernel of its own.
    Machine,
    /// A server with plain Debian, and a repository that stands in for Proxmox's.
    Debian,
    /// The same with a kernel of its own.
    DebianMachine,
}

impl Kind {
    /// Each of them.
    pub const ALL: [Kind; 5] = [Kind::Plain, Kind::Ceph, Kind::Machine, Kind::Debian, Kind::DebianMachine];

    /// Files that list its Debian packages.
    fn lists(self) -> &'static [&'static str] {
        match self {
            Kind::Plain => &["packages.txt"],
            Kind::Ceph => &["packages.txt", "ceph-packages.txt"],
            Kind::Machine => &["packages.txt", "ceph-packages.txt", "machine-packages.txt"],
            Kind::Debian => &["debian-packages.txt"],
            Kind::DebianMachine => &["debian-packages.txt", "machine-packages.txt"],
        }
    }

    /// Its name in the lab's files and in Docker.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Plain => "node",
            Kind::Ceph => "ceph-node",
            Kind::Machine => "machine",
            Kind::Debian => "debian",
            Kind::DebianMachine => "debian-machine",
        }
    }
}

/// Builds what is missing and removes what is outdated. Returns the image's name. `dir` is for files on the way.
pub fn build(dir: &Path, recipe: &Recipe<'_>, kind: Kind) -> Result<String> {
    let files = content(&(recipe.emulator)()?)?;
    let packages = packages(recipe, kind);
    let base = base::name(&packages);
    let mut hash = Sha256::new();
    hash.update(base.clone() + text("Dockerfile"));
    for (path, mode, bytes) in &files {
        hash.update(format!("{path} {mode:o} {}\0", bytes.len()));
        hash.update(bytes);
    }
    let repository = format!("{}{}:", layout::prefix(), kind.name());
    let image = repository.clone() + &short(hash);
    if engine::exists("image", &image) {
        return Ok(image);
    }
    fs::create_dir_all(dir).with_context(|| format!("can't make {}", dir.display()))?;
    base::ensure(dir, recipe.cache.as_deref(), recipe.debian.as_deref(), &packages)?;
    say(&format!("making the image {image}"));
    let context = tempfile::tempdir()?;
    write(context.path(), &files)?;
    // The classic builder: it needs no plugin, and the engine of Debian 12 has no other.
    client(["build", "--quiet", "--force-rm", "--network", "none", "--tag", &image])
        .arg(format!("--build-arg=BASE={base}"))
        .arg(context.path())
        .env("DOCKER_BUILDKIT", "0")
        .read()?;
    // One that a container still uses refuses: it goes the next time.
    for old in engine::images()?.iter().filter(|old| old.starts_with(&repository) && **old != image) {
        if client(["rmi", old]).succeeds() {
            say(&format!("removed the outdated image {old}"));
        }
    }
    Ok(image)
}

/// Makes only the layer below the image.
pub(crate) fn build_base(dir: &Path, recipe: &Recipe<'_>, kind: Kind) -> Result<()> {
    base::ensure(dir, recipe.cache.as_deref(), recipe.debian.as_deref(), &packages(recipe, kind))
}

fn text(name: &str) -> &'static str {
    FILES.iter().find(|(path, ..)| *path == name).expect("lab/image has what this file names").2
}

/// The arguments by which mmdebstrap gets the packages of a kind of node.
fn packages(recipe: &Recipe<'_>, kind: Kind) -> Vec<String> {
    let listed = |kind: Kind| -> Vec<&str> {
        let lines = kind.lists().iter().flat_map(|list| text(list).lines()).map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
    };
    let own: std::collections::BTreeSet<&str> = recipe.packages.iter().map(String::as_str).collect();
    let mut arguments = vec![format!("--include={}", [listed(kind), Vec::from_iter(own)].concat().join(" "))];
    if matches!(kind, Kind::Debian | Kind::DebianMachine) {
        arguments.push(format!(
            "--customize-hook=chroot \"$1\" sh -ec 'mkdir -p /srv/debian/partial; apt-get install --quiet=2 --download-only \
             --option Dir::Cache::archives=/srv/debian {} postfix open-iscsi'",
            listed(Kind::Plain).join(" ")
        ));
    }
    arguments
}

/// What goes to the root of the image: `rootfs`, the emulator, and what the set-up reads.
fn content(emulator: &Path) -> Result<Vec<(String, u32, Vec<u8>)>> {
    let placed = |(path, mode, text): &(&str, u32, &str)| {
        let path = path
            .strip_prefix("rootfs/")
            .map_or_else(|| format!("usr/lib/pve-lab/image/{path}"), str::to_owned);
        (path, *mode, text.as_bytes().to_vec())
    };
    let program =
        fs::read(emulator).with_context(|| format!("can't read the emulator {}", emulator.display()))?;
    let more = [
        (EMULATOR[1..].to_owned(), 0o755, program),
        ("usr/lib/pve-lab/lab.env".to_owned(), 0o644, layout::environment().into_bytes()),
    ];
    Ok(FILES.iter().map(placed).chain(more).collect())
}

/// Modes are set, whatever the umask: the image's own folders take them over.
fn write(context: &Path, files: &[(String, u32, Vec<u8>)]) -> Result<()> {
    fs::write(context.join("Dockerfile"), text("Dockerfile"))?;
    for (path, mode, bytes) in files {
        let path = context.join("root").join(path);
        fs::create_dir_all(path.parent().unwrap_or(context))?;
        fs::write(&path, bytes).with_context(|| format!("can't write {}", path.display()))?;
        fs::set_permissions(&path, Permissions::from_mode(*mode))?;
        for folder in path.ancestors().skip(1).take_while(|folder| *folder != context) {
            fs::set_permissions(folder, Permissions::from_mode(0o755))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(names: &[&str]) -> Recipe<'static> {
        let packages = names.iter().map(|name| (*name).to_owned()).collect();
        Recipe { packages, ..Recipe::new(|| Ok(PathBuf::new())) }
    }

    #[test]
    fn further_packages_count_in_no_order() {
        for kind in Kind::ALL {
            assert_eq!(packages(&with(&["jq", "bc", "jq"]), kind), packages(&with(&["bc", "jq"]), kind));
        }
        assert!(packages(&with(&["jq"]), Kind::Plain)[0].ends_with(" less jq"));
    }

    #[test]
    fn what_is_no_package_is_refused() {
        assert!(with(&["g++", "python3.13", "0ad"]).check().is_ok());
        for name in ["", "-o", "a b", "a';b", "./local.deb", "?essential", "Jq"] {
            assert!(with(&[name]).check().is_err(), "{name}");
        }
    }
}
