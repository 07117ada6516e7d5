//! Scenarios in which zfs.yml replaces disks, on a virtual machine with real OpenZFS, firmware and boot loaders.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::acceptance::Scenario;
use crate::acceptance::ceph::disk;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::play::{Play, Run};
use crate::acceptance::preparation::recommended_commands::typed_by;
use crate::earlier_release::RELEASE_1_3;
use crate::lab::{Boot, Machine, Node};
use crate::wait;
use lab_nodes::image::Kind;
use xtask::command::Cmd;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "zfs-replace",
        description: "zfs.yml replaces a missing and a working disk of a RAID-Z while it is written to, and releases the spare",
        run: data_pool,
    },
    Scenario {
        name: "zfs-boot-disk",
        description: "zfs.yml replaces a disk of the root pool, also across a power failure, and BIOS and UEFI boot from the new disk",
        run: boot_disks,
    },
    Scenario {
        name: "upgrade-1-3-pool",
        description: "a pool and its storage that 1.3.0 created stay as they are, and a disk of that pool can be replaced",
        run: earlier_pool,
    },
];

const PAUSE: &str = "/sys/module/zfs/parameters/zfs_scan_suspend_progress";

/// The machine, and the playbooks that run against it.
struct Subject<'a> {
    ctx: &'a ScenarioContext<'a>,
    machine: Machine,
    inventory: PathBuf,
}

fn by_id(number: u8) -> String {
    disk(Node::first(1)[0], number)
}

fn ensure_shown(run: &Run, texts: &[&str]) -> Result<()> {
    let output = run.output.split_whitespace().collect::<Vec<_>>().join(" ").replace("\\\"", "\"");
    texts.iter().try_for_each(|text| {
        output.contains(text).then_some(()).with_context(|| format!("{text:?} is not in {output}"))
    })
}

/// Returns the option that a playbook has advised for a variable.
fn advised(run: &Run, variable: &str) -> Result<String> {
    let option = run
        .output
        .split([' ', '\n', ')', '"', ';', ','])
        .find(|word| word.starts_with(&format!("{variable}=")));
    Ok(format!("-e{}", option.with_context(|| format!("{variable} is not advised: {}", run.output))?))
}

/// Runs a playbook while `action` runs.
fn run_beside(play: Play<'_>, action: impl FnOnce() -> Result<()>) -> Result<Run> {
    std::thread::scope(|scope| {
        let run = scope.spawn(move || play.concurrent().run());
        action()?;
        run.join().map_err(|_| anyhow::anyhow!("the playbook's thread has panicked"))?
    })
}

impl<'a> Subject<'a> {
    fn boot(ctx: &'a ScenarioContext<'a>, disks: u8) -> Result<Self> {
        let machine = Machine::boot(ctx.project, ctx.dir().join("machine"), Kind::ZfsVirtualMachine, disks)?;
        let subject = Self { ctx, inventory: machine.inventory()?, machine };
        subject.play("site.yml", "form").succeed()?;
        Ok(subject)
    }

    fn play(&self, playbook: &str, label: &str) -> Play<'a> {
        self.ctx.play(playbook, label).inventory(self.inventory.clone())
    }

    fn replace(&self, label: &str, old: u8, new: u8) -> Play<'a> {
        let options =
            [format!("-epve_zfs_replace=pve1:{}", by_id(old)), format!("-epve_zfs_new_disk={}", by_id(new))];
        self.play("zfs.yml", label).args(options)
    }

    /// Copies a script of `lab/proof/zfs` to the machine, and runs these commands after it.
    fn run_script(&self, name: &str, commands: &str) -> Result<String> {
        self.machine.upload(&self.ctx.project.path("lab/proof/zfs"), name, "/root")?;
        self.machine.sh(&format!("bash -c '. /root/{name}; {commands}'"))
    }

    fn ensure_silent(&self, label: &str) -> Result<()> {
        // On a busy host, the emulated CPU can be too slow for the timeouts of other checks.
        let output = wait::until_ok("check succeeds", || self.play("check.yml", label).succeed())?.output;
        ensure!(!output.contains("[zfs-"), "check has a finding about ZFS: {output}");
        Ok(())
    }

    /// Follows the advice of `check` and then of the preview, and returns the options that replace the failed disk.
    fn follow_advice(&self, label: &str, old: u8) -> Result<[String; 2]> {
        // A spare may be resilvered more than once, and meanwhile the advice is to wait.
        let check = wait::until_ok("no resilver is running", || {
            let check = self.play("check.yml", &format!("{label}-check")).run()?;
            ensure!(!check.output.contains("zfs-resilver"), "{}", check.output);
            Ok(check)
        })?;
        ensure_failed(&check, &["is DEGRADED"])?;
        ensure_shown(&check, &[&format!("(serial number pve1-disk{old})")])?;
        ensure!(!check.output.contains("zfs-boot"), "the missing disk is reported twice: {}", check.output);
        let option = advised(&check, "pve_zfs_replace")?;
        let preview =
            self.play("zfs.yml", &format!("{label}-preview")).args([&option, "--check"]).succeed()?;
        Ok([option, advised(&preview, "pve_zfs_new_disk")?])
    }

    /// Boots from nothing but disk 3.
    fn boot_from_new_disk(&mut self, has_uefi: bool, empty_disks: &[u8]) -> Result<()> {
        let state =
            self.machine.sh("zpool list -H -o health rpool; wc -l </etc/kernel/proxmox-boot-uuids")?;
        ensure_eq("the pool's state and the number of registered partitions", "ONLINE\n2\n", &state)?;
        self.machine.power_cycle(&Boot {
            has_uefi,
            is_from_disk: true,
            disks: &[&[3], empty_disks].concat(),
        })?;
        ensure_eq("the root file system", "rpool/ROOT/pve-1\n", &self.machine.sh("findmnt -no SOURCE /")?)
    }

    /// Installs the system on the disks 1 and 2, and saves both disks once for each boot mode.
    fn install(&mut self, modes: &[&str]) -> Result<()> {
        self.machine.sh("sync")?;
        self.machine.power_cycle(&Boot { has_uefi: true, is_from_disk: false, disks: &[1, 2] })?;
        match env::var_os("SDDC_PVE_BOOT_TOOL") {
            Some(package) => {
                self.machine.sh("mv /usr/sbin/grub-install /usr/sbin/grub-install.real")?;
                self.machine.upload(Path::new(&package), ".", "/")?;
            }
            None => self.machine.upload(
                &self.ctx.project.path("lab/proof/zfs"),
                "proxmox-boot-tool",
                "/usr/sbin",
            )?,
        }
        self.run_script("install.sh", &format!("install_system \"{}\"", Machine::kernel_options()))?;
        for mode in modes {
            self.run_script("install.sh", &format!("make_bootable {mode}"))?;
            for number in [1, 2] {
                let image = self.machine.disk_image(number);
                Cmd::new("cp").arg("--sparse=always").arg(&image).arg(image.with_extension(mode)).read()?;
            }
        }
        Ok(())
    }

    /// Boots an installation with these of its disks. Disk 3 is empty again.
    fn boot_installation(&mut self, mode: &str, disks: &[u8]) -> Result<()> {
        self.machine.power_off();
        for image in [1, 2].map(|number| self.machine.disk_image(number)) {
            fs::rename(image.with_extension(mode), &image)?;
        }
        fs::File::create(self.machine.disk_image(3))?;
        self.machine.power_cycle(&Boot { has_uefi: mode != "bios", is_from_disk: true, disks })
    }
}

fn boot_disks(ctx: &ScenarioContext<'_>) -> Result<()> {
    let mut subject = Subject::boot(ctx, 0)?;
    subject.install(&["bios", "systemd-boot", "grub"])?;
    missing_disk_with_bios(&mut subject)?;
    power_failure_with_systemd_boot(&mut subject)?;
    working_disk_with_efi_grub(&mut subject)
}

fn missing_disk_with_bios(subject: &mut Subject<'_>) -> Result<()> {
    subject.boot_installation("bios", &[2, 3])?;
    let options = subject.follow_advice("bios", 1)?;
    let other_partition = format!("sha256sum {}-part2", by_id(2));
    let before = subject.machine.sh(&other_partition)?;
    let run = subject.play("zfs.yml", "bios").args(options.clone()).succeed()?;
    ensure_shown(
        &run,
        &["make the new disk bootable (GRUB with legacy BIOS)", "unregister the EFI partition"],
    )?;
    ensure_eq("the EFI partition of the other disk", &before, &subject.machine.sh(&other_partition)?)?;
    let guids = subject.machine.sh("lsblk -no PARTUUID | grep . | sort | uniq -u | wc -l")?;
    ensure_eq("the number of distinct partition GUIDs", "6\n", &guids)?;
    ensure_eq(
        "changes in the second run",
        &Vec::new(),
        &subject.play("zfs.yml", "bios-again").args(options).succeed()?.changed,
    )?;
    subject.ensure_silent("bios-healthy")?;
    subject.boot_from_new_disk(false, &[])
}

fn power_failure_with_systemd_boot(subject: &mut Subject<'_>) -> Result<()> {
    subject.boot_installation("systemd-boot", &[2, 3])?;
    subject.machine.sh(&format!("echo 1 >{PAUSE}"))?;
    let play = subject.replace("interrupted", 1, 3);
    let interrupted = run_beside(play, || {
        // The loader is on the new disk, but not yet the kernel.
        let waited = subject.machine.sh(
            "timeout 500 sh -c 'until pgrep -x bootctl; do sleep 0.2; done' && (pidwait -x bootctl || true)",
        );
        subject.machine.power_off();
        waited.map(drop)
    })?;
    ensure!(!interrupted.is_success, "the playbook has finished before the power failed");
    subject.machine.power_cycle(&Boot { has_uefi: true, is_from_disk: true, disks: &[2, 3] })?;
    let run = subject.replace("continued", 1, 3).succeed()?;
    ensure_shown(
        &run,
        &["was interrupted: it was finished first", "make the new disk bootable (systemd-boot with UEFI)"],
    )?;
    // ZFS may count checksum errors on a disk whose resilver was interrupted. A scrub must find none.
    subject.machine.sh("zpool clear rpool && zpool scrub -w rpool")?;
    subject.ensure_silent("uefi-healthy")?;

    // A kernel that no hook has copied to the EFI partitions.
    subject.machine.sh("echo kernel | tee /boot/vmlinuz-9.9.9-1-pve >/boot/initrd.img-9.9.9-1-pve; rm /etc/apt/sources.list.d/*")?;
    ensure_failed(&subject.play("check.yml", "no-kernel").run()?, &["no disk can boot the node"])?;
    let boot_id = "cat /proc/sys/kernel/random/boot_id";
    let before = subject.machine.sh(boot_id)?;
    let update =
        subject.play("update.yml", "no-kernel-update").args(["-epve_ignore_checks=quorum-forecast"]).run()?;
    ensure_failed(&update, &["not rebooted, because no disk can boot kernel 9.9.9-1-pve"])?;
    ensure_eq("the boot ID", &before, &subject.machine.sh(boot_id)?)?;
    subject.boot_from_new_disk(true, &[])
}

fn working_disk_with_efi_grub(subject: &mut Subject<'_>) -> Result<()> {
    subject.boot_installation("grub", &[1, 2, 3])?;
    let run = subject.replace("grub", 1, 3).succeed()?;
    ensure_shown(
        &run,
        &["(GRUB with UEFI)", "Remove the old disk (serial number pve1-disk1) before the next reboot"],
    )?;
    subject.boot_from_new_disk(true, &[4, 5])?;
    typed_by(subject.ctx, "boot", |command| subject.machine.sh(command))
}

fn data_pool(ctx: &ScenarioContext<'_>) -> Result<()> {
    let subject = Subject::boot(ctx, 6)?;
    let (machine, stage) = (&subject.machine, |commands: &str| subject.run_script("states.sh", commands));
    let variables =
        json!({"pve_zfs_raid": "raidz", "pve_zfs_disks": {"pve1": [by_id(1), by_id(2), by_id(3)]}})
            .to_string();
    subject.play("zfs.yml", "create").args(["-e", &variables]).succeed()?;
    stage("start_writing; lose_disk_to_spare 2 6")?;
    machine.sh(&format!("echo data >{}", by_id(5)))?;

    let options = subject.follow_advice("missing", 2)?;
    ensure_failed(&subject.replace("not-empty", 2, 5).run()?, &["disk5 is not empty"])?;
    ensure_failed(&subject.replace("member", 2, 1).run()?, &["disk1 is not empty: it is in use"])?;
    machine.sh(&format!("echo 1 >{PAUSE}; dd if=/dev/zero of={} count=1 status=none", by_id(5)))?;
    let replace = |label: &str| subject.play("zfs.yml", label).args(options.clone()).args(["-e", &variables]);
    let started = replace("no-wait").args(["-epve_zfs_wait=false"]).succeed()?;
    let line = format!("change \"- {}\" to \"- {}\"", by_id(2), by_id(4));
    ensure_shown(
        &started,
        &["ZFS pool tank is resilvering (0.00% done", &line, "run the same command again"],
    )?;
    ensure_failed(
        &subject.replace("second", 3, 5).run()?,
        &["is replacing a disk of the same group already"],
    )?;
    let (waiting, log) = (replace("wait"), ctx.dir().join("wait.log"));
    let finished = run_beside(waiting, || {
        let shows_progress =
            || fs::read_to_string(&log).is_ok_and(|text| text.contains("The resilver continues if you stop"));
        wait::until_ok("the playbook waits for the resilver", || {
            shows_progress().then_some(()).context("it shows no progress")
        })?;
        machine.sh(&format!("echo 0 >{PAUSE}")).map(drop)
    })?;
    ensure_shown(&finished, &["disk4 has replaced virtio-pve1-disk2 in pool tank"])?;
    machine.sh("zpool status tank | grep -q 'disk6 *AVAIL'")?;

    // The module's example replaces a disk that works.
    let example = super::example(ctx, "pve_zfs_replace", &[("S2", "S3"), ("S4", "S5")])?
        .inventory(subject.inventory.clone());
    ensure!(!example.succeed()?.changed.is_empty(), "the example has changed nothing");
    ensure_eq("changes in the second run", &Vec::new(), &subject.replace("again", 3, 5).succeed()?.changed)?;
    subject.ensure_silent("healthy")?;
    stage("compare_without_disk 1").map(drop)
}

fn earlier_pool(ctx: &ScenarioContext<'_>) -> Result<()> {
    let variables = json!({"pve_zfs_disks": {"pve1": [by_id(1), by_id(2)]}}).to_string();
    let create = Play::of_release(ctx, RELEASE_1_3, "zfs")?.args(["-e", &variables]);
    let subject = Subject::boot(ctx, 3)?;
    create.inventory(subject.inventory.clone()).succeed()?;
    let again = subject.play("zfs.yml", "again").args(["-e", &variables]).succeed()?;
    ensure_eq("changes to the pool of 1.3.0", &Vec::new(), &again.changed)?;
    // As for Ceph, the inventory may name the new disk.
    let edited = variables.replace("disk2", "disk3");
    subject
        .play("deploy.yml", "replace")
        .args(["-e", &edited, "-epve_zfs_replace=pve1:virtio-pve1-disk2"])
        .succeed()?;
    subject.machine.sh("zpool status tank | grep -q 'disk3 *ONLINE'")?;
    subject.ensure_silent("healthy")
}
