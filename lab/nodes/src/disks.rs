//! The nodes' disks: sparse files behind loop devices of this machine, each with a number of its own, so that whatever
//! a crash left is found again. Knows nothing of what a node writes on them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::layout::{self, Node};
use super::rights::as_root;
use super::{ready, say};

/// Size of a disk. Only what is written takes room on this machine.
const SIZE: u64 = 8 << 30;
/// Most disks of a node.
pub const MOST: u8 = 9;
/// How long the kernel may need to let go of a device that a process has just closed.
const RELEASE: Duration = Duration::from_secs(30);

/// Disks of nodes: their files lie in one folder.
pub struct Disks {
    folder: PathBuf,
}

impl Disks {
    /// The disks of this machine's lab.
    pub fn of(dir: &Path) -> Disks {
        Disks { folder: dir.join("disks") }
    }

    /// How many disks a node has.
    pub fn count(&self, node: Node) -> u8 {
        (1..=MOST).take_while(|number| self.file(node, *number).exists()).fold(0, |_, number| number)
    }

    /// Makes so many empty disks for a node, in place of those that it had. Returns their devices.
    pub fn make(&self, node: Node, count: u8) -> Result<Vec<PathBuf>> {
        ensure!(count <= MOST, "a node has at most {MOST} disks, not {count}");
        self.remove(node)?;
        for number in 1..=count {
            fs::create_dir_all(&self.folder)?;
            let file = self.file(node, number);
            File::create(&file)
                .and_then(|disk| disk.set_len(SIZE))
                .with_context(|| format!("can't make {}", file.display()))?;
        }
        self.plug_in(node)
    }

    /// Sees to it that a node's disks are there, as after this machine's own boot. Returns their devices.
    pub fn plug_in(&self, node: Node) -> Result<Vec<PathBuf>> {
        let plug = |number| {
            let (device, file) = (device(node, number), self.file(node, number));
            match behind(&device)? {
                Some(there) if Path::new(&there) == file => {}
                Some(other) => bail!("{} belongs to {other}: free it with losetup -d", device.display()),
                None => {
                    as_root("losetup").arg(&device).arg(&file).read()?;
                }
            }
            Ok(device)
        };
        (1..=self.count(node)).map(plug).collect()
    }

    /// Removes a node's disks; the node must be gone.
    pub fn remove(&self, node: Node) -> Result<()> {
        for number in 1..=MOST {
            unplug(&device(node, number))?;
            let file = self.file(node, number);
            if file.exists() {
                set_frozen(&file, false)?;
                fs::remove_file(&file).with_context(|| format!("can't remove {}", file.display()))?;
            }
        }
        Ok(())
    }

    /// Removes all disks of the lab, also those whose node or file a crash has taken.
    pub fn remove_all(&self) -> Result<()> {
        for entry in fs::read_dir("/sys/block")? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let number = name.strip_prefix("loop").and_then(|number| number.parse().ok());
            if number.is_some_and(|number: u32| (first()..first() + 1000).contains(&number)) {
                unplug(&Path::new("/dev").join(name))?;
            }
        }
        for file in self.files() {
            set_frozen(&file, false)?;
            fs::remove_file(&file).with_context(|| format!("can't remove {}", file.display()))?;
        }
        if fs::read_dir(&self.folder).is_ok_and(|mut left| left.next().is_none()) {
            fs::remove_dir(&self.folder)
                .with_context(|| format!("can't remove {}", self.folder.display()))?;
        }
        Ok(())
    }

    /// The files of all disks, and no others.
    fn files(&self) -> Vec<PathBuf> {
        let of = |node| (1..=MOST).map(move |number| self.file(node, number));
        Node::first(99).into_iter().flat_map(of).filter(|file| file.exists()).collect()
    }

    /// Whether a disk answers with I/O errors.
    pub fn is_failed(&self, node: Node, number: u8) -> Result<bool> {
        let has = self.count(node);
        ensure!((1..=has).contains(&number), "{node} has no disk {number}: it has {has}");
        let name = device(node, number).file_name().unwrap_or_default().to_owned();
        let offset = Path::new("/sys/block").join(name).join("loop/offset");
        Ok(fs::read_to_string(&offset).with_context(|| format!("can't read {}", offset.display()))?.trim()
            != "0")
    }

    /// From now on a disk answers every access with an I/O error, or no longer. What is on it stays.
    pub fn set_failed(&self, node: Node, number: u8, is_failed: bool) -> Result<()> {
        let has = self.count(node);
        ensure!((1..=has).contains(&number), "{node} has no disk {number}: it has {has}");
        let file = self.file(node, number);
        let resize = |size| File::options().write(true).open(&file).and_then(|disk| disk.set_len(size));
        set_frozen(&file, false)?;
        begin_at(&device(node, number), 0)?;
        if is_failed {
            // The device moves behind the end of its file, where nothing can be read, and the file takes no more writes.
            resize(2 * SIZE)?;
            begin_at(&device(node, number), SIZE)?;
            resize(SIZE)?;
            set_frozen(&file, true)?;
        }
        say(&format!("disk {number} of {node} {}", if is_failed { "fails" } else { "works" }));
        Ok(())
    }

    fn file(&self, node: Node, number: u8) -> PathBuf {
        self.folder.join(format!("{node}-disk{number}"))
    }
}

/// Whether a file refuses changes, its removal too.
fn set_frozen(file: &Path, is_frozen: bool) -> Result<()> {
    as_root("chattr").arg(if is_frozen { "+i" } else { "-i" }).arg(file).read().map(drop)
}

/// Has a device in use begin at another place of its file, which losetup(8) can't.
fn begin_at(device: &Path, offset: u64) -> Result<()> {
    const MOVE: &str = "import fcntl, struct, sys\n\
        with open(sys.argv[1], 'rb') as device:\n\
        \x20   status = bytearray(232)\n\
        \x20   fcntl.ioctl(device, 0x4C05, status)  # LOOP_GET_STATUS64\n\
        \x20   struct.pack_into('=Q', status, 24, int(sys.argv[2]))  # lo_offset\n\
        \x20   fcntl.ioctl(device, 0x4C04, status)  # LOOP_SET_STATUS64\n";
    as_root("python3").args(["-I", "-c", MOVE]).arg(device).arg(offset.to_string()).read().map(drop)
}

/// The number of the lab's first device; the next thousand are its own.
fn first() -> u32 {
    10_000 + 1000 * u32::from(layout::number())
}

/// The device of a node's disk.
fn device(node: Node, number: u8) -> PathBuf {
    PathBuf::from(format!("/dev/loop{}", first() + 10 * u32::from(node.number()) + u32::from(number)))
}

/// The file that a loop device shows, if any.
fn behind(device: &Path) -> Result<Option<String>> {
    let name = device.file_name().unwrap_or_default().to_string_lossy();
    match fs::read_to_string(format!("/sys/block/{name}/loop/backing_file")) {
        Ok(file) => Ok(Some(file.trim_end().to_owned())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("can't see what is behind {}", device.display())),
    }
}

fn unplug(device: &Path) -> Result<()> {
    if behind(device)?.is_none() {
        return Ok(());
    }
    as_root("losetup").arg("--detach").arg(device).read()?;
    ready::wait(&format!("{} is free", device.display()), RELEASE, || {
        Ok(behind(device)?.map_or(Ok(()), |file| Err(format!("it still shows {file}"))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_as_many_disks_as_files() {
        let folder = tempfile::tempdir().unwrap();
        let disks = Disks { folder: folder.path().to_owned() };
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
        let last = device("pve99".parse().unwrap(), MOST);
        assert_eq!(last, PathBuf::from(format!("/dev/loop{}", first() + 999)));
        assert_ne!(device("pve1".parse().unwrap(), 9), device("pve2".parse().unwrap(), 1));
    }

    #[test]
    fn a_file_of_somebody_else_is_no_disk() {
        let dir = tempfile::tempdir().unwrap();
        let disks = Disks::of(dir.path());
        fs::create_dir(&disks.folder).unwrap();
        for name in ["win.qcow2", "pve1-disk1.copy", "pve12-disk3"] {
            File::create(disks.folder.join(name)).unwrap();
        }
        assert_eq!(disks.files(), [disks.folder.join("pve12-disk3")]);
    }
}
