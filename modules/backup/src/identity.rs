//! Determines whether two configurations with the same ID belong to the same guest. Proxmox VE reuses the ID of a
//! deleted guest for the next new one.

use formats::guest_config;

/// Returns the reason why the current guest is not the archived one, or `None` if they are the same guest.
pub fn difference(archived: &[u8], current: &[u8]) -> Option<&'static str> {
    let [archived, current] = [archived, current].map(String::from_utf8_lossy);
    if let Some((archived_uuid, current_uuid)) = uuid(&archived).zip(uuid(&current)) {
        return (!archived_uuid.eq_ignore_ascii_case(current_uuid)).then_some("its UUID differs");
    }
    let (archived, current) = (guest_config::parse(&archived), guest_config::parse(&current));
    let macs = |addresses: Vec<String>| {
        Vec::from_iter(
            addresses.into_iter().filter(|address| address.len() == 17 && address.matches(':').count() == 5),
        )
    };
    // Overwriting a configuration file that has been emptied loses nothing.
    let is_empty = current.name.is_none() && current.used_storages().is_empty();
    let (archived_macs, current_macs) = (macs(archived.addresses), macs(current.addresses));
    match archived_macs.is_empty() || current_macs.is_empty() {
        false => (!archived_macs.iter().any(|mac| current_macs.contains(mac)))
            .then_some("its MAC addresses differ"),
        true => (archived.name != current.name && !is_empty).then_some("its name differs"),
    }
}

fn uuid(config: &str) -> Option<&str> {
    let mut current_section = config.lines().take_while(|line| !line.starts_with('['));
    current_section
        .find_map(|line| line.strip_prefix("smbios1:"))?
        .trim()
        .split(',')
        .find_map(|property| property.strip_prefix("uuid="))
}
