//! Containers under high availability: what is configured, a node that goes into maintenance or loses its power, and watchdogs that are
//! released (golden 61).

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

/// On a storage that all nodes have.
const GUEST: &str = "printf '\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >>/etc/pve/storage.cfg
    printf 'hostname: ct100\\nrootfs: shared:100/vm-100-disk-0.raw\\n' >/etc/pve/local/lxc/100.conf";

pub fn standalone(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.all("61-ha/01-standalone/*");
    session.sequence("61-ha/11-options", "shutdown-policy-bad shutdown-policy");
}

pub fn maintenance(session: &mut Session<'_>) {
    session.cluster(&NODES);
    session.case("61-ha/02-cluster/status-empty");
    session.delays(&NODES, false);
    session.must("pve1", GUEST);
    session.sequence("61-ha/03-resources", "add-bad-sid add");
    // Whoever looks first becomes the master.
    manage(session, "pve2");
    session.until("pve1", "ha-manager status | grep -q '^master pve2'");
    manage(session, "pve1");
    manage(session, "pve3");
    at(session, "pve1");
    session.until("pve1", "ha-manager status | grep -c ^lrm | grep -qx 3");
    // The manager has decided it before the node has done it.
    session.until(
        "pve1",
        "ha-manager status | grep -q '^lrm pve1 (active' && pct list | grep -q '^100 *running'",
    );
    session.until("pve1", "! ha-manager status | grep -q 'old timestamp'");
    session.sequence("61-ha/03-resources", "status config current manager-status add-again");
    session.case("61-ha/10-guests/migrate-running");
    let refused = "add-again add-unknown-node add-unknown-resource add-resource-affinity-one";
    session.sequence("61-ha/04-rules", &format!("add-node-affinity {refused} list groups remove"));
    session.case("61-ha/03-resources/set");

    session.must("pve1", "pct migrate 100 pve3 --restart");
    at(session, "pve3");
    session.case("61-ha/06-maintenance/enable");
    // It is in maintenance before the container has left.
    session.until("pve1", "ha-manager status | grep -A3 'lrm pve3 (maintenance' | grep -q 'ct:100 (pve3'");
    at(session, "pve1");
    session.case("61-ha/06-maintenance/status");
}

/// A node loses its power, and its container is started elsewhere; then quorum is lost.
pub fn power_loss(session: &mut Session<'_>) {
    session.cluster(&NODES);
    // A fifth of PVE's times.
    NODES.iter().for_each(|node| drop(session.must(node, "echo 0.2 >/var/lib/pve-lab/delays")));
    session.must("pve3", GUEST);
    session.must("pve1", "ha-manager add ct:100");
    manage(session, "pve2");
    session.until("pve1", "ha-manager status | grep -q '^master pve2'");
    manage(session, "pve1");
    manage(session, "pve3");
    at(session, "pve3");
    session.bench.kill("pve3");
    session.until("pve1", "ha-manager status | grep -q 'ct:100 (pve3, fence)'");
    session.until("pve1", "ha-manager status | grep -q 'ct:100 (pve1, starting)'");
    at(session, "pve1");
    session.until("pve1", "ha-manager status | grep -q 'lrm pve3 (old timestamp'");
    session.case("61-ha/07-one-node-down/status");
    session.bench.kill("pve2");
    session.until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.sequence("61-ha/08-no-quorum", "status add rules-add set");
}

/// Nobody is fenced while high availability is disarmed, and everything stays where it is.
pub fn disarming(session: &mut Session<'_>) {
    let nodes = ["pve1", "pve2", "pve3", "pve4"];
    session.cluster(&nodes);
    session.delays(&nodes, false);
    session.must("pve1", GUEST);
    session.must("pve1", "ha-manager add ct:100 --state started");
    manage(session, "pve3");
    session.until("pve1", "ha-manager status | grep -q '^master pve3'");
    ["pve1", "pve2", "pve4"].iter().for_each(|node| manage(session, node));
    at(session, "pve1");
    session.until("pve1", "ha-manager status | grep -c ^lrm | grep -qx 4");
    session.sequence("61-ha/09-disarm", "help disarm-freeze");
    session.until("pve1", "ha-manager status | grep -c 'watchdog released' | grep -qx 5");
    session.sequence("61-ha/09-disarm", "status-12s status-40s");
    session.case("61-ha/09-disarm/disarm-again");
    session.until("pve1", "ha-manager status | grep -c 'watchdog released' | grep -qx 5");
    session.case("61-ha/09-disarm/resource-change-while-disarmed");
    session.case("61-ha/09-disarm/arm");
    session.until(
        "pve1",
        "ha-manager status | grep -q 'fencing armed' && ha-manager status | grep -q 'lrm pve1 (active'",
    );
    at(session, "pve1");
    // The node that it leaves holds its watchdog for some time.
    nodes.iter().for_each(|node| drop(session.must(node, "echo 0.4 >/var/lib/pve-lab/delays")));
    session.case("61-ha/10-guests/migrate-restart");
}

/// What the unit pve-ha-crm runs on a node of the lab.
pub fn manage(session: &Session<'_>, node: &str) {
    session.must(node, "setsid pve-ha-crm start >/dev/null 2>&1 </dev/null &");
}

fn at(session: &Session<'_>, node: &str) {
    session.until("pve1", &format!("ha-manager status | grep -q 'ct:100 ({node}, started)'"));
}
