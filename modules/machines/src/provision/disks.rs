//! Which disks the installer wipes. The kernel gives its letters in the order in which disks answer, so that `sda` may be another one at
//! the next boot: a disk is known by its serial number or by where it is plugged in. The installer takes a disk that fits any of the
//! properties given, with one pattern for each.

use std::collections::BTreeMap;

use formats::ceph::Disk;
use serde_json::Value;

use super::answer::Disks;

/// Properties that stay with a disk or with its place.
const LASTING: [&str; 13] = [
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

/// Properties, and a pattern for each.
pub type Filter = BTreeMap<String, String>;

/// What the answer says of the disks.
#[derive(Debug, PartialEq, Eq)]
pub enum Choice {
    /// By the kernel's names.
    Names(Vec<String>),
    /// By properties; how many disks they stand for, if that is known.
    Filter(Filter, Option<usize>),
}

/// Refuses a name or pattern of an eMMC or SD card.
pub(super) fn ensure_no_card(name: &str) -> Result<(), String> {
    match name.contains("mmcblk") || name.contains("by-id/mmc-") {
        true => Err(format!(
            "disk {name:?} is an eMMC or SD card, which Proxmox's installer wipes and then fails on: name another disk, or install \
             Debian on it and let sddc.pve.provision add Proxmox VE"
        )),
        false => Ok(()),
    }
}

/// Of `sda`, `sda,sdb`, `["sda", "sdb"]`, `/dev/disk/by-id/…`, or properties as in `ID_SERIAL_SHORT=S4XX01`. What the kernel calls `sda`
/// is named by what lasts where somebody has looked at the node.
pub fn choose(wanted: &Value, seen: &[Disk]) -> Result<Choice, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let names: Vec<String> = match wanted {
        Value::Object(filter) => {
            let filter = filter.iter().map(|(name, value)| (name.clone(), text(value)));
            return Ok(Choice::Filter(filter.collect(), None));
        }
        Value::Array(names) => names.iter().map(text).collect(),
        other => text(other).split(',').map(str::to_owned).collect(),
    };
    let names: Vec<String> = names.iter().map(|name| name.trim().to_owned()).collect();
    let lasting = |name: &String| {
        let device = format!("/dev/{}", name.trim_start_matches("/dev/"));
        let disk = seen.iter().find(|disk| disk.device == device)?;
        disk.names.first().cloned()
    };
    let known: Vec<String> = names.iter().map(|name| lasting(name).unwrap_or_else(|| name.clone())).collect();
    names.iter().chain(&known).try_for_each(|name| ensure_no_card(name))?;
    if known.iter().all(|name| !name.contains('=') && !name.starts_with("/dev/disk/")) {
        let bare = names.iter().map(|name| name.trim_start_matches("/dev/").to_owned());
        return Ok(Choice::Names(bare.collect()));
    }
    let ways: Option<Vec<Vec<Filter>>> = known.iter().map(|name| ways(name)).collect();
    let Some(ways) = ways else {
        return Err("some disks are given by the kernel's names, and others are not: give all by their serial number, as in \
                    ID_SERIAL_SHORT=S4XX01"
            .to_owned());
    };
    let count = known.iter().all(|name| !name.contains(['*', '?', '['])).then_some(known.len());
    match together(&ways, &Filter::new()) {
        Some(filter) => Ok(Choice::Filter(filter, count)),
        None => Err(format!(
            "the installer can't select {} disks by these properties: name all by one pattern, as in ID_PATH=pci-0000:00:17.0-ata-[1-4]",
            known.len()
        )),
    }
}

/// The first way for each disk that needs no property which another one has.
fn together(ways: &[Vec<Filter>], taken: &Filter) -> Option<Filter> {
    let Some((first, rest)) = ways.split_first() else { return Some(taken.clone()) };
    first.iter().find_map(|way| {
        let is_free = way.iter().all(|(name, pattern)| taken.get(name).is_none_or(|other| other == pattern));
        let joined = is_free.then(|| taken.clone().into_iter().chain(way.clone()).collect())?;
        together(rest, &joined)
    })
}

/// All ways to name to the installer a disk. `None` for one that has nothing but the kernel's name.
fn ways(name: &str) -> Option<Vec<Filter>> {
    let way = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(name, pattern)| ((*name).to_owned(), (*pattern).to_owned())).collect::<Filter>()
    };
    if let Some(path) = name.strip_prefix("/dev/disk/by-path/") {
        return Some(vec![way(&[("ID_PATH", path)]), way(&[("ID_PATH_TAG", &tag(path))])]);
    }
    if let Some(id) = name.strip_prefix("/dev/disk/by-id/") {
        let (kind, id) = id.split_once('-')?;
        return Some(match kind {
            "wwn" => vec![way(&[("ID_WWN_WITH_EXTENSION", id)]), way(&[("ID_WWN", id)])],
            "nvme" if id.starts_with("eui.") || id.starts_with("nvme.") => vec![way(&[("ID_WWN", id)])],
            // Since systemd 254 the number of the namespace comes behind the serial number.
            "nvme" => {
                let later = format!("*/nvme-{id}_[0-9]*");
                let short = id.rsplit('_').find(|part| part.len() > 2).unwrap_or(id);
                vec![way(&[("ID_SERIAL_SHORT", short)]), way(&[("ID_SERIAL", id), ("DEVLINKS", &later)])]
            }
            _ => vec![way(&[("ID_SERIAL", id)])],
        });
    }
    let (property, pattern) = name.split_once('=')?;
    let (property, pattern) = (property.trim(), pattern.trim());
    let mut ways = vec![way(&[(property, pattern)])];
    let is_plain = !pattern.contains(['*', '?', '[']);
    match property {
        "ID_SERIAL_SHORT" if is_plain => {
            let (end, inner) = (format!("*{pattern}"), format!("*_{pattern}_[0-9]*"));
            ways.push(way(&[("ID_SERIAL", &end), ("DEVLINKS", &inner)]));
        }
        "ID_PATH" if is_plain => ways.push(way(&[("ID_PATH_TAG", &tag(pattern))])),
        _ => {}
    }
    Some(ways)
}

/// As udev makes `ID_PATH_TAG` of `ID_PATH`: one underscore for all that is neither letter, digit nor hyphen.
fn tag(path: &str) -> String {
    let parts = path.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("_")
}

/// The first word by which the installer may find another disk than the one that was meant. Of several properties each counts alone, and with
/// `filter-match` "all" a disk fits that lacks one of them: so they are taken only from who knows that, which has counted the disks.
pub fn doubtful(disks: &Disks, is_counted: bool) -> Option<String> {
    let is_lasting = |(name, pattern): &(&String, &String)| {
        LASTING.contains(&name.as_str()) && pattern.chars().any(char::is_alphanumeric)
    };
    let shown = |(name, pattern): (&String, &String)| format!("{name}={pattern}");
    if let Some(name) = disks.disk_list.first() {
        return Some(name.clone());
    }
    let doubt = disks.filter.iter().find(|pair| !is_lasting(pair));
    doubt.or(disks.filter.iter().next().filter(|_| disks.filter.len() > 1 && !is_counted)).map(shown)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn filter(pairs: &[(&str, &str)]) -> Filter {
        pairs.iter().map(|(name, pattern)| ((*name).into(), (*pattern).into())).collect()
    }

    #[test]
    fn two_disks_are_reported_by_their_serial_numbers_or_places() {
        let serials = choose(&json!(["ID_SERIAL_SHORT=S1", "ID_SERIAL_SHORT=S2"]), &[]).unwrap();
        let properties = [("ID_SERIAL_SHORT", "S1"), ("ID_SERIAL", "*S2"), ("DEVLINKS", "*_S2_[0-9]*")];
        assert_eq!(serials, Choice::Filter(filter(&properties), Some(2)));
        let places =
            choose(&json!("/dev/disk/by-path/pci-0000:00:17.0-ata-1, ID_PATH=pci-0000:00:17.0-ata-2"), &[]);
        let properties = [("ID_PATH", "pci-0000:00:17.0-ata-1"), ("ID_PATH_TAG", "pci-0000_00_17_0-ata-2")];
        assert_eq!(places.unwrap(), Choice::Filter(filter(&properties), Some(2)));
        let many: Vec<String> = (1..4).map(|number| format!("ID_SERIAL_SHORT=S{number}")).collect();
        assert!(choose(&json!(many), &[]).unwrap_err().contains("one pattern"));
        for card in ["mmcblk0", "/dev/disk/by-id/mmc-DG4064_0x1", "DEVNAME=/dev/mmcblk*"] {
            assert!(choose(&json!(card), &[]).unwrap_err().contains("eMMC"), "{card}");
        }
        assert!(choose(&json!(["sda", "ID_SERIAL_SHORT=S1"]), &[]).unwrap_err().contains("others are not"));
    }

    #[test]
    fn the_kernels_name_becomes_one_that_lasts_where_somebody_has_looked() {
        let disk = |device: &str, name: &str| Disk {
            device: device.into(),
            names: vec![name.into()],
            ..Disk::default()
        };
        let seen = [
            disk("/dev/sda", "/dev/disk/by-id/ata-SSD_S1"),
            disk("/dev/nvme0n1", "/dev/disk/by-id/nvme-SSD_S22_1"),
        ];
        let properties = [("ID_SERIAL", "SSD_S1"), ("ID_SERIAL_SHORT", "S22")];
        assert_eq!(
            choose(&json!("/dev/sda,nvme0n1"), &seen).unwrap(),
            Choice::Filter(filter(&properties), Some(2))
        );
        assert_eq!(choose(&json!(["/dev/sda"]), &[]).unwrap(), Choice::Names(vec!["sda".into()]));
    }
}
