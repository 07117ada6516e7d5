//! The binary encoding of a token's context. It is used for what the plain format cannot express, namely an SSH port.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format version, 2 |
//! | 2 | total length, including the check value |
//! | 4 | expiry time, as a Unix timestamp |
//! | 1 + n | cluster name: length, UTF-8 |
//! | 1 + n | the only node that may use the token; length 0 means any node |
//! | 1 | number of members, followed for each member by: |
//! | 1 | flags. 1: the address is IPv6; 2: a port follows the address |
//! | 4 or 16, 0 or 2 | address, SSH port |
//! | 1 | number of pins, followed for each pin by: |
//! | 1 + 32 | 0: an ed25519 host key; 1 or 2: SHA-256 of an RSA or ECDSA host key |
//! | 16 | check value: HMAC-SHA256, keyed with the token's seed, of `sddc.pve token 2`, a zero byte, the token ID and all of the above |
//!
//! Numbers are big-endian. The first three bytes encode to four base64 characters, from which a parser can determine
//! the length of the token.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::pin::{Family, Pin};
use super::{Context, Member};

/// The version of this format.
pub(super) const VERSION: u8 = 2;
/// The size of the header, which consists of the version and the total length.
pub(super) const HEADER_LENGTH: usize = 3;
const CHECK_LENGTH: usize = 16;
const LABEL: &[u8] = b"sddc.pve token 2\0";
const IPV6: u8 = 1;
const PORT: u8 = 2;

/// Encodes a context, followed by its check value.
pub(super) fn write(context: &Context, id: &str, seed: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut bytes = vec![VERSION, 0, 0];
    let expires =
        u32::try_from(context.expires).context("the expiry time is too far in the future for a token")?;
    bytes.extend(expires.to_be_bytes());
    put_text(&mut bytes, &context.cluster)?;
    put_text(&mut bytes, context.node.as_deref().unwrap_or_default())?;
    bytes.push(count(context.members.len())?);
    for member in &context.members {
        let port = member.port.map(u16::to_be_bytes);
        let flags = if member.address.is_ipv6() { IPV6 } else { 0 } | if port.is_some() { PORT } else { 0 };
        bytes.push(flags);
        match member.address {
            IpAddr::V4(address) => bytes.extend(address.octets()),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
        bytes.extend(port.into_iter().flatten());
        bytes.push(count(member.pins.len())?);
        for pin in &member.pins {
            let pin = pin.shortened().context("this type of host key cannot be stored in a token")?;
            let (kind, digest) = match pin {
                Pin::Fingerprint(Family::Rsa, digest) => (1, digest),
                Pin::Fingerprint(Family::Ecdsa, digest) => (2, digest),
                Pin::Key(_) => {
                    (0, pin.ed25519_bytes().context("this type of host key cannot be stored in a token")?)
                }
            };
            bytes.push(kind);
            bytes.extend(digest);
        }
    }
    let length =
        u16::try_from(bytes.len() + CHECK_LENGTH).context("there are too many members to list in a token")?;
    bytes[1..HEADER_LENGTH].copy_from_slice(&length.to_be_bytes());
    let check = mac(id, seed, &bytes).finalize().into_bytes();
    bytes.extend(&check[..CHECK_LENGTH]);
    Ok(bytes)
}

/// Returns the total length stated in the header, or `None` if the header belongs to a different format.
pub(super) fn length(header: &[u8]) -> Option<usize> {
    match header {
        [VERSION, high, low, ..] => Some(usize::from(u16::from_be_bytes([*high, *low]))),
        _ => None,
    }
}

/// Decodes a context. Returns `None` unless it was encoded with this ID and seed and is unaltered.
pub(super) fn read(bytes: &[u8], id: &str, seed: &[u8]) -> Option<Context> {
    let (body, check) = bytes.split_at_checked(bytes.len().checked_sub(CHECK_LENGTH)?)?;
    // This comparison takes constant time.
    mac(id, seed, body).verify_truncated_left(check).ok()?;
    let mut rest = body.get(HEADER_LENGTH..)?;
    let expires = u32::from_be_bytes(take(&mut rest)?).into();
    let cluster = take_text(&mut rest)?;
    let node = Some(take_text(&mut rest)?).filter(|node| !node.is_empty());
    let [count] = take(&mut rest)?;
    let members = (0..count).map(|_| take_member(&mut rest)).collect::<Option<_>>()?;
    rest.is_empty().then_some(Context { cluster, expires, node, members })
}

fn take_member(rest: &mut &[u8]) -> Option<Member> {
    let [flags] = take(rest)?;
    let address = match flags & IPV6 {
        0 => IpAddr::from(take::<4>(rest)?),
        _ => IpAddr::from(take::<16>(rest)?),
    };
    let port = if flags & PORT == 0 { None } else { Some(u16::from_be_bytes(take(rest)?)) };
    let [count] = take(rest)?;
    let pins = (0..count).map(|_| {
        let [kind] = take(rest)?;
        let digest = take::<32>(rest)?;
        match kind {
            0 => Some(Pin::ed25519(&digest)),
            1 => Some(Pin::Fingerprint(Family::Rsa, digest)),
            2 => Some(Pin::Fingerprint(Family::Ecdsa, digest)),
            _ => None,
        }
    });
    let pins = pins.collect::<Option<_>>()?;
    Some(Member { address, port, pins })
}

fn mac(id: &str, seed: &[u8], body: &[u8]) -> Hmac<Sha256> {
    let mac = Hmac::new_from_slice(seed).expect("HMAC accepts a key of any length");
    [LABEL, id.as_bytes(), body].into_iter().fold(mac, Mac::chain_update)
}

fn count(number: usize) -> anyhow::Result<u8> {
    u8::try_from(number).with_context(|| format!("a list of {number} items is too long for a token"))
}

fn put_text(bytes: &mut Vec<u8>, text: &str) -> anyhow::Result<()> {
    ensure!(text.len() <= usize::from(u8::MAX), "{text:?} is too long for a token");
    bytes.push(count(text.len())?);
    bytes.extend(text.as_bytes());
    Ok(())
}

fn take_text(rest: &mut &[u8]) -> Option<String> {
    let [length] = take(rest)?;
    let (text, after) = rest.split_at_checked(length.into())?;
    *rest = after;
    String::from_utf8(text.to_vec()).ok()
}

fn take<const LENGTH: usize>(rest: &mut &[u8]) -> Option<[u8; LENGTH]> {
    let (bytes, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*bytes)
}
