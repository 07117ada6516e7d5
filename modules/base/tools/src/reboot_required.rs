//! Determines whether a node needs a reboot: a different kernel would boot, a package has requested a reboot, or
//! services still use files that have been replaced.

use std::collections::BTreeSet;

use formats::package_version;
use host::Node;

/// Debian's flag file for a required reboot. The `.pkgs` file next to it lists the packages that requested one. A
/// reboot removes both.
const FLAG_FILE: &str = "/run/reboot-required";
/// The files in which `proxmox-boot-tool kernel pin` records a pinned kernel: for the next boot only (`--next-boot`),
/// and permanently.
const PIN_FILES: [&str; 2] = ["/etc/kernel/next-boot-pin", "/etc/kernel/proxmox-boot-pin"];

/// Returns a message for each reason to reboot. The list is empty if the node is already running the installed
/// software.
pub fn reasons(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut reboot_reasons = Vec::new();
    let running = running_kernel(node)?;
    if let Some(next) = next_kernel(node)?.filter(|next| *next != running) {
        reboot_reasons.push(format!("kernel {next} is installed, {running} runs"));
    }
    if node.exists(FLAG_FILE) {
        let text = node.read(&format!("{FLAG_FILE}.pkgs"))?.unwrap_or_default();
        let mut packages: Vec<&str> = text.lines().map(str::trim).filter(|name| !name.is_empty()).collect();
        packages.sort_unstable();
        packages.dedup();
        let requester = if packages.is_empty() { "a package".to_owned() } else { packages.join(", ") };
        reboot_reasons.push(format!("{requester} asks for it"));
    }
    let services = outdated_services(node)?;
    if !services.is_empty() {
        let services = services.into_iter().collect::<Vec<_>>().join(", ");
        reboot_reasons.push(format!("{services} run with files that were replaced"));
    }
    Ok(reboot_reasons)
}

/// Returns the version of the running kernel.
pub fn running_kernel(node: &Node) -> anyhow::Result<String> {
    Ok(node.read("/proc/sys/kernel/osrelease")?.unwrap_or_default().trim().to_owned())
}

/// Returns the kernel that boots next: the pinned one, or otherwise the newest Proxmox VE kernel. Returns `None` if no
/// Proxmox VE kernel is installed.
pub fn next_kernel(node: &Node) -> anyhow::Result<Option<String>> {
    next_kernel_with(node, &[])
}

/// Like [`next_kernel`], but after the kernels in `added` have been installed.
pub fn next_kernel_with(node: &Node, added: &[&str]) -> anyhow::Result<Option<String>> {
    if let Some(pinned) = pinned_kernel(node)? {
        return Ok(Some(pinned));
    }
    Ok(kernels(node)?
        .into_iter()
        .chain(added.iter().map(|version| (*version).to_owned()))
        .max_by(|first, second| package_version::compare(first, second)))
}

/// Returns the pinned kernel, if it is installed.
pub fn pinned_kernel(node: &Node) -> anyhow::Result<Option<String>> {
    let installed = kernels(node)?;
    for path in PIN_FILES {
        let pinned = node.read(path)?.unwrap_or_default().trim().to_owned();
        if installed.contains(&pinned) {
            return Ok(Some(pinned));
        }
    }
    Ok(None)
}

fn kernels(node: &Node) -> anyhow::Result<Vec<String>> {
    let files = node.list("/boot")?;
    let versions = files.iter().filter_map(|name| name.strip_prefix("vmlinuz-"));
    Ok(versions.filter(|version| version.ends_with("-pve")).map(str::to_owned).collect())
}

/// Lists the systemd services that still run programs or libraries that a package has since replaced (proc(5), `maps`).
/// Consoles are excluded.
fn outdated_services(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let mut services = BTreeSet::new();
    let is_process = |name: &String| name.bytes().all(|byte| byte.is_ascii_digit());
    for pid in node.list("/proc")?.into_iter().filter(is_process) {
        // The read fails if the process has exited in the meantime.
        let read = |file_name: &str| {
            node.read(&format!("/proc/{pid}/{file_name}")).ok().flatten().unwrap_or_default()
        };
        if read("maps").lines().any(is_replaced) {
            services.extend(service(&read("cgroup")).filter(|name| !name.contains("getty")));
        }
    }
    Ok(services)
}

/// Whether a line of `maps` refers to deleted code, as in `7f0c-7f0d r-xp 00000000 08:01 1234
/// /usr/lib/x86_64-linux-gnu/libssl.so.3 (deleted)`.
fn is_replaced(line: &str) -> bool {
    let Some(file) = line.strip_suffix(" (deleted)") else { return false };
    let is_program = file.split_whitespace().nth(1).is_some_and(|permissions| permissions.contains('x'));
    let path = file.find('/').map_or("", |start| &file[start..]);
    is_program && ["/usr/", "/lib/", "/bin/", "/sbin/"].iter().any(|prefix| path.starts_with(prefix))
}

/// Returns the host service that a process belongs to, from a cgroup line such as
/// `0::/system.slice/system-ceph\x2dosd.slice/ceph-osd@3.service`. The file may also have lines for hierarchies that
/// systemd does not use.
fn service(cgroup: &str) -> Option<String> {
    let unit_path = cgroup.lines().find_map(|line| {
        let (_, path) = line.split_once("::").or(line.split_once("name=systemd:"))?;
        path.strip_prefix("/system.slice/")
    })?;
    unit_path.split('/').find_map(|component| component.strip_suffix(".service")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn newer_kernel_requires_a_reboot_unless_another_is_pinned() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/sys/kernel/osrelease", "6.14.8-2-pve\n");
        let reasons_of = |fake: &Fake| reasons(&fake.node()).unwrap();
        assert!(reasons_of(&fake).is_empty());
        for version in ["6.14.8-2-pve", "6.8.12-15-pve", "6.12.48+deb13-amd64"] {
            fake.write(&format!("/boot/vmlinuz-{version}"), "");
        }
        assert!(reasons_of(&fake).is_empty());
        fake.write("/boot/vmlinuz-6.14.11-1-pve", "");
        assert_eq!(reasons_of(&fake), ["kernel 6.14.11-1-pve is installed, 6.14.8-2-pve runs"]);
        fake.write("/etc/kernel/proxmox-boot-pin", "6.14.8-2-pve\n");
        assert!(reasons_of(&fake).is_empty());
    }

    #[test]
    fn packages_and_outdated_services_require_a_reboot() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/run/reboot-required", "*** System restart required ***\n");
        fake.write("/run/reboot-required.pkgs", "dbus\nlibc6\ndbus\n");
        for (pid, cgroup, library) in [
            (71, "0::/system.slice/corosync.service", "/usr/lib/x86_64-linux-gnu/libssl.so.3 (deleted)"),
            (
                72,
                "0::/system.slice/system-ceph\\x2dosd.slice/ceph-osd@3.service",
                "/usr/bin/ceph-osd (deleted)",
            ),
            (73, "0::/system.slice/pvestatd.service", "/usr/lib/x86_64-linux-gnu/libssl.so.3"),
            (74, "0::/lxc/101/ns/system.slice/nginx.service", "/usr/sbin/nginx (deleted)"),
            (75, "0::/system.slice/cron.service", "/dev/zero (deleted)"),
            (76, "0::/system.slice/system-getty.slice/getty@tty1.service", "/usr/sbin/agetty (deleted)"),
        ] {
            fake.write(&format!("/proc/{pid}/cgroup"), format!("9:name=systemd:/\n1:cpu:/\n{cgroup}\n"));
            fake.write(
                &format!("/proc/{pid}/maps"),
                format!("7f0c-7f0d r-xp 00000000 08:01 1234    {library}\n"),
            );
        }
        assert_eq!(
            reasons(&fake.node()).unwrap(),
            ["dbus, libc6 asks for it", "ceph-osd@3, corosync run with files that were replaced"]
        );
    }
}
