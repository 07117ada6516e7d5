//! The node image, in two layers: Debian (slow, made again only when its recipe changes) and over it units,
//! configuration and the emulator (quick). Each is tagged with the hash of what went in. Nodes with disks have an image
//! of their own, whose Debian has Ceph's packages too.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use sha2::{Digest, Sha256};

use super::docker::{self, docker};
use super::layout;
use super::say;
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::tree::{self, Tree};
use xtask::{stage, tool};

pub(super) const SUITE: &str = "trixie";
pub(super) const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
const RECIPE: &str = "lab/image";

/// Arguments of mmdebstrap besides packages, suite, output and mirror: part of the base layer's hash.
const BASE_ARGS: &[&str] = &[
    "--variant=minbase",
    "--architectures=amd64",
    "--aptopt=APT::Install-Recommends \"false\"",
    "--aptopt=Acquire::Languages \"none\"",
    "--dpkgopt=path-exclude=/usr/share/man/*",
    "--dpkgopt=path-exclude=/usr/share/doc/*",
    "--dpkgopt=path-exclude=/usr/share/locale/*",
];

/// The layer that labs share.
const BASE: &str = "sddc-pve-base";

/// How the machine's apt reaches its mirror must not stay in the image.
const FORGET: &str = "--customize-hook=rm -f \"$1\"/etc/apt/apt.conf.d/99mmdebstrap \"$1\"/etc/apt/sources.list \
                      \"$1\"/etc/apt/sources.list.d/*";

/// A fresh node can make no OSD: `pveceph install` finds what it lacks on the node, as there is no mirror.
const HELD_BACK: &str = "--customize-hook=[ ! -e \"$1\"/usr/sbin/ceph-volume ] || chroot \"$1\" sh -ec 'mkdir /srv/repository; cd \
                         /srv/repository; apt-get download ceph ceph-osd ceph-volume; dpkg --purge ceph ceph-osd ceph-volume'";

/// What a node is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A node that uses no storage of its own.
    Plain,
    /// A node with Ceph's packages.
    Ceph,
    /// The same with a kernel of its own.
    Machine,
}

impl Kind {
    /// Each of them.
    pub const ALL: [Kind; 3] = [Kind::Plain, Kind::Ceph, Kind::Machine];

    /// Files that list its Debian packages.
    fn lists(self) -> &'static [&'static str] {
        match self {
            Kind::Plain => &["packages.txt"],
            Kind::Ceph => &["packages.txt", "ceph-packages.txt"],
            Kind::Machine => &["packages.txt", "ceph-packages.txt", "machine-packages.txt"],
        }
    }

    /// Its name in the lab's files and in Docker.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Plain => "node",
            Kind::Ceph => "ceph-node",
            Kind::Machine => "machine",
        }
    }
}

/// Builds what is missing and removes what is outdated. Returns the image's name.
pub fn build(project: &Project, emulator: Option<&Path>, kind: Kind) -> Result<String> {
    let emulator = match emulator {
        Some(path) => path.to_owned(),
        None => emulator_of(project)?,
    };
    let recipe = project.path(RECIPE);
    let context = project.lab().join("context");
    fs::create_dir_all(project.lab())?;
    let environment = project.lab().join("lab.env");
    fs::write(&environment, layout::environment())?;
    let mut tree = assemble(&recipe, &emulator)?;
    tree.put_file("usr/lib/pve-lab/lab.env", &environment)?;
    tree.place(&context)?;
    // The other kind's layers are as good as before: they stay for the next lab that asks for them.
    let mut current = Vec::new();
    for other in Kind::ALL {
        let (base, _) = base(&recipe, other)?;
        let hash = image_hash(&base, &recipe, &context)?;
        current.extend([base, format!("{}{}:{hash}", layout::prefix(), other.name())]);
    }
    let (base, packages) = base(&recipe, kind)?;
    let image = format!("{}{}:{}", layout::prefix(), kind.name(), image_hash(&base, &recipe, &context)?);
    if !docker::exists("image", &image) {
        if !docker::exists("image", &base) {
            build_base(project, &base, &packages)?;
        }
        build_top(&image, &base, &recipe, &context)?;
    }
    fs::remove_dir_all(&context)?;
    remove_outdated(&current)?;
    Ok(image)
}

fn build_emulator(project: &Project) -> Result<PathBuf> {
    say("building the emulator pve-lab");
    // The very program that the contract tests try, so it is compiled once.
    let build = ["test", "--quiet", "--locked", "--workspace", "--no-run", "--test", "contract"];
    Cmd::cargo().args(build).dir(project.root()).run()?;
    Ok(project.cargo_target().join("debug/pve-lab"))
}

/// The one that the test command has built, else a new one.
fn emulator_of(project: &Project) -> Result<PathBuf> {
    let built = project.target().join("pve-lab");
    if !(stage::is_fresh(project) && built.exists()) {
        let new = built.with_extension(std::process::id().to_string());
        fs::copy(build_emulator(project)?, &new).with_context(|| format!("can't write {}", new.display()))?;
        fs::rename(&new, &built)?;
    }
    Ok(built)
}

/// The base layer of a kind of node, and the packages that it is made of.
fn base(recipe: &Path, kind: Kind) -> Result<(String, Vec<String>)> {
    let mut packages = Vec::new();
    for list in kind.lists() {
        let file = recipe.join(list);
        let text = fs::read_to_string(&file).with_context(|| format!("can't read {}", file.display()))?;
        let named = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        packages.extend(named.map(str::to_owned));
    }
    Ok((format!("{BASE}:{}", base_hash(&packages)), packages))
}

fn base_hash(packages: &[String]) -> String {
    let mut hash = Sha256::new();
    for word in
        BASE_ARGS.iter().copied().chain([SUITE, HELD_BACK, FORGET]).chain(packages.iter().map(String::as_str))
    {
        hash.update(word);
        hash.update([0]);
    }
    short(hash)
}

/// What goes to the root of the image: the recipe's rootfs, the emulator, and what the set-up reads.
fn assemble(recipe: &Path, emulator: &Path) -> Result<Tree> {
    let mut tree = Tree::default();
    tree.put_directory(Path::new(""), &recipe.join("rootfs"))?;
    tree.put_file("usr/lib/pve-lab/pve-lab", emulator)?;
    for file in ["setup.sh", "links.txt", "pve-packages.txt"] {
        tree.put_file(Path::new("usr/lib/pve-lab/image").join(file), &recipe.join(file))?;
    }
    Ok(tree)
}

fn image_hash(base: &str, recipe: &Path, context: &Path) -> Result<String> {
    let mut hash = Sha256::new();
    hash.update(base);
    hash.update(fs::read(recipe.join("Dockerfile"))?);
    for file in tree::list(context)? {
        let mode = fs::symlink_metadata(&file)?.mode();
        let relative = file.strip_prefix(context).expect("list returns paths below its argument");
        hash.update(format!("{} {mode:o}\0", relative.display()));
        hash.update(Sha256::digest(fs::read(&file)?));
    }
    Ok(short(hash))
}

fn short(hash: Sha256) -> String {
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

fn build_base(project: &Project, base: &str, packages: &[String]) -> Result<()> {
    tool::need("mmdebstrap", "mmdebstrap")?;
    tool::or_install("Debian's keyring", "debian-archive-keyring", || Path::new(KEYRING).is_file())?;
    let mirror = mirror()?;
    say(&format!("making the base layer {base}: Debian {SUITE} from the mirror of this machine's apt"));
    let (tar, options) = (project.lab().join("base.tar"), project.lab().join("apt.conf"));
    fs::write(&options, apt_options()?)?;
    Cmd::new("mmdebstrap")
        .args(["--quiet", &format!("--keyring={KEYRING}"), HELD_BACK, FORGET])
        .args(BASE_ARGS)
        .arg(format!("--aptopt={}", options.display()))
        .arg(format!("--include={}", packages.join(",")))
        .arg(SUITE)
        .arg(&tar)
        .arg(&mirror)
        .run()?;
    docker(["import", "--change", "ENV container=docker", "--change", "CMD [\"/sbin/init\"]"])
        .arg(&tar)
        .arg(base)
        .read()?;
    fs::remove_file(&tar)?;
    fs::remove_file(&options)?;
    Ok(())
}

fn build_top(image: &str, base: &str, recipe: &Path, context: &Path) -> Result<()> {
    say(&format!("making the image {image}"));
    // The classic builder: it needs no plugin, and the engine of Debian 12 has no other.
    docker(["build", "--quiet", "--force-rm", "--network", "none", "--tag", image])
        .arg(format!("--build-arg=BASE={base}"))
        .arg("--file")
        .arg(recipe.join("Dockerfile"))
        .arg(context)
        .env("DOCKER_BUILDKIT", "0")
        .read()?;
    Ok(())
}

/// Removes older images; those that a container still uses stay until it is gone.
fn remove_outdated(current: &[String]) -> Result<()> {
    let in_use = docker::containers()?;
    let is_used = |image: &String| in_use.iter().any(|container| container.image == *image);
    for image in docker::images()?.iter().filter(|image| !current.contains(image)) {
        // The base layer of an image in use refuses too: it goes the next time.
        if !is_used(image) && docker(["rmi", image]).succeeds() {
            say(&format!("removed the outdated image {image}"));
        }
    }
    Ok(())
}

/// The Debian mirror that this machine's apt uses, or the variable SDDC_LAB_MIRROR.
pub(super) fn mirror() -> Result<String> {
    if let Ok(mirror) = std::env::var("SDDC_LAB_MIRROR") {
        return Ok(mirror);
    }
    let format = "$(CREATED_BY) $(CODENAME) $(COMPONENT) $(SITE)";
    let targets = Cmd::new("apt-get").args(["indextargets", "--format", format]).read()?;
    match debian_site(&targets) {
        Some(site) => Ok(site),
        None => bail!("apt on this machine knows no Debian mirror: name one in the variable SDDC_LAB_MIRROR"),
    }
}

/// The site of a plain release: `-security` and `-updates` hold parts only.
fn debian_site(targets: &str) -> Option<String> {
    targets.lines().find_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        ["Packages", codename, "main", site] if !codename.contains('-') && site.contains("debian") => {
            Some(site.to_owned())
        }
        _ => None,
    })
}

/// How this machine's apt reaches its mirror: proxy, certificates, checks of dates.
fn apt_options() -> Result<String> {
    let dump = Cmd::new("apt-config").arg("dump").read()?;
    let wanted = |line: &&str| {
        let key = line.to_ascii_lowercase();
        ["acquire::http", "acquire::check-"].iter().any(|start| key.starts_with(start))
    };
    Ok(dump.lines().filter(wanted).map(|line| format!("{line}\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mirror_is_that_of_a_plain_debian_release() {
        let targets = "Packages bookworm-security main http://m.example/debian-security\n\
                       Packages cloud main http://m.example/cloud\n\
                       DEP-11 bookworm main http://m.example/no\n\
                       Packages bookworm main http://m.example/debian\n";
        assert_eq!(debian_site(targets).as_deref(), Some("http://m.example/debian"));
        assert_eq!(debian_site("Packages noble main http://m.example/ubuntu\n"), None);
    }

    #[test]
    fn a_changed_package_list_is_another_base_layer() {
        let one = base_hash(&["chrony".to_owned()]);
        assert_eq!(one, base_hash(&["chrony".to_owned()]));
        assert_ne!(one, base_hash(&["corosync".to_owned()]));
    }
}
