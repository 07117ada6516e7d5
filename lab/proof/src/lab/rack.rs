//! Two virtual machines that act as nodes without a bridge, with a kernel that supports bonds and VLANs. Each has two
//! NICs on the lab's first network. Two more NICs connect the VMs directly, so that each is the other's LACP partner.
//! The VMs have no shared store for pmxcfs, so the emulator cannot form a cluster from them.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::machine::{pack, unpack};
use super::vm_network::{self, VmNetwork};
use lab_nodes::access::Access;
use lab_nodes::image::Kind;
use lab_nodes::layout::{LINKS, Node};
use lab_nodes::log_progress;
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::{lab_number, tool};

/// The PCI slots of the NICs, which udev names `ens3` to `ens6`.
const SLOTS: [u8; 4] = [3, 4, 5, 6];

/// The two running VMs, which are killed when the value is dropped.
pub struct Rack {
    network: VmNetwork,
    processes: Vec<Child>,
}

impl Rack {
    /// Returns the nodes that the VMs represent.
    pub fn nodes() -> Vec<Node> {
        Node::first(2)
    }

    /// Boots both VMs. Their files are stored in `dir`.
    pub fn boot(project: &Project, dir: PathBuf) -> Result<Rack> {
        tool::require("qemu-system-x86_64", "qemu-system-x86")?;
        fs::create_dir_all(&dir)?;
        let access = Access::prepare(&project.lab())?;
        let root = unpack(project, Kind::DebianVirtualMachine, &dir)?;
        install(&root, &dir)?;
        fs::copy(access.authorized_keys(), root.join("root/.ssh/authorized_keys"))?;
        let mut rack = Rack { network: VmNetwork { dir, key: access.key() }, processes: Vec::new() };
        for node in Rack::nodes() {
            set_name_and_address(&root, node)?;
            pack(&root, &rack.file(node, "img"))?;
            rack.start(node)?;
        }
        fs::remove_dir_all(&root)?;
        Rack::nodes().into_iter().try_for_each(|node| rack.network.wait_until_booted(node))?;
        Ok(rack)
    }

    /// Waits until a shell command succeeds on a VM.
    pub fn wait_until(&self, node: Node, condition: &str) -> Result<()> {
        self.network.wait_until(node, condition)
    }

    /// Runs a shell command on a VM and returns its standard output.
    pub fn sh(&self, node: Node, command: &str) -> Result<String> {
        self.network.sh(node, command)
    }

    /// Connects or disconnects the cable of a NIC, such as `ens3`.
    pub fn set_plugged(&self, node: Node, nic: &str, is_plugged: bool) -> Result<()> {
        let mut monitor = UnixStream::connect(self.file(node, "qmp"))?;
        let request =
            serde_json::json!({"execute": "set_link", "arguments": {"name": nic, "up": is_plugged}});
        writeln!(monitor, "{{\"execute\": \"qmp_capabilities\"}}{request}")?;
        // QEMU sends a greeting, followed by one response per command.
        let lines =
            BufReader::new(monitor).lines().map_while(Result::ok).filter(|line| !line.contains("\"event\""));
        let response = lines.take(3).last().context("QEMU did not respond")?;
        ensure!(response.contains("\"return\""), "unexpected response from QEMU: {response}");
        Ok(())
    }

    /// Writes an inventory that contains both VMs, and returns its path.
    pub fn inventory(&self) -> Result<PathBuf> {
        self.network.inventory(&Rack::nodes(), LINKS.len())
    }

    fn file(&self, node: Node, extension: &str) -> PathBuf {
        self.network.dir.join(format!("{node}.{extension}"))
    }

    fn start(&mut self, node: Node) -> Result<()> {
        log_progress(&format!("starting {node} as a virtual machine"));
        let [disk, monitor, console] = ["img", "qmp", "log"].map(|extension| self.file(node, extension));
        let mut args = format!(
            "-accel tcg -cpu Westmere -m 1024 -display none -nodefaults -serial file:{} -qmp unix:{},server,nowait -kernel {} \
             -initrd {} -drive file={},if=none,id=disk,format=raw,cache=unsafe -device virtio-blk-pci,drive=disk,addr=2",
            console.display(),
            monitor.display(),
            self.network.dir.join("kernel").display(),
            self.network.dir.join("initrd").display(),
            disk.display(),
        );
        for slot in SLOTS {
            let (own_number, peer_number) = (node.number(), 3 - node.number());
            let netdev = if slot < 5 {
                vm_network::create_tap(node, slot)?
            } else {
                // With UDP, packets sent to a NIC that is down are lost, as they would be on a cable.
                let port = |number: u8| {
                    24000 + 100 * u16::from(lab_number::number()) + u16::from(10 * slot + number)
                };
                format!("socket,udp=127.0.0.1:{},localaddr=127.0.0.1:{}", port(peer_number), port(own_number))
            };
            // LACP requires the NIC to report a speed.
            args.push_str(&format!(
                " -netdev {netdev},id=cable{slot} -device virtio-net-pci,id=ens{slot},netdev=cable{slot},addr={slot},\
                 mac=52:54:00:00:0{slot}:1{own_number},speed=1000,duplex=full,romfile="
            ));
        }
        let mut qemu = Command::new("qemu-system-x86_64");
        qemu.args(["-append", "root=/dev/vda rw console=ttyS0 mitigations=off cryptomgr.notests quiet"]);
        self.processes.push(qemu.args(args.split(' ')).stdin(Stdio::null()).spawn()?);
        Ok(())
    }
}

impl Drop for Rack {
    /// Kills the VMs as if they lost power. Their console logs are kept.
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        for node in Rack::nodes() {
            let _ = fs::remove_file(self.file(node, "img"));
            for slot in &SLOTS[..2] {
                vm_network::remove_tap(node, *slot);
            }
        }
    }
}

/// Installs the stand-in Proxmox VE packages in a chroot, because an emulated CPU would need half an hour. Leaves the
/// kernel in `dir`.
fn install(root: &Path, dir: &Path) -> Result<()> {
    let script = r"mount -t proc proc /proc; mount -t tmpfs tmpfs /dev; mknod -m 666 /dev/null c 1 3; mknod /dev/urandom c 1 9
        printf 'exit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
        echo MODULES=list >/etc/initramfs-tools/conf.d/lab; printf 'virtio_pci\nvirtio_blk\next4\n' >/etc/initramfs-tools/modules
        echo 'postfix postfix/main_mailer_type select No configuration' | debconf-set-selections
        echo 'deb [trusted=yes] file:/srv/proxmox/pve trixie pve-no-subscription' >/etc/apt/sources.list.d/proxmox.list
        export DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1; mkdir -p /run/network
        dpkg --purge lvm2 cryptsetup-bin; apt-get update
        apt-get install --yes -o Dpkg::Options::=--force-confold --no-install-recommends pve-manager pve-cluster pve-firewall chrony postfix
        update-initramfs -u; cp /boot/vmlinuz-* /kernel; cp /boot/initrd.img-* /initrd
        rm -r /usr/sbin/policy-rc.d /etc/network/interfaces.new /run/network /usr/lib/systemd/system-generators/*
        : >/etc/machine-id; : >/etc/resolv.conf; systemctl mask postfix getty.target pveproxy pvedaemon pve-ha-crm chrony cron;
        touch /etc/.updated /var/.updated";
    Cmd::new("unshare").args(["--mount", "--net", "chroot"]).arg(root).args(["sh", "-ec", script]).read()?;
    ["kernel", "initrd"].iter().try_for_each(|file| fs::rename(root.join(file), dir.join(file)))?;
    // Without this wait, ifupdown2 would look for the NICs before udev has named them.
    let boot_script =
        "#!/bin/sh\nset -e\nmodprobe virtio_net\nudevadm wait /sys/class/net/ens3 /sys/class/net/ens6\n";
    fs::write(root.join("usr/lib/pve-lab/boot"), boot_script)?;
    let drop_in_dir = root.join("etc/systemd/system/networking.service.d");
    fs::create_dir_all(&drop_in_dir)?;
    Ok(fs::write(drop_in_dir.join("lab.conf"), "[Unit]\nAfter=pve-lab-boot.service\n")?)
}

/// Sets the node's host name, and its address on the first NIC.
fn set_name_and_address(root: &Path, node: Node) -> Result<()> {
    let (address, gateway) = (node.address(LINKS[0]), LINKS[0].gateway());
    fs::write(root.join("etc/hostname"), format!("{node}\n"))?;
    fs::write(root.join("etc/hosts"), format!("127.0.0.1 localhost\n{address} {node}.sddc.test {node}\n"))?;
    let nic_stanza =
        format!("auto ens3\niface ens3 inet static\n\taddress {address}/24\n\tgateway {gateway}\n");
    Ok(fs::write(
        root.join("etc/network/interfaces"),
        format!("auto lo\niface lo inet loopback\n\n{nic_stanza}"),
    )?)
}
