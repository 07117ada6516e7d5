//! The lines of the file, each with its text as it is written, what it says, and the stanza that it belongs to.

use std::net::IpAddr;

use anyhow::Context;
use ipnet::IpNet;

use super::{MARK, Route, SETTINGS, SLAVES, commands};

/// One line, with those that a backslash joins to it.
pub(super) struct Line<'a> {
    /// As it is written, with its end.
    pub(super) raw: &'a str,
    /// In one piece, and trimmed.
    pub(super) text: String,
    pub(super) says: Says,
    pub(super) stanza: Option<Stanza>,
}

/// An `iface` line, and what stands below it.
#[derive(Clone)]
pub(super) struct Stanza {
    /// The number of that line.
    pub(super) head: usize,
    pub(super) name: String,
    pub(super) family: usize,
}

#[derive(Clone, PartialEq)]
pub(super) enum Says {
    Nothing,
    Comment,
    /// That the interfaces after its first word come up.
    Auto,
    /// That a stanza begins.
    Head,
    Address(IpNet),
    /// Something about this address, such as its `netmask`.
    OfAddress(Option<IpNet>),
    Gateway(IpAddr),
    Route(Route),
    Setting(&'static str, String),
    /// Any other option.
    Own,
    /// Anything else outside of stanzas, such as `source`.
    Other,
}

impl Line<'_> {
    /// Up to a comment at its end.
    pub(super) fn words(&self) -> Vec<&str> {
        self.text.split_whitespace().take_while(|word| !word.starts_with('#')).collect()
    }

    pub(super) fn is_option(&self) -> bool {
        self.stanza.is_some() && !matches!(self.says, Says::Nothing | Says::Comment | Says::Head)
    }
}

/// Their `raw` texts together are the whole text.
pub(super) fn split(text: &str) -> anyhow::Result<Vec<Line<'_>>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    let mut open: Option<Stanza> = None;
    for raw in joined(text) {
        let pieces = raw.trim_start_matches('\u{feff}').lines().map(str::trim);
        let text = pieces.map(|piece| piece.trim_end_matches('\\').trim()).collect::<Vec<_>>().join(" ");
        let words: Vec<&str> = text.split_whitespace().collect();
        let is_other = |first: &str| {
            ["source", "source-directory", "mapping", "rename", "vlan"].contains(&first)
                || first.starts_with("allow-")
        };
        let (says, stanza) = match words[..] {
            [] => (Says::Nothing, None),
            // A comment after a blank line is about what follows, unless the stanza goes on.
            [first, ..] if first.starts_with('#') => {
                (Says::Comment, lines.last().and_then(|last| last.stanza.clone()))
            }
            ["auto" | "allow-auto" | "allow-hotplug", ..] => {
                open = None;
                (Says::Auto, None)
            }
            ["iface", name, ref rest @ ..] => {
                let family = usize::from(rest.first() == Some(&"inet6"));
                open = Some(Stanza { head: lines.len(), name: name.to_owned(), family });
                (Says::Head, open.clone())
            }
            [first, ..] if open.is_none() || is_other(first) => {
                open = None;
                (Says::Other, None)
            }
            _ => {
                let between = lines.iter_mut().rev().take_while(|line| line.stanza.is_none());
                between.for_each(|line| line.stanza.clone_from(&open));
                (Says::Own, open.clone())
            }
        };
        lines.push(Line { raw, text, says, stanza });
    }
    for at in 0..lines.len() {
        if let Some(stanza) = lines[at].stanza.as_ref().filter(|_| lines[at].says == Says::Own) {
            let says = option(&lines, at, stanza);
            let unread = || format!("{:?} of {} is not understood", lines[at].text, stanza.name);
            lines[at].says = says.with_context(unread)?;
        }
    }
    Ok(lines)
}

fn joined(text: &str) -> Vec<&str> {
    let (mut found, mut start, mut end) = (Vec::new(), 0, 0);
    for piece in text.split_inclusive('\n') {
        end += piece.len();
        let goes_on = piece.trim_end().ends_with('\\') && !piece.trim_start().starts_with('#');
        if !goes_on || end == text.len() {
            found.push(&text[start..end]);
            start = end;
        }
    }
    found
}

/// What an option says; those above it are read already.
fn option(lines: &[Line<'_>], at: usize, stanza: &Stanza) -> Option<Says> {
    let line = &lines[at];
    Some(match line.words()[..] {
        ["address", text] => Says::Address(address(lines, at, stanza, text)?),
        ["netmask" | "broadcast" | "network", _] => {
            let own = options(lines, stanza).filter_map(|(place, line)| match line.words()[..] {
                ["address", text] => Some((place, address(lines, place, stanza, text)?)),
                _ => None,
            });
            // That above it, else the first.
            Says::OfAddress(own.reduce(|one, next| if next.0 < at { next } else { one }).map(|(_, own)| own))
        }
        ["gateway", text] => Says::Gateway(text.parse().ok()?),
        ["address" | "gateway", ..] => return None,
        ["post-up", "ip", "address", "replace", text, "dev", name] if name == stanza.name => {
            text.parse().map_or(Says::Own, Says::Address)
        }
        ["post-up", ..] if line.text.ends_with(MARK) => {
            commands::route(&line.text, &stanza.name).map_or(Says::Own, Says::Route)
        }
        [key, ref values @ ..] => {
            let key = if key == "slaves" { SLAVES.to_owned() } else { key.replace('_', "-") };
            let known = SETTINGS.into_iter().find(|known| *known == key);
            known.map_or(Says::Own, |key| Says::Setting(key, values.join(" ")))
        }
        [] => Says::Own,
    })
}

fn options<'a>(lines: &'a [Line<'a>], stanza: &Stanza) -> impl Iterator<Item = (usize, &'a Line<'a>)> {
    let head = stanza.head;
    let is_in =
        move |(_, line): &(usize, &Line<'_>)| line.stanza.as_ref().is_some_and(|own| own.head == head);
    lines.iter().enumerate().skip(head + 1).take_while(is_in)
}

/// Its mask is the next one below it, else the stanza's last.
fn address(lines: &[Line<'_>], at: usize, stanza: &Stanza, text: &str) -> Option<IpNet> {
    let Ok(address) = text.parse::<IpAddr>() else { return text.parse().ok() };
    let masks = options(lines, stanza).filter_map(|(place, line)| match line.words()[..] {
        ["netmask", mask] => Some((place, mask)),
        _ => None,
    });
    let Some((_, mask)) = masks.reduce(|one, next| if one.0 > at { one } else { next }) else {
        return Some(address.into());
    };
    commands::network(address, mask)
}
