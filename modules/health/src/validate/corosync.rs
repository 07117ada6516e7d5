//! Checks quorum, the quorum device and corosync.conf.

use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use formats::facts::Service;
use formats::finding::Finding;
use formats::plural;
use repair::qdevice;
use tools::{quorumtool, services};

use super::{RECOVER, Subject};

pub(super) fn quorate(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["quorum"])?;
    let Some(quorum) = &subject.facts.quorum else {
        return Finding::failed(
            "corosync does not respond",
            "fix the errors shown by \"journalctl -u corosync\", then run systemctl restart corosync",
        );
    };
    let text = format!("{} of {} votes, quorum {}", quorum.total_votes, quorum.expected_votes, quorum.quorum);
    if !quorum.quorate {
        return Finding::failed_due_to(
            format!("no quorum: {text}"),
            "bring the missing nodes online; if they are running, run sddc.pve.recover",
            subject.cluster.offline(),
        );
    }
    if subject.facts.pmxcfs.quorate != Some(true) {
        return Finding::failed(
            format!("corosync has quorum ({text}), but pmxcfs does not"),
            "run systemctl restart pve-cluster; \"journalctl -u pve-cluster\" shows the cause",
        );
    }
    Finding::passed(text)
}

pub(super) fn quorum_majority(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(quorum) = subject.facts.quorum.as_ref().filter(|quorum| quorum.quorate) else {
        return Finding::skipped("this node has no quorum");
    };
    // The expected votes follow a change of the node list only when corosync loads it.
    if subject.cluster.outdated_nodes().any(|(node, _)| node.name == subject.facts.node) {
        return Finding::skipped("corosync has not loaded the current corosync.conf");
    }
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let options = conf.quorum_options();
    let nodes = conf.nodes();
    if !options.is_lowered(&nodes, quorum) {
        return Finding::passed("the quorum is not forced");
    }
    let lowered = format!(
        "the expected votes were lowered from {} to {}",
        options.expected(&nodes),
        quorum.expected_votes
    );
    if !options.is_forced(&nodes, quorum) {
        return Finding::warned(
            format!("{lowered}, so a minority could keep quorum, with the risk of a split brain"),
            "to restore the expected votes, run \"corosync-cfgtool -R\"",
        );
    }
    // The finding is not attributed to the offline nodes, because accepting their absence must not hide it.
    let offline = subject.cluster.offline();
    Finding::failed(
        format!(
            "the quorum is forced: {lowered}. If {} can get quorum elsewhere, both sides can run the same guests (split \
             brain)",
            offline.join(", ")
        ),
        format!(
            "bring the missing nodes online, and change nothing until then. If they are permanently lost, run \
             sddc.pve.recover -e pve_gone={}",
            offline.join(",")
        ),
    )
}

pub(super) fn qdevice_votes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(host) = subject.cluster.qdevice_paused.as_ref().filter(|_| !subject.cluster.qdevice) {
        return Finding::warned(
            format!(
                "the quorum device at {host} was removed temporarily while nodes joined or left, and has not been \
                 restored yet"
            ),
            "run sddc.pve.site",
        );
    }
    if !subject.cluster.qdevice {
        return Finding::passed("no quorum device is configured");
    }
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let status = quorumtool::query(subject.node, subject.timeout)?.unwrap_or_default();
    let hint = "start the QNetd host, open TCP port 5403 on it, and run sddc.pve.qdevice";
    if let Some(problem) = qdevice::device_problem(&conf, &status) {
        return Finding::failed(problem, hint);
    }
    let unit = services::query(subject.node, &[qdevice::UNIT], subject.timeout)?;
    if !unit.values().all(Service::is_enabled) {
        return Finding::failed("corosync-qdevice does not start at boot", hint);
    }
    Finding::passed(plural::count(conf.qdevice_votes(), "vote"))
}

pub(super) fn config_current(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let problems = CorosyncConf::parse(&subject.cluster.text)?.problems();
    if !problems.is_empty() {
        return Finding::failed(problems.join("; "), RECOVER);
    }
    if let Some(problem) = subject.facts.authkey_problem().or_else(|| subject.cluster.stale_address()) {
        return Finding::failed(problem, RECOVER);
    }
    let version = subject.cluster.config_version;
    let local_conf = subject.node.read(LOCAL_CONF)?.unwrap_or_default();
    let local_conf = CorosyncConf::parse(&local_conf)?;
    if local_conf.render() != subject.cluster.text {
        let local_version = local_conf.config_version().unwrap_or(0);
        let finding = if local_version == version {
            format!(
                "{LOCAL_CONF} differs from /etc/pve/corosync.conf, although both have version {local_version}"
            )
        } else {
            format!(
                "{LOCAL_CONF} has version {local_version}, but /etc/pve/corosync.conf has version {version}"
            )
        };
        // pmxcfs never overwrites a newer local file (pve-cluster `src/pmxcfs/dcdb.c`).
        let remedy = if local_version > version {
            RECOVER
        } else {
            "to update corosync's copy of the file, run systemctl restart pve-cluster"
        };
        return Finding::failed(finding, remedy);
    }
    // A node without pmxcfs has not received the file, which `members-complete` reports.
    let outdated = subject.cluster.outdated_nodes().filter(|(node, _)| !node.lacks_pmxcfs);
    let outdated: Vec<String> = outdated
        .map(|(node, running)| format!("corosync on {} is running with version {running}", node.name))
        .collect();
    if !outdated.is_empty() {
        return Finding::failed(
            format!("corosync.conf has version {version}, but {}", outdated.join(", ")),
            "run sddc.pve.recover -e pve_recover=apply",
        );
    }
    Finding::passed(format!("config version {version}"))
}
