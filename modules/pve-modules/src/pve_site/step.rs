//! One step on one node: the modules that it calls, and what they changed, said and warned of, as one result.

use ansible_module::{Failure, Module, Outcome};
use pve::formats::facts::NodeFacts;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::plan::{Job, Part, Plan};
use super::spec::Args;

/// Fields of a result.
pub(super) type Fields = Map<String, Value>;
/// Runs a module with these arguments, in check mode or not.
pub(super) type Caller<'a> = dyn FnMut(&'static Module, Fields, bool) -> Result<Outcome, Failure> + 'a;

/// A step under way.
pub(super) struct Step<'a> {
    pub args: &'a Args,
    pub is_check: bool,
    /// What the step has to say so far.
    pub outcome: Outcome,
    caller: Box<Caller<'a>>,
}

impl<'a> Step<'a> {
    pub fn new(args: &'a Args, is_check: bool, caller: &'a mut Caller<'_>) -> Self {
        Self { args, is_check, outcome: Outcome::default(), caller: Box::new(caller) }
    }

    pub fn plan(&self) -> Result<&'a Plan, Failure> {
        self.args.plan.as_ref().ok_or_else(|| Failure::new("this step needs the option \"plan\""))
    }

    /// What the plan has for this host.
    pub fn part(&self) -> Result<&'a Part, Failure> {
        let host = self.args.host.as_deref().unwrap_or_default();
        let part = self.plan()?.parts.iter().find(|part| part.host == host);
        part.ok_or_else(|| Failure::new(format!("the plan has no host {host:?}")))
    }

    /// What a host shared in the step before; nothing where it is lost, was skipped or got no result.
    pub fn shared<T: DeserializeOwned>(&self, host: &str) -> Result<Option<T>, Failure> {
        let share = self.args.results.as_ref().and_then(|results| results.get(host)?.get("share"));
        let parsed = |share: &Value| match share.as_str() {
            Some(text) => serde_json::from_str(text).map_err(|error| unreadable("share", &error)),
            None => read(share, "share"),
        };
        share.map(parsed).transpose()
    }

    /// Calls a module. Only its warnings become the step's.
    pub fn call(&mut self, module: &'static Module, args: Value) -> Result<Outcome, Failure> {
        self.call_in(module, args, self.is_check)
    }

    /// The facts of this node now.
    pub fn facts(&mut self) -> Result<NodeFacts, Failure> {
        read(&field(Some(self.call(&crate::pve_cluster_info::MODULE, json!({}))?), "info"), "facts")
    }

    /// Does a job that reads, or whose traces are gone when the run ends; nothing where the plan does not have it.
    pub fn ask(&mut self, part: &Part, job: Job, more: Value) -> Result<Option<Outcome>, Failure> {
        let Some(planned) = part.jobs.get(&job) else { return Ok(None) };
        let mut args = fields(more);
        args.extend(planned.clone());
        if job.needs_claim() {
            args.insert("claim".to_owned(), self.args.run_id.clone().into());
        }
        self.call_in(job.module(), args.into(), self.is_check || job.only_looks()).map(Some)
    }

    /// Does a job whose changes and message are the step's; nothing where the plan does not have it.
    pub fn apply(&mut self, part: &Part, job: Job, more: Value) -> Result<Option<Fields>, Failure> {
        Ok(self.ask(part, job, more)?.map(|outcome| self.adopt(outcome)))
    }

    /// Makes a module's changes and message the step's, and returns its fields.
    pub fn adopt(&mut self, outcome: Outcome) -> Fields {
        self.outcome.changed |= outcome.changed;
        self.outcome.diff.extend(outcome.diff);
        self.say(&outcome.msg);
        outcome.data
    }

    /// As [`sharing`], but value by value where the step has a password.
    pub fn sharing(&self, found: impl Serialize) -> Fields {
        if self.args.password.is_some() { fields(json!({ "share": found })) } else { sharing(found) }
    }

    pub fn say(&mut self, text: &str) {
        let separator = if self.outcome.msg.is_empty() { "" } else { "; " };
        self.outcome.msg = format!("{}{separator}{text}", self.outcome.msg);
    }

    /// The result of the step.
    pub fn end(self, ended: Result<Fields, Failure>) -> Result<Outcome, Failure> {
        match ended {
            Ok(fields) => Ok(self.outcome.with_fields(fields)),
            Err(failure) => Err(self.outcome.warnings.into_iter().fold(failure, Failure::warn)),
        }
    }

    fn call_in(&mut self, module: &'static Module, args: Value, is_check: bool) -> Result<Outcome, Failure> {
        let mut ended = (self.caller)(module, fields(args), is_check);
        self.outcome.warnings.append(match &mut ended {
            Ok(outcome) => &mut outcome.warnings,
            Err(failure) => &mut failure.warnings,
        });
        ended
    }
}

/// The fields of an object that have a value: a module has its own default for the others.
pub(super) fn fields(object: Value) -> Fields {
    let Value::Object(mut fields) = object else { return Fields::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

/// What this program wrote in an earlier step, or a module of it returned.
pub(super) fn read<T: DeserializeOwned>(value: &Value, what: &str) -> Result<T, Failure> {
    T::deserialize(value).map_err(|error| unreadable(what, &error))
}

fn unreadable(what: &str, error: &serde_json::Error) -> Failure {
    Failure::new(format!("can't read {what}: {error}: please report it"))
}

/// A result that shares this with the next step, as one text: Ansible copies, tags and searches every value of a result several
/// times. Not for a step that has a password, which is removed from texts wherever it stands.
pub(super) fn sharing(found: impl Serialize) -> Fields {
    let found = json!(found);
    fields(json!({ "share": (!found.is_null()).then(|| found.to_string()) }))
}

/// A field of a module's result; null where there is none.
pub(super) fn field(outcome: Option<Outcome>, name: &str) -> Value {
    outcome.and_then(|mut outcome| outcome.data.remove(name)).unwrap_or_default()
}
