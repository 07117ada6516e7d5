//! Derives the plan for one host from its facts and variables and from the decisions for the cluster. This module
//! performs no I/O.

use formats::inventory::DesiredNode;
use membership::plan::Plan as ClusterPlan;
use preparation::modules::pve_node_prepare::spec::TimeService;

use super::hosts::Host;
use crate::plan::{Check, HostPlan, Join, Login, Phase, Preparation, UnfinishedOperation, ValidationTiming};
use crate::plan::{Cluster, Method, Prepare};

/// The checks that the user's script may be able to fix, by configuring its own node or by making it reachable from the
/// other nodes.
const SCRIPT_FIXABLE_CHECKS: [&str; 23] = [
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
    "services-enabled",
    "links-connected",
];
/// Advisory checks of a node's own package sources. They take long, and a joining node does not depend on them.
const SOURCE_CHECKS: [&str; 3] = ["apt-usable", "repositories", "subscription"];
/// The validation timeout in seconds for a cluster that this run has not changed. Such a cluster is either healthy
/// already, or will be as soon as its API has finished reloading and serves its certificate.
const UNCHANGED_TIMEOUT: u64 = 20;

/// The inputs for building a host's plan.
pub(super) struct Context<'a> {
    pub hosts: &'a [Host],
    pub cluster_plan: &'a ClusterPlan,
    pub completed_phases: &'a [Phase],
    pub check_mode: bool,
    pub has_updated_stale_member: bool,
    /// Whether every host in the group has responded.
    pub all_hosts_responded: bool,
    /// Whether an earlier run left a cluster creation or join unfinished.
    pub has_unfinished_operation: bool,
}

impl Context<'_> {
    /// Builds the plan for a host.
    pub fn host_plan(&self, host: &Host) -> HostPlan {
        let (cluster_plan, name) = (self.cluster_plan, &host.name);
        let (prepare, cluster) = (host.variables.node_prepare.as_ref(), host.variables.cluster.as_ref());
        let is_prepared = host.inspection.is_prepared
            || self
                .completed_phases
                .iter()
                .any(|phase| ![Phase::RecoverOperations, Phase::RestoreQdevice].contains(phase));
        // In check mode, the node was not actually prepared.
        let postponed = prepare
            .filter(|_| !is_prepared || self.check_mode)
            .map(|role_vars| self.postponed_checks(role_vars))
            .unwrap_or_default();
        let preparation = prepare.filter(|_| !is_prepared).map(|role_vars| self.preparation(host, role_vars));
        let is_admitting_member =
            cluster_plan.primary.as_ref() == Some(name) && !(self.check_mode && cluster_plan.is_creating());
        let may_be_disarmed =
            cluster.is_some_and(|role_vars| role_vars.pve_ha_disarm) && !cluster_plan.is_creating();
        HostPlan {
            host: host.host.clone(),
            node: self
                .node(name)
                .cloned()
                .unwrap_or_else(|| DesiredNode { name: name.clone(), ..DesiredNode::default() }),
            variables: cluster.cloned(),
            revision: (&host.inspection.facts).into(),
            unfinished_operation: cluster
                .and_then(|_| UnfinishedOperation::from_inspection(&host.inspection)),
            is_stale: cluster_plan.outdated_members.contains(name),
            with_guests: cluster_plan.with_guests.contains(name),
            runs_script: preparation.is_some() && host.inspection.is_script_due,
            preparation,
            check: cluster
                .filter(|_| cluster_plan.has_joins())
                .map(|role_vars| self.check(host, role_vars, &postponed)),
            postponed_checks: postponed,
            disarms_ha: is_admitting_member && cluster_plan.disarms_ha,
            arms_ha: is_admitting_member && (cluster_plan.disarms_ha || may_be_disarmed),
            join: cluster
                .filter(|_| cluster_plan.joins.contains(name))
                .map(|role_vars| self.join(host, role_vars)),
            validation_timing: cluster
                .filter(|_| !(self.check_mode && cluster_plan.has_joins()))
                .map(|role_vars| self.validation_timing(role_vars)),
        }
    }

    /// Whether an earlier run removed the quorum device and it can be restored now, which requires all members.
    pub fn is_device_paused(&self) -> bool {
        let mut clusters = self.hosts.iter().filter_map(|host| host.inspection.facts.cluster.as_ref());
        self.all_hosts_responded
            && self.cluster_plan.primary.is_some()
            && clusters.any(|cluster| cluster.qdevice_paused.is_some())
    }

    fn node(&self, name: &str) -> Option<&DesiredNode> {
        self.cluster_plan.nodes.iter().find(|node| node.name == name)
    }

    fn is_script_due(&self) -> bool {
        self.hosts.iter().any(|host| host.inspection.is_script_due)
    }

    fn postponed_checks(&self, variables: &Prepare) -> Vec<String> {
        let fixable = [
            (variables.pve_hosts_manage, &["own-name-resolves", "names-resolve"][..]),
            (
                variables.pve_time_service == TimeService::Auto,
                &["time-synchronised", "time-source-reachable", "clock-agrees"],
            ),
            (variables.pve_firewall_manage, &["firewall-open", "packet-filter-open", "pve-firewall-open"]),
            (self.is_script_due(), &SCRIPT_FIXABLE_CHECKS),
        ];
        let ids = fixable.into_iter().filter(|(is_enabled, _)| *is_enabled).flat_map(|(_, ids)| ids);
        ids.map(|id| (*id).to_owned()).collect()
    }

    fn preparation(&self, host: &Host, variables: &Prepare) -> Preparation {
        let networks = host.variables.inventory.pve_links.iter().flat_map(|links| links.values());
        Preparation {
            variables: variables.clone(),
            networks: networks.filter_map(|network| Some(network.as_str()?.to_owned())).collect(),
            // Write either all keys or none. Otherwise the keys of unreachable nodes would disappear from the file and
            // reappear in a later run.
            writes_host_keys: variables.pve_host_keys_manage && self.all_hosts_responded,
            // If Ansible runs on the node itself, there is no connection to reopen.
            uses_firewall_trial: !host.inspection.is_local,
        }
    }

    fn check(&self, host: &Host, variables: &Cluster, postponed: &[String]) -> Check {
        let mut skip = variables.skipped_checks();
        // Do not wait for an unresponsive DNS server if /etc/hosts is about to list every node.
        let manages_hosts =
            host.variables.node_prepare.as_ref().is_some_and(|role_vars| role_vars.pve_hosts_manage);
        skip.extend((manages_hosts && !postponed.is_empty()).then(|| "names-resolve".to_owned()));
        skip.extend(self.cluster_plan.device.map(|_| "no-qdevice".to_owned()));
        // A member that has yet to finish its join gets its certificate then.
        let is_finishing =
            self.cluster_plan.joins.contains(&host.name) && host.inspection.facts.cluster.is_some();
        skip.extend(is_finishing.then(|| "certificate-valid".to_owned()));
        let changes_sources = host.variables.node_prepare.as_ref().is_some_and(Prepare::changes_sources);
        if self.cluster_plan.members.contains(&host.name) && !is_finishing && !changes_sources {
            skip.extend(SOURCE_CHECKS.map(str::to_owned));
        }
        // Nodes are not checked while an operation is half finished. In check mode they are not checked a second time,
        // because nothing has changed.
        let is_already_checked = self.check_mode && self.completed_phases.contains(&Phase::PrepareNodes);
        Check { is_due: !self.has_unfinished_operation && !is_already_checked, skip, to_repeat: None }
    }

    fn join(&self, host: &Host, variables: &Cluster) -> Join {
        let method = variables.pve_join_method;
        let login = self.login(variables).filter(|_| method.needs_password());
        // In check mode, HA is still armed or the quorum device is still configured, so the member would refuse the
        // join.
        if self.check_mode && (self.cluster_plan.disarms_ha || self.cluster_plan.device.is_some()) {
            return Join { login, ..Join::default() };
        }
        let has_member = !(self.check_mode && self.cluster_plan.is_creating());
        Join {
            needs_key: !method.needs_password(),
            key: host.inspection.key.clone(),
            login,
            has_member,
            is_attempted: has_member || method == Method::Brokered || variables.credential().is_some(),
            failure: None,
        }
    }

    /// Returns the member against which the password can be tested. The test waits for the user's script, which may set
    /// the password. An invalid fingerprint is left for the join to report.
    fn login(&self, variables: &Cluster) -> Option<Login> {
        let has_script_run = self.completed_phases.contains(&Phase::PrepareNodes) && !self.check_mode;
        if !has_script_run && self.is_script_due() {
            return None;
        }
        let member = self.hosts.iter().find(|host| Some(&host.name) == self.cluster_plan.primary.as_ref())?;
        let fingerprint =
            variables.pve_join_fingerprint.as_ref().or(member.inspection.facts.fingerprint.as_ref())?;
        Some(Login {
            member: member.name.clone(),
            address: self.node(&member.name)?.address.parse().ok()?,
            fingerprint: fingerprint.parse().ok()?,
        })
    }

    fn validation_timing(&self, variables: &Cluster) -> ValidationTiming {
        let timeout = variables.pve_validate_timeout;
        match (self.cluster_plan.has_joins(), self.has_updated_stale_member) {
            // The stability period is capped, so that a short timeout does not fail a run in which every node has
            // joined.
            (true, _) => ValidationTiming {
                stable_for: variables.pve_validate_stable_for.min(timeout.saturating_sub(1)),
                timeout,
            },
            (false, true) => ValidationTiming { stable_for: 0, timeout },
            (false, false) => ValidationTiming { stable_for: 0, timeout: timeout.min(UNCHANGED_TIMEOUT) },
        }
    }
}
