//! Comparison of secrets between nodes without disclosing them: only keyed digests leave a node.

use std::collections::BTreeMap;

use formats::base64;
use formats::section_config::Section;
use hmac::{Hmac, Mac};
use host::Node;
use secrecy::{ExposeSecret, SecretString};
use sha2::Sha256;

const PRIVATE: &str = "/etc/pve/priv/";
/// The folders in which storage plugins keep passwords and keys (PVE/Storage, PVE/CephConfig.pm).
const FOLDERS: [&str; 4] = ["", "storage/", "ceph/", "zfs/"];

/// Where the result of a read is used.
#[derive(Clone, Copy)]
pub enum Scope<'k> {
    /// On this node only.
    Local,
    /// In a plan, which passes through the controller and may be logged. All nodes get the same random key for one run. Without
    /// that key, a digest is of no use for guessing a password.
    Shared(&'k SecretString),
}

impl Scope<'_> {
    /// The same for equal secrets. Proxmox VE ignores a final newline.
    pub(super) fn digest(self, secret: &[u8]) -> String {
        let key = match self {
            Self::Local => "",
            Self::Shared(key) => key.expose_secret(),
        };
        let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("HMAC takes a key of any length");
        let mac = mac.chain_update(b"sddc.pve secret\0").chain_update(secret.trim_ascii_end());
        base64::encode(&mac.finalize().into_bytes())
    }
}

/// The digest of each file that may be the secret of a storage, by path.
pub(super) fn digests(node: &Node, scope: Scope<'_>) -> anyhow::Result<BTreeMap<String, String>> {
    let mut digests = BTreeMap::new();
    for folder in FOLDERS {
        for name in node.pmxcfs().list(&format!("{PRIVATE}{folder}"))? {
            let path = format!("{PRIVATE}{folder}{name}");
            if (!folder.is_empty() || name.ends_with(".cred"))
                && node.path(&path).is_file()
                && let Some(content) = node.pmxcfs().read_bytes(&path)?.map(zeroize::Zeroizing::new)
            {
                digests.insert(path, scope.digest(&content));
            }
        }
    }
    Ok(digests)
}

/// Whether a file is a secret of this storage. Any extension counts, since third-party plugins have their own. An ID may contain dots.
pub(super) fn belongs_to(path: &str, storage: Section<'_>) -> bool {
    let file = path.strip_prefix(PRIVATE).unwrap_or(path);
    if let Some(key) = file.strip_prefix("zfs/") {
        let portal = key.trim_end_matches(".pub").strip_suffix("_id_rsa");
        return storage.kind == "zfs" && portal.is_some() && portal == storage.value("portal");
    }
    let name = file.rsplit('/').next().unwrap_or(file);
    let id = name.strip_suffix(".master.pem").or_else(|| Some(name.rsplit_once('.')?.0));
    id == Some(storage.id)
}
