//! Tests against results recorded from corosync 3.1. For each row, four containers were started with the row's options
//! and votes, left connected until all were members, and then partitioned.

use super::*;
use crate::corosync_conf::CorosyncConf;

fn nodes(votes: &[u32]) -> Vec<ConfNode> {
    let node = |(nodeid, votes): (u32, &u32)| ConfNode {
        name: format!("pve{nodeid}"),
        nodeid,
        votes: *votes,
        ..ConfNode::default()
    };
    (1..).zip(votes).map(node).collect()
}

fn options(text: &str) -> Options {
    let lines: String = text.split(", ").map(|line| format!("  {line}\n")).collect();
    CorosyncConf::parse(&format!("quorum {{\n{}}}\n", lines.replace("  \n", ""))).unwrap().quorum_options()
}

/// A test case: the `quorum { }` options, the nodes' votes, the expected votes and quorum of the whole cluster, and for
/// each resulting partition its node IDs and whether it has quorum.
type Row<'r> = (&'r str, &'r [u32], (u32, u32), &'r [(&'r [u32], bool)]);

const ROWS: &[Row<'_>] = &[
    ("", &[1, 1], (2, 2), &[(&[1], false), (&[2], false)]),
    ("", &[1, 1, 1], (3, 2), &[(&[1], false), (&[2, 3], true)]),
    ("", &[1, 1, 1, 1], (4, 3), &[(&[1, 2], false), (&[3, 4], false)]),
    ("", &[3, 1, 1], (5, 3), &[(&[1], true), (&[2, 3], false)]),
    ("", &[2, 1, 1], (4, 3), &[(&[1], false), (&[2, 3], false)]),
    ("two_node: 1", &[1, 1], (2, 1), &[(&[1], true), (&[2], true)]),
    ("two_node: 1", &[1, 1, 1], (3, 2), &[(&[1], true), (&[2, 3], true)]),
    ("two_node: 1", &[1, 1, 1, 1], (4, 3), &[(&[1, 2], true), (&[3, 4], true)]),
    ("two_node: 1", &[1, 1, 1, 1], (4, 3), &[(&[1, 2, 3], true), (&[4], true)]),
    ("wait_for_all: 1", &[1, 1, 1], (3, 2), &[(&[1], false), (&[2, 3], true)]),
    ("last_man_standing: 1, wait_for_all: 1", &[1, 1, 1, 1], (4, 3), &[(&[1, 2, 3], true), (&[4], false)]),
    ("auto_tie_breaker: 1", &[1, 1], (2, 2), &[(&[1], true), (&[2], false)]),
    ("auto_tie_breaker: 1", &[1, 1, 1, 1], (4, 3), &[(&[1, 2], true), (&[3, 4], false)]),
    (
        "auto_tie_breaker: 1, auto_tie_breaker_node: highest",
        &[1, 1, 1, 1],
        (4, 3),
        &[(&[1, 2], false), (&[3, 4], true)],
    ),
    (
        "auto_tie_breaker: 1, auto_tie_breaker_node: 3 1",
        &[1, 1, 1, 1],
        (4, 3),
        &[(&[1, 2], false), (&[3, 4], true)],
    ),
    ("auto_tie_breaker: 1", &[1, 1, 1], (3, 2), &[(&[1], false), (&[2, 3], true)]),
    ("auto_tie_breaker: 1, wait_for_all: 1", &[1, 1, 1], (3, 2), &[(&[1], false), (&[2, 3], true)]),
    ("two_node: 1, auto_tie_breaker: 1", &[1, 1], (2, 2), &[(&[1], true), (&[2], false)]),
    ("expected_votes: 2", &[1, 1, 1, 1], (4, 3), &[(&[1, 2], false), (&[3, 4], false)]),
    ("expected_votes: 5", &[1, 1, 1], (5, 3), &[(&[1], false), (&[2, 3], false)]),
    ("expected_votes: 5", &[1, 1, 1, 1], (5, 3), &[(&[1, 2, 3], true), (&[4], false)]),
];

#[test]
fn quorum_of_partitions_matches_corosync() {
    for (text, votes, expected_totals, partitions) in ROWS {
        let (options, nodes) = (options(text), nodes(votes));
        let membership: Vec<&ConfNode> = nodes.iter().collect();
        assert_eq!(
            (options.expected(&nodes), options.quorum(&nodes, nodes.len())),
            *expected_totals,
            "{text} {votes:?}"
        );
        for (ids, has_quorum) in *partitions {
            let partition: Vec<&ConfNode> = nodes.iter().filter(|node| ids.contains(&node.nodeid)).collect();
            assert_eq!(
                options.is_quorate(&nodes, &membership, &partition),
                *has_quorum,
                "{text} {votes:?}: {ids:?}"
            );
        }
    }
}

/// With these options, corosync either gives quorum to two partitions that start separately, or does not start at all.
#[test]
fn options_that_prevent_a_safe_start_are_reported() {
    let problems = |text: &str, votes: &[u32]| options(text).problems(&nodes(votes));
    let describe = |line: &str, count: u8, reason: &str| {
        vec![format!("the quorum section has \"{line}\" with {count} nodes: {reason}: remove that line")]
    };
    let split_brain = "partitions that cannot reach each other would each have quorum";
    assert_eq!(problems("expected_votes: 2", &[1, 1, 1, 1]), describe("expected_votes: 2", 4, split_brain));
    assert_eq!(problems("expected_votes: 3", &[1, 1, 1, 1]), describe("expected_votes: 3", 4, split_brain));
    assert_eq!(problems("two_node: 1, wait_for_all: 0", &[1, 1, 1]), describe("two_node: 1", 3, split_brain));
    let device_conflict = "corosync does not start if this is combined with a quorum device";
    for line in [
        "two_node: 1",
        "last_man_standing: 1",
        "auto_tie_breaker: 1",
        "expected_votes: 2",
        "allow_downscale: 1",
    ] {
        assert_eq!(problems(&format!("{line}, {DEVICE}"), &[1, 1]), describe(line, 2, device_conflict));
    }
    assert_eq!(problems("auto_tie_breaker: 1, last_man_standing: 1", &[1, 1, 1]).len(), 1);
    assert_eq!(problems(DEVICE, &[2, 1]).len(), 1);
    let valid: [(&str, &[u32]); 9] = [
        ("", &[1, 1]),
        ("two_node: 1", &[1, 1]),
        ("two_node: 1, wait_for_all: 0", &[1, 1]),
        // As with `two_node`, this is assumed to be deliberate in a two-node cluster.
        ("expected_votes: 1", &[1, 1]),
        ("expected_votes: 2", &[1, 1, 1]),
        ("expected_votes: 5", &[1, 1, 1]),
        ("two_node: 1, auto_tie_breaker: 1", &[1, 1]),
        ("auto_tie_breaker: 1, last_man_standing: 1", &[1, 1]),
        (DEVICE, &[1, 1]),
    ];
    for (text, votes) in valid {
        assert_eq!(problems(text, votes), Vec::<String>::new(), "{text}");
    }
}

const DEVICE: &str = "device {, model: net, }";

#[test]
fn device_votes_are_explicit_or_derived_from_the_node_count() {
    for (text, count, device_votes, expected_totals) in
        [(DEVICE, 3, 2, (5, 3)), (DEVICE, 2, 1, (3, 2)), ("device {, model: net, votes: 1, }", 4, 1, (5, 3))]
    {
        let (options, nodes) = (options(text), nodes(&vec![1; count]));
        assert_eq!(options.device_votes(&nodes), device_votes, "{text}");
        assert_eq!((options.expected(&nodes), options.quorum(&nodes, count)), expected_totals, "{text}");
    }
}

#[test]
fn tolerated_failures_assume_that_the_nodes_with_the_most_votes_fail() {
    let tolerated = |text: &str, votes: &[u32]| {
        let nodes = nodes(votes);
        options(text).tolerated_failures(&nodes, &nodes.iter().collect::<Vec<_>>())
    };
    assert_eq!([1_usize, 2, 3, 4, 5].map(|count| tolerated("", &vec![1; count])), [0, 0, 1, 1, 2]);
    assert_eq!(
        [tolerated("two_node: 1", &[1, 1]), tolerated(DEVICE, &[1, 1]), tolerated(DEVICE, &[1, 1, 1])],
        [1, 1, 2]
    );
    assert_eq!([tolerated("", &[3, 1, 1]), tolerated("auto_tie_breaker: 1", &[1, 1, 1, 1])], [0, 1]);
}

#[test]
fn quorum_is_forced_only_if_lowered_expected_votes_replace_a_majority() {
    const DEVICE: &str = "device {, model: net, votes: 1, }";
    // The options, the number of nodes, corosync's total votes, expected votes and quorum, and whether the quorum is
    // lowered and forced.
    for (text, count, (total_votes, expected_votes, quorum), verdict) in [
        ("", 3, (1, 1, 1), (true, true)),
        ("", 4, (2, 2, 2), (true, true)),
        ("", 5, (3, 3, 2), (true, false)),
        ("", 3, (2, 2, 2), (false, false)),
        ("", 3, (1, 3, 2), (false, false)),
        ("", 1, (1, 1, 1), (false, false)),
        ("two_node: 1", 2, (1, 2, 1), (false, false)),
        ("auto_tie_breaker: 1", 4, (2, 4, 3), (false, false)),
        ("last_man_standing: 1", 5, (2, 2, 2), (false, false)),
        ("last_man_standing: 1", 5, (1, 1, 1), (true, true)),
        ("last_man_standing: 1, auto_tie_breaker: 1", 4, (1, 1, 1), (false, false)),
        (DEVICE, 2, (2, 3, 2), (false, false)),
        (DEVICE, 2, (1, 1, 1), (true, true)),
    ] {
        let members: Vec<_> = (1..=total_votes).collect();
        let running = Quorum { quorate: total_votes >= quorum, expected_votes, total_votes, quorum, members };
        let (options, nodes) = (options(text), nodes(&vec![1; count]));
        let found = (options.is_lowered(&nodes, &running), options.is_forced(&nodes, &running));
        assert_eq!(found, verdict, "{text:?} with {count} nodes: {running:?}");
    }
}
