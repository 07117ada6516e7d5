//! A module for testing the entry point. Its `action` option selects how the run ends, so that every exit path can be
//! tested.

use std::sync::{Arc, Barrier};

use ansible_module::{
    Diff, Failure, Invocation, Kind, Module, ModuleResult, Opt, Outcome, Relations, Returns, Spec, interrupt,
    redact,
};
use serde_json::{Map, Value};

static OPTIONS: &[Opt] = &[
    Opt::new("action", Kind::Str, &["The action to perform."])
        .choices(&["ok", "change", "fail", "panic", "race", "wait", "step", "error"])
        .default_text("ok"),
    Opt::new("text", Kind::Str, &["The text to return in the result."]),
    Opt::new("token", Kind::Str, &["A secret."]).no_log(),
    Opt::new("number", Kind::Int, &["A number."]).default("7"),
    Opt::new("peers", Kind::List, &["Peers."]).elements(Kind::Dict).options(&[
        Opt::new("name", Kind::Str, &["The name of the peer."]).required(),
        Opt::new("key", Kind::Str, &["The key of the peer."]).no_log(),
    ]),
    Opt::new("found", Kind::Str, &["A value to register as a secret at run time."]),
];

static SPEC: Spec = Spec {
    options: OPTIONS,
    relations: Relations { required_by: &[("text", &["token"]), ("token", &["text"])], ..Relations::NONE },
    supports_check_mode: true,
    supports_diff: true,
    examples: "- name: Probe the protocol\n  example.test.probe:\n    action: ok\n",

    ..Spec::new("probe", "Probe the protocol", &["Performs the requested action."])
};

static NO_CHECK_MODE_SPEC: Spec =
    Spec::new("blind", "Run without check mode support", &["Always returns the same result."]);

#[derive(Default, Returns)]
struct Output {
    /// The value of O(text).
    #[result(returned = "success", sample = "hello")]
    text: Option<Value>,
    /// The validated arguments.
    #[result(returned = "success")]
    params: Option<Map<String, Value>>,
    /// Why the action failed.
    #[result(returned = "on failure")]
    reason: Option<&'static str>,
}

fn probe(call: &Invocation) -> ModuleResult<Output> {
    if let Some(secret) = call.params["found"].as_str() {
        redact::add(secret);
    }
    let (text, params) = (Some(call.params["text"].clone()), Some(call.params.clone()));
    let outcome = Outcome::unchanged("done").returning(Output { text, params, reason: None });
    match call.params["action"].as_str().unwrap_or_default() {
        "change" => Ok(Outcome { changed: true, ..outcome }
            .diff(Diff::text("/some/file", "old\n", "new\n"))
            .warn("a warning")),
        "fail" => Err(Failure::new("the action failed: try again")
            .returning(Output { reason: Some("because"), ..Output::default() })),
        "panic" => panic!("a bug involving {}", call.params["token"]),
        "wait" => {
            eprintln!("started");
            loop {
                std::thread::park();
            }
        }
        "step" => {
            let _step = interrupt::defer();
            eprintln!("started");
            while !interrupt::is_interrupted() {
                std::thread::park_timeout(std::time::Duration::from_millis(10));
            }
            eprintln!("step done");
            Ok(outcome)
        }
        "race" => {
            let barrier = Arc::new(Barrier::new(8));
            for _ in 0..8 {
                let barrier = Arc::clone(&barrier);
                std::thread::spawn(move || {
                    barrier.wait();
                    panic!("a bug in a thread");
                });
            }
            loop {
                std::thread::park();
            }
        }
        "error" => {
            std::fs::read("/no/such/file")?;
            Ok(outcome)
        }
        _ => Ok(outcome),
    }
}

fn main() {
    static PROBE: Module<(), Output> = Module { spec: &SPEC, run: |(), call| probe(call) };
    static NO_CHECK_MODE: Module<(), ()> =
        Module { spec: &NO_CHECK_MODE_SPEC, run: |(), _| Ok(Outcome::unchanged("blind")) };
    ansible_module::main(&[&PROBE, &NO_CHECK_MODE], &())
}
