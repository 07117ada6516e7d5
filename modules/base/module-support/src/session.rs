//! The common flow of modules that run operations: recovering an unfinished operation, gathering facts, and building
//! the outcome or failure, including the list of steps.

use std::time::Duration;

use ansible_module::{Failure, Outcome};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use host::{Deadline, Node, Progress};
use observe::gather::gather;
use operation::{Failed, PreviousOperation, Report, State};
use serde_json::{Value, json};
use tools::names;

use crate::audit::{self, AuditPolicy, Entry};
use crate::steps::Steps;

/// Timeout for each program that is run to gather facts.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// One run of a module on a node.
pub struct Session<'a> {
    /// The node on which the module runs.
    pub node: &'a Node,
    /// The facts gathered at the start of the session.
    pub facts: NodeFacts,
    /// The warnings to return with the result.
    pub warnings: Vec<String>,
    /// The report of an operation that an earlier run started and that has since succeeded.
    pub attached: Option<Report>,
    /// What to do if the audit log cannot be written.
    pub audit: AuditPolicy,
    /// In check mode, a description of an earlier run's unfinished operation. If set, the facts are unreliable.
    pub unfinished: Option<String>,
    /// The audit entry to write if the attempt is refused. `None` in check mode.
    attempt: Option<Entry>,
    steps: Steps,
    operation_steps: Vec<Value>,
    timeout: Duration,
    deadline: Deadline,
}

impl<'a> Session<'a> {
    /// Waits for an unfinished operation or recovers it, then gathers facts. The `target` closure is passed the node
    /// name, because the operation's target may depend on it.
    pub fn begin(
        node: &'a Node,
        timeout: u64,
        check_mode: bool,
        kind: &str,
        target: impl FnOnce(&str) -> String,
    ) -> Result<Self, Failure> {
        let mut session = Self::follow_only(node, timeout);
        let timeout = session.timeout;
        session.attempt = (!check_mode).then(|| Entry { operation: kind.to_owned(), ..Entry::default() });
        let previous = names::ensure_root(node)
            .and_then(|()| names::own_name(node))
            .and_then(|name| operation::recover_previous(node, kind, &target(&name), timeout, check_mode));
        match previous.map_err(|error| session.failure(error))? {
            PreviousOperation::Clear => {}
            PreviousOperation::Recovered(text) => session.warnings.push(text),
            PreviousOperation::Unfinished(text) => session.unfinished = Some(text),
            PreviousOperation::Attached(report) => session.attach(report),
            PreviousOperation::Finished(report, text) => {
                session.warnings.push(text);
                session.attach(report);
            }
        }
        session.facts = session.steps.run(node, "gather facts", || gather(node, TOOL_TIMEOUT));
        Ok(session)
    }

    /// Creates a session that only follows an operation. It recovers nothing and gathers no facts.
    pub fn follow_only(node: &'a Node, timeout: u64) -> Self {
        let timeout = Duration::from_secs(timeout);
        Self {
            node,
            facts: NodeFacts::default(),
            warnings: Vec::new(),
            attached: None,
            audit: AuditPolicy::Required,
            unfinished: None,
            attempt: None,
            steps: Steps::start(node),
            operation_steps: Vec::new(),
            timeout,
            deadline: Deadline::after(node, timeout),
        }
    }

    fn attach(&mut self, report: Report) {
        self.warnings.extend(report.warnings.iter().cloned());
        self.attached = Some(report);
    }

    /// Describes the attempted change for the audit log.
    pub fn describe_attempt(&mut self, cluster: &str, method: Option<&str>, subjects: Vec<String>) {
        if let Some(attempt) = &mut self.attempt {
            cluster.clone_into(&mut attempt.cluster);
            attempt.method = method.map(str::to_owned);
            attempt.subjects = subjects;
        }
    }

    /// Runs a read-only step.
    pub fn inspect<T>(
        &mut self,
        name: &'static str,
        step: impl FnOnce(&Node) -> anyhow::Result<T>,
    ) -> Result<T, Failure> {
        let node = self.node;
        self.steps.attempt(node, name, || step(node)).map_err(|error| self.audit_refusal(error))
    }

    /// Runs an operation within the remaining time.
    pub fn perform(&mut self, operation: impl operation::Operation) -> Result<Value, Failure> {
        self.prepare_operation()?;
        let remaining = self.deadline.remaining(self.node).max(Duration::from_secs(1));
        let report =
            operation::perform(self.node, operation, remaining).map_err(|error| self.failure(error))?;
        Ok(self.merge_report(report))
    }

    /// Starts an operation with the full timeout, and returns its ID.
    pub fn start(&mut self, operation: impl operation::Operation) -> Result<String, Failure> {
        self.prepare_operation()?;
        operation::begin(self.node, operation, self.timeout).map_err(|error| self.failure(error))
    }

    /// Returns the result of an operation if it finishes within `timeout`, or otherwise its current step.
    pub fn follow(&mut self, id: &str, timeout: Duration) -> Result<Progress<Value>, Failure> {
        Ok(match operation::follow(self.node, id, timeout).map_err(|error| self.failure(error))? {
            Progress::Done(report) => Progress::Done(self.merge_report(report)),
            Progress::Pending(step) => Progress::Pending(step),
        })
    }

    /// Checks that the audit log is writable. From here on, the operation writes its own audit entry.
    fn prepare_operation(&mut self) -> Result<(), Failure> {
        self.audit.ensure_writable(self.node).map_err(|error| self.failure(error))?;
        self.attempt = None;
        Ok(())
    }

    fn merge_report(&mut self, report: Report) -> Value {
        self.operation_steps.extend(report.steps.iter().map(|step| json!(step)));
        self.warnings.extend(report.warnings);
        report.result
    }

    /// Returns the deadline of the whole session.
    pub fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Returns the timeout of the whole operation.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Builds a failure that lists all problems and the steps so far.
    pub fn refusal(&mut self, summary: &str, problems: &[String]) -> Failure {
        let text = match problems {
            [problem] => format!("{summary}: {problem}"),
            _ => format!("{summary}:\n- {}", problems.join("\n- ")),
        };
        self.audit_refusal(anyhow::anyhow!(text)).with("faults", problems)
    }

    /// Writes an audit entry for an attempt that was refused before anything changed, for example because of a wrong
    /// password, and builds the failure. The entry omits the reason, because that is free text.
    fn audit_refusal(&mut self, error: anyhow::Error) -> Failure {
        if let Some(attempt) = self.attempt.clone() {
            let duration = self.steps.elapsed(self.node);
            let entry = Entry { result: "refused".to_owned(), duration, ..attempt };
            audit::record_or_warn(self.node, entry, &mut self.warnings);
        }
        self.failure(error)
    }

    /// Builds a failure that includes the operation's steps and the state that it left behind.
    pub fn failure(&self, error: anyhow::Error) -> Failure {
        let mut steps = self.all_steps();
        let mut failure = Failure::new(format!("{error:#}"));
        if let Some(failed) = error.downcast_ref::<Failed>() {
            let journal = &failed.journal;
            steps.extend(journal.steps.iter().map(|step| json!(step)));
            failure = failure
                .with("operation", &journal.id)
                .with("rolled_back", journal.state == State::RolledBack);
            if journal.remote_leftovers().is_some() {
                failure = failure.with("cause", failed.cause());
            }
            failure = journal.warnings.iter().fold(failure, Failure::warn);
        }
        let failure = failure.with("steps", steps).with("elapsed", self.steps.elapsed(self.node));
        self.warnings.iter().fold(failure, Failure::warn)
    }

    /// Builds the outcome, including the steps and warnings of this run.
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
        self.steps
            .recorded()
            .iter()
            .map(|step| json!(step))
            .chain(self.operation_steps.iter().cloned())
            .collect()
    }
}

/// Returns the address to which the node's name resolves.
pub fn own_address(facts: &NodeFacts) -> String {
    facts.name_addresses.first().cloned().unwrap_or_default()
}

/// Returns the requested links, sorted by number. The default is link 0 on the address to which the node's name
/// resolves.
pub fn links_or_default(links: Option<Vec<LinkAddress>>, facts: &NodeFacts) -> Vec<LinkAddress> {
    let mut links = links.unwrap_or_default();
    if links.is_empty() {
        links.push(LinkAddress { number: 0, address: own_address(facts), priority: None });
    }
    links.sort_by_key(|link| link.number);
    links
}
