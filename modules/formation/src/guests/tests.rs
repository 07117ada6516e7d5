//! Tests for what a guest import contains and which conflicts it detects.

use fake::Fake;
use serde_json::json;

use super::*;
use crate::guests::local_config;

const LOCAL: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent iso,backup\n\n";

fn fake_node(name: &str, guests: &[(u32, &str)], files: &[(&str, &str)]) -> Fake {
    let fake = Fake::standalone(name, "10.88.0.12");
    let ids = guests.iter().map(|(vmid, _)| (vmid.to_string(), json!({"node": name, "type": "qemu"})));
    fake.write("/etc/pve/.vmlist", json!({"ids": ids.collect::<serde_json::Map<_, _>>()}).to_string());
    for (vmid, config) in guests {
        fake.write(&format!("/etc/pve/nodes/{name}/qemu-server/{vmid}.conf"), config);
    }
    files.iter().for_each(|(file, text)| fake.write(&format!("/etc/pve/{file}"), text));
    fake
}

fn import_into(cluster: &[(&str, &str)], config: &str, files: &[(&str, &str)]) -> (ClusterResources, String) {
    let mut resources =
        ClusterResources::read(&fake_node("pve1", &[(100, "")], cluster).node(), Scope::Local).unwrap();
    let import =
        GuestImport::read(&fake_node("pve2", &[(200, config)], files).node(), "pve2", Scope::Local).unwrap();
    let conflicts = resources.add(&import).conflicts.join("\n");
    (resources, conflicts)
}

#[test]
fn required_storages_are_added_for_the_node_and_matching_ones_are_extended() {
    let own_config = format!(
        "{LOCAL}lvmthin: fast\n\tvgname a\n\nzfspool: tank\n\tpool tank\n\ndir: states\n\tpath /s\n\ndir: idle\n\tpath /i\n"
    );
    let cluster = format!("{LOCAL}zfspool: tank\n\tpool tank\n\tnodes pve1\n\tmountpoint /tank\n");
    let config = "scsi0: local:200/a.qcow2\nscsi1: fast:vm-200-disk-0\nunused0: tank:vm-200-disk-1\n[old]\nvmstate: states:200/b\n";
    let (resources, conflicts) =
        import_into(&[("storage.cfg", &cluster)], config, &[("storage.cfg", &own_config)]);
    assert_eq!(conflicts, "");
    assert_eq!(
        resources.storages,
        "dir: local\n\tpath /var/lib/vz\n\tcontent backup,images,iso\n\nzfspool: tank\n\tpool tank\n\tnodes pve1,pve2\n\tmountpoint /tank\n\nlvmthin: fast\n\tvgname a\n\tnodes pve2\n\ndir: states\n\tpath /s\n\tnodes pve2\n\n"
    );
    assert_eq!(import_into(&[], config, &[]).0.storages, "");
}

#[test]
fn specific_content_types_are_recognised_and_not_widened() {
    let storage_cfg = |content: &str| format!("zfspool: tank\n\tpool tank\n\tcontent {content}\n\n");
    let (disk, state) = ("scsi0: tank:vm-200-disk-0\n", "[old]\nvmstate: tank:vm-200-state-old\n");
    for (content, config, expected) in [
        ("vm-vol", disk, "vm-vol"),
        ("vm-vol", state, "vm-state,vm-vol"),
        ("images", state, "images"),
        ("rootdir", disk, "images,rootdir"),
    ] {
        let own = storage_cfg("vm-state,vm-vol");
        let (resources, conflicts) =
            import_into(&[("storage.cfg", &storage_cfg(content))], config, &[("storage.cfg", &own)]);
        assert_eq!((resources.storages, conflicts), (storage_cfg(expected), String::new()));
    }
}

#[test]
fn enforced_restrictions_on_guest_ids_apply_to_an_import() {
    for (next_id, used_ids, expected) in [
        ("lower=300,unique=1", "200\n", None),
        ("enforce=1", "200\n", None),
        ("enforce=1,unique=1", "100-199\n201\n", None),
        ("enforce=1,upper=200", "", Some("the ID of its guest 200 is not between 100 and 199")),
        (
            "enforce=1,unique=1",
            "100\n150-200\n",
            Some("the ID of its guest 200 was used in the cluster before"),
        ),
    ] {
        let settings = format!("next-id: {next_id}\n");
        let cluster = [("datacenter.cfg", settings.as_str()), ("virtual-guest/used-guest-ids", used_ids)];
        let (_, conflicts) = import_into(&cluster, "", &[]);
        assert_eq!(conflicts.split_once(',').map(|(reason, _)| reason), expected, "{next_id}");
    }
}

#[test]
fn own_cluster_id_is_not_reported_as_lost() {
    let fake = fake_node("pve2", &[], &[("cluster-id", "abcdefghijklmnopqrst\n")]);
    assert_eq!(local_config::summarise_lost(&local_config::settings(&fake.node()).unwrap(), None), None);
}

#[test]
fn backup_jobs_keep_covering_the_same_guests() {
    let files = [
        (
            "jobs.cfg",
            "vzdump: night\n\tall 1\n\tstorage nas\n\nvzdump: web\n\tpool web\n\nrealm-sync: ldap\n\trealm a\n",
        ),
        ("user.cfg", "pool:web::200::\n"),
        (
            "vzdump.cron",
            "PATH=/usr/bin\n0 2 * * 6 root vzdump --all 1\n0 3 * * 6 root vzdump --quiet --pool web\n",
        ),
        ("storage.cfg", "pbs: nas\n\tserver a\n"),
        ("priv/storage/nas.pw", "secret"),
    ];
    let (mut resources, _) =
        import_into(&[("jobs.cfg", "vzdump: night\n\tall 1\n"), ("vzdump.cron", "# jobs\n")], "", &files);
    let jobs = "vzdump: night\n\tall 1\n\nvzdump: night-pve2\n\tall 1\n\tstorage nas\n\tnode pve2\n\nvzdump: web\n\tvmid 200\n\n";
    assert_eq!(
        (resources.jobs.as_str(), resources.cron.as_str()),
        (jobs, "# jobs\n0 2 * * 6 root vzdump --all 1 --node pve2\n0 3 * * 6 root vzdump 200 --quiet\n")
    );

    let fake = fake_node("pve2", &[(200, "")], &files);
    let (import, after_first_add) =
        (GuestImport::read(&fake.node(), "pve2", Scope::Local).unwrap(), resources.clone());
    resources.add(&import);
    assert_eq!(resources, after_first_add);
    let lost = import.not_imported(&local_config::settings(&fake.node()).unwrap());
    assert_eq!(local_config::summarise_lost(&lost, None).unwrap(), "job ldap; pool web");
}

#[test]
fn conflicts_and_missing_objects_are_reported() {
    const FIREWALL_ON: (&str, &str) = ("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n");
    const FILTERED: (&str, &str) =
        ("firewall/200.fw", "[OPTIONS]\nenable: 1\n[RULES]\nGROUP Web\nIN ACCEPT -source dc/office\n");
    let defined = (
        "firewall/cluster.fw",
        "[ALIASES]\noffice 10.0.0.1\nidle 10.0.0.2\n[group web] # a\n[IPSET unused]\n",
    );
    let storage_cfg = |text| ("storage.cfg", text);
    type Files<'a> = &'a [(&'a str, &'a str)];
    let cases: [(Files<'_>, &str, Files<'_>, &[&str]); 10] = [
        (
            &[storage_cfg("dir: data\n\tpath /a\n")],
            "scsi0: data:1",
            &[storage_cfg("dir: data\n\tpath /b\n")],
            &["path: /a in the cluster, /b on this node"],
        ),
        (
            &[storage_cfg("nfs: data\n")],
            "scsi0: data:1",
            &[storage_cfg("dir: data\n")],
            &["type: nfs in the cluster, dir on this node"],
        ),
        (
            &[storage_cfg("dir: data\n\tshared 1\n")],
            "scsi0: data:1",
            &[storage_cfg("dir: data\n")],
            &["shared: 1 in the cluster, not set on this node"],
        ),
        (&[], "lock: backup", &[], &["guest 200 is locked (backup)"]),
        (&[], "lock: suspended", &[], &[]),
        (&[], "", &[("ha/resources.cfg", "vm: 200\n")], &["it uses HA"]),
        (&[], "", &[FIREWALL_ON, FILTERED], &["enable: 0 in the cluster"]),
        (&[FIREWALL_ON], "", &[FILTERED], &["enable: 1 in the cluster"]),
        (&[], "", &[defined, FILTERED], &["the alias office", "the security group web"]),
        (
            &[],
            "hostpci0: mapping=gpu",
            &[("mapping/pci.cfg", "gpu\n\tmap node=pve2\n")],
            &["the PCI mapping gpu"],
        ),
    ];
    for (cluster, config, files, expected) in cases {
        let (_, conflicts) = import_into(cluster, config, files);
        assert_eq!(conflicts.lines().count(), expected.len(), "{conflicts}");
        assert!(expected.iter().all(|fragment| conflicts.contains(fragment)), "{conflicts}");
    }
    let mut resources =
        ClusterResources::read(&fake_node("pve1", &[(100, "")], &[]).node(), Scope::Local).unwrap();
    let conflicts = resources
        .add(&GuestImport::read(&fake_node("pve2", &[(100, "")], &[]).node(), "pve2", Scope::Local).unwrap())
        .conflicts;
    assert!(conflicts[0].starts_with("the ID of its guest 100 is in use on pve1"), "{conflicts:?}");
}

#[test]
fn simple_zones_match_despite_a_default_or_an_automatically_assigned_property() {
    let vnet = ("sdn/vnets.cfg", "vnet: lan\n\tzone z\n");
    for (in_cluster, on_node, is_conflict) in [
        ("simple: z\n\tdedicated-vrf 0\n", "simple: z\n", false),
        (
            "simple: z\n\tdedicated-vrf 1\n\tct-zone 16385\n",
            "simple: z\n\tdedicated-vrf 1\n\tct-zone 16384\n",
            false,
        ),
        ("simple: z\n\tdedicated-vrf 1\n", "simple: z\n", true),
    ] {
        let [cluster, files] = [in_cluster, on_node].map(|zone| [vnet, ("sdn/zones.cfg", zone)]);
        let (_, conflicts) = import_into(&cluster, "net0: bridge=lan\n", &files);
        assert_eq!(conflicts.contains("the SDN zone z"), is_conflict, "{conflicts}");
    }
}

#[test]
fn plan_compares_secrets_without_containing_them() {
    let files = |password: &'static str| {
        let storage_cfg =
            format!("custom: nas\n\tapi_login {password}\n\ncifs: smb\n\toptions password={password}\n");
        let zone = ("sdn/zones.cfg", "simple: z\n\tipam box\n");
        let ipam = format!("netbox: box\n\ttoken {password}\n");
        let files = [
            ("storage.cfg", storage_cfg.as_str()),
            ("priv/storage/nas.pw", password),
            ("sdn/ipams.cfg", &ipam),
            zone,
        ];
        let fake = fake_node("pve2", &[(200, "scsi0: nas:a\nscsi1: smb:a\nnet0: bridge=lan\n")], &files);
        fake.write("/etc/pve/sdn/vnets.cfg", "vnet: lan\n\tzone z\n");
        fake
    };
    let keys = ["one", "two"].map(secrecy::SecretString::from);
    let import = |key| GuestImport::read(&files("Hunter-2").node(), "pve2", Scope::Shared(key)).unwrap();
    assert_ne!(import(&keys[0]).secrets, import(&keys[1]).secrets);
    for (password, expected) in [("Hunter-2", 0), ("Hunter-3", 3)] {
        let mut cluster = ClusterResources::read(&files(password).node(), Scope::Shared(&keys[0])).unwrap();
        cluster.guests.clear();
        let conflicts = cluster.add(&import(&keys[0])).conflicts;
        assert_eq!(conflicts.len(), expected, "{conflicts:?}");
        assert!(!json!([cluster, import(&keys[0]), conflicts]).to_string().contains("Hunter"));
    }
    let (before, mut after) = (ClusterResources::default(), ClusterResources::default());
    after.add(&import(&keys[0]));
    assert!(before.changes(&after)[0].2.starts_with("custom: nas\n\tapi_login (hidden)\n"));
}

#[test]
fn second_node_is_compared_with_the_storages_of_the_first() {
    let import = |name: &str, vmid, key| {
        let files = [
            ("storage.cfg", "pbs: pbs\n"),
            ("jobs.cfg", "vzdump: a\n\tstorage pbs\n"),
            ("priv/storage/pbs.enc", key),
        ];
        GuestImport::read(&fake_node(name, &[(vmid, "")], &files).node(), name, Scope::Local).unwrap()
    };
    let mut cluster = ClusterResources::default();
    assert!(cluster.add(&import("pve2", 200, "a")).conflicts.is_empty());
    assert!(cluster.add(&import("pve3", 300, "a\n")).conflicts.is_empty());
    assert!(cluster.add(&import("pve4", 400, "b")).conflicts[0].contains("pbs.enc differs"));
}

#[test]
fn retention_falls_back_to_node_defaults_and_tuning_only_causes_a_warning() {
    let local = |line: &str| {
        format!("{LOCAL}zfspool: tank\n\tpool tank\n").replace("backup\n", &format!("backup\n{line}"))
    };
    let assess = |cluster_storages: &str, own_storages: &str, defaults: &str| {
        let own_files =
            [("storage.cfg", own_storages), ("vzdump.cron", "0 2 * * 6 root vzdump 200 --storage=local\n")];
        let fake = fake_node("pve2", &[(200, "scsi0: tank:a\n")], &own_files);
        fake.write("/etc/vzdump.conf", defaults);
        let cluster = fake_node("pve1", &[], &[("storage.cfg", cluster_storages)]);
        let import = GuestImport::read(&fake.node(), "pve2", Scope::Local).unwrap();
        let Assessment { conflicts, warnings, .. } =
            ClusterResources::read(&cluster.node(), Scope::Local).unwrap().add(&import);
        (conflicts.len(), warnings.len())
    };
    let keep_all = local("\tprune-backups keep-all=1\n");
    assert_eq!(assess(&local(""), &keep_all, ""), (0, 0));
    assert_eq!(assess(&local(""), &keep_all, "prune-backups: keep-last=2\n"), (1, 0));
    assert_eq!(
        assess(&local("\tmaxfiles 2\n"), &local("\tprune-backups keep-daily=0,keep-last=2\n"), ""),
        (0, 0)
    );
    assert_eq!(assess(&local("\tis_mountpoint yes\n"), &local(""), ""), (1, 0));
    assert_eq!(assess(&(local("") + "\tsparse 1\n"), &local(""), ""), (0, 1));
    assert_eq!(assess(&local(""), &(local("") + "\tmountpoint /srv\n"), ""), (1, 0));
}

/// Returns the warnings for a guest with a disk on the storage `nas`, in a cluster that has the storage `filer`.
fn alias_warnings(own: &str, cluster: &str, config: &str) -> String {
    let [own, cluster] = [("nas", own), ("filer", cluster)]
        .map(|(id, text)| text.replacen(';', &format!(": {id};"), 1).replace("; ", "\n\t"));
    let member = fake_node("pve1", &[], &[("storage.cfg", &cluster)]);
    let config = format!("scsi0: nas:200/vm-200-disk-0.raw\n{config}");
    let joiner = fake_node("pve2", &[(200, &config)], &[("storage.cfg", &own)]);
    let import = GuestImport::read(&joiner.node(), "pve2", Scope::Local).unwrap();
    let assessment = ClusterResources::read(&member.node(), Scope::Local).unwrap().add(&import);
    assert_eq!(assessment.conflicts, [""; 0]);
    assessment.warnings.join("\n")
}

#[test]
fn one_storage_under_two_ids_is_named() {
    const SAME: &str = "its storage nas is the cluster's storage filer";
    const PERHAPS: &str = "its storage nas may be the cluster's storage filer";
    for (own, cluster, expected) in [
        ("dir; path /srv/a/", "dir; path /srv/a", SAME),
        ("dir; path /srv/a", "dir; path /srv/b", ""),
        ("dir; path /srv/a", "dir; path /srv/a; nodes pve1", ""),
        ("dir; path /srv/a", "dir; path /srv/a; nodes pve1; shared 1", SAME),
        ("dir; path /srv/a", "dir; path /srv/a; content-dirs images=vms", ""),
        ("dir; path /var/lib/vz", "dir; path /srv/a", "its storage nas is the cluster's storage local"),
        ("dir; path /mnt/pve/filer", "nfs; server a; export /x", SAME),
        ("nfs; server A; export /x; options vers=3", "nfs; server a; export /x/", SAME),
        ("nfs; server a; export /x", "nfs; server 192.0.2.1; export /x", PERHAPS),
        ("nfs; server a; export /x", "nfs; server a; export /y", ""),
        ("cifs; server a; share VMs; username b", "cifs; server a; share vms", SAME),
        ("cifs; server a; share vms; subdir /b", "cifs; server a; share vms", ""),
        ("lvm; vgname san", "lvm; vgname san; shared 1", SAME),
        ("lvmthin; vgname pve; thinpool data", "lvmthin; vgname pve; thinpool data", SAME),
        ("lvmthin; vgname pve; thinpool data", "lvmthin; vgname pve; thinpool fast", ""),
        ("zfspool; pool tank; sparse 1", "zfspool; pool tank", SAME),
        ("zfspool; pool tank/a", "zfspool; pool tank", ""),
        ("rbd; monhost a b", "rbd; monhost b,c; pool rbd", SAME),
        ("rbd; monhost a; pool vms", "rbd; pool vms", PERHAPS),
        ("rbd; pool vms; namespace a", "rbd; pool vms", ""),
        ("iscsi; portal a; target iqn.x", "iscsi; portal b; target iqn.x", SAME),
        ("pbs; server a; datastore d; username u", "pbs; server a; datastore d; username u", SAME),
        ("pbs; server a; datastore d; username u", "pbs; server a; datastore d; username v", ""),
        ("drbd; resourcegroup a; bwlimit 5", "drbd; resourcegroup a", SAME),
        ("drbd; resourcegroup a", "drbd; resourcegroup b", ""),
    ] {
        let warnings = alias_warnings(own, cluster, "");
        assert_eq!(warnings.split(" under another ID").next(), Some(expected), "{own} | {cluster}");
    }
}

#[test]
fn merging_two_storages_has_only_the_steps_that_are_needed() {
    let own = "nfs; server a; export /x; path /mnt/pve/nas";
    let plain = alias_warnings(own, "nfs; server a; export /x", "");
    assert!(plain.contains("1. shut down the guests that use nas\n  2. run \"grep"), "{plain}");
    let cluster = "nfs; server a; export /x; nodes pve1; content iso";
    let warnings = alias_warnings(own, cluster, "args: -drive file=/mnt/pve/nas/extra.raw\n");
    for expected in ["pvesm set filer --nodes pve1,pve2 --content images,iso", "to a path in /mnt/pve/nas"] {
        assert!(warnings.contains(expected), "{warnings}");
    }
}

#[test]
fn command_that_merges_two_storages_changes_only_references_to_the_storage() {
    let files = [
        (
            "/etc/pve/nodes/pve2/qemu-server/200.conf",
            "#see: n.s:a\nname: n.s\nscsi0: @:200/a.raw,size=1G\nscsi1: file=@:200/b.raw\nscsi2: nas:200/c.raw\n\
             scsi3: n.s2:200/d.raw\ncicustom: user=@:snippets/u,meta=@:snippets/m\nvmstatestorage: @\n\n\
             [old]\nvmstate: @:200/state.raw\n",
        ),
        (
            "/etc/pve/jobs.cfg",
            "vzdump: n.s\n\tcomment storage n.s\n\tfleecing storage=@,enabled=1\n\tstorage @\n",
        ),
        ("/etc/pve/vzdump.cron", "0 2 * * 6 root vzdump --storage @ --all 1\n"),
        ("/etc/vzdump.conf", "storage: @\n"),
    ];
    let fake = fake_node("pve2", &[], &[]);
    files.iter().for_each(|(path, text)| fake.write(path, text.replace('@', "n.s")));
    let command = aliases::replace_command("n.s", "filer").replace(" /etc", " etc");
    let status = std::process::Command::new("sh").args(["-c", &command]).current_dir(fake.path("/")).status();
    assert!(status.unwrap().success());
    for (path, text) in files {
        assert_eq!(fake.machine().read(path), text.replace('@', "filer"));
    }
}
