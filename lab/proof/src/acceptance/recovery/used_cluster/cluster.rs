//! Reaches the nodes of a scenario over SSH, so that lab nodes and real nodes are treated alike.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use crate::acceptance::context::ScenarioContext;
use crate::wait;
use lab_nodes::ready::HANG_TIMEOUT;
use xtask::command::Cmd;

#[derive(Default)]
pub struct Member {
    pub name: String,
    pub address: String,
    /// The values of `pve_link0`, `pve_link1` and so on.
    pub links: Vec<String>,
    /// Further host variables for the next run, in the syntax of the inventory.
    pub variables: String,
    /// Whether the inventory lists the node as the QNetd host instead of as a member. Only the last node can be.
    pub is_qnetd_host: bool,
}

pub struct Cluster<'a> {
    pub ctx: &'a ScenarioContext<'a>,
    pub members: Vec<Member>,
    ssh_options: String,
}

impl<'a> Cluster<'a> {
    /// Connects to the nodes. `ssh_args` holds `count` destinations such as `root@10.0.0.1`, and options for `ssh`.
    pub fn connect(ctx: &'a ScenarioContext<'a>, ssh_args: &str, count: usize) -> Result<Cluster<'a>> {
        let (destinations, options): (Vec<&str>, Vec<&str>) =
            ssh_args.split_whitespace().partition(|word| word.starts_with("root@"));
        ensure!(
            destinations.len() == count,
            "{ssh_args:?} must have {count} destinations of the form root@ADDRESS"
        );
        let member =
            |destination: &str| Member { address: destination.replace("root@", ""), ..Member::default() };
        // The nodes are disposable and change their addresses, so their host keys are kept apart from the user's.
        let ssh_options = format!(
            "-oUserKnownHostsFile={} -oStrictHostKeyChecking=accept-new -oBatchMode=yes -oConnectTimeout=20 {}",
            ctx.dir().join("known_hosts").display(),
            options.join(" ")
        );
        let mut cluster =
            Cluster { ctx, members: destinations.into_iter().map(member).collect(), ssh_options };
        cluster.identify()?;
        Ok(cluster)
    }

    /// Reads the names and link addresses of the nodes. A node without corosync keeps the links that it had.
    pub fn identify(&mut self) -> Result<()> {
        let script = "hostname; corosync-cfgtool -s 2>/dev/null | awk '$1 == \"addr\" { print $3 }'";
        for (output, member) in self.on_all(script)?.iter().zip(&mut self.members) {
            let mut lines = output.lines().map(str::to_owned);
            member.name = lines.next().context("a node has no host name")?;
            let links: Vec<_> = lines.collect();
            if !links.is_empty() {
                member.links = links;
            }
        }
        Ok(())
    }

    /// Forgets the host key of the member with this index, which has been reinstalled.
    pub fn forget_host_key(&self, index: usize) -> Result<()> {
        let file = self.ctx.dir().join("known_hosts");
        Cmd::new("ssh-keygen").args(["-R", &self.members[index].address, "-f"]).arg(file).read().map(drop)
    }

    /// Runs a bash script on the member with this index, and returns its output.
    pub fn sh(&self, index: usize, script: &str) -> Result<String> {
        self.command(index, script).read()
    }

    fn command(&self, index: usize, script: &str) -> Cmd {
        let list = |field: fn(&Member) -> &str| self.members.iter().map(field).collect::<Vec<_>>().join(" ");
        let (names, addresses) = (list(|member| &member.name), list(|member| &member.address));
        let command = format!(
            "NUMBER={} NAMES='{names}' ADDRESSES='{addresses}' timeout {} bash -c '{}'",
            index + 1,
            HANG_TIMEOUT.as_secs(),
            script.replace('\'', r"'\''")
        );
        let destination = format!("root@{}", self.members[index].address);
        let ssh = Cmd::new("ssh").args(self.ssh_options.split_whitespace()).args([&destination, &command]);
        ssh.shown_as(&format!("ssh {destination} {}", script.lines().last().unwrap_or_default()))
    }

    /// Runs a bash script on all members concurrently.
    pub fn on_all(&self, script: &str) -> Result<Vec<String>> {
        let commands = (0..self.members.len()).map(|index| self.command(index, script));
        let threads: Vec<_> = commands.map(|command| thread::spawn(|| command.read())).collect();
        threads.into_iter().map(|thread| thread.join().expect("running a command does not panic")).collect()
    }

    /// Returns the text of a file in `lab/proof/used`.
    pub fn file(&self, name: &str) -> Result<String> {
        let path = self.ctx.project.path(&format!("lab/proof/used/{name}"));
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    }

    /// Calls a function of `stage.sh` on the member with this index.
    pub fn stage(&self, index: usize, call: &str) -> Result<()> {
        self.sh(index, &(self.file("stage.sh")? + call)).map(drop)
    }

    /// Returns a snapshot of each node, as soon as no unit or HA resource is in transition.
    pub fn snapshot(&self) -> Result<Vec<String>> {
        let script = self.file("snapshot.sh")?;
        wait::until_ok("the nodes are at rest", || {
            let snapshots = self.on_all(&script)?;
            let at_rest =
                if snapshots[0].contains("\nha disarmed\n") { " freeze on " } else { " started on " };
            let is_moving = |fact: &&str| {
                fact.starts_with("ha resource") && !fact.contains(at_rest)
                    || fact.starts_with("unit") && fact.ends_with("ing")
            };
            let moving =
                snapshots.iter().flat_map(|snapshot| snapshot.lines()).find(is_moving).map(str::to_owned);
            moving.map_or(Ok(snapshots), |fact| Err(anyhow!(fact)))
        })
    }

    /// Writes the inventory, and returns its path.
    pub fn inventory(&self) -> Result<PathBuf> {
        let mut text = "[proxmox_nodes]\n".to_owned();
        for Member { name, address, links, variables, is_qnetd_host } in &self.members {
            text += if *is_qnetd_host { "[qnetd]\n" } else { "" };
            let links = links.iter().enumerate().map(|(number, link)| format!(" pve_link{number}={link}"));
            text += &format!("{name} ansible_host={address}{} {variables}\n", links.collect::<String>());
        }
        self.write_inventory(&text)
    }

    /// Writes an inventory that has these groups and the settings of the connections, and returns its path.
    pub fn write_inventory(&self, groups: &str) -> Result<PathBuf> {
        let dir = self.ctx.dir();
        let text = format!(
            "{groups}[all:vars]\nansible_user=root\nansible_ssh_common_args=\"{}\"\nansible_control_path_dir={}\n",
            self.ssh_options,
            dir.display()
        );
        fs::write(dir.join("hosts.ini"), text)?;
        Ok(dir.join("hosts.ini"))
    }
}
