//! Tests the option tables derived from structs, and their range checks.

use ansible_module::argspec::argument_spec;
use ansible_module::validate::validate;
use ansible_module::{Choices, Kind, Opt, Options, Relations, Spec};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const COUNT: Opt = Opt::new("count", Kind::Int, &["How many."]).default("3").range(1..=9);
const LINK: &[Opt] = &[Opt::new("priority", Kind::Int, &["The priority of the link."]).range(0..=255)];

#[derive(Deserialize, Options)]
struct Args {
    /// The type. This paragraph
    /// has two lines.
    ///
    /// More.
    r#type: Type,
    #[option(like = COUNT)]
    count: u8,
    /// Ports.
    #[option(default = [22, 80], range = 1..=65535)]
    ports: Vec<u32>,
    /// A secret.
    #[option(no_log)]
    key: Option<String>,
    /// Hosts.
    #[option(default = [])]
    hosts: Vec<Host>,
}

#[derive(Deserialize, Choices)]
#[serde(rename_all = "snake_case")]
enum Type {
    Plain,
    BestEffort,
}

#[derive(Deserialize, Options)]
struct Host {
    /// The host's links.
    #[option(options = LINK)]
    links: Option<Vec<Link>>,
    /// The result of another module.
    #[option(kind = Dict)]
    #[expect(dead_code, reason = "only the derived option is tested")]
    info: Option<Value>,
}

#[derive(Deserialize, Serialize)]
struct Link {
    priority: Option<u32>,
}

#[test]
fn struct_fields_become_options() {
    let spec = argument_spec(&Spec { options: Args::OPTIONS, ..Spec::new("m", "", &[]) });
    let links = json!({"type": "list", "elements": "dict", "options": {"priority": {"type": "int"}}});
    let expected = json!({
        "type": {"type": "str", "required": true, "choices": ["plain", "best_effort"]},
        "count": {"type": "int", "default": 3},
        "ports": {"type": "list", "elements": "int", "default": [22, 80]},
        "key": {"type": "str", "no_log": true},
        "hosts": {"type": "list", "elements": "dict", "default": [], "options": {"links": links, "info": {"type": "dict"}}},
    });
    assert_eq!(spec["argument_spec"], expected);
    assert_eq!(Args::OPTIONS[0].description, ["The type. This paragraph has two lines.", "More."]);
    assert_eq!(Args::OPTIONS[1].description, ["How many."]);
}

#[test]
fn variant_alias_is_an_equivalent_choice() {
    #[derive(Deserialize, Options)]
    struct Renamed {
        /// The desired state.
        state: State,
    }

    #[derive(Debug, Deserialize, Choices, PartialEq)]
    #[serde(rename_all = "snake_case")]
    enum State {
        #[serde(alias = "claimed")]
        Locked,
        Absent,
    }

    assert_eq!(Renamed::OPTIONS[0].choices, ["locked", "absent", "claimed"]);
    for value in ["locked", "claimed"] {
        let args = json!({"state": value}).as_object().cloned().unwrap_or_default();
        let checked = validate(Renamed::OPTIONS, &Relations::NONE, args);
        assert!(checked.problems.is_empty(), "{:?}", checked.problems);
        let typed = Renamed::deserialize(&checked.params).expect("the arguments should match their type");
        assert_eq!(typed.state, State::Locked);
    }
}

#[derive(Deserialize, Options)]
struct Evolved {
    /// How many.
    #[option(aliases = &["count"], range = 1..=9)]
    node_count: u8,
    /// The desired state.
    state: Option<EvolvedState>,
    /// For roles.
    #[option(internal)]
    claim: Option<String>,
}

#[derive(Deserialize, Choices)]
#[serde(rename_all = "snake_case")]
enum EvolvedState {
    #[serde(alias = "there")]
    Present,
    #[option(internal)]
    Locked,
}

#[test]
fn alias_is_validated_as_its_option_and_yields_to_it() {
    let check =
        |args: Value| validate(Evolved::OPTIONS, &Relations::NONE, args.as_object().cloned().unwrap());
    for (args, count, warnings) in [
        (json!({"count": "2", "claim": "x", "state": "locked"}), 2, 0),
        (json!({"count": 2, "node_count": 3, "state": "there"}), 3, 1),
    ] {
        let checked = check(args);
        assert!(checked.problems.is_empty(), "{:?}", checked.problems);
        assert_eq!(Evolved::deserialize(&checked.params).unwrap().node_count, count);
        assert_eq!(checked.warnings.len(), warnings);
    }
    assert_eq!(
        check(json!({"count": 0})).problems[0].msg,
        "option \"node_count\" is 0: it must be from 1 to 9"
    );
}

#[cfg(feature = "docs")]
#[test]
fn documentation_omits_what_is_internal() {
    #[derive(ansible_module::Returns)]
    struct Output {
        /// The number of attempts.
        attempts: u8,
        /// The former name.
        #[result(internal)]
        looks: u8,
    }

    let page = ansible_module::docs::documentation(
        &Spec { options: Evolved::OPTIONS, ..Spec::new("m", "", &[]) },
        "",
    );
    let keys = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(&page["options"]), ["node_count", "state"]);
    assert_eq!(page["options"]["node_count"]["aliases"], json!(["count"]));
    assert_eq!(page["options"]["state"]["choices"], json!(["present"]));
    assert_eq!(
        keys(&ansible_module::docs::returns(<Output as ansible_module::Documented>::FIELDS)),
        ["attempts"]
    );
    assert_eq!(json!(Output { attempts: 1, looks: 1 }), json!({"attempts": 1, "looks": 1}));
}

/// Returns the first validation error, after asserting that `check_ranges` reports the same one.
fn validation_error(mut args: Value) -> Option<String> {
    args["type"] = "best_effort".into();
    let checked = validate(Args::OPTIONS, &Relations::NONE, args.as_object().cloned().unwrap_or_default());
    let error = checked.problems.first().map(|problem| problem.msg.clone());
    let typed = Args::deserialize(&checked.params).expect("the arguments should match their type");
    assert_eq!(typed.check_ranges().err().map(|error| error.to_string()), error);
    error
}

#[test]
fn out_of_range_number_is_reported_at_any_depth() {
    for (args, expected) in [
        (json!({"count": "0"}), "option \"count\" is 0: it must be from 1 to 9"),
        (json!({"ports": [22, 70000]}), "option \"ports\" is 70000: it must be from 1 to 65535"),
        (
            json!({"hosts": [{"links": [{"priority": 256}]}]}),
            "option \"priority\" is 256: it must be from 0 to 255",
        ),
    ] {
        assert_eq!(validation_error(args).as_deref(), Some(expected));
    }
}

#[test]
fn range_check_accepts_valid_missing_and_undeclared_numbers() {
    let hosts = json!([{"links": [{"priority": 255}, {}], "info": {"count": -1}}]);
    assert_eq!(validation_error(json!({"count": 1, "ports": [65535], "hosts": hosts})), None);
}

#[cfg(feature = "docs")]
#[test]
fn documentation_states_ranges_and_whether_a_module_is_internal() {
    let spec = Spec { options: Args::OPTIONS, is_internal: true, ..Spec::new("m", "Plan it", &["Plans."]) };
    let page = ansible_module::docs::documentation(&spec, "");
    assert_eq!(page["options"]["count"]["description"], json!(["How many. Range: 1 to 9."]));
    assert_eq!(page["short_description"], "Internal: Plan it");
    let notice =
        "This module is internal to the collection's roles. Use the roles or their playbooks instead.";
    assert_eq!(page["description"], json!([notice, "Plans."]));
}

#[cfg(feature = "docs")]
#[test]
fn range_that_is_only_the_limit_of_the_type_is_not_documented() {
    const OPTIONS: &[Opt] = &[
        Opt::new("timeout", Kind::Int, &["Seconds."]).range(0..=u32::MAX as i64),
        Opt::new("id", Kind::Int, &["The ID."]).range(1..=u32::MAX as i64),
    ];
    let page = ansible_module::docs::documentation(&Spec { options: OPTIONS, ..Spec::new("m", "", &[]) }, "");
    assert_eq!(page["options"]["timeout"]["description"], json!(["Seconds."]));
    assert_eq!(page["options"]["id"]["description"], json!(["The ID. Range: 1 to 4294967295."]));
}
