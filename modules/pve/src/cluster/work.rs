//! The list of all kinds of operation. A new one is a request that implements [`Operation`], and a line here.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::join::Withdrawal;
use crate::cluster::maintenance::update;
use crate::cluster::{admission, create, join, maintenance, removal, reset, upgrade, withdrawal};
use crate::operation::audit::Entry;
use crate::operation::{Journal, Operation, Run, Task};
use crate::tools::names;
use crate::{Node, ceph, debian, link_probe};

/// Makes [`Work`] of the requests, and passes each call on to one of them. Another version's kind is neither finished nor undone.
macro_rules! operations {
    ($($kind:ident($request:ty),)*) => {
        /// What an operation is to do, with everything it needs; may hold secrets.
        #[derive(Debug, Deserialize, Serialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Work {
            $(#[doc = concat!("[`", stringify!($request), "`].")] $kind($request),)*
        }

        impl Task for Work {
            type Withdrawal = Withdrawal;

            fn kind(&self) -> &'static str {
                match self { $(Self::$kind(_) => <$request>::KIND,)* }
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

            fn finish(kind: &str, run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
                match kind { $(<$request>::KIND => <$request>::finish(run),)* _ => Ok(None) }
            }

            fn undo(kind: &str, run: &mut Run<'_>) -> anyhow::Result<bool> {
                match kind { $(<$request>::KIND => <$request>::undo(run),)* _ => Ok(false) }
            }

            fn goes_on_after_a_crash(kind: &str) -> bool {
                match kind { $(<$request>::KIND => <$request>::GOES_ON_AFTER_A_CRASH,)* _ => false }
            }

            fn may_wait(&self) -> bool {
                match self { $(Self::$kind(_) => <$request>::MAY_WAIT,)* }
            }

            fn make_way(node: &Node) -> anyhow::Result<()> {
                link_probe::unit::make_way(node)
            }

            // Only a join changes another node.
            fn to_withdraw(&self) -> Option<Withdrawal> {
                if let Self::Join(request) = self { Withdrawal::of(request) } else { None }
            }

            fn withdraw(run: &mut Run<'_>, what: &Withdrawal) -> Option<String> {
                what.run(run)
            }

            fn may_settle(node: &Node, journal: &Journal, kind: &str, target: &str) -> anyhow::Result<()> {
                if journal.kind == join::Request::KIND { may_settle_join(node, journal, kind, target) } else { Ok(()) }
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
    Update(update::Request),
    Upgrade(upgrade::install::Request),
    CephUpgrade(upgrade::ceph::Request),
    Ceph(ceph::Change),
    Debian(debian::Request),
}

fn may_settle_join(node: &Node, journal: &Journal, kind: &str, target: &str) -> anyhow::Result<()> {
    let cluster = journal.marks.get("cluster_name").map(String::as_str).unwrap_or_default();
    let is_to_leave =
        kind == reset::Request::KIND && target == reset::target(&names::own_name(node)?, cluster);
    join::may_settle(node, journal, is_to_leave)
}
