//! The types that describe a module's options and the constraints between them.
//!
//! A module's static `Spec` is the single source of its types, defaults, choices, `no_log` settings, relations and
//! documentation. This file defines the option table and its builders. `validate` checks arguments against the table,
//! and `docs` and `help` render it.

use std::ops::RangeInclusive;

pub use result_docs::Kind;

/// The default value of an option, as written in the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultValue {
    /// JSON text, for numbers, booleans, lists and mappings.
    Json(&'static str),
    /// A plain string.
    Text(&'static str),
}

/// A rule that makes other options required when `option` is set to `value`.
#[derive(Clone, Copy, Debug)]
pub struct RequiredIf {
    /// The option that the condition tests.
    pub option: &'static str,
    /// The value that triggers the rule. It is converted to the option's type (`"true"` for a bool, `"3"` for an int).
    pub value: &'static str,
    /// The options that become required.
    pub requires: &'static [&'static str],
    /// Whether one of the required options is enough. Otherwise all of them must be given.
    pub any: bool,
}

/// The constraints between the options of a module.
#[derive(Clone, Copy, Debug)]
pub struct Relations {
    /// Groups of options, of which at most one per group may be given.
    pub mutually_exclusive: &'static [&'static [&'static str]],
    /// Options that are required when another option has a particular value.
    pub required_if: &'static [RequiredIf],
    /// Pairs of an option and the options that must be given with it.
    pub required_by: &'static [(&'static str, &'static [&'static str])],
}

impl Relations {
    /// No constraints.
    pub const NONE: Relations = Relations { mutually_exclusive: &[], required_if: &[], required_by: &[] };
}

/// The maximum length of a list option.
#[derive(Clone, Copy, Debug)]
pub struct ListLimit {
    /// The maximum number of entries.
    pub count: usize,
    /// The advice to show when the limit is exceeded.
    pub remedy: &'static str,
}

impl ListLimit {
    /// The limit for a list that does not specify its own.
    pub const DEFAULT: ListLimit = ListLimit { count: 10_000, remedy: "pass them in several tasks" };
}

/// The definition of a module option.
#[derive(Clone, Copy, Debug)]
pub struct Opt {
    /// The name used in a task.
    pub name: &'static str,
    /// Former names that are still accepted.
    pub aliases: &'static [&'static str],
    /// Whether the documentation omits the option, because only the collection's roles need it.
    pub is_internal: bool,
    /// The type that the value is converted to.
    pub kind: Kind,
    /// The element type, if the option is a list.
    pub elements: Option<Kind>,
    /// Whether the option must be given.
    pub required: bool,
    /// The value to use if the option is not given.
    pub default: Option<DefaultValue>,
    /// The allowed values, which are converted to the option's type. If the list is empty, any value is allowed.
    pub choices: &'static [&'static str],
    /// The choices that the documentation omits: former names, and values that only the collection's roles need.
    pub internal_choices: &'static [&'static str],
    /// The minimum and maximum of an integer, or of each integer in a list.
    pub range: Option<(i64, i64)>,
    /// The length limit of a list, if it differs from the default limit.
    pub max_items: Option<ListLimit>,
    /// Whether the value is a secret, or `None` if the spec does not state this.
    pub no_log: Option<bool>,
    /// The suboptions of a mapping, or of each mapping in a list.
    pub options: &'static [Opt],
    /// For a list of mappings, the suboption that a plain string element is assigned to.
    pub shorthand: Option<&'static str>,
    /// The description in Ansible's markup, with one paragraph per entry.
    pub description: &'static [&'static str],
    /// The collection version that added the option, if it differs from the module's.
    pub version_added: Option<&'static str>,
}

impl Opt {
    /// Creates an option that is not required and has no default.
    #[must_use]
    pub const fn new(name: &'static str, kind: Kind, description: &'static [&'static str]) -> Opt {
        Opt {
            name,
            aliases: &[],
            is_internal: false,
            kind,
            elements: None,
            required: false,
            default: None,
            choices: &[],
            internal_choices: &[],
            range: None,
            max_items: None,
            no_log: None,
            options: &[],
            shorthand: None,
            description,
            version_added: None,
        }
    }

    /// Returns whether `name` is the option's name or one of its aliases.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.name == name || self.aliases.contains(&name)
    }

    /// Sets the former names of the option.
    #[must_use]
    pub const fn aliases(self, aliases: &'static [&'static str]) -> Opt {
        Opt { aliases, ..self }
    }

    /// Omits the option from the documentation. It is still accepted.
    #[must_use]
    pub const fn internal(self) -> Opt {
        Opt { is_internal: true, ..self }
    }

    /// Turns the option into a list of its current type.
    #[must_use]
    pub const fn list(self) -> Opt {
        Opt { kind: Kind::List, elements: Some(self.kind), ..self }
    }

    /// Copies the description, default, range and `no_log` setting from an option that several modules share.
    ///
    /// # Panics
    /// Panics if the shared option has a different type. In a static spec, this is a compile-time error.
    #[must_use]
    pub const fn like(self, shared: Opt) -> Opt {
        assert!(self.kind as u8 == shared.kind as u8, "the shared option has a different type");
        let Opt { description, default, range, no_log, .. } = shared;
        Opt { description, default, range, no_log, ..self }
    }

    /// Makes the option required unless it has a default.
    #[must_use]
    pub const fn required_without_default(self) -> Opt {
        Opt { required: self.default.is_none(), ..self }
    }

    /// Makes the option required.
    #[must_use]
    pub const fn required(self) -> Opt {
        Opt { required: true, ..self }
    }

    /// Sets the default from JSON text, such as `"60"`, `"true"` or `"[]"`. For a string, use `default_text`.
    #[must_use]
    pub const fn default(self, json: &'static str) -> Opt {
        Opt { default: Some(DefaultValue::Json(json)), ..self }
    }

    /// Sets the default of a string option verbatim.
    #[must_use]
    pub const fn default_text(self, text: &'static str) -> Opt {
        Opt { default: Some(DefaultValue::Text(text)), ..self }
    }

    /// Restricts the option to these values.
    #[must_use]
    pub const fn choices(self, choices: &'static [&'static str]) -> Opt {
        Opt { choices, ..self }
    }

    /// Returns the choices to show in the documentation.
    pub(crate) fn documented_choices(&self) -> Vec<&'static str> {
        self.choices.iter().copied().filter(|choice| !self.internal_choices.contains(choice)).collect()
    }

    /// Sets the allowed range of an integer, or of each integer in a list. ansible-core has no equivalent.
    #[must_use]
    pub const fn range(self, range: RangeInclusive<i64>) -> Opt {
        Opt { range: Some((*range.start(), *range.end())), ..self }
    }

    /// Returns the range to show in the documentation. A range that covers every `u32` is enforced but not shown,
    /// because it is only the limit of the type.
    pub(crate) fn documented_range(&self) -> Option<(i64, i64)> {
        self.range.filter(|range| *range != (0, i64::from(u32::MAX)))
    }

    /// Sets the maximum length of a list. ansible-core has no equivalent.
    #[must_use]
    pub const fn max_items(self, max_items: ListLimit) -> Opt {
        Opt { max_items: Some(max_items), ..self }
    }

    /// Marks the value as a secret, which is never logged or returned.
    #[must_use]
    pub const fn no_log(self) -> Opt {
        Opt { no_log: Some(true), ..self }
    }

    /// Marks the value as not secret, for an option whose name suggests that it is.
    #[must_use]
    pub const fn not_secret(self) -> Opt {
        Opt { no_log: Some(false), ..self }
    }

    /// Sets the element type of a list.
    #[must_use]
    pub const fn elements(self, kind: Kind) -> Opt {
        Opt { elements: Some(kind), ..self }
    }

    /// Sets the suboptions of a mapping, or of each mapping in a list.
    #[must_use]
    pub const fn options(self, options: &'static [Opt]) -> Opt {
        Opt { options, ..self }
    }

    /// Allows an element of this list of mappings to be a plain string, which becomes the value of the suboption
    /// `option`. ansible-core has no equivalent.
    #[must_use]
    pub const fn shorthand(self, option: &'static str) -> Opt {
        Opt { shorthand: Some(option), ..self }
    }

    /// Sets the collection version that added the option.
    #[must_use]
    pub const fn version_added(self, version: &'static str) -> Opt {
        Opt { version_added: Some(version), ..self }
    }
}
