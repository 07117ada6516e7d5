//! Generates the short `--help` text from a module's spec.

use crate::invocation::AnyModule;
use crate::spec::{DefaultValue, Opt};

/// Returns the help for the selected module, or for the whole program if no module is selected.
pub fn text<C>(
    program: &str,
    modules: &[&dyn AnyModule<C>],
    selected_module: Option<&dyn AnyModule<C>>,
) -> String {
    match selected_module {
        Some(module) => module_help(module),
        None => program_help(program, modules),
    }
}

fn program_help<C>(program: &str, modules: &[&dyn AnyModule<C>]) -> String {
    let mut text = format!(
        "Usage: {program} MODULE FILE|-   run a module with the JSON arguments in FILE or on standard input\n\
         \x20      {program} MODULE --help   list the module's options\n\
         \x20      {program} MODULE --argspec\n\
         \x20      {program} --version\n\nModules:\n"
    );
    for module in modules {
        text.push_str(&format!("  {:28} {}\n", module.spec().name, strip_markup(&module.spec().summary())));
    }
    text
}

fn module_help<C>(module: &dyn AnyModule<C>) -> String {
    let spec = module.spec();
    let mut text = format!("{}: {}\n\n", spec.name, strip_markup(&spec.summary()));
    for paragraph in spec.description {
        text.push_str(&format!("{}\n", strip_markup(paragraph)));
    }
    text.push_str("\nOptions (* required):\n");
    append_options(&mut text, spec.options, 2);
    text.push_str(&format!(
        "\nCheck mode: {}. Diff: {}. Pass the arguments as one JSON object in a file, or use - for standard input.\n",
        if spec.supports_check_mode { "yes" } else { "no" },
        if spec.supports_diff { "yes" } else { "no" },
    ));
    text
}

fn append_options(text: &mut String, opts: &[Opt], indent: usize) {
    for opt in opts.iter().filter(|opt| !opt.is_internal) {
        let mut details = opt.kind.as_str().to_owned();
        if let Some(kind) = opt.elements {
            details.push_str(&format!(" of {}", kind.as_str()));
        }
        match opt.default {
            Some(DefaultValue::Json(default) | DefaultValue::Text(default)) => {
                details.push_str(&format!(", default {default}"))
            }
            None => {}
        }
        if !opt.choices.is_empty() {
            details.push_str(&format!(", one of {}", opt.documented_choices().join(" ")));
        }
        if let Some((lowest, highest)) = opt.documented_range() {
            details.push_str(&format!(", {lowest} to {highest}"));
        }
        let required_marker = if opt.required { "*" } else { "" };
        text.push_str(&format!("{:indent$}{}{required_marker} ({details})\n", "", opt.name));
        for paragraph in opt.description {
            text.push_str(&format!("{:1$}{2}\n", "", indent + 4, strip_markup(paragraph)));
        }
        append_options(text, opt.options, indent + 4);
    }
}

/// Removes Ansible's markup, so that `C(x)`, `O(x)`, `V(x)`, `M(x)` and the like become `x`.
fn strip_markup(text: &str) -> String {
    let mut out = String::new();
    let mut chars = text.chars().peekable();
    let mut is_word_start = true;
    while let Some(c) = chars.next() {
        if is_word_start && "BCEIMOPUV".contains(c) && chars.peek() == Some(&'(') {
            chars.next();
            out.extend(chars.by_ref().take_while(|c| *c != ')'));
            is_word_start = false;
        } else {
            is_word_start = !c.is_alphanumeric();
            out.push(c);
        }
    }
    out
}
