//! Handles configuration files that were changed both locally and by their package. dpkg keeps the local file and
//! stores the maintainer's version next to it. The maintainer's version is adopted afterwards if the Proxmox upgrade
//! guide recommends it and none of the administrator's settings would be lost.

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
        for (dist_suffix, backup_suffix) in SUFFIXES {
            let (packaged_path, backup_path) =
                (format!("{}{dist_suffix}", file.path), format!("{}{backup_suffix}", file.path));
            let (Some(local), Some(packaged)) = (node.read(file.path)?, node.read(&packaged_path)?) else {
                continue;
            };
            let Some(text) = merged(file, &local, &packaged) else { continue };
            node.remove_temp_files(file.path)?;
            node.remove_temp_files(&backup_path)?;
            if text != local {
                node.write_like(&backup_path, local.as_bytes(), file.path)?;
                node.rewrite(file.path, text.as_bytes())?;
            }
            let validation =
                Cmd::new(file.validate_command[0], file.validate_command[1..].iter().copied(), TOOL_TIMEOUT);
            if node.run(&validation).is_ok_and(|output| output.is_success()) {
                node.remove(&packaged_path)?;
                adopted.push(file.path.to_owned());
            } else if let Some(backup) = node.read(&backup_path)? {
                node.rewrite(file.path, backup.as_bytes())?;
            }
        }
    }
    Ok(adopted)
}

/// Returns the maintainer's version plus the lines that Proxmox VE added, or `None` if the administrator has added or
/// removed a setting.
pub(super) fn merged(file: &Conffile, local: &str, packaged: &str) -> Option<String> {
    let strip_whitespace = |line: &str| line.split_whitespace().collect::<String>();
    let is_setting = |line: &&str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#') && !line.ends_with('{') && line != "}"
    };
    let is_added =
        |line: &&str| file.added_prefixes.iter().any(|prefix| strip_whitespace(line).starts_with(prefix));
    let (added, other_settings): (Vec<&str>, Vec<&str>) =
        local.lines().filter(is_setting).partition(is_added);
    let other_settings: Vec<String> = other_settings.into_iter().map(strip_whitespace).collect();
    let packaged_settings: Vec<String> = packaged.lines().filter(is_setting).map(strip_whitespace).collect();
    let is_shipped = |line: &String| file.shipped_settings.contains(&line.as_str());
    let has_added = other_settings.iter().any(|line| !is_shipped(line) && !packaged_settings.contains(line));
    let has_removed = packaged_settings.iter().any(|line| is_shipped(line) && !other_settings.contains(line));
    if has_added || has_removed {
        return None;
    }
    let lines: String = added.iter().flat_map(|line| [line.trim(), "\n"]).collect();
    Some(if lines.is_empty() {
        packaged.to_owned()
    } else {
        format!("{}\n\n{}{lines}{}", packaged.trim_end(), file.delimiters.0, file.delimiters.1)
    })
}

/// Returns the paths of the maintainers' versions that are stored next to a file that was kept.
pub(super) fn unmerged(node: &Node) -> anyhow::Result<Vec<String>> {
    let status = node.read("/var/lib/dpkg/status")?.unwrap_or_default();
    let hashes = node.read("/var/lib/ucf/hashfile")?.unwrap_or_default();
    let dpkg_lines = status.lines().filter(|line| line.starts_with(" /etc/"));
    let paths = dpkg_lines.chain(hashes.lines()).flat_map(str::split_whitespace);
    let paths = paths.filter(|field| field.starts_with("/etc/") && *field != BANNER);
    let candidates = paths.flat_map(|path| SUFFIXES.map(|(dist_suffix, _)| format!("{path}{dist_suffix}")));
    let mut existing: Vec<String> = candidates.filter(|path| node.exists(path)).collect();
    existing.sort();
    existing.dedup();
    Ok(existing)
}
