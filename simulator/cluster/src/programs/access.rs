//! The commands with which a member gives a joining node access: to its API, and to the cluster's files.

use super::{Ran, print, pvecm, pvecm_add};
use crate::api::access;
use crate::node::corosync::AUTHKEY;
use crate::node::pmxcfs::SHARED_CONF;
use crate::process::Process;

pub fn run(process: &Process, program: &str, args: &[&str], input: &str) -> Ran {
    match (program, args) {
        ("openssl", ["passwd", "-6", "-stdin"]) => {
            print(&access::password_hash(input.trim_end_matches('\n')))
        }
        ("perl", ["-MPVE::AccessControl", "-e", script]) if script.contains("assemble_ticket") => {
            process.pause(pvecm::PERL_START_TIME).and_then(|()| print(&access::new_ticket(process)))
        }
        ("perl", ["-MPVE::Storage", "-e", _, "--", _, ids @ ..]) => {
            process.pause(pvecm::PERL_START_TIME)?;
            print(&ids.iter().map(|id| format!("{id} active 102400000000 92160000000\n")).collect::<String>())
        }
        ("pvesh", ["delete", path]) if path.starts_with("/access/groups/") => {
            process.pause(pvecm::PERL_START_TIME)?;
            access::delete_group(process, path.trim_start_matches("/access/groups/")).and_then(|()| print(""))
        }
        // The model does not speak rsync's protocol. It sends the files as the API would.
        ("rsync", ["--server", "--sender", _, ".", AUTHKEY, SHARED_CONF]) => {
            print(&pvecm_add::cluster_files(process)?.to_string())
        }
        _ => Ok(None),
    }
}
