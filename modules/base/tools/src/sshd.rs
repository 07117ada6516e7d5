//! Keeps root's SSH access working while pmxcfs is unavailable. Proxmox VE stores root's authorised keys in /etc/pve,
//! which a join unmounts for a few seconds and then replaces with the cluster's copy. This node's keys are therefore
//! copied to a local file that sshd also reads, and never to the cluster's file.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::plural;
use formats::root_keys;
use host::{Cmd, FileMode, Node, WriteOutcome};

use crate::names;

/// Root's main key file, which Proxmox VE turns into a link into pmxcfs.
pub const AUTHORIZED_KEYS: &str = "/root/.ssh/authorized_keys";
/// Root's second key file, which is in sshd's default list (sshd_config(5), `AuthorizedKeysFile`).
pub const OWN_KEYS: &str = "/root/.ssh/authorized_keys2";
/// A backup of root's main key file from before it became a link. sshd does not read it.
const KEYS_BACKUP: &str = "/root/.ssh/authorized_keys.before-sddc-pve";
/// Our drop-in, which is written if sshd does not already read the second key file.
pub const DROP_IN: &str = "/etc/ssh/sshd_config.d/00-sddc-pve.conf";
const SECOND_KEY_FILE: &str = ".ssh/authorized_keys2";
const TIMEOUT: Duration = Duration::from_secs(10);

/// The effective sshd configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The values of `AuthorizedKeysFile`.
    pub key_files: Vec<String>,
    /// The value of `AuthorizedKeysCommand`, if one is set.
    pub key_command: Option<String>,
    /// The value of `PermitRootLogin`.
    pub root_login: String,
    /// The values of `Port`.
    pub ports: Vec<u16>,
    /// The values of `HostKey`, which are the paths of the private keys.
    pub host_keys: Vec<String>,
    /// The values of `HostKeyAlgorithms`.
    pub host_key_algorithms: Vec<String>,
    /// Whether `PubkeyAuthentication` is off.
    pub is_pubkey_auth_disabled: bool,
    /// The users in `AllowUsers`, without their host patterns. An empty list allows all users.
    pub allowed_users: Vec<String>,
    /// The users in `DenyUsers`, without their host patterns.
    pub denied_users: Vec<String>,
    /// A setting that prevents root from forwarding a socket, which a migration needs to do.
    pub forwarding_restriction: Option<String>,
    /// The output of `sshd -T`, for [`Settings::values`].
    pub text: String,
}

/// Queries the settings that sshd applies to a root login from one address to another. Returns `None` if sshd is not
/// installed. `Match` blocks are evaluated against these addresses (sshd(8), `-C`), and sshd fails if a block tests a
/// parameter that is not given.
pub fn settings(node: &Node, source: &str, destination: &str) -> anyhow::Result<Option<Settings>> {
    let spec = connection_spec(source, destination);
    match node.run(&Cmd::new("sshd", ["-T", "-C", spec.as_str()], TIMEOUT)) {
        Ok(output) if output.is_success() => Ok(Some(parse(&output.stdout))),
        Ok(output) => Err(anyhow::anyhow!(
            "\"sshd -T\" failed, so the key files that sshd reads are unknown: correct sshd_config: {}",
            output.tail()
        )),
        Err(host::RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the `-C` argument for a root login. The host name is the address, because `UseDNS` is off by default.
pub fn connection_spec(source: &str, destination: &str) -> String {
    format!("user=root,host={source},addr={source},laddr={destination},lport=22")
}

/// Parses the output of `sshd -T`, which has one lower-case keyword per line.
pub fn parse(text: &str) -> Settings {
    let mut settings = Settings { text: text.to_owned(), ..Settings::default() };
    for line in text.lines() {
        match line.split_once(' ') {
            Some(("authorizedkeysfile", files)) => {
                settings.key_files = files.split_whitespace().map(str::to_owned).collect();
            }
            Some(("authorizedkeyscommand", command)) => {
                settings.key_command = Some(command.trim().to_owned()).filter(|command| command != "none");
            }
            Some(("permitrootlogin", value)) => value.trim().clone_into(&mut settings.root_login),
            Some(("port", value)) => settings.ports.extend(value.trim().parse::<u16>()),
            Some(("hostkey", file)) => settings.host_keys.push(file.trim().to_owned()),
            Some(("hostkeyalgorithms", value)) => {
                settings.host_key_algorithms = value.trim().split(',').map(str::to_owned).collect();
            }
            Some(("pubkeyauthentication", value)) => settings.is_pubkey_auth_disabled = value.trim() == "no",
            Some(("allowusers", users)) => settings.allowed_users.extend(users_in(users)),
            Some(("denyusers", users)) => settings.denied_users.extend(users_in(users)),
            Some((keyword, value)) => {
                let name = match (keyword, value.trim()) {
                    ("allowtcpforwarding", "no" | "remote") => "AllowTcpForwarding",
                    ("allowstreamlocalforwarding", "no" | "remote") => "AllowStreamLocalForwarding",
                    ("disableforwarding", "yes") => "DisableForwarding",
                    ("permitopen", destinations) if destinations != "any" => "PermitOpen",
                    _ => continue,
                };
                settings.forwarding_restriction = Some(format!("{name} {}", value.trim()));
            }
            None => {}
        }
    }
    settings
}

fn users_in(text: &str) -> impl Iterator<Item = String> {
    text.split_whitespace().map(|user| user.split('@').next().unwrap_or_default().to_owned())
}

impl Settings {
    /// Returns the values of any keyword, which is given in lower case.
    pub fn values(&self, keyword: &str) -> Vec<&str> {
        let lines = self.text.lines().filter_map(|line| line.strip_prefix(keyword)?.strip_prefix(' '));
        lines.flat_map(str::split_whitespace).collect()
    }

    /// Returns the absolute paths of the key files that sshd reads for root.
    pub fn root_key_files(&self) -> Vec<String> {
        self.key_files.iter().filter(|file| *file != "none").map(|file| expand_tokens(file)).collect()
    }

    /// Returns the setting, if any, that prevents root from logging in with any key (sshd_config(5)). A pattern in
    /// `AllowUsers` is assumed to match root.
    pub fn root_lockout(&self) -> Option<String> {
        let is_root = |user: &String| user == "root" || user.contains(['*', '?', '!']);
        if matches!(self.root_login.as_str(), "no" | "forced-commands-only") {
            return Some(format!("PermitRootLogin {}", self.root_login));
        }
        if self.is_pubkey_auth_disabled {
            return Some("PubkeyAuthentication no".to_owned());
        }
        if !self.allowed_users.is_empty() && !self.allowed_users.iter().any(is_root) {
            return Some(format!("AllowUsers {}", self.allowed_users.join(" ")));
        }
        self.denied_users.iter().any(|user| user == "root").then(|| "DenyUsers root".to_owned())
    }
}

/// Queries the settings for a login from the node's own address, because the source of the next login is unknown.
fn local_settings(node: &Node) -> anyhow::Result<Option<Settings>> {
    let address = own_address(node);
    settings(node, &address, &address)
}

/// Returns the address that this node's name resolves to, or loopback if it does not resolve. A node with broken name
/// resolution still runs sshd, and must be able to leave the cluster.
pub fn own_address(node: &Node) -> String {
    names::own_address(node).map_or_else(|_| "127.0.0.1".to_owned(), |address| address.to_string())
}

/// Copies the keys that currently authorise root to this node's local key file. Returns a description of what was done.
pub fn keep_own_keys(node: &Node) -> anyhow::Result<String> {
    keep_keys_not_in(node, "")
}

/// Like [`keep_own_keys`], but skips the keys in `other_keys`, the content of a key file that grants access anyway.
pub fn keep_keys_not_in(node: &Node, other_keys: &str) -> anyhow::Result<String> {
    keep_keys_except(node, other_keys, &[])
}

fn keep_keys_except(node: &Node, other_keys: &str, excluded_keys: &[String]) -> anyhow::Result<String> {
    let Some(settings) = local_settings(node)? else {
        return Ok("sshd is not installed on this node".to_owned());
    };
    let local_keys = node.read(OWN_KEYS)?.unwrap_or_default();
    let authorised = read_through_link(node, AUTHORIZED_KEYS)?;
    let node_key = node.read("/root/.ssh/id_rsa.pub")?.unwrap_or_default();
    let other_keys = root_keys::effective_lines(other_keys);
    // A key with a forced command does not grant shell access.
    let grants_access =
        |token: &str| other_keys.iter().any(|line| line.key == token && line.command.is_none());
    let missing_in = |local_keys: &str| {
        let mut missing = missing_keys(&authorised, local_keys, &node_key);
        missing.retain(|line| {
            !line.split_whitespace().any(grants_access) && !root_keys::authorises(line, excluded_keys)
        });
        missing
    };
    if missing_in("").is_empty() {
        return Ok("no key needs to be copied from /root/.ssh/authorized_keys".to_owned());
    }
    // This is done before any key is written, because keys that an earlier run copied are useless unless sshd reads the
    // file.
    let drop_in_note = ensure_second_file_is_read(node, &settings)?;
    let missing = missing_in(&local_keys);
    if missing.is_empty() {
        return Ok(format!("every key is already in {OWN_KEYS}{drop_in_note}"));
    }
    // sshd uses the first line that matches a key, so an outdated cloud-init line that refuses the login must not
    // precede the copied key.
    let missing_text = missing.join("\n") + "\n";
    let refusals = root_keys::shadowing(&local_keys, &missing_text);
    let is_kept = |line: &&str| {
        !refusals.iter().any(|refusal| refusal.is_cloud_init_disable_root() && refusal.text == line.trim())
    };
    let mut text: String = local_keys.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect();
    text.push_str(&missing_text);
    node.create_private_dir("/root/.ssh")?;
    node.write(OWN_KEYS, text.as_bytes(), FileMode::Private)?;
    Ok(format!("{} authorised in {OWN_KEYS}{drop_in_note}", plural::count(missing.len(), "key")))
}

/// Returns the key lines that are in `authorised` but not in `local_keys`. The node's own key is skipped: Proxmox VE
/// creates it for traffic between nodes, so it belongs in the cluster's file.
fn missing_keys(authorised: &str, local_keys: &str, node_key: &str) -> Vec<String> {
    let node_key = node_key.split_whitespace().nth(1).unwrap_or("\0");
    let lines = authorised.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut missing: Vec<String> = Vec::new();
    for line in lines {
        let is_known = local_keys.lines().any(|existing| existing.trim() == line)
            || missing.iter().any(|existing| existing == line);
        if !is_known && !line.split_whitespace().any(|token| token == node_key) {
            missing.push(line.to_owned());
        }
    }
    missing
}

fn ensure_second_file_is_read(node: &Node, settings: &Settings) -> anyhow::Result<&'static str> {
    let reads_second = |settings: &Settings| {
        settings.key_files.iter().any(|file| file == SECOND_KEY_FILE || file == "%h/.ssh/authorized_keys2")
    };
    if reads_second(settings) {
        return Ok("");
    }
    let files = settings.key_files.iter().map(String::as_str).filter(|file| *file != "none");
    let files: Vec<&str> = files.chain([SECOND_KEY_FILE]).collect();
    let text = format!(
        "# Written by sddc.pve: root's own keys stay valid while /etc/pve is away.\nAuthorizedKeysFile {}\n",
        files.join(" ")
    );
    node.create_public_dir("/etc/ssh/sshd_config.d")?;
    let write_outcome = node.write(DROP_IN, text.as_bytes(), FileMode::Public)?;
    let updated = local_settings(node)?.context("sshd is no longer installed")?;
    if !reads_second(&updated) {
        node.remove(DROP_IN)?;
        bail!(
            "sshd reads only {} and does not include {DROP_IN}, so root would lose SSH access during the join: add \
             \"AuthorizedKeysFile {}\" to sshd_config",
            settings.key_files.join(" "),
            files.join(" ")
        );
    }
    if write_outcome == WriteOutcome::Changed {
        reload(node)?;
    }
    Ok(", which sshd now reads")
}

/// Replaces root's main key file with a link to the cluster's shared keys. If Proxmox VE did this, every key in the
/// file would get root access to all members, because it moves the file aside and merges it into the shared one
/// (PVE/Cluster/Setup.pm, `ssh_merge_keys`). This function first copies the node's keys to the local key file, except
/// for those in `excluded_keys` (base64), and keeps a backup of the original file.
pub fn link_to_shared_keys(node: &Node, shared: &str, excluded_keys: &[String]) -> anyhow::Result<()> {
    keep_keys_except(node, &node.read(shared)?.unwrap_or_default(), excluded_keys)?;
    if let Some(content) = node.read_bytes(AUTHORIZED_KEYS)? {
        node.write(KEYS_BACKUP, &content, FileMode::Private)?;
    }
    let link = format!("{AUTHORIZED_KEYS}.sddc-pve.{}", node.process_id());
    node.remove(&link)?;
    node.files()
        .symlink(shared.as_ref(), &link)
        .and_then(|()| node.files().rename(&link, AUTHORIZED_KEYS))
        .with_context(|| format!("cannot link {AUTHORIZED_KEYS} to {shared}"))
}

/// Returns the lines of root's key files on this node, in the order in which sshd reads them.
pub fn root_key_lines(node: &Node) -> anyhow::Result<String> {
    let local_keys = node.read(OWN_KEYS)?.unwrap_or_default();
    Ok(format!("{}\n{local_keys}", read_through_link(node, AUTHORIZED_KEYS)?))
}

/// Makes sshd reload its configuration.
pub fn reload(node: &Node) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("systemctl", ["try-reload-or-restart", "ssh"], TIMEOUT)).map(|_| ())
}

/// Reads a file that may be a link into /etc/pve. An absolute target is interpreted relative to the node's root
/// directory, like every other path.
fn read_through_link(node: &Node, path: &str) -> anyhow::Result<String> {
    let target = node.files().read_link(path).ok();
    let target =
        target.and_then(|target| target.to_str().filter(|text| text.starts_with('/')).map(str::to_owned));
    Ok(node.read(target.as_deref().unwrap_or(path))?.unwrap_or_default())
}

/// Expands the tokens in an `AuthorizedKeysFile` value for root, and makes the path absolute (sshd_config(5), TOKENS).
fn expand_tokens(file: &str) -> String {
    let expand = |part: &str| part.replace("%h", "/root").replace("%u", "root").replace("%U", "0");
    let path = file.split("%%").map(expand).collect::<Vec<_>>().join("%");
    if path.starts_with('/') { path } else { format!("/root/{path}") }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use fake::Fake;
    use host::Output;

    use super::*;

    const CONTROLLER: &str = "from=\"10.88.0.1\" ssh-ed25519 AAAAC3controller controller";

    fn joining_node(key_files: &'static str) -> Fake {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        fake.write(
            "/etc/pve/priv/authorized_keys",
            format!("# comment\n{CONTROLLER}\nssh-rsa AAAAnode root@pve2\n"),
        );
        fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAnode root@pve2\n");
        symlink("/etc/pve/priv/authorized_keys", fake.path(AUTHORIZED_KEYS)).unwrap();
        fake.on(move |machine, cmd| {
            let drop_in = machine.read(DROP_IN);
            let files = drop_in
                .lines()
                .find_map(|line| line.strip_prefix("AuthorizedKeysFile "))
                .unwrap_or(key_files);
            let stdout = format!("port 22\npermitrootlogin yes\nauthorizedkeysfile {files}\n");
            (cmd.program == "sshd").then_some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    #[test]
    fn node_keys_are_copied_once_with_their_options() {
        let fake = joining_node(".ssh/authorized_keys .ssh/authorized_keys2");
        let node = fake.node();
        assert_eq!(keep_own_keys(&node).unwrap(), "1 key authorised in /root/.ssh/authorized_keys2");
        assert_eq!(node.read(OWN_KEYS).unwrap().unwrap(), format!("{CONTROLLER}\n"));
        let mode = std::fs::metadata(fake.path(OWN_KEYS)).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o600);
        keep_own_keys(&node).unwrap();
        assert_eq!(node.read(OWN_KEYS).unwrap().unwrap(), format!("{CONTROLLER}\n"));
        assert!(!node.exists(DROP_IN));
    }

    #[test]
    fn outdated_cloud_init_refusal_is_removed_when_its_key_is_copied() {
        const REFUSAL: &str = "command=\"echo 'Please login as the user \\\"debian\\\"';exit 142\" ssh-ed25519 AAAAC3controller a";
        let fake = joining_node(".ssh/authorized_keys .ssh/authorized_keys2");
        fake.write(OWN_KEYS, format!("{REFUSAL}\ncommand=\"backup\" ssh-rsa AAAAbackup b\n"));
        keep_own_keys(&fake.node()).unwrap();
        assert_eq!(
            fake.machine().read(OWN_KEYS),
            format!("command=\"backup\" ssh-rsa AAAAbackup b\n{CONTROLLER}\n")
        );
    }

    #[test]
    fn key_is_copied_when_the_cluster_restricts_it_to_a_command() {
        let fake = joining_node(".ssh/authorized_keys .ssh/authorized_keys2");
        let copied_keys = |other_keys: &str| {
            let _ = std::fs::remove_file(fake.path(OWN_KEYS));
            keep_keys_not_in(&fake.node(), other_keys).unwrap();
            fake.machine().read(OWN_KEYS)
        };
        assert_eq!(
            copied_keys("command=\"backup\" ssh-ed25519 AAAAC3controller b\n"),
            format!("{CONTROLLER}\n")
        );
        assert_eq!(copied_keys("ssh-ed25519 AAAAC3controller b\n"), "");
    }

    #[test]
    fn sshd_is_configured_to_read_the_second_key_file() {
        let fake = joining_node(".ssh/authorized_keys");
        let node = fake.node();
        keep_own_keys(&node).unwrap();
        let text = node.read(DROP_IN).unwrap().unwrap();
        assert!(text.ends_with("AuthorizedKeysFile .ssh/authorized_keys .ssh/authorized_keys2\n"), "{text}");
        assert!(fake.calls().contains(&"systemctl try-reload-or-restart ssh".to_owned()));
    }

    #[test]
    fn join_is_refused_when_sshd_ignores_the_drop_in() {
        let fake = joining_node(".ssh/authorized_keys");
        let stdout = "authorizedkeysfile .ssh/authorized_keys\n";
        fake.on(move |_, cmd| {
            let output = Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() };
            (cmd.program == "sshd").then_some(Ok(output))
        });
        let node = fake.node();
        // The second attempt must fail too, because keys in a file that sshd ignores do not grant access.
        for _ in 0..2 {
            let error = keep_own_keys(&node).unwrap_err().to_string();
            assert!(error.contains("root would lose SSH access"), "{error}");
            assert!(!node.exists(DROP_IN));
        }
        node.write(OWN_KEYS, format!("{CONTROLLER}\n").as_bytes(), FileMode::Private).unwrap();
        assert!(keep_own_keys(&node).is_err());
    }
}
