//! What a lone node takes along for its guests, as a list: it names files, and holds no secret.

use std::collections::{BTreeMap, BTreeSet};

use formats::guest_config::{self, GuestConfig};
use formats::section_config::{Section, find, sections, with_value};
use formats::user_config::UserConfig;
use host::Node;
use serde::{Deserialize, Serialize};
use tools::guests::Kind;

use super::{CRON, JOBS, names};
use crate::belongings::Settings;

/// What comes along.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Luggage {
    /// The node.
    pub node: String,
    /// The files of each guest: its firewall's, then its configuration, which has its snapshots.
    pub guests: BTreeMap<u32, Vec<String>>,
    /// The storages that guests and jobs need, by id.
    pub storages: BTreeMap<String, Needed>,
    /// Backup jobs, as the cluster is to have them, by id.
    pub jobs: BTreeMap<String, String>,
    /// The same of `vzdump.cron`.
    pub cron: Vec<String>,
    /// What the cluster must define, each with a guest that needs it.
    pub names: BTreeMap<String, u32>,
    /// Why the node can't take its guests into any cluster.
    pub faults: Vec<String>,
}

/// A storage that is needed.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Needed {
    /// Its section of `storage.cfg`.
    pub section: String,
    /// What it must take, as `images`.
    pub contents: BTreeSet<String>,
    /// Files with its passwords and keys.
    pub secrets: Vec<String>,
}

/// What is needed, as storage and content.
type Uses = BTreeSet<(String, &'static str)>;

impl Luggage {
    /// Of a node that is in no cluster.
    pub fn of(node: &Node, name: &str) -> anyhow::Result<Self> {
        let mut luggage = Self { node: name.to_owned(), faults: faults(node, name)?, ..Self::default() };
        let (defined, mut uses) = (names::defined(node)?, Uses::new());
        for guest in observe::all_guests(node)?.remove(name).unwrap_or_default() {
            let (vmid, kind) = (guest.vmid, Kind::of(&guest.kind));
            let config = tools::guests::config(node, name, kind, vmid)?;
            luggage.faults.extend(
                config
                    .lock
                    .as_ref()
                    .map(|lock| format!("guest {vmid} is locked ({lock}): wait until that task has ended"))
                    .filter(|_| config.lock.as_deref() != Some("suspended")),
            );
            uses.extend(uses_of(kind, &config));
            let firewall = format!("/etc/pve/firewall/{vmid}.fw");
            let rules = node.pmxcfs().read(&firewall)?;
            let needed = names::needed(&defined, &config, rules.as_deref().unwrap_or_default());
            luggage.names.extend(needed.into_iter().map(|name| (name, vmid)));
            let own = format!("/etc/pve/nodes/{name}/{}/{vmid}.conf", kind.directory());
            luggage.guests.insert(vmid, rules.map(|_| firewall).into_iter().chain([own]).collect());
        }
        luggage.add_jobs(node, &mut uses)?;
        let list = observe::storage_list(node)?;
        for (id, content) in uses {
            // A guest may still name an image on a storage that is long gone.
            let Some(section) = find(&list, &id) else { continue };
            luggage.need(node, section).contents.insert(content.to_owned());
            let base = section.value("base").and_then(|base| find(&list, base.split(':').next()?));
            base.into_iter().for_each(|base| _ = luggage.need(node, base));
        }
        Ok(luggage)
    }

    /// In a sentence's words.
    pub fn describe(&self) -> String {
        let lists = [
            ("guests", Vec::from_iter(self.guests.keys().map(u32::to_string))),
            ("storages", self.storages.keys().cloned().collect()),
            (
                "backup jobs",
                self.jobs
                    .keys()
                    .cloned()
                    .chain(self.cron.first().map(|_| "vzdump.cron".to_owned()))
                    .collect(),
            ),
        ];
        let lists = lists.iter().filter(|(_, names)| !names.is_empty());
        Vec::from_iter(lists.map(|(kind, names)| format!("{kind} {}", names.join(", ")))).join("; ")
    }

    /// The paths of all files that come along as they are.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        self.guests.values().flatten().chain(self.storages.values().flat_map(|needed| &needed.secrets))
    }

    /// The node's settings without those that come along.
    pub fn left_of(&self, settings: &Settings) -> Settings {
        let mut taken = BTreeSet::from_iter(self.files().map(|path| format!("file {path}")));
        taken.extend(self.storages.keys().map(|id| format!("storage {id}")));
        taken.extend(self.jobs.keys().map(|id| format!("job {id}")));
        taken.extend(self.cron.first().map(|_| "job of vzdump.cron".to_owned()));
        settings
            .iter()
            .filter(|(name, _)| !taken.contains(*name))
            .map(|(name, of)| (name.clone(), of.clone()))
            .collect()
    }

    /// Where the plugins in PVE/Storage keep their secrets.
    fn need(&mut self, node: &Node, section: Section<'_>) -> &mut Needed {
        let (id, portal) = (section.id, section.value("portal").unwrap_or_default());
        let files = ["pw", "enc", "master.pem"].map(|ending| format!("storage/{id}.{ending}")).into_iter();
        let files = files.chain(["keyring", "secret", "conf"].map(|ending| format!("ceph/{id}.{ending}")));
        let files = files.chain([
            format!("{id}.cred"),
            format!("zfs/{portal}_id_rsa"),
            format!("zfs/{portal}_id_rsa.pub"),
        ]);
        let secrets = files.map(|file| format!("/etc/pve/priv/{file}")).filter(|path| node.exists(path));
        let new =
            || Needed { section: section.text.to_owned(), secrets: secrets.collect(), ..Needed::default() };
        self.storages.entry(id.to_owned()).or_insert_with(new)
    }

    /// A job for all guests stays with this node. Pools do not come along, so a job for a pool names its guests.
    fn add_jobs(&mut self, node: &Node, uses: &mut Uses) -> anyhow::Result<()> {
        let read = |path: &str| node.pmxcfs().read(path).map(Option::unwrap_or_default);
        let pools = UserConfig::parse(&read("/etc/pve/user.cfg")?).pools;
        let members = |pool: &str| {
            let guests = pools.get(pool).filter(|guests| !guests.is_empty())?;
            Some(Vec::from_iter(guests.iter().map(String::as_str)).join(","))
        };
        let jobs = read(JOBS)?;
        for job in sections(&jobs).filter(|job| job.kind == "vzdump") {
            let text = match job.value("pool").map(members) {
                Some(None) => continue,
                Some(guests) => with_value(&with_value(job.text, "pool", None), "vmid", guests.as_deref()),
                None if job.is_set("all") => with_value(job.text, "node", Some(&self.node)),
                None => job.text.trim_matches('\n').to_owned(),
            };
            self.jobs.insert(job.id.to_owned(), text);
            if job.value("dumpdir").is_none() {
                uses.insert((job.value("storage").unwrap_or("local").to_owned(), "backup"));
            }
            let fleecing = job.value("fleecing").unwrap_or_default().split(',');
            uses.extend(
                fleecing.filter_map(|part| Some((part.strip_prefix("storage=")?.to_owned(), "images"))),
            );
        }
        for line in read(CRON)?.lines().filter(|line| !line.starts_with('#') && line.contains(" vzdump ")) {
            let after = |option: &str| line.split_whitespace().skip_while(|word| *word != option).nth(1);
            let line = match after("--pool").map(|pool| (pool, members(pool))) {
                Some((_, None)) => continue,
                Some((pool, Some(guests))) => {
                    line.replace(&format!("--pool {pool}"), &format!("--vmid {guests}"))
                }
                None if after("--node").is_none() => format!("{line} --node {}", self.node),
                None => line.to_owned(),
            };
            uses.insert((after("--storage").unwrap_or("local").to_owned(), "backup"));
            self.cron.push(line);
        }
        Ok(())
    }
}

fn uses_of(kind: Kind, config: &GuestConfig) -> Uses {
    let disks = if kind == Kind::Lxc { "rootdir" } else { "images" };
    let content = |volume: &guest_config::Volume| if volume.is_image { "iso" } else { disks };
    let volumes =
        config.volumes.iter().chain(&config.others).map(|volume| (volume.storage.clone(), content(volume)));
    let snippets = config.snippets.iter().chain(&config.hook_script);
    volumes
        .chain(snippets.filter_map(|file| Some((file.split_once(':')?.0.to_owned(), "snippets"))))
        .collect()
}

fn faults(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let resources = formats::ha_config::parse(
        &node.pmxcfs().read_bytes("/etc/pve/ha/resources.cfg")?.unwrap_or_default(),
    );
    let has_ha = !resources.is_empty() || observe::gather::is_ha_active(node, name)?;
    let faults = [
        (
            has_ha,
            "it has high availability, whose watchdog could reset it during the join: remove its resources, wait until its manager \
             is idle, and add them again in the cluster (sddc.pve.ha)",
        ),
        (
            tools::ceph::is_used(node)?,
            "it has a Ceph of its own, whose configuration and keys a join would replace: let this node create the cluster \
             (pve_primary)",
        ),
    ];
    Ok(faults.into_iter().filter(|(is_so, _)| *is_so).map(|(_, fault)| fault.to_owned()).collect())
}
