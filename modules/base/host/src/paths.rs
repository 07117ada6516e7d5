//! The directories and shared files that this collection uses on a node. Their contents are defined by the code that
//! writes them.

/// Holds locks and data passed between processes. It does not survive a reboot.
pub const RUNTIME_DIR: &str = "/run/sddc-pve";
/// Holds data that must survive a reboot: journals, snapshots, safety copies and keys.
pub const STATE_DIR: &str = "/var/lib/sddc-pve";
/// Holds the nonces that members write for each other to read. They reveal only when each member was last validated.
pub const NONCES: &str = "/etc/pve/priv/sddc-pve-seen";
/// Records which nodes are in maintenance, and where their guests were moved.
pub const MAINTENANCE: &str = "/etc/pve/priv/sddc-pve/maintenance";
/// Records which replication jobs take over from the nodes that are being removed.
pub const REPLACEMENTS: &str = "/etc/pve/priv/sddc-pve/replacements";
/// Has a file for each new node that is in HA maintenance mode until it has the disks of the HA guests.
pub const AWAITING_DISKS: &str = "/etc/pve/priv/sddc-pve/awaiting-disks";
/// Records that this collection has disarmed HA, and until when.
pub const HA_DISARMED: &str = "/etc/pve/priv/sddc-pve/ha-disarmed";
/// Records the host of a quorum device that was temporarily removed while nodes join or leave.
pub const QDEVICE_PAUSED: &str = "/etc/pve/priv/sddc-pve/qdevice-paused";
/// Records the settings that are changed during a Ceph upgrade.
pub const CEPH_UPGRADE: &str = "/etc/pve/priv/sddc-pve/ceph-upgrade.json";
/// Holds the record of each token, shared by all members.
pub const TOKENS: &str = "/etc/pve/priv/sddc-pve/tokens";
/// Records what a cluster shutdown has changed, until the cluster is started again.
pub const OUTAGE: &str = "/etc/pve/priv/sddc-pve/outage.json";
/// Holds the HA configuration files of a restored cluster until its guests are allowed to start.
pub const HELD_HA: &str = "/etc/pve/priv/sddc-pve/held-ha";
/// Directory for the held `jobs.cfg` and `vzdump.cron`. Every restore creates it, and it exists until the cluster is
/// released. It is separate from [`HELD_HA`], which release 1.1.0 deletes as a whole.
pub const HELD_JOBS: &str = "/etc/pve/priv/sddc-pve/held-jobs";
/// Directory with one file per node. Each file lists, one per line, the resources whose failback to that node is
/// suspended.
pub const HELD_FAILBACK: &str = "/etc/pve/priv/sddc-pve/held-failback";
/// Records the members that are moving to a new management address.
pub const ADDRESS_CHANGES: &str = "/etc/pve/priv/sddc-pve/address-changes.json";
/// Records the members that are being renamed.
pub const NAME_CHANGES: &str = "/etc/pve/priv/sddc-pve/name-changes.json";
