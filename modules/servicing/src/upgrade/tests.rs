//! Tests of package sources, configuration files, NIC names and the checklist, using literal file contents and program
//! output.

use fake::Fake;
use formats::finding::{Finding, fatal_lines};
use tools::nic_names;
use tools::upgrade_checklist::parse;

use super::releases::{self, Release};
use super::sources::{self, Files};
use super::{checklist, conffiles, dist_upgrade};

fn release_9() -> &'static Release {
    releases::find(9).unwrap()
}

fn files(texts: &[(&str, &str)]) -> Files {
    texts.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn sources_keep_their_mirrors_options_and_comments() {
    let before = files(&[
        (
            "a.list",
            "deb http://bookworm.example/debian bookworm main contrib # bookworm\n\
             deb http://s.example bookworm-security main\n\
             deb http://d.example/debian bookworm-backports main\n\
             # deb https://enterprise.proxmox.com/debian/pve bookworm pve-enterprise\n\
             deb [signed-by=/etc/apt/trusted.gpg.d/proxmox-release-bookworm.gpg] http://m.example/pve bookworm pvetest\n\
             deb\thttp://m.example/ceph-quincy/ bookworm no-subscription\n\
             deb http://vendor.example/bookworm/ stable main",
        ),
        (
            "b.sources",
            "Types: deb\nURIs: http://d.example\nSuites:bookworm bookworm-backports\n bookworm-updates\n",
        ),
    ]);
    let after = sources::for_release(&before, release_9());
    assert_eq!(
        after["a.list"],
        "deb http://bookworm.example/debian trixie main contrib # bookworm\n\
         deb http://s.example trixie-security main\n\
         # deb http://d.example/debian bookworm-backports main\n\
         # deb https://enterprise.proxmox.com/debian/pve bookworm pve-enterprise\n\
         deb [signed-by=/usr/share/keyrings/proxmox-archive-keyring.gpg] http://m.example/pve trixie pve-test\n\
         deb\thttp://m.example/ceph-squid/ trixie no-subscription\n\
         deb http://vendor.example/trixie/ stable main"
    );
    assert_eq!(after["b.sources"], "Types: deb\nURIs: http://d.example\nSuites:trixie \n trixie-updates\n");
    assert_eq!(sources::for_release(&after, release_9()), after);
}

#[test]
fn ceph_source_is_never_downgraded() {
    let before =
        files(&[("c.list", "deb http://m/ceph-quincy bookworm x\ndeb http://m/ceph-squid bookworm x\n")]);
    assert_eq!(
        sources::for_ceph(&before, 18)["c.list"],
        "deb http://m/ceph-reef bookworm x\ndeb http://m/ceph-squid bookworm x\n"
    );
}

#[test]
fn enterprise_source_added_by_a_package_is_enabled_only_if_it_replaces_one() {
    let existing = ("old.list", "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n");
    let shipped =
        ("new.sources", "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\n");
    let is_enabled = |current: &[(&str, &str)], before: &[(&str, &str)]| {
        sources::entries(&sources::disable_new_enterprise_sources(&files(current), &files(before))).count()
            == 1
    };
    assert!(!is_enabled(&[shipped], &[]));
    assert!(!is_enabled(&[existing, shipped], &[existing]));
    assert!(is_enabled(&[shipped], &[existing]));
}

const SSHD: &str = "Include /etc/ssh/sshd_config.d/*.conf\nKbdInteractiveAuthentication no\nUsePAM yes\n";

#[test]
fn maintainer_version_is_adopted_only_if_no_local_setting_is_lost() {
    let [lvm, sshd] = release_9().conffiles else { panic!("expected two configuration files") };
    let packaged = format!("# new\n{SSHD}");
    let merged = |local: &str| conffiles::merged(sshd, local, &packaged);
    assert_eq!(
        merged(&format!("PermitRootLogin yes\n{SSHD}")),
        Some(format!("{packaged}\nPermitRootLogin yes\n"))
    );
    assert_eq!(merged(&format!("{SSHD}Port 2222\n")), None);
    assert_eq!(merged(&SSHD.replace("UsePAM yes\n", "")), None);
    let local =
        "devices {\n\t# filter = []\n}\ndevices {\n  global_filter=[\"r|/dev/zd.*|\",\"r|/dev/rbd.*|\"]\n}\n";
    let adopted = conffiles::merged(lvm, local, "# new\n").unwrap();
    assert!(
        adopted.starts_with("# new\n") && adopted.ends_with("[\"r|/dev/zd.*|\",\"r|/dev/rbd.*|\"]\n}\n"),
        "{adopted}"
    );
    assert_eq!(conffiles::merged(lvm, &local.replace("# filter", "filter"), "# new\n"), None);
}

#[test]
fn file_that_fails_validation_is_not_adopted_and_is_left_to_the_administrator() {
    const PATH: &str = "/etc/ssh/sshd_config";
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/var/lib/ucf/hashfile", format!("0382ac  {PATH}\n"));
    fake.write(PATH, SSHD);
    fake.write(&format!("{PATH}.ucf-dist"), format!("# new\n{SSHD}"));
    fake.answer("sshd -t", 255, "");
    assert!(conffiles::adopt(&fake.node(), release_9()).unwrap().is_empty());
    assert_eq!(fake.machine().read(PATH), SSHD);
    assert_eq!(conffiles::unmerged(&fake.node()).unwrap(), [format!("{PATH}.ucf-dist")]);
    fake.answer("sshd -t", 0, "");
    let temp_files = ["/etc/ssh/.sshd_config.sddc.hNRWCW", "/etc/ssh/.sshd_config.ucf-old.sddc.x7Gk2a"];
    temp_files.iter().for_each(|temp_file| fake.write(temp_file, "of a run that was killed"));
    assert_eq!(conffiles::adopt(&fake.node(), release_9()).unwrap(), [PATH]);
    assert!(!temp_files.iter().any(|temp_file| fake.path(temp_file).exists()));
    assert!(
        fake.machine().read(PATH).starts_with("# new")
            && conffiles::unmerged(&fake.node()).unwrap().is_empty()
    );
}

#[test]
fn nic_names_are_pinned_unless_already_pinned_or_unsafe_to_pin() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let ip_output = [("eno1", 1), ("lan", 2), ("eth0", 3), ("wan1", 4), ("wan2", 4)].map(|(name, mac)| {
        serde_json::json!({"ifname": name, "link_type": "ether", "address": format!("02:00:00:00:00:0{mac}"), "flags": ["UP"]})
    });
    fake.answer("ip -json -details address", 0, &serde_json::to_string(&ip_output).unwrap());
    for (name, index, file) in
        [("eno1", 2, "/usr/lib/systemd/network/99-default"), ("lan", 3, "/etc/systemd/network/70-lan")]
    {
        fake.write(&format!("/sys/class/net/{name}/ifindex"), format!("{index}\n"));
        fake.write(&format!("/run/udev/data/n{index}"), format!("E:ID_NET_LINK_FILE={file}.link\n"));
    }
    fake.write("/etc/systemd/network/70-lan.link", "[Link]\nName=lan\n");
    let problems = nic_names::inspect(&fake.node()).unwrap().problems;
    assert_eq!(problems.iter().map(|text| &text[..4]).collect::<Vec<_>>(), ["eth0", "wan1", "wan2"]);
    assert_eq!(nic_names::pin(&fake.node()).unwrap(), ["eno1"]);
    let pin = fake.machine().read("/etc/systemd/network/50-sddc-pve-eno1.link");
    assert!(pin.contains("MACAddress=02:00:00:00:00:01\n") && pin.ends_with("Name=eno1\n"), "{pin}");
}

#[test]
fn link_file_keeps_a_nic_name_only_if_it_assigns_that_name() {
    for (text, drop_in, is_kept) in [
        ("[Link]\nName = eno1\n", "", true),
        ("[Link]\nNamePolicy=mac\n", "", true),
        ("[Link]\nWakeOnLan=magic\n#Name=eno1\n", "", false),
        ("[Link]\nName=eno1\nNamePolicy=keep kernel onboard path\n", "", false),
        ("[Link]\nName=lan\n", "", false),
        ("[Link]\nNamePolicy=path\n", "[Link]\nNamePolicy=\nName=eno1\n", true),
        ("[Link]\nName=eno1\n", "[Link]\nNamePolicy=path\n", false),
    ] {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let ip_output =
            r#"[{"ifname": "eno1", "link_type": "ether", "address": "02:00:00:00:00:01", "flags": ["UP"]}]"#;
        fake.answer("ip -json -details address", 0, ip_output);
        fake.write("/sys/class/net/eno1/ifindex", "2\n");
        // udev recorded the path that the file has in the initramfs.
        fake.write("/run/udev/data/n2", "E:ID_NET_LINK_FILE=/usr/lib/systemd/network/10-own.link\n");
        fake.write("/etc/systemd/network/10-own.link", text);
        fake.write("/usr/lib/systemd/network/10-own.link.d/more.conf", drop_in);
        let nics = nic_names::inspect(&fake.node()).unwrap();
        assert_eq!((nics.problems.is_empty(), nics.pinnable.len()), (is_kept, 0), "{text}{drop_in}");
    }
}

/// The output of `pve8to9 --full` from pve-manager 8.4.21.
const CHECKLIST_OUTPUT: &str = include_str!("../../tests/checklist/pve8to9-8.4.21.txt");

#[test]
fn each_checklist_warning_and_failure_has_an_id_unless_the_upgrade_handles_it() {
    let messages = parse(CHECKLIST_OUTPUT).unwrap();
    let ids = |findings: &[Finding]| -> Vec<String> {
        findings.iter().filter(|finding| finding.is_fatal()).map(|finding| finding.id.clone()).collect()
    };
    let findings = checklist::findings(release_9(), "pve8to9", &messages, &[]);
    assert_eq!(ids(&findings), ["running-kernel", "vm-monitor-privilege", "sysctl-conf", "microcode"]);
    assert!(findings.last().unwrap().finding.ends_with("and run: apt install intel-microcode"));
    let unknown = parse("WARN: storage 'nas' enabled but not active!\nWARNINGS: 1\nFAILURES: 0\n").unwrap();
    let id = checklist::findings(release_9(), "pve8to9", &unknown, &[]).remove(0).id;
    assert!(id == "pve8to9-storage-enabled-but-not-active" && checklist::has_id(release_9(), &id), "{id}");
    assert!(fatal_lines(&checklist::findings(release_9(), "pve8to9", &messages, &ids(&findings))).is_empty());
}

#[test]
fn truncated_or_unrecognised_checklist_output_is_an_error() {
    let error = |text: &str| parse(text).unwrap_err().to_string();
    assert_eq!(
        error(CHECKLIST_OUTPUT.split("= SUMMARY").next().unwrap()),
        "it exited before printing its summary"
    );
    assert!(error(&CHECKLIST_OUTPUT.replace("FAIL: ", "FATAL: ")).starts_with("its summary counts"));
}

#[test]
fn temporary_file_of_an_interrupted_source_write_is_removed() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let temp_file = "/etc/apt/sources.list.d/.ceph.list.sddc.hNRWCW";
    fake.write(temp_file, "deb");
    sources::write(&fake.node(), &files(&[("/etc/apt/sources.list.d/ceph.list", "deb x")])).unwrap();
    assert!(!fake.path(temp_file).exists());
}

#[test]
fn package_whose_maintainer_script_failed_is_not_reported_as_missing() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-manager\nStatus: install ok half-configured\nVersion: 9.1.10\n",
    );
    let mismatch = |name: &str| dist_upgrade::version_mismatch(&fake.node(), name, 9, &[]).unwrap();
    assert_eq!(
        (mismatch("pve-manager"), mismatch("proxmox-ve")),
        (None, Some("proxmox-ve would be missing".into()))
    );
}
