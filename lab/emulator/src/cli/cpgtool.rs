//! `corosync-cpgtool`. The emulated pmxcfs does not use corosync's process groups, so this replaces the real program.

use super::Status;
use super::output::print;
use crate::corosync::{self, MemberState};
use crate::host::Host;
use crate::listings;
use crate::pmxcfs::STOPPED_MARKER;

pub fn run(host: &Host) -> Status {
    let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
    let (own_name, has_stopped) = (host.nodename(), host.exists(STOPPED_MARKER));
    let entry = |MemberState { name, id, address, .. }| listings::GroupMember {
        id,
        address: address.unwrap_or_default(),
        has_stopped: has_stopped && name == own_name,
    };
    let online = members.into_iter().filter(|member| member.is_online);
    print(&listings::process_groups(&online.map(entry).collect::<Vec<_>>()));
    0
}
