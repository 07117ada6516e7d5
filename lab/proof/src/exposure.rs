//! `cargo xtask exposure HOST…`: compares hosts with the tables in `docs/security.md`, which list the open ports and
//! their permitted clients, the permissions of the collection's files, and its running units. Anything that the tables
//! do not cover is a finding. The acceptance scenarios run this comparison on every lab node after every playbook.

mod page;
mod view;

use std::fs;
use std::process::Output;

use anyhow::{Context, Result, bail, ensure};

use crate::lab::{self, Lab};
use page::Page;
use view::View;
use xtask::command::{self, Cmd};
use xtask::project::Project;

const PAGE: &str = "docs/security.md";
/// Timeout for inspecting one node, which takes several seconds under load.
const TIMEOUT_SECONDS: u64 = 60;

/// Checks the given hosts, which are specified as `ssh` destinations.
pub fn run(project: &Project, hosts: &[String]) -> Result<()> {
    ensure!(!hosts.is_empty(), "usage: cargo xtask exposure HOST… (for example, root@10.10.1.21)");
    let page = load_page(project)?;
    let mut count = 0;
    for host in hosts {
        let ssh = Cmd::new("ssh").args([
            "-o",
            "BatchMode=yes",
            host,
            &view::script(&page.unprefixed_files(), &page.restricted_units()),
        ]);
        let findings = page.findings(&parse_output(host, &ssh.output()?)?);
        println!("{host}: {}", if findings.is_empty() { "matches the documentation" } else { "differs" });
        findings.iter().for_each(|finding| println!("  {finding}"));
        count += findings.len();
    }
    ensure!(count == 0, "{count} findings are not documented in {PAGE}");
    Ok(())
}

/// Verifies that every running lab node matches the documentation.
pub fn check_lab(project: &Project) -> Result<()> {
    let page = load_page(project)?;
    let script = view::script(&page.unprefixed_files(), &page.restricted_units());
    let mut all_findings = Vec::new();
    for node in Lab::running()? {
        let output = lab::exec(&node.container(), &["sh", "-c", &script], TIMEOUT_SECONDS)?;
        let findings = page.findings(&parse_output(&node.name(), &output)?);
        all_findings.extend(findings.into_iter().map(|finding| format!("{node}: {finding}")));
    }
    if !all_findings.is_empty() {
        bail!("the following is not documented in {PAGE}:\n{}", all_findings.join("\n"));
    }
    Ok(())
}

fn load_page(project: &Project) -> Result<Page> {
    Page::parse(&fs::read_to_string(project.path(PAGE))?).context(PAGE)
}

fn parse_output(host: &str, output: &Output) -> Result<View> {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "cannot inspect {host}: {}", command::tail(&stderr));
    View::parse(&stdout).with_context(|| format!("unexpected output from {host}"))
}
