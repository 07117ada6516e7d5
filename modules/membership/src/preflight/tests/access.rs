//! The ways into a node: what is reported for each, word by word.

use formats::facts::ClusterState;
use formats::root_keys;

use super::depth::{passes, reports};
use super::*;

const PROXY: &str = "/etc/default/pveproxy";
/// "AAAAkey1", as ssh-keygen would print it.
const KEY: &str = "SHA256:wAPCjgd/0PCcxRKo9mbM2i4xEGrTrduWQjBvdXuZyRE";

/// As cloud-init writes it for root where `disable_root` is on.
const REFUSAL: &str = "no-port-forwarding,command=\"echo 'Please login as the user \\\"debian\\\" rather than the user \
                       \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAkey1 desk\n";

#[test]
fn a_command_of_the_cluster_for_a_key_that_lets_in_here() {
    let first = Fake::standalone("pve2", "10.88.0.12");
    first.write(root_keys::SHARED, format!("{REFUSAL}# x\ncommand=\"backup\" ssh-rsa AAAAkey2 b\n"));
    let facts = gather(&first.node(), TIMEOUT);
    assert_eq!(
        facts.forced_keys.into_values().collect::<Vec<_>>(),
        [3],
        "cloud-init's own is taken out by the join"
    );

    let forced = |state: ClusterState| {
        move |fake: &Fake, wanted: &mut Wanted| {
            fake.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAkey1 desk\n");
            let facts = wanted.nodes[1].info.as_mut().unwrap();
            facts.state = state;
            facts.forced_keys = BTreeMap::from([(tools::ssh_keys::fingerprint_of("AAAAkey1").unwrap(), 3)]);
        }
    };
    let finding = format!(
        "keys that let root in here would only run a command in the cluster: {KEY}, by /etc/pve/priv/authorized_keys line 3 of \
         pve2"
    );
    reports(forced(ClusterState::Member), "root-keys-kept", Severity::Error, &finding);
    // What a plan hands on has no state.
    reports(forced(ClusterState::NotInstalled), "root-keys-kept", Severity::Error, &finding);
    passes(forced(ClusterState::Standalone), "root-keys-kept", Purpose::Join);
}

#[test]
fn a_proxy_that_does_not_know_the_nodes() {
    let hint = |text: &'static str| {
        let (fake, wanted) = healthy();
        fake.write(PROXY, text);
        check(&fake, &wanted).remove("api-open-to-nodes").unwrap().hint
    };
    let office = "ALLOW_FROM=\"192.0.2.0/28\"\nDENY_FROM=\"all\"\n";
    let finding =
        "pveproxy refuses 10.88.0.11, 10.88.0.12, 10.88.0.13, which are nodes: /etc/default/pveproxy";
    reports(move |fake, _| fake.write(PROXY, office), "api-open-to-nodes", Severity::Error, finding);
    assert_eq!(
        hint(office),
        "ALLOW_FROM=\"192.0.2.0/28,10.88.0.11,10.88.0.12,10.88.0.13\" in /etc/default/pveproxy, then systemctl restart \
         pveproxy"
    );
    assert!(hint("DENY_FROM=all\nPOLICY=deny\n").contains("and none of them in DENY_FROM"));
    let listen = |fake: &Fake, _: &mut Wanted| fake.write(PROXY, "LISTEN_IP=192.0.2.7\n");
    let finding = "the API is on 192.0.2.7 only, and the nodes ask for it on 10.88.0.11: LISTEN_IP in /etc/default/pveproxy";
    reports(listen, "api-open-to-nodes", Severity::Error, finding);
}

#[test]
fn names_that_cloud_init_resets() {
    const CONFIG: &str = "/etc/cloud/cloud.cfg";
    const MODULES: &str = "cloud_init_modules: [set_hostname, update_etc_hosts]\n";
    let finding = "cloud-init writes /etc/hosts when the node boots (manage_etc_hosts: localhost in /etc/cloud/cloud.cfg): its name \
                   is then on 127.0.1.1, and pve-cluster does not start";
    let managed =
        |fake: &Fake, _: &mut Wanted| fake.write(CONFIG, format!("manage_etc_hosts: localhost\n{MODULES}"));
    reports(managed, "hosts-kept", Severity::Warning, finding);
    let renamed = |fake: &Fake, _: &mut Wanted| fake.write(CONFIG, format!("hostname: debian\n{MODULES}"));
    let finding = "cloud-init calls the node \"debian\" when it boots: /etc/cloud/cloud.cfg";
    reports(renamed, "hosts-kept", Severity::Warning, finding);
    let by_template = |fake: &Fake, _: &mut Wanted| {
        fake.write(CONFIG, format!("manage_etc_hosts: true\n{MODULES}"));
        let template = "10.88.0.11 {{hostname}}\n10.88.0.12 pve2\n10.88.0.13 pve3\n";
        fake.write("/etc/cloud/templates/hosts.debian.tmpl", template);
    };
    passes(by_template, "hosts-kept", Purpose::Join);
}

/// Each is reported for a member that had another address when pmxcfs started, corosync.conf or the certificate was written.
#[test]
fn an_address_of_before() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let finding = |spoil: &dyn Fn(&Fake)| {
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        let (_, mut wanted) = healthy();
        wanted.only = Some(vec!["address-current".into()]);
        spoil(&fake);
        let report = check_for(&fake, &wanted, Purpose::Member).remove("address-current").unwrap();
        (report.severity, report.finding)
    };
    assert_eq!(finding(&|_| ()), (Severity::Error, "10.88.0.11 everywhere".to_owned()));
    let moved = |fake: &Fake| {
        fake.machine().addresses[0].address = "10.88.0.77".into();
        fake.machine().names.insert("pve1".into(), vec!["10.88.0.77".into()]);
    };
    assert_eq!(
        finding(&moved).1,
        "corosync.conf has 10.88.0.11 as link 0 of this node, which is on none of its interfaces"
    );
    let shown = |fake: &Fake| {
        let shown = fake.machine().read("/etc/pve/.members").replace("\"10.88.0.11\"", "\"10.88.0.99\"");
        fake.machine().members = Some(shown);
    };
    assert_eq!(
        finding(&shown).1,
        "pmxcfs announces this node at 10.88.0.99, but its name resolves to 10.88.0.11"
    );
    let certificate = |fake: &Fake| {
        fake.answer(
            "openssl x509 -noout -checkip 10.88.0.11",
            0,
            "IP 10.88.0.11 does NOT match certificate\n",
        )
    };
    assert_eq!(
        finding(&certificate),
        (Severity::Warning, "the node's certificate does not have its address 10.88.0.11".to_owned())
    );
}

/// A member whose own key the cluster's file has behind cloud-init's refusal, as after a join by other tools.
#[test]
fn a_member_that_is_locked_out_gets_the_playbook() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let (_, mut wanted) = healthy();
    wanted.only = Some(vec!["root-keys-kept".into()]);
    fake.write("/root/.ssh/authorized_keys2", "ssh-ed25519 AAAAkey1 desk\n");
    fake.write(root_keys::SHARED, REFUSAL);
    let report = check_for(&fake, &wanted, Purpose::Member).remove("root-keys-kept").unwrap();
    assert_eq!(
        report.finding,
        "keys that /root/.ssh/authorized_keys2 lets in only run a command: /etc/pve/priv/authorized_keys line 1, read first"
    );
    assert!(report.hint.ends_with("run sddc.pve.trust"), "{}", report.hint);
}
