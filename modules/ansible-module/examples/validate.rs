//! Runs argument validation as a filter, for comparison with ansible-core. It reads one case per line and writes one
//! result per line.
//!
//! - Input: `{"argument_spec": {…}, "mutually_exclusive": …, …, "params": {…}}` in Ansible's own notation.
//! - Output: `{"ok", "params", "errors": [[class, text]], "secrets", "masked"}`.

use std::io::{BufRead, Write};

use ansible_module::validate::validate;
use ansible_module::{DefaultValue, Kind, Opt, Relations, RequiredIf, redact};
use serde_json::{Map, Value, json};

fn main() -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    for line in std::io::stdin().lock().lines() {
        let case: Map<String, Value> = serde_json::from_str(&line?)?;
        let options = options(&case["argument_spec"]);
        let relations = relations(&case);
        let params = case["params"].as_object().cloned().unwrap_or_default();
        let checked = validate(options, &relations, params);
        let mut secrets = checked.secrets.clone();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let mut masked = Value::Object(checked.params.clone());
        redact::remove_values(&mut masked, &secrets);
        let errors: Vec<Value> = checked
            .problems
            .iter()
            .map(|problem| json!([format!("{:?}", problem.class), problem.msg]))
            .collect();
        let result = json!({
            "ok": errors.is_empty(),
            "params": checked.params,
            "errors": errors,
            "secrets": secrets,
            "masked": masked,
        });
        writeln!(out, "{result}")?;
    }
    Ok(())
}

fn options(spec: &Value) -> &'static [Opt] {
    let options = spec.as_object().into_iter().flatten();
    Vec::leak(options.map(|(name, spec)| option(name, spec)).collect())
}

fn option(name: &str, spec: &Value) -> Opt {
    let text = |key: &str| spec.get(key).map(leak_text);
    Opt {
        aliases: strings(spec.get("aliases")),
        elements: text("elements").map(kind),
        required: spec.get("required") == Some(&Value::Bool(true)),
        default: spec.get("default").map(|value| DefaultValue::Json(leak(value.to_string()))),
        choices: strings(spec.get("choices")),
        no_log: spec.get("no_log").and_then(Value::as_bool),
        options: spec.get("options").map_or(&[], options),
        ..Opt::new(leak(name.to_owned()), text("type").map_or(Kind::Str, kind), &[])
    }
}

fn relations(spec: &Map<String, Value>) -> Relations {
    let groups = |key: &str| -> &'static [_] {
        Vec::leak(list(spec.get(key)).map(|group| strings(Some(group))).collect())
    };
    let rules = list(spec.get("required_if")).map(|rule| RequiredIf {
        option: leak_text(&rule[0]),
        value: leak_text(&rule[1]),
        requires: strings(rule.get(2)),
        any: rule.get(3) == Some(&Value::Bool(true)),
    });
    let required_by = spec.get("required_by").and_then(Value::as_object).into_iter().flatten();
    Relations {
        mutually_exclusive: groups("mutually_exclusive"),
        required_if: Vec::leak(rules.collect()),
        required_by: Vec::leak(
            required_by.map(|(name, list)| (leak(name.clone()), strings(Some(list)))).collect(),
        ),
    }
}

fn list(value: Option<&Value>) -> impl Iterator<Item = &Value> {
    value.and_then(Value::as_array).into_iter().flatten()
}

fn strings(value: Option<&Value>) -> &'static [&'static str] {
    Vec::leak(list(value).map(leak_text).collect())
}

/// Returns a string unchanged and any other value as JSON text, which is how a spec stores numbers and booleans.
fn leak_text(value: &Value) -> &'static str {
    leak(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

fn leak(text: String) -> &'static str {
    String::leak(text)
}

fn kind(name: &str) -> Kind {
    const KINDS: [Kind; 7] =
        [Kind::Str, Kind::Int, Kind::Float, Kind::Bool, Kind::List, Kind::Dict, Kind::Raw];
    KINDS.into_iter().find(|kind| kind.as_str() == name).expect("the case should specify a known type")
}
