//! The common flow of modules that run operations: recovering an unfinished operation, gathering facts, and building
//! the outcome or failure, including the list of steps.

use std::marker::PhantomData;
use std::time::Duration;

use ansible_module::{Failure, Outcome, Returns};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use host::{Deadline, Node, Progress};
use observe::gather::gather;
use operation::journal::Step;
use operation::{Failed, Operation, PreviousOperation, Report, State};
use tools::names;

use crate::audit::{self, AuditPolicy, Entry};
use crate::steps::{Steps, Timing};

/// Timeout for each program that is run to gather facts.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// The result fields that a [`Session`] adds.
#[derive(Default, Returns)]
pub struct SessionOutput {
    /// Whether an earlier run had already started the same operation, and this run waited for it to finish.
    #[result(internal, returned = "on success, if the task is one that may run an operation")]
    pub attached: Option<bool>,
    /// ID of the operation's journal in C(/var/lib/sddc-pve/operations).
    #[result(returned = "when an operation fails, or when this run attached to one")]
    pub operation: Option<String>,
    /// Whether the operation was rolled back, so that the previous state is restored.
    #[result(returned = "when an operation fails")]
    pub rolled_back: Option<bool>,
    /// The reason why the join failed. This is RV(msg) without the part about the node's entry in the cluster.
    #[result(internal, returned = "when a join fails and the cluster may still list this node")]
    pub cause: Option<String>,
    /// The reasons for the refusal.
    #[result(returned = "on refusal")]
    pub faults: Option<Vec<String>>,
    /// The steps, including those of the operation.
    #[result(flatten)]
    pub timing: Timing,
}

impl From<Timing> for SessionOutput {
    fn from(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }
}

/// One run of a module on a node. `R` is the module's result.
pub struct Session<'a, R> {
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
    operation_steps: Vec<Step>,
    timeout: Duration,
    deadline: Deadline,
    result: PhantomData<fn() -> R>,
}

impl<'a, R: Returns<Shared = SessionOutput>> Session<'a, R> {
    /// Waits for an unfinished operation or recovers it, then gathers facts. The `target` closure is passed the node
    /// name, because the operation's target may depend on it.
    pub fn begin(
        node: &'a Node,
        timeout: u64,
        check_mode: bool,
        kind: &str,
        target: impl FnOnce(&str) -> String,
    ) -> Result<Self, Failure<R>> {
        Self::begin_after(node, timeout, check_mode, kind, |timeout| {
            operation::recover_previous(node, kind, &target(&names::own_name(node)?), timeout, check_mode)
        })
    }

    /// Like [`Self::begin`], but leaves any other operation alone. Starting an operation still fails while that one is
    /// unfinished.
    pub fn begin_without_recovery(
        node: &'a Node,
        timeout: u64,
        check_mode: bool,
        kind: &str,
    ) -> Result<Self, Failure<R>> {
        Self::begin_after(node, timeout, check_mode, kind, |_| Ok(PreviousOperation::Clear))
    }

    fn begin_after(
        node: &'a Node,
        timeout: u64,
        check_mode: bool,
        kind: &str,
        recover: impl FnOnce(Duration) -> anyhow::Result<PreviousOperation>,
    ) -> Result<Self, Failure<R>> {
        let mut session = Self::follow_only(node, timeout);
        session.attempt = (!check_mode).then(|| Entry { operation: kind.to_owned(), ..Entry::default() });
        let previous = names::ensure_root(node).and_then(|()| recover(session.timeout));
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
            result: PhantomData,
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
    ) -> Result<T, Failure<R>> {
        let node = self.node;
        self.steps.attempt(node, name, || step(node)).map_err(|error| self.audit_refusal(error))
    }

    /// Runs an operation within the remaining time.
    pub fn perform<T: Operation>(&mut self, operation: T) -> Result<T::Output, Failure<R>> {
        self.prepare_operation()?;
        let remaining = self.deadline.remaining(self.node).max(Duration::from_secs(1));
        let report =
            operation::perform(self.node, operation, remaining).map_err(|error| self.failure(error))?;
        Ok(self.merge_report(report))
    }

    /// Starts an operation with the full timeout, and returns its ID.
    pub fn start(&mut self, operation: impl Operation) -> Result<String, Failure<R>> {
        self.prepare_operation()?;
        operation::begin(self.node, operation, self.timeout).map_err(|error| self.failure(error))
    }

    /// Returns the result of an operation if it finishes within `timeout`, or otherwise its current step.
    pub fn follow<T: Operation>(
        &mut self,
        id: &str,
        timeout: Duration,
    ) -> Result<Progress<T::Output>, Failure<R>> {
        Ok(match operation::follow(self.node, id, timeout).map_err(|error| self.failure(error))? {
            Progress::Done(report) => {
                let report = report.typed::<T>().map_err(|error| self.failure(error))?;
                Progress::Done(self.merge_report(report))
            }
            Progress::Pending(step) => Progress::Pending(step),
        })
    }

    /// Checks that the audit log is writable. From here on, the operation writes its own audit entry.
    fn prepare_operation(&mut self) -> Result<(), Failure<R>> {
        self.audit.ensure_writable(self.node).map_err(|error| self.failure(error))?;
        self.attempt = None;
        Ok(())
    }

    fn merge_report<T>(&mut self, report: Report<T>) -> T {
        self.operation_steps.extend(report.steps);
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
    pub fn refusal(&mut self, summary: &str, problems: &[String]) -> Failure<R> {
        let mut failure = self.audit_refusal(refusal_error(summary, problems));
        failure.shared.get_or_insert_default().faults = Some(problems.to_vec());
        failure
    }

    /// Writes an audit entry for an attempt that was refused before anything changed, for example because of a wrong
    /// password, and builds the failure. The entry omits the reason, because that is free text.
    fn audit_refusal(&mut self, error: anyhow::Error) -> Failure<R> {
        if let Some(attempt) = self.attempt.clone() {
            let duration = self.steps.elapsed(self.node);
            let entry = Entry { result: "refused".to_owned(), duration, ..attempt };
            audit::record_or_warn(self.node, entry, &mut self.warnings);
        }
        self.failure(error)
    }

    /// Builds a failure that includes the operation's steps and the state that it left behind.
    pub fn failure(&self, error: anyhow::Error) -> Failure<R> {
        let (mut shared, mut warnings) = (self.shared(), Vec::new());
        if let Some(failed) = error.downcast_ref::<Failed>() {
            shared.add_failure(failed);
            warnings.clone_from(&failed.journal.warnings);
        }
        warnings.extend_from_slice(&self.warnings);
        Failure { warnings, shared: Some(Box::new(shared)), ..error.into() }
    }

    /// Builds the outcome, including the steps and warnings of this run.
    pub fn outcome(&self, changed: bool, msg: impl Into<String>) -> Outcome<R> {
        let mut shared = SessionOutput { attached: Some(false), ..self.shared() };
        if let Some(report) = &self.attached {
            shared.timing.steps.extend_from_slice(&report.steps);
            (shared.operation, shared.attached) = (Some(report.id.clone()), Some(report.attached));
        }
        Outcome { warnings: self.warnings.clone(), shared: Some(shared), ..Outcome::new(changed, msg) }
    }

    fn shared(&self) -> SessionOutput {
        let mut timing = self.steps.timing(self.node);
        timing.steps.extend_from_slice(&self.operation_steps);
        timing.into()
    }
}

impl SessionOutput {
    fn add_failure(&mut self, failed: &Failed) {
        let journal = &failed.journal;
        self.timing.steps.extend_from_slice(&journal.steps);
        self.operation = Some(journal.id.clone());
        self.rolled_back = Some(journal.state == State::RolledBack);
        self.cause = journal.remote_leftovers().map(|_| failed.cause());
    }
}

fn refusal_error(summary: &str, problems: &[String]) -> anyhow::Error {
    match problems {
        [problem] => anyhow::anyhow!("{summary}: {problem}"),
        _ => anyhow::anyhow!("{summary}:\n- {}", problems.join("\n- ")),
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
