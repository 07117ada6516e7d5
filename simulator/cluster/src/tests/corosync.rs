//! Membership, votes, and the corosync tools.

use std::time::Duration;

use pve_lab::corosync_conf::{CorosyncConf, node_name};

use super::cluster::{Cluster, THREE_NODES, THREE_NODES_LATER, conf_in};
use super::transcript::Transcript;
use crate::node::corosync::LOCAL_CONF;
use crate::node::systemd::COROSYNC;

const MEMBERS: &str = "cat /etc/pve/.members";

fn edited(path: &str, old: &str, new: &str) -> CorosyncConf {
    let mut conf = CorosyncConf::parse(&conf_in(path).to_string().replace(old, new)).unwrap();
    conf.increment_version();
    conf
}

#[test]
fn the_tools_fail_without_corosync() {
    let cluster = Cluster::standalone(1);
    cluster.replay("01-standalone", "quorumtool-s cfgtool-s");
    let recorded = Transcript::load("01-standalone/cmapctl").outcome();
    let simulated = cluster.run(0, "corosync-cmapctl runtime.members nodelist.node");
    assert_eq!((simulated.code.unwrap().to_string(), simulated.stderr), (recorded.exit, recorded.stderr));
}

#[test]
fn healthy_clusters_of_one_two_and_three_nodes() {
    let cluster = Cluster::created(3);
    cluster.compare_corosync_tools("05-single-node");
    cluster.replay("05-single-node/files", "members");
    for (node, files, tools) in [
        (1, "08-add-success/pve2-files", "09-two-nodes"),
        (2, "12-three-nodes/pve1-files", "12-three-nodes/pve1"),
    ] {
        let conf = conf_in(&format!("{files}/corosync-conf-pve"));
        cluster.configure(&conf);
        cluster.join(node, &conf);
        cluster.compare_corosync_tools(tools);
        cluster.replay(files, "members");
    }
    cluster.compare_corosync_tools("12-three-nodes/pve3");
}

#[test]
fn two_links_with_unequal_votes() {
    let cluster = Cluster::standalone(3);
    cluster.replay("30-dual-link", "01-create");
    cluster.settle();
    let conf = conf_in("30-dual-link/10-conf");
    cluster.configure(&conf);
    (1..3).for_each(|node| cluster.join(node, &conf));
    cluster.replay_part("30-dual-link/10-conf", MEMBERS);
    for node in ["pve1", "pve3"] {
        cluster.compare_corosync_tools(&format!("30-dual-link/10-healthy-{node}"));
    }
    cluster.world().nodes[2].addresses.pop();
    cluster.world().update_rings();
    cluster.settle();
    for node in ["pve1", "pve3"] {
        cluster.compare_corosync_tools(&format!("30-dual-link/11-link1-of-pve3-down-{node}"));
    }
}

#[test]
fn quorum_is_lost_five_seconds_after_the_second_node() {
    let cluster = Cluster::formed_like(THREE_NODES_LATER);
    cluster.power_off(2);
    cluster.compare_corosync_tools("14-one-down");
    cluster.replay("14-one-down", "members");
    let transcript = Transcript::load("15-no-quorum/members");
    let seconds =
        transcript.get("state").split_once("quorum was lost ").unwrap().1.split(' ').next().unwrap();
    let (delay, margin) = (Duration::from_secs_f64(seconds.parse().unwrap()), Duration::from_millis(500));
    cluster.world().lose_power(1, true);
    cluster.wait(delay - margin);
    cluster.replay("14-one-down", "members quorumtool-s");
    cluster.wait(2 * margin);
    cluster.compare_corosync_tools("15-no-quorum");
    cluster.replay("15-no-quorum", "members");
}

#[test]
fn a_returning_node_adopts_the_lowered_expected_votes() {
    let cluster = Cluster::formed_like(THREE_NODES_LATER);
    (1..3).for_each(|node| cluster.power_off(node));
    cluster.run_ok(0, "pvecm expected 1");
    cluster.boot(1);
    cluster.compare_votes("17-delnode/before");
    let highest = format!("Highest expected: {}\n", cluster.world().votes(1).expected);
    assert!(Transcript::load("17-delnode/before").outcome().stdout.contains(&highest), "{highest}");
}

#[test]
fn a_node_that_never_joined_counts_towards_the_expected_votes() {
    let (cluster, mut conf) = (Cluster::formed_like(THREE_NODES), conf_in(THREE_NODES));
    let mut phantom = conf.nodes()[0].clone();
    for (key, value) in [("name", "pve9"), ("nodeid", "4"), ("ring0_addr", "10.88.0.19")] {
        phantom.set(key, value);
    }
    conf.nodes_mut().push(phantom);
    conf.totem_mut().set("config_version", 5);
    cluster.configure(&conf);
    cluster.compare_votes("13-addnode-api/status-with-phantom-node");
    cluster.replay_part("13-addnode-api/status-with-phantom-node", MEMBERS);
}

#[test]
fn a_node_that_does_not_know_a_member_stays_alone_until_it_gets_the_new_configuration() {
    let recovery = "22-concurrent-join/recover-2-copy-conf-restart-corosync";
    let (cluster, conf, mut outdated) = (Cluster::created(4), conf_in(recovery), conf_in(recovery));
    outdated.nodes_mut().retain(|node| node_name(node) != "pve3");
    outdated.totem_mut().set("config_version", 3);
    cluster.configure(&conf);
    (1..3).for_each(|node| cluster.join(node, &conf));
    cluster.join(3, &outdated);
    cluster.compare_votes("22-concurrent-join/state-pve4");
    cluster.replay_part("22-concurrent-join/state-pve4", MEMBERS);
    cluster.compare_units("22-concurrent-join/state-pve4", "corosync pve-cluster pveproxy");
    cluster.shell(3).write_in_place(LOCAL_CONF, conf.to_string()).unwrap();
    cluster.run_ok(3, "systemctl restart corosync");
    cluster.wait(Duration::from_secs(6));
    cluster.compare_votes(recovery);
}

#[test]
fn corosync_does_not_start_with_a_duplicate_node_id() {
    let (cluster, path) = (Cluster::created(2), "07-add-errors/nodeid-taken--after-pve2-state");
    cluster.join(1, &edited("08-add-success/pve2-files/corosync-conf-pve", "nodeid: 2", "nodeid: 1"));
    let states = cluster.run(1, "systemctl is-active corosync pve-cluster").stdout;
    assert!(Transcript::load(path).outcome().stdout.contains(&format!("rc=1\n{states}")), "{states}");
    cluster.compare_listing(path, "id_rsa.pub\n", "/etc/pve");
}

/// There is no transcript of this. The rule is in cmap.c.
#[test]
fn a_node_that_starts_with_an_older_config_version_exits_normally() {
    let cluster = Cluster::formed_like(THREE_NODES);
    cluster.power_off(2);
    cluster.configure(&conf_in(THREE_NODES_LATER));
    cluster.boot(2);
    assert_eq!(cluster.world().unit_state(2, COROSYNC), "inactive");
    cluster.replay("14-one-down", "quorumtool-s");
}

/// There is no transcript of this. The rules are in totemconfig.c.
#[test]
fn a_reload_refuses_a_changed_address_and_a_link_that_only_some_nodes_have() {
    for replacement in ["10.89.0.13", "10.88.0.13\n    ring1_addr: 10.89.0.13"] {
        let cluster = Cluster::formed_like(THREE_NODES);
        cluster.configure(&edited(THREE_NODES, "10.88.0.13", replacement));
        assert!(cluster.run(0, "corosync-cfgtool -R").stderr.contains("CS_ERR_INVALID_PARAM"));
        cluster.compare_corosync_tools("12-three-nodes/pve1");
    }
}
