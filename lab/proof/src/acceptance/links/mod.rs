//! Scenarios for changing corosync links. The `inventory` playbook generates an inventory from a cluster, and the
//! `links` playbook applies the edits made to that file. The results are verified with corosync's own tools.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::ha::{CREATE_CONTAINER, DEFINE_STORAGES, INSTALL_SENDMAIL_STUB};
use crate::acceptance::interruptions::controller_loss;
use crate::acceptance::play::Play;
use crate::lab::{LINKS, Node};
use crate::stop_at_step;

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "links",
        description: "a cluster's inventory is exported, and links are removed, moved and added without a membership change",
        run: change,
    },
    Scenario {
        name: "links-undone",
        description: "a link that does not connect is refused, or is rolled back without the controller",
        run: rolled_back,
    },
];

/// A cluster together with the inventory that was generated from it.
struct InventoriedCluster<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    nodes: Vec<Node>,
    inventory: String,
}

/// Removes, moves and adds links while HA is active.
pub fn change(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    ctx.sh(nodes[0], &format!("{DEFINE_STORAGES}; {CREATE_CONTAINER}"))?;
    nodes.iter().try_for_each(|node| ctx.sh(*node, INSTALL_SENDMAIL_STUB).map(drop))?;
    ctx.sh(nodes[0], "ha-manager add ct:101 && ha-manager rules add node-affinity near --resources ct:101 --nodes pve1:2,pve2")?;
    ctx.wait_until(nodes[0], "ha-manager status | grep -q 'lrm pve1 (active'")?;
    let cluster = InventoriedCluster::new(ctx, nodes)?;
    ensure!(
        cluster.inventory.contains(r#""nodes": ["pve1:2", "pve2"]"#),
        "the HA rule is missing from the inventory:\n{}",
        cluster.inventory
    );
    for playbook in ["site.yml", "ha.yml", "links.yml"] {
        let preview =
            cluster.play(playbook, &format!("preview-{playbook}"), &[])?.args(["--check"]).succeed()?;
        ensure_eq(&format!("changes predicted by {playbook}"), &Vec::<String>::new(), &preview.changed)?;
    }
    let linkless_inventory = crate::acceptance::formation::link_networks::without_links(ctx)?;
    ensure_refused(
        &ctx.play("links.yml", "bare").inventory(linkless_inventory).run()?,
        &["specifies no links"],
    )?;

    let ring_ids = cluster.ring_ids()?;
    let [first_prefix, second_prefix] = LINKS.map(|link| prefix(&cluster.nodes[0].address(link)));
    let (link0, link1) = (format!("pve_link0={first_prefix}"), format!("pve_link1={second_prefix}"));
    // site.yml takes a link that the inventory omits from the cluster, so that would not be a difference.
    let with_priority = [(" pve_link1=", ",priority=20 pve_link1=")];
    let site_preview = cluster.play("site.yml", "noted", &with_priority)?.args(["--check"]).succeed()?;
    ensure!(site_preview.output.contains("sddc.pve.links"), "site.yml does not refer to the links playbook");
    let without_link1 = [(link1.as_str(), "unused=")];
    let before = ctx.baseline(&cluster.nodes)?;
    let preview =
        cluster.play("links.yml", "preview", &without_link1)?.args(["--check", "--diff"]).succeed()?;
    ensure!(
        preview.output.contains("would be changed: remove link 1"),
        "the preview does not show the change"
    );
    ctx.ensure_unchanged_except(&before, &["/etc/pve/ha/manager_status", "/etc/pve/nodes/"])?;
    cluster.play("links.yml", "remove", &without_link1)?.succeed()?;
    cluster.ensure_links(&[(0, 0)])?;

    // Only one node changes its address, so the temporary link shares two addresses with the old link.
    let (old, new) = (cluster.nodes[2].address(LINKS[0]), format!("{first_prefix}203"));
    ctx.sh(cluster.nodes[2], &format!("ip address add {new}/24 dev vmbr0"))?;
    let (old, new) = (format!("pve_link0={old}"), format!("pve_link0={new}"));
    cluster.play("links.yml", "spare", &[without_link1[0], (&old, &new)])?.succeed()?;
    ctx.sh(cluster.nodes[2], &format!("corosync-cfgtool -s | grep -q '= {first_prefix}203'"))?;

    let (moved, added) = (format!("pve_link0={second_prefix}"), format!("pve_link3={first_prefix}"));
    let swapped =
        [(link0.as_str(), added.as_str()), (&link1, &moved), (" pve_link0", ",priority=20 pve_link0")];
    cluster.play("links.yml", "swapped", &swapped)?.succeed()?;
    cluster.ensure_links(&[(0, 1), (3, 0)])?;
    ctx.sh(cluster.nodes[1], "corosync-cmapctl totem.interface.3.knet_link_priority | grep -q '= 20'")?;
    ensure_eq(
        "changes in the second run",
        &Vec::<String>::new(),
        &cluster.play("links.yml", "again", &swapped)?.succeed()?.changed,
    )?;
    ensure_eq("ring IDs", &ring_ids, &cluster.ring_ids()?)?;
    let disarm_count =
        ctx.sh(cluster.nodes[0], "grep -c '\"disarm_high_availability\"' /var/log/pve-cluster-audit.jsonl")?;
    ensure_eq("number of times HA was disarmed", &"3", &disarm_count.trim())?;
    ctx.wait_until(cluster.nodes[0], "ha-manager status | grep -q 'fencing armed'")?;
    ctx.lab.down(false)
}

/// Verifies that a new link is refused if one node drops its packets. If the probe is skipped, the change must be
/// rolled back even without the controller.
pub fn rolled_back(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let cluster = InventoriedCluster::new(ctx, ctx.formed(3)?)?;
    let (nodes, ring_ids) = (&cluster.nodes, cluster.ring_ids()?);
    let renumbered = [("pve_link1=", "pve_link2=")];
    let rule = "PREROUTING -p udp --dport 5407 -j DROP";
    ctx.sh(nodes[2], &format!("iptables -t mangle -A {rule}"))?;
    let version = ctx.config_version(nodes[0])?;
    ensure_refused(
        &cluster.play("links.yml", "measured", &renumbered)?.run()?,
        &["[ERROR links-pass] link 2: "],
    )?;
    ensure_eq("config_version", &version, &ctx.config_version(nodes[0])?)?;

    let watcher = stop_at_step::watch(nodes[0], "links", 2)?;
    let marker = controller_loss::marker(ctx);
    let play =
        cluster.play("links.yml", "unmeasured", &renumbered)?.args(["-e", "pve_probe=false", "-e", &marker]);
    thread::scope(|threads| {
        threads.spawn(|| play.run());
        watcher.await_paused()?.context("the link operation finished before it could be stopped")?;
        controller_loss::kill(ctx)
    })?;
    stop_at_step::resume(&ctx.lab, nodes[0])?;
    stop_at_step::await_finished(&ctx.lab, nodes[0])?;
    ctx.sh(nodes[2], &format!("iptables -t mangle -D {rule}"))?;
    ensure_eq("config_version", &(version + 2), &ctx.config_version(nodes[2])?)?;
    cluster.ensure_links(&[(0, 0), (1, 1)])?;
    ensure_eq("ring IDs", &ring_ids, &cluster.ring_ids()?)
}

/// Returns an address without its last octet, such as `10.88.0.`.
fn prefix(address: &str) -> String {
    address.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned()
}

impl<'s, 'a> InventoriedCluster<'s, 'a> {
    fn new(ctx: &'s ScenarioContext<'a>, nodes: Vec<Node>) -> Result<Self> {
        let (project, home) = (ctx.project, ctx.dir());
        let play = Play::new(project, "sddc.pve.inventory", home.join("inventory.log")).dir(home.clone());
        play.env("ANSIBLE_COLLECTIONS_PATH", &project.collections().display().to_string())
            .env("ANSIBLE_SSH_COMMON_ARGS", &format!("-F {}", ctx.ssh_config(&home)?.display()))
            .args(["-e", &format!("pve_from={}", nodes[1].address(LINKS[0]))])
            .succeed()?;
        let text = fs::read_to_string(home.join("hosts.ini")).context("no inventory was written")?;
        Ok(Self { ctx, nodes, inventory: text })
    }

    /// Prepares a playbook run against a copy of the inventory with the given replacements.
    fn play(&self, playbook: &str, label: &str, edits: &[(&str, &str)]) -> Result<Play<'a>> {
        let path: PathBuf = self.ctx.dir().join(format!("{label}.ini"));
        fs::write(
            &path,
            edits.iter().fold(self.inventory.clone(), |text, (old, new)| text.replace(old, new)),
        )?;
        let ssh_args = format!("-F {}", self.ctx.dir().join("ssh_config").display());
        Ok(self.ctx.play(playbook, label).inventory(path).env("ANSIBLE_SSH_COMMON_ARGS", &ssh_args))
    }

    /// Returns the ring ID of each node. Every membership change produces a new ring ID.
    fn ring_ids(&self) -> Result<Vec<String>> {
        self.nodes.iter().map(|node| self.ctx.sh(*node, "corosync-quorumtool -s | grep 'Ring ID'")).collect()
    }

    /// Verifies that every member runs exactly these links and reaches both other members on each. A link is given as
    /// its number and the index of its lab network.
    fn ensure_links(&self, links: &[(u8, usize)]) -> Result<()> {
        for node in &self.nodes {
            let link = |(number, network): &(u8, usize)| {
                format!("{number} {} connected connected", node.address(LINKS[*network]))
            };
            let command = r"corosync-cfgtool -s | awk '/^LINK/ {print $3} /addr/ {print $3} /connected/ {print $NF}' | xargs";
            let expected = links.iter().map(link).collect::<Vec<_>>().join(" ");
            ensure_eq(&format!("links of {node}"), &expected.as_str(), &self.ctx.sh(*node, command)?.trim())?;
        }
        Ok(())
    }
}
