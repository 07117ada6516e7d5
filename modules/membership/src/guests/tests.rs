//! What comes along, and what collides.

use fake::Fake;
use serde_json::json;

use super::*;
use crate::belongings;

const LOCAL: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent iso,backup\n\n";

fn node(name: &str, guests: &[(u32, &str)], files: &[(&str, &str)]) -> Fake {
    let fake = Fake::standalone(name, "10.88.0.12");
    let ids = guests.iter().map(|(vmid, _)| (vmid.to_string(), json!({"node": name, "type": "qemu"})));
    fake.write("/etc/pve/.vmlist", json!({"ids": serde_json::Map::from_iter(ids)}).to_string());
    for (vmid, config) in guests {
        fake.write(&format!("/etc/pve/nodes/{name}/qemu-server/{vmid}.conf"), config);
    }
    files.iter().for_each(|(file, text)| fake.write(&format!("/etc/pve/{file}"), text));
    fake
}

fn taken_in(cluster: &[(&str, &str)], config: &str, files: &[(&str, &str)]) -> (Holdings, String) {
    let mut holdings = Holdings::read(&node("pve1", &[(100, "")], cluster).node()).unwrap();
    let luggage = Luggage::of(&node("pve2", &[(200, config)], files).node(), "pve2").unwrap();
    let faults = holdings.take_in(&luggage).join("\n");
    (holdings, faults)
}

#[test]
fn storages_that_are_needed_come_for_this_node_and_the_same_ones_are_widened() {
    let own = format!(
        "{LOCAL}lvmthin: fast\n\tvgname a\n\nzfspool: tank\n\tpool tank\n\ndir: states\n\tpath /s\n\ndir: idle\n\tpath /i\n"
    );
    let cluster = format!("{LOCAL}zfspool: tank\n\tpool tank\n\tnodes pve1\n\tmountpoint /tank\n");
    let config = "scsi0: local:200/a.qcow2\nscsi1: fast:vm-200-disk-0\nunused0: tank:vm-200-disk-1\n[old]\nvmstate: states:200/b\n";
    let (holdings, faults) = taken_in(&[("storage.cfg", &cluster)], config, &[("storage.cfg", &own)]);
    assert_eq!(faults, "");
    assert_eq!(
        holdings.storages,
        "dir: local\n\tpath /var/lib/vz\n\tcontent backup,images,iso\n\nzfspool: tank\n\tpool tank\n\tmountpoint /tank\n\tnodes \
         pve1,pve2\n\nlvmthin: fast\n\tvgname a\n\tnodes pve2\n\ndir: states\n\tpath /s\n\tnodes pve2\n\n"
    );
    assert_eq!(taken_in(&[], config, &[]).0.storages, "");
}

#[test]
fn backup_jobs_go_on_covering_the_same_guests() {
    let files = [
        (
            "jobs.cfg",
            "vzdump: night\n\tall 1\n\tstorage nas\n\nvzdump: web\n\tpool web\n\nrealm-sync: ldap\n\trealm a\n",
        ),
        ("user.cfg", "pool:web::200::\n"),
        ("vzdump.cron", "PATH=/usr/bin\n0 2 * * 6 root vzdump --all 1\n"),
        ("storage.cfg", "pbs: nas\n\tserver a\n"),
        ("priv/storage/nas.pw", "secret"),
    ];
    let (mut holdings, _) =
        taken_in(&[("jobs.cfg", "vzdump: night\n\tall 1\n"), ("vzdump.cron", "# jobs\n")], "", &files);
    let jobs = "vzdump: night\n\tall 1\n\nvzdump: night-pve2\n\tall 1\n\tstorage nas\n\tnode pve2\n\nvzdump: web\n\tvmid 200\n\n";
    assert_eq!(
        (holdings.jobs.as_str(), holdings.cron.as_str()),
        (jobs, "# jobs\n0 2 * * 6 root vzdump --all 1 --node pve2\n")
    );

    let fake = node("pve2", &[(200, "")], &files);
    let (luggage, once) = (Luggage::of(&fake.node(), "pve2").unwrap(), holdings.clone());
    holdings.take_in(&luggage);
    assert_eq!(holdings, once);
    let left = luggage.left_of(&belongings::settings(&fake.node()).unwrap());
    assert_eq!(belongings::lost(&left, None).unwrap(), "job ldap; pool web");
}

#[test]
fn what_collides_or_is_missing_is_named() {
    const ON: (&str, &str) = ("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n");
    const FILTERED: (&str, &str) =
        ("firewall/200.fw", "[OPTIONS]\nenable: 1\n[RULES]\nGROUP Web\nIN ACCEPT -source dc/office\n");
    let defined = (
        "firewall/cluster.fw",
        "[ALIASES]\noffice 10.0.0.1\nidle 10.0.0.2\n[group web] # a\n[IPSET unused]\n",
    );
    let data = |text| ("storage.cfg", text);
    type Files<'a> = &'a [(&'a str, &'a str)];
    let cases: [(Files<'_>, &str, Files<'_>, &[&str]); 10] = [
        (
            &[data("dir: data\n\tpath /a\n")],
            "scsi0: data:1",
            &[data("dir: data\n\tpath /b\n")],
            &["path /a there, /b here"],
        ),
        (&[data("nfs: data\n")], "scsi0: data:1", &[data("dir: data\n")], &["nfs there, dir here"]),
        (
            &[data("dir: data\n\tshared 1\n")],
            "scsi0: data:1",
            &[data("dir: data\n")],
            &["only one of the two is shared"],
        ),
        (&[], "lock: backup", &[], &["guest 200 is locked (backup)"]),
        (&[], "lock: suspended", &[], &[]),
        (&[], "", &[("ha/resources.cfg", "vm: 200\n")], &["it has high availability"]),
        (&[], "", &[ON, FILTERED], &["firewall switched on"]),
        (&[ON], "", &[FILTERED], &["firewall switched off"]),
        (&[], "", &[defined, FILTERED], &["the alias office", "the security group web"]),
        (
            &[],
            "hostpci0: mapping=gpu",
            &[("mapping/pci.cfg", "gpu\n\tmap node=pve2\n")],
            &["the mapping gpu"],
        ),
    ];
    for (cluster, config, files, expected) in cases {
        let (_, faults) = taken_in(cluster, config, files);
        assert_eq!(faults.lines().count(), expected.len(), "{faults}");
        assert!(expected.iter().all(|words| faults.contains(words)), "{faults}");
    }
    let mut holdings = Holdings::read(&node("pve1", &[(100, "")], &[]).node()).unwrap();
    let faults = holdings.take_in(&Luggage::of(&node("pve2", &[(100, "")], &[]).node(), "pve2").unwrap());
    assert!(faults[0].starts_with("the id of its guest 100 is in use on pve1"), "{faults:?}");
}
