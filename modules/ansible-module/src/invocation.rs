//! What a module is, and what it is handed.
//!
//! Knows Ansible's `_ansible_*` internals by name. Does not know where results go.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::manual::Spec;
use crate::outcome::{Failure, Outcome};
use crate::validate::{boolean, validate};
use crate::{journal, redact};

/// One module of a multi-call binary.
#[derive(Debug)]
pub struct Module {
    /// Its table.
    pub spec: &'static Spec,
    /// What it does, given checked arguments.
    pub run: fn(&Invocation) -> Result<Outcome, Failure>,
}

/// One call of a module.
#[derive(Clone, Debug, Default)]
pub struct Invocation {
    /// The name it was called by, with its collection where Ansible gave it.
    pub module_name: String,
    /// The checked and converted arguments: every option is there, `null` where not given.
    pub params: Map<String, Value>,
    /// Options that were given, as opposed to those that have their default.
    pub given: Vec<String>,
    /// Say what would change, and change nothing.
    pub check_mode: bool,
    /// The user asked for a diff.
    pub diff_mode: bool,
    /// The number of `-v`.
    pub verbosity: u8,
    /// The directory Ansible made for this task and removes; none on the fast path.
    pub tmpdir: Option<PathBuf>,
    /// Where Ansible keeps its temporary directories on this host, unexpanded.
    pub remote_tmp: Option<String>,
    /// The version of ansible-core.
    pub ansible_version: String,
    /// The task is `no_log`: nothing is logged on this host.
    pub no_log: bool,
    /// Keep temporary files for inspection.
    pub keep_remote_files: bool,
    pub(crate) ignore_unknown_opts: bool,
    pub(crate) inject_invocation: bool,
    pub(crate) syslog_facility: String,
    pub(crate) target_log_info: Option<String>,
    /// Options that `module_defaults` sets for whole groups of modules.
    pub(crate) defaults_of_groups: Vec<String>,
    /// What `module_defaults` sets for the modules that this one calls: by their names, and under `*` for all that have the option.
    pub(crate) defaults_of_modules: Value,
}

impl Invocation {
    /// The arguments as a type of the module's own. An unknown field is not an error, so that a struct may hold
    /// fewer options than the table.
    ///
    /// # Errors
    /// The type and the table disagree: a defect of the module, said as one.
    pub fn args<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        T::deserialize(&self.params).map_err(|error| {
            Failure::new(format!(
                "internal error in {}: checked arguments do not fit the module's type: {error}: please report it",
                self.module_name
            ))
        })
    }

    /// Runs another module as part of this call: its arguments are checked, kept secret and logged as if it had been called itself.
    ///
    /// # Errors
    /// The arguments are refused, or the module fails.
    pub fn call(
        &self,
        module: &Module,
        args: Map<String, Value>,
        check_mode: bool,
    ) -> Result<Outcome, Failure> {
        let spec = module.spec;
        let checked = validate(spec.options, &spec.relations, self.with_defaults(spec, args));
        checked.secrets.iter().for_each(|secret| redact::add(secret));
        if let Some(problem) = checked.problems.first() {
            return Err(Failure::new(format!("{}: {}", spec.name, problem.msg)));
        }
        let collection = self.module_name.rfind('.').map_or("", |dot| &self.module_name[..=dot]);
        let module_name = format!("{collection}{}", spec.name);
        let call = Invocation {
            module_name,
            params: checked.params,
            given: checked.given,
            check_mode,
            ..self.clone()
        };
        let warnings = journal::log_invocation(&call, spec.options, &call.params);
        (module.run)(&call).map(|outcome| warnings.into_iter().fold(outcome, Outcome::warn))
    }

    fn with_defaults(&self, spec: &Spec, args: Map<String, Value>) -> Map<String, Value> {
        let defaults = |name: &str| self.defaults_of_modules[name].as_object().cloned().unwrap_or_default();
        let mut all = defaults("*");
        all.retain(|name, _| spec.options.iter().any(|option| option.name == name));
        all.extend(defaults(spec.name));
        all.extend(args);
        all
    }

    /// Takes `_ansible_*` out of the arguments.
    pub(crate) fn from_raw(raw: &mut Map<String, Value>) -> Result<Invocation, Failure> {
        let mut internal = Map::new();
        for (key, value) in std::mem::take(raw) {
            match key.strip_prefix("_ansible_") {
                Some(name) => internal.insert(name.to_owned(), value),
                None => raw.insert(key, value),
            };
        }
        let flag = |name: &str, default: bool| match internal.get(name) {
            None | Some(Value::Null) => Ok(default),
            Some(value) => {
                boolean(value).map_err(|why| Failure::new(format!("argument _ansible_{name}: {why}")))
            }
        };
        let text = |name: &str| internal.get(name).and_then(Value::as_str).map(str::to_owned);
        let defaults_of_groups = internal.get("defaults_of_groups").and_then(Value::as_array);
        let defaults_of_groups = defaults_of_groups.into_iter().flatten().filter_map(Value::as_str);
        Ok(Invocation {
            module_name: text("module_name").unwrap_or_default(),
            params: Map::new(),
            given: Vec::new(),
            check_mode: flag("check_mode", false)?,
            diff_mode: flag("diff", false)?,
            verbosity: internal
                .get("verbosity")
                .and_then(Value::as_u64)
                .map_or(0, |level| u8::try_from(level).unwrap_or(u8::MAX)),
            tmpdir: text("tmpdir").map(PathBuf::from),
            remote_tmp: text("remote_tmp"),
            ansible_version: text("version").unwrap_or_else(|| "0.0".to_owned()),
            no_log: flag("no_log", false)?,
            keep_remote_files: flag("keep_remote_files", false)?,
            ignore_unknown_opts: flag("ignore_unknown_opts", false)?,
            inject_invocation: flag("inject_invocation", true)?,
            syslog_facility: text("syslog_facility").unwrap_or_else(|| "LOG_USER".to_owned()),
            target_log_info: text("target_log_info"),
            defaults_of_groups: defaults_of_groups.map(str::to_owned).collect(),
            defaults_of_modules: internal.get("defaults_of_modules").cloned().unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::spec::{Kind, Opt};

    const OPTIONS: &[Opt] = &[
        Opt::new("timeout", Kind::Int, &[]).default("10"),
        Opt::new("name", Kind::Str, &[]),
        Opt::new("size", Kind::Int, &[]),
    ];
    static SPEC: Spec = Spec { options: OPTIONS, ..Spec::new("inner", "", &[]) };
    static INNER: Module = Module {
        spec: &SPEC,
        run: |call| Ok(Outcome::new(call.check_mode, &call.module_name).with_fields(&call.params)),
    };

    fn call(internal: Value, args: Value) -> Result<Outcome, Failure> {
        let outer = Invocation::from_raw(&mut internal.as_object().cloned().unwrap()).unwrap();
        Invocation { no_log: true, ..outer }.call(&INNER, args.as_object().cloned().unwrap(), true)
    }

    #[test]
    fn a_module_that_another_calls_gets_the_users_defaults_below_its_arguments() {
        let defaults = json!({ "*": { "timeout": "30", "size": 1, "of_others": 1 }, "inner": { "size": 2, "name": "default" } });
        let internal =
            json!({ "_ansible_module_name": "a.b.outer", "_ansible_defaults_of_modules": defaults });
        let outcome = call(internal, json!({ "name": "given" })).unwrap();
        assert_eq!((outcome.changed, outcome.msg.as_str()), (true, "a.b.inner"));
        assert_eq!(Value::from(outcome.data), json!({ "timeout": 30, "size": 2, "name": "given" }));
    }

    #[test]
    fn its_arguments_are_checked_by_its_own_table() {
        let msg = call(json!({}), json!({ "size": "large" })).unwrap_err().msg;
        assert!(msg.starts_with("inner: argument 'size' is of type str"), "{msg}");
    }
}
