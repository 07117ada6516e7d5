//! Lines of authorized_keys as sshd reads them (sshd(8), AUTHORIZED_KEYS FILE FORMAT): which key lets root in, and which only
//! runs the command of its line. Pure: reads and writes no file.
//!
//! sshd takes the first line of a key, file after file; one that `from=` or `expiry-time=` keeps out is passed over. PVE makes
//! root's first file the cluster's, so a command there shadows a line of the same key in a file of the node's own.

use std::collections::BTreeSet;

/// The cluster's file, which root's own is a link to on every member.
pub const SHARED: &str = "/etc/pve/priv/authorized_keys";
/// The comment of a join token's line begins so, and ends with the token's id.
pub const TOKEN_MARK: &str = "sddc-pve-token-";
/// Characters of a token's id.
pub const TOKEN_ID_LENGTH: usize = 10;

/// A line that authorises a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyLine<'a> {
    /// Its number, from 1.
    pub number: u32,
    /// The key, in base64.
    pub key: &'a str,
    /// The line, without blanks around it.
    pub text: &'a str,
    /// The command that it runs whatever is asked for, as it is quoted.
    pub command: Option<&'a str>,
}

impl KeyLine<'_> {
    /// Whether cloud-init wrote it for root because of `disable_root` (cloudinit/ssh_util.py, `DISABLE_USER_OPTS`): it only
    /// says whom to log in as.
    pub fn is_cloud_init_refusal(&self) -> bool {
        self.command.is_some_and(|command| command.starts_with("echo 'Please login as the user "))
    }
}

/// The lines that count: the first of each key.
pub fn lines(text: &str) -> Vec<KeyLine<'_>> {
    let mut found: Vec<KeyLine<'_>> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        if let Some(line) = parse(number, line.trim())
            && !found.iter().any(|known| known.key == line.key)
        {
            found.push(line);
        }
    }
    found
}

/// Lines of the shared file that keep a key from letting in which does so by the node's own.
pub fn shadowing<'a>(shared: &'a str, own: &str) -> Vec<KeyLine<'a>> {
    let own = lines(own);
    let lets_in = |key: &str| own.iter().any(|line| line.key == key && line.command.is_none());
    let mut found = lines(shared);
    found.retain(|line| line.command.is_some() && lets_in(line.key));
    found
}

/// The key of a line in base64, whatever its options and comment. Unlike [`lines`], this includes `cert-authority` lines, since
/// the holder of such a key can sign a certificate for root.
pub fn key_of(line: &str) -> Option<&str> {
    options_and_key(line.trim()).map(|(_, key)| key)
}

/// The comment of a line with a key. ssh-keygen's default is `USER@HOST`.
pub fn comment_of(line: &str) -> Option<&str> {
    line.split_once(key_of(line)?).map(|(_, comment)| comment.trim())
}

fn options_and_key(text: &str) -> Option<(&str, &str)> {
    if text.starts_with('#') {
        return None;
    }
    let (options, rest) = match is_algorithm(text) {
        true => ("", text),
        false => split_unquoted(text, b" \t"),
    };
    let mut words = rest.split_whitespace();
    let key = words.next().filter(|word| is_algorithm(word)).and_then(|_| words.next())?;
    Some((options, key))
}

fn parse(number: u32, text: &str) -> Option<KeyLine<'_>> {
    let (options, key) = options_and_key(text)?;
    let (mut command, mut left) = (None, options);
    while !left.is_empty() {
        let (option, others) = split_unquoted(left, b",");
        // A certificate's authority lets in whom it has signed, not who has its key.
        if option.eq_ignore_ascii_case("cert-authority") {
            return None;
        }
        if let Some((name, value)) = option.split_once('=')
            && name.eq_ignore_ascii_case("command")
        {
            let quoted = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            command = Some(quoted.unwrap_or(value));
        }
        left = others;
    }
    Some(KeyLine { number, key, text, command })
}

fn is_algorithm(text: &str) -> bool {
    ["ssh-", "ecdsa-", "sk-", "rsa-sha2-"].iter().any(|beginning| text.starts_with(beginning))
}

/// What stands before and behind the first of these bytes that no quotation marks surround.
fn split_unquoted<'a>(text: &'a str, separators: &[u8]) -> (&'a str, &'a str) {
    let (mut is_quoted, mut before) = (false, 0);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'"' if before != b'\\' => is_quoted = !is_quoted,
            _ if !is_quoted && separators.contains(&byte) => return (&text[..at], &text[at + 1..]),
            _ => {}
        }
        before = byte;
    }
    (text, "")
}

/// Comments of the keys among these authorised ones that are of nodes which the cluster does not list any more. PVE's own keys end
/// with root@NODE (PVE/Cluster/Setup.pm, `ssh_merge_keys`), and so does that of an administrator who is root on his machine:
/// `ever` has the names of all that were nodes.
pub fn keys_of_former_nodes(keys: &str, listed: &BTreeSet<&str>, ever: &BTreeSet<String>) -> Vec<String> {
    let comments =
        keys.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_whitespace().last());
    let of_former = comments.filter(|comment| {
        comment.strip_prefix("root@").is_some_and(|name| !listed.contains(name) && ever.contains(name))
    });
    let mut found: Vec<String> = of_former.map(str::to_owned).collect();
    found.dedup();
    found
}

/// Whether a line is the key of root on a node as PVE shares it (PVE/Cluster/Setup.pm, `ssh_merge_keys`): type, key and
/// `root@NODE`, nothing else. Whoever wrote options before it wrote the line himself.
pub fn is_of_node(line: &str, name: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    matches!(words[..], [algorithm, _, comment]
        if (algorithm.starts_with("ssh-") || algorithm.starts_with("ecdsa-")) && comment.strip_prefix("root@") == Some(name))
}

/// Whether a line is of a token.
pub fn is_token(line: &str) -> bool {
    token_id(line).is_some()
}

/// The id of the token that a line is of.
pub fn token_id(line: &str) -> Option<&str> {
    let id = line.split_whitespace().last()?.strip_prefix(TOKEN_MARK)?;
    is_token_id(id).then_some(id)
}

/// Whether a text may be a token's id.
pub fn is_token_id(text: &str) -> bool {
    text.len() == TOKEN_ID_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As cloud-init 25.1 of Debian 13 writes it.
    const REFUSAL: &str = "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,command=\"echo 'Please login as the user \
                           \\\"debian\\\" rather than the user \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAadmin admin@desk";

    #[test]
    fn a_line_has_a_key_and_perhaps_a_command() {
        let one = |text| lines(text).first().map(|line| (line.key, line.command));
        assert_eq!(one("ssh-ed25519 AAAAadmin admin@desk"), Some(("AAAAadmin", None)));
        assert_eq!(one("from=\"10.0.0.1,10.0.0.2\",no-pty ssh-rsa AAAAr"), Some(("AAAAr", None)));
        let rsync = "restrict,Command=\"rrsync -ro \\\"/srv, old\\\"\",from=\"10.0.0.1\"  ecdsa-sha2-nistp256 AAAAe backup";
        assert_eq!(one(rsync), Some(("AAAAe", Some("rrsync -ro \\\"/srv, old\\\""))));
        for none in
            ["", "# ssh-rsa AAAA", "cert-authority ssh-rsa AAAAca", "nonsense", "command=\"x ssh-rsa AAAA"]
        {
            assert_eq!(one(none), None, "{none}");
        }
    }

    #[test]
    fn only_cloud_inits_own_words_are_its_refusal() {
        assert!(lines(REFUSAL)[0].is_cloud_init_refusal());
        let other = REFUSAL.replace("echo 'Please login as the user", "/usr/local/bin/log-in-as");
        assert!(!lines(&other)[0].is_cloud_init_refusal());
        assert!(!lines("ssh-ed25519 AAAAadmin Please login as the user")[0].is_cloud_init_refusal());
    }

    #[test]
    fn a_command_shadows_a_key_that_lets_in_by_a_later_file() {
        let shared = format!(
            "# ours\n{REFUSAL}\ncommand=\"backup\" ssh-rsa AAAAbackup\nssh-rsa AAAAboth\ncommand=\"x\" ssh-rsa AAAAboth\n"
        );
        let numbers =
            |own: &str| -> Vec<u32> { shadowing(&shared, own).iter().map(|line| line.number).collect() };
        assert_eq!(numbers("ssh-ed25519 AAAAadmin me\nssh-rsa AAAAbackup\nssh-rsa AAAAboth\n"), [2, 3]);
        assert_eq!(
            numbers(&format!("{REFUSAL}\nssh-ed25519 AAAAadmin me\n")),
            Vec::<u32>::new(),
            "it did not let in before"
        );
        assert_eq!(numbers("ssh-rsa AAAAother\n"), Vec::<u32>::new());
    }

    #[test]
    fn a_nodes_key_is_known_by_its_whole_line() {
        assert!(is_of_node("ssh-rsa AAAA root@pve4", "pve4"));
        for other in [
            "ssh-rsa AAAA root@pve41",
            "ssh-rsa AAAA admin@pve4",
            "ssh-rsa AAAA pve4",
            "# ssh-rsa root@pve4",
            "from=\"10.0.0.1\" ssh-rsa AAAA root@pve4",
            "ssh-rsa AAAA laptop of root@pve4",
        ] {
            assert!(!is_of_node(other, "pve4"), "{other}");
        }
    }
}
