//! `cargo xtask exposure HOST…`: compares machines with the tables of `docs/security.md`: who listens there and for whom, who reads the
//! files that the collection keeps, which of its units run. What no table has is a finding. The acceptance scenarios compare every node
//! of the lab after every playbook.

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
/// A node under load needs some seconds for it.
const SECONDS: u64 = 60;

/// The command. Hosts are named as ssh takes them.
pub fn run(project: &Project, hosts: &[String]) -> Result<()> {
    ensure!(!hosts.is_empty(), "usage: cargo xtask exposure HOST…, as in root@10.10.1.21");
    let page = page(project)?;
    let mut count = 0;
    for host in hosts {
        let ssh = Cmd::new("ssh").args([
            "-o",
            "BatchMode=yes",
            host,
            &view::script(&page.files_elsewhere(), &page.limited_units()),
        ]);
        let findings = page.findings(&read(host, &ssh.output()?)?);
        println!("{host}: {}", if findings.is_empty() { "as the page says" } else { "differs" });
        findings.iter().for_each(|finding| println!("  {finding}"));
        count += findings.len();
    }
    ensure!(count == 0, "{count} findings that {PAGE} does not report");
    Ok(())
}

/// Every node of the lab that runs is as the page says.
pub fn of_lab(project: &Project) -> Result<()> {
    let page = page(project)?;
    let script = view::script(&page.files_elsewhere(), &page.limited_units());
    let mut all = Vec::new();
    for node in Lab::running()? {
        let output = lab::exec(&node.container(), &["sh", "-c", &script], SECONDS)?;
        let findings = page.findings(&read(&node.name(), &output)?);
        all.extend(findings.into_iter().map(|finding| format!("{node}: {finding}")));
    }
    if !all.is_empty() {
        bail!("{PAGE} does not list this:\n{}", all.join("\n"));
    }
    Ok(())
}

fn page(project: &Project) -> Result<Page> {
    Page::parse(&fs::read_to_string(project.path(PAGE))?).context(PAGE)
}

fn read(host: &str, output: &Output) -> Result<View> {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{host} can't be checked: {}", command::tail(&stderr));
    View::parse(&stdout).with_context(|| format!("{host} answers something else"))
}
