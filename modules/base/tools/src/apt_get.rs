//! apt-get and dpkg, run without questions. Another one at work is waited for, and what was cut off is taken up.

use std::time::Duration;

use host::{Cmd, Deadline, Node, Output, Progress};

/// Without questions: a configuration file that somebody changed stays as it is, and nothing is restarted behind our back.
const SILENT: [&str; 2] = ["DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_MODE=l"];
/// Unattended upgrades and Proxmox VE's own reading of the lists take minutes.
const PATIENCE: Duration = Duration::from_secs(600);
const LOOK: Duration = Duration::from_secs(2);

/// Runs apt-get.
pub fn run(node: &Node, args: &[&str], limit: Duration) -> anyhow::Result<Output> {
    let begun = Deadline::after(node, limit);
    let once = || {
        alone(node, begun.remaining(node), |left| {
            let args = SILENT.iter().chain(&["apt-get", "--quiet"]).chain(args).copied();
            Ok(node.run(&Cmd::new("env", args, left))?)
        })
    };
    let output = once()?;
    if output.is_success() || !output.stderr.contains("dpkg was interrupted") {
        return Ok(output);
    }
    configure(node, begun.remaining(node))?;
    once()
}

/// Ends what was cut off of an earlier installation.
pub fn configure(node: &Node, limit: Duration) -> anyhow::Result<()> {
    let args = ["dpkg", "--force-confdef", "--force-confold", "--configure", "-a"];
    let output = alone(node, limit, |left| {
        Ok(node.run(&Cmd::new("env", SILENT.iter().chain(&args).copied(), left))?)
    })?;
    anyhow::ensure!(
        output.is_success(),
        "\"dpkg --configure -a\", which finishes an interrupted installation, fails: {}",
        output.tail().replace('\n', " | ")
    );
    Ok(())
}

/// Removes these packages and no others: where apt would remove what needs them too, dpkg refuses.
pub fn remove(node: &Node, names: &[String], limit: Duration) -> anyhow::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let args = SILENT.into_iter().chain(["dpkg", "--remove", "--"]).chain(names.iter().map(String::as_str));
    let output = alone(node, limit, |left| Ok(node.run(&Cmd::new("env", args.clone(), left))?))?;
    anyhow::ensure!(output.is_success(), "dpkg fails: {}", output.tail().replace('\n', " | "));
    Ok(())
}

/// Runs a program that calls apt or dpkg, and again as long as another one has their locks: neither waits for the lock of the package
/// lists, nor dpkg for its own.
pub fn alone(
    node: &Node,
    limit: Duration,
    mut run: impl FnMut(Duration) -> anyhow::Result<Output>,
) -> anyhow::Result<Output> {
    let deadline = Deadline::after(node, limit.max(Duration::from_secs(1)));
    let what = "another program to release apt's locks";
    deadline.within(node, PATIENCE).wait(node, what, LOOK, || {
        let output = run(deadline.remaining(node).max(Duration::from_secs(1)))?;
        Ok(match holder(node, &output)? {
            Some(holder) => Progress::Pending(holder),
            None => Progress::Done(output),
        })
    })
}

/// Who has the lock that a program wanted: `E: Could not get lock /var/lib/apt/lists/lock. It is held by process 71 (apt-get)`, `dpkg: error:
/// dpkg frontend lock was locked by another process with pid 71`.
fn holder(node: &Node, output: &Output) -> anyhow::Result<Option<String>> {
    let is_about_a_lock = |line: &&str| {
        line.contains("Could not get lock") || line.contains("lock was locked by another process")
    };
    let Some(line) = output.stderr.lines().find(is_about_a_lock).filter(|_| !output.is_success()) else {
        return Ok(None);
    };
    let after = [" process ", " pid "].iter().filter_map(|word| line.rsplit_once(word)).map(|(_, rest)| rest);
    let number = |rest: &str| rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse::<u32>().ok();
    let Some(pid) = after.filter_map(number).next() else { return Ok(Some(line.trim().to_owned())) };
    let name = node.read(&format!("/proc/{pid}/comm"))?.unwrap_or_default();
    Ok(Some(format!("{} (process {pid}) has them", if name.is_empty() { "a program" } else { name.trim() })))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use fake::Fake;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(900);
    // apt 3.0.4 and dpkg 1.22.21
    const LISTS: &str = "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 71 (python3)\nE: Unable to lock directory \
                         /var/lib/apt/lists/\n";
    const DPKG: &str = "dpkg: error: dpkg frontend lock was locked by another process with pid 71\n";

    fn refused(code: i32, stderr: &str) -> Output {
        Output { code: Some(code), stdout: String::new(), stderr: stderr.to_owned() }
    }

    /// A node whose first programs are refused with this text.
    fn busy(code: i32, stderr: &'static str, times: usize) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/71/comm", "unattended-upgr\n");
        let count = AtomicUsize::new(0);
        fake.on(move |_, cmd| {
            let is_refused = cmd.program == "env" && count.fetch_add(1, Ordering::Relaxed) < times;
            (cmd.program == "env")
                .then(|| Ok(if is_refused { refused(code, stderr) } else { refused(0, "") }))
        });
        fake
    }

    #[test]
    fn another_one_at_work_is_waited_for() {
        assert!(run(&busy(100, LISTS, 3).node(), &["update"], LIMIT).unwrap().is_success());
        configure(&busy(2, DPKG, 3).node(), LIMIT).unwrap();
    }

    #[test]
    fn one_that_does_not_end_is_named() {
        for (code, text) in [(100, LISTS), (2, DPKG)] {
            let error =
                run(&busy(code, text, usize::MAX).node(), &["update"], LIMIT).unwrap_err().to_string();
            assert!(
                error.ends_with("after 600 s; last state seen: unattended-upgr (process 71) has them"),
                "{error}"
            );
        }
    }

    #[test]
    fn what_was_cut_off_is_taken_up() {
        let text =
            "E: dpkg was interrupted, you must manually run 'dpkg --configure -a' to correct the problem.\n";
        let fake = busy(100, text, 1);
        assert!(run(&fake.node(), &["install", "--yes", "--", "ceph"], LIMIT).unwrap().is_success());
        let calls: Vec<bool> = fake.calls().iter().map(|line| line.contains("--configure -a")).collect();
        assert_eq!(calls, [false, true, false]);
    }
}
