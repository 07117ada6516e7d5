//! A model of a node's disks, of a pool on them, and of the programs that replace a disk and make it bootable. The lab's
//! scenarios `zfs-replace` and `zfs-boot-disk` run the same operations with the real programs.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{Cursor, Write};
use std::os::unix::fs::symlink;
use std::sync::{Arc, Mutex, PoisonError};

use host::{Cmd, Output};
use serde_json::{Value, json};

use crate::{Fake, Machine, success};

/// The installed kernel.
pub const KERNEL: &str = "6.17.2-1-pve";
/// The size of each disk.
pub const SIZE: u64 = 32 << 20;
/// The partition type of ZFS.
pub const ZFS: &str = "6a898cc3-1dd2-11b2-99a6-080020736631";
const EFI: &str = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b";
const LIST: &str = "/etc/kernel/proxmox-boot-uuids";

/// How the node boots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the boot loaders")]
pub enum Mode {
    Bios,
    SystemdBoot,
    EfiGrub,
}

/// A partition. Positions are in sectors of 512 bytes.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the fields are the columns of lsblk")]
pub struct Partition {
    pub kind: String,
    pub start: u64,
    pub sectors: u64,
    pub content: Option<&'static str>,
    pub uuid: Option<String>,
}

/// A connected disk.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the fields are the columns of lsblk")]
pub struct Disk {
    pub serial: String,
    pub size: u64,
    pub sector: u64,
    pub partitions: BTreeMap<u32, Partition>,
}

/// A disk as the pool knows it.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the fields are the columns of `zpool status`")]
pub struct Leaf {
    pub id: u64,
    pub path: String,
    pub state: &'static str,
}

/// One place in the pool's only group.
#[derive(Clone, Debug)]
pub struct Place {
    /// The disk that has the place.
    pub disk: Leaf,
    /// The disk that is replacing it.
    pub successor: Option<Leaf>,
    /// The spares that stand in for it.
    pub spares: Vec<Leaf>,
}

/// The disks and the pool.
#[derive(Debug, Default)]
pub struct Server {
    /// The disks by the kernel's name.
    pub disks: BTreeMap<String, Disk>,
    /// The places of the pool's group.
    pub places: Vec<Place>,
    /// The seconds that a resilver takes.
    pub resilver_seconds: u64,
    pool: &'static str,
    group: &'static str,
    other_devices: Vec<Value>,
    resilver_end: u64,
    last_id: u64,
}

/// Returns the name in `/dev/disk/by-id` of the disk that the kernel calls `sda`, `sdb` and so on when the node is created.
pub fn by_id(name: &str) -> String {
    format!("/dev/disk/by-id/ata-Maker_Disk_{}", name.to_uppercase())
}

/// Returns a node that was installed on a mirror of `sda` and `sdb`. `sdc` and `sdd` are empty.
pub fn installed(mode: Mode) -> (Fake, Arc<Mutex<Server>>) {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/proc/mounts", "rpool/ROOT/pve-1 / zfs rw 0 0\n");
    fake.write(&format!("/boot/vmlinuz-{KERNEL}"), "kernel");
    fake.write(&format!("/boot/initrd.img-{KERNEL}"), "initramfs");
    if mode != Mode::Bios {
        for path in [
            "/sys/firmware/efi/fw_platform_size",
            "/usr/bin/bootctl",
            "/usr/lib/systemd/boot/efi/systemd-bootx64.efi",
        ] {
            fake.write(path, "");
        }
    }
    let mut server = Server::new(&fake, "rpool", "mirror-0");
    for name in ["sda", "sdb"] {
        let machine = fake.machine();
        let table = [
            (1, "21686148-6449-6e6f-744e-656564454649", 34, 2014),
            (2, EFI, 2048, 8192),
            (3, ZFS, 10240, 55262),
        ];
        table.into_iter().for_each(|(number, kind, start, sectors)| {
            server.add_partition(&machine, name, number, kind, start, sectors)
        });
        let uuid = server.format(&machine, &format!("/dev/{name}2"));
        server.initialise(&machine, &format!("/dev/{name}2"), mode == Mode::EfiGrub);
        machine.write(LIST, format!("{}{uuid}\n", machine.read(LIST)));
        let disk = server.leaf(&machine, &format!("{}-part3", by_id(name)));
        server.places.push(Place { disk, successor: None, spares: Vec::new() });
    }
    server.serve(fake)
}

/// Returns a node with the RAID-Z `tank` on `sda`, `sdb` and `sdc`. `sdd` is empty.
pub fn with_data_pool() -> (Fake, Arc<Mutex<Server>>) {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let mut server = Server::new(&fake, "tank", "raidz1-0");
    for name in ["sda", "sdb", "sdc"] {
        let disk = server.leaf(&fake.machine(), &by_id(name));
        server.places.push(Place { disk, successor: None, spares: Vec::new() });
    }
    server.serve(fake)
}

/// Returns a FAT file system with these files, which the crate fatfs writes.
pub fn fat_image(is_fat32: bool, files: &[(String, String)]) -> Vec<u8> {
    let mut image = Cursor::new(vec![0; if is_fat32 { 34 << 20 } else { 3 << 20 }]);
    let kind = if is_fat32 { fatfs::FatType::Fat32 } else { fatfs::FatType::Fat16 };
    let write = |image: &mut Cursor<Vec<u8>>| {
        fatfs::format_volume(
            &mut *image,
            fatfs::FormatVolumeOptions::new().fat_type(kind).bytes_per_cluster(512),
        )?;
        image.set_position(0);
        let volume = fatfs::FileSystem::new(image, fatfs::FsOptions::new())?;
        for (path, text) in files {
            for (end, _) in path.match_indices('/') {
                volume.root_dir().create_dir(&path[..end])?;
            }
            volume.root_dir().create_file(path)?.write_all(text.as_bytes())?;
        }
        volume.unmount()
    };
    write(&mut image).expect("the files should fit");
    image.into_inner()
}

impl Server {
    fn new(fake: &Fake, pool: &'static str, group: &'static str) -> Self {
        fake.write(&format!("/proc/spl/kstat/zfs/{pool}/state"), "ONLINE\n");
        let mut server = Self { pool, group, resilver_seconds: 60, ..Self::default() };
        ["sda", "sdb", "sdc", "sdd"]
            .iter()
            .for_each(|name| server.plug(&fake.machine(), name, &name.to_uppercase(), SIZE));
        server
    }

    fn serve(self, fake: Fake) -> (Fake, Arc<Mutex<Self>>) {
        let server = Arc::new(Mutex::new(self));
        let shared = server.clone();
        fake.on(move |machine, cmd| {
            shared.lock().unwrap_or_else(PoisonError::into_inner).respond(machine, cmd).map(Ok)
        });
        (fake, server)
    }

    /// Connects an empty disk.
    pub fn plug(&mut self, machine: &Machine, name: &str, serial: &str, size: u64) {
        machine.write(&format!("/dev/{name}"), "");
        let file = fs::File::options().write(true).open(machine.path(&format!("/dev/{name}")));
        file.and_then(|file| file.set_len(size)).expect("the fake root should be writable");
        link(machine, name, &by_id(serial));
        self.disks.insert(
            name.to_owned(),
            Disk { serial: serial.to_owned(), size, sector: 512, ..Disk::default() },
        );
    }

    /// Disconnects a disk, which makes it fail in the pool.
    pub fn unplug(&mut self, machine: &Machine, name: &str) {
        let path = by_id(&self.disks[name].serial);
        self.remove_partitions(machine, name);
        self.disks.remove(name);
        for file in [&path, &format!("/dev/{name}")] {
            fs::remove_file(machine.path(file)).expect("the disk should exist");
        }
        let leaves =
            self.places.iter_mut().flat_map(|place| place.successor.iter_mut().chain([&mut place.disk]));
        leaves.filter(|leaf| leaf.path.starts_with(&path)).for_each(|leaf| leaf.state = "REMOVED");
    }

    /// Creates a partition.
    pub fn add_partition(
        &mut self,
        machine: &Machine,
        name: &str,
        number: u32,
        kind: &str,
        start: u64,
        sectors: u64,
    ) {
        let disk = self.disks.get_mut(name).expect("the disk should exist");
        disk.partitions
            .insert(number, Partition { kind: kind.to_owned(), start, sectors, ..Partition::default() });
        machine.write(&format!("/dev/{name}{number}"), "");
        link(machine, &format!("{name}{number}"), &format!("{}-part{number}", by_id(&disk.serial)));
    }

    /// Removes all partitions of a disk.
    pub fn remove_partitions(&mut self, machine: &Machine, name: &str) {
        let disk = self.disks.get_mut(name).expect("the disk should exist");
        for number in std::mem::take(&mut disk.partitions).keys() {
            for file in [format!("{}-part{number}", by_id(&disk.serial)), format!("/dev/{name}{number}")] {
                fs::remove_file(machine.path(&file)).expect("the partition should exist");
            }
        }
    }

    /// Puts LUKS between the pool and the partition in one of its places.
    pub fn encrypt(&mut self, machine: &Machine, place: usize) {
        let path = std::mem::replace(&mut self.places[place].disk.path, "/dev/dm-0".to_owned());
        let (name, number) = locate(machine, &path);
        machine.write("/dev/dm-0", "");
        self.other_devices.push(json!({
            "kname": "/dev/dm-0", "pkname": format!("/dev/{name}{number}"), "type": "crypt", "size": SIZE, "log-sec": 512, "phy-sec": 512,
        }));
    }

    /// Gives a partition or a whole disk to ZFS.
    pub fn leaf(&mut self, machine: &Machine, path: &str) -> Leaf {
        let mut path = path.to_owned();
        if !path.contains("-part") {
            let (name, _) = locate(machine, &path);
            self.add_partition(machine, &name, 1, ZFS, 2048, 45056);
            self.add_partition(machine, &name, 9, "6a945a3b-1dd2-11b2-99a6-080020736631", 47104, 16384);
            path.push_str("-part1");
        }
        self.partition(machine, &path).content = Some("zfs_member");
        self.last_id += 1;
        Leaf { id: 1000 + self.last_id, path, state: "ONLINE" }
    }

    fn partition(&mut self, machine: &Machine, path: &str) -> &mut Partition {
        let (name, number) = locate(machine, path);
        self.disks
            .get_mut(&name)
            .and_then(|disk| disk.partitions.get_mut(&number))
            .expect("the partition should exist")
    }

    fn format(&mut self, machine: &Machine, path: &str) -> String {
        self.last_id += 1;
        let uuid = format!("AAAA-{:04}", self.last_id);
        let partition = self.partition(machine, path);
        (partition.content, partition.uuid) = (Some("vfat"), Some(uuid.clone()));
        machine.write(path, fat_image(false, &[]));
        uuid
    }

    fn initialise(&self, machine: &Machine, path: &str, is_grub: bool) {
        let (image, has_uefi) = (format!("vmlinuz-{KERNEL}"), machine.path("/sys/firmware/efi").exists());
        let (directory, others) = match (has_uefi, is_grub) {
            (false, _) => {
                (String::new(), vec!["grub/i386-pc/core.img".to_owned(), "grub/grub.cfg".to_owned()])
            }
            (true, true) => {
                (String::new(), vec!["EFI/proxmox/grubx64.efi".to_owned(), "grub/grub.cfg".to_owned()])
            }
            (true, false) => {
                let entry = format!("loader/entries/proxmox-{KERNEL}.conf");
                (
                    format!("EFI/proxmox/{KERNEL}/"),
                    vec!["loader/loader.conf".to_owned(), "EFI/BOOT/BOOTX64.EFI".to_owned(), entry],
                )
            }
        };
        let copy = |name: &String| (format!("{directory}{name}"), machine.read(&format!("/boot/{name}")));
        let mut files: Vec<_> = others.into_iter().map(|name| (name, image.clone())).collect();
        files.extend([&image, &format!("initrd.img-{KERNEL}")].map(copy));
        machine.write(path, fat_image(false, &files));
        if !has_uefi {
            let disk = fs::File::options()
                .write(true)
                .open(machine.path(&format!("/dev/{}", locate(machine, path).0)));
            disk.and_then(|mut disk| disk.write_all(b"GRUB")).expect("the disk should exist");
        }
    }

    fn respond(&mut self, machine: &Machine, cmd: &Cmd) -> Option<Output> {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        let now = machine.clock.as_secs();
        let mut text = String::new();
        match (cmd.program.as_str(), &args[..]) {
            ("udevadm", _) => {}
            ("lsblk", _) => text = json!({"blockdevices": self.block_devices()}).to_string(),
            ("pvesh", ["get", "/nodes/pve1/disks/list", ..]) => {
                let entry = |(name, disk): (&String, &Disk)| {
                    let used = (!disk.partitions.is_empty()).then_some("partitions");
                    json!({"devpath": format!("/dev/{name}"), "size": disk.size, "used": used})
                };
                text = self.disks.iter().map(entry).collect::<Value>().to_string();
            }
            ("wipefs", [.., path]) if !self.disks[&locate(machine, path).0].partitions.is_empty() => {
                text.push_str("gpt\n")
            }
            ("wipefs", _) => {}
            ("zdb", _) => {
                let size = (16 << 20) * if self.group == "mirror-0" { 1 } else { self.places.len() };
                text = format!("pool_guid: 77\nmetaslab_shift: 20\nashift: 12\nasize: {size}\n");
            }
            ("zfs", ["list", ..]) => text = format!("{}\t1048576\t8388608\n", self.pool),
            ("zpool", ["status", option, ..]) => text = self.status(now, *option == "-g"),
            ("zpool", ["replace", "-o", "ashift=12", _, id, path]) => {
                let leaf = self.leaf(machine, path);
                self.places.iter_mut().find(|place| place.disk.id.to_string() == *id)?.successor = Some(leaf);
                self.resilver_end = now + self.resilver_seconds;
            }
            ("zpool", ["detach", _, id]) => {
                self.places
                    .iter_mut()
                    .for_each(|place| place.spares.retain(|spare| spare.id.to_string() != *id));
            }
            ("sgdisk", ["--clear", _, options @ .., path]) => {
                let name = locate(machine, path).0;
                self.remove_partitions(machine, &name);
                for pair in options.chunks(2) {
                    let numbers: Vec<u64> =
                        pair[0].split(['=', ':']).filter_map(|word| word.parse().ok()).collect();
                    let (number, kind) = (u32::try_from(numbers[0]).ok()?, pair[1].split_once(':')?.1);
                    self.add_partition(machine, &name, number, kind, numbers[1], numbers[2] + 1 - numbers[1]);
                }
            }
            ("proxmox-boot-tool", ["format", path, "--force"]) => drop(self.format(machine, path)),
            ("unshare", [.., "init", path]) => self.initialise(machine, path, false),
            ("unshare", [.., "init", path, "grub"]) => self.initialise(machine, path, true),
            _ => return None,
        }
        Some(success(text))
    }

    fn block_devices(&self) -> Vec<Value> {
        let mut rows = self.other_devices.clone();
        for (name, disk) in &self.disks {
            let path = format!("/dev/{name}");
            rows.push(json!({
                "kname": path, "type": "disk", "size": disk.size, "log-sec": disk.sector, "phy-sec": 4096,
                "model": "Maker Disk", "serial": disk.serial,
            }));
            rows.extend(disk.partitions.iter().map(|(number, partition)| {
                json!({
                    "kname": format!("{path}{number}"), "pkname": path, "type": "part", "size": partition.sectors * 512,
                    "start": partition.start, "log-sec": disk.sector, "phy-sec": 4096, "parttype": partition.kind,
                    "fstype": partition.content, "uuid": partition.uuid,
                })
            }));
        }
        rows
    }

    fn status(&mut self, now: u64, has_ids: bool) -> String {
        for place in self.places.iter_mut().filter(|_| now >= self.resilver_end) {
            if let Some(successor) = place.successor.take_if(|leaf| leaf.state == "ONLINE") {
                place.disk = successor;
                place.spares.truncate(if place.spares.len() == 1 { 0 } else { usize::MAX });
            }
        }
        let state =
            if self.places.iter().all(|place| place.disk.state == "ONLINE") { "ONLINE" } else { "DEGRADED" };
        let row = |depth: usize, name: &str, state: &str| {
            format!("\t{}{name}  {state}  0  0  0\n", "  ".repeat(depth))
        };
        let name = |leaf: &Leaf| if has_ids { leaf.id.to_string() } else { leaf.path.clone() };
        let mut text = format!("  pool: {}\n state: {state}\n", self.pool);
        if now < self.resilver_end {
            text.push_str("  scan: resilver in progress since Tue Jan  5 12:00:00 2027\n\t1G resilvered, 50.00% done, 00:00:30 to go\n");
        }
        text = format!("{text}config:\n\n{}{}", row(0, self.pool, state), row(1, self.group, state));
        for Place { disk, successor, spares } in &self.places {
            let mut groups =
                [(!spares.is_empty()).then_some("spare-1"), successor.as_ref().map(|_| "replacing-0")]
                    .to_vec();
            groups.retain(Option::is_some);
            text.extend(
                groups.iter().flatten().enumerate().map(|(index, group)| row(2 + index, group, state)),
            );
            text.extend(
                [disk]
                    .into_iter()
                    .chain(successor)
                    .map(|leaf| row(2 + groups.len(), &name(leaf), leaf.state)),
            );
            text.extend(spares.iter().map(|leaf| row(3, &name(leaf), leaf.state)));
        }
        for (index, spare) in self.places.iter().flat_map(|place| &place.spares).enumerate() {
            let _ = writeln!(
                text,
                "{}\t  {}  INUSE  currently in use",
                if index == 0 { "\tspares\n" } else { "" },
                name(spare)
            );
        }
        text + "\nerrors: No known data errors\n"
    }
}

fn link(machine: &Machine, name: &str, path: &str) {
    fs::create_dir_all(machine.path("/dev/disk/by-id")).expect("the fake root should be writable");
    let _ = fs::remove_file(machine.path(path));
    symlink(format!("../../{name}"), machine.path(path)).expect("the fake root should be writable");
}

/// Returns the kernel's name of the disk at a path, and the number of the partition, or 0.
fn locate(machine: &Machine, path: &str) -> (String, u32) {
    let device = fs::canonicalize(machine.path(path)).expect("the device should exist");
    let name = device.file_name().unwrap_or_default().to_string_lossy();
    (name[..3].to_owned(), name[3..].parse().unwrap_or(0))
}
