//! The backend whose nodes are the lab's containers (`cargo xtask lab`), with the real corosync and systemd. The lab's
//! image must exist. Its nodes pve1 to pve4 are taken over and recreated. As elsewhere, SDDC_PVE_LAB selects the lab.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::backend::{Backend, ENVIRONMENT};

/// The backend that uses the lab's containers.
pub struct Containers {
    repository: PathBuf,
    disks: String,
}

impl Containers {
    pub fn open() -> Containers {
        Containers { repository: Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), disks: "0".to_owned() }
    }

    fn lab(&self, args: &[&str]) {
        let status = Command::new(env!("CARGO"))
            .args(["xtask", "lab"])
            .args(args)
            // Do not pass on the flags of the static build that produced this test.
            .env_remove("CARGO_ENCODED_RUSTFLAGS")
            .current_dir(&self.repository)
            .status()
            .expect("cargo starts");
        assert!(status.success(), "cargo xtask lab {}: {status}", args.join(" "));
    }

    fn exists(node: &str) -> bool {
        let result = Command::new("docker").args(["inspect", &container(node)]).output();
        result.is_ok_and(|output| output.status.success())
    }
}

fn container(node: &str) -> String {
    match lab_number() {
        0 => format!("sddc-pve-{node}"),
        other => format!("sddc-pve{other}-{node}"),
    }
}

/// Returns the address prefixes of links 0 and 1.
fn address_prefixes() -> [String; 2] {
    [0, 1].map(|link| format!("10.{}.", 88 + 2 * lab_number() + link))
}

/// Returns the number of the selected lab.
fn lab_number() -> u8 {
    std::env::var("SDDC_PVE_LAB").ok().and_then(|value| value.parse().ok()).unwrap_or(0)
}

impl Backend for Containers {
    fn install(&mut self, node: &str, _: bool) {
        let verb = if Containers::exists(node) { "reset" } else { "add" };
        self.lab(&[verb, node, "--disks", &self.disks]);
        let mut command = self.command(node, &["sh", "-c", "echo off >/var/lib/pve-lab/delays"], false);
        assert!(command.status().is_ok_and(|status| status.success()), "cannot disable the delays on {node}");
    }

    fn mark_ready(&mut self, _: &str) {}

    fn kill(&mut self, node: &str) {
        self.lab(&["kill", node]);
    }

    fn boot(&mut self, node: &str) {
        self.lab(&["start", node]);
    }

    fn set_link(&mut self, node: &str, link: u8, is_plugged: bool) {
        let verb = if is_plugged { "heal" } else { "cut" };
        self.lab(&[verb, node, "--link", &link.to_string()]);
    }

    fn command(&self, node: &str, argv: &[&str], on_terminal: bool) -> Command {
        let mut command = Command::new("docker");
        command.args(["exec", "--interactive", "--workdir=/root"]);
        if on_terminal {
            command.arg("--tty");
        }
        for setting in ENVIRONMENT {
            command.args(["--env", setting]);
        }
        command.arg(container(node)).args(argv.iter().map(|arg| self.to_actual_addresses(arg)));
        command
    }

    fn https(&self, address: &str) -> Command {
        // The container network is reachable from this host. The client is this test binary under another name.
        let mut command = Command::new("bash");
        let program = std::env::current_exe().expect("the path of the test binary is known");
        command
            .args(["-c", "exec -a https-request \"$0\" \"$@\""])
            .arg(program)
            .arg(self.to_actual_addresses(address));
        command
    }

    fn to_actual_addresses(&self, text: &str) -> String {
        let [first, second] = address_prefixes();
        text.replace("10.89.", &second).replace("10.88.", &first)
    }

    fn to_recorded_addresses(&self, text: &str) -> String {
        let [first, second] = address_prefixes();
        text.replace(&first, "10.88.").replace(&second, "10.89.")
    }

    fn set_disk_count(&mut self, count: u8) {
        self.disks = count.to_string();
    }

    fn uses_real_programs(&self) -> bool {
        true
    }
}
