//! `pveceph install`: writes the repository file and installs Ceph by running apt-get interactively.

use super::Status;
use super::options::{self, Command};
use crate::api::schema::{self, Kind, Param, optional};
use crate::host::Host;

const REPOSITORIES: &[&str] = &["enterprise", "no-subscription", "test", "manual"];
const OPTIONS: [Param; 3] = [
    optional("repository", Kind::OneOf(REPOSITORIES)),
    // Proxmox VE 9 does not offer Reef. It is accepted because the lab runs Debian's Reef, and a node that is added
    // later requests the same release as the existing nodes.
    optional("version", Kind::OneOf(&["reef", "squid", "tentacle"])),
    optional("allow-experimental", Kind::Boolean),
];
const PACKAGES: [&str; 7] =
    ["ceph", "ceph-common", "ceph-fuse", "ceph-mds", "ceph-volume", "gdisk", "nvme-cli"];
const SOURCES_FILE: &str = "/etc/apt/sources.list.d/ceph.sources";

pub fn run(host: &Host, args: &[String]) -> Status {
    let command = Command { positional: &[], schema: &OPTIONS, usage: "pveceph install  [OPTIONS]" };
    let params = match options::parse(&command, args) {
        Ok(params) => params,
        Err(text) => {
            eprint!("{text}");
            return 255;
        }
    };
    if let Err(error) = schema::verify(&OPTIONS, &params) {
        return super::output::print_error(&error, command.usage);
    }
    let repository = params.get("repository").map_or("enterprise", String::as_str);
    let version = params.get("version").map_or("squid", String::as_str);
    if repository != "manual" {
        let hint = match repository {
            "no-subscription" => "no-subscription repository is not the best choice for production setups",
            "test" => "test repository should only be used for test setups and is not for production",
            _ => "enterprise repository needs a valid subscription",
        };
        eprintln!(
            "\nHINT: The {hint}.\nProxmox recommends using the enterprise repository with a valid subscription."
        );
        if let Err(error) = host.write(SOURCES_FILE, source(repository, version).as_bytes(), 0o644) {
            eprintln!("can't write '{SOURCES_FILE}' - {error}");
            return 255;
        }
    }
    // This matches the behaviour of pve-manager 9.1.10 without a terminal.
    let is_allowed = params.get("allow-experimental").is_some_and(|allowed| allowed == "1");
    if repository != "manual" && version == "tentacle" && !is_allowed {
        eprintln!(
            "Refusing to install tech-preview Ceph release 20.2 Tentacle without 'allow-experimental' parameter!"
        );
        return 25;
    }
    println!("update available package list");
    let update_output = host.run(&["apt-get", "update", "-q"]);
    eprint!("{}", update_output.stderr);
    println!("start installation");
    let argv: Vec<&str> =
        ["apt-get", "--no-install-recommends", "-o", "Dpkg::Options::=--force-confnew", "install", "--"]
            .into_iter()
            .chain(PACKAGES)
            .collect();
    let install_output = host.system.run_interactive(&argv);
    print!("{}", install_output.stdout);
    eprint!("{}", install_output.stderr);
    if !install_output.succeeded() {
        eprintln!("apt failed during ceph installation ({})", install_output.status << 8);
        return 25;
    }
    println!("\ninstalled Ceph {version} successfully!");
    println!("\nreloading API to load new Ceph RADOS library...");
    host.run(&["systemctl", "try-reload-or-restart", "pvedaemon.service", "pveproxy.service"]);
    0
}

/// Returns the content of the repository file as PVE 9 writes it.
fn source(repository: &str, version: &str) -> String {
    let site = if repository == "enterprise" { "https://enterprise" } else { "http://download" };
    format!(
        "Types: deb\nURIs: {site}.proxmox.com/debian/ceph-{version}\nSuites: trixie\nComponents: {repository}\n\
         Signed-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n"
    )
}
