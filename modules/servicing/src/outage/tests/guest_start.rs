//! Tests that guests start in their startup order across all nodes, that HA waits for them, and that success is only
//! reported once they are running.

use super::*;

/// Makes pve2 report this status for the given number of seconds. Afterwards it has nothing to start.
fn pve2_reports(fake: &Fake, status: &'static str, seconds: u64) {
    fake.on(move |machine, cmd| {
        let is_status_query = cmd.line().contains("10.88.0.12") && cmd.line().contains("__shutdown status");
        exited(0, status).filter(|_| is_status_query && machine.clock.as_secs() < seconds)
    });
}

/// Returns a cell that receives the time at which the command is first run.
fn time_of(fake: &Fake, line: &'static str) -> Arc<OnceLock<u64>> {
    let time = Arc::new(OnceLock::new());
    let recorded = time.clone();
    fake.on(move |machine, cmd| {
        if cmd.line() == line {
            recorded.get_or_init(|| machine.clock.as_secs());
        }
        None
    });
    time
}

/// Makes the storage of VM 100 become active after the given number of seconds.
fn late_storage(fake: &Fake, seconds: u64) {
    fake.on(move |machine, cmd| match (cmd.line().as_str(), machine.clock.as_secs() >= seconds) {
        ("pvesm status", true) => exited(0, "local dir active 9 9 9 1%\n"),
        ("pvesm status", false) => exited(0, "local dir inactive 0 0 0 0%\n"),
        ("qm start 100", false) => exited(255, "storage 'local' is not online"),
        _ => None,
    });
}

/// Returns a member that has been shut down, with VM 100 managed by HA.
fn shut_down_with_ha() -> Fake {
    let fake = member();
    with_ha(&fake);
    fake.write(ha::RESOURCES_FILE, "vm: 100\n\tstate started\n");
    shut_down(&fake, false);
    fake
}

fn is_armed(fake: &Fake) -> bool {
    !fake.machine().read(STATUS).contains("disarm")
}

#[test]
fn guest_waits_for_lower_startup_orders_on_other_nodes() {
    let fake = member();
    fake.write(CT_101, "startup: order=5\n");
    fake.machine().put_guest(200, "qemu", "pve2", "startup: order=3\n");
    shut_down(&fake, false);
    pve2_reports(&fake, r#"{"awaits_user":false,"is_starting":true,"next_order":3}"#, 400);
    let (first, second) = (time_of(&fake, "qm start 100"), time_of(&fake, "pct start 101"));
    let result = start(&fake, &[]);
    assert!(
        first.get() < Some(&10) && second.get() >= Some(&400) && !result.contains_key("warnings"),
        "{second:?} {result:?}"
    );
}

#[test]
fn member_that_is_not_starting_delays_the_others_only_briefly() {
    let fake = member();
    fake.machine().put_guest(200, "qemu", "pve2", "startup: order=0\n");
    shut_down(&fake, false);
    pve2_reports(&fake, r#"{"awaits_user":false,"is_starting":false,"next_order":0}"#, 9999);
    let result = start(&fake, &[]);
    assert!(running(&fake) == [100, 101] && (120..130).contains(&fake.machine().clock.as_secs()));
    assert!(
        result["warnings"].to_string().contains("on pve2, because it is not starting its guests"),
        "{result:?}"
    );
}

#[test]
fn member_reports_its_next_order_until_the_startup_delay_expires() {
    let fake = member();
    let next_order = || {
        let response = member::run_step(&fake.node(), &["status".to_owned(), "0".to_owned()]).unwrap();
        serde_json::from_str::<Value>(&response).unwrap()["next_order"].clone()
    };
    fake.write(CT_101, "startup: order=2,up=30\n");
    shut_down(&fake, false);
    assert_eq!(next_order(), 1);
    start(&fake, &[]);
    assert_eq!(next_order(), 2);
    fake.node().sleep(Duration::from_secs(30));
    assert_eq!(next_order(), Value::Null);
}

#[test]
fn ha_and_later_orders_wait_for_storage_that_comes_up_late() {
    for seconds in [300, 1500] {
        let fake = shut_down_with_ha();
        late_storage(&fake, seconds);
        let (container_started_at, armed_at) =
            (time_of(&fake, "pct start 101"), time_of(&fake, "ha-manager crm-command arm-ha"));
        assert_eq!(start::at_boot(&fake.node()).unwrap(), "the guests have been started");
        assert!(armed_at.get() >= Some(&seconds) && running(&fake).len() == 2, "{armed_at:?}");
        assert!(
            (seconds.min(600)..620).contains(container_started_at.get().unwrap()),
            "{container_started_at:?}"
        );
    }
}

#[test]
fn ha_waits_for_the_ha_guests_of_other_members() {
    let fake = member();
    with_ha(&fake);
    fake.machine().put_guest(103, "qemu", "pve2", "");
    shut_down(&fake, false);
    pve2_reports(&fake, r#"{"awaits_user":false,"guests":[103]}"#, 100);
    let result = start(&fake, &[]);
    assert_eq!(
        result["msg"],
        "pve1 has started guest(s) 100, 101; HA stays disarmed until the HA guests on pve2 are running or have been skipped"
    );
    assert!(!is_armed(&fake));
    fake.node().sleep(Duration::from_secs(100));
    start(&fake, &[]);
    assert!(is_armed(&fake));
}

#[test]
fn ha_waits_for_the_storage_of_guests_on_an_offline_member() {
    let fake = member();
    with_ha(&fake);
    fake.write("/etc/pve/storage.cfg", "nfs: nas\n\tserver 10.0.0.9\n");
    fake.write("/etc/pve/nodes/pve3/qemu-server/103.conf", "scsi0: nas:103/vm-103-disk-0.raw\n");
    shut_down(&fake, false);
    fake.machine().online = Some(["pve2".to_owned()].into());
    fake.answer("pvesm status", 0, "local dir active 9 9 9 1%\n");
    assert!(
        start(&fake, &[])["msg"].to_string().contains("storage nas, which HA guests") && !is_armed(&fake)
    );
}

#[test]
fn ha_is_armed_without_a_failed_guest_after_an_hour_and_a_later_run_starts_it() {
    let fake = shut_down_with_ha();
    late_storage(&fake, 5000);
    assert!(start::at_boot(&fake.node()).unwrap().contains("vm:100 is now in the state \"stopped\""));
    assert_in_order(&fake, &["set vm:100 --state stopped", " arm-ha"]);
    fake.node().sleep(Duration::from_secs(2000));
    assert_eq!(start(&fake, &[])["started"], json!([100]));
    assert_eq!(
        (running(&fake), fake.machine().read(ha::RESOURCES_FILE)),
        (vec![101, 100], "vm: 100\n\tstate started\n".into())
    );
}

#[test]
fn skipped_ha_guest_stays_stopped() {
    let fake = shut_down_with_ha();
    assert_eq!(start(&fake, &["100"])["started"], json!([101]));
    assert_in_order(&fake, &["set vm:100 --state stopped", " arm-ha"]);
}

#[test]
fn guest_that_ha_moved_and_failed_to_start_is_not_reported_as_started() {
    let fake = shut_down_with_ha();
    fake.write(STATUS, r#"{"service_status": {"vm:100": {"node": "pve2", "state": "error"}}}"#);
    fake.machine().put_guest(100, "qemu", "pve2", "");
    fake.machine().guests.unstartable_elsewhere.push(100);
    assert!(start(&fake, &[])["msg"].to_string().contains("VM 100 is not running"));
    assert_in_order(&fake, &["set vm:100 --state disabled", "set vm:100 --state started"]);
    fake.machine().guests.unstartable_elsewhere.clear();
    assert_eq!(start(&fake, &[])["started"], json!([100]));
}

#[test]
fn start_fails_if_a_guest_stops_again() {
    let fake = member();
    shut_down(&fake, false);
    fake.on(|machine, cmd| {
        machine.guests.running.retain(|vmid| *vmid != 100 || cmd.line() != "pct start 101");
        None
    });
    assert!(start(&fake, &[])["msg"].to_string().contains("VM 100 is not running: it stopped again"));
}

#[test]
fn stale_backup_lock_is_removed_and_a_vm_paused_by_a_running_backup_is_resumed() {
    for is_backup_running in [false, true] {
        let fake = member();
        shut_down(&fake, false);
        fake.write(VM_100, "lock: backup\nmemory: 64\n");
        let node = fake.node();
        let _vzdump = is_backup_running.then(|| {
            fake.machine().guests.running.push(100);
            fake.machine().guests.paused.push(100);
            node.lock("/run/vzdump.lock", host::Deadline::after(&node, Duration::ZERO)).unwrap()
        });
        assert_eq!(start(&fake, &[])["started"], json!([100, 101]));
        assert!(fake.machine().guests.paused.is_empty());
        assert_eq!(fake.machine().read(VM_100).contains("lock"), is_backup_running);
    }
}

#[test]
fn sdn_configuration_is_loaded_before_guests_start_unless_a_reload_has_side_effects() {
    const FILE: &str =
        "iface vmbr0 inet static\n\taddress 10.88.0.11/24\nsource /etc/network/interfaces.d/*\n";
    let changed_address = FILE.replace(".11", ".99");
    for (path, text, obstacle) in [
        ("interfaces", FILE, None),
        ("interfaces.new", FILE, Some("pending changes")),
        ("interfaces", "iface lo inet loopback\n", Some("lacks the line")),
        ("interfaces.d/sdn", "iface vmbr0\n\taddress 10.88.0.11/24\n", Some("may remove the address")),
        ("interfaces", &changed_address, Some("would remove the address 10.88.0.11")),
    ] {
        let fake = member();
        shut_down(&fake, false);
        fake.write("/etc/pve/sdn/.running-config", r#"{"version": 7, "vnets": {"ids": {"vn1": {}}}}"#);
        fake.write("/etc/network/interfaces", FILE);
        fake.write(&format!("/etc/network/{path}"), text);
        fake.answer(
            "ip -json address",
            0,
            r#"[{"ifname": "vmbr0", "addr_info": [{"local": "10.88.0.11", "prefixlen": 24}]}]"#,
        );
        fake.on(|machine, cmd| {
            (cmd.line() == "pvesh set /nodes/pve1/network")
                .then(|| machine.write("/etc/network/interfaces.d/sdn", "#version:7\n"))?;
            machine.write("/sys/class/net/vn1/flags", "0x1003\n");
            exited(0, "")
        });
        let result = start(&fake, &[]);
        match obstacle {
            None => {
                assert!(!result.contains_key("warnings"), "{result:?}");
                assert_in_order(&fake, &["/nodes/pve1/network", "start 100"]);
            }
            Some(fragment) => {
                assert!(result["warnings"].to_string().contains(fragment), "{fragment}: {result:?}");
                assert!(!fake.path("/sys/class/net/vn1").exists());
            }
        }
    }
}

#[test]
fn without_wait_the_boot_unit_starts_the_selected_guests() {
    let fake = member();
    shut_down(&fake, false);
    // This is the state after a boot, while the unit is waiting for other members.
    fake.machine().start("sddc-pve-start.service");
    let args = json!({"cluster_name": "oracle", "skip": ["101"], "wait": false});
    assert_eq!(
        fields(run_module(pve_start::run, &fake.node(), &invocation(&pve_start::MODULE, args)))["msg"],
        "pve1 is starting guest(s) 100"
    );
    assert!(running(&fake).is_empty() && fake.machine().is_active("sddc-pve-start.service"));
    start::at_boot(&fake.node()).unwrap();
    assert_eq!(running(&fake), [100]);
    assert_eq!(
        start(&fake, &["100"])["warnings"],
        json!(["guest 100 was to be skipped but is already running"])
    );
}

#[test]
fn warnings_of_the_start_at_boot_are_shown_once() {
    let fake = member();
    shut_down(&fake, false);
    fake.write(VM_100, "lock: backup\n");
    start::at_boot(&fake.node()).unwrap();
    assert_eq!(start(&fake, &[])["warnings"], json!(["a stale backup lock was removed from VM 100"]));
    assert!(!start(&fake, &[]).contains_key("warnings"));
}
