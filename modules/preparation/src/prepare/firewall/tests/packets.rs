//! Tests which ports are reachable by sending real packets from another node and from an outside host.

use super::testbed::Testbed;
use super::*;

const PORTS: [&str; 6] = ["tcp/22", "tcp/111", "udp/5405", "udp/5406", "tcp/8006", "tcp/9100"];
/// The unit written by an earlier release, which opens SSH, the web interface and rpcbind to all sources.
const OPEN_TO_ALL: &str = include_str!("open-to-all.service");

/// Returns the ports that the other node and the outside host can reach over IPv4.
fn reachable_ports(testbed: &Testbed) -> (Vec<String>, Vec<String>) {
    (
        testbed.reachable_from("member", "10.88.0.11", &PORTS),
        testbed.reachable_from("stranger", "203.0.113.1", &PORTS),
    )
}

fn open_ports(testbed: &Testbed) {
    let make_plan = || inspect(&testbed.node(), &ports(), &group(), TIMEOUT).unwrap();
    let plan = make_plan();
    assert!(plan.is_needed());
    plan.apply(&testbed.node(), TIMEOUT).unwrap();
    let second_plan = make_plan();
    assert!(!second_plan.is_needed(), "{second_plan:?}\n{}", testbed.run("iptables -S"));
}

#[test]
fn pve_firewall_allows_the_group_and_closes_previously_open_ports_to_outsiders() {
    let Some(testbed) = Testbed::new() else { return };
    testbed.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n\n[RULES]\n\nIN DROP -p tcp -dport 111\n");
    testbed.run_pve_firewall();
    assert_eq!(
        reachable_ports(&testbed),
        (vec!["tcp/22".into(), "udp/5405".into(), "tcp/8006".into()], vec![])
    );
    testbed.start(OPEN_TO_ALL);
    assert_eq!(reachable_ports(&testbed).1, ["tcp/22", "tcp/111", "tcp/8006"]);

    open_ports(&testbed);
    let group_ports = ["tcp/22", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reachable_ports(&testbed), (group_ports, vec![]));
    assert!(!testbed.run("iptables -S; ip6tables -S").contains("SDDC-PVE"));
}

#[test]
fn chain_allows_the_group_when_the_administrator_blocks_everything_else() {
    for variant in ["legacy", "nft"] {
        let Some(testbed) = Testbed::with(variant) else { return };
        check_with_everything_else_blocked(&testbed);
    }
}

fn check_with_everything_else_blocked(testbed: &Testbed) {
    for program in ["iptables", "ip6tables"] {
        testbed.run(&format!(
            "{program} -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
             {program} -A INPUT -p tcp --dport 8006 -j REJECT --reject-with tcp-reset
             {program} -A INPUT -p ipv6-icmp -j ACCEPT; {program} -A INPUT -j DROP"
        ));
    }
    open_ports(testbed);
    // A rejection counts as a response, even if it comes from the firewall.
    let group_ports = ["tcp/22", "tcp/111", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reachable_ports(testbed), (group_ports.clone(), vec!["tcp/8006".into()]));
    assert_eq!(testbed.reachable_from("member", "fd00::11", &PORTS), group_ports);
    assert_eq!(testbed.reachable_from("stranger", "2001:db8::1", &PORTS), ["tcp/8006"]);
}

#[test]
fn ports_opened_to_all_by_an_earlier_release_stay_open_under_a_drop_policy() {
    let Some(testbed) = Testbed::new() else { return };
    let drop_by_default =
        "iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; iptables -P INPUT DROP";
    testbed.run(drop_by_default);
    testbed.start(OPEN_TO_ALL);
    let open_to_all = ["tcp/22", "tcp/111", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reachable_ports(&testbed).1, open_to_all);
    open_ports(&testbed);
    assert_eq!(reachable_ports(&testbed).1, open_to_all);
    assert!(reachable_ports(&testbed).0.contains(&"udp/5406".to_owned()));
    // If nothing else is blocked, no outside client depends on the chain.
    testbed.run("iptables -P INPUT ACCEPT");
    open_ports(&testbed);
    testbed.run(drop_by_default);
    assert_eq!(reachable_ports(&testbed).1, Vec::<String>::new());
}

#[test]
fn controller_that_other_rules_would_drop_is_allowed_and_remembered() {
    let Some(testbed) = Testbed::new() else { return };
    let unit = || testbed.node().read(UNIT_FILE).unwrap().unwrap();
    open_ports(&testbed);
    let original_unit = unit();
    testbed.connect_from_outside();
    let second_plan = inspect(&testbed.node(), &ports(), &group(), TIMEOUT).unwrap();
    assert!(!second_plan.is_needed(), "{second_plan:?}");

    testbed.run("iptables -A INPUT -i lo -j ACCEPT; iptables -P INPUT DROP");
    open_ports(&testbed);
    assert_eq!(reachable_ports(&testbed).1, ["tcp/22", "tcp/111", "tcp/8006"]);
    assert!(unit().starts_with("# Controllers that the other rules would shut out: 203.0.113.9:22\n"));
    // A run from another client keeps the recorded controller and needs no rule of its own.
    testbed.write("/proc/7/environ", "SSH_CONNECTION=10.88.0.12 50000 10.88.0.11 22\0");
    assert!(!inspect(&testbed.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
    testbed.run("iptables -P INPUT ACCEPT");
    open_ports(&testbed);
    assert_eq!(unit(), original_unit);
}

#[test]
fn controller_keeps_its_access_when_the_rules_move_to_pve_firewall() {
    let Some(testbed) = Testbed::new() else { return };
    testbed.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    testbed.run_pve_firewall();
    testbed.start(OPEN_TO_ALL);
    testbed.connect_from_outside();
    open_ports(&testbed);
    assert_eq!(reachable_ports(&testbed).1, ["tcp/22", "tcp/111", "tcp/8006"]);
    let text = testbed.node().read(pve_firewall::PATH).unwrap().unwrap();
    let controller_rules: Vec<&str> = text.lines().filter(|line| line.ends_with(": controller")).collect();
    assert_eq!(
        controller_rules,
        [
            "IN ACCEPT -source 203.0.113.9 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare: controller"
        ]
    );
}

#[test]
fn node_dropped_by_the_administrator_stays_blocked() {
    let Some(testbed) = Testbed::new() else { return };
    testbed.run("iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -s 10.88.0.12 -p tcp --dport 22 -j DROP; iptables -P INPUT DROP");
    open_ports(&testbed);
    let group_ports = ["tcp/111", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reachable_ports(&testbed), (group_ports, vec![]));
    let rules = testbed.run("iptables -S INPUT");
    // Loading the chain again inserts the jump at the same position.
    testbed.run("iptables -I INPUT -s 10.88.0.13 -j DROP");
    testbed.start(&testbed.node().read(UNIT_FILE).unwrap().unwrap());
    let expected = rules.replacen("-A INPUT", "-A INPUT -s 10.88.0.13/32 -j DROP\n-A INPUT", 1);
    assert_eq!(testbed.run("iptables -S INPUT"), expected);
}
