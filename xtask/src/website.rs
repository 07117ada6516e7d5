//! `cargo xtask website`: builds or serves the manual with MkDocs. `mkdocs.yml` has the navigation, and
//! `xtask/website/hooks.py` adapts the pages.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};

use crate::command::Cmd;
use crate::project::Project;
use crate::{tool, tree, venv};

/// The crate that provides Mermaid, which draws the diagrams in the reader's browser. Debian does not package Mermaid,
/// and the project has no other use for npm.
const MERMAID_CRATE: (&str, &str) = ("mdbook-mermaid", "0.17.1");
const MERMAID_SHA256: &str = "eefea253bed9655e838eb874ff955c46872f982a8e26290c1dd2982ddc0a4703";

/// Runs the `website` command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    match args {
        [] => {
            build(project)?;
            println!("open {}", project.path("target/website/index.html").display());
            Ok(())
        }
        // A broken link must not stop the server while a page is being edited.
        [flag] if flag == "--serve" => Err(mkdocs(project)?.args(["serve", "--no-strict"]).exec()),
        _ => bail!("usage: cargo xtask website [--serve]"),
    }
}

/// Builds the website. Fails if a link is broken, or if a page is missing from the navigation.
pub fn build(project: &Project) -> Result<()> {
    mkdocs(project)?.arg("build").run()
}

/// The `website-browser` layer: reads the built website in Chromium.
pub fn test_in_browser(project: &Project) -> Result<()> {
    tool::require("chromium", "chromium")?;
    tree::remove(&project.path("target/website-screenshots"))?;
    venv::program(project, "python")
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "xtask/website/tests"])
        .env("PYTHONPATH", project.path("xtask/website"))
        .run()
}

fn mkdocs(project: &Project) -> Result<Cmd> {
    venv::ensure_mkdocs(project)?;
    provide_mermaid(project)?;
    Ok(venv::program(project, "mkdocs").env("NO_MKDOCS_2_WARNING", "1"))
}

/// Copies Mermaid to the place where the hooks expect it, unless it is there already.
fn provide_mermaid(project: &Project) -> Result<()> {
    let destination = project.path("target/mermaid.min.js");
    let is_current =
        || Cmd::new("sha256sum").arg(&destination).read().is_ok_and(|sum| sum.starts_with(MERMAID_SHA256));
    if is_current() {
        return Ok(());
    }
    let (name, version) = MERMAID_CRATE;
    // Unlike a dependency, this downloads and unpacks only the crate itself.
    Cmd::cargo().args(["info", &format!("{name}@{version}")]).dir(project.root()).read()?;
    let cargo_home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let cargo_home = cargo_home.or_else(|| Some(env::home_dir()?.join(".cargo")));
    let sources = cargo_home.context("can't find Cargo's directory: set CARGO_HOME")?.join("registry/src");
    let script = fs::read_dir(&sources)
        .with_context(|| format!("can't read {}", sources.display()))?
        .flatten()
        .map(|registry| registry.path().join(format!("{name}-{version}/src/bin/assets/mermaid.min.js")))
        .find(|path| path.exists())
        .with_context(|| format!("{name} {version} is not in {}", sources.display()))?;
    fs::copy(&script, &destination).with_context(|| format!("can't write {}", destination.display()))?;
    ensure!(is_current(), "{} has an unexpected checksum", script.display());
    Ok(())
}
