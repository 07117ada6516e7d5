//! `pvecm`, and the files that it leaves.

use super::cluster::{Cluster, THREE_NODES_LATER, conf_in};
use super::replay::compare_error;
use super::transcript::Transcript;

const CONF: &str = "cat /etc/pve/corosync.conf";

fn compare_files(cluster: &Cluster, directory: &str) {
    cluster.replay(directory, "members vmlist");
    for name in ["", "/priv", "/nodes", "/nodes/pve1"] {
        let path = format!("/etc/pve{name}");
        cluster.compare_listing(&format!("{directory}/pvefs-listing"), &format!("\n{path}:\n"), &path);
    }
    cluster.compare_listing(&format!("{directory}/root-ssh"), "", "/root/.ssh");
    // Keys are random, so only the first word of each line is compared.
    let recorded = Transcript::load(&format!("{directory}/root-ssh")).outcome().stdout;
    let first_words = |text: &str| {
        let lines = text.lines().take_while(|line| !line.starts_with("--- "));
        lines.filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect::<Vec<_>>()
    };
    for path in ["/root/.ssh/authorized_keys", "/etc/ssh/ssh_known_hosts", "/etc/pve/priv/known_hosts"] {
        let (_, content) = recorded.split_once(&format!("--- {path}\n")).unwrap();
        assert_eq!(
            first_words(&cluster.world().text(0, path).unwrap_or_default()),
            first_words(content),
            "{path}"
        );
    }
}

#[test]
fn a_standalone_node() {
    let cluster = Cluster::standalone(1);
    cluster.replay("01-standalone", "pvecm-apiver pvecm-delnode pvecm-expected");
    cluster.replay("01-standalone", "pvecm-updatecerts pvecm-updatecerts-force");
    compare_files(&cluster, "01-standalone/files");
}

#[test]
fn creating_a_cluster() {
    let cluster = Cluster::standalone(1);
    cluster.replay("04-create-success", "pvecm-create");
    cluster.settle();
    compare_files(&cluster, "05-single-node/files");
    cluster.replay_part("05-single-node/files/corosync-conf-pve", CONF);
    cluster.replay_part("05-single-node/files/corosync-conf-local", "cat /etc/corosync/corosync.conf");
    cluster.compare_listing("05-single-node/files/corosync-conf-local", "rc=0\n", "/etc/corosync");
    cluster.replay("06-create-again", "pvecm-create-same pvecm-create-other updatecerts updatecerts-force");
    cluster.replay("06-create-again", "delnode-self delnode-unknown expected-1 expected-3");
    cluster.compare_votes("06-create-again/status-after-expected-3");
}

#[test]
fn creating_a_cluster_with_links() {
    let cluster = Cluster::standalone(4);
    cluster.replay("30-dual-link", "01-create");
    cluster.replay_part("30-dual-link/02-conf", CONF);
    cluster.replay("03-create-errors", "link0-not-local");
    compare_error(
        "03-create-errors/link0-not-local--after-write",
        cluster.shell(3).write_in_place("/etc/pve/foo", "x"),
    );
    cluster.settle();
    cluster.compare_votes("03-create-errors/link0-not-local--after-status");
}

#[test]
fn commands_with_one_and_two_nodes_down() {
    let cluster = Cluster::formed_like(THREE_NODES_LATER);
    cluster.power_off(2);
    cluster.replay("14-one-down", "delnode-unknown expected-1-while-2-up");
    cluster.compare_votes("14-one-down/status-after-expected-1");
    cluster.power_off(1);
    cluster.replay("15-no-quorum", "pvecm-create pvecm-delnode updatecerts");
}

#[test]
fn deleting_a_node_that_is_off_and_boots_again() {
    let cluster = Cluster::formed_like(THREE_NODES_LATER);
    cluster.power_off(2);
    cluster.replay("17-delnode", "delnode-offline-success delnode-again");
    cluster.settle();
    cluster.replay_part("17-delnode/after", CONF);
    cluster.replay_part("17-delnode/after", "cat /etc/pve/.members");
    cluster.compare_votes("17-delnode/after");
    cluster.boot(2);
    let view = "17-delnode/removed-node-booted-pve3-view";
    cluster.compare_votes("17-delnode/removed-node-booted-pve1-view");
    cluster.compare_votes(view);
    cluster.replay_part(view, "cat /etc/pve/.members");
    cluster.replay_part(view, "corosync-cfgtool -s");
    compare_error(view, cluster.shell(2).write_in_place("/etc/pve/x", "x"));
}

#[test]
fn deleting_a_node_that_is_online() {
    let (cluster, mut conf) = (Cluster::formed_like(THREE_NODES_LATER), conf_in(THREE_NODES_LATER));
    conf.totem_mut().set("config_version", 12);
    cluster.configure(&conf);
    let (path, view) = ("17-delnode/delnode-ONLINE-node", "17-delnode/delnode-ONLINE-node--pve2-view");
    cluster.replay_part(path, "pvecm delnode pve2");
    cluster.settle();
    cluster.replay_part(path, CONF);
    cluster.compare_votes(path);
    cluster.compare_units(view, "corosync pve-cluster");
    compare_error(view, cluster.shell(1).write_in_place("/etc/pve/x", "x"));
}
