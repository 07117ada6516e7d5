//! Keeps the human-readable fields of a result short by replacing the middle of a very long list with a count. Other
//! fields are left intact.

use serde_json::Value;

/// The length in bytes above which a line is shortened, and how many bytes are kept at its start and at its end. The
/// end is kept because it holds the remedy.
const LINE_BYTES: Bounds = Bounds { max: 4000, first: 1000, last: 500 };
/// The corresponding limits for the number of lines in a failure message and for the number of warnings.
const LINE_COUNT: Bounds = Bounds { max: 200, first: 50, last: 10 };

struct Bounds {
    max: usize,
    first: usize,
    last: usize,
}

/// Shortens a result. Call it after redaction, because a partly removed secret would no longer be recognised.
pub fn result(result: &mut Value) {
    let is_failed = result["failed"] == true;
    for field in ["msg", "shown"] {
        if let Some(Value::String(text)) = result.get_mut(field) {
            let lines: Vec<_> = text.split('\n').map(shorten_line).collect();
            *text = if is_failed && field == "msg" { shorten_list(lines, "lines") } else { lines }.join("\n");
        }
    }
    if let Some(Value::Array(warnings)) = result.get_mut("warnings") {
        let texts = warnings.iter().filter_map(Value::as_str).map(shorten_line).collect();
        *warnings = shorten_list(texts, "warnings").into_iter().map(Value::String).collect();
    }
}

fn shorten_list(mut entries: Vec<String>, noun: &str) -> Vec<String> {
    if entries.len() > LINE_COUNT.max {
        let middle = LINE_COUNT.first..entries.len() - LINE_COUNT.last;
        let note = format!("… {} more {noun} …", middle.len());
        entries.splice(middle, [note]);
    }
    entries
}

/// Shortens a long line that contains a list. Any other line is returned unchanged.
fn shorten_line(text: &str) -> String {
    let without_middle = |separator: &str| {
        let positions = text.match_indices(separator).map(|(position, _)| position);
        let middle: Vec<_> = positions
            .filter(|position| (LINE_BYTES.first..text.len() - LINE_BYTES.last).contains(position))
            .collect();
        let (start, end) =
            middle.first().zip(middle.last()).filter(|(start, end)| *end - *start > text.len() / 2)?;
        Some(format!("{}{separator}… {} more …{}", &text[..*start], middle.len() - 1, &text[*end..]))
    };
    let shortened = (text.len() > LINE_BYTES.max).then(|| ["; ", ", "].into_iter().find_map(without_middle));
    shortened.flatten().unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shortened(mut value: Value) -> Value {
        result(&mut value);
        value
    }

    #[test]
    fn long_list_keeps_both_ends_and_the_remedy_and_counts_omitted_entries() {
        for (entry, separator) in [("vm:ü", ", "), ("add vm:ü to a, b and c", "; ")] {
            let text = format!("there is no {}: correct it; or go", [entry; 4000].join(separator));
            let result = shortened(json!({ "msg": text, "warnings": [text], "whole": text }));
            let msg = result["msg"].as_str().unwrap();
            assert!(msg.len() < 1600 && msg.ends_with(&format!("{entry}: correct it; or go")), "{msg}");
            let omitted: usize = msg
                .split("… ")
                .nth(1)
                .unwrap()
                .trim_end_matches(" more …")
                .split(' ')
                .next()
                .unwrap()
                .parse()
                .unwrap();
            assert_eq!(msg.matches(entry).count() + omitted, 4000);
            assert_eq!((&result["warnings"][0], &result["whole"]), (&result["msg"], &json!(text)));
        }
    }

    #[test]
    fn lines_are_omitted_only_from_failure_messages_and_warnings() {
        let lines: Vec<_> = (1..=1000).map(|number| number.to_string()).collect();
        let failed = shortened(json!({ "failed": true, "msg": lines.join("\n"), "warnings": lines }));
        assert!(failed["msg"].as_str().unwrap().contains("\n50\n… 940 more lines …\n991\n"), "{failed}");
        assert_eq!(failed["warnings"][50], "… 940 more warnings …");
        for unchanged in [
            json!({ "msg": lines.join("\n") }),
            json!({ "failed": true, "shown": lines.join("\n") }),
            json!({ "failed": true, "msg": "x".repeat(9000) }),
        ] {
            assert_eq!(shortened(unchanged.clone()), unchanged);
        }
    }
}
