//! Which lab a task means: the options that both modules have.

use std::path::{Path, PathBuf};

use ansible_module::{Kind, Opt, Ret};
use anyhow::{Context, Result, ensure};
use lab_nodes::access::Access;
use lab_nodes::engine::{self, Engine};
use lab_nodes::image::Recipe;
use lab_nodes::layout;

pub const NUMBER: Opt = Opt::new(
    "number",
    Kind::Int,
    &[
        "Which of this machine's labs. Lab 0 has the networks 10.88.0.0/24 and 10.89.0.0/24, lab 1 has 10.90.0.0/24 and \
     10.91.0.0/24, and so on. By default what the environment variable E(SDDC_PVE_LAB) says, or else 0, and with Podman 1.",
    ],
).range(0..=9);
pub const ENGINE: Opt = Opt::new(
    "engine",
    Kind::Str,
    &["What runs the containers. V(auto) takes Docker if it answers, else Podman."],
)
.default_text("auto");
pub const DIRECTORY: Opt = Opt::new(
    "directory",
    Kind::Str,
    &[
        "Where the lab keeps its ssh key and the nodes' disks. By default C(~/.ansible/sddc-pve-lab) with O(number) behind it. \
         One with other files in it is refused.",
    ],
);
pub const MSG: Ret = Ret::new("msg", Kind::Str, &["What was found or done."]);
pub const AUTHOR: &[&str] = &["The sddc.pve contributors (@sddc-pve)"];
pub const REQUIREMENTS: &[&str] = &[
    "Runs on the controller (C(delegate_to: localhost)), which has Linux on x86-64, ssh, and Docker Engine or Podman.",
    "Podman and disks need root, or sudo without a password.",
];

/// What the path of one of Ansible's ssh sockets adds to the directory, and what it may have in all (unix(7)).
const SOCKET: (usize, usize) = ("/cp/pve99/0123456789.0123456789abcdef".len(), 107);

/// Has this process work on the lab that these options name. Returns its directory.
pub fn choose(number: Option<u8>, engine: &str, directory: Option<&str>) -> Result<PathBuf> {
    let engine = engine::choose(match engine {
        "docker" => Some(Engine::Docker),
        "podman" => Some(Engine::Podman),
        _ => None,
    })?;
    let number = match (number, std::env::var("SDDC_PVE_LAB").unwrap_or_default().as_str()) {
        (Some(number), _) => number,
        // Podman keeps 10.88.0.0/16 for its default network.
        (None, "") => u8::from(engine == Engine::Podman),
        (None, word) => {
            let number = word.parse().ok().filter(|number| *number <= 9);
            number.with_context(|| format!("SDDC_PVE_LAB is {word:?}: labs are numbered 0 to 9"))?
        }
    };
    layout::choose(number)?;
    let usual = format!("~/.ansible/sddc-pve-lab{number}");
    let directory = absolute(directory.unwrap_or(&usual))?;
    check_for_ssh(&directory)?;
    Access::at(&directory).check_ours()?;
    Ok(directory)
}

/// With this very program as the emulator.
pub fn recipe() -> Recipe<'static> {
    Recipe::new(|| Ok("/proc/self/exe".into()))
}

/// A path as a shell would take it.
pub fn absolute(path: &str) -> Result<PathBuf> {
    let path = match path.strip_prefix("~/") {
        Some(rest) => {
            Path::new(&std::env::var_os("HOME").context("HOME is not set: give an absolute path")?).join(rest)
        }
        None => path.into(),
    };
    std::path::absolute(&path).with_context(|| format!("{path:?} is not a path"))
}

/// The directory stands in the inventory, among options of ssh.
fn check_for_ssh(directory: &Path) -> Result<()> {
    let text = directory.to_string_lossy();
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "/._-+@".contains(c));
    let most = SOCKET.1 - SOCKET.0;
    ensure!(
        is_plain && text.len() <= most,
        "ssh can't use the lab's directory {text:?}: set \"directory\" to a path of at most {most} bytes, of letters, digits and /._-+@"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_ssh_would_misread_is_refused() {
        assert!(check_for_ssh(Path::new("/home/jürgen@corp/.ansible/sddc-pve-lab0")).is_ok());
        for path in ["/home/a b/lab", "/home/%h/lab", "/a\"b", "/{{x}}", &"/long".repeat(15)] {
            assert!(check_for_ssh(Path::new(path)).is_err(), "{path}");
        }
    }
}
