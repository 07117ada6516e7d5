//! Which Proxmox VE a release of Debian takes, where its packages come from, and the key that signs them.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::apt_sources::{self, Source};
use host::{Cmd, FileMode, Node};
use tools::apt::{self, Change};
use tools::apt_dry_run::DryRun;
use tools::packages;

use super::Request;

/// A release of Debian, and Proxmox VE for it. Keys and sums are those of Proxmox's manual, "Package Repositories".
#[derive(Debug)]
pub(super) struct Release {
    pub(super) suite: &'static str,
    pub(super) pve: u32,
    pub(super) is_supported: bool,
    key: &'static str,
    checksum: &'static str,
    /// Where the package proxmox-archive-keyring keeps the key up to date.
    place: &'static str,
}

const RELEASES: [Release; 2] = [
    Release {
        suite: "trixie",
        pve: 9,
        is_supported: true,
        key: "proxmox-archive-keyring-trixie.gpg",
        checksum: "SHA256:136673be77aba35dcce385b28737689ad64fd785a797e57897589aed08db6e45",
        place: "/usr/share/keyrings/proxmox-archive-keyring.gpg",
    },
    Release {
        suite: "bookworm",
        pve: 8,
        is_supported: false,
        key: "proxmox-release-bookworm.gpg",
        checksum: "SHA512:7da6fe34168adc6e479327ba517796d4702fa2f8b4f0a9833f5ea6e6b48f6507a6da403a274fe201595edc86a84463d5\
                   0383d07f64bdde2e3658108db7d6dc87",
        place: "/etc/apt/trusted.gpg.d/proxmox-release-bookworm.gpg",
    },
];
/// The guide's name for it.
const FILE: &str = "/etc/apt/sources.list.d/pve-install-repo.sources";
const COMPONENT: &str = "pve-no-subscription";
pub(super) const KERNEL: &str = "proxmox-default-kernel";
const PIN: &str = "/etc/apt/preferences.d/sddc-pve-grub";
/// Each of Proxmox's kernels recommends one of them (pve-kernel, `debian/control.in`).
const LOADERS: [&str; 3] = ["grub-pc", "grub-efi-amd64", "grub-efi-ia32"];
const FETCH: Duration = Duration::from_secs(600);

/// The release that the machine runs.
pub(super) fn release(node: &Node) -> anyhow::Result<&'static Release> {
    let text = node.read("/etc/os-release")?.unwrap_or_default();
    let value = |key: &str| {
        text.lines()
            .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
            .map(|word| word.trim_matches('"'))
    };
    let is_it = |release: &&Release| {
        value("ID") == Some("debian") && value("VERSION_CODENAME") == Some(release.suite)
    };
    let name = value("PRETTY_NAME").unwrap_or("an unknown system");
    RELEASES.iter().find(is_it).with_context(|| format!("the machine runs {name}"))
}

/// What the guide installs after the kernel. A mail server that is there stays.
pub(super) fn packages(node: &Node) -> anyhow::Result<Vec<&'static str>> {
    let has_mail = node.exists("/usr/sbin/sendmail");
    let all = ["proxmox-ve", "ifupdown2", "open-iscsi", "chrony", "postfix"];
    let has_postfix = !packages::versions(node, &["postfix"])?.is_empty();
    Ok(all.into_iter().filter(|name| *name != "postfix" || has_postfix || !has_mail).collect())
}

/// What goes once Proxmox's kernel runs. Headers depend on their image, and os-prober would put the disks of guests into GRUB's menu.
pub(super) fn retired(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(packages::installed_names(node)?.into_iter().filter(|name| is_retired(name)).collect())
}

fn is_retired(name: &str) -> bool {
    let is_of_kernel = ["linux-image-", "linux-headers-"].iter().any(|start| name.starts_with(start));
    name == "os-prober" || is_of_kernel && !name.contains("-pve")
}

/// Where another package keeps GRUB, as on cloud images, a later kernel must not bring one that fails for want of a chosen disk.
pub(super) fn keep_boot_loader(node: &Node) -> anyhow::Result<()> {
    if !packages::versions(node, &LOADERS)?.is_empty() {
        return Ok(());
    }
    let text = format!(
        "# Written by sddc.pve: Proxmox's kernels recommend these, and this machine keeps its boot loader in another way.\n\
         Package: {}\nPin: version *\nPin-Priority: -1\n",
        LOADERS.join(" ")
    );
    node.create_public_dir("/etc/apt/preferences.d")?;
    node.write(PIN, text.as_bytes(), FileMode::Public).map(drop)
}

/// Proxmox's source for a machine.
pub(super) struct Proxmox {
    release: &'static Release,
    uri: String,
    key: String,
    checksum: String,
    place: String,
}

impl Proxmox {
    /// `None` where the machine has such a source already.
    pub(super) fn lacking(node: &Node, request: &Request) -> anyhow::Result<Option<Self>> {
        let release = release(node)?;
        for path in apt::source_files(node)?.into_iter().filter(|path| path != FILE) {
            let sources = apt_sources::parse(&path, &node.read(&path)?.unwrap_or_default());
            if sources.iter().any(|source| source.provides(release.suite, COMPONENT)) {
                return Ok(None);
            }
        }
        let mirror = request.mirror.trim().trim_end_matches('/');
        let mirror = mirror.strip_suffix("/pve").unwrap_or(mirror);
        let key = request.key.clone().unwrap_or_else(|| format!("{mirror}/{}", release.key));
        for url in [mirror, &key] {
            let is_url = url.contains(":/") && !url.contains(|c: char| c.is_whitespace() || c.is_control());
            ensure!(is_url && !url.starts_with('-'), "{url:?} is not a URL");
        }
        let (checksum, place) = match &request.key_checksum {
            None => (release.checksum.to_owned(), release.place.to_owned()),
            Some(sum) => {
                let sum = sum.trim().trim_start_matches("sha256:").to_ascii_lowercase();
                let is_sum = sum.len() == 64 && sum.bytes().all(|digit| digit.is_ascii_hexdigit());
                ensure!(is_sum, "the key's checksum must be the 64 digits of its SHA-256");
                // apt goes by the ending.
                let ending = if key.ends_with(".asc") { "asc" } else { "gpg" };
                (format!("SHA256:{sum}"), format!("/etc/apt/keyrings/proxmox-mirror.{ending}"))
            }
        };
        Ok(Some(Self { release, uri: format!("{mirror}/pve"), key, checksum, place }))
    }

    /// Adds key and source to the machine.
    pub(super) fn install(&self, node: &Node) -> anyhow::Result<()> {
        let rehearsal = DryRun::begin(node)?;
        let key = node.read_bytes(&self.fetch_key(node, &rehearsal)?)?.context("the key has vanished")?;
        node.create_public_dir(self.place.rsplit_once('/').unwrap_or_default().0)?;
        node.write(&self.place, &key, FileMode::Public)?;
        node.write(FILE, self.text(&self.place).as_bytes(), FileMode::Public).map(drop)
    }

    /// By apt's own ways and proxies, which every Debian has. The checksum makes plain HTTP safe.
    fn fetch_key(&self, node: &Node, rehearsal: &DryRun<'_>) -> anyhow::Result<String> {
        let path = rehearsal.key_path(self.place.rsplit('/').next().unwrap_or_default());
        let url = self.key.strip_prefix("file:").map_or(self.key.clone(), |path| format!("copy:{path}"));
        let args = ["/usr/lib/apt/apt-helper", "download-file", &url, &path, &self.checksum];
        let output = node.run(&Cmd::new("env", args, FETCH))?;
        let reason = output.stderr.lines().find_map(|line| line.strip_prefix("E: "));
        ensure!(
            output.is_success(),
            "cannot get the key with its checksum: {}",
            reason.unwrap_or_default().trim()
        );
        Ok(path)
    }

    fn text(&self, key: &str) -> String {
        let (uri, key) = (self.uri.clone(), Some(key.to_owned()));
        apt_sources::format_stanza(&Source::new(uri, self.release.suite, COMPONENT.to_owned(), key))
    }
}

/// What apt would do for the whole installation.
pub(super) struct Rehearsed {
    pub(super) changes: Vec<Change>,
    /// Packages that need what is [`retired`] in the end.
    pub(super) dependants: Vec<String>,
}

/// Nothing of the machine changes.
pub(super) fn rehearse(node: &Node, request: &Request) -> anyhow::Result<Rehearsed> {
    let rehearsal = DryRun::begin(node)?;
    for path in apt::source_files(node)?.into_iter().filter(|path| path != FILE) {
        node.read_bytes(&path)?.map_or(Ok(()), |text| rehearsal.add_source_file(&path, &text))?;
    }
    if let Some(source) = Proxmox::lacking(node, request)? {
        rehearsal.add_source_file(FILE, source.text(&source.fetch_key(node, &rehearsal)?).as_bytes())?;
    }
    rehearsal.refresh(FETCH)?;
    let mut command = [&["dist-upgrade", KERNEL][..], &packages(node)?].concat();
    let changes = rehearsal.simulate(&command, FETCH)?;
    let removals: Vec<String> = retired(node)?.into_iter().map(|name| name + "-").collect();
    command.extend(removals.iter().map(String::as_str));
    let is_dependant =
        |change: &Change| change.to.is_none() && !is_retired(&change.name) && !changes.contains(change);
    let dependants = rehearsal.simulate(&command, FETCH)?.into_iter().filter(is_dependant);
    let dependants = dependants.map(|change| change.name).collect();
    Ok(Rehearsed { changes, dependants })
}
