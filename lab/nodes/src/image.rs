//! Builds the node image, which adds units, configuration and the emulator to the `base` layer. The image is tagged
//! with the hash of its inputs. Nodes with disks use a separate image whose base layer also contains the Ceph packages.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};

use crate::base::short_digest;
use crate::engine::{self, client};
use crate::{base, layout, log_progress};

/// The path of the emulator on a node.
pub const EMULATOR: &str = "/usr/lib/pve-lab/pve-lab";
/// Path, mode and content of each file in `lab/image`.
const FILES: &[(&str, u32, &str)] = include!(concat!(env!("OUT_DIR"), "/recipe.rs"));

/// The inputs of an image, in addition to `lab/image`.
pub struct Recipe<'a> {
    /// Finds or builds the emulator.
    pub emulator: Box<dyn Fn() -> Result<PathBuf> + Send + Sync + 'a>,
    /// Additional Debian packages.
    pub packages: Vec<String>,
    /// A directory that caches the base layer for engines that start without images.
    pub cache: Option<PathBuf>,
    /// The Debian image in which the base layer is built.
    pub debian: Option<String>,
}

impl<'a> Recipe<'a> {
    /// Creates a recipe with the given emulator and no other settings.
    pub fn new(emulator: impl Fn() -> Result<PathBuf> + Send + Sync + 'a) -> Recipe<'a> {
        Recipe { emulator: Box::new(emulator), packages: Vec::new(), cache: None, debian: None }
    }

    /// Fails if a package name is not valid according to Debian Policy 5.6.7.
    pub fn check(&self) -> Result<()> {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "+-.".contains(c);
        for name in &self.packages {
            let is_valid = name.starts_with(char::is_alphanumeric) && name.chars().all(is_allowed);
            ensure!(
                is_valid,
                "{name:?} is not a valid Debian package name: specify each package as a separate list item"
            );
        }
        Ok(())
    }
}

/// The variant of the image that a node is created from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A node without storage disks.
    Plain,
    /// A node with the Ceph packages.
    Ceph,
    /// A node with the Ceph packages and its own kernel.
    VirtualMachine,
    /// A node with its own kernel and OpenZFS.
    ZfsVirtualMachine,
    /// A plain Debian server, with a repository that stands in for the Proxmox one.
    Debian,
    /// A plain Debian server with its own kernel.
    DebianVirtualMachine,
}

impl Kind {
    /// All image variants.
    pub const ALL: [Kind; 6] = [
        Kind::Plain,
        Kind::Ceph,
        Kind::VirtualMachine,
        Kind::ZfsVirtualMachine,
        Kind::Debian,
        Kind::DebianVirtualMachine,
    ];

    /// Returns the files that list the Debian packages of this variant.
    fn package_lists(self) -> &'static [&'static str] {
        match self {
            Kind::Plain => &["packages.txt"],
            Kind::Ceph => &["packages.txt", "ceph-packages.txt"],
            Kind::VirtualMachine => &["packages.txt", "ceph-packages.txt", "machine-packages.txt"],
            Kind::ZfsVirtualMachine => &["packages.txt", "machine-packages.txt", "zfs-packages.txt"],
            Kind::Debian => &["debian-packages.txt"],
            Kind::DebianVirtualMachine => &["debian-packages.txt", "machine-packages.txt"],
        }
    }

    /// Returns the name of this variant, as used in the lab's files and in Docker.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Plain => "node",
            Kind::Ceph => "ceph-node",
            Kind::VirtualMachine => "machine",
            Kind::ZfsVirtualMachine => "zfs-machine",
            Kind::Debian => "debian",
            Kind::DebianVirtualMachine => "debian-machine",
        }
    }
}

/// Builds the image if it is missing, removes outdated ones, and returns the image name. `dir` holds temporary files.
pub fn build(dir: &Path, recipe: &Recipe<'_>, kind: Kind) -> Result<String> {
    let files = image_files(&(recipe.emulator)()?)?;
    let packages = packages(recipe, kind);
    let base = base::name(&packages);
    let mut hash = Sha256::new();
    hash.update(base.clone() + embedded_file("Dockerfile"));
    for (path, mode, bytes) in &files {
        hash.update(format!("{path} {mode:o} {}\0", bytes.len()));
        hash.update(bytes);
    }
    let repository = format!("{}{}:", layout::prefix(), kind.name());
    let image = repository.clone() + &short_digest(hash);
    if engine::exists("image", &image) {
        return Ok(image);
    }
    fs::create_dir_all(dir).with_context(|| format!("can't create {}", dir.display()))?;
    base::ensure(dir, recipe.cache.as_deref(), recipe.debian.as_deref(), &packages)?;
    log_progress(&format!("building the image {image}"));
    let context = tempfile::tempdir()?;
    write_build_context(context.path(), &files)?;
    // Use the classic builder. It needs no plugin, and it is the only one that the engine in Debian 12 has.
    client(["build", "--quiet", "--force-rm", "--network", "none", "--tag", &image])
        .arg(format!("--build-arg=BASE={base}"))
        .arg(context.path())
        .env("DOCKER_BUILDKIT", "0")
        .read()?;
    // An image that a container still uses cannot be removed. The next build tries again.
    for old_image in engine::images()?
        .iter()
        .filter(|old_image| old_image.starts_with(&repository) && **old_image != image)
    {
        if client(["rmi", old_image]).succeeds() {
            log_progress(&format!("removed the outdated image {old_image}"));
        }
    }
    Ok(image)
}

/// Builds only the base layer of the image.
pub(crate) fn build_base(dir: &Path, recipe: &Recipe<'_>, kind: Kind) -> Result<()> {
    base::ensure(dir, recipe.cache.as_deref(), recipe.debian.as_deref(), &packages(recipe, kind))
}

fn embedded_file(name: &str) -> &'static str {
    FILES
        .iter()
        .find(|(path, ..)| *path == name)
        .expect("lab/image contains every file that this module refers to")
        .2
}

/// Returns the mmdebstrap arguments that select the packages of an image variant.
fn packages(recipe: &Recipe<'_>, kind: Kind) -> Vec<String> {
    let listed_packages = |kind: Kind| -> Vec<&str> {
        let lines = kind.package_lists().iter().flat_map(|list| embedded_file(list).lines()).map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
    };
    let additional: std::collections::BTreeSet<&str> = recipe.packages.iter().map(String::as_str).collect();
    let mut arguments =
        vec![format!("--include={}", [listed_packages(kind), Vec::from_iter(additional)].concat().join(" "))];
    if matches!(kind, Kind::Debian | Kind::DebianVirtualMachine) {
        arguments.push(format!(
            "--customize-hook=chroot \"$1\" sh -ec 'mkdir -p /srv/debian/partial; apt-get install --quiet=2 --download-only \
             --option Dir::Cache::archives=/srv/debian {} postfix open-iscsi'",
            listed_packages(Kind::Plain).join(" ")
        ));
    }
    arguments.extend((kind == Kind::ZfsVirtualMachine).then(|| "--components=main,contrib".to_owned()));
    arguments
}

/// Returns the files to copy into the root of the image: `rootfs`, the emulator, and the files that `setup.sh` needs.
fn image_files(emulator: &Path) -> Result<Vec<(String, u32, Vec<u8>)>> {
    let to_image_file = |(path, mode, text): &(&str, u32, &str)| {
        let path = path
            .strip_prefix("rootfs/")
            .map_or_else(|| format!("usr/lib/pve-lab/image/{path}"), str::to_owned);
        (path, *mode, text.as_bytes().to_vec())
    };
    let emulator_binary =
        fs::read(emulator).with_context(|| format!("can't read the emulator {}", emulator.display()))?;
    let generated = [
        (EMULATOR[1..].to_owned(), 0o755, emulator_binary),
        ("usr/lib/pve-lab/lab.env".to_owned(), 0o644, layout::environment().into_bytes()),
    ];
    Ok(FILES.iter().map(to_image_file).chain(generated).collect())
}

/// Writes the build context. Modes are set explicitly, regardless of the umask, because the directories in the image
/// inherit them.
fn write_build_context(context: &Path, files: &[(String, u32, Vec<u8>)]) -> Result<()> {
    fs::write(context.join("Dockerfile"), embedded_file("Dockerfile"))?;
    for (path, mode, bytes) in files {
        let path = context.join("root").join(path);
        fs::create_dir_all(path.parent().unwrap_or(context))?;
        fs::write(&path, bytes).with_context(|| format!("can't write {}", path.display()))?;
        fs::set_permissions(&path, Permissions::from_mode(*mode))?;
        for directory in path.ancestors().skip(1).take_while(|directory| *directory != context) {
            fs::set_permissions(directory, Permissions::from_mode(0o755))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recipe_with(names: &[&str]) -> Recipe<'static> {
        let packages = names.iter().map(|name| (*name).to_owned()).collect();
        Recipe { packages, ..Recipe::new(|| Ok(PathBuf::new())) }
    }

    #[test]
    fn the_order_of_additional_packages_does_not_matter() {
        for kind in Kind::ALL {
            assert_eq!(
                packages(&recipe_with(&["jq", "bc", "jq"]), kind),
                packages(&recipe_with(&["bc", "jq"]), kind)
            );
        }
        assert!(packages(&recipe_with(&["jq"]), Kind::Plain)[0].ends_with(" less jq"));
    }

    #[test]
    fn invalid_package_names_are_refused() {
        assert!(recipe_with(&["g++", "python3.13", "0ad"]).check().is_ok());
        for name in ["", "-o", "a b", "a';b", "./local.deb", "?essential", "Jq"] {
            assert!(recipe_with(&[name]).check().is_err(), "{name}");
        }
    }
}
