//! What becomes of the guests, by literal configurations.

use fake::golden;
use formats::corosync_conf::CorosyncConf;
use formats::guest_config;
use formats::ha_config::parse;
use formats::replication::jobs;
use formats::capacity::{NodeCapacity, StorageSpace};
use observe::membership_state::MembershipState;
use tools::guests::Kind;
use tools::ha_manager::Status;

use super::facts::{Facts, Guest};
use super::{Moved, Request, plan, plan_return};

const STORAGES: &str =
    "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver x\n\nnfs: half\n\tserver x\n\tnodes pve2,pve3\n";

fn guest(vmid: u32, config: &str) -> Guest {
    Guest { vmid, config: guest_config::parse(config), ..Guest::default() }
}

/// pve3 of three, with these guests.
fn facts(guests: Vec<Guest>) -> Facts {
    let conf = CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")).unwrap();
    let mut standing = MembershipState::from_conf(&conf);
    standing.is_quorate = true;
    standing.online = ["pve1", "pve2", "pve3"].map(str::to_owned).into();
    let mut facts = Facts { own: "pve3".to_owned(), guests, standing, ..Facts::default() };
    STORAGES.clone_into(&mut facts.supplies.storages);
    room(&mut facts, "pve1").memory = Some(4096);
    room(&mut facts, "pve2").memory = Some(3000);
    facts
}

fn room<'f>(facts: &'f mut Facts, name: &str) -> &'f mut NodeCapacity {
    facts.supplies.rooms.entry(name.to_owned()).or_default()
}

fn words(text: &str) -> Option<Vec<String>> {
    Some(text.split_whitespace().map(str::to_owned).collect())
}

fn describe(facts: &Facts, request: &Request) -> Vec<String> {
    match plan(facts, request) {
        Ok(plan) => plan.report,
        Err(faults) => faults.iter().map(ToString::to_string).collect(),
    }
}

#[test]
fn guests_go_where_there_is_most_memory_left() {
    let guests = vec![
        guest(1, "memory: 1024\nscsi0: nas:1/a"),
        guest(2, "memory: 2048\nname: db\nscsi0: nas:2/a"),
        guest(3, "memory: 1500"),
    ];
    assert_eq!(
        describe(&facts(guests), &Request::default()),
        ["VM 2 (db) migrates to pve1", "VM 3 migrates to pve2", "VM 1 migrates to pve1"]
    );
}

#[test]
fn whoever_can_t_move_is_named_and_shut_down_only_when_asked() {
    let guests = vec![
        guest(1, "hostpci0: 0000:01:00.0"),
        guest(2, "scsi0: local:2/a"),
        guest(3, "ide2: local:iso/a.iso,media=cdrom"),
        guest(4, "lock: backup"),
        guest(5, "memory: 9000"),
        guest(6, "scsi0: nas:6/a"),
    ];
    let facts = facts(guests);
    let faults = plan(&facts, &Request::default()).unwrap_err();
    assert_eq!(faults.len(), 5);
    let text = describe(&facts, &Request::default()).join("\n");
    for part in [
        "VM 1 can't move: it uses hostpci0",
        "is local: pve_maintenance_local_disks",
        "eject it",
        "(backup)",
        "4096 MiB left",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let request = Request { shut_down: vec![1, 3, 4, 5, 6], local_disks: true, ..Request::default() };
    let plan = plan(&facts, &request).unwrap();
    assert_eq!(plan.stops.iter().map(|stop| stop.vmid).collect::<Vec<_>>(), [5, 1, 3, 4]);
    // It was named, and can move all the same.
    assert_eq!(plan.moves.iter().map(|one| one.vmid).collect::<Vec<_>>(), [2, 6]);
}

#[test]
fn what_a_snapshot_has_keeps_a_guest_too() {
    let image = "ide2: none,media=cdrom\n\n[clean]\nide2: local:iso/a.iso,media=cdrom\n";
    let disk = "scsi0: local:4/a\n\n[clean]\nscsi0: local:4/a\n";
    let facts = facts(vec![guest(3, image), guest(4, disk)]);
    let request = Request { local_disks: true, ..Request::default() };
    let lines = describe(&facts, &request);
    assert!(lines[0].contains("VM 3 can't move: a snapshot of it has a CD image on local"), "{lines:?}");
    assert!(lines[1].contains("VM 4 can't move: it has snapshots of disks on local"), "{lines:?}");
}

#[test]
fn a_node_that_quorum_hangs_on_stays() {
    let mut facts = facts(Vec::new());
    facts.standing.online.remove("pve1");
    let text = describe(&facts, &Request::default()).join("");
    assert!(
        text.contains("without pve3 the others have 1 of 3 votes, and no quorum: bring pve1 up first"),
        "{text}"
    );
    let request = Request { ignore: vec!["quorum-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
    facts.standing.is_quorate = false;
    assert!(describe(&facts, &request)[0].contains("no quorum"));
}

#[test]
fn nodes_out_of_service_may_be_switched_off_together() {
    let mut facts = facts(Vec::new());
    facts.out_of_service = vec!["pve2".to_owned()];
    assert!(
        describe(&facts, &Request::default())[0].starts_with("[maintenance-forecast] pve2 is out of service")
    );
    let request = Request { ignore: vec!["maintenance-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
    // As where it goes on with this one.
    facts.out_of_service = vec!["pve3".to_owned()];
    assert!(plan(&facts, &Request::default()).is_ok());
}

#[test]
fn a_replicated_guest_goes_where_its_replica_is() {
    let mut facts =
        facts(vec![guest(1, "memory: 64\nscsi0: nas:1/a\nide0: local:1/vm-1-cloudinit,media=cdrom")]);
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
    facts.supplies.jobs = jobs(b"local: 1-0\n\ttarget pve2\n");
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.supplies.jobs = jobs(b"local: 1-0\n\ttarget pve9\n");
    assert!(describe(&facts, &Request::default())[0].contains("no node that is up gets a replica"));
}

#[test]
fn a_node_that_ceph_can_t_do_without_stays() {
    let mut facts = facts(Vec::new());
    facts.ceph = vec!["3 PGs would be inactive".to_owned()];
    assert!(describe(&facts, &Request::default())[0].contains("(3 PGs would be inactive)"));
    let request = Request { ignore: vec!["ceph-forecast".to_owned()], ..Request::default() };
    assert!(plan(&facts, &request).is_ok());
}

#[test]
fn a_node_in_maintenance_gets_no_guest() {
    let mut facts = facts(vec![guest(1, "scsi0: half:1/a")]);
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.in_maintenance = vec!["pve2".to_owned()];
    assert!(describe(&facts, &Request::default())[0].contains("(pve1 lacks storage half)"));
}

#[test]
fn high_availability_takes_its_own_where_its_rules_let_it() {
    let mut facts = facts(vec![guest(100, "scsi0: nas:1/a")]);
    let place = ("pve3".to_owned(), "started".to_owned());
    facts.ha = Some(Status { services: [("vm:100".to_owned(), place)].into(), ..Status::default() });
    let prefers = "node-affinity: one\n\tnodes pve3:2\n\tresources vm:100\n";
    facts.rules = parse(prefers.as_bytes());
    assert_eq!(describe(&facts, &Request::default()), ["VM 100 is moved by high availability"]);
    let strict =
        format!("{prefers}\tstrict 1\n\nnode-affinity: two\n\tnodes pve1\n\tresources vm:9\n\tstrict 1\n");
    facts.rules = parse(strict.as_bytes());
    assert!(describe(&facts, &Request::default())[0].contains("by the rules of high availability"));
    // Every other node has one that it must not meet.
    facts.rules = parse(b"resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:7,vm:8\n");
    assert_eq!(describe(&facts, &Request::default()), ["VM 100 is moved by high availability"]);
    let services = &mut facts.ha.as_mut().unwrap().services;
    for (sid, node) in [("vm:7", "pve1"), ("vm:8", "pve2")] {
        services.insert(sid.to_owned(), (node.to_owned(), "started".to_owned()));
    }
    assert!(describe(&facts, &Request::default())[0].contains("by the rules of high availability"));
    // One that is off takes no place.
    let services = &mut facts.ha.as_mut().unwrap().services;
    services.insert("vm:8".to_owned(), ("pve2".to_owned(), "stopped".to_owned()));
    assert_eq!(describe(&facts, &Request::default()), ["VM 100 is moved by high availability"]);
    let services = &mut facts.ha.as_mut().unwrap().services;
    services.insert("vm:8".to_owned(), ("pve2".to_owned(), "started".to_owned()));
    // It would take its power.
    let request = Request { shut_down: vec![100], ..Request::default() };
    assert!(describe(&facts, &request)[0].contains("ha-manager set vm:100 --state ignored"));
    facts.rules.clear();
    facts.ha.as_mut().unwrap().services.insert("vm:100".to_owned(), ("pve3".to_owned(), "error".to_owned()));
    assert!(describe(&facts, &Request::default())[0].contains("has given up on it"));
    facts
        .ha
        .as_mut()
        .unwrap()
        .services
        .insert("vm:100".to_owned(), ("pve3".to_owned(), "started".to_owned()));
    facts.ha.as_mut().unwrap().is_disarmed = true;
    assert!(describe(&facts, &Request::default())[0].contains("arm-ha"));
}

/// A container on the same node.
fn container(vmid: u32, config: &str) -> Guest {
    Guest { kind: Kind::Lxc, ..guest(vmid, config) }
}

/// The node with this guest, which high availability has or has not.
fn with(guest: Guest, is_managed: bool) -> Facts {
    let sid = guest.sid();
    let mut facts = facts(vec![guest]);
    facts.supplies.storages.push_str("\nlvmthin: thin\n\tvgname pve\n\nzfspool: tank\n\tpool tank\n\nnfs: disks\n\tserver x\n\tcontent images\n");
    let place = ("pve3".to_owned(), "started".to_owned());
    facts.ha = is_managed.then(|| Status { services: [(sid, place)].into(), ..Status::default() });
    for (name, interfaces, snippets) in [("pve1", "lo vmbr0", "local:snippets/a.sh"), ("pve2", "vmbr0", "")] {
        let room = room(&mut facts, name);
        (room.interfaces, room.snippets) = (words(interfaces), words(snippets));
    }
    facts.supplies.mappings.pci =
        "gpu\n\tlive-migration-capable 1\n\tmap id=1,node=pve1\n\tmap id=1,node=pve2\n\nnic\n\tmap id=2,node=pve1\n".into();
    facts
}

#[test]
fn what_proxmox_ve_does_not_move_is_not_planned_as_movable() {
    type Make = fn(u32, &str) -> Guest;
    let (vm, ct): (Make, Make) = (guest, container);
    let cases: [(Make, &str, &str); 16] = [
        (
            ct,
            "rootfs: thin:vm-1-disk-0\n\n[clean]\nrootfs: thin:vm-1-disk-0\n",
            "it has snapshots of disks on thin",
        ),
        (
            vm,
            "scsi0: thin:vm-1-disk-0\n\n[clean]\nscsi0: thin:vm-1-disk-0\n",
            "it has snapshots of disks on thin",
        ),
        (vm, "scsi0: nas:1/a\n\n[clean]\nscsi0: thin:vm-1-disk-0\n", "it has snapshots of disks on thin"),
        (vm, "scsi0: tank:base-9-disk-0/vm-1-disk-0\n", "scsi0 is a linked clone on tank"),
        (ct, "rootfs: tank:basevol-9-disk-0/subvol-1-disk-0\n", "rootfs is a linked clone on tank"),
        (
            ct,
            "rootfs: nas:1/a\nunused0: tank:basevol-9-disk-0/subvol-1-disk-0\n",
            "unused0 is a linked clone on tank",
        ),
        (vm, "net0: virtio=1,bridge=vmbr7\n", "pve1 lacks vmbr7; pve2 lacks vmbr7"),
        (ct, "net0: name=eth0,bridge=vmbr7\n", "pve1 lacks vmbr7; pve2 lacks vmbr7"),
        (vm, "hookscript: local:snippets/b.sh\n", "pve1 lacks local:snippets/b.sh"),
        (
            vm,
            "vga: qxl,clipboard=vnc\n",
            "prevents migration before machine version 10.1, and it runs as an unknown one",
        ),
        (vm, "ivshmem: size=32\n", "it uses ivshmem: size=32 of this node"),
        (vm, "hostpci0: mapping=nic\n", "it uses hostpci0: mapping=nic of this node"),
        (
            ct,
            "lxc.mount.entry: /dev/ttyUSB0 dev/ttyUSB0 none bind\n",
            "it uses lxc.mount.entry: /dev/ttyUSB0 of this node",
        ),
        (vm, "scsi0: nas:1/a\n\n[PENDING]\nide2: local:iso/a.iso,media=cdrom\n", "a pending change has a CD"),
        (ct, "rootfs: disks:1/a\n", "disks, which no longer allows that content type: add rootdir"),
        (vm, "scsi0: half:1/a\nunused0: gone:1/b\n", "storage gone, which it uses, does not exist"),
    ];
    let request = Request { local_disks: true, ..Request::default() };
    for (make, config, text) in cases {
        for is_managed in [false, true] {
            let message = describe(&with(make(1, config), is_managed), &request).join("\n");
            assert!(message.contains(text), "{config}: {message}");
        }
    }
}

#[test]
fn what_another_node_has_keeps_no_guest() {
    let request = Request { local_disks: true, ..Request::default() };
    let to = |guest: Guest| describe(&with(guest, false), &request).join("\n");
    assert_eq!(to(guest(1, "hookscript: local:snippets/a.sh\n")), "VM 1 migrates to pve1");
    assert_eq!(to(guest(1, "hostpci0: mapping=gpu\nnet0: virtio=1,bridge=vmbr0\n")), "VM 1 migrates to pve1");
    let clean = container(1, "rootfs: tank:subvol-1-disk-0\n\n[clean]\nrootfs: tank:subvol-1-disk-0\n");
    assert_eq!(to(clean), "container 1 migrates to pve1, where it is restarted");
    let films = container(1, "rootfs: nas:1/a\nlxc.mount.entry: /mnt/pve/half/films films none bind\n");
    assert!(to(films).contains("migrates to pve2"));
    let clipboard =
        Guest { machine: Some("pc-q35-10.1+pve0".into()), ..guest(1, "vga: qxl,clipboard=vnc\n") };
    assert_eq!(to(clipboard), "VM 1 migrates to pve1");
}

#[test]
fn local_disks_are_copied_by_nobody_unasked() {
    let mut facts = with(guest(1, "scsi0: thin:vm-1-disk-0\n"), true);
    assert!(
        describe(&facts, &Request::default())[0]
            .contains("high availability copies them: pve_maintenance_local_disks")
    );
    let request = Request { local_disks: true, ..Request::default() };
    assert_eq!(describe(&facts, &request), ["VM 1 is moved by high availability"]);
    // To a node with a replica goes only what has changed since.
    facts.supplies.jobs = jobs(b"local: 1-0\n\ttarget pve2\n");
    for request in [&request, &Request::default()] {
        let refusal = describe(&facts, request).concat();
        assert!(
            refusal.contains("pve1, which gets no replica of it") && !refusal.contains("local_disks"),
            "{refusal}"
        );
    }
    facts.rules = parse(b"node-affinity: one\n\tnodes pve2\n\tresources vm:1\n");
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 is moved by high availability"]);
    facts.ha = None;
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
}

#[test]
fn guests_of_high_availability_need_room_as_well() {
    let mut facts = with(guest(1, "memory: 9000\n"), true);
    let first_lines = describe(&facts, &Request::default());
    assert!(
        first_lines[0].starts_with(
            "[memory-forecast] VM 1 has 9000 MiB of memory, and no other node has more than 4096 MiB left"
        ),
        "{first_lines:?}"
    );
    let request = Request { ignore: vec!["memory-forecast".to_owned()], ..Request::default() };
    assert_eq!(describe(&facts, &request), ["VM 1 is moved by high availability"]);
    // What it takes is not there for the next one.
    facts.guests = vec![guest(1, "memory: 4000\n"), guest(2, "memory: 3500\n")];
    assert!(
        describe(&facts, &Request::default())[0]
            .contains("VM 2 can't move: it has 3500 MiB of memory, and no other node has more than 3000")
    );
    assert_eq!(describe(&facts, &request).len(), 2);
}

#[test]
fn what_proxmox_ve_finds_when_it_looks_at_the_disks_is_known_before() {
    let request = Request { local_disks: true, ..Request::default() };
    for (config, text) in [
        (
            "scsi0: nas:1/a\n\n[clean]\nide2: cdrom,media=cdrom\n",
            "a snapshot of it has ide2: cdrom of this node",
        ),
        ("scsi0: nas:1/a\n\n[PENDING]\nscsi1: /dev/sdb\n", "a pending change has scsi1: /dev/sdb"),
        (
            "scsi0: thin:vm-7-disk-0\n",
            "its disk scsi0 on thin, which is local, has the name of a disk of guest 7",
        ),
        ("scsi0: off:1/a\n", "storage off, which it uses, is disabled or not for this node"),
        ("lock: backup\n", "\"qm unlock 1\" removes the lock"),
        ("args: -device vfio-pci,host=01:00.0\n", "it uses args: vfio-pci of this node"),
        ("args: -drive file=/srv/a.img\n", "it uses args: /srv/a.img of this node"),
    ] {
        for is_managed in [false, true] {
            let mut facts = with(guest(1, config), is_managed);
            facts.supplies.storages.push_str("\nnfs: off\n\tserver x\n\tdisable\n");
            let message = describe(&facts, &request).join("\n");
            assert!(message.contains(text) && !message.contains("lacks"), "{config}: {message}");
        }
    }
}

#[test]
fn what_travels_beside_a_machine_keeps_it_not() {
    let small = "scsi0: nas:1/a\ntpmstate0: thin:vm-1-disk-1,size=4M\nide0: thin:vm-1-cloudinit,media=cdrom\n\n[clean]\nscsi0: nas:1/a\nide0: \
                 thin:vm-1-cloudinit,media=cdrom\n";
    assert_eq!(describe(&with(guest(1, small), false), &Request::default()), ["VM 1 migrates to pve1"]);
}

#[test]
fn a_machine_that_sees_its_processor_goes_to_no_lesser_one() {
    let mut facts = with(guest(1, "cpu: host\nscsi0: nas:1/a\n"), false);
    room(&mut facts, "pve1").processor = words("GenuineIntel aes popcnt sse4_1 sse4_2 ssse3");
    room(&mut facts, "pve2").processor = words("GenuineIntel aes avx2 vaes");
    room(&mut facts, "pve3").processor = words("GenuineIntel aes avx2");
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    // It would see more there, and miss that at home.
    let returning = Request { brings_home: true, ..Request::default() };
    assert!(
        describe(&facts, &returning)[0]
            .contains("comes back from pve2, since pve3 lacks the processor's vaes")
    );
    let accepting = Request { ignore: vec!["processor-forecast".to_owned()], ..returning };
    assert_eq!(describe(&facts, &accepting), ["VM 1 migrates to pve2"]);
    room(&mut facts, "pve2").processor = words("AuthenticAMD aes avx2");
    assert!(describe(&facts, &Request::default())[0].contains(
        "(pve1 lacks the processor's avx2 (cpu: host); pve2 lacks a processor of GenuineIntel (cpu: host))"
    ));
    facts.guests = vec![guest(1, "cores: 8\nsockets: 2\nscsi0: nas:1/a\n")];
    (room(&mut facts, "pve1").cpus, room(&mut facts, "pve2").cpus) = (Some(8), Some(16));
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "cpu: x86-64-v2-AES\nscsi0: nas:1/a\n")];
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
    facts.guests = vec![guest(1, "cpu: EPYC\nscsi0: nas:1/a\n")];
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "cpu: x86-64-v4\nscsi0: nas:1/a\n")];
    assert!(describe(&facts, &Request::default())[0].contains("avx512vl (cpu: x86-64-v4)"));
}

#[test]
fn a_container_goes_where_its_ids_are() {
    let config = "rootfs: nas:1/a\nlxc.idmap: u 0 100000 1000\nlxc.idmap: u 1000 1000 1\nlxc.idmap: u 1001 101001 64535\n";
    let mut facts = with(container(1, config), false);
    for (name, own) in [("pve1", ""), ("pve2", "u:1000:1"), ("pve3", "u:1000:1")] {
        room(&mut facts, name).id_ranges = words(&format!("u:100000:65536 {own}"));
    }
    assert_eq!(
        describe(&facts, &Request::default()),
        ["container 1 migrates to pve2, where it is restarted"]
    );
    room(&mut facts, "pve2").id_ranges = words("u:100000:65536");
    assert!(describe(&facts, &Request::default())[0].contains("pve2 lacks root:1000:1 in /etc/subuid"));
}

#[test]
fn the_controller_is_not_stopped() {
    let card = "net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:02,ip=dhcp\n";
    let mut facts = with(container(1, &format!("rootfs: nas:1/a\n{card}")), true);
    facts.controller = vec!["10.0.0.5".to_owned(), "bc:24:11:00:00:02".to_owned()];
    assert!(describe(&facts, &Request::default())[0].contains("run the playbook from another host"));
    let request = Request { shut_down: vec![1], ..Request::default() };
    assert!(describe(&facts, &request)[0].contains("can't be shut down: this playbook runs in it"));
    // A virtual machine runs on while it moves.
    facts.guests = vec![guest(1, "net0: virtio=BC:24:11:00:00:02,bridge=vmbr0\n")];
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve1"]);
}

#[test]
fn in_the_middle_of_an_upgrade_guests_stay_within_their_release() {
    let mut facts = facts(vec![guest(1, "memory: 1024")]);
    let mut with = |releases: [u32; 3], request: &Request| {
        for (name, release) in ["pve1", "pve2", "pve3"].into_iter().zip(releases) {
            room(&mut facts, name).release = Some(release);
        }
        describe(&facts, request).concat()
    };
    assert_eq!(with([9, 8, 8], &Request::default()), "VM 1 migrates to pve2");
    assert!(with([8, 8, 9], &Request::default()).contains("between two releases of Proxmox VE, to pve1"));
    let request = Request { ignore: vec!["release-forecast".to_owned()], ..Request::default() };
    assert_eq!(with([9, 9, 8], &request), "VM 1 migrates to pve1");
}

/// Gives a node the active storages `nas` and `thin`, of which the second has 100 GiB and so many free.
fn thin(facts: &mut Facts, name: &str, free: u64) {
    let spaces = [("nas", StorageSpace::default()), ("thin", StorageSpace { total: 100 << 10, free: free << 10 })];
    room(facts, name).storages = Some(spaces.map(|(id, space)| (id.to_owned(), space)).into());
}

#[test]
fn no_pool_is_filled() {
    let disk = |vmid| guest(vmid, &format!("scsi0: thin:vm-{vmid}-disk-0,size=30G\n"));
    let (mut facts, request) = (with(disk(1), false), Request { local_disks: true, ..Request::default() });
    thin(&mut facts, "pve1", 40);
    thin(&mut facts, "pve2", 40);
    facts.guests.push(disk(2));
    assert_eq!(describe(&facts, &request), ["VM 1 migrates to pve1", "VM 2 migrates to pve2"]);
    facts.guests.push(disk(3));
    let refusal = describe(&facts, &request).concat();
    assert!(
        refusal.contains("VM 3 can't move: its disks on thin have 30720 MiB, and pve1 can spare 5120 MiB"),
        "{refusal}"
    );
    assert_eq!(
        describe(&facts, &Request { ignore: vec!["space-forecast".to_owned()], ..request.clone() }).len(),
        3
    );
    // High availability may choose either.
    let mut managed = with(disk(1), true);
    thin(&mut managed, "pve2", 34);
    assert!(describe(&managed, &request)[0].contains("pve2 can spare"));
}

#[test]
fn a_storage_that_is_listed_and_not_active_takes_no_disk() {
    let mut facts = with(guest(1, "scsi0: tank:vm-1-disk-0\n"), false);
    thin(&mut facts, "pve1", 99);
    assert_eq!(
        describe(&facts, &Request { local_disks: true, ..Request::default() }),
        ["VM 1 migrates to pve2"]
    );
}

#[test]
fn free_huge_pages_are_memory_for_who_takes_them() {
    let mut facts = facts(vec![guest(1, "hugepages: 1024\nmemory: 8192\n")]);
    room(&mut facts, "pve2").huge_pages = 8192;
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.guests = vec![guest(1, "memory: 8192\n")];
    assert!(plan(&facts, &Request::default()).is_err());
}

#[test]
fn a_machine_goes_where_its_snippets_are_or_gets_a_warning() {
    let mut facts = with(
        guest(1, "cicustom: user=local:snippets/u.yml\nide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\n"),
        false,
    );
    let warnings = plan(&facts, &Request::default()).unwrap().warnings;
    assert_eq!(warnings, ["VM 1 can run on pve1, but can't be restarted there without local:snippets/u.yml"]);
    room(&mut facts, "pve2").snippets = words("local:snippets/u.yml");
    let plan = plan(&facts, &Request::default()).unwrap();
    assert_eq!((plan.moves[0].to.as_str(), plan.warnings.len()), ("pve2", 0));
}

#[test]
fn a_job_that_fails_would_fail_the_migration() {
    let mut facts = with(guest(1, "scsi0: tank:vm-1-disk-0\n"), false);
    facts.supplies.jobs = jobs(b"local: 1-0\n\ttarget pve1\n\nlocal: 1-1\n\tdisable 0\n\ttarget pve2\n");
    room(&mut facts, "pve3").stale_replicas.insert("1-0".to_owned(), "fails".to_owned());
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 migrates to pve2"]);
    facts.supplies.jobs.pop();
    assert!(
        describe(&facts, &Request::default())[0].contains("its replication job 1-0 fails: repair that first")
    );
}

#[test]
fn nodes_to_avoid_are_avoided_and_what_is_not_known_is_asked() {
    let mut facts = with(guest(1, "hookscript: local:snippets/a.sh\n"), true);
    facts.rules =
        parse(b"node-affinity: away\n\taffinity negative\n\tnodes pve2\n\tresources vm:1\n\tstrict 1\n");
    assert_eq!(describe(&facts, &Request::default()), ["VM 1 is moved by high availability"]);
    facts.rules.extend(parse(b"rack-affinity: racks\n\tresources vm:1\n"));
    assert!(describe(&facts, &Request::default())[0].contains("its rule racks has the type rack-affinity"));
    facts.guests[0].config.unknown_keys.push("warp0".to_owned());
    assert!(describe(&facts, &Request::default())[0].contains("it has warp0, which this version"));
    assert!(
        plan(&facts, &Request { ignore: vec!["unknown-settings".to_owned()], ..Request::default() }).is_ok()
    );
}

#[test]
fn the_way_back_asks_what_the_way_out_did() {
    let mut facts =
        with(guest(1, "cpu: host\nnet0: virtio=1,bridge=vmbr7\nscsi0: thin:vm-1-disk-0,size=30G\n"), false);
    thin(&mut facts, "pve1", 20);
    room(&mut facts, "pve1").processor = words("GenuineIntel aes");
    room(&mut facts, "pve3").processor = words("GenuineIntel aes avx2");
    let away = [Moved { vmid: 1, ..Moved::default() }];
    let refused = plan_return(&facts, &Request::default(), "pve1", &away);
    assert_eq!(refused.stays, [1]);
    for part in ["VM 1 stays on pve3", "avx2", "vmbr7", "pve_maintenance_local_disks=true", "can spare"] {
        assert!(refused.obstacles[0].contains(part), "{part}: {:?}", refused.obstacles);
    }
    room(&mut facts, "pve1").interfaces = words("vmbr7");
    let ignore = words("processor-forecast space-forecast").unwrap();
    let allowed = Request { local_disks: true, ignore, ..Request::default() };
    assert_eq!(plan_return(&facts, &allowed, "pve1", &away).report, ["VM 1 migrates back to pve1"]);
}
