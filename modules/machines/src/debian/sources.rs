//! Maps each Debian release to its Proxmox VE version, and sets up the package repository and its signing key.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::apt_sources::{self, Source};
use host::{Cmd, FileMode, Node};
use tools::apt::{self, Change};
use tools::apt_dry_run::DryRun;
use tools::packages;

use super::Request;

/// A Debian release and the Proxmox VE version based on it. Keys and checksums are taken from the Proxmox VE manual,
/// "Package Repositories".
#[derive(Debug)]
pub(super) struct Release {
    pub(super) suite: &'static str,
    pub(super) pve: u32,
    pub(super) is_supported: bool,
    key: &'static str,
    checksum: &'static str,
    /// The path at which the proxmox-archive-keyring package keeps the key up to date.
    key_path: &'static str,
}

const RELEASES: [Release; 2] = [
    Release {
        suite: "trixie",
        pve: 9,
        is_supported: true,
        key: "proxmox-archive-keyring-trixie.gpg",
        checksum: "SHA256:136673be77aba35dcce385b28737689ad64fd785a797e57897589aed08db6e45",
        key_path: "/usr/share/keyrings/proxmox-archive-keyring.gpg",
    },
    Release {
        suite: "bookworm",
        pve: 8,
        is_supported: false,
        key: "proxmox-release-bookworm.gpg",
        checksum: "SHA512:7da6fe34168adc6e479327ba517796d4702fa2f8b4f0a9833f5ea6e6b48f6507a6da403a274fe201595edc86a84463d5\
                   0383d07f64bdde2e3658108db7d6dc87",
        key_path: "/etc/apt/trusted.gpg.d/proxmox-release-bookworm.gpg",
    },
];
/// The APT sources file, named as in the Proxmox guide.
const FILE: &str = "/etc/apt/sources.list.d/pve-install-repo.sources";
const COMPONENT: &str = "pve-no-subscription";
pub(super) const KERNEL: &str = "proxmox-default-kernel";
const PIN: &str = "/etc/apt/preferences.d/sddc-pve-grub";
/// GRUB packages, one of which is recommended by every Proxmox kernel (pve-kernel, `debian/control.in`).
const LOADERS: [&str; 3] = ["grub-pc", "grub-efi-amd64", "grub-efi-ia32"];
const DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(10);

/// Returns the Debian release that the host runs, or an error for any other system.
pub(super) fn release(node: &Node) -> anyhow::Result<&'static Release> {
    let text = node.read("/etc/os-release")?.unwrap_or_default();
    let value = |key: &str| {
        text.lines()
            .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
            .map(|quoted| quoted.trim_matches('"'))
    };
    let is_running_release = |release: &&Release| {
        value("ID") == Some("debian") && value("VERSION_CODENAME") == Some(release.suite)
    };
    let name = value("PRETTY_NAME").unwrap_or("an unknown operating system");
    RELEASES.iter().find(is_running_release).with_context(|| format!("the host runs {name}"))
}

/// Returns the packages that the guide installs after the kernel. Postfix is omitted if another mail server is
/// installed.
pub(super) fn packages(node: &Node) -> anyhow::Result<Vec<&'static str>> {
    let has_mail_server = node.exists("/usr/sbin/sendmail");
    let candidates = ["proxmox-ve", "ifupdown2", "open-iscsi", "chrony", "postfix"];
    let has_postfix = !packages::versions(node, &["postfix"])?.is_empty();
    Ok(candidates.into_iter().filter(|name| *name != "postfix" || has_postfix || !has_mail_server).collect())
}

/// Returns the packages to remove once the Proxmox kernel is running: the Debian kernels, their headers (which depend
/// on them) and os-prober (which would add guest disks to the GRUB menu).
pub(super) fn packages_to_remove(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(packages::installed_names(node)?.into_iter().filter(|name| should_remove(name)).collect())
}

fn should_remove(name: &str) -> bool {
    let is_kernel_package = ["linux-image-", "linux-headers-"].iter().any(|prefix| name.starts_with(prefix));
    name == "os-prober" || is_kernel_package && !name.contains("-pve")
}

/// Blocks the recommended GRUB packages if another package manages GRUB, as on cloud images. A later kernel would
/// otherwise pull one in, and it would fail to install because no target disk is selected.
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

/// Describes the files that are added for APT, with one line for each.
pub(super) fn side_effects(node: &Node, request: &Request) -> anyhow::Result<Vec<String>> {
    let mut lines = Vec::new();
    if let Some(Repository { uri, key_path, .. }) = Repository::if_missing(node, request)? {
        lines.push(format!("{FILE}, {key_path}: the package source {uri} and its signing key"));
    }
    if packages::versions(node, &LOADERS)?.is_empty() {
        lines.push(format!("{PIN}: prevents a second boot loader from being installed"));
    }
    Ok(lines)
}

/// The Proxmox package repository to add to a host.
pub(super) struct Repository {
    release: &'static Release,
    uri: String,
    key: String,
    checksum: String,
    key_path: String,
}

impl Repository {
    /// Returns the repository to add, or `None` if the host already has an equivalent APT source.
    pub(super) fn if_missing(node: &Node, request: &Request) -> anyhow::Result<Option<Self>> {
        let release = release(node)?;
        for path in apt::source_files(node)?.into_iter().filter(|path| path != FILE) {
            let sources = apt_sources::parse(&path, &node.read(&path)?.unwrap_or_default());
            if sources.iter().any(|source| source.provides(release.suite, COMPONENT)) {
                return Ok(None);
            }
        }
        let mirror = request.mirror.trim().trim_end_matches('/');
        let mirror = mirror.trim_suffix("/pve");
        let key = request.key.clone().unwrap_or_else(|| format!("{mirror}/{}", release.key));
        for url in [mirror, &key] {
            let is_url = url.contains(":/") && !url.contains(|c: char| c.is_whitespace() || c.is_control());
            ensure!(is_url && !url.starts_with('-'), "{url:?} is not a URL");
        }
        let (checksum, key_path) = match &request.key_checksum {
            None => (release.checksum.to_owned(), release.key_path.to_owned()),
            Some(sum) => {
                let sum = sum.trim().trim_start_matches("sha256:").to_ascii_lowercase();
                let is_sha256 = sum.len() == 64 && sum.bytes().all(|digit| digit.is_ascii_hexdigit());
                ensure!(is_sha256, "the key checksum must be a SHA-256 sum of 64 hexadecimal digits");
                // apt determines the key format from the file extension.
                let extension = if key.ends_with(".asc") { "asc" } else { "gpg" };
                (format!("SHA256:{sum}"), format!("/etc/apt/keyrings/proxmox-mirror.{extension}"))
            }
        };
        Ok(Some(Self { release, uri: format!("{mirror}/pve"), key, checksum, key_path }))
    }

    /// Installs the signing key and the APT source.
    pub(super) fn install(&self, node: &Node) -> anyhow::Result<()> {
        let dry_run = DryRun::begin(node)?;
        let key = node
            .read_bytes(&self.fetch_key(node, &dry_run)?)?
            .context("the downloaded key file is missing")?;
        node.create_public_dir(self.key_path.rsplit_once('/').unwrap_or_default().0)?;
        node.write(&self.key_path, &key, FileMode::Public)?;
        node.write(FILE, self.text(&self.key_path).as_bytes(), FileMode::Public).map(drop)
    }

    /// Downloads the key with apt's own helper, which every Debian host has and which uses apt's proxy settings. The
    /// checksum makes plain HTTP safe.
    fn fetch_key(&self, node: &Node, dry_run: &DryRun<'_>) -> anyhow::Result<String> {
        let path = dry_run.key_path(self.key_path.rsplit('/').next().unwrap_or_default());
        let url = self.key.strip_prefix("file:").map_or(self.key.clone(), |path| format!("copy:{path}"));
        let args = ["/usr/lib/apt/apt-helper", "download-file", &url, &path, &self.checksum];
        let output = node.run(&Cmd::new("env", args, DOWNLOAD_TIMEOUT))?;
        let reason = output.stderr.lines().find_map(|line| line.strip_prefix("E: "));
        ensure!(
            output.is_success(),
            "cannot download the signing key or verify its checksum: {}",
            reason.unwrap_or_default().trim()
        );
        Ok(path)
    }

    fn text(&self, key: &str) -> String {
        let (uri, key) = (self.uri.clone(), Some(key.to_owned()));
        apt_sources::format_stanza(&Source::new(uri, self.release.suite, COMPONENT.to_owned(), key))
    }
}

/// The result of simulating the whole installation with apt.
pub(super) struct DryRunResult {
    pub(super) changes: Vec<Change>,
    /// Packages that depend on the [`packages_to_remove`].
    pub(super) dependants: Vec<String>,
}

/// Simulates the installation without modifying the host.
pub(super) fn simulate_installation(node: &Node, request: &Request) -> anyhow::Result<DryRunResult> {
    let dry_run = DryRun::begin(node)?;
    for path in apt::source_files(node)?.into_iter().filter(|path| path != FILE) {
        node.read_bytes(&path)?.map_or(Ok(()), |text| dry_run.add_source_file(&path, &text))?;
    }
    if let Some(source) = Repository::if_missing(node, request)? {
        dry_run.add_source_file(FILE, source.text(&source.fetch_key(node, &dry_run)?).as_bytes())?;
    }
    dry_run.refresh(DOWNLOAD_TIMEOUT)?;
    let mut command = [&["dist-upgrade", KERNEL][..], &packages(node)?].concat();
    let changes = dry_run.simulate(&command, DOWNLOAD_TIMEOUT)?;
    let removals: Vec<String> = packages_to_remove(node)?.into_iter().map(|name| name + "-").collect();
    command.extend(removals.iter().map(String::as_str));
    let is_dependant =
        |change: &Change| change.to.is_none() && !should_remove(&change.name) && !changes.contains(change);
    let dependants = dry_run.simulate(&command, DOWNLOAD_TIMEOUT)?.into_iter().filter(is_dependant);
    let dependants = dependants.map(|change| change.name).collect();
    Ok(DryRunResult { changes, dependants })
}
