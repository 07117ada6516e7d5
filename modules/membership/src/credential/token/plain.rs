//! The form of a token's context that every program reads: JSON with whole host keys, and behind it a check of its own in
//! hexadecimal. It has no room for the port of an sshd, nor for the fingerprint of a host key.

use std::net::IpAddr;

use formats::base64;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::pin::Pin;
use super::{Context, Member};
use crate::credential::is_same_secret;

/// How base64 of a JSON object with a name in it begins.
pub(super) const BEGIN: &str = "eyJ";
/// Letters of the check.
pub(super) const CHECK: usize = 32;

#[derive(Deserialize, Serialize)]
struct Text {
    cluster: String,
    expires: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    members: Vec<MemberText>,
}

#[derive(Deserialize, Serialize)]
struct MemberText {
    address: IpAddr,
    keys: Vec<String>,
}

/// Writes a context and its check; `None` where it has no room for something.
pub(super) fn write(context: &Context, id: &str, seed: &str) -> Option<String> {
    let key = |pin: &Pin| if let Pin::Key(key) = pin { Some(key.clone()) } else { None };
    let member = |member: &Member| {
        let keys = member.pins.iter().map(key).collect::<Option<_>>()?;
        member.port.is_none().then_some(MemberText { address: member.address, keys })
    };
    let text = Text {
        cluster: context.cluster.clone(),
        expires: context.expires,
        node: context.node.clone(),
        members: context.members.iter().map(member).collect::<Option<_>>()?,
    };
    let text = base64::encode_url(&serde_json::to_vec(&text).ok()?);
    let check = check_of(&text, id, seed);
    Some(format!("{text}.{check}"))
}

/// Reads a context; `None` unless it is the one that was written with this id and seed.
pub(super) fn read(text: &str, check: &str, id: &str, seed: &str) -> Option<Context> {
    if !is_same_secret(check_of(text, id, seed).as_bytes(), check.as_bytes()) {
        return None;
    }
    let bytes = base64::decode_url(text)?;
    let read: Text = serde_json::from_str(std::str::from_utf8(&bytes).ok()?).ok()?;
    let member = |member: MemberText| {
        let pins = member.keys.into_iter().map(Pin::Key).collect();
        Member { address: member.address, port: None, pins }
    };
    let members = read.members.into_iter().map(member).collect();
    Some(Context { cluster: read.cluster, expires: read.expires, node: read.node, members })
}

fn check_of(text: &str, id: &str, seed: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(b"sddc.pve token 1\0");
    // As it is written, for one seed could be written in more than one way.
    hash.update(seed);
    hash.update(format!("{id}\0{text}").as_bytes());
    hash.finalize().iter().take(CHECK / 2).map(|byte| format!("{byte:02x}")).collect()
}
