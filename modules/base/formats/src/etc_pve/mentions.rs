//! Finds and replaces the values in the places that the table lists. All other text stays as it is.

use serde_json::Value;

use super::{Field, Place, ROOT, Subject, Syntax, row};
use crate::section_file::{Dialect, SectionFile};
use crate::text::replace_lines;
use crate::vzdump_cron::CronJob;
use crate::{list, options_file, property_string, user_config};

/// A name, address or ID in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mention {
    /// The entry that has it, such as `dir local`, `permission for alice@pve` or `line 3`.
    pub entry: String,
    /// The name, address or ID.
    pub value: String,
}

/// Returns every value of these subjects in a file.
pub fn mentions(path: &str, text: &str, subjects: &[Subject]) -> Vec<Mention> {
    let mut found = Vec::new();
    let mut record = |entry: &str, value: &str| {
        found.push(Mention { entry: entry.to_owned(), value: value.to_owned() });
        None
    };
    Visitor { subjects, visit: &mut record }.file(path, text);
    found
}

/// Replaces the values of a subject for which `change` returns a new one. The ID of a section never changes.
pub fn replace(path: &str, text: &str, subject: Subject, change: impl Fn(&str) -> Option<String>) -> String {
    Visitor { subjects: &[subject], visit: &mut |_, value| change(value) }.file(path, text)
}

struct Visitor<'v> {
    subjects: &'v [Subject],
    /// Receives each entry and value, and may return a new value.
    visit: &'v mut dyn FnMut(&str, &str) -> Option<String>,
}

impl Visitor<'_> {
    fn file(&mut self, path: &str, text: &str) -> String {
        let fields = self.fields(path);
        match super::syntax(path) {
            Syntax::Sections => self.sections(SectionFile::parse(Dialect::of(path), text), &fields),
            Syntax::KeyValues => fields.iter().fold(text.to_owned(), |text, field| {
                options_file::edit(&text, field.0, |value| Some(self.setting(field.0, field, value)))
            }),
            Syntax::Records => replace_lines(text, |line| Some(self.record(line, &fields))),
            syntax @ (Syntax::Commands | Syntax::Cron) => {
                let mut numbers = 1..;
                replace_lines(text, |line| {
                    let entry = format!("line {}", numbers.next()?);
                    let visit = |key: &str, value: &str| match fields.iter().find(|field| field.0 == key) {
                        Some(field) => self.setting(&entry, field, value),
                        None => value.to_owned(),
                    };
                    if syntax == Syntax::Cron {
                        CronJob::parse(line).map(|job| job.edit(visit))
                    } else {
                        edit_command(line, visit)
                    }
                })
            }
            Syntax::AppliedSdn => self.applied_sdn(text).unwrap_or_else(|| text.to_owned()),
            Syntax::Firewall | Syntax::Other => text.to_owned(),
        }
    }

    fn fields(&self, path: &str) -> Vec<Field> {
        let fields = row(path).into_iter().flat_map(|row| row.fields);
        fields.filter(|(.., subject)| self.subjects.contains(subject)).copied().collect()
    }

    fn sections(&mut self, mut file: SectionFile, fields: &[Field]) -> String {
        for section in file.sections_mut() {
            let id = section.id.clone();
            let entry = format!("{} {id}", section.kind).trim_start().to_owned();
            for field in fields {
                let part = match field.1 {
                    Place::IdBefore(separator) => id.split(separator).next(),
                    Place::IdAfter(separator) => id.split_once(separator).map(|(_, part)| part),
                    _ => {
                        section.edit(field.0, |value| Some(self.setting(&entry, field, value)));
                        None
                    }
                };
                if let Some(part) = part {
                    (self.visit)(&entry, part);
                }
            }
        }
        file.to_string()
    }

    /// Visits a line such as `acl:1:/nodes/pve1:alice@pve:PVEAuditor:`.
    fn record(&mut self, line: &str, fields: &[Field]) -> String {
        let mut columns: Vec<_> = line.split(':').map(str::to_owned).collect();
        let (key, entry) = match &user_config::fields(line)[..] {
            ["acl", _, _, grantee, ..] => ("acl", format!("permission for {grantee}")),
            [key, name, ..] => (*key, format!("{key} {name}")),
            _ => return line.to_owned(),
        };
        for field in fields.iter().filter(|field| field.0 == key) {
            if let Place::Column(index, _) = field.1
                && let Some(column) = columns.get_mut(index)
            {
                *column = self.setting(&entry, field, column);
            }
        }
        columns.join(":")
    }

    /// Returns `None` if nothing changes. That includes a damaged file, which Proxmox VE cannot read either.
    fn applied_sdn(&mut self, text: &str) -> Option<String> {
        let before: Value = serde_json::from_str(text).ok()?;
        let mut after = before.clone();
        for (name, file) in after.as_object_mut()? {
            let fields = self.fields(&format!("{ROOT}/sdn/{name}.cfg"));
            for (id, section) in file.get_mut("ids").and_then(Value::as_object_mut).into_iter().flatten() {
                for field in &fields {
                    // A list is a string, the keys of an object, or an array.
                    let mut visit = |value: &str| self.setting(&format!("{name} {id}"), field, value);
                    match section.get_mut(field.0) {
                        Some(Value::String(items)) => *items = visit(items),
                        Some(Value::Object(items)) => {
                            *items = items.iter().map(|(item, value)| (visit(item), value.clone())).collect();
                        }
                        Some(Value::Array(items)) => {
                            for item in items {
                                *item = item.as_str().map_or(item.clone(), |text| visit(text).into());
                            }
                        }
                        _ => {}
                    }
                }
            }
        }
        (after != before).then(|| after.to_string())
    }

    fn setting(&mut self, entry: &str, (_, place, subject): &Field, value: &str) -> String {
        let mut visit_item = |item: &str| {
            let (start, end) = match (place, subject) {
                (Place::Column(_, prefix), _) if !item.starts_with(prefix) => return Some(item.to_owned()),
                // As in `/nodes/pve1/certificates`.
                (Place::Column(_, prefix), _) => {
                    let start = prefix.len();
                    (start, item[start..].find('/').map_or(item.len(), |slash| start + slash))
                }
                // As in `pve1:2` with a priority, or `san:0.0.1` with a volume.
                (_, Subject::Node | Subject::Storage) => (0, item.find(':').unwrap_or(item.len())),
                // As in `vm:100`.
                (_, Subject::Guest) => (item.find(':').map_or(0, |colon| colon + 1), item.len()),
                _ => (0, item.len()),
            };
            let new = (self.visit)(entry, &item[start..end]);
            Some([&item[..start], new.as_deref().unwrap_or(&item[start..end]), &item[end..]].concat())
        };
        match place {
            Place::Property(name) => property_string::edit(value, name, &mut visit_item),
            _ => list::edit(value, &mut visit_item),
        }
    }
}

/// Replaces the values in a line such as `connect ipmi node=pve1 plug=1`. Returns `None` for a comment.
fn edit_command(line: &str, mut change: impl FnMut(&str, &str) -> String) -> Option<String> {
    let edit_word = |word: &str| match word.split_once('=') {
        Some((key, value)) => Some(format!("{key}={}", change(key, value))),
        None => Some(word.to_owned()),
    };
    let is_comment = line.trim_start().starts_with('#');
    (!is_comment).then(|| list::edit_separated(line, |character| character.is_ascii_whitespace(), edit_word))
}
