//! Tests for operations that run in a transient unit, detached from their caller: how the unit is started and receives
//! its assignment, how a second run attaches to it, and what a killed unit leaves behind.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fake::Fake;
use formation::create;
use formation::join::{JoinMethod, Request};
use formats::corosync_conf::LinkAddress;
use host::{Deadline, Output, RunError};
use operation::{
    Journal, PreviousOperation, State, Step, UNIT, journal, perform, recover_previous, run_unit, running,
    unfinished,
};

const PASSWORD: &str = "Very-Secret-9!";
const LOCK: &str = "/run/sddc-pve/operation.lock";

/// Returns a fake node that runs operations in units, and a log of its `systemd-run` command lines. Starting a unit
/// calls `start`, and querying its state returns `state`.
fn with_units(
    start: impl FnMut(&str) + Send + 'static,
    state: &'static str,
) -> (Fake, Arc<Mutex<Vec<String>>>) {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/opt/pve", b"\x7fELF of this program");
    fake.machine().own_program = Some("/opt/pve".to_owned());
    let command_lines = Arc::new(Mutex::new(Vec::new()));
    let (observed, start) = (command_lines.clone(), Mutex::new(start));
    fake.on(move |machine, cmd| {
        let success = |stdout: &str| {
            Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
        };
        match cmd.program.as_str() {
            "systemd-run" => {
                observed.lock().unwrap().push(cmd.line());
                start.lock().unwrap()(cmd.args.last().unwrap());
                success("")
            }
            "systemctl" if cmd.args == ["is-active", UNIT] => {
                // Advance the clock. Otherwise a unit that never finishes would be polled thousands of times.
                machine.clock += Duration::from_secs(10);
                success(state)
            }
            _ => None,
        }
    });
    (fake, command_lines)
}

fn join_request() -> Request {
    Request {
        cluster_name: "oracle".into(),
        node: "pve2".into(),
        links: vec![LinkAddress { number: 0, address: "10.88.0.12".into(), priority: None }],
        nodes_before: 1,
        with_guests: false,
        wait_for_api: true,
        method: JoinMethod::Api {
            credential: None,
            secret: formation::join::ApiSecret::Password,
            peer: "10.88.0.11".parse().unwrap(),
            fingerprint: host::https::Fingerprint([7; 32]),
            password: PASSWORD.into(),
            nodeid: None,
            votes: None,
        },
    }
}

#[test]
fn link_probe_responder_is_stopped_before_the_operation_starts() {
    let (fake, _) = with_units(|_| {}, "active");
    let responder = "/run/systemd/transient/sddc-pve-link-probe.service";
    fake.write(responder, "");
    fake.on(move |machine, cmd| {
        let is_stop = cmd.args == ["stop", preparation::link_probe::unit::NAME];
        is_stop.then(|| fs::remove_file(machine.path(responder)).unwrap())?;
        Some(Ok(Output { code: Some(0), stdout: String::new(), stderr: String::new() }))
    });
    let _ = perform(&fake.node(), join_request(), Duration::from_secs(60));
    let calls = fake.calls();
    let position = |prefix: &str| calls.iter().position(|line| line.starts_with(prefix)).unwrap();
    assert!(position("systemctl stop sddc-pve-link-probe.service") < position("systemd-run"), "{calls:?}");
}

#[test]
fn node_that_has_entered_a_cluster_since_the_checks_neither_creates_nor_joins_one() {
    let (fake, command_lines) = with_units(|_| {}, "active");
    fake.write("/etc/pve/corosync.conf", "totem {\n}\n");
    let (node, timeout) = (fake.node(), Duration::from_secs(60));
    for error in
        [perform(&node, create_request(), timeout).err(), perform(&node, join_request(), timeout).err()]
    {
        assert!(format!("{error:?}").contains("has become a member of a cluster"), "{error:?}");
    }
    assert!(command_lines.lock().unwrap().is_empty() && Journal::all(&node).unwrap().is_empty());
}

fn unfinished_join(fake: &Fake) -> Journal {
    let journal = Journal {
        id: "1-join".into(),
        kind: "join".to_owned(),
        target: "pve2 into \"oracle\"".into(),
        state: State::Running,
        ..Journal::default()
    };
    journal.save(&fake.node()).unwrap();
    journal
}

#[test]
fn unit_runs_an_installed_copy_and_keeps_secrets_off_the_command_line() {
    let (fake, command_lines) = with_units(|_| {}, "active");
    let _ = perform(&fake.node(), join_request(), Duration::from_secs(60));
    let line = command_lines.lock().unwrap()[0].clone();
    let program = "/usr/local/lib/sddc-pve/0.1.0/pve";
    assert!(line.starts_with("systemd-run --unit=sddc-pve-operation.service"), "{line}");
    assert!(
        line.contains("--property=RuntimeMaxSec=3870")
            && line.contains(&format!("-- {program} __operation ")),
        "{line}"
    );
    assert!(!line.contains(PASSWORD));
    let mode = |path: &str| fs::metadata(fake.path(path)).unwrap().permissions().mode() & 0o7777;
    assert_eq!((mode(program), fake.machine().read(program).as_str()), (0o755, "\x7fELF of this program"));
    let id = line.rsplit(' ').next().unwrap();
    assert_eq!(mode(&format!("/run/sddc-pve/{id}.assignment")), 0o600);
    assert!(!fake.machine().read(&format!("/var/lib/sddc-pve/operations/{id}.json")).contains(PASSWORD));
}

#[test]
fn unit_consumes_its_assignment_once_and_closes_its_journal() {
    let (fake, command_lines) = with_units(|_| {}, "active");
    let node = fake.node();
    let _ = perform(&node, join_request(), Duration::from_secs(60));
    let id = command_lines.lock().unwrap()[0].rsplit(' ').next().unwrap().to_owned();
    let sent = Arc::new(Mutex::new(String::new()));
    let recorded = sent.clone();
    fake.on_https(move |_, exchange| {
        let host::https::Purpose::Request { request, .. } = &exchange.purpose else { return None };
        host::ExposeSecret::expose_secret(request.form.as_ref()?).clone_into(&mut recorded.lock().unwrap());
        None
    });
    run_unit(&node, &id).unwrap();
    // The fake has no cluster to join. What matters here is that the operation finished and rolled back its changes.
    let journal = Journal::load(&node, &id).unwrap().unwrap();
    assert_eq!(journal.state, State::RolledBack, "{journal:?}");
    assert_eq!(*sent.lock().unwrap(), "username=root%40pam&password=Very-Secret-9%21");
    assert!(!node.exists(&format!("/run/sddc-pve/{id}.assignment")));
    assert!(run_unit(&node, &id).unwrap_err().to_string().contains("there is no request for operation"));
}

#[test]
fn interrupted_operation_stays_unfinished_when_no_unit_can_be_started() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/opt/pve", b"\x7fELF of this program");
    fake.machine().own_program = Some("/opt/pve".to_owned());
    fake.on(|_, cmd| {
        let output =
            Output { code: Some(1), stdout: String::new(), stderr: "Failed to connect to bus".to_owned() };
        (cmd.program == "systemd-run").then_some(Ok(output))
    });
    let step = Step { name: "stop pve-cluster".into(), status: "running".into(), ..Step::default() };
    let in_progress = Journal { steps: vec![step], ..unfinished_join(&fake) };
    in_progress.save(&fake.node()).unwrap();
    let timeout = Duration::from_secs(60);
    let error = recover_previous(&fake.node(), "join", "pve2 into \"oracle\"", timeout, false).unwrap_err();
    assert!(format!("{error:#}").contains("Failed to connect to bus"), "{error:#}");
    assert_eq!(unfinished(&fake.node()).unwrap().unwrap().id, "1-join");
}

#[test]
fn rerun_attaches_to_the_same_operation_and_returns_its_outcome() {
    let (fake, _) = with_units(|_| {}, "active");
    unfinished_join(&fake);
    let (node, unit_node) = (fake.node(), fake.node());
    // The operation finishes once this run has seen it in progress.
    fake.on(move |_, cmd| {
        if cmd.line().starts_with("systemctl is-active") {
            let mut journal = Journal::load(&unit_node, "1-join").unwrap().unwrap();
            journal.state = State::Succeeded;
            journal.result = serde_json::json!({"members": ["pve1", "pve2"]});
            journal.save(&unit_node).unwrap();
        }
        None
    });
    let outcome =
        recover_previous(&node, "join", "pve2 into \"oracle\"", Duration::from_secs(60), false).unwrap();
    let PreviousOperation::Attached(report) = outcome else { panic!("{outcome:?}") };
    assert!(report.attached && report.result["members"][1] == "pve2");
}

/// Returns a node with an unfinished join, whose unit another run starts after systemd has been asked `queries` times.
fn with_late_unit(queries: usize) -> (Fake, Arc<Mutex<Vec<String>>>) {
    let (fake, command_lines) = with_units(|_| {}, "active");
    unfinished_join(&fake);
    fake.write(LOCK, "");
    let asked = AtomicUsize::new(0);
    fake.on(move |_, cmd| {
        let is_early = cmd.args == ["is-active", UNIT] && asked.fetch_add(1, Ordering::Relaxed) < queries;
        is_early.then(|| Ok(Output { code: Some(3), stdout: "inactive".into(), stderr: String::new() }))
    });
    (fake, command_lines)
}

#[test]
fn operation_that_another_run_is_starting_is_not_taken_for_an_interrupted_one() {
    // After the second query, the other run has overtaken this one in recovering the operation.
    for (queries, check_mode) in [(1, false), (1, true), (2, false)] {
        let (fake, command_lines) = with_late_unit(queries);
        let outcome = recover_previous(&fake.node(), "create", "x", Duration::from_secs(60), check_mode);
        let text = format!("{outcome:?}");
        assert!(text.contains("is in progress on this node"), "{queries} {check_mode}: {text}");
        assert!(command_lines.lock().unwrap().is_empty());
    }
    let (fake, _) = with_late_unit(1);
    assert_eq!(running(&fake.node()).unwrap().map(|journal| journal.id).as_deref(), Some("1-join"));
}

#[test]
fn state_of_an_operation_is_not_decided_while_another_run_holds_the_lock() {
    let (fake, _) = with_late_unit(usize::MAX);
    let node = fake.node();
    let lock = node.lock(LOCK, Deadline::after(&node, Duration::ZERO)).unwrap();
    assert!(running(&node).is_err_and(|error| error.to_string().contains(LOCK)));
    drop(lock);
    assert!(running(&node).unwrap().is_none());
}

#[test]
fn waiting_continues_when_systemd_does_not_respond() {
    let (fake, _) = with_units(|_| {}, "active");
    unfinished_join(&fake);
    let (node, unit_node, polls) = (fake.node(), fake.node(), AtomicUsize::new(0));
    fake.on(move |_, cmd| {
        if !cmd.line().starts_with("systemctl is-active") || polls.fetch_add(1, Ordering::Relaxed) == 0 {
            return None;
        }
        let mut journal = Journal::load(&unit_node, "1-join").unwrap().unwrap();
        journal.state = State::Succeeded;
        journal.save(&unit_node).unwrap();
        Some(Err(RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() }))
    });
    let outcome = recover_previous(&node, "join", "pve2 into \"oracle\"", Duration::from_secs(60), false);
    assert!(matches!(outcome.unwrap(), PreviousOperation::Attached(_)));
}

#[test]
fn operation_is_not_considered_dead_while_systemd_restarts() {
    let (fake, command_lines) = with_units(|_| {}, "");
    unfinished_join(&fake);
    fake.write(&format!("/run/systemd/transient/{UNIT}"), "");
    let error = recover_previous(&fake.node(), "create", "x", Duration::from_secs(60), false).unwrap_err();
    assert!(
        error.to_string().contains("is in progress") && command_lines.lock().unwrap().is_empty(),
        "{error}"
    );
}

#[test]
fn operation_is_refused_while_another_is_running() {
    let (fake, command_lines) = with_units(|_| {}, "active");
    unfinished_join(&fake);
    let node = fake.node();
    let error =
        recover_previous(&node, "create", "x", Duration::from_secs(60), false).unwrap_err().to_string();
    assert!(error.contains("join of pve2 into \"oracle\" (operation 1-join) is in progress"), "{error}");
    assert!(perform(&node, create_request(), Duration::from_secs(60)).is_err());
    assert!(command_lines.lock().unwrap().is_empty());
}

#[test]
fn killed_operation_is_rolled_back_first_and_only_reported_in_check_mode() {
    let (fake, command_lines) = with_units(|_| {}, "inactive");
    unfinished_join(&fake);
    let node = fake.node();
    let recover = |check_mode| recover_previous(&node, "join", "x", Duration::from_secs(60), check_mode);
    let PreviousOperation::Unfinished(message) = recover(true).unwrap() else { panic!() };
    assert!(
        message.contains("would first finish it or roll it back") && command_lines.lock().unwrap().is_empty(),
        "{message}"
    );
    // The unit that should roll back the operation is killed as well.
    let error = recover(false).unwrap_err().to_string();
    assert!(error.contains("was interrupted and cannot be rolled back"), "{error}");
    let id = command_lines.lock().unwrap()[0].rsplit(' ').next().unwrap().to_owned();
    assert_eq!(id, "1-join");
    run_unit(&node, &id).unwrap();
    assert_eq!(Journal::load(&node, &id).unwrap().unwrap().state, State::RolledBack);
    assert!(matches!(recover(false).unwrap(), PreviousOperation::Clear));
}

#[test]
fn unit_that_cannot_be_started_leaves_no_assignment_and_a_closed_journal() {
    let (fake, _) = with_units(|_| {}, "inactive");
    fake.on(|_, cmd| {
        let output = Output { code: Some(1), stdout: String::new(), stderr: "no bus".into() };
        (cmd.program == "systemd-run").then_some(Ok(output))
    });
    let node = fake.node();
    let error = format!("{:#}", perform(&node, join_request(), Duration::from_secs(60)).unwrap_err());
    assert!(
        error.contains("cannot start the operation as a transient systemd unit") && error.contains("no bus"),
        "{error}"
    );
    assert!(!node.list("/run/sddc-pve").unwrap().iter().any(|name| name.ends_with(".assignment")));
    assert!(unfinished(&node).unwrap().is_none());
}

#[test]
fn operation_that_stops_on_a_full_disk_is_reported_as_such() {
    let (fake, _) = with_units(|_| {}, "inactive");
    unfinished_join(&fake);
    let usage = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/sda1 900 900 0 100% /\n";
    fake.answer("df --portability --block-size=1024 -- /var/lib/sddc-pve/operations", 0, usage);
    let error = recover_previous(&fake.node(), "create", "x", Duration::from_secs(60), false).unwrap_err();
    assert!(format!("{error:#}").contains("stopped unexpectedly: there is no space left"), "{error:#}");
}

#[test]
fn partial_rollback_is_retried_by_the_next_run_only() {
    let (fake, command_lines) = with_units(|_| {}, "inactive");
    let node = fake.node();
    let mut partial = Journal { state: State::Failed, ..unfinished_join(&fake) };
    partial.marks.insert(journal::ROLLBACK_MARK.to_owned(), journal::ROLLBACK_FAILED_ONCE.to_owned());
    partial.save(&node).unwrap();
    // The rollback unit does nothing here, so the journal still shows the operation as unfinished.
    let error = recover_previous(&node, "create", "x", Duration::from_secs(60), false).unwrap_err();
    assert!(format!("{error:#}").contains("stopped unexpectedly"), "{error:#}");
    assert_eq!(command_lines.lock().unwrap().len(), 1);
    run_unit(&node, "1-join").unwrap();
    assert_eq!(Journal::load(&node, "1-join").unwrap().unwrap().state, State::RolledBack);
    assert!(
        unfinished(&node).unwrap().is_none(),
        "an operation that was finally rolled back still blocks new operations"
    );

    partial.marks.insert(journal::ROLLBACK_MARK.to_owned(), "failed again".to_owned());
    partial.save(&node).unwrap();
    assert!(unfinished(&node).unwrap().is_none());
    partial.marks.insert(journal::ROLLBACK_MARK.to_owned(), journal::ROLLBACK_FAILED_ONCE.to_owned());
    partial.save(&node).unwrap();
    assert_eq!(unfinished(&node).unwrap().unwrap().id, "1-join");
    // A later operation builds on the current state, so the rollback must not be retried after it.
    Journal { id: "2-join".into(), started: 7, state: State::Succeeded, ..Journal::default() }
        .save(&node)
        .unwrap();
    assert!(unfinished(&node).unwrap().is_none());
}

fn create_request() -> create::Request {
    create::Request {
        cluster_name: "prod".into(),
        node: "pve2".into(),
        links: Vec::new(),
        nodeid: 1,
        votes: 1,
        token_coefficient: None,
    }
}

#[test]
fn operation_is_rolled_back_even_if_the_journal_cannot_be_written() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAA controller\n");
    fake.write("/etc/ssh/sshd_config", "PermitRootLogin yes\n");
    fake.on(|machine, cmd| {
        (cmd.program == "pvecm").then(|| {
            // Simulate a full disk, on which the journal can no longer be written.
            fs::remove_dir_all(machine.path(journal::DIR)).unwrap();
            machine.write(journal::DIR, "");
            Ok(Output { code: Some(0), ..Output::default() })
        })
    });
    assert!(perform(&fake.node(), create_request(), Duration::from_secs(60)).is_err());
    assert!(fake.calls().iter().any(|line| line.starts_with("pvecm create")));
    assert!(!fake.node().exists("/root/.ssh/authorized_keys2"), "the keys were not restored");
    assert!(fake.node().list(operation::snapshot::DIR).unwrap().is_empty(), "the snapshot was not removed");
}

#[test]
fn operation_waits_for_a_unit_that_systemd_still_has_loaded() {
    let (fake, command_lines) = with_units(|_| (), "inactive");
    fake.write("/run/systemd/transient/sddc-pve-operation.service", "[Unit]");
    let error = format!("{:#}", perform(&fake.node(), join_request(), Duration::from_secs(60)).unwrap_err());
    assert!(error.contains("sddc-pve-operation.service is still loaded in systemd"), "{error}");
    assert!(command_lines.lock().unwrap().is_empty(), "a second unit with the same name was started");
    assert!(unfinished(&fake.node()).unwrap().is_none());
}

#[test]
fn journals_stay_in_order_when_the_clock_is_set_back() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.on(|_, cmd| (cmd.program == "pvecm").then(|| Ok(Output { code: Some(0), ..Output::default() })));
    let node = fake.node();
    assert!(perform(&node, create_request(), Duration::from_secs(60)).is_err());
    fake.machine().booted -= Duration::from_hours(24);
    assert!(perform(&node, create_request(), Duration::from_secs(60)).is_err());
    let journals = Journal::all(&node).unwrap();
    assert_eq!(journals.iter().map(|journal| journal.number).collect::<Vec<_>>(), [1, 2]);
    assert!(journals[1].started < journals[0].started);
}
