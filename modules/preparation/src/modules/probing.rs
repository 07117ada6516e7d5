//! Options and argument parsing shared by the three link probe modules.

use ansible_module::{Kind, Opt};
use host::Node;
use module_support::shared_spec::TIMEOUT_RANGE;
use serde_json::Value;
use tools::names;

pub(super) const NODE: Opt =
    Opt::new("node", Kind::Str, &["The name of this node. Defaults to the host name up to the first dot."]);

pub(super) const KEY: Opt = Opt::new(
    "key",
    Kind::Str,
    &["The shared secret that authenticates probes. Use at least 32 random characters, the same on all nodes, and \
         generate a new key for each run. Probes without this key get no reply. The responder reads the key from a \
         file that only root can read, and removes that file before it sends its first reply."],
)
.no_log();

pub(super) const COUNT: Opt = Opt::new(
    "count",
    Kind::Int,
    &["Number of probes to send to each node on each link, at intervals of 10 milliseconds. More probes measure \
         packet loss more precisely."],
)
.range(1..=1024)
.default("20");

pub(super) const LATENCY_LIMIT: Opt = Opt::new(
    "latency_limit",
    Kind::Int,
    &["Latency limit in milliseconds. A link fails if its minimum round-trip time reaches this limit. A median \
         that reaches this limit or 5 milliseconds only causes a warning, because a busy host replies late even on a \
         fast network."],
).range(1..=1000)
.default("10");

pub(super) const LOSS_LIMIT: Opt = Opt::new(
    "loss_limit",
    Kind::Int,
    &["Packet loss limit in percent. A direction fails if its loss reaches this limit. Any lower loss causes a \
         warning."],
)
.range(1..=100)
.default("10");

pub(super) const IGNORE: Opt = Opt::new(
    "ignore",
    Kind::List,
    &["Checks whose failure is still reported, but only as a warning: V(links-pass), V(link-answers), \
         V(link-latency), V(link-jitter), V(link-loss), V(path-mtu). V(links-pass) fails regardless if no measured \
         link carries packets from one node to another."],
)
.elements(Kind::Str)
.default("[]");

pub(super) const TIMEOUT: Opt = Opt::new(
    "timeout",
    Kind::Int,
    &["Timeout in seconds. The measurement takes about a third of a second, or a few seconds if links are faulty."],
)
.default("30")
.range(TIMEOUT_RANGE);

pub(super) fn own_name(node: &Node, specified_name: Option<String>) -> anyhow::Result<String> {
    specified_name.map_or_else(|| names::own_name(node), Ok)
}

/// Parses the values that a module returned on the nodes, skipping the nulls of nodes that returned nothing.
pub(super) fn parse_results<T>(values: &[Value], parse: fn(&Value) -> Option<T>) -> Vec<T> {
    values.iter().filter_map(parse).collect()
}
