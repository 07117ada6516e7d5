//! Resolves a task's variables lazily, with Ansible's precedence.

use std::collections::BTreeMap;
use std::sync::Arc;

use minijinja::value::Object;
use minijinja::{Error, ErrorKind, Value, context};
use serde_json::Value as Json;

use crate::load::{RoleVariables, Task};
use crate::template::{get, items, render};

/// The variable from which the lookup `password` takes its text.
pub const RANDOM_TEXT: &str = "_random_text";

pub type Variables = BTreeMap<String, Value>;

/// A host's entry in `hostvars`.
#[derive(Clone, Debug, Default)]
pub struct HostVariables {
    pub inventory: Arc<Variables>,
    /// Registered results, and the variables of `set_fact`.
    pub facts: Variables,
    pub extra: Arc<Variables>,
}

impl Object for HostVariables {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let name = key.as_str()?;
        self.extra.get(name).or_else(|| self.facts.get(name)).or_else(|| self.inventory.get(name)).cloned()
    }
}

/// The variables of one task on one host.
#[derive(Clone)]
pub struct Scope {
    pub task: Arc<Task>,
    pub host: Arc<HostVariables>,
    pub public: Arc<RoleVariables>,
    pub magic: Arc<Variables>,
    /// The loop variables and the task's own result.
    pub local: Variables,
}

impl std::fmt::Debug for Scope {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.task.name())
    }
}

impl Scope {
    pub fn value(&self) -> Value {
        Value::from_object(self.clone())
    }
}

impl Object for Scope {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let (name, context) = (key.as_str()?, &self.task.context);
        let find = |layers: &[&'static crate::Fields]| layers.iter().rev().find_map(|layer| layer.get(name));
        let evaluate = |source: &Json| {
            let scope = Value::from_dyn_object(self.clone());
            let value = match name {
                // These two variables need mutable lists.
                "__pve_hosts" => hosts(&scope),
                "__pve_groups" => Ok(Value::from(Vec::<Value>::new())),
                _ => render(source, &scope),
            };
            match value {
                Err(error) if error.kind() == ErrorKind::UndefinedError => Value::UNDEFINED,
                other => other.unwrap_or_else(Value::from),
            }
        };
        let of_loops =
            || context.loop_variables.iter().rev().find(|(it, _)| it == name).map(|(_, value)| value);
        let fixed =
            self.local.get(name).or(self.magic.get(name)).or(self.host.extra.get(name)).or_else(of_loops);
        fixed
            .cloned()
            .or_else(|| find(&context.parameters).map(evaluate))
            .or_else(|| self.host.facts.get(name).cloned())
            .or_else(|| {
                find(&context.vars).or(find(&context.roles.vars)).or(find(&self.public.vars)).map(evaluate)
            })
            .or_else(|| self.host.inventory.get(name).cloned())
            .or_else(|| find(&context.roles.defaults).or(find(&self.public.defaults)).map(evaluate))
    }
}

/// Computes `__pve_hosts` of the role `inventory`.
fn hosts(scope: &Value) -> Result<Value, Error> {
    let describe = |host: Value| {
        let variables = get(scope, "hostvars").get_item(&host)?;
        let given = |name: &str| Some(get(&variables, name)).filter(|value| !value.is_undefined());
        let text = |name: &str| given(name).map(|value| value.to_string());
        let link =
            |number: u8| text(&format!("pve_link{number}")).map(|address| context! { number, address });
        let links: Vec<_> = (0..8).filter_map(link).collect();
        Ok(context! {
            host => host.clone(),
            reached_at => given("ansible_host").unwrap_or(host.clone()),
            name => given("pve_node_name"),
            address => given("pve_address"),
            links,
            nodeid => text("pve_nodeid"),
            votes => text("pve_votes"),
            info => given("__pve_info").map(|result| get(&result, "info")).filter(|info| !info.is_undefined()),
        })
    };
    items(&get(scope, "groups").get_item(&get(scope, "pve_group"))?)?.into_iter().map(describe).collect()
}
