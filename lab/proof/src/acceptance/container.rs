//! A controller with its own version of ansible-core. It runs in a container of the node image, or in an emulated
//! arm64 root.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::acceptance::delivery::arm_controller;
use crate::lab::{LINKS, Node};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::venv;

/// The dependencies of ansible-core, for the Python version of the node image.
const LIBRARIES: [&str; 8] = [
    "cffi==2.1.1",
    "cryptography==50.0.2",
    "Jinja2==3.1.6",
    "MarkupSafe==3.0.4",
    "packaging==26.3",
    "pycparser==3.12",
    "PyYAML==6.0.3",
    "resolvelib==1.2.1",
];
/// The Python version of the node image.
pub const PYTHON: &str = "3.13";

/// A controller in a container on the same network as the nodes.
#[derive(Clone)]
pub struct Container {
    /// The directory that contains its Python packages.
    pub packages: PathBuf,
    /// The root file system of an emulated arm64 controller, which replaces the node image.
    pub arm_root: Option<PathBuf>,
}

impl Container {
    /// Installs the given version of ansible-core and its dependencies into a directory that the container uses as its
    /// Python path.
    pub fn with_core(project: &Project, version: &str) -> Result<Container> {
        Ok(Container { packages: Self::install(project, version, "x86_64")?, arm_root: None })
    }

    /// Like `with_core`, for a controller with the given arm64 root file system.
    pub fn on_arm(project: &Project, version: &str, root: PathBuf) -> Result<Container> {
        Ok(Container { packages: Self::install(project, version, "aarch64")?, arm_root: Some(root) })
    }

    fn install(project: &Project, version: &str, machine: &str) -> Result<PathBuf> {
        let directory = project.target().join("controllers").join(format!("{version}-{machine}"));
        let marker = directory.join("made-from.txt");
        let requirements = LIBRARIES.join("\n");
        if !fs::read_to_string(&marker).is_ok_and(|installed| installed == requirements) {
            if directory.exists() {
                fs::remove_dir_all(&directory)?;
            }
            venv::program(project, "python")
                .args([
                    "-m",
                    "pip",
                    "install",
                    "--quiet",
                    "--disable-pip-version-check",
                    "--no-compile",
                    "--no-deps",
                ])
                .args(["--ignore-requires-python", "--only-binary=:all:", "--python-version", PYTHON])
                .args(["manylinux_2_28", "manylinux2014"].map(|tag| format!("--platform={tag}_{machine}")))
                .arg("--target")
                .arg(&directory)
                .arg(format!("ansible-core=={version}"))
                .args(LIBRARIES)
                .run()?;
            fs::write(&marker, requirements)?;
        }
        Ok(directory)
    }

    /// Returns the command that runs ansible-playbook in the container.
    pub fn playbook(&self, project: &Project, environment: &[(String, String)]) -> Result<Cmd> {
        if let Some(root) = &self.arm_root {
            return Ok(arm_controller::enter(project, root, &self.packages)
                .args(environment.iter().map(|(name, value)| format!("{name}={value}")))
                .args(["python3", "-m", "ansible", "playbook"]));
        }
        let node = Node::first(1)[0];
        let link = LINKS[0];
        let inspect = ["inspect", "--format", "{{.Config.Image}}", &node.container()];
        let image = Cmd::new("docker").args(inspect).read()?;
        let root = project.root().display();
        let mut cmd = Cmd::new("docker")
            .args(["run", "--rm", "--network", &link.network(), "--ip", &link.address(200)])
            .args(["--volume", &format!("{root}:{root}"), "--workdir", &root.to_string()])
            .args(["--env", &format!("PYTHONPATH={}", self.packages.display())])
            .args([
                "--env",
                &format!("PYTHONPYCACHEPREFIX={}/bytecode", self.packages.display()),
                "--env",
                "LC_ALL=C.UTF-8",
            ]);
        for (name, value) in environment {
            cmd = cmd.args(["--env", &format!("{name}={value}")]);
        }
        Ok(cmd.args([image.trim(), "python3", "-m", "ansible", "playbook"]))
    }
}
