//! Tests the exact findings that the remote access checks report.

use formats::facts::ClusterState;
use formats::root_keys;

use super::details::{assert_passes, assert_reports};
use super::*;

const PROXY: &str = "/etc/default/pveproxy";
/// The fingerprint of "AAAAkey1", as ssh-keygen would print it.
const KEY: &str = "SHA256:wAPCjgd/0PCcxRKo9mbM2i4xEGrTrduWQjBvdXuZyRE";

/// The line that cloud-init writes for root if `disable_root` is enabled.
const CLOUD_INIT_LINE: &str = "no-port-forwarding,command=\"echo 'Please login as the user \\\"debian\\\" rather than the user \
                       \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAkey1 desk\n";

#[test]
fn key_restricted_to_a_forced_command_in_the_cluster_is_reported() {
    let peer = Fake::standalone("pve2", "10.88.0.12");
    peer.write(root_keys::SHARED, format!("{CLOUD_INIT_LINE}# x\ncommand=\"backup\" ssh-rsa AAAAkey2 b\n"));
    let facts = gather(&peer.node(), TIMEOUT);
    assert_eq!(
        facts.forced_keys.into_values().collect::<Vec<_>>(),
        [3],
        "the join removes the line that cloud-init wrote"
    );

    let with_forced_command = |state: ClusterState| {
        move |fake: &Fake, requirements: &mut Requirements| {
            fake.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAkey1 desk\n");
            let facts = requirements.nodes[1].info.as_mut().unwrap();
            facts.state = state;
            facts.forced_keys = BTreeMap::from([(tools::ssh_keys::fingerprint_of("AAAAkey1").unwrap(), 3)]);
        }
    };
    let finding = format!(
        "keys that allow root to log in to this node would be restricted to a forced command in the cluster: {KEY}, \
         in /etc/pve/priv/authorized_keys line 3 on pve2"
    );
    assert_reports(with_forced_command(ClusterState::Member), "root-keys-kept", Severity::Error, &finding);
    // Facts that come from a plan have no cluster state.
    assert_reports(
        with_forced_command(ClusterState::NotInstalled),
        "root-keys-kept",
        Severity::Error,
        &finding,
    );
    assert_passes(with_forced_command(ClusterState::Standalone), "root-keys-kept", Purpose::Join);
}

#[test]
fn pveproxy_settings_that_reject_nodes_are_reported() {
    let hint = |text: &'static str| {
        let (fake, requirements) = healthy();
        fake.write(PROXY, text);
        check(&fake, &requirements).remove("api-open-to-nodes").unwrap().hint
    };
    let office_only = "ALLOW_FROM=\"192.0.2.0/28\"\nDENY_FROM=\"all\"\n";
    let finding =
        "pveproxy rejects the node addresses 10.88.0.11, 10.88.0.12, 10.88.0.13 (see /etc/default/pveproxy)";
    assert_reports(
        move |fake, _| fake.write(PROXY, office_only),
        "api-open-to-nodes",
        Severity::Error,
        finding,
    );
    assert_eq!(
        hint(office_only),
        "set ALLOW_FROM=\"192.0.2.0/28,10.88.0.11,10.88.0.12,10.88.0.13\" in /etc/default/pveproxy, then run \
         systemctl restart pveproxy"
    );
    assert!(
        hint("DENY_FROM=all\nPOLICY=deny\n").contains("and make sure that DENY_FROM matches none of them")
    );
    let listen = |fake: &Fake, _: &mut Requirements| fake.write(PROXY, "LISTEN_IP=192.0.2.7\n");
    let finding = "the API listens only on 192.0.2.7, but the nodes connect to 10.88.0.11 (LISTEN_IP in /etc/default/pveproxy)";
    assert_reports(listen, "api-open-to-nodes", Severity::Error, finding);
}

#[test]
fn cloud_init_settings_that_reset_names_are_reported() {
    const CONFIG: &str = "/etc/cloud/cloud.cfg";
    const MODULES: &str = "cloud_init_modules: [set_hostname, update_etc_hosts]\n";
    let finding = "cloud-init rewrites /etc/hosts at boot (manage_etc_hosts: localhost in /etc/cloud/cloud.cfg), which maps \
         the node's name to 127.0.1.1 and prevents pve-cluster from starting";
    let managed = |fake: &Fake, _: &mut Requirements| {
        fake.write(CONFIG, format!("manage_etc_hosts: localhost\n{MODULES}"))
    };
    assert_reports(managed, "hosts-kept", Severity::Warning, finding);
    let renamed =
        |fake: &Fake, _: &mut Requirements| fake.write(CONFIG, format!("hostname: debian\n{MODULES}"));
    let finding = "cloud-init renames the node to \"debian\" at boot (see /etc/cloud/cloud.cfg)";
    assert_reports(renamed, "hosts-kept", Severity::Warning, finding);
    let with_template = |fake: &Fake, _: &mut Requirements| {
        fake.write(CONFIG, format!("manage_etc_hosts: true\n{MODULES}"));
        let template = "10.88.0.11 {{hostname}}\n10.88.0.12 pve2\n10.88.0.13 pve3\n";
        fake.write("/etc/cloud/templates/hosts.debian.tmpl", template);
    };
    assert_passes(with_template, "hosts-kept", Purpose::Join);
}

/// The member had a different address when pmxcfs started, or when corosync.conf or the certificate was written.
#[test]
fn outdated_address_is_reported() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let finding = |break_node: &dyn Fn(&Fake)| {
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        let (_, mut requirements) = healthy();
        requirements.only = Some(vec!["address-current".into()]);
        break_node(&fake);
        let report = check_for(&fake, &requirements, Purpose::Member).remove("address-current").unwrap();
        (report.severity, report.finding)
    };
    assert_eq!(finding(&|_| ()), (Severity::Error, "the address 10.88.0.11 is used consistently".to_owned()));
    let change_address = |fake: &Fake| {
        fake.machine().addresses[0].address = "10.88.0.77".into();
        fake.machine().names.insert("pve1".into(), vec!["10.88.0.77".into()]);
    };
    assert_eq!(
        finding(&change_address).1,
        "corosync.conf uses 10.88.0.11 for link 0 of this node, but no interface has that address"
    );
    let stale_pmxcfs_address = |fake: &Fake| {
        let members = fake.machine().read("/etc/pve/.members").replace("\"10.88.0.11\"", "\"10.88.0.99\"");
        fake.machine().members = Some(members);
    };
    assert_eq!(
        finding(&stale_pmxcfs_address).1,
        "pmxcfs announces this node at 10.88.0.99, but its name resolves to 10.88.0.11"
    );
    let stale_certificate = |fake: &Fake| {
        fake.answer(
            "openssl x509 -noout -checkip 10.88.0.11",
            0,
            "IP 10.88.0.11 does NOT match certificate\n",
        )
    };
    assert_eq!(
        finding(&stale_certificate),
        (Severity::Warning, "the node's certificate does not include its address 10.88.0.11".to_owned())
    );
}

/// The cluster's authorized_keys file restricts the member's own key with cloud-init's forced command, as happens after
/// a join with other tools.
#[test]
fn locked_out_member_is_referred_to_the_trust_playbook() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let (_, mut requirements) = healthy();
    requirements.only = Some(vec!["root-keys-kept".into()]);
    fake.write("/root/.ssh/authorized_keys2", "ssh-ed25519 AAAAkey1 desk\n");
    fake.write(root_keys::SHARED, CLOUD_INIT_LINE);
    let report = check_for(&fake, &requirements, Purpose::Member).remove("root-keys-kept").unwrap();
    assert_eq!(
        report.finding,
        "keys that /root/.ssh/authorized_keys2 authorises are restricted to a forced command by \
         /etc/pve/priv/authorized_keys line 1, which sshd reads first"
    );
    assert!(report.hint.ends_with("run sddc.pve.trust"), "{}", report.hint);
}
