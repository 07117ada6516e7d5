//! `cargo xtask docs`: generates the reference pages. Modules and variables come from `ansible-doc` on the staged collection, and
//! checks come from the example `docs`. No module, role or check is hard-coded here.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::command::Cmd;
use crate::project::Project;
use crate::{build, stage, venv};

const MADE: &str = "<!-- Made by `cargo xtask docs`: do not edit. -->\n";
const PREFIX: &str = "sddc.pve.";
/// How the summary of a module begins that only our playbooks call.
const INTERNAL: &str = "Internal: ";

const MODULES: &str = "# Module reference\n\n\
    These modules are for [plays of your own](modules.md), as `sddc.pve.NAME`. This page has the first paragraph on each option.\n\
    `ansible-doc sddc.pve.NAME` has the rest, with results and examples.\n\n| module | purpose |\n|---|---|\n";
const INTERNAL_MODULES: &str = "\n## Internal modules\n\n\
    These are steps of the [playbooks](playbooks.md). Run the playbook instead of calling them.\n\n| module | purpose |\n|---|---|\n";
const VARIABLES: &str = "# Variables\n\n\
    These are the variables of all roles. `site` uses the roles `inventory`, `node_prepare` and `cluster`; most other playbooks\n\
    use `inventory` and the role of their own name. [Playbooks](playbooks.md#variables) says how to set a variable, and has the\n\
    few that belong to no role.\n\n";
const CHECKS: &str = "# Checks\n\n\
    Checks, diagnoses and many refusals have an ID, such as `[node-off]`. The message gives the remedy for your case, and this\n\
    page gives the usual one. The same ID can appear in several tables, so look under the playbook that you ran.\n\n\
    An error stops the run, and a warning does not. A check that could not be performed counts as failed. You can\n\
    [accept a finding](trouble.md#accept-a-finding) unless its table says that it cannot be ignored.\n\n\
    A playbook that runs another one also reports its IDs. For example, `deploy`, `rejoin`, `reinstate` and `restore` run `site`.\n\n\
    | playbook | tables |\n|---|---|\n";

/// A module, or an entry point of a role.
#[derive(Deserialize)]
struct Doc {
    short_description: String,
    #[serde(default)]
    options: BTreeMap<String, Opt>,
}

/// An option or a variable.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
struct Opt {
    /// A text, or a list of paragraphs.
    description: Value,
    r#type: String,
    required: bool,
    default: Value,
    /// A list, or a mapping of each choice to its meaning.
    choices: Value,
}

#[derive(Deserialize)]
struct Module {
    doc: Doc,
}

#[derive(Deserialize)]
struct Role {
    entry_points: BTreeMap<String, Doc>,
}

/// The part of the output of the example `docs` that describes the checks.
#[derive(Deserialize)]
struct Described {
    checks: Vec<CheckTable>,
}

/// A table of checks, refusals or diagnoses.
#[derive(Deserialize)]
struct CheckTable {
    /// The playbooks that use the table. It appears in the section of the first one.
    playbooks: Vec<String>,
    title: String,
    /// The introduction, in Markdown.
    text: String,
    rows: Vec<CheckRow>,
}

#[derive(Deserialize)]
struct CheckRow {
    id: String,
    severity: String,
    /// The condition that must hold, in Ansible's markup.
    doc: String,
    /// The usual remedy, in Markdown.
    remedy: String,
}

/// The command: writes the pages.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask docs");
    pages(project)?.into_iter().try_for_each(|(name, text)| fs::write(project.path(name), text).context(name))
}

/// The layer: the pages are what the command would write.
pub fn is_fresh(project: &Project) -> Result<()> {
    for (name, text) in pages(project)? {
        let written = fs::read_to_string(project.path(name)).context(name)?;
        ensure!(written == text, "{name} is out of date: run `cargo xtask docs`");
    }
    Ok(())
}

fn pages(project: &Project) -> Result<[(&'static str, String); 3]> {
    stage::for_tests(project)?;
    venv::ensure(project)?;
    let modules = documented(project, "module")?;
    let output = Cmd::new(build::example(project, "docs")?).read()?;
    let Described { checks } = serde_json::from_str(&output).context("the example docs")?;
    Ok([
        ("docs/module-reference.md", of_modules(&modules)),
        ("docs/variables.md", of_variables(&documented(project, "role")?)),
        ("docs/checks.md", of_checks(&checks)),
    ])
}

/// All modules or all roles, by their short names.
fn documented<T: DeserializeOwned>(project: &Project, kind: &str) -> Result<BTreeMap<String, T>> {
    let doc = || {
        venv::program(project, "ansible-doc")
            .args(["--json", "--type", kind])
            .env("ANSIBLE_COLLECTIONS_PATH", project.collections())
    };
    let listed: BTreeMap<String, Value> = serde_json::from_str(&doc().args(["--list", "sddc.pve"]).read()?)?;
    let all: BTreeMap<String, T> = serde_json::from_str(&doc().args(listed.keys()).read()?)?;
    Ok(all.into_iter().map(|(name, one)| (name.replace(PREFIX, ""), one)).collect())
}

fn of_modules(modules: &BTreeMap<String, Module>) -> String {
    let [mut public, mut internal, mut options] = [MODULES, INTERNAL_MODULES, ""].map(str::to_owned);
    for (name, Module { doc }) in modules {
        let summary = markdown(&doc.short_description);
        if let Some(summary) = summary.strip_prefix(INTERNAL) {
            internal += &format!("| `{name}` | {summary} |\n");
            continue;
        }
        public += &format!("| [`{name}`](#{name}) | {summary} |\n");
        options += &format!("\n## {name}\n\n");
        options += &table("option", doc.options.iter().map(|(name, option)| option.row(name, 1)).collect());
    }
    [MADE, &public, &internal, &options].concat()
}

/// A variable that several roles declare alike is described under the first.
fn of_variables(roles: &BTreeMap<String, Role>) -> String {
    let index: Vec<String> = roles.keys().map(|role| format!("[{role}](#{role})")).collect();
    let mut page = format!("{MADE}{VARIABLES}{}\n", index.join(" · "));
    let mut described = BTreeMap::new();
    for (role, Role { entry_points }) in roles {
        let variables: BTreeMap<_, _> = entry_points.values().rev().flat_map(|doc| &doc.options).collect();
        let (mut rows, mut shared) = (String::new(), Vec::new());
        for (name, variable) in variables {
            match *described.entry(name).or_insert((role, variable)) {
                (first, same) if first != role && same == variable => {
                    shared.push(format!("[`{name}`](#{first})"))
                }
                _ => rows += &variable.row(name, usize::MAX),
            }
        }
        let summary = entry_points.get("main").map_or(role, |doc| &doc.short_description);
        page += &format!("\n## {role}\n\n[{summary}](../collection/roles/{role}/README.md).\n\n");
        page += &table("variable", rows);
        if !shared.is_empty() {
            page += &format!("\nIt also takes {}.\n", shared.join(", "));
        }
    }
    page
}

/// Renders an index of all playbooks, followed by each table in the section of its first playbook.
fn of_checks(tables: &[CheckTable]) -> String {
    let mut index: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let (mut sections, mut section) = (String::new(), "");
    for CheckTable { playbooks, title, text, rows } in tables {
        let anchor = title.to_lowercase().replace(' ', "-");
        for playbook in playbooks {
            index.entry(playbook.as_str()).or_default().push(format!("[{title}](#{anchor})"));
        }
        let first = playbooks.first().map_or(section, String::as_str);
        if first != section {
            sections += &format!("\n## {first}\n");
            section = first;
        }
        let users: Vec<String> = playbooks.iter().map(|playbook| format!("`{playbook}`")).collect();
        sections += &format!("\n### {title}\n\nUsed by {}.\n\n{text}\n\n", users.join(", "));
        sections += "| ID | severity | condition | if it is not met |\n|---|---|---|---|\n";
        for CheckRow { id, severity, doc, remedy } in rows {
            let (doc, remedy) = (markdown(doc), remedy.replace('|', "\\|"));
            sections += &format!("| `{id}` | {severity} | {doc} | {remedy} |\n");
        }
    }
    let mut page = format!("{MADE}{CHECKS}");
    for (playbook, links) in index {
        page += &format!("| `{playbook}` | {} |\n", links.join(", "));
    }
    page + &sections
}

fn table(what: &str, rows: String) -> String {
    if rows.is_empty() {
        return format!("It has no {what}s of its own.\n");
    }
    format!("| {what} | type | default | meaning |\n|---|---|---|---|\n{rows}")
}

impl Opt {
    fn row(&self, name: &str, paragraphs: usize) -> String {
        let default = match &self.default {
            Value::Null if self.required => "required".to_owned(),
            Value::Null => String::new(),
            Value::String(text) if !text.is_empty() => format!("`{text}`"),
            other => format!("`{other}`"),
        };
        let mut meaning =
            markdown(&Vec::from_iter(texts(&self.description).into_iter().take(paragraphs)).join(" "));
        let choices: Vec<String> = texts(&self.choices).iter().map(|choice| format!("`{choice}`")).collect();
        if choices.iter().any(|choice| !meaning.contains(choice)) {
            meaning += &format!(" Choices: {}.", choices.join(", "));
        }
        format!("| `{name}` | {} | {} | {meaning} |\n", self.r#type, default.replace('|', "\\|"))
    }
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::String(text) => vec![text.trim().to_owned()],
        Value::Array(all) => all.iter().flat_map(texts).collect(),
        Value::Object(all) => all.keys().cloned().collect(),
        other => vec![other.to_string()],
    }
}

/// Ansible's markup as the Markdown of a table's cell.
fn markdown(text: &str) -> String {
    let mut cell = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('(') {
        let plain = before.trim_end_matches(char::is_alphanumeric);
        let mark = match &before[plain.len()..] {
            "C" | "E" | "M" | "O" | "P" | "RV" | "U" | "V" => Some("`"),
            "B" => Some("**"),
            "I" => Some("*"),
            _ => None,
        };
        if let Some((mark, (inner, behind))) = mark.zip(after.split_once(')')) {
            // For options and return values, the prefix `ignore:` only stops Ansible from resolving the name.
            let inner = match &before[plain.len()..] {
                "O" | "RV" => inner.strip_prefix("ignore:").unwrap_or(inner),
                _ => inner,
            };
            cell.extend([plain, mark, &inner.replace("#role", "").replace("#module:", ": "), mark]);
            rest = behind;
        } else {
            cell.extend([before, "("]);
            rest = after;
        }
    }
    (cell + rest).replace('|', "\\|").replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn modules() -> BTreeMap<String, Module> {
        let options = json!({"how": {"type": "str", "required": true, "choices": ["x"], "description": ["How.", "More."]}});
        from_value(json!({
            "a": {"doc": {"short_description": "Join", "options": options}},
            "b": {"doc": {"short_description": "Internal: plan"}},
        }))
        .unwrap()
    }

    #[test]
    fn only_public_modules_have_their_options_listed() {
        let page = of_modules(&modules());
        assert!(page.contains("| [`a`](#a) | Join |\n\n## Internal modules"));
        assert!(page.contains("| `b` | plan |\n"));
        assert!(page.ends_with("| `how` | str | required | How. Choices: `x`. |\n"));
    }

    #[test]
    fn a_table_appears_once_and_is_indexed_under_each_of_its_playbooks() {
        let row = json!({"id": "up", "severity": "error", "doc": "It is C(up).", "remedy": "Start it."});
        let tables: Vec<CheckTable> = from_value(json!([
            {"playbooks": ["site", "check"], "title": "Node checks", "text": "First.", "rows": [row]},
            {"playbooks": ["site"], "title": "Link checks", "text": "Second.", "rows": []},
        ]))
        .unwrap();
        let page = of_checks(&tables);
        for text in [
            "| `check` | [Node checks](#node-checks) |\n",
            "| `site` | [Node checks](#node-checks), [Link checks](#link-checks) |\n",
            "\n## ",
            "\n## site\n\n### Node checks\n\nUsed by `site`, `check`.\n\nFirst.\n",
            "| `up` | error | It is `up`. | Start it. |\n",
        ] {
            assert_eq!(page.matches(text).count(), 1, "{text}");
        }
    }

    #[test]
    fn a_shared_variable_is_described_again_only_where_it_differs() {
        let role = |default: u8| json!({"entry_points": {"main": {"short_description": "", "options": {"v": {"default": default}}}}});
        let page = of_variables(&from_value(json!({"a": role(1), "b": role(1), "c": role(2)})).unwrap());
        assert_eq!(
            ["`1`", "It also takes [`v`](#a).", "`2`"].map(|text| page.matches(text).count()),
            [1, 1, 1]
        );
    }

    #[test]
    fn the_ignore_prefix_of_a_reference_is_not_shown() {
        assert_eq!(
            markdown("RV(ignore:a), O(ignore:b), O(ignore), C(ignore:c)"),
            "`a`, `b`, `ignore`, `ignore:c`"
        );
    }

    #[test]
    fn markup_stays_within_its_cell() {
        assert_eq!(
            markdown("pvecm(1) (see V(a|b)),\nB(now) P(x#role) API(s)"),
            "pvecm(1) (see `a\\|b`), **now** `x` API(s)"
        );
    }
}
