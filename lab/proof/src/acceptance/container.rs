//! A controller in a container of the nodes' own image, with an ansible-core of its own. Knows nothing of what is run.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::lab::{LINKS, Node};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::venv;

/// What ansible-core needs, for the Python of the nodes' image.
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
/// The Python of that image.
pub const PYTHON: &str = "3.13";

/// A controller in a container beside the nodes.
#[derive(Clone)]
pub struct Container {
    /// Where its Python packages are.
    pub packages: PathBuf,
}

impl Container {
    /// ansible-core and what it needs, in a folder that a container of the nodes' image takes as its own.
    pub fn with_core(project: &Project, version: &str) -> Result<Container> {
        let folder = project.target().join("controllers").join(version);
        let marker = folder.join("made-from.txt");
        let wanted = LIBRARIES.join("\n");
        if !fs::read_to_string(&marker).is_ok_and(|made| made == wanted) {
            if folder.exists() {
                fs::remove_dir_all(&folder)?;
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
                .args([
                    "--platform",
                    "manylinux_2_28_x86_64",
                    "--platform",
                    "manylinux2014_x86_64",
                    "--target",
                ])
                .arg(&folder)
                .arg(format!("ansible-core=={version}"))
                .args(LIBRARIES)
                .run()?;
            fs::write(&marker, wanted)?;
        }
        Ok(Container { packages: folder })
    }

    /// ansible-playbook in it, beside the nodes.
    pub fn playbook(&self, project: &Project, environment: &[(String, String)]) -> Result<Cmd> {
        let node = Node::first(1)[0];
        let link = LINKS[0];
        let inspect = ["inspect", "--format", "{{.Config.Image}}", &node.container()];
        let image = Cmd::new("docker").args(inspect).read()?;
        let root = project.root().display();
        let mut cmd = Cmd::new("docker")
            .args(["run", "--rm", "--network", &link.network(), "--ip", &link.address(200)])
            .args(["--volume", &format!("{root}:{root}"), "--workdir", &root.to_string()])
            .args(["--env", &format!("PYTHONPATH={}", self.packages.display())])
            .args(["--env", "PYTHONDONTWRITEBYTECODE=1", "--env", "LC_ALL=C.UTF-8"]);
        for (name, value) in environment {
            cmd = cmd.args(["--env", &format!("{name}={value}")]);
        }
        Ok(cmd.args([image.trim(), "python3", "-m", "ansible", "playbook"]))
    }
}
