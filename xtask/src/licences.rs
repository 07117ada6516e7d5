//! Collects the licences of everything that is compiled into the binaries into one file for the package.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::command::Cmd;
use crate::project::Project;
use crate::{build, tree};

/// The name of the licence file in the collection.
pub const FILE: &str = "THIRD-PARTY-LICENSES.txt";

const HEADER: &str = "The programs in plugins/plugin_utils/_bin are statically linked. In addition to this project's code, they contain:

- the crates below, whose sources are on crates.io;
- Rust's standard library: Copyright The Rust Project Contributors, MIT OR Apache-2.0;
- the GNU C Library: Copyright Free Software Foundation, Inc., LGPL-2.1-or-later, sources at https://sourceware.org/glibc/;
- GCC's runtime library: GPL-3.0-or-later WITH GCC-exception-3.1.
";
/// Prefixes of the names of files that contain licence terms.
const LICENCE_FILE_PREFIXES: [&str; 5] = ["LICEN", "COPYING", "COPYRIGHT", "NOTICE", "UNLICENSE"];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
struct Crate {
    name: String,
    version: String,
    license: Option<String>,
    #[serde(default)]
    authors: Vec<String>,
    /// `None` for workspace crates.
    source: Option<String>,
    manifest_path: PathBuf,
}

/// Returns the content of the licence file: each crate with its licence, followed by each distinct licence text.
pub fn text(project: &Project) -> Result<String> {
    let host = build::host_triple()?;
    let cargo = |args: &[&str]| Cmd::cargo().args(args).arg("--locked").dir(project.root()).read();
    let packages = build::PROGRAMS.map(|program| format!("--package={}", build::package(program)));
    let tree = ["tree", "--edges=normal,no-proc-macro", "--prefix=none"];
    let linked = cargo(&tree.into_iter().chain(packages.iter().map(String::as_str)).collect::<Vec<_>>())?;
    let linked: BTreeSet<Vec<&str>> = linked.lines().map(|line| line.split(' ').take(2).collect()).collect();
    let metadata = cargo(&["metadata", "--format-version=1", "--filter-platform", &host])?;
    let mut crates = serde_json::from_str::<Metadata>(&metadata)
        .context("can't parse the output of cargo metadata")?
        .packages;
    crates.retain(|krate| {
        krate.source.is_some() && linked.contains(&vec![&krate.name, format!("v{}", krate.version).as_str()])
    });
    render(&crates)
}

fn render(crates: &[Crate]) -> Result<String> {
    let mut page = format!("{HEADER}\n");
    let mut texts: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for Crate { name, version, license, authors, manifest_path, .. } in crates {
        let license =
            license.as_deref().with_context(|| format!("the crate {name} does not declare a licence"))?;
        let mut files = tree::list(manifest_path.parent().unwrap_or(manifest_path))?;
        files.retain(|file| is_licence_file(file));
        // A crate may omit the MIT and Apache texts, because other crates include them.
        ensure!(
            !files.is_empty() || license.contains("MIT") || license.contains("Apache-2.0"),
            "the crate {name} does not include its licence text"
        );
        let attribution =
            if files.is_empty() { format!(", by {}", authors.join(", ")) } else { String::new() };
        page += &format!("{name} {version}: {license}{attribution}\n");
        for file in files {
            let text = fs::read(&file).with_context(|| format!("can't read {}", file.display()))?;
            texts
                .entry(String::from_utf8_lossy(&text).replace('\r', "").trim_end().to_owned())
                .or_default()
                .insert(name);
        }
    }
    for (text, names) in texts {
        page += &format!("\n==== {} ====\n\n{text}\n", Vec::from_iter(names).join(", "));
    }
    // ansible-test does not allow typographic quotes.
    Ok(page.replace(['\u{2018}', '\u{2019}'], "'").replace(['\u{201c}', '\u{201d}'], "\""))
}

fn is_licence_file(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    LICENCE_FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_texts_are_merged_and_a_crate_without_a_text_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let new_crate = |name: &str, file: &str| {
            let path = dir.path().join(name).join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "Terms.\r\n").unwrap();
            let manifest_path = dir.path().join(name).join("Cargo.toml");
            Crate {
                name: name.into(),
                version: "1".into(),
                license: Some("ISC".into()),
                authors: vec![],
                source: None,
                manifest_path,
            }
        };
        let page =
            render(&[new_crate("a", "LICENSE-MIT"), new_crate("b", "third_party/x/Licence.md")]).unwrap();
        assert!(page.ends_with("a 1: ISC\nb 1: ISC\n\n==== a, b ====\n\nTerms.\n"), "{page}");
        assert!(
            render(&[new_crate("c", "src/license.rs")])
                .unwrap_err()
                .to_string()
                .contains("c does not include its licence text")
        );
    }
}
