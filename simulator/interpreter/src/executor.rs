//! Runs one task on its hosts: loops, conditions, retries and rounds of calls. It follows ansible-core's `task_executor.py`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use minijinja::Value;
use minijinja::value::Serde;
use serde_json::{Value as Json, json};

use crate::formation::Formation;
use crate::load::{Task, list};
use crate::plugins::{Action, Progress};
use crate::template::{first_false, items, render, to_json};
use crate::variables::{RANDOM_TEXT, Scope};
use crate::{Call, Fields, Hosts, Reply, Stop, builtin, fields, is_set, unsupported};

pub struct Executor<'a> {
    hosts: &'a mut dyn Hosts,
    pub files: BTreeMap<String, Vec<u8>>,
    pub formation: Formation,
    connected: BTreeSet<String>,
    /// The arguments that all steps of `pve_site` share.
    run: Fields,
}

/// One execution of a task, for one host and one item.
enum Job {
    Calling(Box<Action>),
    Done(Fields),
}

/// Turns the failure of a task into its result.
fn caught(job: Result<Job, Stop>) -> Result<Job, Stop> {
    match job {
        Err(Stop::Failed(msg)) => {
            Ok(Job::Done(fields(json!({"failed": true, "changed": false, "msg": msg}))))
        }
        other => other,
    }
}

impl<'a> Executor<'a> {
    pub fn new(hosts: &'a mut dyn Hosts, files: BTreeMap<String, Vec<u8>>) -> Self {
        let run = fields(json!({"run_id": hosts.random_text(20), "key": hosts.random_text(43)}));
        Self { hosts, files, formation: Formation::default(), connected: BTreeSet::new(), run }
    }

    /// Returns the task's result for each scope.
    pub fn task(&mut self, task: &Task, scopes: &[Scope]) -> Result<Vec<Fields>, Stop> {
        let Some(source) = task.source.get("loop") else { return self.execute(scopes.to_vec()) };
        let control = &task.source["loop_control"];
        let (name, index_name) =
            (control["loop_var"].as_str().unwrap_or("item"), control["index_var"].as_str());
        let loops: Vec<_> = scopes.iter().map(|scope| items(&render(source, &scope.value())?)).collect();
        let mut parts = vec![Vec::new(); scopes.len()];
        let mut ended = BTreeSet::new();
        for index in 0..loops.iter().flatten().map(Vec::len).max().unwrap_or(0) {
            let (mut owners, mut round) = (Vec::new(), Vec::new());
            for (host, items) in loops.iter().enumerate().filter(|(host, _)| !ended.contains(host)) {
                let Some(item) = items.as_ref().ok().and_then(|items| items.get(index)) else { continue };
                let mut scope = scopes[host].clone();
                scope
                    .local
                    .extend([(name.to_owned(), item.clone()), ("ansible_loop_var".into(), name.into())]);
                if let Some(name) = index_name {
                    scope
                        .local
                        .extend([(name.to_owned(), index.into()), ("ansible_index_var".into(), name.into())]);
                }
                owners.push((host, to_json(&Value::from(scope.local.clone()))?));
                round.push(scope);
            }
            for ((host, variables), mut result) in owners.into_iter().zip(self.execute(round)?) {
                result.extend(fields(variables));
                if let Some(conditions) = control.get("break_when") {
                    let mut scope = scopes[host].clone();
                    let register = task.source["register"].as_str();
                    scope.local.extend(register.map(|name| (name.to_owned(), Value::from(Serde(&result)))));
                    ended.extend(first_false(list(conditions), &scope.value())?.is_none().then_some(host));
                }
                parts[host].push(result);
            }
        }
        let mut results = Vec::new();
        for ((items, parts), scope) in loops.into_iter().zip(parts).zip(scopes) {
            let any = |flag| parts.iter().any(|part| is_set(part, flag));
            let is_skipped = parts.iter().all(|part| is_set(part, "skipped"));
            let mut result =
                fields(json!({"changed": any("changed"), "skipped": is_skipped, "results": parts}));
            result.extend(
                ["failed", "unreachable"]
                    .into_iter()
                    .filter(|flag| any(flag))
                    .map(|flag| (flag.into(), true.into())),
            );
            // An undefined loop is an error only if the task is not skipped.
            match items.map_err(Stop::from) {
                Err(Stop::Failed(_))
                    if matches!(
                        first_false(task.context.when.iter().copied(), &scope.value()),
                        Ok(Some(_))
                    ) => {}
                Err(Stop::Failed(msg)) => {
                    result = fields(json!({"failed": true, "changed": false, "msg": msg}))
                }
                other => drop(other?),
            }
            results.push(result);
        }
        Ok(results)
    }

    /// Runs the task once for each scope, on at most as many hosts at a time as `throttle` allows.
    fn execute(&mut self, scopes: Vec<Scope>) -> Result<Vec<Fields>, Stop> {
        let throttle = scopes.first().and_then(|scope| Some((scope.task.keyword("throttle")?, scope)));
        let limit =
            throttle.map_or(Ok(0), |(source, scope)| usize::try_from(render(source, &scope.value())?))?;
        if limit == 0 {
            return self.execute_at_once(scopes);
        }
        let mut results = Vec::new();
        for group in scopes.chunks(limit) {
            results.extend(self.execute_at_once(group.to_vec())?);
        }
        Ok(results)
    }

    fn execute_at_once(&mut self, mut scopes: Vec<Scope>) -> Result<Vec<Fields>, Stop> {
        let mut jobs =
            scopes.iter_mut().map(|scope| caught(self.start(scope))).collect::<Result<Vec<_>, _>>()?;
        loop {
            let (mut calls, mut delay) = (Vec::new(), 0);
            for (job, scope) in jobs.iter_mut().zip(&scopes) {
                let Job::Calling(action) = job else { continue };
                delay = delay.max(std::mem::take(&mut action.delay));
                let (host, task) = (action.host.clone(), scope.task.name().to_owned());
                let variables =
                    crate::template::get(&scope.value(), "hostvars").get_item(&host.as_str().into())?;
                calls.push(Call {
                    address: crate::template::get(&variables, "ansible_host").as_str().map(str::to_owned),
                    is_new_connection: self.connected.insert(host.clone()),
                    host,
                    task,
                    args: action.args.clone(),
                });
            }
            if calls.is_empty() {
                return Ok(jobs
                    .into_iter()
                    .filter_map(|job| if let Job::Done(it) = job { Some(it) } else { None })
                    .collect());
            }
            if delay > 0 {
                self.hosts.sleep(Duration::from_secs(delay))?;
            }
            let mut replies = self.hosts.run(calls)?.into_iter();
            let advance = |(job, scope)| match (job, scope) {
                (Job::Calling(action), scope) => match replies.next() {
                    Some(reply) => caught(self.receive(action, reply, scope)),
                    None => unsupported("a call without a reply"),
                },
                (done, _) => Ok(done),
            };
            jobs = jobs.into_iter().zip(&scopes).map(advance).collect::<Result<_, _>>()?;
        }
    }

    fn start(&mut self, scope: &mut Scope) -> Result<Job, Stop> {
        let task = scope.task.clone();
        if task.action == "ansible.builtin.set_fact"
            && task.args().to_string().contains("ansible.builtin.password")
        {
            scope.local.insert(RANDOM_TEXT.into(), self.hosts.random_text(43).into());
        }
        let variables = scope.value();
        let host = match task.keyword("delegate_to") {
            Some(source) => render(source, &variables)?.to_string(),
            None => crate::template::get(&variables, "inventory_hostname").to_string(),
        };
        if let Some(condition) = first_false(task.context.when.iter().copied(), &variables)? {
            return Ok(Job::Done(fields(
                json!({"changed": false, "skipped": true, "false_condition": condition}),
            )));
        }
        if task.keyword("delegate_facts").is_some() {
            return unsupported("delegate_facts");
        }
        let args = to_json(&render(task.args(), &variables)?)?;
        match builtin::run(&task, &args, &host, &variables, &mut self.files)? {
            Some(_) if task.source.get("until").or(task.source.get("retries")).is_some() => {
                unsupported("retries on the controller")
            }
            Some(result) => Ok(Job::Done(evaluate(result, scope)?.0)),
            None => {
                let mut action = Action::new(&task, fields(args), host, &variables, &self.run)?;
                self.formation.add_arguments(&mut action, &task, &variables)?;
                if action.confirms_network_change(&task) {
                    action.args.insert("attempt".into(), self.hosts.random_text(16).into());
                }
                if action.is_ping() {
                    self.connected.remove(&action.host);
                }
                Ok(Job::Calling(Box::new(action)))
            }
        }
    }

    fn receive(&mut self, mut action: Box<Action>, mut reply: Reply, scope: &Scope) -> Result<Job, Stop> {
        let source = scope.task.source;
        let is_lost = matches!(reply, Reply::Unreachable(_));
        self.formation.receive(&mut reply, &action, &scope.task);
        let progress = action.receive(reply, &scope.task, &scope.value());
        if is_lost || matches!(progress, Progress::Reconnect) || is_set(&action.args, "disconnect") {
            self.connected.remove(&action.host);
        }
        let (mut result, variables) = match progress {
            Progress::Reconnect => return Ok(Job::Calling(action)),
            Progress::Raised(result) => return Ok(Job::Done(result)),
            Progress::Returned(result) => evaluate(result, scope)?,
        };
        let number = |name, default| source.get(name).map_or(Some(default), Json::as_u64);
        let until = list(&source["until"]);
        let (Some(retries), Some(delay)) =
            (number("retries", if until.is_empty() { 0 } else { 3 }), number("delay", 5))
        else {
            return unsupported("templates in retries and delay");
        };
        if retries > 0
            && if until.is_empty() {
                is_set(&result, "failed")
            } else {
                first_false(until, &variables)?.is_some()
            }
        {
            if action.retries < retries {
                action.retries += 1;
                action.delay = delay;
                return Ok(Job::Calling(action));
            }
            result.insert("failed".into(), true.into());
        }
        Ok(Job::Done(result))
    }
}

/// Applies `changed_when` and `failed_when`. Also returns the variables for `until`.
fn evaluate(mut result: Fields, scope: &Scope) -> Result<(Fields, Value), Stop> {
    let source = scope.task.source;
    let has_bad_code = result.get("rc").is_some_and(|code| code != 0);
    result.entry("failed").or_insert(has_bad_code.into());
    result.entry("changed").or_insert(false.into());
    let mut scope = scope.clone();
    for (keyword, flag) in
        [("changed_when", Some("changed")), ("failed_when", Some("failed")), ("until", None)]
    {
        let Some(conditions) = source.get(keyword) else { continue };
        if let Some(name) = source["register"].as_str() {
            scope.local.insert(name.to_owned(), Value::from(Serde(&result)));
        }
        if let Some(flag) = flag.filter(|_| !result.contains_key("skipped")) {
            result.insert(flag.into(), first_false(list(conditions), &scope.value())?.is_none().into());
        }
    }
    Ok((result, scope.value()))
}
