//! apt: lists and validates a node's package sources, simulates updates and installs packages.

use std::time::Duration;

use formats::apt_sources::{self, Source};
use host::{Cmd, Node, Output};
use result_docs::Documented;
use serde::{Deserialize, Serialize};

use super::apt_get;

/// The main file of package sources. Further files are in [`SOURCES_DIR`].
pub const SOURCES_LIST: &str = "/etc/apt/sources.list";
/// The directory with additional source files.
pub const SOURCES_DIR: &str = "/etc/apt/sources.list.d";
/// The host of Proxmox's enterprise repositories, which require a subscription.
pub const ENTERPRISE_HOST: &str = "enterprise.proxmox.com";

/// Returns the paths of all files from which apt reads sources.
pub fn source_files(node: &Node) -> anyhow::Result<Vec<String>> {
    let file_names =
        node.list(SOURCES_DIR)?.into_iter().filter(|name| apt_sources::is_source_file_name(name));
    Ok([SOURCES_LIST.to_owned()]
        .into_iter()
        .chain(file_names.map(|name| format!("{SOURCES_DIR}/{name}")))
        .collect())
}

/// Returns all enabled package sources.
pub fn sources(node: &Node) -> anyhow::Result<Vec<Source>> {
    let mut enabled_sources = Vec::new();
    for path in source_files(node)? {
        let text = node.read(&path)?.unwrap_or_default();
        enabled_sources
            .extend(apt_sources::parse(&path, &text).into_iter().filter(|source| source.is_enabled));
    }
    Ok(enabled_sources)
}

/// Whether this node has access to the enterprise repositories. Proxmox VE stores the subscription key and its status
/// in one file (PVE/API2/Subscription.pm), and writes credentials for apt. The content of these files is never
/// reported.
pub fn has_subscription(node: &Node) -> anyhow::Result<bool> {
    let key = node.read("/etc/subscription")?.unwrap_or_default();
    if key.lines().next().is_some_and(|key| !key.trim().is_empty()) {
        return Ok(true);
    }
    const AUTH_DIR: &str = "/etc/apt/auth.conf.d";
    let auth_files = node.list(AUTH_DIR)?.into_iter().map(|name| format!("{AUTH_DIR}/{name}"));
    for path in ["/etc/apt/auth.conf".to_owned()].into_iter().chain(auth_files) {
        if node.read(&path)?.is_some_and(|text| text.contains(ENTERPRISE_HOST)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns apt's error message if it cannot read its sources. One malformed entry, or two conflicting entries, make it
/// reject all of them. Nothing is downloaded.
pub fn sources_error(node: &Node, timeout: Duration) -> anyhow::Result<Option<String>> {
    let output = node.run(&Cmd::new("apt-get", ["update", "--print-uris"], timeout))?;
    Ok(errors(&output.stderr).filter(|_| !output.is_success()))
}

/// Joins apt's error lines (`E:`) into one line.
fn errors(stderr: &str) -> Option<String> {
    let lines: Vec<&str> =
        stderr.lines().filter_map(|line| line.strip_prefix("E: ")).map(str::trim).collect();
    (!lines.is_empty()).then(|| lines.join(" "))
}

const KEEP_CONFIG_FILES: [&str; 4] =
    ["--option", "Dpkg::Options::=--force-confdef", "--option", "Dpkg::Options::=--force-confold"];

/// A package that apt would update, install or remove.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct Change {
    /// The package name.
    pub name: String,
    /// The installed version; C(null) if the package is not installed.
    pub from: Option<String>,
    /// The version after the change; C(null) if the package is removed.
    pub to: Option<String>,
}

/// Runs apt-get non-interactively, and turns a failure into an error with apt's own message.
pub(super) fn run_checked(node: &Node, args: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    let output = apt_get::run(node, args, timeout)?;
    if !output.is_success() {
        let message = errors(&output.stderr).unwrap_or_else(|| output.tail().replace('\n', " | "));
        anyhow::bail!("{message}");
    }
    Ok(output)
}

/// Refreshes the package lists. An unreachable source is an error, because its packages would otherwise be silently
/// missing.
pub fn refresh(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    run_checked(node, &["update", "--error-on=any"], timeout).map(|_| ())
}

/// Simulates an update against the current package lists. Returns the changes and the names of the packages that are
/// kept back.
pub fn pending_updates(node: &Node, timeout: Duration) -> anyhow::Result<(Vec<Change>, Vec<String>)> {
    let text = run_checked(node, &["--simulate", "dist-upgrade"], timeout)?.stdout;
    Ok((parse(&text), kept_back(&text)))
}

/// Finishes any interrupted installation, then updates all packages.
pub fn update(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    apt_get::configure_pending(node, timeout)?;
    run_checked(node, &[&["--yes"][..], &KEEP_CONFIG_FILES, &["dist-upgrade"]].concat(), timeout).map(|_| ())
}

/// Finishes any interrupted installation, then installs packages. `args` may start with options.
pub fn install(node: &Node, args: &[&str], timeout: Duration) -> anyhow::Result<()> {
    run_with_fix_broken(node, &[&["install"], args].concat(), timeout)
}

/// Downloads all packages that an update needs, without installing them.
pub fn download_updates(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    run_checked(node, &["--yes", "--download-only", "dist-upgrade"], timeout).map(drop)
}

/// Returns the changes that [`complete_upgrade`] would make.
pub fn remaining_changes(node: &Node, timeout: Duration) -> anyhow::Result<Vec<Change>> {
    Ok(parse(&run_checked(node, &["--simulate", "--fix-broken", "dist-upgrade"], timeout)?.stdout))
}

/// Updates all packages. This also works in the middle of an upgrade, when some packages have unmet dependencies.
pub fn complete_upgrade(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    run_with_fix_broken(node, &["dist-upgrade"], timeout)
}

fn run_with_fix_broken(node: &Node, command: &[&str], timeout: Duration) -> anyhow::Result<()> {
    let args = [&["--yes", "--fix-broken"][..], &KEEP_CONFIG_FILES, command].concat();
    let output = apt_get::run(node, &args, timeout)?;
    anyhow::ensure!(output.is_success(), "{}", failure_cause(&output));
    Ok(())
}

/// Extracts the cause of a failure. apt only reports that dpkg failed; the real cause is in the lines around dpkg's
/// first error, long before the end of the output.
fn failure_cause(output: &Output) -> String {
    let lines: Vec<&str> = output.stdout.lines().chain(output.stderr.lines()).map(str::trim).collect();
    match lines.iter().position(|line| line.starts_with("dpkg: error")) {
        Some(index) => lines[index.saturating_sub(2)..lines.len().min(index + 2)].join(" | "),
        None => errors(&output.stderr).unwrap_or_else(|| output.tail().replace('\n', " | ")),
    }
}

/// Returns the URI and the origin (such as `Debian`) of each source whose lists have been downloaded. A mirror has the
/// same origin as its upstream.
pub fn origins(node: &Node, timeout: Duration) -> anyhow::Result<Vec<(String, String)>> {
    let cmd = Cmd::new("apt-get", ["indextargets", "--format", "$(REPO_URI) $(ORIGIN)"], timeout);
    let text = node.run_ok(&cmd)?.stdout;
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    Ok(pairs.map(|(uri, origin)| (uri.to_owned(), origin.to_owned())).collect())
}

/// Parses simulation lines such as `Inst pve-manager [9.1.9] (9.1.10 Proxmox:9/stable [amd64])` and `Remv proxmox-ve
/// [9.1.0]`.
pub(super) fn parse(text: &str) -> Vec<Change> {
    let parse_line = |line: &str| {
        let (verb, rest) = line.split_once(' ')?;
        let name = rest.split_whitespace().next()?.to_owned();
        let rest = &rest[name.len()..];
        let enclosed = |open: &str, close: char| {
            let (_, rest) = rest.split_once(open)?;
            rest.split([close, ' ']).next().map(str::to_owned)
        };
        // The architecture is also in square brackets, but follows the new version.
        let from = if rest.starts_with(" [") { enclosed("[", ']') } else { None };
        match verb {
            "Inst" => Some(Change { name, from, to: enclosed("(", ')') }),
            "Remv" => Some(Change { name, from, to: None }),
            _ => None,
        }
    };
    text.lines().filter_map(parse_line).collect()
}

/// Parses the names of the packages that are kept back. apt lists them below a heading, indented by two spaces.
fn kept_back(text: &str) -> Vec<String> {
    let lines_after_heading =
        text.lines().skip_while(|line| *line != "The following packages have been kept back:").skip(1);
    let names = lines_after_heading.take_while(|line| line.starts_with("  ")).flat_map(str::split_whitespace);
    names.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn apt_credentials_count_as_a_subscription() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(!has_subscription(&fake.node()).unwrap());
        fake.write("/etc/apt/auth.conf.d/pve.conf", "machine enterprise.proxmox.com/debian/pve\n login x\n");
        assert!(has_subscription(&fake.node()).unwrap());
    }

    #[test]
    fn simulation_output_is_parsed_into_changes() {
        // The output of apt 2.6.1.
        let text = "Reading package lists...\nRemv proxmox-ve [9.1.0]\nInst pve-manager [9.1.9] (9.1.10 Proxmox:9/stable [all]) []\nInst \
                    proxmox-kernel-6.17.2-1-pve-signed (6.17.2-1 Proxmox:9/stable [amd64])\nConf pve-manager (9.1.10 Proxmox:9/stable \
                    [all])\n";
        let describe = |change: &Change| {
            format!("{} {:?} {:?}", change.name, change.from.as_deref(), change.to.as_deref())
        };
        assert_eq!(
            parse(text).iter().map(describe).collect::<Vec<_>>(),
            [
                "proxmox-ve Some(\"9.1.0\") None",
                "pve-manager Some(\"9.1.9\") Some(\"9.1.10\")",
                "proxmox-kernel-6.17.2-1-pve-signed None Some(\"6.17.2-1\")"
            ]
        );
    }

    #[test]
    fn failure_cause_is_the_first_dpkg_error() {
        // The output of apt 3.0.3.
        let stdout = "Setting up a (1) ...\nSetting up b (9) ...\ncp: cannot stat 'x'\ndpkg: error processing package b (--configure):\n \
                      exit status 1\nSetting up c (1) ...\n";
        let stderr = "E: Sub-process /usr/bin/dpkg returned an error code (1)\n".to_owned();
        assert_eq!(
            failure_cause(&Output { code: Some(100), stdout: stdout.to_owned(), stderr }),
            "Setting up b (9) ... | cp: cannot stat 'x' | dpkg: error processing package b (--configure): | exit status 1"
        );
    }

    #[test]
    fn kept_back_packages_are_parsed() {
        // The output of apt 2.6.1.
        let text = "Calculating upgrade...\nThe following packages have been kept back:\n  pve-manager\n  qemu-server vim\nThe following \
                    packages will be upgraded:\n  openssl\n0 upgraded, 0 newly installed, 0 to remove and 3 not upgraded.\n";
        assert_eq!(kept_back(text), ["pve-manager", "qemu-server", "vim"]);
        assert!(kept_back("0 upgraded\n").is_empty());
    }

    #[test]
    fn one_malformed_entry_makes_all_sources_unreadable() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert_eq!(sources_error(&fake.node(), Duration::from_secs(1)).unwrap(), None);
        // The output of apt 2.6.1.
        let stderr = "W: something\nE: Malformed entry 1 in sources file /etc/apt/sources.list.d/a.sources (Suite)\nE: The list of \
                      sources could not be read.\n";
        fake.on(move |_, _| {
            Some(Ok(Output { code: Some(100), stdout: String::new(), stderr: stderr.to_owned() }))
        });
        assert_eq!(
            sources_error(&fake.node(), Duration::from_secs(1)).unwrap().unwrap(),
            "Malformed entry 1 in sources file /etc/apt/sources.list.d/a.sources (Suite) The list of sources could not be read."
        );
    }
}
