//! The init process (PID 1) of a node. It starts the services, reaps child processes, and exits when its standard input
//! is closed. All other processes of the node exit with it.

use std::io::{Read, Write};
use std::thread::sleep;
use std::time::Duration;

use nix::sys::wait::{WaitPidFlag, waitpid};

use super::systemctl;

pub fn run() -> i32 {
    std::thread::spawn(|| {
        let mut rest = Vec::new();
        // The node shuts down when the input ends, whether by EOF or by an error.
        let _ = std::io::stdin().read_to_end(&mut rest);
        std::process::exit(0);
    });
    systemctl::boot();
    println!("booted");
    if std::io::stdout().flush().is_err() {
        return 1;
    }
    loop {
        // Sleep if there is no child to reap yet.
        if !matches!(waitpid(None, Some(WaitPidFlag::WNOHANG)), Ok(status) if status.pid().is_some()) {
            sleep(Duration::from_millis(20));
        }
    }
}
