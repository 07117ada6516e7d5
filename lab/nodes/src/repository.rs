//! Provides Debian packages to the nodes, which cannot reach a mirror. The lab host downloads the missing packages and
//! copies them to a local apt repository on the node.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::Lab;
use super::base::{self, KEYRING, SUITE};
use super::engine::client;
use super::layout::Node;
use command::Cmd;

/// The directory of the package repository on a node.
const REPOSITORY_DIR: &str = "/srv/repository";
/// Script that indexes the packages in the directory `$1` for apt, like dpkg-scanpackages.
const INDEX_SCRIPT: &str = r#"
    cd "$1"
    for file in *.deb; do
        dpkg-deb --field "$file"
        printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d' ' -f1)"
    done >Packages
"#;
const APT_SOURCE_SCRIPT: &str = r#"
    rm -f /etc/apt/sources.list.d/*.sources
    echo "deb [trusted=yes] file:$1 ./" >/etc/apt/sources.list.d/lab.list
    apt-get -qq update
"#;

impl Lab<'_> {
    /// Makes packages and their dependencies available to apt on `nodes`, which must all have the same packages
    /// installed.
    pub fn provide_packages(&self, nodes: &[Node], packages: &[&str]) -> Result<()> {
        let [first, ..] = nodes else { return Ok(()) };
        let archives = self.fetch(*first, SUITE, packages)?;
        for node in nodes {
            self.upload_repository(*node, &archives, REPOSITORY_DIR)?;
            self.exec_checked(*node, &["sh", "-ec", APT_SOURCE_SCRIPT, "sh", REPOSITORY_DIR])?;
        }
        Ok(())
    }

    /// Creates a repository in a directory on a node, with packages and their dependencies from another Debian suite.
    /// No apt source is added for it.
    pub fn create_repository(
        &self,
        node: Node,
        directory: &str,
        suite: &str,
        packages: &[&str],
    ) -> Result<()> {
        self.upload_repository(node, &self.fetch(node, suite, packages)?, directory)
    }

    fn upload_repository(&self, node: Node, archives: &Path, directory: &str) -> Result<()> {
        self.exec_checked(node, &["mkdir", "-p", directory])?;
        client(["cp"]).arg(archives).arg(format!("{}:{directory}", node.container())).read()?;
        self.exec_checked(node, &["sh", "-ec", INDEX_SCRIPT, "sh", directory]).map(drop)
    }

    /// Downloads the packages that the node lacks, and returns the directory that contains them.
    fn fetch(&self, node: Node, suite: &str, packages: &[&str]) -> Result<PathBuf> {
        let dir = self.dir.join("apt").join(suite);
        for subdir in ["state/lists/partial", "cache/archives/partial"] {
            fs::create_dir_all(dir.join(subdir))
                .with_context(|| format!("can't create {}", dir.display()))?;
        }
        let status = dir.join("status");
        client(["cp", &format!("{}:/var/lib/dpkg/status", node.container())]).arg(&status).read()?;
        let source = dir.join("sources.list");
        fs::write(&source, format!("deb [signed-by={KEYRING}] {} {suite} main\n", base::mirror()?))?;
        let settings = [
            ("Dir::Etc::sourcelist", source.display().to_string()),
            ("Dir::Etc::sourceparts", "/dev/null".to_owned()),
            ("Dir::State", dir.join("state").display().to_string()),
            ("Dir::State::status", status.display().to_string()),
            ("Dir::Cache", dir.join("cache").display().to_string()),
            ("APT::Install-Recommends", "false".to_owned()),
            ("APT::Architecture", "amd64".to_owned()),
            ("APT::Sandbox::User", "root".to_owned()),
        ];
        let apt = |args: &[&str]| {
            let cmd = settings.iter().fold(Cmd::new("apt-get").arg("--quiet=2"), |cmd, (name, value)| {
                cmd.args(["--option", &format!("{name}={value}")])
            });
            cmd.args(args.iter().copied())
        };
        apt(&["update"]).read()?;
        // Packages that an earlier run downloaded may be outdated.
        apt(&["autoclean"]).read()?;
        apt(&["install", "--download-only", "--yes"]).args(packages.iter().copied()).read()?;
        Ok(dir.join("cache/archives/."))
    }
}
