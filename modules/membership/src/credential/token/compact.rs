//! The context of a token as bytes, for what the plain form has no room for: the port of an sshd.
//!
//! | bytes | what |
//! |---|---|
//! | 1 | version of this form, 2 |
//! | 2 | length of the whole, the check included |
//! | 4 | expiry, in seconds since 1970 |
//! | 1 + n | cluster name: length, UTF-8 |
//! | 1 + n | the only node that may use the token, of length 0 for any node |
//! | 1 | number of members, then each of them: |
//! | 1 | 1: the address is IPv6; 2: a port follows the address |
//! | 4 or 16, 0 or 2 | address, port of sshd |
//! | 1 | number of pins, then each of them: |
//! | 1 + 32 | 0: an ed25519 host key; 1 or 2: SHA-256 of an RSA or ECDSA host key |
//! | 16 | check: HMAC-SHA256 under the token's seed of `sddc.pve token 2`, a zero byte, the token's id and all of the above |
//!
//! Numbers have their highest byte first. The first three bytes are four characters of base64, so whoever reads a token
//! knows from these how long it is.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use hmac::{Hmac, Mac};
use sha2::Sha256;

use super::pin::{Family, Pin};
use super::{Context, Member};

/// The version of this form.
pub(super) const VERSION: u8 = 2;
/// Length of the version and of the length.
pub(super) const HEAD: usize = 3;
const CHECK: usize = 16;
const LABEL: &[u8] = b"sddc.pve token 2\0";
const IPV6: u8 = 1;
const PORT: u8 = 2;

/// Writes a context and its check.
pub(super) fn write(context: &Context, id: &str, seed: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut bytes = vec![VERSION, 0, 0];
    let expires = u32::try_from(context.expires).context("a token can't last that long")?;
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
            let pin = pin.shortened().context("a token has no room for such a host key")?;
            let (kind, digest) = match pin {
                Pin::Fingerprint(Family::Rsa, digest) => (1, digest),
                Pin::Fingerprint(Family::Ecdsa, digest) => (2, digest),
                Pin::Key(_) => (0, pin.ed25519_bytes().context("a token has no room for such a host key")?),
            };
            bytes.push(kind);
            bytes.extend(digest);
        }
    }
    let length = u16::try_from(bytes.len() + CHECK).context("a token can't name that many members")?;
    bytes[1..HEAD].copy_from_slice(&length.to_be_bytes());
    let check = mac(id, seed, &bytes).finalize().into_bytes();
    bytes.extend(&check[..CHECK]);
    Ok(bytes)
}

/// The length that the first bytes give; `None` where they are of another form.
pub(super) fn length(head: &[u8]) -> Option<usize> {
    match head {
        [VERSION, high, low, ..] => Some(usize::from(u16::from_be_bytes([*high, *low]))),
        _ => None,
    }
}

/// Reads a context; `None` unless it is the one that was written with this id and seed.
pub(super) fn read(bytes: &[u8], id: &str, seed: &[u8]) -> Option<Context> {
    let (body, check) = bytes.split_at_checked(bytes.len().checked_sub(CHECK)?)?;
    // In a time that reveals nothing of where they differ.
    mac(id, seed, body).verify_truncated_left(check).ok()?;
    let mut rest = body.get(HEAD..)?;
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
    let mac = Hmac::new_from_slice(seed).expect("HMAC takes a key of any length");
    [LABEL, id.as_bytes(), body].into_iter().fold(mac, Mac::chain_update)
}

fn count(number: usize) -> anyhow::Result<u8> {
    u8::try_from(number).with_context(|| format!("a token has no room for {number} of a kind"))
}

fn put_text(into: &mut Vec<u8>, text: &str) -> anyhow::Result<()> {
    ensure!(text.len() <= usize::from(u8::MAX), "{text:?} is too long for a token");
    into.push(count(text.len())?);
    into.extend(text.as_bytes());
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
