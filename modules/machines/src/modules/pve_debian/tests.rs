//! Tests that run `pve_debian` through all stages on a fake Debian host whose commands succeed by default.

use ansible_module::Invocation;
use fake::fixtures::{assert_unchanged, state, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, Machine};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const NETWORK: &str = "auto lo\niface lo inet loopback\nauto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n";
const DEBIAN: &str = "6.12.48+deb13-amd64";
const PROXMOX: &str = "6.17.2-1-pve";
const STATUS: &str = "/var/lib/dpkg/status";
const GRUB_DEFAULTS: &str = "/etc/default/grub.d/zz-sddc-pve.cfg";

fn mark_installed(machine: &Machine, names: &[&str]) {
    let added =
        names.iter().map(|name| format!("Package: {name}\nStatus: install ok installed\nVersion: 9.1\n\n"));
    machine.write(STATUS, machine.read(STATUS) + &added.collect::<String>());
}

fn add_kernel(machine: &Machine, version: &str) {
    let menu = std::fs::read_to_string(machine.path("/boot/grub/grub.cfg")).unwrap_or_default();
    machine.write(
        "/boot/grub/grub.cfg",
        format!("{menu}menuentry 'L' $menuentry_id_option 'gnulinux-{version}-advanced-U' {{\n\tlinux /boot/vmlinuz-{version}\n}}\n"),
    );
    machine.write(&format!("/boot/vmlinuz-{version}"), "");
}

fn debian_host() -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11").with_network(NETWORK);
    fake.write(FILE, NETWORK);
    fake.write(STATUS, "");
    std::fs::remove_file(fake.path("/etc/apt/sources.list.d/pve.sources")).unwrap();
    mark_installed(&fake.machine(), &["linux-headers-amd64", "linux-image-amd64", "os-prober"]);
    add_kernel(&fake.machine(), DEBIAN);
    fake.write("/etc/os-release", "ID=debian\nVERSION_CODENAME=trixie\n");
    fake.write("/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 pve1\n");
    fake.write("/etc/cloud/cloud.cfg", "");
    fake.write("/var/cache/apt/lock", "");
    boot(&fake, DEBIAN);
    fake.on(|machine, cmd| {
        let line = cmd.line();
        let stdout = match cmd.program.as_str() {
            "dpkg" => "amd64",
            "systemd-detect-virt" => "none",
            "df" => "Avail Mounted on\n9000 /\n9000 /\n400 /boot\n",
            "ss" => {
                "tcp LISTEN 0 128 *:22 *:* users:((\"sshd\",pid=7,fd=5))\n\
                     tcp LISTEN 0 20 [::1]:25 *:* users:((\"exim4\",pid=8,fd=5))\n"
            }
            "findmnt" | "hostname" | "update-grub" | "grub-editenv" | "debconf-set-selections" => "",
            "systemctl" if line.contains("networking") || line.ends_with("reboot") => "",
            "env" if line.contains("apt-helper") => {
                machine.write(&cmd.args[3], "key");
                ""
            }
            "env" if line.contains("--simulate") => {
                "Remv ifupdown [0.8]\nRemv qemu-utils [10]\nInst proxmox-ve (9.1.0 P [all])\n"
            }
            "env" if line.contains(" install ") => {
                add_kernel(machine, PROXMOX);
                if line.contains("proxmox-ve") {
                    mark_installed(machine, &["pve-manager"]);
                    machine.write("/etc/network/interfaces.new", "");
                    machine.write(
                        "/etc/apt/sources.list",
                        "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n",
                    );
                }
                ""
            }
            "env" => "",
            _ => return None,
        };
        Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
    });
    fake
}

fn boot(fake: &Fake, kernel: &str) {
    fake.write("/proc/sys/kernel/osrelease", kernel);
    fake.node().remove_tree("/run/sddc-pve").unwrap();
}

fn stub_command(fake: &Fake, pattern: &'static str, code: i32, text: &'static str) {
    let output = Output { code: Some(code), stdout: text.to_owned(), stderr: text.to_owned() };
    fake.on(move |_, cmd| cmd.line().contains(pattern).then(|| Ok(output.clone())));
}

fn arguments() -> Invocation {
    invocation(
        &MODULE,
        json!({"cluster_name": "oracle", "name": "pve1.example.com", "first_bridge": "vmbr0"}),
    )
}

fn call(fake: &Fake) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &arguments()))
}

fn assert_requests_reboot(fake: &Fake) {
    let result = call(fake);
    assert_eq!(result.get("reboot"), Some(&json!(true)), "{result:?}");
}

#[test]
fn debian_kernel_stays_the_default_until_confirmation_and_is_removed_last() {
    let fake = debian_host();
    let read = |path: &str| fake.machine().read(path);
    let has_run = |suffix: &str| fake.calls().iter().any(|line| line.ends_with(suffix));
    assert_requests_reboot(&fake);
    assert_requests_reboot(&fake);
    assert!(read(GRUB_DEFAULTS).contains(DEBIAN) && read(GRUB_DEFAULTS).contains("GRUB_DISABLE_SUBMENU=y"));
    assert!(has_run(&format!("next_entry=gnulinux-{PROXMOX}-advanced-U fallback=0")));
    assert!(
        read("/etc/hosts").starts_with("10.88.0.11 pve1.example.com pve1\n")
            && !read("/etc/hosts").contains("127.0.1.1")
    );
    assert!(fake.path("/etc/cloud/cloud-init.disabled").exists());
    assert!(read("/etc/systemd/network/50-sddc-pve-eno1.link").ends_with("Name=eno1\n"));

    boot(&fake, PROXMOX);
    assert_requests_reboot(&fake);
    assert!(read(GRUB_DEFAULTS).contains(PROXMOX) && !fake.path("/etc/network/interfaces.new").exists());
    assert!(!has_run("os-prober"));

    boot(&fake, PROXMOX);
    let final_run = call(&fake);
    assert_eq!(
        (final_run.get("reboot"), final_run.get("is_installed")),
        (Some(&json!(false)), Some(&json!(true))),
        "{final_run:?}"
    );
    assert!(
        has_run("dpkg --remove -- linux-headers-amd64 linux-image-amd64 os-prober")
            && !fake.path(GRUB_DEFAULTS).exists()
    );
    assert!(read("/etc/apt/sources.list").starts_with("# deb"));
    assert_eq!(call(&fake)["changed"], false);
}

#[test]
fn kernel_that_fails_to_boot_or_leaves_the_host_unreachable_is_reported_and_retried() {
    for (kernel, reason) in [(DEBIAN, "failed to boot"), (PROXMOX, "no new connection was made within 300 s")]
    {
        let fake = debian_host();
        assert_requests_reboot(&fake);
        boot(&fake, kernel);
        boot::run_rollback_unit(&fake.node()).unwrap();
        assert_eq!(fake.calls().contains(&"systemctl reboot".to_owned()), kernel == PROXMOX);
        boot(&fake, DEBIAN);
        assert!(call(&fake)["msg"].to_string().contains(reason));
        assert_requests_reboot(&fake);
    }
}

#[test]
fn grub_falls_back_to_the_debian_kernel_despite_custom_menu_entries() {
    let fake = debian_host();
    let custom = "if [ -e /rescue ]; then\n  menuentry 'Rescue' {\n    linux /rescue\n  }\nfi\n";
    let menu = fake.machine().read("/boot/grub/grub.cfg");
    fake.write("/boot/grub/grub.cfg", format!("{custom}{menu}"));
    assert_requests_reboot(&fake);
    let calls = fake.calls();
    let fallback: usize =
        calls.iter().find_map(|line| line.split_once(" fallback=")?.1.parse().ok()).unwrap();
    // update-grub would put the output of these scripts in front of the existing entries.
    let scripts = || read_tree(&fake.path("/etc/grub.d"));
    let mut menu: String = scripts().into_values().map(|text| String::from_utf8(text).unwrap()).collect();
    menu.push_str(&fake.machine().read("/boot/grub/grub.cfg"));
    let entry = menu.split("menuentry '").nth(fallback + 1).unwrap();
    assert!(entry.contains(&format!("linux /boot/vmlinuz-{DEBIAN}\n")), "{entry}");

    for _ in 0..2 {
        boot(&fake, PROXMOX);
        call(&fake);
    }
    assert!(scripts().is_empty());
}

fn call_confirm(fake: &Fake) -> Map<String, Value> {
    fields(run_module(
        run,
        &fake.node(),
        &invocation(&MODULE, json!({"cluster_name": "oracle", "confirm": true})),
    ))
}

fn has_rebooted(fake: &Fake) -> bool {
    fake.calls().contains(&"systemctl reboot".to_owned())
}

#[test]
fn rollback_unit_starts_before_any_package_and_rolls_back_without_a_connection() {
    for stage in 0..2 {
        let fake = debian_host();
        if stage == 1 {
            assert_requests_reboot(&fake);
            boot(&fake, PROXMOX);
        }
        let status = fake.machine().read(STATUS);
        fake.write(STATUS, status + "Package: a\nStatus: install ok half-configured\nVersion: 1\n\n");
        let earlier_calls = fake.calls().len();
        assert_requests_reboot(&fake);
        let position_of = |fragment: &str| {
            fake.calls()[earlier_calls..].iter().position(|line| line.contains(fragment)).unwrap()
        };
        assert!(
            position_of("start --no-block sddc-pve-undo-boot")
                < position_of("--configure -a").min(position_of("--yes"))
        );
        boot::run_rollback_unit(&fake.node()).unwrap();
        assert!(has_rebooted(&fake));
        boot(&fake, [DEBIAN, PROXMOX][stage]);
        assert!(
            call_confirm(&fake)["msg"]
                .to_string()
                .contains("no new connection was made within 300 s after the packages")
        );
        assert_requests_reboot(&fake);
    }
}

#[test]
fn only_a_connection_after_the_package_installation_counts() {
    for is_early in [true, false] {
        let (fake, unit) = (debian_host(), "/run/systemd/transient/sddc-pve-operation.service");
        assert_requests_reboot(&fake);
        if is_early {
            fake.write(unit, "");
        }
        assert_eq!(call_confirm(&fake)["is_at_work"], is_early);
        fake.node().remove(unit).unwrap();
        boot::run_rollback_unit(&fake.node()).unwrap();
        assert_eq!(has_rebooted(&fake), is_early);
    }
}

#[test]
fn reboot_during_package_installation_rolls_back_unless_confirmed_earlier() {
    for has_connected in [true, false] {
        let (fake, staged) = (debian_host(), "/etc/network/interfaces.new");
        assert_requests_reboot(&fake);
        boot(&fake, PROXMOX);
        fake.on(move |machine, cmd| {
            cmd.line().contains("install proxmox-ve").then(|| machine.write(staged, ""))?;
            Some(Ok(Output { code: Some(100), ..Output::default() }))
        });
        assert!(call(&fake).contains_key("failed"));
        if has_connected {
            call_confirm(&fake);
        }
        boot(&fake, PROXMOX);
        boot::run_rollback_unit(&fake.node()).unwrap();
        assert_eq!((has_rebooted(&fake), fake.path(staged).exists()), (!has_connected, false));
        assert!(fake.machine().read(FILE).contains("address 10.88.0.11/24"));
    }
}

#[test]
fn no_reboot_is_requested_if_grub_could_not_update_the_boot_loader() {
    const CORE: &str = "/boot/grub/x86_64-efi/core.efi";
    let fake = debian_host();
    mark_installed(&fake.machine(), &["grub-efi-amd64"]);
    fake.write("/sys/firmware/efi/fw_platform_size", "64");
    [CORE, "/boot/efi/EFI/debian/grubx64.efi"].iter().for_each(|path| fake.write(path, "grub_mod_init"));
    stub_command(&fake, "lsblk", 0, r#"{"blockdevices": []}"#);
    fake.on(|machine, cmd| {
        cmd.line().contains("--yes").then(|| machine.write(CORE, "grub_mod_init of Proxmox"));
        None
    });
    assert!(call(&fake)["msg"].to_string().contains("could not update /boot/efi/EFI/debian/grubx64.efi"));
    assert_eq!(call_confirm(&fake)["reboot"], false);
}

#[test]
fn pinning_a_nic_name_does_not_override_a_custom_link_file() {
    let fake = debian_host();
    fake.write("/sys/class/net/eno1/ifindex", "2\n");
    fake.write("/run/udev/data/n2", "E:ID_NET_LINK_FILE=/etc/systemd/network/70-wake.link\n");
    fake.write("/etc/systemd/network/70-wake.link", "[Link]\nWakeOnLan=magic\n");
    assert!(call(&fake)["warnings"].to_string().contains("eno1 is configured by"));
    assert!(!fake.path("/etc/systemd/network/50-sddc-pve-eno1.link").exists());
}

#[test]
fn kernel_names_of_several_nics_are_pinned_with_a_warning() {
    let fake = debian_host().with_network(&format!("{NETWORK}iface eth0\niface eth1\n"));
    let warnings = call(&fake)["warnings"].to_string();
    assert!(warnings.contains("eth0 is named by the kernel"), "{warnings}");
    for name in ["eth0", "eth1"] {
        let pin = fake.node().read(&format!("/etc/systemd/network/50-sddc-pve-{name}.link")).unwrap();
        assert!(pin.is_some_and(|text| text.ends_with(&format!("Name={name}\n"))), "{name} is not pinned");
    }
}

#[test]
fn later_kernels_do_not_pull_in_a_second_boot_loader() {
    for (loader, is_pinned) in [("grub-cloud-amd64", true), ("grub-efi-amd64", false)] {
        let fake = debian_host();
        mark_installed(&fake.machine(), &[loader]);
        assert_requests_reboot(&fake);
        assert_eq!(fake.path("/etc/apt/preferences.d/sddc-pve-grub").exists(), is_pinned);
    }
}

#[test]
fn check_mode_shows_the_bridge_and_changes_nothing() {
    let fake = debian_host();
    fake.write("/srv/shop", "");
    fake.write("/home/debian/.bashrc", "");
    let before = state(&fake);
    let args = json!({"cluster_name": "oracle", "name": "pve1.example.com", "first_bridge": "vmbr0", "ignore": ["debian-unused"]});
    let predicted = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), true)).unwrap();
    assert!(predicted.changed && format!("{:?}", predicted.diff).contains("bridge-ports eno1"));
    assert_eq!(predicted.fields()["data"], json!(["/srv"]));
    assert_unchanged(&fake, &before);
}

#[test]
fn preview_mentions_every_file_that_the_first_stage_writes() {
    let fake = debian_host();
    let predicted = run_module(run, &fake.node(), &with_check_mode(arguments(), true)).unwrap();
    let (preview, before) = (format!("{:?}", predicted.diff), state(&fake));
    assert_requests_reboot(&fake);
    let root = fake.path("/");
    let after = state(&fake);
    let changed = after.iter().filter(|(path, text)| before.get(*path) != Some(*text));
    let mut paths: Vec<_> =
        changed.map(|(path, _)| format!("/{}", path.strip_prefix(&root).unwrap().display())).collect();
    paths.retain(|path| path.starts_with("/etc/") && !path.starts_with("/etc/systemd/system/"));
    assert!(paths.contains(&GRUB_DEFAULTS.to_owned()), "{paths:?}");
    paths.retain(|path| !preview.contains(path.as_str()) && path != "/etc/logrotate.d/sddc-pve");
    assert_eq!(paths, [""; 0], "{preview}");
    assert!(preview.contains("/boot/grub/grub.cfg") && preview.contains("Name=eno1"), "{preview}");
}

#[test]
fn installation_that_cannot_succeed_is_refused_before_any_change() {
    type SetUp = fn(&Fake);
    let cases: [(SetUp, &str); 21] = [
        (
            |fake| {
                stub_command(
                    fake,
                    "linux-image-amd64-",
                    0,
                    "Remv linux-headers-amd64 [1]\nRemv raid-modules [1]\n",
                )
            },
            "debian-kernels] raid-modules depends on the Debian kernel",
        ),
        (|fake| fake.write("/var/lib/mysql/ibdata1", ""), "has data in /var/lib/mysql"),
        (|fake| fake.write("/home/jane/thesis.tex", ""), "has data in /home"),
        (
            |fake| stub_command(fake, "--listening", 0, "udp UNCONN 0 0 0.0.0.0:51820 0.0.0.0:*"),
            "has ports opened by the kernel (51820)",
        ),
        (
            |fake| {
                stub_command(
                    fake,
                    "--listening",
                    0,
                    "tcp LISTEN 0 1 0.0.0.0:25 *:* users:((\"master\",pid=7))",
                )
            },
            "has ports opened by master (25)",
        ),
        (
            |fake| fake.write("/etc/os-release", "ID=ubuntu\nPRETTY_NAME=\"Ubuntu\"\n"),
            "debian-release] the host runs Ubuntu",
        ),
        (
            |fake| stub_command(fake, "--print-architecture", 0, "i386"),
            "debian-release] the host runs Debian for i386",
        ),
        (|fake| fake.write("/etc/os-release", "ID=debian\nVERSION_CODENAME=bookworm\n"), "debian-supported]"),
        (|fake| stub_command(fake, "systemd-detect-virt", 0, "lxc"), "debian-machine]"),
        (|fake| boot(fake, "6.1.0-hoster"), "was not booted from the GRUB menu"),
        (
            |fake| fake.write("/sys/firmware/efi/efivars/SecureBoot-8be4", [6, 0, 0, 0, 1]),
            "Secure Boot is enabled",
        ),
        (|fake| fake.write("/sys/firmware/efi/efivars/SecureBoot-8be4", [6, 0, 0, 0, 0]), "grub-efi-amd64"),
        (
            |fake| {
                mark_installed(&fake.machine(), &["grub-pc"]);
                fake.write("/boot/grub/i386-pc/core.img", "");
                stub_command(fake, "debconf-show", 0, "* grub-pc/install_devices: /dev/disk/by-id/gone\n");
            },
            "cannot determine which disks",
        ),
        (
            |fake| {
                mark_installed(&fake.machine(), &["grub-efi-amd64"]);
                fake.write("/sys/firmware/efi/fw_platform_size", "64");
                fake.write("/boot/grub/x86_64-efi/core.efi", "grub_mod_init");
                fake.write("/boot/efi2/EFI/debian/grubx64.efi", "grub_mod_init");
                let second_esp = r#"{"blockdevices": [{"path": "/dev/nvme1n1p1", "parttype": "0xef", "fstype": "vfat", "mountpoints": ["/boot/efi2"]}]}"#;
                stub_command(fake, "lsblk", 0, second_esp);
            },
            "debian-efi] package updates do not refresh the copy of GRUB in /boot/efi2/EFI/debian/grubx64.efi",
        ),
        (|fake| stub_command(fake, "findmnt", 0, "/dev/md1 ext3"), "debian-fallback]"),
        (|fake| fake.write("/var/lib/dkms/zfs/source", ""), "kernel module zfs was built by DKMS"),
        (
            |fake| stub_command(fake, "--output=avail", 0, "A\n4000 /\n4000 /\n4000 /\n"),
            "4000 MiB are free on /, but 4296 MiB are required",
        ),
        (
            |fake| {
                stub_command(fake, "--listening", 0, "tcp LISTEN 0 1 *:3128 *:* users:((\"squid\",pid=7))")
            },
            "squid is listening on port 3128",
        ),
        (
            |fake| {
                stub_command(fake, "--listening", 0, "tcp LISTEN 0 1 [::]:80 *:* users:((\"nginx\",pid=7))")
            },
            "has ports opened by nginx (80)",
        ),
        (
            |fake| stub_command(fake, "apt-helper", 100, "E: Hash Sum mismatch"),
            "its checksum: Hash Sum mismatch",
        ),
        (
            |fake| stub_command(fake, "--simulate", 0, "Remv qemu-system-x86 [1]\n"),
            "apt would remove qemu-system-x86",
        ),
    ];
    for (set_up, reason) in cases {
        let fake = debian_host();
        set_up(&fake);
        let before = state(&fake);
        let result = call(&fake);
        assert!(
            result.contains_key("failed") && result["msg"].to_string().contains(reason),
            "{reason}: {}",
            result["msg"]
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn host_that_has_since_joined_a_cluster_or_has_guests_is_not_rebooted() {
    let guest = r#"{"ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
    let member = [("/etc/corosync/corosync.conf", ""), ("/etc/corosync/authkey", "")];
    for (files, reason) in
        [(&member[..], "is a member of a cluster"), (&[("/etc/pve/.vmlist", guest)], "has guests")]
    {
        let fake = debian_host();
        fake.write("/var/lib/sddc-pve/debian.json", r#"{"version": 1, "stage": "packages"}"#);
        mark_installed(&fake.machine(), &["pve-manager"]);
        files.iter().for_each(|(path, text)| fake.write(path, text));
        let result = call(&fake);
        assert!(result.contains_key("failed") && result["msg"].to_string().contains(reason), "{result:?}");
        assert!(!fake.calls().iter().any(|line| line.contains("apt-get")));
    }
    let fake = debian_host();
    member.iter().for_each(|(path, text)| fake.write(path, text));
    fake.write(STATUS, "Package: pve-manager\nStatus: install ok half-configured\nVersion: 9.1\n");
    assert_eq!(call(&fake)["msg"], "Proxmox VE is installed");
}

#[test]
fn url_with_credentials_is_refused_and_not_shown() {
    let is_refused = |option: &str, url: &str| {
        let fake = debian_host();
        let arguments =
            invocation(&MODULE, json!({"cluster_name": "oracle", "name": "pve1.example.com", option: url}));
        let message =
            fields(run_module(run, &fake.node(), &with_check_mode(arguments, false)))["msg"].to_string();
        assert!(!message.contains("s3cret"), "{message}");
        message.contains("auth.conf.d") && fake.calls().is_empty()
    };
    assert!(is_refused("mirror", "https://me:s3cret@mirror.example.com/debian"));
    assert!(is_refused("mirror", "https://me:s3cret/x@mirror.example.com/debian"));
    assert!(is_refused("key", "https://s3cret@mirror.example.com/key.gpg"));
    assert!(!is_refused("mirror", "https://mirror.example.com/at@2026/debian"));
}

#[test]
fn node_that_already_has_proxmox_ve_is_not_changed() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let result = call(&fake);
    assert_eq!((&result["changed"], &result["is_from_debian"]), (&json!(false), &json!(false)));
    assert_eq!(fake.calls(), [""; 0]);
}
