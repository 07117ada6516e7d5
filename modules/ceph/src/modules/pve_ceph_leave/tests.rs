//! Tests the removal of OSDs on one node of a four-node cluster. The fake Ceph moves data only when it is queried, and
//! assigns the lowest free ID.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::sync::{Arc, Mutex};

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const DISK: &str = "/dev/disk/by-id/ata-Disk_1";

#[derive(Clone)]
struct Osd {
    host: &'static str,
    status: &'static str,
    is_in: bool,
}

/// The state of the fake Ceph cluster, with one OSD per node.
struct FakeCeph {
    osds: BTreeMap<u32, Osd>,
    size: u32,
    /// The number of objects left to move. Each query reduces it by `speed`.
    objects: u64,
    speed: u64,
    monitors: Vec<&'static str>,
    /// The host buckets in the CRUSH map.
    hosts: Vec<&'static str>,
    /// A monitor that is offline.
    offline_monitor: Option<&'static str>,
    /// Whether osd.2 has its database on another disk.
    has_database: bool,
    /// The OSD flags that are set.
    flags: &'static str,
    /// The units that have crashed so often that systemd refuses to start them.
    start_limited_units: Vec<&'static str>,
}

impl FakeCeph {
    fn new(host_count: u32, size: u32) -> Self {
        let names = ["pve1", "pve2", "pve3", "pve4"];
        let osd = |id: u32| (id, Osd { host: names[id as usize], status: "up", is_in: true });
        Self {
            osds: (0..host_count).map(osd).collect(),
            size,
            objects: 50,
            speed: 20,
            monitors: vec!["pve1", "pve2", "pve3"],
            hosts: names.to_vec(),
            offline_monitor: None,
            has_database: false,
            flags: "",
            start_limited_units: Vec::new(),
        }
    }

    fn tree(&self) -> Value {
        let mut nodes =
            vec![json!({"id": -1, "type": "root", "name": "default", "children": [-2, -3, -4, -5]})];
        for (index, host) in self.hosts.iter().enumerate() {
            let host_osds: Vec<&u32> =
                self.osds.iter().filter(|(_, osd)| osd.host == *host).map(|(id, _)| id).collect();
            nodes.push(json!({"id": -2 - i64::try_from(index).unwrap(), "type": "host", "name": host, "children": host_osds}));
        }
        for (id, osd) in &self.osds {
            nodes.push(json!({"id": id, "type": "osd", "status": osd.status, "reweight": u8::from(osd.is_in), "device_class": "ssd",
                              "crush_weight": 0.5}));
        }
        json!({ "nodes": nodes })
    }

    /// Moves some data off an OSD that is out, and returns whether it is safe to destroy.
    fn is_safe_to_destroy(&mut self, id: u32) -> bool {
        let Some(osd) = self.osds.get(&id).cloned() else { return true };
        let usable_osds = self.osds.values().filter(|osd| osd.is_in && osd.status == "up").count();
        if !osd.is_in && usable_osds >= self.size as usize {
            self.objects = self.objects.saturating_sub(self.speed);
        }
        !osd.is_in && self.objects == 0
    }

    fn run(&mut self, machine: &mut Machine, line: &str) -> Option<Output> {
        let line = line
            .strip_prefix("ceph --conf /etc/pve/ceph.conf --connect-timeout 55 ")
            .map_or(line.to_owned(), |rest| format!("ceph {rest}"));
        let argv: Vec<&str> = line.split(' ').collect();
        let respond = |code: i32, value: Value| {
            Some(Output { code: Some(code), stdout: value.to_string(), stderr: String::new() })
        };
        let id = || argv.iter().find_map(|arg| arg.parse::<u32>().ok()).unwrap();
        let exit_with = |is_success: bool| respond(if is_success { 0 } else { 16 }, json!({}));
        match argv[..] {
            ["ceph", "osd", "tree", ..] => respond(0, self.tree()),
            ["ceph", "osd", "df", ..] => respond(
                0,
                json!({"nodes": [{"id": 0, "kb": 8 << 20, "kb_used": 1}, {"id": 1, "kb": 8 << 20}]}),
            ),
            ["ceph", "osd", "pool", "ls", ..] => {
                respond(0, json!([{"pool_name": "vm", "size": self.size, "crush_rule": 0}]))
            }
            ["ceph", "osd", "crush", "rule", ..] => {
                respond(0, json!([{"rule_id": 0, "steps": [{"op": "chooseleaf_firstn", "type": "host"}]}]))
            }
            ["ceph", "osd", "ls", ..] => respond(0, json!(self.osds.keys().collect::<Vec<_>>())),
            ["ceph", "config-key", "ls", ..] => respond(0, json!([])),
            ["ceph", "config-key", ..] => exit_with(true),
            ["ceph", "quorum_status", ..] => {
                let is_online = |name: &&&str| self.offline_monitor != Some(**name);
                respond(
                    0,
                    json!({"quorum_names": self.monitors.iter().filter(is_online).collect::<Vec<_>>()}),
                )
            }
            ["ceph", "node", "ls", ..] => {
                let hosts: Map<String, Value> =
                    self.monitors.iter().map(|name| ((*name).to_owned(), json!([name]))).collect();
                respond(0, json!({"mon": hosts, "osd": {}, "mgr": {}, "mds": {}}))
            }
            ["ceph", "status", ..] => respond(
                0,
                json!({"health": {"checks": {"OSDMAP_FLAGS": {"summary": {"message": format!("{} flag(s) set", self.flags)}}}}, "pgmap": {"misplaced_objects": self.objects, "recovering_objects_per_sec": self.speed,
                                                               "pgs_by_state": [{"state_name": "active+undersized", "count": 1}]}}),
            ),
            ["ceph", "osd", "metadata", ..] => respond(
                0,
                json!([{"id": 2, "bluefs_dedicated_db": "1", "bluefs_db_devices": "sdc", "bluefs_db_dev_node": "/dev/dm-3"},
                       {"id": 3, "bluefs_dedicated_db": "0"}]),
            ),
            ["ceph", "osd", "safe-to-destroy", ..] => exit_with(self.is_safe_to_destroy(id())),
            ["ceph", "osd", "ok-to-stop", ..] | ["ceph", "mon", "ok-to-rm", ..] => exit_with(true),
            ["ceph", "osd", "out", ..] => {
                self.osds.get_mut(&id()).unwrap().is_in = false;
                exit_with(true)
            }
            ["ceph", "osd", "new", ..] => {
                let osd = Osd { host: "pve3", status: "new", is_in: false };
                assert!(self.osds.insert(argv[4].parse().unwrap(), osd).is_none());
                exit_with(true)
            }
            ["ceph", "osd", "destroy", ..] => {
                self.osds.get_mut(&id()).unwrap().status = "destroyed";
                exit_with(true)
            }
            ["ceph", "osd", "purge", id, ..] => {
                let osd = self.osds.remove(&id.parse().unwrap()).unwrap();
                assert_ne!(osd.status, "up");
                exit_with(true)
            }
            ["ceph", "osd", "crush", "rm", host] => {
                self.hosts.retain(|name| *name != host);
                exit_with(true)
            }
            ["ceph", "osd", "crush", ..] | ["ceph", "auth", "rm", "mgr.pve4"] => exit_with(true),
            ["ceph", "mon", "dump", ..] => {
                let monitors: Vec<Value> = self.monitors.iter().map(|name| json!({ "name": name })).collect();
                respond(0, json!({ "mons": monitors }))
            }
            ["systemctl", "stop", unit] => {
                let id = unit.trim_start_matches("ceph-osd@").trim_end_matches(".service").parse().unwrap();
                if let Some(osd) = self.osds.get_mut(&id) {
                    osd.status = "down";
                }
                exit_with(true)
            }
            // The command fails for a unit that is not loaded, such as one that was stopped cleanly.
            ["systemctl", "reset-failed", unit] => {
                let is_loaded = self.start_limited_units.contains(&unit);
                self.start_limited_units.retain(|other| *other != unit);
                exit_with(is_loaded)
            }
            ["pveceph", "osd", "destroy", ..] => {
                let osd = self.osds.remove(&id()).unwrap();
                assert!(
                    osd.status == "down" && !osd.is_in,
                    "the OSD must be down and out before it is destroyed"
                );
                machine.write("/var/lib/ceph/osd/ceph-2/whoami", "");
                std::fs::remove_file(machine.path("/var/lib/ceph/osd/ceph-2/whoami")).unwrap();
                exit_with(true)
            }
            ["pveceph", "mon", "destroy", monitor] => {
                self.monitors.retain(|name| *name != monitor);
                // `pveceph` requires the directory to exist, even for the monitor of another node.
                std::fs::remove_dir_all(machine.path(&format!("/var/lib/ceph/mon/ceph-{monitor}"))).unwrap();
                exit_with(true)
            }
            ["pvesh", "get", "/nodes/pve3/disks/list", ..] => {
                let exists = self.osds.get(&2).is_some_and(|osd| osd.status != "destroyed");
                let osds = if exists { json!([2]) } else { json!([]) };
                let used = if exists { json!("LVM") } else { Value::Null };
                let mut disks =
                    vec![json!({"devpath": "/dev/sdb", "size": 3 << 20, "osdid-list": osds, "used": used})];
                if self.has_database {
                    disks.push(
                        json!({"devpath": "/dev/sdc", "size": 3 << 20, "db": u8::from(exists), "used": used}),
                    );
                }
                respond(0, Value::from(disks))
            }
            ["wipefs", ..] => Some(Output { code: Some(0), ..Output::default() }),
            _ => None,
        }
    }
}

/// Returns node pve3, which has a monitor and osd.2 on its disk.
fn node(ceph: FakeCeph) -> (Fake, Arc<Mutex<FakeCeph>>) {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    std::fs::create_dir_all(fake.path("/dev/disk/by-id")).unwrap();
    let mut disk = vec![0; 3 << 20];
    disk[5000] = 7;
    *disk.last_mut().unwrap() = 7;
    std::fs::write(fake.path("/dev/sdb"), disk).unwrap();
    symlink("../../sdb", fake.path(DISK)).unwrap();
    fake.write("/etc/pve/ceph.conf", "[global]\n\tfsid = 1\n\tmon_host = 10.88.0.11\n");
    fake.write("/proc/sys/kernel/random/uuid", "0f5e\n");
    fake.write("/var/lib/ceph/osd/ceph-2/whoami", "2");
    fake.write("/var/lib/ceph/mon/ceph-pve3/keyring", "");
    let ceph = Arc::new(Mutex::new(ceph));
    let cluster = ceph.clone();
    fake.on(move |machine, cmd| cluster.lock().unwrap().run(machine, &cmd.line()).map(Ok));
    (fake, ceph)
}

fn args(extra_args: Value) -> Value {
    let mut args = json!({"cluster_name": "oracle", "osds": [2]});
    args.as_object_mut().unwrap().extend(extra_args.as_object().cloned().unwrap());
    args
}

fn call(fake: &Fake, extra_args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args(extra_args))))
}

fn is_disk_wiped(fake: &Fake) -> bool {
    std::fs::read(fake.path("/dev/sdb")).unwrap().iter().all(|byte| *byte == 0)
}

#[test]
fn osd_is_destroyed_and_its_disk_wiped_once_its_data_has_moved() {
    let (fake, ceph) = node(FakeCeph::new(4, 3));
    let before = state(&fake);
    let predicted = fields(run_module(
        run,
        &fake.node(),
        &with_check_mode(invocation(&MODULE, args(json!({"services": ["mon"]}))), true),
    ));
    assert_eq!(predicted["msg"], "would remove from pve3: osd.2, its monitor", "{predicted:?}");
    assert_unchanged(&fake, &before);
    let result = call(&fake, json!({"services": ["mon"]}));
    let expected_steps =
        json!(["mark osd.2 out", "destroy osd.2", format!("empty {DISK}"), "remove the monitor of pve3"]);
    assert_eq!((&result["did"], &result["is_done"]), (&expected_steps, &json!(true)), "{result:?}");
    assert!(is_disk_wiped(&fake) && ceph.lock().unwrap().osds.len() == 3);
    let rerun = call(&fake, json!({"services": ["mon"]}));
    assert_eq!((&rerun["changed"], &rerun["is_done"]), (&json!(false), &json!(true)), "{rerun:?}");
}

#[test]
fn slow_data_movement_is_reported_and_the_next_call_continues() {
    let (fake, ceph) = node(FakeCeph::new(4, 3));
    (ceph.lock().unwrap().objects, ceph.lock().unwrap().speed) = (1800, 10);
    let first = call(&fake, json!({"timeout": 60}));
    assert_eq!(first["is_done"], false, "{first:?}");
    assert!(first["msg"].as_str().unwrap().starts_with("osd.2: 1"), "{first:?}");
    assert!(ceph.lock().unwrap().osds.contains_key(&2) && !is_disk_wiped(&fake));
    ceph.lock().unwrap().speed = 1000;
    assert_eq!(call(&fake, json!({"timeout": 60}))["is_done"], true);
    // If no data moves at all, the module fails so that the administrator investigates.
    let (fake, ceph) = node(FakeCeph::new(4, 3));
    ceph.lock().unwrap().speed = 0;
    let stuck = call(&fake, json!({"timeout": 60}));
    assert!(stuck["msg"].as_str().unwrap().contains("Ceph is not moving any data"), "{stuck:?}");
}

#[test]
fn flag_that_blocks_data_movement_is_reported_before_any_change() {
    let (fake, _) = node(FakeCeph { flags: "noout,norebalance", ..FakeCeph::new(4, 3) });
    let before = state(&fake);
    let refused = call(&fake, json!({}));
    let refusal = refused["refusals"][0].as_str().unwrap();
    assert!(
        refusal.starts_with("[ceph-flags]") && refusal.contains("ceph osd unset norebalance"),
        "{refusal}"
    );
    assert_unchanged(&fake, &before);
}

#[test]
fn osd_is_kept_if_its_successor_cannot_hold_its_data() {
    let (fake, ceph) = node(FakeCeph::new(3, 3));
    let existing = json!({"successor": "existing"});
    let refused = call(&fake, existing.clone());
    assert!(
        refused["refusals"][0].as_str().unwrap().contains("cannot take over the data of osd.2"),
        "{refused:?}"
    );
    assert!(ceph.lock().unwrap().osds[&2].is_in);
    // Check mode does not refuse, because the successor may not have been created yet.
    let predicted =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args(existing)), true)));
    assert!(!predicted.contains_key("refusals"), "{predicted:?}");
}

#[test]
fn successor_existing_is_stored_under_its_former_name() {
    for value in ["existing", "there"] {
        let parsed = invocation(&MODULE, args(json!({ "successor": value })));
        assert_eq!(json!(parsed.args::<spec::Args>().unwrap().successor), "there", "{value}");
    }
}

#[test]
fn running_osd_is_kept_if_its_replicas_cannot_be_moved_elsewhere() {
    let (fake, ceph) = node(FakeCeph::new(3, 3));
    let before = state(&fake);
    for (successor, remedy) in
        [("none", "add OSDs on another node first"), ("later", "systemctl stop ceph-osd@2")]
    {
        let refused = call(&fake, json!({ "successor": successor }));
        assert!(refused.contains_key("refusals"), "{successor}: {refused:?}");
        let text = refused["refusals"][0].as_str().unwrap();
        assert!(text.starts_with("[ceph-hosts]") && text.contains(remedy), "{text}");
    }
    assert_unchanged(&fake, &before);
    // An OSD that is down serves no data, so it can be removed.
    ceph.lock().unwrap().osds.get_mut(&2).unwrap().status = "down";
    let result = call(&fake, json!({"successor": "later"}));
    assert_eq!(result.get("is_done"), Some(&json!(true)), "{result:?}");
    assert_eq!(ceph.lock().unwrap().osds[&2].status, "destroyed");
    assert!(!is_disk_wiped(&fake), "the old disk must not be wiped");
}

#[test]
fn earlier_crashes_of_an_osd_do_not_prevent_its_successor_from_starting() {
    let (fake, ceph) = node(FakeCeph {
        start_limited_units: vec!["ceph-osd@2.service", "ceph-osd@7.service"],
        ..FakeCeph::new(3, 3)
    });
    ceph.lock().unwrap().osds.get_mut(&2).unwrap().status = "down";
    let result = call(&fake, json!({"successor": "now"}));
    assert_eq!(result.get("is_done"), Some(&json!(true)), "{result:?}");
    assert_eq!(ceph.lock().unwrap().start_limited_units, ["ceph-osd@7.service"]);
}

#[test]
fn database_disk_is_wiped_for_reuse_by_the_next_osd() {
    for successor in ["none", "now"] {
        let (fake, ceph) = node(FakeCeph { has_database: true, ..FakeCeph::new(4, 3) });
        std::fs::write(fake.path("/dev/sdc"), vec![7; 3 << 20]).unwrap();
        assert_eq!(call(&fake, json!({ "successor": successor }))["is_done"], true);
        assert!(std::fs::read(fake.path("/dev/sdc")).unwrap().iter().all(|byte| *byte == 0), "{successor}");
        assert_eq!(
            is_disk_wiped(&fake),
            successor == "none",
            "the old disk must be wiped only if there is no successor"
        );
        drop(ceph);
    }
}

#[test]
fn reserved_id_is_released_on_permanent_removal() {
    let (fake, ceph) = node(FakeCeph::new(4, 3));
    ceph.lock().unwrap().osds.get_mut(&2).unwrap().status = "destroyed";
    assert_eq!(call(&fake, json!({"successor": "later"}))["changed"], false);
    let result = call(&fake, json!({}));
    assert_eq!(result["did"], json!(["destroy osd.2"]), "{result:?}");
    assert!(!ceph.lock().unwrap().osds.contains_key(&2));
}

#[test]
fn osds_and_daemons_of_a_lost_node_are_removed() {
    let lost_args = json!({"osds": [], "lost": "pve4"});
    let (fake, ceph) =
        node(FakeCeph { monitors: vec!["pve1", "pve2", "pve3", "pve4"], ..FakeCeph::new(4, 3) });
    let before = state(&fake);
    let refused = call(&fake, lost_args.clone());
    let refusal = refused["refusals"][0].as_str().unwrap();
    assert!(refusal.starts_with("[ceph-node] pve4 is not lost: it still runs osd.3, mon.pve4"), "{refusal}");
    assert_unchanged(&fake, &before);

    ceph.lock().unwrap().osds.get_mut(&3).unwrap().status = "down";
    ceph.lock().unwrap().offline_monitor = Some("pve4");
    let result = call(&fake, lost_args.clone());
    assert_eq!(result["msg"], "removed the Ceph entries for pve4: osd.3, the monitor", "{result:?}");
    let final_state = ceph.lock().unwrap();
    assert_eq!((final_state.osds.len(), final_state.monitors.len(), final_state.hosts.len()), (3, 3, 3));
    drop(final_state);
    let rerun = call(&fake, lost_args);
    assert_eq!((&rerun["changed"], &rerun["is_done"]), (&json!(false), &json!(true)), "{rerun:?}");
}

#[test]
fn rerun_completes_the_removal_after_a_kill_at_any_command() {
    for kill_point in 1.. {
        let (fake, ceph) = node(FakeCeph::new(4, 3));
        let run_removal =
            |node: &Node| run_module(run, node, &invocation(&MODULE, args(json!({"successor": "now"}))));
        if killed_at(&fake, kill_point, run_removal).is_some() {
            assert!(kill_point > 15);
            break;
        }
        let result = call(&fake, json!({"successor": "now"}));
        assert_eq!(result["is_done"], true, "killed at {kill_point}: {result:?}");
        assert_eq!(ceph.lock().unwrap().osds[&2].status, "destroyed", "killed at {kill_point}");
    }
}

#[test]
fn destroy_is_refused_for_a_wrong_fsid_external_hosts_or_guest_disks() {
    let (fake, _) = node(FakeCeph { monitors: vec!["pve1", "storage7"], ..FakeCeph::new(3, 3) });
    fake.write("/etc/pve/storage.cfg", "rbd: ceph-vm\n\tpool ceph-vm\n\tcontent images\n");
    fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi0: ceph-vm:vm-100-disk-0,size=4G\n");
    fake.write("/etc/pve/nodes/pve1/qemu-server/101.conf", "unused0: ceph-vm:vm-101-disk-0\n");
    fake.write(
        "/etc/pve/nodes/pve1/qemu-server/102.conf",
        "memory: 64\n\n[old]\nscsi0: ceph-vm:vm-102-disk-0\n",
    );
    let before = state(&fake);
    let refused = call(&fake, json!({"fsid": "2"}));
    let refusals = refused["refusals"].as_array().unwrap();
    assert!(
        refusals[0].as_str().unwrap().contains("the fsid of this Ceph cluster is 1, not 2"),
        "{refusals:?}"
    );
    assert!(
        refusals[1].as_str().unwrap().contains("Ceph also runs on hosts outside this cluster (storage7)"),
        "{refusals:?}"
    );
    assert!(refusals[2].as_str().unwrap().contains("and snapshots: 100, 101, 102."), "{refusals:?}");
    assert_unchanged(&fake, &before);
}

#[test]
fn destroy_is_refused_for_everything_else_that_stores_data_on_ceph() {
    let storages = "cephfs: files\n\tcontent backup\n\ndir: inside\n\tpath /mnt/pve/files/vms\n\n\
                    rbd: named\n\tmonhost mon-a\n\tpool p\n\ndir: beside\n\tpath /mnt/pve/files2\n";
    for (path, text, expected) in [
        ("nodes/pve1/lxc/100.conf", "mp0: /mnt/pve/files/data,mp=/data\n", Some("snapshots: 100.")),
        ("nodes/pve1/qemu-server/101.conf", "scsi0: inside:101/vm-101-disk-0.raw\n", Some("snapshots: 101.")),
        ("nodes/pve1/qemu-server/102.conf", "scsi0: named:vm-102-disk-0\n", Some("snapshots: 102.")),
        ("jobs.cfg", "vzdump: night\n\tschedule 2:00\n\tall 1\n\tstorage files\n", Some("backup job night")),
        ("nodes/pve1/lxc/103.conf", "rootfs: beside:103/a.raw\nmp0: /mnt/pve/files2,mp=/a\n", None),
    ] {
        let (fake, _) = node(FakeCeph::new(3, 3));
        fake.machine().names.insert("mon-a".into(), vec!["10.88.0.11".into()]);
        fake.write("/etc/pve/storage.cfg", storages);
        fake.write(&format!("/etc/pve/{path}"), text);
        let request = destroy::Request { fsid: "1".into(), ..Default::default() };
        let mut problems = destroy::problems(&fake.node(), &request).unwrap();
        problems.retain(|problem| problem.starts_with("[ceph-guests]"));
        assert_eq!(problems.len(), usize::from(expected.is_some()), "{path}: {problems:?}");
        assert!(problems.concat().contains(expected.unwrap_or_default()), "{problems:?}");
    }
}

#[test]
fn files_left_by_pveceph_purge_are_removed_with_the_last_monitor() {
    let (fake, answers) = fake::ceph::member(20);
    for kind in ["osd", "mgr", "mds"] {
        std::fs::remove_dir_all(fake.path(&format!("/var/lib/ceph/{kind}"))).unwrap();
    }
    let last_monitor_answers = json!({
        "mon dump": {"mons": [{"name": "pve1"}]}, "fs ls": [], "osd pool ls detail": [], "osd tree": {},
        "quorum_status": {}, "node ls": {}, "config-key ls": [],
    });
    *answers.lock().unwrap() = last_monitor_answers;
    let leftover_files = [
        "/etc/pve/ceph.conf",
        "/etc/pve/priv/ceph.client.admin.keyring",
        "/etc/pve/priv/cephx-key-migration.json",
    ];
    fake.write(leftover_files[0], "[global]\n\tfsid = 1\n\tmon_host = fd00::1\n");
    leftover_files[1..].iter().for_each(|path| fake.write(path, "{}"));
    fake.answer("pvesh get /nodes/pve1/disks/list --skipsmart 1 --output-format json", 0, "[]");
    fake.on(|machine, cmd| {
        (cmd.line() == "pveceph purge").then(|| {
            std::fs::remove_dir_all(machine.path("/var/lib/ceph/mon")).unwrap();
            let stderr = "Foreign MON address in ceph.conf. Keeping config & keyrings\n".to_owned();
            Ok(Output { code: Some(0), stdout: String::new(), stderr })
        })
    });
    let result = call(&fake, json!({"fsid": "1"}));
    assert_eq!(result.get("did"), Some(&json!(["forget Ceph"])), "{result:?}");
    assert_eq!(leftover_files.map(|path| fake.path(path).exists()), [false; 3]);
}
