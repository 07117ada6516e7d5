//! The base layer of the node image: Debian with a list of packages, built by mmdebstrap. The build is slow, so it is
//! repeated only when the list changes. This layer contains nothing specific to Proxmox VE.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result, bail};
use command::Cmd;
use sha2::{Digest, Sha256};

use crate::engine::{self, client};
use crate::{log_progress, privileges};

/// The Debian release.
pub const SUITE: &str = "trixie";
/// The Debian archive keyring, which is used when the lab host builds the layer itself.
pub const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
/// The image name of the base layer, which all labs share.
const NAME: &str = "sddc-pve-base";

/// Arguments for mmdebstrap, other than the packages, suite, output and mirror.
const ARGUMENTS: &[&str] = &[
    // A freshly installed node cannot create OSDs. There is no mirror, so `pveceph install` takes the missing packages
    // from a repository on the node.
    "--customize-hook=[ ! -e \"$1\"/usr/sbin/ceph-volume ] || chroot \"$1\" sh -ec 'mkdir /srv/repository; cd \
     /srv/repository; apt-get download ceph ceph-osd ceph-volume; dpkg --purge ceph ceph-osd ceph-volume'",
    // The apt mirror settings of the lab host must not remain in the image.
    "--customize-hook=rm -f \"$1\"/etc/apt/apt.conf.d/99mmdebstrap \"$1\"/etc/apt/sources.list \
     \"$1\"/etc/apt/sources.list.d/*",
    "--variant=minbase",
    "--architectures=amd64",
    "--aptopt=APT::Install-Recommends \"false\"",
    "--aptopt=Acquire::Languages \"none\"",
    "--dpkgopt=path-exclude=/usr/share/man/*",
    "--dpkgopt=path-exclude=/usr/share/doc/*",
    "--dpkgopt=path-exclude=/usr/share/locale/*",
    // mmdebstrap copies the name of the lab host. Podman, unlike Docker, leaves that file under its own mount, and a
    // node would take the name from it.
    r#"--customize-hook=rm -f "$1/etc/hostname""#,
];

/// Script that runs mmdebstrap in a Debian container, using that container's apt mirror. It writes the archive to
/// standard output.
const CONTAINER_SCRIPT: &str = r#"
    suite=$1; shift
    { apt-get update -qq; apt-get install -qq --no-install-recommends mmdebstrap; } >&2
    mirror=$(apt-get indextargets --format '$(SITE)' 'Created-By: Packages' "Codename: $suite" | head -n 1)
    [ -n "$mirror" ] || { echo "apt in this image has no mirror of Debian $suite" >&2; exit 1; }
    apt-config dump | sed -n '/^acquire::\(http\|check-\)/Ip' >/tmp/apt.conf
    exec mmdebstrap --quiet --format=tar "$@" --aptopt=/tmp/apt.conf "$suite" - "$mirror"
"#;

/// Returns the name of the layer, tagged with a hash of the mmdebstrap arguments. `packages` are the arguments that
/// select the packages.
pub(crate) fn name(packages: &[String]) -> String {
    let mut hash = Sha256::new();
    for argument in ARGUMENTS.iter().copied().chain([SUITE]).chain(packages.iter().map(String::as_str)) {
        hash.update(argument);
        hash.update([0]);
    }
    format!("{NAME}:{}", short_digest(hash))
}

/// Builds the layer and imports it into the container engine, unless the engine already has it. `dir` holds temporary
/// files, `cache` keeps the layer for engines that start without images, and `debian_image` is the image in which the
/// layer is built.
pub(crate) fn ensure(
    dir: &Path,
    cache: Option<&Path>,
    debian_image: Option<&str>,
    packages: &[String],
) -> Result<()> {
    let name = name(packages);
    if engine::exists("image", &name) {
        return Ok(());
    }
    let archive_dir = cache.unwrap_or(dir);
    let archive = archive_dir.join(format!("{}.tar", name.replace(':', "-")));
    if !archive.exists() {
        log_progress(&format!("building the base layer {name} from Debian {SUITE}"));
        fs::create_dir_all(archive_dir).with_context(|| format!("can't create {}", archive_dir.display()))?;
        let partial = archive.with_extension("part");
        let file = File::create(&partial).with_context(|| format!("can't write {}", partial.display()))?;
        let result = mmdebstrap(dir, debian_image, packages).and_then(|cmd| cmd.write_to(file));
        result.inspect_err(|_| drop(fs::remove_file(&partial))).context("can't build the node image")?;
        fs::rename(&partial, &archive)?;
    }
    client(["import", "--change", "ENV container=docker", "--change", "CMD [\"/sbin/init\"]"])
        .arg(&archive)
        .arg(&name)
        .read()
        .with_context(|| format!("can't import {}: remove the file if it is corrupt", archive.display()))?;
    if cache.is_none() {
        fs::remove_file(&archive)?;
    }
    Ok(())
}

/// Returns the mmdebstrap command. It runs directly on the lab host if possible, which needs no registry, and in a
/// container otherwise.
fn mmdebstrap(dir: &Path, debian_image: Option<&str>, packages: &[String]) -> Result<Cmd> {
    let can_run_on_host =
        privileges::is_root() && which::which("mmdebstrap").is_ok() && Path::new(KEYRING).is_file();
    if let (true, None, Ok(mirror)) = (can_run_on_host, debian_image, mirror()) {
        let apt_conf = dir.join("apt.conf");
        fs::write(&apt_conf, apt_options()?)?;
        let cmd = Cmd::new("mmdebstrap").args(["--quiet", "--format=tar", &format!("--keyring={KEYRING}")]);
        let cmd = cmd.args(packages).args(ARGUMENTS).arg(format!("--aptopt={}", apt_conf.display()));
        return Ok(cmd.args([SUITE, "-", &mirror]));
    }
    let debian_image = debian_image.map_or_else(|| format!("debian:{SUITE}"), str::to_owned);
    Ok(engine::container("run")
        .args(["--rm", "--network=host", "--log-driver=none", "--cap-add=SYS_ADMIN", "--cap-add=MKNOD"])
        .args([
            "--cap-add=SYS_CHROOT",
            "--security-opt=apparmor=unconfined",
            "--env=DEBIAN_FRONTEND=noninteractive",
        ])
        .args(["--env=http_proxy", "--env=https_proxy", "--env=no_proxy"])
        .args(["--", &debian_image, "sh", "-ec", CONTAINER_SCRIPT, "sh", SUITE])
        .args(packages)
        .args(ARGUMENTS)
        .shown_as(&format!("mmdebstrap in a {debian_image} container")))
}

/// Returns the Debian mirror from `SDDC_LAB_MIRROR`, or the one that apt on the lab host uses if that variable is not
/// set.
pub fn mirror() -> Result<String> {
    if let Ok(mirror) = std::env::var("SDDC_LAB_MIRROR") {
        return Ok(mirror);
    }
    let format = "$(CREATED_BY) $(CODENAME) $(COMPONENT) $(SITE)";
    let targets = Cmd::new("apt-get").args(["indextargets", "--format", format]).read()?;
    match debian_site(&targets) {
        Some(site) => Ok(site),
        None => bail!(
            "apt on this host has no Debian mirror configured: specify one in the environment variable \
             SDDC_LAB_MIRROR"
        ),
    }
}

/// Returns the mirror URL of a main Debian suite. The `-security` and `-updates` suites contain only some of the
/// packages.
fn debian_site(targets: &str) -> Option<String> {
    targets.lines().find_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        ["Packages", codename, "main", site] if !codename.contains('-') && site.contains("debian") => {
            Some(site.to_owned())
        }
        _ => None,
    })
}

/// Returns the settings that apt on the lab host uses to reach its mirror: proxy, certificates and date checks.
pub fn apt_options() -> Result<String> {
    let dump = Cmd::new("apt-config").arg("dump").read()?;
    let is_relevant = |line: &&str| {
        let key = line.to_ascii_lowercase();
        ["acquire::http", "acquire::check-"].iter().any(|prefix| key.starts_with(prefix))
    };
    Ok(dump.lines().filter(is_relevant).map(|line| format!("{line}\n")).collect())
}

pub(crate) fn short_digest(hash: Sha256) -> String {
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mirror_is_taken_from_a_main_debian_suite() {
        let targets = "Packages bookworm-security main http://m.example/debian-security\n\
                       Packages cloud main http://m.example/cloud\n\
                       DEP-11 bookworm main http://m.example/no\n\
                       Packages bookworm main http://m.example/debian\n";
        assert_eq!(debian_site(targets).as_deref(), Some("http://m.example/debian"));
        assert_eq!(debian_site("Packages noble main http://m.example/ubuntu\n"), None);
    }

    #[test]
    fn a_changed_package_list_changes_the_name_of_the_base_layer() {
        let chrony_layer = name(&["chrony".to_owned()]);
        assert_eq!(chrony_layer, name(&["chrony".to_owned()]));
        assert_ne!(chrony_layer, name(&["corosync".to_owned()]));
    }
}
