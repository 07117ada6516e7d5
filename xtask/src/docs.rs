//! What follows from the modules' SPECs in the staged collection: a documentation file and an action for each module, and the
//! action group that `module_defaults` names.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::build;
use crate::command::Cmd;
use crate::tree::Entry;
use crate::venv::TESTED;

/// The release that the oldest ansible-core of the tests belongs to.
const REQUIRES_ANSIBLE: &str = ">=2.19.0";

/// What the SPECs say.
#[derive(Deserialize)]
struct Rendered {
    /// The documentation file of each module.
    modules: BTreeMap<String, String>,
    /// Today's name for each former one.
    renamed: BTreeMap<String, String>,
}

/// The files of the collection that follow from the SPECs, relative to its top, by the built example `docs`.
pub fn files(example: &Path) -> Result<BTreeMap<PathBuf, Entry>> {
    let Rendered { modules, renamed } = render(example)?;
    let texts = files_of(&modules, &renamed).into_iter();
    // For those who copy a module into a role.
    let links = renamed
        .iter()
        .map(|(former, name)| (format!("plugins/modules/{former}").into(), Entry::Link(name.into())));
    Ok(texts.map(|(at, text)| (at, Entry::Text(text))).chain(links).collect())
}

fn render(example: &Path) -> Result<Rendered> {
    serde_json::from_str(&Cmd::new(example).read()?).context("the example docs")
}

fn files_of(
    modules: &BTreeMap<String, String>,
    renamed: &BTreeMap<String, String>,
) -> BTreeMap<PathBuf, String> {
    let mut files =
        BTreeMap::from([(PathBuf::from("meta/runtime.yml"), runtime(modules.keys()) + &routing(renamed))]);
    for (name, documentation) in modules {
        files.insert(format!("plugins/modules/{name}.py").into(), documentation.clone());
        files.insert(format!("plugins/action/{name}.py").into(), action(name));
    }
    files
}

/// Without a deprecation: former names are promised to stay.
fn routing(renamed: &BTreeMap<String, String>) -> String {
    let redirects: String = renamed
        .iter()
        .map(|(former, name)| format!("    {former}:\n      redirect: sddc.pve.{name}\n"))
        .collect();
    format!("plugin_routing:\n  action:\n{redirects}  modules:\n{redirects}")
}

fn action(name: &str) -> String {
    let program = match build::program_of(name) {
        build::NODES => String::new(),
        other => format!("\n    program = \"{other}\"\n"),
    };
    format!(
        "# Copyright: the sddc.pve contributors\n\
         # GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)\n\
         # SPDX-License-Identifier: GPL-3.0-or-later\n\
         # Made by `cargo xtask stage`.\n\
         \"\"\"Runs {name} from the copy of the binary that the host keeps.\"\"\"\n\
         \n\
         from __future__ import annotations\n\
         \n\
         from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction\n\
         \n\
         \n\
         class ActionModule(BinaryAction):\n    \
         \"\"\"The action of the module.\"\"\"\n{program}"
    )
}

fn runtime<'a>(names: impl Iterator<Item = &'a String>) -> String {
    let names: String = names.map(|name| format!("    - {name}\n")).collect();
    format!(
        "---\n\
         # Made by `cargo xtask stage`.\n\
         # What `cargo xtask test --full` plays: ansible-core {}.\n\
         requires_ansible: \"{REQUIRES_ANSIBLE}\"\n\
         action_groups:\n  \
         # module_defaults: {{group/sddc.pve.pve: {{…}}}}\n  \
         pve:\n{names}",
        TESTED.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_module_has_its_documentation_and_its_action() {
        let modules = ["pve_a", "pve_provision"].map(|name| (name.to_owned(), format!("Doc of {name}.")));
        let files = files_of(&modules.into(), &[("pve_old".to_owned(), "pve_a".to_owned())].into());
        assert_eq!(files.len(), 5);
        let text = |path: &str| files[&PathBuf::from(path)].as_str();
        assert_eq!(
            text("meta/runtime.yml").matches("    pve_old:\n      redirect: sddc.pve.pve_a\n").count(),
            2
        );
        assert_eq!(text("plugins/modules/pve_a.py"), "Doc of pve_a.");
        assert!(!text("plugins/action/pve_a.py").contains("program ="));
        assert!(text("plugins/action/pve_provision.py").contains("program = \"pve-provision\""));
    }

    #[test]
    fn collection_changelog_and_programs_have_one_version() {
        let version = env!("CARGO_PKG_VERSION");
        assert!(include_str!("../../collection/galaxy.yml").contains(&format!("\nversion: {version}\n")));
        assert!(include_str!("../../CHANGELOG.md").contains(&format!("\n## [{version}]")));
    }

    #[test]
    fn the_oldest_version_is_what_the_collection_requires() {
        assert!(REQUIRES_ANSIBLE.starts_with(&format!(">={}", &TESTED[0][..4])));
    }

    #[test]
    fn the_action_group_lists_the_modules() {
        let names = ["pve_a".to_owned(), "pve_b".to_owned()];
        let expected = "---\n# Made by `cargo xtask stage`.\n\
                        # What `cargo xtask test --full` plays: ansible-core 2.19.14, 2.20.10, 2.21.5.\nrequires_ansible: \">=2.19.0\"\n\
                        action_groups:\n  # module_defaults: {group/sddc.pve.pve: {…}}\n  pve:\n    - pve_a\n    - pve_b\n";
        assert_eq!(runtime(names.iter()), expected);
    }
}
