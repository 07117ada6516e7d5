//! What the modules that run operations have in common: settling what an earlier run left, facts before and
//! after it, and the result or failure with all steps.

use std::time::Duration;

use ansible_module::{Failure, Outcome};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use host::{Deadline, Node, Progress};
use observe::gather::gather;
use operation::{Failed, Report, Standing, State};
use serde_json::{Value, json};
use tools::names;

use crate::audit::{self, Audit, Entry};
use crate::steps::Steps;

/// How long each small program may take while facts are gathered.
const TOOL_LIMIT: Duration = Duration::from_secs(10);

/// One run of a module over a node.
pub struct Session<'a> {
    /// The node.
    pub node: &'a Node,
    /// Facts of the node.
    pub facts: NodeFacts,
    /// What is to be shown with the result.
    pub warnings: Vec<String>,
    /// The same operation was under way and has ended well.
    pub attached: Option<Report>,
    /// What an audit trail that can't be written means.
    pub audit: Audit,
    /// In check mode: an operation of an earlier run that has not ended, so that facts mean little.
    pub unsettled: Option<String>,
    /// What the audit log says of an attempt that is refused; nothing in check mode.
    attempt: Option<Entry>,
    steps: Steps,
    done: Vec<Value>,
    timeout: Duration,
    deadline: Deadline,
}

impl<'a> Session<'a> {
    /// Settles what an earlier run left of the operation, then gathers facts. The operation's target may depend
    /// on the node's name, so it is asked for with it.
    pub fn begin(
        node: &'a Node,
        timeout: u64,
        is_check: bool,
        kind: &str,
        target: impl FnOnce(&str) -> String,
    ) -> Result<Self, Failure> {
        let mut session = Self::watching(node, timeout);
        let timeout = session.timeout;
        session.attempt = (!is_check).then(|| Entry { operation: kind.to_owned(), ..Entry::default() });
        let settled = names::is_root(node)
            .and_then(|()| names::own_name(node))
            .and_then(|name| operation::settle_earlier(node, kind, &target(&name), timeout, is_check));
        match settled.map_err(|error| session.failure(error))? {
            Standing::Clear => {}
            Standing::Recovered(text) => session.warnings.push(text),
            Standing::Unsettled(text) => session.unsettled = Some(text),
            Standing::Attached(report) => session.attach(report),
            Standing::Finished(report, text) => {
                session.warnings.push(text);
                session.attach(report);
            }
        }
        session.facts = session.steps.run(node, "gather facts", || gather(node, TOOL_LIMIT));
        Ok(session)
    }

    /// One that only follows an operation: it settles nothing, and has no facts.
    pub fn watching(node: &'a Node, timeout: u64) -> Self {
        let timeout = Duration::from_secs(timeout);
        Self {
            node,
            facts: NodeFacts::default(),
            warnings: Vec::new(),
            attached: None,
            audit: Audit::Required,
            unsettled: None,
            attempt: None,
            steps: Steps::start(node),
            done: Vec::new(),
            timeout,
            deadline: Deadline::after(node, timeout),
        }
    }

    fn attach(&mut self, report: Report) {
        self.warnings.extend(report.warnings.iter().cloned());
        self.attached = Some(report);
    }

    /// Says what is attempted, for the audit log.
    pub fn about(&mut self, cluster: &str, method: Option<&str>, subjects: Vec<String>) {
        if let Some(attempt) = &mut self.attempt {
            cluster.clone_into(&mut attempt.cluster);
            attempt.method = method.map(str::to_owned);
            attempt.subjects = subjects;
        }
    }

    /// Runs a step that only reads.
    pub fn look<T>(
        &mut self,
        name: &'static str,
        step: impl FnOnce(&Node) -> anyhow::Result<T>,
    ) -> Result<T, Failure> {
        let node = self.node;
        self.steps.attempt(node, name, || step(node)).map_err(|error| self.refused(error))
    }

    /// Runs an operation with the time that is left.
    pub fn perform(&mut self, work: impl operation::Operation) -> Result<Value, Failure> {
        self.hand_over()?;
        let left = self.deadline.left(self.node).max(Duration::from_secs(1));
        let report = operation::perform(self.node, work, left).map_err(|error| self.failure(error))?;
        Ok(self.adopt(report))
    }

    /// Begins an operation that has all the time for itself, and returns its id.
    pub fn start(&mut self, work: impl operation::Operation) -> Result<String, Failure> {
        self.hand_over()?;
        operation::begin(self.node, work, self.timeout).map_err(|error| self.failure(error))
    }

    /// The result of an operation if it ends within this time; else the step that it is at.
    pub fn follow(&mut self, id: &str, patience: Duration) -> Result<Progress<Value>, Failure> {
        Ok(match operation::follow(self.node, id, patience).map_err(|error| self.failure(error))? {
            Progress::Done(report) => Progress::Done(self.adopt(report)),
            Progress::Pending(step) => Progress::Pending(step),
        })
    }

    /// From here on the operation writes its own line of the audit trail.
    fn hand_over(&mut self) -> Result<(), Failure> {
        self.audit.ensure_writable(self.node).map_err(|error| self.failure(error))?;
        self.attempt = None;
        Ok(())
    }

    fn adopt(&mut self, report: Report) -> Value {
        self.done.extend(report.steps.iter().map(|step| json!(step)));
        self.warnings.extend(report.warnings);
        report.result
    }

    /// When the whole must have ended.
    pub fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Seconds of the whole operation.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// A failure with every reason and the steps so far.
    pub fn refusal(&mut self, what: &str, faults: &[String]) -> Failure {
        let text = match faults {
            [only] => format!("{what}: {only}"),
            _ => format!("{what}:\n- {}", faults.join("\n- ")),
        };
        self.refused(anyhow::anyhow!(text)).with("faults", faults)
    }

    /// A line in the audit log for an attempt that was refused before anything changed: a wrong password is worth one.
    /// It does not say why, since a reason is free text.
    fn refused(&mut self, error: anyhow::Error) -> Failure {
        if let Some(attempt) = self.attempt.clone() {
            let duration = self.steps.elapsed(self.node);
            let entry = Entry { result: "refused".to_owned(), duration, ..attempt };
            audit::note(self.node, entry, &mut self.warnings);
        }
        self.failure(error)
    }

    /// A failure with the steps of the operation, and what it left.
    pub fn failure(&self, error: anyhow::Error) -> Failure {
        let mut steps = self.all_steps();
        let mut failure = Failure::new(format!("{error:#}"));
        if let Some(failed) = error.downcast_ref::<Failed>() {
            let journal = &failed.journal;
            steps.extend(journal.steps.iter().map(|step| json!(step)));
            failure = failure
                .with("operation", &journal.id)
                .with("rolled_back", journal.state == State::RolledBack);
            if journal.left().is_some() {
                failure = failure.with("cause", failed.cause());
            }
            failure = journal.warnings.iter().fold(failure, Failure::warn);
        }
        let failure = failure.with("steps", steps).with("elapsed", self.steps.elapsed(self.node));
        self.warnings.iter().fold(failure, Failure::warn)
    }

    /// The outcome with the steps and warnings of this run.
    pub fn outcome(&self, changed: bool, msg: impl Into<String>) -> Outcome {
        let mut steps = self.all_steps();
        let mut outcome = Outcome::new(changed, msg);
        if let Some(report) = &self.attached {
            steps.extend(report.steps.iter().map(|step| json!(step)));
            outcome = outcome.with("operation", &report.id);
        }
        let outcome = outcome
            .with("attached", self.attached.as_ref().is_some_and(|report| report.attached))
            .with("steps", steps)
            .with("elapsed", self.steps.elapsed(self.node));
        self.warnings.iter().fold(outcome, Outcome::warn)
    }

    fn all_steps(&self) -> Vec<Value> {
        self.steps.done().iter().map(|step| json!(step)).chain(self.done.iter().cloned()).collect()
    }
}

/// The address of the node's own name.
pub fn own_address(facts: &NodeFacts) -> String {
    facts.name_addresses.first().cloned().unwrap_or_default()
}

/// The links that are asked for; link 0 on the address of the node's own name where none are given.
pub fn links_or_own(links: Option<Vec<LinkAddress>>, facts: &NodeFacts) -> Vec<LinkAddress> {
    let mut links = links.unwrap_or_default();
    if links.is_empty() {
        links.push(LinkAddress { number: 0, address: own_address(facts), priority: None });
    }
    links.sort_by_key(|link| link.number);
    links
}
