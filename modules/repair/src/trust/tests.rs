//! Tests the planning of trust repairs. The `pve_cluster_trust` tests cover their effect on a node.

use formats::facts::HostKey;

use super::*;

fn facts() -> Facts {
    let key = HostKey { algorithm: "ssh-rsa".into(), key: "R2".into(), fingerprint: String::new() };
    Facts {
        node_name: "pve1".into(),
        identities: vec![Identity {
            node: "pve2".into(),
            names: ["pve2".to_owned()].into(),
            keys: vec![key],
        }],
        unverified: Vec::new(),
        known_hosts_files: Vec::new(),
        key_problems: Vec::new(),
        key_notes: Vec::new(),
        former_keys: Vec::new(),
        unrecorded_key: None,
        shadowing_entries: Vec::new(),
        certificate: CertificateState { expires: "some day".into(), problem: None },
        ca_problem: None,
        api: ApiCertificate::Expected,
    }
}

#[test]
fn healthy_member_needs_no_repairs() {
    let mut facts = facts();
    facts.key_notes = vec!["a key of root@pve9".into()];
    facts.api = ApiCertificate::Unknown("no answer".into());
    let plan = plan(&facts).unwrap();
    assert!(!plan.has_work());
    assert_eq!(plan.notes, ["a key of root@pve9", "no answer"]);
}

#[test]
fn symlinked_known_hosts_file_is_reported_and_not_rewritten() {
    let mut facts = facts();
    let wrong_entry = b"pve2 ssh-rsa OLD\n".to_vec();
    facts.known_hosts_files = vec![KnownHosts {
        path: "/root/.ssh/known_hosts".into(),
        content: wrong_entry,
        link_target: Some("/srv/hosts".into()),
    }];
    let planned = plan(&facts).unwrap();
    assert!(!planned.has_work());
    assert_eq!(
        planned.notes,
        [
            "/root/.ssh/known_hosts is a symlink to /srv/hosts, which has a wrong key for pve2: correct that file"
        ]
    );
    facts.known_hosts_files[0].link_target = None;
    assert_eq!(
        plan(&facts).unwrap().descriptions(),
        ["/root/.ssh/known_hosts line 1: wrong ssh-rsa key for pve2"]
    );
}

#[test]
fn certificate_is_not_regenerated_without_a_ca() {
    let mut facts = facts();
    facts.ca_problem = Some("the CA is missing".into());
    assert!(plan(&facts).is_ok(), "a valid certificate does not need the CA");
    facts.certificate.problem =
        Some(Finding::error(observe::node_certificate::INVALID, "the certificate expired"));
    let error = plan(&facts).err().unwrap().to_string();
    assert!(error.starts_with("the certificate expired, and the CA is missing: "), "{error}");
    assert!(error.contains("\"pvecm updatecerts --force\" on every node"), "{error}");
}
