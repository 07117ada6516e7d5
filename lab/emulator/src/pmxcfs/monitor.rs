//! Monitors corosync. Two long-running commands signal that the quorum or the configuration has changed, and queries then
//! provide the current state. The signals alone are not enough: they can lag one event behind, and a change in the vote
//! count produces none. While corosync is down, the monitor retries at the same slow rate as pmxcfs.

use std::io::{BufReader, Read};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use super::cfs::Cfs;
use super::cluster_info::{ClusterInfo, QuorumView};
use crate::delays::Step;

/// Interval at which other members' changes are loaded while the file system is idle.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Limits for the interval between queries. Queries are the largest load on an idle node, so the interval starts short after
/// an event and keeps doubling.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(300);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Monitors corosync until the process exits.
pub fn watch(cfs: &Arc<Cfs>) {
    loop {
        if poll(cfs).is_ok() {
            let (sender, events) = channel();
            listen(&["corosync-quorumtool", "-m"], sender.clone());
            listen(&["corosync-cmapctl", "-t", "totem.config_version"], sender);
            track_state(cfs, &events);
        }
        cfs.corosync_lost();
        cfs.host.delays.sleep(Step::CorosyncRetry);
    }
}

/// Runs a command, and sends a message whenever it prints something and when it exits.
fn listen(command: &'static [&str], sender: Sender<()>) {
    std::thread::spawn(move || {
        // Without stdbuf, the reports would be held in the output buffer.
        let child = Command::new("stdbuf")
            .arg("-oL")
            .args(command)
            .env("LC_ALL", "C")
            // cmapctl reads its standard input, which must stay open.
            .stdin(Stdio::piped())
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
        let _ = sender.send(());
    });
}

/// Tracks corosync's state until it becomes unreachable.
fn track_state(cfs: &Cfs, events: &Receiver<()>) {
    let now = Instant::now();
    let (mut last_event, mut next_poll) = (now, now);
    let mut last_conf = Vec::new();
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
            (last_conf, last_event, next_poll) = (conf, now, now);
        }
        if now < next_poll {
            continue;
        }
        match poll(cfs) {
            Ok(()) => {}
            Err(stderr) if stderr.contains("Cannot initialize CMAP") => return,
            // corosync rejects queries while it synchronises a new membership, but pmxcfs stays connected.
            Err(_) => last_event = now,
        }
        next_poll = Instant::now() + (now - last_event).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
    }
}

fn configuration(cfs: &Cfs) -> Option<ClusterInfo> {
    let command = ["corosync-cmapctl", "totem.cluster_name", "totem.config_version", "nodelist.node."];
    ClusterInfo::from_cmap(&cfs.host.run(&command).stdout)
}

/// Queries corosync and records its current state. Fails with the error output of the query.
fn poll(cfs: &Cfs) -> Result<(), String> {
    let output = cfs.host.run(&["corosync-quorumtool", "-s"]);
    let view = QuorumView::from_quorumtool(&output.stdout).ok_or(output.stderr)?;
    if let Some(info) = configuration(cfs) {
        cfs.update_cluster_info(info);
    }
    cfs.update_quorum(view);
    Ok(())
}
