//! Compares secrets between nodes without disclosing them. Only keyed digests leave a node.

use std::collections::BTreeMap;

use formats::base64;
use formats::etc_pve::{self, Kind, Subject};
use formats::storages::Storage;
use hmac::{Hmac, KeyInit, Mac};
use host::Node;
use secrecy::{ExposeSecret, SecretString};
use sha2::Sha256;

/// The directory of the SSH keys for ZFS over iSCSI, which are named after a portal instead of a storage.
const PORTAL_KEYS: &str = "/etc/pve/priv/zfs/";

/// Where the collected data will be used. This determines the key with which secrets are hashed.
#[derive(Clone, Copy)]
pub enum Scope<'k> {
    /// On this node only.
    Local,
    /// In a plan, which passes through the controller and may be logged. All nodes receive the same random key for one
    /// run. Without that key, a digest cannot be used to guess a password.
    Shared(&'k SecretString),
}

impl Scope<'_> {
    /// Returns the keyed digest of a secret. Trailing whitespace is removed first, because Proxmox VE ignores a final
    /// newline.
    pub(super) fn digest(self, secret: &[u8]) -> String {
        let key = match self {
            Self::Local => "",
            Self::Shared(key) => key.expose_secret(),
        };
        let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("HMAC accepts a key of any length");
        let mac = mac.chain_update(b"sddc.pve secret\0").chain_update(secret.trim_ascii_end());
        base64::encode(&mac.finalize().into_bytes())
    }
}

/// Returns the digest of each file that may hold a storage secret, by path.
pub(super) fn digests(node: &Node, scope: Scope<'_>) -> anyhow::Result<BTreeMap<String, String>> {
    let mut digests = BTreeMap::new();
    for path in observe::etc_pve::files(node)? {
        if etc_pve::kind(&path) == Some(Kind::StorageSecret)
            && let Some(content) = node.pmxcfs().read_bytes(&path)?.map(zeroize::Zeroizing::new)
        {
            digests.insert(path, scope.digest(&content));
        }
    }
    Ok(digests)
}

/// Returns whether a file holds a secret for this storage.
pub(super) fn belongs_to(path: &str, storage: &Storage) -> bool {
    if let Some(key) = path.strip_prefix(PORTAL_KEYS) {
        let portal = key.trim_end_matches(".pub").strip_suffix("_id_rsa");
        return storage.kind == "zfs" && portal.is_some() && portal == storage.value("portal");
    }
    etc_pve::owner(path, Subject::Storage) == Some(storage.id.as_str())
}
