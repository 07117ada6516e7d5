//! Tests the HTML report. It must be written regardless of how the nodes respond, its figures must agree with corosync
//! and openssl, and markup from a hostile node or inventory must be shown as plain text.

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::lab::Node;
use xtask::report::check_legible;

const SCRIPT: &str = "<script>document.title=1</script>";
const ESCAPED: &str = "&lt;script&gt;document.title=1&lt;/script&gt;";

/// Generates the report for standalone nodes, a healthy cluster, hostile input, a cluster with one node powered off,
/// and a cluster without quorum.
pub fn every_cluster_state(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    standalone(ctx, &nodes)?;
    ctx.form(&nodes)?;
    let before = ctx.baseline(&nodes)?;
    let healthy = generate(ctx, "healthy", &[])?;
    ctx.ensure_unchanged_except(&before, &["/etc/pve/priv/sddc-pve-seen"])?;
    ensure_contains(&healthy, &["<strong>Healthy</strong>", "Every cluster check passed on every node"])?;
    verify_figures(ctx, &nodes, &healthy)?;

    hostile_input(ctx, &nodes)?;
    storage_and_scheduler(ctx, &nodes)?;

    ctx.lab.kill(nodes[2])?;
    crate::acceptance::formation::cluster_formation::await_members(ctx, nodes[0], 2)?;
    let degraded = generate(ctx, "degraded", &[])?;
    ensure_contains(
        &degraded,
        &["<strong>Needs attention</strong>", "1 of 3 nodes does not respond", "members-complete"],
    )?;
    ensure_contains(
        &degraded,
        &[">2 of 3</span>", "2 present ≥ 2 needed: losing one more vote means losing quorum"],
    )?;
    ensure!(degraded.contains(">down</span>"), "the report shows no path as down");

    ctx.lab.kill(nodes[1])?;
    ctx.wait_until(nodes[0], "corosync-quorumtool -s | grep 'Quorate:.*No'")?;
    let without_quorum = generate(ctx, "no-quorum", &[])?;
    ensure_contains(
        &without_quorum,
        &["<strong>No quorum</strong>", "1 present &lt; 2 needed: 1 vote is missing"],
    )?;
    ctx.wait_until(nodes[0], "pvecm expected 1 && touch /etc/pve/forced && rm /etc/pve/forced")?;
    let accepted = ["-e", "pve_ignore_checks=node-off:pve2,node-off:pve3"];
    ensure_failed(&ctx.play("check.yml", "forced").args(accepted).run()?, &["the quorum is forced"])?;

    ctx.lab.kill(nodes[0])?;
    let unreachable = generate(ctx, "unreachable", &[])?;
    ensure_contains(&unreachable, &["<strong>No node responded</strong>", ">0 of 3</span>"])?;
    for node in &nodes {
        ctx.lab.start(*node)?;
    }
    ctx.await_healthy(&nodes)
}

/// Verifies that an unusable storage and a stopped scheduler fail `check`, and that `site` only warns about them.
fn storage_and_scheduler(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let storage = r"\ndir: usb\n\tpath /mnt/usb\n\tis_mountpoint 1\n\tnodes pve2\n";
    ctx.sh(nodes[1], &format!("printf '{storage}' >>/etc/pve/storage.cfg && systemctl stop pvescheduler"))?;
    let problems = ["storage usb is not usable", "pvescheduler is not running"];
    ensure_failed(&ctx.play("check.yml", "unusable").run()?, &problems)?;
    ensure_contains(&ctx.play("site.yml", "unusable-site").succeed()?.output, &problems)?;
    let repair =
        "! systemctl is-active pvescheduler && systemctl enable --now pvescheduler && pvesm remove usb";
    ctx.sh(nodes[1], repair)?;
    ctx.play("check.yml", "usable").succeed().map(drop)
}

/// Verifies that standalone nodes report no links unless the probe is enabled, and that the probe leaves no responder
/// behind.
fn standalone(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let before = ctx.baseline(nodes)?;
    let unprobed = generate(ctx, "fresh", &[])?;
    ensure_contains(&unprobed, &["No node reports a link to another node"])?;
    let probed = generate(ctx, "fresh-probed", &["-e", "pve_report_probe=true"])?;
    ensure_contains(&probed, &["measured by <code>pve_link_probe</code>", "% lost, MTU 1500"])?;
    ensure_eq("measured paths", &12, &probed.matches("lost, MTU 1500</small>").count())?;
    ctx.ensure_unchanged_except(&before, &["/root/.ansible"])?;
    for node in nodes {
        let sockets = ctx.sh(*node, "ss --no-header -ulpn 'sport >= 5405 and sport <= 5412'")?;
        ensure!(sockets.is_empty(), "{node} is still listening: {sockets}");
    }
    Ok(())
}

/// Runs report.yml, which never fails because of its findings, and returns the report. The file must be readable only
/// by its owner.
fn generate(ctx: &ScenarioContext<'_>, label: &str, args: &[&str]) -> Result<String> {
    use std::os::unix::fs::PermissionsExt;
    let file = ctx.dir().join(format!("{label}.html"));
    let file_arg = format!("pve_report_file={}", file.display());
    let run = ctx.play("report.yml", label).args(["-e", &file_arg]).args(args.iter().copied()).succeed()?;
    println!("  {label}: {:.1} s", run.elapsed.as_secs_f32());
    let mode = fs::metadata(&file)
        .with_context(|| format!("{} was not written", file.display()))?
        .permissions()
        .mode();
    ensure_eq("file mode of the report", &0o600, &(mode & 0o777))?;
    check_legible(ctx.project, ctx.dir().join(format!("{label}-pictures")), &file)?;
    Ok(fs::read_to_string(&file)?)
}

fn ensure_contains(report: &str, fragments: &[&str]) -> Result<()> {
    for fragment in fragments {
        ensure!(report.contains(fragment), "the report does not contain {fragment:?}");
    }
    Ok(())
}

/// Compares the report with independent sources: votes, config version, certificate expiry, paths with their round-trip
/// times, and operations.
fn verify_figures(ctx: &ScenarioContext<'_>, nodes: &[Node], report: &str) -> Result<()> {
    let version = format!("corosync.conf version {}", ctx.config_version(nodes[0])?);
    ensure_contains(
        report,
        &[&version, "⌊3 ÷ 2⌋ + 1 = 2", "3 present ≥ 2 needed: 1 more vote can be lost", ">12 of 12</span>"],
    )?;
    for node in nodes {
        let print_days_left = "end=$(openssl x509 -noout -enddate -in /etc/pve/nodes/$(hostname)/pve-ssl.pem | cut -d= -f2); \
                    echo $((($(date -d \"$end\" +%s) - $(date +%s)) / 86400))";
        let days: i64 = ctx
            .sh(*node, print_days_left)?
            .trim()
            .parse()
            .context("cannot parse the days until the certificate expires")?;
        let row = format!("{node}<small>pve-ssl.pem</small></th>\n<td class=\"number\">");
        let reported = report.split_once(&row).and_then(|(_, rest)| rest.split_once(" days"));
        let reported: i64 =
            reported.context("the report does not show when the certificate expires")?.0.parse()?;
        ensure!(
            (reported - days).abs() <= 1,
            "{node}: the report shows {reported} days, but openssl shows {days}"
        );
    }
    // knet's averages fluctuate, so only check that they are within a plausible range.
    let averages = ctx
        .sh(nodes[0], "corosync-cmapctl -m stats stats.knet. | awk '/latency_ave/ && $NF > 0 {print $NF}'")?;
    ensure_eq("paths measured by corosync", &4, &averages.lines().count())?;
    let cells: Vec<f32> = report
        .split("<td class=\"heat ")
        .skip(1)
        .filter_map(|cell| cell.split_once("<span>")?.1.split_once("</span>")?.0.parse().ok())
        .collect();
    ensure_eq("round-trip times in the report", &12, &cells.len())?;
    ensure!(
        cells.iter().all(|milliseconds| (0.01..1000.0).contains(milliseconds)),
        "implausible round-trip times: {cells:?} ms"
    );
    let joins = ctx.sh(nodes[1], "grep -c '\"operation\":\"join\"' /var/log/pve-cluster-audit.jsonl")?;
    ensure!(
        joins.trim() != "0" && report.contains("<strong>join</strong>"),
        "the report does not show the audit log"
    );
    Ok(())
}

/// Puts a script tag into a node's hostname file, its audit log and a node name in the inventory, and verifies that the
/// report escapes it.
fn hostile_input(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let inventory = ctx.dir().join("hostile.ini");
    let host = format!("hostile ansible_host=127.0.0.1 ansible_port=1 pve_node_name='{SCRIPT}'");
    fs::write(&inventory, format!("[proxmox_nodes]\n{host}\n"))?;
    ctx.lab.write(nodes[0], "/root/hostile", SCRIPT)?;
    let log = "/var/log/pve-cluster-audit.jsonl";
    let corrupt = format!(
        "cp -p /etc/hostname /root/kept-name; cp /root/hostile /etc/hostname; cp -p {log} /root/kept-log; \
         sed -i '$s|\"operation\":\"[a-z_]*\"|\"operation\":\"'\"$(cat /root/hostile)\"'\"|' {log}"
    );
    ctx.sh(nodes[0], &corrupt)?;
    let result = generate(ctx, "hostile", &["-i", &inventory.display().to_string()]);
    ctx.sh(nodes[0], &format!("cp -p /root/kept-name /etc/hostname; cp -p /root/kept-log {log}"))?;
    let report = result?;
    ensure!(!report.contains("<script"), "the report contains an unescaped script tag");
    // A node name is cut off at the first dot, so match only the beginning of the text.
    let count = report.matches("&lt;script&gt;document").count();
    ensure!(count >= 10, "the escaped text appears only {count} times");
    ensure_contains(&report, &["hostname-kept", "has been altered", &format!("<strong>{ESCAPED}</strong>")])
}
