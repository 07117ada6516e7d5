//! Changes some interfaces in the text of a file. Every line that does not have to change stays where and as it is.

use anyhow::{bail, ensure};

use super::lines::{self, Line, Says};
use super::{Interface, Interfaces, SETTINGS, family};

/// The text in which the interfaces of these names are as in `after`.
pub fn edit(text: &str, after: &Interfaces, names: &[String]) -> anyhow::Result<String> {
    let lines = lines::split(text)?;
    // ifupdown2 expands templates of Mako, and ranges such as `eno[1-4]`.
    let is_expanded = |line: &&Line<'_>| {
        line.text.starts_with(['%', '<'])
            || line.says == Says::Head && line.words()[1..].concat().contains(['[', '$'])
    };
    if let Some(line) = lines.iter().find(is_expanded).filter(|_| !names.is_empty()) {
        bail!("{:?} is a template or a range, which is not understood: write it out", line.text);
    }
    let (before, none) = (Interfaces::of(&lines), Interface::default());
    let texts = lines.iter().map(|line| line.raw.to_owned()).collect();
    let mut draft = Draft { lines: &lines, texts, below: vec![String::new(); lines.len()] };
    names.iter().filter(|name| !after.all.contains_key(*name)).for_each(|name| draft.remove(name));
    let mut added = String::new();
    for name in after.in_order().into_iter().filter(|name| names.iter().any(|own| own == name)) {
        let (old, new) = (before.all.get(name).unwrap_or(&none), &after.all[name]);
        if draft.find(name, |says| *says == Says::Head).is_empty() {
            let mut stanzas = String::new();
            Interface { is_auto: new.is_auto && !old.is_auto, ..new.clone() }
                .write_all(&mut stanzas, name)?;
            added.extend(["\n", stanzas.trim_end(), "\n"]);
        } else {
            draft.change(name, old, new)?;
        }
    }
    let last = lines.iter().rposition(|line| line.stanza.is_some()).or(lines.len().checked_sub(1));
    let edited = match last {
        Some(last) => {
            draft.below[last].push_str(&added);
            draft.text()
        }
        None => added.trim_start().to_owned(),
    };
    let read = Interfaces::parse(&edited)?;
    for name in before.all.keys().chain(read.all.keys()).chain(names) {
        let meant = if names.contains(name) { after } else { &before };
        let [meant, is] = [meant, &read].map(|file| file.all.get(name).map(sorted));
        ensure!(meant == is, "{name} is written in a way that is not understood: change it by hand");
    }
    Ok(edited)
}

/// Without the order of what may stand in several stanzas.
fn sorted(one: &Interface) -> Interface {
    let mut one = one.clone();
    one.addresses.iter_mut().for_each(|all| all.sort());
    one.routes.iter_mut().for_each(|all| all.sort());
    one.lines.iter_mut().for_each(|all| all.sort());
    one.comments.sort();
    one
}

struct Draft<'a> {
    lines: &'a [Line<'a>],
    /// What each line has become; empty where it goes.
    texts: Vec<String>,
    /// What is added below each.
    below: Vec<String>,
}

impl Draft<'_> {
    fn text(&self) -> String {
        let mut text = String::new();
        for piece in self.texts.iter().zip(&self.below).flat_map(|(line, more)| [line, more]) {
            if !piece.is_empty() && !text.is_empty() && !text.ends_with('\n') {
                text.push('\n');
            }
            text.push_str(piece);
        }
        text
    }

    fn remove(&mut self, name: &str) {
        self.unlist(name);
        self.find(name, |says| *says == Says::Head).into_iter().for_each(|head| self.remove_stanza(head));
    }

    /// With the blank line above it.
    fn remove_stanza(&mut self, head: usize) {
        (head..=self.end(head)).for_each(|at| self.texts[at].clear());
        let above = self.texts[..head].iter_mut().rfind(|text| !text.is_empty());
        above.into_iter().filter(|text| text.trim().is_empty()).for_each(String::clear);
    }

    /// Takes a name out of the `auto` lines.
    fn unlist(&mut self, name: &str) {
        let listing = self.texts.iter_mut().zip(self.lines).filter(|(_, line)| line.says == Says::Auto);
        for (text, _) in listing.filter(|(_, line)| line.words()[1..].contains(&name)) {
            let left: Vec<&str> =
                text.split_whitespace().filter(|word| ![name, "\\"].contains(word)).collect();
            let has_more = left.get(1).is_some_and(|word| !word.starts_with('#'));
            *text = if has_more { left.join(" ") + "\n" } else { String::new() };
        }
    }

    fn change(&mut self, name: &str, old: &Interface, new: &Interface) -> anyhow::Result<()> {
        let heads = self.find(name, |says| *says == Says::Head);
        let homes = [0, 1].map(|family| self.home(name, family));
        let mut lacking = new.clone();
        (0..2).for_each(|family| self.renumber(name, family, homes[family], old, &mut lacking));
        for key in SETTINGS.into_iter().filter(|key| old.settings.get(key) != new.settings.get(key)) {
            let places = self.find(name, |says| matches!(says, Says::Setting(own, _) if *own == key));
            let line = new.settings.get(key).map(|value| format!("{key} {value}"));
            self.replace(&places, line, self.end_of_settings(heads[0]));
        }
        for at in self.find(name, |says| matches!(says, Says::Route(_) | Says::Own | Says::Comment)) {
            let line = &self.lines[at];
            let is_kept = match &line.says {
                Says::Route(route) => take(&mut lacking.routes[family(route.to.addr())], route),
                Says::Comment => take(&mut lacking.comments, &line.text),
                _ => take(&mut lacking.lines[self.family_of(at)], &line.text),
            };
            if !is_kept {
                self.texts[at].clear();
            }
        }
        let last = self.end(heads[heads.len() - 1]);
        let mut further_stanzas = String::new();
        for (family, home) in homes.into_iter().enumerate() {
            let Some(home) = home else {
                if lacking.is_used(family) {
                    further_stanzas.push('\n');
                    lacking.write(&mut further_stanzas, name, family, false)?;
                    further_stanzas.pop();
                }
                continue;
            };
            for address in &lacking.addresses[family] {
                self.add(self.end_of_settings(home), &super::address_line(*address, name));
            }
            let routes = lacking.routes[family].iter().map(|route| new.route_line(*route, name));
            for line in routes.chain(lacking.lines[family].iter().cloned()) {
                self.add(self.end_of_options(home), &line);
            }
        }
        lacking.comments.iter().for_each(|comment| self.below[last].extend([comment.as_str(), "\n"]));
        for head in heads.iter().copied().skip(1) {
            let is_empty = |at: usize| self.below[at].is_empty() && (at == head || self.texts[at].is_empty());
            let is_emptied = self.end(head) > head && (head..=self.end(head)).all(is_empty);
            if is_emptied && new.methods[self.family_of(head)].is_none() {
                self.remove_stanza(head);
            }
        }
        self.below[last].push_str(&further_stanzas);
        match (old.is_auto, new.is_auto) {
            (false, true) => self.texts[heads[0]].insert_str(0, &format!("auto {name}\n")),
            (true, false) => self.unlist(name),
            _ => {}
        }
        Ok(())
    }

    /// Changes method, main address and gateway of a family, and takes out of `lacking` what the text has then.
    fn renumber(
        &mut self,
        name: &str,
        own: usize,
        home: Option<usize>,
        old: &Interface,
        lacking: &mut Interface,
    ) {
        let gateways = self.find(name, |says| matches!(says, Says::Gateway(via) if family(*via) == own));
        let Some(home) = home else {
            return gateways.into_iter().for_each(|at| self.texts[at].clear());
        };
        if (&old.methods[own], &old.addresses[own]) != (&lacking.methods[own], &lacking.addresses[own]) {
            for head in self.find(name, |says| *says == Says::Head) {
                let text =
                    if head == home { lacking.head(name, own) } else { Interface::default().head(name, own) };
                // ifupdown2 takes addresses of both families below a bare name.
                let is_bare = self.lines[head].words().len() == 2 && lacking.methods[own].is_none();
                let has_addresses = head != home && (head..=self.end(head)).any(|at| {
                    matches!(self.lines[at].says, Says::Address(one) if lacking.addresses[own].contains(&one))
                });
                if self.family_of(head) == own && !is_bare && !has_addresses && self.lines[head].text != text
                {
                    self.texts[head] = text + "\n";
                }
            }
        }
        let wanted = lacking.addresses[own].clone();
        let keeps_main = old.addresses[own].first() == wanted.first();
        let is_gone = |says: &Says| match says {
            Says::Address(one) | Says::OfAddress(Some(one)) => {
                family(one.addr()) == own && !(keeps_main && wanted.contains(one))
            }
            _ => false,
        };
        let main = wanted.first().filter(|_| !keeps_main).map(|main| format!("address {main}"));
        self.replace(&self.find(name, is_gone), main, home);
        let is_written =
            |one: &_| Some(one) == wanted.first() || keeps_main && old.addresses[own].contains(one);
        lacking.addresses[own].retain(|one| !is_written(one));
        if old.gateways[own] != lacking.gateways[own] {
            let line = lacking.gateways[own].map(|via| format!("gateway {via}"));
            self.replace(&gateways, line, self.end_of_settings(home));
        }
    }

    /// Removes these lines. The new one takes the place of the first, or goes below the line `otherwise`.
    fn replace(&mut self, places: &[usize], line: Option<String>, otherwise: usize) {
        places.iter().for_each(|at| self.texts[*at].clear());
        match (line, places.first()) {
            (Some(line), Some(&at)) => self.texts[at] = format!("{}{line}\n", self.indent(at)),
            (Some(line), None) => self.add(otherwise, &line),
            (None, _) => {}
        }
    }

    fn add(&mut self, at: usize, line: &str) {
        let line = format!("{}{line}\n", self.indent(at));
        self.below[at].push_str(&line);
    }

    /// That of this option, or of the one below a head.
    fn indent(&self, at: usize) -> &str {
        let option = self.lines[at..].iter().take(2).find(|line| line.is_option());
        option.map_or("\t", |line| &line.raw[..line.raw.len() - line.raw.trim_start().len()])
    }

    /// Numbers of an interface's lines.
    fn find(&self, name: &str, is_it: impl Fn(&Says) -> bool) -> Vec<usize> {
        let is_own = |line: &Line<'_>| line.stanza.as_ref().is_some_and(|stanza| stanza.name == name);
        (0..self.lines.len()).filter(|at| is_own(&self.lines[*at]) && is_it(&self.lines[*at].says)).collect()
    }

    /// The head of the stanza that has the addresses of a family, or would have them.
    fn home(&self, name: &str, own: usize) -> Option<usize> {
        let addresses =
            self.find(name, |says| matches!(says, Says::Address(one) if family(one.addr()) == own));
        let heads = self.find(name, |says| *says == Says::Head);
        let first = addresses.first().and_then(|at| self.head_of(*at));
        first.or(heads.into_iter().find(|head| self.family_of(*head) == own))
    }

    fn head_of(&self, at: usize) -> Option<usize> {
        self.lines[at].stanza.as_ref().map(|stanza| stanza.head)
    }

    fn family_of(&self, at: usize) -> usize {
        self.lines[at].stanza.as_ref().map_or(0, |stanza| stanza.family)
    }

    fn end(&self, head: usize) -> usize {
        self.last_of(head, |_| true)
    }

    /// Of the settings that a stanza begins with: commands may need what is added there.
    fn end_of_settings(&self, head: usize) -> usize {
        self.last_of(head, |line| {
            line.is_option() && line.says != Says::Own && !line.text.starts_with("post-up")
        })
    }

    /// Before its first blank line, where a stanza ends for Proxmox VE.
    fn end_of_options(&self, head: usize) -> usize {
        let last = self.last_of(head, |line| line.says != Says::Nothing);
        (head..=last).rfind(|at| self.lines[*at].is_option()).unwrap_or(head)
    }

    fn last_of(&self, head: usize, goes_on: impl Fn(&Line<'_>) -> bool) -> usize {
        let is_in = |at: &usize| self.head_of(*at) == Some(head) && goes_on(&self.lines[*at]);
        (head + 1..self.lines.len()).take_while(is_in).last().unwrap_or(head)
    }
}

/// Removes it once; returns whether it was there.
fn take<T: PartialEq>(all: &mut Vec<T>, one: &T) -> bool {
    all.iter().position(|own| own == one).map(|at| all.remove(at)).is_some()
}
