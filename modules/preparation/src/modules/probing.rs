//! Options, return values and argument parsing shared by the three link probe modules.

use ansible_module::{Kind, Opt, Ret};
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

pub(super) const ROW: Ret = Ret::new("row", Kind::Dict, &["The measurements taken by this node."]).contains(&[
    Ret::new("node", Kind::Str, &["Name of the node that took the measurements."]),
    Ret::new("paths", Kind::List, &["One entry for each other node on each link."]).elements(Kind::Dict).contains(&[
        Ret::new("link", Kind::Int, &["Link number."]),
        Ret::new("to", Kind::Str, &["Name of the target node."]),
        Ret::new("address", Kind::Str, &["Address of the target node."]),
        Ret::new("port", Kind::Int, &["UDP port of the target node."]),
        Ret::new("is_beside", Kind::Bool, &["Whether a fallback port was used instead of the corosync port."]),
        Ret::new("sent", Kind::Int, &["Number of probes sent."]),
        Ret::new("answered", Kind::Int, &["Number of replies received."]),
        Ret::new("loss", Kind::Float, &["Percentage of probes that got no reply."]),
        Ret::new("round_trip", Kind::Dict, &["The round-trip times C(fastest), C(median), C(p99) and C(jitter), in milliseconds. Jitter is the mean \
             difference between consecutive round-trip times. C(null) if no reply arrived."]),
        Ret::new("path_mtu", Kind::Int, &["Size in bytes of the largest packet that got through."]),
        Ret::new("interface_mtu", Kind::Int, &["MTU of the sending interface, in bytes."]),
        Ret::new("silence", Kind::Str, &["Why no reply arrived, as far as this node can tell: V(not_local), V(no_route), V(filtered_here), \
             V(refused), V(absent) (no host responds at the address), V(dropped) (the host is up) or V(unknown)."]),
        Ret::new("grade", Kind::Str, &["The rating of the path: V(good), V(fair), V(bad) or V(silent)."]),
    ]),
    Ret::new("corosync", Kind::List, &["If corosync is running, one entry per C(link) with the number of C(connected) nodes and the total number of \
         other C(nodes). Otherwise C(null)."]).elements(Kind::Dict),
]);

pub(super) const OK: Ret = Ret::new("ok", Kind::Bool, &["Whether every link is fit for corosync."]);
pub(super) const REPORT: Ret = Ret::new(
    "report",
    Kind::List,
    &["The lines of a table that shows the worst values for each node and link."],
)
.elements(Kind::Str);

pub(super) fn own_name(node: &Node, specified_name: Option<String>) -> anyhow::Result<String> {
    specified_name.map_or_else(|| names::own_name(node), Ok)
}

/// Parses the values that a module returned on the nodes, skipping the nulls of nodes that returned nothing.
pub(super) fn parse_results<T>(values: &[Value], parse: fn(&Value) -> Option<T>) -> Vec<T> {
    values.iter().filter_map(parse).collect()
}
