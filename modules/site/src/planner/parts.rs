//! What one host does, from its facts and variables and what is decided for the cluster. Pure.

use formats::inventory::DesiredNode;
use membership::plan::Plan as Decided;
use preparation::modules::pve_node_prepare::spec::TimeService;

use super::hosts::Host;
use crate::plan::{Check, Join, Login, Part, Patience, Phase, Preparation, Standing, Unsettled};
use crate::plan::{Cluster, Method, Prepare};

/// Checks of what a script of the user's may supply on its node, or open to the others.
const SCRIPTED: [&str; 21] = [
    "disks-writable",
    "disk-space",
    "no-pending-upgrade",
    "time-synchronised",
    "clock-agrees",
    "hostname-kept",
    "machine-id-unique",
    "own-name-resolves",
    "names-resolve",
    "sshd-lets-root-in",
    "root-keys-kept",
    "api-open-to-nodes",
    "bridge-up",
    "links-local",
    "link-interfaces",
    "corosync-ports-free",
    "firewall-open",
    "packet-filter-open",
    "pve-firewall-open",
    "peer-ports-reachable",
    "certificate-valid",
];
/// Seconds for a cluster that nobody has just changed: it is healthy now, or once an API that reloads shows its certificate.
const UNCHANGED_TIMEOUT: u64 = 20;

/// All that the part of a host follows from.
pub(super) struct Situation<'a> {
    pub hosts: &'a [Host],
    pub decided: &'a Decided,
    pub passed: &'a [Phase],
    pub is_check: bool,
    pub has_returned: bool,
    /// Every host of the group has answered.
    pub is_whole: bool,
    /// An earlier run has left a creation or join unfinished.
    pub is_unsettled: bool,
}

impl Situation<'_> {
    /// What a host does.
    pub fn part(&self, host: &Host) -> Part {
        let (decided, name) = (self.decided, &host.name);
        let (prepare, cluster) = (host.variables.node_prepare.as_ref(), host.variables.cluster.as_ref());
        let is_prepared = host.look.is_prepared
            || self.passed.iter().any(|phase| ![Phase::Resume, Phase::Device].contains(phase));
        // Check mode has only pretended to prepare it.
        let postponed = prepare
            .filter(|_| !is_prepared || self.is_check)
            .map(|of| self.postponed(of))
            .unwrap_or_default();
        let preparation = prepare.filter(|_| !is_prepared).map(|of| self.preparation(host, of));
        let admits = decided.primary.as_ref() == Some(name) && !(self.is_check && decided.is_creating());
        let may_be_disarmed = cluster.is_some_and(|of| of.pve_ha_disarm) && !decided.is_creating();
        Part {
            host: host.host.clone(),
            node: self
                .node(name)
                .cloned()
                .unwrap_or_else(|| DesiredNode { name: name.clone(), ..DesiredNode::default() }),
            variables: cluster.cloned(),
            standing: Standing::of(&host.look.facts),
            unsettled: cluster.and_then(|_| Unsettled::of(&host.look)),
            is_behind: decided.behind.contains(name),
            with_guests: decided.with_guests.contains(name),
            runs_script: preparation.is_some() && host.look.is_script_due,
            preparation,
            check: cluster.filter(|_| decided.has_joins()).map(|of| self.check(host, of, &postponed)),
            postponed,
            disarms: admits && decided.disarms_ha,
            arms: admits && (decided.disarms_ha || may_be_disarmed),
            join: cluster.filter(|_| decided.joins.contains(name)).map(|of| self.join(host, of)),
            patience: cluster.filter(|_| !(self.is_check && decided.has_joins())).map(|of| self.patience(of)),
        }
    }

    /// Whether the quorum device that an earlier run has taken out can be settled, which needs every member.
    pub fn is_device_paused(&self) -> bool {
        let mut clusters = self.hosts.iter().filter_map(|host| host.look.facts.cluster.as_ref());
        self.is_whole
            && self.decided.primary.is_some()
            && clusters.any(|cluster| cluster.qdevice_paused.is_some())
    }

    fn node(&self, name: &str) -> Option<&DesiredNode> {
        self.decided.nodes.iter().find(|node| node.name == name)
    }

    fn is_script_due(&self) -> bool {
        self.hosts.iter().any(|host| host.look.is_script_due)
    }

    fn postponed(&self, variables: &Prepare) -> Vec<String> {
        let supplied = [
            (variables.pve_hosts_manage, &["own-name-resolves", "names-resolve"][..]),
            (
                variables.pve_time_service == TimeService::Auto,
                &["time-synchronised", "time-source-reachable", "clock-agrees"],
            ),
            (variables.pve_firewall_manage, &["firewall-open", "packet-filter-open", "pve-firewall-open"]),
            (self.is_script_due(), &SCRIPTED),
        ];
        let ids = supplied.into_iter().filter(|(is_supplied, _)| *is_supplied).flat_map(|(_, ids)| ids);
        ids.map(|id| (*id).to_owned()).collect()
    }

    fn preparation(&self, host: &Host, variables: &Prepare) -> Preparation {
        let networks = host.variables.inventory.pve_links.iter().flat_map(|links| links.values());
        Preparation {
            variables: variables.clone(),
            networks: networks.filter_map(|network| Some(network.as_str()?.to_owned())).collect(),
            // All keys or none: a file without the keys of unreachable nodes would come and go.
            writes_host_keys: variables.pve_host_keys_manage && self.is_whole,
            // On the node itself there is no connection to open again.
            is_on_trial: !host.look.is_local,
        }
    }

    fn check(&self, host: &Host, variables: &Cluster, postponed: &[String]) -> Check {
        let mut skip = variables.skipped_checks();
        // A DNS server that does not answer is not waited for where /etc/hosts is about to name every node.
        let manages_hosts = host.variables.node_prepare.as_ref().is_some_and(|of| of.pve_hosts_manage);
        skip.extend((manages_hosts && !postponed.is_empty()).then(|| "names-resolve".to_owned()));
        skip.extend(self.decided.device.map(|_| "no-qdevice".to_owned()));
        // Nodes are not judged by what is half done; and in check mode nothing has changed since they were.
        let is_judged = self.is_check && self.passed.contains(&Phase::Ready);
        Check { is_due: !self.is_unsettled && !is_judged, skip, left: None }
    }

    fn join(&self, host: &Host, variables: &Cluster) -> Join {
        let method = variables.pve_join_method;
        let login = self.login(variables).filter(|_| method.needs_password());
        // In check mode high availability is still armed, or the quorum device is still there, and the member would refuse.
        if self.is_check && (self.decided.disarms_ha || self.decided.device.is_some()) {
            return Join { login, ..Join::default() };
        }
        let has_member = !(self.is_check && self.decided.is_creating());
        Join {
            needs_key: !method.needs_password(),
            key: host.look.key.clone(),
            login,
            has_member,
            is_tried: has_member || method == Method::Brokered || variables.credential().is_some(),
            failure: None,
        }
    }

    /// Where the password can be tried. The user's script may set it; and what is wrong with a fingerprint is for the join to say.
    fn login(&self, variables: &Cluster) -> Option<Login> {
        let has_script_run = self.passed.contains(&Phase::Ready) && !self.is_check;
        if !has_script_run && self.is_script_due() {
            return None;
        }
        let member = self.hosts.iter().find(|host| Some(&host.name) == self.decided.primary.as_ref())?;
        let fingerprint =
            variables.pve_join_fingerprint.as_ref().or(member.look.facts.fingerprint.as_ref())?;
        Some(Login {
            member: member.name.clone(),
            address: self.node(&member.name)?.address.parse().ok()?,
            fingerprint: fingerprint.parse().ok()?,
        })
    }

    fn patience(&self, variables: &Cluster) -> Patience {
        let timeout = variables.pve_validate_timeout;
        match (self.decided.has_joins(), self.has_returned) {
            // Whoever gives it little time in all has not asked for a failure when every node has joined.
            (true, _) => Patience {
                stable_for: variables.pve_validate_stable_for.min(timeout.saturating_sub(1)),
                timeout,
            },
            (false, true) => Patience { stable_for: 0, timeout },
            (false, false) => Patience { stable_for: 0, timeout: timeout.min(UNCHANGED_TIMEOUT) },
        }
    }
}
