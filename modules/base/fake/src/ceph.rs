//! A node of a cluster with Ceph, which answers as real daemons did in the lab: three nodes, each with a monitor, a manager and an OSD,
//! the pool `ceph-vm` and the CephFS `files`. Ceph 20 was upgraded from 18, and has its old keys. `ceph/RELEASE.json` has each answer by
//! its question, without the descriptions of the managers' modules, and without what keys may do.

use std::sync::{Arc, Mutex};

use host::Output;
use serde_json::Value;

use crate::{Fake, golden};

/// The releases that were recorded.
pub const RELEASES: [u32; 2] = [18, 20];

/// Each answer by its question, as `osd dump`. A test may change them.
pub type Answers = Arc<Mutex<Value>>;

/// pve1 with that release.
pub fn member(release: u32) -> (Fake, Answers) {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11 10.88.0.12 10.88.0.13\n");
    for data in ["mon/ceph-pve1", "mgr/ceph-pve1", "osd/ceph-0", "mds/ceph-pve1"] {
        fake.write(&format!("/var/lib/ceph/{data}/keyring"), "");
    }
    let path = format!("{}/ceph/{release}.json", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the release was recorded");
    let answers: Answers = Arc::new(Mutex::new(serde_json::from_str(&text).expect("the record is JSON")));
    let known = answers.clone();
    fake.on(move |_, cmd| {
        let words = cmd.args.get(4..).filter(|_| cmd.program == "ceph")?.join(" ");
        let stdout = known.lock().ok()?.get(words.trim_end_matches(" --format json"))?.to_string();
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    (fake, answers)
}
