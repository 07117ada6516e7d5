//! Tests of the checks and the first steps of a Ceph-only upgrade, using real output of Ceph 18 and 20.

use fake::Fake;
use fake::ceph::Answers;
use fake::fixtures::killed_at;
use fake::harness::{fields, invocation, run_module};
use formats::finding::{Finding, fatal_lines};
use host::Output;
use serde_json::{Map, json};

use super::*;
use crate::modules::{pve_upgrade_ceph, pve_upgrade_info};

const LIST: &str = "/etc/apt/sources.list";
const STATUS: &str = "/var/lib/dpkg/status";

fn install(fake: &Fake, manager: &str, ceph: &str) {
    let entry =
        |(name, version)| format!("Package: {name}\nStatus: install ok installed\nVersion: {version}\n\n");
    fake.write(STATUS, [("pve-manager", manager), (PACKAGE, ceph)].map(entry).concat());
    let name = release::name(package_version::major(ceph).unwrap()).unwrap();
    fake.write(LIST, format!("deb http://download.proxmox.com/debian/ceph-{name} trixie no-subscription\n"));
    fake.write("/offered", format!("Inst ceph-common [{ceph}] (20.2.4-pve3 P [amd64])\n"));
}

/// Returns a member whose daemons run this release. The file `/offered` lists the changes that the new package source
/// would make.
fn member(release: u32) -> (Fake, Answers) {
    let (fake, answers) = fake::ceph::member(release);
    std::fs::remove_dir_all(fake.path("/etc/apt/sources.list.d")).unwrap();
    install(&fake, "9.1.10", &format!("{release}.2.7"));
    for query in ["osd ok-to-stop 0", "mon ok-to-stop pve1", "mds ok-to-stop pve1"] {
        answers.lock().unwrap()[query] = json!(true);
    }
    fake.on(|machine, cmd| {
        let line = cmd.line();
        let is_new = line.contains("--simulate")
            && (line.contains("rehearsal") || machine.read(LIST).contains("tentacle"));
        let stdout = if is_new { machine.read("/offered") } else { String::new() };
        let output = Output { code: Some(0), stdout, ..Output::default() };
        (["env", "apt-get", "dpkg"].contains(&&*cmd.program) || line.contains("try-reload"))
            .then_some(Ok(output))
    });
    (fake, answers)
}

fn info(fake: &Fake, accept: &[&str]) -> Map<String, Value> {
    let nodes = ["pve1", "pve2", "pve3"].map(|name| json!({"name": name, "address": "10.88.0.11"}));
    let args =
        json!({"cluster_name": "oracle", "to": 9, "ceph": "tentacle", "accept": accept, "nodes": nodes});
    fields(run_module(pve_upgrade_info::run, &fake.node(), &invocation(&pve_upgrade_info::MODULE, args)))
}

fn blocking_findings(fake: &Fake, accept: &[&str]) -> String {
    let result = info(fake, accept);
    let findings: Vec<Finding> =
        serde_json::from_value(result.get("checks").unwrap_or_else(|| panic!("{result:?}")).clone()).unwrap();
    fatal_lines(&findings).join("\n")
}

#[test]
fn output_of_both_ceph_releases_is_parsed() {
    for release in fake::ceph::RELEASES {
        let (fake, _) = member(release);
        let (node, result) = (fake.node(), info(&fake, &[]));
        assert_eq!([&result["ceph_release"], &result["ceph_newest"]], [&json!(release); 2], "{result:?}");
        assert_eq!((&result["is_due"], blocking_findings(&fake, &[])), (&json!(release < 20), String::new()));
        for (kind, id) in [("mon", "pve1"), ("mgr", "pve1"), ("osd", "0"), ("mds", "pve1")] {
            assert_eq!(release_of(&node, kind, id).unwrap(), release);
        }
        assert!(inspect::has_manager(&node).unwrap());
        assert_eq!(filesystems(&node).unwrap()[0]["flags_state"]["allow_standby_replay"], true);
    }
}

#[test]
fn each_requirement_of_a_release_is_checked_before_the_upgrade() {
    type Breakage = fn(&Fake, &mut Value);
    let cases: [(&str, &str, Breakage); 11] = [
        ("ceph-next", "Ceph tentacle (20) is not available for Proxmox VE 8", |fake, _| {
            install(fake, "8.4.14", "19.2.3-pve3")
        }),
        ("ceph-next", "requires pve-manager>=9.1.4", |fake, _| install(fake, "9.0.11", "19.2.3-pve3")),
        ("ceph-next", "requires ceph-common>=19.2.3-pve3", |fake, _| install(fake, "9.1.10", "19.2.3-pve2")),
        ("ceph-next", "FileStore", |_, ceph| {
            ceph["osd count-metadata osd_objectstore"]["filestore"] = json!(1)
        }),
        ("ceph-packages", "19.2.6-pve1 can only be upgraded to 20.2.4 or later", |fake, _| {
            install(fake, "9.1.10", "19.2.6-pve1");
            fake.write("/offered", "Inst ceph-common [19.2.6-pve1] (20.2.2-pve1 P [amd64])\n");
        }),
        ("ceph-packages", "APT would remove ceph-osd", |fake, _| {
            fake.write("/offered", "Remv ceph-osd [18.2.7]\n")
        }),
        ("ceph-elsewhere", "daemons on nas", |_, ceph| ceph["node ls"]["osd"]["nas"] = json!([3])),
        ("ceph-modules", "module zabbix", |_, ceph| {
            ceph["mgr dump"]["modules"] = json!(["restful", "zabbix"])
        }),
        ("ceph-modules", "module restful", |_, ceph| {
            ceph["mgr dump"] = json!({"modules": ["restful"], "services": {"restful": "https://pve1:8003/"}});
        }),
        ("ceph-min-size", "inactive", |fake, _| {
            fake.answer(
                "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 osd ok-to-stop 0",
                16,
                "8 PGs would be inactive",
            );
        }),
        ("ceph-pauses", "no quorum", |fake, _| {
            fake.answer(
                "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mon ok-to-stop pve1",
                16,
                "no quorum",
            );
        }),
    ];
    for (id, expected, breakage) in cases {
        let (fake, answers) = member(18);
        breakage(&fake, &mut answers.lock().unwrap());
        let findings = blocking_findings(&fake, &[]);
        assert!(
            findings.starts_with(&format!("[ERROR {id}]"))
                && findings.contains(expected)
                && !findings.contains('\n'),
            "{findings}"
        );
        assert_eq!(
            blocking_findings(&fake, &[id]).is_empty(),
            !["ceph-next", "ceph-packages"].contains(&id),
            "{id}"
        );
        assert!(!fake.machine().read(LIST).contains("tentacle"));
    }
}

#[test]
fn preview_lists_accompanying_packages_reloaded_services_and_changed_settings() {
    let (fake, _) = member(18);
    fake.write(
        "/offered",
        "Inst ceph-common [18.2.7] (20.2.4-pve3 P [amd64])\nInst libnew (1.0 P [amd64])\nInst smartmontools [7.4] (7.5 \
         P [amd64])\nRemv libold [0.9]\n",
    );
    let args = json!({"to": 9, "ceph": "tentacle", "nodes": {"pve1": info(&fake, &[])}, "only": [], "controllers": []});
    let plan = crate::modules::pve_upgrade_plan_info::run(serde_json::from_value(args).unwrap());
    let report = Value::from(fields(plan))["report"].to_string();
    for expected in [
        "pve1: other packages that change with Ceph: libnew (new), libold (removed), smartmontools (upgraded)",
        "pvedaemon, pveproxy and pvestatd are reloaded",
        "noout is set",
        "max_mds 1",
        "OSDs of older releases",
    ] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
}

fn run_step(fake: &Fake, part: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "to": 20, "part": part, "timeout": 60});
    fields(run_module(pve_upgrade_ceph::run, &fake.node(), &invocation(&pve_upgrade_ceph::MODULE, args)))
}

fn set_manager_state(fake: &Fake, state: &str) {
    let show_command = "systemctl show --property=Id,ActiveState,UnitFileState ceph-mgr@pve1.service";
    fake.answer(show_command, 0, &format!("ActiveState={state}\n"));
    for line in
        ["reset-failed ceph-mgr@pve1", "reset-failed ceph-mgr@pve1.service", "restart ceph-mgr@pve1.service"]
    {
        fake.answer(&format!("systemctl {line}"), 0, "");
    }
}

#[test]
fn removed_manager_module_is_disabled_before_any_package_is_installed() {
    let (fake, answers) = member(18);
    set_manager_state(&fake, "active");
    answers.lock().unwrap()["mgr dump"]["modules"] = json!(["iostat", "restful"]);
    answers.lock().unwrap()["mgr module disable restful"] = json!({});
    assert_eq!(blocking_findings(&fake, &[]), "");
    let result = run_step(&fake, "packages");
    assert_eq!(result.get("changed"), Some(&json!(true)), "{result:?}");
    let position_of = |text: &str| {
        fake.calls().iter().position(|line| line.contains(text)).unwrap_or_else(|| panic!("{text}"))
    };
    assert!(
        position_of("disable restful") < position_of("--yes")
            && position_of("--yes") < position_of("try-reload-or-restart pvedaemon")
    );
    assert!(fake.machine().read(LIST).contains("/ceph-tentacle trixie"));
}

#[test]
fn failed_manager_is_restarted_but_a_stopped_one_is_not() {
    for (state, is_due) in [("failed", true), ("inactive", false), ("active", false)] {
        let (fake, _) = member(20);
        set_manager_state(&fake, state);
        assert_eq!(run_step(&fake, "mgr").get("changed"), Some(&json!(is_due)), "{state}");
        assert_eq!(fake.calls().contains(&"systemctl restart ceph-mgr@pve1.service".to_owned()), is_due);
    }
}

#[test]
fn manager_that_had_already_failed_does_not_block_the_upgrade() {
    let (fake, answers) = member(20);
    set_manager_state(&fake, "failed");
    answers.lock().unwrap()["mgr metadata pve1"] = json!({});
    assert_eq!(run_step(&fake, "mgr").get("failed"), None);
    answers.lock().unwrap()["mgr stat"]["available"] = json!(false);
    assert!(run_step(&fake, "mgr")["msg"].to_string().contains("no manager is active"));
}

#[test]
fn proxmox_upgrade_runs_the_same_ceph_checks() {
    let (fake, _) = member(18);
    install(&fake, "8.4.14", "18.2.7-pve1");
    fake.write("/offered", "Inst ceph-common [18.2.7-pve1] (19.2.3-pve1~bpo12+1 P [amd64])\n");
    let timeout = Duration::from_secs(60);
    let subject = checks::Subject { node: &fake.node(), to: 19, is_ceph_only: false, nodes: &[], timeout };
    let findings = fatal_lines(&formats::check::Selection::default().run(checks::CHECKS, &subject));
    assert!(findings.len() == 1 && findings[0].starts_with("[ERROR ceph-elsewhere]"), "{findings:?}");
}

#[test]
fn rerun_installs_the_packages_after_a_kill_at_any_command() {
    for kill_point in 1.. {
        let (fake, _) = member(18);
        let args = json!({"cluster_name": "oracle", "to": 20, "part": "packages"});
        let request = invocation(&pve_upgrade_ceph::MODULE, args);
        if killed_at(&fake, kill_point, |node| run_module(pve_upgrade_ceph::run, node, &request)).is_some() {
            assert!(kill_point > 5, "{kill_point}");
            break;
        }
        let earlier_calls = fake.calls().len();
        let result = run_step(&fake, "packages");
        assert!(!result.contains_key("failed"), "killed at {kill_point}: {result:?}");
        assert!(fake.machine().read(LIST).contains("ceph-tentacle"), "killed at {kill_point}");
        let has_reloaded =
            fake.calls()[earlier_calls..].iter().any(|line| line.contains("try-reload-or-restart"));
        assert!(has_reloaded, "killed at {kill_point}");
    }
}

#[test]
fn packages_are_also_upgraded_on_a_client_without_daemons() {
    let (fake, _) = member(18);
    std::fs::remove_dir_all(fake.path("/var/lib/ceph")).unwrap();
    assert_eq!(
        (&info(&fake, &[])["ceph_release"], blocking_findings(&fake, &[])),
        (&json!(18), String::new())
    );
    assert_eq!([&run_step(&fake, "mon")["changed"], &run_step(&fake, "packages")["changed"]], [false, true]);
    fake.write(LIST, "");
    assert_eq!(info(&fake, &[])["msg"], "pve1 does not use Ceph");
}

#[test]
fn file_system_change_is_confirmed_when_tentacle_requires_it() {
    let (fake, answers) = member(20);
    let set_command = "ceph --conf /etc/pve/ceph.conf --connect-timeout 25 fs set files max_mds 2";
    answers.lock().unwrap()["fs set files allow_standby_replay true"] = json!({});
    answers.lock().unwrap()[format!("fs set files max_mds 2 {CONFIRM_FLAG}")] = json!({});
    fake.answer(set_command, 1, "no such file system");
    assert!(set_filesystem(&fake.node(), "files", (2, true)).is_err());
    fake.answer(
        set_command,
        1,
        "One or more file system health warnings are present. To proceed, pass --yes-i-really-mean-it",
    );
    set_filesystem(&fake.node(), "files", (2, true)).unwrap();
}

#[test]
fn autoscaler_is_paused_during_the_upgrade_to_umbrella_unless_it_already_was() {
    for was_paused in [false, true] {
        let (fake, answers) = member(20);
        set_manager_state(&fake, "active");
        let answer = |query: &str, value: Value| answers.lock().unwrap()[query] = value;
        let run_part = |part: &str| {
            let args = json!({"cluster_name": "oracle", "to": 21, "part": part, "timeout": 60});
            let call = invocation(&pve_upgrade_ceph::MODULE, args);
            let result = fields(run_module(pve_upgrade_ceph::run, &fake.node(), &call));
            assert_eq!((result.get("failed"), &result["changed"]), (None, &json!(true)), "{result:?}");
        };
        let position_of = |text: &str| fake.calls().iter().position(|line| line.contains(text));
        let flags = if was_paused { json!(["noautoscale"]) } else { json!([]) };
        answer("osd dump", json!({"flags_set": flags, "require_osd_release": "tentacle"}));
        answer("osd set noautoscale", json!({}));
        answer("osd unset noautoscale", json!({}));
        fake.on(|_, cmd| {
            let stdout = "Inst ceph-common [20.2.7] (21.2.0-pve1 P [amd64])\n".to_owned();
            cmd.line().contains("--simulate").then_some(Ok(Output {
                code: Some(0),
                stdout,
                ..Output::default()
            }))
        });
        run_part("packages");
        assert!(fake.machine().read(LIST).contains("/ceph-umbrella trixie"));
        assert_eq!(position_of("osd set noautoscale").is_some(), !was_paused);
        assert!(position_of("osd set noautoscale") < position_of("--yes"));

        install(&fake, "9.3.1", "21.2.0-pve1");
        answer("versions", json!({}));
        answer("osd dump", json!({"flags_set": ["noautoscale"], "require_osd_release": "umbrella"}));
        if was_paused {
            ChangedSettings::load(&fake.node()).unwrap().save(&fake.node()).unwrap();
        }
        run_part("require");
        assert_eq!(position_of("osd unset noautoscale").is_some(), !was_paused);
    }
}
