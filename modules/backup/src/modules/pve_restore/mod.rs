//! `pve_restore`: makes this node the first member of an archived cluster, or restores individual items from an
//! archive.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use formats::certificate;
use formats::corosync_conf::{CorosyncConf, SHARED_CONF};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::comma_list;
use module_support::session::Session;
use module_support::steps::{Steps, WorkResult};
use observe::presence::responding_addresses;
use operation::Operation;
use tools::names;

use crate::archive::Archive;
use crate::restore::{self, Request, plan};
use crate::{capture, selective};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, mut args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let refusal = |error: anyhow::Error| error.context("nothing was changed");
    let (archive, password_warning) =
        Archive::open_encoded(&args.content, &args.password).map_err(refusal)?;
    if args.cluster_name.is_empty() {
        args.cluster_name.clone_from(&archive.manifest.cluster);
    }
    archive.ensure_belongs_to(&args.cluster_name).map_err(refusal)?;
    let items = comma_list::split(&args.only);
    let result = if items.is_empty() {
        restore_cluster(node, &args, &archive, check_mode)
    } else {
        Steps::record(node, |steps| restore_items(node, &args, &archive, &items, check_mode, steps))
    };
    let warnings = password_warning.into_iter().chain(archive.missing_files_warnings());
    match result {
        Ok(outcome) => Ok(warnings.fold(outcome, Outcome::warn)),
        Err(failure) => Err(warnings.fold(failure, Failure::warn)),
    }
}

fn restore_cluster(node: &Node, args: &Args, archive: &Archive, check_mode: bool) -> ModuleResult<Output> {
    let cluster = &args.cluster_name;
    let mut session =
        Session::begin(node, args.timeout, check_mode, Request::KIND, |_| restore::target(cluster))?;
    session.audit = args.audit;
    let (own_name, digest) = (session.facts.node.clone(), certificate::digest(args.content.as_bytes()));
    session.describe_attempt(cluster, None, vec![own_name.clone()]);
    let members =
        |conf: &CorosyncConf| conf.nodes().into_iter().map(|member| member.name).collect::<Vec<_>>();
    let archived_members = members(&archive.conf()?);
    let lost_nodes = |conf: &CorosyncConf| {
        archived_members.iter().filter(|name| conf.node(name).is_none()).collect::<Vec<_>>()
    };
    let output = |conf: &CorosyncConf| Output {
        members: Some(members(conf)),
        gone: Some(lost_nodes(conf).into_iter().cloned().collect()),
        files: None,
    };
    let has_begun = restore::has_begun(node, &digest)?;
    let description = archive.describe()?;
    let current_conf = session
        .facts
        .cluster
        .as_ref()
        .filter(|_| has_begun)
        .map(|cluster| CorosyncConf::parse(&cluster.text));
    let conf = match current_conf.transpose().map_err(anyhow::Error::from)? {
        Some(conf) if restore::is_member(node)? => {
            let outcome =
                session.outcome(session.attached.is_some(), format!("{own_name} has restored {description}"));
            return Ok(outcome.returning(output(&conf)));
        }
        Some(conf) => conf,
        None => {
            let declared_lost = comma_list::split(&args.gone);
            let request = plan::Request {
                own_name: &own_name,
                has_begun,
                nodes: &args.nodes,
                lost_nodes: &declared_lost,
                forks: args.forks,
            };
            let plan =
                plan::plan(archive, &request).and_then(|plan| ensure_former_members_offline(node, plan));
            let plan = plan.map_err(|problems| session.refusal("nothing was changed", &problems))?;
            session.warnings.extend(plan.warnings);
            plan.conf
        }
    };
    let (files, warnings) = restore::files_to_restore(archive, &lost_nodes(&conf));
    session.warnings.extend(warnings);
    if !check_mode {
        session.perform(Request::new(archive, files, digest, own_name.clone(), conf.render()))?;
    }
    let msg =
        format!("{own_name} {} {description}", if check_mode { "would restore" } else { "has restored" });
    Ok(session.outcome(true, msg).returning(output(&conf)).diff(Diff::text(SHARED_CONF, "", conf.render())))
}

/// Fails if a host responds at the address of a former member. That member would have the same corosync key, and its
/// newer database would replace the restored one.
fn ensure_former_members_offline(node: &Node, plan: plan::Plan) -> Result<plan::Plan, Vec<String>> {
    let problem = |(name, address): &(String, String)| {
        let endpoint = responding_addresses(node, std::slice::from_ref(address)).pop()?;
        Some(format!(
            "a host responds at {endpoint}, which was the address of {name}: power off the former member"
        ))
    };
    let problems: Vec<_> = plan.unused_addresses.iter().filter_map(problem).collect();
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

fn restore_items(
    node: &Node,
    args: &Args,
    archive: &Archive,
    items: &[String],
    check_mode: bool,
    steps: &mut Steps,
) -> WorkResult<Output> {
    let planned =
        capture::ensure_quorate(node, &args.cluster_name).and_then(|_| selective::plan(node, archive, items));
    let (writes, warnings) = planned.map_err(|error| error.context("nothing was changed"))?;
    steps.warnings.extend(warnings);
    let files: Vec<_> = writes.iter().map(|write| write.path.clone()).collect();
    let output = Output { files: Some(files.clone()), ..Output::default() };
    let created = &archive.manifest.created;
    if writes.is_empty() {
        return Ok(Outcome::unchanged(format!(
            "{}: already identical to the archive of {created}",
            items.join(", ")
        ))
        .returning(output));
    }
    let mut msg = format!(
        "{}: {} from the archive of {created}",
        files.join(", "),
        if check_mode { "would be restored" } else { "restored" }
    );
    if !check_mode {
        args.audit.ensure_writable(node)?;
        let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
        let written =
            steps.attempt(node, "write the files", || selective::apply(node, archive, items, deadline));
        let entry = Entry {
            operation: Request::KIND.to_owned(),
            duration: steps.elapsed(node),
            ..Entry::for_cluster(&args.cluster_name, items.to_vec())
        };
        if let Some(backup_dir) = args.audit.record_result(node, entry, written, &mut steps.warnings)? {
            msg +=
                &format!("; copies of the replaced files are in {backup_dir} on {}", names::own_name(node)?);
        }
    }
    Ok(writes.iter().map(diff).fold(Outcome::changed(msg).returning(output), Outcome::diff))
}

/// Builds the diff for one file. Content is only shown for guest, storage and firewall configurations, because other
/// files may contain secrets anywhere.
fn diff(write: &selective::FileChange) -> Diff {
    let path = format!("/etc/pve/{}", write.path);
    let may_show = write.path == "storage.cfg"
        || path.ends_with(".fw")
        || write.path.starts_with("nodes/") && path.ends_with(".conf");
    if !may_show {
        return Diff::prepared(format!("{path}: content not shown\n"));
    }
    let redacted = |bytes: &[u8]| {
        let text = String::from_utf8_lossy(bytes);
        text.split_inclusive('\n')
            .filter(|line| !line.contains("password") && !line.starts_with("env:"))
            .collect::<String>()
    };
    Diff::text(&path, redacted(write.before.as_deref().unwrap_or_default()), redacted(&write.after))
}
