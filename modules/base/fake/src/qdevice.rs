//! Simulates corosync-qdevice, corosync-qnetd and their certificate tools. A certificate database is modelled as a
//! directory with one file per certificate.

use formats::corosync_conf::CorosyncConf;
use host::{Output, RunError};

use super::success;
use super::{FakeUnit, Machine};

const MEMBER_DB: &str = "/etc/corosync/qdevice/net/nssdb";
const QNETD_DB: &str = "/etc/corosync/qnetd/nssdb";

impl Machine {
    /// Installs the Debian packages corosync-qdevice and corosync-qnetd, leaving their services stopped.
    pub fn install_qdevice(&mut self) {
        for unit in ["corosync-qdevice.service", "corosync-qnetd.service"] {
            let state = FakeUnit { active: "inactive".to_owned(), enabled: "disabled".to_owned() };
            self.units.insert(unit.to_owned(), state);
        }
    }

    /// Returns whether the quorum device's vote is counted on this member.
    pub(super) fn is_device_voting(&self) -> bool {
        self.is_active("corosync-qdevice.service")
            && self.qnetd_votes
            && self.path(MEMBER_DB).join("Cluster Cert").exists()
            && self.local_conf().is_some_and(|local| local.conf.qdevice_votes() > 0)
    }

    /// Returns a function that maps a node name to its `Qdevice` column in the output of corosync-quorumtool, or `None`
    /// if no member has registered a device.
    pub(super) fn device_flags(&self, conf: &CorosyncConf) -> Option<impl Fn(&str) -> &'static str> {
        let is_registered_locally = self.is_active("corosync-qdevice.service") && conf.qdevice_votes() > 0;
        (is_registered_locally || !self.qdevice_members.is_empty()).then(|| {
            let (own_name, is_voting, registered_peers) =
                (self.hostname.clone(), self.is_device_voting(), self.qdevice_members.clone());
            move |name: &str| match (name == own_name, is_registered_locally) {
                (true, true) if is_voting => "A,V,NMW",
                (true, true) => "A,NV,NMW",
                (false, _) if registered_peers.contains(name) => "A,V,NMW",
                _ => "NR",
            }
        })
    }
}

/// Reproduces the externally visible behaviour of the scripts in corosync-qdevice 3.0.3.
pub(super) fn run(machine: &mut Machine, program: &str, args: &[&str]) -> Result<Output, RunError> {
    let failed = |text: &str| Ok(Output { code: Some(1), stdout: String::new(), stderr: text.to_owned() });
    let is_installed = machine.units.contains_key("corosync-qdevice.service");
    if !is_installed {
        return Err(RunError::NotFound { program: program.to_owned() });
    }
    let read_file = |machine: &Machine, path: &str| machine.read(path);
    match (program, args) {
        ("certutil", ["-L", "-d", db, "-n", name, ..]) => {
            if machine.path(db).join(name).exists() {
                Ok(success(read_file(machine, &format!("{db}/{name}"))))
            } else {
                failed("certutil: Could not find cert\n")
            }
        }
        ("corosync-qdevice-net-certutil", ["-i", "-c", file]) => {
            if machine.path(MEMBER_DB).join("cert9.db").exists() {
                return failed("Certificate database already exists. Delete it to continue\n");
            }
            let ca = read_file(machine, file);
            machine.write(&format!("{MEMBER_DB}/cert9.db"), "");
            machine.write(&format!("{MEMBER_DB}/QNet CA"), ca);
            Ok(success("Importing CA\n".to_owned()))
        }
        ("corosync-qdevice-net-certutil", ["-r", "-n", cluster]) => {
            machine.write(
                &format!("{MEMBER_DB}/qdevice-net-node.crq"),
                format!("\"CN={cluster}\" of {}", machine.hostname),
            );
            Ok(success("Certificate request stored\n".to_owned()))
        }
        ("corosync-qdevice-net-certutil", ["-M", "-c", file]) => {
            let request = read_file(machine, &format!("{MEMBER_DB}/qdevice-net-node.crq"));
            let certificate = read_file(machine, file);
            // The flag is set only if the database holds the matching key.
            let flag = if certificate == format!("signed {request}") { "User" } else { "" };
            machine.write(&format!("{MEMBER_DB}/Cluster Cert"), format!("{certificate}\n{flag}\n"));
            machine.write(&format!("{MEMBER_DB}/qdevice-net-node.p12"), "the key");
            Ok(success("PKCS12 EXPORT SUCCESSFUL\n".to_owned()))
        }
        ("corosync-qnetd-certutil", ["-i", "-G"]) => {
            if machine.path(QNETD_DB).join("cert9.db").exists() {
                return failed("already exists\n");
            }
            let ca = super::machine::certificate("QNet CA of", &machine.hostname);
            machine.write(&format!("{QNETD_DB}/cert9.db"), "");
            machine.write(&format!("{QNETD_DB}/qnetd-cacert.crt"), format!("Certificate:\n    Data:\n{ca}"));
            machine.write(&format!("{QNETD_DB}/QNetd Cert"), "\"CN=Qnetd Server\"");
            Ok(success("Creating new CA\n".to_owned()))
        }
        ("corosync-qnetd-certutil", ["-s", "-c", file, "-n", cluster]) => {
            let request = read_file(machine, file);
            machine.write(&format!("{QNETD_DB}/cluster-{cluster}.crt"), format!("signed {request}"));
            Ok(success("Signing cluster certificate\n".to_owned()))
        }
        _ => failed("usage\n"),
    }
}
