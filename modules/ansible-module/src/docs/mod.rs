//! Generates a module's documentation file from its spec. The file is installed next to the binary and is read by
//! `ansible-doc`, `ansible-test` and `antsibull-docs`.
//!
//! This code is only compiled for the build tool (feature `docs`).

mod yaml;

use result_docs::Field;
use serde_json::{Map, Value, json};

use crate::argspec::{argument_spec, shared_attributes};
use crate::manual::{SeeAlso, Spec, Support};
use crate::spec::{Kind, Opt};

const HEADER: &str = "\
#!/usr/bin/python
# -*- coding: utf-8 -*-

# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Documentation only. Do not edit: it is generated from the module's spec. The module is the binary next to this file.

from __future__ import annotations
";

const INTERNAL_NOTICE: &str =
    "This module is internal to the collection's roles. Use the roles or their playbooks instead.";

/// Returns the content of `plugins/modules/NAME.py`, which contains `DOCUMENTATION`, `EXAMPLES` and `RETURN`. Its
/// `INTERFACE` also lists the internal options and fields, for the test of compatibility with earlier releases.
#[must_use]
pub fn module_py(spec: &Spec, result: &[Field], author: &str) -> String {
    let examples = if spec.is_internal { "# An internal module has no examples." } else { spec.examples };
    let sections = [
        ("DOCUMENTATION", yaml::document(&documentation(spec, author))),
        ("EXAMPLES", examples.trim_matches('\n').to_owned() + "\n"),
        ("RETURN", yaml::document(&returns(result))),
    ];
    let mut text = HEADER.to_owned();
    for (name, body) in sections {
        let quote = if body.contains("\"\"\"") { "'''" } else { "\"\"\"" };
        text.push_str(&format!("\n{name} = r{quote}\n---\n{}{quote}\n", body.trim_start_matches("---\n")));
    }
    let interface = json!({"options": argument_spec(spec)["argument_spec"], "returns": field_types(result)});
    text + &format!("\nINTERFACE = r\"\"\"\n{}\"\"\"\n", yaml::document(&interface))
}

fn field_types(fields: &[Field]) -> Value {
    let describe = |field: Field| match field.contains {
        [] => json!({"type": field.kind.as_str()}),
        contains => json!({"type": field.kind.as_str(), "contains": field_types(contains)}),
    };
    Field::by_name(fields).into_iter().map(|(name, field)| (name, describe(field))).collect()
}

/// Returns the fields of `DOCUMENTATION`. `author` has the form `Name (@handle)`.
#[must_use]
pub fn documentation(spec: &Spec, author: &str) -> Value {
    let mut map = Map::new();
    let mut set = |key: &str, value: Value| map.insert(key.to_owned(), value);
    set("module", spec.name.into());
    set("short_description", spec.summary().into());
    set("version_added", spec.version_added.into());
    let internal = spec.is_internal.then_some(INTERNAL_NOTICE);
    set("description", internal.iter().chain(spec.description).copied().collect());
    set("author", json!([author]));
    if !spec.requirements.is_empty() {
        set("requirements", spec.requirements.into());
    }
    set("attributes", attributes(spec));
    set("options", options(spec.options));
    if !spec.notes.is_empty() {
        set("notes", spec.notes.into());
    }
    if !spec.seealso.is_empty() {
        set("seealso", spec.seealso.iter().map(see_also).collect());
    }
    Value::Object(map)
}

fn see_also(entry: &SeeAlso) -> Value {
    match *entry {
        SeeAlso::Module(name, "") => json!({"module": name}),
        SeeAlso::Module(name, description) => json!({"module": name, "description": description}),
        SeeAlso::Link(name, link, description) => {
            json!({"name": name, "link": link, "description": description})
        }
    }
}

fn attributes(spec: &Spec) -> Value {
    let support = |is_supported| if is_supported { Support::Full } else { Support::None };
    let mut map = Map::new();
    let mut set = |name: &str, description: &str, support: Support, details: &[&str]| {
        let mut entry = Map::new();
        entry.insert("description".to_owned(), description.into());
        entry.insert("support".to_owned(), support.as_str().into());
        if !details.is_empty() {
            entry.insert("details".to_owned(), details.into());
        }
        map.insert(name.to_owned(), Value::Object(entry));
    };
    set(
        "check_mode",
        "Can run in check mode and report what would change, without changing anything.",
        support(spec.supports_check_mode),
        spec.check_mode_details,
    );
    set(
        "diff_mode",
        "Returns what changed, or would change in check mode, when run in diff mode.",
        support(spec.supports_diff),
        &[],
    );
    set("platform", "The platforms that the module supports.", Support::Full, &[]);
    for attribute in spec.attributes {
        set(attribute.name, attribute.description, attribute.support, attribute.details);
    }
    map["platform"]["platforms"] = spec.platforms.into();
    Value::Object(map)
}

fn options(options: &[Opt]) -> Value {
    options.iter().filter(|opt| !opt.is_internal).map(|opt| (opt.name, option(opt))).collect()
}

fn option(opt: &Opt) -> Value {
    let mut description: Vec<String> =
        opt.description.iter().map(|&paragraph| paragraph.to_owned()).collect();
    if let (Some(first_paragraph), Some((lowest, highest))) =
        (description.first_mut(), opt.documented_range())
    {
        first_paragraph.push_str(&format!(" Range: {lowest} to {highest}."));
    }
    if let (Some(first_paragraph), Some(limit)) = (description.first_mut(), opt.max_items) {
        first_paragraph.push_str(&format!(" At most {} entries.", limit.count));
    }
    let mut map = Map::from_iter([("description".to_owned(), description.into())]);
    map.extend(shared_attributes(opt));
    let mut set = |key: &str, value: Value| map.insert(key.to_owned(), value);
    if !opt.internal_choices.is_empty() {
        set("choices", opt.documented_choices().into());
    }
    if let Some(version) = opt.version_added {
        set("version_added", version.into());
    }
    if !opt.options.is_empty() {
        set("suboptions", options(opt.options));
    }
    Value::Object(map)
}

/// Returns the fields of `RETURN`.
#[must_use]
pub fn returns(fields: &[Field]) -> Value {
    let fields = Field::by_name(fields).into_iter().filter(|(_, field)| !field.is_internal);
    fields.map(|(name, field)| (name, return_value(&field))).collect()
}

fn return_value(field: &Field) -> Value {
    let mut map = Map::new();
    let mut set = |key: &str, value: Value| map.insert(key.to_owned(), value);
    set("description", field.description.into());
    set("returned", field.returned.unwrap_or("always").into());
    set("type", field.kind.as_str().into());
    if let Some(kind) = field.elements {
        set("elements", kind.as_str().into());
    }
    if let Some(version) = field.version_added {
        set("version_added", version.into());
    }
    if let Some(sample) = field.sample {
        let json = serde_json::from_str(sample).ok().filter(|_| field.kind != Kind::Str);
        set("sample", json.unwrap_or_else(|| sample.into()));
    }
    if !field.contains.is_empty() {
        set("contains", returns(field.contains));
    }
    Value::Object(map)
}
