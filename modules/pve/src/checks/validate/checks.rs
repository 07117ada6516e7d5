//! The checks of a cluster as one member sees it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::view::is_nonce_read;
use super::{Expected, View, former, members};
use crate::checks::clocks;
use crate::cluster::qdevice;
use crate::formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use crate::formats::facts::{ClusterConfig, NodeFacts, Service};
use crate::formats::verdict::{CheckReport, Finding, Severity};
use crate::observe::{self, node_certificate};
use crate::operation::cluster_lock::{self, ClusterLock};
use crate::tools::services::{self, OF_A_MEMBER};
use crate::tools::{api, names, pveproxy, quorumtool, time_sync};
use crate::{Deadline, Node};

/// The node, what is known of it, and what is expected.
pub(super) struct Subject<'a> {
    pub(super) node: &'a Node,
    pub(super) facts: &'a NodeFacts,
    pub(super) cluster: &'a ClusterConfig,
    pub(super) expected: &'a Expected,
    timeout: Duration,
}

pub(super) fn run(
    node: &Node,
    facts: &NodeFacts,
    view: Option<&View>,
    unread: Option<anyhow::Error>,
    expected: &Expected,
    timeout: Duration,
) -> Vec<CheckReport> {
    let report = |id: &str, found| {
        let known = super::CHECKS.iter().find(|(known, ..)| *known == id);
        CheckReport::new(id, known.map_or(Severity::Error, |(_, severity, _)| *severity), found)
    };
    let wanted = &expected.cluster_name;
    let cluster = match &facts.cluster {
        Some(cluster) if cluster.name == *wanted => cluster,
        Some(other) => {
            let finding = format!("the node is in cluster {:?}, not in {wanted:?}", other.name);
            return vec![report(
                "in-cluster",
                Finding::failed(finding, "correct cluster_name or the inventory"),
            )];
        }
        None if !facts.problems.is_empty() => {
            let finding = format!("the node's cluster is not known: {}", facts.problems.join("; "));
            let hint =
                "repair what can't be read; corosync.conf is also in /etc/corosync, as corosync last took it";
            return vec![report("in-cluster", Finding::failed(finding, hint))];
        }
        None => {
            let finding = format!("the node is not in a cluster, expected {wanted:?}");
            return vec![report("in-cluster", Finding::failed(finding, "let it join with pve_cluster_join"))];
        }
    };
    let subject = Subject { node, facts, cluster, expected, timeout };
    let subject = &subject;
    type Made<'a> = Box<dyn FnOnce() -> anyhow::Result<Finding> + 'a>;
    let checks: [(&str, Made<'_>); 17] = [
        ("in-cluster", Box::new(|| Finding::passed(format!("{wanted:?}")))),
        ("quorate", Box::new(|| quorate(subject))),
        ("qdevice-votes", Box::new(|| qdevice_votes(subject))),
        ("members-complete", Box::new(|| members::complete(subject))),
        ("config-current", Box::new(|| config_current(subject))),
        ("links-connected", Box::new(|| members::links_connected(subject))),
        ("address-told", Box::new(|| members::announced_address(subject))),
        ("pmxcfs-writable", Box::new(|| pmxcfs_writable(subject))),
        ("certificates", Box::new(|| certificates(subject, view))),
        ("services-enabled", Box::new(|| services_enabled(subject))),
        ("no-remnants", Box::new(|| no_remnants(subject))),
        ("no-former-members", Box::new(|| former::no_former_members(subject))),
        ("time-synchronised", Box::new(|| time_synchronised(subject))),
        ("clocks-agree", Box::new(|| clocks_agree(subject))),
        ("replicated", Box::new(|| replicated(subject))),
        ("views-complete", Box::new(|| views_complete(subject))),
        ("views-agree", Box::new(|| unread.map_or_else(|| views_agree(view, expected), Err))),
    ];
    let made = |(id, check): (&str, Made<'_>)| match expected.skip.iter().any(|skipped| skipped == id) {
        true => report(id, Finding::skipped("skipped as requested")),
        false => report(id, check()),
    };
    checks.map(made).into()
}

fn quorate(subject: &Subject<'_>) -> anyhow::Result<Finding> {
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

fn qdevice_votes(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if !subject.cluster.qdevice {
        return Finding::passed("no quorum device is configured");
    }
    let conf = CorosyncConf::parse(&subject.cluster.text)?;
    let status = quorumtool::query(subject.node, subject.timeout)?.unwrap_or_default();
    let hint = "bring the QNetd host up, check that its port 5403/tcp can be reached, and journalctl -u corosync-qdevice; \
                playbooks/qdevice.yml sets up what is missing";
    if let Some(fault) = qdevice::fault(&conf, &status) {
        return Finding::failed(fault, hint);
    }
    let unit = services::query(subject.node, &[qdevice::UNIT], subject.timeout)?;
    if !unit.values().all(Service::is_enabled) {
        return Finding::failed("corosync-qdevice does not start at boot", hint);
    }
    Finding::passed(format!("{} votes", conf.qdevice_votes()))
}

fn config_current(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let findings = CorosyncConf::parse(&subject.cluster.text)?.findings();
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
        return Finding::failed(
            format!("corosync.conf of corosync has version {own}, that of pmxcfs has {version}"),
            "systemctl restart pve-cluster copies it to corosync",
        );
    }
    let behind = subject.cluster.behind();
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

fn pmxcfs_writable(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.expected.is_read_only {
        return Finding::skipped("nothing is written in check mode");
    }
    let limit = Deadline::after(subject.node, Duration::from_secs(2));
    let name = format!("sddc-pve-validate-{}", subject.facts.node);
    match ClusterLock::take(subject.node, &name, limit) {
        Ok(_lock) => {
            // It may be writable again only now.
            cluster_lock::release_ended(subject.node)?;
            Finding::passed("a lock can be made and removed")
        }
        Err(error) => Finding::failed(
            format!("{error:#}"),
            "without quorum /etc/pve is read-only: get it back first; with it, systemctl restart pve-cluster",
        ),
    }
}

fn certificates(subject: &Subject<'_>, view: Option<&View>) -> anyhow::Result<Finding> {
    let Some(view) = view else { anyhow::bail!("the certificates could not be read") };
    let hint = "pvecm updatecerts --force on the node, then systemctl reload-or-restart pveproxy pvedaemon";
    let without: Vec<&str> = view
        .fingerprints
        .iter()
        .filter(|(_, found)| found.is_none())
        .map(|(name, _)| name.as_str())
        .collect();
    if view.ca_fingerprint.is_none() {
        return Finding::failed("there is no /etc/pve/pve-root-ca.pem", hint);
    }
    if !without.is_empty() {
        return Finding::failed(format!("no certificate of {}", without.join(", ")), hint);
    }
    let inspected = node_certificate::inspect(subject.node, &subject.facts.node, subject.timeout)?;
    if let Finding::Failed { .. } = inspected {
        return Ok(inspected);
    }
    let own = observe::own_certificate(subject.node)?;
    let address = names::own_address(subject.node)?;
    let limit = subject.timeout.min(Duration::from_secs(5));
    // An API that is closed to its own node can't be looked at from here.
    if pveproxy::access(subject.node)?.serves_itself(address) {
        match api::served_certificate(subject.node, address, limit) {
            Ok(shown) if Some(shown) == own => {}
            Ok(shown) => {
                let text = format!("the API on {address} shows {shown}, which is not the node's certificate");
                return Finding::failed(text, hint);
            }
            Err(error) => return Finding::failed(format!("{error}"), "systemctl status pveproxy"),
        }
    }
    if let Finding::Warned { .. } = inspected {
        return Ok(inspected);
    }
    Finding::passed(format!("{} certificates, the API on {address} shows its own", view.fingerprints.len()))
}

fn services_enabled(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    anyhow::ensure!(!subject.facts.services.is_empty(), "systemd did not list the services");
    let mut wrong = Vec::new();
    for name in OF_A_MEMBER {
        let state = subject.facts.services.get(name).cloned().unwrap_or_default();
        if !state.is_active() {
            wrong.push(format!("{name} is {}", state.active));
        }
        if !state.is_enabled() {
            let word = if state.is_installed() { state.enabled.as_str() } else { "not installed" };
            wrong.push(format!("{name} is {word}"));
        }
    }
    if wrong.is_empty() {
        return Finding::passed(format!("{} run and are enabled", OF_A_MEMBER.join(", ")));
    }
    Finding::failed(wrong.join("; "), "systemctl enable --now, and see journalctl -u for the reason")
}

fn no_remnants(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let traces: Vec<String> =
        subject.facts.remnants.iter().map(|trace| format!("{}: {}", trace.path, trace.detail)).collect();
    if traces.is_empty() {
        return Finding::passed("nothing is left unfinished");
    }
    Finding::failed(
        traces.join("; "),
        "run the same playbook again: it waits for the running operation, or settles the interrupted one",
    )
}

fn time_synchronised(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let hint = "install and start chrony, and give it a time server the node can reach";
    match time_sync::query(subject.node, subject.timeout)? {
        None => Finding::failed("neither chrony nor systemd knows whether the clock is synchronised", hint),
        Some(sync) if sync.is_synchronised => Finding::passed(format!("{} keeps the clock", sync.source)),
        Some(sync) => Finding::failed(format!("the clock is not synchronised, says {}", sync.source), hint),
    }
}

fn clocks_agree(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let nodes = &subject.cluster.nodes;
    let own = nodes.iter().position(|node| node.name == subject.facts.node).unwrap_or(0);
    let ring = nodes.iter().cycle().skip(own + 1).take(nodes.len().saturating_sub(1));
    let peers: Vec<(&str, IpAddr)> = ring
        .filter(|node| node.online == Some(true))
        .filter_map(|node| Some((node.name.as_str(), node.links.values().next()?.parse().ok()?)))
        .collect();
    clocks::compare(subject.node, &peers)
}

fn replicated(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were given") };
    let written: Vec<_> = views
        .iter()
        .filter(|view| view.node != subject.facts.node)
        .filter_map(|view| Some((view, view.nonce.as_deref()?)))
        .collect();
    if written.is_empty() {
        return Finding::skipped("no view has what its node wrote");
    }
    let mut missing = Vec::new();
    for (view, nonce) in &written {
        if !is_nonce_read(subject.node, &view.node, nonce)? {
            missing.push(view.node.as_str());
        }
    }
    if missing.is_empty() {
        return Finding::passed(format!("what {} other members wrote is read here", written.len()));
    }
    Finding::failed_by(
        format!("what {} wrote is not read here", missing.join(", ")),
        "pmxcfs of these nodes is not in touch with this one's: journalctl -u pve-cluster on both",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

fn views_complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Some(views) = &subject.expected.views else { return Finding::skipped("no views were given") };
    let observed: BTreeSet<&str> =
        views.iter().map(|view| view.node.as_str()).chain([subject.facts.node.as_str()]).collect();
    let mut expected: BTreeSet<&str> = match &subject.expected.nodes {
        Some(names) => names.iter().map(String::as_str).collect(),
        None => subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect(),
    };
    expected.retain(|name| !members::may_be_off(subject, name));
    let missing: Vec<&str> = expected.difference(&observed).copied().collect();
    if missing.is_empty() {
        return Finding::passed(format!("{} views", observed.len()));
    }
    Finding::failed_by(
        format!("no view of {}", missing.join(", ")),
        "run the module on these nodes first, and pass what they return as view",
        missing.into_iter().map(str::to_owned).collect(),
    )
}

fn views_agree(own: Option<&View>, expected: &Expected) -> anyhow::Result<Finding> {
    let (Some(own), Some(views)) = (own, &expected.views) else {
        return Finding::skipped("no views were given");
    };
    let mut wrong = Vec::new();
    for view in views.iter().filter(|view| view.node != own.node) {
        let differences = own.differences(view);
        if !differences.is_empty() {
            wrong.push(format!("{} and {} differ in {}", own.node, view.node, differences.join(", ")));
        }
    }
    if wrong.is_empty() {
        return Finding::passed("all views show the same");
    }
    Finding::failed(
        wrong.join("; "),
        "systemctl restart pve-cluster on the one that is behind: a member that pmxcfs does not reach keeps an old view",
    )
}
