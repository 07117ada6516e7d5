//! A server as hosters hand it over: a virtual machine whose firmware starts GRUB from its own disk. `lab/proof/servers` makes the disks.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::machine::unpack;
use super::wired::{self, Wired};
use lab_nodes::access::Access;
use lab_nodes::image::Kind;
use lab_nodes::layout::{LINKS, Node};
use lab_nodes::{base, ready, log_progress};
use xtask::command::{Cmd, tail};
use xtask::project::Project;
use xtask::tool;

/// The kernel's command line: a renamed kernel needs `nokaslr`, and the rest spares an emulated processor.
const OPTIONS: &str =
    "console=ttyS0 nokaslr norandmaps mitigations=off cryptomgr.notests init_on_alloc=0 audit=0";
const FIRMWARE: &str = "/usr/share/OVMF/OVMF_CODE_4M.fd";
const VARIABLES: &str = "/usr/share/OVMF/OVMF_VARS_4M.fd";
/// Programs, and their packages.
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
/// All of a card's MAC address but its last digit, which is its slot.
const MAC: &str = "52:54:00:00:00:1";

/// How a server boots, and what sets up its network.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Make {
    /// BIOS, with the GRUB of Debian's cloud images; a bond of two cards by cloud-init, under ifupdown.
    Cloud,
    /// UEFI with two EFI partitions; netplan.
    Netplan,
    /// BIOS, with grub-pc; NetworkManager and DHCP.
    NetworkManager,
    /// UEFI with two EFI partitions; Proxmox VE 8 on Debian 12.
    Bookworm,
}

impl Make {
    fn word(self) -> &'static str {
        match self {
            Make::Cloud => "cloud",
            Make::Netplan => "netplan",
            Make::NetworkManager => "network-manager",
            Make::Bookworm => "bookworm",
        }
    }

    fn has_uefi(self) -> bool {
        matches!(self, Make::Netplan | Make::Bookworm)
    }

    /// Slots of its cards, which udev names `ens3` and `ens4`.
    fn slots(self) -> &'static [u8] {
        if self == Make::Cloud { &[3, 4] } else { &[3] }
    }
}

/// Such a machine. It ends with its owner, and what its console showed stays.
pub struct Server {
    make: Make,
    wired: Wired,
    /// The hoster's DHCP server, if there is one, and QEMU.
    processes: Vec<Child>,
}

impl Server {
    /// The node that it is to be.
    pub fn node() -> Node {
        Node::first(1)[0]
    }

    /// Booted from its disk. Its files are in `dir`.
    pub fn boot(project: &Project, dir: PathBuf, make: Make) -> Result<Server> {
        TOOLS.iter().try_for_each(|(program, package)| tool::require(program, package))?;
        tool::ensure_installed("UEFI for QEMU", "ovmf", || Path::new(FIRMWARE).exists())?;
        fs::create_dir_all(&dir)?;
        let access = Access::prepare(&project.lab())?;
        let mut server = Server { make, wired: Wired { dir, key: access.key() }, processes: Vec::new() };
        server.make_disks(project, &access)?;
        let cables = make.slots().iter().map(|slot| wired::cable(Server::node(), *slot));
        let cables = cables.collect::<Result<Vec<_>>>()?;
        if make == Make::NetworkManager {
            server.serve_dhcp()?;
        }
        log_progress("starting the server, to install GRUB");
        let line = format!("root=LABEL=system {OPTIONS} quiet");
        server.start(&cables, &["-kernel", "kernel", "-initrd", "initrd", "-append", &line])?;
        server.sh("/root/install-grub && update-grub && systemd-run --on-active=1 --timer-property=AccuracySec=1 poweroff")?;
        let mut qemu = server.processes.pop().context("QEMU was not started")?;
        let ended =
            ready::until("the server has powered off", || Ok(qemu.try_wait()?.ok_or("it runs".to_owned())));
        ended.inspect_err(|_| drop(qemu.kill()))?;
        log_progress("starting the server from its disk");
        server.start(&cables, &[])?;
        Ok(server)
    }

    /// A shell line on it; its standard output.
    pub fn sh(&self, line: &str) -> Result<String> {
        self.wired.sh(Server::node(), line)
    }

    /// An inventory with it alone.
    pub fn inventory(&self) -> Result<PathBuf> {
        self.wired.inventory(&[Server::node()], 1)
    }

    /// All that firmware, GRUB and kernels have shown.
    pub fn console(&self) -> Result<String> {
        let shown = String::from_utf8_lossy(&fs::read(self.wired.dir.join("console.log"))?).into_owned();
        // The BIOS moves the cursor in the middle of words.
        let text = |part: &'_ str| part.split_once(char::is_alphabetic).unwrap_or_default().1.to_owned();
        Ok(shown.split('\x1b').map(text).collect())
    }

    /// Waits until it has booted, with no unit that failed.
    pub fn until_booted(&self) -> Result<()> {
        self.wired.until_booted(Server::node())
    }

    fn make_disks(&self, project: &Project, access: &Access) -> Result<()> {
        let (dir, node) = (&self.wired.dir, Server::node());
        unpack(project, Kind::DebianMachine, dir)?;
        log_progress("making the server's disks");
        fs::write(dir.join("apt.conf"), base::apt_options()?)?;
        fs::copy(VARIABLES, dir.join("variables.img"))?;
        let log = dir.join("make.log");
        let script = Cmd::new("bash").arg(project.path("lab/proof/servers/make.sh")).arg(self.make.word());
        let status = script
            .env("NAME", node.name())
            .env("ADDRESS", node.address(LINKS[0]))
            .env("GATEWAY", LINKS[0].gateway())
            .env("MAC", MAC)
            .env("KEY", access.authorized_keys())
            .env("OPTIONS", OPTIONS)
            .env("DEBIAN", base::mirror()?)
            .env("CACHE", project.target().join("kernels"))
            .dir(dir)
            .log(&File::create(&log)?)?;
        ensure!(status.success(), "can't make the server's disks: {}", tail(&fs::read_to_string(&log)?));
        Ok(())
    }

    /// On the lab's bridge only, and to this server only.
    fn serve_dhcp(&mut self) -> Result<()> {
        let (address, gateway) = (Server::node().address(LINKS[0]), LINKS[0].gateway());
        let words = format!(
            "--keep-in-foreground --conf-file= --pid-file= --leasefile-ro --port=0 --bind-interfaces --interface={} \
             --except-interface=lo --dhcp-range={address},static --dhcp-host={MAC}3,{address},1h --dhcp-option=3,{gateway} \
             --dhcp-option=6,{gateway}",
            LINKS[0].bridge()
        );
        self.processes.push(Command::new("dnsmasq").args(words.split(' ')).stdin(Stdio::null()).spawn()?);
        Ok(())
    }

    fn start(&mut self, cables: &[String], more: &[&str]) -> Result<()> {
        let mut words = "-accel tcg,tb-size=1024 -cpu Westmere -m 2048 -display none -nodefaults -machine graphics=off \
                         -chardev file,id=console,path=console.log,append=on -serial chardev:console -device virtio-rng-pci,addr=7"
            .to_owned();
        for (order, disk) in
            ["first", "second"].iter().enumerate().take(1 + usize::from(self.make.has_uefi()))
        {
            words += &format!(
                " -drive file={disk}.img,if=none,id={disk},format=raw,cache=unsafe -device virtio-blk-pci,drive={disk},addr={},bootindex={}",
                5 + order,
                1 + order
            );
        }
        if self.make.has_uefi() {
            words += &format!(
                " -drive if=pflash,format=raw,readonly=on,file={FIRMWARE} -drive if=pflash,format=raw,file=variables.img"
            );
        }
        for (cable, slot) in cables.iter().zip(self.make.slots()) {
            words += &format!(
                " -netdev {cable},id=cable{slot} -device virtio-net-pci,netdev=cable{slot},addr={slot},mac={MAC}{slot},romfile="
            );
        }
        let mut qemu = Command::new("qemu-system-x86_64");
        qemu.args(words.split(' ')).args(more).current_dir(&self.wired.dir).stdin(Stdio::null());
        self.processes.push(qemu.spawn().context("can't start QEMU")?);
        self.until_booted()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        for file in ["first.img", "second.img", "variables.img", "kernel", "initrd"] {
            let _ = fs::remove_file(self.wired.dir.join(file));
        }
        self.make.slots().iter().for_each(|slot| wired::remove_cable(Server::node(), *slot));
    }
}
