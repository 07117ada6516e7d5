//! `pve_update`: updates the packages on this node and reports whether it needs a reboot.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use host::Node;
use module_support::session::Session;
use observe::controller::Controller;
use operation::Operation;
use tools::{boot_tool, ceph, efi, zpool};

use crate::maintenance::update::{self, PendingUpdates, Request};
use crate::maintenance::{self, idle, reboots};
use spec::{Args, Output, ServiceState, State};

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let state = args.state.unwrap_or(State::Looked);
    // A read-only call neither waits for nor recovers an earlier operation.
    let is_read_only = check_mode || state == State::Looked;
    let mut session = Session::begin(node, args.timeout, is_read_only, Request::KIND, update::target)?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name.clone()]);
    if state == State::Idle {
        let deadline = session.deadline();
        session.inspect("wait until HA and Ceph are idle", |node| idle::wait_until_idle(node, deadline))?;
        return Ok(session.outcome(false, "HA and Ceph are idle"));
    }
    let timeout = Duration::from_secs(args.timeout);
    let mut updates = session.inspect("check for updates", |node| {
        crate::upgrade::ensure_not_in_progress(node)?;
        update::find_updates(node, timeout)
    })?;
    let (is_interrupted, stays_in_maintenance) =
        session.inspect("check whether the node is in maintenance", |node| {
            Ok((
                maintenance::is_interrupted(node, &own_name)?,
                maintenance::stays_in_maintenance(node, &own_name)?,
            ))
        })?;
    let is_controller = session.inspect("identify the controller", Controller::detect)?.is_this_node;
    let has_monitor = session.inspect("check for a Ceph monitor", |node| {
        Ok(ceph::local_daemons(node)?.iter().any(|daemon| daemon.starts_with("mon.")))
    })?;
    for reason in &updates.reboot.unresolved {
        session.warnings.push(format!(
            "{own_name} was rebooted, but the reason for the reboot persists: {reason}. \"cat /proc/cmdline\" shows what \
             it booted. To change that, see \"Host Bootloader\" in the Proxmox VE manual"
        ));
    }
    if let Some(pinned) = updates.pinned_kernel.as_ref().filter(|_| is_read_only) {
        session.warnings.push(format!(
            "{own_name} gets a new kernel, but keeps booting {pinned}, which is pinned: to change that, see \"Host \
             Bootloader\" in the Proxmox VE manual"
        ));
    }
    if is_read_only
        && (args.will_reboot || !updates.reboot.pending.is_empty() || !updates.reboot_after.is_empty())
    {
        let warning =
            session.inspect("list the stopped guests", |node| reboots::onboot_warning(node, &own_name))?;
        session.warnings.extend(warning);
    }
    if !updates.kept_back.is_empty() {
        session.warnings.push(format!(
            "apt has kept back some packages on {own_name}: {}. \"apt-mark showhold\" lists held packages, and \"apt-get \
             --simulate install {}\" shows any other cause",
            updates.kept_back.join(", "),
            updates.kept_back[0]
        ));
    }
    // After a real update, the result reports the copies that are in fact outdated.
    let left_behind =
        if is_read_only { update::loaders_left_behind(node, &updates.packages) } else { Vec::new() };
    if !left_behind.is_empty() {
        session.warnings.push(format!(
            "{own_name} gets a new GRUB and may not boot with an old copy, so sddc.pve.update will stop before the \
             reboot ({}): {}",
            left_behind.join("; "),
            efi::REMEDY
        ));
    }
    let unfinished_operation = session.unfinished.take();
    let needs_update =
        !updates.packages.is_empty() || !updates.unfinished.is_empty() || unfinished_operation.is_some();
    let is_due = needs_update || !updates.reboot.pending.is_empty() || is_interrupted;
    let complete = |outcome: Outcome<Output>, updates: PendingUpdates| {
        // This is evaluated last, because the update may have installed GRUB.
        let boot_problems = update::boot_problems(node);
        let outcome = if boot_problems.is_empty() {
            outcome
        } else {
            outcome.warn(format!(
            "{own_name} may not boot ({}): replace each old copy with the new one from /boot/efi/EFI, or remove it",
            boot_problems.join("; ")
        ))
        };
        let missing_kernel = boot_tool::ensure_a_disk_can_boot(node).err().map(|error| format!("{error:#}"));
        let outcome = match &missing_kernel {
            Some(problem) => outcome.warn(format!("{own_name} must not be rebooted, because {problem}")),
            None => outcome,
        };
        let is_in_maintenance = is_interrupted || stays_in_maintenance;
        outcome.returning(Output {
            packages: updates.packages,
            reboot: updates.reboot.pending,
            reboot_after: updates.reboot_after,
            boot_problems,
            missing_kernel,
            zfs_problems: zpool::problems(node),
            unfinished: updates.unfinished,
            is_due,
            has_monitor,
            is_controller,
            service: ServiceState { is_in_maintenance, is_interrupted, stays_in_maintenance },
        })
    };
    if state == State::Looked || !needs_update || check_mode {
        let msg = match (updates.packages.len(), unfinished_operation) {
            (_, Some(text)) => text,
            (0, None) if needs_update => {
                format!("some packages on {own_name} are not configured: {}", updates.unfinished.join(", "))
            }
            (0, None) => format!("{own_name} is up to date"),
            (count, None) => format!("{count} packages on {own_name} have updates"),
        };
        if state == State::Present && !check_mode {
            session.inspect("record the reasons for the reboot", |node| {
                reboots::record_attempt(node, &updates.reboot)
            })?;
        }
        let is_changed = state == State::Present && (needs_update || session.attached.is_some());
        return Ok(complete(session.outcome(is_changed, msg), updates));
    }
    let request = Request { cluster_name: args.cluster_name, own: own_name.clone() };
    updates.reboot.pending = session.perform(request)?.reboot;
    Ok(complete(session.outcome(true, format!("{own_name} was updated")), updates))
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation, run_module};
    use fake::{Fake, golden};
    use host::Output;
    use serde_json::Value;
    use serde_json::json;

    use super::*;
    use crate::modules::pve_update_info;

    /// Returns a member with one pending update, which `dist-upgrade` installs.
    fn member() -> Fake {
        let fake = Fake::member(
            "pve3",
            "10.88.0.13",
            &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
        );
        fake.on(|machine, cmd| {
            let line = cmd.line();
            let is_package_tool =
                cmd.program == "env" && (line.contains(" apt-get ") || line.contains(" dpkg "));
            let is_updated = machine.path("/updated").exists();
            let stdout = if line.contains("--simulate") && !is_updated {
                "Inst pve-manager [9.1.9] (9.1.10 P [all])\n".to_owned()
            } else {
                String::new()
            };
            if line.contains("--yes") && line.ends_with("dist-upgrade") {
                machine.write("/updated", "");
                machine.write("/run/reboot-required", "");
            }
            is_package_tool.then_some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    fn call(fake: &Fake, state: &str) -> serde_json::Map<String, Value> {
        let args = json!({"cluster_name": "oracle", "state": state});
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    }

    #[test]
    fn a_node_on_which_no_disk_has_the_next_kernel_must_not_be_rebooted() {
        let (fake, _) = fake::boot_disks::installed(fake::boot_disks::Mode::SystemdBoot);
        fake.on(|_, cmd| (cmd.program == "env").then(|| Ok(Output { code: Some(0), ..Output::default() })));
        assert_eq!(call(&fake, "looked")["missing_kernel"], json!(null));
        fake.write("/boot/vmlinuz-7.0.1-1-pve", "kernel");
        assert!(
            call(&fake, "looked")["missing_kernel"]
                .as_str()
                .unwrap()
                .starts_with("no disk can boot kernel 7.0.1-1-pve")
        );
    }

    #[test]
    fn packages_are_updated_once_and_a_required_reboot_is_reported() {
        let fake = member();
        let read_only = call(&fake, "looked");
        assert_eq!(
            (&read_only["changed"], &read_only["is_due"]),
            (&json!(false), &json!(true)),
            "{read_only:?}"
        );
        assert_eq!(read_only["packages"], json!([{"name": "pve-manager", "from": "9.1.9", "to": "9.1.10"}]));
        let info_call = invocation(&pve_update_info::MODULE, json!({"cluster_name": "oracle"}));
        let info = fields(run_module(pve_update_info::run, &fake.node(), &info_call));
        assert_eq!((&info["changed"], &info["packages"]), (&json!(false), &read_only["packages"]));
        let updated = call(&fake, "present");
        assert_eq!(
            (&updated["changed"], &updated["reboot"]),
            (&json!(true), &json!(["a package asks for it"]))
        );
        let second_run = call(&fake, "present");
        assert_eq!((&second_run["changed"], &second_run["is_due"]), (&json!(false), &json!(true)));
        std::fs::remove_file(fake.path("/run/reboot-required")).unwrap();
        assert_eq!(call(&fake, "looked")["is_due"], false);
        assert_eq!(call(&fake, "idle")["changed"], false);
    }

    #[test]
    fn copy_of_grub_that_the_update_leaves_behind_is_reported_until_it_is_replaced_or_has_booted() {
        const TWIN: &str = "/boot/efi2/EFI/debian/grubx64.efi";
        const MAINTAINED: [&str; 2] = ["/boot/grub/x86_64-efi/core.efi", "/boot/efi/EFI/debian/grubx64.efi"];
        let fake = member();
        fake.write("/sys/firmware/efi/fw_platform_size", "64");
        MAINTAINED.into_iter().chain([TWIN]).for_each(|path| fake.write(path, "grub_mod_init 1"));
        fake.on(|machine, cmd| {
            let line = cmd.line();
            if line.contains("--yes") && line.ends_with("dist-upgrade") {
                MAINTAINED.into_iter().for_each(|path| machine.write(path, "grub_mod_init 2"));
            }
            let stdout = match cmd.program.as_str() {
                "lsblk" => r#"{"blockdevices": [{"path": "/dev/sdb1", "parttype": "0xef", "fstype": "vfat", "mountpoints": ["/boot/efi2"]}]}"#,
                "env" if line.contains("--simulate") && !machine.path("/updated").exists() => {
                    "Inst grub-efi-amd64 [2.12-8] (2.12-9 P [amd64])\n"
                }
                _ => return None,
            };
            Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
        });
        let preview = call(&fake, "looked");
        assert!(
            preview.get("warnings").is_some_and(|warnings| warnings.to_string().contains(TWIN)),
            "{preview:?}"
        );
        let problems = || call(&fake, "present")["boot_problems"].to_string();
        // The first call installs the update, and the second finds nothing to install.
        assert!(problems().contains(TWIN));
        assert!(problems().contains(TWIN));
        // The boot time is in the year 2100.
        fake.write("/proc/stat", "btime 4102444800\n");
        assert_eq!(problems(), "[]");
        fake.write("/proc/stat", "btime 1\n");
        fake.write(TWIN, "grub_mod_init 2");
        assert_eq!(problems(), "[]");
    }

    #[test]
    fn former_state_settled_is_an_alias_of_idle() {
        assert_eq!(call(&member(), "settled")["msg"], "HA and Ceph are idle");
    }
}
