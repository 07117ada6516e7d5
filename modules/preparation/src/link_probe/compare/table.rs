//! Renders a mesh as a table. Each line shows the worst values of one node on one link, so the table stays readable
//! with any number of nodes.

use super::super::{Path, RoundTrip, Row};
use super::Mesh;

pub(super) fn lines(mesh: &Mesh) -> Vec<String> {
    let mut lines = vec![line(["NODE", "LINK", "PEERS", "MEDIAN", "P99", "JITTER", "LOSS", "MTU", "GRADE"])];
    for row in &mesh.rows {
        for link in links(row) {
            let paths: Vec<&Path> = row.paths.iter().filter(|path| path.link == link).collect();
            lines.push(worst_values_line(mesh, row, link, &paths));
        }
    }
    lines.extend(mesh.rows.iter().flat_map(corosync_notes));
    lines
}

fn links(row: &Row) -> Vec<u8> {
    let mut links: Vec<u8> = row.paths.iter().map(|path| path.link).collect();
    links.sort();
    links.dedup();
    links
}

fn worst_values_line(mesh: &Mesh, row: &Row, link: u8, paths: &[&Path]) -> String {
    let answered = paths.iter().filter(|path| path.answered > 0).count();
    let highest = |value: fn(&RoundTrip) -> f64| {
        let values = paths.iter().filter_map(|path| Some(value(path.round_trip.as_ref()?)));
        values.reduce(f64::max).map_or("-".to_owned(), |value| format!("{value:.2} ms"))
    };
    let loss = paths.iter().map(|path| path.loss).fold(0.0, f64::max);
    let mtu = paths.iter().filter_map(|path| path.path_mtu).min();
    let grades = paths.iter().map(|path| path.evaluate(mesh.limits));
    line([
        &row.node,
        &link.to_string(),
        &format!("{answered}/{}", paths.len()),
        &highest(|round_trip| round_trip.median),
        &highest(|round_trip| round_trip.p99),
        &highest(|round_trip| round_trip.jitter),
        &format!("{loss:.0} %"),
        &mtu.map_or("-".to_owned(), |mtu| mtu.to_string()),
        grades.max().unwrap_or_default().as_str(),
    ])
}

/// Returns notes for a node that runs corosync. The corosync ports cannot be probed there, and corosync's own link
/// status is authoritative.
fn corosync_notes(row: &Row) -> Vec<String> {
    let links = row.corosync.iter().flatten();
    links
        .map(|link| {
            format!(
                "{} is running corosync, which reports link {} as connected to {} of {} other nodes; the probe used \
                 a fallback port",
                row.node, link.link, link.connected, link.nodes
            )
        })
        .collect()
}

fn line(cells: [&str; 9]) -> String {
    let widths = [16, 4, 7, 9, 9, 9, 6, 5, 0];
    let cells = cells.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
    cells.collect::<Vec<_>>().join(" ").trim_end().to_owned()
}
