//! The fakes that replace real programs on a test node: `init`, `systemctl`, and corosync with its tools. They are all
//! the test binary itself, which selects the program by the name under which it is invoked. The fakes know nothing
//! about PVE except which unit runs which program.

mod corosync;
mod corosync_conf;
mod fabric;
mod init;
mod notify;
mod systemctl;
mod tools;

pub use fabric::DISCONNECTED_LINKS_FILE;

/// The path of the fake binary on a node.
pub const PROGRAM: &str = "/usr/lib/contract/fake";

/// Every name under which the binary can be invoked, with its directory on a node.
pub const NAMES: [(&str, &str); 9] = [
    ("/usr/bin", "systemctl"),
    ("/usr/sbin", "corosync"),
    ("/usr/sbin", "corosync-quorumtool"),
    ("/usr/sbin", "corosync-cfgtool"),
    ("/usr/sbin", "corosync-cmapctl"),
    ("/usr/sbin", "corosync-keygen"),
    ("/usr/bin", "journalctl"),
    ("/usr/lib/contract", "init"),
    ("/usr/lib/contract", "https-request"),
];

/// Runs the fake with this name and returns its exit status, or `None` if there is no such fake.
pub fn dispatch(name: &str, args: &[String]) -> Option<i32> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    Some(match name {
        "init" => init::run(),
        "systemctl" => systemctl::run(&args),
        "corosync" => corosync::run(),
        "corosync-quorumtool" => tools::quorumtool(&args),
        "corosync-cfgtool" => tools::cfgtool(&args),
        "corosync-cmapctl" => tools::cmapctl(&args),
        "corosync-keygen" => tools::keygen(&args),
        "https-request" => crate::https::run(&args),
        // A test node has no journal.
        "journalctl" => 0,
        _ => return None,
    })
}
