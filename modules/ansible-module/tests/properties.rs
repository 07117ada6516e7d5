//! Property tests. For any input, validation does not panic, no secret survives redaction, and validating twice changes
//! nothing.
//!
//! Set `PROPTEST_CASES=20000` for a more thorough run.

use ansible_module::convert::{convert, parse_literal};
use ansible_module::validate::validate;
use ansible_module::{Kind, Opt, Relations, RequiredIf, redact};
use proptest::prelude::*;
use serde_json::{Map, Value};

const KINDS: [Kind; 7] = [Kind::Str, Kind::Int, Kind::Float, Kind::Bool, Kind::List, Kind::Dict, Kind::Raw];

static OPTIONS: &[Opt] = &[
    Opt::new("name", Kind::Str, &[]).required(),
    Opt::new("count", Kind::Int, &[]).default("7"),
    Opt::new("mode", Kind::Str, &[]).choices(&["a", "on"]),
    Opt::new("token", Kind::Raw, &[]).no_log(),
    Opt::new("map", Kind::Dict, &[])
        .options(&[Opt::new("key", Kind::Str, &[]).no_log(), Opt::new("size", Kind::Int, &[]).default("2")]),
    Opt::new("list", Kind::List, &[]).elements(Kind::Dict).options(&[
        Opt::new("key", Kind::Str, &[]).no_log(),
        Opt::new("path", Kind::Str, &[]).default_text("/x"),
    ]),
];

const RELATIONS: Relations = Relations {
    mutually_exclusive: &[&["mode", "list"]],
    required_if: &[RequiredIf { option: "count", value: "7", requires: &["name", "mode"], any: true }],
    required_by: &[("mode", &["name"])],
};

/// Generates strings that are likely to be meaningful to one of the parsers.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        "\\PC{0,12}",
        any::<String>(),
        "[-+0-9._eExX \\t]{0,10}",
        "[{}\\[\\]()'\":,=\\\\ #0-9a-zrux\\n]{0,24}",
        "\\{'[a-z]': [-0-9.'\"a-z\\\\x]{0,8}\\}",
        Just("9".repeat(400)),
        Just("1e99999999999999999999".to_owned()),
        Just("1e-9223372036854775808".to_owned()),
        Just("1e999999999999".to_owned()),
    ]
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        text().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            proptest::collection::vec((text(), inner), 0..4)
                .prop_map(|pairs| Value::Object(pairs.into_iter().collect::<Map<_, _>>())),
        ]
    })
}

fn params() -> impl Strategy<Value = Map<String, Value>> {
    const NAMES: &[&str] = &["name", "count", "mode", "token", "map", "list", "key", "size", "other"];
    let fields = || proptest::collection::vec((proptest::sample::select(NAMES), value()), 0..5);
    let object = |pairs: Vec<(&str, Value)>| -> Map<String, Value> {
        pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    };
    (fields(), fields(), fields()).prop_map(move |(top, map, element)| {
        let mut params = object(top);
        if params.contains_key("map") {
            params.insert("map".to_owned(), Value::Object(object(map)));
        }
        if params.contains_key("list") {
            params.insert("list".to_owned(), Value::Array(vec![Value::Object(object(element))]));
        }
        params
    })
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::Object(map) => map.values().flat_map(texts).collect(),
        Value::Number(number) => vec![number.to_string()],
        Value::Bool(_) | Value::Null => Vec::new(),
    }
}

proptest! {
    #[test]
    fn conversion_is_idempotent_for_any_accepted_value(value in value()) {
        for kind in KINDS {
            if let Ok(converted) = convert(kind, &value) {
                prop_assert_eq!(convert(kind, &converted), Ok(converted), "{:?}", kind);
            }
        }
    }

    #[test]
    fn any_text_parses_to_valid_json_or_is_rejected(text in text()) {
        if let Some(value) = parse_literal(&text) {
            prop_assert!(serde_json::to_string(&value).is_ok());
        }
    }

    #[test]
    fn validation_is_idempotent_for_any_accepted_arguments(params in params()) {
        let checked = validate(OPTIONS, &RELATIONS, params);
        for option in OPTIONS {
            prop_assert!(checked.params.contains_key(option.name));
        }
        if checked.problems.is_empty() {
            let set_options = checked.params.iter().filter(|(name, value)| {
                OPTIONS.iter().any(|option| option.name == name.as_str()) && !value.is_null()
            });
            let set_options: Map<String, Value> = set_options.map(|(name, value)| (name.clone(), value.clone())).collect();
            // Defaults count as given in the second pass, so the relations could reject them.
            let second_pass = validate(OPTIONS, &Relations::NONE, set_options.clone());
            prop_assert_eq!(second_pass.problems, vec![]);
            for (name, value) in set_options {
                prop_assert_eq!(&second_pass.params[&name], &value);
            }
        }
    }

    #[test]
    fn no_secret_survives_redaction(params in params(), mut secrets in proptest::collection::vec("[a-z0-9]{3,8}", 1..4), surrounding in value()) {
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let mut value = Value::Array(vec![
            Value::Object(params),
            surrounding,
            Value::from(format!("-{}-", secrets.join(":"))),
            Value::from(secrets.concat()),
        ]);
        redact::remove_values(&mut value, &secrets);
        for text in texts(&value) {
            prop_assert!(!secrets.iter().any(|secret| text.contains(secret.as_str())), "{}", text);
        }
    }

    #[test]
    fn every_secret_in_accepted_arguments_is_collected(secret in "[a-z]{4,9}", nested in "[a-z]{4,9}") {
        let params = serde_json::json!({
            "name": "n", "mode": "a", "token": [1, {"deep": secret.clone()}], "map": {"key": nested.clone()},
        });
        let checked = validate(OPTIONS, &RELATIONS, params.as_object().cloned().unwrap_or_default());
        prop_assert_eq!(&checked.problems, &vec![]);
        prop_assert!(checked.secrets.contains(&secret) && checked.secrets.contains(&nested));
    }
}

#[test]
fn deeply_nested_literal_does_not_overflow_the_stack() {
    for open in ["{'a': ", "[", "((", "{1, "] {
        assert_eq!(parse_literal(&open.repeat(200_000)), None);
    }
    assert_eq!(parse_literal("[[[1]]]"), Some(serde_json::json!([[[1]]])));
}

#[test]
fn huge_exponent_does_not_exhaust_time_or_memory() {
    for text in ["1e999999999999", "1e-999999999999", "-1E+99999999", "1e9223372036854775807"] {
        assert!(convert(Kind::Int, &Value::from(text)).is_err(), "{text}");
    }
    assert_eq!(convert(Kind::Int, &Value::from("0e999999999999")), Ok(Value::from(0)));
    assert_eq!(convert(Kind::Int, &Value::from("1e15")), Ok(Value::from(1_000_000_000_000_000_u64)));
}
