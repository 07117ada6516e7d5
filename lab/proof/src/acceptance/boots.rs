//! provision.yml, update.yml and upgrade.yml on virtual machines with real firmware, GRUB and kernels. Nobody touches a console or a power
//! switch: after each fault, the machine must come back by itself.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::interfaces::STATE;
use super::major::says;
use super::play::{Play, Run};
use super::scene::{Scene, failed, same};
use crate::lab::{LINKS, Make, Server};

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "boot-cloud",
        what: "a cloud image keeps its bond, comes back when a package cuts it off, and boots the kernel of its first update",
        run: cloud,
    },
    Scenario {
        name: "boot-uefi",
        what: "a second EFI partition is refused; netplan comes back from an emergency shell and from a network that fails",
        run: uefi,
    },
    Scenario {
        name: "boot-bios",
        what: "NetworkManager comes back from a kernel that does not load, one that panics, and a network that hangs",
        run: bios,
    },
    Scenario {
        name: "boot-upgrade",
        what: "Debian 12 becomes 13, and is not rebooted before the loader that the firmware starts is the new one",
        run: upgrade,
    },
];

const KERNEL: &str = "6.17.2-1-pve";
/// What a check of the firmware calls the copy of GRUB on the first disk.
const TWIN: &str = "EFI/BOOT/BOOTX64.EFI on /dev/vda2";
const STARTED_BY_TWIN: &str =
    "efibootmgr | grep \"^Boot$(efibootmgr | sed -n 's/^BootCurrent: //p')\" | grep -v debian";

/// A server, and the plays on it.
struct Rented<'a> {
    scene: &'a Scene<'a>,
    server: Server,
    variables: Value,
}

impl<'a> Rented<'a> {
    fn boot(scene: &'a Scene<'a>, make: Make) -> Result<Self> {
        scene.lab.down(false)?;
        let server = Server::boot(scene.project, scene.dir().join("server"), make)?;
        // It is a cluster of one.
        let mut variables = json!({"pve_maintenance_ignore": ["quorum-forecast"]});
        if make != Make::Bookworm {
            variables["pve_mirror"] = json!("file:/srv/mirror");
            variables["pve_mirror_key_checksum"] =
                json!(server.sh("sha256sum /srv/mirror/*.gpg | cut -c-64")?.trim());
            variables["pve_convert"] = json!(Server::node().name());
        }
        Ok(Self { scene, server, variables })
    }

    fn play(&self, playbook: &str, label: &str, more: &[&str]) -> Result<Run> {
        lab_nodes::log_progress(&format!("{playbook}: {label}"));
        // By its whole path, since the lab has no containers to compare with docs/security.md.
        let (project, log) = (self.scene.project, self.scene.dir().join(format!("{label}.log")));
        let play = Play::new(project, project.path(&format!("playbooks/{playbook}")), log);
        let more = more.iter().flat_map(|one| ["-e", one]);
        play.inventory(self.server.inventory()?).args(["-e", &self.variables.to_string()]).args(more).run()
    }

    /// An installation that fails with these words, and leaves the server on that kernel with the network that it had.
    fn goes_back(&self, label: &str, words: &str, is_on_proxmox_kernel: bool) -> Result<()> {
        let network = self.server.sh(STATE)?;
        failed(&self.play("provision.yml", label, &[])?, &[words])?;
        self.server.until_booted()?;
        same("Proxmox's kernel runs", &is_on_proxmox_kernel, &(self.kernel()? == KERNEL))?;
        same("the network", &network, &self.server.sh(STATE)?)
    }

    fn kernel(&self) -> Result<String> {
        Ok(self.server.sh("uname -r")?.trim().to_owned())
    }

    fn has_shown(&self, words: &str) -> Result<()> {
        ensure!(self.server.console()?.contains(words), "the console has not shown {words:?}");
        Ok(())
    }

    /// A shell line runs once, when Proxmox's kernel has been installed.
    fn spoil_kernel(&self, line: &str) -> Result<()> {
        let hook = "/etc/kernel/postinst.d/zzz-lab";
        self.server
            .sh(&format!("printf '#!/bin/sh -e\\nrm $0\\n{line}\\n' >{hook}; chmod +x {hook}"))
            .map(drop)
    }

    /// ifupdown2 does not come up at a boot without this manager, but runs that command.
    fn network_goes_back(&self, manager: &str, command: &str) -> Result<()> {
        let folder = "/etc/systemd/system/networking.service.d";
        let fault = format!(
            "ExecStartPre=/bin/sh -c \"test ! -L /etc/systemd/system/{manager}.service || {command}\""
        );
        self.server.sh(&format!("mkdir -p {folder}; printf '[Service]\\n{fault}\\n' >{folder}/lab.conf"))?;
        self.goes_back("no-network", "after booting with ifupdown2's network", true)?;
        self.server.sh(&format!("systemctl is-active {manager} && rm -r {folder}")).map(drop)
    }

    /// The playbook ends well, and so does the next boot.
    fn becomes_a_node(&self, playbook: &str, port: &str) -> Result<()> {
        says(&self.play(playbook, "installation", &[])?, true, &[])?;
        let network = self.server.sh(STATE)?;
        self.reboot()?;
        same("the kernel", &KERNEL, &self.kernel()?.as_str())?;
        same("the network after a reboot", &network, &self.server.sh(STATE)?)?;
        let route = format!("default via {} dev vmbr0", LINKS[0].gateway());
        ensure!(network.contains(&route), "the bridge has no gateway:\n{network}");
        self.holds(&[
            &format!("test -e /sys/class/net/vmbr0/brif/{port}"),
            &format!("test $(hostname) = {} && hostname -i | grep -qv ^127", Server::node()),
            &format!("grep -qx 'nameserver {}' /etc/resolv.conf", LINKS[0].gateway()),
            "! ls /boot/*amd64 && ! grep 'panic=\\|amd64' /boot/grub/grub.cfg && ! grub-editenv list | grep '=.'",
            "! pgrep 'dhcpcd|systemd-network|NetworkManager' && ! ls /etc/systemd/system/sddc-pve-undo*",
            "dpkg-query --show grub-common | grep -q pmx1",
        ])
    }

    fn reboot(&self) -> Result<()> {
        let boot = "cat /proc/sys/kernel/random/boot_id";
        let former = self.server.sh(&format!(
            "{boot}; systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 reboot"
        ))?;
        crate::wait::until_ok("the server has rebooted", || {
            ensure!(self.server.sh(boot)? != former, "it is still up");
            Ok(())
        })?;
        self.server.until_booted()
    }

    fn holds(&self, lines: &[&str]) -> Result<()> {
        lines.iter().try_for_each(|line| self.server.sh(line).map(drop))
    }
}

fn cloud(scene: &Scene<'_>) -> Result<()> {
    let rented = Rented::boot(scene, Make::Cloud)?;
    let has_both_cards = "test $(wc -w </sys/class/net/bond0/bonding/slaves) = 2";
    let file = "/etc/network/interfaces.d/50-cloud-init";
    let cuts = "post-up test ! -e /usr/share/ifupdown2 || ip address flush dev bond0";
    rented.holds(&[
        has_both_cards,
        &format!("grep -q bond-master {file} && sed -i '/^iface bond0 inet /a\\    {cuts}' {file}"),
    ])?;
    rented.goes_back("cut-off", "after the packages were installed", true)?;
    rented.becomes_a_node("deploy.yml", "bond0")?;
    rented.holds(&[has_both_cards, "cd /srv/mirror/pve && rm -r dists && mv dists-later dists"])?;
    says(&rented.play("update.yml", "update", &[])?, true, &[])?;
    same("the kernel", &"6.17.4-1-pve", &rented.kernel()?.as_str())?;
    rented.holds(&[
        has_both_cards,
        "dpkg-query --show grub-common | grep -q pmx2 && ! dpkg --status grub-pc && test -z \"$(dpkg --audit)\"",
    ])
}

fn uefi(scene: &Scene<'_>) -> Result<()> {
    let rented = Rented::boot(scene, Make::Netplan)?;
    rented.holds(&[STARTED_BY_TWIN])?;
    failed(&rented.play("provision.yml", "refused", &[])?, &["debian-efi", TWIN])?;
    rented.holds(&["test $(hostname) = rented && mount /dev/vda2 /mnt && rm -r /mnt/EFI && umount /mnt"])?;

    // Without that driver /boot/efi can't be mounted, and systemd starts no service.
    rented.spoil_kernel("mv /lib/modules/$1/kernel/fs/fat /root")?;
    rented.goes_back("emergency", "went back to Debian's kernel", false)?;
    rented.has_shown("emergency mode")?;
    rented.holds(&[&format!("mv /root/fat /lib/modules/{KERNEL}/kernel/fs")])?;

    rented.network_goes_back("systemd-networkd", "false")?;
    rented.becomes_a_node("provision.yml", "ens3")?;
    rented.holds(&[
        "grep -qx 1450 /sys/class/net/vmbr0/mtu",
        "ip route | grep '198.51.100.0/24 via .* dev vmbr0'",
    ])
}

fn bios(scene: &Scene<'_>) -> Result<()> {
    let rented = Rented::boot(scene, Make::NetworkManager)?;
    let (image, initramfs) = (format!("/boot/vmlinuz-{KERNEL}"), format!("/boot/initrd.img-{KERNEL}"));
    rented.spoil_kernel(&format!("cp {image} {initramfs} /root; truncate --size=0 {image}"))?;
    rented.goes_back("no-kernel", "did not start", false)?;
    rented.has_shown("premature end of file")?;

    rented.holds(&[&format!("cp /root/vmlinuz-* /boot; truncate --size=1K {initramfs}")])?;
    rented.goes_back("panic", "did not start", false)?;
    rented.has_shown("Kernel panic")?;
    rented.holds(&["cp /root/initrd.img-* /boot"])?;

    rented.network_goes_back("NetworkManager", "sleep infinity")?;
    rented.becomes_a_node("provision.yml", "ens3")
}

fn upgrade(scene: &Scene<'_>) -> Result<()> {
    let rented = Rented::boot(scene, Make::Bookworm)?;
    let network = rented.server.sh(STATE)?;
    says(&rented.play("site.yml", "site", &[])?, true, &[])?;
    says(&rented.play("upgrade.yml", "refused", &[])?, false, &["efi-loaders", TWIN])?;

    let accept = "pve_upgrade_accept=efi-loaders";
    let former = rented.kernel()?;
    says(
        &rented.play("upgrade.yml", "old-loader", &[accept])?,
        false,
        &["old-efi-loader", "do not reboot", TWIN],
    )?;
    same("the kernel", &former, &rented.kernel()?)?;
    rented.holds(&["mount /dev/vda2 /mnt && cp /boot/efi/EFI/debian/grubx64.efi /mnt/EFI/BOOT/BOOTX64.EFI && umount /mnt"])?;

    says(&rented.play("upgrade.yml", "upgrade", &[accept])?, true, &[])?;
    rented.server.until_booted()?;
    same("the kernel", &KERNEL, &rented.kernel()?.as_str())?;
    same("the network", &network, &rented.server.sh(STATE)?)?;
    rented.holds(&[
        STARTED_BY_TWIN,
        "grep -q ^13 /etc/debian_version && dpkg-query --show pve-manager | grep -q 9.1.10",
        "test -z \"$(dpkg --audit)\" && apt-get check && ! apt-get --simulate dist-upgrade | grep ^Inst",
        "udevadm info /sys/class/net/ens3 | grep -q LINK_FILE=.*50-sddc-pve-ens3",
        "corosync-quorumtool -s | grep -q 'Quorate: *Yes'",
    ])
}
