//! Simulates a new user with an empty home directory and a private virtual environment, who runs commands exactly as
//! the README shows them.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::command::{Cmd, tail};
use crate::project::Project;
use crate::{tool, tree};

/// The system directories for `PATH`, without any user's own directories.
const SYSTEM_PATH: &str = "/usr/bin:/bin:/usr/sbin:/sbin";

/// A simulated user. The home directory keeps the effects of earlier commands.
pub struct Newcomer {
    home: PathBuf,
    environment: Vec<(String, String)>,
    path: String,
    /// The prefix that runs each command under a different user ID, if any.
    user_switch_prefix: Vec<String>,
}

impl Newcomer {
    /// Creates a user with an empty home directory outside the checkout. If `has_rust` is false, every call of cargo
    /// fails.
    pub fn new(name: &str, has_rust: bool) -> Result<Newcomer> {
        let home = std::env::temp_dir().join(format!("newcomer-{name}-{}", std::process::id()));
        tree::remove(&home)?;
        let bin_dir = home.join("bin");
        fs::create_dir_all(&bin_dir).with_context(|| format!("can't create {}", bin_dir.display()))?;
        let from_host = |variable: &str, default_dir: &str| {
            let home = std::env::var("HOME").unwrap_or_default();
            (variable.to_owned(), std::env::var(variable).unwrap_or_else(|_| format!("{home}/{default_dir}")))
        };
        // Share the host's cache, so that nothing is downloaded twice.
        let mut environment = vec![from_host("PIP_CACHE_DIR", ".cache/pip")];
        let mut path = format!("{0}/bin:{0}/venv/bin:{SYSTEM_PATH}", home.display());
        if has_rust {
            let cargo_home = from_host("CARGO_HOME", ".cargo");
            path = format!("{path}:{}/bin", cargo_home.1);
            environment.extend([cargo_home, from_host("RUSTUP_HOME", ".rustup")]);
        } else {
            let cargo = bin_dir.join("cargo");
            fs::write(&cargo, "#!/bin/sh\necho 'there is no Rust here' >&2\nexit 127\n")?;
            fs::set_permissions(&cargo, fs::Permissions::from_mode(0o755))?;
        }
        Cmd::new(tool::python()?).args(["-m", "venv"]).arg(home.join("venv")).read()?;
        Ok(Newcomer { home, environment, path, user_switch_prefix: Vec::new() })
    }

    /// Returns the home directory, which is also the working directory.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Sets an environment variable for all later commands.
    pub fn set_env(&mut self, name: &str, value: String) {
        self.environment.push((name.to_owned(), value));
    }

    /// Runs all later commands as an unprivileged user with access to Docker, as on a hosted CI runner.
    pub fn drop_root(&mut self) -> Result<()> {
        Cmd::new("chown").args(["-R", "-h", "nobody:nogroup"]).arg(&self.home).read()?;
        let docker_gid =
            fs::metadata("/var/run/docker.sock").context("can't access the Docker socket")?.gid();
        let prefix = format!("setpriv --reuid=nobody --regid=nogroup --groups={docker_gid}");
        self.user_switch_prefix = prefix.split(' ').map(str::to_owned).collect();
        self.environment.extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), "nobody".to_owned())));
        // Ansible looks up the account's home directory, and this account has none.
        self.set_env("ANSIBLE_REMOTE_TMP", format!("{}/remote", self.home.display()));
        Ok(())
    }

    /// Runs a shell command in the home directory, and returns its standard output and standard error.
    pub fn run(&self, line: &str) -> Result<String> {
        self.run_in(&self.home, line)
    }

    /// Runs a shell command in `dir`, and returns its standard output and standard error.
    pub fn run_in(&self, dir: &Path, line: &str) -> Result<String> {
        let mut cmd = Cmd::new("env")
            .args(&self.user_switch_prefix)
            .args(["sh", "-c", line])
            .dir(dir)
            .env("HOME", &self.home)
            .env("PWD", dir);
        for name in std::env::vars().map(|(name, _)| name) {
            if ["ANSIBLE_", "CARGO", "PYTHON", "VIRTUAL_ENV"].iter().any(|prefix| name.starts_with(prefix)) {
                cmd = cmd.env_remove(&name);
            }
        }
        cmd = self.environment.iter().fold(cmd, |cmd, (name, value)| cmd.env(name, value));
        let output = cmd.env("PATH", &self.path).env("ANSIBLE_NOCOLOR", "1").output()?;
        let combined = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if !output.status.success() {
            bail!("{line}: {}\n{}", output.status, tail(&combined));
        }
        Ok(combined)
    }

    /// Lists the files of the collection that remain in the home directory. Directories are ignored, because pip leaves
    /// the empty namespace directory behind.
    pub fn leftover_files(&self) -> Result<Vec<String>> {
        let listing = self.run("find . -ipath '*sddc*' ! -type d")?;
        Ok(listing.lines().map(str::to_owned).collect())
    }
}

impl Drop for Newcomer {
    fn drop(&mut self) {
        let _ = tree::remove(&self.home);
    }
}

/// Returns the shell commands in the README that begin with `prefix`, in order and without their comments.
pub fn readme_commands(project: &Project, prefix: &str) -> Result<Vec<String>> {
    let readme = fs::read_to_string(project.path("README.md")).context("README.md")?;
    let matching = commands(&readme, prefix);
    ensure!(!matching.is_empty(), "the README has no command that begins with {prefix:?}");
    Ok(matching)
}

/// Returns the shell commands that begin with `prefix` in a page's fenced and indented code blocks. Lines that are
/// continued with a backslash are joined.
pub fn commands(page: &str, prefix: &str) -> Vec<String> {
    let page = page.replace("\\\n", "");
    let mut is_fenced = false;
    let mut matching = Vec::new();
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_fenced = !is_fenced;
        } else if is_fenced || line.starts_with("    ") {
            let words = line.split(" #").next().unwrap_or(line).split_whitespace();
            matching.push(words.collect::<Vec<_>>().join(" "));
        }
    }
    matching.retain(|line| line.starts_with(prefix));
    matching
}

/// Returns the text between a heading and the next one. The section must have an `sh` block.
pub fn section<'p>(page: &'p str, heading: &str) -> Result<&'p str> {
    let (_, rest) = page
        .split_once(&format!("## {heading}\n"))
        .with_context(|| format!("there is no section {heading:?}"))?;
    let text = rest.split_once("\n##").map_or(rest, |(text, _)| text);
    ensure!(text.contains("```sh\n"), "the section {heading:?} has no commands");
    Ok(text)
}

/// Returns the code block of a page whose first line is a comment with the file's name.
pub fn file<'p>(page: &'p str, name: &str) -> Result<&'p str> {
    let mut blocks = page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1));
    blocks
        .find(|text| text.starts_with(&format!("# {name}\n")))
        .with_context(|| format!("the page does not show {name}"))
}

/// Returns the code blocks of a page that are INI inventories.
pub fn inventories(page: &str) -> Vec<String> {
    let blocks = page.split("\n```ini\n").skip(1).filter_map(|rest| rest.split("\n```").next());
    blocks.filter(|block| block.contains("[proxmox_nodes]")).map(|block| format!("{block}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_extracted_from_code_blocks_without_comments() {
        let page = "# X\n\n```\npip install .    # some minutes\nother\n```\npip install no\n\n```\npip install b\n```\n";
        assert_eq!(commands(page, "pip install"), ["pip install .", "pip install b"]);
        let nested = "1. Run it:\n\n   ```\n   pip install c\n   ```\n\n2. pip install no\n";
        assert_eq!(commands(nested, "pip install"), ["pip install c"]);
        let indented = "Run it:\n\n    ansible-playbook a \\\n      -e b=c    # and wait\n\nansible-playbook in a sentence\n";
        assert_eq!(commands(indented, "ansible-playbook"), ["ansible-playbook a -e b=c"]);
    }

    #[test]
    fn only_blocks_with_the_node_group_are_inventories() {
        let page = "\n```ini\n[proxmox_nodes]\na\n```\n\n```ini\npve_x=1\n```\n";
        assert_eq!(inventories(page), ["[proxmox_nodes]\na\n"]);
    }
}
