//! Finds and revokes the public keys that can log in as root on this node, in every file that sshd reads
//! (sshd_config(5), `AuthorizedKeysFile`). Keys are compared by their base64 text, so options and comments make no
//! difference. The cluster's shared file is only read here, because writing it requires a cluster lock.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use formats::root_keys::{self, SHARED};
use formats::user_config::{self, UserConfig};
use host::{Cmd, Node};

use crate::{ssh_keys, sshd};

/// Proxmox VE merges this file into the shared one on the next `pvecm updatecerts` (PVE/Cluster/Setup.pm, `ssh_merge_keys`).
const PENDING_MERGE: &str = "/root/.ssh/authorized_keys.org";
/// The maximum number of symbolic links to follow, which is the same as in Linux (path_resolution(7)).
const MAX_LINKS: usize = 40;
const TIMEOUT: Duration = Duration::from_secs(10);

/// The files that authorise root's logins on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFiles {
    /// The paths with symbolic links resolved, including the shared file. Some of them may not exist.
    pub paths: BTreeSet<String>,
    /// One message for each reason why sshd may accept keys that are not in these files.
    pub unverified: BTreeSet<String>,
}

/// The result of [`revoke`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocation {
    /// Files from which a key was removed.
    pub changed: Vec<String>,
    /// Files that still authorise one of the keys, each with the reason.
    pub remaining: Vec<String>,
    /// See [`KeyFiles::unverified`].
    pub unverified: Vec<String>,
}

/// Lists the key files. `Match` blocks are evaluated for logins from this node's own address and from each of
/// `sources`. The default files are always included, because a later join or a change to sshd's configuration activates
/// them.
pub fn key_files(node: &Node, sources: &[String]) -> anyhow::Result<KeyFiles> {
    let mut files = KeyFiles::default();
    let mut patterns =
        BTreeSet::from([SHARED, sshd::AUTHORIZED_KEYS, sshd::OWN_KEYS, PENDING_MERGE].map(str::to_owned));
    let own_address = sshd::own_address(node);
    for source in sources.iter().chain([&own_address]).collect::<BTreeSet<_>>() {
        match sshd::settings(node, source, &own_address) {
            Ok(Some(settings)) => {
                patterns.extend(settings.root_key_files());
                let command = settings.key_command.iter();
                files.unverified.extend(
                    command.map(|command| {
                        format!("sshd also accepts keys from AuthorizedKeysCommand {command}")
                    }),
                );
            }
            Ok(None) => {}
            Err(error) => files.unverified.extend([format!("{error:#}")]),
        }
    }
    for pattern in &patterns {
        files.paths.extend(expand_wildcards(node, pattern)?.iter().map(|path| resolve_links(node, path)));
    }
    Ok(files)
}

impl KeyFiles {
    /// Returns the path and content of each file.
    pub fn contents(&self, node: &Node) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
        self.paths.iter().map(|path| Ok((path.clone(), read(node, path)?))).collect()
    }

    /// Returns an entry for every line that contains a key.
    pub fn entries(&self, node: &Node) -> anyhow::Result<Vec<Entry>> {
        let (mut entries, domain) = (Vec::new(), own_domain(node)?);
        for (path, content) in self.contents(node)? {
            entries.extend(String::from_utf8_lossy(&content).lines().filter_map(|line| {
                let (key, comment) = (root_keys::key_of(line)?, root_keys::comment_of(line)?);
                // The comment may have a node's fully qualified name. Only this node's domain is stripped, because the
                // same name in another domain is a different host.
                let without_domain = domain.as_ref().and_then(|domain| comment.strip_suffix(domain.as_str()));
                let comment = without_domain
                    .filter(|without_domain| without_domain.starts_with("root@"))
                    .unwrap_or(comment);
                Some(Entry { path: path.clone(), key: key.to_owned(), comment: comment.to_owned() })
            }));
        }
        Ok(entries)
    }

    /// Lists the files that authorise one of these keys, without changing them.
    pub fn authorising(&self, node: &Node, keys: &[String]) -> anyhow::Result<Vec<String>> {
        let entries = self.entries(node)?.into_iter().filter(|entry| keys.contains(&entry.key));
        Ok(Vec::from_iter(entries.map(|entry| entry.path).collect::<BTreeSet<_>>()))
    }

    /// Lists the keys that have the comment `root@NAME` in one of these files.
    pub fn keys_of_node(&self, node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
        let entries = self.entries(node)?.into_iter().filter(|entry| entry.host() == Some(name));
        Ok(Vec::from_iter(entries.map(|entry| entry.key).collect::<BTreeSet<_>>()))
    }
}

/// Returns this node's domain from /etc/hosts, including the leading dot.
fn own_domain(node: &Node) -> anyhow::Result<Option<String>> {
    let (own_name, hosts) =
        (crate::names::own_name(node)?, node.read_bytes("/etc/hosts")?.unwrap_or_default());
    let hosts = String::from_utf8_lossy(&hosts);
    let mut fields =
        hosts.lines().flat_map(|line| line.split('#').next().unwrap_or_default().split_whitespace());
    Ok(fields
        .find_map(|token| token.strip_prefix(own_name.as_str()).filter(|rest| rest.starts_with('.')))
        .map(str::to_owned))
}

/// A line that authorises a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The path of the file that contains the line.
    pub path: String,
    /// The key, in base64.
    pub key: String,
    /// The comment, which may be empty. This node's domain is removed from `root@HOST`.
    pub comment: String,
}

impl Entry {
    /// The host on which root generated the key, according to the comment.
    pub fn host(&self) -> Option<&str> {
        self.comment.strip_prefix("root@")
    }

    /// The fingerprint, as `ssh-keygen -l` prints it; `None` if the key is not valid base64.
    pub fn fingerprint(&self) -> Option<String> {
        ssh_keys::fingerprint_of(&self.key)
    }
}

/// Returns the content of a key file without these keys. The other lines are preserved exactly, whatever their
/// encoding.
pub fn without_keys(content: &[u8], keys: &[String]) -> Vec<u8> {
    let lines = content.split_inclusive(|byte| *byte == b'\n');
    lines
        .filter(|line| !root_keys::authorises(&String::from_utf8_lossy(line), keys))
        .flatten()
        .copied()
        .collect()
}

/// Returns the fingerprints of root's own keys on the node `name`: the key that Proxmox VE shares, whatever its
/// comment, and any others that were generated on this node. Other `*.pub` files are ignored, because they may belong
/// to an administrator.
pub fn own_fingerprints(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let mut fingerprints = Vec::new();
    for file in node.list("/root/.ssh")?.iter().filter(|file| file.ends_with(".pub")) {
        let line = node.read(&format!("/root/.ssh/{file}"))?.unwrap_or_default();
        let host = root_keys::comment_of(&line).and_then(|comment| comment.strip_prefix("root@"));
        if file == "id_rsa.pub" || host.and_then(|host| host.split('.').next()) == Some(name) {
            fingerprints.extend(root_keys::key_of(&line).and_then(ssh_keys::fingerprint_of));
        }
    }
    Ok(fingerprints)
}

/// Returns the fingerprint of the key with which root opened a connection (ssh(1), `SSH_CONNECTION`), if sshd has
/// logged it.
pub fn login_fingerprint(node: &Node, connection: &str) -> Option<String> {
    let mut fields = connection.split_whitespace();
    let login = format!("Accepted publickey for root from {} port {} ", fields.next()?, fields.next()?);
    let pattern = format!("--grep={}", regex::escape(&login));
    let args =
        ["--boot", "--output=cat", "--lines=1", "--identifier=sshd", "--identifier=sshd-session", &pattern];
    let log = node.run(&Cmd::new("journalctl", args, TIMEOUT)).ok()?.stdout;
    log.split_whitespace().find(|token| token.starts_with("SHA256:")).map(str::to_owned)
}

/// Returns the reason, if any, why root@pam cannot log in to the API with either a password or a ticket.
pub fn api_problem(node: &Node) -> anyhow::Result<Option<&'static str>> {
    let now = node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    Ok(UserConfig::parse(&node.read(user_config::PATH)?.unwrap_or_default()).root_login_problem(now))
}

/// Removes these keys from all files except the shared one, then reads all files again to verify the result. A file
/// that cannot be written is reported, and the other files are still cleaned.
pub fn revoke(node: &Node, keys: &[String], sources: &[String]) -> anyhow::Result<Revocation> {
    let files = key_files(node, sources)?;
    let mut revocation =
        Revocation { unverified: Vec::from_iter(files.unverified.clone()), ..Revocation::default() };
    let mut failures = Vec::new();
    for path in files.authorising(node, keys)?.into_iter().filter(|path| path != SHARED) {
        match node.rewrite(&path, &without_keys(&read(node, &path)?, keys)) {
            Ok(_) => revocation.changed.push(path),
            Err(error) => failures.push((path, error)),
        }
    }
    for path in files.authorising(node, keys)? {
        revocation.remaining.push(match failures.iter().find(|(other, _)| *other == path) {
            Some((_, error)) => format!("{path} ({})", error.root_cause()),
            None => path,
        });
    }
    Ok(revocation)
}

fn read(node: &Node, path: &str) -> anyhow::Result<Vec<u8>> {
    let content = match path.starts_with("/etc/pve/") {
        true => node.pmxcfs().read_bytes(path)?,
        false if node.files().is_file(path) => node.read_bytes(path)?,
        false => None,
    };
    Ok(content.unwrap_or_default())
}

/// Returns the paths that match a pattern. Since OpenSSH 10.0, `AuthorizedKeysFile` may contain glob(7) wildcards.
fn expand_wildcards(node: &Node, pattern: &str) -> anyhow::Result<Vec<String>> {
    let mut paths = vec![String::new()];
    for component in pattern.split('/').filter(|component| !component.is_empty()) {
        let wildcard = wildcard(component);
        let mut extended = Vec::new();
        for parent in &paths {
            let Some(wildcard) = &wildcard else {
                extended.push(format!("{parent}/{component}"));
                continue;
            };
            let names = node.list(&format!("{parent}/"))?.into_iter();
            let visible = names.filter(|name| component.starts_with('.') || !name.starts_with('.'));
            extended.extend(
                visible.filter(|name| wildcard.is_match(name)).map(|name| format!("{parent}/{name}")),
            );
        }
        paths = extended;
    }
    Ok(paths)
}

/// Converts one path component to a regular expression. Returns `None` if it has no wildcards.
fn wildcard(component: &str) -> Option<regex::Regex> {
    if !component.contains(['*', '?', '[']) {
        return None;
    }
    let translated = component.replace("[!", "[^");
    let translated = translated.chars().map(|character| match character {
        '*' => ".*".to_owned(),
        '?' => ".".to_owned(),
        '[' | ']' | '^' | '-' => character.to_string(),
        _ => regex::escape(&character.to_string()),
    });
    regex::Regex::new(&format!("^{}$", translated.collect::<String>())).ok()
}

/// Resolves symbolic links, so that rewriting the file does not replace a link. Absolute targets are interpreted
/// relative to the node's root directory.
fn resolve_links(node: &Node, path: &str) -> String {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(target) = node.files().read_link(&path) else { break };
        let mut resolved = PathBuf::new();
        for component in Path::new(&path).with_file_name("").join(target).components() {
            match component {
                Component::ParentDir => drop(resolved.pop()),
                other => resolved.push(other),
            }
        }
        path = resolved.to_string_lossy().into_owned();
    }
    node.canonicalize(&path).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use fake::Fake;
    use host::Output;

    use super::*;

    const ADMIN: &str = "ssh-ed25519 AAAAadmin admin@desk\n";

    fn with_sshd(settings: &'static str) -> Fake {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        fake.write(SHARED, ADMIN);
        fake.on(move |_, cmd| {
            let output = Output { code: Some(0), stdout: settings.to_owned(), stderr: String::new() };
            (cmd.program == "sshd").then_some(Ok(output))
        });
        fake
    }

    fn revoke_test_key(fake: &Fake) -> Revocation {
        revoke(&fake.node(), &["AAAAgone".to_owned()], &[]).unwrap()
    }

    #[test]
    fn key_is_revoked_in_every_file_regardless_of_options_and_comment() {
        let fake =
            with_sshd("authorizedkeysfile .ssh/authorized_keys /etc/ssh/keys/%u %h/.ssh/keys.d/*.pub\n");
        let files = [
            ("/etc/ssh/keys/root", "cert-authority ssh-rsa AAAAgone"),
            (sshd::AUTHORIZED_KEYS, "ssh-rsa AAAAgone root@pve4"),
            (PENDING_MERGE, "  ssh-rsa\tAAAAgone\r"),
            (sshd::OWN_KEYS, "from=\"10.0.0.4\",command=\"a b\" ssh-rsa AAAAgone backup"),
            ("/root/.ssh/keys.d/old.pub", "rsa-sha2-512 AAAAgone old"),
        ];
        let other_lines = format!("# ssh-rsa AAAAgone\n{ADMIN}ssh-rsa AAAAgone2 AAAAgone\n");
        for (path, line) in files {
            fake.write(path, format!("{line}\n{other_lines}{line}"));
        }
        let changed = Vec::from(files.map(|(path, _)| path.to_owned()));
        assert_eq!(revoke_test_key(&fake), Revocation { changed, ..Revocation::default() });
        for (path, _) in files {
            assert_eq!(fake.machine().read(path), other_lines, "{path}");
        }
        assert_eq!(revoke_test_key(&fake), Revocation::default());
    }

    #[test]
    fn symlinks_are_kept_and_the_shared_file_is_only_reported() {
        let fake = with_sshd("authorizedkeysfile .ssh/authorized_keys .ssh/authorized_keys2\n");
        fake.write(SHARED, "ssh-rsa AAAAgone root@pve4\n");
        fake.write("/root/keys", "ssh-rsa AAAAgone copy\n");
        fake.write("/root/.ssh/config", "");
        symlink(SHARED, fake.path(sshd::AUTHORIZED_KEYS)).unwrap();
        symlink("../keys", fake.path(sshd::OWN_KEYS)).unwrap();
        let node = fake.node();
        assert_eq!(key_files(&node, &[]).unwrap().keys_of_node(&node, "pve4").unwrap(), ["AAAAgone"]);
        let revocation = revoke_test_key(&fake);
        assert_eq!(
            (revocation.changed, revocation.remaining),
            (vec!["/root/keys".into()], vec![SHARED.into()])
        );
        assert!(fake.path(sshd::AUTHORIZED_KEYS).is_symlink() && fake.path(sshd::OWN_KEYS).is_symlink());
    }

    #[test]
    fn node_key_is_recognised_by_its_full_name_only_in_the_same_domain() {
        let fake = with_sshd("");
        fake.write("/etc/hosts", "10.88.0.12 pve2.a.test pve2\n");
        fake.write(SHARED, "ssh-rsa AAAAgone root@pve4.a.test\nssh-rsa AAAAother root@pve4.b.test\n");
        let node = fake.node();
        assert_eq!(key_files(&node, &[]).unwrap().keys_of_node(&node, "pve4").unwrap(), ["AAAAgone"]);
    }

    #[test]
    fn key_command_is_reported_as_unverified() {
        assert_eq!(revoke_test_key(&with_sshd("authorizedkeyscommand none\n")), Revocation::default());
        assert_eq!(
            revoke_test_key(&with_sshd("authorizedkeyscommand /usr/bin/keys %u\n")).unverified,
            ["sshd also accepts keys from AuthorizedKeysCommand /usr/bin/keys %u"]
        );
    }

    #[test]
    fn own_keys_exclude_keys_that_were_copied_to_the_node() {
        let fake = with_sshd("");
        fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAnode root@template\n");
        fake.write("/root/.ssh/sync.pub", "ssh-ed25519 AAAAsync root@pve2.example.com\n");
        fake.write("/root/.ssh/admin.pub", "ssh-ed25519 AAAAdesk root@desk\n");
        let expected = ["AAAAnode", "AAAAsync"].map(|key| ssh_keys::fingerprint_of(key).unwrap());
        assert_eq!(own_fingerprints(&fake.node(), "pve2").unwrap(), expected);
    }
}
