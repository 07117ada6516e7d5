//! The systemd unit that arms HA again if the run that disarmed it does not.

use host::Node;
use host::paths::HA_DISARMED;
use operation::Deferred;

/// The `pve` subcommand that rearms HA.
pub const COMMAND: &str = "__arm-ha";
/// The unit and timer that rearm HA. The unit is restarted on failure, because the cluster may not have quorum yet.
pub const REARM_UNIT: Deferred = Deferred {
    unit: "sddc-pve-arm-ha",
    command: COMMAND,
    service_description: "Arm high availability again",
    timer_description: "End of disarmed high availability",
    unit_lines: "After=pve-cluster.service corosync.service\n",
    service_lines: "Type=exec\nRestartSec=10\n",
};

/// Returns whether rearming is pending, either because this node has scheduled it or because the marker file exists.
pub fn is_rearm_pending(node: &Node) -> bool {
    REARM_UNIT.is_scheduled(node) || node.exists(HA_DISARMED)
}
