//! Finds out whether the other members encrypt a storage's dataset. A replica does not keep the encryption of its source,
//! but inherits that of the dataset into which it is received (pve-storage `ZFSPoolPlugin.pm`, `volume_import`).

use anyhow::anyhow;
use formats::storages::{Storage, Storages};
use host::Node;

use crate::{pmxcfs, zfs};

/// Returns a member on which the dataset is encrypted, apart from those in `except`. If the dataset has storages, only their
/// nodes count. Fails if one of these cannot be asked and no other has the dataset.
pub fn encrypted_on(
    node: &Node,
    storages: &Storages,
    dataset: &str,
    except: &[&str],
) -> anyhow::Result<Option<String>> {
    let its_storages: Vec<&Storage> =
        storages.iter().filter(|storage| storage.zfs_pool() == Some(dataset)).collect();
    let counts = |name: &str| {
        let includes = |storage: &&Storage| storage.nodes().is_none_or(|nodes| nodes.contains(&name));
        !except.contains(&name) && (its_storages.is_empty() || its_storages.iter().any(includes))
    };
    let mut failure = None;
    let mut is_plain = false;
    for (name, member) in pmxcfs::members(node)?.nodelist.into_iter().filter(|(name, _)| counts(name)) {
        let properties = if member.online == 1 {
            zfs::properties_if_present(node, &name, dataset)
        } else {
            Err(anyhow!("{name} is offline"))
        };
        match properties {
            Ok(Some(properties)) if properties.is_encrypted => return Ok(Some(name)),
            Ok(properties) => is_plain |= properties.is_some(),
            Err(error) => failure = Some(error),
        }
    }
    match failure.filter(|_| !is_plain && !its_storages.is_empty()) {
        Some(error) => Err(error.context(format!("it is unknown whether the other nodes encrypt {dataset}"))),
        None => Ok(None),
    }
}
