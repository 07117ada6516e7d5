//! Dispatches commands to the simulated programs of a fake node. An unknown command is reported as not installed, so
//! that the test notices it.

use host::{Cmd, Output, RunError};

use super::{Machine, iptables, success, systemctl};

/// The output of `df` from coreutils 9.7.
const DF: &str = "Filesystem     1024-blocks    Used Available Capacity Mounted on\n/dev/mapper/pve-root \
                  98497780 4012345  89438888       5% /\n";
/// The output of `openssl x509 -enddate -checkhost` for a valid certificate.
const CERTIFICATE: &str = "notAfter=Nov 22 15:00:00 2028 GMT\nHostname fake does match certificate\n";
const NO_RULES: &str = "*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n:OUTPUT ACCEPT [0:0]\nCOMMIT\n";

pub(super) fn run(machine: &mut Machine, cmd: &Cmd) -> Result<Output, RunError> {
    let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
    match (cmd.program.as_str(), args.as_slice()) {
        ("corosync-quorumtool", ["-s"]) => Ok(to_output(machine.quorumtool())),
        ("corosync-cfgtool", ["-s"]) => Ok(to_output(machine.cfgtool(&machine.hostname))),
        ("ssh", [options @ .., "corosync-cfgtool", "-s"]) => {
            let name = options.iter().find_map(|option| option.strip_prefix("HostKeyAlias="));
            Ok(to_output(machine.cfgtool(name.unwrap_or_default())))
        }
        ("corosync-cfgtool", ["-R"]) => {
            machine.stale_config_versions.clear();
            Ok(success("Reloading corosync.conf...\nDone\n".to_owned()))
        }
        ("corosync-cmapctl", ["runtime.members", ..]) => Ok(to_output(machine.cmapctl())),
        ("systemctl", args) => Ok(systemctl::run(machine, args)),
        ("getent", ["ahosts", names @ ..]) => Ok(getent(machine, names)),
        ("ip", ["-json", "address", ..]) => Ok(success(ip_json(machine))),
        ("chronyc", ["-c", "tracking"]) if machine.synchronised.is_some() => Ok(success(tracking(machine))),
        ("chronyc", ["-c", "sources"]) if machine.synchronised.is_some() => {
            Ok(success("^,*,192.168.0.1,3,6,377,21,0.000012,0.000012,0.0003\n".to_owned()))
        }
        ("env", [.., "--configure", "-a"]) => Ok(success(String::new())),
        ("apt-get", ["update", "--print-uris"]) => Ok(success(String::new())),
        ("perl", ["-MPVE::CalendarEvent", .., "*/15", "2", time]) => {
            Ok(success(format!("{}\n", (time.parse::<u64>().unwrap_or(0) / 900 + 2) * 900)))
        }
        ("perl", ["-MPVE::CalendarEvent", .., "--", "*/15"]) => Ok(success("900".to_owned())),
        ("perl", ["-MPVE::Storage", "-e", _, "--", _, ids @ ..]) => {
            Ok(success(ids.iter().map(|id| format!("{id} active 107374182400 96636764160\n")).collect()))
        }
        ("ps", ["-eww", ..]) | ("ssh", [.., "ps", "-eww", _, _]) => Ok(success(String::new())),
        ("df", ["--portability", ..]) => Ok(success(DF.to_owned())),
        ("find", [paths @ .., "-maxdepth", "1", "-mindepth", "1", "-not", "-type", "d", "-print"]) => {
            Ok(success(files(machine, paths)))
        }
        ("openssl", ["x509" | "verify" | "pkey", ..]) => Ok(success(CERTIFICATE.to_owned())),
        ("iptables" | "ip6tables", args @ (["-w", "-S"] | ["-w", "-C", "INPUT", "-j", "SDDC-PVE"])) => {
            Ok(iptables::run(machine, cmd.program == "ip6tables", args))
        }
        ("iptables-save" | "ip6tables-save", _) => Ok(success(NO_RULES.to_owned())),
        ("timedatectl", ["show", ..]) if machine.synchronised.is_some() => {
            let value = if machine.synchronised == Some(true) { "yes" } else { "no" };
            Ok(success(format!("NTP=yes\nNTPSynchronized={value}\n")))
        }
        ("certutil" | "corosync-qdevice-net-certutil" | "corosync-qnetd-certutil", args) => {
            super::qdevice::run(machine, cmd.program.as_str(), args)
        }
        ("qm" | "pct" | "lxc-stop" | "ha-manager", _) => super::guests::run(machine, cmd)
            .map_or_else(|| Err(RunError::NotFound { program: cmd.program.clone() }), Ok),
        ("ssh", [.., "status" | "resume", _] | [.., "migrate", _, _]) => super::guests::run(machine, cmd)
            .map_or_else(|| Err(RunError::NotFound { program: cmd.program.clone() }), Ok),
        _ => super::pve::run(machine, cmd)
            .unwrap_or_else(|| Err(RunError::NotFound { program: cmd.program.clone() })),
    }
}

fn to_output(result: Result<String, &str>) -> Output {
    match result {
        Ok(text) => success(text),
        Err(text) => Output { code: Some(1), stdout: String::new(), stderr: text.to_owned() },
    }
}

fn getent(machine: &Machine, names: &[&str]) -> Output {
    let mut text = String::new();
    let mut is_missing = false;
    for name in names {
        let addresses = machine.names.get(*name);
        is_missing |= addresses.is_none();
        for address in addresses.into_iter().flatten() {
            text.push_str(&format!(
                "{address:<15} STREAM {name}\n{address:<15} DGRAM  \n{address:<15} RAW    \n"
            ));
        }
    }
    Output { code: Some(if is_missing { 2 } else { 0 }), stdout: text, stderr: String::new() }
}

fn files(machine: &Machine, directories: &[&str]) -> String {
    let mut text = String::new();
    for directory in directories {
        for entry in std::fs::read_dir(machine.path(directory)).into_iter().flatten().flatten() {
            text.push_str(&format!("{directory}/{}\n", entry.file_name().to_string_lossy()));
        }
    }
    text
}

fn ip_json(machine: &Machine) -> String {
    let loopback = serde_json::json!({"ifname": "lo", "flags": ["LOOPBACK", "UP"], "operstate": "UNKNOWN",
        "addr_info": [{"family": "inet", "local": "127.0.0.1", "prefixlen": 8, "scope": "host"}]});
    let interfaces = machine.addresses.iter().map(|address| {
        serde_json::json!({"ifname": address.interface, "flags": ["BROADCAST", "UP"], "operstate": "UP", "mtu": address.mtu,
            "addr_info": [{"family": "inet", "local": address.address, "prefixlen": address.prefix, "scope": "global"}]})
    });
    serde_json::Value::Array(std::iter::once(loopback).chain(interfaces).collect()).to_string()
}

/// Returns the output of `chronyc -c tracking` (chrony 4): ID, address, stratum, reference time, offset, …, leap
/// status.
fn tracking(machine: &Machine) -> String {
    match machine.synchronised {
        Some(true) => "C0A80001,192.168.0.1,3,1795359600.1,0.000012,0.000001,0.00001,1.5,0.0,0.1,0.01,0.001,64.0,Normal\n",
        _ => "00000000,,0,0.000000000,0.000000000,0.0,0.0,0.0,0.0,0.0,1.0,1.0,0.0,Not synchronised\n",
    }
    .to_owned()
}
