//! Splits an interfaces file into lines, each with its original text, its meaning and the stanza that it belongs to.

use std::net::IpAddr;

use anyhow::Context;
use ipnet::IpNet;

use super::{ROUTE_MARKER, Route, SETTINGS, SLAVES, commands};

/// A logical line, including any backslash continuation lines.
pub(super) struct Line<'a> {
    /// The original text, including the line ending.
    pub(super) raw: &'a str,
    /// The text joined into a single line and trimmed.
    pub(super) text: String,
    pub(super) kind: LineKind,
    pub(super) stanza: Option<Stanza>,
}

/// An `iface` line and the options below it.
#[derive(Clone)]
pub(super) struct Stanza {
    /// The index of the `iface` line.
    pub(super) header: usize,
    pub(super) name: String,
    pub(super) family: usize,
}

#[derive(Clone, PartialEq)]
pub(super) enum LineKind {
    Blank,
    Comment,
    /// A line that lists interfaces to bring up automatically.
    Auto,
    /// The `iface` line that starts a stanza.
    Header,
    Address(IpNet),
    /// An option that qualifies the given address, such as `netmask`.
    AddressOption(Option<IpNet>),
    Gateway(IpAddr),
    Route(Route),
    Setting(&'static str, String),
    /// Any other option within a stanza.
    Custom,
    /// Any other line outside a stanza, such as `source`.
    TopLevel,
}

impl Line<'_> {
    /// Returns the tokens of the line, up to any trailing comment.
    pub(super) fn tokens(&self) -> Vec<&str> {
        self.text.split_whitespace().take_while(|token| !token.starts_with('#')).collect()
    }

    pub(super) fn is_option(&self) -> bool {
        self.stanza.is_some() && !matches!(self.kind, LineKind::Blank | LineKind::Comment | LineKind::Header)
    }
}

/// Splits a file into logical lines. Concatenating their `raw` fields reproduces the input.
pub(super) fn split(text: &str) -> anyhow::Result<Vec<Line<'_>>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    let mut current_stanza: Option<Stanza> = None;
    for raw in logical_lines(text) {
        let pieces = raw.trim_start_matches('\u{feff}').lines().map(str::trim);
        let text = pieces.map(|piece| piece.trim_end_matches('\\').trim()).collect::<Vec<_>>().join(" ");
        let tokens: Vec<&str> = text.split_whitespace().collect();
        let is_top_level = |first: &str| {
            ["source", "source-directory", "mapping", "rename", "vlan"].contains(&first)
                || first.starts_with("allow-")
        };
        let (kind, stanza) = match tokens[..] {
            [] => (LineKind::Blank, None),
            // A comment after an empty line belongs to whatever follows, unless the stanza continues.
            [first, ..] if first.starts_with('#') => {
                (LineKind::Comment, lines.last().and_then(|last| last.stanza.clone()))
            }
            ["auto" | "allow-auto" | "allow-hotplug", ..] => {
                current_stanza = None;
                (LineKind::Auto, None)
            }
            ["iface", name, ref rest @ ..] => {
                let family = usize::from(rest.first() == Some(&"inet6"));
                current_stanza = Some(Stanza { header: lines.len(), name: name.to_owned(), family });
                (LineKind::Header, current_stanza.clone())
            }
            [first, ..] if current_stanza.is_none() || is_top_level(first) => {
                current_stanza = None;
                (LineKind::TopLevel, None)
            }
            _ => {
                let preceding = lines.iter_mut().rev().take_while(|line| line.stanza.is_none());
                preceding.for_each(|line| line.stanza.clone_from(&current_stanza));
                (LineKind::Custom, current_stanza.clone())
            }
        };
        lines.push(Line { raw, text, kind, stanza });
    }
    for index in 0..lines.len() {
        if let Some(stanza) = lines[index].stanza.as_ref().filter(|_| lines[index].kind == LineKind::Custom) {
            let kind = parse_option(&lines, index, stanza);
            let message =
                || format!("cannot parse {:?} in the definition of {}", lines[index].text, stanza.name);
            lines[index].kind = kind.with_context(message)?;
        }
    }
    Ok(lines)
}

fn logical_lines(text: &str) -> Vec<&str> {
    let (mut lines, mut start, mut end) = (Vec::new(), 0, 0);
    for piece in text.split_inclusive('\n') {
        end += piece.len();
        let continues = piece.trim_end().ends_with('\\') && !piece.trim_start().starts_with('#');
        if !continues || end == text.len() {
            lines.push(&text[start..end]);
            start = end;
        }
    }
    lines
}

/// Classifies the option at `index`. The options above it must already be classified.
fn parse_option(lines: &[Line<'_>], index: usize, stanza: &Stanza) -> Option<LineKind> {
    let line = &lines[index];
    Some(match line.tokens()[..] {
        ["address", text] => LineKind::Address(parse_address(lines, index, stanza, text)?),
        ["netmask" | "broadcast" | "network", _] => {
            let addresses =
                stanza_lines(lines, stanza).filter_map(|(position, line)| match line.tokens()[..] {
                    ["address", text] => Some((position, parse_address(lines, position, stanza, text)?)),
                    _ => None,
                });
            // The option applies to the nearest address above it, or to the first address if there is none above.
            LineKind::AddressOption(
                addresses
                    .reduce(|best, next| if next.0 < index { next } else { best })
                    .map(|(_, address)| address),
            )
        }
        ["gateway", text] => LineKind::Gateway(text.parse().ok()?),
        ["address" | "gateway", ..] => return None,
        ["post-up", "ip", "address", "replace", text, "dev", name] if name == stanza.name => {
            text.parse().map_or(LineKind::Custom, LineKind::Address)
        }
        ["post-up", ..] if line.text.ends_with(ROUTE_MARKER) => {
            commands::route(&line.text, &stanza.name).map_or(LineKind::Custom, LineKind::Route)
        }
        [key, ref values @ ..] => {
            let key = key.replace('_', "-");
            let key = match key.as_str() {
                "slaves" | "bond-ports" => SLAVES,
                "bridge-trunk" => "bridge-vids",
                other => other,
            };
            let setting = SETTINGS.into_iter().find(|setting| *setting == key);
            setting.map_or(LineKind::Custom, |key| LineKind::Setting(key, values.join(" ")))
        }
        [] => LineKind::Custom,
    })
}

fn stanza_lines<'a>(lines: &'a [Line<'a>], stanza: &Stanza) -> impl Iterator<Item = (usize, &'a Line<'a>)> {
    let header = stanza.header;
    let is_in_stanza = move |(_, line): &(usize, &Line<'_>)| {
        line.stanza.as_ref().is_some_and(|candidate| candidate.header == header)
    };
    lines.iter().enumerate().skip(header + 1).take_while(is_in_stanza)
}

/// Parses an address. If it has no prefix length, the next `netmask` below it applies, or otherwise the last one in the
/// stanza.
fn parse_address(lines: &[Line<'_>], index: usize, stanza: &Stanza, text: &str) -> Option<IpNet> {
    let Ok(address) = text.parse::<IpAddr>() else { return text.parse().ok() };
    let masks = stanza_lines(lines, stanza).filter_map(|(position, line)| match line.tokens()[..] {
        ["netmask", mask] => Some((position, mask)),
        _ => None,
    });
    let Some((_, mask)) = masks.reduce(|best, next| if best.0 > index { best } else { next }) else {
        return Some(address.into());
    };
    commands::network(address, mask)
}
