//! Takes a node's name out of the cluster's settings. An empty list of nodes means all nodes, so an entry that has no
//! other node never merely loses the name.

use std::collections::BTreeMap;

use formats::etc_pve::{self, Kind, Subject};
use formats::section_file::{Dialect, Section, SectionFile};
use formats::storages::{self, Storage};
use formats::{jobs, list, replication};
use host::Node;

use super::Request;

/// Returns the content of a file without the node, and what the administrator should know about the changes.
pub(super) fn without_node(
    node: &Node,
    path: &str,
    content: &[u8],
    request: &Request,
) -> anyhow::Result<(Vec<u8>, Vec<String>)> {
    let has_node_lists = etc_pve::kind(path) == Some(Kind::Placement)
        || request.retires && [storages::PATH, jobs::PATH].contains(&path);
    if has_node_lists {
        return Ok(edit_lists(path, content, request));
    }
    if !request.retires || path != replication::JOBS {
        return Ok((content.to_vec(), Vec::new()));
    }
    let guests = observe::all_guests(node)?;
    let owners =
        guests.iter().flat_map(|(name, guests)| guests.iter().map(|guest| (guest.vmid, name.as_str())));
    Ok((edit_replication(content, request, &owners.collect()), Vec::new()))
}

/// Removes the node from the lists, such as `nodes pve1:2,pve2`, of a section file.
fn edit_lists(path: &str, content: &[u8], request: &Request) -> (Vec<u8>, Vec<String>) {
    let (name, file_name) = (request.name.as_str(), path.rsplit('/').next().unwrap_or(path));
    let mut file = SectionFile::from_bytes(Dialect::of(path), content);
    let (mut warnings, mut obsolete) = (Vec::new(), Vec::new());
    let is_node = |entry: &str, name: &str| entry.split(':').next() == Some(name);
    let is_gone =
        |entry: &&str| is_node(entry, name) || request.removed_before.iter().any(|it| is_node(entry, it));
    for section in file.sections_mut() {
        for key in etc_pve::keys(path, Subject::Node) {
            let entries = section.list(key);
            if !entries.iter().any(|entry| is_node(entry, name)) {
                continue;
            }
            if !entries.iter().all(is_gone) {
                let keep_other = |entry: &str| (!is_node(entry, name)).then(|| entry.to_owned());
                section.edit(key, |nodes| Some(list::edit(nodes, keep_other)));
                continue;
            }
            let outcome = match fate(path, section, request) {
                Fate::Kept => "is left unchanged: edit or remove it",
                Fate::Removed => {
                    obsolete.push(section.id.clone());
                    "is removed"
                }
                Fate::Disabled(flag, value) => {
                    section.remove(key);
                    section.set(flag, value);
                    "is disabled: remove it, or choose its nodes before you enable it again"
                }
            };
            let heading = format!("{}: {}", section.kind, section.id);
            warnings
                .push(format!("{file_name}: {heading:?} lists no node other than {name:?} and {outcome}"));
        }
    }
    file.retain(|section| !obsolete.contains(&section.id));
    (file.to_bytes(), warnings)
}

/// What becomes of an entry that has no other node.
enum Fate {
    /// Only the administrator can decide.
    Kept,
    /// It has no meaning without the node.
    Removed,
    /// It may be of use on another node, and is switched off with this setting.
    Disabled(&'static str, &'static str),
}

fn fate(path: &str, section: &Section, request: &Request) -> Fate {
    let is_restriction = section.is_on("strict") && section.value("affinity") != Some("negative");
    match path {
        _ if !request.retires => Fate::Kept,
        // Proxmox VE provides the storage `local` on every node, whatever its list says (PVE/Storage/Plugin.pm).
        storages::PATH if section.id == "local" => Fate::Kept,
        storages::PATH if Storage(section.clone()).is_shared() => Fate::Disabled("disable", "1"),
        storages::PATH => Fate::Removed,
        jobs::PATH => Fate::Disabled("enabled", "0"),
        _ if section.kind == "node-affinity" && !is_restriction => Fate::Removed,
        _ => Fate::Kept,
    }
}

/// Removes the jobs that write to the node or whose guest leaves with it. No copy of a disk is touched.
fn edit_replication(content: &[u8], request: &Request, owners: &BTreeMap<u32, &str>) -> Vec<u8> {
    let name = request.name.as_str();
    let mut file = SectionFile::from_bytes(Dialect::Replication, content);
    for job in replication::jobs(content).iter().filter(|job| !request.moving_guests.contains(&job.vmid)) {
        let is_source = job.source.as_deref() == Some(name);
        match owners.get(&job.vmid).copied() {
            Some(owner) if owner == name || job.target_from(owner) == name => _ = file.remove(&job.id),
            None if is_source || job.target == name => _ = file.remove(&job.id),
            Some(owner) if is_source => {
                file.get_mut(&job.id).into_iter().for_each(|it| it.set("source", owner))
            }
            _ => {}
        }
    }
    file.to_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = "node-affinity: near\n\tresources vm:100\n\tnodes\tpve1:2;pve4:1\n\tstrict 0\n\nnode-affinity: only\n\t\
                         resources vm:101\n\tnodes pve4\n\nresource-affinity: together\n\tresources vm:100,vm:101\n\tcomment \
                         nodes pve4\n";

    fn retiring(name: &str) -> Request {
        Request { name: name.to_owned(), retires: true, ..Request::default() }
    }

    fn edit(file: &str, text: &str, request: &Request) -> (String, usize) {
        let (after, warnings) = edit_lists(&format!("/etc/pve/{file}"), text.as_bytes(), request);
        (String::from_utf8(after).unwrap(), warnings.len())
    }

    #[test]
    fn a_node_is_removed_only_from_lists_that_contain_other_nodes() {
        let without = |name| edit("ha/rules.cfg", RULES, &Request { retires: false, ..retiring(name) });
        assert_eq!(without("pve4"), (RULES.replace(";pve4:1", ""), 1));
        assert_eq!(without("pve"), (RULES.to_owned(), 0));
    }

    #[test]
    fn an_entry_of_only_the_retired_node_never_spreads_to_all_nodes() {
        let strict = "node-affinity: pin\n\tnodes pve4\n\tstrict 1\n";
        for (file, before, after) in [
            (
                "storage.cfg",
                "lvmthin: thin\n\tnodes pve4\n\ndir: far\n\tnodes pve40\n",
                "dir: far\n\tnodes pve40\n",
            ),
            ("storage.cfg", "nfs: nas\n\tserver x\n\tnodes pve4\n", "nfs: nas\n\tserver x\n\tdisable 1\n"),
            (
                "jobs.cfg",
                "vzdump: daily\n\tall 1\n\tenabled 1\n\tnode pve4\n",
                "vzdump: daily\n\tall 1\n\tenabled 0\n",
            ),
            ("ha/rules.cfg", "node-affinity: like\n\tnodes pve4:2\n", ""),
            ("ha/rules.cfg", "node-affinity: avoid\n\taffinity negative\n\tnodes pve4\n\tstrict 1\n", ""),
            ("ha/rules.cfg", strict, strict),
            ("ha/groups.cfg", "group: old\n\tnodes pve4\n", "group: old\n\tnodes pve4\n"),
        ] {
            assert_eq!(edit(file, before, &retiring("pve4")), (after.to_owned(), 1), "{before}");
        }
    }

    #[test]
    fn the_preview_of_a_second_node_takes_the_first_into_account() {
        let request = Request { removed_before: vec!["pve3".to_owned()], ..retiring("pve4") };
        assert_eq!(edit("storage.cfg", "lvmthin: thin\n\tnodes pve3,pve4\n", &request), (String::new(), 1));
    }

    #[test]
    fn replication_jobs_lose_the_node_as_target_and_as_source() {
        let job = |id, target, source| format!("local: {id}\n\ttarget {target}\n\tsource {source}\n\n");
        let moving = job("103-0", "pve1", "pve4");
        let before = [
            job("100-0", "pve1", "pve4"),
            job("100-1", "pve2", "pve4"),
            job("101-0", "pve4", "pve1"),
            job("102-0", "pve1", "pve4"),
            moving.clone(),
            job("104-0", "pve1", "pve4"),
        ];
        let owners = [(100, "pve1"), (101, "pve1"), (102, "pve4"), (103, "pve4")].into();
        let request = Request { moving_guests: vec![103], ..retiring("pve4") };
        let after = edit_replication(before.concat().as_bytes(), &request, &owners);
        assert_eq!(String::from_utf8(after).unwrap(), job("100-1", "pve2", "pve1") + &moving);
    }
}
