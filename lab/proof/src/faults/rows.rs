//! The rows of the matrix: every step of every operation, named as in the operation's journal.

/// An operation at a particular stage in a cluster's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// A node creates a cluster.
    Create,
    /// The only member admits a second node.
    AdmitSecond,
    /// The second node joins.
    JoinSecond,
    /// One of two members admits a third node.
    AdmitThird,
    /// The third node joins.
    JoinThird,
    /// The third node joins with a guest.
    JoinGuests,
    /// One of three members replaces a link with another.
    Links,
    /// One of three members is reset over its own connection, while the other two keep running.
    Reset,
    /// A member removes the third node, which is unreachable.
    Remove,
}

const CREATE: &[&str] = &[
    "take a snapshot",
    "keep root's keys on this node",
    "pvecm create",
    "wait for corosync",
    "wait for quorum",
    "wait for the API",
];
const ADMIT: &[&str] = &["take the cluster's lock", "admit NODE"];
const JOIN: &[&str] = &[
    "take a snapshot",
    "keep root's keys on this node",
    "place corosync's configuration",
    "stop pve-cluster",
    "back up and remove the database",
    "start corosync",
    "start pve-cluster",
    "wait for quorum",
    "pvecm updatecerts --force",
    "restart the API",
    "wait for the API",
    "look from this side",
];
const JOIN_GUESTS: &[&str] = &[
    "take a snapshot",
    "keep root's keys on this node",
    "pack the guests' configurations",
    "stop pve-cluster",
    "back up and remove the database",
    "place corosync's configuration",
    "start corosync",
    "start pve-cluster",
    "wait for quorum",
    "bring the guests into the cluster",
    "pvecm updatecerts --force",
    "restart the API",
    "wait for the API",
    "look from this side",
];
const LINKS: &[&str] =
    &["add link 1", "prove it on every member", "remove link 2", "prove it on every member"];
const RESET: &[&str] = &[
    "keep root's keys on this node",
    "keep a copy of /etc/pve",
    "separate this node",
    "make certificates of its own",
    "restart the API",
    "look at what is left",
];
const REMOVE: &[&str] =
    &["keep a copy of its files", "remove NODE from the cluster", "remove what it leaves"];

impl Operation {
    /// All operations, in the order in which they occur in a cluster's life cycle.
    pub const ALL: [Operation; 9] = [
        Self::Create,
        Self::AdmitSecond,
        Self::JoinSecond,
        Self::AdmitThird,
        Self::JoinThird,
        Self::JoinGuests,
        Self::Links,
        Self::Reset,
        Self::Remove,
    ];

    /// Returns the operation's name on the command line and in the table.
    pub fn id(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::AdmitSecond => "admit-second",
            Self::JoinSecond => "join-second",
            Self::AdmitThird => "admit-third",
            Self::JoinThird => "join-third",
            Self::JoinGuests => "join-guests",
            Self::Links => "links",
            Self::Reset => "reset",
            Self::Remove => "remove",
        }
    }

    /// Returns the operation's kind, as recorded in the journal.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::AdmitSecond | Self::AdmitThird => "admit",
            Self::JoinSecond | Self::JoinThird | Self::JoinGuests => "join",
            Self::Links => "links",
            Self::Reset => "reset",
            Self::Remove => "remove",
        }
    }

    /// Returns the operation's steps in order.
    pub fn steps(self) -> &'static [&'static str] {
        match self {
            Self::Create => CREATE,
            Self::AdmitSecond | Self::AdmitThird => ADMIT,
            Self::JoinSecond | Self::JoinThird => JOIN,
            Self::JoinGuests => JOIN_GUESTS,
            Self::Links => LINKS,
            Self::Reset => RESET,
            Self::Remove => REMOVE,
        }
    }

    /// Returns the number of members that a group has before and after the operation.
    pub fn member_counts(self) -> (usize, usize) {
        match self {
            Self::Create => (0, 1),
            Self::AdmitSecond | Self::JoinSecond => (1, 2),
            Self::AdmitThird | Self::JoinThird | Self::JoinGuests => (2, 3),
            Self::Links => (3, 3),
            Self::Reset | Self::Remove => (3, 2),
        }
    }

    /// Returns the index, within the group, of the node on which the operation runs.
    pub fn target_index(self) -> usize {
        match self {
            Self::Create | Self::AdmitSecond | Self::AdmitThird | Self::Links | Self::Remove => 0,
            Self::JoinSecond => 1,
            Self::JoinThird | Self::JoinGuests | Self::Reset => 2,
        }
    }

    /// Returns the index of the other node involved, which loses power in the `other-off` column.
    pub fn peer(self) -> Option<usize> {
        match self {
            Self::Create => None,
            Self::AdmitSecond | Self::Remove => Some(1),
            Self::AdmitThird | Self::Links => Some(2),
            Self::JoinSecond | Self::JoinThird | Self::JoinGuests | Self::Reset => Some(0),
        }
    }

    /// Returns the indexes of the members that must not lose quorum because of the operation itself.
    pub fn bystanders(self) -> &'static [usize] {
        match self {
            // As is usual in PVE, a one-node cluster has no quorum from the admission of its second node until that
            // node is up.
            Self::Create | Self::AdmitSecond | Self::JoinSecond => &[],
            Self::AdmitThird | Self::JoinThird | Self::JoinGuests | Self::Reset | Self::Remove => &[0, 1],
            Self::Links => &[1],
        }
    }
}

/// One step of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The operation that the step belongs to.
    pub operation: Operation,
    /// The step's position, counted from 1.
    pub step: usize,
}

impl Row {
    /// Returns all rows of the matrix.
    pub fn all() -> Vec<Row> {
        let rows_of =
            |operation: Operation| (1..=operation.steps().len()).map(move |step| Row { operation, step });
        Operation::ALL.into_iter().flat_map(rows_of).collect()
    }

    /// Returns the step's name, with NODE in place of the node's name.
    pub fn name(self) -> &'static str {
        self.operation.steps()[self.step - 1]
    }

    /// Returns the row's name on the command line, such as `join-second-4`.
    pub fn id(self) -> String {
        format!("{}-{}", self.operation.id(), self.step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_have_distinct_nodes_and_consistent_member_counts() {
        for operation in Operation::ALL {
            assert_ne!(Some(operation.target_index()), operation.peer(), "{operation:?}");
            let (before, after) = operation.member_counts();
            assert_eq!(before.abs_diff(after), usize::from(operation != Operation::Links), "{operation:?}");
        }
        assert_eq!(Row::all().len(), 6 + 2 * (2 + 12) + 14 + 4 + 6 + 3);
    }
}
