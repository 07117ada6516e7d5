//! What follows from what was found; what it does to a node is shown with the module.

use formats::facts::HostKey;

use super::*;

fn facts() -> Facts {
    let key = HostKey { algorithm: "ssh-rsa".into(), key: "R2".into(), fingerprint: String::new() };
    Facts {
        own: "pve1".into(),
        identities: vec![Identity {
            node: "pve2".into(),
            names: ["pve2".to_owned()].into(),
            keys: vec![key],
        }],
        unverified: Vec::new(),
        files: Vec::new(),
        key_faults: Vec::new(),
        key_notes: Vec::new(),
        former_keys: Vec::new(),
        shadows: Vec::new(),
        certificate: CertificateState { expires: "some day".into(), problem: None },
        authority_fault: None,
        api: Api::Right,
    }
}

#[test]
fn a_member_that_is_as_it_should_be_gives_no_work() {
    let mut facts = facts();
    facts.key_notes = vec!["a key of root@pve9".into()];
    facts.api = Api::Silent("no answer".into());
    let plan = plan(&facts).unwrap();
    assert!(!plan.has_work());
    assert_eq!(plan.notes, ["a key of root@pve9", "no answer"]);
}

#[test]
fn a_link_to_elsewhere_is_reported_and_not_written() {
    let mut facts = facts();
    let wrong = b"pve2 ssh-rsa OLD\n".to_vec();
    facts.files = vec![KnownHosts {
        path: "/root/.ssh/known_hosts".into(),
        content: wrong,
        link: Some("/srv/hosts".into()),
    }];
    let planned = plan(&facts).unwrap();
    assert!(!planned.has_work());
    assert_eq!(
        planned.notes,
        ["/root/.ssh/known_hosts is a link to /srv/hosts, which has another key of pve2: correct it there"]
    );
    facts.files[0].link = None;
    assert_eq!(plan(&facts).unwrap().lines(), ["/root/.ssh/known_hosts line 1: another ssh-rsa key of pve2"]);
}

#[test]
fn without_an_authority_no_certificate_is_made() {
    let mut facts = facts();
    facts.authority_fault = Some("the authority is missing".into());
    assert!(plan(&facts).is_ok(), "a good certificate needs no authority");
    facts.certificate.problem =
        Some(Finding::error(observe::node_certificate::INVALID, "the certificate expired"));
    let error = plan(&facts).err().unwrap().to_string();
    assert!(error.starts_with("the certificate expired, and the authority is missing: "), "{error}");
    assert!(error.contains("\"pvecm updatecerts --force\" on every node"), "{error}");
}
