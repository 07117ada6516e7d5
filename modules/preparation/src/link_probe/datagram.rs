//! The datagram format of the link probe and its key. Each datagram carries an HMAC-SHA256 over its entire content,
//! including the padding. A reply only acknowledges its probe and is never longer than that probe.
//!
//! ```text
//! "SPL1" kind link session:8 sequence:4 length from… length to… padding… tag:32
//! ```

use hmac::{Hmac, KeyInit, Mac};
use secrecy::{ExposeSecret, SecretString};
use sha2::Sha256;

const MAGIC: &[u8; 4] = b"SPL1";
const TAG_LENGTH: usize = 32;
/// Length of the fixed header that precedes the node names.
const HEADER_LENGTH: usize = MAGIC.len() + 2 + 8 + 4;
/// Maximum length of a node name (PVE::JSONSchema, format `pve-node`).
const MAX_NAME_LENGTH: usize = 63;
/// Minimum number of characters in a key.
pub const MIN_KEY_LENGTH: usize = 32;

/// The shared key for one run of the link probe.
pub struct Key(SecretString);

/// The type of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An unpadded probe that measures latency and loss.
    Probe,
    /// A probe that is padded to test whether packets of that size get through.
    MtuProbe,
    /// The reply to either kind of probe.
    Reply,
}

/// A probe or a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Datagram {
    /// The datagram type.
    pub kind: Kind,
    /// Number of the link being measured.
    pub link: u8,
    /// A random ID that the prober uses for all its probes to one peer.
    pub session: u64,
    /// Sequence number of the probe, starting at 0.
    pub sequence: u32,
    /// Name of the sending node.
    pub from: String,
    /// Name of the receiving node.
    pub to: String,
}

impl Key {
    /// Creates a key from an unguessable string. Fails if the string is too short.
    pub fn new(text: SecretString) -> anyhow::Result<Self> {
        let length = text.expose_secret().len();
        anyhow::ensure!(
            length >= MIN_KEY_LENGTH,
            "the key has {length} characters, which is too short: generate a new key of at least {MIN_KEY_LENGTH} \
             random characters for each run"
        );
        Ok(Self(text))
    }

    /// Returns the secret string, so that it can be passed to the responder.
    pub fn expose(&self) -> &str {
        self.0.expose_secret()
    }

    fn mac(&self) -> Hmac<Sha256> {
        Hmac::new_from_slice(self.0.expose_secret().as_bytes()).expect("HMAC accepts keys of any length")
    }
}

impl Datagram {
    /// Encodes the datagram and appends the authentication tag. The result is padded to `length` bytes if it would be
    /// shorter.
    pub fn encode(&self, key: &Key, length: usize) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.push(self.kind.number());
        bytes.push(self.link);
        bytes.extend(self.session.to_be_bytes());
        bytes.extend(self.sequence.to_be_bytes());
        for name in [&self.from, &self.to] {
            let name = &name.as_bytes()[..name.len().min(MAX_NAME_LENGTH)];
            bytes.push(name.len() as u8);
            bytes.extend(name);
        }
        bytes.resize(bytes.len().max(length.saturating_sub(TAG_LENGTH)), 0);
        let mut mac = key.mac();
        mac.update(&bytes);
        bytes.extend(mac.finalize().into_bytes());
        bytes
    }

    /// Verifies and decodes a datagram. Returns `None` if it is malformed or was not authenticated with `key`.
    pub fn decode(key: &Key, bytes: &[u8]) -> Option<Self> {
        let (body, tag) = bytes.split_at_checked(bytes.len().checked_sub(TAG_LENGTH)?)?;
        if body.len() < HEADER_LENGTH || !body.starts_with(MAGIC) {
            return None;
        }
        let mut mac = key.mac();
        mac.update(body);
        // The comparison runs in constant time.
        mac.verify_slice(tag).ok()?;
        let (header, mut rest) = body.split_at(HEADER_LENGTH);
        let mut name = || {
            let (length, remainder) = rest.split_first()?;
            let (name, remainder) = remainder.split_at_checked(usize::from(*length))?;
            rest = remainder;
            std::str::from_utf8(name).ok().filter(|name| name.len() <= MAX_NAME_LENGTH).map(str::to_owned)
        };
        Some(Self {
            kind: Kind::from_number(header[4])?,
            link: header[5],
            session: u64::from_be_bytes(header[6..14].try_into().ok()?),
            sequence: u32::from_be_bytes(header[14..18].try_into().ok()?),
            from: name()?,
            to: name()?,
        })
    }

    /// Returns the reply to this probe.
    pub fn reply(&self) -> Self {
        let (from, to) = (self.to.clone(), self.from.clone());
        Self { kind: Kind::Reply, from, to, ..*self }
    }
}

impl Kind {
    fn number(self) -> u8 {
        match self {
            Self::Probe => 1,
            Self::MtuProbe => 2,
            Self::Reply => 3,
        }
    }

    fn from_number(number: u8) -> Option<Self> {
        [Self::Probe, Self::MtuProbe, Self::Reply].into_iter().find(|kind| kind.number() == number)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(text: &str) -> Key {
        Key::new(text.repeat(32).into()).unwrap()
    }

    fn datagram(kind: u8, link: u8, session: u64, sequence: u32, from: &str, to: &str) -> Datagram {
        let kind = Kind::from_number(kind).unwrap();
        Datagram { kind, link, session, sequence, from: from.to_owned(), to: to.to_owned() }
    }

    #[test]
    fn tag_is_the_hmac_sha256_of_all_preceding_bytes() {
        let probe = datagram(1, 1, 2, 3, "a", "b");
        let key = Key::new("Jefe what do ya want for nothing".to_owned().into()).unwrap();
        let bytes = probe.encode(&key, 0);
        assert_eq!(bytes.len(), HEADER_LENGTH + 4 + TAG_LENGTH);
        assert_eq!(bytes[..bytes.len() - TAG_LENGTH], *b"SPL1\x01\x01\0\0\0\0\0\0\0\x02\0\0\0\x03\x01a\x01b");
        let tag: String =
            bytes[bytes.len() - TAG_LENGTH..].iter().map(|byte| format!("{byte:02x}")).collect();
        // The expected value was computed with Python's hmac.new(key, body, "sha256").
        assert_eq!(tag, "0764f5fa62a5e9d6e1d927f3f833ce635f4b5dc4b9d42b10732b23236e32fd77");
    }

    #[test]
    fn short_key_is_rejected() {
        let error = Key::new("guess".to_owned().into()).map(|_| ()).unwrap_err().to_string();
        assert_eq!(
            error,
            "the key has 5 characters, which is too short: generate a new key of at least 32 random characters for \
             each run"
        );
    }

    proptest! {
        #[test]
        fn datagram_decodes_only_with_the_key_that_encoded_it(
            kind in 1_u8..=3, link in 0_u8..8, session: u64, sequence: u32,
            from in "[a-z0-9-]{1,63}", to in "[a-z0-9-]{1,63}", length in 0_usize..2000,
        ) {
            let sent = datagram(kind, link, session, sequence, &from, &to);
            let bytes = sent.encode(&key("k"), length);
            prop_assert!(bytes.len() >= length);
            prop_assert_eq!(Datagram::decode(&key("k"), &bytes), Some(sent));
            prop_assert_eq!(Datagram::decode(&key("o"), &bytes), None);
        }

        #[test]
        fn flipped_bit_invalidates_the_datagram(index: prop::sample::Index, bit in 0_u8..8, length in 0_usize..300) {
            let mut bytes = datagram(1, 0, 7, 8, "pve1", "pve2").encode(&key("k"), length);
            *index.get_mut(&mut bytes) ^= 1 << bit;
            prop_assert_eq!(Datagram::decode(&key("k"), &bytes), None);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes: Vec<u8>) {
            prop_assert_eq!(Datagram::decode(&key("k"), &bytes), None);
            // Decoding must not panic even if the tag is valid.
            let mut mac = key("k").mac();
            let body = [&MAGIC[..], &bytes].concat();
            mac.update(&body);
            let _ = Datagram::decode(&key("k"), &[&body[..], &mac.finalize().into_bytes()].concat());
        }

        #[test]
        fn reply_is_never_longer_than_the_probe(
            from in "[a-z0-9-]{1,63}", to in "[a-z0-9-]{1,63}", length in 0_usize..300,
        ) {
            let probe = datagram(1, 0, 1, 1, &from, &to);
            prop_assert!(probe.reply().encode(&key("k"), 0).len() <= probe.encode(&key("k"), length).len());
        }
    }
}
