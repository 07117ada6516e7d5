//! Determines what a new name means for this node: whether anything prevents it, and which files change. Changes nothing.

use std::time::Duration;

use formats::corosync_conf::{LOCAL_CONF, SHARED_CONF};
use formats::etc_pve::Subject;
use formats::storages::Server;
use formats::{dates, hosts_file};
use ha::{awaiting_disks, disarm};
use host::Node;
use host::paths::MAINTENANCE;
use operation::Operation;
use operation::journal::unix_seconds;
use tools::lrm::ManagerStatus;
use tools::{calendar, ceph, names};

use super::{Rename, Request, directory, files, follow, operation::renamed_conf};
use crate::edit::{self, Preview};
use crate::members::{self, Members};
use crate::mentions::{self, Search};
use formats::text;

/// Returns the reasons to refuse a change that has not begun.
pub fn problems(
    node: &Node,
    own_name: &str,
    members: &Members,
    rename: &Rename,
) -> anyhow::Result<Vec<String>> {
    let Rename { from, to, .. } = rename;
    // A migration from any member could be on its way to the node.
    let mut problems = members::activities(node, own_name, Request::KIND)?;
    if members.is_first(own_name) {
        problems.extend(cluster_problems(node, rename)?);
    }
    problems.extend(storage_problems(node, rename)?);
    if own_name != from {
        return Ok(problems);
    }
    problems.extend(due_jobs(node, from)?);
    if hosts_file::addresses(&edit::read(node, files::HOSTS)?.unwrap_or_default(), from).is_empty() {
        problems.push(format!("/etc/hosts of {from} does not list that name: add it, or run sddc.pve.site"));
    }
    let is_own = |address: &String| {
        members.list.iter().any(|it| it.facts.node == *from && it.facts.has_address(address))
    };
    if let Some(address) =
        names::resolve(node, to, Duration::from_secs(10))?.iter().find(|address| !is_own(address))
    {
        problems.push(format!("the name {to} is in use, because it resolves to {address}: choose another name, or remove that entry"));
    }
    let daemons = ceph::local_daemons(node)?;
    if !daemons.is_empty() {
        problems.push(format!(
            "the Ceph daemons of {from} ({}) are bound to its name: remove them from the node, and create them again \
             afterwards",
            daemons.join(", ")
        ));
    }
    Ok(problems)
}

/// Returns a problem for each storage that this member reaches by the old name.
fn storage_problems(node: &Node, rename: &Rename) -> anyhow::Result<Vec<String>> {
    let hosts = edit::read(node, files::HOSTS)?.unwrap_or_default();
    let renamed = text::replace_lines(&hosts, |line| Some(rename.in_hosts(line)));
    let is_lost = |server: &Server| {
        let [is_listed, stays] =
            [&hosts, &renamed].map(|text| !hosts_file::addresses(text, &server.host).is_empty());
        !stays && (is_listed || server.host.eq_ignore_ascii_case(&rename.from))
    };
    let problem = |Server { storage, host, .. }| {
        format!(
            "the storage {storage} depends on the name {host}: disable it, or define it with the IP address, first"
        )
    };
    Ok(observe::storage_list(node)?.servers().into_iter().filter(is_lost).map(problem).collect())
}

/// Returns a problem for each job that falls due before the change must have ended. When pvescheduler starts, it skips
/// what it has missed, without a task or a notification (pve-manager `PVE/Jobs.pm`, `run_jobs`).
pub fn due_jobs(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let (mut problems, now) = (Vec::new(), unix_seconds(node));
    for job in observe::backup_jobs(node)? {
        let is_skipped =
            job.is_enabled && !job.repeats_missed && job.node.as_ref().is_none_or(|name| name == own_name);
        let Some(schedule) = job.schedule.as_ref().filter(|_| is_skipped) else { continue };
        // The scheduler starts a job up to a minute late.
        let next = match calendar::nth_event_after(node, schedule, 1, &[now - 60]) {
            Ok(mut events) => events.pop().flatten(),
            Err(error) => {
                problems.push(format!(
                    "the schedule {schedule:?} of the backup job {} cannot be evaluated ({error:#}): correct it in \
                     /etc/pve/jobs.cfg, or disable the job",
                    job.id
                ));
                continue;
            }
        };
        problems.extend(next.filter(|next| *next <= now + super::TIMEOUT).map(|next| {
            format!(
                "the backup job {} is due at {}, and would be skipped while {own_name} is renamed: run this again when \
                 the backup has finished, or turn on the job's option \"Repeat missed\"",
                job.id,
                dates::format_utc(next)
            )
        }));
    }
    Ok(problems)
}

fn cluster_problems(node: &Node, Rename { from, to, .. }: &Rename) -> anyhow::Result<Vec<String>> {
    let (mut problems, manager) = (Vec::new(), ManagerStatus::read(node)?);
    if node.pmxcfs().exists(&directory::path_of(to))? {
        problems.push(format!(
            "{} is left from a former member: run sddc.pve.remove -e pve_remove={to}, or choose another name",
            directory::path_of(to)
        ));
    }
    if let Some(name) = awaiting_disks::in_service(node)?.first() {
        problems.push(format!("{}: {}", awaiting_disks::describe(name), awaiting_disks::REMEDY));
    } else if manager.has_node_in_maintenance() || !node.pmxcfs().list(MAINTENANCE)?.is_empty() {
        problems.push("a node is in maintenance, and its guests' places are recorded by name: end the maintenance first".to_owned());
    }
    if manager.is_frozen() || disarm::is_rearm_pending(node) {
        problems.push(format!(
            "HA is disarmed with frozen resources, which would stay assigned to {from}: arm it first, or wait until \
             \"ha-manager status\" shows that it is armed"
        ));
    }
    problems.extend(disarm::is_needed(node).err().map(|error| format!("{error:#}")));
    for path in observe::etc_pve::files(node)? {
        let mentions = observe::etc_pve::mentions(node, &path, &[Subject::BoundNode])?;
        problems.extend(mentions.iter().filter(|mention| mention.value == *from).map(|mention| {
            format!(
                "{} in {path} is bound to the name {from}: remove the node there, and add it again afterwards",
                mention.entry
            )
        }));
    }
    Ok(problems)
}

/// Returns the changes of files on this node, and the rows of the report on where the old name is mentioned.
pub fn preview(
    node: &Node,
    own_name: &str,
    is_first: bool,
    rename: &Rename,
) -> anyhow::Result<(Vec<Preview>, Vec<String>)> {
    let (old_directory, is_own) =
        (directory::path_of(&rename.from), [&rename.from, &rename.to].contains(&&own_name.to_owned()));
    let mut edits = rename.member_edits();
    edits.extend(is_own.then(|| rename.own_edits()).into_iter().flatten());
    if is_first {
        edits.extend(rename.shared_edits(node)?);
        edits.push(rename.host_names(&format!("{old_directory}/ssh_known_hosts")));
    }
    let mut previews = edit::preview_all(node, &edits)?;
    if let Some(conf) = observe::shared_conf(node)?.filter(|_| is_first) {
        previews.push(Preview {
            path: SHARED_CONF.to_owned(),
            before: conf.render(),
            after: renamed_conf(&conf, rename),
        });
    }
    let regenerated = [LOCAL_CONF, "/etc/pve/ha/manager_status"].map(str::to_owned);
    let is_mention = |line: &str| text::may_mean_node(line, &rename.from);
    let search = Search {
        is_mention: &is_mention,
        previews: &previews,
        regenerated: &regenerated,
        includes_shared: is_first,
    };
    let moved =
        is_first.then_some(old_directory).into_iter().chain(follow::statistics_of(node, &rename.from)?);
    let mut rows: Vec<_> = moved.map(|path| format!("  will be moved    {path}")).collect();
    if is_own {
        rows.push(members::renewed_certificate(&rename.from));
        rows.push(mentions::restarted(&super::operation::restarted_services()));
    }
    rows.extend(search.rows(node)?);
    rows.extend(members::custom_certificate(node, &rename.from, &rename.to).filter(|_| is_first));
    Ok((previews, rows))
}
