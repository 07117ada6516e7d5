//! The directory of somebody who uses a release: what they wrote, with the lab's addresses in place of the documentation's, and
//! the collection that they have installed. Knows nothing of what they expect.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::acceptance::play::{Play, Run};
use crate::acceptance::scene::Scene;
use crate::against;
use crate::lab::{LINKS, Node};
use xtask::tree;

/// Where users of each release are kept.
const USERS: &str = "lab/proof/users";
/// What `ansible.cfg` of each of them names.
const COLLECTIONS: &str = "collections";
/// The documentation's networks, whose hosts 21, 22, … are the first nodes of the lab.
const DOCUMENTED: [&str; 2] = ["10.10.1.2", "10.10.2.2"];

/// A release that waits for itself where Proxmox VE's firewall is as it comes, and what its users say to that.
const HANGING: (&str, [&str; 2]) = ("b4dcb61", ["-e", "pve_firewall_manage=false"]);

/// A user's directory.
pub struct Home<'s, 'p> {
    pub scene: &'s Scene<'p>,
    dir: PathBuf,
    released: PathBuf,
    /// What users add while they have the release.
    with_release: &'static [&'static str],
}

impl<'s, 'p> Home<'s, 'p> {
    /// A user who has installed a release.
    pub fn new(scene: &'s Scene<'p>, release: &str) -> Result<Home<'s, 'p>> {
        let dir = scene.dir().join("home");
        let written = scene.project.path(USERS).join(release);
        for path in tree::list(&written)? {
            let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
            let to = dir.join(path.strip_prefix(&written)?);
            fs::create_dir_all(to.parent().unwrap_or(&dir))?;
            fs::write(&to, in_lab(&text)).with_context(|| format!("can't write {}", to.display()))?;
        }
        let with_release = if release == HANGING.0 { &HANGING.1[..] } else { &[] };
        let home = Home { scene, dir, released: against::collections(scene.project, release)?, with_release };
        home.go_back()?;
        Ok(home)
    }

    /// Puts today's collection in the place of the release.
    pub fn upgrade(&self) -> Result<()> {
        self.install(&self.scene.project.collections())
    }

    /// Puts the release back.
    pub fn go_back(&self) -> Result<()> {
        self.install(&self.released)
    }

    /// Runs with the release, whichever is installed.
    pub fn by_release<T>(&self, play: impl FnOnce() -> Result<T>) -> Result<T> {
        let installed = fs::read_link(self.dir.join(COLLECTIONS))?;
        self.go_back()?;
        let played = play();
        self.install(&installed)?;
        played
    }

    /// A file of the release's own collection.
    pub fn released(&self, file: &str) -> PathBuf {
        self.released.join("ansible_collections/sddc/pve").join(file)
    }

    /// What the user wrote into a file.
    pub fn text(&self, file: &str) -> Result<String> {
        fs::read_to_string(self.dir.join(file)).with_context(|| format!("the user has no {file}"))
    }

    /// `ansible-playbook -i INVENTORY PLAYBOOK ARGS…`, typed in this directory.
    pub fn play(&self, label: &str, inventory: &str, playbook: &str, args: &[&str]) -> Result<Run> {
        let reached = format!("-F {}", self.scene.ssh_config(&self.dir)?.display());
        let has_release = fs::read_link(self.dir.join(COLLECTIONS))? == self.released;
        let added = if has_release { self.with_release } else { &[] };
        Play::new(self.scene.project, playbook, self.scene.dir().join(format!("{label}.log")))
            .dir(self.dir.clone())
            .inventory(inventory.into())
            .args(args.iter().chain(added).copied())
            .env("ANSIBLE_SSH_COMMON_ARGS", &reached)
            .env("ANSIBLE_SSH_CONTROL_PATH_DIR", &self.scene.project.lab().join("cp").display().to_string())
            .run()
    }

    /// The same, which must end well.
    pub fn succeed(&self, label: &str, inventory: &str, playbook: &str, args: &[&str]) -> Result<Run> {
        let run = self.play(label, inventory, playbook, args)?;
        ensure!(run.is_success, "{playbook} fails: {}", reason(&run));
        Ok(run)
    }

    fn install(&self, collections: &Path) -> Result<()> {
        let at = self.dir.join(COLLECTIONS);
        if at.is_symlink() {
            fs::remove_file(&at)?;
        }
        symlink(collections, &at).with_context(|| format!("can't install {}", collections.display()))
    }
}

/// Why a play ended badly; where no task failed, it is the end of what was printed.
fn reason(run: &Run) -> String {
    match run.messages() {
        output if output.is_empty() => xtask::command::tail(&run.output),
        output => output,
    }
}

fn in_lab(text: &str) -> String {
    let first = Node::first(1)[0];
    let networks = DOCUMENTED.iter().zip(LINKS);
    networks.fold(text.to_owned(), |text, (documented, link)| {
        let address = first.address(link);
        text.replace(documented, address.strip_suffix('1').unwrap_or(&address))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_addresses_become_those_of_the_lab() {
        assert_eq!(
            in_lab("pve2 ansible_host=10.10.1.22 pve_link1=10.10.2.22"),
            "pve2 ansible_host=10.88.0.12 pve_link1=10.89.0.12"
        );
    }
}
