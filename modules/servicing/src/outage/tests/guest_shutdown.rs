//! Tests that guests are given every chance to shut down cleanly, in their startup order across all nodes.

use super::*;

/// Makes VM 100 stop the given number of seconds after its first shutdown request.
fn slow_vm(fake: &Fake, seconds: u64) {
    let mut stops_at = None;
    fake.on(move |machine, cmd| {
        let is_request = cmd.line().starts_with("qm shutdown 100 ");
        if is_request {
            let stops_at = *stops_at.get_or_insert(machine.clock + Duration::from_secs(seconds));
            machine.clock = stops_at
                .min(machine.clock + Duration::from_secs(cmd.args[3].parse().unwrap()))
                .max(machine.clock);
        }
        let is_stopped = stops_at.is_some_and(|stops_at| machine.clock >= stops_at);
        machine.guests.running.retain(|vmid| *vmid != 100 || !is_stopped);
        exited(if is_stopped { 0 } else { 255 }, "").filter(|_| is_request)
    });
}

fn was_forced(fake: &Fake) -> bool {
    fake.calls().iter().any(|line| line.starts_with("qm stop") || line.starts_with("pct stop"))
}

#[test]
fn locked_guests_are_reported_beforehand_and_shut_down_cleanly() {
    let fake = member();
    fake.write(VM_100, "lock: snapshot-delete\n");
    fake.write(CT_101, "lock: snapshot\n");
    let args = json!({"cluster_name": "oracle", "state": "ready"});
    let ready = fields(run_module(
        pve_shutdown::run,
        &fake.node(),
        &with_check_mode(invocation(&pve_shutdown::MODULE, args), true),
    ));
    let result = shut_down(&fake, false);
    assert!(
        running(&fake).is_empty() && !was_forced(&fake) && !result.contains_key("warnings"),
        "{result:?}"
    );
    assert!(
        ready["warnings"].to_string().contains("VM 100 on pve1 is locked (snapshot-delete)"),
        "{ready:?}"
    );

    let failure = start(&fake, &[])["msg"].to_string();
    assert!(failure.contains("qm unlock 100") && failure.contains("pct unlock 101"), "{failure}");
}

#[test]
fn paused_vm_is_resumed_and_shut_down() {
    let fake = member();
    fake.machine().guests.paused.push(100);
    let result = shut_down(&fake, false);
    assert_eq!(
        result["warnings"],
        json!(["pve1: VM 100 was paused and has been resumed so that it can shut down"])
    );
    assert!(running(&fake).is_empty() && !was_forced(&fake));
}

#[test]
fn slow_guest_is_not_stopped_forcibly_when_there_are_many_startup_orders() {
    let fake = member();
    fake.write(VM_100, "");
    for order in 1..=10 {
        fake.machine().put_guest(200 + order, "lxc", "pve1", &format!("startup: order={order}\n"));
    }
    slow_vm(&fake, 100);
    shutdown::run_on_battery(&fake.node(), Some("300"), drop).unwrap();
    assert!(running(&fake).is_empty() && !was_forced(&fake), "{:#?}", fake.calls());
}

#[test]
fn guests_are_stopped_forcibly_only_at_the_deadline_and_the_cause_is_reported() {
    let (slow, refusing) = (member(), member());
    slow_vm(&slow, 9999);
    refusing.on(|_, cmd| exited(255, "hookscript error").filter(|_| cmd.line().starts_with("qm shutdown")));
    for (fake, cause) in
        [(slow, "did not shut down in time"), (refusing, "refused to shut down (hookscript error)")]
    {
        let warnings = shut_down(&fake, false)["warnings"].clone();
        assert!(running(&fake).is_empty() && (535..560).contains(&fake.machine().clock.as_secs()), "{cause}");
        assert_eq!(
            warnings,
            json!([format!("pve1: VM 100 {cause} and was stopped forcibly at the deadline")])
        );
    }
}

#[test]
fn scheduler_stops_before_the_guests_and_starts_after_them() {
    let fake = member();
    shut_down(&fake, false);
    assert!(!fake.machine().is_active("pvescheduler.service"));
    let condition = "ConditionPathExists=!/etc/systemd/system/pve-guests.service.d/sddc-pve-held.conf";
    assert!(
        fake.machine()
            .read("/etc/systemd/system/pvescheduler.service.d/sddc-pve-held.conf")
            .contains(condition)
    );
    start(&fake, &[]);
    assert_in_order(
        &fake,
        &["--no-block pvescheduler", "shutdown 101 --timeout 180", "start 101", "start pvescheduler"],
    );
}

#[test]
fn cancelled_shutdown_does_not_start_a_scheduler_that_was_stopped() {
    let fake = member();
    tools::services::systemctl(&fake.node(), &["stop", "pvescheduler"], std::time::Duration::from_secs(1))
        .unwrap();
    shut_down(&fake, false);
    start(&fake, &[]);
    assert!(!fake.machine().is_active("pvescheduler.service"));
}

#[test]
fn guests_shut_down_in_startup_order_across_nodes() {
    let fake = member();
    fake.write(CT_101, "startup: order=9\n");
    fake.on(|_, cmd| {
        exited(0, "startup orders: 5")
            .filter(|_| cmd.line().contains("10.88.0.12") && cmd.line().contains(" record "))
    });
    shut_down(&fake, false);
    assert_in_order(
        &fake,
        &["shutdown 101 --timeout 180", "__shutdown order 5 520 540", "shutdown 100 --timeout 180"],
    );
}

#[test]
fn on_battery_the_leader_powers_off_last() {
    let fake = member();
    with_ceph(&fake, "");
    fake.write("/etc/pve/ceph.conf", "[global]\n\n[mon.pve2]\n");
    shutdown::run_on_battery(&fake.node(), None, drop).unwrap();
    assert_in_order(&fake, &["__shutdown off 150 pve3", "__shutdown off 150 -", "last 225 pve2,pve3"]);
}

#[test]
fn second_shutdown_keeps_the_guests_that_the_start_is_still_retrying() {
    let fake = member();
    shut_down(&fake, false);
    let mut is_first = true;
    fake.on(move |_, cmd| {
        exited(255, "no storage").filter(|_| cmd.line() == "qm start 100" && std::mem::take(&mut is_first))
    });
    assert_eq!(start(&fake, &[])["failed"], true);
    shut_down(&fake, true);
    assert_eq!(start(&fake, &[])["started"], json!([100, 101]));
}

#[test]
fn no_guest_is_shut_down_before_a_failed_recording_is_retried() {
    let fake = member();
    let mut is_first = true;
    fake.on(move |_, cmd| {
        exited(1, "").filter(|_| {
            cmd.line() == "systemctl enable sddc-pve-start.service" && std::mem::take(&mut is_first)
        })
    });
    shut_down(&fake, false);
    assert_eq!(start(&fake, &[])["started"], json!([100, 101]));
}
