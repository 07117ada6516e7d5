//! The layers that check the staged collection with the tools that its users and Galaxy use.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::roles::{Role, check};
use crate::command::Cmd;
use crate::project::Project;
use crate::tree::{self, list};
use crate::{package, stage, venv};

const NAME: &str = "sddc.pve";
/// The Python tests that download and run the Prometheus tools.
const ALERT_TESTS: [&str; 2] = ["tests/unit/test_alerts.py", "tests/unit/test_alertmanager.py"];

/// Checks that role variables are declared and prefixed, and that their defaults are consistent.
pub fn roles(project: &Project) -> Result<()> {
    prepare(project)?;
    let mut findings = Vec::new();
    let mut count = 0;
    for entry in fs::read_dir(project.staged().join("roles"))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let role = Role {
            specs: read_yaml(project, &path.join("meta/argument_specs.yml"))?,
            defaults: read_yaml(project, &path.join("defaults/main.yml"))?,
        };
        findings.extend(check(&role).into_iter().map(|finding| format!("role {name}: {finding}")));
        count += 1;
    }
    ensure!(count > 0, "no role found");
    ensure!(findings.is_empty(), "{}", findings.join("\n"));
    println!("{count} roles");
    Ok(())
}

/// Runs ansible-lint with the production profile on the collection and the scenarios, as well as yamllint, ruff and
/// mypy.
pub fn lint(project: &Project) -> Result<()> {
    prepare(project)?;
    let python_paths = ["collection", "lab", "modules", "playbooks", "simulator", "xtask", "hatch_build.py"];
    program(project, "yamllint").args(["--strict", "."]).run()?;
    program(project, "ruff").args(["check", "--no-cache"]).args(python_paths).run()?;
    program(project, "ruff")
        .args(["format", "--no-cache", "--check", "collection", "hatch_build.py"])
        .run()?;
    let plugins = "ansible_collections/sddc/pve/plugins";
    let mypy = || {
        program(project, "mypy")
            .args(["--strict", "--ignore-missing-imports", "--follow-imports=silent"])
            .args(["--explicit-package-bases", "--no-incremental", "--cache-dir=/dev/null"])
    };
    mypy().args(["hatch_build.py", "lab/proof/bench/race.py"]).run()?;
    mypy()
        .args(
            ["plugin_utils", "action", "callback", "filter", "lookup"]
                .map(|name| format!("{plugins}/{name}")),
        )
        .env("MYPYPATH", project.collections())
        .dir(project.collections())
        .run()?;
    // ansible-lint asks git which files to check, and our repository ignores the staged tree. `GIT_CEILING_DIRECTORIES`
    // therefore hides the repository from git.
    let ansible_lint = || {
        let lint = program(project, "ansible-lint").args(["--offline", "--strict", "--config-file"]);
        lint.arg(project.path(".ansible-lint"))
    };
    ansible_lint().env("GIT_CEILING_DIRECTORIES", project.collections()).dir(project.staged()).run()?;
    ansible_lint().arg("molecule").run()
}

/// Runs the unit tests of the plugins and templates.
pub fn action(project: &Project) -> Result<()> {
    pytest(
        project,
        ALERT_TESTS.map(|file| format!("--ignore={file}")).into_iter().chain(["tests/unit".to_owned()]),
    )
}

/// Runs the tests of the alert rules and their routing.
pub fn alerts(project: &Project) -> Result<()> {
    pytest(project, ALERT_TESTS.map(str::to_owned))
}

fn pytest(project: &Project, args: impl IntoIterator<Item = String>) -> Result<()> {
    venv::ensure_test_packages(project)?;
    stage::for_tests(project)?;
    program(project, "python")
        .args(["-m", "pytest", "-q", "-p", "no:cacheprovider"])
        .args(args)
        .env("PYTHONPATH", project.collections())
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .dir(project.staged())
        .run()
}

/// Checks that ansible-doc lists and shows every module and role.
pub fn manual(project: &Project) -> Result<()> {
    prepare(project)?;
    let modules = modules(project)?;
    let listing: Value = read_json(program(project, "ansible-doc").args(["--list", "--json", NAME]))?;
    for module in &modules {
        ensure!(listing[module].is_string(), "ansible-doc --list does not include {module}");
    }
    let docs = read_json(program(project, "ansible-doc").arg("--json").args(&modules))?;
    for module in &modules {
        let doc = &docs[module]["doc"];
        ensure!(doc["short_description"].is_string(), "ansible-doc does not show {module}");
        ensure!(docs[module]["return"].is_object(), "{module} does not document its return values");
        ensure!(docs[module]["examples"].is_string(), "{module} has no example");
    }
    let role_doc_command = || program(project, "ansible-doc").args(["--type", "role", "--json"]);
    let roles = read_json(role_doc_command().args(["--list", NAME]))?;
    let roles: Vec<&String> = roles.as_object().into_iter().flatten().map(|(name, _)| name).collect();
    ensure!(
        roles.len() == fs::read_dir(project.path("collection/roles"))?.count(),
        "ansible-doc lists an unexpected set of roles: {roles:?}"
    );
    let docs = read_json(role_doc_command().args(&roles))?;
    for role in roles {
        let main = &docs[role]["entry_points"]["main"];
        ensure!(main["short_description"].is_string(), "ansible-doc does not show the role {role}");
    }
    program(project, "antsibull-docs")
        .args(["lint-collection-docs", "--plugin-docs"])
        .arg(project.staged())
        .run()
}

/// Checks the published tarball: Galaxy accepts it, it can be installed, and each module works on its own when copied
/// out of it.
pub fn galaxy(project: &Project) -> Result<()> {
    prepare(project)?;
    let tarball = package::package(project, &project.target().join("galaxy-packages"))?.tarball;
    let work_dir = project.target().join("galaxy");
    tree::remove(&work_dir)?;
    fs::create_dir_all(&work_dir)?;
    run_galaxy_importer(project, &work_dir, &tarball)?;
    let galaxy = |command: &str| program(project, "ansible-galaxy").args(["collection", command]);
    let size = fs::metadata(&tarball)?.len();
    galaxy("install")
        .args(["--offline", "--force", "--collections-path"])
        .arg(work_dir.join("installed"))
        .arg(&tarball)
        .env("ANSIBLE_COLLECTIONS_PATH", work_dir.join("installed"))
        .run()?;
    execution_environment(project, &work_dir, &tarball)?;
    let installed = work_dir.join("installed/ansible_collections/sddc/pve/plugins/modules");
    let library = work_dir.join("library");
    fs::create_dir_all(&library)?;
    let modules = modules(project)?;
    for module in &modules {
        let name = module.rsplit('.').next().unwrap_or(module);
        let link = installed.join(name);
        ensure!(
            link.is_symlink(),
            "{} is not a link, so the tarball contains the binary more than once",
            link.display()
        );
        let copy = library.join(name);
        // Like `cp -L`, this follows the link and preserves the mode.
        fs::copy(&link, &copy).with_context(|| format!("{} is a broken link", link.display()))?;
        let spec = Cmd::new(&copy).arg("--argspec").read()?;
        serde_json::from_str::<Value>(&spec)
            .with_context(|| format!("{name} --argspec did not print valid JSON"))?;
        fs::remove_file(&copy)?;
    }
    println!("{} modules, tarball of {size} bytes", modules.len());
    Ok(())
}

/// Runs Galaxy's importer and requires a clean log. The importer's ansible-lint run is disabled, because it times out
/// after three minutes on a busy host. The `lint` layer runs the same version with more rules.
fn run_galaxy_importer(project: &Project, work_dir: &Path, tarball: &Path) -> Result<()> {
    let output = venv::program(project, "python")
        .args(["-m", "galaxy_importer.main"])
        .arg(tarball)
        .env("GALAXY_IMPORTER_RUN_ANSIBLE_LINT", "false")
        .env("GALAXY_IMPORTER_REQUIRE_V1_OR_GREATER", "true")
        .env("GALAXY_IMPORTER_CHECK_REQUIRED_TAGS", "true")
        .dir(work_dir)
        .output()?;
    let log = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{log}");
    ensure!(
        output.status.success() && log.contains("completed successfully"),
        "the Galaxy importer rejected the tarball"
    );
    ensure!(
        !log.contains("WARNING") && !log.contains("ERROR"),
        "the Galaxy importer logged warnings or errors"
    );
    Ok(())
}

/// Checks that ansible-builder includes the tarball and the collection's declared dependencies in the manual's
/// execution environment.
fn execution_environment(project: &Project, work_dir: &Path, tarball: &Path) -> Result<()> {
    let definition = work_dir.join("execution-environment.yml");
    let page = fs::read_to_string(project.path("docs/awx.md")).context("docs/awx.md")?;
    fs::write(&definition, crate::newcomer::file(&page, "execution-environment.yml")?)?;
    fs::copy(tarball, work_dir.join(tarball.file_name().unwrap_or_default()))?;
    let context = work_dir.join("context");
    program(project, "ansible-builder")
        .args(["create", "--verbosity", "2", "--file"])
        .arg(&definition)
        .arg("--context")
        .arg(&context)
        .run()?;
    let container_file = fs::read_to_string(context.join("Containerfile"))
        .or_else(|_| fs::read_to_string(context.join("Dockerfile")))
        .context("ansible-builder did not generate a Containerfile or Dockerfile")?;
    ensure!(
        container_file.contains("ansible-galaxy collection install"),
        "the generated container file does not install any collection"
    );
    let dependencies =
        program(project, "ansible-builder").arg("introspect").arg(work_dir.join("installed")).read()?;
    ensure!(
        dependencies.contains("openssh-client"),
        "ansible-builder did not detect the collection's dependencies: {dependencies}"
    );
    Ok(())
}

pub(super) fn prepare(project: &Project) -> Result<()> {
    venv::ensure(project)?;
    stage::for_tests(project)
}

/// Returns a command for a program in the virtual environment that sees the staged collection but none of the user's
/// collections.
pub(super) fn program(project: &Project, name: &str) -> Cmd {
    venv::program(project, name).env("ANSIBLE_COLLECTIONS_PATH", project.collections()).env("NO_COLOR", "1")
}

/// Returns the fully qualified names of the modules in the staged collection.
fn modules(project: &Project) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for path in list(&project.staged().join("plugins/modules"))? {
        // Former module names have no documentation file.
        if path.is_symlink() && path.with_extension("py").exists() {
            names.push(format!("{NAME}.{}", path.file_name().unwrap_or_default().to_string_lossy()));
        }
    }
    if names.is_empty() {
        bail!("the staged collection contains no modules");
    }
    Ok(names)
}

fn read_yaml(project: &Project, path: &Path) -> Result<Value> {
    let script = "import json, sys, yaml; json.dump(yaml.safe_load(open(sys.argv[1])) or {}, sys.stdout)";
    read_json(venv::program(project, "python").args(["-c", script]).arg(path))
}

fn read_json(cmd: Cmd) -> Result<Value> {
    let command_line = cmd.to_string();
    serde_json::from_str(&cmd.read()?)
        .with_context(|| format!("{command_line}: the output is not valid JSON"))
}
