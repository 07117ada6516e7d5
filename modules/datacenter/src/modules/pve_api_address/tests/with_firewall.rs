//! Tests of `pve_api_address` with the Proxmox VE firewall enabled.

use tools::pve_firewall::PATH;

use super::*;

const EXISTING_CONFIG: &str = "[OPTIONS]\n\nenable: 1\n\n[RULES]\n\nIN SSH(ACCEPT) -log nolog # the office\n";
const RULE: &str = "IN ACCEPT -source 10.88.0.11,10.88.0.12,10.88.0.13 -p 112 # sddc.pve.datacenter\n";
const LIST_RULES_COMMAND: &str = "iptables -w -S PVEFW-HOST-IN";

/// Returns a member with `text` as its `cluster.fw`. Once the VRRP rules are written, its firewall lists them from poll
/// number `loaded_at` onwards.
fn member_with_firewall(text: &str, loaded_at: u32, protocol: &'static str) -> Fake {
    let (fake, mut polls) = (member(), 0);
    fake.write(PATH, text);
    fake.on(move |machine, cmd| {
        let chain = cmd.line().strip_prefix("iptables -w -S PVEFW-HOST-")?.to_owned();
        let (mut stdout, text) = (format!("-N PVEFW-HOST-{chain}\n"), machine.read(PATH));
        for rule in text.lines().filter_map(|line| line.strip_prefix(&format!("{chain} ACCEPT "))) {
            polls += 1;
            for address in rule.split(' ').nth(1)?.split(',').filter(|_| polls >= loaded_at) {
                stdout +=
                    &format!("-A PVEFW-HOST-{chain} {} {address}/32 -p {protocol} -j RETURN\n", &rule[..2]);
            }
        }
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn start_positions(fake: &Fake) -> Vec<usize> {
    let calls = fake.calls().into_iter().enumerate();
    calls.filter(|(_, line)| line.starts_with("systemctl enable --now")).map(|(index, _)| index).collect()
}

/// Returns the new content of `cluster.fw` from the diff in check mode, and asserts that nothing was changed.
fn predicted_content(fake: &Fake, overrides: Value) -> Option<Value> {
    let before = state(fake);
    let outcome = run_module(run, &fake.node(), &with_check_mode(invocation_with(overrides), true)).unwrap();
    assert_unchanged(fake, &before);
    outcome.diff.into_iter().find(|diff| diff.after_header.as_deref() == Some(PATH))?.after
}

#[test]
fn vrrp_rule_is_predicted_loaded_before_keepalived_and_removed_with_the_address() {
    for protocol in ["112", "vrrp"] {
        let (fake, with_rule) =
            (member_with_firewall(EXISTING_CONFIG, 3, protocol), format!("{EXISTING_CONFIG}{RULE}"));
        assert_eq!(predicted_content(&fake, json!({})), Some(json!(with_rule)));
        assert_eq!(call(&fake, json!({}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), with_rule);
        assert_eq!(
            fake.calls()[..start_positions(&fake)[0]]
                .iter()
                .filter(|line| *line == LIST_RULES_COMMAND)
                .count(),
            3
        );
        assert_eq!(call(&fake, json!({}))["changed"], false);

        assert_eq!(predicted_content(&fake, json!({"address": "absent"})), Some(json!(EXISTING_CONFIG)));
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), EXISTING_CONFIG);
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], false);
    }
}

#[test]
fn enabling_the_firewall_later_adds_the_rule_without_restarting_keepalived() {
    let disabled_config = EXISTING_CONFIG.replace("enable: 1", "enable: 0");
    let fake = member_with_firewall(&disabled_config, 1, "112");
    call(&fake, json!({}));
    assert_eq!(fake.machine().read(PATH), disabled_config);
    fake.write(PATH, EXISTING_CONFIG);
    assert_eq!(call(&fake, json!({}))["changed"], true);
    assert_eq!(fake.machine().read(PATH), format!("{EXISTING_CONFIG}{RULE}"));
    assert_eq!(start_positions(&fake).len(), 1);
}

#[test]
fn keepalived_is_not_started_if_the_firewall_does_not_load_the_rule() {
    // In the second case, another node has just written the rule.
    for text in [EXISTING_CONFIG.to_owned(), format!("{EXISTING_CONFIG}{RULE}")] {
        let fake = member_with_firewall(&text, u32::MAX, "112");
        let message = call(&fake, json!({}))["msg"].to_string();
        assert!(
            message.contains("pve-firewall compile") && message.contains("no rule for 10.88.0.11"),
            "{message}"
        );
        assert!(start_positions(&fake).is_empty());
        assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
        assert_eq!(fake.machine().read(PATH), EXISTING_CONFIG);
    }
}

#[test]
fn rules_follow_the_members_and_policy_and_a_disabled_rule_stays_disabled() {
    let drop_policy_config = EXISTING_CONFIG.replace("enable: 1", "enable: 1\npolicy_out: DROP");
    let outgoing_rule = RULE.replace("IN ACCEPT -source", "OUT ACCEPT -dest");
    for (before, after) in [
        (format!("{EXISTING_CONFIG}{}", RULE.replace(".13", ".14")), format!("{EXISTING_CONFIG}{RULE}")),
        (drop_policy_config.clone(), format!("{drop_policy_config}{RULE}{outgoing_rule}")),
        (format!("{EXISTING_CONFIG}|{RULE}"), format!("{EXISTING_CONFIG}|{RULE}")),
    ] {
        let fake = member_with_firewall(&before, 1, "112");
        call(&fake, json!({}));
        assert_eq!(fake.machine().read(PATH), after);
        assert_eq!(call(&fake, json!({}))["changed"], false, "{after}");
    }
}

#[test]
fn all_nodes_of_a_large_cluster_compute_the_same_lists_within_the_web_ui_limit() {
    let (fake, addresses) = (
        member_with_firewall(EXISTING_CONFIG, 1, "112"),
        (100..150).map(|n| format!("192.168.100.{n}")).collect::<Vec<_>>(),
    );
    let computed_by = |index: usize| {
        let (mut peers, address) = (addresses.clone(), Ipv4Addr::new(192, 168, 100, 20));
        let own_address = peers.remove(index);
        let instance = keepalived::Instance { address, interface: "vmbr0".to_owned(), own_address, peers };
        firewall::pending_content(&fake.node(), &instance).unwrap().unwrap()
    };
    let text = computed_by(0);
    assert_eq!(text, computed_by(40));
    let lists = text.split(' ').filter(|token| token.starts_with("192."));
    assert_eq!(lists.map(str::len).collect::<Vec<_>>(), [511, 287]);
}
