//! The lower layer of the image: Debian with a list of packages, made by mmdebstrap. Slow, and made again only when the list
//! changes. Knows nothing of Proxmox VE.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result, bail};
use command::Cmd;
use sha2::{Digest, Sha256};

use crate::engine::{self, client};
use crate::{rights, say};

/// The release of Debian.
pub const SUITE: &str = "trixie";
/// Where this machine has Debian's keys, if it makes the layer itself.
pub const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
/// The layer that labs share.
const NAME: &str = "sddc-pve-base";

/// Arguments of mmdebstrap besides packages, suite, output and mirror.
const ARGUMENTS: &[&str] = &[
    // A fresh node can make no OSD: `pveceph install` finds what it lacks on the node, as there is no mirror.
    "--customize-hook=[ ! -e \"$1\"/usr/sbin/ceph-volume ] || chroot \"$1\" sh -ec 'mkdir /srv/repository; cd \
     /srv/repository; apt-get download ceph ceph-osd ceph-volume; dpkg --purge ceph ceph-osd ceph-volume'",
    // How the machine's apt reaches its mirror must not stay in the image.
    "--customize-hook=rm -f \"$1\"/etc/apt/apt.conf.d/99mmdebstrap \"$1\"/etc/apt/sources.list \
     \"$1\"/etc/apt/sources.list.d/*",
    "--variant=minbase",
    "--architectures=amd64",
    "--aptopt=APT::Install-Recommends \"false\"",
    "--aptopt=Acquire::Languages \"none\"",
    "--dpkgopt=path-exclude=/usr/share/man/*",
    "--dpkgopt=path-exclude=/usr/share/doc/*",
    "--dpkgopt=path-exclude=/usr/share/locale/*",
];

/// Runs mmdebstrap in a container with Debian, with the mirror of that container's apt. The archive goes to standard output.
const IN_CONTAINER: &str = r#"
    suite=$1; shift
    { apt-get update -qq; apt-get install -qq --no-install-recommends mmdebstrap; } >&2
    mirror=$(apt-get indextargets --format '$(SITE)' 'Created-By: Packages' "Codename: $suite" | head -n 1)
    [ -n "$mirror" ] || { echo "apt in this image has no mirror of Debian $suite" >&2; exit 1; }
    apt-config dump | sed -n '/^acquire::\(http\|check-\)/Ip' >/tmp/apt.conf
    exec mmdebstrap --quiet --format=tar "$@" --aptopt=/tmp/apt.conf "$suite" - "$mirror"
"#;

/// The layer's name, by the arguments that give mmdebstrap its packages.
pub(crate) fn name(packages: &[String]) -> String {
    let mut hash = Sha256::new();
    for word in ARGUMENTS.iter().copied().chain([SUITE]).chain(packages.iter().map(String::as_str)) {
        hash.update(word);
        hash.update([0]);
    }
    format!("{NAME}:{}", short(hash))
}

/// Gives the engine the layer, unless it has it. `dir` is for files on the way, `cache` keeps the layer for engines that begin
/// empty, and `debian` is the image in which it is made.
pub(crate) fn ensure(
    dir: &Path,
    cache: Option<&Path>,
    debian: Option<&str>,
    packages: &[String],
) -> Result<()> {
    let name = name(packages);
    if engine::exists("image", &name) {
        return Ok(());
    }
    let folder = cache.unwrap_or(dir);
    let archive = folder.join(format!("{}.tar", name.replace(':', "-")));
    if !archive.exists() {
        say(&format!("making the base layer {name}: Debian {SUITE}"));
        fs::create_dir_all(folder).with_context(|| format!("can't make {}", folder.display()))?;
        let draft = archive.with_extension("part");
        let file = File::create(&draft).with_context(|| format!("can't write {}", draft.display()))?;
        let made = mmdebstrap(dir, debian, packages).and_then(|cmd| cmd.write_to(file));
        made.inspect_err(|_| drop(fs::remove_file(&draft))).context("can't make the nodes' image")?;
        fs::rename(&draft, &archive)?;
    }
    client(["import", "--change", "ENV container=docker", "--change", "CMD [\"/sbin/init\"]"])
        .arg(&archive)
        .arg(&name)
        .read()
        .with_context(|| format!("can't load {}: if it is damaged, remove it", archive.display()))?;
    if cache.is_none() {
        fs::remove_file(&archive)?;
    }
    Ok(())
}

/// This machine's own where it has one, which needs no registry.
fn mmdebstrap(dir: &Path, debian: Option<&str>, packages: &[String]) -> Result<Cmd> {
    let is_able = rights::is_root() && which::which("mmdebstrap").is_ok() && Path::new(KEYRING).is_file();
    if let (true, None, Ok(mirror)) = (is_able, debian, mirror()) {
        let options = dir.join("apt.conf");
        fs::write(&options, apt_options()?)?;
        let cmd = Cmd::new("mmdebstrap").args(["--quiet", "--format=tar", &format!("--keyring={KEYRING}")]);
        let cmd = cmd.args(packages).args(ARGUMENTS).arg(format!("--aptopt={}", options.display()));
        return Ok(cmd.args([SUITE, "-", &mirror]));
    }
    let debian = debian.map_or_else(|| format!("debian:{SUITE}"), str::to_owned);
    Ok(engine::container("run")
        .args(["--rm", "--network=host", "--log-driver=none", "--cap-add=SYS_ADMIN", "--cap-add=MKNOD"])
        .args([
            "--cap-add=SYS_CHROOT",
            "--security-opt=apparmor=unconfined",
            "--env=DEBIAN_FRONTEND=noninteractive",
        ])
        .args(["--env=http_proxy", "--env=https_proxy", "--env=no_proxy"])
        .args(["--", &debian, "sh", "-ec", IN_CONTAINER, "sh", SUITE])
        .args(packages)
        .args(ARGUMENTS)
        .shown_as(&format!("mmdebstrap in a container of {debian}")))
}

/// The Debian mirror that this machine's apt uses, or the variable SDDC_LAB_MIRROR.
pub fn mirror() -> Result<String> {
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
pub fn apt_options() -> Result<String> {
    let dump = Cmd::new("apt-config").arg("dump").read()?;
    let wanted = |line: &&str| {
        let key = line.to_ascii_lowercase();
        ["acquire::http", "acquire::check-"].iter().any(|start| key.starts_with(start))
    };
    Ok(dump.lines().filter(wanted).map(|line| format!("{line}\n")).collect())
}

pub(crate) fn short(hash: Sha256) -> String {
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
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
        let one = name(&["chrony".to_owned()]);
        assert_eq!(one, name(&["chrony".to_owned()]));
        assert_ne!(one, name(&["corosync".to_owned()]));
    }
}
