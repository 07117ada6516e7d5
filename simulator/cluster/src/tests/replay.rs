//! Repeats recorded commands on simulated nodes, and compares the results with the recorded ones.

use std::collections::BTreeSet;
use std::io;

use host::FileKind;
use nix::errno::Errno;

use super::cluster::Cluster;
use super::transcript::Transcript;

/// The files of a real node that the simulator does not have.
const NOT_MODELLED: &str = ". .. .clusterlog .debug .rrd .version acme authkey.key authkey.pub config datacenter.cfg \
    firewall ha lrm_status mapping pve-root-ca.srl pve-www.key sdn storage.cfg token.cfg uidgid.d user.cfg \
    virtual-guest vzdump.cron";

/// Removes what varies between real nodes: dates, ring numbers, change counters, and the order within `.members`.
fn normalise(text: &str) -> String {
    let mut lines: Vec<_> = text
        .split('\n')
        .map(|line| match line {
            _ if line.starts_with("Date:") => "Date:",
            _ if line.starts_with("Ring ID:") => line.split_once('.').unwrap().0,
            _ if line.starts_with("\"version\":") || line.contains("\"type\":") => {
                line.rsplit_once("\"version\":").map_or(line, |(start, _)| start)
            }
            _ if line.contains("\"online\":") => line.trim_end_matches(','),
            _ => line,
        })
        .collect();
    let is_member = |line: &str| line.contains("\"online\":");
    lines.chunk_by_mut(|a, b| is_member(a) && is_member(b)).for_each(<[&str]>::sort_unstable);
    lines.join("\n")
}

fn load(path: &str) -> (Transcript, usize) {
    let transcript = Transcript::load(path);
    let number: usize = transcript.node().trim_start_matches("pve").parse().unwrap();
    (transcript, number - 1)
}

#[track_caller]
fn assert_contains(path: &str, recorded: &str, simulated: &str) {
    let (recorded, simulated) = (normalise(recorded), normalise(simulated));
    let is_found =
        !simulated.trim().is_empty() && format!("\n{recorded}").contains(&format!("\n{simulated}"));
    assert!(is_found, "{path} does not contain\n{simulated}\nIt is:\n{recorded}");
}

/// Returns the error number of a failed file operation.
pub fn errno(error: &io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap())
}

impl Cluster {
    /// Repeats the named transcripts of a directory. The exit code and all output must match.
    #[track_caller]
    pub fn replay(&self, directory: &str, names: &str) {
        for path in names.split(' ').map(|name| format!("{directory}/{name}")) {
            let (transcript, node) = load(&path);
            let (recorded, simulated) = (transcript.outcome(), self.run(node, transcript.command()));
            assert_eq!(
                (simulated.code.unwrap().to_string(), normalise(&simulated.stdout), simulated.stderr),
                (recorded.exit, normalise(&recorded.stdout), recorded.stderr),
                "{path}"
            );
        }
    }

    /// Repeats one of the commands of a transcript. Its output must be a part of the recorded output.
    #[track_caller]
    pub fn replay_part(&self, path: &str, command: &str) {
        let (transcript, node) = load(path);
        assert!(
            transcript.command().split("; ").any(|part| part == command),
            "{path} does not run {command}"
        );
        assert_contains(path, &transcript.outcome().stdout, &self.run(node, command).stdout);
    }

    /// Compares the output of the corosync tools, for which each of these directories has the same transcripts.
    #[track_caller]
    pub fn compare_corosync_tools(&self, directory: &str) {
        self.replay(directory, "quorumtool-s cfgtool-s");
        let [(members, node), (node_list, _)] =
            ["membership", "nodelist"].map(|name| load(&format!("{directory}/cmapctl-{name}")));
        let recorded = members.outcome().stdout + &node_list.outcome().stdout;
        let recorded =
            recorded.split_inclusive('\n').filter(|line| !line.starts_with("nodelist.local_node_pos"));
        let simulated = self.run(node, "corosync-cmapctl runtime.members nodelist.node").stdout;
        assert_eq!(simulated, recorded.collect::<String>(), "{directory}");
    }

    /// Compares the votes in the output of `pvecm status`, which takes them from corosync-quorumtool.
    #[track_caller]
    pub fn compare_votes(&self, path: &str) {
        let (transcript, node) = load(path);
        let status = self.run(node, "corosync-quorumtool -s").stdout;
        let votes = &status[status.find("Ring ID:").expect(path)..status.find("Membership").expect(path)];
        assert_contains(path, &transcript.outcome().stdout, votes);
    }

    /// Compares the recorded output of `systemctl is-active`.
    #[track_caller]
    pub fn compare_units(&self, path: &str, units: &str) {
        self.replay_part(path, &format!("systemctl is-active {units}"));
    }

    /// Compares a directory with the `ls -la` after `heading`: names, types, modes, groups and link targets.
    #[track_caller]
    pub fn compare_listing(&self, path: &str, heading: &str, directory: &str) {
        let (transcript, node) = load(path);
        let stdout = transcript.outcome().stdout;
        let listing = stdout.split_once(&format!("{heading}total ")).expect(heading).1;
        let rows = listing.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
        let recorded = rows
            .take_while(|fields| fields.len() > 8)
            .filter(|fields| !NOT_MODELLED.split(' ').any(|name| name == fields[8]))
            .map(|fields| format!("{} {} {}", fields[8..].join(" "), fields[0], fields[3]));
        let world = self.world();
        let simulated = world.list(node, directory).unwrap().into_iter().map(|name| {
            let entry = world.lookup(node, &format!("{directory}/{name}"), false).unwrap();
            let (kind, name) = match entry.kind {
                FileKind::Directory => ('d', name),
                FileKind::Symlink => ('l', format!("{name} -> {}", entry.text())),
                _ => ('-', name),
            };
            let letters = "rwxrwxrwx".char_indices();
            let mode =
                letters.map(|(index, letter)| if entry.mode & (0o400 >> index) == 0 { '-' } else { letter });
            let group = if entry.owner == (0, 33) { "www-data" } else { "root" };
            format!("{name} {kind}{} {group}", mode.collect::<String>())
        });
        assert_eq!(
            simulated.collect::<BTreeSet<_>>(),
            recorded.collect::<BTreeSet<_>>(),
            "{directory} in {path}"
        );
    }
}

/// Checks that a file operation fails with the recorded error.
#[track_caller]
pub fn compare_error(path: &str, result: io::Result<()>) {
    let (stderr, description) =
        (Transcript::load(path).outcome().stderr, errno(&result.expect_err(path)).desc());
    assert!(stderr.contains(description), "{path} has {stderr:?}, not {description:?}");
}
