//! The working directory of a user of an earlier release. It contains the user's files, with the lab's addresses in
//! place of those from the documentation, and the installed collection. The user's expectations are defined elsewhere.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::{release_1_1, release_1_2, release_1_3};
use crate::acceptance::context::ScenarioContext;
use crate::acceptance::credentials::admin_playbooks::issued_token_id;
use crate::acceptance::play::{Play, Run};
use crate::earlier_release;
use crate::lab::{LINKS, Node};
use xtask::tree;

/// The directory that holds the users' files for each release.
const USERS: &str = "lab/proof/users";
/// The collections path that each user's `ansible.cfg` specifies.
const COLLECTIONS: &str = "collections";
/// Address prefixes from the documentation. Addresses ending in 21, 22, … correspond to the first lab nodes.
const DOCUMENTED_PREFIXES: [&str; 2] = ["10.10.1.", "10.10.2."];

/// A release that hangs when the Proxmox VE firewall has its default settings, and the arguments that its users pass to
/// avoid that.
const WORKAROUND: (&str, [&str; 2]) = ("b4dcb61", ["-e", "pve_firewall_manage=false"]);

/// A user's working directory.
pub struct Home<'s, 'p> {
    pub ctx: &'s ScenarioContext<'p>,
    dir: PathBuf,
    release_path: PathBuf,
    /// Extra arguments that the user passes while the earlier release is installed.
    release_args: &'static [&'static str],
}

impl<'s, 'p> Home<'s, 'p> {
    /// Creates the directory of a user who has installed `release`.
    pub fn new(ctx: &'s ScenarioContext<'p>, release: &str) -> Result<Home<'s, 'p>> {
        let dir = ctx.dir().join("home");
        // The users of later releases have kept the files for 1.1.0, and added to them.
        if [release_1_2::COMMIT, release_1_3::COMMIT].contains(&release) {
            copy_with_lab_addresses(&ctx.project.path(USERS).join(release_1_1::COMMIT), &dir)?;
        }
        copy_with_lab_addresses(&ctx.project.path(USERS).join(release), &dir)?;
        let release_args = if release == WORKAROUND.0 { &WORKAROUND.1[..] } else { &[] };
        let home = Home {
            ctx,
            dir,
            release_path: earlier_release::collections(ctx.project, release)?,
            release_args,
        };
        home.downgrade()?;
        Ok(home)
    }

    /// Replaces the earlier release with the current collection.
    pub fn upgrade(&self) -> Result<()> {
        self.install(&self.ctx.project.collections())
    }

    /// Reinstalls the earlier release.
    pub fn downgrade(&self) -> Result<()> {
        self.install(&self.release_path)
    }

    /// Runs `play` with the earlier release installed, then restores the previous installation.
    pub fn using_release<T>(&self, play: impl FnOnce() -> Result<T>) -> Result<T> {
        let installed = fs::read_link(self.dir.join(COLLECTIONS))?;
        self.downgrade()?;
        let result = play();
        self.install(&installed)?;
        result
    }

    /// Returns the path of a file in the earlier release's collection.
    pub fn release_path(&self, file: &str) -> PathBuf {
        self.release_path.join("ansible_collections/sddc/pve").join(file)
    }

    /// Returns the content of one of the user's files.
    pub fn text(&self, file: &str) -> Result<String> {
        fs::read_to_string(self.dir.join(file)).with_context(|| format!("cannot read the user's file {file}"))
    }

    /// Runs `ansible-playbook -i INVENTORY PLAYBOOK ARGS…` in this directory.
    pub fn play(&self, label: &str, inventory: &str, playbook: &str, args: &[&str]) -> Result<Run> {
        let ssh_args = format!("-F {}", self.ctx.ssh_config(&self.dir)?.display());
        let uses_earlier_release = fs::read_link(self.dir.join(COLLECTIONS))? == self.release_path;
        let release_args = if uses_earlier_release { self.release_args } else { &[] };
        Play::new(self.ctx.project, playbook, self.ctx.dir().join(format!("{label}.log")))
            .dir(self.dir.clone())
            .inventory(inventory.into())
            .args(args.iter().chain(release_args).copied())
            .env("ANSIBLE_SSH_COMMON_ARGS", &ssh_args)
            .env("ANSIBLE_SSH_CONTROL_PATH_DIR", &self.ctx.project.lab().join("cp").display().to_string())
            .run()
    }

    /// Like `play`, but returns an error if the playbook fails.
    pub fn succeed(&self, label: &str, inventory: &str, playbook: &str, args: &[&str]) -> Result<Run> {
        let run = self.play(label, inventory, playbook, args)?;
        ensure!(run.is_success, "{playbook} failed: {}", failure_reason(&run));
        Ok(run)
    }

    /// Issues a join token for a node, and returns it.
    pub fn issue_token(&self, node: Node) -> Result<String> {
        let variables = format!("pve_token=issue pve_token_node={node} pve_token_ttl=3600");
        let run = self.succeed("token", "hosts.ini", "sddc.pve.token", &["-e", &variables])?;
        let id = issued_token_id(&run)?;
        let token = run.output.split('"').find(|text| text.starts_with(&format!("proxmox.{id}.")));
        token.map(str::to_owned).with_context(|| format!("the output does not contain token {id}"))
    }

    fn install(&self, collections: &Path) -> Result<()> {
        let link_path = self.dir.join(COLLECTIONS);
        if link_path.is_symlink() {
            fs::remove_file(&link_path)?;
        }
        symlink(collections, &link_path).with_context(|| format!("cannot install {}", collections.display()))
    }
}

/// Returns why a run failed: the messages of the failed tasks, or the end of the output if no task failed.
fn failure_reason(run: &Run) -> String {
    match run.messages() {
        messages if messages.is_empty() => xtask::command::tail(&run.output),
        messages => messages,
    }
}

fn copy_with_lab_addresses(source_dir: &Path, dir: &Path) -> Result<()> {
    for path in tree::list(source_dir)? {
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let destination = dir.join(path.strip_prefix(source_dir)?);
        fs::create_dir_all(destination.parent().unwrap_or(dir))?;
        fs::write(&destination, with_lab_addresses(&text))
            .with_context(|| format!("cannot write {}", destination.display()))?;
    }
    Ok(())
}

fn with_lab_addresses(text: &str) -> String {
    let first = Node::first(1)[0];
    let networks = DOCUMENTED_PREFIXES.iter().zip(LINKS);
    networks.fold(text.to_owned(), |text, (documented, link)| {
        let address = first.address(link);
        text.replace(&format!("{documented}0/24"), &link.subnet())
            .replace(&format!("{documented}2"), address.trim_suffix('1'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_addresses_are_mapped_to_lab_addresses() {
        assert_eq!(
            with_lab_addresses("pve2 ansible_host=10.10.1.22 pve_link1=10.10.2.22"),
            "pve2 ansible_host=10.88.0.12 pve_link1=10.89.0.12"
        );
    }
}
