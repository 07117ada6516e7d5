//! Renders the module reference: an index, and a page for each public module.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::{GENERATED_NOTICE, Opt, PREFIX, markdown, table, texts};

/// The directory of the modules' pages.
pub(super) const DIRECTORY: &str = "docs/modules";
/// The summary prefix that marks a module as internal, meaning that only the collection's playbooks call it.
const INTERNAL: &str = "Internal: ";
const INDEX: &str = "# Module reference\n\n\
    Use these modules in [your own plays](modules.md) as `sddc.pve.NAME`. `ansible-doc sddc.pve.NAME` shows the same text as each page.\n\
    An example that consists of tasks is meant for a play on the group `proxmox_nodes`.\n";
const INTERNAL_MODULES: &str = "\n## Internal modules\n\n\
    These modules implement steps of the [playbooks](playbooks.md). Run the playbook instead of calling them directly.\n\n";

/// An option or a result is described only in the index if this many modules document it identically.
const COMMON_FROM: usize = 10;
const RESULTS_HEADER: &str = "| field | type | returned | meaning |\n|---|---|---|---|\n";

/// The public modules by task, without their prefix `pve_`.
const GROUPS: [(&str, &str); 8] = [
    ("Form a cluster", "preflight cluster_create cluster_join cluster_validate"),
    (
        "Change members and links",
        "cluster_member cluster_reset cluster_links join_credential join_credential_info",
    ),
    ("Inspect a cluster", "cluster_info cluster_inventory_info audit_info metrics"),
    (
        "Prepare the cluster for guests",
        "ceph ceph_info zfs zfs_replace ha ha_disarm datacenter access access_info",
    ),
    ("Maintain the nodes", "maintenance update update_info upgrade upgrade_info"),
    ("Prepare for an outage", "backup backup_info shutdown start failover"),
    ("Install Proxmox VE", "provision provision_info debian network"),
    ("Test a role", "lab lab_fault"),
];

/// A module's documentation, as `ansible-doc --json` prints it.
#[derive(Deserialize)]
pub(super) struct Module {
    doc: Value,
    examples: String,
    r#return: Value,
}

impl Module {
    fn summary(&self) -> &str {
        self.doc["short_description"].as_str().unwrap_or_default()
    }
}

/// The table rows of one option or result, including those of its nested entries.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Rows {
    /// The text that stands for the rows on a module's page if they are common.
    label: String,
    text: String,
}

/// The options and the results of a module, or those that many modules have in common.
struct Tables {
    options: Vec<Rows>,
    results: Vec<Rows>,
}

impl Tables {
    fn of(module: &Module) -> Result<Tables> {
        Ok(Tables {
            options: option_rows("", &module.doc["options"])?,
            results: result_rows("", &module.r#return),
        })
    }

    fn common(all: &[Tables]) -> Tables {
        let frequent = |table: fn(&Tables) -> &[Rows]| {
            let mut counts: BTreeMap<&Rows, usize> = BTreeMap::new();
            for rows in all.iter().flat_map(table) {
                *counts.entry(rows).or_default() += 1;
            }
            counts
                .into_iter()
                .filter(|(_, count)| *count >= COMMON_FROM)
                .map(|(rows, _)| rows.clone())
                .collect()
        };
        Tables { options: frequent(|tables| &tables.options), results: frequent(|tables| &tables.results) }
    }
}

fn joined<'a>(rows: impl IntoIterator<Item = &'a Rows>) -> String {
    rows.into_iter().map(|rows| rows.text.as_str()).collect()
}

/// Returns a module's own rows, and a paragraph that lists its common ones. `kind` is `options` or `results`.
fn own_and_common(kind: &str, all: &[Rows], common: &[Rows]) -> (String, String) {
    let (shared, own): (Vec<_>, Vec<_>) = all.iter().partition(|rows| common.contains(rows));
    let labels = shared.iter().map(|rows| rows.label.as_str()).collect::<Vec<_>>().join(", ");
    let paragraph = format!("[Common {kind}](../module-reference.md#common-{kind}): {labels}.\n\n");
    (joined(own), if shared.is_empty() { String::new() } else { paragraph })
}

/// Returns the text of each page, by path.
pub(super) fn pages(modules: &BTreeMap<String, Module>) -> Result<BTreeMap<String, String>> {
    let (mut pages, mut index) = (BTreeMap::new(), format!("{GENERATED_NOTICE}{INDEX}"));
    let (internal, public): (BTreeMap<_, _>, BTreeMap<_, _>) =
        modules.iter().partition(|(_, module)| module.summary().starts_with(INTERNAL));
    let common =
        Tables::common(&public.values().map(|module| Tables::of(module)).collect::<Result<Vec<_>>>()?);
    for (title, names) in GROUPS {
        index += &format!("\n## {title}\n\n| module | purpose |\n|---|---|\n");
        for name in names.split(' ').map(|name| format!("pve_{name}")) {
            let module = public.get(&name).with_context(|| format!("{name} is not a public module"))?;
            index += &format!("| [`{name}`](modules/{name}.md) | {} |\n", markdown(module.summary()));
            let text = page(&name, module, &common)?;
            for other in internal.keys() {
                ensure!(
                    !text.contains(&format!("`{PREFIX}{other}")),
                    "{name} refers to the internal module {other}"
                );
            }
            pages.insert(format!("{DIRECTORY}/{name}.md"), text);
        }
    }
    for name in public.keys() {
        ensure!(pages.contains_key(&format!("{DIRECTORY}/{name}.md")), "add {name} to GROUPS in {}", file!());
    }
    index += &format!("\n## Common options\n\n{}", table("option", joined(&common.options)));
    index += &format!("\n## Common results\n\n{RESULTS_HEADER}{}", joined(&common.results));
    index += INTERNAL_MODULES;
    index.extend(internal.keys().map(|name| format!("- `{name}`\n")));
    pages.insert("docs/module-reference.md".to_owned(), index);
    Ok(pages)
}

fn page(name: &str, module: &Module, common: &Tables) -> Result<String> {
    let (Module { doc, examples, .. }, tables) = (module, Tables::of(module)?);
    let prose = |text: &str| markdown(text).replace("\\|", "|");
    let paragraphs =
        |value: &Value| texts(value).iter().map(|text| format!("\n{}\n", prose(text))).collect::<String>();
    let mut page = format!("{GENERATED_NOTICE}# {PREFIX}{name}\n");
    page += &[&doc["description"], &doc["requirements"]].map(paragraphs).concat();
    page += &format!("\n## Examples\n\n```yaml\n{}\n```\n", examples.trim().trim_start_matches("---\n"));
    let (rows, shared) = own_and_common("options", &tables.options, &common.options);
    page += &format!("\n## Options\n\n{shared}{}", table("option", rows));
    let (rows, shared) = own_and_common("results", &tables.results, &common.results);
    let results = if rows.is_empty() { table("result", rows) } else { format!("{RESULTS_HEADER}{rows}") };
    page += &format!("\n## Results\n\n{shared}{results}");
    let check_mode = &doc["attributes"]["check_mode"];
    let support = if check_mode["support"] == "none" { "skipped in" } else { "supported in" };
    page += &format!(
        "\n## Check mode\n\nThe module is {support} check mode.\n{}",
        paragraphs(&check_mode["details"])
    );
    let (checks, notes): (Vec<_>, Vec<_>) =
        texts(&doc["notes"]).into_iter().partition(|note| note.starts_with("Check V("));
    let mut items: Vec<_> = notes.iter().map(|note| prose(note)).collect();
    items.extend(
        (!checks.is_empty())
            .then(|| "[Checks](../checks.md) lists the module's checks and their remedies.".to_owned()),
    );
    for entry in doc["seealso"].as_array().into_iter().flatten() {
        let text = |key: &str| entry[key].as_str().unwrap_or_default();
        let link = match text("module").strip_prefix(PREFIX) {
            Some(module) => format!("[`{PREFIX}{module}`]({module}.md)"),
            None => format!("[{}]({})", text("name"), text("link")),
        };
        items.push(format!("See also {link}: {}", prose(text("description"))));
    }
    if !items.is_empty() {
        page += "\n## Notes\n\n";
        page.extend(items.iter().map(|item| format!("- {item}\n")));
    }
    Ok(page)
}

/// Returns the entries of a mapping, each with its full name and with what its description does not say.
fn entries<'a>(prefix: &'a str, mapping: &'a Value) -> impl Iterator<Item = (String, &'a Value, String)> {
    mapping.as_object().into_iter().flatten().map(move |(name, entry)| {
        let aliases = texts(&entry["aliases"]).into_iter().map(|alias| format!(" Alias: `{alias}`."));
        let version =
            texts(&entry["version_added"]).into_iter().map(|version| format!(" Added in {version}."));
        (format!("{prefix}{name}"), entry, aliases.chain(version).collect())
    })
}

/// Returns the prefix for the names of an entry's own entries.
fn inner_prefix(name: &str, entry: &Value) -> String {
    format!("{name}{}.", if entry["type"] == "list" { "[]" } else { "" })
}

fn option_rows(prefix: &str, options: &Value) -> Result<Vec<Rows>> {
    let mut rows = Vec::new();
    for (name, option, remarks) in entries(prefix, options) {
        let parsed = Opt::deserialize(option)?;
        let row = parsed.row(&name).replace(" |\n", &format!("{remarks} |\n"));
        let inner_rows = joined(&option_rows(&inner_prefix(&name, option), &option["suboptions"])?);
        let label = format!("`{name}`{}", if parsed.required { " (required)" } else { "" });
        rows.push(Rows { label, text: row + &inner_rows });
    }
    Ok(rows)
}

fn result_rows(prefix: &str, fields: &Value) -> Vec<Rows> {
    let row = |(name, field, remarks): (String, &Value, String)| {
        let [kind, returned, meaning] =
            ["type", "returned", "description"].map(|key| markdown(&texts(&field[key]).join(" ")));
        let inner_rows = joined(&result_rows(&inner_prefix(&name, field), &field["contains"]));
        let text = format!("| `{name}` | {kind} | {returned} | {meaning}{remarks} |\n{inner_rows}");
        Rows { label: format!("`{name}`"), text }
    };
    entries(prefix, fields).map(row).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn modules(note: &str) -> BTreeMap<String, Module> {
        let number =
            json!({"type": "int", "required": true, "description": "Its number.", "aliases": ["id"]});
        let options = json!({"links": {"type": "list", "description": ["One.", "Two."], "suboptions": {"number": number}}});
        let name =
            json!({"type": "str", "returned": "always", "description": "Name.", "version_added": "1.3.0"});
        let module = |summary: &str| {
            let doc = json!({"short_description": summary, "options": options, "notes": [note]});
            let results = json!({"view": {"type": "dict", "contains": {"name": name}}});
            from_value(json!({"doc": doc, "examples": "\n---\n- a: b\n", "return": results})).unwrap()
        };
        let names = GROUPS.iter().flat_map(|(_, names)| names.split(' '));
        let public = names.map(|name| {
            let mut module: Module = module("Do");
            if name != "ha" {
                module.doc["options"] = json!({"id": number});
                module.r#return = json!({"msg": {"description": "Summary."}});
            }
            (format!("pve_{name}"), module)
        });
        public.chain([("pve_plan".to_owned(), module("Internal: plan"))]).collect()
    }

    #[test]
    fn page_has_suboptions_nested_results_and_examples() {
        let pages = pages(&modules("A note.")).unwrap();
        for text in [
            "| `links` | list |  | One. Two. |\n| `links[].number` | int | required | Its number. Alias: `id`. |\n",
            "| `view.name` | str | always | Name. Added in 1.3.0. |\n",
            "```yaml\n- a: b\n```",
        ] {
            assert!(pages["docs/modules/pve_ha.md"].contains(text), "{text}");
        }
        assert!(!pages.contains_key("docs/modules/pve_plan.md"));
    }

    #[test]
    fn what_many_modules_share_is_described_only_in_the_index() {
        let pages = pages(&modules("")).unwrap();
        for text in ["| `id` | int | required | Its number.", "| `msg` |  |  | Summary. |"] {
            let found: Vec<_> =
                pages.iter().filter(|(_, page)| page.contains(text)).map(|(path, _)| path).collect();
            assert_eq!(found, ["docs/module-reference.md"]);
        }
        assert!(pages["docs/modules/pve_zfs.md"].contains("#common-options): `id` (required).\n"));
    }

    #[test]
    fn ungrouped_module_and_reference_to_an_internal_one_are_errors() {
        let error = pages(&modules("See M(sddc.pve.pve_plan).")).unwrap_err();
        assert_eq!(error.to_string(), "pve_preflight refers to the internal module pve_plan");
        let mut modules = modules("");
        modules.get_mut("pve_plan").unwrap().doc["short_description"] = json!("Plan");
        assert!(pages(&modules).unwrap_err().to_string().starts_with("add pve_plan to GROUPS"));
    }
}
