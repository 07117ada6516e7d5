//! `cargo xtask large [--write]`: `site.yml`, run by Ansible itself for more nodes than a machine carries, and what each node
//! costs the controller. The nodes are `modules/programs/examples/simulated.rs`. Then [`sizes`], for single modules.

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
const MARKS: [&str; 2] = ["<!-- large:begin -->\n", "<!-- large:end -->"];
/// `getconf CLK_TCK` on Linux.
const TICKS: f64 = 100.0;

/// Simulated nodes, and a collection that has their program.
pub struct Simulation<'a> {
    project: &'a Project,
    dir: PathBuf,
}

/// What a play has cost.
struct Cost {
    /// Of the controller's processor.
    seconds: f64,
    /// Arguments and results.
    bytes: u64,
    tasks: usize,
}

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let is_write = match args {
        [] => false,
        [flag] if flag == "--write" => true,
        _ => bail!("usage: cargo xtask large [--write]"),
    };
    let simulation = Simulation::new(project, &project.target().join("large"))?;
    let mut table = "| nodes | tasks | first run, s | for each node, s | | kB for each node | again, s |\n\
                     |--:|--:|--:|--:|---|--:|--:|\n"
        .to_owned();
    for count in SIZES {
        simulation.fresh(count)?;
        let (first, again) = (simulation.cost(count, "first")?, simulation.cost(count, "again")?);
        let each = first.seconds / f64::from(count);
        let (bar, kilobytes) =
            ("█".repeat((each * 10.0).round() as usize), first.bytes / 1000 / u64::from(count));
        let row = format!(
            "| {count} | {} | {:.1} | {each:.2} | {bar} | {kilobytes} | {:.1} |",
            first.tasks, first.seconds, again.seconds
        );
        println!("{row}");
        writeln!(table, "{row}")?;
    }
    let of_modules = sizes::table(project)?;
    print!("{of_modules}");
    if is_write {
        let path = project.path("BENCHMARKS.md");
        let text = page::insert(&fs::read_to_string(&path)?, MARKS, &table)?;
        fs::write(&path, page::insert(&text, sizes::MARKS, &of_modules)?)?;
    }
    Ok(())
}

impl<'a> Simulation<'a> {
    /// Builds it in a directory.
    pub fn new(project: &'a Project, dir: &Path) -> Result<Self> {
        stage::for_tests(project)?;
        venv::ensure(project)?;
        let program = build::example(project, "simulated")?;
        let collection = dir.join("collections/ansible_collections/sddc/pve");
        let mut copy = Tree::default();
        copy.put_directory(Path::new(""), &project.staged())?;
        copy.install(&collection)?;
        for binary in tree::list(&collection.join("plugins/plugin_utils/_bin"))? {
            fs::copy(&program, &binary).with_context(|| format!("can't write {}", binary.display()))?;
        }
        Ok(Simulation { project, dir: dir.to_owned() })
    }

    fn state(&self, file: &str) -> PathBuf {
        self.dir.join("state").join(file)
    }

    /// So many nodes, which are in no cluster.
    pub fn fresh(&self, count: u32) -> Result<()> {
        tree::remove(&self.state(""))?;
        ["nodes", "members", "claims"]
            .iter()
            .try_for_each(|folder| fs::create_dir_all(self.state(folder)))?;
        self.grow(count)
    }

    /// Puts new nodes into the inventory until it has so many.
    pub fn grow(&self, count: u32) -> Result<()> {
        let mut inventory = "[proxmox_nodes]\n".to_owned();
        for number in 1..=count {
            fs::write(self.state(&format!("nodes/pve{number}")), "")?;
            writeln!(
                inventory,
                "pve{number} ansible_host=10.88.0.{} ansible_target_log_info=pve{number}",
                10 + number
            )?;
        }
        inventory += "[proxmox_nodes:vars]\ncluster_name=oracle\nansible_connection=local\n";
        Ok(fs::write(self.state("hosts.ini"), inventory)?)
    }

    /// Has the cluster use high availability.
    pub fn use_ha(&self) -> Result<()> {
        Ok(fs::write(self.state("ha"), "")?)
    }

    /// Has a call fail: `HOST MODULE`, and its state if it has one.
    pub fn fail(&self, call: &str) -> Result<()> {
        Ok(fs::write(self.state(call), "")?)
    }

    /// What was last done to the claim on each node that had one.
    pub fn claims(&self) -> Result<Vec<String>> {
        tree::list(&self.state("claims"))?.iter().map(|claim| Ok(fs::read_to_string(claim)?)).collect()
    }

    /// Edits the cluster's corosync.conf.
    pub fn edit(&self, from: &str, to: &str) -> Result<()> {
        let conf = fs::read_to_string(self.state("corosync.conf"))?;
        ensure!(conf.contains(from), "corosync.conf has no {from:?}");
        Ok(fs::write(self.state("corosync.conf"), conf.replace(from, to))?)
    }

    /// How many nodes have come up in the cluster.
    pub fn members(&self) -> Result<u32> {
        Ok(u32::try_from(fs::read_dir(self.state("members"))?.count())?)
    }

    /// Runs `site.yml`.
    pub fn site(&self, label: &str) -> Result<Run> {
        let shown = |path: PathBuf| path.display().to_string();
        Play::new(self.project, "sddc.pve.site", self.dir.join(format!("{label}.log")))
            .inventory(self.state("hosts.ini"))
            .env("SIMULATED", &shown(self.state("")))
            .env("ANSIBLE_COLLECTIONS_PATH", &shown(self.dir.join("collections")))
            .env("ANSIBLE_REMOTE_TMP", &shown(self.dir.join("tmp")))
            .env("ANSIBLE_NO_TARGET_SYSLOG", "1")
            .run()
    }

    fn cost(&self, count: u32, label: &str) -> Result<Cost> {
        fs::write(self.state("calls"), "")?;
        let before = ticks_of_children()?;
        let run = self.site(&format!("{count}-{label}"))?;
        let (mut ticks, mut bytes) = (ticks_of_children()? - before, 0);
        ensure!(run.is_success && self.members()? == count, "{count} nodes, {label}: {}", run.messages());
        for call in fs::read_to_string(self.state("calls"))?.lines() {
            let (sent, of_node) = call.split_once(' ').context("a call has two figures")?;
            bytes += sent.parse::<u64>()?;
            ticks = ticks.saturating_sub(of_node.parse()?);
        }
        Ok(Cost { seconds: ticks as f64 / TICKS, bytes, tasks: run.output.matches("\nTASK [").count() })
    }
}

/// The processor's time of the programs that we have waited for: `cutime` and `cstime` of proc_pid_stat(5).
fn ticks_of_children() -> Result<u64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit_once(") ").context("/proc/self/stat")?.1.split(' ');
    fields.skip(13).take(2).map(|field| Ok(field.parse::<u64>()?)).sum()
}
