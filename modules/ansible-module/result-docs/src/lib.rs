//! The documentation of the types that appear in a module's result. It is plain data without any part of the module
//! protocol, so every crate may use it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub use ansible_module_derive::Documented;
use serde_json::{Map, Value};

/// A type that can appear in a module's result.
///
/// Derive it, together with `Serialize`, for a struct. Each field's doc comment becomes its description in the module's
/// documentation, so it is written for users, in Ansible's markup. serde's `rename`, `skip` and `flatten` are honoured.
///
/// | `#[result(…)]` | Meaning |
/// |---|---|
/// | `returned = "on refusal"` | when the field is returned, if not always |
/// | `sample = 3`, `"text"`, `["a"]` | an example; for a field that is not a string, a string is read as JSON |
/// | `version_added = "1.3.0"` | the collection version that added the field |
/// | `internal` | omits the field from the documentation, because it is a former name or only the roles need it |
/// | `kind = Dict` | the [`Kind`] of a type that does not implement this trait, or of the elements of a `Vec` of it |
/// | `like = Vec<Entry>` | the type whose documentation applies, for JSON that is passed on unparsed |
pub trait Documented {
    /// The corresponding Ansible type.
    const KIND: Kind;
    /// The element type, if the type is a list.
    const ELEMENTS: Option<Kind> = None;
    /// The fields of a struct, or of each struct in a list.
    const FIELDS: &'static [Field] = &[];
}

/// The documentation of one field of a result.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The key in the result, or `None` if the fields in `contains` take this field's place.
    pub name: Option<&'static str>,
    /// Whether the documentation omits the field.
    pub is_internal: bool,
    /// The type of the value.
    pub kind: Kind,
    /// The element type, if the value is a list.
    pub elements: Option<Kind>,
    /// The description, with one paragraph per entry.
    pub description: &'static [&'static str],
    /// When the value is returned, if not always.
    pub returned: Option<&'static str>,
    /// An example: the text of a string, and JSON for any other type.
    pub sample: Option<&'static str>,
    /// The fields of a mapping, or of each mapping in a list.
    pub contains: &'static [Field],
    /// The collection version that added the value, if it differs from the module's.
    pub version_added: Option<&'static str>,
}

impl Field {
    /// Creates a field of type `T` without a name or description.
    #[must_use]
    pub const fn of<T: Documented>() -> Field {
        Field {
            name: None,
            is_internal: false,
            kind: T::KIND,
            elements: T::ELEMENTS,
            description: &[],
            returned: None,
            sample: None,
            contains: T::FIELDS,
            version_added: None,
        }
    }

    /// Returns the fields by name, with each flattened struct replaced by its own fields.
    #[must_use]
    pub fn by_name(fields: &[Field]) -> Vec<(&'static str, Field)> {
        let mut named = Vec::new();
        for field in fields {
            match field.name {
                Some(name) => named.push((name, *field)),
                None => named.extend(Self::by_name(field.contains).into_iter().map(|(name, inner)| {
                    let is_internal = inner.is_internal || field.is_internal;
                    (name, Field { returned: inner.returned.or(field.returned), is_internal, ..inner })
                })),
            }
        }
        named
    }
}

/// The type of an option or a result field, as specified by `type:` and `elements:` in Ansible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string. Any other value is converted as by Python's `str`.
    Str,
    /// An integer that fits in 64 bits.
    Int,
    /// A floating-point number.
    Float,
    /// A boolean, or one of the strings that Ansible accepts as a boolean.
    Bool,
    /// A list, or a comma-separated string.
    List,
    /// A mapping, or a string that contains one as JSON, as a Python literal or as `key=value` pairs.
    Dict,
    /// Any value, passed through unchanged.
    Raw,
}

impl Kind {
    /// Returns Ansible's name for the type.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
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

macro_rules! kinds {
    ($($kind:ident: $($type:ty),*;)*) => {$($(
        impl Documented for $type {
            const KIND: Kind = Kind::$kind;
        }
    )*)*};
}

kinds! {
    Str: String, &str, IpAddr;
    Int: u8, u16, u32, u64, usize;
    Float: f64;
    Bool: bool;
    Dict: Map<String, Value>, ();
    Raw: Value;
}

impl<K, V> Documented for BTreeMap<K, V> {
    const KIND: Kind = Kind::Dict;
}

impl<T: Documented> Documented for BTreeSet<T> {
    const KIND: Kind = Kind::List;
    const ELEMENTS: Option<Kind> = Some(T::KIND);
}

impl<T: Documented> Documented for Vec<T> {
    const KIND: Kind = Kind::List;
    const ELEMENTS: Option<Kind> = Some(T::KIND);
    const FIELDS: &'static [Field] = T::FIELDS;
}
