//! The files of the dedicated user for joins, which the role `cluster_admin` writes on each node.

/// The host keys of all nodes, by name and address.
pub const KNOWN_HOSTS: &str = "/etc/sddc-pve/admin/known_hosts";
/// This node's public key. Its comment ends with `from NODE`.
pub const PUBLIC_KEY: &str = "/etc/sddc-pve/admin/key.pub";
/// The directory that has [`AUTHORIZED_KEYS`].
pub const SSH_DIRECTORY: &str = "/var/lib/sddc-pve-admin/.ssh";
/// The public keys of all nodes, each of which is accepted only from that node's addresses.
pub const AUTHORIZED_KEYS: &str = "/var/lib/sddc-pve-admin/.ssh/authorized_keys";
