//! `cargo xtask large [--write]`: runs `site.yml` with real Ansible for more nodes than one host could run, and
//! measures the controller's cost per node. The nodes are simulated by `modules/programs/examples/simulated.rs`.
//! Afterwards, [`sizes`] measures individual modules.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::acceptance::play::{Play, Run};
use crate::{page, sizes};
use xtask::project::Project;
use xtask::tree::{self, Tree};
use xtask::{build, stage, venv};

const SIZES: [u32; 5] = [3, 9, 17, 33, 50];
const MARKERS: [&str; 2] = ["<!-- large:begin -->\n", "<!-- large:end -->"];
/// Clock ticks per second, as reported by `getconf CLK_TCK` on Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// A set of simulated nodes, and a copy of the collection in which the simulator replaces the `pve` binary.
pub struct Simulation<'a> {
    project: &'a Project,
    dir: PathBuf,
}

/// The cost of one playbook run.
struct Cost {
    /// CPU time used by the controller.
    seconds: f64,
    /// Total size of the module arguments and results.
    bytes: u64,
    tasks: usize,
}

/// Measures each size and prints the tables. With `--write`, also updates BENCHMARKS.md.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let should_write = match args {
        [] => false,
        [flag] if flag == "--write" => true,
        _ => bail!("usage: cargo xtask large [--write]"),
    };
    let simulation = Simulation::new(project, &project.target().join("large"))?;
    let mut table = "| nodes | tasks | first run, s | per node, s | | kB per node | second run, s |\n\
                     |--:|--:|--:|--:|---|--:|--:|\n"
        .to_owned();
    for count in SIZES {
        simulation.reset(count)?;
        let (first, second) = (simulation.cost(count, "first")?, simulation.cost(count, "again")?);
        let per_node = first.seconds / f64::from(count);
        let (bar, kilobytes) =
            ("█".repeat((per_node * 10.0).round() as usize), first.bytes / 1000 / u64::from(count));
        let row = format!(
            "| {count} | {} | {:.1} | {per_node:.2} | {bar} | {kilobytes} | {:.1} |",
            first.tasks, first.seconds, second.seconds
        );
        println!("{row}");
        writeln!(table, "{row}")?;
    }
    let module_table = sizes::table(project)?;
    print!("{module_table}");
    if should_write {
        let path = project.path("BENCHMARKS.md");
        let text = page::insert(&fs::read_to_string(&path)?, MARKERS, &table)?;
        fs::write(&path, page::insert(&text, sizes::MARKERS, &module_table)?)?;
    }
    Ok(())
}

impl<'a> Simulation<'a> {
    /// Sets up the simulation in `dir`.
    pub fn new(project: &'a Project, dir: &Path) -> Result<Self> {
        stage::for_tests(project)?;
        venv::ensure(project)?;
        let program = build::example(project, "simulated")?;
        let collection = dir.join("collections/ansible_collections/sddc/pve");
        let mut copy = Tree::default();
        copy.put_directory(Path::new(""), &project.staged())?;
        copy.install(&collection)?;
        for binary in tree::list(&collection.join("plugins/plugin_utils/_bin"))? {
            fs::copy(&program, &binary).with_context(|| format!("cannot write {}", binary.display()))?;
        }
        Ok(Simulation { project, dir: dir.to_owned() })
    }

    fn state_path(&self, file: &str) -> PathBuf {
        self.dir.join("state").join(file)
    }

    /// Resets the simulation to `count` standalone nodes.
    pub fn reset(&self, count: u32) -> Result<()> {
        tree::remove(&self.state_path(""))?;
        ["nodes", "members", "claims"]
            .iter()
            .try_for_each(|name| fs::create_dir_all(self.state_path(name)))?;
        self.grow(count)
    }

    /// Adds new nodes to the inventory until it has `count` nodes.
    pub fn grow(&self, count: u32) -> Result<()> {
        let mut inventory = "[proxmox_nodes]\n".to_owned();
        for number in 1..=count {
            fs::write(self.state_path(&format!("nodes/pve{number}")), "")?;
            writeln!(
                inventory,
                "pve{number} ansible_host=10.88.0.{} ansible_target_log_info=pve{number}",
                10 + number
            )?;
        }
        inventory += "[proxmox_nodes:vars]\ncluster_name=oracle\nansible_connection=local\n";
        Ok(fs::write(self.state_path("hosts.ini"), inventory)?)
    }

    /// Enables HA in the simulated cluster.
    pub fn use_ha(&self) -> Result<()> {
        Ok(fs::write(self.state_path("ha"), "")?)
    }

    /// Makes a module call fail. `call` is `HOST MODULE`, followed by the module's state if it has one.
    pub fn fail_call(&self, call: &str) -> Result<()> {
        Ok(fs::write(self.state_path(call), "")?)
    }

    /// Returns the last action on the lock of each node that was locked.
    pub fn lock_actions(&self) -> Result<Vec<String>> {
        tree::list(&self.state_path("claims"))?.iter().map(|path| Ok(fs::read_to_string(path)?)).collect()
    }

    /// Replaces text in the cluster's corosync.conf.
    pub fn edit_corosync_conf(&self, from: &str, to: &str) -> Result<()> {
        let conf = fs::read_to_string(self.state_path("corosync.conf"))?;
        ensure!(conf.contains(from), "corosync.conf does not contain {from:?}");
        Ok(fs::write(self.state_path("corosync.conf"), conf.replace(from, to))?)
    }

    /// Returns the number of nodes that are running as cluster members.
    pub fn member_count(&self) -> Result<u32> {
        Ok(u32::try_from(fs::read_dir(self.state_path("members"))?.count())?)
    }

    /// Runs `site.yml`.
    pub fn run_site(&self, label: &str) -> Result<Run> {
        let to_string = |path: PathBuf| path.display().to_string();
        Play::new(self.project, "sddc.pve.site", self.dir.join(format!("{label}.log")))
            .inventory(self.state_path("hosts.ini"))
            .env("SIMULATED", &to_string(self.state_path("")))
            .env("ANSIBLE_COLLECTIONS_PATH", &to_string(self.dir.join("collections")))
            .env("ANSIBLE_REMOTE_TMP", &to_string(self.dir.join("tmp")))
            .env("ANSIBLE_NO_TARGET_SYSLOG", "1")
            .run()
    }

    fn cost(&self, count: u32, label: &str) -> Result<Cost> {
        fs::write(self.state_path("calls"), "")?;
        let before = child_ticks()?;
        let run = self.run_site(&format!("{count}-{label}"))?;
        let (mut ticks, mut bytes) = (child_ticks()? - before, 0);
        ensure!(
            run.is_success && self.member_count()? == count,
            "{count} nodes, {label}: {}",
            run.messages()
        );
        for call in fs::read_to_string(self.state_path("calls"))?.lines() {
            let (size, node_ticks) = call.split_once(' ').context("expected two numbers for each call")?;
            bytes += size.parse::<u64>()?;
            ticks = ticks.saturating_sub(node_ticks.parse()?);
        }
        Ok(Cost {
            seconds: ticks as f64 / TICKS_PER_SECOND,
            bytes,
            tasks: run.output.matches("\nTASK [").count(),
        })
    }
}

/// Returns the CPU time of the child processes that have been waited for: `cutime` plus `cstime` in proc_pid_stat(5).
fn child_ticks() -> Result<u64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit_once(") ").context("/proc/self/stat")?.1.split(' ');
    fields.skip(13).take(2).map(|field| Ok(field.parse::<u64>()?)).sum()
}
