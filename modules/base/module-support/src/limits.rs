//! The largest cluster that modules take. docs/limits.md states the same, and a test holds it.

use ansible_module::ListLimit;

/// Of one cluster. Much that a node is told or reports names every other, so the whole grows with the square.
pub const NODES: ListLimit = ListLimit { count: 128, remedy: "form several clusters, each from a group of its own" };
/// Of one list.
pub const GUESTS: ListLimit = ListLimit { count: 10_000, remedy: "name fewer guests in one run" };
/// Of one node.
pub const INTERFACES: ListLimit =
    ListLimit { count: 4096, remedy: "use a VLAN-aware bridge in place of a bridge for each VLAN" };
