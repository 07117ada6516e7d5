//! The service is asked as the installer of Proxmox VE 9.2 asks, and as others may.

use fake::Fake;

use super::*;
use crate::provision::order::Limits;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
const TOKEN: &str = "provision:secret";

/// A host with two armed nodes.
fn host() -> Fake {
    let fake = Fake::standalone("deploy1", "10.10.1.10");
    for number in [1, 2] {
        arm(&fake, number);
    }
    fake
}

fn arm(fake: &Fake, number: u8) {
    let order = Order {
        version: 1,
        name: format!("node{number}"),
        address: format!("10.10.1.2{number}"),
        mac: Some(format!("52:54:00:12:00:0{number}")),
        answer: Some(format!("answer {number}").into()),
        token: Some(format!("token{number}").into()),
        limits: Limits { start: 60, install: 60, boot: 60 },
        armed: order::now(&fake.node()),
        ..Order::default()
    };
    order.save(&fake.node()).unwrap();
}

fn call(method: &str, path: &str, body: &str) -> HttpRequest {
    HttpRequest {
        method: method.to_owned(),
        path: path.to_owned(),
        bearer: Some(TOKEN.into()),
        body: body.as_bytes().to_vec(),
        peer: "10.10.1.99".parse().unwrap(),
        is_tls: true,
    }
}

fn ask(fake: &Fake, call: &HttpRequest) -> (u16, String) {
    let medium = Some("http://10.10.1.10/pve/auto.iso".to_owned());
    let response = answer(&fake.node(), &Terms { medium, token: Some(TOKEN.into()) }, call);
    (response.status, response.body.expose_secret().to_owned())
}

/// What `proxmox-fetch-answer` sends.
fn question(mac: &str) -> HttpRequest {
    let body = json!({
        "$schema": {"version": "1.0"},
        "product": {"fullname": "Proxmox VE", "product": "pve", "enable_btrfs": true},
        "iso": {"release": "9.2", "isorelease": "1"},
        "dmi": {"system": {"serial": "To Be Filled By O.E.M.", "uuid": "1-2-3", "name": "x"}, "baseboard": {}, "chassis": {}},
        "network_interfaces": [{"link": "eno2", "mac": "52:54:00:99:00:01"}, {"link": "eno1", "mac": mac}],
    });
    call("POST", "/answer", &body.to_string())
}

fn report(token: &str) -> HttpRequest {
    let keys = json!({"ecdsa": "unknown", "ed25519": format!("{KEY} root@node1"), "rsa": "unknown"});
    call(
        "POST",
        "/installed/node1",
        &json!({"fqdn": "node1", "ssh-public-host-keys": keys, "token": token}).to_string(),
    )
}

fn phases(fake: &Fake) -> String {
    ask(fake, &HttpRequest { is_tls: false, ..call("GET", "/api/status", "") }).1
}

#[test]
fn each_machine_gets_its_own_answer_once() {
    let fake = host();
    assert_eq!(ask(&fake, &question("52:54:00:12:00:02")), (200, "answer 2".to_owned()));
    assert_eq!(ask(&fake, &question("52:54:00:12:00:02")).0, 403);
    assert_eq!(ask(&fake, &question("52:54:00:12:00:07")).0, 404);
    assert_eq!(
        phases(&fake),
        "{\"nodes\":[{\"name\":\"node1\",\"status\":\"waiting\"},{\"name\":\"node2\",\"status\":\"installing\"}]}\n"
    );
    assert!(!fake.machine().read("/var/lib/sddc-pve/provision/nodes/node2.json").contains("answer 2"));
    assert_eq!(ask(&fake, &question("52:54:00:12:00:01")), (200, "answer 1".to_owned()));
}

#[test]
fn who_has_not_the_mediums_token_or_asks_otherwise_gets_nothing() {
    let fake = host();
    let asked = question("52:54:00:12:00:01");
    for bearer in [None, Some("provision:secre".into()), Some("".into())] {
        let (status, text) = ask(&fake, &HttpRequest { bearer, ..question("52:54:00:12:00:01") });
        assert!(status == 401 && text.contains("pve_install_token"), "{text}");
    }
    assert_eq!(ask(&fake, &HttpRequest { is_tls: false, ..question("52:54:00:12:00:01") }).0, 403);
    assert_eq!(ask(&fake, &HttpRequest { method: "GET".into(), ..question("52:54:00:12:00:01") }).0, 405);
    for body in
        ["", "{", "[]", "7", "{\"network_interfaces\": [{\"mac\": \"x\"}]}", "{\"network_interfaces\": 1}"]
    {
        assert_eq!(ask(&fake, &call("POST", "/answer", body)).0, 400, "{body}");
    }
    assert_eq!(ask(&fake, &call("GET", "/../../etc/shadow", "")).0, 404);
    assert_eq!(ask(&fake, &asked).0, 200);
}

#[test]
fn the_report_brings_host_keys_and_the_node_is_ready_when_its_api_answers() {
    let fake = host();
    assert_eq!(ask(&fake, &report("token1")).0, 409);
    ask(&fake, &question("52:54:00:12:00:01"));
    assert_eq!(ask(&fake, &report("token2")).0, 403);
    assert_eq!(ask(&fake, &call("POST", "/installed/node1", "{\"token\": \"token1\"}")).0, 400);
    assert_eq!(ask(&fake, &report("token1")).0, 200);
    assert_eq!(ask(&fake, &report("token1")).0, 403);
    look_for_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("\"installing\""));
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    look_for_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
    let orders = order::all(&fake.node()).unwrap();
    assert_eq!(orders[0].host_keys, [KEY]);
}

#[test]
fn an_installer_without_tokens_reports_by_the_address_that_it_was_given() {
    let fake = host();
    ask(&fake, &question("52:54:00:12:00:01"));
    let anonymous = report("");
    assert_eq!(ask(&fake, &HttpRequest { path: "/installed/node1/token1".into(), ..anonymous }).0, 200);
}

#[test]
fn a_machine_boots_the_installer_while_it_is_armed_and_its_disk_ever_after() {
    let fake = host();
    let boot = |mac: &str| ask(&fake, &call("GET", &format!("/boot/{mac}"), "")).1;
    let script = boot("52-54-00-12-00-01");
    assert!(
        script.starts_with("#!ipxe\n") && script.contains("kernel http://10.10.1.10/pve/vmlinuz "),
        "{script}"
    );
    assert!(script.contains("initrd http://10.10.1.10/pve/auto.iso proxmox.iso\nboot\n"), "{script}");
    ask(&fake, &question("52:54:00:12:00:01"));
    for mac in ["52:54:00:12:00:01", "52%3a54%3a00%3a12%3a00%3a07"] {
        assert!(boot(mac).contains("sanboot"), "{mac}");
    }
    assert_eq!(ask(&fake, &call("GET", "/boot/x", "")).0, 400);
}

#[test]
fn who_does_not_come_in_time_has_failed_and_says_what_was_seen_last() {
    let fake = host();
    ask(&fake, &question("52:54:00:12:00:02"));
    fake.machine().clock += Duration::from_secs(61);
    assert_eq!(phases(&fake).matches("\"failed\"").count(), 2);
    assert_eq!(ask(&fake, &question("52:54:00:12:00:01")).0, 403);
    let now = order::now(&fake.node());
    let lines: Vec<String> =
        order::all(&fake.node()).unwrap().iter().map(|order| order.detail(now)).collect();
    assert!(lines[0].starts_with("its machine has not asked for its answer within 1 min"), "{lines:?}");
    assert!(
        lines[1].contains("not reported that it is installed within 1 min; last seen: 10.10.1.99 took"),
        "{lines:?}"
    );
    arm(&fake, 1);
    assert_eq!(ask(&fake, &question("52:54:00:12:00:01")).0, 200);
}

#[test]
fn a_machine_that_asks_again_has_broken_off_unless_it_reports_after_all() {
    let fake = host();
    ask(&fake, &question("52:54:00:12:00:01"));
    fake.machine().clock += Duration::from_secs(5);
    assert_eq!(ask(&fake, &HttpRequest { bearer: None, ..question("52:54:00:12:00:01") }).0, 403);
    assert!(phases(&fake).contains("\"installing\""), "who shows no token says nothing");
    assert_eq!(ask(&fake, &question("52:54:00:12:00:01")).0, 403);
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"failed\"}"), "{}", phases(&fake));
    assert_eq!(ask(&fake, &report("token1")).0, 200);
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"installing\"}"), "{}", phases(&fake));
    // It boots longer than it was given.
    fake.machine().clock += Duration::from_secs(61);
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    look_for_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
}

/// One armed node whose medium lies on a web server; `10.10.1.99` has the card with this MAC address.
fn with_open_medium(serial: Option<&str>, card: &str) -> Fake {
    let fake = Fake::standalone("deploy1", "10.10.1.10");
    arm(&fake, 1);
    let mut order = order::all(&fake.node()).unwrap().remove(0);
    (order.is_open, order.serial) = (true, serial.map(str::to_owned));
    order.save(&fake.node()).unwrap();
    let table = "IP address       HW type     Flags       HW address            Mask     Device\n";
    fake.write(
        "/proc/net/arp",
        format!("{table}10.10.1.99       0x1         0x2         {card}     *        eth0\n"),
    );
    fake
}

fn order_of(fake: &Fake, change: impl FnOnce(&mut Order, u64)) {
    let mut order = order::all(&fake.node()).unwrap().remove(0);
    change(&mut order, order::now(&fake.node()));
    order.save(&fake.node()).unwrap();
}

fn with_serial(number: &str) -> HttpRequest {
    let body =
        json!({"dmi": {"system": {"serial": number}}, "network_interfaces": [{"mac": "52:54:00:12:00:01"}]});
    call("POST", "/answer", &body.to_string())
}

#[test]
fn who_has_the_medium_and_a_mac_address_is_not_the_machine() {
    let stranger = with_open_medium(None, "52:54:00:99:00:01");
    let (status, body) = ask(&stranger, &question("52:54:00:12:00:01"));
    assert!(status == 403 && body.contains("pve_install_serial") && !body.contains("answer 1\n"), "{body}");
    assert!(phases(&stranger).contains("waiting"));
    // Whoever waits is informed, and still is when the machine was seen again.
    order_of(&stranger, |order, now| order.note(now, "it starts"));
    let mut text = String::new();
    order_of(&stranger, |order, now| text = order.detail(now));
    let refused = "10.10.1.99 was refused, since others can read the medium, and it asked from the card 52:54:00:99:00:01, not from \
                   52:54:00:12:00:01: if it is the machine, set pve_install_serial";
    assert!(text.contains(refused) && text.contains("last seen: it starts"), "{text}");
    let routed = with_open_medium(None, "52:54:00:12:00:01");
    routed.write("/proc/net/arp", "");
    assert_eq!(ask(&routed, &question("52:54:00:12:00:01")).0, 403);
    assert_eq!(
        ask(&with_open_medium(None, "52:54:00:12:00:01"), &question("52:54:00:12:00:01")),
        (200, "answer 1".to_owned())
    );
    // Firmware reports a UUID to the whole network.
    let uuid = "4c4c4544-0042-3010-8054-b7c04f4e4d32";
    assert_eq!(ask(&with_open_medium(Some(uuid), "52:54:00:99:00:01"), &with_serial(uuid)).0, 403);
    assert_eq!(ask(&with_open_medium(Some("abc123"), "52:54:00:99:00:01"), &with_serial("ABC123")).0, 200);
}

#[test]
fn a_serial_number_is_not_found_by_trying() {
    let fake = with_open_medium(Some("abc123"), "52:54:00:99:00:01");
    let anonymous = HttpRequest { bearer: None, ..with_serial("x1") };
    (0..30).for_each(|_| assert_eq!(ask(&fake, &anonymous).0, 404));
    for number in 0..MOST_MISSES {
        assert!(phases(&fake).contains("waiting"));
        assert_eq!(ask(&fake, &with_serial(&format!("x{number}"))).0, 404);
    }
    assert!(phases(&fake).contains("failed"));
    assert_eq!(ask(&fake, &with_serial("ABC123")).0, 403);
}

#[test]
fn an_answer_that_nobody_fetched_in_time_is_dropped() {
    let fake = host();
    let kept = || fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json").contains("answer 1");
    order::drop_expired(&fake.node()).unwrap();
    assert!(kept());
    fake.machine().clock += Duration::from_secs(61);
    order::drop_expired(&fake.node()).unwrap();
    assert!(!kept());
}

#[test]
fn a_machine_that_boots_the_medium_again_is_distinguished() {
    let fake = host();
    ask(&fake, &question("52:54:00:12:00:01"));
    assert_eq!(ask(&fake, &report("token1")).0, 200);
    let (status, body) = ask(&fake, &question("52:54:00:12:00:01"));
    assert!(
        status == 403 && body.contains("node1 is installed") && body.contains("take the medium out"),
        "{body}"
    );
    assert!(!body.contains("pve_reinstall"), "{body}");
    let now = order::now(&fake.node());
    let detail = order::all(&fake.node()).unwrap().remove(0).detail(now);
    assert!(detail.contains("boots the installer's medium again: take the medium out"), "{detail}");
    // Once the medium is out, the node comes up.
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    look_for_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
}

#[test]
fn what_broke_off_is_not_reported_to_have_had_no_time() {
    let fake = host();
    ask(&fake, &question("52:54:00:12:00:01"));
    ask(&fake, &question("52:54:00:12:00:01"));
    order::disarm(&fake.node(), "node2").unwrap();
    for order in order::all(&fake.node()).unwrap() {
        let detail = order.detail(order::now(&fake.node()));
        assert!(!detail.contains("0 min"), "{detail}");
    }
}

#[test]
fn a_machine_keeps_no_other_address_than_the_inventory_has() {
    let fake = host();
    order_of(&fake, |order, _| order.is_by_dhcp = true);
    let (status, body) = ask(&fake, &question("52:54:00:12:00:01"));
    assert!(
        status == 403 && body.contains("DHCP gave its machine 10.10.1.99, and the inventory has 10.10.1.21"),
        "{body}"
    );
    let own = HttpRequest { peer: "10.10.1.21".parse().unwrap(), ..question("52:54:00:12:00:01") };
    assert_eq!(ask(&fake, &own), (200, "answer 1".to_owned()));
}

#[test]
fn the_machine_of_another_node_is_not_wiped_whatever_number_its_board_shows() {
    let fake = host();
    order_of(&fake, |order, _| {
        (order.mac, order.serial) = (None, Some("abc123".to_owned()));
        order.others = vec!["52:54:00:12:00:02".to_owned()];
    });
    let body = |mac: &str| {
        json!({"dmi": {"system": {"serial": "ABC123"}}, "network_interfaces": [{"mac": mac}]}).to_string()
    };
    order::disarm(&fake.node(), "node2").unwrap();
    assert_ne!(ask(&fake, &call("POST", "/answer", &body("52:54:00:12:00:02"))).0, 200);
    assert_eq!(ask(&fake, &call("POST", "/answer", &body("52:54:00:12:00:09"))).0, 200);
}

#[test]
fn an_outdated_medium_is_noted_where_somebody_waits() {
    let fake = with_open_medium(None, "52:54:00:12:00:01");
    note_distrust(&fake.node(), "10.10.1.99".parse().unwrap()).unwrap();
    let detail = order::all(&fake.node()).unwrap().remove(0).detail(order::now(&fake.node()));
    assert!(detail.contains("prepare it again"), "{detail}");
}
