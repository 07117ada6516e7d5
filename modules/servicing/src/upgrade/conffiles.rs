//! Configuration files that both a package and somebody else have changed. dpkg keeps each, and lays the maintainer's version beside it.
//! That version is taken afterwards where Proxmox's guide recommends it and no setting of a person would be lost.

use host::{Cmd, Node};

use super::TOOL_TIMEOUT;
use super::releases::{Conffile, Release};

/// Endings of the maintainer's version, and of the former file once that is taken: dpkg(1), ucf(1).
const ENDINGS: [(&str, &str); 2] = [(".dpkg-dist", ".dpkg-old"), (".ucf-dist", ".ucf-old")];
/// Proxmox VE writes it at each boot.
const BANNER: &str = "/etc/issue";

/// Takes the maintainer's versions, and returns the paths. One that its program rejects is not taken.
pub(super) fn adopt(node: &Node, release: &Release) -> anyhow::Result<Vec<String>> {
    let mut taken = Vec::new();
    for file in release.conffiles {
        for (new, old) in ENDINGS {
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
                taken.push(file.path.to_owned());
            } else if let Some(former) = node.read(&former_at)? {
                node.rewrite(file.path, former.as_bytes())?;
            }
        }
    }
    Ok(taken)
}

/// The maintainer's version with the lines of Proxmox VE; `None` where a person has added or removed a setting.
pub(super) fn merged(file: &Conffile, own: &str, offered: &str) -> Option<String> {
    let bare = |line: &str| line.split_whitespace().collect::<String>();
    let is_setting = |line: &&str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#') && !line.ends_with('{') && line != "}"
    };
    let is_added = |line: &&str| file.added.iter().any(|start| bare(line).starts_with(start));
    let (added, others): (Vec<&str>, Vec<&str>) = own.lines().filter(is_setting).partition(is_added);
    let others: Vec<String> = others.into_iter().map(bare).collect();
    let brought: Vec<String> = offered.lines().filter(is_setting).map(bare).collect();
    let is_shipped = |line: &String| file.shipped.contains(&line.as_str());
    let has_added = others.iter().any(|line| !is_shipped(line) && !brought.contains(line));
    let has_removed = brought.iter().any(|line| is_shipped(line) && !others.contains(line));
    if has_added || has_removed {
        return None;
    }
    let lines: String = added.iter().flat_map(|line| [line.trim(), "\n"]).collect();
    Some(match lines.is_empty() {
        true => offered.to_owned(),
        false => format!("{}\n\n{}{lines}{}", offered.trim_end(), file.frame.0, file.frame.1),
    })
}

/// Maintainer's versions that lie beside a file that was kept.
pub(super) fn offered(node: &Node) -> anyhow::Result<Vec<String>> {
    let status = node.read("/var/lib/dpkg/status")?.unwrap_or_default();
    let hashes = node.read("/var/lib/ucf/hashfile")?.unwrap_or_default();
    let of_dpkg = status.lines().filter(|line| line.starts_with(" /etc/"));
    let paths = of_dpkg.chain(hashes.lines()).flat_map(str::split_whitespace);
    let paths = paths.filter(|word| word.starts_with("/etc/") && *word != BANNER);
    let beside = paths.flat_map(|path| ENDINGS.map(|(new, _)| format!("{path}{new}")));
    let mut found: Vec<String> = beside.filter(|path| node.exists(path)).collect();
    found.sort();
    found.dedup();
    Ok(found)
}
