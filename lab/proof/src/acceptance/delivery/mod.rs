//! Scenarios for the delivery of modules to a node: as every kind of user, with every task keyword, and with the node's
//! cached binary in every state. A module must return the same result, field by field, however it was delivered.

pub(crate) mod arm_controller;
pub(crate) mod controllers;
mod execution_environment;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::Node;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "delivery",
        description: "every way of delivering a module gives the same result, with and without pipelining",
        run: every_method,
    },
    Scenario {
        name: "delivery-cache",
        description: "every state of the cached binary gives the same result",
        run: every_cache_state,
    },
    Scenario {
        name: "runner",
        description: "site.yml runs under ansible-runner: transmit, worker, process",
        run: controllers::runner,
    },
    Scenario {
        name: "execution-environment",
        description: "the documented image forms a cluster, and backup.yml refuses a directory that the job discards",
        run: execution_environment::run,
    },
    Scenario {
        name: "newer-cores",
        description: "the collection works with newer ansible-core versions and with Debian 13 as the controller",
        run: controllers::newer_cores,
    },
    Scenario {
        name: "arm-controller",
        description: "the wheel and the tarball each form a cluster from Debian 13 on arm64, under qemu-user",
        run: arm_controller::run,
    },
];

/// Shell script that creates three users: one with passwordless sudo, one whose sudo requires a password, and one
/// without sudo.
const CREATE_USERS: &str = "\
for u in alice bob carol; do id $u >/dev/null 2>&1 || useradd -m -s /bin/bash $u; done
echo 'carol:Open-Sesame-7' | chpasswd
for u in alice carol; do
  install -d -m 700 -o $u -g $u /home/$u/.ssh
  install -m 600 -o $u -g $u /root/.ssh/authorized_keys /home/$u/.ssh/authorized_keys
done
echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
echo 'carol ALL=(ALL) ALL' >/etc/sudoers.d/carol";
const SUDO_PASSWORD: &str = "Open-Sesame-7";
/// A value for an option that the module declares as secret.
const SECRET: &str = "Hunter-2-Hunter";
/// The default directory in which the action plugin caches the binary.
const CACHE: &str = "/root/.ansible/tmp/sddc.pve-*";
/// A custom `remote_tmp`. It is removed afterwards, because the exposure check knows only the default.
const OTHER_TMP: &str = "/var/tmp/other";

/// A delivery method: its name, and the controller environment variables that make Ansible use it.
type Method = (&'static str, &'static [(&'static str, &'static str)]);

/// The collection's action plugin and Ansible's own mechanism, each with and without pipelining. The plugin defers to
/// Ansible when remote files are to be kept.
const METHODS: [Method; 4] = [
    ("plugin", &[]),
    ("plugin-no-pipelining", &[("ANSIBLE_PIPELINING", "0")]),
    ("core", &[("ANSIBLE_KEEP_REMOTE_FILES", "1")]),
    ("core-no-pipelining", &[("ANSIBLE_KEEP_REMOTE_FILES", "1"), ("ANSIBLE_PIPELINING", "0")]),
];

/// Compares the results for all users and keywords with and without the action plugin.
pub fn with_pipelining(ctx: &ScenarioContext<'_>) -> Result<()> {
    compare(ctx, &[METHODS[0], METHODS[2]])
}

/// Like `with_pipelining`, but also tests both methods without pipelining.
pub fn every_method(ctx: &ScenarioContext<'_>) -> Result<()> {
    compare(ctx, &METHODS)
}

fn compare(ctx: &ScenarioContext<'_>, methods: &[Method]) -> Result<()> {
    let nodes = prepare_nodes(ctx)?;
    let mut reference: Option<Map<String, Value>> = None;
    for (method, environment) in methods.iter().copied() {
        let (run, results) = play(ctx, method, &test_tasks(), environment)?;
        assert_results(&results, &run).with_context(|| format!("with the delivery method {method}"))?;
        let cached_count = ctx.sh(nodes[0], &format!("ls -d {CACHE} 2>/dev/null | wc -l"))?;
        ensure!(
            cached_count.trim() == "1",
            "{} copies of the binary are cached on {} instead of one",
            cached_count.trim(),
            nodes[0]
        );
        match &reference {
            None => reference = Some(results),
            Some(reference) => assert_equal(reference, &results)
                .with_context(|| format!("the results with {method} differ"))?,
        }
    }
    nodes.iter().try_for_each(|node| ctx.sh(*node, &format!("rm -rf {OTHER_TMP}")).map(drop))?;
    println!("  {} tasks, {} delivery methods", test_tasks().len(), methods.len());
    Ok(())
}

/// Tests every state of the cached binary, and the conditions on a node that can affect it.
pub fn every_cache_state(ctx: &ScenarioContext<'_>) -> Result<()> {
    let node = prepare_nodes(ctx)?[0];
    let info_task = json!({ "sddc.pve.pve_cluster_info": {} });
    let expected = run_one(ctx, "fresh", &info_task)?;
    let intact_hash = ctx.sh(node, &format!("sha256sum <$(echo {CACHE})/pve"))?;
    let corruptions = [
        ("missing", "rm -rf $c"),
        ("empty", ": >$c/pve"),
        ("truncated", "truncate -s 1000000 $c/pve"),
        ("tampered", "printf '#!/bin/sh\\necho \"{\\\\\"changed\\\\\": true}\"\\n' >$c/pve"),
        ("one-byte", "printf x | dd of=$c/pve bs=1 seek=1000000 conv=notrunc status=none"),
        ("not-executable", "chmod 600 $c/pve"),
        ("directory-writable", "chmod 777 $c/pve"),
        ("of-another-user", "chown -R bob: $c"),
    ];
    for (name, corruption) in corruptions {
        ctx.sh(node, &format!("c=$(echo {CACHE}); {corruption}"))?;
        let result = run_one(ctx, name, &info_task)?;
        ensure_eq(name, &normalise(&expected), &normalise(&result)).context("the result differs")?;
        if name == "of-another-user" {
            let root_copy = ctx.sh(node, &format!("ls -d {CACHE}-0/pve"))?;
            ensure!(!root_copy.is_empty(), "root did not create its own copy next to the one that bob owns");
            ctx.sh(node, &format!("rm -rf {CACHE}"))?;
        } else {
            let current_hash = ctx.sh(node, &format!("sha256sum <$(echo {CACHE})/pve"))?;
            ensure_eq(name, &intact_hash, &current_hash).context("the cached binary was not repaired")?;
        }
    }
    cache_locations(ctx, node, &expected)?;
    remote_tmp_with_become(ctx, node)?;
    concurrent_uploads(ctx, node)?;
    unsupported_architecture(ctx, node)
}

/// Tests other cache locations through remote_tmp: one that is mounted noexec, and one that is full.
fn cache_locations(ctx: &ScenarioContext<'_>, node: Node, expected: &Value) -> Result<()> {
    let task_with_remote_tmp = |directory: &str| json!({ "sddc.pve.pve_cluster_info": {}, "vars": { "ansible_remote_tmp": directory } });
    ctx.sh(node, "mount -o remount,noexec /tmp")?;
    let result = run_one(ctx, "noexec-elsewhere", &json!({ "sddc.pve.pve_cluster_info": {} }))?;
    ensure_eq("noexec /tmp", &normalise(expected), &normalise(&result))?;
    let result = run_one(ctx, "noexec", &task_with_remote_tmp("/tmp/ansible"))?;
    assert_fails_with(&result, &["cannot execute the binary", "noexec", "ansible_remote_tmp"])?;
    ctx.sh(node, "mount -o remount,exec /tmp")?;

    ctx.sh(node, "mkdir -p /small && mount -t tmpfs -o size=1m none /small")?;
    let result = run_one(ctx, "full", &task_with_remote_tmp("/small/ansible"))?;
    assert_fails_with(&result, &["cannot store the binary on the host", "No space left on device"])?;
    let leftovers = ctx.sh(node, "find /small -type f")?;
    ensure!(leftovers.is_empty(), "a partial binary was left on the full disk: {leftovers}");
    // Provide just enough space for the binary. Once it is cached, a full disk does not matter.
    let megabytes: u32 =
        ctx.sh(node, &format!("du -m --apparent-size {CACHE}/pve | cut -f1"))?.trim().parse()?;
    ctx.sh(node, &format!("mount -o remount,size={}m /small", megabytes + 1))?;
    let result = run_one(ctx, "full-warm", &task_with_remote_tmp("/small/ansible"))?;
    ensure!(result["failed"] == false, "the binary was not cached although it fits: {}", result["msg"]);
    ctx.sh(node, "dd if=/dev/zero of=/small/fill bs=64k status=none; true")?;
    let result = run_one(ctx, "full-kept", &task_with_remote_tmp("/small/ansible"))?;
    ensure_eq("result on a full disk with a cached binary", &normalise(expected), &normalise(&result))?;
    ctx.sh(node, "umount /small && rmdir /small").map(drop)
}

/// Verifies that `copy`, which writes to remote_tmp as the login user, works after a module has run with `become`.
fn remote_tmp_with_become(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let missing = format!("{OTHER_TMP}/missing/tmp");
    for (label, user, remote_tmp) in [
        ("root-absolute", "root", missing.as_str()),
        ("root-in-home", "root", "~alice/.ansible/tmp"),
        ("unprivileged-absolute", "bob", missing.as_str()),
        ("unprivileged-without-home", "nobody", "~/.ansible/tmp"),
    ] {
        let variables = json!({ "ansible_user": "alice", "ansible_remote_tmp": remote_tmp });
        let plays = json!([{ "hosts": "pve1", "gather_facts": false, "vars": variables, "tasks": [
            {
                "sddc.pve.pve_preflight": { "cluster_name": "x", "only": ["cluster-name-valid"] },
                "become": true,
                "become_user": user,
            },
            { "ansible.builtin.copy": { "content": label, "dest": "/home/alice/copied", "mode": "0600" } },
        ]}]);
        let run = ctx.tasks_with_env(label, plays, &[], &[])?;
        ctx.sh(
            node,
            &format!("rm -rf {OTHER_TMP} /var/tmp/sddc.pve-* /home/alice/.ansible /home/alice/copied"),
        )?;
        ensure!(run.is_success, "the playbook {label} failed: {}", run.messages());
    }
    Ok(())
}

/// Runs two controllers concurrently while the cache is empty.
fn concurrent_uploads(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(node, &format!("rm -rf {CACHE}"))?;
    let info_task = json!({ "sddc.pve.pve_cluster_info": {} });
    let results: Vec<Result<Value>> = std::thread::scope(|threads| {
        let plays = ["at-once-a", "at-once-b"].map(|name| {
            let info_task = &info_task;
            threads.spawn(move || run_one(ctx, name, info_task))
        });
        plays.into_iter().map(|play| play.join().expect("the playbook thread panicked")).collect()
    });
    for result in results {
        ensure!(result?["failed"] == false, "one of the two concurrent playbooks failed");
    }
    let files = ctx.sh(node, &format!("ls {CACHE}"))?;
    ensure_eq("files in the cache after two concurrent playbooks", &"pve", &files.trim())
}

/// Tests a host whose architecture has no binary in the collection.
fn unsupported_architecture(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(node, &format!("rm -rf {CACHE}"))?;
    let fake_uname = "#!/bin/sh\n[ \"$1\" = -m ] && echo riscv64 || exec /usr/bin/uname \"$@\"";
    ctx.lab.write(node, "/usr/local/bin/uname", fake_uname)?;
    ctx.sh(node, "chmod 755 /usr/local/bin/uname")?;
    let result = run_one(ctx, "foreign-machine", &json!({ "sddc.pve.pve_cluster_info": {} }))?;
    ctx.sh(node, "rm /usr/local/bin/uname")?;
    assert_fails_with(&result, &["riscv64 is not supported", "Linux x86_64"])
}

/// Returns two standalone nodes with the test users, regardless of the previous state of the lab.
fn prepare_nodes(ctx: &ScenarioContext<'_>) -> Result<Vec<Node>> {
    let mut nodes = crate::lab::Lab::nodes()?;
    if nodes.len() < 2 {
        nodes = ctx.fresh(2)?;
    }
    nodes.truncate(2);
    let print_if_member = "test -e /etc/pve/corosync.conf && echo member; true";
    if nodes.iter().any(|node| ctx.sh(*node, print_if_member).is_ok_and(|output| !output.is_empty())) {
        ctx.lab.reset(&nodes)?;
    }
    for node in &nodes {
        ctx.sh(*node, CREATE_USERS)?;
        ctx.sh(*node, "rm -rf /root/.ansible /home/*/.ansible")?;
    }
    Ok(nodes)
}

/// The named tasks whose results are compared across the delivery methods.
fn test_tasks() -> Vec<(&'static str, Value)> {
    let info = |extra: Value| merged(json!({ "sddc.pve.pve_cluster_info": {} }), extra);
    let user_check_task = json!({ "sddc.pve.pve_preflight": {
        "cluster_name": "x", "nodes": [], "only": ["running-as-root"], "report_only": true
    }});
    let user_check = |extra: Value| merged(user_check_task.clone(), extra);
    // With a single name, the module would refuse whichever node comes second.
    let create = json!({ "sddc.pve.pve_cluster_create": { "cluster_name": "of-{{ inventory_hostname }}" }});
    let join = |nodeid: &str| {
        json!({ "sddc.pve.pve_cluster_join": {
            "cluster_name": "x", "method": "api", "password": SECRET, "nodeid": nodeid
        }})
    };
    vec![
        ("root", info(json!({}))),
        ("check", merged(create.clone(), json!({ "check_mode": true }))),
        ("diff", merged(create, json!({ "check_mode": true, "diff": true }))),
        ("as_root", user_check(json!({}))),
        ("sudo", user_check(json!({ "become": true, "vars": { "ansible_user": "alice" } }))),
        (
            "sudo_password",
            user_check(
                json!({ "become": true, "vars": { "ansible_user": "carol", "ansible_become_password": SUDO_PASSWORD } }),
            ),
        ),
        ("become_other", user_check(json!({ "become": true, "become_user": "bob" }))),
        (
            "sudo_other",
            user_check(json!({ "become": true, "become_user": "bob", "vars": {
                "ansible_user": "alice", "ansible_shell_allow_world_readable_temp": true
            }})),
        ),
        ("no_log", info(json!({ "no_log": true }))),
        ("secret", join("none")),
        ("async", info(json!({ "async": 60, "poll": 1 }))),
        (
            "loop",
            merged(
                json!({ "sddc.pve.pve_cluster_info": { "timeout": "{{ item }}" } }),
                json!({ "loop": [8, 9] }),
            ),
        ),
        ("delegated", info(json!({ "delegate_to": "pve2" }))),
        ("once", info(json!({ "run_once": true }))),
        ("environment", info(json!({ "environment": { "LC_ALL": "de_DE.UTF-8", "X": "it's \"a\" $b" } }))),
        ("other_tmp", info(json!({ "vars": { "ansible_remote_tmp": OTHER_TMP } }))),
        ("unknown", json!({ "sddc.pve.pve_cluster_info": { "tiemout": 1 } })),
        ("text", json!({ "sddc.pve.pve_cluster_info": "timeout=9" })),
    ]
}

/// Verifies the expected result of each task, which does not depend on the delivery method.
fn assert_results(results: &Map<String, Value>, run: &Run) -> Result<()> {
    let node = |name: &str| results[name]["info"]["node"].as_str().unwrap_or_default().to_owned();
    for name in ["root", "no_log", "async", "once", "environment", "other_tmp", "text"] {
        ensure!(results[name]["failed"] == false, "{name} failed: {}", results[name]);
        ensure_eq(name, &"pve1".to_owned(), &node(name))?;
    }
    ensure_eq("delegated", &"pve2".to_owned(), &node("delegated"))?;
    ensure_eq(
        "run_once result on the other node",
        &"pve1",
        &results["once_elsewhere"]["info"]["node"].as_str().unwrap_or_default(),
    )?;
    ensure!(
        results["check"]["changed"] == true,
        "check mode does not predict a change: {}",
        results["check"]
    );
    ensure!(results["check"].get("diff").is_none(), "the result contains a diff that was not requested");
    ensure!(!results["diff"]["diff"].is_null(), "the result contains no diff: {}", results["diff"]);
    let user = |name: &str| results[name]["checks"][0]["finding"].as_str().unwrap_or_default().to_owned();
    for name in ["as_root", "sudo", "sudo_password"] {
        ensure_eq(name, &"runs as root".to_owned(), &user(name))?;
    }
    for name in ["become_other", "sudo_other"] {
        ensure!(user(name).starts_with("runs as user ID 1"), "{name}: {}", results[name]);
    }
    let loop_results = results["loop"]["results"].as_array().map_or(0, Vec::len);
    ensure_eq("number of loop results", &2, &loop_results)?;
    assert_fails_with(&results["unknown"], &["Unsupported parameters", "tiemout", "timeout"])?;
    assert_fails_with(&results["secret"], &["nodeid", "unable to convert to int"])?;
    for secret in [SECRET, SUDO_PASSWORD] {
        ensure!(!run.output.contains(secret), "the output contains a secret");
        ensure!(!results["secret"].to_string().contains(secret), "the result contains a secret");
    }
    ensure!(run.output.contains("no_log: true"), "the output does not mention that no_log hides a result");
    Ok(())
}

/// Runs the tasks at -vv, on both nodes unless there is only one task. Returns the results that were registered on the
/// first node.
fn play(
    ctx: &ScenarioContext<'_>,
    label: &str,
    named_tasks: &[(&'static str, Value)],
    environment: &[(&str, &str)],
) -> Result<(Run, Map<String, Value>)> {
    let file = ctx.dir().join(format!("{label}.json"));
    let variable_name = |name: &str| format!("row_{name}");
    let mut tasks: Vec<Value> = named_tasks
        .iter()
        .map(|(name, task)| {
            merged(
                task.clone(),
                json!({ "name": name, "register": variable_name(name), "ignore_errors": true }),
            )
        })
        .collect();
    let mut entries: Vec<String> =
        named_tasks.iter().map(|(name, _)| format!("'{name}': {}", variable_name(name))).collect();
    if named_tasks.iter().any(|(name, _)| *name == "once") {
        entries.push("'once_elsewhere': hostvars.pve2.row_once".to_owned());
    }
    tasks.push(json!({
        "name": "Save the results",
        "ansible.builtin.copy": {
            "content": format!("{{{{ {{{}}} | to_json }}}}", entries.join(", ")),
            "dest": file.display().to_string(),
            "mode": "0600",
        },
        "delegate_to": "localhost", "connection": "local", "run_once": true, "no_log": true, "diff": false,
        "vars": { "ansible_python_interpreter": "{{ ansible_playbook_python }}" },
    }));
    let hosts = if named_tasks.len() > 1 { "pve1,pve2" } else { "pve1" };
    let plays = json!([{ "hosts": hosts, "gather_facts": false, "tasks": tasks }]);
    let run = ctx.tasks_with_env(label, plays, &["-vv"], environment)?;
    ensure!(run.is_success, "the playbook {label} failed: {}", run.messages());
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
    match serde_json::from_str(&text)? {
        Value::Object(results) => Ok((run, results)),
        other => bail!("{}: {other}", file.display()),
    }
}

/// Runs a single task on the first node and returns its result.
fn run_one(ctx: &ScenarioContext<'_>, label: &str, task: &Value) -> Result<Value> {
    let (_, mut results) = play(ctx, label, &[("only", task.clone())], &[])?;
    results.remove("only").context("the result of the task is missing")
}

/// Verifies that two sets of results are equal, apart from volatile fields such as durations and the result file of an
/// asynchronous job.
fn assert_equal(first: &Map<String, Value>, second: &Map<String, Value>) -> Result<()> {
    for (name, value) in first {
        let (first_result, second_result) = (normalise(value), normalise(&second[name]));
        ensure!(first_result == second_result, "{name}:\n{first_result}\n{second_result}");
    }
    Ok(())
}

/// Returns the result without the fields that vary between runs.
fn normalise(value: &Value) -> Value {
    // Join keys and probe keys are generated for each run, and link latencies vary.
    const VOLATILE_FIELDS: [&str; 14] = [
        // The action plugin prints `shown` and removes it. Without the plugin, Ansible adds `exception` to a failure.
        "shown",
        "exception",
        "elapsed",
        "looks",
        "attempts",
        "ansible_job_id",
        "results_file",
        "started",
        "finished",
        "start",
        "public_key",
        "probe_key",
        "latency",
        "memory_available",
    ];
    match value {
        Value::Object(map) => Value::Object(
            map.iter()
                .filter(|(key, value)| {
                    !VOLATILE_FIELDS.contains(&key.as_str()) && !is_become_warning(key, value)
                })
                .map(|(key, value)| (key.clone(), normalise(value)))
                .collect(),
        ),
        Value::Array(items) => items.iter().map(normalise).collect(),
        Value::String(text) => match serde_json::from_str(text) {
            Ok(inner @ Value::Object(_)) => normalise(&inner),
            _ => normalise_text(text).map_or_else(|| value.clone(), Value::from),
        },
        other => other.clone(),
    }
}

/// Returns the message without the figures that vary between runs: free disk space, and the number and duration of
/// attempts.
fn normalise_text(text: &str) -> Option<String> {
    if let Some((_, directory)) = text.split_once(" MiB left on ") {
        return Some(format!("free space on {directory}"));
    }
    let (before, rest) = text.split_once(" after ")?;
    let (_, limit) = rest.split_once(" attempts in ")?.1.split_once(" s (timeout ")?;
    Some(format!("{before} after attempts (timeout {limit}"))
}

/// Returns whether a field holds only the warning that Ansible emits when it delivers a module itself and `become`
/// switches to another user.
fn is_become_warning(key: &str, value: &Value) -> bool {
    let is_world_readable =
        |warning: &Value| warning.as_str().is_some_and(|text| text.contains("world-readable"));
    key == "warnings" && value.as_array().is_some_and(|warnings| warnings.iter().all(is_world_readable))
}

fn assert_fails_with(result: &Value, fragments: &[&str]) -> Result<()> {
    let msg = result["msg"].as_str().unwrap_or_default();
    ensure!(result["failed"] == true, "the task did not fail: {result}");
    for fragment in fragments {
        ensure!(msg.contains(fragment), "the error does not contain {fragment:?}: {msg}");
    }
    Ok(())
}

fn merged(mut task: Value, extra: Value) -> Value {
    if let (Value::Object(task), Value::Object(extra)) = (&mut task, extra) {
        task.extend(extra);
    }
    task
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_compared_without_durations() {
        let results = |seconds: f64, node: &str| {
            let result =
                json!({ "elapsed": seconds, "steps": [{ "elapsed": seconds, "name": "a" }], "node": node });
            Map::from_iter([("row".to_owned(), result)])
        };
        assert!(assert_equal(&results(0.1, "pve1"), &results(0.2, "pve1")).is_ok());
        let error = assert_equal(&results(0.1, "pve1"), &results(0.1, "pve2")).unwrap_err().to_string();
        assert!(error.starts_with("row:"), "{error}");
    }

    #[test]
    fn number_and_duration_of_attempts_are_ignored() {
        let text = |attempts: u8, failed: u8| {
            normalise_text(&format!(
                "seen after {attempts} attempts in {attempts} s (timeout 60 s): {failed} of 16 checks failed"
            ))
        };
        assert_eq!(text(1, 1), text(2, 1));
        assert_ne!(text(1, 1), text(1, 2));
    }
}
