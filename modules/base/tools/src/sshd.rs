//! Root's way in by ssh while pmxcfs is away: PVE keeps root's authorised keys in /etc/pve, which a join takes
//! away for seconds and then replaces by the cluster's. Keys of this node therefore go into a file of its own
//! that sshd reads too, and never into the cluster's.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::root_keys;
use host::{Cmd, FileMode, Node, WriteOutcome};

use crate::{names, root_access};

/// Root's file that PVE makes a link into pmxcfs.
pub const AUTHORIZED_KEYS: &str = "/root/.ssh/authorized_keys";
/// Root's second file, in sshd's default list (sshd_config(5), AuthorizedKeysFile).
pub const OWN_KEYS: &str = "/root/.ssh/authorized_keys2";
/// What was root's own file before it became a link; sshd does not read it.
const BEFORE: &str = "/root/.ssh/authorized_keys.before-sddc-pve";
/// Ours, where sshd does not read the second file.
pub const DROP_IN: &str = "/etc/ssh/sshd_config.d/00-sddc-pve.conf";
const SECOND: &str = ".ssh/authorized_keys2";
const TIMEOUT: Duration = Duration::from_secs(10);

/// What sshd does at present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// AuthorizedKeysFile.
    pub key_files: Vec<String>,
    /// AuthorizedKeysCommand, if one is set.
    pub key_command: Option<String>,
    /// PermitRootLogin.
    pub root_login: String,
    /// Port, of which there may be several.
    pub ports: Vec<u16>,
    /// HostKey: the files with the private halves.
    pub host_keys: Vec<String>,
    /// HostKeyAlgorithms.
    pub host_key_algorithms: Vec<String>,
    /// Whether PubkeyAuthentication is off.
    pub is_without_keys: bool,
    /// AllowUsers, without the hosts that they may come from; all where there is none.
    pub allowed: Vec<String>,
    /// DenyUsers, in the same way.
    pub denied: Vec<String>,
    /// A setting that keeps root from forwarding a socket, as a migration does.
    pub against_tunnels: Option<String>,
}

/// Asks sshd what it does with a login of root from one address to another; `None` where there is no sshd. `Match` blocks go by
/// these (sshd(8), `-C`), and one that asks for what is not given makes sshd fail.
pub fn settings(node: &Node, from: &str, to: &str) -> anyhow::Result<Option<Settings>> {
    let login = connection(from, to);
    match node.run(&Cmd::new("sshd", ["-T", "-C", login.as_str()], TIMEOUT)) {
        Ok(output) if output.is_success() => Ok(Some(parse(&output.stdout))),
        Ok(output) => Err(anyhow::anyhow!(
            "\"sshd -T\" fails, so the key files that sshd reads are not known: correct sshd_config: {}",
            output.tail()
        )),
        Err(host::RunError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Such a login for `-C`. Without UseDNS, the default, the host is its address.
pub fn connection(from: &str, to: &str) -> String {
    format!("user=root,host={from},addr={from},laddr={to},lport=22")
}

/// Reads the output of `sshd -T`: a line a keyword, in lower case.
pub fn parse(text: &str) -> Settings {
    let mut settings = Settings::default();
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
            Some(("pubkeyauthentication", value)) => settings.is_without_keys = value.trim() == "no",
            Some(("allowusers", users)) => settings.allowed.extend(users_in(users)),
            Some(("denyusers", users)) => settings.denied.extend(users_in(users)),
            Some((keyword, value)) => {
                let name = match (keyword, value.trim()) {
                    ("allowtcpforwarding", "no" | "remote") => "AllowTcpForwarding",
                    ("allowstreamlocalforwarding", "no" | "remote") => "AllowStreamLocalForwarding",
                    ("disableforwarding", "yes") => "DisableForwarding",
                    ("permitopen", places) if places != "any" => "PermitOpen",
                    _ => continue,
                };
                settings.against_tunnels = Some(format!("{name} {}", value.trim()));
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
    /// Why root can't log in with a key, whatever keys there are (sshd_config(5)). A pattern counts as one that is root's.
    pub fn locks_root_out(&self) -> Option<String> {
        let is_root = |user: &String| user == "root" || user.contains(['*', '?', '!']);
        if matches!(self.root_login.as_str(), "no" | "forced-commands-only") {
            return Some(format!("PermitRootLogin {}", self.root_login));
        }
        if self.is_without_keys {
            return Some("PubkeyAuthentication no".to_owned());
        }
        if !self.allowed.is_empty() && !self.allowed.iter().any(is_root) {
            return Some(format!("AllowUsers {}", self.allowed.join(" ")));
        }
        self.denied.iter().any(|user| user == "root").then(|| "DenyUsers root".to_owned())
    }
}

/// The same for a login from the node's own network: where the next one comes from is not known.
fn settings_for_neighbours(node: &Node) -> anyhow::Result<Option<Settings>> {
    let own = own_address(node);
    settings(node, &own, &own)
}

/// This node's address, as far as its name shows: a node whose name is broken has an sshd too, and must be able to leave.
pub fn own_address(node: &Node) -> String {
    names::own_address(node).map_or_else(|_| "127.0.0.1".to_owned(), |address| address.to_string())
}

/// Copies the keys that let root in now into this node's own file; returns what was done in words.
pub fn keep_own_keys(node: &Node) -> anyhow::Result<String> {
    keep_keys_but(node, "")
}

/// The same but for the keys of these lines, which let in anyway.
pub fn keep_keys_but(node: &Node, others: &str) -> anyhow::Result<String> {
    keep_keys_except(node, others, &[])
}

fn keep_keys_except(node: &Node, others: &str, dropped: &[String]) -> anyhow::Result<String> {
    let Some(settings) = settings_for_neighbours(node)? else { return Ok("no sshd on this node".to_owned()) };
    let own = node.read(OWN_KEYS)?.unwrap_or_default();
    let authorised = read_through_link(node, AUTHORIZED_KEYS)?;
    let node_key = node.read("/root/.ssh/id_rsa.pub")?.unwrap_or_default();
    let others = root_keys::effective_lines(others);
    // One that only runs a command there is no way in.
    let lets_in = |word: &str| others.iter().any(|line| line.key == word && line.command.is_none());
    let missing_in = |own: &str| {
        let mut missing = missing_keys(&authorised, own, &node_key);
        missing
            .retain(|line| !line.split_whitespace().any(lets_in) && !root_access::authorises(line, dropped));
        missing
    };
    if missing_in("").is_empty() {
        return Ok("no key is authorised in /root/.ssh/authorized_keys only".to_owned());
    }
    // Before anything is written: keys that lie there since an earlier run are of use only where sshd looks.
    let listed = let_sshd_read(node, &settings)?;
    let missing = missing_in(&own);
    if missing.is_empty() {
        return Ok(format!("every key is in {OWN_KEYS} already{listed}"));
    }
    // sshd takes the first line of a key, so a refusal that is out of date must not stay before it.
    let missing_text = missing.join("\n") + "\n";
    let refusals = root_keys::shadowing(&own, &missing_text);
    let is_kept = |line: &&str| {
        !refusals.iter().any(|refusal| refusal.is_cloud_init_refusal() && refusal.text == line.trim())
    };
    let mut text: String = own.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect();
    text.push_str(&missing_text);
    node.create_private_dir("/root/.ssh")?;
    node.write(OWN_KEYS, text.as_bytes(), FileMode::Private)?;
    Ok(format!("{} authorised in {OWN_KEYS}{listed}", plural(missing.len(), "key")))
}

/// Lines of keys that are in the first text and not in the second; this node's own key, which PVE makes for
/// traffic between nodes, is the cluster's to know.
fn missing_keys(authorised: &str, own: &str, node_key: &str) -> Vec<String> {
    let node_key = node_key.split_whitespace().nth(1).unwrap_or("\0");
    let lines = authorised.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut missing: Vec<String> = Vec::new();
    for line in lines {
        let is_known =
            own.lines().any(|known| known.trim() == line) || missing.iter().any(|known| known == line);
        if !is_known && !line.split_whitespace().any(|word| word == node_key) {
            missing.push(line.to_owned());
        }
    }
    missing
}

fn let_sshd_read(node: &Node, settings: &Settings) -> anyhow::Result<&'static str> {
    let reads_second = |settings: &Settings| {
        settings.key_files.iter().any(|file| file == SECOND || file == "%h/.ssh/authorized_keys2")
    };
    if reads_second(settings) {
        return Ok("");
    }
    let files = settings.key_files.iter().map(String::as_str).filter(|file| *file != "none");
    let files: Vec<&str> = files.chain([SECOND]).collect();
    let text = format!(
        "# Written by sddc.pve: root's own keys stay valid while /etc/pve is away.\nAuthorizedKeysFile {}\n",
        files.join(" ")
    );
    node.create_public_dir("/etc/ssh/sshd_config.d")?;
    let replaced = node.write(DROP_IN, text.as_bytes(), FileMode::Public)?;
    let now = settings_for_neighbours(node)?.context("sshd is gone")?;
    if !reads_second(&now) {
        node.remove(DROP_IN)?;
        bail!(
            "sshd reads only {} and does not include {DROP_IN}: put \"AuthorizedKeysFile {}\" into sshd_config, or \
             root loses its access during the join",
            settings.key_files.join(" "),
            files.join(" ")
        );
    }
    if replaced == WriteOutcome::Changed {
        reload(node)?;
    }
    Ok(", which sshd now reads")
}

/// Makes root's file a link to the keys that the cluster shares. Left to PVE, every key of the file would become root on all
/// members: it moves the file away and then merges that one (PVE/Cluster/Setup.pm, `ssh_merge_keys`). So keys of this node
/// alone are kept for it alone first, except for the keys in `dropped` (base64), and the file as it was beside it.
pub fn link_to_shared_keys(node: &Node, shared: &str, dropped: &[String]) -> anyhow::Result<()> {
    keep_keys_except(node, &node.read(shared)?.unwrap_or_default(), dropped)?;
    if let Some(content) = node.read_bytes(AUTHORIZED_KEYS)? {
        node.write(BEFORE, &content, FileMode::Private)?;
    }
    let link = format!("{AUTHORIZED_KEYS}.sddc-pve.{}", std::process::id());
    node.remove(&link)?;
    std::os::unix::fs::symlink(shared, node.path(&link))
        .and_then(|()| std::fs::rename(node.path(&link), node.path(AUTHORIZED_KEYS)))
        .with_context(|| format!("cannot make {AUTHORIZED_KEYS} a link to {shared}"))
}

/// The lines of root's keys on this node, in the order in which sshd reads them.
pub fn root_key_lines(node: &Node) -> anyhow::Result<String> {
    let own = node.read(OWN_KEYS)?.unwrap_or_default();
    Ok(format!("{}\n{own}", read_through_link(node, AUTHORIZED_KEYS)?))
}

/// Makes sshd read its configuration again.
pub fn reload(node: &Node) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("systemctl", ["try-reload-or-restart", "ssh"], TIMEOUT)).map(|_| ())
}

/// Reads a file whose link may lead into /etc/pve, which lies below the node's root like everything else.
fn read_through_link(node: &Node, path: &str) -> anyhow::Result<String> {
    let target = std::fs::read_link(node.path(path)).ok();
    let target =
        target.and_then(|target| target.to_str().filter(|text| text.starts_with('/')).map(str::to_owned));
    Ok(node.read(target.as_deref().unwrap_or(path))?.unwrap_or_default())
}

fn plural(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use fake::Fake;
    use host::Output;

    use super::*;

    const CONTROLLER: &str = "from=\"10.88.0.1\" ssh-ed25519 AAAAC3controller controller";

    fn joiner(key_files: &'static str) -> Fake {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        fake.write(
            "/etc/pve/priv/authorized_keys",
            format!("# comment\n{CONTROLLER}\nssh-rsa AAAAnode root@pve2\n"),
        );
        fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAnode root@pve2\n");
        symlink("/etc/pve/priv/authorized_keys", fake.path(AUTHORIZED_KEYS)).unwrap();
        fake.on(move |machine, cmd| {
            let listed = machine.read(DROP_IN);
            let files =
                listed.lines().find_map(|line| line.strip_prefix("AuthorizedKeysFile ")).unwrap_or(key_files);
            let stdout = format!("port 22\npermitrootlogin yes\nauthorizedkeysfile {files}\n");
            (cmd.program == "sshd").then_some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    #[test]
    fn keys_of_this_node_are_copied_once_with_their_options() {
        let fake = joiner(".ssh/authorized_keys .ssh/authorized_keys2");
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
    fn a_key_that_was_refused_before_comes_in_front_of_nothing_that_refuses_it() {
        const REFUSAL: &str = "command=\"echo 'Please login as the user \\\"debian\\\"';exit 142\" ssh-ed25519 AAAAC3controller a";
        let fake = joiner(".ssh/authorized_keys .ssh/authorized_keys2");
        fake.write(OWN_KEYS, format!("{REFUSAL}\ncommand=\"backup\" ssh-rsa AAAAbackup b\n"));
        keep_own_keys(&fake.node()).unwrap();
        assert_eq!(
            fake.machine().read(OWN_KEYS),
            format!("command=\"backup\" ssh-rsa AAAAbackup b\n{CONTROLLER}\n")
        );
    }

    #[test]
    fn a_key_that_only_runs_a_command_for_the_cluster_is_kept_where_it_lets_in() {
        let fake = joiner(".ssh/authorized_keys .ssh/authorized_keys2");
        let kept = |others: &str| {
            let _ = std::fs::remove_file(fake.path(OWN_KEYS));
            keep_keys_but(&fake.node(), others).unwrap();
            fake.machine().read(OWN_KEYS)
        };
        assert_eq!(kept("command=\"backup\" ssh-ed25519 AAAAC3controller b\n"), format!("{CONTROLLER}\n"));
        assert_eq!(kept("ssh-ed25519 AAAAC3controller b\n"), "");
    }

    #[test]
    fn an_sshd_that_does_not_read_the_second_file_is_made_to() {
        let fake = joiner(".ssh/authorized_keys");
        let node = fake.node();
        keep_own_keys(&node).unwrap();
        let text = node.read(DROP_IN).unwrap().unwrap();
        assert!(text.ends_with("AuthorizedKeysFile .ssh/authorized_keys .ssh/authorized_keys2\n"), "{text}");
        assert!(fake.calls().contains(&"systemctl try-reload-or-restart ssh".to_owned()));
    }

    #[test]
    fn a_join_does_not_begin_where_sshd_ignores_the_drop_in() {
        let fake = joiner(".ssh/authorized_keys");
        let stdout = "authorizedkeysfile .ssh/authorized_keys\n";
        fake.on(move |_, cmd| {
            let output = Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() };
            (cmd.program == "sshd").then_some(Ok(output))
        });
        let node = fake.node();
        // The second time as the first: keys that lay in a file that sshd ignores would be no way in.
        for _ in 0..2 {
            let error = keep_own_keys(&node).unwrap_err().to_string();
            assert!(error.contains("root loses its access"), "{error}");
            assert!(!node.exists(DROP_IN));
        }
        node.write(OWN_KEYS, format!("{CONTROLLER}\n").as_bytes(), FileMode::Private).unwrap();
        assert!(keep_own_keys(&node).is_err());
    }
}
