//! Tests of `pve_api_address` on a fake member: which addresses are refused, which files are written, and when the node
//! may hold the address.

use ansible_module::Invocation;
use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::base64;
use formats::certificate::fingerprint_of_pem;
use host::Output;
use host::https::Reply;
use observe::gather::gather;
use serde_json::{Map, Value, json};
use tools::keepalived;

use super::*;

mod with_firewall;

const SERVED_CERTIFICATE: &str = address::certificate::SERVED_CERTIFICATE;
const NEIGHBOUR_COMMAND: &str = "ip -json neighbour show nud all to 10.88.0.20";

fn pem(content: &str) -> String {
    format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        base64::encode(content.as_bytes())
    )
}

/// Returns a member of a three-node cluster. Its fake openssl writes its arguments and input into the certificate, and
/// its API serves the new certificate after a reload.
fn member() -> Fake {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    let _ = gather(&fake.node(), Duration::from_secs(1));
    if !fake.path("/etc/pve/local").exists() {
        std::os::unix::fs::symlink("nodes/pve1", fake.path("/etc/pve/local")).unwrap();
    }
    fake.write("/etc/pve/local/pve-ssl.key", "the key");
    fake.write("/etc/keepalived/keepalived.conf.sample", "");
    let status = fake.machine().read("/var/lib/dpkg/status");
    fake.write(
        "/var/lib/dpkg/status",
        status + "\nPackage: keepalived\nStatus: install ok installed\nVersion: 1:2.3.3-1\n\n",
    );
    fake.answer(NEIGHBOUR_COMMAND, 0, r#"[{"dst": "10.88.0.20", "state": ["FAILED"]}]"#);
    fake.on(|machine, cmd| {
        let stdout = match cmd.line() {
            line if line.ends_with("-ext subjectAltName") => {
                "X509v3 Subject Alternative Name:\n    IP Address:10.88.0.11, DNS:pve1\n".to_owned()
            }
            line if line.contains("-CAkey") => {
                pem(&format!("{}\n{}", line.split_once("-subj").unwrap().1, cmd.input()))
            }
            line if line == "systemctl reload-or-restart pveproxy" => {
                machine.served_fingerprint = fingerprint_of_pem(&machine.read(SERVED_CERTIFICATE)).ok();
                String::new()
            }
            _ => return None,
        };
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn invocation_with(overrides: Value) -> Invocation {
    let node = |number: u8| {
        let (name, address) = (format!("pve{number}"), format!("10.88.0.1{number}"));
        let addresses = json!([{"interface": "vmbr0", "address": address, "prefix": 24}]);
        json!({"name": name, "address": address, "info": {"node": name, "addresses": addresses}})
    };
    let mut args =
        json!({"cluster_name": "oracle", "address": "10.88.0.20", "nodes": [node(3), node(1), node(2)]});
    args.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    invocation(&MODULE, args)
}

fn call(fake: &Fake, overrides: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation_with(overrides)))
}

#[test]
fn address_is_set_up_once_and_removed_completely() {
    let fake = member();
    let before = state(&fake);
    assert!(
        run_module(run, &fake.node(), &with_check_mode(invocation_with(json!({})), true)).unwrap().changed
    );
    assert_unchanged(&fake, &before);

    let result = call(&fake, json!({}));
    assert_eq!(result.get("changed"), Some(&json!(true)), "{result:?}");
    let conf = fake.machine().read(keepalived::CONF);
    for fragment in [
        "interface vmbr0\n",
        "unicast_peer {\n    10.88.0.12\n    10.88.0.13\n  }",
        "10.88.0.20/32 label sddc:api\n",
    ] {
        assert!(conf.contains(fragment), "{conf}");
    }
    let signed = formats::certificate::first_der_in_pem(&fake.machine().read(SERVED_CERTIFICATE)).unwrap();
    assert!(
        String::from_utf8(signed)
            .unwrap()
            .ends_with("subjectAltName=IP:10.88.0.11, DNS:pve1, IP:10.88.0.20\n")
    );
    assert_eq!(call(&fake, json!({}))["changed"], false);

    assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
    assert_unchanged(&fake, &before);
    assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], false);
}

#[test]
fn unsafe_address_is_refused_without_changes() {
    let file = |path: &'static str, text: &'static str| Some((path, text));
    for (overrides, file, text) in [
        (json!({"address": "10.88.0.12"}), None, "10.88.0.12 is already assigned to pve2"),
        (json!({"address": "10.88.0.255"}), None, "the first or last address"),
        (json!({"address": "10.99.0.20"}), None, "is not in any network of pve1"),
        (json!({"address": "fd00::20"}), None, "specify an IPv4 address"),
        (json!({"nodes": []}), None, "the addresses of member pve1 are unknown"),
        (json!({"migration_network": "10.88.0.0/24"}), None, "[ERROR address-migration]"),
        (
            json!({}),
            file("/etc/pve/datacenter.cfg", "replication: secure,network=10.88.0.0/16\n"),
            "[ERROR address-migration]",
        ),
        (
            json!({}),
            file("/etc/pve/ceph.conf", "[global]\n\tfsid = 1\n\tpublic_network = 10.88.0.11/24\n"),
            "[ERROR address-ceph]",
        ),
        (json!({}), file("/etc/pve/local/pveproxy-ssl.key", "for a request"), "has no certificate yet"),
        (
            json!({}),
            file("/etc/default/pveproxy", "LISTEN_IP=10.88.0.11\n"),
            "/etc/default/pveproxy contains LISTEN_IP",
        ),
    ] {
        let fake = member();
        file.into_iter().for_each(|(path, text)| fake.write(path, text));
        let before = state(&fake);
        let result = call(&fake, overrides);
        assert!(
            result.contains_key("failed") && result["msg"].to_string().contains(text),
            "{text}: {}",
            result["msg"]
        );
        assert_unchanged(&fake, &before);
    }
    let fake = member();
    fake.answer(
        NEIGHBOUR_COMMAND,
        0,
        r#"[{"dst": "10.88.0.20", "lladdr": "52:54:00:00:00:01", "state": ["REACHABLE"]}]"#,
    );
    assert!(
        call(&fake, json!({}))["msg"]
            .to_string()
            .contains("10.88.0.20 is already in use by the host with MAC address 52:54:00:00:00:01")
    );
}

#[test]
fn worker_serving_the_previous_certificate_does_not_cause_a_change() {
    let (fake, mut is_first) = (member(), true);
    call(&fake, json!({}));
    fake.on_https(move |_, _| {
        let certificate = fingerprint_of_pem(&pem("former")).unwrap().parse().unwrap();
        std::mem::take(&mut is_first).then_some(Ok(Reply {
            certificate,
            status: None,
            date: None,
            body: String::new(),
        }))
    });
    assert_eq!(call(&fake, json!({}))["changed"], false);
}

#[test]
fn custom_certificate_is_preserved() {
    let fake = member();
    fake.write(SERVED_CERTIFICATE, pem("bought"));
    assert!(call(&fake, json!({}))["warnings"].to_string().contains("[address-certificate]"));
    address::renew(&fake.node(), "other").unwrap();
    assert_eq!(call(&fake, json!({"address": "absent"}))["changed"], true);
    assert_eq!(fake.machine().read(SERVED_CERTIFICATE), pem("bought"));
}

#[test]
fn certificate_is_reissued_on_renewal_and_removed_after_leaving_the_cluster() {
    let fake = member();
    call(&fake, json!({}));
    let first_certificate = fake.machine().read(SERVED_CERTIFICATE);
    address::renew(&fake.node(), "oracle").unwrap();
    assert_eq!(fake.machine().read(SERVED_CERTIFICATE), first_certificate);
    fake.write("/etc/pve/local/pve-ssl.pem", pem("renewed"));
    address::renew(&fake.node(), "oracle").unwrap();
    assert_ne!(fake.machine().read(SERVED_CERTIFICATE), first_certificate);
    address::renew(&fake.node(), "other").unwrap();
    assert!(!fake.path(SERVED_CERTIFICATE).exists());
}

#[test]
fn only_a_member_with_quorum_and_a_running_api_may_hold_the_address() {
    for unit in ["corosync", "pveproxy", "pvedaemon"] {
        let fake = member();
        call(&fake, json!({}));
        address::ensure_eligible(&fake.node(), "oracle").unwrap();
        assert!(address::ensure_eligible(&fake.node(), "other").is_err());
        tools::services::systemctl(&fake.node(), &["stop", unit], Duration::from_secs(1)).unwrap();
        assert!(address::ensure_eligible(&fake.node(), "oracle").is_err(), "{unit}");
    }
}

#[test]
fn address_holder_is_identified_by_its_certificate() {
    let fake = member();
    let message = call(&fake, json!({"wait": true}))["msg"].to_string();
    assert!(message.contains("gave up waiting for a member's API at 10.88.0.20"), "{message}");
    fake.write("/etc/pve/nodes/pve2/pveproxy-ssl.pem", pem("of pve2"));
    fake.on_https(|_, exchange| {
        let certificate = fingerprint_of_pem(&pem("of pve2")).unwrap().parse().unwrap();
        let reply = Reply { certificate, status: None, date: None, body: String::new() };
        (exchange.address.ip().to_string() == "10.88.0.20").then_some(Ok(reply))
    });
    assert_eq!(call(&fake, json!({"wait": true}))["holder"], "pve2");
}

#[test]
fn rerun_after_a_kill_at_any_command_matches_an_uninterrupted_run() {
    let files = |fake: &Fake| [keepalived::CONF, SERVED_CERTIFICATE].map(|path| fake.machine().read(path));
    let uninterrupted = member();
    call(&uninterrupted, json!({}));
    for kill_point in 1.. {
        let fake = member();
        if killed_at(&fake, kill_point, |node| run_module(run, node, &invocation_with(json!({})))).is_some() {
            assert!(kill_point > 5);
            break;
        }
        let result = call(&fake, json!({}));
        assert!(!result.contains_key("failed"), "killed at {kill_point}: {result:?}");
        assert_eq!(files(&fake), files(&uninterrupted), "killed at {kill_point}");
        assert!(
            fake.machine().units["sddc-pve-api-address.service"].active == "active",
            "killed at {kill_point}"
        );
        assert_eq!(call(&fake, json!({}))["changed"], false, "killed at {kill_point}");
    }
}
