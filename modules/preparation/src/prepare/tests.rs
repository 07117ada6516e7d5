//! Tests node preparation on fake nodes: first and repeated runs, an unsynchronised clock and an incorrect inventory.

use std::sync::{Arc, Mutex};

use fake::Fake;
use observe::gather::gather;
use serde_json::json;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn request(fakes: &[&Fake]) -> Request {
    let desired_node = |fake: &&Fake| {
        let facts = gather(&fake.node(), SECOND);
        let (name, address) = (facts.node.clone(), facts.address.clone().unwrap());
        DesiredNode { name, address, info: Some(Box::new(facts)), ..DesiredNode::default() }
    };
    Request {
        cluster_name: "prod".to_owned(),
        nodes: fakes.iter().map(desired_node).collect(),
        repository: Repository::Keep,
        packages: vec!["chrony".to_owned()],
        manage_hosts: true,
        time_wait: Some(5),
        host_keys: true,
        audit_keep: Some(24),
    }
}

/// Simulates an apt-get that installs the requested package only after the package lists have been updated.
fn with_apt(fake: &Fake) {
    let are_lists_updated = Arc::new(Mutex::new(false));
    fake.on(move |machine, cmd| {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        if cmd.program != "env" || !args.contains(&"apt-get") {
            return None;
        }
        let mut are_lists_updated = are_lists_updated.lock().unwrap();
        *are_lists_updated |= args.contains(&"update");
        if args.contains(&"install") && *are_lists_updated {
            let status = machine.read("/var/lib/dpkg/status");
            let paragraph = "Package: chrony\nStatus: install ok installed\nVersion: 4.6\n\n";
            machine.write("/var/lib/dpkg/status", status + paragraph);
        }
        // apt-get reports success whether or not it installed anything.
        Some(Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
}

fn inspect_and_apply(fake: &Fake, request: &Request) -> Vec<String> {
    let node = fake.node();
    let plan = inspect(&node, request, SECOND).unwrap();
    apply(&node, request, &plan, Deadline::after(&node, Duration::from_secs(60))).unwrap()
}

#[test]
fn missing_packages_and_files_are_set_up_once() {
    let (pve1, pve2) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    pve2.write("/etc/hosts", b"127.0.1.1 pve2.home pve2\n127.0.0.1 localhost # f\xfcr alle\n");
    with_apt(&pve2);
    let request = request(&[&pve1, &pve2]);
    let plan = inspect(&pve2.node(), &request, SECOND).unwrap();
    let paths: Vec<&str> = plan.files.iter().map(|file| file.path.as_str()).collect();
    assert_eq!(paths, ["/etc/hosts", "/etc/ssh/ssh_known_hosts2", "/etc/logrotate.d/sddc-pve"]);
    assert_eq!((plan.packages.as_slice(), plan.clock_problem), (["chrony".to_owned()].as_slice(), None));

    assert!(inspect_and_apply(&pve2, &request).is_empty());
    let hosts = std::fs::read(pve2.path("/etc/hosts")).unwrap();
    let expected =
        b"10.88.0.12 pve2.home pve2\n127.0.0.1 localhost # f\xfcr alle\n# BEGIN cluster prod (sddc.pve)\n\
                     10.88.0.11 pve1\n10.88.0.12 pve2\n# END cluster prod (sddc.pve)\n";
    assert_eq!(String::from_utf8_lossy(&hosts), String::from_utf8_lossy(expected));
    assert_eq!(hosts, expected);
    assert!(inspect(&pve2.node(), &request, SECOND).unwrap().is_empty());
}

#[test]
fn installed_package_is_recognised_by_any_apt_specification() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let chrony = "Package: chrony\nStatus: install ok installed\nArchitecture: amd64\nVersion: 4.6.1-3\nProvides: time-daemon\n\n";
    fake.write("/var/lib/dpkg/status", chrony);
    fake.on(|_, cmd| {
        let line = cmd.line();
        let is_installed = !line.ends_with("/trixie-backports");
        let text = if is_installed {
            ""
        } else {
            "Inst chrony [4.6.1-3] (4.7-1~bpo13+1 Debian Backports:13 [amd64])\n"
        };
        let is_handled = line.starts_with("apt-get --simulate");
        is_handled.then(|| Ok(host::Output { code: Some(0), stdout: text.to_owned(), stderr: String::new() }))
    });
    let mut request = request(&[&fake]);
    let specs = [
        "time-daemon",
        "chrony=4.6*",
        "chrony:amd64",
        "chrony/trixie",
        "chrony/trixie-backports",
        "chrony>=4.0",
        "chrony=4.7*",
    ];
    request.packages = specs.map(str::to_owned).to_vec();
    let plan = inspect(&fake.node(), &request, SECOND).unwrap();
    assert_eq!(plan.packages, ["chrony/trixie-backports", "chrony=4.7*"]);
}

#[test]
fn unsynchronised_clock_starts_a_time_service_and_waits_for_it() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    with_apt(&fake);
    fake.machine().synchronised = Some(false);
    let request = request(&[&fake]);
    let warnings = inspect_and_apply(&fake, &request);
    assert!(fake.calls().contains(&"systemctl enable --now chrony.service".to_owned()));
    assert!(
        warnings[0].starts_with("chrony.service was started: gave up waiting for the clock"),
        "{warnings:?}"
    );
    assert_eq!(
        inspect(&fake.node(), &request, SECOND).unwrap().clock_problem.as_deref(),
        Some("not synchronised according to chrony")
    );

    fake.on(|machine, cmd| {
        machine.synchronised = Some(cmd.program == "systemctl" || machine.synchronised == Some(true));
        None
    });
    assert!(inspect_and_apply(&fake, &request).is_empty());
    assert!(inspect(&fake.node(), &request, SECOND).unwrap().is_empty());
}

#[test]
fn nothing_is_written_when_the_inventory_does_not_match_the_nodes() {
    let (pve1, pve2) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let mut request = request(&[&pve1, &pve2]);
    // Only the last node is wrong, but the inspection runs on the first one.
    request.nodes[1].name = "pve3".to_owned();
    let error = inspect(&pve1.node(), &request, SECOND).unwrap_err().to_string();
    assert_eq!(
        error,
        "nothing was changed because the inventory does not match the nodes: pve3: the host is named \"pve2\", but \
         the inventory calls it \"pve3\": correct the name in the inventory (pve_node_name)"
    );
}

#[test]
fn values_that_would_corrupt_the_hosts_file_are_rejected() {
    let (pve1, pve2) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let error_after = |change: &dyn Fn(&mut Request)| {
        let mut request = request(&[&pve1, &pve2]);
        change(&mut request);
        inspect(&pve1.node(), &request, SECOND).unwrap_err().to_string()
    };
    for address in ["node2.example.org", "10.88.0.12 nas\n10.88.0.99"] {
        let error = error_after(&|request| {
            request.nodes[1].address = address.to_owned();
            request.nodes[1].info = None;
        });
        assert!(
            error.ends_with("which is not an IP address: set its pve_address to an IP address"),
            "{error}"
        );
    }
    let error = error_after(&|request| request.cluster_name = "a\n10.0.0.9 b".to_owned());
    assert!(error.contains("cluster name"), "{error}");
}

#[test]
fn host_keys_are_written_only_when_all_nodes_reported_theirs() {
    let (pve1, pve2) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let mut request = request(&[&pve1, &pve2]);
    let paths = |request: &Request| -> Vec<String> {
        inspect(&pve1.node(), request, SECOND).unwrap().files.into_iter().map(|file| file.path).collect()
    };
    assert!(paths(&request).contains(&"/etc/ssh/ssh_known_hosts2".to_owned()));
    request.nodes[1].info = None;
    assert!(!paths(&request).contains(&"/etc/ssh/ssh_known_hosts2".to_owned()));
}

#[test]
fn request_must_include_the_local_node() {
    let (pve1, pve2) = (Fake::standalone("pve1", "10.88.0.11"), Fake::standalone("pve2", "10.88.0.12"));
    let error = inspect(&pve2.node(), &request(&[&pve1]), SECOND).unwrap_err().to_string();
    assert!(
        error.ends_with("this node is \"pve2\", which is not one of the specified nodes: pve1"),
        "{error}"
    );
    assert_eq!(json!(pve2.calls()), json!([]));
}
