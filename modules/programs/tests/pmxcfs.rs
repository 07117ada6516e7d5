//! Verifies that an unreadable /etc/pve is never mistaken for "no guests", "no members" or "no HA".

use std::time::Duration;

use fake::fixtures::{assert_unchanged, conf_with_second_node, state};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use host::{Deadline, Node, Output, Progress};
use operation::hold::Hold;
use serde_json::{Map, Value, json};
use servicing::outage::{member, shutdown};
use servicing::{maintenance, modules::pve_start};

const NOT_MOUNTED: &str = "/etc/pve is not mounted";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns pve1 of a two-node cluster, with VM 100 running on it.
fn with_guest() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.machine().put_guest(100, "qemu", "pve1", "");
    fake
}

fn unmounted() -> Fake {
    let fake = with_guest();
    fake.machine().stop("pve-cluster.service");
    fake
}

fn set_members_file(fake: &Fake, text: &str) {
    fake.machine().members = Some(text.to_owned());
    fake.write("/etc/pve/.members", text);
}

fn stop_guests(fake: &Fake) -> anyhow::Result<String> {
    member::run_step(&fake.node(), &["guests", "60", "0"].map(str::to_owned))
}

fn error_text<T>(result: anyhow::Result<T>) -> String {
    result.err().map(|error| format!("{error:#}")).unwrap_or_default()
}

fn reset(fake: &Fake) -> Map<String, Value> {
    use membership::modules::pve_cluster_reset::{MODULE, run};
    fields(run_module(
        run,
        &fake.node(),
        &invocation(&MODULE, json!({"confirm": "oracle", "scope": "cluster"})),
    ))
}

#[test]
fn shutdown_records_the_guests_even_if_the_members_are_unknown() {
    // The last value is what pmxcfs shows until it has connected to corosync.
    for members in ["", "{\n\"nodename\": \"pv", &golden::stdout("01-standalone/files/members")] {
        let fake = with_guest();
        set_members_file(&fake, members);
        stop_guests(&fake).unwrap();
        let hold = Hold::active(&fake.node()).unwrap();
        assert_eq!(hold.guests.iter().map(|guest| guest.vmid).collect::<Vec<_>>(), [100], "{members:?}");
        assert_eq!(Vec::from_iter(hold.members), ["pve1", "pve2"], "{members:?}");
    }
}

#[test]
fn shutdown_without_pmxcfs_does_not_record_an_empty_guest_list() {
    let fake = unmounted();
    assert!(error_text(stop_guests(&fake)).contains(NOT_MOUNTED));
    assert_eq!(Hold::load(&fake.node()).unwrap(), None);
}

#[test]
fn battery_shutdown_reports_unknown_members_and_powers_off_in_time() {
    let [empty, unconnected] = ["", &golden::stdout("01-standalone/files/members")].map(|members| {
        let fake = with_guest();
        set_members_file(&fake, members);
        fake
    });
    for fake in [empty, unconnected, unmounted()] {
        fake.on(|_, cmd| {
            (cmd.program == "systemd-run").then(|| Ok(Output { code: Some(0), ..Output::default() }))
        });
        let mut lines = Vec::new();
        let result = shutdown::run_on_battery(&fake.node(), Some("60"), |line| lines.push(line));
        assert!(error_text(result).contains("the shutdown is incomplete"));
        assert!(lines[..2].concat().contains("cannot determine the other members"), "{lines:?}");
        assert_eq!(lines.last().unwrap(), "power the nodes off: pve1");
        assert!(fake.machine().clock < Duration::from_secs(15));
    }
}

#[test]
fn node_without_pmxcfs_does_not_count_as_empty_idle_or_started() {
    let fake = unmounted();
    let node = fake.node();
    assert!(
        error_text(maintenance::ensure_empty(&node, Deadline::after(&node, TIMEOUT))).contains(NOT_MOUNTED)
    );
    assert!(
        error_text(maintenance::idle::wait_until_idle(&node, Deadline::after(&node, TIMEOUT)))
            .contains(NOT_MOUNTED)
    );
    let call = invocation(&pve_start::MODULE, json!({"cluster_name": "oracle"}));
    assert!(fields(run_module(pve_start::run, &node, &call))["msg"].to_string().contains(NOT_MOUNTED));
}

#[test]
fn no_reader_treats_an_unmounted_pmxcfs_as_empty() {
    type Reader = fn(&Node) -> String;
    let readers: &[(&str, Reader)] = &[
        ("corosync.conf", |node| error_text(observe::shared_conf(node))),
        ("guests", |node| error_text(observe::all_guests(node))),
        ("a guest", |node| error_text(tools::guests::config(node, "pve1", tools::guests::Kind::Qemu, 100))),
        ("nodes", |node| error_text(observe::known_node_names(node))),
        ("an address", |node| error_text(tools::member_ssh::address(node, "pve2"))),
        ("storages", |node| error_text(observe::storage_list(node))),
        ("mappings", |node| error_text(observe::mappings(node))),
        ("replication", |node| error_text(observe::replicas::jobs(node))),
        ("HA resources", |node| error_text(ha::Config::read(node))),
        ("HA manager", |node| error_text(tools::lrm::ManagerStatus::read(node))),
        ("watchdog", |node| error_text(observe::gather::is_ha_active(node, "pve1"))),
        ("Ceph", |node| error_text(tools::ceph::risks(node))),
        ("Ceph daemons", |node| error_text(tools::ceph::daemons_on(node, "pve2"))),
        ("Ceph facts", |node| error_text(ceph::facts::gather(node, TIMEOUT))),
        ("firewall", |node| error_text(tools::pve_firewall::edit(node, str::to_owned))),
        ("maintenance", |node| error_text(maintenance::in_maintenance(node))),
        ("maintenance record", |node| error_text(maintenance::Record::load(node, "pve1"))),
        ("keys", |node| error_text(formation::credential::authorized_keys::token_ids(node))),
        ("settings", |node| error_text(formation::guests::local_config::settings(node))),
        ("datacenter", |node| error_text(datacenter::Config::read(node))),
        ("users", |node| error_text(datacenter::access::Config::read(node))),
    ];
    let fake = unmounted();
    let offenders = readers.iter().filter(|(_, read)| !read(&fake.node()).contains(NOT_MOUNTED));
    assert_eq!(offenders.map(|(name, _)| *name).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn wait_survives_a_long_pmxcfs_restart() {
    let fake = unmounted();
    let node = fake.node();
    let guests = Deadline::after(&node, TIMEOUT).wait(&node, "guests", Duration::from_secs(1), || {
        if node.monotonic() > TIMEOUT / 2 {
            fake.machine().start("pve-cluster.service");
        }
        observe::guests(&node, "pve1").map(Progress::Done)
    });
    assert_eq!(guests.unwrap(), [100]);
}

#[test]
fn reset_is_refused_while_guests_or_ha_state_are_unknown() {
    let with_truncated = |path: &str| {
        let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
        fake.write(path, "{\"state\": \"act");
        fake
    };
    let with_leftovers = Fake::standalone("pve1", "10.88.0.11");
    with_leftovers.write("/etc/corosync/authkey", "key");
    with_leftovers.machine().stop("pve-cluster.service");
    let lrm = "/etc/pve/nodes/pve1/lrm_status";
    for (fake, cause) in
        [(unmounted(), NOT_MOUNTED), (with_leftovers, NOT_MOUNTED), (with_truncated(lrm), lrm)]
    {
        let before = state(&fake);
        let result = reset(&fake);
        assert!(result["msg"].to_string().contains(cause), "{result:?}");
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn node_with_unknown_guests_cannot_join() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/etc/pve/.vmlist", "");
    let facts = observe::gather::gather(&fake.node(), TIMEOUT);
    assert!(formation::join::check::node_problems(&facts, &[], false).concat().contains("/etc/pve/.vmlist"));
}

#[test]
fn empty_corosync_conf_is_not_treated_as_a_cluster_without_nodes() {
    let fake = with_guest();
    fake.write("/etc/pve/corosync.conf", "");
    assert!(error_text(observe::shared_conf(&fake.node())).contains("/etc/corosync/corosync.conf"));
}

#[test]
fn disarming_ha_fails_when_pmxcfs_is_down() {
    use ha::modules::pve_ha_disarm::{MODULE, run};
    let call = invocation(&MODULE, json!({"cluster_name": "oracle"}));
    assert!(fields(run_module(run, &unmounted().node(), &call))["msg"].to_string().contains(NOT_MOUNTED));
}

#[test]
fn node_without_pmxcfs_is_diagnosed_promptly_and_without_extra_findings() {
    let fake = unmounted();
    let expected = health::validate::Expected { cluster_name: "oracle".to_owned(), ..Default::default() };
    let mut snapshot = health::validate::inspect(&fake.node(), &expected, TIMEOUT);
    health::validate::add_backups(&fake.node(), &expected, &mut snapshot);
    health::validate::add_replication(&fake.node(), &expected, &mut snapshot);
    assert!(
        !snapshot.is_healthy() && snapshot.facts.unknown.is_empty() && snapshot.facts.problems.is_empty()
    );
    assert!(fake.machine().clock < Duration::from_secs(5), "{:#?}", snapshot.checks);
}

#[test]
fn host_without_proxmox_ve_has_no_cluster_and_no_guests() {
    let fake = unmounted();
    std::fs::remove_dir_all(fake.path("/etc/pve")).unwrap();
    assert!(observe::shared_conf(&fake.node()).unwrap().is_none());
    assert!(observe::all_guests(&fake.node()).unwrap().is_empty());
}
