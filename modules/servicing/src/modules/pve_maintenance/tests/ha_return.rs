//! Tests the end of a maintenance in which HA's own attempt to move its guest back fails.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

const MANAGER_STATUS: &str = "/etc/pve/ha/manager_status";

/// Returns pve3 in maintenance, with its HA guest on pve1. The request with the number `succeeding` moves it back.
fn away(succeeding: usize, forgets_node: bool) -> Fake {
    let fake = member();
    call(&fake, args("present"));
    fake.write(MANAGER_STATUS, r#"{"service_status": {"vm:102": {"maintenance_node": "pve3"}}}"#);
    let requests = AtomicUsize::new(0);
    fake.on(move |machine, cmd| {
        if forgets_node && cmd.line().ends_with("node-maintenance disable pve3") {
            machine.write(MANAGER_STATUS, "{}");
        }
        cmd.line().ends_with("ha-manager migrate vm:102 pve3").then_some(())?;
        if requests.fetch_add(1, Ordering::Relaxed) + 1 == succeeding {
            machine.guests.managed.insert("vm:102".to_owned(), "pve3".to_owned());
        }
        Some(Ok(host::Output { code: Some(0), stdout: String::new(), stderr: String::new() }))
    });
    fake
}

#[test]
fn failed_move_is_requested_again() {
    let fake = away(1, true);
    let result = call(&fake, args("absent"));
    assert_eq!(result["msg"], "pve3 is back in service", "{result:?}");
    assert_eq!(fake.machine().guests.managed["vm:102"], "pve3");
}

#[test]
fn move_that_keeps_failing_fails_the_run_and_the_next_run_tries_again() {
    let fake = away(3, true);
    let msg = call(&fake, args("absent"))["msg"].to_string();
    assert!(msg.contains("pve3 is back in service, but HA has not moved vm:102 from pve1 to pve3"), "{msg}");
    assert!(!call(&fake, args("absent")).contains_key("failed"));
    assert_eq!(fake.machine().guests.managed["vm:102"], "pve3");
}

#[test]
fn guest_may_be_left_where_it_is() {
    let fake = away(0, true);
    assert!(call(&fake, args("absent")).contains_key("failed"));
    let mut arguments = args("absent");
    arguments["migrate_back"] = json!(false);
    assert!(!call(&fake, arguments).contains_key("failed"));
    assert_eq!(Record::load(&fake.node(), "pve3").unwrap(), None);
}

#[test]
fn guest_that_ha_does_not_want_to_move_stays_with_a_warning() {
    let fake = away(1, false);
    let result = call(&fake, args("absent"));
    assert!(result["warnings"].to_string().contains("HA keeps vm:102 on pve1"), "{result:?}");
    assert_eq!(fake.machine().guests.managed["vm:102"], "pve1");
}

#[test]
fn maintenance_mode_ends_only_after_the_running_replication() {
    let fake = away(1, true);
    fake.write(formats::replication::JOBS, "local: 102-0\n\ttarget pve3\n");
    let queries = AtomicUsize::new(0);
    fake.on(move |_, cmd| {
        cmd.line().contains("pve-replication-state.json").then_some(())?;
        let state = if queries.fetch_add(1, Ordering::Relaxed) < 3 { json!({"pid": 7}) } else { json!({}) };
        let stdout = json!({"102": {"local/pve3": state}}).to_string();
        Some(Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
    });
    call(&fake, args("absent"));
    let calls = fake.calls();
    let earlier = calls.iter().take_while(|line| !line.contains("node-maintenance disable"));
    assert_eq!(earlier.filter(|line| line.contains("pve-replication-state.json")).count(), 4, "{calls:?}");
}

#[test]
fn replication_that_keeps_taking_the_lock_earns_further_requests_but_not_endless_ones() {
    for (succeeding, has_failed) in [(4, false), (0, true)] {
        let fake = away(succeeding, true);
        fake.write(formats::replication::JOBS, "local: 102-0\n\ttarget pve3\n");
        let mut is_running = [true, false, false].into_iter().cycle();
        fake.on(move |_, cmd| {
            cmd.line().contains("pve-replication-state.json").then_some(())?;
            let state = if is_running.next()? { json!({"pid": 7}) } else { json!({}) };
            let stdout = json!({"102": {"local/pve3": state}}).to_string();
            Some(Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
        });
        let result = call(&fake, args("absent"));
        assert_eq!(result.contains_key("failed"), has_failed, "{result:?}");
        assert_eq!(fake.calls().iter().filter(|line| line.contains("ha-manager migrate")).count(), 4);
    }
}
