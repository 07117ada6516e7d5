//! Checks of quorum, the quorum device and corosync.conf.

use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use formats::facts::Service;
use formats::finding::Finding;
use membership::qdevice;
use tools::{quorumtool, services};

use super::Subject;

pub(super) fn quorate(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["quorum"])?;
    let Some(votes) = &subject.facts.quorum else {
        return Finding::failed(
            "corosync does not answer",
            "correct what \"journalctl -u corosync\" complains of, then systemctl restart corosync",
        );
    };
    let text = format!("{} of {} votes, quorum {}", votes.total_votes, votes.expected_votes, votes.quorum);
    if !votes.quorate {
        return Finding::failed_by(
            format!("no quorum: {text}"),
            "bring the missing nodes up, or repair their links",
            subject.cluster.offline(),
        );
    }
    if subject.facts.pmxcfs.quorate != Some(true) {
        return Finding::failed(
            format!("corosync is quorate ({text}), pmxcfs is not"),
            "systemctl restart pve-cluster; \"journalctl -u pve-cluster\" says why",
        );
    }
    Finding::passed(text)
}

pub(super) fn qdevice_votes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(host) = subject.cluster.qdevice_paused.as_ref().filter(|_| !subject.cluster.qdevice) {
        return Finding::warned(
            format!(
                "the quorum device at {host} was taken out while nodes joined or left, and is not back yet"
            ),
            "run sddc.pve.site",
        );
    }
    if !subject.cluster.qdevice {
        return Finding::passed("no quorum device is configured");
    }
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let status = quorumtool::query(subject.node, subject.timeout)?.unwrap_or_default();
    let hint = "start the QNetd host, open its port 5403/tcp, and run sddc.pve.qdevice";
    if let Some(fault) = qdevice::problem(&conf, &status) {
        return Finding::failed(fault, hint);
    }
    let unit = services::query(subject.node, &[qdevice::UNIT], subject.timeout)?;
    if !unit.values().all(Service::is_enabled) {
        return Finding::failed("corosync-qdevice does not start at boot", hint);
    }
    Finding::passed(format!("{} votes", conf.qdevice_votes()))
}

pub(super) fn config_current(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let findings = CorosyncConf::parse(&subject.cluster.text)?.problems();
    if !findings.is_empty() {
        return Finding::failed(
            findings.join("; "),
            "correct /etc/pve/corosync.conf and increase config_version",
        );
    }
    let version = subject.cluster.config_version;
    let local = subject.node.read(LOCAL_CONF)?.unwrap_or_default();
    let local = CorosyncConf::parse(&local)?;
    if local.render() != subject.cluster.text {
        let own = local.config_version().unwrap_or(0);
        let finding = match own == version {
            true => {
                format!("{LOCAL_CONF} differs from /etc/pve/corosync.conf, though both have version {own}")
            }
            false => format!("{LOCAL_CONF} has version {own}, /etc/pve/corosync.conf has {version}"),
        };
        return Finding::failed(finding, "systemctl restart pve-cluster copies it to corosync");
    }
    let behind = subject.cluster.outdated_nodes();
    let behind: Vec<String> =
        behind.map(|(node, has)| format!("corosync of {} has {has}", node.name)).collect();
    if !behind.is_empty() {
        return Finding::failed(
            format!("the file has config version {version}, {}", behind.join(", ")),
            "corosync-cfgtool -R, on any member, makes all of them read it again",
        );
    }
    Finding::passed(format!("config version {version}"))
}
