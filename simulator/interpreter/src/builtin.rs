//! The actions that run on the controller, whose files are kept in memory.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use minijinja::Value;
use serde_json::{Value as Json, json};

use crate::load::{Task, list};
use crate::template::first_false;
use crate::{Fields, Stop, WORKING_DIRECTORY, fields, unsupported};

/// Returns the task's result, or `None` if it has to call a host.
pub fn run(
    task: &Task,
    args: &Json,
    host: &str,
    scope: &Value,
    files: &mut BTreeMap<String, Vec<u8>>,
) -> Result<Option<Fields>, Stop> {
    let text = |name: &str| args[name].as_str().unwrap_or_default();
    let missing = || Stop::Failed("no such file".into());
    let result = match task.action.trim_start_matches("ansible.builtin.") {
        "sddc.pve.pve_site" if matches!(text("step"), "check_inventory" | "show_summary") => json!({}),
        action if action.starts_with("sddc.pve.") || action == "wait_for_connection" => return Ok(None),
        "include_tasks" | "include_role" => json!({"include": args}),
        "debug" => json!({"msg": args["msg"]}),
        "fail" => json!({"failed": true, "msg": args["msg"]}),
        "set_fact" => json!({"ansible_facts": args}),
        "assert" => match first_false(list(&args["that"]), scope)? {
            Some(_) => json!({"failed": true, "msg": args["fail_msg"]}),
            None => json!({}),
        },
        action if host != "localhost" => return unsupported(format!("the module {action} on a node")),
        "stat" => match files.get(text("path")) {
            Some(content) => {
                json!({"stat": {"exists": true, "isreg": true, "isdir": false, "size": content.len()}})
            }
            None if text("path") == WORKING_DIRECTORY => {
                json!({"stat": {"exists": true, "isreg": false, "isdir": true}})
            }
            None => json!({"stat": {"exists": false}}),
        },
        "slurp" => json!({"content": BASE64_STANDARD.encode(files.get(text("src")).ok_or_else(missing)?)}),
        "copy" if args["force"] == false && args["content"].is_string() => {
            let is_new = !files.contains_key(text("dest"));
            files.entry(text("dest").to_owned()).or_insert_with(|| text("content").into());
            json!({"changed": is_new})
        }
        "file" if text("state") == "absent" => json!({"changed": files.remove(text("path")).is_some()}),
        "command" if args["argv"][0] == "mv" => {
            let path = |index: usize| args["argv"][index].as_str().unwrap_or_default();
            let content = files.remove(path(1)).ok_or_else(missing)?;
            files.insert(path(2).to_owned(), content);
            json!({"changed": true})
        }
        action => return unsupported(format!("this use of the module {action}")),
    };
    Ok(Some(fields(result)))
}
