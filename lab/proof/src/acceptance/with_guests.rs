//! Lone nodes that have guests become one cluster, and the guests keep running.

use anyhow::{Result, ensure};

use super::scene::{Scene, refused, same};
use crate::lab::Node;

const ALONG: [&str; 2] = ["-e", "pve_join_with_guests=pve2,pve3"];

/// A container of that id on a storage of the node's own, with a snapshot, rules and a backup job.
fn guest(scene: &Scene<'_>, node: Node, vmid: u32, storage: &str) -> Result<()> {
    let lines = format!(
        "set -e; cd /etc/pve; mkdir -p firewall; rm -f local/lxc/* firewall/[0-9]*.fw
         printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: {storage}\\n\\tpath /srv/{node}\\n' >storage.cfg
         printf 'vzdump: nightly\\n\\tall 1\\n\\tschedule 02:00\\n' >jobs.cfg
         printf 'rootfs: {storage}:{vmid}/a.raw\\n\\n[before]\\nrootfs: {storage}:{vmid}/a.raw\\n' >local/lxc/{vmid}.conf
         printf '[RULES]\\nIN SSH(ACCEPT)\\n' >firewall/{vmid}.fw"
    );
    scene.sh(node, &lines).map(drop)
}

pub fn join(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.fresh(3)?;
    guest(scene, nodes[0], 101, "one")?;
    guest(scene, nodes[1], 102, "two")?;
    guest(scene, nodes[2], 102, "one")?;
    let before = scene.untouched(&nodes)?;
    refused(&scene.play("site.yml", "unasked").run()?, &["-e pve_join_with_guests=pve2"])?;
    let run = scene.play("site.yml", "collides").args(ALONG).run()?;
    refused(&run, &["guest 102 is in use on pve2", "storage one is defined differently in the cluster"])?;
    scene.still(&before)?;

    guest(scene, nodes[2], 103, "three")?;
    scene.sh(nodes[2], "echo kept >/etc/pve/local/notes.txt")?;
    let own = |index: usize| {
        let vmid = 101 + index;
        scene.sh(
            nodes[index],
            &format!("pct status {vmid}; cat /etc/pve/local/lxc/{vmid}.conf /etc/pve/firewall/{vmid}.fw"),
        )
    };
    (0..3).try_for_each(|index| scene.sh(nodes[index], &format!("pct start {}", 101 + index)).map(drop))?;
    let (guests, before) = ([own(1)?, own(2)?], scene.untouched(&nodes)?);
    let preview = scene.play("site.yml", "preview").args(ALONG).args(["--check", "--diff"]).succeed()?.output;
    for words in [
        "pve3 takes along: guests 103; storages local, three; backup jobs nightly",
        "+vzdump: nightly-pve2",
        "/etc/pve/nodes/pve3/notes.txt",
    ] {
        ensure!(preview.contains(words), "the preview lacks {words:?}");
    }
    scene.still(&before)?;

    scene.site("join", &ALONG)?;
    scene.healthy(&nodes)?;
    same("the guests", &guests, &[own(1)?, own(2)?])?;
    let restricted =
        scene.sh(nodes[0], "grep -h 'node' /etc/pve/storage.cfg /etc/pve/jobs.cfg | sort | xargs")?;
    same("restrictions", &"node pve2 node pve3 nodes pve2 nodes pve3", &restricted.trim())?;
    same("changes of the second run", &Vec::<String>::new(), &scene.site("again", &ALONG)?.changed)
}
