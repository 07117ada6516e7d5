//! Gathers the resources that a node can offer to migrating guests: memory, interfaces, hook scripts, CPU features and
//! ID ranges.

use std::time::Duration;

use host::{Cmd, Node};

/// Name prefixes of the interfaces created for guests. Each is followed by a number (PVE/Network.pm).
const GUEST_INTERFACE_PREFIXES: [&str; 5] = ["tap", "veth", "fwbr", "fwpr", "fwln"];

/// The CPU flags of instruction sets that programs use, as named by the kernel. Other flags vary with the kernel and
/// microcode version.
const INSTRUCTION_SETS: [&str; 19] = [
    "ssse3",
    "sse4_1",
    "sse4_2",
    "sse4a",
    "popcnt",
    "aes",
    "pclmulqdq",
    "avx",
    "avx2",
    "f16c",
    "fma",
    "bmi1",
    "bmi2",
    "abm",
    "movbe",
    "adx",
    "sha_ni",
    "vaes",
    "vpclmulqdq",
];

/// Returns the CPU vendor followed by the supported instruction sets (proc(5), `cpuinfo`).
pub(super) fn processor(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    Ok(parse_processor(&node.read("/proc/cpuinfo")?.unwrap_or_default()))
}

pub(super) fn parse_processor(text: &str) -> Option<Vec<String>> {
    let value = |key: &str| {
        let mut lines = text.lines().filter_map(|line| line.split_once(':'));
        lines.find(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
    };
    let (vendor, flags) = value("vendor_id").zip(value("flags"))?;
    let is_instruction_set = |flag: &&str| INSTRUCTION_SETS.contains(flag) || flag.starts_with("avx512");
    Some(
        [vendor]
            .into_iter()
            .chain(flags.split_whitespace().filter(is_instruction_set))
            .map(str::to_owned)
            .collect(),
    )
}

/// Returns the number of CPUs known to the kernel.
pub(super) fn cpus(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(count_cpus(&node.read("/proc/cpuinfo")?.unwrap_or_default()))
}

pub(super) fn count_cpus(text: &str) -> Option<u32> {
    let count =
        text.lines().filter(|line| line.split(':').next().map(str::trim) == Some("processor")).count();
    u32::try_from(count).ok().filter(|count| *count > 0)
}

/// Returns the ID ranges that /etc/subuid and /etc/subgid delegate to root (subuid(5)).
pub(super) fn id_ranges(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    let mut all_ranges = None;
    for (kind, path) in [('u', "/etc/subuid"), ('g', "/etc/subgid")] {
        let Some(text) = node.read(path)? else { continue };
        let root_ranges =
            text.lines().filter_map(|line| line.strip_prefix("root:").or(line.strip_prefix("0:")));
        let ranges = root_ranges.map(|range| format!("{kind}:{}", range.trim()));
        all_ranges.get_or_insert_with(Vec::new).extend(ranges);
    }
    Ok(all_ranges)
}

/// Returns the available memory in MiB: the kernel's estimate (proc(5), `MemAvailable`) plus the reclaimable part of
/// the ZFS cache, which the kernel does not count.
pub(super) fn memory(node: &Node) -> anyhow::Result<Option<u64>> {
    let arc_stats = node.read("/proc/spl/kstat/zfs/arcstats")?.unwrap_or_default();
    let bytes = |key: &str| {
        let mut lines = arc_stats.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        lines.find_map(|fields| {
            if let [name, _, value] = fields[..]
                && name == key
            {
                value.parse::<u64>().ok()
            } else {
                None
            }
        })
    };
    let reclaimable = bytes("size").unwrap_or(0).saturating_sub(bytes("c_min").unwrap_or(0)) >> 10;
    let text = node.read("/proc/meminfo")?.unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let kib: Option<u64> = line.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    Ok(kib.map(|kib| (kib + reclaimable) >> 10))
}

/// Returns the free huge pages of all sizes, in MiB (the kernel's `admin-guide/mm/hugetlbpage`).
pub(super) fn huge_pages(node: &Node) -> anyhow::Result<u64> {
    const DIR: &str = "/sys/kernel/mm/hugepages";
    let mut free = 0;
    for name in node.list(DIR)? {
        let size: Option<u64> = name.trim_matches(|character: char| !character.is_ascii_digit()).parse().ok();
        let count = node.read(&format!("{DIR}/{name}/free_hugepages"))?.unwrap_or_default();
        free += size.zip(count.trim().parse::<u64>().ok()).map_or(0, |(kib, count)| (kib * count) >> 10);
    }
    Ok(free)
}

/// Returns the interfaces in /sys/class/net, except those created for guests. Proxmox VE accepts any name listed there
/// for a guest's NIC (PVE/Network.pm, `read_bridge_mtu`).
pub(super) fn interfaces(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    let is_guest_interface = |name: &String| {
        let suffix = GUEST_INTERFACE_PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
        suffix.is_some_and(|rest| rest.starts_with(|character: char| character.is_ascii_digit()))
    };
    let mut names = node.list("/sys/class/net")?;
    names.retain(|name| !is_guest_interface(name));
    names.sort();
    Ok((!names.is_empty()).then_some(names))
}

/// Lists the snippets that guests can use as hook scripts. A directory may be on an unreachable server, so the listing
/// runs `find` with a timeout.
pub(super) fn hook_scripts(
    node: &Node,
    name: &str,
    timeout: Duration,
) -> anyhow::Result<Option<Vec<String>>> {
    if !node.exists("/etc/pve/storage.cfg") {
        return Ok(None);
    }
    let mut directories = crate::storage_list(node)?.local_snippet_dirs(name);
    directories.retain(|(_, directory)| directory.starts_with('/'));
    if directories.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let paths = directories.iter().map(|(_, directory)| directory.as_str());
    let args: Vec<&str> =
        paths.chain(["-maxdepth", "1", "-mindepth", "1", "-not", "-type", "d", "-print"]).collect();
    // Ignore the exit code: `find` fails if a directory is missing, but still lists the others.
    let output = node.run(&Cmd::new("find", args, timeout))?;
    let mut scripts: Vec<String> = Vec::new();
    for (id, directory) in &directories {
        let files = output.stdout.lines().filter_map(|line| line.strip_prefix(directory)?.strip_prefix('/'));
        scripts.extend(files.map(|file| format!("{id}:snippets/{file}")));
    }
    Ok(Some(scripts))
}
