//! Imports backup jobs from `jobs.cfg` and `vzdump.cron`, so that the joining node's jobs cover exactly the same guests
//! in the cluster as before.

use std::collections::BTreeSet;

use formats::jobs::BACKUP;
use formats::section_file::{Dialect, Section, SectionFile};
use formats::storages::Storages;
use formats::user_config::{self, UserConfig};
use formats::vzdump_cron::CronJob;
use formats::{list, options_file, property_string};
use host::Node;

use super::properties::{self, Properties};
use super::{CRON, ClusterResources, GuestImport, JOBS, read, storages};

/// The node's defaults for all backup jobs. The file is outside `/etc/pve`, so the join does not replace it.
pub(super) const DEFAULTS: &str = "/etc/vzdump.conf";
const KEEP_ALL: &str = "keep-all=1";

/// Parses the defaults that determine where backups are stored and how long they are kept (PVE/VZDump.pm,
/// `read_vzdump_defaults`).
pub(super) fn defaults(text: &str) -> Properties {
    let keys = ["storage", "dumpdir", "fleecing", "prune-backups", "maxfiles", "remove"];
    let relevant = options_file::settings(text).into_iter().filter(|(key, _)| keys.contains(key));
    relevant.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns the retention policy in canonical form, taken from the first source (job, storage, defaults) that sets one.
pub(super) fn retention(sources: &[&Properties]) -> String {
    let retention_of = |source: &&Properties| {
        let legacy = || source.get("maxfiles").map(|count| format!("keep-last={count}"));
        source.get("prune-backups").cloned().or_else(legacy)
    };
    let sorted = properties::sorted(&sources.iter().find_map(retention_of).unwrap_or_default());
    let rules = list::items(&sorted).filter(|rule| !rule.ends_with("=0") && !rule.starts_with("keep-all"));
    Some(rules.collect::<Vec<_>>().join(",")).filter(|rules| !rules.is_empty()).unwrap_or(KEEP_ALL.to_owned())
}

/// Returns the storages that a job uses, each with the content type it needs.
pub(super) fn storages_of(job: &Properties, defaults: &Properties) -> Vec<(String, &'static str)> {
    let fleecing = job.get("fleecing").or(defaults.get("fleecing"));
    let fleecing = fleecing.and_then(|value| property_string::get(value, "storage"));
    let entries = [(target_storage(job, defaults), "backup"), (fleecing, formats::storages::VM_DISK)];
    entries.into_iter().filter_map(|(id, content)| Some((id?.to_owned(), content))).collect()
}

/// Adds the node's jobs to the import and returns their properties. A job that covers none of the node's guests is not
/// imported.
pub(super) fn collect(node: &Node, import: &mut GuestImport) -> anyhow::Result<Vec<Properties>> {
    let pools = UserConfig::parse(&read(node, user_config::PATH)?).pools;
    let own_guests: BTreeSet<_> = import.guests.keys().map(u32::to_string).collect();
    // Pools are not imported, so they are expanded to guest IDs. IDs that are unused on this node are dropped, because
    // they may belong to other guests in the cluster.
    let selection = |job: &Properties| {
        let ids = match job.get("pool") {
            _ if covers_all_guests(job) => return None,
            Some(pool) => pools.get(pool).into_iter().flatten().map(String::as_str).collect::<Vec<_>>(),
            None => list::items(job.get("vmid")?).collect(),
        };
        Some(ids.into_iter().filter(|id| own_guests.contains(*id)).collect::<Vec<_>>().join(","))
    };
    let applies_to_node = |job: &Properties| {
        job.get("node").is_none_or(|name| *name == import.node)
            && selection(job).is_none_or(|ids| !ids.is_empty())
    };
    let mut collected = Vec::new();
    let file = SectionFile::parse(Dialect::Plain, &read(node, JOBS)?);
    for mut section in file.into_sections().filter(|section| section.kind == BACKUP) {
        let job = settings(&section);
        if !applies_to_node(&job) {
            continue;
        }
        match selection(&job) {
            Some(ids) => {
                section.remove("pool");
                section.set("vmid", &ids);
            }
            None => section.set("node", &import.node),
        }
        import.jobs.insert(section.id.clone(), section.to_string());
        collected.push(job);
    }
    for (index, line) in read(node, CRON)?.lines().enumerate() {
        let Some(cron_job) = CronJob::parse(line).filter(|job| job.is_enabled) else { continue };
        let job = cron_job.options();
        if !applies_to_node(&job) {
            continue;
        }
        import.cron.push(match selection(&job) {
            Some(ids) if job.contains_key("pool") => {
                cron_job.with_pool_replaced(&ids.split(',').collect::<Vec<_>>())
            }
            _ if job.contains_key("node") => line.to_owned(),
            _ => cron_job.with_node(&import.node),
        });
        import.cron_line_numbers.push(index + 1);
        collected.push(job);
    }
    Ok(collected)
}

/// Adds the node's jobs to the cluster, unless they are already present. Jobs that use a storage in `conflicting` are
/// disabled, because they could prune or encrypt differently. Returns the names of the disabled jobs.
pub(super) fn add(cluster: &mut ClusterResources, import: &GuestImport, conflicting: &[&str]) -> Vec<String> {
    let must_disable = |job: &Properties| {
        storages_of(job, &import.vzdump_defaults).iter().any(|(id, _)| conflicting.contains(&id.as_str()))
    };
    let mut file = SectionFile::parse(Dialect::Plain, &cluster.jobs);
    let mut disabled = Vec::new();
    for mut section in imported(import) {
        let id = &section.id;
        let job = settings(&section);
        let renamed = format!("{id}-{}", import.node);
        let mut ids =
            [id.clone(), renamed.clone()].into_iter().chain((2_u32..).map(|n| format!("{renamed}-{n}")));
        let is_usable = |id: &String| file.get(id).is_none_or(|other| is_same_job(&settings(other), &job));
        let new_id = ids.find(is_usable).expect("a finite file cannot contain every candidate ID");
        section.rename(&new_id);
        if must_disable(&job) {
            section.set("enabled", "0");
            file.upsert(section);
            disabled.push(new_id);
        } else if file.get(&new_id).is_none() {
            file.upsert(section);
        }
    }
    cluster.jobs = file.to_string();
    for line in &import.cron {
        if cluster.cron.lines().any(|other| other.trim_start_matches('#') == line) {
            continue;
        }
        let is_disabled = parse_cron_line(line).is_some_and(|job| must_disable(&job));
        disabled.extend(is_disabled.then(|| "in vzdump.cron".to_owned()));
        let prefix = if is_disabled { "#" } else { "" };
        cluster.cron = format!("{}\n{prefix}{line}\n", cluster.cron.trim_end());
    }
    disabled
}

/// Returns a warning for each cluster job that will also cover the node's guests and prune their backups.
pub(super) fn pruning_warnings(cluster: &ClusterResources, import: &GuestImport) -> Vec<String> {
    let own_jobs: Vec<_> = imported(import).map(|section| settings(&section)).collect();
    let file = SectionFile::parse(Dialect::Plain, &cluster.jobs);
    let cluster_storages = Storages::parse(&cluster.storages);
    let cluster_jobs = file.sections().filter(|section| section.kind == BACKUP);
    let cluster_jobs = cluster_jobs.map(|section| (section.id.as_str(), settings(section)));
    let cron = cluster.cron.lines().filter(|line| !import.cron.iter().any(|own_line| own_line == line));
    let jobs = cluster_jobs.chain(cron.filter_map(|line| Some(("in vzdump.cron", parse_cron_line(line)?))));
    let warning = |(name, job): (&str, Properties)| {
        let defaults = &import.vzdump_defaults;
        let is_off = |key: &str| {
            job.get(key).or(defaults.get(key)).is_some_and(|value| properties::boolean(value) == "0")
        };
        let lists_guest = |key: &str, vmid: &u32| {
            job.get(key).is_some_and(|ids| list::items(ids).any(|id| id == vmid.to_string()))
        };
        let covers = |vmid: &u32| {
            lists_guest("vmid", vmid) || covers_all_guests(&job) && !lists_guest("exclude", vmid)
        };
        let applies = job.get("node").is_none_or(|node| *node == import.node)
            && import.guests.keys().any(covers)
            && !own_jobs.iter().any(|own_job| is_same_job(own_job, &job));
        let id = target_storage(&job, defaults);
        let storage = id.and_then(|id| cluster_storages.get(id)).map(storages::settings).unwrap_or_default();
        let retention = retention(&[&job, &storage, defaults]);
        (applies && !is_off("enabled") && !is_off("remove") && retention != KEEP_ALL).then(|| {
            format!(
                "the cluster's backup job {name} will cover its guests too, and prune their backups on {} to \
                 {retention}: exclude the guests from that job if their older backups must be kept",
                id.unwrap_or("the job's dump directory")
            )
        })
    };
    jobs.filter_map(warning).collect()
}

fn imported(import: &GuestImport) -> impl Iterator<Item = Section> {
    import.jobs.values().filter_map(|text| Section::parse(Dialect::Plain, text))
}

fn settings(job: &Section) -> Properties {
    properties::of(job, |key| ["all", "enabled", "remove"].contains(&key))
}

/// Returns the storage that a job writes to, or `None` if it writes to a directory (PVE/VZDump.pm, `new`).
fn target_storage<'p>(job: &'p Properties, defaults: &'p Properties) -> Option<&'p str> {
    match [job, defaults]
        .into_iter()
        .find(|settings| settings.contains_key("storage") || settings.contains_key("dumpdir"))
    {
        Some(source) => source.get("storage").map(String::as_str),
        None => Some("local"),
    }
}

fn covers_all_guests(job: &Properties) -> bool {
    job.get("all").is_some_and(|value| properties::boolean(value) == "1")
        || !job.contains_key("vmid") && !job.contains_key("pool")
}

fn is_same_job(first: &Properties, second: &Properties) -> bool {
    properties::differences(first, second).iter().all(|difference| difference.key == "enabled")
}

/// Parses the options of a job in `vzdump.cron`. Returns `None` if the line is not an enabled job.
fn parse_cron_line(line: &str) -> Option<Properties> {
    CronJob::parse(line).filter(|job| job.is_enabled).map(|job| job.options())
}
