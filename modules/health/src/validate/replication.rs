//! The check of the jobs that replicate this node's guests.

use formats::check::Check;
use formats::finding::Finding;
use host::Node;
use observe::replicas::{self, Replica};

/// The check.
pub(super) const CHECK: Check = Check::error(
    "replication-fresh",
    "Each enabled replication job has succeeded, is not failing, and has not missed two runs. A job that is \
     creating its first replica, or has just missed an offline node, is a warning. Runs only for alerts and \
     with the option C(backups), which C(sddc.pve.check) sets.",
    "Read the job's log in the guest's *Replication* panel, fix the cause, and click *Schedule now*.",
    (),
);

/// Nothing where no guest of this node has a job.
pub(super) fn look(node: &Node, own: &str) -> Option<anyhow::Result<Finding>> {
    match replicas::local(node, own) {
        Ok(here) if here.is_empty() => None,
        here => Some(here.and_then(|here| judge(node, &here))),
    }
}

fn judge(node: &Node, here: &[Replica]) -> anyhow::Result<Finding> {
    let stale = replicas::stale(node, here)?;
    let (mut lines, mut is_error) = (Vec::new(), false);
    for Replica { job, state, is_running } in here {
        let missed = state.was_target_briefly_unreachable().then_some("has not reached that node, and will be repeated");
        let Some(fault) = stale.get(&job.id).map(String::as_str).or(missed) else { continue };
        let is_first = state.last_sync == 0 && state.fail_count == 0 && (*is_running || state.last_try == 0);
        is_error |= stale.contains_key(&job.id) && !is_first;
        lines.push(format!("replication job {} to {} {fault}", job.id, job.target));
    }
    let hint = "read the job's log under Replication of the guest, remove the cause, and choose Schedule now";
    match (lines.is_empty(), is_error) {
        (true, _) => Finding::passed(format!("{} jobs", here.len())),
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
    fn a_job_that_fails_is_an_error_and_one_that_is_about_to_recover_a_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "qemu", "pve1", "");
        assert!(look(&fake.node(), "pve1").is_none());
        fake.write(JOBS, "local: 100-0\n\ttarget pve2\n");
        for (state, is_fatal, text) in [
            (r#""last_sync":4000000000"#, false, "1 jobs"),
            (r#""last_sync":7,"fail_count":1,"error":"out of space""#, true, "100-0 to pve2 fails"),
            (r#""last_sync":7"#, true, "has not run since 1970"),
            (r#""last_sync":7,"fail_count":1,"error":"exit code 255""#, false, "will be repeated"),
            ("", false, "has made no replica yet"),
        ] {
            fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}}}}}}"#));
            let found = Selection::default().evaluate(&CHECK, look(&fake.node(), "pve1").unwrap());
            assert!(found.is_fatal() == is_fatal && found.finding.contains(text), "{found:?}");
        }
    }
}
