//! The list of all kinds of operation. What each does is beside its request, which implements [`Operation`].

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::join::token::{self, Withdrawal};
use crate::cluster::maintenance::upgrade;
use crate::cluster::{admission, create, join, maintenance, removal, reset, withdrawal};
use crate::operation::audit::Entry;
use crate::operation::{Journal, Kind, Operation, Run, Task};
use crate::tools::names;
use crate::{Node, ceph, link_probe};

/// Makes [`Work`] of a request for each [`Kind`], and passes each call on to that request.
macro_rules! operations {
    ($($kind:ident($request:ty),)*) => {
        /// What an operation is to do, with everything it needs; may hold secrets.
        #[derive(Debug, Deserialize, Serialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Work {
            $(#[doc = concat!("[`Kind::", stringify!($kind), "`].")] $kind($request),)*
        }

        impl Task for Work {
            type Withdrawal = Withdrawal;

            fn kind(&self) -> Kind {
                match self { $(Self::$kind(_) => Kind::$kind,)* }
            }

            fn target(&self) -> String {
                match self { $(Self::$kind(request) => request.target(),)* }
            }

            fn audit_entry(&self) -> Entry {
                match self { $(Self::$kind(request) => request.audit_entry(),)* }
            }

            fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
                match self { $(Self::$kind(request) => request.run(run),)* }
            }

            fn finish(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
                match kind { $(Kind::$kind => <$request>::finish(run),)* Kind::Unknown => Ok(None) }
            }

            fn undo(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<bool> {
                match kind { $(Kind::$kind => <$request>::undo(run),)* Kind::Unknown => Ok(false) }
            }

            fn goes_on_after_a_crash(kind: Kind) -> bool {
                match kind { $(Kind::$kind => <$request>::GOES_ON_AFTER_A_CRASH,)* Kind::Unknown => false }
            }

            fn make_way(node: &Node) -> anyhow::Result<()> {
                link_probe::unit::make_way(node)
            }

            // Only a join changes another node.
            fn to_withdraw(&self) -> Option<Withdrawal> {
                if let Self::Join(request) = self { request.withdraw() } else { None }
            }

            fn withdraw(run: &mut Run<'_>, what: &Withdrawal) -> Option<String> {
                token::withdraw(run, what)
            }

            fn may_settle(node: &Node, journal: &Journal, kind: Kind, target: &str) -> anyhow::Result<()> {
                if journal.kind == Kind::Join { may_settle_join(node, journal, kind, target) } else { Ok(()) }
            }
        }
    };
}

operations! {
    Create(create::Request),
    Admit(admission::Request),
    Withdraw(withdrawal::Request),
    Remove(removal::Request),
    Join(join::Request),
    Reset(reset::Request),
    Maintenance(maintenance::Request),
    Update(upgrade::Request),
    Ceph(ceph::Change),
}

fn may_settle_join(node: &Node, journal: &Journal, kind: Kind, target: &str) -> anyhow::Result<()> {
    let cluster = journal.marks.get("cluster_name").map(String::as_str).unwrap_or_default();
    let is_to_leave = kind == Kind::Reset && target == reset::target(&names::own_name(node)?, cluster);
    join::may_settle(node, journal, is_to_leave)
}
