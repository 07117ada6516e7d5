//! Validates arguments against a spec like ansible-core's `ArgumentSpecValidator`, in the same order and with the same
//! messages.
//!
//! The order matters because, as with `AnsibleModule`, only the first error is shown to the user. This code handles
//! neither the task's internal arguments nor output.

mod lengths;
mod ranges;
mod relations;
mod secrets;
mod suboptions;
mod values;

use serde_json::{Map, Value};

use crate::spec::{Opt, Relations};

pub(crate) use values::{default_value, typed_literal, typed_literal_for};

pub use crate::convert::boolean;
pub use ranges::out_of_range;

/// The kind of a validation error, named after the corresponding ansible-core exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// `NoLogError`
    NoLog,
    /// `UnsupportedError`
    Unsupported,
    /// `MutuallyExclusiveError`
    MutuallyExclusive,
    /// `RequiredError`
    Required,
    /// `ArgumentTypeError`
    ArgumentType,
    /// `ElementError`
    Element,
    /// `ArgumentValueError`
    ArgumentValue,
    /// `RequiredIfError`
    RequiredIf,
    /// `RequiredByError`
    RequiredBy,
    /// `SubParameterTypeError`
    SubParameterType,
    /// A number is out of range. ansible-core has no such check.
    Range,
    /// A list is longer than its limit. ansible-core has no such check.
    Length,
}

/// A validation error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The kind of error.
    pub class: Class,
    /// The error message. It may contain secrets until it is redacted.
    pub msg: String,
}

/// The result of validating a module's arguments.
#[derive(Clone, Debug, Default)]
pub struct Checked {
    /// The converted arguments, with defaults applied. Unset options are `null`.
    pub params: Map<String, Value>,
    /// Warnings about options that were given under two names.
    pub warnings: Vec<String>,
    /// All errors, in the order in which ansible-core reports them.
    pub problems: Vec<Problem>,
    /// The values of `no_log` options.
    pub secrets: Vec<String>,
    /// The options that are not in the spec, each as a path that starts with its parent options.
    pub unsupported: Vec<Vec<String>>,
}

/// Validates and converts the arguments of a module.
#[must_use]
pub fn validate(options: &[Opt], relations: &Relations, params: Map<String, Value>) -> Checked {
    let mut validator = Validator { checked: Checked::default(), context: Vec::new(), supported: Vec::new() };
    let mut params = params;

    validator.validate_level(options, relations, &mut params);
    validator.report_unsupported();
    validator.report_if_some(out_of_range(options, &params), Class::Range);
    // ansible-core only masks a secret in the form in which it was given. This also masks its converted form.
    secrets::collect(options, &params, &mut validator.checked.secrets, &mut None);
    validator.checked.params = params;
    validator.checked
}

/// The state of a validation in progress.
struct Validator {
    checked: Checked,
    /// The path of parent options above the suboptions being validated.
    context: Vec<String>,
    /// For each unsupported option, its path and the options that are supported at that level.
    supported: Vec<(Vec<String>, String)>,
}

impl Validator {
    fn report(&mut self, class: Class, msg: String) {
        self.checked.problems.push(Problem { class, msg });
    }

    fn report_if_some(&mut self, violation: Option<String>, class: Class) {
        if let Some(msg) = violation {
            self.report(class, msg);
        }
    }

    /// Moves each value that was given under an alias to the option's name.
    fn resolve_aliases(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for Opt { name, aliases, .. } in options {
            for alias in *aliases {
                let Some(value) = params.shift_remove(*alias) else { continue };
                if params.contains_key(*name) {
                    let warning =
                        format!("option {name:?} and its alias {alias:?} are both set: the alias is ignored");
                    self.checked.warnings.push(warning);
                } else {
                    params.insert((*name).to_owned(), value);
                }
            }
        }
    }

    fn collect_secrets(&mut self, options: &[Opt], params: &Map<String, Value>) {
        let mut error = None;
        secrets::collect(options, params, &mut self.checked.secrets, &mut error);
        if let Some(msg) = error {
            self.report(Class::NoLog, msg);
        }
    }

    fn collect_unsupported(&mut self, options: &[Opt], params: &Map<String, Value>) {
        for key in params.keys().filter(|key| options.iter().all(|option| option.name != *key)) {
            let mut names: Vec<&str> = options.iter().map(|option| option.name).collect();
            let mut aliases: Vec<&str> = options.iter().flat_map(|option| option.aliases).copied().collect();
            names.sort_unstable();
            aliases.sort_unstable();
            let aliases =
                if aliases.is_empty() { String::new() } else { format!(" ({})", aliases.join(", ")) };
            let mut path = self.context.clone();
            path.push(key.clone());
            self.supported.push((path.clone(), names.join(", ") + &aliases));
            self.checked.unsupported.push(path);
        }
    }

    /// Applies defaults and checks required options, types, choices and relations at one level, then validates the
    /// suboptions.
    fn validate_level(&mut self, options: &[Opt], relations: &Relations, params: &mut Map<String, Value>) {
        self.resolve_aliases(options, params);
        self.check_lengths(options, params);
        values::expand_shorthands(options, params);
        self.collect_secrets(options, params);
        self.collect_unsupported(options, params);
        self.report_if_some(relations::mutually_exclusive(relations, params), Class::MutuallyExclusive);
        values::set_defaults(options, params, &mut self.checked.secrets);
        let missing = relations::required(options, params, &self.context);
        self.report_if_some(missing, Class::Required);
        self.convert(options, params);
        self.check_choices(options, params);
        self.report_if_some(relations::required_if(relations, options, params), Class::RequiredIf);
        self.report_if_some(relations::required_by(relations, params), Class::RequiredBy);
        for option in options {
            if !params.contains_key(option.name) {
                params.insert(option.name.to_owned(), Value::Null);
            }
        }
        self.check_suboptions(options, params);
    }

    /// Reports all unsupported options in one error. The message lists the options that are supported at the level of
    /// one unsupported option. ansible-core picks whichever its set yields last; this function picks the first by name.
    fn report_unsupported(&mut self) {
        let mut entries: Vec<(String, &String)> =
            self.supported.iter().map(|(path, supported)| (path.join("."), supported)).collect();
        entries.sort();
        entries.dedup_by(|a, b| a.0 == b.0);
        let Some((_, supported)) = entries.first() else {
            return;
        };
        let unsupported: Vec<&str> = entries.iter().map(|(path, _)| path.as_str()).collect();
        let msg = format!("{}. Supported parameters include: {supported}.", unsupported.join(", "));
        self.report(Class::Unsupported, msg);
    }
}
