//! Tests that the plan respects the health of ZFS pools.

use super::*;

const DEGRADED: &str = "ZFS pool tank is DEGRADED";

/// Returns the facts for pve3, whose VM 1 is replicated to both other nodes.
fn replicated(degraded: &[&str]) -> Facts {
    let mut facts = facts(vec![guest(1, "scsi0: fast:vm-1-disk-0")]);
    facts.capabilities.storages = Storages::parse("zfspool: fast\n\tpool tank/guests\n");
    facts.capabilities.jobs = jobs_to(&["pve1", "pve2"]);
    for name in degraded {
        capacity_of(&mut facts, name).zfs_problems.insert("tank".to_owned(), DEGRADED.to_owned());
    }
    facts
}

#[test]
fn a_guest_migrates_to_an_unhealthy_pool_only_if_the_check_is_ignored() {
    let (request, ignoring) =
        (Request::default(), Request { ignore: vec!["zfs-forecast".into()], ..Request::default() });
    assert_eq!(describe_plan(&replicated(&["pve1"]), &request), ["VM 1 migrates to pve2"]);
    let facts = replicated(&["pve1", "pve2"]);
    assert!(describe_plan(&facts, &request)[0].contains("on pve1, ZFS pool tank is DEGRADED"));
    assert_eq!(describe_plan(&facts, &ignoring), ["VM 1 migrates to pve1"]);
    let moved = [MovedGuest { vmid: 1, ..MovedGuest::default() }];
    assert_eq!(plan_return(&facts, &request, "pve1", &moved).remaining_guests, [1]);
    assert_eq!(plan_return(&facts, &ignoring, "pve1", &moved).report, ["VM 1 migrates back to pve1"]);
}

#[test]
fn an_ha_guest_is_given_a_way_around_an_unhealthy_pool() {
    let prefer = |nodes: &str| format!("node-affinity: near\n\tresources vm:1\n\tnodes {nodes}\n");
    let together = "resource-affinity: together\n\taffinity positive\n\tresources vm:1,vm:2\n";
    for (rules, degraded, expected) in [
        (String::new(), &["pve2"][..], "VM 1 migrates to pve1"),
        (prefer("pve3:2,pve2:2,pve1:2"), &["pve2"], "VM 1 migrates to pve1"),
        (together.to_owned(), &["pve2"], r#"to use pve1 instead, run "ha-manager migrate vm:1 pve1""#),
        (prefer("pve3:2,pve2:1,pve1:1"), &["pve2"], "node-affinity near --nodes pve1:2,pve2:1,pve3:2\""),
        (prefer("pve3:2,pve2:1"), &["pve2"], "node-affinity near --nodes pve1:2,pve2:1,pve3:2\""),
        (prefer("pve1:2,pve2:1,pve3:2"), &["pve2"], "VM 1 is moved by HA"),
        (prefer("pve3:3,pve1:2,pve2:1"), &["pve2"], "VM 1 is moved by HA"),
        (String::new(), &["pve1", "pve2"], "cannot be migrated: on pve1, ZFS pool tank is DEGRADED"),
    ] {
        let (ha, rules) = (facts_with(guest(1, ""), true).ha, formats::ha_config::rules(rules.as_bytes()));
        let plan = describe_plan(&Facts { ha, rules, ..replicated(degraded) }, &Request::default());
        assert!(plan[0].contains(expected), "{plan:?}");
    }
}

#[test]
fn a_node_with_an_unhealthy_pool_can_be_repaired_but_is_not_updated() {
    let facts = Facts { zfs_problems: vec![DEGRADED.to_owned()], ..replicated(&[]) };
    assert_eq!(plan(&facts, &Request::default()).unwrap().warnings, ["on pve3, ZFS pool tank is DEGRADED"]);
    let update = Request { is_temporary: true, ..Request::default() };
    assert_eq!(plan(&facts, &update).unwrap_err()[0].id, "zfs-forecast");
}
