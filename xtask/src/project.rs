//! Defines every path that several commands must agree on.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::lab_number;

/// The checked-out project.
pub struct Project {
    root: PathBuf,
    cargo_target: PathBuf,
}

impl Project {
    /// Locates the project that the running binary was built from.
    pub fn locate() -> Result<Project> {
        let manifest = std::env::var_os("CARGO_MANIFEST_DIR")
            .map(PathBuf::from)
            .unwrap_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")));
        // Each tool has its own manifest somewhere below the project root.
        let root = manifest.ancestors().find(|dir| dir.join("Cargo.lock").exists());
        let root =
            root.with_context(|| format!("no project root found above {}", manifest.display()))?.to_owned();
        let mut project = Project::at(root);
        if let Some(dir) = std::env::var_os("CARGO_TARGET_DIR") {
            project.cargo_target = project.root.join(dir);
        }
        Ok(project)
    }

    /// Returns the project for another checkout, which shares nothing with this one.
    pub fn at(root: PathBuf) -> Project {
        Project { cargo_target: root.join("target"), root }
    }

    /// Returns the same checkout with a different cargo target directory.
    pub fn with_cargo_target(self, cargo_target: PathBuf) -> Project {
        Project { cargo_target, ..self }
    }

    /// Returns the root directory of the checkout.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Resolves a path relative to the root of the checkout.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.root.join(relative)
    }

    /// Returns the directory for all output that does not come from cargo. It is always inside the checkout, so that
    /// playbooks can find it.
    pub fn target(&self) -> PathBuf {
        self.root.join("target")
    }

    /// Returns cargo's target directory.
    pub fn cargo_target(&self) -> &Path {
        &self.cargo_target
    }

    /// Returns the Ansible collections path, which contains `ansible_collections`.
    pub fn collections(&self) -> PathBuf {
        self.target().join("collections")
    }

    /// Returns the directory of the staged collection.
    pub fn staged(&self) -> PathBuf {
        self.collections().join("ansible_collections/sddc/pve")
    }

    /// Returns the directory of the Python virtual environment.
    pub fn venv(&self) -> PathBuf {
        self.target().join("venv")
    }

    /// Returns the path of a program in the virtual environment.
    pub fn venv_program(&self, name: &str) -> PathBuf {
        self.venv().join("bin").join(name)
    }

    /// Returns the directory with the lab's state: key, inventory and known hosts. Each lab number has its own, so that
    /// two labs can run concurrently.
    pub fn lab(&self) -> PathBuf {
        self.target().join(format!("lab{}", lab_number::suffix()))
    }

    /// Returns the path of the running lab's inventory.
    pub fn lab_inventory(&self) -> PathBuf {
        self.lab().join("inventory.ini")
    }
}
