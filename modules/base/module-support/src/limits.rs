//! The largest cluster that modules take. docs/limits.md states the same, and a test holds it.

use ansible_module::Most;

/// Of one cluster. Much that a node is told or reports names every other, so the whole grows with the square.
pub const NODES: Most = Most { count: 128, remedy: "form several clusters, each from a group of its own" };
/// Of one list.
pub const GUESTS: Most = Most { count: 10_000, remedy: "name fewer guests in one run" };
/// Of one node.
pub const INTERFACES: Most =
    Most { count: 4096, remedy: "use a VLAN-aware bridge in place of a bridge for each VLAN" };
