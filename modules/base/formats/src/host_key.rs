//! Public SSH host keys. Every key is parsed before it is stored, so that it cannot inject an extra line into a file.

use result_docs::Documented;
use serde::{Deserialize, Deserializer, Serialize};
use sha2::{Digest, Sha256};

use super::base64;

/// A public SSH host key.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct HostKey {
    /// The key type, such as C(ssh-ed25519).
    pub algorithm: String,
    /// The key in Base64.
    pub key: String,
    /// The fingerprint in the form C(SHA256:…), as printed by ssh-keygen.
    pub fingerprint: String,
}

impl HostKey {
    /// Parses a line of a `.pub` file. Returns `None` if it is not a public key.
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split_whitespace();
        let (algorithm, key) = (fields.next()?, fields.next()?);
        let blob = base64::decode(key)?;
        // The blob contains its own key type (RFC 4253, section 6.6), so a mismatch can be detected.
        let embedded_type = blob.get(4..4 + algorithm.len())?;
        (embedded_type == algorithm.as_bytes()).then(|| Self {
            algorithm: algorithm.to_owned(),
            key: key.to_owned(),
            fingerprint: fingerprint(&blob),
        })
    }
}

/// Returns the fingerprint in the form `SHA256:…` without padding, as printed by ssh-keygen.
pub fn fingerprint(blob: &[u8]) -> String {
    format!("SHA256:{}", base64::encode(&Sha256::digest(blob)).trim_end_matches('='))
}

/// Deserialises the host keys that another node reports, discarding invalid ones.
pub fn deserialize_valid<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<HostKey>, D::Error> {
    let host_keys = Vec::<HostKey>::deserialize(deserializer)?;
    let parsed = host_keys.into_iter().filter_map(|reported| {
        let key = HostKey::parse(&format!("{} {}", reported.algorithm, reported.key))?;
        (key.algorithm == reported.algorithm && key.key == reported.key).then_some(key)
    });
    Ok(parsed.collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::facts::NodeFacts;

    #[test]
    fn invalid_and_multi_line_host_keys_are_discarded() {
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
