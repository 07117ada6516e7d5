//! Tests that a result and its documentation are derived from the same struct.

use ansible_module::{Documented, Failure, Field, Outcome, Returns};
use serde::Serialize;
use serde_json::{Value, json};

#[derive(Default, Returns)]
#[result(shared = Timing)]
struct Output {
    /// Null if unknown.
    nullable: Option<u32>,
    /// Absent or null.
    #[result(returned = "on request")]
    conditional: Option<Option<u32>>,
    #[result(flatten, returned = "with a member")]
    member: Option<Member>,
}

#[derive(Returns)]
struct Timing {
    /// The duration.
    elapsed: f64,
}

#[derive(Serialize, Documented)]
struct Member {
    /// The name.
    #[serde(rename = "node")]
    name: String,
    #[serde(skip)]
    _private: (),
}

#[test]
fn none_is_null_unless_the_field_is_conditional() {
    let outcome = Outcome::unchanged("").returning(Output::default());
    assert_eq!(Value::from(outcome.fields()), json!({"nullable": null}));
    let outcome = outcome.returning(Output { conditional: Some(None), ..Output::default() });
    assert_eq!(Value::from(outcome.fields()), json!({"nullable": null, "conditional": null}));
}

#[test]
fn failure_has_the_flattened_and_the_shared_fields() {
    let member = Some(Member { name: "a".to_owned(), _private: () });
    let mut failure = Failure::new("").returning(Output { nullable: Some(1), conditional: None, member });
    failure.shared = Some(Box::new(Timing { elapsed: 0.5 }));
    assert_eq!(Value::from(failure.fields()), json!({"nullable": 1, "node": "a", "elapsed": 0.5}));
}

#[test]
fn documentation_has_the_keys_of_the_json() {
    let documented = Field::by_name(Output::FIELDS).into_iter();
    let documented = documented.map(|(name, field)| (name, field.kind.as_str(), field.returned));
    assert_eq!(
        documented.collect::<Vec<_>>(),
        [
            ("nullable", "int", None),
            ("conditional", "int", Some("on request")),
            ("node", "str", Some("with a member"))
        ]
    );
}
