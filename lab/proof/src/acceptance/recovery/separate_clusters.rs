//! Stages several clusters with the same name. `recover`, `check` and `site` must report the same diagnosis, and its
//! advice must lead to one cluster that still has the guest.

use anyhow::{Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::recovery::advice::take_step;
use crate::acceptance::recovery::recover::diagnose;
use crate::acceptance::recovery::stuck_states::create_manually;
use crate::lab::Node;

const AUTHORITY: &str = "cat /etc/pve/pve-root-ca.pem";

pub fn run(ctx: &ScenarioContext<'_>) -> Result<()> {
    let pair = ctx.formed(2)?;
    ctx.lab.up(3)?;
    let nodes = Node::first(3);
    let third = nodes[2];
    create_manually(ctx, third)?;
    let authority = ctx.sh(third, AUTHORITY)?;
    ctx.sh(third, "echo memory: 512 >/etc/pve/qemu-server/103.conf")?;

    ctx.sh(pair[1], "echo memory: 512 >/etc/pve/qemu-server/102.conf")?;
    ensure_all_report(
        ctx,
        "both",
        &["pve1+pve2 (1 guest), pve3 (1 guest)", "more than one of them has guests"],
    )?;
    ctx.sh(pair[1], "rm /etc/pve/qemu-server/102.conf")?;
    println!("  both clusters have guests: nothing is advised");

    let command = "sddc.pve.reset --limit pve1,pve2 -e pve_reset_confirm=sddc-cluster";
    ensure_all_report(
        ctx,
        "one",
        &["pve1+pve2 (no guests), pve3 (1 guest)", "keep the cluster of pve3", command],
    )?;
    take_step(ctx, &diagnose(ctx, "advice", &nodes)?, "cluster [separate-clusters]", command)?;
    ctx.site("join", &[])?;
    ctx.await_healthy(&nodes)?;
    ensure_eq("the CA", &authority, &ctx.sh(pair[0], AUTHORITY)?)?;
    ctx.sh(pair[0], "test -e /etc/pve/nodes/pve3/qemu-server/103.conf")?;
    println!(
        "  one cluster has a guest: the other was dissolved with the printed command, and its nodes joined"
    );
    Ok(())
}

fn ensure_all_report(ctx: &ScenarioContext<'_>, label: &str, fragments: &[&str]) -> Result<()> {
    for playbook in ["recover", "check", "site"] {
        let run = ctx.play(&format!("{playbook}.yml"), &format!("{playbook}-{label}")).run()?;
        // The playbooks wrap their lines differently.
        let words: Vec<&str> = run.output.split_whitespace().collect();
        let text = words.join(" ");
        for fragment in fragments {
            ensure!(text.contains(fragment), "{playbook} does not report {fragment:?}: {}", run.output);
        }
        for wrong_advice in ["sddc.pve.remove", "sddc.pve.rejoin", "systemctl"] {
            ensure!(!text.contains(wrong_advice), "{playbook} advises {wrong_advice}: {}", run.output);
        }
    }
    Ok(())
}
