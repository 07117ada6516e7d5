//! Determines the order in which Ceph components are removed from the nodes.

use ansible_module::Returns;

use crate::plan::{Host, Plan, Successor};

/// The result fields that tell the role when to run each node's removals.
#[derive(Default, Returns)]
pub struct RemovalOrder {
    /// Nodes whose entries in RV(leaving) are removed before anything is set up.
    #[result(sample = [])]
    pub replaced: Vec<String>,
    /// Nodes whose entries in RV(leaving) are removed after everything else is set up.
    #[result(sample = [])]
    pub drained: Vec<String>,
    /// OSDs whose replacement disk has not been added yet.
    #[result(sample = ["osd.3"])]
    pub waiting: Vec<String>,
    /// Nodes that currently have a monitor.
    #[result(sample = ["node1"])]
    pub with_monitor: Vec<String>,
}

impl RemovalOrder {
    pub(super) fn new(hosts: &[Host], plan: &Plan) -> Self {
        let with_monitor = hosts.iter().filter(|host| has_monitor(host)).map(|host| host.name.clone());
        let mut order = Self { with_monitor: with_monitor.collect(), ..Self::default() };
        for (name, leaving) in &plan.leaving {
            match leaving.successor {
                Successor::None | Successor::Existing => order.drained.push(name.clone()),
                Successor::Now | Successor::Later => order.replaced.push(name.clone()),
            }
            if leaving.successor == Successor::Later {
                order.waiting.extend(leaving.osds.iter().map(|id| format!("osd.{id}")));
            }
        }
        order
    }
}

/// Returns the order in which to destroy Ceph on the nodes. Nodes with a monitor come last, because monitors are needed
/// until the last OSD is removed.
pub(super) fn destroy_order(hosts: &[Host]) -> Vec<String> {
    let mut hosts: Vec<&Host> = hosts.iter().collect();
    hosts.sort_by_key(|host| has_monitor(host));
    hosts.into_iter().map(|host| host.name.clone()).collect()
}

fn has_monitor(host: &Host) -> bool {
    let daemons = host.facts.as_ref().map_or(&[][..], |facts| &facts.daemons);
    tools::ceph::daemon_id(daemons, "mon", &host.name).is_some()
}

#[cfg(test)]
mod tests {
    use formats::ceph::CephFacts;
    use serde_json::json;

    use super::*;
    use crate::plan::Leaving;

    fn hosts() -> Vec<Host> {
        let host = |name: &str, daemon: &str| Host {
            name: name.to_owned(),
            facts: Some(CephFacts { daemons: vec![daemon.to_owned()], ..CephFacts::default() }),
            ..Host::default()
        };
        vec![host("a", "mon.a"), host("b", "osd.1"), host("c", "mon.c"), host("d", "mgr.d")]
    }

    #[test]
    fn osd_is_removed_first_only_if_its_id_is_reused() {
        let successors = [Successor::None, Successor::Later, Successor::Now, Successor::Existing];
        let leaving = hosts().into_iter().zip(successors).zip(0..).map(|((host, successor), id)| {
            (host.name, Leaving { osds: vec![id], services: Vec::new(), successor })
        });
        let plan = Plan { leaving: leaving.collect(), ..Plan::default() };
        assert_eq!(
            json!(RemovalOrder::new(&hosts(), &plan)),
            json!({"replaced": ["b", "c"], "drained": ["a", "d"], "waiting": ["osd.1"], "with_monitor": ["a", "c"]})
        );
    }

    #[test]
    fn monitors_are_removed_last() {
        assert_eq!(destroy_order(&hosts()), ["b", "d", "a", "c"]);
    }
}
