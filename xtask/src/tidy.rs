//! `cargo xtask tidy`: the invariants of ARCHITECTURE.md that a look at the sources can decide.
//! Each rule is a value with a name and a pure function over the sources; all run, all findings are shown.

mod ansible;
mod boundaries;
mod commands;
mod documents;
mod messages;
mod shape;
mod sources;
mod templates;
mod texts;

use anyhow::{Context, Result, bail};

use crate::command::Cmd;
use crate::project::Project;
use sources::Source;

/// What a rule found, and where.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    path: String,
    line: usize,
    what: String,
}

/// One invariant.
struct Rule {
    /// Stable name.
    name: &'static str,
    /// What is wrong with these sources.
    check: fn(&[Source]) -> Vec<Finding>,
}

const RULES: &[Rule] = &[
    Rule { name: "only-modules-know-ansible", check: boundaries::only_modules_know_ansible },
    Rule { name: "files-through-host-seam", check: boundaries::files_through_host_seam },
    Rule { name: "file-header", check: shape::file_header },
    Rule { name: "descriptive-names", check: shape::descriptive_names },
    Rule { name: "no-silenced-lints", check: shape::no_silenced_lints },
    Rule { name: "no-registry-hosts", check: shape::no_registry_hosts },
    Rule { name: "roles-orchestrate", check: ansible::roles_orchestrate },
    Rule { name: "plays-in-step", check: ansible::plays_in_step },
    Rule { name: "few-template-programs", check: ansible::few_template_programs },
    Rule { name: "role-variables-declared", check: ansible::role_variables_declared },
    Rule { name: "links-lead-somewhere", check: documents::links_lead_somewhere },
    Rule { name: "values-escaped", check: templates::values_escaped },
    Rule { name: "short-messages", check: messages::short_messages },
    Rule { name: "named-things-exist", check: messages::names_exist },
    Rule { name: "commands-are-typed", check: commands::commands_are_typed },
    Rule { name: "scripts-are-run", check: commands::scripts_are_run },
];

/// The command.
pub fn run(project: &Project, _args: &[String]) -> Result<()> {
    let sources = sources::read(project)?;
    let mut count = 0;
    for rule in RULES {
        for finding in (rule.check)(&sources) {
            println!("{}:{}: {} [{}]", finding.path, finding.line, finding.what, rule.name);
            count += 1;
        }
    }
    // What a rule can't see from the text alone.
    Cmd::cargo()
        .args(["metadata", "--locked", "--no-deps", "--format-version", "1"])
        .dir(project.root())
        .read()
        .context("Cargo.lock does not fit the manifests: run `cargo check` and commit Cargo.lock")?;
    if count > 0 {
        bail!("{count} findings");
    }
    println!("{} rules hold over {} files", RULES.len(), sources.len());
    Ok(())
}
