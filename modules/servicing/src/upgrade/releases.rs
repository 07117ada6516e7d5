//! What differs from one major upgrade to the next. A further release is a further entry of [`RELEASES`]. Pure.

use anyhow::Context;

/// A major release of Proxmox VE, and the way to it from the one before.
#[derive(Debug)]
pub struct Release {
    /// Its number.
    pub major: u32,
    /// Debian's number below it.
    pub debian: u32,
    /// Debian's suite before it.
    pub old_suite: &'static str,
    /// Debian's suite with it.
    pub suite: &'static str,
    /// The oldest pve-manager from which it is reached.
    pub least: &'static str,
    /// The release of Ceph that both have.
    pub ceph: u32,
    /// Components of package sources that are spelt otherwise.
    pub components: &'static [(&'static str, &'static str)],
    /// Proxmox's program that checks a node before and after.
    pub checklist: &'static str,
    /// The same of a Proxmox Backup Server on the node.
    pub backup_checklist: &'static str,
    /// What these programs say, by a part of each message.
    pub topics: &'static [Topic],
    /// Configuration files for which Proxmox's guide recommends the maintainer's version.
    pub conffiles: &'static [Conffile],
    /// Whether groups of high availability become rules.
    pub converts_ha_groups: bool,
    /// What the guide leaves to a person when all nodes are done.
    pub afterwards: &'static [&'static str],
}

/// Messages of the checklist about one thing.
#[derive(Debug)]
pub struct Topic {
    /// A message has one of these.
    pub words: &'static [&'static str],
    /// The id by which it is accepted; `None` where the upgrade itself sees to it, or has a check of its own.
    pub id: Option<&'static str>,
    /// Whether the id is one of failures, or one of warnings and notices. It is never both.
    pub is_failure: bool,
}

/// A configuration file that is replaced unless a person has changed a setting in it.
#[derive(Debug)]
pub struct Conffile {
    /// Where it is.
    pub path: &'static str,
    /// Settings that the package came with, without blanks.
    pub shipped: &'static [&'static str],
    /// Settings that Proxmox VE adds, by how they begin. They are carried over.
    pub added: &'static [&'static str],
    /// What stands before and after those in the new file.
    pub frame: (&'static str, &'static str),
    /// A program that fails where the file is not valid.
    pub test: &'static [&'static str],
}

const RELEASES: &[Release] = &[Release {
    major: 9,
    debian: 13,
    old_suite: "bookworm",
    suite: "trixie",
    least: "8.4.1",
    ceph: 19,
    components: &[("pvetest", "pve-test")],
    checklist: "pve8to9",
    backup_checklist: "pbs3to4",
    // PVE/CLI/pve8to9.pm
    topics: &[
        handled(&["running guest(s) detected", "'noout' flag", "legacy spelling 'pvetest'"]),
        handled(&["updates for the following packages", "free space on root file system"]),
        handled(&["old for upgrade", "multiple running versions", "overall version mismatch"]),
        handled(&["Ceph health reported as"]),
        named("boot-loader", &["systemd-boot package installed on legacy-boot"]),
        named("grub-efi-package", &["grub-efi-amd64 meta-package not installed"]),
        named("removable-boot-loader", &["Removable bootloader found"]),
        failure("systemd-boot-package", &["systemd-boot meta-package installed"]),
        named("old-cgroups", &["'lxc.cgroup' keys"]),
        failure("hybrid-cgroups", &["legacy hybrid cgroup hierarchy"]),
        failure("old-containers", &["does not support running in a unified cgroup"]),
        named("lvm-autoactivation", &["autoactivation"]),
        named("hibernated-vms", &["hibernated with an old machine version"]),
        named("old-live-snapshots", &["live snapshots with an old machine version"]),
        named("old-machine-versions", &["old machine version"]),
        failure("vm-monitor-privilege", &["'VM.Monitor'"]),
        named("kernel-modules", &["dkms modules"]),
        named("nvidia-vgpu", &["NVIDIA vGPU"]),
        named("running-kernel", &["installed kernel", "a suitable kernel"]),
        named("udev-rules", &["Old udev rules file"]),
        named("sysctl-conf", &["/etc/sysctl.conf"]),
        named("microcode", &["microcode package"]),
    ],
    conffiles: &[
        Conffile {
            path: "/etc/lvm/lvm.conf",
            shipped: &[],
            // pve-manager's debian/postinst, which knows its own lines by that comment.
            added: &["global_filter=[\"r|/dev/zd.*|\"", "scan_lvs=0"],
            frame: ("devices {\n# added by pve-manager to avoid scanning ZFS zvols and Ceph rbds\n", "}\n"),
            test: &["lvmconfig", "--validate"],
        },
        Conffile {
            path: "/etc/ssh/sshd_config",
            shipped: &[
                "Include/etc/ssh/sshd_config.d/*.conf",
                "ChallengeResponseAuthenticationno",
                "KbdInteractiveAuthenticationno",
                "UsePAMyes",
                "X11Forwardingyes",
                "PrintMotdno",
                "AcceptEnvLANGLC_*",
                "Subsystemsftp/usr/lib/openssh/sftp-server",
            ],
            added: &["PermitRootLogin"],
            frame: ("", ""),
            test: &["sshd", "-t"],
        },
    ],
    converts_ha_groups: true,
    afterwards: &[
        "Reload the web interface in each browser, without its cache.",
        "Give roles that had VM.Monitor the privileges Sys.Audit or VM.GuestAgent.*; sddc.pve.access does that for its own logins.",
        "Virtual machines keep their old QEMU machine version until they are stopped and started.",
    ],
}];

const fn handled(words: &'static [&'static str]) -> Topic {
    Topic { words, id: None, is_failure: false }
}

const fn named(id: &'static str, words: &'static [&'static str]) -> Topic {
    Topic { words, id: Some(id), is_failure: false }
}

const fn failure(id: &'static str, words: &'static [&'static str]) -> Topic {
    Topic { words, id: Some(id), is_failure: true }
}

/// Returns the IDs of the checklist messages that any release recognises.
pub fn topic_ids() -> impl Iterator<Item = &'static str> {
    RELEASES.iter().flat_map(|release| release.topics).filter_map(|topic| topic.id)
}

/// The release of this number.
pub fn find(major: u32) -> anyhow::Result<&'static Release> {
    RELEASES.iter().find(|release| release.major == major).with_context(|| {
        let known: Vec<String> = RELEASES.iter().map(|release| release.major.to_string()).collect();
        format!("this collection knows no upgrade to Proxmox VE {major}, only to {}", known.join(", "))
    })
}
