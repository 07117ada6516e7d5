//! Handles configuration files that were changed both locally and by their package. dpkg keeps the local file and
//! stores the maintainer's version next to it. The maintainer's version is adopted afterwards if the Proxmox upgrade
//! guide recommends it and no setting of the administrator would be lost.

use host::{Cmd, Node};

use super::TOOL_TIMEOUT;
use super::releases::{Conffile, Release};

/// The suffixes of the maintainer's version, and of the previous file once it has been replaced: dpkg(1), ucf(1).
const SUFFIXES: [(&str, &str); 2] = [(".dpkg-dist", ".dpkg-old"), (".ucf-dist", ".ucf-old")];
/// The login banner, which Proxmox VE rewrites at every boot.
const BANNER: &str = "/etc/issue";

/// Adopts the maintainers' versions and returns their paths. A version that fails validation is not adopted.
pub(super) fn adopt(node: &Node, release: &Release) -> anyhow::Result<Vec<String>> {
    let mut adopted = Vec::new();
    for file in release.conffiles {
        for (new, old) in SUFFIXES {
            let (offered_at, former_at) = (format!("{}{new}", file.path), format!("{}{old}", file.path));
            let (Some(own), Some(offered)) = (node.read(file.path)?, node.read(&offered_at)?) else {
                continue;
            };
            let Some(text) = merged(file, &own, &offered) else { continue };
            node.remove_temp_files(file.path)?;
            node.remove_temp_files(&former_at)?;
            if text != own {
                node.write_like(&former_at, own.as_bytes(), file.path)?;
                node.rewrite(file.path, text.as_bytes())?;
            }
            let test = Cmd::new(file.test[0], file.test[1..].iter().copied(), TOOL_TIMEOUT);
            if node.run(&test).is_ok_and(|output| output.is_success()) {
                node.remove(&offered_at)?;
                adopted.push(file.path.to_owned());
            } else if let Some(former) = node.read(&former_at)? {
                node.rewrite(file.path, former.as_bytes())?;
            }
        }
    }
    Ok(adopted)
}

/// Returns the maintainer's version plus the lines that Proxmox VE added, or `None` if the administrator has added or
/// removed a setting.
pub(super) fn merged(file: &Conffile, own: &str, offered: &str) -> Option<String> {
    let bare = |line: &str| line.split_whitespace().collect::<String>();
    let is_setting = |line: &&str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#') && !line.ends_with('{') && line != "}"
    };
    let is_added = |line: &&str| file.added.iter().any(|start| bare(line).starts_with(start));
    let (added, others): (Vec<&str>, Vec<&str>) = own.lines().filter(is_setting).partition(is_added);
    let others: Vec<String> = others.into_iter().map(bare).collect();
    let offered_settings: Vec<String> = offered.lines().filter(is_setting).map(bare).collect();
    let is_shipped = |line: &String| file.shipped.contains(&line.as_str());
    let has_added = others.iter().any(|line| !is_shipped(line) && !offered_settings.contains(line));
    let has_removed = offered_settings.iter().any(|line| is_shipped(line) && !others.contains(line));
    if has_added || has_removed {
        return None;
    }
    let lines: String = added.iter().flat_map(|line| [line.trim(), "\n"]).collect();
    Some(match lines.is_empty() {
        true => offered.to_owned(),
        false => format!("{}\n\n{}{lines}{}", offered.trim_end(), file.frame.0, file.frame.1),
    })
}

/// Returns the paths of the maintainers' versions that are stored next to a file that was kept.
pub(super) fn unmerged(node: &Node) -> anyhow::Result<Vec<String>> {
    let status = node.read("/var/lib/dpkg/status")?.unwrap_or_default();
    let hashes = node.read("/var/lib/ucf/hashfile")?.unwrap_or_default();
    let dpkg_lines = status.lines().filter(|line| line.starts_with(" /etc/"));
    let paths = dpkg_lines.chain(hashes.lines()).flat_map(str::split_whitespace);
    let paths = paths.filter(|word| word.starts_with("/etc/") && *word != BANNER);
    let candidates = paths.flat_map(|path| SUFFIXES.map(|(new, _)| format!("{path}{new}")));
    let mut found: Vec<String> = candidates.filter(|path| node.exists(path)).collect();
    found.sort();
    found.dedup();
    Ok(found)
}
