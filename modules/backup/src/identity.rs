//! Determines whether two configurations with the same ID belong to the same guest. Proxmox VE reuses the ID of a
//! deleted guest for the next new one.

use formats::guest_config;

/// Returns the reason why the current guest is not the archived one, or `None` if they are the same guest.
pub fn difference(archived: &[u8], present: &[u8]) -> Option<&'static str> {
    let [archived, present] = [archived, present].map(String::from_utf8_lossy);
    if let Some((one, other)) = uuid(&archived).zip(uuid(&present)) {
        return (!one.eq_ignore_ascii_case(other)).then_some("its UUID differs");
    }
    let (archived, present) = (guest_config::parse(&archived), guest_config::parse(&present));
    let macs = |addresses: Vec<String>| {
        Vec::from_iter(
            addresses.into_iter().filter(|address| address.len() == 17 && address.matches(':').count() == 5),
        )
    };
    // Overwriting a configuration file that has been emptied loses nothing.
    let is_empty = present.name.is_none() && present.used_storages().is_empty();
    let (one, other) = (macs(archived.addresses), macs(present.addresses));
    match one.is_empty() || other.is_empty() {
        false => (!one.iter().any(|mac| other.contains(mac))).then_some("its MAC addresses differ"),
        true => (archived.name != present.name && !is_empty).then_some("its name differs"),
    }
}

fn uuid(config: &str) -> Option<&str> {
    let mut current = config.lines().take_while(|line| !line.starts_with('['));
    current
        .find_map(|line| line.strip_prefix("smbios1:"))?
        .trim()
        .split(',')
        .find_map(|part| part.strip_prefix("uuid="))
}
