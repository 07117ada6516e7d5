//! What a node has for guests that come from others: memory, interfaces, hook scripts, processor, ids.

use std::time::Duration;

use formats::storages;
use host::{Cmd, Node};

/// Interfaces that guests have made, each followed by a number (PVE/Network.pm).
const OF_GUESTS: [&str; 5] = ["tap", "veth", "fwbr", "fwpr", "fwln"];

/// Instructions that programs use, by the kernel's words for them. Others come and go with kernels and microcode.
const INSTRUCTIONS: [&str; 19] = [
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

/// Maker and instructions of the processor (proc(5), `cpuinfo`).
pub(super) fn processor(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    let text = node.read("/proc/cpuinfo")?.unwrap_or_default();
    let value = |key: &str| {
        let mut lines = text.lines().filter_map(|line| line.split_once(':'));
        lines.find(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
    };
    let (Some(maker), Some(flags)) = (value("vendor_id"), value("flags")) else { return Ok(None) };
    let is_used = |flag: &&str| INSTRUCTIONS.contains(flag) || flag.starts_with("avx512");
    Ok(Some([maker].into_iter().chain(flags.split_whitespace().filter(is_used)).map(str::to_owned).collect()))
}

/// How many CPUs the kernel has.
pub(super) fn cpus(node: &Node) -> anyhow::Result<Option<u32>> {
    let text = node.read("/proc/cpuinfo")?.unwrap_or_default();
    let count =
        text.lines().filter(|line| line.split(':').next().map(str::trim) == Some("processor")).count();
    Ok(u32::try_from(count).ok().filter(|count| *count > 0))
}

/// What /etc/subuid and /etc/subgid let root hand out (subuid(5)).
pub(super) fn id_ranges(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    let mut found = None;
    for (kind, path) in [('u', "/etc/subuid"), ('g', "/etc/subgid")] {
        let Some(text) = node.read(path)? else { continue };
        let of_root = text.lines().filter_map(|line| line.strip_prefix("root:").or(line.strip_prefix("0:")));
        let ranges = of_root.map(|range| format!("{kind}:{}", range.trim()));
        found.get_or_insert_with(Vec::new).extend(ranges);
    }
    Ok(found)
}

/// As the kernel reckons it (proc(5), `MemAvailable`), with what ZFS gives back of its cache, of which the kernel does not know.
pub(super) fn memory(node: &Node) -> anyhow::Result<Option<u64>> {
    let cache = node.read("/proc/spl/kstat/zfs/arcstats")?.unwrap_or_default();
    let bytes = |key: &str| {
        let mut lines = cache.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        lines.find_map(|words| {
            if let [name, _, value] = words[..]
                && name == key
            {
                value.parse::<u64>().ok()
            } else {
                None
            }
        })
    };
    let given_back = bytes("size").unwrap_or(0).saturating_sub(bytes("c_min").unwrap_or(0)) >> 10;
    let text = node.read("/proc/meminfo")?.unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let kib: Option<u64> = line.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    Ok(kib.map(|kib| (kib + given_back) >> 10))
}

/// MiB of huge pages of all sizes that are free (the kernel's `admin-guide/mm/hugetlbpage`).
pub(super) fn huge_pages(node: &Node) -> anyhow::Result<u64> {
    const DIR: &str = "/sys/kernel/mm/hugepages";
    let mut free = 0;
    for name in node.list(DIR)? {
        let size: Option<u64> = name.trim_matches(|letter: char| !letter.is_ascii_digit()).parse().ok();
        let count = node.read(&format!("{DIR}/{name}/free_hugepages"))?.unwrap_or_default();
        free += size.zip(count.trim().parse::<u64>().ok()).map_or(0, |(kib, count)| (kib * count) >> 10);
    }
    Ok(free)
}

/// Whatever has a name there is good for a guest's card (PVE/Network.pm, `read_bridge_mtu`).
pub(super) fn interfaces(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    let is_of_guest = |name: &String| {
        let number = OF_GUESTS.iter().find_map(|kind| name.strip_prefix(kind));
        number.is_some_and(|rest| rest.starts_with(|letter: char| letter.is_ascii_digit()))
    };
    let mut found = node.list("/sys/class/net")?;
    found.retain(|name| !is_of_guest(name));
    found.sort();
    Ok((!found.is_empty()).then_some(found))
}

/// By a program, which can be given up: a folder may be on a server that is gone.
pub(super) fn hook_scripts(
    node: &Node,
    name: &str,
    timeout: Duration,
) -> anyhow::Result<Option<Vec<String>>> {
    if !node.exists("/etc/pve/storage.cfg") {
        return Ok(None);
    }
    let mut folders = storages::own_snippets(&crate::storage_list(node)?, name);
    folders.retain(|(_, folder)| folder.starts_with('/'));
    if folders.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let paths = folders.iter().map(|(_, folder)| folder.as_str());
    let args: Vec<&str> =
        paths.chain(["-maxdepth", "1", "-mindepth", "1", "-not", "-type", "d", "-print"]).collect();
    // It fails for a folder that is not there, and prints what is in the others.
    let output = node.run(&Cmd::new("find", args, timeout))?;
    let mut found: Vec<String> = Vec::new();
    for (id, folder) in &folders {
        let files = output.stdout.lines().filter_map(|line| line.strip_prefix(folder)?.strip_prefix('/'));
        found.extend(files.map(|file| format!("{id}:snippets/{file}")));
    }
    Ok(Some(found))
}
