//! `cargo xtask stage`: assembles the installable collection, including the binaries, in `target/collections`. Does
//! nothing if the staged tree is already up to date.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::build::{Binary, NODE_PROGRAM, was_just_built};
use crate::project::Project;
use crate::tree::{Entry, Tree, list};
use crate::{build, docs, licences, pages, role_options};

/// The directory in the collection that holds the binaries, with one subdirectory per architecture.
const BINARIES_DIR: &str = "plugins/plugin_utils/_bin";
/// The environment variable that makes the tests use the optimised binaries that are shipped to users.
pub const SHIPPED_VARIABLE: &str = "SDDC_PVE_SHIPPED";
/// The architecture of the binaries that the links in `plugins/modules` point to.
const LINKED_ARCHITECTURE: &str = "x86_64";
/// Pages and files from outside `collection` that the installed collection includes: the README and everything that it
/// links to.
const PAGES: [&str; 5] = ["README.md", "CHANGELOG.md", "ARCHITECTURE.md", "BENCHMARKS.md", "docs"];
const FILES: [&str; 2] = ["LICENSE", "inventory.example"];

/// Runs the command `stage [--quick | --pip | --target TRIPLE…]`, with one set of binaries per target.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    match args {
        [] if was_just_built(project) => return Ok(()),
        [flag] if flag == "--pip" && was_just_built(project) => return Ok(()),
        [flag] if flag == "--pip" => {
            ensure_builds_for_nodes(&build::host_triple()?)?;
            let (binaries, docs) = build::for_source_install(project)?;
            return assemble_with(project, binaries, || Ok(docs));
        }
        [flag] if flag == "--quick" => return assemble(project, build::for_tests(project)?),
        _ => {}
    }
    let mut targets = Vec::new();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match (arg.as_str(), args.next()) {
            ("--target", Some(triple)) => targets.push(Some(triple.as_str())),
            _ => bail!("usage: cargo xtask stage [--quick | --pip | --target TRIPLE…]"),
        }
    }
    if targets.is_empty() {
        ensure_builds_for_nodes(&build::host_triple()?)?;
        targets.push(None);
    }
    stage(project, &targets)
}

/// Fails if the nodes could not run what Rust builds by default on this host.
fn ensure_builds_for_nodes(host_triple: &str) -> Result<()> {
    ensure!(
        host_triple.starts_with("x86_64-") && host_triple.contains("-linux-"),
        "Rust builds for {host_triple} on this host, but the nodes run Linux on x86-64: run `cargo xtask package` on \
         an x86-64 Linux host, and install its wheel or tarball here"
    );
    Ok(())
}

/// Stages the collection for the tests and the demo. It uses the development build, unless the environment requests the
/// shipped binaries.
pub fn for_tests(project: &Project) -> Result<()> {
    if was_just_built(project) {
        return Ok(());
    }
    let binaries = build::for_tests(project)?;
    if std::env::var_os(SHIPPED_VARIABLE).is_some() {
        stage(project, &[None])
    } else {
        assemble(project, binaries)
    }
}

/// Builds the binaries for each target and assembles the collection. A target of `None` means this host.
pub fn stage(project: &Project, targets: &[Option<&str>]) -> Result<()> {
    let mut binaries = Vec::new();
    for target in targets {
        for program in build::PROGRAMS {
            binaries.push(build::build_program(project, program, *target)?);
        }
    }
    assemble(project, binaries)
}

/// Stages the checkout of an earlier release, with only the `pve` binary and without the list of licences.
pub fn earlier_release(project: &Project) -> Result<()> {
    let (binary, docs_program) = build::for_earlier_release(project)?;
    install(project, collection_tree(project, vec![binary], || Ok(docs_program))?)
}

/// Assembles the collection of a checkout with the given binaries.
fn assemble(project: &Project, binaries: Vec<Binary>) -> Result<()> {
    assemble_with(project, binaries, || build::binary(project, build::DOCS_PROGRAM))
}

fn assemble_with(
    project: &Project,
    binaries: Vec<Binary>,
    build_docs_program: impl FnOnce() -> Result<PathBuf>,
) -> Result<()> {
    let mut tree = collection_tree(project, binaries, build_docs_program)?;
    tree.put(licences::FILE, Entry::Text(licences::text(project)?));
    install(project, tree)
}

fn collection_tree(
    project: &Project,
    binaries: Vec<Binary>,
    build_docs_program: impl FnOnce() -> Result<PathBuf>,
) -> Result<Tree> {
    let mut tree = Tree::default();
    tree.put_directory(Path::new(""), &project.path("collection"))?;
    tree.put_directory(Path::new("playbooks"), &project.path("playbooks"))?;
    for (role, specs) in role_options::complete(&project.path("collection/roles"))? {
        tree.put(format!("roles/{role}/{}", role_options::FILE), Entry::Text(specs));
    }
    for file in FILES {
        tree.put_file(file, &project.path(file))?;
    }
    put_pages(project, &mut tree)?;
    // Before 1.0.0, the files derived from the module specs are already part of the sources.
    if modules(&tree).is_empty() {
        for (destination, entry) in docs::files(&build_docs_program()?)? {
            // An action plugin that does more than run its module is hand-written, so it must not be replaced.
            if !tree.paths().any(|path| path == destination) {
                tree.put(destination, entry);
            }
        }
    }
    for binary in binaries {
        let destination = format!("{BINARIES_DIR}/{}/{}", binary.architecture, binary.program);
        tree.put(destination, Entry::File { source: binary.path, mode: 0o755 });
    }
    for name in modules(&tree) {
        let program = Path::new(BINARIES_DIR).join(LINKED_ARCHITECTURE).join(build::binary_for_module(&name));
        // Earlier releases have only one binary.
        let program = if tree.paths().any(|path| path == program) { program.file_name() } else { None };
        tree.put(
            format!("plugins/modules/{name}"),
            Entry::Link(
                PathBuf::from("..")
                    .join("plugin_utils/_bin")
                    .join(LINKED_ARCHITECTURE)
                    .join(program.unwrap_or(NODE_PROGRAM.as_ref())),
            ),
        );
    }
    Ok(tree)
}

fn install(project: &Project, tree: Tree) -> Result<()> {
    let staged = project.staged();
    if tree.matches(&staged) {
        eprintln!("{} is up to date", staged.display());
        return Ok(());
    }
    tree.install(&staged)?;
    eprintln!("staged {} files at {}", tree.paths().count(), staged.display());
    Ok(())
}

/// Adds the documentation pages to the tree, with their links rewritten for the collection.
fn put_pages(project: &Project, tree: &mut Tree) -> Result<()> {
    let mut pages = Vec::new();
    for name in PAGES {
        let path = project.path(name);
        pages.extend(if path.is_dir() { list(&path)? } else { vec![path] });
    }
    pages.extend(
        list(&project.path("collection/roles"))?.into_iter().filter(|path| path.ends_with("README.md")),
    );
    let relative_path =
        |page: &Path| page.strip_prefix(project.root()).unwrap_or(page).to_string_lossy().into_owned();
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md" || extension == "png"));
    pages.iter().try_for_each(|page| tree.put_file(pages::collection_path(&relative_path(page)), page))?;
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md"));
    let staged_paths: BTreeSet<PathBuf> = tree.paths().map(Path::to_owned).collect();
    let galaxy = fs::read_to_string(project.path("collection/galaxy.yml")).context("galaxy.yml")?;
    for page in &pages {
        let text = fs::read_to_string(page).with_context(|| format!("can't read {}", page.display()))?;
        let text = match pages::repository(&galaxy) {
            Some(repository) => pages::published(&relative_path(page), &text, repository),
            None => pages::in_collection(&relative_path(page), &text, |path| {
                staged_paths.contains(Path::new(path))
            }),
        };
        tree.put(pages::collection_path(&relative_path(page)), Entry::Text(text));
    }
    Ok(())
}

/// Returns the module names, one for each documentation file.
fn modules(tree: &Tree) -> Vec<String> {
    let documents = tree.paths().filter(|path| path.starts_with("plugins/modules"));
    let documents = documents.filter(|path| path.extension().is_some_and(|extension| extension == "py"));
    documents.filter_map(|path| path.file_stem()).map(|name| name.to_string_lossy().into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_that_the_nodes_could_not_run_is_refused() {
        assert!(ensure_builds_for_nodes("x86_64-unknown-linux-gnu").is_ok());
        for triple in ["aarch64-unknown-linux-gnu", "x86_64-apple-darwin"] {
            let message = ensure_builds_for_nodes(triple).unwrap_err().to_string();
            assert!(message.contains(triple) && message.contains("cargo xtask package"), "{message}");
        }
    }

    #[test]
    fn module_names_come_from_the_documentation_files() {
        let mut tree = Tree::default();
        for destination in
            ["plugins/modules/pve_x.py", "plugins/action/pve_y.py", "plugins/modules/notes.txt"]
        {
            tree.put(destination, Entry::Link("x".into()));
        }
        assert_eq!(modules(&tree), ["pve_x"]);
    }
}
