//! Both ends of the sd_notify(3) protocol: a service reports that it is ready, and `systemctl start` waits for that.

use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub const VARIABLE: &str = "NOTIFY_SOCKET";

/// Notifies the service manager that this process is ready.
pub fn ready() {
    let Some(path) = std::env::var_os(VARIABLE) else { return };
    if let Ok(socket) = UnixDatagram::unbound() {
        // The listener may already be gone, in which case the notification is not needed.
        let _ = socket.send_to(b"READY=1", Path::new(&path));
    }
}

/// The socket that receives a starting service's readiness notification.
pub struct Listener {
    socket: UnixDatagram,
    pub path: PathBuf,
}

impl Listener {
    pub fn at(path: &str) -> std::io::Result<Listener> {
        let _ = std::fs::remove_file(path);
        let socket = UnixDatagram::bind(path)?;
        socket.set_read_timeout(Some(Duration::from_millis(50)))?;
        Ok(Listener { socket, path: path.into() })
    }

    /// Waits until the service is ready or `exited` returns its exit status. Returns `None` on timeout.
    pub fn wait<T>(&self, timeout: Duration, mut exited: impl FnMut() -> Option<T>) -> Option<Result<(), T>> {
        let start = Instant::now();
        let mut buffer = [0; 256];
        while start.elapsed() < timeout {
            if let Ok(length) = self.socket.recv(&mut buffer)
                && (buffer[..length].starts_with(b"READY=1")
                    || buffer[..length].windows(8).any(|window| window == b"\nREADY=1"))
            {
                return Some(Ok(()));
            }
            if let Some(status) = exited() {
                return Some(Err(status));
            }
        }
        None
    }
}
