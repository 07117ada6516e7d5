//! Recognises the routes and addresses that commands in the interfaces file add, in the common forms of ip(8) and
//! route(8).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::Route;

/// Returns the route that a line adds to the main table for the interface `name`.
pub(super) fn route(line: &str, name: &str) -> Option<Route> {
    let args = command(line, name)?;
    let rest = match args[..] {
        ["ip", object, "add" | "replace", ref rest @ ..] if "route".starts_with(object) => rest,
        ["route", "add", ref rest @ ..] => rest,
        _ => return None,
    };
    if value_after(rest, "table").is_some_and(|table| table != "main") {
        return None;
    }
    let via: Option<IpAddr> =
        value_after(rest, "via").or(value_after(rest, "gw")).map(str::parse).transpose().ok()?;
    let destination = match (*rest.first()?, value_after(rest, "netmask")) {
        ("default", _) if via?.is_ipv6() => IpNet::new(Ipv6Addr::UNSPECIFIED.into(), 0).ok()?,
        ("default", _) => IpNet::new(Ipv4Addr::UNSPECIFIED.into(), 0).ok()?,
        (destination, Some(mask)) => network(destination.parse().ok()?, mask)?,
        (destination, None) => parse_cidr(destination)?,
    };
    Some(Route { destination, via })
}

/// Returns the address that a line adds to the interface `name`.
pub(super) fn address(line: &str, name: &str) -> Option<IpNet> {
    match command(line, name)?[..] {
        ["ip", object, "add" | "replace", text, ..] if "address".starts_with(object) => parse_cidr(text),
        _ => None,
    }
}

/// Combines an address with a mask, which is either a prefix length or in dotted notation.
pub(super) fn network(address: IpAddr, mask: &str) -> Option<IpNet> {
    let length = mask.parse().ok().or_else(|| ipnet::ip_mask_to_prefix(mask.parse().ok()?).ok())?;
    IpNet::new(address, length).ok()
}

/// Returns the arguments of a line's first command without its flags, or `None` if the command applies to another
/// interface.
fn command<'a>(line: &'a str, name: &str) -> Option<Vec<&'a str>> {
    let mut args = line.split_whitespace().take_while(|arg| !arg.starts_with(['#', '|', '&', ';']));
    args.next().filter(|first| ["up", "post-up"].contains(first))?;
    let program = args.next()?.rsplit('/').next()?;
    let rest = args.filter(|arg| !arg.starts_with('-') && *arg != "inet6");
    let args: Vec<&str> = std::iter::once(program).chain(rest).collect();
    value_after(&args, "dev").is_none_or(|dev| [name, "$IFACE", "${IFACE}"].contains(&dev)).then_some(args)
}

fn value_after<'a>(args: &[&'a str], key: &str) -> Option<&'a str> {
    args.windows(2).find(|pair| pair[0] == key).map(|pair| pair[1])
}

fn parse_cidr(text: &str) -> Option<IpNet> {
    text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok()
}
