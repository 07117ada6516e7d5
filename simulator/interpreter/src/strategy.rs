//! Runs plays in lockstep. This is a port of ansible-core's linear strategy and its handling of results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde_json::Value as Json;

use crate::executor::Executor;
use crate::iterator::HostState;
use crate::load::{self, Block, Context, Item, Loader, Task};
use crate::template::render;
use crate::variables::{HostVariables, Scope, Variables};
use crate::{FORKS, Failure, Fields, Hosts, Outcome, Play, REPOSITORY, Stop, is_set, unsupported};

/// Runs a playbook. An error means that it uses something that the interpreter does not support.
pub fn run(play: &Play, hosts: &mut dyn Hosts) -> anyhow::Result<Outcome> {
    let convert = |given: &Fields| -> Variables {
        given.iter().map(|(name, it)| (name.clone(), Value::from(Serde(it)))).collect()
    };
    for given in play.hosts.iter().map(|(_, given)| given).chain([&play.extra_vars]) {
        let has_template = given.values().any(|value| value.as_str().is_some_and(|text| text.contains("{{")));
        let has_entries = given.get("pve_ignore_checks").is_some_and(|it| !load::list(it).is_empty());
        anyhow::ensure!(
            !has_template && !has_entries && !given.contains_key("pve_group"),
            "the interpreter does not support templates, pve_group or pve_ignore_checks in its input"
        );
    }
    let extra = Arc::new(convert(&play.extra_vars));
    let variables = play.hosts.iter().map(|(name, given)| {
        let mut inventory = convert(given);
        inventory.insert("inventory_hostname".into(), name.as_str().into());
        Arc::new(HostVariables {
            inventory: Arc::new(inventory),
            facts: Variables::new(),
            extra: extra.clone(),
        })
    });
    let mut run = Run {
        names: play.hosts.iter().map(|(name, _)| name.clone()).collect(),
        variables: variables.collect(),
        executor: Executor::new(hosts, play.files.clone()),
        outcome: Outcome::default(),
        states: Vec::new(),
        unreachable: BTreeSet::new(),
        removed: Vec::new(),
    };
    let path = Path::new(REPOSITORY).join("playbooks").join(format!("{}.yml", play.playbook));
    for (source, context) in load::plays(&path, &Context::default())? {
        match run.play(source, context) {
            Ok(true) => continue,
            Ok(false) => {}
            Err(Stop::Interrupted) => run.outcome.is_interrupted = true,
            Err(Stop::Failed(message)) => anyhow::bail!(message),
            Err(Stop::Unsupported(error)) => return Err(error),
        }
        break;
    }
    Ok(Outcome { files: run.executor.files, ..run.outcome })
}

/// The state of a run. A host is identified by its index.
struct Run<'a> {
    names: Vec<String>,
    variables: Vec<Arc<HostVariables>>,
    executor: Executor<'a>,
    outcome: Outcome,
    states: Vec<HostState>,
    unreachable: BTreeSet<usize>,
    /// The hosts that `ansible_play_hosts` omits. As in Ansible, a host can be listed several times.
    removed: Vec<usize>,
}

impl Run<'_> {
    fn reachable(&self) -> Vec<usize> {
        (0..self.names.len()).filter(|host| !self.unreachable.contains(host)).collect()
    }

    fn failed(&self) -> Vec<usize> {
        (0..self.states.len()).filter(|host| self.states[*host].is_failed()).collect()
    }

    fn fail(&mut self, host: usize) {
        self.states[host].fail();
        self.removed.push(host);
    }

    /// Runs a play, and returns whether the playbook continues.
    fn play(&mut self, source: &'static Json, context: Context) -> Result<bool, Stop> {
        if !matches!(
            source["hosts"].as_str(),
            Some("all" | "all,localhost" | "proxmox_nodes" | "{{ __pve_group }}")
        ) {
            return unsupported(format!("the host pattern {}", source["hosts"]));
        }
        let (mut loader, mut items, mut order) = (Loader::default(), Vec::new(), Vec::new());
        for role in load::list(&source["roles"]) {
            items.push(loader.role(role, true, context.clone())?);
        }
        items.extend(loader.tasks(&source["tasks"], context)?);
        load::flatten(&items, &mut order);
        self.executor.formation.begin_play();
        let failed = self.failed();
        let lost_before = failed.len() + self.unreachable.len();
        self.states =
            vec![HostState::new(Arc::new(Block([items, Vec::new(), Vec::new()]))); self.names.len()];
        self.removed = self.unreachable.iter().copied().collect();
        failed.into_iter().for_each(|host| self.fail(host));

        let mut position = 0;
        loop {
            let peek = |host: usize| {
                let mut state = self.states[host].clone();
                state.advance().map(|task| (host, state, task))
            };
            let mut next: Vec<_> = self.reachable().into_iter().filter_map(peek).collect();
            let is_next = |index: &usize| next.iter().any(|(_, _, task)| Arc::ptr_eq(task, &order[*index]));
            let Some(index) = (position..order.len()).chain(0..position).find(is_next) else { break };
            let task = order[index].clone();
            position = index + 1;
            next.retain(|(_, _, other)| Arc::ptr_eq(other, &task));
            let hosts: Vec<_> = next.iter().map(|(host, ..)| *host).collect();
            next.into_iter().for_each(|(host, state, _)| self.states[host] = state);
            let included = self.task(&task, hosts, &mut loader).map_err(|stop| match stop {
                Stop::Unsupported(error) => error.context(format!("in the task {:?}", task.name())).into(),
                other => other,
            })?;
            order.splice(position..position, included);
        }
        for host in self.reachable() {
            self.states[host].advance();
        }
        Ok(self.failed().len() + self.unreachable.len() != lost_before + self.names.len())
    }

    fn magic(&self) -> Variables {
        let all = Value::from(self.names.clone());
        let hosts = self.names.iter().map(String::as_str);
        let active: Value = hosts
            .clone()
            .enumerate()
            .filter(|(host, _)| !self.removed.contains(host))
            .map(|it| it.1)
            .collect();
        let variables = [
            (
                "hostvars",
                Value::from_pairs(hosts.zip(self.variables.iter().cloned().map(Value::from_dyn_object))),
            ),
            ("groups", context! { all => all.clone(), proxmox_nodes => all.clone() }),
            ("ansible_play_hosts_all", all),
            ("ansible_play_hosts", active.clone()),
            ("ansible_play_batch", active),
            ("ansible_check_mode", false.into()),
            ("ansible_forks", FORKS.into()),
            ("ansible_inventory_sources", vec!["hosts.json"].into()),
        ];
        variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Runs a task, and returns the tasks that it includes.
    fn task(
        &mut self,
        task: &Arc<Task>,
        mut hosts: Vec<usize>,
        loader: &mut Loader,
    ) -> Result<Vec<Arc<Task>>, Stop> {
        let (magic, public, left) =
            (Arc::new(self.magic()), Arc::new(loader.public.clone()), self.reachable());
        let scope = |host: &usize| Scope {
            task: task.clone(),
            host: self.variables[*host].clone(),
            public: public.clone(),
            magic: magic.clone(),
            local: Variables::new(),
        };
        let flag = |name, scope: &Scope| {
            task.keyword(name).map_or(Ok(false), |it| render(it, &scope.value()).map(|it| it.is_true()))
        };
        let first = scope(&hosts[0]);
        let is_once = flag("run_once", &first)?;
        if is_once {
            hosts.truncate(1);
        }
        let scopes: Vec<_> = hosts.iter().map(scope).collect();
        let results = self.executor.task(task, &scopes)?;
        let ignores_errors = flag("ignore_errors", &first)?;
        let (mut failed, mut is_any_unreachable) = (Vec::new(), false);
        let mut includes: Vec<(Json, Vec<usize>)> = Vec::new();

        for ((&host, scope), result) in hosts.iter().zip(&scopes).zip(results) {
            let targets = if is_once { left.clone() } else { vec![host] };
            let parts = result.get("results").filter(|_| task.source.get("loop").is_some());
            let parts = parts.map_or(vec![&result], |parts| {
                load::list(parts).iter().filter_map(Json::as_object).collect()
            });
            if is_set(&result, "failed") {
                failed.push(host);
                if !ignores_errors {
                    let is_rescued = self.states[host].is_any_block_rescuing();
                    targets.iter().for_each(|target| self.fail(*target));
                    if is_rescued {
                        if let Some(index) = self.removed.iter().position(|other| *other == host) {
                            self.removed.remove(index);
                        }
                        self.set(&[host], "ansible_failed_result", &Value::from(Serde(&result)));
                    } else {
                        self.report(host, task, &parts);
                    }
                }
            } else if is_set(&result, "unreachable") {
                is_any_unreachable = true;
                if !flag("ignore_unreachable", scope)? {
                    self.unreachable.insert(host);
                    self.removed.push(host);
                    self.report(host, task, &parts);
                }
            } else {
                for part in parts {
                    for (name, value) in
                        part.get("ansible_facts").and_then(Json::as_object).into_iter().flatten()
                    {
                        self.set(&targets, name, &Value::from(Serde(value)));
                    }
                    if task.action.starts_with("ansible.builtin.include_") && !is_set(part, "skipped") {
                        let part = Json::Object(part.clone());
                        match includes
                            .iter_mut()
                            .find(|(other, hosts)| *other == part && !hosts.contains(&host))
                        {
                            Some((_, hosts)) => hosts.push(host),
                            None => includes.push((part, vec![host])),
                        }
                    }
                }
            }
            if is_set(&result, "changed")
                && self.outcome.changed_tasks.last().is_none_or(|last| last != task.name())
            {
                self.outcome.changed_tasks.push(task.name().to_owned());
            }
            if let Some(name) = task.source["register"].as_str() {
                self.set(&targets, name, &Value::from(Serde(&result)));
            }
        }
        let included = self.include(task, includes, loader)?;
        if (is_once || flag("any_errors_fatal", &first)?)
            && !ignores_errors
            && (is_any_unreachable || !failed.is_empty())
        {
            let is_reported = !self.outcome.failures.is_empty();
            for host in left.into_iter().filter(|host| !failed.contains(host)) {
                // An ignored unreachable host still fails the play here.
                if !is_reported && failed.is_empty() && !self.states[host].is_any_block_rescuing() {
                    self.report(host, task, &[]);
                }
                self.fail(host);
            }
        }
        Ok(included)
    }

    fn include(
        &mut self,
        task: &Task,
        includes: Vec<(Json, Vec<usize>)>,
        loader: &mut Loader,
    ) -> Result<Vec<Arc<Task>>, Stop> {
        let (mut tasks, mut by_host) = (Vec::new(), BTreeMap::<usize, Vec<Item>>::new());
        for (result, hosts) in includes {
            let mut context = Context::clone(&task.outer);
            context.parameters.extend(task.source["vars"].as_object());
            for name in
                ["ansible_loop_var", "ansible_index_var"].iter().filter_map(|key| result[key].as_str())
            {
                context.loop_variables.push((name.to_owned(), Value::from(Serde(&result[name]))));
            }
            let item = match &result["include"] {
                Json::String(file) => loader.file(file, context)?,
                args => loader.role(args, false, context)?,
            };
            load::flatten(std::slice::from_ref(&item), &mut tasks);
            hosts.into_iter().for_each(|host| by_host.entry(host).or_default().push(item.clone()));
        }
        by_host.into_iter().for_each(|(host, items)| self.states[host].insert(items));
        Ok(tasks)
    }

    fn set(&mut self, hosts: &[usize], name: &str, value: &Value) {
        for host in hosts {
            Arc::make_mut(&mut self.variables[*host]).facts.insert(name.to_owned(), value.clone());
        }
    }

    fn report(&mut self, host: usize, task: &Task, results: &[&Fields]) {
        let result = results.iter().find(|result| is_set(result, "failed") || is_set(result, "unreachable"));
        let message =
            result.and_then(|result| result.get("msg")?.as_str()).unwrap_or("the task failed").to_owned();
        self.outcome.failures.push(Failure {
            host: self.names[host].clone(),
            task: task.name().to_owned(),
            message,
        });
    }
}
