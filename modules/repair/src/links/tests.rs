//! Tests the order of link changes, including every combination of three link numbers and two networks.

use formats::corosync_conf::ClusterLink;

use super::*;

fn link_in(network: u8) -> ClusterLink {
    let addresses = [1, 2].map(|node| (format!("pve{node}"), format!("10.{network}.0.{node}")));
    ClusterLink { addresses: addresses.into(), ..ClusterLink::default() }
}

fn links(networks: &[(u8, u8)]) -> Links {
    networks.iter().map(|(number, network)| (*number, link_in(*network))).collect()
}

fn planned_changes(running: &[(u8, u8)], working: &[u8], desired: &[(u8, u8)]) -> String {
    let running = ActiveLinks { links: links(running), working: working.iter().copied().collect() };
    match running.changes(&links(desired)) {
        Ok(changes) => changes.iter().map(Change::to_string).collect::<Vec<_>>().join(", "),
        Err(error) => error.to_string(),
    }
}

#[test]
fn link_is_moved_while_another_or_a_temporary_link_carries_the_traffic() {
    assert_eq!(planned_changes(&[(0, 1), (1, 2)], &[0, 1], &[(0, 3), (1, 2)]), "remove link 0, add link 0");
    assert_eq!(
        planned_changes(&[(0, 1)], &[0], &[(0, 3)]),
        "add link 1, remove link 0, add link 0, remove link 1"
    );
    assert_eq!(
        planned_changes(&[(0, 1), (1, 2)], &[0], &[(0, 3), (1, 4)]),
        "remove link 1, add link 1, remove link 0, add link 0"
    );
}

#[test]
fn last_working_link_is_never_removed() {
    assert!(planned_changes(&[(0, 1), (1, 2)], &[1], &[(0, 1)]).starts_with("link 1 cannot be removed"));
    assert!(
        planned_changes(&[(0, 1), (1, 3)], &[0], &[(0, 3)])
            .starts_with("a link on the new addresses does not connect")
    );
}

#[test]
fn every_transition_keeps_a_working_link_and_never_changes_an_address_in_place() {
    let link_sets: Vec<Links> = (1..27_u8)
        .map(|code| (0..3).map(move |number| (number, code / 3_u8.pow(number.into()) % 3)))
        .map(|networks| links(&networks.filter(|(_, network)| *network > 0).collect::<Vec<_>>()))
        .collect();
    for (start, target) in
        link_sets.iter().flat_map(|start| link_sets.iter().map(move |target| (start, target)))
    {
        let mut running = ActiveLinks { links: start.clone(), working: start.keys().copied().collect() };
        for change in running.changes(target).unwrap() {
            let next = running.after(&change);
            assert!(next.working.intersection(&running.working).count() > 0, "{start:?} {target:?}");
            let is_unchanged_or_removed = |(number, link): (&u8, &ClusterLink)| {
                next.links.get(number).is_none_or(|next_link| next_link == link)
            };
            assert!(running.links.iter().all(is_unchanged_or_removed), "{start:?} {target:?}");
            running = next;
        }
        assert_eq!(running.links, *target);
    }
}
