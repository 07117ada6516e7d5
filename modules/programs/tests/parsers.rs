//! Verifies that no parser of another program's output panics or hangs on malformed input: recorded transcripts that
//! are truncated, duplicated and mixed up, very long text, and very deeply nested text.
//!
//! Set `PROPTEST_CASES=20000` for a longer run. `PARSER_MIB=32` tests the largest input that the `host` crate lets
//! through.

use std::path::Path;
use std::sync::OnceLock;

use formation::credential::{self, seal};
use formats::corosync_conf::CorosyncConf;
use formats::package_version;
use formats::{base64, certificate, pasted_text, pmxcfs};
use host::https;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use tools::{cfgtool, cmapctl, names, network, quorumtool, services, ssh_keys, sshd, time_sync};

/// A parser's name, and a function that runs it and discards the result.
type Parser = (&'static str, fn(&str));

const PARSERS: &[Parser] = &[
    ("corosync.conf", |text| {
        if let Ok(conf) = CorosyncConf::parse(text) {
            // Rendering a parsed file, with nodes and links in order, must give text that parses to the same
            // configuration.
            let rendered = conf.render();
            assert_eq!(
                CorosyncConf::parse(&rendered).expect("rendered text can be parsed").render(),
                rendered,
                "{text:?}"
            );
        }
    }),
    ("/etc/network/interfaces", |text| {
        use formats::interfaces::{Interfaces, edit};
        let Ok(file) = Interfaces::parse(text) else { return };
        let mut cleared = file.clone();
        cleared.by_name.values_mut().for_each(|interface| *interface = Default::default());
        _ = (file.body(), edit(text, &cleared, &file.differing(&cleared)));
    }),
    ("corosync-quorumtool -s", |text| _ = quorumtool::parse(text)),
    ("corosync-cfgtool -s", |text| _ = cfgtool::parse_status(text)),
    ("corosync-cmapctl runtime.members", |text| _ = cmapctl::parse_config_versions(text)),
    ("corosync-cmapctl nodelist", |text| _ = cmapctl::parse_addresses(text)),
    ("corosync-cmapctl -m stats", |text| _ = cmapctl::parse_latencies(text)),
    (".members", |text| _ = pmxcfs::Members::parse(text)),
    (".vmlist", |text| _ = pmxcfs::guests_by_node(text)),
    ("ip -json address", |text| _ = network::parse(text)),
    ("systemctl show", |text| _ = services::parse(text)),
    ("sshd -T", |text| _ = sshd::parse(text)),
    ("getent ahosts", |text| _ = names::parse(text)),
    ("chronyc -c tracking", |text| _ = time_sync::parse_tracking(text)),
    ("timedatectl show", |text| _ = time_sync::parse_timedatectl(text)),
    ("a host key", |text| _ = ssh_keys::parse(text)),
    ("host keys to pin", |text| _ = ssh_keys::parse_pins(&[text.to_owned()])),
    ("a file of any encoding", |text| _ = pasted_text::decode(text.as_bytes())),
    ("a version", |text| _ = package_version::major(text)),
    ("two versions", |text| {
        _ = text.split_once(' ').map(|(first, second)| package_version::compare(first, second))
    }),
    ("ceph.conf", |text| _ = formats::ceph_conf::CephConf::parse(text).public_addresses()),
    ("cluster.fw", |text| _ = formats::firewall_file::with_rules_replaced(text, "#", &[String::new()])),
    ("user.cfg", |text| _ = formats::user_config::UserConfig::parse(text)),
    ("vzdump.cron", |text| {
        _ = formats::vzdump_cron::CronJob::parse(&format!("vzdump {text}"))
            .map(|job| job.edit(|_, _| String::new()))
    }),
    ("base64", |text| _ = base64::decode(text)),
    ("a certificate", |text| _ = certificate::fingerprint_of_pem(text)),
    ("a certificate's expiry date", |text| _ = certificate::expiry_of_der(text.as_bytes())),
    ("a fingerprint", |text| _ = text.parse::<https::Fingerprint>()),
    ("a public key", |text| _ = seal::parse_public_key(text)),
    ("an HTTP response", |text| _ = https::parse_response(text.as_bytes())),
    ("a join token", |text| _ = credential::token::Token::parse(&text.into())),
    ("a journal", |text| _ = serde_json::from_str::<operation::Journal>(text)),
];

/// Sample outputs in addition to the recorded ones.
const EXTRA_SAMPLES: [&str; 8] = [
    "HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n{\"data\":null}",
    "7F7F0101,,10,1795000000.123456789,0.000001,-0.000002,0.1,1.5,0.01,0.02,0.1,0.0,64.0,Normal\n",
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIDzqttti/Nn0HimUx9yknLMMw19HdMupmXXUuejQ/Tu root@pve1\n",
    "10.0.0.1      STREAM pve1\n10.0.0.1      DGRAM\n",
    "authorizedkeysfile .ssh/authorized_keys .ssh/authorized_keys2\npermitrootlogin yes\n",
    "Id=corosync.service\nActiveState=active\nUnitFileState=enabled\n\nId=x.service\nActiveState=inactive\n",
    "[{\"ifname\":\"vmbr0\",\"flags\":[\"UP\"],\"addr_info\":[{\"local\":\"10.0.0.1\",\"prefixlen\":24}]}]",
    "-----BEGIN CERTIFICATE-----\nZm9v\n-----END CERTIFICATE-----\n",
];

/// Text fragments that are significant to some parser, and numbers that overflow every type.
const FRAGMENTS: [&str; 24] = [
    "{",
    "}",
    "{\n",
    "}\n",
    ":",
    "=",
    "\n",
    " ",
    ",",
    "\"",
    "[",
    "]",
    "LINK ID ",
    "nodeid:",
    "Node ID: ",
    "Quorate: ",
    "node {",
    "-1",
    "99999999999999999999999",
    "0x",
    "\u{0}",
    "\u{fffd}",
    "\u{1f600}",
    "Content-Length: ",
];

/// Returns all samples and recorded transcripts, in the form in which a parser receives standard output.
fn corpus() -> &'static [String] {
    static CORPUS: OnceLock<Vec<String>> = OnceLock::new();
    CORPUS.get_or_init(|| {
        let mut texts: Vec<String> = EXTRA_SAMPLES.map(str::to_owned).into();
        let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../../lab/emulator/tests/golden");
        read_all(Path::new(golden), &mut texts);
        // The few long transcripts would dominate the run time.
        texts.retain(|text| text.len() < 20_000);
        assert!(texts.len() > 50, "only {} texts were found", texts.len());
        texts
    })
}

fn read_all(dir: &Path, texts: &mut Vec<String>) {
    let mut entries: Vec<_> =
        std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path()).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            read_all(&path, texts);
            continue;
        }
        let text = std::fs::read_to_string(&path).expect("a transcript");
        let body = text.split("===== stdout =====\n").nth(1).unwrap_or(&text);
        let body = body.split("===== stderr =====").next().unwrap_or(body);
        // Some transcripts contain several files in a row. The first one ends at a brace that is followed by an empty
        // line.
        texts.extend(body.rfind("}\n\n").map(|index| body[..index + 3].to_owned()));
        texts.push(body.to_owned());
    }
}

/// A mutation of a text: its kind, position and length, and the index of a fragment or of another text.
type Mutation = (u8, f64, usize, usize);

fn apply_mutation(text: &str, (kind, position, length, other): Mutation) -> String {
    let boundary = |index: usize| text.ceil_char_boundary(index);
    let start = boundary((text.len() as f64 * position) as usize);
    let end = boundary(start + length);
    let (before, middle, after) = (&text[..start], &text[start..end], &text[end..]);
    match kind % 6 {
        0 => format!("{before}{after}"),
        1 => before.to_owned(),
        2 => format!("{before}{middle}{middle}{after}"),
        3 => format!("{before}{}{middle}{after}", FRAGMENTS[other % FRAGMENTS.len()]),
        4 => format!("{before}{}{after}", FRAGMENTS[other % FRAGMENTS.len()]),
        _ => {
            let other = &corpus()[other % corpus().len()];
            let offset = other.floor_char_boundary(other.len() / 2);
            format!("{before}{}{after}", &other[offset..])
        }
    }
}

proptest! {
    #[test]
    fn mutated_transcripts_never_make_a_parser_panic(
        seed in 0_usize..1000,
        mutations in proptest::collection::vec((any::<u8>(), 0.0..1.0_f64, 0_usize..60, 0_usize..1000), 1..6),
    ) {
        let text = corpus()[seed % corpus().len()].clone();
        let text = mutations.into_iter().fold(text, |text, mutation| apply_mutation(&text, mutation));
        for (_, parse) in PARSERS {
            parse(&text);
        }
    }

    #[test]
    fn random_bytes_never_make_a_parser_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _ = https::parse_response(&bytes);
        // This is how the `host` crate converts output that is not valid UTF-8.
        let text = String::from_utf8_lossy(&bytes);
        for (_, parse) in PARSERS {
            parse(&text);
        }
    }
}

#[test]
fn recorded_transcripts_are_parsed() {
    let count_parsed = |is_parsed: fn(&str) -> bool| corpus().iter().filter(|text| is_parsed(text)).count();
    assert!(count_parsed(|text| quorumtool::parse(text).is_some()) > 5);
    assert!(
        count_parsed(|text| cfgtool::parse_status(text).is_some_and(|status| !status.links.is_empty())) > 5
    );
    assert!(count_parsed(|text| pmxcfs::Members::parse(text).is_ok()) > 2);
    assert!(
        count_parsed(|text| CorosyncConf::parse(text).is_ok_and(|conf| conf.render().contains("totem"))) > 2
    );
}

/// Returns very long and very deeply nested texts, each with a description.
fn huge_inputs(size: usize) -> Vec<(&'static str, String)> {
    let repeated = |unit: &str| unit.repeat(size / unit.len());
    let mut distinct = String::with_capacity(size + 40);
    let mut number = 0_u64;
    // This text needs a minimum size: its lines are the longest, and it takes many lines to expose a parser that
    // searches all earlier ones.
    while distinct.len() < size.max(512 << 10) {
        number += 1;
        distinct.push_str(&format!("10.{number} STREAM\n"));
    }
    let half = size / 2;
    vec![
        ("one line", repeated("x")),
        ("empty lines", repeated("\n")),
        ("distinct lines", distinct),
        ("nested sections", repeated("a {\n")),
        (
            "nested sections that are closed",
            format!("{}{}", "a {\n".repeat(half / 4), "}\n".repeat(half / 4)),
        ),
        ("consecutive sections", repeated("node {\n}\n")),
        ("nested lists", repeated("[")),
        ("nested mappings", repeated("{\"a\":")),
        (
            "links",
            format!(
                "Local node ID 1, transport knet\n{}",
                repeated("LINK ID 0 udp\n\tnodeid: 1: connected\n")
            ),
        ),
        ("members", format!("Quorate: Yes\n{}", repeated("0x00000001 1 pve1\n"))),
        ("keys and values", repeated("a: b\n")),
        ("digits", repeated("9")),
        ("commas", repeated(",")),
    ]
}

/// Returns this thread's CPU time in hundredths of a second, which does not depend on the host's load: `utime` plus
/// `stime` in proc_pid_stat(5).
fn cpu_ticks() -> usize {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("Linux provides this file");
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<usize>().expect("a number")).sum()
}

#[test]
fn huge_input_neither_overflows_the_stack_nor_hangs_a_parser() {
    // A parser with quadratic run time exceeds the time limit at either size.
    let (size, seconds) = match std::env::var("PARSER_MIB").ok().and_then(|size| size.parse::<usize>().ok()) {
        Some(mib) => (mib << 20, 30 + 5 * mib),
        None => (128 << 10, 5),
    };
    for (description, text) in huge_inputs(size) {
        for (name, parse) in PARSERS {
            let before = cpu_ticks();
            parse(&text);
            let spent = cpu_ticks() - before;
            assert!(spent < 100 * seconds, "{name} took {} s on {description}", spent / 100);
        }
    }
}

#[test]
fn one_ha_rule_for_each_guest_is_planned_without_quadratic_time() {
    let rule = |vmid: u32| formats::ha_config::DesiredRule {
        name: format!("rule{vmid}"),
        resources: vec![format!("vm:{vmid}")],
        nodes: vec!["pve1".to_owned()],
        ..Default::default()
    };
    let desired = ha::DesiredConfig { rules: (100_000..150_000).map(rule).collect(), ..Default::default() };
    let before = cpu_ticks();
    assert_eq!(ha::plan(&ha::Config::default(), &desired).steps.len(), 50_000);
    let spent = cpu_ticks() - before;
    assert!(spent < 1000, "planning took {} s", spent / 100);
}

/// This applies to every property test in the workspace, because `.cargo/config.toml` sets the variables that proptest
/// reads.
#[test]
fn generated_cases_depend_only_on_the_seed() {
    let config = ProptestConfig::default();
    assert!(matches!(config.rng_seed, RngSeed::Fixed(_)), "run this through cargo, or set PROPTEST_RNG_SEED");
    assert!(config.failure_persistence.is_none());
    let first_number = || TestRunner::default().rng().next_u64();
    assert_eq!(first_number(), first_number());
}
