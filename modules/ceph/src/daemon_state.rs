//! Tells whether a node's daemon is up, and waits for Ceph to reach a state.

use std::time::Duration;

use formats::ceph::Status;
use host::Progress;
use operation::Run;

use super::Service;
use super::facts::status;

/// Timeout for a daemon to start. This usually takes seconds, but a monitor that has to fetch a large store needs
/// longer.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(180);
/// Interval between status queries. Each `ceph` call starts Python and competes for CPU time with the daemon that is
/// starting.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn has_daemon(status: &Status, service: Service, own_name: &str) -> bool {
    let hosts = match service {
        Service::Mon => &status.quorum,
        Service::Mgr => &status.managers,
        Service::Mds => &status.metadata_servers,
    };
    hosts.iter().any(|host| host == own_name)
}

pub(super) fn wait_for_status(
    run: &Run<'_>,
    description: &str,
    condition: impl Fn(&Status) -> bool,
) -> anyhow::Result<()> {
    run.deadline.within(run.node, START_TIMEOUT).wait(run.node, description, POLL_INTERVAL, || {
        Ok(match status(run.node) {
            Ok(status) if condition(&status) => Progress::Done(()),
            Ok(status) => Progress::Pending(format!("monitors in quorum: {}", status.quorum.join(", "))),
            Err(error) => Progress::Pending(format!("{error:#}")),
        })
    })
}
