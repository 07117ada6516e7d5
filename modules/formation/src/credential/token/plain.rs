//! The encoding of a token's context that every release can read: JSON with complete host keys, followed by a separate
//! check value in hexadecimal. It cannot express an SSH port or a host key fingerprint.

use std::net::IpAddr;

use formats::base64;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::pin::Pin;
use super::{Context, Member};
use crate::credential::is_same_secret;

/// The first base64 characters of a JSON object that starts with a named field.
pub(super) const PREFIX: &str = "eyJ";
/// The number of characters in the check value.
pub(super) const CHECK_LENGTH: usize = 32;

#[derive(Deserialize, Serialize)]
struct ContextJson {
    cluster: String,
    expires: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    members: Vec<MemberJson>,
}

#[derive(Deserialize, Serialize)]
struct MemberJson {
    address: IpAddr,
    keys: Vec<String>,
}

/// Encodes a context, followed by its check value. Returns `None` if this format cannot express the context.
pub(super) fn write(context: &Context, id: &str, seed: &str) -> Option<String> {
    let key = |pin: &Pin| if let Pin::Key(key) = pin { Some(key.clone()) } else { None };
    let member = |member: &Member| {
        let keys = member.pins.iter().map(key).collect::<Option<_>>()?;
        member.port.is_none().then_some(MemberJson { address: member.address, keys })
    };
    let json = ContextJson {
        cluster: context.cluster.clone(),
        expires: context.expires,
        node: context.node.clone(),
        members: context.members.iter().map(member).collect::<Option<_>>()?,
    };
    let text = base64::encode_url(&serde_json::to_vec(&json).ok()?);
    let check = compute_check(&text, id, seed);
    Some(format!("{text}.{check}"))
}

/// Decodes a context. Returns `None` unless it was encoded with this ID and seed and is unaltered.
pub(super) fn read(text: &str, check: &str, id: &str, seed: &str) -> Option<Context> {
    if !is_same_secret(compute_check(text, id, seed).as_bytes(), check.as_bytes()) {
        return None;
    }
    let bytes = base64::decode_url(text)?;
    let parsed: ContextJson = serde_json::from_str(std::str::from_utf8(&bytes).ok()?).ok()?;
    let member = |member: MemberJson| {
        let pins = member.keys.into_iter().map(Pin::Key).collect();
        Member { address: member.address, port: None, pins }
    };
    let members = parsed.members.into_iter().map(member).collect();
    Some(Context { cluster: parsed.cluster, expires: parsed.expires, node: parsed.node, members })
}

fn compute_check(text: &str, id: &str, seed: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(b"sddc.pve token 1\0");
    // The seed is hashed in its encoded form, because one seed can have more than one encoding.
    hash.update(seed);
    hash.update(format!("{id}\0{text}").as_bytes());
    hash.finalize().iter().take(CHECK_LENGTH / 2).map(|byte| format!("{byte:02x}")).collect()
}
