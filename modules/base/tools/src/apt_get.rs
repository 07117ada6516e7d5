//! Runs apt-get and dpkg non-interactively. Waits while another process holds their locks, and resumes interrupted
//! installations.

use std::time::Duration;

use host::{Cmd, Deadline, Node, Output, Progress};

/// Environment that suppresses all prompts. Locally modified configuration files are kept, and no service is restarted
/// automatically.
const NONINTERACTIVE_ENV: [&str; 2] = ["DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_MODE=l"];
/// How long to wait for apt's locks. Unattended upgrades and Proxmox VE's own refresh of the package lists hold them
/// for minutes.
const LOCK_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Runs apt-get. If dpkg was interrupted earlier, finishes that installation and tries again.
pub fn run(node: &Node, args: &[&str], timeout: Duration) -> anyhow::Result<Output> {
    let deadline = Deadline::after(node, timeout);
    let attempt = || {
        retry_while_locked(node, deadline.remaining(node), |remaining| {
            let args = NONINTERACTIVE_ENV.iter().chain(&["apt-get", "--quiet"]).chain(args).copied();
            Ok(node.run(&Cmd::new("env", args, remaining))?)
        })
    };
    let output = attempt()?;
    if output.is_success() || !output.stderr.contains("dpkg was interrupted") {
        return Ok(output);
    }
    configure_pending(node, deadline.remaining(node))?;
    attempt()
}

/// Finishes an interrupted installation with `dpkg --configure -a`.
pub fn configure_pending(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    let args = ["dpkg", "--force-confdef", "--force-confold", "--configure", "-a"];
    let output = retry_while_locked(node, timeout, |remaining| {
        Ok(node.run(&Cmd::new("env", NONINTERACTIVE_ENV.iter().chain(&args).copied(), remaining))?)
    })?;
    anyhow::ensure!(
        output.is_success(),
        "cannot finish an interrupted installation with \"dpkg --configure -a\": {}",
        output.tail().replace('\n', " | ")
    );
    Ok(())
}

/// Removes exactly these packages. It uses dpkg, which refuses to remove a package that others depend on, whereas apt
/// would remove those too.
pub fn remove(node: &Node, names: &[String], timeout: Duration) -> anyhow::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let args = NONINTERACTIVE_ENV
        .into_iter()
        .chain(["dpkg", "--remove", "--"])
        .chain(names.iter().map(String::as_str));
    let output = retry_while_locked(node, timeout, |remaining| {
        Ok(node.run(&Cmd::new("env", args.clone(), remaining))?)
    })?;
    anyhow::ensure!(
        output.is_success(),
        "cannot remove the packages: {}",
        output.tail().replace('\n', " | ")
    );
    Ok(())
}

/// Runs a program that calls apt or dpkg, and retries while another process holds their locks. Neither of them waits
/// for the lock on the package lists, and dpkg does not wait for its own lock.
pub fn retry_while_locked(
    node: &Node,
    timeout: Duration,
    mut run: impl FnMut(Duration) -> anyhow::Result<Output>,
) -> anyhow::Result<Output> {
    let deadline = Deadline::after(node, timeout.max(Duration::from_secs(1)));
    let description = "another program to release apt's locks";
    deadline.within(node, LOCK_TIMEOUT).wait(node, description, POLL_INTERVAL, || {
        let output = run(deadline.remaining(node).max(Duration::from_secs(1)))?;
        Ok(match lock_holder(node, &output)? {
            Some(holder) => Progress::Pending(holder),
            None => Progress::Done(output),
        })
    })
}

/// Describes the process that holds the lock, if the program failed because of one. The errors are `E: Could not get
/// lock /var/lib/apt/lists/lock. It is held by process 71 (apt-get)` and `dpkg: error: dpkg frontend lock was locked by
/// another process with pid 71`.
fn lock_holder(node: &Node, output: &Output) -> anyhow::Result<Option<String>> {
    let is_lock_error = |line: &&str| {
        line.contains("Could not get lock") || line.contains("lock was locked by another process")
    };
    let Some(line) = output.stderr.lines().find(is_lock_error).filter(|_| !output.is_success()) else {
        return Ok(None);
    };
    let suffixes =
        [" process ", " pid "].iter().filter_map(|marker| line.rsplit_once(marker)).map(|(_, rest)| rest);
    let leading_number =
        |rest: &str| rest.split(|character: char| !character.is_ascii_digit()).next()?.parse::<u32>().ok();
    let Some(pid) = suffixes.filter_map(leading_number).next() else {
        return Ok(Some(line.trim().to_owned()));
    };
    let name = node.read(&format!("/proc/{pid}/comm"))?.unwrap_or_default();
    Ok(Some(format!(
        "{} (process {pid}) holds the locks",
        if name.is_empty() { "a program" } else { name.trim() }
    )))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use fake::Fake;

    use super::*;

    const TIMEOUT: Duration = Duration::from_mins(15);
    // The messages of apt 3.0.4 and dpkg 1.22.21.
    const LISTS_LOCKED: &str = "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 71 (python3)\nE: Unable to lock directory \
                         /var/lib/apt/lists/\n";
    const DPKG_LOCKED: &str = "dpkg: error: dpkg frontend lock was locked by another process with pid 71\n";

    fn exited_with(code: i32, stderr: &str) -> Output {
        Output { code: Some(code), stdout: String::new(), stderr: stderr.to_owned() }
    }

    /// Creates a node on which the first `failures` commands fail with this error output.
    fn busy_node(code: i32, stderr: &'static str, failures: usize) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/71/comm", "unattended-upgr\n");
        let count = AtomicUsize::new(0);
        fake.on(move |_, cmd| {
            let should_fail = cmd.program == "env" && count.fetch_add(1, Ordering::Relaxed) < failures;
            (cmd.program == "env")
                .then(|| Ok(if should_fail { exited_with(code, stderr) } else { exited_with(0, "") }))
        });
        fake
    }

    #[test]
    fn waits_for_another_process_to_release_the_locks() {
        assert!(run(&busy_node(100, LISTS_LOCKED, 3).node(), &["update"], TIMEOUT).unwrap().is_success());
        configure_pending(&busy_node(2, DPKG_LOCKED, 3).node(), TIMEOUT).unwrap();
    }

    #[test]
    fn timeout_reports_the_process_that_holds_the_locks() {
        for (code, text) in [(100, LISTS_LOCKED), (2, DPKG_LOCKED)] {
            let error =
                run(&busy_node(code, text, usize::MAX).node(), &["update"], TIMEOUT).unwrap_err().to_string();
            assert!(
                error.ends_with("after 600 s; last state seen: unattended-upgr (process 71) holds the locks"),
                "{error}"
            );
        }
    }

    #[test]
    fn interrupted_installation_is_finished_before_retrying() {
        let text =
            "E: dpkg was interrupted, you must manually run 'dpkg --configure -a' to correct the problem.\n";
        let fake = busy_node(100, text, 1);
        assert!(run(&fake.node(), &["install", "--yes", "--", "ceph"], TIMEOUT).unwrap().is_success());
        let is_configure_call: Vec<bool> =
            fake.calls().iter().map(|line| line.contains("--configure -a")).collect();
        assert_eq!(is_configure_call, [false, true, false]);
    }
}
