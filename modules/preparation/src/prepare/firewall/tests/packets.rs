//! What gets through, by packets of another node and of a stranger.

use super::world::World;
use super::*;

const PORTS: [&str; 6] = ["tcp/22", "tcp/111", "udp/5405", "udp/5406", "tcp/8006", "tcp/9100"];
/// As the role of an earlier release wrote it: ssh, the web UI and rpcbind are open to everybody.
const OPEN_TO_ALL: &str = include_str!("open-to-all.service");

/// Which ports the other node and the stranger get through to, by IPv4.
fn reached(world: &World) -> (Vec<String>, Vec<String>) {
    (world.reached_by("member", "10.88.0.11", &PORTS), world.reached_by("stranger", "203.0.113.1", &PORTS))
}

fn open(world: &World) {
    let look = || look(&world.node(), &ports(), &group(), TIMEOUT).unwrap();
    let opening = look();
    assert!(opening.is_needed());
    opening.apply(&world.node(), TIMEOUT).unwrap();
    let again = look();
    assert!(!again.is_needed(), "{again:?}\n{}", world.run("iptables -S"));
}

#[test]
fn pve_firewall_lets_the_group_in_and_a_stranger_out_of_what_an_earlier_release_opened() {
    let Some(world) = World::new() else { return };
    world.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n\n[RULES]\n\nIN DROP -p tcp -dport 111\n");
    world.filter();
    assert_eq!(reached(&world), (vec!["tcp/22".into(), "udp/5405".into(), "tcp/8006".into()], vec![]));
    world.start(OPEN_TO_ALL);
    assert_eq!(reached(&world).1, ["tcp/22", "tcp/111", "tcp/8006"]);

    open(&world);
    let group = ["tcp/22", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reached(&world), (group, vec![]));
    assert!(!world.run("iptables -S; ip6tables -S").contains("SDDC-PVE"));
}

#[test]
fn the_chain_lets_the_group_in_where_the_administrator_shuts_the_rest_out() {
    for iptables in ["legacy", "nft"] {
        let Some(world) = World::with(iptables) else { return };
        shut_out_the_rest(&world);
    }
}

fn shut_out_the_rest(world: &World) {
    for program in ["iptables", "ip6tables"] {
        world.run(&format!(
            "{program} -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
             {program} -A INPUT -p tcp --dport 8006 -j REJECT --reject-with tcp-reset
             {program} -A INPUT -p ipv6-icmp -j ACCEPT; {program} -A INPUT -j DROP"
        ));
    }
    open(world);
    // A refusal is an answer, whoever gives it.
    let group = ["tcp/22", "tcp/111", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reached(world), (group.clone(), vec!["tcp/8006".into()]));
    assert_eq!(world.reached_by("member", "fd00::11", &PORTS), group);
    assert_eq!(world.reached_by("stranger", "2001:db8::1", &PORTS), ["tcp/8006"]);
}

#[test]
fn what_an_earlier_release_opened_to_everybody_stays_open_where_the_rest_is_shut() {
    let Some(world) = World::new() else { return };
    let shut =
        "iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; iptables -P INPUT DROP";
    world.run(shut);
    world.start(OPEN_TO_ALL);
    let all = ["tcp/22", "tcp/111", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reached(&world).1, all);
    open(&world);
    assert_eq!(reached(&world).1, all);
    assert!(reached(&world).0.contains(&"udp/5406".to_owned()));
    // Where nothing else is shut, nobody counts on the chain.
    world.run("iptables -P INPUT ACCEPT");
    open(&world);
    world.run(shut);
    assert_eq!(reached(&world).1, Vec::<String>::new());
}

#[test]
fn a_controller_that_the_other_rules_drop_is_let_in_and_stays() {
    let Some(world) = World::new() else { return };
    let unit = || world.node().read(UNIT_FILE).unwrap().unwrap();
    open(&world);
    let plain = unit();
    world.come_as_stranger();
    let again = look(&world.node(), &ports(), &group(), TIMEOUT).unwrap();
    assert!(!again.is_needed(), "{again:?}");

    world.run("iptables -A INPUT -i lo -j ACCEPT; iptables -P INPUT DROP");
    open(&world);
    assert_eq!(reached(&world).1, ["tcp/22", "tcp/111", "tcp/8006"]);
    assert!(unit().starts_with("# Controllers that the other rules would shut out: 203.0.113.9:22\n"));
    // Another one sees it there, and needs no rule of its own.
    world.write("/proc/7/environ", "SSH_CONNECTION=10.88.0.12 50000 10.88.0.11 22\0");
    assert!(!look(&world.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
    world.run("iptables -P INPUT ACCEPT");
    open(&world);
    assert_eq!(unit(), plain);
}

#[test]
fn pve_firewall_lets_the_controller_in_that_came_by_the_chain() {
    let Some(world) = World::new() else { return };
    world.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    world.filter();
    world.start(OPEN_TO_ALL);
    world.come_as_stranger();
    open(&world);
    assert_eq!(reached(&world).1, ["tcp/22", "tcp/111", "tcp/8006"]);
    let text = world.node().read(pve_firewall::PATH).unwrap().unwrap();
    let own: Vec<&str> = text.lines().filter(|line| line.ends_with(": controller")).collect();
    assert_eq!(
        own,
        [
            "IN ACCEPT -source 203.0.113.9 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare: controller"
        ]
    );
}

#[test]
fn a_node_that_the_administrator_drops_stays_out() {
    let Some(world) = World::new() else { return };
    world.run("iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -s 10.88.0.12 -p tcp --dport 22 -j DROP; iptables -P INPUT DROP");
    open(&world);
    let group = ["tcp/111", "udp/5405", "udp/5406", "tcp/8006"].map(str::to_owned).to_vec();
    assert_eq!(reached(&world), (group, vec![]));
    let rules = world.run("iptables -S INPUT");
    // A second load finds the same place.
    world.run("iptables -I INPUT -s 10.88.0.13 -j DROP");
    world.start(&world.node().read(UNIT_FILE).unwrap().unwrap());
    let changed = rules.replacen("-A INPUT", "-A INPUT -s 10.88.0.13/32 -j DROP\n-A INPUT", 1);
    assert_eq!(world.run("iptables -S INPUT"), changed);
}
