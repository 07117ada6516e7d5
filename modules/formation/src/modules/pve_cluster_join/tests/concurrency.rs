//! Tests concurrent joins, a corosync that exits during a join, and what the result reports about the cluster's node
//! list.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use formats::facts::Address;
use formats::join_lock::JoinLock;
use host::https::{HttpsError, Request};

use super::credentials::{connect, issue, member};
use super::peer::{Cluster, serve};
use super::*;

const OUTDATED_CONFIG_LOG: &str = "Starting corosync.service - Corosync Cluster Engine...\n  [KNET  ] host: host: 1 has no active links\n  \
    [CMAP  ] Received config version (3) is different than my config version (2)! Exiting\n  [SERV  ] Unloading all Corosync \
    service engines.\n  [MAIN  ] Corosync Cluster Engine exiting normally\n";

fn lock_group(number: u32, node: &str, expires_at: u64) -> (String, String) {
    let lock = JoinLock { number, node: node.to_owned(), expires_at };
    (lock.group(), lock.comment())
}

/// Returns the joining node pve2 and a cluster of the given nodes. `before_request` receives the time in seconds and
/// changes the cluster over time.
fn with_cluster(
    node_numbers: &[u32],
    offline: &[u32],
    mut before_request: impl FnMut(&mut Cluster, u64, &Request) + Send + 'static,
) -> (Fake, Arc<Mutex<Cluster>>) {
    let (fake, mut cluster) = (joiner(), Cluster { lrm: "idle", ..Cluster::default() });
    cluster.set_nodes(node_numbers, offline);
    let cluster =
        serve(&fake, cluster, move |cluster, now, request| before_request(cluster, now.as_secs(), request));
    (fake, cluster)
}

/// The time in seconds at which `pvecm add` ran, and the groups that existed then.
type PvecmCall = (u64, Vec<String>);

fn watch_pvecm(fake: &Fake, cluster: &Arc<Mutex<Cluster>>) -> Arc<Mutex<Vec<PvecmCall>>> {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let (recorded, cluster) = (calls.clone(), cluster.clone());
    fake.on(move |machine, cmd| {
        if cmd.line().starts_with("pvecm add") {
            let groups = cluster
                .lock()
                .unwrap()
                .groups
                .iter()
                .map(|(id, comment)| format!("{id} {comment:.4}"))
                .collect();
            recorded.lock().unwrap().push((machine.clock.as_secs(), groups));
        }
        None
    });
    calls
}

fn msg(result: &Map<String, Value>) -> &str {
    result["msg"].as_str().unwrap()
}

#[test]
fn api_join_waits_for_all_earlier_joins_without_using_up_its_timeout() {
    // Three other nodes join, taking 150 s each. The first one costs the single-node cluster its quorum.
    let (fake, cluster) = with_cluster(&[1], &[], |cluster, now, _| {
        let joining_number = 3 + u32::try_from(now / 150).unwrap();
        cluster.groups.retain(|(_, comment)| comment.starts_with("pve2"));
        let node_numbers: Vec<u32> = [1].into_iter().chain(3..=joining_number.min(5)).collect();
        let offline = if now < 450 && now % 150 < 20 { vec![joining_number] } else { Vec::new() };
        cluster.set_nodes(&node_numbers, &offline);
        cluster.groups.extend((now < 450).then(|| lock_group(1, &format!("pve{joining_number}"), 9000)));
    });
    let pvecm_calls = watch_pvecm(&fake, &cluster);
    let result = call(&fake, api_args());
    assert_eq!(result.get("changed"), Some(&json!(true)), "{}", msg(&result));
    assert_eq!(*pvecm_calls.lock().unwrap(), [(450, vec!["sddc-pve-join-1 pve2".to_owned()])]);
    assert_eq!(cluster.lock().unwrap().groups, []);
}

#[test]
fn previous_join_may_finish_between_any_two_requests() {
    for finish_after in 0..25 {
        let mut requests = 0;
        let (fake, cluster) = with_cluster(&[1, 3], &[3], move |cluster, _, _| {
            if requests == finish_after {
                cluster.set_nodes(&[1, 3], &[]);
                cluster.groups.clear();
            }
            requests += 1;
        });
        cluster.lock().unwrap().groups.push(lock_group(1, "pve3", 9000));
        let result = call(&fake, api_args());
        assert_eq!(
            result.get("changed"),
            Some(&json!(true)),
            "after {finish_after} requests: {}",
            msg(&result)
        );
    }
}

#[test]
fn join_tolerates_one_failed_request_to_a_busy_member() {
    for (failing_request, is_dropped) in
        (0..20).flat_map(|failing_request| [(failing_request, true), (failing_request, false)])
    {
        let (fake, _) = with_cluster(&[1, 3], &[], |_, _, _| {});
        let mut requests = 0;
        fake.on_https(move |_, exchange| {
            let Purpose::Request { .. } = &exchange.purpose else { return None };
            requests += 1;
            let (address, certificate) = (exchange.address, FINGERPRINT.parse().unwrap());
            (requests == failing_request + 1).then(|| {
                if is_dropped {
                    Err(HttpsError::Tls { address, reason: "timed out".to_owned() })
                } else {
                    let status = Some((500, "ipcc_send_rec[1] failed: Connection refused".to_owned()));
                    Ok(Reply { certificate, status, date: None, body: String::new() })
                }
            })
        });
        let result = call(&fake, api_args());
        assert_eq!(result.get("changed"), Some(&json!(true)), "request {failing_request}: {}", msg(&result));
    }
}

#[test]
fn one_of_two_concurrent_joins_waits() {
    // The other node uses either the same group or a different one. The latter happens if only one of them saw an
    // expired lock.
    for number in [1, 2] {
        let (fake, cluster) = with_cluster(&[1, 4, 5], &[], move |cluster, now, request| {
            if now == 0 && request.method == "POST" && request.path.ends_with("/groups") {
                cluster.groups.push(lock_group(number, "pve3", 9000));
            }
            cluster.groups.retain(|(_, comment)| now < 20 || comment.starts_with("pve2"));
        });
        let pvecm_calls = watch_pvecm(&fake, &cluster);
        assert_eq!(call(&fake, api_args())["changed"], true);
        assert_eq!(
            *pvecm_calls.lock().unwrap(),
            [(20, vec!["sddc-pve-join-1 pve2".to_owned()])],
            "group {number}"
        );
    }
}

#[test]
fn lock_of_a_dead_node_expires_by_the_members_clock_and_other_groups_are_kept() {
    let (fake, cluster) = with_cluster(&[1], &[], |_, _, _| {});
    let admin_group = ("sddc-pve-join-7".to_owned(), "an administrator's".to_owned());
    cluster.lock().unwrap().groups = vec![admin_group.clone(), lock_group(1, "pve3", 1030)];
    let pvecm_calls = watch_pvecm(&fake, &cluster);
    assert_eq!(call(&fake, api_args())["changed"], true);
    let groups = ["sddc-pve-join-7 an a", "sddc-pve-join-2 pve2"].map(str::to_owned).to_vec();
    assert_eq!(*pvecm_calls.lock().unwrap(), [(30, groups)]);
    assert_eq!(cluster.lock().unwrap().groups, [admin_group]);
}

#[test]
fn node_waiting_for_a_stalled_join_gives_up_without_changes() {
    for (node_numbers, holds_lock, seconds, reason) in [
        (&[1, 3][..], true, 70, "the join of pve3 has stalled"),
        (&[1, 3, 4], false, 60, "the join of pve3 has stalled"),
        (&[1, 3, 4], true, 240, "gave up waiting for this node's turn: pve3 is joining"),
    ] {
        let (fake, cluster) = with_cluster(node_numbers, &[3], |_, _, _| {});
        cluster.lock().unwrap().groups.extend(holds_lock.then(|| lock_group(1, "pve3", 9000)));
        let before = state(&fake);
        let result = call(&fake, api_args());
        assert!(msg(&result).contains(reason), "{}", msg(&result));
        assert_eq!(fake.machine().clock.as_secs(), seconds, "{reason}");
        assert_unchanged(&fake, &before);
        assert_eq!(cluster.lock().unwrap().changes, [""; 0]);
    }
}

#[test]
fn permanent_conflict_fails_immediately_and_guests_created_while_waiting_are_kept() {
    let (fake, cluster) = with_cluster(&[1, 3], &[3], |_, _, _| {});
    cluster.lock().unwrap().groups.push(lock_group(1, "pve3", 9000));
    let mut args = api_args();
    args["nodeid"] = json!(3);
    assert!(msg(&call(&fake, args)).contains("node ID 3 of \"pve2\" is taken by \"pve3\""));
    assert_eq!(fake.machine().clock, Duration::ZERO);

    let (fake, cluster) = with_cluster(&[1], &[], |_, _, _| {});
    cluster.lock().unwrap().groups.push(lock_group(1, "pve3", 1030));
    fake.on_https(|machine, _| {
        if machine.clock.as_secs() == 10 {
            machine.write(
                "/etc/pve/.vmlist",
                r#"{"ids": {"100": {"node": "pve2", "type": "qemu", "version": 1}}}"#,
            );
        }
        None
    });
    let result = call(&fake, api_args());
    assert!(
        msg(&result).contains("this node has guests that were created after the pre-checks ([100])"),
        "{}",
        msg(&result)
    );
    assert_eq!(cluster.lock().unwrap().changes, [""; 0]);
}

/// Makes corosync exit shortly after it starts.
fn with_outdated_corosync(fake: &Fake) {
    fake.machine().online = Some([].into());
    fake.on(|machine, cmd| {
        if cmd.line().contains("ExecMainStartTimestampMonotonic") {
            machine.stop("corosync.service");
        }
        let stdout = OUTDATED_CONFIG_LOG.to_owned();
        cmd.line().starts_with("journalctl -u corosync").then_some(Ok(host::Output {
            code: Some(0),
            stdout,
            stderr: String::new(),
        }))
    });
}

/// Simulates `pvecm add` adding the node to the node list before anything can fail locally.
fn add_node_on_pvecm_call(fake: &Fake, cluster: &Arc<Mutex<Cluster>>, node_numbers: &'static [u32]) {
    let cluster = cluster.clone();
    fake.on(move |_, cmd| {
        if cmd.line().starts_with("pvecm add") {
            cluster.lock().unwrap().set_nodes(node_numbers, &[2]);
        }
        None
    });
}

#[test]
fn join_fails_fast_with_the_cause_and_removes_its_entry_when_corosync_exits() {
    let (fake, cluster) = with_cluster(&[1, 3], &[], |_, _, _| {});
    with_outdated_corosync(&fake);
    add_node_on_pvecm_call(&fake, &cluster, &[1, 2, 3]);
    let before = state(&fake);
    let result = call(&fake, api_args());
    assert_eq!(
        msg(&result),
        "wait for quorum: corosync has exited: the cluster's corosync.conf changed after this node received it, for \
         example because another node was added at the same time ([CMAP  ] Received config version (3) is different \
         than my config version (2)! Exiting); the cluster does not list this node; all changes were rolled back, and \
         this node is in its previous state"
    );
    assert!(fake.machine().clock < Duration::from_secs(5) && !result.contains_key("cause"));
    assert_unchanged(&fake, &before);
    let cluster = cluster.lock().unwrap();
    assert_eq!(
        cluster.changes[1..],
        ["DELETE /cluster/config/nodes/pve2", "DELETE /access/groups/sddc-pve-join-1"]
    );
}

#[test]
fn join_is_not_reported_as_fully_rolled_back_while_the_cluster_lists_the_node() {
    let (second_node, cluster) = with_cluster(&[1], &[], |_, _, _| {});
    add_node_on_pvecm_call(&second_node, &cluster, &[1, 2]);
    let admitted = joiner();
    let cases = [
        (&second_node, api_args(), "run \"pvecm expected 1\" and \"pvecm delnode pve2\""),
        (&admitted, brokered_args(&admitted), "but the cluster still lists this node: "),
    ];
    for (fake, args, remedy) in cases {
        with_outdated_corosync(fake);
        let result = call(fake, args);
        let msg = msg(&result);
        assert!(
            msg.contains("corosync has exited") && msg.contains(remedy) && !msg.contains("rolled back"),
            "{msg}"
        );
        assert!(
            result["cause"].as_str().unwrap().ends_with("; this node is in its previous state"),
            "{result:?}"
        );
        assert!(result["rolled_back"] == true && fake.machine().clock < Duration::from_secs(5));
    }
}

#[test]
fn entry_of_an_earlier_join_is_replaced_but_a_members_entry_is_not() {
    let (fake, cluster) = with_cluster(&[1, 2, 3], &[2], |_, _, _| {});
    cluster.lock().unwrap().groups.push(lock_group(1, "pve2", 9000));
    assert_eq!(call(&fake, api_args())["changed"], true);
    assert!(cluster.lock().unwrap().changes.contains(&"DELETE /cluster/config/nodes/pve2".to_owned()));
    assert_eq!(cluster.lock().unwrap().groups, []);

    let was_online = |cluster: &mut Cluster| cluster.node_without_certificate = None;
    let shares_its_id = |cluster: &mut Cluster| cluster.nodes[1]["nodeid"] = json!("1");
    let another_is_offline = |cluster: &mut Cluster| cluster.set_nodes(&[1, 2, 3, 4, 5], &[2, 3]);
    for change in [was_online, shares_its_id, another_is_offline] {
        let (fake, cluster) = with_cluster(&[1, 2, 3], &[2], |_, _, _| {});
        change(&mut cluster.lock().unwrap());
        let result = call(&fake, api_args());
        assert!(msg(&result).contains("is already in the node list of \"oracle\""), "{}", msg(&result));
        assert_eq!(cluster.lock().unwrap().changes, [""; 0]);
    }
}

/// Simulates pve1 having admitted pve3 the given number of seconds ago.
fn admit_third_node(member: &Fake, seconds_ago: u64) {
    let conf = conf_with_second_node().replace("pve2", "pve3").replace("10.88.0.12", "10.88.0.13");
    member.write("/etc/pve/corosync.conf", &conf);
    member.write("/etc/corosync/corosync.conf", conf);
    member.machine().online = Some([].into());
    let file = std::fs::File::open(member.path("/etc/pve/corosync.conf")).unwrap();
    file.set_modified(member.node().now() - Duration::from_secs(seconds_ago)).unwrap();
}

/// Returns the arguments for joining pve2 with a method that contacts a member over SSH.
fn ssh_args(method: &str, joiner: &Fake, member: &Arc<Fake>) -> Value {
    connect(joiner, member);
    if method == "token" {
        return json!({"cluster_name": "oracle", "token": issue(member, json!({}))["join_string"]});
    }
    let request = call(joiner, json!({"cluster_name": "oracle", "state": "requested"}));
    let issue_args =
        json!({"type": "ssh_key", "node": "pve2", "public_key": request["join_request"]["public_key"]});
    json!({"cluster_name": "oracle", "method": "ssh", "credential": issue(member, issue_args)["credential"],
           "peer": "10.88.0.11", "host_keys": [ssh::HOST_KEY]})
}

#[test]
fn ssh_admission_waits_until_the_previous_node_has_its_certificate() {
    for method in ["token", "ssh"] {
        let (member, joiner) = (member(), joiner());
        let args = ssh_args(method, &joiner, &member);
        admit_third_node(&member, 0);
        let shared_member = member.clone();
        joiner.on(move |machine, _| {
            let (now, is_listed) = (
                machine.clock.as_secs(),
                shared_member.machine().read("/etc/pve/corosync.conf").contains("pve2"),
            );
            assert!(now >= 200 || !is_listed, "admitted too early, after {now} s");
            if now >= 100 && !is_listed {
                shared_member.machine().online = Some(["pve1".to_owned(), "pve3".to_owned()].into());
            }
            if now >= 200 {
                shared_member.write("/etc/pve/nodes/pve3/pve-ssl.pem", "its certificate");
            }
            None
        });
        let result = call(&joiner, args);
        assert_eq!(result.get("changed"), Some(&json!(true)), "{method}: {}", msg(&result));
        assert!(member.machine().read("/etc/pve/corosync.conf").contains("pve2"), "{method}");
        // The member holds a token's request, instead of being asked every second.
        let logins = joiner.calls().iter().filter(|call| call.starts_with("ssh ")).count();
        assert!(method == "ssh" || logins < 50, "{logins} logins");
    }
}

#[test]
fn token_join_waits_for_an_api_join_lock_but_not_for_an_abandoned_join() {
    let (member, joiner) = (member(), joiner());
    let args = ssh_args("token", &joiner, &member);
    let (group, comment) = lock_group(1, "pve3", u64::MAX);
    member.write("/etc/pve/user.cfg", format!("group:{group}::{comment}:\n"));
    let result = call(&joiner, args.clone());
    assert!(
        msg(&result).contains("pve3 is joining") && msg(&result).contains("all changes were rolled back"),
        "{}",
        msg(&result)
    );
    assert_eq!(credentials::list_tokens(&member)[0]["state"], "unspent");

    member.write("/etc/pve/user.cfg", "");
    admit_third_node(&member, 241);
    let started_at = joiner.machine().clock;
    assert!(
        msg(&call(&joiner, args)).contains("the join of pve3 is unfinished (admitted, but never online)")
    );
    assert_eq!(joiner.machine().clock - started_at, crate::admission::join_lock::STABILISATION_TIMEOUT);
}

#[test]
fn join_tolerates_a_brief_loss_of_quorum_after_the_previous_join() {
    for (quorum_returns_at, is_admitted) in [(10, true), (u64::MAX, false)] {
        let (fake, _) = with_cluster(&[1, 3], &[], move |cluster, now, _| {
            cluster.set_nodes(&[1, 3], if now < quorum_returns_at { &[3] } else { &[] });
            cluster.node_without_certificate = None;
        });
        let mut results = vec![call(&fake, api_args())];
        for method in ["token", "ssh"] {
            let (member, joiner) = (member(), joiner());
            let args = ssh_args(method, &joiner, &member);
            admit_third_node(&member, 0);
            member.write("/etc/pve/nodes/pve3/pve-ssl.pem", "its certificate");
            member.on(move |machine, _| {
                if machine.clock.as_secs() >= quorum_returns_at {
                    machine.online = Some(["pve1".to_owned(), "pve3".to_owned()].into());
                }
                None
            });
            results.push(call(&joiner, args));
        }
        for result in results {
            assert_eq!(result.get("changed") == Some(&json!(true)), is_admitted, "{}", msg(&result));
            assert_eq!(msg(&result).contains("the cluster has no quorum"), !is_admitted, "{}", msg(&result));
        }
    }
}

#[test]
fn connection_dropped_by_a_busy_sshd_is_retried() {
    let (member, joiner) = (member(), joiner());
    let args = ssh_args("token", &joiner, &member);
    joiner.on(|machine, cmd| {
        let stderr = "kex_exchange_identification: read: Connection reset by peer\n".to_owned();
        let is_dropped = cmd.program == "ssh" && machine.clock < Duration::from_secs(5);
        is_dropped.then_some(Ok(host::Output { code: Some(255), stdout: String::new(), stderr }))
    });
    assert_eq!(call(&joiner, args)["changed"], true);
}

#[test]
fn omitted_links_are_derived_from_the_clusters_links() {
    let add_second_network = |fake: &Fake| {
        let second_address =
            Address { interface: "nic1".to_owned(), address: "10.89.0.12".to_owned(), prefix: 24, mtu: None };
        fake.machine().addresses.push(second_address);
    };
    let (fake, cluster) = with_cluster(&[1], &[], |_, _, _| {});
    cluster.lock().unwrap().nodes[0]["ring1_addr"] = json!("10.89.0.11");
    add_second_network(&fake);
    let args = json!({"cluster_name": "oracle", "peer": "10.88.0.11", "fingerprint": FINGERPRINT, "password": PASSWORD});
    assert_eq!(call(&fake, args)["changed"], true);
    assert!(fake.calls().iter().any(|line| line.ends_with("--link0 10.88.0.12 --link1 10.89.0.12")));

    let (member, joiner) = (member(), joiner());
    let conf = member.machine().read("/etc/pve/corosync.conf");
    let conf = conf.replace("ring0_addr: 10.88.0.11", "ring0_addr: 10.88.0.11\n    ring1_addr: 10.89.0.11");
    member.write(
        "/etc/pve/corosync.conf",
        conf.replace("  ip_version", "  interface {\n    linknumber: 1\n  }\n  ip_version"),
    );
    let args = ssh_args("token", &joiner, &member);
    assert!(msg(&call(&joiner, args.clone())).contains("has no address in the network of link 1"));
    add_second_network(&joiner);
    let result = call(&joiner, args);
    assert_eq!(result.get("changed"), Some(&json!(true)), "{}", msg(&result));
    assert!(member.machine().read("/etc/pve/corosync.conf").contains("ring1_addr: 10.89.0.12"));
}

#[test]
fn check_mode_accepts_a_peer_whose_cluster_does_not_exist_yet() {
    let fake = joiner();
    with_peer(&fake, json!([]), json!([{"type": "node", "name": "pve1", "online": 1, "nodeid": 0}]));
    let result =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, api_args()), true)));
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!(result["warnings"], json!(["check mode: peer 10.88.0.11 is not in cluster \"oracle\" yet"]));
}
