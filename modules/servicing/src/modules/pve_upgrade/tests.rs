//! The upgrade of a node whose apt does as a real one, from the first look to the end.

use fake::calling::{called, fields, invocation};
use fake::{Fake, Machine, golden};
use host::{Cmd, Output};
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::pve_upgrade_info;

const LIST: &str = "/etc/apt/sources.list";
const OLD: &str = "deb http://download.proxmox.com/debian/pve bookworm pve-no-subscription\n";
const BROUGHT: &str = "/etc/apt/sources.list.d/pve-enterprise.sources";
const CHANGES: &str = "Inst pve-manager [8.4.14] (9.1.10 P [all])\nInst proxmox-ve [8.4.0] (9.1.0 P [all])\nInst base-files [12.4] (13.8 D [all])\n";

fn install(machine: &Machine, [manager, meta, base]: [&str; 3]) {
    let packages = [("pve-manager", manager), ("proxmox-ve", meta), ("base-files", base)];
    let entry =
        |(name, version)| format!("Package: {name}\nStatus: install ok installed\nVersion: {version}\n\n");
    machine.write("/var/lib/dpkg/status", packages.map(entry).concat());
}

/// It fails where its command has the text of `/fails`, and would make the changes of `/more` too.
fn apt(machine: &mut Machine, cmd: &Cmd) -> Output {
    let (line, fails) = (cmd.line(), machine.read("/fails"));
    if !fails.is_empty() && line.contains(&fails) {
        return Output {
            code: Some(100),
            stderr: "E: No space left on device\n".into(),
            ..Output::default()
        };
    }
    let is_offered = line.contains("rehearsal") || machine.read(LIST).contains("trixie");
    let is_old = machine.read("/var/lib/dpkg/status").contains("8.4.14");
    if line.contains("--yes --fix-broken") && is_offered {
        install(machine, ["9.1.10", "9.1.0", "13.8"]);
        machine
            .write(BROUGHT, "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\n");
        machine.write("/boot/vmlinuz-6.17.2-1-pve", "");
    }
    let is_asked = line.contains("--simulate") && is_offered && is_old;
    let stdout = if is_asked { machine.read("/more") + CHANGES } else { String::new() };
    Output { code: Some(0), stdout, ..Output::default() }
}

/// A member of 8.4 that is out of service.
fn member() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    install(&fake.machine(), ["8.4.14", "8.4.0", "12.4"]);
    std::fs::remove_dir_all(fake.path("/etc/apt/sources.list.d")).unwrap();
    for (path, text) in [
        (LIST, OLD),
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
    fields(called(
        run,
        &fake.node(),
        &invocation(&MODULE, json!({"cluster_name": "oracle", "to": 9, "state": state})),
    ))
}

fn fails(result: &Map<String, Value>, words: &str) {
    assert!(result.contains_key("failed") && result["msg"].as_str().unwrap().contains(words), "{result:?}");
}

/// Ids of what prevents the upgrade.
fn findings(fake: &Fake, accept: &[&str]) -> Vec<String> {
    let args = json!({"cluster_name": "oracle", "to": 9, "accept": accept});
    let result =
        fields(called(pve_upgrade_info::run, &fake.node(), &invocation(&pve_upgrade_info::MODULE, args)));
    let Some(checks) = result.get("checks") else { return vec![result["msg"].to_string()] };
    let found: Vec<formats::finding::Finding> = serde_json::from_value(checks.clone()).unwrap();
    found.into_iter().filter(|found| found.is_fatal()).map(|found| found.id).collect()
}

#[test]
fn all_findings_come_at_once_and_only_guards_can_t_be_accepted() {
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
    let all = ["space", "third-party-sources", "new-packages", "kernel", "network-at-boot", "kernel-modules"];
    assert_eq!(findings(&fake, &[]), all);
    assert_eq!(findings(&fake, &all), ["new-packages"]);
    assert!(findings(&fake, &["spcae"])[0].contains("there is no check"));
    assert_eq!(fake.machine().read(LIST), OLD);
}

#[test]
fn a_node_is_upgraded_once_and_is_finished_only_after_its_reboot() {
    let fake = member();
    let mut check = invocation(&MODULE, json!({"cluster_name": "oracle", "to": 9}));
    check.check_mode = true;
    assert_eq!(fields(called(run, &fake.node(), &check))["changed"], true);
    assert_eq!(call(&fake, "resumed")["changed"], false);
    assert_eq!(fake.machine().read(LIST), OLD);

    let done = call(&fake, "present");
    assert_eq!(
        (done.get("changed"), done.get("stage")),
        (Some(&json!(true)), Some(&json!("installed"))),
        "{done:?}"
    );
    assert!(fake.machine().read(BROUGHT).starts_with("Enabled: no\n"));
    assert_eq!(call(&fake, "present")["changed"], false);
    fails(&call(&fake, "finished"), "is not finished");

    std::fs::remove_dir_all(fake.path("/run/sddc-pve")).unwrap();
    assert_eq!(call(&fake, "resumed")["stage"], "rebooted");
    let closed = call(&fake, "finished");
    assert_eq!((&closed["stage"], &closed["left"]), (&Value::Null, &json!(["pve8to9: dkms modules found"])));
    assert_eq!(call(&fake, "present")["changed"], false);
}

#[test]
fn a_node_in_service_or_of_another_cluster_is_refused() {
    let fake = member();
    let other = invocation(&MODULE, json!({"cluster_name": "other", "to": 9}));
    fails(&fields(called(run, &fake.node(), &other)), "not in \"other\"");
    std::fs::remove_file(fake.path("/etc/pve/priv/sddc-pve/maintenance/pve3.json")).unwrap();
    fails(&call(&fake, "present"), "pve3 is in service");
    assert_eq!(fake.machine().read(LIST), OLD);
}

#[test]
fn before_the_point_of_no_return_a_failure_restores_the_sources() {
    for (path, text, words) in [
        ("/fails", "--download-only", "No space left"),
        ("/more", "Remv corosync [3]\n", "apt would remove corosync"),
    ] {
        let fake = member();
        fake.write(path, text);
        fails(&call(&fake, "present"), words);
        assert_eq!(fake.machine().read(LIST), OLD);
        assert_eq!(call(&fake, "resumed")["stage"], Value::Null);
    }
}

#[test]
fn after_it_the_next_run_goes_on_and_no_reboot_is_due_before_the_node_can_boot() {
    let fake = member();
    fake.write("/fails", "--yes --fix-broken");
    fails(&call(&fake, "present"), "do not reboot this node");
    assert!(
        fake.machine().read(LIST).contains("trixie") && upgrade::ensure_not_under_way(&fake.node()).is_err()
    );
    fake.write("/fails", "");
    std::fs::remove_file(fake.path("/boot/initrd.img-6.17.2-1-pve")).unwrap();
    fails(&call(&fake, "resumed"), "has no initramfs");
    fake.write("/boot/initrd.img-6.17.2-1-pve", "");
    assert_eq!(call(&fake, "resumed")["stage"], "installed");
}

#[test]
fn the_cluster_is_complete_when_its_groups_are_rules() {
    let fake = member();
    fake.write(ha::GROUPS, "group: left\n\tnodes pve1\n");
    // Without resources no manager is there to do it.
    assert_eq!(call(&fake, "complete")["changed"], false);
    fake.write(ha::RESOURCES, "ct: 100\n\tgroup left\n");
    let args = json!({"cluster_name": "oracle", "to": 9, "state": "complete", "timeout": 10});
    fails(&fields(called(run, &fake.node(), &invocation(&MODULE, args))), "groups.cfg has 1 groups");
}
