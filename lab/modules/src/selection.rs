//! Selects the lab that a task works on, using the options that both modules share.

use std::path::{Path, PathBuf};

use ansible_module::{Kind, Opt};
use anyhow::{Context, Result, ensure};
use lab_nodes::access::Access;
use lab_nodes::engine::{self, Engine};
use lab_nodes::image::Recipe;
use lab_nodes::layout;

pub const NUMBER: Opt = Opt::new(
    "number",
    Kind::Int,
    &[
        "The number of the lab on this host. Lab 0 uses the networks 10.88.0.0/24 and 10.89.0.0/24, lab 1 uses \
         10.90.0.0/24 and 10.91.0.0/24, and so on. Defaults to the environment variable E(SDDC_PVE_LAB). If that is \
         not set, the default is 0 with Docker and 1 with Podman.",
    ],
).range(0..=9);
pub const ENGINE: Opt = Opt::new(
    "engine",
    Kind::Str,
    &["The container engine. V(auto) uses Docker if it responds, and Podman otherwise."],
)
.default_text("auto");
pub const DIRECTORY: Opt = Opt::new(
    "directory",
    Kind::Str,
    &["The directory in which the lab stores its SSH key and the nodes' disks. Defaults to \
         C(~/.ansible/sddc-pve-lab) with O(number) appended. A directory that contains other files is refused."],
);
pub const REQUIREMENTS: &[&str] = &[
    "Runs on the controller (C(delegate_to: localhost)), which needs Linux on x86-64, an SSH client, and Docker \
     Engine or Podman.",
    "Podman and disks require root privileges or passwordless sudo.",
];

/// The length of the suffix that an Ansible SSH control socket adds to the directory path, and the maximum length of a
/// socket path (unix(7)).
const SOCKET_PATH_LENGTHS: (usize, usize) = ("/cp/pve99/0123456789.0123456789abcdef".len(), 107);

/// Selects the lab for this process from the module options, and returns the lab's directory.
pub fn select(number: Option<u8>, engine: &str, directory: Option<&str>) -> Result<PathBuf> {
    let engine = engine::select(match engine {
        "docker" => Some(Engine::Docker),
        "podman" => Some(Engine::Podman),
        _ => None,
    })?;
    let number = match (number, std::env::var("SDDC_PVE_LAB").unwrap_or_default().as_str()) {
        (Some(number), _) => number,
        // Podman reserves 10.88.0.0/16 for its default network.
        (None, "") => u8::from(engine == Engine::Podman),
        (None, value) => {
            let number = value.parse().ok().filter(|number| *number <= 9);
            number.with_context(|| format!("SDDC_PVE_LAB is {value:?}, but labs are numbered 0 to 9"))?
        }
    };
    layout::select(number)?;
    let default_dir = format!("~/.ansible/sddc-pve-lab{number}");
    let directory = absolute(directory.unwrap_or(&default_dir))?;
    check_ssh_compatible(&directory)?;
    Access::at(&directory).check_ownership()?;
    Ok(directory)
}

/// Returns an image recipe that uses the running binary as the emulator.
pub fn recipe() -> Recipe<'static> {
    Recipe::new(|| Ok("/proc/self/exe".into()))
}

/// Expands a leading `~/` as a shell does, and makes the path absolute.
pub fn absolute(path: &str) -> Result<PathBuf> {
    let path = match path.strip_prefix("~/") {
        Some(rest) => {
            Path::new(&std::env::var_os("HOME").context("HOME is not set: specify an absolute path")?)
                .join(rest)
        }
        None => path.into(),
    };
    std::path::absolute(&path).with_context(|| format!("{path:?} is not a valid path"))
}

/// Checks that the directory path is safe to use in the SSH options that are written to the inventory.
fn check_ssh_compatible(directory: &Path) -> Result<()> {
    let text = directory.to_string_lossy();
    let has_safe_chars = text.chars().all(|c| c.is_alphanumeric() || "/._-+@".contains(c));
    let max_length = SOCKET_PATH_LENGTHS.1 - SOCKET_PATH_LENGTHS.0;
    ensure!(
        has_safe_chars && text.len() <= max_length,
        "the lab directory {text:?} cannot be used with SSH: set \"directory\" to a path of at most {max_length} bytes \
         that contains only letters, digits and /._-+@"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_ssh_would_misread_is_refused() {
        assert!(check_ssh_compatible(Path::new("/home/jürgen@corp/.ansible/sddc-pve-lab0")).is_ok());
        for path in ["/home/a b/lab", "/home/%h/lab", "/a\"b", "/{{x}}", &"/long".repeat(15)] {
            assert!(check_ssh_compatible(Path::new(path)).is_err(), "{path}");
        }
    }
}
