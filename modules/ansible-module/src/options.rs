//! Options as the fields of a struct: the traits behind `#[derive(Options)]` and `#[derive(Choices)]`.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use crate::outcome::Failure;
use crate::spec::{Kind, Opt};
use crate::validate::out_of_range;

/// A struct whose fields are the options of a module, or the suboptions of an option.
///
/// ```
/// use ansible_module::{Choices, Options};
///
/// #[derive(serde::Deserialize, Options)]
/// struct Args {
///     /// Whether the file is there.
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
/// The field's name is the option's, and its doc comment the description. A `Vec` is a list. An option is required unless it
/// is an `Option` or has a default. [`OptionType`] gives the rest of its type.
///
/// To rename a choice, rename its variant and keep the former value as `#[serde(alias = "former")]`. Both values are then
/// choices. A [`crate::RequiredIf`] compares the value as it was given, so it needs a rule for each.
///
/// | `#[option(…)]` | says |
/// |---|---|
/// | `default = 60`, `"text"`, `[22, 80]` | its default |
/// | `range = 10..=3600` | what the number, or each of a list, must be within |
/// | `most = LIMIT` | the [`crate::Most`] entries of a list |
/// | `no_log`, `not_secret`, `shorthand = "name"`, `version_added = "1.1.0"` | what these builders of [`Opt`] say |
/// | `like = SHARED` | text, default, range and secrecy are those of this `Opt`, which several modules have |
///
/// A type of another crate can't be an [`OptionType`]. These describe it, or the elements of a list of it:
///
/// | `#[option(…)]` | it is |
/// |---|---|
/// | `choices = ["a", "b"]` | one of these words |
/// | `options = TABLE` | a mapping with these suboptions; `check_ranges` sees its numbers through `Serialize` |
/// | `kind = Dict` | of this [`Kind`]; `check_ranges` does not look into it, even beside `options` |
pub trait Options: OptionType + DeserializeOwned {
    /// The table, in the order of the fields.
    const OPTIONS: &'static [Opt];

    /// Tells each [`OrDefault`] whether it is among the options that were given.
    fn note_given(&mut self, given: &[String]);

    /// For arguments that a program made; those of a task have passed the argument check.
    ///
    /// # Errors
    /// A number is out of its range, in the words of the argument check.
    fn check_ranges(&self) -> Result<(), Failure> {
        let fault = self.numbers().as_object().and_then(|numbers| out_of_range(Self::OPTIONS, numbers));
        fault.map_or(Ok(()), |fault| Err(Failure::new(fault)))
    }
}

/// A type that an option, or an element of a list, can have.
pub trait OptionType {
    /// What Ansible calls it.
    const KIND: Kind;
    /// The only values that it has.
    const CHOICES: &'static [&'static str] = &[];
    /// Its fields.
    const SUBOPTIONS: &'static [Opt] = &[];

    /// The value with nothing but its whole numbers.
    fn numbers(&self) -> Value {
        Value::Null
    }
}

/// The value of an option with a default, for a module that does less, or something else, where nobody asked for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrDefault<T> {
    /// What was given, or else the default.
    pub value: T,
    /// It was given, even if it equals the default.
    pub is_given: bool,
}

impl<T> OrDefault<T> {
    /// Returns the value if it was given, and otherwise `fallback`, such as the value of the option's former name.
    #[must_use]
    pub fn given_or(self, fallback: T) -> T {
        if self.is_given { self.value } else { fallback }
    }
}

impl<T> From<T> for OrDefault<T> {
    fn from(value: T) -> Self {
        Self { value, is_given: true }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OrDefault<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Self::from)
    }
}

macro_rules! whole_numbers {
    ($($number:ty),*) => {$(
        impl OptionType for $number {
            const KIND: Kind = Kind::Int;

            fn numbers(&self) -> Value {
                Value::from(*self)
            }
        }
    )*};
}
whole_numbers!(u8, u16, u32, u64, usize, i64);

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

impl<T: OptionType> OptionType for OrDefault<T> {
    const KIND: Kind = T::KIND;

    fn numbers(&self) -> Value {
        self.value.numbers()
    }
}

/// What the derived code calls.
#[doc(hidden)]
pub mod derived {
    pub use serde_json::{Value, json};

    #[must_use]
    pub fn mapping(fields: Vec<(&str, Value)>) -> Value {
        fields.into_iter().collect()
    }
}

impl Opt {
    /// An option of a type that describes itself.
    #[must_use]
    pub const fn of<T: OptionType>(name: &'static str, description: &'static [&'static str]) -> Opt {
        Opt::new(name, T::KIND, description).choices(T::CHOICES).options(T::SUBOPTIONS)
    }
}
