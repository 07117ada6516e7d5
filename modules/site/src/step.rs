//! One step on one node: the modules that it calls, and what they changed, said and warned of, as one result.

use ansible_module::{Failure, Invocation, Outcome};
use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use health::validate::View;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::call::{Arguments, Caller};
use super::fields::{Fields, fields, read, sharing, unreadable};
use super::plan::{Part, Plan};
use super::spec::Args;

/// What a host has registered in the tasks before, as far as steps read it.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Registered {
    pub failed: bool,
    /// The host has failed or was lost.
    pub has_left: bool,
    pub msg: Option<String>,
    /// Of a step.
    share: Option<Value>,
    /// Of `pve_preflight`.
    pub checks: Option<Vec<Finding>>,
    /// Of `pve_cluster_join`.
    pub cause: Option<String>,
    /// Of `pve_cluster_validate`: the view without what all have in common.
    view: Option<Fields>,
    pub looks: Option<u32>,
}

impl Registered {
    /// What a step has shared; nothing where it was skipped or got no result.
    pub fn shared<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        let parsed = |share: &Value| match share.as_str() {
            Some(text) => serde_json::from_str(text),
            None => <(T,)>::deserialize(share).map(|(found,)| found),
        };
        self.share.as_ref().map(parsed).transpose().map_err(|error| unreadable("share", &error))
    }

    /// Why it has failed.
    pub fn reason(&self) -> Option<String> {
        let reason = self.cause.as_deref().or(self.msg.as_deref());
        self.failed.then(|| reason.unwrap_or("no reason was given").to_owned())
    }
}

/// A step under way.
pub(crate) struct Step<'a> {
    pub args: &'a Args,
    pub is_check: bool,
    /// What the step has to say so far.
    pub outcome: Outcome,
    invocation: &'a Invocation,
    caller: &'a mut dyn Caller,
}

impl<'a> Step<'a> {
    pub fn new(args: &'a Args, invocation: &'a Invocation, caller: &'a mut dyn Caller) -> Self {
        Self { args, is_check: invocation.check_mode, outcome: Outcome::default(), invocation, caller }
    }

    pub fn plan(&self) -> Result<&'a Plan, Failure> {
        self.args.plan.as_ref().ok_or_else(|| Failure::new("this step needs the option \"plan\""))
    }

    /// All nodes of the inventory.
    pub fn nodes(&self) -> Result<Vec<DesiredNode>, Failure> {
        let nodes =
            self.args.nodes.as_ref().ok_or_else(|| Failure::new("this step needs the option \"nodes\""))?;
        Ok(nodes.iter().map(Into::into).collect())
    }

    /// What the plan has for this host.
    pub fn part(&self) -> Result<&'a Part, Failure> {
        let host = self.args.host.as_deref().unwrap_or_default();
        let part = self.plan()?.parts.iter().find(|part| part.host == host);
        part.ok_or_else(|| Failure::new(format!("the plan has no host {host:?}")))
    }

    /// Nothing where the host is lost.
    pub fn registered(&self, host: &str) -> Result<Option<Registered>, Failure> {
        let text = self.args.results.as_ref().and_then(|results| results.get(host));
        text.map(|text| serde_json::from_str(text).map_err(|error| unreadable("a result", &error)))
            .transpose()
    }

    /// What a host shared in the step before; nothing where it is lost, was skipped or got no result.
    pub fn shared<T: DeserializeOwned>(&self, host: &str) -> Result<Option<T>, Failure> {
        self.registered(host)?.unwrap_or_default().shared()
    }

    /// What a host saw when it validated the cluster.
    pub fn view_of(&self, host: &str) -> Result<Option<View>, Failure> {
        let Some(own) = self.registered(host)?.and_then(|registered| registered.view) else {
            return Ok(None);
        };
        read(&self.args.common_view.clone().into_iter().flatten().chain(own).collect()).map(Some)
    }

    /// The facts of this node now.
    pub fn facts(&mut self) -> NodeFacts {
        let facts = self.caller.facts();
        self.outcome.warnings.extend(facts.problems.iter().cloned());
        facts
    }

    /// A module's arguments where the plan says nothing: its defaults, and the user's `module_defaults`.
    pub fn defaults<A: Arguments>(&self) -> Result<A, Failure> {
        self.invocation.defaults(A::spec())
    }

    /// Calls a module that reads, or whose traces are gone when the run ends. Only its warnings become the step's.
    pub fn ask(&mut self, args: impl Arguments) -> Result<Outcome, Failure> {
        self.call(args, self.is_check)
    }

    /// Asks a module what it would change.
    pub fn preview(&mut self, args: impl Arguments) -> Result<Outcome, Failure> {
        self.call(args, true)
    }

    /// Calls a module whose changes and message are the step's, and returns its fields.
    pub fn apply(&mut self, args: impl Arguments) -> Result<Fields, Failure> {
        let outcome = self.ask(args)?;
        Ok(self.adopt(outcome))
    }

    /// Makes a module's changes and message the step's, and returns its fields.
    pub fn adopt(&mut self, outcome: Outcome) -> Fields {
        self.outcome.changed |= outcome.changed;
        self.outcome.diff.extend(outcome.diff);
        self.say(&outcome.msg);
        outcome.data
    }

    /// As [`sharing`], but value by value where the step has a password: in a list of one, since a value may be a text itself.
    pub fn sharing(&self, found: impl Serialize) -> Fields {
        if self.args.password.is_some() { fields(json!({ "share": [found] })) } else { sharing(found) }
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

    fn call<A: Arguments>(&mut self, args: A, is_check: bool) -> Result<Outcome, Failure> {
        args.check_ranges()
            .map_err(|failure| Failure::new(format!("{}: {}", A::spec().name, failure.msg)))?;
        let mut ended = self.caller.call(args.into(), is_check);
        self.outcome.warnings.append(match &mut ended {
            Ok(outcome) => &mut outcome.warnings,
            Err(failure) => &mut failure.warnings,
        });
        ended
    }
}
