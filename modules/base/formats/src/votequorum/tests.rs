//! Rows as corosync 3.1 itself answered them: four containers with the options and votes of a row, together until all were members,
//! then separated.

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

/// `quorum { }`, votes of the nodes, what all together have (expected votes, quorum), and a part after them: its nodes, whether it
/// has quorum.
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
fn parts_have_quorum_as_corosync_says() {
    for (text, votes, whole, parts) in ROWS {
        let (options, nodes) = (options(text), nodes(votes));
        let all: Vec<&ConfNode> = nodes.iter().collect();
        assert_eq!(
            (options.expected(&nodes), options.quorum(&nodes, nodes.len())),
            *whole,
            "{text} {votes:?}"
        );
        for (ids, has_quorum) in *parts {
            let part: Vec<&ConfNode> = nodes.iter().filter(|node| ids.contains(&node.nodeid)).collect();
            assert_eq!(options.is_quorate(&nodes, &all, &part), *has_quorum, "{text} {votes:?}: {ids:?}");
        }
    }
}

/// What corosync answers to a start with these: both parts have quorum when they start apart, or it does not start.
#[test]
fn what_starts_badly_is_a_fault() {
    let faults = |text: &str, votes: &[u32]| options(text).faults(&nodes(votes));
    let describe = |line: &str, count: u8, why: &str| {
        vec![format!("quorum has \"{line}\" with {count} nodes: {why}: take that line out")]
    };
    let apart = "parts of the cluster that don't see each other would each have quorum";
    assert_eq!(faults("expected_votes: 2", &[1, 1, 1, 1]), describe("expected_votes: 2", 4, apart));
    assert_eq!(faults("expected_votes: 3", &[1, 1, 1, 1]), describe("expected_votes: 3", 4, apart));
    assert_eq!(faults("two_node: 1, wait_for_all: 0", &[1, 1, 1]), describe("two_node: 1", 3, apart));
    let beside = "corosync does not start with it beside a quorum device";
    for line in [
        "two_node: 1",
        "last_man_standing: 1",
        "auto_tie_breaker: 1",
        "expected_votes: 2",
        "allow_downscale: 1",
    ] {
        assert_eq!(faults(&format!("{line}, {DEVICE}"), &[1, 1]), describe(line, 2, beside));
    }
    assert_eq!(faults("auto_tie_breaker: 1, last_man_standing: 1", &[1, 1, 1]).len(), 1);
    assert_eq!(faults(DEVICE, &[2, 1]).len(), 1);
    let fine: [(&str, &[u32]); 9] = [
        ("", &[1, 1]),
        ("two_node: 1", &[1, 1]),
        ("two_node: 1, wait_for_all: 0", &[1, 1]),
        // As with two_node, who has two nodes has chosen it.
        ("expected_votes: 1", &[1, 1]),
        ("expected_votes: 2", &[1, 1, 1]),
        ("expected_votes: 5", &[1, 1, 1]),
        ("two_node: 1, auto_tie_breaker: 1", &[1, 1]),
        ("auto_tie_breaker: 1, last_man_standing: 1", &[1, 1]),
        (DEVICE, &[1, 1]),
    ];
    for (text, votes) in fine {
        assert_eq!(faults(text, votes), Vec::<String>::new(), "{text}");
    }
}

const DEVICE: &str = "device {, model: net, }";

#[test]
fn a_device_counts_by_its_votes_or_by_the_nodes() {
    for (text, count, device, whole) in
        [(DEVICE, 3, 2, (5, 3)), (DEVICE, 2, 1, (3, 2)), ("device {, model: net, votes: 1, }", 4, 1, (5, 3))]
    {
        let (options, nodes) = (options(text), nodes(&vec![1; count]));
        assert_eq!(options.device_votes(&nodes), device, "{text}");
        assert_eq!((options.expected(&nodes), options.quorum(&nodes, count)), whole, "{text}");
    }
}

#[test]
fn failures_that_are_survived_are_those_of_the_heaviest() {
    let survived = |text: &str, votes: &[u32]| {
        let nodes = nodes(votes);
        options(text).tolerated_failures(&nodes, &nodes.iter().collect::<Vec<_>>())
    };
    assert_eq!([1_usize, 2, 3, 4, 5].map(|count| survived("", &vec![1; count])), [0, 0, 1, 1, 2]);
    assert_eq!(
        [survived("two_node: 1", &[1, 1]), survived(DEVICE, &[1, 1]), survived(DEVICE, &[1, 1, 1])],
        [1, 1, 2]
    );
    assert_eq!([survived("", &[3, 1, 1]), survived("auto_tie_breaker: 1", &[1, 1, 1, 1])], [0, 1]);
}
