//! Interprets the parts of a guest configuration (qm.conf(5), pct.conf(5)) that determine whether and where the guest can
//! be migrated.

use std::collections::BTreeSet;
use std::path::Path;

use crate::guest_file::{GuestFile, Heading, Kind, Part, without_number};
use crate::property_string::{self, flag, get, get_default};

/// The requirements that a guest places on its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GuestConfig {
    /// The guest's name.
    pub name: Option<String>,
    /// The unique ID that Proxmox VE 9.3 stores in `meta`.
    pub uid: Option<String>,
    /// The Unix time at which a virtual machine was created. Proxmox VE records none for a container.
    pub created_at: Option<u64>,
    /// The UUID in a virtual machine's SMBIOS data.
    pub uuid: Option<String>,
    /// Whether the guest is a template, which cannot start.
    pub is_template: bool,
    /// The memory in MiB.
    pub memory: u64,
    /// The lock that currently prevents Proxmox VE from changing the guest, such as `backup`.
    pub lock: Option<String>,
    /// The storages that hold the guest's disks.
    pub storages: Vec<String>,
    /// The storages that hold CD images inserted in the guest.
    pub image_storages: Vec<String>,
    /// The disks and CD images in use, each with its configuration key.
    pub volumes: Vec<Volume>,
    /// The bridges that the guest's NICs are attached to.
    pub bridges: Vec<String>,
    /// The VLAN tags and trunks of the NICs, each with the NIC's bridge.
    pub vlans: Vec<(String, String)>,
    /// The local devices and paths that the guest uses and that another node would not have, as `key: value`.
    pub devices: Vec<String>,
    /// The settings that prevent live migration of a virtual machine even though another node could start it, as `key:
    /// value`.
    pub live_migration_blockers: Vec<String>,
    /// Whether the guest uses the VNC clipboard.
    pub has_vnc_clipboard: bool,
    /// The volume ID of the script that the node runs when the guest starts.
    pub hook_script: Option<String>,
    /// The unused, pending and snapshot volumes. Proxmox VE checks these too before a migration.
    pub inactive_volumes: Vec<Volume>,
    /// The local disks and drives that a virtual machine has in a snapshot or as a pending change, as `key: value`.
    pub inactive_paths: Vec<(ConfigSection, String)>,
    /// The bind mounts and the node's disks that lack `replicate=0`, by their keys. Proxmox VE does not replicate a guest
    /// that has one, even if it is marked as shared (`get_replicatable_volumes`).
    pub replicated_paths: Vec<(ConfigSection, String)>,
    /// The names of the guest's snapshots.
    pub snapshots: Vec<String>,
    /// The snapshot that was taken, or rolled back to, last.
    pub parent: Option<String>,
    /// The volume IDs of the files from which the cloud-init drive is generated at each start.
    pub snippets: Vec<String>,
    /// The CPU type of a virtual machine, such as `host`. Empty if it is the default type or the CPU is emulated.
    pub cpu_type: String,
    /// Whether the guest's memory is backed by huge pages.
    pub has_huge_pages: bool,
    /// Whether the Proxmox VE firewall is enabled on any of the guest's NICs.
    pub has_firewall: bool,
    /// Whether the guest starts when its node boots.
    pub starts_on_boot: bool,
    /// The guest's position and delays in the startup and shutdown order.
    pub startup: Startup,
    /// The configuration keys that this parser does not recognise.
    pub unknown_keys: Vec<String>,
    /// A virtual machine's CPU count (sockets times cores).
    pub cpus: u32,
    /// A container's custom mappings to user and group IDs on the node.
    pub id_maps: Vec<IdMap>,
    /// The MAC and IP addresses that the configuration specifies for the guest's NICs, in lower case.
    pub addresses: Vec<String>,
}

impl GuestConfig {
    /// Returns every storage that holds a volume of the guest.
    pub fn used_storages(&self) -> BTreeSet<&str> {
        self.volumes.iter().chain(&self.inactive_volumes).map(|volume| volume.storage.as_str()).collect()
    }
}

/// The `startup` setting (PVE/JSONSchema.pm, `pve_parse_startup_order`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Startup {
    order: Option<u64>,
    /// The delay in seconds between starting this guest and starting the next one.
    pub up: u64,
    /// The shutdown timeout in seconds.
    pub down: Option<u64>,
}

impl Startup {
    fn parse(value: &str) -> Option<Self> {
        let mut startup = Self::default();
        for (key, number) in property_string::parts(value) {
            let number = number.parse().ok()?;
            match key {
                "" | "order" => startup.order = Some(number),
                "up" => startup.up = number,
                "down" => startup.down = Some(number),
                _ => return None,
            }
        }
        Some(startup)
    }

    /// Returns the position in the startup order. Guests without one start last and shut down first.
    pub fn order(self) -> u64 {
        self.order.unwrap_or(u64::MAX)
    }

    /// Returns the sort key. Guests start in ascending and stop in descending order (PVE/API2/Nodes.pm, `startall` and
    /// `stopall`).
    pub fn sort_key(self, vmid: u32) -> (u64, u32) {
        (self.order(), vmid)
    }
}

/// An `lxc.idmap` line (lxc.container.conf(5)).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdMap {
    /// `u` for users, `g` for groups.
    pub kind: char,
    /// The first ID on the node.
    pub first_id: u64,
    /// The number of IDs in the range.
    pub count: u64,
}

/// A volume that a guest has on a storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    /// The configuration key, such as `scsi0`.
    pub key: String,
    /// The storage ID.
    pub storage: String,
    /// The last component of the volume ID, such as `vm-100-disk-0`.
    pub name: String,
    /// The size in MiB, or 0 if the configuration does not specify it, as for an unused volume.
    pub size: u64,
    /// The section of the configuration that refers to the volume.
    pub section: ConfigSection,
    /// Whether the volume is recreated if it is missing, as the cloud-init drive is at each start.
    pub is_regenerated: bool,
    /// Whether the volume is a CD image.
    pub is_image: bool,
    /// Whether the volume is a linked clone, which depends on the data of its template.
    pub is_linked_clone: bool,
    /// The ID of that template.
    pub template: Option<u32>,
    /// The ID of the guest that owns the volume according to its name.
    pub owner: Option<u32>,
    /// Whether the guest's replication jobs include the volume (PVE/QemuConfig.pm, `get_replicatable_volumes`).
    pub is_replicated: bool,
}

/// The section of a guest configuration that refers to a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConfigSection {
    /// The volume is in use.
    #[default]
    Current,
    /// The volume is detached but still exists.
    Unused,
    /// The volume is a pending change that takes effect at the next restart.
    Pending,
    /// The volume belongs to a snapshot.
    Snapshot,
}

/// Returns whether this version of pve-manager keeps a guest's unique ID when it writes the guest's configuration.
/// Proxmox VE does not migrate a guest with such an ID to a node that would drop it (PVE/GuestIdentity.pm).
pub fn keeps_uid(manager_version: &str) -> bool {
    crate::package_version::is_at_least(manager_version, "9.2.33")
}

/// The configuration keys for disks, without their numeric suffix.
const DISK_KEYS: [&str; 9] =
    ["scsi", "sata", "ide", "virtio", "efidisk", "tpmstate", "mp", "rootfs", "unused"];
/// The keys that place no requirements on the node, without their numeric suffix (`$confdesc` in PVE/QemuServer.pm and
/// PVE/LXC/Config.pm).
const NODE_INDEPENDENT_KEYS: &[&str] = &[
    "acpi affinity agent allow-ksm arch audio autostart balloon bios boot bootdisk cipassword citype",
    "ciupgrade ciuser cmode console cpulimit cpuunits debug description entrypoint env features freeze",
    "hotplug ipconfig keephugepages keyboard localtime machine migrate_downtime migrate_speed",
    "nameserver numa ostype parent protection reboot rng running-nets-host-mtu runningcpu",
    "runningmachine scsihw searchdomain serial shares smp snaptime spice_enhancements sshkeys",
    "startdate swap tablet tags tdf template timezone tty unprivileged usb vcpus vmgenid vmstate",
    "vmstatestorage watchdog",
];
/// The default memory of a virtual machine or container in MiB.
const DEFAULT_MEMORY: u64 = 512;

/// Paths that exist on every node. Containers that run a VPN or Docker commonly use them.
const UNIVERSAL_PATHS: [&str; 12] = [
    "/dev/net",
    "/dev/fuse",
    "/dev/kvm",
    "/dev/null",
    "/dev/random",
    "/dev/urandom",
    "/proc",
    "/sys",
    "/lib/modules",
    "/usr/lib/modules",
    "/usr/share/lxc",
    "/etc/localtime",
];

/// Directories for runtime files, such as sockets, that QEMU recreates on whichever node the guest starts on.
const RUNTIME_DIRS: [&str; 3] = ["/run", "/var/run", "/tmp"];
/// QEMU devices that are tied to their node.
const LOCAL_QEMU_DEVICES: [&str; 4] = ["vfio-pci", "usb-host", "vhost-user", "ivshmem"];

/// Parses a guest configuration.
pub fn parse(kind: Kind, text: &str) -> GuestConfig {
    let file = GuestFile::parse(kind, text);
    let mut config = interpret(file.current());
    for part in file.parts() {
        let section = match &part.heading {
            Heading::Pending => ConfigSection::Pending,
            Heading::Snapshot(name) => {
                config.snapshots.push(name.clone());
                ConfigSection::Snapshot
            }
            Heading::Current | Heading::Special => continue,
        };
        for (key, value) in part.settings().filter(|(key, _)| holds_volume(key)) {
            add_inactive_disk(&mut config, section, key, value);
        }
    }
    config
}

/// Interprets one part of a configuration, as if it were in effect.
pub fn interpret(part: &Part) -> GuestConfig {
    let mut config = GuestConfig {
        memory: DEFAULT_MEMORY,
        cpus: 1,
        lock: part.value("lock").map(str::to_owned),
        parent: part.value("parent").map(str::to_owned),
        starts_on_boot: part.flag("onboot") == Some(true),
        is_template: part.flag("template") == Some(true),
        ..GuestConfig::default()
    };
    for (key, value) in part.settings().filter(|(_, value)| !value.is_empty()) {
        let kind = without_number(key);
        match kind {
            "name" | "hostname" => config.name = Some(value.to_owned()),
            "memory" => {
                config.memory = get_default(value, "current")
                    .and_then(|number| number.parse().ok())
                    .unwrap_or(DEFAULT_MEMORY);
            }
            "meta" => {
                config.uid = get(value, "uid").map(str::to_owned);
                config.created_at = get(value, "ctime").and_then(|time| time.parse().ok());
            }
            "smbios" => config.uuid = get(value, "uuid").map(str::to_owned),
            "net" => {
                config.bridges.extend(get(value, "bridge").map(str::to_owned));
                let vlans = ["tag", "trunks"].map(|key| get(value, "bridge").zip(get(value, key)));
                config
                    .vlans
                    .extend(vlans.into_iter().flatten().map(|(bridge, ids)| (bridge.into(), ids.into())));
                config.addresses.extend(nic_addresses(value));
                config.has_firewall |= flag(value, "firewall") == Some(true);
            }
            "cpu" if part.flag("kvm") == Some(false) => {}
            "cpu" => get_default(value, "cputype").unwrap_or_default().clone_into(&mut config.cpu_type),
            "hugepages" => config.has_huge_pages = true,
            "startup" => config.startup = Startup::parse(value).unwrap_or_default(),
            "cicustom" => {
                config.snippets.extend(property_string::parts(value).map(|(_, file)| file.to_owned()))
            }
            "sockets" | "cores" => config.cpus = config.cpus.saturating_mul(value.parse().unwrap_or(1)),
            "args" => config
                .devices
                .extend(local_resources_in_args(value).map(|resource| format!("args: {resource}"))),
            "hookscript" => config.hook_script = Some(value.to_owned()),
            "vga" => config.has_vnc_clipboard = get(value, "clipboard") == Some("vnc"),
            "ivshmem" | "amd-sev" | "intel-tdx" => {
                config.live_migration_blockers.push(format!("{key}: {value}"))
            }
            "unused" => add_inactive_disk(&mut config, ConfigSection::Unused, key, value),
            _ if key.starts_with("lxc.") => add_lxc_setting(&mut config, key, value),
            _ if DISK_KEYS.contains(&kind) => add_disk(&mut config, key, value),
            "dev" if get_default(value, "path").is_some_and(exists_on_every_node) => {}
            "hostpci" | "virtiofs" | "dev" | "parallel" => config.devices.push(format!("{key}: {value}")),
            "usb" if !get_default(value, "host").is_some_and(|host| host.eq_ignore_ascii_case("spice")) => {
                config.devices.push(format!("{key}: {value}"))
            }
            "serial" if value.starts_with('/') => config.devices.push(format!("{key}: {value}")),
            "kvm" | "lock" | "onboot" => {}
            _ if NODE_INDEPENDENT_KEYS
                .iter()
                .flat_map(|keys| keys.split(' '))
                .any(|candidate| candidate == kind) => {}
            _ => config.unknown_keys.push(key.to_owned()),
        }
    }

    config
}

fn exists_on_every_node(path: &str) -> bool {
    UNIVERSAL_PATHS.iter().any(|prefix| Path::new(path).starts_with(prefix))
}

/// Adds a low-level LXC setting (lxc.container.conf(5)).
fn add_lxc_setting(config: &mut GuestConfig, key: &str, value: &str) {
    let path = value.split_whitespace().next().unwrap_or_default();
    let refers_to_node_path =
        key == "lxc.mount.entry" || key.starts_with("lxc.hook.") || key == "lxc.include";
    if refers_to_node_path && path.starts_with('/') && !exists_on_every_node(path) {
        config.devices.push(format!("{key}: {path}"));
    }
    if key == "lxc.idmap" {
        config.id_maps.extend(parse_id_map(value));
    }
    if key.starts_with("lxc.net.") && key.ends_with(".link") {
        config.bridges.push(path.to_owned());
    }
}

/// Parses an ID map such as `u 1000 1000 1`: the kind, the first ID in the container, the first ID on the node, and the
/// count.
fn parse_id_map(value: &str) -> Option<IdMap> {
    let fields: Vec<&str> = value.split_whitespace().collect();
    let [kind, _, first_id, count] = fields[..] else { return None };
    Some(IdMap { kind: kind.chars().next()?, first_id: first_id.parse().ok()?, count: count.parse().ok()? })
}

/// Extracts the MAC and IP addresses from a NIC definition such as `virtio=BC:24:11:00:00:01,bridge=vmbr0` or
/// `name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:02,ip=10.0.0.5/24`.
fn nic_addresses(nic: &str) -> impl Iterator<Item = String> {
    property_string::parts(nic).filter_map(|(key, value)| {
        let is_mac = value.len() == 17 && value.matches(':').count() == 5;
        let address = value.split('/').next().unwrap_or_default();
        (is_mac || (["ip", "ip6"].contains(&key) && address.contains(['.', ':'])))
            .then(|| address.to_lowercase())
    })
}

/// Returns the local resources that custom QEMU arguments refer to: devices, and files that another node might not
/// have.
fn local_resources_in_args(args: &str) -> impl Iterator<Item = &str> {
    args.split([' ', '\t', ',', '=', ':', '"', '\'']).filter(|token| {
        let is_file = token.starts_with('/') && !token.starts_with("//") && token.len() > 1;
        let is_regenerated = || RUNTIME_DIRS.iter().any(|prefix| Path::new(token).starts_with(prefix));
        (is_file && !exists_on_every_node(token) && !is_regenerated())
            || LOCAL_QEMU_DEVICES.iter().any(|device| token.starts_with(device))
    })
}

/// Returns whether a guest configuration refers to a storage in any way, including unused volumes, snapshots, and lines
/// that Proxmox VE ignores because of a mistake.
pub fn uses_storage(file: &GuestFile, storage: &str) -> bool {
    let values = file.parts().flat_map(Part::all_settings).map(|(_, value)| path(value));
    values.filter_map(|path| path.split_once(':')).any(|(id, _)| id == storage)
}

/// Returns whether any setting names a path below `directory`, as a bind mount does.
pub fn uses_directory(file: &GuestFile, directory: &str) -> bool {
    let mut values = file.parts().flat_map(Part::all_settings).map(|(_, value)| path(value));
    values.any(|path| std::path::Path::new(path).starts_with(directory))
}

/// Like [`uses_storage`], but only for disks. CD images do not count.
pub fn has_disk_on(file: &GuestFile, storage: &str) -> bool {
    let disks = file.parts().flat_map(Part::all_settings).filter(|(key, _)| holds_volume(key));
    disks
        .filter_map(|(key, value)| parse_volume(key, value))
        .any(|volume| volume.storage == storage && !volume.is_image && !volume.is_regenerated)
}

fn holds_volume(key: &str) -> bool {
    key == "vmstate" || DISK_KEYS.contains(&without_number(key))
}

/// Returns the volume ID or path of a disk definition.
fn path(value: &str) -> &str {
    property_string::parts(value)
        .find(|(key, _)| ["", "file", "volume"].contains(key))
        .map_or("", |(_, path)| path)
}

fn parse_volume(key: &str, value: &str) -> Option<Volume> {
    let path = path(value);
    let (storage, _) = path.split_once(':').filter(|_| !path.starts_with('/'))?;
    let (is_cd, is_regenerated) = (get(value, "media") == Some("cdrom"), is_cloud_init(path));
    Some(Volume {
        key: key.to_owned(),
        storage: storage.to_owned(),
        name: volume_name(path).to_owned(),
        size: get(value, "size").and_then(parse_size_mib).unwrap_or(0),
        section: ConfigSection::Current,
        is_regenerated,
        is_image: is_cd && !is_regenerated,
        is_linked_clone: is_linked_clone(path),
        template: template(path),
        owner: owner(path),
        is_replicated: !is_cd && flag(value, "replicate") != Some(false),
    })
}

/// Returns the last component of a volume ID. The ID of a linked clone is prefixed with its template in some contexts
/// but not in others.
pub fn volume_name(id: &str) -> &str {
    id.rsplit([':', '/']).next().unwrap_or_default()
}

/// Returns whether a volume is the cloud-init drive, such as `local:100/vm-100-cloudinit.qcow2`
/// (PVE/QemuServer/Drive.pm, `drive_is_cloudinit`).
fn is_cloud_init(path: &str) -> bool {
    let name = volume_name(path);
    let name =
        [".raw", ".qcow2", ".vmdk"].iter().find_map(|format| name.strip_suffix(format)).unwrap_or(name);
    let number = name.strip_circumfix("vm-", "-cloudinit");
    name == "cloudinit" || number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Converts a size such as `32G`, `1.5TiB` or a number of bytes to MiB (PVE/JSONSchema.pm, `parse_size`).
fn parse_size_mib(size: &str) -> Option<u64> {
    let size = size.trim_suffix("iB");
    let unit = ['K', 'M', 'G', 'T'].into_iter().zip(1..).find(|(suffix, _)| size.ends_with(*suffix));
    let (number, power) = unit.map_or((size, 0), |(suffix, power)| (size.trim_end_matches(suffix), power));
    Some((number.parse::<f64>().ok()? * 1024_f64.powi(power - 2)).ceil() as u64)
}

/// Returns the ID of the template of a linked clone.
fn template(path: &str) -> Option<u32> {
    let (template, _) = path.rsplit_once('/')?;
    template.split([':', '/']).find_map(|name| {
        name.strip_prefix("base-").or_else(|| name.strip_prefix("basevol-"))?.split('-').next()?.parse().ok()
    })
}

/// Returns whether a volume ID denotes a linked clone, such as `tank:base-100-disk-0/vm-101-disk-0` or
/// `local:100/base-100-disk-0.qcow2/101/vm-101-disk-0.qcow2` (PVE/Storage/Plugin.pm, `parse_volname`).
fn is_linked_clone(path: &str) -> bool {
    let (template, _) = path.rsplit_once('/').unwrap_or_default();
    template.split([':', '/']).any(|name| name.starts_with("base-") || name.starts_with("basevol-"))
}

/// Extracts the owner's guest ID from a volume ID such as `thin:vm-100-disk-0`,
/// `tank:basevol-9-disk-0/subvol-100-disk-0` or `local:100/any.qcow2`. For files, the directory determines the owner.
fn owner(path: &str) -> Option<u32> {
    let mut parts = path.rsplit([':', '/']);
    let (name, directory) = (parts.next()?, parts.next()?);
    if path.contains('/')
        && let Ok(vmid) = directory.parse()
    {
        return Some(vmid);
    }
    let rest = ["vm-", "subvol-", "base-", "basevol-"].iter().find_map(|kind| name.strip_prefix(kind))?;
    rest.split('-').next()?.parse().ok()
}

/// Returns whether a disk definition refers to a file, disk or drive on the node that is not marked as shared.
fn is_local(value: &str) -> bool {
    path(value) != "none" && flag(value, "shared") != Some(true)
}

fn add_replicated_path(config: &mut GuestConfig, section: ConfigSection, key: &str, value: &str) {
    let is_excluded = get(value, "media") == Some("cdrom") || flag(value, "replicate") == Some(false);
    if path(value).starts_with('/') && !is_excluded {
        config.replicated_paths.push((section, key.to_owned()));
    }
}

fn add_inactive_disk(config: &mut GuestConfig, section: ConfigSection, key: &str, value: &str) {
    add_replicated_path(config, section, key, value);
    match parse_volume(key, value) {
        Some(volume) => config.inactive_volumes.push(Volume { section, ..volume }),
        // Proxmox VE does not check these for containers (PVE/LXC/Migrate.pm, `test_mp`).
        None if !["mp", "rootfs"].contains(&without_number(key)) && is_local(value) => {
            config.inactive_paths.push((section, format!("{key}: {}", path(value))));
        }
        None => {}
    }
}

fn add_disk(config: &mut GuestConfig, key: &str, value: &str) {
    add_replicated_path(config, ConfigSection::Current, key, value);
    match parse_volume(key, value) {
        Some(volume) => {
            let list = if volume.is_image { &mut config.image_storages } else { &mut config.storages };
            if !list.contains(&volume.storage) {
                list.push(volume.storage.clone());
            }
            config.volumes.push(volume);
        }
        None if !is_local(value) => {}
        None => config.devices.push(format!("{key}: {}", path(value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vm(text: &str) -> GuestConfig {
        parse(Kind::Qemu, text)
    }

    fn container(text: &str) -> GuestConfig {
        parse(Kind::Lxc, text)
    }

    #[test]
    fn pending_changes_of_a_container_are_not_a_snapshot() {
        let config =
            container("rootfs: tank:subvol-100-disk-0\n\n[pve:pending]\nmp0: tank:subvol-100-disk-1,mp=/b\n");
        assert_eq!(
            config.inactive_volumes.iter().map(|volume| volume.section).collect::<Vec<_>>(),
            [ConfigSection::Pending]
        );
    }

    #[test]
    fn volume_of_a_disk_may_follow_its_options() {
        let config = vm("scsi0: size=1GiB,replicate=no,file=tank:vm-100-disk-0\nscsi1: shared=on,/dev/sdb\n");
        let disk = &config.volumes[0];
        assert_eq!(
            (&*disk.storage, disk.size, disk.is_replicated, config.devices.len()),
            ("tank", 1024, false, 0)
        );
    }

    #[test]
    fn disks_count_as_being_on_a_storage_but_cd_images_do_not() {
        let text = "#scsi9: far:x\nide0: far:vm-100-cloudinit,media=cdrom\nide2: far:iso/a.iso,media=cdrom\nname: far\nscsi1: \
                    nas:100/b.raw,size=4G\nunused0: old:100/c.raw\n\n[before]\nvmstate: san:state\n";
        assert_eq!(
            ["far", "nas", "old", "san", "na"].map(|id| has_disk_on(&GuestFile::parse(Kind::Qemu, text), id)),
            [false, true, true, true, false]
        );
        assert!(has_disk_on(&GuestFile::parse(Kind::Qemu, "rootfs: files:101/a.raw,size=8G\n"), "files"));
    }

    #[test]
    fn requirements_of_a_virtual_machine_are_parsed() {
        let text = "#a note: scsi9: local:x\nboot: order=scsi0\nhostpci0: 0000:01:00.0,pcie=1\nide0: local-lvm:vm-100-cloudinit,media=cdrom\n\
                    ide2: local:iso/debian.iso,media=cdrom,size=1M\nide3: none,media=cdrom\nmemory: 4096\nname: web\nnet0: \
                    virtio=BC:24:11:00:00:01,bridge=vmbr1,firewall=1\nscsi0: nas:100/vm-100-disk-0.qcow2,size=8G\nscsi1: \
                    nas:100/vm-100-disk-1.qcow2\nserial0: socket\nunused0: local-lvm:vm-100-disk-3\nusb0: spice\nusb1: \
                    host=1-2\nvirtio0: /dev/disk/by-id/x\n\n[before]\nhostpci1: 0000:02:00.0\nmemory: 1\n";
        let config = vm(text);
        assert_eq!((config.name.as_deref(), config.memory), (Some("web"), 4096));
        assert_eq!(config.storages, ["local-lvm", "nas"]);
        let volumes: Vec<_> = config
            .volumes
            .iter()
            .map(|volume| (volume.key.as_str(), volume.storage.as_str(), volume.is_regenerated))
            .collect();
        assert_eq!(
            volumes,
            [
                ("ide0", "local-lvm", true),
                ("ide2", "local", false),
                ("scsi0", "nas", false),
                ("scsi1", "nas", false)
            ]
        );
        assert_eq!(
            (config.image_storages, config.bridges),
            (vec!["local".to_owned()], vec!["vmbr1".to_owned()])
        );
        assert_eq!(
            config.devices,
            ["hostpci0: 0000:01:00.0,pcie=1", "usb1: host=1-2", "virtio0: /dev/disk/by-id/x"]
        );
    }

    #[test]
    fn unused_and_snapshot_volumes_are_included() {
        let text = "ide2: none,media=cdrom\nscsi0: tank:vm-100-disk-0,replicate=0\nunused0: old:vm-100-disk-9\n\n[clean]\nide2: \
                    local:iso/debian.iso,media=cdrom\nscsi0: tank:vm-100-disk-0\nvmstate: far:vm-100-state-clean\n";
        let config = vm(text);
        assert!(config.image_storages.is_empty() && !config.volumes[0].is_replicated);
        let inactive: Vec<_> = config
            .inactive_volumes
            .iter()
            .map(|volume| (volume.storage.as_str(), volume.section, volume.is_image, volume.is_replicated))
            .collect();
        assert_eq!(
            inactive,
            [
                ("old", ConfigSection::Unused, false, true),
                ("local", ConfigSection::Snapshot, true, false),
                ("tank", ConfigSection::Snapshot, false, true),
                ("far", ConfigSection::Snapshot, false, true)
            ]
        );
        for storage in ["tank", "old", "local", "far"] {
            assert!(uses_storage(&GuestFile::parse(Kind::Qemu, text), storage), "{storage}");
        }
        assert!(
            !uses_storage(&GuestFile::parse(Kind::Qemu, text), "tan")
                && !uses_storage(&GuestFile::parse(Kind::Qemu, "#x: tank:y\nmp0: /tank:a,mp=/b\n"), "tank")
        );
    }

    #[test]
    fn device_that_every_node_has_does_not_tie_a_container_to_its_node() {
        let config =
            container("dev0: /dev/net/tun\ndev1: path=/dev/fuse,mode=0666\ndev2: /dev/dri/card0,gid=44\n");
        assert_eq!(config.devices, ["dev2: /dev/dri/card0,gid=44"]);
    }

    #[test]
    fn lxc_mount_entries_count_as_local_devices() {
        let config = container(
            "rootfs: nas:110/vm-110-disk-0.raw,size=4G\nlxc.cgroup2.devices.allow: c 188:* rwm\nlxc.mount.entry: /dev/ttyUSB0 \
             dev/ttyUSB0 none bind,create=file\nlxc.mount.entry = /srv/films films none bind,optional\nlxc.mount.entry: /dev/net/tun \
             dev/net/tun none bind,create=file\nlxc.mount.entry: tmpfs tmp tmpfs defaults\nlxc.apparmor.profile: unconfined\n\n\
             [clean]\nlxc.mount.entry: /dev/ttyACM0 dev/ttyACM0 none bind\n",
        );
        assert_eq!(config.devices, ["lxc.mount.entry: /dev/ttyUSB0", "lxc.mount.entry: /srv/films"]);
    }

    #[test]
    fn settings_that_restrict_live_migration_are_parsed() {
        let config = vm(
            "hookscript: local:snippets/gpu.sh\nivshmem: size=32,name=looking-glass\nscsi0: tank:base-9-disk-0/vm-112-disk-0\nscsi1: \
             local:9/base-9-disk-0.qcow2/112/vm-112-disk-1.qcow2\nscsi2: local:112/vm-112-disk-2.qcow2\nvga: qxl,clipboard=vnc\n\n\
             [special:cloudinit]\nide2: far:x\n\n[PENDING]\nscsi3: late:vm-112-disk-3\n",
        );
        assert_eq!(config.live_migration_blockers, ["ivshmem: size=32,name=looking-glass"]);
        assert_eq!(
            (config.has_vnc_clipboard, config.hook_script.as_deref()),
            (true, Some("local:snippets/gpu.sh"))
        );
        assert_eq!(
            config.volumes.iter().map(|volume| volume.is_linked_clone).collect::<Vec<_>>(),
            [true, true, false]
        );
        let pending: Vec<_> =
            config.inactive_volumes.iter().map(|volume| (volume.storage.as_str(), volume.section)).collect();
        assert_eq!(pending, [("late", ConfigSection::Pending)]);
    }

    #[test]
    fn local_drives_in_snapshots_and_pending_changes_are_included() {
        let config = vm(
            "cdrom: cdrom\nscsi0: nas:1/a\n\n[PENDING]\nscsi1: /dev/sdb\n\n[clean]\nide2: cdrom,media=cdrom\nide3: \
             none,media=cdrom\nscsi2: /dev/sdc,shared=1\nmp0: /srv,mp=/srv\n",
        );
        assert_eq!(config.devices, ["ide2: cdrom"]);
        let paths: Vec<_> =
            config.inactive_paths.iter().map(|(section, path)| (*section, path.as_str())).collect();
        assert_eq!(
            paths,
            [(ConfigSection::Pending, "scsi1: /dev/sdb"), (ConfigSection::Snapshot, "ide2: cdrom")]
        );
    }

    #[test]
    fn local_devices_and_files_are_found_in_qemu_arguments() {
        let devices = |args: &str| vm(&format!("args: {args}\n")).devices;
        assert_eq!(devices("-device vfio-pci,host=01:00.0"), ["args: vfio-pci"]);
        assert_eq!(
            devices("-fw_cfg name=opt/com.coreos/config,file=/var/lib/vz/snippets/a.ign"),
            ["args: /var/lib/vz/snippets/a.ign"]
        );
        for harmless in [
            "-cpu host,kvm=off -smbios type=1,serial=ds=nocloud-net;s=http://10.0.0.9:8000/",
            "-qmp unix:/run/a.sock,server,nowait -device isa-applesmc,osk=\"x\"",
        ] {
            assert!(devices(harmless).is_empty(), "{harmless}");
        }
    }

    #[test]
    fn owner_is_derived_from_the_volume_id() {
        for (path, owner) in [
            ("thin:vm-100-disk-0", Some(100)),
            ("tank:basevol-9-disk-0/subvol-101-disk-0", Some(101)),
            ("local:9/base-9-disk-0.qcow2/112/any.qcow2", Some(112)),
            ("local:100/any.qcow2", Some(100)),
            ("san:0.0.1.scsi-x", None),
        ] {
            assert_eq!(super::owner(path), owner, "{path}");
        }
    }

    #[test]
    fn cpu_settings_addresses_and_id_maps_are_parsed() {
        let machine = vm(
            "cpu: host,flags=+aes\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nusb0: host=spice,usb3=1\n",
        );
        assert!(machine.cpu_type == "host" && machine.devices.is_empty());
        assert_eq!((machine.cpus, vm("cores: 8\nsockets: 2\n").cpus), (1, 16));
        assert_eq!(machine.addresses, ["bc:24:11:00:00:01"]);
        assert_eq!(vm("cpu: flags=+aes,cputype=EPYC\n").cpu_type, "EPYC");
        assert_eq!(vm("cpu: x86-64-v4\nkvm: 0\n").cpu_type, "");
        let config = container(
            "net0: name=eth0,hwaddr=BC:24:11:00:00:02,ip=10.0.0.5/24,ip6=auto\nlxc.idmap: u 1000 1000 1\n",
        );
        assert_eq!(config.addresses, ["bc:24:11:00:00:02", "10.0.0.5"]);
        assert_eq!(config.id_maps, [IdMap { kind: 'u', first_id: 1000, count: 1 }]);
    }

    #[test]
    fn only_the_built_in_cloud_init_drive_is_regenerated() {
        let config = vm(
            "ide0: local:iso/cloudinit-seed.iso,media=cdrom\nide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\n",
        );
        assert_eq!(
            config.volumes.iter().map(|volume| volume.is_regenerated).collect::<Vec<_>>(),
            [false, true]
        );
    }

    #[test]
    fn sizes_snippets_startup_order_and_unknown_keys_are_parsed() {
        let config = vm(
            "cicustom: user=local:snippets/a.yml,network=nas:snippets/b.yml\nefidisk0: a:b,size=528K\nipconfig0: ip=dhcp\nscsi0: \
             a:c,size=1.5G\nserial0: socket\nsmbios1: uuid=1\nstartup: 2,down=600\nwarp0: 9\n",
        );
        assert_eq!(config.snippets, ["local:snippets/a.yml", "nas:snippets/b.yml"]);
        assert_eq!(config.volumes.iter().map(|volume| volume.size).collect::<Vec<_>>(), [1, 1536]);
        assert_eq!((config.startup.sort_key(7), config.startup.down), ((2, 7), Some(600)));
        assert_eq!(config.unknown_keys, ["warp0"]);
    }

    #[test]
    fn requirements_of_a_container_are_parsed() {
        let text = "arch: amd64\nhostname: ct100\nlock: backup\nmp0: /srv/data,mp=/data\nmp1: /mnt/nas,mp=/nas,shared=1\nnet0: \
                    name=eth0,bridge=vmbr0\nrootfs: shared:100/vm-100-disk-0.raw,size=1G\n";
        let config = container(text);
        assert_eq!((config.memory, config.lock.as_deref()), (512, Some("backup")));
        assert_eq!(
            (config.storages, config.devices),
            (vec!["shared".to_owned()], vec!["mp0: /srv/data".to_owned()])
        );
    }
}
