//! Tests of the replication jobs that `pve_ha` adds, with listings of real ZFS.

use formats::replication::{self, JOBS, STATES};

use super::*;

const SYNCED: &str = r#""last_sync":4000000000"#;

/// Returns pve1, whose VM 100 is on local ZFS. The other nodes list their datasets as in these recordings.
fn cluster(on_pve2: &str, on_pve3: &str) -> Fake {
    let (fake, _) = member();
    fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n\nlvmthin: thin\n\tvgname pve\n");
    fake.machine().put_guest(100, "qemu", "pve1", "scsi0: tank:vm-100-disk-0\n");
    fake::zfs::replay_datasets(&fake, &[("pve1", "replicated"), ("pve2", on_pve2), ("pve3", on_pve3)]);
    set_state(&fake, SYNCED);
    fake.on(|machine, cmd| {
        let mut output = Output { code: Some(0), ..Output::default() };
        match &cmd.args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            [STATES] => output.stdout = machine.read(STATES),
            ["schedule-now", _] => {
                machine.write(STATES, machine.read(STATES).replace(r#""fail_count":1,"last_try":7"#, SYNCED))
            }
            [_, "pvesh", "create", "/cluster/replication", "--id", id, "--type", "local", options @ ..] => {
                let settings: String =
                    options.chunks(2).map(|pair| format!("\t{} {}\n", &pair[0][2..], pair[1])).collect();
                machine.write(JOBS, format!("{}\nlocal: {id}\n{settings}", machine.read(JOBS)));
            }
            _ => return None,
        }
        Some(Ok(output))
    });
    fake
}

/// Gives the jobs to both other nodes this state.
fn set_state(fake: &Fake, state: &str) {
    fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}},"local/pve3":{{{state}}}}}}}"#));
}

fn replicate(fake: &Fake, extra: Value, check_mode: bool) -> Map<String, Value> {
    let mut args = json!({"cluster_name": "oracle", "resources": ["vm:100"], "replicate": true});
    args.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), check_mode)))
}

fn is_managed(fake: &Fake) -> bool {
    fake.machine().read(crate::RESOURCES_FILE).contains("vm: 100")
}

#[test]
fn missing_jobs_are_added_and_existing_ones_are_kept() {
    let (fake, existing) = (cluster("replica", "healthy"), "local: 100-0\n\ttarget pve2\n\tcomment mine\n");
    fake.write(JOBS, existing);
    let before = state(&fake);
    let preview = replicate(&fake, json!({}), true);
    assert_unchanged(&fake, &before);
    assert_eq!(
        preview["did"],
        json!(["add replication job 100-1, which copies 8.5 MB of vm:100 to pve3", "add vm:100"])
    );
    assert!(preview["data_loss"].as_str().unwrap().starts_with("a failover can lose 15 minutes of data"));
    assert_eq!(replicate(&fake, json!({"replication_rate": 50}), false)["did"], preview["did"]);
    assert_eq!(
        fake.machine().read(JOBS),
        format!("{existing}\nlocal: 100-1\n\ttarget pve3\n\tschedule */15\n\trate 50\n")
    );
    assert!(is_managed(&fake) && replicate(&fake, json!({}), false)["changed"] == false);
}

#[test]
fn a_node_that_a_strict_rule_excludes_gets_no_job() {
    let fake = cluster("healthy", "healthy");
    let rule = json!({"name": "pair", "resources": ["vm:100"], "nodes": ["pve1", "pve3"], "strict": true});
    replicate(&fake, json!({"rules": [rule]}), false);
    let jobs = replication::jobs(fake.machine().read(JOBS).as_bytes());
    assert_eq!(jobs.iter().map(|job| job.target.as_str()).collect::<Vec<_>>(), ["pve3"]);
}

#[test]
fn ha_takes_over_only_after_the_first_copy() {
    let fake = cluster("healthy", "healthy");
    set_state(&fake, r#""pid":9,"last_try":7"#);
    let interim = replicate(&fake, json!({"interim": 30}), false);
    assert!(
        interim["msg"]
            .as_str()
            .unwrap()
            .starts_with("replication job 100-0 has copied 0.0 MB of 8.5 MB to pve2")
    );
    let stalled = replicate(&fake, json!({"resume": interim["resume"]}), false);
    assert!(stalled["msg"].as_str().unwrap().contains("no progress for 300 s"), "{stalled:?}");
    set_state(&fake, r#""fail_count":1,"last_try":7,"error":"out of space""#);
    let failed = replicate(&fake, json!({"resume": interim["resume"]}), false);
    assert!(
        failed["msg"].as_str().unwrap().contains("last error was: out of space") && !is_managed(&fake),
        "{failed:?}"
    );
    // A new run retries the failed jobs.
    assert_eq!(
        replicate(&fake, json!({}), false)["did"][0],
        "wait for replication job 100-0 to copy vm:100 to pve2"
    );
    assert!(is_managed(&fake));
}

#[test]
fn a_job_that_keeps_failing_does_not_prevent_scaling_ha_back() {
    let fake = cluster("healthy", "healthy");
    replicate(&fake, json!({}), false);
    set_state(&fake, r#""fail_count":2,"last_try":8,"last_sync":5"#);
    let result = replicate(&fake, json!({"shutdown_policy": "freeze"}), false);
    assert!(
        result["msg"].as_str().unwrap().starts_with("replication job 100-0 to pve2 failed"),
        "{result:?}"
    );
    assert!(fake.machine().read(formats::pmxcfs::DATACENTER).contains("freeze"));
}

#[test]
fn jobs_that_would_not_fit_or_would_overwrite_data_are_refused() {
    for (on_pve2, extra_config, expected) in [
        ("full", "", "in pool tank on pve2, which can spare only 0.0 MB"),
        ("replica-written", "", "overwrite tank/vm-100-disk-0 on pve2, which has data that pve1 lacks"),
        (
            "replica-with-snapshot",
            "",
            "destroy the snapshots of tank/vm-100-disk-0 that only pve2 has (other-tool)",
        ),
        ("unreplicated", "", r#"run "zfs rename tank/vm-100-disk-0 tank/old-vm-100-disk-0" on pve2"#),
        ("healthy", "unused0: thin:vm-100-disk-1\n", "because unused0 is on thin"),
        ("healthy", "unused0: gone:vm-100-disk-1\n", "because unused0 is on gone"),
        ("healthy", "scsi1: /dev/mapper/san,shared=1\n", "scsi1 is a path on its node: add replicate=0"),
        (
            "healthy",
            "\n[old]\nscsi1: /dev/sdb\n",
            "scsi1 is a path on its node in a snapshot: remove that snapshot",
        ),
    ] {
        let fake = cluster(on_pve2, "healthy");
        fake.machine().put_guest(100, "qemu", "pve1", &format!("scsi0: tank:vm-100-disk-0\n{extra_config}"));
        let before = state(&fake);
        let result = replicate(&fake, json!({}), false);
        assert!(
            result.contains_key("failed") && result["msg"].as_str().unwrap().contains(expected),
            "{result:?}"
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn an_encrypted_disk_gets_a_job_only_if_its_replica_would_be_encrypted() {
    let encrypted = |member, dataset| [member, dataset, "encryption", "aes-256-gcm"];
    let rows =
        [encrypted("pve1", "tank/vm-100-disk-0"), encrypted("pve2", "tank"), encrypted("pve3", "tank")];
    for (rows, version, expected) in [
        (&rows[..], "9.1.3", "a real run would add replication job 100-0"),
        (&rows[..2], "9.1.3", "in plain text, because tank is not encrypted on pve3"),
        (&rows[..], "9.1.2", "needs libpve-storage-perl 9.1.3 on both nodes, and pve1 has an older version"),
    ] {
        let fake = cluster("healthy", "healthy");
        fake::zfs::answer_properties(&fake, rows);
        fake.on(move |_, cmd| {
            let stdout = format!("libpve-storage-perl\t{version}\n");
            let output = Output { code: Some(0), stdout, ..Output::default() };
            cmd.line().ends_with("dpkg-query -W libpve-storage-perl").then_some(Ok(output))
        });
        let result = replicate(&fake, json!({}), true);
        assert!(result["msg"].as_str().unwrap().contains(expected), "{result:?}");
    }
}

#[test]
fn a_linked_clone_is_refused_with_a_job_for_its_template_to_each_target() {
    let fake = cluster("healthy", "healthy");
    let origin = ["pve1", "tank/vm-100-disk-0", "origin", "tank/base-900-disk-0@__base__"];
    fake::zfs::answer_properties(&fake, &[origin]);
    let message = replicate(&fake, json!({}), true)["msg"].to_string();
    for command in ["pvesr create-local-job 900-0 pve2", "pvesr create-local-job 900-1 pve3"] {
        assert!(message.contains(command), "{message}");
    }
    fake.write(JOBS, "local: 900-0\n\ttarget pve2\n");
    let message = replicate(&fake, json!({}), true)["msg"].to_string();
    assert!(message.contains("pvesr schedule-now 900-0"), "{message}");
}

#[test]
fn a_failure_names_the_changes_that_were_made() {
    let fake = cluster("healthy", "healthy");
    fake.on(|_, cmd| {
        cmd.line().contains("--id 100-1").then(|| Ok(Output { code: Some(255), ..Output::default() }))
    });
    let message = replicate(&fake, json!({}), false)["msg"].to_string();
    assert!(message.ends_with("stay in effect: add replication job 100-0\""), "{message}");

    let fake = cluster("healthy", "healthy");
    set_state(&fake, r#""pid":9,"last_try":7"#);
    let interim = replicate(&fake, json!({"interim": 30}), false);
    set_state(&fake, r#""fail_count":1,"last_try":7"#);
    let message = replicate(&fake, json!({"resume": interim["resume"]}), false)["msg"].to_string();
    assert!(message.contains("in effect: add replication job 100-0; add replication job 100-1"), "{message}");
}

#[test]
fn a_failed_job_is_retried_once_its_guest_is_no_longer_busy() {
    let fake = cluster("replica", "replica");
    fake.write(JOBS, "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\ttarget pve3\n");
    set_state(&fake, r#""fail_count":1,"last_try":7"#);
    let mut attempts = 0..30;
    fake.on(move |_, cmd| {
        let stderr = "can't lock file '/var/lock/pve-manager/pve-migrate-100' - got timeout\n".to_owned();
        let is_busy = cmd.line().contains("schedule-now") && attempts.next().is_some();
        is_busy.then(|| Ok(Output { code: Some(255), stderr, ..Output::default() }))
    });
    let interim = replicate(&fake, json!({"interim": 30}), false);
    let result = replicate(&fake, json!({"resume": interim["resume"]}), false);
    assert!(interim.contains_key("resume") && is_managed(&fake), "{interim:?} {result:?}");
}

#[test]
fn the_preview_says_why_a_failed_job_would_fail_again() {
    let fake = cluster("unreplicated", "replica");
    fake.write(JOBS, "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\ttarget pve3\n");
    set_state(&fake, r#""fail_count":1,"last_try":7"#);
    let warnings = replicate(&fake, json!({}), true)["warnings"].to_string();
    assert!(
        warnings.contains("100-0 has failed: it would always fail") && !warnings.contains("100-1"),
        "{warnings}"
    );
}

#[test]
fn a_guest_whose_copy_fails_keeps_no_other_guest_out_of_ha() {
    let running = r#""pid":9,"last_try":7"#;
    for (state, is_job_rejected, reason) in [
        (r#""fail_count":2,"last_try":8"#, false, "replication job 100-0 to pve2 failed"),
        (running, false, "no progress for 300 s"),
        (SYNCED, true, "failed to add replication job 100-0"),
    ] {
        let fake = cluster("healthy", "healthy");
        fake.machine().put_guest(102, "qemu", "pve1", "scsi0: tank:vm-102-disk-0\n");
        fake.machine().put_guest(103, "qemu", "pve1", "");
        fake.write(JOBS, "local: 102-0\n\ttarget pve2\n");
        fake.on(move |_, cmd| {
            let is_rejected = is_job_rejected && cmd.line().contains("--id 100-0");
            is_rejected.then(|| Ok(Output { code: Some(255), ..Output::default() }))
        });
        let set_states = |other: &str| {
            fake.write(
                STATES,
                format!(r#"{{"100":{{"local/pve2":{{{state}}}}},"102":{{"local/pve2":{{{other}}}}}}}"#),
            );
        };
        let rule = json!({"name": "pair", "resources": ["vm:100", "vm:102"], "nodes": ["pve1", "pve2"], "strict": true});
        let mut args = json!({"resources": ["vm:100", "vm:102", "vm:103"], "rules": [rule], "interim": 30});
        set_states(running);
        args["resume"] = replicate(&fake, args.clone(), false)["resume"].clone();
        args["interim"] = Value::Null;
        set_states(SYNCED);
        let result = replicate(&fake, args, false);
        let message = result["msg"].as_str().unwrap();
        assert!(result.contains_key("failed") && message.contains(reason), "{message}");
        assert!(message.contains("left out: add vm:100; set rule pair: vm:100, vm:102 on"), "{message}");
        assert!(
            message.ends_with("add vm:102; add vm:103; add rule pair: vm:102 on pve1, pve2 only"),
            "{message}"
        );
        assert!(!is_managed(&fake));
    }
}
