//! The items that the derived code uses. They are not meant to be called directly.

pub use serde::{Serialize, Serializer};
use serde_json::Map;
pub use serde_json::{Value, json};

/// Collects the numbers of a struct's options.
#[must_use]
pub fn mapping(fields: Vec<(&str, Value)>) -> Value {
    fields.into_iter().collect()
}

/// Converts a result field. A value that cannot be serialised as JSON is replaced with an error message.
pub fn to_value<T: Serialize>(value: &T) -> Value {
    serde_json::to_value(value).unwrap_or_else(describe)
}

fn describe(error: serde_json::Error) -> Value {
    format!("cannot serialise the value as JSON: {error}").into()
}

/// Collects the fields of a result. A field without a value is omitted, and one without a key is flattened.
#[must_use]
pub fn merge(fields: &mut [(Option<&str>, Option<Value>)]) -> Map<String, Value> {
    let mut map = Map::new();
    for (key, value) in fields {
        match (*key, value.take()) {
            (Some(key), Some(value)) => drop(map.insert(key.to_owned(), value)),
            (None, Some(Value::Object(inner))) => map.extend(inner),
            _ => {}
        }
    }
    map
}
