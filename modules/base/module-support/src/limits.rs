//! The limits on cluster size that modules accept. A test ensures that docs/limits.md states the same numbers.

use ansible_module::ListLimit;

/// Maximum number of nodes in a cluster. Much of a node's input and output lists every other node, so the total size
/// grows quadratically.
pub const NODES: ListLimit =
    ListLimit { count: 128, remedy: "form several clusters, each from its own inventory group" };
/// Maximum number of hosts in a list whose hosts need not form one cluster, such as the hosts to install.
pub const HOSTS: ListLimit =
    ListLimit { count: 10_000, remedy: "divide the hosts among several inventory groups" };
/// Maximum number of guests in one list.
pub const GUESTS: ListLimit = ListLimit { count: 10_000, remedy: "specify fewer guests per run" };
/// Maximum number of network interfaces on one node.
pub const INTERFACES: ListLimit =
    ListLimit { count: 4096, remedy: "use one VLAN-aware bridge instead of a bridge for each VLAN" };
