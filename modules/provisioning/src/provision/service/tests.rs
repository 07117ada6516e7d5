//! Tests the service with requests from the Proxmox VE 9.2 installer, and with requests that other clients might
//! send.

use fake::Fake;

use super::*;
use crate::provision::job::Timeouts;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
const TOKEN: &str = "provision:secret";

/// Returns a host with two armed nodes.
fn host() -> Fake {
    let fake = Fake::standalone("deploy1", "10.10.1.10");
    for number in [1, 2] {
        arm(&fake, number);
    }
    fake
}

fn arm(fake: &Fake, number: u8) {
    let job = InstallJob {
        version: 1,
        name: format!("node{number}"),
        address: format!("10.10.1.2{number}"),
        mac: Some(format!("52:54:00:12:00:0{number}")),
        answer: Some(format!("answer {number}").into()),
        token: Some(format!("token{number}").into()),
        timeouts: Timeouts { start: 60, install: 60, boot: 60 },
        armed_at: job::now(&fake.node()),
        ..InstallJob::default()
    };
    job.save(&fake.node()).unwrap();
}

fn http_request(method: &str, path: &str, body: &str) -> HttpRequest {
    HttpRequest {
        method: method.to_owned(),
        path: path.to_owned(),
        bearer: Some(TOKEN.into()),
        body: body.as_bytes().to_vec(),
        peer: "10.10.1.99".parse().unwrap(),
        is_tls: true,
    }
}

fn send(fake: &Fake, request: &HttpRequest) -> (u16, String) {
    let medium = Some("http://10.10.1.10/pve/auto.iso".to_owned());
    let response =
        handle_request(&fake.node(), &ServiceConfig { medium, token: Some(TOKEN.into()) }, request);
    (response.status, response.body.expose_secret().to_owned())
}

/// Returns the request that `proxmox-fetch-answer` sends.
fn answer_request(mac: &str) -> HttpRequest {
    let body = json!({
        "$schema": {"version": "1.0"},
        "product": {"fullname": "Proxmox VE", "product": "pve", "enable_btrfs": true},
        "iso": {"release": "9.2", "isorelease": "1"},
        "dmi": {"system": {"serial": "To Be Filled By O.E.M.", "uuid": "1-2-3", "name": "x"}, "baseboard": {}, "chassis": {}},
        "network_interfaces": [{"link": "eno2", "mac": "52:54:00:99:00:01"}, {"link": "eno1", "mac": mac}],
    });
    http_request("POST", "/answer", &body.to_string())
}

fn report(token: &str) -> HttpRequest {
    let keys = json!({"ecdsa": "unknown", "ed25519": format!("{KEY} root@node1"), "rsa": "unknown"});
    http_request(
        "POST",
        "/installed/node1",
        &json!({"fqdn": "node1", "ssh-public-host-keys": keys, "token": token}).to_string(),
    )
}

fn phases(fake: &Fake) -> String {
    send(fake, &HttpRequest { is_tls: false, ..http_request("GET", "/api/status", "") }).1
}

#[test]
fn each_machine_receives_its_own_answer_file_once() {
    let fake = host();
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:02")), (200, "answer 2".to_owned()));
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:02")).0, 403);
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:07")).0, 404);
    assert_eq!(
        phases(&fake),
        "{\"nodes\":[{\"name\":\"node1\",\"status\":\"waiting\"},{\"name\":\"node2\",\"status\":\"installing\"}]}\n"
    );
    assert!(!fake.machine().read("/var/lib/sddc-pve/provision/nodes/node2.json").contains("answer 2"));
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:01")), (200, "answer 1".to_owned()));
}

#[test]
fn requests_with_a_wrong_token_or_format_are_rejected() {
    let fake = host();
    let valid_request = answer_request("52:54:00:12:00:01");
    for bearer in [None, Some("provision:secre".into()), Some("".into())] {
        let (status, text) = send(&fake, &HttpRequest { bearer, ..answer_request("52:54:00:12:00:01") });
        assert!(status == 401 && text.contains("pve_install_token"), "{text}");
    }
    assert_eq!(send(&fake, &HttpRequest { is_tls: false, ..answer_request("52:54:00:12:00:01") }).0, 403);
    assert_eq!(
        send(&fake, &HttpRequest { method: "GET".into(), ..answer_request("52:54:00:12:00:01") }).0,
        405
    );
    for body in
        ["", "{", "[]", "7", "{\"network_interfaces\": [{\"mac\": \"x\"}]}", "{\"network_interfaces\": 1}"]
    {
        assert_eq!(send(&fake, &http_request("POST", "/answer", body)).0, 400, "{body}");
    }
    assert_eq!(send(&fake, &http_request("GET", "/../../etc/shadow", "")).0, 404);
    assert_eq!(send(&fake, &valid_request).0, 200);
}

#[test]
fn report_stores_host_keys_and_node_is_ready_once_its_api_responds() {
    let fake = host();
    assert_eq!(send(&fake, &report("token1")).0, 409);
    send(&fake, &answer_request("52:54:00:12:00:01"));
    assert_eq!(send(&fake, &report("token2")).0, 403);
    assert_eq!(send(&fake, &http_request("POST", "/installed/node1", "{\"token\": \"token1\"}")).0, 400);
    assert_eq!(send(&fake, &report("token1")).0, 200);
    assert_eq!(send(&fake, &report("token1")).0, 403);
    probe_installed_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("\"installing\""));
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    probe_installed_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
    let jobs = job::load_all(&fake.node()).unwrap();
    assert_eq!(jobs[0].host_keys, [KEY]);
}

#[test]
fn installer_without_token_support_reports_with_the_token_in_the_url() {
    let fake = host();
    send(&fake, &answer_request("52:54:00:12:00:01"));
    let anonymous = report("");
    assert_eq!(send(&fake, &HttpRequest { path: "/installed/node1/token1".into(), ..anonymous }).0, 200);
}

#[test]
fn machine_boots_the_installer_while_armed_and_its_disk_afterwards() {
    let fake = host();
    let boot = |mac: &str| send(&fake, &http_request("GET", &format!("/boot/{mac}"), "")).1;
    let script = boot("52-54-00-12-00-01");
    assert!(
        script.starts_with("#!ipxe\n") && script.contains("kernel http://10.10.1.10/pve/vmlinuz "),
        "{script}"
    );
    assert!(script.contains("initrd http://10.10.1.10/pve/auto.iso proxmox.iso\nboot\n"), "{script}");
    send(&fake, &answer_request("52:54:00:12:00:01"));
    for mac in ["52:54:00:12:00:01", "52%3a54%3a00%3a12%3a00%3a07"] {
        assert!(boot(mac).contains("sanboot"), "{mac}");
    }
    assert_eq!(send(&fake, &http_request("GET", "/boot/x", "")).0, 400);
}

#[test]
fn job_fails_after_its_timeout_and_reports_the_last_event() {
    let fake = host();
    send(&fake, &answer_request("52:54:00:12:00:02"));
    fake.machine().clock += Duration::from_secs(61);
    assert_eq!(phases(&fake).matches("\"failed\"").count(), 2);
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:01")).0, 403);
    let now = job::now(&fake.node());
    let lines: Vec<String> = job::load_all(&fake.node()).unwrap().iter().map(|job| job.detail(now)).collect();
    assert!(lines[0].starts_with("the machine has not requested its answer file within 1 min"), "{lines:?}");
    assert!(
        lines[1]
            .contains("not reported a finished installation within 1 min; last event: 10.10.1.99 fetched"),
        "{lines:?}"
    );
    arm(&fake, 1);
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:01")).0, 200);
}

#[test]
fn repeated_request_fails_the_job_unless_a_report_still_arrives() {
    let fake = host();
    send(&fake, &answer_request("52:54:00:12:00:01"));
    fake.machine().clock += Duration::from_secs(5);
    assert_eq!(send(&fake, &HttpRequest { bearer: None, ..answer_request("52:54:00:12:00:01") }).0, 403);
    assert!(phases(&fake).contains("\"installing\""), "a request without a token must not affect the job");
    assert_eq!(send(&fake, &answer_request("52:54:00:12:00:01")).0, 403);
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"failed\"}"), "{}", phases(&fake));
    assert_eq!(send(&fake, &report("token1")).0, 200);
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"installing\"}"), "{}", phases(&fake));
    // The node exceeds its boot timeout.
    fake.machine().clock += Duration::from_secs(61);
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    probe_installed_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
}

/// Returns a host with one armed node whose medium is on a web server. The ARP table maps `10.10.1.99` to `sender_mac`.
fn with_public_medium(serial: Option<&str>, sender_mac: &str) -> Fake {
    let fake = Fake::standalone("deploy1", "10.10.1.10");
    arm(&fake, 1);
    let mut job = job::load_all(&fake.node()).unwrap().remove(0);
    (job.is_medium_public, job.serial) = (true, serial.map(str::to_owned));
    job.save(&fake.node()).unwrap();
    let table = "IP address       HW type     Flags       HW address            Mask     Device\n";
    fake.write(
        "/proc/net/arp",
        format!("{table}10.10.1.99       0x1         0x2         {sender_mac}     *        eth0\n"),
    );
    fake
}

fn update_job(fake: &Fake, change: impl FnOnce(&mut InstallJob, u64)) {
    let mut job = job::load_all(&fake.node()).unwrap().remove(0);
    change(&mut job, job::now(&fake.node()));
    job.save(&fake.node()).unwrap();
}

fn request_with_serial(serial: &str) -> HttpRequest {
    let body =
        json!({"dmi": {"system": {"serial": serial}}, "network_interfaces": [{"mac": "52:54:00:12:00:01"}]});
    http_request("POST", "/answer", &body.to_string())
}

#[test]
fn token_and_claimed_mac_are_not_enough_if_others_can_read_the_medium() {
    let other_nic = with_public_medium(None, "52:54:00:99:00:01");
    let (status, body) = send(&other_nic, &answer_request("52:54:00:12:00:01"));
    assert!(status == 403 && body.contains("pve_install_serial") && !body.contains("answer 1\n"), "{body}");
    assert!(phases(&other_nic).contains("waiting"));
    // The refusal is shown in the job's details, even after a later event.
    update_job(&other_nic, |job, now| job.record_event(now, "it starts"));
    let mut text = String::new();
    update_job(&other_nic, |job, now| text = job.detail(now));
    let expected = "10.10.1.99 was refused because others can read the installation medium and the request came from the NIC \
         52:54:00:99:00:01, not from 52:54:00:12:00:01: if this is the right machine, set pve_install_serial";
    assert!(text.contains(expected) && text.contains("last event: it starts"), "{text}");
    let routed = with_public_medium(None, "52:54:00:12:00:01");
    routed.write("/proc/net/arp", "");
    assert_eq!(send(&routed, &answer_request("52:54:00:12:00:01")).0, 403);
    assert_eq!(
        send(&with_public_medium(None, "52:54:00:12:00:01"), &answer_request("52:54:00:12:00:01")),
        (200, "answer 1".to_owned())
    );
    // A UUID is not sufficient, because firmware broadcasts it to the whole network.
    let uuid = "4c4c4544-0042-3010-8054-b7c04f4e4d32";
    assert_eq!(send(&with_public_medium(Some(uuid), "52:54:00:99:00:01"), &request_with_serial(uuid)).0, 403);
    assert_eq!(
        send(&with_public_medium(Some("abc123"), "52:54:00:99:00:01"), &request_with_serial("ABC123")).0,
        200
    );
}

#[test]
fn serial_number_cannot_be_guessed() {
    let fake = with_public_medium(Some("abc123"), "52:54:00:99:00:01");
    let anonymous = HttpRequest { bearer: None, ..request_with_serial("x1") };
    (0..30).for_each(|_| assert_eq!(send(&fake, &anonymous).0, 404));
    for number in 0..MAX_WRONG_SERIALS {
        assert!(phases(&fake).contains("waiting"));
        assert_eq!(send(&fake, &request_with_serial(&format!("x{number}"))).0, 404);
    }
    assert!(phases(&fake).contains("failed"));
    assert_eq!(send(&fake, &request_with_serial("ABC123")).0, 403);
}

#[test]
fn answer_file_that_is_not_fetched_in_time_is_deleted() {
    let fake = host();
    let has_answer =
        || fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json").contains("answer 1");
    job::drop_expired(&fake.node()).unwrap();
    assert!(has_answer());
    fake.machine().clock += Duration::from_secs(61);
    job::drop_expired(&fake.node()).unwrap();
    assert!(!has_answer());
}

#[test]
fn installed_machine_that_boots_the_medium_again_is_recognised() {
    let fake = host();
    send(&fake, &answer_request("52:54:00:12:00:01"));
    assert_eq!(send(&fake, &report("token1")).0, 200);
    let (status, body) = send(&fake, &answer_request("52:54:00:12:00:01"));
    assert!(
        status == 403
            && body.contains("node1 is already installed")
            && body.contains("remove the installation medium"),
        "{body}"
    );
    assert!(!body.contains("pve_reinstall"), "{body}");
    let now = job::now(&fake.node());
    let detail = job::load_all(&fake.node()).unwrap().remove(0).detail(now);
    assert!(
        detail.contains("booted the installation medium again: remove the installation medium"),
        "{detail}"
    );
    // Once the medium is removed, the node comes up.
    fake.set_peer_date("10.10.1.21", "Mon, 21 Dec 2026 12:00:00 GMT");
    probe_installed_nodes(&fake.node()).unwrap();
    assert!(phases(&fake).contains("{\"name\":\"node1\",\"status\":\"ready\"}"), "{}", phases(&fake));
}

#[test]
fn cancelled_job_is_not_reported_as_timing_out_after_zero_minutes() {
    let fake = host();
    send(&fake, &answer_request("52:54:00:12:00:01"));
    send(&fake, &answer_request("52:54:00:12:00:01"));
    job::disarm(&fake.node(), "node2").unwrap();
    for job in job::load_all(&fake.node()).unwrap() {
        let detail = job.detail(job::now(&fake.node()));
        assert!(!detail.contains("0 min"), "{detail}");
    }
}

#[test]
fn dhcp_address_must_match_the_inventory() {
    let fake = host();
    update_job(&fake, |job, _| job.uses_dhcp = true);
    let (status, body) = send(&fake, &answer_request("52:54:00:12:00:01"));
    assert!(
        status == 403
            && body.contains("DHCP assigned 10.10.1.99 to the machine, but the inventory has 10.10.1.21"),
        "{body}"
    );
    let from_inventory_address =
        HttpRequest { peer: "10.10.1.21".parse().unwrap(), ..answer_request("52:54:00:12:00:01") };
    assert_eq!(send(&fake, &from_inventory_address), (200, "answer 1".to_owned()));
}

#[test]
fn machine_of_another_node_is_not_wiped_even_if_its_serial_number_matches() {
    let fake = host();
    update_job(&fake, |job, _| {
        (job.mac, job.serial) = (None, Some("abc123".to_owned()));
        job.other_macs = vec!["52:54:00:12:00:02".to_owned()];
    });
    let body = |mac: &str| {
        json!({"dmi": {"system": {"serial": "ABC123"}}, "network_interfaces": [{"mac": mac}]}).to_string()
    };
    job::disarm(&fake.node(), "node2").unwrap();
    assert_ne!(send(&fake, &http_request("POST", "/answer", &body("52:54:00:12:00:02"))).0, 200);
    assert_eq!(send(&fake, &http_request("POST", "/answer", &body("52:54:00:12:00:09"))).0, 200);
}

#[test]
fn outdated_medium_is_reported_in_the_job_details() {
    let fake = with_public_medium(None, "52:54:00:12:00:01");
    record_certificate_rejection(&fake.node(), "10.10.1.99".parse().unwrap()).unwrap();
    let detail = job::load_all(&fake.node()).unwrap().remove(0).detail(job::now(&fake.node()));
    assert!(detail.contains("prepare it again"), "{detail}");
}
