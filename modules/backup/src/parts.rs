//! Single things of an archive, for a cluster that lives: a guest's configuration, a storage, a file. They are written through /etc/pve
//! as any other change, and what they replace is kept.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::section_config::{self, decode, encode};
use formats::{certificate, replication};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use operation::journal::unix_seconds;
use tools::guests::{self, Kind};
use tools::names;

use crate::archive::{Archive, CLUSTER};
use crate::{identity, locks};

const REPLACED: &str = "/var/lib/sddc-pve/replaced";
const STORAGES: &str = "storage.cfg";
/// How the paths begin of what members know each other by. An old one would take the cluster apart, or lock it.
const OF_MEMBERS: [&str; 7] = [
    "corosync.conf",
    "pve-root-ca.",
    "priv/pve-root-ca.",
    "authkey.pub",
    "priv/authkey.key",
    "priv/known_hosts",
    "priv/sddc-pve",
];
const OF_A_NODE: [&str; 3] = ["pve-ssl.pem", "pve-ssl.key", "ssh_known_hosts"];

/// A file that differs from the archive.
pub struct Write {
    /// Its path, below /etc/pve.
    pub path: String,
    /// What it holds; `None` where it is missing.
    pub before: Option<Vec<u8>>,
    /// What it is to hold.
    pub after: Vec<u8>,
}

/// What is to be written for these names (ids of guests, `storage:NAME`, and paths), and what the user should know.
pub fn plan(node: &Node, archive: &Archive, named: &[String]) -> anyhow::Result<(Vec<Write>, Vec<String>)> {
    let authority = node.pmxcfs().read("/etc/pve/pve-root-ca.pem")?.unwrap_or_default();
    ensure!(
        certificate::have_same_key(&authority, &archive.authority())?,
        "the archive is of another cluster of this name, with another certificate authority: open it with age, and copy what you need"
    );
    let mut plan = Plan { node, archive, writes: Vec::new(), notes: Vec::new() };
    for name in named {
        // As HA names its resources.
        let id = name.strip_prefix("vm:").or(name.strip_prefix("ct:")).unwrap_or(name);
        match (id.parse(), name.strip_prefix("storage:")) {
            (Ok(vmid), _) => plan.guest(vmid)?,
            (_, Some(id)) => plan.storage(id)?,
            _ => plan.file(name.strip_prefix("/etc/pve/").unwrap_or(name))?,
        }
    }
    Ok((plan.writes, plan.notes))
}

/// Plans again under the lock of the storages' list, and writes. Returns the folder of what was replaced, if anything was.
pub fn apply(
    node: &Node,
    archive: &Archive,
    named: &[String],
    deadline: Deadline,
) -> anyhow::Result<Option<String>> {
    // Proxmox VE's own (PVE/Cluster.pm, `cfs_lock_file`). All other files are replaced as a whole.
    let _lock = ClusterLock::acquire(node, "file-storage_cfg", deadline)?;
    let (writes, copies) = (plan(node, archive, named)?.0, format!("{REPLACED}/{}", unix_seconds(node)));
    let put = |path: String, content: &[u8]| {
        node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
        node.write(&path, content, FileMode::Private).map(drop)
    };
    for Write { path, before, after } in &writes {
        if let Some(before) = before {
            put(format!("{copies}/{path}"), before)?;
        }
        put(format!("/{CLUSTER}/{path}"), after)?;
    }
    Ok(writes.iter().any(|write| write.before.is_some()).then_some(copies))
}

struct Plan<'a> {
    node: &'a Node,
    archive: &'a Archive,
    writes: Vec<Write>,
    notes: Vec<String>,
}

impl<'a> Plan<'a> {
    fn stored(&self, path: &str) -> Option<&'a [u8]> {
        self.archive.file(&format!("{CLUSTER}/{path}"))
    }

    /// Returns whether it differs.
    fn put(&mut self, path: String, after: &[u8]) -> anyhow::Result<bool> {
        let before = self.node.pmxcfs().read_bytes(&format!("/{CLUSTER}/{path}"))?;
        let differs = before.as_deref() != Some(after);
        ensure!(
            !(differs && before.is_some() && path.starts_with("priv/storage/") && path.ends_with(".enc")),
            "/etc/pve/{path} is another encryption key than the archive's, and later backups can't be read without it: move it to a \
             safe place outside of the cluster, and run this again"
        );
        self.writes.retain(|write| write.path != path);
        self.writes.extend(differs.then(|| Write { path, before, after: after.to_vec() }));
        Ok(differs)
    }

    /// On the node that has it now, since pmxcfs takes no id twice.
    fn guest(&mut self, vmid: u32) -> anyhow::Result<()> {
        let node = self.node;
        let guest = self
            .archive
            .guests()
            .remove(&vmid)
            .with_context(|| format!("the archive has no guest {vmid}"))?;
        let present = self.same_guest(vmid)?;
        let (own, members) = (names::own_name(node)?, observe::shared_conf(node)?.unwrap_or_default());
        // A replicated guest may have moved since. On its former node, its job would overwrite the newer disks with the older ones.
        let jobs = replication::jobs(&node.pmxcfs().read_bytes(replication::JOBS)?.unwrap_or_default());
        let source = jobs.iter().filter(|job| job.vmid == vmid).find_map(|job| job.source.as_deref());
        let last = source.unwrap_or(guest.node);
        let home = match &present {
            Some((name, _)) => name,
            None if members.node(last).is_some() => last,
            None => &own,
        };
        // Its rules first, so that it never runs without them.
        let rules = format!("firewall/{vmid}.fw");
        match self.stored(&rules) {
            Some(content) => _ = self.put(rules, content)?,
            None if node.pmxcfs().exists(&format!("/{CLUSTER}/{rules}"))? => {
                self.notes.push(format!(
                    "/etc/pve/{rules} is not in the archive, and stays in force for guest {vmid}"
                ));
            }
            None => {}
        }
        self.notes.extend(locks::warning(vmid, guest.directory, guest.config));
        let config = locks::without_backup_lock(guest.config);
        let differs = self.put(format!("nodes/{home}/{}/{vmid}.conf", guest.directory), &config)?;
        if let Some((name, kind)) = present.as_ref().filter(|_| differs) {
            if let Some(lock) = guests::config(node, name, *kind, vmid)?.lock {
                bail!("{} {vmid} is locked ({lock}): wait for its task to end, or unlock it", kind.label());
            }
            let runs = match *name == own {
                true => guests::running(node, *kind, Duration::from_secs(30))?.contains(&vmid),
                false => guests::state_on(node, name, *kind, vmid)? != "stopped",
            };
            ensure!(
                !runs,
                "{} {vmid} runs on {name} with another configuration: shut it down first",
                kind.label()
            );
        }
        Ok(())
    }

    /// The node and kind of the guest that has this id now. It is an error if that is not the guest of the archive.
    fn same_guest(&self, vmid: u32) -> anyhow::Result<Option<(String, Kind)>> {
        let find = |(name, all): (String, Vec<formats::facts::Guest>)| {
            Some((name, Kind::from_vmlist(&all.iter().find(|one| one.vmid == vmid)?.kind)))
        };
        let present = observe::all_guests(self.node)?.into_iter().find_map(find);
        let Some(((name, kind), archived)) = present.clone().zip(self.archive.guests().remove(&vmid)) else {
            return Ok(present);
        };
        ensure!(
            kind.directory() == archived.directory,
            "{vmid} is a {} by now, and so another guest",
            kind.label()
        );
        let path = format!("/{CLUSTER}/nodes/{name}/{}/{vmid}.conf", kind.directory());
        if let Some(why) =
            identity::difference(archived.config, &self.node.pmxcfs().read_bytes(&path)?.unwrap_or_default())
        {
            bail!(
                "the id {vmid} belongs to another guest by now: {why}. Restore the former guest from its backup under a free id. If it \
                 is the same guest after all, move {path} out of /etc/pve, and run this again"
            );
        }
        Ok(present)
    }

    /// With its password or key (PVE/Storage: `priv/storage/ID.*`, `priv/ceph/ID.*`).
    fn storage(&mut self, id: &str) -> anyhow::Result<()> {
        let stored = decode(self.stored(STORAGES).unwrap_or_default());
        let section = section_config::find(&stored, id)
            .with_context(|| format!("the archive has no storage {id:?}"))?;
        let is_its = |file: &str| {
            file.strip_prefix(id).is_some_and(|end| end == ".master.pem" || end.rfind('.') == Some(0))
        };
        for directory in ["priv/storage", "priv/ceph"] {
            for file in self
                .node
                .pmxcfs()
                .list(&format!("/{CLUSTER}/{directory}"))?
                .iter()
                .filter(|file| is_its(file))
            {
                let path = format!("{directory}/{file}");
                self.notes.extend(
                    self.stored(&path)
                        .is_none()
                        .then(|| format!("/etc/pve/{path} is not in the archive, and stays in use")),
                );
            }
            for (path, content) in &self.archive.entries {
                let file = path.strip_prefix(&format!("{CLUSTER}/{directory}/")).filter(|file| is_its(file));
                if let Some((file, content)) = file.zip(content.as_deref()) {
                    self.put(format!("{directory}/{file}"), content)?;
                }
            }
        }
        let present = match self.writes.iter().find(|write| write.path == STORAGES) {
            Some(write) => decode(&write.after),
            None => {
                decode(&self.node.pmxcfs().read_bytes(&format!("/{CLUSTER}/{STORAGES}"))?.unwrap_or_default())
            }
        };
        if section_config::find(&present, id).is_none_or(|now| now.text.trim() != section.text.trim()) {
            self.put(STORAGES.to_owned(), &encode(&section_config::put(&present, section.text)))?;
        }
        Ok(())
    }

    fn file(&mut self, path: &str) -> anyhow::Result<()> {
        let content = self.stored(path).with_context(|| {
            format!("the archive has no file /etc/pve/{path}: name a guest's id, storage:NAME, or a file of /etc/pve")
        })?;
        let is_of_members = OF_MEMBERS.iter().any(|start| path.starts_with(start))
            || OF_A_NODE.iter().any(|end| path.ends_with(end));
        ensure!(
            !is_of_members,
            "{path} holds the cluster together, and is not restored into a cluster that runs"
        );
        let is_guest =
            path.starts_with("nodes/") && (path.contains("/qemu-server/") || path.contains("/lxc/"));
        ensure!(!is_guest, "name a guest by its id, not by the path {path}");
        if let Some(Ok(vmid)) =
            path.strip_prefix("firewall/").and_then(|file| file.strip_suffix(".fw")).map(str::parse)
        {
            self.same_guest(vmid)?;
        }
        // Root's way in may have changed since.
        if path == "priv/authorized_keys" {
            bail!(
                "{path} would let former keys in and shut present ones out: open the archive with age, and copy the lines you need"
            );
        }
        self.put(path.to_owned(), content).map(drop)
    }
}
