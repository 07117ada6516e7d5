//! Derives the name changes from the inventory, the members' facts and the record of an interrupted run. Every member
//! computes the same result. Performs no I/O.

use std::collections::BTreeMap;

use formats::inventory::is_node_name;

use super::Rename;
use crate::members::{Member, Members};
use formats::text;

/// The limit for one label of a host name (RFC 1035).
const MAX_NAME_LENGTH: usize = 63;

/// Returns the changes that remain to be made, or all problems with the request. `requested` maps hosts to their
/// `pve_new_name`.
pub fn renames(
    members: &Members,
    requested: &BTreeMap<String, String>,
    recorded: &[Rename],
) -> Result<Vec<Rename>, Vec<String>> {
    let (mut renames, mut problems) =
        (Vec::new(), members.non_member_problems(requested.keys(), "pve_new_name"));
    for member in &members.list {
        let (name, requested) = (&member.facts.node, requested.get(&member.host));
        let begun = recorded.iter().find(|begun| [&begun.from, &begun.to].contains(&name));
        match (begun, requested) {
            (Some(begun), _) if requested == Some(&begun.to) => renames.push(begun.clone()),
            (Some(Rename { from, to, .. }), _) => problems.push(format!(
                "an earlier run began to rename {from}: set the pve_new_name of {} to {to} to finish that",
                member.host
            )),
            // The inventory may still have the old name.
            (None, Some(new_name)) if new_name == name => {}
            (None, None) => problems.extend(member.mismatch()),
            (None, Some(new_name)) => {
                match member.mismatch().or_else(|| problem(members, member, new_name, &renames)) {
                    Some(problem) => problems.push(problem),
                    None => renames.push(Rename {
                        from: name.clone(),
                        to: new_name.clone(),
                        arms_ha: false,
                        is_applied: false,
                    }),
                }
            }
        }
    }
    if problems.is_empty() { Ok(renames) } else { Err(problems) }
}

fn problem(members: &Members, member: &Member, new_name: &str, earlier: &[Rename]) -> Option<String> {
    let name = &member.facts.node;
    let is_number = new_name.bytes().all(|byte| byte.is_ascii_digit());
    if !is_node_name(new_name) || new_name.len() > MAX_NAME_LENGTH || is_number || new_name == "localhost" {
        return Some(format!(
            "{} has pve_new_name={new_name}: specify a host name without a domain, of at most {MAX_NAME_LENGTH} letters, \
             digits and hyphens",
            member.host
        ));
    }
    let is_same = |other: &String| other.eq_ignore_ascii_case(new_name);
    let mut used = members
        .cluster
        .nodes
        .iter()
        .map(|entry| &entry.name)
        .chain(members.others.iter().map(|node| &node.name));
    if let Some(other) = used.find(|other| is_same(other)) {
        return Some(format!(
            "the name {other} is in use, and case does not count: choose another name for {name}"
        ));
    }
    if let Some(other) = earlier.iter().find(|other| is_same(&other.to)) {
        return Some(format!(
            "{} and {name} would both be named {new_name}: set pve_new_name for each host separately",
            other.from
        ));
    }
    let (number, _) =
        members.cluster.node(name)?.links.iter().find(|(_, address)| text::has_name(address, name))?;
    Some(format!(
        "corosync.conf has the name of {name} as the address of link {number}, and corosync cannot change that while \
         it runs: set its pve_link{number} to the IP address, and run sddc.pve.links first"
    ))
}
