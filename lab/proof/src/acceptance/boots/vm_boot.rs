//! Scenarios that run provision.yml, update.yml and upgrade.yml on virtual machines with real firmware, GRUB and
//! kernels. After each injected fault, the machine must recover without any use of the console or the power switch.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::maintenance::major_upgrade::ensure_outcome;
use crate::acceptance::network::interfaces::PRINT_NETWORK;
use crate::acceptance::play::{Play, Run};
use crate::lab::{LINKS, Server, ServerKind};

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "boot-cloud",
        description: "a cloud image keeps its bond, recovers when a package breaks its network, and boots the kernel that its \
             first update installs",
        run: cloud,
    },
    Scenario {
        name: "boot-uefi",
        description: "a second EFI partition is refused; a netplan host recovers from an emergency shell and from a failing \
             network",
        run: uefi,
    },
    Scenario {
        name: "boot-bios",
        description: "a NetworkManager host recovers from a kernel that does not load, a kernel that panics, and a hang \
             during network startup",
        run: bios,
    },
    Scenario {
        name: "boot-upgrade",
        description: "Debian 12 is upgraded to 13, and is not rebooted until the firmware would start the new boot loader",
        run: upgrade,
    },
];

const KERNEL: &str = "6.17.2-1-pve";
/// How the firmware check refers to the copy of GRUB on the first disk.
const SECOND_LOADER: &str = "EFI/BOOT/BOOTX64.EFI on /dev/vda2";
const REPLACE_SECOND_LOADER: &str =
    "mount /dev/vda2 /mnt && cp /boot/efi/EFI/debian/grubx64.efi /mnt/EFI/BOOT/BOOTX64.EFI && umount /mnt";
const BOOTED_BY_SECOND_LOADER: &str =
    "efibootmgr | grep \"^Boot$(efibootmgr | sed -n 's/^BootCurrent: //p')\" | grep -v debian";

/// A virtual machine that imitates a rented server, and the variables for the playbooks that run on it.
struct RentedServer<'a> {
    ctx: &'a ScenarioContext<'a>,
    server: Server,
    variables: Value,
}

impl<'a> RentedServer<'a> {
    fn boot(ctx: &'a ScenarioContext<'a>, kind: ServerKind) -> Result<Self> {
        ctx.lab.down(false)?;
        let server = Server::boot(ctx.project, ctx.dir().join("server"), kind)?;
        // The server is a single-node cluster, so maintenance cannot preserve quorum.
        let mut variables = json!({"pve_maintenance_ignore": ["quorum-forecast"]});
        if kind != ServerKind::Bookworm {
            variables["pve_mirror"] = json!("file:/srv/mirror");
            variables["pve_mirror_key_checksum"] =
                json!(server.sh("sha256sum /srv/mirror/*.gpg | cut -c-64")?.trim());
            variables["pve_convert"] = json!(Server::node().name());
        }
        Ok(Self { ctx, server, variables })
    }

    fn play(&self, playbook: &str, label: &str, extra_vars: &[&str]) -> Result<Run> {
        lab_nodes::log_progress(&format!("{playbook}: {label}"));
        // The playbook is given by its absolute path, because the lab has no containers here to compare with
        // docs/security.md.
        let (project, log) = (self.ctx.project, self.ctx.dir().join(format!("{label}.log")));
        let play = Play::new(project, project.path(&format!("playbooks/{playbook}")), log);
        let extra_args = extra_vars.iter().flat_map(|variable| ["-e", variable]);
        play.inventory(self.server.inventory()?)
            .args(["-e", &self.variables.to_string()])
            .args(extra_args)
            .run()
    }

    /// Runs an installation that must fail with the given message, and verifies that the server comes back with the
    /// expected kernel and its previous network configuration.
    fn assert_rolls_back(&self, label: &str, text: &str, is_on_proxmox_kernel: bool) -> Result<()> {
        let network = self.server.sh(PRINT_NETWORK)?;
        ensure_failed(&self.play("provision.yml", label, &[])?, &[text])?;
        self.server.wait_until_booted()?;
        ensure_eq(
            "whether the Proxmox kernel is running",
            &is_on_proxmox_kernel,
            &(self.kernel()? == KERNEL),
        )?;
        ensure_eq("network state", &network, &self.server.sh(PRINT_NETWORK)?)
    }

    fn kernel(&self) -> Result<String> {
        Ok(self.server.sh("uname -r")?.trim().to_owned())
    }

    fn assert_console_shows(&self, text: &str) -> Result<()> {
        ensure!(self.server.console()?.contains(text), "the console output does not contain {text:?}");
        Ok(())
    }

    /// Installs a hook that runs a shell command once, after the Proxmox kernel has been installed.
    fn break_kernel_with(&self, command: &str) -> Result<()> {
        let hook = "/etc/kernel/postinst.d/zzz-lab";
        self.server
            .sh(&format!("printf '#!/bin/sh -e\\nrm $0\\n{command}\\n' >{hook}; chmod +x {hook}"))
            .map(drop)
    }

    /// Verifies that the network configuration is rolled back. When the server boots with `manager` disabled, `command`
    /// runs before ifupdown2 and prevents it from bringing the network up.
    fn assert_network_rolls_back(&self, manager: &str, command: &str) -> Result<()> {
        let directory = "/etc/systemd/system/networking.service.d";
        let fault = format!(
            "ExecStartPre=/bin/sh -c \"test ! -L /etc/systemd/system/{manager}.service || {command}\""
        );
        self.server
            .sh(&format!("mkdir -p {directory}; printf '[Service]\\n{fault}\\n' >{directory}/lab.conf"))?;
        self.assert_rolls_back("no-network", "after booting with the ifupdown2 network configuration", true)?;
        self.server.sh(&format!("systemctl is-active {manager} && rm -r {directory}")).map(drop)
    }

    /// Verifies that the playbook succeeds and that the server is a working node after the next boot.
    fn assert_installs(&self, playbook: &str, port: &str) -> Result<()> {
        ensure_outcome(&self.play(playbook, "installation", &[])?, true, &[])?;
        let network = self.server.sh(PRINT_NETWORK)?;
        self.reboot()?;
        ensure_eq("running kernel", &KERNEL, &self.kernel()?.as_str())?;
        ensure_eq("network state after a reboot", &network, &self.server.sh(PRINT_NETWORK)?)?;
        let route = format!("default via {} dev vmbr0", LINKS[0].gateway());
        ensure!(network.contains(&route), "there is no default route via the bridge:\n{network}");
        self.run_commands(&[
            &format!("test -e /sys/class/net/vmbr0/brif/{port}"),
            &format!("test $(hostname) = {} && hostname -i | grep -qv ^127", Server::node()),
            &format!("grep -qx 'nameserver {}' /etc/resolv.conf", LINKS[0].gateway()),
            "test ! -e /etc/grub.d/000_sddc_pve",
            "! ls /boot/*amd64 && ! grep 'panic=\\|amd64' /boot/grub/grub.cfg && ! grub-editenv list | grep '=.'",
            "! pgrep 'dhcpcd|systemd-network|NetworkManager' && ! ls /etc/systemd/system/sddc-pve-undo*",
            "dpkg-query --show grub-common | grep -q pmx1",
        ])
    }

    fn reboot(&self) -> Result<()> {
        let print_boot_id = "cat /proc/sys/kernel/random/boot_id";
        let previous = self.server.sh(&format!(
            "{print_boot_id}; systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 reboot"
        ))?;
        crate::wait::until_ok("the server has rebooted", || {
            ensure!(self.server.sh(print_boot_id)? != previous, "the boot ID has not changed yet");
            Ok(())
        })?;
        self.server.wait_until_booted()
    }

    fn run_commands(&self, commands: &[&str]) -> Result<()> {
        commands.iter().try_for_each(|command| self.server.sh(command).map(drop))
    }
}

fn cloud(ctx: &ScenarioContext<'_>) -> Result<()> {
    let server = RentedServer::boot(ctx, ServerKind::Cloud)?;
    let has_both_nics = "test $(wc -w </sys/class/net/bond0/bonding/slaves) = 2";
    let file = "/etc/network/interfaces.d/50-cloud-init";
    let flush_addresses = "post-up test ! -e /usr/share/ifupdown2 || ip address flush dev bond0";
    server.run_commands(&[
        has_both_nics,
        &format!(
            "grep -q bond-master {file} && sed -i '/^iface bond0 inet /a\\    {flush_addresses}' {file}"
        ),
    ])?;
    server.assert_rolls_back("cut-off", "after the packages were installed", true)?;
    server.assert_installs("deploy.yml", "bond0")?;
    server.run_commands(&[has_both_nics, "cd /srv/mirror/pve && rm -r dists && mv dists-later dists"])?;
    ensure_outcome(&server.play("update.yml", "update", &[])?, true, &[])?;
    ensure_eq("running kernel", &"6.17.4-1-pve", &server.kernel()?.as_str())?;
    server.run_commands(&[
        has_both_nics,
        "dpkg-query --show grub-common | grep -q pmx2 && ! dpkg --status grub-pc && test -z \"$(dpkg --audit)\"",
    ])
}

fn uefi(ctx: &ScenarioContext<'_>) -> Result<()> {
    let server = RentedServer::boot(ctx, ServerKind::Netplan)?;
    server.run_commands(&[BOOTED_BY_SECOND_LOADER])?;
    ensure_failed(&server.play("provision.yml", "refused", &[])?, &["debian-efi", SECOND_LOADER])?;
    server.run_commands(&[
        "test $(hostname) = rented && mount /dev/vda2 /mnt && rm -r /mnt/EFI && umount /mnt",
    ])?;

    // Without the FAT driver, /boot/efi cannot be mounted and systemd does not start any service.
    server.break_kernel_with("mv /lib/modules/$1/kernel/fs/fat /root")?;
    server.assert_rolls_back("emergency", "rolled back to the Debian kernel", false)?;
    server.assert_console_shows("emergency mode")?;
    server.run_commands(&[&format!("mv /root/fat /lib/modules/{KERNEL}/kernel/fs")])?;

    server.assert_network_rolls_back("systemd-networkd", "false")?;
    server.assert_installs("provision.yml", "ens3")?;
    server.run_commands(&[
        "grep -qx 1450 /sys/class/net/vmbr0/mtu",
        "ip route | grep '198.51.100.0/24 via .* dev vmbr0'",
    ])
}

fn bios(ctx: &ScenarioContext<'_>) -> Result<()> {
    let server = RentedServer::boot(ctx, ServerKind::NetworkManager)?;
    let (image, initramfs) = (format!("/boot/vmlinuz-{KERNEL}"), format!("/boot/initrd.img-{KERNEL}"));
    // These entries precede the kernels, and only GRUB itself can count them.
    server.run_commands(&[
        "printf 'menuentry %s {\\nhalt\\n}\\n' one two three >/boot/grub/own.cfg",
        "printf '#!/bin/sh\\necho source /boot/grub/own.cfg\\n' >/etc/grub.d/09_own && chmod +x /etc/grub.d/09_own",
        // Without this, the first of them would be the default once the installation is complete.
        "echo 'GRUB_DEFAULT=3' >/etc/default/grub.d/own.cfg",
    ])?;
    server.break_kernel_with(&format!("cp {image} {initramfs} /root; truncate --size=0 {image}"))?;
    server.assert_rolls_back("no-kernel", "failed to boot", false)?;
    server.assert_console_shows("premature end of file")?;

    server.run_commands(&[&format!("cp /root/vmlinuz-* /boot; truncate --size=1K {initramfs}")])?;
    server.assert_rolls_back("panic", "failed to boot", false)?;
    server.assert_console_shows("Kernel panic")?;
    server.run_commands(&["cp /root/initrd.img-* /boot"])?;

    server.assert_network_rolls_back("NetworkManager", "sleep infinity")?;
    server.assert_installs("provision.yml", "ens3")
}

fn upgrade(ctx: &ScenarioContext<'_>) -> Result<()> {
    let server = RentedServer::boot(ctx, ServerKind::Bookworm)?;
    let network = server.server.sh(PRINT_NETWORK)?;
    ensure_outcome(&server.play("site.yml", "site", &[])?, true, &[])?;

    let accept = "pve_upgrade_accept=efi-loaders";
    let previous = server.kernel()?;
    ensure_outcome(
        &server.play("upgrade.yml", "old-loader", &[accept])?,
        false,
        &["old-efi-loader", "do not reboot this node", SECOND_LOADER],
    )?;
    ensure_eq("running kernel", &previous, &server.kernel()?)?;
    server.run_commands(&[REPLACE_SECOND_LOADER])?;

    ensure_outcome(&server.play("upgrade.yml", "upgrade", &[accept])?, true, &[])?;
    server.server.wait_until_booted()?;
    ensure_eq("running kernel", &KERNEL, &server.kernel()?.as_str())?;
    ensure_eq("network state", &network, &server.server.sh(PRINT_NETWORK)?)?;
    server.run_commands(&[
        BOOTED_BY_SECOND_LOADER,
        "grep -q ^13 /etc/debian_version && dpkg-query --show pve-manager | grep -q 9.1.10",
        "test -z \"$(dpkg --audit)\" && apt-get check && ! apt-get --simulate dist-upgrade | grep ^Inst",
        "udevadm info /sys/class/net/ens3 | grep -q LINK_FILE=.*50-sddc-pve-ens3",
        "corosync-quorumtool -s | grep -q 'Quorate: *Yes'",
    ])?;

    // This is the state after an update of GRUB that also requires a reboot.
    server.run_commands(&[
        "mount /dev/vda2 /mnt && echo old >>/mnt/EFI/BOOT/BOOTX64.EFI && umount /mnt",
        "touch /boot/grub/x86_64-efi/core.efi /run/reboot-required",
    ])?;
    ensure_failed(&server.play("update.yml", "old-copy", &[])?, &["but not rebooted", SECOND_LOADER])?;
    server.run_commands(&["test -e /run/reboot-required"])
}
