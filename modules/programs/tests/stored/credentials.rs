//! Verifies that the current code can use, list and revoke the tokens, keys, passwords and node locks that a binary
//! with format version 1 created.

use std::collections::BTreeSet;
use std::time::Duration;

use fake::Fake;
use formation::credential::password::{self, RestoreOutcome};
use formation::credential::protocol::{self, Action, PeerRequest, Reply};
use formation::credential::registry::RegisteredToken;
use formation::credential::token::Token;
use formation::credential::{client, issue, seal};
use formation::{admission, answer, join, node_lock};
use formats::corosync_conf::LinkAddress;
use health::validate;
use host::{Deadline, Node};
use preparation::link_probe;
use repair::qdevice;
use serde_json::json;
use tools::services;

use super::fixture::{Fixture, assert_round_trip};

const CLUSTER: &str = "sddc-cluster";
const KEYS: &str = "/etc/pve/priv/authorized_keys";
const TOKENS: &str = "/etc/pve/priv/sddc-pve/tokens/";
const UNUSED: &str = "xzwz3ng833";
const USED: &str = "dewnhei2j3";
const FOR_PVECM: &str = "si8sjx53tu";
const BEING_ISSUED: &str = "wefcxgju7w";

/// Returns a member whose cluster has admitted pve3 with a token. pve3 is not online yet.
fn member() -> Fake {
    let fake = Fixture::read("credentials").fake_node();
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    fake
}

fn token(path: &str) -> Token {
    Token::parse(&Fixture::read("credentials").text(path).into()).unwrap()
}

/// Builds the request that a node sends with a token, as `pve_cluster_join` does.
fn join_request(node: &Node, token: &Token, name: &str) -> PeerRequest {
    let address = |number| LinkAddress {
        number,
        address: format!("10.9{number}.0.1{}", name.trim_start_matches("pve")),
        priority: None,
    };
    let request = join::peer_request(node, token, name, &[address(0), address(1)], false).unwrap();
    PeerRequest { action: Action::Join, ..request }
}

/// Returns whether a member's reply contains the join data that this node needs.
fn has_join_data(node: &Node, name: &str, reply: &Reply) -> bool {
    let sealed = reply.material.as_deref().unwrap_or_else(|| panic!("{reply:?}"));
    let join_data = seal::JoinData::open(node, name, sealed).unwrap();
    join_data.cluster_name == CLUSTER && join_data.corosync_conf.contains(&format!("name: {name}\n"))
}

#[test]
fn every_token_is_listed_with_its_state() {
    let tokens = issue::list(&member().node()).unwrap();
    let observed = |id: &str| {
        let token = tokens.iter().find(|token| token.id == id).unwrap();
        json!([token.node, token.state, token.spent_by, token.is_authorised, token.issued_on, token.expires])
    };
    assert_eq!(tokens.len(), 4);
    assert_eq!(observed(UNUSED), json!(["pve4", "unspent", null, true, "pve1", "2026-12-24T20:48:31Z"]));
    assert_eq!(observed(USED), json!(["pve3", "spent", "pve3", true, "pve1", "2026-12-24T20:48:32Z"]));
    assert_eq!(observed(FOR_PVECM), json!(["pve5", "unspent", null, true, "pve1", "2026-12-17T21:03:34Z"]));
    assert_eq!(observed(BEING_ISSUED), json!([null, "unspent", null, false, "pve1", "2026-12-18T20:48:36Z"]));
}

#[test]
fn token_registrations_are_read_without_loss() {
    let fixture = Fixture::read("credentials");
    let files: Vec<_> = fixture.below(TOKENS).filter(|file| file.path.ends_with("/token.json")).collect();
    assert_eq!(files.len(), 4);
    files.iter().for_each(|file| assert_round_trip::<RegisteredToken>(&file.text));
}

#[test]
fn token_admits_its_node() {
    let (member, joiner) = (member(), Fake::standalone("pve4", "10.90.0.14"));
    joiner.machine().booted = member.machine().booted;
    let token = token("/root/join-token");
    let node = joiner.node();
    assert_eq!(client::problems(&node, &token, CLUSTER, "pve4"), Vec::<String>::new());
    assert_eq!(client::SshAccess::from_token(&token).members[0].address.to_string(), "10.90.0.11");
    // pve3 must be online, because an admission is refused if it would cost quorum.
    member.machine().online = None;

    // sshd finds the token's line in authorized_keys and runs its forced command.
    let line = Fixture::read("credentials")
        .text(KEYS)
        .lines()
        .find(|line| line.contains(UNUSED))
        .unwrap()
        .to_owned();
    assert!(line.contains(&token.public_key()));
    assert!(line.contains(&format!("/pve {} {UNUSED}\"", protocol::COMMAND)), "{line}");
    let request = serde_json::to_string(&join_request(&node, &token, "pve4")).unwrap();
    let reply = answer::respond_to_token_request(&member.node(), UNUSED, &request);
    assert!(has_join_data(&node, "pve4", &reply));
}

#[test]
fn used_token_can_be_reused_only_by_the_same_node() {
    let (member, joiner) = (member(), Fixture::read("join-late").fake_node());
    let (node, token) = (joiner.node(), token("/root/join-token.used"));
    let request = join_request(&node, &token, "pve3");
    assert!(admission::was_requested_by(&member.node(), "pve3", &request.public_key).unwrap());
    let reply =
        answer::respond_to_token_request(&member.node(), USED, &serde_json::to_string(&request).unwrap());
    assert!(has_join_data(&node, "pve3", &reply));

    let other_node = Fake::standalone("pve3", "10.90.0.13");
    other_node.machine().booted = joiner.machine().booted;
    let request = join_request(&other_node.node(), &token, "pve3");
    let reply =
        answer::respond_to_token_request(&member.node(), USED, &serde_json::to_string(&request).unwrap());
    assert!(reply.error.unwrap().contains("was already used by node \"pve3\""));
}

#[test]
fn dedicated_user_keeps_its_existing_key() {
    let fixture = Fixture::read("asker");
    let fake = fixture.fake_node();
    let path = "/var/lib/sddc-pve/asker-key.json";
    seal::persistent_request(&fake.node(), "pve2", &seal::Authentication::User, false).unwrap();
    assert_eq!(fake.machine().read(path), fixture.text(path), "a new key was generated");
}

#[test]
fn pending_join_request_can_still_decrypt_its_join_data() {
    let fixture = Fixture::read("join-early");
    let fake = fixture.fake_node();
    let path = "/run/sddc-pve/join-key.json";
    let request = seal::request(&fake.node(), "pve2").unwrap();
    assert_eq!(fake.machine().read(path), fixture.text(path), "a new key was generated");
    let sealed = seal::seal_bytes(&host::Node::real(), &request.public_key, b"material").unwrap();
    assert_eq!(*seal::open_bytes(&fake.node(), "it", &sealed).unwrap(), b"material");
}

#[test]
fn revoking_tokens_keeps_other_authorized_keys() {
    let fake = member();
    let node = fake.node();
    let ids = [UNUSED, USED, FOR_PVECM].map(str::to_owned);
    assert_eq!(issue::revoke(&node, &ids).unwrap(), ids);
    let remaining = fake.machine().read(KEYS);
    let comments: Vec<_> = remaining.lines().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(comments, ["sddc-pve-lab", "root@pve1", "root@pve2", "root@pve3"]);
    assert_eq!(node.list(TOKENS).unwrap(), [BEING_ISSUED]);
}

#[test]
fn undelivered_token_is_revoked() {
    let fake = member();
    let node = fake.node();
    let mut revoked = Vec::new();
    issue::revoke_leftovers(&node, |token| revoked.push(token.id)).unwrap();
    assert_eq!(revoked, [BEING_ISSUED]);
    assert!(node.list("/var/lib/sddc-pve/issuing").unwrap().is_empty());
    assert!(!node.exists(&format!("{TOKENS}{BEING_ISSUED}")));
}

#[test]
fn original_root_password_is_restored() {
    let fake = member();
    let node = fake.node();
    let temporary = password::current(&node).unwrap().unwrap();
    assert_eq!((temporary.id.as_str(), temporary.expires.as_str()), ("3k7j82b89p", "2026-12-17T21:48:54Z"));
    let unit =
        Fixture::read("credentials").text("/etc/systemd/system/sddc-pve-restore-password.service").to_owned();
    assert!(unit.contains(&format!("/pve {}\n", password::COMMAND)), "{unit}");

    assert_eq!(password::restore(&node).unwrap(), RestoreOutcome::OriginalRestored);
    let line =
        "root:$y$j9T$WPiik2I.iwJBjJ5m5ZHVa/$tjDSfBYnkNM1dla.SH9/IBWi6rlB5g366/PQ4NgfhF.:20804:0:99999:7:::\n";
    assert_eq!(fake.machine().read("/etc/shadow"), format!("daemon:*:20804:0:99999:7:::\n{line}"));
    assert!(node.list("/etc/systemd/system").unwrap().is_empty());
    assert!(!password::has_leftovers(&node));
}

#[test]
fn node_lock_is_honoured_until_it_expires() {
    let fake = Fixture::read("join-early").fake_node();
    let node = fake.node();
    node_lock::check(&node, Some("abcdefghij0123456789")).unwrap();
    let error = node_lock::check(&node, Some("another")).unwrap_err().to_string();
    assert!(error.contains("expires in 588 s"), "{error}");
}

#[test]
fn link_probe_responder_reports_its_results() {
    let fake = member();
    let deadline = Deadline::after(&fake.node(), Duration::from_secs(5));
    let listener = link_probe::unit::stop(&fake.node(), deadline).unwrap().unwrap();
    let endpoints: Vec<_> = listener
        .links
        .iter()
        .map(|link| (link.number, link.address.as_str(), link.port, link.is_fallback_port))
        .collect();
    assert_eq!(
        (listener.node.as_str(), endpoints),
        ("pve1", vec![(0, "10.90.0.11", 5412, true), (1, "10.91.0.11", 5411, true)])
    );
}

#[test]
fn validation_keeps_the_entries_written_for_earlier_validators() {
    let fake = member();
    let path = "/etc/pve/priv/sddc-pve-seen/pve1";
    let before = fake.machine().read(path);
    let expected = validate::Expected { cluster_name: CLUSTER.to_owned(), ..Default::default() };
    validate::inspect(&fake.node(), &expected, Duration::from_secs(5));
    let after = fake.machine().read(path);
    assert!(after.ends_with(&before) && after.lines().count() == 3, "{after}");
}

/// These names are stored in files that outlive the binary that wrote them: a unit, an authorized_keys line, or a sudo
/// rule.
#[test]
fn subcommands_units_and_binary_path_match_version_1() {
    let subcommands =
        [protocol::COMMAND, answer::ADMIT, operation::COMMAND, password::COMMAND, link_probe::unit::COMMAND];
    assert_eq!(subcommands, ["__token", "admit", "__operation", "__restore-password", "__link-responder"]);
    let units = [operation::UNIT, link_probe::unit::NAME];
    assert_eq!(units, ["sddc-pve-operation.service", "sddc-pve-link-probe.service"]);
    let program = operation::install(&Fake::standalone("pve1", "10.90.0.11").node()).unwrap();
    assert_eq!(program, "/usr/local/lib/sddc-pve/0.1.0/pve");
}

#[test]
fn quorum_device_is_recognised_as_complete() {
    let fixture = Fixture::read("qdevice");
    let fake = fixture.fake_node();
    fake.machine().install_qdevice();
    services::systemctl(&fake.node(), &["enable", "--now", qdevice::UNIT], Duration::from_secs(5)).unwrap();
    let ca = fixture.text("/etc/corosync/qdevice/net/nssdb/QNet CA").to_owned();
    let request = qdevice::Request {
        cluster_name: CLUSTER.to_owned(),
        host: "10.90.0.13".to_owned(),
        ca: Some(ca),
        certificate: None,
        paused_section: None,
    };
    assert!(qdevice::inspect(&fake.node(), &request).unwrap().is_set_up(&request));
}
