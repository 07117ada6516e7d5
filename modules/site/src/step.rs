//! The context of one step on one node. The context calls modules, and merges their changes, messages and warnings into
//! one result.

use ansible_module::{Invocation, ModuleResult, Outcome, Returns};
use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use health::validate::View;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::call::{Arguments, Caller};
use super::fields::{Failure, Fields, forward_failure, parse_failure, share};
use super::plan::{HostPlan, Plan};
use super::spec::{Args, Output};

/// The result that a host registered in the preceding tasks, limited to the fields that steps read.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct RegisteredResult {
    pub failed: bool,
    /// Whether the host has left the play because it failed or became unreachable.
    pub has_left_play: bool,
    pub msg: Option<String>,
    /// The data shared by a step.
    shared_data: Option<Value>,
    /// The findings of `pve_preflight`.
    pub checks: Option<Vec<Finding>>,
    /// The cause of a `pve_cluster_join` failure.
    pub cause: Option<String>,
    /// The view returned by `pve_cluster_validate`, without the fields that all views have in common.
    view: Option<Fields>,
    pub looks: Option<u32>,
}

impl RegisteredResult {
    /// Returns the data that a step shared, or `None` if the step was skipped or produced no result.
    pub fn shared<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        let parse = |data: &Value| match data.as_str() {
            Some(text) => serde_json::from_str(text),
            None => <(T,)>::deserialize(data).map(|(value,)| value),
        };
        self.shared_data.as_ref().map(parse).transpose().map_err(|error| parse_failure("shared_data", &error))
    }

    /// Returns the reason for the failure, if the task failed.
    pub fn reason(&self) -> Option<String> {
        let reason = self.cause.as_deref().or(self.msg.as_deref());
        self.failed.then(|| reason.unwrap_or("no reason was given").to_owned())
    }
}

/// A running step.
pub(crate) struct Step<'a> {
    pub args: &'a Args,
    pub check_mode: bool,
    /// The changes, messages and warnings collected so far.
    pub outcome: Outcome<Output>,
    invocation: &'a Invocation,
    pub caller: &'a mut dyn Caller,
}

impl<'a> Step<'a> {
    pub fn new(args: &'a Args, invocation: &'a Invocation, caller: &'a mut dyn Caller) -> Self {
        Self { args, check_mode: invocation.check_mode, outcome: Outcome::unchanged(""), invocation, caller }
    }

    pub fn plan(&self) -> Result<&'a Plan, Failure> {
        self.args.plan.as_ref().ok_or_else(|| Failure::new("this step requires the option \"plan\""))
    }

    /// Returns all nodes in the inventory.
    pub fn nodes(&self) -> Result<Vec<DesiredNode>, Failure> {
        let nodes = self
            .args
            .nodes
            .as_ref()
            .ok_or_else(|| Failure::new("this step requires the option \"nodes\""))?;
        Ok(nodes.iter().map(Into::into).collect())
    }

    /// Returns this host's part of the plan.
    pub fn host_plan(&self) -> Result<&'a HostPlan, Failure> {
        let host = self.args.host.as_deref().unwrap_or_default();
        let host_plan = self.plan()?.host_plans.iter().find(|host_plan| host_plan.host == host);
        host_plan.ok_or_else(|| Failure::new(format!("the plan does not contain host {host:?}")))
    }

    /// Returns the result that a host registered, or `None` if the host is unreachable.
    pub fn registered(&self, host: &str) -> Result<Option<RegisteredResult>, Failure> {
        let text = self.args.results.as_ref().and_then(|results| results.get(host));
        text.map(|text| {
            serde_json::from_str(text).map_err(|error| parse_failure("a registered result", &error))
        })
        .transpose()
    }

    /// Returns the data that a host shared in the previous step, or `None` if the host is unreachable, was skipped or
    /// produced no result.
    pub fn shared<T: DeserializeOwned>(&self, host: &str) -> Result<Option<T>, Failure> {
        self.registered(host)?.unwrap_or_default().shared()
    }

    /// Returns the view that a host reported when it validated the cluster.
    pub fn view_of(&self, host: &str) -> Result<Option<View>, Failure> {
        let Some(host_view) = self.registered(host)?.and_then(|registered| registered.view) else {
            return Ok(None);
        };
        let view: Fields = self.args.common_view.clone().into_iter().flatten().chain(host_view).collect();
        View::deserialize(&view).map(Some).map_err(|error| parse_failure("a module result", &error))
    }

    /// Gathers this node's current facts. Problems in gathering them become warnings.
    pub fn facts(&mut self) -> NodeFacts {
        let facts = self.caller.facts();
        self.outcome.warnings.extend(facts.problems.iter().cloned());
        facts
    }

    /// Returns a module's default arguments, including the user's `module_defaults`. They apply wherever the plan sets
    /// no value.
    pub fn defaults<A: Arguments>(&self) -> Result<A, Failure> {
        Ok(self.invocation.defaults(A::spec())?)
    }

    /// Calls a module that only reads, or whose changes are reverted by the end of the run. Only its warnings are added
    /// to the step's result.
    pub fn query<A: Arguments>(&mut self, args: A) -> Result<Outcome<A::Output>, Failure> {
        self.call(args, self.check_mode).map_err(forward_failure)
    }

    /// Calls a module in check mode to find out what it would change.
    pub fn preview<A: Arguments>(&mut self, args: A) -> Result<Outcome<A::Output>, Failure> {
        self.call(args, true).map_err(forward_failure)
    }

    /// Calls a module, and adds its changes and message to the step's result.
    pub fn apply<A: Arguments>(&mut self, args: A) -> Result<Outcome<A::Output>, Failure> {
        self.try_apply(args).map_err(forward_failure)
    }

    /// Like [`Step::apply`], for a step that reads the fields of the module's failure.
    pub fn try_apply<A: Arguments>(&mut self, args: A) -> ModuleResult<A::Output> {
        self.call(args, self.check_mode).inspect(|outcome| self.merge(outcome))
    }

    /// Adds a module's changes and message to the step's result.
    pub fn merge<R: Returns>(&mut self, outcome: &Outcome<R>) {
        self.outcome.changed |= outcome.changed;
        self.outcome.diff.extend_from_slice(&outcome.diff);
        self.add_message(&outcome.msg);
    }

    /// Like [`share`], but shares structured data instead of one string if the step has a password. The data is wrapped
    /// in a one-element list, because it may itself be a string.
    pub fn share(&self, value: impl Serialize) -> Output {
        match self.args.password {
            Some(_) => Output { shared_data: Some(json!([value])), ..Output::default() },
            None => share(value),
        }
    }

    pub fn add_message(&mut self, text: &str) {
        let separator = if self.outcome.msg.is_empty() { "" } else { "; " };
        self.outcome.msg = format!("{}{separator}{text}", self.outcome.msg);
    }

    /// Builds the step's final result, including the collected warnings.
    pub fn finish(self, result: Result<Output, Failure>) -> ModuleResult<Output> {
        match result {
            Ok(output) => Ok(self.outcome.returning(output)),
            Err(failure) => Err(self.outcome.warnings.into_iter().fold(failure, Failure::warn)),
        }
    }

    fn call<A: Arguments>(&mut self, args: A, check_mode: bool) -> ModuleResult<A::Output> {
        args.check_ranges().map_err(|error| error.context(A::spec().name))?;
        let mut result = args.call(self.caller, check_mode);
        self.outcome.warnings.append(match &mut result {
            Ok(outcome) => &mut outcome.warnings,
            Err(failure) => &mut failure.warnings,
        });
        result
    }
}

/// Returns the fields of a module that always returns them on success.
pub(crate) fn output_of<R: Returns>(outcome: Outcome<R>) -> Result<R, Failure> {
    outcome.output.ok_or_else(|| Failure::new("a module has returned no result: please report this as a bug"))
}
