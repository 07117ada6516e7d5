//! The jobs of one host, with their arguments and deadlines. Those of its join are in `joins`. Pure.

use pve::checks::validate;
use serde_json::{Value, json};

use super::variables::{Cluster, Method, Prepare};
use super::{Host, Job, Part, Phase, Situation, joins, standing, unsettled};
use crate::pve_site::step::fields;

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
/// Every member has just made these checks, and the views of others say nothing of them.
const NOT_COMPARED: [&str; 3] = ["certificates", "time-synchronised", "clocks-agree"];
/// Seconds for a cluster that nobody has just changed: it is healthy now, or once an API that reloads shows its certificate.
const UNCHANGED_TIMEOUT: i64 = 20;

/// The part of a host while it is written down.
pub(super) struct Draft<'a> {
    pub situation: &'a Situation<'a>,
    pub host: &'a Host,
    pub part: Part,
}

impl Draft<'_> {
    /// Adds a job, with those of the arguments that every module with such an option gets.
    pub fn add(&mut self, job: Job, args: Value) {
        let variables = &self.host.variables;
        let audit = variables.cluster.as_ref().map(|cluster| &cluster.pve_audit);
        let mut all = fields(json!({ "cluster_name": variables.inventory.cluster_name, "audit": audit }));
        all.retain(|name, _| job.module().spec.options.iter().any(|option| option.name == name));
        all.extend(fields(args));
        self.part.jobs.insert(job, all);
    }

    fn add_if(&mut self, is_due: bool, job: Job, args: Value) {
        if is_due {
            self.add(job, args);
        }
    }
}

/// What a host does.
pub(super) fn part(situation: &Situation<'_>, host: &Host) -> Part {
    let (name, key) = (host.name.clone(), host.look.key.clone());
    let part =
        Part { host: host.host.clone(), name, standing: standing(&host.facts), key, ..Part::default() };
    let mut draft = Draft { situation, host, part };
    if let Some(variables) = &host.variables.node_prepare {
        prepare(&mut draft, variables);
    }
    if let Some(variables) = &host.variables.cluster {
        resume(&mut draft, variables);
        if situation.decided.is_forming() {
            check(&mut draft, variables);
            probe(&mut draft, variables);
            create(&mut draft, variables);
            joins::add(&mut draft, variables);
        }
        claim(&mut draft, variables);
        prove(&mut draft, variables);
    }
    draft.part
}

fn prepare(draft: &mut Draft<'_>, variables: &Prepare) {
    let (situation, host) = (draft.situation, draft.host);
    let is_prepared = host.look.is_prepared || situation.passed.iter().any(|phase| *phase != Phase::Resume);
    // Check mode has only pretended to prepare it.
    if !is_prepared || situation.is_check {
        let supplied = [
            (variables.pve_hosts_manage, &["own-name-resolves", "names-resolve"][..]),
            (
                variables.pve_time_service == "auto",
                &["time-synchronised", "time-source-reachable", "clock-agrees"],
            ),
            (variables.pve_firewall_manage, &["firewall-open", "packet-filter-open", "pve-firewall-open"]),
            (situation.hosts.iter().any(|host| host.look.is_script_due), &SCRIPTED),
        ];
        let ids = supplied.into_iter().filter(|(is_supplied, _)| *is_supplied).flat_map(|(_, ids)| ids);
        draft.part.postponed = ids.map(|id| (*id).to_owned()).collect();
    }
    if is_prepared {
        return;
    }
    let networks: Vec<&Value> =
        host.variables.inventory.pve_links.iter().flat_map(|links| links.values()).collect();
    let ports = json!({
        "tcp_ports": variables.pve_firewall_tcp_ports,
        "udp_ports": variables.pve_firewall_udp_ports,
        "corosync_ports": variables.pve_firewall_corosync_ports,
        "networks": networks,
    });
    let only_ports = json!({ "hosts": false, "time_service": "none", "host_keys": false, "audit_rotate": false, "trial": true });
    let everything = json!({
        "repository": variables.pve_repository,
        "packages": variables.pve_packages,
        "hosts": variables.pve_hosts_manage,
        "time_service": variables.pve_time_service,
        "time_wait": variables.pve_time_wait,
        "firewall": variables.pve_firewall_manage,
        // All keys or none: a file without the keys of unreachable nodes would come and go.
        "host_keys": variables.pve_host_keys_manage && situation.is_whole,
        "audit_rotate": variables.pve_audit_rotate,
        "audit_keep": variables.pve_audit_keep,
        // On the node itself there is no connection to open again.
        "trial": !host.look.is_local,
    });
    // A node without a subscription refuses the enterprise repository, and then no node changes.
    draft.add_if(variables.pve_repository != "keep", Job::CheckSources, merged(&ports, &everything));
    draft.add(Job::Prepare, merged(&ports, &everything));
    draft.add(Job::ConfirmPorts, merged(&ports, &only_ports));
    draft.part.runs_script = host.look.is_script_due;
}

/// What an earlier run has left, and a member that was off while the cluster changed.
fn resume(draft: &mut Draft<'_>, variables: &Cluster) {
    match unsettled(&draft.host.facts) {
        Some(Job::SettleJoin) => {
            draft.add(Job::SettleJoin, json!({ "state": "settled", "timeout": variables.pve_join_timeout }));
        }
        Some(job) => draft.add(job, json!({ "timeout": variables.pve_create_timeout })),
        None => {}
    }
    let is_behind = draft.situation.decided.behind.contains(&draft.host.name);
    draft.add_if(is_behind, Job::Return, json!({ "apply": true, "timeout": variables.pve_join_timeout }));
}

fn check(draft: &mut Draft<'_>, variables: &Cluster) {
    let (situation, name) = (draft.situation, &draft.host.name);
    let mut skip = words(&variables.pve_preflight_skip);
    // The dedicated user needs no login of root.
    let is_by_user = variables.pve_join_method == Method::Ssh && variables.pve_join_ssh_user != "root";
    let args = json!({
        "node": name,
        "purpose": if situation.decided.creates(name) { "create" } else { "join" },
        "bridges": variables.pve_bridges,
        "ports": variables.pve_ports,
        "method": if is_by_user { Method::Brokered } else { variables.pve_join_method },
        "ignore": words(&variables.pve_preflight_ignore),
        "skip": skip,
    });
    draft.add_if(!situation.is_check, Job::CheckRest, args.clone());
    draft.add_if(!situation.is_check, Job::CheckAll, args.clone());
    // A DNS server that does not answer is not waited for where /etc/hosts is about to name every node.
    let manages_hosts =
        draft.host.variables.node_prepare.as_ref().is_some_and(|prepare| prepare.pve_hosts_manage);
    skip.extend((manages_hosts && !draft.part.postponed.is_empty()).then_some("names-resolve"));
    // Nodes are not judged by what is half done; and in check mode nothing has changed since they were.
    let is_judged = situation.is_check && situation.passed.contains(&Phase::Ready);
    draft.add_if(!situation.is_unsettled && !is_judged, Job::Check, merged(&args, &json!({ "skip": skip })));
}

fn probe(draft: &mut Draft<'_>, variables: &Cluster) {
    if !draft.situation.is_probed {
        return;
    }
    let name = &draft.host.name;
    let links = &draft.situation.decided.node(name)["links"];
    let limits = json!({ "latency_limit": variables.pve_probe_latency_limit, "loss_limit": variables.pve_probe_loss_limit });
    let lifetime = &variables.pve_probe_lifetime;
    draft.add(
        Job::Listen,
        json!({ "state": "listening", "node": name, "links": links, "lifetime": lifetime }),
    );
    draft.add(
        Job::Measure,
        merged(&limits, &json!({ "state": "probed", "node": name, "count": variables.pve_probe_count })),
    );
    draft.add(Job::StopListening, json!({ "state": "absent" }));
    draft.add(
        Job::CompareLinks,
        merged(&limits, &json!({ "state": "compared", "ignore": variables.pve_probe_ignore })),
    );
}

fn create(draft: &mut Draft<'_>, variables: &Cluster) {
    let (decided, name) = (draft.situation.decided, &draft.host.name);
    let node = decided.node(name);
    let args = json!({
        "links": node["links"],
        "nodeid": node["nodeid"],
        "votes": node["votes"],
        "token_coefficient": variables.pve_token_coefficient,
        "timeout": variables.pve_create_timeout,
    });
    draft.add_if(decided.creates(name), Job::Create, args);
}

/// What holds while the cluster changes: the claim on the node, and high availability that is disarmed.
fn claim(draft: &mut Draft<'_>, variables: &Cluster) {
    let Situation { decided, is_check, hosts, .. } = *draft.situation;
    // A claim is renewed in every wave, and that of a controller that has died must end soon.
    draft.add_if(!is_check, Job::Claim, json!({ "state": "claimed", "lifetime": 60 + 2 * hosts.len() }));
    draft.add_if(!is_check, Job::Release, json!({ "state": "released" }));
    if decided.primary.as_ref() != Some(&draft.host.name) || is_check && decided.is_creating() {
        return;
    }
    // A join that fails is settled before it is armed again.
    let lifetime = (2 * variables.pve_join_timeout + 360).min(3600);
    draft.add_if(decided.disarms_ha, Job::Disarm, json!({ "lifetime": lifetime }));
    // Also what an earlier run has left that was cut off.
    let may_be_disarmed = decided.disarms_ha || variables.pve_ha_disarm && !decided.is_creating();
    draft.add_if(may_be_disarmed, Job::Arm, json!({ "state": "absent" }));
}

fn prove(draft: &mut Draft<'_>, variables: &Cluster) {
    let situation = draft.situation;
    let is_forming = situation.decided.is_forming();
    if situation.is_check && is_forming {
        return;
    }
    let trust =
        json!({ "renew_days": variables.pve_trust_renew_days, "timeout": variables.pve_trust_timeout });
    draft.add_if(variables.pve_trust && !is_forming, Job::CheckTrust, trust.clone());
    draft.add_if(variables.pve_trust, Job::Trust, trust);
    // Ceph or high availability that recovers, as after a boot, says nothing against the cluster: check.yml reports them.
    let upper: Vec<&str> = validate::upper_checks().collect();
    let timeout = variables.pve_validate_timeout;
    // Whoever gives it little time in all has not asked for a failure when every node has joined.
    let stable_for = if is_forming { variables.pve_validate_stable_for.min(timeout - 1) } else { 0 };
    let patience =
        if is_forming || situation.has_returned { timeout } else { timeout.min(UNCHANGED_TIMEOUT) };
    draft.add_if(!is_forming, Job::Glance, json!({ "skip": upper, "timeout": 1 }));
    draft.add(Job::Validate, json!({ "skip": upper, "timeout": patience, "stable_for": stable_for }));
    draft.add(Job::Compare, json!({ "skip": ([&NOT_COMPARED[..], &upper].concat()), "timeout": timeout }));
}

/// Ids as people write them: in a list, with commas, or both.
fn words(list: &[String]) -> Vec<&str> {
    list.iter().flat_map(|text| text.split(',')).map(str::trim).filter(|word| !word.is_empty()).collect()
}

pub(super) fn merged(one: &Value, other: &Value) -> Value {
    [one, other].into_iter().flat_map(|object| fields(object.clone())).collect()
}
