//! Simulates the Proxmox VE programs that are needed to form a cluster. They modify the fake node in the same way as
//! the real programs and, like them, exit with status 0 regardless of the outcome.

use std::fs;
use std::time::Duration;

use formats::corosync_conf::{ConfNode, CorosyncConf, LinkAddress, NewCluster};
use host::{Cmd, Output, PromptAction, PromptResponder, RunError};

use super::Machine;
use super::machine::certificate;
use super::success;

const SHARED: &str = "/etc/pve/corosync.conf";
const LOCAL: &str = "/etc/corosync/corosync.conf";

/// Runs one of the simulated programs. Returns `None` for any other command.
pub(super) fn run(machine: &mut Machine, cmd: &Cmd) -> Option<Result<Output, RunError>> {
    let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
    let text = match (cmd.program.as_str(), args.as_slice()) {
        ("pvecm", ["create", name, options @ ..]) => create(machine, name, options),
        ("pvecm", ["add", _, options @ ..]) => add(machine, options, cmd.input()),
        ("pvecm", ["updatecerts", options @ ..]) => updatecerts(machine, options.contains(&"--force")),
        ("pvecm", ["delnode", name]) => delnode(machine, name),
        ("pvecm", ["expected", votes]) => {
            machine.expected_votes = Some(votes.parse().ok()?);
            machine.looks_read_only_until = machine.clock + Duration::from_secs(1);
            String::new()
        }
        ("pvesh", ["create", path, options @ ..]) => admit(machine, path, options)?,
        ("pmxcfs", ["-l"]) => {
            machine.mount_local();
            String::new()
        }
        ("killall", ["pmxcfs"]) => {
            machine.stop_local();
            String::new()
        }
        ("sqlite3", [_, ".dump"]) => "BEGIN TRANSACTION;\nCOMMIT;\n".to_owned(),
        ("gzip", ["-f", path]) => {
            let path = machine.path(path);
            let _ = fs::rename(&path, path.with_extension("sql.gz"));
            String::new()
        }
        ("sshd", ["-T", ..]) => {
            "permitrootlogin yes\nauthorizedkeysfile .ssh/authorized_keys .ssh/authorized_keys2\n".to_owned()
        }
        ("ssh", ["-V"]) => {
            let stderr = "OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025\n".to_owned();
            return Some(Ok(Output { code: Some(0), stdout: String::new(), stderr }));
        }
        ("perl", ["-MPVE::AccessControl", "-e", _]) => "PVE:root@pam:6A61F1E0::TICKET-SECRET==".to_owned(),
        ("tar", ["--create", "--gzip", "--file", path, ..]) => {
            machine.write(path, "a copy");
            String::new()
        }
        ("logger" | "kill", _) => String::new(),
        ("journalctl", ["-u", "corosync", ..]) => "  [KNET  ] host: host: 1 has no active links\n".to_owned(),
        _ => return None,
    };
    Some(Ok(success(text)))
}

/// Simulates an interactive `pvecm add`, which prompts for the password, shows the peer's fingerprint and asks for
/// confirmation.
pub(super) fn run_interactive(
    machine: &mut Machine,
    cmd: &Cmd,
    responder: &mut PromptResponder<'_>,
) -> Result<Output, RunError> {
    let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
    let ("pvecm", ["add", peer, options @ ..]) = (cmd.program.as_str(), args.as_slice()) else {
        return Err(RunError::NotFound { program: cmd.program.clone() });
    };
    let mut prompt_for = |displayed_text: &str| match responder(displayed_text, true) {
        PromptAction::Answer(text) => Some(text),
        PromptAction::Wait | PromptAction::Kill => None,
    };
    let killed = Ok(Output::default());
    let prompt = format!("Please enter superuser (root) password for '{peer}': ");
    let Some(password) = prompt_for(&prompt) else { return killed };
    let fingerprint = machine.peer_certificate.clone();
    let prompt = format!(
        "X509 SHA256 key fingerprint is {fingerprint}.\nAre you sure you want to continue connecting (yes/no)? "
    );
    let Some(answer) = prompt_for(&prompt) else { return killed };
    assert_eq!(secrecy::ExposeSecret::expose_secret(&answer), "yes");
    let password = format!("{}\n", secrecy::ExposeSecret::expose_secret(&password));
    Ok(success(add(machine, options, &password)))
}

/// Parses the `--linkN address[,priority=P]` options and ignores all others.
fn links(options: &[&str]) -> Vec<LinkAddress> {
    let pairs = options.chunks(2).filter_map(|pair| Some((pair[0].strip_prefix("--link")?, *pair.get(1)?)));
    pairs.filter_map(|(number, value)| LinkAddress::parse(number.parse().ok()?, value)).collect()
}

fn numeric_option(options: &[&str], name: &str) -> Option<u32> {
    let index = options.iter().position(|option| *option == name)?;
    options.get(index + 1)?.parse().ok()
}

fn create(machine: &mut Machine, name: &str, options: &[&str]) -> String {
    let conf = CorosyncConf::create(&NewCluster {
        cluster_name: name.to_owned(),
        node: machine.hostname.clone(),
        nodeid: numeric_option(options, "--nodeid").unwrap_or(1),
        votes: numeric_option(options, "--votes").unwrap_or(1),
        links: links(options),
        token_coefficient: Some(125),
    });
    machine.write("/etc/corosync/authkey", [7; 256]);
    machine.write(SHARED, conf.render());
    machine.write(LOCAL, conf.render());
    machine.write("/etc/pve/priv/known_hosts", "fake ssh-rsa AAAA\n");
    machine.start("corosync.service");
    "Writing corosync config to /etc/pve/corosync.conf\nRestart corosync and cluster filesystem\n".to_owned()
}

fn admit(machine: &mut Machine, path: &str, options: &[&str]) -> Option<String> {
    let name = path.strip_prefix("/cluster/config/nodes/")?;
    let mut conf = CorosyncConf::parse(&machine.read(SHARED)).ok()?;
    let configured_names = conf.nodes().into_iter().map(|node| node.name);
    // Nodes that were already configured stay online, but the new node is not up yet.
    machine.online = Some(machine.online.take().unwrap_or_else(|| configured_names.collect()));
    conf.upsert_node(&ConfNode {
        name: name.to_owned(),
        nodeid: numeric_option(options, "--nodeid").unwrap_or_else(|| conf.free_nodeid()),
        votes: numeric_option(options, "--votes").unwrap_or(1),
        links: links(options).into_iter().map(|link| (link.number, link.address)).collect(),
    });
    conf.increment_version();
    machine.write(SHARED, conf.render());
    machine.write(LOCAL, conf.render());
    fs::create_dir_all(machine.path(&format!("/etc/pve/nodes/{name}"))).ok()?;
    Some(r#"{"corosync_authkey":"SECRET-AUTHKEY","corosync_conf":"","warnings":[]}"#.to_owned())
}

fn add(machine: &mut Machine, _options: &[&str], password: &str) -> String {
    machine.passwords.push(password.to_owned());
    let Some(conf) = machine.cluster_files.get(SHARED).cloned() else {
        return "An error occurred on the cluster node: invalid corosync.conf\nCluster join aborted!\n"
            .to_owned();
    };
    let keys_path = machine.path("/root/.ssh/authorized_keys");
    let _ = fs::remove_file(&keys_path);
    let _ = fs::create_dir_all(machine.path("/root/.ssh"));
    let _ = std::os::unix::fs::symlink("/etc/pve/priv/authorized_keys", keys_path);
    machine.write("/etc/corosync/authkey", [7; 256]);
    machine.write(LOCAL, conf);
    machine.stop("pve-cluster.service");
    let _ = fs::remove_file(machine.path("/var/lib/pve-cluster/config.db"));
    if !machine.start("corosync.service") {
        return "starting pve-cluster failed: See \"systemctl status corosync.service\"\n".to_owned();
    }
    machine.start("pve-cluster.service");
    // /etc/pve is read-only without quorum, so the node gets no certificate.
    if machine.online.as_ref().is_some_and(|online| online.is_empty()) {
        return "waiting for quorum...\n".to_owned();
    }
    updatecerts(machine, true) + "successfully added node to cluster.\n"
}

fn updatecerts(machine: &mut Machine, is_forced: bool) -> String {
    let node_dir = format!("/etc/pve/nodes/{}", machine.hostname);
    let name = machine.hostname.clone();
    if is_forced || !machine.path(&format!("{node_dir}/pve-ssl.pem")).exists() {
        machine.write(&format!("{node_dir}/pve-ssl.pem"), certificate("node of the cluster", &name));
    }
    if !machine.path(&format!("{node_dir}/pve-ssl.key")).exists() {
        machine.write(&format!("{node_dir}/pve-ssl.key"), "key");
    }
    share_root_keys(machine, &name);
    let host_key = machine.read("/etc/ssh/ssh_host_ed25519_key.pub");
    let host_key: Vec<&str> = host_key.split_whitespace().take(2).collect();
    machine.write(&format!("{node_dir}/ssh_known_hosts"), format!("{name} {}", host_key.join(" ")));
    if !is_forced {
        return String::new();
    }
    "(re)generate node files\ngenerate new node certificate\n".to_owned()
}

/// Creates root's key and the symlink to the cluster's authorized_keys file, and adds the key to that file.
fn share_root_keys(machine: &mut Machine, name: &str) {
    const SHARED_KEYS: &str = "/etc/pve/priv/authorized_keys";
    let public_key_path = machine.path("/root/.ssh/id_rsa.pub");
    if !public_key_path.exists() {
        machine.write("/root/.ssh/id_rsa.pub", format!("ssh-rsa AAAAroot{name} root@{name}\n"));
    }
    let link = machine.path("/root/.ssh/authorized_keys");
    if !link.is_symlink() {
        let _ = fs::rename(&link, machine.path("/root/.ssh/authorized_keys.org"));
        let _ = std::os::unix::fs::symlink(SHARED_KEYS, &link);
    }
    let mut keys = machine.read(SHARED_KEYS) + &machine.read("/root/.ssh/authorized_keys.org");
    let _ = fs::remove_file(machine.path("/root/.ssh/authorized_keys.org"));
    let root_key = machine.read("/root/.ssh/id_rsa.pub");
    if !keys.contains(root_key.trim()) {
        keys.push_str(&root_key);
    }
    machine.write(SHARED_KEYS, keys);
}

fn delnode(machine: &mut Machine, name: &str) -> String {
    let is_quorate = |machine: &Machine| machine.quorum().is_some_and(|quorum| quorum.quorate);
    let lock = machine.path("/etc/pve/priv/lock/file-corosync_conf");
    if machine.clock < machine.looks_read_only_until {
        return "cluster not ready - no quorum?\n".to_owned();
    }
    if lock.exists() {
        return "cfs-lock 'file-corosync_conf' error: got lock request timeout\n".to_owned();
    }
    if let Ok(mut conf) = CorosyncConf::parse(&machine.read(SHARED))
        && is_quorate(machine)
    {
        let nodeid_of = |name: &str| conf.node(name).map(|node| node.nodeid);
        if nodeid_of(name) == nodeid_of(&machine.hostname) {
            // pvecm kills corosync by node ID before it writes the configuration.
            machine.stop("corosync.service");
            return "Killing node 1\n".to_owned();
        }
        conf.remove_node(name);
        conf.increment_version();
        machine.write(SHARED, conf.render());
        machine.write(LOCAL, conf.render());
        machine.expected_votes = None;
        // The write returns only after corosync has reloaded, which may be too late to release the lock.
        if !is_quorate(machine) {
            fs::create_dir_all(lock).expect("the lock directory is writable");
        }
    }
    "Killing node 2\n".to_owned()
}
