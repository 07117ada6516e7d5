//! Tests that a restored cluster releases only those guests and jobs that are safe to run.

use super::*;

const HELD: &str = "/etc/pve/priv/sddc-pve";
const REPLICATION: &str = "/etc/pve/replication.cfg";
const DISABLED: &str = "local: 100-0\n\ttarget pve2\n\tdisable 1\n\n";
const REPLICA_DATASETS: &str =
    "tank\t9\t1\ntank/vm-100-disk-0\t0\t2\ntank/vm-100-disk-0@__replicate_100-0_1__\t512\t3\n";

/// Returns pve1 after a restore. VM 100 has a held HA resource and is replicated to pve2. The disk of VM 102 is
/// missing.
fn restored(zfs_on_pve2: String) -> Fake {
    restored_with([REPLICA_DATASETS, &zfs_on_pve2, &zfs_on_pve2])
}

/// Answers `zfs list` on pve1, pve2 and pve3. The listings omit the columns for the sizes.
fn with_zfs(fake: &Fake, listings: [&str; 3]) {
    let listings = listings.map(|listing| listing.replace('\n', "\t0\t0\t0\n"));
    fake.write("/etc/pve/storage.cfg", "zfspool: first\n\tpool tank\n\nzfspool: second\n\tpool other\n");
    fake::zfs::answer_properties(fake, &[]);
    fake.on(move |_, cmd| {
        let line = Some(cmd.line()).filter(|line| line.contains("zfs list "))?;
        let index = if cmd.program == "zfs" { 0 } else { 1 + usize::from(line.contains("=pve3")) };
        exited(if listings[index] == "no zfs" { 127 } else { 0 }, &listings[index])
    });
}

fn put_disk_on_zfs(fake: &Fake) {
    fake.write(VM_100, "onboot: 1\nscsi0: first:vm-100-disk-0\n");
    fake.answer("pvesm status", 0, "first zfspool active 9 9 9 1%\n");
    let content = r#"[{"volid": "first:vm-100-disk-0"}]"#;
    fake.answer("pvesh get /nodes/pve1/storage/first/content --output-format json", 0, content);
}

fn restored_with(listings: [&str; 3]) -> Fake {
    let fake = member();
    fake.machine().guests.running.clear();
    Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
    fake.write(&format!("{HELD_HA}/resources.cfg"), "vm: 100\n\nvm: 102\n\tstate started\n");
    fake.write(&format!("{HELD}/held-jobs/jobs.cfg"), b"vzdump: nightly\n\tcomment n\xe4chtlich\n");
    fake.write(&format!("{HELD}/held-jobs/vzdump.cron"), "PATH=/bin\n0 2 * * * root vzdump --all\n");
    fake.write(&format!("{HELD}/held-replication/100-0"), "");
    fake.write(REPLICATION, DISABLED);
    fake.answer("pvesm status", 0, "local zfspool active 9 9 9 1%\n");
    let content = r#"[{"volid": "local:100/vm-100-disk-0.raw"}]"#;
    fake.answer("pvesh get /nodes/pve1/storage/local/content --output-format json", 0, content);
    with_zfs(&fake, listings);
    fake
}

#[test]
fn replication_is_enabled_only_if_the_target_has_no_newer_copy() {
    let (newer, unknown) = (Some("pve2 has a newer copy"), Some("100-0 of VM 100 stays disabled"));
    for (remote_datasets, warning) in [
        (format!("{REPLICA_DATASETS}tank/vm-1000-disk-0\t9\t4\nbackup/vm-100-disk-0\t9\t5\n"), None),
        (REPLICA_DATASETS.replace("\t0", "\t4096"), newer),
        (format!("{REPLICA_DATASETS}tank/vm-100-disk-0@before-upgrade\t4096\t4\n"), newer),
        (
            format!(
                "{REPLICA_DATASETS}tank/vm-100-disk-1\t0\t4\ntank/vm-100-disk-1@__replicate_100-0_2__\t9\t5\n"
            ),
            newer,
        ),
        // Neither a snapshot by another tool nor a disk that was never replicated makes a copy newer.
        (format!("{REPLICA_DATASETS}tank/vm-100-disk-0@autosnap\t0\t4\n"), None),
        (format!("{REPLICA_DATASETS}tank/vm-100-cloudinit\t4096\t4\ntank/vm-100-disk-1\t4096\t5\n"), None),
        ("tank\t9\t1\n".to_owned(), None),
        (REPLICA_DATASETS.replace("tank", "other"), unknown),
        (String::new(), unknown),
        ("no zfs".to_owned(), unknown),
    ] {
        let fake = restored(remote_datasets.clone());
        let warnings = start(&fake, &[])["warnings"].to_string();
        assert!(
            warning.map_or(!warnings.contains("100-0"), |fragment| warnings.contains(fragment)),
            "{remote_datasets}: {warnings}"
        );
        assert_eq!(warnings.contains("pvesr enable"), warning == newer, "{remote_datasets}: {warnings}");
        assert_eq!(fake.machine().read(REPLICATION) == DISABLED, warning.is_some(), "{remote_datasets}");
        assert_eq!(running(&fake).is_empty(), warning == newer, "{remote_datasets}");
        let is_stopped = fake.machine().read(ha::RESOURCES_FILE).starts_with("vm: 100\n\tstate stopped");
        assert_eq!(is_stopped, warning == newer, "{remote_datasets}");
    }
}

#[test]
fn only_a_copy_that_has_the_data_of_all_others_is_recommended() {
    let changed = REPLICA_DATASETS.replace("\t0", "\t4096");
    let later = format!("{REPLICA_DATASETS}tank/vm-100-disk-0@__replicate_100-1_2__\t512\t4\n");
    let (latest, unrelated) = (later.replace("\t0", "\t4096"), REPLICA_DATASETS.replace("\t3", "\t7"));
    let jobs = format!("{DISABLED}local: 100-1\n\ttarget pve3\n\tdisable 1\n");
    for (listings, newest) in [
        ([REPLICA_DATASETS, &latest, &later], Some("pve2")),
        ([REPLICA_DATASETS, &later, &latest], Some("pve3")),
        ([REPLICA_DATASETS, REPLICA_DATASETS, &changed], Some("pve3")),
        ([&changed, &changed, REPLICA_DATASETS], None),
        ([&changed, &later, &later], None),
        ([REPLICA_DATASETS, &changed, &changed], None),
        ([REPLICA_DATASETS, &unrelated, REPLICA_DATASETS], None),
        ([REPLICA_DATASETS, &changed, "no zfs"], None),
    ] {
        let fake = restored_with(listings);
        fake.write(REPLICATION, &jobs);
        fake.write(&format!("{HELD}/held-replication/100-1"), "");
        let warnings = start(&fake, &[])["warnings"].to_string();
        let expected = newest
            .map_or("it is unknown which copy of its disks is the newest".to_owned(), |name| {
                format!("100.conf /etc/pve/nodes/{name}/qemu-server/")
            });
        assert!(warnings.contains(&expected), "{listings:?}: {warnings}");
        let commands = ["mv /etc/pve", "pvesr enable"].map(|command| warnings.matches(command).count());
        assert_eq!(commands, if newest.is_some() { [1, 2] } else { [0, 0] }, "{listings:?}: {warnings}");
        assert!(running(&fake).is_empty() && fake.machine().read(REPLICATION) == jobs, "{listings:?}");
    }
}

#[test]
fn a_job_stays_disabled_if_it_would_destroy_a_snapshot_of_its_target() {
    let disk = |snapshots: &str| format!("tank\t9\t1\ntank/vm-100-disk-0\t0\t2\n{snapshots}");
    let shared = "tank/vm-100-disk-0@__replicate_100-7_1__\t512\t3\n";
    let (plain, with_backup) = (disk(shared), disk(&format!("tank/vm-100-disk-0@monthly\t512\t9\n{shared}")));
    let fake = restored_with([&plain, &with_backup, ""]);
    put_disk_on_zfs(&fake);
    let warnings = start(&fake, &[])["warnings"].to_string();
    for text in
        ["that only pve2 has (monthly)", "zfs rename tank/vm-100-disk-0 tank/old-", "pvesr enable 100-0"]
    {
        assert!(warnings.contains(text), "{warnings}");
    }
    assert!(fake.machine().read(REPLICATION) == DISABLED && running(&fake) == [100]);

    // The job is reversed if the guest moves to the newer copy.
    let fake = restored_with([&with_backup, &plain.replace("\t0", "\t4096"), ""]);
    put_disk_on_zfs(&fake);
    let warnings = start(&fake, &[])["warnings"].to_string();
    assert!(warnings.contains("that only pve1 has (monthly)") && !warnings.contains(", then"), "{warnings}");
}

#[test]
fn a_reinstated_node_with_outdated_disks_neither_starts_nor_replicates_them() {
    let enabled = "local: 100-0\n\ttarget pve2\n\n";
    let later = format!("{REPLICA_DATASETS}tank/vm-100-disk-0@__replicate_100-0_2__\t512\t4\n");
    for (replica, is_outdated) in [(REPLICA_DATASETS, false), (&later, true)] {
        let fake = member();
        fake.machine().guests.running.clear();
        Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
        put_disk_on_zfs(&fake);
        fake.write(REPLICATION, enabled);
        with_zfs(&fake, [REPLICA_DATASETS, replica, ""]);
        let files = [VM_100, REPLICATION];
        let long_ago = std::time::UNIX_EPOCH + Duration::from_secs(1000);
        for path in files {
            fake.node().files().set_modified(path, long_ago).unwrap();
        }
        let warnings = start(&fake, &[])["warnings"].to_string();
        assert_eq!(warnings.contains("-e pve_failover_guests=100"), is_outdated, "{warnings}");
        // Otherwise, the failover would suspect that the replica belongs to an earlier guest.
        for path in files {
            assert!(
                fake.node().files().metadata(path).unwrap().modified <= long_ago + Duration::from_secs(1)
            );
        }
        assert_eq!(running(&fake).is_empty(), is_outdated, "{warnings}");
        assert_eq!(fake.machine().read(REPLICATION), if is_outdated { DISABLED } else { enabled });
    }
}

#[test]
fn mixed_disks_without_a_replica_lead_to_the_manual_and_not_to_a_failover() {
    let fake = member();
    fake.machine().guests.running.clear();
    Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
    fake.write(VM_100, "onboot: 1\nscsi0: first:vm-100-disk-0\nscsi1: first:vm-100-disk-1\n");
    fake.answer("pvesm status", 0, "first zfspool active 9 9 9 1%\n");
    let content = r#"[{"volid": "first:vm-100-disk-0"}, {"volid": "first:vm-100-disk-1"}]"#;
    fake.answer("pvesh get /nodes/pve1/storage/first/content --output-format json", 0, content);
    fake.write(REPLICATION, DISABLED);
    let second = "tank/vm-100-disk-1\t0\t4\ntank/vm-100-disk-1@__replicate_100-0_2__\t512\t5\n";
    with_zfs(&fake, [&format!("{REPLICA_DATASETS}{second}"), "tank\t9\t1\n", ""]);
    let warnings = start(&fake, &[])["warnings"].to_string();
    assert!(warnings.contains("from different replication runs. See "), "{warnings}");
    assert_eq!(running(&fake), [0; 0]);
}

#[test]
fn jobs_of_a_guest_with_a_missing_disk_stay_enabled_only_if_they_cannot_run() {
    let enabled = "local: 100-0\n\ttarget pve2\n\n";
    let later = format!("{REPLICA_DATASETS}tank/vm-100-disk-0@__replicate_100-0_2__\t512\t4\n");
    let unimported = fake::zfs::output("foreign", "zpool import");
    for (own_listing, importable, expected) in [
        (REPLICA_DATASETS, "", DISABLED),
        ("", &unimported, DISABLED),
        ("", "", enabled),
        ("tank\t9\t1\n", "", enabled),
    ] {
        let fake = member();
        fake.machine().guests.running.clear();
        Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
        put_disk_on_zfs(&fake);
        fake.write(VM_100, "onboot: 1\nscsi0: first:vm-100-disk-0\nide2: local:iso/lost.iso,media=cdrom\n");
        fake.write(REPLICATION, enabled);
        fake.on(|_, cmd| exited(0, "").filter(|_| cmd.line().starts_with("zpool status")));
        fake.answer("zpool import", 0, importable);
        with_zfs(&fake, [own_listing, &later, ""]);
        let warnings = start(&fake, &[])["warnings"].to_string();
        assert_eq!(fake.machine().read(REPLICATION), expected, "{own_listing}: {warnings}");
    }
}

#[test]
fn reinstalled_node_points_to_the_newest_replica_of_a_lost_disk() {
    let later = format!("{REPLICA_DATASETS}tank/vm-100-disk-0@__replicate_100-1_1700000000__\t512\t4\n");
    for (own_listing, expected) in [
        ("tank\t9\t1\n", "pve3 has a replica from 2023-11-14"),
        ("tank\t9\t1\n", "To use it, run sddc.pve.reinstate again with -e pve_failover_guests=100"),
        ("tank\t9\t1\n", "Replication does not cover scsi1"),
        ("", "pve3 has a replica from 2023-11-14"),
        // A pool that is not imported may have newer disks.
        (
            "",
            "pool tank is not imported on pve1. If the disks on pve1 are lost, run sddc.pve.reinstate again with",
        ),
    ] {
        let fake = member();
        fake.machine().guests.running.clear();
        Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
        fake.write(VM_100, "onboot: 1\nscsi0: first:vm-100-disk-0\nscsi1: first:vm-100-disk-1,replicate=0\n");
        fake.write(REPLICATION, "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\ttarget pve3\n");
        fake.answer("pvesm status", 0, "first zfspool active 9 9 9 1%\n");
        fake.answer("pvesh get /nodes/pve1/storage/first/content --output-format json", 0, "[]");
        with_zfs(&fake, [own_listing, REPLICA_DATASETS, &later]);
        let warnings = start(&fake, &[])["warnings"].to_string();
        assert!(warnings.contains(expected) && running(&fake).is_empty(), "{warnings}");
    }
}

#[test]
fn last_member_releases_jobs_and_ha_and_keeps_entries_added_since_the_restore() {
    let fake = restored(REPLICA_DATASETS.to_owned());
    fake.write("/etc/pve/jobs.cfg", "vzdump: added\n\tall 1\n");
    let mut is_first = true;
    fake.on(move |_, cmd| {
        let is_status_query = cmd.line().contains("10.88.0.13") && cmd.line().contains("__shutdown status");
        exited(0, r#"{"awaits_user":true}"#).filter(|_| is_status_query && std::mem::take(&mut is_first))
    });
    assert!(
        start(&fake, &[])["msg"].to_string().contains("stay held back until sddc.pve.start has run on pve3")
    );
    assert!(
        !fake.path(ha::RESOURCES_FILE).exists()
            && !fake.machine().read("/etc/pve/vzdump.cron").contains("--all")
    );

    start(&fake, &[]);
    assert_eq!(fake.machine().read(ha::RESOURCES_FILE), "vm: 100\n\nvm: 102\n\tstate stopped\n");
    let jobs = std::fs::read(fake.path("/etc/pve/jobs.cfg")).unwrap();
    assert_eq!(jobs, b"vzdump: nightly\n\tcomment n\xe4chtlich\n\nvzdump: added\n\tall 1\n\n");
    assert!(fake.machine().read("/etc/pve/vzdump.cron").contains("root vzdump --all"));
    assert_eq!(start(&fake, &[])["changed"], false);
}

#[test]
fn release_killed_at_any_point_never_starts_the_older_copy() {
    for command_number in 1.. {
        let fake = restored(REPLICA_DATASETS.replace("\t0", "\t4096"));
        let call = invocation(&pve_start::MODULE, json!({"cluster_name": "oracle", "timeout": 9}));
        let has_finished =
            killed_at(&fake, command_number, |node| run_module(pve_start::run, node, &call)).is_some();
        let result = start(&fake, &[]);
        assert!(
            result.contains_key("changed") && running(&fake).is_empty(),
            "killed at {command_number}: {result:?}"
        );
        assert_eq!(fake.machine().read(REPLICATION), DISABLED, "killed at {command_number}");
        assert_eq!(
            fake.machine().read(ha::RESOURCES_FILE).matches("state stopped").count(),
            2,
            "killed at {command_number}"
        );
        if has_finished {
            assert!(command_number > 5, "{command_number}");
            break;
        }
    }
}

#[test]
fn replicas_are_checked_even_if_the_job_is_disabled_reversed_or_missing() {
    let reversed = "local: 100-0\n\ttarget pve1\n\tsource pve3\n\tdisable 1\n";
    for (jobs, remote_datasets, warning) in [
        (DISABLED, REPLICA_DATASETS.replace("\t0", "\t4096"), "pve2 has a newer copy"),
        (DISABLED, REPLICA_DATASETS.to_owned(), ""),
        (reversed, REPLICA_DATASETS.replace("\t0", "\t4096"), "pve3 has a newer copy"),
        ("", REPLICA_DATASETS.to_owned(), "guest 100 was replicated by a job that is not in the archive"),
    ] {
        let fake = restored(remote_datasets);
        fake.node().remove(&format!("{HELD}/held-replication/100-0")).unwrap();
        fake.write(REPLICATION, jobs);
        let result = start(&fake, &[]);
        assert!(result["warnings"].to_string().contains(warning), "{result:?}");
        assert_eq!(fake.machine().read(REPLICATION), jobs);
    }
}

#[test]
fn cluster_is_not_released_while_a_member_is_offline() {
    let fake = restored(REPLICA_DATASETS.to_owned());
    fake.machine().online = Some(["pve2".to_owned()].into());
    assert!(start(&fake, &[])["msg"].to_string().contains("until sddc.pve.start has run on pve3"));
    assert!(!fake.path(ha::RESOURCES_FILE).exists());
}

#[test]
fn guest_with_a_newer_replica_does_not_start_at_the_next_boot() {
    let config = |onboot: u8| {
        format!("#onboot: 1\nonboot: {onboot}\nscsi0: local:100/vm-100-disk-0.raw\n\n[before]\nonboot: 1\n")
    };
    for (remote_datasets, onboot) in
        [(REPLICA_DATASETS.to_owned(), 1), (REPLICA_DATASETS.replace("\t0", "\t4096"), 0)]
    {
        let fake = restored(remote_datasets);
        fake.write(VM_100, config(1));
        let result = start(&fake, &[]);
        assert_eq!(fake.machine().read(VM_100), config(onboot), "{result:?}");
        assert!(!is_holding(&fake.node()), "{result:?}");
    }
}

/// Returns pve1 after `reinstate`. HA still places VM 100 on this node, but its storage is not active.
fn reinstated() -> Fake {
    let fake = member();
    fake.machine().guests.running.clear();
    fake.write(ha::RESOURCES_FILE, "vm: 100\n\tstate started\n");
    fake.write(VM_100, "scsi0: nas:100/vm-100-disk-0.raw\n");
    fake.answer("pvesm status", 0, "nas nfs inactive 0 0 0 0%\n");
    Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
    hold_services(&fake.node()).unwrap();
    fake
}

fn has_started_lrm(fake: &Fake) -> bool {
    fake.calls().iter().any(|line| line.ends_with("start pve-ha-lrm"))
}

#[test]
fn lrm_of_a_reinstalled_node_starts_only_when_its_guests_have_their_storage() {
    let fake = reinstated();
    let result = start(&fake, &[]);
    assert!(result["warnings"].to_string().contains("HA cannot start VM 100 on pve1 yet"), "{result:?}");
    let message = result["msg"].to_string();
    assert!(
        message.contains("storage nas is not active") && message.contains("pve_start_skip=100"),
        "{message}"
    );
    assert!(!has_started_lrm(&fake) && is_holding(&fake.node()));

    fake.answer("pvesm status", 0, "nas nfs active 9 9 9 1%\n");
    assert_eq!(start(&fake, &[])["changed"], true);
    assert!(has_started_lrm(&fake) && !is_holding(&fake.node()));
    assert_eq!(fake.machine().read(ha::RESOURCES_FILE), "vm: 100\n\tstate started\n");
}

#[test]
fn skipped_ha_guest_is_set_to_stopped_before_the_lrm_starts() {
    let fake = reinstated();
    let result = start(&fake, &["100"]);
    assert!(!is_holding(&fake.node()), "{result:?}");
    assert_in_order(&fake, &["set vm:100 --state stopped", "start pve-ha-lrm"]);
}
