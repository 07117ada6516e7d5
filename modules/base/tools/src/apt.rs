//! apt: which package sources a node has, whether apt can read them, what it would update, and updating.

use std::time::Duration;

use formats::apt_sources::{self, Source};
use host::{Cmd, Node, Output};
use serde::{Deserialize, Serialize};

use super::apt_get;

/// Files of package sources: one, and a directory of them.
pub const LIST: &str = "/etc/apt/sources.list";
/// The directory.
pub const DIR: &str = "/etc/apt/sources.list.d";
/// Proxmox' host for those who have a subscription.
pub const ENTERPRISE: &str = "enterprise.proxmox.com";

/// Paths of all files that apt reads sources from.
pub fn files(node: &Node) -> anyhow::Result<Vec<String>> {
    let listed = node.list(DIR)?.into_iter().filter(|name| apt_sources::is_source_file_name(name));
    Ok([LIST.to_owned()].into_iter().chain(listed.map(|name| format!("{DIR}/{name}"))).collect())
}

/// Every source that is in use.
pub fn sources(node: &Node) -> anyhow::Result<Vec<Source>> {
    let mut found = Vec::new();
    for path in files(node)? {
        let text = node.read(&path)?.unwrap_or_default();
        found.extend(apt_sources::parse(&path, &text).into_iter().filter(|source| source.is_enabled));
    }
    Ok(found)
}

/// Whether this node may read the enterprise sources: Proxmox VE keeps its key and the answer to it in one file
/// (PVE/API2/Subscription.pm), and gives apt a login. What is in them is not reported.
pub fn has_subscription(node: &Node) -> anyhow::Result<bool> {
    let key = node.read("/etc/subscription")?.unwrap_or_default();
    if key.lines().next().is_some_and(|key| !key.trim().is_empty()) {
        return Ok(true);
    }
    const LOGINS: &str = "/etc/apt/auth.conf.d";
    let listed = node.list(LOGINS)?.into_iter().map(|name| format!("{LOGINS}/{name}"));
    for path in ["/etc/apt/auth.conf".to_owned()].into_iter().chain(listed) {
        if node.read(&path)?.is_some_and(|text| text.contains(ENTERPRISE)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Why apt reads none of its sources, in its own words: one entry that it does not understand, or two that contradict each other,
/// are enough. Nothing is fetched.
pub fn objection(node: &Node, timeout: Duration) -> anyhow::Result<Option<String>> {
    let output = node.run(&Cmd::new("apt-get", ["update", "--print-uris"], timeout))?;
    Ok(errors(&output.stderr).filter(|_| !output.is_success()))
}

/// What apt calls errors (`E:`), on one line.
fn errors(stderr: &str) -> Option<String> {
    let lines: Vec<&str> =
        stderr.lines().filter_map(|line| line.strip_prefix("E: ")).map(str::trim).collect();
    (!lines.is_empty()).then(|| lines.join(" "))
}

const KEEP_FILES: [&str; 4] =
    ["--option", "Dpkg::Options::=--force-confdef", "--option", "Dpkg::Options::=--force-confold"];

/// A package that apt would update, install or remove.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Change {
    /// Its name.
    pub name: String,
    /// Its version now; `None` where it is not installed.
    pub from: Option<String>,
    /// Its version afterwards; `None` where it goes.
    pub to: Option<String>,
}

/// Runs apt-get without questions; its refusal is an error in its own words.
pub(super) fn quietly(node: &Node, args: &[&str], limit: Duration) -> anyhow::Result<Output> {
    let output = apt_get::run(node, args, limit)?;
    if !output.is_success() {
        let message = errors(&output.stderr).unwrap_or_else(|| output.tail().replace('\n', " | "));
        anyhow::bail!("{message}");
    }
    Ok(output)
}

/// Reads the lists of all sources again. One that can't be read is an error: what it has would be missing in silence.
pub fn refresh(node: &Node, limit: Duration) -> anyhow::Result<()> {
    quietly(node, &["update", "--error-on=any"], limit).map(|_| ())
}

/// What an update would change, by the lists at hand, and the names of packages that it leaves at an old version.
pub fn updates(node: &Node, limit: Duration) -> anyhow::Result<(Vec<Change>, Vec<String>)> {
    let text = quietly(node, &["--simulate", "dist-upgrade"], limit)?.stdout;
    Ok((parse(&text), kept_back(&text)))
}

/// Updates all packages, and first ends what was cut off.
pub fn update(node: &Node, limit: Duration) -> anyhow::Result<()> {
    apt_get::configure(node, limit)?;
    quietly(node, &[&["--yes"][..], &KEEP_FILES, &["dist-upgrade"]].concat(), limit).map(|_| ())
}

/// Installs packages, and first ends what was cut off. `words` may begin with options.
pub fn install(node: &Node, words: &[&str], limit: Duration) -> anyhow::Result<()> {
    repairing(node, &[&["install"], words].concat(), limit)
}

/// Fetches all that an update needs, and installs nothing.
pub fn fetch(node: &Node, limit: Duration) -> anyhow::Result<()> {
    quietly(node, &["--yes", "--download-only", "dist-upgrade"], limit).map(drop)
}

/// What [`complete`] would change.
pub fn remaining(node: &Node, limit: Duration) -> anyhow::Result<Vec<Change>> {
    Ok(parse(&quietly(node, &["--simulate", "--fix-broken", "dist-upgrade"], limit)?.stdout))
}

/// Updates all packages, also from the middle of an upgrade, where some lack what they depend on.
pub fn complete(node: &Node, limit: Duration) -> anyhow::Result<()> {
    repairing(node, &["dist-upgrade"], limit)
}

fn repairing(node: &Node, command: &[&str], limit: Duration) -> anyhow::Result<()> {
    let args = [&["--yes", "--fix-broken"][..], &KEEP_FILES, command].concat();
    let output = apt_get::run(node, &args, limit)?;
    anyhow::ensure!(output.is_success(), "{}", cause(&output));
    Ok(())
}

/// apt's own error only says that dpkg has failed. The reason stands around dpkg's first error, long before the end.
fn cause(output: &Output) -> String {
    let lines: Vec<&str> = output.stdout.lines().chain(output.stderr.lines()).map(str::trim).collect();
    match lines.iter().position(|line| line.starts_with("dpkg: error")) {
        Some(at) => lines[at.saturating_sub(2)..lines.len().min(at + 2)].join(" | "),
        None => errors(&output.stderr).unwrap_or_else(|| output.tail().replace('\n', " | ")),
    }
}

/// The address of each source whose lists are at hand, with its publisher, as in `Debian`: a mirror keeps that.
pub fn origins(node: &Node, limit: Duration) -> anyhow::Result<Vec<(String, String)>> {
    let cmd = Cmd::new("apt-get", ["indextargets", "--format", "$(REPO_URI) $(ORIGIN)"], limit);
    let text = node.run_ok(&cmd)?.stdout;
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    Ok(pairs.map(|(uri, origin)| (uri.to_owned(), origin.to_owned())).collect())
}

/// `Inst pve-manager [9.1.9] (9.1.10 Proxmox:9/stable [amd64])`, `Remv proxmox-ve [9.1.0]`.
pub(super) fn parse(text: &str) -> Vec<Change> {
    let change = |line: &str| {
        let (verb, rest) = line.split_once(' ')?;
        let name = rest.split_whitespace().next()?.to_owned();
        let rest = &rest[name.len()..];
        let within = |open: &str, close: char| {
            let (_, rest) = rest.split_once(open)?;
            rest.split([close, ' ']).next().map(str::to_owned)
        };
        // The architecture stands in brackets too, behind the new version.
        let from = if rest.starts_with(" [") { within("[", ']') } else { None };
        match verb {
            "Inst" => Some(Change { name, from, to: within("(", ')') }),
            "Remv" => Some(Change { name, from, to: None }),
            _ => None,
        }
    };
    text.lines().filter_map(change).collect()
}

/// The names that stand below this line, each line of them with two blanks before it.
fn kept_back(text: &str) -> Vec<String> {
    let below =
        text.lines().skip_while(|line| *line != "The following packages have been kept back:").skip(1);
    let names = below.take_while(|line| line.starts_with("  ")).flat_map(str::split_whitespace);
    names.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_login_for_apt_is_a_subscription_as_well() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(!has_subscription(&fake.node()).unwrap());
        fake.write("/etc/apt/auth.conf.d/pve.conf", "machine enterprise.proxmox.com/debian/pve\n login x\n");
        assert!(has_subscription(&fake.node()).unwrap());
    }

    #[test]
    fn what_a_simulation_reports() {
        // apt 2.6.1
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
    fn the_cause_of_a_failure_is_what_dpkg_says_first() {
        // apt 3.0.3
        let stdout = "Setting up a (1) ...\nSetting up b (9) ...\ncp: cannot stat 'x'\ndpkg: error processing package b (--configure):\n \
                      exit status 1\nSetting up c (1) ...\n";
        let stderr = "E: Sub-process /usr/bin/dpkg returned an error code (1)\n".to_owned();
        assert_eq!(
            cause(&Output { code: Some(100), stdout: stdout.to_owned(), stderr }),
            "Setting up b (9) ... | cp: cannot stat 'x' | dpkg: error processing package b (--configure): | exit status 1"
        );
    }

    #[test]
    fn what_an_update_leaves_at_an_old_version() {
        // apt 2.6.1
        let text = "Calculating upgrade...\nThe following packages have been kept back:\n  pve-manager\n  qemu-server vim\nThe following \
                    packages will be upgraded:\n  openssl\n0 upgraded, 0 newly installed, 0 to remove and 3 not upgraded.\n";
        assert_eq!(kept_back(text), ["pve-manager", "qemu-server", "vim"]);
        assert!(kept_back("0 upgraded\n").is_empty());
    }

    #[test]
    fn one_entry_that_apt_does_not_understand_stops_all() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert_eq!(objection(&fake.node(), Duration::from_secs(1)).unwrap(), None);
        // apt 2.6.1
        let stderr = "W: something\nE: Malformed entry 1 in sources file /etc/apt/sources.list.d/a.sources (Suite)\nE: The list of \
                      sources could not be read.\n";
        fake.on(move |_, _| {
            Some(Ok(Output { code: Some(100), stdout: String::new(), stderr: stderr.to_owned() }))
        });
        assert_eq!(
            objection(&fake.node(), Duration::from_secs(1)).unwrap().unwrap(),
            "Malformed entry 1 in sources file /etc/apt/sources.list.d/a.sources (Suite) The list of sources could not be read."
        );
    }
}
