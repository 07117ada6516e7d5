//! Durations measured on real PVE nodes, and the setting that scales them. `/var/lib/pve-lab/delays` contains `off` or
//! a factor (`0.2`). Without that file, every step takes as long as on PVE.

use std::path::{Path, PathBuf};
use std::time::Duration;

/// A PVE step that takes a noticeable time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Perl start-up time of `pvecm`.
    PvecmStart,
    /// Perl start-up time of `pvesh`.
    PveshStart,
    /// Perl start-up time of `pveceph`.
    PvecephStart,
    /// Perl start-up time of the smaller tools (`pveum`, `qm`, `pveversion`).
    ToolStart,
    /// Delay before the API responds to a failed login, which slows down brute-force attacks.
    FailedLogin,
    /// How long pmxcfs lets a changed corosync.conf propagate before it makes corosync reload it.
    ConfigPropagation,
    /// Interval at which pmxcfs retries connecting to corosync.
    CorosyncRetry,
    /// A joining node's login to the API of an existing member.
    JoinLogin,
    /// Key generation for a new cluster.
    CreateCluster,
    /// Time between the termination signal and the exit of pmxcfs.
    StopCluster,
    /// Generating a certificate.
    Certificate,
    /// `pvedaemon restart`, which systemd runs to reload the service.
    ReloadDaemon,
    /// `pveproxy restart`, which systemd runs to reload the service.
    ReloadProxy,
    /// Time between the reload signal and the start of an API server's new workers.
    ServerRestart,
    /// How long the old workers keep serving after a reload.
    OldWorkers,
    /// One attempt to take a lock that is unavailable without quorum.
    LockAttempt,
    /// How long the kernel caches the mode of a pmxcfs file.
    CachedMode,
    /// Interval at which the membership is polled.
    MembershipPoll,
    /// Perl start-up time of `ha-manager`.
    HaManagerStart,
    /// Interval between two rounds of the HA manager.
    HaRound,
    /// How long a node can be out of contact before it resets itself and is marked for fencing.
    HaFenceDelay,
    /// Time until an HA lock expires if it is not renewed.
    HaLock,
    /// A guest migration.
    Migration,
    /// A guest shutdown.
    GuestShutdown,
    /// How long a container remains unresponsive to `pct list` after it is started.
    ContainerStart,
    /// How long one run of `pvecm updatecerts` waits for a quorate file system.
    UpdatecertsWait,
}

impl Step {
    fn measured(self) -> Duration {
        Duration::from_millis(match self {
            Step::PvecmStart => 650,
            Step::PveshStart => 1400,
            Step::PvecephStart => 600,
            Step::ToolStart => 700,
            Step::FailedLogin => 3000,
            Step::ConfigPropagation => 1000,
            Step::CorosyncRetry => 5000,
            Step::JoinLogin => 300,
            Step::StopCluster => 1200,
            Step::CreateCluster => 2000,
            Step::Certificate => 150,
            Step::ReloadDaemon => 1500,
            Step::ReloadProxy => 3000,
            Step::ServerRestart => 2000,
            Step::OldWorkers => 6000,
            Step::LockAttempt => 1000,
            Step::CachedMode => 1000,
            Step::MembershipPoll => 200,
            Step::HaManagerStart => 1000,
            Step::HaRound => 10_000,
            Step::HaFenceDelay => 60_000,
            Step::HaLock => 120_000,
            Step::Migration => 8000,
            Step::GuestShutdown => 3000,
            Step::ContainerStart => 500,
            Step::UpdatecertsWait => 80_000,
        })
    }

    /// The minimum duration, which applies even when delays are off because the emulator itself depends on it.
    fn minimum(self) -> Duration {
        Duration::from_millis(match self {
            Step::ConfigPropagation => 300,
            Step::CorosyncRetry => 250,
            Step::LockAttempt | Step::MembershipPoll => 20,
            // Unit tests do not observe a migration while it is in progress.
            Step::Migration if cfg!(test) => 0,
            // This is long enough for the intermediate state to be observed.
            Step::HaRound | Step::Migration => 1000,
            Step::HaFenceDelay => 5000,
            Step::HaLock => 10_000,
            Step::GuestShutdown => 200,
            Step::UpdatecertsWait => 2000,
            _ => 0,
        })
    }
}

/// The file that holds the delay factor. It is read at every use, so that a test can change it while the node is
/// running.
#[derive(Clone, Debug)]
pub struct Delays {
    file: PathBuf,
}

impl Delays {
    pub fn at(file: &Path) -> Delays {
        Delays { file: file.to_owned() }
    }

    fn factor(&self) -> f64 {
        match std::fs::read_to_string(&self.file).unwrap_or_default().trim() {
            "off" => 0.0,
            other => other.parse::<f64>().unwrap_or(1.0).max(0.0),
        }
    }

    pub fn duration(&self, step: Step) -> Duration {
        step.measured().mul_f64(self.factor()).max(step.minimum())
    }

    /// Sleeps for the duration of `step`.
    pub fn sleep(&self, step: Step) {
        let duration = self.duration(step);
        if !duration.is_zero() {
            std::thread::sleep(duration);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn factor_scales_delays_and_off_keeps_only_the_minimum() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("delays");
        let delays = Delays::at(&file);
        assert_eq!(delays.duration(Step::FailedLogin), Duration::from_secs(3));
        std::fs::write(&file, "0.5\n").unwrap();
        assert_eq!(delays.duration(Step::FailedLogin), Duration::from_millis(1500));
        std::fs::write(&file, "off\n").unwrap();
        assert_eq!(delays.duration(Step::FailedLogin), Duration::ZERO);
        assert_eq!(delays.duration(Step::ConfigPropagation), Duration::from_millis(300));
    }
}
