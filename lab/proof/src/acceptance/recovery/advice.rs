//! Tests the advice of recover.yml by following it. Each case breaks the cluster, and then only takes the steps that the
//! playbook prints, until it finds no more problems. `recover.rs` and `stuck_states.rs` cover the other diagnoses.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::play::Run;
use crate::independent_check;
use crate::lab::{LINKS, Node};

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "advice",
        description: "following the advice of recover.yml repairs members that were changed by hand",
        run: members,
    },
    Scenario {
        name: "advice-links",
        description: "following the advice of recover.yml reconnects members whose only link has failed or was edited",
        run: links,
    },
    Scenario {
        name: "advice-separated",
        description: "following the advice of recover.yml brings back three of four members that were separated by hand",
        run: separated,
    },
];

const APPLY: &str = "sddc.pve.recover -e pve_recover=apply";
/// Makes a member's /etc/pve independent of the cluster, and leaves its corosync running.
const SEPARATE_HALF: &str = "systemctl stop pve-cluster; pmxcfs -l; rm /etc/pve/corosync.conf; killall pmxcfs; \
     while pgrep -x pmxcfs; do sleep 0.1; done; systemctl start pve-cluster";

/// A cluster and the inventory with which the playbooks are run.
struct Advised<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    inventory: PathBuf,
}

fn members(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let (first, last) = (nodes[0], nodes[2]);
    let cluster = Advised { ctx, inventory: ctx.project.lab_inventory() };

    let tool = "$(command -v corosync-cfgtool)";
    ctx.sh(last, &format!("printf '#!/bin/sh\\nsleep 600\\n' >/root/hang; chmod +x /root/hang; mount --bind /root/hang {tool}"))?;
    let run = cluster.diagnose("busy")?;
    ctx.sh(last, &format!("umount --lazy {tool}"))?;
    take_step(ctx, &run, "pve3 [not-known]", "sddc.pve.recover")?;

    let run = ctx.play("recover.yml", "other").args(["-e", "cluster_name=other"]).succeed()?;
    ensure!(
        run.output.contains("pve1 [other-cluster]") && run.output.contains("correct cluster_name"),
        "{}",
        run.output
    );

    ctx.sh(last, "systemctl stop corosync; rm /etc/corosync/authkey")?;
    cluster.follow("key", &[("pve3 [authkey-differs]", "scp -p /etc/corosync/authkey")], &nodes, 2)?;

    ctx.sh(last, "systemctl mask --now pvestatd")?;
    cluster.follow(
        "masked",
        &[("pve3 [service-down]", "systemctl unmask"), ("pve3 [service-down]", APPLY)],
        &nodes,
        2,
    )?;

    let edit_local_file = "perl -pi -e 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/corosync/corosync.conf";
    let reload = "corosync-cfgtool -R";
    ctx.sh(last, &format!("{edit_local_file}; {reload}"))?;
    cluster.follow("one-newer", &[("pve3 [newer-configuration]", "cp /etc/pve/corosync.conf")], &nodes, 2)?;
    nodes.iter().try_for_each(|node| ctx.sh(*node, edit_local_file).map(drop))?;
    ctx.sh(first, reload)?;
    cluster.follow("all-newer", &[("[newer-configuration]", APPLY)], &nodes, 2)?;

    edit_conf(ctx, &nodes, &format!("s/{}$/{}/", last.address(LINKS[1]), LINKS[1].address(33)))?;
    cluster.follow("rejected", &[("cluster [stale-addresses]", "sddc.pve.links")], &nodes, 2)?;
    edit_conf(ctx, &nodes, r"s/(ring._addr: .*)\.13$/$1.33/")?;
    ctx.sh(last, "systemctl restart corosync")?;
    await_members(ctx, first, 2)?;
    let revert = ("pve1 [stale-addresses]", "/etc/pve/corosync.conf.new");
    cluster.follow("mistyped", &[revert, ("pve3 [older-configuration]", APPLY)], &nodes, 2)?;
    edit_conf(ctx, &nodes, &format!("s/ring0_addr: .*/ring0_addr: {}/", last.address(LINKS[0])))?;
    take_step(
        ctx,
        &cluster.diagnose("duplicate")?,
        "cluster [broken-configuration]",
        "/etc/pve/corosync.conf.new",
    )?;
    cluster.follow("distinct", &[], &nodes, 2)?;

    let block = |flag: &str| format!("iptables -t mangle {flag} PREROUTING -p udp --dport 5405:5406 -j DROP");
    ctx.sh(last, &block("-A"))?;
    await_members(ctx, first, 2)?;
    await_members(ctx, last, 1)?;
    ctx.wait_until(last, "pvecm expected 1 && stat -c %a /etc/pve/corosync.conf | grep -x 640")?;
    take_step(ctx, &cluster.diagnose("split")?, "cluster [two-quorate-parts]", "systemctl restart corosync")?;
    ensure!(cluster.diagnose("cut-off")?.output.contains("pve3 [cut-off]"), "the partition is not reported");
    ctx.sh(last, &block("-D"))?;
    cluster.follow("repaired", &[], &nodes, 2)?;

    let rename = "hostname other && echo other >/etc/hostname && sed s/pve3/other/g /etc/hosts >/root/hosts && cat /root/hosts >/etc/hosts";
    ctx.sh(last, rename)?;
    let renamed = cluster.edited("renamed", |line| line.replacen("pve3 ", "other ", 1))?;
    take_step(ctx, &renamed.diagnose("renamed")?, "other [renamed]", "hostname pve3")?;
    cluster.follow("named", &[], &nodes, 2)?;

    ctx.sh(
        last,
        &format!("printf 'memory: 64\\n' >/etc/pve/nodes/pve3/qemu-server/109.conf; {SEPARATE_HALF}"),
    )?;
    take_step(ctx, &cluster.diagnose("voting")?, "pve3 [half-member]", "systemctl stop corosync")?;
    await_members(ctx, first, 2)?;
    let remove = " sddc.pve.remove -e pve_remove=pve3 -e pve_leave_guests=109";
    let steps = [
        ("pve3 [half-member]", remove),
        ("not in the cluster: pve3", "sddc.pve.site -e pve_join_with_guests=pve3"),
    ];
    cluster.follow("half", &steps, &nodes, 2)?;
    ctx.sh(first, "test -e /etc/pve/nodes/pve3/qemu-server/109.conf")?;

    corosync_only(&cluster, &nodes)?;
    ctx.lab.down(false)
}

/// The third voter runs nothing but corosync, and is not in the inventory.
fn corosync_only(cluster: &Advised<'_, '_>, nodes: &[Node]) -> Result<()> {
    let ctx = cluster.ctx;
    ctx.sh(nodes[2], "systemctl mask --now pve-cluster")?;
    ctx.sh(nodes[0], "rm -r /etc/pve/nodes/pve3")?;
    ctx.lab.up(4)?;
    let cluster = cluster.edited("without-voter", |line| {
        if line.starts_with("pve3 ") { String::new() } else { line.to_owned() }
    })?;
    let version = ctx.config_version(nodes[0])?;
    let run = ctx.play("site.yml", "join").inventory(cluster.inventory.clone()).run()?;
    ensure_refused(&run, &["[votes-without-pmxcfs] pve3"])?;
    ensure_eq("config_version", &version, &ctx.config_version(nodes[0])?)?;
    take_step(ctx, &cluster.diagnose("voter")?, "pve3 [corosync-only]", "systemctl disable --now corosync")?;
    await_members(ctx, nodes[0], 2)?;
    let steps = [
        ("pve3 [unknown-node]", "sddc.pve.remove -e pve_remove=pve3"),
        ("not in the cluster: pve4", "sddc.pve.site"),
    ];
    cluster.follow("voter", &steps, &[nodes[0], nodes[1], Node::first(4)[3]], 2)
}

/// The remaining member and any one of the separated nodes have no majority, so all must be separated before the first is removed.
fn separated(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(4)?;
    let cluster = Advised { ctx, inventory: ctx.project.lab_inventory() };
    for node in &nodes[1..] {
        ctx.sh(*node, &format!("systemctl stop corosync; rm /etc/corosync/corosync.conf; {SEPARATE_HALF}"))?;
    }
    await_members(ctx, nodes[0], 1)?;
    ctx.wait_until(nodes[0], "pvecm expected 1 && stat -c %a /etc/pve/corosync.conf | grep -x 640")?;

    let version = ctx.config_version(nodes[0])?;
    let args = ["-e", "pve_rejoin=pve2,pve3,pve4", "--check", "--diff"];
    let preview = ctx.play("rejoin.yml", "preview").args(args).succeed()?.output;
    for expected in ["lowered to 1 again", "pve2, pve3, pve4 would join again", "the join cannot be checked"]
    {
        ensure!(preview.contains(expected), "the preview lacks {expected:?}");
    }
    ensure_eq("config_version", &version, &ctx.config_version(nodes[0])?)?;
    let step = ("pve2 [half-member]", "sddc.pve.rejoin -e pve_rejoin=pve2,pve3,pve4");
    cluster.follow("separated", &[step], &nodes, 2)?;
    ctx.lab.down(false)
}

fn links(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    let (first, second) = (nodes[0], nodes[1]);
    let cluster =
        Advised { ctx, inventory: crate::acceptance::formation::link_networks::without_links(ctx)? };
    let guest = "/etc/pve/nodes/pve1/qemu-server/109.conf";
    ctx.sh(first, &format!("echo key >/etc/corosync/authkey; echo 'memory: 64' >{guest}"))?;
    let reset = " sddc.pve.reset -e pve_reset_confirm=sddc-cluster -e pve_reset_guests=109";
    take_step(ctx, &cluster.diagnose("leftovers")?, "pve1 [remnants]", reset)?;
    ctx.sh(first, &format!("test -e {guest} -a ! -e /etc/corosync/authkey"))?;

    let private_link = format!("{{pve_links: {{0: {}}}}}", LINKS[1].subnet());
    ctx.play("site.yml", "form")
        .inventory(cluster.inventory.clone())
        .args(["-e", &private_link])
        .args(QUICK_ARGS)
        .succeed()?;

    let (old, new) = (second.address(LINKS[1]), LINKS[1].address(32));
    let device = LINKS[1].nic();
    edit_conf(ctx, &nodes, &format!("s/{old}$/{new}/"))?;
    ctx.sh(second, &format!("ip address del {old}/24 dev {device} && ip address add {new}/24 dev {device} && systemctl restart corosync"))?;
    await_members(ctx, first, 1)?;
    cluster.follow("edited", &[("pve1 [stale-addresses]", APPLY)], &nodes, 1)?;

    let (old, device) = (second.address(LINKS[0]), "vmbr0");
    let temporary = LINKS[0].address(42);
    ctx.sh(second, &format!("ip address add {temporary}/24 dev {device}"))?;
    let moved = cluster.edited("moved", |line| {
        if line.starts_with("pve2 ") { format!("{line} pve_address={temporary}") } else { line.to_owned() }
    })?;
    ctx.play("site.yml", "move").inventory(moved.inventory).args(QUICK_ARGS).succeed()?;
    ctx.sh(first, &format!("grep {temporary} /etc/pve/.members"))?;
    ctx.sh(first, &format!("openssl verify -CAfile /etc/pve/pve-root-ca.pem -verify_ip {temporary} /etc/pve/nodes/pve2/pve-ssl.pem"))?;
    // The address is changed back by hand, without a restart of pve-cluster.
    let edit_hosts =
        format!("sed 's/^{temporary}\\b/{old}/' /etc/hosts >/root/hosts && cat /root/hosts >/etc/hosts");
    ctx.sh(second, &format!("ip address del {temporary}/24 dev {device} && {edit_hosts}"))?;
    cluster.follow("announced", &[("pve2 [old-address]", APPLY)], &nodes, 1)?;

    ctx.lab.unplug(second, Some(LINKS[1]))?;
    nodes.iter().try_for_each(|node| await_members(ctx, *node, 1))?;
    let run = cluster.diagnose("dead-link")?;
    ensure!(!run.output.contains("pve_gone"), "a running node is offered as lost: {}", run.output);
    ensure!(run.output.contains("sddc.pve.links -e '{pve_links: {1: "), "no link is offered: {}", run.output);
    ctx.wait_until(first, "pvecm expected 1 && stat -c %a /etc/pve/corosync.conf | grep -x 640")?;
    let run = cluster.diagnose("forced")?;
    ensure!(
        run.output.contains("cluster [forced-quorum]"),
        "the forced quorum is not reported: {}",
        run.output
    );
    take_step(ctx, &run, "pve2 [cut-off]", "sddc.pve.links -e '{pve_links: {1: ")?;
    ctx.wait_until(first, "touch /etc/pve/written")?;
    ctx.lab.plug_in(second, Some(LINKS[1]))?;
    cluster.follow("reconnected", &[], &nodes, 2)?;
    ctx.lab.down(false)
}

/// Edits the cluster's corosync.conf with a Perl expression, and waits until every node has received the new file.
fn edit_conf(ctx: &ScenarioContext<'_>, nodes: &[Node], edit: &str) -> Result<()> {
    let (version, file) = (ctx.config_version(nodes[0])? + 1, "/etc/pve/corosync.conf");
    let script = format!("{edit}; s/(?<=config_version: )[0-9]+/{version}/");
    ctx.sh(nodes[0], &format!("perl -pe '{script}' {file} >{file}.new && mv {file}.new {file}"))?;
    let has_arrived = format!("grep -q 'config_version: {version}$' /etc/corosync/corosync.conf");
    nodes.iter().try_for_each(|node| ctx.wait_until(*node, &has_arrived))
}

impl<'s, 'a> Advised<'s, 'a> {
    /// Returns the same cluster with an edited copy of the inventory.
    fn edited(&self, name: &str, edit: impl Fn(&str) -> String) -> Result<Advised<'s, 'a>> {
        let (text, inventory) =
            (fs::read_to_string(&self.inventory)?, self.ctx.dir().join(format!("{name}.ini")));
        fs::write(&inventory, text.lines().map(|line| edit(line) + "\n").collect::<String>())?;
        Ok(Advised { ctx: self.ctx, inventory })
    }

    fn diagnose(&self, label: &str) -> Result<Run> {
        self.ctx.play("recover.yml", label).inventory(self.inventory.clone()).succeed()
    }

    /// Takes each step, given as the problem and a part of its command. Then verifies that the nodes form a cluster
    /// with this number of links, and that no advice is left.
    fn follow(&self, label: &str, steps: &[(&str, &str)], nodes: &[Node], link_count: u8) -> Result<()> {
        for (index, (problem, command)) in steps.iter().enumerate() {
            take_step(self.ctx, &self.diagnose(&format!("{label}-{index}"))?, problem, command)?;
        }
        independent_check::await_healthy(&self.ctx.lab, nodes, link_count)?;
        let output = self.diagnose(&format!("{label}-end"))?.output;
        ensure!(output.contains("No problems were found") && !output.contains(", run:"), "{label}: {output}");
        println!("  {label}: healthy after {} step(s)", steps.len());
        Ok(())
    }
}

/// Runs the first command of the last report in `run`, which must belong to `problem` and contain `expected`.
pub(crate) fn take_step(ctx: &ScenarioContext<'_>, run: &Run, problem: &str, expected: &str) -> Result<()> {
    let report = run.output.rsplit("\nNODE  ").next().unwrap_or_default();
    let lines: Vec<_> = report.lines().collect();
    let index = lines.iter().position(|line| line.starts_with("    on ") && line.ends_with(", run:"));
    let index = index.with_context(|| format!("the report has no command: {report}"))?;
    let heading = lines[..index].iter().rfind(|line| !line.starts_with(' ')).copied().unwrap_or_default();
    let (place, command) = (&lines[index][7..lines[index].len() - 6], lines[index + 1].trim());
    ensure!(
        heading.contains(problem) && command.contains(expected),
        "expected {problem} and {expected}: {report}"
    );
    if place != "the controller" {
        // A renamed node is known to the lab by its original name, which is that of the last node.
        let running = crate::lab::Lab::running()?;
        let node = running
            .iter()
            .find(|node| node.name() == place)
            .or(running.iter().max())
            .context("no node is running")?;
        return ctx.sh(*node, command).map(drop);
    }
    // Single quotes are the only shell syntax in these commands.
    let words = command.split('\'').enumerate().flat_map(|(index, part)| match index % 2 {
        0 => part.split_whitespace().collect::<Vec<_>>(),
        _ => vec![part],
    });
    let words: Vec<_> = words.collect();
    let ["ansible-playbook", "-i", inventory, playbook, args @ ..] = &words[..] else {
        bail!("cannot run {command}")
    };
    let playbook = playbook.trim_start_matches("sddc.pve.");
    let play =
        ctx.play(&format!("{playbook}.yml"), &format!("advised-{playbook}-{}", run.elapsed.as_millis()));
    play.inventory(Path::new(inventory).to_owned()).args(args.iter().copied()).succeed().map(drop)
}
