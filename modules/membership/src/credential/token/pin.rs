//! What a member's host key is known by before anything is sent to that member: the key itself, or its fingerprint.

use formats::base64;
use formats::facts::HostKey;
use sha2::{Digest, Sha256};

const ED25519: &str = "ssh-ed25519";
/// What comes before the 32 bytes of every ed25519 key (RFC 8709, 4).
const ED25519_FRAME: &[u8] = b"\0\0\0\x0bssh-ed25519\0\0\0\x20";

/// A host key that a member may show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pin {
    /// The whole of it, as `<algorithm> <base64>`: what ssh itself compares.
    Key(String),
    /// SHA-256 of it, where the key is too long to be handed on.
    Fingerprint(Family, [u8; 32]),
}

/// Keys that ssh-keyscan(1) asks for with one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// RSA.
    Rsa,
    /// ECDSA over any curve.
    Ecdsa,
}

impl Family {
    /// Its word as an option of ssh-keyscan.
    pub fn word(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ecdsa => "ecdsa",
        }
    }

    fn of(algorithm: &str) -> Option<Self> {
        match algorithm {
            "ssh-rsa" => Some(Self::Rsa),
            _ if algorithm.starts_with("ecdsa-sha2-") => Some(Self::Ecdsa),
            _ => None,
        }
    }
}

impl Pin {
    /// The whole of a key; `None` for a type that no pin is made of.
    pub fn whole(key: &HostKey) -> Option<Self> {
        let is_known = key.algorithm == ED25519 || Family::of(&key.algorithm).is_some();
        is_known.then(|| Self::Key(format!("{} {}", key.algorithm, key.key)))
    }

    /// The shortest pin of a key; `None` for a type that no pin is made of.
    pub fn of(key: &HostKey) -> Option<Self> {
        Self::short(&key.algorithm, &key.key)
    }

    fn short(algorithm: &str, key: &str) -> Option<Self> {
        if algorithm == ED25519 {
            return Some(Self::Key(format!("{ED25519} {key}")));
        }
        let family = Family::of(algorithm)?;
        Some(Self::Fingerprint(family, Sha256::digest(base64::decode(key)?).into()))
    }

    /// The same key by its shortest pin.
    pub(super) fn shortened(&self) -> Option<Self> {
        let Self::Key(text) = self else { return Some(self.clone()) };
        let (algorithm, key) = text.split_once(' ')?;
        Self::short(algorithm, key)
    }

    /// Whether it is a whole ed25519 key, which is as short as a fingerprint.
    pub fn is_short(&self) -> bool {
        self.ed25519_bytes().is_some()
    }

    /// An ed25519 key by its 32 bytes.
    pub(super) fn ed25519(bytes: &[u8; 32]) -> Self {
        Self::Key(format!("{ED25519} {}", base64::encode(&[ED25519_FRAME, bytes].concat())))
    }

    /// The 32 bytes of an ed25519 key; `None` for any other pin.
    pub(super) fn ed25519_bytes(&self) -> Option<[u8; 32]> {
        let Self::Key(key) = self else { return None };
        let blob = base64::decode(key.strip_prefix(ED25519)?)?;
        blob.strip_prefix(ED25519_FRAME)?.try_into().ok()
    }

    /// Whether a key is the one that is pinned.
    pub fn is_of(&self, key: &HostKey) -> bool {
        match self {
            Self::Key(pinned) => *pinned == format!("{} {}", key.algorithm, key.key),
            Self::Fingerprint(..) => Self::of(key).as_ref() == Some(self),
        }
    }
}
