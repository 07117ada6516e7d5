//! Tests what is refused, reported and imported when a node with guests joins a cluster that has objects with the same
//! names.

use super::*;

type Files<'a> = &'a [(&'a str, &'a str)];

const VM: &str = "nodes/pve2/qemu-server/200.conf";
const CT: &str = "nodes/pve2/lxc/200.conf";
const PBS: &str = "pbs: pbs\n\tserver s\n\tdatastore d\n\tusername a@pbs\n";
const JOB_TO_PBS: (&str, &str) = ("jobs.cfg", "vzdump: night\n\tall 1\n\tstorage pbs\n");
const VNET: (&str, &str) = ("sdn/vnets.cfg", "vnet: lan\n\tzone z\n\ttag 10\n");
const ZONE: (&str, &str) = ("sdn/zones.cfg", "vlan: z\n\tbridge vmbr0\n\tipam pve\n\tdhcp dnsmasq\n");
const ON_VNET: (&str, &str) = (VM, "net0: virtio=BC:24:11:00:00:02,bridge=lan\n");

/// Returns a standalone node with guest 200 and the given files under /etc/pve, and the arguments for its join.
fn prepare_join(cluster_files: Files<'_>, own_files: Files<'_>) -> (Fake, Value) {
    let fake = joiner();
    let kind = if own_files.iter().any(|(file, _)| *file == CT) { "lxc" } else { "qemu" };
    fake.machine().put_guest(200, kind, "pve2", "name: a\n");
    own_files.iter().for_each(|(file, text)| fake.write(&format!("/etc/pve/{file}"), text));
    for (file, text) in cluster_files {
        fake.machine().cluster_files.insert(format!("/etc/pve/{file}"), text.as_bytes().to_vec());
    }
    let mut args = brokered_args(&fake);
    args["with_guests"] = json!(true);
    (fake, args)
}

#[track_caller]
fn assert_contains_all(text: &str, expected: &[&str]) {
    assert!(expected.iter().all(|fragment| text.contains(fragment)), "expected {expected:?} in {text}");
}

/// Asserts that the join fails with the expected message fragments and leaves the node unchanged. Returns the result
/// and the node's records as text.
#[track_caller]
fn assert_refused(cluster_files: Files<'_>, own_files: Files<'_>, expected: &[&str]) -> String {
    let (fake, args) = prepare_join(cluster_files, own_files);
    let before = state(&fake);
    let result = call(&fake, args);
    assert_eq!(result.get("failed"), Some(&json!(true)), "{}", result["msg"]);
    assert_contains_all(result["msg"].as_str().unwrap(), expected);
    assert_unchanged(&fake, &before);
    json!(result).to_string() + &records(&fake)
}

/// Runs a join that must succeed. Returns the node and the warnings.
#[track_caller]
fn assert_joins(cluster_files: Files<'_>, own_files: Files<'_>) -> (Fake, String) {
    let (fake, args) = prepare_join(cluster_files, own_files);
    let result = call(&fake, args);
    assert_eq!(result.get("cluster"), Some(&json!("oracle")), "{}", result["msg"]);
    (fake, warnings(&result))
}

fn warnings(result: &Map<String, Value>) -> String {
    let entries = result.get("warnings").and_then(Value::as_array).into_iter().flatten();
    entries.filter_map(Value::as_str).collect::<Vec<_>>().join("\n")
}

fn read(fake: &Fake, file: &str) -> String {
    fake.machine().read(&format!("/etc/pve/{file}"))
}

fn recover(fake: &Fake) -> Map<String, Value> {
    call(fake, json!({"cluster_name": "oracle", "state": "recovered"}))
}

/// Returns a node whose join failed after it had started writing to the cluster.
fn half_imported(cluster_files: Files<'_>, own_files: Files<'_>) -> Fake {
    let (fake, args) = prepare_join(cluster_files, own_files);
    // A file in place of the directory makes all writes into it fail.
    let directory = "/etc/pve/nodes/pve2/qemu-server";
    fake.machine().cluster_files.insert(directory.to_owned(), Vec::new());
    assert_eq!(call(&fake, args)["rolled_back"], false);
    std::fs::remove_file(fake.path(directory)).unwrap();
    fake
}

#[test]
fn recovery_succeeds_if_a_join_that_is_still_running_rolls_back() {
    let (fake, args) = prepare_join(
        &[("storage.cfg", "dir: usb\n\tpath /a\n")],
        &[("storage.cfg", "dir: usb\n\tpath /b\n"), (VM, "scsi0: usb:200/a.raw\n")],
    );
    let failed = call(&fake, args);
    assert_eq!(failed["rolled_back"], true, "{failed:?}");
    let path = format!("/var/lib/sddc-pve/operations/{}.json", failed["operation"].as_str().unwrap());
    let closed = fake.machine().read(&path);
    fake.write(&path, closed.replace(r#""state":"rolled_back""#, r#""state":"running""#));
    fake.machine().own_program = Some("/root/pve".to_owned());
    let journal = fake.path(&path);
    // The operation ends just after systemd has reported it as running.
    fake.on(move |_, cmd| {
        cmd.line().ends_with("is-active sddc-pve-operation.service").then(|| {
            std::fs::write(&journal, &closed).unwrap();
            Ok(host::Output { code: Some(0), stdout: "active\n".to_owned(), stderr: String::new() })
        })
    });
    let result = recover(&fake);
    assert_eq!((result.get("failed"), &result["stopped"]), (None, &json!(true)), "{result:?}");
    assert_contains_all(&warnings(&result), &["an earlier join has failed", "storage usb"]);
}

#[test]
fn different_encryption_key_is_refused_and_not_printed() {
    let cluster = [("storage.cfg", PBS), ("priv/storage/pbs.enc", "key of A")];
    let own_files = [("storage.cfg", PBS), ("priv/storage/pbs.enc", PASSWORD), JOB_TO_PBS];
    let output = assert_refused(&cluster, &own_files, &["storage pbs", "pbs.enc differs", "under a new ID"]);
    assert!(!output.contains(PASSWORD) && !output.contains("key of A"));
}

#[test]
fn encryption_key_on_one_side_only_is_refused() {
    let with_key = [("storage.cfg", PBS), ("priv/storage/pbs.enc", "key"), JOB_TO_PBS];
    assert_refused(&[("storage.cfg", PBS)], &with_key, &["pbs.enc exists only on this node"]);
    assert_refused(
        &with_key[..2],
        &[("storage.cfg", PBS), JOB_TO_PBS],
        &["pbs.enc exists only in the cluster"],
    );
}

#[test]
fn stale_key_file_in_the_cluster_is_refused() {
    assert_refused(&[("priv/storage/pbs.enc", "old")], &[("storage.cfg", PBS), JOB_TO_PBS], &["pbs.enc"]);
}

#[test]
fn different_backup_server_user_is_refused() {
    let other_storage = PBS.replace("a@pbs", "b@pbs");
    let expected = ["username: b@pbs in the cluster, a@pbs on this node"];
    assert_refused(&[("storage.cfg", &other_storage)], &[("storage.cfg", PBS), JOB_TO_PBS], &expected);
}

#[test]
fn different_backup_retention_is_refused() {
    let cluster = [("storage.cfg", "dir: local\n\tpath /var/lib/vz\n\tprune-backups keep-last=1\n")];
    assert_refused(
        &cluster,
        &[("jobs.cfg", "vzdump: night\n\tall 1\n")],
        &["keep-last=1 in the cluster", "retention"],
    );
}

#[test]
fn unknown_storage_property_is_refused_and_its_value_is_not_printed() {
    let own_config = format!("{PBS}\tapi_login {PASSWORD}\n");
    let output =
        assert_refused(&[("storage.cfg", PBS)], &[("storage.cfg", &own_config), JOB_TO_PBS], &["api_login"]);
    assert!(!output.contains(PASSWORD));
}

#[test]
fn default_installations_join_without_a_warning() {
    let cluster = "dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n\nlvmthin: local-lvm\n\tthinpool data\n\t\
                   vgname pve\n\tcontent rootdir,images\n\tnodes pve1\n\npbs: pbs\n\tserver s\n\tdatastore d\n\tusername a@pbs\n";
    let own_config = format!(
        "dir: local\n\tcontent backup,iso,vztmpl\n\tpath /var/lib/vz\n\tshared 0\n\tprune-backups keep-all=1\n\nlvmthin: \
         local-lvm\n\tvgname pve\n\tthinpool data\n\tcontent images,rootdir\n\n{PBS}\tport 8007\n\tcontent backup\n"
    );
    let vm = "scsi0: local-lvm:vm-200-disk-0\nide2: local:iso/a.iso,media=cdrom\nnet0: virtio,bridge=vmbr0\n";
    let password = ("priv/storage/pbs.pw", PASSWORD);
    let (_, warnings) = assert_joins(
        &[("storage.cfg", cluster), password],
        &[("storage.cfg", &own_config), (VM, vm), password, JOB_TO_PBS],
    );
    assert_eq!(warnings, "");
}

#[test]
fn cluster_job_that_will_prune_backups_of_imported_guests_is_reported() {
    let job = "vzdump: theirs\n\tall 1\n\tstorage local\n\tprune-backups keep-last=2\n";
    assert_contains_all(&assert_joins(&[("jobs.cfg", job)], &[]).1, &["backup job theirs", "keep-last=2"]);
}

#[test]
fn imported_job_does_not_take_over_the_clusters_guests_or_jobs() {
    let cluster = "vzdump: a\n\tvmid 100\n\nvzdump: a-pve2\n\tvmid 101\n\n";
    let own_config = "vzdump: a\n\tvmid 100,200\n\nvzdump: stale\n\tall 1\n\tnode pve1\n";
    let (fake, warnings) = assert_joins(&[("jobs.cfg", cluster)], &[("jobs.cfg", own_config)]);
    assert_eq!(read(&fake, "jobs.cfg"), format!("{cluster}vzdump: a-pve2-2\n\tvmid 200\n\n"));
    assert_contains_all(&warnings, &["job stale"]);
}

#[test]
fn indirectly_used_storages_are_imported() {
    let storages = "dir: state\n\tpath /a\n\ndir: later\n\tpath /b\n\ndir: dumps\n\tpath /c\n\ndir: fleece\n\tpath /d\n\n\
                    nfs: films\n\tserver n\n\ndir: hooks\n\tpath /e\n\nnfs: film\n\tserver n\n";
    let vm = "lock: suspended\nvmstate: state:200/s.raw\nvmstatestorage: later\nargs: -drive file=/mnt/pve/films/a\n\n\
              [PENDING]\nhookscript: hooks:snippets/a.sh\n";
    let (fake, args) =
        prepare_join(&[], &[("storage.cfg", storages), (VM, vm), ("jobs.cfg", "vzdump: a\n\tall 1\n")]);
    fake.write("/etc/vzdump.conf", "#storage: local\nstorage: dumps\nfleecing: enabled=1,storage=fleece\n");
    assert_contains_all(
        call(&fake, args)["msg"].as_str().unwrap(),
        &["storages dumps, films, fleece, hooks, later, state;"],
    );
}

#[test]
fn join_is_refused_while_a_disk_move_is_running() {
    let (fake, args) = prepare_join(&[], &[]);
    fake.machine().begin_task(7, "qmmove", "200");
    fake.machine().begin_task(8, "vncproxy", "200");
    let message = call(&fake, args.clone())["msg"].to_string();
    assert!(
        message.contains("busy with the disk move of guest 200") && !message.contains("vncproxy"),
        "{message}"
    );
    fake.machine().end_task(7);
    assert_eq!(call(&fake, args)["cluster"], "oracle");
}

#[test]
fn stale_guest_lock_is_refused_with_the_unlock_command() {
    assert_refused(&[], &[(VM, "lock: backup\n")], &["guest 200 is locked (backup)", "\"qm unlock 200\""]);
}

#[test]
fn mapping_without_an_entry_for_the_node_is_refused() {
    let own_files = [
        (VM, "hostpci0: mapping=gpu\n"),
        ("mapping/pci.cfg", "gpu\n\tmap id=1:2,node=pve2,path=0000:01:00.0\n"),
    ];
    let cluster_mapping = "gpu\n\tdescription a\n\tmap id=1:2,node=pve1,path=0000:02:00.0\n";
    assert_refused(
        &[("mapping/pci.cfg", cluster_mapping)],
        &own_files,
        &["PCI mapping gpu", "map id=1:2,node=pve2,path=0000:01:00.0"],
    );
    assert_joins(
        &[("mapping/pci.cfg", &format!("{cluster_mapping}\tmap node=pve2,id=1:2,path=0000:01:00.0\n"))],
        &own_files,
    );
}

#[test]
fn firewall_objects_are_compared_by_content() {
    let rules = ("firewall/200.fw", "[ALIASES]\nown 10.0.0.9\n[RULES]\nGROUP Web\nIN ACCEPT -source own\n");
    let cluster_fw = "[ALIASES]\noffice 10.0.0.1\nown 10.0.0.2\n[IPSET admins]\ndc/office\n10.0.0.3\n[group web]\nIN ACCEPT -source \
                +dc/admins -p tcp -dport 443\n";
    let own_files = [rules, ("firewall/cluster.fw", cluster_fw)];
    for (old, new, object) in
        [("443", "22", "security group web"), ("0.3", "0.4", "IP set admins"), ("0.1", "0.5", "alias office")]
    {
        assert_refused(&[("firewall/cluster.fw", &cluster_fw.replace(old, new))], &own_files, &[object]);
    }
    let equivalent =
        cluster_fw.replace("dc/office\n10.0.0.3", "10.0.0.3 # a\ndc/office").replace("0.2", "0.7");
    assert_joins(&[("firewall/cluster.fw", &equivalent)], &own_files);
}

#[test]
fn vnets_and_their_zones_are_compared() {
    let own_files = [VNET, ZONE, ON_VNET];
    assert_refused(
        &[(VNET.0, &VNET.1.replace("10", "20")), ZONE],
        &own_files,
        &["VNet lan", "tag: 20 in the cluster"],
    );
    assert_refused(&[VNET, (ZONE.0, &ZONE.1.replace("vmbr0", "vmbr1"))], &own_files, &["zone z", "bridge"]);
    assert_refused(
        &[VNET, (ZONE.0, &format!("{}\tnodes pve1\n", ZONE.1))],
        &own_files,
        &["zone z", "add pve2"],
    );
    let applied = ("sdn/.running-config", r#"{"vnets":{"ids":{"lan":{"zone":"z","tag":10}}}}"#);
    assert_refused(&[VNET, ZONE], &[VNET, ZONE, ON_VNET, applied], &["VNet lan", "applied"]);
    // On the node, "lan" is a plain bridge rather than a VNet.
    assert_refused(&[VNET, ZONE], &[ON_VNET], &["VNet lan"]);
    assert_joins(&[VNET, (ZONE.0, &format!("{}\tnodes pve1,pve2\n", ZONE.1))], &own_files);
}

#[test]
fn dhcp_leases_are_imported_unless_the_address_is_in_use() {
    const IPAM: &str = "sdn/pve-ipam-state.json";
    let state = |ips: Value| json!({"zones": {"z": {"subnets": {"10.0.0.0/24": {"ips": ips}}}}});
    let (own_lease, cluster_lease) =
        (json!({"mac": "BC:24:11:00:00:02", "vmid": "200"}), json!({"mac": "BC:24:11:00:00:01"}));
    let macs = json!({"macs": {"BC:24:11:00:00:02": {"ip4": "10.0.0.7"}}}).to_string();
    let leases = state(json!({"10.0.0.7": own_lease})).to_string();
    let own_files = [VNET, ZONE, ON_VNET, (IPAM, &leases), ("sdn/mac-cache.json", &macs)];
    let (fake, _) = assert_joins(
        &[VNET, ZONE, (IPAM, &state(json!({"10.0.0.8": cluster_lease})).to_string())],
        &own_files,
    );
    assert_eq!(
        read(&fake, IPAM),
        state(json!({"10.0.0.8": cluster_lease, "10.0.0.7": own_lease})).to_string()
    );
    assert_eq!(read(&fake, "sdn/mac-cache.json"), macs);
    assert_refused(
        &[VNET, ZONE, (IPAM, &state(json!({"10.0.0.7": cluster_lease})).to_string())],
        &own_files,
        &["10.0.0.7"],
    );
}

#[test]
fn pending_changes_are_checked_and_snapshots_are_reported() {
    let model = |text| ("virtual-guest/cpu-models.conf", text);
    let (own_model, cluster_model) =
        (model("cpu-model: a\n\tflags +aes\n"), model("cpu-model: a\n\tflags -aes\n"));
    assert_refused(
        &[cluster_model],
        &[own_model, (VM, "[PENDING]\ncpu: custom-a\n")],
        &["CPU model custom-a"],
    );
    assert_contains_all(
        &assert_joins(&[cluster_model], &[own_model, (VM, "[old]\ncpu: custom-a\n")]).1,
        &["snapshot", "CPU model custom-a"],
    );
}

#[test]
fn cluster_leftovers_for_the_same_guest_id_are_refused() {
    assert_refused(&[("ha/resources.cfg", "vm: 200\n\tstate stopped\n")], &[], &["HA resource vm:200"]);
    assert_refused(&[("replication.cfg", "local: 200-0\n\ttarget pve1\n")], &[], &["replication job 200-0"]);
    let (_, output) = assert_joins(&[("ha/rules.cfg", "node-affinity: near\n\tresources vm:200\n")], &[]);
    assert!(output.contains("node-affinity near in /etc/pve/ha/rules.cfg will apply"), "{output}");
    assert_refused(&[("firewall/200.fw", "[OPTIONS]\nenable: 1\n")], &[], &["/etc/pve/firewall/200.fw"]);
}

#[test]
fn stray_files_are_listed() {
    let files = ["nodes/pve2/lxc/203.conf.bak-20260916", ".notes", "nodes.txt", "vzdump.cron.old"];
    assert_contains_all(&assert_joins(&[], &files.map(|file| (file, "a"))).1, &files);
}

#[test]
fn consequences_of_losing_acme_settings_and_keys_are_reported() {
    let own_files = [
        ("nodes/pve2/config", "acme: account=le\nacmedomain0: pve2.example.test,plugin=cf1\n"),
        ("priv/acme/le", "{}"),
        ("priv/acme/plugins.cfg", "dns: cf1\n\tapi cf\n"),
        ("priv/storage/unused.enc", "key"),
    ];
    let expected = ["ACME account le", "plugin cf1", "renewal", "unused.enc cannot be restored"];
    let (fake, args) = prepare_join(&[], &own_files);
    let preview =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args.clone()), true)));
    assert_contains_all(preview["msg"].as_str().unwrap(), &expected);
    assert_contains_all(&warnings(&call(&fake, args)), &expected);
}

#[test]
fn guests_are_started_after_a_power_loss() {
    let mut outcomes = std::collections::BTreeSet::new();
    for (number, is_configured) in (1..).flat_map(|number| [(number, true), (number, false)]) {
        let (fake, args) = prepare_join(&[], &[(VM, "onboot: 1\n")]);
        fake.machine().put_guest(201, "lxc", "pve2", "");
        fake.machine().put_guest(202, "lxc", "pve2", "onboot: 1\n");
        fake.machine().guests.running.retain(|vmid| *vmid != 202);
        if killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args))).is_some() {
            break;
        }
        // No command runs between removing the database and writing corosync's files, so that state is simulated here.
        if !is_configured {
            if fake.machine().is_active("corosync.service") {
                continue;
            }
            fake.node().remove("/etc/corosync/corosync.conf").unwrap();
        }
        fake.machine().guests.running.clear();
        std::fs::remove_dir_all(fake.path("/run/sddc-pve")).unwrap();
        fake.machine().start("pve-cluster.service");
        fake.machine().start("corosync.service");
        // If the guests' configuration is present at boot, Proxmox VE starts them itself.
        if !read(&fake, VM).is_empty() {
            continue;
        }
        // The fake pmxcfs does not add imported guests to its guest list.
        fake.on(|machine, cmd| {
            if cmd.program == "qm" {
                machine.write("/etc/pve/.vmlist", r#"{"ids": {"200": {"node": "pve2", "type": "qemu"}}}"#);
            }
            None
        });
        let result = recover(&fake);
        assert_eq!(fake.machine().guests.running, [200], "{number}: {result:?}");
        assert_contains_all(
            &warnings(&result),
            &["rebooted", "guests 200 were started; guests 201 are stopped"],
        );
        outcomes.insert(result["cluster"].to_string());
    }
    assert_eq!(Vec::from_iter(outcomes), ["\"oracle\"", "null"]);
}

#[test]
fn resumed_join_skips_secrets_of_a_conflicting_storage_and_disables_its_jobs() {
    let fake = half_imported(&[], &[("storage.cfg", PBS), ("priv/storage/pbs.enc", "key"), JOB_TO_PBS]);
    std::fs::remove_file(fake.path("/etc/pve/priv/storage/pbs.enc")).unwrap();
    let result = recover(&fake);
    assert!(!fake.node().exists("/etc/pve/priv/storage/pbs.enc"));
    assert_contains_all(&warnings(&result), &["pbs.enc exists only on this node", "disabled"]);
    assert_contains_all(&read(&fake, "jobs.cfg"), &["enabled 0"]);
}

#[test]
fn resumed_join_reports_a_new_firewall_conflict() {
    let group = ("firewall/cluster.fw", "[group web]\nIN ACCEPT -dport 443\n");
    let fake = half_imported(&[group], &[group, ("firewall/200.fw", "[RULES]\nGROUP web\n")]);
    fake.write("/etc/pve/firewall/cluster.fw", "[group web]\nIN ACCEPT -dport 22\n");
    let warnings = warnings(&recover(&fake));
    assert!(warnings.contains("security group web") && !warnings.contains("200.fw"), "{warnings}");
}

#[test]
fn resumed_join_keeps_the_nodes_own_files_and_lists_the_others() {
    let fake = half_imported(&[], &[("nodes/pve2/host.fw", "[OPTIONS]\n"), ("notes", "a")]);
    let result = recover(&fake);
    assert_eq!(read(&fake, "nodes/pve2/host.fw"), "[OPTIONS]\n");
    assert_contains_all(&warnings(&result), &["/etc/pve/notes"]);
}

#[test]
fn join_started_by_version_1_1_0_is_resumed() {
    let fake = half_imported(&[("firewall/cluster.fw", "[group web]\n")], &[]);
    let stored = r#"{"version":1,"luggage":{"node":"pve2","guests":{"200":["/etc/pve/nodes/pve2/qemu-server/200.conf"]},
        "storages":{"nas":{"section":"cifs: nas\n\tserver a","contents":["backup"],"secrets":["/etc/pve/priv/storage/nas.pw"]}},
        "jobs":{"a":"vzdump: a\n\tvmid 200"},"cron":[],"names":{"the security group web":200,"the mapping gpu":200},"faults":[]},
        "files":{"/etc/pve/nodes/pve2/qemu-server/200.conf":"bmFtZTogYQo=","/etc/pve/priv/storage/nas.pw":"cHc="},
        "is_arriving":true}"#;
    fake.write("/var/lib/sddc-pve/guests.json", stored);
    let warnings = warnings(&recover(&fake));
    assert!(warnings.contains("mapping gpu") && !warnings.contains("group web"), "{warnings}");
    assert_eq!(
        [VM, "priv/storage/nas.pw", "storage.cfg", "jobs.cfg"].map(|file| read(&fake, file)),
        ["name: a\n", "pw", "cifs: nas\n\tserver a\n\tnodes pve2\n\n", "vzdump: a\n\tvmid 200\n\n"]
    );
}

mod accounting {
    use proptest::prelude::*;

    use super::*;

    const DIRECTORIES: [&str; 9] = [
        "",
        "nodes/pve2/",
        "nodes/pve2/qemu-server/",
        "priv/",
        "priv/storage/",
        "firewall/",
        "ha/",
        "sdn/",
        ".hidden/",
    ];
    /// File names that are treated specially in some directory. They must not be treated specially with a suffix or in
    /// another directory.
    const NAMES: [&str; 14] = [
        "200.conf",
        "200.fw",
        "host.fw",
        "config",
        "pbs.pw",
        "pbs.enc",
        "token.cfg",
        "user.cfg",
        "vzdump.cron",
        "datacenter.cfg",
        "authkey.pub",
        "ssh_known_hosts",
        ".running-config",
        ".version",
    ];
    const REGENERATED: [&str; 3] = ["authkey.pub", "nodes/pve2/ssh_known_hosts", ".version"];

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, max_shrink_iters: 16, ..ProptestConfig::default() })]

        #[test]
        fn every_file_is_imported_regenerated_or_listed(
            files in prop::collection::btree_map(
                (0..DIRECTORIES.len(), 0..NAMES.len(), prop::sample::select(vec!["", "", "", ".bak", "~"])),
                ("[a-z]{1,8}", any::<bool>()),
                1..60,
            )
        ) {
            let files: Vec<_> = files.iter().map(|((directory, name, suffix), (text, is_in_cluster))| {
                (format!("{}{}{suffix}", DIRECTORIES[*directory], NAMES[*name]), text.as_str(), *is_in_cluster)
            }).collect();
            let mut own_files = vec![("storage.cfg", PBS), JOB_TO_PBS];
            own_files.extend(files.iter().map(|(file, text, _)| (file.as_str(), *text)));
            let shared = files.iter().filter(|(file, _, is_in_cluster)| *is_in_cluster && file != "firewall/200.fw");
            let (fake, args) = prepare_join(&shared.map(|(file, text, _)| (file.as_str(), *text)).collect::<Vec<_>>(), &own_files);
            let preview = fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args.clone()), true)));
            let result = call(&fake, args);
            prop_assert_eq!(result.get("cluster"), Some(&json!("oracle")), "{}", result["msg"]);
            for (file, text, _) in files.iter().filter(|(file, ..)| !REGENERATED.contains(&file.as_str())) {
                let path = format!("/etc/pve/{file}");
                let mentions_path = |report: &str| report.split([' ', ',', ';']).any(|word| word.trim_end_matches('.') == path);
                let is_listed = mentions_path(preview["msg"].as_str().unwrap()) && mentions_path(&warnings(&result));
                prop_assert!(is_listed || read(&fake, file) == *text, "{} disappeared", path);
            }
        }
    }
}

#[test]
fn joining_node_loads_the_applied_sdn_configuration_or_reports_why_not() {
    let applied = r#"{"version": 3, "zones": {"ids": {"z1": {}, "z2": {"nodes": {"pve1": 1}}}},
        "vnets": {"ids": {"vn1": {"zone": "z1"}, "vn2": {"zone": "z2"}}}}"#;
    // A reload exits with 0 even if it fails.
    for error in ["", "missing 'dnsmasq' package"] {
        let (fake, args) = prepare_join(&[("sdn/.running-config", applied)], &[]);
        fake.write("/etc/network/interfaces", "source /etc/network/interfaces.d/*\n");
        fake.on(move |machine, cmd| {
            (cmd.line() == "pvesh set /nodes/pve2/network")
                .then(|| machine.write(tools::sdn::GENERATED, "#version:3\n"))?;
            if error.is_empty() {
                machine.write("/sys/class/net/vn1/flags", "0x1003\n");
            }
            Some(Ok(host::Output { code: Some(0), stdout: String::new(), stderr: error.to_owned() }))
        });
        let warnings = warnings(&call(&fake, args));
        assert!(fake.path(tools::sdn::GENERATED).exists() && warnings.contains(error), "{warnings}");
        assert_eq!(warnings.contains("has not loaded the cluster's SDN"), !error.is_empty(), "{warnings}");
    }
}

#[test]
fn built_in_ipam_matches_whether_or_not_it_is_configured_explicitly() {
    assert_joins(&[VNET, ZONE, ("sdn/ipams.cfg", "pve: pve\n")], &[VNET, ZONE, ON_VNET]);
}

#[test]
fn raw_and_pending_network_devices_need_their_vnet() {
    for config in ["lxc.net.0.link: lan\n", "[pve:pending]\nnet0: name=eth0,bridge=lan\n"] {
        assert_refused(&[], &[VNET, ZONE, (CT, config)], &["the VNet lan"]);
    }
}

#[test]
fn storage_with_a_password_has_no_digest_in_the_plan() {
    let (fake, _) =
        prepare_join(&[], &[("storage.cfg", "plugin: san\n\tpassword p\n\ndir: usb\n\tpath /d\n")]);
    let settings = crate::guests::local_config::settings(&fake.node()).unwrap();
    assert!(settings["storage san"].is_none() && settings["storage usb"].is_some());
}
