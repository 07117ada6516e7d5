//! Parses and edits section files such as `storage.cfg` and `jobs.cfg` (PVE/SectionConfig.pm, `parse_config`). Text that
//! is not edited stays byte for byte.
//!
//! This module knows the syntax, but not the schemas: it also returns the types, keys and values that Proxmox VE would
//! reject, because a plugin or a later release may define them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::setting_line::{self, Line, is_config_id, is_name, is_space, without_end};
use crate::{encoding, list};

/// The keys whose repetition forms an array, in the files that Proxmox VE reads with Perl.
const ARRAY_KEYS: [&str; 3] = ["dhcp-range", "exclude-path", "map"];

/// The variant of the syntax. Most files have their own rules for the header of a section (`parse_section_header`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Files without rules of their own, such as `jobs.cfg`. Only here is the case of a section's type significant.
    #[default]
    Plain,
    /// `storage.cfg`.
    Storage,
    /// `ha/resources.cfg`, in which the type is part of a section's identity.
    HaResources,
    /// `ha/rules.cfg` and `ha/groups.cfg`.
    HaRules,
    /// `replication.cfg`.
    Replication,
    /// The files in `mapping`, whose headers have no type.
    Mapping,
    /// `domains.cfg`.
    Realms,
    /// The zones, controllers, IPAMs and DNS plugins of SDN.
    Sdn,
    /// The files that Proxmox VE reads with the crate `proxmox-section-config`: notifications and SDN fabrics. It rejects
    /// the whole file if that has any [ignored line](SectionFile::ignored_lines).
    Strict,
}

/// A section file. [`fmt::Display`] returns its text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SectionFile {
    blocks: Vec<Block>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Block {
    /// A line outside the sections, or in a section whose header Proxmox VE rejects.
    Text(String),
    Section(Section),
}

/// A section, from its header to the next empty line. [`fmt::Display`] returns its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// The type, such as `dir`. It is empty for a mapping.
    pub kind: String,
    /// The name. Change it with [`Section::rename`].
    pub id: String,
    dialect: Dialect,
    /// The header, followed by the other lines.
    lines: Vec<Line>,
}

impl Dialect {
    /// Returns the dialect of a file in /etc/pve, or of a copy with the same name.
    pub fn of(path: &str) -> Self {
        match path.rsplit('/').next().unwrap_or(path) {
            "storage.cfg" => Self::Storage,
            "resources.cfg" => Self::HaResources,
            "rules.cfg" | "groups.cfg" => Self::HaRules,
            "replication.cfg" => Self::Replication,
            "pci.cfg" | "usb.cfg" | "directory.cfg" => Self::Mapping,
            "domains.cfg" => Self::Realms,
            "zones.cfg" | "controllers.cfg" | "ipams.cfg" | "dns.cfg" => Self::Sdn,
            "notifications.cfg" | "fabrics.cfg" => Self::Strict,
            _ => Self::Plain,
        }
    }

    /// Splits a line into the type and the ID. Returns `None` if it is not a header.
    fn header(self, line: &str) -> Option<(&str, &str)> {
        let line = line.trim_end_matches(is_space);
        let (kind, id) = match self {
            Self::Mapping => {
                return (!line.is_empty() && !line.contains(is_space)).then_some(("", line));
            }
            Self::Strict => {
                let (kind, id) = line.split_once(':').filter(|_| line.starts_with(char::is_alphabetic))?;
                return Some((kind.trim(), id.trim()));
            }
            _ => match line.split_once(is_space) {
                Some((kind, id)) => (kind.strip_suffix(':')?, id.trim_start_matches(is_space)),
                None => line
                    .rmatch_indices(':')
                    .map(|(at, _)| (&line[..at], &line[at + 1..]))
                    .find(|(_, id)| !id.is_empty())?,
            },
        };
        let is_id = !id.contains(is_space) && (self != Self::Replication || replication_id(id).is_some());
        (!kind.is_empty() && is_id).then_some((kind, id))
    }

    /// Returns the type and the ID as Proxmox VE uses them, or `None` if it skips the section.
    fn identify(self, kind: &str, id: &str) -> Option<(String, String)> {
        let kind =
            if matches!(self, Self::Plain | Self::Strict) { kind.to_owned() } else { kind.to_lowercase() };
        let mut id = id.to_owned();
        let is_valid = match self {
            Self::Plain | Self::Sdn | Self::Strict => true,
            Self::Storage => is_name(&id, "-_.") && id.ends_with(|last: char| last.is_ascii_alphanumeric()),
            Self::HaResources => id.len() > 1 && !id.starts_with('0') && is_number(&id),
            Self::HaRules | Self::Mapping => is_config_id(&id),
            Self::Realms => is_name(&id, "-_."),
            Self::Replication => {
                let (guest, number) = replication_id(&id)?;
                id = format!("{guest}-{number}");
                guest >= 100
            }
        };
        // No plugin has a type with a capital letter, or with the byte order mark that some editors put before it.
        let is_type = kind.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase());
        (is_valid && is_type).then_some((kind, id))
    }

    /// Returns whether a line ends a section. Perl tests whether the line is false, so whitespace does not end it.
    fn ends_section(self, line: &str) -> bool {
        if self == Self::Strict { line.trim().is_empty() } else { ["", "0"].contains(&line) }
    }

    fn is_comment(self, line: &str) -> bool {
        self != Self::Strict && line.trim_start_matches(is_space).starts_with('#')
    }
}

impl SectionFile {
    /// Parses a file.
    pub fn parse(dialect: Dialect, text: &str) -> Self {
        let (mut blocks, mut lines) = (Vec::new(), text.split_inclusive('\n').peekable());
        while let Some(first) = lines.next() {
            let is_candidate = |line: &&str| !dialect.is_comment(line) && !dialect.ends_section(line);
            let header = Some(without_end(first)).filter(is_candidate).and_then(|line| dialect.header(line));
            let rest = std::iter::from_fn(|| {
                lines.next_if(|line| header.is_some() && !dialect.ends_section(without_end(line)))
            });
            let block = [first].into_iter().chain(rest);
            match header.and_then(|(kind, id)| dialect.identify(kind, id)) {
                Some((kind, id)) => {
                    let lines = block.map(|line| Line::parse(line, setting)).collect();
                    blocks.push(Block::Section(Section { kind, id, dialect, lines }));
                }
                None => blocks.extend(block.map(|line| Block::Text(line.to_owned()))),
            }
        }
        Self { blocks }
    }

    /// Parses a file in any encoding.
    pub fn from_bytes(dialect: Dialect, bytes: &[u8]) -> Self {
        Self::parse(dialect, &encoding::decode(bytes))
    }

    /// Returns the content of the file.
    pub fn to_bytes(&self) -> Vec<u8> {
        encoding::encode(&self.to_string())
    }

    /// Returns the sections in effect. If several have the same ID, that is the last one.
    pub fn sections(&self) -> impl Iterator<Item = &Section> {
        self.blocks
            .iter()
            .zip(self.in_effect())
            .filter_map(|(block, is_in_effect)| block.section().filter(|_| is_in_effect))
    }

    /// Like [`Self::sections`], for editing.
    pub fn sections_mut(&mut self) -> impl Iterator<Item = &mut Section> {
        self.in_effect().into_iter().zip(&mut self.blocks).filter_map(|entry| match entry {
            (true, Block::Section(section)) => Some(section),
            _ => None,
        })
    }

    /// Like [`Self::sections`], but consumes the file.
    pub fn into_sections(self) -> impl Iterator<Item = Section> {
        self.in_effect().into_iter().zip(self.blocks).filter_map(|entry| match entry {
            (true, Block::Section(section)) => Some(section),
            _ => None,
        })
    }

    /// Returns the section with this ID.
    pub fn get(&self, id: &str) -> Option<&Section> {
        self.blocks.iter().filter_map(Block::section).rfind(|section| section.id == id)
    }

    /// Like [`Self::get`], for editing.
    pub fn get_mut(&mut self, id: &str) -> Option<&mut Section> {
        self.sections_mut().filter(|section| section.id == id).last()
    }

    /// Removes the section with this ID, and returns whether it existed.
    pub fn remove(&mut self, id: &str) -> bool {
        let exists = self.get(id).is_some();
        self.retain(|section| section.id != id);
        exists
    }

    /// Removes the sections that `is_kept` rejects, each with the empty line after it. Earlier sections with the same ID
    /// are removed too, because they would take effect.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&Section) -> bool) {
        let removed: BTreeSet<_> =
            self.sections().filter(|section| !is_kept(section)).map(Section::identity).collect();
        let mut follows_removed = false;
        self.blocks.retain(|block| {
            let is_removed = block.section().is_some_and(|section| removed.contains(&section.identity()));
            !std::mem::replace(&mut follows_removed, is_removed) && !is_removed
        });
    }

    /// Replaces the section with the same ID, or appends the section if there is none.
    pub fn upsert(&mut self, mut section: Section) {
        section.lines.iter_mut().for_each(Line::terminate);
        let identity = section.identity();
        if let Some(existing) = self.sections_mut().find(|existing| existing.identity() == identity) {
            *existing = section;
            return;
        }
        let empty_line = || Block::Text("\n".to_owned());
        match self.blocks.last_mut() {
            Some(Block::Section(last)) => last.lines.iter_mut().for_each(Line::terminate),
            Some(Block::Text(last)) if !last.ends_with('\n') => last.push('\n'),
            _ => {}
        }
        self.blocks.extend(self.blocks.last().is_some_and(|last| *last != empty_line()).then(empty_line));
        self.blocks.extend([Block::Section(section), empty_line()]);
    }

    /// Returns the comments, and the other lines with text that is neither a header nor a setting of a section.
    pub fn ignored_lines(&self) -> Vec<&str> {
        let mut ignored = Vec::new();
        for block in &self.blocks {
            match block {
                Block::Text(line) => ignored.push(without_end(line)),
                Block::Section(section) => {
                    let lines = section.lines.iter().skip(1).filter(|line| line.setting().is_none());
                    ignored.extend(lines.map(|line| without_end(&line.text)));
                }
            }
        }
        ignored.retain(|line| !line.chars().all(is_space));
        ignored
    }

    /// Returns for each block whether it is a section that no later one replaces.
    fn in_effect(&self) -> Vec<bool> {
        let mut seen = BTreeSet::new();
        let is_new = |block: &Block| block.section().is_some_and(|section| seen.insert(section.identity()));
        let mut flags: Vec<_> = self.blocks.iter().rev().map(is_new).collect();
        flags.reverse();
        flags
    }
}

impl Block {
    fn section(&self) -> Option<&Section> {
        if let Self::Section(section) = self { Some(section) } else { None }
    }
}

impl Section {
    /// Parses the text of a single section.
    pub fn parse(dialect: Dialect, text: &str) -> Option<Self> {
        SectionFile::parse(dialect, text).into_sections().next()
    }

    /// Returns the key and value of every line, including repeated keys. The value is empty if the line has none.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.lines.iter().filter_map(Line::setting)
    }

    /// Returns the settings by key. A key without a value has the value `1`, and the values of an array are joined with line
    /// feeds.
    pub fn to_map(&self) -> BTreeMap<String, String> {
        let entry = |(key, _): (&str, &str)| {
            let is_array = self.dialect == Dialect::Strict || ARRAY_KEYS.contains(&key);
            let values: Vec<_> = self.values(key).take(if is_array { usize::MAX } else { 1 }).collect();
            (key.to_owned(), if values.is_empty() { "1".to_owned() } else { values.join("\n") })
        };
        self.settings().map(entry).collect()
    }

    /// Returns the values of a key that may be repeated, such as `map`.
    pub fn values(&self, key: &str) -> impl Iterator<Item = &str> {
        self.lines.iter().filter_map(move |line| line.value_of(key)).filter(|value| !value.is_empty())
    }

    /// Returns the value of a setting. If the key is repeated, its first value applies.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.values(key).next()
    }

    /// Returns the items of a list.
    pub fn list(&self, key: &str) -> Vec<&str> {
        list::items(self.value(key).unwrap_or_default()).collect()
    }

    /// Returns the value of a boolean. A key without a value is true. Except in the strict dialect, Proxmox VE ignores
    /// any value but `1` and `0`, even `yes` (PVE/JSONSchema.pm, `check_type`).
    pub fn flag(&self, key: &str) -> Option<bool> {
        self.lines.iter().find_map(|line| match line.value_of(key)? {
            value if self.dialect == Dialect::Strict => crate::boolean::parse(value),
            "" | "1" => Some(true),
            "0" => Some(false),
            _ => None,
        })
    }

    /// Returns whether a boolean that is off by default is on.
    pub fn is_on(&self, key: &str) -> bool {
        self.flag(key) == Some(true)
    }

    /// Sets the value of a key in its existing line, or else in a new one.
    pub fn set(&mut self, key: &str, value: &str) {
        match self.lines.iter_mut().find(|line| line.value_of(key).is_some()) {
            Some(line) => line.set_value(value),
            None => {
                setting_line::append(&mut self.lines, Line::parse(&format!("\t{key} {value}\n"), setting))
            }
        }
    }

    /// Removes every line that has this key.
    pub fn remove(&mut self, key: &str) {
        self.edit(key, |_| None);
    }

    /// Replaces the value of every line that has this key with the result of `change`. `None` removes the line.
    pub fn edit(&mut self, key: &str, change: impl FnMut(&str) -> Option<String>) {
        setting_line::edit(&mut self.lines, key, change);
    }

    /// Changes the ID.
    pub fn rename(&mut self, id: &str) {
        let header = &mut self.lines[0].text;
        let end = header.trim_end_matches(is_space).len();
        let length = self.dialect.header(header).map_or(0, |(_, old_id)| old_id.len());
        header.replace_range(end - length..end, id);
        id.clone_into(&mut self.id);
    }

    fn identity(&self) -> String {
        if self.dialect == Dialect::HaResources {
            format!("{}:{}", self.kind, self.id)
        } else {
            self.id.clone()
        }
    }
}

impl fmt::Display for SectionFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.blocks.iter().try_for_each(|block| match block {
            Block::Text(line) => formatter.write_str(line),
            Block::Section(section) => section.fmt(formatter),
        })
    }
}

impl fmt::Display for Section {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| formatter.write_str(&line.text))
    }
}

/// Splits a line of a section into its key and value. Returns `None` if it is not a setting.
pub fn setting(line: &str) -> Option<(&str, &str)> {
    let line = line.strip_prefix(is_space)?.trim_matches(is_space);
    let (key, value) = line.split_at(line.find(is_space).unwrap_or(line.len()));
    let value = value.trim_start_matches(is_space);
    (!key.is_empty() && !key.starts_with('#') && !value.contains('\r')).then_some((key, value))
}

fn replication_id(id: &str) -> Option<(u64, u64)> {
    let (guest, number) =
        id.split_once('-').filter(|(guest, number)| is_number(guest) && is_number(number))?;
    guest.parse().ok().zip(number.parse().ok())
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strict_dialect_ends_a_section_at_whitespace_and_accepts_any_boolean() {
        let text = "smtp: one\n\tmailto a\n\tmailto b\n\tdisable true\n \r\nmatcher: two\r\n\ttarget one\r\n";
        let file = SectionFile::parse(Dialect::of("priv/notifications.cfg"), text);
        let target = file.get("one").unwrap();
        assert_eq!((target.to_map()["mailto"].as_str(), target.is_on("disable")), ("a\nb", true));
        assert_eq!(file.get("two").unwrap().value("target"), Some("one"));
    }

    #[test]
    fn lines_that_belong_to_no_section_are_listed() {
        let text = "# note\ndir: usb\n\tpath /a\nshared 1\n \n\n\tnodes pve1\ndir: 1st\n\tpath /b\n";
        let file = SectionFile::parse(Dialect::Storage, text);
        assert_eq!(file.ignored_lines(), ["# note", "shared 1", "\tnodes pve1", "dir: 1st", "\tpath /b"]);
    }
}
