//! Preparing fake nodes: once, again, with a clock that follows nothing, by an inventory that is not true.

use std::sync::{Arc, Mutex};

use fake::Fake;
use observe::gather::gather;
use serde_json::json;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn request(fakes: &[&Fake]) -> Request {
    let node = |fake: &&Fake| {
        let facts = gather(&fake.node(), SECOND);
        let (name, address) = (facts.node.clone(), facts.address.clone().unwrap());
        WantedNode { name, address, info: Some(Box::new(facts)), ..WantedNode::default() }
    };
    Request {
        cluster_name: "prod".to_owned(),
        nodes: fakes.iter().map(node).collect(),
        repository: Repository::Keep,
        packages: vec!["chrony".to_owned()],
        names: true,
        time_wait: Some(5),
        host_keys: true,
        audit_keep: Some(24),
    }
}

/// A node where apt-get installs what it is asked for, once its lists are fresh.
fn with_apt(fake: &Fake) {
    let is_fresh = Arc::new(Mutex::new(false));
    fake.on(move |machine, cmd| {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        if cmd.program != "env" || !args.contains(&"apt-get") {
            return None;
        }
        let mut is_fresh = is_fresh.lock().unwrap();
        *is_fresh |= args.contains(&"update");
        if args.contains(&"install") && *is_fresh {
            let status = machine.read("/var/lib/dpkg/status");
            let new = "Package: chrony\nStatus: install ok installed\nVersion: 4.6\n\n";
            machine.write("/var/lib/dpkg/status", status + new);
        }
        // apt-get says that all is well, whatever it did.
        Some(Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
}

fn supply_all(fake: &Fake, request: &Request) -> Vec<String> {
    let node = fake.node();
    let lack = look(&node, request, SECOND).unwrap();
    supply(&node, request, &lack, Deadline::after(&node, Duration::from_secs(60))).unwrap()
}

#[test]
fn what_is_lacking_is_supplied_once() {
    let (one, two) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    two.write("/etc/hosts", b"127.0.1.1 pve2.home pve2\n127.0.0.1 localhost # f\xfcr alle\n");
    with_apt(&two);
    let request = request(&[&one, &two]);
    let lack = look(&two.node(), &request, SECOND).unwrap();
    let paths: Vec<&str> = lack.files.iter().map(|file| file.path.as_str()).collect();
    assert_eq!(paths, ["/etc/hosts", "/etc/ssh/ssh_known_hosts2", "/etc/logrotate.d/sddc-pve"]);
    assert_eq!((lack.packages.as_slice(), lack.clock), (["chrony".to_owned()].as_slice(), None));

    assert!(supply_all(&two, &request).is_empty());
    let hosts = std::fs::read(two.path("/etc/hosts")).unwrap();
    let expected =
        b"10.88.0.12 pve2.home pve2\n127.0.0.1 localhost # f\xfcr alle\n# BEGIN cluster prod (sddc.pve)\n\
                     10.88.0.11 pve1\n10.88.0.12 pve2\n# END cluster prod (sddc.pve)\n";
    assert_eq!(String::from_utf8_lossy(&hosts), String::from_utf8_lossy(expected));
    assert_eq!(hosts, expected);
    assert!(look(&two.node(), &request, SECOND).unwrap().is_empty());
}

#[test]
fn a_package_is_there_by_whatever_apt_calls_it() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let chrony = "Package: chrony\nStatus: install ok installed\nArchitecture: amd64\nVersion: 4.6.1-3\nProvides: time-daemon\n\n";
    fake.write("/var/lib/dpkg/status", chrony);
    fake.on(|_, cmd| {
        let line = cmd.line();
        let is_there = !line.ends_with("/trixie-backports");
        let text =
            if is_there { "" } else { "Inst chrony [4.6.1-3] (4.7-1~bpo13+1 Debian Backports:13 [amd64])\n" };
        let known =
            line.starts_with("apt-get --simulate") || line == "dpkg --compare-versions 4.6.1-3 ge 4.0";
        known.then(|| Ok(host::Output { code: Some(0), stdout: text.to_owned(), stderr: String::new() }))
    });
    let mut request = request(&[&fake]);
    let forms = [
        "time-daemon",
        "chrony=4.6*",
        "chrony:amd64",
        "chrony/trixie",
        "chrony/trixie-backports",
        "chrony>=4.0",
        "chrony=4.7*",
    ];
    request.packages = forms.map(str::to_owned).to_vec();
    let lack = look(&fake.node(), &request, SECOND).unwrap();
    assert_eq!(lack.packages, ["chrony/trixie-backports", "chrony=4.7*"]);
}

#[test]
fn a_clock_without_reference_is_started_and_waited_for() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    with_apt(&fake);
    fake.machine().synchronised = Some(false);
    let request = request(&[&fake]);
    let notes = supply_all(&fake, &request);
    assert!(fake.calls().contains(&"systemctl enable --now chrony.service".to_owned()));
    assert!(notes[0].starts_with("chrony.service was started: gave up waiting for the clock"), "{notes:?}");
    assert_eq!(
        look(&fake.node(), &request, SECOND).unwrap().clock.as_deref(),
        Some("not synchronised, says chrony")
    );

    fake.on(|machine, cmd| {
        machine.synchronised = Some(cmd.program == "systemctl" || machine.synchronised == Some(true));
        None
    });
    assert!(supply_all(&fake, &request).is_empty());
    assert!(look(&fake.node(), &request, SECOND).unwrap().is_empty());
}

#[test]
fn nothing_is_written_where_the_inventory_is_not_what_the_nodes_are() {
    let (one, two) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let mut request = request(&[&one, &two]);
    // The fault is in the last node only, and the first one is asked.
    request.nodes[1].name = "pve3".to_owned();
    let error = look(&one.node(), &request, SECOND).unwrap_err().to_string();
    assert_eq!(
        error,
        "nothing was changed, since the inventory does not match the nodes: pve3: the host calls itself \"pve2\", the inventory \
         calls it \"pve3\": correct its name there (pve_node_name)"
    );
}

#[test]
fn a_value_never_makes_two_lines() {
    let (one, two) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let refused = |change: &dyn Fn(&mut Request)| {
        let mut request = request(&[&one, &two]);
        change(&mut request);
        look(&one.node(), &request, SECOND).unwrap_err().to_string()
    };
    for address in ["node2.example.org", "10.88.0.12 nas\n10.88.0.99"] {
        let error = refused(&|request| {
            request.nodes[1].address = address.to_owned();
            request.nodes[1].info = None;
        });
        assert!(error.ends_with("which is not an IP address: give that as its pve_address"), "{error}");
    }
    let error = refused(&|request| request.cluster_name = "a\n10.0.0.9 b".to_owned());
    assert!(error.contains("cluster name"), "{error}");
}

#[test]
fn host_keys_are_written_when_all_nodes_reported_theirs() {
    let (one, two) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let mut request = request(&[&one, &two]);
    let paths = |request: &Request| -> Vec<String> {
        look(&one.node(), request, SECOND).unwrap().files.into_iter().map(|file| file.path).collect()
    };
    assert!(paths(&request).contains(&"/etc/ssh/ssh_known_hosts2".to_owned()));
    request.nodes[1].info = None;
    assert!(!paths(&request).contains(&"/etc/ssh/ssh_known_hosts2".to_owned()));
}

#[test]
fn a_request_is_one_of_its_own_node() {
    let (one, two) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let error = look(&two.node(), &request(&[&one]), SECOND).unwrap_err().to_string();
    assert!(error.ends_with("this node is \"pve2\", which is not among pve1"), "{error}");
    assert_eq!(json!(two.calls()), json!([]));
}
