//! A node with its own kernel: a virtual machine built from the node image. Containers share the host's kernel, which
//! may lack device-mapper and ZFS. The VM is fully emulated, so it works on any host, but it needs minutes where a container
//! needs seconds.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};

use super::server::{self, FIRMWARE, KERNEL_OPTIONS, UEFI_VARIABLES};
use lab_nodes::access::Access;
use lab_nodes::engine::client;
use lab_nodes::image::{self, Kind};
use lab_nodes::layout::{CLUSTER, LINKS, Node, prefix};
use lab_nodes::{log_progress, ready};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::tool;

/// The size of each disk image, enough for a 1 GiB system and its logs. The files are sparse.
const DISK_SIZE: u64 = 8 << 30;
/// Advances the clock of a busy VM by 2 ns per instruction instead of in real time. Ceph's daemons saturate an emulated
/// CPU, and timeouts in the VM would otherwise expire depending on the speed and load of the host.
const INSTRUCTION_CLOCK: [&str; 2] = ["-icount", "shift=1"];
/// A unit that runs before the node's own boot unit and assigns the addresses that Docker would give a container.
const NIC_UNIT: &str = "\
[Unit]
DefaultDependencies=no
After=systemd-remount-fs.service systemd-udevd.service
Before=pve-lab-boot.service

[Service]
Type=oneshot
ExecStart=/usr/lib/pve-lab/cards
";

/// How a machine is started.
pub struct Boot<'a> {
    /// Whether the firmware is UEFI. It has no boot entries, so it looks for a loader at the default path of each disk.
    pub has_uefi: bool,
    /// Whether the firmware boots from the numbered disks, in their order. Otherwise the image's system disk is added and booted.
    pub is_from_disk: bool,
    /// The numbers of the connected disks.
    pub disks: &'a [u8],
}

/// A running virtual machine, which is killed when the value is dropped.
pub struct Machine {
    dir: PathBuf,
    process: Child,
    port: u16,
    key: PathBuf,
}

impl Machine {
    /// Boots the lab's first node as a virtual machine with `disks` extra disks. Its files are stored in `dir`.
    pub fn boot(project: &Project, dir: PathBuf, kind: Kind, disks: u8) -> Result<Machine> {
        tool::require("qemu-system-x86_64", "qemu-system-x86")?;
        fs::create_dir_all(&dir)?;
        let (access, node) = (Access::prepare(&project.lab())?, Node::first(1)[0]);
        make_system(project, kind, &access, node, &dir)?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let boot = Boot { has_uefi: false, is_from_disk: false, disks: &(1..=disks).collect::<Vec<_>>() };
        let mut qemu = command(&dir, node, &boot, port)?;
        if matches!(kind, Kind::VirtualMachine) {
            qemu.args(INSTRUCTION_CLOCK);
        }
        let process = qemu.spawn().context("cannot start qemu-system-x86_64")?;
        let machine = Machine { dir, process, port, key: access.key() };
        machine.wait_until_booted()?;
        Ok(machine)
    }

    /// Cuts the power. What the VM has not written to its disks is lost.
    pub fn power_off(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// Cuts the power if the VM is running, and starts it again.
    pub fn power_cycle(&mut self, boot: &Boot<'_>) -> Result<()> {
        self.power_off();
        let mut qemu = command(&self.dir, Node::first(1)[0], boot, self.port)?;
        self.process = qemu.spawn().context("cannot start qemu-system-x86_64")?;
        self.wait_until_booted()
    }

    fn wait_until_booted(&self) -> Result<()> {
        ready::until("the virtual machine has booted", || {
            let output = self.ssh("systemctl is-system-running --wait || systemctl --failed").output()?;
            let state = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Ok(if state == "running" { Ok(()) } else { Err(format!("{state} {stderr}")) })
        })
    }

    /// Returns the kernel's options, apart from the root file system.
    pub fn kernel_options() -> String {
        format!("rw net.ifnames=0 quiet {KERNEL_OPTIONS}")
    }

    /// Returns the file that holds a numbered disk.
    pub fn disk_image(&self, number: u8) -> PathBuf {
        self.dir.join(format!("{}-disk{number}.img", Node::first(1)[0]))
    }

    /// Copies the file or directory `name` from a directory of this host to one of the VM.
    pub fn upload(&self, source: &Path, name: &str, target: &str) -> Result<()> {
        let script = r#"source=$1 name=$2; shift 2; tar --create --owner=0 --group=0 --directory "$source" "$name" | ssh "$@""#;
        let extract =
            format!("tar --extract --keep-directory-symlink --no-overwrite-dir --directory {target}");
        Cmd::new("sh")
            .args(["-ec", script, "sh"])
            .arg(source)
            .arg(name)
            .args(self.ssh_args(&extract))
            .read()
            .map(drop)
    }

    /// Runs a shell command on the VM and returns its standard output.
    pub fn sh(&self, command_line: &str) -> Result<String> {
        self.ssh(command_line).read()
    }

    /// Writes an inventory that contains only this VM, and returns its path.
    pub fn inventory(&self) -> Result<PathBuf> {
        let node = Node::first(1)[0];
        let links: String =
            LINKS.into_iter().map(|link| format!(" pve_link{}={}", link.0, node.address(link))).collect();
        let text = format!(
            "[proxmox_nodes]\n{node} ansible_host=127.0.0.1 ansible_port={}{links}\n\n[proxmox_nodes:vars]\nansible_user=root\n\
             ansible_python_interpreter=/usr/bin/python3\nansible_ssh_common_args=\"{}\"\ncluster_name={CLUSTER}\n",
            self.port,
            self.ssh_options().join(" "),
        );
        let path = self.dir.join("inventory.ini");
        fs::write(&path, text)?;
        Ok(path)
    }

    fn ssh_options(&self) -> Vec<String> {
        vec![
            format!("-oIdentityFile={}", self.key.display()),
            format!("-oUserKnownHostsFile={}", self.dir.join("known_hosts").display()),
            "-oIdentitiesOnly=yes".to_owned(),
            // The VM generates its host key on first boot, and only this host can reach the port.
            "-oStrictHostKeyChecking=accept-new".to_owned(),
            "-oLogLevel=ERROR".to_owned(),
            "-oConnectTimeout=30".to_owned(),
        ]
    }

    fn ssh_args(&self, command_line: &str) -> Vec<String> {
        let port = self.port.to_string();
        let args = ["-oBatchMode=yes", "-p", &port, "root@127.0.0.1", command_line];
        self.ssh_options().into_iter().chain(args.map(str::to_owned)).collect()
    }

    fn ssh(&self, command_line: &str) -> Cmd {
        Cmd::new("ssh").args(self.ssh_args(command_line))
    }
}

impl Drop for Machine {
    /// Kills the VM as if it lost power, and deletes its disks, which are no longer needed.
    fn drop(&mut self) {
        self.power_off();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// Creates the VM's system disk, kernel and initramfs from the node image.
fn make_system(project: &Project, kind: Kind, access: &Access, node: Node, dir: &Path) -> Result<()> {
    let root = unpack(project, kind, dir)?;
    adapt_for_vm(&root, access, node)?;
    for name in ["vmlinuz", "initrd.img"] {
        let source = fs::read_dir(root.join("boot"))?
            .filter_map(|entry| Some(entry.ok()?.path()))
            .find(|path| path.file_name().is_some_and(|file| file.to_string_lossy().starts_with(name)))
            .with_context(|| format!("the image has no {name}"))?;
        fs::copy(source, dir.join(name))?;
    }
    pack(&root, &dir.join("system.img"))?;
    fs::remove_dir_all(&root).context("cannot remove the unpacked image")
}

/// Unpacks an image into a directory below `dir`, and returns that directory.
pub(super) fn unpack(project: &Project, kind: Kind, dir: &Path) -> Result<PathBuf> {
    let image = image::build(&project.lab(), &super::recipe(project), kind)?;
    let (container, archive, root) =
        (format!("{}machine", prefix()), dir.join("system.tar"), dir.join("root"));
    // An interrupted run leaves its container behind.
    client(["rm", "--force", &container]).read()?;
    client(["create", "--name", &container, &image]).read()?;
    let exported = client(["export", "--output"]).arg(&archive).arg(&container).read();
    client(["rm", &container]).read()?;
    exported?;
    fs::create_dir_all(&root)?;
    Cmd::new("tar").arg("--extract").arg("--file").arg(&archive).arg("--directory").arg(&root).read()?;
    fs::remove_file(&archive)?;
    // This file would make systemd assume that it runs in a container.
    fs::remove_file(root.join(".dockerenv"))?;
    Ok(root)
}

/// Creates a disk image from a directory.
pub(super) fn pack(root: &Path, disk: &Path) -> Result<()> {
    tool::require("mke2fs", "e2fsprogs")?;
    File::create(disk)?.set_len(DISK_SIZE)?;
    Cmd::new("mke2fs").args(["-q", "-F", "-t", "ext4", "-d"]).arg(root).arg(disk).read().map(drop)
}

/// Adds what Docker provides to a container, and restores what the image omits for containers.
fn adapt_for_vm(root: &Path, access: &Access, node: Node) -> Result<()> {
    let units = root.join("etc/systemd/system");
    fs::remove_file(units.join("systemd-udevd.service"))?;
    let real_lsblk = root.join("usr/lib/pve-lab/lsblk");
    if real_lsblk.exists() {
        fs::rename(real_lsblk, root.join("usr/bin/lsblk"))?;
    }
    fs::write(root.join("etc/hostname"), format!("{node}\n"))?;
    for name in ["hosts", "resolv.conf"] {
        fs::write(root.join("etc").join(name), "")?;
    }
    fs::copy(access.authorized_keys(), root.join("root/.ssh/authorized_keys"))?;
    let mut nic_script = String::from("#!/bin/sh\nset -e\nmodprobe -a virtio_net fuse dm_crypt\n");
    for link in LINKS {
        let (nic, address) = (format!("eth{}", link.0), node.address(link));
        nic_script.push_str(&format!(
            "until ip link set {nic} up; do sleep 0.2; done\nip address add {address}/24 dev {nic}\n"
        ));
    }
    let script = root.join("usr/lib/pve-lab/cards");
    fs::write(&script, nic_script)?;
    Cmd::new("chmod").arg("755").arg(&script).read()?;
    fs::write(units.join("cards.service"), NIC_UNIT)?;
    symlink("../cards.service", units.join("sysinit.target.wants/cards.service"))?;
    Ok(())
}

fn command(dir: &Path, node: Node, boot: &Boot<'_>, port: u16) -> Result<Command> {
    log_progress(&format!("starting {node} as a virtual machine"));
    let mut command = Command::new("qemu-system-x86_64");
    // A second CPU and the vector instructions of newer models are expensive to emulate.
    command.args(["-accel", "tcg,tb-size=1024", "-cpu", "Westmere", "-m", "5120", "-no-reboot"]);
    command.args(["-display", "none", "-monitor", "none", "-serial"]);
    command.arg(format!("file:{}", dir.join("console.log").display()));
    if boot.has_uefi {
        server::require_firmware()?;
        let variables = dir.join("variables.img");
        fs::copy(UEFI_VARIABLES, &variables)?;
        command.args(["-drive", &format!("if=pflash,format=raw,readonly=on,file={FIRMWARE}")]);
        command.args(["-drive", &format!("if=pflash,format=raw,file={}", variables.display())]);
    }
    let mut names = Vec::new();
    if !boot.is_from_disk {
        command.arg("-kernel").arg(dir.join("vmlinuz")).arg("-initrd").arg(dir.join("initrd.img"));
        command.args(["-append", &format!("root=/dev/vda {}", Machine::kernel_options())]);
        names.push("system".to_owned());
    }
    names.extend(boot.disks.iter().map(|number| format!("{node}-disk{number}")));
    for (index, name) in names.iter().enumerate() {
        let file = dir.join(format!("{name}.img"));
        File::options().create(true).append(true).open(&file)?.set_len(DISK_SIZE)?;
        let drive = format!("file={},if=none,id={name},format=raw,cache=unsafe", file.display());
        let device = format!("virtio-blk-pci,drive={name},serial={name},bootindex={}", index + 1);
        command.args(["-drive", &drive, "-device", &device]);
    }
    for link in LINKS {
        // The VM can reach nothing beyond the host's side of the link, and only SSH can reach the VM.
        let mut network =
            format!("user,id=link{},net={},host={},restrict=on", link.0, link.subnet(), link.gateway());
        if link.0 == 0 {
            network.push_str(&format!(",hostfwd=tcp:127.0.0.1:{port}-{}:22", node.address(link)));
        }
        command.args(["-netdev", &network, "-device", &format!("virtio-net-pci,netdev=link{}", link.0)]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::null());
    Ok(command)
}
