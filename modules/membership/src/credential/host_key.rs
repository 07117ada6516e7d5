//! A look at the host key of a member that is known by a fingerprint only, since ssh compares whole keys. Nothing is sent
//! but what every client of ssh says first; that the member has the private half is proved to ssh afterwards.

use std::time::Duration;

use anyhow::bail;
use host::{Cmd, Node};
use tools::ssh_keys;

use super::token::Member;
use super::token::pin::Pin;

/// Seconds for the connection.
const PATIENCE: u64 = 10;

/// The pinned keys of a member as ssh compares them, `<algorithm> <base64>`.
pub(super) fn known(node: &Node, member: &Member) -> anyhow::Result<Vec<String>> {
    let whole = |pin: &Pin| match pin {
        Pin::Key(key) => Some(key.clone()),
        Pin::Fingerprint(..) => None,
    };
    let keys: Vec<String> = member.pins.iter().filter_map(whole).collect();
    if keys.is_empty() { look(node, member).map(|key| vec![key]) } else { Ok(keys) }
}

/// Asks for one type of key after the other, since each is a connection that sshd may hold against this node
/// (sshd_config(5), PerSourcePenalties).
fn look(node: &Node, member: &Member) -> anyhow::Result<String> {
    let mut reason = String::from("the token has no host key of it");
    for pin in &member.pins {
        let Pin::Fingerprint(family, _) = pin else { continue };
        let port = member.port.unwrap_or(22).to_string();
        let (patience, address) = (PATIENCE.to_string(), member.address.to_string());
        let args = ["-T", &patience, "-p", &port, "-t", family.word(), &address];
        let output = node.run(&Cmd::new("ssh-keyscan", args, Duration::from_secs(PATIENCE + 5)))?;
        // `<host> <algorithm> <base64>`
        let keys = output.stdout.lines().filter(|line| !line.starts_with('#'));
        let keys = keys.filter_map(|line| ssh_keys::parse(line.split_once(' ')?.1));
        let mut is_other = false;
        for key in keys {
            if pin.is_of(&key) {
                return Ok(format!("{} {}", key.algorithm, key.key));
            }
            is_other = true;
        }
        reason = match (is_other, output.stderr.trim()) {
            (true, _) => {
                "it shows another host key than the pinned one, so nothing was sent to it".to_owned()
            }
            (false, "") => format!("its sshd shows no host key on port {port}"),
            (false, message) => {
                format!("its sshd shows no host key on port {port}: {}", message.replace('\n', " | "))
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

    fn blob(algorithm: &str, letter: u8) -> String {
        let mut blob = u32::try_from(algorithm.len()).unwrap().to_be_bytes().to_vec();
        blob.extend(algorithm.as_bytes());
        blob.extend([0, 0, 0, 1, letter]);
        format!("{algorithm} {}", base64::encode(&blob))
    }

    fn pin(key: &str) -> Pin {
        Pin::of(&ssh_keys::parse(key).unwrap()).unwrap()
    }

    /// A member that shows these keys, one of each type, to who asks at port 2222.
    fn shows(keys: &[String]) -> Fake {
        let (fake, keys) = (Fake::standalone("pve4", "10.88.0.14"), keys.to_vec());
        fake.on(move |_, cmd| {
            let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
            let ["-T", _, "-p", "2222", "-t", family, "fd00::11"] = args[..] else { return None };
            let shown = keys.iter().filter(|key| key.split(' ').next().unwrap().contains(family));
            let stdout = shown.map(|key| format!("# banner\n[fd00::11]:2222 {key}\n")).collect();
            (cmd.program == "ssh-keyscan").then_some(Ok(Output {
                code: Some(0),
                stdout,
                stderr: String::new(),
            }))
        });
        fake
    }

    #[test]
    fn a_key_is_known_by_its_fingerprint_and_no_other_is_taken() {
        let [rsa, ecdsa, other] = [("ssh-rsa", 1), ("ecdsa-sha2-nistp256", 2), ("ssh-rsa", 3)]
            .map(|(algorithm, letter)| blob(algorithm, letter));
        let member = |pins: Vec<Pin>| Member { address: "fd00::11".parse().unwrap(), port: Some(2222), pins };
        let both = member(vec![pin(&ecdsa), pin(&rsa)]);
        let known = |fake: &Fake, member: &Member| {
            known(&fake.node(), member).map(|keys| keys.concat()).map_err(|error| error.to_string())
        };
        assert_eq!(known(&shows(&[rsa.clone(), ecdsa.clone()]), &both), Ok(ecdsa.clone()));
        // A type that its sshd no longer shows.
        assert_eq!(known(&shows(std::slice::from_ref(&rsa)), &both), Ok(rsa.clone()));
        let error = "it shows another host key than the pinned one, so nothing was sent to it";
        assert_eq!(known(&shows(&[other, ecdsa]), &member(vec![pin(&rsa)])), Err(error.to_owned()));
        assert_eq!(known(&shows(&[]), &both), Err("its sshd shows no host key on port 2222".to_owned()));
        // Whole keys are not asked for.
        assert_eq!(known(&shows(&[]), &member(vec![Pin::Key(rsa.clone())])), Ok(rsa));
    }
}
