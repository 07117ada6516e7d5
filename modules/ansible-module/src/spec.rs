//! The table a module is described by: options, relations, results, documentation.
//!
//! One static `Spec` is the single source of types, defaults, choices, `no_log`, relations and
//! documentation. This file owns the shape of that table and how it is written down; what the table means for
//! given arguments is `validate`, how it is rendered is `docs` and `help`.

use std::ops::RangeInclusive;

/// The type of an option, as `type:` and `elements:` name it in an Ansible argument spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text; everything else is converted as Python's `str` would.
    Str,
    /// A whole number that fits 64 bits.
    Int,
    /// A number.
    Float,
    /// A boolean or one of Ansible's boolean words.
    Bool,
    /// A list, or text with commas.
    List,
    /// A mapping, or its text as JSON, as a Python literal or as `key=value` pairs.
    Dict,
    /// Anything, untouched.
    Raw,
}

impl Kind {
    /// The word Ansible uses for the type.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Kind::Str => "str",
            Kind::Int => "int",
            Kind::Float => "float",
            Kind::Bool => "bool",
            Kind::List => "list",
            Kind::Dict => "dict",
            Kind::Raw => "raw",
        }
    }
}

/// A default value, written in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// JSON text, for numbers, booleans, lists and mappings.
    Json(&'static str),
    /// Plain text.
    Text(&'static str),
}

/// If `option` has `value`, the `requires` must be given: all of them, or with `any` one of them.
#[derive(Clone, Copy, Debug)]
pub struct RequiredIf {
    /// The option looked at.
    pub option: &'static str,
    /// Its value, in the option's own type (`"true"` for a bool, `"3"` for an int).
    pub value: &'static str,
    /// What is then required.
    pub requires: &'static [&'static str],
    /// One of them is enough.
    pub any: bool,
}

/// What options demand of each other.
#[derive(Clone, Copy, Debug)]
pub struct Relations {
    /// At most one of each group.
    pub mutually_exclusive: &'static [&'static [&'static str]],
    /// Required by a value of another option.
    pub required_if: &'static [RequiredIf],
    /// If the first is given, the others must be.
    pub required_by: &'static [(&'static str, &'static [&'static str])],
}

impl Relations {
    /// No relation at all.
    pub const NONE: Relations = Relations { mutually_exclusive: &[], required_if: &[], required_by: &[] };
}

/// How many entries a list may have.
#[derive(Clone, Copy, Debug)]
pub struct Most {
    /// So many.
    pub count: usize,
    /// What to do with more.
    pub remedy: &'static str,
}

impl Most {
    /// Of a list that has no limit of its own.
    pub const ANY: Most = Most { count: 10_000, remedy: "pass them in several tasks" };
}

/// One option.
#[derive(Clone, Copy, Debug)]
pub struct Opt {
    /// Its name.
    pub name: &'static str,
    /// Its type.
    pub kind: Kind,
    /// The type of a list's elements.
    pub elements: Option<Kind>,
    /// It must be given.
    pub required: bool,
    /// What it is when not given.
    pub default: Option<Preset>,
    /// The only values allowed, in the option's own type.
    pub choices: &'static [&'static str],
    /// The lowest and the highest value of a whole number, or of each of a list.
    pub range: Option<(i64, i64)>,
    /// The limit of a list, where it is not [`Most::ANY`].
    pub most: Option<Most>,
    /// Secret, known not to be secret, or not said.
    pub no_log: Option<bool>,
    /// Options of a mapping, or of each element of a list of mappings.
    pub options: &'static [Opt],
    /// In a list of mappings, the option that a plain word stands for.
    pub shorthand: Option<&'static str>,
    /// One paragraph an entry, in Ansible's markup.
    pub description: &'static [&'static str],
    /// The collection version that brought it, where not the module's own.
    pub version_added: Option<&'static str>,
}

impl Opt {
    /// An optional option without a default.
    #[must_use]
    pub const fn new(name: &'static str, kind: Kind, description: &'static [&'static str]) -> Opt {
        Opt {
            name,
            kind,
            elements: None,
            required: false,
            default: None,
            choices: &[],
            range: None,
            most: None,
            no_log: None,
            options: &[],
            shorthand: None,
            description,
            version_added: None,
        }
    }

    /// A list of such values.
    #[must_use]
    pub const fn list(self) -> Opt {
        Opt { kind: Kind::List, elements: Some(self.kind), ..self }
    }

    /// With the text, default, range and secrecy of an option that several modules have.
    ///
    /// # Panics
    /// That option has another type. In a table this is an error of the build.
    #[must_use]
    pub const fn like(self, shared: Opt) -> Opt {
        assert!(self.kind as u8 == shared.kind as u8, "the shared option has another type");
        let Opt { description, default, range, no_log, .. } = shared;
        Opt { description, default, range, no_log, ..self }
    }

    /// It must be given, unless it has a default.
    #[must_use]
    pub const fn required_without_default(self) -> Opt {
        Opt { required: self.default.is_none(), ..self }
    }

    /// It must be given.
    #[must_use]
    pub const fn required(self) -> Opt {
        Opt { required: true, ..self }
    }

    /// The default, as JSON text: `"60"`, `"true"`, `"[]"`. For text use `default_text`.
    #[must_use]
    pub const fn default(self, json: &'static str) -> Opt {
        Opt { default: Some(Preset::Json(json)), ..self }
    }

    /// The default of a text option, as it is.
    #[must_use]
    pub const fn default_text(self, text: &'static str) -> Opt {
        Opt { default: Some(Preset::Text(text)), ..self }
    }

    /// The only values allowed.
    #[must_use]
    pub const fn choices(self, choices: &'static [&'static str]) -> Opt {
        Opt { choices, ..self }
    }

    /// What a whole number, or each of a list, must be within. ansible-core has no such thing.
    #[must_use]
    pub const fn range(self, range: RangeInclusive<i64>) -> Opt {
        Opt { range: Some((*range.start(), *range.end())), ..self }
    }

    /// Returns the range that the documentation states. A range that admits every `u32` is enforced but not stated, because
    /// it is only the limit of the type.
    pub(crate) fn documented_range(&self) -> Option<(i64, i64)> {
        self.range.filter(|range| *range != (0, i64::from(u32::MAX)))
    }

    /// How many entries the list may have. ansible-core has no such thing.
    #[must_use]
    pub const fn most(self, most: Most) -> Opt {
        Opt { most: Some(most), ..self }
    }

    /// The value is a secret: never logged, never returned.
    #[must_use]
    pub const fn no_log(self) -> Opt {
        Opt { no_log: Some(true), ..self }
    }

    /// The name looks like a secret's and the value is not one.
    #[must_use]
    pub const fn not_secret(self) -> Opt {
        Opt { no_log: Some(false), ..self }
    }

    /// The type of a list's elements.
    #[must_use]
    pub const fn elements(self, kind: Kind) -> Opt {
        Opt { elements: Some(kind), ..self }
    }

    /// The options of a mapping, or of each mapping of a list.
    #[must_use]
    pub const fn options(self, options: &'static [Opt]) -> Opt {
        Opt { options, ..self }
    }

    /// An element of this list of mappings may be a word, which is the value of that option. ansible-core has no such thing.
    #[must_use]
    pub const fn shorthand(self, option: &'static str) -> Opt {
        Opt { shorthand: Some(option), ..self }
    }

    /// The collection version that brought the option.
    #[must_use]
    pub const fn version_added(self, version: &'static str) -> Opt {
        Opt { version_added: Some(version), ..self }
    }
}
