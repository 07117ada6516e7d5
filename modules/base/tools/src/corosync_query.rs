//! Runs one of corosync's tools to query the local daemon.
//!
//! While corosync synchronises a new membership, it rejects queries with `CS_ERR_TRY_AGAIN`, and its tools exit without
//! trying again. It also refuses connections while /dev/shm is full. Neither must be mistaken for a stopped daemon.

use std::time::Duration;

use host::pmxcfs::Unavailable;
use host::{Cmd, Deadline, Node, Output, RunError};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// corosync removes this file when it stops, but not when it is killed.
const PID_FILE: &str = "/run/corosync.pid";
/// What corosync-quorumtool prints if its first connection fails, whatever the reason.
const NO_CONNECTION: &str = "CMAP service";

/// Returns the tool's standard output, which is empty if corosync is not running or not installed. Fails with
/// [`Unavailable`] if the query fails in any other way for the whole timeout of the command.
pub(crate) fn run(node: &Node, cmd: &Cmd) -> anyhow::Result<String> {
    let deadline = Deadline::after(node, cmd.timeout);
    loop {
        // The exit code is ignored, because corosync-quorumtool exits with 2 when there is no quorum.
        match node.run(cmd) {
            Ok(output) => match explain(node, cmd, &output)? {
                None => return Ok(output.stdout),
                Some(reason) if deadline.is_expired(node) => return Err(reason.into()),
                Some(_) => node.sleep(RETRY_INTERVAL),
            },
            Err(RunError::NotFound { .. }) => return Ok(String::new()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Like [`failure`], but asks corosync-cfgtool for the reason that corosync-quorumtool does not print.
fn explain(node: &Node, cmd: &Cmd, output: &Output) -> anyhow::Result<Option<Unavailable>> {
    if !output.stderr.contains(NO_CONNECTION) || !node.exists(PID_FILE) {
        return Ok(failure(cmd, output));
    }
    let cfgtool = Cmd::new("corosync-cfgtool", ["-s"], cmd.timeout);
    let answer = node.run(&cfgtool)?;
    Ok(if answer.stdout.is_empty() { failure(&cfgtool, &answer) } else { Some(Unavailable::CorosyncRefuses) })
}

/// Returns the reason why the query failed, unless corosync has answered or is stopped.
fn failure(cmd: &Cmd, output: &Output) -> Option<Unavailable> {
    const STOPPED: &[&str] = &[NO_CONNECTION, "cmap API. Error CS_ERR_LIBRARY", "configuration API error 2"];
    // corosync-cfgtool prints the number of the error, which is 6. The first query of corosync-quorumtool prints no error.
    const BUSY: &[&str] = &["CS_ERR_TRY_AGAIN", "error is: 6", "error 6", "Unable to retrieve this_node_id"];
    // corosync-quorumtool connects to these services only after it has connected to the CMAP service. Error 15 is
    // `CS_ERR_NO_SPACE`.
    const REFUSED: &[&str] = &["QUORUM service", "CFG service", "CS_ERR_NO_SPACE", "error 15"];
    let stderr = output.stderr.trim();
    let has =
        |endings: &[&str]| stderr.lines().any(|line| endings.iter().any(|ending| line.ends_with(ending)));
    let reason = match output.code {
        _ if has(BUSY) => return Some(Unavailable::CorosyncBusy),
        _ if has(REFUSED) => return Some(Unavailable::CorosyncRefuses),
        None => "it was killed by a signal".to_owned(),
        Some(code) if code == 0 || has(STOPPED) || !output.stdout.is_empty() => return None,
        Some(code) if stderr.is_empty() => format!("it exited with code {code} and printed nothing"),
        Some(_) => output.tail(),
    };
    Some(Unavailable::CorosyncQueryFailed { line: cmd.line(), reason })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::{cfgtool, quorumtool};

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn member_that_rejects(query_count: usize, stderr: &'static str) -> Fake {
        let fake = Fake::member("pve1", "10.88.0.11", &fake::fixtures::conf_with_second_node());
        let mut rejections = 0..query_count;
        fake.on(move |_, _| {
            rejections
                .next()
                .map(|_| Ok(Output { code: Some(1), stdout: String::new(), stderr: stderr.into() }))
        });
        fake
    }

    #[test]
    fn query_is_repeated_while_corosync_synchronises() {
        for stderr in
            ["Unable to get cluster quorate status: CS_ERR_TRY_AGAIN\n", "Unable to retrieve this_node_id\n"]
        {
            let status = quorumtool::query(&member_that_rejects(3, stderr).node(), TIMEOUT).unwrap();
            assert!(status.unwrap().quorum.quorate, "{stderr}");
        }
        let fake = member_that_rejects(3, "Could not get the local node id, the error is: 6\n");
        assert_eq!(cfgtool::query(&fake.node(), TIMEOUT).unwrap().unwrap().nodeid, 1);
    }

    #[test]
    fn corosync_that_stays_busy_is_not_reported_as_stopped() {
        let fake =
            member_that_rejects(usize::MAX, "Unable to start quorum status tracking: CS_ERR_TRY_AGAIN\n");
        let error = quorumtool::query(&fake.node(), TIMEOUT).unwrap_err();
        assert!(matches!(error.downcast_ref(), Some(Unavailable::CorosyncBusy)), "{error}");
    }

    #[test]
    fn corosync_that_refuses_a_further_connection_is_not_reported_as_stopped() {
        for stderr in [
            "Cannot initialize QUORUM service\n",
            "Cannot initialise CFG service\n",
            "Cannot initialise VOTEQUORUM service\n",
        ] {
            let query = |count| quorumtool::query(&member_that_rejects(count, stderr).node(), TIMEOUT);
            assert!(query(3).unwrap().is_some(), "{stderr}");
            assert!(query(usize::MAX).unwrap_err().to_string().contains("/dev/shm"), "{stderr}");
        }
    }

    #[test]
    fn unknown_failure_is_reported_and_not_mistaken_for_a_stopped_corosync() {
        for (stderr, reason) in [
            ("error while loading shared libraries: libqb.so.100\n", "libqb.so.100"),
            ("Failed to initialize the cmap API. Error CS_ERR_ACCESS\n", "CS_ERR_ACCESS"),
            ("", "exited with code 1"),
        ] {
            let query = |count| quorumtool::query(&member_that_rejects(count, stderr).node(), TIMEOUT);
            assert!(query(3).unwrap().is_some(), "{stderr}");
            let error = query(usize::MAX).unwrap_err().to_string();
            assert!(error.contains("corosync-quorumtool -s") && error.contains(reason), "{error}");
        }
    }

    #[test]
    fn full_shared_memory_is_distinguished_from_a_killed_corosync() {
        let query = |error_number: u8| {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake.write(PID_FILE, "812\n");
            fake.on(move |_, cmd| {
                let stderr =
                    format!("Could not initialize corosync configuration API error {error_number}\n");
                (cmd.program == "corosync-cfgtool")
                    .then(|| Ok(Output { code: Some(1), stdout: String::new(), stderr }))
            });
            quorumtool::query(&fake.node(), TIMEOUT)
        };
        assert!(query(15).unwrap_err().to_string().contains("/dev/shm"));
        assert_eq!(query(2).unwrap(), None);
    }

    #[test]
    fn refused_first_connection_is_repeated_if_corosync_answers_another_tool() {
        let fake = member_that_rejects(1, "Cannot initialize CMAP service\n");
        fake.write(PID_FILE, "812\n");
        assert!(quorumtool::query(&fake.node(), TIMEOUT).unwrap().is_some());
    }

    #[test]
    fn stopped_corosync_is_queried_once() {
        let fake = member_that_rejects(1, "Cannot initialize CMAP service\n");
        assert_eq!(quorumtool::query(&fake.node(), TIMEOUT).unwrap(), None);
    }
}
