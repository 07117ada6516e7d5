//! The entry point: selects the module, reads its arguments, runs it and emits the result.
//!
//! This is the only file that depends on how Ansible starts a module.

use std::path::Path;

use serde_json::{Map, Value};

use crate::invocation::{AnyModule, Invocation};
use crate::manual::Spec;
use crate::outcome::{Reply, failed};
use crate::validate::{Checked, Class, validate};
use crate::{emit, help, input, interrupt, journal, redact};

/// Runs one of the modules and exits the process.
///
/// The module is selected by `_ansible_module_name` in the arguments, otherwise by the first command-line argument, and
/// otherwise by the name of the executable (`AnsiballZ_<name>`, or a link with the module's name):
///
/// ```text
/// <name> FILE|-             <program> <name> FILE|-             <program> FILE|-
/// <name> --help             <program> <name> --argspec          <program> --version
/// ```
///
/// A program that has its own subcommands must handle them before calling this function.
pub fn main<C>(modules: &[&dyn AnyModule<C>], context: &C) -> ! {
    interrupt::install();
    let mut args = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned());
    let program = args.next().unwrap_or_default();
    let program =
        Path::new(&program).file_name().map_or_else(String::new, |name| name.to_string_lossy().into());
    let executable_name = program.trim_prefix("AnsiballZ_");
    let mut args = args.peekable();
    // Ansible passes an absolute path, so an argument without a slash can only be a module name.
    let module_from_arg = args.peek().filter(|arg| !arg.contains('/')).and_then(|arg| find(modules, arg));
    if module_from_arg.is_some() {
        args.next();
    }
    let selected_module = module_from_arg.or_else(|| find(modules, executable_name));
    match args.next().as_deref() {
        None | Some("--help" | "-h") => print_and_exit(&help::text(&program, modules, selected_module)),
        Some("--version") => print_and_exit(&format!("{program} {}\n", env!("CARGO_PKG_VERSION"))),
        Some("--argspec") => match selected_module {
            Some(module) => print_and_exit(&format!("{:#}\n", crate::argspec::argument_spec(module.spec()))),
            None => emit::fail(format!("--argspec requires a module name: {}", available_modules(modules))),
        },
        Some(option) if option.starts_with("--") => {
            emit::fail(format!("unknown option {option:?}: see {program} --help"))
        }
        Some(arg) if selected_module.is_none() && is_misspelt_name(arg) => {
            emit::fail(format!("there is no module {arg:?}: {}", available_modules(modules)))
        }
        Some(source) => {
            let raw = input::read(source).unwrap_or_else(|error| emit::fail(error.to_string()));
            emit::finish(execute(modules, selected_module, executable_name, raw, context, prepare_process))
        }
    }
}

/// Returns whether the argument refers to neither an arguments file nor standard input, and so must be a misspelt
/// module name.
fn is_misspelt_name(arg: &str) -> bool {
    arg != "-" && !arg.contains('/') && !Path::new(arg).exists()
}

fn print_and_exit(text: &str) -> ! {
    use std::io::Write;
    let _ = std::io::stdout().lock().write_all(text.as_bytes());
    std::process::exit(0)
}

fn find<'a, C>(modules: &[&'a dyn AnyModule<C>], name: &str) -> Option<&'a dyn AnyModule<C>> {
    let short_name = name.rsplit('.').next().unwrap_or(name);
    modules
        .iter()
        .find(|module| module.spec().name == short_name || module.spec().former_name == Some(short_name))
        .copied()
}

/// Returns whether the module has this option. A default that is set for all modules is dropped for the modules that
/// lack the option. If no module has the option, its name is treated as misspelt.
fn has_option<C>(module: &dyn AnyModule<C>, name: &str) -> bool {
    module.spec().options.iter().any(|option| option.is_named(name))
}

fn available_modules<C>(modules: &[&dyn AnyModule<C>]) -> String {
    let names: Vec<&str> = modules.iter().map(|module| module.spec().name).collect();
    format!("the available modules are {}", names.join(", "))
}

/// Runs one module with arguments that the program built from its own command line, or reports the error from building
/// them.
pub fn main_with<C>(module: &dyn AnyModule<C>, context: &C, args: Result<Map<String, Value>, String>) -> ! {
    interrupt::install();
    let raw = args.unwrap_or_else(|msg| emit::fail(msg));
    emit::finish(execute(&[module], Some(module), module.spec().name, raw, context, prepare_process))
}

/// Runs the module that `_ansible_module_name` names, and returns its result. Unlike [`main`], this has no effect on the
/// current process: it does not log, print, redact or exit.
pub fn call<C>(modules: &[&dyn AnyModule<C>], context: &C, args: Map<String, Value>) -> Map<String, Value> {
    execute(modules, None, "", args, context, |_, _| Vec::new())
}

/// Validates the arguments and runs the module. `before_run` may return warnings.
fn execute<'a, C>(
    modules: &[&'a dyn AnyModule<C>],
    selected_module: Option<&'a dyn AnyModule<C>>,
    executable_name: &str,
    mut raw: Map<String, Value>,
    context: &C,
    before_run: fn(&Invocation, &Spec) -> Vec<String>,
) -> Map<String, Value> {
    let mut invocation = match Invocation::from_raw(&mut raw) {
        Ok(invocation) => invocation,
        Err(error) => return failed(error.to_string(), Map::new()),
    };
    let requested =
        if invocation.module_name.is_empty() { None } else { find(modules, &invocation.module_name) };
    let Some(module) = requested.or(selected_module) else {
        let name = if invocation.module_name.is_empty() { executable_name } else { &invocation.module_name };
        return failed(format!("unknown module {name:?}: {}", available_modules(modules)), Map::new());
    };
    if invocation.module_name.is_empty() {
        module.spec().name.clone_into(&mut invocation.module_name);
    }
    let spec = module.spec();
    raw.retain(|name, _| {
        !invocation.group_defaults.contains(name)
            || has_option(module, name)
            || !modules.iter().any(|other| has_option(*other, name))
    });
    let checked = validate(spec.options, &spec.relations, raw);
    checked.secrets.iter().for_each(|secret| redact::add(secret));
    let reported = invocation.inject_invocation.then(|| reported_arguments(&checked));
    let Checked { params, problems, mut warnings, .. } = checked;

    let first_problem = problems
        .into_iter()
        .find(|problem| !(problem.class == Class::Unsupported && invocation.ignore_unknown_opts));
    let mut reply = if let Some(problem) = first_problem {
        let msg = match problem.class {
            Class::Unsupported => {
                format!("Unsupported parameters for ({}) module: {}", invocation.module_name, problem.msg)
            }
            _ => problem.msg,
        };
        Reply { map: failed(msg, Map::new()), warnings: Vec::new() }
    } else if invocation.check_mode && !spec.supports_check_mode {
        skipped(&invocation.module_name)
    } else {
        invocation.params = params;
        warnings.extend(before_run(&invocation, spec));
        module.call(context, &invocation)
    };
    warnings.append(&mut reply.warnings);
    let mut result = reply.map;
    if !warnings.is_empty() {
        result.insert("warnings".to_owned(), warnings.into());
    }
    if let Some(reported) = reported {
        let mut inner = Map::new();
        inner.insert("module_args".to_owned(), Value::Object(reported));
        result.insert("invocation".to_owned(), Value::Object(inner));
    }
    result
}

fn prepare_process(invocation: &Invocation, spec: &Spec) -> Vec<String> {
    leave_unreadable_directory();
    journal::log_invocation(invocation, spec.options, &invocation.params)
}

/// Changes to `/` if the working directory is unreadable. That can happen when running as another user, and it makes
/// child processes fail.
fn leave_unreadable_directory() {
    if std::fs::read_dir(".").is_err() {
        let _ = std::env::set_current_dir("/");
    }
}

fn skipped(name: &str) -> Reply {
    let mut map = Map::new();
    map.insert("skipped".to_owned(), Value::Bool(true));
    map.insert("changed".to_owned(), Value::Bool(false));
    let msg = format!("remote module ({name}) does not support check mode");
    map.insert("msg".to_owned(), Value::String(msg));
    Reply { map, warnings: Vec::new() }
}

/// Returns the arguments to report under `invocation`. The values of unknown options are masked, because such an option
/// may be a misspelling of a secret option.
fn reported_arguments(checked: &Checked) -> Map<String, Value> {
    let mut reported = checked.params.clone();
    for path in &checked.unsupported {
        if let Some((first, rest)) = path.split_first()
            && let Some(value) = reported.get_mut(first)
        {
            mask(value, rest);
        }
    }
    reported
}

fn mask(value: &mut Value, path: &[String]) {
    match (path.split_first(), value) {
        (None, value) => *value = Value::String(redact::MASK.to_owned()),
        (Some(_), Value::Array(items)) => items.iter_mut().for_each(|item| mask(item, path)),
        (Some((first, rest)), Value::Object(map)) => {
            if let Some(inner) = map.get_mut(first) {
                mask(inner, rest);
            }
        }
        _ => {}
    }
}
