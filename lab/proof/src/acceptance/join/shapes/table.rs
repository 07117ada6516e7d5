//! The shapes of plays, each with the outcome that it must have. Nodes are given by their numbers.

use Outcome::{AtMostOneCluster, Cluster, Incomplete, Refused, Unchanged};
use Shape::*;

use super::outcome::Outcome;
use crate::lab::LINKS;
use crate::lab::layout::Link;

/// Rows that run one after the other on the same nodes. The first one finds them freshly installed.
pub(super) type Series = &'static [Row];

pub(super) struct Row {
    pub(super) name: &'static str,
    /// The file from which the play is derived.
    pub(super) play: &'static str,
    /// The group `proxmox_nodes`, in the inventory's order.
    pub(super) group: &'static [u8],
    pub(super) shape: &'static [Shape],
    pub(super) outcome: Outcome,
}

/// A difference from the unchanged play, run as root with an inventory that sets no links.
#[derive(PartialEq)]
pub(super) enum Shape {
    /// An argument of `ansible-playbook`.
    Argument(&'static str),
    /// A keyword of the play that creates the cluster and joins the nodes.
    Keyword(&'static str),
    /// A keyword of the task that calls this module.
    TaskKeyword(&'static str, &'static str),
    /// The task that creates the cluster lacks this keyword.
    Without(&'static str),
    /// The task that creates the cluster is delegated to the host that this expression yields.
    DelegateTo(&'static str),
    /// The join reads the tokens that were registered for the host that this expression yields.
    TokensOf(&'static str),
    /// The preflight runs in an earlier play, and the validation in a later one.
    SeparatePlays,
    /// The tasks are in a block that members skip.
    MembersSkip,
    /// The join is in a file that is included once for each host, and runs only on that host.
    JoinInLoop,
    /// An earlier play fills the group with `add_host`, and uses addresses as names.
    AddHost,
    /// The modules come from `library/`, and the collection is not installed.
    Library,
    /// The inventory gives each host its address in these networks, as `pve_link0` and so on.
    Addresses(&'static [Link]),
    /// The same, but it names the networks.
    Networks(&'static [Link]),
    /// The inventory sets a variable for one node.
    Variable(u8, &'static str),
    /// The inventory's names differ from the nodes' names.
    Aliases,
    /// Ansible logs in as a user whose sudo requires a password.
    Become,
    /// The cluster of the first two nodes gets a quorum device before the run.
    QuorumDevice,
}

pub(super) const README: &str = "molecule/modules/converge.yml";
pub(super) const RELEASE_1_3: &str = "lab/proof/users/8cd0e11e/four-modules.yml";

pub(super) const CREATE: &str = "pve_cluster_create";
pub(super) const JOIN: &str = "pve_cluster_join";

const TWO: &[u8] = &[1, 2];
const THREE: &[u8] = &[1, 2, 3];
const FOUR: &[u8] = &[1, 2, 3, 4];
const NEW_NODE_FIRST: &[u8] = &[4, 1, 2, 3];

// The network of each link, beginning with link 0.
const MANAGEMENT: &[Link] = &[LINKS[0]];
const DEDICATED: &[Link] = &[LINKS[1]];
const BOTH: &[Link] = &[LINKS[0], LINKS[1]];
const DEDICATED_FIRST: &[Link] = &[LINKS[1], LINKS[0]];

const SERIAL: Shape = Keyword("serial: 1");
const FREE: Shape = Keyword("strategy: free");
const REVERSED: Shape = Keyword("order: reverse_inventory");
const NO_RUN_ONCE: Shape = Without("run_once");
const NO_DELEGATION: Shape = Without("delegate_to");

const FIRST_HOST: &str = "groups.proxmox_nodes[0]";
const MARKED_HOST: &str = "groups.proxmox_nodes | map('extract', hostvars) | selectattr('is_founder', 'defined') | map(attribute='inventory_hostname') | first";
const FIRST_MEMBER: &str = "groups.proxmox_nodes | map('extract', hostvars) | selectattr('checked.is_member') | map(attribute='inventory_hostname') | first";

const SECOND_CLUSTER: &str = "would create a second cluster";
const MISSING_TOKENS: &str = "has no attribute 'join_tokens'";
const MISSING_RESULT: &str = "has no attribute 'checked'";

const fn readme(name: &'static str, group: &'static [u8], shape: &'static [Shape], outcome: Outcome) -> Row {
    Row { name, play: README, group, shape, outcome }
}

const fn once(name: &'static str, group: &'static [u8], shape: &'static [Shape], outcome: Outcome) -> Row {
    Row { name, play: RELEASE_1_3, group, shape, outcome }
}

#[rustfmt::skip]
pub(super) const EACH_HOST: &[Series] = &[
    &[
        readme("preview", THREE, &[Addresses(BOTH), Argument("--check")], Unchanged),
        readme("unreachable-host", THREE, &[SERIAL, Variable(3, "ansible_ssh_port=1")], Refused("may already be a member")),
        readme("two-links", THREE, &[Addresses(BOTH)], Cluster(THREE, BOTH)),
        readme("crossed-links", FOUR, &[Addresses(DEDICATED_FIRST), Argument("--limit=pve4")], Refused("breaks both links")),
        readme("new-first-host", NEW_NODE_FIRST, &[], Refused(SECOND_CLUSTER)),
        readme("new-first-host-serial", NEW_NODE_FIRST, &[SERIAL, Aliases, Become], Refused(SECOND_CLUSTER)),
        readme("new-first-host-limit", NEW_NODE_FIRST, &[Argument("--limit=pve4")], Refused(SECOND_CLUSTER)),
        readme("new-first-host-free", NEW_NODE_FIRST, &[FREE], Refused(SECOND_CLUSTER)),
        readme("new-first-host-members-skip", NEW_NODE_FIRST, &[MembersSkip], Refused(SECOND_CLUSTER)),
        readme("limit-to-new", FOUR, &[Argument("--limit=pve4")], Cluster(FOUR, BOTH)),
        readme("free-again", FOUR, &[Addresses(BOTH), FREE], Unchanged),
    ],
    &[
        readme("serial-reversed", THREE, &[Addresses(DEDICATED), SERIAL, REVERSED], Cluster(THREE, DEDICATED)),
        readme("members-skip", FOUR, &[MembersSkip], Cluster(FOUR, DEDICATED)),
    ],
    &[
        readme("free-aliases-become", FOUR, &[Networks(DEDICATED_FIRST), FREE, Aliases, Become], Cluster(FOUR, DEDICATED_FIRST)),
    ],
    &[
        readme("no-delegation-serial", THREE, &[NO_DELEGATION, SERIAL], Incomplete(&[1], MANAGEMENT, SECOND_CLUSTER)),
        readme("no-delegation-again", THREE, &[NO_DELEGATION, REVERSED], Refused(SECOND_CLUSTER)),
        readme("separate-plays", FOUR, &[SeparatePlays, Keyword("serial: 2")], Cluster(FOUR, MANAGEMENT)),
    ],
    &[
        readme("no-delegation-free", THREE, &[NO_DELEGATION, FREE], AtMostOneCluster(MANAGEMENT)),
    ],
    &[
        readme("limit-without-founder", THREE, &[Addresses(BOTH), Argument("--limit=pve2")], Cluster(TWO, BOTH)),
        readme("quorum-device", TWO, &[QuorumDevice], Unchanged),
        once("quorum-device-once", TWO, &[], Unchanged),
        readme("quorum-device-new-node", THREE, &[], Refused("quorum device")),
    ],
];

#[rustfmt::skip]
pub(super) const ALL_NODES_FIRST: &[Series] = &[
    &[
        once("serial", THREE, &[SERIAL], Refused(MISSING_RESULT)),
        once("limit", THREE, &[Argument("--limit=pve1,pve2")], Refused(MISSING_RESULT)),
        once("reversed", THREE, &[REVERSED], Cluster(THREE, MANAGEMENT)),
        once("new-first-host", NEW_NODE_FIRST, &[], Refused(SECOND_CLUSTER)),
        once("members-skip", FOUR, &[MembersSkip], Refused(MISSING_TOKENS)),
        once("aliases-become", FOUR, &[Aliases, Become], Cluster(FOUR, MANAGEMENT)),
    ],
    &[
        once("no-run-once", THREE, &[NO_RUN_ONCE], Incomplete(&[1], MANAGEMENT, SECOND_CLUSTER)),
        once("unchanged-play", THREE, &[], Cluster(THREE, MANAGEMENT)),
    ],
    &[
        once("separate-plays", THREE, &[SeparatePlays, SERIAL], Incomplete(&[1], MANAGEMENT, SECOND_CLUSTER)),
        once("separate-plays-delegated", THREE, &[SeparatePlays, SERIAL, DelegateTo(FIRST_HOST)], Cluster(THREE, MANAGEMENT)),
    ],
    &[
        once("free", THREE, &[FREE], AtMostOneCluster(MANAGEMENT)),
    ],
];

#[rustfmt::skip]
pub(super) const ROLES: &[Series] = &[
    &[
        once(
            "when-first",
            THREE,
            &[NO_RUN_ONCE, TaskKeyword(CREATE, "when: inventory_hostname == groups.proxmox_nodes[0]"), TokensOf(FIRST_HOST), JoinInLoop],
            Cluster(THREE, MANAGEMENT),
        ),
        readme("any-member", NEW_NODE_FIRST, &[DelegateTo(FIRST_MEMBER)], Cluster(FOUR, MANAGEMENT)),
    ],
    &[
        once(
            "when-marked",
            TWO,
            &[Variable(2, "is_founder=true"), NO_RUN_ONCE, TaskKeyword(CREATE, "when: is_founder is defined"), TokensOf(MARKED_HOST)],
            Cluster(TWO, MANAGEMENT),
        ),
        readme(
            "delegated-to-marked",
            THREE,
            &[Variable(2, "is_founder=true"), DelegateTo(MARKED_HOST), SERIAL],
            Cluster(THREE, MANAGEMENT),
        ),
        once("add-host", FOUR, &[AddHost], Cluster(FOUR, MANAGEMENT)),
    ],
    &[
        readme("add-host-throttled", THREE, &[AddHost, TaskKeyword(JOIN, "throttle: 1")], Cluster(THREE, MANAGEMENT)),
    ],
    &[
        readme("library-free-become", THREE, &[Library, FREE, Become, Addresses(DEDICATED)], Cluster(THREE, DEDICATED)),
        readme("library-new-first-host", NEW_NODE_FIRST, &[Library, SERIAL], Refused(SECOND_CLUSTER)),
        readme("library-serial-aliases", FOUR, &[Library, SERIAL, Aliases], Cluster(FOUR, DEDICATED)),
    ],
    &[
        once("library-no-run-once", THREE, &[Library, NO_RUN_ONCE, SeparatePlays, SERIAL], Incomplete(&[1], MANAGEMENT, SECOND_CLUSTER)),
    ],
    &[
        readme("library-no-delegation", THREE, &[Library, NO_DELEGATION, SERIAL], Incomplete(&[1], MANAGEMENT, SECOND_CLUSTER)),
    ],
    &[
        once("library-reversed-aliases", THREE, &[Library, REVERSED, Aliases], Cluster(THREE, MANAGEMENT)),
    ],
];
