//! The hosts of the inventory, with what each has shared of its facts and variables. Pure.

use ansible_module::Failure;
use formats::inventory::{DesiredNode, hosts};
use membership::modules::pve_inventory_info;

use crate::look::Look;
use crate::plan::Variables;
use crate::step::Step;

/// A host that has answered.
pub(super) struct Host {
    pub host: String,
    /// Its node name.
    pub name: String,
    pub look: Look,
    pub variables: Variables,
}

/// The hosts that have answered, and all nodes of the inventory with what was found on them.
pub(super) fn read(step: &Step<'_>) -> Result<(Vec<Host>, Vec<DesiredNode>), Failure> {
    let mut written = pve_inventory_info::hosts(step.args.hosts.clone().unwrap_or_default())?;
    let (mut answers, mut mistakes) = (Vec::new(), Vec::new());
    for host in &mut written {
        let look: Option<Look> = step.shared(&host.host)?;
        answers.push(look.and_then(|look| {
            host.info = Some(Box::new(look.facts.clone()));
            let noted =
                |texts: Vec<String>| mistakes.extend(texts.into_iter().map(|text| (host.host.clone(), text)));
            Some((Variables::read(&look.variables).map_err(noted).ok()?, look))
        }));
    }
    if !mistakes.is_empty() {
        return Err(Failure::new(format!(
            "nothing was changed: correct these variables\n{}",
            by_reason(mistakes).join("\n")
        )));
    }
    let Some((first, _)) = answers.iter().flatten().next() else { return Ok((Vec::new(), Vec::new())) };
    let mut nodes = hosts::nodes(&written, &first.inventory.cluster_name);
    let mut found = Vec::new();
    for ((node, written), answer) in nodes.iter_mut().zip(written).zip(answers) {
        node.host = Some(written.host.clone());
        // Facts of a host that is not in this run are those of an earlier play.
        node.info = written.info.filter(|_| answer.is_some());
        found.extend(answer.map(|(variables, look)| Host {
            host: written.host,
            name: node.name.clone(),
            look,
            variables,
        }));
    }
    Ok((found, nodes))
}

/// A line for each reason, with the names of all that have it.
pub(super) fn by_reason<T: AsRef<str> + PartialEq>(all: Vec<(T, T)>) -> Vec<String> {
    let mut lines: Vec<(Vec<&str>, &T)> = Vec::new();
    for (name, reason) in &all {
        match lines.iter_mut().find(|(_, other)| *other == reason) {
            Some((names, _)) => names.push(name.as_ref()),
            None => lines.push((vec![name.as_ref()], reason)),
        }
    }
    lines.iter().map(|(names, reason)| format!("{}: {}", names.join(", "), reason.as_ref())).collect()
}
