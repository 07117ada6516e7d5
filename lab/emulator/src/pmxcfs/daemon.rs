//! The `pmxcfs` process: option parsing, mounting, daemonising and shutdown.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;

use fuser::{BackgroundSession, Config, MountOption, Session, SessionACL};
use nix::fcntl::{Flock, FlockArg};
use nix::mount::{MntFlags, umount2};
use signal_hook::consts::{SIGINT, SIGTERM};

use super::cfs::Cfs;
use super::monitor;
use super::operations::CfsFuse;
use crate::delays::Step;
use crate::host::Host;

const MOUNT_POINT: &str = "/etc/pve";
const LOCK_FILE: &str = "/var/lib/pve-cluster/.pmxcfs.lockfile";
const PID_FILE: &str = "/run/pve-cluster.pid";

/// Implements `pmxcfs [-f] [-l] [-d]`.
pub fn run(host: Host, args: &[String]) -> ExitCode {
    let has_flag = |flag: &str| args.iter().any(|arg| arg == flag);
    if args.iter().any(|arg| !matches!(arg.as_str(), "-f" | "-l" | "-d" | "--foreground" | "--local")) {
        eprintln!("[main] crit: unable to parse arguments");
        return ExitCode::from(255);
    }
    let force_local = has_flag("-l") || has_flag("--local");
    if !(has_flag("-f") || has_flag("--foreground")) {
        return start_in_background(force_local);
    }
    match serve(host, force_local) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("[main] crit: {error:#}");
            ExitCode::from(255)
        }
    }
}

/// Starts a second process with `-f` and waits until it has mounted the file system. Its output up to that point is
/// printed, and any later output is not shown. The daemon does not keep any of the caller's streams open.
fn start_in_background(force_local: bool) -> ExitCode {
    match spawn_daemon(force_local) {
        Ok((is_ready, output)) => {
            eprint!("{output}");
            if is_ready { ExitCode::SUCCESS } else { ExitCode::from(255) }
        }
        Err(error) => {
            eprintln!("[main] crit: {error}");
            ExitCode::from(255)
        }
    }
}

fn spawn_daemon(force_local: bool) -> std::io::Result<(bool, String)> {
    // Use a file instead of a pipe, because a pipe would have no reader once this process has exited.
    let path = format!("/run/pmxcfs-{}.said", std::process::id());
    let mut output = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
    std::fs::remove_file(&path)?;
    let mut command = Command::new("/usr/bin/pmxcfs");
    command.arg("-f").args(force_local.then_some("-l")).current_dir("/");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(output.try_clone()?);
    let mut child = std::os::unix::process::CommandExt::process_group(&mut command, 0).spawn()?;
    let mut line = String::new();
    if let Some(stdout) = child.stdout.take() {
        BufReader::new(stdout).read_line(&mut line)?;
    }
    let mut text = String::new();
    output.rewind()?;
    output.read_to_string(&mut text)?;
    Ok((line == "ready\n", text))
}

fn serve(host: Host, force_local: bool) -> anyhow::Result<()> {
    let nodename = host.nodename();
    let address = host.own_address().filter(|address| !address.starts_with("127.")).ok_or_else(|| {
        anyhow::anyhow!(
            "Unable to resolve node name '{nodename}' to a non-loopback IP address - missing entry in '/etc/hosts' or DNS?"
        )
    })?;
    eprintln!("[main] notice: resolved node name '{nodename}' to '{address}' for default node IP address");
    std::fs::create_dir_all(host.path("/var/lib/pve-cluster"))?;
    let _instance_lock = lock(&host, Duration::from_secs(1))?;
    let mount_point = host.path(MOUNT_POINT);
    detach_stale(&mount_point);
    std::fs::create_dir_all(&mount_point)?;
    if std::fs::read_dir(&mount_point)?.next().is_some() {
        eprintln!(
            "fuse: mountpoint is not empty\nfuse: if you are sure this is safe, use the 'nonempty' mount option"
        );
        anyhow::bail!("fuse_mount error: File exists");
    }
    let cfs = Arc::new(Cfs::start(host.clone(), &address, force_local)?);
    if force_local && cfs.view().tree.content("corosync.conf").is_some() {
        eprintln!("[main] notice: forcing local mode (although corosync.conf exists)");
    }
    let session = mount(&cfs, &mount_point)?;
    host.write(PID_FILE, format!("{}\n", std::process::id()).as_bytes(), 0o644)?;
    if cfs.in_cluster {
        let monitored_cfs = Arc::clone(&cfs);
        std::thread::spawn(move || monitor::watch(&monitored_cfs));
    }
    println!("ready");
    std::io::stdout().flush()?;
    wait_for_shutdown(session)?;
    host.delays.sleep(Step::StopCluster);
    detach_stale(&mount_point);
    let _ = host.remove(PID_FILE);
    Ok(())
}

/// Takes the instance lock. A second pmxcfs retries ten times, `retry_interval` apart, and changes nothing while it
/// waits for the first one to exit (pmxcfs.c, `main`).
fn lock(host: &Host, retry_interval: Duration) -> anyhow::Result<Flock<File>> {
    for attempt in 0..=10 {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(host.path(LOCK_FILE))?;
        if let Ok(lock) = Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            return Ok(lock);
        }
        if attempt == 0 {
            eprintln!("[main] notice: unable to acquire pmxcfs lock - trying again");
        }
        std::thread::sleep(retry_interval);
    }
    anyhow::bail!("unable to acquire pmxcfs lock: Resource temporarily unavailable")
}

/// Mounts the file system with the same options as the real pmxcfs. See the golden transcript 40-pmxcfs/mount.
pub fn mount(cfs: &Arc<Cfs>, mount_point: &Path) -> std::io::Result<BackgroundSession> {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName("/dev/fuse".to_owned()),
        MountOption::DefaultPermissions,
        MountOption::NoSuid,
        MountOption::NoDev,
    ];
    config.acl = SessionACL::All;
    config.n_threads = Some(4);
    Session::new(CfsFuse::new(Arc::clone(cfs)), mount_point, &config)?.spawn()
}

/// Returns when a signal arrives or another process unmounts the file system.
fn wait_for_shutdown(session: BackgroundSession) -> anyhow::Result<()> {
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT])?;
    let handle = signals.handle();
    std::thread::spawn(move || {
        if let Err(error) = session.join() {
            eprintln!("[main] crit: {error}");
        }
        handle.close();
    });
    signals.forever().next();
    Ok(())
}

/// Detaches the dead mounts that killed pmxcfs processes leave behind. Several may be stacked on top of each other.
fn detach_stale(mount_point: &Path) {
    for _ in 0..8 {
        if umount2(mount_point, MntFlags::MNT_DETACH).is_err() {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_pmxcfs_starts_only_after_the_first_has_exited() {
        let root = tempfile::tempdir().unwrap();
        let host = Host::new(root.path(), Arc::new(crate::system::RealSystem));
        std::fs::create_dir_all(host.path("/var/lib/pve-cluster")).unwrap();
        let first = lock(&host, Duration::ZERO).unwrap();
        assert!(lock(&host, Duration::ZERO).unwrap_err().to_string().starts_with("unable to acquire"));
        drop(first);
        lock(&host, Duration::from_secs(1)).unwrap();
    }
}
