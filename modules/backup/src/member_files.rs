//! Reads a member's own settings over SSH, for reference in an archive. A file that cannot be archived is left out with
//! its reason, and never affects the other files.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use host::Node;
use tools::member_ssh;

/// The file whose first line is a node's subscription key (PVE/API2/Subscription.pm).
pub const SUBSCRIPTION: &str = "/etc/subscription";
/// The reason for a file that is masked, which is a normal way to disable a module or a network unit.
pub const MASKED: &str = "a symbolic link to \"/dev/null\"";
/// Host configuration that helps to reinstall a member as it was. None of these files is restored: an old fstab, for
/// example, would prevent a new installation from booting. The final slash makes `find` enter a linked directory.
const PATHS: [&str; 25] = [
    "/etc/hostname",
    "/etc/hosts",
    "/etc/resolv.conf",
    "/etc/network/interfaces",
    "/etc/network/interfaces.d/",
    "/etc/systemd/network/",
    "/usr/local/lib/systemd/network/",
    "/etc/fstab",
    "/etc/vzdump.conf",
    "/etc/apt/sources.list",
    "/etc/apt/sources.list.d/",
    "/etc/iscsi/initiatorname.iscsi",
    "/etc/nvme/hostnqn",
    "/etc/nvme/hostid",
    "/etc/multipath.conf",
    "/etc/multipath/",
    "/etc/lvm/lvm.conf",
    "/etc/frr/frr.conf.local",
    "/etc/subuid",
    "/etc/subgid",
    "/etc/default/pveproxy",
    "/etc/modprobe.d/",
    "/etc/kernel/cmdline",
    "/etc/default/grub",
    SUBSCRIPTION,
];
/// The limits for one file and for all files of a member. They keep stray files from filling the archive.
const MAX_FILE_KIB: usize = 256;
const MAX_TOTAL_KIB: usize = 1024;
const SSH_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of one member. All paths are absolute.
#[derive(Debug, Default)]
pub struct MemberFiles {
    /// The content of each file. A symbolic link has the content of its target.
    pub files: BTreeMap<String, Vec<u8>>,
    /// What each file that is left out is, as a noun phrase.
    pub omitted: BTreeMap<String, String>,
}

/// Reads the settings of a member. Fails only if that member cannot be asked.
pub fn read(node: &Node, name: &str) -> anyhow::Result<MemberFiles> {
    read_with(|command| {
        let output = member_ssh::run(node, name, &[command, "|", "base64", "--wrap=0"], SSH_TIMEOUT)?;
        ensure!(output.is_success(), "{}", output.stderr.trim());
        // Only the last line is used, because .bashrc may print something first.
        let stdout = base64::decode(output.stdout.rsplit('\n').next().unwrap_or_default());
        Ok((stdout.context("the node's output is not valid base64")?, output.stderr))
    })
}

/// Reads the settings with a function that runs a shell command, and returns its output and its error messages.
pub fn read_with(run: impl Fn(&str) -> anyhow::Result<(Vec<u8>, String)>) -> anyhow::Result<MemberFiles> {
    let paths = PATHS.map(|path| path.trim_end_matches('/')).join(" ");
    let (listing, errors) =
        run(&["LC_ALL=C", "find", "-H", &paths, "-printf", r"'%y\0%s\0%p\0%l\0'"].join(" "))?;
    // Following a link hangs if its target is on a file server that is down.
    let (tar, _) = run(&pack_command("-L")).or_else(|_| run(&pack_command("-P")))?;
    let mut member = MemberFiles { files: unpack(&tar)?, omitted: BTreeMap::new() };
    let fields: Vec<_> = listing.split(|byte| *byte == 0).map(escape).collect();
    for [kind, size, path, target] in fields.as_chunks().0 {
        let is_large = size.parse::<usize>().is_ok_and(|size| size > MAX_FILE_KIB << 10);
        let reason = match kind.as_str() {
            _ if kind == "d" || member.files.contains_key(path) => continue,
            "l" => format!("a symbolic link to {target:?}"),
            "f" if is_large => format!("a file of more than {MAX_FILE_KIB} KiB"),
            "f" => "an unreadable file".to_owned(),
            _ => "a device, socket or pipe".to_owned(),
        };
        member.omitted.insert(path.clone(), reason);
    }
    let errors = errors.lines().filter_map(|line| line.strip_prefix("find: '")?.rsplit_once("': "));
    for (path, error) in errors.filter(|(_, error)| *error != "No such file or directory") {
        member.omitted.insert(path.to_owned(), format!("an unreadable path: {error}"));
    }
    member.omit_largest_files();
    ensure!(!member.files.is_empty(), "none of its files could be read");
    Ok(member)
}

impl MemberFiles {
    fn omit_largest_files(&mut self) {
        let mut sizes: Vec<_> = self.files.iter().map(|(path, bytes)| (bytes.len(), path.clone())).collect();
        sizes.sort_by_key(|(size, _)| Reverse(*size));
        let mut total: usize = sizes.iter().map(|(size, _)| size).sum();
        for (size, path) in sizes {
            if total <= MAX_TOTAL_KIB << 10 {
                break;
            }
            total -= size;
            self.files.remove(&path);
            self.omitted.insert(path, format!("a file beyond the node's limit of {MAX_TOTAL_KIB} KiB"));
        }
    }
}

/// Returns the command that packs the small regular files. It does not enter a link to a directory below [`PATHS`].
fn pack_command(link_option: &str) -> String {
    let (paths, size) = (PATHS.join(" "), format!("-{}k", MAX_FILE_KIB + 1));
    let find =
        ["find", link_option, &paths, "-xtype", "l", "-prune", ",", "-type", "f", "-size", &size, "-print0"];
    let tar = [
        "tar",
        "--create",
        "--null",
        "--dereference",
        "--hard-dereference",
        "--ignore-failed-read",
        "--files-from=-",
    ];
    format!("{} 2>/dev/null | {} 2>/dev/null", find.join(" "), tar.join(" "))
}

fn unpack(tar: &[u8]) -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(tar).entries()? {
        let (mut entry, mut bytes) = (entry?, Vec::new());
        let path = format!("/{}", escape(&entry.path_bytes()));
        ensure!(path.split('/').all(|component| component != ".."), "it sent the unsafe path {path:?}");
        if entry.header().entry_type().is_file() {
            entry.read_to_end(&mut bytes)?;
            files.insert(path, bytes);
        }
    }
    Ok(files)
}

/// Converts a file name to text, in which a byte that is not valid UTF-8 is written as `\xNN`.
fn escape(name: &[u8]) -> String {
    name.utf8_chunks().map(|chunk| format!("{}{}", chunk.valid(), chunk.invalid().escape_ascii())).collect()
}
