//! Debian's own packages for nodes, which reach no mirror: this machine fetches what a node lacks, and the node's apt finds it in a
//! folder there.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::Lab;
use super::base::{self, KEYRING, SUITE};
use super::engine::client;
use super::layout::Node;
use command::Cmd;

/// Where the packages lie on a node.
const FOLDER: &str = "/srv/repository";
/// Lists those of the folder `$1` for apt, as dpkg-scanpackages would.
const INDEX: &str = r#"
    cd "$1"
    for file in *.deb; do
        dpkg-deb --field "$file"
        printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d' ' -f1)"
    done >Packages
"#;
const SOURCE: &str = r#"
    rm -f /etc/apt/sources.list.d/*.sources
    echo "deb [trusted=yes] file:$1 ./" >/etc/apt/sources.list.d/lab.list
    apt-get -qq update
"#;

impl Lab<'_> {
    /// Has apt on these nodes, which are alike, know of packages and all that they need.
    pub fn offer(&self, nodes: &[Node], packages: &[&str]) -> Result<()> {
        let [first, ..] = nodes else { return Ok(()) };
        let archives = self.fetch(*first, SUITE, packages)?;
        for node in nodes {
            self.put(*node, &archives, FOLDER)?;
            self.succeed(*node, &["sh", "-ec", SOURCE, "sh", FOLDER])?;
        }
        Ok(())
    }

    /// Makes a folder of a node a repository with packages of another suite of Debian, and all that they need. No source names it.
    pub fn stock(&self, node: Node, folder: &str, suite: &str, packages: &[&str]) -> Result<()> {
        self.put(node, &self.fetch(node, suite, packages)?, folder)
    }

    fn put(&self, node: Node, archives: &Path, folder: &str) -> Result<()> {
        self.succeed(node, &["mkdir", "-p", folder])?;
        client(["cp"]).arg(archives).arg(format!("{}:{folder}", node.container())).read()?;
        self.succeed(node, &["sh", "-ec", INDEX, "sh", folder]).map(drop)
    }

    /// Fetches what the node lacks, and returns where it lies.
    fn fetch(&self, node: Node, suite: &str, packages: &[&str]) -> Result<PathBuf> {
        let dir = self.dir.join("apt").join(suite);
        for part in ["state/lists/partial", "cache/archives/partial"] {
            fs::create_dir_all(dir.join(part)).with_context(|| format!("can't make {}", dir.display()))?;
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
        // What an earlier run has fetched may be outdated.
        apt(&["autoclean"]).read()?;
        apt(&["install", "--download-only", "--yes"]).args(packages.iter().copied()).read()?;
        Ok(dir.join("cache/archives/."))
    }
}
