//! Forms a cluster from standalone nodes that have guests, and verifies that the guests keep running.

use anyhow::{Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::lab::Node;

const WITH_GUESTS: [&str; 2] = ["-e", "pve_join_with_guests=pve2,pve3"];

/// Creates a container with this ID on a local storage of the node, with a snapshot, firewall rules and a backup job.
pub(crate) fn create_guest(ctx: &ScenarioContext<'_>, node: Node, vmid: u32, storage: &str) -> Result<()> {
    let script = format!(
        "set -e; cd /etc/pve; mkdir -p firewall; rm -f local/lxc/* firewall/[0-9]*.fw
         printf 'dir: local\\n\\tpath /var/lib/vz\\n\\ndir: {storage}\\n\\tpath /srv/{node}\\n' >storage.cfg
         printf 'vzdump: nightly\\n\\tall 1\\n\\tschedule 02:00\\n' >jobs.cfg
         printf 'rootfs: {storage}:{vmid}/a.raw\\n\\n[before]\\nrootfs: {storage}:{vmid}/a.raw\\n' >local/lxc/{vmid}.conf
         printf '[RULES]\\nIN SSH(ACCEPT)\\n' >firewall/{vmid}.fw"
    );
    ctx.sh(node, &script).map(drop)
}

pub fn join(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    create_guest(ctx, nodes[0], 101, "one")?;
    create_guest(ctx, nodes[1], 102, "two")?;
    create_guest(ctx, nodes[2], 102, "one")?;
    let before = ctx.baseline(&nodes)?;
    ensure_refused(&ctx.play("site.yml", "not-requested").run()?, &["-e pve_join_with_guests=pve2"])?;
    let run = ctx.play("site.yml", "collides").args(WITH_GUESTS).run()?;
    ensure_refused(
        &run,
        &["guest 102 is in use on pve2", "storage one is defined differently in the cluster"],
    )?;
    ctx.ensure_unchanged(&before)?;

    create_guest(ctx, nodes[2], 103, "three")?;
    ctx.sh(nodes[2], "echo kept >/etc/pve/local/notes.txt")?;
    let guest_state = |index: usize| {
        let vmid = 101 + index;
        ctx.sh(
            nodes[index],
            &format!("pct status {vmid}; cat /etc/pve/local/lxc/{vmid}.conf /etc/pve/firewall/{vmid}.fw"),
        )
    };
    (0..3).try_for_each(|index| ctx.sh(nodes[index], &format!("pct start {}", 101 + index)).map(drop))?;
    let (guests, before) = ([guest_state(1)?, guest_state(2)?], ctx.baseline(&nodes)?);
    let preview =
        ctx.play("site.yml", "preview").args(WITH_GUESTS).args(["--check", "--diff"]).succeed()?.output;
    for fragment in [
        "pve3 imports into the cluster: guests 103; storages local, three; backup jobs nightly",
        "+vzdump: nightly-pve2",
        "/etc/pve/nodes/pve3/notes.txt",
    ] {
        ensure!(preview.contains(fragment), "the preview does not contain {fragment:?}");
    }
    ctx.ensure_unchanged(&before)?;

    ctx.site("join", &WITH_GUESTS)?;
    ctx.await_healthy(&nodes)?;
    ensure_eq("state and configuration of the guests", &guests, &[guest_state(1)?, guest_state(2)?])?;
    let restricted =
        ctx.sh(nodes[0], "grep -h 'node' /etc/pve/storage.cfg /etc/pve/jobs.cfg | sort | xargs")?;
    ensure_eq("restrictions", &"node pve2 node pve3 nodes pve2 nodes pve3", &restricted.trim())?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &ctx.site("again", &WITH_GUESTS)?.changed)
}
