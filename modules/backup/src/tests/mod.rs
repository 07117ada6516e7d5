//! Shared fixtures for the backup and restore tests: a three-node cluster and its archive.

mod archive_format;
mod earlier_releases;
mod odd_files;
mod reinstatement;
mod restoring;
mod round_trip;
mod selective;

use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::base64;
use formats::inventory::DesiredNode;
use host::{Output, SecretString};
use serde_json::{Map, Value, json};

use crate::archive::Archive;
use crate::modules::pve_backup;

const PASSWORD: &str = "correct horse battery";
const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\npbs: far\n\tserver 10.0.0.9\n";
const GUEST: &str = "name: web\ncipassword: $5$hash\nmemory: 512\n";

fn password() -> SecretString {
    PASSWORD.into()
}

fn three_node_conf() -> String {
    golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, *content).unwrap();
    }
    builder.into_inner().unwrap()
}

/// Returns pve1 as a member of a three-node cluster in which pve3 is unreachable over SSH.
fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &three_node_conf());
    fake.machine().put_guest(100, "qemu", "pve1", GUEST);
    fake.machine().put_guest(101, "lxc", "pve3", "hostname: db\n");
    for (path, text) in [
        ("storage.cfg", STORAGES),
        ("priv/storage/far.pw", "of far"),
        ("priv/storage/far.away.pw", "of another"),
        ("priv/token.cfg", "root@pam!ci 0123\n"),
        ("priv/authorized_keys", "ssh-rsa AAAAold root@pve2\n"),
        ("firewall/100.fw", "[OPTIONS]\nenable: 1\n"),
        ("ha/resources.cfg", "vm: 100\n\tstate started\n"),
        ("ha/manager_status", "{}"),
        ("nodes/pve2/lrm_status.tmp.77", "half"),
        ("nodes/pve2/pve-ssl.pem", "of pve2"),
    ] {
        fake.write(&format!("/etc/pve/{path}"), text);
    }
    fake.on(|_, cmd| {
        let code = if cmd.line().contains("10.88.0.13") { 255 } else { 0 };
        let output = match cmd.line().contains("-printf") {
            true if cmd.line().contains("10.88.0.12") => {
                b"l\x009\0/etc/modprobe.d/masked.conf\0/dev/null\0f\x001\0/etc/fstab\0\0".to_vec()
            }
            true => Vec::new(),
            false => tar(&[("etc/hostname", b"pve\n")]),
        };
        let stdout = format!("Welcome!\n{}", base64::encode(&output));
        (cmd.program == "ssh").then(|| Ok(Output { code: Some(code), stdout, stderr: "No route".to_owned() }))
    });
    fake
}

fn back_up(fake: &Fake, password: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "password": password});
    fields(run_module(pve_backup::run, &fake.node(), &invocation(&pve_backup::MODULE, args)))
}

/// Backs up the cluster and returns the text of the archive file.
fn archive_text(fake: &Fake) -> String {
    let result = back_up(fake, PASSWORD);
    result.get("content").and_then(Value::as_str).unwrap_or_else(|| panic!("{result:?}")).to_owned()
}

fn archive() -> Archive {
    Archive::open(archive_text(&member()).as_bytes(), &password()).unwrap()
}

/// Returns a node's inventory entry, as it is passed to a module.
fn inventory_entry(fake: &Fake) -> Value {
    let facts = observe::gather::gather(&fake.node(), std::time::Duration::from_secs(5));
    json!({"name": facts.node, "address": facts.addresses[0].address, "info": facts})
}

fn fresh_node(number: u8) -> Fake {
    fake::fixtures::fresh_node(&format!("pve{number}"), &format!("10.88.0.1{number}"))
}

fn desired_nodes(fakes: &[&Fake]) -> Vec<DesiredNode> {
    fakes.iter().map(|fake| serde_json::from_value(inventory_entry(fake)).unwrap()).collect()
}

#[track_caller]
fn assert_msg_contains(result: &Map<String, Value>, expected: &str) {
    assert!(result["msg"].as_str().unwrap().contains(expected), "{expected}: {result:?}");
}
