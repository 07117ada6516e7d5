//! Runs the examples from every module's documentation on the lab in check mode: once through the collection, and once
//! with the modules as files in a role's `library/` and no collection installed. Both runs must return the same
//! results.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};

use super::context::{PASSWORD, ScenarioContext};
use super::delivery::{assert_equal, normalise};
use super::play::Play;
use crate::lab::{LINKS, Node};
use xtask::{tree, venv};

const COLLECTION: &str = "sddc.pve.";
/// The variable from which examples read the facts of other nodes.
const FACTS_VARIABLE: &str = "node";
/// Fragments of argument validation errors. An example that causes one of them is wrong, regardless of the state of the
/// node.
const ARGUMENT_ERRORS: [&str; 14] = [
    "Unsupported parameters",
    "missing required arguments",
    "must be one of",
    "unable to convert",
    "is of type",
    "mutually exclusive",
    "required together",
    "one of the following is required",
    "of the following are missing",
    "missing parameter(s) required by",
    "no module",
    "unknown module",
    "is undefined",
    "Finalization of task args",
];
/// Examples that must be refused because the lab's cluster is healthy and every node is a member, each with the text
/// expected in the refusal.
const EXPECTED_REFUSALS: [(&str, &str); 2] = [
    ("Remove a node that never came online", "online"),
    ("Join all new nodes with root's password, one at a time", "fingerprint"),
];

/// Runs the examples of every module, through the collection and from a role's `library/`.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let before = ctx.baseline(&nodes)?;
    let mut modules = BTreeMap::new();
    for (module, text) in examples(ctx)? {
        let tasks = tasks(ctx, &text, &nodes).with_context(|| format!("examples of {module}"))?;
        ensure!(
            tasks.iter().any(|task| action(task).is_some()),
            "{module} has no example that uses a module of the collection"
        );
        modules.insert(module, tasks);
    }
    let collection_results = play(ctx, "collection", &modules, false)?;
    assert_equal(&collection_results, &play(ctx, "library", &modules, true)?)
        .context("the results from a role's library/ differ")?;
    let (mut count, mut refused) = (0, Vec::new());
    for (module, tasks) in &modules {
        for (index, task) in tasks.iter().enumerate() {
            let Some(name) = action(task) else { continue };
            let title = task["name"].as_str().unwrap_or(name);
            let result = collection_results[module]
                .get(index)
                .with_context(|| format!("{module}: {title} has no result"))?;
            if let Some(reason) =
                refusal_reason(title, result).with_context(|| format!("{module}: {title}"))?
            {
                refused.push(format!("  {module}: {title}: {reason}"));
            }
            count += 1;
        }
    }
    println!(
        "  ran {count} examples of our modules, of which {} were refused:\n{}",
        refused.len(),
        refused.join("\n")
    );
    ctx.ensure_unchanged_except(&before, &["/root/.ansible", "/var/log", "/run"])
}

/// Returns the reason if the example was legitimately refused, and an error if the example itself is wrong.
fn refusal_reason(title: &str, result: &Value) -> Result<Option<String>> {
    if result["failed"] != true {
        return Ok(None);
    }
    let msg = result["msg"].as_str().unwrap_or_default();
    for fragment in ARGUMENT_ERRORS {
        ensure!(!msg.contains(fragment), "the example has invalid arguments: {msg}");
    }
    ensure!(result["module_stdout"].is_null(), "the module did not exit cleanly: {result}");
    if let Some((_, fragment)) = EXPECTED_REFUSALS.iter().find(|(name, _)| *name == title) {
        ensure!(
            msg.contains(fragment),
            "the example was refused, but the message does not contain {fragment:?}: {msg}"
        );
    }
    Ok(Some(msg.lines().next().unwrap_or_default().to_owned()))
}

/// Returns the examples of each module, as ansible-doc reports them.
fn examples(ctx: &ScenarioContext<'_>) -> Result<BTreeMap<String, String>> {
    let doc = |args: &[&str]| -> Result<Value> {
        let command = venv::program(ctx.project, "ansible-doc").args(["--json"]).args(args);
        let output = command.env("ANSIBLE_COLLECTIONS_PATH", ctx.project.collections()).read()?;
        serde_json::from_str(&output).context("ansible-doc --json")
    };
    let listing = doc(&["--list", COLLECTION.trim_end_matches('.')])?;
    let names: Vec<&str> = listing.as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
    ensure!(!names.is_empty(), "the collection has no modules");
    let docs = doc(&names)?;
    let mut by_module = BTreeMap::new();
    for name in names {
        let text = docs[name]["examples"].as_str().with_context(|| format!("{name} has no example"))?;
        by_module.insert(name.trim_start_matches(COLLECTION).to_owned(), text.to_owned());
    }
    Ok(by_module)
}

/// Parses the tasks of an example, with the lab's nodes substituted for those in the documentation.
fn tasks(ctx: &ScenarioContext<'_>, text: &str, nodes: &[Node]) -> Result<Vec<Value>> {
    // The documentation assumes four nodes, but the lab has three.
    let mut text = text.replace(", node4]", "]").replace("count: 4", "count: 3");
    // The first node stands in for the host outside the cluster.
    text = text.replace("deploy1", &nodes[0].name());
    for (number, node) in nodes.iter().enumerate().map(|(index, node)| (index + 1, node)) {
        text = text.replace(&format!("node{number}"), &node.name());
        for link in LINKS {
            text = text.replace(&format!("10.10.{}.2{number}", link.0 + 1), &node.address(link));
        }
    }
    // No example may contact a host outside the lab.
    for host in [10, 24, 30] {
        text = text
            .replace(&format!("10.10.1.{host}"), &LINKS[0].subnet().replace(".0/24", &format!(".2{host}")));
    }
    text = text.replace("mirror.example.com", "127.0.0.1");
    let file = ctx.dir().join("example.yml");
    fs::write(&file, text)?;
    let script = "import json, sys, yaml; json.dump(yaml.safe_load(open(sys.argv[1])), sys.stdout)";
    let json_text = venv::program(ctx.project, "python").args(["-c", script]).arg(&file).read()?;
    serde_json::from_str(&json_text).context("the example is not a list of tasks")
}

/// Returns the name of the module that a task calls, if it belongs to this collection.
fn action(task: &Value) -> Option<&str> {
    task.as_object()?.keys().map(String::as_str).find(|key| key.starts_with(COLLECTION))
}

/// Prepares a module's examples for running. An additional final task saves their results and hides them from the
/// examples of the next module.
fn with_recording(module: &str, tasks: &[Value], is_library: bool) -> Result<Vec<Value>> {
    let mut role_tasks = Vec::new();
    let mut names = Vec::new();
    for (index, task) in tasks.iter().enumerate() {
        let mut task = task.as_object().cloned().context("a task is not a mapping")?;
        if let Some(name) = action(&Value::Object(task.clone())).map(str::to_owned).filter(|_| is_library) {
            let arguments = task.remove(&name).unwrap_or_default();
            task.insert(name.trim_start_matches(COLLECTION).to_owned(), arguments);
        }
        // Check mode does not create tickets or keys, so the placeholders in the play's variables must not be
        // overwritten.
        let registered =
            task.get("register").and_then(Value::as_str).filter(|name| !["ticket", "key"].contains(name));
        let registered = registered.map(str::to_owned);
        let name = registered.unwrap_or_else(|| format!("result_{index}"));
        task.insert("register".into(), name.as_str().into());
        task.insert("ignore_errors".into(), true.into());
        names.push(name);
        role_tasks.push(Value::Object(task));
    }
    let saved = (format!("of_{module}"), Value::from(format!("{{{{ [{}] }}}}", names.join(", "))));
    let hidden = names
        .into_iter()
        .filter(|name| ![FACTS_VARIABLE, "request"].contains(&name.as_str()))
        .map(|name| (name, Value::Null));
    role_tasks.push(json!({ "name": "Save the results", "ansible.builtin.set_fact": hidden.chain([saved]).collect::<Map<_, _>>() }));
    Ok(role_tasks)
}

/// Runs the tasks on the first node in check mode, and returns the results of each module in order.
fn play(
    ctx: &ScenarioContext<'_>,
    label: &str,
    modules: &BTreeMap<String, Vec<Value>>,
    is_library: bool,
) -> Result<Map<String, Value>> {
    let (directory, file) = (ctx.dir().join(label), ctx.dir().join(format!("{label}.json")));
    let role = directory.join("roles/mine");
    fs::create_dir_all(role.join("tasks"))?;
    let mut role_tasks = Vec::new();
    for (module, tasks) in modules {
        role_tasks.extend(with_recording(module, tasks, is_library)?);
    }
    let results: Vec<String> = modules.keys().map(|module| format!("'{module}': of_{module}")).collect();
    role_tasks.push(json!({
        "name": "Write the results to a file",
        "ansible.builtin.copy": {
            "content": format!("{{{{ {{{}}} | to_json }}}}", results.join(", ")),
            "dest": file.display().to_string(), "mode": "0600",
        },
        "delegate_to": "localhost", "connection": "local", "run_once": true, "check_mode": false, "diff": false,
        "vars": { "ansible_python_interpreter": "{{ ansible_playbook_python }}" },
    }));
    fs::write(role.join("tasks/main.yml"), serde_json::to_string_pretty(&role_tasks)?)?;
    if is_library {
        fs::create_dir_all(role.join("library"))?;
        for link in tree::list(&ctx.project.staged().join("plugins/modules"))? {
            if link.is_symlink() {
                // A copy of the unoptimised binary for each module would take gigabytes.
                fs::hard_link(
                    fs::canonicalize(&link)?,
                    role.join("library").join(link.file_name().unwrap_or_default()),
                )?;
            }
        }
    }
    let my_nodes = json!([{ "name": "pve1", "address": "{{ pve_link0 }}", "links": [{ "number": 0, "address": "{{ pve_link0 }}" }] }]);
    // The variables that the examples expect the reader to define.
    let variables = json!({
        "my_nodes": my_nodes,
        "vault_probe_key": "0123456789abcdef0123456789abcdef",
        "pve_join_password": PASSWORD,
        "pve_archive_password": "correct-horse-battery",
        // This file is not an archive, so the modules that open it refuse it.
        "pve_archive": ctx.project.path("inventory.example"),
        "pve_install_password_hash": format!("$6$salt${}", "a".repeat(86)),
        "ticket": { "credential": "c2VhbGVk" },
        "key": { "credential": "c2VhbGVk" },
        "pve_join_token": "proxmox.abcdef.0123456789abcdef",
        "admission": { "join_material": { "pve1": "bWF0ZXJpYWw=", "pve2": "bWF0ZXJpYWw=" } },
        "request": { "join_request": { "public_key": "iwAhlALb33aTXbd6Skzv1rQiOGcC7iKnwY5LpjEZa1c=" } },
    });
    let playbook = directory.join("play.yml");
    let plays = json!([
        { "hosts": "proxmox_nodes", "gather_facts": false, "tasks": [
            { "name": "Gather the facts that examples read from other nodes",
              if is_library { "pve_cluster_info" } else { "sddc.pve.pve_cluster_info" }: {}, "register": FACTS_VARIABLE },
            { "name": "Gather each node's view of the cluster",
              if is_library { "pve_cluster_validate" } else { "sddc.pve.pve_cluster_validate" }: { "report_only": true },
              "register": "validation" }
        ]},
        // The example that compares views only has this node's view, and would otherwise wait a minute for the others.
        { "hosts": "pve1", "gather_facts": false, "vars": variables, "roles": ["mine"], "module_defaults": {
            if is_library { "pve_cluster_validate" } else { "sddc.pve.pve_cluster_validate" }: { "timeout": 12 }
        }},
    ]);
    fs::write(&playbook, serde_json::to_string_pretty(&plays)?)?;
    let mut play = Play::new(ctx.project, &playbook, ctx.dir().join(format!("{label}.log")));
    play = play.args(["--check", "--diff"]);
    if is_library {
        play = play
            .env("ANSIBLE_COLLECTIONS_PATH", "/nonexistent")
            .env("ANSIBLE_LIBRARY", &role.join("library").display().to_string());
    }
    let run = play.run()?;
    let text = fs::read_to_string(&file)
        .with_context(|| format!("the playbook did not finish: {}", run.messages()))?;
    match normalise(&serde_json::from_str(&text)?) {
        Value::Object(results) => Ok(results),
        other => anyhow::bail!("{}: {other}", file.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn example_with_invalid_arguments_is_an_error() {
        let failed = |msg: &str| json!({ "failed": true, "msg": msg });
        assert_eq!(refusal_reason("Any", &json!({ "failed": false, "msg": "done" })).unwrap(), None);
        assert!(refusal_reason("Any", &failed("missing required arguments: name")).is_err());
        assert_eq!(
            refusal_reason("Any", &failed("it is a member already")).unwrap().unwrap(),
            "it is a member already"
        );
        assert!(refusal_reason(EXPECTED_REFUSALS[0].0, &failed("for some other reason")).is_err());
    }
}
