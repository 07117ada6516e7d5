//! Tests of what migrations and proxied API requests need. A failure is an error in a report, and otherwise a warning.

use fake::harness::{fields, invocation, run_module};
use formats::certificate::fingerprint_of_pem;
use formats::finding::{Severity, Status};
use host::https::Reply;
use serde_json::json;

use super::*;
use crate::modules::pve_cluster_validate;

/// Runs the module and returns the finding of one check.
fn run_check(fake: &Fake, is_report: bool, id: &str) -> Finding {
    let call = invocation(&pve_cluster_validate::MODULE, json!({"report_only": is_report, "timeout": 10}));
    let result = fields(run_module(pve_cluster_validate::run, &fake.node(), &call));
    assert!(!result.contains_key("failed"), "{result:?}");
    let checks: Vec<Finding> = serde_json::from_value(result["checks"].clone()).unwrap();
    checks.into_iter().find(|check| check.id == id).expect(id)
}

/// Makes the API at `address` serve a certificate from /etc/pve/nodes, once `delay` seconds have passed.
fn serve(fake: &Fake, address: &'static str, file: &'static str, delay: u64) {
    let ready_at = fake.machine().clock + Duration::from_secs(delay);
    fake.on_https(move |machine, exchange| {
        (exchange.address.ip().to_string() == address && machine.clock >= ready_at).then(|| {
            let pem = machine.read(&format!("/etc/pve/nodes/{file}"));
            let certificate = fingerprint_of_pem(&pem).unwrap().parse().unwrap();
            Ok(Reply { certificate, status: None, date: None, body: String::new() })
        })
    });
}

#[test]
fn api_of_every_other_member_must_answer_with_its_certificate() {
    let fake = healthy_member("pve1", "10.88.0.11");
    serve(&fake, "10.88.0.12", "pve2/pve-ssl.pem", 0);
    let closed = run_check(&fake, true, "api-reachable");
    assert!(closed.is_fatal() && closed.finding.contains("10.88.0.13:8006"), "{closed:?}");
    assert_eq!(closed.caused_by, ["pve3"]);
    assert_is_brief("pve1", closed);
    let outside_a_report = run_check(&fake, false, "api-reachable");
    assert_eq!((outside_a_report.status, outside_a_report.severity), (Status::Failed, Severity::Warning));

    // An API that is restarting is waited for.
    serve(&fake, "10.88.0.13", "pve3/pve-ssl.pem", 4);
    assert_eq!(run_check(&fake, true, "api-reachable").status, Status::Passed);

    let custom = "-----BEGIN CERTIFICATE-----\nCCCC\n-----END CERTIFICATE-----\n";
    fake.write("/etc/pve/nodes/pve3/pveproxy-ssl.pem", custom);
    let outdated = run_check(&fake, true, "api-reachable");
    assert!(outdated.is_fatal() && outdated.hint.contains("sddc.pve.trust"), "{outdated:?}");
    serve(&fake, "10.88.0.13", "pve3/pveproxy-ssl.pem", 0);
    assert_eq!(run_check(&fake, true, "api-reachable").status, Status::Passed);
}

#[test]
fn api_of_an_offline_member_is_not_queried() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.machine().online = Some(["pve2".to_owned()].into());
    serve(&fake, "10.88.0.12", "pve2/pve-ssl.pem", 0);
    assert_eq!(run_check(&fake, true, "api-reachable").status, Status::Passed);
}

#[test]
fn missing_vnet_is_an_error_and_an_older_sdn_version_is_a_warning() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let applied = r#"{"version": 2, "zones": {"ids": {"z1": {}, "z2": {"nodes": {"pve2": 1}}}},
        "vnets": {"ids": {"vn1": {"zone": "z1"}, "vn2": {"zone": "z2"}}}}"#;
    fake.write(tools::sdn::APPLIED, applied);
    let outcome = |is_report: bool| {
        let finding = run_check(&fake, is_report, "sdn-loaded");
        (finding.is_unmet(), finding.is_fatal())
    };
    assert_eq!((outcome(true), outcome(false)), ((true, true), (true, false)));
    fake.write("/etc/network/interfaces.new", "");
    assert!(
        run_check(&fake, true, "sdn-loaded")
            .hint
            .starts_with("a reload would also apply the pending changes")
    );
    fake.write("/sys/class/net/vn1/flags", "0x1003\n");
    assert_eq!(outcome(true), (true, false));
    fake.write(tools::sdn::GENERATED, "#version:2\n");
    assert_eq!(outcome(true), (false, false));
}

#[test]
fn tolerated_errors_are_recorded_in_the_view() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.write(tools::sdn::APPLIED, r#"{"version": 2, "vnets": {"ids": {"vn1": {}}}}"#);
    let inspection = inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1));
    assert!(inspection.is_healthy());
    assert_eq!(inspection.view.unwrap().unusable, ["sdn-loaded"]);
}

#[test]
fn error_that_is_accepted_for_the_node_that_causes_it_is_not_recorded() {
    let fake = healthy_member("pve1", "10.88.0.11");
    serve(&fake, "10.88.0.12", "pve2/pve-ssl.pem", 0);
    let is_recorded = |entry: &str| {
        let call = invocation(&pve_cluster_validate::MODULE, json!({"ignore": [entry], "timeout": 10}));
        let result = fields(run_module(pve_cluster_validate::run, &fake.node(), &call));
        result["view"]["unusable"].as_array().unwrap().contains(&json!("api-reachable"))
    };
    assert!(is_recorded("api-reachable:pve2"));
    assert!(!is_recorded("api-reachable:pve3"));
}
