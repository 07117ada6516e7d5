//! HA-managed containers: configuration, node maintenance, power loss, and disarming the watchdogs (golden files in
//! 61-ha).

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

/// Commands that create a container on shared storage.
const CREATE_GUEST: &str = "printf '\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >>/etc/pve/storage.cfg
    printf 'hostname: ct100\\nrootfs: shared:100/vm-100-disk-0.raw\\n' >/etc/pve/local/lxc/100.conf";

pub fn standalone(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.replay_all("61-ha/01-standalone/*");
    session.replay_in_order("61-ha/11-options", "shutdown-policy-bad shutdown-policy");
}

pub fn maintenance(session: &mut Session<'_>) {
    form_cluster_without_ha(session, &NODES);
    session.replay("61-ha/02-cluster/status-empty");
    session.run_ok("pve1", CREATE_GUEST);
    session.replay_in_order("61-ha/03-resources", "add-bad-sid add");
    // The first node whose HA daemon runs becomes the master.
    start_ha(session, "pve2");
    session.wait_until("pve1", "ha-manager status | grep -q '^master pve2'");
    start_ha(session, "pve1");
    start_ha(session, "pve3");
    wait_until_started_on(session, "pve1");
    session.wait_until("pve1", "ha-manager status | grep -c ^lrm | grep -qx 3");
    // The manager reports the container as started before the node has actually started it.
    session.wait_until(
        "pve1",
        "ha-manager status | grep -q '^lrm pve1 (active' && pct list | grep -q '^100 *running'",
    );
    session.wait_until("pve1", "! ha-manager status | grep -q 'old timestamp'");
    session.replay_in_order("61-ha/03-resources", "status config current manager-status add-again");
    session.replay("61-ha/10-guests/migrate-running");
    let rejected_rules = "add-again add-unknown-node add-unknown-resource add-resource-affinity-one";
    session
        .replay_in_order("61-ha/04-rules", &format!("add-node-affinity {rejected_rules} list groups remove"));
    session.replay("61-ha/03-resources/set");

    session.run_ok("pve1", "pct migrate 100 pve3 --restart");
    wait_until_started_on(session, "pve3");
    session.replay("61-ha/06-maintenance/enable");
    // The node enters maintenance mode before the container has left it.
    session
        .wait_until("pve1", "ha-manager status | grep -A3 'lrm pve3 (maintenance' | grep -q 'ct:100 (pve3'");
    wait_until_started_on(session, "pve1");
    session.replay("61-ha/06-maintenance/status");
}

/// A node loses power and its container is recovered on another node. Then the cluster loses quorum.
pub fn power_loss(session: &mut Session<'_>) {
    form_cluster_without_ha(session, &NODES);
    // Run with a fifth of PVE's delays.
    NODES.iter().for_each(|node| drop(session.run_ok(node, "echo 0.2 >/var/lib/pve-lab/delays")));
    session.run_ok("pve3", CREATE_GUEST);
    session.run_ok("pve1", "ha-manager add ct:100");
    start_ha(session, "pve2");
    session.wait_until("pve1", "ha-manager status | grep -q '^master pve2'");
    start_ha(session, "pve1");
    start_ha(session, "pve3");
    wait_until_started_on(session, "pve3");
    session.lab.kill("pve3");
    session.wait_until("pve1", "ha-manager status | grep -q 'ct:100 (pve3, fence)'");
    session.wait_until("pve1", "ha-manager status | grep -q 'ct:100 (pve1, starting)'");
    wait_until_started_on(session, "pve1");
    session.wait_until("pve1", "ha-manager status | grep -q 'lrm pve3 (old timestamp'");
    session.replay("61-ha/07-one-node-down/status");
    session.lab.kill("pve2");
    session.wait_until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.replay_in_order("61-ha/08-no-quorum", "status add rules-add set");
}

/// While HA is disarmed, no node is fenced and no resource is moved.
pub fn disarming(session: &mut Session<'_>) {
    let nodes = ["pve1", "pve2", "pve3", "pve4"];
    form_cluster_without_ha(session, &nodes);
    session.run_ok("pve1", CREATE_GUEST);
    session.run_ok("pve1", "ha-manager add ct:100 --state started");
    start_ha(session, "pve3");
    session.wait_until("pve1", "ha-manager status | grep -q '^master pve3'");
    ["pve1", "pve2", "pve4"].iter().for_each(|node| start_ha(session, node));
    wait_until_started_on(session, "pve1");
    session.wait_until("pve1", "ha-manager status | grep -c ^lrm | grep -qx 4");
    session.replay_in_order("61-ha/09-disarm", "help disarm-freeze");
    session.wait_until("pve1", "ha-manager status | grep -c 'watchdog released' | grep -qx 5");
    session.replay_in_order("61-ha/09-disarm", "status-12s status-40s");
    session.replay("61-ha/09-disarm/disarm-again");
    session.wait_until("pve1", "ha-manager status | grep -c 'watchdog released' | grep -qx 5");
    session.replay("61-ha/09-disarm/resource-change-while-disarmed");
    session.replay("61-ha/09-disarm/arm");
    session.wait_until(
        "pve1",
        "ha-manager status | grep -q 'fencing armed' && ha-manager status | grep -q 'lrm pve1 (active'",
    );
    wait_until_started_on(session, "pve1");
    // The source node keeps its watchdog armed for some time after the migration.
    nodes.iter().for_each(|node| drop(session.run_ok(node, "echo 0.4 >/var/lib/pve-lab/delays")));
    session.replay("61-ha/10-guests/migrate-restart");
}

/// Forms a cluster and stops its HA daemons, so that the scenario can choose the master.
pub fn form_cluster_without_ha(session: &mut Session<'_>, nodes: &[&str]) {
    session.form_cluster(nodes);
    nodes.iter().for_each(|node| drop(session.run_ok(node, "systemctl stop pve-ha-crm")));
}

pub fn start_ha(session: &Session<'_>, node: &str) {
    session.run_ok(node, "systemctl start pve-ha-crm");
}

fn wait_until_started_on(session: &Session<'_>, node: &str) {
    session.wait_until("pve1", &format!("ha-manager status | grep -q 'ct:100 ({node}, started)'"));
}
