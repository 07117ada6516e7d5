//! `cargo xtask tidy`: checks the invariants of ARCHITECTURE.md that can be verified from the sources alone. Each rule
//! has a name and a pure function over the sources. All rules run, and all findings are shown.

mod ansible;
mod boundaries;
mod commands;
mod conventions;
mod documents;
mod imports;
mod messages;
mod sources;
mod templates;
mod texts;

use anyhow::{Context, Result, bail};

use crate::command::Cmd;
use crate::project::Project;
use sources::Source;

/// A violation of a rule, with its location.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    path: String,
    line: usize,
    message: String,
}

/// One invariant.
struct Rule {
    /// The stable name that is shown with each finding.
    name: &'static str,
    /// Returns the violations in the sources.
    check: fn(&[Source]) -> Vec<Finding>,
}

const RULES: &[Rule] = &[
    Rule { name: "only-modules-know-ansible", check: boundaries::only_modules_use_ansible },
    Rule { name: "effects-through-host", check: boundaries::effects_pass_through_host },
    Rule { name: "imports-run-one-way", check: imports::imports_run_one_way },
    Rule { name: "file-header", check: conventions::file_header },
    Rule { name: "descriptive-names", check: conventions::descriptive_names },
    Rule { name: "no-silenced-lints", check: conventions::no_silenced_lints },
    Rule { name: "no-registry-hosts", check: conventions::no_registry_hosts },
    Rule { name: "roles-orchestrate", check: ansible::roles_orchestrate },
    Rule { name: "plays-in-step", check: ansible::plays_are_linear },
    Rule { name: "few-template-programs", check: ansible::few_template_programs },
    Rule { name: "role-variables-declared", check: ansible::role_variables_declared },
    Rule { name: "links-lead-somewhere", check: documents::links_resolve },
    Rule { name: "named-pages-exist", check: documents::named_pages_exist },
    Rule { name: "values-escaped", check: templates::values_escaped },
    Rule { name: "short-messages", check: messages::short_messages },
    Rule { name: "named-things-exist", check: messages::names_exist },
    Rule { name: "commands-are-typed", check: commands::commands_are_tested },
    Rule { name: "scripts-are-run", check: commands::scripts_are_run },
];

/// Runs the `tidy` command.
pub fn run(project: &Project, _args: &[String]) -> Result<()> {
    let sources = sources::read(project)?;
    let mut count = 0;
    for rule in RULES {
        for finding in (rule.check)(&sources) {
            println!("{}:{}: {} [{}]", finding.path, finding.line, finding.message, rule.name);
            count += 1;
        }
    }
    // A rule cannot tell from the text alone whether Cargo.lock is up to date.
    Cmd::cargo()
        .args(["metadata", "--locked", "--no-deps", "--format-version", "1"])
        .dir(project.root())
        .read()
        .context("Cargo.lock does not match the manifests: run `cargo check` and commit Cargo.lock")?;
    if count > 0 {
        bail!("{count} findings");
    }
    println!("{} rules checked on {} files", RULES.len(), sources.len());
    Ok(())
}
