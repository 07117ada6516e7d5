//! Defines a module and the invocation that is passed to it.
//!
//! Parses Ansible's internal `_ansible_*` arguments. Output is handled elsewhere.

use std::path::PathBuf;

use anyhow::{anyhow, bail};
use result_docs::Field;
use serde_json::{Map, Value};

use crate::manual::Spec;
use crate::options::Options;
use crate::outcome::{ModuleResult, Reply};
use crate::redact;
use crate::returns::{self, Returns};
use crate::spec::{Kind, Opt, Relations};
use crate::validate::{Class, boolean, typed_literal, validate};

/// One module of a multi-call binary. The binary passes it a `Context`, through which it accesses the machine. `R`
/// defines the fields that it can return, and their documentation.
pub struct Module<Context, R: Returns> {
    /// The module's options and documentation.
    pub spec: &'static Spec,
    /// The function that runs the module with validated arguments.
    pub run: fn(&Context, &Invocation) -> ModuleResult<R>,
}

/// A [`Module`] with any type of result, for lists of modules.
pub trait AnyModule<Context>: Sync {
    /// Returns the module's options and documentation.
    fn spec(&self) -> &'static Spec;

    /// Returns the documentation of the result. It is empty without the `docs` feature, like [`Spec::strip_docs`].
    fn returns(&self) -> Vec<Field>;

    /// Runs the module with validated arguments.
    fn call(&self, context: &Context, invocation: &Invocation) -> Reply;
}

impl<Context, R: Returns> AnyModule<Context> for Module<Context, R> {
    fn spec(&self) -> &'static Spec {
        self.spec
    }

    fn returns(&self) -> Vec<Field> {
        if cfg!(feature = "docs") { returns::documentation::<R>() } else { Vec::new() }
    }

    fn call(&self, context: &Context, invocation: &Invocation) -> Reply {
        Reply::new((self.run)(context, invocation), invocation.diff_mode)
    }
}

/// The arguments and settings of a single module run.
#[derive(Clone, Debug, Default)]
pub struct Invocation {
    /// The name that the module was invoked by, including the collection if Ansible supplied it.
    pub module_name: String,
    /// The validated and converted arguments. Every option is present, and unset options are `null`.
    pub params: Map<String, Value>,
    /// Whether to report what would change without changing anything.
    pub check_mode: bool,
    /// Whether the user requested a diff.
    pub diff_mode: bool,
    /// The number of `-v` flags.
    pub verbosity: u8,
    /// The temporary directory that Ansible created for this task and later removes. It is `None` if Ansible did not
    /// create one.
    pub tmpdir: Option<PathBuf>,
    /// The unexpanded path under which Ansible creates its temporary directories on this host.
    pub remote_tmp: Option<String>,
    /// The version of ansible-core.
    pub ansible_version: String,
    /// Whether the task has `no_log` set, in which case nothing is logged on this host.
    pub no_log: bool,
    /// Whether to keep temporary files for inspection.
    pub keep_remote_files: bool,
    pub(crate) ignore_unknown_opts: bool,
    pub(crate) inject_invocation: bool,
    pub(crate) syslog_facility: String,
    /// The inventory's label for this host, which is added to log lines.
    pub target_log_info: Option<String>,
    /// The names of the options that `module_defaults` sets for whole groups of modules.
    pub(crate) group_defaults: Vec<String>,
    /// The `module_defaults` of the modules that this one calls, keyed by module name. The key `*` applies to every
    /// module that has the option.
    pub(crate) module_defaults: Value,
}

impl Invocation {
    /// Deserialises the arguments into the module's own type.
    ///
    /// # Errors
    /// Fails if the type does not match the spec. That is a bug in the module and is reported as an internal error.
    pub fn args<T: Options>(&self) -> anyhow::Result<T> {
        deserialize_args(&self.module_name, &self.params)
    }

    /// Returns the default arguments of another module that this one calls, for use in `Args { a, b, ..defaults }`.
    ///
    /// The user's `module_defaults` override the defaults in the spec. A required option without either kind of default
    /// is set to an empty value, zero or its first choice. Ranges are not checked here but by
    /// [`Options::check_ranges`], because the caller may still replace a number.
    ///
    /// # Errors
    /// Fails if a value in `module_defaults` is invalid.
    pub fn defaults<T: Options>(&self, spec: &Spec) -> anyhow::Result<T> {
        let mut args = self.with_defaults(spec, Map::new());
        for option in spec.options.iter().filter(|option| option.required) {
            args.entry(option.name).or_insert_with(|| placeholder_value(option));
        }
        let checked = validate(spec.options, &Relations::NONE, args);
        checked.secrets.iter().for_each(|secret| redact::add(secret));
        let args = deserialize_args(spec.name, &checked.params);
        match checked.problems.first() {
            Some(problem) if problem.class != Class::Range || args.is_err() => {
                bail!("{}: {}", spec.name, problem.msg)
            }
            _ => args,
        }
    }

    fn with_defaults(&self, spec: &Spec, args: Map<String, Value>) -> Map<String, Value> {
        let defaults = |name: &str| self.module_defaults[name].as_object().cloned().unwrap_or_default();
        let mut merged = defaults("*");
        merged.retain(|name, _| spec.options.iter().any(|option| option.is_named(name)));
        merged.extend(defaults(spec.name));
        merged.extend(args);
        merged
    }

    /// Builds an invocation from the `_ansible_*` arguments and removes them from `raw`.
    pub(crate) fn from_raw(raw: &mut Map<String, Value>) -> anyhow::Result<Invocation> {
        let mut internal = Map::new();
        for (key, value) in std::mem::take(raw) {
            match key.strip_prefix("_ansible_") {
                Some(name) => internal.insert(name.to_owned(), value),
                None => raw.insert(key, value),
            };
        }
        let flag = |name: &str, default: bool| match internal.get(name) {
            None | Some(Value::Null) => Ok(default),
            Some(value) => boolean(value).map_err(|reason| anyhow!("argument _ansible_{name}: {reason}")),
        };
        let text = |name: &str| internal.get(name).and_then(Value::as_str).map(str::to_owned);
        let group_defaults = internal.get("defaults_of_groups").and_then(Value::as_array);
        let group_defaults = group_defaults.into_iter().flatten().filter_map(Value::as_str);
        Ok(Invocation {
            module_name: text("module_name").unwrap_or_default(),
            params: Map::new(),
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
            group_defaults: group_defaults.map(str::to_owned).collect(),
            module_defaults: internal.get("defaults_of_modules").cloned().unwrap_or_default(),
        })
    }
}

fn deserialize_args<T: Options>(module: &str, params: &Map<String, Value>) -> anyhow::Result<T> {
    T::deserialize(params).map_err(|error| {
        anyhow!(
            "internal error in {module}: the validated arguments do not match the module's argument type: {error}: \
             please report it"
        )
    })
}

/// Returns the most neutral value that is valid for the option's type.
fn placeholder_value(option: &Opt) -> Value {
    match (option.kind, option.choices.first()) {
        (Kind::List, _) => Value::Array(Vec::new()),
        (kind, Some(choice)) => typed_literal(kind, choice),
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
    use crate::Options;

    #[derive(Debug, serde::Deserialize, Options)]
    struct Args {
        /// The name.
        name: String,
        /// The timeout in seconds.
        #[option(default = 10, range = 1..=60)]
        timeout: u64,
        /// The size.
        #[option(default = 5)]
        size: u8,
    }

    fn defaults(module_defaults: Value) -> anyhow::Result<Args> {
        let outer = Invocation { module_defaults, ..Invocation::default() };
        outer.defaults(&Spec { options: Args::OPTIONS, ..Spec::new("inner", "", &[]) })
    }

    #[test]
    fn module_defaults_override_the_defaults_of_the_spec() {
        let args = defaults(json!({ "*": { "timeout": 20, "of_others": 1 }, "inner": { "timeout": "30" } }))
            .unwrap();
        assert_eq!((args.name.as_str(), args.timeout), ("", 30));
        assert_eq!(args.size, 5);
    }

    #[test]
    fn out_of_range_module_default_is_rejected_unless_the_caller_replaces_it() {
        let args = defaults(json!({ "*": { "timeout": 61 } })).unwrap();
        assert_eq!(
            args.check_ranges().unwrap_err().to_string(),
            "option \"timeout\" is 61: it must be from 1 to 60"
        );
        assert!(Args { timeout: 60, ..args }.check_ranges().is_ok());
        let msg = defaults(json!({ "*": { "timeout": -1 } })).unwrap_err().to_string();
        assert_eq!(msg, "inner: option \"timeout\" is -1: it must be from 1 to 60");
    }

    #[test]
    fn module_defaults_are_validated_against_the_spec() {
        let msg = defaults(json!({ "inner": { "size": "large" } })).unwrap_err().to_string();
        assert!(msg.starts_with("inner: argument 'size' is of type str"), "{msg}");
    }
}
