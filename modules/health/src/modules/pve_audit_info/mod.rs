//! `pve_audit_info`: reads and verifies a node's audit log.

pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};
use host::Node;
use module_support::steps::Steps;
use operation::audit::log;
use tools::names;

use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let steps = Steps::start(node);
    names::ensure_root(node)?;
    let mut audit_log = log::read(node)?;
    let msg = summary(&audit_log);
    let surplus = audit_log.entries.len().saturating_sub(args.count);
    audit_log.entries.drain(..surplus);
    Ok(Outcome::unchanged(msg).returning(Output { log: audit_log, elapsed: steps.elapsed(node) }))
}

/// Implements `pve audit verify`. Prints the result and returns whether the audit log is intact.
pub fn verify(node: &Node) -> anyhow::Result<bool> {
    names::ensure_root(node)?;
    let audit_log = log::read(node)?;
    println!("{}", summary(&audit_log));
    audit_log.findings.iter().for_each(|finding| println!("- {finding}"));
    Ok(audit_log.ok)
}

fn summary(audit_log: &log::AuditLog) -> String {
    let files = audit_log.files.len();
    let coverage = if audit_log.is_complete { "the log is complete" } else { "older lines were rotated out" };
    match (audit_log.lines, audit_log.ok) {
        (0, true) => "no operations have been recorded on this node".to_owned(),
        (lines, true) => format!("{lines} lines in {files} files, with an intact hash chain; {coverage}"),
        (lines, false) => {
            format!("{lines} lines in {files} files, {} problems found", audit_log.findings.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::{fields, invocation, run_module};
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
        let result = call_module();
        assert_eq!(
            (&result["ok"], &result["lines"], &result["changed"]),
            (&json!(true), &json!(3), &json!(false))
        );
        let operations: Vec<_> =
            result["entries"].as_array().unwrap().iter().map(|entry| &entry["operation"]).collect();
        assert_eq!(operations, ["admit", "join"]);
        assert!(verify(&fake.node()).unwrap());
        let text = fake.machine().read(LOG).replace("create", "nothing");
        fake.write(LOG, text);
        let result = call_module();
        assert_eq!(result["ok"], false, "{result:?}");
        assert!(!verify(&fake.node()).unwrap());
    }
}
