//! Runs the playbooks that change a running cluster on one that has been in use, and verifies that every difference on
//! the nodes was in the preview. `lab/proof/used` has the scripts that stage the cluster and take the snapshots.

pub(crate) mod cluster;
mod comparison;

use std::{env, fs};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::backup::disaster_recovery;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext};
use crate::acceptance::maintenance::update;
use crate::acceptance::play::Run;
use crate::acceptance::preparation::recommended_commands::NODE_PACKAGES;
use crate::acceptance::{Scenario, ceph};
use crate::lab::{LINKS, Node};
use crate::real_servers::POWER_ON;
use crate::wait;
use cluster::Cluster;
use comparison::{Announcements, differences};
use xtask::cannot_run::CannotRun;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "used-cluster",
        description: "on a cluster with SDN, the firewall, HA and hand-edited files, playbooks change only what they preview",
        run: in_lab,
    },
    Scenario {
        name: "used-ceph",
        description: "on the same kind of cluster, setting up and removing Ceph changes only what ceph.yml previews",
        run: with_disks,
    },
    Scenario {
        name: "used-proxmox",
        description: "on the real Proxmox VE nodes given in SDDC_PVE_GENUINE_CLUSTER, playbooks change only what they preview",
        run: on_real_nodes,
    },
];

/// The playbooks, in the order in which they run. Each starts from the state that the previous one left.
const STEPS: &[&str] = &[
    "trust",
    "recover",
    "access",
    "cluster_admin",
    "datacenter",
    "ha",
    "links",
    "network",
    "monitoring",
    "backup",
    "restore",
    "reinstate",
    "maintenance",
    "update",
    "upgrade",
    "shutdown",
    "rejoin",
    "remove",
    "token",
    "qdevice",
    "site",
    "readdress",
    "rename",
    "reset",
];

/// A file that marks the first node of a staged cluster.
const STAGED: &str = "/root/used-cluster";

fn in_lab(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    ctx.lab.provide_packages(&nodes, &NODE_PACKAGES)?;
    run_in_lab(ctx, &nodes, STEPS)
}

fn with_disks(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = ceph::form_with_disk_count(ctx, 3, 1)?;
    run_in_lab(&ctx, &nodes, &["ceph"])
}

fn run_in_lab(ctx: &ScenarioContext<'_>, nodes: &[Node], steps: &[&str]) -> Result<()> {
    let destinations = nodes.iter().map(|node| format!(" root@{}", node.address(LINKS[0])));
    let key = ctx.project.lab().join("id_ed25519");
    let ssh_args = format!("-oIdentityFile={}{}", key.display(), destinations.collect::<String>());
    Test::run_all(ctx, &ssh_args, nodes, steps)?;
    ctx.lab.down(false)
}

fn on_real_nodes(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ssh_args = env::var("SDDC_PVE_GENUINE_CLUSTER").map_err(|_| {
        CannotRun("set SDDC_PVE_GENUINE_CLUSTER to the ssh arguments for three disposable nodes".into())
    })?;
    Test::run_all(ctx, &ssh_args, &[], STEPS)
}

struct Test<'a> {
    cluster: Cluster<'a>,
    /// The nodes that the test can power on.
    lab_nodes: &'a [Node],
    problems: Vec<String>,
}

impl<'a> Test<'a> {
    fn run_all(
        ctx: &'a ScenarioContext<'a>,
        ssh_args: &str,
        lab_nodes: &'a [Node],
        steps: &[&str],
    ) -> Result<()> {
        let selection = env::var("SDDC_PVE_PLAYBOOKS").unwrap_or_else(|_| steps.join(","));
        let mut test = Test { cluster: Cluster::connect(ctx, ssh_args, 3)?, lab_nodes, problems: Vec::new() };
        for name in selection.split(',') {
            ensure!(steps.contains(&name), "unknown playbook {name:?}: choose from {}", steps.join(","));
        }
        if test.cluster.sh(0, &format!("test -e {STAGED}")).is_err() {
            test.stage().context("cannot stage the cluster")?;
        }
        for playbook in selection.split(',') {
            test.step(playbook).with_context(|| format!("playbook {playbook:?}"))?;
        }
        ensure!(test.problems.is_empty(), "{}", test.problems.join("\n"));
        Ok(())
    }

    fn stage(&mut self) -> Result<()> {
        if self.cluster.sh(0, "test -e /etc/pve/corosync.conf").is_err() {
            succeeded(self.play("site", "stage-site", &json!({"cluster_name": "used"}), &[])?)?;
        }
        // This is the name that the installer proposes. It also occurs in paths, realms and the names of programs.
        if self.cluster.members[2].name != "pve" {
            self.cluster.members[2].variables = "pve_new_name=pve".to_owned();
            succeeded(self.play("rename", "stage-rename", &json!({}), &[])?)?;
            self.cluster.members[2].variables.clear();
        }
        self.cluster.identify()?;
        self.cluster.on_all(&(self.cluster.file("stage.sh")? + "stage_node"))?;
        self.cluster.stage(0, "stage_cluster")?;
        (0..3).try_for_each(|index| self.cluster.stage(index, "stage_guests"))?;
        wait::until_ok("SNAT and the tunnels work", || {
            let facts = self.cluster.snapshot()?.concat();
            let failed = facts.lines().find(|fact| fact.starts_with("reach") && fact.ends_with("no"));
            ensure!(failed.is_none(), "{failed:?}");
            Ok(())
        })?;
        self.cluster.sh(0, &format!("touch {STAGED}")).map(drop)
    }

    /// Gives the playbook something to do, and compares its run with its preview.
    fn step(&mut self, playbook: &str) -> Result<()> {
        let ctx = self.cluster.ctx;
        self.cluster.stage(0, "arm; maintenance enable")?;
        self.cluster.stage(1, &format!("prepare {playbook}"))?;
        let [second, third] = [1, 2].map(|index| self.cluster.members[index].name.clone());
        let address = self.cluster.members[1].address.clone();
        let (network, host) = address.rsplit_once('.').context("the nodes need IPv4 addresses")?;
        let mut replacements = Vec::new();
        let variables = match playbook {
            "recover" => json!({"pve_recover": "apply"}),
            "datacenter" => {
                json!({"pve_migration_network": format!("{network}.0/24"), "pve_backup_storage": "shared"})
            }
            "ha" => json!({"pve_ha_resources": [{"name": "ct:101", "max_restart": 3}]}),
            "links" => {
                self.cluster.members.iter_mut().for_each(|member| member.links[0] += ",priority=9");
                json!({})
            }
            "network" => json!({"pve_networks": [{"name": "vmbr2", "ports": []}]}),
            "monitoring" => json!({"pve_monitoring_from": ["203.0.113.9"]}),
            "backup" => json!({"pve_archive_dir": ctx.dir()}),
            "restore" => {
                json!({"pve_archive": disaster_recovery::latest_archive(ctx)?, "pve_restore_only": "100"})
            }
            "reinstate" => json!({"pve_reinstate": third}),
            "maintenance" => json!({"pve_maintenance": second}),
            "update" => {
                // The first node gets no update, so nothing may change on it.
                for (index, versions) in [(0, "1"), (1, "1 2"), (2, "1 2")] {
                    let script = format!(
                        "publish() {{ {}\n}}; for version in {versions}; do publish $version; done",
                        update::PUBLISH_SCRIPT
                    );
                    self.cluster.sh(index, &script)?;
                }
                json!({})
            }
            "shutdown" => self.cluster.on_all("touch /run/same-boot").map(|_| json!({}))?,
            "rejoin" => json!({"pve_rejoin": third}),
            "remove" => json!({"pve_remove": third}),
            "ceph" => {
                let names = self.cluster.members.iter().map(|member| &member.name);
                let disks = self.lab_nodes.iter().map(|node| [ceph::disk(*node, 1)]);
                json!({"pve_ceph_osds": names.zip(disks).collect::<Value>()})
            }
            "token" => json!({"pve_token": "issue", "pve_token_node": third}),
            "qdevice" => {
                // The playbook installs packages, and the step for `update` has replaced the repositories.
                self.cluster.on_all("cp -a /root/original-apt/sources.list* /etc/apt")?;
                self.cluster.members[2].is_qnetd_host = true;
                json!({})
            }
            "readdress" => {
                let new = format!("{network}.{}", (host.parse::<u16>()? + 100) % 250);
                self.cluster.members[1].variables = format!("pve_new_address={new}");
                replacements.push((address.clone(), new));
                json!({})
            }
            "rename" => {
                for (member, new) in self.cluster.members[1..].iter_mut().zip(["renamed2", "renamed3"]) {
                    member.variables = format!("pve_new_name={new}");
                    replacements.push((member.name.clone(), new.to_owned()));
                }
                json!({})
            }
            "reset" => {
                let name = self.cluster.sh(0, "awk '/cluster_name/ { print $2 }' /etc/pve/corosync.conf")?;
                json!({"pve_reset_confirm": name.trim()})
            }
            _ => json!({}),
        };
        self.compare(playbook, playbook, variables, &replacements)?;
        let reversal = match playbook {
            "maintenance" => Some(json!({"pve_maintenance": second, "pve_maintenance_state": "absent"})),
            "ceph" => Some(json!({"pve_ceph_destroy": self.cluster.sh(0, "ceph fsid")?.trim()})),
            "qdevice" => Some(json!({"pve_qdevice_state": "absent"})),
            _ => None,
        };
        if let Some(variables) = reversal {
            self.compare(playbook, &format!("{playbook}-end"), variables, &[])?;
        }
        self.cluster.members[2].is_qnetd_host = false;
        self.cluster.members.iter_mut().for_each(|member| member.variables.clear());
        self.cluster.identify()
    }

    /// Previews and runs a playbook. If it refuses, verifies that nothing has changed, and follows its advice.
    fn compare(
        &mut self,
        playbook: &str,
        label: &str,
        mut variables: Value,
        replacements: &[(String, String)],
    ) -> Result<()> {
        let mut advice = vec![
            "pve_ha_disarm",
            "disarm-ha",
            "pve_backup_keep",
            "pve_reset_guests",
            "ha-votes",
            "maintenance",
        ];
        let mut label = label.to_owned();
        loop {
            let before = self.cluster.snapshot()?;
            let preview =
                self.play(playbook, &format!("{label}-check"), &variables, &["--check", "--diff"])?;
            let previewed = self.cluster.snapshot()?;
            self.evaluate(playbook, &format!("{label}-check"), "", &differences(&before, &previewed, &[]))?;
            let run = self.play(playbook, &label, &variables, &[])?;
            if preview.is_success {
                succeeded(run)?;
                let mut text = preview.output + &preview.changed.join("\n");
                match playbook {
                    "shutdown" => text += &self.start()?,
                    "readdress" => self.cluster.members[1].address.clone_from(&replacements[0].1),
                    _ => {}
                }
                let found = differences(&previewed, &self.cluster.snapshot()?, replacements);
                return self.evaluate(playbook, &label, &text, &found);
            }
            ensure!(!run.is_success, "only the preview failed: {}", preview.messages());
            self.evaluate(playbook, &label, "", &differences(&previewed, &self.cluster.snapshot()?, &[]))?;
            let message = run.messages();
            let index = advice.iter().position(|words| message.contains(words));
            match advice.remove(index.with_context(|| format!("no advice to follow in: {message}"))?) {
                "pve_ha_disarm" => variables["pve_ha_disarm"] = json!(true),
                "disarm-ha" => self.cluster.stage(0, "disarm")?,
                "pve_backup_keep" => variables["pve_backup_keep"] = json!("keep-all=1"),
                "pve_reset_guests" => variables["pve_reset_guests"] = json!([100, 101, 102]),
                "ha-votes" => variables["pve_ignore_checks"] = json!(["ha-votes"]),
                _ => self.cluster.stage(0, "maintenance disable")?,
            }
            label += "-again";
        }
    }

    /// Powers the nodes on after `shutdown`, runs `start`, and returns its preview.
    fn start(&self) -> Result<String> {
        if !self.lab_nodes.is_empty() {
            disaster_recovery::await_off(self.lab_nodes)?;
            self.lab_nodes.iter().try_for_each(|node| self.cluster.ctx.lab.start(*node))?;
        } else if POWER_ON.has_command() {
            self.power_on_real_nodes()?;
        } else {
            println!("  power the nodes on when all of them are off");
        }
        let has_booted = "test ! -e /run/same-boot && systemctl is-active pveproxy";
        wait::until_ok("the nodes have booted", || self.cluster.on_all(has_booted))?;
        let preview = succeeded(self.play("start", "start-check", &json!({}), &["--check", "--diff"])?)?;
        succeeded(self.play("start", "start", &json!({}), &[])?)?;
        Ok(preview.output)
    }

    /// A node stops answering before it is off, so the command is repeated until the node has booted.
    fn power_on_real_nodes(&self) -> Result<()> {
        for (index, member) in self.cluster.members.iter().enumerate() {
            wait::until_ok(&format!("{} is powered on", member.name), || {
                if self.cluster.sh(index, "true").is_err() {
                    POWER_ON.perform(&member.name)?;
                }
                self.cluster.sh(index, "test ! -e /run/same-boot")
            })?;
        }
        Ok(())
    }

    /// Saves the differences, and records those that `preview` does not announce as a problem.
    fn evaluate(&mut self, playbook: &str, label: &str, preview: &str, differences: &[String]) -> Result<()> {
        fs::write(self.cluster.ctx.dir().join(format!("{label}.differences")), differences.join("\n"))?;
        let announcements = Announcements::parse(&self.cluster.file("announcements.txt")?, playbook)?;
        let missing = announcements.missing(preview, differences);
        println!("  {label:28} {:4} differences, {} not announced", differences.len(), missing.len());
        if !missing.is_empty() {
            self.problems
                .push(format!("{label} made changes that were not announced:\n{}", missing.join("\n")));
        }
        Ok(())
    }

    fn play(&self, playbook: &str, label: &str, variables: &Value, args: &[&str]) -> Result<Run> {
        let ctx = self.cluster.ctx;
        // The fixture opens ports of its own, which the exposure check would report.
        let play =
            ctx.play(&format!("{playbook}.yml"), label).inventory(self.cluster.inventory()?).concurrent();
        let play =
            play.env("HOME", &ctx.dir().display().to_string()).args(QUICK_ARGS).args(args.iter().copied());
        play.args(["-e", disaster_recovery::ARCHIVE_PASSWORD_ARG, "-e", &variables.to_string()]).run()
    }
}

fn succeeded(run: Run) -> Result<Run> {
    ensure!(run.is_success, "the playbook failed: {}", run.messages());
    Ok(run)
}
