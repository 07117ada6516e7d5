//! deploy.yml: nodes that were just installed become a cluster with Ceph and high availability, which somebody watches, in one run.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{is_healthy, wanted};
use super::qdevice::inventory;
use super::scene::{Scene, same};
use super::{ha, monitoring};

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "deploy",
    what: "one run makes three fresh nodes a cluster with Ceph, high availability and monitoring, the next changes nothing",
    run: whole_site,
}];

fn whole_site(scene: &Scene<'_>) -> Result<()> {
    scene.lab.down(false)?;
    let scene = scene.with_disks(1)?;
    let all = scene.fresh(4)?;
    let (nodes, host) = (&all[..3], all[3]);
    scene.sh(nodes[0], ha::STORAGE)?;
    scene.sh(nodes[0], ha::CT)?;
    nodes.iter().try_for_each(|node| scene.sh(*node, ha::MAIL).map(drop))?;
    scene.lab.provide_packages(nodes, &super::commands::NODE_PACKAGES)?;
    scene.lab.provide_packages(&[host], &monitoring::HOST_PACKAGES)?;
    scene.lab.write(host, "/root/receiver.py", monitoring::RECEIVER)?;
    scene.sh(host, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;

    let site = inventory(&scene, "site", "monitoring", nodes, host)?;
    let mut variables: Value = serde_json::from_str(&wanted(nodes))?;
    variables["pve_ha_resources"] = json!(["ct:101"]);
    variables["pve_monitoring_mail"] = json!("admin@example.org");
    variables["pve_monitoring_interval"] = json!(20);
    let variables = variables.to_string();
    let play = |label: &str, more: &[&str]| {
        let play = scene.play("deploy.yml", label).inventory(site.clone()).args(["-e", &variables]);
        play.args(more.iter().copied()).succeed()
    };
    let predicted = play("check", &["--check"])?;
    ensure!(predicted.output.contains("cluster: none yet"), "the check run sums up nothing");
    let run = play("deploy", &[])?;
    println!("  the whole site in {:.0} s", run.elapsed.as_secs_f64());
    scene.healthy(nodes)?;
    is_healthy(&scene, nodes[1])?;
    scene.until(nodes[1], "ha-manager status | grep 'ct:101 (pve1, started)'")?;
    let asked = "curl --silent http://127.0.0.1:9090/api/v1/query?query=ceph_osd_up";
    let count = format!("{asked} | grep -o '\"ceph_daemon\":\"osd' | wc -l");
    scene.until(host, &format!("[ $({count}) = 3 ] || {{ {asked}; false; }}"))?;
    same("changes of the second run", &Vec::<String>::new(), &play("again", &[])?.changed)?;
    scene.lab.down(false)
}
