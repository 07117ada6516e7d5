//! Fetches a member's host key when only its fingerprint is pinned, because `ssh` can only compare complete keys.
//!
//! Nothing is sent beyond the initial SSH handshake. `ssh` later verifies that the member holds the private key.

use std::time::Duration;

use anyhow::bail;
use host::{Cmd, Node};
use tools::ssh_keys;

use super::token::Member;
use super::token::pin::Pin;

/// Connection timeout, in seconds.
const SCAN_TIMEOUT_SECS: u64 = 10;

/// Returns a member's pinned keys in the form that `ssh` compares: `<algorithm> <base64>`.
pub(super) fn pinned_keys(node: &Node, member: &Member) -> anyhow::Result<Vec<String>> {
    let complete_key = |pin: &Pin| match pin {
        Pin::Key(key) => Some(key.clone()),
        Pin::Fingerprint(..) => None,
    };
    let keys: Vec<String> = member.pins.iter().filter_map(complete_key).collect();
    if keys.is_empty() { scan(node, member).map(|key| vec![key]) } else { Ok(keys) }
}

/// Fetches the host key that matches a pinned fingerprint. Key types are tried one at a time, because each needs a
/// connection for which sshd may penalise this node (sshd_config(5), PerSourcePenalties).
fn scan(node: &Node, member: &Member) -> anyhow::Result<String> {
    let mut reason = String::from("the token contains no host key for it");
    for pin in &member.pins {
        let Pin::Fingerprint(family, _) = pin else { continue };
        let port = member.port.unwrap_or(22).to_string();
        let timeout = SCAN_TIMEOUT_SECS.to_string();
        let address = member.address.to_string();
        let args = ["-T", &timeout, "-p", &port, "-t", family.as_str(), &address];
        let output = node.run(&Cmd::new("ssh-keyscan", args, Duration::from_secs(SCAN_TIMEOUT_SECS + 5)))?;
        // `<host> <algorithm> <base64>`
        let keys = output.stdout.lines().filter(|line| !line.starts_with('#'));
        let keys = keys.filter_map(|line| ssh_keys::parse(line.split_once(' ')?.1));
        let mut has_mismatch = false;
        for key in keys {
            if pin.matches(&key) {
                return Ok(format!("{} {}", key.algorithm, key.key));
            }
            has_mismatch = true;
        }
        reason = match (has_mismatch, output.stderr.trim()) {
            (true, _) => {
                "it presented a different host key from the pinned one, so nothing was sent to it".to_owned()
            }
            (false, "") => format!("its sshd presented no host key on port {port}"),
            (false, message) => {
                format!("its sshd presented no host key on port {port}: {}", message.replace('\n', " | "))
            }
        };
    }
    bail!(reason)
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::base64;
    use host::Output;

    use super::*;

    fn blob(algorithm: &str, key_byte: u8) -> String {
        let mut blob = u32::try_from(algorithm.len()).unwrap().to_be_bytes().to_vec();
        blob.extend(algorithm.as_bytes());
        blob.extend([0, 0, 0, 1, key_byte]);
        format!("{algorithm} {}", base64::encode(&blob))
    }

    fn pin(key: &str) -> Pin {
        Pin::shortest(&ssh_keys::parse(key).unwrap()).unwrap()
    }

    /// Returns a fake node on which a scan of port 2222 finds these host keys, one of each type.
    fn fake_with_host_keys(keys: &[String]) -> Fake {
        let (fake, keys) = (Fake::standalone("pve4", "10.88.0.14"), keys.to_vec());
        fake.on(move |_, cmd| {
            let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
            let ["-T", _, "-p", "2222", "-t", family, "fd00::11"] = args[..] else { return None };
            let matching = keys.iter().filter(|key| key.split(' ').next().unwrap().contains(family));
            let stdout = matching.map(|key| format!("# banner\n[fd00::11]:2222 {key}\n")).collect();
            (cmd.program == "ssh-keyscan").then_some(Ok(Output {
                code: Some(0),
                stdout,
                stderr: String::new(),
            }))
        });
        fake
    }

    #[test]
    fn only_a_key_that_matches_a_pinned_fingerprint_is_accepted() {
        let [rsa, ecdsa, other] = [("ssh-rsa", 1), ("ecdsa-sha2-nistp256", 2), ("ssh-rsa", 3)]
            .map(|(algorithm, key_byte)| blob(algorithm, key_byte));
        let member = |pins: Vec<Pin>| Member { address: "fd00::11".parse().unwrap(), port: Some(2222), pins };
        let with_both_pins = member(vec![pin(&ecdsa), pin(&rsa)]);
        let fetch = |fake: &Fake, member: &Member| {
            pinned_keys(&fake.node(), member).map(|keys| keys.concat()).map_err(|error| error.to_string())
        };
        assert_eq!(
            fetch(&fake_with_host_keys(&[rsa.clone(), ecdsa.clone()]), &with_both_pins),
            Ok(ecdsa.clone())
        );
        // sshd no longer offers one of the pinned key types.
        assert_eq!(fetch(&fake_with_host_keys(std::slice::from_ref(&rsa)), &with_both_pins), Ok(rsa.clone()));
        let error = "it presented a different host key from the pinned one, so nothing was sent to it";
        assert_eq!(
            fetch(&fake_with_host_keys(&[other, ecdsa]), &member(vec![pin(&rsa)])),
            Err(error.to_owned())
        );
        assert_eq!(
            fetch(&fake_with_host_keys(&[]), &with_both_pins),
            Err("its sshd presented no host key on port 2222".to_owned())
        );
        // No scan is needed when a complete key is pinned.
        assert_eq!(fetch(&fake_with_host_keys(&[]), &member(vec![Pin::Key(rsa.clone())])), Ok(rsa));
    }
}
