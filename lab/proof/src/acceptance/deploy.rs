//! Scenario for deploy.yml: a single run turns freshly installed nodes into a cluster with Ceph, HA and monitoring.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{assert_ceph_healthy, osd_variables};
use super::context::{ScenarioContext, ensure_eq};
use super::qdevice::inventory;
use super::{ha, monitoring};

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "deploy",
    description: "one run turns three fresh nodes into a cluster with Ceph, HA and monitoring, and the next run changes \
         nothing",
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
    ctx.lab.provide_packages(nodes, &super::recommended_commands::NODE_PACKAGES)?;
    ctx.lab.provide_packages(&[monitoring_host], &monitoring::HOST_PACKAGES)?;
    ctx.lab.write(monitoring_host, "/root/receiver.py", monitoring::RECEIVER_SCRIPT)?;
    ctx.sh(monitoring_host, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;

    let site_inventory = inventory(&ctx, "site", "monitoring", nodes, monitoring_host)?;
    let mut variables: Value = serde_json::from_str(&osd_variables(nodes))?;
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
    assert_ceph_healthy(&ctx, nodes[1])?;
    ctx.wait_until(nodes[1], "ha-manager status | grep 'ct:101 (pve1, started)'")?;
    let query = "curl --silent http://127.0.0.1:9090/api/v1/query?query=ceph_osd_up";
    let count = format!("{query} | grep -o '\"ceph_daemon\":\"osd' | wc -l");
    ctx.wait_until(monitoring_host, &format!("[ $({count}) = 3 ] || {{ {query}; false; }}"))?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &play("again", &[])?.changed)?;
    ctx.lab.down(false)
}
