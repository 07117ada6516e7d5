//! Runs a module binary as Ansible does, and checks that it always prints exactly one JSON object.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;

use serde_json::{Value, json};

/// Builds the `probe` example and returns its path. Cargo does not build examples when it runs a single test.
fn probe() -> &'static Path {
    static PROBE: OnceLock<PathBuf> = OnceLock::new();
    PROBE.get_or_init(|| {
        // Using the features of the whole workspace reuses the dependencies that are already built.
        let command = ["build", "--quiet", "--workspace", "--example", "probe"];
        // A static build has an explicit target.
        let target = cfg!(target_feature = "crt-static").then_some(["--target", "host-tuple"]);
        let build_output = Command::new(env!("CARGO"))
            .args(command)
            .args(target.into_iter().flatten())
            .args(["--message-format", "json"])
            .stderr(Stdio::inherit())
            .output()
            .expect("cargo should start");
        assert!(build_output.status.success(), "cargo {} failed", command.join(" "));
        let messages = String::from_utf8(build_output.stdout).expect("UTF-8");
        let messages = messages.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        let mut paths = messages.filter_map(|message| message["executable"].as_str().map(PathBuf::from));
        paths.next_back().expect("cargo should report the executable")
    })
}

fn start(arguments: &[&str]) -> Child {
    Command::new(probe())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the probe should start")
}

fn run_with_input(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = start(arguments);
    // The module may exit before it has read all of its input.
    let _ = child.stdin.take().expect("a pipe").write_all(input);
    child.wait_with_output().expect("the probe should exit")
}

fn single_result(output: &Output) -> Value {
    let text = std::str::from_utf8(&output.stdout).expect("UTF-8");
    assert_eq!(text.matches('\n').count(), 1, "expected exactly one line: {text}");
    let value: Value = serde_json::from_str(text).expect("JSON");
    assert!(value.is_object());
    assert_eq!(output.status.code(), Some(i32::from(value["failed"] == true)), "{text}");
    value
}

fn run(arguments: &Value) -> Value {
    single_result(&run_with_input(&["-"], arguments.to_string().as_bytes()))
}

#[test]
fn malformed_input_fails_without_being_quoted() {
    let deep = "[".repeat(100_000);
    let deep_object = format!("{}1{}", "{\"a\":".repeat(5000), "}".repeat(5000));
    let cases: [(&[u8], &str); 9] = [
        (b"", "the input is empty: expected a JSON object"),
        (b" \n", "the input is empty: expected a JSON object"),
        (b"{\"token\": \"hush\"", "unexpected end of JSON at line 1 column 16"),
        (b"{\"token\": hush}", "invalid JSON at line 1 column 11"),
        (b"{} {}", "invalid JSON at line 1 column 4"),
        (b"[\"hush\"]", "expected a JSON object, found a value of type list"),
        (b"{\"text\": \"\xff\xfe\"}", "invalid UTF-8 at byte 10"),
        (deep.as_bytes(), "JSON nested too deeply at line 1 column 128"),
        (deep_object.as_bytes(), "JSON nested too deeply at line 1 column 636"),
    ];
    for (input, reason) in cases {
        let result = single_result(&run_with_input(&["-"], input));
        assert_eq!(
            result["msg"],
            format!("cannot parse the module arguments from standard input: {reason}"),
            "{}",
            String::from_utf8_lossy(&input[..input.len().min(40)])
        );
        assert_eq!(result["failed"], true);
    }
}

#[test]
fn oversized_input_is_rejected() {
    let mut input = b"{\"text\": \"".to_vec();
    input.resize(100 << 20, b'x');
    let result = single_result(&run_with_input(&["-"], &input));
    assert_eq!(
        result["msg"],
        "cannot parse the module arguments from standard input: the input is larger than 32 MiB: pass less data"
    );
}

#[test]
fn missing_arguments_file_is_reported_with_its_path() {
    let result = single_result(&run_with_input(&["/no/such/args"], b""));
    let msg = "cannot read the module arguments from file \"/no/such/args\": No such file or directory (os error 2)";
    assert_eq!(result["msg"], msg);
}

#[test]
fn panic_is_reported_as_a_failure_with_secrets_masked() {
    let result = run(&json!({"action": "panic", "token": "sesame", "text": "a"}));
    let msg = result["msg"].as_str().expect("text");
    assert!(msg.starts_with("internal error: a bug involving \"********\" at "), "{msg}");
    assert!(msg.ends_with(": please report it"), "{msg}");
}

#[test]
fn error_is_reported_with_its_chain_of_causes() {
    let result = run(&json!({"action": "error"}));
    assert_eq!(result["msg"], "No such file or directory (os error 2)");
}

#[test]
fn concurrent_panics_produce_a_single_result() {
    for _ in 0..20 {
        let result = run(&json!({"action": "race"}));
        let msg = result["msg"].as_str().expect("text");
        assert!(msg.starts_with("internal error: a bug in a thread at "), "{msg}");
    }
}

#[test]
fn signal_produces_a_single_failed_result() {
    for (signal, name) in [("-TERM", "SIGTERM"), ("-HUP", "SIGHUP"), ("-INT", "SIGINT")] {
        let (result, _) = run_and_signal("wait", signal);
        assert_eq!(
            result["msg"],
            format!("interrupted by {name} before the task finished: run the task again")
        );
        assert_eq!(result["failed"], true);
    }
}

#[test]
fn deferred_signal_lets_the_current_step_finish_but_not_the_next_one_start() {
    for _ in 0..5 {
        let (result, stderr) = run_and_signal("step", "-TERM");
        assert_eq!(stderr, "step done\n");
        assert_eq!(result["msg"], "interrupted by SIGTERM before the task finished: run the task again");
    }
}

/// Sends a signal to a running module. Returns its result and what it wrote to standard error after the signal.
fn run_and_signal(action: &str, signal: &str) -> (Value, String) {
    let mut child = start(&["-"]);
    let mut stdin = child.stdin.take().expect("a pipe");
    stdin.write_all(json!({"action": action}).to_string().as_bytes()).expect("written");
    drop(stdin);
    let mut stderr = BufReader::new(child.stderr.take().expect("a pipe"));
    let mut ready = String::new();
    stderr.read_line(&mut ready).expect("the module should start");
    assert_eq!(ready, "started\n");
    let kill_status =
        Command::new("kill").args([signal, &child.id().to_string()]).status().expect("kill should start");
    assert!(kill_status.success());
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).expect("read");
    (single_result(&child.wait_with_output().expect("the probe should exit")), rest)
}

#[test]
fn closed_standard_output_does_not_cause_a_panic() {
    let mut child = start(&["-"]);
    drop(child.stdout.take());
    child.stdin.take().expect("a pipe").write_all(b"{}").expect("written");
    let mut stderr = String::new();
    child.stderr.take().expect("a pipe").read_to_string(&mut stderr).expect("read");
    assert_eq!(stderr, "");
    assert_eq!(child.wait().expect("the probe should exit").code(), Some(0));
}

#[test]
fn result_has_the_format_that_ansible_expects() {
    let result = run(&json!({
        "action": "change", "text": "say hush", "token": "hush", "peers": [{"name": "a", "key": "k3y"}],
        "_ansible_diff": true, "_ansible_module_name": "a.b.probe", "_ansible_check_mode": "no",
        "_ansible_some_future_thing": [1],
    }));
    let masked = "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER";
    let params = json!({
        "action": "change", "text": "say ********", "token": masked, "number": 7, "found": null,
        "peers": [{"name": "a", "key": masked}],
    });
    assert_eq!(
        result,
        json!({
            "changed": true,
            "msg": "done",
            "text": "say ********",
            "params": params,
            "diff": {
                "before": "old\n", "after": "new\n", "before_header": "/some/file", "after_header": "/some/file"
            },
            "warnings": ["a warning"],
            "invocation": {"module_args": params},
        })
    );
}

#[test]
fn diff_and_invocation_are_returned_only_when_requested() {
    let result = run(&json!({"action": "change", "_ansible_inject_invocation": false}));
    assert_eq!(result.get("diff"), None);
    assert_eq!(result.get("invocation"), None);
}

#[test]
fn secret_registered_at_run_time_is_masked_everywhere() {
    let result = run(&json!({"found": "s3cret", "text": "the s3cret word", "token": "x-s3cret-x"}));
    assert!(!result.to_string().contains("s3cret"), "{result}");
    assert_eq!(result["text"], "the ******** word");
}

#[test]
fn unknown_option_is_rejected_with_ansibles_message_and_its_value_is_masked() {
    let result = run(
        &json!({"tokne": "hush", "peers": [{"name": "a", "kye": "hush"}], "_ansible_module_name": "a.b.probe"}),
    );
    assert_eq!(
        result["msg"],
        "Unsupported parameters for (a.b.probe) module: peers.kye, tokne. Supported parameters include: key, name."
    );
    assert!(!result.to_string().contains("hush"), "{result}");
}

#[test]
fn group_default_is_ignored_if_only_another_module_has_the_option() {
    let call = |name: &str| {
        run(
            &json!({name: "x", "_ansible_module_name": "a.b.blind", "_ansible_defaults_of_groups": ["token", "tokne"]}),
        )
    };
    assert_eq!(call("token")["msg"], "blind");
    assert!(call("tokne")["msg"].as_str().unwrap().starts_with("Unsupported parameters"));
}

#[test]
fn unknown_options_are_accepted_when_ansible_requests_it() {
    let result = run(&json!({"colour": "red", "_ansible_ignore_unknown_opts": true}));
    assert_eq!(result["msg"], "done");
}

#[test]
fn module_without_check_mode_support_is_skipped_in_check_mode() {
    let result = run(&json!({"_ansible_module_name": "a.b.blind", "_ansible_check_mode": true}));
    let expected = json!({
        "skipped": true, "changed": false, "invocation": {"module_args": {}},
        "msg": "remote module (a.b.blind) does not support check mode",
    });
    assert_eq!(result, expected);
}

#[test]
fn module_is_found_by_every_name_that_ansible_uses() {
    let dir = tempfile::tempdir().expect("a directory");
    let arguments = dir.path().join("args");
    std::fs::write(&arguments, "{}").expect("written");
    for name in ["blind", "AnsiballZ_blind"] {
        let link = dir.path().join(name);
        std::os::unix::fs::symlink(probe(), &link).expect("linked");
        let output = Command::new(&link).arg(&arguments).output().expect("runs");
        assert_eq!(single_result(&output)["msg"], "blind", "{name}");
    }
    assert_eq!(single_result(&run_with_input(&["blind", "-"], b"{}"))["msg"], "blind");
    assert_eq!(
        single_result(&run_with_input(&["blind", "-"], br#"{"_ansible_module_name": "x.y.probe"}"#))["msg"],
        "done"
    );
    let other = dir.path().join("other");
    std::os::unix::fs::symlink(probe(), &other).expect("linked");
    let output = Command::new(&other).arg(&arguments).output().expect("runs");
    assert_eq!(
        single_result(&output)["msg"],
        "unknown module \"other\": the available modules are probe, blind"
    );
    let output = Command::new(&other).args(["prope", "--help"]).output().expect("runs");
    assert_eq!(
        single_result(&output)["msg"],
        "there is no module \"prope\": the available modules are probe, blind"
    );
}

#[test]
fn help_version_and_argspec_are_printed() {
    let text = |arguments: &[&str]| String::from_utf8(run_with_input(arguments, b"").stdout).expect("UTF-8");
    assert!(text(&["--help"]).starts_with("probe: Probe the protocol\n"));
    assert!(text(&["blind"]).starts_with("blind: Run without check mode support\n"));
    assert_eq!(text(&["--version"]), format!("probe {}\n", env!("CARGO_PKG_VERSION")));
    let spec: Value = serde_json::from_str(&text(&["probe", "--argspec"])).expect("JSON");
    assert_eq!(spec["argument_spec"]["peers"]["options"]["name"], json!({"type": "str", "required": true}));
    assert_eq!(spec["required_by"]["text"], json!(["token"]));
    assert_eq!(
        single_result(&run_with_input(&["--nonsense"], b""))["msg"],
        "unknown option \"--nonsense\": see probe --help"
    );
}
