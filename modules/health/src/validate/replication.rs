//! Checks the replication jobs of this node's guests.

use formats::check::Check;
use formats::finding::Finding;
use host::Node;
use observe::replicas::{self, Replica};

/// The ID, description and remedy of the replication check.
pub(super) const CHECK: Check = Check::error(
    "replication-fresh",
    "Each enabled replication job has succeeded, is not failing, and has not missed two runs. A job's first run on a \
     node causes only a warning, and so does an unreachable target until two runs have been missed. Runs only for alerts and with \
     the option C(backups), which C(sddc.pve.check) sets.",
    "Read the job's log in the guest's *Replication* panel, fix the cause, and click *Schedule now*.",
    (),
);

/// Runs the check. Returns `None` if no guest on this node has a replication job.
pub(super) fn run(node: &Node, own_name: &str) -> Option<anyhow::Result<Finding>> {
    match replicas::local(node, own_name) {
        Ok(local_jobs) if local_jobs.is_empty() => None,
        local_jobs => Some(local_jobs.and_then(|local_jobs| evaluate(node, &local_jobs))),
    }
}

fn evaluate(node: &Node, local_jobs: &[Replica]) -> anyhow::Result<Finding> {
    let stale = replicas::stale(node, local_jobs)?;
    let (mut lines, mut is_error) = (Vec::new(), false);
    for Replica { job, state, is_running } in local_jobs {
        let retry_note =
            state.was_target_briefly_unreachable().then_some("could not reach that node and will be retried");
        let Some(problem) = stale.get(&job.id).map(String::as_str).or(retry_note) else { continue };
        let is_initial_sync =
            state.last_sync == 0 && state.fail_count == 0 && (*is_running || state.last_try == 0);
        is_error |= stale.contains_key(&job.id) && !is_initial_sync;
        lines.push(format!("replication job {} to {} {problem}", job.id, job.target));
    }
    let hint =
        "read the job's log in the guest's Replication panel, fix the cause, and click \"Schedule now\"";
    match (lines.is_empty(), is_error) {
        (true, _) => Finding::passed(format!("{} jobs", local_jobs.len())),
        (false, true) => Finding::failed(lines.join("; "), hint),
        (false, false) => Finding::warned(lines.join("; "), hint),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::check::Selection;
    use formats::replication::{JOBS, STATES};

    use super::*;

    #[test]
    fn failing_job_is_an_error_and_job_about_to_recover_is_a_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "qemu", "pve1", "");
        assert!(run(&fake.node(), "pve1").is_none());
        fake.write(JOBS, "local: 100-0\n\ttarget pve2\n");
        for (state, is_fatal, expected_text) in [
            (r#""last_sync":4000000000"#, false, "1 jobs"),
            (r#""last_sync":7,"fail_count":1,"error":"out of space""#, true, "100-0 to pve2 is failing"),
            (r#""last_sync":7"#, true, "has not run since 1970"),
            (r#""last_sync":4000000000,"fail_count":1,"error":"exit code 255""#, false, "will be retried"),
            (r#""last_sync":7,"fail_count":1,"error":"exit code 255""#, true, "replica dates from 1970"),
            ("", false, "has not finished a run on this node yet"),
        ] {
            fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}}}}}}"#));
            let finding = Selection::default().evaluate(&CHECK, run(&fake.node(), "pve1").unwrap());
            assert!(finding.is_fatal() == is_fatal && finding.finding.contains(expected_text), "{finding:?}");
        }
    }
}
