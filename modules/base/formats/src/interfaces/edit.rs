//! Edits selected interfaces in the text of an interfaces file. Lines that do not need to change keep their content and
//! position.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};

use super::lines::{self, Line, LineKind};
use super::{Interface, Interfaces, SETTINGS, family};

/// Returns `text` with the interfaces in `names` changed to match `after`.
pub fn edit(text: &str, after: &Interfaces, names: &[String]) -> anyhow::Result<String> {
    let lines = lines::split(text)?;
    // ifupdown2 expands Mako templates and ranges such as `eno[1-4]`.
    let is_expanded = |line: &&Line<'_>| {
        line.text.starts_with(['%', '<'])
            || line.kind == LineKind::Header && line.tokens()[1..].concat().contains(['[', '$'])
    };
    if let Some(line) = lines.iter().find(is_expanded).filter(|_| !names.is_empty()) {
        bail!(
            "{:?} is a template or a range, which is not supported: replace it with explicit stanzas",
            line.text
        );
    }
    let (before, empty) = (Interfaces::from_lines(&lines), Interface::default());
    let selected: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    let mut draft = Draft::new(&lines);
    draft.remove_from_auto(|name| {
        selected.contains(name) && !after.by_name.get(name).is_some_and(|interface| interface.is_auto)
    });
    draft.remove_stanzas(|name| selected.contains(name) && !after.by_name.contains_key(name));
    let mut added = String::new();
    for name in after.sorted_names().into_iter().filter(|name| selected.contains(*name)) {
        let (old, new) = (before.by_name.get(name).unwrap_or(&empty), &after.by_name[name]);
        if draft.find(name, |kind| *kind == LineKind::Header).is_empty() {
            let mut stanzas = String::new();
            Interface { is_auto: new.is_auto && !old.is_auto, ..new.clone() }
                .write_stanzas(&mut stanzas, name)?;
            added.extend(["\n", stanzas.trim_end(), "\n"]);
        } else {
            draft.change(name, old, new)?;
        }
    }
    let last = lines.iter().rposition(|line| line.stanza.is_some()).or(lines.len().checked_sub(1));
    let edited = match last {
        Some(last) => {
            draft.insertions[last].push_str(&added);
            draft.text()
        }
        None => added.trim_start().to_owned(),
    };
    let reparsed = Interfaces::parse(&edited)?;
    for name in before.by_name.keys().chain(reparsed.by_name.keys()).chain(names) {
        let expected = if selected.contains(name.as_str()) { after } else { &before };
        let [expected, actual] = [expected, &reparsed].map(|file| file.by_name.get(name).map(sorted));
        ensure!(
            expected == actual,
            "the definition of {name} uses a form that cannot be edited automatically: change it manually"
        );
    }
    Ok(edited)
}

/// Returns a copy with its lists sorted, because the order of items that may be spread over several stanzas is not
/// significant.
fn sorted(interface: &Interface) -> Interface {
    let mut interface = interface.clone();
    interface.addresses.iter_mut().for_each(|list| list.sort());
    interface.routes.iter_mut().for_each(|list| list.sort());
    interface.custom_lines.iter_mut().for_each(|list| list.sort());
    interface.comments.sort();
    interface
}

struct Draft<'a> {
    lines: &'a [Line<'a>],
    /// The indices of the lines in each interface's stanzas.
    indices: BTreeMap<&'a str, Vec<usize>>,
    /// The new text of each line, which is empty if the line is removed.
    texts: Vec<String>,
    /// The text to insert after each line.
    insertions: Vec<String>,
}

impl<'a> Draft<'a> {
    fn new(lines: &'a [Line<'a>]) -> Self {
        let mut indices: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, line) in lines.iter().enumerate() {
            if let Some(stanza) = &line.stanza {
                indices.entry(stanza.name.as_str()).or_default().push(index);
            }
        }
        let texts = lines.iter().map(|line| line.raw.to_owned()).collect();
        Self { lines, indices, texts, insertions: vec![String::new(); lines.len()] }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for piece in self.texts.iter().zip(&self.insertions).flat_map(|(line, insertion)| [line, insertion]) {
            if !piece.is_empty() && !text.is_empty() && !text.ends_with('\n') {
                text.push('\n');
            }
            text.push_str(piece);
        }
        text
    }

    /// Removes the stanzas of the interfaces that `is_removed` selects.
    fn remove_stanzas(&mut self, is_removed: impl Fn(&str) -> bool) {
        let lines = self.lines;
        // Going backwards, the search for the line above a stanza never passes the stanzas that are already removed.
        for (index, line) in lines.iter().enumerate().rev() {
            if line.stanza.as_ref().is_some_and(|stanza| stanza.header == index && is_removed(&stanza.name)) {
                self.remove_stanza(index);
            }
        }
    }

    /// Removes a stanza together with the empty line above it.
    fn remove_stanza(&mut self, header: usize) {
        (header..=self.end(header)).for_each(|index| self.texts[index].clear());
        let above = self.texts[..header].iter_mut().rfind(|text| !text.is_empty());
        above.into_iter().filter(|text| text.trim().is_empty()).for_each(String::clear);
    }

    /// Removes the names that `is_removed` selects from the `auto` lines.
    fn remove_from_auto(&mut self, is_removed: impl Fn(&str) -> bool) {
        let auto_lines =
            self.texts.iter_mut().zip(self.lines).filter(|(_, line)| line.kind == LineKind::Auto);
        for (text, _) in auto_lines.filter(|(_, line)| line.tokens()[1..].iter().any(|name| is_removed(name)))
        {
            let remaining: Vec<&str> =
                text.split_whitespace().filter(|token| *token != "\\" && !is_removed(token)).collect();
            let has_more = remaining.get(1).is_some_and(|token| !token.starts_with('#'));
            *text = if has_more { remaining.join(" ") + "\n" } else { String::new() };
        }
    }

    fn change(&mut self, name: &str, old: &Interface, new: &Interface) -> anyhow::Result<()> {
        let headers = self.find(name, |kind| *kind == LineKind::Header);
        let main_stanzas = [0, 1].map(|family| self.main_stanza(name, family));
        let mut pending = new.clone();
        (0..2)
            .for_each(|family| self.update_addressing(name, family, main_stanzas[family], old, &mut pending));
        self.detach_netmasks(name, old, new);
        for key in SETTINGS.into_iter().filter(|key| old.settings.get(key) != new.settings.get(key)) {
            let indices =
                self.find(name, |kind| matches!(kind, LineKind::Setting(candidate, _) if *candidate == key));
            let line = new.settings.get(key).map(|value| format!("{key} {value}"));
            self.replace(&indices, line, self.end_of_settings(headers[0]));
        }
        for index in
            self.find(name, |kind| matches!(kind, LineKind::Route(_) | LineKind::Custom | LineKind::Comment))
        {
            let line = &self.lines[index];
            let is_kept = match &line.kind {
                LineKind::Route(route) => {
                    remove_first(&mut pending.routes[family(route.destination.addr())], route)
                }
                LineKind::Comment => remove_first(&mut pending.comments, &line.text),
                _ => remove_first(&mut pending.custom_lines[self.family_of(index)], &line.text),
            };
            if !is_kept {
                self.texts[index].clear();
            }
        }
        let last = self.end(headers[headers.len() - 1]);
        let mut new_stanzas = String::new();
        for (family, main_stanza) in main_stanzas.into_iter().enumerate() {
            let Some(main_stanza) = main_stanza else {
                if pending.uses_family(family) {
                    new_stanzas.push('\n');
                    pending.write_stanza(&mut new_stanzas, name, family, false)?;
                    new_stanzas.pop();
                }
                continue;
            };
            for address in &pending.addresses[family] {
                self.add(self.end_of_settings(main_stanza), &super::address_line(*address, name));
            }
            let routes = pending.routes[family].iter().map(|route| new.route_line(*route, name));
            for line in routes.chain(pending.custom_lines[family].iter().cloned()) {
                self.add(self.end_of_options(main_stanza), &line);
            }
        }
        pending.comments.iter().for_each(|comment| self.insertions[last].extend([comment.as_str(), "\n"]));
        for header in headers.iter().copied().skip(1) {
            let is_empty = |index: usize| {
                self.insertions[index].is_empty() && (index == header || self.texts[index].is_empty())
            };
            let is_emptied = self.end(header) > header && (header..=self.end(header)).all(is_empty);
            if is_emptied && new.methods[self.family_of(header)].is_none() {
                self.remove_stanza(header);
            }
        }
        self.insertions[last].push_str(&new_stanzas);
        if new.is_auto && !old.is_auto {
            self.texts[headers[0]].insert_str(0, &format!("auto {name}\n"));
        }
        Ok(())
    }

    /// Updates the method, primary address and gateway of one address family. Addresses that are then present in the
    /// text are removed from `pending`.
    fn update_addressing(
        &mut self,
        name: &str,
        family_index: usize,
        main_stanza: Option<usize>,
        old: &Interface,
        pending: &mut Interface,
    ) {
        let gateways =
            self.find(name, |kind| matches!(kind, LineKind::Gateway(via) if family(*via) == family_index));
        let Some(main_stanza) = main_stanza else {
            return gateways.into_iter().for_each(|index| self.texts[index].clear());
        };
        if (&old.methods[family_index], &old.addresses[family_index])
            != (&pending.methods[family_index], &pending.addresses[family_index])
        {
            for header in self.find(name, |kind| *kind == LineKind::Header) {
                let text = if header == main_stanza {
                    pending.iface_line(name, family_index)
                } else {
                    Interface::default().iface_line(name, family_index)
                };
                // ifupdown2 accepts addresses of both families in a stanza that has only a name.
                let is_bare =
                    self.lines[header].tokens().len() == 2 && pending.methods[family_index].is_none();
                let has_addresses = header != main_stanza && (header..=self.end(header)).any(|index| {
                    matches!(self.lines[index].kind, LineKind::Address(address) if pending.addresses[family_index].contains(&address))
                });
                if self.family_of(header) == family_index
                    && !is_bare
                    && !has_addresses
                    && self.lines[header].text != text
                {
                    self.texts[header] = text + "\n";
                }
            }
        }
        let desired = pending.addresses[family_index].clone();
        let keeps_primary = old.addresses[family_index].first() == desired.first();
        let is_obsolete = |kind: &LineKind| match kind {
            LineKind::Address(address) | LineKind::AddressOption(Some(address)) => {
                family(address.addr()) == family_index && !(keeps_primary && desired.contains(address))
            }
            _ => false,
        };
        let primary = desired.first().filter(|_| !keeps_primary).map(|primary| format!("address {primary}"));
        self.replace(&self.find(name, is_obsolete), primary, main_stanza);
        let is_written = |address: &_| {
            Some(address) == desired.first() || keeps_primary && old.addresses[family_index].contains(address)
        };
        pending.addresses[family_index].retain(|address| !is_written(address));
        if old.gateways[family_index] != pending.gateways[family_index] {
            let line = pending.gateways[family_index].map(|via| format!("gateway {via}"));
            self.replace(&gateways, line, self.end_of_settings(main_stanza));
        }
    }

    /// Moves the remaining netmasks into their `address` lines, if such a line is added, replaced or removed. ifupdown2
    /// pairs addresses and netmasks by their position across all stanzas of an interface (`addons/address.py`), so an
    /// address would otherwise lose its netmask, or get that of another one.
    fn detach_netmasks(&mut self, name: &str, old: &Interface, new: &Interface) {
        let lines = self.lines;
        let [addresses, masks] = ["address", "netmask"].map(|key| {
            let indices =
                self.find(name, |kind| matches!(kind, LineKind::Address(_) | LineKind::AddressOption(_)));
            indices.into_iter().filter(|index| lines[*index].tokens()[0] == key).collect::<Vec<_>>()
        });
        let (kept, changed): (Vec<usize>, Vec<usize>) =
            addresses.into_iter().partition(|index| self.texts[*index] == lines[*index].raw);
        let keeps_primaries =
            (0..2).all(|family| old.addresses[family].first() == new.addresses[family].first());
        if masks.is_empty() || changed.is_empty() && keeps_primaries {
            return;
        }
        masks.into_iter().for_each(|index| self.texts[index].clear());
        for index in kept {
            let (line, text) = (&lines[index], lines[index].tokens()[1]);
            if let (LineKind::Address(address), false) = (&line.kind, text.contains('/')) {
                self.texts[index] = line.raw.replacen(text, &format!("{text}/{}", address.prefix_len()), 1);
            }
        }
    }

    /// Removes the lines at `indices`. The new line replaces the first of them or, if there are none, is inserted after
    /// the line `fallback`.
    fn replace(&mut self, indices: &[usize], line: Option<String>, fallback: usize) {
        indices.iter().for_each(|index| self.texts[*index].clear());
        match (line, indices.first()) {
            (Some(line), Some(&index)) => self.texts[index] = format!("{}{line}\n", self.indent(index)),
            (Some(line), None) => self.add(fallback, &line),
            (None, _) => {}
        }
    }

    fn add(&mut self, index: usize, line: &str) {
        let line = format!("{}{line}\n", self.indent(index));
        self.insertions[index].push_str(&line);
    }

    /// Returns the indentation of the option at `index`, or of the first option if that line is a stanza header.
    fn indent(&self, index: usize) -> &str {
        let option = self.lines[index..].iter().take(2).find(|line| line.is_option());
        option.map_or("\t", |line| &line.raw[..line.raw.len() - line.raw.trim_start().len()])
    }

    /// Returns the indices of the interface's lines whose kind satisfies `predicate`.
    fn find(&self, name: &str, predicate: impl Fn(&LineKind) -> bool) -> Vec<usize> {
        let indices = self.indices.get(name).into_iter().flatten().copied();
        indices.filter(|index| predicate(&self.lines[*index].kind)).collect()
    }

    /// Returns the header line of the stanza that holds, or would hold, the addresses of a family.
    fn main_stanza(&self, name: &str, family_index: usize) -> Option<usize> {
        let addresses = self.find(
            name,
            |kind| matches!(kind, LineKind::Address(address) if family(address.addr()) == family_index),
        );
        let headers = self.find(name, |kind| *kind == LineKind::Header);
        let first = addresses.first().and_then(|index| self.header_of(*index));
        first.or(headers.into_iter().find(|header| self.family_of(*header) == family_index))
    }

    fn header_of(&self, index: usize) -> Option<usize> {
        self.lines[index].stanza.as_ref().map(|stanza| stanza.header)
    }

    fn family_of(&self, index: usize) -> usize {
        self.lines[index].stanza.as_ref().map_or(0, |stanza| stanza.family)
    }

    fn end(&self, header: usize) -> usize {
        self.last_of(header, |_| true)
    }

    /// Returns the last of the settings at the start of a stanza. New settings are inserted there because later
    /// commands may depend on them.
    fn end_of_settings(&self, header: usize) -> usize {
        self.last_of(header, |line| {
            line.is_option() && line.kind != LineKind::Custom && !line.text.starts_with("post-up")
        })
    }

    /// Returns the last option before the stanza's first empty line, which is where the stanza ends for Proxmox VE.
    fn end_of_options(&self, header: usize) -> usize {
        let last = self.last_of(header, |line| line.kind != LineKind::Blank);
        (header..=last).rfind(|index| self.lines[*index].is_option()).unwrap_or(header)
    }

    fn last_of(&self, header: usize, continues: impl Fn(&Line<'_>) -> bool) -> usize {
        let is_in_stanza =
            |index: &usize| self.header_of(*index) == Some(header) && continues(&self.lines[*index]);
        (header + 1..self.lines.len()).take_while(is_in_stanza).last().unwrap_or(header)
    }
}

/// Removes the first occurrence of `item` and returns whether there was one.
fn remove_first<T: PartialEq>(list: &mut Vec<T>, item: &T) -> bool {
    list.iter().position(|candidate| candidate == item).map(|index| list.remove(index)).is_some()
}
