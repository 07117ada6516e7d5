//! Public ssh host keys and their fingerprints. Only public halves are read.

use anyhow::{Context, bail, ensure};
use formats::host_key::{HostKey, fingerprint};
use formats::{base64, pasted_text};
use host::Node;
use zeroize::Zeroizing;

use crate::sshd;

const DIR: &str = "/etc/ssh";
/// Of one wrapped key: the longest, RSA of 16384 bits, has 2800 letters.
const MOST_LINES: usize = 64;

/// The node's public host keys, by file name.
pub fn host_keys(node: &Node) -> anyhow::Result<Vec<HostKey>> {
    let mut keys = Vec::new();
    for name in node.list(DIR)? {
        if name.starts_with("ssh_host_") && name.ends_with("_key.pub") {
            keys.extend(node.read(&format!("{DIR}/{name}"))?.as_deref().and_then(parse));
        }
    }
    Ok(keys)
}

/// Reads a line of a `.pub` file; `None` when it is no public key.
pub fn parse(line: &str) -> Option<HostKey> {
    HostKey::parse(line)
}

/// The keys that sshd shows by its settings; all of this node where the settings name no file that is there.
pub fn served(node: &Node, settings: &sshd::Settings) -> anyhow::Result<Vec<HostKey>> {
    let mut keys = Vec::new();
    for file in &settings.host_keys {
        keys.extend(node.read(&format!("{file}.pub"))?.as_deref().and_then(parse));
    }
    if keys.is_empty() {
        keys = host_keys(node)?;
    }
    let offered = &settings.host_key_algorithms;
    keys.retain(|key| {
        // RSA keys go by the names of their signatures (RFC 8332).
        let is = |name: &String| {
            *name == key.algorithm || key.algorithm == "ssh-rsa" && name.starts_with("rsa-sha2-")
        };
        offered.is_empty() || offered.iter().any(is)
    });
    Ok(keys)
}

/// Host keys that a peer may show, as `<algorithm> <base64>`, from texts as known_hosts, ssh-keyscan and `.pub` files have
/// them: with names in front, comments behind, and line breaks anywhere.
pub fn pins(texts: &[String]) -> anyhow::Result<Vec<String>> {
    let mut pins = Vec::new();
    for text in texts {
        pins.extend(keys_in(text)?);
    }
    ensure!(!pins.is_empty(), "no host key is given: nothing would be pinned");
    Ok(pins)
}

fn keys_in(text: &str) -> anyhow::Result<Vec<String>> {
    const REMEDY: &str = "give \"<algorithm> <base64>\", as /etc/ssh/ssh_host_*_key.pub of the peer has it";
    ensure!(!text.contains("PRIVATE KEY"), "one of the host keys is a private key: {REMEDY}");
    let text = pasted_text::normalise_lines(text);
    let words: Vec<&str> =
        text.lines().filter(|line| !line.trim_start().starts_with('#')).flat_map(pasted_text::words).collect();
    for mark in ["@revoked", "@cert-authority"] {
        ensure!(!words.contains(&mark), "host key {:?} is marked {mark}: {REMEDY}", text.trim());
    }
    let (mut keys, mut at) = (Vec::new(), 1);
    // Every ssh key begins with the length of a short name, so with these letters.
    while let Some(begin) = (at..words.len()).find(|index| words[*index].starts_with("AAAA")) {
        let last = words.len().min(begin + MOST_LINES);
        let end = (begin + 1..=last).find(|end| is_whole(&words[begin..*end].concat()));
        let key = end.and_then(|end| parse(&format!("{} {}", words[begin - 1], words[begin..end].concat())));
        let key =
            key.with_context(|| format!("host key {:?} is truncated or altered: {REMEDY}", text.trim()))?;
        keys.push(format!("{} {}", key.algorithm, key.key));
        at = end.unwrap_or(begin) + 1;
    }
    if keys.is_empty() && words.iter().any(|word| word.starts_with("SHA256:") || word.starts_with("MD5:")) {
        bail!("host key {:?} is the fingerprint of a key: {REMEDY}", text.trim());
    }
    ensure!(!keys.is_empty() || words.is_empty(), "host key {:?} is not a key: {REMEDY}", text.trim());
    Ok(keys)
}

/// Whether a key is there to its last byte: it consists of texts that state their length (RFC 4253, 6.6).
fn is_whole(key: &str) -> bool {
    let Some(blob) = base64::decode(key) else { return false };
    let mut rest = blob.as_slice();
    while let Some((length, after)) = rest.split_first_chunk::<4>() {
        let Some(after) = after.get(u32::from_be_bytes(*length) as usize..) else { return false };
        rest = after;
    }
    rest.is_empty() && !blob.is_empty()
}

/// The private key of a file as ssh reads it, where the file has it in another form; an error where ssh could not use it.
pub fn repaired_private_key(node: &Node, file: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    let bytes = Zeroizing::new(node.read_bytes(file)?.unwrap_or_default());
    let text = pasted_text::decode(&bytes);
    ensure!(
        !text.contains("PuTTY-User-Key-File"),
        "{file:?} is a key of PuTTY, which ssh does not read: puttygen {file} -O private-openssh -o {file}.openssh \
         (package putty-tools)"
    );
    ensure!(
        !text.contains("PUBLIC KEY-----") && parse(&text).is_none(),
        "{file:?} has the public half of a key: name the file with the private half, mostly the same name without .pub"
    );
    if !text.contains("PRIVATE KEY-----") {
        return Ok(None);
    }
    // The name of the cipher "none" behind the frame (openssh, PROTOCOL.key).
    let is_open = !text.contains("ENCRYPTED")
        && (!text.contains("OPENSSH") || text.contains("b3BlbnNzaC1rZXktdjEAAAAABG5vbmU"));
    ensure!(
        is_open,
        "{file:?} has a passphrase, and nobody is there to type it: ssh-keygen -p -f {file}, with an empty new one"
    );
    let lines = pasted_text::normalise_lines(&text);
    // ssh wants the end of the last line, too (sshkey.c, MARK_END).
    let repaired = Zeroizing::new(format!("{}\n", lines.trim()));
    Ok((repaired.as_bytes() != bytes.as_slice()).then_some(repaired))
}

/// Fingerprint of a key that is given in base64; `None` when it is not valid.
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
    fn the_fingerprint_is_what_ssh_keygen_prints() {
        let key = parse(LINE).unwrap();
        assert_eq!(key.algorithm, "ssh-ed25519");
        assert_eq!(key.fingerprint, "SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA");
    }

    #[test]
    fn what_is_no_key_is_left_out() {
        assert_eq!(parse(&LINE.replace("ssh-ed25519", "ssh-rsa")), None);
        for line in ["", "ssh-ed25519", "ssh-ed25519 AAAA"] {
            assert_eq!(parse(line), None, "{line:?}");
        }
    }

    #[test]
    fn host_keys_are_pinned_from_every_text_that_has_them() {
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
            assert_eq!(pins(&[text.to_owned()]).unwrap(), [key], "{text}");
        }
        assert_eq!(pins(&[format!("a {LINE}b {LINE}"), LINE.to_owned()]).unwrap(), [key; 3]);
    }

    #[test]
    fn what_is_no_host_key_is_refused_by_what_it_is() {
        let refuse = |text: &str, reason: &str| {
            let error = pins(&[text.to_owned()]).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        };
        refuse("", "nothing would be pinned");
        refuse("ssh-ed25519 nonsense", "is not a key");
        refuse(&LINE[..60], "is truncated or altered");
        refuse(&LINE.replace("ssh-ed25519", "ssh-rsa"), "is truncated or altered");
        refuse(&format!("@revoked * {LINE}"), "is marked @revoked");
        refuse(
            "256 SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA root@pve1 (ED25519)",
            "is the fingerprint",
        );
        let secret = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3Blbn\n";
        refuse(secret, "is a private key");
        assert!(!pins(&[secret.to_owned()]).unwrap_err().to_string().contains("b3Blbn"));
    }

    #[test]
    fn a_private_key_is_repaired_where_ssh_could_not_read_it() {
        const KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAA\n-----END OPENSSH PRIVATE KEY-----\n";
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let repaired = |content: &[u8]| {
            fake.write("/root/key", content);
            repaired_private_key(&fake.node(), "/root/key").map(|text| text.map(|text| text.to_string()))
        };
        for fine in [KEY, "something else"] {
            assert_eq!(repaired(fine.as_bytes()).unwrap(), None);
        }
        let utf16: Vec<u8> = format!("\u{feff}{KEY}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [KEY.replace('\n', "\r\n").as_bytes(), KEY.trim_end().as_bytes(), &utf16] {
            assert_eq!(repaired(saved).unwrap().as_deref(), Some(KEY));
        }
        for (wrong, reason) in [
            ("PuTTY-User-Key-File-3: ssh-ed25519\n", "is a key of PuTTY"),
            (LINE, "has the public half"),
            (&KEY.replace("G5vbmU", "mFlczI1"), "has a passphrase"),
            ("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n", "has a passphrase"),
        ] {
            let error = repaired(wrong.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn the_keys_that_sshd_shows_are_known_by_its_settings() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let rsa = "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAAQA=";
        fake.write("/etc/ssh/ssh_host_rsa_key.pub", rsa);
        fake.write("/srv/key.pub", LINE);
        let served = |text: &str| -> Vec<String> {
            let keys = served(&fake.node(), &sshd::parse(text)).unwrap();
            keys.into_iter().map(|key| key.algorithm).collect()
        };
        assert_eq!(served(""), ["ssh-ed25519", "ssh-rsa"]);
        assert_eq!(served("hostkey /srv/key\n"), ["ssh-ed25519"]);
        assert_eq!(served("hostkeyalgorithms rsa-sha2-512,ecdsa-sha2-nistp256\n"), ["ssh-rsa"]);
    }

    #[test]
    fn only_public_host_keys_are_read() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/ssh/ssh_host_rsa_key", LINE);
        fake.write("/etc/ssh/ssh_host_broken_key.pub", "nonsense\n");
        assert_eq!(host_keys(&fake.node()).unwrap().len(), 1);
    }
}
