//! Routes and addresses that a line of the file adds by a command, in the usual spellings of ip(8) and route(8).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::Route;

/// The route of the main table that a line adds to this interface.
pub(super) fn route(line: &str, name: &str) -> Option<Route> {
    let words = command(line, name)?;
    let rest = match words[..] {
        ["ip", object, "add" | "replace", ref rest @ ..] if "route".starts_with(object) => rest,
        ["route", "add", ref rest @ ..] => rest,
        _ => return None,
    };
    if after(rest, "table").is_some_and(|table| table != "main") {
        return None;
    }
    let via: Option<IpAddr> = after(rest, "via").or(after(rest, "gw")).map(str::parse).transpose().ok()?;
    let to = match (*rest.first()?, after(rest, "netmask")) {
        ("default", _) if via?.is_ipv6() => IpNet::new(Ipv6Addr::UNSPECIFIED.into(), 0).ok()?,
        ("default", _) => IpNet::new(Ipv4Addr::UNSPECIFIED.into(), 0).ok()?,
        (to, Some(mask)) => network(to.parse().ok()?, mask)?,
        (to, None) => with_length(to)?,
    };
    Some(Route { to, via })
}

/// The address that a line adds to this interface.
pub(super) fn address(line: &str, name: &str) -> Option<IpNet> {
    match command(line, name)?[..] {
        ["ip", object, "add" | "replace", text, ..] if "address".starts_with(object) => with_length(text),
        _ => None,
    }
}

/// A mask is a length, or has dots.
pub(super) fn network(address: IpAddr, mask: &str) -> Option<IpNet> {
    let length = mask.parse().ok().or_else(|| ipnet::ip_mask_to_prefix(mask.parse().ok()?).ok())?;
    IpNet::new(address, length).ok()
}

/// The words of a line's first command without its switches, unless it is about another interface.
fn command<'a>(line: &'a str, name: &str) -> Option<Vec<&'a str>> {
    let mut words = line.split_whitespace().take_while(|word| !word.starts_with(['#', '|', '&', ';']));
    words.next().filter(|first| ["up", "post-up"].contains(first))?;
    let program = words.next()?.rsplit('/').next()?;
    let rest = words.filter(|word| !word.starts_with('-') && *word != "inet6");
    let words: Vec<&str> = std::iter::once(program).chain(rest).collect();
    after(&words, "dev").is_none_or(|dev| [name, "$IFACE", "${IFACE}"].contains(&dev)).then_some(words)
}

fn after<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.windows(2).find(|pair| pair[0] == key).map(|pair| pair[1])
}

fn with_length(text: &str) -> Option<IpNet> {
    text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok()
}
