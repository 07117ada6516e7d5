//! The records of address and name changes that have begun but not finished. They are stored in /etc/pve, because every
//! member has to follow a change.

use anyhow::Context;
pub use host::paths::{ADDRESS_CHANGES, NAME_CHANGES};
use host::{FileMode, Node};
use serde::Serialize;
use serde::de::DeserializeOwned;

const DIRECTORY: &str = "/etc/pve/priv/sddc-pve";

/// Returns a record. A missing record is empty.
pub fn read<T: Default + DeserializeOwned>(node: &Node, path: &str) -> anyhow::Result<T> {
    let Some(text) = node.pmxcfs().read(path)? else { return Ok(T::default()) };
    serde_json::from_str(&text).with_context(|| {
        format!("cannot parse {path}: use the release of the collection that began this change")
    })
}

/// Replaces a record, or removes it if it is empty. Returns whether it differed.
pub fn write<T: Default + PartialEq + Serialize>(
    node: &Node,
    path: &str,
    record: &T,
) -> anyhow::Result<bool> {
    let content = (*record != T::default()).then(|| serde_json::to_vec(record)).transpose()?;
    if node.pmxcfs().read_bytes(path)? == content {
        return Ok(false);
    }
    match content {
        Some(content) => {
            node.create_private_dir(DIRECTORY)?;
            node.write(path, &content, FileMode::Private).map(|_| true)
        }
        None => node.remove(path),
    }
}
