//! The data that differs between major upgrades. To support another release, add an entry to [`RELEASES`].

use anyhow::Context;

/// A major release of Proxmox VE, and how to upgrade to it from the previous one.
#[derive(Debug)]
pub struct Release {
    /// The major version number.
    pub major: u32,
    /// The major version of Debian on which the release is based.
    pub debian: u32,
    /// The Debian suite of the previous release.
    pub old_suite: &'static str,
    /// The Debian suite of this release.
    pub suite: &'static str,
    /// The oldest pve-manager version from which the upgrade is supported.
    pub min_manager_version: &'static str,
    /// The Ceph release that is available for both the previous release and this one.
    pub ceph: u32,
    /// Repository components that were renamed, as pairs of the old and the new name.
    pub components: &'static [(&'static str, &'static str)],
    /// The Proxmox checklist program that checks a node before and after the upgrade.
    pub checklist: &'static str,
    /// The checklist program for a Proxmox Backup Server that is installed on the node.
    pub backup_checklist: &'static str,
    /// The known messages of these programs, recognised by fragments of their text.
    pub topics: &'static [Topic],
    /// Configuration files for which the Proxmox upgrade guide recommends the maintainer's version.
    pub conffiles: &'static [Conffile],
    /// Whether the release converts HA groups to rules.
    pub converts_ha_groups: bool,
    /// The manual steps from the upgrade guide that remain after all nodes have been upgraded.
    pub manual_steps: &'static [&'static str],
}

/// A group of checklist messages about the same subject.
#[derive(Debug)]
pub struct Topic {
    /// Text fragments. A message belongs to the topic if it contains any of them.
    pub fragments: &'static [&'static str],
    /// The ID by which the finding is accepted, or `None` if the upgrade handles the problem or has its own check for
    /// it.
    pub id: Option<&'static str>,
    /// Whether the ID applies to failures, as opposed to warnings and notices. It never applies to both.
    pub is_failure: bool,
}

/// A configuration file that is replaced unless the administrator has changed a setting in it.
#[derive(Debug)]
pub struct Conffile {
    /// The absolute path of the file.
    pub path: &'static str,
    /// The settings that the package shipped, with whitespace removed.
    pub shipped_settings: &'static [&'static str],
    /// Prefixes of the settings that Proxmox VE adds. These settings are carried over.
    pub added_prefixes: &'static [&'static str],
    /// The text that precedes and follows the carried-over settings in the new file.
    pub delimiters: (&'static str, &'static str),
    /// A command that fails if the file is invalid.
    pub validate_command: &'static [&'static str],
}

const RELEASES: &[Release] = &[Release {
    major: 9,
    debian: 13,
    old_suite: "bookworm",
    suite: "trixie",
    min_manager_version: "8.4.1",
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
        warning("boot-loader", &["systemd-boot package installed on legacy-boot"]),
        warning("grub-efi-package", &["grub-efi-amd64 meta-package not installed"]),
        warning("removable-boot-loader", &["Removable bootloader found"]),
        failure("systemd-boot-package", &["systemd-boot meta-package installed"]),
        warning("old-cgroups", &["'lxc.cgroup' keys"]),
        failure("hybrid-cgroups", &["legacy hybrid cgroup hierarchy"]),
        failure("old-containers", &["does not support running in a unified cgroup"]),
        warning("lvm-autoactivation", &["autoactivation"]),
        warning("hibernated-vms", &["hibernated with an old machine version"]),
        warning("old-live-snapshots", &["live snapshots with an old machine version"]),
        warning("old-machine-versions", &["old machine version"]),
        failure("vm-monitor-privilege", &["'VM.Monitor'"]),
        warning("kernel-modules", &["dkms modules"]),
        warning("nvidia-vgpu", &["NVIDIA vGPU"]),
        warning("running-kernel", &["installed kernel", "a suitable kernel"]),
        warning("udev-rules", &["Old udev rules file"]),
        warning("sysctl-conf", &["/etc/sysctl.conf"]),
        warning("microcode", &["microcode package"]),
    ],
    conffiles: &[
        Conffile {
            path: "/etc/lvm/lvm.conf",
            shipped_settings: &[],
            // From debian/postinst of pve-manager, which recognises its own lines by the comment in `delimiters`.
            added_prefixes: &["global_filter=[\"r|/dev/zd.*|\"", "scan_lvs=0"],
            delimiters: (
                "devices {\n# added by pve-manager to avoid scanning ZFS zvols and Ceph rbds\n",
                "}\n",
            ),
            validate_command: &["lvmconfig", "--validate"],
        },
        Conffile {
            path: "/etc/ssh/sshd_config",
            shipped_settings: &[
                "Include/etc/ssh/sshd_config.d/*.conf",
                "ChallengeResponseAuthenticationno",
                "KbdInteractiveAuthenticationno",
                "UsePAMyes",
                "X11Forwardingyes",
                "PrintMotdno",
                "AcceptEnvLANGLC_*",
                "Subsystemsftp/usr/lib/openssh/sftp-server",
            ],
            added_prefixes: &["PermitRootLogin"],
            delimiters: ("", ""),
            validate_command: &["sshd", "-t"],
        },
    ],
    converts_ha_groups: true,
    manual_steps: &[
        "Force a reload of the web interface in every browser to bypass the cache.",
        "Grant Sys.Audit or VM.GuestAgent.* to roles that had VM.Monitor. sddc.pve.access does this for the API \
         tokens that it manages.",
        "Virtual machines keep their old QEMU machine version until they are stopped and started.",
    ],
}];

const fn handled(fragments: &'static [&'static str]) -> Topic {
    Topic { fragments, id: None, is_failure: false }
}

const fn warning(id: &'static str, fragments: &'static [&'static str]) -> Topic {
    Topic { fragments, id: Some(id), is_failure: false }
}

const fn failure(id: &'static str, fragments: &'static [&'static str]) -> Topic {
    Topic { fragments, id: Some(id), is_failure: true }
}

/// Returns the IDs of the checklist messages that any release recognises.
pub fn topic_ids() -> impl Iterator<Item = &'static str> {
    RELEASES.iter().flat_map(|release| release.topics).filter_map(|topic| topic.id)
}

/// Returns the names of the checklists of all releases. Each is the prefix of the IDs of its unrecognised messages.
pub fn checklist_names() -> impl Iterator<Item = &'static str> {
    RELEASES.iter().flat_map(|release| [release.checklist, release.backup_checklist])
}

/// Returns the release with this major version.
pub fn find(major: u32) -> anyhow::Result<&'static Release> {
    RELEASES.iter().find(|release| release.major == major).with_context(|| {
        let supported: Vec<String> = RELEASES.iter().map(|release| release.major.to_string()).collect();
        format!(
            "this collection does not support an upgrade to Proxmox VE {major}, only to {}",
            supported.join(", ")
        )
    })
}
