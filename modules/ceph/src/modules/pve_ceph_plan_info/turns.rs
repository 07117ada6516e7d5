//! In which order nodes lose what they have of Ceph.

use serde::Serialize;

use crate::plan::{Host, Plan, Successor};

/// Fields of the result.
#[derive(Debug, Default, Serialize)]
pub(super) struct Turns<'a> {
    /// Before anything is set up: the new disk needs the place of the old one.
    replaced: Vec<&'a str>,
    /// When all else is there, and can take the data.
    drained: Vec<&'a str>,
    /// OSDs whose next disk is still to come.
    waiting: Vec<String>,
    with_monitor: Vec<&'a str>,
}

impl<'a> Turns<'a> {
    pub(super) fn of(hosts: &'a [Host], plan: &'a Plan) -> Self {
        let with_monitor = hosts.iter().filter(|host| has_monitor(host)).map(|host| host.name.as_str());
        let mut turns = Self { with_monitor: with_monitor.collect(), ..Self::default() };
        for (name, leaving) in &plan.leaving {
            match leaving.successor {
                Successor::None | Successor::There => turns.drained.push(name),
                Successor::Now | Successor::Later => turns.replaced.push(name),
            }
            if leaving.successor == Successor::Later {
                turns.waiting.extend(leaving.osds.iter().map(|id| format!("osd.{id}")));
            }
        }
        turns
    }
}

/// Monitors are needed until the last OSD is gone.
pub(super) fn removal(hosts: &[Host]) -> Vec<&str> {
    let mut hosts: Vec<&Host> = hosts.iter().collect();
    hosts.sort_by_key(|host| has_monitor(host));
    hosts.into_iter().map(|host| host.name.as_str()).collect()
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
    fn an_osd_goes_first_only_where_its_place_is_needed() {
        let successors = [Successor::None, Successor::Later, Successor::Now, Successor::There];
        let leaving = hosts().into_iter().zip(successors).zip(0..).map(|((host, successor), id)| {
            (host.name, Leaving { osds: vec![id], services: Vec::new(), successor })
        });
        let plan = Plan { leaving: leaving.collect(), ..Plan::default() };
        assert_eq!(
            json!(Turns::of(&hosts(), &plan)),
            json!({"replaced": ["b", "c"], "drained": ["a", "d"], "waiting": ["osd.1"], "with_monitor": ["a", "c"]})
        );
    }

    #[test]
    fn monitors_are_removed_last() {
        assert_eq!(removal(&hosts()), ["b", "d", "a", "c"]);
    }
}
