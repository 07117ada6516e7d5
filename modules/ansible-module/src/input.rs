//! Reads the raw module arguments, a single JSON object, from a file or standard input.
//!
//! Malformed, truncated, oversized, deeply nested or non-UTF-8 input is rejected with a description of the problem.
//! Errors never quote the input, because it may contain secrets.

use std::fs::File;
use std::io::Read;

use anyhow::anyhow;
use serde_json::{Map, Value};
use zeroize::Zeroizing;

/// Maximum size of a task's arguments as JSON: larger than any reasonable input, but small enough to fit in memory.
pub const MAX_INPUT_BYTES: u64 = 32 * 1024 * 1024;
/// Maximum number of JSON values in a task's arguments. A two-byte value takes a hundred times as much memory once
/// parsed.
pub const MAX_INPUT_VALUES: usize = 1_000_000;

/// Reads the arguments from the file `source`, or from standard input if `source` is `-`.
pub fn read(source: &str) -> anyhow::Result<Map<String, Value>> {
    let mut bytes = Zeroizing::new(Vec::new());
    let read_result = if source == "-" {
        std::io::stdin().lock().take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes)
    } else {
        File::open(source).and_then(|file| file.take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes))
    };
    let origin = if source == "-" { "standard input".to_owned() } else { format!("file {source:?}") };
    read_result.map_err(|error| anyhow!("cannot read the module arguments from {origin}: {error}"))?;
    parse(&bytes, &origin)
}

/// Parses the arguments. `origin` describes where they came from, for error messages.
pub fn parse(bytes: &[u8], origin: &str) -> anyhow::Result<Map<String, Value>> {
    let fail = |reason: &str| anyhow!("cannot parse the module arguments from {origin}: {reason}");
    if bytes.len() as u64 > MAX_INPUT_BYTES {
        return Err(fail(&format!("the input is larger than {} MiB: pass less data", MAX_INPUT_BYTES >> 20)));
    }
    if count_values(bytes) > MAX_INPUT_VALUES {
        return Err(fail(&format!("the input has more than {MAX_INPUT_VALUES} values: pass less data")));
    }
    let text = std::str::from_utf8(bytes)
        .map_err(|error| fail(&format!("invalid UTF-8 at byte {}", error.valid_up_to())))?;
    if text.trim().is_empty() {
        return Err(fail("the input is empty: expected a JSON object"));
    }
    let value: Value = serde_json::from_str(text).map_err(|error| {
        fail(&format!(
            "{} at line {} column {}",
            match error.classify() {
                serde_json::error::Category::Eof => "unexpected end of JSON",
                // The parser allows at most 128 levels, which prevents a stack overflow.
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
            Some(_) => Err(fail("ANSIBLE_MODULE_ARGS is not a JSON object")),
            None => Ok(map),
        },
        other => Err(fail(&format!(
            "expected a JSON object, found a value of type {}",
            crate::python::type_name(&other)
        ))),
    }
}

/// Counts the JSON values without parsing them. Every value except the outermost follows a comma or an opening bracket.
fn count_values(json: &[u8]) -> usize {
    let (mut count, mut is_in_string, mut is_escaped) = (0, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_values_are_rejected_but_commas_in_strings_are_not_counted() {
        let many_values = "0,".repeat(MAX_INPUT_VALUES);
        let failure =
            parse(format!(r#"{{"a": "\\", "b": [{many_values}0]}}"#).as_bytes(), "here").unwrap_err();
        assert!(failure.to_string().ends_with("more than 1000000 values: pass less data"), "{failure}");
        assert_eq!(parse(format!(r#"{{"a": "\"{many_values}"}}"#).as_bytes(), "here").unwrap().len(), 1);
    }
}
