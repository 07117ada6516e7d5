//! The fake corosync daemon. It rejects the same configurations as corosync, and otherwise registers itself as running
//! in the fabric.

use std::collections::BTreeSet;
use std::fs;
use std::net::ToSocketAddrs;
use std::thread::sleep;
use std::time::Duration;

use super::corosync_conf::Conf;
use super::{fabric, notify};

const CONF: &str = "/etc/corosync/corosync.conf";
const KEY: &str = "/etc/corosync/authkey";
/// The simulated start-up time.
const START_DELAY: Duration = Duration::from_millis(300);
/// corosync's exit code for an unusable configuration.
const EXIT_UNUSABLE: i32 = 8;
/// corosync's exit code when another node kills it.
const EXIT_KILLED: i32 = 255;

pub fn run() -> i32 {
    let node = own_name();
    let Some((text, conf)) =
        fs::read_to_string(CONF).ok().and_then(|text| Some((text.clone(), Conf::parse(&text)?)))
    else {
        eprintln!("[MAIN  ] unusable configuration");
        return EXIT_UNUSABLE;
    };
    let can_resolve =
        |name: &str| (name, 0).to_socket_addrs().is_ok_and(|mut addresses| addresses.next().is_some());
    if let Some(reason) = conf.startup_error(&node, can_resolve) {
        eprintln!("[MAIN  ] {reason}");
        return EXIT_UNUSABLE;
    }
    let Ok(key) = fs::read(KEY) else {
        eprintln!("[MAIN  ] Could not open {KEY}: No such file or directory");
        return EXIT_UNUSABLE;
    };
    // The real daemon does not start instantly either, so pmxcfs, which starts first, has to retry.
    sleep(START_DELAY);
    let Ok(_running) = fabric::mark_running(&node) else {
        eprintln!("[MAIN  ] another Corosync instance is already running");
        return EXIT_UNUSABLE;
    };
    if fabric::publish(&node, &text, &key).is_err() {
        return EXIT_UNUSABLE;
    }
    notify::ready();
    serve(&node, conf, &key)
}

/// Processes the administrator's commands until the daemon has to exit.
fn serve(node: &str, mut conf: Conf, key: &[u8]) -> i32 {
    let mut seen_members = BTreeSet::new();
    loop {
        if fabric::take(node, "kill").is_some() {
            return EXIT_KILLED;
        }
        if fabric::take(node, "reload").is_some() {
            let text = fs::read_to_string(CONF).unwrap_or_default();
            // A reload ignores an older or unusable configuration.
            if let Some(reloaded) = Conf::parse(&text).filter(|reloaded| reloaded.version() >= conf.version())
            {
                conf = reloaded;
                if fabric::publish(node, &text, key).is_err() {
                    return EXIT_UNUSABLE;
                }
            }
        }
        if is_outdated(node, &conf, &mut seen_members) {
            eprintln!("[CMAP  ] Received config version is different than my config version! Exiting");
            return EXIT_UNUSABLE;
        }
        sleep(Duration::from_millis(20));
    }
}

/// Whether this node must exit because it joined with an older configuration than the cluster's. corosync compares
/// versions only when the membership changes, so a member that is slow to load the third of three changes keeps
/// running.
fn is_outdated(node: &str, conf: &Conf, seen_members: &mut BTreeSet<u32>) -> bool {
    let Some(local_peer) = fabric::peer(node) else { return false };
    let members = fabric::members(&local_peer);
    let previous_members = std::mem::replace(seen_members, members.iter().map(|peer| peer.id).collect());
    let has_new_member = seen_members.difference(&previous_members).next().is_some();
    let on_disk = fs::read_to_string(CONF).ok().and_then(|text| Conf::parse(&text));
    has_new_member
        && on_disk.is_some_and(|on_disk| on_disk.version() == conf.version())
        && members.iter().any(|peer| peer.conf.version() > conf.version() + 1)
}

/// Returns the name of the local node.
pub fn own_name() -> String {
    nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}
