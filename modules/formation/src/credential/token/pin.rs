//! Host key pins, which identify a member before anything is sent to it. A pin is either the key itself or its
//! fingerprint.

use formats::base64;
use formats::facts::HostKey;
use sha2::{Digest, Sha256};

const ED25519: &str = "ssh-ed25519";
/// The prefix of the 32 key bytes in every encoded ed25519 key (RFC 8709, section 4).
const ED25519_BLOB_PREFIX: &[u8] = b"\0\0\0\x0bssh-ed25519\0\0\0\x20";

/// A host key that a member may present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pin {
    /// The complete key, as `<algorithm> <base64>`. This is the form that `ssh` compares.
    Key(String),
    /// The SHA-256 hash of a key that is too long to be included in full.
    Fingerprint(Family, [u8; 32]),
}

/// A key type, as selected by the `-t` option of ssh-keyscan(1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// RSA keys.
    Rsa,
    /// ECDSA keys on any curve.
    Ecdsa,
}

impl Family {
    /// Returns the value for the `-t` option of ssh-keyscan.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ecdsa => "ecdsa",
        }
    }

    fn from_algorithm(algorithm: &str) -> Option<Self> {
        match algorithm {
            "ssh-rsa" => Some(Self::Rsa),
            _ if algorithm.starts_with("ecdsa-sha2-") => Some(Self::Ecdsa),
            _ => None,
        }
    }
}

impl Pin {
    /// Pins the complete key. Returns `None` for an unsupported key type.
    pub fn complete(key: &HostKey) -> Option<Self> {
        let is_supported = key.algorithm == ED25519 || Family::from_algorithm(&key.algorithm).is_some();
        is_supported.then(|| Self::Key(format!("{} {}", key.algorithm, key.key)))
    }

    /// Returns the shortest pin for a key, or `None` for an unsupported key type.
    pub fn shortest(key: &HostKey) -> Option<Self> {
        Self::shortest_from_parts(&key.algorithm, &key.key)
    }

    fn shortest_from_parts(algorithm: &str, key: &str) -> Option<Self> {
        if algorithm == ED25519 {
            return Some(Self::Key(format!("{ED25519} {key}")));
        }
        let family = Family::from_algorithm(algorithm)?;
        Some(Self::Fingerprint(family, Sha256::digest(base64::decode(key)?).into()))
    }

    /// Converts this pin to the shortest pin for the same key.
    pub(super) fn shortened(&self) -> Option<Self> {
        let Self::Key(text) = self else { return Some(self.clone()) };
        let (algorithm, key) = text.split_once(' ')?;
        Self::shortest_from_parts(algorithm, key)
    }

    /// Returns whether this is a complete ed25519 key, which is as short as a fingerprint.
    pub fn is_short(&self) -> bool {
        self.ed25519_bytes().is_some()
    }

    /// Creates a pin from the 32 bytes of an ed25519 key.
    pub(super) fn ed25519(bytes: &[u8; 32]) -> Self {
        Self::Key(format!("{ED25519} {}", base64::encode(&[ED25519_BLOB_PREFIX, bytes].concat())))
    }

    /// Returns the 32 bytes of an ed25519 key, or `None` for any other pin.
    pub(super) fn ed25519_bytes(&self) -> Option<[u8; 32]> {
        let Self::Key(key) = self else { return None };
        let blob = base64::decode(key.strip_prefix(ED25519)?)?;
        blob.strip_prefix(ED25519_BLOB_PREFIX)?.try_into().ok()
    }

    /// Returns whether `key` is the pinned key.
    pub fn matches(&self, key: &HostKey) -> bool {
        match self {
            Self::Key(pinned) => *pinned == format!("{} {}", key.algorithm, key.key),
            Self::Fingerprint(..) => Self::shortest(key).as_ref() == Some(self),
        }
    }
}
