//! Tests the maintenance plan against literal guest configurations.

use fake::golden;
use formats::capacity::{NodeCapacity, StorageSpace};
use formats::corosync_conf::CorosyncConf;
use formats::guest_config;
use formats::ha_config::rules;
use formats::mappings::Mappings;
use formats::replication::Job;
use formats::storages::Storages;
use observe::membership_state::MembershipState;
use tools::guests::Kind;
use tools::ha_manager::Status;

use super::facts::{Facts, Guest};
use super::{MovedGuest, Request, plan, plan_return};

const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver x\n\tcontent images,rootdir\n\nnfs: half\n\tserver x\n\tcontent images,rootdir\n\tnodes pve2,pve3\n";

fn guest(vmid: u32, config: &str) -> Guest {
    let syntax = if config.contains("rootfs") || config.contains("lxc.") { Kind::Lxc } else { Kind::Qemu };
    Guest { vmid, config: guest_config::parse(syntax, config), ..Guest::default() }
}

/// Returns the jobs that replicate guest 1 to these nodes.
fn jobs_to(targets: &[&str]) -> Vec<Job> {
    let job = |(number, target): (usize, &&str)| Job {
        id: format!("1-{number}"),
        vmid: 1,
        target: (*target).to_owned(),
        is_enabled: true,
        ..Job::default()
    };
    targets.iter().enumerate().map(job).collect()
}

/// Returns the facts for pve3, which runs these guests in a three-node cluster.
fn facts(guests: Vec<Guest>) -> Facts {
    let conf = CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    let mut membership = MembershipState::from_conf(&conf);
    membership.is_quorate = true;
    membership.online = ["pve1", "pve2", "pve3"].map(str::to_owned).into();
    let mut facts = Facts { own_name: "pve3".to_owned(), guests, membership, ..Facts::default() };
    facts.capabilities.storages = Storages::parse(STORAGES);
    capacity_of(&mut facts, "pve1").memory = Some(4096);
    capacity_of(&mut facts, "pve2").memory = Some(3000);
    facts
}

fn capacity_of<'f>(facts: &'f mut Facts, name: &str) -> &'f mut NodeCapacity {
    facts.capabilities.capacities.entry(name.to_owned()).or_default()
}

fn word_list(text: &str) -> Option<Vec<String>> {
    Some(text.split_whitespace().map(str::to_owned).collect())
}

fn describe_plan(facts: &Facts, request: &Request) -> Vec<String> {
    match plan(facts, request) {
        Ok(plan) => plan.report,
        Err(findings) => findings.iter().map(ToString::to_string).collect(),
    }
}

#[test]
fn guests_migrate_to_the_node_with_the_most_available_memory() {
    let guests = vec![
        guest(1, "memory: 1024\nscsi0: nas:1/a"),
        guest(2, "memory: 2048\nname: db\nscsi0: nas:2/a"),
        guest(3, "memory: 1500"),
    ];
    assert_eq!(
        describe_plan(&facts(guests), &Request::default()),
        ["VM 2 (db) migrates to pve1", "VM 3 migrates to pve2", "VM 1 migrates to pve1"]
    );
}

#[test]
fn unmovable_guests_are_reported_and_only_shut_down_on_request() {
    let guests = vec![
        guest(1, "hostpci0: 0000:01:00.0"),
        guest(2, "scsi0: local:2/a"),
        guest(3, "ide2: local:iso/a.iso,media=cdrom"),
        guest(4, "lock: backup"),
        guest(5, "memory: 9000"),
        guest(6, "scsi0: nas:6/a"),
    ];
    let facts = facts(guests);
    let findings = plan(&facts, &Request::default()).unwrap_err();
    assert_eq!(findings.len(), 5);
    let text = describe_plan(&facts, &Request::default()).join("\n");
    for expected in [
        "VM 1 cannot be migrated: it uses hostpci0",
        "local storage local: set pve_maintenance_local_disks",
        "eject the image",
        "(backup)",
        "4096 MiB available",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let request = Request { shut_down: vec![1, 3, 4, 5, 6], local_disks: true, ..Request::default() };
    let plan = plan(&facts, &request).unwrap();
    assert_eq!(plan.stops.iter().map(|stop| stop.vmid).collect::<Vec<_>>(), [5, 1, 3, 4]);
    // Guest 6 may be shut down, but is migrated because it can be.
    assert_eq!(plan.moves.iter().map(|moved| moved.vmid).collect::<Vec<_>>(), [2, 6]);
}

#[test]
fn local_volumes_in_a_snapshot_prevent_migration() {
    let image = "ide2: none,media=cdrom\n\n[clean]\nide2: local:iso/a.iso,media=cdrom\n";
    let disk = "scsi0: local:4/a\n\n[clean]\nscsi0: local:4/a\n";
    let facts = facts(vec![guest(3, image), guest(4, disk)]);
    let request = Request { local_disks: true, ..Request::default() };
    let lines = describe_plan(&facts, &request);
    assert!(
        lines[0]
            .contains("VM 3 cannot be migrated: one of its snapshots has a CD image on local storage local"),
        "{lines:?}"
    );
    assert!(
        lines[1].contains("VM 4 cannot be migrated: it has snapshots of disks on local storage local"),
        "{lines:?}"
    );
}

#[test]
fn maintenance_is_refused_when_quorum_depends_on_the_node() {
    let mut facts = facts(Vec::new());
    facts.membership.online.remove("pve1");
    let text = describe_plan(&facts, &Request::default()).join("");
    assert!(text.contains("without pve3, the other nodes would lose quorum: bring pve1 online"), "{text}");
    let request = Request { ignore: vec!["quorum-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
    facts.membership.is_quorate = false;
    assert!(describe_plan(&facts, &request)[0].contains("no quorum"));
}

#[test]
fn quorum_refusal_has_the_remedy_of_the_forecast() {
    let mut facts = facts(Vec::new());
    facts.membership.nodes[2].votes = 3;
    let text = describe_plan(&facts, &Request::default()).join("");
    assert!(text.contains("give pve3 1 vote instead of 3") && !text.contains("quorum device"), "{text}");
}

#[test]
fn quorum_device_counts_only_if_it_votes_on_the_node_that_remains() {
    let mut conf =
        CorosyncConf::parse(&golden::file_in("08-add-success/pve1-files/corosync-conf-pve")).unwrap();
    conf.set_qdevice("10.88.0.30");
    let online = ["pve1", "pve2"].map(str::to_owned).into();
    let membership = MembershipState { online, is_quorate: true, ..MembershipState::from_conf(&conf) };
    let mut facts = Facts { own_name: "pve2".to_owned(), membership, ..Facts::default() };
    assert!(plan(&facts, &Request::default()).is_ok());
    facts.without_device.insert("pve1".to_owned());
    let text = describe_plan(&facts, &Request::default()).join("");
    assert!(text.contains("the quorum device does not vote on pve1"), "{text}");
}

#[test]
fn quorum_check_assumes_all_out_of_service_nodes_are_powered_off() {
    let mut facts = facts(Vec::new());
    facts.out_of_service = vec!["pve2".to_owned()];
    assert!(
        describe_plan(&facts, &Request::default())[0]
            .starts_with("[maintenance-forecast] pve2 is already out of service")
    );
    let request = Request { ignore: vec!["maintenance-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
    // The node itself is already out of service when its maintenance is resumed.
    facts.out_of_service = vec!["pve3".to_owned()];
    assert!(plan(&facts, &Request::default()).is_ok());
}

#[test]
fn replicated_guest_migrates_to_its_replication_target() {
    let mut facts =
        facts(vec![guest(1, "memory: 64\nscsi0: nas:1/a\nide0: local:1/vm-1-cloudinit,media=cdrom")]);
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
    facts.capabilities.jobs = jobs_to(&["pve2"]);
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.capabilities.jobs = jobs_to(&["pve9"]);
    assert!(
        describe_plan(&facts, &Request::default())[0].contains("it is not replicated to any available node")
    );
}

#[test]
fn maintenance_is_refused_when_ceph_depends_on_the_node() {
    let mut facts = facts(Vec::new());
    facts.ceph_blockers = vec!["3 PGs would be inactive".to_owned()];
    assert!(describe_plan(&facts, &Request::default())[0].contains("(3 PGs would be inactive)"));
    let request = Request { ignore: vec!["ceph-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
}

#[test]
fn node_in_maintenance_is_not_a_migration_target() {
    let mut facts = facts(vec![guest(1, "scsi0: half:1/a")]);
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.in_maintenance = vec!["pve2".to_owned()];
    assert!(describe_plan(&facts, &Request::default())[0].contains("(pve1 lacks storage half)"));
    facts.out_of_service = vec!["pve2".to_owned()];
    assert!(
        describe_plan(&facts, &Request::default())
            .concat()
            .contains("it could migrate if pve2 were in service")
    );
}

#[test]
fn ha_moves_its_guests_if_its_rules_allow_a_target() {
    let mut facts = facts(vec![guest(100, "scsi0: nas:1/a")]);
    let service = ("pve3".to_owned(), "started".to_owned());
    facts.ha = Some(Status { services: [("vm:100".to_owned(), service)].into(), ..Status::default() });
    let preference_rule = "node-affinity: one\n\tnodes pve3:2\n\tresources vm:100\n";
    facts.rules = rules(preference_rule.as_bytes());
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 100 is moved by HA"]);
    let strict_rules = format!(
        "{preference_rule}\tstrict 1\n\nnode-affinity: two\n\tnodes pve1\n\tresources vm:9\n\tstrict 1\n"
    );
    facts.rules = rules(strict_rules.as_bytes());
    assert!(describe_plan(&facts, &Request::default())[0].contains("the HA rules do not allow it to run"));
    // Once vm:7 and vm:8 are placed, every other node runs a resource from which vm:100 must be kept apart.
    facts.rules = rules(b"resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:7,vm:8\n");
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 100 is moved by HA"]);
    let services = &mut facts.ha.as_mut().unwrap().services;
    for (sid, node) in [("vm:7", "pve1"), ("vm:8", "pve2")] {
        services.insert(sid.to_owned(), (node.to_owned(), "started".to_owned()));
    }
    assert!(describe_plan(&facts, &Request::default())[0].contains("the HA rules do not allow it to run"));
    // A stopped resource does not occupy its node.
    let services = &mut facts.ha.as_mut().unwrap().services;
    services.insert("vm:8".to_owned(), ("pve2".to_owned(), "stopped".to_owned()));
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 100 is moved by HA"]);
    let services = &mut facts.ha.as_mut().unwrap().services;
    services.insert("vm:8".to_owned(), ("pve2".to_owned(), "started".to_owned()));
    // A shutdown is refused, because HA might force the VM off.
    let request = Request { shut_down: vec![100], ..Request::default() };
    assert!(describe_plan(&facts, &request)[0].contains("ha-manager set vm:100 --state ignored"));
    facts.rules.clear();
    facts.ha.as_mut().unwrap().services.insert("vm:100".to_owned(), ("pve3".to_owned(), "error".to_owned()));
    assert!(describe_plan(&facts, &Request::default())[0].contains("has given up on it"));
    facts
        .ha
        .as_mut()
        .unwrap()
        .services
        .insert("vm:100".to_owned(), ("pve3".to_owned(), "started".to_owned()));
    facts.ha.as_mut().unwrap().is_disarmed = true;
    assert!(describe_plan(&facts, &Request::default())[0].contains("arm-ha"));
}

/// Returns a container with this configuration.
fn container(vmid: u32, config: &str) -> Guest {
    Guest { kind: Kind::Lxc, ..guest(vmid, config) }
}

/// Returns the facts of a node with this one guest, which is optionally managed by HA.
fn facts_with(guest: Guest, is_managed: bool) -> Facts {
    let sid = guest.sid();
    let mut facts = facts(vec![guest]);
    facts.capabilities.storages = Storages::parse(&format!(
        "{STORAGES}\nlvmthin: thin\n\tvgname pve\n\nzfspool: tank\n\tpool tank\n\nnfs: disks\n\tserver x\n\tcontent images\n\nnfs: off\n\tserver x\n\tdisable\n"
    ));
    let service = ("pve3".to_owned(), "started".to_owned());
    facts.ha = is_managed.then(|| Status { services: [(sid, service)].into(), ..Status::default() });
    for (name, interfaces, snippets) in [("pve1", "lo vmbr0", "local:snippets/a.sh"), ("pve2", "vmbr0", "")] {
        let capacity = capacity_of(&mut facts, name);
        (capacity.interfaces, capacity.snippets) = (word_list(interfaces), word_list(snippets));
    }
    let pci = "gpu\n\tlive-migration-capable 1\n\tmap id=1,node=pve1\n\tmap id=1,node=pve2\n\nnic\n\tmap id=2,node=pve1\n";
    facts.capabilities.mappings = Mappings::parse(pci, "", "");
    facts
}

#[test]
fn guests_that_proxmox_ve_cannot_migrate_are_refused() {
    type GuestFactory = fn(u32, &str) -> Guest;
    let (vm, ct): (GuestFactory, GuestFactory) = (guest, container);
    let cases: [(GuestFactory, &str, &str); 16] = [
        (
            ct,
            "rootfs: thin:vm-1-disk-0\n\n[clean]\nrootfs: thin:vm-1-disk-0\n",
            "it has snapshots of disks on local storage thin",
        ),
        (
            vm,
            "scsi0: thin:vm-1-disk-0\n\n[clean]\nscsi0: thin:vm-1-disk-0\n",
            "it has snapshots of disks on local storage thin",
        ),
        (
            vm,
            "scsi0: nas:1/a\n\n[clean]\nscsi0: thin:vm-1-disk-0\n",
            "it has snapshots of disks on local storage thin",
        ),
        (vm, "scsi0: tank:base-9-disk-0/vm-1-disk-0\n", "scsi0 is a linked clone on local storage tank"),
        (
            ct,
            "rootfs: tank:basevol-9-disk-0/subvol-1-disk-0\n",
            "rootfs is a linked clone on local storage tank",
        ),
        (
            ct,
            "rootfs: nas:1/a\nunused0: tank:basevol-9-disk-0/subvol-1-disk-0\n",
            "unused0 is a linked clone on local storage tank",
        ),
        (vm, "net0: virtio=1,bridge=vmbr7\n", "pve1 lacks vmbr7; pve2 lacks vmbr7"),
        (ct, "net0: name=eth0,bridge=vmbr7\n", "pve1 lacks vmbr7; pve2 lacks vmbr7"),
        (vm, "hookscript: local:snippets/b.sh\n", "pve1 lacks local:snippets/b.sh"),
        (
            vm,
            "vga: qxl,clipboard=vnc\n",
            "prevents migration before machine version 10.1, and its machine version is unknown",
        ),
        (vm, "ivshmem: size=32\n", "it uses ivshmem: size=32 on this node"),
        (vm, "hostpci0: mapping=nic\n", "it uses hostpci0: mapping=nic on this node"),
        (
            ct,
            "lxc.mount.entry: /dev/ttyUSB0 dev/ttyUSB0 none bind\n",
            "it uses lxc.mount.entry: /dev/ttyUSB0 on this node",
        ),
        (vm, "scsi0: nas:1/a\n\n[PENDING]\nide2: local:iso/a.iso,media=cdrom\n", "a pending change has a CD"),
        (ct, "rootfs: disks:1/a\n", "disks, which no longer allows that content type: add rootdir"),
        (vm, "scsi0: half:1/a\nunused0: gone:1/b\n", "it uses storage gone, which does not exist"),
    ];
    let request = Request { local_disks: true, ..Request::default() };
    for (make_guest, config, expected) in cases {
        for is_managed in [false, true] {
            let message = describe_plan(&facts_with(make_guest(1, config), is_managed), &request).join("\n");
            assert!(message.contains(expected), "{config}: {message}");
        }
    }
}

#[test]
fn guest_migrates_if_another_node_provides_what_it_needs() {
    let request = Request { local_disks: true, ..Request::default() };
    let describe_guest = |guest: Guest| describe_plan(&facts_with(guest, false), &request).join("\n");
    assert_eq!(describe_guest(guest(1, "hookscript: local:snippets/a.sh\n")), "VM 1 migrates to pve1");
    assert_eq!(
        describe_guest(guest(1, "hostpci0: mapping=gpu\nnet0: virtio=1,bridge=vmbr0\n")),
        "VM 1 migrates to pve1"
    );
    let with_snapshot =
        container(1, "rootfs: tank:subvol-1-disk-0\n\n[clean]\nrootfs: tank:subvol-1-disk-0\n");
    assert_eq!(describe_guest(with_snapshot), "container 1 migrates to pve1, where it is restarted");
    let with_bind_mount =
        container(1, "rootfs: nas:1/a\nlxc.mount.entry: /mnt/pve/half/films films none bind\n");
    assert!(describe_guest(with_bind_mount).contains("migrates to pve2"));
    let clipboard =
        Guest { machine_type: Some("pc-q35-10.1+pve0".into()), ..guest(1, "vga: qxl,clipboard=vnc\n") };
    assert_eq!(describe_guest(clipboard), "VM 1 migrates to pve1");
}

#[test]
fn local_disks_are_only_copied_with_permission() {
    let mut facts = facts_with(guest(1, "scsi0: thin:vm-1-disk-0\n"), true);
    assert!(
        describe_plan(&facts, &Request::default())[0]
            .contains("HA would copy them: set pve_maintenance_local_disks")
    );
    let request = Request { local_disks: true, ..Request::default() };
    assert_eq!(describe_plan(&facts, &request), ["VM 1 is moved by HA"]);
    // If the target has a replica, only the changes since the last replication are copied.
    facts.capabilities.jobs = jobs_to(&["pve2"]);
    for request in [&request, &Request::default()] {
        let refusal = describe_plan(&facts, request).concat();
        assert!(
            refusal.contains("pve1, which is not a replication target") && !refusal.contains("local_disks"),
            "{refusal}"
        );
    }
    facts.rules = rules(b"node-affinity: one\n\tnodes pve2\n\tresources vm:1\n");
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 is moved by HA"]);
    facts.ha = None;
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
}

#[test]
fn memory_is_also_checked_for_ha_guests() {
    let mut facts = facts_with(guest(1, "memory: 9000\n"), true);
    let lines = describe_plan(&facts, &Request::default());
    assert!(
        lines[0].starts_with(
            "[memory-forecast] VM 1 needs 9000 MiB of memory, but no other node has more than 4096 MiB available"
        ),
        "{lines:?}"
    );
    let request = Request { ignore: vec!["memory-forecast".to_owned()], ..Request::default() };
    assert_eq!(describe_plan(&facts, &request), ["VM 1 is moved by HA"]);
    // The memory that the HA guest takes is not available to the next guest.
    facts.guests = vec![guest(1, "memory: 4000\n"), guest(2, "memory: 3500\n")];
    assert!(describe_plan(&facts, &Request::default())[0].contains(
        "VM 2 cannot be migrated: it needs 3500 MiB of memory, but no other node has more than 3000"
    ));
    assert_eq!(describe_plan(&facts, &request).len(), 2);
}

#[test]
fn problems_that_the_proxmox_ve_disk_scan_would_find_are_reported_up_front() {
    let request = Request { local_disks: true, ..Request::default() };
    for (config, expected) in [
        (
            "scsi0: nas:1/a\n\n[clean]\nide2: cdrom,media=cdrom\n",
            "one of its snapshots uses ide2: cdrom on this node",
        ),
        ("scsi0: nas:1/a\n\n[PENDING]\nscsi1: /dev/sdb\n", "a pending change uses scsi1: /dev/sdb"),
        ("scsi0: thin:vm-7-disk-0\n", "its disk scsi0 on local storage thin is named after guest 7"),
        ("scsi0: off:1/a\n", "it uses storage off, which is disabled or restricted to other nodes"),
        ("lock: backup\n", "remove the lock with \"qm unlock 1\""),
        ("args: -device vfio-pci,host=01:00.0\n", "it uses args: vfio-pci on this node"),
        ("args: -drive file=/srv/a.img\n", "it uses args: /srv/a.img on this node"),
    ] {
        for is_managed in [false, true] {
            let facts = facts_with(guest(1, config), is_managed);
            let message = describe_plan(&facts, &request).join("\n");
            assert!(message.contains(expected) && !message.contains("lacks"), "{config}: {message}");
        }
    }
}

#[test]
fn local_tpm_state_and_cloud_init_drive_do_not_prevent_migration() {
    let config = "scsi0: nas:1/a\ntpmstate0: thin:vm-1-disk-1,size=4M\nide0: thin:vm-1-cloudinit,media=cdrom\n\n[clean]\nscsi0: nas:1/a\nide0: \
                 thin:vm-1-cloudinit,media=cdrom\n";
    assert_eq!(
        describe_plan(&facts_with(guest(1, config), false), &Request::default()),
        ["VM 1 migrates to pve1"]
    );
}

#[test]
fn vm_only_migrates_to_a_node_with_a_compatible_cpu() {
    let mut facts = facts_with(guest(1, "cpu: host\nscsi0: nas:1/a\n"), false);
    capacity_of(&mut facts, "pve1").processor = word_list("GenuineIntel aes popcnt sse4_1 sse4_2 ssse3");
    capacity_of(&mut facts, "pve2").processor = word_list("GenuineIntel aes avx2 vaes");
    capacity_of(&mut facts, "pve3").processor = word_list("GenuineIntel aes avx2");
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    // The VM would see additional CPU features on pve2, which it would lose when it migrates back.
    let with_return = Request { migrates_back: true, ..Request::default() };
    assert!(
        describe_plan(&facts, &with_return)[0]
            .contains("migrates back from pve2, because pve3 lacks the CPU flags vaes")
    );
    let ignoring_check = Request { ignore: vec!["processor-forecast".to_owned()], ..with_return };
    assert_eq!(describe_plan(&facts, &ignoring_check), ["VM 1 migrates to pve2"]);
    capacity_of(&mut facts, "pve2").processor = word_list("AuthenticAMD aes avx2");
    assert!(describe_plan(&facts, &Request::default())[0].contains(
        "(pve1 lacks the CPU flags avx2 (cpu: host); pve2 lacks a CPU made by GenuineIntel (cpu: host))"
    ));
    facts.guests = vec![guest(1, "cores: 8\nsockets: 2\nscsi0: nas:1/a\n")];
    (capacity_of(&mut facts, "pve1").cpus, capacity_of(&mut facts, "pve2").cpus) = (Some(8), Some(16));
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "cpu: x86-64-v2-AES\nscsi0: nas:1/a\n")];
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
    facts.guests = vec![guest(1, "cpu: EPYC\nscsi0: nas:1/a\n")];
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "cpu: x86-64-v4\nscsi0: nas:1/a\n")];
    assert!(describe_plan(&facts, &Request::default())[0].contains("avx512vl (cpu: x86-64-v4)"));
}

#[test]
fn container_migrates_to_a_node_that_has_its_id_ranges() {
    let config = "rootfs: nas:1/a\nlxc.idmap: u 0 100000 1000\nlxc.idmap: u 1000 1000 1\nlxc.idmap: u 1001 101001 64535\n";
    let mut facts = facts_with(container(1, config), false);
    for (name, extra_range) in [("pve1", ""), ("pve2", "u:1000:1"), ("pve3", "u:1000:1")] {
        capacity_of(&mut facts, name).id_ranges = word_list(&format!("u:100000:65536 {extra_range}"));
    }
    assert_eq!(
        describe_plan(&facts, &Request::default()),
        ["container 1 migrates to pve2, where it is restarted"]
    );
    capacity_of(&mut facts, "pve2").id_ranges = word_list("u:100000:65536");
    assert!(describe_plan(&facts, &Request::default())[0].contains("pve2 lacks root:1000:1 in /etc/subuid"));
}

#[test]
fn guest_that_hosts_the_controller_is_never_stopped() {
    let nic = "net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:02,ip=dhcp\n";
    let mut facts = facts_with(container(1, &format!("rootfs: nas:1/a\n{nic}")), true);
    facts.controller.addresses = vec!["10.0.0.5".to_owned(), "bc:24:11:00:00:02".to_owned()];
    assert!(describe_plan(&facts, &Request::default())[0].contains("run the playbook from another host"));
    let request = Request { shut_down: vec![1], ..Request::default() };
    assert!(
        describe_plan(&facts, &request)[0].contains("cannot be shut down, because this playbook runs in it")
    );
    // A VM keeps running during its migration.
    facts.guests = vec![guest(1, "net0: virtio=BC:24:11:00:00:02,bridge=vmbr0\n")];
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
}

#[test]
fn guests_stay_within_their_major_release_during_an_upgrade() {
    let mut facts = facts(vec![guest(1, "memory: 1024")]);
    let mut describe_with_releases = |releases: [u32; 3], request: &Request| {
        for (name, release) in ["pve1", "pve2", "pve3"].into_iter().zip(releases) {
            capacity_of(&mut facts, name).release = Some(release);
        }
        describe_plan(&facts, request).concat()
    };
    assert_eq!(describe_with_releases([9, 8, 8], &Request::default()), "VM 1 migrates to pve2");
    assert!(
        describe_with_releases([8, 8, 9], &Request::default())
            .contains("to pve1, which runs a different major release of Proxmox VE")
    );
    let request = Request { ignore: vec!["release-forecast".to_owned()], ..Request::default() };
    assert_eq!(describe_with_releases([9, 9, 8], &request), "VM 1 migrates to pve1");
}

/// Gives a node the active storages `nas` and `thin`. The latter has 100 GiB, of which `free` GiB are free.
fn set_thin_pool(facts: &mut Facts, name: &str, free: u64) {
    let spaces =
        [("nas", StorageSpace::default()), ("thin", StorageSpace { total: 100 << 10, free: free << 10 })];
    capacity_of(facts, name).storages = Some(spaces.map(|(id, space)| (id.to_owned(), space)).into());
}

#[test]
fn copied_disks_must_not_fill_the_target_pool() {
    let guest_with_disk = |vmid| guest(vmid, &format!("scsi0: thin:vm-{vmid}-disk-0,size=30G\n"));
    let (mut facts, request) =
        (facts_with(guest_with_disk(1), false), Request { local_disks: true, ..Request::default() });
    set_thin_pool(&mut facts, "pve1", 40);
    set_thin_pool(&mut facts, "pve2", 40);
    facts.guests.push(guest_with_disk(2));
    assert_eq!(describe_plan(&facts, &request), ["VM 1 migrates to pve1", "VM 2 migrates to pve2"]);
    facts.guests.push(guest_with_disk(3));
    let refusal = describe_plan(&facts, &request).concat();
    assert!(
        refusal.contains(
            "VM 3 cannot be migrated: its disks on thin need 30720 MiB, but pve1 can spare only 5120 MiB"
        ),
        "{refusal}"
    );
    assert_eq!(
        describe_plan(&facts, &Request { ignore: vec!["space-forecast".to_owned()], ..request.clone() })
            .len(),
        3
    );
    // HA may select either node, so both need enough space.
    let mut managed = facts_with(guest_with_disk(1), true);
    set_thin_pool(&mut managed, "pve2", 34);
    assert!(describe_plan(&managed, &request)[0].contains("pve2 can spare"));
}

#[test]
fn disks_are_not_copied_to_a_configured_but_inactive_storage() {
    let mut facts = facts_with(guest(1, "scsi0: tank:vm-1-disk-0\n"), false);
    set_thin_pool(&mut facts, "pve1", 99);
    assert_eq!(
        describe_plan(&facts, &Request { local_disks: true, ..Request::default() }),
        ["VM 1 migrates to pve2"]
    );
}

#[test]
fn free_huge_pages_only_count_for_guests_that_use_them() {
    let mut facts = facts(vec![guest(1, "hugepages: 1024\nmemory: 8192\n")]);
    capacity_of(&mut facts, "pve2").huge_pages = 8192;
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "memory: 8192\n")];
    assert!(plan(&facts, &Request::default()).is_err());
}

#[test]
fn vm_prefers_a_node_with_its_snippets_and_otherwise_gets_a_warning() {
    let mut facts = facts_with(
        guest(1, "cicustom: user=local:snippets/u.yml\nide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\n"),
        false,
    );
    let warnings = plan(&facts, &Request::default()).unwrap().warnings;
    assert_eq!(
        warnings,
        ["VM 1 can run on pve1, but cannot be restarted there without local:snippets/u.yml"]
    );
    capacity_of(&mut facts, "pve2").snippets = word_list("local:snippets/u.yml");
    let plan = plan(&facts, &Request::default()).unwrap();
    assert_eq!((plan.moves[0].to.as_str(), plan.warnings.len()), ("pve2", 0));
}

#[test]
fn target_of_a_failing_replication_job_is_rejected() {
    let mut facts = facts_with(guest(1, "scsi0: tank:vm-1-disk-0\n"), false);
    facts.capabilities.jobs = jobs_to(&["pve1", "pve2"]);
    capacity_of(&mut facts, "pve3").stale_replicas.insert("1-0".to_owned(), "fails".to_owned());
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.capabilities.jobs.pop();
    assert!(
        describe_plan(&facts, &Request::default())[0]
            .contains("its replication job 1-0 fails: repair the job first")
    );
}

#[test]
fn refusal_names_the_replication_target_that_lacks_the_pool() {
    let mut facts = facts_with(guest(1, "scsi0: tank:vm-1-disk-0\n"), false);
    facts.capabilities.jobs = jobs_to(&["pve2"]);
    capacity_of(&mut facts, "pve2").storages = Some([].into());
    let refusal = describe_plan(&facts, &Request::default()).concat();
    let expected =
        "the target of its replication job 1-0, pve2, lacks storage tank (not active on that node)";
    assert!(refusal.contains(expected), "{refusal}");
}

#[test]
fn negative_node_affinity_is_honoured_and_unknown_settings_are_refused() {
    let mut facts = facts_with(guest(1, "hookscript: local:snippets/a.sh\n"), true);
    facts.rules =
        rules(b"node-affinity: away\n\taffinity negative\n\tnodes pve2\n\tresources vm:1\n\tstrict 1\n");
    assert_eq!(describe_plan(&facts, &Request::default()), ["VM 1 is moved by HA"]);
    facts.rules.extend(rules(b"rack-affinity: racks\n\tresources vm:1\n"));
    assert!(
        describe_plan(&facts, &Request::default())[0]
            .contains("its HA rule racks has the type rack-affinity")
    );
    facts.guests[0].config.unknown_keys.push("warp0".to_owned());
    assert!(describe_plan(&facts, &Request::default())[0].contains("it has warp0, which this version"));
    assert!(
        plan(&facts, &Request { ignore: vec!["unknown-settings".to_owned()], ..Request::default() }).is_ok()
    );
}

#[test]
fn migration_back_is_checked_like_the_outbound_migration() {
    let mut facts = facts_with(
        guest(1, "cpu: host\nnet0: virtio=1,bridge=vmbr7\nscsi0: thin:vm-1-disk-0,size=30G\n"),
        false,
    );
    set_thin_pool(&mut facts, "pve1", 20);
    capacity_of(&mut facts, "pve1").processor = word_list("GenuineIntel aes");
    capacity_of(&mut facts, "pve3").processor = word_list("GenuineIntel aes avx2");
    let moved_guests = [MovedGuest { vmid: 1, ..MovedGuest::default() }];
    let refused = plan_return(&facts, &Request::default(), "pve1", &moved_guests);
    assert_eq!(refused.remaining_guests, [1]);
    for expected in ["VM 1 stays on pve3", "avx2", "vmbr7", "pve_maintenance_local_disks=true", "can spare"] {
        assert!(refused.obstacles[0].contains(expected), "{expected}: {:?}", refused.obstacles);
    }
    capacity_of(&mut facts, "pve1").interfaces = word_list("vmbr7");
    let ignore = word_list("processor-forecast space-forecast").unwrap();
    let allowed = Request { local_disks: true, ignore, ..Request::default() };
    assert_eq!(plan_return(&facts, &allowed, "pve1", &moved_guests).report, ["VM 1 migrates back to pve1"]);
}

#[test]
fn disks_on_a_storage_with_specific_content_types_can_migrate() {
    let container = Guest { kind: Kind::Lxc, ..guest(2, "rootfs: nas:2/a") };
    let mut facts = facts(vec![guest(1, "scsi0: nas:1/a"), container]);
    let mut refusals = |content: &str| {
        facts.capabilities.storages =
            Storages::parse(&format!("nfs: nas\n\tserver x\n\tcontent {content}\n"));
        let lines = describe_plan(&facts, &Request::default()).join("\n");
        ["images", "rootdir"].map(|content| lines.contains(&format!("add {content} to the storage's")))
    };
    assert_eq!(refusals("vm-vol,ct-vol"), [false, false]);
    assert_eq!(refusals("images,rootdir"), [false, false]);
    assert_eq!(refusals("vm-state,ct-vol"), [true, false]);
    assert_eq!(refusals("vm-vol"), [false, true]);
}

#[test]
fn guest_with_a_unique_id_avoids_nodes_that_would_drop_it() {
    let with_uid = "meta: ctime=1,rtime=2,uid=abcdefghijklmnopqrst";
    let describe = |config: &str, versions: [&str; 3]| {
        let mut facts = facts(vec![guest(1, config)]);
        for (name, version) in ["pve1", "pve2", "pve3"].into_iter().zip(versions) {
            capacity_of(&mut facts, name).keeps_guest_uid = Some(guest_config::keeps_uid(version));
        }
        describe_plan(&facts, &Request::default()).concat()
    };
    assert_eq!(describe(with_uid, ["9.2.32", "9.2.33", "9.3.1"]), "VM 1 migrates to pve2");
    assert!(describe(with_uid, ["9.2.4", "9.1.10", "9.3.1"]).contains("unique ID: update pve1 first"));
    assert_eq!(describe("meta: ctime=1", ["9.2.4", "9.2.4", "9.3.1"]), "VM 1 migrates to pve1");
    assert_eq!(describe(with_uid, ["9.2.4"; 3]), "VM 1 migrates to pve1");
}

mod zfs;
