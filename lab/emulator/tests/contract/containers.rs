//! The nodes on which the scenarios run: the lab's containers (`cargo xtask lab`), with the real corosync and systemd. Its
//! nodes are removed before each scenario. As elsewhere, SDDC_PVE_LAB selects the lab.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The name under which the test binary acts as an HTTPS client.
pub const HTTPS_CLIENT: &str = "https-request";

/// The environment of root's login shell.
const ENVIRONMENT: [&str; 5] = [
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME=/root",
    "USER=root",
    "LANG=C.UTF-8",
    "TERM=xterm",
];

/// A set of nodes that a test can create, power on and off, disconnect and run commands on.
pub struct Containers {
    repository: PathBuf,
    disks: String,
}

impl Containers {
    /// Opens the lab and removes the nodes of the previous scenario.
    pub fn open() -> Containers {
        let containers = Containers {
            repository: Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."),
            disks: "0".to_owned(),
        };
        containers.lab(&["down"]);
        containers
    }

    fn lab(&self, args: &[&str]) {
        let status = Command::new(env!("CARGO"))
            .args(["--quiet", "xtask", "lab"])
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

    /// Creates and boots freshly installed nodes, replacing any nodes with the same names.
    pub fn install(&self, nodes: &[&str]) {
        let (existing, new): (Vec<&str>, Vec<&str>) = nodes.iter().partition(|node| Containers::exists(node));
        for (verb, nodes) in [("reset", existing), ("add", new)] {
            if !nodes.is_empty() {
                self.lab(&[&[verb], &nodes[..], &["--disks", &self.disks]].concat());
            }
        }
    }

    /// Cuts the node's power.
    pub fn kill(&self, node: &str) {
        self.lab(&["kill", node]);
    }

    /// Powers the node on and waits until it has started all the services that it can.
    pub fn boot(&self, node: &str) {
        self.lab(&["start", node]);
    }

    /// Connects or disconnects one link of a node.
    pub fn set_link(&self, node: &str, link: u8, is_plugged: bool) {
        let verb = if is_plugged { "heal" } else { "cut" };
        self.lab(&[verb, node, "--link", &link.to_string()]);
    }

    /// Builds a command that runs `argv` on a node. The caller sets up its standard streams.
    pub fn command(&self, node: &str, argv: &[&str], on_terminal: bool) -> Command {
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

    /// Builds a command that reads a raw request, sends it to the address over TLS and prints the raw response.
    pub fn https(&self, address: &str) -> Command {
        // The container network is reachable from this host. The client is this test binary under another name.
        let mut command = Command::new("bash");
        let program = std::env::current_exe().expect("the path of the test binary is known");
        command
            .args(["-c", &format!("exec -a {HTTPS_CLIENT} \"$0\" \"$@\"")])
            .arg(program)
            .arg(self.to_actual_addresses(address));
        command
    }

    /// Replaces the recorded addresses in `text` with the nodes' actual addresses, because the recorded ones may belong
    /// to another lab.
    pub fn to_actual_addresses(&self, text: &str) -> String {
        let [first, second] = address_prefixes();
        text.replace("10.89.", &second).replace("10.88.", &first)
    }

    /// Replaces the nodes' actual addresses in `text` with the recorded ones.
    pub fn to_recorded_addresses(&self, text: &str) -> String {
        let [first, second] = address_prefixes();
        text.replace(&first, "10.88.").replace(&second, "10.89.")
    }

    /// Sets the number of disks for nodes created from now on, which also get the Ceph packages.
    pub fn set_disk_count(&mut self, count: u8) {
        self.disks = count.to_string();
    }
}

/// Returns the address that a node has on a link in all transcripts.
pub fn address(node: &str, link: u8) -> String {
    let number: u8 = node
        .strip_prefix("pve")
        .and_then(|number| number.parse().ok())
        .expect("node names have the form pveN");
    format!("10.{}.0.{}", 88 + link, 10 + number)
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
