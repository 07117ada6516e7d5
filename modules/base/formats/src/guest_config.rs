//! The configuration of a guest (qm.conf(5), pct.conf(5)), as far as it says whether and where the guest can move. Pure.

use std::collections::BTreeSet;
use std::path::Path;

/// What a guest needs of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GuestConfig {
    /// Its name.
    pub name: Option<String>,
    /// MiB.
    pub memory: u64,
    /// Why Proxmox VE changes nothing of it at present, as in `backup`.
    pub lock: Option<String>,
    /// Storages that its disks are on.
    pub storages: Vec<String>,
    /// Storages with a CD image that it has inserted.
    pub images: Vec<String>,
    /// All of these, by the keys that name them.
    pub volumes: Vec<Volume>,
    /// Bridges of its network cards.
    pub bridges: Vec<String>,
    /// What it uses of its node itself, and could not find on another one: key and value.
    pub devices: Vec<String>,
    /// What keeps a virtual machine from moving while it runs, though another node could start it: key and value.
    pub bonds: Vec<String>,
    /// Whether its clipboard is that of VNC.
    pub has_clipboard: bool,
    /// The script that its node runs when it starts, as a volume of a storage.
    pub hook_script: Option<String>,
    /// What it has beside: Proxmox VE looks at that too before it migrates.
    pub others: Vec<Volume>,
    /// Disks and drives of the node itself that a virtual machine had in a snapshot, or gets with its next start: key and value.
    pub other_paths: Vec<(Part, String)>,
    /// Files that cloud-init's drive is made of at each start, as volumes of storages.
    pub snippets: Vec<String>,
    /// The type of a virtual machine's processor, as in `host`; empty where it is the usual one or emulated.
    pub processor: String,
    /// Whether its memory is of huge pages.
    pub has_huge_pages: bool,
    /// Whether a network card of it is behind Proxmox VE's firewall.
    pub has_firewall: bool,
    /// Whether it starts with its node.
    pub is_on_boot: bool,
    /// When it starts and stops among the others.
    pub startup: Startup,
    /// Keys that this program does not know.
    pub unknown: Vec<String>,
    /// CPUs of a virtual machine: sockets times cores.
    pub cpus: u32,
    /// Ids of users and groups of its node that a container uses, where they are not the usual ones.
    pub id_maps: Vec<IdMap>,
    /// MAC and IP addresses of its network cards, as far as the configuration has them, in lower case.
    pub addresses: Vec<String>,
}

impl GuestConfig {
    /// Every storage that it has anything on.
    pub fn used_storages(&self) -> BTreeSet<&str> {
        self.volumes.iter().chain(&self.others).map(|volume| volume.storage.as_str()).collect()
    }
}

/// The setting `startup` (PVE/JSONSchema.pm, `pve_parse_startup_order`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Startup {
    order: Option<u64>,
    /// Seconds after its start until the next guest starts.
    pub up: u64,
    /// Seconds that it may take to shut down.
    pub down: Option<u64>,
}

impl Startup {
    fn read(value: &str) -> Self {
        let number = |name| option(value, name)?.parse().ok();
        let order = number("order").or_else(|| value.split(',').find_map(|part| part.parse().ok()));
        Self { order, up: number("up").unwrap_or(0), down: number("down") }
    }

    /// Guests without an order start last, and shut down first.
    pub fn order(self) -> u64 {
        self.order.unwrap_or(u64::MAX)
    }

    /// Guests start by rising rank, and stop by falling rank (PVE/API2/Nodes.pm, `startall` and `stopall`).
    pub fn rank(self, vmid: u32) -> (u64, u32) {
        (self.order(), vmid)
    }
}

/// A line `lxc.idmap` (lxc.container.conf(5)).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdMap {
    /// `u` for users, `g` for groups.
    pub kind: char,
    /// The first id on the node.
    pub first: u64,
    /// How many follow.
    pub count: u64,
}

/// What a guest has on a storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    /// As in `scsi0`.
    pub key: String,
    /// Id of the storage.
    pub storage: String,
    /// The last part of its name, as in `vm-100-disk-0`.
    pub name: String,
    /// MiB; 0 where the configuration does not say, as of one that is unused.
    pub size: u64,
    /// Where it stands.
    pub part: Part,
    /// Whether it is made again where it is missing, as the drive of cloud-init is at each start.
    pub is_renewed: bool,
    /// Whether it is a CD image.
    pub is_image: bool,
    /// Whether it lacks what it has in common with the template that it was made of.
    pub is_clone: bool,
    /// The guest whose number its name has.
    pub owner: Option<u32>,
    /// Whether a replication job of the guest copies it (PVE/QemuConfig.pm, `get_replicatable_volumes`).
    pub is_replicated: bool,
}

/// The part of a configuration that names a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Part {
    /// It is in use.
    #[default]
    Present,
    /// It was taken out, and is there.
    Unused,
    /// It waits for a restart.
    Pending,
    /// A snapshot has it.
    Snapshot,
}

/// Keys of disks, each followed by a number.
const DISKS: [&str; 9] = ["scsi", "sata", "ide", "virtio", "efidisk", "tpmstate", "mp", "rootfs", "unused"];
/// Keys that ask nothing of a node, without their numbers (`$confdesc` of PVE/QemuServer.pm and PVE/LXC/Config.pm).
const HARMLESS: &[&str] = &[
    "acpi affinity agent allow-ksm arch audio autostart balloon bios boot bootdisk cipassword citype",
    "ciupgrade ciuser cmode console cpulimit cpuunits debug description entrypoint env features freeze",
    "hotplug ipconfig keephugepages keyboard localtime machine meta migrate_downtime migrate_speed",
    "nameserver numa ostype parent protection reboot rng running-nets-host-mtu runningcpu",
    "runningmachine scsihw searchdomain serial shares smbios smp snaptime spice_enhancements sshkeys",
    "startdate swap tablet tags tdf template timezone tty unprivileged usb vcpus vmgenid vmstate",
    "vmstatestorage watchdog",
];
/// What a virtual machine or a container gets when nothing is said.
const MEMORY: u64 = 512;

/// What each node has below these paths, as containers with a VPN or with Docker use it.
const EVERYWHERE: [&str; 12] = [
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

/// What QEMU makes again where it starts, such as its sockets.
const RENEWED: [&str; 3] = ["/run", "/var/run", "/tmp"];
/// Devices of QEMU that stay on their node.
const DEVICES: [&str; 4] = ["vfio-pci", "usb-host", "vhost-user", "ivshmem"];

/// Reads the configuration.
pub fn parse(text: &str) -> GuestConfig {
    let mut config = GuestConfig { memory: MEMORY, cpus: 1, ..GuestConfig::default() };
    let (mut part, mut is_emulated) = (Some(Part::Present), false);
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        if line.starts_with('[') {
            part = match line.trim() {
                "[PENDING]" => Some(Part::Pending),
                special if special.starts_with("[special:") => None,
                _ => Some(Part::Snapshot),
            };
            continue;
        }
        if line.starts_with("lxc.") {
            if part == Some(Part::Present) {
                raw(&mut config, line);
            }
            continue;
        }
        let (Some((key, value)), Some(part)) = (line.split_once(':'), part) else { continue };
        // Another name of that drive (PVE/QemuServer.pm, `parse_vm_config`).
        let key = if key.trim() == "cdrom" { "ide2" } else { key.trim() };
        let value = value.trim();
        let kind = key.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let part = if kind == "unused" && part == Part::Present { Part::Unused } else { part };
        if part != Part::Present {
            if DISKS.contains(&kind) || kind == "vmstate" {
                match volume(key, value) {
                    Some(volume) => config.others.push(Volume { part, ..volume }),
                    // A container's are not looked at (PVE/LXC/Migrate.pm, `test_mp`).
                    None if !["mp", "rootfs"].contains(&kind) && is_of_node(value) => {
                        config.other_paths.push((part, format!("{key}: {}", path(value))));
                    }
                    None => {}
                }
            }
            continue;
        }
        let first = value.split(',').next().unwrap_or_default();
        match kind {
            "name" | "hostname" => config.name = Some(value.to_owned()),
            "memory" => {
                let number = first.strip_prefix("current=").unwrap_or(first);
                config.memory = number.parse().unwrap_or(MEMORY);
            }
            "lock" => config.lock = Some(value.to_owned()),
            "net" => {
                config.bridges.extend(option(value, "bridge").map(str::to_owned));
                config.addresses.extend(addresses(value));
                config.has_firewall |= option(value, "firewall") == Some("1");
            }
            "cpu" => {
                let model = option(value, "cputype").or(value.split(',').find(|part| !part.contains('=')));
                model.unwrap_or_default().clone_into(&mut config.processor);
            }
            "kvm" => is_emulated = value == "0",
            "hugepages" => config.has_huge_pages = true,
            "onboot" => config.is_on_boot = ["1", "on", "yes", "true"].contains(&value),
            "startup" => config.startup = Startup::read(value),
            "cicustom" => {
                let files = value.split(',').filter_map(|part| Some(part.split_once('=')?.1.to_owned()));
                config.snippets.extend(files);
            }
            "sockets" | "cores" => config.cpus = config.cpus.saturating_mul(value.parse().unwrap_or(1)),
            "args" => config.devices.extend(of_args(value).map(|what| format!("args: {what}"))),
            "hookscript" => config.hook_script = Some(value.to_owned()),
            "vga" => config.has_clipboard = option(value, "clipboard") == Some("vnc"),
            "ivshmem" | "amd-sev" | "intel-tdx" => config.bonds.push(format!("{key}: {value}")),
            _ if DISKS.contains(&kind) => disk(&mut config, key, value),
            "dev" if is_everywhere(first.strip_prefix("path=").unwrap_or(first)) => {}
            "hostpci" | "virtiofs" | "dev" | "parallel" => config.devices.push(format!("{key}: {value}")),
            "usb" if !first.strip_prefix("host=").unwrap_or(first).eq_ignore_ascii_case("spice") => {
                config.devices.push(format!("{key}: {value}"))
            }
            "serial" if first.starts_with('/') => config.devices.push(format!("{key}: {value}")),
            _ if HARMLESS.iter().flat_map(|keys| keys.split(' ')).any(|known| known == kind) => {}
            _ => config.unknown.push(key.to_owned()),
        }
    }
    if is_emulated {
        config.processor.clear();
    }
    config
}

fn is_everywhere(path: &str) -> bool {
    EVERYWHERE.iter().any(|place| Path::new(path).starts_with(place))
}

/// A line that LXC itself reads (lxc.container.conf(5)), with a colon or an equals sign.
fn raw(config: &mut GuestConfig, line: &str) {
    let end = line.find([':', '=', ' ', '\t']).unwrap_or(line.len());
    let (key, value) = line.split_at(end);
    let value = value.trim_start_matches([':', '=', ' ', '\t']);
    let path = value.split_whitespace().next().unwrap_or_default();
    let of_node = key == "lxc.mount.entry" || key.starts_with("lxc.hook.") || key == "lxc.include";
    if of_node && path.starts_with('/') && !is_everywhere(path) {
        config.devices.push(format!("{key}: {path}"));
    }
    if key == "lxc.idmap" {
        config.id_maps.extend(id_map(value));
    }
    if key.starts_with("lxc.net.") && key.ends_with(".link") {
        config.bridges.push(path.to_owned());
    }
}

/// `u 1000 1000 1`: kind, first id in the container, first id on the node, how many.
fn id_map(value: &str) -> Option<IdMap> {
    let words: Vec<&str> = value.split_whitespace().collect();
    let [kind, _, first, count] = words[..] else { return None };
    Some(IdMap { kind: kind.chars().next()?, first: first.parse().ok()?, count: count.parse().ok()? })
}

/// `virtio=BC:24:11:00:00:01,bridge=vmbr0`, `name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:02,ip=10.0.0.5/24`.
fn addresses(card: &str) -> impl Iterator<Item = String> {
    card.split(',').filter_map(|part| {
        let (key, value) = part.split_once('=')?;
        let is_mac = value.len() == 17 && value.matches(':').count() == 5;
        let address = value.split('/').next().unwrap_or_default();
        (is_mac || (["ip", "ip6"].contains(&key) && address.contains(['.', ':'])))
            .then(|| address.to_lowercase())
    })
}

/// What options for QEMU itself name of the node: devices, and files that another node need not have.
fn of_args(args: &str) -> impl Iterator<Item = &str> {
    args.split([' ', '\t', ',', '=', ':', '"', '\'']).filter(|word| {
        let is_file = word.starts_with('/') && !word.starts_with("//") && word.len() > 1;
        let is_renewed = || RENEWED.iter().any(|place| Path::new(word).starts_with(place));
        (is_file && !is_everywhere(word) && !is_renewed())
            || DEVICES.iter().any(|device| word.starts_with(device))
    })
}

/// Whether it has anything on a storage, in whatever way: also what is unused, and what snapshots have.
pub fn has_on(text: &str, storage: &str) -> bool {
    let values = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(':'));
    values.map(|(_, value)| path(value.trim())).any(|path| {
        path.strip_prefix(storage).is_some_and(|rest| rest.starts_with(':')) && !path.starts_with('/')
    })
}

/// Whether it has a disk on a storage, also one that is unused or that only a snapshot has. A CD image is no disk.
pub fn has_disk_on(text: &str, storage: &str) -> bool {
    let lines = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(':'));
    let disks = lines.filter(|(key, _)| {
        let kind = key.trim_end_matches(|letter: char| letter.is_ascii_digit());
        DISKS.contains(&kind) || kind == "vmstate"
    });
    disks
        .filter_map(|(key, value)| volume(key, value.trim()))
        .any(|volume| volume.storage == storage && !volume.is_image && !volume.is_renewed)
}

fn option<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    value.split(',').find_map(|part| part.strip_prefix(name).and_then(|rest| rest.strip_prefix('=')))
}

/// What the value of a disk names first.
fn path(value: &str) -> &str {
    let first = value.split(',').next().unwrap_or_default();
    first.strip_prefix("file=").or(first.strip_prefix("volume=")).unwrap_or(first)
}

fn volume(key: &str, value: &str) -> Option<Volume> {
    let path = path(value);
    let (storage, _) = path.split_once(':').filter(|_| !path.starts_with('/'))?;
    let (is_cd, is_renewed) = (option(value, "media") == Some("cdrom"), is_cloud_init(path));
    Some(Volume {
        key: key.to_owned(),
        storage: storage.to_owned(),
        name: volume_name(path).to_owned(),
        size: option(value, "size").and_then(mebibytes).unwrap_or(0),
        part: Part::Present,
        is_renewed,
        is_image: is_cd && !is_renewed,
        is_clone: is_clone(path),
        owner: owner(path),
        is_replicated: !is_cd && option(value, "replicate") != Some("0"),
    })
}

/// The last part of a volume's id: a linked clone has its template before that in some places, and not in others.
pub fn volume_name(id: &str) -> &str {
    id.rsplit([':', '/']).next().unwrap_or_default()
}

/// `local:100/vm-100-cloudinit.qcow2` (PVE/QemuServer/Drive.pm, `drive_is_cloudinit`).
fn is_cloud_init(path: &str) -> bool {
    let name = volume_name(path);
    let name =
        [".raw", ".qcow2", ".vmdk"].iter().find_map(|format| name.strip_suffix(format)).unwrap_or(name);
    let number = name.strip_prefix("vm-").and_then(|rest| rest.strip_suffix("-cloudinit"));
    name == "cloudinit" || number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// `32G`, `1.5T`, or bytes (PVE/JSONSchema.pm, `parse_size`).
fn mebibytes(size: &str) -> Option<u64> {
    let unit = ['K', 'M', 'G', 'T'].into_iter().zip(1..).find(|(letter, _)| size.ends_with(*letter));
    let (number, power) = unit.map_or((size, 0), |(letter, power)| (size.trim_end_matches(letter), power));
    Some((number.parse::<f64>().ok()? * 1024_f64.powi(power - 2)).ceil() as u64)
}

/// `tank:base-100-disk-0/vm-101-disk-0`, or `local:100/base-100-disk-0.qcow2/101/vm-101-disk-0.qcow2` (PVE/Storage/Plugin.pm,
/// `parse_volname`).
fn is_clone(path: &str) -> bool {
    let (template, _) = path.rsplit_once('/').unwrap_or_default();
    template.split([':', '/']).any(|name| name.starts_with("base-") || name.starts_with("basevol-"))
}

/// `thin:vm-100-disk-0`, `tank:basevol-9-disk-0/subvol-100-disk-0`, `local:100/any.qcow2`: of files it is the folder that counts.
fn owner(path: &str) -> Option<u32> {
    let mut parts = path.rsplit([':', '/']);
    let (name, folder) = (parts.next()?, parts.next()?);
    if path.contains('/')
        && let Ok(vmid) = folder.parse()
    {
        return Some(vmid);
    }
    let rest = ["vm-", "subvol-", "base-", "basevol-"].iter().find_map(|kind| name.strip_prefix(kind))?;
    rest.split('-').next()?.parse().ok()
}

/// Whether the value of a disk is a file, a disk or the drive of the node, which no other node is said to have too.
fn is_of_node(value: &str) -> bool {
    path(value) != "none" && option(value, "shared") != Some("1")
}

fn disk(config: &mut GuestConfig, key: &str, value: &str) {
    match volume(key, value) {
        Some(volume) => {
            let list = if volume.is_image { &mut config.images } else { &mut config.storages };
            if !list.contains(&volume.storage) {
                list.push(volume.storage.clone());
            }
            config.volumes.push(volume);
        }
        None if !is_of_node(value) => {}
        None => config.devices.push(format!("{key}: {}", path(value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_on_a_storage_and_a_cd_is_none() {
        let text = "#scsi9: far:x\nide0: far:vm-100-cloudinit,media=cdrom\nide2: far:iso/a.iso,media=cdrom\nname: far\nscsi1: \
                    nas:100/b.raw,size=4G\nunused0: old:100/c.raw\n\n[before]\nvmstate: san:state\n";
        assert_eq!(
            ["far", "nas", "old", "san", "na"].map(|id| has_disk_on(text, id)),
            [false, true, true, true, false]
        );
        assert!(has_disk_on("rootfs: files:101/a.raw,size=8G\n", "files"));
    }

    #[test]
    fn what_a_virtual_machine_needs() {
        let text = "#a note: scsi9: local:x\nboot: order=scsi0\nhostpci0: 0000:01:00.0,pcie=1\nide0: local-lvm:vm-100-cloudinit,media=cdrom\n\
                    ide2: local:iso/debian.iso,media=cdrom,size=1M\nide3: none,media=cdrom\nmemory: 4096\nname: web\nnet0: \
                    virtio=BC:24:11:00:00:01,bridge=vmbr1,firewall=1\nscsi0: nas:100/vm-100-disk-0.qcow2,size=8G\nscsi1: \
                    nas:100/vm-100-disk-1.qcow2\nserial0: socket\nunused0: local-lvm:vm-100-disk-3\nusb0: spice\nusb1: \
                    host=1-2\nvirtio0: /dev/disk/by-id/x\n\n[before]\nhostpci1: 0000:02:00.0\nmemory: 1\n";
        let config = parse(text);
        assert_eq!((config.name.as_deref(), config.memory), (Some("web"), 4096));
        assert_eq!(config.storages, ["local-lvm", "nas"]);
        let volumes: Vec<_> = config
            .volumes
            .iter()
            .map(|one| (one.key.as_str(), one.storage.as_str(), one.is_renewed))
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
        assert_eq!((config.images, config.bridges), (vec!["local".to_owned()], vec!["vmbr1".to_owned()]));
        assert_eq!(
            config.devices,
            ["hostpci0: 0000:01:00.0,pcie=1", "usb1: host=1-2", "virtio0: /dev/disk/by-id/x"]
        );
    }

    #[test]
    fn what_snapshots_have_is_known_too() {
        let text = "ide2: none,media=cdrom\nscsi0: tank:vm-100-disk-0,replicate=0\nunused0: old:vm-100-disk-9\n\n[clean]\nide2: \
                    local:iso/debian.iso,media=cdrom\nscsi0: tank:vm-100-disk-0\nvmstate: far:vm-100-state-clean\n";
        let config = parse(text);
        assert!(config.images.is_empty() && !config.volumes[0].is_replicated);
        let others: Vec<_> = config
            .others
            .iter()
            .map(|one| (one.storage.as_str(), one.part, one.is_image, one.is_replicated))
            .collect();
        assert_eq!(
            others,
            [
                ("old", Part::Unused, false, true),
                ("local", Part::Snapshot, true, false),
                ("tank", Part::Snapshot, false, true),
                ("far", Part::Snapshot, false, true)
            ]
        );
        for storage in ["tank", "old", "local", "far"] {
            assert!(has_on(text, storage), "{storage}");
        }
        assert!(!has_on(text, "tan") && !has_on("#x: tank:y\nmp0: /tank:a,mp=/b\n", "tank"));
    }

    #[test]
    fn a_device_that_every_node_has_keeps_no_container() {
        let config =
            parse("dev0: /dev/net/tun\ndev1: path=/dev/fuse,mode=0666\ndev2: /dev/dri/card0,gid=44\n");
        assert_eq!(config.devices, ["dev2: /dev/dri/card0,gid=44"]);
    }

    #[test]
    fn a_device_by_a_line_of_lxc_is_one_too() {
        let config = parse(
            "rootfs: nas:110/vm-110-disk-0.raw,size=4G\nlxc.cgroup2.devices.allow: c 188:* rwm\nlxc.mount.entry: /dev/ttyUSB0 \
             dev/ttyUSB0 none bind,create=file\nlxc.mount.entry = /srv/films films none bind,optional\nlxc.mount.entry: /dev/net/tun \
             dev/net/tun none bind,create=file\nlxc.mount.entry: tmpfs tmp tmpfs defaults\nlxc.apparmor.profile: unconfined\n\n\
             [clean]\nlxc.mount.entry: /dev/ttyACM0 dev/ttyACM0 none bind\n",
        );
        assert_eq!(config.devices, ["lxc.mount.entry: /dev/ttyUSB0", "lxc.mount.entry: /srv/films"]);
    }

    #[test]
    fn what_keeps_a_machine_that_runs() {
        let config = parse(
            "hookscript: local:snippets/gpu.sh\nivshmem: size=32,name=looking-glass\nscsi0: tank:base-9-disk-0/vm-112-disk-0\nscsi1: \
             local:9/base-9-disk-0.qcow2/112/vm-112-disk-1.qcow2\nscsi2: local:112/vm-112-disk-2.qcow2\nvga: qxl,clipboard=vnc\n\n\
             [special:cloudinit]\nide2: far:x\n\n[PENDING]\nscsi3: late:vm-112-disk-3\n",
        );
        assert_eq!(config.bonds, ["ivshmem: size=32,name=looking-glass"]);
        assert_eq!(
            (config.has_clipboard, config.hook_script.as_deref()),
            (true, Some("local:snippets/gpu.sh"))
        );
        assert_eq!(config.volumes.iter().map(|one| one.is_clone).collect::<Vec<_>>(), [true, true, false]);
        let pending: Vec<_> = config.others.iter().map(|one| (one.storage.as_str(), one.part)).collect();
        assert_eq!(pending, [("late", Part::Pending)]);
    }

    #[test]
    fn a_drive_of_the_node_counts_in_a_snapshot_too() {
        let config = parse(
            "cdrom: cdrom\nscsi0: nas:1/a\n\n[PENDING]\nscsi1: /dev/sdb\n\n[clean]\nide2: cdrom,media=cdrom\nide3: \
             none,media=cdrom\nscsi2: /dev/sdc,shared=1\nmp0: /srv,mp=/srv\n",
        );
        assert_eq!(config.devices, ["ide2: cdrom"]);
        let paths: Vec<_> = config.other_paths.iter().map(|(part, path)| (*part, path.as_str())).collect();
        assert_eq!(paths, [(Part::Pending, "scsi1: /dev/sdb"), (Part::Snapshot, "ide2: cdrom")]);
    }

    #[test]
    fn options_for_qemu_name_devices_and_files_of_the_node() {
        let devices = |args: &str| parse(&format!("args: {args}\n")).devices;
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
    fn the_guest_that_a_disk_is_named_after() {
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
    fn what_a_guest_sees_of_its_node_and_is_known_by() {
        let vm = parse(
            "cpu: host,flags=+aes\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nusb0: host=spice,usb3=1\n",
        );
        assert!(vm.processor == "host" && vm.devices.is_empty());
        assert_eq!((vm.cpus, parse("cores: 8\nsockets: 2\n").cpus), (1, 16));
        assert_eq!(vm.addresses, ["bc:24:11:00:00:01"]);
        assert_eq!(parse("cpu: flags=+aes,cputype=EPYC\n").processor, "EPYC");
        assert_eq!(parse("cpu: x86-64-v4\nkvm: 0\n").processor, "");
        let container = parse(
            "net0: name=eth0,hwaddr=BC:24:11:00:00:02,ip=10.0.0.5/24,ip6=auto\nlxc.idmap: u 1000 1000 1\n",
        );
        assert_eq!(container.addresses, ["bc:24:11:00:00:02", "10.0.0.5"]);
        assert_eq!(container.id_maps, [IdMap { kind: 'u', first: 1000, count: 1 }]);
    }

    #[test]
    fn only_proxmox_ves_own_drive_of_cloud_init_is_made_again() {
        let config = parse(
            "ide0: local:iso/cloudinit-seed.iso,media=cdrom\nide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\n",
        );
        assert_eq!(Vec::from_iter(config.volumes.iter().map(|one| one.is_renewed)), [false, true]);
    }

    #[test]
    fn sizes_snippets_the_order_and_keys_of_later_releases() {
        let config = parse(
            "cicustom: user=local:snippets/a.yml,network=nas:snippets/b.yml\nefidisk0: a:b,size=528K\nipconfig0: ip=dhcp\nscsi0: \
             a:c,size=1.5G\nserial0: socket\nsmbios1: uuid=1\nstartup: 2,down=600\nwarp0: 9\n",
        );
        assert_eq!(config.snippets, ["local:snippets/a.yml", "nas:snippets/b.yml"]);
        assert_eq!(Vec::from_iter(config.volumes.iter().map(|one| one.size)), [1, 1536]);
        assert_eq!((config.startup.rank(7), config.startup.down), ((2, 7), Some(600)));
        assert_eq!(config.unknown, ["warp0"]);
    }

    #[test]
    fn what_a_container_needs() {
        let text = "arch: amd64\nhostname: ct100\nlock: backup\nmp0: /srv/data,mp=/data\nmp1: /mnt/nas,mp=/nas,shared=1\nnet0: \
                    name=eth0,bridge=vmbr0\nrootfs: shared:100/vm-100-disk-0.raw,size=1G\n";
        let config = parse(text);
        assert_eq!((config.memory, config.lock.as_deref()), (512, Some("backup")));
        assert_eq!(
            (config.storages, config.devices),
            (vec!["shared".to_owned()], vec!["mp0: /srv/data".to_owned()])
        );
    }
}
