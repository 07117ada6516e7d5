//! The nodes' disks: sparse files attached to loop devices on the lab host. Each disk has a fixed device number, so
//! that leftovers from a crash can be found again.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::layout::{self, Node};
use super::privileges::as_root;
use super::{log_progress, ready};

/// Size of each disk. Only the data that is written uses space on the lab host.
const SIZE: u64 = 8 << 30;
/// Maximum number of disks per node.
pub const MAX_PER_NODE: u8 = 9;
/// Timeout for the kernel to release a device that a process has just closed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// The disks of all nodes. Their backing files are stored in one directory.
pub struct Disks {
    directory: PathBuf,
}

impl Disks {
    /// Returns the disks of the lab whose state is stored in `dir`.
    pub fn in_lab_dir(dir: &Path) -> Disks {
        Disks { directory: dir.join("disks") }
    }

    /// Returns the number of disks that a node has.
    pub fn count(&self, node: Node) -> u8 {
        (1..=MAX_PER_NODE).take_while(|number| self.file(node, *number).exists()).fold(0, |_, number| number)
    }

    /// Replaces a node's disks with `count` empty ones, and returns their devices.
    pub fn create(&self, node: Node, count: u8) -> Result<Vec<PathBuf>> {
        ensure!(
            count <= MAX_PER_NODE,
            "a node can have at most {MAX_PER_NODE} disks, but {count} were requested"
        );
        self.remove(node)?;
        for number in 1..=count {
            fs::create_dir_all(&self.directory)?;
            let file = self.file(node, number);
            File::create(&file)
                .and_then(|disk| disk.set_len(SIZE))
                .with_context(|| format!("can't create {}", file.display()))?;
        }
        self.attach(node)
    }

    /// Ensures that a node's disks are attached, for example after a reboot of the lab host. Returns their devices.
    pub fn attach(&self, node: Node) -> Result<Vec<PathBuf>> {
        let attach_disk = |number| {
            let (device, file) = (device(node, number), self.file(node, number));
            match backing_file(&device)? {
                Some(current) if Path::new(&current) == file => {}
                Some(other_file) => bail!(
                    "{} is already attached to {other_file}: detach it with losetup -d",
                    device.display()
                ),
                None => {
                    as_root("losetup").arg(&device).arg(&file).read()?;
                }
            }
            Ok(device)
        };
        (1..=self.count(node)).map(attach_disk).collect()
    }

    /// Removes a node's disks. The node must have been removed first.
    pub fn remove(&self, node: Node) -> Result<()> {
        for number in 1..=MAX_PER_NODE {
            detach(&device(node, number))?;
            let file = self.file(node, number);
            if file.exists() {
                set_immutable(&file, false)?;
                fs::remove_file(&file).with_context(|| format!("can't remove {}", file.display()))?;
            }
        }
        Ok(())
    }

    /// Removes all disks of the lab, including those whose node or backing file was lost in a crash.
    pub fn remove_all(&self) -> Result<()> {
        for entry in fs::read_dir("/sys/block")? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let number = name.strip_prefix("loop").and_then(|number| number.parse().ok());
            if number.is_some_and(|number: u32| {
                (first_device_number()..first_device_number() + 1000).contains(&number)
            }) {
                detach(&Path::new("/dev").join(name))?;
            }
        }
        for file in self.files() {
            set_immutable(&file, false)?;
            fs::remove_file(&file).with_context(|| format!("can't remove {}", file.display()))?;
        }
        if fs::read_dir(&self.directory).is_ok_and(|mut entries| entries.next().is_none()) {
            fs::remove_dir(&self.directory)
                .with_context(|| format!("can't remove {}", self.directory.display()))?;
        }
        Ok(())
    }

    /// Returns the backing files of all disks, ignoring any other files in the directory.
    fn files(&self) -> Vec<PathBuf> {
        let node_files = |node| (1..=MAX_PER_NODE).map(move |number| self.file(node, number));
        Node::first(99).into_iter().flat_map(node_files).filter(|file| file.exists()).collect()
    }

    /// Returns whether a disk is set to return I/O errors.
    pub fn is_failed(&self, node: Node, number: u8) -> Result<bool> {
        let disk_count = self.count(node);
        ensure!(
            (1..=disk_count).contains(&number),
            "{node} has no disk {number}: its disk count is {disk_count}"
        );
        let name = device(node, number).file_name().unwrap_or_default().to_owned();
        let offset_file = Path::new("/sys/block").join(name).join("loop/offset");
        Ok(fs::read_to_string(&offset_file)
            .with_context(|| format!("can't read {}", offset_file.display()))?
            .trim()
            != "0")
    }

    /// Makes every access to a disk fail with an I/O error, or restores normal operation. The data on the disk is
    /// preserved.
    pub fn set_failed(&self, node: Node, number: u8, is_failed: bool) -> Result<()> {
        let disk_count = self.count(node);
        ensure!(
            (1..=disk_count).contains(&number),
            "{node} has no disk {number}: its disk count is {disk_count}"
        );
        let file = self.file(node, number);
        let resize = |size| File::options().write(true).open(&file).and_then(|disk| disk.set_len(size));
        set_immutable(&file, false)?;
        set_offset(&device(node, number), 0)?;
        if is_failed {
            // Moving the device past the end of its file makes reads fail, and making the file immutable makes writes
            // fail.
            resize(2 * SIZE)?;
            set_offset(&device(node, number), SIZE)?;
            resize(SIZE)?;
            set_immutable(&file, true)?;
        }
        log_progress(&format!(
            "disk {number} of {node} is {}",
            if is_failed { "failing" } else { "working" }
        ));
        Ok(())
    }

    fn file(&self, node: Node, number: u8) -> PathBuf {
        self.directory.join(format!("{node}-disk{number}"))
    }
}

/// Sets or clears a file's immutable attribute, which also prevents its removal.
fn set_immutable(file: &Path, is_immutable: bool) -> Result<()> {
    as_root("chattr").arg(if is_immutable { "+i" } else { "-i" }).arg(file).read().map(drop)
}

/// Changes the offset into the backing file of a loop device that is in use, which losetup(8) cannot do.
fn set_offset(device: &Path, offset: u64) -> Result<()> {
    const SET_OFFSET_SCRIPT: &str = "import fcntl, struct, sys\n\
        with open(sys.argv[1], 'rb') as device:\n\
        \x20   status = bytearray(232)\n\
        \x20   fcntl.ioctl(device, 0x4C05, status)  # LOOP_GET_STATUS64\n\
        \x20   struct.pack_into('=Q', status, 24, int(sys.argv[2]))  # lo_offset\n\
        \x20   fcntl.ioctl(device, 0x4C04, status)  # LOOP_SET_STATUS64\n";
    as_root("python3")
        .args(["-I", "-c", SET_OFFSET_SCRIPT])
        .arg(device)
        .arg(offset.to_string())
        .read()
        .map(drop)
}

/// Returns the number of the lab's first loop device. Each lab owns a range of 1000 devices.
fn first_device_number() -> u32 {
    10_000 + 1000 * u32::from(layout::number())
}

/// Returns the loop device of a node's disk.
fn device(node: Node, number: u8) -> PathBuf {
    PathBuf::from(format!(
        "/dev/loop{}",
        first_device_number() + 10 * u32::from(node.number()) + u32::from(number)
    ))
}

/// Returns the backing file of a loop device, if it has one.
fn backing_file(device: &Path) -> Result<Option<String>> {
    let name = device.file_name().unwrap_or_default().to_string_lossy();
    match fs::read_to_string(format!("/sys/block/{name}/loop/backing_file")) {
        Ok(file) => Ok(Some(file.trim_end().to_owned())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => {
            Err(error).with_context(|| format!("can't determine the backing file of {}", device.display()))
        }
    }
}

fn detach(device: &Path) -> Result<()> {
    if backing_file(device)?.is_none() {
        return Ok(());
    }
    as_root("losetup").arg("--detach").arg(device).read()?;
    ready::wait(&format!("{} is detached", device.display()), RELEASE_TIMEOUT, || {
        Ok(backing_file(device)?.map_or(Ok(()), |file| Err(format!("it is still attached to {file}"))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_count_is_the_number_of_backing_files() {
        let dir = tempfile::tempdir().unwrap();
        let disks = Disks { directory: dir.path().to_owned() };
        let node: Node = "pve3".parse().unwrap();
        assert_eq!(disks.count(node), 0);
        for number in 1..=2 {
            File::create(disks.file(node, number)).unwrap();
        }
        assert_eq!(disks.count(node), 2);
        assert_eq!(disks.count("pve33".parse().unwrap()), 0);
    }

    #[test]
    fn no_two_disks_share_a_device() {
        let last = device("pve99".parse().unwrap(), MAX_PER_NODE);
        assert_eq!(last, PathBuf::from(format!("/dev/loop{}", first_device_number() + 999)));
        assert_ne!(device("pve1".parse().unwrap(), 9), device("pve2".parse().unwrap(), 1));
    }

    #[test]
    fn unrelated_files_are_not_treated_as_disks() {
        let dir = tempfile::tempdir().unwrap();
        let disks = Disks::in_lab_dir(dir.path());
        fs::create_dir(&disks.directory).unwrap();
        for name in ["win.qcow2", "pve1-disk1.copy", "pve12-disk3"] {
            File::create(disks.directory.join(name)).unwrap();
        }
        assert_eq!(disks.files(), [disks.directory.join("pve12-disk3")]);
    }
}
