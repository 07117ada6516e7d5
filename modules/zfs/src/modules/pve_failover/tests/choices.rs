//! Tests of replicas that fall short, and of choosing one by name.

use super::*;

const TWO_DISKS: &str = "scsi0: tank:vm-100-disk-0\nscsi1: tank:vm-100-disk-1\n";
const FIRST: u64 = 1_700_000_000;
const SECOND: u64 = FIRST + 900;

/// The runs whose snapshots a disk has, and the bytes written after them.
type Disk = (&'static [u64], u64);
const OLD: Disk = (&[FIRST], 0);
const NEW: Disk = (&[FIRST, SECOND], 0);

fn listing(disks: &[Disk]) -> String {
    let mut text = "tank\t0\t1\t0\t0\t0\n".to_owned();
    for (number, (runs, written)) in disks.iter().enumerate() {
        let name = format!("tank/vm-100-disk-{number}");
        text += &format!("{name}\t{written}\t2\t0\t0\t0\n");
        for time in *runs {
            text += &format!("{name}@__replicate_100-1_{time}__\t4096\t{time}{number}\t-\t0\t-\n");
        }
    }
    text
}

fn with_disks(config: &str, on_pve1: &[Disk], on_pve2: &[Disk]) -> Fake {
    let fake = cluster("healthy", "healthy");
    fake.write(LOST_CONFIG, config);
    set_changed_at(&fake, LOST_CONFIG, 1_600_000_000);
    let listings = [listing(on_pve1), listing(on_pve2)];
    fake.on(move |_, cmd| {
        let stdout = listings[usize::from(cmd.program == "ssh")].clone();
        cmd.line()
            .contains("volume,snapshot")
            .then(|| Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

/// Returns the message with which the entry is refused.
#[track_caller]
fn refusal(fake: &Fake, entry: &str) -> String {
    let before = state(fake);
    let result = call(fake, json!({"guests": [entry]}), false);
    assert!(result.contains_key("failed"), "{result:?}");
    assert_unchanged(fake, &before);
    result["msg"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_says(text: &str, expected: &[&str]) {
    assert!(expected.iter().all(|part| text.contains(part)), "{text}");
}

fn is_on(fake: &Fake, name: &str) -> bool {
    fake.path(&format!("/etc/pve/nodes/{name}/qemu-server/100.conf")).exists()
}

fn enabled_jobs(fake: &Fake) -> usize {
    observe::replicas::jobs(&fake.node()).unwrap().iter().filter(|job| job.is_enabled).count()
}

#[test]
fn disks_from_different_runs_are_refused_with_every_way_forward() {
    assert_says(
        &refusal(&with_disks(TWO_DISKS, &[OLD, OLD], &[NEW, OLD]), "100"),
        &[
            "tank/vm-100-disk-0 is from 2023-11-14T22:28:20Z, tank/vm-100-disk-1 is from 2023-11-14T22:13:20Z",
            "run \"zfs rollback -r tank/vm-100-disk-0@__replicate_100-1_1700000000__\" on pve2",
            "pve2 has a state of tank/vm-100-disk-0 that this replica lacks",
            "list the guest as 100@pve1",
            "list the guest as 100@pve2",
        ],
    );
}

#[test]
fn the_data_of_a_failed_run_counts_after_its_snapshot_was_deleted() {
    let fake = with_disks(TWO_DISKS, &[], &[(&[FIRST], 4096), OLD]);
    assert_says(&refusal(&fake, "100"), &["tank/vm-100-disk-0 has changed since 2023-11-14T22:13:20Z"]);
}

#[test]
fn a_later_run_counts_even_if_zfs_reports_no_writes_for_it() {
    let fake = with_disks(TWO_DISKS, &[], &[]);
    let stdout = listing(&[NEW, OLD]).replace(&format!("{SECOND}__\t4096"), &format!("{SECOND}__\t0"));
    fake.on(move |_, cmd| {
        let is_listing = cmd.program == "ssh" && cmd.line().contains("volume,snapshot");
        is_listing.then(|| Ok(Output { code: Some(0), stdout: stdout.clone(), stderr: String::new() }))
    });
    assert_says(&refusal(&fake, "100"), &["its disks are from different times"]);
}

#[test]
fn disks_from_one_run_start_and_stay_replicated() {
    let fake = with_disks(TWO_DISKS, &[NEW, OLD], &[NEW, NEW]);
    assert_eq!(call(&fake, json!({"guests": [100]}), false)["changed"], true);
    assert!(is_on(&fake, "pve2") && enabled_jobs(&fake) == 2);
}

#[test]
fn a_replica_that_is_chosen_by_name_starts_and_overwrites_no_other_copy() {
    let fake = with_disks(TWO_DISKS, &[OLD, OLD], &[NEW, OLD]);
    let preview = call(&fake, json!({"guests": ["100@pve1"]}), true);
    assert_eq!(preview["did"][0], "disable replication job 100-0, which would overwrite the copy on pve3");
    assert_eq!(preview["did"][1], "disable replication job 100-1, which would overwrite the copy on pve2");
    assert_says(&preview["did"][2].to_string(), &["start VM 100 on pve1", "although pve2 has a state of"]);
    assert_says(&preview["warnings"].to_string(), &["pvesr enable 100-1"]);
    assert_eq!(enabled_jobs(&fake), 2);
    assert_eq!(call(&fake, json!({"guests": ["100@pve1"]}), false)["did"], preview["did"]);
    assert!(is_on(&fake, "pve1") && enabled_jobs(&fake) == 0);
    fake.machine().put_guest(100, "qemu", "pve1", TWO_DISKS);
    assert_eq!(call(&fake, json!({"guests": ["100@pve1"]}), false)["changed"], false);
    assert_says(&refusal(&fake, "100@pve2"), &["is already on pve1"]);
}

#[test]
fn a_name_does_not_make_up_for_what_the_node_lacks() {
    for (setting, expected) in [
        ("scsi1: tank:vm-100-disk-1", "pve2 lacks tank/vm-100-disk-1 (scsi1)"),
        ("scsi1: /dev/sdb,replicate=0", "pve2 lacks scsi1: /dev/sdb (local to pve3)"),
        ("hostpci0: 0000:01:00.0", "pve2 lacks hostpci0"),
        ("lock: backup", "is locked (backup)"),
    ] {
        let fake = with_disks(&format!("{CONFIG}{setting}\n"), &[], &[OLD]);
        for entry in ["100", "100@pve2"] {
            assert_says(&refusal(&fake, entry), &[expected, LOST_CONFIG, "choose the replica by name"]);
        }
        let would_delete_original = expected.contains("vm-100-disk-1");
        assert_eq!(refusal(&fake, "100").contains("pvesr disable 100-1"), would_delete_original);
    }
}

#[test]
fn a_job_that_was_already_disabled_is_mentioned() {
    let fake = with_disks(CONFIG, &[], &[OLD]);
    let changed_at = fake.path(JOBS).metadata().unwrap().modified().unwrap();
    let jobs = fake.machine().read(JOBS).replace("target pve2", "disable 1\n\ttarget pve2");
    fake.write(JOBS, jobs);
    std::fs::File::open(fake.path(JOBS)).unwrap().set_modified(changed_at).unwrap();
    assert_says(
        &call(&fake, json!({"guests": ["100"]}), false)["warnings"].to_string(),
        &["pvesr enable 100-1"],
    );
}

#[test]
fn a_replica_that_is_still_being_received_is_refused() {
    let fake = with_disks(CONFIG, &[], &[OLD]);
    fake.on(|_, cmd| {
        let stdout = "60 1 sshd-session: root@notty\n\
                      61 60 /usr/bin/perl /usr/sbin/pvesm import tank:vm-101-disk-0 zfs -\n\
                      70 1 sshd-session: root@notty\n\
                      71 70 /usr/bin/perl /usr/sbin/pvesm import tank:vm-100-disk-0 zfs - -with-snapshots 1\n\
                      72 71 zfs recv -F -x encryption -- tank/vm-100-disk-0\n\
                      73 1 ssh root@10.88.0.11 -- pvesm import tank:vm-100-disk-0 zfs -\n";
        let output = Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() };
        cmd.line().contains("ps -eww").then_some(Ok(output))
    });
    let text = refusal(&fake, "100@pve2");
    assert!(text.contains("run \"kill 70 72\" on pve2") && text.matches("kill").count() == 1, "{text}");
}

#[test]
fn entries_that_name_no_replica_are_refused() {
    let fake = with_disks(CONFIG, &[], &[OLD]);
    assert_says(&refusal(&fake, "100@pve1"), &["no replica of VM 100 was found on pve1", "replica on pve2"]);
    assert_says(&refusal(&fake, "100@"), &["is not a guest ID"]);
    assert_says(&refusal(&fake, "100,100@pve2"), &["is listed twice"]);
}

#[test]
fn a_replica_that_is_older_than_both_the_guest_and_its_job_needs_a_name() {
    for (meta, expected) in
        [("", "may belong to an earlier guest"), ("meta: ctime=1700000500\n", "it belongs to an earlier")]
    {
        let fake = with_disks(&format!("{CONFIG}{meta}"), &[], &[OLD]);
        set_changed_at(&fake, JOBS, SECOND);
        assert_eq!(call(&fake, json!({"guests": [100]}), true)["changed"], true);
        set_changed_at(&fake, LOST_CONFIG, SECOND);
        assert_says(&refusal(&fake, "100"), &[expected, "100@pve2"]);
    }
}

#[test]
fn a_template_or_a_disabled_resource_is_moved_but_not_started() {
    for (setting, resources) in [("template: 1\n", ""), ("", "vm: 100\n\tstate disabled\n")] {
        let config = format!("{CONFIG}{setting}");
        let fake = with_disks(&config, &[], &[OLD]);
        fake.write(ha::RESOURCES_FILE, resources);
        assert_says(&call(&fake, json!({"guests": [100]}), false)["did"].to_string(), &["move VM 100"]);
        assert!(is_on(&fake, "pve2"));
        fake.machine().put_guest(100, "qemu", "pve2", &config);
        assert_eq!(call(&fake, json!({"guests": [100]}), false)["changed"], false);
        assert!(!fake.calls().iter().any(|line| line.contains("qm start")));
    }
}

#[test]
fn a_disabled_resource_is_left_to_ha_while_its_node_is_being_fenced() {
    let fake = with_disks(CONFIG, &[], &[OLD]);
    fake.write(ha::RESOURCES_FILE, "vm: 100\n\tstate disabled\n");
    fake.write(
        "/etc/pve/ha/manager_status",
        r#"{"service_status":{"vm:100":{"node":"pve3","state":"fence"}}}"#,
    );
    assert_says(&refusal(&fake, "100@pve2"), &["is managed by HA"]);
}

#[test]
fn a_bridge_hook_script_or_cpu_that_the_node_lacks_is_found_before_the_guest_moves() {
    let config = format!("{CONFIG}net0: virtio=1,bridge=vmbr1\nhookscript: local:snippets/a.sh\ncores: 2\n");
    let fake = with_disks(&config, &[OLD], &[]);
    fake.on(|_, cmd| {
        let answers = [
            ("ls /sys/class/net", "vmbr0\n"),
            ("ls -A /var/lib/vz/snippets", "b.sh\n"),
            ("cpuinfo", "processor: 0\n"),
        ];
        let (_, stdout) = answers.into_iter().find(|(command, _)| cmd.line().ends_with(command))?;
        Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
    });
    assert_says(&refusal(&fake, "100@pve1"), &["pve1 lacks vmbr1, local:snippets/a.sh, 2 CPUs"]);
}

#[test]
fn no_name_and_no_playbook_starts_a_guest_whose_node_responds_at_any_address() {
    let fake = with_disks(CONFIG, &[], &[OLD]);
    let request = json!({"guests": ["100@pve2"], "during": "remove", "addresses": {"pve3": ["10.90.0.13"]}});
    fake.machine().ports.insert("10.90.0.13:22".parse().unwrap(), Port::Open);
    assert_says(&call(&fake, request, false)["msg"].to_string(), &["a host responds at 10.90.0.13 port 22"]);
    fake.write("/etc/hosts", "10.90.0.13 pve3\n");
    assert_says(&refusal(&fake, "100@pve2"), &["a host responds at 10.90.0.13 port 22"]);
}

#[test]
fn a_copy_without_a_job_counts_only_if_it_is_later() {
    let without_job_to_pve2 = |on_pve1: Disk, on_pve2: Disk| {
        let fake = with_disks(CONFIG, &[on_pve1], &[on_pve2]);
        fake.write(JOBS, "local: 100-0\n\ttarget pve1\n\tsource pve3\n");
        fake
    };
    let fake = without_job_to_pve2(OLD, NEW);
    assert_says(
        &refusal(&fake, "100"),
        &["pve2 has a later state of tank/vm-100-disk-0", "100@pve1", "100@pve2"],
    );
    call(&fake, json!({"guests": ["100@pve2"]}), false);
    assert!(is_on(&fake, "pve2") && enabled_jobs(&fake) == 0);

    let fake = without_job_to_pve2((&[SECOND], 0), OLD);
    call(&fake, json!({"guests": ["100"]}), false);
    assert!(is_on(&fake, "pve1") && enabled_jobs(&fake) == 1);
}
