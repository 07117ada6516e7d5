//! Selects the disks that the installer wipes. The kernel assigns device names in the order in which disks respond, so
//! `sda` may be a different disk at the next boot. Disks are therefore identified by their serial number or by the port
//! that they are connected to. The installer selects every disk that matches any of the given properties, and accepts
//! one pattern per property.

use std::collections::BTreeMap;

use formats::disk::Disk;
use serde_json::Value;

use super::answer::Disks;

/// The udev properties that are stable for a disk or for its port.
const STABLE_PROPERTIES: [&str; 13] = [
    "DEVLINKS",
    "ID_MODEL",
    "ID_MODEL_ENC",
    "ID_PATH",
    "ID_PATH_TAG",
    "ID_SCSI_SERIAL",
    "ID_SERIAL",
    "ID_SERIAL_SHORT",
    "ID_VENDOR",
    "ID_WWN",
    "ID_WWN_VENDOR_EXTENSION",
    "ID_WWN_WITH_EXTENSION",
    "SCSI_IDENT_SERIAL",
];

/// Patterns by udev property name.
pub type Filter = BTreeMap<String, String>;

/// How the answer file selects the disks.
#[derive(Debug, PartialEq, Eq)]
pub enum Selection {
    /// By kernel name.
    Names(Vec<String>),
    /// By udev properties, with the number of disks that they select, if known.
    Filter(Filter, Option<usize>),
}

/// Rejects a name or pattern that refers to an eMMC or SD card.
pub(super) fn ensure_not_mmc(name: &str) -> Result<(), String> {
    if name.contains("mmcblk") || name.contains("by-id/mmc-") {
        Err(format!(
            "disk {name:?} is an eMMC or SD card, which the Proxmox VE installer wipes and then fails to install on: \
         choose another disk, or install Debian on it and let sddc.pve.provision add Proxmox VE"
        ))
    } else {
        Ok(())
    }
}

/// Converts a disk specification into a selection. Accepts `sda`, `sda,sdb`, `["sda", "sdb"]`, `/dev/disk/by-id/…`,
/// or properties such as `ID_SERIAL_SHORT=S4XX01`. If the node's disks have been inspected, kernel names are replaced
/// with stable names.
pub fn select(specification: &Value, inspected: &[Disk]) -> Result<Selection, String> {
    let to_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let names: Vec<String> = match specification {
        Value::Object(filter) => {
            let filter = filter.iter().map(|(name, value)| (name.clone(), to_text(value)));
            return Ok(Selection::Filter(filter.collect(), None));
        }
        Value::Array(names) => names.iter().map(to_text).collect(),
        other => to_text(other).split(',').map(str::to_owned).collect(),
    };
    let names: Vec<String> = names.iter().map(|name| name.trim().to_owned()).collect();
    let stable_name = |name: &String| {
        let device = format!("/dev/{}", name.trim_start_matches("/dev/"));
        let disk = inspected.iter().find(|disk| disk.device == device)?;
        disk.names.first().cloned()
    };
    let resolved_names: Vec<String> =
        names.iter().map(|name| stable_name(name).unwrap_or_else(|| name.clone())).collect();
    names.iter().chain(&resolved_names).try_for_each(|name| ensure_not_mmc(name))?;
    if resolved_names.iter().all(|name| !name.contains('=') && !name.starts_with("/dev/disk/")) {
        let kernel_names = names.iter().map(|name| name.trim_start_matches("/dev/").to_owned());
        return Ok(Selection::Names(kernel_names.collect()));
    }
    let alternatives: Option<Vec<Vec<Filter>>> =
        resolved_names.iter().map(|name| filters_for(name)).collect();
    let Some(alternatives) = alternatives else {
        return Err("some disks are specified by kernel name and others are not: specify all of them by serial number, such \
             as ID_SERIAL_SHORT=S4XX01"
            .to_owned());
    };
    let count =
        resolved_names.iter().all(|name| !name.contains(['*', '?', '['])).then_some(resolved_names.len());
    match merge_filters(&alternatives, &Filter::new()) {
        Some(filter) => Ok(Selection::Filter(filter, count)),
        None => Err(format!(
            "the installer cannot select {} disks by these properties: match all of them with one pattern, such as \
             ID_PATH=pci-0000:00:17.0-ata-[1-4]",
            resolved_names.len()
        )),
    }
}

/// Merges one alternative per disk into a single filter, taking the first combination in which no property needs two
/// different patterns.
fn merge_filters(alternatives: &[Vec<Filter>], merged: &Filter) -> Option<Filter> {
    let Some((first, rest)) = alternatives.split_first() else { return Some(merged.clone()) };
    first.iter().find_map(|alternative| {
        let is_compatible =
            alternative.iter().all(|(name, pattern)| merged.get(name).is_none_or(|other| other == pattern));
        let combined =
            is_compatible.then(|| merged.clone().into_iter().chain(alternative.clone()).collect())?;
        merge_filters(rest, &combined)
    })
}

/// Returns the alternative filters that select a disk. Returns `None` if only its kernel name is known.
fn filters_for(name: &str) -> Option<Vec<Filter>> {
    let filter_of = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(name, pattern)| ((*name).to_owned(), (*pattern).to_owned())).collect::<Filter>()
    };
    if let Some(path) = name.strip_prefix("/dev/disk/by-path/") {
        return Some(vec![filter_of(&[("ID_PATH", path)]), filter_of(&[("ID_PATH_TAG", &path_tag(path))])]);
    }
    if let Some(id) = name.strip_prefix("/dev/disk/by-id/") {
        let (kind, id) = id.split_once('-')?;
        return Some(match kind {
            "wwn" => vec![filter_of(&[("ID_WWN_WITH_EXTENSION", id)]), filter_of(&[("ID_WWN", id)])],
            "nvme" if id.starts_with("eui.") || id.starts_with("nvme.") => vec![filter_of(&[("ID_WWN", id)])],
            // Since systemd 254, the namespace number follows the serial number.
            "nvme" => {
                let with_namespace = format!("*/nvme-{id}_[0-9]*");
                let short_serial = id.rsplit('_').find(|part| part.len() > 2).unwrap_or(id);
                vec![
                    filter_of(&[("ID_SERIAL_SHORT", short_serial)]),
                    filter_of(&[("ID_SERIAL", id), ("DEVLINKS", &with_namespace)]),
                ]
            }
            _ => vec![filter_of(&[("ID_SERIAL", id)])],
        });
    }
    let (property, pattern) = name.split_once('=')?;
    let (property, pattern) = (property.trim(), pattern.trim());
    let mut alternatives = vec![filter_of(&[(property, pattern)])];
    let is_literal = !pattern.contains(['*', '?', '[']);
    match property {
        "ID_SERIAL_SHORT" if is_literal => {
            let (serial_pattern, link_pattern) = (format!("*{pattern}"), format!("*_{pattern}_[0-9]*"));
            alternatives.push(filter_of(&[("ID_SERIAL", &serial_pattern), ("DEVLINKS", &link_pattern)]));
        }
        "ID_PATH" if is_literal => alternatives.push(filter_of(&[("ID_PATH_TAG", &path_tag(pattern))])),
        _ => {}
    }
    Some(alternatives)
}

/// Derives `ID_PATH_TAG` from `ID_PATH` as udev does: each run of characters other than letters, digits and hyphens
/// becomes one underscore.
fn path_tag(path: &str) -> String {
    let parts = path.split(|character: char| !character.is_ascii_alphanumeric() && character != '-');
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("_")
}

/// Returns the first selector with which the installer might pick the wrong disk. With several properties, each one
/// matches on its own, and with `filter-match` "all", a disk also matches if it lacks one of them. Several properties
/// are therefore only trusted if `select` generated them and counted the disks (`is_counted`).
pub fn unreliable_selector(disks: &Disks, is_counted: bool) -> Option<String> {
    let is_stable = |(name, pattern): &(&String, &String)| {
        STABLE_PROPERTIES.contains(&name.as_str()) && pattern.chars().any(char::is_alphanumeric)
    };
    let format_selector = |(name, pattern): (&String, &String)| format!("{name}={pattern}");
    if let Some(name) = disks.disk_list.first() {
        return Some(name.clone());
    }
    let unstable = disks.filter.iter().find(|pair| !is_stable(pair));
    unstable
        .or(disks.filter.iter().next().filter(|_| disks.filter.len() > 1 && !is_counted))
        .map(format_selector)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn filter(pairs: &[(&str, &str)]) -> Filter {
        pairs.iter().map(|(name, pattern)| ((*name).into(), (*pattern).into())).collect()
    }

    #[test]
    fn two_disks_are_selected_by_serial_number_or_port() {
        let serials = select(&json!(["ID_SERIAL_SHORT=S1", "ID_SERIAL_SHORT=S2"]), &[]).unwrap();
        let properties = [("ID_SERIAL_SHORT", "S1"), ("ID_SERIAL", "*S2"), ("DEVLINKS", "*_S2_[0-9]*")];
        assert_eq!(serials, Selection::Filter(filter(&properties), Some(2)));
        let ports =
            select(&json!("/dev/disk/by-path/pci-0000:00:17.0-ata-1, ID_PATH=pci-0000:00:17.0-ata-2"), &[]);
        let properties = [("ID_PATH", "pci-0000:00:17.0-ata-1"), ("ID_PATH_TAG", "pci-0000_00_17_0-ata-2")];
        assert_eq!(ports.unwrap(), Selection::Filter(filter(&properties), Some(2)));
        let three_disks: Vec<String> = (1..4).map(|number| format!("ID_SERIAL_SHORT=S{number}")).collect();
        assert!(select(&json!(three_disks), &[]).unwrap_err().contains("one pattern"));
        for card in ["mmcblk0", "/dev/disk/by-id/mmc-DG4064_0x1", "DEVNAME=/dev/mmcblk*"] {
            assert!(select(&json!(card), &[]).unwrap_err().contains("eMMC"), "{card}");
        }
        assert!(select(&json!(["sda", "ID_SERIAL_SHORT=S1"]), &[]).unwrap_err().contains("others are not"));
    }

    #[test]
    fn kernel_name_is_replaced_with_a_stable_name_if_the_node_was_inspected() {
        let disk = |device: &str, name: &str| Disk {
            device: device.into(),
            names: vec![name.into()],
            ..Disk::default()
        };
        let inspected = [
            disk("/dev/sda", "/dev/disk/by-id/ata-SSD_S1"),
            disk("/dev/nvme0n1", "/dev/disk/by-id/nvme-SSD_S22_1"),
        ];
        let properties = [("ID_SERIAL", "SSD_S1"), ("ID_SERIAL_SHORT", "S22")];
        assert_eq!(
            select(&json!("/dev/sda,nvme0n1"), &inspected).unwrap(),
            Selection::Filter(filter(&properties), Some(2))
        );
        assert_eq!(select(&json!(["/dev/sda"]), &[]).unwrap(), Selection::Names(vec!["sda".into()]));
    }
}
