//! Loads playbooks, roles and task files into blocks of tasks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result, bail};
use serde_json::Value as Json;

use crate::{Fields, REPOSITORY};

const INHERITED: &str = "any_errors_fatal run_once ignore_errors ignore_unreachable check_mode diff no_log delegate_to delegate_facts throttle";
const OWN: &str = "name when vars register loop loop_control until retries delay changed_when failed_when";

/// Returns a YAML file, which is parsed only once.
pub fn yaml(path: &Path) -> Result<&'static Json> {
    static FILES: Mutex<BTreeMap<PathBuf, &'static Json>> = Mutex::new(BTreeMap::new());
    let mut files = FILES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(found) = files.get(path) {
        return Ok(found);
    }
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut parsed: yaml_serde::Value = yaml_serde::from_str(&text)?;
    parsed.apply_merge()?;
    let json = &*Box::leak(Box::new(serde_json::to_value(parsed)?));
    files.insert(path.to_owned(), json);
    Ok(json)
}

/// Returns the elements of a keyword that takes one value or a list.
pub fn list(value: &Json) -> &[Json] {
    match value {
        Json::Null => &[],
        Json::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

pub fn role_directory(name: &str) -> PathBuf {
    Path::new(REPOSITORY).join("collection/roles").join(name.trim_start_matches("sddc.pve."))
}

/// The variables of some roles, in ascending precedence.
#[derive(Clone, Default)]
pub struct RoleVariables {
    pub defaults: Vec<&'static Fields>,
    pub vars: Vec<&'static Fields>,
}

impl RoleVariables {
    fn add(&mut self, name: &str) -> Result<()> {
        let directory = role_directory(name);
        for dependency in list(&yaml(&directory.join("meta/main.yml"))?["dependencies"]) {
            let name = dependency["role"].as_str().context("a dependency has no role")?;
            if role_directory(name).join("tasks/main.yml").exists() {
                bail!("the dependency {name} has tasks");
            }
            self.add(name)?;
        }
        for (file, layers) in [("defaults/main.yml", &mut self.defaults), ("vars/main.yml", &mut self.vars)] {
            if directory.join(file).exists() {
                layers.extend(yaml(&directory.join(file))?.as_object());
            }
        }
        Ok(())
    }
}

/// What a task inherits from the blocks, imports, includes and roles around it.
#[derive(Clone, Default)]
pub struct Context {
    pub directory: PathBuf,
    pub when: Vec<&'static Json>,
    pub keywords: BTreeMap<&'static str, &'static Json>,
    pub has_rescue: bool,
    pub roles: RoleVariables,
    pub vars: Vec<&'static Fields>,
    /// The variables of includes, which take precedence over registered results.
    pub parameters: Vec<&'static Fields>,
    pub loop_variables: Vec<(String, minijinja::Value)>,
}

impl Context {
    pub fn enter(&self, source: &'static Json) -> Self {
        let mut inner = self.clone();
        inner.when.extend(list(&source["when"]));
        inner.has_rescue |= !list(&source["rescue"]).is_empty();
        inner.vars.extend(source["vars"].as_object());
        inner.keywords.extend(INHERITED.split(' ').filter_map(|name| Some((name, source.get(name)?))));
        inner
    }
}

pub struct Task {
    pub source: &'static Json,
    pub action: &'static str,
    pub context: Context,
    /// The context without the task's own keywords, which an include does not pass on.
    pub outer: Arc<Context>,
}

impl Task {
    pub fn name(&self) -> &'static str {
        self.source["name"].as_str().unwrap_or(self.action)
    }

    pub fn args(&self) -> &'static Json {
        &self.source[self.action]
    }

    /// Whether the task is outside the collection's roles.
    pub fn is_users(&self) -> bool {
        !self.context.directory.starts_with(role_directory(""))
    }

    pub fn keyword(&self, name: &str) -> Option<&'static Json> {
        self.context.keywords.get(name).copied()
    }
}

#[derive(Clone)]
pub enum Item {
    Task(Arc<Task>),
    Block(Arc<Block>),
}

/// The sections `block`, `rescue` and `always`.
#[derive(Clone, Default)]
pub struct Block(pub [Vec<Item>; 3]);

impl Block {
    pub fn of(items: Vec<Item>) -> Item {
        Item::Block(Arc::new(Self([items, Vec::new(), Vec::new()])))
    }
}

/// Appends all tasks in the order in which they are written.
pub fn flatten(items: &[Item], tasks: &mut Vec<Arc<Task>>) {
    for item in items {
        match item {
            Item::Task(task) => tasks.push(task.clone()),
            Item::Block(block) => block.0.iter().for_each(|section| flatten(section, tasks)),
        }
    }
}

/// Loads the tasks of one play.
#[derive(Default)]
pub struct Loader {
    /// The variables that roles export to the whole play.
    pub public: RoleVariables,
}

impl Loader {
    pub fn tasks(&mut self, sources: &'static Json, context: Context) -> Result<Vec<Item>> {
        let context = Arc::new(context);
        list(sources).iter().map(|source| self.item(source, &context)).collect()
    }

    pub fn file(&mut self, name: &str, context: Context) -> Result<Item> {
        Ok(Block::of(self.tasks(yaml(&context.directory.join(name))?, context)?))
    }

    /// Loads a role, given the arguments of `import_role` or `include_role`. Its variables are not validated.
    pub fn role(&mut self, args: &Json, is_static: bool, mut context: Context) -> Result<Item> {
        check_keys(args, "name role tasks_from public rolespec_validate")?;
        let name = args["name"].as_str().or(args["role"].as_str()).context("a role has no name")?;
        context.roles.add(name)?;
        if args["public"].as_bool().unwrap_or(is_static) {
            self.public.add(name)?;
        }
        context.directory = role_directory(name).join("tasks");
        let file = format!("{}.yml", args["tasks_from"].as_str().unwrap_or("main"));
        if file == "main.yml" && !context.directory.join(&file).exists() {
            return Ok(Block::of(Vec::new()));
        }
        self.file(&file, context)
    }

    fn item(&mut self, source: &'static Json, outer: &Arc<Context>) -> Result<Item> {
        let mut context = outer.enter(source);
        if source.get("block").is_some() {
            check_keys(source, &format!("name when vars block rescue always {INHERITED}"))?;
            let mut section = |name| self.tasks(&source[name], context.clone());
            return Ok(Item::Block(Arc::new(Block([
                section("block")?,
                section("rescue")?,
                section("always")?,
            ]))));
        }
        let mut keys = source.as_object().context("a task is not a mapping")?.keys();
        let action = keys.find(|key| key.contains('.')).with_context(|| format!("no module in {source}"))?;
        check_keys(source, &format!("{action} {OWN} {INHERITED}"))?;
        check_keys(&source["loop_control"], "loop_var index_var label break_when")?;
        match action.as_str() {
            "ansible.builtin.import_tasks" => {
                self.file(source[action].as_str().context("no file name")?, context)
            }
            "ansible.builtin.import_role" => {
                context.parameters.extend(source["vars"].as_object());
                self.role(&source[action], true, context)
            }
            _ => Ok(Item::Task(Arc::new(Task { source, action, context, outer: outer.clone() }))),
        }
    }
}

/// Fails if a mapping has a key that is not among the space-separated words.
pub fn check_keys(source: &Json, known: &str) -> Result<()> {
    let mut keys = source.as_object().into_iter().flat_map(Fields::keys);
    match keys.find(|key| !known.split(' ').any(|word| word == *key)) {
        Some(key) => bail!("the interpreter does not support the keyword {key}"),
        None => Ok(()),
    }
}

/// Returns the plays of a playbook, including those that it imports.
pub fn plays(path: &Path, outer: &Context) -> Result<Vec<(&'static Json, Context)>> {
    let directory = path.parent().context("a playbook has no directory")?;
    let mut found = Vec::new();
    for source in list(yaml(path)?) {
        let mut context = Context { directory: directory.to_owned(), ..outer.enter(source) };
        if let Some(file) = source["ansible.builtin.import_playbook"].as_str() {
            check_keys(source, "name ansible.builtin.import_playbook vars when")?;
            found.extend(plays(&directory.join(file), &context)?);
            continue;
        }
        check_keys(source, "name hosts strategy gather_facts vars vars_files roles tasks")?;
        if source["gather_facts"] != false
            || source.get("strategy").is_some_and(|it| it != "ansible.builtin.linear")
        {
            bail!("the interpreter supports only linear plays that gather no facts");
        }
        for file in list(&source["vars_files"]) {
            context.vars.extend(yaml(&directory.join(file.as_str().context("no file name")?))?.as_object());
        }
        found.push((source, context));
    }
    Ok(found)
}
