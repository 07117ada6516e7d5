//! Reads files from a FAT16 or FAT32 file system without mounting it. proxmox-boot-tool skips an EFI partition that it cannot
//! mount, which would happen if we had it mounted read-only at that moment. The file system may be damaged, so every
//! number in it is checked, and every read is limited.

use std::io::{Read, Seek, SeekFrom};

use anyhow::{Context, bail, ensure};

const ENTRY_SIZE: usize = 32;
/// The most that is read of a directory or a file. A directory has at most 65,536 entries.
const MAX_BYTES: usize = 2 << 20;
const LONG_NAME: u8 = 0x0f;
const VOLUME_LABEL: u8 = 0x08;
const DIRECTORY: u8 = 0x10;
const DELETED: u8 = 0xe5;
/// The offsets of the characters in an entry that holds a part of a long name.
const NAME_OFFSETS: [usize; 13] = [1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30];

/// A FAT file system. All offsets and sizes are in bytes.
pub struct Volume<D> {
    device: D,
    table: u64,
    /// The first cluster of the root directory in FAT32. In FAT16, that directory is between `root` and `data`.
    root_cluster: Option<u32>,
    root: u64,
    data: u64,
    cluster_size: u64,
}

struct Entry {
    cluster: u32,
    size: u32,
    is_directory: bool,
}

impl<D: Read + Seek> Volume<D> {
    /// Reads the boot sector.
    pub fn open(mut device: D) -> anyhow::Result<Self> {
        let boot = read_at(&mut device, 0, 512)?;
        let field = |offset, length| u64::from(number(&boot, offset, length));
        let (sector, sectors_per_cluster) = (field(11, 2), field(13, 1));
        ensure!(
            boot.ends_with(&[0x55, 0xaa]) && (512..=4096).contains(&sector) && sectors_per_cluster > 0,
            "it has no FAT file system"
        );
        // Like Linux, recognise FAT32 by the empty field for the size of a FAT16 table.
        let is_fat32 = field(22, 2) == 0;
        let table = field(14, 2) * sector;
        let root = table + field(16, 1) * if is_fat32 { field(36, 4) } else { field(22, 2) } * sector;
        let data = root + (field(17, 2) * ENTRY_SIZE as u64).next_multiple_of(sector);
        let root_cluster = is_fat32.then(|| number(&boot, 44, 4));
        Ok(Self { device, table, root_cluster, root, data, cluster_size: sector * sectors_per_cluster })
    }

    /// Returns the size of a file, if it exists. Paths are relative, and their case does not matter.
    pub fn size(&mut self, path: &str) -> anyhow::Result<Option<u64>> {
        Ok(self.find(path)?.map(|entry| entry.size.into()))
    }

    /// Returns the content of a small file, if it exists.
    pub fn read(&mut self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let Some(entry) = self.find(path)? else { return Ok(None) };
        let mut bytes = if entry.size == 0 { Vec::new() } else { self.read_chain(entry.cluster)? };
        bytes.truncate(entry.size as usize);
        Ok(Some(bytes))
    }

    fn find(&mut self, path: &str) -> anyhow::Result<Option<Entry>> {
        let mut directory = match self.root_cluster {
            Some(cluster) => self.read_chain(cluster)?,
            None => read_at(&mut self.device, self.root, self.data - self.root)?,
        };
        let mut names = path.split('/').peekable();
        while let Some(entry) = names.next().and_then(|name| look_up(&directory, name)) {
            match (names.peek().is_some(), entry.is_directory) {
                (true, true) => directory = self.read_chain(entry.cluster)?,
                (false, false) => return Ok(Some(entry)),
                _ => break,
            }
        }
        Ok(None)
    }

    fn read_chain(&mut self, mut cluster: u32) -> anyhow::Result<Vec<u8>> {
        let (width, mask) = if self.root_cluster.is_some() { (4, 0x0fff_ffff) } else { (2, 0xffff) };
        let mut bytes = Vec::new();
        while cluster >= 2 && bytes.len() <= MAX_BYTES {
            let start = self.data + u64::from(cluster - 2) * self.cluster_size;
            bytes.extend(read_at(&mut self.device, start, self.cluster_size)?);
            let link = read_at(&mut self.device, self.table + u64::from(cluster) * width, width)?;
            cluster = number(&link, 0, link.len()) & mask;
            // The eight highest values end a chain.
            if cluster > mask - 8 {
                return Ok(bytes);
            }
        }
        bail!("its file system is damaged")
    }
}

fn look_up(directory: &[u8], wanted: &str) -> Option<Entry> {
    let mut long_name = Vec::new();
    for entry in directory.as_chunks::<ENTRY_SIZE>().0.iter().take_while(|entry| entry[0] != 0) {
        let attributes = entry[11];
        if entry[0] != DELETED && attributes == LONG_NAME {
            // The parts of a long name precede its entry, with the last part first.
            let part = NAME_OFFSETS.map(|offset| u16::from_le_bytes([entry[offset], entry[offset + 1]]));
            long_name.splice(0..0, part.into_iter().take_while(|character| *character != 0));
            continue;
        }
        let [stem, extension] =
            [&entry[..8], &entry[8..11]].map(|text| String::from_utf8_lossy(text.trim_ascii_end()));
        let names = [String::from_utf16_lossy(&long_name), format!("{stem}.{extension}")];
        long_name.clear();
        let is_wanted = names.iter().any(|name| name.trim_end_matches('.').eq_ignore_ascii_case(wanted));
        if is_wanted && entry[0] != DELETED && attributes & VOLUME_LABEL == 0 {
            let cluster = number(entry, 20, 2) << 16 | number(entry, 26, 2);
            return Some(Entry {
                cluster,
                size: number(entry, 28, 4),
                is_directory: attributes & DIRECTORY != 0,
            });
        }
    }
    None
}

fn number(bytes: &[u8], offset: usize, length: usize) -> u32 {
    bytes[offset..offset + length].iter().rev().fold(0, |value, byte| value << 8 | u32::from(*byte))
}

fn read_at(device: &mut (impl Read + Seek), offset: u64, length: u64) -> anyhow::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(length)?];
    let result = device.seek(SeekFrom::Start(offset)).and_then(|_| device.read_exact(&mut bytes));
    result.with_context(|| format!("it cannot be read at byte {offset}"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use fake::boot_disks::fat_image;

    use super::*;

    const KERNEL: &str = "EFI/proxmox/6.17.2-1-pve/vmlinuz-6.17.2-1-pve";

    fn image(is_fat32: bool) -> Vec<u8> {
        let mut files: Vec<_> =
            (0..100).map(|number| (format!("grub/module-{number}.mod"), String::new())).collect();
        files.push((KERNEL.to_owned(), "kernel".repeat(1000)));
        files.push(("grub/GRUB.CFG".to_owned(), "menu".to_owned()));
        fat_image(is_fat32, &files)
    }

    #[test]
    fn files_that_another_implementation_has_written_are_found() {
        for is_fat32 in [false, true] {
            let mut volume = Volume::open(Cursor::new(image(is_fat32))).unwrap();
            assert_eq!(volume.root_cluster.is_some(), is_fat32);
            assert_eq!(volume.read(KERNEL).unwrap().unwrap(), "kernel".repeat(1000).as_bytes());
            assert_eq!(volume.read("GRUB/grub.cfg").unwrap().unwrap(), b"menu");
            assert_eq!(volume.read("grub/module-99.mod").unwrap().unwrap(), b"");
            assert_eq!(volume.size(KERNEL).unwrap(), Some(6000));
            for path in ["grub", "grub/grub", "grub/grub.cfg/a", "loader/grub.cfg"] {
                assert_eq!(volume.size(path).unwrap(), None, "{path}");
            }
        }
    }

    #[test]
    fn a_damaged_file_system_causes_neither_a_panic_nor_an_endless_loop() {
        assert!(Volume::open(Cursor::new(vec![0; 4096])).is_err());
        for is_fat32 in [false, true] {
            let mut bytes = image(is_fat32);
            let volume = Volume::open(Cursor::new(&bytes)).unwrap();
            let ranges = [(0, 64), (volume.table, 128), (volume.root, 256), (volume.data, 2048)];
            let mut errors = 0;
            for position in ranges.into_iter().flat_map(|(start, length)| start..start + length) {
                for value in [0, 2, 0xff] {
                    let original = std::mem::replace(&mut bytes[position as usize], value);
                    let result = Volume::open(Cursor::new(&bytes)).and_then(|mut volume| volume.read(KERNEL));
                    errors += usize::from(result.is_err());
                    bytes[position as usize] = original;
                }
            }
            assert!(errors > 0);
        }
    }
}
