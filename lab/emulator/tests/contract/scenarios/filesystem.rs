//! The cluster file system (golden files in 40-pmxcfs).

use crate::session::Session;

pub fn filesystem(session: &mut Session<'_>) {
    let nodes = ["pve1", "pve2", "pve3"];
    session.form_cluster(&nodes);
    nodes.iter().for_each(|node| session.wait_for_quorum(node, 3));
    session.replay_all("40-pmxcfs/*");
}
