//! Tests setting up Ceph on a node with a fake `pveceph`. As with the real program, `pool create` exits with 0 even
//! when it fails.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::sync::{Arc, Mutex};

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const DISK: &str = "/dev/disk/by-id/ata-Disk_1";
const DPKG_STATUS: &str = "/var/lib/dpkg/status";

/// The state of the fake Ceph cluster.
#[derive(Default)]
struct FakeCeph {
    mon: Vec<&'static str>,
    mgr: Vec<&'static str>,
    osds: Vec<u32>,
    pools: Vec<Value>,
    refuses_pools: bool,
    forbids_single_replica: bool,
    /// The manually set device class of osd.0.
    class: Option<&'static str>,
}

impl FakeCeph {
    fn run(&mut self, machine: &mut fake::Machine, line: &str) -> Option<Output> {
        let args: Vec<&str> = line.split(' ').collect();
        let option = |name: &str| args.iter().position(|arg| *arg == name).map(|index| args[index + 1]);
        let respond =
            |value: Value| Some(Output { code: Some(0), stdout: value.to_string(), stderr: String::new() });
        let host = |ids: &[&str]| if ids.is_empty() { json!({}) } else { json!({"pve1": ids}) };
        let osds = || if self.osds.is_empty() { json!({}) } else { json!({"pve1": self.osds}) };
        if line.starts_with("env ") && line.contains("pveceph install") {
            let mut status = machine.read(DPKG_STATUS);
            for name in ["ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume"] {
                status += &format!("\nPackage: {name}\nStatus: install ok installed\nVersion: 19.2.3-pve1\n");
            }
            machine.write(DPKG_STATUS, status);
        } else if line.contains(" quorum_status ") {
            return respond(json!({"quorum_names": self.mon}));
        } else if line.contains(" node ls ") {
            return respond(
                json!({"mon": host(&self.mon), "mgr": host(&self.mgr), "mds": {}, "osd": osds()}),
            );
        } else if line.contains(" config get mon mon_allow_pool_size_one") {
            return respond(json!(!self.forbids_single_replica));
        } else if line.contains(" config-key ls ") {
            return respond(json!([]));
        } else if line.contains(" config-key set ") {
            return respond(json!({}));
        } else if line.contains(" osd tree ") {
            let osd =
                |class| json!({"id": 0, "type": "osd", "status": "up", "reweight": 1, "device_class": class});
            return respond(json!({"nodes": self.class.iter().map(osd).collect::<Vec<_>>()}));
        } else if line.contains(" osd crush rule dump ") {
            return respond(json!([{"rule_id": 0, "steps": [{"op": "take", "item_name": "default~fast"}]}]));
        } else if line.contains(" osd pool ls detail ") {
            return respond(json!(self.pools));
        } else if line.starts_with("pveceph init ") {
            let text = format!("[global]\n\tfsid = 1\n\tpublic_network = {}\n", option("--network").unwrap());
            machine.write("/etc/pve/ceph.conf", text);
        } else if line == "pveceph mon create" {
            (self.mon, self.mgr) = (vec!["pve1"], vec!["pve1"]);
            let text = machine.read("/etc/pve/ceph.conf") + "\tmon_host = 10.88.0.11\n";
            machine.write("/etc/pve/ceph.conf", text);
            machine.write("/var/lib/ceph/mon/ceph-pve1/keyring", "");
            machine.write("/var/lib/ceph/mgr/ceph-pve1/keyring", "");
        } else if line.starts_with("pveceph osd create ") {
            self.osds.push(u32::try_from(self.osds.len()).unwrap());
        } else if line.starts_with("pvesh get /nodes/pve1/disks/list ") {
            return respond(
                json!([{"devpath": "/dev/sdb", "size": 1 << 20, "osdid-list": self.osds, "osdid": -1}]),
            );
        } else if line.starts_with("pveceph pool create ") && !self.refuses_pools {
            let number = |name: &str| option(name).unwrap().parse::<u32>().unwrap();
            self.pools.push(
                json!({"pool_name": args[3], "size": number("--size"), "min_size": number("--min_size"),
                                   "pg_autoscale_mode": option("--pg_autoscale_mode")}),
            );
            machine.write("/etc/pve/storage.cfg", format!("rbd: {0}\n\tpool {0}\n", args[3]));
        } else if line.starts_with("pveceph pool set ") {
            self.pools[0]["size"] = json!(option("--size").unwrap().parse::<u32>().unwrap());
        } else if !line.starts_with("pveceph ") && !line.starts_with("wipefs ") {
            return None;
        }
        let stderr = if self.refuses_pools { "error with 'osd pool create': too many PGs" } else { "" };
        Some(Output { code: Some(0), stdout: String::new(), stderr: stderr.to_owned() })
    }
}

fn node() -> (Fake, Arc<Mutex<FakeCeph>>) {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
    std::fs::create_dir_all(fake.path("/dev/disk/by-id")).unwrap();
    File::create(fake.path("/dev/sdb")).unwrap().set_len(1 << 20).unwrap();
    symlink("../../sdb", fake.path(DISK)).unwrap();
    let ceph = Arc::new(Mutex::new(FakeCeph::default()));
    let cluster = ceph.clone();
    fake.on(move |machine, cmd| cluster.lock().unwrap().run(machine, &cmd.line()).map(Ok));
    (fake, ceph)
}

fn full_setup() -> Value {
    json!({"cluster_name": "oracle", "repository": "auto", "network": "10.88.0.0/24", "services": ["mon", "mgr"], "osds": [DISK],
           "pools": [{"name": "vm", "size": 1, "min_size": 1}]})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn full_setup_is_idempotent() {
    let (fake, _) = node();
    let before = state(&fake);
    let predicted =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, full_setup()), true)));
    assert_eq!(predicted["changed"], true, "{predicted:?}");
    assert_unchanged(&fake, &before);
    let expected_steps = json!([
        "install Ceph's packages",
        "write ceph.conf",
        "make a monitor",
        "make a manager",
        format!("make an OSD of {DISK}"),
        "make pool vm"
    ]);
    let result = call(&fake, full_setup());
    assert_eq!(result["did"], expected_steps, "{result:?}");
    let calls = fake.calls();
    assert!(
        calls.iter().any(|call| call.contains("pveceph install --repository no-subscription")),
        "{calls:?}"
    );
    let rerun = call(&fake, full_setup());
    assert_eq!(
        (&rerun["changed"], &rerun["msg"]),
        (&json!(false), &json!("Ceph on pve1 is already configured as requested"))
    );
}

#[test]
fn failed_pool_creation_is_reported_despite_exit_status_zero() {
    let (fake, ceph) = node();
    let mut args = full_setup();
    args["pools"] = json!([]);
    call(&fake, args);
    ceph.lock().unwrap().refuses_pools = true;
    let failed = call(&fake, full_setup());
    let msg = failed["msg"].as_str().unwrap();
    assert!(msg.contains("the pool vm was not created: error with 'osd pool create': too many PGs"), "{msg}");
    ceph.lock().unwrap().refuses_pools = false;
    assert_eq!(call(&fake, full_setup())["did"], json!(["make pool vm"]));
    let mut larger = full_setup();
    larger["pools"][0]["size"] = json!(2);
    larger["pools"][0]["min_size"] = json!(2);
    let result = fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, larger), true)));
    assert_eq!(result["did"], json!(["set size 2, min_size 2 of pool vm"]));
    // The pool keeps its single replica if no size is specified.
    let mut without_size = full_setup();
    without_size["pools"] = json!([{"name": "vm"}]);
    assert_eq!(
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, without_size), true)))["changed"],
        false
    );
}

#[test]
fn manager_that_does_not_start_is_reported_with_its_log() {
    let (fake, ceph) = node();
    call(&fake, full_setup());
    ceph.lock().unwrap().mgr.clear();
    std::fs::remove_dir_all(fake.path("/var/lib/ceph/mgr/ceph-pve1")).unwrap();
    let failed = call(&fake, full_setup());
    let msg = failed["msg"].as_str().unwrap();
    assert!(msg.contains("the manager on pve1 to start (see journalctl -u ceph-mgr@pve1.service)"), "{msg}");
}

#[test]
fn metadata_server_gets_a_prefix_if_the_node_name_starts_with_a_digit() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve").replace("pve1", "1pve");
    let fake = Fake::member("1pve", "10.88.0.11", &conf);
    let mut ceph = FakeCeph::default();
    fake.on(move |machine, cmd| ceph.run(machine, &cmd.line()).map(Ok));
    fake.write("/etc/pve/ceph.conf", "[global]\n\tfsid = 1\n\tmon_host = 10.88.0.12\n");
    let failed = call(&fake, json!({"cluster_name": "oracle", "repository": "auto", "services": ["mds"]}));
    // The fake starts no metadata server, so the message shows which unit was expected.
    let msg = failed["msg"].as_str().unwrap();
    assert!(msg.contains("(see journalctl -u ceph-mds@mds-1pve.service)"), "{msg}");
    assert!(fake.calls().iter().any(|call| call == "pveceph mds create --name mds-1pve"));
}

#[test]
fn disk_with_data_is_refused_and_left_unchanged() {
    let (fake, _) = node();
    std::fs::write(fake.path("/dev/sdb"), [vec![0; 5000], b"precious".to_vec(), vec![0; 1 << 20]].concat())
        .unwrap();
    let before = std::fs::read(fake.path("/dev/sdb")).unwrap();
    let refused = call(&fake, json!({"cluster_name": "oracle", "osds": [DISK]}));
    let msg = refused["msg"].as_str().unwrap();
    assert!(
        msg.contains("is not empty: there is data on it, without a known signature (at byte 5000)"),
        "{msg}"
    );
    assert!(!fake.calls().iter().any(|call| call.starts_with("pveceph")));
    assert_eq!(std::fs::read(fake.path("/dev/sdb")).unwrap(), before);
}

#[test]
fn failed_osd_creation_reports_its_cause_and_the_next_run_reuses_the_disk() {
    let (fake, _) = node();
    let mut is_first = true;
    fake.on(move |machine, cmd| {
        if cmd.line() == "ceph-volume lvm zap --destroy /dev/sdb" {
            return Some(Ok(Output { code: Some(0), ..Output::default() }));
        }
        (cmd.line().starts_with("pveceph osd create") && std::mem::take(&mut is_first)).then(|| {
            machine.write("/dev/sdb", vec![7; 1 << 20]);
            let stdout = "Running command: ceph-authtool --add-key AQ==\n stderr: -1 bluestore _read_fsid unparsable uuid\n \
                          stderr: mkfs failed: (5) Input/output error\n\
                          --> Was unable to complete a new OSD, will rollback changes\n stderr: purged osd.0\n";
            let stderr = "command 'ceph-volume lvm create' failed: exit code 1\n";
            Ok(Output { code: Some(255), stdout: stdout.to_owned(), stderr: stderr.to_owned() })
        })
    });
    let msg = call(&fake, full_setup())["msg"].to_string();
    assert!(
        msg.contains("osd create failed: stderr: mkfs failed: (5) Input/output error | command 'ceph-volume"),
        "{msg}"
    );
    let rerun = call(&fake, full_setup());
    assert_eq!(
        rerun.get("did"),
        Some(&json!([format!("make an OSD of {DISK}"), "make pool vm"])),
        "{rerun:?}"
    );
}

#[test]
fn replacement_osd_inherits_the_device_class() {
    let (fake, ceph) = node();
    let mut args = full_setup();
    (args["osds"], args["pools"]) = (json!([]), json!([]));
    call(&fake, args);
    ceph.lock().unwrap().class = Some("fast");
    ceph.lock().unwrap().pools = vec![json!({"pool_name": "vm", "size": 1, "crush_rule": 0})];
    let result = call(&fake, json!({"cluster_name": "oracle", "osds": [DISK], "replaces": [0]}));
    assert_eq!(result["did"], json!([format!("make an OSD of {DISK}")]), "{result:?}");
    let calls = fake.calls();
    assert!(
        calls.iter().any(|call| call == "pveceph osd create /dev/sdb --crush-device-class fast"),
        "{calls:?}"
    );
}

#[test]
fn osd_disk_cannot_be_its_own_database_device() {
    let (fake, ceph) = node();
    let mut args = full_setup();
    args["osds"] = json!([{"device": DISK, "db_device": DISK}]);
    let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
    assert!(msg.contains("and the database device of the same OSD"), "{msg}");
    assert!(ceph.lock().unwrap().osds.is_empty());
}

#[test]
fn rerun_completes_the_setup_after_a_kill_at_any_command() {
    for kill_point in 1.. {
        let (fake, ceph) = node();
        if killed_at(&fake, kill_point, |node| run_module(run, node, &invocation(&MODULE, full_setup())))
            .is_some()
        {
            assert!(kill_point > 10);
            break;
        }
        let result = call(&fake, full_setup());
        assert!(result.get("failed").is_none(), "killed at {kill_point}: {result:?}");
        assert_eq!(call(&fake, full_setup())["changed"], false, "killed at {kill_point}");
        let ceph = ceph.lock().unwrap();
        assert_eq!((ceph.osds.len(), ceph.pools.len()), (1, 1), "killed at {kill_point}");
    }
}

#[test]
fn reinstalled_node_activates_its_osds_and_warns_about_missing_disks() {
    let (fake, ceph) = node();
    call(&fake, full_setup());
    ceph.lock().unwrap().osds = vec![0, 1];
    let volume = |uuid| json!([{"tags": {"ceph.osd_fsid": uuid}}]);
    // The volume of osd.1 belongs to another Ceph cluster.
    fake.answer(
        "ceph-volume lvm list --format json",
        0,
        &json!({"0": volume("a"), "1": volume("x")}).to_string(),
    );
    fake.answer("ceph-volume raw list --format json", 0, "{}");
    let cluster = ceph.clone();
    fake.on(move |machine, cmd| {
        let response = match cmd.line() {
            line if line.contains(" osd dump ") => {
                json!({"osds": [{"osd": 0, "uuid": "a"}, {"osd": 1, "uuid": "b"}]})
            }
            line if line.contains(" auth get mgr.pve1") || line.contains("ceph-osd@0") => json!({}),
            line if line == "ceph-volume lvm activate 0 a" => {
                machine.write("/var/lib/ceph/osd/ceph-0/block", "");
                cluster.lock().unwrap().class = Some("hdd");
                json!({})
            }
            _ => return None,
        };
        Some(Ok(Output { code: Some(0), stdout: response.to_string(), stderr: String::new() }))
    });
    let args = json!({"cluster_name": "oracle", "reinstalled": true});
    let result = call(&fake, args.clone());
    assert_eq!(result["msg"], "completed on pve1: bring osd.0 back");
    assert!(result["warnings"].to_string().contains("osd.1 was not found on any disk of pve1"), "{result:?}");
    assert_eq!(call(&fake, args)["changed"], false);
}

const STAGED_KEY: &str = r#"{"staged": {"client.admin": {}}}"#;

#[test]
fn no_monitor_is_added_while_a_client_has_two_keys() {
    let (fake, _) = node();
    fake.write(crate::keys::JOURNAL, STAGED_KEY);
    let msg = call(&fake, full_setup())["msg"].to_string();
    assert!(
        msg.contains("pve1 would get a monitor while client.admin has both an old and a new key"),
        "{msg}"
    );
    assert!(!fake.calls().iter().any(|line| line.contains("pveceph")));
    let mut args = full_setup();
    args["ignore"] = json!(["ceph-staged-keys"]);
    assert_eq!(call(&fake, args).get("failed"), None);
    // The monitor exists now.
    assert_eq!(call(&fake, full_setup())["changed"], false);
}

#[test]
fn monitor_is_restored_during_a_key_migration_only_if_it_keeps_both_keys_valid() {
    let (fake, _) = node();
    let mut args = full_setup();
    (args["osds"], args["pools"]) = (json!([]), json!([]));
    call(&fake, args);
    std::fs::remove_dir_all(fake.path("/var/lib/ceph/mon")).unwrap();
    fake.write(crate::keys::JOURNAL, STAGED_KEY);
    let query =
        "ceph-conf --conf /etc/pve/ceph.conf --show-config-value mon_auth_client_pending_key_auto_promote";
    for (code, steps) in [(1, json!([])), (0, json!(["bring mon.pve1 back"]))] {
        fake.answer(query, code, "");
        let preview = with_check_mode(
            invocation(&MODULE, json!({"cluster_name": "oracle", "reinstalled": true})),
            true,
        );
        let result = Value::from(fields(run_module(run, &fake.node(), &preview)));
        assert_eq!(result["did"], steps, "{result}");
        assert_eq!(
            result["warnings"].to_string().contains("mon.pve1 was not restored"),
            code == 1,
            "{result}"
        );
    }
}

#[test]
fn requested_release_is_installed_even_if_pveceph_marks_it_experimental() {
    for release in ["tentacle", "umbrella"] {
        let (fake, _) = node();
        call(&fake, json!({"cluster_name": "oracle", "repository": "manual", "version": release}));
        let options = format!("--version {release} --allow-experimental 1");
        assert!(fake.calls().iter().any(|line| line.ends_with(&options)), "{release}");
    }
}

#[test]
fn automatic_repository_keeps_a_mirror() {
    for (host, repository) in
        [("mirror.example.org", "manual"), ("enterprise.proxmox.com", "no-subscription")]
    {
        let (fake, _) = node();
        let source = format!(
            "Types: deb\nURIs: https://{host}/debian/ceph-squid\nSuites: trixie\nComponents: enterprise\n"
        );
        fake.write("/etc/apt/sources.list.d/ceph.sources", source);
        call(&fake, json!({"cluster_name": "oracle", "repository": "auto"}));
        assert!(
            fake.calls().iter().any(|line| line.ends_with(&format!("--repository {repository}"))),
            "{host}"
        );
    }
}

#[test]
fn name_of_an_external_storage_is_refused_before_any_change() {
    let (fake, _) = node();
    fake.write("/etc/pve/storage.cfg", "rbd: vm\n\tmonhost 10.99.0.1\n\tpool vm\n");
    let refused = call(&fake, full_setup());
    assert!(refused["msg"].as_str().unwrap().contains("another storage is already named vm"), "{refused:?}");
    assert!(!fake.calls().iter().any(|line| line.contains("pveceph")), "{:?}", fake.calls());
}

#[test]
fn first_monitor_waits_until_monitors_of_a_purged_ceph_are_discarded() {
    let (fake, _) = node();
    let mut refusals = 0..2;
    fake.on(move |_, cmd| {
        let stderr = "Could not connect to ceph cluster despite configured monitors\n".to_owned();
        let is_early = cmd.line() == "pveceph mon create" && refusals.next().is_some();
        is_early.then_some(Ok(Output { code: Some(255), stdout: String::new(), stderr }))
    });
    let result = call(&fake, full_setup());
    assert!(result.get("did").is_some_and(|steps| steps[2] == "make a monitor"), "{result:?}");
}

#[test]
fn daemon_that_pveceph_has_not_created_is_not_awaited() {
    let (fake, _) = node();
    fake.answer("pveceph mon create", 255, "monitor address '10.88.0.11' already in use");
    let result = call(&fake, full_setup());
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("pveceph mon create failed: monitor address '10.88.0.11' already in use"), "{msg}");
    assert_eq!(fake.calls().iter().rfind(|line| line.contains("ceph ")).unwrap(), "pveceph mon create");
}

#[test]
fn inactive_new_storage_causes_a_warning() {
    for (state, warns) in [("active", false), ("inactive", true)] {
        let (fake, _) = node();
        fake.answer("pvesm status", 0, &format!("vm rbd {state} 9 0 9 0.00%\n"));
        let result = Value::from(call(&fake, full_setup())).to_string();
        assert_eq!(result.contains("the new storage vm may not work"), warns, "{result}");
    }
}

#[test]
fn single_replica_is_refused_before_the_pool_exists_and_set_once_ceph_allows_it() {
    let (fake, ceph) = node();
    let cluster = ceph.clone();
    // `pveceph` never confirms a size of 1. It creates the pool, and stops before it adds the storage.
    fake.on(move |machine, cmd| {
        let line = cmd.line();
        if line.starts_with("pveceph pool create ") {
            cluster.lock().unwrap().pools = vec![json!({"pool_name": "vm", "size": 3, "min_size": 1})];
        } else if line.ends_with(" osd pool set vm size 1 --yes-i-really-mean-it") {
            cluster.lock().unwrap().pools[0]["size"] = json!(1);
        } else if line.starts_with("pvesm add rbd vm ") {
            machine.write("/etc/pve/storage.cfg", "rbd: vm\n\tpool vm\n");
        } else if !line.starts_with("pveceph pool set ") {
            return None;
        }
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    ceph.lock().unwrap().forbids_single_replica = true;
    let msg = call(&fake, full_setup())["msg"].to_string();
    assert!(msg.contains("ceph config set mon mon_allow_pool_size_one true"), "{msg}");
    assert!(ceph.lock().unwrap().pools.is_empty());
    ceph.lock().unwrap().forbids_single_replica = false;
    let result = call(&fake, full_setup());
    assert_eq!(result.get("did"), Some(&json!(["make pool vm"])), "{result:?}");
    assert_eq!(call(&fake, full_setup())["changed"], false);
}

#[test]
fn pool_creation_fails_if_ceph_rejects_a_setting() {
    let (fake, ceph) = node();
    fake.on(move |_, cmd| {
        cmd.line().starts_with("pveceph pool ").then(|| {
            ceph.lock().unwrap().pools = vec![json!({"pool_name": "vm", "size": 3, "min_size": 2})];
            Ok(Output { code: Some(0), stdout: String::new(), stderr: "Could not set: size\n".to_owned() })
        })
    });
    let mut args = full_setup();
    args["pools"] = json!([{"name": "vm", "size": 4}]);
    let msg = call(&fake, args)["msg"].to_string();
    assert!(msg.contains("Ceph rejected the pool settings: Could not set: size"), "{msg}");
}
