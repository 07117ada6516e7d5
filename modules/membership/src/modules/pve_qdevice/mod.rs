//! `pve_qdevice`: sets up or removes the quorum device of a cluster, on a member or on the QNetd host.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::finding::Finding;
use host::paths::QDEVICE_PAUSED;
use host::{Deadline, Node};
use module_support::audit::{self, AuditPolicy, Entry};
use module_support::steps::Steps;
use serde_json::{Map, Value};
use tools::names;

use crate::qdevice::{self, Facts, Request, qnetd};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What came of a run that was not refused.
type Came = anyhow::Result<Outcome>;

/// One run.
struct Run<'a> {
    node: &'a Node,
    state: State,
    request: Request,
    /// What the QNetd host is to sign.
    requests: Map<String, Value>,
    /// Who takes part.
    members: Option<Vec<String>>,
    is_check: bool,
    deadline: Deadline,
    audit: AuditPolicy,
    warnings: Vec<String>,
    faults: Vec<Finding>,
}

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut run = Run {
        node,
        state: args.state,
        request: Request {
            cluster_name: args.cluster_name,
            host: args.host.unwrap_or_default(),
            authority: args.ca,
            certificate: args.certificate,
        },
        requests: args.requests.unwrap_or_default(),
        members: args.members,
        is_check,
        deadline: Deadline::after(node, Duration::from_secs(args.timeout)),
        audit: args.audit,
        warnings: Vec::new(),
        faults: Vec::new(),
    };
    let mut steps = Steps::start(node);
    let came = steps.attempt(node, "quorum device", || {
        names::ensure_root(node)?;
        match run.state {
            State::Serving => run.serve(),
            State::Forgotten => run.forget(),
            State::Paused => run.take_down(),
            State::Requested => run.set_up(),
            State::Absent => run.take_down().and_then(|outcome| run.end_pause(outcome)),
            State::Present => run.set_up().and_then(|outcome| run.end_pause(outcome)),
        }
    });
    let came = came.or_else(|error| {
        let refusals: Vec<&str> =
            run.faults.iter().chain(error.downcast_ref()).map(|fault| fault.id.as_str()).collect();
        if is_check && args.will_install && refusals == ["not-installed"] {
            return Ok(outcome_of("", &["the package would be installed, and the device set up".to_owned()]));
        }
        Err(Failure::new(format!("{error:#}")).with("faults", run.texts()).with("refusals", refusals))
    });
    steps.warnings = run.warnings;
    steps.finish(node, came)
}

impl Run<'_> {
    fn serve(&mut self) -> Came {
        let (node, deadline) = (self.node, self.deadline);
        let (cluster, requests) = (self.request.cluster_name.clone(), std::mem::take(&mut self.requests));
        let serve = |is_check: bool| qnetd::serve(node, &cluster, &requests, is_check, deadline);
        let mut service = serve(true)?;
        if !self.is_check {
            let is_due = !service.done.is_empty();
            service = if is_due { self.audited(|| serve(false))? } else { serve(false)? };
        }
        let outcome = outcome_of("this host serves as QNetd host", &service.done)
            .with("certificates", Value::Object(service.certificates));
        Ok(match service.authority {
            Some(pem) => outcome.with("ca", Value::String(pem)),
            None => outcome,
        })
    }

    fn forget(&mut self) -> Came {
        let (node, cluster) = (self.node, self.request.cluster_name.clone());
        let is_there = qnetd::forget(node, &cluster, true)?;
        if is_there && !self.is_check {
            self.audited(|| qnetd::forget(node, &cluster, false))?;
        }
        let done = [format!("certificate of cluster {cluster:?} removed")];
        Ok(outcome_of("this host has no certificate of the cluster", if is_there { &done } else { &[] }))
    }

    fn set_up(&mut self) -> Came {
        let (node, deadline) = (self.node, self.deadline);
        let request = self.request.clone();
        let facts = qdevice::look(node, &request)?;
        self.ensure_all_take_part(&facts)?;
        let is_request = self.state == State::Requested;
        let is_certified = facts.is_certified(&request);
        if is_request && is_certified && facts.conf.qdevice_host() == Some(&request.host) {
            return Ok(outcome_of("this member has a certificate", &[]));
        }
        if facts.is_whole(&request) {
            // Nothing is to be changed; whether it does what it is for is looked at all the same.
            if !self.is_check {
                qdevice::set_up(node, &request, &facts, deadline)?;
            }
            return Ok(outcome_of("the quorum device is set up, and this member casts its vote", &[]));
        }
        self.refuse(qdevice::against_setup(node, &facts, &request)?)?;
        if is_request && is_certified {
            return Ok(outcome_of("this member has a certificate", &[]));
        }
        let diff = diff(&facts, &request);
        match (is_request, self.is_check) {
            (true, false) if request.authority.is_none() => {
                return Ok(outcome_of("the quorum device can be set up", &[]));
            }
            (true, true) => return Ok(outcome_of("", &["a certificate would be asked for".to_owned()])),
            (false, true) => return Ok(outcome_of("", &["the device would be set up".to_owned()]).diff(diff)),
            (_, false) => {}
        }
        if is_request {
            let made = self.audited(|| qdevice::request_certificate(node, &request, &facts, deadline))?;
            return Ok(outcome_of("", &["key and request made".to_owned()]).with("request", made));
        }
        let done = self.audited(|| qdevice::set_up(node, &request, &facts, deadline))?;
        Ok(outcome_of("", &done).diff(diff))
    }

    fn take_down(&mut self) -> Came {
        let (node, deadline) = (self.node, self.deadline);
        // Whatever host it is at.
        let request = Request { cluster_name: self.request.cluster_name.clone(), ..Request::default() };
        let facts = qdevice::look(node, &request)?;
        if facts.is_clean(node) {
            return Ok(outcome_of("there is no quorum device", &[]));
        }
        self.refuse(qdevice::against_removal(&facts))?;
        let diff = diff(&facts, &request);
        if self.is_check {
            return Ok(outcome_of("", &["the device would be removed".to_owned()]).diff(diff));
        }
        let paused = facts.conf.qdevice_host().filter(|_| self.state == State::Paused);
        let done = self.audited(|| {
            paused.map_or(Ok(()), |host| qdevice::note_pause(node, host))?;
            qdevice::take_down(node, &request, deadline)
        })?;
        let outcome = outcome_of("", &done).diff(diff);
        let offline = qdevice::offline(&facts);
        Ok(match offline.is_empty() {
            true => outcome,
            false => outcome.warn(format!(
                "{} not online: with an older corosync.conf it will not come back by itself; sddc.pve.recover gives it the \
                 new one",
                offline.join(", ")
            )),
        })
    }

    fn end_pause(&self, outcome: Outcome) -> Came {
        if !self.node.exists(QDEVICE_PAUSED) {
            return Ok(outcome);
        }
        if !self.is_check {
            self.node.remove(QDEVICE_PAUSED)?;
        }
        Ok(Outcome { changed: true, ..outcome })
    }

    fn ensure_all_take_part(&self, facts: &Facts) -> anyhow::Result<()> {
        let Some(members) = &self.members else { return Ok(()) };
        let listed = facts.conf.nodes().into_iter().map(|node| node.name);
        let missing: Vec<String> = listed.filter(|name| !members.contains(name)).collect();
        anyhow::ensure!(
            missing.is_empty(),
            "{} of the cluster can't be reached, is outside of --limit or not in the inventory: each member needs a certificate \
             for the device",
            missing.join(", ")
        );
        Ok(())
    }

    fn texts(&self) -> Vec<String> {
        self.faults.iter().map(Finding::to_string).collect()
    }

    fn refuse(&mut self, faults: Vec<Finding>) -> anyhow::Result<()> {
        self.faults = faults;
        if self.faults.is_empty() {
            return Ok(());
        }
        if !self.is_check {
            let entry = Entry { result: "refused".to_owned(), ..self.entry() };
            audit::record_or_warn(self.node, entry, &mut self.warnings);
        }
        anyhow::bail!("{}", self.texts().join("; "))
    }

    /// Does what changes this host, with a line in the audit trail.
    fn audited<T>(&mut self, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.audit.ensure_writable(self.node)?;
        let began = self.node.monotonic();
        let ended = work();
        let duration = self.node.monotonic().saturating_sub(began).as_secs_f64();
        let entry = Entry { duration, ..self.entry() };
        self.audit.record_result(self.node, entry, ended, &mut self.warnings)
    }

    fn entry(&self) -> Entry {
        Entry {
            cluster: self.request.cluster_name.clone(),
            operation: "qdevice".to_owned(),
            method: Some(self.state.word().to_owned()),
            subjects: names::own_name(self.node).into_iter().collect(),
            ..Entry::default()
        }
    }
}

/// `is_so` is said where nothing was done.
fn outcome_of(is_so: &str, done: &[String]) -> Outcome {
    let msg = if done.is_empty() { is_so.to_owned() } else { done.join("; ") };
    Outcome::new(!done.is_empty(), msg).with("done", done)
}

fn diff(facts: &Facts, request: &Request) -> Diff {
    Diff::text("/etc/pve/corosync.conf", facts.conf.render(), facts.wanted(request).render())
}

#[cfg(test)]
mod tests;
