//! Guest migration: the checks that Proxmox VE runs beforehand, and the failures that can still occur during it
//! (PVE/QemuMigrate.pm, PVE/LXC/Migrate.pm).

mod log;

use crate::api::ApiError;
use crate::ceph::{Storage, storages};
use crate::delays::Step;
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::{corosync, ha};
use log::Log;

/// The options of a migration request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Copies disks on local storages, even while the guest is running.
    pub with_local_disks: bool,
    /// Allows a stopped VM to migrate even if it uses local devices. HA sets this option.
    pub force: bool,
}

/// Storage types that are always shared, regardless of their configuration.
const SHARED_TYPES: [&str; 7] = ["iscsi", "nfs", "cifs", "rbd", "cephfs", "iscsidirect", "pbs"];
const DISK_KEYS: [&str; 9] =
    ["scsi", "sata", "ide", "virtio", "efidisk", "tpmstate", "mp", "rootfs", "unused"];

/// Runs the checks that precede the migration task. `allows_running` is true if the request allows a running guest to
/// be migrated.
pub fn check(host: &Host, guest: &Guest, target: &str, allows_running: bool) -> Result<(), ApiError> {
    let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
    if target == host.nodename() {
        return Err(ApiError::parameter("target", "target is local node."));
    }
    if !members.iter().any(|member| member.name == target) {
        return Err(ApiError::die(format!("no such cluster node '{target}'\n")));
    }
    match (guests::is_running(host, guest.id) && !allows_running, guest.is_container) {
        (true, true) => Err(ApiError::die("can't migrate running container without --online or --restart\n")),
        (true, false) => Err(ApiError::errno("can't migrate running VM without --online\n", 25)),
        _ => Ok(()),
    }
}

/// Migrates a guest, or delegates the migration to HA if the guest is HA-managed.
pub fn request(
    host: &Host,
    guest: &Guest,
    target: &str,
    options: Options,
    print: &dyn Fn(&str),
) -> Result<(), ApiError> {
    if ha::is_managed(host, &guest.sid()) {
        ha::queue_command(host, &format!("migrate {} {target}", guest.sid()))?;
        print(&format!("Requesting HA migration for {} to node {target}\n", guest.title()));
        return Ok(());
    }
    let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
    if !members.iter().any(|member| member.name == target && member.is_online) {
        return Err(ApiError::die(format!("migration aborted: node '{target}' is offline\n")));
    }
    migrate(host, guest, target, options, print).map_err(ApiError::die)
}

/// A guest's volume on a storage, or a local file that the guest uses.
struct Volume<'a> {
    key: &'a str,
    path: &'a str,
    storage: Option<&'a str>,
    is_cd: bool,
    /// Whether the volume is referenced by a snapshot rather than by the current configuration.
    is_in_snapshot: bool,
}

fn kind(key: &str) -> &str {
    key.trim_end_matches(|c: char| c.is_ascii_digit())
}

fn volumes(config: &str) -> Vec<Volume<'_>> {
    let mut is_in_snapshot = false;
    let mut parsed = Vec::new();
    for line in config.lines() {
        is_in_snapshot |= line.starts_with('[') && line != "[PENDING]";
        let Some((key, value)) = line.split_once(": ").filter(|(key, _)| DISK_KEYS.contains(&kind(key)))
        else {
            continue;
        };
        let path = value.split(',').next().unwrap_or_default().trim_start_matches("file=");
        let has_option = |option: &str| value.split(',').any(|part| part == option);
        // Skip paths that are declared shared, empty drives, and the cloud-init drive, which is recreated at every
        // start.
        if has_option("shared=1") || path == "none" || is_cloud_init_drive(path) {
            continue;
        }
        let storage = path.split_once(':').map(|(storage, _)| storage).filter(|_| !path.starts_with('/'));
        parsed.push(Volume { key, path, storage, is_cd: has_option("media=cdrom"), is_in_snapshot });
    }
    parsed
}

/// Recognises a volume such as `local:100/vm-100-cloudinit.qcow2` (PVE/QemuServer/Drive.pm, `drive_is_cloudinit`).
fn is_cloud_init_drive(path: &str) -> bool {
    let name = path.rsplit([':', '/']).next().and_then(|file| file.split('.').next()).unwrap_or_default();
    name == "cloudinit" || name.starts_with("vm-") && name.ends_with("-cloudinit")
}

pub fn is_shared(storage: &Storage) -> bool {
    SHARED_TYPES.contains(&storage.kind.as_str()) || storage.setting("shared") == Some("1")
}

pub fn is_available_on(storage: &Storage, node: &str) -> bool {
    storage.setting("nodes").is_none_or(|nodes| nodes.split(',').any(|name| name == node))
}

/// Returns the devices of a VM that restrict migration (PVE/QemuMigrate/Helpers.pm, `check_local_resources`): first the
/// node's local devices, then the mapped devices, which resolve to a different device on each node.
fn devices<'a>(host: &Host, guest: &'a Guest) -> (Vec<&'a str>, Vec<&'a str>) {
    let pci = host.read_text("/etc/pve/mapping/pci.cfg").unwrap_or_default();
    let is_device = |(key, value): &(&str, &str)| match kind(key) {
        "ivshmem" | "parallel" | "virtiofs" | "hostpci" | "amd-sev" | "intel-tdx" => true,
        "usb" => !value.contains("spice"),
        "serial" => *value != "socket",
        _ => false,
    };
    let (mut local, mut mapped) = (Vec::new(), Vec::new());
    for (key, value) in guest.settings().filter(is_device) {
        match value.split(',').find_map(|part| part.strip_prefix("mapping=")) {
            None => local.push(key),
            Some(id) if kind(key) == "hostpci" && is_live_migratable(&pci, id) => {}
            Some(_) => mapped.push(key),
        }
    }
    (local, mapped)
}

/// Whether a PCI mapping is marked as capable of live migration. In the file, a mapping's name is on a line of its own,
/// followed by its settings.
fn is_live_migratable(pci: &str, id: &str) -> bool {
    let settings = pci.lines().skip_while(|line| line.trim_end() != id).skip(1);
    let mut settings = settings.take_while(|line| line.starts_with('\t'));
    settings.any(|line| line.trim() == "live-migration-capable 1")
}

/// Returns the VM's QEMU machine version if it is older than 10.1.
fn outdated_machine_version(guest: &Guest) -> Option<&str> {
    let (_, version) = guest.value("machine")?.split(',').next()?.rsplit_once('-')?;
    let mut numbers = version.split(['.', '+']).map_while(|component| component.parse::<u32>().ok());
    ((numbers.next()?, numbers.next()?) < (10, 1)).then_some(version)
}

/// Runs the checks that PVE performs while the guest is still running.
fn check_guest(host: &Host, guest: &Guest, target: &str, options: Options) -> Result<(), String> {
    let label = if guest.is_container { "CT" } else { "VM" };
    if let Some(lock) = guest.value("lock") {
        return Err(format!("{label} is locked ({lock})"));
    }
    let is_running = guests::is_running(host, guest.id);
    if !guest.is_container {
        let (local, mapped) = devices(host, guest);
        if !local.is_empty() && (is_running || !options.force) {
            return Err(format!("can't migrate VM which uses local devices: {}", local.join(", ")));
        }
        if !mapped.is_empty() && is_running {
            let mapped = mapped.join(", ");
            return Err(format!(
                "can't live migrate running VM which uses following mapped devices: {mapped}"
            ));
        }
    }
    let has_clipboard = guest.value("vga").is_some_and(|vga| vga.contains("clipboard=vnc"));
    if is_running && has_clipboard && outdated_machine_version(guest).is_some() {
        return Err("VMs with 'clipboard' set to 'vnc' are not live migratable with QEMU/machine versions older than 10.1!".to_owned());
    }
    let configured_storages = storages(host);
    for volume in volumes(&guest.config).iter().filter(|volume| !volume.is_in_snapshot) {
        let Some(id) = volume.storage else {
            if guest.is_container {
                return Err(format!("cannot migrate local bind mount point '{}'", volume.key));
            }
            continue;
        };
        match configured_storages.iter().find(|storage| storage.name == id) {
            None => return Err(format!("storage '{id}' does not exist")),
            Some(storage) if storage.setting("disable").is_some_and(|value| value != "0") => {
                return Err(format!("storage '{id}' is disabled"));
            }
            Some(storage) if !is_available_on(storage, target) => {
                return Err(format!("storage '{id}' is not available on node '{target}'"));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Recognises a linked clone such as `tank:base-100-disk-0/vm-101-disk-0` or
/// `local:100/base-100-disk-0.qcow2/101/vm-101-disk-0.qcow2`.
fn is_clone(path: &str) -> bool {
    let parts: Vec<&str> = path.split([':', '/']).collect();
    let is_template = |part: &&str| part.starts_with("base-") || part.starts_with("basevol-");
    parts.split_last().is_some_and(|(_, parents)| parents.iter().any(is_template))
}

/// Returns the ID of the guest that owns a volume, from a name such as `thin:vm-100-disk-0` or `local:100/a.qcow2`.
fn owner(path: &str) -> Option<u32> {
    let mut parts = path.rsplit([':', '/']);
    let (name, directory) = (parts.next()?, parts.next()?);
    let id_in_name = ["vm-", "subvol-"].iter().find_map(|kind| name.strip_prefix(kind)?.split('-').next());
    directory.parse().ok().or_else(|| id_in_name?.parse().ok())
}

/// Checks whether the guest's disks can be migrated. A container has already been shut down at this point.
fn scan_volumes(host: &Host, guest: &Guest, options: Options, log: &Log<'_>) -> Result<(), String> {
    let configured_storages = storages(host);
    let is_online = !guest.is_container && guests::is_running(host, guest.id);
    let mut problems = Vec::new();
    for volume in &volumes(&guest.config) {
        let storage =
            volume.storage.and_then(|id| configured_storages.iter().find(|storage| storage.name == id));
        if storage.is_some_and(is_shared) {
            continue;
        }
        if !volume.is_cd && !volume.is_in_snapshot {
            let usage = if kind(volume.key) == "unused" { "unused" } else { "attached" };
            log.line(&format!("found local disk '{}' ({usage})", volume.path));
        }
        let keeps_snapshots =
            storage.is_some_and(|storage| ["zfspool", "btrfs"].contains(&storage.kind.as_str()));
        let problem = if volume.storage.is_none() {
            "local file/device"
        } else if volume.is_cd {
            "local cdrom image"
        } else if owner(volume.path).is_some_and(|owner| owner != guest.id) {
            "owned by other VM"
        } else if volume.is_in_snapshot && is_online {
            "online storage migration not possible if non-replicated snapshot exists"
        } else if volume.is_in_snapshot && !keeps_snapshots {
            "non-migratable snapshot exists"
        } else if is_clone(volume.path) {
            "it is a clone"
        } else if is_online
            && !["unused", "tpmstate"].contains(&kind(volume.key))
            && !options.with_local_disks
        {
            "can't live migrate attached local disks without with-local-disks option"
        } else {
            continue;
        };
        problems.push(format!("can't migrate local disk '{}': {problem}", volume.path));
    }
    problems.iter().for_each(|problem| log.line(problem));
    let error = match (problems.is_empty(), guest.is_container) {
        (true, _) => return Ok(()),
        (_, true) => "can't migrate CT - check log",
        (_, false) => "Problem found while scanning volumes - can't migrate VM - check log",
    };
    Err(error.to_owned())
}

/// Returns the error that prevents the guest from starting on the target node, if any. Only that node can tell, so it
/// is queried over SSH.
fn start_error_on(host: &Host, guest: &Guest, target: &str) -> Option<String> {
    let required = guests::required_paths(host, guest, true);
    if required.is_empty() {
        return None;
    }
    let address = corosync::address_of(host, target).unwrap_or_else(|| target.to_owned());
    let (alias, known_hosts_option) = (
        format!("HostKeyAlias={target}"),
        format!("UserKnownHostsFile=/etc/pve/nodes/{target}/ssh_known_hosts"),
    );
    let (login, paths) = (format!("root@{address}"), required.iter().map(|(path, _)| path.as_str()));
    let options =
        ["-o", "BatchMode=yes", "-o", &alias, "-o", &known_hosts_option, "-o", "GlobalKnownHostsFile=none"];
    let command = ["ls", "-d"].into_iter().chain(paths).collect::<Vec<_>>().join(" ");
    let output = host.run(&[&["ssh"], &options[..], &[&login, &command]].concat());
    if output.status == 255 {
        return Some(format!(
            "Can't connect to destination address using public key: {}",
            output.stderr.trim()
        ));
    }
    required
        .into_iter()
        .find(|(path, _)| !output.stdout.lines().any(|line| line == path))
        .map(|(_, problem)| problem)
}

/// Migrates a guest to another node. A VM keeps running while its memory is transferred, whereas a container is stopped
/// for the duration. If the guest cannot start on the target, a VM keeps running on the source node, but a container
/// ends up stopped on the target.
pub fn migrate(
    host: &Host,
    guest: &Guest,
    target: &str,
    options: Options,
    print: &dyn Fn(&str),
) -> Result<(), String> {
    check_guest(host, guest, target, options)?;
    let was_running = guests::is_running(host, guest.id);
    let (is_live, is_restarted) = (was_running && !guest.is_container, was_running && guest.is_container);
    let log = Log::begin(host, guest, target, is_live, print);
    if is_restarted {
        guests::stop(host, guest.id);
    }
    let abort = |reason: String| {
        if is_restarted {
            let _ = guests::mark_running(host, guest.id);
        }
        log.aborted(&reason)
    };
    host.delays.sleep(Step::Migration);
    scan_volumes(host, guest, options, &log).map_err(abort)?;
    if host.faults.current().migration_fails.contains(&guest.id) {
        return Err(abort("interrupted by signal".to_owned()));
    }
    let start_error = if was_running { start_error_on(host, guest, target) } else { None };
    if is_live {
        log.line(&format!("starting {} on remote node '{target}'", guest.title()));
        if let Some(reason) = start_error {
            return Err(log.finished_with_problems(&format!("online migrate failure - {reason}")));
        }
        log.memory_transferred(guest);
    }
    guests::move_to(host, guest, target, was_running && start_error.is_none()).map_err(|error| {
        abort(format!("Failed to move config to node '{target}' - rename failed: {error}"))
    })?;
    if let Some(reason) = start_error {
        return Err(log.finished_with_problems(&format!("{reason}\nstart container on target node failed")));
    }
    log.succeeded();
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io;
    use std::net::IpAddr;
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::system::{Output, System};

    /// The node pve3, in a cluster whose other nodes have only the bridge vmbr0.
    struct FakeSystem;

    impl System for FakeSystem {
        fn run(&self, argv: &[&str], _: Option<&[u8]>) -> Output {
            let has_bridge = argv.last().is_some_and(|command| command.contains("/vmbr0"));
            let stdout = if has_bridge { "/sys/class/net/vmbr0\n" } else { "" };
            Output {
                status: if has_bridge { 0 } else { 2 },
                stdout: stdout.to_owned(),
                stderr: String::new(),
            }
        }

        fn run_interactive(&self, argv: &[&str]) -> Output {
            self.run(argv, None)
        }

        fn hostname(&self) -> String {
            "pve3".to_owned()
        }

        fn resolve(&self, _: &str) -> io::Result<IpAddr> {
            Ok(IpAddr::from([10, 0, 0, 1]))
        }

        fn addresses(&self) -> Vec<IpAddr> {
            Vec::new()
        }
    }

    const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\nlvmthin: thin\n\tvgname pve\n\nzfspool: tank\n\tpool tank\n\nnfs: nas\n\tserver \
                            x\n\nnfs: half\n\tserver x\n\tnodes pve3\n\nnfs: off\n\tserver x\n\tdisable 1\n";

    fn write(root: &Path, path: &str, text: &str) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Migrates a running guest to pve1. Returns the output if the migration failed, and whether the guest is then
    /// running on the source and on the target.
    fn run_migration(is_container: bool, config: &str, options: Options) -> (String, bool, bool) {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), "var/lib/pve-lab/delays", "off");
        write(root.path(), "etc/pve/storage.cfg", STORAGES);
        write(
            root.path(),
            "etc/pve/mapping/pci.cfg",
            "gpu\n\tlive-migration-capable 1\n\nnic\n\tmap node=pve1\n",
        );
        let directory = if is_container { "lxc" } else { "qemu-server" };
        write(root.path(), &format!("etc/pve/nodes/pve3/{directory}/100.conf"), config);
        fs::create_dir_all(root.path().join(format!("etc/pve/nodes/pve1/{directory}"))).unwrap();
        let host = Host::new(root.path(), Arc::new(FakeSystem));
        guests::mark_running(&host, 100).unwrap();
        let guest = guests::local_guests(&host, is_container).remove(0);
        let log = std::cell::RefCell::new(String::new());
        let error = migrate(&host, &guest, "pve1", options, &|line| log.borrow_mut().push_str(line)).err();
        let output = error.map(|error| log.take() + &error).unwrap_or_default();
        let is_running_on =
            |node: &str| root.path().join(format!("var/lib/pve-lab/shared/running/{node}/100")).exists();
        (output, is_running_on("pve3"), is_running_on("pve1"))
    }

    #[test]
    fn guest_keeps_running_on_the_source_when_migration_is_refused() {
        let with_disks = Options { with_local_disks: true, ..Options::default() };
        let snapshot = |disk: &str| format!("{disk}\n\n[clean]\n{disk}\n");
        for (is_container, config, text) in [
            (false, "lock: backup\n".to_owned(), "VM is locked (backup)"),
            (false, "ivshmem: size=32\n".to_owned(), "local devices: ivshmem"),
            (false, "hostpci0: mapping=nic\n".to_owned(), "following mapped devices: hostpci0"),
            (false, "machine: pc-i440fx-9.2+pve1\nvga: qxl,clipboard=vnc\n".to_owned(), "older than 10.1"),
            (false, "scsi0: half:100/a\n".to_owned(), "storage 'half' is not available on node 'pve1'"),
            (true, "mp0: /srv,mp=/srv\n".to_owned(), "cannot migrate local bind mount point 'mp0'"),
            (false, snapshot("scsi0: thin:vm-100-disk-0"), "if non-replicated snapshot exists"),
            (true, snapshot("rootfs: thin:vm-100-disk-0"), "non-migratable snapshot exists"),
            (false, "ide2: local:iso/cloudinit-seed.iso,media=cdrom\n".to_owned(), "local cdrom image"),
            (
                false,
                "ide2: none,media=cdrom\n\n[clean]\nide2: cdrom,media=cdrom\n".to_owned(),
                "local file/device",
            ),
            (false, "scsi0: thin:vm-7-disk-0\n".to_owned(), "owned by other VM"),
            (false, "scsi0: off:100/a\n".to_owned(), "storage 'off' is disabled"),
            (true, "rootfs: tank:basevol-9-disk-0/subvol-100-disk-0\n".to_owned(), "it is a clone"),
            (false, "net0: virtio=1,bridge=vmbr7\n".to_owned(), "bridge 'vmbr7' does not exist"),
            (
                false,
                "hookscript: local:snippets/a.sh\n".to_owned(),
                "script 'local:snippets/a.sh' does not exist",
            ),
        ] {
            let (output, on_source, on_target) = run_migration(is_container, &config, with_disks);
            assert!(
                output.contains(text) && on_source && !on_target,
                "{config}: {output} {on_source} {on_target}"
            );
        }
        let (output, on_source, _) = run_migration(false, "scsi0: thin:vm-100-disk-0\n", Options::default());
        assert!(output.contains("without with-local-disks option") && on_source);
    }

    #[test]
    fn migrated_guest_runs_on_the_target() {
        for (is_container, config) in [
            (
                false,
                "scsi0: nas:100/a\nnet0: virtio=1,bridge=vmbr0\nhostpci0: mapping=gpu\nserial0: socket\n",
            ),
            (true, "rootfs: tank:subvol-100-disk-0\n\n[clean]\nrootfs: tank:subvol-100-disk-0\n"),
        ] {
            assert_eq!(
                run_migration(is_container, config, Options::default()),
                (String::new(), false, true),
                "{config}"
            );
        }
    }

    #[test]
    fn container_ends_up_stopped_on_a_target_that_lacks_its_bridge() {
        let (output, on_source, on_target) =
            run_migration(true, "net0: name=eth0,bridge=vmbr7\n", Options::default());
        assert!(
            output.contains("start container on target node failed") && !on_source && !on_target,
            "{output}"
        );
    }
}
