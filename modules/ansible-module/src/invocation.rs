//! What a module is, and what it is handed.
//!
//! Knows Ansible's `_ansible_*` internals by name. Does not know where results go.

use std::path::PathBuf;

use serde_json::{Map, Value};

use crate::manual::Spec;
use crate::options::Options;
use crate::outcome::{Failure, Outcome};
use crate::redact;
use crate::spec::{Kind, Opt, Relations};
use crate::validate::{Class, boolean, in_type, validate};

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
    /// What the inventory calls this host in its log.
    pub target_log_info: Option<String>,
    /// Options that `module_defaults` sets for whole groups of modules.
    pub(crate) defaults_of_groups: Vec<String>,
    /// What `module_defaults` sets for the modules that this one calls: by their names, and under `*` for all that have the option.
    pub(crate) defaults_of_modules: Value,
}

impl Invocation {
    /// The arguments as the module's own type.
    ///
    /// # Errors
    /// The type and the table disagree: a defect of the module, said as one.
    pub fn args<T: Options>(&self) -> Result<T, Failure> {
        typed(&self.module_name, &self.params, &self.given)
    }

    /// The arguments of another module that this one calls, for `Args { a, b, ..defaults }`: the defaults of its table, and
    /// over them the user's `module_defaults`. A required option that has neither is empty, zero or its first choice.
    /// Ranges are left to [`Options::check_ranges`], since the caller may yet replace a number.
    ///
    /// # Errors
    /// A value of `module_defaults` is refused.
    pub fn defaults<T: Options>(&self, spec: &Spec) -> Result<T, Failure> {
        let mut args = self.with_defaults(spec, Map::new());
        for option in spec.options.iter().filter(|option| option.required) {
            args.entry(option.name).or_insert_with(|| neutral(option));
        }
        let checked = validate(spec.options, &Relations::NONE, args);
        checked.secrets.iter().for_each(|secret| redact::add(secret));
        let args = typed(spec.name, &checked.params, &checked.given);
        match checked.problems.first() {
            Some(problem) if problem.class != Class::Range || args.is_err() => {
                Err(Failure::new(format!("{}: {}", spec.name, problem.msg)))
            }
            _ => args,
        }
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

fn typed<T: Options>(module: &str, params: &Map<String, Value>, given: &[String]) -> Result<T, Failure> {
    let mut args = T::deserialize(params).map_err(|error| {
        Failure::new(format!(
            "internal error in {module}: checked arguments do not fit the module's type: {error}: please report it"
        ))
    })?;
    args.note_given(given);
    Ok(args)
}

/// A value that the option's type takes, and that says as little as it can.
fn neutral(option: &Opt) -> Value {
    match (option.kind, option.choices.first()) {
        (Kind::List, _) => Value::Array(Vec::new()),
        (kind, Some(choice)) => in_type(kind, choice),
        (Kind::Str, _) => "".into(),
        (Kind::Int | Kind::Float, _) => 0.into(),
        (Kind::Bool, _) => false.into(),
        (Kind::Dict, _) => Value::Object(Map::new()),
        (Kind::Raw, _) => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Options, OrDefault};

    #[derive(Debug, serde::Deserialize, Options)]
    struct Args {
        /// Its name.
        name: String,
        /// Seconds.
        #[option(default = 10, range = 1..=60)]
        timeout: OrDefault<u64>,
        /// Its size.
        #[option(default = 5)]
        size: OrDefault<u8>,
    }

    fn defaults(of_modules: Value) -> Result<Args, Failure> {
        let outer = Invocation { defaults_of_modules: of_modules, ..Invocation::default() };
        outer.defaults(&Spec { options: Args::OPTIONS, ..Spec::new("inner", "", &[]) })
    }

    #[test]
    fn typed_defaults_are_the_tables_below_the_users() {
        let args = defaults(json!({ "*": { "timeout": 20, "of_others": 1 }, "inner": { "timeout": "30" } }))
            .unwrap();
        assert_eq!((args.name.as_str(), args.timeout), ("", OrDefault { value: 30, is_given: true }));
        assert_eq!(args.size, OrDefault { value: 5, is_given: false });
    }

    #[test]
    fn a_users_default_out_of_range_is_refused_unless_the_caller_replaces_it() {
        let args = defaults(json!({ "*": { "timeout": 61 } })).unwrap();
        assert_eq!(args.check_ranges().unwrap_err().msg, "option \"timeout\" is 61: it must be from 1 to 60");
        assert!(Args { timeout: 60.into(), ..args }.check_ranges().is_ok());
        let msg = defaults(json!({ "*": { "timeout": -1 } })).unwrap_err().msg;
        assert_eq!(msg, "inner: option \"timeout\" is -1: it must be from 1 to 60");
    }

    #[test]
    fn a_users_default_is_checked_by_the_table() {
        let msg = defaults(json!({ "inner": { "size": "large" } })).unwrap_err().msg;
        assert!(msg.starts_with("inner: argument 'size' is of type str"), "{msg}");
    }
}
