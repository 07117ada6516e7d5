//! A cluster is written down by `inventory`, and `links` changes its links as that file is edited. Proven with corosync's own tools.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, ensure};

use super::ha::{CT, MAIL, STORAGE};
use super::play::Play;
use super::scene::{Scene, refused, same};
use crate::lab::{LINKS, Node};
use crate::stop_at_step;

/// A cluster, and the inventory that was written of it.
struct Written<'s, 'a> {
    scene: &'s Scene<'a>,
    nodes: Vec<Node>,
    text: String,
}

/// Under high availability.
pub fn change(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.formed(3)?;
    scene.sh(nodes[0], &format!("{STORAGE}; {CT}"))?;
    nodes.iter().try_for_each(|node| scene.sh(*node, MAIL).map(drop))?;
    scene.sh(nodes[0], "ha-manager add ct:101 && ha-manager rules add node-affinity near --resources ct:101 --nodes pve1:2,pve2")?;
    scene.until(nodes[0], "ha-manager status | grep -q 'lrm pve1 (active'")?;
    let cluster = Written::of(scene, nodes)?;
    ensure!(cluster.text.contains(r#""nodes": ["pve1:2", "pve2"]"#), "no rule in:\n{}", cluster.text);
    for playbook in ["site.yml", "ha.yml", "links.yml"] {
        let preview =
            cluster.play(playbook, &format!("preview-{playbook}"), &[])?.args(["--check"]).succeed()?;
        same(&format!("changes of {playbook}"), &Vec::<String>::new(), &preview.changed)?;
    }
    let bare = super::networks::without_links(scene)?;
    refused(&scene.play("links.yml", "bare").inventory(bare).run()?, &["names no link"])?;

    let ring = cluster.rings()?;
    let [first, second] = LINKS.map(|link| prefix(&cluster.nodes[0].address(link)));
    let (link0, link1) = (format!("pve_link0={first}"), format!("pve_link1={second}"));
    let only_first = [(link1.as_str(), "unused=")];
    let noted = cluster.play("site.yml", "noted", &only_first)?.args(["--check"]).succeed()?;
    ensure!(noted.output.contains("sddc.pve.links"), "site does not name the playbook");
    let before = scene.untouched(&cluster.nodes)?;
    let preview = cluster.play("links.yml", "preview", &only_first)?.args(["--check", "--diff"]).succeed()?;
    ensure!(preview.output.contains("would change: remove link 1"), "the preview lacks the change");
    scene.still_but(&before, &["/etc/pve/ha/manager_status", "/etc/pve/nodes/"])?;
    cluster.play("links.yml", "remove", &only_first)?.succeed()?;
    cluster.runs_with(&[(0, 0)])?;

    // Only one node has another address, so the spare link has two that the old one has.
    let (old, new) = (cluster.nodes[2].address(LINKS[0]), format!("{first}203"));
    scene.sh(cluster.nodes[2], &format!("ip address add {new}/24 dev vmbr0"))?;
    let (old, new) = (format!("pve_link0={old}"), format!("pve_link0={new}"));
    cluster.play("links.yml", "spare", &[only_first[0], (&old, &new)])?.succeed()?;
    scene.sh(cluster.nodes[2], &format!("corosync-cfgtool -s | grep -q '= {first}203'"))?;

    let (moved, added) = (format!("pve_link0={second}"), format!("pve_link3={first}"));
    let swapped =
        [(link0.as_str(), added.as_str()), (&link1, &moved), (" pve_link0", ",priority=20 pve_link0")];
    cluster.play("links.yml", "swapped", &swapped)?.succeed()?;
    cluster.runs_with(&[(0, 1), (3, 0)])?;
    scene.sh(cluster.nodes[1], "corosync-cmapctl totem.interface.3.knet_link_priority | grep -q '= 20'")?;
    same(
        "changes of the second run",
        &Vec::<String>::new(),
        &cluster.play("links.yml", "again", &swapped)?.succeed()?.changed,
    )?;
    same("rings", &ring, &cluster.rings()?)?;
    let trail = scene
        .sh(cluster.nodes[0], "grep -c '\"disarm_high_availability\"' /var/log/pve-cluster-audit.jsonl")?;
    same("times that high availability was disarmed", &"3", &trail.trim())?;
    scene.until(cluster.nodes[0], "ha-manager status | grep -q 'fencing armed'")?;
    scene.lab.down(false)
}

/// A node drops what comes for a new link.
pub fn undone(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let cluster = Written::of(scene, scene.formed(3)?)?;
    let (nodes, ring) = (&cluster.nodes, cluster.rings()?);
    let renumbered = [("pve_link1=", "pve_link2=")];
    let rule = "PREROUTING -p udp --dport 5407 -j DROP";
    scene.sh(nodes[2], &format!("iptables -t mangle -A {rule}"))?;
    let version = scene.config_version(nodes[0])?;
    refused(&cluster.play("links.yml", "measured", &renumbered)?.run()?, &["link 2"])?;
    same("config_version", &version, &scene.config_version(nodes[0])?)?;

    let ahead = stop_at_step::ahead(nodes[0], "links", 2)?;
    let mark = format!("controller={}", scene.dir().display());
    let play =
        cluster.play("links.yml", "unmeasured", &renumbered)?.args(["-e", "pve_probe=false", "-e", &mark]);
    thread::scope(|threads| {
        threads.spawn(|| play.run());
        ahead.struck()?.context("the links did not change")?;
        super::killed::kill_controller(nodes, &mark)
    })?;
    stop_at_step::go_on(&scene.lab, nodes[0])?;
    stop_at_step::await_ended(&scene.lab, nodes[0])?;
    scene.sh(nodes[2], &format!("iptables -t mangle -D {rule}"))?;
    same("config_version", &(version + 2), &scene.config_version(nodes[2])?)?;
    cluster.runs_with(&[(0, 0), (1, 1)])?;
    same("rings", &ring, &cluster.rings()?)
}

/// `10.88.0.` of an address.
fn prefix(address: &str) -> String {
    address.trim_end_matches(|letter: char| letter.is_ascii_digit()).to_owned()
}

impl<'s, 'a> Written<'s, 'a> {
    fn of(scene: &'s Scene<'a>, nodes: Vec<Node>) -> Result<Self> {
        let (project, home) = (scene.project, scene.dir());
        let play = Play::new(project, "sddc.pve.inventory", home.join("inventory.log")).dir(home.clone());
        play.env("ANSIBLE_COLLECTIONS_PATH", &project.collections().display().to_string())
            .env("ANSIBLE_SSH_COMMON_ARGS", &format!("-F {}", scene.ssh_config(&home)?.display()))
            .args(["-e", &format!("pve_from={}", nodes[1].address(LINKS[0]))])
            .succeed()?;
        let text = fs::read_to_string(home.join("hosts.ini")).context("no inventory is written")?;
        Ok(Self { scene, nodes, text })
    }

    /// Over the inventory with these words replaced.
    fn play(&self, playbook: &str, label: &str, edits: &[(&str, &str)]) -> Result<Play<'a>> {
        let path: PathBuf = self.scene.dir().join(format!("{label}.ini"));
        fs::write(&path, edits.iter().fold(self.text.clone(), |text, (old, new)| text.replace(old, new)))?;
        let config = format!("-F {}", self.scene.dir().join("ssh_config").display());
        Ok(self.scene.play(playbook, label).inventory(path).env("ANSIBLE_SSH_COMMON_ARGS", &config))
    }

    /// Each change of the membership makes a new one.
    fn rings(&self) -> Result<Vec<String>> {
        self.nodes
            .iter()
            .map(|node| self.scene.sh(*node, "corosync-quorumtool -s | grep 'Ring ID'"))
            .collect()
    }

    /// Every member runs these links and no others, each in the lab's network of that index, and reaches both others on each.
    fn runs_with(&self, links: &[(u8, usize)]) -> Result<()> {
        for node in &self.nodes {
            let link = |(number, network): &(u8, usize)| {
                format!("{number} {} connected connected", node.address(LINKS[*network]))
            };
            let line = r"corosync-cfgtool -s | awk '/^LINK/ {print $3} /addr/ {print $3} /connected/ {print $NF}' | xargs";
            let wanted = Vec::from_iter(links.iter().map(link)).join(" ");
            same(&format!("links of {node}"), &wanted.as_str(), &self.scene.sh(*node, line)?.trim())?;
        }
        Ok(())
    }
}
