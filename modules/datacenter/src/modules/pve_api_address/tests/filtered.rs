//! The cluster's address behind Proxmox VE's firewall.

use tools::pve_firewall::PATH;

use super::*;

const OWN: &str = "[OPTIONS]\n\nenable: 1\n\n[RULES]\n\nIN SSH(ACCEPT) -log nolog # the office\n";
const RULE: &str = "IN ACCEPT -source 10.88.0.11,10.88.0.12,10.88.0.13 -p 112 # sddc.pve.datacenter\n";
const LISTING: &str = "iptables -w -S PVEFW-HOST-IN";

/// A member with this `cluster.fw`, whose firewall loads rules for VRRP at the look of this number after they were written.
fn filtered(text: &str, loaded_at: u32, protocol: &'static str) -> Fake {
    let (fake, mut looks) = (member(), 0);
    fake.write(PATH, text);
    fake.on(move |machine, cmd| {
        let chain = cmd.line().strip_prefix("iptables -w -S PVEFW-HOST-")?.to_owned();
        let (mut stdout, text) = (format!("-N PVEFW-HOST-{chain}\n"), machine.read(PATH));
        for rule in text.lines().filter_map(|line| line.strip_prefix(&format!("{chain} ACCEPT "))) {
            looks += 1;
            for address in rule.split(' ').nth(1)?.split(',').filter(|_| looks >= loaded_at) {
                stdout +=
                    &format!("-A PVEFW-HOST-{chain} {} {address}/32 -p {protocol} -j RETURN\n", &rule[..2]);
            }
        }
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn starts(fake: &Fake) -> Vec<usize> {
    let calls = fake.calls().into_iter().enumerate();
    calls.filter(|(_, line)| line.starts_with("systemctl enable --now")).map(|(at, _)| at).collect()
}

/// The diff of `cluster.fw` in check mode, which must change nothing.
fn announced(fake: &Fake, more: Value) -> Option<Value> {
    let before = state(fake);
    let outcome = run_module(run, &fake.node(), &with_check_mode(wanted(more), true)).unwrap();
    assert_unchanged(fake, &before);
    outcome.diff.into_iter().find(|diff| diff.after_header.as_deref() == Some(PATH))?.after
}

#[test]
fn vrrp_is_announced_let_in_before_keepalived_starts_and_closed_with_the_address() {
    for protocol in ["112", "vrrp"] {
        let (fake, opened) = (filtered(OWN, 3, protocol), format!("{OWN}{RULE}"));
        assert_eq!(announced(&fake, json!({})), Some(json!(opened)));
        assert_eq!(call(&fake, json!({}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), opened);
        assert_eq!(fake.calls()[..starts(&fake)[0]].iter().filter(|line| *line == LISTING).count(), 3);
        assert_eq!(call(&fake, json!({}))["changed"], false);

        assert_eq!(announced(&fake, json!({"address": "absent"})), Some(json!(OWN)));
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), OWN);
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], false);
    }
}

#[test]
fn a_firewall_that_is_switched_on_later_is_opened_and_keepalived_runs_on() {
    let off = OWN.replace("enable: 1", "enable: 0");
    let fake = filtered(&off, 1, "112");
    call(&fake, json!({}));
    assert_eq!(fake.machine().read(PATH), off);
    fake.write(PATH, OWN);
    assert_eq!(call(&fake, json!({}))["changed"], true);
    assert_eq!(fake.machine().read(PATH), format!("{OWN}{RULE}"));
    assert_eq!(starts(&fake).len(), 1);
}

#[test]
fn keepalived_does_not_start_behind_a_firewall_that_loads_nothing() {
    // The second is the file that another node has just written.
    for text in [OWN.to_owned(), format!("{OWN}{RULE}")] {
        let fake = filtered(&text, u32::MAX, "112");
        let message = call(&fake, json!({}))["msg"].to_string();
        assert!(
            message.contains("pve-firewall compile") && message.contains("no rule for 10.88.0.11"),
            "{message}"
        );
        assert!(starts(&fake).is_empty());
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), OWN);
    }
}

#[test]
fn the_rules_follow_the_members_and_the_policy_and_one_that_is_switched_off_stays_so() {
    let closed = OWN.replace("enable: 1", "enable: 1\npolicy_out: DROP");
    let out = RULE.replace("IN ACCEPT -source", "OUT ACCEPT -dest");
    for (before, after) in [
        (format!("{OWN}{}", RULE.replace(".13", ".14")), format!("{OWN}{RULE}")),
        (closed.clone(), format!("{closed}{RULE}{out}")),
        (format!("{OWN}|{RULE}"), format!("{OWN}|{RULE}")),
    ] {
        let fake = filtered(&before, 1, "112");
        call(&fake, json!({}));
        assert_eq!(fake.machine().read(PATH), after);
        assert_eq!(call(&fake, json!({}))["changed"], false, "{after}");
    }
}

#[test]
fn every_node_of_a_large_cluster_wants_the_same_lists_which_the_web_ui_takes() {
    let (fake, all) =
        (filtered(OWN, 1, "112"), Vec::from_iter((100..150).map(|n| format!("192.168.100.{n}"))));
    let wanted_by = |at: usize| {
        let (mut peers, address) = (all.clone(), Ipv4Addr::new(192, 168, 100, 20));
        let own = peers.remove(at);
        let instance = keepalived::Instance { address, interface: "vmbr0".to_owned(), own_address: own, peers };
        firewall::due(&fake.node(), &instance).unwrap().unwrap()
    };
    let text = wanted_by(0);
    assert_eq!(text, wanted_by(40));
    let lists = text.split(' ').filter(|word| word.starts_with("192."));
    assert_eq!(Vec::from_iter(lists.map(str::len)), [511, 287]);
}
