//! Determines whether two configurations with the same ID belong to the same guest. Proxmox VE reuses the ID of a
//! deleted guest for the next new one. Also keeps the unique IDs of Proxmox VE 9.3 stable and unique in a restore.

use formats::guest_file::{GuestFile, Kind};
use formats::{guest_config, property_string};

/// Returns the reason why the current guest is not the archived one, or `None` if they are the same guest.
pub fn difference(kind: Kind, archived: &[u8], current: &[u8]) -> Option<&'static str> {
    let [archived, current] =
        [archived, current].map(|bytes| guest_config::parse(kind, &String::from_utf8_lossy(bytes)));
    if let Some((archived_uid, current_uid)) = archived.uid.as_ref().zip(current.uid.as_ref()) {
        return (archived_uid != current_uid).then_some("its unique ID differs");
    }
    if let Some((archived_uuid, current_uuid)) = archived.uuid.as_ref().zip(current.uuid.as_ref()) {
        return (!archived_uuid.eq_ignore_ascii_case(current_uuid)).then_some("its UUID differs");
    }

    let macs = |addresses: Vec<String>| {
        addresses
            .into_iter()
            .filter(|address| address.len() == 17 && address.matches(':').count() == 5)
            .collect::<Vec<_>>()
    };
    // Overwriting a configuration file that has been emptied loses nothing.
    let is_empty = current.name.is_none() && current.used_storages().is_empty();
    let (archived_macs, current_macs) = (macs(archived.addresses), macs(current.addresses));
    if !(archived_macs.is_empty() || current_macs.is_empty()) {
        (!archived_macs.iter().any(|mac| current_macs.contains(mac))).then_some("its MAC addresses differ")
    } else {
        (archived.name != current.name && !is_empty).then_some("its name differs")
    }
}

/// Returns the unique ID in a configuration.
pub fn uid(kind: Kind, config: &[u8]) -> Option<String> {
    guest_config::parse(kind, &String::from_utf8_lossy(config)).uid
}

/// Returns the archived configuration with the unique ID of the current one, if that has any. The guest would otherwise get
/// a new ID, and Proxmox VE would refuse its backups (PVE/GuestIdentity.pm, `prepare_restore`).
pub fn with_current_uid(kind: Kind, archived: &[u8], current: &[u8]) -> Vec<u8> {
    let [mut restored, mut present] = [archived, current].map(|bytes| GuestFile::from_bytes(kind, bytes));
    let meta = present.current().value("meta").filter(|_| uid(kind, current).is_some()).map(str::to_owned);
    let Some(meta) = meta else { return archived.to_vec() };
    restored.current_mut().set("meta", &meta);
    let config = restored.to_bytes();
    restored.current_mut().remove("meta");
    present.current_mut().remove("meta");
    // The position of the line is not a difference.
    if restored.to_bytes() == present.to_bytes() { current.to_vec() } else { config }
}

/// Removes the unique ID, so that Proxmox VE assigns a new one.
pub fn without_uid(kind: Kind, config: &[u8]) -> Vec<u8> {
    let mut file = GuestFile::from_bytes(kind, config);
    file.current_mut().edit("meta", |meta| {
        let without = |meta: String, key| property_string::edit(&meta, key, |_| None);
        Some(["uid", "rtime"].into_iter().fold(meta.to_owned(), without)).filter(|meta| !meta.is_empty())
    });
    file.to_bytes()
}
