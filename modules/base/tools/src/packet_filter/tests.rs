//! Tests of how typical firewall rules treat the cluster's packets.

use super::*;

fn packet(protocol: &'static str, port: u16) -> Packet {
    Packet { protocol, port, source: "10.88.0.12".parse().unwrap(), interface: Some("vmbr0".into()) }
}

fn iptables_filter(rules: &str) -> Filter {
    Filter { tables: vec![iptables::parse(rules, true, &ipset::Sets::new())] }
}

#[test]
fn filter_without_rules_accepts_everything() {
    assert_eq!(Filter::default().evaluate(&packet("udp", 5405)), Decision::Accepted);
    assert_eq!(
        iptables_filter("*filter\n:INPUT ACCEPT [0:0]\nCOMMIT\n").evaluate(&packet("udp", 5405)),
        Decision::Accepted
    );
}

#[test]
fn iptables_rules_are_followed_into_their_chains() {
    // The rules are in the format of iptables-save 1.8.11.
    let filter = iptables_filter(
        "*filter\n:INPUT DROP [0:0]\n:SDDC-PVE - [0:0]\n-A INPUT -j SDDC-PVE\n-A INPUT -i lo -j ACCEPT\n\
         -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n\
         -A SDDC-PVE -p tcp -m tcp --dport 22 -m comment --comment \"let them in\" -j ACCEPT\n\
         -A SDDC-PVE -p udp -m multiport --dports 5404,5405:5407 -j ACCEPT\n\
         -A SDDC-PVE -s 10.99.0.0/16 -p tcp -m tcp --dport 8006 -j ACCEPT\nCOMMIT\n",
    );
    assert_eq!(filter.evaluate(&packet("tcp", 22)), Decision::Accepted);
    assert_eq!(filter.evaluate(&packet("udp", 5406)), Decision::Accepted);
    assert_eq!(filter.evaluate(&packet("udp", 5408)), Decision::Dropped);
    assert_eq!(filter.evaluate(&packet("tcp", 5406)), Decision::Dropped);
    assert_eq!(filter.evaluate(&packet("tcp", 8006)), Decision::Dropped);
}

#[test]
fn unsupported_condition_makes_the_decision_unknown() {
    let with_set = "*filter\n:INPUT DROP [0:0]\n-A INPUT -m set --match-set PVEFW src -j ACCEPT\nCOMMIT\n";
    assert_eq!(iptables_filter(with_set).evaluate(&packet("tcp", 22)), Decision::Unknown);
    let then_drop = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -m set --match-set PVEFW src -j ACCEPT\n-A INPUT -j DROP\nCOMMIT\n";
    assert_eq!(iptables_filter(then_drop).evaluate(&packet("tcp", 22)), Decision::Unknown);
    let limit = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -m recent --update --seconds 60 -j DROP\nCOMMIT\n";
    assert_eq!(iptables_filter(limit).evaluate(&packet("tcp", 22)), Decision::Unknown);
    let negated = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT ! -s 10.99.0.0/16 -p udp -j DROP\nCOMMIT\n";
    assert_eq!(iptables_filter(negated).evaluate(&packet("udp", 5405)), Decision::Dropped);
}

#[test]
fn pve_firewall_accepts_its_management_network() {
    // The rules are as pve-firewall 6.0.4 loads them, except for the other `management` ports, which are accepted in
    // the same way as 22.
    let sets = "create PVEFW-0-management-v4 hash:net family inet hashsize 64 maxelem 64 bucketsize 12 initval 0x43712973\n\
                add PVEFW-0-management-v4 10.88.0.0/24\n\
                create other hash:net family inet\nadd other 10.0.0.0/8\nadd other 10.1.0.0/16 nomatch\n";
    let rules = "*filter\n:INPUT ACCEPT [0:0]\n:PVEFW-HOST-IN - [0:0]\n:PVEFW-INPUT - [0:0]\n:PVEFW-reject - [0:0]\n\
                 :PVEFW-smurflog - [0:0]\n:PVEFW-smurfs - [0:0]\n-A INPUT -j PVEFW-INPUT\n\
                 -A PVEFW-HOST-IN -i lo -j ACCEPT\n\
                 -A PVEFW-HOST-IN -m conntrack --ctstate INVALID -j DROP\n\
                 -A PVEFW-HOST-IN -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n\
                 -A PVEFW-HOST-IN -m conntrack --ctstate INVALID,NEW -j PVEFW-smurfs\n-A PVEFW-HOST-IN -p igmp -j RETURN\n\
                 -A PVEFW-HOST-IN -p tcp -m tcp --dport 111 -j PVEFW-reject\n\
                 -A PVEFW-HOST-IN -p tcp -m set --match-set PVEFW-0-management-v4 src -m tcp --dport 22 -j RETURN\n\
                 -A PVEFW-HOST-IN -s 10.88.0.12/32 -d 10.88.0.11/32 -p udp -m udp --dport 5404:5405 -j RETURN\n\
                 -A PVEFW-HOST-IN -j DROP\n\
                 -A PVEFW-HOST-IN -m comment --comment \"PVESIG:2jmj7l5rSw0yVb/vlWAYkK/YBwk\"\n\
                 -A PVEFW-INPUT -j PVEFW-HOST-IN\n\
                 -A PVEFW-reject -m addrtype --dst-type BROADCAST -j DROP\n-A PVEFW-reject -s 224.0.0.0/4 -j DROP\n\
                 -A PVEFW-reject -p icmp -j DROP\n-A PVEFW-reject -p tcp -j REJECT --reject-with tcp-reset\n\
                 -A PVEFW-smurflog -j DROP\n-A PVEFW-smurfs -s 0.0.0.0/32 -j RETURN\n\
                 -A PVEFW-smurfs -m addrtype --src-type BROADCAST -g PVEFW-smurflog\n\
                 -A PVEFW-smurfs -s 224.0.0.0/4 -g PVEFW-smurflog\nCOMMIT\n";
    let sets = ipset::parse(sets);
    assert!(!sets.contains_key("other"));
    let filter = Filter { tables: vec![iptables::parse(rules, true, &sets)] };
    let external_packet = Packet { source: "203.0.113.1".parse().unwrap(), ..packet("tcp", 22) };
    let decisions = [packet("tcp", 22), packet("tcp", 111), external_packet.clone()]
        .map(|packet| filter.evaluate(&packet));
    assert_eq!(decisions, [Decision::Accepted, Decision::Dropped, Decision::Dropped]);
    assert_eq!(filter.without_chain("PVEFW-HOST-IN").evaluate(&external_packet), Decision::Accepted);
}

#[test]
fn nft_rules_are_parsed_from_json() {
    // The output of nft 1.1.3 for a table `inet filter` with policy drop, sets, ranges and a jump.
    let text = r#"{"nftables": [{"metainfo": {"version": "1.1.3"}}, {"table": {"family": "inet", "name": "filter"}},
      {"chain": {"family": "inet", "table": "filter", "name": "input", "type": "filter", "hook": "input", "prio": 0, "policy": "drop"}},
      {"chain": {"family": "inet", "table": "filter", "name": "cluster"}},
      {"rule": {"family": "inet", "table": "filter", "chain": "input", "expr": [
        {"match": {"op": "in", "left": {"ct": {"key": "state"}}, "right": ["established", "related"]}}, {"accept": null}]}},
      {"rule": {"family": "inet", "table": "filter", "chain": "input", "expr": [
        {"match": {"op": "==", "left": {"payload": {"protocol": "tcp", "field": "dport"}}, "right": {"set": [22, 8006]}}},
        {"counter": {"packets": 0, "bytes": 0}}, {"accept": null}]}},
      {"rule": {"family": "inet", "table": "filter", "chain": "input", "expr": [{"jump": {"target": "cluster"}}]}},
      {"rule": {"family": "inet", "table": "filter", "chain": "cluster", "expr": [
        {"match": {"op": "==", "left": {"payload": {"protocol": "ip", "field": "saddr"}}, "right": {"prefix": {"addr": "10.88.0.0", "len": 24}}}},
        {"match": {"op": "==", "left": {"payload": {"protocol": "udp", "field": "dport"}}, "right": {"range": [5404, 5405]}}},
        {"accept": null}]}}]}"#;
    let filter = Filter { tables: nft::parse(text).unwrap().into_iter().map(|(_, table)| table).collect() };
    assert_eq!(filter.evaluate(&packet("tcp", 8006)), Decision::Accepted);
    assert_eq!(filter.evaluate(&packet("udp", 5405)), Decision::Accepted);
    assert_eq!(filter.evaluate(&packet("udp", 5406)), Decision::Dropped);
    let external_packet = Packet { source: "10.77.0.1".parse().unwrap(), ..packet("udp", 5405) };
    assert_eq!(filter.evaluate(&external_packet), Decision::Dropped);
    assert!(nft::parse("no json").is_err());
}
