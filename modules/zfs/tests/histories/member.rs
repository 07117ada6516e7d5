//! A fake member that shows the model's state to the modules, and applies to the model what they do and advise.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};

use ansible_module::{Module, ModuleResult, Options, Returns};
use anyhow::{Context, bail, ensure};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, Port, golden};
use formats::replication::{self, JOBS, STATES};
use host::{Cmd, Output};
use replication_model::zfs::{Command, Dataset, Node, Snapshot};
use replication_model::{Cluster, Job, Kind, NODES, VMID};
use serde_json::{Value, json};

use crate::harm;

const POOL: &str = "tank";
const BYTES_PER_WRITE: usize = 16384;

pub struct Member {
    pub fake: Fake,
    world: Arc<Mutex<World>>,
}

pub struct World {
    pub cluster: Cluster,
    /// The node on which a module has started the guest.
    pub started_on: Option<Node>,
    /// The result of the first run of each job that a module has added.
    pub first_runs: Vec<anyhow::Result<()>>,
}

/// The result of a module.
pub struct Reply {
    pub has_failed: bool,
    /// The message and the warnings.
    pub text: String,
}

impl Member {
    /// Returns the member `name` of a cluster in this state.
    pub fn new(cluster: Cluster, name: Node) -> Self {
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member(name, &format!("10.88.0.{}", host_number(name)), &conf);
        fake.machine().booted = UNIX_EPOCH + Duration::from_secs(cluster.zfs.now + 60);
        fake.write("/etc/pve/storage.cfg", format!("zfspool: {POOL}\n\tpool {POOL}\n"));
        let (directory, kind) = guest_type(&cluster);
        NODES.iter().for_each(|node| fake.write(&format!("/etc/pve/nodes/{node}/{directory}/.keep"), ""));
        fake.machine().put_guest(VMID, kind, cluster.guest.node, &guest_config(&cluster));
        fake.machine().guests.running.clear();
        write_jobs(&fake.machine(), &cluster);
        for (path, time) in [
            (config_path(&cluster, cluster.guest.node), cluster.guest.changed),
            (JOBS.to_owned(), cluster.jobs_changed),
        ] {
            File::open(fake.path(&path))
                .unwrap()
                .set_modified(UNIX_EPOCH + Duration::from_secs(time))
                .unwrap();
        }
        let world = Arc::new(Mutex::new(World { cluster, started_on: None, first_runs: Vec::new() }));
        let shared = world.clone();
        fake.on(move |machine, cmd| {
            let stdout = shared.lock().unwrap().answer(machine, cmd)?;
            Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        // Any command makes the fake pmxcfs derive its state from the files.
        fake.node().run(&Cmd::new("corosync-quorumtool", ["-s"], Duration::from_secs(1))).unwrap();
        Self { fake, world }
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    pub fn power_off(&self, lost: Node) {
        let mut machine = self.fake.machine();
        machine.online =
            Some(NODES.iter().filter(|node| **node != lost).map(|node| (*node).to_owned()).collect());
        for (network, port) in [(88, 22), (88, 8006), (89, 22), (89, 8006)] {
            machine.ports.insert(
                format!("10.{network}.0.{}:{port}", host_number(lost)).parse().unwrap(),
                Port::Silent,
            );
        }
        drop(machine);
        self.fake.node().run(&Cmd::new("corosync-quorumtool", ["-s"], Duration::from_secs(1))).unwrap();
    }

    pub fn call<A: Options, R: Returns>(
        &self,
        module: &Module<host::Node, R>,
        run: fn(&host::Node, A, bool) -> ModuleResult<R>,
        args: Value,
    ) -> Reply {
        let result = fields(run_module(run, &self.fake.node(), &invocation(module, args)));
        let warnings = result.get("warnings").and_then(Value::as_array).into_iter().flatten();
        let lines: Vec<&str> =
            [&result["msg"]].into_iter().chain(warnings).filter_map(Value::as_str).collect();
        Reply { has_failed: result.contains_key("failed"), text: lines.join("\n") }
    }

    /// Returns the node that has the guest's configuration.
    pub fn owner(&self) -> Node {
        let paths = NODES.map(|node| (node, config_path(&self.world().cluster, node)));
        paths.iter().find(|(_, path)| self.fake.path(path).exists()).unwrap().0
    }

    /// Returns the model, with the guest on its present node and without the jobs that are disabled.
    pub fn outcome(&self) -> Cluster {
        let (owner, mut cluster) = (self.owner(), self.world().cluster.clone());
        let jobs = replication::jobs(self.fake.machine().read(JOBS).as_bytes());
        cluster.jobs.retain(|own| jobs.iter().any(|job| job.id == own.id && job.is_enabled));
        if owner != cluster.guest.node {
            cluster.move_guest(owner);
            cluster.forget_job_states();
        }
        cluster
    }

    /// Runs the commands that a text quotes, and returns their number. Those of ZFS run on the node that is named next.
    pub fn follow(&self, text: &str) -> anyhow::Result<usize> {
        let (parts, mut count) = (text.split('"').collect::<Vec<_>>(), 0);
        for index in (1..parts.len()).step_by(2) {
            let zfs = |path: &str, command: Command| {
                let rest = parts[index + 1..].concat();
                let node = rest
                    .split(" on ")
                    .skip(1)
                    .find_map(|after| NODES.into_iter().find(|node| after.starts_with(node)));
                let node = node.with_context(|| format!("no node is named for {:?}", parts[index]))?;
                ensure!(
                    self.world().cluster.zfs.run(node, name_of(path), command),
                    "{:?} fails",
                    parts[index]
                );
                Ok(())
            };
            match parts[index].split(' ').collect::<Vec<_>>()[..] {
                ["zfs", "rename", old, new] => zfs(old, Command::Rename(name_of(new).to_owned()))?,
                ["zfs", "rollback", "-r", path] => {
                    let (path, snapshot) = path.split_once('@').unwrap();
                    zfs(path, Command::Rollback(snapshot.to_owned()))?;
                }
                ["mv", file, directory] => {
                    let target = self.fake.path(directory).join(format!("{VMID}.conf"));
                    std::fs::rename(self.fake.path(file), target)?;
                }
                // This belongs to the advice to give up a disk, which no history follows.
                ["pvesr", "disable", _] => continue,
                ["pvesr", "enable", id] => {
                    let text = self.fake.machine().read(JOBS);
                    let enable = |section: &str| {
                        if section.starts_with(&format!("local: {id}\n")) {
                            section.replace("\tdisable 1\n", "")
                        } else {
                            section.to_owned()
                        }
                    };
                    self.fake.write(JOBS, text.split_inclusive("\n\n").map(enable).collect::<String>());
                }
                ["zfs" | "pvesr" | "qm" | "pct", ..] => bail!("the model cannot run {:?}", parts[index]),
                _ => continue,
            }
            count += 1;
        }
        Ok(count)
    }
}

impl World {
    fn answer(&mut self, machine: &mut Machine, cmd: &Cmd) -> Option<String> {
        let line = cmd.line();
        let words: Vec<&str> = line.split(' ').collect();
        let alias = words.iter().find_map(|word| word.strip_prefix("HostKeyAlias="));
        let node = NODES.into_iter().find(|node| *node == alias.unwrap_or(&machine.hostname))?;
        let is_program = |word: &&str| ["zfs", "qm", "pct", "pvesh", "pvesm", "cat"].contains(word);
        Some(match &words[words.iter().position(is_program)?..] {
            ["zfs", "list", args @ ..] => self.list(node, args),
            ["zfs", "get", "-H", "-o", "name,property,value", properties, paths @ ..] => {
                let line = |path: &str, property: &str| {
                    format!("{path}\t{property}\t{}\n", if property == "encryption" { "off" } else { "-" })
                };
                paths
                    .iter()
                    .flat_map(|path| properties.split(',').map(|property| line(path, property)))
                    .collect()
            }
            ["zfs", "diff", "-H", snapshot, path] => {
                let dataset = self.cluster.zfs.get(node, name_of(path)).unwrap();
                let before = &dataset.snapshot(snapshot.split_once('@').unwrap().1).unwrap().data;
                dataset.data.difference(before).map(|write| format!("+\t/{path}/{write}\n")).collect()
            }
            ["zfs", ..] => panic!("the model cannot answer {line:?}"),
            ["qm" | "pct", "start", ..] => {
                self.started_on = Some(node);
                machine.guests.running.extend(alias.is_none().then_some(VMID));
                String::new()
            }
            ["qm" | "pct", "status", ..] => {
                format!("status: {}\n", if self.started_on == Some(node) { "running" } else { "stopped" })
            }
            [
                "pvesh",
                "create",
                "/cluster/replication",
                "--id",
                id,
                "--type",
                "local",
                "--target",
                target,
                ..,
            ] => {
                let target = NODES.into_iter().find(|node| node == target).unwrap();
                self.cluster.jobs.push(Job::new(id, target));
                self.first_runs.push(harm::run_harmlessly(&mut self.cluster, target));
                write_jobs(machine, &self.cluster);
                String::new()
            }
            ["pvesh", "get", path, ..] if path.ends_with("/content") => {
                let volumes =
                    self.cluster.zfs.on(node).map(|(name, _)| json!({"volid": format!("{POOL}:{name}")}));
                volumes.collect::<Value>().to_string()
            }
            ["pvesm", "status"] => format!("{POOL} zfspool active 9 9 9 1%\n"),
            ["cat", STATES] => machine.read(STATES),
            _ => return None,
        })
    }

    /// Prints the columns that `zfs list` is asked for.
    fn list(&self, node: Node, args: &[&str]) -> String {
        let columns = args[args.iter().position(|arg| *arg == "-o").unwrap() + 1];
        let line = |path: &str, guid: u64, created: u64, writes: usize, is_snapshot: bool| {
            let value = |column: &str| match column {
                "name" => path.to_owned(),
                "guid" => guid.to_string(),
                "creation" => created.to_string(),
                "written" | "used" => (writes * BYTES_PER_WRITE).to_string(),
                "refreservation" | "available" if is_snapshot => "-".to_owned(),
                "refreservation" => "0".to_owned(),
                "available" => (100_u64 << 30).to_string(),
                _ => panic!("the model lacks the column {column}"),
            };
            columns.split(',').map(value).collect::<Vec<_>>().join("\t") + "\n"
        };
        let mut text = line(POOL, u64::MAX, 0, 1, false);
        for (name, dataset @ Dataset { guid, created, snapshots, .. }) in self.cluster.zfs.on(node) {
            let (path, written) = (format!("{POOL}/{name}"), dataset.written());
            text += &line(&path, *guid, *created, written[snapshots.len()], false);
            for (Snapshot { name, guid, created, .. }, writes) in snapshots.iter().zip(written) {
                text += &line(&format!("{path}@{name}"), *guid, *created, writes, true);
            }
        }
        text
    }
}

fn host_number(node: Node) -> usize {
    11 + NODES.iter().position(|name| *name == node).unwrap()
}

fn name_of(path: &str) -> &str {
    path.trim_start_matches(POOL).trim_start_matches('/')
}

/// Returns the directory of the guest's configuration, and its type in the list of guests.
fn guest_type(cluster: &Cluster) -> (&'static str, &'static str) {
    if cluster.guest.kind == Kind::Vm { ("qemu-server", "qemu") } else { ("lxc", "lxc") }
}

fn config_path(cluster: &Cluster, node: Node) -> String {
    format!("/etc/pve/nodes/{node}/{}/{VMID}.conf", guest_type(cluster).0)
}

fn guest_config(cluster: &Cluster) -> String {
    let guest = &cluster.guest;
    let disk = |(index, name): (usize, &String)| match (guest.kind, index) {
        (Kind::Vm, _) => format!("scsi{index}: {POOL}:{name}\n"),
        (Kind::Container, 0) => format!("rootfs: {POOL}:{name}\n"),
        (Kind::Container, _) => format!("mp0: {POOL}:{name},mp=/data\n"),
    };
    let disks: String = guest.disks.iter().enumerate().map(disk).collect();
    let mut text = format!("{disks}onboot: 1\n");
    text.extend(
        (guest.kind == Kind::Vm).then(|| format!("meta: creation-qemu=10.0.2,ctime={}\n", guest.created)),
    );
    text.extend(guest.snapshots.last().map(|name| format!("parent: {name}\n")));
    text.extend(guest.snapshots.iter().map(|name| format!("\n[{name}]\n{disks}")));
    text
}

fn write_jobs(machine: &Machine, cluster: &Cluster) {
    let source = cluster.guest.node;
    let section = |job: &Job| format!("local: {}\n\ttarget {}\n\tsource {source}\n\n", job.id, job.target);
    machine.write(JOBS, cluster.jobs.iter().map(section).collect::<String>());
    let state = |job: &Job| {
        let (fail_count, error) = (u8::from(job.error.is_some()), job.error.clone().unwrap_or_default());
        let state = json!({"last_sync": job.last_sync, "last_try": job.last_try, "fail_count": fail_count, "error": error});
        (format!("local/{}", job.target), state)
    };
    if machine.hostname == source {
        let states: BTreeMap<_, _> = cluster.jobs.iter().map(state).collect();
        machine.write(STATES, json!({VMID.to_string(): states}).to_string());
    }
}
