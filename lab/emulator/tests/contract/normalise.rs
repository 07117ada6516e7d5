//! Defines every permitted difference between a transcript and its replay, along with its reason. Both sides are
//! normalised here. Anything that no rule covers must match byte for byte.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

use crate::transcript::{Outcome, glob_matches};

/// Rules for text that varies between runs: the pattern, its replacement and the reason.
const TEXT_PATTERNS: &[(&str, &str, &str)] = &[
    (r"(?:[0-9A-F]{2}:){31}[0-9A-F]{2}", "<FINGERPRINT>", "each node generates its own certificate"),
    (r"SHA256:[A-Za-z0-9+/]{43}", "<HOST KEY>", "each node generates its own SSH keys"),
    (r"ssh-(?:rsa|ed25519) AAAA[A-Za-z0-9+/=]+", "<SSH KEY>", "each node generates its own SSH keys"),
    (
        r"PVE:([a-z@]+):[0-9A-F]{8}::[A-Za-z0-9+/=]+",
        "PVE:$1:<TICKET>",
        "a ticket contains a time and a signature",
    ),
    (r"[0-9A-F]{8}:[A-Za-z0-9+/]{43}", "<CSRF TOKEN>", "a token contains a time and a signature"),
    (
        r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}",
        "<UUID>",
        "API token secrets are random",
    ),
    (
        r"UPID:([a-z0-9]+):[0-9A-F]{8}:[0-9A-F]{8}:[0-9A-F]{8}:",
        "UPID:$1:<PROCESS AND TIME>:",
        "a task ID contains the process and the start time",
    ),
    (
        r"(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) (?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec) [ 0-9]\d \d\d:\d\d:\d\d \d{4}",
        "<DATE>",
        "depends on the current time",
    ),
    (
        r"(Date|Expires): [A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT",
        "$1: <DATE>",
        "depends on the current time",
    ),
    (r"\b(?:1[6-9]|2[0-9])\d{8}\b(?:\.\d+)?", "<SECONDS>", "depends on the current time"),
    (
        r"[A-Z][a-z]{2} [ 0-9]\d  ?(?:\d\d:\d\d| ?\d{4})",
        "<DATE>",
        "dates printed by ls depend on the current time",
    ),
    (r"(?m)^total \d+$", "total <BLOCKS>", "block counts depend on the node's underlying file system"),
    (
        r"(?m)^([bcdlps-][rwxsStT-]{9}) +\d+ +(\S+) +(\S+) +\d+ (<DATE>)",
        "$1 $2 $3 <SIZE> $4",
        "sizes of keys and certificates vary by a few bytes, directory sizes depend on the file system, and ls \
         aligns its columns to them",
    ),
    (r"(?m)^(\d{3} \S+:\S+ .*?)\d+ (/\S+)$", "$1<SIZE> $2", "the same sizes, as printed by stat"),
    (
        r"(?m)(<SSH KEY>) \d+$",
        "$1 <BLOCKS>",
        "block counts again, where a listing follows a file without a trailing newline",
    ),
    (
        r"(?m)^trying to acquire cfs lock 'domain-ha' \.\.\.\n",
        "",
        "a command has to wait if the HA manager, which runs in the background, holds that lock",
    ),
    (r#""[A-Za-z0-9+/]{22}""#, r#""<UID>""#, "the HA manager gives each request a unique ID"),
    (
        r"\b[0-9a-f]{40}\b",
        "<DIGEST>",
        "a file's digest covers the lab's addresses, versions and random values",
    ),
    (r"\b[0-9a-f]{64}\b", "<SHA-256>", "sshd_config comes from Debian and differs between releases"),
    (
        r"(?m)^(?:  \[[A-Z]+ *\] .*|\[[a-z]+\] (?:notice|crit): .*|(?:Started |Failed to start )?corosync\.service.*)\n",
        "",
        "the logs of corosync and pmxcfs depend on their history",
    ),
    (r#"("corosync_authkey" : )".*""#, "$1<SECRET>", "each cluster generates its own key"),
    (r"(not(?:Before|After)=)[A-Z].*", "$1<DATE>", "depends on the current time"),
    (
        r"(\(?Ring ID: +)[0-9a-f]+\.[0-9a-f]+",
        "$1<RING>",
        "corosync counts membership changes since the cluster was created",
    ),
    (r#""(pid|pstart|starttime|endtime)" ?: ?\d+"#, r#""$1": <NUMBER>"#, "PIDs are assigned by the kernel"),
    (r"\[\d+(?:\.\d+)? ms\]|: \d+\.\d ms each", "<TIME>", "depends on the speed of the host"),
    (
        r"\.fuse_hidden[0-9a-f]+",
        ".fuse_hidden<NUMBER>",
        "the kernel numbers files that are removed while open",
    ),
    (r"oracle\.test|sddc\.test", "<DOMAIN>", "the nodes' domain does not depend on PVE"),
    (
        r"oracle-lab|sddc-pve-lab",
        "<COMMENT>",
        "the comment names the owner of the key that the controller logs in with",
    ),
    (
        r"(?m)^Content-Length: [1-9]\d*$",
        "Content-Length: <NUMBER>",
        "depends on text that the other rules replace",
    ),
    (
        r"(?m)^  File .*\n(?:    .*\n)*",
        "",
        "the line at which a script failed does not depend on PVE, and Python versions display it differently",
    ),
    (
        r"(?m)\r$",
        "",
        "a carriage return after the password races with the terminal's own, and both outcomes were recorded",
    ),
    (r"(?m)^(real|user|sys)\t.*$", "$1 <TIME>", "depends on the speed of the host"),
    (r"running kernel: [^)]*", "running kernel: <KERNEL>", "depends on the host's kernel"),
    (
        r#"(\{ "node": "\w+", "type": "\w+", "version": )\d+"#,
        "$1<COUNT>",
        "pmxcfs counts every change to a guest's file, starting from the current version of its tree",
    ),
    (
        r"(line \d+, )?<(?:DATA|STDIN|\$fh)> line \d+",
        "$1<HANDLE> line <NUMBER>",
        "Perl reports its position in the file that it last read",
    ),
    (
        r" at /usr/share/perl5/([A-Za-z0-9/]+)\.pm line \d+",
        " at $1 line <NUMBER>",
        "line numbers in PVE's source change between versions",
    ),
];

/// Transcripts whose change counters differ, because the scenarios do not reproduce the full history of the recorded
/// nodes.
const TRANSCRIPTS_WITH_HISTORY: &[&str] = &[
    "12-three-nodes/*",
    "13-addnode-api/*",
    "14-one-down/*",
    "15-no-quorum/*",
    "17-delnode/*",
    "18-separate-node/*",
    "19-rejoin-same-name/*",
    "2*",
    "30-dual-link/*",
    "40-pmxcfs/*",
];

/// Rules for the values that depend on that history.
const HISTORY_PATTERNS: &[(&str, &str, &str)] = &[
    (r"(Config Version: +)\d+", "$1<VERSION>", "counts changes to corosync.conf"),
    (r"(config_version: )\d+", "$1<VERSION>", "counts changes to corosync.conf"),
    (r#"("config_version" ?: ?)"\d+""#, r#"$1"<VERSION>""#, "counts changes to corosync.conf"),
    (r"(config_version \(u64\) = )\d+", "$1<VERSION>", "counts changes to corosync.conf"),
    (r#"("type" ?: ?"cluster",\s*"version" ?: ?)\d+"#, "$1<VERSION>", "counts changes to corosync.conf"),
    (r#"("name": "oracle", "version": )\d+"#, "$1<VERSION>", "counts changes to corosync.conf"),
    (r"(join_count \(u32\) = )\d+", "$1<NUMBER>", "counts how often a node has rejoined"),
];

/// Rules for tables that contain addresses.
const TABLE_PATTERNS: &[(&str, &str, &str)] =
    &[("(─)─+|(═)═+| +( │)", "$1$2$3", "the width of a column depends on the length of the lab's addresses")];

/// Rules for the transcripts in which nodes compete for a file. They leave one line for each winner.
const RACE_PATTERNS: &[(&str, &str, &str)] = &[
    (r"(?m)^.*(?:won (\d)|-(\d):won)$", "round $1$2 won", "any node may win"),
    (r"Permanently added '[0-9.]+'", "Permanently added <HOST>", "the logins to the nodes are concurrent"),
    (r"(?m)^(?:.*(?:lost \d|File exists|mkdir: ).*)?\n", "", "the losers print at the same time"),
];

/// Rules for Ceph's output.
const CEPH_PATTERNS: &[(&str, &str, &str)] = &[
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+(?:\+0000|Z)", "<TIME>", "depends on the current time"),
    (r"(<TIME> )[0-9a-f]{12} ", "$1<THREAD> ", "threads are identified by their addresses"),
    (r"AuthRegistry\(0x[0-9a-f]+\)", "AuthRegistry(<ADDRESS>)", "memory addresses vary"),
    (r"loop\d+", "loop<NUMBER>", "loop device numbers depend on the host"),
    (r"(?m)^ stderr: ", "", "ceph-volume splits the output of its programs at arbitrary points"),
    (r"copied, .*", "copied", "depends on the speed of the host"),
    (r"(Running command: )(?:/usr)?/bin/", "$1", "both paths are the same directory"),
    (r"(?m)^.*lab-udev: command not found\n", "", "a bug in the udev substitute of the recorded nodes"),
];

/// Rules for the transcripts that change settings.
const SETTINGS_PATTERNS: &[(&str, &str, &str)] =
    &[(r"creation-qemu=[0-9.]+", "creation-qemu=<VERSION>", "the recorded node had Debian's QEMU")];

/// Rules for the transcripts with running VMs.
const VM_PATTERNS: &[(&str, &str, &str)] = &[
    (r"(?m)^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d ", "<TIME> ", "depends on the current time"),
    (r"(duration|downtime) [\d:]+", "$1 <TIME>", "depends on the speed of the host"),
    (
        r"(?m)^(\t*(?:netin|pid|uptime|pressure\w+)): [\d.]+$",
        "$1: <NUMBER>",
        "nothing runs in an emulated guest",
    ),
    (r"(?m)( running .* )[1-9]\d* *$", "$1<PID>", "PIDs are assigned by the kernel"),
    (r"(?m)^running-machine: .*\n", "", "other installations print more fields than the recorded one"),
    (
        r"(lrm pve[12] \()(?:(?:idle|wait_for_agent_lock), watchdog standby|active, watchdog active)",
        "$1<ACTIVE OR IDLE>",
        "a node stays active for some time after its last resource has left",
    ),
];

/// Rules for the counters of pmxcfs, which count every event since the daemon started.
const COUNTER_PATTERNS: &[(&str, &str, &str)] = &[
    (r#"(?m)^"version": \d+(,?)$"#, r#""version": <COUNT>$1"#, "pmxcfs counts every change that it sees"),
    (
        r#"(?s)"kvstore": \{\n.*\n\}\n\}\n"#,
        "<KVSTORE>\n",
        "broadcast by the status daemons, which do not run on an emulated node",
    ),
    (r#"(?m)^("[a-zA-Z._/-]+"): \d+(,?\}?)$"#, "$1: <COUNT>$2", "pmxcfs counts every change that it sees"),
];

/// JSON keys whose values depend on the host rather than on PVE.
const HOST_DEPENDENT: &[&str] = &[
    "boot-info",
    "cpu",
    "cpuinfo",
    "current-kernel",
    "disk",
    "idle",
    "ksm",
    "kversion",
    "loadavg",
    "localtime",
    "maxcpu",
    "maxdisk",
    "maxmem",
    "mem",
    "memory",
    "pressurecpusome",
    "pressureiofull",
    "pressureiosome",
    "pressurememoryfull",
    "pressurememorysome",
    "rootfs",
    "swap",
    "time",
    "uptime",
    "wait",
    "netin",
    "netout",
    "diskread",
    "diskwrite",
    "memhost",
    "starttime",
    "endtime",
    "pid",
    "pstart",
];

/// JSON keys whose values come from a node's secrets.
const SECRETS: &[&str] = &["corosync_authkey", "pem", "notafter", "notbefore", "serial"];

/// JSON keys whose values are comma-separated lists in the arbitrary order of a Perl hash.
const UNORDERED: &[&str] = &["content"];

type Rules = Vec<(Regex, &'static str)>;

fn compile(rules: &[(&str, &'static str, &str)]) -> Rules {
    rules
        .iter()
        .map(|(pattern, replacement, _)| (Regex::new(pattern).expect("valid regex"), *replacement))
        .collect()
}

static TEXT_RULES: LazyLock<Rules> = LazyLock::new(|| compile(TEXT_PATTERNS));
static HISTORY_RULES: LazyLock<Rules> = LazyLock::new(|| compile(HISTORY_PATTERNS));
static TABLE_RULES: LazyLock<Rules> = LazyLock::new(|| compile(TABLE_PATTERNS));
static RACE_RULES: LazyLock<Rules> = LazyLock::new(|| compile(RACE_PATTERNS));
static CEPH_RULES: LazyLock<Rules> = LazyLock::new(|| compile(CEPH_PATTERNS));
static SETTINGS_RULES: LazyLock<Rules> = LazyLock::new(|| compile(SETTINGS_PATTERNS));
static VM_RULES: LazyLock<Rules> = LazyLock::new(|| compile(VM_PATTERNS));
static COUNTER_RULES: LazyLock<Rules> = LazyLock::new(|| compile(COUNTER_PATTERNS));

/// Reduces an outcome to the parts that must match.
pub fn outcome(path: &str, outcome: &Outcome) -> Outcome {
    let normalised = |text: &str| normalise_stream(path, text);
    Outcome {
        exit: outcome.exit.clone(),
        stdout: normalised(&outcome.stdout),
        stderr: normalised(&outcome.stderr),
    }
}

fn normalise_stream(path: &str, text: &str) -> String {
    let has_counters =
        ["*/version", "*/members", "*/vmlist", "*/prep-guest"].iter().any(|name| glob_matches(name, path));
    let text = match serde_json::from_str::<Value>(text) {
        // pmxcfs formats these files by hand, so their order and line breaks are significant.
        _ if has_counters => text.to_owned(),
        Ok(value) if value.is_object() || value.is_array() => json(&value, text.trim().contains('\n')),
        _ => text.to_owned(),
    };
    let mut text = normalise_table_cells(&normalise_json_lines(&text));
    text = apply(&TEXT_RULES, text);
    if TRANSCRIPTS_WITH_HISTORY.iter().any(|pattern| glob_matches(pattern, path)) {
        text = apply(&HISTORY_RULES, text);
    }
    if text.contains("10.88.0.") {
        text = apply(&TABLE_RULES, text);
    }
    if glob_matches("40-pmxcfs/*-race", path) {
        text = apply(&RACE_RULES, text);
    }
    if glob_matches("60-ceph/*", path) {
        text = apply(&CEPH_RULES, text);
    }
    if glob_matches("70-vm/*", path) {
        text = apply(&VM_RULES, text);
    }
    if glob_matches("80-api/*", path) {
        text = apply(&SETTINGS_RULES, text);
    }
    if has_counters || text.contains("\"nodename\":") {
        text = apply(&COUNTER_RULES, text);
    }
    sorted_lists(&text)
}

fn apply(rules: &Rules, text: String) -> String {
    rules
        .iter()
        .fold(text, |text, (pattern, replacement)| pattern.replace_all(&text, *replacement).into_owned())
}

/// Normalises lines that are complete JSON documents, as in the combined output of several commands.
fn normalise_json_lines(text: &str) -> String {
    let lines = text.split_inclusive('\n').map(|line| match serde_json::from_str::<Value>(line) {
        Ok(value) if value.is_object() || value.is_array() => json(&value, false),
        _ => line.to_owned(),
    });
    lines.collect()
}

/// Normalises JSON in the cells of a table drawn by `pvesh`. These lists are also unordered, and sorting them does not
/// change the width of the cell.
fn normalise_table_cells(text: &str) -> String {
    static CELLS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?m)^(│[^│]*│ )(\[\{.*\}\])( *│)$").expect("valid regex"));
    let canonical_cell = |captures: &Captures<'_>| match serde_json::from_str::<Value>(&captures[2]) {
        Ok(mut value) => {
            canonicalise(&mut value);
            format!("{}{value}{}", &captures[1], &captures[3])
        }
        Err(_) => captures[0].to_owned(),
    };
    CELLS.replace_all(text, canonical_cell).into_owned()
}

/// Returns a canonical form of a JSON value. Perl orders the keys of a hash, and lists built from one, differently in
/// every process. Whether the text was indented remains significant.
fn json(value: &Value, is_indented: bool) -> String {
    let mut value = value.clone();
    canonicalise(&mut value);
    // Both forms are printed on several lines, so that a diff shows where they differ.
    format!("{} {value:#}\n", if is_indented { "indented" } else { "compact" })
}

fn canonicalise(value: &mut Value) {
    match value {
        Value::Array(list) => {
            list.iter_mut().for_each(canonicalise);
            // A list of objects comes from a hash and is unordered. The order of strings or numbers is significant.
            if list.iter().all(Value::is_object) {
                list.sort_by_key(Value::to_string);
            }
        }
        Value::Object(map) => {
            map.sort_keys();
            for (key, inner) in map.iter_mut() {
                canonicalise(inner);
                let text = inner.as_str().unwrap_or_default();
                if HOST_DEPENDENT.contains(&key.as_str()) {
                    mask_values(inner);
                } else if SECRETS.contains(&key.as_str()) {
                    *inner = Value::from("<SECRET>");
                } else if UNORDERED.contains(&key.as_str()) {
                    let mut items: Vec<&str> = text.split(',').collect();
                    items.sort_unstable();
                    *inner = Value::from(items.join(","));
                }
            }
        }
        _ => {}
    }
}

/// Replaces all values with a placeholder and keeps the keys.
fn mask_values(value: &mut Value) {
    match value {
        Value::Array(list) => list.iter_mut().for_each(mask_values),
        Value::Object(map) => map.values_mut().for_each(mask_values),
        _ => *value = Value::from("<MACHINE>"),
    }
}

/// Sorts lines that are listed from a hash in arbitrary order: adjacent `* …` lines in Perl's errors, and the nodes
/// in `.members`.
fn sorted_lists(text: &str) -> String {
    static LISTS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?m)(?:^\* .*\n){2,}|(?:^  "[a-z0-9]+": \{ "id": .*\n){2,}"#).expect("valid regex")
    });
    let sort = |captures: &Captures<'_>| {
        let mut lines: Vec<&str> = captures[0].lines().map(|line| line.trim_end_matches(',')).collect();
        lines.sort_unstable();
        format!("{}\n", lines.join("\n"))
    };
    LISTS.replace_all(text, sort).into_owned()
}
