//! Tests of a node's upgrade from the pre-checks to completion, with a fake APT that behaves like the real one.

use fake::fixtures::killed_at;
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use host::{Cmd, Output};
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::pve_upgrade_info;

const LIST: &str = "/etc/apt/sources.list";
const OLD_SOURCES: &str = "deb http://download.proxmox.com/debian/pve bookworm pve-no-subscription\n";
const SHIPPED_SOURCE: &str = "/etc/apt/sources.list.d/pve-enterprise.sources";
const CHANGES: &str = "Inst pve-manager [8.4.14] (9.1.10 P [all])\nInst proxmox-ve [8.4.0] (9.1.0 P [all])\nInst base-files [12.4] (13.8 D [all])\n";

fn install(machine: &Machine, [manager, meta, base]: [&str; 3]) {
    let packages = [("pve-manager", manager), ("proxmox-ve", meta), ("base-files", base)];
    let entry =
        |(name, version)| format!("Package: {name}\nStatus: install ok installed\nVersion: {version}\n\n");
    machine.write("/var/lib/dpkg/status", packages.map(entry).concat() + &machine.read("/others"));
}

/// Installs Proxmox VE 8.4 and these additional packages.
fn with_packages(fake: &Fake, names: &[&str]) {
    let entry = |name| format!("Package: {name}\nStatus: install ok installed\nVersion: 1\n\n");
    fake.write("/others", names.iter().map(entry).collect::<String>());
    install(&fake.machine(), ["8.4.14", "8.4.0", "12.4"]);
}

/// The fake APT. It fails if its command line contains the text in `/fails`, and also simulates the changes listed in
/// `/more`.
fn apt(machine: &mut Machine, cmd: &Cmd) -> Output {
    let (line, failure_trigger) = (cmd.line(), machine.read("/fails"));
    if !failure_trigger.is_empty() && line.contains(&failure_trigger) {
        return Output {
            code: Some(100),
            stderr: "E: No space left on device\n".into(),
            ..Output::default()
        };
    }
    let is_available = line.contains("rehearsal") || machine.read(LIST).contains("trixie");
    let is_old = machine.read("/var/lib/dpkg/status").contains("8.4.14");
    if line.contains("--yes --fix-broken") && is_available {
        install(machine, ["9.1.10", "9.1.0", "13.8"]);
        machine.write(
            SHIPPED_SOURCE,
            "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\n",
        );
        machine.write("/boot/vmlinuz-6.17.2-1-pve", "");
    }
    let lists_changes = line.contains("--simulate") && is_available && is_old;
    let stdout = if lists_changes { machine.read("/more") + CHANGES } else { String::new() };
    Output { code: Some(0), stdout, ..Output::default() }
}

/// Returns a member that runs Proxmox VE 8.4 and is out of service.
fn member() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    with_packages(&fake, &[]);
    std::fs::remove_dir_all(fake.path("/etc/apt/sources.list.d")).unwrap();
    for (path, text) in [
        (LIST, OLD_SOURCES),
        ("/fails", ""),
        ("/more", ""),
        ("/boot/initrd.img-6.17.2-1-pve", ""),
        ("/etc/pve/priv/sddc-pve/maintenance/pve3.json", "{}"),
    ] {
        fake.write(path, text);
    }
    fake.on(|machine, cmd| {
        ["env", "apt-get", "dpkg"].contains(&&*cmd.program).then(|| Ok(apt(machine, cmd)))
    });
    for line in ["pve8to9", "pve8to9 --full"] {
        fake.answer(line, 0, "WARN: dkms modules found\nWARNINGS: 1\nFAILURES: 0\n");
    }
    fake.answer("ip -json -details address", 0, "[]");
    fake.answer("sshd -t", 0, "");
    fake
}

fn call(fake: &Fake, state: &str) -> Map<String, Value> {
    fields(run_module(
        run,
        &fake.node(),
        &invocation(&MODULE, json!({"cluster_name": "oracle", "to": 9, "state": state})),
    ))
}

fn assert_fails(result: &Map<String, Value>, fragment: &str) {
    assert!(
        result.contains_key("failed") && result["msg"].as_str().unwrap().contains(fragment),
        "{result:?}"
    );
}

/// Returns the IDs of the findings that block the upgrade.
fn findings(fake: &Fake, accept: &[&str]) -> Vec<String> {
    let args = json!({"cluster_name": "oracle", "to": 9, "accept": accept});
    let result =
        fields(run_module(pve_upgrade_info::run, &fake.node(), &invocation(&pve_upgrade_info::MODULE, args)));
    let Some(checks) = result.get("checks") else { return vec![result["msg"].to_string()] };
    let parsed: Vec<formats::finding::Finding> = serde_json::from_value(checks.clone()).unwrap();
    parsed.into_iter().filter(|finding| finding.is_fatal()).map(|finding| finding.id).collect()
}

#[test]
fn all_findings_are_reported_together_and_only_mandatory_ones_cannot_be_accepted() {
    let fake = member();
    assert_eq!(findings(&fake, &[]), ["kernel-modules"]);
    fake.write("/more", "Remv corosync [3.1.9]\n");
    fake.write("/etc/apt/sources.list.d/vendor.list", "deb http://vendor.example bookworm main\n");
    fake.write("/etc/network/interfaces.new", "auto vmbr9\n");
    fake.write("/boot/vmlinuz-6.8.12-1-pve", "");
    fake.write("/etc/kernel/proxmox-boot-pin", "6.8.12-1-pve\n");
    fake.answer(
        "df --portability --block-size=1024 -- /boot",
        0,
        "head\n/dev/md0 498000 400000 61440 87% /boot\n",
    );
    let all_ids =
        ["space", "third-party-sources", "new-packages", "kernel", "network-at-boot", "kernel-modules"];
    assert_eq!(findings(&fake, &[]), all_ids);
    assert_eq!(findings(&fake, &all_ids), ["new-packages"]);
    assert!(findings(&fake, &["spcae"])[0].contains("there is no check"));
    assert_eq!(fake.machine().read(LIST), OLD_SOURCES);
}

#[test]
fn node_is_upgraded_once_and_is_finished_only_after_its_reboot() {
    let fake = member();
    let mut check_mode_call = invocation(&MODULE, json!({"cluster_name": "oracle", "to": 9}));
    check_mode_call.check_mode = true;
    assert_eq!(fields(run_module(run, &fake.node(), &check_mode_call))["changed"], true);
    assert_eq!(call(&fake, "resumed")["changed"], false);
    assert_eq!(fake.machine().read(LIST), OLD_SOURCES);

    let result = call(&fake, "present");
    assert_eq!(
        (result.get("changed"), result.get("stage")),
        (Some(&json!(true)), Some(&json!("installed"))),
        "{result:?}"
    );
    assert!(fake.machine().read(SHIPPED_SOURCE).starts_with("Enabled: no\n"));
    assert_eq!(call(&fake, "present")["changed"], false);
    assert_fails(&call(&fake, "finished"), "is not finished");

    std::fs::remove_dir_all(fake.path("/run/sddc-pve")).unwrap();
    assert_eq!(call(&fake, "resumed")["stage"], "rebooted");
    let closed = call(&fake, "finished");
    assert_eq!((&closed["stage"], &closed["left"]), (&Value::Null, &json!(["pve8to9: dkms modules found"])));
    assert_eq!(call(&fake, "present")["changed"], false);
}

#[test]
fn node_in_service_or_in_another_cluster_is_refused() {
    let fake = member();
    let other = invocation(&MODULE, json!({"cluster_name": "other", "to": 9}));
    assert_fails(&fields(run_module(run, &fake.node(), &other)), "not in \"other\"");
    std::fs::remove_file(fake.path("/etc/pve/priv/sddc-pve/maintenance/pve3.json")).unwrap();
    assert_fails(&call(&fake, "present"), "pve3 is in service");
    assert_eq!(fake.machine().read(LIST), OLD_SOURCES);
}

#[test]
fn failure_before_the_point_of_no_return_restores_the_sources() {
    for (path, text, fragment) in [
        ("/fails", "--download-only", "No space left"),
        ("/more", "Remv corosync [3]\n", "APT would remove corosync"),
    ] {
        let fake = member();
        fake.write(path, text);
        assert_fails(&call(&fake, "present"), fragment);
        assert_eq!(fake.machine().read(LIST), OLD_SOURCES);
        assert_eq!(call(&fake, "resumed")["stage"], Value::Null);
    }
}

#[test]
fn later_failure_is_resumed_and_the_reboot_waits_until_the_node_can_boot() {
    let fake = member();
    fake.write("/fails", "--yes --fix-broken");
    assert_fails(&call(&fake, "present"), "do not reboot this node");
    assert!(
        fake.machine().read(LIST).contains("trixie")
            && upgrade::ensure_not_in_progress(&fake.node()).is_err()
    );
    fake.write("/fails", "");
    std::fs::remove_file(fake.path("/boot/initrd.img-6.17.2-1-pve")).unwrap();
    assert_fails(&call(&fake, "resumed"), "has no initramfs");
    fake.write("/boot/initrd.img-6.17.2-1-pve", "");
    assert_eq!(call(&fake, "resumed")["stage"], "installed");
}

#[test]
fn rerun_completes_the_upgrade_after_a_kill_at_any_command() {
    for kill_point in 1.. {
        let (fake, request) = (member(), invocation(&MODULE, json!({"cluster_name": "oracle", "to": 9})));
        if killed_at(&fake, kill_point, |node| run_module(run, node, &request)).is_some() {
            assert!(kill_point > 8, "{kill_point}");
            break;
        }
        // The role begins with this call. Afterwards the node is either upgraded, or has its old package sources.
        let resumed = call(&fake, "resumed");
        match resumed.get("stage").map(Value::as_str) {
            Some(Some("installed")) => {}
            Some(None) => assert_eq!(fake.machine().read(LIST), OLD_SOURCES, "killed at {kill_point}"),
            _ => panic!("killed at {kill_point}: {resumed:?}"),
        }
        let result = call(&fake, "present");
        assert_eq!(result.get("stage"), Some(&json!("installed")), "killed at {kill_point}: {result:?}");
        assert_eq!(fake.machine().read(LIST), OLD_SOURCES.replace("bookworm", "trixie"));
        assert!(fake.machine().read(SHIPPED_SOURCE).starts_with("Enabled: no\n"), "killed at {kill_point}");
    }
}

#[test]
fn upgrade_is_complete_when_ha_groups_have_been_converted_to_rules() {
    let fake = member();
    fake.write(ha::GROUPS_FILE, "group: left\n\tnodes pve1\n");
    // Without HA resources, no manager is active to convert the groups.
    assert_eq!(call(&fake, "complete")["changed"], false);
    fake.write(ha::RESOURCES_FILE, "ct: 100\n\tgroup left\n");
    let args = json!({"cluster_name": "oracle", "to": 9, "state": "complete", "timeout": 10});
    assert_fails(
        &fields(run_module(run, &fake.node(), &invocation(&MODULE, args))),
        "groups.cfg still contains 1 group(s)",
    );
}

fn resumed(fake: &Fake, accept: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "to": 9, "state": "resumed", "accept": [accept]});
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

const CORE: &str = "/boot/grub/x86_64-efi/core.efi";
const LOADER: &str = "/boot/efi/EFI/proxmox/grubx64.efi";

/// Returns a member that boots with UEFI from sda1. sdb1 is a second EFI partition whose boot loader has the content of
/// `/twin`. sdc1 is a RAID member, and zd0p1 belongs to a guest.
fn with_two_efi_partitions() -> Fake {
    let fake = member();
    fake.write("/sys/firmware/efi/fw_platform_size", "64");
    [CORE, LOADER, "/twin"].iter().for_each(|path| fake.write(path, "grub_mod_init 2.06"));
    fake.write("/boot/efi/EFI/BOOT/BOOTX64.EFI", "shim");
    let partitions = [
        ("sda1", "vfat", Some("/boot/efi")),
        ("sdb1", "vfat", None),
        ("sdc1", "linux_raid_member", None),
        ("zd0p1", "vfat", None),
    ]
    .map(|(name, kind, mount_point)| {
        json!({"path": format!("/dev/{name}"), "parttype": "c12a7328-f81f-11d2-ba4b-00a0c93ec93b", "fstype": kind, "mountpoints": [mount_point]})
    });
    fake.on(move |machine, cmd| {
        let mut stdout = String::new();
        match (cmd.program.as_str(), &cmd.args[..]) {
            ("lsblk", _) => stdout = json!({"blockdevices": partitions}).to_string(),
            ("mount", [.., device, mount_point]) => {
                assert_eq!(device, "/dev/sdb1");
                machine.write(&format!("{mount_point}/EFI/BOOT/BOOTX64.EFI"), machine.read("/twin"));
            }
            ("umount", [mount_point]) => {
                drop(std::fs::remove_dir_all(machine.path(&format!("{mount_point}/EFI"))))
            }
            _ => return None,
        }
        Some(Ok(Output { code: Some(0), stdout, ..Output::default() }))
    });
    fake
}

#[test]
fn grub_on_an_efi_partition_that_is_never_updated_blocks_the_upgrade() {
    let fake = with_two_efi_partitions();
    assert_eq!(findings(&fake, &["kernel-modules"]), ["efi-loaders"]);
    fake.write("/twin", "another system's loader");
    assert_eq!(findings(&fake, &["kernel-modules"]), [""; 0]);
    fake.write("/twin", "grub_mod_init 2.06");
    fake.write("/etc/kernel/proxmox-boot-uuids", "AB12-CD34\n");
    assert_eq!(findings(&fake, &["kernel-modules"]), [""; 0]);
}

#[test]
fn reboot_is_blocked_while_the_firmware_may_start_an_old_grub() {
    let fake = with_two_efi_partitions();
    fake.write(CORE, "grub_mod_init 2.12");
    assert_fails(&call(&fake, "present"), LOADER);
    fake.write(LOADER, "grub_mod_init 2.12");
    assert_fails(&resumed(&fake, "efi-loaders"), "EFI/BOOT/BOOTX64.EFI on /dev/sdb1");
    fake.write("/usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed", "grub_mod_init 2.12 signed");
    fake.write("/twin", "grub_mod_init 2.12 signed");
    assert_eq!(call(&fake, "resumed")["stage"], "installed");

    let fake = with_two_efi_partitions();
    fake.write("/twin", "grub_mod_init of another system");
    assert_fails(&call(&fake, "present"), "[ERROR old-efi-loader]");
    assert_eq!(resumed(&fake, "old-efi-loader")["stage"], "installed");
    assert_eq!(findings(&member(), &["kernel-modules", "old-efi-loader"]), [""; 0]);
}

#[test]
fn reboot_is_blocked_while_the_checklist_fails_to_run() {
    let fake = member();
    fake.answer("pve8to9", 2, "Can't locate PVE/Storage.pm");
    assert_fails(&call(&fake, "present"), "[ERROR checklist]");
    let accepted = resumed(&fake, "checklist");
    assert_eq!(accepted["stage"], "installed");
    assert!(accepted["warnings"].to_string().contains("pve8to9 did not run to completion"), "{accepted:?}");
}

#[test]
fn missing_boot_disk_blocks_the_upgrade_if_the_grub_package_would_prompt_for_it() {
    let fake = member();
    with_packages(&fake, &["grub-pc"]);
    fake.write("/boot/grub/i386-pc/core.img", "");
    fake.write("/dev/disk/by-id/ata-A", "");
    let blocking_ids = || findings(&fake, &["kernel-modules"]);
    assert_eq!(blocking_ids(), [""; 0], "without debconf");
    for (disks, is_empty_allowed, is_refused) in [
        ("/dev/disk/by-id/ata-A", false, false),
        ("/dev/disk/by-id/ata-A, /dev/disk/by-id/ata-B", true, true),
        ("", true, false),
        ("", false, true),
    ] {
        let debconf_output = format!(
            "* grub-pc/install_devices: {disks}\n  grub-pc/install_devices_empty: {is_empty_allowed}\n"
        );
        fake.answer("debconf-show grub-pc", 0, &debconf_output);
        assert_eq!(blocking_ids() == ["grub-disks"], is_refused, "{debconf_output}");
    }
    std::fs::remove_file(fake.path("/boot/grub/i386-pc/core.img")).unwrap();
    assert_eq!(blocking_ids(), [""; 0], "GRUB for BIOS is not installed on any disk");
}

/// Returns a node that uses proxmox-boot-tool. Its checklist fails as long as the package systemd-boot is installed.
fn with_systemd_boot(is_efi_mounted: bool) -> Fake {
    let fake = member();
    with_packages(&fake, &["systemd-boot", "systemd-boot-efi", "systemd-boot-tools"]);
    fake.write("/etc/kernel/proxmox-boot-uuids", "AB12-CD34\n");
    fake.answer("proxmox-boot-tool refresh", 0, "");
    fake.on(|_, cmd| {
        let stdout = r#"{"blockdevices": []}"#.to_owned();
        (cmd.program == "lsblk").then(|| Ok(Output { code: Some(0), stdout, ..Output::default() }))
    });
    fake.answer("bootctl --print-esp-path", i32::from(!is_efi_mounted), "");
    fake.answer("apt-mark manual systemd-boot-efi systemd-boot-tools", 0, "");
    fake.on(|machine, cmd| {
        if cmd.line().ends_with("dpkg --remove -- systemd-boot") {
            machine.write("/removed", "");
        }
        let stdout = if machine.path("/removed").exists() {
            "FAIL: 1 custom role(s) use the 'VM.Monitor' privilege\nWARNINGS: 0\nFAILURES: 1\n"
        } else {
            "FAIL: systemd-boot meta-package installed.\nWARNINGS: 0\nFAILURES: 1\n"
        };
        (cmd.line() == "pve8to9")
            .then(|| Ok(Output { code: Some(0), stdout: stdout.into(), ..Output::default() }))
    });
    fake
}

#[test]
fn systemd_boot_package_is_removed_before_the_reboot_unless_its_loader_would_be_lost() {
    let fake = with_systemd_boot(false);
    assert_eq!(call(&fake, "present")["stage"], "installed");
    assert!(fake.path("/removed").exists() && fake.calls().iter().any(|line| line.starts_with("apt-mark")));

    let fake = with_systemd_boot(true);
    assert_fails(&call(&fake, "present"), "[ERROR systemd-boot-package]");
    assert_eq!(resumed(&fake, "systemd-boot-package")["stage"], "installed");
    assert!(!fake.path("/removed").exists());
}

#[test]
fn reboot_is_blocked_while_no_efi_partition_has_the_new_kernel() {
    const ROOT_ON_ZFS: &str = "rpool/ROOT/pve-1 / zfs rw 0 0\n";
    let fake = with_systemd_boot(false);
    fake.answer("zpool status -P rpool", 0, "");
    let mounts = fake.machine().read("/proc/mounts");
    fake.write("/proc/mounts", format!("{ROOT_ON_ZFS}{mounts}"));
    assert_fails(&call(&fake, "present"), "no disk can boot kernel");
    fake.write("/proc/mounts", &mounts);
    assert_eq!(call(&fake, "resumed")["stage"], "installed");
    fake.write("/proc/mounts", format!("{ROOT_ON_ZFS}{mounts}"));
    assert_fails(&call(&fake, "resumed"), "no disk can boot kernel");
}

#[test]
fn backup_server_on_the_node_is_reported_and_checked_by_its_own_checklist() {
    let fake = member();
    with_packages(&fake, &["proxmox-backup-server"]);
    assert_eq!(findings(&fake, &["kernel-modules"]), ["backup-server", "checklist"]);
    // The summary of this checklist counts notices and omits categories without messages.
    let summary = "\n= SUMMARY =\n\nTOTAL:     1\nNOTICE:    0\n";
    fake.answer("pbs3to4 --full", 0, summary);
    assert_eq!(findings(&fake, &["kernel-modules", "backup-server"]), [""; 0]);
    fake.answer(
        "pbs3to4 --full",
        0,
        &format!("FAIL: 'proxmox-backup' package not found!\n{summary}FAILURES:  1\n"),
    );
    assert_eq!(findings(&fake, &["kernel-modules", "backup-server"]), ["pbs3to4-package-not-found-failure"]);
    assert_eq!(
        findings(&fake, &["kernel-modules", "backup-server", "pbs3to4-package-not-found-failure"]),
        [""; 0]
    );
}

#[test]
fn accepting_a_warning_does_not_accept_a_failure_or_a_more_serious_warning() {
    let fake = member();
    let checklist_output = "WARN: systemd-boot package installed on legacy-boot system is not necessary\n\
        WARN: System booted in uefi mode but grub-efi-amd64 meta-package not installed\n\
        WARN: Removable bootloader found at 'X'. Then reinstall GRUB with 'apt install --reinstall grub-efi-amd64'\n\
        FAIL: systemd-boot meta-package installed.\n\
        WARN: The following CTs have 'lxc.cgroup' keys configured\n\
        FAIL: System explicitly configured for legacy hybrid cgroup hierarchy.\n\
        FAIL: Found at least one CT (101) which does not support running in a unified cgroup v2 layout\n\
        FAIL: Failed to read '/etc/sysctl.conf'\n\
        WARN: VMs with the following IDs are hibernated with an old machine version\n\
        FAIL: storage 'b' is odd\nWARNINGS: 5\nFAILURES: 5\n";
    fake.answer("pve8to9 --full", 0, checklist_output);
    let harmless =
        ["boot-loader", "old-cgroups", "sysctl-conf", "old-machine-versions", "pve8to9-storage-is-odd"];
    let serious = [
        "grub-efi-package",
        "removable-boot-loader",
        "systemd-boot-package",
        "hybrid-cgroups",
        "old-containers",
        "pve8to9-failed-to-read-failure",
        "hibernated-vms",
        "pve8to9-storage-is-odd-failure",
    ];
    assert_eq!(findings(&fake, &harmless), serious);
    assert_eq!(findings(&fake, &[&harmless[..], &serious].concat()), [""; 0]);
}
