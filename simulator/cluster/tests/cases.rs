//! A fixed sample of fault cases, and the properties of the simulator that all results depend on.

use Match::{First, Last};
use simulator::Fault::{FullDisk, Kill, LatePowerLoss, LostController, Partition, PeerPowerLoss, PowerLoss};
use simulator::Recovery::{Advice, Rerun};
use simulator::{Case, Fault, Recovery, SCENARIOS, Scenario, run_all, single_faults};

/// Every this many of the cases with a single fault is run.
const STEP: usize = 1187;

fn failures(cases: &[Case]) -> Vec<String> {
    let mut failures = Vec::new();
    run_all(cases, |case, report| {
        failures.extend(
            report
                .violations
                .first()
                .map(|violation| format!("cargo xtask simulate replay {case}\n  {violation}")),
        );
    });
    failures
}

#[test]
fn a_sample_of_single_faults_keeps_the_invariants() {
    let cases: Vec<_> = SCENARIOS.iter().flat_map(single_faults).step_by(STEP).collect();
    assert!(cases.len() > 20, "{}", cases.len());
    let failures = failures(&cases);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_case_replays_identically_from_its_id() {
    let case = Case::from_seed(1);
    let replayed: Case = case.to_string().parse().unwrap();
    let trace = case.run().trace;
    assert!(trace.iter().any(|line| line.contains(" FAULT ")), "{case}");
    assert!(trace == replayed.run().trace, "{case}");
    assert!(trace != Case { seed: 2, ..case }.run().trace);
}

/// Which of the matching effects a fault strikes.
#[derive(PartialEq)]
enum Match {
    First,
    Last,
}

/// Faults that the product once did not recover from, or only with more effort. Effect numbers change with the product,
/// so each case is found by an optional node name and a part of the line `PROCESS: EFFECT`.
const REGRESSIONS: [(&str, Fault, &str, Match, Recovery); 30] = [
    // The new corosync key is empty, and the creation has not finished.
    ("two-nodes", LatePowerLoss, "pve1 systemd: start corosync", Last, Rerun),
    // The rollback must remove the file that `pvecm create` was about to rename.
    ("two-nodes", Kill, "pve1 rename to /etc/pve/corosync.conf\n", First, Rerun),
    // The creation has finished, so the key must have been synced.
    ("two-nodes", PowerLoss, "admit_batch: systemd-run", Last, Rerun),
    // The member's database must contain the admission.
    ("two-nodes", PeerPowerLoss, "pve_cluster_join: systemd-run", Last, Rerun),
    ("two-nodes", Kill, "pve_cluster_validate: rmdir /etc/pve/priv/lock/sddc-pve-validate-pve1", Last, Rerun),
    // The node is cut off while it imports its guest, and must stay in the node list.
    ("with-guests", Partition, "create /etc/pve/nodes/pve4/qemu-server/", First, Rerun),
    // The key or the certificate is left empty.
    ("with-guests", FullDisk, "write /etc/pve/nodes/pve4/pve-ssl.key", First, Advice),
    ("fourth-node", Kill, "write /etc/pve/nodes/pve4/pve-ssl.key", First, Rerun),
    // The member's pmxcfs misses the new corosync.conf.
    ("links", FullDisk, "pve3 pve_link_probe: systemctl stop", First, Advice),
    // The node joins through another member, and the admission must still be closed.
    ("token", Kill, "rmdir /etc/pve/priv/lock/file-corosync_conf", First, Rerun),
    // The member dies before corosync has loaded the admission.
    ("ssh", LatePowerLoss, "pve1 fsync /var/lib/pve-cluster/config.db", First, Rerun),
    // `pvecm add` does not sync corosync's files.
    ("ticket", PowerLoss, "create /etc/pve/nodes/pve3/ssh_known_hosts", First, Rerun),
    ("ticket", Kill, "api-worker: mkdir /etc/pve/nodes/pve3", First, Advice),
    // The temporary file contains the ticket.
    ("ticket", Kill, "pve_cluster_join: rename to /run/sddc-pve/", First, Rerun),
    // The second node has its certificate when it loses quorum, so it must stay a member.
    ("api", PeerPowerLoss, "pve2 write /etc/pve/nodes/pve2/ssh_known_hosts", First, Rerun),
    ("api", Partition, "pve2 reload-or-restart pvedaemon", First, Rerun),
    // When pmxcfs is restarted, the API's blocked worker writes into the mount point.
    ("api", FullDisk, "pve1 api-worker: write /etc/pve/priv/authorized_keys", First, Advice),
    // In the next run, the admission of the third node fails, and must not hide how the second node was admitted.
    ("four-modules", LatePowerLoss, "pve2 mkdir /var/lib/pve-cluster/backup", First, Advice),
    ("four-modules-once", LatePowerLoss, "pve2 mkdir /var/lib/pve-cluster/backup", First, Advice),
    // pmxcfs is down until the creation is rolled back, which must not fail the first node's preflight.
    ("four-modules", FullDisk, "pve1 systemd: start pmxcfs", First, Rerun),
    // The hold on the guests is incomplete, and `start` must still release the scheduler.
    ("restore", Kill, "pve2 hold: create /etc/systemd/system/pve-guests.service.d/", First, Rerun),
    // The jobs have been enabled, but their held copy still exists.
    ("start-restored", LatePowerLoss, "unlink /etc/pve/priv/sddc-pve/held-jobs/jobs.cfg", First, Rerun),
    // The member cannot be inspected, so the others must not power the cluster off.
    ("shutdown", FullDisk, "pve1 create /etc/systemd/system/pvescheduler.service.d/", First, Advice),
    // The node is shut down while it waits for quorum.
    ("shutdown", PowerLoss, "pve3 stop --no-block pvescheduler", First, Advice),
    // Unreachable members must leave the other guests time to shut down.
    ("shutdown", Partition, "pve1 shut down guest", First, Rerun),
    ("shutdown", PowerLoss, "pve2 shut down guest", First, Advice),
    // Finishing an interrupted operation does not count as a shutdown.
    ("shutdown", PowerLoss, "pve1 fsync /var/log/pve-cluster-audit.jsonl", First, Rerun),
    // The node loses quorum while it holds the lock, and must not wait for that lock indefinitely.
    ("start", Partition, "rmdir /etc/pve/priv/lock/sddc-pve-outage", First, Rerun),
    // The shutdown has recorded nothing yet.
    ("cancelled-shutdown", Kill, "pve1 sddc-pve-start.service", First, Rerun),
    ("cancelled-shutdown", FullDisk, "pve1 sddc-pve-start.service", First, Advice),
];

#[test]
fn faults_that_once_did_harm_need_no_more_effort_than_expected() {
    let mut problems = Vec::new();
    for (name, fault, text, position, most_effort) in REGRESSIONS {
        let scenario = Scenario::named(name).unwrap();
        let (node, text) = text
            .split_once(' ')
            .filter(|(first, _)| first.starts_with("pve") && first.len() == 4)
            .unwrap_or(("", text));
        let effects = scenario.effects().iter().enumerate().filter(|(_, effect)| {
            effect.node.contains(node)
                && format!("{}: {}\n", effect.process, effect.description).contains(text)
        });
        let numbers: Vec<_> = effects.map(|(number, _)| number).collect();
        let number = *if position == Last { numbers.last() } else { numbers.first() }.expect(text);
        let case = Case { scenario, faults: vec![(fault, number)], seed: 0 };
        let report = case.run();
        if !report.violations.is_empty() || report.recovery > most_effort {
            problems.push(format!(
                "cargo xtask simulate replay {case}\n  {:?} {:?}",
                report.recovery, report.violations
            ));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Adds a fault to a case, at the first effect after its last fault whose line in the trace contains the text.
/// `A > B` stands for the first line with B that follows a line with A.
fn add_fault(case: &mut Case, fault: Fault, text: &str) {
    let trace = case.run().trace;
    let start = trace.iter().rposition(|line| line.contains(" FAULT ")).unwrap_or(0);
    let mut lines = trace[start..].iter();
    let line = text.split(" > ").fold("", |_, part| lines.find(|line| line.contains(part)).expect(text));
    let number = line.split(' ').find_map(|word| word.strip_prefix('#')?.parse().ok()).expect(line);
    case.faults.push((fault, number));
}

#[test]
fn a_rollback_may_leave_a_temporary_file_in_pmxcfs() {
    let mut case = Case { scenario: Scenario::named("rename").unwrap(), faults: Vec::new(), seed: 78359 };
    let is_write = |text: &str| text.starts_with("write /etc/pve/priv/sddc-pve/.name-changes.json");
    let write = case.run().effects.iter().position(|effect| is_write(&effect.description)).unwrap();
    case.faults.push((Kill, write));
    add_fault(&mut case, PeerPowerLoss, "rename to /var/lib/sddc-pve/operations/");
    assert_eq!(case.run().violations, [""; 0], "cargo xtask simulate replay {case}");
}

#[test]
fn a_case_follows_as_many_pieces_of_advice_as_it_has_faults() {
    let mut case = Case { scenario: Scenario::named("rename").unwrap(), faults: Vec::new(), seed: 77004 };
    add_fault(&mut case, PeerPowerLoss, "rename to /etc/pve/nodes/pve9/qemu-server/");
    add_fault(&mut case, FullDisk, "unlink /etc/pve/priv/sddc-pve-seen/pve1");
    add_fault(&mut case, FullDisk, "unlink /run/sddc-pve/");
    let report = case.run();
    assert_eq!(report.violations, [""; 0], "cargo xtask simulate replay {case}");
    let is_advised = |line: &&String| line.contains(" ADVICE ") || *line == "PLAYBOOK recover";
    assert_eq!(report.trace.iter().filter(is_advised).count(), 3, "cargo xtask simulate replay {case}");
}

/// A scenario, a seed, the faults as [`add_fault`] takes them, and a text that the trace must contain.
type Sequence = (&'static str, u64, [(Fault, &'static str); 2], &'static str);

/// Sequences of faults that the product once did not recover from.
const SEQUENCES: [Sequence; 6] = [
    // A member misses a change to corosync.conf, and a join needs its vote.
    (
        "fourth-node",
        79067,
        [(FullDisk, "/0000"), (PowerLoss, "rename to /etc/pve/priv/sddc-pve-seen/pve3")],
        "adding 1 vote(s) now would break quorum",
    ),
    // The second node loses quorum while its interrupted join is being finished, and must stay a member.
    (
        "api",
        79145,
        [
            (Kill, "operation.service: systemctl reload-or-restart"),
            (PeerPowerLoss, "systemctl kill --signal=HUP"),
        ],
        "could not be finished afterwards",
    ),
    // The rollback of a creation is killed while pmxcfs is in local mode.
    (
        "api",
        81184,
        [(LatePowerLoss, "systemd: start pmxcfs"), (Kill, "unlink /etc/pve/corosync.conf")],
        "killall pmxcfs",
    ),
    // The rollback of a join is repeated after it has removed root's own key file.
    (
        "fourth-node",
        82976,
        [(Partition, "systemctl start corosync"), (PowerLoss, "unlink /var/lib/sddc-pve/snapshots/")],
        "recover_operation: systemd-run",
    ),
    // The module of the first run is still running when the second run begins.
    (
        "shutdown",
        79190,
        [(LostController, "sshd: symlink /etc/systemd/system/"), (Kill, "shut down guest 111")],
        "PLAYBOOK shutdown succeeds",
    ),
    // The leader reaches the other members again only when it powers them off.
    (
        "shutdown",
        81841,
        [(Partition, "outage.json > /operations/"), (LostController, "shut down guest 111 > /operations/")],
        "systemd: shut down guest 121",
    ),
];

#[test]
fn sequences_of_faults_that_once_did_harm_are_survived() {
    for (name, seed, faults, expected) in SEQUENCES {
        let mut case = Case { scenario: Scenario::named(name).unwrap(), faults: Vec::new(), seed };
        faults.into_iter().for_each(|(fault, text)| add_fault(&mut case, fault, text));
        let report = case.run();
        assert_eq!(report.violations, [""; 0], "cargo xtask simulate replay {case}");
        assert!(
            report.trace.iter().any(|line| line.contains(expected)),
            "cargo xtask simulate replay {case}"
        );
    }
}
