//! What the three modules of the link probe share: options, results, and how they are read.

use ansible_module::{Kind, Opt, Ret};
use host::Node;
use module_support::vocabulary::SECONDS;
use serde_json::Value;
use tools::names;

pub(super) const NODE: Opt =
    Opt::new("node", Kind::Str, &["This node's name. The host name up to the first dot when not given."]);

pub(super) const KEY: Opt = Opt::new(
    "key",
    Kind::Str,
    &["What proves to a responder that it is asked by one of the nodes: 32 random characters or more, new for \
       each run, the same on all nodes. Nobody else gets an answer. The responder takes it from a file that only \
       root reads and removes that before its first answer."],
)
.no_log();

pub(super) const COUNT: Opt = Opt::new(
    "count",
    Kind::Int,
    &["Probes to each node on each link, one every 10 milliseconds. More measure the loss more finely."],
)
.range(1..=1024)
.default("20");

pub(super) const LATENCY_LIMIT: Opt = Opt::new(
    "latency_limit",
    Kind::Int,
    &["Milliseconds. A link whose fastest round trip takes so long is refused; one whose median does, or takes 5 or more, is \
       worth a warning: a busy machine answers late on the best of networks."],
).range(1..=1000)
.default("10");

pub(super) const LOSS_LIMIT: Opt = Opt::new(
    "loss_limit",
    Kind::Int,
    &["Percent. A direction that loses as much is refused, one that loses anything is worth a warning."],
)
.range(1..=100)
.default("10");

pub(super) const IGNORE: Opt = Opt::new(
    "ignore",
    Kind::List,
    &["Checks whose failure is only a warning: V(links-pass), V(link-answers), V(link-latency), \
       V(link-jitter), V(link-loss), V(path-mtu). It stays visible."],
)
.elements(Kind::Str)
.default("[]");

pub(super) const TIMEOUT: Opt = Opt::new(
    "timeout",
    Kind::Int,
    &["Seconds after which it gives up. Measuring takes a third of one, and some more where links are bad."],
)
.default("30")
.range(SECONDS);

pub(super) const ROW: Ret = Ret::new("row", Kind::Dict, &["What this node measured."]).contains(&[
    Ret::new("node", Kind::Str, &["The node that measured."]),
    Ret::new("paths", Kind::List, &["The path to each other node on each link."]).elements(Kind::Dict).contains(&[
        Ret::new("link", Kind::Int, &["Number of the link."]),
        Ret::new("to", Kind::Str, &["The other node."]),
        Ret::new("address", Kind::Str, &["Its address."]),
        Ret::new("port", Kind::Int, &["Its UDP port."]),
        Ret::new("is_beside", Kind::Bool, &["Whether that is not corosync's own."]),
        Ret::new("sent", Kind::Int, &["Probes that were sent."]),
        Ret::new("answered", Kind::Int, &["Answers that came."]),
        Ret::new("loss", Kind::Float, &["Percent of probes without an answer."]),
        Ret::new("round_trip", Kind::Dict, &["C(fastest), C(median), C(p99) and C(jitter) in milliseconds, jitter being the \
                                              mean difference from one to the next. C(null) without an answer."]),
        Ret::new("path_mtu", Kind::Int, &["Bytes of the longest packet that came through."]),
        Ret::new("interface_mtu", Kind::Int, &["Bytes of the longest packet that the interface sends."]),
        Ret::new("silence", Kind::Str, &["Why no answer came, as far as this node knows: V(not_local), V(no_route), \
                                          V(filtered_here), V(refused), V(absent) (no host answers for the address), \
                                          V(dropped) (the host is up) or V(unknown)."]),
        Ret::new("grade", Kind::Str, &["V(good), V(fair), V(bad) or V(silent)."]),
    ]),
    Ret::new("corosync", Kind::List, &["Where corosync runs, of each C(link) how many nodes it has C(connected), of how many C(nodes); else C(null)."]).elements(Kind::Dict),
]);

pub(super) const OK: Ret = Ret::new("ok", Kind::Bool, &["Whether every link is fit for corosync."]);
pub(super) const REPORT: Ret =
    Ret::new("report", Kind::List, &["A table: each node and link with the worst of its paths."])
        .elements(Kind::Str);

pub(super) fn own_name(node: &Node, given: Option<String>) -> anyhow::Result<String> {
    given.map_or_else(|| names::own_name(node), Ok)
}

/// What a module returned on the nodes, null where it returned nothing.
pub(super) fn returned<T>(values: &[Value], read: fn(&Value) -> Option<T>) -> Vec<T> {
    values.iter().filter_map(read).collect()
}
