//! Runs modules in tests. Arguments are validated against the module's spec, as they are by the real entry point.

use ansible_module::validate::{Class, out_of_range, validate};
use ansible_module::{AnyModule, Failure, Invocation, ModuleResult, Options, Returns};
use host::Node;
use serde_json::{Map, Value};

/// Builds an invocation with these arguments. Out-of-range numbers are accepted here and reported by [`run_module`].
pub fn invocation(module: &dyn AnyModule<Node>, args: Value) -> Invocation {
    let Value::Object(args) = args else { panic!("the arguments must be a JSON object") };
    let checked = validate(module.spec().options, &module.spec().relations, args);
    assert!(checked.problems.iter().all(|problem| problem.class == Class::Range), "{:?}", checked.problems);
    let mut call = Invocation::default();
    call.module_name = format!("sddc.pve.{}", module.spec().name);
    call.params = checked.params;
    call
}

/// Runs a module's function. If a number is out of range, returns the same failure as the entry point without running
/// the function.
pub fn run_module<A: Options, R: Returns>(
    run: fn(&Node, A, bool) -> ModuleResult<R>,
    node: &Node,
    call: &Invocation,
) -> ModuleResult<R> {
    match out_of_range(A::OPTIONS, &call.params) {
        Some(problem) => Err(Failure::new(problem)),
        None => run(node, call.args()?, call.check_mode),
    }
}

/// Returns the result fields that Ansible would receive. A failure includes `failed`.
pub fn fields<R: Returns>(result: ModuleResult<R>) -> Map<String, Value> {
    let mut fields = Map::new();
    let (flag, data, msg, warnings) = match result {
        Ok(outcome) => (("changed", outcome.changed), outcome.fields(), outcome.msg, outcome.warnings),
        Err(failure) => (("failed", true), failure.fields(), failure.msg, failure.warnings),
    };
    fields.insert(flag.0.to_owned(), flag.1.into());
    fields.insert("msg".to_owned(), msg.into());
    if !warnings.is_empty() {
        fields.insert("warnings".to_owned(), warnings.into());
    }
    fields.extend(data);
    fields
}

/// Reads every file under a directory, so that a test can detect changes.
pub fn read_tree(dir: &std::path::Path) -> std::collections::BTreeMap<std::path::PathBuf, Vec<u8>> {
    let mut files = std::collections::BTreeMap::new();
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() && !path.is_symlink() {
            files.extend(read_tree(&path));
        } else {
            files.insert(path.clone(), std::fs::read(&path).unwrap_or_default());
        }
    }
    files
}
