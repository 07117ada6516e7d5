//! The small programs of a node: name resolution, addresses, time, compression, and pmxcfs in local mode.

use std::time::Duration;

use host::{FileKind, FileSystem, Host};

use super::{Ran, fail, output, print};
use crate::node::identity;
use crate::node::systemd::PMXCFS;
use crate::process::Process;

const SSHD_SETTINGS: &str = "port 22\npermitrootlogin yes\nhostkey /etc/ssh/ssh_host_rsa_key\n\
    authorizedkeysfile .ssh/authorized_keys .ssh/authorized_keys2\n";

pub fn run(process: &Process, program: &str, args: &[&str]) -> Ran {
    let node = process.node;
    match (program, args) {
        ("apt-get", ["update", "--print-uris"]) => print(""),
        ("chronyc", ["-c", "tracking"]) => print(
            "C0A80001,192.168.0.1,3,1795359600.1,0.000012,0.000001,0.00001,1.5,0.0,0.1,0.01,0.001,64.0,Normal\n",
        ),
        ("chronyc", ["-c", "sources"]) => print("^,*,192.168.0.1,3,6,377,21,0.000012,0.000012,0.0003\n"),
        ("cp", [from, to]) => {
            process.write_in_place(to, process.files().read(from)?).and_then(|()| print(""))
        }
        ("df", ["--portability", ..]) => {
            let free = if process.enter()?.nodes[node].disk.is_full { 0 } else { 90_000_000 };
            let row = format!("/dev/mapper/pve-root 98497780 {} {free} 5% /\n", 98_497_780 - free);
            print(&format!("Filesystem 1024-blocks Used Available Capacity Mounted on\n{row}"))
        }
        ("echo", words) => print(&(words.join(" ") + "\n")),
        ("find", [directories @ .., "-maxdepth", "1", "-mindepth", "1", "-not", "-type", "d", "-print"]) => {
            list_files(process, directories)
        }
        ("getent", ["ahosts", names @ ..]) => resolve(process, names),
        ("gzip", ["-f", path]) => {
            // Like gzip without `--synchronous`, this removes the input without syncing the output.
            process.write_in_place(&format!("{path}.gz"), process.files().read(path)?)?;
            process.remove_file(path).and_then(|()| print(""))
        }
        ("env", [_, "pvesh", "set", path]) if path.ends_with("/network") => {
            process.pause(super::pvecm::PERL_START_TIME)?;
            identity::apply_staged(process).and_then(|()| print(""))
        }
        ("hostname", [name]) => {
            process.effect(format!("hostname {name}"))?.set_host_name(node, name);
            print("")
        }
        ("ifreload", ["-a"]) => identity::reload(process).and_then(|()| print("")),
        ("ip", ["-json", args @ ..]) => {
            identity::ip(process, args)?.map_or(Ok(None), |json| print(&json.to_string()))
        }
        ("journalctl" | "logger" | "true", _) => print(""),
        ("killall", ["pmxcfs"]) => {
            let mut world = process.effect("killall pmxcfs".to_owned())?;
            if world.pmxcfs(node).is_none() {
                return fail(1, "pmxcfs: no process found\n");
            }
            world.stop_pmxcfs(node);
            world.set_unit_state(node, PMXCFS, "inactive");
            print("")
        }
        ("pmxcfs", ["-l"]) => {
            let has_started = process.effect("pmxcfs -l".to_owned())?.start_pmxcfs(node, true);
            if !has_started {
                return fail(255, "[main] crit: unable to start\n");
            }
            // The daemon belongs to the unit of its caller, and ends with it.
            process.enter()?.nodes[node].local_pmxcfs_owner = Some(process.pid);
            process.pause(Duration::from_secs(1)).and_then(|()| print(""))
        }
        ("sqlite3", [path, ".dump"]) => {
            print(&format!("BEGIN TRANSACTION;\n{}COMMIT;\n", process.text(path).unwrap_or_default()))
        }
        ("sshd", ["-T", ..]) => print(SSHD_SETTINGS),
        _ => Ok(None),
    }
}

/// Lists the entries of directories, other than their subdirectories.
fn list_files(process: &Process, directories: &[&str]) -> Ran {
    let (mut code, mut lines) = (0, String::new());
    for directory in directories {
        let names = process.read_dir(directory).inspect_err(|_| code = 1).unwrap_or_default();
        for path in names.iter().map(|name| format!("{directory}/{name}")) {
            if process.symlink_metadata(&path)?.kind != FileKind::Directory {
                lines += &format!("{path}\n");
            }
        }
    }
    Ok(Some(output(code, &lines, "")))
}

/// Looks names up in /etc/hosts.
fn resolve(process: &Process, names: &[&str]) -> Ran {
    let world = process.enter()?;
    let address_of = |name: &&str| {
        let address = world.address_of(process.node, name)?;
        Some(format!("{address:<15} STREAM {name}\n{address:<15} DGRAM  \n{address:<15} RAW    \n"))
    };
    let found: Vec<_> = names.iter().filter_map(address_of).collect();
    Ok(Some(output(if found.len() == names.len() { 0 } else { 2 }, &found.concat(), "")))
}
