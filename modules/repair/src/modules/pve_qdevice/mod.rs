//! `pve_qdevice`: sets up or removes the quorum device of a cluster, on a member or on the QNetd host.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use formation::conf_change::conf_guard;
use formats::finding::Finding;
use host::paths::QDEVICE_PAUSED;
use host::{Deadline, Node};
use module_support::audit::{self, AuditPolicy, Entry};
use module_support::steps::{Steps, WorkResult};
use serde_json::{Map, Value};
use tools::names;

use crate::qdevice::{self, CONFIG_DIR, Facts, Request, UNIT, qnetd};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// The arguments and state of one module run.
struct Run<'a> {
    node: &'a Node,
    state: State,
    request: Request,
    /// The certificate requests for the QNetd host to sign.
    requests: Map<String, Value>,
    /// The members on which the device is set up in this run.
    members: Option<Vec<String>>,
    /// In a preview, the nodes that will have left the cluster.
    leaving: Vec<String>,
    check_mode: bool,
    /// Whether this is the preview of a run that installs the missing packages first.
    will_install: bool,
    deadline: Deadline,
    audit: AuditPolicy,
    warnings: Vec<String>,
    refusals: Vec<Finding>,
}

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut run = Run {
        node,
        state: args.state,
        request: Request {
            cluster_name: args.cluster_name,
            host: args.host.unwrap_or_default(),
            ca: args.ca,
            certificate: args.certificate,
            paused_section: None,
        },
        requests: args.requests.unwrap_or_default(),
        members: args.members,
        leaving: if check_mode { args.leaving } else { Vec::new() },
        check_mode,
        will_install: check_mode && args.will_install,
        deadline: Deadline::after(node, Duration::from_secs(args.timeout)),
        audit: args.audit,
        warnings: Vec::new(),
        refusals: Vec::new(),
    };
    let mut steps = Steps::start(node);
    let result = steps.attempt(node, "configure the quorum device", || {
        names::ensure_root(node)?;
        match run.state {
            State::Serving => run.serve(),
            State::Forgotten => run.remove_certificate(),
            State::Paused => run.remove(),
            State::Requested => run.set_up(),
            State::Absent => run.remove().and_then(|outcome| run.end_pause(outcome)),
            State::Present => run.set_up().and_then(|outcome| run.end_pause(outcome)),
        }
    });
    let result = result.map_err(|error| {
        let refusal_ids: Vec<String> =
            run.refusals.iter().chain(error.downcast_ref()).map(|refusal| refusal.id.clone()).collect();
        let output =
            Output { faults: Some(run.refusal_messages()), refusals: Some(refusal_ids), ..Output::default() };
        Failure::from(error).returning(output)
    });
    steps.warnings = run.warnings;
    steps.finish(node, result)
}

impl Run<'_> {
    fn serve(&mut self) -> WorkResult<Output> {
        let (node, deadline) = (self.node, self.deadline);
        let (cluster, requests) = (self.request.cluster_name.clone(), std::mem::take(&mut self.requests));
        let serve = |check_mode: bool| qnetd::serve(node, &cluster, &requests, check_mode, deadline);
        let mut setup = match serve(true) {
            Err(error) if error.downcast_ref().is_some_and(|refusal| self.is_solved_by_install(refusal)) => {
                return Ok(build_outcome("", &[qnetd::would_install()]));
            }
            preview => preview?,
        };
        if !self.check_mode {
            let has_changes = !setup.actions.is_empty();
            setup = if has_changes { self.audited(|| serve(false))? } else { serve(false)? };
        }
        let mut outcome = build_outcome("QNetd is already running on this host", &setup.actions);
        let output = outcome.output.get_or_insert_default();
        (output.certificates, output.ca) = (Some(setup.certificates), setup.ca);
        Ok(outcome)
    }

    fn remove_certificate(&mut self) -> WorkResult<Output> {
        let (node, cluster) = (self.node, self.request.cluster_name.clone());
        let exists = qnetd::remove_certificate(node, &cluster, true)?;
        if exists && !self.check_mode {
            self.audited(|| qnetd::remove_certificate(node, &cluster, false))?;
        }
        let actions = [format!("certificate of cluster {cluster:?} removed")];
        Ok(build_outcome("this host has no certificate for the cluster", if exists { &actions } else { &[] }))
    }

    fn set_up(&mut self) -> WorkResult<Output> {
        let (node, deadline) = (self.node, self.deadline);
        let mut request = self.request.clone();
        if node.exists(QDEVICE_PAUSED) {
            request.paused_section = node.pmxcfs().read(qdevice::PAUSED_SECTION)?;
        }
        let mut facts = qdevice::inspect(node, &request)?;
        for name in &self.leaving {
            facts.conf.remove_node(name);
        }
        self.ensure_all_members_included(&facts)?;
        let is_request = self.state == State::Requested;
        let can_authenticate = facts.can_authenticate(&request);
        if is_request && can_authenticate && facts.conf.qdevice_host() == Some(&request.host) {
            return Ok(build_outcome("this member already has a certificate", &[]));
        }
        if facts.is_set_up(&request) {
            // Nothing needs to change, but the device's vote is still verified.
            if !self.check_mode {
                qdevice::set_up(node, &request, &facts, deadline)?;
            }
            return Ok(build_outcome("the quorum device is set up, and this member receives its vote", &[]));
        }
        let mut refusals = qdevice::setup_refusals(node, &facts, &request)?;
        refusals.retain(|refusal| !self.is_solved_by_install(refusal));
        if !facts.conf.has_qdevice() {
            refusals.extend(conf_guard::query(node, &self.leaving)?);
        }
        self.refuse(refusals)?;
        if is_request && can_authenticate {
            return Ok(build_outcome("this member already has a certificate", &[]));
        }
        let diff = diff(&facts, &request);
        match (is_request, self.check_mode) {
            (true, false) if request.ca.is_none() => {
                return Ok(build_outcome("the quorum device can be set up", &[]));
            }
            (true, true) => return Ok(build_outcome("", &["a certificate would be requested".to_owned()])),
            (false, true) => {
                return Ok(build_outcome("", &[would_set_up(&facts)]).diff(diff));
            }
            (_, false) => {}
        }
        if is_request {
            let signing_request =
                self.audited(|| qdevice::request_certificate(node, &request, &facts, deadline))?;
            let mut outcome = build_outcome("", &["key and certificate request created".to_owned()]);
            outcome.output.get_or_insert_default().request = Some(signing_request);
            return Ok(outcome);
        }
        let actions = self.audited(|| qdevice::set_up(node, &request, &facts, deadline))?;
        Ok(build_outcome("", &actions).diff(diff))
    }

    fn remove(&mut self) -> WorkResult<Output> {
        let (node, deadline) = (self.node, self.deadline);
        // The device is removed regardless of its host.
        let request = Request { cluster_name: self.request.cluster_name.clone(), ..Request::default() };
        let facts = qdevice::inspect(node, &request)?;
        if facts.is_absent(node) {
            return Ok(build_outcome("there is no quorum device", &[]));
        }
        let mut refusals = qdevice::removal_refusals(&facts);
        if facts.conf.has_qdevice() {
            refusals.extend(conf_guard::query(node, &[])?);
        }
        self.refuse(refusals)?;
        let diff = diff(&facts, &request);
        if self.check_mode {
            let action =
                format!("the device would be removed, with {CONFIG_DIR}, and {UNIT} would be disabled");
            return Ok(build_outcome("", &[action]).diff(diff));
        }
        let paused_host = facts.conf.qdevice_host().filter(|_| self.state == State::Paused);
        let actions = self.audited(|| {
            paused_host.map_or(Ok(()), |host| qdevice::record_pause(node, host, &facts.conf))?;
            qdevice::remove(node, &request, deadline)
        })?;
        let outcome = build_outcome("", &actions).diff(diff);
        let offline = qdevice::offline_nodes(&facts);
        Ok(if offline.is_empty() {
            outcome
        } else {
            outcome.warn(format!(
                "offline members ({}) have an outdated corosync.conf and will not rejoin automatically: run \
             sddc.pve.recover to update them",
                offline.join(", ")
            ))
        })
    }

    fn end_pause(&self, outcome: Outcome<Output>) -> WorkResult<Output> {
        if !self.node.exists(QDEVICE_PAUSED) {
            return Ok(outcome);
        }
        if !self.check_mode {
            self.node.remove(qdevice::PAUSED_SECTION)?;
            self.node.remove(QDEVICE_PAUSED)?;
        }
        Ok(Outcome { changed: true, ..outcome })
    }

    fn ensure_all_members_included(&self, facts: &Facts) -> anyhow::Result<()> {
        let Some(members) = &self.members else { return Ok(()) };
        let configured_names = facts.conf.nodes().into_iter().map(|node| node.name);
        let missing: Vec<String> = configured_names.filter(|name| !members.contains(name)).collect();
        anyhow::ensure!(
            missing.is_empty(),
            "some members ({}) are unreachable, excluded by --limit or not in the inventory, but every member needs \
             a certificate for the quorum device",
            missing.join(", ")
        );
        Ok(())
    }

    fn refusal_messages(&self) -> Vec<String> {
        self.refusals.iter().map(Finding::to_string).collect()
    }

    fn refuse(&mut self, findings: Vec<Finding>) -> anyhow::Result<()> {
        self.refusals = findings;
        if self.refusals.is_empty() {
            return Ok(());
        }
        if !self.check_mode {
            let entry = Entry { result: "refused".to_owned(), ..self.audit_entry() };
            audit::record_or_warn(self.node, entry, &mut self.warnings);
        }
        anyhow::bail!("{}", self.refusal_messages().join("; "))
    }

    fn is_solved_by_install(&self, refusal: &Finding) -> bool {
        self.will_install && refusal.id == "not-installed"
    }

    /// Runs `work`, which changes this host, and records it in the audit log.
    fn audited<T>(&mut self, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.audit.ensure_writable(self.node)?;
        let started = self.node.monotonic();
        let result = work();
        let duration = self.node.monotonic().saturating_sub(started).as_secs_f64();
        let entry = Entry { duration, ..self.audit_entry() };
        self.audit.record_result(self.node, entry, result, &mut self.warnings)
    }

    fn audit_entry(&self) -> Entry {
        Entry {
            cluster: self.request.cluster_name.clone(),
            operation: "qdevice".to_owned(),
            method: Some(self.state.as_str().to_owned()),
            subjects: names::own_name(self.node).into_iter().collect(),
            ..Entry::default()
        }
    }
}

/// Builds the outcome from the actions taken, or with `unchanged_msg` if there were none.
fn build_outcome(unchanged_msg: &str, actions: &[String]) -> Outcome<Output> {
    let msg = if actions.is_empty() { unchanged_msg.to_owned() } else { actions.join("; ") };
    Outcome::new(!actions.is_empty(), msg)
        .returning(Output { done: Some(actions.to_vec()), ..Output::default() })
}

fn would_set_up(facts: &Facts) -> String {
    let action = if facts.daemon.is_installed() { "enabled" } else { "installed and enabled" };
    format!("the device would be set up, with certificates in {CONFIG_DIR}, and {UNIT} would be {action}")
}

fn diff(facts: &Facts, request: &Request) -> Diff {
    Diff::text("/etc/pve/corosync.conf", facts.conf.render(), facts.desired_conf(request).render())
}

#[cfg(test)]
mod tests;
