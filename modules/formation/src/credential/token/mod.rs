//! Join tokens: a single string that contains the seed of an ed25519 key and everything a node needs to use it. This
//! module defines the format and derives the key. Registration and authorisation are handled elsewhere.
//!
//! The format is `proxmox.<id>.<seed>.<context>.<check>`. The context lists the members, their host keys, the cluster
//! and the expiry time. The check value binds the context to the seed, so it cannot be altered without knowing the
//! seed.
//!
//! This `plain` format can be read by every release, even by an old binary in a system image. The `compact` format is
//! used for contexts that the plain format cannot express.

mod compact;
pub mod pin;
mod plain;

use std::fmt;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use formats::root_keys;
use formats::{base64, pasted_text};
use host::Node;
use secrecy::{ExposeSecret, SecretString};
use ssh_key::private::{Ed25519Keypair, KeypairData};
use ssh_key::{LineEnding, PrivateKey, PublicKey};
use zeroize::Zeroizing;

use pin::Pin;

const PREFIX: &str = "proxmox.";
/// The number of characters in the encoded 32-byte seed.
const SEED_LENGTH: usize = 43;
/// Maximum input size, in bytes. A context lists a few dozen members at most.
const MAX_INPUT_LENGTH: usize = 64 << 10;
const REMEDY: &str = "use the complete text that pve_join_credential returned as token";

/// A join token, including its secret seed.
pub struct Token {
    /// The token ID, which is not secret.
    pub id: String,
    /// The information about the cluster that is embedded in the token.
    pub context: Context,
    seed: Zeroizing<[u8; 32]>,
}

/// The information that a node needs to use a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// The name of the cluster.
    pub cluster: String,
    /// The expiry time, as a Unix timestamp.
    pub expires: u64,
    /// The only node that may use the token, if it is restricted to one.
    pub node: Option<String>,
    /// The members to contact, in order of preference.
    pub members: Vec<Member>,
}

/// A member's SSH endpoint and pinned host keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member's IP address.
    pub address: IpAddr,
    /// The SSH port, if it is not 22.
    pub port: Option<u16>,
    /// The host keys that the member may present.
    pub pins: Vec<Pin>,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({:?}, {:?}, ..)", self.id, self.context)
    }
}

impl Token {
    /// Generates a token with a random ID and seed.
    pub fn new(node: &Node, context: Context) -> Self {
        let mut seed = Zeroizing::new([0; 32]);
        node.random().fill(seed.as_mut());
        Self { id: node.random().text(root_keys::TOKEN_ID_LENGTH), context, seed }
    }

    /// Parses a token, even if it was line-wrapped, quoted or labelled in transit. Errors never quote the input.
    pub fn parse(text: &SecretString) -> anyhow::Result<Self> {
        let text = text.expose_secret();
        ensure!(text.len() <= MAX_INPUT_LENGTH, "the text is too long for a join token: {REMEDY}");
        let cleaned = pasted_text::keep_characters(text, "._-");
        // A label in front of the token may contain the prefix too, so every occurrence is tried.
        let mut candidates = cleaned.match_indices(PREFIX).map(|(index, _)| &cleaned[index + PREFIX.len()..]);
        let first = candidates.next().with_context(|| {
            format!("the text is not a join token, which begins with \"{PREFIX}\": {REMEDY}")
        })?;
        Self::parse_after_prefix(first)
            .or_else(|error| candidates.find_map(|rest| Self::parse_after_prefix(rest).ok()).ok_or(error))
    }

    /// Parses the text after the prefix, ignoring anything that was pasted after the token.
    fn parse_after_prefix(text: &str) -> anyhow::Result<Self> {
        let truncated = || format!("the token is truncated: {REMEDY}");
        let altered = || format!("the token was altered or damaged in transit: {REMEDY}");
        let (id, rest) = text.split_once('.').with_context(truncated)?;
        ensure!(root_keys::is_token_id(id), altered());
        let (seed_text, rest) = rest.split_once('.').with_context(truncated)?;
        ensure!(seed_text.len() == SEED_LENGTH, altered());
        let bytes = base64::decode_url(seed_text).map(Zeroizing::new).with_context(altered)?;
        let seed = Zeroizing::new(<[u8; 32]>::try_from(bytes.as_slice()).ok().with_context(altered)?);
        let context = if rest.starts_with(plain::PREFIX) {
            let (context, check) = rest.split_once('.').with_context(truncated)?;
            let check = check.get(..plain::CHECK_LENGTH).with_context(truncated)?;
            plain::read(context, check, id, seed_text)
        } else {
            let header = rest.get(..compact::HEADER_LENGTH.div_ceil(3) * 4).with_context(truncated)?;
            let length = base64::decode_url(header).and_then(|header| compact::length(&header));
            let length = (length.with_context(altered)? * 4).div_ceil(3);
            let encoded = rest.get(..length).with_context(|| {
                let present = PREFIX.len() + text.len();
                let expected = present + length - rest.len();
                format!(
                    "the token is truncated (only {present} of {expected} characters are present): {REMEDY}"
                )
            })?;
            base64::decode_url(encoded).and_then(|bytes| compact::read(&bytes, id, seed.as_slice()))
        };
        Ok(Self { id: id.to_owned(), context: context.with_context(altered)?, seed })
    }

    /// Encodes the token as a single string.
    pub fn render(&self) -> anyhow::Result<SecretString> {
        let seed = Zeroizing::new(base64::encode_url(self.seed.as_slice()));
        let context = match plain::write(&self.context, &self.id, &seed) {
            Some(context) => context,
            None => base64::encode_url(&compact::write(&self.context, &self.id, self.seed.as_slice())?),
        };
        Ok(SecretString::from(format!("{PREFIX}{}.{}.{context}", self.id, seed.as_str())))
    }

    /// Returns the public key in authorized_keys format, without options or a comment.
    pub fn public_key(&self) -> String {
        let key = PublicKey::from(Ed25519Keypair::from_seed(&self.seed).public);
        key.to_openssh().expect("a key without a comment can always be encoded")
    }

    /// Returns the private key in the format that `ssh -i` expects.
    pub fn private_key(&self) -> SecretString {
        let pair = KeypairData::from(Ed25519Keypair::from_seed(&self.seed));
        let key = PrivateKey::new(pair, self.id.as_str()).and_then(|key| key.to_openssh(LineEnding::LF));
        SecretString::from(key.expect("a key without a passphrase can always be encoded").as_str())
    }
}

#[cfg(test)]
mod tests;
