//! The traits behind `#[derive(Options)]` and `#[derive(Choices)]`, which define options as the fields of a struct.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::spec::{Kind, Opt};
use crate::validate::out_of_range;

/// A struct whose fields are the options of a module, or the suboptions of an option.
///
/// ```
/// use ansible_module::{Choices, Options};
///
/// #[derive(serde::Deserialize, Options)]
/// struct Args {
///     /// Whether the file should exist.
///     state: State,
///     /// Seconds to wait.
///     ///
///     /// A second paragraph.
///     #[option(default = 60, range = 10..=3600)]
///     timeout: u64,
/// }
///
/// #[derive(serde::Deserialize, Choices)]
/// #[serde(rename_all = "snake_case")]
/// enum State {
///     Present,
///     Absent,
/// }
///
/// assert_eq!(Args::OPTIONS[0].choices, ["present", "absent"]);
/// ```
///
/// The field name becomes the option name, and the doc comment becomes its description. A `Vec` is a list. An option is
/// required unless it is an `Option` or has a default. The rest of its type information comes from [`OptionType`].
///
/// To rename a choice, rename its variant and keep the former value as `#[serde(alias = "former")]`. Both values are
/// then accepted. A [`crate::RequiredIf`] compares the value as it was given, so it needs a rule for each. The
/// documentation omits former values, and variants with `#[option(internal)]`.
///
/// | `#[option(…)]` | Meaning |
/// |---|---|
/// | `default = 60`, `"text"`, `[22, 80]` | the default value |
/// | `range = 10..=3600` | the allowed range of the number, or of each number in a list |
/// | `max_items = LIMIT` | the maximum length of a list, as a [`crate::ListLimit`] |
/// | `no_log`, `not_secret`, `shorthand = "name"`, `version_added = "1.1.0"` | see the [`Opt`] builder of that name |
/// | `aliases = &["former"]` | the former names of a renamed option |
/// | `internal` | omits the option from the documentation |
/// | `like = SHARED` | copies the description, default, range and `no_log` from an `Opt` that several modules share |
///
/// A type from another crate cannot implement [`OptionType`]. Use these attributes to describe such a type, or the
/// elements of a list of it:
///
/// | `#[option(…)]` | Type |
/// |---|---|
/// | `choices = ["a", "b"]` | one of these strings |
/// | `options = TABLE` | a mapping with these suboptions; `check_ranges` reads its numbers through `Serialize` |
/// | `kind = Dict` | this [`Kind`]; `check_ranges` skips the value, even if `options` is also set |
pub trait Options: OptionType + DeserializeOwned {
    /// The option table, in field order.
    const OPTIONS: &'static [Opt];

    /// Checks the ranges of arguments that were built in code. A task's arguments have already been validated.
    ///
    /// # Errors
    /// Fails if a number is out of range, with the same message as argument validation.
    fn check_ranges(&self) -> anyhow::Result<()> {
        let problem = self.numbers().as_object().and_then(|numbers| out_of_range(Self::OPTIONS, numbers));
        problem.map_or(Ok(()), |problem| Err(anyhow::Error::msg(problem)))
    }
}

/// A type that can be used for an option or for the elements of a list.
pub trait OptionType {
    /// The corresponding Ansible type.
    const KIND: Kind;
    /// The allowed values, or an empty list if any value is allowed.
    const CHOICES: &'static [&'static str] = &[];
    /// The allowed values that the documentation omits.
    const INTERNAL_CHOICES: &'static [&'static str] = &[];
    /// The suboptions, if the type is a struct.
    const SUBOPTIONS: &'static [Opt] = &[];

    /// Returns the integers in the value, in their original structure, for range checks.
    fn numbers(&self) -> Value {
        Value::Null
    }
}

macro_rules! integer_options {
    ($($number:ty),*) => {$(
        impl OptionType for $number {
            const KIND: Kind = Kind::Int;

            fn numbers(&self) -> Value {
                Value::from(*self)
            }
        }
    )*};
}
integer_options!(u8, u16, u32, u64, usize, i64);

impl OptionType for String {
    const KIND: Kind = Kind::Str;
}

impl OptionType for bool {
    const KIND: Kind = Kind::Bool;
}

impl OptionType for Value {
    const KIND: Kind = Kind::Raw;
}

impl OptionType for Map<String, Value> {
    const KIND: Kind = Kind::Dict;
}

impl<T> OptionType for BTreeMap<String, T> {
    const KIND: Kind = Kind::Dict;
}

impl<T: OptionType> OptionType for Vec<T> {
    const KIND: Kind = Kind::List;

    fn numbers(&self) -> Value {
        self.iter().map(T::numbers).collect()
    }
}

impl<T: OptionType> OptionType for Option<T> {
    const KIND: Kind = T::KIND;

    fn numbers(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::numbers)
    }
}

impl Opt {
    /// Creates an option whose Ansible type, choices and suboptions are taken from `T`.
    #[must_use]
    pub const fn of<T: OptionType>(name: &'static str, description: &'static [&'static str]) -> Opt {
        let option = Opt::new(name, T::KIND, description).choices(T::CHOICES).options(T::SUBOPTIONS);
        Opt { internal_choices: T::INTERNAL_CHOICES, ..option }
    }
}
