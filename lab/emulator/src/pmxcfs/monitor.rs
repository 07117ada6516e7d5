//! Monitors corosync. A long-running `corosync-quorumtool -m` signals that something has changed, and `-s` then
//! provides the current state. The output of `-m` alone is not enough: it can lag one event behind, and a change in the
//! vote count produces no output. While corosync is down, the monitor retries at the same slow rate as pmxcfs.

use std::io::{BufReader, Read};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use super::cfs::Cfs;
use super::cluster_info::{ClusterInfo, QuorumView};
use crate::delays::Step;

/// Interval at which other members' changes are loaded while the file system is idle.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which corosync's configuration is polled for `FAST_POLL_PERIOD` after an event. `SLOW_POLL_INTERVAL`
/// applies at other times.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(300);
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(900);
const FAST_POLL_PERIOD: Duration = Duration::from_secs(4);
/// Upper limit for the interval between quorum queries. They cost five times as much as configuration queries, so the
/// interval starts short after an event and keeps doubling up to this limit.
const MAX_QUORUM_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Monitors corosync until the process exits.
pub fn watch(cfs: &Arc<Cfs>) {
    loop {
        if poll(cfs) {
            let events = listen();
            track_state(cfs, &events);
        }
        cfs.corosync_lost();
        cfs.host.delays.sleep(Step::CorosyncRetry);
    }
}

/// Returns a channel that receives a message whenever quorumtool prints something. It closes when quorumtool exits.
fn listen() -> Receiver<()> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        // Without stdbuf, the reports would be held in the output buffer.
        let child = Command::new("stdbuf")
            .args(["-oL", "corosync-quorumtool", "-m"])
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let Ok(mut child) = child else { return };
        if let Some(pipe) = child.stdout.take() {
            let mut pipe = BufReader::new(pipe);
            let mut chunk = [0; 4096];
            while pipe.read(&mut chunk).is_ok_and(|count| count > 0) {
                if sender.send(()).is_err() {
                    break;
                }
            }
        }
        let _ = child.kill();
        let _ = child.wait();
    });
    receiver
}

/// Tracks corosync's state until it becomes unreachable.
fn track_state(cfs: &Cfs, events: &Receiver<()>) {
    let now = Instant::now();
    let (mut last_event, mut next_poll, mut next_quorum_poll) = (now, now, now);
    let (mut last_conf, mut last_info) = (Vec::new(), None);
    loop {
        let has_event = match events.recv_timeout(TICK_INTERVAL) {
            Ok(()) => {
                while events.try_recv().is_ok() {}
                true
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                cfs.tick();
                false
            }
        };
        let now = Instant::now();
        let conf = cfs.host.read("/etc/corosync/corosync.conf").unwrap_or_default();
        if has_event || conf != last_conf {
            (last_conf, last_event, next_poll, next_quorum_poll) = (conf, now, now, now);
        }
        if now < next_poll {
            continue;
        }
        // A new configuration may change the votes.
        let info = configuration(cfs);
        if info != last_info {
            (last_info, last_event, next_quorum_poll) = (info, now, now);
        }
        let time_since_event = now - last_event;
        if now >= next_quorum_poll {
            if !poll(cfs) {
                return;
            }
            next_quorum_poll = Instant::now() + time_since_event.min(MAX_QUORUM_POLL_INTERVAL);
        }
        next_poll = Instant::now()
            + if time_since_event < FAST_POLL_PERIOD { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL };
    }
}

fn configuration(cfs: &Cfs) -> Option<ClusterInfo> {
    ClusterInfo::from_cmap(&cfs.host.run(&["corosync-cmapctl"]).stdout)
}

/// Queries corosync and records its current state. Returns false if it does not respond.
fn poll(cfs: &Cfs) -> bool {
    let output = cfs.host.run(&["corosync-quorumtool", "-s"]);
    let Some(view) = QuorumView::from_quorumtool(&output.stdout) else { return false };
    if let Some(info) = configuration(cfs) {
        cfs.update_cluster_info(info);
    }
    cfs.update_quorum(view);
    true
}
