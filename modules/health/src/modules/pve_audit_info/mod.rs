//! `pve_audit_info`: reads and verifies a node's audit log.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::steps::Steps;
use operation::audit::log;
use tools::names;

use spec::Args;

/// The module's specification and entry point.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    let steps = Steps::start(node);
    names::ensure_root(node)?;
    let mut found = log::read(node)?;
    let msg = summary(&found);
    let surplus = found.entries.len().saturating_sub(args.count);
    found.entries.drain(..surplus);
    Ok(Outcome::unchanged(msg)
        .with("ok", found.ok)
        .with("lines", found.lines)
        .with("is_complete", found.is_complete)
        .with("findings", found.findings)
        .with("files", found.files)
        .with("entries", found.entries)
        .with("elapsed", steps.elapsed(node)))
}

/// Implements `pve audit verify`. Prints the result and returns whether the audit log is intact.
pub fn verify(node: &Node) -> anyhow::Result<bool> {
    names::ensure_root(node)?;
    let found = log::read(node)?;
    println!("{}", summary(&found));
    found.findings.iter().for_each(|finding| println!("- {finding}"));
    Ok(found.ok)
}

fn summary(found: &log::AuditLog) -> String {
    let files = found.files.len();
    let coverage = if found.is_complete { "the log is complete" } else { "older lines were rotated out" };
    match (found.lines, found.ok) {
        (0, true) => "no operations have been recorded on this node".to_owned(),
        (lines, true) => format!("{lines} lines in {files} files, with an intact hash chain; {coverage}"),
        (lines, false) => format!("{lines} lines in {files} files, {} problems found", found.findings.len()),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::{run_module, fields, invocation};
    use operation::audit::{Entry, LOG, append};
    use serde_json::json;

    use super::*;

    #[test]
    fn audit_log_is_returned_and_verified() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        for operation in ["create", "admit", "join"] {
            append(&fake.node(), Entry { operation: operation.into(), ..Entry::default() }).unwrap();
        }
        let call_module = || fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"count": 2}))));
        let found = call_module();
        assert_eq!(
            (&found["ok"], &found["lines"], &found["changed"]),
            (&json!(true), &json!(3), &json!(false))
        );
        let shown: Vec<_> =
            found["entries"].as_array().unwrap().iter().map(|entry| &entry["operation"]).collect();
        assert_eq!(shown, ["admit", "join"]);
        assert!(verify(&fake.node()).unwrap());
        let text = fake.machine().read(LOG).replace("create", "nothing");
        fake.write(LOG, text);
        let found = call_module();
        assert_eq!(found["ok"], false, "{found:?}");
        assert!(!verify(&fake.node()).unwrap());
    }
}
