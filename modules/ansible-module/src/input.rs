//! The arguments as they come: a file or standard input, one JSON object.
//!
//! Broken, truncated, huge, deeply nested or non-UTF-8 input is refused with what is wrong. The text is never
//! quoted: it may hold secrets.

use std::fs::File;
use std::io::Read;

use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::outcome::Failure;

/// The limit of a task's arguments as JSON: more than any that make sense, and little enough to hold.
pub const MOST_BYTES: u64 = 32 * 1024 * 1024;
/// The limit of the values in them. A value of two bytes takes a hundred times as much memory.
pub const MOST_VALUES: usize = 1_000_000;

/// Reads the arguments from a file, or from standard input with `-`.
pub fn read(source: &str) -> Result<Map<String, Value>, Failure> {
    let mut bytes = Zeroizing::new(Vec::new());
    let read = if source == "-" {
        std::io::stdin().lock().take(MOST_BYTES + 1).read_to_end(&mut bytes)
    } else {
        File::open(source).and_then(|file| file.take(MOST_BYTES + 1).read_to_end(&mut bytes))
    };
    let place = if source == "-" { "standard input".to_owned() } else { format!("file {source:?}") };
    read.map_err(|error| Failure::new(format!("cannot read the module's arguments from {place}: {error}")))?;
    parse(&bytes, &place)
}

/// The arguments in a text.
pub fn parse(bytes: &[u8], place: &str) -> Result<Map<String, Value>, Failure> {
    let fail = |why: &str| Failure::new(format!("cannot use the module's arguments from {place}: {why}"));
    if bytes.len() as u64 > MOST_BYTES {
        return Err(fail(&format!("more than {} MiB: hand over less", MOST_BYTES >> 20)));
    }
    if values_in(bytes) > MOST_VALUES {
        return Err(fail(&format!("more than {MOST_VALUES} values: hand over less")));
    }
    let text = std::str::from_utf8(bytes)
        .map_err(|error| fail(&format!("not UTF-8 from byte {} on", error.valid_up_to())))?;
    if text.trim().is_empty() {
        return Err(fail("empty: a JSON object is needed"));
    }
    let value: Value = serde_json::from_str(text).map_err(|error| {
        fail(&format!(
            "{} at line {} column {}",
            match error.classify() {
                serde_json::error::Category::Eof => "the JSON text ends early",
                // The reader's limit is 128 levels, which keeps the stack safe.
                _ if error.to_string().starts_with("recursion limit") => "JSON nested too deeply",
                _ => "invalid JSON",
            },
            error.line(),
            error.column()
        ))
    })?;
    match value {
        Value::Object(mut map) => match map.remove("ANSIBLE_MODULE_ARGS") {
            Some(Value::Object(inner)) => Ok(inner),
            Some(_) => Err(fail("ANSIBLE_MODULE_ARGS is no JSON object")),
            None => Ok(map),
        },
        other => Err(fail(&format!("a JSON object is needed, not a {}", crate::python::type_name(&other)))),
    }
}

/// Counts without building them: each value but the outermost follows a comma or a bracket.
fn values_in(json: &[u8]) -> usize {
    let (mut count, mut is_in_text, mut is_escaped) = (0, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_text = !is_in_text,
            b',' | b'[' | b'{' if !is_in_text => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_values_are_refused_and_commas_in_a_text_are_none() {
        let many = "0,".repeat(MOST_VALUES);
        let refused = parse(format!(r#"{{"a": "\\", "b": [{many}0]}}"#).as_bytes(), "here").unwrap_err();
        assert!(refused.msg.ends_with("more than 1000000 values: hand over less"), "{}", refused.msg);
        assert_eq!(parse(format!(r#"{{"a": "\"{many}"}}"#).as_bytes(), "here").unwrap().len(), 1);
    }
}
