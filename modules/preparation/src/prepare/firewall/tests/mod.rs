//! Tests which files and rules are written, on a fake node. `packets.rs` tests against the real iptables.

use fake::Fake;

use super::*;

mod packets;
mod rollback;
mod testbed;

const TIMEOUT: Duration = Duration::from_secs(20);

fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

fn ports() -> Ports {
    Ports {
        tcp: strings(&["22", "111", "8006", "5900:5999"]),
        udp: strings(&["111"]),
        corosync: strings(&["5404:5412"]),
    }
}

fn group() -> Vec<String> {
    strings(&["10.88.0.11", "10.88.0.12", "fd00::11", "fd00::12"])
}

fn rules(node: &Node) -> Vec<Rule> {
    rule::for_group(&ports(), &rule::sources(node, &group(), TIMEOUT).unwrap()).unwrap()
}

const MANAGED_RULES: &str = "\
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p udp -dport 111 # sddc.pve.node_prepare
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p udp -dport 5404:5412 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p udp -dport 111 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p udp -dport 5404:5412 # sddc.pve.node_prepare
";

#[test]
fn rest_of_cluster_fw_is_preserved() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let rules = rules(&fake.node());
    let before = "[OPTIONS]\nenable: 1\n\n[rules]\n\n|IN DROP -p tcp  # office\nIN DROP -p udp\n\n# web\n[group web]\n\nIN HTTP(ACCEPT)";
    let after = format!(
        "[OPTIONS]\nenable: 1\n\n[rules]\n\n|IN DROP -p tcp  # office\nIN DROP -p udp\n{MANAGED_RULES}\n# web\n[group web]\n\nIN HTTP(ACCEPT)"
    );
    assert_eq!(cluster_fw::with_rules(before, &rules), after);
    assert_eq!(cluster_fw::with_rules(&after, &rules), after);
    assert_eq!(cluster_fw::with_rules(&after, &[]), before);
    // Rules that the administrator has moved or disabled are left that way.
    let moved = after.replace("[rules]\n\n", "[rules]\n\n|").replace(MANAGED_RULES, "");
    let moved = moved.replace(
        "|IN DROP -p tcp  #",
        &format!("{}IN DROP -p tcp  #", MANAGED_RULES.replace("IN ACC", "|IN ACC")),
    );
    assert_eq!(cluster_fw::with_rules(&moved, &rules), moved);
    assert!(cluster_fw::with_rules(&moved, &rules[..1]).contains("[rules]\n\nIN ACCEPT -source 10.88"));

    let without_rules_section = "[OPTIONS]\n\nenable: 1";
    assert_eq!(
        cluster_fw::with_rules(without_rules_section, &rules),
        format!("{without_rules_section}\n\n[RULES]\n\n{MANAGED_RULES}")
    );
    let with_empty_rules_section = "[OPTIONS]\nenable: 1\n[RULES]\n[group web]\n";
    assert_eq!(
        cluster_fw::with_rules(with_empty_rules_section, &rules),
        format!("[OPTIONS]\nenable: 1\n[RULES]\n\n{MANAGED_RULES}[group web]\n")
    );
}

#[test]
fn node_without_pve_firewall_gets_the_chain() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.write(UNIT_FILE, "[Unit]\n");
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    assert_eq!(fake.calls(), ["iptables -w -S"]);
    assert_eq!(fake.machine().read(UNIT_FILE), "[Unit]\n");
    let [Change { path, before, after }] = plan.changes.as_slice() else { panic!("{:?}", plan.changes) };
    assert_eq!((path.as_str(), before.as_str()), (UNIT_FILE, "[Unit]\n"));
    assert!(
        after.contains(
            "\nStandardInputText=-4 -A SDDC-PVE -s 10.88.0.11,10.88.0.12 -p tcp -m multiport --dports 22,111,8006,5900:5999 \
             -j ACCEPT\n"
        ),
        "{after}"
    );
    plan.apply(&node, TIMEOUT).unwrap();
    assert_eq!(fake.machine().read(UNIT_FILE), *after);
    assert!(!inspect(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
    // The administrator loads another ruleset or disables the unit.
    fake.machine().stop(UNIT);
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    assert!(plan.is_needed() && plan.changes.is_empty());
    plan.apply(&node, TIMEOUT).unwrap();
    systemctl(&node, &["disable", UNIT], TIMEOUT).unwrap();
    assert!(inspect(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
}

#[test]
fn links_that_the_inventory_does_not_specify_stay_open() {
    let conf = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let conf = conf.replace("ring0_addr: 10.88.0.12", "ring0_addr: 10.88.0.12\n    ring1_addr: 10.89.0.12");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let corosync_sources = |sources: &[&str]| {
        let plan = inspect(&fake.node(), &ports(), &strings(sources), TIMEOUT).unwrap();
        let rule = plan.changes[0].after.lines().find(|line| line.contains("5404:5412")).unwrap();
        rule.split(' ').nth(4).unwrap().to_owned()
    };
    let members = "10.88.0.11,10.88.0.12,10.88.0.13";
    assert_eq!(corosync_sources(&["10.88.0.11"]), format!("{members},10.89.0.12"));
    assert_eq!(corosync_sources(&["10.88.0.11", "10.89.0.0/24"]), format!("{members},10.89.0.0/24"));
}

#[test]
fn damaged_corosync_conf_is_replaced_by_the_shared_copy_or_refused() {
    let conf = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.write(LOCAL_CONF, "totem {\n");
    assert_eq!(links_in_use(&fake.node(), &[]).unwrap(), ["10.88.0.11", "10.88.0.12", "10.88.0.13"]);
    fake.write(SHARED_CONF, "totem {\n");
    assert!(links_in_use(&fake.node(), &[]).unwrap_err().to_string().ends_with("run sddc.pve.recover"));
}

#[test]
fn members_of_a_former_cluster_get_no_access() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write(LOCAL_CONF, fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    assert_eq!(links_in_use(&fake.node(), &[]).unwrap(), [""; 0]);
}

#[test]
fn node_with_pve_firewall_has_no_separate_chain() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    fake.write(pve_firewall::PATH, "[OPTIONS]\n\nenable: 1\n");
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    let paths: Vec<&str> = plan.changes.iter().map(|change| change.path.as_str()).collect();
    assert_eq!(
        (paths.as_slice(), plan.changes[1].after.as_str()),
        ([pve_firewall::PATH, UNIT_FILE].as_slice(), "")
    );
    // Another member writes the rules first.
    let written = format!("[OPTIONS]\n\nenable: 1\n\n[RULES]\n\n{MANAGED_RULES}");
    fake.write(pve_firewall::PATH, &written);
    plan.apply(&node, TIMEOUT).unwrap();
    assert_eq!(fake.machine().read(pve_firewall::PATH), written);
    assert!(!node.exists(UNIT_FILE) && !fake.machine().units.contains_key(UNIT));
    assert!(!inspect(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
    // With pve-firewall disabled on this host, the chain is needed again.
    fake.write("/etc/pve/local/host.fw", "[OPTIONS]\nenable: 0\n");
    assert_eq!(inspect(&node, &ports(), &group(), TIMEOUT).unwrap().changes[0].path, UNIT_FILE);
}

#[test]
fn enable_option_is_interpreted_as_pve_firewall_does() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let now = node.now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    for (options, is_enabled) in [
        ("[OPTIONS]\nenable: 1\n".to_owned(), true),
        ("[options]\nenable: 0\nEnable:1\n".to_owned(), true),
        ("[OPTIONS]\nenable: 0\n".to_owned(), false),
        ("[RULES]\nenable: 1\n".to_owned(), false),
        (format!("[OPTIONS]\nenable: {}\n", now - 20), true),
        (format!("[OPTIONS]\nenable: {}\n", now - 90), false),
    ] {
        fake.write(pve_firewall::PATH, &options);
        assert_eq!(pve_firewall::is_enabled(&node).unwrap(), is_enabled, "{options}");
    }
}

#[test]
fn chain_is_kept_until_pve_firewall_has_loaded_the_rules() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    fake.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    fake.on(|_, cmd| {
        let stdout = "-P INPUT ACCEPT\n-N PVEFW-HOST-IN\n-A INPUT -j SDDC-PVE\n".to_owned();
        (cmd.line() == "iptables -w -S").then_some(Ok(host::Output {
            code: Some(0),
            stdout,
            stderr: String::new(),
        }))
    });
    let error =
        inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap_err().to_string();
    assert_eq!(
        error,
        "gave up waiting for pve-firewall to load the rules from /etc/pve/firewall/cluster.fw (run \"pve-firewall \
         compile\" to see any errors) after 45 s; last state seen: the rules are missing from the output of iptables \
         -S PVEFW-HOST-IN"
    );
    assert!(node.exists(UNIT_FILE) && fake.machine().is_active(UNIT));
}

#[test]
fn deadlocked_unit_from_an_earlier_release_is_stopped_first() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    let old_unit =
        "StandardInputText=load() { { rules; $1 -w -S INPUT | place; } | $1-restore --wait --noflush; }\n";
    fake.write(UNIT_FILE, old_unit);
    fake.machine().units.get_mut(UNIT).unwrap().active = "activating".into();
    fake.on(|machine, cmd| {
        let is_locked = machine.units.get(UNIT).is_some_and(|unit| unit.active == "activating");
        (cmd.program == "iptables" && is_locked)
            .then(|| Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() }))
    });
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    plan.apply(&node, Duration::from_mins(10)).unwrap();
    assert!(fake.calls().contains(&format!("systemctl stop {UNIT}")));
    assert!(!inspect(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
}

#[test]
fn hanging_command_is_reported_within_a_minute() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.on(|_, cmd| {
        cmd.line()
            .contains("reload-or-restart")
            .then(|| Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() }))
    });
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    let error = plan.apply(&node, Duration::from_mins(10)).unwrap_err().to_string();
    assert!(
        error.starts_with(&format!("\"systemctl reload-or-restart {UNIT}\" did not finish within 50 s")),
        "{error}"
    );
}

#[test]
fn link_networks_get_access_to_the_corosync_ports_only() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.machine().names.insert("pve2.example.com".into(), vec!["10.88.0.12".into()]);
    let node = fake.node();
    let sources = |texts: &[&str]| rule::sources(&node, &strings(texts), TIMEOUT);
    let rules =
        rule::for_group(&ports(), &sources(&["10.99.3.4/16", "pve2.example.com", "10.88.0.12"]).unwrap())
            .unwrap();
    let lines: Vec<String> =
        rules.iter().map(|rule| format!("{} {}", rule.sources.join(","), rule.ports)).collect();
    assert_eq!(
        lines,
        ["10.88.0.12 22,111,8006,5900:5999", "10.88.0.12 111", "10.88.0.12,10.99.0.0/16 5404:5412"]
    );
    assert_eq!(
        sources(&["10.88.0.11", "10.88.0.300", "0.0.0.0/0", "pve1", "pve9", "-h"]).unwrap_err().to_string(),
        "cannot open the firewall to \"10.88.0.300\", \"0.0.0.0/0\", \"-h\", \"pve9\": each source must be an IP \
         address, a network or a name that resolves on this node"
    );
}

#[test]
fn long_lists_are_split_to_fit_the_limits_of_iptables_and_pve_firewall() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let addresses: Vec<String> = (1..=50).map(|number| format!("10.88.100.{number}")).collect();
    let sources = rule::sources(&fake.node(), &addresses, TIMEOUT).unwrap();
    let tcp = (1..=8).map(|number| format!("{number}00:{number}50")).collect();
    let rules = rule::for_group(&Ports { tcp, ..Ports::default() }, &sources).unwrap();
    let sizes: Vec<(usize, &str)> =
        rules.iter().map(|rule| (rule.sources.len(), rule.ports.as_str())).collect();
    let first_seven_ranges = "100:150,200:250,300:350,400:450,500:550,600:650,700:750";
    assert_eq!(sizes, [(40, first_seven_ranges), (10, first_seven_ranges), (40, "800:850"), (10, "800:850")]);
    for invalid in ["ssh", "0", "70000", "22:", "90:80", "22,23"] {
        let error = rule::for_group(&Ports { tcp: strings(&[invalid]), ..Ports::default() }, &sources)
            .unwrap_err()
            .to_string();
        assert!(error.starts_with(&format!("{invalid:?} is neither a port nor a port range")), "{error}");
    }
}

#[test]
fn read_only_cluster_fw_is_left_unchanged_and_the_reason_is_reported() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    // Nothing can be created in /proc, so the symlink simulates a read-only /etc/pve.
    let locks = fake.path("/etc/pve/priv/lock");
    std::fs::remove_dir_all(&locks).unwrap();
    std::os::unix::fs::symlink("/proc", locks).unwrap();
    let error =
        inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot take the cluster's lock \"/etc/pve/priv/lock/firewall-cluster\": /etc/pve is not writable on \
         this node, for example because it has no quorum"
    );
    assert_eq!(fake.machine().read(pve_firewall::PATH), "[OPTIONS]\nenable: 1\n");
}

#[test]
fn member_without_quorum_postpones_changes_to_the_datacenter_firewall() {
    let fake = Fake::member(
        "pve1",
        "10.88.0.11",
        &fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
    );
    fake.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    assert!(inspect(&fake.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
    fake.machine().online = Some(["pve1".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    assert!(!inspect(&fake.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
}
