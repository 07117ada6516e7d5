//! Parses and edits the configuration file of a guest (PVE/QemuServer.pm, `parse_vm_config`, and PVE/LXC/Config.pm,
//! `parse_pct_config`). Text that is not edited stays byte for byte.
//!
//! This module knows the syntax, but not the schemas. [`crate::guest_config`] interprets the settings.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::setting_line::{self, Line, is_config_id, is_space};
use crate::{boolean, encoding, property_string};

/// The settings of a virtual machine that are property strings, without their numeric suffix.
const PROPERTY_STRINGS: &str = "agent amd-sev audio boot cicustom cpu efidisk hostpci ide intel-tdx ipconfig ivshmem machine \
                                memory meta net rng sata scsi smbios tpmstate unused usb vga virtio virtiofs watchdog";

/// The type of a guest.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A virtual machine.
    #[default]
    Qemu,
    /// A container.
    Lxc,
}

impl Kind {
    /// Parses the guest type used in `.vmlist`.
    pub fn from_vmlist(guest_type: &str) -> Self {
        if guest_type == "lxc" { Self::Lxc } else { Self::Qemu }
    }

    /// Returns the type of the guests whose configurations are in this directory.
    pub fn from_directory(name: &str) -> Self {
        Self::from_vmlist(name)
    }

    /// The name of the directory that holds the configurations of this guest type.
    pub fn directory(self) -> &'static str {
        if self == Self::Lxc { "lxc" } else { "qemu-server" }
    }

    /// Returns the HA resource ID of a guest, such as `vm:100`.
    pub fn sid(self, vmid: u32) -> String {
        format!("{}:{vmid}", if self == Self::Lxc { "ct" } else { "vm" })
    }

    /// The name of this guest type in messages.
    pub fn label(self) -> &'static str {
        if self == Self::Lxc { "container" } else { "VM" }
    }

    /// The program that manages guests of this type.
    pub fn program(self) -> &'static str {
        if self == Self::Lxc { "pct" } else { "qm" }
    }
}

/// A guest's configuration file. [`fmt::Display`] returns its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuestFile {
    /// The current settings, followed by the other parts.
    parts: Vec<Part>,
}

/// The settings below one heading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// What the settings are.
    pub heading: Heading,
    kind: Kind,
    lines: Vec<Line>,
}

/// The role of a part of a guest's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heading {
    /// The settings in effect, which precede the first heading.
    Current,
    /// The changes that take effect at the next start.
    Pending,
    /// The settings of the snapshot with this name.
    Snapshot(String),
    /// Internal state of a virtual machine, or a part that Proxmox VE skips.
    Special,
}

impl GuestFile {
    /// Parses a file.
    pub fn parse(kind: Kind, text: &str) -> Self {
        let (mut parts, mut part) = (Vec::new(), Part { heading: Heading::Current, kind, lines: Vec::new() });
        for line in text.split_inclusive('\n') {
            if let Some(heading) = heading(kind, line) {
                parts.push(std::mem::replace(&mut part, Part { heading, kind, lines: Vec::new() }));
            }
            part.lines.push(Line::parse(line, |line| setting(kind, line)));
        }
        parts.push(part);
        // A repeated heading replaces the earlier part.
        for index in 0..parts.len() {
            if parts[index + 1..].iter().any(|later| later.heading == parts[index].heading) {
                parts[index].heading = Heading::Special;
            }
        }
        Self { parts }
    }

    /// Parses a file in any encoding.
    pub fn from_bytes(kind: Kind, bytes: &[u8]) -> Self {
        Self::parse(kind, &encoding::decode(bytes))
    }

    /// Returns the content of the file.
    pub fn to_bytes(&self) -> Vec<u8> {
        encoding::encode(&self.to_string())
    }

    /// Returns the settings in effect.
    pub fn current(&self) -> &Part {
        &self.parts[0]
    }

    /// Like [`Self::current`], for editing.
    pub fn current_mut(&mut self) -> &mut Part {
        &mut self.parts[0]
    }

    /// Returns all parts, beginning with the current settings.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter()
    }

    /// Like [`Self::parts`], for editing.
    pub fn parts_mut(&mut self) -> impl Iterator<Item = &mut Part> {
        self.parts.iter_mut()
    }
}

impl Part {
    /// Returns the key and value of every line, including those that Proxmox VE ignores.
    pub fn all_settings(&self) -> impl DoubleEndedIterator<Item = (&str, &str)> {
        self.lines.iter().filter_map(Line::setting).map(|(key, value)| match self.kind {
            Kind::Qemu if key == "cdrom" => ("ide2", value),
            _ => (key, value),
        })
    }

    /// Returns the keys and values in effect. If a key is repeated, its last value applies, except that all `lxc.*` lines
    /// do. A virtual machine ignores an invalid property string.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        let is_accepted = |key: &str, value: &str| {
            self.kind == Kind::Lxc
                || property_string::is_valid(value)
                || !PROPERTY_STRINGS.split(' ').any(|name| name == without_number(key))
        };
        let mut seen = BTreeSet::new();
        let accepted = self.all_settings().rev().filter(|(key, value)| is_accepted(key, value));
        accepted
            .filter(|(key, _)| key.starts_with("lxc.") || seen.insert(*key))
            .collect::<Vec<_>>()
            .into_iter()
            .rev()
    }

    /// Returns the value of a setting.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.settings().find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    /// Returns the value of a boolean. A virtual machine ignores an invalid value, but for a container it is true.
    pub fn flag(&self, key: &str) -> Option<bool> {
        let mut values = self.lines.iter().rev().filter_map(|line| line.value_of(key));
        values.find_map(|value| boolean::parse(value).or((self.kind == Kind::Lxc).then_some(true)))
    }

    /// Sets the value of a key in its existing line, or else in a new one.
    pub fn set(&mut self, key: &str, value: &str) {
        match self.lines.iter_mut().rfind(|line| line.value_of(key).is_some()) {
            Some(line) => line.set_value(value),
            None => {
                let line = Line::parse(&format!("{key}: {value}\n"), |line| setting(self.kind, line));
                setting_line::append(&mut self.lines, line);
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
}

impl fmt::Display for GuestFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().flat_map(|part| &part.lines).try_for_each(|line| formatter.write_str(&line.text))
    }
}

/// Returns a key without its numeric suffix, such as `scsi` for `scsi0`.
pub fn without_number(key: &str) -> &str {
    key.trim_end_matches(|character: char| character.is_ascii_digit())
}

/// Parses a heading. In a container's file, a line with an invalid heading is ignored, and the previous part continues.
fn heading(kind: Kind, line: &str) -> Option<Heading> {
    let name = line.trim_end_matches(is_space).strip_circumfix('[', ']')?;
    let pending = if kind == Kind::Lxc { "pve:pending" } else { "pending" };
    if name.eq_ignore_ascii_case(pending) {
        Some(Heading::Pending)
    } else if is_config_id(name) {
        Some(Heading::Snapshot(name.to_owned()))
    } else {
        (kind == Kind::Qemu && !name.contains(']')).then_some(Heading::Special)
    }
}

/// Splits a line into its key and value. Returns `None` if it is not a setting.
fn setting(kind: Kind, line: &str) -> Option<(&str, &str)> {
    if kind == Kind::Lxc && line.starts_with("lxc.") {
        let end = line.find(|character| !matches!(character, 'a'..='z' | '0'..='9' | '_' | '-' | '.'))?;
        let (key, rest) = line.split_at(end);
        let value = rest.strip_prefix(':').or(rest.trim_start_matches(is_space).strip_prefix('='))?;
        return Some((key, value.trim_matches(is_space)));
    }
    let (key, rest) = line.split_once(':')?;
    let name = without_number(key);
    let is_allowed =
        |character| matches!(character, 'a'..='z' | '_') || (character == '-' && kind == Kind::Qemu);
    let is_key = name.starts_with(|first: char| first.is_ascii_lowercase()) && name.chars().all(is_allowed);
    let value = rest.trim_matches(is_space);
    // Mere whitespace counts as a value. Of the settings that matter here, a virtual machine accepts it only for two.
    let has_value = match kind {
        Kind::Lxc => !rest.is_empty(),
        Kind::Qemu => {
            !value.is_empty()
                || (["lock", "startup"].contains(&key) && !rest.is_empty() && !rest.ends_with('\r'))
        }
    };
    (is_key && has_value).then_some((key, value))
}
