//! Tests restoring quorum when only one of three members is left.

use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, Port, golden};
use observe::gather::gather;
use serde_json::{Map, Value, json};

use super::*;

fn member(name: &str, online: &[&str]) -> Fake {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member(name, &format!("10.88.0.1{}", &name[3..]), &conf);
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    for endpoint in ["10.88.0.12:22", "10.88.0.12:8006", "10.88.0.13:22", "10.88.0.13:8006"] {
        fake.machine().ports.insert(endpoint.parse().unwrap(), Port::Silent);
    }
    fake.node().sleep(Duration::ZERO);
    fake
}

fn call(responding: &[&Fake], lost_names: &str, check_mode: bool) -> Map<String, Value> {
    let node_entry = |fake: &&Fake| {
        let facts = gather(&fake.node(), Duration::from_secs(1));
        json!({"name": facts.node, "address": facts.address, "info": facts})
    };
    let nodes: Vec<_> = responding.iter().map(node_entry).collect();
    let mut call =
        invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": nodes, "gone": [lost_names]}));
    call.check_mode = check_mode;
    fields(run_module(run, &responding[0].node(), &call))
}

#[test]
fn survivor_regains_quorum_and_keeps_the_guests_of_the_lost_members() {
    let fake = member("pve1", &[]);
    fake.machine().put_guest(102, "qemu", "pve2", "memory: 64\n");
    let before = read_tree(&fake.path("/"));
    assert_eq!(call(&[&fake], "pve2,pve3", true)["msg"], "pve1 would continue without pve2, pve3");
    assert!(before == read_tree(&fake.path("/")));

    let result = call(&[&fake], "pve2,pve3", false);
    assert_eq!(result["msg"], "\"oracle\" consists of pve1 and has quorum");
    assert!(result["warnings"].to_string().contains("pve2 hosted guests 102"), "{result:?}");
    let conf = observe::shared_conf(&fake.node()).unwrap().unwrap();
    assert_eq!((conf.nodes().len(), conf.config_version()), (1, Some(4)));
    assert!(fake.path("/etc/pve/nodes/pve2/qemu-server/102.conf").exists());
    assert_eq!(call(&[&fake], "pve2,pve3", false)["changed"], false);
}

#[test]
fn rerun_completes_a_run_that_was_killed_while_corosync_was_stopped() {
    let fake = member("pve1", &[]);
    let mut is_first = true;
    fake.on(move |_, cmd| {
        assert!(cmd.line() != "systemctl start corosync" || !std::mem::take(&mut is_first), "killed");
        None
    });
    assert!(
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call(&[&fake], "pve2,pve3", false)))
            .is_err()
    );
    assert_eq!(call(&[&fake], "pve2,pve3", false)["msg"], "\"oracle\" consists of pve1 and has quorum");
}

#[test]
fn refuses_unless_quorum_is_lost_and_exactly_the_given_members_are_offline() {
    let (isolated, second, with_peer_online) =
        (member("pve1", &[]), member("pve2", &[]), member("pve1", &["pve2"]));
    let reachable = member("pve1", &[]);
    reachable.machine().ports.insert("10.88.0.13:22".parse().unwrap(), Port::Open);
    let cases: [(&[&Fake], &str, &str); 5] = [
        (&[&isolated, &second], "pve2,pve3", "pve2 is reachable, so it is not lost"),
        (&[&isolated], "pve2,pve4", "pve3 is not specified as lost"),
        (&[&with_peer_online], "pve2,pve3", "corosync on pve1 reports pve2 as online"),
        (&[&with_peer_online, &second], "pve3", "the cluster has quorum"),
        (&[&reachable], "pve2,pve3", "pve3 still responds at 10.88.0.13 port 22"),
    ];
    for (responding, lost_names, expected) in cases {
        let before = read_tree(&responding[0].path("/"));
        let result = call(responding, lost_names, false);
        assert!(result["failed"] == true && result["msg"].to_string().contains(expected), "{result:?}");
        assert!(before == read_tree(&responding[0].path("/")), "{expected}");
    }
}

#[test]
fn waits_for_corosync_to_notice_recently_lost_members() {
    let fake = member("pve1", &["pve2", "pve3"]);
    let lost_at = fake.machine().clock + Duration::from_secs(11);
    fake.on(move |machine, _| {
        if machine.clock > lost_at {
            machine.online = Some([].into());
        }
        None
    });
    assert_eq!(call(&[&fake], "pve2,pve3", false)["msg"], "\"oracle\" consists of pve1 and has quorum");
}
