//! A public ssh host key. Whatever text says that it is one is parsed before it is kept, so none brings along a second line.

use serde::{Deserialize, Deserializer, Serialize};
use sha2::{Digest, Sha256};

use super::base64;

/// An ssh host key, public half.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct HostKey {
    /// Key type, as in `ssh-ed25519`.
    pub algorithm: String,
    /// Base64 of the key.
    pub key: String,
    /// `SHA256:…` as ssh-keygen prints it.
    pub fingerprint: String,
}

impl HostKey {
    /// Reads a line of a `.pub` file; `None` when it is no public key.
    pub fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let (algorithm, key) = (words.next()?, words.next()?);
        let blob = base64::decode(key)?;
        // The blob says its type itself (RFC 4253, 6.6), so a mix-up is seen.
        let named = blob.get(4..4 + algorithm.len())?;
        (named == algorithm.as_bytes()).then(|| Self {
            algorithm: algorithm.to_owned(),
            key: key.to_owned(),
            fingerprint: fingerprint(&blob),
        })
    }
}

/// `SHA256:…` without padding, as ssh-keygen prints it.
pub fn fingerprint(blob: &[u8]) -> String {
    format!("SHA256:{}", base64::encode(&Sha256::digest(blob)).trim_end_matches('='))
}

/// Reads what another node reports. What is no key is left out.
pub fn deserialize_valid<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<HostKey>, D::Error> {
    let host_keys = Vec::<HostKey>::deserialize(from)?;
    let parsed = host_keys.into_iter().filter_map(|host_keys| {
        let key = HostKey::parse(&format!("{} {}", host_keys.algorithm, host_keys.key))?;
        (key.algorithm == host_keys.algorithm && key.key == host_keys.key).then_some(key)
    });
    Ok(parsed.collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::facts::NodeFacts;

    #[test]
    fn a_node_can_report_keys_only_and_one_of_them_is_one_line() {
        const KEY: &str = "AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF";
        let host_key =
            |algorithm: &str, key: &str| json!({"algorithm": algorithm, "key": key, "fingerprint": "?"});
        let keys = [
            host_key("ssh-ed25519", KEY),
            host_key("ssh-ed25519", &format!("{KEY}\nother ssh-ed25519 {KEY}")),
            host_key(&format!("ssh-ed25519 {KEY}\nother"), KEY),
            host_key("ssh-rsa", KEY),
            host_key("ssh-ed25519", "nonsense"),
        ];
        let facts: NodeFacts = serde_json::from_value(json!({"node": "pve1", "host_keys": keys})).unwrap();
        let [key] = facts.host_keys.as_slice() else { panic!("{:?}", facts.host_keys) };
        assert_eq!(key.key, KEY);
        assert_eq!(key.fingerprint, "SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA");
    }
}
