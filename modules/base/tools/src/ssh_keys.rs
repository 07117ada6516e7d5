//! Reads public SSH host keys and their fingerprints, and validates keys that the user supplies. The node's private
//! host keys are never read.

use anyhow::{Context, bail, ensure};
use formats::host_key::{HostKey, fingerprint};
use formats::{base64, pasted_text};
use host::Node;
use zeroize::Zeroizing;

use crate::sshd;

const DIR: &str = "/etc/ssh";
/// The maximum number of lines over which one key may be wrapped. The longest key, RSA with 16384 bits, has 2800
/// characters.
const MAX_KEY_LINES: usize = 64;

/// Returns the node's public host keys, ordered by file name.
pub fn host_keys(node: &Node) -> anyhow::Result<Vec<HostKey>> {
    let mut keys = Vec::new();
    for name in node.list(DIR)? {
        if name.starts_with("ssh_host_") && name.ends_with("_key.pub") {
            keys.extend(node.read(&format!("{DIR}/{name}"))?.as_deref().and_then(parse));
        }
    }
    Ok(keys)
}

/// Parses a line of a `.pub` file. Returns `None` if it is not a public key.
pub fn parse(line: &str) -> Option<HostKey> {
    HostKey::parse(line)
}

/// Returns the host keys that sshd presents with these settings. If none of the configured files exists, all of the
/// node's host keys are considered.
pub fn served_keys(node: &Node, settings: &sshd::Settings) -> anyhow::Result<Vec<HostKey>> {
    let mut keys = Vec::new();
    for file in &settings.host_keys {
        keys.extend(node.read(&format!("{file}.pub"))?.as_deref().and_then(parse));
    }
    if keys.is_empty() {
        keys = host_keys(node)?;
    }
    let offered = &settings.host_key_algorithms;
    keys.retain(|key| {
        // RSA keys are listed under the names of their signature algorithms (RFC 8332).
        let is_algorithm = |name: &String| {
            *name == key.algorithm || key.algorithm == "ssh-rsa" && name.starts_with("rsa-sha2-")
        };
        offered.is_empty() || offered.iter().any(is_algorithm)
    });
    Ok(keys)
}

/// Extracts the host keys to accept from a peer, in the form `<algorithm> <base64>`. The input may come from
/// known_hosts, ssh-keyscan or `.pub` files, with leading host names, trailing comments and line breaks anywhere.
pub fn parse_pins(texts: &[String]) -> anyhow::Result<Vec<String>> {
    let mut pins = Vec::new();
    for text in texts {
        pins.extend(keys_in(text)?);
    }
    ensure!(!pins.is_empty(), "no host key was given, so nothing would be pinned");
    Ok(pins)
}

fn keys_in(text: &str) -> anyhow::Result<Vec<String>> {
    const REMEDY: &str = "specify \"<algorithm> <base64>\", as in /etc/ssh/ssh_host_*_key.pub on the peer";
    ensure!(!text.contains("PRIVATE KEY"), "one of the host keys is a private key: {REMEDY}");
    let text = pasted_text::normalise_lines(text);
    let tokens: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(pasted_text::words)
        .collect();
    for marker in ["@revoked", "@cert-authority"] {
        ensure!(!tokens.contains(&marker), "host key {:?} is marked {marker}: {REMEDY}", text.trim());
    }
    let (mut keys, mut position) = (Vec::new(), 1);
    // Every SSH key starts with the length of a short algorithm name, which base64 encodes as "AAAA".
    while let Some(start) = (position..tokens.len()).find(|index| tokens[*index].starts_with("AAAA")) {
        let max_end = tokens.len().min(start + MAX_KEY_LINES);
        let end = (start + 1..=max_end).find(|end| is_complete(&tokens[start..*end].concat()));
        let key =
            end.and_then(|end| parse(&format!("{} {}", tokens[start - 1], tokens[start..end].concat())));
        let key =
            key.with_context(|| format!("host key {:?} is truncated or altered: {REMEDY}", text.trim()))?;
        keys.push(format!("{} {}", key.algorithm, key.key));
        position = end.unwrap_or(start) + 1;
    }
    if keys.is_empty() && tokens.iter().any(|token| token.starts_with("SHA256:") || token.starts_with("MD5:"))
    {
        bail!("host key {:?} is the fingerprint of a key, not the key itself: {REMEDY}", text.trim());
    }
    ensure!(!keys.is_empty() || tokens.is_empty(), "host key {:?} is not a key: {REMEDY}", text.trim());
    Ok(keys)
}

/// Whether a key is complete. A key consists of length-prefixed strings (RFC 4253, 6.6).
fn is_complete(key: &str) -> bool {
    let Some(blob) = base64::decode(key) else { return false };
    let mut rest = blob.as_slice();
    while let Some((length, remainder)) = rest.split_first_chunk::<4>() {
        let Some(remainder) = remainder.get(u32::from_be_bytes(*length) as usize..) else { return false };
        rest = remainder;
    }
    rest.is_empty() && !blob.is_empty()
}

/// Returns a normalised copy of a private key if the file's encoding or line endings would keep `ssh` from reading it,
/// or `None` if no repair is needed. Fails if `ssh` could not use the key at all.
pub fn repaired_private_key(node: &Node, file: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    let bytes = Zeroizing::new(node.read_bytes(file)?.unwrap_or_default());
    let text = pasted_text::decode(&bytes);
    ensure!(
        !text.contains("PuTTY-User-Key-File"),
        "{file:?} is a PuTTY key, which ssh cannot read; convert it: puttygen {file} -O private-openssh -o \
         {file}.openssh (package putty-tools)"
    );
    ensure!(
        !text.contains("PUBLIC KEY-----") && parse(&text).is_none(),
        "{file:?} contains a public key: specify the file with the private key, which usually has the same name \
         without .pub"
    );
    if !text.contains("PRIVATE KEY-----") {
        return Ok(None);
    }
    // This base64 text is the file header followed by the cipher name "none" (OpenSSH, PROTOCOL.key).
    let is_unencrypted = !text.contains("ENCRYPTED")
        && (!text.contains("OPENSSH") || text.contains("b3BlbnNzaC1rZXktdjEAAAAABG5vbmU"));
    ensure!(
        is_unencrypted,
        "{file:?} has a passphrase, which cannot be entered here; set an empty one: ssh-keygen -p -f {file}"
    );
    let lines = pasted_text::normalise_lines(&text);
    // `ssh` requires a newline after the last line (sshkey.c, MARK_END).
    let repaired = Zeroizing::new(format!("{}\n", lines.trim()));
    Ok((repaired.as_bytes() != bytes.as_slice()).then_some(repaired))
}

/// Returns the fingerprint of a base64-encoded key, or `None` if the encoding is invalid.
pub fn fingerprint_of(key: &str) -> Option<String> {
    base64::decode(key).filter(|blob| !blob.is_empty()).map(|blob| fingerprint(&blob))
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const LINE: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF test\n";

    #[test]
    fn fingerprint_matches_ssh_keygen() {
        let key = parse(LINE).unwrap();
        assert_eq!(key.algorithm, "ssh-ed25519");
        assert_eq!(key.fingerprint, "SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA");
    }

    #[test]
    fn invalid_key_lines_are_not_parsed() {
        assert_eq!(parse(&LINE.replace("ssh-ed25519", "ssh-rsa")), None);
        for line in ["", "ssh-ed25519", "ssh-ed25519 AAAA"] {
            assert_eq!(parse(line), None, "{line:?}");
        }
    }

    #[test]
    fn host_keys_are_pinned_from_every_supported_format() {
        let key = LINE.trim_end().trim_end_matches(" test");
        let wrapped = format!("{}\r\n{}", &LINE[..50], &LINE[50..]);
        for text in [
            key,
            LINE,
            &format!("10.88.0.11 {LINE}"),
            &format!("[fd00::11]:2222,pve1 {LINE}"),
            &format!("|1|JfKTdBh7rNbXkVAQCRp4OQoPfmI=|USECr3SWf1JUPsms5AqfD5QfxkM= {LINE}"),
            &format!("# 10.88.0.11:22 SSH-2.0-OpenSSH_10.0\n10.88.0.11 {LINE}"),
            &format!("\u{feff}- \"{key}\"\r\n"),
            &format!("“{}”", key.replace(' ', "\u{a0}")),
            &wrapped,
        ] {
            assert_eq!(parse_pins(&[text.to_owned()]).unwrap(), [key], "{text}");
        }
        assert_eq!(parse_pins(&[format!("a {LINE}b {LINE}"), LINE.to_owned()]).unwrap(), [key; 3]);
    }

    #[test]
    fn invalid_host_key_is_refused_with_a_specific_reason() {
        let assert_refused = |text: &str, reason: &str| {
            let error = parse_pins(&[text.to_owned()]).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        };
        assert_refused("", "nothing would be pinned");
        assert_refused("ssh-ed25519 nonsense", "is not a key");
        assert_refused(&LINE[..60], "is truncated or altered");
        assert_refused(&LINE.replace("ssh-ed25519", "ssh-rsa"), "is truncated or altered");
        assert_refused(&format!("@revoked * {LINE}"), "is marked @revoked");
        assert_refused(
            "256 SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA root@pve1 (ED25519)",
            "is the fingerprint",
        );
        let secret = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3Blbn\n";
        assert_refused(secret, "is a private key");
        assert!(!parse_pins(&[secret.to_owned()]).unwrap_err().to_string().contains("b3Blbn"));
    }

    #[test]
    fn private_key_is_repaired_when_ssh_could_not_read_it() {
        const KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAA\n-----END OPENSSH PRIVATE KEY-----\n";
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let repair = |content: &[u8]| {
            fake.write("/root/key", content);
            repaired_private_key(&fake.node(), "/root/key").map(|text| text.map(|text| text.to_string()))
        };
        for valid in [KEY, "something else"] {
            assert_eq!(repair(valid.as_bytes()).unwrap(), None);
        }
        let utf16: Vec<u8> = format!("\u{feff}{KEY}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [KEY.replace('\n', "\r\n").as_bytes(), KEY.trim_end().as_bytes(), &utf16] {
            assert_eq!(repair(saved).unwrap().as_deref(), Some(KEY));
        }
        for (unusable, reason) in [
            ("PuTTY-User-Key-File-3: ssh-ed25519\n", "is a PuTTY key"),
            (LINE, "contains a public key"),
            (&KEY.replace("G5vbmU", "mFlczI1"), "has a passphrase"),
            ("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n", "has a passphrase"),
        ] {
            let error = repair(unusable.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn served_keys_follow_the_sshd_settings() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let rsa = "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAAQA=";
        fake.write("/etc/ssh/ssh_host_rsa_key.pub", rsa);
        fake.write("/srv/key.pub", LINE);
        let served_algorithms = |text: &str| -> Vec<String> {
            let keys = served_keys(&fake.node(), &sshd::parse(text)).unwrap();
            keys.into_iter().map(|key| key.algorithm).collect()
        };
        assert_eq!(served_algorithms(""), ["ssh-ed25519", "ssh-rsa"]);
        assert_eq!(served_algorithms("hostkey /srv/key\n"), ["ssh-ed25519"]);
        assert_eq!(served_algorithms("hostkeyalgorithms rsa-sha2-512,ecdsa-sha2-nistp256\n"), ["ssh-rsa"]);
    }

    #[test]
    fn only_public_host_keys_are_read() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/ssh/ssh_host_rsa_key", LINE);
        fake.write("/etc/ssh/ssh_host_broken_key.pub", "nonsense\n");
        assert_eq!(host_keys(&fake.node()).unwrap().len(), 1);
    }
}
