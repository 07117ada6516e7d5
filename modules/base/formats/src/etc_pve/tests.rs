//! Tests of the table, and of finding and replacing what it lists.

use super::*;

fn path(file: &str) -> String {
    format!("{ROOT}/{file}")
}

fn found(file: &str, text: &str, subject: Subject) -> Vec<String> {
    let all = mentions(&path(file), text, &[subject]);
    all.iter().map(|Mention { entry, value }| format!("{entry}: {value}")).collect()
}

#[test]
fn no_pattern_is_hidden_by_an_earlier_row() {
    for expected in table::ROWS {
        for pattern in expected.patterns {
            let wildcards = ["{node}", "{guest}", "{storage}", "{vnet}", "{number}", "**", "*"];
            let file =
                wildcards.iter().fold(pattern.to_string(), |file, wildcard| file.replace(wildcard, "100"));
            assert!(row(&path(&file)).is_some_and(|row| std::ptr::eq(row, expected)), "{pattern}");
        }
    }
}

#[test]
fn file_belongs_to_the_node_guest_or_storage_in_its_path() {
    for (file, subject, expected) in [
        ("nodes/pve1/lxc/100.conf", Subject::Node, Some("pve1")),
        ("nodes/pve1/lxc/100.conf", Subject::Guest, Some("100")),
        ("nodes/pve1/lxc/100.conf.tmp.7", Subject::Guest, None),
        ("firewall/cluster.fw", Subject::Guest, None),
        ("priv/storage/pbs.lan.enc", Subject::Storage, Some("pbs.lan")),
        ("priv/storage/pbs.master.pem", Subject::Storage, Some("pbs")),
        ("priv/smb.cred", Subject::Storage, Some("smb")),
    ] {
        assert_eq!(owner(&path(file), subject), expected, "{file}");
    }
}

#[test]
fn locks_are_those_of_proxmox_ve() {
    for (file, expected) in [
        ("priv/acme/plugins.cfg", Some("file-priv_acme_plugins_cfg")),
        ("ha/groups.cfg", Some("domain-ha")),
        ("nodes/pve1/host.fw", Some("firewall-host-pve1")),
        ("sdn/firewall/net.fw", Some("firewall-vnet-net")),
        ("priv/known_hosts", None),
    ] {
        assert_eq!(lock(&path(file)).as_deref(), expected, "{file}");
    }
}

#[test]
fn only_unknown_files_are_listed() {
    let known =
        ["storage.cfg", "storage.cfg.tmp.12", "priv/.user.sddc.aB", "priv/sddc-pve/tokens/a"].map(path);
    assert_eq!(list_unknown(&known), None);
    let unknown = ["ha/é\n.cfg", "nodes/pve1/lxc/100.conf.bak"].map(path);
    assert_eq!(
        list_unknown(known.iter().chain(&unknown)).unwrap(),
        "/etc/pve/ha/é\\n.cfg, /etc/pve/nodes/pve1/lxc/100.conf.bak"
    );
    let many: Vec<_> = (0..10).map(|number| path(&number.to_string())).collect();
    assert!(list_unknown(&many).unwrap().ends_with("/etc/pve/7 and 2 more"));
}

#[test]
fn name_is_replaced_only_where_it_means_the_node() {
    for (file, text) in [
        ("storage.cfg", "lvmthin: pve\r\n\tvgname pve\r\n  nodes\tpve2;@ pve-3 \r\n"),
        ("multipath.cfg", "wwid: nvme.8086-a:b\n\talias pve\n\tnodes @,pve2\n"),
        ("jobs.cfg", "vzdump: daily\n\tcomment node pve\n\tnode @\n"),
        ("vzdump.cron", "0 2 * * 6  root vzdump --node @ --storage pve\n0 3 * * 6 root #vzdump --node='@'\n"),
        ("replication.cfg", "local: 100-0\n\ttarget\t@\n\tsource pve2\n"),
        ("ha/rules.cfg", "node-affinity: pve\n\tnodes @:2,pve2:1\n\tresources vm:100\n"),
        ("ha/fence.cfg", "device pve fence_pve ip=pve\nconnect pve node=@ plug=pve\n"),
        ("mapping/pci.cfg", "pve\n\tmap id=1:2,node=pve2\n\tmap node=@,path=pve\n"),
        ("user.cfg", "pool:pve:::pve:\nacl:1:/storage/pve;/nodes/@,/nodes/pve2:group:Auditor:\n"),
        ("user.cfg", "acl:1:/nodes/@/certificates:group:Certificates:\n"),
        ("priv/acme/plugins.cfg", "dns: pve\n\tnodes @\n"),
        ("sdn/zones.cfg", "evpn: pve\n\texitnodes @,pve2\n\texitnodes-primary @\n\tipam pve\n"),
        ("sdn/.running-config", r#"{"zones":{"ids":{"pve":{"ipam":"pve","nodes":{"@":1}}}}}"#),
        ("sdn/.running-config", r#"{"controllers":{"ids":{"a":{"node":"@","nodes":["@"]}}}}"#),
    ] {
        let rename = |name: &str| (name == "pve").then(|| "new".to_owned());
        assert_eq!(
            replace(&path(file), &text.replace('@', "pve"), Subject::Node, rename),
            text.replace('@', "new")
        );
    }
}

#[test]
fn guests_and_storages_are_found_with_their_entries() {
    let users = "pool:web::100;101:nas:\nacl:1:/vms/102,/storage/san:ann@pve:Auditor:\n";
    assert_eq!(
        found("user.cfg", users, Subject::Guest),
        ["pool web: 100", "pool web: 101", "permission for ann@pve: 102"]
    );
    assert_eq!(found("user.cfg", users, Subject::Storage), ["pool web: nas", "permission for ann@pve: san"]);
    let cron =
        "# vzdump jobs\n0 2 * * 6 root vzdump 100 101 --fleecing 'enabled=1,storage=fast' --storage nas\n";
    assert_eq!(found("vzdump.cron", cron, Subject::Guest), ["line 2: 100", "line 2: 101"]);
    assert_eq!(found("vzdump.cron", cron, Subject::Storage), ["line 2: fast", "line 2: nas"]);
    assert_eq!(found("replication.cfg", "local: 100-1\n", Subject::Guest), ["local 100-1: 100"]);
    assert_eq!(found("ha/rules.cfg", "a: bb\n\tresources ct:100\n", Subject::Guest), ["a bb: 100"]);
    assert_eq!(found("storage.cfg", "lvm: vg\n\tbase san:0.0.1\n", Subject::Storage), ["lvm vg: san"]);
}

#[test]
fn addresses_that_follow_a_node_are_distinct_from_those_of_other_hosts() {
    let peers = "evpn: a\n\tpeers fd00::1;10.0.0.1\n";
    assert_eq!(found("sdn/zones.cfg", peers, Subject::Address), ["evpn a: fd00::1", "evpn a: 10.0.0.1"]);
    assert_eq!(found("sdn/controllers.cfg", peers, Subject::Address), [""; 0]);
    let options = "migration: secure,network=10.0.0.0/24\n";
    assert_eq!(found("datacenter.cfg", options, Subject::Address), ["migration: 10.0.0.0/24"]);
    let fabric = "ospf_fabric: f\n\tarea 0\n\nospf_node: f_pve1\n\tip 10.0.0.1\n";
    assert_eq!(found("sdn/fabrics.cfg", fabric, Subject::BoundNode), ["ospf_node f_pve1: pve1"]);
}
