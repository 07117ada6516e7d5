//! Scenario for deploy.yml: a single run turns freshly installed nodes into a cluster with Ceph 20, HA and monitoring.
//! The routine playbooks then work with this release of Ceph.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::upgrade::{assert_runs_ceph_20, fill_mirror, set_package_source};
use crate::acceptance::ceph::{await_ceph_healthy, osd_variables};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::quorum::qdevice::inventory;
use crate::acceptance::{ha, monitoring};
use crate::lab::Node;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "deploy",
    description: "one run turns three fresh nodes into a cluster with Ceph 20, HA and monitoring, and the next run changes \
         nothing; check, report and maintenance work with Ceph 20",
    run: whole_site,
}];

fn whole_site(ctx: &ScenarioContext<'_>) -> Result<()> {
    ctx.lab.down(false)?;
    let ctx = ctx.with_disks(1)?;
    let all_nodes = ctx.fresh(4)?;
    let (nodes, monitoring_host) = (&all_nodes[..3], all_nodes[3]);
    ctx.sh(nodes[0], ha::DEFINE_STORAGES)?;
    ctx.sh(nodes[0], ha::CREATE_CONTAINER)?;
    nodes.iter().try_for_each(|node| ctx.sh(*node, ha::INSTALL_SENDMAIL_STUB).map(drop))?;
    ctx.lab.provide_packages(nodes, &crate::acceptance::preparation::recommended_commands::NODE_PACKAGES)?;
    ctx.lab.provide_packages(&[monitoring_host], &monitoring::HOST_PACKAGES)?;
    fill_mirror(&ctx, nodes[0])?;
    set_package_source(&ctx, nodes, "tentacle")?;
    ctx.lab.write(monitoring_host, "/root/receiver.py", monitoring::RECEIVER_SCRIPT)?;
    ctx.sh(monitoring_host, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;

    let site_inventory = inventory(&ctx, "site", "monitoring", nodes, monitoring_host)?;
    let mut variables: Value = serde_json::from_str(&osd_variables(nodes))?;
    variables["pve_ceph_version"] = json!("tentacle");
    variables["pve_ceph_repository"] = json!("manual");
    variables["pve_ha_resources"] = json!(["ct:101"]);
    variables["pve_monitoring_mail"] = json!("admin@example.org");
    variables["pve_monitoring_interval"] = json!(20);
    let variables = variables.to_string();
    let play = |label: &str, extra_args: &[&str]| {
        let play = ctx.play("deploy.yml", label).inventory(site_inventory.clone()).args(["-e", &variables]);
        play.args(extra_args.iter().copied()).succeed()
    };
    let preview = play("check", &["--check"])?;
    ensure!(preview.output.contains("cluster: none yet"), "the run in check mode does not print a summary");
    let run = play("deploy", &[])?;
    println!("  deployed the whole site in {:.0} s", run.elapsed.as_secs_f64());
    ctx.await_healthy(nodes)?;
    await_ceph_healthy(&ctx, nodes[1])?;
    assert_runs_ceph_20(&ctx, nodes[1])?;
    ctx.wait_until(nodes[1], "ha-manager status | grep 'ct:101 (pve1, started)'")?;
    let query = "curl --silent http://127.0.0.1:9090/api/v1/query?query=ceph_osd_up";
    let count = format!("{query} | grep -o '\"ceph_daemon\":\"osd' | wc -l");
    ctx.wait_until(monitoring_host, &format!("[ $({count}) = 3 ] || {{ {query}; false; }}"))?;
    assert_metrics(&ctx, monitoring_host)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &play("again", &[])?.changed)?;
    play("drift", &["--check", "-e", "pve_fail_on_drift=true"])?;
    routine_playbooks(&ctx, &site_inventory, nodes[0])?;
    ctx.lab.down(false)
}

fn routine_playbooks(ctx: &ScenarioContext<'_>, inventory: &Path, node: Node) -> Result<()> {
    let play = |playbook: &str, label: &str, variables: Value| {
        ctx.play(playbook, label)
            .inventory(inventory.to_owned())
            .args(["-e", &variables.to_string()])
            .succeed()
    };
    let check = play("check.yml", "healthy", json!({}))?.output;
    ensure!(!check.contains("ceph-"), "check.yml reports findings for a healthy Ceph:\n{check}");
    let report_file = ctx.dir().join("report.html");
    play("report.yml", "report", json!({"pve_report_file": report_file}))?;
    ensure!(
        fs::read_to_string(&report_file)?.contains("3 OSDs"),
        "the report does not show the number of OSDs"
    );

    let has_noout = "ceph osd dump --format json | grep -q '\"pve2\":\\[\"noout\"\\]'";
    play("maintenance.yml", "out", json!({"pve_maintenance": "pve2"}))?;
    ctx.sh(node, has_noout)?;
    play("maintenance.yml", "back", json!({"pve_maintenance": "pve2", "pve_maintenance_state": "absent"}))?;
    ctx.sh(node, &format!("! {has_noout}")).map(drop)
}

/// Verifies that Prometheus has every Ceph metric that the rules use, and that no Ceph alert is active.
fn assert_metrics(ctx: &ScenarioContext<'_>, host: Node) -> Result<()> {
    let rules = ctx.project.path("collection/roles/monitoring/files/sddc_pve_ceph.rules.yml");
    let rules = fs::read_to_string(rules)?;
    let tokens = rules.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    let names: BTreeSet<&str> = tokens.filter(|token| token.starts_with("ceph_")).collect();
    let api = "curl --silent http://127.0.0.1:9090/api/v1";
    ctx.wait_until(host, &format!("{api}/label/__name__/values | grep -q ceph_osd_numpg"))?;
    let exported = ctx.sh(host, &format!("{api}/label/__name__/values"))?;
    let missing: Vec<_> =
        names.into_iter().filter(|name| !exported.contains(&format!("\"{name}\""))).collect();
    // The first is a label rather than a metric, and the second only appears after Ceph's first warning.
    ensure_eq("metrics that Ceph does not export", &vec!["ceph_daemon", "ceph_health_detail"], &missing)?;
    ctx.wait_until(host, &format!("{api}/alerts >/tmp/alerts && ! grep '\"alertname\":\"Ceph' /tmp/alerts"))
}
