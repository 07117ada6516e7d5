//! A join token: the seed of an ed25519 key, and all that a node needs to use it, in one text. Owns its form and
//! the key; where tokens are registered and what they may do is reported elsewhere.
//!
//! `proxmox.<id>.<seed>.<context>.<check>`: the context names the members, their host keys, the cluster and the expiry; the check
//! ties it to the seed, so that nobody who does not have the seed can alter it. A second form, `compact`, has room for what the first
//! can't say. Every program reads the first, also one that has been in an image for long.

mod compact;
pub mod pin;
mod plain;

use std::fmt;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use crypto_box::aead::OsRng;
use crypto_box::aead::rand_core::RngCore;
use formats::root_keys;
use formats::{base64, pasted};
use secrecy::{ExposeSecret, SecretString};
use ssh_key::private::{Ed25519Keypair, KeypairData};
use ssh_key::{LineEnding, PrivateKey, PublicKey};
use zeroize::Zeroizing;

use pin::Pin;

const BEGIN: &str = "proxmox.";
/// Letters of the seed, 32 bytes.
const SEED_LENGTH: usize = 43;
/// A context names at most some dozens of members.
const LIMIT: usize = 64 << 10;
const REMEDY: &str = "take the whole text that pve_join_credential returned as join_string";

/// A token.
pub struct Token {
    /// Its name, which is no secret.
    pub id: String,
    /// What is sent with it.
    pub context: Context,
    seed: Zeroizing<[u8; 32]>,
}

/// What a node must know to use a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// Cluster name.
    pub cluster: String,
    /// Seconds since 1970.
    pub expires: u64,
    /// The only node that may use it.
    pub node: Option<String>,
    /// Members to ask, the best first.
    pub members: Vec<Member>,
}

/// A member and the host keys that it may show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its address.
    pub address: IpAddr,
    /// Port of its sshd, where it is another than 22.
    pub port: Option<u16>,
    /// Its host keys.
    pub pins: Vec<Pin>,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({:?}, {:?}, ..)", self.id, self.context)
    }
}

impl Token {
    /// A new token.
    pub fn new(context: Context) -> Self {
        let mut seed = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(seed.as_mut());
        let mut random = [0; root_keys::TOKEN_ID_LENGTH];
        OsRng.fill_bytes(&mut random);
        // 32 letters: each byte gives one without bias.
        let id =
            random.iter().map(|byte| char::from(b"abcdefghijkmnpqrstuvwxyz23456789"[usize::from(byte & 31)]));
        Self { id: id.collect(), context, seed }
    }

    /// Reads a token, also one that was wrapped, quoted or labelled on its way; the error never quotes it.
    pub fn parse(text: &SecretString) -> anyhow::Result<Self> {
        let text = text.expose_secret();
        ensure!(text.len() <= LIMIT, "the text is too long for a join token: {REMEDY}");
        let letters = pasted::letters(text, "._-");
        // A label may begin in the same way.
        let mut begins = letters.match_indices(BEGIN).map(|(at, _)| &letters[at + BEGIN.len()..]);
        let first = begins.next().with_context(|| {
            format!("the text is not a join token, which begins with \"{BEGIN}\": {REMEDY}")
        })?;
        Self::read(first).or_else(|error| begins.find_map(|rest| Self::read(rest).ok()).ok_or(error))
    }

    /// Reads what follows the first word, and behind it whatever was pasted along.
    fn read(text: &str) -> anyhow::Result<Self> {
        let cut = || format!("the token is truncated: {REMEDY}");
        let altered = || format!("the token was altered or damaged on its way: {REMEDY}");
        let (id, rest) = text.split_once('.').with_context(cut)?;
        ensure!(root_keys::is_token_id(id), altered());
        let (seed_text, rest) = rest.split_once('.').with_context(cut)?;
        ensure!(seed_text.len() == SEED_LENGTH, altered());
        let bytes = base64::decode_url(seed_text).map(Zeroizing::new).with_context(altered)?;
        let seed = Zeroizing::new(<[u8; 32]>::try_from(bytes.as_slice()).ok().with_context(altered)?);
        let context = if rest.starts_with(plain::BEGIN) {
            let (context, check) = rest.split_once('.').with_context(cut)?;
            let check = check.get(..plain::CHECK).with_context(cut)?;
            plain::read(context, check, id, seed_text)
        } else {
            let head = rest.get(..compact::HEAD.div_ceil(3) * 4).with_context(cut)?;
            let length = base64::decode_url(head).and_then(|head| compact::length(&head));
            let length = (length.with_context(altered)? * 4).div_ceil(3);
            let whole = rest.get(..length).with_context(|| {
                let there = BEGIN.len() + text.len();
                let all = there + length - rest.len();
                format!("the token is truncated, {there} of {all} characters are there: {REMEDY}")
            })?;
            base64::decode_url(whole).and_then(|bytes| compact::read(&bytes, id, seed.as_slice()))
        };
        Ok(Self { id: id.to_owned(), context: context.with_context(altered)?, seed })
    }

    /// The token as one text.
    pub fn render(&self) -> anyhow::Result<SecretString> {
        let seed = Zeroizing::new(base64::encode_url(self.seed.as_slice()));
        let context = match plain::write(&self.context, &self.id, &seed) {
            Some(context) => context,
            None => base64::encode_url(&compact::write(&self.context, &self.id, self.seed.as_slice())?),
        };
        Ok(SecretString::from(format!("{BEGIN}{}.{}.{context}", self.id, seed.as_str())))
    }

    /// The public half as authorized_keys has it, without options and comment.
    pub fn public_key(&self) -> String {
        let key = PublicKey::from(Ed25519Keypair::from_seed(&self.seed).public);
        key.to_openssh().expect("a key without a comment can be written")
    }

    /// The private half as `ssh -i` reads it.
    pub fn private_key(&self) -> SecretString {
        let pair = KeypairData::from(Ed25519Keypair::from_seed(&self.seed));
        let key = PrivateKey::new(pair, self.id.as_str()).and_then(|key| key.to_openssh(LineEnding::LF));
        SecretString::from(key.expect("a key without a passphrase can be written").as_str())
    }
}

#[cfg(test)]
mod tests;
