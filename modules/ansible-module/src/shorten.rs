//! Keeps what a person reads of a result short: the middle of a very long list is left out, and counted. Other fields stay whole.

use serde_json::Value;

/// Bytes of a line from which it is shortened, and those that stay at its beginning and at its end, where the remedy is.
const LINE: Bounds = Bounds { most: 4000, first: 1000, last: 500 };
/// The same in lines of a failure's message, and in warnings.
const LINES: Bounds = Bounds { most: 200, first: 50, last: 10 };

struct Bounds {
    most: usize,
    first: usize,
    last: usize,
}

/// Comes after secrets are removed: half of one would not be found.
pub fn result(result: &mut Value) {
    let is_failed = result["failed"] == true;
    for field in ["msg", "shown"] {
        if let Some(Value::String(text)) = result.get_mut(field) {
            let lines = Vec::from_iter(text.split('\n').map(line));
            *text = if is_failed && field == "msg" { few(lines, "lines") } else { lines }.join("\n");
        }
    }
    if let Some(Value::Array(warnings)) = result.get_mut("warnings") {
        let texts = warnings.iter().filter_map(Value::as_str).map(line).collect();
        *warnings = few(texts, "warnings").into_iter().map(Value::String).collect();
    }
}

fn few(mut all: Vec<String>, what: &str) -> Vec<String> {
    if all.len() > LINES.most {
        let middle = LINES.first..all.len() - LINES.last;
        let note = format!("… {} more {what} …", middle.len());
        all.splice(middle, [note]);
    }
    all
}

/// A line that is no list stays as it is.
fn line(text: &str) -> String {
    let without_middle = |separator: &str| {
        let places = text.match_indices(separator).map(|(at, _)| at);
        let middle = Vec::from_iter(places.filter(|at| (LINE.first..text.len() - LINE.last).contains(at)));
        let (from, to) =
            middle.first().zip(middle.last()).filter(|(from, to)| *to - *from > text.len() / 2)?;
        Some(format!("{}{separator}… {} more …{}", &text[..*from], middle.len() - 1, &text[*to..]))
    };
    let shortened = (text.len() > LINE.most).then(|| ["; ", ", "].into_iter().find_map(without_middle));
    shortened.flatten().unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shortened(mut whole: Value) -> Value {
        result(&mut whole);
        whole
    }

    #[test]
    fn a_long_list_keeps_its_ends_and_its_remedy_and_counts_the_rest() {
        for (entry, separator) in [("vm:ü", ", "), ("add vm:ü to a, b and c", "; ")] {
            let text = format!("there is no {}: correct it; or go", [entry; 4000].join(separator));
            let result = shortened(json!({ "msg": text, "warnings": [text], "whole": text }));
            let msg = result["msg"].as_str().unwrap();
            assert!(msg.len() < 1600 && msg.ends_with(&format!("{entry}: correct it; or go")), "{msg}");
            let left_out: usize = msg
                .split("… ")
                .nth(1)
                .unwrap()
                .trim_end_matches(" more …")
                .split(' ')
                .next()
                .unwrap()
                .parse()
                .unwrap();
            assert_eq!(msg.matches(entry).count() + left_out, 4000);
            assert_eq!((&result["warnings"][0], &result["whole"]), (&result["msg"], &json!(text)));
        }
    }

    #[test]
    fn many_lines_go_only_from_the_message_of_a_failure() {
        let lines = Vec::from_iter((1..=1000).map(|number| number.to_string()));
        let failed = shortened(json!({ "failed": true, "msg": lines.join("\n"), "warnings": lines }));
        assert!(failed["msg"].as_str().unwrap().contains("\n50\n… 940 more lines …\n991\n"), "{failed}");
        assert_eq!(failed["warnings"][50], "… 940 more warnings …");
        for same in [
            json!({ "msg": lines.join("\n") }),
            json!({ "failed": true, "shown": lines.join("\n") }),
            json!({ "failed": true, "msg": "x".repeat(9000) }),
        ] {
            assert_eq!(shortened(same.clone()), same);
        }
    }
}
