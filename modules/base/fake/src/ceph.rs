//! A fake cluster member that runs Ceph. It replays responses recorded from real daemons in the lab.
//!
//! The recorded cluster has the pool `ceph-vm`, the CephFS `files` and three nodes, each with a monitor, a manager and
//! an OSD. The Ceph 20 cluster was upgraded from 18 and still has its old keys. `ceph/RELEASE.json` maps each command
//! to its response, without the descriptions of manager modules or the capabilities of keys.

use std::sync::{Arc, Mutex};

use host::Output;
use serde_json::Value;

use crate::{Fake, golden};

/// The Ceph releases for which responses were recorded.
pub const RELEASES: [u32; 2] = [18, 20];

/// The responses, keyed by command, such as `osd dump`. A test can modify them.
pub type Answers = Arc<Mutex<Value>>;

/// Creates the node pve1 with the given Ceph release.
pub fn member(release: u32) -> (Fake, Answers) {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11 10.88.0.12 10.88.0.13\n");
    for data_dir in ["mon/ceph-pve1", "mgr/ceph-pve1", "osd/ceph-0", "mds/ceph-pve1"] {
        fake.write(&format!("/var/lib/ceph/{data_dir}/keyring"), "");
    }
    let path = format!("{}/ceph/{release}.json", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the release should have a recording");
    let answers: Answers =
        Arc::new(Mutex::new(serde_json::from_str(&text).expect("the recording should be valid JSON")));
    let responses = answers.clone();
    fake.on(move |_, cmd| {
        let command = cmd.args.get(4..).filter(|_| cmd.program == "ceph")?.join(" ");
        let stdout = responses.lock().ok()?.get(command.trim_end_matches(" --format json"))?.to_string();
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    (fake, answers)
}
