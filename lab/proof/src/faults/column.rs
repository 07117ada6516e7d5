//! The columns of the matrix: the faults, how the lab injects them, and the operations to which they do not apply.

use anyhow::Result;

use super::rows::Operation;
use crate::lab::{Lab, Node};
use crate::wait;

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Column {
    /// The operation and all its child processes are killed with `kill -9`.
    Killed,
    /// The controller's connections are killed with `kill -9`.
    ControllerKilled,
    /// The node that runs the operation loses power.
    NodeOff,
    /// The other node involved loses power.
    PeerOff,
    /// Both links of the node are cut.
    LinkCut,
    /// The node's disk is full.
    DiskFull,
    /// The node's pmxcfs rejects writes.
    ReadOnly,
    /// corosync fails to start on the node.
    CorosyncFailsToStart,
    /// The API of every node responds with status 500.
    ApiFails,
    /// The API of every node never responds.
    ApiHangs,
    /// The API of every node presents a different certificate.
    ApiWrongCertificate,
    /// The node's clock jumps.
    Clock,
}

/// The mount point of the small disk. The disk holds `SMALL_DISK_DIRS`, which cover everything that an operation writes
/// outside /etc/pve and /run.
const SMALL_DISK: &str = "/mnt/small";
const SMALL_DISK_DIRS: &str =
    "/var/lib/sddc-pve /var/lib/pve-cluster /var/lib/corosync /etc/corosync /etc/ssh /root/.ssh /var/log";
const WRONG_CERTIFICATE: &str = "/root/foreign.pem";

impl Column {
    /// All faults, in column order.
    pub const ALL: [Column; 12] = [
        Self::Killed,
        Self::ControllerKilled,
        Self::NodeOff,
        Self::PeerOff,
        Self::LinkCut,
        Self::DiskFull,
        Self::ReadOnly,
        Self::CorosyncFailsToStart,
        Self::ApiFails,
        Self::ApiHangs,
        Self::ApiWrongCertificate,
        Self::Clock,
    ];

    /// Returns the fault's name on the command line.
    pub fn id(self) -> &'static str {
        match self {
            Self::Killed => "killed",
            Self::ControllerKilled => "controller-killed",
            Self::NodeOff => "node-off",
            Self::PeerOff => "other-off",
            Self::LinkCut => "link-cut",
            Self::DiskFull => "disk-full",
            Self::ReadOnly => "pmxcfs-read-only",
            Self::CorosyncFailsToStart => "corosync-refuses",
            Self::ApiFails => "api-500",
            Self::ApiHangs => "api-hangs",
            Self::ApiWrongCertificate => "api-certificate",
            Self::Clock => "clock",
        }
    }

    /// Returns whether the fault applies to an operation. Creating a cluster involves no other node.
    pub fn is_possible(self, operation: Operation) -> bool {
        self != Self::PeerOff || operation.peer().is_some()
    }

    /// Returns whether the fault kills the operation itself.
    pub fn kills_operation(self) -> bool {
        matches!(self, Self::Killed | Self::NodeOff | Self::Clock)
    }

    /// Returns whether the fault unavoidably costs the members their quorum, for example because one of three members
    /// is already offline.
    pub fn breaks_quorum(self, operation: Operation) -> bool {
        match operation {
            Operation::Remove => matches!(self, Self::NodeOff | Self::PeerOff | Self::LinkCut),
            Operation::AdmitThird => matches!(self, Self::NodeOff | Self::LinkCut),
            Operation::JoinThird | Operation::JoinGuests | Operation::Reset => self == Self::PeerOff,
            Operation::Links => false,
            _ => true,
        }
    }

    /// Sets up what the fault needs before the operation starts.
    pub fn prepare(self, lab: &Lab<'_>, nodes: &[Node], target: Node) -> Result<()> {
        match self {
            // corosync has a private /tmp, so it only sees the mounts that existed when it started and has to be
            // restarted. The systemd journal is trimmed because it would not fit on the small disk after many cells.
            Self::DiskFull => {
                let script = format!(
                    "set -e; was=$(systemctl is-active corosync || true); systemctl stop pve-cluster corosync; journalctl --quiet --rotate --vacuum-size=16M; mkdir -p {SMALL_DISK}; mount -t tmpfs -o size=96m,mode=755 tmpfs {SMALL_DISK}; \
                     for dir in {SMALL_DISK_DIRS}; do mkdir -p $dir {SMALL_DISK}$dir; chmod --reference=$dir {SMALL_DISK}$dir; \
                     cp -a $dir/. {SMALL_DISK}$dir/; mount --bind {SMALL_DISK}$dir $dir; done; \
                     test \"$was\" != active || systemctl start corosync; systemctl start pve-cluster"
                );
                lab.exec_checked(target, &["sh", "-c", &script])?;
                wait::on(lab, target, "test -e /etc/pve/.members")
            }
            Self::ApiWrongCertificate => nodes.iter().try_for_each(|node| {
                let script = format!(
                    "test -e {WRONG_CERTIFICATE} || openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=foreign -days 2 \
                     -keyout /root/foreign.key -out /root/foreign.crt 2>/dev/null; \
                     cat /root/foreign.key /root/foreign.crt >{WRONG_CERTIFICATE}"
                );
                lab.exec_checked(*node, &["sh", "-c", &script]).map(drop)
            }),
            _ => Ok(()),
        }
    }

    /// Injects the fault while the operation is paused. The caller is responsible for killing the controller.
    pub fn inject(self, lab: &Lab<'_>, nodes: &[Node], target: Node, peer: Option<Node>) -> Result<()> {
        let shell = |node: Node, command: &str| lab.exec_checked(node, &["sh", "-c", command]).map(drop);
        let inject_api_fault = |fault: &str| {
            let faults = format!("{{\"api\":[{fault}]}}");
            nodes.iter().try_for_each(|node| lab.set_emulator_faults(*node, Some(&faults)))
        };
        match self {
            Self::Killed => crate::stop_at_step::kill(lab, target),
            Self::ControllerKilled => Ok(()),
            Self::NodeOff => lab.kill(target),
            Self::PeerOff => peer.map_or(Ok(()), |peer| lab.kill(peer)),
            Self::LinkCut => lab.unplug(target, None),
            Self::DiskFull => shell(
                target,
                &format!(
                    "cat /dev/zero >{SMALL_DISK}/filler 2>/dev/null; test $(df --output=avail {SMALL_DISK} | tail -1) = 0"
                ),
            ),
            Self::ReadOnly => lab.set_emulator_faults(target, Some(r#"{"pmxcfs":"read-only"}"#)),
            // The lab's built-in fault only takes effect when pmxcfs starts, but some operations start corosync first.
            Self::CorosyncFailsToStart => shell(target, "chmod 0644 /usr/sbin/corosync"),
            Self::ApiFails => inject_api_fault(r#"{"path":"/","status":500}"#),
            Self::ApiHangs => inject_api_fault(r#"{"path":"/","hang":true}"#),
            Self::ApiWrongCertificate => nodes.iter().try_for_each(|node| {
                lab.set_emulator_faults(
                    *node,
                    Some(&format!("{{\"wrong_certificate\":\"{WRONG_CERTIFICATE}\"}}")),
                )?;
                shell(*node, "systemctl reload-or-restart pveproxy")
            }),
            Self::Clock => {
                crate::stop_at_step::kill(lab, target)?;
                crate::stop_at_step::await_finished(lab, target)
            }
        }
    }

    /// Clears the fault after the operation has finished.
    pub fn clear(self, lab: &Lab<'_>, nodes: &[Node], target: Node, peer: Option<Node>) -> Result<()> {
        let shell = |node: Node, command: &str| lab.exec_checked(node, &["sh", "-c", command]).map(drop);
        match self {
            Self::Killed | Self::ControllerKilled => Ok(()),
            Self::NodeOff => lab.start(target),
            Self::PeerOff => peer.map_or(Ok(()), |peer| lab.start(peer)),
            Self::LinkCut => lab.plug_in(target, None),
            Self::DiskFull => shell(target, &format!("rm {SMALL_DISK}/filler")),
            Self::ReadOnly => lab.set_emulator_faults(target, None),
            Self::CorosyncFailsToStart => shell(target, "chmod 0755 /usr/sbin/corosync"),
            Self::ApiFails | Self::ApiHangs => {
                nodes.iter().try_for_each(|node| lab.set_emulator_faults(*node, None))
            }
            Self::ApiWrongCertificate => nodes.iter().try_for_each(|node| {
                lab.set_emulator_faults(*node, None)?;
                shell(*node, "systemctl reload-or-restart pveproxy")
            }),
            Self::Clock => Ok(()),
        }
    }
}

/// Moves the contents of the small disk back to their original locations.
pub fn remove_small_disk(lab: &Lab<'_>, target: Node) -> Result<()> {
    let script = format!(
        "set -e; was=$(systemctl is-active corosync || true); systemctl stop pve-cluster corosync; for dir in {SMALL_DISK_DIRS}; do \
         umount -l $dir; test $dir = /var/log || find $dir -mindepth 1 -delete; cp -a {SMALL_DISK}$dir/. $dir/; done; umount {SMALL_DISK}; \
         test $was != active || systemctl start corosync; systemctl start pve-cluster; systemctl try-restart ssh"
    );
    lab.exec_checked(target, &["sh", "-c", &script]).map(drop)
}

/// Simulates a clock jump by shifting the timestamps of a node's journals, its cluster locks, and any lock recorded in
/// a journal. To a program that reads these timestamps, the clock appears to have jumped in the opposite direction.
pub fn shift_timestamps(lab: &Lab<'_>, target: Node, seconds: i64) -> Result<()> {
    const SCRIPT: &str = r#"
import glob, json, os, sys
by = int(sys.argv[1])
for path in glob.glob("/var/lib/sddc-pve/operations/*.json"):
    with open(path) as file:
        journal = json.load(file)
    journal["started"] += by
    journal["deadline"] += by
    lock = journal["marks"].get("cluster_lock")
    if lock:
        name, *times = lock.split(" ")
        journal["marks"]["cluster_lock"] = " ".join([name] + [str(int(time) + by) for time in times])
    with open(path, "w") as file:
        json.dump(journal, file)
for path in glob.glob("/etc/pve/priv/lock/*") + glob.glob("/run/sddc-pve/*") + glob.glob("/var/lib/sddc-pve/*"):
    time = os.stat(path).st_mtime + by
    try:
        os.utime(path, (time, time))
    except PermissionError:
        pass
"#;
    lab.exec_checked(target, &["python3", "-c", SCRIPT, &seconds.to_string()]).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cluster_creation_has_no_other_node() {
        let missing: Vec<_> = Operation::ALL
            .into_iter()
            .flat_map(|operation| Column::ALL.map(|column| (operation, column)))
            .filter(|(operation, column)| !column.is_possible(*operation))
            .collect();
        assert_eq!(missing, [(Operation::Create, Column::PeerOff)]);
    }
}
