//! The entries of /etc/pve/storage.cfg. Each Ceph-backed storage has its own key in /etc/pve/priv/ceph.

use super::init::ADMIN_KEYRING;
use crate::api::{ApiError, Params, with_cluster_lock};
use crate::host::Host;

const PATH: &str = "/etc/pve/storage.cfg";
const KEY_DIRECTORY: &str = "/etc/pve/priv/ceph";

/// Splits the file into sections, each consisting of a header line and the indented lines below it.
fn sections(text: &str) -> Vec<Vec<&str>> {
    let mut sections: Vec<Vec<&str>> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        match sections.last_mut() {
            Some(section) if line.starts_with(['\t', ' ']) => section.push(line),
            _ => sections.push(vec![line]),
        }
    }
    sections
}

fn name_of<'a>(section: &[&'a str]) -> &'a str {
    section.first().and_then(|header| header.split_once(": ")).map_or("", |(_, name)| name.trim())
}

/// One entry of storage.cfg.
pub struct Storage {
    pub kind: String,
    pub name: String,
    settings: Vec<String>,
}

impl Storage {
    pub fn settings(&self) -> Params {
        let pairs = self.settings.iter().map(|line| line.split_once(' ').unwrap_or((line, "1")));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    pub fn setting(&self, key: &str) -> Option<&str> {
        self.settings.iter().find_map(|line| match line.strip_prefix(key)? {
            // A key without a value, such as `disable`, is a flag that is set.
            "" => Some("1"),
            rest => rest.strip_prefix(' '),
        })
    }
}

/// Returns all entries, sorted by name.
pub fn storages(host: &Host) -> Vec<Storage> {
    let text = host.read_text(PATH).unwrap_or_default();
    let storage = |section: Vec<&str>| Storage {
        kind: section[0].split(':').next().unwrap_or_default().to_owned(),
        name: name_of(&section).to_owned(),
        settings: section[1..].iter().map(|line| line.trim().to_owned()).collect(),
    };
    let mut entries: Vec<Storage> = sections(&text).into_iter().map(storage).collect();
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Fails if a storage with this name already exists.
pub fn check_name_unused(host: &Host, name: &str) -> Result<(), ApiError> {
    let text = host.read_text(PATH).unwrap_or_default();
    if sections(&text).iter().any(|section| name_of(section) == name) {
        Err(ApiError::die(format!("storage ID '{name}' already defined\n")))
    } else {
        Ok(())
    }
}

/// Adds an entry. `header` is its first line, such as `rbd: name`.
pub fn add(host: &Host, header: &str, settings: &[&str]) -> Result<(), ApiError> {
    let name = name_of(&[header]);
    with_cluster_lock(host, "file-storage_cfg", || {
        check_name_unused(host, name)?;
        let text = host.read_text(PATH).unwrap_or_default();
        let body: String = settings.iter().map(|setting| format!("\t{setting}\n")).collect();
        host.write(PATH, format!("{}\n\n{header}\n{body}\n", text.trim_end()).as_bytes(), 0o640)?;
        if header.starts_with("dir") {
            return Ok(());
        }
        host.create_dir(KEY_DIRECTORY, 0o700)?;
        let (file, key) = if header.starts_with("cephfs") {
            let keyring = host.read_text(ADMIN_KEYRING)?;
            let key = keyring.lines().find_map(|line| line.trim().strip_prefix("key = ")).unwrap_or_default();
            (format!("{KEY_DIRECTORY}/{name}.secret"), format!("{key}\n").into_bytes())
        } else {
            (format!("{KEY_DIRECTORY}/{name}.keyring"), host.read(ADMIN_KEYRING)?)
        };
        Ok(host.write(&file, &key, 0o600)?)
    })
}

/// Removes an entry and its key.
pub fn remove(host: &Host, name: &str) -> Result<(), ApiError> {
    with_cluster_lock(host, "file-storage_cfg", || {
        let text = host.read_text(PATH).unwrap_or_default();
        host.write(PATH, without_entry(&text, name).as_bytes(), 0o640)?;
        for extension in ["keyring", "secret"] {
            host.remove(&format!("{KEY_DIRECTORY}/{name}.{extension}"))?;
        }
        Ok(())
    })
}

/// Replaces all settings of an entry.
pub fn set(host: &Host, name: &str, settings: &[String]) -> Result<(), ApiError> {
    with_cluster_lock(host, "file-storage_cfg", || {
        let text = host.read_text(PATH).unwrap_or_default();
        let (mut entries, lines) =
            (sections(&text), settings.iter().map(|line| format!("\t{line}")).collect::<Vec<_>>());
        for section in entries.iter_mut().filter(|section| name_of(section) == name) {
            section.splice(1.., lines.iter().map(String::as_str));
        }
        let text: String = entries.iter().map(|section| format!("{}\n\n", section.join("\n"))).collect();
        Ok(host.write(PATH, text.as_bytes(), 0o640)?)
    })
}

fn without_entry(text: &str, name: &str) -> String {
    let remaining = sections(text).into_iter().filter(|section| name_of(section) != name);
    remaining.map(|section| format!("{}\n\n", section.join("\n"))).collect()
}

/// Returns the names of the storages that use a pool.
pub fn storages_using_pool(host: &Host, pool: &str) -> Vec<String> {
    let text = host.read_text(PATH).unwrap_or_default();
    let pool_line = format!("pool {pool}");
    let uses_pool = |section: &&Vec<&str>| section.iter().any(|line| line.trim() == pool_line);
    sections(&text).iter().filter(uses_pool).map(|section| name_of(section).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_an_entry_removes_all_its_lines() {
        let text = "dir: local\n\tpath /var/lib/vz\n\nrbd: one\n\tpool one\n\nrbd: two\n\tpool two\n\n";
        assert_eq!(without_entry(text, "one"), "dir: local\n\tpath /var/lib/vz\n\nrbd: two\n\tpool two\n\n");
        assert_eq!(without_entry(text, "three"), text);
    }
}
