//! Runs site.yml with inventories that are wrong in one host, generated from a seed, over nodes that are in no cluster.
//! Each must be refused before any time-out, on one screen that names the host and what helps, and leave every node as it was but for the
//! kept binary and a line of the audit trail.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use anyhow::{Result, bail};

use super::book::Book;
use super::controller::{Controller, shown};
use super::faults::{self, Fault};
use crate::acceptance::scene::{Scene, Untouched, has_timed_out};
use crate::lab::Node;
use crate::second_opinion;

/// The inventories are the same in every run; another seed puts the faults into other hosts.
const SEED: usize = 2;
/// Runs beside each other.
const AT_ONCE: usize = 4;
/// Files beyond /etc and /root/.ssh that nothing but a play changes.
const BEYOND: &str = "find /root /home /opt /srv /usr/local /var/spool /var/lib/sddc-pve /run/sddc-pve /var/log/pve-cluster-audit.jsonl \
    -path /root/.ssh -prune -o -type f -printf '%p %s\\n' 2>/dev/null | sort";
/// What a refusal may leave there.
const MAY_BE_NEW: [&str; 2] = ["/root/.ansible/tmp/sddc.pve-", "/var/log/pve-cluster-audit.jsonl"];

/// Runs with every fault before it fails for any. Refused plays do not disturb each other, so several run at once; where one
/// of them has changed a node, each is run once more, alone on fresh nodes.
pub fn all(scene: &Scene<'_>) -> Result<()> {
    let faults = faults::ALL;
    let mut bench = Bench::fresh(scene)?;
    let mut reported = Vec::new();
    let numbered: Vec<(usize, &Fault)> = faults.iter().enumerate().collect();
    for together in numbered.chunks(AT_ONCE) {
        let outcomes = bench.play(together)?;
        let Some(changed) = bench.changed()? else {
            reported.extend(
                together.iter().zip(outcomes).filter_map(|((_, fault), wrong)| verdict(fault, wrong)),
            );
            continue;
        };
        println!(
            "  each once more, alone, since one of the last {} changed nodes: {changed}",
            together.len()
        );
        for one in together {
            bench = Bench::fresh(scene)?;
            let mut wrong = bench.play(&[*one])?.concat();
            wrong.extend(bench.changed()?.map(|changed| format!("it changed nodes:\n{changed}")));
            reported.extend(verdict(one.1, wrong));
        }
        bench = Bench::fresh(scene)?;
    }
    if !reported.is_empty() {
        bail!("{} of {} inventories:\n{}", reported.len(), faults.len(), reported.join("\n\n"));
    }
    Ok(())
}

fn verdict(fault: &Fault, wrong: Vec<String>) -> Option<String> {
    println!(
        "  {:28} {}",
        fault.name,
        wrong.first().map_or("ok", |first| first.lines().next().unwrap_or_default())
    );
    (!wrong.is_empty()).then(|| format!("{}: {}", fault.name, wrong.join("\n  ")))
}

/// Nodes, and how they were when nothing had been run.
struct Bench<'s, 'a> {
    scene: &'s Scene<'a>,
    nodes: Vec<Node>,
    untouched: Untouched,
    beyond: BTreeMap<Node, String>,
}

impl<'s, 'a> Bench<'s, 'a> {
    /// Three nodes in no cluster, and one that has another.
    fn fresh(scene: &'s Scene<'a>) -> Result<Bench<'s, 'a>> {
        let nodes = scene.fresh(4)?;
        scene.sh(faults::stranger(), "pvecm create other")?;
        // PVE goes on writing for a while: certificates, keys, its database.
        second_opinion::await_healthy(&scene.lab, &[faults::stranger()], 0)?;
        // Files of /etc/pve have other modes until pmxcfs knows of the quorum, a moment after corosync.
        scene.until(faults::stranger(), "touch /etc/pve/try && rm /etc/pve/try")?;
        let beyond = nodes.iter().map(|node| Ok((*node, scene.sh(*node, BEYOND)?))).collect::<Result<_>>()?;
        Ok(Bench { scene, untouched: scene.untouched(&nodes)?, nodes, beyond })
    }

    /// What is wrong with what each play said, all run at the same time.
    fn play(&self, faults: &[(usize, &Fault)]) -> Result<Vec<Vec<String>>> {
        thread::scope(|threads| {
            let plays: Vec<_> = faults
                .iter()
                .map(|(number, fault)| threads.spawn(|| played(self.scene, &self.nodes, fault, *number)))
                .collect();
            plays.into_iter().map(|one| one.join().unwrap_or_else(|_| bail!("a play panicked"))).collect()
        })
    }

    /// What the nodes have that they had not, or no more.
    fn changed(&self) -> Result<Option<String>> {
        if let Err(error) = self.scene.still(&self.untouched) {
            return Ok(Some(format!("{error:#}")));
        }
        for (node, was) in &self.beyond {
            let is = self.scene.sh(*node, BEYOND)?;
            let was: BTreeSet<&str> = was.lines().collect();
            let new = is.lines().filter(|line| !was.contains(line));
            let new: Vec<&str> =
                new.filter(|line| !MAY_BE_NEW.iter().any(|may| line.starts_with(may))).collect();
            if !new.is_empty() {
                return Ok(Some(format!("{node} has {}", new.join(", "))));
            }
        }
        Ok(None)
    }
}

/// What is wrong with what the play said.
fn played(scene: &Scene<'_>, nodes: &[Node], fault: &Fault, number: usize) -> Result<Vec<String>> {
    let mut book = Book::right(&nodes[..3]);
    // Every other fault is in the last host only.
    let at = if number.is_multiple_of(2) { 2 } else { (number + SEED) % 3 };
    let other = (at + 1 + (number / 2 + SEED) % 2) % 3;
    (fault.spoil)(&mut book, at, other);
    let host = |at: usize| book.hosts.get(at).map(|(name, _)| name.clone()).unwrap_or_default();
    let (host, other) = (host(at), host(other));
    let controller = Controller::new(scene, nodes, fault.name)?;
    let (name, text) = book.file((number + SEED).is_multiple_of(2));
    controller.write(name, &text)?;
    let play = controller.play("site.yml", "site", name).args(book.args.clone());
    let run = play.env("ANSIBLE_CALLBACK_RESULT_FORMAT", "yaml").run()?;

    let output = shown(&run);
    let mut wrong = Vec::new();
    if run.is_success {
        wrong.push("it was not refused".to_owned());
    }
    for words in fault.says {
        let words = words.replace("HOST", &host).replace("OTHER", &other);
        if !words.split('|').any(|word| unwrapped(&output).contains(word)) {
            wrong.push(format!("the last screen does not say {words:?}"));
        }
    }
    if has_timed_out(&run.output) {
        wrong.push("it was refused only when its time was over".to_owned());
    }
    if !wrong.is_empty() {
        wrong.push(format!("it showed:\n{output}"));
    }
    Ok(wrong)
}

/// Ansible breaks long values at spaces.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_inventory_is_wrong() {
        let nodes = Node::first(3);
        for fault in faults::ALL {
            let (right, mut spoilt) = (Book::right(&nodes), Book::right(&nodes));
            (fault.spoil)(&mut spoilt, 2, 0);
            let is_same = right.file(false) == spoilt.file(false) && right.args == spoilt.args;
            assert!(!is_same, "{} changes nothing", fault.name);
        }
    }
}
