//! Takes a pair with a quorum device and HA through the replacement of a server, with only the inventory and playbooks.
//! The commands come from the procedures in the manual. After each step a node loses power, and the outcome must be
//! what the forecast said.

mod earlier_release;
mod outcome;
mod servers;

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::docs::procedure::{self, ADD_NODE, FIND_DRIFT, RETIRE_NODE, Step};
use crate::acceptance::maintenance::update;
use crate::acceptance::play::{Play, Run};
use crate::acceptance::recovery::used_cluster::cluster::Cluster;
use crate::acceptance::{Scenario, ha};
use crate::lab::LINKS;
use crate::wait;
use outcome::{Observation, Prediction};
use servers::Servers;
use xtask::cannot_run::CannotRun;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "survival",
        description: "a pair with a quorum device and HA replaces a server, and survives a power loss after each step",
        run: in_lab,
    },
    Scenario {
        name: "survival-proxmox",
        description: "the same with ZFS replication, on the real Proxmox VE nodes given in SDDC_PVE_GENUINE_PAIR",
        run: |ctx| on_real_nodes(ctx, &selected_steps()?),
    },
    Scenario {
        name: "upgrade-1-3-proxmox",
        description: "the pools, replication and HA that 1.3.0 set up on those nodes stay as they are, and survive a power loss",
        run: |ctx| on_real_nodes(ctx, "set-up-1-3,kill"),
    },
];

/// The steps in their order. Each starts from the state that the previous one left.
const STEPS: &str = "set-up,drift,kill,add,kill,update,kill,retire,kill,replace,kill";
/// The indices of the hosts. The second node is a member throughout.
const FIRST: usize = 0;
const SECOND: usize = 1;
const THIRD: usize = 2;
const QNETD: usize = 3;
const HA_GUESTS: [&str; 2] = ["ct:100", "ct:101"];

const CREATE_EMULATED_GUESTS: &str = r#"
    for id in 100 101 102; do
        printf 'memory: 64\nonboot: 1\nrootfs: shared:%s/a.raw\n' $id >/etc/pve/local/lxc/$id.conf && pct start $id || exit
    done"#;
const CREATE_REAL_GUESTS: &str = r#"
    set -e
    grep -qsx 'zfspool: tank' /etc/pve/storage.cfg || pvesm add zfspool tank --pool tank --content rootdir,images
    for id in 100 101 102; do
        pct create $id "$(ls /var/lib/vz/template/cache/* | head -n 1)" --ostype unmanaged --unprivileged 0 \
            --rootfs tank:1 --memory 64 --onboot 1 --start 1
    done"#;
/// Fails unless each job of this node has succeeded. A failed job would otherwise wait for minutes before its next run.
const HURRY_REPLICATION: &str = r#"
    jobs=$(pvesr status | awk 'NR > 1 && ($4 == "-" || $7 != 0) { print $1 }')
    for job in $jobs; do pvesr schedule-now "$job"; done
    [ -z "$jobs" ] || { echo "no successful run of" $jobs >&2; sleep 10; exit 1; }"#;

fn selected_steps() -> Result<String> {
    let steps = env::var("SDDC_PVE_STEPS").unwrap_or_else(|_| STEPS.to_owned());
    for name in steps.split(',') {
        ensure!(STEPS.split(',').any(|step| step == name), "unknown step {name:?}: choose from {STEPS}");
    }
    Ok(steps)
}

fn in_lab(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(4)?;
    let destinations: String = nodes.iter().map(|node| format!(" root@{}", node.address(LINKS[0]))).collect();
    let ssh_args = format!("-oIdentityFile={}{destinations}", ctx.project.lab().join("id_ed25519").display());
    Story::run(ctx, &ssh_args, Servers::Lab(&ctx.lab, nodes), &selected_steps()?)?;
    ctx.lab.down(false)
}

fn on_real_nodes(ctx: &ScenarioContext<'_>, steps: &str) -> Result<()> {
    let ssh_args = env::var("SDDC_PVE_GENUINE_PAIR").map_err(|_| {
        CannotRun(
            "set SDDC_PVE_GENUINE_PAIR to the ssh arguments for three disposable nodes and a QNetd host"
                .into(),
        )
    })?;
    Story::run(ctx, &ssh_args, Servers::Real, steps)
}

struct Story<'a> {
    cluster: Cluster<'a>,
    servers: Servers<'a>,
    /// The indices of the nodes that the inventory lists.
    members: Vec<usize>,
    /// The number and name of the current step, with which the names of its logs begin.
    label: String,
}

impl<'a> Story<'a> {
    fn run(ctx: &'a ScenarioContext<'a>, ssh_args: &str, servers: Servers<'a>, steps: &str) -> Result<()> {
        // Without these probes, a connection to a node that has lost power would stay open.
        let cluster = Cluster::connect(ctx, &format!("-oServerAliveInterval=10 {ssh_args}"), QNETD + 1)?;
        let conf = cluster.sh(SECOND, "cat /etc/pve/corosync.conf 2>/dev/null || true")?;
        let is_member = |index: &usize| conf.contains(&format!(" name: {}\n", cluster.members[*index].name));
        let members = (FIRST..QNETD).filter(is_member).collect();
        let mut story = Story { cluster, servers, members, label: String::new() };
        for (number, name) in steps.split(',').enumerate() {
            story.label = format!("{:02}-{name}", number + 1);
            story.step(name).with_context(|| format!("step {}", story.label))?;
        }
        Ok(())
    }

    fn step(&mut self, name: &str) -> Result<()> {
        match name {
            "set-up" => self.set_up()?,
            "set-up-1-3" => self.set_up_with_earlier_release()?,
            "drift" => self.drift()?,
            "add" => self.add()?,
            "update" => self.update()?,
            "retire" => self.retire()?,
            "replace" => self.replace()?,
            _ => return self.kill(),
        }
        let forecast = self.forecast()?;
        println!("  {}: survives {}", self.label, forecast["summary"].as_str().unwrap_or_default());
        ensure!(forecast["is_protected"] == true, "the cluster is not protected: {forecast:#}");
        let has_device = self.cluster.sh(SECOND, "corosync-quorumtool -s")?.contains("Qdevice");
        ensure_eq("whether there is a quorum device", &(self.members.len() == 2), &has_device)?;
        self.await_guests()
    }

    fn set_up(&mut self) -> Result<()> {
        self.members = vec![FIRST, SECOND];
        if self.servers.are_emulated() {
            self.cluster.on_all(ha::INSTALL_SENDMAIL_STUB)?;
            self.cluster.sh(FIRST, &[ha::DEFINE_STORAGES, CREATE_EMULATED_GUESTS].concat())?;
        } else {
            self.cluster.sh(FIRST, CREATE_REAL_GUESTS)?;
        }
        let preview = self.deploy("preview", &["--check"])?.succeed()?;
        ensure_shows(&preview, &["cluster: none yet", "quorum device: would be applied"])?;
        self.deploy("deploy", &[])?.succeed()?;
        if !self.servers.are_emulated() {
            let job = format!("pvesr create-local-job 102-0 {} --schedule '*/5'", self.name(SECOND));
            self.cluster.sh(FIRST, &job)?;
        }
        Ok(())
    }

    fn drift(&self) -> Result<()> {
        let [compare] = self.procedure(FIND_DRIFT)?;
        ensure_refused(&self.deploy("real", &["-e", "pve_fail_on_drift=true"])?.run()?, &["Add --check"])?;
        let run = self.documented("none", &compare)?.succeed()?;
        ensure_shows(&run, &["cluster: story\"", "check mode found nothing to change"])?;
        self.cluster.sh(SECOND, "ha-manager remove ct:101")?;
        let bridge = json!({"pve_networks": [{"name": "vmbr7", "ports": []}], "pve_votes": 2}).to_string();
        let run = self.documented("found", &compare)?.args(["-e", &bridge]).run()?;
        ensure_shows(&run, &compare.shown)?;
        ensure_failed(&run, &["the cluster differs from the inventory"])?;
        let list = run.output.split_once("Differences from the inventory:").context("no list is shown")?.1;
        for text in ["sddc.pve.ha: ", "ct:101", "pve_votes=2", "run sddc.pve.network"] {
            ensure!(list.contains(text), "the differences do not mention {text:?}: {list}");
        }
        self.deploy("repair", &[])?.succeed().map(drop)
    }

    fn add(&mut self) -> Result<()> {
        self.members.push(THIRD);
        let run = self.deploy("armed", &["-e", "pve_ha_disarm=false"])?.run()?;
        ensure_refused(&run, &["no node was added", "-e pve_ha_disarm=true"])?;
        let [preview, deploy, check] = self.procedure(ADD_NODE)?;
        ensure_shows(&self.follow("preview", &preview)?, &["would join", "quorum device: not needed"])?;
        self.follow("deploy", &deploy)?;
        self.follow("check", &check).map(drop)
    }

    /// Installs a package that needs a reboot. Its repository replaces the others for the duration of the step.
    fn update(&self) -> Result<()> {
        let publish = format!("publish() {{ {}\n}}; publish 1; publish 2", update::PUBLISH_SCRIPT);
        self.on_members(&format!("cp -aT /etc/apt /root/apt; {publish}"))?;
        self.play("update", "update", &[])?.succeed()?;
        self.on_members("rm /etc/apt/sources.list.d/lab.list && cp -aT /root/apt /etc/apt")
    }

    fn retire(&mut self) -> Result<()> {
        let [preview, remove, deploy, check] = self.procedure(RETIRE_NODE)?;
        self.follow("remove-preview", &preview)?;
        self.follow("remove", &remove)?;
        self.members.retain(|index| *index != FIRST);
        // Only /etc/hosts and the firewall rules still have the node, until `site` runs with the new inventory.
        let preview = self.deploy("preview", &["--check"])?.succeed()?;
        ensure_shows(&preview, &["Planned: by sddc.pve.site\n"])?;
        self.follow("deploy", &deploy)?;
        self.follow("check", &check).map(drop)
    }

    fn replace(&mut self) -> Result<()> {
        self.servers.reinstall(FIRST, self.name(FIRST))?;
        self.cluster.forget_host_key(FIRST)?;
        wait::until_ok("the new server is up", || {
            self.cluster.sh(FIRST, "test -e /etc/pve/local/pve-ssl.pem")
        })?;
        if self.servers.are_emulated() {
            self.cluster.sh(FIRST, ha::INSTALL_SENDMAIL_STUB)?;
        }
        self.members.insert(0, FIRST);
        let [_, deploy, _] = self.procedure(ADD_NODE)?;
        self.follow("deploy", &deploy).map(drop)
    }

    /// Cuts the power of the node that runs the first HA guest, and compares what happens with the forecast.
    fn kill(&self) -> Result<()> {
        if !self.servers.have_power_switch() {
            println!("  {}: skipped without SDDC_PVE_POWER_OFF and SDDC_PVE_POWER_ON", self.label);
            return Ok(());
        }
        self.await_replicas()?;
        self.on_members(outcome::MARK_BOOT)?;
        let before = Observation::read(&self.cluster, &self.members)?;
        let host = before.guests.get(HA_GUESTS[0]).context("the first HA guest is not running")?;
        let (lost, others): (Vec<usize>, Vec<usize>) =
            self.members.iter().partition(|index| host.contains(self.name(**index)));
        let [lost] = lost[..] else { bail!("the first HA guest runs on {host:?}") };
        let name = self.name(lost);
        let prediction = Prediction::new(&self.forecast()?, name, &before)?;
        println!("  {}: {name} loses power\n    predicted: {prediction}", self.label);
        self.servers.power_off(lost, name)?;
        let observed = wait::until_ok("the prediction comes true", || {
            let observed = Observation::read(&self.cluster, &others)?;
            ensure!(prediction.matches(&observed), "predicted {prediction}, but observed {observed}");
            Ok(observed)
        })?;
        println!("    observed:  {observed}");
        self.servers.power_on(lost, name)?;
        self.await_guests()?;
        self.await_replicas()
    }

    /// Waits until every member has quorum, and each guest runs exactly once.
    fn await_guests(&self) -> Result<()> {
        wait::until_ok("all guests run", || {
            let observed = Observation::read(&self.cluster, &self.members)?;
            let is_complete =
                observed.guests.len() == 3 && observed.guests.values().all(|nodes| nodes.len() == 1);
            ensure!(is_complete && observed.quorate.len() == self.members.len(), "{observed}");
            Ok(())
        })
    }

    fn await_replicas(&self) -> Result<()> {
        if self.servers.are_emulated() {
            return Ok(());
        }
        wait::until_ok("all replication jobs have run", || self.on_members(HURRY_REPLICATION))
    }

    /// Returns the forecast, which is read as in the example of `pve_cluster_validate`.
    fn forecast(&self) -> Result<Value> {
        let ctx = self.cluster.ctx;
        let path = |extension: &str| ctx.dir().join(format!("{}-forecast.{extension}", self.label));
        let views = "{{ ansible_play_hosts | map('extract', hostvars, ['validation', 'view']) | list }}";
        let tasks = json!([
            {"sddc.pve.pve_cluster_validate": {"cluster_name": "story", "check_storages": true, "timeout": 300},
                "register": "validation"},
            {"sddc.pve.pve_cluster_validate": {"cluster_name": "story", "views": views, "forecast": true},
                "run_once": true, "register": "compared"},
            {"ansible.builtin.copy": {"content": "{{ compared.forecast | to_json }}", "dest": path("json")},
                "run_once": true, "delegate_to": "localhost"},
        ]);
        fs::write(
            path("yml"),
            json!([{"hosts": "proxmox_nodes", "gather_facts": false, "tasks": tasks}]).to_string(),
        )?;
        Play::new(ctx.project, path("yml"), path("log")).inventory(self.inventory()?).succeed()?;
        Ok(serde_json::from_str(&fs::read_to_string(path("json"))?)?)
    }

    fn procedure<const COUNT: usize>(&self, page: &str) -> Result<[Step; COUNT]> {
        procedure::steps(self.cluster.ctx.project.root(), page)
    }

    /// Runs a step of a procedure, which must succeed and print what its page shows.
    fn follow(&self, label: &str, step: &Step) -> Result<Run> {
        let run = self.documented(label, step)?.succeed()?;
        ensure_shows(&run, &step.shown)?;
        Ok(run)
    }

    fn documented(&self, label: &str, step: &Step) -> Result<Play<'a>> {
        Ok(self.play(step.playbook(), label, &[])?.args(step.args("node1", self.name(FIRST))))
    }

    fn deploy(&self, label: &str, args: &[&str]) -> Result<Play<'a>> {
        self.play("deploy", label, args)
    }

    fn play(&self, playbook: &str, label: &str, args: &[&str]) -> Result<Play<'a>> {
        let play = self.cluster.ctx.play(&format!("{playbook}.yml"), &format!("{}-{label}", self.label));
        let quick_args = QUICK_ARGS.into_iter().filter(|_| self.servers.are_emulated());
        Ok(play.inventory(self.inventory()?).args(quick_args).args(args.iter().copied()))
    }

    /// Writes the inventory, and returns its path. Only its list of nodes ever changes.
    fn inventory(&self) -> Result<PathBuf> {
        let host = |index: &usize| {
            format!("{} ansible_host={}\n", self.name(*index), self.cluster.members[*index].address)
        };
        let nodes: String = self.members.iter().map(host).collect();
        let replication = "pve_zfs_pool=tank\npve_ha_replicate=true\npve_ha_replication_schedule=\"*/5\"\n";
        self.cluster.write_inventory(&format!(
            "[proxmox_nodes]\n{nodes}[qnetd]\n{}[proxmox_nodes:vars]\ncluster_name=story\npve_ha_disarm=true\n\
             pve_ha_resources={HA_GUESTS:?}\n{}",
            host(&QNETD),
            if self.servers.are_emulated() { "" } else { replication }
        ))
    }

    fn on_members(&self, script: &str) -> Result<()> {
        self.members.iter().try_for_each(|index| self.cluster.sh(*index, script).map(drop))
    }

    fn name(&self, index: usize) -> &str {
        &self.cluster.members[index].name
    }
}

fn ensure_shows(run: &Run, texts: &[impl AsRef<str>]) -> Result<()> {
    let missing: Vec<&str> =
        texts.iter().map(AsRef::as_ref).filter(|text| !run.output.contains(text)).collect();
    ensure!(missing.is_empty(), "the output lacks {missing:?}");
    Ok(())
}
