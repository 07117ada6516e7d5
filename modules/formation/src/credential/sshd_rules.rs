//! Predicts whether this member's sshd accepts a token's key and runs its command (sshd_config(5)). A rule that cannot be
//! evaluated here is assumed to permit the login.

use std::net::SocketAddr;
use std::time::Duration;

use formats::corosync_conf::SHARED_CONF;
use formats::network::{Network, addresses_equal};
use formats::root_keys::SHARED;
use host::{Cmd, Node};
use tools::sshd::{AUTHORIZED_KEYS, Settings};

/// A login with a token.
pub(super) struct Login<'a> {
    /// The address of the joining node, if it is known.
    pub(super) source: Option<&'a str>,
    /// The address of this member that the token lists.
    pub(super) destination: &'a str,
}

/// Returns the first reason why the login would fail, with its remedy.
pub(super) fn problem(node: &Node, settings: &Settings, login: &Login<'_>) -> anyhow::Result<Option<String>> {
    if let Some((setting, remedy)) = refusing_setting(node, settings, login)? {
        return Ok(Some(format!("sshd on this member has {setting}, so it would refuse a token: {remedy}")));
    }
    Ok(key_file_problem(node, settings))
}

fn refusing_setting(
    node: &Node,
    settings: &Settings,
    login: &Login<'_>,
) -> anyhow::Result<Option<(String, String)>> {
    const ALLOW_ROOT: &str = "allow root to log in with a key from the other nodes";
    // A token's key has a forced command, so `forced-commands-only` permits it. The host patterns of users are evaluated below.
    let general = Settings { root_login: "yes".to_owned(), denied_users: Vec::new(), ..settings.clone() };
    if let Some(setting) = general.root_lockout() {
        return Ok(Some((setting, ALLOW_ROOT.to_owned())));
    }
    let values = |keyword: &str| settings.values(&keyword.to_ascii_lowercase());
    // `is_refused` is only asked about keywords that have a value.
    let refuses = |keyword: &str, is_refused: &dyn Fn(&[&str]) -> bool| {
        let values = values(keyword);
        (!values.is_empty() && is_refused(&values)).then(|| format!("{keyword} {}", values.join(" ")))
    };
    let groups = if values("AllowGroups").is_empty() && values("DenyGroups").is_empty() {
        String::new()
    } else {
        node.run_ok(&Cmd::new("id", ["-Gn", "root"], Duration::from_secs(10)))?.stdout
    };
    let has_group = |patterns: &[&str]| {
        groups.split_whitespace().any(|group| patterns.iter().any(|pattern| matches_wildcard(pattern, group)))
    };
    let uses_dns = values("UseDNS") == ["yes"];
    let is_root = |pattern: &&str, if_unknown: bool| match pattern.split_once('@') {
        None => matches_wildcard(pattern, "root"),
        Some((user, hosts)) => {
            let source = login.source.filter(|_| !uses_dns);
            matches_wildcard(user, "root") && source.map_or(if_unknown, |source| matches_hosts(hosts, source))
        }
    };
    let lockout = refuses("AllowUsers", &|users| !users.iter().any(|user| is_root(user, true)))
        .or_else(|| refuses("DenyUsers", &|users| users.iter().any(|user| is_root(user, false))))
        .or_else(|| refuses("AllowGroups", &|patterns| !has_group(patterns)))
        .or_else(|| refuses("DenyGroups", &has_group))
        .or_else(|| {
            refuses("AuthenticationMethods", &|lists| {
                !lists.iter().any(|list| ["any", "publickey"].contains(list))
            })
        })
        .or_else(|| refuses("RefuseConnection", &|values| values == ["yes"]));
    if let Some(setting) = lockout {
        return Ok(Some((setting, ALLOW_ROOT.to_owned())));
    }
    let is_set = |values: &[&str]| values != ["none"];
    if let Some(setting) = refuses("ForceCommand", &is_set).or_else(|| refuses("ChrootDirectory", &is_set)) {
        return Ok(Some((
            setting,
            "set it to none for root from the other nodes (Match Address)".to_owned(),
        )));
    }
    let lacks_ed25519 =
        |lists: &[&str]| !lists.iter().flat_map(|list| list.split(',')).any(|name| name == "ssh-ed25519");
    if refuses("PubkeyAcceptedAlgorithms", &lacks_ed25519).is_some() {
        return Ok(Some((
            "PubkeyAcceptedAlgorithms without ssh-ed25519".to_owned(),
            "add that algorithm".to_owned(),
        )));
    }
    let is_other = |text: &&str| {
        text.parse::<SocketAddr>().is_ok_and(|socket| {
            !socket.ip().is_unspecified() && !addresses_equal(&socket.ip().to_string(), login.destination)
        })
    };
    let setting = refuses("ListenAddress", &|addresses| addresses.iter().all(is_other));
    Ok(setting.map(|setting| (setting, format!("let it listen on {} too", login.destination))))
}

/// Returns the reason why sshd does not read the cluster's key file, which holds the keys of tokens.
fn key_file_problem(node: &Node, settings: &Settings) -> Option<String> {
    // A program may look the key up in that file.
    if settings.key_files.is_empty() || settings.key_command.is_some() {
        return None;
    }
    let target = |path: &str| node.files().read_link(path).ok();
    let is_shared =
        |path: &str| path == SHARED || target(path).is_some_and(|target| target.ends_with(&SHARED[1..]));
    let files = settings.root_key_files();
    // Since OpenSSH 10, a path may contain wildcards.
    let is_read = |path: &str| files.iter().any(|pattern| matches_wildcard(pattern, path));
    if is_read(SHARED) || files.iter().any(|file| is_shared(file)) {
        return None;
    }
    if !is_read(AUTHORIZED_KEYS) {
        return Some(format!(
            "sshd on this member has AuthorizedKeysFile {}, so it does not read {SHARED}, which would hold the token's \
             key: add .ssh/authorized_keys to that setting, at least for root",
            settings.key_files.join(" ")
        ));
    }
    match target(AUTHORIZED_KEYS) {
        Some(_) if is_shared(AUTHORIZED_KEYS) => None,
        Some(target) => Some(format!(
            "{AUTHORIZED_KEYS} on this member links to {}, so sshd does not read {SHARED}, which would hold the token's \
             key: add that file to AuthorizedKeysFile",
            target.display()
        )),
        // `pvecm create` replaces a regular file with the link (PVE/Cluster/Setup.pm, `setup_ssh_keys`).
        None if !node.exists(SHARED_CONF) => None,
        None => Some(format!(
            "{AUTHORIZED_KEYS} on this member is not a link to {SHARED}, which would hold the token's key: run \
             sddc.pve.trust, and set \"follow: true\" in any ansible.posix.authorized_key task for root"
        )),
    }
}

/// Matches an address against a list of addresses, networks and wildcards, any of which may be negated.
fn matches_hosts(patterns: &str, address: &str) -> bool {
    let matches = |pattern: &str| match pattern.parse::<Network>() {
        Ok(network) => network.contains(address),
        Err(_) => addresses_equal(pattern, address) || matches_wildcard(pattern, address),
    };
    let (negated, plain): (Vec<&str>, Vec<&str>) =
        patterns.split(',').partition(|pattern| pattern.starts_with('!'));
    plain.into_iter().any(matches) && !negated.into_iter().any(|pattern| matches(&pattern[1..]))
}

fn matches_wildcard(pattern: &str, text: &str) -> bool {
    let expression = regex::escape(pattern).replace(r"\*", ".*").replace(r"\?", ".");
    regex::Regex::new(&format!("^{expression}$")).is_ok_and(|expression| expression.is_match(text))
}

#[cfg(test)]
mod tests {
    use fake::fixtures::fresh_node;

    use super::*;

    fn problem_with(lines: &str) -> Option<String> {
        let fake = fresh_node("pve1", "10.88.0.11");
        fake.answer("id -Gn root", 0, "root wheel\n");
        let login = Login { source: Some("10.88.0.12"), destination: "10.88.0.11" };
        problem(&fake.node(), &tools::sshd::parse(lines), &login).unwrap()
    }

    #[test]
    fn hardened_settings_that_refuse_a_token_are_named() {
        for (lines, setting) in [
            ("authorizedkeysfile /etc/ssh/keys/%u", "AuthorizedKeysFile /etc/ssh/keys/%u"),
            ("allowusers admin\nallowusers root@192.0.2.*", "AllowUsers admin root@192.0.2.*"),
            ("allowusers root@10.88.0.0/24,!10.88.0.12", "AllowUsers"),
            ("denyusers r*@10.88.0.0/24", "DenyUsers"),
            ("allowgroups ssh-users", "AllowGroups ssh-users"),
            ("denygroups wheel", "DenyGroups wheel"),
            ("authenticationmethods publickey,keyboard-interactive", "AuthenticationMethods"),
            ("forcecommand /usr/bin/record", "ForceCommand /usr/bin/record"),
            ("pubkeyacceptedalgorithms rsa-sha2-512,ssh-ed25519-cert-v01@openssh.com", "without ssh-ed25519"),
            ("listenaddress 192.0.2.11:22", "ListenAddress 192.0.2.11:22"),
        ] {
            let problem = problem_with(lines).unwrap_or_default();
            assert!(problem.contains(setting), "{lines}: {problem}");
        }
    }

    #[test]
    fn hardened_settings_that_permit_a_token_are_accepted() {
        for lines in [
            "permitrootlogin forced-commands-only",
            "authorizedkeysfile /etc/ssh/keys/%u %h/.ssh/authorized_keys",
            "authorizedkeysfile /etc/pve/priv/authorized_keys",
            "authorizedkeysfile .ssh/authorized_keys*",
            "allowusers root@192.0.2.1\nallowusers root@10.88.0.0/24",
            "usedns yes\nallowusers root@*.example.org",
            "denyusers root@192.0.2.*",
            "allowgroups whe?l",
            "authenticationmethods publickey,password publickey",
            "forcecommand none\nchrootdirectory none",
            "listenaddress [::]:22\nlistenaddress 0.0.0.0:22",
            "listenaddress 127.0.0.1:22\nlistenaddress 10.88.0.11:22",
        ] {
            assert_eq!(problem_with(lines), None, "{lines}");
        }
    }

    #[test]
    fn copy_of_the_key_file_is_a_problem_only_on_a_member() {
        let fake = fresh_node("pve1", "10.88.0.11");
        std::fs::remove_file(fake.path(AUTHORIZED_KEYS)).unwrap();
        fake.write(AUTHORIZED_KEYS, "");
        let settings = tools::sshd::parse("authorizedkeysfile .ssh/authorized_keys");
        assert_eq!(key_file_problem(&fake.node(), &settings), None);
        fake.write(SHARED_CONF, "");
        assert!(key_file_problem(&fake.node(), &settings).unwrap().contains("is not a link"));
    }
}
