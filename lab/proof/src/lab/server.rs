//! A server as delivered by a hosting provider: a virtual machine whose firmware starts GRUB from its own disk. The
//! scripts in `lab/proof/servers` build the disks.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::machine::unpack;
use super::vm_network::{self, VmNetwork};
use lab_nodes::access::Access;
use lab_nodes::image::Kind;
use lab_nodes::layout::{LINKS, Node};
use lab_nodes::{base, log_progress, ready};
use xtask::command::{Cmd, tail};
use xtask::project::Project;
use xtask::tool;

/// The kernel command line. A kernel that is patched to report a Proxmox release only boots with `nokaslr`. The other
/// options reduce the load on the emulated CPU.
pub(super) const KERNEL_OPTIONS: &str =
    "console=ttyS0 nokaslr norandmaps mitigations=off cryptomgr.notests init_on_alloc=0 audit=0";
pub(super) const FIRMWARE: &str = "/usr/share/OVMF/OVMF_CODE_4M.fd";
pub(super) const UEFI_VARIABLES: &str = "/usr/share/OVMF/OVMF_VARS_4M.fd";
/// The required programs and the packages that provide them.
const TOOLS: [(&str, &str); 8] = [
    ("qemu-system-x86_64", "qemu-system-x86"),
    ("sfdisk", "fdisk"),
    ("mkfs.vfat", "dosfstools"),
    ("mke2fs", "e2fsprogs"),
    ("gpg", "gnupg"),
    ("xz", "xz-utils"),
    ("zstd", "zstd"),
    ("dnsmasq", "dnsmasq-base"),
];
/// A NIC's MAC address without its last digit, which is the slot number.
const MAC_PREFIX: &str = "52:54:00:00:00:1";

/// Ensures that the UEFI firmware is installed.
pub(super) fn require_firmware() -> Result<()> {
    tool::ensure_installed("UEFI firmware for QEMU", "ovmf", || Path::new(FIRMWARE).exists())
}

/// The kind of server: how it boots and what configures its network.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ServerKind {
    /// BIOS with the GRUB of Debian's cloud images. cloud-init configures a bond of two NICs through ifupdown.
    Cloud,
    /// UEFI with two EFI partitions, and netplan.
    Netplan,
    /// BIOS with grub-pc, and NetworkManager with DHCP.
    NetworkManager,
    /// UEFI with two EFI partitions, and Proxmox VE 8 on Debian 12.
    Bookworm,
}

impl ServerKind {
    fn id(self) -> &'static str {
        match self {
            ServerKind::Cloud => "cloud",
            ServerKind::Netplan => "netplan",
            ServerKind::NetworkManager => "network-manager",
            ServerKind::Bookworm => "bookworm",
        }
    }

    fn has_uefi(self) -> bool {
        matches!(self, ServerKind::Netplan | ServerKind::Bookworm)
    }

    /// Returns the PCI slots of the NICs, which udev names `ens3` and `ens4`.
    fn slots(self) -> &'static [u8] {
        if self == ServerKind::Cloud { &[3, 4] } else { &[3] }
    }
}

/// A running server, which is killed when the value is dropped. Its console log is kept.
pub struct Server {
    kind: ServerKind,
    network: VmNetwork,
    /// The provider's DHCP server, if there is one, and QEMU.
    processes: Vec<Child>,
}

impl Server {
    /// Returns the node that the server is to become.
    pub fn node() -> Node {
        Node::first(1)[0]
    }

    /// Creates the server and boots it from its disk. Its files are stored in `dir`.
    pub fn boot(project: &Project, dir: PathBuf, kind: ServerKind) -> Result<Server> {
        TOOLS.iter().try_for_each(|(program, package)| tool::require(program, package))?;
        require_firmware()?;
        fs::create_dir_all(&dir)?;
        let access = Access::prepare(&project.lab())?;
        let mut server =
            Server { kind, network: VmNetwork { dir, key: access.key() }, processes: Vec::new() };
        server.make_disks(project, &access)?;
        let netdevs = kind.slots().iter().map(|slot| vm_network::create_tap(Server::node(), *slot));
        let netdevs = netdevs.collect::<Result<Vec<_>>>()?;
        if kind == ServerKind::NetworkManager {
            server.serve_dhcp()?;
        }
        log_progress("starting the server to install GRUB");
        let command_line = format!("root=LABEL=system {KERNEL_OPTIONS} quiet");
        server.start(&netdevs, &["-kernel", "kernel", "-initrd", "initrd", "-append", &command_line])?;
        server.sh("/root/install-grub && update-grub && systemd-run --on-active=1 --timer-property=AccuracySec=1 poweroff")?;
        let mut qemu = server.processes.pop().context("QEMU was not started")?;
        let exited = ready::until("the server has powered off", || {
            Ok(qemu.try_wait()?.ok_or("QEMU is still running".to_owned()))
        });
        exited.inspect_err(|_| drop(qemu.kill()))?;
        log_progress("starting the server from its disk");
        server.start(&netdevs, &[])?;
        Ok(server)
    }

    /// Runs a shell command on the server and returns its standard output.
    pub fn sh(&self, command_line: &str) -> Result<String> {
        self.network.sh(Server::node(), command_line)
    }

    /// Writes an inventory that contains only this server, and returns its path.
    pub fn inventory(&self) -> Result<PathBuf> {
        self.network.inventory(&[Server::node()], 1)
    }

    /// Returns the console output of the firmware, GRUB and all kernels so far.
    pub fn console(&self) -> Result<String> {
        let output = String::from_utf8_lossy(&fs::read(self.network.dir.join("console.log"))?).into_owned();
        // Strip escape sequences, because the BIOS moves the cursor in the middle of words.
        let strip_escape =
            |segment: &'_ str| segment.split_once(char::is_alphabetic).unwrap_or_default().1.to_owned();
        Ok(output.split('\x1b').map(strip_escape).collect())
    }

    /// Waits until the server has booted, and verifies that no unit has failed.
    pub fn wait_until_booted(&self) -> Result<()> {
        self.network.wait_until_booted(Server::node())
    }

    fn make_disks(&self, project: &Project, access: &Access) -> Result<()> {
        let (dir, node) = (&self.network.dir, Server::node());
        unpack(project, Kind::DebianVirtualMachine, dir)?;
        log_progress("building the server's disks");
        fs::write(dir.join("apt.conf"), base::apt_options()?)?;
        fs::copy(UEFI_VARIABLES, dir.join("variables.img"))?;
        let log = dir.join("make.log");
        let script = Cmd::new("bash").arg(project.path("lab/proof/servers/make.sh")).arg(self.kind.id());
        let status = script
            .env("NAME", node.name())
            .env("ADDRESS", node.address(LINKS[0]))
            .env("GATEWAY", LINKS[0].gateway())
            .env("MAC", MAC_PREFIX)
            .env("KEY", access.authorized_keys())
            .env("OPTIONS", KERNEL_OPTIONS)
            .env("DEBIAN", base::mirror()?)
            .env("CACHE", project.target().join("kernels"))
            .dir(dir)
            .log(&File::create(&log)?)?;
        ensure!(status.success(), "cannot build the server's disks: {}", tail(&fs::read_to_string(&log)?));
        Ok(())
    }

    /// Starts a DHCP server that listens only on the lab's bridge and answers only this server.
    fn serve_dhcp(&mut self) -> Result<()> {
        let (address, gateway) = (Server::node().address(LINKS[0]), LINKS[0].gateway());
        let args = format!(
            "--keep-in-foreground --conf-file= --pid-file= --leasefile-ro --port=0 --bind-interfaces --interface={} \
             --except-interface=lo --dhcp-range={address},static --dhcp-host={MAC_PREFIX}3,{address},1h --dhcp-option=3,{gateway} \
             --dhcp-option=6,{gateway}",
            LINKS[0].bridge()
        );
        self.processes.push(Command::new("dnsmasq").args(args.split(' ')).stdin(Stdio::null()).spawn()?);
        Ok(())
    }

    fn start(&mut self, netdevs: &[String], extra_args: &[&str]) -> Result<()> {
        let mut args = "-accel tcg,tb-size=1024 -cpu Westmere -m 2048 -display none -nodefaults -machine graphics=off \
                         -chardev file,id=console,path=console.log,append=on -serial chardev:console -device virtio-rng-pci,addr=7"
            .to_owned();
        for (index, disk) in
            ["first", "second"].iter().enumerate().take(1 + usize::from(self.kind.has_uefi()))
        {
            args += &format!(
                " -drive file={disk}.img,if=none,id={disk},format=raw,cache=unsafe -device virtio-blk-pci,drive={disk},addr={},bootindex={}",
                5 + index,
                1 + index
            );
        }
        if self.kind.has_uefi() {
            args += &format!(
                " -drive if=pflash,format=raw,readonly=on,file={FIRMWARE} -drive if=pflash,format=raw,file=variables.img"
            );
        }
        for (netdev, slot) in netdevs.iter().zip(self.kind.slots()) {
            args += &format!(
                " -netdev {netdev},id=cable{slot} -device virtio-net-pci,netdev=cable{slot},addr={slot},mac={MAC_PREFIX}{slot},romfile="
            );
        }
        let mut qemu = Command::new("qemu-system-x86_64");
        qemu.args(args.split(' ')).args(extra_args).current_dir(&self.network.dir).stdin(Stdio::null());
        self.processes.push(qemu.spawn().context("cannot start QEMU")?);
        self.wait_until_booted()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        for file in ["first.img", "second.img", "variables.img", "kernel", "initrd"] {
            let _ = fs::remove_file(self.network.dir.join(file));
        }
        self.kind.slots().iter().for_each(|slot| vm_network::remove_tap(Server::node(), *slot));
    }
}
