//! The kinds of operation: what each does, how it is undone, what the audit log says of it. The one place
//! that knows them all.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::join::token::{self, Withdrawal};
use crate::cluster::maintenance::upgrade;
use crate::cluster::{admission, create, join, maintenance, removal, reset, withdrawal};
use crate::operation::audit::Entry;
use crate::operation::{Journal, Kind, Run, Task};
use crate::tools::names;
use crate::{Node, ceph, link_probe};

/// What an operation is to do, with everything it needs; may hold secrets.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// Make a cluster of this node.
    Create(create::Request),
    /// List new nodes.
    Admit(admission::Request),
    /// Take a node that never came up off the list.
    Withdraw(withdrawal::Request),
    /// Take a node that was a member off the list, and remove what it leaves.
    Remove(removal::Request),
    /// Make this node a member.
    Join(join::Request),
    /// Separate this node from its cluster.
    Reset(reset::Request),
    /// Take this node out of service or back.
    Maintenance(maintenance::Request),
    /// Update the packages of this node.
    Update(upgrade::Request),
    /// Make what of Ceph is missing, or take of it away.
    Ceph(ceph::Change),
}

impl Task for Work {
    type Withdrawal = Withdrawal;

    fn kind(&self) -> Kind {
        match self {
            Self::Create(_) => Kind::Create,
            Self::Admit(_) => Kind::Admit,
            Self::Withdraw(_) => Kind::Withdraw,
            Self::Remove(_) => Kind::Remove,
            Self::Join(_) => Kind::Join,
            Self::Reset(_) => Kind::Reset,
            Self::Maintenance(_) => Kind::Maintenance,
            Self::Update(_) => Kind::Update,
            Self::Ceph(_) => Kind::Ceph,
        }
    }

    fn target(&self) -> String {
        match self {
            Self::Create(request) => request.target(),
            Self::Admit(request) => request.target(),
            Self::Withdraw(request) => request.target(),
            Self::Remove(request) => request.target(),
            Self::Join(request) => request.target(),
            Self::Reset(request) => request.target(),
            Self::Maintenance(request) => request.target(),
            Self::Update(request) => upgrade::target(&request.own),
            Self::Ceph(change) => change.target(),
        }
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        match self {
            Self::Create(request) => create::run(run, &request),
            Self::Admit(request) => admission::run(run, &request),
            Self::Withdraw(request) => withdrawal::run(run, &request),
            Self::Remove(request) => removal::run(run, &request),
            Self::Join(request) => join::run(run, request),
            Self::Reset(request) => reset::run(run, &request),
            Self::Maintenance(request) => maintenance::run(run, &request),
            Self::Update(request) => upgrade::run(run, &request),
            Self::Ceph(change) => ceph::run(run, &change),
        }
    }

    fn to_withdraw(&self) -> Option<Withdrawal> {
        match self {
            Self::Join(request) => request.withdraw(),
            _ => None,
        }
    }

    fn audit_entry(&self) -> Entry {
        let credential = match self {
            Self::Join(request) => request.credential(),
            _ => None,
        };
        let (cluster, method, subjects) = match self {
            Self::Create(request) => (&request.cluster_name, None, vec![request.node.clone()]),
            Self::Admit(request) => (&request.cluster_name, None, request.names()),
            Self::Withdraw(request) => (&request.cluster_name, None, vec![request.name.clone()]),
            Self::Remove(request) => (&request.cluster_name, None, vec![request.name.clone()]),
            Self::Join(request) => {
                (&request.cluster_name, Some(request.method().to_owned()), vec![request.node.clone()])
            }
            Self::Reset(request) => (&request.cluster_name, None, vec![request.node.clone()]),
            Self::Maintenance(request) => (&request.cluster_name, None, vec![request.target()]),
            Self::Update(request) => (&request.cluster_name, None, vec![request.own.clone()]),
            Self::Ceph(change) => {
                let (cluster, own) = change.place();
                return Entry {
                    cluster: cluster.to_owned(),
                    subjects: vec![own.to_owned()],
                    ..Entry::default()
                };
            }
        };
        Entry { cluster: cluster.clone(), method, credential, subjects, ..Entry::default() }
    }

    fn make_way(node: &Node) -> anyhow::Result<()> {
        link_probe::unit::make_way(node)
    }

    fn withdraw(run: &mut Run<'_>, what: &Withdrawal) -> Option<String> {
        token::withdraw(run, what)
    }

    fn undo(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<bool> {
        match kind {
            Kind::Create => create::undo(run),
            Kind::Join => join::undo(run),
            Kind::Maintenance => maintenance::undo(run),
            // What is separated or removed stays so: the next run goes on from there.
            Kind::Admit
            | Kind::Withdraw
            | Kind::Remove
            | Kind::Reset
            | Kind::Update
            | Kind::Ceph
            | Kind::Unknown => Ok(false),
        }
    }

    fn may_settle(node: &Node, journal: &Journal, kind: Kind, target: &str) -> anyhow::Result<()> {
        if journal.kind != Kind::Join {
            return Ok(());
        }
        let cluster = journal.marks.get("cluster_name").map(String::as_str).unwrap_or_default();
        let is_to_leave = kind == Kind::Reset && target == reset::target(&names::own_name(node)?, cluster);
        join::may_settle(node, journal, is_to_leave)
    }

    fn goes_on_after_a_crash(kind: Kind) -> bool {
        matches!(kind, Kind::Remove | Kind::Reset | Kind::Maintenance | Kind::Update | Kind::Ceph)
    }

    fn finish(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        match kind {
            Kind::Create => create::finish(run),
            Kind::Join => join::finish_after_crash(run),
            Kind::Remove => removal::resume(run),
            Kind::Reset => reset::resume(run),
            Kind::Maintenance => maintenance::resume(run),
            Kind::Update => upgrade::resume(run),
            Kind::Ceph => ceph::resume(run),
            Kind::Admit | Kind::Withdraw | Kind::Unknown => Ok(None),
        }
    }
}
