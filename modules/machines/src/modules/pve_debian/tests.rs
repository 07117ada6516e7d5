//! The module over a machine whose programs do as they are asked, through all stages.

use ansible_module::Invocation;
use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, state};
use fake::{Fake, Machine};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const NETWORK: &str = "auto lo\niface lo inet loopback\nauto eno1\niface eno1 inet static\n address 10.88.0.11/24\n gateway 10.88.0.1\n";
const DEBIAN: &str = "6.12.48+deb13-amd64";
const PROXMOX: &str = "6.17.2-1-pve";
const STATUS: &str = "/var/lib/dpkg/status";
const CHOICE: &str = "/etc/default/grub.d/zz-sddc-pve.cfg";

fn installed(machine: &Machine, names: &[&str]) {
    let added =
        names.iter().map(|name| format!("Package: {name}\nStatus: install ok installed\nVersion: 9.1\n\n"));
    machine.write(STATUS, machine.read(STATUS) + &added.collect::<String>());
}

fn with_kernel(machine: &Machine, version: &str) {
    let menu = std::fs::read_to_string(machine.path("/boot/grub/grub.cfg")).unwrap_or_default();
    machine.write(
        "/boot/grub/grub.cfg",
        format!("{menu}menuentry 'L' $menuentry_id_option 'gnulinux-{version}-advanced-U' {{\n}}\n"),
    );
    machine.write(&format!("/boot/vmlinuz-{version}"), "");
}

fn debian() -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11").with_network(NETWORK);
    fake.write(FILE, NETWORK);
    fake.write(STATUS, "");
    std::fs::remove_file(fake.path("/etc/apt/sources.list.d/pve.sources")).unwrap();
    installed(&fake.machine(), &["linux-headers-amd64", "linux-image-amd64", "os-prober"]);
    with_kernel(&fake.machine(), DEBIAN);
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
                with_kernel(machine, PROXMOX);
                if line.contains("proxmox-ve") {
                    installed(machine, &["pve-manager"]);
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

fn says(fake: &Fake, word: &'static str, code: i32, text: &'static str) {
    let output = Output { code: Some(code), stdout: text.to_owned(), stderr: text.to_owned() };
    fake.on(move |_, cmd| cmd.line().contains(word).then(|| Ok(output.clone())));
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

fn asks_for_a_reboot(fake: &Fake) {
    let result = call(fake);
    assert_eq!(result.get("reboot"), Some(&json!(true)), "{result:?}");
}

#[test]
fn debian_s_kernel_is_the_default_until_somebody_got_in_and_goes_last() {
    let fake = debian();
    let read = |path: &str| fake.machine().read(path);
    let has_run = |end: &str| fake.calls().iter().any(|line| line.ends_with(end));
    asks_for_a_reboot(&fake);
    asks_for_a_reboot(&fake);
    assert!(read(CHOICE).contains(DEBIAN) && read(CHOICE).contains("GRUB_DISABLE_SUBMENU=y"));
    assert!(has_run(&format!("next_entry=gnulinux-{PROXMOX}-advanced-U fallback=0")));
    assert!(
        read("/etc/hosts").starts_with("10.88.0.11 pve1.example.com pve1\n")
            && !read("/etc/hosts").contains("127.0.1.1")
    );
    assert!(fake.path("/etc/cloud/cloud-init.disabled").exists());
    assert!(read("/etc/systemd/network/50-sddc-pve-eno1.link").ends_with("Name=eno1\n"));

    boot(&fake, PROXMOX);
    asks_for_a_reboot(&fake);
    assert!(read(CHOICE).contains(PROXMOX) && !fake.path("/etc/network/interfaces.new").exists());
    assert!(!has_run("os-prober"));

    boot(&fake, PROXMOX);
    let last = call(&fake);
    assert_eq!(
        (last.get("reboot"), last.get("is_installed")),
        (Some(&json!(false)), Some(&json!(true))),
        "{last:?}"
    );
    assert!(
        has_run("dpkg --remove -- linux-headers-amd64 linux-image-amd64 os-prober")
            && !fake.path(CHOICE).exists()
    );
    assert!(read("/etc/apt/sources.list").starts_with("# deb"));
    assert_eq!(call(&fake)["changed"], false);
}

#[test]
fn a_kernel_that_does_not_start_or_lets_nobody_in_is_reported_and_tried_again() {
    for (kernel, reason) in [(DEBIAN, "did not start"), (PROXMOX, "nobody got in for 300 s")] {
        let fake = debian();
        asks_for_a_reboot(&fake);
        boot(&fake, kernel);
        boot::undo_as_unit(&fake.node()).unwrap();
        assert_eq!(fake.calls().contains(&"systemctl reboot".to_owned()), kernel == PROXMOX);
        boot(&fake, DEBIAN);
        assert!(call(&fake)["msg"].to_string().contains(reason));
        asks_for_a_reboot(&fake);
    }
}

fn confirmed(fake: &Fake) -> Map<String, Value> {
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
fn the_way_back_runs_before_any_package_and_is_taken_if_nobody_gets_in() {
    for stage in 0..2 {
        let fake = debian();
        if stage == 1 {
            asks_for_a_reboot(&fake);
            boot(&fake, PROXMOX);
        }
        let status = fake.machine().read(STATUS);
        fake.write(STATUS, status + "Package: a\nStatus: install ok half-configured\nVersion: 1\n\n");
        let earlier = fake.calls().len();
        asks_for_a_reboot(&fake);
        let first = |part: &str| fake.calls()[earlier..].iter().position(|line| line.contains(part)).unwrap();
        assert!(first("start --no-block sddc-pve-undo-boot") < first("--configure -a").min(first("--yes")));
        boot::undo_as_unit(&fake.node()).unwrap();
        assert!(has_rebooted(&fake));
        boot(&fake, [DEBIAN, PROXMOX][stage]);
        assert!(confirmed(&fake)["msg"].to_string().contains("nobody got in for 300 s after the packages"));
        asks_for_a_reboot(&fake);
    }
}

#[test]
fn only_a_login_after_the_packages_counts() {
    for is_early in [true, false] {
        let (fake, unit) = (debian(), "/run/systemd/transient/sddc-pve-operation.service");
        asks_for_a_reboot(&fake);
        if is_early {
            fake.write(unit, "");
        }
        assert_eq!(confirmed(&fake)["is_at_work"], is_early);
        fake.node().remove(unit).unwrap();
        boot::undo_as_unit(&fake.node()).unwrap();
        assert_eq!(has_rebooted(&fake), is_early);
    }
}

#[test]
fn a_boot_in_the_middle_of_the_packages_is_on_trial_unless_somebody_got_in_before() {
    for has_got_in in [true, false] {
        let (fake, staged) = (debian(), "/etc/network/interfaces.new");
        asks_for_a_reboot(&fake);
        boot(&fake, PROXMOX);
        fake.on(move |machine, cmd| {
            cmd.line().contains("install proxmox-ve").then(|| machine.write(staged, ""))?;
            Some(Ok(Output { code: Some(100), ..Output::default() }))
        });
        assert!(call(&fake).contains_key("failed"));
        if has_got_in {
            confirmed(&fake);
        }
        boot(&fake, PROXMOX);
        boot::undo_as_unit(&fake.node()).unwrap();
        assert_eq!((has_rebooted(&fake), fake.path(staged).exists()), (!has_got_in, false));
        assert!(fake.machine().read(FILE).contains("address 10.88.0.11/24"));
    }
}

#[test]
fn no_reboot_is_due_where_grub_s_package_could_not_renew_the_loader() {
    const CORE: &str = "/boot/grub/x86_64-efi/core.efi";
    let fake = debian();
    installed(&fake.machine(), &["grub-efi-amd64"]);
    fake.write("/sys/firmware/efi/fw_platform_size", "64");
    [CORE, "/boot/efi/EFI/debian/grubx64.efi"].iter().for_each(|path| fake.write(path, "grub_mod_init"));
    says(&fake, "lsblk", 0, r#"{"blockdevices": []}"#);
    fake.on(|machine, cmd| {
        cmd.line().contains("--yes").then(|| machine.write(CORE, "grub_mod_init of Proxmox"));
        None
    });
    assert!(call(&fake)["msg"].to_string().contains("could not renew /boot/efi/EFI/debian/grubx64.efi"));
    assert_eq!(confirmed(&fake)["reboot"], false);
}

#[test]
fn a_pin_hides_no_link_file_of_a_person() {
    let fake = debian();
    fake.write("/sys/class/net/eno1/ifindex", "2\n");
    fake.write("/run/udev/data/n2", "E:ID_NET_LINK_FILE=/etc/systemd/network/70-wake.link\n");
    fake.write("/etc/systemd/network/70-wake.link", "[Link]\nWakeOnLan=magic\n");
    assert!(call(&fake)["warnings"].to_string().contains("eno1 has the file"));
    assert!(!fake.path("/etc/systemd/network/50-sddc-pve-eno1.link").exists());
}

#[test]
fn later_kernels_bring_no_second_boot_loader() {
    for (loader, is_pinned) in [("grub-cloud-amd64", true), ("grub-efi-amd64", false)] {
        let fake = debian();
        installed(&fake.machine(), &[loader]);
        asks_for_a_reboot(&fake);
        assert_eq!(fake.path("/etc/apt/preferences.d/sddc-pve-grub").exists(), is_pinned);
    }
}

#[test]
fn check_mode_shows_the_bridge_and_changes_nothing() {
    let fake = debian();
    fake.write("/srv/shop", "");
    fake.write("/home/debian/.bashrc", "");
    let before = state(&fake);
    let named = json!({"cluster_name": "oracle", "name": "pve1.example.com", "first_bridge": "vmbr0", "ignore": ["debian-unused"]});
    let foreseen = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, named), true)).unwrap();
    assert!(foreseen.changed && format!("{:?}", foreseen.diff).contains("bridge-ports eno1"));
    assert_eq!(foreseen.data["data"], json!(["/srv"]));
    assert_unchanged(&fake, &before);
}

#[test]
fn what_can_t_end_well_is_refused_before_the_first_change() {
    type Spoil = fn(&Fake);
    let cases: [(Spoil, &str); 21] = [
        (
            |fake| {
                says(fake, "linux-image-amd64-", 0, "Remv linux-headers-amd64 [1]\nRemv raid-modules [1]\n")
            },
            "debian-kernels] raid-modules needs Debian's kernel",
        ),
        (|fake| fake.write("/var/lib/mysql/ibdata1", ""), "has data in /var/lib/mysql"),
        (|fake| fake.write("/home/jane/thesis.tex", ""), "has data in /home"),
        (
            |fake| says(fake, "--listening", 0, "udp UNCONN 0 0 0.0.0.0:51820 0.0.0.0:*"),
            "serves the kernel (51820)",
        ),
        (
            |fake| says(fake, "--listening", 0, "tcp LISTEN 0 1 0.0.0.0:25 *:* users:((\"master\",pid=7))"),
            "serves master (25)",
        ),
        (
            |fake| fake.write("/etc/os-release", "ID=ubuntu\nPRETTY_NAME=\"Ubuntu\"\n"),
            "debian-release] the machine runs Ubuntu",
        ),
        (
            |fake| says(fake, "--print-architecture", 0, "i386"),
            "debian-release] the machine runs Debian for i386",
        ),
        (|fake| fake.write("/etc/os-release", "ID=debian\nVERSION_CODENAME=bookworm\n"), "debian-supported]"),
        (|fake| says(fake, "systemd-detect-virt", 0, "lxc"), "debian-machine]"),
        (|fake| boot(fake, "6.1.0-hoster"), "was not booted from GRUB's menu"),
        (
            |fake| fake.write("/sys/firmware/efi/efivars/SecureBoot-8be4", [6, 0, 0, 0, 1]),
            "Secure Boot is on",
        ),
        (|fake| fake.write("/sys/firmware/efi/efivars/SecureBoot-8be4", [6, 0, 0, 0, 0]), "grub-efi-amd64"),
        (
            |fake| {
                installed(&fake.machine(), &["grub-pc"]);
                fake.write("/boot/grub/i386-pc/core.img", "");
                says(fake, "debconf-show", 0, "* grub-pc/install_devices: /dev/disk/by-id/gone\n");
            },
            "does not know the disks",
        ),
        (
            |fake| {
                installed(&fake.machine(), &["grub-efi-amd64"]);
                fake.write("/sys/firmware/efi/fw_platform_size", "64");
                fake.write("/boot/grub/x86_64-efi/core.efi", "grub_mod_init");
                fake.write("/boot/efi2/EFI/debian/grubx64.efi", "grub_mod_init");
                let twin = r#"{"blockdevices": [{"path": "/dev/nvme1n1p1", "parttype": "0xef", "fstype": "vfat", "mountpoints": ["/boot/efi2"]}]}"#;
                says(fake, "lsblk", 0, twin);
            },
            "debian-efi] nothing updates the GRUB in /boot/efi2/EFI/debian/grubx64.efi",
        ),
        (|fake| says(fake, "findmnt", 0, "/dev/md1 ext3"), "debian-fallback]"),
        (|fake| fake.write("/var/lib/dkms/zfs/source", ""), "DKMS has built zfs"),
        (
            |fake| says(fake, "--output=avail", 0, "A\n4000 /\n4000 /\n4000 /\n"),
            "4000 MiB are free on /, and 4296 are needed",
        ),
        (
            |fake| says(fake, "--listening", 0, "tcp LISTEN 0 1 *:3128 *:* users:((\"squid\",pid=7))"),
            "squid has port 3128",
        ),
        (
            |fake| says(fake, "--listening", 0, "tcp LISTEN 0 1 [::]:80 *:* users:((\"nginx\",pid=7))"),
            "serves nginx (80)",
        ),
        (|fake| says(fake, "apt-helper", 100, "E: Hash Sum mismatch"), "its checksum: Hash Sum mismatch"),
        (
            |fake| says(fake, "--simulate", 0, "Remv qemu-system-x86 [1]\n"),
            "apt would remove qemu-system-x86",
        ),
    ];
    for (spoil, reason) in cases {
        let fake = debian();
        spoil(&fake);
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
fn a_machine_that_has_become_a_node_meanwhile_is_not_rebooted() {
    let guest = r#"{"ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
    let member = [("/etc/corosync/corosync.conf", ""), ("/etc/corosync/authkey", "")];
    for (files, reason) in
        [(&member[..], "is a member of a cluster"), (&[("/etc/pve/.vmlist", guest)], "has guests")]
    {
        let fake = debian();
        fake.write("/var/lib/sddc-pve/debian.json", r#"{"version": 1, "stage": "packages"}"#);
        installed(&fake.machine(), &["pve-manager"]);
        files.iter().for_each(|(path, text)| fake.write(path, text));
        let result = call(&fake);
        assert!(result.contains_key("failed") && result["msg"].to_string().contains(reason), "{result:?}");
        assert!(!fake.calls().iter().any(|line| line.contains("apt-get")));
    }
    let fake = debian();
    member.iter().for_each(|(path, text)| fake.write(path, text));
    fake.write(STATUS, "Package: pve-manager\nStatus: install ok half-configured\nVersion: 9.1\n");
    assert_eq!(call(&fake)["msg"], "Proxmox VE is installed");
}

#[test]
fn a_url_with_a_login_is_refused_and_not_shown() {
    let refusal = |option: &str, url: &str| {
        let fake = debian();
        let arguments =
            invocation(&MODULE, json!({"cluster_name": "oracle", "name": "pve1.example.com", option: url}));
        let message = fields(run_module(run, &fake.node(), &with_check_mode(arguments, false)))["msg"].to_string();
        assert!(!message.contains("s3cret"), "{message}");
        message.contains("auth.conf.d") && fake.calls().is_empty()
    };
    assert!(refusal("mirror", "https://me:s3cret@mirror.example.com/debian"));
    assert!(refusal("mirror", "https://me:s3cret/x@mirror.example.com/debian"));
    assert!(refusal("key", "https://s3cret@mirror.example.com/key.gpg"));
    assert!(!refusal("mirror", "https://mirror.example.com/at@2026/debian"));
}

#[test]
fn a_node_that_has_proxmox_ve_is_left_alone() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let result = call(&fake);
    assert_eq!((&result["changed"], &result["is_from_debian"]), (&json!(false), &json!(false)));
    assert_eq!(fake.calls(), [""; 0]);
}
