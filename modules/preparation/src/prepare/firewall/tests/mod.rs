//! What is written where, on a fake node; `packets.rs` has the real iptables.

use fake::Fake;

use super::*;

mod on_trial;
mod packets;
mod world;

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
    rule::all(&ports(), &rule::sources(node, &group(), TIMEOUT).unwrap()).unwrap()
}

const OWN: &str = "\
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p udp -dport 111 # sddc.pve.node_prepare
IN ACCEPT -source 10.88.0.11,10.88.0.12 -p udp -dport 5404:5412 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p tcp -dport 22,111,8006,5900:5999 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p udp -dport 111 # sddc.pve.node_prepare
IN ACCEPT -source fd00::11,fd00::12 -p udp -dport 5404:5412 # sddc.pve.node_prepare
";

#[test]
fn the_rest_of_cluster_fw_stays_as_it_is() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let rules = rules(&fake.node());
    let before = "[OPTIONS]\nenable: 1\n\n[rules]\n\n|IN DROP -p tcp  # office\nIN DROP -p udp\n\n# web\n[group web]\n\nIN HTTP(ACCEPT)";
    let after = format!(
        "[OPTIONS]\nenable: 1\n\n[rules]\n\n|IN DROP -p tcp  # office\nIN DROP -p udp\n{OWN}\n# web\n[group web]\n\nIN HTTP(ACCEPT)"
    );
    assert_eq!(cluster_fw::with(before, &rules), after);
    assert_eq!(cluster_fw::with(&after, &rules), after);
    assert_eq!(cluster_fw::with(&after, &[]), before);
    // Where the administrator has moved it, and whether he has switched it off, is his business.
    let moved = after.replace("[rules]\n\n", "[rules]\n\n|").replace(OWN, "");
    let moved = moved
        .replace("|IN DROP -p tcp  #", &format!("{}IN DROP -p tcp  #", OWN.replace("IN ACC", "|IN ACC")));
    assert_eq!(cluster_fw::with(&moved, &rules), moved);
    assert!(cluster_fw::with(&moved, &rules[..1]).contains("[rules]\n\nIN ACCEPT -source 10.88"));

    let bare = "[OPTIONS]\n\nenable: 1";
    assert_eq!(cluster_fw::with(bare, &rules), format!("{bare}\n\n[RULES]\n\n{OWN}"));
    let empty = "[OPTIONS]\nenable: 1\n[RULES]\n[group web]\n";
    assert_eq!(
        cluster_fw::with(empty, &rules),
        format!("[OPTIONS]\nenable: 1\n[RULES]\n\n{OWN}[group web]\n")
    );
}

#[test]
fn a_node_that_pve_firewall_does_not_filter_gets_the_chain() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.write(UNIT_FILE, "[Unit]\n");
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    assert_eq!(fake.calls(), ["iptables -w -S"]);
    assert_eq!(fake.machine().read(UNIT_FILE), "[Unit]\n");
    let [Change { path, before, after }] = opening.changes.as_slice() else {
        panic!("{:?}", opening.changes)
    };
    assert_eq!((path.as_str(), before.as_str()), (UNIT_FILE, "[Unit]\n"));
    assert!(
        after.contains(
            "\nStandardInputText=-4 -A SDDC-PVE -s 10.88.0.11,10.88.0.12 -p tcp -m multiport --dports 22,111,8006,5900:5999 \
             -j ACCEPT\n"
        ),
        "{after}"
    );
    opening.apply(&node, TIMEOUT).unwrap();
    assert_eq!(fake.machine().read(UNIT_FILE), *after);
    assert!(!look(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
    // Somebody has loaded another ruleset, or has disabled the unit.
    fake.machine().stop(UNIT);
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    assert!(opening.is_needed() && opening.changes.is_empty());
    opening.apply(&node, TIMEOUT).unwrap();
    systemctl(&node, &["disable", UNIT], TIMEOUT).unwrap();
    assert!(look(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
}

#[test]
fn a_node_that_pve_firewall_filters_has_no_chain_of_ours() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    look(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    fake.write(pve_firewall::PATH, "[OPTIONS]\n\nenable: 1\n");
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    let paths: Vec<&str> = opening.changes.iter().map(|change| change.path.as_str()).collect();
    assert_eq!(
        (paths.as_slice(), opening.changes[1].after.as_str()),
        ([pve_firewall::PATH, UNIT_FILE].as_slice(), "")
    );
    // Another member is first.
    let written = format!("[OPTIONS]\n\nenable: 1\n\n[RULES]\n\n{OWN}");
    fake.write(pve_firewall::PATH, &written);
    opening.apply(&node, TIMEOUT).unwrap();
    assert_eq!(fake.machine().read(pve_firewall::PATH), written);
    assert!(!node.exists(UNIT_FILE) && !fake.machine().units.contains_key(UNIT));
    assert!(!look(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
    // Filtered by others only.
    fake.write("/etc/pve/local/host.fw", "[OPTIONS]\nenable: 0\n");
    assert_eq!(look(&node, &ports(), &group(), TIMEOUT).unwrap().changes[0].path, UNIT_FILE);
}

#[test]
fn pve_firewall_is_on_as_it_reads_its_options_itself() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let now = node.now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    for (options, is_on) in [
        ("[OPTIONS]\nenable: 1\n".to_owned(), true),
        ("[options]\nenable: 0\nEnable:1\n".to_owned(), true),
        ("[OPTIONS]\nenable: 0\n".to_owned(), false),
        ("[RULES]\nenable: 1\n".to_owned(), false),
        (format!("[OPTIONS]\nenable: {}\n", now - 20), true),
        (format!("[OPTIONS]\nenable: {}\n", now - 90), false),
    ] {
        fake.write(pve_firewall::PATH, &options);
        assert_eq!(pve_firewall::is_on(&node).unwrap(), is_on, "{options}");
    }
}

#[test]
fn what_pve_firewall_has_not_loaded_is_waited_for_before_the_chain_goes() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    look(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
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
        look(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap_err().to_string();
    assert_eq!(
        error,
        "gave up waiting for pve-firewall to load the rules of /etc/pve/firewall/cluster.fw (\"pve-firewall \
         compile\" says what keeps it from that) after 45 s; last state seen: iptables -S PVEFW-HOST-IN lacks them"
    );
    assert!(node.exists(UNIT_FILE) && fake.machine().is_active(UNIT));
}

#[test]
fn a_unit_of_an_earlier_release_that_waits_for_its_own_lock_is_stopped_first() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    look(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    let old =
        "StandardInputText=load() { { rules; $1 -w -S INPUT | place; } | $1-restore --wait --noflush; }\n";
    fake.write(UNIT_FILE, old);
    fake.machine().units.get_mut(UNIT).unwrap().active = "activating".into();
    fake.on(|machine, cmd| {
        let is_locked = machine.units.get(UNIT).is_some_and(|unit| unit.active == "activating");
        (cmd.program == "iptables" && is_locked)
            .then(|| Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() }))
    });
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    opening.apply(&node, Duration::from_secs(600)).unwrap();
    assert!(fake.calls().contains(&format!("systemctl stop {UNIT}")));
    assert!(!look(&node, &ports(), &group(), TIMEOUT).unwrap().is_needed());
}

#[test]
fn a_program_that_does_not_answer_is_named_within_a_minute() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.on(|_, cmd| {
        cmd.line()
            .contains("reload-or-restart")
            .then(|| Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() }))
    });
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    let error = opening.apply(&node, Duration::from_secs(600)).unwrap_err().to_string();
    assert!(
        error.starts_with(&format!("\"systemctl reload-or-restart {UNIT}\" did not finish within 50 s")),
        "{error}"
    );
}

#[test]
fn who_is_in_a_network_of_the_links_may_speak_corosync_only() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.machine().names.insert("pve2.example.com".into(), vec!["10.88.0.12".into()]);
    let node = fake.node();
    let sources = |texts: &[&str]| rule::sources(&node, &strings(texts), TIMEOUT);
    let rules =
        rule::all(&ports(), &sources(&["10.99.3.4/16", "pve2.example.com", "10.88.0.12"]).unwrap()).unwrap();
    let lines: Vec<String> =
        rules.iter().map(|rule| format!("{} {}", rule.sources.join(","), rule.ports)).collect();
    assert_eq!(
        lines,
        ["10.88.0.12 22,111,8006,5900:5999", "10.88.0.12 111", "10.88.0.12,10.99.0.0/16 5404:5412"]
    );
    assert_eq!(
        sources(&["10.88.0.11", "10.88.0.300", "0.0.0.0/0", "pve1", "pve9", "-h"]).unwrap_err().to_string(),
        "cannot open the firewall to \"10.88.0.300\", \"0.0.0.0/0\", \"-h\", \"pve9\": neither an address nor a network, and no \
         name that resolves on this node"
    );
}

#[test]
fn long_lists_are_cut_to_what_iptables_and_pve_firewall_take() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let many: Vec<String> = (1..=50).map(|number| format!("10.88.100.{number}")).collect();
    let sources = rule::sources(&fake.node(), &many, TIMEOUT).unwrap();
    let tcp = (1..=8).map(|number| format!("{number}00:{number}50")).collect();
    let rules = rule::all(&Ports { tcp, ..Ports::default() }, &sources).unwrap();
    let sizes: Vec<(usize, &str)> =
        rules.iter().map(|rule| (rule.sources.len(), rule.ports.as_str())).collect();
    let seven = "100:150,200:250,300:350,400:450,500:550,600:650,700:750";
    assert_eq!(sizes, [(40, seven), (10, seven), (40, "800:850"), (10, "800:850")]);
    for bad in ["ssh", "0", "70000", "22:", "90:80", "22,23"] {
        let error =
            rule::all(&Ports { tcp: strings(&[bad]), ..Ports::default() }, &sources).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{bad:?} is neither a port nor a range")), "{error}");
    }
}

#[test]
fn without_quorum_the_configuration_of_pve_firewall_stays_and_the_reason_is_reported() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    fake.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    // Nothing can be made below /proc, nor below /etc/pve then.
    let locks = fake.path("/etc/pve/priv/lock");
    std::fs::remove_dir_all(&locks).unwrap();
    std::os::unix::fs::symlink("/proc", locks).unwrap();
    let error =
        look(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot take the cluster's lock \"/etc/pve/priv/lock/firewall-cluster\": /etc/pve is not writable here, as without quorum"
    );
    assert_eq!(fake.machine().read(pve_firewall::PATH), "[OPTIONS]\nenable: 1\n");
}

#[test]
fn a_member_that_waits_for_others_to_bring_quorum_leaves_the_datacenter_firewall_for_later() {
    let fake = Fake::member(
        "pve1",
        "10.88.0.11",
        &fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
    );
    fake.write(pve_firewall::PATH, "[OPTIONS]\nenable: 1\n");
    assert!(look(&fake.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
    fake.machine().online = Some(["pve1".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    assert!(!look(&fake.node(), &ports(), &group(), TIMEOUT).unwrap().is_needed());
}
