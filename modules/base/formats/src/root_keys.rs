//! Parses authorized_keys the way sshd does (sshd(8), AUTHORIZED_KEYS FILE FORMAT), to determine which keys allow root
//! to log in and which are restricted to a forced command.
//!
//! sshd searches the files in order and uses the first line for a key, skipping lines excluded by `from=` or
//! `expiry-time=`. Proxmox VE links root's first file to the cluster-wide one, so a forced command there shadows a line
//! for the same key in a local file.

use std::collections::BTreeSet;

/// The path of the cluster-wide file, which root's authorized_keys links to on every member.
pub const SHARED: &str = "/etc/pve/priv/authorized_keys";
/// The prefix of the comment on a join token's line. It is followed by the token ID.
pub const TOKEN_COMMENT_PREFIX: &str = "sddc-pve-token-";
/// The number of characters in a token ID.
pub const TOKEN_ID_LENGTH: usize = 10;

/// A line that authorises a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyLine<'a> {
    /// The line number, starting at 1.
    pub number: u32,
    /// The key in Base64.
    pub key: &'a str,
    /// The line without leading and trailing whitespace.
    pub text: &'a str,
    /// The forced command, as written between the quotes. It runs regardless of what the client requests.
    pub command: Option<&'a str>,
}

impl KeyLine<'_> {
    /// Returns whether cloud-init wrote this line for root because of `disable_root` (cloudinit/ssh_util.py,
    /// `DISABLE_USER_OPTS`). Its command only prints which user to log in as.
    pub fn is_cloud_init_disable_root(&self) -> bool {
        self.command.is_some_and(|command| command.starts_with("echo 'Please login as the user "))
    }
}

/// Returns the first line for each key, which is the one that takes effect.
pub fn effective_lines(text: &str) -> Vec<KeyLine<'_>> {
    let mut key_lines: Vec<KeyLine<'_>> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        if let Some(line) = parse(number, line.trim())
            && !key_lines.iter().any(|earlier| earlier.key == line.key)
        {
            key_lines.push(line);
        }
    }
    key_lines
}

/// Returns the lines of the shared file whose forced command shadows a key that the local file allows to log in.
pub fn shadowing<'a>(shared: &'a str, local: &str) -> Vec<KeyLine<'a>> {
    let local = effective_lines(local);
    let allows_login = |key: &str| local.iter().any(|line| line.key == key && line.command.is_none());
    let mut key_lines = effective_lines(shared);
    key_lines.retain(|line| line.command.is_some() && allows_login(line.key));
    key_lines
}

/// Returns the Base64 key of a line, regardless of its options and comment. Unlike [`effective_lines`], this includes
/// `cert-authority` lines, because the holder of such a key can sign a certificate for root.
pub fn key_of(line: &str) -> Option<&str> {
    options_and_key(line.trim()).map(|(_, key)| key)
}

/// Whether a line of a key file authorises one of these keys.
pub fn authorises(line: &str, keys: &[String]) -> bool {
    key_of(line).is_some_and(|key| keys.iter().any(|other| other == key))
}

/// Returns the comment of a key line. ssh-keygen uses `USER@HOST` by default.
pub fn comment_of(line: &str) -> Option<&str> {
    line.split_once(key_of(line)?).map(|(_, comment)| comment.trim())
}

fn options_and_key(text: &str) -> Option<(&str, &str)> {
    if text.starts_with('#') {
        return None;
    }
    let (options, rest) = if is_algorithm(text) { ("", text) } else { split_unquoted(text, b" \t") };
    let mut fields = rest.split_whitespace();
    let key = fields.next().filter(|field| is_algorithm(field)).and_then(|_| fields.next())?;
    Some((options, key))
}

fn parse(number: u32, text: &str) -> Option<KeyLine<'_>> {
    let (options, key) = options_and_key(text)?;
    let (mut command, mut remaining) = (None, options);
    while !remaining.is_empty() {
        let (option, tail) = split_unquoted(remaining, b",");
        // A CA line authorises the certificates that the key has signed, not the key itself.
        if option.eq_ignore_ascii_case("cert-authority") {
            return None;
        }
        if let Some((name, value)) = option.split_once('=')
            && name.eq_ignore_ascii_case("command")
        {
            let quoted = value.strip_circumfix('"', '"');
            command = Some(quoted.unwrap_or(value));
        }
        remaining = tail;
    }
    Some(KeyLine { number, key, text, command })
}

fn is_algorithm(text: &str) -> bool {
    ["ssh-", "ecdsa-", "sk-", "rsa-sha2-"].iter().any(|prefix| text.starts_with(prefix))
}

/// Splits `text` at the first separator that is not inside double quotes.
fn split_unquoted<'a>(text: &'a str, separators: &[u8]) -> (&'a str, &'a str) {
    let (mut is_quoted, mut previous) = (false, 0);
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            b'"' if previous != b'\\' => is_quoted = !is_quoted,
            _ if !is_quoted && separators.contains(&byte) => return (&text[..index], &text[index + 1..]),
            _ => {}
        }
        previous = byte;
    }
    (text, "")
}

/// Returns the comments of the authorised keys that belong to nodes which are no longer in the cluster.
///
/// The keys that Proxmox VE adds end with root@NODE (PVE/Cluster/Setup.pm, `ssh_merge_keys`), but so does the key of an
/// administrator who works as root on another host. To tell them apart, `known_nodes` holds the names of all nodes that
/// have ever been members.
pub fn keys_of_former_nodes(
    keys: &str,
    current_nodes: &BTreeSet<&str>,
    known_nodes: &BTreeSet<String>,
) -> Vec<String> {
    let comments =
        keys.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_whitespace().last());
    let former = comments.filter(|comment| {
        comment
            .strip_prefix("root@")
            .is_some_and(|name| !current_nodes.contains(name) && known_nodes.contains(name))
    });
    let mut stale_comments: Vec<String> = former.map(str::to_owned).collect();
    stale_comments.dedup();
    stale_comments
}

/// Returns whether a line is a node's root key as shared by Proxmox VE (PVE/Cluster/Setup.pm, `ssh_merge_keys`): the
/// type, the key, `root@NODE` and nothing else. A line with options was written by an administrator.
pub fn is_node_key(line: &str, name: &str) -> bool {
    let fields: Vec<&str> = line.split_whitespace().collect();
    matches!(fields[..], [algorithm, _, comment]
        if (algorithm.starts_with("ssh-") || algorithm.starts_with("ecdsa-")) && comment.strip_prefix("root@") == Some(name))
}

/// Returns whether a line belongs to a join token.
pub fn is_token(line: &str) -> bool {
    token_id(line).is_some()
}

/// Returns the ID of the join token that a line belongs to.
pub fn token_id(line: &str) -> Option<&str> {
    let id = line.split_whitespace().last()?.strip_prefix(TOKEN_COMMENT_PREFIX)?;
    is_token_id(id).then_some(id)
}

/// Returns whether `text` is a well-formed token ID.
pub fn is_token_id(text: &str) -> bool {
    text.len() == TOKEN_ID_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The line as written by cloud-init 25.1 on Debian 13.
    const DISABLE_ROOT_LINE: &str = "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,command=\"echo 'Please login as the user \
                           \\\"debian\\\" rather than the user \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAadmin admin@desk";

    #[test]
    fn line_has_a_key_and_an_optional_forced_command() {
        let parse_first = |text| effective_lines(text).first().map(|line| (line.key, line.command));
        assert_eq!(parse_first("ssh-ed25519 AAAAadmin admin@desk"), Some(("AAAAadmin", None)));
        assert_eq!(parse_first("from=\"10.0.0.1,10.0.0.2\",no-pty ssh-rsa AAAAr"), Some(("AAAAr", None)));
        let rsync = "restrict,Command=\"rrsync -ro \\\"/srv, old\\\"\",from=\"10.0.0.1\"  ecdsa-sha2-nistp256 AAAAe backup";
        assert_eq!(parse_first(rsync), Some(("AAAAe", Some("rrsync -ro \\\"/srv, old\\\""))));
        for invalid in
            ["", "# ssh-rsa AAAA", "cert-authority ssh-rsa AAAAca", "nonsense", "command=\"x ssh-rsa AAAA"]
        {
            assert_eq!(parse_first(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn only_the_exact_cloud_init_command_is_recognised_as_disable_root() {
        assert!(effective_lines(DISABLE_ROOT_LINE)[0].is_cloud_init_disable_root());
        let modified =
            DISABLE_ROOT_LINE.replace("echo 'Please login as the user", "/usr/local/bin/log-in-as");
        assert!(!effective_lines(&modified)[0].is_cloud_init_disable_root());
        assert!(
            !effective_lines("ssh-ed25519 AAAAadmin Please login as the user")[0]
                .is_cloud_init_disable_root()
        );
    }

    #[test]
    fn forced_command_shadows_a_key_that_a_later_file_allows() {
        let shared = format!(
            "# ours\n{DISABLE_ROOT_LINE}\ncommand=\"backup\" ssh-rsa AAAAbackup\nssh-rsa AAAAboth\ncommand=\"x\" ssh-rsa AAAAboth\n"
        );
        let numbers =
            |local: &str| -> Vec<u32> { shadowing(&shared, local).iter().map(|line| line.number).collect() };
        assert_eq!(numbers("ssh-ed25519 AAAAadmin me\nssh-rsa AAAAbackup\nssh-rsa AAAAboth\n"), [2, 3]);
        assert_eq!(
            numbers(&format!("{DISABLE_ROOT_LINE}\nssh-ed25519 AAAAadmin me\n")),
            Vec::<u32>::new(),
            "the local file did not allow this key to log in either"
        );
        assert_eq!(numbers("ssh-rsa AAAAother\n"), Vec::<u32>::new());
    }

    #[test]
    fn node_key_is_recognised_by_its_entire_line() {
        assert!(is_node_key("ssh-rsa AAAA root@pve4", "pve4"));
        for line in [
            "ssh-rsa AAAA root@pve41",
            "ssh-rsa AAAA admin@pve4",
            "ssh-rsa AAAA pve4",
            "# ssh-rsa root@pve4",
            "from=\"10.0.0.1\" ssh-rsa AAAA root@pve4",
            "ssh-rsa AAAA laptop of root@pve4",
        ] {
            assert!(!is_node_key(line, "pve4"), "{line}");
        }
    }
}
