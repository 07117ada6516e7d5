//! The rows of the matrix: each step of each operation, by its name in the operation's journal.

/// An operation, with its place in the life of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// A node makes a cluster.
    Create,
    /// Its only member lists a second node.
    AdmitSecond,
    /// The second node joins.
    JoinSecond,
    /// One of two members lists a third node.
    AdmitThird,
    /// The third node joins.
    JoinThird,
    /// It joins with a guest.
    JoinGuests,
    /// One of three members replaces a link by another.
    Links,
    /// One of three members leaves, by its own connection; the other two go on.
    Reset,
    /// One of them removes it, while nothing is heard of it.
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
    /// All of them, in the order of a cluster's life.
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

    /// Its word on the command line and in the table.
    pub fn word(self) -> &'static str {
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

    /// The kind in the journal.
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

    /// Its steps, in their order.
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

    /// Members that a group has before it, and after it.
    pub fn members(self) -> (usize, usize) {
        match self {
            Self::Create => (0, 1),
            Self::AdmitSecond | Self::JoinSecond => (1, 2),
            Self::AdmitThird | Self::JoinThird | Self::JoinGuests => (2, 3),
            Self::Links => (3, 3),
            Self::Reset | Self::Remove => (3, 2),
        }
    }

    /// Which of the group's nodes it runs on.
    pub fn runs_on(self) -> usize {
        match self {
            Self::Create | Self::AdmitSecond | Self::AdmitThird | Self::Links | Self::Remove => 0,
            Self::JoinSecond => 1,
            Self::JoinThird | Self::JoinGuests | Self::Reset => 2,
        }
    }

    /// Which of them is the other one, that "power loss of the other" is about.
    pub fn other(self) -> Option<usize> {
        match self {
            Self::Create => None,
            Self::AdmitSecond | Self::Remove => Some(1),
            Self::AdmitThird | Self::Links => Some(2),
            Self::JoinSecond | Self::JoinThird | Self::JoinGuests | Self::Reset => Some(0),
        }
    }

    /// Members whose quorum must not suffer by the operation itself.
    pub fn bystanders(self) -> &'static [usize] {
        match self {
            // A cluster of one has no quorum from the admission of its second node on until that is up: PVE's way.
            Self::Create | Self::AdmitSecond | Self::JoinSecond => &[],
            Self::AdmitThird | Self::JoinThird | Self::JoinGuests | Self::Reset | Self::Remove => &[0, 1],
            Self::Links => &[1],
        }
    }
}

/// A step of an operation, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The operation.
    pub operation: Operation,
    /// The step.
    pub step: usize,
}

impl Row {
    /// Every row.
    pub fn all() -> Vec<Row> {
        let of =
            |operation: Operation| (1..=operation.steps().len()).map(move |step| Row { operation, step });
        Operation::ALL.into_iter().flat_map(of).collect()
    }

    /// Its name, with NODE for the node that it is about.
    pub fn name(self) -> &'static str {
        self.operation.steps()[self.step - 1]
    }

    /// Its name on the command line: `join-second-4`.
    pub fn word(self) -> String {
        format!("{}-{}", self.operation.word(), self.step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_runs_on_one_node_and_the_other_is_another() {
        for operation in Operation::ALL {
            assert_ne!(Some(operation.runs_on()), operation.other(), "{operation:?}");
            let (before, after) = operation.members();
            assert_eq!(before.abs_diff(after), usize::from(operation != Operation::Links), "{operation:?}");
        }
        assert_eq!(Row::all().len(), 6 + 2 * (2 + 12) + 14 + 4 + 6 + 3);
    }
}
