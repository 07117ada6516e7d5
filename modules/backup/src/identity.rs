//! Determines whether two configurations with the same ID belong to the same guest. Proxmox VE reuses the ID of a
//! deleted guest for the next new one.

use formats::guest_config;
use formats::guest_file::Kind;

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
